/* echo_local.h - what watchers learn from the calls that are made through this mount.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  a record that cannot be made is counted in mount.overlay_lost.
 * Memory:  records are those of echo_names.h.
 *
 * The kernel raises the events of a local call according to the mount's answer. Usually the answer agrees with a row of the log,
 * which tail_tell_own() has noted. These functions cover the other cases: a compaction has taken the row, there is no row, the
 * call fails in spite of its row, or uncommitted changes are dropped. The helper then announces the difference. */
#ifndef FS_ECHO_LOCAL_H
#define FS_ECHO_LOCAL_H

#include "fs/mount.h"

/* The kernel reports the name as that inode, which users see there too. */
void local_shown(struct mount *m, struct inode *dir, struct slice name, struct inode *i);
/* After the answer to the present request, watchers believe that the name is that inode, or absent for NULL. The
 * committed state may differ. The caller holds the inode. */
void local_believed(struct mount *m, struct inode *dir, struct slice name, struct inode *i);
/* The request has made w->name as that inode, and is answered with success. */
void local_made(struct waiting *w, struct inode *i);
/* What watchers may have read of the file changes without an event of the kernel, or the file is about to lose its name. */
void local_outdated(struct mount *m, struct inode *i);

#endif
