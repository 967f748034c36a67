/* checkpoint.h - inside the node: when checkpoints are written, and what follows from one; for checkpoint.c and swap.c.
 *
 * Process: node.
 * Thread:  the loop's, but what a work item owns while it is out.
 * Errors:  negative errno; a disk that fails ends in node_fail().
 * Memory:  one allocation of the node's.
 * Units:   bytes, indexes, milliseconds. */
#ifndef RAFT_CHECKPOINT_H
#define RAFT_CHECKPOINT_H

#include <stdatomic.h>

#include "raft/node_state.h"
#include "store/checkpoint.h"

#define CHECKPOINT_DEFAULT_BYTES (64ull << 20)
#define CHECKPOINT_RETRY_MS 10000 /* after one that failed; the log grows meanwhile */
#define CHECKPOINT_PACK_MS 300000   /* one that is so old is compressed */
#define SWAP_HELD_ENTRIES 512       /* fewer than that to be applied again: applies wait for the rest of a swap */

/*  IDLE -> WRITING -> IDLE                                  a checkpoint
 *  IDLE -> MAKING -> CATCHING_UP -> ... -> PUBLISHING -> CLEANING -> IDLE   a new store from one (swap.c);
 *  on an error before PUBLISHING -> DROPPING -> IDLE
 *  IDLE -> PACKING -> IDLE                                  old ones are compressed (pack.c)
 *  IDLE -> SCRUBBING or VERIFYING -> IDLE                   a slice of the store, or the files, are checked (scrub.c) */
enum checkpoint_phase {
    CP_IDLE, CP_WRITING, CP_PACKING, CP_MAKING, CP_CATCHING_UP, CP_PUBLISHING, CP_CLEANING, CP_DROPPING,
    CP_SCRUBBING, CP_VERIFYING
};

struct checkpoints {
    struct work work;
    struct node *node;
    enum checkpoint_phase phase;
    bool out; /* the work item */
    bool stopping;
    bool wanted; /* a new one, because a damaged one was removed */

    /* of the work item */
    int rc;
    struct checkpoint_info info;
    struct arena arena;        /* membership */
    struct slice membership;
    uint64_t oldest_index;     /* of the checkpoints that are kept: each of them is worth something */
    struct store *next;        /* of a swap */
    uint64_t file_bytes, free_bytes; /* of the store that it replaces, when it began */
    uint64_t next_bytes;
    struct apply_job *job;
    uint64_t next_epoch, next_applied, round_last;
    struct store *old;         /* being closed */
    char text[160];

    uint64_t packed_index;     /* those up to this entry are compressed, or not worth it */
    atomic_bool pack_canceled;
    uint64_t pack_ms;          /* the next look for such; UINT64_MAX: there are none */

    /* since the last checkpoint */
    uint64_t index, bytes;     /* of it, not compressed; 0: none */
    uint64_t older_bytes;      /* the same of the one before, which is kept as well */
    uint64_t log_bytes, log_entries;
    uint64_t begun_log_bytes, begun_log_entries; /* when the one under way was begun */
    uint64_t retry_ms;         /* none before this */
    uint64_t made, failed;
    int error;
    struct list waiting, running; /* requests: for the next one, of this one */
};

/* checkpoint.c */
void checkpoints_submit(struct node *n, enum checkpoint_phase phase, void (*run)(struct work *w));
/* A durable checkpoint, info and membership, is there: the log may give up what is before it. */
void checkpoints_made(struct node *n);
void checkpoints_failed(struct node *n, const char *what);
void checkpoints_end_running(struct node *n, uint16_t status);

uint64_t checkpoints_limit_bytes(const struct node *n); /* of the log: then one is due */
/* Up to where the log may be forgotten when checkpoints as of these two entries are there. */
uint64_t checkpoints_trim_index(const struct node *n, uint64_t newest, uint64_t older);

/* pack.c */
void pack_later(struct node *n); /* there is a new one */
/* True: a checkpoint is wanted, since with it the log may give up much. */
bool pack_pump(struct node *n);
void pack_done(struct node *n);
void pack_yield(struct node *n, bool checkpoint_is_due); /* while it is out: ends it soon if something else is to be done */

/* swap.c */
void swap_begin(struct node *n);
void swap_step(struct node *n); /* the work of this phase is done, or applies have come to rest */

#endif
