/* integrity.h - inside the node: how damage to its key space is found and repaired (docs/decisions/037-damage.md).
 *
 * Process: node.
 * Thread:  the loop's, except what a work item owns while it is out.
 * Errors:  negative errno while the node opens; afterwards damage ends in node_fail() with -EBADE.
 * Memory:  part of struct node.
 * Units:   bytes, indexes, milliseconds.
 *
 * scrub.c finds damage in this member's files, and agreement.c by comparing results with other members. repair.c decides what
 * follows. A repair is a restart: the next process rebuilds the key space from a checkpoint and the log, or first gets a
 * checkpoint (rescue.c) from another member (donor.c). */
#ifndef RAFT_INTEGRITY_H
#define RAFT_INTEGRITY_H

#include "raft/integrity_message.h"
#include "raft/node.h"
#include "store/damage.h"

#define SCRUB_START_MS 500            /* of checking before a node serves */
#define SCRUB_FILES_MS 3600000        /* between two checks of the checkpoint files */
#define AGREEMENT_KEPT_ENTRIES 32768  /* whose digests can be compared */

struct scrubbing {
    bool slice_read; /* its outcome waits for a moment between two batches */
    bool hurried;    /* this pass goes at full speed */
    bool again;      /* a new pass is to begin now */
    bool recount;    /* and it is to count all tables anew */
    bool files_due;
    int error;       /* the last one that was logged */
    uint64_t next_ms, files_ms;
    uint64_t passes;
};

struct agreement_peer {
    uint64_t id;             /* 0: a free place */
    uint64_t equal_index;    /* the last entry at which its digest was this member's */
    uint64_t unequal_index;  /* the first one known at which it was not; 0: there is none */
    struct peer_digest told; /* digests that wait until this member has applied their entries; index 0: none */
};

struct agreement {
    uint64_t *digests;                /* a ring, by index */
    uint64_t first_index, last_index; /* that the ring holds */
    struct digest_at confirmed;
    uint64_t send_ms;
    struct agreement_peer peers[NODE_MAX_MEMBERS];
};

struct repair {
    struct damage_record record; /* as the file has it */
    bool rebuilt;                /* this process has rebuilt the key space because of record.last */
    bool miscounts;              /* and the sums were wrong in the same way at once */
};

/* The one request for a checkpoint that is being served. */
struct donor {
    struct node_maintain checkpoint;
    uint64_t peer;
    struct peer_checkpoint_made answer; /* index 0: there is none yet */
    bool making;
    uint64_t next_ms; /* no checkpoint is begun before */
};

/* scrub.c */
int scrubbing_start(struct node *n, char *text, size_t text_size); /* when the store is open */
void scrubbing_pump(struct node *n);
void scrubbing_done(struct node *n); /* its work item has come back */
void scrubbing_hurry(struct node *n);
uint64_t scrubbing_timeout_ms(const struct node *n);

/* agreement.c */
int agreement_start(struct node *n, uint64_t digest); /* as of the applied entry */
void agreement_fini(struct node *n);
void agreement_applied(struct node *n, uint64_t index, uint64_t digest);
void agreement_pump(struct node *n);
uint64_t agreement_timeout_ms(const struct node *n);
int agreement_receive(struct node *n, uint64_t from, struct slice payload);
void agreement_forget(struct node *n, uint64_t peer);
bool agreement_differs(const struct node *n, uint64_t peer);
/* Another member differs, and no majority has confirmed this one. It then gives nobody a checkpoint: the copy would turn its
 * results into those of a majority. */
bool agreement_in_doubt(const struct node *n);

/* repair.c; the first four are steps of node_open(), and return what that shall return */
int repair_prepare(struct node *n);
int repair_without_store(struct node *n, char *text, size_t text_size); /* store_open() has returned -ENODATA */
int repair_finish(struct node *n, char *text, size_t text_size);
/* must_stop: the node cannot go on with this damage, even if there is nothing to repair it from. */
int repair_at_start(struct node *n, const struct damage *found, bool must_stop, char *text, size_t text_size);
void repair_found(struct node *n, const struct damage *found);
void repair_unreadable(struct node *n, const char *what); /* a batch has met damage */
void repair_not_needed(struct node *n);                   /* a whole pass has found nothing */

/* donor.c */
int donor_receive(struct node *n, uint64_t from, struct slice payload);

#endif
