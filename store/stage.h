/* stage.h - inside store/: content that is kept aside for a transaction that is too large for one command.
 *
 * Process: the node changes, any process reads.
 * Thread:  that of the snapshot.
 * Errors:  negative errno; a request's own outcome is a status.
 * Memory:  none kept.
 * Units:   bytes. */
#ifndef STORE_STAGE_H
#define STORE_STAGE_H

#include "store/apply.h"

/* What a put that keeps content aside, or takes it, is refused for. */
int stage_check(struct apply *a, const struct op_put *op, uint16_t *ret_status);
/* Whether there is room for so much more. */
uint16_t stage_check_room(struct snap *p, size_t count, uint64_t bytes);

/* Adds the put's value to what its lease keeps under that name. */
int stage_keep(struct apply *a, const struct op_put *op);
/* The content that reference names becomes that of change, and nobody can take it again. */
int stage_take(struct apply *a, struct slice reference, struct change *change);
/* What a lease still keeps counts no more. */
int stage_end_lease(struct apply *a, int64_t lease);
/* Removes a slice of that. */
int stage_remove_left(struct snap *p);

/* Whether a lease keeps any content. */
int stage_is_kept(struct snap *p, int64_t lease, bool *ret_kept);
/* The lease that the value of a PUT_STAGED names; 0: it is malformed. */
int64_t stage_lease_of(struct slice reference);
/* All that is kept: emit(ctx, lease, begin, length). Lease 0: nobody can take it any more. */
typedef int (*stage_fn)(void *ctx, int64_t lease, struct rev begin, uint64_t len);
int stage_each(struct snap *p, stage_fn emit, void *ctx);

#endif
