/* auth_login.c - etcdserverpb.Auth/Authenticate: a password for a token.
 *
 * The password is compared in a worker (auth_password.c). What it was compared with may have changed
 * meanwhile: then once more. */
#include "proto/wire.h"
#include "sidecar/ask.h"
#include "sidecar/auth.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>

#define SECRET_LOOK_MS 20

struct login {
    struct ask ask;
    struct password_job *job;
    struct bytes request;        /* no more of it than is compared */
    struct slice name, password; /* in it */
    uint64_t stamp;              /* of the user whose hash was compared */
    uv_timer_t *secret_timer;    /* NULL unless the login has waited for the cluster's secret */
    uint64_t secret_deadline_ms;
};

/* etcd has no code of its own for these. */
static const char no_password[] = "auth: authentication failed, password was given for no password user";
static const char verify_only[] = "auth: token signing attempted with verify-only key";

static void go_on(struct login *l, bool compared);

static void on_secret_timer(uv_timer_t *timer)
{
    go_on(timer->data, true);
}

static void free_timer(uv_handle_t *timer)
{
    free(timer);
}

/* After a restore or an upgrade the secret comes one entry later. That entry takes no revision, so the node sends no notice. */
static void wait_for_secret(struct login *l)
{
    struct app *app = l->ask.app;

    if (l->secret_timer == NULL) {
        l->secret_timer = malloc(sizeof *l->secret_timer);
        if (l->secret_timer == NULL) {
            ask_no_memory(l->ask.call);
            return;
        }
        uv_timer_init(app->loop, l->secret_timer);
        l->secret_timer->data = l;
        l->secret_deadline_ms = node_line_deadline_ms(app->line);
    }
    if (client_now_ms() >= l->secret_deadline_ms)
        grpc_finish_status(l->ask.call, STATUS_TIMEOUT);
    else
        uv_timer_start(l->secret_timer, on_secret_timer, SECRET_LOOK_MS, 0);
}

static void answer(struct login *l, struct store_read *r, const struct auth_state *state, const struct auth_user *user)
{
    struct app *app = l->ask.app;
    struct bytes token, body;
    int rc;

    bytes_init(&token);
    bytes_init(&body);
    rc = token_make(auth_tokens(app->auth), node_line_header(app->line, 0).cluster_id, state, user, &token);
    bytes_u8(&body, 2 << 3 | WIRE_BYTES);
    bytes_varint_slice(&body, bytes_slice(&token));
    if (rc == -EAGAIN)
        wait_for_secret(l);
    else if (rc == -EPERM)
        grpc_finish(l->ask.call, GRPC_UNKNOWN, verify_only);
    else if (rc == -EIO)
        grpc_finish(l->ask.call, GRPC_INTERNAL, "quorumfs: the token could not be signed");
    else if (rc < 0 || bytes_status(&body) < 0)
        ask_no_memory(l->ask.call);
    else
        answer_unary(app, l->ask.call, store_read_revision(r), 0, bytes_slice(&body));
    bytes_fini(&token);
    bytes_fini(&body);
}

/* The user, or in his place root, who is always there: so that it takes as long. */
static int find_user(const struct login *l, struct store_read *r, struct arena *arena, struct auth_user *ret_user,
                     bool *ret_nobody)
{
    int rc = store_auth_user(r, l->name, arena, ret_user);

    *ret_nobody = rc == -ENOENT;
    return *ret_nobody ? store_auth_user(r, slice_from_str(AUTH_ROOT), arena, ret_user) : rc;
}

static void on_compared(void *arg, int matches, struct slice hash);

static void compare(struct login *l, const struct auth_user *user, bool nobody)
{
    struct auth_user asked = *user;
    bool full;

    if (user->no_password && !nobody) {
        grpc_finish(l->ask.call, GRPC_UNKNOWN, no_password);
        return;
    }
    l->stamp = user->stamp;
    asked.name = l->name; /* It waits for its turn in the same way whether the user exists or not. */
    l->job = passwords_compare(auth_passwords(l->ask.app->auth), l->password, &asked, nobody, on_compared, l, &full);
    if (l->job == NULL && full)
        grpc_finish_status(l->ask.call, STATUS_TOO_MANY_REQUESTS);
    else if (l->job == NULL)
        ask_no_memory(l->ask.call);
}

/* compared: the password was right for a user with that stamp. */
static void go_on(struct login *l, bool compared)
{
    struct store_read *r = node_line_read(l->ask.app->line);
    struct auth_state state;
    struct auth_user user;
    struct arena arena;
    bool nobody = false;
    int rc;

    if (r == NULL) {
        grpc_finish_status(l->ask.call, STATUS_TIMEOUT);
        return;
    }
    arena_init(&arena);
    rc = store_auth_state(r, &state);
    if (rc == 0 && state.enabled)
        rc = passwords_look(auth_passwords(l->ask.app->auth), r, &state);
    if (rc == 0 && state.enabled)
        rc = find_user(l, r, &arena, &user, &nobody);
    if (rc < 0)
        grpc_finish(l->ask.call, GRPC_INTERNAL, "quorumfs: reading the store failed");
    else if (!state.enabled)
        grpc_finish_status(l->ask.call, STATUS_AUTH_NOT_ENABLED);
    else if (compared && !nobody && user.stamp == l->stamp)
        answer(l, r, &state, &user);
    else
        compare(l, &user, nobody);
    OPENSSL_cleanse(&state, sizeof state);
    arena_fini(&arena);
}

static void on_compared(void *arg, int matches, struct slice hash)
{
    struct login *l = arg;

    l->job = NULL;
    if (matches == 1)
        go_on(l, true);
    else
        grpc_finish_status(l->ask.call, STATUS_AUTH_FAILED);
}

static void on_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct login *l = arg;

    ask_done(&l->ask);
    if (status == STATUS_OK && epoch > node_line_epoch(l->ask.app->line))
        status = STATUS_TIMEOUT;
    if (status != STATUS_OK)
        grpc_finish_status(l->ask.call, status);
    else
        go_on(l, false);
}

/* A name keeps one byte more than any user's, so that a long one stays unknown. */
static void keep_request(struct login *l)
{
    l->name.len = l->name.len <= AUTH_NAME_MAX_BYTES ? l->name.len : AUTH_NAME_MAX_BYTES + 1;
    l->password.len = l->password.len < AUTH_PASSWORD_MAX_BYTES ? l->password.len : AUTH_PASSWORD_MAX_BYTES;
    bytes_append(&l->request, l->name);
    bytes_append(&l->request, l->password);
    if (l->request.data != NULL) {
        l->name.data = l->request.data;
        l->password.data = l->request.data + l->name.len;
    }
    grpc_give_back(l->ask.call, GRPC_BUDGET_REQUESTS, SIZE_MAX);
}

static void login_message(struct grpc_call *call, struct slice message)
{
    struct node_line *line = app_of(call)->line;
    struct login *l = ask_refused(call) ? NULL : ask_begin(call, sizeof *l);
    struct wire_field f;
    struct reader r;

    if (l == NULL)
        return;
    r = reader_make(message);
    while (wire_next(&r, &f)) {
        if (f.number == 1)
            wire_get_bytes(&r, &f, &l->name);
        else if (f.number == 2)
            wire_get_bytes(&r, &f, &l->password);
    }
    keep_request(l);
    if (bytes_status(&l->request) < 0)
        ask_no_memory(call);
    else if (reader_status(&r) < 0)
        ask_malformed(call);
    else if (!grpc_take(call, BUDGET_LOGINS, 1))
        grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
    else
        ask_waits(&l->ask, client_barrier(node_line_client(line), node_line_deadline_ms(line), on_barrier, l));
}

static void login_end(struct grpc_call *call)
{
    struct login *l = grpc_state(call);

    if (l == NULL)
        return;
    passwords_cancel(l->job);
    if (l->secret_timer != NULL)
        uv_close((uv_handle_t *)l->secret_timer, free_timer);
    OPENSSL_cleanse(l->request.data, l->request.len);
    bytes_fini(&l->request);
    ask_end(call);
}

const struct grpc_method auth_authenticate = {
    .path = "/etcdserverpb.Auth/Authenticate", .kind = GRPC_UNARY, .message = login_message, .end = login_end};
