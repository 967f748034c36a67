/* SETATTR: chmod, chown, utimes, truncate. */
#include <errno.h>

#include "base/node_time.h"
#include "fs/acl.h"
#include "fs/condition.h"
#include "fs/fence.h"
#include "fs/misplaced.h"
#include "fs/mount.h"
#include "fs/refusal.h"
#include "fs/times.h"
#include "fs/walk.h"

/* The kernel takes the mtime of this answer without a look at its pages of the file, which by their mtime may be older: were
 * it the right one, it would never throw them out. It is off by a nanosecond, and not to be kept, so the next question has the
 * right one. */
static void reply_setattr(fuse_req_t req, struct stat *st)
{
    st->st_mtim.tv_nsec ^= 1;
    fuse_reply_attr(req, st, 0);
}

static void reply_attr(struct waiting *w, int error)
{
    struct stat st;
    int rc = error != 0 ? -error : view_stat(w->m, w->node, &st);

    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    reply_setattr(w->req, &st);
    wait_free(w);
}

static void now_reply(struct mount *m, fuse_req_t req, struct inode *i)
{
    struct stat st;
    int rc = view_stat(m, i, &st);

    if (rc < 0)
        fuse_reply_err(req, errno_of(rc));
    else
        reply_setattr(req, &st);
}

static void set_attrs(const struct stat *attr, int to_set, struct attrs *a)
{
    const int64_t now_ns = mount_now_ns();

    if (to_set & FUSE_SET_ATTR_MODE) {
        a->has |= ATTR_MODE;
        a->mode = attr->st_mode & 07777;
    }
    if (to_set & FUSE_SET_ATTR_UID) {
        a->has |= ATTR_UID;
        a->uid = attr->st_uid;
    }
    if (to_set & FUSE_SET_ATTR_GID) {
        a->has |= ATTR_GID;
        a->gid = attr->st_gid;
    }
    if (to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW)) {
        a->has |= ATTR_MTIME;
        a->mtime_ns = to_set & FUSE_SET_ATTR_MTIME_NOW ? now_ns : times_pack(attr->st_mtim);
    }
    if (to_set & FUSE_SET_ATTR_SIZE) {
        a->has |= ATTR_SIZE;
        a->size = (uint64_t)attr->st_size;
    } else if (to_set & FUSE_SET_ATTR_ATIME) {
        a->has |= ATTR_ATIME;
        a->atime_ns = to_set & FUSE_SET_ATTR_ATIME_NOW ? now_ns : times_pack(attr->st_atim);
    }
}

/* A file without an access time of its own shows when it was changed. So touch, which sets both to now, gives it none. */
static int without_access(const struct mount *m, const struct inode *i, int to_set)
{
    const int now = FUSE_SET_ATTR_ATIME_NOW | FUSE_SET_ATTR_MTIME_NOW;
    struct node_time own;

    if ((to_set & FUSE_SET_ATTR_ATIME) == 0 ||
        (acl_cluster_knows(m) && ((to_set & now) != now || node_times(m, i, &own) < 0 || own.accessed)))
        return to_set;
    return to_set & ~(FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_ATIME_NOW);
}

static void join_buffer(struct buffer *b, const struct attrs *a)
{
    uint64_t written = b->written;

    if (!b->dirty)
        b->dirty_since_ms = client_now_ms();
    b->dirty = true;
    b->changes++;
    b->written = written;
    b->attrs.has |= a->has;
    if (a->has & ATTR_MODE)
        b->attrs.mode = a->mode;
    if (a->has & ATTR_UID)
        b->attrs.uid = a->uid;
    if (a->has & ATTR_GID)
        b->attrs.gid = a->gid;
    if (a->has & ATTR_MTIME)
        b->attrs.mtime_ns = a->mtime_ns;
    if (a->has & ATTR_ATIME)
        b->attrs.atime_ns = a->atime_ns;
}

/* Of a file that has lost its name, for those who have it open. */
static void change_dead(struct inode *i, const struct attrs *a)
{
    struct stat *st = &i->last;

    if (a->has & ATTR_MODE)
        st->st_mode = i->type | (a->mode & 07777);
    if (a->has & ATTR_UID)
        st->st_uid = a->uid;
    if (a->has & ATTR_GID)
        st->st_gid = a->gid;
    if (a->has & ATTR_MTIME)
        st->st_mtim = times_unpack(a->mtime_ns);
    if (a->has & ATTR_ATIME)
        st->st_atim = times_unpack(a->atime_ns);
    st->st_ctim = times_unpack(mount_now_ns());
}

/* Truncation through a handle, or of what is being written anyway: part of the next commit. */
static int truncate_buffer(struct mount *m, fuse_req_t req, struct inode *i, struct handle *h, uint64_t size)
{
    struct buffer *b;
    int rc = commit_buffer(m, i, false, &b);

    if (rc == 0)
        rc = buffer_truncate(b, size, m->opt.max_file_bytes);
    if (rc == 0) {
        buffer_touch(b, mount_now_ns(), client_now_ms());
        b->written = true;
        changer_note(&b->by, req);
        admit_changed(m, req, i, h, 0);
        cached_pages_end(m, i, NULL);
    }
    return rc;
}

static void attrs_go(struct waiting *w, int error);

/* A node that has lost its name meanwhile has been changed all the same, as on a local disk; one that was moved is
 * found again. */
static void attrs_answered(struct waiting *w, int error)
{
    if (error == 0 && (w->setattr.to_set & FUSE_SET_ATTR_SIZE) != 0)
        w->node->own_rev = w->revision; /* readers move on to it */
    if (walk_explains(w, error))
        return;
    if (misplaced_follows(w, error))
        attrs_go(w, 0);
    else
        reply_attr(w, error);
}

/* Changes what w->setattr.to_set says of a node that nobody is writing. */
static void attrs_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *i = w->node;
    struct name_place p;
    struct attrs a = {0};
    int rc;

    if (walk_holds_up(w, i, attrs_go))
        return;
    set_attrs(&w->setattr.attr, w->setattr.to_set, &a);
    if (inode_is_dead(&m->inodes, i)) {
        change_dead(i, &a);
        reply_attr(w, 0);
        return;
    }
    name_place_init(&p);
    rc = view_place(m, i, &p);
    if (rc == 0 && p.kind == NAME_NODE) {
        w->cmd.kind = COMMAND_FILE_SETATTR;
        if ((a.has & ATTR_ATIME) != 0) {
            w->cmd.kind = COMMAND_FILE_SETXATTR;
            w->cmd.file.path2 = slice_from_str(NODE_TIME_XATTR);
        }
        w->cmd.file.ino = i->implicit ? 0 : i->ino;
        w->cmd.file.attrs = a;
        w->then = attrs_answered;
        w->fence = (a.has & ATTR_SIZE) != 0 ? fence_of_file(m, i) : 0;
        rc = arena_copy(&w->arena, bytes_slice(&p.key), &w->cmd.file.path);
        if (rc == 0)
            wait_propose(w);
    } else if (rc == 0 && (a.has & ATTR_SIZE) != 0) { /* a key without attributes of its own */
        rc = truncate_buffer(m, w->req, i, NULL, a.size);
        w->then = reply_attr;
        if (rc == 0)
            commit_start(w, i);
    } else if (rc == 0) {
        reply_attr(w, 0);
    }
    name_place_fini(&p);
    if (rc < 0)
        wait_fail(w, errno_of(rc));
}

static void propose_attrs(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *attr, int to_set)
{
    struct waiting *w = wait_new(m, req, attrs_answered);

    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    w->setattr.attr = *attr;
    w->setattr.to_set = to_set;
    if (ops_is_by_path(i))
        walk_end(w, false);
    attrs_go(w, 0);
}

static void truncated(struct waiting *w, int error)
{
    struct inode *i = heir_of(w->m, w->node);
    struct handle *h = (struct handle *)(uintptr_t)w->fi.fh;

    reply_attr(w, refusal_for_truncation(w->m, i, h, error));
}

static void commit_truncation(struct mount *m, fuse_req_t req, struct inode *i, const struct fuse_file_info *fi)
{
    struct waiting *w = wait_new(m, req, truncated);

    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    if (fi != NULL)
        w->fi = *fi;
    commit_start(w, i);
}

void ops_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);
    struct handle *h = fi != NULL && i != NULL && i->type == S_IFREG ? (struct handle *)(uintptr_t)fi->fh : NULL;
    struct attrs a = {0};
    bool commits = false;
    int rc = 0;

    if (i == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (ops_is_echo(m, req)) { /* it asks for what is so already */
        struct stat st;

        ops_echo_stat(m, i, &st);
        reply_setattr(req, &st);
        return;
    }
    if (ops_is_by_path(i) && walk_refuses(m, req, ops_inode(m, id)))
        return;
    if ((to_set & FUSE_SET_ATTR_SIZE) != 0 && (uint64_t)attr->st_size > m->opt.max_file_bytes)
        rc = -EFBIG;
    to_set = without_access(m, i, to_set);
    set_attrs(attr, to_set, &a);
    if (rc == 0 && (a.has & ATTR_SIZE) != 0)
        rc = -admit_change(m, req, i, h);
    else if (rc == 0 && a.has != 0)
        rc = fence_is_lost(m, fence_of_caller(m, req)) ? -EIO : -commit_possible(m);
    if (rc == 0 && (a.has & ATTR_SIZE) != 0 && (fi != NULL || i->buffer != NULL || condition_of(m, i) != NULL)) {
        /* No close() follows truncate(2). */
        commits = inode_is_dead(&m->inodes, i) ? fi == NULL && condition_of(m, i) != NULL : fi == NULL || admit_is_log(i);
        rc = truncate_buffer(m, req, i, h, a.size);
        a.has &= ~(uint32_t)ATTR_SIZE;
        to_set &= ~FUSE_SET_ATTR_SIZE;
    }
    if (rc < 0) {
        fuse_reply_err(req, errno_of(rc));
        return;
    }
    if (a.has != 0 && inode_is_dead(&m->inodes, i)) {
        change_dead(i, &a);
    } else if (a.has != 0 && i->buffer != NULL) {
        join_buffer(i->buffer, &a);
        if (fence_of_caller(m, req) != 0)
            admit_changed(m, req, i, h, 0);
        i->changed_ns = mount_now_ns();
    } else if (a.has != 0) {
        propose_attrs(m, req, i, attr, to_set);
        return;
    }
    if (commits)
        commit_truncation(m, req, i, fi);
    else
        now_reply(m, req, i);
}
