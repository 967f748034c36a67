/* pace.c - a member that nobody waits for gets its work in batches.
 *
 * Every entry costs every member a frame, a sync, a transaction and the processes that these wake. A client waits for its own
 * member, the leader and a quorum, not for the others. So as long as changes come quickly
 *  - the leader sends the entries of one follower's clients to another follower in batches, if the leader and the
 *    first one are a quorum (docs/decisions/026-of-three-two-are-enough.md), and
 *  - a member whose clients have asked for nothing applies what is committed in batches.
 * The next batch follows after NODE_PACE_MS for each entry of the last one, at most after NODE_BATCH_MS.
 * After a pause, some changes are passed on at once. A follower whose clients begin to ask gets what it lacks before its answer.
 *
 * Where a quorum needs one of several followers, all get each entry at once, and the quickest answer counts. */
#include "raft/node_state.h"

#define ACTIVE_MS 1000     /* after its last request a member's clients still count as asking */
#define TURNS 16           /* at once, after a pause: a program makes several changes in a row */
#define APPLY_WAITING 64   /* entries that are applied without waiting for more */

static bool is_recent(const struct node *n, uint64_t asked_ms)
{
    return asked_ms != 0 && node_now(n) < asked_ms + ACTIVE_MS;
}

/* ---- turns: one entry every NODE_PACE_MS, and those of the last while, if they were not taken ---- */

#define AHEAD_MS ((TURNS - 1) * NODE_PACE_MS)

/* Until when they are taken. */
static void take_turns(const struct node *n, uint64_t *taken_ms, size_t entries)
{
    const uint64_t now_ms = node_now(n), last_ms = now_ms + AHEAD_MS + NODE_BATCH_MS;

    *taken_ms = (*taken_ms > now_ms ? *taken_ms : now_ms) + entries * NODE_PACE_MS;
    if (*taken_ms > last_ms)
        *taken_ms = last_ms;
}

/* 0: now. */
static uint64_t next_turn_ms(const struct node *n, uint64_t taken_ms)
{
    return taken_ms > node_now(n) + AHEAD_MS ? taken_ms - AHEAD_MS : 0;
}

/* ---- the followers, as their leader sees them ---- */

static struct pace_of *of(struct node *n, uint64_t peer)
{
    struct pace_of *free_one = NULL;

    if (n->pace.term != core_term(n->core)) {
        memset(n->pace.of, 0, sizeof(n->pace.of));
        n->pace.term = core_term(n->core);
    }
    for (size_t i = 0; i < NODE_MAX_MEMBERS; i++) {
        if (n->pace.of[i].peer == peer)
            return &n->pace.of[i];
        if (free_one == NULL && (n->pace.of[i].peer == 0 || !node_is_connected(n, n->pace.of[i].peer)))
            free_one = &n->pace.of[i];
    }
    if (free_one != NULL)
        *free_one = (struct pace_of){.peer = peer};
    return free_one;
}

void pace_asked(struct node *n)
{
    n->pace.asked_ms = node_now(n);
}

void pace_asked_by(struct node *n, uint64_t peer)
{
    struct pace_of *p = of(n, peer);

    if (p != NULL)
        p->asked_ms = node_now(n);
}

void pace_sent(struct node *n, uint64_t peer, size_t entries)
{
    struct pace_of *p = of(n, peer);

    if (p != NULL)
        take_turns(n, &p->taken_ms, entries);
}

/* All who wait are clients of another follower, which is a quorum with this leader. */
static bool is_spare(const struct node *n, const struct pace_of *p)
{
    bool others = false;

    if (is_recent(n, p->asked_ms) || n->proposals.count > 0)
        return false;
    for (size_t i = 0; i < NODE_MAX_MEMBERS; i++) {
        const struct pace_of *other = &n->pace.of[i];

        others |= other != p && other->peer != 0 && is_recent(n, other->asked_ms) && node_is_connected(n, other->peer) &&
                  node_is_quorum_with(n, &other->peer, 1);
    }
    return others;
}

uint64_t pace_append_ms(struct node *n, uint64_t peer)
{
    const struct pace_of *p = of(n, peer);
    const uint64_t at_ms = p != NULL ? next_turn_ms(n, p->taken_ms) : 0;

    return at_ms != 0 && is_spare(n, p) ? at_ms : 0;
}

/* ---- applying ---- */

void pace_applied(struct node *n, size_t entries)
{
    take_turns(n, &n->pace.taken_ms, entries);
}

uint64_t pace_apply_ms(const struct node *n, uint64_t applicable)
{
    if (n->proposals.count > 0 || n->reads.count > 0 || n->members.count > 0 || is_recent(n, n->pace.asked_ms) ||
        applicable >= n->applied_index + APPLY_WAITING)
        return 0;
    return next_turn_ms(n, n->pace.taken_ms);
}
