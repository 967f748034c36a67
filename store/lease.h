/* lease.h - inside store/: leases, and which keys hang on them.
 *
 * Process: the node; lease_get() any.  Thread: that of the snapshot.
 * Errors:  negative errno; -ENOENT: no such lease.
 * Memory:  borrows.
 * Units:   seconds. */
#ifndef STORE_LEASE_H
#define STORE_LEASE_H

#include "store/apply.h"

int lease_get(struct snap *p, int64_t id, struct lease_info *ret_lease);
/* *ret_status: OK or LEASE_NOT_FOUND. */
int lease_check(struct snap *p, int64_t id, uint16_t *ret_status);
/* Whether the lease has file locks, waiting requests for them, or staged content. */
int lease_holds_files(struct snap *p, int64_t id, bool *ret_holds);
/* The keys that hang on it, in the order in which they came to be; emit returns 1 to stop. */
int lease_keys_each(struct snap *p, int64_t id, store_lease_key_fn emit, void *ctx);
/* A key's row changes: before or after is NULL where there is none. */
int lease_note(struct apply *a, struct slice key, const struct node *before, const struct node *after);

#endif
