/* old_xattrs.h - inside store/: the history of extended attributes.
 *
 * Process: the node.  Thread: the batch's.
 * Errors:  negative errno.
 * Memory:  borrows.
 * Units:   revisions. */
#ifndef STORE_OLD_XATTRS_H
#define STORE_OLD_XATTRS_H

#include "store/apply.h"

/* Notes that the history is complete from the current revision on. Does nothing below cluster version 0.4. */
int old_xattrs_begin(struct snap *p);
/* Records the value of an attribute, or its absence, before the command changes it. name must not point into the map. */
int old_xattrs_note(struct apply *a, uint64_t ino, struct slice name);
/* Removes a slice of the rows that compaction has passed. */
int old_xattrs_remove_compacted(struct snap *p);

#endif
