/* clients.c - programs that use the cluster: puts with and without a session, of content that came before them or in parts,
 * barriers and reads; each at one node at a time. */
#include "tests/sim/world.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/parts.h"
#include "proto/command.h"

#define MAX_CLIENTS 12
#define KEYS 6
#define PIPELINE 8 /* unanswered puts without a session, of one client */

/* One request at a node. Freed when its done() has come. */
struct request {
    struct world *world;
    int client, node;
    bool retried; /* belongs to a session: an unknown outcome is tried again */
    bool cancelled;
    char key[32], value[48];
    uint64_t sequence;
    int64_t bound; /* newest revision acknowledged before it was first asked: a read must see it, a put comes after */
    enum { RAISES, GRANTS, STAGES, TAKES } step; /* of a put whose content comes first */
    bool patches; /* that one has its content with it, as parts of a file */
    int64_t lease;
    struct node_proposal proposal;
    struct node_barrier barrier;
};

struct client {
    uint64_t session, sequence;
    bool waits;        /* for its session's put */
    int64_t bound;     /* of that put */
    char key[32], value[48]; /* of that put */
    unsigned in_flight, counter;
};

struct clients {
    struct client at[MAX_CLIENTS];
    int n;
    bool stopped;
    bool stages;    /* some content before its put; the cluster has this program's version then */
    unsigned think; /* ms between two requests of a client */
};

struct clients *clients_new(struct world *w)
{
    struct clients *c = calloc(1, sizeof *c);

    c->n = 1 + (int)rng_below(&w->rng, MAX_CLIENTS);
    c->think = 1 + (unsigned)rng_below(&w->rng, 100) + (w->padding > 3000 ? 400 : 0);
    c->stages = rng_chance(&w->rng, 300);
    for (int i = 0; i < c->n; i++) {
        c->at[i].session = rng_next(&w->rng) | 1;
        world_at(w, rng_below(&w->rng, 1 * SECOND), SIM_CLIENT, 0, (uint64_t)i);
    }
    return c;
}

void clients_free(struct clients *c)
{
    free(c);
}

void clients_stop(struct world *w)
{
    w->clients->stopped = true;
}

bool clients_idle(const struct world *w)
{
    for (int i = 0; i < w->clients->n; i++)
        if (w->clients->at[i].waits || w->clients->at[i].in_flight > 0)
            return false;
    return true;
}

static bool is_unknown(uint16_t status)
{
    return status == STATUS_TIMEOUT || status == STATUS_LEADER_CHANGED || status == STATUS_STOPPED;
}

static void again(struct world *w, int client)
{
    world_at(w, 1 + rng_below(&w->rng, w->clients->think * MS), SIM_CLIENT, 0, (uint64_t)client);
}

static void put_done(struct node_proposal *p, uint16_t status, int64_t revision, struct slice body)
{
    struct request *q = LIST_ITEM(p, struct request, proposal);
    struct world *w = q->world;
    struct client *c = &w->clients->at[q->client];

    world_note(w, "client %d: put %s=%s at node %d: %s, revision %lld", q->client, q->key, q->value, q->node,
               status_name(status), (long long)revision);
    if (status == STATUS_OK) {
        w->stats.acknowledged++;
        if (revision <= q->bound)
            world_violation(w, "%s has revision %lld, and %lld was acknowledged before it was asked for", q->value,
                            (long long)revision, (long long)q->bound);
        check_acknowledged(w, q->key, q->value, revision);
    } else if (is_unknown(status)) {
        w->stats.unknown++;
    } else {
        w->stats.refused++;
        if (status != STATUS_NO_LEADER && status != STATUS_TOO_MANY_REQUESTS)
            world_violation(w, "client %d: put is answered with %s", q->client, status_name(status));
        if (!q->retried)
            check_refused(w, q->value);
    }
    if (q->retried && status == STATUS_OK)
        c->waits = false;
    if (q->retried && status != STATUS_OK)
        w->stats.retried++;
    if (!q->retried)
        c->in_flight--;
    if (q->retried)
        again(w, q->client);
    free(q);
}

static void pad(const struct world *w, const char *value, struct bytes *ret_padded)
{
    bytes_init(ret_padded);
    bytes_append(ret_padded, slice_from_str(value));
    if (w->padding > 0) {
        size_t n = 1 + crc32c(0, value, strlen(value)) % w->padding;

        memset(bytes_grow(ret_padded, n), VALUE_END, n);
    }
}

/* At the request's node. */
static void send_command(struct request *q, const struct command *cmd,
                         void (*done)(struct node_proposal *p, uint16_t status, int64_t revision, struct slice body))
{
    struct bytes encoded;

    bytes_init(&encoded);
    command_encode(cmd, &encoded);
    q->proposal = (struct node_proposal){.done = done};
    q->proposal.take_command = bytes_take(&encoded, &q->proposal.command_len);
    node_propose(q->world->nodes[q->node].node, &q->proposal);
}

static void propose(struct world *w, int client, struct sim_node *s, bool session)
{
    struct client *c = &w->clients->at[client];
    struct request *q = calloc(1, sizeof *q);
    struct command cmd = {.kind = COMMAND_PUT};
    struct bytes padded;

    q->world = w;
    q->client = client;
    q->node = s->index;
    q->retried = session;
    if (session) {
        if (!c->waits) {
            c->sequence++;
            c->waits = true;
            c->bound = check_newest_acknowledged(w);
            snprintf(c->key, sizeof c->key, "key%llu", (unsigned long long)rng_below(&w->rng, KEYS));
            snprintf(c->value, sizeof c->value, "s%d.%llu", client, (unsigned long long)c->sequence);
        }
        q->bound = c->bound;
        cmd.session = c->session;
        cmd.sequence = c->sequence;
        snprintf(q->key, sizeof q->key, "%s", c->key);
        snprintf(q->value, sizeof q->value, "%s", c->value);
    } else {
        c->in_flight++;
        q->bound = check_newest_acknowledged(w);
        snprintf(q->key, sizeof q->key, "key%llu", (unsigned long long)rng_below(&w->rng, KEYS));
        snprintf(q->value, sizeof q->value, "p%d.%u", client, ++c->counter);
    }
    cmd.put.key = slice_from_str(q->key);
    pad(w, q->value, &padded);
    cmd.put.value = bytes_slice(&padded);
    w->stats.proposed++;
    send_command(q, &cmd, put_done);
    bytes_fini(&padded);
}

/* ---- puts whose content comes first ---- */

static void next_step(struct request *q);

static void step_done(struct node_proposal *p, uint16_t status, int64_t revision, struct slice body)
{
    struct request *q = LIST_ITEM(p, struct request, proposal);
    struct world *w = q->world;

    world_note(w, "client %d: %s=%s, step %d at node %d: %s, revision %lld", q->client, q->key, q->value, q->step, q->node,
               status_name(status), (long long)revision);
    if (status == STATUS_OK && q->step != TAKES) {
        q->step = q->patches ? TAKES : q->step + 1;
        next_step(q);
        return;
    }
    if (status == STATUS_OK) {
        w->stats.staged++;
        check_acknowledged(w, q->key, q->value, revision);
    } else if (q->step != TAKES || !is_unknown(status)) {
        check_refused(w, q->value);
    }
    w->clients->at[q->client].in_flight--;
    free(q);
}

/* The value as two parts of a file, which is cut behind them: so it has nothing of the value before. */
static struct slice parts_of(struct slice value, struct bytes *parts)
{
    uint8_t *out = bytes_grow(parts, 2 * PART_HEADER_BYTES + value.len);

    out = part_put(out, 0, slice_make(value.data, 1));
    part_put(out, 1, slice_make(value.data + 1, value.len - 1));
    return bytes_slice(parts);
}

/* Each at any node. What was staged may have expired when it is to be taken. */
static void next_step(struct request *q)
{
    struct world *w = q->world;
    struct command cmd = {.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = APPLY_VERSION}; /* no member publishes it */
    struct op op = {.kind = OP_PUT};
    struct sim_node *s = &w->nodes[rng_below(&w->rng, (uint64_t)w->n_nodes)];
    struct bytes padded, parts;
    uint8_t reference[9];

    while (s->node == NULL) /* one is there: it has just answered */
        s = &w->nodes[(s->index + 1) % w->n_nodes];
    q->node = s->index;
    pad(w, q->value, &padded);
    bytes_init(&parts);
    put_be64(reference, (uint64_t)q->lease);
    reference[8] = 'n';
    if (q->step == STAGES)
        op.put = (struct op_put){.key = slice_make(reference + 8, 1), .value = bytes_slice(&padded), .lease = q->lease, .mode = PUT_STAGE};
    else
        op.put = (struct op_put){.key = slice_from_str(q->key), .value = slice_make(reference, sizeof reference), .mode = PUT_STAGED};
    if (q->step == GRANTS) {
        cmd.kind = COMMAND_LEASE_GRANT;
        cmd.lease = (struct lease_op){.id = q->lease, .ttl_s = 5};
    } else if (q->step != RAISES && q->patches) {
        cmd.kind = COMMAND_FILE_WRITE;
        cmd.file = (struct file_op){.path = slice_from_str(q->key), .value = parts_of(bytes_slice(&padded), &parts),
                                    .flags = FILE_CREATE | FILE_PARTS, .attrs = {.has = ATTR_SIZE, .size = padded.len}};
    } else if (q->step != RAISES) {
        cmd.kind = COMMAND_FILE_TXN;
        cmd.txn = (struct txn){.success = &op, .n_success = 1};
    }
    send_command(q, &cmd, step_done);
    bytes_fini(&padded);
    bytes_fini(&parts);
}

static void put_staged(struct world *w, int client)
{
    struct client *c = &w->clients->at[client];
    struct request *q = calloc(1, sizeof *q);

    q->world = w;
    q->client = client;
    q->lease = (int64_t)(rng_next(&w->rng) >> 1 | 1);
    q->patches = rng_chance(&w->rng, 500);
    snprintf(q->key, sizeof q->key, "key%llu", (unsigned long long)rng_below(&w->rng, KEYS));
    snprintf(q->value, sizeof q->value, "t%d.%u", client, ++c->counter);
    c->in_flight++;
    next_step(q);
}

/* ---- reads ---- */

/* A put only if the key is still what was read. */
static void swap_done(struct node_proposal *p, uint16_t status, int64_t revision, struct slice body)
{
    struct request *q = LIST_ITEM(p, struct request, proposal);
    struct world *w = q->world;
    struct result result;
    struct arena arena;

    w->clients->at[q->client].in_flight--;
    arena_init(&arena);
    if (status == STATUS_OK) {
        if (result_decode(COMMAND_TXN, body, &arena, &result) < 0)
            world_violation(w, "client %d: the answer to a swap is no answer", q->client);
        if (result.txn.succeeded) {
            w->stats.swapped++;
            check_acknowledged(w, q->key, q->value, revision);
            check_swapped(w, q->key, q->bound, revision);
        } else {
            check_refused(w, q->value);
        }
    } else if (!is_unknown(status)) {
        check_refused(w, q->value);
    }
    arena_fini(&arena);
    free(q);
}

static void swap(struct world *w, int client, int node, const char *key, int64_t from)
{
    struct client *c = &w->clients->at[client];
    struct request *q = calloc(1, sizeof *q);
    struct op_compare unchanged = {.result = COMPARE_EQUAL, .target = COMPARE_MOD, .number = from};
    struct op put = {.kind = OP_PUT};
    struct command cmd = {.kind = COMMAND_TXN, .txn = {&unchanged, &put, NULL, 1, 1, 0}};

    q->world = w;
    q->client = client;
    q->node = node;
    q->bound = from;
    snprintf(q->key, sizeof q->key, "%s", key);
    snprintf(q->value, sizeof q->value, "x%d.%u", client, ++c->counter);
    unchanged.key = put.put.key = slice_from_str(q->key);
    put.put.value = slice_from_str(q->value);
    c->in_flight++;
    w->stats.swaps++;
    send_command(q, &cmd, swap_done);
}

static void read_checked(struct world *w, struct request *q, int64_t revision)
{
    int64_t got;

    struct sim_node *s = &w->nodes[q->node];
    struct store_read *read;

    if (revision < q->bound)
        world_violation(w, "stale read: a barrier at node %d says revision %lld, %lld was acknowledged before it began",
                        q->node, (long long)revision, (long long)q->bound);
    if (store_read_begin(node_store(s->node), &read) < 0)
        world_violation(w, "node %d cannot be read", q->node);
    if (store_read_revision(read) < revision)
        world_violation(w, "node %d says revision %lld and reads %lld", q->node, (long long)revision,
                        (long long)store_read_revision(read));
    got = check_read(w, read, q->key, q->bound);
    store_read_end(read);
    if (!w->clients->stopped && rng_chance(&w->rng, 400))
        swap(w, q->client, q->node, q->key, got);
}

static void barrier_done(struct node_barrier *b, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct request *q = LIST_ITEM(b, struct request, barrier);
    struct world *w = q->world;

    world_note(w, "client %d: barrier at node %d: %s, revision %lld", q->client, q->node, status_name(status),
               (long long)revision);
    if (status == STATUS_OK) {
        w->stats.barriers_ok++;
        read_checked(w, q, revision);
    } else if (!is_unknown(status) && status != STATUS_NO_LEADER && status != STATUS_TOO_MANY_REQUESTS) {
        world_violation(w, "a barrier is answered with %s", status_name(status));
    }
    w->clients->at[q->client].in_flight--;
    free(q);
}

static void barrier(struct world *w, int client, struct sim_node *s)
{
    struct request *q = calloc(1, sizeof *q);

    q->world = w;
    q->client = client;
    q->node = s->index;
    q->bound = check_newest_acknowledged(w);
    snprintf(q->key, sizeof q->key, "key%llu", (unsigned long long)rng_below(&w->rng, KEYS));
    q->barrier.done = barrier_done;
    w->clients->at[client].in_flight++;
    w->stats.barriers++;
    node_barrier(s->node, &q->barrier);
}

void clients_event(struct world *w, uint64_t number)
{
    int i = (int)number;
    struct clients *all = w->clients;
    struct client *c = &all->at[i];
    struct sim_node *s = &w->nodes[rng_below(&w->rng, (uint64_t)w->n_nodes)];
    uint64_t choice = rng_below(&w->rng, 10);

    if (all->stopped && !c->waits)
        return;
    if (s->node == NULL) {
        again(w, i);
        return;
    }
    if (c->waits || (choice < 4 && !all->stopped)) {
        propose(w, i, s, true); /* its answer goes on */
        return;
    }
    if (c->in_flight < PIPELINE) {
        if (choice < 6)
            propose(w, i, s, false);
        else if (choice == 6 && all->stages)
            put_staged(w, i);
        else
            barrier(w, i, s);
    }
    again(w, i);
}
