/* protect.h - inside store/: puts that set the mode, owner, group and extended attributes of a node (base/protection.h).
 *
 * Process: the node.  Thread: the batch's.
 * Errors:  negative errno.
 * Memory:  the command's arena.
 * Units:   bytes. */
#ifndef STORE_PROTECT_H
#define STORE_PROTECT_H

#include "store/apply.h"

/* The status with which a put is refused for its protection; OK also if it has none. */
uint16_t protect_check(const struct apply *a, const struct op_put *op);
/* Writes the key as apply_key_put() does, with the put's protection. A file that gets a new inode number and keeps its type also
 * keeps its extended attributes, unless the put replaces them. */
int protect_put_key(struct apply *a, const struct op_put *op, const struct node *prev, struct change *change);
/* Makes or changes the directory of a put that has a protection. */
int protect_put_dir(struct apply *a, const struct op_put *op);

#endif
