/* content.h - inside store/: the bytes of values, and how long they live.
 *
 * Process: any; the node alone changes them.  Thread: that of the snapshot.
 * Errors:  negative errno; -EUCLEAN: damaged rows.
 * Memory:  slices point into the map (not while writing: then into arena) or into arena.
 * Units:   bytes, revisions.
 *
 * A value is named by the row of the log that began it, and a length: it is what that row has of its own, and then what was
 * appended, in the table `content`. So the versions of a file that only grows are ever longer beginnings of the same bytes. */
#ifndef STORE_CONTENT_H
#define STORE_CONTENT_H

#include "store/env.h"
#include "store/row.h"

/* What was staged before a key had it belongs to no row of the log: it is all in the table. In place of the row it has a revision
 * and a number with this bit, which no row's has. */
#define STAGED_SUB_BIT 0x80000000u

static inline struct rev content_staged_begin(int64_t revision, uint64_t serial)
{
    return (struct rev){revision, (int64_t)(STAGED_SUB_BIT | (serial & (STAGED_SUB_BIT - 1)))};
}

static inline bool content_was_staged(struct rev begin)
{
    return (begin.sub & STAGED_SUB_BIT) != 0;
}

/* Bytes [from, to) of the value that began at that row. */
int content_read(struct snap *p, struct rev begin, uint64_t from, uint64_t to, struct arena *arena,
                 struct slice *ret_bytes);

/* The value that a row has or refers to, from an offset on. */
int content_value(struct snap *p, const struct log_row *row, uint64_t from, struct arena *arena, struct slice *ret_bytes);

/* Adds more behind its first len bytes. *ret_added false: something else was added there before, and nothing has changed. */
int content_append(struct snap *p, struct rev begin, uint64_t len, struct slice more, bool *ret_added);

/* Of what stands in the table: the first that belongs to no row of the log, or was staged and is not in use. -ENOENT: there is
 * none. */
int content_orphan(struct snap *p, bool (*in_use)(void *ctx, struct rev begin), void *ctx, struct rev *ret_begin);

/* Another key has the value too, beside those that have it. */
int content_share(struct snap *p, struct rev begin);
/* A key has done with it, for good. The last one takes it along, with the row that began it. by_owner: that row was
 * the last one of the key; this may be said again. */
int content_release(struct snap *p, struct rev begin, bool by_owner);
/* Brings the pages that content_release() may change into memory, and adds the size of the value's pieces to *bytes. */
int content_touch(struct snap *p, struct rev begin, uint64_t *bytes);

#endif
