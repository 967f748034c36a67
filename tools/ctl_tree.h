/* ctl_tree.h - a tree of files, in the cluster at a revision or in a local directory, as quorumctl compares and copies them.
 *
 * Process: quorumctl.
 * Thread:  one.
 * Errors:  0, or -1 after one line on standard error.
 * Memory:  tree_fini() frees what a struct tree holds; items and their paths live until then.
 * Units:   bytes; revisions; permission bits. */
#ifndef TOOLS_CTL_TREE_H
#define TOOLS_CTL_TREE_H

#include <sys/stat.h>

#include "tools/ctl.h"

struct tree_item {
    struct slice path; /* below the root, without a leading slash; empty: the root itself */
    uint32_t type;     /* S_IFREG, S_IFLNK or S_IFDIR */
    uint32_t mode;     /* permission bits, 0777; what has none of its own has what tree_default_mode() says */
    bool implicit;     /* a directory that is there because of what is in it */
    uint64_t size;
    int64_t mod;       /* revision of the last change; 0 in a local directory */
    int64_t time_ns;
    uint32_t bits;       /* the set-ID bits and the sticky bit */
    unsigned has;        /* which of mode, owner and group it has of its own (base/protection.h) */
    uint32_t uid, gid;   /* 0 if it has none */
    struct slice xattrs; /* a list of base/protection.h; of a local file only its access control list */
    bool xattrs_unknown; /* the history does not have them, and the list is empty */
    bool linked;         /* it has other names */
};

struct tree {
    struct ctl *ctl;         /* of a tree in the cluster */
    struct slice root;       /* its key, without a slash at the end */
    int64_t revision;        /* as of which it was read */
    const char *dir;         /* of a local one; NULL in the cluster */
    bool is_copy; /* The local directory was copied from the cluster, so its top directory is compared too. */
    struct tree_item *items; /* by path */
    size_t n, cap;
    struct tree_item *above; /* in the cluster: what is on the way to the root, outermost first; each path is a whole key */
    size_t n_above, cap_above;
    bool can_protect;        /* the cluster's version lets a put set owners and extended attributes */
    bool had_acls;           /* the cluster has or had access control lists, */
    uint8_t never_denied;    /* and none ever denied these permissions while others had them */
    size_t left_out;         /* names that cannot be a file's, and what is no file, link or directory */
    struct arena arena;
    struct store_read *read; /* NULL: not now */
};

uint32_t tree_default_mode(uint32_t type);
/* A key that names a tree: begins with a slash, and loses the one at its end. */
int tree_root_of(const char *path, struct slice *ret_root);
/* The tree below root at a revision (0: now). Nothing there: no items. */
int tree_load(struct ctl *c, struct slice root, int64_t revision, struct tree *ret_tree);
int tree_load_local(const char *dir, struct tree *ret_tree);
void tree_fini(struct tree *t);
/* Gives the snapshot of the store back, before something that takes long. It comes again when a value is asked for. */
void tree_rest(struct tree *t);
const struct tree_item *tree_find(const struct tree *t, struct slice path);
/* Content of a file, target of a link. It lives until the next call and as long as arena. */
int tree_value(struct tree *t, const struct tree_item *item, struct arena *arena, struct slice *ret_value);
/* The item's key in the cluster. */
int tree_key(const struct tree *t, struct slice path, struct arena *arena, struct slice *ret_key);

/* Opens a snapshot and, for a revision other than 0, what there was then (*ret_old; else NULL). */
int tree_begin(struct ctl *c, int64_t revision, struct store_read **ret_read, struct store_old **ret_old);
void tree_end(struct ctl *c, struct store_read *read); /* NULL is fine */

/* ---- ctl_local.c ---- */

enum local_flags {
    LOCAL_OWNERS = 1, /* files get their owners, groups and set-ID bits */
    LOCAL_SHARED = 2, /* others may reach the files, so one that cannot get its ACL gets a narrower mode */
};

/* Writes items into a directory that is there, with modes, ACLs and times; keep(ctx, item) says which, NULL: all. */
int local_write(struct tree *t, const char *dir, unsigned flags, bool (*keep)(void *ctx, const struct tree_item *item),
                void *ctx);
/* Gives a directory what protects the item, with at most the permissions `most`. */
int local_protect_dir(const struct tree *t, const struct tree_item *item, const char *path, unsigned flags, uint32_t most);
/* An empty directory of our own below $TMPDIR, into path; and its end with all in it. */
int local_make_temporary(char *path, size_t size);
void local_remove(const char *dir);
/* A file of at most max bytes, as arena's. */
int local_read(const char *path, size_t max, struct arena *arena, struct slice *ret_value);
/* Runs a program and waits; its exit status, 128 and more for a signal's, or -1 if it cannot be run. dir NULL: here. */
int local_run(const char *dir, char *const argv[]);
/* The same for a program that prints names or content: on a terminal its output gets the escapes of ctl_out_flush(). */
int local_show(struct ctl_out *out, const char *dir, char *const argv[]);

/* ---- ctl_history.c ---- */

/* A line on standard error if something of the tree is not in it. */
void ctl_tell_left_out(const struct tree *t);
/* Prints how the content of b differs from that of a, as diff(1) does, in the items that keep(ctx, item) says. */
int ctl_show_diff(struct tree *a, struct tree *b, bool (*keep)(void *ctx, const struct tree_item *item), void *ctx);

#endif
