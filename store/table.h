/* table.h - inside store/: every write of a row passes through these functions, which keep the sums of its table (sums.h).
 *
 * Process: the node, and the tools that make a store.
 * Thread:  that of the write transaction.
 * Errors:  negative errno. After any error but -ENOENT the transaction must be aborted.
 * Memory:  what is written must not point into the map.
 * Units:   bytes.
 *
 * A row that is written with LMDB's own functions is missing from the sums, and the next scrub reports it as damage.
 * `make lint` therefore refuses those functions elsewhere in store/. */
#ifndef STORE_TABLE_H
#define STORE_TABLE_H

#include <lmdb.h>

#include "base/slice.h"

/* Inserts or replaces a row that already begins with its CRC. */
int table_put(MDB_txn *txn, MDB_dbi table, const MDB_val *key, const MDB_val *row);
/* Inserts or replaces the row that consists of its CRC, head and tail. */
int table_put_parts(MDB_txn *txn, MDB_dbi table, const MDB_val *key, struct slice head, struct slice tail);
/* The same for a key that sorts after all others of the cursor's table; -EUCLEAN if it does not. */
int table_append(MDB_cursor *cursor, const MDB_val *key, struct slice head, struct slice tail);
/* -ENOENT: there is no such row. */
int table_del(MDB_txn *txn, MDB_dbi table, const MDB_val *key);
/* Deletes the row that mdb_cursor_get() has just returned as key and row. */
int table_del_at(MDB_cursor *cursor, const MDB_val *key, const MDB_val *row);

#endif
