/* quorumctl lease and lock: what ends by itself, with its keys, and who holds or waits for which file. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tools/ctl_holds.h"
#include "tools/ctl_tree.h"

#define KEYS_BETWEEN_LOOKS 256 /* at the clock */

static int fail_errno(int rc)
{
    return ctl_fail("cannot read the store: %s", strerror(-rc));
}

/* ---- leases ---- */

struct leases {
    struct lease_info *items;
    size_t n, cap, n_keys;
    struct arena arena;
    struct ctl_out *out;
};

static int take_lease(void *ctx, const struct lease_info *lease)
{
    struct leases *l = ctx;

    l->items = arena_room(&l->arena, l->items, l->n, &l->cap, sizeof(*l->items));
    if (l->items == NULL)
        return -ENOMEM;
    l->items[l->n++] = *lease;
    return 0;
}

static int count_key(void *ctx, struct slice key)
{
    struct leases *l = ctx;

    (void)key;
    l->n_keys++;
    return 0;
}

struct remaining {
    bool done;
    uint16_t status;
    int64_t seconds;
};

static void on_lease_time(void *arg, uint16_t status, int64_t granted_s, int64_t remaining_s)
{
    (void)granted_s;
    *(struct remaining *)arg = (struct remaining){true, status, remaining_s};
}

static bool is_told(void *ctx)
{
    return ((struct remaining *)ctx)->done;
}

/* The leader alone knows. False: there is none, or the lease has gone. */
static bool ask_remaining(struct ctl *c, int64_t id, int64_t *ret_seconds)
{
    struct remaining r = {0};
    int64_t ticket = client_lease_time(c->client, id, ctl_deadline(c), on_lease_time, &r);

    if (ticket < 0)
        return false;
    if (client_wait(c->client, is_told, &r, ctl_deadline(c) + 1000) < 0)
        client_cancel(c->client, ticket);
    *ret_seconds = r.seconds;
    return r.done && r.status == STATUS_OK;
}

static void print_lease(struct ctl *c, struct leases *l, const struct lease_info *lease, bool first)
{
    struct ctl_out *out = &c->out;
    int64_t seconds = 0;
    const bool known = ask_remaining(c, lease->id, &seconds);

    if (out->json) {
        ctl_out_text(out, "%s{\"id\":\"%" PRIx64 "\",\"ttl_s\":%" PRId64 ",\"keys\":%zu", first ? "" : ",", (uint64_t)lease->id,
                     lease->ttl_s, l->n_keys);
        if (known)
            ctl_out_text(out, ",\"remaining_s\":%" PRId64, seconds);
        ctl_out_text(out, "}");
        return;
    }
    ctl_out_text(out, "%016" PRIx64 "  %" PRId64 " s, ", (uint64_t)lease->id, lease->ttl_s);
    if (known)
        ctl_out_text(out, "%" PRId64 " s left, ", seconds);
    ctl_out_text(out, "%zu key%s\n", l->n_keys, l->n_keys == 1 ? "" : "s");
}

static int list_leases(struct ctl *c, struct store_read *read, struct leases *l)
{
    int rc = store_leases(read, 0, take_lease, l);

    if (c->out.json)
        ctl_out_text(&c->out, "{\"leases\":[");
    for (size_t i = 0; rc == 0 && i < l->n; i++) {
        l->n_keys = 0;
        rc = store_lease_keys(read, l->items[i].id, count_key, l);
        if (rc == 0)
            print_lease(c, l, &l->items[i], i == 0);
    }
    if (c->out.json)
        ctl_out_text(&c->out, "]}\n");
    return rc < 0 ? fail_errno(rc) : 0;
}

static int print_key(void *ctx, struct slice key)
{
    struct leases *l = ctx;

    if (l->out->json) {
        ctl_out_text(l->out, l->n_keys++ != 0 ? "," : "");
        ctl_out_base64(l->out, key);
    } else {
        ctl_out_key_line(l->out, key);
    }
    return 0;
}

static int list_keys(struct ctl *c, struct store_read *read, struct leases *l, int64_t id)
{
    struct lease_info lease;
    int rc = store_lease_get(read, id, &lease);

    if (rc == -ENOENT)
        return ctl_fail_status(STATUS_LEASE_NOT_FOUND);
    if (c->out.json)
        ctl_out_text(&c->out, "{\"keys\":[");
    if (rc == 0)
        rc = store_lease_keys(read, id, print_key, l);
    if (c->out.json)
        ctl_out_text(&c->out, "]}\n");
    return rc < 0 ? fail_errno(rc) : 0;
}

static int revoke(struct ctl *c, int64_t id)
{
    struct command cmd = {.kind = COMMAND_LEASE_REVOKE, .lease = {.id = id}};
    struct arena arena;
    struct result res;
    int rc;

    arena_init(&arena);
    rc = ctl_propose(c, &cmd, &arena, &res);
    if (rc == 0)
        ctl_out_text(&c->out, c->out.json ? "{\"revision\":%" PRId64 "}\n" : "revoked, revision %" PRId64 "\n", res.revision);
    arena_fini(&arena);
    return rc;
}

static int parse_lease(const char *text, int64_t *ret_id)
{
    char *end;

    errno = 0;
    *ret_id = (int64_t)strtoull(text, &end, 16);
    return errno == 0 && end != text && *end == '\0' && *ret_id != 0 ? 0 : ctl_fail("'%s' is not a lease ID", text);
}

int ctl_lease(struct ctl *c)
{
    const char *verb = c->opts->args[0];
    const bool lists = strcmp(verb, "list") == 0, keys = strcmp(verb, "keys") == 0;
    struct leases l = {.out = &c->out};
    struct store_read *read = NULL;
    struct store_old *none;
    int64_t id = 0;
    int rc;

    if (!lists && parse_lease(c->opts->args[1], &id) < 0)
        return -1;
    if ((lists || keys) && tree_begin(c, 0, &read, &none) < 0)
        return -1;
    arena_init(&l.arena);
    rc = lists ? list_leases(c, read, &l) : keys ? list_keys(c, read, &l, id) : revoke(c, id);
    tree_end(c, read);
    arena_fini(&l.arena);
    return rc == 0 ? ctl_out_flush(&c->out) : rc;
}

/* ---- locks ---- */

struct naming {
    struct store_read *read;
    struct locked_file *files;
    size_t n, n_named, n_asked;
    struct arena *arena;
    uint64_t until_ms;
    struct bytes *from;
};

int locked_file_order(const void *a, const void *b)
{
    const uint64_t x = ((const struct locked_file *)a)->ino, y = ((const struct locked_file *)b)->ino;

    return (x > y) - (x < y);
}

static int name_file(void *ctx, const struct kv *kv)
{
    struct naming *g = ctx;
    struct locked_file wanted, *found;
    struct node_stat st;
    int rc;

    if (g->until_ms != 0 && ++g->n_asked % KEYS_BETWEEN_LOOKS == 0 && client_now_ms() >= g->until_ms) {
        bytes_append(g->from, kv->key);
        return bytes_status(g->from) < 0 ? bytes_status(g->from) : 1;
    }
    rc = store_stat_key(g->read, kv->key, &st);
    if (rc < 0)
        return rc;
    wanted.ino = st.ino;
    found = bsearch(&wanted, g->files, g->n, sizeof(wanted), locked_file_order);
    if (found == NULL || found->key.len != 0)
        return 0;
    rc = arena_copy(g->arena, kv->key, &found->key);
    return rc < 0 ? rc : ++g->n_named == g->n;
}

int locked_files_name(struct store_read *read, struct locked_file *files, size_t n, struct arena *arena, uint64_t until_ms,
                      struct bytes *from)
{
    struct naming g = {.read = read, .files = files, .n = n, .arena = arena, .until_ms = until_ms, .from = from};
    struct op_range op = {.key = slice_make("\0", 1), .range_end = slice_make("\0", 1), .keys_only = true};
    uint16_t status;
    int64_t count;
    int rc;

    for (size_t i = 0; i < n; i++)
        g.n_named += files[i].key.len != 0;
    if (g.n_named == n)
        return 0;
    if (from->len != 0 && arena_copy(arena, bytes_slice(from), &op.key) < 0)
        return -ENOMEM;
    bytes_reset(from);
    rc = store_range_each(read, &op, name_file, &g, &count, &status);
    return rc < 0 ? rc : status != STATUS_OK ? -EUCLEAN : 0; /* a range of the newest revision has no other */
}

struct locks {
    struct lock_op *items; /* by file and age */
    struct locked_file *files;
    size_t n, cap, n_files, files_cap;
    struct arena arena;
};

static int take_lock(void *ctx, const struct lock_op *lock, uint64_t token)
{
    struct locks *l = ctx;

    (void)token;
    l->items = arena_room(&l->arena, l->items, l->n, &l->cap, sizeof(*l->items));
    l->files = arena_room(&l->arena, l->files, l->n_files, &l->files_cap, sizeof(*l->files));
    if (l->items == NULL || l->files == NULL)
        return -ENOMEM;
    if (l->n == 0 || l->items[l->n - 1].ino != lock->ino)
        l->files[l->n_files++] = (struct locked_file){.ino = lock->ino};
    l->items[l->n++] = *lock;
    return 0;
}

static void print_lock(struct ctl_out *out, const struct lock_op *lock, struct slice key, bool first)
{
    const char *kind = lock->kind == LOCK_FLOCK ? "flock" : "fcntl", *type = lock->type == LOCK_SHARED ? "shared" : "exclusive";

    if (out->json) {
        ctl_out_text(out, "%s{\"key\":", first ? "" : ",");
        ctl_out_base64(out, key);
        ctl_out_text(out, ",\"ino\":%" PRIu64 ",\"kind\":\"%s\",\"type\":\"%s\",\"waits\":%s", lock->ino, kind, type,
                     lock->wait ? "true" : "false");
        ctl_out_text(out, ",\"start\":%" PRIu64 ",\"end\":%" PRIu64, lock->start, lock->end);
        ctl_out_text(out, ",\"pid\":%" PRIu32 ",\"session\":\"%" PRIx64 "\"}", lock->pid, lock->session);
        return;
    }
    ctl_out_text(out, "%-5s %-9s %s  ", lock->wait ? "waits" : "held", type, kind);
    ctl_out_text(out, "pid %" PRIu32 " of mount %" PRIx64 "  ", lock->pid, lock->session);
    if (key.len != 0)
        ctl_out_key(out, key);
    else
        ctl_out_text(out, "a file without a name, number %" PRIu64, lock->ino);
    ctl_out_text(out, "\n");
}

int ctl_lock(struct ctl *c)
{
    struct store_read *read = NULL;
    struct store_old *none;
    struct locks l = {0};
    struct bytes from;
    int rc;

    if (tree_begin(c, 0, &read, &none) < 0)
        return -1;
    arena_init(&l.arena);
    bytes_init(&from);
    rc = store_locks(read, take_lock, &l);
    if (rc == 0)
        rc = locked_files_name(read, l.files, l.n_files, &l.arena, 0, &from);
    if (c->out.json)
        ctl_out_text(&c->out, "{\"locks\":[");
    for (size_t i = 0, file = 0; rc == 0 && i < l.n; i++) {
        file += l.items[i].ino != l.files[file].ino;
        print_lock(&c->out, &l.items[i], l.files[file].key, i == 0);
    }
    if (c->out.json)
        ctl_out_text(&c->out, "]}\n");
    tree_end(c, read);
    bytes_fini(&from);
    arena_fini(&l.arena);
    return rc < 0 ? fail_errno(rc) : ctl_out_flush(&c->out);
}
