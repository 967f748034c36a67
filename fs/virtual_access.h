/* virtual_access.h - when a local user could reach a path, which decides what .quorumfs/history shows to that user.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  negative errno; -EAGAIN: more of the log has to be collected first, virtual_later().
 * Memory:  closures_fini() frees.
 * Units:   revisions. */
#ifndef FS_VIRTUAL_ACCESS_H
#define FS_VIRTUAL_ACCESS_H

#include "base/arena.h"
#include "fs/virtual.h"

#define MAY_READ 4
#define MAY_SEARCH 1

/* The periods in which some directory on a path was closed to a user. Without any, the user may see all that was there. */
struct closures {
    struct closure {
        int64_t from, to;
    } *items; /* ascending by from */
    size_t n, cap;
    struct arena arena;
};

/* Finds when the caller could not search the directories above the key. With `inside`, the key is a directory too, and the
 * caller needs these permissions in it. closures_fini() is due also after an error. */
int closures_find(struct mount *m, const struct fuse_ctx *by, struct slice key, unsigned inside, struct closures *ret_closures);
void closures_fini(struct closures *c);
/* Whether the path was open at any revision from `from` to `to`. */
bool closures_leave_open(const struct closures *c, int64_t from, int64_t to);
/* Reads the next slice of the log if a request waits for that. */
void closures_work(struct mount *m);

#endif
