/* Who may do what, with etcd's rules and in etcd's order:
 *
 *   nobody named          USER_EMPTY, for a command of a client; the cluster's own are not asked
 *   older rights          AUTH_OLD_REVISION: what the client is known by has changed since
 *   the user is gone      PERMISSION_DENIED
 *   the role root         may do everything
 *   anybody else          what the permissions of all his roles cover together
 *
 * A transaction is checked in both branches, taken or not, with those nested in it; what a lease holds counts as
 * written by whoever
 * attaches a key to it or revokes it. A file is its key; a directory stands for everything that may be below it. */
#include "store/auth_check.h"

#include <errno.h>

#include "store/auth_rights.h"
#include "store/lease.h"
#include "store/stage.h"

struct asking {
    struct snap *snap;
    const struct auth_caller *caller;
    struct arena *arena;
    struct auth_state state;
    struct auth_rights *rights; /* NULL until they are needed */
    bool free;                  /* nothing is checked */
};

static int begin(struct asking *q, struct snap *snap, const struct auth_caller *caller, struct arena *arena)
{
    int rc;

    *q = (struct asking){.snap = snap, .caller = caller, .arena = arena, .free = true};
    if (caller->user.len == 0 && caller->revision == 0)
        return 0;
    rc = auth_row_get_state(snap, &q->state);
    if (rc == 0)
        q->free = !q->state.enabled;
    return rc;
}

/* OK: q->rights are there. */
static int find_user(struct asking *q, uint16_t *ret_status)
{
    int rc;

    if (q->caller->user.len == 0) {
        *ret_status = STATUS_USER_EMPTY;
        return 0;
    }
    if (q->rights != NULL)
        return 0;
    rc = auth_rights_load(q->snap, q->caller->user, q->arena, &q->rights);
    if (rc != -ENOENT)
        return rc;
    *ret_status = STATUS_PERMISSION_DENIED;
    return 0;
}

static int ask(struct asking *q, int access, struct slice key, struct slice end, uint16_t *ret_status)
{
    int rc;

    if (q->free || *ret_status != STATUS_OK)
        return 0;
    if (q->caller->user.len != 0 && q->caller->revision < q->state.revision) {
        *ret_status = STATUS_AUTH_OLD_REVISION;
        return 0;
    }
    rc = find_user(q, ret_status);
    if (rc == 0 && *ret_status == STATUS_OK && !auth_rights_allow(q->rights, access, key, end))
        *ret_status = STATUS_PERMISSION_DENIED;
    return rc;
}

static int ask_admin(struct asking *q, uint16_t *ret_status)
{
    int rc = q->free ? 0 : find_user(q, ret_status);

    if (rc == 0 && !q->free && *ret_status == STATUS_OK && !auth_rights_are_root(q->rights))
        *ret_status = STATUS_PERMISSION_DENIED;
    return rc;
}

/* ---- leases ---- */

struct lease_asking {
    struct asking *q;
    int access;
    uint16_t status;
};

static int ask_lease_key(void *ctx, struct slice key)
{
    struct lease_asking *l = ctx;
    int rc = ask(l->q, l->access, key, slice_make(NULL, 0), &l->status);

    return rc < 0 ? rc : l->status != STATUS_OK;
}

/* A lease of locks or of staged content is for its owner and for root. One that was granted below cluster version 0.4 has no
 * owner. It counts as the cluster's while it holds such things, except in the commands of the mount that uses it (by_mount). */
static int ask_lease_owner(struct asking *q, int64_t id, bool by_mount, uint16_t *ret_status)
{
    struct lease_info lease;
    bool foreign = false;
    int rc;

    if (q->free || id == 0 || *ret_status != STATUS_OK || !snap_cluster_reached(q->snap, VERSION_0_4))
        return 0;
    rc = lease_get(q->snap, id, &lease);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    if (lease.owned)
        foreign = lease.owner.len == 0 || !slice_equal(lease.owner, q->caller->user);
    else if (!by_mount)
        rc = lease_holds_files(q->snap, id, &foreign);
    return rc == 0 && foreign ? ask_admin(q, ret_status) : rc;
}

static int ask_lease(struct asking *q, int access, int64_t lease, uint16_t *ret_status)
{
    struct lease_asking l = {q, access, STATUS_OK};
    uint16_t admin = STATUS_OK;
    int rc;

    if (q->free || lease == 0 || *ret_status != STATUS_OK)
        return 0;
    rc = ask_admin(q, &admin);
    if (rc < 0 || admin == STATUS_OK)
        return rc;
    rc = ask_lease_owner(q, lease, false, &l.status);
    if (rc == 0 && l.status == STATUS_OK)
        rc = lease_keys_each(q->snap, lease, ask_lease_key, &l);
    *ret_status = l.status;
    return rc;
}

/* ---- keys ---- */

static int ask_put(struct asking *q, const struct op_put *op, uint16_t *ret_status)
{
    const struct slice none = {NULL, 0};
    int rc = ask(q, AUTH_WRITE, op->key, none, ret_status);

    if (rc == 0)
        rc = ask_lease(q, AUTH_WRITE, op->lease, ret_status);
    if (rc == 0 && (op->mode & PUT_STAGED) != 0)
        rc = ask_lease_owner(q, stage_lease_of(op->value), false, ret_status);
    return rc == 0 && op->prev_kv ? ask(q, AUTH_READ, op->key, none, ret_status) : rc;
}

static int ask_delete(struct asking *q, const struct op_delete *op, uint16_t *ret_status)
{
    int rc = ask(q, AUTH_WRITE, op->key, op->range_end, ret_status);

    return rc == 0 && op->prev_kv ? ask(q, AUTH_READ, op->key, op->range_end, ret_status) : rc;
}

static int ask_txn(struct asking *q, const struct txn *txn, unsigned depth, uint16_t *ret_status);

static int ask_ops(struct asking *q, const struct op *ops, size_t n, unsigned depth, uint16_t *ret_status)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && *ret_status == STATUS_OK && i < n; i++) {
        switch (ops[i].kind) {
        case OP_RANGE:
            rc = ask(q, AUTH_READ, ops[i].range.key, ops[i].range.range_end, ret_status);
            break;
        case OP_PUT:
            rc = ask_put(q, &ops[i].put, ret_status);
            break;
        case OP_DELETE:
            rc = ask_delete(q, &ops[i].del, ret_status);
            break;
        case OP_TXN:
            if (ops[i].txn == NULL || depth >= TXN_MAX_DEPTH)
                *ret_status = STATUS_TOO_MANY_OPS;
            else
                rc = ask_txn(q, ops[i].txn, depth + 1, ret_status);
            break;
        }
    }
    return rc;
}

static int ask_txn(struct asking *q, const struct txn *txn, unsigned depth, uint16_t *ret_status)
{
    int rc = 0;

    if (q->free)
        return 0;
    for (size_t i = 0; rc == 0 && i < txn->n_compares; i++)
        rc = ask(q, AUTH_READ, txn->compares[i].key, txn->compares[i].range_end, ret_status);
    if (rc == 0)
        rc = ask_ops(q, txn->success, txn->n_success, depth, ret_status);
    return rc == 0 ? ask_ops(q, txn->failure, txn->n_failure, depth, ret_status) : rc;
}

/* ---- files ---- */

/* Everything that may be below a path: from "path/" to "path0"; the root's is from "/" to "0". */
static int below(struct asking *q, struct slice path, struct slice *ret_key, struct slice *ret_end)
{
    const struct slice normal = view_is_root(path) ? slice_make(NULL, 0) : path;
    uint8_t *bytes = arena_alloc(q->arena, 2 * normal.len + 2);

    if (bytes == NULL)
        return -ENOMEM;
    if (normal.len > 0) {
        memcpy(bytes, normal.data, normal.len);
        memcpy(bytes + normal.len + 1, normal.data, normal.len);
    }
    bytes[normal.len] = '/';
    bytes[2 * normal.len + 1] = '/' + 1;
    *ret_key = slice_make(bytes, normal.len + 1);
    *ret_end = slice_make(bytes + normal.len + 1, normal.len + 1);
    return 0;
}

/* A directory belongs to whoever may do that with all that is below it, or with the key of its name. */
static int ask_directory(struct asking *q, int access, struct slice path, uint16_t *ret_status)
{
    uint16_t status = STATUS_OK;
    struct slice key, end;
    int rc = below(q, path, &key, &end);

    if (rc == 0)
        rc = ask(q, access, key, end, &status);
    if (rc == 0 && status == STATUS_PERMISSION_DENIED && path.len > 0) {
        status = STATUS_OK;
        rc = ask(q, access, path, slice_make(NULL, 0), &status);
    }
    if (*ret_status == STATUS_OK)
        *ret_status = status;
    return rc;
}

/* What has the name, with all that moves with it. whole: the directory with everything below it. */
static int ask_path(struct asking *q, int access, struct slice path, bool whole, uint16_t *ret_status)
{
    struct slice key, end;
    int is_dir = view_is_dir(q->snap, path), rc;

    if (is_dir < 0)
        return is_dir;
    if (is_dir == 0)
        return ask(q, access, path, slice_make(NULL, 0), ret_status);
    if (!whole)
        return ask_directory(q, access, path, ret_status);
    rc = below(q, path, &key, &end);
    return rc == 0 ? ask(q, access, key, end, ret_status) : rc;
}

/* What moves is read at its old place and can be read at the new one by others: so both rights are needed there. */
static int ask_rename(struct asking *q, const struct file_op *op, uint16_t *ret_status)
{
    const int is_dir = view_is_dir(q->snap, op->path);
    struct slice key, end;
    int rc = is_dir < 0 ? is_dir : ask_path(q, AUTH_WRITE, op->path, true, ret_status);

    if (rc == 0)
        rc = ask_path(q, AUTH_READ, op->path, true, ret_status);
    if (rc == 0)
        rc = ask_path(q, AUTH_WRITE, op->path2, true, ret_status);
    if (rc == 0 && (op->flags & FILE_EXCHANGE) != 0)
        rc = ask_path(q, AUTH_READ, op->path2, true, ret_status);
    if (rc == 0 && is_dir > 0) {
        rc = below(q, op->path2, &key, &end);
        if (rc == 0)
            rc = ask(q, AUTH_WRITE, key, end, ret_status);
    }
    return rc;
}

static int ask_file(struct asking *q, uint16_t kind, const struct file_op *op, uint16_t *ret_status)
{
    if (q->free)
        return 0;
    switch (kind) {
    case COMMAND_FILE_MKDIR:
        return ask_directory(q, AUTH_WRITE, op->path, ret_status);
    case COMMAND_FILE_RENAME:
        return ask_rename(q, op, ret_status);
    default:
        return ask_path(q, AUTH_WRITE, op->path, false, ret_status);
    }
}

/* ---- commands ---- */

/* A lock is of an inode, which has no name here: the mount has checked it, under rights that must still hold. */
static int ask_lock(struct asking *q, uint16_t *ret_status)
{
    if (!q->free && q->caller->user.len != 0 && q->caller->revision < q->state.revision) {
        *ret_status = STATUS_AUTH_OLD_REVISION;
        return 0;
    }
    return q->free ? 0 : find_user(q, ret_status);
}

int apply_check_caller(struct apply *a, uint16_t *ret_status)
{
    const struct command *cmd = a->cmd;
    const struct auth_caller caller = {cmd->user, cmd->auth_revision};
    struct asking q;
    int rc = begin(&q, a->snap, &caller, a->arena);

    if (rc < 0 || q.free)
        return rc;
    switch (cmd->kind) {
    case COMMAND_PUT:
        return ask_put(&q, &cmd->put, ret_status);
    case COMMAND_DELETE_RANGE:
        return ask_delete(&q, &cmd->del, ret_status);
    case COMMAND_TXN:
    case COMMAND_FILE_TXN:
        return ask_txn(&q, &cmd->txn, 1, ret_status);
    case COMMAND_LEASE_GRANT:
        return find_user(&q, ret_status);
    case COMMAND_LEASE_REVOKE:
        rc = find_user(&q, ret_status);
        return rc == 0 ? ask_lease(&q, AUTH_WRITE, cmd->lease.id, ret_status) : rc;
    case COMMAND_FILE_LOCK:
    case COMMAND_FILE_UNLOCK:
    case COMMAND_FILE_LOCK_CANCEL:
        rc = ask_lock(&q, ret_status);
        return rc == 0 ? ask_lease_owner(&q, cmd->lock.lease, true, ret_status) : rc;
    case COMMAND_FILE_WRITE:
        rc = ask_file(&q, cmd->kind, &cmd->file, ret_status);
        if (rc < 0 || (cmd->file.flags & PUT_STAGED) == 0)
            return rc;
        return ask_lease_owner(&q, stage_lease_of(cmd->file.value), true, ret_status);
    }
    if (cmd->kind >= COMMAND_FILE_WRITE && cmd->kind <= COMMAND_FILE_REMOVEXATTR)
        return ask_file(&q, cmd->kind, &cmd->file, ret_status);
    return ask_admin(&q, ret_status);
}

/* ---- reads ---- */

enum question { QUESTION_RANGE, QUESTION_TXN, QUESTION_LEASE, QUESTION_LEASE_OWNER, QUESTION_ADMIN, QUESTION_ANYBODY };

struct details {
    int access;
    struct slice key, end;
    const struct txn *txn;
    int64_t lease;
};

static int answer(struct store_read *r, const struct auth_caller *caller, enum question question, const struct details *d,
                  uint16_t *ret_status)
{
    uint16_t status = STATUS_OK;
    struct arena arena;
    struct asking q;
    int rc;

    arena_init(&arena);
    rc = begin(&q, &r->snap, caller, &arena);
    if (rc == 0 && !q.free) {
        switch (question) {
        case QUESTION_RANGE:
            rc = ask(&q, d->access, d->key, d->end, &status);
            break;
        case QUESTION_TXN:
            rc = ask_txn(&q, d->txn, 1, &status);
            break;
        case QUESTION_LEASE:
            rc = ask_lease(&q, d->access, d->lease, &status);
            break;
        case QUESTION_LEASE_OWNER:
            rc = ask_lease_owner(&q, d->lease, false, &status);
            break;
        case QUESTION_ADMIN:
            rc = ask_admin(&q, &status);
            break;
        case QUESTION_ANYBODY:
            rc = find_user(&q, &status);
            break;
        }
    }
    arena_fini(&arena);
    if (rc == 0)
        *ret_status = status;
    return rc;
}

int store_auth_range(struct store_read *r, const struct auth_caller *caller, int access, struct slice key,
                     struct slice range_end, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_RANGE, &(struct details){.access = access, .key = key, .end = range_end}, ret_status);
}

int store_auth_txn(struct store_read *r, const struct auth_caller *caller, const struct txn *txn, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_TXN, &(struct details){.txn = txn}, ret_status);
}

int store_auth_lease(struct store_read *r, const struct auth_caller *caller, int access, int64_t lease, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_LEASE, &(struct details){.access = access, .lease = lease}, ret_status);
}

int store_auth_lease_owner(struct store_read *r, const struct auth_caller *caller, int64_t lease, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_LEASE_OWNER, &(struct details){.lease = lease}, ret_status);
}

int store_auth_admin(struct store_read *r, const struct auth_caller *caller, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_ADMIN, &(struct details){0}, ret_status);
}

int store_auth_anybody(struct store_read *r, const struct auth_caller *caller, uint16_t *ret_status)
{
    return answer(r, caller, QUESTION_ANYBODY, &(struct details){0}, ret_status);
}
