/* The history of extended attributes. The table `xattrs` has only their current values, so from cluster version 0.4 on a command
 * records each value that it replaces:
 *
 *   old_xattrs  revision (8 BE), inode number (8 BE), name -> whether the attribute existed before that revision, and its value
 *               revision 0                                 -> the revision from which on the history is complete
 *
 * At revision N an attribute had the value of its first row after N, or its current value if there is no such row. Commands
 * remove the compacted rows in slices, so the table is the same on all members. */
#include "store/old_xattrs.h"

#include <errno.h>
#include <stdlib.h>

#include "base/protection.h"
#include "store/table.h"
#include "store/usage.h"
#include "store/xattr.h"

#define REVISION_BYTES 8
#define HEAD_BYTES 16          /* of a key: revision and inode number */
#define SLICE_BYTES (4u << 20) /* that one command removes */
#define SLICE_ROWS 1000

struct old_xattr {
    int64_t revision;
    uint64_t ino;
    struct slice name, value; /* in the map */
    bool existed;
};

struct store_old_xattrs {
    struct old_xattr *items; /* by inode number, name and revision */
    size_t n, cap;
};

/* ---- rows ---- */

static int decode_body(const MDB_val *key, const MDB_val *val, struct reader *ret_body)
{
    const struct slice row = slice_make(val->mv_data, val->mv_size);
    uint8_t format;

    if (row_check(key, row) < 0)
        return -EUCLEAN;
    *ret_body = reader_make(row);
    reader_u32(ret_body);
    format = reader_u8(ret_body);
    return format == 0 ? -EUCLEAN : format > ROW_FORMAT ? -EPROTONOSUPPORT : 0;
}

static int decode(const MDB_val *key, const MDB_val *val, struct old_xattr *ret_xattr)
{
    const uint8_t *bytes = key->mv_data;
    struct reader r;
    int rc = key->mv_size > HEAD_BYTES ? decode_body(key, val, &r) : -EUCLEAN;

    if (rc < 0)
        return rc;
    ret_xattr->revision = (int64_t)get_be64(bytes);
    ret_xattr->ino = get_be64(bytes + REVISION_BYTES);
    ret_xattr->name = slice_make(bytes + HEAD_BYTES, key->mv_size - HEAD_BYTES);
    ret_xattr->existed = reader_u8(&r) != 0;
    ret_xattr->value = reader_raw(&r, reader_left(&r));
    return reader_status(&r) < 0 ? -EUCLEAN : 0;
}

/* Moves the cursor to the first row after a revision. */
static int seek_after(MDB_cursor *cursor, int64_t revision, MDB_val *ret_key, MDB_val *ret_val)
{
    uint8_t from[REVISION_BYTES];
    MDB_val key = {sizeof(from), from};
    int rc;

    put_be64(from, (uint64_t)revision + 1);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, ret_val, MDB_SET_RANGE));
    if (rc == 0)
        *ret_key = key;
    return rc;
}

/* ---- writing ---- */

int old_xattrs_begin(struct snap *p)
{
    const uint8_t key[REVISION_BYTES] = {0};
    uint8_t since[REVISION_BYTES];

    if (!snap_cluster_reached(p, VERSION_0_4))
        return 0;
    put_le64(since, (uint64_t)p->state.revision);
    return row_put_text(p->txn, p->store->old_xattrs, slice_make(key, sizeof(key)), slice_make(since, sizeof(since)));
}

int old_xattrs_note(struct apply *a, uint64_t ino, struct slice name)
{
    struct snap *p = a->snap;
    struct bytes *body = &a->b->scratch;
    uint8_t key_bytes[HEAD_BYTES + XATTR_NAME_MAX_BYTES];
    MDB_val key = {HEAD_BYTES + name.len, key_bytes}, val;
    struct slice value = {NULL, 0};
    struct arena arena;
    int rc;

    if (!snap_cluster_reached(p, VERSION_0_4) || !protection_covers_xattr(name))
        return 0;
    put_be64(key_bytes, (uint64_t)a->next.main);
    put_be64(key_bytes + REVISION_BYTES, ino);
    memcpy(key_bytes + HEAD_BYTES, name.data, name.len);
    rc = err_from_mdb(mdb_get(p->txn, p->store->old_xattrs, &key, &val));
    if (rc != -ENOENT)
        return rc; /* only the first change in a revision replaces a value that anybody has seen */
    arena_init(&arena);
    rc = xattr_get(p, ino, name, &arena, &value);
    bytes_reset(body);
    bytes_u8(body, rc == 0);
    bytes_append(body, value);
    arena_fini(&arena);
    if (rc == 0 || rc == -ENODATA)
        rc = bytes_status(body);
    if (rc < 0)
        return rc;
    usage_log(&p->state.usage, name.len, value.len);
    return row_put_text(p->txn, p->store->old_xattrs, slice_make(key_bytes, key.mv_size), bytes_slice(body));
}

int old_xattrs_remove_compacted(struct snap *p)
{
    MDB_cursor *cursor;
    uint64_t bytes = 0;
    int rc;

    if (p->state.compacted <= 0 || !snap_cluster_reached(p, VERSION_0_4))
        return 0;
    rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->old_xattrs, &cursor));
    if (rc < 0)
        return rc;
    for (int i = 0; rc == 0 && i < SLICE_ROWS && bytes < SLICE_BYTES; i++) {
        MDB_val key, val;

        rc = seek_after(cursor, 0, &key, &val);
        if (rc == 0 && key.mv_size <= HEAD_BYTES)
            rc = -EUCLEAN;
        if (rc < 0 || (int64_t)get_be64(key.mv_data) > p->state.compacted)
            break;
        bytes += val.mv_size;
        rc = table_del_at(cursor, &key, &val);
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}

/* ---- reading ---- */

int store_old_xattrs_since(struct store_read *r, int64_t *ret_revision)
{
    uint8_t key_bytes[REVISION_BYTES] = {0};
    MDB_val key = {sizeof(key_bytes), key_bytes}, val;
    const MDB_dbi table = r->snap.store->old_xattrs;
    struct reader body;
    int64_t since = r->snap.state.revision;
    int rc = table != 0 ? err_from_mdb(mdb_get(r->snap.txn, table, &key, &val)) : -ENOENT;

    if (rc == 0)
        rc = decode_body(&key, &val, &body);
    if (rc == 0) {
        since = (int64_t)reader_u64(&body);
        rc = reader_status(&body) < 0 ? -EUCLEAN : 0;
    }
    if (rc < 0 && rc != -ENOENT)
        return rc;
    *ret_revision = since;
    return 0;
}

static int order_xattrs(const void *x, const void *y)
{
    const struct old_xattr *a = x, *b = y;
    int c = (a->ino > b->ino) - (a->ino < b->ino);

    if (c == 0)
        c = slice_cmp(a->name, b->name);
    return c != 0 ? c : (a->revision > b->revision) - (a->revision < b->revision);
}

static int collect(struct snap *p, int64_t revision, struct arena *arena, struct store_old_xattrs *o)
{
    MDB_cursor *cursor;
    MDB_val key, val;
    int rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->old_xattrs, &cursor));

    if (rc < 0)
        return rc;
    rc = seek_after(cursor, revision, &key, &val);
    while (rc == 0) {
        o->items = arena_room(arena, o->items, o->n, &o->cap, sizeof(*o->items));
        rc = o->items != NULL ? decode(&key, &val, &o->items[o->n++]) : -ENOMEM;
        if (rc == 0)
            rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}

int store_old_xattrs_load(struct store_read *r, int64_t revision, struct arena *arena, struct store_old_xattrs **ret_old)
{
    struct store_old_xattrs *o = arena_alloc(arena, sizeof(*o));
    int64_t since;
    int rc = o != NULL ? store_old_xattrs_since(r, &since) : -ENOMEM;

    if (rc < 0)
        return rc;
    if (revision < since || revision < r->snap.state.compacted)
        return -ESTALE;
    *o = (struct store_old_xattrs){0};
    if (r->snap.store->old_xattrs != 0)
        rc = collect(&r->snap, revision, arena, o);
    if (rc < 0)
        return rc;
    if (o->n > 1)
        qsort(o->items, o->n, sizeof(o->items[0]), order_xattrs);
    *ret_old = o;
    return 0;
}

/* The index of the first row of an inode number, or of the next higher one. */
static size_t lower_bound(const struct store_old_xattrs *o, uint64_t ino)
{
    size_t low = 0, high = o->n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (o->items[middle].ino < ino)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Merges the current attributes with the recorded ones. Both ascend by name. */
static void merge(const struct store_old_xattrs *o, uint64_t ino, struct slice current, struct bytes *out)
{
    struct reader r = reader_make(current);
    struct slice name, value;
    bool more = protection_next_xattr(&r, &name, &value);

    for (size_t first = lower_bound(o, ino), i = first; i < o->n && o->items[i].ino == ino; i++) {
        const struct old_xattr *x = &o->items[i];

        if (i > first && slice_equal(x[-1].name, x->name))
            continue;
        for (; more && slice_cmp(name, x->name) <= 0; more = protection_next_xattr(&r, &name, &value))
            if (!slice_equal(name, x->name))
                protection_add_xattr(out, name, value);
        if (x->existed)
            protection_add_xattr(out, x->name, x->value);
    }
    for (; more; more = protection_next_xattr(&r, &name, &value))
        protection_add_xattr(out, name, value);
}

int store_xattrs_at(struct store_read *r, const struct store_old_xattrs *o, uint64_t ino, struct arena *arena,
                    struct slice *ret_list)
{
    struct slice current;
    struct bytes list;
    int rc = xattr_get_all(&r->snap, ino, arena, &current);

    if (rc < 0)
        return rc;
    bytes_init(&list);
    merge(o, ino, current, &list);
    rc = bytes_status(&list);
    if (rc == 0)
        rc = arena_copy(arena, bytes_slice(&list), ret_list);
    bytes_fini(&list);
    return rc;
}
