/* condition.h - conditions that are set with user.quorumfs.expect_revision.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  negative errno.
 * Memory:  at most EXPECT_MAX conditions. A condition holds no inode.
 * Units:   revisions.
 *
 * A condition applies to a file, by whichever name it is written, and to the key that the file had, whichever file has that key
 * later. Neither a rename nor a removal ends it. It ends when a commit meets it, when a caller has been told that it failed, or
 * when the attribute is removed. */
#ifndef FS_CONDITION_H
#define FS_CONDITION_H

#include "fs/mount.h"

struct condition {
    struct condition *next;
    uint64_t number; /* A commit remembers its condition by this, because the condition can be replaced meanwhile. */
    int64_t revision;
    uint64_t ino;
    uint64_t dir_ino; /* of the directory that the key was in */
    bool failed;   /* The cluster has refused a commit for this condition, or the file is gone. */
    bool repeated; /* One attempt of a system call has failed, and the kernel is about to repeat the call. */
    size_t key_bytes;
    uint8_t key[];
};

/* Replaces the conditions of the file; a revision of 0 removes them. -ENOSPC, -ENOMEM, -ESTALE, -EOPNOTSUPP. */
int condition_set(struct mount *m, const struct inode *i, int64_t revision);
/* Returns the condition for the next commit of the file's content, or NULL. */
struct condition *condition_of(const struct mount *m, const struct inode *i);
/* Returns the condition for a key that has no file, or NULL. */
struct condition *condition_of_key(const struct mount *m, struct slice key);
/* Returns NULL if the condition has ended. */
struct condition *condition_numbered(const struct mount *m, uint64_t number);
void condition_end(struct mount *m, struct condition *c);
/* A caller gets ESTALE, which ends a condition that has failed. c can be NULL. The kernel repeats a system call with a path once
 * after ESTALE, so only the second error of such a call reaches the caller. */
void condition_reported(struct mount *m, struct condition *c, bool by_path);
/* For a call with a path. Returns -ESTALE, and counts that as reported, if the file is already newer than its condition. */
int condition_check(struct mount *m, const struct inode *i);
void condition_fini(struct mount *m);

#endif
