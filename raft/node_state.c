/* node_state.c - what every part of the node asks of it and says to it: time, failure, the disk, its office, its peers. */
#include "raft/node_state.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "store/writer.h"

uint64_t node_now(const struct node *n)
{
    return n->clock.now_ms(n->clock.ctx);
}

void node_fail(struct node *n, int error, const char *format, ...)
{
    char text[512];
    va_list args;

    if (n->failed)
        return;
    n->failed = true;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (error == -EIO)
        store_distrust(n->store);
    if (n->callbacks.on_fatal != NULL)
        n->callbacks.on_fatal(n->callbacks.ctx, error, text);
}

bool node_core_ok(struct node *n, int rc)
{
    if (rc < 0)
        node_fail(n, rc, "%s", core_error(n->core));
    return rc == 0;
}

void node_disk_full(struct node *n, unsigned whose)
{
    if (n->disk_full == 0 && n->config.logger != NULL)
        log_error(n->config.logger, "%s: this member accepts no writes until space is freed",
                  whose == MAP_FULL_FOR_STORE ? "the key-value store has no address space left (ulimit -v)" : "the disk is full");
    n->disk_full |= whose;
    n->disk_full_ms = node_now(n) + NODE_DISK_FULL_RETRY_MS;
}

void node_disk_room(struct node *n, unsigned whose)
{
    if ((n->disk_full & whose) == 0)
        return;
    n->disk_full &= ~whose;
    if (n->disk_full != 0)
        return;
    n->disk_full_ms = 0;
    n->stepped_aside = false;
    if (n->config.logger != NULL)
        log_info(n->config.logger, "space is available again: this member accepts writes");
}

bool node_may_write(const struct node *n)
{
    return n->disk_full == 0 && n->unflushed_bytes + n->flushing_bytes < NODE_MAX_UNFLUSHED_BYTES;
}

bool node_is_leader(const struct node *n)
{
    return core_role(n->core) == CORE_LEADER;
}

/* The version from which on members know the type; they end the connection at one that they do not know. */
static uint32_t type_version(uint8_t type)
{
    if (type >= PEER_DIGEST)
        return VERSION_0_4;
    return type == PEER_SNAPSHOT_OFFER || type == PEER_SNAPSHOT_REPLY || type > PEER_COMMIT ? VERSION_0_2 : FIRST_VERSION;
}

void node_send(struct node *n, uint64_t to, uint8_t type, const struct bytes *payload)
{
    if (members_is_older(n, to, type_version(type)))
        return;
    if (bytes_status(payload) == 0) /* out of memory loses a message, as the network may */
        n->network.send(n->network.ctx, to, type, bytes_slice(payload));
}

bool node_has_committed_own(const struct node *n)
{
    return node_is_leader(n) && n->noop_term == core_term(n->core) && core_commit(n->core) >= n->noop_index;
}

void node_removed(struct node *n, const char *text)
{
    if (n->removed)
        return;
    n->removed = true;
    if (n->callbacks.on_removed != NULL)
        n->callbacks.on_removed(n->callbacks.ctx, text);
}

void node_want_turn(struct node *n)
{
    if (n->turn_wanted || n->failed)
        return;
    n->turn_wanted = true;
    if (n->started && !n->advancing)
        n->clock.set_timer(n->clock.ctx, node_now(n));
}

bool node_is_connected(const struct node *n, uint64_t peer)
{
    for (size_t i = 0; i < n->n_connected; i++)
        if (n->connected[i] == peer)
            return true;
    return false;
}

/* The voter that is nearest to the end of the log, of those that can be reached. */
uint64_t node_fittest(const struct node *n)
{
    struct core_member members[NODE_MAX_MEMBERS];
    uint64_t best = 0, best_match = 0;
    size_t count;

    count = core_members(n->core, members, NODE_MAX_MEMBERS);
    for (size_t i = 0; i < count && i < NODE_MAX_MEMBERS; i++) {
        uint64_t match = core_match_index(n->core, members[i].id);

        if (members[i].id == n->config.id || !members[i].voter || !node_is_connected(n, members[i].id))
            continue;
        if (match > best_match) {
            best = members[i].id;
            best_match = match;
        }
    }
    return best;
}

/* A process that died is noticed here, long before its silence is; a connection that only broke is made anew,
 * and heartbeats come within the first of these intervals. The rest is chance, so that not all stand at once. */
void node_leader_goes(struct node *n)
{
    if (core_role(n->core) != CORE_FOLLOWER)
        return;
    n->leader_gone_ms = node_now(n) + n->config.heartbeat_ms + 1 +
                        n->clock.random(n->clock.ctx) % (2 * n->config.heartbeat_ms + 1);
    node_want_turn(n);
}

void node_work_done(struct node *n)
{
    n->round(n);
}
