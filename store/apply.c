#include "store/apply.h"

#include <errno.h>
#include <sys/stat.h>

#include "store/alarm.h"
#include "store/answer.h"
#include "store/auth_check.h"
#include "store/compact.h"
#include "store/digest.h"
#include "store/dir_time.h"
#include "store/lease.h"
#include "store/link.h"
#include "store/lock.h"
#include "store/member.h"
#include "store/old_xattrs.h"
#include "store/protect.h"
#include "store/stage.h"
#include "store/usage.h"
#include "store/xattr.h"

/* ---- put and delete ---- */

/* clientv3 wrote over a file: its owner and mode stay; over a symbolic link, FIFO or socket: a new regular file,
 * which must not share the old node's identity, since a node never changes its type. */
static struct attrs attrs_after_put(const struct apply *a, const struct node *prev)
{
    struct attrs attrs = prev->attrs;

    if (attrs.has == 0)
        return attrs;
    if ((attrs.has & ATTR_MODE) != 0 && (attrs.mode & S_IFMT) != S_IFREG && (attrs.mode & S_IFMT) != 0) {
        attrs.mode = S_IFREG | 0644;
        attrs.has |= ATTR_INO;
        attrs.ino = view_derived_ino(a->next);
    }
    attrs.has |= ATTR_MTIME;
    attrs.mtime_ns = a->cmd->time_ns;
    return attrs;
}

static uint32_t type_of(const struct attrs *attrs)
{
    uint32_t type = (attrs->has & ATTR_MODE) != 0 ? attrs->mode & S_IFMT : 0;

    return type != 0 ? type : S_IFREG;
}

/* A put that says what the node is. Of the same type it stays the same node, with the bits beyond permissions that it has; but a
 * link never changes its target, another one takes its place. */
static void set_mode(const struct apply *a, const struct op_put *op, const struct node *prev, struct change *change)
{
    const uint32_t mode = op->mode & ~PUT_STAGED;
    static const struct attrs none;
    const bool same = prev != NULL && type_of(&prev->attrs) == (mode & S_IFMT) &&
                      (op->ignore_value || (mode & S_IFMT) != S_IFLNK);
    struct attrs *attrs = &change->attrs;

    *attrs = prev != NULL ? prev->attrs : none;
    attrs->mode = mode | (same && (attrs->has & ATTR_MODE) != 0 ? attrs->mode & 07000u : 0);
    attrs->has |= ATTR_MODE;
    if (prev != NULL && !same) {
        attrs->has |= ATTR_INO;
        attrs->ino = view_derived_ino(a->next);
    }
    if (same && op->ignore_value) {
        change->kind = EVENT_ATTR;
        attrs->mtime_ns = (attrs->has & ATTR_MTIME) != 0 ? attrs->mtime_ns : prev->time_ns;
    } else {
        attrs->mtime_ns = a->cmd->time_ns;
    }
    attrs->has |= ATTR_MTIME;
}

/* clientv3 knows no links: the key that it writes parts from the other names. */
static int part_from_links(struct apply *a, const struct node *prev, struct attrs *attrs)
{
    uint64_t count;
    int rc = link_count(a->snap, view_ino(prev), &count);

    if (rc == 0 && count > 1) {
        attrs->has |= ATTR_INO;
        attrs->ino = view_derived_ino(a->next);
    }
    return rc;
}

uint16_t apply_check_put_shape(const struct op_put *op)
{
    if (op->key.len == 0)
        return STATUS_EMPTY_KEY;
    if (op->key.len > KEY_MAX_BYTES || op->value.len > FILE_MAX_BYTES)
        return STATUS_TOO_LARGE;
    if (op->ignore_value && op->value.len != 0)
        return STATUS_VALUE_PROVIDED;
    if (op->ignore_lease && op->lease != 0)
        return STATUS_LEASE_PROVIDED;
    return op_put_mode_is_proper(op) ? STATUS_OK : STATUS_INVALID_REQUEST;
}

int apply_check_put(struct apply *a, const struct op_put *op, uint16_t *ret_status)
{
    struct node node;
    int rc = 0;

    *ret_status = apply_check_put_shape(op);
    if (*ret_status == STATUS_OK)
        *ret_status = protect_check(a, op);
    if (*ret_status != STATUS_OK)
        return 0;
    if (op->ignore_value || op->ignore_lease) {
        rc = range_get(a->snap, op->key, &node);
        if (rc == -ENOENT)
            *ret_status = STATUS_KEY_NOT_FOUND;
        else if (rc < 0)
            return rc;
        rc = 0;
    }
    if (*ret_status == STATUS_OK && op->lease != 0)
        rc = lease_check(a->snap, op->lease, ret_status);
    if (rc == 0 && *ret_status == STATUS_OK && (op->mode & (PUT_STAGE | PUT_STAGED)) != 0)
        return stage_check(a, op, ret_status);
    return rc;
}

static int keep_prev_kv(struct apply *a, struct slice key, const struct node *prev, struct kv **ret_kv)
{
    struct kv *kv = arena_alloc(a->arena, sizeof(*kv));
    int rc;

    if (kv == NULL)
        return -ENOMEM;
    rc = range_prev_kv(a->snap, key, prev, a->arena, kv);
    if (rc == 0)
        *ret_kv = kv;
    return rc;
}

int apply_put(struct apply *a, const struct op_put *op, struct op_result *ret_result)
{
    struct change change = {.kind = EVENT_PUT, .lease = op->lease};
    struct op_result result = {.kind = OP_PUT};
    struct node prev;
    bool exists;
    int rc;

    if (op->mode == PUT_STAGE) {
        *ret_result = result;
        return stage_keep(a, op);
    }
    rc = range_get(a->snap, op->key, &prev);
    exists = rc == 0;
    if (rc < 0 && rc != -ENOENT)
        return rc;
    rc = 0;
    if ((op->mode & S_IFMT) == S_IFDIR) {
        *ret_result = result;
        return op->protection.len != 0 ? protect_put_dir(a, op) : apply_put_dir(a, op->key, op->mode);
    }
    if (exists && op->prev_kv)
        rc = keep_prev_kv(a, op->key, &prev, &result.put.prev_kv);
    if (rc == 0 && exists && op->ignore_value) {
        rc = apply_keep_value(a, &prev, &change);
    } else if (rc == 0 && (op->mode & PUT_STAGED) != 0) {
        rc = stage_take(a, op->value, &change);
    } else {
        change.value = op->value;
        change.value_len = op->value.len;
    }
    if (exists) {
        change.attrs = attrs_after_put(a, &prev);
        if (op->ignore_lease)
            change.lease = prev.lease;
    }
    if ((op->mode & ~PUT_STAGED) != 0)
        set_mode(a, op, exists ? &prev : NULL, &change);
    if (rc == 0 && !exists && (op->mode & ~PUT_STAGED) != 0)
        rc = apply_replace_dir(a, op->key);
    if (rc == 0 && exists)
        rc = part_from_links(a, &prev, &change.attrs);
    if (rc == 0)
        rc = protect_put_key(a, op, exists ? &prev : NULL, &change);
    if (rc == 0)
        *ret_result = result;
    return rc;
}

/* Seeks anew after each key: an iterator does not stand a write to its table. */
static int delete_keys(struct apply *a, const struct interval *interval, bool want_kvs, struct op_result *result)
{
    struct tree keys = snap_keys(a->snap);
    struct tree_iter it;
    struct bytes at;
    size_t cap = 0;
    int rc;

    bytes_init(&at);
    bytes_append(&at, interval->key);
    tree_iter_init(&it, &keys);
    for (rc = bytes_status(&at); rc == 0;) {
        struct node node;

        rc = tree_iter_seek(&it, bytes_slice(&at));
        if (rc < 0 || !it.valid || !interval_has(interval, it.key))
            break;
        want_kvs = want_kvs && !answer_is_past(a->snap);
        bytes_reset(&at);
        bytes_append(&at, it.key);
        rc = bytes_status(&at);
        if (rc == 0)
            rc = row_check(&it.raw_key, it.value);
        if (rc == 0)
            rc = node_row_decode(it.value, &node);
        if (rc == 0 && want_kvs) {
            result->del.prev_kvs = arena_room(a->arena, result->del.prev_kvs, result->del.n_prev_kvs, &cap, sizeof(struct kv));
            rc = result->del.prev_kvs != NULL ? 0 : -ENOMEM;
        }
        if (rc == 0 && want_kvs)
            rc = range_prev_kv(a->snap, bytes_slice(&at), &node, a->arena, &result->del.prev_kvs[result->del.n_prev_kvs++]);
        if (rc == 0)
            rc = apply_key_delete(a, bytes_slice(&at), &node, 0);
        result->del.deleted++;
    }
    tree_iter_fini(&it);
    bytes_fini(&at);
    return rc;
}

/* A range covers the directories in it too; children before parents, as rmdir would have to. */
static int delete_dirs(struct apply *a, const struct interval *interval)
{
    struct found {
        struct found *before;
        struct slice path;
        struct node node;
    } *last = NULL;
    struct tree dirs = snap_dirs(a->snap);
    struct tree_iter it;
    int rc;

    if (interval->end.len == 0)
        return 0;
    tree_iter_init(&it, &dirs);
    rc = tree_iter_seek(&it, interval->key);
    while (rc == 0 && it.valid && interval_has(interval, it.key)) {
        struct found *f = arena_alloc(a->arena, sizeof(*f));

        rc = f != NULL ? row_check(&it.raw_key, it.value) : -ENOMEM;
        if (rc == 0)
            rc = node_row_decode(it.value, &f->node);
        if (rc == 0)
            rc = arena_copy(a->arena, it.key, &f->path);
        if (rc < 0)
            break;
        f->before = last;
        last = f;
        rc = tree_iter_next(&it);
    }
    tree_iter_fini(&it);
    for (; rc == 0 && last != NULL; last = last->before)
        rc = apply_dir_delete(a, last->path, &last->node, 0);
    return rc;
}

int apply_delete(struct apply *a, const struct op_delete *op, struct op_result *ret_result)
{
    const struct interval interval = {op->key, op->range_end};
    struct op_result result = {.kind = OP_DELETE};
    int rc = delete_keys(a, &interval, op->prev_kv, &result);

    if (rc == 0)
        rc = delete_dirs(a, &interval);
    if (rc == 0)
        *ret_result = result;
    return rc;
}

/* ---- commands ---- */

static int run_put(struct apply *a, struct result *result)
{
    int rc = 0;

    /* etcd looks for the lease first here, and last in a transaction. */
    result->status = apply_check_put_shape(&a->cmd->put);
    if (result->status == STATUS_OK && a->cmd->put.lease != 0)
        rc = lease_check(a->snap, a->cmd->put.lease, &result->status);
    if (rc < 0 || result->status != STATUS_OK)
        return rc;
    rc = apply_check_put(a, &a->cmd->put, &result->status);
    return rc == 0 && result->status == STATUS_OK ? apply_put(a, &a->cmd->put, &result->op) : rc;
}

static int run_delete(struct apply *a, struct result *result)
{
    if (a->cmd->del.key.len == 0) {
        result->status = STATUS_EMPTY_KEY;
        return 0;
    }
    if (a->cmd->del.prev_kv && snap_cluster_reached(a->snap, VERSION_0_3)) {
        uint64_t bytes = 0;
        int rc = answer_add_keys(a->snap, a->cmd->del.key, a->cmd->del.range_end, &bytes);

        if (rc < 0 || bytes > ANSWER_MAX_BYTES) {
            result->status = STATUS_ANSWER_TOO_LARGE;
            return rc;
        }
    }
    return apply_delete(a, &a->cmd->del, &result->op);
}

/* Only says so; the rows go in slices, later. */
static int run_compact(struct apply *a, struct result *result)
{
    struct state *state = &a->snap->state;
    int64_t revision = a->cmd->compact.revision;

    if (revision <= state->compacted)
        result->status = STATUS_COMPACTED;
    else if (revision > state->revision)
        result->status = STATUS_FUTURE_REVISION;
    else
        return compact_begin(a->snap, revision);
    return 0;
}

static int run_alloc_inodes(struct apply *a, struct result *result)
{
    struct state *state = &a->snap->state;

    if (a->cmd->alloc_inodes.count == 0 || state->next_inode > INO_IMPLICIT_BIT - UINT32_MAX) {
        result->status = STATUS_INVALID_REQUEST;
        return 0;
    }
    result->file.ino = state->next_inode;
    state->next_inode += a->cmd->alloc_inodes.count;
    return 0;
}

static int run_cluster_version(struct apply *a)
{
    struct state *state = &a->snap->state;
    const bool had_0_4 = snap_cluster_reached(a->snap, VERSION_0_4);
    int rc;

    if (a->cmd->cluster_version.version > state->cluster_version)
        state->cluster_version = a->cmd->cluster_version.version;
    if (had_0_4 || !snap_cluster_reached(a->snap, VERSION_0_4))
        return 0;
    rc = auth_drop_secret(a->b); /* an earlier version may have derived the secret from data that others know */
    return rc == 0 ? old_xattrs_begin(a->snap) : rc;
}

/* What was written under locks counts only while they are held. */
static int check_fence(struct apply *a, uint16_t *ret_status)
{
    uint16_t status = STATUS_OK;
    int rc = a->cmd->file.fence != 0 ? lease_check(a->snap, a->cmd->file.fence, &status) : 0;

    if (rc == 0 && status != STATUS_OK)
        *ret_status = STATUS_FENCED;
    return rc;
}

/* A name is changed in the directory that its proposer has seen, not in one that has got that path since. */
static int check_directory(struct apply *a, struct slice path, uint64_t expected_ino, uint16_t *ret_status)
{
    uint64_t ino = expected_ino; /* a path that is too long is refused for that */
    int rc = expected_ino != 0 && path.len <= KEY_MAX_BYTES ? view_parent_ino(a->snap, path, &ino) : 0;

    if (rc == 0 && ino != expected_ino)
        *ret_status = STATUS_STALE;
    return rc;
}

static int check_file_conditions(struct apply *a, uint16_t *ret_status)
{
    const struct file_op *op = &a->cmd->file;
    int rc = check_fence(a, ret_status);

    if (rc == 0 && *ret_status == STATUS_OK)
        rc = check_directory(a, op->path, op->dir_ino, ret_status);
    if (rc == 0 && *ret_status == STATUS_OK)
        rc = check_directory(a, op->path2, op->dir_ino2, ret_status);
    return rc;
}

static int run(struct apply *a, struct result *result)
{
    const bool is_file = a->cmd->kind >= COMMAND_FILE_WRITE && a->cmd->kind <= COMMAND_FILE_REMOVEXATTR;
    int rc = apply_check_caller(a, &result->status);

    if (rc == 0 && result->status == STATUS_OK)
        rc = apply_gate(a, &result->status);
    if (rc == 0 && result->status == STATUS_OK && is_file)
        rc = check_file_conditions(a, &result->status);
    if (rc < 0 || result->status != STATUS_OK)
        return rc;
    switch ((enum command_kind)a->cmd->kind) {
    case COMMAND_NOOP:
        return 0;
    case COMMAND_PUT:
        return run_put(a, result);
    case COMMAND_DELETE_RANGE:
        return run_delete(a, result);
    case COMMAND_TXN:
    case COMMAND_FILE_TXN:
        return apply_txn(a, &a->cmd->txn, &result->txn, &result->status);
    case COMMAND_MEMBER_PUBLISH:
        return member_save(a->b, &a->cmd->member, &result->status);
    case COMMAND_ALLOC_INODES:
        return run_alloc_inodes(a, result);
    case COMMAND_FILE_WRITE:
    case COMMAND_FILE_APPEND:
    case COMMAND_FILE_MKDIR:
    case COMMAND_FILE_SYMLINK:
    case COMMAND_FILE_UNLINK:
    case COMMAND_FILE_RMDIR:
    case COMMAND_FILE_SETATTR:
    case COMMAND_FILE_SETXATTR:
    case COMMAND_FILE_REMOVEXATTR:
        return apply_file(a, result);
    case COMMAND_FILE_RENAME:
        return apply_rename(a, result);
    case COMMAND_COMPACT:
        return run_compact(a, result);
    case COMMAND_LEASE_GRANT:
    case COMMAND_LEASE_REVOKE:
    case COMMAND_LEASE_EXPIRE:
    case COMMAND_LEASE_CHECKPOINT:
        return apply_lease(a, result);
    case COMMAND_ALARM:
        return apply_alarm(a, result);
    case COMMAND_QUOTA_SET:
        return apply_quota_set(a);
    case COMMAND_CLUSTER_VERSION:
        return run_cluster_version(a);
    case COMMAND_FILE_LOCK:
    case COMMAND_FILE_UNLOCK:
    case COMMAND_FILE_LOCK_CANCEL:
        return apply_lock(a, result);
    case COMMAND_AUTH_ENABLE:
    case COMMAND_AUTH_DISABLE:
    case COMMAND_USER_ADD:
    case COMMAND_USER_DELETE:
    case COMMAND_USER_PASSWORD:
    case COMMAND_USER_GRANT_ROLE:
    case COMMAND_USER_REVOKE_ROLE:
    case COMMAND_ROLE_ADD:
    case COMMAND_ROLE_DELETE:
    case COMMAND_ROLE_GRANT:
    case COMMAND_ROLE_REVOKE:
    case COMMAND_AUTH_SECRET:
        return apply_auth(a, result);
    }
    return -EPROTONOSUPPORT; /* a later version's: this node must not go on without it */
}

static bool is_applied(const struct state *s, uint64_t index, uint32_t position)
{
    if (index <= s->applied_index)
        return true;
    return index < s->part_index || (index == s->part_index && position < s->part_next);
}

int store_apply(struct store_batch *b, uint64_t index, uint64_t term, uint32_t position, const struct command *cmd,
                struct arena *arena, struct result *ret_result, bool *ret_fresh)
{
    struct state *state = &b->snap.state;
    struct result result = {.kind = cmd->kind};
    struct apply a = {
        .b = b,
        .snap = &b->snap,
        .cmd = cmd,
        .index = index,
        .term = term,
        .arena = arena,
        .next = {state->revision + 1, 0},
    };
    int rc;

    if (b->status < 0)
        return b->status;
    if (is_applied(state, index, position)) {
        result.revision = state->revision;
        *ret_result = result;
        *ret_fresh = false;
        return 0;
    }
    answer_limit(&b->snap, b->member_id == 0 || b->member_id == cmd->origin, cmd->session != 0);
    rc = run(&a, &result);
    if (rc == 0)
        rc = dir_time_settle(&a);
    if (rc == 0)
        rc = stage_remove_left(&b->snap);
    if (rc == 0)
        rc = old_xattrs_remove_compacted(&b->snap);
    if (rc == 0)
        rc = apply_alarm_end(&a); /* after all that makes room */
    if (rc == 0 && a.next.sub > 0) {
        state->revision = a.next.main;
        rc = usage_sample(a.snap);
    }
    if (rc < 0) {
        b->status = rc == -ENOENT ? -EUCLEAN : batch_error(b->snap.store, rc); /* a row that another one promised is missing */
        return b->status;
    }
    state->part_index = index;
    state->part_next = (uint64_t)position + 1;
    if (result.status != STATUS_OK) /* nothing but the status is meant */
        result = (struct result){.status = result.status, .kind = cmd->kind};
    result.revision = state->revision;
    digest_result(&b->snap, index, &result);
    *ret_result = result;
    *ret_fresh = true;
    return 0;
}
