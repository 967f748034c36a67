#include "store/table.h"

#include <errno.h>

#include "base/crc32c.h"
#include "store/env.h"
#include "store/row.h"

/* Returns the sums in which that row counts, or NULL. An environment that is not open as a store has none. */
static struct sums *sums_for(MDB_txn *txn, MDB_dbi table, const MDB_val *key)
{
    struct store *s = mdb_env_get_userctx(mdb_txn_env(txn));

    return s == NULL || (table == s->main && !sums_cover_meta(key)) ? NULL : &s->sums;
}

static uint64_t stored_crc(const MDB_val *row)
{
    return row->mv_size >= ROW_CRC_BYTES ? get_le32(row->mv_data) : 0;
}

/* The row with that CRC is about to take the place of whatever the key has. */
static int count_put(MDB_txn *txn, MDB_dbi table, const MDB_val *key, uint64_t crc)
{
    struct sums *sums = sums_for(txn, table, key);
    MDB_val sought = *key, old;
    int rc;

    if (sums == NULL)
        return 0;
    rc = err_from_mdb(mdb_get(txn, table, &sought, &old));
    if (rc == 0)
        sums_change(sums, table, key, (struct sum){0, crc - stored_crc(&old)});
    else if (rc == -ENOENT)
        sums_change(sums, table, key, (struct sum){1, crc});
    return rc == -ENOENT ? 0 : rc;
}

static void count_del(MDB_txn *txn, MDB_dbi table, const MDB_val *key, const MDB_val *row)
{
    struct sums *sums = sums_for(txn, table, key);

    if (sums != NULL)
        sums_change(sums, table, key, (struct sum){UINT64_MAX, 0 - stored_crc(row)});
}

static uint32_t crc_of_parts(const MDB_val *key, struct slice head, struct slice tail)
{
    const uint32_t crc = row_crc(key, head.data, head.len);

    return tail.len > 0 ? crc32c(crc, tail.data, tail.len) : crc;
}

static void fill_row(uint8_t *row, uint32_t crc, struct slice head, struct slice tail)
{
    put_le32(row, crc);
    if (head.len > 0)
        memcpy(row + ROW_CRC_BYTES, head.data, head.len);
    if (tail.len > 0)
        memcpy(row + ROW_CRC_BYTES + head.len, tail.data, tail.len);
}

int table_put(MDB_txn *txn, MDB_dbi table, const MDB_val *key, const MDB_val *row)
{
    MDB_val k = *key, v = *row;
    int rc = count_put(txn, table, key, stored_crc(row));

    return rc == 0 ? err_from_mdb(mdb_put(txn, table, &k, &v, 0)) : rc;
}

int table_put_parts(MDB_txn *txn, MDB_dbi table, const MDB_val *key, struct slice head, struct slice tail)
{
    const uint32_t crc = crc_of_parts(key, head, tail);
    MDB_val k = *key, v = {ROW_CRC_BYTES + head.len + tail.len, NULL};
    int rc = count_put(txn, table, key, crc);

    if (rc == 0)
        rc = err_from_mdb(mdb_put(txn, table, &k, &v, MDB_RESERVE));
    if (rc == 0)
        fill_row(v.mv_data, crc, head, tail);
    return rc;
}

int table_append(MDB_cursor *cursor, const MDB_val *key, struct slice head, struct slice tail)
{
    const uint32_t crc = crc_of_parts(key, head, tail);
    struct sums *sums = sums_for(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), key);
    MDB_val k = *key, v = {ROW_CRC_BYTES + head.len + tail.len, NULL};
    int rc = err_from_mdb(mdb_cursor_put(cursor, &k, &v, MDB_APPEND | MDB_RESERVE));

    if (rc < 0)
        return rc;
    fill_row(v.mv_data, crc, head, tail);
    if (sums != NULL)
        sums_change(sums, mdb_cursor_dbi(cursor), key, (struct sum){1, crc});
    return 0;
}

int table_del(MDB_txn *txn, MDB_dbi table, const MDB_val *key)
{
    MDB_val k = *key, old;
    int rc = err_from_mdb(mdb_get(txn, table, &k, &old));

    if (rc < 0)
        return rc;
    count_del(txn, table, key, &old);
    k = *key;
    return err_from_mdb(mdb_del(txn, table, &k, NULL));
}

int table_del_at(MDB_cursor *cursor, const MDB_val *key, const MDB_val *row)
{
    count_del(mdb_cursor_txn(cursor), mdb_cursor_dbi(cursor), key, row);
    return err_from_mdb(mdb_cursor_del(cursor, 0));
}
