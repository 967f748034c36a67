/* From one revision to the next. The new read transaction is opened while the old one is still held; for every name that a row
 * of the log touches, and that a watcher could know, what it was before goes into the overlay of announced names. Then
 * users see the new revision; watchers are told by and by (echo_plan.c).
 *
 * Rows that this mount made itself raise events by themselves, when their requests are answered: for these the overlay notes
 * what the kernel will then know. */
#include "fs/tail.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/named.h"

/* ---- without rows: after compaction has overtaken, or in another epoch ---- */

struct comparison {
    struct tail *t;
    struct inode *dir;
};

static int compare_name(void *ctx, struct slice name, const struct view *view)
{
    struct comparison *c = ctx;
    struct inode *child = inode_child(&c->t->m->inodes, c->dir, name);

    if (child != NULL && child->buffer != NULL)
        commit_overtake(child);
    tail_touch(c->t, c->dir, name, TOUCH_COMPARE);
    return c->t->rc;
}

static int compare_former_names(struct comparison *c)
{
    const struct view_source old = {.r = c->t->old};
    struct name_place p;
    int rc = 0;

    name_place_init(&p);
    if (view_place(c->t->m, c->dir, &p) == 0 && tail_origin(c->t, &p) == 0)
        rc = view_list_source(c->t->m, &old, &p, compare_name, c);
    name_place_fini(&p);
    return rc;
}

static int compare_all(struct tail *t)
{
    struct inode_table *table = &t->m->inodes;
    struct inode **dirs = malloc(table->count * sizeof(*dirs));
    size_t n = 0;
    int rc = 0;

    if (dirs == NULL)
        return -ENOMEM;
    steps_give_up_all(&t->m->announce, table);
    cached_end_below(t->m, table->root);
    for (size_t s = 0; s < table->size; s++) {
        for (struct inode *i = table->by_id[s]; i != NULL; i = i->id_next) {
            if (i->type == S_IFDIR && !inode_is_dead(table, i)) {
                inode_hold(i);
                dirs[n++] = i;
            }
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct comparison c = {t, dirs[i]};

        if (rc == 0)
            rc = compare_former_names(&c);
        if (rc == 0)
            rc = view_list(t->m, t->new, dirs[i], compare_name, &c);
        inode_release(table, dirs[i]);
    }
    free(dirs);
    return rc;
}

/* ---- the table follows ---- */

/* Watchers have been told of it, by the call itself. */
static bool moved_here(const struct mount *m, const struct touched *at, const struct inode *child)
{
    const struct announced *d = announce_find(&m->announce, at->dir, at->name);

    return d != NULL && d->told.node == child && d->steps == 0;
}

/* The cluster meets a new file of this mount under the name that it was moved to, which has replaced child. */
static bool is_replaced(const struct mount *m, const struct inode *child, uint64_t ino)
{
    const struct inode *other = NULL;

    while ((other = inode_same_file(&m->inodes, ino, other)) != NULL)
        if (other != child && other->fresh)
            return true;
    return false;
}

static void sync_name(struct tail *t, const struct touched *at)
{
    struct mount *m = t->m;
    struct inode *child = inode_child(&m->inodes, at->dir, at->name);
    struct view v;

    if (child != NULL)
        cached_end(m, child);
    if (child != NULL && child->moved)
        named_moved(child, moved_here(m, at, child));
    if (child == NULL || inode_is_dead(&m->inodes, at->dir) || tail_view_after(t, at->dir, at->name, &v) < 0)
        return;
    if (child->fresh) {
        /* While its creation is under way, another file can have the name and lose it again before the command is applied. */
        const bool is_undecided = v.seen.type == 0 || (child->buffer != NULL && child->buffer->creating);

        if (v.seen.ino != child->ino && !child->created && is_undecided && !is_replaced(m, child, v.seen.ino))
            return;
        /* Made by somebody too, or by our own commit: it is that one now. */
        if ((v.seen.ino == child->ino || (!child->created && !is_replaced(m, child, v.seen.ino))) && nodes_adopt(m, child, &v))
            return;
    } else {
        struct seen known = {.type = child->type, .implicit = child->implicit, .ino = child->ino};

        if (seen_same(&known, &v.seen)) {
            child->ino = v.seen.ino;
            child->implicit = v.seen.implicit;
            return;
        }
    }
    inode_hold(child);
    nodes_detach(m, child);
    inode_release(&m->inodes, child);
}

/* What is being written here follows what others have committed; what was appended, when its commit has ended. */
static void follow_name(struct mount *m, const struct touched *at)
{
    struct inode *child = inode_child(&m->inodes, at->dir, at->name);
    const struct buffer *b = child != NULL ? child->buffer : NULL;

    if (b != NULL && buffer_is_overtaken(b))
        commit_follow(m, child); /* if it fails, the next commit finds out */
}

/* ---- advancing ---- */

static int open_epoch(struct mount *m, struct store **ret_store)
{
    const struct client_info *info = client_get_info(m->client);
    const struct store_options options = {0};

    return info != NULL ? store_open(info->store_dir, &options, ret_store) : -EAGAIN;
}

static void finish(struct tail *t)
{
    struct mount *m = t->m;

    for (size_t i = 0; i < t->n_touched; i++)
        inode_release(&m->inodes, t->touched[i].dir);
    free(t->touched);
    free(t->renames);
    free(t->rows);
    arena_fini(&t->arena);
}

int tail_advance(struct mount *m)
{
    struct tail t = {.m = m, .old = m->read};
    struct store *store = m->store;
    bool compared = false;
    int rc = 0;

    arena_init(&t.arena);
    if (store == NULL || m->wanted_epoch > m->epoch)
        rc = open_epoch(m, &store);
    if (rc == 0)
        rc = store_read_begin(store, &t.new);
    if (rc < 0)
        goto done;
    if (t.old != NULL && (store_read_revision(t.new) > m->revision || store != m->store)) {
        const bool same_history = m->epoch != 0 && store_read_revision(t.new) >= m->revision;

        m->tail = &t;
        rc = same_history ? tail_read_rows(&t) : 1;
        compared = rc == 1;
        if (compared)
            rc = same_history ? tail_find_moves(&t) : 0;
        if (compared && rc == 0)
            rc = compare_all(&t);
        for (size_t i = 0; rc == 0 && t.n_renames != 0 && i < t.n_touched; i++)
            tail_touch_again(&t, t.touched[i].dir, t.touched[i].name);
        for (size_t i = 0; rc == 0 && i < t.n_touched; i++)
            sync_name(&t, &t.touched[i]);
        m->tail = NULL;
    }
    if (rc < 0) {
        /* What was noted in the overlay stays: it says what is announced, which is still so. */
        log_warn(&m->log, "cannot read changes after revision %lld: %s", (long long)m->revision, strerror(-rc));
        goto done;
    }
    m->read = t.new;
    if (t.old != NULL && (store != m->store || store_read_compacted(t.new) > store_read_compacted(t.old))) {
        kept_save(m, t.old, store != m->store ? INT64_MAX : store_read_compacted(t.new));
        ops_save_content(m, t.old, t.new);
    }
    store_read_end(t.old);
    if (m->store != NULL && m->store != store)
        store_close(m->store);
    m->store = store;
    m->epoch = store_epoch(store);
    m->revision = store_read_revision(t.new);
    for (size_t i = 0; i < t.n_touched; i++)
        follow_name(m, &t.touched[i]);
    ops_names_lost(m);
    if (compared)
        locks_compare(m);
    t.new = NULL;
    store = NULL;
done:
    store_read_end(t.new);
    if (store != NULL && store != m->store)
        store_close(store);
    finish(&t);
    return rc;
}
