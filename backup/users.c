/* etcd's messages (authpb):
 *   User  1 name, 2 bcrypt hash, 3 roles, 4 options: 1 no password
 *   Role  1 name, 2 permissions: 1 access, 2 key, 3 end of the range */
#include "backup/users.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "proto/wire.h"
#include "store/auth.h"

#define SHOWN_NAME_BYTES 64

/* ---- from etcd ---- */

struct taking {
    struct store_import *to;
    const struct users_report *report;
    struct arena arena; /* of one role */
};

typedef int (*row_fn)(struct taking *t, struct slice key, struct slice value);

static int each_row(struct bolt *b, const char *bucket, struct taking *t, row_fn emit)
{
    struct bolt_cursor *c;
    struct slice key, value;
    int rc = bolt_bucket(b, slice_from_str(bucket), &c);

    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    while ((rc = bolt_next(c, &key, &value)) == 1) {
        rc = emit(t, key, value);
        if (rc < 0)
            break;
    }
    bolt_cursor_free(c);
    return rc;
}

static int change(struct taking *t, uint16_t kind, const struct auth_op *op)
{
    struct command cmd = {.kind = kind};

    cmd.auth = *op;
    return store_import_command(t->to, &cmd);
}

/* Tells the operator about a user or role. The name comes from the file, so only its printable bytes are shown. */
static void __attribute__((format(printf, 4, 5))) tell(struct taking *t, const char *kind, struct slice name,
                                                       const char *format, ...)
{
    char shown[SHOWN_NAME_BYTES + 1] = "", what[200], text[320];
    va_list args;

    for (size_t i = 0; i < name.len && i < SHOWN_NAME_BYTES; i++)
        shown[i] = name.data[i] >= ' ' && name.data[i] < 0x7f ? (char)name.data[i] : '?';
    va_start(args, format);
    vsnprintf(what, sizeof(what), format, args);
    va_end(args);
    snprintf(text, sizeof(text), "%s '%s%s' %s", kind, shown, name.len > SHOWN_NAME_BYTES ? "..." : "", what);
    t->report->tell(t->report->arg, text);
}

static int decode_permission(struct slice message, struct auth_permission *ret_permission)
{
    struct reader r = reader_make(message);
    struct wire_field f;

    *ret_permission = (struct auth_permission){.access = AUTH_READ};
    while (wire_next(&r, &f)) {
        if (f.number == 1)
            ret_permission->access = (int)wire_get_enum(&r, &f);
        else if (f.number == 2)
            wire_get_bytes(&r, &f, &ret_permission->key);
        else if (f.number == 3)
            wire_get_bytes(&r, &f, &ret_permission->range_end);
    }
    return reader_status(&r) < 0 ? -EUCLEAN : 0;
}

/* etcd can hold one range several times and allows what any of the entries allows. Here a later grant replaces an earlier one,
 * so the entries are united first. Older versions of etcd also stored permissions that cover no key. */
static int collect_permissions(struct taking *t, struct slice value, struct auth_role *role)
{
    struct reader r = reader_make(value);
    size_t cap = 0, invalid = 0;
    struct auth_permission p;
    struct wire_field f;

    while (wire_next(&r, &f)) {
        size_t at = 0;

        if (f.number != 2)
            continue;
        if (f.type != WIRE_BYTES || decode_permission(f.bytes, &p) < 0)
            return -EUCLEAN;
        if (!auth_permission_is_valid(&p)) {
            invalid++;
            continue;
        }
        while (at < role->n_permissions &&
               !(slice_equal(role->permissions[at].key, p.key) && slice_equal(role->permissions[at].range_end, p.range_end)))
            at++;
        if (at < role->n_permissions) {
            if (role->permissions[at].access != p.access)
                role->permissions[at].access = AUTH_READWRITE;
            continue;
        }
        role->permissions = arena_room(&t->arena, role->permissions, role->n_permissions, &cap, sizeof(p));
        if (role->permissions == NULL)
            return -ENOMEM;
        role->permissions[role->n_permissions++] = p;
    }
    if (invalid > 0)
        tell(t, "role", role->name, "is restored without %zu invalid permission%s, which gave no access in etcd either", invalid,
             invalid == 1 ? "" : "s");
    return reader_status(&r) < 0 ? -EUCLEAN : 0;
}

static int take_role(struct taking *t, struct slice key, struct slice value)
{
    struct auth_role role = {.name = key};
    int rc;

    arena_reset(&t->arena);
    rc = collect_permissions(t, value, &role);
    if (rc == 0)
        rc = change(t, COMMAND_ROLE_ADD, &(struct auth_op){.role = key});
    for (size_t i = 0; rc == 0 && i < role.n_permissions; i++)
        rc = change(t, COMMAND_ROLE_GRANT, &(struct auth_op){.role = key, .permission = role.permissions[i]});
    if (rc == -EINVAL)
        tell(t, "role", key, "cannot be restored: a name can have %d bytes, and the permissions of a role %d bytes",
             AUTH_NAME_MAX_BYTES, AUTH_ROW_MAX_BYTES);
    return rc;
}

static bool has_no_password(struct slice options)
{
    struct reader r = reader_make(options);
    struct wire_field f;
    bool has = false;

    while (wire_next(&r, &f))
        if (f.number == 1)
            has = wire_get_bool(&r, &f);
    return has;
}

static int take_user(struct taking *t, struct slice key, struct slice value)
{
    struct auth_op op = {.user = key};
    struct reader r = reader_make(value);
    struct wire_field f;
    int rc;

    while (wire_next(&r, &f)) {
        if (f.number == 2)
            wire_get_bytes(&r, &f, &op.hash);
        else if (f.number == 4)
            op.no_password = has_no_password(f.bytes);
    }
    if (reader_status(&r) < 0)
        return -EUCLEAN;
    if (op.hash.len > AUTH_HASH_MAX_BYTES) {
        tell(t, "user", key, "has an invalid password hash and needs a new password");
        op.hash = slice_make(NULL, 0);
    }
    rc = change(t, COMMAND_USER_ADD, &op);
    if (rc == -EINVAL)
        tell(t, "user", key, "cannot be restored: a name can have %d bytes", AUTH_NAME_MAX_BYTES);
    r = reader_make(value);
    while (rc == 0 && wire_next(&r, &f)) {
        if (f.number != 3)
            continue;
        op.role = f.bytes;
        rc = change(t, COMMAND_USER_GRANT_ROLE, &op);
        if (rc == -EINVAL) { /* etcd passes over such a role too */
            tell(t, "user", key, "is restored without a role that does not exist");
            rc = 0;
        }
    }
    return rc;
}

/* The state gets no secret, because each member restores by itself and all must come to the same state. The first leader
 * proposes a secret. It can do so from version 0.4 on, and must not have to wait until every member has started. */
static int take_auth(struct taking *t, struct slice key, struct slice value)
{
    const struct command version = {.kind = COMMAND_CLUSTER_VERSION, .cluster_version = {VERSION_0_4}};
    int rc;

    if (!slice_equal(key, slice_from_str("authEnabled")) || value.len != 1 || value.data[0] != 1)
        return 0;
    rc = change(t, COMMAND_AUTH_ENABLE, &(struct auth_op){0});
    if (rc == -EINVAL)
        tell(t, "user", slice_from_str(AUTH_ROOT), "is missing or lacks the role root, although authentication is enabled");
    return rc == 0 ? store_import_command(t->to, &version) : rc;
}

int users_from_etcd(struct bolt *b, struct store_import *to, const struct users_report *report)
{
    struct taking t = {.to = to, .report = report};
    int rc;

    arena_init(&t.arena);
    rc = each_row(b, "authRoles", &t, take_role);
    if (rc == 0)
        rc = each_row(b, "authUsers", &t, take_user);
    if (rc == 0)
        rc = each_row(b, "auth", &t, take_auth);
    arena_fini(&t.arena);
    return rc;
}

/* ---- to etcd ---- */

static void emit_permission(struct wire_out *o, const struct auth_permission *p)
{
    wire_int(o, 1, p->access);
    wire_bytes(o, 2, p->key);
    wire_bytes(o, 3, p->range_end);
}
WIRE_MESSAGE(permission, const struct auth_permission *)

static void emit_role(struct wire_out *o, const struct auth_role *role)
{
    wire_bytes(o, 1, role->name);
    for (size_t i = 0; i < role->n_permissions; i++)
        field_permission(o, 2, &role->permissions[i]);
}
WIRE_MESSAGE(role, const struct auth_role *)

static void emit_options(struct wire_out *o, const struct auth_user *user)
{
    wire_uint(o, 1, user->no_password);
}
WIRE_MESSAGE(options, const struct auth_user *)

static void emit_user(struct wire_out *o, const struct auth_user *user)
{
    wire_bytes(o, 1, user->name);
    wire_bytes(o, 2, user->hash);
    for (size_t i = 0; i < user->n_roles; i++)
        wire_bytes(o, 3, user->roles[i]);
    field_options(o, 4, user);
}
WIRE_MESSAGE(user, const struct auth_user *)

struct giving {
    struct store_read *r;
    struct bolt_tree *tree;
    struct arena arena;
    struct bytes message;
};

static int give(struct giving *g, struct slice name)
{
    int rc = bytes_status(&g->message);

    if (rc == 0)
        bolt_tree_add(g->tree, name, bytes_slice(&g->message));
    return rc;
}

static int give_user(void *ctx, struct slice name)
{
    struct giving *g = ctx;
    struct auth_user user;
    int rc;

    arena_reset(&g->arena);
    bytes_reset(&g->message);
    rc = store_auth_user(g->r, name, &g->arena, &user);
    if (rc == 0)
        append_user(&user, &g->message);
    return rc == 0 ? give(g, name) : rc;
}

static int give_role(void *ctx, struct slice name)
{
    struct giving *g = ctx;
    struct auth_role role;
    int rc;

    arena_reset(&g->arena);
    bytes_reset(&g->message);
    rc = store_auth_role(g->r, name, &g->arena, &role);
    if (rc == 0)
        append_role(&role, &g->message);
    return rc == 0 ? give(g, name) : rc;
}

static int give_all(struct store_read *r, struct bolt_tree *tree, bool users)
{
    struct giving g = {.r = r, .tree = tree};
    int rc;

    arena_init(&g.arena);
    bytes_init(&g.message);
    rc = users ? store_auth_users(r, give_user, &g) : store_auth_roles(r, give_role, &g);
    arena_fini(&g.arena);
    bytes_fini(&g.message);
    return rc;
}

int users_to_etcd(struct store_read *r, struct bolt_tree *users)
{
    return give_all(r, users, true);
}

int roles_to_etcd(struct store_read *r, struct bolt_tree *roles)
{
    return give_all(r, roles, false);
}

int auth_to_etcd(struct store_read *r, struct bolt_tree *auth)
{
    struct auth_state state;
    uint8_t revision[8], enabled;
    int rc = store_auth_state(r, &state);

    if (rc < 0)
        return rc;
    enabled = state.enabled;
    put_be64(revision, state.revision);
    bolt_tree_add(auth, slice_from_str("authEnabled"), slice_make(&enabled, 1));
    bolt_tree_add(auth, slice_from_str("authRevision"), slice_make(revision, sizeof(revision)));
    return 0;
}
