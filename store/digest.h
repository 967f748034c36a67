/* digest.h - inside store/: a running hash of the results of applying, which is equal on all members at equal indexes.
 *
 * Process: the node.
 * Thread:  the batch's.
 * Errors:  none.
 * Memory:  none.
 * Units:   none.
 *
 * It begins when the cluster's version is 0.4, and is part of the state row, so checkpoints carry it. It takes only what clients
 * can see. Rows, links and counts of bytes are left out, since they may differ between healthy members. What goes into it
 * is a rule of applying: a change needs a new version of the cluster. */
#ifndef STORE_DIGEST_H
#define STORE_DIGEST_H

#include "store/env.h"

void digest_event(struct snap *p, const struct event *e);
void digest_result(struct snap *p, uint64_t index, const struct result *result);

#endif
