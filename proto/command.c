#include "proto/command.h"

#include <assert.h>
#include <errno.h>

#include "proto/command_auth.h"
#include "proto/command_body.h"
#include "proto/etcd.h"

/* Where the envelope's fields stand; docs/formats/commands.md has the same table. */
enum {
    AT_FORMAT = 0,
    AT_ZERO1 = 1,
    AT_KIND = 2,
    AT_MIN_VERSION = 4,
    AT_SESSION = 8,
    AT_SEQUENCE = 16,
    AT_ORIGIN = 24,
    AT_REQUEST = 32,
    AT_AUTH_REVISION = 40,
    AT_TIME = 48,
    AT_USER_LEN = 56,
    AT_VIA_LEN = 58,
    AT_BODY_LEN = 60,
};

static bool is_file_kind(uint16_t kind)
{
    return kind >= COMMAND_FILE_WRITE && kind <= COMMAND_FILE_REMOVEXATTR;
}

static bool is_lock_kind(uint16_t kind)
{
    return kind >= COMMAND_FILE_LOCK && kind <= COMMAND_FILE_LOCK_CANCEL;
}

/* The cluster version from which on every member knows the kind. */
static uint32_t kind_version(uint16_t kind)
{
    bool first = kind <= COMMAND_COMPACT || kind == COMMAND_MEMBER_PUBLISH || kind == COMMAND_ALLOC_INODES ||
                 (kind >= COMMAND_FILE_WRITE && kind <= COMMAND_FILE_SETATTR);

    if (kind == COMMAND_AUTH_SECRET)
        return VERSION_0_4;
    if (is_auth_kind(kind) || kind == COMMAND_FILE_TXN)
        return VERSION_0_3;
    return first ? 0 : VERSION_0_2;
}

static bool sets_protection(const struct txn *t)
{
    for (size_t i = 0; i < t->n_success + t->n_failure; i++) {
        const struct op *op = i < t->n_success ? &t->success[i] : &t->failure[i - t->n_success];

        if ((op->kind == OP_PUT && op->put.protection.len != 0) || (op->kind == OP_TXN && sets_protection(op->txn)))
            return true;
    }
    return false;
}

uint32_t command_version(const struct command *cmd)
{
    uint32_t version = kind_version(cmd->kind);

    if (is_file_kind(cmd->kind) && cmd->file.fence != 0 && version < VERSION_0_2)
        version = VERSION_0_2; /* who does not know the field would write what others refuse */
    if ((cmd->kind == COMMAND_FILE_APPEND && (cmd->file.flags & FILE_EXPECT_REV) != 0) ||
        (cmd->kind == COMMAND_FILE_RENAME && (cmd->file.flags & FILE_LINK) != 0) ||
        (cmd->kind == COMMAND_FILE_WRITE && (cmd->file.flags & (PUT_STAGED | FILE_PARTS)) != 0))
        version = VERSION_0_3; /* who overlooks the flag would do what others do not */
    if (is_file_kind(cmd->kind) && (cmd->file.dir_ino != 0 || cmd->file.dir_ino2 != 0))
        version = VERSION_0_3; /* others would not look at the directories */
    if (cmd->kind == COMMAND_FILE_RENAME && (cmd->file.flags & FILE_EXPECT_REV) != 0)
        version = VERSION_0_4; /* Older members would ignore the flag. */
    if (cmd->kind == COMMAND_TXN && command_txn_is_long(&cmd->txn))
        version = VERSION_0_3; /* others answer that it has too many operations */
    if (is_file_kind(cmd->kind) && cmd->file.acl.len != 0)
        version = VERSION_0_4; /* older members would give the file the default ACL of its directory */
    if (cmd->kind == COMMAND_FILE_TXN && sets_protection(&cmd->txn))
        version = VERSION_0_4; /* older members would skip the field */
    return cmd->min_version > version ? cmd->min_version : version;
}

/* Returns where the envelope begins in out; its body length is not known yet. */
static size_t append_envelope(const struct command *cmd, struct bytes *out)
{
    size_t start = out->len;
    uint8_t *p = bytes_grow(out, COMMAND_ENVELOPE_BYTES);

    assert(cmd->user.len <= UINT16_MAX && cmd->via.len <= VIA_MAX_BYTES);
    if (p == NULL)
        return start;
    memset(p, 0, COMMAND_ENVELOPE_BYTES);
    p[AT_FORMAT] = COMMAND_FORMAT;
    put_le16(p + AT_KIND, cmd->kind);
    put_le32(p + AT_MIN_VERSION, command_version(cmd));
    put_le64(p + AT_SESSION, cmd->session);
    put_le64(p + AT_SEQUENCE, cmd->sequence);
    put_le64(p + AT_ORIGIN, cmd->origin);
    put_le64(p + AT_REQUEST, cmd->request);
    put_le64(p + AT_AUTH_REVISION, cmd->auth_revision);
    put_le64(p + AT_TIME, (uint64_t)cmd->time_ns);
    put_le16(p + AT_USER_LEN, (uint16_t)cmd->user.len);
    put_le16(p + AT_VIA_LEN, (uint16_t)cmd->via.len);
    bytes_append(out, cmd->user);
    bytes_append(out, cmd->via);
    return start;
}

static void encode_body(const struct command *cmd, struct bytes *out)
{
    if (is_file_kind(cmd->kind)) {
        body_file_encode(&cmd->file, out);
        return;
    }
    if (is_lock_kind(cmd->kind)) {
        body_lock_encode(&cmd->lock, out);
        return;
    }
    if (is_auth_kind(cmd->kind)) {
        body_auth_encode(&cmd->auth, out);
        return;
    }
    switch (cmd->kind) {
    case COMMAND_PUT:
        etcd_put_encode(&cmd->put, out);
        break;
    case COMMAND_DELETE_RANGE:
        etcd_delete_encode(&cmd->del, out);
        break;
    case COMMAND_TXN:
    case COMMAND_FILE_TXN:
        etcd_txn_encode(&cmd->txn, out);
        break;
    case COMMAND_COMPACT:
        body_compact_encode(cmd->compact.revision, cmd->compact.physical, out);
        break;
    case COMMAND_MEMBER_PUBLISH:
        body_member_encode(&cmd->member, out);
        break;
    case COMMAND_ALLOC_INODES:
        body_alloc_inodes_encode(cmd->alloc_inodes.count, out);
        break;
    case COMMAND_LEASE_GRANT:
        body_lease_grant_encode(&cmd->lease, out);
        break;
    case COMMAND_LEASE_REVOKE:
        body_lease_revoke_encode(&cmd->lease, out);
        break;
    case COMMAND_LEASE_EXPIRE:
        body_lease_expire_encode(&cmd->lease, out);
        break;
    case COMMAND_LEASE_CHECKPOINT:
        body_lease_checkpoint_encode(cmd->checkpoint.items, cmd->checkpoint.n_items, out);
        break;
    case COMMAND_ALARM:
        body_alarm_encode(&cmd->alarm, out);
        break;
    case COMMAND_QUOTA_SET:
        body_quota_encode(cmd->quota.bytes, out);
        break;
    case COMMAND_CLUSTER_VERSION:
        body_cluster_version_encode(cmd->cluster_version.version, out);
        break;
    default:
        assert(cmd->kind == COMMAND_NOOP);
        break;
    }
}

void command_encode(const struct command *cmd, struct bytes *out)
{
    size_t start = append_envelope(cmd, out);
    size_t body_start = out->len;

    encode_body(cmd, out);
    bytes_patch_u32(out, start + AT_BODY_LEN, (uint32_t)(out->len - body_start));
}

void command_encode_raw(const struct command *cmd, struct slice body, struct bytes *out)
{
    size_t start = append_envelope(cmd, out);

    assert(body.len <= UINT32_MAX);
    bytes_append(out, body);
    bytes_patch_u32(out, start + AT_BODY_LEN, (uint32_t)body.len);
}

int command_decode_envelope(struct slice in, struct command *ret_cmd, struct slice *ret_body)
{
    const uint8_t *p = in.data;
    struct command cmd;
    size_t user_len, via_len, body_len;

    if (in.len > COMMAND_MAX_BYTES)
        return -E2BIG;
    if (in.len < COMMAND_ENVELOPE_BYTES)
        return -EBADMSG;
    if (p[AT_FORMAT] > COMMAND_FORMAT)
        return -ENOTSUP;
    if (p[AT_FORMAT] != COMMAND_FORMAT)
        return -EBADMSG;
    if (p[AT_ZERO1] != 0)
        return -ENOTSUP; /* whoever gives these a meaning may not be misread by us */
    memset(&cmd, 0, sizeof(cmd));
    cmd.kind = get_le16(p + AT_KIND);
    cmd.min_version = get_le32(p + AT_MIN_VERSION);
    cmd.session = get_le64(p + AT_SESSION);
    cmd.sequence = get_le64(p + AT_SEQUENCE);
    cmd.origin = get_le64(p + AT_ORIGIN);
    cmd.request = get_le64(p + AT_REQUEST);
    cmd.auth_revision = get_le64(p + AT_AUTH_REVISION);
    cmd.time_ns = (int64_t)get_le64(p + AT_TIME);
    user_len = get_le16(p + AT_USER_LEN);
    via_len = get_le16(p + AT_VIA_LEN);
    body_len = get_le32(p + AT_BODY_LEN);
    if (in.len - COMMAND_ENVELOPE_BYTES != user_len + via_len + body_len || via_len > VIA_MAX_BYTES)
        return -EBADMSG;
    cmd.user = slice_make(p + COMMAND_ENVELOPE_BYTES, user_len);
    cmd.via = slice_make(cmd.user.data + user_len, via_len);
    *ret_cmd = cmd;
    *ret_body = slice_make(cmd.via.data + via_len, body_len);
    return 0;
}

static int decode_body(struct command *cmd, struct slice body, struct arena *arena)
{
    if (is_file_kind(cmd->kind))
        return body_file_decode(body, &cmd->file);
    if (is_lock_kind(cmd->kind))
        return body_lock_decode(body, &cmd->lock);
    if (is_auth_kind(cmd->kind))
        return body_auth_decode(body, &cmd->auth);
    switch (cmd->kind) {
    case COMMAND_NOOP:
        return body.len == 0 ? 0 : -EBADMSG;
    case COMMAND_PUT:
        return etcd_put_decode(body, &cmd->put);
    case COMMAND_DELETE_RANGE:
        return etcd_delete_decode(body, &cmd->del);
    case COMMAND_TXN:
        return etcd_txn_decode(body, arena, &cmd->txn);
    case COMMAND_FILE_TXN:
        return etcd_file_txn_decode(body, arena, &cmd->txn);
    case COMMAND_COMPACT:
        return etcd_compact_decode(body, &cmd->compact.revision, &cmd->compact.physical);
    case COMMAND_MEMBER_PUBLISH:
        return body_member_decode(body, arena, &cmd->member);
    case COMMAND_ALLOC_INODES:
        return body_alloc_inodes_decode(body, &cmd->alloc_inodes.count);
    case COMMAND_LEASE_GRANT:
        return body_lease_grant_decode(body, &cmd->lease);
    case COMMAND_LEASE_REVOKE:
        return body_lease_revoke_decode(body, &cmd->lease);
    case COMMAND_LEASE_EXPIRE:
        return body_lease_expire_decode(body, &cmd->lease);
    case COMMAND_LEASE_CHECKPOINT:
        return body_lease_checkpoint_decode(body, arena, &cmd->checkpoint.items, &cmd->checkpoint.n_items);
    case COMMAND_ALARM:
        return body_alarm_decode(body, &cmd->alarm);
    case COMMAND_QUOTA_SET:
        return body_quota_decode(body, &cmd->quota.bytes);
    case COMMAND_CLUSTER_VERSION:
        return body_cluster_version_decode(body, &cmd->cluster_version.version);
    case 0:
        return -EBADMSG;
    }
    return -ENOTSUP;
}

int command_decode(struct slice in, struct arena *arena, struct command *ret_cmd)
{
    struct command cmd;
    struct slice body;
    int rc = command_decode_envelope(in, &cmd, &body);

    if (rc == 0)
        rc = decode_body(&cmd, body, arena);
    if (rc == 0)
        *ret_cmd = cmd;
    return rc;
}

void command_stamp(uint8_t *encoded, uint64_t origin, uint64_t request, int64_t time_ns)
{
    put_le64(encoded + AT_ORIGIN, origin);
    put_le64(encoded + AT_REQUEST, request);
    if (get_le64(encoded + AT_TIME) == 0)
        put_le64(encoded + AT_TIME, (uint64_t)time_ns);
}

size_t command_with_via(struct slice encoded, struct slice via, uint8_t *out)
{
    const size_t before = COMMAND_ENVELOPE_BYTES + get_le16(encoded.data + AT_USER_LEN);
    const size_t after = before + get_le16(encoded.data + AT_VIA_LEN);

    memcpy(out, encoded.data, before);
    put_le16(out + AT_VIA_LEN, (uint16_t)via.len);
    if (via.len != 0)
        memcpy(out + before, via.data, via.len);
    memcpy(out + before + via.len, encoded.data + after, encoded.len - after);
    return encoded.len - (after - before) + via.len;
}

void command_set_session(uint8_t *encoded, uint64_t session, uint64_t sequence)
{
    put_le64(encoded + AT_SESSION, session);
    put_le64(encoded + AT_SEQUENCE, sequence);
}

void result_encode(const struct result *r, struct bytes *out)
{
    struct body_file_response file;

    if (r->status != STATUS_OK)
        return;
    if (is_file_kind(r->kind) || r->kind == COMMAND_ALLOC_INODES) {
        file = (struct body_file_response){r->file.ino, r->file.size, r->file.changed};
        body_file_response_encode(&file, out);
    } else if (r->kind == COMMAND_PUT || r->kind == COMMAND_DELETE_RANGE) {
        etcd_op_result_encode(&r->op, r->revision, out);
    } else if (r->kind == COMMAND_TXN || r->kind == COMMAND_FILE_TXN) {
        etcd_txn_response_encode(&r->txn, r->revision, out);
    } else if (r->kind == COMMAND_LEASE_GRANT) {
        body_lease_grant_response_encode(r->lease.id, r->lease.ttl_s, out);
    } else if (r->kind == COMMAND_ALARM) {
        body_alarm_response_encode(r->alarms.items, r->alarms.n_items, out);
    } else if (is_lock_kind(r->kind)) {
        body_lock_response_encode(r->lock.granted, r->lock.token, out);
    }
}

int result_decode(uint16_t kind, struct slice body, struct arena *arena, struct result *ret_result)
{
    struct body_file_response file;
    struct op_result op;
    struct result res;
    int rc;

    memset(&res, 0, sizeof(res));
    res.kind = kind;
    if (is_file_kind(kind) || kind == COMMAND_ALLOC_INODES) {
        rc = body_file_response_decode(body, &file);
        if (rc < 0)
            return rc;
        res.file.ino = file.ino;
        res.file.size = file.size;
        res.file.changed = file.changed;
    } else if (kind == COMMAND_TXN || kind == COMMAND_FILE_TXN) {
        rc = etcd_op_result_decode(OP_TXN, body, arena, &op);
        if (rc < 0)
            return rc;
        res.txn = *op.txn;
    } else if (kind == COMMAND_PUT || kind == COMMAND_DELETE_RANGE) {
        rc = etcd_op_result_decode(kind == COMMAND_PUT ? OP_PUT : OP_DELETE, body, arena, &res.op);
        if (rc < 0)
            return rc;
    } else if (kind == COMMAND_LEASE_GRANT) {
        rc = body_lease_grant_response_decode(body, &res.lease.id, &res.lease.ttl_s);
        if (rc < 0)
            return rc;
    } else if (kind == COMMAND_ALARM) {
        rc = body_alarm_response_decode(body, arena, &res.alarms.items, &res.alarms.n_items);
        if (rc < 0)
            return rc;
    } else if (is_lock_kind(kind)) {
        rc = body_lock_response_decode(body, &res.lock.granted, &res.lock.token);
        if (rc < 0)
            return rc;
    } else if (body.len != 0) {
        return -EBADMSG;
    }
    *ret_result = res;
    return 0;
}
