/* Hard links. A change through one name is a row for each name, in one revision; they share the content (content.h). */
#include "store/link.h"

#include <errno.h>

#include "store/content.h"
#include "store/export.h"
#include "store/range.h"
#include "store/usage.h"
#include "store/xattr.h"

#define KEY_BYTES 20

static void make_key(uint8_t *out, uint64_t ino, struct rev create)
{
    put_be64(out, ino);
    put_be64(out + 8, (uint64_t)create.main);
    put_be32(out + 16, (uint32_t)create.sub);
}

/* ---- the table ---- */

/* Calls emit for each name, by age; it returns 1 to stop. */
static int walk(struct snap *p, uint64_t ino, int (*emit)(void *ctx, struct slice name), void *ctx)
{
    uint8_t key_bytes[KEY_BYTES];
    MDB_val key = {sizeof(key_bytes), key_bytes}, val;
    MDB_cursor *cursor;
    MDB_stat stat;
    int rc;

    if (p->store->links == 0)
        return 0;
    rc = err_from_mdb(mdb_stat(p->txn, p->store->links, &stat));
    if (rc < 0 || stat.ms_entries == 0)
        return rc;
    rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->links, &cursor));
    if (rc < 0)
        return rc;
    make_key(key_bytes, ino, (struct rev){0, 0});
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    while (rc == 0 && key.mv_size == KEY_BYTES && memcmp(key.mv_data, key_bytes, 8) == 0) {
        struct slice row = slice_make(val.mv_data, val.mv_size);

        rc = row_check(&key, row);
        if (rc == 0 && row.len <= ROW_CRC_BYTES + 1)
            rc = -EUCLEAN;
        if (rc == 0)
            rc = emit(ctx, slice_make(row.data + ROW_CRC_BYTES + 1, row.len - ROW_CRC_BYTES - 1));
        if (rc == 0)
            rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT || rc == 1 ? 0 : rc;
}

static int count_one(void *ctx, struct slice name)
{
    ++*(uint64_t *)ctx;
    return 0;
}

static int count_rows(struct snap *p, uint64_t ino, uint64_t *ret_count)
{
    *ret_count = 0;
    return walk(p, ino, count_one, ret_count);
}

int link_count(struct snap *p, uint64_t ino, uint64_t *ret_count)
{
    int rc = count_rows(p, ino, ret_count);

    if (*ret_count == 0)
        *ret_count = 1;
    return rc;
}

int link_add(struct apply *a, uint64_t ino, struct rev create, struct slice name)
{
    uint8_t key_bytes[KEY_BYTES];
    int rc;

    make_key(key_bytes, ino, create);
    rc = row_put_text(a->snap->txn, a->snap->store->links, slice_make(key_bytes, sizeof(key_bytes)), name);
    if (rc == 0)
        usage_rows(&a->snap->state.usage, (int64_t)(USAGE_LINK_BYTES + name.len));
    return rc;
}

static int remove_row(struct apply *a, uint64_t ino, struct rev create, struct slice name)
{
    uint8_t key_bytes[KEY_BYTES];
    MDB_val key = {sizeof(key_bytes), key_bytes};
    int rc;

    make_key(key_bytes, ino, create);
    rc = table_del(a->snap->txn, a->snap->store->links, &key);
    if (rc == 0)
        usage_rows(&a->snap->state.usage, -(int64_t)(USAGE_LINK_BYTES + name.len));
    return rc == -ENOENT ? 0 : rc;
}

/* Its other names, if there are any, show the time of that. */
static int names_changed(struct apply *a, uint64_t ino)
{
    uint64_t count;
    int rc = count_rows(a->snap, ino, &count);

    return rc == 0 && count > 0 ? node_time_names(a, ino) : rc;
}

int link_note(struct apply *a, struct slice key, const struct node *before, const struct node *after)
{
    uint64_t count;
    int rc = 0;

    /* The table is empty until the first link, which is proposed when every member knows it: that is before the
     * cluster's version rises. */
    if (before != NULL && after != NULL && view_ino(before) == view_ino(after))
        return 0;
    if (before != NULL)
        rc = remove_row(a, view_ino(before), before->create, key);
    if (rc == 0 && before != NULL)
        rc = names_changed(a, view_ino(before));
    if (rc < 0 || after == NULL)
        return rc;
    rc = count_rows(a->snap, view_ino(after), &count);
    if (rc < 0 || count == 0)
        return rc;
    rc = link_add(a, view_ino(after), after->create, key);
    return rc == 0 ? node_time_names(a, view_ino(after)) : rc;
}

int link_is_gone(struct apply *a, uint64_t ino)
{
    uint64_t count;
    int rc = count_rows(a->snap, ino, &count);

    return rc < 0 ? rc : count == 0;
}

/* ---- a change through one name ---- */

struct names {
    struct arena *arena;
    struct slice *items;
    size_t n, cap;
};

static int take_name(void *ctx, struct slice name)
{
    struct names *l = ctx;

    if (l->n == l->cap)
        return -EUCLEAN;
    return arena_copy(l->arena, name, &l->items[l->n++]);
}

/* Another name refers to the same content, unless it is short. */
static int share_value(struct apply *a, struct change *change, struct rev holder, const struct node *prev)
{
    change->value_rev = change->value_len >= SHARED_VALUE_MIN_BYTES ? holder : (struct rev){0, 0};
    if (change->value_rev.main == 0 || (prev != NULL && prev->value_len > 0 && rev_cmp(prev->value_rev, holder) == 0))
        return 0;
    return content_share(a->snap, holder);
}

int link_put_others(struct apply *a, struct slice path, uint64_t ino, const struct change *change, struct rev at)
{
    struct names l = {.arena = a->arena};
    uint64_t count;
    int rc = count_rows(a->snap, ino, &count);

    if (rc < 0 || count < 2)
        return rc;
    l.cap = count;
    l.items = arena_array(a->arena, l.cap, sizeof(*l.items));
    if (l.items == NULL)
        return -ENOMEM;
    rc = walk(a->snap, ino, take_name, &l);
    for (size_t i = 0; rc == 0 && i < l.n; i++) {
        struct change same = *change;
        struct node prev;

        if (slice_equal(l.items[i], path))
            continue;
        rc = range_get(a->snap, l.items[i], &prev);
        if (rc < 0)
            break;
        same.lease = prev.lease;
        same.attrs.has |= ATTR_INO;
        same.attrs.ino = ino;
        rc = share_value(a, &same, change->value_rev.main != 0 ? change->value_rev : at, &prev);
        if (rc == 0)
            rc = apply_key_put(a, l.items[i], &prev, &same);
    }
    return rc;
}

/* ---- another name ---- */

static int check(struct apply *a, struct target *from, struct result *result)
{
    const struct file_op *op = &a->cmd->file;
    struct target to;
    uint64_t count;
    int rc = view_load(a->snap, op->path, from);

    if (rc == 0)
        rc = view_load(a->snap, op->path2, &to);
    if (rc == 0 && from->has_key)
        rc = link_count(a->snap, from->key_ino, &count);
    if (rc < 0)
        return rc;
    if (!from->has_key || (from->is_dir && op->ino != from->key_ino))
        result->status = from->is_dir ? STATUS_IS_DIRECTORY : STATUS_NO_ENTRY;
    else if (op->ino != 0 && op->ino != from->key_ino)
        result->status = STATUS_STALE;
    else if (to.has_key || to.is_dir)
        result->status = STATUS_EXISTS;
    else if (count >= FILE_LINKS_MAX)
        result->status = STATUS_TOO_MANY_LINKS;
    else
        rc = apply_check_new_path(a, op->path2, &result->status);
    return rc;
}

int apply_link(struct apply *a, struct result *result)
{
    const struct file_op *op = &a->cmd->file;
    struct change change = {.kind = EVENT_PUT};
    struct target from;
    uint64_t rows = 0;
    int rc = check(a, &from, result);

    if (rc < 0 || result->status != STATUS_OK)
        return rc;
    change.attrs = from.key.attrs;
    if ((change.attrs.has & ATTR_MTIME) == 0)
        change.attrs.mtime_ns = from.key.time_ns;
    change.attrs.has |= ATTR_INO | ATTR_MTIME;
    change.attrs.ino = from.key_ino;
    rc = apply_keep_value(a, &from.key, &change);
    if (rc == 0)
        rc = count_rows(a->snap, from.key_ino, &rows);
    if (rc == 0 && rows == 0)
        rc = link_add(a, from.key_ino, from.key.create, op->path);
    if (rc == 0 && change.value_rev.main != 0)
        rc = content_share(a->snap, change.value_rev);
    if (rc == 0)
        rc = apply_key_put(a, op->path2, NULL, &change);
    result->file.ino = from.key_ino;
    result->file.size = change.value_len;
    result->file.changed = true;
    return rc;
}

int store_link_count(struct store_read *r, uint64_t ino, uint64_t *ret_count)
{
    return link_count(&r->snap, ino, ret_count);
}

int store_link_names(struct store_read *r, uint64_t ino, store_link_fn emit, void *ctx)
{
    return walk(&r->snap, ino, emit, ctx);
}

int store_export_link(struct store_read *r, struct arena *arena, struct export_link *link)
{
    struct snap *p = &r->snap;
    uint8_t key_bytes[KEY_BYTES];
    MDB_val key = {sizeof(key_bytes), key_bytes}, val;
    MDB_cursor *cursor;
    struct slice row;
    struct node node;
    int rc = p->store->links != 0 ? err_from_mdb(mdb_cursor_open(p->txn, p->store->links, &cursor)) : -ENOENT;

    if (rc < 0)
        return rc;
    make_key(key_bytes, link->ino, link->create);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    if (rc == 0) {
        row = slice_make(val.mv_data, val.mv_size);
        rc = row_check(&key, row);
        if (rc == 0 && (key.mv_size != KEY_BYTES || row.len <= ROW_CRC_BYTES + 1))
            rc = -EUCLEAN;
    }
    if (rc == 0) {
        const uint8_t *at = key.mv_data;

        link->ino = get_be64(at);
        link->create = (struct rev){(int64_t)get_be64(at + 8), get_be32(at + 16)};
        rc = arena_copy(arena, slice_make(row.data + ROW_CRC_BYTES + 1, row.len - ROW_CRC_BYTES - 1), &link->name);
    }
    mdb_cursor_close(cursor);
    if (rc == 0)
        rc = range_get(p, link->name, &node);
    if (rc == 0)
        link->modified = node.chain.last;
    return rc;
}
