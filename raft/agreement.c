/* agreement.c - members compare the digests of their results (store/digest.h) at equal indexes.
 *
 * Each member regularly tells every other one two digests: that of its last applied entry, and the last one that it knows a
 * majority of the voters to share. A difference in the first makes both members check their stores and report it, and both go on
 * serving. Only a difference in the second stops a member, which is then known to be in the minority. So whatever is wrong,
 * this file never stops a majority. */
#include "raft/node_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

int agreement_start(struct node *n, uint64_t digest)
{
    struct agreement *a = &n->agreement;

    if (n->config.compare_ms == 0)
        return 0;
    a->digests = malloc(AGREEMENT_KEPT_ENTRIES * sizeof(*a->digests));
    if (a->digests == NULL)
        return -ENOMEM;
    a->first_index = n->applied_index;
    agreement_applied(n, n->applied_index, digest);
    return 0;
}

void agreement_fini(struct node *n)
{
    free(n->agreement.digests);
    n->agreement.digests = NULL;
}

void agreement_applied(struct node *n, uint64_t index, uint64_t digest)
{
    struct agreement *a = &n->agreement;

    if (a->digests == NULL)
        return;
    a->digests[index % AGREEMENT_KEPT_ENTRIES] = digest;
    a->last_index = index;
    if (index - a->first_index >= AGREEMENT_KEPT_ENTRIES)
        a->first_index++;
}

/* Returns 0 if it is not known, as it is before cluster version 0.4. */
static uint64_t own_digest(const struct agreement *a, uint64_t index)
{
    if (a->digests == NULL || index < a->first_index || index > a->last_index)
        return 0;
    return a->digests[index % AGREEMENT_KEPT_ENTRIES];
}

/* Returns NODE_MAX_MEMBERS if that member has no place. */
static size_t place_of(const struct agreement *a, uint64_t id)
{
    size_t i = 0;

    while (i < NODE_MAX_MEMBERS && a->peers[i].id != id)
        i++;
    return i;
}

void agreement_forget(struct node *n, uint64_t peer)
{
    const size_t at = place_of(&n->agreement, peer);

    if (at < NODE_MAX_MEMBERS)
        n->agreement.peers[at] = (struct agreement_peer){0};
}

bool agreement_differs(const struct node *n, uint64_t peer)
{
    const size_t at = place_of(&n->agreement, peer);

    return at < NODE_MAX_MEMBERS && n->agreement.peers[at].unequal_index != 0;
}

bool agreement_in_doubt(const struct node *n)
{
    for (size_t i = 0; i < NODE_MAX_MEMBERS; i++)
        if (n->agreement.peers[i].unequal_index > n->agreement.confirmed.index)
            return true;
    return false;
}

/* A digest covers all entries before its own, so who agrees at a later entry also agrees at this one. One member alone is never
 * a majority: a sole voter may be the one that is wrong. */
static void confirm(struct node *n, uint64_t index)
{
    struct agreement *a = &n->agreement;
    size_t voters = core_is_voter(n->core, n->config.id);

    for (size_t i = 0; i < NODE_MAX_MEMBERS; i++)
        voters += a->peers[i].id != 0 && a->peers[i].equal_index >= index && core_is_voter(n->core, a->peers[i].id);
    if (index > a->confirmed.index && voters >= 2 && 2 * voters > core_voters(n->core))
        a->confirmed = (struct digest_at){index, own_digest(a, index)};
}

static void note_equal(struct node *n, struct agreement_peer *p, uint64_t index)
{
    if (index > p->equal_index)
        p->equal_index = index;
    if (p->unequal_index != 0 && index >= p->unequal_index) {
        p->unequal_index = 0;
        if (n->config.logger != NULL)
            log_info(n->config.logger, "member %016" PRIx64 " has the same results as this member again", p->id);
    }
    confirm(n, index);
}

static void note_unequal(struct node *n, struct agreement_peer *p, uint64_t index)
{
    if (p->unequal_index != 0)
        return;
    p->unequal_index = index;
    if (n->config.logger != NULL)
        log_error(n->config.logger,
                  "member %016" PRIx64 " and this member have different results at log entry %" PRIu64
                  ": both check their key-value stores for damage", p->id, index);
    scrubbing_hurry(n);
}

/* Returns true if the digest that the peer has told differs from this member's. It is used up unless it lies ahead. */
static bool compare(struct node *n, struct agreement_peer *p, struct digest_at *told)
{
    const struct digest_at theirs = *told;
    const uint64_t own = own_digest(&n->agreement, theirs.index);

    if (theirs.index == 0 || theirs.index > n->agreement.last_index)
        return false;
    *told = (struct digest_at){0};
    if (own == 0 || theirs.digest == 0)
        return false;
    if (own == theirs.digest)
        note_equal(n, p, theirs.index);
    else
        note_unequal(n, p, theirs.index);
    return own != theirs.digest;
}

static void compare_told(struct node *n, struct agreement_peer *p)
{
    const uint64_t index = p->told.confirmed.index;
    struct damage found;

    if (compare(n, p, &p->told.confirmed) && n->agreement.confirmed.index < index) {
        damage_say(&found, DAMAGE_RESULTS, "a majority of the members has other results at log entry %" PRIu64, index);
        repair_found(n, &found);
    }
    compare(n, p, &p->told.applied);
}

int agreement_receive(struct node *n, uint64_t from, struct slice payload)
{
    struct agreement *a = &n->agreement;
    struct agreement_peer *p;
    struct peer_digest m;
    size_t at = place_of(a, from);
    int rc = peer_digest_decode(payload, &m);

    if (at == NODE_MAX_MEMBERS)
        at = place_of(a, 0);
    if (rc < 0 || at == NODE_MAX_MEMBERS || a->digests == NULL || !core_is_member(n->core, from))
        return rc;
    p = &a->peers[at];
    p->id = from;
    /* A digest that waits is not replaced, or a member that is always a little behind would never compare one. */
    if (p->told.applied.index == 0)
        p->told.applied = m.applied;
    if (p->told.confirmed.index == 0)
        p->told.confirmed = m.confirmed;
    compare_told(n, p);
    return 0;
}

static bool has_news(const struct node *n)
{
    return n->n_connected > 0 && own_digest(&n->agreement, n->agreement.last_index) != 0;
}

void agreement_pump(struct node *n)
{
    struct agreement *a = &n->agreement;
    struct peer_digest m;

    if (!has_news(n) || node_now(n) < a->send_ms)
        return;
    a->send_ms = node_now(n) + n->config.compare_ms;
    for (size_t i = 0; i < NODE_MAX_MEMBERS && !n->failed; i++)
        if (a->peers[i].id != 0)
            compare_told(n, &a->peers[i]);
    m = (struct peer_digest){{a->last_index, own_digest(a, a->last_index)}, a->confirmed};
    bytes_reset(&n->frame);
    peer_digest_encode(&m, &n->frame);
    for (size_t i = 0; i < n->n_connected; i++)
        node_send(n, n->connected[i], PEER_DIGEST, &n->frame);
}

uint64_t agreement_timeout_ms(const struct node *n)
{
    return has_news(n) ? n->agreement.send_ms : UINT64_MAX;
}
