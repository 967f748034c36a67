#include "store/eventlog.h"

#include <errno.h>

#define PIECES_MAX 65536

static int check_piece(const MDB_val *key, const MDB_val *val, struct slice *ret_piece)
{
    struct slice row = slice_make(val->mv_data, val->mv_size);
    int rc = row_check(key, row);

    if (rc == 0)
        *ret_piece = slice_make(row.data + ROW_CRC_BYTES, row.len - ROW_CRC_BYTES);
    return rc;
}

/* ---- writing ---- */

/* Takes up to n bytes off the front of *rest. */
static struct slice take_front(struct slice *rest, size_t n)
{
    const struct slice front = slice_make(rest->data, n < rest->len ? n : rest->len);

    if (front.len > 0)
        *rest = slice_make(rest->data + front.len, rest->len - front.len);
    return front;
}

int eventlog_append(struct snap *p, const struct log_row *row, struct slice value, struct bytes *scratch)
{
    bool own = rev_cmp(row->value_rev, row->event.rev) == 0;
    uint8_t key_bytes[LOG_KEY_BYTES];
    MDB_cursor *cursor;
    struct slice head;
    unsigned piece = 0;
    int rc = snap_log_cursor(p, &cursor);

    if (rc < 0)
        return rc;
    bytes_reset(scratch);
    log_row_encode(row, scratch);
    if (bytes_status(scratch) < 0)
        return bytes_status(scratch);
    head = bytes_slice(scratch);
    if (!own)
        value.len = 0;
    if ((head.len + value.len) / LOG_PIECE_BYTES + 1 > PIECES_MAX)
        return -EFBIG;
    do {
        const MDB_val key = {LOG_KEY_BYTES, key_bytes};
        const struct slice of_head = take_front(&head, LOG_PIECE_BYTES);

        log_key_encode(key_bytes, row->event.rev, (uint16_t)piece++);
        rc = table_append(cursor, &key, of_head, take_front(&value, LOG_PIECE_BYTES - of_head.len));
        if (rc < 0)
            return rc;
    } while (head.len + value.len > 0);
    return 0;
}

int eventlog_delete(struct snap *p, struct rev rev)
{
    uint8_t key_bytes[LOG_KEY_BYTES];
    MDB_val key = {LOG_KEY_BYTES, key_bytes}, val;
    MDB_cursor *cursor;
    int rc = snap_log_cursor(p, &cursor);

    if (rc < 0)
        return rc;
    log_key_encode(key_bytes, rev, 0);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    while (rc == 0 && key.mv_size == LOG_KEY_BYTES && memcmp(key.mv_data, key_bytes, 12) == 0) {
        prefetch_step(&p->log_prefetch, p->txn, "log", &key, val.mv_size);
        rc = table_del_at(cursor, &key, &val);
        if (rc < 0)
            return rc;
        /* After a delete the cursor stands on the next row, which GET_CURRENT may miss at a page's end. */
        key = (MDB_val){LOG_KEY_BYTES, key_bytes};
        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    }
    return rc == -ENOENT ? 0 : rc;
}

int eventlog_touch(struct snap *p, struct rev rev, uint64_t *bytes)
{
    uint8_t key_bytes[LOG_KEY_BYTES];
    MDB_val key = {LOG_KEY_BYTES, key_bytes}, val;
    MDB_cursor *cursor;
    int rc = snap_log_cursor(p, &cursor);

    if (rc < 0)
        return rc;
    log_key_encode(key_bytes, rev, 0);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    while (rc == 0 && key.mv_size == LOG_KEY_BYTES && memcmp(key.mv_data, key_bytes, 12) == 0) {
        prefetch_step(&p->log_prefetch, p->txn, "log", &key, val.mv_size);
        *bytes += val.mv_size;
        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
    }
    return rc == -ENOENT ? 0 : rc;
}

/* ---- reading ---- */

static int get_piece(struct snap *p, struct rev rev, unsigned piece, struct slice *ret_piece)
{
    uint8_t key_bytes[LOG_KEY_BYTES];
    MDB_val key = {LOG_KEY_BYTES, key_bytes}, val;
    MDB_cursor *cursor;
    int rc = snap_log_cursor(p, &cursor);

    if (rc < 0)
        return rc;
    log_key_encode(key_bytes, rev, (uint16_t)piece);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_KEY));
    return rc == 0 ? check_piece(&key, &val, ret_piece) : rc;
}

static int next_piece(struct snap *p, struct rev rev, unsigned piece, struct slice *ret_piece)
{
    uint8_t expected[LOG_KEY_BYTES];
    MDB_val key, val;
    int rc = err_from_mdb(mdb_cursor_get(p->log_cursor, &key, &val, MDB_NEXT));

    if (rc < 0)
        return rc == -ENOENT ? -EUCLEAN : rc;
    log_key_encode(expected, rev, (uint16_t)piece);
    if (key.mv_size != LOG_KEY_BYTES || memcmp(key.mv_data, expected, LOG_KEY_BYTES) != 0)
        return -EUCLEAN;
    prefetch_step(&p->log_prefetch, p->txn, "log", &key, val.mv_size);
    return check_piece(&key, &val, ret_piece);
}

/* Bytes [offset, offset + len) of the stream of the row at rev. */
static int read_stream(struct snap *p, struct rev rev, size_t offset, size_t len, struct arena *arena,
                       struct slice *ret_bytes)
{
    unsigned piece = (unsigned)(offset / LOG_PIECE_BYTES);
    size_t skip = offset % LOG_PIECE_BYTES, done = 0;
    struct slice part;
    uint8_t *out;
    int rc;

    if (len == 0) {
        *ret_bytes = slice_make(NULL, 0);
        return 0;
    }
    if ((offset + len - 1) / LOG_PIECE_BYTES >= PIECES_MAX)
        return -EUCLEAN;
    rc = get_piece(p, rev, piece, &part);
    if (rc < 0)
        return rc == -ENOENT ? -EUCLEAN : rc;
    if (part.len < skip || (part.len != LOG_PIECE_BYTES && part.len < skip + len))
        return -EUCLEAN;
    if (skip + len <= part.len)
        return snap_keep(p, slice_make(part.data + skip, len), arena, ret_bytes);
    out = arena_take(arena, len);
    if (out == NULL)
        return -ENOMEM;
    for (;;) {
        size_t n = part.len - skip < len - done ? part.len - skip : len - done;

        memcpy(out + done, part.data + skip, n);
        done += n;
        if (done == len)
            break;
        if (part.len != LOG_PIECE_BYTES)
            return -EUCLEAN;
        rc = next_piece(p, rev, ++piece, &part);
        if (rc < 0)
            return rc;
        skip = 0;
    }
    *ret_bytes = slice_make(out, len);
    return 0;
}

static int decode_row(struct snap *p, struct rev rev, struct slice piece, struct arena *arena,
                      struct log_row *ret_row)
{
    struct log_row row;
    int rc = log_row_decode(piece, rev, &row);

    if (rc == 0 && arena != NULL) {
        if (row.event.key.len < row.key_len)
            rc = read_stream(p, rev, row.key_offset, row.key_len, arena, &row.event.key);
        else
            rc = snap_keep(p, row.event.key, arena, &row.event.key);
        if (rc == 0)
            rc = snap_keep(p, row.event.via, arena, &row.event.via);
    }
    if (rc == 0)
        *ret_row = row;
    return rc;
}

int eventlog_get(struct snap *p, struct rev rev, struct arena *arena, struct log_row *ret_row)
{
    struct slice piece;
    int rc;

    if (rev.main <= 0)
        return -ENOENT;
    rc = get_piece(p, rev, 0, &piece);
    return rc == 0 ? decode_row(p, rev, piece, arena, ret_row) : rc;
}

int eventlog_row_at_cursor(struct snap *p, const MDB_val *key, const MDB_val *val, struct arena *arena,
                           struct log_row *ret_row)
{
    struct slice piece;
    struct rev rev;
    uint16_t number;
    int rc = log_key_decode(slice_make(key->mv_data, key->mv_size), &rev, &number);

    prefetch_step(&p->log_prefetch, p->txn, "log", key, val->mv_size);
    if (rc == 0 && number != 0)
        rc = -EUCLEAN;
    if (rc == 0)
        rc = check_piece(key, val, &piece);
    return rc == 0 ? decode_row(p, rev, piece, arena, ret_row) : rc;
}

int eventlog_own_value(struct snap *p, const struct log_row *row, uint64_t offset, uint64_t len, struct arena *arena,
                       struct slice *ret_bytes)
{
    if (!p->writing && offset + len <= row->begin.len) { /* while writing, the row may have moved */
        *ret_bytes = slice_make(row->begin.data + offset, len);
        return 0;
    }
    return read_stream(p, row->event.rev, row->value_offset + offset, len, arena, ret_bytes);
}

/* ---- a key's history ---- */

/* The farthest link that stays above `want`; main 0: none does. */
static struct rev skip_above(const struct rev *skip, unsigned n_skip, int64_t want)
{
    while (n_skip > 0) {
        n_skip--;
        if (skip[n_skip].main > want)
            return skip[n_skip];
    }
    return (struct rev){0, 0};
}

int eventlog_find(struct snap *p, const struct chain *chain, int64_t want, struct arena *arena,
                  struct log_row *ret_row)
{
    struct rev at = chain->last;
    struct log_row row;
    int rc;

    if (at.main > want) {
        struct rev far = skip_above(chain->skip, chain->n_skip, want);

        if (far.main != 0)
            at = far;
    }
    while (at.main > want) {
        struct rev next;

        rc = eventlog_get(p, at, NULL, &row);
        if (rc < 0)
            return rc == -ENOENT ? -EUCLEAN : rc; /* rows above a readable revision are never removed */
        next = skip_above(row.skip, row.n_skip, want);
        if (next.main == 0)
            next = row.event.prev;
        if (next.main >= at.main)
            return -EUCLEAN;
        at = next;
    }
    if (at.main == 0)
        return 0;
    rc = eventlog_get(p, at, arena, ret_row);
    if (rc == -ENOENT)
        return at.main <= p->state.compacted ? 0 : -EUCLEAN;
    return rc < 0 ? rc : 1;
}

int eventlog_near(struct snap *p, const struct chain *chain, int64_t from, struct rev *ret_at)
{
    struct rev at = chain->last, next = skip_above(chain->skip, chain->n_skip, from - 1);

    while (next.main != 0) {
        struct log_row row;
        int rc = eventlog_get(p, next, NULL, &row);

        if (rc < 0)
            return rc == -ENOENT ? -EUCLEAN : rc;
        at = next;
        next = skip_above(row.skip, row.n_skip, from - 1);
        if (next.main != 0 && rev_cmp(next, at) >= 0)
            return -EUCLEAN;
    }
    *ret_at = at;
    return 0;
}

void eventlog_node(const struct log_row *row, struct node *ret_node)
{
    const struct event *e = &row->event;

    *ret_node = (struct node){
        .create = e->create,
        .chain.last = e->rev,
        .version = e->version,
        .lease = e->lease,
        .time_ns = e->time_ns,
        .attrs = e->attrs,
        .value_len = e->value_len,
        .value_rev = row->value_rev,
    };
}
