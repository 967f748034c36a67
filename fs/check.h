/* check.h - verifies the invariants of fs/README.md and the reference counts of a mount.
 *
 * Process: the simulation (tests/fssim). The checks visit every inode, which is too slow for a real mount.
 * Thread:  the loop of the front end, between two steps.
 * Errors:  a static text that says what is broken; NULL if nothing is.
 * Memory:  nothing is kept or changed. */
#ifndef FS_CHECK_H
#define FS_CHECK_H

struct mount;

/* The state in memory. */
const char *mount_check(const struct mount *m);
/* Invariant 2: every live inode is what the store has under its name. This reads the store, and can only change with the
 * revision. */
const char *mount_check_names(const struct mount *m);

#endif
