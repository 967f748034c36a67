/* misplaced.h - commands whose paths change while they are on their way.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  none.
 * Memory:  none.
 * Units:   none.
 *
 * A request is about nodes, but its command names paths. If a node or a directory above it is moved before the command is
 * applied, a path leads nowhere or to something else. So a command also carries the identity of what its paths led to here, and
 * the cluster refuses it if that differs. The mount then makes the command again, from the places that the nodes have by then. */
#ifndef FS_MISPLACED_H
#define FS_MISPLACED_H

#include "fs/mount.h"

/* Adds the identity of their directories to a command that makes, moves or removes names. Its paths are those of revision V. */
void misplaced_guard(const struct mount *m, struct command *cmd);
/* Whether the cluster has refused the command of w in this way, and another attempt is left; *tries counts that one. V has what
 * the command met. */
bool misplaced_tries_again(struct waiting *w, int error, unsigned *tries);
/* The same for a command about w->node, which becomes the node of another name if the file has lost this one. */
bool misplaced_follows(struct waiting *w, int error);

#endif
