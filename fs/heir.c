/* Hard links: on a local disk all names are one file at once. Here each name has a node of its own, so one node has the handles,
 * the locks and what was written and not committed, whichever name a program uses, and answers for the numbers of the others: the
 * node by which the file was opened first. If that loses its name, the node of another name becomes its heir.
 *
 * The rights of a mount's user may differ from name to name: there each node keeps what is its own.
 *
 * The kernel finds the other end of a socket or a FIFO by the node. ssh and supervisord bind a socket to a temporary name, link
 * it to the one that clients use, and remove the first: then the node that was bound gets the other name. */
#include <errno.h>

#include "fs/mount.h"
#include "fs/refusal.h"

/* The node of the file at that way below the root, held; NULL: something else is there. */
static struct inode *node_at(struct mount *m, struct slice way, mode_t type, uint64_t ino)
{
    struct inode *dir = m->inodes.root;

    inode_hold(dir);
    for (;;) {
        const uint8_t *end = memchr(way.data, '/', way.len);
        struct slice name = slice_make(way.data, end != NULL ? (size_t)(end - way.data) : way.len);
        struct inode *next = NULL;
        struct view v;

        if (view_name(m, dir, name, &v) == 0 &&
            (end != NULL ? v.seen.type == S_IFDIR : v.seen.type == type && v.seen.ino == ino))
            next = nodes_get(m, dir, name, &v.seen);
        inode_release(&m->inodes, dir);
        if (next == NULL || end == NULL)
            return next;
        dir = next;
        way = slice_make(end + 1, way.len - name.len - 1);
    }
}

struct search {
    struct mount *m;
    mode_t type;
    uint64_t ino;
    struct inode *found; /* held */
};

static int try_name(void *ctx, struct slice key)
{
    struct search *s = ctx;
    struct name_place root;
    struct node_stat st;
    struct bytes way;

    bytes_init(&way);
    name_place_init(&root);
    if (store_stat(s->m->read, key, &st) == 0 && name_root(slice_from_str(s->m->opt.prefix), &root) == 0 &&
        name_path(&root, key, false, st.type == NODE_DIRECTORY, &way) == 0)
        s->found = node_at(s->m, bytes_slice(&way), s->type, s->ino);
    name_place_fini(&root);
    bytes_fini(&way);
    return s->found != NULL;
}

static void move_handles(struct mount *m, struct inode *i, struct inode *heir)
{
    LIST_FOREACH_SAFE(it, &i->handles) {
        struct handle *h = LIST_ITEM(it, struct handle, link);

        if (h->echo)
            continue;
        list_remove(&h->link);
        list_push_back(&heir->handles, &h->link);
        i->n_handles--;
        heir->n_handles++;
        if (h->writes) {
            i->n_writers--;
            heir->n_writers++;
        }
        h->node = heir;
        inode_hold(heir);
        inode_release(&m->inodes, i);
    }
}

/* The file was written to by another name, while a commit of this one was under way. */
static void merge_buffers(struct mount *m, const struct inode *i, struct inode *heir)
{
    struct buffer *newer;
    int rc = commit_buffer(m, heir, false, &newer);

    if (rc == 0)
        rc = buffer_take_over(newer, i->buffer, m->opt.max_file_bytes);
    if (rc < 0) {
        log_warn(&m->log, "changes to %.*s are lost: %s", (int)i->name.len, i->name.data, strerror(-rc));
        return;
    }
    buffer_touch(newer, mount_now_ns(), client_now_ms());
    newer->written = newer->written || i->buffer->written;
}

static void move_buffer(struct mount *m, struct inode *i, struct inode *heir)
{
    struct buffer *b = i->buffer;

    if (b == NULL)
        return;
    if (b->dirty && heir->buffer != NULL)
        merge_buffers(m, i, heir);
    if (!b->dirty || heir->buffer != NULL) {
        commit_drop_buffer(i);
        return;
    }
    list_remove(&i->appending);
    i->buffer = NULL;
    heir->buffer = b;
    commit_follow(m, heir); /* the base is of another key */
    commit_soon(m, heir);
}

static void inherit(struct mount *m, struct inode *i, struct inode *heir)
{
    inode_hold(i);
    move_buffer(m, i, heir);
    move_handles(m, i, heir);
    while (!list_empty(&i->locks)) {
        struct list *mark = i->locks.next;

        list_remove(mark);
        list_push_back(&heir->locks, mark);
    }
    refusal_inherit(m, i, heir);
    heir->lock_token = heir->lock_token > i->lock_token ? heir->lock_token : i->lock_token;
    heir->inherited = true;
    heir->lock_lost = heir->lock_lost || i->lock_lost;
    heir->own_rev = heir->own_rev > i->own_rev ? heir->own_rev : i->own_rev;
    i->heir = heir;
    inode_hold(heir);
    inode_release(&m->inodes, i);
}

static bool wants_heir(const struct inode *i)
{
    return i->parent == NULL && i->type == S_IFREG && i->heir == NULL && !i->heirless && !i->committing;
}

static bool is_in_use(const struct inode *i)
{
    return i->n_handles > 0 || i->buffer != NULL || i->refusal != NULL;
}

/* A key beside a directory of its path is changed by itself. */
static bool changes_all_names(const struct mount *m, const struct inode *i)
{
    struct name_place p;
    bool is_node;

    name_place_init(&p);
    is_node = view_place(m, i, &p) == 0 && p.kind == NAME_NODE;
    name_place_fini(&p);
    return is_node;
}

/* i has a name. */
static struct inode *in_use(struct mount *m, struct inode *i)
{
    struct inode *other = NULL, *dead = NULL;

    if (i->type != S_IFREG || i->fresh || is_in_use(i) || m->opt.user != NULL)
        return i;
    while ((other = inode_same_file(&m->inodes, i->ino, other)) != NULL) {
        if (!is_in_use(other) || !changes_all_names(m, i))
            continue;
        if (changes_all_names(m, other))
            return other;
        if (wants_heir(other))
            dead = other;
    }
    if (dead != NULL)
        inherit(m, dead, i);
    return i;
}

/* Returns a node with a name of the same file, held, or NULL. The store forgets the last name of a file in an exchange. */
static struct inode *known_name(const struct mount *m, const struct inode *i)
{
    struct inode *other = NULL;

    while ((other = inode_same_file(&m->inodes, i->ino, other)) != NULL && (other->fresh || inode_is_dead(&m->inodes, other)))
        ;
    if (other != NULL)
        inode_hold(other);
    return other;
}

struct inode *heir_of(struct mount *m, struct inode *i)
{
    struct search s = {.m = m, .type = S_IFREG};

    i = inode_heir(i);
    if (i == NULL || i->parent != NULL)
        return i != NULL ? in_use(m, i) : NULL;
    if (!wants_heir(i))
        return i;
    s.ino = i->ino;
    if (store_link_names(m->read, i->ino, try_name, &s) == 0 && s.found == NULL)
        s.found = known_name(m, i);
    if (s.found == NULL || s.found == i) {
        i->heirless = true;
    } else {
        struct inode *heir = in_use(m, s.found);

        if (i->heir == NULL)
            inherit(m, i, heir);
        i = i->heir;
    }
    if (s.found != NULL)
        inode_release(&m->inodes, s.found);
    return i;
}

struct inode *heir_awaited(const struct mount *m, const struct inode *i)
{
    struct inode *other = NULL;

    while (m->opt.user == NULL && (other = inode_same_file(&m->inodes, i->ino, other)) != NULL)
        if (other != i && other->parent == NULL && other->committing)
            return other;
    return NULL;
}

bool heir_gives_name(struct mount *m, struct inode *i)
{
    struct search s = {.m = m, .type = i->type, .ino = i->ino};
    struct inode *other, *dir;
    struct announced *d;
    int rc;

    if ((i->type != S_IFSOCK && i->type != S_IFIFO) || store_link_names(m->read, i->ino, try_name, &s) < 0 ||
        s.found == NULL)
        return false;
    other = s.found;
    dir = other->parent;
    inode_hold(dir);
    nodes_detach(m, other);
    rc = inode_move(&m->inodes, i, dir, other->name);
    d = rc == 0 ? announce_find(&m->announce, dir, i->name) : NULL;
    if (d != NULL && d->told.node == other) {
        const struct seen told = {.type = i->type, .ino = i->ino, .node = i};

        announce_tell(&m->announce, &m->inodes, d, &told);
    }
    inode_release(&m->inodes, dir);
    inode_release(&m->inodes, other);
    return rc == 0;
}
