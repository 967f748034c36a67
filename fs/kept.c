/* Files that have lost their name and are still held: by a descriptor, whose /proc/PID/fd opens them again, or by a mount of
 * the file alone, as containers have it. On a local disk they are there as long as that. Here the store has their content
 * until compaction takes it; before that it is copied. */
#include <errno.h>
#include <stdlib.h>

#include "fs/mount.h"
#include "fs/unused.h"

void kept_add(struct mount *m, struct inode *i, struct slice key, int64_t revision, int64_t at)
{
    uint8_t *copy;

    if (i->type != S_IFREG || (i->nlookup == 0 && !i->inherited) || i->kept_key.data != NULL)
        return;
    copy = malloc(key.len + 1);
    if (copy == NULL)
        return; /* then opening it stays ESTALE */
    memcpy(copy, key.data, key.len);
    i->kept_key = slice_make(copy, key.len);
    i->kept_rev = revision;
    i->kept_at = at;
    list_push_back(&m->inodes.kept, &i->kept);
}

void kept_empty(struct mount *m, struct inode *i)
{
    kept_add(m, i, slice_from_str(""), 1, 0);
    if (i->kept_key.data != NULL && i->kept_content.data == NULL)
        i->kept_content = slice_make(malloc(1), 0);
}

static bool is_open(const struct inode *i)
{
    return i->n_handles != 0 || i->n_opened != 0;
}

/* The kernel also keeps nodes that nobody holds, and does not say which ones a bind mount holds. So the oldest copies of files
 * that are not open make room. */
static bool make_room(struct mount *m, const struct inode *i, size_t bytes)
{
    struct inode_table *t = &m->inodes;

    for (struct list *it = t->kept.next; it != &t->kept && t->kept_bytes - i->kept_content.len + bytes > KEPT_MAX_BYTES;) {
        struct inode *other = LIST_ITEM(it, struct inode, kept);

        it = it->next;
        if (other != i && other->kept_content.len != 0 && !is_open(other))
            inode_forget_content(t, other);
    }
    return t->kept_bytes - i->kept_content.len + bytes <= KEPT_MAX_BYTES;
}

void kept_written(struct mount *m, struct inode *i)
{
    const struct buffer *b = i->buffer;
    const int64_t newer = (i->own_rev > i->kept_rev ? i->own_rev : i->kept_rev) + 1;
    uint8_t *copy = NULL;
    struct stat st;

    if (b == NULL || b->absent_bytes != 0 || i->n_writers != 0 || !inode_is_dead(&m->inodes, i))
        return;
    view_stat_dead(i, false, &st);
    i->last = st;
    kept_add(m, i, slice_from_str(""), newer, 0); /* the cluster may never have known it */
    if (i->kept_key.data == NULL)
        return;
    if (make_room(m, i, b->size))
        copy = malloc(b->size + 1);
    if (copy == NULL) {
        inode_forget_content(&m->inodes, i);
        return;
    }
    if (b->size != 0)
        memcpy(copy, buffer_content(b).data, b->size);
    m->inodes.kept_bytes += b->size - i->kept_content.len;
    free((void *)i->kept_content.data);
    i->kept_content = slice_make(copy, b->size);
    i->own_rev = i->kept_rev = newer;
}

int kept_content(struct store_read *r, const struct inode *i, struct arena *arena, struct slice *ret_content)
{
    uint16_t status = STATUS_OK;
    int rc = 0;

    if (i->kept_key.data == NULL)
        return -ESTALE;
    if (i->kept_content.data != NULL)
        *ret_content = i->kept_content;
    else
        rc = store_value_at(r, i->kept_key, i->kept_at, arena, ret_content, &status);
    return rc == 0 && status != STATUS_OK ? -ESTALE : rc;
}

static void save(struct mount *m, struct store_read *old, struct inode *i)
{
    struct slice content;
    struct arena arena;
    uint8_t *copy = NULL;

    arena_init(&arena);
    if (kept_content(old, i, &arena, &content) == 0 && make_room(m, i, content.len))
        copy = malloc(content.len + 1);
    if (copy != NULL) {
        memcpy(copy, content.data, content.len);
        i->kept_content = slice_make(copy, content.len);
        m->inodes.kept_bytes += content.len;
        unused_ask_dead(m, i);
    } else {
        inode_forget_content(&m->inodes, i);
    }
    arena_fini(&arena);
}

void kept_save(struct mount *m, struct store_read *old, int64_t oldest)
{
    struct list round;

    list_take(&m->inodes.kept, &round);
    while (!list_empty(&round)) {
        struct inode *i = LIST_ITEM(round.next, struct inode, kept);

        list_remove(&i->kept);
        list_push_back(&m->inodes.kept, &i->kept);
        if (i->kept_content.data != NULL || i->kept_at >= oldest)
            continue;
        inode_hold(i);
        if (heir_of(m, i) != i) /* The file has another name, by which it is opened. */
            inode_forget_content(&m->inodes, i);
        else
            save(m, old, i);
        inode_release(&m->inodes, i);
    }
}
