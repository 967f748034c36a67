/* machine.h - one machine: a node, a kernel, and the real front end between them.
 *
 * Process: one for each seed.
 * Thread:  the front end is a task; these functions may be called from any other task.
 * Errors:  fail().
 * Memory:  a mount that is killed is not freed.
 * Units:   microseconds of virtual time. */
#ifndef TESTS_FSSIM_MACHINE_H
#define TESTS_FSSIM_MACHINE_H

#include "fs/mount.h"
#include "tests/fssim/cluster.h"
#include "tests/fssim/node.h"

/* What has happened to a machine. Each trouble permits certain errors from then on (calls.c). */
enum trouble {
    TROUBLE_UNREACHABLE = 1, /* the cluster may not have answered within timeout= */
    TROUBLE_FULL = 2,        /* the quota may have refused a command */
    TROUBLE_LOCKS_LOST = 4,  /* a lock session has expired */
    TROUBLE_STOPPED = 8,     /* the mount got SIGTERM or SIGKILL */
};

/* The descriptors that a front end has. They are above those of the real kernel. */
enum descriptor { FD_FUSE = 1 << 24, FD_SIGNALS, FD_HELPER, FD_INSPECTOR, FD_EPOLL, FD_TIMER, FD_SOCKET };

struct machine {
    int number;
    struct mount_options options;
    struct node *node;
    struct mount *mount;          /* NULL between two front ends */
    struct task *front_end;
    struct fuse_session *session; /* NULL while nothing is mounted */
    struct helper *helper;
    unsigned troubles;            /* enum trouble */
    unsigned sessions_lost;
    bool delayed;                 /* a fault may have slowed it down */
    uint64_t stalled_us;          /* the sum of its pauses */
    int64_t checked_revision;
    pid_t inspected;              /* the process that the inspector was asked about, or 0 */
    bool signalled, has_socket;
    uint64_t timer_us;            /* of the client's timerfd */
};

extern struct machine machines[MACHINES];

void machine_start(int number);
/* Both signals end the mount; a new front end mounts again a moment later. */
void machine_terminate(struct machine *machine);
void machine_kill(struct machine *machine);
/* Fails if the mount breaks an invariant. It is called between two steps of the front end. */
void machine_check(struct machine *machine);
/* Waits until the mount has finished its work after all programs have ended, and fails if it does not. */
void machine_check_idle(const struct machine *machine);

/* echo.c: the process that repeats remote changes for inotify. */
void helper_start(struct machine *machine);
bool helper_is_readable(const struct helper *h);

#endif
