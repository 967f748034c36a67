/* kernel.h - the FUSE connection of one mount: it replaces libfuse and /dev/fuse.
 *
 * Process: one for each seed.
 * Thread:  requests are sent by the tasks of processes and received by the task of the front end.
 * Errors:  negative errno; -ENOTCONN after the front end has gone.
 * Memory:  requests live as long as the process, so that a second reply is noticed.
 * Units:   microseconds of virtual time. */
#ifndef TESTS_FSSIM_KERNEL_H
#define TESTS_FSSIM_KERNEL_H

#include <linux/fuse.h>

#include "tests/fssim/machine.h"

struct fuse_req {
    /* The question. Each opcode uses the fields that its handler takes. */
    enum fuse_opcode opcode;
    struct fuse_ctx ctx;
    fuse_ino_t id, id2;
    const char *name, *name2;
    const char *data;
    size_t size;
    off_t offset;
    int flags;
    struct fuse_file_info fi; /* also of the reply to OPEN and CREATE */
    bool has_fi;
    struct flock lock;
    /* The reply. */
    int result;               /* a count of bytes, or a negative errno */
    fuse_ino_t found;
    struct stat attr;
    char *buffer;             /* of size bytes */
    /* The state. */
    struct fuse_session *session;
    struct list link;
    struct task *waiter;
    struct fuse_req *target;  /* of an INTERRUPT */
    fuse_interrupt_func_t on_interrupt;
    void *interrupt_arg;
    bool replied, interrupted;
};

struct fuse_session {
    struct machine *machine;
    struct mount *mount;
    bool aborted;
    struct list queued, received; /* struct fuse_req: not read by the front end yet; not answered yet */
    struct dcache *dcache;
};

struct fuse_session *kernel_mount(struct machine *machine);
/* Every request fails from now on, including those that wait. */
void kernel_abort(struct fuse_session *s);
bool kernel_has_request(const struct fuse_session *s);
/* Sends a request and waits for the reply, which is copied to *r. At signal_us the caller gets a signal. Returns r->result. */
int kernel_call(struct fuse_session *s, struct fuse_req *r, uint64_t signal_us);
/* Sends a request for which nobody waits: RELEASE or FORGET. */
void kernel_post(struct fuse_session *s, const struct fuse_req *r);

#endif
