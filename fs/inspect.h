/* inspect.h - requests whose answer depends on the system call of their caller. They are parked while the inspector looks.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  if the inspector cannot tell, or does not answer in time, the request goes on as for a call that is not known.
 * Memory:  a parked write has a copy of its data in its arena.
 * Units:   milliseconds of CLOCK_MONOTONIC. */
#ifndef FS_INSPECT_H
#define FS_INSPECT_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "base/list.h"
#include "fs/inspector.h"

#define INSPECT_MS 1000         /* for one answer of the inspector; then it is killed */
#define INSPECT_WAITERS_MAX 1024 /* requests that wait for it; further ones are not inspected */

struct mount;
struct waiting;

struct inspection { /* of one request */
    bool makes_name, looks_again; /* the result, as in struct inspector_answer */
    char *data;                   /* of a write, in the request's arena */
    size_t size, checked;         /* of these data: all, and the part that is done */
    uint64_t at;
    fuse_ino_t id;
    bool takes_privileges;        /* mount.takes_privileges when the write came */
    uint64_t until_ms;            /* when the request goes on, even if its turn has not come */
    void (*then)(struct waiting *w, int error);
};

struct inspect_queue {
    struct inspector inspector;
    struct list waiters; /* struct waiting, oldest first */
    size_t n_waiters;
    bool asked;          /* the inspector works for the first of them */
    uint64_t answer_ms;  /* by when it has to answer */
    uint64_t warned_ms;  /* when a failure was last logged */
};

void inspect_init(struct mount *m);
void inspect_fini(struct mount *m);
/* Finds out which kind of call is behind w->req. w goes on in then(), perhaps at once, with the result in w->inspection. The
 * error is 0 unless the mount stops. */
void inspect_call(struct waiting *w, void (*then)(struct waiting *w, int error));
/* Passes a write on to ops_write(). Before Linux 6.6, when an answer to another process says that the file has become shorter,
 * the kernel fills the rest of that page with zeros, even while written data are being copied through it. So data that came
 * through the page cache and contain a zero are first compared with the writer's buffer, and repaired from it. */
void inspect_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi);
/* For the loop, which also polls inspector_fd(): takes an answer, enforces the deadlines and asks the next question. */
void inspect_work(struct mount *m, bool readable);
int inspect_timeout_ms(const struct mount *m);

#endif
