#include "fs/check.h"

#include "fs/mount.h"

/* What the inodes add up to. */
struct sums {
    size_t inodes, handles, content_bytes, buffer_bytes, kept_bytes, lock_marks;
};

static size_t count_items(const struct list *list)
{
    size_t n = 0;

    LIST_FOREACH(it, list)
        n++;
    return n;
}

static unsigned count_requests(const struct mount *m, const struct inode *i)
{
    unsigned n = 0;

    LIST_FOREACH(it, &m->parked) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, all);

        n += (unsigned)((w->node == i) + (w->dir == i) + (w->dir2 == i) + (w->exchanged == i));
    }
    return n;
}

static const char *check_place(const struct mount *m, const struct inode *i)
{
    size_t children = count_items(&i->children);

    for (const struct packed *p = i->packed; p != NULL; p = p->next)
        children++;
    if (children != i->n_children)
        return "a directory has another number of children than it counts";
    if (i != m->inodes.root && i->nlookup == 0 && i->holds == 0 && i->n_children == 0)
        return "an inode that nobody refers to was not freed";
    if (i->parent != NULL && (i->parent->type != S_IFDIR || inode_child(&m->inodes, i->parent, i->name) != i))
        return "an inode is not found under its name";
    if (i->heir != NULL && (i->parent != NULL || i->n_handles != 0 || i->buffer != NULL))
        return "an inode has an heir, and still has a name, handles or content";
    return NULL;
}

static const char *check_handles(const struct mount *m, const struct inode *i, struct sums *sums)
{
    unsigned all = 0, users = 0, writers = 0;

    LIST_FOREACH(it, &i->handles) {
        const struct handle *h = LIST_ITEM(it, struct handle, link);

        if (h->node != i || h->opened->n_opened == 0)
            return "a handle does not belong to the inode that lists it";
        all++;
        users += !h->echo;
        writers += h->writes;
        sums->content_bytes += h->content_len;
    }
    sums->handles += users;
    if (users != i->n_handles || writers != i->n_writers)
        return "an inode has another number of handles or writers than it counts";
    if (i->holds < all + i->n_opened + count_requests(m, i))
        return "an inode has fewer holds than handles and requests that refer to it";
    return NULL;
}

/* Invariant 9, and the life of a buffer (commit_rest()). */
static const char *check_content(const struct mount *m, const struct inode *i, struct sums *sums)
{
    const struct buffer *b = i->buffer;

    if (i->committing && count_requests(m, i) == 0)
        return "an inode is being committed, and no request does it";
    if (!i->committing && !list_empty(&i->commit_waiters))
        return "a request waits for a commit that is not under way";
    if (b == NULL)
        return i->fresh && !inode_is_dead(&m->inodes, i) ? "an uncommitted file has no buffer" : NULL;
    sums->buffer_bytes += b->cap + (b->lent != NULL && b->lent != b->data ? b->lent_cap : 0);
    if (i->holds == 0)
        return "an inode has a buffer, and the kernel could make the mount free it";
    if (b->absent_bytes > b->size || b->size - b->absent_bytes > b->cap || b->appended > b->size ||
        b->appended_sent > b->appended)
        return "the sizes of a buffer contradict each other";
    return NULL;
}

static const char *check_inode(const struct mount *m, const struct inode *i, struct sums *sums)
{
    const char *broken = check_place(m, i);

    sums->inodes++;
    sums->kept_bytes += i->kept_content.len;
    sums->lock_marks += count_items(&i->locks);
    if (broken == NULL)
        broken = check_handles(m, i, sums);
    return broken != NULL ? broken : check_content(m, i, sums);
}

static const char *check_sums(const struct mount *m, const struct sums *sums)
{
    if (sums->inodes + m->inodes.packed.count != m->inodes.count)
        return "the table has another number of inodes than it counts";
    if (sums->handles != m->n_handles || sums->content_bytes != m->content_bytes)
        return "the mount has other handles than it counts";
    if (sums->buffer_bytes != m->buffers.used_bytes)
        return "the buffers have another size than their budget says";
    if (sums->kept_bytes != m->inodes.kept_bytes)
        return "the content of removed files has another size than the table says";
    if (sums->lock_marks != m->locks.n_marks || count_items(&m->locks.marks) != m->locks.n_marks)
        return "a lock is recorded for no inode, so nothing will release it";
    return NULL;
}

static const char *check_requests(const struct mount *m)
{
    size_t sending_bytes = 0, closed = 0, drains = 0, queued = 0;

    LIST_FOREACH(it, &m->parked) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, all);

        if (w->state == WAIT_IDLE)
            return "a request waits for nothing, so it will never be answered";
        if ((w->ticket != 0) != (w->state == WAIT_BARRIER || w->state == WAIT_ANSWER))
            return "the state of a request does not say whether the node was asked";
        sending_bytes += w->sending_bytes;
        closed += w->closed;
        drains += w->drains;
        queued += w->lock.queued;
    }
    if (sending_bytes != m->sending_bytes || closed != m->n_closed || drains != m->n_drains || queued != m->locks.n_waiters)
        return "the mount has other requests than it counts";
    return NULL;
}

const char *mount_check(const struct mount *m)
{
    const char *broken = check_requests(m);
    struct sums sums = {0};

    if (m->tail != NULL || (m->read != NULL && store_read_revision(m->read) != m->revision))
        return "the snapshot is not that of the mount's revision";
    for (size_t s = 0; s < m->inodes.size; s++)
        for (const struct inode *i = m->inodes.by_id[s]; i != NULL && broken == NULL; i = i->id_next)
            broken = check_inode(m, i, &sums);
    return broken != NULL ? broken : check_sums(m, &sums);
}

const char *mount_check_names(const struct mount *m)
{
    for (size_t s = 0; s < m->inodes.size; s++) {
        for (const struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next) {
            struct view v;

            if (i->parent != NULL && !i->fresh && !inode_is_dead(&m->inodes, i) &&
                (view_name(m, i->parent, i->name, &v) < 0 || v.seen.node != i))
                return "an inode has a name that the store has given to another file, or to none";
        }
    }
    return NULL;
}
