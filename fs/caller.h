/* caller.h - who is behind a request: what the kernel says of a thread beside its user and group.
 *
 * Process: the mount's front end. It reads only files of /proc that wait for no lock of the thread (fs/inspector.h).
 * Thread:  its loop.
 * Errors:  what cannot be read is taken for nothing: no other groups, no capability.
 * Memory:  a struct caller is one block, which free() releases.
 * Units:   thread ids as the front end's process name space has them; 0: of another one. */
#ifndef FS_CALLER_H
#define FS_CALLER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct caller {
    uid_t uid;
    gid_t gid;
    bool overrides;       /* CAP_DAC_OVERRIDE */
    bool administers;     /* CAP_SYS_ADMIN */
    bool keeps_group_bit; /* CAP_FSETID: S_ISGID stays on files of groups that it is not in */
    unsigned n_groups;
    gid_t groups[];
};

/* uid and gid -1: the kernel has not said them, as where users are mapped; then they are the thread's. NULL without memory. */
struct caller *caller_new(uid_t uid, gid_t gid, pid_t thread);
/* The user as whom the thread opens files; -1 if that is not known. */
uid_t caller_uid(pid_t thread);
bool caller_has_group(const struct caller *c, gid_t group);
/* What open() with these flags asks for, as in a mode: 4 reading, 2 writing. */
unsigned caller_wants(int flags);
/* Whether open() with these flags would be granted for a file with this mode and owner. */
bool caller_may_open(const struct caller *c, const struct stat *st, int flags);
/* The process of a thread: the kernel names threads. */
pid_t caller_process(pid_t thread);

#endif
