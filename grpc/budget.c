/* budget.c - the accounts of budgets, calls that wait for room, and shedding. budget.h has the rules.
 *
 * Time is counted in the server's ticks, which come once a second while the loop runs. So a server that was itself stopped or
 * busy does not take its clients for stalled. */
#include "grpc/conn.h"

#include <stdio.h>

static const struct grpc_budget defaults[GRPC_BUDGET_SERVICES] = {
    [GRPC_BUDGET_CONNECTIONS] = {"connections", SERVER_CONNS_MAX, 1, true},
    [GRPC_BUDGET_CALLS] = {"calls", SERVER_STREAMS_MAX, SIZE_MAX, false}, /* HTTP/2 itself enforces the share. */
    [GRPC_BUDGET_INPUT] = {"incomplete_requests", SERVER_INPUT_MAX_BYTES, CONN_INPUT_MAX_BYTES, false},
    [GRPC_BUDGET_REQUESTS] = {"open_requests", SERVER_REQUESTS_MAX_BYTES, SERVER_REQUESTS_MAX_BYTES / 2, false},
    [GRPC_BUDGET_OUTPUT] = {"unread_answers", SERVER_OUTPUT_MAX_BYTES, SERVER_OUTPUT_MAX_BYTES / OUTPUT_SHARES, false},
};

void budgets_init(struct grpc_server *s)
{
    list_init(&s->waiting);
    s->tick = 1;
    for (unsigned b = 0; b < GRPC_BUDGETS; b++) {
        struct grpc_budget *rule = &s->config.budgets[b];

        if (b < GRPC_BUDGET_SERVICES) {
            rule->name = defaults[b].name;
            rule->limit = rule->limit != 0 ? rule->limit : defaults[b].limit;
            rule->share = rule->share != 0 ? rule->share : defaults[b].share;
        }
        s->counters.budgets[b].limit = rule->limit;
        s->pressure[b].asker = SIZE_MAX;
    }
}

const char *grpc_budget_name(const struct grpc_server *s, unsigned budget)
{
    return s->config.budgets[budget].name;
}

/* ---- accounts ---- */

void conn_hold(struct conn *c, unsigned budget, ssize_t delta)
{
    c->held[budget] += (size_t)delta;
    c->server->counters.budgets[budget].used += (uint64_t)delta;
}

void call_hold(struct grpc_call *call, unsigned budget, ssize_t delta)
{
    call->held[budget] += (size_t)delta;
    conn_hold(call->conn, budget, delta);
}

void grpc_give_back(struct grpc_call *call, unsigned budget, size_t amount)
{
    call_hold(call, budget, -(ssize_t)(amount < call->held[budget] ? amount : call->held[budget]));
}

void call_hold_out(struct grpc_call *call, struct grpc_out *out, bool queued)
{
    const ssize_t bytes = (ssize_t)(out->total + sizeof *out + out->n_bodies * sizeof(struct body *));
    uint64_t *used = &call->conn->server->counters.budgets[GRPC_BUDGET_OUTPUT].used;

    call_hold(call, GRPC_BUDGET_OUTPUT, queued ? bytes : -bytes);
    for (uint32_t i = 0; i < out->n_bodies; i++) {
        struct body *b = out->bodies[i];

        if (queued && b->queued++ > 0)
            *used -= b->len;
        else if (!queued && --b->queued > 0)
            *used += b->len;
    }
}

static size_t used(const struct grpc_server *s, unsigned budget)
{
    return s->counters.budgets[budget].used;
}

static size_t overdraft_limit(const struct grpc_budget *rule)
{
    return rule->limit + (rule->limit + 7) / 8;
}

/* ---- stalled calls ---- */

void pace_restart(struct pace *p, const struct grpc_server *s)
{
    *p = (struct pace){.tick = s->tick};
}

void pace_note(struct pace *p, const struct grpc_server *s, size_t bytes)
{
    p->bytes += bytes;
    if (p->bytes >= STALL_STEP_BYTES)
        pace_restart(p, s);
}

static bool stands(const struct pace *p, const struct grpc_server *s)
{
    return s->tick - p->tick > STALL_SECONDS;
}

bool call_incomplete(const struct grpc_call *call)
{
    if (call->finished)
        return false;
    if (!call->begun)
        return !call->is_http;
    return grpc_frames_partial(&call->frames) || call->form_held > 0 || (call_asks_once(call) && !call->got_message);
}

static bool call_stalled(const struct grpc_call *call)
{
    const struct grpc_server *s = call->conn->server;

    return (call->out_bytes > 0 && stands(&call->read, s)) || (call_incomplete(call) && stands(&call->heard, s));
}

/* If the socket takes nothing, all calls of the connection are stalled. */
static size_t stalled_weight(const struct conn *c, unsigned budget)
{
    size_t weight = 0;

    if (c->writing && stands(&c->read, c->server))
        return c->held[budget];
    LIST_FOREACH(it, &c->calls)
    {
        const struct grpc_call *call = LIST_ITEM(it, struct grpc_call, link);

        weight += call_stalled(call) ? call->held[budget] : 0;
    }
    return weight;
}

/* NULL: nobody holds any. Calls become stalled only at a tick, so a search without a result is not repeated before the next. */
static struct conn *heaviest(struct grpc_server *s, unsigned budget, bool stalled)
{
    struct conn *found = NULL;
    size_t most = 0;

    if (stalled && s->pressure[budget].none_stalled_tick == s->tick)
        return NULL;
    LIST_FOREACH(it, &s->conns)
    {
        struct conn *c = LIST_ITEM(it, struct conn, link);
        const size_t weight = stalled && c->held[budget] > most ? stalled_weight(c, budget) : c->held[budget];

        if (weight > most) {
            most = weight;
            found = c;
        }
    }
    if (stalled && found == NULL)
        s->pressure[budget].none_stalled_tick = s->tick;
    return found;
}

/* ---- reporting ---- */

static void note_exhausted(struct grpc_server *s, unsigned budget)
{
    const struct grpc_budget *rule = &s->config.budgets[budget];

    if (!s->counters.budgets[budget].exhausted && s->config.log != NULL)
        log_warn(s->config.log, "clients have used up the budget %s, whose limit is %zu", rule->name, rule->limit);
    s->counters.budgets[budget].exhausted = 1;
    s->pressure[budget].exhausted_tick = s->tick;
}

/* At most one line a second for each budget; the metrics count all cases. */
static void tell(struct conn *c, unsigned budget, const char *action, uint64_t *told_tick)
{
    struct grpc_server *s = c->server;
    char client[CONN_NAME_MAX];

    if (*told_tick == s->tick || s->config.log == NULL)
        return;
    *told_tick = s->tick;
    conn_name(c, client);
    log_warn(s->config.log, "%s client %s, which holds %zu of the budget %s (%zu of %zu are in use)", action, client,
             c->held[budget], s->config.budgets[budget].name, used(s, budget), s->config.budgets[budget].limit);
}

void conn_refused(struct conn *c, unsigned budget)
{
    c->server->counters.budgets[budget].refused++;
    tell(c, budget, "refused a request of", &c->server->pressure[budget].told_refused_tick);
}

static void shed(struct conn *c, unsigned budget)
{
    c->server->counters.budgets[budget].shed++;
    tell(c, budget, "closed the connection of", &c->server->pressure[budget].told_shed_tick);
    conn_close(c);
}

/* ---- taking ---- */

/* Whether somebody would be shed for a connection that holds so much. The connections are searched once a turn. */
static bool can_make_room(struct grpc_server *s, unsigned budget, size_t weight)
{
    struct pressure *p = &s->pressure[budget];

    if (!p->searched) {
        const struct conn *c = heaviest(s, budget, false);

        p->searched = true;
        p->heaviest = heaviest(s, budget, true) != NULL ? SIZE_MAX : c != NULL ? c->held[budget] : 0;
    }
    if (p->heaviest / 2 < weight)
        return false;
    p->asker = weight < p->asker ? weight : p->asker;
    return true;
}

bool conn_may_take(struct conn *c, unsigned budget, size_t amount)
{
    struct grpc_server *s = c->server;
    const struct grpc_budget *rule = &s->config.budgets[budget];
    const size_t weight = c->held[budget] + amount, total = used(s, budget) + amount;

    if (weight <= rule->share && total <= rule->limit)
        return true;
    if (weight <= rule->share) {
        note_exhausted(s, budget);
        if (total <= overdraft_limit(rule) &&
            (rule->never_sheds ? weight <= rule->limit / LIGHT_SHARES : can_make_room(s, budget, weight)))
            return true;
    }
    conn_refused(c, budget);
    return false;
}

bool grpc_take(struct grpc_call *call, unsigned budget, size_t amount)
{
    if (!conn_may_take(call->conn, budget, amount))
        return false;
    call_hold(call, budget, (ssize_t)amount);
    return true;
}

/* A connection that has no call, or only stalled ones, makes way for a new one; of these the one that was silent longest. */
bool server_may_accept(struct grpc_server *s)
{
    struct conn *found = NULL;

    if (used(s, GRPC_BUDGET_CONNECTIONS) < s->config.budgets[GRPC_BUDGET_CONNECTIONS].limit)
        return true;
    note_exhausted(s, GRPC_BUDGET_CONNECTIONS);
    LIST_FOREACH(it, &s->conns)
    {
        struct conn *c = LIST_ITEM(it, struct conn, link);

        if ((found == NULL || c->heard_ms < found->heard_ms) &&
            stalled_weight(c, GRPC_BUDGET_CALLS) == c->held[GRPC_BUDGET_CALLS])
            found = c;
    }
    if (found != NULL)
        shed(found, GRPC_BUDGET_CONNECTIONS);
    else
        s->counters.budgets[GRPC_BUDGET_CONNECTIONS].refused++;
    return found != NULL;
}

/* ---- room for answers ---- */

/* A light connection may use the overdraft, so small reads do not wait until somebody is shed. */
static bool server_has_room(const struct conn *c, size_t bytes)
{
    const struct grpc_budget *rule = &c->server->config.budgets[GRPC_BUDGET_OUTPUT];
    const bool light = c->held[GRPC_BUDGET_OUTPUT] + bytes <= rule->limit / LIGHT_SHARES;

    return used(c->server, GRPC_BUDGET_OUTPUT) + bytes <= (light ? overdraft_limit(rule) : rule->limit);
}

/* A connection may pass its share by one answer, because an answer can be larger than a share. */
static bool below_share(const struct conn *c, size_t shares)
{
    return c->held[GRPC_BUDGET_OUTPUT] < shares * c->server->config.budgets[GRPC_BUDGET_OUTPUT].share;
}

bool grpc_has_room(const struct grpc_call *call)
{
    return call->reserved > 0 || call->method->method->drained == NULL || server_has_room(call->conn, 0);
}

bool grpc_output_allowed(const struct grpc_call *call)
{
    const struct conn *c = call->conn;

    return call->reserved > 0 || (below_share(c, 2) && server_has_room(c, 0)) || c->output_bytes == 0;
}

bool conn_ignores_answers(const struct conn *c)
{
    return c->output_bytes > 0 && !below_share(c, 1) && stands(&c->read, c->server);
}

static void set_reserved(struct grpc_call *call, size_t bytes)
{
    call_hold(call, GRPC_BUDGET_OUTPUT, (ssize_t)bytes - (ssize_t)call->reserved);
    call->conn->server->reserved += bytes - call->reserved;
    call->reserved = bytes;
}

static void stop_waiting(struct grpc_call *call)
{
    list_remove(&call->waiting_link);
    if (list_empty(&call->conn->waiting))
        list_remove(&call->conn->waiting_link);
}

/* Streams that only wait for the server's limit stand in front, since their connection's share does not hold them up. */
void call_wait_for_room(struct grpc_call *call, size_t bytes)
{
    struct conn *c = call->conn;

    stop_waiting(call);
    call->wanted = bytes;
    call->waiting_tick = c->server->tick;
    if (list_empty(&c->waiting))
        list_push_back(&c->server->waiting, &c->waiting_link);
    list_push_back(bytes == 0 ? c->waiting.next : &c->waiting, &call->waiting_link);
}

bool grpc_reserve(struct grpc_call *call, size_t bytes)
{
    struct conn *c = call->conn;
    const size_t most = c->server->config.budgets[GRPC_BUDGET_OUTPUT].limit / 2;

    bytes = bytes < most ? bytes : most;
    if (bytes > call->reserved) {
        set_reserved(call, 0); /* Calls that held some room while they waited for more could wait for each other. */
        if (!list_empty(&c->waiting) || !below_share(c, 1) || !server_has_room(c, bytes)) {
            call_wait_for_room(call, bytes);
            return false;
        }
    }
    set_reserved(call, bytes);
    return true;
}

void call_release(struct grpc_call *call)
{
    stop_waiting(call);
    set_reserved(call, 0);
    for (unsigned b = GRPC_BUDGET_REQUESTS; b < GRPC_BUDGETS; b++)
        if (b != GRPC_BUDGET_OUTPUT && call->held[b] > 0)
            grpc_give_back(call, b, SIZE_MAX);
}

/* Sheds the connection that is due, for the sake of one that would hold `asker`. False: there is none. */
static bool shed_one(struct grpc_server *s, unsigned budget, size_t asker)
{
    struct conn *c = heaviest(s, budget, true);

    if (c == NULL && asker != SIZE_MAX && (c = heaviest(s, budget, false)) != NULL && c->held[budget] / 2 < asker)
        c = NULL;
    if (c != NULL)
        shed(c, budget);
    return c != NULL;
}

/* The connections take turns, one answer each. A short wait is normal on a busy server, and nobody is shed for it. Clients that
 * do read get ANSWER_PATIENCE_SECONDS before one of them is shed. */
static void serve_waiting(struct grpc_server *s)
{
    struct list blocked;

    list_init(&blocked);
    while (!list_empty(&s->waiting)) {
        struct conn *c = LIST_ITEM(s->waiting.next, struct conn, waiting_link);
        struct grpc_call *call = LIST_ITEM(c->waiting.next, struct grpc_call, waiting_link);
        const bool its_turn = call->wanted == 0 || below_share(c, 1);

        list_remove(&c->waiting_link);
        if (its_turn && server_has_room(c, call->wanted)) {
            list_push_back(&s->waiting, &c->waiting_link);
            stop_waiting(call);
            set_reserved(call, call->wanted);
            list_remove(&call->drained_link);
            list_push_back(&s->drained, &call->drained_link);
            continue;
        }
        list_push_back(&blocked, &c->waiting_link);
        if (its_turn && s->tick - call->waiting_tick >= STALL_SECONDS) {
            const bool impatient = s->tick - call->waiting_tick > ANSWER_PATIENCE_SECONDS;

            note_exhausted(s, GRPC_BUDGET_OUTPUT);
            if (shed_one(s, GRPC_BUDGET_OUTPUT, impatient ? c->held[GRPC_BUDGET_OUTPUT] + call->wanted : SIZE_MAX))
                server_wake(s);
        }
    }
    while (!list_empty(&blocked)) {
        struct list *it = blocked.next;

        list_remove(it);
        list_push_back(&s->waiting, it);
    }
}

/* ---- turns and ticks ---- */

/* Answers that nobody could reserve, such as those of changes, have piled up. A single long message is no reason to shed. */
static bool output_overflows(const struct grpc_server *s)
{
    const size_t most = s->config.budgets[GRPC_BUDGET_OUTPUT].limit / 2 * 3;
    size_t longest = 0;

    if (used(s, GRPC_BUDGET_OUTPUT) <= most)
        return false;
    LIST_FOREACH(it, &s->conns)
    {
        LIST_FOREACH(jt, &LIST_ITEM(it, struct conn, link)->calls)
        {
            const struct grpc_out *out = LIST_ITEM(jt, struct grpc_call, link)->out_first;

            if (out != NULL && out->total > longest)
                longest = out->total;
        }
    }
    return used(s, GRPC_BUDGET_OUTPUT) > most + longest;
}

void budgets_turn(struct grpc_server *s)
{
    for (unsigned b = GRPC_BUDGET_CALLS; b < GRPC_BUDGETS; b++) {
        struct pressure *p = &s->pressure[b];

        while (used(s, b) - (b == GRPC_BUDGET_OUTPUT ? s->reserved : 0) > s->config.budgets[b].limit) {
            note_exhausted(s, b);
            if (s->config.budgets[b].never_sheds ||
                !shed_one(s, b, b == GRPC_BUDGET_OUTPUT && output_overflows(s) ? 0 : p->asker))
                break;
            server_wake(s); /* The calls that ended may have left work for others. */
        }
        p->searched = false;
        p->asker = SIZE_MAX;
    }
    serve_waiting(s);
}

void budgets_tick(struct grpc_server *s)
{
    s->tick++;
    for (unsigned b = 0; b < GRPC_BUDGETS; b++) {
        if (!s->counters.budgets[b].exhausted || s->tick - s->pressure[b].exhausted_tick <= BUDGET_EXHAUSTED_SECONDS)
            continue;
        s->counters.budgets[b].exhausted = 0;
        if (s->config.log != NULL)
            log_info(s->config.log, "the budget %s has room again", s->config.budgets[b].name);
    }
}

static void end_incomplete(struct grpc_call *call)
{
    struct conn *c = call->conn;
    char text[96];

    c->server->counters.requests_incomplete++;
    c->http1.keep = false;
    snprintf(text, sizeof text, "quorumfs: the request stayed incomplete for %llu s",
             (unsigned long long)c->server->config.incomplete_seconds);
    if (call->begun)
        grpc_finish(call, GRPC_DEADLINE_EXCEEDED, text);
    else
        call_cut(call);
}

void conn_expire_calls(struct conn *c)
{
    const struct grpc_server *s = c->server;

    LIST_FOREACH_SAFE(it, &c->calls)
    {
        struct grpc_call *call = LIST_ITEM(it, struct grpc_call, link);

        if (call_incomplete(call) && s->tick - call->heard.tick > s->config.incomplete_seconds) {
            pace_restart(&call->heard, s);
            end_incomplete(call);
        } else if (!list_empty(&call->waiting_link) && call->wanted > 0 && s->tick - call->waiting_tick > ANSWER_WAIT_SECONDS) {
            conn_refused(c, GRPC_BUDGET_OUTPUT);
            grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
        }
    }
}
