/* auth.h - users, roles and who may do what: what a front end reads of them.
 *
 * Process: any.
 * Thread:  that of the store_read.
 * Errors:  negative errno; -ENOENT: no such user or role. What a caller may not do is a status: USER_EMPTY,
 *          PERMISSION_DENIED, AUTH_OLD_REVISION.
 * Memory:  what is read stands in the caller's arena.
 * Units:   revisions here are those of users and roles (etcd's "auth revision"), not the key space's.
 *
 * The rules are etcd's. Commands are checked against them when they are applied (store/auth_check.c); what only
 * reads is checked
 * by the front end with the functions below, in the snapshot that it reads from. */
#ifndef STORE_AUTH_H
#define STORE_AUTH_H

#include "store/store.h"

#define AUTH_ROOT "root" /* the user, and the role that may do everything */
#define AUTH_SECRET_MAX_BYTES 64

struct auth_state {
    bool enabled;
    uint64_t revision;   /* 1 at first, one more for each change */
    uint8_t secret[AUTH_SECRET_MAX_BYTES]; /* that tokens are signed with, since authentication was enabled */
    size_t secret_len;   /* 0 while enabled: the leader is about to propose a secret */
};

struct auth_user {
    struct slice name, hash; /* of the password; empty: nobody knows one */
    bool no_password;
    uint64_t stamp;      /* the revision at which the user was added or got the password: older tokens are void */
    uint64_t added;      /* the revision at which the user was added; 0: before the cluster reached version 0.4 */
    struct slice *roles; /* ascending */
    size_t n_roles;
};

struct auth_role {
    struct slice name;
    struct auth_permission *permissions; /* by key */
    size_t n_permissions;
};

/* Whether the permission has a known type and covers at least one key. */
bool auth_permission_is_valid(const struct auth_permission *p);

int store_auth_state(struct store_read *r, struct auth_state *ret_state);
int store_auth_user(struct store_read *r, struct slice name, struct arena *arena, struct auth_user *ret_user);
int store_auth_role(struct store_read *r, struct slice name, struct arena *arena, struct auth_role *ret_role);
typedef int (*store_auth_name_fn)(void *ctx, struct slice name); /* ascending; 1 stops */
int store_auth_users(struct store_read *r, store_auth_name_fn emit, void *ctx);
int store_auth_roles(struct store_read *r, store_auth_name_fn emit, void *ctx);

/* *ret_status: whether the caller may do that. access: AUTH_READ or AUTH_WRITE. Without authentication everybody may. */
int store_auth_range(struct store_read *r, const struct auth_caller *caller, int access, struct slice key,
                     struct slice range_end, uint16_t *ret_status);
int store_auth_txn(struct store_read *r, const struct auth_caller *caller, const struct txn *txn, uint16_t *ret_status);
/* Whether the caller may know of the lease: it has no owner, or the caller is its owner or has the role root. */
int store_auth_lease_owner(struct store_read *r, const struct auth_caller *caller, int64_t lease, uint16_t *ret_status);
/* The same, and the access to all keys that hang on the lease. */
int store_auth_lease(struct store_read *r, const struct auth_caller *caller, int access, int64_t lease, uint16_t *ret_status);
int store_auth_admin(struct store_read *r, const struct auth_caller *caller, uint16_t *ret_status);
/* Any user at all. */
int store_auth_anybody(struct store_read *r, const struct auth_caller *caller, uint16_t *ret_status);

/* What one user may do, for many questions in a row: until the state's revision is another one, or a member comes back with
 * another store. NULL is never valid. */
struct auth_rights;
/* -ENOENT: no such user. */
int store_auth_rights(struct store_read *r, struct slice user, struct arena *arena, struct auth_rights **ret_rights);
bool auth_rights_are_root(const struct auth_rights *rights);
uint64_t auth_rights_stamp(const struct auth_rights *rights); /* the user's */
uint64_t auth_rights_added(const struct auth_rights *rights); /* tells the user from an earlier one of the same name */
bool auth_rights_allow(const struct auth_rights *rights, int access, struct slice key, struct slice range_end);
/* Whether any key from `key` to `range_end` may be read: what has such a key below it may be seen. */
bool auth_rights_touch(const struct auth_rights *rights, int access, struct slice key, struct slice range_end);

#endif
