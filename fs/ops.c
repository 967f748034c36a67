/* What the request handlers share, and the small ones: lookup, forget, getattr, readlink, statfs. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/acl.h"
#include "fs/caller.h"
#include "fs/fence.h"
#include "fs/mount.h"
#include "fs/named.h"
#include "fs/walk.h"

bool ops_is_echo(struct mount *m, fuse_req_t req)
{
    return m->echo.pid > 0 && fuse_req_ctx(req)->pid == m->echo.pid;
}

struct inode *ops_inode(struct mount *m, fuse_ino_t id)
{
    return inode_find(&m->inodes, id);
}

struct inode *ops_meant(struct mount *m, fuse_req_t req, fuse_ino_t id)
{
    struct inode *i = inode_find(&m->inodes, id);

    return ops_is_echo(m, req) ? i : heir_of(m, i);
}

bool ops_is_by_path(const struct inode *i)
{
    return i->n_handles == 0 && i->n_listings == 0 && i->type != S_IFIFO; /* the kernel opens a FIFO by itself */
}

static void set_entry(struct inode *i, const struct stat *attr, double keep_s, struct fuse_entry_param *e)
{
    /* No timeouts of entries but those of named.h, and no negative ones: no entry has to be invalidated, ever. */
    *e = (struct fuse_entry_param){.ino = i->id, .generation = 1, .attr = *attr, .attr_timeout = keep_s};
}

static void reply_entry(struct mount *m, fuse_req_t req, struct inode *i, const struct fuse_entry_param *e)
{
    inode_hold(i);
    inode_looked_up(i);
    if (fuse_reply_entry(req, e) < 0)
        inode_forget(&m->inodes, i, 1); /* the asker is gone, and the kernel has not taken it */
    inode_release(&m->inodes, i);
}

void ops_reply_entry(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *attr, double keep_s)
{
    struct fuse_entry_param e;

    set_entry(i, attr, keep_s, &e);
    reply_entry(m, req, i, &e);
}

int ops_name_entry(struct mount *m, struct inode *i, const struct view *v, struct fuse_entry_param *e)
{
    struct stat st;
    int rc = view_stat_seen(m, heir_of(m, i), v, &st);

    if (rc < 0)
        return rc;
    set_entry(i, &st, cached_for(m, i), e);
    e->entry_timeout = named_for(m, i);
    return 0;
}

void ops_reply_create(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *attr, struct fuse_file_info *fi)
{
    struct handle *h = ops_new_handle(m, i, fi->flags, ops_is_echo(m, req));
    struct fuse_entry_param e;

    if (h != NULL && !h->echo && ops_note_opener(h, req) < 0) {
        ops_free_handle(m, h);
        h = NULL;
    }
    if (h == NULL) {
        fuse_reply_err(req, ENOMEM);
        commit_rest(m, heir_of(m, i));
        return;
    }
    if (h->echo && h->writes) { /* a handle of the helper never holds what users wrote back */
        i->n_writers--;
        h->writes = false;
    }
    set_entry(i, attr, 0, &e);
    ops_choose_caching(m, h, fi);
    fi->noflush = h->echo;
    fi->fh = (uint64_t)(uintptr_t)h;
    inode_looked_up(i);
    if (fuse_reply_create(req, &e, fi) < 0) {
        ops_free_handle(m, h);
        inode_forget(&m->inodes, i, 1);
    }
}

struct handle *ops_new_handle(struct mount *m, struct inode *i, int flags, bool echo)
{
    struct handle *h = calloc(1, sizeof(*h));

    if (h == NULL)
        return NULL;
    h->opened = i;
    inode_hold(i);
    i->n_opened++;
    cached_end(m, i);
    if (!echo)
        i = heir_of(m, i);
    h->node = i;
    inode_hold(i);
    i->n_handles += !echo;
    m->n_handles += !echo;
    h->echo = echo;
    list_init(&h->link);
    list_push_back(&i->handles, &h->link);
    h->flags = flags;
    h->writes = (flags & O_ACCMODE) != O_RDONLY;
    h->wrote = h->writes && !echo && ((flags & O_TRUNC) != 0 || i->fresh);
    if (h->writes)
        i->n_writers++;
    return h;
}

void ops_free_handle(struct mount *m, struct handle *h)
{
    struct inode *i = h->node;

    starting_read(m, h);
    m->content_bytes -= h->content_len;
    free(h->content);
    free(h->opener);
    list_remove(&h->link);
    h->opened->n_opened--;
    inode_release(&m->inodes, h->opened);
    i->n_handles -= !h->echo;
    m->n_handles -= !h->echo;
    if (i->n_handles == 0)
        i->shown_ino = 0;
    if (h->writes)
        i->n_writers--;
    fence_closed(m, h);
    kept_written(m, i);
    commit_rest(m, i);
    if (i->n_handles == 0 || !list_empty(&i->locks))
        locks_closed(m, i, i->n_handles == 0 ? NULL : h);
    inode_release(&m->inodes, i);
    free(h);
}

/* Alone in one's own mount nobody is asked for permission. */
static bool checks_modes(const struct mount *m)
{
    return m->opt.allow_other || geteuid() == 0;
}

int ops_note_opener(struct handle *h, fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);

    if (!h->node->fresh)
        return 0;
    h->opener = caller_new(ctx->uid, ctx->gid, ctx->pid);
    return h->opener != NULL ? 0 : -ENOMEM;
}

bool ops_may_adopt(const struct mount *m, const struct inode *i, const struct view *v)
{
    struct stat st;

    view_fill(m, v, &st);
    LIST_FOREACH(it, &i->handles) {
        const struct handle *h = LIST_ITEM(it, struct handle, link);

        if (!h->echo && checks_modes(m) && (h->opener == NULL || !acl_may_open(m, h->opener, &st, h->flags)))
            return false;
    }
    return true;
}

bool ops_may_open(const struct mount *m, fuse_req_t req, const struct view *v, int flags)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    struct caller *c;
    struct stat st;
    bool may;

    if (!checks_modes(m))
        return true;
    view_fill(m, v, &st);
    c = caller_new(ctx->uid, ctx->gid, ctx->pid);
    may = c != NULL && acl_may_open(m, c, &st, flags);
    free(c);
    return may;
}

void ops_owner(struct waiting *w, const struct inode *dir, mode_t mode)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(w->req);
    struct stat st;

    w->make.mode = mode;
    w->make.uid = ctx->uid;
    w->make.gid = ctx->gid;
    /* As on a local disk: a directory with the bit gives its group to what is made in it. */
    if (view_stat(w->m, dir, &st) == 0 && (st.st_mode & S_ISGID) != 0) {
        w->make.gid = st.st_gid;
        if (S_ISDIR(mode))
            w->make.mode |= S_ISGID;
    }
}

/* ---- lookup ---- */

/* confirmed: after a barrier. */
static void reply_name(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name, const struct view *v,
                       bool confirmed)
{
    struct inode *i = nodes_get(m, dir, name, &v->seen);
    struct fuse_entry_param e;
    int rc;

    if (i == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    announce_glimpse(&m->announce, dir, name, &v->seen);
    named_looked_up(m, req, i);
    if (confirmed)
        stale_looked_up(m, req, name, i);
    walk_looked_up(m, req, i, confirmed);
    rc = ops_name_entry(m, i, v, &e);
    if (rc < 0)
        fuse_reply_err(req, errno_of(rc));
    else
        reply_entry(m, req, i, &e);
    inode_release(&m->inodes, i);
}

/* Nothing has the name, or nothing that the mount's user may know of. */
static int absent(const struct mount *m, const struct inode *dir, struct slice name)
{
    struct name_place p;
    int rc = -ENOENT;

    name_place_init(&p);
    if (view_place_of(m, dir, name, &p) == 0)
        rc = rights_absent(m, &p);
    name_place_fini(&p);
    return rc;
}

static void reply_outdated(struct waiting *w, int error)
{
    if (error == 0 && w->inspection.looks_again)
        walk_refuse_lookup(w);
    else
        wait_fail(w, error != 0 ? error : errno_of(absent(w->m, w->dir, w->name)));
}

/* The name may be there in the directory that the path leads to by now. */
static void reply_absent(struct waiting *w)
{
    struct mount *m = w->m;

    announce_glimpse(&m->announce, w->dir, w->name, &(struct seen){0});
    stale_looked_up(m, w->req, w->name, NULL);
    walk_looked_up(m, w->req, NULL, true);
    if (walk_is_outdated(m, w->req, w->dir))
        inspect_call(w, reply_outdated);
    else
        wait_fail(w, errno_of(absent(m, w->dir, w->name)));
}

/* A call that makes the name, such as mkdir(2), fails as a write does without a leader: soon, and with EROFS. */
static void lookup_without_leader(struct waiting *w, int error)
{
    w->for_write = w->inspection.makes_name;
    if (error == 0 && w->for_write)
        error = commit_possible(w->m);
    if (error != 0)
        wait_fail(w, error);
    else
        wait_barrier(w);
}

/* After the barrier: what is not there now was not there when it was asked for. */
static void lookup_again(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct view v;
    int rc = error != 0 ? -error : view_name(m, w->dir, w->name, &v);

    if (rc < 0) {
        wait_fail(w, errno_of(rc));
    } else if (v.seen.type == 0) {
        reply_absent(w);
    } else {
        reply_name(m, w->req, w->dir, w->name, &v, true);
        wait_free(w);
    }
}

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *dir = ops_inode(m, parent);
    struct waiting *w;
    struct view v;
    int rc;

    if (dir == NULL || dir->type != S_IFDIR) {
        fuse_reply_err(req, dir == NULL ? ESTALE : ENOTDIR);
        return;
    }
    if (ops_is_echo(m, req)) {
        echo_plan_lookup(m, req, dir, slice_from_str(name));
        return;
    }
    named_looked_up(m, req, NULL);
    rc = view_name(m, dir, slice_from_str(name), &v);
    if (rc < 0) {
        fuse_reply_err(req, errno_of(rc));
        return;
    }
    if (v.seen.type != 0 && !stale_looks_again(m, req, slice_from_str(name))) {
        reply_name(m, req, dir, slice_from_str(name), &v, false);
        return;
    }
    if (inode_is_dead(&m->inodes, dir) && !walk_is_outdated(m, req, dir)) {
        if (!walk_refuses_again(m, req, dir, slice_from_str(name)))
            fuse_reply_err(req, ENOENT);
        return;
    }
    w = wait_new(m, req, lookup_again);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    if (wait_names(w, dir, name, NULL, NULL) < 0)
        wait_fail(w, ENOMEM);
    else if (v.seen.type == 0 && m->leaderless_since_ms != 0)
        inspect_call(w, lookup_without_leader);
    else
        wait_barrier(w);
}

static void forget_one(struct mount *m, fuse_ino_t id, uint64_t nlookup)
{
    struct inode *i = ops_inode(m, id);

    if (i != NULL)
        inode_forget(&m->inodes, i, nlookup);
}

void ops_forget(fuse_req_t req, fuse_ino_t id, uint64_t nlookup)
{
    forget_one(fuse_req_userdata(req), id, nlookup);
    fuse_reply_none(req);
}

/* ---- small ones ---- */

/* A dead node still has its name there: the kernel takes it away when it is told so. */
double ops_echo_stat(struct mount *m, struct inode *i, struct stat *st)
{
    if (!inode_is_dead(&m->inodes, i) && view_stat(m, heir_of(m, i), st) == 0)
        return cached_for(m, i);
    view_stat_dead(i, true, st);
    return 0;
}

void ops_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);
    struct stat st;
    int rc;

    if (i == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (ops_is_echo(m, req)) {
        double keep_s = ops_echo_stat(m, i, &st);

        fuse_reply_attr(req, &st, keep_s);
        return;
    }
    rc = view_stat(m, i, &st);
    i->asked++;
    /* Until watchers are told, the kernel is to think that it has a name. Not so for those who have it open: they see by the
     * count that a lock file was removed before they got the lock. */
    if (rc == 0 && i->shown != NULL && i->n_handles == 0 && inode_is_dead(&m->inodes, i))
        view_stat_dead(i, true, &st);
    if (rc < 0)
        fuse_reply_err(req, errno_of(rc));
    else
        fuse_reply_attr(req, &st, i->id == id ? cached_for(m, i) : 0); /* the kernel is told of changes by number */
    if (i->n_writers != 0)
        locks_read(m);
}

void ops_readlink(fuse_req_t req, fuse_ino_t id)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_inode(m, id);
    struct slice target;
    struct name_place p;
    struct arena arena;
    char text[4096];
    int rc = -ESTALE;

    arena_init(&arena);
    name_place_init(&p);
    if (i != NULL)
        rc = view_place(m, i, &p);
    if (rc == 0)
        rc = rights_ask(m, &p, AUTH_READ);
    if (rc == 0)
        rc = view_content(m, m->read, &p, &arena, &target);
    if (rc == 0 && (target.len >= sizeof(text) || memchr(target.data, 0, target.len) != NULL))
        rc = -EIO; /* no path that a system call takes */
    if (rc == 0) {
        memcpy(text, target.data, target.len);
        text[target.len] = 0;
        walk_read_link(m, req, i);
        fuse_reply_readlink(req, text);
    } else if (rc == -ENOENT || rc == -ESTALE) {
        walk_repeats(m, req, NULL);
        fuse_reply_err(req, ESTALE);
    } else {
        fuse_reply_err(req, errno_of(rc));
    }
    name_place_fini(&p);
    arena_fini(&arena);
}

void ops_init(void *userdata, struct fuse_conn_info *conn)
{
    conn->want &= ~(unsigned)(FUSE_CAP_SPLICE_READ | FUSE_CAP_SPLICE_WRITE | FUSE_CAP_SPLICE_MOVE | FUSE_CAP_WRITEBACK_CACHE |
                              FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO);
    if (((const struct mount *)userdata)->opt.names_s != 0) /* else the nodes would be looked up again */
        conn->want |= conn->capable & FUSE_CAP_READDIRPLUS;
    conn->want |= conn->capable & FUSE_CAP_ATOMIC_O_TRUNC;
#ifdef FUSE_CAP_DIRECT_IO_ALLOW_MMAP /* with an older libfuse: init_flags.c */
    conn->want |= conn->capable & FUSE_CAP_DIRECT_IO_ALLOW_MMAP;
#endif
    /* Set-user-id bits go with a write or chown by others. The kernel sees to it, unless it is told that this is done here. */
    conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV;
#ifdef FUSE_CAP_HANDLE_KILLPRIV_V2
    conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV_V2;
#endif
}
