/* fence.h - which processes hold locks, so that their changes end with their locks (docs/decisions/010).
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  none. Without memory for the record of a lock the program stops, because the lock would protect nothing.
 * Memory:  one record for each owner of locks on each file, from the grant until the unlock or the close.
 * Units:   a fence is the id of a lease; 0 is no fence.
 *
 * A change by a process that holds a lock carries the lease under which the lock was granted. The cluster refuses the change if
 * that lease has ended. The record of a lock outlives its lease, so the process stays fenced until it gives up the lock. */
#ifndef FS_FENCE_H
#define FS_FENCE_H

#include "fs/mount.h"

/* Records that the lock was granted to the thread. via is the handle through which it was requested. */
void fence_granted(struct mount *m, const struct lock_op *op, pid_t thread, const void *via);
/* Removes the range of op from the locks of its owner. Returns the error with which content that was written under
 * those locks has been discarded, or 0. */
int fence_unlocked(struct mount *m, const struct lock_op *op);
/* Removes the locks that were requested through the handle. */
void fence_closed(struct mount *m, const void *via);
void fence_fini(struct mount *m);

/* Returns the process of a thread. Threads of other PID name spaces all belong to process 0. */
pid_t fence_process(struct mount *m, pid_t thread);
/* Returns the fence for a change by the caller of the request. A lease that has ended has priority. */
int64_t fence_of_caller(struct mount *m, fuse_req_t req);
/* Returns the fence for changes of the file, which is set while any process on this mount holds a lock on it. */
int64_t fence_of_file(const struct mount *m, const struct inode *i);
/* Returns whether the mount knows that the lease has ended. */
bool fence_is_lost(const struct mount *m, int64_t fence);
/* Returns whether the owner of op has lost its locks on that file. */
bool fence_has_lost(const struct mount *m, const struct lock_op *op);
/* A change that carries the session's lease has got no answer in time. It must not take effect under the next holder's lock,
 * so every unlock first asks for the outcome of all such changes. */
void fence_doubt(struct mount *m, struct client_number number);
void fence_settled(struct mount *m, struct client_number number);
/* Returns whether the file shows content of a lost lock, which is discarded when the commit under way has ended. */
bool fence_hides_content(const struct mount *m, const struct inode *i);
/* Notes for fence_unlocked() that content of the file was discarded, which that thread had written. */
void fence_discarded(struct mount *m, const struct inode *i, pid_t thread);
/* The content of the file is discarded after a commit for any caller has failed. The next unlock of each of its locks fails. */
void fence_dropped(struct mount *m, const struct inode *i, int error);

#endif
