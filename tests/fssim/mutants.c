/* Each mutant puts back a fault that the front end once had. The linker's --wrap intercepts calls between two files of fs/. */
#include "tests/fssim/mutants.h"

#include "fs/condition.h"
#include "fs/echo_local.h"
#include "fs/fence.h"
#include "fs/refusal.h"
#include "fs/tail.h"
#include "tests/fssim/world.h"

#define MUTANTS(X)                                                                                               \
    X(fence_of_locked_file_only, ledger) X(unlock_hides_loss, ledger)                                            \
    X(refusal_forgotten, replace) X(unlink_despite_refusal, queue) X(write_despite_alarm, replace)               \
    X(condition_ends_with_file, swap) X(condition_ends_with_name, swap) X(truncate_ignores_condition, swap)      \
    X(rename_overwrites_log, log) X(truncate_held_back, log) X(append_twice_at_stop, log)                        \
    X(reader_sees_unplaced_lines, log) X(second_open_is_stale, replace) X(new_log_follows_rotated_one, log)       \
    X(compaction_hides_rename, blocks) X(held_file_compacted, replace)                                       \
    X(buffer_hides_later_commit, note) X(kernel_reports_unnoticed, random) X(content_dropped_silently, replace)

#define MUTANT_ENUM(name, scene) MUTANT_##name,
#define MUTANT_ENTRY(name, scene) {#name, #scene},
enum { MUTANTS(MUTANT_ENUM) };
static const struct mutant mutants[] = {MUTANTS(MUTANT_ENTRY)};

static const struct mutant *chosen;
static bool in_setattr;

#define IS(name) (chosen == &mutants[MUTANT_##name])
/* Declares the real function and its wrapper with the type that the product's header gives it. */
#define WRAPS(function) __typeof__(function) __real_##function, __wrap_##function

const struct mutant *mutant_at(size_t index)
{
    return index < COUNT_OF(mutants) ? &mutants[index] : NULL;
}

void mutant_choose(const struct mutant *m)
{
    chosen = m;
}

/* ---- lost locks ---- */

WRAPS(fence_of_caller);
int64_t __wrap_fence_of_caller(struct mount *m, fuse_req_t req)
{
    return IS(fence_of_locked_file_only) ? 0 : __real_fence_of_caller(m, req);
}

WRAPS(fence_unlocked);
int __wrap_fence_unlocked(struct mount *m, const struct lock_op *op)
{
    const int error = __real_fence_unlocked(m, op);

    return IS(unlock_hides_loss) ? 0 : error;
}

/* Only an unlock asks without a handle. */
WRAPS(refusal_for_commit);
int __wrap_refusal_for_commit(struct mount *m, struct inode *i, struct handle *h, int error, bool syncs)
{
    return IS(unlock_hides_loss) && h == NULL ? error : __real_refusal_for_commit(m, i, h, error, syncs);
}

/* ---- refused commits ---- */

WRAPS(refusal_add);
void __wrap_refusal_add(struct mount *m, struct inode *i, int error, unsigned flags, uint64_t behind)
{
    if (!IS(refusal_forgotten))
        __real_refusal_add(m, i, error, flags, behind);
}

WRAPS(refusal_for_order);
int __wrap_refusal_for_order(struct waiting *w, const struct inode *but)
{
    return IS(unlink_despite_refusal) ? 0 : __real_refusal_for_order(w, but);
}

WRAPS(admit_content);
int __wrap_admit_content(const struct mount *m)
{
    return IS(write_despite_alarm) ? 0 : __real_admit_content(m);
}

/* ---- conditions ---- */

WRAPS(condition_of);
struct condition *__wrap_condition_of(const struct mount *m, const struct inode *i)
{
    struct condition *c = __real_condition_of(m, i);

    if (c != NULL && ((IS(condition_ends_with_file) && c->ino != i->ino) || (IS(condition_ends_with_name) && i->inherited) ||
                      (IS(truncate_ignores_condition) && in_setattr)))
        return NULL;
    return c;
}

WRAPS(ops_setattr);
void __wrap_ops_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    in_setattr = true;
    __real_ops_setattr(req, id, attr, to_set, fi);
    in_setattr = false;
}

/* ---- uncommitted state beside the commits of others ---- */

/* The rename of a new log carries its lines as the whole content of the file. */
WRAPS(ops_rename);
void __wrap_ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t parent2, const char *name2, unsigned flags)
{
    struct mount *m = fuse_req_userdata(req);
    const struct inode *dir = IS(rename_overwrites_log) ? ops_inode(m, parent) : NULL;
    const struct inode *i = dir != NULL ? inode_child(&m->inodes, dir, slice_from_str(name)) : NULL;

    if (i != NULL && i->fresh && i->buffer != NULL && !i->committing) {
        i->buffer->appended = 0;
        spans_add(&i->buffer->written_at, 0, SPANS_TO_END);
    }
    __real_ops_rename(req, parent, name, parent2, name2, flags);
}

WRAPS(commit_start);
void __wrap_commit_start(struct waiting *w, struct inode *i)
{
    if (IS(truncate_held_back) && in_setattr)
        w->then(w, 0);
    else
        __real_commit_start(w, i);
}

/* A proposal that is cancelled counts as one that was never sent. */
WRAPS(wait_end);
void __wrap_wait_end(struct waiting *w, int error)
{
    if (IS(append_twice_at_stop) && w->state == WAIT_ANSWER)
        w->state = WAIT_DELAYED;
    __real_wait_end(w, error);
}

WRAPS(buffer_placed_bytes);
size_t __wrap_buffer_placed_bytes(const struct buffer *b)
{
    return IS(reader_sees_unplaced_lines) ? b->size : __real_buffer_placed_bytes(b);
}

/* ---- ESTALE for a file that exists ---- */

WRAPS(stale_opened_again);
bool __wrap_stale_opened_again(struct mount *m, fuse_req_t req, const struct inode *node, bool *ret_confirmed)
{
    const bool again = __real_stale_opened_again(m, req, node, ret_confirmed);

    if (!IS(second_open_is_stale) || inode_is_dead(&m->inodes, node))
        return again;
    *ret_confirmed = false;
    return false;
}

/* A new file whose creation is under way is taken for the file that another node moves away from that name. */
WRAPS(wait_propose);
void __wrap_wait_propose(struct waiting *w)
{
    if (IS(new_log_follows_rotated_one) && w->node != NULL && w->node->fresh)
        w->node->created = true;
    __real_wait_propose(w);
}

WRAPS(tail_find_moves);
int __wrap_tail_find_moves(struct tail *t)
{
    return IS(compaction_hides_rename) ? 0 : __real_tail_find_moves(t);
}

WRAPS(kept_add);
void __wrap_kept_add(struct mount *m, struct inode *i, struct slice key, int64_t revision, int64_t at)
{
    __real_kept_add(m, i, key, revision, IS(held_file_compacted) ? revision : at);
}

/* ---- readers and watchers beside local changes ---- */

WRAPS(commit_is_contended);
bool __wrap_commit_is_contended(const struct inode *i)
{
    return !IS(buffer_hides_later_commit) && __real_commit_is_contended(i);
}

WRAPS(local_believed);
void __wrap_local_believed(struct mount *m, struct inode *dir, struct slice name, struct inode *i)
{
    if (IS(kernel_reports_unnoticed))
        local_shown(m, dir, name, i);
    else
        __real_local_believed(m, dir, name, i);
}

WRAPS(local_outdated);
void __wrap_local_outdated(struct mount *m, struct inode *i)
{
    if (!IS(content_dropped_silently))
        __real_local_outdated(m, i);
}
