/* A tree of files as the store has it, now or at a revision. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/acl.h"
#include "base/protection.h"
#include "tools/ctl_tree.h"

#define OLD_ROWS 100000 /* of the log, read in one go */

static int fail_errno(int rc)
{
    return ctl_fail("cannot read the store: %s", strerror(-rc));
}

uint32_t tree_default_mode(uint32_t type)
{
    return type == S_IFREG ? 0644 : type == S_IFDIR ? 0755 : 0777;
}

int tree_begin(struct ctl *c, int64_t revision, struct store_read **ret_read, struct store_old **ret_old)
{
    struct store_old *old = NULL;
    struct store_read *read = NULL;
    uint16_t status = STATUS_OK;
    bool more = revision != 0;
    int rc;

    if (ctl_barrier(c) < 0 || ctl_store(c) < 0)
        return -1;
    rc = store_read_begin(c->store, &read);
    if (rc == 0 && revision != 0)
        rc = store_old_new(revision, &old);
    while (rc == 0 && more && status == STATUS_OK)
        rc = store_old_advance(old, read, OLD_ROWS, &more, &status);
    if (rc == 0 && status == STATUS_OK) {
        *ret_read = read;
        *ret_old = old;
        c->reads++;
        return 0;
    }
    store_read_end(read);
    store_old_free(old);
    return rc < 0 ? fail_errno(rc) : ctl_fail_status(status);
}

void tree_end(struct ctl *c, struct store_read *read)
{
    if (read == NULL)
        return;
    store_read_end(read);
    c->reads--;
}

/* ---- loading ---- */

struct loader {
    struct tree *tree;
    struct store_old *old; /* NULL: now */
    struct slice dir;      /* path below the root */
    struct bytes key;
    struct store_old_xattrs *xattrs; /* as of the tree's revision, or of xattrs_from if that is later */
    int64_t xattrs_from;             /* the oldest revision whose extended attributes the history has */
    struct store_old *later;         /* the directories at xattrs_from; NULL unless that is later */
};

static int get_stat(struct loader *l, struct slice path, bool key_alone, struct node_stat *st)
{
    if (l->old == NULL)
        return (key_alone ? store_stat_key : store_stat)(l->tree->read, path, st);
    return (key_alone ? store_stat_key_at : store_stat_at)(l->tree->read, l->old, path, st);
}

/* Whether an item had the same extended attributes at its revision as at the oldest one of which the history has them. */
static int keeps_xattrs(struct loader *l, struct slice key, const struct node_stat *st, bool *ret_keeps)
{
    struct tree *t = l->tree;
    struct node_stat later;
    struct arena arena;
    struct event e = {0};
    int rc = (st->type == NODE_DIRECTORY ? store_stat_at : store_stat_key_at)(t->read, l->later, key, &later);

    *ret_keeps = rc == 0 && later.type == st->type && later.ino == st->ino;
    if (!*ret_keeps || later.mod.main == st->mod.main)
        return rc;
    arena_init(&arena);
    for (e.prev = later.mod; rc == 0 && *ret_keeps && e.prev.main > st->mod.main; arena_reset(&arena)) {
        rc = store_event_at(t->read, e.prev, &arena, &e);
        *ret_keeps = e.kind == EVENT_PUT && (e.flags & (EVENT_CREATED | EVENT_OF_RENAME)) == 0; /* only content has changed */
    }
    arena_fini(&arena);
    return rc;
}

static int load_protection(struct loader *l, struct slice key, const struct node_stat *st, struct tree_item *item)
{
    const struct attrs *a = &st->attrs;
    struct tree *t = l->tree;
    uint64_t names = 1;
    bool known = true;
    int rc = 0;

    item->has = ((a->has & ATTR_MODE) != 0 ? PROTECT_MODE : 0) | ((a->has & ATTR_UID) != 0 ? PROTECT_UID : 0) |
                ((a->has & ATTR_GID) != 0 ? PROTECT_GID : 0);
    item->bits = (a->has & ATTR_MODE) != 0 && item->type != S_IFLNK ? a->mode & 07000 : 0;
    item->uid = (a->has & ATTR_UID) != 0 ? a->uid : 0;
    item->gid = (a->has & ATTR_GID) != 0 ? a->gid : 0;
    if (l->later != NULL && a->has != 0) /* setting an extended attribute gives a node attributes */
        rc = keeps_xattrs(l, key, st, &known);
    if (rc == 0 && known && a->has != 0)
        rc = store_xattrs_at(t->read, l->xattrs, st->ino, &t->arena, &item->xattrs);
    if (rc == 0 && l->old == NULL && item->type != S_IFDIR)
        rc = store_link_count(t->read, st->ino, &names);
    item->xattrs_unknown = !known;
    item->linked = names > 1;
    return rc;
}

static int load_item(struct loader *l, struct slice key, struct slice path, const struct node_stat *st, struct tree_item *item)
{
    const uint32_t mode = (st->attrs.has & ATTR_MODE) != 0 ? st->attrs.mode : 0;
    const uint32_t type = st->type == NODE_DIRECTORY ? S_IFDIR : (mode & S_IFMT) != 0 ? mode & S_IFMT : S_IFREG;

    *item = (struct tree_item){
        .path = path,
        .type = type,
        .mode = (st->attrs.has & ATTR_MODE) != 0 ? mode & 0777 : tree_default_mode(type),
        .implicit = st->implicit,
        .size = st->size,
        .mod = st->mod.main,
        .time_ns = (st->attrs.has & ATTR_MTIME) != 0 ? st->attrs.mtime_ns : st->time_ns,
    };
    return load_protection(l, key, st, item);
}

static int add(struct loader *l, struct slice key, struct slice path, const struct node_stat *st)
{
    struct tree *t = l->tree;
    struct tree_item item;
    int rc = load_item(l, key, path, st, &item);

    if (rc < 0)
        return rc;
    if (item.type != S_IFDIR && item.type != S_IFREG && item.type != S_IFLNK) {
        t->left_out++;
        return 0;
    }
    t->items = arena_room(&t->arena, t->items, t->n, &t->cap, sizeof(*t->items));
    if (t->items == NULL)
        return -ENOMEM;
    t->items[t->n++] = item;
    return 0;
}

static int add_above(struct loader *l)
{
    struct tree *t = l->tree;
    int rc = 0;

    for (size_t i = 1; rc == 0 && i < t->root.len; i++) {
        const struct slice key = slice_make(t->root.data, i);
        struct node_stat st;

        if (t->root.data[i] != '/')
            continue;
        rc = get_stat(l, key, false, &st);
        if (rc < 0 || st.type == NODE_NONE)
            break;
        t->above = arena_room(&t->arena, t->above, t->n_above, &t->cap_above, sizeof(*t->above));
        rc = t->above != NULL ? load_item(l, key, key, &st, &t->above[t->n_above++]) : -ENOMEM;
    }
    return rc;
}

/* What the cluster can tell of extended attributes, and what it can set. */
static int begin_protection(struct loader *l)
{
    struct tree *t = l->tree;
    struct store_meta meta;
    struct slice note;
    uint16_t status = STATUS_OK;
    bool more = true;
    int rc = store_read_meta(t->read, &meta);

    if (rc == 0)
        rc = store_xattr_get_ino(t->read, 0, slice_from_str(ACL_NOTE), &t->arena, &note);
    if (rc < 0 && rc != -ENODATA)
        return rc;
    t->can_protect = meta.cluster_version >= VERSION_0_4;
    t->had_acls = rc == 0;
    t->never_denied = rc == 0 && note.len == 1 ? note.data[0] : 0;
    rc = store_old_xattrs_since(t->read, &l->xattrs_from);
    if (rc == 0 && l->xattrs_from > t->revision)
        rc = store_old_new(l->xattrs_from, &l->later);
    while (rc == 0 && l->later != NULL && more && status == STATUS_OK)
        rc = store_old_advance(l->later, t->read, OLD_ROWS, &more, &status);
    if (rc < 0 || status != STATUS_OK)
        return rc < 0 ? rc : -ESTALE;
    return store_old_xattrs_load(t->read, l->later != NULL ? l->xattrs_from : t->revision, &t->arena, &l->xattrs);
}

/* Such a component has a name of its own in a mount, and none in a directory that may be anywhere. */
static bool is_file_name(struct slice c)
{
    return c.len > 0 && c.len <= 255 && memchr(c.data, 0, c.len) == NULL && !slice_equal(c, slice_from_str(".")) &&
           !slice_equal(c, slice_from_str(".."));
}

int tree_root_of(const char *path, struct slice *ret_root)
{
    struct slice root = slice_from_str(path);

    if (root.len == 0 || root.data[0] != '/')
        return ctl_fail("'%s' is not a path in the cluster: paths begin with a slash", path);
    while (root.len > 0 && root.data[root.len - 1] == '/')
        root.len--;
    for (size_t at = 0; at < root.len;) {
        const uint8_t *slash = memchr(root.data + at + 1, '/', root.len - at - 1);
        size_t end = slash != NULL ? (size_t)(slash - root.data) : root.len;

        if (!is_file_name(slice_make(root.data + at + 1, end - at - 1)))
            return ctl_fail("'%s' is not a valid path; use 'get' and 'put' for such keys", path);
        at = end;
    }
    *ret_root = root;
    return 0;
}

static int add_child(void *ctx, const struct store_child *child)
{
    struct loader *l = ctx;
    struct tree *t = l->tree;
    struct node_stat st;
    struct slice path;
    int rc;

    if (!is_file_name(child->component)) {
        t->left_out++;
        return 0;
    }
    if (child->is_key && child->is_dir)
        t->left_out++; /* the key beside the directory */
    bytes_reset(&l->key);
    bytes_append(&l->key, t->root);
    bytes_u8(&l->key, '/');
    if (l->dir.len != 0) {
        bytes_append(&l->key, l->dir);
        bytes_u8(&l->key, '/');
    }
    bytes_append(&l->key, child->component);
    rc = bytes_status(&l->key);
    if (rc == 0)
        rc = get_stat(l, bytes_slice(&l->key), !child->is_dir, &st);
    if (rc == 0)
        rc = arena_copy(&t->arena, slice_make(l->key.data + t->root.len + 1, l->key.len - t->root.len - 1), &path);
    return rc == 0 ? add(l, bytes_slice(&l->key), path, &st) : rc;
}

static int list_dir(struct loader *l, struct slice dir)
{
    struct bytes key;
    int rc;

    bytes_init(&key);
    bytes_append(&key, l->tree->root);
    if (dir.len != 0) {
        bytes_u8(&key, '/');
        bytes_append(&key, dir);
    }
    l->dir = dir;
    rc = bytes_status(&key);
    if (rc == 0)
        rc = l->old != NULL ? store_list_at(l->tree->read, l->old, bytes_slice(&key), add_child, l)
                            : store_list(l->tree->read, bytes_slice(&key), slice_make(NULL, 0), add_child, l);
    bytes_fini(&key);
    return rc;
}

static int order_items(const void *a, const void *b)
{
    return slice_cmp(((const struct tree_item *)a)->path, ((const struct tree_item *)b)->path);
}

int tree_load(struct ctl *c, struct slice root, int64_t revision, struct tree *ret_tree)
{
    struct tree *t = ret_tree;
    struct loader l = {.tree = t};
    struct node_stat st;
    int rc;

    *t = (struct tree){.ctl = c, .root = root};
    arena_init(&t->arena);
    bytes_init(&l.key);
    if (tree_begin(c, revision, &t->read, &l.old) < 0)
        return -1;
    t->revision = revision != 0 ? revision : store_read_revision(t->read);
    rc = begin_protection(&l);
    if (rc == 0)
        rc = add_above(&l);
    if (rc == 0)
        rc = get_stat(&l, root, false, &st);
    if (rc == 0 && st.type != NODE_NONE)
        rc = add(&l, root, slice_make(NULL, 0), &st);
    if (rc == 0 && st.type == NODE_DIRECTORY && st.also_key)
        t->left_out++;
    for (size_t i = 0; rc == 0 && i < t->n; i++) /* the list grows by what is in its directories */
        if (t->items[i].type == S_IFDIR)
            rc = list_dir(&l, t->items[i].path);
    if (rc == 0 && t->n != 0)
        qsort(t->items, t->n, sizeof(t->items[0]), order_items);
    store_old_free(l.old);
    store_old_free(l.later);
    bytes_fini(&l.key);
    return rc < 0 ? fail_errno(rc) : 0;
}

void tree_fini(struct tree *t)
{
    tree_rest(t);
    arena_fini(&t->arena);
}

void tree_rest(struct tree *t)
{
    tree_end(t->ctl, t->read);
    t->read = NULL;
}

const struct tree_item *tree_find(const struct tree *t, struct slice path)
{
    const struct tree_item wanted = {.path = path};

    return t->n == 0 ? NULL : bsearch(&wanted, t->items, t->n, sizeof(wanted), order_items);
}

int tree_key(const struct tree *t, struct slice path, struct arena *arena, struct slice *ret_key)
{
    size_t len = t->root.len + (path.len != 0 ? 1 + path.len : 0);
    uint8_t *key = arena_alloc(arena, len + 1);

    if (key == NULL)
        return ctl_fail("out of memory");
    if (t->root.len != 0)
        memcpy(key, t->root.data, t->root.len);
    key[t->root.len] = '/';
    if (path.len != 0)
        memcpy(key + t->root.len + 1, path.data, path.len);
    *ret_key = slice_make(key, len);
    return 0;
}

static int local_value(struct tree *t, const struct tree_item *item, struct arena *arena, struct slice *ret_value)
{
    char path[4096], target[4096];
    ssize_t n = snprintf(path, sizeof(path), "%s%s%.*s", t->dir, item->path.len != 0 ? "/" : "", (int)item->path.len,
                         (const char *)item->path.data);

    if ((size_t)n >= sizeof(path))
        return ctl_fail("the path is too long: %s...", path);
    if (item->type == S_IFREG)
        return local_read(path, STAGE_TAKE_MAX_BYTES, arena, ret_value);
    n = readlink(path, target, sizeof(target));
    if (n < 0)
        return ctl_fail("cannot read the link %s: %s", path, strerror(errno));
    return arena_copy(arena, slice_make(target, (size_t)n), ret_value) < 0 ? ctl_fail("out of memory") : 0;
}

int tree_value(struct tree *t, const struct tree_item *item, struct arena *arena, struct slice *ret_value)
{
    struct store_old *none;
    struct slice key;
    uint16_t status;
    int rc;

    if (t->dir != NULL)
        return local_value(t, item, arena, ret_value);
    if (tree_key(t, item->path, arena, &key) < 0 || (t->read == NULL && tree_begin(t->ctl, 0, &t->read, &none) < 0))
        return -1;
    rc = store_value_at(t->read, key, t->revision, arena, ret_value, &status);
    return rc < 0 ? fail_errno(rc) : status != STATUS_OK ? ctl_fail_status(status) : 0;
}
