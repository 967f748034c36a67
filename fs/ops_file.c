/* Files: create, open, read, write, flush, fsync, release. docs/mount.md says what a reader and a writer can rely on. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/acl.h"
#include "fs/condition.h"
#include "fs/echo_local.h"
#include "fs/fence.h"
#include "fs/mount.h"
#include "fs/refusal.h"
#include "fs/walk.h"

#define LONG_BYTES (1024u * 1024) /* longer content is read by parts, as it is asked for */

static struct handle *handle_of(const struct fuse_file_info *fi)
{
    return (struct handle *)(uintptr_t)fi->fh;
}

struct waiting *ops_wait_on_handle(fuse_req_t req, const struct fuse_file_info *fi, wait_then then)
{
    struct waiting *w = wait_new(fuse_req_userdata(req), req, then);

    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return NULL;
    }
    w->node = handle_of(fi)->node;
    inode_hold(w->node);
    w->fi = *fi;
    return w;
}

static void touch_buffer(struct buffer *b, bool written)
{
    buffer_touch(b, mount_now_ns(), client_now_ms());
    b->written = b->written || written;
}

void ops_names_changed(struct mount *m, struct inode *dir)
{
    dir->names_ns = mount_now_ns();
    cached_names_changed(m, dir, true);
}

/* ---- opening ---- */

static bool has_content(const struct handle *h)
{
    return h->content != NULL || h->source.main != 0;
}

static uint64_t length_of(const struct handle *h)
{
    return h->source.main != 0 ? h->source_bytes : h->content_len;
}

static void set_content(struct mount *m, struct handle *h, uint8_t *content, size_t len)
{
    m->content_bytes = m->content_bytes - h->content_len + len;
    free(h->content);
    h->content = content;
    h->content_len = len;
    h->source = (struct rev){0, 0};
}

static int copy_content(struct mount *m, struct handle *h, struct slice content)
{
    uint8_t *copy;

    if (m->content_bytes - h->content_len + content.len > CONTENT_MAX_BYTES)
        return -ENFILE;
    copy = malloc(content.len + 1);
    if (copy == NULL)
        return -ENOMEM;
    memcpy(copy, content.data, content.len);
    set_content(m, h, copy, content.len);
    return 0;
}

/* The row of the log that has the newest content of a node. */
static int find_source(const struct mount *m, const struct name_place *p, const struct view *v, struct rev *ret_source)
{
    struct arena arena;
    struct event e;
    int rc;

    arena_init(&arena);
    rc = store_key_version(m->read, bytes_slice(&p->key), v->rev, &arena, &e);
    if (rc == 0)
        *ret_source = e.rev;
    arena_fini(&arena);
    return rc;
}

int ops_load_content(struct mount *m, struct handle *h)
{
    struct slice content;
    struct name_place p;
    struct arena arena;
    struct rev source;
    struct view v;
    int rc;

    arena_init(&arena);
    name_place_init(&p);
    rc = view_place(m, h->node, &p);
    if (rc == 0)
        rc = view_at(m, m->read, &p, &v);
    if (rc == 0 && v.seen.type != S_IFREG)
        rc = -ESTALE;
    if (rc == 0 && (!has_content(h) || h->rev != v.rev)) {
        if (v.size > LONG_BYTES && find_source(m, &p, &v, &source) == 0) {
            set_content(m, h, NULL, 0);
            h->source = source;
            h->source_bytes = v.size;
        } else {
            rc = view_content(m, m->read, &p, &arena, &content);
            if (rc == 0)
                rc = copy_content(m, h, content);
        }
    }
    if (rc == 0) {
        h->rev = v.rev;
        h->grants = m->locks.grants;
        h->eof_seen = false;
    }
    name_place_fini(&p);
    arena_fini(&arena);
    return rc;
}

/* What the node has now stays in the log; an older version may go with a compaction. */
static void save_content(struct mount *m, struct handle *h, struct store_read *old, struct store_read *new)
{
    struct slice content;
    struct name_place p;
    struct arena arena;
    struct view v;

    if (h->source.main == 0)
        return;
    arena_init(&arena);
    name_place_init(&p);
    if ((view_place(m, h->node, &p) < 0 || view_at(m, new, &p, &v) < 0 || v.rev != h->rev) &&
        store_event_part(old, h->source, 0, h->source_bytes, &arena, &content) == 0)
        copy_content(m, h, content);
    name_place_fini(&p);
    arena_fini(&arena);
}

void ops_save_content(struct mount *m, struct store_read *old, struct store_read *new)
{
    for (size_t s = 0; s < m->inodes.size; s++)
        for (const struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next)
            LIST_FOREACH(it, &i->handles)
                save_content(m, LIST_ITEM(it, struct handle, link), old, new);
}

/* With commit=fsync the file may have content that was closed and is not committed. That comes first: the cluster would get an
 * empty file instead. True: later, in again(). */
static bool empties_later(struct waiting *w, const struct inode *i, wait_then again)
{
    if (!w->m->opt.commit_at_fsync || (w->fi.flags & O_TRUNC) == 0 || i->buffer == NULL || (!i->buffer->closed && !i->committing))
        return false;
    w->after = 0;
    behind_first(w, NULL, NULL);
    return behind_wait(w, again);
}

/* written: FLUSH commits it, as what is not followed by writes through the same handle. */
static int truncate_at_open(const struct waiting *w, struct inode *i, bool written)
{
    struct buffer *b;
    int rc = -admit_change(w->m, w->req, i, NULL);

    if (rc == 0)
        rc = condition_check(w->m, i); /* If nothing is written, no close() waits for the commit. */
    if (rc == 0)
        rc = commit_buffer(w->m, i, true, &b);
    if (rc == 0) {
        buffer_clear(b);
        touch_buffer(b, written);
        changer_note_name(&b->by, w->req);
        admit_changed(w->m, w->req, i, NULL, 0);
    }
    return rc;
}

/* O_RDONLY | O_TRUNC empties the file on Linux: committed before the reader gets his handle, who then finds nothing. The
 * truncation of a log is committed at once too. */
static bool truncates_alone(const struct waiting *w, const struct inode *i)
{
    return (w->fi.flags & O_TRUNC) != 0 &&
           ((w->fi.flags & O_ACCMODE) == O_RDONLY || (w->fi.flags & O_APPEND) != 0 || admit_is_log(i));
}

static void truncated_alone(struct waiting *w, int error)
{
    w->then = w->open.go;
    w->then(w, refusal_for_truncation(w->m, heir_of(w->m, w->node), NULL, error));
}

static void truncate_alone(struct waiting *w, struct inode *i, wait_then then)
{
    int rc = truncate_at_open(w, i, true);

    w->fi.flags &= ~O_TRUNC;
    w->open.go = then;
    w->then = truncated_alone;
    if (rc < 0)
        wait_fail(w, errno_of(rc));
    else
        commit_start(w, i);
}

/* The node as it is now, for a handle with those flags. */
static int prepare(const struct waiting *w, struct handle *h)
{
    if (!h->writes)
        return h->node->buffer == NULL ? ops_load_content(w->m, h) : 0;
    return (w->fi.flags & O_TRUNC) != 0 ? truncate_at_open(w, h->node, false) : 0;
}

/* Whether somebody can map the pages that a handle shares, for writing. */
static bool is_mapped_beside(const struct handle *h)
{
    LIST_FOREACH(it, &h->node->handles) {
        const struct handle *other = LIST_ITEM(it, struct handle, link);

        if (other->opened == h->opened && !other->echo && (other->flags & O_ACCMODE) == O_RDWR)
            return true;
    }
    return false;
}

void ops_choose_caching(const struct mount *m, struct handle *h, struct fuse_file_info *fi)
{
    h->paged = !m->init.may_map && !h->echo && (h->flags & O_ACCMODE) != O_RDONLY && is_mapped_beside(h);
    fi->direct_io = !h->paged;
}

static void set_caching(const struct mount *m, struct handle *h, struct fuse_file_info *fi)
{
    ops_choose_caching(m, h, fi);
    fi->keep_cache = 0;
    fi->fh = (uint64_t)(uintptr_t)h;
}

/* A dead node for whom holds it: with the content that it had, or what was written to it since. */
static int prepare_dead(struct mount *m, struct handle *h)
{
    const bool truncates = (h->flags & O_TRUNC) != 0;
    struct inode *i = h->node;
    struct slice content;
    struct arena arena;
    int rc = 0;

    arena_init(&arena);
    if (i->buffer == NULL)
        rc = kept_content(m->read, i, &arena, &content);
    if (rc == 0 && i->buffer == NULL && (h->writes || truncates)) {
        rc = buffer_new(&m->buffers, content, &i->buffer);
    } else if (rc == 0 && i->buffer == NULL) {
        rc = copy_content(m, h, content);
        h->rev = i->kept_rev;
    }
    if (rc == 0 && truncates) {
        rc = buffer_truncate(i->buffer, 0, m->opt.max_file_bytes);
        touch_buffer(i->buffer, true);
    }
    arena_fini(&arena);
    return rc;
}

/* Users write to a file and remove it: who had it open before reads what was written. */
static void renew_dead(struct mount *m, struct handle *h)
{
    struct inode *i = h->node;
    struct slice content;
    struct arena arena;

    if (h->rev >= i->kept_rev)
        return;
    arena_init(&arena);
    if (kept_content(m->read, i, &arena, &content) == 0 && copy_content(m, h, content) == 0)
        h->rev = i->kept_rev;
    arena_fini(&arena);
}

static void open_go(struct waiting *w, int error);

static void open_committed(struct waiting *w, int error)
{
    (void)error; /* of others, who are told */
    w->open.waited = true;
    open_go(w, 0);
}

/* A reader must see what another node has committed before. While a commit of this mount is under way, the mount does not know
 * which of the two came first, so the buffer shows the result only when that commit has ended. */
static bool shows_both_later(struct waiting *w, struct inode *i)
{
    const struct buffer *b = i->buffer;

    return (w->fi.flags & O_ACCMODE) != O_WRONLY && !w->m->opt.local_reads && !w->open.waited && b != NULL &&
           (commit_is_contended(i) || (b->overtaken && (b->appended_sent != 0 || i->fresh))) &&
           commit_busy(w, i, open_committed);
}

static void open_inherited(struct waiting *w, int error)
{
    (void)error; /* The writer is told. */
    open_go(w, 0);
}

/* What is being committed under a name that is gone passes to another name afterwards. It must not follow newer writes there. */
static bool inherits_later(struct waiting *w)
{
    struct inode *former = heir_awaited(w->m, w->node);

    return former != NULL && commit_busy(w, former, open_inherited);
}

static void open_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct handle *h;
    int rc;

    if (w->open.again) {
        struct inode *i = heir_of(m, w->node);

        inode_hold(i);
        inode_release(&m->inodes, w->node);
        w->node = i;
        w->open.held = inode_is_dead(&m->inodes, i);
    }
    if (error == 0 && inode_is_dead(&m->inodes, w->node) && !w->open.held) {
        walk_repeats(m, w->req, w->node);
        error = ESTALE;
    }
    if (error == 0 && walk_holds_up(w, w->node, open_go))
        return;
    if (error == 0 && w->for_write)
        error = commit_possible(m);
    if (error == 0 && (w->fi.flags & O_ACCMODE) == O_RDONLY && (w->fi.flags & O_TRUNC) != 0)
        error = errno_of(rights_ask_node(m, w->node, AUTH_WRITE));
    if (error != 0) {
        wait_fail(w, error == ETIMEDOUT && w->for_write && m->leaderless_since_ms != 0 ? EROFS : error);
        return;
    }
    if (!w->open.held && (inherits_later(w) || empties_later(w, heir_of(m, w->node), open_go)))
        return;
    if (!w->open.held && truncates_alone(w, heir_of(m, w->node))) {
        truncate_alone(w, heir_of(m, w->node), open_go);
        return;
    }
    if (!starting_may_open(w, open_go) || (!w->open.held && shows_both_later(w, heir_of(m, w->node))))
        return;
    h = ops_new_handle(m, w->node, w->fi.flags, false);
    if (h == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    rc = ops_note_opener(h, w->req);
    if (rc == 0)
        rc = rights_ask_handle(m, h);
    if (rc == 0)
        rc = w->open.held ? prepare_dead(m, h) : prepare(w, h);
    if (rc < 0) {
        ops_free_handle(m, h);
        wait_fail(w, rc == -ENOENT ? ESTALE : errno_of(rc));
        return;
    }
    starting_opened(m, h);
    set_caching(m, h, &w->fi);
    if (fuse_reply_open(w->req, &w->fi) < 0)
        ops_free_handle(m, h);
    wait_free(w);
}

static void open_echo(struct mount *m, fuse_req_t req, struct inode *i, struct fuse_file_info *fi)
{
    struct handle *h = ops_new_handle(m, i, O_RDONLY, true);

    if (h == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    fi->fh = (uint64_t)(uintptr_t)h;
    fi->keep_cache = 1; /* nothing of users' is to be thrown out for its sake, and nothing of the helper's to be kept */
    fi->direct_io = 1;
    fi->noflush = 1;
    if (fuse_reply_open(req, fi) < 0)
        ops_free_handle(m, h);
}

void ops_open(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_inode(m, id);
    struct waiting *w;
    bool confirmed;

    if (i == NULL || (ops_is_echo(m, req) && i->shown == NULL && inode_is_dead(&m->inodes, i))) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (ops_is_echo(m, req)) {
        open_echo(m, req, i, fi);
        return;
    }
    w = wait_new(m, req, open_go);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    w->fi = *fi;
    w->for_write = (fi->flags & O_ACCMODE) != O_RDONLY || (fi->flags & O_TRUNC) != 0;
    w->open.again = stale_opened_again(m, req, i, &confirmed);
    walk_end(w, true);
    if (w->open.again)
        w->walk = NULL;
    if (confirmed)
        open_go(w, 0);
    else
        wait_barrier(w);
}

/* ---- creating ---- */

static void create_go(struct waiting *w, int error);

static void open_existing(struct waiting *w, const struct view *v)
{
    struct mount *m = w->m;
    struct inode *i, *file;
    struct stat st;
    int rc = 0;

    if (!ops_may_open(m, w->req, v, w->fi.flags)) {
        wait_fail(w, EACCES);
        return;
    }
    i = nodes_get(m, w->dir, w->name, &v->seen);
    if (i == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    if (w->node != NULL)
        inode_release(&m->inodes, w->node);
    w->node = i;
    file = heir_of(m, i);
    if (empties_later(w, file, create_go))
        return;
    if (truncates_alone(w, file)) {
        truncate_alone(w, file, create_go);
        return;
    }
    if ((w->fi.flags & O_TRUNC) != 0)
        rc = truncate_at_open(w, file, false);
    if (rc == 0)
        rc = view_stat(m, file, &st);
    if (rc < 0) {
        commit_rest(m, file);
        wait_fail(w, errno_of(rc));
        return;
    }
    local_shown(m, w->dir, w->name, i);
    ops_reply_create(m, w->req, i, &st, &w->fi);
    wait_free(w);
}

/* Not told to the cluster before it is written, flushed or closed: nobody is to see it empty. */
static void create_fresh(struct waiting *w)
{
    struct mount *m = w->m;
    struct inode *i = inode_child(&m->inodes, w->dir, w->name);
    struct stat st;

    if (i != NULL) { /* of something that has gone */
        inode_hold(i);
        nodes_detach(m, i);
        inode_release(&m->inodes, i);
    }
    i = inode_new(&m->inodes, w->dir, w->name, S_IFREG, w->make.ino);
    if (i == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    w->node = i;
    if (buffer_new(&m->buffers, slice_make(NULL, 0), &i->buffer) < 0) {
        inode_detach(&m->inodes, i);
        wait_fail(w, ENOSPC);
        return;
    }
    i->fresh = true;
    i->buffer->attrs = (struct attrs){.has = ATTR_MODE | ATTR_UID | ATTR_GID, .mode = w->make.mode & 07777, .uid = w->make.uid,
                                      .gid = w->make.gid};
    touch_buffer(i->buffer, false);
    i->buffer->untouched = (w->fi.flags & O_TRUNC) == 0 || (w->fi.flags & O_APPEND) != 0;
    if (!i->buffer->untouched) /* it replaces all that another node may have written meanwhile */
        spans_add(&i->buffer->written_at, 0, SPANS_TO_END);
    changer_note_name(&i->buffer->by, w->req);
    admit_changed(m, w->req, i, NULL, 0);
    ops_names_changed(m, w->dir);
    if (acl_inherit(m, w->dir, i->buffer) < 0 || view_stat(m, i, &st) < 0) {
        nodes_detach(m, i);
        commit_rest(m, i);
        wait_fail(w, EIO);
        return;
    }
    local_shown(m, w->dir, w->name, i);
    ops_reply_create(m, w->req, i, &st, &w->fi);
    wait_free(w);
}

static int create_exclusive(struct waiting *w)
{
    struct file_op *f = &w->cmd.file;
    struct name_place p;
    int rc;

    name_place_init(&p);
    rc = view_place_of(w->m, w->dir, w->name, &p);
    if (rc == 0 && p.kind != NAME_NODE)
        rc = -EINVAL;
    if (rc == 0)
        rc = arena_copy(&w->arena, bytes_slice(&p.key), &f->path);
    name_place_fini(&p);
    if (rc < 0)
        return rc;
    w->cmd.kind = COMMAND_FILE_WRITE;
    f->flags = FILE_CREATE | FILE_EXCLUSIVE;
    f->attrs = (struct attrs){.has = ATTR_MODE | ATTR_UID | ATTR_GID | ATTR_INO, .mode = S_IFREG | (w->make.mode & 07777),
                              .uid = w->make.uid, .gid = w->make.gid, .ino = w->make.ino};
    w->make.go = create_go;
    w->then = ops_made;
    behind_first(w, NULL, NULL);
    wait_propose(w);
    return 0;
}

/* The cluster would refuse it when it is closed, which shells do not look at. */
static int ask_rights(const struct waiting *w, bool exists)
{
    struct name_place p;
    int rc;

    name_place_init(&p);
    rc = view_place_of(w->m, w->dir, w->name, &p);
    if (rc == 0 && !w->make.closed)
        rc = rights_open(w->m, &p, w->fi.flags);
    if (rc == 0 && !exists)
        rc = rights_ask(w->m, &p, AUTH_WRITE);
    name_place_fini(&p);
    return rc;
}

/* Returns the error with which the creation of a file has to fail, or 0. A condition on its name cannot be met by a new file. */
static int admit_creation(struct waiting *w)
{
    struct mount *m = w->m;
    struct condition *condition = NULL;
    struct name_place p;
    int error = fence_is_lost(m, fence_of_caller(m, w->req)) ? EIO : admit_content(m);

    if (error == 0)
        error = refusal_for_order(w, NULL);
    if (error != 0 || m->conditions == NULL)
        return error;
    name_place_init(&p);
    if (view_place_of(m, w->dir, w->name, &p) == 0)
        condition = condition_of_key(m, bytes_slice(&p.key));
    name_place_fini(&p);
    if (condition == NULL)
        return 0;
    condition->failed = true;
    condition_reported(m, condition, true);
    return ESTALE;
}

/* With a number for the node, or coming back here when there is one. */
static void create_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct view v;
    int rc;

    if (error == 0)
        error = commit_possible(m);
    if (error != 0) {
        wait_fail(w, error);
        return;
    }
    if (walk_holds_up(w, NULL, create_go))
        return;
    rc = view_name(m, w->dir, w->name, &v);
    if (rc == 0 && inode_is_dead(&m->inodes, w->dir))
        rc = -ENOENT;
    if (rc == 0)
        rc = ask_rights(w, v.seen.type != 0);
    if (rc == 0 && v.seen.type != 0) { /* somebody was quicker */
        if ((w->fi.flags & O_EXCL) != 0 || w->make.closed)
            rc = -EEXIST;
        else if (v.seen.type != S_IFREG)
            rc = v.seen.type == S_IFDIR ? -EISDIR : -ESTALE;
        else {
            open_existing(w, &v);
            return;
        }
    }
    if (rc == 0 && (root_wait(w) || (w->make.ino == 0 && wait_ino(w, &w->make.ino) < 0)))
        return;
    if (rc == 0)
        rc = -admit_creation(w);
    if (rc == 0 && ((w->fi.flags & O_EXCL) != 0 || w->make.closed))
        rc = create_exclusive(w);
    else if (rc == 0)
        create_fresh(w);
    if (rc < 0)
        wait_fail(w, errno_of(rc));
}

void ops_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *dir = ops_inode(m, parent);
    struct name_place p;
    struct waiting *w;
    int rc;

    if (dir == NULL) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    if (ops_is_echo(m, req)) {
        echo_plan_made(m, req, dir, slice_from_str(name), fi);
        return;
    }
    if (walk_refuses(m, req, dir))
        return;
    name_place_init(&p);
    rc = view_place_of(m, dir, slice_from_str(name), &p);
    /* %: and the pieces of long names are directories, and there when something needs them. */
    if (rc == 0 && (p.kind == NAME_PIECE || p.kind == NAME_BARE ||
                    (p.kind == NAME_NODE && p.key.data[p.key.len - 1] == '/')))
        rc = -EINVAL;
    name_place_fini(&p);
    w = rc == 0 ? wait_new(m, req, create_go) : NULL;
    if (w == NULL) {
        fuse_reply_err(req, rc == -ESTALE ? ENOENT : rc < 0 ? errno_of(rc) : ENOMEM);
        return;
    }
    if (fi != NULL)
        w->fi = *fi;
    else
        w->make.closed = true;
    ops_owner(w, dir, acl_new_mode(m, req, dir, mode));
    w->again = create_go;
    walk_end(w, false);
    if (wait_names(w, dir, name, NULL, NULL) < 0)
        wait_fail(w, ENOMEM);
    else
        create_go(w, 0);
}

/* ---- reading ---- */

/* Only read(2) and its like name an owner of locks. Else the kernel fills a page. */
static bool is_read(const struct fuse_file_info *fi)
{
    return fi->lock_owner != 0;
}

/* The kernel's pages of the file, which all mappings share, are filled by whoever touches them first, with the handle that
 * he has. An answer that ends before the newest content does would make the kernel cut the file short for everybody. */
static bool reads_for_others(struct mount *m, const struct handle *h, size_t size, off_t off, const struct fuse_file_info *fi)
{
    struct stat st;

    return !is_read(fi) && (uint64_t)off + size > length_of(h) && !inode_is_dead(&m->inodes, h->node) &&
           view_stat(m, h->node, &st) == 0 && (uint64_t)st.st_size > length_of(h);
}

static void reply_part(fuse_req_t req, struct slice content, size_t size, off_t off)
{
    size_t at = (uint64_t)off < content.len ? (size_t)off : content.len;
    size_t len = content.len - at < size ? content.len - at : size;

    fuse_reply_buf(req, (const char *)content.data + at, len);
}

static void reply_source(struct mount *m, fuse_req_t req, struct rev source, size_t size, off_t off)
{
    struct slice part;
    struct arena arena;
    int rc;

    arena_init(&arena);
    rc = store_event_part(m->read, source, (uint64_t)off, size, &arena, &part);
    if (rc < 0)
        fuse_reply_err(req, rc == -ENOENT ? ESTALE : errno_of(rc));
    else
        fuse_reply_buf(req, (const char *)part.data, part.len);
    arena_fini(&arena);
}

/* Of a handle that writes: what is newest, its own writes included. */
static void read_live(struct mount *m, fuse_req_t req, struct inode *i, size_t size, off_t off)
{
    struct rev source = {0, 0};
    struct slice content;
    struct name_place p;
    struct arena arena;
    struct buffer *b;
    struct view v;
    int rc;

    if (i->buffer != NULL) {
        rc = commit_buffer(m, i, false, &b);
        if (rc < 0)
            fuse_reply_err(req, errno_of(rc));
        else
            reply_part(req, buffer_content(b), size, off);
        return;
    }
    arena_init(&arena);
    name_place_init(&p);
    rc = view_place(m, i, &p);
    if (rc == 0)
        rc = view_at(m, m->read, &p, &v);
    if (rc == 0 && (v.size <= LONG_BYTES || find_source(m, &p, &v, &source) < 0))
        rc = view_content(m, m->read, &p, &arena, &content);
    if (rc < 0)
        fuse_reply_err(req, rc == -ENOENT ? ESTALE : errno_of(rc));
    else if (source.main != 0)
        reply_source(m, req, source, size, off);
    else
        reply_part(req, content, size, off);
    name_place_fini(&p);
    arena_fini(&arena);
}

/* Back at the start, a reader that has had all of the content wants what is there now. So does one that was told the attributes
 * meanwhile: tail goes back when the file has become shorter. Others, as unzip, which reads the end first, still look at one
 * version. */
static bool begins_again(const struct handle *h, off_t off, const struct fuse_file_info *fi)
{
    return off == 0 && h->read_to != 0 && is_read(fi) &&
           ((h->read_all && h->read_to == length_of(h)) || h->asked != h->node->asked);
}

static void note_read(struct handle *h, size_t size, uint64_t off, const struct fuse_file_info *fi)
{
    const uint64_t left = off < length_of(h) ? length_of(h) - off : 0;

    if (!is_read(fi))
        return;
    h->read_all = off == 0 || (h->read_all && off == h->read_to);
    h->read_to = off + (size < left ? size : left);
    h->asked = h->node->asked;
}

static void read_handle(struct mount *m, fuse_req_t req, size_t size, off_t off, const struct fuse_file_info *fi)
{
    struct handle *h = handle_of(fi);
    struct inode *i = h->node;
    int rc = 0;

    if (h->writes || i->buffer != NULL || reads_for_others(m, h, size, off, fi)) {
        read_live(m, req, i, size, off);
        return;
    }
    /* At its end, after a write through this mount, and when it has got a lock, a reader moves on to what is newest. */
    if (!has_content(h) || h->eof_seen || begins_again(h, off, fi) || i->own_rev > h->rev ||
        locks_granted_since(m, h->grants, fi->lock_owner, fuse_req_ctx(req)->pid)) {
        if (inode_is_dead(&m->inodes, i))
            renew_dead(m, h);
        else
            rc = ops_load_content(m, h);
    }
    if (rc < 0 && !has_content(h)) {
        fuse_reply_err(req, errno_of(rc));
        return;
    }
    if ((uint64_t)off >= length_of(h))
        h->eof_seen = true;
    note_read(h, size, (uint64_t)off, fi);
    if (h->source.main != 0)
        reply_source(m, req, h->source, size, off);
    else
        reply_part(req, slice_make(h->content, h->content_len), size, off);
}

/* Returns how many of the bytes that are asked for have their final offset. A reader such as tail -f that got lines before their
 * commit would miss the lines of other nodes that are committed before them, and would then read its own again. */
static size_t placed_size(const struct mount *m, const struct inode *i, size_t size, off_t off)
{
    const struct buffer *b = i->buffer;
    size_t placed;

    if (!admit_pins_appends(m, i, (uint64_t)off + size) || (uint64_t)off >= b->size)
        return size;
    placed = buffer_placed_bytes(b);
    return (uint64_t)off < placed ? placed - (size_t)off : 0;
}

/* All that was appended before the read began has been committed, unless there is an error. */
static void read_placed(struct waiting *w, int error)
{
    struct mount *m = w->m;
    const size_t placed = placed_size(m, handle_of(&w->fi)->node, w->read.size, w->read.offset);
    const size_t size = is_read(&w->fi) ? placed : w->read.size; /* After a short page the kernel would cut the file. */

    if (fence_hides_content(m, handle_of(&w->fi)->node) ||
        (size == 0 && (error == ETIMEDOUT || error == EROFS) && !m->opt.stale_without_quorum && !m->opt.local_reads)) {
        wait_fail(w, ETIMEDOUT);
        return;
    }
    if (error != 0 && size < w->read.size)
        handle_of(&w->fi)->node->buffer->withheld = true;
    read_handle(m, w->req, size, w->read.offset, &w->fi);
    wait_free(w);
}

void ops_read(fuse_req_t req, fuse_ino_t id, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct handle *h = handle_of(fi);
    struct waiting *w;
    int rc;

    starting_read(m, h);
    rc = rights_ask_handle(m, h);
    if (rc == 0 && placed_size(m, h->node, size, off) == size && !fence_hides_content(m, h->node)) {
        read_handle(m, req, size, off, fi);
        return;
    }
    if (rc < 0) {
        fuse_reply_err(req, errno_of(rc));
        return;
    }
    w = ops_wait_on_handle(req, fi, read_placed);
    if (w == NULL)
        return;
    w->read.size = size;
    w->read.offset = off;
    if (commit_possible(m) != 0)
        read_placed(w, EROFS);
    else
        commit_start(w, w->node);
}

/* ---- writing ---- */

/* How long the file may get. More than one command takes needs a cluster whose members all know of it. */
static size_t max_bytes(const struct mount *m, uint64_t end)
{
    struct store_meta meta;

    if (end <= FILE_MAX_BYTES || m->opt.max_file_bytes <= FILE_MAX_BYTES ||
        (store_read_meta(m->read, &meta) == 0 && meta.cluster_version >= VERSION_0_3))
        return m->opt.max_file_bytes;
    return FILE_MAX_BYTES;
}

/* A write by an unprivileged process clears the set-user-id and set-group-id bits. The kernel does this itself only for writes to
 * the page cache. */
static void take_privileges(const struct mount *m, struct inode *i)
{
    struct buffer *b = i->buffer;
    struct stat st;

    if ((b->written && (b->attrs.has & ATTR_MODE) == 0) || view_stat(m, i, &st) < 0 || (st.st_mode & (S_ISUID | S_ISGID)) == 0)
        return;
    b->attrs.has |= ATTR_MODE;
    b->attrs.mode = st.st_mode & 07777 & ~(unsigned)(S_ISUID | ((st.st_mode & S_IXGRP) != 0 ? S_ISGID : 0));
}

/* A file whose new content cannot be written keeps its old content: the truncation at open is not committed by itself. */
static void refuse_write(fuse_req_t req, struct inode *i, int error)
{
    struct buffer *b = i->buffer;

    if (b != NULL && !b->dirty && !i->committing)
        commit_drop_buffer(i); /* nothing was written: it would hide what others commit */
    else if (b != NULL && !b->written && !i->fresh && !i->committing && b->written_at.all && b->doubt.number.sequence == 0)
        b->unwanted = true;
    fuse_reply_err(req, error);
}

static void write_handle(fuse_req_t req, const char *data, size_t size, off_t off, const struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct handle *h = handle_of(fi);
    struct inode *i = h->node;
    /* As the kernel has it now: fcntl(2) sets and clears O_APPEND. A page of a mapping has its place. */
    const bool appends = (fi->flags & O_APPEND) != 0 && !fi->writepage;
    struct buffer *b;
    bool first;
    int rc;

    if (h->echo) { /* it has been written already */
        fuse_reply_write(req, size);
        return;
    }
    if (!h->writes) {
        fuse_reply_err(req, EBADF);
        return;
    }
    rc = -admit_change(m, req, i, h);
    if (rc == 0)
        rc = rights_ask_handle(m, h);
    if (rc == 0 && !inode_is_dead(&m->inodes, i) && (i->buffer == NULL || !i->buffer->written || i->refusal != NULL))
        rc = -admit_content(m);
    if (rc < 0) {
        refuse_write(req, i, errno_of(rc));
        return;
    }
    rc = appends ? commit_append_buffer(m, i, &b) : commit_buffer(m, i, false, &b);
    if (rc == 0 && appends)
        rc = buffer_append(b, slice_make(data, size), max_bytes(m, b->size + size));
    else if (rc == 0)
        rc = buffer_write(b, (uint64_t)off, slice_make(data, size), max_bytes(m, (uint64_t)off + size));
    if (rc < 0) {
        refuse_write(req, i, errno_of(rc));
        return;
    }
    cached_pages_end(m, i, h->opened);
    if (m->takes_privileges)
        take_privileges(m, i);
    first = !b->written && !fi->writepage;
    touch_buffer(b, true);
    changer_note(&b->by, req);
    admit_changed(m, req, i, h, appends ? size : 0);
    if (appends)
        commit_soon(m, i);
    if (first)
        xattr_reply_write(req, i, size);
    else
        fuse_reply_write(req, size);
}

static void write_placed(struct waiting *w, int error)
{
    const struct inspection *write = &w->inspection;
    const struct handle *h = handle_of(&w->fi);

    w->m->takes_privileges = write->takes_privileges;
    if (error != 0 && !inode_is_dead(&w->m->inodes, h->node))
        fuse_reply_err(w->req, error);
    else
        write_handle(w->req, write->data, write->size, (off_t)write->at, &w->fi);
    wait_free(w);
}

void ops_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    const struct handle *h = handle_of(fi);
    struct waiting *w;

    if (!h->writes || (fi->flags & O_APPEND) != 0 || fi->writepage || !admit_pins_appends(m, h->node, (uint64_t)off + size)) {
        write_handle(req, data, size, off, fi);
        return;
    }
    w = ops_wait_on_handle(req, fi, write_placed);
    if (w == NULL)
        return;
    w->inspection = (struct inspection){
        .data = arena_take(&w->arena, size), .size = size, .at = (uint64_t)off, .takes_privileges = m->takes_privileges};
    if (w->inspection.data == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    memcpy(w->inspection.data, data, size);
    commit_start(w, w->node);
}

static void flushed(struct waiting *w, int error)
{
    struct handle *h = handle_of(&w->fi);

    /* The caller will release its lock next, and another attempt would change the file under that of the next holder. */
    if (error != 0 && h->node->buffer != NULL && buffer_fence_lease(h->node->buffer) != 0)
        commit_discard(w->m, h->node, error);
    wait_fail(w, refusal_for_commit(w->m, h->node, h, error, false));
}

static void synced(struct waiting *w, int error)
{
    struct handle *h = handle_of(&w->fi);

    wait_fail(w, refusal_for_commit(w->m, h->node, h, error, true));
}

static void commit_and_reply(fuse_req_t req, const struct fuse_file_info *fi, wait_then then)
{
    struct waiting *w = ops_wait_on_handle(req, fi, then);

    if (w != NULL)
        commit_start(w, w->node);
}

/* A file that was only truncated at open is not committed here: shells duplicate and close a descriptor first. */
void ops_flush(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct handle *h = handle_of(fi);
    struct inode *i = h->node;
    /* fcntl: any close of the file ends the process's locks */
    const struct lock_op locks = {.ino = i->ino, .owner = fi->lock_owner, .kind = LOCK_POSIX, .end = UINT64_MAX};
    const bool unlocks = !h->echo && locks_marked(i, fi->lock_owner, LOCK_POSIX);
    const int loss = h->echo ? 0 : fence_unlocked(m, &locks);

    if (unlocks && h->error == 0 && loss == 0) {
        ops_lock_release(m, req, i, fi->lock_owner, LOCK_POSIX);
        return;
    }
    if (unlocks)
        ops_lock_release(m, NULL, i, fi->lock_owner, LOCK_POSIX);
    if (loss != 0 || (h->writes && i->lock_lost))
        fuse_reply_err(req, refusal_for_commit(m, i, h, loss != 0 ? loss : EIO, false));
    else if (h->echo || !h->writes)
        fuse_reply_err(req, 0);
    else if (i->buffer == NULL || !i->buffer->dirty || !i->buffer->written || behind_close(m, i))
        fuse_reply_err(req, refusal_for_commit(m, i, h, 0, false));
    else
        commit_and_reply(req, fi, flushed);
}

void ops_fsync(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct handle *h = handle_of(fi);

    if (h->echo)
        fuse_reply_err(req, 0);
    else if (h->writes && h->node->lock_lost)
        fuse_reply_err(req, refusal_for_commit(m, h->node, h, EIO, true));
    else
        commit_and_reply(req, fi, synced); /* what anybody wrote: also through a descriptor that only reads */
}

void ops_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    struct handle *h = handle_of(fi);
    struct inode *i = h->node;
    bool writes = h->writes;

    inode_hold(i);
    ops_free_handle(m, h);
    if (writes)
        commit_quietly(m, i);
    inode_release(&m->inodes, i);
    fuse_reply_err(req, 0);
}
