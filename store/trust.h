/* trust.h - what becomes of a node's key space and log at a start: the one place that decides it.
 *
 * Process: the node.
 * Thread:  pure functions.
 * Errors:  none.
 * Memory:  none.
 * Units:   indexes and terms from 1.
 *
 * Batches are not synced, so the key space in env.N counts only if its pages are known to have survived. The log and the
 * checkpoints are synced: from them it can be made again. What was acknowledged is never lost by making it again; it is lost
 * by going on with pages of which some are older than others.
 *
 * The key space:
 *   CURRENT names none, no checkpoint is there, and the log has its begin: a new, empty one; the log fills it
 *   CURRENT names none, but there was something, or it is damaged: made again
 *   RUN says "synced": opened
 *   RUN says "running", of this boot and this file, and a descriptor that was open all the time syncs without error: opened
 *   RUN says anything else, or is lost (a crash, another mount of the file system, a write or sync that failed): made again
 *   it was opened, but its rows are damaged or missing, or the file DAMAGE says so (damage.h): made again
 * Made again: from the newest whole checkpoint that the log goes on from; without one from the whole log; else refused.
 *
 * The log, beside a key space that was opened:
 *   it holds the entry applied last, in the same term: it goes on
 *   it does not, but the key space is a checkpoint's and nothing was applied since: it begins behind that
 *   it does not: refused, a part of the data directory is another's or lost */
#ifndef STORE_TRUST_H
#define STORE_TRUST_H

#include <stdbool.h>
#include <stdint.h>

#include "store/current.h"

enum trust_store { TRUST_NEW, TRUST_OPEN, TRUST_AGAIN };

struct trust_found {
    bool named;    /* CURRENT names an environment */
    bool begun;    /* a checkpoint or a log without its begin says that there was something */
    enum mark mark;
    bool survived; /* the descriptor that was kept */
    bool damaged;  /* as opening it, or the last process, has found */
};

enum trust_store trust_store(const struct trust_found *f);

enum trust_log { TRUST_LOG_GOES_ON, TRUST_LOG_BEGINS_BEHIND, TRUST_LOG_REFUSED };

struct trust_log_found {
    uint64_t applied_index, applied_term; /* of the environment */
    uint64_t begun_index;                 /* the checkpoint's that it was made from; 0: none */
    bool restored;                        /* from a backup, and nothing applied since */
    uint64_t first_index, last_index, term, voted_term; /* the log's; term: of the entry applied last, if it is there */
};

enum trust_log trust_log(const struct trust_log_found *f);

#endif
