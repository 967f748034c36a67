/* acl.h - POSIX access lists in the form that Linux has for them in extended attributes.
 *
 * Process: any.
 * Thread:  pure functions.
 * Errors:  negative errno.
 * Memory:  borrows.
 * Units:   bytes; permissions as in a mode. */
#ifndef BASE_ACL_H
#define BASE_ACL_H

#include <sys/types.h>

#include "base/slice.h"

#define ACL_ACCESS "system.posix_acl_access"   /* of a file or directory */
#define ACL_DEFAULT "system.posix_acl_default" /* of a directory: for what is made in it */
#define ACL_NOTE "lists"                       /* of inode number 0: the cluster has or had lists; store/old_rights.c */
#define ACL_LABEL "security.selinux"
#define ACL_LABEL_NOTE "labels"                /* of inode number 0: some file has or had a label */
#define ACL_NONE "-"                           /* in a command, in place of a list: the new file has none */
#define ACL_MAX_BYTES 4096                     /* what the kernel passes on to FUSE */

struct acl_subject {
    uid_t uid;
    gid_t gid;
    const gid_t *groups;
    size_t n_groups;
};

/* -EINVAL unless the kernel would take it: each entry once, in its order, and a mask if it is needed. */
int acl_check(struct slice list);

/* These take lists that acl_check() has found to be right. */

/* The permissions (0777) of the mode that goes with it. */
uint32_t acl_permissions(struct slice list);
/* It says no more than a mode. */
bool acl_is_mode(struct slice list);
/* What each entry allows of which the mode says nothing: users, groups, and the file's own group beside them. */
unsigned acl_least(struct slice list);
/* Those of a file: owner, mask (or group, without one) and others are what its mode says. */
void acl_take_mode(uint8_t *list, size_t len, uint32_t mode);
/* Whether a file of that owner and group with that list lets the subject do all that wanted names (4, 2, 1). */
bool acl_allows(struct slice list, uid_t owner, gid_t group, const struct acl_subject *subject, unsigned wanted);

#endif
