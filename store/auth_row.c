/* The rows of authentication:
 *
 *   users, roles   name                  -> below; the names are at most AUTH_NAME_MAX_BYTES long, so that each is
 * one of LMDB's keys
 *   main           "auth"                -> enabled, revision, secret; not there before the first change
 *
 * A member of an older version has none of them: nothing here is written before the cluster's version has risen. */
#include "store/auth_row.h"

#include <errno.h>

#define STATE_ROW "auth"
#define USER_NO_PASSWORD 1

/* ---- the state ---- */

int auth_row_get_state(struct snap *p, struct auth_state *ret_state)
{
    struct auth_state state = {.revision = 1};
    struct slice body, secret;
    struct reader r;
    uint8_t format;
    int rc = meta_row_get(p->txn, p->store->main, STATE_ROW, &body);

    if (rc == -ENOENT) {
        *ret_state = state;
        return 0;
    }
    if (rc < 0)
        return rc;
    r = reader_make(body);
    format = reader_u8(&r);
    state.enabled = reader_u8(&r) != 0;
    state.revision = reader_u64(&r);
    secret = reader_varint_slice(&r);
    if (reader_status(&r) < 0 || format == 0 || secret.len > sizeof(state.secret))
        return -EUCLEAN;
    if (format > ROW_FORMAT)
        return -EPROTONOSUPPORT;
    if (secret.len > 0)
        memcpy(state.secret, secret.data, secret.len);
    state.secret_len = secret.len;
    *ret_state = state;
    return 0;
}

int auth_row_put_state(struct store_batch *b, const struct auth_state *state)
{
    struct bytes *out = &b->scratch;

    bytes_reset(out);
    bytes_u8(out, ROW_FORMAT);
    bytes_u8(out, state->enabled);
    bytes_u64(out, state->revision);
    bytes_varint_slice(out, slice_make(state->secret, state->secret_len));
    if (bytes_status(out) < 0)
        return bytes_status(out);
    return meta_row_put(b->snap.txn, b->snap.store->main, STATE_ROW, bytes_slice(out));
}

/* ---- rows by name ---- */

static MDB_val name_key(struct slice name)
{
    return (MDB_val){name.len, (void *)(uintptr_t)name.data};
}

/* The row's body, behind CRC and format. */
static int get_row(struct snap *p, MDB_dbi table, struct slice name, struct reader *ret_reader)
{
    MDB_val key = name_key(name), val;
    struct slice row;
    uint8_t format;
    int rc;

    if (table == 0 || name.len == 0 || name.len > AUTH_NAME_MAX_BYTES)
        return -ENOENT;
    rc = err_from_mdb(mdb_get(p->txn, table, &key, &val));
    if (rc < 0)
        return rc;
    row = slice_make(val.mv_data, val.mv_size);
    rc = row_check(&key, row);
    if (rc < 0)
        return rc;
    *ret_reader = reader_make(row);
    reader_u32(ret_reader);
    format = reader_u8(ret_reader);
    if (format == 0)
        return -EUCLEAN;
    return format > ROW_FORMAT ? -EPROTONOSUPPORT : 0;
}

static struct bytes *begin_row(struct store_batch *b)
{
    bytes_reset(&b->scratch);
    bytes_u32(&b->scratch, 0);
    bytes_u8(&b->scratch, ROW_FORMAT);
    return &b->scratch;
}

static int put_row(struct store_batch *b, MDB_dbi table, struct slice name)
{
    struct bytes *out = &b->scratch;
    MDB_val key = name_key(name), val;

    if (bytes_status(out) < 0)
        return bytes_status(out);
    if (out->len > AUTH_ROW_MAX_BYTES)
        return -E2BIG;
    put_le32(out->data, row_crc(&key, out->data + ROW_CRC_BYTES, out->len - ROW_CRC_BYTES));
    val = (MDB_val){out->len, out->data};
    return table_put(b->snap.txn, table, &key, &val);
}

static int delete_row(struct store_batch *b, MDB_dbi table, struct slice name)
{
    MDB_val key = name_key(name);

    return table_del(b->snap.txn, table, &key);
}

int auth_row_each_name(struct snap *p, MDB_dbi table, store_auth_name_fn emit, void *ctx)
{
    MDB_cursor *cursor;
    MDB_val key, val;
    int rc;

    if (table == 0)
        return 0;
    rc = err_from_mdb(mdb_cursor_open(p->txn, table, &cursor));
    if (rc < 0)
        return rc;
    rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_FIRST));
    while (rc == 0) {
        rc = row_check(&key, slice_make(val.mv_data, val.mv_size));
        if (rc == 0)
            rc = emit(ctx, slice_make(key.mv_data, key.mv_size));
        if (rc == 0)
            rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT || rc > 0 ? 0 : rc;
}

/* ---- users ---- */

int auth_row_get_user(struct snap *p, struct slice name, struct arena *arena, struct auth_user *ret_user)
{
    struct auth_user user = {.name = name};
    struct reader r;
    uint64_t n;
    int rc = get_row(p, p->store->users, name, &r);

    if (rc < 0)
        return rc;
    user.no_password = (reader_u8(&r) & USER_NO_PASSWORD) != 0;
    user.stamp = reader_varint(&r);
    rc = arena_copy(arena, reader_varint_slice(&r), &user.hash);
    n = reader_varint(&r);
    if (reader_status(&r) < 0 || n > reader_left(&r))
        return -EUCLEAN;
    user.roles = arena_array(arena, n + 1, sizeof(*user.roles)); /* room for one more */
    if (user.roles == NULL)
        return -ENOMEM;
    while (rc == 0 && user.n_roles < n)
        rc = arena_copy(arena, reader_varint_slice(&r), &user.roles[user.n_roles++]);
    if (reader_left(&r) > 0)
        user.added = reader_varint(&r);
    if (rc == 0 && reader_status(&r) < 0)
        rc = -EUCLEAN;
    if (rc == 0)
        *ret_user = user;
    return rc;
}

int auth_row_put_user(struct store_batch *b, const struct auth_user *user)
{
    struct bytes *out = begin_row(b);

    bytes_u8(out, user->no_password ? USER_NO_PASSWORD : 0);
    bytes_varint(out, user->stamp);
    bytes_varint_slice(out, user->hash);
    bytes_varint(out, user->n_roles);
    for (size_t i = 0; i < user->n_roles; i++)
        bytes_varint_slice(out, user->roles[i]);
    if (user->added != 0)
        bytes_varint(out, user->added);
    return put_row(b, b->snap.store->users, user->name);
}

int auth_row_delete_user(struct store_batch *b, struct slice name)
{
    return delete_row(b, b->snap.store->users, name);
}

bool auth_row_has_role(const struct auth_user *user, struct slice role)
{
    for (size_t i = 0; i < user->n_roles; i++)
        if (slice_equal(user->roles[i], role))
            return true;
    return false;
}

/* ---- roles ---- */

int auth_row_get_role(struct snap *p, struct slice name, struct arena *arena, struct auth_role *ret_role)
{
    struct auth_role role = {.name = name};
    struct reader r;
    uint64_t n;
    int rc = get_row(p, p->store->roles, name, &r);

    if (rc < 0)
        return rc;
    n = reader_varint(&r);
    if (reader_status(&r) < 0 || n > reader_left(&r))
        return -EUCLEAN;
    role.permissions = arena_array(arena, n + 1, sizeof(*role.permissions));
    if (role.permissions == NULL)
        return -ENOMEM;
    while (rc == 0 && role.n_permissions < n) {
        struct auth_permission *perm = &role.permissions[role.n_permissions++];

        perm->access = reader_u8(&r);
        rc = arena_copy(arena, reader_varint_slice(&r), &perm->key);
        if (rc == 0)
            rc = arena_copy(arena, reader_varint_slice(&r), &perm->range_end);
    }
    if (rc == 0 && reader_status(&r) < 0)
        rc = -EUCLEAN;
    if (rc == 0)
        *ret_role = role;
    return rc;
}

int auth_row_put_role(struct store_batch *b, const struct auth_role *role)
{
    struct bytes *out = begin_row(b);

    bytes_varint(out, role->n_permissions);
    for (size_t i = 0; i < role->n_permissions; i++) {
        bytes_u8(out, (uint8_t)role->permissions[i].access);
        bytes_varint_slice(out, role->permissions[i].key);
        bytes_varint_slice(out, role->permissions[i].range_end);
    }
    return put_row(b, b->snap.store->roles, role->name);
}

int auth_row_delete_role(struct store_batch *b, struct slice name)
{
    return delete_row(b, b->snap.store->roles, name);
}

/* ---- reads ---- */

int store_auth_state(struct store_read *r, struct auth_state *ret_state)
{
    return auth_row_get_state(&r->snap, ret_state);
}

int store_auth_user(struct store_read *r, struct slice name, struct arena *arena, struct auth_user *ret_user)
{
    return auth_row_get_user(&r->snap, name, arena, ret_user);
}

int store_auth_role(struct store_read *r, struct slice name, struct arena *arena, struct auth_role *ret_role)
{
    return auth_row_get_role(&r->snap, name, arena, ret_role);
}

int store_auth_users(struct store_read *r, store_auth_name_fn emit, void *ctx)
{
    return auth_row_each_name(&r->snap, r->snap.store->users, emit, ctx);
}

int store_auth_roles(struct store_read *r, store_auth_name_fn emit, void *ctx)
{
    return auth_row_each_name(&r->snap, r->snap.store->roles, emit, ctx);
}
