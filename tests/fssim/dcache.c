#include "tests/fssim/dcache.h"

#include <errno.h>
#include <stdio.h>

struct dcache {
    struct list inodes;
};

struct lock_waiter {
    struct list link;
    struct task *task;
};

static struct kernel_inode *add_inode(struct dcache *d, struct fuse_session *s, fuse_ino_t id, mode_t type)
{
    struct kernel_inode *i = world_alloc(sizeof(*i));

    *i = (struct kernel_inode){.session = s, .id = id, .type = type, .refs = 1};
    list_init(&i->waiters);
    list_push_back(&d->inodes, &i->link);
    return i;
}

struct dcache *dcache_new(struct fuse_session *s)
{
    struct dcache *d = world_alloc(sizeof(*d));

    list_init(&d->inodes);
    add_inode(d, s, FUSE_ROOT_ID, S_IFDIR);
    return d;
}

struct kernel_inode *dcache_get(struct kernel_inode *i)
{
    i->refs++;
    return i;
}

struct kernel_inode *dcache_by_id(struct fuse_session *s, fuse_ino_t id)
{
    LIST_FOREACH(it, &s->dcache->inodes)
        if (LIST_ITEM(it, struct kernel_inode, link)->id == id)
            return dcache_get(LIST_ITEM(it, struct kernel_inode, link));
    return NULL;
}

void dcache_put(struct kernel_inode *i)
{
    if (i == NULL || --i->refs != 0)
        return;
    list_remove(&i->link);
    kernel_post(i->session, &(struct fuse_req){.opcode = FUSE_FORGET, .id = i->id, .size = i->nlookup});
}

/* ---- entries ---- */

/* name NULL: any child that nobody uses. */
static struct kernel_inode *find_child(const struct kernel_inode *dir, const char *name)
{
    LIST_FOREACH(it, &dir->session->dcache->inodes) {
        struct kernel_inode *i = LIST_ITEM(it, struct kernel_inode, link);

        if (i->parent == dir && (name != NULL ? strcmp(i->name, name) == 0 : i->refs == 1))
            return i;
    }
    return NULL;
}

void dcache_drop(struct kernel_inode *i)
{
    struct kernel_inode *parent = i->parent, *child;

    if (parent == NULL)
        return;
    while (i->type == S_IFDIR && (child = find_child(i, NULL)) != NULL)
        dcache_drop(child);
    i->parent = NULL;
    dcache_put(i);
    dcache_put(parent);
}

void dcache_move(struct kernel_inode *i, struct kernel_inode *dir, const char *name)
{
    struct kernel_inode *other = find_child(dir, name), *old_parent = i->parent;

    if (other == i)
        return;
    i->parent = dcache_get(dir);
    i->watcher = dir->mirror;
    snprintf(i->name, sizeof(i->name), "%s", name);
    if (other != NULL)
        dcache_drop(other);
    if (old_parent != NULL)
        dcache_put(old_parent);
    else
        dcache_get(i);
}

void dcache_shrink(struct fuse_session *s, unsigned percent)
{
    struct list *it = s->dcache->inodes.next;

    while (it != &s->dcache->inodes) {
        struct kernel_inode *i = LIST_ITEM(it, struct kernel_inode, link);

        it = it->next;
        if (i->parent != NULL && i->refs == 1 && chance(percent)) {
            dcache_drop(i);
            it = s->dcache->inodes.next; /* its parent may have gone too */
        }
    }
}

static struct kernel_inode *count_lookup(struct fuse_session *s, const struct fuse_req *r)
{
    struct kernel_inode *i = dcache_by_id(s, r->found);

    if (i == NULL)
        i = add_inode(s->dcache, s, r->found, r->attr.st_mode & S_IFMT);
    require(i->type == (r->attr.st_mode & S_IFMT), "inode %llu has changed its type", (unsigned long long)i->id);
    i->nlookup++;
    i->ino = r->attr.st_ino;
    return i;
}

struct kernel_inode *dcache_enter(struct kernel_inode *dir, const struct fuse_req *r)
{
    struct kernel_inode *i = count_lookup(dir->session, r);

    dcache_move(i, dir, r->name);
    return i;
}

/* ---- the lock of an inode ---- */

static void lock(struct kernel_inode *i, bool shared)
{
    struct lock_waiter waiter = {.task = task_current()};

    list_push_back(&i->waiters, &waiter.link);
    while (i->waiters.next != &waiter.link || (shared ? i->lockers < 0 : i->lockers != 0))
        task_wait_until(NEVER);
    list_remove(&waiter.link);
    i->lockers = shared ? i->lockers + 1 : -1;
    if (shared && !list_empty(&i->waiters))
        task_wake(LIST_ITEM(i->waiters.next, struct lock_waiter, link)->task);
}

void dcache_lock(struct kernel_inode *i)
{
    if (i != NULL)
        lock(i, false);
}

void dcache_unlock(struct kernel_inode *i)
{
    if (i == NULL)
        return;
    i->lockers = i->lockers > 0 ? i->lockers - 1 : 0;
    if (!list_empty(&i->waiters))
        task_wake(LIST_ITEM(i->waiters.next, struct lock_waiter, link)->task);
}

/* ---- lookups ---- */

/* Returns the inode of the name's entry if the front end confirms it. Otherwise there is no entry afterwards. */
static struct kernel_inode *revalidate(struct kernel_inode *dir, const char *name, const struct fuse_ctx *ctx)
{
    struct fuse_req r = {.opcode = FUSE_LOOKUP, .ctx = *ctx, .id = dir->id, .name = name};
    struct kernel_inode *i = find_child(dir, name);

    if (i == NULL)
        return NULL;
    dcache_get(i);
    if (kernel_call(dir->session, &r, NEVER) == 0) {
        if (r.found == i->id) {
            i->nlookup++;
            i->ino = r.attr.st_ino;
            return i;
        }
        kernel_post(dir->session, &(struct fuse_req){.opcode = FUSE_FORGET, .id = r.found, .size = 1});
    }
    if (i == find_child(dir, name))
        dcache_drop(i);
    dcache_put(i);
    return NULL;
}

int dcache_lookup(struct kernel_inode *dir, const char *name, const struct fuse_ctx *ctx, bool locked,
                  struct kernel_inode **ret_inode)
{
    struct fuse_req r = {.opcode = FUSE_LOOKUP, .ctx = *ctx, .id = dir->id, .name = name};
    int rc;

    *ret_inode = NULL;
    if (dir->type != S_IFDIR)
        return -ENOTDIR;
    *ret_inode = revalidate(dir, name, ctx);
    if (*ret_inode != NULL)
        return 0;
    if (!locked)
        lock(dir, true);
    rc = kernel_call(dir->session, &r, NEVER);
    if (rc == 0)
        *ret_inode = dcache_enter(dir, &r);
    if (!locked)
        dcache_unlock(dir);
    return rc;
}
