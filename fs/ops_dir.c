/* Directories: the names are taken at the first READDIR; an offset is an index into them. Who only opens one (df, flock,
 * openat) needs no quorum. */
#include <errno.h>
#include <stdlib.h>

#include "fs/mount.h"
#include "fs/named.h"
#include "fs/walk.h"

struct dir_entry {
    uint64_t ino;
    mode_t type;
    size_t name; /* offset in names */
};

struct dir_handle {
    struct inode *node; /* held */
    struct bytes names; /* each with a NUL behind it */
    struct dir_entry *entries;
    size_t n_entries, cap;
    bool has_names;
    bool with_nodes; /* it is read by READDIRPLUS */
};

static struct dir_handle *handle_of(const struct fuse_file_info *fi)
{
    return (struct dir_handle *)(uintptr_t)fi->fh;
}

static void free_handle(struct mount *m, struct dir_handle *h)
{
    bytes_fini(&h->names);
    free(h->entries);
    h->node->n_listings--;
    nodes_release(m, h->node);
    free(h);
}

static int add_entry(void *ctx, struct slice name, const struct view *v)
{
    struct dir_handle *h = ctx;

    if (h->n_entries == h->cap) {
        size_t cap = h->cap != 0 ? h->cap * 2 : 64;
        struct dir_entry *entries = realloc(h->entries, cap * sizeof(*entries));

        if (entries == NULL)
            return -ENOMEM;
        h->entries = entries;
        h->cap = cap;
    }
    h->entries[h->n_entries++] = (struct dir_entry){v->seen.ino, v->mode, h->names.len};
    bytes_append(&h->names, name);
    bytes_u8(&h->names, 0);
    return bytes_status(&h->names);
}

static int take_names(struct mount *m, fuse_req_t req, struct dir_handle *h)
{
    const struct inode *above = h->node->parent != NULL ? h->node->parent : h->node->kind != NULL ? m->inodes.root : h->node;
    struct view self = {.mode = S_IFDIR, .seen = {.ino = h->node->ino}}, up = {.mode = S_IFDIR, .seen = {.ino = above->ino}};
    int rc;

    bytes_reset(&h->names);
    h->n_entries = 0;
    rc = add_entry(h, slice_from_str("."), &self);
    if (rc == 0)
        rc = add_entry(h, slice_from_str(".."), &up);
    if (rc < 0)
        return rc;
    if (h->node->kind != NULL)
        return virtual_list(m, fuse_req_ctx(req), h->node, add_entry, h);
    return view_list(m, m->read, h->node, add_entry, h);
}

static void reply_open(struct mount *m, fuse_req_t req, struct inode *i, struct fuse_file_info *fi)
{
    struct dir_handle *h = i != NULL ? calloc(1, sizeof(*h)) : NULL;

    if (h == NULL) {
        fuse_reply_err(req, i == NULL ? ESTALE : ENOMEM);
        return;
    }
    bytes_init(&h->names);
    h->node = i;
    i->n_listings++;
    inode_hold(i);
    fi->fh = (uint64_t)(uintptr_t)h;
    if (fuse_reply_open(req, fi) < 0)
        free_handle(m, h);
}

static void opendir_go(struct waiting *w, int error)
{
    if (error != 0) {
        wait_fail(w, error);
    } else if (!walk_holds_up(w, w->node, opendir_go)) {
        reply_open(w->m, w->req, w->node, &w->fi);
        wait_free(w);
    }
}

/* While there is a leader, the cluster is asked whether the path still leads here. A listing comes too late for that. */
void ops_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = virtual_is(id) ? virtual_inode(m, id) : ops_inode(m, id);
    const bool asks = i != NULL && !virtual_is(id) && client_leader(m->client) != 0 && walk_has_led_to(m, req, i);
    struct waiting *w = asks ? wait_new(m, req, opendir_go) : NULL;

    if (w == NULL) {
        reply_open(m, req, i, fi);
        return;
    }
    w->node = i;
    inode_hold(i);
    w->fi = *fi;
    w->optional = true;
    walk_end(w, true);
    wait_barrier(w);
}

/* The node that a name leads to now, held; NULL: the kernel is to look it up, as it is for directories: their attributes cost a
 * look at all that is in them. */
static struct inode *find_node(struct mount *m, const struct dir_handle *h, const struct dir_entry *e,
                               struct fuse_entry_param *entry)
{
    struct slice name = slice_from_str((const char *)h->names.data + e->name);
    struct inode *i;
    struct view v;

    if (S_ISDIR(e->type) || h->node->kind != NULL || view_name(m, h->node, name, &v) < 0 || v.seen.type == 0 ||
        v.seen.type == S_IFDIR)
        return NULL;
    i = nodes_get(m, h->node, name, &v.seen);
    if (i != NULL && (ops_name_entry(m, i, &v, entry) < 0 || entry->entry_timeout == 0)) {
        inode_release(&m->inodes, i);
        return NULL;
    }
    return i;
}

static size_t add_name(fuse_req_t req, char *buf, size_t size, const struct dir_handle *h, size_t at)
{
    const struct dir_entry *e = &h->entries[at];
    const struct stat st = {.st_ino = e->ino, .st_mode = e->type};

    return fuse_add_direntry(req, buf, size, (const char *)h->names.data + e->name, &st, (off_t)at + 1);
}

/* *ret_node: the kernel has a reference more if it takes the answer. */
static size_t add_node(fuse_req_t req, char *buf, size_t size, const struct dir_handle *h, size_t at, struct inode **ret_node)
{
    struct mount *m = fuse_req_userdata(req);
    const struct dir_entry *e = &h->entries[at];
    const char *name = (const char *)h->names.data + e->name;
    struct fuse_entry_param entry = {.attr = {.st_ino = e->ino, .st_mode = e->type}};
    size_t n = fuse_add_direntry_plus(req, NULL, 0, name, NULL, 0);
    struct inode *i = n <= size && !ops_is_echo(m, req) ? find_node(m, h, e, &entry) : NULL;

    if (i == NULL)
        entry = (struct fuse_entry_param){.attr = {.st_ino = e->ino, .st_mode = e->type}};
    *ret_node = i;
    return n <= size ? fuse_add_direntry_plus(req, buf, size, name, &entry, (off_t)at + 1) : n;
}

static void reply_names(fuse_req_t req, const struct dir_handle *h, size_t size, off_t off)
{
    const size_t least = fuse_add_direntry(req, NULL, 0, "", NULL, 0); /* of an entry */
    struct mount *m = fuse_req_userdata(req);
    struct inode **nodes = h->with_nodes ? calloc(size / least + 1, sizeof(struct inode *)) : NULL;
    char *buf = malloc(size);
    size_t used = 0, n_nodes = 0;
    bool taken;

    if (buf == NULL || (h->with_nodes && nodes == NULL)) {
        free(buf);
        free(nodes);
        fuse_reply_err(req, ENOMEM);
        return;
    }
    for (size_t at = (size_t)off; at < h->n_entries; at++) {
        struct inode *i = NULL;
        size_t left = size - used;
        size_t n = h->with_nodes ? add_node(req, buf + used, left, h, at, &i) : add_name(req, buf + used, left, h, at);

        if (n > left)
            break;
        used += n;
        if (i != NULL) {
            inode_looked_up(i);
            nodes[n_nodes++] = i;
        }
    }
    taken = fuse_reply_buf(req, buf, used) == 0;
    for (size_t k = 0; k < n_nodes; k++) {
        if (!taken)
            inode_forget(&m->inodes, nodes[k], 1);
        inode_release(&m->inodes, nodes[k]);
    }
    free(nodes);
    free(buf);
}

/* The handle lives on: its READDIR is not answered yet. */
static void readdir_go(struct waiting *w, int error)
{
    struct dir_handle *h = handle_of(&w->fi);
    int rc = error != 0 ? -error : take_names(w->m, w->req, h);

    if (rc == -EAGAIN && virtual_later(w, readdir_go))
        return;
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    h->has_names = true;
    reply_names(w->req, h, w->read.size, 0);
    wait_free(w);
}

void ops_readdir(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct dir_handle *h = handle_of(fi);
    struct waiting *w;

    if (off != 0) {
        reply_names(req, h, size, off);
        return;
    }
    w = wait_new(m, req, readdir_go);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = h->node;
    inode_hold(w->node);
    w->fi = *fi;
    w->read.size = size;
    if (h->has_names || ops_is_echo(m, req)) /* rewinddir() looks anew at what is known here */
        readdir_go(w, 0);
    else
        wait_barrier(w);
}

void ops_readdirplus(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    handle_of(fi)->with_nodes = true;
    ops_readdir(req, id, size, off, fi);
}

void ops_releasedir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    free_handle(fuse_req_userdata(req), handle_of(fi));
    fuse_reply_err(req, 0);
}

/* Names are committed when the call that changes them returns. */
void ops_fsyncdir(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi)
{
    behind_sync(fuse_req_userdata(req), req);
}
