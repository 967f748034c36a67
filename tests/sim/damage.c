/* damage.c - one member of three loses a row, or has a damaged one, while clients go on. It must repair itself, and no other member
 * may stop. Where only the comparison of results can tell, the member must go on serving until a majority contradicts it. */
#include <stdio.h>

#include "proto/command.h"
#include "raft/node_state.h"
#include "store/env.h"
#include "tests/sim/world.h"

#define PATIENCE (60 * SECOND)
#define WHOLE_LOG 100000 /* entries. Only a member that applies the log itself can decide between two that differ */
#define KEY "damage"

enum harm {
    HARM_FLIP,    /* the row's checksum is wrong */
    HARM_HIDE,    /* the row is gone, and the sums still count it */
    HARM_DIVERGE, /* the row is gone from the sums too, as after a wrong result */
    HARMS,
};

struct plot {
    struct world *world;
    struct sim_node *victim;
    struct node_proposal proposal;
    bool waits;
    uint16_t status;
    unsigned puts;
    uint64_t findings; /* of the victim, before the harm */
};

void damage_world(struct world *w)
{
    w->n_first = w->n_nodes = 3;
    w->faults.latency = 200 + rng_below(&w->rng, 5 * MS);
    w->faults.loss = (unsigned)rng_below(&w->rng, 30);
    w->faults.duplicate = (unsigned)rng_below(&w->rng, 50);
    w->faults.reorder = (unsigned)rng_below(&w->rng, 100);
    w->checkpoint_entries = rng_chance(&w->rng, 800) ? 30 + rng_below(&w->rng, 100) : 0;
    w->catchup_entries = rng_chance(&w->rng, 500) ? WHOLE_LOG : 200 + rng_below(&w->rng, 100);
    w->marked_stores = rng_chance(&w->rng, 500);
    w->segment_bytes = 64 * 1024;
}

static void on_done(struct node_proposal *proposal, uint16_t status, int64_t revision, struct slice body)
{
    struct plot *p = LIST_ITEM(proposal, struct plot, proposal);

    p->waits = false;
    p->status = status;
}

static bool is_answered(void *ctx)
{
    return !((struct plot *)ctx)->waits;
}

static void insist(struct plot *p, struct sim_node *s, struct command cmd)
{
    const uint64_t until = p->world->now + PATIENCE;
    struct bytes encoded;
    char value[32];

    do {
        if (p->world->now > until)
            world_violation(p->world, "node %d takes no command of kind %u (status %u)", s->index, cmd.kind, p->status);
        world_run(p->world, p->world->now + 20 * MS);
        snprintf(value, sizeof value, "d%u", ++p->puts);
        if (cmd.kind == COMMAND_PUT)
            cmd.put.value = slice_from_str(value);
        bytes_init(&encoded);
        command_encode(&cmd, &encoded);
        p->proposal = (struct node_proposal){.done = on_done};
        p->proposal.take_command = bytes_take(&encoded, &p->proposal.command_len);
        p->waits = true;
        node_propose(s->node, &p->proposal);
        if (!world_run_until(p->world, PATIENCE, is_answered, p))
            world_violation(p->world, "node %d does not answer", s->index);
    } while (p->status != STATUS_OK);
}

static void put(struct plot *p, struct sim_node *s)
{
    insist(p, s, (struct command){.kind = COMMAND_PUT, .put = {.key = slice_from_str(KEY)}});
}

static void harm_row(struct plot *p, enum harm harm)
{
    struct store *s = p->victim->node->store;
    MDB_val key = {strlen(KEY), KEY}, junk = {8, "damaged"};
    MDB_txn *txn;
    int rc = mdb_txn_begin(s->env, NULL, 0, &txn);

    if (rc == 0)
        rc = harm == HARM_FLIP ? mdb_put(txn, s->keys, &key, &junk, 0) :
             harm == HARM_HIDE ? mdb_del(txn, s->keys, &key, NULL) : table_del(txn, s->keys, &key);
    if (rc != 0 || sums_save(&s->sums, txn, s->main) < 0 || mdb_txn_commit(txn) != 0)
        world_violation(p->world, "the row of node %d cannot be harmed: %d", p->victim->index, rc);
    p->victim->damaged = true;
    p->findings = p->victim->node->repair.record.count;
    p->world->stats.harmed++;
}

static bool is_repaired(void *ctx)
{
    const struct plot *p = ctx;
    const struct node *n = p->victim->node;

    return n != NULL && !n->failed && n->repair.record.count > p->findings && n->repair.record.step == DAMAGE_REPAIRED &&
           n->scrubbing.passes > 0;
}

static bool reports_difference(void *ctx)
{
    const struct plot *p = ctx;

    for (int i = 0; i < p->world->n_nodes; i++)
        if (agreement_differs(p->victim->node, p->world->nodes[i].id))
            return true;
    return false;
}

/* With the third member away, neither of the two knows who is right. */
static void diverge_without_majority(struct plot *p, struct sim_node *healthy, struct sim_node *third)
{
    struct world *w = p->world;

    world_kill_node(w, third->index);
    p->victim->damaged = false; /* so that a stop is a violation */
    put(p, healthy);
    if (!world_run_until(w, PATIENCE, reports_difference, p))
        world_violation(w, "node %d does not notice that its results differ", p->victim->index);
    world_run(w, w->now + SECOND);
    put(p, p->victim);
    p->victim->damaged = true;
    world_start_node(w, third->index);
}

static void one_round(struct plot *p)
{
    struct world *w = p->world;
    const int at = (int)rng_below(&w->rng, 3);
    const enum harm harm = (enum harm)rng_below(&w->rng, w->catchup_entries == WHOLE_LOG ? HARMS : HARM_DIVERGE);
    struct sim_node *healthy = &w->nodes[(at + 1) % 3];

    p->victim = &w->nodes[at];
    put(p, p->victim);
    harm_row(p, harm);
    if (harm != HARM_DIVERGE && rng_chance(&w->rng, 400) && checkpoint_remove_all(p->victim->dir) < 0)
        world_violation(w, "the checkpoints of node %d cannot be removed", at);
    if (harm == HARM_DIVERGE && rng_chance(&w->rng, 500)) {
        diverge_without_majority(p, healthy, &w->nodes[(at + 2) % 3]);
    } else if (harm == HARM_DIVERGE || (harm == HARM_FLIP && rng_chance(&w->rng, 500))) {
        put(p, healthy);
    } else if (rng_chance(&w->rng, 500)) {
        world_kill_node(w, at);
        world_start_node(w, at);
    }
    if (!world_run_until(w, PATIENCE, is_repaired, p))
        world_violation(w, "node %d does not repair its store (harm %d)", at, harm);
    p->victim->damaged = false;
}

void damage_run(struct world *w)
{
    struct plot p = {.world = w};

    holders_stop(w);
    world_run(w, 2 * SECOND);
    insist(&p, &w->nodes[0], (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version = {APPLY_VERSION}});
    for (int round = 0; round < 2; round++)
        one_round(&p);
}
