/* The commands that change users, roles and permissions, with etcd's answers. Each that changes something raises the revision of
 * authentication; enabling alone does not, as in etcd. */
#include "store/auth_check.h"

#include <errno.h>

#include "store/auth_row.h"

struct change_auth {
    struct apply *a;
    const struct auth_op *op;
    struct auth_state state;
    uint16_t status;
};

static bool is_root(struct slice name)
{
    return slice_equal(name, slice_from_str(AUTH_ROOT));
}

/* A row that would get too long is refused; nothing has been written. */
static int settle(struct change_auth *c, int rc)
{
    if (rc == -E2BIG) {
        c->status = STATUS_TOO_LARGE;
        return 0;
    }
    if (rc < 0)
        return rc;
    c->state.revision++;
    return auth_row_put_state(c->a->b, &c->state);
}

static int find_user(struct change_auth *c, struct auth_user *ret_user)
{
    int rc = auth_row_get_user(c->a->snap, c->op->user, c->a->arena, ret_user);

    if (rc == -ENOENT)
        c->status = STATUS_USER_NOT_FOUND;
    return rc == -ENOENT ? 0 : rc;
}

static int find_role(struct change_auth *c, struct auth_role *ret_role)
{
    int rc = auth_row_get_role(c->a->snap, c->op->role, c->a->arena, ret_role);

    if (rc == -ENOENT)
        c->status = STATUS_ROLE_NOT_FOUND;
    return rc == -ENOENT ? 0 : rc;
}

/* ---- on and off ---- */

static int enable(struct change_auth *c)
{
    struct auth_user root;
    int rc;

    if (c->state.enabled)
        return 0;
    rc = auth_row_get_user(c->a->snap, slice_from_str(AUTH_ROOT), c->a->arena, &root);
    if (rc == -ENOENT) {
        c->status = STATUS_ROOT_USER_NOT_FOUND;
        return 0;
    }
    if (rc < 0)
        return rc;
    if (!auth_row_has_role(&root, slice_from_str(AUTH_ROOT))) {
        c->status = STATUS_ROOT_ROLE_NOT_GRANTED;
        return 0;
    }
    c->state.enabled = true;
    c->state.secret_len = c->op->secret.len;
    if (c->op->secret.len > 0)
        memcpy(c->state.secret, c->op->secret.data, c->op->secret.len);
    return auth_row_put_state(c->a->b, &c->state);
}

static int disable(struct change_auth *c)
{
    if (!c->state.enabled)
        return 0;
    c->state.enabled = false;
    c->state.secret_len = 0; /* no token outlives it */
    return settle(c, 0);
}

/* The revision of users and roles stays, because JSON web tokens carry it and do not depend on the secret. */
static int replace_secret(struct change_auth *c)
{
    if (!c->state.enabled) {
        c->status = STATUS_AUTH_NOT_ENABLED;
        return 0;
    }
    c->state.secret_len = c->op->secret.len;
    if (c->op->secret.len > 0)
        memcpy(c->state.secret, c->op->secret.data, c->op->secret.len);
    return auth_row_put_state(c->a->b, &c->state);
}

int auth_drop_secret(struct store_batch *b)
{
    struct auth_state state;
    int rc = auth_row_get_state(&b->snap, &state);

    if (rc < 0 || state.secret_len == 0)
        return rc;
    state.secret_len = 0;
    return auth_row_put_state(b, &state);
}

/* ---- users ---- */

static int add_user(struct change_auth *c)
{
    struct auth_user user;
    int rc = auth_row_get_user(c->a->snap, c->op->user, c->a->arena, &user);

    if (rc == 0)
        c->status = STATUS_USER_EXISTS;
    if (rc != -ENOENT)
        return rc;
    user = (struct auth_user){.name = c->op->user,
                              .hash = c->op->no_password ? slice_make(NULL, 0) : c->op->hash,
                              .no_password = c->op->no_password,
                              .stamp = c->state.revision + 1};
    if (snap_cluster_reached(c->a->snap, VERSION_0_4))
        user.added = user.stamp;
    return settle(c, auth_row_put_user(c->a->b, &user));
}

static int delete_user(struct change_auth *c)
{
    struct auth_user user;
    int rc;

    if (c->state.enabled && is_root(c->op->user)) {
        c->status = STATUS_AUTH_INVALID_CHANGE;
        return 0;
    }
    rc = find_user(c, &user);
    return rc == 0 && c->status == STATUS_OK ? settle(c, auth_row_delete_user(c->a->b, user.name)) : rc;
}

static int change_password(struct change_auth *c)
{
    struct auth_user user;
    int rc = find_user(c, &user);

    if (rc < 0 || c->status != STATUS_OK)
        return rc;
    if (!user.no_password)
        user.hash = c->op->hash;
    user.stamp = c->state.revision + 1;
    return settle(c, auth_row_put_user(c->a->b, &user));
}

static int grant_role(struct change_auth *c)
{
    struct auth_user user;
    struct auth_role role;
    size_t at;
    int rc = find_user(c, &user);

    if (rc == 0 && c->status == STATUS_OK && !is_root(c->op->role)) /* that role need not be there */
        rc = find_role(c, &role);
    if (rc < 0 || c->status != STATUS_OK || auth_row_has_role(&user, c->op->role))
        return rc;
    for (at = user.n_roles++; at > 0 && slice_cmp(user.roles[at - 1], c->op->role) > 0; at--)
        user.roles[at] = user.roles[at - 1];
    user.roles[at] = c->op->role;
    return settle(c, auth_row_put_user(c->a->b, &user));
}

static bool drop_role(struct auth_user *user, struct slice role)
{
    size_t left = 0;

    for (size_t i = 0; i < user->n_roles; i++)
        if (!slice_equal(user->roles[i], role))
            user->roles[left++] = user->roles[i];
    if (left == user->n_roles)
        return false;
    user->n_roles = left;
    return true;
}

static int revoke_role(struct change_auth *c)
{
    struct auth_user user;
    int rc;

    if (c->state.enabled && is_root(c->op->user) && is_root(c->op->role)) {
        c->status = STATUS_AUTH_INVALID_CHANGE;
        return 0;
    }
    rc = find_user(c, &user);
    if (rc < 0 || c->status != STATUS_OK)
        return rc;
    if (!drop_role(&user, c->op->role)) {
        c->status = STATUS_ROLE_NOT_GRANTED;
        return 0;
    }
    return settle(c, auth_row_put_user(c->a->b, &user));
}

/* ---- roles ---- */

static int add_role(struct change_auth *c)
{
    struct auth_role role;
    int rc = auth_row_get_role(c->a->snap, c->op->role, c->a->arena, &role);

    if (rc == 0)
        c->status = STATUS_ROLE_EXISTS;
    if (rc != -ENOENT)
        return rc;
    role = (struct auth_role){.name = c->op->role};
    return settle(c, auth_row_put_role(c->a->b, &role));
}

struct holders {
    struct change_auth *c;
    struct held {
        struct held *next;
        struct auth_user user;
    } *first;
};

static int find_holder(void *ctx, struct slice name)
{
    struct holders *h = ctx;
    struct arena *arena = h->c->a->arena;
    struct held *held = arena_alloc(arena, sizeof(*held));
    struct slice copy;
    int rc = held != NULL ? arena_copy(arena, name, &copy) : -ENOMEM;

    if (rc == 0)
        rc = auth_row_get_user(h->c->a->snap, copy, arena, &held->user);
    if (rc == 0 && drop_role(&held->user, h->c->op->role)) {
        held->next = h->first;
        h->first = held;
    }
    return rc == -ENOENT ? -EUCLEAN : rc;
}

static int delete_role(struct change_auth *c)
{
    struct holders holders = {.c = c};
    struct auth_role role;
    int rc;

    if (c->state.enabled && is_root(c->op->role)) {
        c->status = STATUS_AUTH_INVALID_CHANGE;
        return 0;
    }
    rc = find_role(c, &role);
    if (rc < 0 || c->status != STATUS_OK)
        return rc;
    rc = auth_row_each_name(c->a->snap, c->a->snap->store->users, find_holder, &holders);
    for (struct held *h = holders.first; rc == 0 && h != NULL; h = h->next)
        rc = auth_row_put_user(c->a->b, &h->user);
    return rc == 0 ? settle(c, auth_row_delete_role(c->a->b, c->op->role)) : rc;
}

/* ---- permissions ---- */

bool auth_permission_is_valid(const struct auth_permission *p)
{
    if (p->key.len == 0 || p->access < AUTH_READ || p->access > AUTH_READWRITE)
        return false;
    return p->range_end.len == 0 || (p->range_end.len == 1 && p->range_end.data[0] == 0) ||
           slice_cmp(p->key, p->range_end) < 0;
}

static int grant_permission(struct change_auth *c)
{
    const struct auth_permission *p = &c->op->permission;
    struct auth_role role;
    size_t at = 0;
    int rc;

    if (!auth_permission_is_valid(p)) {
        c->status = STATUS_AUTH_INVALID_CHANGE;
        return 0;
    }
    rc = find_role(c, &role);
    if (rc < 0 || c->status != STATUS_OK)
        return rc;
    while (at < role.n_permissions &&
           !(slice_equal(role.permissions[at].key, p->key) && slice_equal(role.permissions[at].range_end, p->range_end)))
        at++;
    if (at == role.n_permissions) {
        for (role.n_permissions++; at > 0 && slice_cmp(role.permissions[at - 1].key, p->key) > 0; at--)
            role.permissions[at] = role.permissions[at - 1];
    }
    role.permissions[at] = *p;
    return settle(c, auth_row_put_role(c->a->b, &role));
}

static int revoke_permission(struct change_auth *c)
{
    const struct auth_permission *p = &c->op->permission;
    struct auth_role role;
    size_t left = 0;
    int rc = find_role(c, &role);

    if (rc < 0 || c->status != STATUS_OK)
        return rc;
    for (size_t i = 0; i < role.n_permissions; i++)
        if (!slice_equal(role.permissions[i].key, p->key) || !slice_equal(role.permissions[i].range_end, p->range_end))
            role.permissions[left++] = role.permissions[i];
    if (left == role.n_permissions) {
        c->status = STATUS_PERMISSION_NOT_GRANTED;
        return 0;
    }
    role.n_permissions = left;
    return settle(c, auth_row_put_role(c->a->b, &role));
}

/* ---- all ---- */

static int run(struct change_auth *c)
{
    switch (c->a->cmd->kind) {
    case COMMAND_AUTH_ENABLE:
        return enable(c);
    case COMMAND_AUTH_DISABLE:
        return disable(c);
    case COMMAND_AUTH_SECRET:
        return replace_secret(c);
    case COMMAND_USER_ADD:
        return add_user(c);
    case COMMAND_USER_DELETE:
        return delete_user(c);
    case COMMAND_USER_PASSWORD:
        return change_password(c);
    case COMMAND_USER_GRANT_ROLE:
        return grant_role(c);
    case COMMAND_USER_REVOKE_ROLE:
        return revoke_role(c);
    case COMMAND_ROLE_ADD:
        return add_role(c);
    case COMMAND_ROLE_DELETE:
        return delete_role(c);
    case COMMAND_ROLE_GRANT:
        return grant_permission(c);
    default:
        return revoke_permission(c);
    }
}

/* What the proposer has checked already (command_check), once more before it is kept. */
static uint16_t check_shape(uint16_t kind, const struct auth_op *op)
{
    if (kind == COMMAND_USER_ADD && op->user.len == 0)
        return STATUS_USER_EMPTY;
    if (kind == COMMAND_ROLE_ADD && op->role.len == 0)
        return STATUS_ROLE_EMPTY;
    if (op->user.len > AUTH_NAME_MAX_BYTES || op->role.len > AUTH_NAME_MAX_BYTES)
        return STATUS_NAME_TOO_LONG;
    return op->hash.len > AUTH_HASH_MAX_BYTES || op->secret.len > AUTH_SECRET_MAX_BYTES ? STATUS_INVALID_REQUEST : STATUS_OK;
}

int apply_auth(struct apply *a, struct result *result)
{
    struct change_auth c = {.a = a, .op = &a->cmd->auth, .status = check_shape(a->cmd->kind, &a->cmd->auth)};
    int rc = c.status == STATUS_OK ? auth_row_get_state(a->snap, &c.state) : 0;

    if (rc == 0 && c.status == STATUS_OK)
        rc = run(&c);
    result->status = c.status;
    return rc;
}
