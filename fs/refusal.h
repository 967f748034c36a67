/* refusal.h - commits that have failed, and the calls that must fail because of them (docs/decisions/030).
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  positive errno, as for the kernel; 0 is none.
 * Memory:  at most one record for each inode and REFUSALS_MAX in all. A record holds its inode.
 * Units:   none.
 *
 * Nobody waits for a commit that a timer or the last close() has started, and shells ignore the result of close(). The error of
 * a commit is therefore kept until it has been reported in each of these ways:
 *
 *   - Each handle whose content was discarded fails its writes and close(), until fsync() has reported the error.
 *   - The next write, truncation, close() or fsync() of the file fails, unless one of them has reported the error already.
 *   - The next rename or link of the file fails, so that incomplete content replaces no other file.
 *   - With commit=fsync, the next change of a name in the mount fails, and so does the next one by the writer. */
#ifndef FS_REFUSAL_H
#define FS_REFUSAL_H

#include "fs/mount.h"

enum refusal_flags {
    REFUSAL_UNREPORTED = 1,   /* No call on the file has reported the error. */
    REFUSAL_INCOMPLETE = 2,   /* The cluster lacks content that was written, so the file must not get another name. */
    REFUSAL_STOPS_WRITER = 4, /* The next change of a name by the process that wrote fails. */
    REFUSAL_STOPS_ANY = 8,    /* The next change of a name by any process fails. */
};

struct refusal {
    struct refusal *next; /* The newest record is the first. */
    struct inode *node;
    int error;
    unsigned flags; /* enum refusal_flags */
    pid_t writer;   /* a process */
};

/* Records the failure of a commit of the inode, which has a buffer. behind is the number of the close() that caused the commit
 * with commit=fsync, or 0. */
void refusal_add(struct mount *m, struct inode *i, int error, unsigned flags, uint64_t behind);
/* Gives the error to the handles that have written the content that is being discarded; with fenced_only, to those that wrote
 * under a lock. */
void refusal_fail_handles(struct inode *i, int error, bool fenced_only);
/* The file has been committed or removed, so no earlier failure matters to it. */
void refusal_clear(struct mount *m, struct inode *i);
/* The heir takes over the record of the inode. */
void refusal_inherit(struct mount *m, struct inode *i, struct inode *heir);
void refusal_fini(struct mount *m);

/* Each of the following returns the error that a call has to fail with, and counts the error as reported. */

/* For a write, a truncation or fallocate(). h is NULL for truncate(2). */
int refusal_for_write(struct mount *m, struct inode *i, struct handle *h);
/* For close(), fsync() or an unlock, after a commit that has ended with the given error or 0. h can be NULL. */
int refusal_for_commit(struct mount *m, struct inode *i, struct handle *h, int error, bool syncs);
/* For a truncation that has waited for its commit. If that has failed, the content is discarded. h is NULL for a path. */
int refusal_for_truncation(struct mount *m, struct inode *i, struct handle *h, int error);
/* For a rename or a link of the file. */
int refusal_for_move(struct mount *m, struct inode *i);
/* For a call that must not take effect without the files that were closed before it. The inode in but is the one that the call
 * removes, or NULL. */
int refusal_for_order(struct waiting *w, const struct inode *but);

#endif
