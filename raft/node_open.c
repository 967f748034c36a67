/* node_open.c - a node's beginning and end: log and store are opened and compared, a new cluster is begun. */
#include "raft/node_state.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/trust.h"
#include "store/writer.h"

static int copy_config(struct node *n, const struct node_config *config)
{
    n->config = *config;
    n->name = strdup(config->name != NULL ? config->name : "");
    n->store_dir = strdup(config->store_dir);
    if (n->name == NULL || n->store_dir == NULL)
        return -ENOMEM;
    n->config.name = n->name;
    n->config.store_dir = n->store_dir;
    n->config.members = NULL;
    if (n->config.data_id == 0)
        n->config.data_id = config->cluster_id.number;
    if (n->config.max_learners == 0)
        n->config.max_learners = 1;
    if (n->config.proposal_timeout_ms == 0)
        n->config.proposal_timeout_ms = 5000 + 2 * config->election_ms;
    if (config->n_members > NODE_MAX_MEMBERS)
        return -EINVAL;
    for (size_t i = 0; i < config->n_members; i++) {
        n->names[i].id = config->members[i].id;
        n->names[i].name = strdup(config->members[i].name != NULL ? config->members[i].name : "");
        if (n->names[i].name == NULL)
            return -ENOMEM;
        n->n_names++;
    }
    return 0;
}

static int compare_members(const void *a, const void *b)
{
    const struct core_member *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

/* The first entry, the same bytes on every member: the membership that all of them were told. */
static int bootstrap(struct node *n, const struct node_config *config, char *text, size_t text_size)
{
    struct core_member members[NODE_MAX_MEMBERS];
    struct log_entry e = {.index = 1, .term = 1, .type = LOG_ENTRY_MEMBERSHIP};
    struct bytes payload;
    uint64_t synced = 0;
    int rc;

    if (config->n_members == 0) {
        snprintf(text, text_size, "the data directory is new, but no cluster members were given");
        return -EINVAL;
    }
    for (size_t i = 0; i < config->n_members; i++)
        members[i] = (struct core_member){config->members[i].id, config->members[i].peer_url, config->members[i].voter, false};
    qsort(members, config->n_members, sizeof members[0], compare_members);
    bytes_init(&payload);
    rc = core_membership_encode(members, config->n_members, &payload);
    if (rc == -EINVAL)
        snprintf(text, text_size, "two members have the same ID or peer URL");
    if (rc == 0)
        rc = log_set_hard_state(n->log, (struct log_hard_state){.term = 1});
    e.payload = bytes_slice(&payload);
    if (rc == 0)
        rc = log_append(n->log, &e, 1);
    if (rc == 0)
        rc = log_flush(n->log, &synced);
    if (rc == 0 && log_flushed(n->log, synced) != 1)
        rc = -EIO;
    bytes_fini(&payload);
    return rc;
}

/* An environment that was made from a checkpoint and has applied nothing since may be ahead of the log, or beside it: the
 * checkpoint came from another member, and the machine went down before the log was begun anew behind it. */
static int reset_log(struct node *n, const struct store_meta *meta)
{
    struct log_hard_state hs = log_hard_state(n->log);
    uint64_t synced = 0;
    int rc = 0;

    if (meta->restored && hs.term < meta->applied_term)
        rc = log_set_hard_state(n->log, (struct log_hard_state){.term = meta->applied_term});
    if (rc == 0)
        rc = log_reset(n->log, meta->applied_index, meta->applied_term);
    if (rc == 0)
        rc = log_flush(n->log, &synced);
    if (rc == 0)
        log_flushed(n->log, synced);
    return rc;
}

/* What the store has applied must stand in the log: this node applies only what its log has made durable. */
static int compare_log_and_store(struct node *n, const struct store_meta *meta, char *text, size_t text_size)
{
    const uint64_t first = log_first_index(n->log), last = log_last_index(n->log);
    const struct trust_log_found found = {
        .applied_index = n->applied_index,
        .applied_term = n->applied_term,
        .begun_index = meta->begun_index,
        .restored = meta->restored,
        .first_index = first,
        .last_index = last,
        .term = n->applied_index >= first ? log_term_at(n->log, n->applied_index) : n->applied_term,
        .voted_term = log_hard_state(n->log).term,
    };
    int rc;

    switch (trust_log(&found)) {
    case TRUST_LOG_GOES_ON:
        return 0;
    case TRUST_LOG_BEGINS_BEHIND:
        rc = reset_log(n, meta);
        if (rc < 0)
            snprintf(text, text_size, "cannot start the raft log after the checkpoint: %s", strerror(-rc));
        return rc;
    case TRUST_LOG_REFUSED:
        break;
    }
    snprintf(text, text_size,
             "the raft log and the store do not match: the store has applied entry %llu of term %llu, but the log has entries "
             "%llu to %llu (with term %llu at that index). Part of the data directory may have been replaced or lost. This "
             "member cannot continue, because it may lack acknowledged writes. Restore the data directory from a copy, or remove "
             "the member from the cluster, delete the data directory and add the member again. If it was the only member, run "
             "'quorumctl snapshot restore' with its newest store/checkpoint-* file",
             (unsigned long long)n->applied_index, (unsigned long long)n->applied_term, (unsigned long long)first,
             (unsigned long long)last, (unsigned long long)found.term);
    return -EUCLEAN;
}

static int read_membership(struct node *n, uint64_t index, struct core_member *members, size_t *ret_count)
{
    struct log_entry e;
    int rc;

    arena_reset(&n->arena);
    rc = log_get(n->log, index, &n->arena, &e);
    if (rc < 0 || e.type != LOG_ENTRY_MEMBERSHIP)
        return rc < 0 ? rc : -ENOENT;
    return core_membership_read(e.payload, members, NODE_MAX_MEMBERS, ret_count);
}

/* The members as the log has them last, or as they are applied. */
static int newest_membership(struct node *n, const struct store_meta *meta, struct core_member *members, size_t *ret_count)
{
    for (uint64_t i = log_last_index(n->log); i >= log_first_index(n->log) && i > meta->applied_index; i--) {
        int rc = read_membership(n, i, members, ret_count);

        if (rc != -ENOENT)
            return rc;
    }
    return core_membership_read(meta->membership, members, NODE_MAX_MEMBERS, ret_count);
}

/* The others are lost for good. What this member's log holds becomes the truth, whether it was committed or not. */
static int stand_alone(struct node *n, char *text, size_t text_size)
{
    struct core_member members[NODE_MAX_MEMBERS];
    char address[PEER_URLS_MAX_BYTES + 1];
    struct log_entry e = {.type = LOG_ENTRY_MEMBERSHIP};
    struct store_read *read = NULL;
    struct store_meta meta;
    struct bytes payload;
    uint64_t synced = 0;
    size_t count = 0, own = 0;
    int rc = store_read_begin(n->store, &read);

    bytes_init(&payload);
    if (rc == 0)
        rc = store_read_meta(read, &meta);
    if (rc == 0)
        rc = newest_membership(n, &meta, members, &count);
    while (rc == 0 && own < count && members[own].id != n->config.id)
        own++;
    if (rc == 0 && own == count)
        rc = -EIDRM;
    if (rc == 0 && count == 1 && members[0].voter)
        goto done; /* it is so already: a restart with the same flag */
    if (rc == 0) {
        snprintf(address, sizeof address, "%s", members[own].address);
        members[0] = (struct core_member){n->config.id, address, true, false};
        rc = core_membership_encode(members, 1, &payload);
    }
    e.index = log_last_index(n->log) + 1;
    e.term = log_hard_state(n->log).term + 1;
    e.payload = bytes_slice(&payload);
    if (rc == 0)
        rc = log_set_hard_state(n->log, (struct log_hard_state){e.term, n->config.id});
    if (rc == 0)
        rc = log_append(n->log, &e, 1);
    if (rc == 0)
        rc = log_flush(n->log, &synced);
    if (rc == 0)
        log_flushed(n->log, synced);
    if (rc == 0 && n->config.logger != NULL)
        log_warn(n->config.logger,
                 "--force-new-cluster: this is now the only member of the cluster; writes that only other members had are lost");
done:
    if (rc < 0)
        snprintf(text, text_size, "--force-new-cluster: cannot write the membership: %s", strerror(-rc));
    store_read_end(read);
    bytes_fini(&payload);
    arena_reset(&n->arena);
    return rc;
}

static int open_store(struct node *n, const struct node_config *config, char *text, size_t text_size)
{
    struct store_options options = {
        .flags = STORE_WRITER | config->store_flags,
        .map_bytes = config->store_map_bytes,
        .cluster_id = n->config.data_id,
        .log_first = log_first_index(n->log),
        .keep = config->keep_store,
        .keep_ctx = config->keep_ctx,
        .kept_fd = config->kept_store_fd,
    };
    int rc = store_open(n->store_dir, &options, &n->store);

    if (rc == -ENODATA)
        rc = repair_without_store(n, text, text_size);
    if (rc == -EREMOTE)
        return rc;
    if (rc == -ENODATA)
        snprintf(text, text_size,
                 "the key-value store in %s is missing or damaged, and no complete checkpoint covers the entries before the "
                 "start of the log (entry %llu). Restore a checkpoint file of this member there, or remove the member from the "
                 "cluster, delete its data directory and add the member again; it then receives all data from the others. If it "
                 "was the only member, run 'quorumctl snapshot restore'", n->store_dir, (unsigned long long)options.log_first);
    else if (rc < 0)
        snprintf(text, text_size, "cannot open the key-value store in %s: %s", n->store_dir,
                 rc == -EXDEV ? "it belongs to another cluster" :
                 rc == -EPROTONOSUPPORT ? "it was written by a newer version of quorumfs" :
                 rc == -ENOSPC ? "not enough disk space or inodes (df -i) to rebuild it from its checkpoint" :
                 rc == -ENOMEM ? "not enough memory or address space (ulimit -v)" : strerror(-rc));
    if (rc < 0 || config->logger == NULL)
        return rc;
    if (n->repair.record.step == DAMAGE_REBUILD)
        log_info(config->logger, "repairing the key-value store from %s",
                 store_origin(n->store) == STORE_FROM_LOG ? "the log" : "a checkpoint and the log");
    else if (store_origin(n->store) == STORE_FROM_CHECKPOINT)
        log_warn(config->logger,
                 "the key-value store may be damaged after an unclean shutdown: rebuilding it from a checkpoint and the log");
    else if (store_origin(n->store) == STORE_FROM_LOG)
        log_warn(config->logger, "the key-value store may be damaged after an unclean shutdown: rebuilding it from the log");
    if (store_passed_damage(n->store))
        log_warn(config->logger, "a checkpoint in %s is damaged. Nothing is lost, because %s. Check the disk", n->store_dir,
                 store_origin(n->store) == STORE_FROM_LOG ? "the log has all entries" : "another one is whole");
    return 0;
}

/* Where the store is; and the log's begin or end where one of the two is missing. */
static int read_store(struct node *n, const struct node_config *config, char *text, size_t text_size)
{
    struct log_hard_state hs = log_hard_state(n->log);
    struct store_read *read = NULL;
    struct store_meta meta;
    bool removed = false;
    int rc = store_read_begin(n->store, &read);

    if (rc == 0)
        rc = store_read_meta(read, &meta);
    if (rc == 0) {
        n->applied_index = meta.applied_index;
        n->applied_term = meta.applied_term;
        n->epoch = meta.epoch;
        n->revision = meta.revision;
        n->removal.compacted = meta.compacted;
        n->upkeep.cluster_version = meta.cluster_version;
        rc = agreement_start(n, store_read_digest(read));
    }
    if (rc == 0)
        rc = members_load(n);
    if (rc == 0)
        rc = members_is_removed(n, n->config.id, &removed);
    if (rc < 0)
        snprintf(text, text_size, "cannot read the key-value store in %s: %s", n->store_dir, strerror(-rc));
    store_read_end(read);
    if (rc == 0 && removed) {
        snprintf(text, text_size, "this member was removed from the cluster; its data directory can no longer be used");
        rc = -EIDRM;
    }
    if (rc < 0)
        return rc;
    if (config->joined && log_last_index(n->log) == 0 && n->applied_index == 0)
        return 0; /* the leader fills it */
    if (log_last_index(n->log) == 0 && n->applied_index == 0 && hs.term <= 1 && hs.voted_for == 0) {
        rc = bootstrap(n, config, text, text_size);
        if (rc < 0 && text[0] == '\0')
            snprintf(text, text_size, "cannot create the raft log: %s", strerror(-rc));
        return rc;
    }
    return compare_log_and_store(n, &meta, text, text_size);
}

/* The check at the start may not have come as far as their table. */
static int load_leases(struct node *n, char *text, size_t text_size)
{
    struct damage found;
    int rc = leases_load(n);

    if (rc != -EUCLEAN)
        return rc;
    damage_say(&found, DAMAGE_ROWS, "the leases cannot be read");
    return repair_at_start(n, &found, true, text, text_size);
}

static int open_log(struct node *n, const struct node_config *config, char *text, size_t text_size)
{
    struct checkpoint_info info;
    struct log_options options = {
        .segment_bytes = config->log_segment_bytes,
        .cache_bytes = config->log_cache_bytes,
        .cluster_id = n->config.data_id,
    };
    int rc = checkpoint_latest(n->store_dir, &info);

    if (rc == 0 && info.cluster_id == n->config.data_id)
        options.covered_index = info.applied_index;
    rc = log_open(&n->disk, "raft", &options, &n->log, text, text_size);
    if (rc == 0 && text[0] != '\0') {
        if (config->logger != NULL)
            log_warn(config->logger, "%s", text);
        text[0] = '\0';
    }
    if (rc < 0 && text[0] == '\0')
        snprintf(text, text_size, "cannot open the raft log: %s",
                 rc == -EXDEV ? "it belongs to another cluster" : strerror(-rc));
    return rc;
}

int node_open(const struct node_config *config, const struct disk *disk, const struct clock *clock,
              const struct network *network, const struct workers *workers, const struct node_callbacks *callbacks,
              struct node **ret_node, char *ret_text, size_t text_size)
{
    struct core_options core_options = {
        .id = config->id, .heartbeat_ms = config->heartbeat_ms, .election_ms = config->election_ms, .ready = node_ready};
    struct node *n;
    int rc;

    ret_text[0] = '\0';
    rc = core_check_version(ret_text, text_size);
    if (rc < 0)
        return rc;
    n = calloc(1, sizeof *n);
    if (n == NULL)
        return -ENOMEM;
    n->disk = *disk;
    n->clock = *clock;
    n->round = node_advance;
    n->apply_most = NODE_APPLY_ENTRIES;
    n->network = *network;
    n->workers = *workers;
    n->callbacks = *callbacks;
    arena_init(&n->arena);
    arena_init(&n->send_arena);
    bytes_init(&n->frame);
    reads_init(n);
    leases_init(n);
    cluster_init(n);
    readers_init(n);
    members_init(n);
    n->send_entries = calloc(APPEND_MAX_ENTRIES, sizeof *n->send_entries);
    rc = proposals_init(n);
    if (rc == 0)
        rc = apply_init(n);
    if (rc == 0)
        rc = checkpoints_init(n);
    if (rc == 0 && n->send_entries == NULL)
        rc = -ENOMEM;
    if (rc == 0)
        rc = copy_config(n, config);
    if (rc == 0)
        rc = snapshots_init(n);
    if (rc == 0)
        rc = open_log(n, config, ret_text, text_size);
    if (rc == 0)
        rc = repair_prepare(n);
    if (rc == 0)
        rc = open_store(n, config, ret_text, text_size);
    if (rc == 0)
        rc = scrubbing_start(n, ret_text, text_size);
    if (rc == 0)
        rc = repair_finish(n, ret_text, text_size);
    if (rc == 0)
        rc = read_store(n, config, ret_text, text_size);
    if (rc == 0 && config->alone)
        rc = stand_alone(n, ret_text, text_size);
    if (rc == 0 && n->upkeep.cluster_version != 0 && callbacks->on_version != NULL) /* brought by a checkpoint or backup */
        rc = callbacks->on_version(callbacks->ctx, n->upkeep.cluster_version);
    if (rc == 0)
        rc = load_leases(n, ret_text, text_size);
    if (rc == 0)
        rc = upkeep_init(n);
    if (rc == 0)
        rc = checkpoints_start(n);
    defragment_init(n);
    core_options.ctx = n;
    core_options.seed = clock->random(clock->ctx);
    if (rc == 0)
        rc = core_new(&core_options, &n->core);
    if (rc < 0) {
        if (ret_text[0] == '\0')
            snprintf(ret_text, text_size, "%s", strerror(-rc));
        node_close(n);
        return rc;
    }
    *ret_node = n;
    return 0;
}

static int start_entry(void *ctx, uint64_t index, struct log_entry *ret_entry)
{
    struct node *n = ctx;

    arena_reset(&n->arena);
    return log_get(n->log, index, &n->arena, ret_entry);
}

int node_start(struct node *n)
{
    struct core_start start = {
        .hard_state = log_hard_state(n->log),
        .first_index = log_first_index(n->log),
        .last_index = log_last_index(n->log),
        .base_index = n->applied_index,
        .base_term = n->applied_term,
        .entry = start_entry,
        .ctx = n,
    };
    struct store_read *read = NULL;
    struct store_meta meta;
    int rc = store_read_begin(n->store, &read);

    if (rc == 0)
        rc = store_read_meta(read, &meta);
    if (rc == 0) {
        start.membership_index = meta.membership_index;
        start.membership = meta.membership;
        n->no_leader_since_ms = node_now(n);
        n->replay_index = start.last_index;
        rc = core_start(n->core, node_now(n), &start);
        if (rc < 0)
            node_fail(n, rc, "%s", core_error(n->core));
    }
    store_read_end(read);
    arena_reset(&n->arena);
    if (rc < 0)
        return rc;
    n->started = true;
    node_advance(n);
    return 0;
}

void node_seal(struct node *n)
{
    int rc = n != NULL && !n->failed ? log_seal(n->log) : 0;

    if (rc < 0 && n->config.logger != NULL) /* the next start treats the stop as a crash */
        log_warn(n->config.logger, "cannot record the end of the raft log: %s", strerror(-rc));
}

void node_close(struct node *n)
{
    if (n == NULL)
        return;
    n->failed = true; /* callbacks may ask for more: nothing happens any more */
    proposals_fini(n, STATUS_STOPPED);
    reads_fini(n, STATUS_STOPPED);
    leases_fini(n, STATUS_STOPPED);
    upkeep_fini(n);
    cluster_fini(n, STATUS_STOPPED);
    members_fini(n, STATUS_STOPPED);
    checkpoints_fini(n);
    members_forget(n);
    snapshots_fini(n);
    agreement_fini(n);
    apply_fini(n);
    core_free(n->core);
    if (n->log != NULL)
        log_close(n->log);
    store_close(n->store);
    for (size_t i = 0; i < n->n_names; i++)
        free(n->names[i].name);
    free(n->name);
    free(n->store_dir);
    free(n->send_entries);
    bytes_fini(&n->frame);
    arena_fini(&n->arena);
    arena_fini(&n->send_arena);
    free(n);
}
