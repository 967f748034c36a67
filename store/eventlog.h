/* eventlog.h - inside store/: rows of the table "log", and a key's history along them.
 *
 * Process: any.  Thread: that of the snapshot.
 * Errors:  negative errno; -ENOENT: no such row; -EUCLEAN: damaged rows.
 * Memory:  slices point into the map (not while writing: then into arena) or into arena.
 * Units:   revisions. */
#ifndef STORE_EVENTLOG_H
#define STORE_EVENTLOG_H

#include "store/env.h"
#include "store/row.h"

/* Writes row (event.key and all) and, if value_rev is its own revision, the value. Revisions must ascend. */
int eventlog_append(struct snap *p, const struct log_row *row, struct slice value, struct bytes *scratch);

/* The row at rev. Without arena (NULL) a key longer than the first piece stays incomplete. */
int eventlog_get(struct snap *p, struct rev rev, struct arena *arena, struct log_row *ret_row);
/* A part of the value that the row itself has. */
int eventlog_own_value(struct snap *p, const struct log_row *row, uint64_t offset, uint64_t len, struct arena *arena,
                       struct slice *ret_bytes);
/* Removes a row and its pieces; fine if it is not there. */
int eventlog_delete(struct snap *p, struct rev rev);
/* Brings the pages that eventlog_delete() would change into memory, and adds the size of the pieces to *bytes. */
int eventlog_touch(struct snap *p, struct rev rev, uint64_t *bytes);

/* store_events() for who wants the values, too: content_value() has them from the row. */
typedef int (*event_row_fn)(void *ctx, const struct log_row *row);
int event_rows(struct store_read *r, int64_t from, event_row_fn emit, void *ctx, int64_t *ret_next, uint16_t *ret_status);

/* Decodes the row that the log's cursor stands on, given what it returned. */
int eventlog_row_at_cursor(struct snap *p, const MDB_val *key, const MDB_val *val, struct arena *arena,
                           struct log_row *ret_row);

/* The newest row of a history at or before main revision `want`, along the links, which are followed only
 * down to the first row at or before it: so from want = compacted on never onto a removed one.
 * 1 and the row; 0 if there is none (or it was a removed one). */
int eventlog_find(struct snap *p, const struct chain *chain, int64_t want, struct arena *arena,
                  struct log_row *ret_row);

/* One of the oldest SKIP_STEP rows from main revision `from` on, found along the links; the newest row if all are older. */
int eventlog_near(struct snap *p, const struct chain *chain, int64_t from, struct rev *ret_at);

/* Where the history of a key ends, a deleted one's too. -ENOENT. */
int eventlog_key_chain(struct snap *p, struct slice key, struct chain *ret_chain);

/* The live node that a put row describes. */
void eventlog_node(const struct log_row *row, struct node *ret_node);

#endif
