/* writer.h - changing the key space: commands applied in batches, and another environment put in place of the node's.
 *
 * Process: the node, the one writer; tests.
 * Thread:  a batch belongs to one thread at a time, and there is one batch at a time.
 * Errors:  negative errno for what the machinery did; a request's own outcome is a status (base/status.h).
 * Memory:  slices passed in are borrowed for the call; those handed out say how long they live.
 * Units:   revisions and raft indexes count from 1, 0 is "none"; sizes in bytes. */
#ifndef STORE_WRITER_H
#define STORE_WRITER_H

#include "store/store.h"

struct store_batch;

/* ---- batches ---- */

/* One LMDB transaction for any number of entries (64 MiB of changes at most, or one command). */
int store_batch_begin(struct store *s, struct store_batch **ret_batch);

/* Whose answers are wanted whole: those of commands that this member proposed. Others are collected as far as sessions keep
 * them. */
void store_batch_deliver(struct store_batch *b, uint64_t member_id);

/* Applies one command of the entry at index, of that term. Several commands of one entry come in order, with the same
 * index and increasing position. Anything at or below the applied (index, position) changes nothing and
 * yields status OK with the current revision and *ret_fresh false: raft replays its log after a restart.
 * The result's slices live in arena, or in the map until the batch ends. */
int store_apply(struct store_batch *b, uint64_t index, uint64_t term, uint32_t position, const struct command *cmd,
                struct arena *arena, struct result *ret_result, bool *ret_fresh);

/* The whole entry at index, of that term, has been applied: raises the applied index. Also for entries
 * without commands. */
int store_batch_advance(struct store_batch *b, uint64_t index, uint64_t term);

/* The last whole entry that is applied, and the digest of all results so far (store/digest.h); that is 0 before version 0.4. */
uint64_t store_batch_applied(const struct store_batch *b);
uint64_t store_batch_digest(const struct store_batch *b);
uint64_t store_read_digest(const struct store_read *r);

/* The last committed membership, opaque to the store; kept with its index. */
int store_batch_set_membership(struct store_batch *b, uint64_t index, struct slice membership);
/* The one before; -ENOENT: none yet. Lives until the batch writes or ends. */
int store_batch_membership(struct store_batch *b, struct slice *ret_membership);
/* The entry at index removed that member: what it published goes, and its number is known as a removed one's for good. */
int store_batch_remove_member(struct store_batch *b, uint64_t index, uint64_t id);

/* A session's last answer, kept so that a retried proposal gets it again and changes nothing.
 * find: 0 and *ret_found: 0 apply it (it is later than the last; numbers between were given up by the session), 1 it
 * is the last and the stored answer is in ret_status.. (slices until the batch ends), 2 it is older, or not 1 and
 * the session is not known (ret_status says which). */
int store_session_find(struct store_batch *b, uint64_t session, uint64_t sequence, int *ret_found,
                       uint16_t *ret_status, int64_t *ret_revision, struct slice *ret_body);
/* body over SESSION_BODY_MAX_BYTES is kept as status and revision alone. */
#define SESSION_BODY_MAX_BYTES 4096
#define SESSION_MAX_COUNT 4096 /* past it the one used longest ago is forgotten, by applied index */
int store_session_save(struct store_batch *b, uint64_t session, uint64_t sequence, uint16_t status,
                       int64_t revision, struct slice body);

/* Takes up to max_rows rows of the log through a compaction that was applied; *ret_more: not yet all that may go. What it
 * removes nobody can ask for any more. One row can release a value of any size: see store_compact_read_ahead(). */
int store_batch_compact(struct store_batch *b, size_t max_rows, bool *ret_more);
/* In this batch the removal stops before that revision: who follows the log may still need what comes then (store_read_late). */
void store_batch_keep(struct store_batch *b, int64_t revision);

/* The rows that the next store_batch_compact() will take, as far as they have been read. It begins zeroed. */
struct store_compact_ahead {
    struct rev next;
    size_t rows;
    uint64_t bytes; /* that these rows release, at most */
};

/* Brings into memory what the removal of one more row will touch, so that the batch does not wait for the disk. It may run in any
 * thread, beside a batch. keep is that of store_batch_keep(). Returns 1, or 0 if no row is left. */
int store_compact_read_ahead(struct store_read *r, int64_t keep, struct store_compact_ahead *ahead);

/* Whether the address space is nearly used up: what is left is for commands that make room. */
int store_is_short(struct store *s, bool *ret_short);

/* Commits (and syncs, unless opened otherwise). Both end the batch, also when they fail. -ENOSPC (the disk is full),
 * -EFBIG (the address space is used up), -EOVERFLOW (more changes than one transaction can hold): nothing has changed,
 * and the same can be tried again; after another failure of a commit the store refuses further batches with -EIO. */
int store_batch_commit(struct store_batch *b);
void store_batch_abort(struct store_batch *b);

/* An I/O error has shown that what is written may be lost: the next opening makes the key space again. NULL is fine. */
void store_distrust(struct store *s);

/* Whether store_open() has made the key space again because the one that it found was too damaged to be opened. */
bool store_was_damaged(const struct store *s);

/* ---- another environment ---- */

/* Of a node that replaces its store while it runs: opens env.<epoch>, which nobody else knows of, as a writer; then, with
 * all entries applied that `old` has, gives it its mark and names it in CURRENT. -EIO from publish: which of the two is
 * current is not known until the next start; after any other error it is the old one. */
int store_open_next(const char *dir, uint64_t epoch, const struct store_options *options, struct store **ret_store);
int store_publish(struct store *s, struct store *old);
/* After the old one is closed: its files, and what else is left over. */
int store_clean(struct store *s);

#endif
