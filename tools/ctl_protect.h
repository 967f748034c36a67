/* ctl_protect.h - the mode, owner and extended attributes that a file gets when quorumctl writes it.
 *
 * Process: quorumctl.
 * Thread:  one.
 * Errors:  0, or -1 after a line on standard error.
 * Memory:  results point into the trees or the given arena.
 * Units:   permission bits. */
#ifndef TOOLS_CTL_PROTECT_H
#define TOOLS_CTL_PROTECT_H

#include "base/protection.h"
#include "tools/ctl_tree.h"

struct protect_plan {
    uint32_t mode;           /* the permissions (0777) that the file gets */
    bool stores_mode;        /* the put has to name them */
    struct slice protection; /* for the put (base/protection.h); empty: none is needed */
    bool differs;            /* in more than content and permissions */
    bool unknown;            /* the history lacks the extended attributes that the file had */
    bool lost;               /* the cluster's version cannot set the owner, the special bits or the attributes */
    bool unsafe;             /* and the file would keep an owner or a set-ID bit that its new content did not have */
};

/* Plans the put that turns `from` (NULL: nothing) in the cluster into `to` of the source. changed: content or type differ. */
int protect_plan(const struct tree *cluster, const struct tree *source, const struct tree_item *from, const struct tree_item *to,
                 bool changed, struct arena *arena, struct protect_plan *ret_plan);

/* The access control list of an item; false if it has none. */
bool protect_acl(const struct tree_item *item, struct slice *ret_acl);
/* The widest permissions that give nobody more than the item did, for a copy without its access control list. */
uint32_t protect_mode_without_acl(const struct tree *t, const struct tree_item *item);
/* Whether a directory may admit somebody now whom it did not admit then. */
bool protect_is_wider(const struct tree_item *now, const struct tree_item *then);

#endif
