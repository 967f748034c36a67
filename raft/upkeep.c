/* upkeep.c - what the leader proposes without being asked: compactions, the quota that its flag names, and the cluster's
 * version, when every member's program knows it. Until then no member proposes what an older one would stop at.
 *
 * These are the leader's own commands, in its term or not at all (proposals_submit_own()): one that is lost with
 * leadership is the next leader's business. */
#include "raft/node_state.h"

#include <errno.h>

#include "base/url.h"
#include "store/auth.h"

#define LOOK_MS 1000
#define ROOM_LOOK_MS 20
#define QUOTA_DEFAULT_BYTES ((uint64_t)2 * 1024 * 1024 * 1024) /* etcd's */
#define QUOTA_NONE_BYTES ((uint64_t)INT64_MAX)

int upkeep_init(struct node *n)
{
    return compactor_init(&n->upkeep.compactor, &n->config.compaction, node_now(n), n->revision);
}

void upkeep_fini(struct node *n)
{
    compactor_fini(&n->upkeep.compactor);
}

uint64_t upkeep_timeout_ms(const struct node *n)
{
    uint64_t at = n->upkeep.compactor.next_ms;

    if (!node_is_leader(n))
        return at;
    if (!n->config.compaction.never && n->applied_index > n->upkeep.room_index && n->upkeep.room_ms < at)
        at = n->upkeep.room_ms;
    return n->upkeep.look_ms < at ? n->upkeep.look_ms : at;
}

/* Its first entry is applied, so what it reads of its store is no older than its term. */
static bool leads(const struct node *n)
{
    return node_is_leader(n) && n->noop_term == core_term(n->core) && n->applied_index >= n->noop_index &&
           proposals_have_room(n);
}

static uint64_t wanted_quota(const struct node *n, uint64_t current_bytes)
{
    if (n->config.quota_bytes < 0)
        return QUOTA_NONE_BYTES;
    if (n->config.quota_bytes > 0)
        return (uint64_t)n->config.quota_bytes;
    return current_bytes != 0 ? current_bytes : QUOTA_DEFAULT_BYTES; /* not given: whatever the cluster has */
}

static int read_meta(struct node *n, struct store_meta *ret_meta)
{
    struct store_read *read = NULL;
    int rc = store_read_begin(n->store, &read);

    if (rc == 0)
        rc = store_read_meta(read, ret_meta);
    store_read_end(read);
    return rc;
}

static void settle_quota(struct node *n, const struct store_meta *meta)
{
    struct command cmd = {.kind = COMMAND_QUOTA_SET};
    uint64_t index;

    if (meta->cluster_version < VERSION_0_2)
        return; /* an older member would stop at this command */
    cmd.quota.bytes = wanted_quota(n, meta->quota_bytes);
    if (cmd.quota.bytes != meta->quota_bytes)
        proposals_submit_own(n, &cmd, 1, &index);
    n->upkeep.quota_term = core_term(n->core);
}

/* A restore and the rise to version 0.4 leave authentication without a secret (docs/decisions/034). Logins wait for this
 * proposal, so it does not wait for the next look. If it fails, the next turn tries again. */
static void settle_secret(struct node *n)
{
    uint8_t secret[AUTH_SECRET_BYTES];
    struct command cmd = {.kind = COMMAND_AUTH_SECRET, .auth.secret = slice_make(secret, sizeof(secret))};
    struct store_read *read = NULL;
    struct auth_state state;
    struct store_meta meta;
    int rc;

    if (n->upkeep.secret_term == core_term(n->core) || !leads(n))
        return;
    if (n->upkeep.secret_index > n->noop_index && n->upkeep.secret_index > n->applied_index)
        return;
    rc = store_read_begin(n->store, &read);
    if (rc == 0)
        rc = store_read_meta(read, &meta);
    if (rc == 0)
        rc = store_auth_state(read, &state);
    store_read_end(read);
    if (rc < 0)
        return;
    if (!state.enabled || state.secret_len > 0 || meta.cluster_version < VERSION_0_4)
        n->upkeep.secret_term = core_term(n->core);
    else if (n->clock.secret(n->clock.ctx, secret, sizeof(secret)) == 0)
        proposals_submit_own(n, &cmd, 1, &n->upkeep.secret_index);
}

/* A member that is back to an older program says so when it is connected; what it published is told again with that
 * version, so that whoever leads next knows it too, connected or not. */
static void publish_older(struct node *n, uint64_t id, uint32_t version)
{
    const struct member_known *k = members_known(n, id);
    struct slice urls[URL_LIST_MAX];
    struct command cmd = {.kind = COMMAND_MEMBER_PUBLISH};
    const char *at;
    uint64_t index;

    if (k == NULL || k->version <= version || !leads(n))
        return;
    cmd.member = (struct member_info){.id = id, .name = slice_from_str(k->name), .client_urls = urls, .instance = k->instance,
                                      .version = version};
    at = k->client_urls;
    while (*at != '\0' && cmd.member.n_client_urls < URL_LIST_MAX) {
        size_t len = strcspn(at, ",");

        urls[cmd.member.n_client_urls++] = slice_make(at, len);
        at += len + (at[len] == ',');
    }
    proposals_submit_own(n, &cmd, 1, &index);
}

/* The version rises when every member can apply it. One that has neither published nor been connected has not run yet. */
static void settle_version(struct node *n, const struct store_meta *meta)
{
    struct core_member members[NODE_MAX_MEMBERS];
    size_t count = core_members(n->core, members, NODE_MAX_MEMBERS);
    struct command cmd = {.kind = COMMAND_CLUSTER_VERSION};
    uint32_t oldest = APPLY_VERSION, version;
    uint64_t index;
    bool all = true;

    n->upkeep.cluster_version = meta->cluster_version;
    n->upkeep.version_settled = meta->cluster_version >= APPLY_VERSION;
    if (n->upkeep.version_settled)
        return;
    for (size_t i = 0; i < count && i < NODE_MAX_MEMBERS; i++) {
        if (!members_version(n, members[i].id, &version)) {
            all = false;
            continue;
        }
        all &= members_known(n, members[i].id) != NULL;
        oldest = version < oldest ? version : oldest;
        if (version < APPLY_VERSION)
            publish_older(n, members[i].id, version);
    }
    cmd.cluster_version.version = oldest;
    cmd.min_version = oldest; /* a member that has gone back meanwhile must not go on */
    if (all && oldest >= VERSION_0_2 && oldest > meta->cluster_version && leads(n))
        proposals_submit_own(n, &cmd, 1, &index);
}

/* The quota is nearly full: the oldest history makes room. The next look comes behind that compaction. */
static void make_room(struct node *n, uint64_t now)
{
    struct command cmd = {.kind = COMMAND_COMPACT};
    struct store_read *read = NULL;
    int rc;

    if (n->config.compaction.never || now < n->upkeep.room_ms || n->applied_index <= n->upkeep.room_index)
        return;
    n->upkeep.room_ms = now + ROOM_LOOK_MS;
    if (!leads(n))
        return;
    n->upkeep.room_index = n->applied_index;
    rc = store_read_begin(n->store, &read);
    if (rc == 0)
        rc = store_revision_for_room(read, &cmd.compact.revision);
    store_read_end(read);
    if (rc == 0 && cmd.compact.revision != 0)
        proposals_submit_own(n, &cmd, 1, &n->upkeep.room_index);
}

/* A new cluster gets its version with its last member's name, and its quota with the version: no client is to be faster. */
void upkeep_look(struct node *n)
{
    n->upkeep.look_ms = 0;
    n->upkeep.secret_term = 0;
}

void upkeep_pump(struct node *n)
{
    uint64_t now = node_now(n), index;
    struct store_meta meta;
    int64_t revision;

    if (now >= n->upkeep.compactor.next_ms &&
        compactor_tick(&n->upkeep.compactor, now, n->revision, leads(n), &revision)) {
        struct command cmd = {.kind = COMMAND_COMPACT, .compact = {.revision = revision}};

        proposals_submit_own(n, &cmd, 1, &index);
    }
    if (!n->failed)
        make_room(n, now);
    if (!n->failed)
        settle_secret(n);
    if (now < n->upkeep.look_ms || n->failed)
        return;
    n->upkeep.look_ms = now + LOOK_MS;
    if (n->upkeep.version_settled && (n->upkeep.quota_term == core_term(n->core) || !leads(n)))
        return;
    if (read_meta(n, &meta) < 0)
        return;
    settle_version(n, &meta);
    if (n->upkeep.quota_term != core_term(n->core) && leads(n))
        settle_quota(n, &meta);
}
