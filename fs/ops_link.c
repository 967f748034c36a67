/* Hard links. Each name is a node of its own for the kernel, with the inode number, attributes and content that
 * the names share in the cluster: a change through one is a row of the log for each, so the others follow as they
 * follow another mount's changes. */
#include <errno.h>

#include "fs/echo_local.h"
#include "fs/misplaced.h"
#include "fs/mount.h"
#include "fs/refusal.h"
#include "fs/walk.h"

static void link_go(struct waiting *w, int error);

static void linked(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *file, *i = NULL;
    struct stat st;
    struct view v;

    if (walk_explains(w, error))
        return;
    /* Of a file without a name the error stands: after ESTALE the kernel comes again, with what has the name now. */
    if (misplaced_follows(w, error) && !inode_is_dead(&m->inodes, w->node)) {
        link_go(w, 0);
        return;
    }
    if (error != 0) {
        wait_fail(w, error);
        return;
    }
    file = w->node;
    cached_end(m, file); /* it has one name more */
    if (view_name(m, w->dir, w->name, &v) == 0 && v.seen.type == file->type && v.seen.ino == w->result_ino)
        i = nodes_get(m, w->dir, w->name, &v.seen);
    else /* made, and already gone again */
        i = inode_new(&m->inodes, NULL, w->name, file->type, w->result_ino);
    if (i == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    w->node = i;
    inode_release(&m->inodes, file);
    local_made(w, i);
    if (inode_is_dead(&m->inodes, i) || view_stat(m, i, &st) < 0)
        view_stat_dead(i, true, &st);
    ops_reply_entry(m, w->req, i, &st, 0);
    wait_free(w);
}

static int set_link(struct waiting *w)
{
    struct file_op *f = &w->cmd.file;
    struct name_place from, to;
    int rc;

    name_place_init(&from);
    name_place_init(&to);
    rc = view_place(w->m, w->node, &from);
    if (rc == 0)
        rc = view_place_of(w->m, w->dir, w->name, &to);
    if (rc == 0 && (from.kind != NAME_NODE || to.kind != NAME_NODE || to.key.data[to.key.len - 1] == '/'))
        rc = -EPERM;
    if (rc == 0)
        rc = arena_copy(&w->arena, bytes_slice(&from.key), &f->path);
    if (rc == 0)
        rc = arena_copy(&w->arena, bytes_slice(&to.key), &f->path2);
    name_place_fini(&from);
    name_place_fini(&to);
    w->cmd.kind = COMMAND_FILE_RENAME;
    f->flags = FILE_LINK;
    f->ino = w->node->ino;
    return rc;
}

/* What is not committed yet is, first: the other name is to have it. */
static void link_go(struct waiting *w, int error)
{
    const struct inode *i = w->node;
    int rc = -error;

    behind_first(w, i, NULL);
    if (rc == 0 && (behind_holds_up(w, i, link_go) || walk_holds_up(w, i, link_go)))
        return;
    if (rc == 0 && !inode_is_dead(&w->m->inodes, i) && i->buffer != NULL && i->buffer->dirty) {
        w->then = link_go;
        commit_start(w, w->node);
        return;
    }
    if (rc == 0)
        rc = -refusal_for_move(w->m, w->node);
    if (rc == 0)
        rc = set_link(w);
    if (rc < 0) {
        wait_fail(w, rc == -ESTALE ? ENOENT : errno_of(rc));
        return;
    }
    w->then = linked;
    wait_propose(w);
}

void ops_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t parent, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id), *dir = ops_inode(m, parent);
    struct waiting *w;

    if (i == NULL || dir == NULL || i->type == S_IFDIR || ops_is_echo(m, req)) {
        fuse_reply_err(req, i == NULL || dir == NULL ? ESTALE : EPERM);
        return;
    }
    if (walk_refuses(m, req, ops_inode(m, id)))
        return;
    if (commit_possible(m) != 0) {
        fuse_reply_err(req, EROFS);
        return;
    }
    w = wait_new(m, req, link_go);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    walk_end(w, false);
    if (wait_names(w, dir, name, NULL, NULL) < 0)
        wait_fail(w, ENOMEM);
    else
        link_go(w, 0);
}
