#include "fs/refusal.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/condition.h"
#include "fs/fence.h"

#define STOPS_NAMES (REFUSAL_STOPS_WRITER | REFUSAL_STOPS_ANY)

static void free_record(struct mount *m, struct refusal **at)
{
    struct refusal *r = *at;

    *at = r->next;
    m->n_refusals--;
    r->node->refusal = NULL;
    inode_release(&m->inodes, r->node);
    free(r);
}

/* No call can name a file that has neither a name nor a handle. */
static bool is_spent(const struct mount *m, const struct refusal *r)
{
    const bool is_gone = r->node->n_handles == 0 && r->node->heirless && inode_is_dead(&m->inodes, r->node);

    return (r->flags & (is_gone ? STOPS_NAMES : ~0u)) == 0;
}

/* Frees the records that have nothing left to report, and the oldest ones beyond the given count. */
static void trim_records(struct mount *m, size_t count)
{
    for (struct refusal **at = &m->refusals; *at != NULL;) {
        if (count == 0 || is_spent(m, *at)) {
            free_record(m, at);
        } else {
            count--;
            at = &(*at)->next;
        }
    }
}

static void clear_flags(struct mount *m, struct refusal *r, unsigned flags)
{
    r->flags &= ~flags;
    if (r->flags == 0)
        trim_records(m, REFUSALS_MAX);
}

/* Requests that are already waiting for the commit fail with it, however many they are. One that is about the
 * file itself finds its record, and may be removing the file. */
static void fail_waiters(struct mount *m, const struct inode *i, uint64_t behind, int error)
{
    LIST_FOREACH(it, &m->parked) {
        struct waiting *w = LIST_ITEM(it, struct waiting, all);

        if (w->drains && w->after >= behind && w->node != i)
            w->order_error = error;
    }
}

void refusal_add(struct mount *m, struct inode *i, int error, unsigned flags, uint64_t behind)
{
    struct refusal *r = i->refusal;

    if ((flags & REFUSAL_STOPS_ANY) != 0)
        fail_waiters(m, i, behind, error);
    if (flags == 0)
        return;
    if (r == NULL) {
        trim_records(m, REFUSALS_MAX - 1);
        r = calloc(1, sizeof(*r));
        if (r == NULL)
            return;
        *r = (struct refusal){.next = m->refusals, .node = i};
        inode_hold(i);
        m->refusals = i->refusal = r;
        m->n_refusals++;
    }
    r->error = error;
    r->flags |= flags;
    r->writer = fence_process(m, i->buffer->by.thread);
}

void refusal_fail_handles(struct inode *i, int error, bool fenced_only)
{
    LIST_FOREACH(it, &i->handles) {
        struct handle *h = LIST_ITEM(it, struct handle, link);

        if (fenced_only ? h->wrote_fenced : h->wrote)
            h->error = error;
        h->wrote_fenced = false;
    }
}

void refusal_clear(struct mount *m, struct inode *i)
{
    if (i->refusal != NULL)
        clear_flags(m, i->refusal, ~0u);
}

void refusal_inherit(struct mount *m, struct inode *i, struct inode *heir)
{
    struct refusal *r = i->refusal;

    if (r == NULL)
        return;
    if (heir->refusal != NULL) {
        heir->refusal->flags |= r->flags;
        clear_flags(m, r, ~0u);
        return;
    }
    i->refusal = NULL;
    heir->refusal = r;
    r->node = heir;
    inode_hold(heir);
    inode_release(&m->inodes, i);
}

void refusal_fini(struct mount *m)
{
    trim_records(m, 0);
}

/* ---- reporting ---- */

static bool is_kept_by_handle(const struct inode *i)
{
    LIST_FOREACH(it, &i->handles)
        if (LIST_ITEM(it, struct handle, link)->error != 0)
            return true;
    return false;
}

/* An error that a handle keeps belongs to the writer through that handle. Other callers get it only if they sync the file. */
static int pending_error(const struct inode *i, const struct handle *h, bool syncs)
{
    if (h != NULL && h->error != 0)
        return h->error;
    if (i->refusal == NULL || (i->refusal->flags & REFUSAL_UNREPORTED) == 0)
        return 0;
    return syncs || !is_kept_by_handle(i) ? i->refusal->error : 0;
}

static int report(struct mount *m, struct inode *i, int error, bool repeats)
{
    if (error == 0)
        return 0;
    if (i->buffer != NULL)
        i->buffer->reported = i->buffer->changes;
    if (error == ESTALE)
        condition_reported(m, condition_of(m, i), repeats);
    if (i->refusal != NULL)
        clear_flags(m, i->refusal, REFUSAL_UNREPORTED);
    return error;
}

/* The kernel would repeat a call with a path after ESTALE, and the caller would never see the error. */
static int error_for_path(int error)
{
    return error == ESTALE ? EIO : error;
}

int refusal_for_write(struct mount *m, struct inode *i, struct handle *h)
{
    const int error = report(m, i, pending_error(i, h, false), false);

    if (h != NULL && (h->flags & O_APPEND) != 0)
        h->error = 0; /* Later lines of a log do not depend on the lost ones, and its writer may never call fsync(). */
    return h != NULL ? error : error_for_path(error);
}

int refusal_for_commit(struct mount *m, struct inode *i, struct handle *h, int error, bool syncs)
{
    error = report(m, i, error != 0 ? error : pending_error(i, h, syncs), false);
    /* A close() clears nothing, because it can be that of a duplicate or of a child, whose result nobody looks at. */
    if (h != NULL && syncs)
        h->error = 0;
    return error;
}

int refusal_for_truncation(struct mount *m, struct inode *i, struct handle *h, int error)
{
    if (error != 0) /* A later attempt would remove the lines that other nodes append until then. */
        commit_discard(m, i, error);
    return report(m, i, error != 0 ? error : pending_error(i, h, h == NULL), h == NULL);
}

int refusal_for_move(struct mount *m, struct inode *i)
{
    int error;

    if (i->refusal == NULL || (i->refusal->flags & (REFUSAL_UNREPORTED | REFUSAL_INCOMPLETE)) == 0)
        return 0;
    error = report(m, i, i->refusal->error, false);
    refusal_clear(m, i);
    return error_for_path(error);
}

int refusal_for_order(struct waiting *w, const struct inode *but)
{
    struct mount *m = w->m;
    int error = w->order_error;
    pid_t process;

    if (m->refusals == NULL || w->req == NULL || !m->opt.commit_at_fsync)
        return error_for_path(error);
    process = fence_process(m, fuse_req_ctx(w->req)->pid);
    for (struct refusal *r = m->refusals; r != NULL; r = r->next) {
        const unsigned stops = r->flags & (r->writer == process ? STOPS_NAMES : REFUSAL_STOPS_ANY);

        if (stops != 0 && r->node != but) {
            error = r->error;
            r->flags &= ~stops;
        }
    }
    trim_records(m, REFUSALS_MAX);
    return error_for_path(error);
}
