/* rescue.h - a member without a usable key space gets a checkpoint from another member, before its node can open.
 *
 * Process: node, in place of the node when node_open() has returned -EREMOTE.
 * Thread:  the loop's; the file is checked by the checkpoints' worker.
 * Errors:  negative errno from rescue_open(); later ones are logged, and the checkpoint is asked for again.
 * Memory:  the tables and the directory's name are copied.
 * Units:   milliseconds.
 *
 *   ASKING -- a member has made one --> FETCHING -- it is whole --> CHECKING -- its rows match its sums --> done()
 *
 * The member takes no part in consensus meanwhile, and its log is not opened. It need not know the others' addresses, because
 * they dial it. Its own checkpoints are removed only when the new one has passed the check. */
#ifndef RAFT_RESCUE_H
#define RAFT_RESCUE_H

#include "base/logger.h"
#include "raft/env.h"

#define RESCUE_PATIENCE_MS 60000 /* without an answer; then the member tries its own checkpoints again */

struct rescue;

struct rescue_options {
    const char *store_dir;
    uint64_t data_id;
    uint64_t ask_ms;             /* between two requests */
    const struct logger *logger; /* may be NULL */
    void *ctx;
    void (*done)(void *ctx); /* close the rescue, and open the node again */
};

int rescue_open(const struct rescue_options *options, const struct clock *clock, const struct network *network,
                const struct workers *workers, struct rescue **ret_rescue);
void rescue_close(struct rescue *r); /* NULL is fine; no work item may be running */

/* These correspond to the node's functions of the same names. */
void rescue_timer(struct rescue *r);
int rescue_receive(struct rescue *r, uint64_t from, uint8_t type, struct slice payload);
void rescue_fetched(struct rescue *r, int error);
void rescue_peer_connected(struct rescue *r, uint64_t peer, uint32_t version);
void rescue_peer_disconnected(struct rescue *r, uint64_t peer);

#endif
