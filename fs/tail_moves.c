/* Renames whose rows a compaction has removed before this mount could read them. Descriptors and working directories must follow
 * these renames too. The store has no index by inode number, so the new snapshot is searched for the directories and the open
 * files that are not in their places any more. Each one that is found is moved as if its row had been read. */
#include <errno.h>
#include <stdlib.h>

#include "fs/tail.h"

#define PASSES 4 /* A directory that is moved takes along what was moved into its place before, which then has to go back. */

struct missing {
    struct inode *node; /* held */
    struct slice key;   /* where it is now, in the arena of the tail; no data: it has not been found */
};

struct search {
    struct tail *t;
    struct missing *nodes; /* sorted by inode number during the search */
    size_t n_nodes, nodes_cap, n_found;
    struct name_place *dirs; /* They are still to be listed. */
    size_t n_dirs, dirs_cap;
    const struct name_place *dir; /* It is being listed. */
};

static bool has_other_names(const struct tail *t, const struct inode *i)
{
    uint64_t links = 0;

    return i->type != S_IFDIR && store_link_count(t->old, i->ino, &links) == 0 && links > 1;
}

/* A node below a directory that has moved must be searched for even if it is in its place, because it was moved back there. */
static bool is_displaced(struct tail *t, const struct inode *i)
{
    struct view v;

    for (; i->parent != NULL; i = i->parent)
        if (tail_view_after(t, i->parent, i->name, &v) == 0 && v.seen.ino != i->ino)
            return true;
    return false;
}

static bool is_missing(struct tail *t, const struct inode *i)
{
    if (i->parent == NULL || inode_is_dead(&t->m->inodes, i) || (i->type != S_IFDIR && i->n_handles == 0 && i->buffer == NULL))
        return false;
    if (i->fresh && (i->buffer == NULL || !i->buffer->creating))
        return false;
    return is_displaced(t, i) && !has_other_names(t, i);
}

static int collect_missing(struct search *s)
{
    const struct inode_table *table = &s->t->m->inodes;

    for (size_t slot = 0; slot < table->size; slot++) {
        for (struct inode *i = table->by_id[slot]; i != NULL; i = i->id_next) {
            if (!is_missing(s->t, i))
                continue;
            if (tail_grow((void **)&s->nodes, s->n_nodes, &s->nodes_cap, sizeof(*s->nodes)) < 0)
                return -ENOMEM;
            inode_hold(i);
            s->nodes[s->n_nodes++] = (struct missing){.node = i};
        }
    }
    return 0;
}

static int compare_ino(const void *key, const void *item)
{
    const uint64_t a = *(const uint64_t *)key, b = ((const struct missing *)item)->node->ino;

    return (a > b) - (a < b);
}

static int order_by_ino(const void *a, const void *b)
{
    return compare_ino(&((const struct missing *)a)->node->ino, b);
}

static int order_by_length(const void *a, const void *b)
{
    const size_t x = ((const struct missing *)a)->key.len, y = ((const struct missing *)b)->key.len;

    return x != y ? (x > y) - (x < y) : order_by_ino(a, b);
}

static int visit(void *ctx, struct slice name, const struct view *v)
{
    struct search *s = ctx;
    struct missing *found = bsearch(&v->seen.ino, s->nodes, s->n_nodes, sizeof(*s->nodes), compare_ino);
    struct name_place p;
    int rc;

    if (found == NULL && v->seen.type != S_IFDIR)
        return 0;
    name_place_init(&p);
    rc = name_place_copy(&p, s->dir);
    if (rc == 0)
        rc = name_step(&p, name);
    if (rc == 0 && found != NULL && found->key.data == NULL && found->node->type == v->seen.type && p.kind == NAME_NODE) {
        rc = arena_copy(&s->t->arena, bytes_slice(&p.key), &found->key);
        s->n_found++;
    }
    if (rc == 0 && v->seen.type == S_IFDIR)
        rc = tail_grow((void **)&s->dirs, s->n_dirs, &s->dirs_cap, sizeof(*s->dirs));
    if (rc == 0 && v->seen.type == S_IFDIR)
        s->dirs[s->n_dirs++] = p;
    else
        name_place_fini(&p);
    return rc == -ENOMEM ? rc : 0;
}

static int search_tree(struct search *s)
{
    const struct view_source now = {.r = s->t->new};
    struct name_place dir;
    int rc;

    name_place_init(&dir);
    rc = view_place(s->t->m, s->t->m->inodes.root, &dir);
    while (rc == 0) {
        s->dir = &dir;
        rc = view_list_source(s->t->m, &now, &dir, visit, s);
        if (rc == -E2BIG)
            rc = 0;
        if (s->n_dirs == 0 || s->n_found == s->n_nodes)
            break;
        name_place_fini(&dir);
        dir = s->dirs[--s->n_dirs];
    }
    s->dir = NULL;
    name_place_fini(&dir);
    return rc;
}

/* Returns whether one of the missing nodes is in the place of that key, or below it. */
static bool is_taken(const struct search *s, struct slice key)
{
    bool taken = false;

    for (size_t k = 0; k < s->n_nodes && !taken; k++) {
        struct name_place p;

        name_place_init(&p);
        if (s->nodes[k].key.data != NULL && view_place(s->t->m, s->nodes[k].node, &p) == 0)
            taken = slice_has_prefix(bytes_slice(&p.key), key) && (p.key.len == key.len || p.key.data[key.len] == '/');
        name_place_fini(&p);
    }
    return taken;
}

/* Returns whether the node had to be moved. A node that is in its way takes its former place, until its own turn comes. */
static bool move_home(struct search *s, const struct missing *moved)
{
    struct row row = {.kind = EVENT_RENAME, .to = moved->key};
    struct name_place p;
    bool moves;

    name_place_init(&p);
    moves = moved->key.data != NULL && view_place(s->t->m, moved->node, &p) == 0 && p.kind == NAME_NODE &&
            !slice_equal(bytes_slice(&p.key), moved->key) && arena_copy(&s->t->arena, bytes_slice(&p.key), &row.key) == 0;
    name_place_fini(&p);
    if (!moves)
        return false;
    moved->node->created = true;
    row.flags = is_taken(s, moved->key) ? EVENT_EXCHANGE : 0;
    tail_rename(s->t, &row, false);
    return true;
}

int tail_find_moves(struct tail *t)
{
    struct search s = {.t = t};
    int rc = collect_missing(&s);
    bool moves = rc == 0 && s.n_nodes != 0;

    if (moves) {
        qsort(s.nodes, s.n_nodes, sizeof(*s.nodes), order_by_ino);
        rc = search_tree(&s);
        qsort(s.nodes, s.n_nodes, sizeof(*s.nodes), order_by_length); /* Directories come before what is in them. */
    }
    for (int pass = 0; rc == 0 && moves && pass < PASSES; pass++) {
        moves = false;
        for (size_t k = 0; k < s.n_nodes; k++)
            moves = move_home(&s, &s.nodes[k]) || moves;
        rc = t->rc;
    }
    for (size_t k = 0; k < s.n_nodes; k++)
        inode_release(&t->m->inodes, s.nodes[k].node);
    while (s.n_dirs != 0)
        name_place_fini(&s.dirs[--s.n_dirs]);
    free(s.nodes);
    free(s.dirs);
    return rc;
}
