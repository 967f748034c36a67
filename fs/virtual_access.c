/* The kernel checks a path below .quorumfs/history against the directories that have these names now. An old version of a file
 * was protected by the directories that had the names then, so the front end checks those itself. */
#include "fs/virtual_access.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/acl.h"
#include "fs/mount.h"

#define SLICE_ROWS 1000 /* of the log, in one turn of the loop */

struct asking {
    const struct mount *m;
    struct caller *caller;
    unsigned wanted;
    struct closures *closures;
};

static int read_on(struct mount *m)
{
    struct virtual_tree *v = &m->virtual;
    int rc = v->modes == NULL ? store_old_modes_new(&v->modes) : 0;

    if (rc == 0)
        rc = store_old_modes_advance(v->modes, m->read, SLICE_ROWS);
    v->modes_wanted = rc == -EAGAIN;
    return rc;
}

void closures_work(struct mount *m)
{
    if (m->virtual.modes_wanted)
        read_on(m); /* the waiting request meets an error again itself */
}

static bool admits(const struct asking *q, const struct attrs *attrs)
{
    const struct mount *m = q->m;
    struct stat st = {
        .st_mode = (attrs->has & ATTR_MODE) != 0 ? attrs->mode : 0777 & ~(uint32_t)m->opt.umask,
        .st_uid = (attrs->has & ATTR_UID) != 0 ? attrs->uid : m->opt.uid,
        .st_gid = (attrs->has & ATTR_GID) != 0 ? attrs->gid : m->opt.gid,
    };
    const unsigned shift = q->caller->uid == st.st_uid ? 6 : caller_has_group(q->caller, st.st_gid) ? 3 : 0;

    acl_old_mode(m, &st);
    return (st.st_mode >> shift & q->wanted) == q->wanted;
}

static int note_period(void *ctx, int64_t from, int64_t to, const struct attrs *attrs)
{
    struct asking *q = ctx;
    struct closures *c = q->closures;

    if (admits(q, attrs))
        return 0;
    c->items = arena_room(&c->arena, c->items, c->n, &c->cap, sizeof(*c->items));
    if (c->items == NULL)
        return -ENOMEM;
    c->items[c->n++] = (struct closure){from, to};
    return 0;
}

static int note_directory(struct asking *q, struct slice path, unsigned wanted)
{
    q->wanted = wanted;
    return store_old_modes_each(q->m->read, q->m->virtual.modes, path, note_period, q);
}

/* The mount's root, which is the first `root` bytes of the key, and each directory below it. */
static int note_path(struct asking *q, struct slice key, size_t root, unsigned inside)
{
    int rc = key.len > root ? note_directory(q, slice_make(key.data, root), MAY_SEARCH) : 0;

    for (size_t i = root + 1; rc == 0 && i < key.len; i++)
        if (key.data[i] == '/')
            rc = note_directory(q, slice_make(key.data, i), MAY_SEARCH);
    return rc == 0 && inside != 0 ? note_directory(q, key, inside) : rc;
}

static int order_closures(const void *x, const void *y)
{
    const struct closure *a = x, *b = y;

    return (a->from > b->from) - (a->from < b->from);
}

int closures_find(struct mount *m, const struct fuse_ctx *by, struct slice key, unsigned inside, struct closures *ret_closures)
{
    struct asking q = {.m = m, .closures = ret_closures};
    struct name_place root;
    int rc;

    *ret_closures = (struct closures){0};
    arena_init(&ret_closures->arena);
    if (!m->init.default_permissions || by->uid == geteuid()) /* the user who mounted can read the store anyway */
        return 0;
    q.caller = caller_new(by->uid, by->gid, by->pid);
    if (q.caller == NULL)
        return -ENOMEM;
    if (q.caller->overrides) {
        free(q.caller);
        return 0;
    }
    name_place_init(&root);
    rc = m->virtual.modes_wanted ? -EAGAIN : read_on(m);
    if (rc == 0)
        rc = name_root(slice_from_str(m->opt.prefix), &root);
    if (rc == 0)
        rc = note_path(&q, key, slice_has_prefix(key, bytes_slice(&root.key)) ? root.key.len : 0, inside);
    name_place_fini(&root);
    free(q.caller);
    if (rc == 0 && ret_closures->n > 1)
        qsort(ret_closures->items, ret_closures->n, sizeof(ret_closures->items[0]), order_closures);
    return rc;
}

void closures_fini(struct closures *c)
{
    arena_fini(&c->arena);
}

bool closures_leave_open(const struct closures *c, int64_t from, int64_t to)
{
    for (size_t i = 0; i < c->n && c->items[i].from <= from; i++) {
        if (c->items[i].to >= to)
            return false;
        if (c->items[i].to >= from)
            from = c->items[i].to + 1;
    }
    return true;
}
