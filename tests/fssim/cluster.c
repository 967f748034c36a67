#include "tests/fssim/cluster.h"

#include <errno.h>
#include <stdio.h>

#include "proto/command.h"
#include "proto/via.h"
#include "store/writer.h"
#include "tests/fssim/machine.h"

#define ENTRIES_MAX 16384
#define LEASES_MAX 256
#define MAP_BYTES ((size_t)1 << 30)

struct lease {
    int64_t id; /* 0: it has ended */
    int machine;
    uint64_t ttl_us, expires_us;
};

static struct {
    struct store *store;
    struct entry *entries[ENTRIES_MAX];
    uint64_t last, oldest; /* oldest: the first index that may have a snapshot */
    uint64_t applied[MACHINES];
    struct lease leases[LEASES_MAX];
    size_t n_leases;
    struct task *expirer;
    void (*changed)(const struct change *);
} cluster;

/* ---- snapshots, and the store as a mount sees it ---- */

int __real_store_open(const char *dir, const struct store_options *options, struct store **ret_store);
void __real_store_close(struct store *s);
int __real_store_read_begin(struct store *s, struct store_read **ret_read);
void __real_store_read_end(struct store_read *r);

static void release(struct entry *e)
{
    if (--e->uses != 0)
        return;
    __real_store_read_end(e->snapshot);
    e->snapshot = NULL;
    while (cluster.oldest < cluster.last && cluster.entries[cluster.oldest]->snapshot == NULL)
        cluster.oldest++;
}

/* A node uses the snapshots from its applied index on. */
void cluster_applied(int machine, uint64_t index)
{
    for (; cluster.applied[machine] < index; cluster.applied[machine]++)
        if (cluster.applied[machine] != 0)
            release(cluster.entries[cluster.applied[machine]]);
}

int __wrap_store_open(const char *dir, const struct store_options *options, struct store **ret_store)
{
    *ret_store = cluster.store;
    return 0;
}

void __wrap_store_close(struct store *s)
{
}

int __wrap_store_read_begin(struct store *s, struct store_read **ret_read)
{
    const struct machine *machine = task_machine();
    struct entry *e;

    if (machine == NULL)
        return __real_store_read_begin(s, ret_read);
    e = cluster.entries[cluster.applied[machine->number]];
    if (machine->mount->read != NULL && store_read_compacted(e->snapshot) > machine->mount->revision + 1)
        met(MET_compactions_overtaking);
    e->uses++;
    *ret_read = e->snapshot;
    return 0;
}

void __wrap_store_read_end(struct store_read *r)
{
    for (uint64_t index = cluster.oldest; r != NULL && index <= cluster.last; index++) {
        if (cluster.entries[index]->snapshot == r) {
            release(cluster.entries[index]);
            return;
        }
    }
    __real_store_read_end(r);
}

struct store_read *cluster_newest(void)
{
    return cluster.entries[cluster.last]->snapshot;
}

uint64_t cluster_last_index(void)
{
    return cluster.last;
}

const struct entry *cluster_entry(uint64_t index)
{
    return cluster.entries[index];
}

/* ---- leases ---- */

static struct lease *find_lease(int64_t id)
{
    for (size_t i = 0; i < cluster.n_leases; i++)
        if (cluster.leases[i].id == id)
            return &cluster.leases[i];
    return NULL;
}

static void note_lease(int machine, const struct command *cmd)
{
    if (cmd->kind == COMMAND_LEASE_GRANT) {
        const uint64_t ttl_us = (uint64_t)cmd->lease.ttl_s * SECOND;

        require(cluster.n_leases < LEASES_MAX, "the mounts ask for leases without end");
        cluster.leases[cluster.n_leases++] = (struct lease){cmd->lease.id, machine, ttl_us, now_us() + ttl_us};
        task_wake(cluster.expirer);
    } else if (cmd->kind == COMMAND_LEASE_REVOKE) {
        struct lease *l = find_lease(cmd->lease.id);

        require(l != NULL, "the store has revoked a lease that was never granted");
        l->id = 0;
    }
}

bool cluster_keep_alive(int64_t id)
{
    struct lease *l = find_lease(id);

    if (l != NULL)
        l->expires_us = now_us() + l->ttl_us;
    return l != NULL;
}

static void end_lease(const struct lease *l)
{
    note("the lock session of machine %d ends", l->machine);
    met(MET_leases_expired);
    machines[l->machine].troubles |= TROUBLE_LOCKS_LOST;
    if (machines[l->machine].mount != NULL && machines[l->machine].mount->locks.lease == l->id)
        machines[l->machine].sessions_lost++;
    cluster_operate(&(struct command){.kind = COMMAND_LEASE_REVOKE, .lease.id = l->id});
}

void cluster_revoke_leases(int machine)
{
    for (size_t i = 0; i < cluster.n_leases; i++)
        if (cluster.leases[i].id != 0 && cluster.leases[i].machine == machine)
            end_lease(&cluster.leases[i]);
}

static void expire_leases(void *unused)
{
    for (;;) {
        uint64_t next_us = NEVER;

        for (size_t i = 0; i < cluster.n_leases; i++) {
            const struct lease *l = &cluster.leases[i];

            if (l->id != 0 && l->expires_us <= now_us()) {
                require(machines[l->machine].troubles != 0 || machines[l->machine].delayed,
                        "machine %d let its lock session expire without a fault", l->machine);
                end_lease(l);
            } else if (l->id != 0 && l->expires_us < next_us) {
                next_us = l->expires_us;
            }
        }
        task_wait_until(next_us);
    }
}

/* ---- the log ---- */

static void describe(int machine, const struct command *cmd, const struct entry *e, bool repeated)
{
    static const char *const verbs[] = {"write", "append", "mkdir", "symlink", "unlink", "rmdir", "rename", "setattr",
                                        "setxattr", "removexattr", "lock", "unlock", "cancel"};
    const struct file_op *f = &cmd->file;
    char what[160] = "", value[41] = "";

    if (cmd->kind >= COMMAND_FILE_WRITE && cmd->kind < COMMAND_FILE_LOCK) {
        for (size_t i = 0; i < f->value.len && i < sizeof(value) - 1; i++)
            value[i] = f->value.data[i] >= ' ' || f->value.data[i] == '\n' ? (char)f->value.data[i] : '.';
        snprintf(what, sizeof(what), "%s %.*s %.*s '%s' flags %#x%s%s", verbs[cmd->kind - COMMAND_FILE_WRITE], (int)f->path.len,
                 f->path.len != 0 ? (const char *)f->path.data : "", (int)f->path2.len,
                 f->path2.len != 0 ? (const char *)f->path2.data : "", value, f->flags,
                 (f->attrs.has & ATTR_SIZE) != 0 ? " with size" : "", f->fence != 0 ? " with fence" : "");
    } else if (cmd->kind >= COMMAND_FILE_LOCK && cmd->kind <= COMMAND_FILE_LOCK_CANCEL) {
        snprintf(what, sizeof(what), "%s inode %llu", verbs[cmd->kind - COMMAND_FILE_WRITE], (unsigned long long)cmd->lock.ino);
    } else if (history_is_verbose()) {
        snprintf(what, sizeof(what), "command %u", cmd->kind);
    } else {
        return;
    }
    note("    cluster: from machine %d%s: %s: %s, revision %lld", machine, repeated ? " again" : "", what,
         status_name(e->status), (long long)e->revision);
}

static void keep_body(struct entry *e, struct slice body)
{
    e->body = slice_make(body.len != 0 ? memcpy(world_alloc(body.len), body.data, body.len) : NULL, body.len);
}

static void apply(struct store_batch *b, int machine, const struct command *cmd, uint16_t refusal, struct arena *arena,
                  struct entry *e)
{
    struct result result = {.status = refusal};
    struct bytes body;
    bool fresh, more = true;

    if (refusal == STATUS_OK)
        must(store_apply(b, cluster.last + 1, 1, 0, cmd, arena, &result, &fresh));
    else
        result.revision = store_read_revision(cluster_newest());
    while (cmd->kind == COMMAND_COMPACT && cmd->compact.physical && more)
        must(store_batch_compact(b, 1000, &more));
    e->status = result.status;
    e->revision = result.revision;
    bytes_init(&body);
    result_encode(&result, &body);
    keep_body(e, bytes_slice(&body));
    bytes_fini(&body);
    if (cmd->session != 0)
        must(store_session_save(b, cmd->session, cmd->sequence, e->status, e->revision, e->body));
    if (e->status == STATUS_OK)
        note_lease(machine, cmd);
}

static void count_entry(const struct entry *e, bool repeated)
{
    met(repeated ? MET_commands_repeated : MET_commands);
    if (e->status == STATUS_FENCED)
        met(MET_commands_fenced);
    if (e->status == STATUS_NO_SPACE)
        met(MET_commands_without_space);
    if (e->status == STATUS_STALE)
        met(MET_commands_stale);
}

static uint64_t commit(int machine, struct command *cmd, uint16_t refusal)
{
    const int64_t revision_before = cluster.last != 0 ? cluster.entries[cluster.last]->store_revision : 1;
    struct entry *e = world_alloc(sizeof(*e));
    struct store_batch *b;
    struct slice body;
    struct arena arena;
    struct via via;
    int found = 0;

    require(cluster.last + 1 < ENTRIES_MAX, "the mounts propose commands without end");
    cmd->origin = machine >= 0 ? (uint64_t)machine + 1 : 1;
    cmd->time_ns = cmd->time_ns != 0 ? cmd->time_ns : mount_now_ns();
    arena_init(&arena);
    must(store_batch_begin(cluster.store, &b));
    if (cmd->session != 0)
        must(store_session_find(b, cmd->session, cmd->sequence, &found, &e->status, &e->revision, &body));
    if (found != 0)
        keep_body(e, body);
    else
        apply(b, machine, cmd, refusal, &arena, e);
    must(store_batch_advance(b, cluster.last + 1, 1));
    must(store_batch_commit(b));
    arena_fini(&arena);
    must(__real_store_read_begin(cluster.store, &e->snapshot));
    e->store_revision = store_read_revision(e->snapshot);
    e->at_us = now_us();
    e->uses = MACHINES;
    cluster.entries[++cluster.last] = e;
    count_entry(e, found != 0);
    if (history_is_kept())
        describe(machine, cmd, e, found != 0);
    if (e->store_revision != revision_before)
        cluster.changed(&(struct change){machine, via_decode(cmd->via, &via) == 0 && via.has_uid ? via.uid : 0, cmd});
    for (int i = 0; i < MACHINES; i++)
        node_wake(machines[i].node);
    return cluster.last;
}

uint64_t cluster_commit(int machine, struct slice encoded, uint16_t refusal)
{
    struct command cmd;
    struct arena arena;
    uint64_t index;

    arena_init(&arena);
    must(command_decode(encoded, &arena, &cmd));
    require(command_check(&cmd) == STATUS_OK, "machine %d proposed a malformed command of kind %u", machine, cmd.kind);
    index = commit(machine, &cmd, refusal);
    arena_fini(&arena);
    return index;
}

uint16_t cluster_operate(const struct command *command)
{
    struct command cmd = *command;

    return cluster.entries[commit(-1, &cmd, STATUS_OK)]->status;
}

void cluster_compact(void)
{
    const int64_t revision = store_read_revision(cluster_newest());

    note("the cluster compacts up to revision %lld", (long long)revision);
    cluster_operate(&(struct command){.kind = COMMAND_COMPACT, .compact = {.revision = revision, .physical = chance(70)}});
}

void cluster_open(const char *directory, void (*changed)(const struct change *))
{
    const struct store_options options = {.flags = STORE_WRITER | STORE_NOSYNC, .cluster_id = 1, .map_bytes = MAP_BYTES};

    must(__real_store_open(directory, &options, &cluster.store));
    cluster.changed = changed;
    cluster.oldest = 1;
    cluster.expirer = task_start(expire_leases, NULL, NULL);
    cluster_operate(&(struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = APPLY_VERSION});
}
