#include "store/sums.h"

#include <errno.h>
#include <stdlib.h>

#include "store/env.h"
#include "store/row.h"

#define NAME_BYTES 32 /* of a table, at most */

/* A change in the journal; its key follows it. */
struct journaled {
    struct sum change;
    size_t key_len;
};

bool sums_cover_meta(const MDB_val *key)
{
    const struct slice name = slice_make(key->mv_data, key->mv_size);

    return !slice_equal(name, slice_from_str("state")) && !slice_equal(name, slice_from_str("sums")) &&
           !slice_equal(name, slice_from_str("format")) && !slice_equal(name, slice_from_str("begun"));
}

static void journal_change(struct sums *sums, const MDB_val *key, struct sum change)
{
    const struct journaled head = {change, key->mv_size};
    const size_t at = sums->now.journal_bytes;

    if (at > SUMS_JOURNAL_BYTES)
        return;
    sums->now.journal_bytes += sizeof(head) + key->mv_size;
    if (sums->now.journal_bytes > SUMS_JOURNAL_BYTES)
        return;
    memcpy(sums->journal + at, &head, sizeof(head));
    memcpy(sums->journal + at + sizeof(head), key->mv_data, key->mv_size);
}

void sums_change(struct sums *sums, MDB_dbi table, const MDB_val *key, struct sum change)
{
    sums->now.tables[table] = sum_add(sums->now.tables[table], change);
    if (table != sums->scrub_table)
        return;
    if (slice_cmp(slice_make(key->mv_data, key->mv_size), sum_key_slice(&sums->scrub_key)) <= 0)
        sums->now.passed = sum_add(sums->now.passed, change);
    else if (sums->in_slice)
        journal_change(sums, key, change);
}

void sums_begin_batch(struct sums *sums)
{
    sums->committed = sums->now;
}

void sums_undo_batch(struct sums *sums)
{
    sums->now = sums->committed;
}

/* ---- the row ---- */

/* A table whose name is damaged would otherwise pass for one that an older version did not have. */
static int find_table(MDB_txn *txn, MDB_dbi main_dbi, struct slice name)
{
    MDB_val key = {name.len, (void *)(uintptr_t)name.data}, val;

    return slice_equal(name, slice_from_str("main")) ? 0 : err_from_mdb(mdb_get(txn, main_dbi, &key, &val));
}

int sums_load(struct sums *sums, MDB_txn *txn, MDB_dbi main_dbi)
{
    struct slice body;
    struct reader r;
    int rc = meta_row_get(txn, main_dbi, "sums", &body);

    if (rc < 0)
        return rc == -ENOENT ? -EUCLEAN : rc;
    r = reader_make(body);
    if (reader_u8(&r) != ROW_FORMAT)
        return 0; /* a later version wrote it: the scrub counts again */
    while (reader_status(&r) == 0 && !reader_at_end(&r)) {
        const struct slice name = reader_raw(&r, reader_u8(&r));
        struct sum sum;

        sum.rows = reader_u64(&r);
        sum.crcs = reader_u64(&r);
        rc = reader_status(&r) == 0 ? find_table(txn, main_dbi, name) : -EUCLEAN;
        if (rc < 0)
            return rc == -ENOENT ? -EUCLEAN : rc;
        for (size_t i = 0; i < SUMS_TABLES; i++) {
            if (sums->names[i] == NULL || !slice_equal(name, slice_from_str(sums->names[i])))
                continue;
            sums->now.tables[i] = sum;
            sums->known[i] = true;
        }
    }
    return reader_status(&r) < 0 ? -EUCLEAN : 0;
}

int sums_save(const struct sums *sums, MDB_txn *txn, MDB_dbi main_dbi)
{
    uint8_t body[1 + SUMS_TABLES * (1 + NAME_BYTES + 16)], *at = body;

    *at++ = ROW_FORMAT;
    for (size_t i = 0; i < SUMS_TABLES; i++) {
        size_t len;

        if (!sums->known[i])
            continue;
        len = strnlen(sums->names[i], NAME_BYTES);
        *at++ = (uint8_t)len;
        memcpy(at, sums->names[i], len);
        put_le64(at + len, sums->now.tables[i].rows);
        put_le64(at + len + 8, sums->now.tables[i].crcs);
        at += len + 16;
    }
    return meta_row_put(txn, main_dbi, "sums", slice_make(body, (size_t)(at - body)));
}

/* ---- the scrub's place ---- */

int sums_begin_slice(struct sums *sums)
{
    if (sums->journal == NULL)
        sums->journal = malloc(SUMS_JOURNAL_BYTES);
    if (sums->journal == NULL)
        return -ENOMEM;
    sums->in_slice = true;
    sums->now.journal_bytes = 0;
    return 0;
}

bool sums_end_slice(struct sums *sums, struct sum found, const struct sum_key *last)
{
    sums->in_slice = false;
    if (sums->now.journal_bytes > SUMS_JOURNAL_BYTES)
        return false;
    for (size_t at = 0; at < sums->now.journal_bytes;) {
        struct journaled head;

        memcpy(&head, sums->journal + at, sizeof(head));
        at += sizeof(head);
        if (last == NULL || slice_cmp(slice_make(sums->journal + at, head.key_len), sum_key_slice(last)) <= 0)
            found = sum_add(found, head.change);
        at += head.key_len;
    }
    sums->now.passed = sum_add(sums->now.passed, found);
    if (last != NULL)
        sums->scrub_key = *last;
    return true;
}

void sums_move_scrub(struct sums *sums, MDB_dbi table)
{
    sums->scrub_table = table;
    sums->scrub_key.len = 0;
    sums->now.passed = (struct sum){0, 0};
    sums->in_slice = false;
}
