/* caller.h - who is behind a request: what the kernel says of a thread beside its user and group.
 *
 * Process: the mount's front end. It reads /proc, never the mount.
 * Thread:  its loop.
 * Errors:  what cannot be read is taken for nothing: no other groups, no capability.
 * Memory:  a value.
 * Units:   thread ids as the front end's process name space has them; 0: of another one. */
#ifndef FS_CALLER_H
#define FS_CALLER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#define CALLER_GROUPS_MAX 64 /* of a user in more, the rest give nothing where this is asked */

struct caller {
    uid_t uid;
    gid_t gid, groups[CALLER_GROUPS_MAX];
    unsigned n_groups;
    bool overrides;       /* CAP_DAC_OVERRIDE */
    bool administers;     /* CAP_SYS_ADMIN */
    bool keeps_group_bit; /* CAP_FSETID: S_ISGID stays on files of groups that it is not in */
};

/* uid and gid -1: the kernel has not said them, as where users are mapped; then they are the thread's. */
struct caller caller_of(uid_t uid, gid_t gid, pid_t thread);
bool caller_has_group(const struct caller *c, gid_t group);
/* What open() with these flags asks for, as in a mode: 4 reading, 2 writing. */
unsigned caller_wants(int flags);
/* Whether open() with these flags would be granted for a file with this mode and owner. */
bool caller_may_open(const struct caller *c, const struct stat *st, int flags);
/* The process of a thread: the kernel names threads. */
pid_t caller_process(pid_t thread);
struct system_call {
    long number;
    unsigned long long args[4]; /* the first ones */
};

/* The one that the thread is in. False: it is not known. */
bool caller_call(pid_t thread, struct system_call *ret_call);
/* The bytes at an address of the thread's process, as far as its memory goes. Returns their number; 0: none. */
size_t caller_bytes(pid_t thread, unsigned long long address, char *ret_bytes, size_t size);
/* Before Linux 6.6: when an answer to another process says that the file has become shorter, the kernel fills the rest of
 * that page with zeros, also while what is written is being copied to it or from it. So data with a zero anywhere are compared
 * with what the thread gives to write(2) or pwrite(2) for that part of the file. Returns a copy of that, to be freed, if it
 * differs; NULL: the data are right, or cannot be compared. */
char *caller_uncut(pid_t thread, uint64_t at, const char *data, size_t size);
/* Whether the system call that the thread is in makes a name: the kernel looks for it first, and does not say what for. */
bool caller_makes_name(pid_t thread);
/* Whether the kernel resolves the path of the thread's system call again if a lookup fails with ESTALE. It does not for the last
 * name of mkdir(2) and its like. False also if the call is not known. Waits a moment for the thread to sleep. */
bool caller_looks_again(pid_t thread);

#endif
