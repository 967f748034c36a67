/* Staged content. One command of the log has at most COMMAND_MAX_BYTES, so the content of a larger file or set of files comes
 * before it, in commands of its own, and the command that makes the files names it.
 *
 *   staged   lease, name -> where the content stands in the table `content`, and its length
 *
 * The bytes are written once, where they stay: the key that takes them refers to them (content_was_staged), as it would to
 * a row of the log. What nobody has taken when the lease ends goes with the lease: it counts no more, and the commands that
 * follow remove a slice each (lease 0 has it meanwhile), so that none takes long. None of this takes a revision. */
#include "store/stage.h"

#include <errno.h>

#include "store/content.h"
#include "store/usage.h"

#define LEASE_BYTES 8
#define STAGED_BYTES (ROW_CRC_BYTES + 1 + 8 + 4 + 8)
#define SLICE_BYTES (4u << 20) /* that one command removes */
#define SLICE_ROWS 500

/* ---- rows ---- */

struct staged {
    struct rev begin;
    uint64_t len;
};

struct staged_key {
    uint8_t bytes[LEASE_BYTES + STAGE_NAME_MAX_BYTES];
    size_t len;
};

static struct staged_key key_of(int64_t lease, struct slice name)
{
    struct staged_key key = {.len = LEASE_BYTES + name.len};

    put_be64(key.bytes, (uint64_t)lease);
    memcpy(key.bytes + LEASE_BYTES, name.data, name.len);
    return key;
}

static int decode(const MDB_val *key, const MDB_val *val, struct staged *ret_staged)
{
    struct slice row = slice_make(val->mv_data, val->mv_size);
    struct reader r = reader_make(row);
    uint8_t format;

    if (row_check(key, row) < 0 || key->mv_size <= LEASE_BYTES)
        return -EUCLEAN;
    reader_u32(&r);
    format = reader_u8(&r);
    ret_staged->begin.main = (int64_t)reader_u64(&r);
    ret_staged->begin.sub = reader_u32(&r);
    ret_staged->len = reader_u64(&r);
    if (reader_status(&r) < 0 || format == 0)
        return -EUCLEAN;
    return format > ROW_FORMAT ? -EPROTONOSUPPORT : 0;
}

static int get(struct snap *p, const struct staged_key *key, struct staged *ret_staged)
{
    MDB_val mdb_key = {key->len, (void *)(uintptr_t)key->bytes}, val;
    int rc = p->store->staged != 0 ? err_from_mdb(mdb_get(p->txn, p->store->staged, &mdb_key, &val)) : -ENOENT;

    return rc == 0 ? decode(&mdb_key, &val, ret_staged) : rc;
}

static int put(struct snap *p, const struct staged_key *key, const struct staged *staged)
{
    uint8_t row[STAGED_BYTES];
    MDB_val mdb_key = {key->len, (void *)(uintptr_t)key->bytes}, val = {sizeof(row), row};

    row[ROW_CRC_BYTES] = ROW_FORMAT;
    put_le64(row + ROW_CRC_BYTES + 1, (uint64_t)staged->begin.main);
    put_le32(row + ROW_CRC_BYTES + 9, (uint32_t)staged->begin.sub);
    put_le64(row + ROW_CRC_BYTES + 13, staged->len);
    put_le32(row, row_crc(&mdb_key, row + ROW_CRC_BYTES, sizeof(row) - ROW_CRC_BYTES));
    return table_put(p->txn, p->store->staged, &mdb_key, &val);
}

static int delete_row(struct snap *p, const struct staged_key *key)
{
    MDB_val mdb_key = {key->len, (void *)(uintptr_t)key->bytes};

    return table_del(p->txn, p->store->staged, &mdb_key);
}

/* The content has another owner, or none. */
static int forget(struct snap *p, const struct staged_key *key, const struct staged *staged)
{
    p->state.staged_bytes -= staged->len;
    usage_rows(&p->state.usage, -(int64_t)(USAGE_STAGED_BYTES + key->len + staged->len));
    return delete_row(p, key);
}

/* ---- checks ---- */

static bool parse_reference(struct slice reference, struct staged_key *ret_key)
{
    if (reference.len <= LEASE_BYTES || reference.len > sizeof(ret_key->bytes) || get_be64(reference.data) == 0)
        return false;
    *ret_key = key_of((int64_t)get_be64(reference.data), slice_make(reference.data + LEASE_BYTES, reference.len - LEASE_BYTES));
    return true;
}

int stage_check(struct apply *a, const struct op_put *op, uint16_t *ret_status)
{
    const bool keeps = op->mode == PUT_STAGE;
    struct staged staged = {{0, 0}, 0};
    struct staged_key key;
    int rc;

    *ret_status = snap_cluster_reached(a->snap, VERSION_0_3) ? STATUS_INVALID_REQUEST : STATUS_NOT_CAPABLE;
    if (*ret_status == STATUS_NOT_CAPABLE || op->ignore_value || op->prev_kv)
        return 0;
    if (keeps && (op->ignore_lease || op->lease == 0 || op->key.len > STAGE_NAME_MAX_BYTES))
        return 0;
    if (keeps)
        key = key_of(op->lease, op->key);
    else if (!parse_reference(op->value, &key))
        return 0;
    rc = get(a->snap, &key, &staged);
    if (rc < 0 && rc != -ENOENT)
        return rc;
    *ret_status = STATUS_OK;
    if (rc < 0 && !keeps)
        *ret_status = STATUS_LEASE_NOT_FOUND;
    else if (keeps ? staged.len + op->value.len > STAGE_TAKE_MAX_BYTES : (a->staged_bytes += staged.len) > STAGE_TAKE_MAX_BYTES)
        *ret_status = STATUS_TOO_LARGE;
    return 0;
}

uint16_t stage_check_room(struct snap *p, size_t count, uint64_t bytes)
{
    MDB_stat stat;

    if (p->store->staged == 0 || mdb_stat(p->txn, p->store->staged, &stat) != 0)
        return STATUS_INVALID_REQUEST;
    return stat.ms_entries + count > STAGE_MAX_COUNT || p->state.staged_bytes + bytes > STAGE_MAX_BYTES
               ? STATUS_TOO_MANY_REQUESTS
               : STATUS_OK;
}

/* ---- changes ---- */

int stage_keep(struct apply *a, const struct op_put *op)
{
    struct staged_key key = key_of(op->lease, op->key);
    struct state *state = &a->snap->state;
    struct staged staged;
    bool added;
    int rc = get(a->snap, &key, &staged);

    if (rc == -ENOENT) {
        staged = (struct staged){content_staged_begin(state->revision, state->staged_serial++), 0};
        usage_rows(&state->usage, (int64_t)(USAGE_STAGED_BYTES + key.len));
        rc = 0;
    }
    if (rc == 0)
        rc = content_append(a->snap, staged.begin, staged.len, op->value, &added);
    if (rc == 0 && !added)
        rc = -EUCLEAN;
    if (rc < 0)
        return rc;
    staged.len += op->value.len;
    state->staged_bytes += op->value.len;
    usage_rows(&state->usage, (int64_t)op->value.len);
    return put(a->snap, &key, &staged);
}

int stage_take(struct apply *a, struct slice reference, struct change *change)
{
    struct staged_key key;
    struct staged staged;
    int rc = parse_reference(reference, &key) ? get(a->snap, &key, &staged) : -EINVAL;

    if (rc == 0)
        rc = forget(a->snap, &key, &staged);
    if (rc < 0)
        return rc;
    change->value_len = staged.len;
    if (staged.len > INLINE_VALUE_MAX_BYTES) {
        change->value_rev = staged.begin;
        change->was_staged = true;
        return 0;
    }
    rc = content_read(a->snap, staged.begin, 0, staged.len, a->arena, &change->value);
    return rc == 0 ? content_release(a->snap, staged.begin, false) : rc;
}

/* The first row of a lease. -ENOENT. */
static int first_of(struct snap *p, int64_t lease, struct staged_key *ret_key, struct staged *ret_staged)
{
    uint8_t prefix[LEASE_BYTES];
    MDB_val key = {sizeof(prefix), prefix}, val;
    MDB_cursor *cursor;
    int rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->staged, &cursor));

    if (rc < 0)
        return rc;
    put_be64(prefix, (uint64_t)lease);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    if (rc == 0 && (key.mv_size < LEASE_BYTES || memcmp(key.mv_data, prefix, sizeof(prefix)) != 0))
        rc = -ENOENT;
    if (rc == 0)
        rc = key.mv_size <= sizeof(ret_key->bytes) ? decode(&key, &val, ret_staged) : -EUCLEAN;
    if (rc == 0) {
        ret_key->len = key.mv_size;
        memcpy(ret_key->bytes, key.mv_data, key.mv_size);
    }
    mdb_cursor_close(cursor);
    return rc;
}

int stage_end_lease(struct apply *a, int64_t lease)
{
    struct staged_key key, left;
    struct staged staged;
    uint8_t name[12];
    int rc = 0;

    if (a->snap->store->staged == 0)
        return 0;
    while (rc == 0) {
        rc = first_of(a->snap, lease, &key, &staged);
        if (rc == 0)
            rc = forget(a->snap, &key, &staged);
        if (rc < 0)
            break;
        put_be64(name, (uint64_t)staged.begin.main);
        put_be32(name + 8, (uint32_t)staged.begin.sub);
        left = key_of(0, slice_make(name, sizeof(name)));
        rc = put(a->snap, &left, &staged);
        a->snap->state.staged_left++;
    }
    return rc == -ENOENT ? 0 : rc;
}

int stage_remove_left(struct snap *p)
{
    uint64_t bytes = 0;
    int rc = 0;

    for (int i = 0; rc == 0 && p->state.staged_left != 0 && i < SLICE_ROWS && bytes < SLICE_BYTES; i++) {
        struct staged_key key;
        struct staged staged;

        rc = first_of(p, 0, &key, &staged);
        if (rc == 0)
            rc = delete_row(p, &key);
        if (rc == 0)
            rc = content_release(p, staged.begin, false);
        bytes += staged.len;
        p->state.staged_left--;
    }
    return rc;
}

/* ---- reads ---- */

int stage_is_kept(struct snap *p, int64_t lease, bool *ret_kept)
{
    struct staged_key key;
    struct staged staged;
    int rc = p->store->staged != 0 ? first_of(p, lease, &key, &staged) : -ENOENT;

    *ret_kept = rc == 0;
    return rc == -ENOENT ? 0 : rc;
}

int64_t stage_lease_of(struct slice reference)
{
    return reference.len > LEASE_BYTES ? (int64_t)get_be64(reference.data) : 0;
}

int stage_each(struct snap *p, stage_fn emit, void *ctx)
{
    MDB_cursor *cursor;
    MDB_val key, val;
    int rc;

    if (p->store->staged == 0)
        return 0;
    rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->staged, &cursor));
    if (rc < 0)
        return rc;
    for (rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_FIRST)); rc == 0;
         rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT))) {
        struct staged staged;

        rc = decode(&key, &val, &staged);
        if (rc == 0)
            rc = emit(ctx, (int64_t)get_be64(key.mv_data), staged.begin, staged.len);
        if (rc != 0)
            break;
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}
