/* auth_show.c - the methods of etcdserverpb.Auth that only read: behind a barrier, from the store. */
#include "proto/wire.h"
#include "sidecar/ask.h"
#include "sidecar/auth.h"

#include <errno.h>
#include <stdlib.h>

struct show {
    struct ask ask;
    struct bytes name; /* that is asked for */
    void (*tell)(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body);
    struct auth_id id;
    uint16_t status; /* why not */
    int rc;
};

/* ---- what is told ---- */

static void add_text(struct bytes *body, struct slice text)
{
    bytes_u8(body, 2 << 3 | WIRE_BYTES);
    bytes_varint_slice(body, text);
}

static int add_name(void *ctx, struct slice name)
{
    add_text(ctx, name);
    return bytes_status(ctx);
}

static void ask_admin(struct show *s, struct store_read *r)
{
    const struct auth_caller caller = auth_id_caller(&s->id);

    s->rc = store_auth_admin(r, &caller, &s->status);
}

static void tell_status(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body)
{
    struct auth_state state;

    s->rc = store_auth_state(r, &state);
    if (s->rc < 0)
        return;
    if (state.enabled) {
        bytes_u8(body, 2 << 3 | WIRE_VARINT);
        bytes_u8(body, 1);
    }
    bytes_u8(body, 3 << 3 | WIRE_VARINT);
    bytes_varint(body, state.revision);
    explicit_bzero(&state, sizeof state);
}

static void tell_users(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body)
{
    ask_admin(s, r);
    if (s->rc == 0 && s->status == STATUS_OK)
        s->rc = store_auth_users(r, add_name, body);
}

static void tell_roles(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body)
{
    ask_admin(s, r);
    if (s->rc == 0 && s->status == STATUS_OK)
        s->rc = store_auth_roles(r, add_name, body);
}

/* Everybody may ask for himself. */
static void tell_user(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body)
{
    struct auth_user user;

    ask_admin(s, r);
    if (s->rc == 0 && s->status != STATUS_OK && slice_equal(auth_id_caller(&s->id).user, bytes_slice(&s->name)))
        s->status = STATUS_OK;
    if (s->rc < 0 || s->status != STATUS_OK)
        return;
    s->rc = store_auth_user(r, bytes_slice(&s->name), arena, &user);
    if (s->rc == -ENOENT)
        s->status = STATUS_USER_NOT_FOUND;
    for (size_t i = 0; s->rc == 0 && i < user.n_roles; i++)
        add_text(body, user.roles[i]);
}

static void emit_permission(struct wire_out *o, const struct auth_permission *p)
{
    wire_uint(o, 1, (uint64_t)p->access);
    wire_bytes(o, 2, p->key);
    wire_bytes(o, 3, p->range_end);
}

WIRE_MESSAGE(permission, const struct auth_permission *)

static void add_permission(struct bytes *body, const struct auth_permission *p)
{
    bytes_u8(body, 2 << 3 | WIRE_BYTES);
    bytes_varint(body, size_permission(p));
    append_permission(p, body);
}

static bool has_role(struct show *s, struct store_read *r, struct arena *arena)
{
    struct auth_user user;

    if (store_auth_user(r, auth_id_caller(&s->id).user, arena, &user) < 0)
        return false;
    for (size_t i = 0; i < user.n_roles; i++)
        if (slice_equal(user.roles[i], bytes_slice(&s->name)))
            return true;
    return false;
}

/* Everybody may ask for what he has. The role root has no rows: it is everything. */
static void tell_role(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body)
{
    const struct auth_permission everything = {.access = AUTH_READWRITE, .range_end = slice_make("", 1)};
    struct auth_role role;

    ask_admin(s, r);
    if (s->rc == 0 && s->status != STATUS_OK && has_role(s, r, arena))
        s->status = STATUS_OK;
    if (s->rc < 0 || s->status != STATUS_OK)
        return;
    s->rc = store_auth_role(r, bytes_slice(&s->name), arena, &role);
    if (s->rc == -ENOENT)
        s->status = STATUS_ROLE_NOT_FOUND;
    if (s->rc == 0 && slice_equal(role.name, slice_from_str(AUTH_ROOT)))
        add_permission(body, &everything);
    else
        for (size_t i = 0; s->rc == 0 && i < role.n_permissions; i++)
            add_permission(body, &role.permissions[i]);
}

/* ---- the call ---- */

static void answer(struct show *s, struct store_read *r)
{
    struct arena arena;
    struct bytes body;

    if (ask_has_no_room(s->ask.call))
        return;
    arena_init(&arena);
    bytes_init(&body);
    s->tell(s, r, &arena, &body);
    if (s->status != STATUS_OK)
        grpc_finish_status(s->ask.call, s->status);
    else if (bytes_status(&body) < 0 || s->rc == -ENOMEM)
        ask_no_memory(s->ask.call);
    else if (s->rc < 0)
        grpc_finish(s->ask.call, GRPC_INTERNAL, "quorumfs: reading the store failed");
    else
        answer_unary(s->ask.app, s->ask.call, store_read_revision(r), 0, bytes_slice(&body));
    bytes_fini(&body);
    arena_fini(&arena);
}

static void on_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct show *s = arg;
    struct store_read *r;

    ask_done(&s->ask);
    if (status == STATUS_OK && epoch > node_line_epoch(s->ask.app->line))
        status = STATUS_TIMEOUT;
    if (status == STATUS_OK)
        status = auth_identify(s->ask.call, &s->id);
    r = node_line_read(s->ask.app->line);
    if (status == STATUS_OK && r == NULL)
        status = STATUS_TIMEOUT;
    if (status != STATUS_OK)
        grpc_finish_status(s->ask.call, status);
    else
        answer(s, r);
}

static void show(struct grpc_call *call, struct slice message,
                 void (*tell)(struct show *s, struct store_read *r, struct arena *arena, struct bytes *body))
{
    struct node_line *line = app_of(call)->line;
    struct show *s = ask_refused(call) ? NULL : ask_begin(call, sizeof *s);
    struct reader r = reader_make(message);
    struct slice name = {NULL, 0};
    struct wire_field f;

    if (s == NULL)
        return;
    s->tell = tell;
    while (wire_next(&r, &f))
        if (f.number == 1)
            wire_get_bytes(&r, &f, &name);
    bytes_append(&s->name, name);
    if (reader_status(&r) < 0)
        ask_malformed(call);
    else if (bytes_status(&s->name) < 0)
        ask_no_memory(call);
    else
        ask_waits(&s->ask, client_barrier(node_line_client(line), node_line_deadline_ms(line), on_barrier, s));
}

static void show_end(struct grpc_call *call)
{
    struct show *s = grpc_state(call);

    if (s != NULL)
        bytes_fini(&s->name);
    ask_end(call);
}

#define SHOW(name, rpc, tell_function)                                                                              \
    static void name##_message(struct grpc_call *call, struct slice message)                                        \
    {                                                                                                               \
        show(call, message, tell_function);                                                                         \
    }                                                                                                               \
    const struct grpc_method auth_##name = {                                                                        \
        .path = "/etcdserverpb.Auth/" rpc, .kind = GRPC_UNARY, .message = name##_message, .end = show_end}

SHOW(status, "AuthStatus", tell_status);
SHOW(user_get, "UserGet", tell_user);
SHOW(user_list, "UserList", tell_users);
SHOW(role_get, "RoleGet", tell_role);
SHOW(role_list, "RoleList", tell_roles);
