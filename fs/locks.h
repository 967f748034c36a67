/* locks.h - locks of files in the whole cluster: this mount's lock session, what it holds, and who waits.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  negative errno; requests end with a positive one.
 * Memory:  a node that has marks is held by its open handles.
 * Units:   milliseconds of CLOCK_MONOTONIC, seconds in names that say so.
 *
 * Locks live in the replicated state, keyed by inode number, session and owner. The session is a random number, made with the
 * first lock, and bound to a lease that this mount keeps alive: when the lease ends, so do all its locks, and those who
 * wait get them. Then what this mount had locked is *lost*: writing to it fails with EIO until its last handle is closed. The
 * changes that are made under locks carry the lease (fence.h), and the cluster refuses those that come after its end: a mount
 * that slept learns of it that way, not by its clock. */
#ifndef FS_LOCKS_H
#define FS_LOCKS_H

#include <sys/types.h>

#include "base/list.h"
#include "client/client.h"
#include "store/store.h"

#define LOCKS_IDLE_MS 60000      /* a session without locks for so long is ended */
#define LOCKS_WAITERS_MAX 16384  /* waiting for locks through one mount; ENOLCK */

struct fuse_req;
struct mount;
struct inode;
struct waiting;

struct lock_mark { /* that an owner may have locks of the node */
    struct list link;
    uint64_t owner;
    int kind;       /* enum lock_kind */
    const void *via; /* the handle by which it was locked last, to be compared only */
    bool releasing;
    uint64_t request; /* the newest */
    struct list all;   /* lock_session.marks */
    uint64_t since_ms;
};

/* A process that was granted a lock reads what is newest from then on, through handles that it had open before too. */
#define LOCKS_NOTES 256 /* past it a reader is taken for one of them */
struct lock_note {
    uint64_t owner; /* of fcntl locks: the process's table of files, which its reads name as well */
    int process;
};

/* What becomes of the requests that wait, and of what is to be released: by whoever answers them. */
struct lock_calls {
    void (*granted)(struct waiting *w, int error);
    void (*interrupted)(struct waiting *w);
    /* Commits, releases all locks of that kind that the owner has of the node, and tells req, if there is one, what the commit
     * ended with. */
    void (*release)(struct mount *m, struct fuse_req *req, struct inode *i, uint64_t owner, int kind);
};

#define LOCKS_DOUBTS 1024
#define LOCKS_THREADS 64
struct lock_thread { /* The process of a thread is remembered, because every change asks for it (fence.h). */
    pid_t thread, process;
    uint64_t until_ms;
};

enum lock_session_state { LOCKS_NONE, LOCKS_STARTING, LOCKS_UP };

struct lock_session {
    const struct lock_calls *calls;
    enum lock_session_state state;
    uint64_t session, next_request;
    int64_t lease;
    uint64_t next_keepalive_ms, confirmed_ms, used_ms;
    int64_t keepalive_ticket;
    struct list starters;    /* struct waiting: for the session */
    struct list followers;   /* struct waiting: for the release of what a former owner of the same number has locked */
    struct list waiters;     /* struct waiting: queued in the cluster */
    struct list granted;     /* struct waiting: met in the log; their turn is when users see that revision */
    uint64_t reads_by_ms;    /* before Linux 6.6: who got the last one has read by then, and the helper waits */
    struct list interrupted; /* struct waiting: whose caller got a signal */
    struct list marks;       /* struct lock_mark: the oldest first */
    struct list holds;       /* the locks that were granted, also in former sessions (fence.c) */
    struct lock_thread threads[LOCKS_THREADS];
    struct client_number doubts[LOCKS_DOUBTS]; /* changes under its locks whose answer has not come (fence.h) */
    size_t n_doubts;
    size_t n_waiters, n_marks;
    uint64_t grants, lost;   /* counted */
    struct lock_note notes[LOCKS_NOTES]; /* of grant number n: notes[n % LOCKS_NOTES] */
};

void locks_init(struct lock_session *s, const struct lock_calls *calls);
void locks_fini(struct mount *m);
/* What is due: keep-alives, cancellations, the end of an idle session. */
void locks_work(struct mount *m);
int locks_timeout_ms(const struct mount *m);
/* With a session; false: w goes on in w->again() when there is one, or with an error. */
bool locks_ready(struct waiting *w);
/* The kernel reuses an owner's number as soon as its file is closed. The release comes later, and would take the new lock
 * as well. False: w goes on in w->again() behind that release. */
bool locks_owner_is_new(struct waiting *w);
/* Something was released. */
void locks_follow(struct mount *m);
/* The cluster has said that the session is over. */
void locks_lose(struct mount *m);
/* A row of the log: somebody's waiting lock was granted. */
void locks_row(struct mount *m, const struct event *e);
/* The log had a gap: what was granted is asked of the store, at the newest revision. */
void locks_compare(struct mount *m);
/* Ends the session; its locks go at once rather than with the lease. */
void locks_end(struct mount *m);

void locks_mark(struct mount *m, struct inode *i, uint64_t owner, int kind, const void *via);
bool locks_marked(const struct inode *i, uint64_t owner, int kind); /* kind 0: either */
void locks_releasing(struct inode *i, uint64_t owner, int kind);
/* Up to a request: one that came after the unlock may have got a lock. */
void locks_unmark(struct mount *m, struct inode *i, uint64_t owner, int kind, uint64_t last);
/* Whoever got a lock has asked for the attributes of a file with pages, or gives it up. */
void locks_read(struct mount *m);
/* A lock was granted to a thread. */
void locks_note(struct mount *m, uint64_t owner, int thread);
/* Whether one was, since so many grants, to the process that reads. */
bool locks_granted_since(const struct mount *m, uint64_t grants, uint64_t owner, int thread);
/* A handle of the node was closed by all who had it; NULL: the last one. What was locked by it and is still there is released:
 * flock's, and fcntl's of open file descriptions, whose owner the kernel does not name at its end. */
void locks_closed(struct mount *m, struct inode *i, const void *via);

#endif
