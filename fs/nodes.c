/* The nodes of a mount as all of its files need them: found or made for a name, let go of, dead. */
#include <errno.h>
#include <time.h>

#include "fs/condition.h"
#include "fs/tail.h"

int64_t mount_now_ns(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_REALTIME, &ts);
    return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

int errno_of(int rc)
{
    switch (rc) {
    case -EUCLEAN:
        return EIO;
    default:
        return rc < 0 ? -rc : rc;
    }
}

void nodes_release(struct mount *m, struct inode *i)
{
    inode_release(i->kind != NULL ? &m->virtual.nodes : &m->inodes, i);
}

struct inode *nodes_get(struct mount *m, struct inode *dir, struct slice name, const struct seen *seen)
{
    struct inode *i = seen->node;

    if (i != NULL) {
        inode_hold(i);
        if (!i->fresh) {
            i->ino = seen->ino;
            i->implicit = seen->implicit;
        }
        return i;
    }
    i = inode_child(&m->inodes, dir, name);
    if (i != NULL) { /* somebody else's by now */
        inode_hold(i);
        nodes_detach(m, i);
        inode_release(&m->inodes, i);
    }
    i = inode_new(&m->inodes, dir, name, seen->type, seen->ino);
    if (i != NULL)
        i->implicit = seen->implicit;
    return i;
}

bool nodes_adopt(struct mount *m, struct inode *i, const struct view *v)
{
    if (v->seen.type != S_IFREG || (v->seen.ino != i->ino && !ops_may_adopt(m, i, v)))
        return false;
    i->fresh = false;
    if (i->buffer != NULL && v->seen.ino != i->ino) {
        i->buffer->attrs.has = 0; /* The file keeps the owner and the mode that it has in the cluster. */
        i->buffer->overtaken = true;
    }
    inode_renumber(&m->inodes, i, v->seen.ino);
    if (i->buffer != NULL && i->buffer->untouched && !i->committing)
        commit_drop_buffer(i); /* there was nothing of ours in it */
    return true;
}

/* Finds the node in the snapshot that users have seen until now. It may have been renamed since. */
static int find_before(struct mount *m, struct store_read *r, const struct inode *i, struct name_place *p, struct view *v)
{
    int rc = view_place(m, i, p);

    if (rc == 0 && m->tail != NULL && tail_origin(m->tail, p) == 0 && view_at(m, r, p, v) == 0 && v->seen.ino == i->ino)
        return 0;
    if (rc == 0 && m->tail != NULL)
        rc = view_place(m, i, p);
    if (rc == 0 && m->tail != NULL)
        rc = tail_place_before(m->tail, p);
    return rc == 0 ? view_at(m, r, p, v) : rc;
}

void nodes_detach(struct mount *m, struct inode *i)
{
    struct store_read *r = m->tail != NULL ? m->tail->old : m->read;
    struct name_place p;
    struct slice content;
    struct arena arena;
    const struct condition *condition;
    struct view v;
    int rc;

    if (i->parent == NULL)
        return;
    condition = condition_of(m, i);
    i->condition = condition != NULL ? condition->number : 0;
    cached_end_below(m, i);
    arena_init(&arena);
    name_place_init(&p);
    if (i->fresh && i->buffer != NULL)
        view_stat(m, i, &i->last);
    rc = find_before(m, r, i, &p, &v);
    if (rc == 0 && v.seen.type == i->type) {
        if (i->last.st_mode == 0 || v.seen.implicit || v.seen.ino == i->ino) { /* else it was another's place then */
            view_add_written(i, &v);
            view_fill(m, &v, &i->last);
        }
        if (v.seen.ino == i->ino && p.kind == NAME_NODE)
            kept_add(m, i, bytes_slice(&p.key), v.rev, store_read_revision(r));
        /* A file that is open lives on for its handles; those that only read have their copy. */
        if (i->type == S_IFREG && i->n_writers > 0 && i->buffer == NULL &&
            view_content(m, r, &p, &arena, &content) == 0)
            buffer_new(&m->buffers, content, &i->buffer);
        else if (i->buffer != NULL && i->buffer->absent_bytes != 0 && view_content(m, r, &p, &arena, &content) == 0)
            buffer_fill(i->buffer, content);
    }
    rights_keep_key(m, i, rc == 0 ? &p : NULL);
    name_place_fini(&p);
    arena_fini(&arena);
    i->fresh = false;
    inode_detach(&m->inodes, i);
}
