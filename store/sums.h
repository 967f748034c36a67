/* sums.h - inside store/: how many rows each table has, and the sum of their CRCs.
 *
 * Process: the writer keeps them; any process may load those of a checkpoint.
 * Thread:  that of the batch; between batches the writer's owner.
 * Errors:  negative errno; -EUCLEAN if the row that holds them is damaged or missing.
 * Memory:  part of struct store.
 * Units:   counts and sums are taken modulo 2^64, so a removal adds the complement.
 *
 * A CRC shows that a row is damaged, but not that a row is missing or out of date. The sums show that. They belong to one
 * environment and are never compared between members. Version 0.3 writes rows without them, but it also cuts the word
 * `summed` off the state row, so the sums count as unknown afterwards until the scrub has counted each table again. */
#ifndef STORE_SUMS_H
#define STORE_SUMS_H

#include <lmdb.h>

#include "base/bytes.h"

#define STORE_MAX_TABLES 32
#define SUMS_TABLES (STORE_MAX_TABLES + 2) /* LMDB's list of free pages and its main database have the first two numbers */
#define SUMS_KEY_BYTES 511                 /* LMDB's longest key */
#define SUMS_JOURNAL_BYTES ((size_t)1 << 20)

struct sum {
    uint64_t rows, crcs;
};

struct sum_key {
    size_t len; /* 0: before the first key */
    uint8_t data[SUMS_KEY_BYTES];
};

/* What a batch changes, and what is put back when the batch fails. */
struct sums_counts {
    struct sum tables[SUMS_TABLES];
    struct sum passed;    /* of the rows that the scrub has passed in its table, as they are now */
    size_t journal_bytes; /* more than SUMS_JOURNAL_BYTES: changes were lost */
};

/* The scrub reads a table in many snapshots while the table changes. So a change of a row that the scrub has passed is
 * added to `passed`. While a slice is being read nobody knows yet where it will end, and changes ahead of the scrub wait in
 * the journal until it has ended. */
struct sums {
    const char *names[SUMS_TABLES]; /* by LMDB's number of the table; NULL: there is none */
    bool known[SUMS_TABLES];
    struct sums_counts now, committed;
    MDB_dbi scrub_table;
    struct sum_key scrub_key; /* the last one that the scrub has passed */
    bool in_slice;
    uint8_t *journal;
};

/* Whether that row of the main database counts. Those that describe the environment itself do not. */
bool sums_cover_meta(const MDB_val *key);
void sums_change(struct sums *sums, MDB_dbi table, const MDB_val *key, struct sum change);
void sums_begin_batch(struct sums *sums);
void sums_undo_batch(struct sums *sums);

int sums_load(struct sums *sums, MDB_txn *txn, MDB_dbi main_dbi);
int sums_save(const struct sums *sums, MDB_txn *txn, MDB_dbi main_dbi);

int sums_begin_slice(struct sums *sums);
/* The slice found these rows in its snapshot, up to the key `last`, or to the table's end if that is NULL. Returns false,
 * and leaves the scrub where it was, if the journal has overflowed. */
bool sums_end_slice(struct sums *sums, struct sum found, const struct sum_key *last);
void sums_move_scrub(struct sums *sums, MDB_dbi table); /* to the beginning of that table */

static inline struct sum sum_add(struct sum a, struct sum b)
{
    return (struct sum){a.rows + b.rows, a.crcs + b.crcs};
}

static inline struct slice sum_key_slice(const struct sum_key *key)
{
    return slice_make(key->data, key->len);
}

#endif
