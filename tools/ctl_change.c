#include "tools/ctl_change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/command.h"
#include "proto/etcd.h"
#include "tools/ctl_stage.h"

#define OTHERS_NAMED 20 /* of files that somebody else has changed */
#define WARNINGS_MAX 20 /* that name a file */
#define CHANGE_BYTES 96 /* that one costs beside its key and content: compare, operation, lengths */
#define STAGE_MIN_BYTES 256 /* shorter content goes with the transaction */
#define WARN_BYTES (4u * 1024 * 1024) /* what a client of gRPC takes in one message, unless it is told otherwise */

/* ---- what differs ---- */

static int add(struct changes *s, enum change_kind kind, const struct tree_item *from, const struct tree_item *to,
               const struct protect_plan *plan)
{
    struct change_item *item;

    s->items = arena_room(&s->arena, s->items, s->n, &s->cap, sizeof(*s->items));
    if (s->items == NULL)
        return ctl_fail("out of memory");
    item = &s->items[s->n++];
    *item = (struct change_item){.kind = kind, .path = to != NULL ? to->path : from->path, .from = from, .to = to};
    if (plan != NULL)
        item->plan = *plan;
    s->bytes += s->from->root.len + item->path.len + item->plan.protection.len;
    if (kind == CHANGE_NEW || kind == CHANGE_CONTENT)
        s->bytes += to->type != S_IFDIR ? to->size : 0;
    return 0;
}

static int same_content(struct changes *s, const struct tree_item *from, const struct tree_item *to, struct arena *arena,
                        bool *ret_same)
{
    struct slice a, b;

    *ret_same = from->size == to->size;
    if (!*ret_same || (s->to->dir == NULL && from->mod == to->mod))
        return 0;
    if (tree_value(s->from, from, arena, &a) < 0 || tree_value(s->to, to, arena, &b) < 0)
        return -1;
    *ret_same = slice_equal(a, b);
    return 0;
}

static bool has_something_in_it(const struct tree *t, const struct tree_item *dir)
{
    const struct tree_item *next = dir + 1;

    /* "d.x" may stand between "d" and "d/x". */
    for (; next < t->items + t->n && slice_has_prefix(next->path, dir->path); next++)
        if (dir->path.len == 0 || next->path.data[dir->path.len] == '/')
            return true;
    return false;
}

/* Warns of what a file does not get back, or refuses the change. */
static int tell_losses(struct changes *s, struct slice key, const struct tree_item *to, const struct protect_plan *plan)
{
    char narrowed[64] = "";

    if (plan->unsafe)
        return ctl_fail("%.*s has another owner or set-ID bit than it had, and restoring them requires cluster version 0.4: "
                        "change them through a mount first", (int)key.len, (const char *)key.data);
    if ((!plan->unknown && !plan->lost) || s->warnings++ >= WARNINGS_MAX)
        return 0;
    if (plan->mode != to->mode)
        snprintf(narrowed, sizeof(narrowed), "; it gets mode %04o instead of %04o", plan->mode, to->mode);
    ctl_warn("%.*s: %s%s", (int)key.len, (const char *)key.data,
             plan->lost ? "its owner, special mode bits, ACL and extended attributes cannot be set below cluster version 0.4"
                        : "the history does not have the ACL and extended attributes of that revision",
             narrowed);
    return 0;
}

/* A directory with the default mode and no owner comes with the first file in it. */
static bool needs_row(const struct protect_plan *plan)
{
    return plan->mode != tree_default_mode(S_IFDIR) || plan->differs;
}

static int compare_item(struct changes *s, const struct tree_item *to, struct arena *arena)
{
    const struct tree_item *from = tree_find(s->from, to->path);
    bool same = from != NULL && from->type == to->type;
    struct protect_plan plan;
    struct slice key;

    if (from != NULL && (from->type == S_IFDIR) != (to->type == S_IFDIR) && (!s->whole || to->path.len == 0))
        return ctl_fail("%.*s is a %s in the cluster, but not in %s: %s", (int)to->path.len, (const char *)to->path.data,
                        from->type == S_IFDIR ? "directory" : "file", s->to->dir != NULL ? s->to->dir : "that revision",
                        to->path.len != 0 ? "use --prune to replace it" : "remove it first");
    if (same && to->type == S_IFDIR && to->path.len == 0 && s->to->dir != NULL && !s->to->is_copy)
        return 0; /* a local directory gives only its content to one that exists */
    if (same && to->type != S_IFDIR && same_content(s, from, to, arena, &same) < 0)
        return -1;
    if (protect_plan(s->from, s->to, from, to, !same, &s->arena, &plan) < 0 || tree_key(s->from, to->path, arena, &key) < 0 ||
        tell_losses(s, key.len != 0 ? key : slice_from_str("/"), to, &plan) < 0)
        return -1;
    if (from == NULL && to->type == S_IFDIR && !needs_row(&plan) && (to->path.len == 0 || has_something_in_it(s->to, to)))
        return 0;
    if (!same)
        return add(s, from == NULL ? CHANGE_NEW : CHANGE_CONTENT, from, to, &plan);
    if (from->mode != plan.mode)
        return add(s, CHANGE_MODE, from, to, &plan);
    return plan.differs ? add(s, CHANGE_ATTRS, from, to, &plan) : 0;
}

/* The directories that a restored tree was in come back with it if they are gone. Those that exist are not changed. */
static int restore_above(struct changes *s)
{
    for (size_t i = 0; i < s->to->n_above; i++) {
        const struct tree_item *to = &s->to->above[i], *now = i < s->from->n_above ? &s->from->above[i] : NULL;
        struct protect_plan plan;

        if (now != NULL && now->type == S_IFDIR) {
            if (protect_is_wider(now, to))
                ctl_warn("%.*s may admit other users than at that revision: roll it back too, or check its owner and mode",
                         (int)to->path.len, (const char *)to->path.data);
            continue;
        }
        if (protect_plan(s->from, s->to, NULL, to, true, &s->arena, &plan) < 0 || tell_losses(s, to->path, to, &plan) < 0)
            return -1;
        if (!needs_row(&plan))
            continue;
        if (now != NULL)
            return ctl_fail("%.*s is a file in the cluster, but not in that revision: remove it first", (int)to->path.len,
                            (const char *)to->path.data);
        if (add(s, CHANGE_NEW, NULL, to, &plan) < 0)
            return -1;
        s->items[s->n - 1].above = true;
    }
    return 0;
}

/* Whether the item is in a directory that becomes a file. */
static bool is_in_the_way(const struct changes *s, const struct tree_item *item)
{
    for (size_t i = 0; i < item->path.len; i++) {
        const struct tree_item *to = item->path.data[i] == '/' ? tree_find(s->to, slice_make(item->path.data, i)) : NULL;

        if (to != NULL && to->type != S_IFDIR)
            return true;
    }
    return false;
}

/* What is in a directory before it. */
static int remove_rest(struct changes *s, bool in_the_way)
{
    int rc = 0;

    for (size_t i = s->from->n; rc == 0 && i-- > 0;) {
        const struct tree_item *item = &s->from->items[i];

        if (item->implicit || item->path.len == 0 || tree_find(s->to, item->path) != NULL)
            continue;
        if (is_in_the_way(s, item) == in_the_way)
            rc = add(s, CHANGE_REMOVE, item, NULL, NULL);
    }
    return rc;
}

int changes_find(struct tree *from, struct tree *to, bool whole, struct changes *ret_changes)
{
    struct changes *s = ret_changes;
    struct arena arena;
    int rc;

    *s = (struct changes){.ctl = from->ctl, .from = from, .to = to, .whole = whole};
    arena_init(&s->arena);
    arena_init(&arena);
    rc = restore_above(s);
    if (rc == 0 && whole)
        rc = remove_rest(s, true);
    for (size_t i = 0; rc == 0 && i < to->n; i++) {
        rc = compare_item(s, &to->items[i], &arena);
        arena_reset(&arena);
    }
    if (rc == 0 && whole)
        rc = remove_rest(s, false);
    if (rc == 0 && s->warnings > WARNINGS_MAX)
        ctl_warn("%zu more files do not get all their attributes back", s->warnings - WARNINGS_MAX);
    arena_fini(&arena);
    tree_rest(from);
    tree_rest(to);
    return rc;
}

void changes_fini(struct changes *s)
{
    arena_fini(&s->arena);
}

/* ---- telling ---- */

static const char *const names[] = {[CHANGE_NEW] = "new", [CHANGE_CONTENT] = "changed", [CHANGE_MODE] = "mode",
                                    [CHANGE_ATTRS] = "attrs", [CHANGE_REMOVE] = "removed"};

static void put_key(struct bytes *out, const struct tree *t, struct slice path)
{
    bytes_append(out, t->root);
    if (path.len != 0)
        bytes_u8(out, '/');
    bytes_append(out, path);
}

static void tell_json(struct changes *s, int64_t revision)
{
    struct ctl_out *out = &s->ctl->out;
    struct bytes key;

    bytes_init(&key);
    ctl_out_text(out, "{");
    if (revision != 0)
        ctl_out_text(out, "\"revision\":%" PRId64 ",", revision);
    ctl_out_text(out, "\"changes\":[");
    for (size_t i = 0; i < s->n; i++) {
        bytes_reset(&key);
        if (s->items[i].above)
            bytes_append(&key, s->items[i].path);
        else
            put_key(&key, s->from, s->items[i].path);
        ctl_out_text(out, "%s{\"change\":\"%s\",\"key\":", i != 0 ? "," : "", names[s->items[i].kind]);
        ctl_out_base64(out, bytes_slice(&key));
        ctl_out_text(out, "}");
    }
    ctl_out_text(out, "]}\n");
    bytes_fini(&key);
}

int changes_tell(struct changes *s, int64_t revision)
{
    struct ctl_out *out = &s->ctl->out;
    size_t counts[sizeof(names) / sizeof(names[0])] = {0};
    const char *before = "";

    if (out->json) {
        tell_json(s, revision);
        return ctl_out_flush(out);
    }
    for (size_t i = 0; i < s->n; i++) {
        const struct change_item *item = &s->items[i];

        counts[item->kind]++;
        ctl_out_text(out, "%-8s ", names[item->kind]);
        ctl_out_key(out, item->above ? item->path : s->from->root);
        if (!item->above && item->path.len != 0) {
            bytes_u8(&out->buf, '/');
            ctl_out_key(out, item->path);
        }
        if ((item->to != NULL ? item->to : item->from)->type == S_IFDIR)
            bytes_u8(&out->buf, '/');
        if (item->kind == CHANGE_MODE)
            ctl_out_text(out, " %04o -> %04o", item->from->mode, item->plan.mode);
        ctl_out_text(out, "\n");
    }
    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        if (counts[i] == 0)
            continue;
        ctl_out_text(out, "%s%zu %s", before, counts[i], names[i]);
        before = ", ";
    }
    ctl_out_text(out, s->n != 0 ? "\n" : "nothing to change\n");
    return ctl_out_flush(out);
}

static int order_paths(const void *a, const void *b)
{
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

struct paths {
    struct slice *items;
    size_t n;
};

static bool has_path(void *ctx, const struct tree_item *item)
{
    const struct paths *p = ctx;

    return bsearch(&item->path, p->items, p->n, sizeof(p->items[0]), order_paths) != NULL;
}

int changes_show(struct changes *s)
{
    struct paths p = {.items = arena_array(&s->arena, s->n, sizeof(struct slice))};

    if (p.items == NULL)
        return ctl_fail("out of memory");
    for (size_t i = 0; i < s->n; i++)
        if (s->items[i].kind != CHANGE_MODE && s->items[i].kind != CHANGE_ATTRS)
            p.items[p.n++] = s->items[i].path;
    if (p.n == 0)
        return 0;
    qsort(p.items, p.n, sizeof(p.items[0]), order_paths);
    return ctl_show_diff(s->from, s->to, has_path, &p);
}

/* ---- committing ---- */

struct transaction {
    struct changes *s;
    struct slice *staged; /* of each change, from the first on: what its content is called; NULL: none was staged */
    uint64_t staged_bytes;
    struct op_compare *compares;
    struct op *ops;
    size_t n_compares, n_ops;
    struct arena *arena;
};

/* from: what was seen there; NULL, or a directory: no key. */
static void expect(struct transaction *t, struct slice key, const struct tree_item *from)
{
    const int64_t mod = from != NULL && from->type != S_IFDIR ? from->mod : 0;

    t->compares[t->n_compares++] = (struct op_compare){.result = COMPARE_EQUAL, .target = COMPARE_MOD, .key = key, .number = mod};
}

/* A key and one more byte: the end of a range that has the key alone, or the begin of what is below it. */
static int end_behind(struct transaction *t, struct slice key, uint8_t byte, struct slice *ret_end)
{
    uint8_t *end = arena_alloc(t->arena, key.len + 1);

    if (end == NULL)
        return ctl_fail("out of memory");
    if (key.len != 0)
        memcpy(end, key.data, key.len);
    end[key.len] = byte;
    *ret_end = slice_make(end, key.len + 1);
    return 0;
}

static bool writes(const struct change_item *item)
{
    return (item->kind == CHANGE_NEW || item->kind == CHANGE_CONTENT) && item->to->type != S_IFDIR;
}

static int add_op(struct transaction *t, const struct change_item *item, struct slice staged)
{
    struct op *op = &t->ops[t->n_ops++];
    struct slice key = item->path;

    if (!item->above && tree_key(t->s->from, item->path, t->arena, &key) < 0)
        return -1;
    if (item->to == NULL) {
        op->kind = OP_DELETE;
        op->del.key = key;
        /* A range takes the row of a directory with it, a key does not. */
        return item->from->type == S_IFDIR ? end_behind(t, key, 0, &op->del.range_end) : 0;
    }
    op->kind = OP_PUT;
    op->put.key = key.len != 0 ? key : slice_from_str("/");
    op->put.ignore_lease = item->from != NULL && item->from->type != S_IFDIR;
    op->put.ignore_value = !writes(item) && item->to->type != S_IFDIR;
    if (item->to->type == S_IFDIR)
        op->put.ignore_lease = false; /* a file that it replaces takes its lease with it */
    if (item->plan.stores_mode)
        op->put.mode = item->to->type | item->plan.mode;
    op->put.protection = item->plan.protection;
    if (staged.len != 0) {
        op->put.mode |= PUT_STAGED;
        op->put.value = staged;
        return 0;
    }
    return writes(item) ? tree_value(t->s->to, item->to, t->arena, &op->put.value) : 0;
}

/* What was looked at is still so: for the whole all that is there, else the files that are to be as given, right ones too: of two
 * sets that are written at a time one comes whole. Batches are no set, and look at their own alone. */
static int add_compares(struct transaction *t, size_t at, size_t end, bool batches)
{
    struct changes *s = t->s;
    const struct tree *to = s->to;
    struct op_compare *newer;
    struct slice key;

    for (size_t i = 0; !batches && i < to->n; i++) {
        const struct tree_item *from = tree_find(s->from, to->items[i].path);

        if (to->items[i].type == S_IFDIR && (from == NULL || from->type == S_IFDIR))
            continue;
        if (from == NULL && s->whole && to->items[i].path.len != 0)
            continue; /* the range below says that it is still missing */
        if (t->n_compares == TXN_LIMIT_OPS)
            return 1;
        if (tree_key(s->from, to->items[i].path, t->arena, &key) < 0)
            return -1;
        expect(t, key, from);
    }
    for (size_t i = at; i < end; i++) {
        const struct tree_item *from = s->items[i].from;

        if (s->items[i].above && t->n_compares < TXN_LIMIT_OPS)
            expect(t, s->items[i].path, NULL); /* the directory would replace a file */
        if ((from != NULL ? from : s->items[i].to)->type == S_IFDIR || (!batches && s->items[i].to != NULL))
            continue;
        if (t->n_compares == TXN_LIMIT_OPS)
            return 1;
        if (tree_key(s->from, s->items[i].path, t->arena, &key) < 0)
            return -1;
        expect(t, key, from);
    }
    if (!s->whole || batches || (s->from->n != 0 && s->from->items[0].type != S_IFDIR))
        return 0;
    if (t->n_compares == TXN_LIMIT_OPS)
        return 1;
    newer = &t->compares[t->n_compares++];
    *newer = (struct op_compare){.result = COMPARE_LESS, .target = COMPARE_MOD, .number = s->from->revision + 1};
    if (end_behind(t, s->from->root, '/', &newer->key) < 0)
        return -1;
    return end_behind(t, s->from->root, '/' + 1, &newer->range_end);
}

static bool is_staged(const struct change_item *item)
{
    return writes(item) && item->to->type == S_IFREG && item->to->size >= STAGE_MIN_BYTES;
}

static uint64_t cost_of(const struct changes *s, const struct change_item *item)
{
    return CHANGE_BYTES + 2 * (s->from->root.len + item->path.len) + item->plan.protection.len +
           (writes(item) ? item->to->size : 0);
}

/* How many items from at on a batch takes: so many that clients of the API take their revision too. */
static size_t take_items(const struct changes *s, size_t at)
{
    uint64_t bytes = cost_of(s, &s->items[at]);
    size_t end = at + 1;

    while (end < s->n && end - at < TXN_LIMIT_OPS && bytes + cost_of(s, &s->items[end]) <= WARN_BYTES)
        bytes += cost_of(s, &s->items[end++]);
    return end;
}

static int fail_too_much(const struct changes *s)
{
    return ctl_fail("%zu changes with %" PRIu64 " bytes are too many for one revision (at most %d files, %d MiB and 8 MiB of "
                    "names): use --batches to write several revisions, which others see one after the other",
                    s->n, s->bytes, TXN_LIMIT_OPS, STAGE_TAKE_MAX_BYTES >> 20);
}

/* Sends the content ahead that makes one command too large. All of it before the first operation: values of those may stand in a
 * snapshot, which does not last that long. */
static int stage(struct transaction *t, struct staging *staging, size_t at, size_t end)
{
    const struct change_item *items = t->s->items;
    uint64_t content = 0;
    int rc = 0;

    for (size_t i = at; i < end; i++) {
        content += writes(&items[i]) ? items[i].to->size : 0;
        t->staged_bytes += is_staged(&items[i]) ? items[i].to->size : 0;
    }
    if (content > STAGE_TAKE_MAX_BYTES)
        return fail_too_much(t->s);
    staging->all = t->staged_bytes;
    t->staged = arena_array(t->arena, end - at, sizeof(*t->staged));
    if (t->staged == NULL)
        return ctl_fail("out of memory");
    for (size_t i = at; rc == 0 && i < end; i++)
        if (is_staged(&items[i]))
            rc = staging_add(staging, t->s->to, items[i].to, t->arena, &t->staged[i - at]);
    return rc == 0 ? staging_flush(staging) : rc;
}

static int propose(struct transaction *t, int64_t *ret_revision, enum change_outcome *ret_outcome)
{
    /* A refusal answers something, which is short. So an answer without anything is that of many changes, which was not kept
     * when the transaction had to be sent again. */
    struct op refusal = {.kind = OP_RANGE, .range = {.key = slice_make("/", 1), .count_only = true}};
    struct command cmd = {.kind = COMMAND_FILE_TXN, .txn = {t->compares, t->ops, &refusal, t->n_compares, t->n_ops, 1}};
    struct result res;
    uint16_t status;

    if (etcd_txn_size(&cmd.txn) + COMMAND_ENVELOPE_BYTES > COMMAND_MAX_BYTES)
        return fail_too_much(t->s);
    if (etcd_txn_size(&cmd.txn) + t->staged_bytes > WARN_BYTES)
        fprintf(stderr,
                "quorumctl: the revision has more than 4 MiB: clients that watch it by etcd's API may have to raise their "
                "message size limit\n");
    if (ctl_propose_status(t->s->ctl, &cmd, t->arena, &res, &status) < 0)
        return -1;
    if (status != STATUS_OK)
        return staging_fail(status);
    *ret_outcome = res.txn.succeeded || res.txn.n_ops == 0 ? CHANGED : CHANGED_BY_OTHERS;
    *ret_revision = res.revision;
    return 0;
}

int changes_commit(struct changes *s, bool batches, size_t *at, int64_t *ret_revision, enum change_outcome *ret_outcome)
{
    const size_t end = batches ? take_items(s, *at) : s->n;
    struct transaction t = {.s = s};
    struct staging staging;
    struct arena arena;
    int rc = 0;

    arena_init(&arena);
    staging_init(&staging, s->ctl);
    t.arena = &arena;
    t.compares = arena_array(&arena, TXN_LIMIT_OPS, sizeof(*t.compares));
    t.ops = arena_array(&arena, end - *at, sizeof(*t.ops));
    if (t.compares == NULL || t.ops == NULL)
        rc = ctl_fail("out of memory");
    if (rc == 0 && end - *at > TXN_LIMIT_OPS)
        rc = fail_too_much(s);
    if (rc == 0)
        rc = add_compares(&t, *at, end, batches);
    if (rc == 1)
        rc = ctl_fail("one revision can change at most %d files: use --batches to write several revisions, which others see one "
                      "after the other",
                      TXN_LIMIT_OPS);
    if (rc == 0 && !batches && s->bytes > WARN_BYTES)
        rc = stage(&t, &staging, *at, end);
    for (size_t i = *at; rc == 0 && i < end; i++)
        rc = add_op(&t, &s->items[i], t.staged != NULL ? t.staged[i - *at] : slice_make(NULL, 0));
    if (rc == 0)
        rc = propose(&t, ret_revision, ret_outcome);
    tree_rest(s->to); /* content may have stood in its snapshot */
    if (rc == 0 && *ret_outcome == CHANGED)
        *at = end;
    staging_fini(&staging);
    arena_fini(&arena);
    return rc;
}

/* ---- what others did ---- */

struct others {
    struct bytes names;
    size_t n;
    const struct changes *s;
};

/* Whether a change of that path is in our way. */
static bool matters(const struct changes *s, struct slice path)
{
    return s->whole || tree_find(s->to, path) != NULL;
}

static void name_other(struct others *o, struct slice path)
{
    if (o->n++ >= OTHERS_NAMED)
        return;
    bytes_append(&o->names, slice_from_str(o->n > 1 ? ", " : ""));
    put_key(&o->names, o->s->from, path);
}

void changes_tell_others(struct changes *s, size_t done)
{
    struct others o = {.s = s};
    struct tree now;

    bytes_init(&o.names);
    if (tree_load(s->ctl, s->from->root, 0, &now) == 0) {
        for (size_t i = 0; i < now.n; i++) {
            const struct tree_item *item = &now.items[i], *was = tree_find(s->from, item->path);

            if (item->type != S_IFDIR && (was == NULL || was->mod != item->mod) && matters(s, item->path))
                name_other(&o, item->path);
        }
        for (size_t i = 0; i < s->from->n; i++) {
            const struct tree_item *was = &s->from->items[i];

            if (was->type != S_IFDIR && tree_find(&now, was->path) == NULL && matters(s, was->path))
                name_other(&o, was->path);
        }
    }
    tree_fini(&now);
    if (o.n > OTHERS_NAMED)
        bytes_append(&o.names, slice_from_str(", ..."));
    bytes_u8(&o.names, 0);
    ctl_fail("%s written, because others have changed: %s", done == 0 ? "nothing was" : "the rest was not",
             bytes_status(&o.names) == 0 ? (const char *)o.names.data : "?");
    bytes_fini(&o.names);
}
