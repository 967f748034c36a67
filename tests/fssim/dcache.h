/* dcache.h - the kernel's inodes and directory entries of one mount, and the resolution of paths.
 *
 * Process: one for each seed.
 * Thread:  the tasks of processes.
 * Errors:  negative errno.
 * Memory:  a function that returns an inode has taken a reference, which dcache_put() gives back.
 * Units:   none.
 *
 * Entries have no timeout, so each use of a name is a LOOKUP. If the answer is not the inode that the entry has, the entry is
 * dropped and the name is looked up once more under the lock of its directory, as Linux does. */
#ifndef TESTS_FSSIM_DCACHE_H
#define TESTS_FSSIM_DCACHE_H

#include "tests/fssim/kernel.h"

struct kernel_inode {
    struct list link;
    struct fuse_session *session;
    fuse_ino_t id;
    mode_t type;
    uint64_t ino;
    uint64_t nlookup;
    unsigned refs;
    int lockers;                 /* of its i_rwsem: the number of readers, or -1 for a writer */
    struct list waiters;
    struct kernel_inode *parent; /* of its entry, which has a reference to both; NULL: it has no entry */
    char name[NAME_BYTES];
    struct mirror *mirror;       /* the watcher of a directory, or NULL */
    struct mirror *watcher;      /* that of the directory of its last entry. An open file keeps an entry that was dropped. */
};

struct dcache *dcache_new(struct fuse_session *s);
/* NULL if the kernel does not know the id. */
struct kernel_inode *dcache_by_id(struct fuse_session *s, fuse_ino_t id);
struct kernel_inode *dcache_get(struct kernel_inode *i);
void dcache_put(struct kernel_inode *i); /* NULL is ignored */
/* Drops that percentage of the entries that nobody uses, as under memory pressure. */
void dcache_shrink(struct fuse_session *s, unsigned percent);

void dcache_lock(struct kernel_inode *i); /* NULL is ignored by both */
void dcache_unlock(struct kernel_inode *i);

/* Looks a name up. locked: the caller has the lock of the directory. */
int dcache_lookup(struct kernel_inode *dir, const char *name, const struct fuse_ctx *ctx, bool locked,
                  struct kernel_inode **ret_inode);
/* Enters the inode of a reply under the request's name. */
struct kernel_inode *dcache_enter(struct kernel_inode *dir, const struct fuse_req *r);
void dcache_move(struct kernel_inode *i, struct kernel_inode *dir, const char *name);
void dcache_drop(struct kernel_inode *i);

#endif
