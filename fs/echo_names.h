/* echo_names.h - the names for which this kernel's watchers have been told something else than what is committed.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  NULL without memory or at ANNOUNCE_MAX_NAMES; the caller counts it.
 * Memory:  a record holds its directory and its node.
 * Units:   milliseconds of CLOCK_MONOTONIC.
 *
 * Two namespaces: *committed*, what users see, and *announced*, what inotify's readers have been told. A name
 * that has no record here is the same in both. A record says what the name was announced as; what it is now is
 * asked when its turn comes. Between the two stand the steps of echo_steps.h, one for each change. The rest is told as one:
 * any number of changes to one name while it waits is one echo, and a change that was undone is none.
 *
 * A record leaves the queue when announced equals committed and nothing else is to be told. */
#ifndef FS_ECHO_NAMES_H
#define FS_ECHO_NAMES_H

#include "fs/inode.h"

#define ANNOUNCE_MAX_NAMES (1u << 20)

struct seen { /* what a name is */
    mode_t type;        /* S_IFMT; 0: nothing */
    bool implicit;
    uint64_t ino;
    struct inode *node; /* NULL: not known to the kernel */
};

struct announced {
    struct list queue;
    struct announced *next;       /* of its hash chain */
    struct inode *dir;
    struct slice name;        /* owned */
    struct seen told;         /* announced */
    struct seen glimpsed;     /* a file that a user has found there since the name was announced as absent; without its node */
    bool misled;              /* A user has found nothing there, or another file, since the name was announced. */
    bool content, attributes; /* changed since told */
    bool behind;              /* what it is now is not what its steps lead to (echo_steps.h) */
    unsigned steps;           /* that are to be taken first; then it is in no queue */
    struct seen next_told;    /* after them; its node is not said */
    unsigned tries;
    uint64_t not_before_ms;
    uint64_t since_ms;        /* when it came here */
};

struct announce {
    struct list queue;   /* to be tried, in order */
    struct list delayed; /* tried without success: not before a moment; they stand in nobody's way */
    struct list steps;   /* echo_steps.h */
    size_t n_steps;
    bool steps_full;     /* there were STEPS_MAX, and not all have been taken yet */
    struct announced **table;
    size_t size, count;
};

int announce_init(struct announce *a);
void announce_fini(struct announce *a, struct inode_table *t);

struct announced *announce_find(const struct announce *a, const struct inode *dir, struct slice name);
/* There is no record of the name yet. It goes to the end of the queue. */
struct announced *announce_add(struct announce *a, struct inode *dir, struct slice name, const struct seen *told);
/* Watchers have been told something else now. */
void announce_tell(struct announce *a, struct inode_table *t, struct announced *d, const struct seen *told);
/* A user has looked the name up and found that, which can be nothing. */
void announce_glimpse(struct announce *a, const struct inode *dir, struct slice name, const struct seen *found);
void announce_drop(struct announce *a, struct inode_table *t, struct announced *d);
/* Not to be tried before a moment. */
void announce_later(struct announce *a, struct announced *d, uint64_t not_before_ms);
/* Those whose moment has come go to the end of the queue. The earliest of the others, or UINT64_MAX. */
uint64_t announce_wake(struct announce *a, uint64_t now_ms);

/* Since when the longest waiting of the first records of both queues is here; 0: there is none. */
uint64_t announce_oldest(const struct announce *a);

/* Whether both say the same node: then there is nothing to create or delete. */
bool seen_same(const struct seen *a, const struct seen *b);

/* Records in the directory that stand in the queue: its deletion waits for theirs. */
bool announce_has_below(const struct announce *a, const struct inode *dir);

#endif
