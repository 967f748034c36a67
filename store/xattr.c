/* Extended attributes. They belong to a node, so they stand under its inode number and stay with it under any name:
 *
 *   xattrs  inode number (8 BE), name, a zero byte, piece (2 BE) -> format, length and value, cut as rows of the log are
 *
 * A change is a change of the node's attributes too: its row and one of the log (EVENT_ATTR, EVENT_DIR_PUT), so that
 * everybody who follows the log sees that there is something new. When the node goes, or another takes its name
 * (xattr_forget), so do they. */
#include "store/xattr.h"

#include <errno.h>

#include "base/acl.h"
#include "base/node_time.h"
#include "base/protection.h"
#include "store/old_xattrs.h"
#include "store/usage.h"

#define INO_BYTES 8
#define TAIL_BYTES 3 /* the zero byte and the piece's number */
#define KEY_BYTES (INO_BYTES + XATTR_NAME_MAX_BYTES + TAIL_BYTES)

struct xattr_key {
    uint8_t bytes[KEY_BYTES];
    MDB_val val;
};

static void make_key(struct xattr_key *k, uint64_t ino, struct slice name, uint16_t piece)
{
    put_be64(k->bytes, ino);
    memcpy(k->bytes + INO_BYTES, name.data, name.len);
    k->bytes[INO_BYTES + name.len] = 0;
    put_be16(k->bytes + INO_BYTES + name.len + 1, piece);
    k->val = (MDB_val){INO_BYTES + name.len + TAIL_BYTES, k->bytes};
}

/* ---- walking ---- */

struct head {
    struct slice name; /* in the map */
    uint64_t len;      /* of the value */
    struct slice part; /* of it, that stands in the first piece */
};

static int decode_head(const MDB_val *key, const MDB_val *val, struct head *ret_head)
{
    struct slice row = slice_make(val->mv_data, val->mv_size);
    struct reader r = reader_make(row);
    struct head h;
    uint8_t format;

    if (row_check(key, row) < 0 || key->mv_size <= INO_BYTES + TAIL_BYTES)
        return -EUCLEAN;
    h.name = slice_make((uint8_t *)key->mv_data + INO_BYTES, key->mv_size - INO_BYTES - TAIL_BYTES);
    reader_u32(&r);
    format = reader_u8(&r);
    h.len = reader_varint(&r);
    h.part = slice_make(r.p, reader_left(&r));
    if (reader_status(&r) < 0 || format == 0 || h.len > XATTR_VALUE_MAX_BYTES || h.part.len > h.len)
        return -EUCLEAN;
    if (format > ROW_FORMAT)
        return -EPROTONOSUPPORT;
    *ret_head = h;
    return 0;
}

typedef int (*head_fn)(void *ctx, const struct head *head); /* 1 stops */

/* The attributes of a node, by name. */
static int walk(struct snap *p, uint64_t ino, head_fn emit, void *ctx)
{
    uint8_t prefix[INO_BYTES];
    MDB_val key = {sizeof(prefix), prefix}, val;
    MDB_cursor *cursor;
    int rc;

    if (p->store->xattrs == 0 || p->state.xattr_count == 0)
        return 0;
    rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->xattrs, &cursor));
    if (rc < 0)
        return rc;
    put_be64(prefix, ino);
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    while (rc == 0 && key.mv_size > INO_BYTES && memcmp(key.mv_data, prefix, INO_BYTES) == 0) {
        struct xattr_key after;
        struct head h;

        rc = decode_head(&key, &val, &h);
        if (rc == 0)
            rc = emit(ctx, &h);
        if (rc != 0)
            break;
        make_key(&after, ino, h.name, UINT16_MAX); /* behind all its pieces */
        key = after.val;
        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_SET_RANGE));
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT || rc > 0 ? 0 : rc;
}

static int find(struct snap *p, uint64_t ino, struct slice name, struct head *ret_head)
{
    struct xattr_key k;
    MDB_val val;
    int rc;

    if (p->store->xattrs == 0 || p->state.xattr_count == 0 || name.len == 0 || name.len > XATTR_NAME_MAX_BYTES)
        return -ENODATA;
    make_key(&k, ino, name, 0);
    rc = err_from_mdb(mdb_get(p->txn, p->store->xattrs, &k.val, &val));
    if (rc == -ENOENT)
        return -ENODATA;
    return rc == 0 ? decode_head(&k.val, &val, ret_head) : rc;
}

int xattr_get(struct snap *p, uint64_t ino, struct slice name, struct arena *arena, struct slice *ret_value)
{
    uint16_t piece = 0;
    struct head h;
    uint8_t *out;
    size_t done;
    int rc = find(p, ino, name, &h);

    if (rc < 0)
        return rc;
    out = arena_alloc(arena, h.len != 0 ? h.len : 1);
    if (out == NULL)
        return -ENOMEM;
    memcpy(out, h.part.data, h.part.len);
    for (done = h.part.len; done < h.len;) {
        struct xattr_key k;
        struct slice row;
        MDB_val val;

        make_key(&k, ino, name, ++piece);
        rc = err_from_mdb(mdb_get(p->txn, p->store->xattrs, &k.val, &val));
        if (rc < 0)
            return rc == -ENOENT ? -EUCLEAN : rc;
        row = slice_make(val.mv_data, val.mv_size);
        if (row_check(&k.val, row) < 0 || row.len == ROW_CRC_BYTES || row.len - ROW_CRC_BYTES > h.len - done)
            return -EUCLEAN;
        memcpy(out + done, row.data + ROW_CRC_BYTES, row.len - ROW_CRC_BYTES);
        done += row.len - ROW_CRC_BYTES;
    }
    *ret_value = slice_make(out, h.len);
    return 0;
}

struct gathering {
    struct snap *snap;
    uint64_t ino;
    struct arena *arena;
    struct bytes list;
};

static int gather(void *ctx, const struct head *h)
{
    struct gathering *g = ctx;
    struct slice value;
    int rc;

    if (!protection_covers_xattr(h->name))
        return 0;
    rc = xattr_get(g->snap, g->ino, h->name, g->arena, &value);
    if (rc == 0)
        protection_add_xattr(&g->list, h->name, value);
    return rc;
}

int xattr_get_all(struct snap *p, uint64_t ino, struct arena *arena, struct slice *ret_list)
{
    struct gathering g = {.snap = p, .ino = ino, .arena = arena};
    int rc;

    bytes_init(&g.list);
    rc = walk(p, ino, gather, &g);
    if (rc == 0)
        rc = bytes_status(&g.list);
    if (rc == 0)
        rc = arena_copy(arena, bytes_slice(&g.list), ret_list);
    bytes_fini(&g.list);
    return rc;
}

/* ---- writing ---- */

int xattr_put(struct apply *a, uint64_t ino, struct slice name, struct slice value)
{
    struct bytes *head = &a->b->scratch;
    size_t total, offset = 0;
    uint16_t piece = 0;
    int rc;

    bytes_reset(head);
    bytes_u8(head, ROW_FORMAT);
    bytes_varint(head, value.len);
    bytes_append(head, value);
    rc = bytes_status(head);
    total = head->len;
    while (rc == 0 && offset < total) {
        size_t n = total - offset < LOG_PIECE_BYTES ? total - offset : LOG_PIECE_BYTES;
        struct xattr_key k;

        make_key(&k, ino, name, piece++);
        rc = table_put_parts(a->snap->txn, a->snap->store->xattrs, &k.val, slice_make(head->data + offset, n),
                             slice_make(NULL, 0));
        if (rc < 0)
            return rc;
        offset += n;
    }
    usage_rows(&a->snap->state.usage, (int64_t)(USAGE_XATTR_BYTES + name.len + value.len));
    a->snap->state.xattr_count++;
    return rc;
}

/* The attribute is there. name must not stand in the map. */
static int remove_value(struct apply *a, uint64_t ino, struct slice name, uint64_t value_len)
{
    uint16_t piece = 0;

    for (;;) {
        struct xattr_key k;
        int rc;

        make_key(&k, ino, name, piece);
        rc = table_del(a->snap->txn, a->snap->store->xattrs, &k.val);
        if (rc == -ENOENT && piece > 0)
            break;
        if (rc < 0)
            return rc;
        piece++;
    }
    usage_rows(&a->snap->state.usage, -(int64_t)(USAGE_XATTR_BYTES + name.len + value_len));
    a->snap->state.xattr_count--;
    return 0;
}

int xattr_replace(struct apply *a, uint64_t ino, struct slice name, struct slice value)
{
    struct head old;
    int rc = find(a->snap, ino, name, &old);

    if (rc == 0)
        rc = remove_value(a, ino, name, old.len);
    return rc == 0 || rc == -ENODATA ? xattr_put(a, ino, name, value) : rc;
}

struct first {
    uint8_t name[XATTR_NAME_MAX_BYTES];
    size_t name_len;
    uint64_t value_len;
    bool found;
};

static int take_first(void *ctx, const struct head *h)
{
    struct first *f = ctx;

    if (h->name.len > sizeof(f->name))
        return -EUCLEAN;
    memcpy(f->name, h->name.data, h->name.len);
    f->name_len = h->name.len;
    f->value_len = h->len;
    f->found = true;
    return 1;
}

int xattr_forget(struct apply *a, uint64_t ino)
{
    while (a->snap->state.xattr_count > 0) {
        struct first f = {.found = false};
        int rc = walk(a->snap, ino, take_first, &f);

        if (rc < 0 || !f.found)
            return rc;
        rc = old_xattrs_note(a, ino, slice_make(f.name, f.name_len));
        if (rc == 0)
            rc = remove_value(a, ino, slice_make(f.name, f.name_len), f.value_len);
        if (rc < 0)
            return rc;
    }
    return 0;
}

int xattr_inherit(struct apply *a, struct slice path, uint64_t ino, uint32_t type)
{
    struct slice parent, list = a->cmd->file.acl;
    struct target dir;
    int rc;

    if (list.len != 0) /* the file was created earlier, on a mount; ACL_NONE is no list */
        return acl_check(list) == 0 && !acl_is_mode(list) ? xattr_put(a, ino, slice_from_str(ACL_ACCESS), list) : 0;
    if (!snap_cluster_reached(a->snap, VERSION_0_3) || a->snap->state.xattr_count == 0 || type == S_IFLNK || path.data[0] != '/')
        return 0;
    rc = view_load(a->snap, view_parent(path, &parent) ? parent : slice_from_str("/"), &dir);
    if (rc == 0)
        rc = xattr_get(a->snap, dir.dir_ino, slice_from_str(ACL_DEFAULT), a->arena, &list);
    if (rc < 0)
        return rc == -ENODATA ? 0 : rc;
    if (type == S_IFDIR)
        rc = xattr_put(a, ino, slice_from_str(ACL_DEFAULT), list);
    return rc == 0 && !acl_is_mode(list) ? xattr_put(a, ino, slice_from_str(ACL_ACCESS), list) : rc;
}

/* ---- commands ---- */

struct total {
    struct slice except;
    uint64_t bytes, names_bytes;
};

static int add_up(void *ctx, const struct head *h)
{
    struct total *t = ctx;

    if (slice_equal(h->name, t->except) || slice_equal(h->name, slice_from_str(NODE_TIME_XATTR)))
        return 0;
    t->bytes += XATTR_OVERHEAD_BYTES + h->name.len + h->len;
    t->names_bytes += h->name.len + 1;
    return 0;
}

static uint16_t check_shape(const struct command *cmd)
{
    const struct file_op *op = &cmd->file;

    if (op->path2.len == 0 || memchr(op->path2.data, 0, op->path2.len) != NULL ||
        (op->flags & (FILE_CREATE | FILE_REPLACE)) == (FILE_CREATE | FILE_REPLACE))
        return STATUS_INVALID_REQUEST;
    if (op->path2.len > XATTR_NAME_MAX_BYTES)
        return STATUS_NAME_TOO_LONG;
    return cmd->kind == COMMAND_FILE_SETXATTR && op->value.len > XATTR_VALUE_MAX_BYTES ? STATUS_ATTRIBUTE_TOO_LARGE
                                                                                       : STATUS_OK;
}

/* A list and the mode say the same of a file, at each revision. */
static bool is_named(const struct apply *a, const char *name)
{
    return slice_equal(a->cmd->file.path2, slice_from_str(name)) && snap_cluster_reached(a->snap, VERSION_0_3);
}

static uint16_t check_list(const struct apply *a, bool as_dir)
{
    const bool is_default = is_named(a, ACL_DEFAULT);

    if (!is_default && !is_named(a, ACL_ACCESS))
        return STATUS_OK;
    return acl_check(a->cmd->file.value) == 0 && (as_dir || !is_default) ? STATUS_OK : STATUS_INVALID_REQUEST;
}

/* ls -l asks each file for its label, unless the file system has none. */
static int note_label(struct apply *a)
{
    struct head noted;
    int rc = find(a->snap, 0, slice_from_str(ACL_LABEL_NOTE), &noted);

    return rc == -ENODATA ? xattr_put(a, 0, slice_from_str(ACL_LABEL_NOTE), slice_make(NULL, 0)) : rc;
}

/* The node's row, with other attributes that change in the same revision. */
static int touch_with(struct apply *a, const struct target *t, bool as_dir, const struct attrs *attrs, struct result *result)
{
    const struct command *cmd = a->cmd;
    struct command setattr = *cmd;
    int rc;

    setattr.kind = COMMAND_FILE_SETATTR;
    setattr.file.attrs = *attrs;
    a->cmd = &setattr;
    rc = apply_file(a, result);
    a->cmd = cmd;
    return rc == 0 && result->status == STATUS_OK && !result->file.changed ? apply_touch_node(a, t, as_dir, result) : rc;
}

/* With the mode that goes with its new list. */
static int touch_with_mode(struct apply *a, const struct target *t, bool as_dir, struct result *result)
{
    const struct attrs *old = as_dir ? &t->dir.attrs : &t->key.attrs;
    struct attrs attrs = {.has = ATTR_MODE, .mode = acl_permissions(a->cmd->file.value)};

    attrs.mode |= (old->has & ATTR_MODE) != 0 ? old->mode & 07000u : 0;
    return touch_with(a, t, as_dir, &attrs, result);
}

/* The access time, and what else utimensat(2) or a program before it has changed. */
static int set_times(struct apply *a, const struct target *t, bool as_dir, struct result *result)
{
    const struct attrs *attrs = &a->cmd->file.attrs;
    int rc;

    if ((attrs->has & (ATTR_ATIME | ATTR_SIZE)) != ATTR_ATIME) {
        result->status = STATUS_INVALID_REQUEST;
        return 0;
    }
    rc = touch_with(a, t, as_dir, attrs, result);
    return rc == 0 && result->status == STATUS_OK
               ? node_time_access(a, as_dir ? t->dir_ino : t->key_ino, attrs->atime_ns)
               : rc;
}

static int check_room(struct apply *a, uint64_t ino, uint16_t *ret_status)
{
    const struct file_op *op = &a->cmd->file;
    struct total t = {.except = op->path2};
    int rc = walk(a->snap, ino, add_up, &t);

    t.bytes += XATTR_OVERHEAD_BYTES + op->path2.len + op->value.len;
    t.names_bytes += op->path2.len + 1;
    if (t.bytes > XATTR_NODE_MAX_BYTES || t.names_bytes > XATTR_NAMES_MAX_BYTES)
        *ret_status = STATUS_ATTRIBUTES_FULL;
    return rc;
}

int apply_xattr(struct apply *a, struct result *result)
{
    const struct file_op *op = &a->cmd->file;
    const bool set = a->cmd->kind == COMMAND_FILE_SETXATTR;
    struct target t;
    struct head old;
    bool as_dir, exists, has_mode;
    uint64_t ino;
    int rc;

    result->status = check_shape(a->cmd);
    if (result->status != STATUS_OK)
        return 0;
    rc = apply_find_node(a, &t, &as_dir, &result->status);
    if (rc < 0 || result->status != STATUS_OK)
        return rc;
    if (set && is_named(a, NODE_TIME_XATTR))
        return set_times(a, &t, as_dir, result);
    ino = as_dir ? t.dir_ino : t.key_ino;
    rc = find(a->snap, ino, op->path2, &old);
    if (rc < 0 && rc != -ENODATA)
        return rc;
    exists = rc == 0;
    rc = 0;
    result->status = set ? check_list(a, as_dir) : STATUS_OK;
    if (result->status != STATUS_OK)
        return 0;
    if (!exists && (!set || (op->flags & FILE_REPLACE) != 0))
        result->status = STATUS_NO_ATTRIBUTE;
    else if (exists && set && (op->flags & FILE_CREATE) != 0)
        result->status = STATUS_EXISTS;
    else if (set)
        rc = check_room(a, ino, &result->status);
    if (rc < 0 || result->status != STATUS_OK)
        return rc;
    has_mode = set && is_named(a, ACL_ACCESS);
    rc = has_mode ? touch_with_mode(a, &t, as_dir, result) : apply_touch_node(a, &t, as_dir, result);
    if (rc == 0)
        rc = old_xattrs_note(a, ino, op->path2);
    if (rc == 0 && exists)
        rc = remove_value(a, ino, op->path2, old.len);
    if (rc < 0 || !set || (has_mode && acl_is_mode(op->value)))
        return rc;
    rc = xattr_put(a, ino, op->path2, op->value);
    if (rc == 0 && (has_mode || is_named(a, ACL_DEFAULT)))
        return old_rights_note(a, op->value, is_named(a, ACL_DEFAULT) ? 0 : acl_permissions(op->value));
    return rc == 0 && is_named(a, ACL_LABEL) ? note_label(a) : rc;
}

static int set_one(struct apply *a, uint64_t ino, uint32_t mode, struct slice name, struct slice value)
{
    const bool is_access = slice_equal(name, slice_from_str(ACL_ACCESS));
    int rc = old_xattrs_note(a, ino, name);

    if (rc == 0)
        rc = xattr_replace(a, ino, name, value);
    if (rc == 0 && (is_access || slice_equal(name, slice_from_str(ACL_DEFAULT))) && acl_check(value) == 0)
        return old_rights_note(a, value, is_access ? mode : 0);
    return rc == 0 && slice_equal(name, slice_from_str(ACL_LABEL)) ? note_label(a) : rc;
}

int xattr_set_all(struct apply *a, uint64_t ino, uint32_t mode, struct slice list)
{
    struct slice old = {NULL, 0}, name, value;
    int rc = xattr_get_all(a->snap, ino, a->arena, &old);
    struct reader r = reader_make(old);

    while (rc == 0 && protection_next_xattr(&r, &name, &value)) {
        rc = old_xattrs_note(a, ino, name);
        if (rc == 0)
            rc = remove_value(a, ino, name, value.len);
    }
    r = reader_make(list);
    while (rc == 0 && protection_next_xattr(&r, &name, &value))
        rc = set_one(a, ino, mode, name, value);
    return rc;
}

/* ---- reads ---- */

static int node_ino(struct store_read *r, struct slice path, uint64_t *ret_ino)
{
    struct target t;
    int rc = view_load(&r->snap, path, &t);

    if (rc < 0)
        return rc;
    if (!t.is_dir && !t.has_key)
        return -ENOENT;
    *ret_ino = t.is_dir ? t.dir_ino : t.key_ino;
    return 0;
}

int store_xattr_get_ino(struct store_read *r, uint64_t ino, struct slice name, struct arena *arena,
                        struct slice *ret_value)
{
    return xattr_get(&r->snap, ino, name, arena, ret_value);
}

int store_xattr_get(struct store_read *r, struct slice path, struct slice name, struct arena *arena,
                    struct slice *ret_value)
{
    uint64_t ino;
    int rc = node_ino(r, path, &ino);

    return rc == 0 ? store_xattr_get_ino(r, ino, name, arena, ret_value) : rc;
}

struct list {
    store_xattr_fn emit;
    void *ctx;
};

static int emit_head(void *ctx, const struct head *h)
{
    struct list *l = ctx;

    return l->emit(l->ctx, h->name, h->len);
}

int store_xattr_list_ino(struct store_read *r, uint64_t ino, store_xattr_fn emit, void *ctx)
{
    struct list l = {emit, ctx};

    return walk(&r->snap, ino, emit_head, &l);
}

int store_xattr_list(struct store_read *r, struct slice path, store_xattr_fn emit, void *ctx)
{
    uint64_t ino;
    int rc = node_ino(r, path, &ino);

    return rc == 0 ? store_xattr_list_ino(r, ino, emit, ctx) : rc;
}
