/* cluster.h - the cluster without consensus: one log of commands, applied to one real store.
 *
 * Process: one for each seed.
 * Thread:  any task.
 * Errors:  fail().
 * Memory:  entries live as long as the process.
 * Units:   log indexes count from 1.
 *
 * Applying is deterministic, so the store of a node that lags is a snapshot of this store at the node's applied index. */
#ifndef TESTS_FSSIM_CLUSTER_H
#define TESTS_FSSIM_CLUSTER_H

#include "store/store.h"
#include "tests/fssim/world.h"

#define MACHINES 3
#define CONTENT_BYTES 4096 /* no simulated file is longer */
#define NAME_BYTES 32

struct entry {
    uint64_t at_us;
    uint16_t status;
    int64_t revision, store_revision; /* of the answer, and of the store, which is later if the command is a repetition */
    struct slice body;
    struct store_read *snapshot;      /* NULL once no node and no mount uses it */
    unsigned uses;
};

/* What the scenes are told about a command that took a revision. */
struct change {
    int machine;  /* whose node proposed it; -1: the operator */
    uint32_t uid; /* of the process that the mount names as its author; 0: none */
    const struct command *command;
};

struct content {
    size_t len;
    char bytes[CONTENT_BYTES + 1]; /* ends with a NUL */
};

void cluster_open(const char *directory, void (*changed)(const struct change *));
/* Applies an encoded command, unless its session has done so before. If refusal is not STATUS_OK, that is its result
 * instead. Returns the index of the entry. */
uint64_t cluster_commit(int machine, struct slice encoded, uint16_t refusal);
uint16_t cluster_operate(const struct command *command); /* as the operator */
void cluster_compact(void);
uint64_t cluster_last_index(void);
const struct entry *cluster_entry(uint64_t index);
/* The machine's node has applied the log up to that index. */
void cluster_applied(int machine, uint64_t index);

bool cluster_keep_alive(int64_t lease);
void cluster_revoke_leases(int machine);

/* The committed state, which the scenes compare with what programs were told. */
struct store_read *cluster_newest(void);

#endif
