/* .quorumfs/history/PATH/N: the revisions of a file. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/acl.h"
#include "fs/mount.h"
#include "fs/virtual_access.h"

/* ---- places ---- */

static const struct virtual_kind *kind_history_tree(void);
static const struct virtual_kind *kind_versions(void);

/* The place of a node below history/, and of what is its own: for a revision that of the file. */
static int history_place(struct mount *m, const struct inode *i, struct name_place *p)
{
    const struct inode *top = i;

    if (!S_ISDIR(i->kind->mode))
        i = i->parent;
    for (top = i; top != NULL && top->kind != virtual_kind_history();)
        top = top->parent;
    return i == NULL || top == NULL ? -ESTALE : view_place_below(m, top, i, p);
}

static int history_lookup(struct mount *m, const struct inode *dir, struct slice name, const struct virtual_kind **ret_kind,
                          int64_t *ret_number)
{
    const struct view_source ever = {.r = m->read, .ever = true};
    struct name_place p;
    mode_t type;
    int rc;

    name_place_init(&p);
    rc = history_place(m, dir, &p);
    rc = virtual_look_below(m, rc, &ever, &p, name, &type);
    if (rc < 0)
        return rc;
    *ret_kind = type == S_IFDIR ? kind_history_tree() : kind_versions();
    *ret_number = 0;
    return 0;
}

/* ---- what a local user may see of it ---- */

/* The revisions at which the rows of a key could be seen, from its newest row backwards. */
struct lifetimes {
    const struct closures *closures;
    int64_t oldest; /* that has not been compacted */
    int64_t until;  /* the last revision of the next row */
    bool any;       /* of the rows was seen */
};

static struct lifetimes lifetimes_of(const struct mount *m, const struct closures *closures)
{
    return (struct lifetimes){.closures = closures, .oldest = store_read_compacted(m->read),
                              .until = store_read_revision(m->read)};
}

/* A version could be seen until the next row replaced it. A removal could be seen when it took place. */
static bool was_open_for(struct lifetimes *l, const struct event *e)
{
    const int64_t from = e->kind == EVENT_DELETE ? e->rev.main - 1 : e->rev.main;
    const int64_t to = e->kind == EVENT_DELETE ? from : l->until;

    l->until = e->rev.main - 1;
    return closures_leave_open(l->closures, from > l->oldest ? from : l->oldest, to > l->oldest ? to : l->oldest);
}

static int find_open_row(void *ctx, const struct event *e)
{
    struct lifetimes *l = ctx;

    l->any = was_open_for(l, e);
    return l->any;
}

/* The key of %:value is also the directory that the file is in. */
static int closures_of_file(struct mount *m, const struct fuse_ctx *by, const struct name_place *p, struct closures *ret_closures)
{
    return closures_find(m, by, bytes_slice(&p->key), p->kind == NAME_VALUE ? MAY_SEARCH : 0, ret_closures);
}

/* A name is shown if it exists now, or existed while its directory was open. It is not known when a removed directory existed, so
 * its name is shown only if the directory above was never closed. Returns -ENOENT for a name that is not shown. */
static int ask_name(struct mount *m, const struct closures *closures, const struct name_place *p, bool is_dir)
{
    struct lifetimes l = lifetimes_of(m, closures);
    struct view now;
    int rc;

    if (closures->n == 0)
        return 0;
    rc = view_at(m, m->read, p, &now);
    if (rc == 0 && now.seen.type == 0 && !is_dir)
        rc = store_key_history(m->read, bytes_slice(&p->key), VIRTUAL_HISTORY_MAX, find_open_row, &l);
    return rc < 0 ? rc : now.seen.type != 0 || l.any ? 0 : -ENOENT;
}

static int history_shows(struct mount *m, const struct fuse_ctx *by, const struct inode *i)
{
    struct closures closures = {0};
    struct name_place p;
    int rc;

    name_place_init(&p);
    rc = history_place(m, i, &p);
    if (rc == 0)
        rc = closures_of_file(m, by, &p, &closures);
    if (rc == 0)
        rc = ask_name(m, &closures, &p, i->kind == kind_history_tree());
    closures_fini(&closures);
    name_place_fini(&p);
    return rc;
}

static int version_shows(struct mount *m, const struct fuse_ctx *by, const struct inode *i)
{
    struct closures closures = {0};
    struct lifetimes l = lifetimes_of(m, &closures);
    struct event e, *later = NULL;
    struct name_place p;
    uint16_t status = STATUS_OK;
    size_t n_later = 0;
    bool more;
    int rc;

    name_place_init(&p);
    rc = history_place(m, i, &p);
    if (rc == 0)
        rc = closures_of_file(m, by, &p, &closures);
    if (rc == 0 && closures.n != 0) {
        rc = store_key_version(m->read, bytes_slice(&p.key), i->number, &closures.arena, &e);
        if (rc == 0 && i->number < store_read_revision(m->read))
            rc = store_key_events(m->read, bytes_slice(&p.key), (i->number > l.oldest ? i->number : l.oldest) + 1,
                                  &closures.arena, 1, &later, &n_later, &more, &status);
        if (rc == 0 && n_later != 0)
            l.until = later[0].rev.main - 1;
        if (rc == 0 && (status != STATUS_OK || !was_open_for(&l, &e)))
            rc = -ENOENT;
    }
    closures_fini(&closures);
    name_place_fini(&p);
    return rc;
}

/* ---- the directories of history/ ---- */

struct history_listing {
    struct mount *m;
    const struct inode *node;
    virtual_emit emit;
    void *ctx;
    struct name_place dir;
    struct closures closures;
};

static int emit_history(void *ctx, struct slice name, const struct view *view)
{
    struct history_listing *l = ctx;
    const bool is_dir = view->seen.type == S_IFDIR;
    struct name_place p;
    struct view v;
    int rc;

    name_place_init(&p);
    rc = name_place_copy(&p, &l->dir);
    if (rc == 0)
        rc = name_step(&p, name);
    if (rc == 0)
        rc = ask_name(l->m, &l->closures, &p, is_dir);
    name_place_fini(&p);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    virtual_view(l->node, name, is_dir ? kind_history_tree() : kind_versions(), &v);
    return l->emit(l->ctx, name, &v);
}

static int history_list(struct mount *m, const struct fuse_ctx *by, const struct inode *dir, virtual_emit emit, void *ctx)
{
    const struct view_source ever = {.r = m->read, .ever = true};
    struct history_listing l = {.m = m, .node = dir, .emit = emit, .ctx = ctx};
    int rc;

    name_place_init(&l.dir);
    rc = history_place(m, dir, &l.dir);
    if (rc == 0)
        rc = closures_find(m, by, slice_make(l.dir.key.data, l.dir.kind == NAME_PIECE ? l.dir.dir_len : l.dir.key.len), MAY_READ,
                           &l.closures);
    if (rc == 0)
        rc = view_list_source(m, &ever, &l.dir, emit_history, &l);
    closures_fini(&l.closures);
    name_place_fini(&l.dir);
    return rc;
}

/* A directory has the permissions that its path has now. One that was removed belongs to the user who mounted. */
static int history_attributes(struct mount *m, const struct inode *i, struct stat *st)
{
    uint64_t ino = st->st_ino;
    struct name_place p;
    struct view v = {0};
    int rc;

    name_place_init(&p);
    rc = history_place(m, i, &p);
    if (rc == 0)
        rc = view_at(m, m->read, &p, &v);
    name_place_fini(&p);
    if (rc == 0 && v.seen.type == S_IFDIR) {
        view_fill(m, &v, st);
        acl_old_mode(m, st);
        st->st_mode &= ~(mode_t)0222;
    } else if (rc == 0 && i->kind == kind_history_tree()) {
        st->st_mode = S_IFDIR | 0500;
    }
    st->st_ino = ino;
    return rc;
}

/* A revision of the file. */
static int get_version(struct mount *m, const struct inode *i, int64_t revision, struct arena *arena, struct event *ret_event)
{
    struct name_place p;
    int rc;

    name_place_init(&p);
    rc = history_place(m, i, &p);
    if (rc == 0)
        rc = rights_ask(m, &p, AUTH_READ);
    if (rc == 0)
        rc = store_key_version(m->read, bytes_slice(&p.key), revision, arena, ret_event);
    name_place_fini(&p);
    return rc;
}

static int version_attributes(struct mount *m, const struct inode *i, struct stat *st)
{
    struct view v = {.uid = m->opt.uid, .gid = m->opt.gid};
    uint64_t ino = st->st_ino;
    struct arena arena;
    struct event e;
    int rc;

    arena_init(&arena);
    rc = get_version(m, i, i->number, &arena, &e);
    if (rc == 0) {
        v.mode = S_IFREG | ((e.attrs.has & ATTR_MODE ? e.attrs.mode : 0666 & ~m->opt.umask) & 07777);
        if (e.attrs.has & ATTR_UID)
            v.uid = e.attrs.uid;
        if (e.attrs.has & ATTR_GID)
            v.gid = e.attrs.gid;
        v.size = e.value_len;
        v.ctime_ns = e.time_ns;
        v.mtime_ns = e.attrs.has & ATTR_MTIME ? e.attrs.mtime_ns : e.time_ns;
        view_fill(m, &v, st);
        acl_old_mode(m, st);
        st->st_ino = ino;
    }
    arena_fini(&arena);
    return rc == -ENOENT ? -ESTALE : rc;
}

static int version_content(struct mount *m, const struct inode *i, struct slice node, struct bytes *out)
{
    struct arena arena;
    struct slice value = {NULL, 0};
    struct event e;
    int rc;

    arena_init(&arena);
    rc = get_version(m, i, i->number, &arena, &e);
    if (rc == 0 && e.kind != EVENT_DELETE)
        rc = store_event_value(m->read, &e, &arena, &value);
    if (rc == 0)
        bytes_append(out, value);
    arena_fini(&arena);
    return rc == -ENOENT ? -ESTALE : rc;
}

static const struct virtual_kind kind_version = {.mode = S_IFREG | 0444, .content = version_content,
                                                 .attributes = version_attributes, .shows = version_shows};

static const char deleted[] = ".deleted";

static int versions_lookup(struct mount *m, const struct inode *dir, struct slice name, const struct virtual_kind **ret_kind,
                           int64_t *ret_number)
{
    size_t suffix = sizeof(deleted) - 1;
    bool wants_deleted = name.len > suffix && memcmp(name.data + name.len - suffix, deleted, suffix) == 0;
    struct arena arena;
    struct event e;
    int rc = virtual_number(slice_make(name.data, name.len - (wants_deleted ? suffix : 0)), ret_number);

    arena_init(&arena);
    if (rc == 0)
        rc = get_version(m, dir, *ret_number, &arena, &e);
    if (rc == 0 && (e.kind == EVENT_DELETE) != wants_deleted)
        rc = -ENOENT;
    arena_fini(&arena);
    *ret_kind = &kind_version;
    return rc;
}

struct versions {
    int64_t revisions[VIRTUAL_HISTORY_MAX]; /* negative: deleted then */
    size_t n;
    struct lifetimes lifetimes;
};

static int take_version(void *ctx, const struct event *e)
{
    struct versions *v = ctx;

    /* Deleted and made again in one revision, as a rename onto itself may do: the later row counts. */
    if (v->lifetimes.until < e->rev.main || !was_open_for(&v->lifetimes, e))
        return 0;
    v->revisions[v->n++] = e->kind == EVENT_DELETE ? -e->rev.main : e->rev.main;
    return 0;
}

static int versions_list(struct mount *m, const struct fuse_ctx *by, const struct inode *dir, virtual_emit emit, void *ctx)
{
    struct closures closures = {0};
    struct versions *v = calloc(1, sizeof(*v));
    struct name_place p;
    int rc;

    if (v == NULL)
        return -ENOMEM;
    name_place_init(&p);
    rc = history_place(m, dir, &p);
    if (rc == 0)
        rc = rights_ask(m, &p, AUTH_READ);
    if (rc == 0)
        rc = closures_of_file(m, by, &p, &closures);
    v->lifetimes = lifetimes_of(m, &closures);
    if (rc == 0)
        rc = store_key_history(m->read, bytes_slice(&p.key), VIRTUAL_HISTORY_MAX, take_version, v);
    closures_fini(&closures);
    for (size_t i = v->n; rc == 0 && i-- > 0;) { /* the newest last */
        char name[64];
        struct view view;

        snprintf(name, sizeof(name), "%lld%s", llabs(v->revisions[i]), v->revisions[i] < 0 ? deleted : "");
        virtual_view(dir, slice_from_str(name), &kind_version, &view);
        rc = emit(ctx, slice_from_str(name), &view);
    }
    name_place_fini(&p);
    free(v);
    return rc;
}

static const struct virtual_kind *kind_history_tree(void)
{
    static const struct virtual_kind kind = {.mode = S_IFDIR | 0555, .lookup = history_lookup, .list_for = history_list,
                                             .attributes = history_attributes, .shows = history_shows};

    return &kind;
}

static const struct virtual_kind *kind_versions(void)
{
    static const struct virtual_kind kind = {.mode = S_IFDIR | 0555, .lookup = versions_lookup, .list_for = versions_list,
                                             .shows = history_shows};

    return &kind;
}

const struct virtual_kind *virtual_kind_history(void)
{
    static const struct virtual_kind kind = {.mode = S_IFDIR | 0555, .lookup = history_lookup, .list_for = history_list,
                                             .attributes = history_attributes};

    return &kind;
}
