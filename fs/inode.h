/* inode.h - what the kernel knows of the tree: one struct inode for each node with nlookup > 0, its ancestors, and what
 * is held by handles, requests and the overlay of announced names.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  NULL without memory.
 * Memory:  an inode lives while the kernel has references (nlookup), it has children, or somebody holds it
 *          (inode_hold). It is freed by the call that takes the last of these away.
 * Units:   none.
 *
 * Invariants:
 *  - ids (fuse_ino_t) count up from 1, the root, and are never used again; a node never changes its type.
 *  - parent and name are the committed position, as users see it. A node without a parent that is not the root is
 *    *dead*: it has lost its name for users, though watchers may not have been told yet (echo_names.h).
 *  - a child holds its parent, so a directory moves with all that is known below it by moving one node.
 *  - of one parent and name there is at most one. A file with several names has a node for each that is known, all with one
 *    ino; one of them is in use for all (heir.c).
 *  - a file that nobody uses is packed (packed.h) between two turns of the loop, and whole again when it is asked for. So what
 *    keeps a pointer for longer holds the node. */
#ifndef FS_INODE_H
#define FS_INODE_H

#include <sys/stat.h>
#include <sys/types.h>

#include "base/list.h"
#include "base/slice.h"
#include "fs/packed.h"

struct buffer;
struct announced;
struct refusal;
struct virtual_kind;

#define NAMED_CALLERS 1024
#define NAMED_REFUSALS 256

struct named_caller { /* named.h */
    pid_t tid;
    unsigned asked; /* enum named_ask */
    bool holds;     /* it has the node by a descriptor, unless it looks a name up */
    uint64_t node, at_ms;
    uint64_t until_ms; /* named_until_ms of a node that he has looked up */
    uint64_t linking, linking_ms; /* id of the node that he may link, since he was refused before, and when that was */
};

struct named_refusal { /* named.h: of a directory */
    pid_t tid;
    uint64_t node, until_ms; /* its named_until_ms then */
};

struct inode {
    uint64_t id;          /* the kernel's */
    uint64_t nlookup;
    uint64_t ino;         /* the store's identity of the node, and st_ino */
    uint64_t shown_ino;   /* st_ino while it is open, if it was another when it was opened; 0: ino */
    mode_t type;          /* S_IFMT */
    bool implicit;        /* a directory that is there only for what is below it: known by its place, not its ino */
    bool fresh;           /* a file made here that is not committed yet */
    bool created;         /* The row of its first commit has been read, so other nodes' changes of its name concern it. */
    bool unseen;          /* by users: only the helper has looked it up, so nobody can watch it */
    bool unlinked_here;   /* dead by a local change: writes to it go nowhere, as POSIX has it */
    struct inode *heir;   /* of a dead file that has another name: that name's node, held (heir.c) */
    bool inherited;       /* It is the heir of another node, so the kernel may hold the file without knowing this node. */
    bool heirless;        /* there is none */
    bool committing;      /* a proposal with its content is under way */
    bool contended;       /* Another node has committed the file while the outcome of that proposal is not known. */
    bool told_early;      /* The helper has announced that change, which the buffer may still hide. */
    bool cached;          /* the kernel may have its attributes (cached.c) */
    bool linked;          /* it had other names too when it was last looked at: they change it, and the kernel is not told */
    bool changed;         /* by this node, since the last row about it: the kernel has told its watchers (echo_self.c) */
    bool moved;           /* while the kernel kept its name, which it may do still (named.h) */
    uint64_t named_until_ms; /* the kernel may keep a name of it; 0: it never did */
    unsigned links;       /* of a directory, as far as nothing in it has changed since they were counted; 0: not counted */
    unsigned holds, n_children;
    unsigned n_writers, n_handles; /* of users, whichever name of the file they opened */
    unsigned n_opened;    /* descriptors that the kernel has of this node, the helper's too */
    unsigned n_listings;  /* of a directory: descriptors */
    uint64_t asked;       /* how often users were told its attributes */
    struct list handles;  /* struct handle */
    unsigned n_announced;     /* names in it that watchers have yet to be told of */
    struct inode *parent; /* NULL: root or dead */
    struct slice name;    /* owned */
    struct inode *id_next, *name_next, *ino_next;
    struct list children, sibling;
    struct packed *packed; /* more children, which are counted too */
    struct list idle;      /* if nobody uses it */
    struct announced *shown;  /* the name that watchers know it by, where that is another one or gone (echo_names.h) */
    struct buffer *buffer;
    struct list appending;      /* lines appended to it are committed soon, though it stays open (commit.c) */
    struct list commit_waiters; /* struct waiting: want the commit under way to end */
    int64_t own_rev;      /* of the last commit made here */
    struct refusal *refusal; /* of a commit that has failed; then the node is held */
    uint64_t condition;   /* of a dead file: the number of the condition that applied to its name, or 0 */
    uint64_t lock_token;  /* of the last lock granted to this mount; 0: none */
    struct list locks;    /* struct lock_mark */
    bool lock_lost;       /* the session in which it was locked is over: no writes before all handles are closed */
    struct stat last;     /* attributes when it died, and as its handles have changed them since */
    int64_t changed_ns;   /* when attributes were set that are to be committed with its content */
    int64_t names_ns;     /* of a directory: when a file in it came or went of which the cluster does not know */
    struct list kept;     /* of a dead file that can be opened again through what holds it (kept.c) */
    struct slice kept_key, kept_content; /* owned; content: taken out of the store before compaction has it */
    struct slice last_key; /* owned: the key that it had when it lost its name, on a mount that is bound to a user (rights.c) */
    int64_t kept_rev;     /* of the key, with that content; higher than any, once that was written to a dead file */
    int64_t kept_at;      /* The key still had that content at this revision, which was not compacted when the file died. */
    struct list untold;   /* the kernel is to be told that they changed, and could not be yet; then the node is held */
    uint64_t untold_ms;   /* since when */
    uint64_t asked_ms;    /* of a directory: when the kernel was last asked to forget it (unused.h) */
    const struct virtual_kind *kind; /* of what is below .quorumfs, in a table of its own (virtual.h); else NULL */
    int64_t number;                  /* of that: a revision, an id */
};

struct inode_table {
    struct inode *root;
    uint64_t next_id;
    struct inode **by_id, **by_name, **by_ino; /* by_ino: files that are whole */
    size_t size, count; /* size: of each table, a power of two; count: with those that are packed */
    struct packed_table packed;
    struct list idle;   /* struct inode: they may be packed, the oldest first */
    size_t n_idle;
    struct list kept;   /* struct inode */
    size_t kept_bytes;  /* of their kept_content */
    struct named_caller callers[NAMED_CALLERS]; /* by thread */
    struct named_refusal refusals[NAMED_REFUSALS]; /* a ring */
    size_t next_refusal;
};

int inode_table_init(struct inode_table *t); /* with the root; -ENOMEM */
void inode_table_fini(struct inode_table *t);

struct inode *inode_find(const struct inode_table *t, uint64_t id);
struct inode *inode_child(const struct inode_table *t, const struct inode *parent, struct slice name);
/* The files with that ino that are whole, one after the other; NULL: the first, and at the end. */
struct inode *inode_same_file(const struct inode_table *t, uint64_t ino, const struct inode *after);

/* A new node, held once by the caller. parent NULL: dead from the start. What has the name must be detached before. */
struct inode *inode_new(struct inode_table *t, struct inode *parent, struct slice name, mode_t type, uint64_t ino);

/* Somebody else made the file too, and first: it is that one. Programs that have it open (sqlite) take another number for another
 * file, so they go on seeing the one that they saw. */
void inode_renumber(struct inode_table *t, struct inode *i, uint64_t ino);

/* Between two turns of the loop: of the files that nobody uses only some stay whole. */
void inode_pack_idle(struct inode_table *t);
/* All that is known of a directory's children is whole. */
void inode_unpack_children(struct inode_table *t, struct inode *dir);
/* The numbers of the nodes at and below i that the kernel knows and nobody has open, the deepest first. */
size_t inode_list_below(const struct inode *i, uint64_t *ids, size_t size);
uint64_t inode_name_hash(uint64_t parent_id, struct slice name);

void inode_hold(struct inode *i);
void inode_release(struct inode_table *t, struct inode *i);
void inode_looked_up(struct inode *i);
void inode_forget(struct inode_table *t, struct inode *i, uint64_t nlookup);

/* What it was when it died is not to be had any more. */
void inode_forget_content(struct inode_table *t, struct inode *i);

/* The node loses its name. The caller holds it. */
void inode_detach(struct inode_table *t, struct inode *i);
/* It gets another; also a dead one gets one again. -ENOMEM: nothing has changed. */
int inode_move(struct inode_table *t, struct inode *i, struct inode *parent, struct slice name);
/* Two nodes change places. */
void inode_exchange(struct inode_table *t, struct inode *a, struct inode *b);

/* It has no place in the tree any more, itself or with a directory above it. */
static inline bool inode_is_dead(const struct inode_table *t, const struct inode *i)
{
    while (i->parent != NULL)
        i = i->parent;
    return i != t->root;
}

/* The node itself, or that of another name which has got its handles and locks (heir.c). NULL for NULL. */
static inline struct inode *inode_heir(struct inode *i)
{
    while (i != NULL && i->heir != NULL)
        i = i->heir;
    return i;
}

bool inode_is_below(const struct inode *i, const struct inode *ancestor); /* or the same */

#endif
