/* quorumctl large: keys whose values are above what clients take. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tools/ctl.h"

#define LOOK_ROWS 100000 /* in one snapshot */

struct found {
    char *key; /* in the arena */
    size_t len;
    uint64_t bytes;
    int64_t revision;
};

struct looking {
    struct arena arena;
    struct found *found;
    size_t n, cap;
};

static int take(void *ctx, struct slice key, uint64_t value_len, int64_t revision)
{
    struct looking *l = ctx;
    struct slice kept;

    l->found = arena_room(&l->arena, l->found, l->n, &l->cap, sizeof(*l->found));
    if (l->found == NULL || arena_copy(&l->arena, key, &kept) < 0)
        return -ENOMEM;
    l->found[l->n++] = (struct found){(char *)(uintptr_t)kept.data, kept.len, value_len, revision};
    return 0;
}

static int by_size(const void *a, const void *b)
{
    const struct found *x = a, *y = b;

    if (x->bytes != y->bytes)
        return x->bytes < y->bytes ? 1 : -1;
    return (x->revision > y->revision) - (x->revision < y->revision);
}

static int look(struct ctl *c, uint64_t above, struct looking *l)
{
    struct bytes next;
    int rc;

    bytes_init(&next);
    do {
        struct store_read *r;

        rc = store_read_begin(c->store, &r);
        if (rc == 0) {
            rc = store_large_values(r, above, LOOK_ROWS, &next, take, l);
            store_read_end(r);
        }
    } while (rc == 0 && next.len != 0);
    bytes_fini(&next);
    return rc < 0 ? ctl_fail("cannot read the store: %s", strerror(-rc)) : 0;
}

static void print(struct ctl_out *out, const struct looking *l, size_t limit)
{
    for (size_t i = 0; i < l->n && (limit == 0 || i < limit); i++) {
        const struct found *f = &l->found[i];

        if (out->json) {
            ctl_out_text(out, "%s{\"key\":", i > 0 ? "," : "");
            ctl_out_base64(out, slice_make(f->key, f->len));
            ctl_out_text(out, ",\"bytes\":%" PRIu64 ",\"revision\":%" PRId64 "}", f->bytes, f->revision);
        } else {
            ctl_out_text(out, "%9" PRIu64 " %9" PRId64 " ", f->bytes, f->revision);
            ctl_out_key_line(out, slice_make(f->key, f->len));
        }
    }
}

int ctl_large(struct ctl *c)
{
    struct looking l = {.n = 0};
    uint64_t above = REQUEST_MAX_BYTES;
    char *end = NULL;
    int rc;

    if (c->opts->n_args == 1) {
        errno = 0;
        above = strtoull(c->opts->args[0], &end, 10);
        if (errno != 0 || *end != '\0' || c->opts->args[0][0] < '0' || c->opts->args[0][0] > '9')
            return ctl_fail("large: '%s' is not a number of bytes", c->opts->args[0]);
    }
    if (ctl_barrier(c) < 0 || ctl_store(c) < 0)
        return -1;
    arena_init(&l.arena);
    rc = look(c, above, &l);
    if (rc == 0) {
        if (l.n > 1)
            qsort(l.found, l.n, sizeof(*l.found), by_size);
        if (c->out.json)
            ctl_out_text(&c->out, "{\"above\":%" PRIu64 ",\"count\":%zu,\"keys\":[", above, l.n);
        print(&c->out, &l, (size_t)c->opts->limit);
        if (c->out.json)
            ctl_out_text(&c->out, "]}\n");
        rc = ctl_out_flush(&c->out);
    }
    arena_fini(&l.arena);
    return rc;
}
