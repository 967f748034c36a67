/* What a pass checks:
 *   LMDB's list of free pages   each record fits its length and names only pages of the file
 *   each row                    its CRC; its key sorts after the one before it
 *   each leaf page              a lookup finds its first and its last row, which tests the branch pages above it
 *   each table                  it has as many rows as LMDB has counted, and its sums count exactly these rows */
#include "store/scrub.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "store/env.h"
#include "store/row.h"

#define FREE_PAGES 0    /* LMDB's number for its list of free pages */
#define LEAF_BYTES 4096 /* pages are this large or a multiple of it */
#define UNWRITTEN_BYTES ((uint64_t)1 << 30) /* LMDB does not write pages that a transaction has added and freed again */
#define TABLE_RECORD_BYTES (8 + 5 * sizeof(size_t)) /* of LMDB's record of a table in the main database */

struct scrub {
    /* Set by scrub_begin(), as of the snapshot. */
    MDB_txn *txn;
    MDB_dbi table;
    const char *name;
    bool known;
    struct sum passed, expected;
    /* Set by scrub_read(). */
    uint64_t pages, page_bytes; /* of the environment */
    struct sum_key last;
    struct sum found;
    uint64_t uncounted; /* rows of the main database that have no part in its sums */
    uint64_t bytes;
    bool table_ended;
    int rc;
    struct damage damage;
};

static int wrong(struct scrub *c, const char *what)
{
    return damage_say(&c->damage, DAMAGE_ROWS, "table '%s' %s", c->name, what);
}

/* ---- a slice, in its snapshot ---- */

static int measure_file(struct scrub *c, MDB_env *env)
{
    MDB_envinfo info;
    MDB_stat stat;
    struct stat st;
    int fd, rc = err_from_mdb(mdb_env_info(env, &info));

    if (rc == 0)
        rc = err_from_mdb(mdb_env_stat(env, &stat));
    if (rc == 0)
        rc = err_from_mdb(mdb_env_get_fd(env, &fd));
    if (rc == 0 && fstat(fd, &st) < 0)
        rc = -errno;
    if (rc != 0)
        return rc;
    c->pages = (uint64_t)info.me_last_pgno + 1; /* of the newest snapshot; it never shrinks */
    c->page_bytes = stat.ms_psize;
    if (c->pages > ((uint64_t)st.st_size + UNWRITTEN_BYTES) / c->page_bytes)
        return damage_say(&c->damage, DAMAGE_ROWS, "the file is shorter than its header says");
    return 0;
}

static bool is_list_of_pages(const struct scrub *c, const MDB_val *list)
{
    size_t count, page;

    if (list->mv_size < sizeof(count) || list->mv_size / sizeof(page) > 2 * c->pages + LEAF_BYTES)
        return false;
    memcpy(&count, list->mv_data, sizeof(count));
    if (count >= list->mv_size / sizeof(page))
        return false;
    for (size_t i = 1; i <= count; i++) {
        memcpy(&page, (const uint8_t *)list->mv_data + i * sizeof(page), sizeof(page));
        if (page < 2 || page >= c->pages)
            return false;
    }
    return true;
}

static int read_free_pages(struct scrub *c, MDB_cursor *cursor)
{
    MDB_val key, list;
    int rc;

    while ((rc = err_from_mdb(mdb_cursor_get(cursor, &key, &list, MDB_NEXT))) == 0) {
        if (!is_list_of_pages(c, &list))
            return wrong(c, "names pages that do not exist");
        c->bytes += list.mv_size;
    }
    c->table_ended = rc == -ENOENT;
    return c->table_ended ? 0 : rc;
}

static int check_lookup(struct scrub *c, MDB_val key)
{
    MDB_val row;
    int rc = err_from_mdb(mdb_get(c->txn, c->table, &key, &row));

    return rc == -ENOENT ? wrong(c, "has a row that a lookup does not find") : rc;
}

static int check_row(struct scrub *c, bool is_main, const MDB_val *key, const MDB_val *row)
{
    if (key->mv_size > SUMS_KEY_BYTES || row->mv_size > c->pages * c->page_bytes)
        return wrong(c, "has a row of an impossible length");
    if (slice_cmp(slice_make(key->mv_data, key->mv_size), sum_key_slice(&c->last)) <= 0)
        return wrong(c, "has rows that are out of order");
    c->last.len = key->mv_size;
    memcpy(c->last.data, key->mv_data, key->mv_size);
    if (row_check(key, slice_make(row->mv_data, row->mv_size)) < 0) {
        if (!is_main || row->mv_size != TABLE_RECORD_BYTES)
            return wrong(c, "has a row with a wrong checksum");
        c->uncounted++; /* a damaged meta row of that length is missing from the sums */
    } else if (is_main && !sums_cover_meta(key)) {
        c->uncounted++;
    } else {
        c->found = sum_add(c->found, (struct sum){1, get_le32(row->mv_data)});
    }
    return 0;
}

/* Moves to the first row that the scrub has not passed. */
static int resume(const struct scrub *c, MDB_cursor *cursor, MDB_val *key, MDB_val *row)
{
    int rc;

    *key = (MDB_val){c->last.len, (void *)(uintptr_t)c->last.data};
    rc = err_from_mdb(mdb_cursor_get(cursor, key, row, c->last.len == 0 ? MDB_FIRST : MDB_SET_RANGE));
    if (rc == 0 && c->last.len != 0 && slice_equal(slice_make(key->mv_data, key->mv_size), sum_key_slice(&c->last)))
        rc = err_from_mdb(mdb_cursor_get(cursor, key, row, MDB_NEXT));
    return rc;
}

static uintptr_t leaf_of(const MDB_val *key)
{
    return (uintptr_t)key->mv_data / LEAF_BYTES;
}

/* The main database is small, and is read in one slice. */
static int read_rows(struct scrub *c, MDB_cursor *cursor, bool is_main, uint64_t max_bytes)
{
    MDB_val key, row, before = {0, NULL};
    int rc = resume(c, cursor, &key, &row);

    while (rc == 0) {
        const bool new_leaf = leaf_of(&key) != leaf_of(&before);

        if (new_leaf && before.mv_data != NULL && !is_main && c->bytes >= max_bytes)
            break;
        rc = check_row(c, is_main, &key, &row);
        if (rc == 0 && new_leaf)
            rc = check_lookup(c, key);
        if (rc == 0 && new_leaf && before.mv_data != NULL)
            rc = check_lookup(c, before);
        if (rc < 0)
            return rc;
        c->bytes += (new_leaf ? LEAF_BYTES : 0) + (row.mv_size > LEAF_BYTES / 2 ? row.mv_size : 0);
        before = key;
        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &row, MDB_NEXT));
    }
    c->table_ended = rc == -ENOENT;
    if (rc < 0 && !c->table_ended)
        return rc;
    return before.mv_data != NULL ? check_lookup(c, before) : 0;
}

/* Flags would change how LMDB compares keys; the counts of pages decide whether there is room. */
static int check_description(struct scrub *c, MDB_stat *ret_stat)
{
    unsigned flags = 0;
    int rc = err_from_mdb(mdb_dbi_flags(c->txn, c->table, &flags));

    if (rc == 0)
        rc = err_from_mdb(mdb_stat(c->txn, c->table, ret_stat));
    if (rc == 0 && (flags != 0 || ret_stat->ms_branch_pages > c->pages || ret_stat->ms_leaf_pages > c->pages ||
                    ret_stat->ms_overflow_pages > c->pages))
        return wrong(c, "has a damaged description");
    return rc;
}

static int check_totals(struct scrub *c, uint64_t entries)
{
    const struct sum all = sum_add(c->passed, c->found);

    if (all.rows + c->uncounted != entries)
        return damage_say(&c->damage, DAMAGE_ROWS, "table '%s' shows %" PRIu64 " rows instead of %" PRIu64, c->name,
                          all.rows + c->uncounted, entries);
    if (c->known && (all.rows != c->expected.rows || all.crcs != c->expected.crcs))
        return damage_say(&c->damage, DAMAGE_SUMS, "the rows of table '%s' do not match its count and sum", c->name);
    return 0;
}

static int read_slice(struct scrub *c, const struct store *s, uint64_t max_bytes)
{
    MDB_cursor *cursor;
    MDB_stat stat = {0};
    int rc = measure_file(c, s->env);

    if (rc == 0 && c->table != FREE_PAGES)
        rc = check_description(c, &stat);
    if (rc == 0)
        rc = err_from_mdb(mdb_cursor_open(c->txn, c->table, &cursor));
    if (rc == 0) {
        rc = c->table == FREE_PAGES ? read_free_pages(c, cursor) : read_rows(c, cursor, c->table == s->main, max_bytes);
        mdb_cursor_close(cursor);
    }
    if (rc == 0 && c->table_ended && c->table != FREE_PAGES)
        rc = check_totals(c, stat.ms_entries);
    return rc == -EUCLEAN && c->damage.kind == DAMAGE_NONE ? wrong(c, "has a damaged page") : rc;
}

void scrub_read(struct store *s, uint64_t max_bytes)
{
    struct scrub *c = s->scrub;

    c->rc = read_slice(c, s, max_bytes);
    mdb_txn_abort(c->txn);
    c->txn = NULL;
}

/* ---- between batches ---- */

static struct scrub slice_at(const struct sums *sums)
{
    const MDB_dbi table = sums->scrub_table;

    return (struct scrub){
        .table = table,
        .name = table == FREE_PAGES ? "free pages" : sums->names[table],
        .known = sums->known[table],
        .passed = sums->now.passed,
        .expected = sums->now.tables[table],
        .last = sums->scrub_key,
    };
}

int scrub_begin(struct store *s)
{
    struct sums *sums = &s->sums;
    int rc;

    if (s->scrub == NULL)
        s->scrub = malloc(sizeof(*s->scrub));
    if (s->scrub == NULL)
        return -ENOMEM;
    *s->scrub = slice_at(sums);
    rc = sums_begin_slice(sums);
    if (rc == 0)
        rc = err_from_mdb(mdb_txn_begin(s->env, NULL, MDB_RDONLY, &s->scrub->txn));
    sums->in_slice = rc == 0;
    return rc;
}

/* Returns true at the end of a pass. */
static bool next_table(struct sums *sums)
{
    MDB_dbi table = sums->scrub_table + 1;

    while (table < SUMS_TABLES && sums->names[table] == NULL)
        table++;
    sums_move_scrub(sums, table < SUMS_TABLES ? table : FREE_PAGES);
    return table == SUMS_TABLES;
}

int scrub_end(struct store *s, struct scrub_progress *ret_progress, struct damage *ret_damage)
{
    const struct scrub *c = s->scrub;
    struct sums *sums = &s->sums;

    *ret_progress = (struct scrub_progress){0};
    if (!sums->in_slice)
        return 0;
    ret_progress->bytes = c->bytes;
    if (c->rc == 0 && (!sums_end_slice(sums, c->found, c->table_ended ? NULL : &c->last) || !c->table_ended))
        return 0;
    if (c->rc == 0 && c->table != FREE_PAGES && !c->known) {
        sums->now.tables[c->table] = sums->now.passed;
        sums->known[c->table] = true;
    }
    ret_progress->pass_ended = next_table(sums);
    if (c->rc == -EUCLEAN)
        *ret_damage = c->damage;
    return c->rc;
}

void scrub_rewind(struct store *s)
{
    sums_move_scrub(&s->sums, FREE_PAGES);
}

void scrub_forget_sums(struct store *s)
{
    memset(s->sums.known, 0, sizeof(s->sums.known));
    scrub_rewind(s);
}

void scrub_free(struct scrub *c)
{
    if (c != NULL && c->txn != NULL)
        mdb_txn_abort(c->txn);
    free(c);
}

/* ---- all at once ---- */

int scrub_snapshot(struct store_read *r, struct damage *ret_damage)
{
    const struct store *s = r->snap.store;
    struct sums sums = {0};
    int rc = 0;

    memcpy(sums.names, s->sums.names, sizeof(sums.names));
    if (r->snap.state.summed != 0)
        rc = sums_load(&sums, r->snap.txn, s->main);
    if (rc == -EUCLEAN)
        return damage_say(ret_damage, DAMAGE_ROWS, "the sums of the tables are damaged");
    for (bool ended = false; rc == 0 && !ended; ended = next_table(&sums)) {
        struct scrub c = slice_at(&sums);

        c.txn = r->snap.txn;
        rc = read_slice(&c, s, UINT64_MAX);
        if (rc == -EUCLEAN)
            *ret_damage = c.damage;
    }
    return rc;
}

int scrub_image(const char *path, struct damage *ret_damage)
{
    struct store_read *r = NULL;
    struct store *s = NULL;
    int rc = store_open_image(path, &s);

    if (rc == 0)
        rc = store_read_begin(s, &r);
    if (rc == 0)
        rc = scrub_snapshot(r, ret_damage);
    else if (rc == -EUCLEAN)
        damage_say(ret_damage, DAMAGE_ROWS, "the description of the store is damaged");
    store_read_end(r);
    store_close(s);
    return rc;
}

const struct damage *scrub_checkpoint_damage(const struct store *s)
{
    return &s->checkpoint_damage;
}
