/* What a user may do: the permissions of all his roles as one set of intervals. As in etcd the set as a whole has to cover a
 * range: [a, b) and [b, c) together cover [a, c). */
#include "store/auth_rights.h"

#include <errno.h>
#include <stdlib.h>

/* [key, end); open: to the end of the key space. */
struct span {
    struct slice key, end;
    bool open;
    int access; /* enum auth_access */
};

struct auth_rights {
    bool root;
    uint64_t stamp, added;
    struct span *spans; /* by key */
    size_t n;
};

static struct span span_of(struct slice key, struct slice end)
{
    return (struct span){.key = key, .end = end, .open = end.len == 1 && end.data[0] == 0};
}

/* The order of two ends. */
static int end_cmp(const struct span *a, const struct span *b)
{
    if (a->open || b->open)
        return (int)a->open - (int)b->open;
    return slice_cmp(a->end, b->end);
}

static int order_spans(const void *a, const void *b)
{
    return slice_cmp(((const struct span *)a)->key, ((const struct span *)b)->key);
}

/* ---- loading ---- */

/* One key is the range up to the next key that there can be: itself and a zero byte. */
static int add_permission(struct auth_rights *rights, const struct auth_permission *p, struct arena *arena)
{
    struct span span = span_of(p->key, p->range_end);
    uint8_t *end;

    if (p->range_end.len == 0) {
        end = arena_alloc(arena, p->key.len + 1);
        if (end == NULL)
            return -ENOMEM;
        memcpy(end, p->key.data, p->key.len);
        span.end = slice_make(end, p->key.len + 1);
        span.open = false;
    }
    span.access = p->access;
    rights->spans[rights->n++] = span;
    return 0;
}

int auth_rights_load(struct snap *p, struct slice name, struct arena *arena, struct auth_rights **ret_rights)
{
    struct auth_rights *rights = arena_alloc(arena, sizeof(*rights));
    struct auth_role *roles;
    struct auth_user user;
    size_t n = 0;
    int rc = rights != NULL ? auth_row_get_user(p, name, arena, &user) : -ENOMEM;

    if (rc < 0)
        return rc;
    rights->stamp = user.stamp;
    rights->added = user.added;
    rights->root = auth_row_has_role(&user, slice_from_str(AUTH_ROOT));
    *ret_rights = rights;
    if (rights->root)
        return 0;
    roles = arena_array(arena, user.n_roles, sizeof(*roles));
    if (roles == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < user.n_roles; i++) {
        rc = auth_row_get_role(p, user.roles[i], arena, &roles[i]);
        if (rc < 0 && rc != -ENOENT)
            return rc;
        n += roles[i].n_permissions;
    }
    rights->spans = arena_array(arena, n, sizeof(*rights->spans));
    if (rights->spans == NULL)
        return -ENOMEM;
    rc = 0;
    for (size_t i = 0; i < user.n_roles; i++)
        for (size_t j = 0; rc == 0 && j < roles[i].n_permissions; j++)
            rc = add_permission(rights, &roles[i].permissions[j], arena);
    if (user.n_roles > 1 && rights->n > 1)
        qsort(rights->spans, rights->n, sizeof(*rights->spans), order_spans);
    return rc;
}

/* ---- asking ---- */

bool auth_rights_are_root(const struct auth_rights *rights)
{
    return rights->root;
}

uint64_t auth_rights_stamp(const struct auth_rights *rights)
{
    return rights->stamp;
}

uint64_t auth_rights_added(const struct auth_rights *rights)
{
    return rights->added;
}

static bool grants(const struct span *s, int access)
{
    return s->access == AUTH_READWRITE || s->access == access;
}

static bool allows_key(const struct auth_rights *rights, int access, struct slice key)
{
    for (size_t i = 0; i < rights->n; i++) {
        const struct span *s = &rights->spans[i];

        if (slice_cmp(s->key, key) > 0)
            return false; /* so are all behind it */
        if (grants(s, access) && (s->open || slice_cmp(key, s->end) < 0))
            return true;
    }
    return false;
}

bool auth_rights_allow(const struct auth_rights *rights, int access, struct slice key, struct slice range_end)
{
    const struct span asked = span_of(key, range_end);
    const struct span *reach = NULL; /* whose end is as far as it is covered */

    if (rights->root)
        return true;
    if (range_end.len == 0)
        return allows_key(rights, access, key);
    for (size_t i = 0; i < rights->n; i++) {
        const struct span *s = &rights->spans[i];

        if (!grants(s, access) || (!s->open && slice_cmp(s->end, key) <= 0))
            continue;
        if (slice_cmp(s->key, key) > 0 && (reach == NULL || (!reach->open && slice_cmp(reach->end, s->key) < 0)))
            break; /* a gap */
        if (reach == NULL || end_cmp(s, reach) > 0)
            reach = s;
    }
    return reach != NULL && end_cmp(reach, &asked) >= 0;
}

bool auth_rights_touch(const struct auth_rights *rights, int access, struct slice key, struct slice range_end)
{
    const struct span asked = span_of(key, range_end);

    for (size_t i = 0; i < rights->n; i++) {
        const struct span *s = &rights->spans[i];

        if (grants(s, access) && (s->open || slice_cmp(key, s->end) < 0) &&
            (asked.open || slice_cmp(s->key, range_end) < 0))
            return true;
    }
    return rights->root;
}

int store_auth_rights(struct store_read *r, struct slice user, struct arena *arena, struct auth_rights **ret_rights)
{
    return auth_rights_load(&r->snap, user, arena, ret_rights);
}
