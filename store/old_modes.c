/* The modes, owners and groups that directories have had. No link leads from a path to the rows of a directory that was removed
 * or renamed, so the changes are collected from the log. Each says what its path had until then; `dirs` has the rest.
 *
 *     revision 5: mkdir -m 700 /d     20: mv /d /e     30: mkdir -m 755 /d
 *     /d had nothing until 4, mode 0700 from 5 to 19, nothing from 20 to 29, and has mode 0755 from 30 on */
#include <errno.h>
#include <stdlib.h>

#include "store/eventlog.h"
#include "store/view.h"

#define ATTR_PROTECTION (ATTR_MODE | ATTR_UID | ATTR_GID)

struct mode_change {
    struct slice path; /* in the arena */
    struct rev rev;
    uint32_t has, mode, uid, gid; /* before the change */
};

struct store_old_modes {
    int64_t compacted, done; /* the log has been read from after the first up to the second */
    struct mode_change *changes;
    size_t n, n_sorted, cap;
    struct arena arena;
};

int store_old_modes_new(struct store_old_modes **ret_modes)
{
    struct store_old_modes *o = calloc(1, sizeof(*o));

    if (o == NULL)
        return -ENOMEM;
    arena_init(&o->arena);
    *ret_modes = o;
    return 0;
}

void store_old_modes_free(struct store_old_modes *o)
{
    if (o == NULL)
        return;
    arena_fini(&o->arena);
    free(o->changes);
    free(o);
}

/* ---- collecting ---- */

struct collecting {
    struct store_old_modes *o;
    struct snap *snap;
    size_t left;
    int64_t last;
    bool stopped;
};

static bool protects_alike(const struct attrs *a, const struct attrs *b)
{
    return ((a->has ^ b->has) & ATTR_PROTECTION) == 0 && ((a->has & ATTR_MODE) == 0 || a->mode == b->mode) &&
           ((a->has & ATTR_UID) == 0 || a->uid == b->uid) && ((a->has & ATTR_GID) == 0 || a->gid == b->gid);
}

static int add_change(struct store_old_modes *o, const struct event *e, const struct attrs *before)
{
    struct mode_change *c;

    if (o->n == OLD_DIRECTORIES_MAX)
        return -EFBIG;
    if (o->n == o->cap) {
        const size_t cap = o->cap != 0 ? o->cap * 2 : 64;

        c = realloc(o->changes, cap * sizeof(*c));
        if (c == NULL)
            return -ENOMEM;
        o->changes = c;
        o->cap = cap;
    }
    c = &o->changes[o->n];
    *c = (struct mode_change){.rev = e->rev, .has = before->has & ATTR_PROTECTION, .mode = before->mode, .uid = before->uid,
                              .gid = before->gid};
    if (arena_copy(&o->arena, e->key, &c->path) < 0)
        return -ENOMEM;
    o->n++;
    return 0;
}

static int collect(void *ctx, const struct event *e)
{
    static const struct attrs none;
    struct collecting *c = ctx;
    struct log_row before = {0};
    int rc = 0;

    if (e->rev.main != c->last) {
        c->o->done = c->last;
        c->stopped = c->left == 0;
        if (c->stopped)
            return 1;
    }
    c->left -= c->left > 0;
    c->last = e->rev.main;
    if (e->kind != EVENT_DIR_PUT && e->kind != EVENT_DIR_DELETE)
        return 0;
    if (e->prev.main != 0)
        rc = eventlog_get(c->snap, e->prev, NULL, &before);
    if (rc < 0)
        return rc == -ENOENT ? -EUCLEAN : rc; /* compaction keeps the newest row of each directory */
    if (protects_alike(&before.event.attrs, e->kind == EVENT_DIR_PUT ? &e->attrs : &none))
        return 0;
    return add_change(c->o, e, &before.event.attrs);
}

static int order_changes(const void *x, const void *y)
{
    const struct mode_change *a = x, *b = y;
    const int c = slice_cmp(a->path, b->path);

    return c != 0 ? c : rev_cmp(a->rev, b->rev);
}

int store_old_modes_advance(struct store_old_modes *o, struct store_read *r, size_t max_rows)
{
    const struct state *state = &r->snap.state;
    struct collecting c = {.o = o, .snap = &r->snap, .left = max_rows != 0 ? max_rows : 1};
    uint16_t status = STATUS_OK;
    int64_t next;
    int rc = 0;

    if (o->compacted != state->compacted) {
        o->compacted = o->done = state->compacted;
        o->n = o->n_sorted = 0;
        arena_reset(&o->arena);
    }
    c.last = o->done;
    if (o->done < state->revision)
        rc = store_events(r, o->done + 1, collect, &c, &next, &status);
    if (rc < 0 || status != STATUS_OK) {
        while (o->n > o->n_sorted && o->changes[o->n - 1].rev.main > o->done) /* that revision is read again */
            o->n--;
        return rc < 0 ? rc : -ESTALE;
    }
    if (c.stopped)
        return -EAGAIN;
    o->done = state->revision;
    if (o->n_sorted != o->n)
        qsort(o->changes, o->n, sizeof(o->changes[0]), order_changes);
    o->n_sorted = o->n;
    return 0;
}

/* ---- asking ---- */

static size_t lower_bound(const struct store_old_modes *o, struct slice path)
{
    size_t low = 0, high = o->n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (slice_cmp(o->changes[middle].path, path) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

int store_old_modes_each(struct store_read *r, const struct store_old_modes *o, struct slice path, store_period_fn emit,
                         void *ctx)
{
    const struct slice normal = view_normal(path);
    struct node now;
    int64_t from = 0;
    int rc = 0;

    if (o->done != r->snap.state.revision || o->n_sorted != o->n)
        return -EAGAIN;
    for (size_t i = lower_bound(o, normal); rc == 0 && i < o->n && slice_equal(o->changes[i].path, normal); i++) {
        const struct mode_change *c = &o->changes[i];
        const struct attrs attrs = {.has = c->has, .mode = c->mode, .uid = c->uid, .gid = c->gid};

        if (c->rev.main > from)
            rc = emit(ctx, from, c->rev.main - 1, &attrs);
        from = c->rev.main;
    }
    if (rc != 0)
        return rc;
    rc = view_dir_row(&r->snap, path, &now);
    if (rc == -ENOENT)
        now.attrs = (struct attrs){0};
    return rc == 0 || rc == -ENOENT ? emit(ctx, from, INT64_MAX, &now.attrs) : rc;
}
