/* acl.h - access lists of files, as the kernel asks for them and as users set them.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  negative errno.
 * Memory:  in the caller's arena.
 * Units:   none.
 *
 * The kernel checks lists where it checks modes. The cluster keeps them as attributes; what a list says of the owner, the mask
 * and others is taken from the mode, so a chmod changes both. */
#ifndef FS_ACL_H
#define FS_ACL_H

#include "fs/caller.h"
#include "fs/mount.h"

/* The attribute is a list. */
bool acl_is_list(const char *name);
/* Members of 0.2 know lists, and attributes of the system, neither here nor in what they apply. The version rises
 * without a revision, so the mount may not have read on since. */
bool acl_cluster_knows(const struct mount *m);
/* -ENODATA: the node has none. Whoever may know the mode may know it. */
int acl_get(const struct mount *m, const struct inode *i, const char *name, struct arena *arena, struct slice *ret_list);
/* A file is created in dir and will be committed later: its buffer keeps the list that it inherits now. */
int acl_inherit(const struct mount *m, const struct inode *dir, struct buffer *b);
/* w->cmd is the first commit of that file, and gets that list. Below version 0.4 the cluster takes the directory's instead. */
int acl_into_command(struct waiting *w, const struct buffer *b);
/* The file is not committed yet and has inherited a list. */
bool acl_will_have(const struct inode *i);
/* Whether a node can get it: -EINVAL, -E2BIG, -EACCES, -EOPNOTSUPP. */
int acl_check_new(const struct mount *m, const struct inode *i, const char *name, struct slice list);
/* A list that says no more than a mode is one, and is committed with what is being written: cp -p and install set it so. False:
 * it has to be set by itself. */
bool acl_joins_content(const struct mount *m, struct inode *i, const char *name, struct slice list);
/* Before a list is set: what is to be committed of the node. The mode comes from the list then, and must not come later. */
bool acl_waits_for_mode(const struct inode *i);
/* The mode of an old revision, whose list nobody knows any more: the group's permissions may be the mask's, and an entry may have
 * denied what everybody else could do. In a cluster that has or had lists, all but the owner may do what the group and others
 * could and no entry of any list ever denied to somebody alone. */
void acl_old_mode(const struct mount *m, struct stat *st);
/* w->node loses S_ISGID when the caller sets that list (w->cmd). *ret_mode: without it. */
bool acl_ends_group_bit(const struct waiting *w, uint32_t *ret_mode);
/* The mode of what the request makes in dir: the directory's default list takes permissions away, or the caller's umask. */
mode_t acl_new_mode(const struct mount *m, fuse_req_t req, const struct inode *dir, mode_t mode);
/* Whether open() with these flags would be granted for a file with these attributes. The kernel does not ask everywhere. */
bool acl_may_open(const struct mount *m, const struct caller *c, const struct stat *st, int flags);

#endif
