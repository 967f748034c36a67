/* xattr.h - inside store/: extended attributes of files and directories.
 *
 * Process: the node.  Thread: the batch's.
 * Errors:  negative errno.
 * Memory:  borrows.
 * Units:   bytes. */
#ifndef STORE_XATTR_H
#define STORE_XATTR_H

#include "store/apply.h"

int apply_xattr(struct apply *a, struct result *result);
/* -ENODATA: there is none. The value stands in the arena. */
int xattr_get(struct snap *p, uint64_t ino, struct slice name, struct arena *arena, struct slice *ret_value);
/* All attributes of a node except the store's own, as a list of base/protection.h in the arena. */
int xattr_get_all(struct snap *p, uint64_t ino, struct arena *arena, struct slice *ret_list);
/* Replaces those attributes of a node, which has the given mode, by the list. */
int xattr_set_all(struct apply *a, uint64_t ino, uint32_t mode, struct slice list);
/* Adds one that is not there. */
int xattr_put(struct apply *a, uint64_t ino, struct slice name, struct slice value);
/* Also in place of the one that is. */
int xattr_replace(struct apply *a, uint64_t ino, struct slice name, struct slice value);
/* A node of that type was made at the path: it gets the access lists that its directory has for that. What they say of the
 * owner, the mask and others is in its mode already. A list that the command has for the file takes their place. */
int xattr_inherit(struct apply *a, struct slice path, uint64_t ino, uint32_t type);
/* The node of that number is no more. */
int xattr_forget(struct apply *a, uint64_t ino);

/* ---- old_rights.c ---- */

/* A node of that mode has the list; of a default list, 0. */
int old_rights_note(struct apply *a, struct slice list, uint32_t mode);
/* When all rows of a command are written: modes that have changed. */
int old_rights_settle(struct apply *a);

/* ---- node_time.c ---- */

int node_time_access(struct apply *a, uint64_t ino, int64_t time_ns);
/* A file that has or had several names has got or lost one. */
int node_time_names(struct apply *a, uint64_t ino);
/* When all rows of a command are written: the access time that came with content. */
int node_time_settle(struct apply *a);

#endif
