#include "fs/condition.h"

#include <errno.h>
#include <stdlib.h>

/* Returns 0 for a root, which cannot be renamed, and if the store cannot be read. */
static uint64_t directory_of(const struct mount *m, struct slice key)
{
    uint64_t ino;

    return store_parent_ino(m->read, key, &ino) == 0 ? ino : 0;
}

static struct slice last_component(struct slice key)
{
    size_t start = key.len;

    while (start > 0 && key.data[start - 1] != '/')
        start--;
    return slice_make(key.data + start, key.len - start);
}

/* The same name in the same directory counts as the same key, because the directory may have been renamed. */
struct condition *condition_of_key(const struct mount *m, struct slice key)
{
    const uint64_t dir_ino = m->conditions != NULL ? directory_of(m, key) : 0;

    for (struct condition *c = m->conditions; c != NULL; c = c->next) {
        const struct slice its_key = slice_make(c->key, c->key_bytes);

        if (slice_equal(its_key, key) ||
            (dir_ino != 0 && dir_ino == c->dir_ino && slice_equal(last_component(its_key), last_component(key))))
            return c;
    }
    return NULL;
}

struct condition *condition_of(const struct mount *m, const struct inode *i)
{
    struct condition *c = m->conditions;
    struct name_place p;

    while (c != NULL && c->ino != i->ino)
        c = c->next;
    if (c != NULL || m->conditions == NULL)
        return c;
    if (i->parent == NULL)
        return condition_numbered(m, i->condition);
    name_place_init(&p);
    if (view_place(m, i, &p) == 0 && p.kind == NAME_NODE)
        c = condition_of_key(m, bytes_slice(&p.key));
    name_place_fini(&p);
    return c;
}

struct condition *condition_numbered(const struct mount *m, uint64_t number)
{
    struct condition *c = number != 0 ? m->conditions : NULL;

    while (c != NULL && c->number != number)
        c = c->next;
    return c;
}

void condition_end(struct mount *m, struct condition *c)
{
    struct condition **at = &m->conditions;

    while (*at != c)
        at = &(*at)->next;
    *at = c->next;
    m->n_conditions--;
    free(c);
}

static int add_condition(struct mount *m, uint64_t ino, struct slice key, int64_t revision)
{
    struct condition *c;

    if (m->n_conditions >= EXPECT_MAX)
        return -ENOSPC;
    c = malloc(sizeof(*c) + key.len);
    if (c == NULL)
        return -ENOMEM;
    *c = (struct condition){
        .next = m->conditions, .number = ++m->last_condition, .revision = revision, .ino = ino, .key_bytes = key.len};
    c->dir_ino = directory_of(m, key);
    memcpy(c->key, key.data, key.len);
    m->conditions = c;
    m->n_conditions++;
    return 0;
}

int condition_set(struct mount *m, const struct inode *i, int64_t revision)
{
    struct condition *former;
    struct name_place p;
    int rc = 0;

    name_place_init(&p);
    if (revision != 0)
        rc = view_place(m, i, &p);
    if (rc == 0 && revision != 0 && p.kind != NAME_NODE)
        rc = -EOPNOTSUPP;
    while (rc == 0 && (former = condition_of(m, i)) != NULL)
        condition_end(m, former);
    if (rc == 0 && revision != 0)
        rc = add_condition(m, i->ino, bytes_slice(&p.key), revision);
    name_place_fini(&p);
    return rc;
}

void condition_reported(struct mount *m, struct condition *c, bool by_path)
{
    if (c == NULL || !c->failed)
        return;
    if (by_path && !c->repeated)
        c->repeated = true;
    else
        condition_end(m, c);
}

int condition_check(struct mount *m, const struct inode *i)
{
    struct condition *c = condition_of(m, i);
    struct view v;

    if (c == NULL || i->committing || inode_is_dead(&m->inodes, i) || view_name(m, i->parent, i->name, &v) < 0 ||
        v.rev <= c->revision)
        return 0;
    c->failed = true;
    condition_reported(m, c, true);
    return -ESTALE;
}

void condition_fini(struct mount *m)
{
    while (m->conditions != NULL)
        condition_end(m, m->conditions);
}
