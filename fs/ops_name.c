/* What changes names: mkdir, mknod, symlink, unlink, rmdir, rename. Each is one proposal, which carries the identity that each
 * name had here, so that it does what its user saw or fails with ESTALE. */
#include <errno.h>
#include <linux/fs.h>

#include "fs/acl.h"
#include "fs/condition.h"
#include "fs/echo_local.h"
#include "fs/fence.h"
#include "fs/misplaced.h"
#include "fs/mount.h"
#include "fs/refusal.h"
#include "fs/walk.h"

/* ---- what they share ---- */

/* repeats: the kernel repeats the system call after ESTALE. */
static struct waiting *begin(fuse_req_t req, fuse_ino_t parent, const char *name, bool repeats, wait_then then)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *dir = ops_inode(m, parent);
    struct waiting *w;

    if (repeats && walk_refuses(m, req, dir))
        return NULL;
    if (dir == NULL || inode_is_dead(&m->inodes, dir)) {
        fuse_reply_err(req, dir == NULL ? ESTALE : ENOENT);
        return NULL;
    }
    if (commit_possible(m) != 0) {
        fuse_reply_err(req, EROFS);
        return NULL;
    }
    if (fence_is_lost(m, fence_of_caller(m, req))) { /* Some changes of uncommitted files need no command. */
        fuse_reply_err(req, EIO);
        return NULL;
    }
    w = wait_new(m, req, then);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return NULL;
    }
    if (wait_names(w, dir, name, NULL, NULL) < 0) {
        wait_fail(w, ENOMEM);
        return NULL;
    }
    if (repeats)
        walk_end(w, false);
    return w;
}

/* The key that a name stands for. */
static int path_of(struct waiting *w, struct inode *dir, struct slice name, struct slice *ret_path, enum name_kind *ret_kind)
{
    struct name_place p;
    int rc;

    name_place_init(&p);
    rc = view_place_of(w->m, dir, name, &p);
    if (rc == 0)
        rc = arena_copy(&w->arena, bytes_slice(&p.key), ret_path);
    if (rc == 0)
        *ret_kind = p.kind;
    name_place_fini(&p);
    return rc;
}

/* Names under which the cluster's file commands can make something. */
static int check_makable(enum name_kind kind, struct slice path)
{
    return kind == NAME_NODE && path.len != 0 && path.data[path.len - 1] != '/' ? 0 : -EINVAL;
}

/* The name was another's when the command arrived, or its directory had moved. On a local disk the call would act on what has the
 * name by then, so it is done again with what this is; the kernel tries once by itself, which is not enough where many change one
 * name. True: go() has taken over. */
static bool try_again(struct waiting *w, int error, wait_then go)
{
    if (!misplaced_tries_again(w, error, &w->tries))
        return false;
    if (w->node != NULL)
        inode_release(&w->m->inodes, w->node);
    w->node = NULL;
    w->loses = 0;
    w->then = go;
    go(w, 0);
    return true;
}

/* ---- mkdir, symlink, mknod ---- */

void ops_made(struct waiting *w, int error)
{
    struct mount *m = w->m;
    mode_t type = w->cmd.file.attrs.mode & S_IFMT;
    struct inode *i;
    struct stat st;
    struct view v;

    if ((error == 0 && behind_wait(w, ops_made)) || try_again(w, error, w->make.go))
        return;
    if (error != 0 && w->row_seen) /* The name is made, but the kernel raises no event for a call that fails. */
        local_believed(m, w->dir, w->name, NULL);
    if (error != 0) { /* the cluster says which kind of thing is there, where it is not to be anything */
        wait_fail(w, error == EISDIR ? EEXIST : error);
        return;
    }
    if (view_name(m, w->dir, w->name, &v) == 0 && v.seen.type == type && v.seen.ino == w->make.ino)
        i = nodes_get(m, w->dir, w->name, &v.seen);
    else /* made, and already gone again */
        i = inode_new(&m->inodes, NULL, w->name, type, w->make.ino);
    if (i == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    w->node = i;
    local_made(w, i);
    if (inode_is_dead(&m->inodes, i) || view_stat(m, i, &st) < 0)
        view_stat_dead(i, true, &st);
    if (type == S_IFREG && !w->make.closed)
        ops_reply_create(m, w->req, i, &st, &w->fi);
    else
        ops_reply_entry(m, w->req, i, &st, 0);
    wait_free(w);
}

static void make_go(struct waiting *w, int error)
{
    struct file_op *f = &w->cmd.file;
    enum name_kind kind;
    int rc = -error;

    behind_first(w, NULL, NULL);
    if (rc == 0 && (behind_holds_up(w, NULL, make_go) || walk_holds_up(w, NULL, make_go)))
        return;
    if (rc == 0 && inode_is_dead(&w->m->inodes, w->dir))
        rc = -ENOENT;
    if (rc == 0 && (root_wait(w) || (w->make.ino == 0 && wait_ino(w, &w->make.ino) < 0)))
        return;
    if (rc == 0)
        rc = path_of(w, w->dir, w->name, &f->path, &kind);
    if (rc == 0)
        rc = check_makable(kind, f->path);
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    w->cmd.kind = S_ISDIR(w->make.mode) ? COMMAND_FILE_MKDIR : COMMAND_FILE_SYMLINK;
    f->attrs = (struct attrs){.has = ATTR_MODE | ATTR_UID | ATTR_GID | ATTR_INO, .mode = w->make.mode, .uid = w->make.uid,
                              .gid = w->make.gid, .ino = w->make.ino};
    w->make.go = make_go;
    w->then = ops_made;
    wait_propose(w);
}

static void make(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, const char *target)
{
    struct mount *m = fuse_req_userdata(req);
    struct waiting *w;

    if (ops_is_echo(m, req)) {
        struct inode *dir = ops_inode(m, parent);

        if (dir != NULL)
            echo_plan_made(m, req, dir, slice_from_str(name), NULL);
        else
            fuse_reply_err(req, ESTALE);
        return;
    }
    w = begin(req, parent, name, !S_ISSOCK(mode), make_go); /* a socket is made by bind(2) */
    if (w == NULL)
        return;
    ops_owner(w, w->dir, acl_new_mode(w->m, req, w->dir, mode));
    if (arena_copy(&w->arena, slice_from_str(target), &w->cmd.file.value) < 0)
        wait_fail(w, ENOMEM);
    else
        make_go(w, 0);
}

void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    make(req, parent, name, S_IFDIR | (mode & 07777), "");
}

void ops_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    make(req, parent, name, S_IFLNK | 0777, target);
}

void ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    if (S_ISREG(mode) || (mode & S_IFMT) == 0)
        ops_create(req, parent, name, mode & 07777, NULL);
    else if (S_ISFIFO(mode) || S_ISSOCK(mode))
        make(req, parent, name, mode, "");
    else
        fuse_reply_err(req, EPERM);
}

/* ---- unlink, rmdir ---- */

/* The node has lost its name by a change made here. */
static void lost_name(struct mount *m, struct inode *i)
{
    if (i == NULL || heir_of(m, i) != i || heir_gives_name(m, i))
        return; /* or only one of its names */
    i->unlinked_here = true;
    kept_written(m, i);
    if (i->n_writers == 0 && !i->committing)
        commit_drop_buffer(i);
    refusal_clear(m, i);
}

void ops_names_lost(struct mount *m)
{
    LIST_FOREACH(it, &m->parked) {
        struct waiting *w = LIST_ITEM(it, struct waiting, all);
        struct inode *i = w->loses != 0 && wait_has_succeeded(w) ? inode_find(&m->inodes, w->loses) : NULL;

        if (i != NULL && inode_is_dead(&m->inodes, i)) {
            w->loses = 0;
            lost_name(m, i);
        }
    }
}

static void rmdir_go(struct waiting *w, int error);
static void unlink_again(struct waiting *w, int error);

static void removed(struct waiting *w, int error)
{
    if (error == 0 && w->node != NULL && inode_is_dead(&w->m->inodes, w->node))
        lost_name(w->m, w->node);
    else if (w->node != NULL)
        commit_rest(w->m, w->node);
    if (try_again(w, error, w->cmd.kind == COMMAND_FILE_RMDIR ? rmdir_go : unlink_again))
        return;
    if (error == 0 && !w->row_seen)
        local_believed(w->m, w->dir, w->name, NULL);
    fuse_reply_err(w->req, error);
    wait_free(w);
}

/* A file that nobody else knows of yet. */
static void remove_fresh(struct waiting *w)
{
    struct mount *m = w->m;
    struct inode *i = w->node;

    nodes_detach(m, i);
    lost_name(m, i);
    local_believed(m, w->dir, w->name, NULL); /* The file may have hidden one that another node has made. */
    ops_names_changed(m, w->dir);
    fuse_reply_err(w->req, 0);
    wait_free(w);
}

/* error: of a commit of the file that was waited for, whose own callers were told. */
static void unlink_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    enum name_kind kind;
    struct slice path;
    struct view v;
    int rc;

    if (walk_holds_up(w, NULL, unlink_go))
        return;
    rc = view_name(m, w->dir, w->name, &v);
    if (rc == 0 && v.seen.type == 0)
        rc = -ENOENT;
    if (rc == 0 && v.seen.type == S_IFDIR)
        rc = -EISDIR;
    if (rc == 0)
        rc = path_of(w, w->dir, w->name, &path, &kind);
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    if (w->node == NULL && v.seen.node != NULL) {
        w->node = v.seen.node;
        inode_hold(w->node);
    }
    behind_first(w, v.links > 1 ? NULL : w->node, NULL); /* what nobody will read is not committed */
    if (behind_holds_up(w, w->node, unlink_again) || (w->node != NULL && commit_busy(w, w->node, unlink_go)))
        return;
    if (w->node != NULL && w->node->fresh && w->node->buffer != NULL && w->node->buffer->doubt.number.sequence != 0) {
        w->then = unlink_again; /* it may be there already, or come later */
        commit_start(w, w->node);
        return;
    }
    if (w->node != NULL && w->node->fresh) {
        remove_fresh(w);
        return;
    }
    if (kind == NAME_NODE) {
        w->cmd.kind = COMMAND_FILE_UNLINK;
        w->cmd.file.path = path;
        w->cmd.file.ino = v.seen.ino;
    } else {
        w->cmd.kind = COMMAND_DELETE_RANGE;
        w->cmd.del.key = path;
    }
    w->loses = w->node != NULL ? w->node->id : 0;
    w->then = removed;
    wait_propose(w);
}

static void unlink_again(struct waiting *w, int error)
{
    if (error != 0)
        wait_fail(w, error);
    else
        unlink_go(w, 0);
}

static void remove_name(fuse_req_t req, fuse_ino_t parent, const char *name, wait_then go)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *dir = ops_inode(m, parent);
    struct waiting *w;

    if (dir != NULL && ops_is_echo(m, req)) {
        echo_plan_removed(m, req, dir, slice_from_str(name));
        return;
    }
    w = begin(req, parent, name, true, go);
    if (w != NULL)
        go(w, 0);
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, unlink_go);
}

/* Another node may have removed what this mount still sees in a directory. True: w goes on in go() after a barrier. */
static bool asks_if_empty(struct waiting *w, int rc, wait_then go)
{
    if (rc != -ENOTEMPTY || w->asked)
        return false;
    if (w->node != NULL)
        inode_release(&w->m->inodes, w->node);
    w->node = NULL;
    w->asked = w->for_write = true;
    w->then = go;
    wait_barrier(w);
    return true;
}

static int check_rmdir(struct waiting *w, struct view *v, enum name_kind *ret_kind)
{
    struct mount *m = w->m;
    int rc = view_name(m, w->dir, w->name, v);

    if (rc == 0 && v->seen.type != S_IFDIR)
        rc = v->seen.type == 0 ? -ENOENT : -ENOTDIR;
    if (rc == 0)
        rc = path_of(w, w->dir, w->name, &w->cmd.file.path, ret_kind);
    if (rc == 0 && *ret_kind != NAME_NODE)
        rc = -EPERM;
    if (rc < 0)
        return rc;
    w->node = nodes_get(m, w->dir, w->name, &v->seen);
    if (w->node == NULL)
        return -ENOMEM;
    rc = view_is_empty(m, w->node);
    return rc < 0 ? rc : rc == 0 ? -ENOTEMPTY : 0;
}

static void rmdir_go(struct waiting *w, int error)
{
    enum name_kind kind;
    struct view v;
    int rc = -error;

    behind_first(w, NULL, NULL);
    if (rc == 0 && (behind_holds_up(w, NULL, rmdir_go) || walk_holds_up(w, NULL, rmdir_go)))
        return;
    if (rc == 0)
        rc = check_rmdir(w, &v, &kind);
    if (asks_if_empty(w, rc, rmdir_go))
        return;
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    w->cmd.kind = COMMAND_FILE_RMDIR;
    w->cmd.file.ino = v.seen.implicit ? 0 : v.seen.ino;
    w->then = removed;
    wait_propose(w);
}

void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    remove_name(req, parent, name, rmdir_go);
}

/* ---- rename ---- */

/* A file with content that was not committed has gone along: it is committed now, under its new name. */
static void carried(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *i = w->node;
    struct buffer *b = i->buffer;

    i->committing = false;
    if (error != 0 && w->doubt.sequence != 0 && b != NULL)
        commit_doubt(w);
    if (error == 0) {
        struct inode *there = inode_child(&m->inodes, w->dir2, w->name2);
        struct view v;

        if (i->fresh && w->dir != w->dir2) /* the cluster has not seen it there */
            ops_names_changed(m, w->dir);
        i->fresh = false;
        i->own_rev = w->revision;
        refusal_clear(m, i);
        if (there != NULL && there != i) {
            inode_hold(there);
            nodes_detach(m, there);
            inode_release(&m->inodes, there);
        }
        if (there != i && inode_move(&m->inodes, i, w->dir2, w->name2) < 0)
            error = ENOMEM;
        if (view_name(m, w->dir2, w->name2, &v) < 0 || v.seen.node != i)
            nodes_detach(m, i); /* it came and went while the answer was on its way */
        local_shown(m, w->dir, w->name, NULL);
        local_shown(m, w->dir2, w->name2, i);
        if (b != NULL && b->changes != w->changes) {
            b->committed = w->changes;
            commit_follow(m, i);
        } else {
            commit_drop_buffer(i);
        }
    }
    commit_ended(m, i, error);
    commit_rest(m, i);
}

static void rename_go(struct waiting *w, int error);

static void rename_again(struct waiting *w, int error)
{
    if (error != 0)
        wait_fail(w, error);
    else
        rename_go(w, 0);
}

/* The kernel reports the move, although the mount has read no row about it. other is held, and gets the old name. */
static void announce_move(struct waiting *w, struct inode *moved, struct inode *other)
{
    local_believed(w->m, w->dir, w->name, NULL); /* This comes first, because an inode is announced under one name. */
    local_believed(w->m, w->dir2, w->name2, moved);
    if (other != NULL)
        local_believed(w->m, w->dir, w->name, other);
}

/* A rename between two names of one file changes nothing. The kernel has an inode for each name, and reports a move. */
static void rename_nothing(struct waiting *w, const struct view *to)
{
    struct inode *i = nodes_get(w->m, w->dir2, w->name2, &to->seen);

    if (i != NULL) {
        announce_move(w, i, NULL);
        inode_release(&w->m->inodes, i);
    }
    wait_fail(w, i != NULL ? 0 : ENOMEM);
}

/* The second inode of an exchange stays until the answer. */
static void hold_exchanged(struct waiting *w, struct inode *i)
{
    if (i != NULL)
        inode_hold(i);
    if (w->exchanged != NULL)
        inode_release(&w->m->inodes, w->exchanged);
    w->exchanged = i;
}

static void renamed(struct waiting *w, int error)
{
    bool fresh = (w->cmd.file.flags & FILE_WITH_VALUE) != 0;
    struct inode *i = w->node;

    if (fresh && i->buffer != NULL)
        i->buffer->creating = false;
    if (error == ESTALE || error == ENOENT) {
        if (fresh) { /* who waits for what would have been a commit looks anew, and so does this */
            w->rename.overtaken = (w->cmd.file.flags & FILE_EXPECT_REV) != 0;
            i->committing = false;
            commit_ended(w->m, i, 0);
            commit_rest(w->m, i);
        }
        if (!try_again(w, error, rename_again))
            wait_fail(w, error);
        return;
    }
    if (error == 0 && w->loses != 0) {
        struct inode *replaced = inode_find(&w->m->inodes, w->loses);

        if (replaced != NULL && replaced != w->node && (fresh || inode_is_dead(&w->m->inodes, replaced)))
            lost_name(w->m, replaced);
    }
    if (fresh)
        carried(w, error);
    if (error == 0 && !w->row_seen)
        announce_move(w, i, w->exchanged);
    fuse_reply_err(w->req, error);
    wait_free(w);
}

/* What was written and is not committed goes along with the new name: a file that the cluster does not know yet, or, where
 * close() does not wait, one whose content is of this name alone. More than one command takes is committed before, and so is what
 * may be under this name already, after a commit whose answer did not come. */
static bool takes_content(const struct waiting *w, const struct view *from)
{
    const struct inode *i = w->node;
    const struct buffer *b = i->buffer;

    if (b == NULL || b->size > FILE_MAX_BYTES || b->doubt.number.sequence != 0 || w->rename.overtaken ||
        condition_of(w->m, i) != NULL)
        return false;
    if (b->appended != 0) /* Appended lines go behind those of other nodes, and must not be sent twice after a timeout. */
        return false;
    return i->fresh || (w->m->opt.commit_at_fsync && b->dirty && !b->unwanted && b->absent_bytes == 0 && i->type == S_IFREG &&
                        (b->base_bytes == 0 || buffer_builds_on(b) == 0) && /* else others may have written to it */
                        from->links <= 1 && list_empty(&i->locks) && (w->rename.flags & RENAME_EXCHANGE) == 0);
}

/* The content of a rename replaces all that the file has. Unless the writer has truncated the file, the cluster must refuse that
 * if another node has written to the file or has made it. */
static void protect_others(const struct mount *m, const struct buffer *b, struct file_op *f)
{
    struct store_meta meta;

    if (b->written_at.all || store_read_meta(m->read, &meta) < 0 || meta.cluster_version < VERSION_0_4)
        return;
    f->flags |= FILE_EXPECT_REV;
    f->expect_rev = b->base_rev;
}

static int set_rename(struct waiting *w, const struct view *from, const struct view *to)
{
    struct file_op *f = &w->cmd.file;
    struct inode *i = w->node;
    enum name_kind kind, kind2;
    int rc = path_of(w, w->dir, w->name, &f->path, &kind);

    if (rc == 0)
        rc = path_of(w, w->dir2, w->name2, &f->path2, &kind2);
    /* A key beside a directory of its path has no name of its own that it could take along. */
    if (rc == 0 && (kind == NAME_VALUE || kind == NAME_SLASH || kind2 == NAME_VALUE || kind2 == NAME_SLASH))
        rc = -EXDEV;
    if (rc == 0 && kind != NAME_NODE)
        rc = -EPERM;
    if (rc == 0)
        rc = check_makable(kind2, f->path2);
    if (rc < 0)
        return rc;
    w->cmd.kind = COMMAND_FILE_RENAME;
    *f = (struct file_op){.path = f->path, .path2 = f->path2};
    f->ino = from->seen.ino;
    f->ino2 = to->seen.node != NULL && to->seen.node->fresh ? 0 : to->seen.ino;
    if (w->rename.flags & RENAME_NOREPLACE)
        f->flags |= FILE_NOREPLACE;
    if (w->rename.flags & RENAME_EXCHANGE)
        f->flags |= FILE_EXCHANGE;
    w->fence = 0;
    if (!takes_content(w, from))
        return 0;
    w->fence = buffer_fence_lease(i->buffer);
    protect_others(w->m, i->buffer, f);
    f->flags |= FILE_WITH_VALUE;
    f->attrs = i->buffer->attrs;
    f->attrs.mode = S_IFREG | (i->buffer->attrs.mode & 07777);
    if (i->fresh) {
        f->attrs.has |= ATTR_INO;
        f->attrs.ino = i->ino;
        f->ino = 0; /* the cluster does not know it; who made the name meanwhile is moved, with this content */
        rc = acl_into_command(w, i->buffer);
    }
    w->changes = i->buffer->changes;
    return rc < 0 ? rc : arena_copy(&w->arena, buffer_content(i->buffer), &f->value);
}

static int check_rename(struct waiting *w, const struct view *from, const struct view *to)
{
    bool exchange = (w->rename.flags & RENAME_EXCHANGE) != 0;
    int rc;

    if (from->seen.type == 0 || (exchange && to->seen.type == 0))
        return -ENOENT;
    if ((w->rename.flags & RENAME_NOREPLACE) != 0 && to->seen.type != 0)
        return -EEXIST;
    if (to->seen.type == 0 || exchange)
        return 0;
    if (w->dir == w->dir2 && slice_equal(w->name, w->name2))
        return 0;
    if (from->seen.type != S_IFDIR && from->seen.ino == to->seen.ino && from->links > 1)
        return 1; /* two names of one file: POSIX has it that nothing happens */
    if (from->seen.type != S_IFDIR)
        return to->seen.type == S_IFDIR ? -EISDIR : 0;
    if (to->seen.type != S_IFDIR)
        return -ENOTDIR;
    if (to->seen.node == NULL)
        return 0;
    rc = view_is_empty(w->m, to->seen.node); /* of files that only this mount knows the cluster cannot tell */
    return rc < 0 ? rc : rc == 0 ? -ENOTEMPTY : 0;
}

static int check_refusals(struct waiting *w, const struct view *to)
{
    const bool exchange = (w->rename.flags & RENAME_EXCHANGE) != 0;
    int error = refusal_for_move(w->m, heir_of(w->m, w->node));

    if (error == 0 && exchange && to->seen.node != NULL)
        error = refusal_for_move(w->m, heir_of(w->m, to->seen.node));
    return error != 0 ? error : refusal_for_order(w, to->seen.node);
}

static void rename_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *before;
    struct view from, to;
    int rc;

    if (walk_holds_up(w, NULL, rename_go))
        return;
    rc = view_name(m, w->dir, w->name, &from);
    if (rc == 0)
        rc = view_name(m, w->dir2, w->name2, &to);
    if (rc == 0)
        rc = inode_is_dead(&m->inodes, w->dir2) ? -ENOENT : check_rename(w, &from, &to);
    if (asks_if_empty(w, rc, rename_again))
        return;
    if (rc > 0)
        rename_nothing(w, &to);
    else if (rc < 0)
        wait_fail(w, errno_of(rc));
    if (rc != 0)
        return;
    before = w->node; /* of an earlier turn: it may be the same, and held by nothing else */
    w->node = nodes_get(m, w->dir, w->name, &from.seen);
    if (before != NULL)
        inode_release(&m->inodes, before);
    if (w->node == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    behind_first(w, w->node, to.links > 1 ? NULL : to.seen.node);
    if (behind_wait(w, rename_again) || commit_busy(w, w->node, rename_go))
        return;
    rc = check_refusals(w, &to);
    if (rc != 0) {
        wait_fail(w, rc);
        return;
    }
    if (((m->opt.commit_at_fsync && !w->rename.committed) || w->node->fresh) && !takes_content(w, &from)) {
        w->rename.committed = true;
        w->then = rename_again;
        commit_start(w, heir_of(m, w->node));
        return;
    }
    if (to.seen.node != NULL && to.seen.node != w->node && (w->rename.flags & RENAME_EXCHANGE) != 0 &&
        (w->node->fresh || to.seen.node->fresh)) {
        if (!w->node->fresh) {
            inode_release(&m->inodes, w->node);
            w->node = to.seen.node;
            inode_hold(w->node);
        }
        w->then = rename_again;
        commit_start(w, w->node); /* it is not there for the cluster yet */
        return;
    }
    if (to.seen.node != NULL && commit_busy(w, to.seen.node, rename_go))
        return;
    w->loses = to.seen.node != NULL && (w->rename.flags & RENAME_EXCHANGE) == 0 ? to.seen.node->id : 0;
    rc = set_rename(w, &from, &to);
    hold_exchanged(w, (w->rename.flags & RENAME_EXCHANGE) != 0 ? to.seen.node : NULL);
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    if ((w->cmd.file.flags & FILE_WITH_VALUE) != 0) {
        w->node->committing = true;
        w->node->buffer->creating = w->node->fresh; /* It must not become a file that gets the old name afterwards. */
    }
    w->then = renamed;
    wait_propose(w);
}

void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t parent2, const char *name2, unsigned flags)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *dir = ops_inode(m, parent), *dir2 = ops_inode(m, parent2);
    struct waiting *w;

    if (dir == NULL || dir2 == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (ops_is_echo(m, req)) {
        echo_plan_renamed(m, req, dir, slice_from_str(name), dir2, slice_from_str(name2));
        return;
    }
    if ((flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE)) != 0) {
        fuse_reply_err(req, EINVAL);
        return;
    }
    w = begin(req, parent, name, true, rename_go);
    if (w == NULL)
        return;
    w->rename.flags = flags;
    w->dir2 = dir2;
    inode_hold(dir2);
    if (arena_copy(&w->arena, slice_from_str(name2), &w->name2) < 0)
        wait_fail(w, ENOMEM);
    else
        rename_go(w, 0);
}
