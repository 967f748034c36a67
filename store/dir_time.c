/* The time of a directory changes when a name comes into it or goes from it, as on any file system. That must not take a revision
 * or make a directory explicit, so it stands in a table of its own:
 *
 *   dir_times  0, inode number (8 BE) -> format, time, revision: of a directory with a row of its own, with which it moves
 *              1, number of the path (8 BE): of one that is there only because of what is below it, and goes with that
 *
 * Where there is no row, the directory's own tells its time.
 *
 * Rows are written from cluster version 0.3 on. */
#include "store/dir_time.h"

#include <errno.h>

#include "store/export.h"
#include "store/usage.h"
#include "store/xattr.h"

#define KEY_BYTES 9
#define ROW_BYTES (ROW_CRC_BYTES + 1 + 16)

struct dir_time_key {
    uint8_t bytes[KEY_BYTES];
    MDB_val val;
};

/* A directory from which a name has gone, by the path of that name. */
struct dir_time_note {
    struct dir_time_note *next;
    struct slice path;
    uint64_t ino; /* of a directory that lost its row; 0: a key */
    bool quiet;
};

static void make_key(struct dir_time_key *k, uint64_t ino, bool implicit)
{
    k->bytes[0] = implicit;
    put_be64(k->bytes + 1, ino);
    k->val = (MDB_val){sizeof(k->bytes), k->bytes};
}

static int decode_row(const MDB_val *key, const MDB_val *val, struct dir_time *ret_time)
{
    struct dir_time t;
    struct reader r;
    uint8_t format;

    if (row_check(key, slice_make(val->mv_data, val->mv_size)) < 0)
        return -EUCLEAN;
    r = reader_make(slice_make(val->mv_data, val->mv_size));
    reader_u32(&r);
    format = reader_u8(&r);
    t.time_ns = (int64_t)reader_u64(&r);
    t.revision = (int64_t)reader_u64(&r);
    if (reader_status(&r) < 0 || format == 0)
        return -EUCLEAN;
    if (format > ROW_FORMAT)
        return -EPROTONOSUPPORT;
    *ret_time = t;
    return 0;
}

int dir_time_get(struct snap *p, uint64_t ino, bool implicit, struct dir_time *ret_time)
{
    struct dir_time_key k;
    MDB_val val;
    int rc;

    if (p->store->dir_times == 0 || !snap_cluster_reached(p, VERSION_0_3))
        return -ENOENT;
    make_key(&k, ino, implicit);
    rc = err_from_mdb(mdb_get(p->txn, p->store->dir_times, &k.val, &val));
    return rc == 0 ? decode_row(&k.val, &val, ret_time) : rc;
}

int store_export_dir_time(struct store_read *r, struct export_dir_time *time)
{
    struct snap *p = &r->snap;
    struct dir_time_key k;
    struct dir_time t;
    MDB_cursor *cursor;
    MDB_val val;
    int rc = p->store->dir_times != 0 ? err_from_mdb(mdb_cursor_open(p->txn, p->store->dir_times, &cursor)) : -ENOENT;

    if (rc < 0)
        return rc;
    make_key(&k, time->ino, time->implicit);
    rc = err_from_mdb(mdb_cursor_get(cursor, &k.val, &val, MDB_SET_RANGE));
    if (rc == 0)
        rc = k.val.mv_size == KEY_BYTES ? decode_row(&k.val, &val, &t) : -EUCLEAN;
    if (rc == 0) {
        const uint8_t *at = k.val.mv_data;

        *time = (struct export_dir_time){get_be64(at + 1), at[0] != 0, t.time_ns, t.revision};
    }
    mdb_cursor_close(cursor);
    return rc;
}

int dir_time_merge(struct snap *p, uint64_t ino, bool implicit, struct node *dir)
{
    struct dir_time t;
    int rc = dir_time_get(p, ino, implicit, &t);

    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    if (t.revision < dir->chain.last.main)
        return 0;
    dir->attrs.has |= ATTR_MTIME;
    dir->attrs.mtime_ns = t.time_ns;
    dir->time_ns = t.time_ns;
    return 0;
}

/* ---- writing ---- */

int dir_time_put(struct apply *a, uint64_t ino, bool implicit, const struct dir_time *time)
{
    struct snap *p = a->snap;
    uint8_t row[ROW_BYTES] = {0};
    MDB_val val = {sizeof(row), row};
    struct dir_time_key k;
    struct dir_time t;
    int rc = dir_time_get(p, ino, implicit, &t);

    if (rc < 0 && rc != -ENOENT)
        return rc;
    if (rc == -ENOENT)
        usage_rows(&p->state.usage, USAGE_DIR_TIME_BYTES);
    make_key(&k, ino, implicit);
    row[ROW_CRC_BYTES] = ROW_FORMAT;
    put_le64(row + ROW_CRC_BYTES + 1, (uint64_t)time->time_ns);
    put_le64(row + ROW_CRC_BYTES + 9, (uint64_t)time->revision);
    put_le32(row, row_crc(&k.val, row + ROW_CRC_BYTES, sizeof(row) - ROW_CRC_BYTES));
    return table_put(p->txn, p->store->dir_times, &k.val, &val);
}

/* The command that is applied changes the directory; once is enough. */
static int put_time(struct apply *a, uint64_t ino, bool implicit)
{
    const struct dir_time now = {a->cmd->time_ns, a->next.main};
    struct dir_time t;
    int rc = dir_time_get(a->snap, ino, implicit, &t);

    if (rc == 0 && t.revision == now.revision)
        return 0;
    return rc == 0 || rc == -ENOENT ? dir_time_put(a, ino, implicit, &now) : rc;
}

int dir_time_forget(struct apply *a, uint64_t ino, bool implicit)
{
    struct dir_time_key k;
    int rc;

    if (!snap_cluster_reached(a->snap, VERSION_0_3))
        return 0;
    make_key(&k, ino, implicit);
    rc = table_del(a->snap->txn, a->snap->store->dir_times, &k.val);
    if (rc == 0)
        usage_rows(&a->snap->state.usage, -USAGE_DIR_TIME_BYTES);
    return rc == -ENOENT ? 0 : rc;
}

/* The directory above a path, the root of paths included. False: a key without a leading slash stands in none. */
static bool above(struct slice path, struct slice *ret_dir)
{
    if (view_parent(path, ret_dir))
        return true;
    *ret_dir = slice_make("/", 1);
    return path.len > 1 && path.data[0] == '/';
}

/* The number of a directory, and whether it has a row of its own. */
static int ino_of(struct snap *p, struct slice dir, uint64_t *ret_ino, bool *ret_made)
{
    struct node node;
    int rc;

    *ret_made = view_is_root(dir);
    *ret_ino = *ret_made ? INO_ROOT : view_implicit_ino(dir);
    if (*ret_made)
        return 0;
    rc = view_dir_row(p, dir, &node);
    if (rc == 0) {
        *ret_ino = view_ino(&node);
        *ret_made = true;
    }
    return rc == -ENOENT ? 0 : rc;
}

int dir_time_came(struct apply *a, struct slice path)
{
    struct slice dir;
    int rc = 0;

    if (!snap_cluster_reached(a->snap, VERSION_0_3))
        return 0;
    for (; above(path, &dir); path = dir) {
        bool made;
        uint64_t ino;

        rc = ino_of(a->snap, dir, &ino, &made);
        if (rc == 0)
            rc = put_time(a, ino, !made);
        if (rc == 0 && !made)
            rc = view_has_below(a->snap, dir);
        if (rc != 0 || made)
            break;
    }
    return rc < 0 ? rc : 0;
}

int dir_time_gone(struct apply *a, struct slice path, const struct node *dir_node, bool quiet)
{
    struct dir_time_note *n = a->gone;
    struct slice dir, last;

    /* a name without a leading slash stands in no directory, but may be one, with a time of its own */
    if (!snap_cluster_reached(a->snap, VERSION_0_3) || (!above(path, &dir) && dir_node == NULL))
        return 0;
    if (n != NULL && n->ino == 0 && dir_node == NULL && n->quiet == quiet && above(n->path, &last) && slice_equal(last, dir))
        return 0; /* of one directory many go in a row */
    n = arena_alloc(a->arena, sizeof(*n));
    if (n == NULL)
        return -ENOMEM;
    n->next = a->gone;
    n->quiet = quiet;
    n->ino = dir_node != NULL ? view_ino(dir_node) : 0;
    a->gone = n;
    return arena_copy(a->arena, path, &n->path);
}

/* A directory has lost its row. If there still is something below it, it is there for that, under the number of its path. */
static int settle_dir(struct apply *a, const struct dir_time_note *n, bool *ret_stays)
{
    int rc = view_is_dir(a->snap, n->path);

    *ret_stays = rc == 1 && view_implicit_ino(n->path) == n->ino;
    if (rc == 1)
        rc = put_time(a, view_implicit_ino(n->path), true);
    return rc == 0 ? dir_time_forget(a, n->ino, false) : rc;
}

/* The directories above a name that has gone, up to the first that is there. */
static int settle_note(struct apply *a, const struct dir_time_note *n)
{
    struct slice path = n->path, dir;
    bool stays = false;
    int rc = n->ino != 0 && !n->quiet ? settle_dir(a, n, &stays) : 0;

    if (stays)
        return 0;
    for (; rc == 0 && above(path, &dir); path = dir) {
        bool made;
        uint64_t ino;

        rc = view_is_dir(a->snap, dir);
        if (rc == 0) {
            rc = dir_time_forget(a, view_implicit_ino(dir), true);
            continue;
        }
        if (rc < 0 || n->quiet)
            return rc < 0 ? rc : 0;
        rc = ino_of(a->snap, dir, &ino, &made);
        return rc == 0 ? put_time(a, ino, !made) : rc;
    }
    return rc;
}

int dir_time_settle(struct apply *a)
{
    int rc = 0;

    for (const struct dir_time_note *n = a->gone; rc == 0 && n != NULL; n = n->next)
        rc = settle_note(a, n);
    a->gone = NULL;
    if (rc == 0)
        rc = node_time_settle(a);
    return rc == 0 ? old_rights_settle(a) : rc;
}
