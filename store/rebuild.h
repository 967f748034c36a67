/* rebuild.h - inside store/: an environment's file written anew with full pages.
 *
 * Process: the node.
 * Thread:  any; nobody else has the files open.
 * Errors:  negative errno; what has been written so far stays.
 * Memory:  bounded.
 * Units:   bytes. */
#ifndef STORE_REBUILD_H
#define STORE_REBUILD_H

/* from: an environment's file or a checkpoint that is not compressed; to: does not exist yet.
 * Synced. -EUCLEAN: a row of it is damaged. */
int rebuild_image(const char *from, const char *to);

#endif
