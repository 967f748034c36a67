/* auth_change.c - the methods of etcdserverpb.Auth that change something: each is a command of the log. Passwords become hashes
 * before that. */
#include "base/password.h"
#include "proto/command_auth.h"
#include "proto/wire.h"
#include "sidecar/ask.h"
#include "sidecar/auth.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/random.h>

/* ---- decoding: which field of a request is which part of the command ---- */

struct field {
    uint8_t number;
    uint8_t part; /* enum part */
};

enum part { PART_NONE, PART_USER, PART_ROLE, PART_KEY, PART_END };

static struct slice *part_of(struct auth_op *op, uint8_t part)
{
    switch (part) {
    case PART_USER:
        return &op->user;
    case PART_ROLE:
        return &op->role;
    case PART_KEY:
        return &op->permission.key;
    default:
        return &op->permission.range_end;
    }
}

static int decode(struct slice message, const struct field *fields, size_t n, struct auth_op *op)
{
    struct reader r = reader_make(message);
    struct wire_field f;

    while (wire_next(&r, &f))
        for (size_t i = 0; i < n; i++)
            if (fields[i].number == f.number)
                wire_get_bytes(&r, &f, part_of(op, fields[i].part));
    return reader_status(&r);
}

static void propose(struct grpc_call *call, uint16_t kind, const struct auth_op *op)
{
    uint16_t status = command_check_auth(kind, op);
    struct bytes body;

    if (status != STATUS_OK) {
        grpc_finish_status(call, status);
        return;
    }
    bytes_init(&body);
    body_auth_encode(op, &body);
    if (bytes_status(&body) < 0)
        ask_no_memory(call);
    else
        ask_propose_and_answer(call, kind, bytes_slice(&body));
    OPENSSL_cleanse(body.data, body.len);
    bytes_fini(&body);
}

static void simple(struct grpc_call *call, struct slice message, uint16_t kind, const struct field *fields, size_t n)
{
    struct auth_op op = {0};

    if (ask_refused(call))
        return;
    if (decode(message, fields, n, &op) < 0)
        ask_malformed(call);
    else
        propose(call, kind, &op);
}

#define SIMPLE(function, kind, ...)                                                                                 \
    static void function(struct grpc_call *call, struct slice message)                                              \
    {                                                                                                               \
        static const struct field fields[] = {__VA_ARGS__};                                                         \
        simple(call, message, kind, fields, sizeof fields / sizeof fields[0]);                                      \
    }

SIMPLE(disable_message, COMMAND_AUTH_DISABLE, {0, PART_NONE})
SIMPLE(user_delete_message, COMMAND_USER_DELETE, {1, PART_USER})
SIMPLE(grant_role_message, COMMAND_USER_GRANT_ROLE, {1, PART_USER}, {2, PART_ROLE})
SIMPLE(revoke_role_message, COMMAND_USER_REVOKE_ROLE, {1, PART_USER}, {2, PART_ROLE})
SIMPLE(role_add_message, COMMAND_ROLE_ADD, {1, PART_ROLE})
SIMPLE(role_delete_message, COMMAND_ROLE_DELETE, {1, PART_ROLE})
SIMPLE(revoke_permission_message, COMMAND_ROLE_REVOKE, {1, PART_ROLE}, {2, PART_KEY}, {3, PART_END})

/* With the secret that tokens are signed with from then on. */
static void enable_message(struct grpc_call *call, struct slice message)
{
    uint8_t secret[AUTH_SECRET_BYTES];
    struct auth_op op = {.secret = slice_make(secret, sizeof secret)};

    if (ask_refused(call))
        return;
    if (getrandom(secret, sizeof secret, 0) != sizeof secret)
        grpc_finish(call, GRPC_INTERNAL, "quorumfs: cannot get random numbers");
    else
        propose(call, COMMAND_AUTH_ENABLE, &op);
    OPENSSL_cleanse(secret, sizeof secret);
}

static int decode_permission(struct slice in, struct auth_permission *p)
{
    struct reader r = reader_make(in);
    struct wire_field f;

    while (wire_next(&r, &f)) {
        if (f.number == 1)
            p->access = (int)wire_get_enum(&r, &f);
        else if (f.number == 2)
            wire_get_bytes(&r, &f, &p->key);
        else if (f.number == 3)
            wire_get_bytes(&r, &f, &p->range_end);
    }
    return reader_status(&r);
}

static void grant_permission_message(struct grpc_call *call, struct slice message)
{
    struct reader r = reader_make(message);
    struct auth_op op = {0};
    struct slice inner = {NULL, 0};
    struct wire_field f;
    bool given = false;

    while (wire_next(&r, &f)) {
        if (f.number == 1)
            wire_get_bytes(&r, &f, &op.role);
        if (f.number != 2)
            continue;
        wire_get_bytes(&r, &f, &inner);
        given = true;
        if (decode_permission(inner, &op.permission) < 0)
            reader_fail(&r);
    }
    if (ask_refused(call))
        return;
    if (reader_status(&r) < 0)
        ask_malformed(call);
    else if (auth_refuses_admin(call))
        ;
    else if (!given)
        grpc_finish_status(call, STATUS_PERMISSION_NOT_GIVEN);
    else
        propose(call, COMMAND_ROLE_GRANT, &op);
}

/* ---- UserAdd, UserChangePassword ---- */

struct password_call {
    struct ask ask;
    struct password_job *job;
    struct bytes user;
    uint16_t kind;
};

static void on_changed(void *arg, const struct client_answer *answer)
{
    struct password_call *c = arg;

    ask_done(&c->ask);
    if (answer->status != STATUS_OK)
        grpc_finish_status(c->ask.call, answer->status);
    else
        answer_unary(c->ask.app, c->ask.call, answer->revision, answer->term, slice_make(NULL, 0));
}

static void propose_hash(struct password_call *c, struct slice hash, bool no_password)
{
    const struct auth_op op = {.user = bytes_slice(&c->user), .hash = hash, .no_password = no_password};
    uint16_t status = command_check_auth(c->kind, &op);
    struct bytes body;

    if (status != STATUS_OK) {
        grpc_finish_status(c->ask.call, status);
        return;
    }
    bytes_init(&body);
    body_auth_encode(&op, &body);
    grpc_changes(c->ask.call);
    if (bytes_status(&body) < 0)
        ask_no_memory(c->ask.call);
    else
        ask_propose(&c->ask, c->kind, bytes_slice(&body), on_changed);
    bytes_fini(&body);
}

static void on_hashed(void *arg, int rc, struct slice hash)
{
    struct password_call *c = arg;

    c->job = NULL;
    if (rc == -E2BIG)
        grpc_finish(c->ask.call, GRPC_UNKNOWN, "bcrypt: password length exceeds 72 bytes"); /* as Go's library says it */
    else if (rc == -EINVAL)
        grpc_finish(c->ask.call, GRPC_INVALID_ARGUMENT, "quorumfs: the password contains a NUL byte");
    else if (rc < 0)
        grpc_finish(c->ask.call, GRPC_INTERNAL, "quorumfs: the password could not be hashed");
    else
        propose_hash(c, hash, false);
}

/* A client may hash by itself: base64 of what bcrypt gave. */
static void take_hash(struct password_call *c, struct slice text)
{
    uint8_t hash[AUTH_HASH_MAX_BYTES];
    int n = text.len == 0 ? 0 : -1;

    if (text.len > 0 && text.len % 4 == 0 && text.len <= sizeof hash)
        n = EVP_DecodeBlock(hash, text.data, (int)text.len);
    while (n > 0 && text.data[text.len - 1] == '=') { /* it counts the padding */
        n--;
        text.len--;
    }
    if (n < 0 || (n > 0 && !password_is_hash(slice_make(hash, (size_t)n))))
        grpc_finish(c->ask.call, GRPC_INVALID_ARGUMENT, "quorumfs: hashedPassword is not a base64-encoded bcrypt hash");
    else
        propose_hash(c, slice_make(hash, (size_t)n), false);
}

struct password_request {
    struct slice user, password, hash;
    bool no_password;
};

static int decode_options(struct slice in, bool *no_password)
{
    struct reader r = reader_make(in);
    struct wire_field f;

    while (wire_next(&r, &f))
        if (f.number == 1)
            *no_password = wire_get_bool(&r, &f);
    return reader_status(&r);
}

static int decode_password(struct slice message, uint16_t kind, struct password_request *q)
{
    const unsigned hash_number = kind == COMMAND_USER_ADD ? 4 : 3;
    struct reader r = reader_make(message);
    struct slice options = {NULL, 0};
    struct wire_field f;

    while (wire_next(&r, &f)) {
        if (f.number == 1)
            wire_get_bytes(&r, &f, &q->user);
        else if (f.number == 2)
            wire_get_bytes(&r, &f, &q->password);
        else if (f.number == hash_number)
            wire_get_bytes(&r, &f, &q->hash);
        else if (f.number == 3)
            wire_get_bytes(&r, &f, &options);
    }
    return reader_status(&r) < 0 ? reader_status(&r) : decode_options(options, &q->no_password);
}

/* Who may not do it need not have a password hashed. */
static void password_message(struct grpc_call *call, struct slice message, uint16_t kind)
{
    struct password_request q = {.no_password = false};
    struct password_call *c;
    struct auth *auth = app_of(call)->auth;
    bool full;

    if (ask_refused(call))
        return;
    if (decode_password(message, kind, &q) < 0) {
        ask_malformed(call);
        return;
    }
    if (auth_refuses_admin(call) || (c = ask_begin(call, sizeof *c)) == NULL)
        return;
    c->kind = kind;
    bytes_append(&c->user, q.user);
    if (bytes_status(&c->user) < 0) {
        ask_no_memory(call);
    } else if (q.no_password) {
        propose_hash(c, slice_make(NULL, 0), true);
    } else if (kind == COMMAND_USER_PASSWORD && q.password.len == 0) {
        take_hash(c, q.hash);
    } else {
        c->job = passwords_hash(auth_passwords(auth), q.password, auth_bcrypt_cost(auth), on_hashed, c, &full);
        if (c->job == NULL && full)
            grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
        else if (c->job == NULL)
            ask_no_memory(call);
    }
}

static void user_add_message(struct grpc_call *call, struct slice message)
{
    password_message(call, message, COMMAND_USER_ADD);
}

static void change_password_message(struct grpc_call *call, struct slice message)
{
    password_message(call, message, COMMAND_USER_PASSWORD);
}

static void password_end(struct grpc_call *call)
{
    struct password_call *c = grpc_state(call);

    if (c == NULL)
        return;
    passwords_cancel(c->job);
    bytes_fini(&c->user);
    ask_end(call);
}

#define METHOD(name, rpc, function, end_function)                                                                   \
    const struct grpc_method name = {                                                                               \
        .path = "/etcdserverpb.Auth/" rpc, .kind = GRPC_UNARY, .message = function, .end = end_function}

METHOD(auth_enable, "AuthEnable", enable_message, ask_end);
METHOD(auth_disable, "AuthDisable", disable_message, ask_end);
METHOD(auth_user_add, "UserAdd", user_add_message, password_end);
METHOD(auth_user_delete, "UserDelete", user_delete_message, ask_end);
METHOD(auth_user_change_password, "UserChangePassword", change_password_message, password_end);
METHOD(auth_user_grant_role, "UserGrantRole", grant_role_message, ask_end);
METHOD(auth_user_revoke_role, "UserRevokeRole", revoke_role_message, ask_end);
METHOD(auth_role_add, "RoleAdd", role_add_message, ask_end);
METHOD(auth_role_delete, "RoleDelete", role_delete_message, ask_end);
METHOD(auth_role_grant_permission, "RoleGrantPermission", grant_permission_message, ask_end);
METHOD(auth_role_revoke_permission, "RoleRevokePermission", revoke_permission_message, ask_end);
