#include "store/content.h"

#include <errno.h>

#include "store/eventlog.h"

#define BEGIN_BYTES 12 /* of a key: the row that began the value */
#define PIECE_KEY_BYTES (BEGIN_BYTES + 4)

static void piece_key(uint8_t *out, struct rev begin, uint32_t piece)
{
    put_be64(out, (uint64_t)begin.main);
    put_be32(out + 8, (uint32_t)begin.sub);
    put_be32(out + 12, piece);
}

/* *ret_piece: without its CRC. -ENOENT. */
static int get_piece(struct snap *p, struct rev begin, uint32_t piece, struct slice *ret_piece)
{
    uint8_t key_bytes[PIECE_KEY_BYTES];
    MDB_val key = {sizeof(key_bytes), key_bytes}, val;
    struct slice row;
    int rc;

    if (p->store->content == 0)
        return -ENOENT;
    piece_key(key_bytes, begin, piece);
    rc = err_from_mdb(mdb_get(p->txn, p->store->content, &key, &val));
    if (rc < 0)
        return rc;
    prefetch_step(&p->content_prefetch, p->txn, "content", &key, val.mv_size);
    row = slice_make(val.mv_data, val.mv_size);
    rc = row_check(&key, row);
    if (rc == 0)
        *ret_piece = slice_make(row.data + ROW_CRC_BYTES, row.len - ROW_CRC_BYTES);
    return rc;
}

/* ---- reading ---- */

/* The row that began a value: only one with a value of its own does. */
static int get_begin(struct snap *p, struct rev begin, struct log_row *ret_row)
{
    int rc;

    if (content_was_staged(begin)) {
        *ret_row = (struct log_row){.value_rev = begin};
        return 0;
    }
    rc = eventlog_get(p, begin, NULL, ret_row);
    if (rc == -ENOENT || (rc == 0 && rev_cmp(ret_row->value_rev, begin) != 0))
        return -EUCLEAN;
    return rc;
}

/* Bytes of what was appended, to out. */
static int read_appended(struct snap *p, struct rev begin, uint64_t from, size_t len, uint8_t *out)
{
    while (len > 0) {
        const size_t skip = from % LOG_PIECE_BYTES;
        struct slice piece;
        size_t n;
        int rc = get_piece(p, begin, (uint32_t)(from / LOG_PIECE_BYTES), &piece);

        if (rc < 0)
            return rc == -ENOENT ? -EUCLEAN : rc;
        n = len < LOG_PIECE_BYTES - skip ? len : LOG_PIECE_BYTES - skip;
        if (piece.len < skip + n)
            return -EUCLEAN;
        memcpy(out, piece.data + skip, n);
        out += n;
        from += n;
        len -= n;
    }
    return 0;
}

/* first: the row that began the value. */
static int read_from(struct snap *p, const struct log_row *first, uint64_t from, uint64_t to, struct arena *arena,
                     struct slice *ret_bytes)
{
    const uint64_t own_len = first->event.value_len;
    struct slice own = {NULL, 0};
    uint8_t *out;
    int rc;

    if (from < own_len) {
        rc = eventlog_own_value(p, first, from, (to < own_len ? to : own_len) - from, arena, &own);
        if (rc < 0 || to <= own_len) {
            if (rc == 0)
                *ret_bytes = own;
            return rc;
        }
    }
    out = arena_take(arena, to - from);
    if (out == NULL)
        return -ENOMEM;
    if (own.len > 0)
        memcpy(out, own.data, own.len);
    rc = read_appended(p, first->value_rev, from + own.len - own_len, to - from - own.len, out + own.len);
    if (rc == 0)
        *ret_bytes = slice_make(out, to - from);
    return rc;
}

int content_read(struct snap *p, struct rev begin, uint64_t from, uint64_t to, struct arena *arena,
                 struct slice *ret_bytes)
{
    struct log_row first;
    int rc;

    if (from >= to) {
        *ret_bytes = slice_make(NULL, 0);
        return 0;
    }
    rc = get_begin(p, begin, &first);
    return rc == 0 ? read_from(p, &first, from, to, arena, ret_bytes) : rc;
}

int content_value(struct snap *p, const struct log_row *row, uint64_t from, struct arena *arena, struct slice *ret_bytes)
{
    const uint64_t to = row->event.value_len;

    if (from < to && rev_cmp(row->value_rev, row->event.rev) == 0)
        return read_from(p, row, from, to, arena, ret_bytes);
    return content_read(p, row->value_rev, from, to, arena, ret_bytes);
}

/* ---- changing ---- */

/* The last piece is written anew, longer. */
static int put_piece(struct snap *p, struct rev begin, uint32_t piece, struct slice old, struct slice more)
{
    uint8_t key_bytes[PIECE_KEY_BYTES], row[ROW_CRC_BYTES + LOG_PIECE_BYTES];
    MDB_val key = {sizeof(key_bytes), key_bytes}, val = {ROW_CRC_BYTES + old.len + more.len, row};

    piece_key(key_bytes, begin, piece);
    if (old.len > 0)
        memcpy(row + ROW_CRC_BYTES, old.data, old.len);
    memcpy(row + ROW_CRC_BYTES + old.len, more.data, more.len);
    put_le32(row, row_crc(&key, row + ROW_CRC_BYTES, old.len + more.len));
    return table_put(p->txn, p->store->content, &key, &val);
}

int content_append(struct snap *p, struct rev begin, uint64_t len, struct slice more, bool *ret_added)
{
    struct slice last = {NULL, 0};
    struct log_row row;
    uint64_t at;
    int rc = get_begin(p, begin, &row);

    if (rc < 0 || row.event.value_len > len)
        return rc < 0 ? rc : -EUCLEAN;
    at = len - row.event.value_len;
    rc = get_piece(p, begin, (uint32_t)(at / LOG_PIECE_BYTES), &last);
    if (rc < 0 && rc != -ENOENT)
        return rc;
    *ret_added = last.len == at % LOG_PIECE_BYTES;
    if (!*ret_added)
        return last.len < at % LOG_PIECE_BYTES ? -EUCLEAN : 0;
    for (rc = 0; rc == 0 && more.len > 0; last = slice_make(NULL, 0)) {
        const size_t room = LOG_PIECE_BYTES - last.len, n = more.len < room ? more.len : room;

        rc = put_piece(p, begin, (uint32_t)(at / LOG_PIECE_BYTES), last, slice_make(more.data, n));
        more = slice_make(more.data + n, more.len - n);
        at += n;
    }
    return rc;
}

/* ---- how long it lives ---- */

/* Who has the value. There is a row of it only while that is not simply one key. */
struct users {
    uint64_t more;   /* keys beside the first */
    bool owner_gone; /* the key whose row began it has been counted out */
};

#define USERS_BYTES (ROW_CRC_BYTES + 1 + 1 + 8)

static int get_users(struct snap *p, struct rev begin, struct users *ret_users)
{
    uint8_t key_bytes[PIECE_KEY_BYTES];
    MDB_val key = {BEGIN_BYTES, key_bytes}, val;
    struct reader r;
    uint8_t format;
    int rc;

    piece_key(key_bytes, begin, 0);
    *ret_users = (struct users){0};
    rc = err_from_mdb(mdb_get(p->txn, p->store->content, &key, &val));
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    rc = row_check(&key, slice_make(val.mv_data, val.mv_size));
    if (rc < 0)
        return rc;
    r = reader_make(slice_make(val.mv_data, val.mv_size));
    reader_u32(&r);
    format = reader_u8(&r);
    ret_users->owner_gone = reader_u8(&r) != 0;
    ret_users->more = reader_u64(&r);
    return reader_status(&r) < 0 || format != ROW_FORMAT ? -EUCLEAN : 0;
}

static int put_users(struct snap *p, struct rev begin, const struct users *users)
{
    uint8_t key_bytes[PIECE_KEY_BYTES], row[USERS_BYTES];
    MDB_val key = {BEGIN_BYTES, key_bytes}, val = {sizeof(row), row};
    int rc;

    piece_key(key_bytes, begin, 0);
    if (users->more == 0 && !users->owner_gone) {
        rc = table_del(p->txn, p->store->content, &key);
        return rc == -ENOENT ? 0 : rc;
    }
    row[ROW_CRC_BYTES] = ROW_FORMAT;
    row[ROW_CRC_BYTES + 1] = users->owner_gone;
    put_le64(row + ROW_CRC_BYTES + 2, users->more);
    put_le32(row, row_crc(&key, row + ROW_CRC_BYTES, sizeof(row) - ROW_CRC_BYTES));
    return table_put(p->txn, p->store->content, &key, &val);
}

int content_share(struct snap *p, struct rev begin)
{
    struct users users;
    int rc = get_users(p, begin, &users);

    users.more++;
    return rc == 0 ? put_users(p, begin, &users) : rc;
}

/* Deletes the rows of the table that belong to a value, or only passes them. Adds their size to *bytes. */
static int pass_pieces(struct snap *p, struct rev begin, bool deletes, uint64_t *bytes)
{
    uint8_t key_bytes[PIECE_KEY_BYTES];
    MDB_val key = {BEGIN_BYTES, key_bytes}, val;
    MDB_cursor *cursor;
    int rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->content, &cursor));

    if (rc < 0)
        return rc;
    piece_key(key_bytes, begin, 0);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    while (rc == 0 && key.mv_size >= BEGIN_BYTES && memcmp(key.mv_data, key_bytes, BEGIN_BYTES) == 0) {
        prefetch_step(&p->content_prefetch, p->txn, "content", &key, val.mv_size);
        *bytes += val.mv_size;
        rc = deletes ? table_del_at(cursor, &key, &val) : 0;
        if (rc == 0)
            rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT)); /* after a delete, the one that took its place */
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}

static int delete_all(struct snap *p, struct rev begin)
{
    uint64_t bytes = 0;
    int rc = content_was_staged(begin) ? 0 : eventlog_delete(p, begin);

    return rc == 0 ? pass_pieces(p, begin, true, &bytes) : rc;
}

int content_touch(struct snap *p, struct rev begin, uint64_t *bytes)
{
    int rc = content_was_staged(begin) ? 0 : eventlog_touch(p, begin, bytes);

    return rc == 0 ? pass_pieces(p, begin, false, bytes) : rc;
}

int content_release(struct snap *p, struct rev begin, bool by_owner)
{
    struct users users;
    int rc = get_users(p, begin, &users);

    if (rc < 0)
        return rc;
    if (users.more == 0) /* it was the only one */
        return delete_all(p, begin);
    if (by_owner)
        users.owner_gone = true;
    else
        users.more--;
    return users.more == 0 && users.owner_gone ? delete_all(p, begin) : put_users(p, begin, &users);
}

int content_orphan(struct snap *p, bool (*in_use)(void *ctx, struct rev begin), void *ctx, struct rev *ret_begin)
{
    uint8_t key_bytes[PIECE_KEY_BYTES] = {0};
    struct log_row row;
    MDB_cursor *cursor;
    int rc;

    if (p->store->content == 0)
        return -ENOENT;
    rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->content, &cursor));
    if (rc < 0)
        return rc;
    for (;;) {
        MDB_val key = {BEGIN_BYTES, key_bytes}, val;
        struct rev begin;

        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
        if (rc == 0 && key.mv_size < BEGIN_BYTES)
            rc = -EUCLEAN;
        if (rc < 0)
            break;
        begin = (struct rev){(int64_t)get_be64(key.mv_data), get_be32((uint8_t *)key.mv_data + 8)};
        if (content_was_staged(begin))
            rc = in_use(ctx, begin) ? 0 : -ENOENT;
        else
            rc = eventlog_get(p, begin, NULL, &row);
        if (rc == -ENOENT) {
            *ret_begin = begin;
            rc = 0;
            break;
        }
        if (rc < 0)
            break;
        piece_key(key_bytes, (struct rev){begin.main, begin.sub + 1}, 0);
    }
    mdb_cursor_close(cursor);
    return rc;
}
