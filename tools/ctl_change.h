/* ctl_change.h - what has to change for one tree to become another, and the one transaction that does it.
 *
 * Process: quorumctl.
 * Thread:  one.
 * Errors:  0, or -1 after a line on standard error.
 * Memory:  changes_fini() frees; the trees are the caller's and live longer.
 * Units:   bytes, revisions. */
#ifndef TOOLS_CTL_CHANGE_H
#define TOOLS_CTL_CHANGE_H

#include "tools/ctl_protect.h"

enum change_kind { CHANGE_NEW, CHANGE_CONTENT, CHANGE_MODE, CHANGE_ATTRS, CHANGE_REMOVE };

struct change_item {
    enum change_kind kind;
    struct slice path;
    const struct tree_item *from, *to; /* NULL: it was not there, or goes */
    struct protect_plan plan;
    bool above; /* a directory on the way to the root; path is its whole key */
};

struct changes {
    struct ctl *ctl;
    struct tree *from, *to; /* the cluster's, and what it shall be */
    bool whole;             /* what to does not have goes, and any other change below the root since from is in the way */
    struct change_item *items;
    size_t n, cap;
    uint64_t bytes;         /* of keys and content to be written */
    size_t warnings;
    struct arena arena;
};

int changes_find(struct tree *from, struct tree *to, bool whole, struct changes *ret_changes);
void changes_fini(struct changes *s);
/* A line for each, and their number; or JSON, for which revision is known (0: nothing was done). */
int changes_tell(struct changes *s, int64_t revision);

/* Prints the changes of content, as diff(1) does. */
int changes_show(struct changes *s);

enum change_outcome { CHANGED, CHANGED_BY_OTHERS };

/* Makes items from *at on true, in one revision, and moves *at behind them: all of them, or with batches as many as one
 * transaction takes. CHANGED_BY_OTHERS: nothing was done, and *at stays; changes_tell_others() names them. */
int changes_commit(struct changes *s, bool batches, size_t *at, int64_t *ret_revision, enum change_outcome *ret_outcome);
/* done: how many items were changed before. */
void changes_tell_others(struct changes *s, size_t done);

#endif
