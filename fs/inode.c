#include "fs/inode.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define TABLE_MIN 256
#define IDLE_MAX 1024 /* files that nobody uses and that are whole */

static uint64_t mix(uint64_t x)
{
    x ^= x >> 32;
    x *= 0xd6e8feb86659fd93ULL;
    return x ^ x >> 32;
}

uint64_t inode_name_hash(uint64_t parent_id, struct slice name)
{
    uint64_t h = mix(parent_id);

    for (size_t i = 0; i < name.len; i++)
        h = (h ^ name.data[i]) * 0x100000001b3ULL;
    return mix(h);
}

static struct inode **id_slot(const struct inode_table *t, uint64_t id)
{
    return &t->by_id[mix(id) & (t->size - 1)];
}

static struct inode **name_slot(const struct inode_table *t, const struct inode *parent, struct slice name)
{
    return &t->by_name[inode_name_hash(parent->id, name) & (t->size - 1)];
}

static void link_ino(struct inode_table *t, struct inode *i)
{
    struct inode **slot = &t->by_ino[mix(i->ino) & (t->size - 1)];

    if (i->type != S_IFREG)
        return;
    i->ino_next = *slot;
    *slot = i;
}

static void unlink_ino(struct inode_table *t, struct inode *i)
{
    struct inode **at = &t->by_ino[mix(i->ino) & (t->size - 1)];

    if (i->type != S_IFREG)
        return;
    while (*at != i)
        at = &(*at)->ino_next;
    *at = i->ino_next;
}

static void link_name(struct inode_table *t, struct inode *i)
{
    struct inode **slot = name_slot(t, i->parent, i->name);

    i->name_next = *slot;
    *slot = i;
}

static void unlink_name(struct inode_table *t, struct inode *i)
{
    struct inode **at = name_slot(t, i->parent, i->name);

    while (*at != i)
        at = &(*at)->name_next;
    *at = i->name_next;
}

/* Best effort: without memory the chains grow longer, nothing else. */
static void grow(struct inode_table *t)
{
    size_t old_size = t->size;
    struct inode **old = t->by_id, **by_id, **by_name, **by_ino;

    by_id = calloc(old_size * 2, sizeof(struct inode *));
    by_name = calloc(old_size * 2, sizeof(struct inode *));
    by_ino = calloc(old_size * 2, sizeof(struct inode *));
    if (by_id == NULL || by_name == NULL || by_ino == NULL) {
        free(by_id);
        free(by_name);
        free(by_ino);
        return;
    }
    free(t->by_name);
    free(t->by_ino);
    t->by_id = by_id;
    t->by_name = by_name;
    t->by_ino = by_ino;
    t->size = old_size * 2;
    for (size_t s = 0; s < old_size; s++) {
        for (struct inode *i = old[s], *next; i != NULL; i = next) {
            struct inode **slot = id_slot(t, i->id);

            next = i->id_next;
            i->id_next = *slot;
            *slot = i;
            link_ino(t, i);
            if (i->parent != NULL)
                link_name(t, i);
        }
    }
    free(old);
}

static int copy_name(struct slice name, struct slice *ret_copy)
{
    uint8_t *copy = malloc(name.len + 1);

    if (copy == NULL)
        return -ENOMEM;
    memcpy(copy, name.data, name.len);
    copy[name.len] = 0;
    *ret_copy = slice_make(copy, name.len);
    return 0;
}

static void attach(struct inode_table *t, struct inode *i, struct inode *parent)
{
    assert(parent != i && parent->type == S_IFDIR);
    i->parent = parent;
    parent->n_children++;
    list_push_back(&parent->children, &i->sibling);
    link_name(t, i);
}

static struct inode *make(struct inode_table *t, uint64_t id, mode_t type, uint64_t ino)
{
    struct inode *i = calloc(1, sizeof(*i)), **slot;

    if (i == NULL)
        return NULL;
    i->id = id;
    i->ino = ino;
    i->type = type;
    i->holds = 1;
    list_init(&i->children);
    list_init(&i->sibling);
    list_init(&i->commit_waiters);
    list_init(&i->locks);
    list_init(&i->handles);
    list_init(&i->appending);
    list_init(&i->kept);
    list_init(&i->untold);
    list_init(&i->idle);
    slot = id_slot(t, i->id);
    i->id_next = *slot;
    *slot = i;
    link_ino(t, i);
    return i;
}

int inode_table_init(struct inode_table *t)
{
    *t = (struct inode_table){.size = TABLE_MIN, .next_id = 1};
    list_init(&t->kept);
    list_init(&t->idle);
    t->by_id = calloc(TABLE_MIN, sizeof(struct inode *));
    t->by_name = calloc(TABLE_MIN, sizeof(struct inode *));
    t->by_ino = calloc(TABLE_MIN, sizeof(struct inode *));
    if (t->by_id != NULL && t->by_name != NULL && t->by_ino != NULL)
        t->root = make(t, t->next_id++, S_IFDIR, 1);
    t->count = 1;
    if (t->root == NULL) {
        inode_table_fini(t);
        return -ENOMEM;
    }
    return 0;
}

void inode_table_fini(struct inode_table *t)
{
    for (size_t s = 0; t->by_id != NULL && s < t->size; s++) {
        for (struct inode *i = t->by_id[s], *next; i != NULL; i = next) {
            next = i->id_next;
            inode_forget_content(t, i);
            free((void *)i->last_key.data);
            free((void *)i->name.data);
            free(i);
        }
    }
    free(t->by_id);
    free(t->by_name);
    free(t->by_ino);
    packed_fini(&t->packed);
    *t = (struct inode_table){0};
}

static void leave_parent(struct inode_table *t, struct inode *i)
{
    unlink_name(t, i);
    list_remove(&i->sibling);
    i->parent->n_children--;
    i->parent = NULL;
}

void inode_forget_content(struct inode_table *t, struct inode *i)
{
    list_remove(&i->kept);
    t->kept_bytes -= i->kept_content.len;
    free((void *)i->kept_key.data);
    free((void *)i->kept_content.data);
    i->kept_key = i->kept_content = slice_make(NULL, 0);
}

/* The whole node, which has no parent any more. */
static void forget(struct inode_table *t, struct inode *i)
{
    struct inode **at = id_slot(t, i->id);

    while (*at != i)
        at = &(*at)->id_next;
    *at = i->id_next;
    unlink_ino(t, i);
    inode_forget_content(t, i);
    free((void *)i->last_key.data);
    free((void *)i->name.data);
    free(i);
}

/* ---- nodes that are packed ---- */

static void set_idle(struct inode_table *t, struct inode *i)
{
    if (!list_empty(&i->idle))
        return;
    list_push_back(&t->idle, &i->idle);
    t->n_idle++;
}

static void end_idle(struct inode_table *t, struct inode *i)
{
    if (list_empty(&i->idle))
        return;
    list_remove(&i->idle);
    t->n_idle--;
}

/* NULL without memory: then the node stays as it is. For who asks nothing has changed, so the table is const to him. */
static struct inode *unpack(const struct inode_table *table, struct packed *p)
{
    struct inode_table *t = (struct inode_table *)table;
    struct slice name;
    struct inode *i;

    if (copy_name(packed_name(p), &name) < 0)
        return NULL;
    i = make(t, p->id, p->format, p->ino);
    if (i == NULL) {
        free((void *)name.data);
        return NULL;
    }
    i->name = name;
    i->holds = 0;
    i->nlookup = p->nlookup;
    i->cached = p->cached;
    i->unseen = p->unseen;
    i->moved = p->moved;
    i->named_until_ms = p->named_until_ms;
    attach(t, i, p->parent);
    p->parent->n_children--; /* it was counted already */
    packed_take(&t->packed, p);
    set_idle(t, i);
    return i;
}

/* Nothing is known of it but a name, and nobody wants to know more. */
static bool can_pack(const struct inode *i)
{
    return i->parent != NULL && i->type != S_IFDIR && i->kind == NULL && i->nlookup > 0 && i->nlookup <= UINT32_MAX &&
           i->holds == 0 && i->n_children == 0 && i->n_handles == 0 && i->n_opened == 0 && i->n_announced == 0 &&
           i->buffer == NULL && i->shown == NULL && i->heir == NULL && !i->heirless && !i->fresh && !i->unlinked_here &&
           !i->implicit && !i->committing && !i->lock_lost && i->shown_ino == 0 && i->lock_token == 0 &&
           i->kept_key.data == NULL && list_empty(&i->handles) && list_empty(&i->appending) && list_empty(&i->commit_waiters) &&
           list_empty(&i->locks) && list_empty(&i->untold);
}

static void pack(struct inode_table *t, struct inode *i)
{
    struct packed *p = packed_new(&t->packed, i->name);
    struct inode *parent = i->parent;

    if (p == NULL)
        return;
    p->parent = parent;
    p->id = i->id;
    p->ino = i->ino;
    p->named_until_ms = i->named_until_ms;
    p->nlookup = (uint32_t)i->nlookup;
    p->format = (uint16_t)i->type;
    p->cached = i->cached;
    p->unseen = i->unseen;
    p->moved = i->moved;
    leave_parent(t, i);
    parent->n_children++;
    packed_put(&t->packed, p, &parent->packed);
    forget(t, i);
}

void inode_pack_idle(struct inode_table *t)
{
    while (t->n_idle > IDLE_MAX) {
        struct inode *i = LIST_ITEM(t->idle.next, struct inode, idle);

        end_idle(t, i);
        if (can_pack(i))
            pack(t, i);
    }
}

void inode_unpack_children(struct inode_table *t, struct inode *dir)
{
    while (dir->packed != NULL && unpack(t, dir->packed) != NULL)
        continue;
}

size_t inode_list_below(const struct inode *i, uint64_t *ids, size_t size)
{
    size_t n = 0;

    for (const struct packed *p = i->packed; p != NULL && n < size; p = p->next)
        ids[n++] = p->id;
    LIST_FOREACH(it, &i->children)
        n += inode_list_below(LIST_ITEM(it, struct inode, sibling), ids + n, size - n);
    if (n < size && i->nlookup > 0 && i->n_opened == 0)
        ids[n++] = i->id;
    return n;
}

struct inode *inode_find(const struct inode_table *t, uint64_t id)
{
    struct inode *i = *id_slot(t, id);
    struct packed *p;

    while (i != NULL && i->id != id)
        i = i->id_next;
    p = i == NULL ? packed_find(&t->packed, id) : NULL;
    return p != NULL ? unpack(t, p) : i;
}

struct inode *inode_child(const struct inode_table *t, const struct inode *parent, struct slice name)
{
    struct inode *i = *name_slot(t, parent, name);
    struct packed *p;

    while (i != NULL && (i->parent != parent || !slice_equal(i->name, name)))
        i = i->name_next;
    p = i == NULL && parent->packed != NULL ? packed_child(&t->packed, parent, name) : NULL;
    return p != NULL ? unpack(t, p) : i;
}

struct inode *inode_same_file(const struct inode_table *t, uint64_t ino, const struct inode *after)
{
    struct inode *i = after != NULL ? after->ino_next : t->by_ino[mix(ino) & (t->size - 1)];

    while (i != NULL && i->ino != ino)
        i = i->ino_next;
    return i;
}

struct inode *inode_new(struct inode_table *t, struct inode *parent, struct slice name, mode_t type, uint64_t ino)
{
    struct slice copy;
    struct inode *i;

    if (copy_name(name, &copy) < 0)
        return NULL;
    if (t->count - t->packed.count >= t->size)
        grow(t);
    i = make(t, t->next_id++, type, ino);
    if (i == NULL) {
        free((void *)copy.data);
        return NULL;
    }
    t->count++;
    i->name = copy;
    if (parent != NULL) {
        assert(inode_child(t, parent, name) == NULL);
        attach(t, i, parent);
    }
    return i;
}

/* ---- life ---- */

/* Frees i if nobody needs it, then its parent likewise, and so on upwards. */
static void collect(struct inode_table *t, struct inode *i)
{
    struct inode *heir = NULL;

    while (i != NULL && i != t->root && i->nlookup == 0 && i->holds == 0 && i->n_children == 0) {
        struct inode *parent = i->parent;

        assert(i->shown == NULL && i->buffer == NULL);
        if (parent != NULL)
            leave_parent(t, i);
        t->count--;
        end_idle(t, i);
        if (i->heir != NULL)
            heir = i->heir; /* only the first, which is no directory, can have one */
        forget(t, i);
        i = parent;
    }
    if (i != NULL && i->type != S_IFDIR && i->holds == 0)
        set_idle(t, i);
    if (heir != NULL)
        inode_release(t, heir);
}

void inode_renumber(struct inode_table *t, struct inode *i, uint64_t ino)
{
    if (i->ino != ino && i->type == S_IFREG && i->n_handles > 0 && i->shown_ino == 0)
        i->shown_ino = i->ino;
    unlink_ino(t, i);
    i->ino = ino;
    link_ino(t, i);
}

void inode_hold(struct inode *i)
{
    i->holds++;
}

void inode_release(struct inode_table *t, struct inode *i)
{
    assert(i->holds > 0);
    i->holds--;
    collect(t, i);
}

void inode_looked_up(struct inode *i)
{
    i->nlookup++;
    i->unseen = false;
}

void inode_forget(struct inode_table *t, struct inode *i, uint64_t nlookup)
{
    i->nlookup -= nlookup < i->nlookup ? nlookup : i->nlookup; /* the kernel's word is checked, not trusted */
    collect(t, i);
}

/* ---- moving ---- */

void inode_detach(struct inode_table *t, struct inode *i)
{
    struct inode *parent = i->parent;

    assert(i->holds > 0);
    if (parent == NULL)
        return;
    leave_parent(t, i);
    collect(t, parent);
}

int inode_move(struct inode_table *t, struct inode *i, struct inode *parent, struct slice name)
{
    struct inode *old = i->parent;
    struct slice copy;

    assert(inode_child(t, parent, name) == NULL && !inode_is_below(parent, i));
    if (copy_name(name, &copy) < 0)
        return -ENOMEM;
    if (old != NULL)
        leave_parent(t, i);
    free((void *)i->name.data);
    i->name = copy;
    i->moved = true;
    attach(t, i, parent);
    if (old != NULL)
        collect(t, old);
    return 0;
}

void inode_exchange(struct inode_table *t, struct inode *a, struct inode *b)
{
    struct inode *a_parent = a->parent, *b_parent = b->parent;
    struct slice name = a->name;

    assert(a_parent != NULL && b_parent != NULL && !inode_is_below(a, b) && !inode_is_below(b, a));
    leave_parent(t, a);
    leave_parent(t, b);
    a->name = b->name;
    b->name = name;
    a->moved = b->moved = true;
    attach(t, a, b_parent);
    attach(t, b, a_parent);
}

bool inode_is_below(const struct inode *i, const struct inode *ancestor)
{
    while (i != NULL && i != ancestor)
        i = i->parent;
    return i == ancestor;
}
