/* inspector.h - the process that looks at the system calls and the memory of callers, and the front end's connection to it.
 *
 * Process: the mount's front end; inspector_main() is the inspector. The inspector has no descriptor of /dev/fuse.
 * Thread:  one in each.
 * Errors:  negative errno.
 * Memory:  none of its own.
 * Units:   bytes; thread ids as the front end's process name space has them.
 *
 * Reading another process's memory takes that process's mmap lock and faults its pages in, and both can wait for this mount. The
 * kernel reports a thread's system call only after the thread has gone to sleep. The loop must wait for none of this, so it
 * sends the inspector one question at a time, and kills an inspector that does not answer (docs/decisions/032). Both processes
 * run the same program file, so the messages are plain structures. */
#ifndef FS_INSPECTOR_H
#define FS_INSPECTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define INSPECTOR_ARGUMENT "--inspector"
#define INSPECTOR_PIECE_BYTES 65536 /* of written data in one answer */
#define INSPECTORS_DYING_MAX 8      /* that were killed and have not ended; at the limit no other one is started */

struct inspector_question {
    uint64_t at;   /* the position in the file of the data that are wanted */
    uint32_t size; /* their length; 0: only the kind of the call is wanted */
    pid_t thread;
};

struct inspector_answer {
    bool makes_name;  /* the call creates a name, which the kernel looks up first */
    bool looks_again; /* the kernel resolves the call's path again after ESTALE; false also if the call is not known */
    uint32_t size;    /* of data: as much as was wanted, or 0 if the call is no such write(2) or pwrite(2) */
    char data[INSPECTOR_PIECE_BYTES];
};

struct inspector { /* zeroed: none runs */
    pid_t pid;
    int fd;
    pid_t dying[INSPECTORS_DYING_MAX];
};

/* Starts an inspector if none runs. */
int inspector_ask(struct inspector *p, const struct inspector_question *q);
/* -EAGAIN: the answer has not come. -EPIPE: the inspector has ended. */
int inspector_receive(struct inspector *p, struct inspector_answer *ret_answer);
/* The descriptor on which answers arrive, or -1. */
int inspector_fd(const struct inspector *p);
/* Does not wait for the process to end. */
void inspector_kill(struct inspector *p);

/* ---- inspector_main.c: never called by the front end ---- */

void inspector_look(const struct inspector_question *q, struct inspector_answer *ret_answer);
/* Answers the questions on standard input until it is closed. Returns an exit status. */
int inspector_main(void);

#endif
