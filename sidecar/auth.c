/* auth.c - who a call comes from. */
#include "sidecar/auth.h"

#include "base/password.h"
#include "sidecar/ask.h"
#include "sidecar/turn.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct auth {
    struct tokens *tokens;
    bool owns_tokens;
    struct passwords *passwords;
    unsigned bcrypt_cost;
    bool client_cert_auth;
    bool known; /* state: as read in this turn of the loop; what is applied meanwhile is checked then */
    struct auth_state state;
};

struct tokens *auth_tokens(struct auth *a)
{
    return a->tokens;
}

struct passwords *auth_passwords(struct auth *a)
{
    return a->passwords;
}

unsigned auth_bcrypt_cost(const struct auth *a)
{
    return a->bcrypt_cost;
}

int auth_new(struct app *app, const struct auth_options *options, struct auth **ret_auth, char *ret_text, size_t text_size)
{
    struct auth *a = calloc(1, sizeof *a);
    int rc = 0;

    if (a != NULL)
        a->passwords = passwords_new(app->loop);
    if (a == NULL || a->passwords == NULL) {
        snprintf(ret_text, text_size, "out of memory");
        rc = -ENOMEM;
    }
    if (rc == 0 && options->first != NULL)
        a->tokens = options->first->tokens;
    else if (rc == 0)
        rc = tokens_new(options, &a->tokens, ret_text, text_size);
    if (rc < 0) {
        auth_free(a);
        return rc;
    }
    a->bcrypt_cost = options->bcrypt_cost != 0 ? options->bcrypt_cost : PASSWORD_COST_DEFAULT;
    a->owns_tokens = options->first == NULL;
    a->client_cert_auth = options->client_cert_auth;
    *ret_auth = a;
    return 0;
}

void auth_close(struct auth *a)
{
    passwords_close(a->passwords);
}

void auth_free(struct auth *a)
{
    if (a == NULL)
        return;
    if (a->owns_tokens)
        tokens_free(a->tokens);
    passwords_free(a->passwords);
    explicit_bzero(a, sizeof *a);
    free(a);
}

/* As clients write it: etcd's own in `token`, those of HTTP in `authorization`, some with a word in front. */
static struct slice find_token(const struct grpc_call *call)
{
    static const char bearer[] = "Bearer ";
    struct slice token = grpc_metadata(call, "token");

    if (token.len == 0)
        token = grpc_metadata(call, "authorization");
    if (slice_has_prefix(token, slice_from_str(bearer)))
        token = slice_make(token.data + sizeof bearer - 1, token.len - (sizeof bearer - 1));
    return token;
}

static void name_by_certificate(const struct grpc_call *call, struct auth_id *id)
{
    char name[AUTH_NAME_MAX_BYTES + 1];

    if (!grpc_common_name(call, name, sizeof name))
        return;
    id->len = strlen(name);
    memcpy(id->name, name, id->len);
}

/* NULL: no store. */
static const struct auth_state *read_state(struct app *app)
{
    struct auth *a = app->auth;
    struct store_read *r = a->known ? NULL : node_line_read(app->line);

    if (r != NULL)
        a->known = store_auth_state(r, &a->state) == 0;
    return a->known ? &a->state : NULL;
}

void auth_turn(struct auth *a)
{
    if (a != NULL)
        a->known = false;
}

uint16_t auth_identify(struct grpc_call *call, struct auth_id *ret_id)
{
    struct app *app = app_of(call);
    const struct auth_state *state;
    struct store_read *r;
    struct slice token;

    ret_id->len = 0;
    ret_id->revision = 1;
    if (app->auth == NULL)
        return STATUS_OK;
    state = read_state(app);
    if (state == NULL)
        return STATUS_TIMEOUT;
    ret_id->revision = state->revision;
    if (!state->enabled) {
        if (app->auth->client_cert_auth) /* for the history: nothing is checked */
            name_by_certificate(call, ret_id);
        return STATUS_OK;
    }
    token = find_token(call);
    if (token.len == 0) {
        if (app->auth->client_cert_auth)
            name_by_certificate(call, ret_id);
        return STATUS_OK;
    }
    r = node_line_read(app->line);
    if (r == NULL)
        return STATUS_TIMEOUT;
    return token_check(app->auth->tokens, node_line_header(app->line, 0).cluster_id, r, state, token, ret_id)
               ? STATUS_OK
               : STATUS_AUTH_INVALID_TOKEN;
}

/* ---- what he may do ---- */

struct question {
    int access;
    struct slice key, end;
    int64_t lease;
};

typedef int (*question_fn)(struct store_read *r, const struct auth_caller *caller, const struct question *q,
                           uint16_t *ret_status);

static uint16_t ask(struct grpc_call *call, question_fn question, const struct question *q)
{
    struct auth_id id;
    uint16_t status = auth_identify(call, &id);
    const struct auth_caller caller = auth_id_caller(&id);
    struct store_read *r = status == STATUS_OK ? node_line_read(app_of(call)->line) : NULL;

    if (status == STATUS_OK && (r == NULL || question(r, &caller, q, &status) < 0))
        status = STATUS_TIMEOUT;
    return status;
}

static int ask_range(struct store_read *r, const struct auth_caller *caller, const struct question *q, uint16_t *ret_status)
{
    return store_auth_range(r, caller, q->access, q->key, q->end, ret_status);
}

static int ask_lease(struct store_read *r, const struct auth_caller *caller, const struct question *q, uint16_t *ret_status)
{
    return store_auth_lease(r, caller, q->access, q->lease, ret_status);
}

static int ask_lease_owner(struct store_read *r, const struct auth_caller *caller, const struct question *q, uint16_t *ret_status)
{
    return store_auth_lease_owner(r, caller, q->lease, ret_status);
}

static int ask_admin(struct store_read *r, const struct auth_caller *caller, const struct question *q, uint16_t *ret_status)
{
    return store_auth_admin(r, caller, ret_status);
}

static int ask_anybody(struct store_read *r, const struct auth_caller *caller, const struct question *q, uint16_t *ret_status)
{
    return store_auth_anybody(r, caller, ret_status);
}

uint16_t auth_range(struct grpc_call *call, int access, struct slice key, struct slice range_end)
{
    return ask(call, ask_range, &(struct question){.access = access, .key = key, .end = range_end});
}

uint16_t auth_prefix(struct grpc_call *call, struct slice prefix)
{
    struct arena arena;
    struct slice end;
    uint16_t status;

    arena_init(&arena);
    status = turn_prefix_end(prefix, &arena, &end) < 0 ? STATUS_TOO_MANY_REQUESTS : auth_range(call, AUTH_READ, prefix, end);
    arena_fini(&arena);
    return status;
}

uint16_t auth_lease(struct grpc_call *call, int access, int64_t lease)
{
    return ask(call, ask_lease, &(struct question){.access = access, .lease = lease});
}

uint16_t auth_lease_owner(struct grpc_call *call, int64_t lease)
{
    return ask(call, ask_lease_owner, &(struct question){.lease = lease});
}

uint16_t auth_anybody(struct grpc_call *call)
{
    return ask(call, ask_anybody, NULL);
}

static bool refuses(struct grpc_call *call, question_fn question)
{
    uint16_t status = ask(call, question, NULL);

    if (status != STATUS_OK)
        grpc_finish_status(call, status);
    return status != STATUS_OK;
}

bool auth_refuses_admin(struct grpc_call *call)
{
    return refuses(call, ask_admin);
}

bool auth_refuses_nobody(struct grpc_call *call)
{
    return refuses(call, ask_anybody);
}
