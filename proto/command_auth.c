#include "proto/command_auth.h"

#include "proto/wire.h"

static void emit_auth(struct wire_out *o, const struct auth_op *op)
{
    wire_bytes(o, 1, op->user);
    wire_bytes(o, 2, op->role);
    wire_bytes(o, 3, op->hash);
    wire_bytes(o, 4, op->secret);
    wire_uint(o, 5, op->no_password);
    wire_uint(o, 6, (uint64_t)op->permission.access);
    wire_bytes(o, 7, op->permission.key);
    wire_bytes(o, 8, op->permission.range_end);
}
WIRE_MESSAGE(auth, const struct auth_op *)

void body_auth_encode(const struct auth_op *op, struct bytes *out)
{
    append_auth(op, out);
}

int body_auth_decode(struct slice in, struct auth_op *ret_op)
{
    struct reader r = reader_make(in);
    struct auth_op op = {0};
    struct slice *const texts[] = {NULL, &op.user, &op.role, &op.hash, &op.secret, NULL, NULL, &op.permission.key,
                                   &op.permission.range_end};
    struct wire_field f;

    while (wire_next(&r, &f)) {
        if (f.number == 5)
            op.no_password = wire_get_bool(&r, &f);
        else if (f.number == 6)
            op.permission.access = (int)wire_get_enum(&r, &f);
        else if (f.number < sizeof(texts) / sizeof(texts[0]))
            wire_get_bytes(&r, &f, texts[f.number]);
    }
    if (reader_status(&r) < 0)
        return reader_status(&r);
    *ret_op = op;
    return 0;
}

uint16_t command_check_auth(uint16_t kind, const struct auth_op *op)
{
    const struct auth_permission *p = &op->permission;

    if (kind == COMMAND_USER_ADD && op->user.len == 0)
        return STATUS_USER_EMPTY;
    if (kind == COMMAND_ROLE_ADD && op->role.len == 0)
        return STATUS_ROLE_EMPTY;
    if (op->user.len > AUTH_NAME_MAX_BYTES || op->role.len > AUTH_NAME_MAX_BYTES)
        return STATUS_NAME_TOO_LONG;
    if (op->hash.len > AUTH_HASH_MAX_BYTES || (kind == COMMAND_AUTH_SECRET && op->secret.len < AUTH_SECRET_BYTES))
        return STATUS_INVALID_REQUEST;
    if (kind == COMMAND_ROLE_GRANT && p->key.len == 0)
        return STATUS_AUTH_INVALID_CHANGE;
    return p->key.len > KEY_MAX_BYTES || p->range_end.len > KEY_MAX_BYTES + 1 ? STATUS_TOO_LARGE : STATUS_OK;
}
