#include "fs/fence.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/caller.h"

#define PROCESS_KNOWN_MS 1000 /* The kernel does not reuse the id of a thread within this time. */

struct hold {
    struct list link;
    uint64_t ino, owner;
    int kind;
    const void *via;
    pid_t process;
    int64_t lease;
    struct spans ranges;
    int error; /* Content that was written under the lock has been discarded with this error. */
};

static struct hold *find_hold(const struct mount *m, const struct lock_op *op)
{
    LIST_FOREACH(it, &m->locks.holds) {
        struct hold *h = LIST_ITEM(it, struct hold, link);

        if (h->ino == op->ino && h->owner == op->owner && h->kind == op->kind)
            return h;
    }
    return NULL;
}

static void free_hold(struct hold *h)
{
    list_remove(&h->link);
    spans_clear(&h->ranges);
    free(h);
}

/* The end of a lock is inclusive, and the end of a span is not. */
static uint64_t span_end(const struct lock_op *op)
{
    return op->end == UINT64_MAX ? SPANS_TO_END : op->end + 1;
}

void fence_granted(struct mount *m, const struct lock_op *op, pid_t thread, const void *via)
{
    struct hold *h = find_hold(m, op);

    if (h == NULL) {
        h = calloc(1, sizeof(*h));
        if (h == NULL)
            abort();
        *h = (struct hold){.ino = op->ino, .owner = op->owner, .kind = op->kind, .lease = op->lease};
        list_push_back(&m->locks.holds, &h->link);
    }
    h->via = via;
    h->process = fence_process(m, thread);
    spans_add(&h->ranges, op->start, span_end(op));
}

int fence_unlocked(struct mount *m, const struct lock_op *op)
{
    struct hold *h = find_hold(m, op);
    int error;

    if (h == NULL)
        return 0;
    error = h->error;
    h->error = 0;
    spans_remove(&h->ranges, op->start, span_end(op));
    if (spans_end(&h->ranges) == 0 || (op->start == 0 && op->end == UINT64_MAX))
        free_hold(h);
    return error;
}

void fence_closed(struct mount *m, const void *via)
{
    LIST_FOREACH_SAFE(it, &m->locks.holds) {
        struct hold *h = LIST_ITEM(it, struct hold, link);

        if (h->via == via)
            free_hold(h);
    }
}

void fence_fini(struct mount *m)
{
    struct list *holds = &m->locks.holds;

    LIST_FOREACH_SAFE(it, holds)
        free_hold(LIST_ITEM(it, struct hold, link));
}

pid_t fence_process(struct mount *m, pid_t thread)
{
    struct lock_thread *known = &m->locks.threads[(size_t)thread % LOCKS_THREADS];
    const uint64_t now_ms = client_now_ms();

    if (thread == 0)
        return 0;
    if (known->thread != thread || now_ms >= known->until_ms)
        *known = (struct lock_thread){thread, caller_process(thread), now_ms + PROCESS_KNOWN_MS};
    return known->process;
}

bool fence_is_lost(const struct mount *m, int64_t fence)
{
    return fence != 0 && fence != m->locks.lease;
}

int64_t fence_of_caller(struct mount *m, fuse_req_t req)
{
    int64_t fence = 0;
    pid_t process;

    if (req == NULL || list_empty(&m->locks.holds))
        return 0;
    process = fence_process(m, fuse_req_ctx(req)->pid);
    LIST_FOREACH(it, &m->locks.holds) {
        const struct hold *h = LIST_ITEM(it, struct hold, link);

        if (h->process == process && !fence_is_lost(m, fence))
            fence = h->lease;
    }
    return fence;
}

int64_t fence_of_file(const struct mount *m, const struct inode *i)
{
    if (list_empty(&i->locks))
        return 0;
    LIST_FOREACH(it, &m->locks.holds) {
        const struct hold *h = LIST_ITEM(it, struct hold, link);

        if (h->ino == i->ino && h->lease == m->locks.lease)
            return h->lease;
    }
    return 0;
}

bool fence_has_lost(const struct mount *m, const struct lock_op *op)
{
    const struct hold *h = find_hold(m, op);

    return h != NULL && fence_is_lost(m, h->lease);
}

void fence_doubt(struct mount *m, struct client_number number)
{
    struct lock_session *s = &m->locks;

    if (s->n_doubts == LOCKS_DOUBTS)
        fence_settled(m, s->doubts[0]);
    s->doubts[s->n_doubts++] = number;
}

void fence_settled(struct mount *m, struct client_number number)
{
    struct lock_session *s = &m->locks;
    size_t left = 0;

    for (size_t k = 0; k < s->n_doubts; k++)
        if (s->doubts[k].session != number.session)
            s->doubts[left++] = s->doubts[k];
    s->n_doubts = left;
}

bool fence_hides_content(const struct mount *m, const struct inode *i)
{
    return i->buffer != NULL && i->committing && fence_is_lost(m, buffer_fence_lease(i->buffer));
}

void fence_discarded(struct mount *m, const struct inode *i, pid_t thread)
{
    const pid_t process = fence_process(m, thread);

    LIST_FOREACH(it, &m->locks.holds) {
        struct hold *h = LIST_ITEM(it, struct hold, link);

        if (fence_is_lost(m, h->lease) && (h->ino == i->ino || h->process == process))
            h->error = EIO;
    }
}

void fence_dropped(struct mount *m, const struct inode *i, int error)
{
    LIST_FOREACH(it, &m->locks.holds) {
        struct hold *h = LIST_ITEM(it, struct hold, link);

        if (h->ino == i->ino)
            h->error = error;
    }
}
