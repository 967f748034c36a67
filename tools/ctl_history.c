/* quorumctl export, diff and log: trees as they were, what changed between two revisions, and when. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "proto/via.h"
#include "tools/ctl_name.h"
#include "tools/ctl_tree.h"

#define LOG_SLICE 4096 /* revisions of the log read at a time, from its end backwards */

void ctl_tell_left_out(const struct tree *t)
{
    if (t->left_out != 0)
        ctl_fail("skipped %zu entr%s below %s: special files, or keys that are not valid file names", t->left_out,
                 t->left_out == 1 ? "y" : "ies",
                 t->dir != NULL ? t->dir : t->root.len != 0 ? (const char *)t->root.data : "/");
}

static int fail_nothing(const struct tree *t)
{
    return ctl_fail("%.*s does not exist at revision %" PRId64, t->root.len != 0 ? (int)t->root.len : 1,
                    t->root.len != 0 ? (const char *)t->root.data : "/", t->revision);
}

static int fail_unchanged(const char *path)
{
    return ctl_fail("no change of %s was found: it never existed, or its history was compacted", path);
}

/* ---- export ---- */

static size_t count_files(const struct tree *t)
{
    size_t n = 0;

    for (size_t i = 0; i < t->n; i++)
        n += t->items[i].type != S_IFDIR;
    return n;
}

/* Makes the directory, which is closed to others while it is filled. *ret_most: the permissions that the umask leaves, and that
 * an empty directory of that name had. */
static int make_top(const char *dir, uint32_t *ret_most)
{
    const mode_t mask = umask(0);
    struct stat st = {.st_mode = 0777};

    umask(mask);
    if (mkdir(dir, 0700) < 0 && (errno != EEXIST || lstat(dir, &st) < 0 || rmdir(dir) < 0 || mkdir(dir, 0700) < 0))
        return ctl_fail("cannot create %s: %s", dir,
                        errno == ENOTEMPTY ? "the directory exists and is not empty" : strerror(errno));
    *ret_most = st.st_mode & ~mask & 0777;
    return 0;
}

static int export_tree(struct ctl *c, struct tree *t, const char *dir)
{
    const unsigned flags = LOCAL_SHARED | (c->opts->owners ? LOCAL_OWNERS : 0);
    const size_t n = count_files(t);
    uint32_t most = 0;

    if (t->n == 0)
        return fail_nothing(t);
    if (t->items[0].type != S_IFDIR)
        return ctl_fail("%s is a file: use 'quorumctl fs cat' to print it", c->opts->args[0]);
    if (make_top(dir, &most) < 0 || local_write(t, dir, flags, NULL, NULL) < 0 ||
        local_protect_dir(t, &t->items[0], dir, flags, most) < 0)
        return -1;
    ctl_tell_left_out(t);
    if (c->out.json)
        ctl_out_text(&c->out, "{\"revision\":%" PRId64 ",\"files\":%zu}\n", t->revision, n);
    else
        ctl_out_text(&c->out, "%zu file%s of revision %" PRId64 "\n", n, n == 1 ? "" : "s", t->revision);
    return ctl_out_flush(&c->out);
}

int ctl_export(struct ctl *c)
{
    struct slice root;
    struct tree t;
    int rc;

    if (tree_root_of(c->opts->args[0], &root) < 0)
        return -1;
    rc = tree_load(c, root, c->opts->rev, &t);
    if (rc == 0)
        rc = export_tree(c, &t, c->opts->args[1]);
    tree_fini(&t);
    return rc;
}

/* ---- log ---- */

struct moment { /* a revision that touched the path */
    int64_t revision, time_ns;
    uint64_t origin;
    struct slice via; /* proto/via.h */
    size_t puts, deletes, dirs, attributes;
    struct slice first; /* path below the one asked for */
};

struct history {
    struct ctl *c;
    struct slice root;
    int64_t until; /* rows of later revisions were told before */
    struct moment *moments;
    size_t n, cap;
    struct arena arena;
    struct member_info *members;
    size_t n_members;
    int64_t told, limit;
    void (*tell)(struct history *h, const struct moment *m);
};

static bool is_below(struct slice key, struct slice root)
{
    return slice_has_prefix(key, root) && (key.len == root.len || key.data[root.len] == '/');
}

static int note_event(void *ctx, const struct event *e)
{
    struct history *h = ctx;
    struct moment *m = h->n != 0 ? &h->moments[h->n - 1] : NULL;
    struct slice below;

    if (e->rev.main > h->until)
        return 1;
    if (e->kind == EVENT_LOCK || e->kind == EVENT_RENAME || !is_below(e->key, h->root)) /* a rename has rows of both names */
        return 0;
    if (m == NULL || m->revision != e->rev.main) {
        h->moments = arena_room(&h->arena, h->moments, h->n, &h->cap, sizeof(*h->moments));
        if (h->moments == NULL)
            return -ENOMEM;
        m = &h->moments[h->n++];
        *m = (struct moment){.revision = e->rev.main, .time_ns = e->time_ns, .origin = e->origin};
        below = e->key.len > h->root.len ? slice_make(e->key.data + h->root.len + 1, e->key.len - h->root.len - 1)
                                         : slice_make(NULL, 0);
        if (arena_copy(&h->arena, below, &m->first) < 0 || arena_copy(&h->arena, e->via, &m->via) < 0)
            return -ENOMEM;
    }
    if (e->kind == EVENT_PUT)
        m->puts++;
    else if (e->kind == EVENT_DELETE)
        m->deletes++;
    else if (e->kind == EVENT_ATTR)
        m->attributes++;
    else
        m->dirs++;
    return 0;
}

static void print_member(struct history *h, uint64_t id)
{
    for (size_t i = 0; i < h->n_members; i++)
        if (h->members[i].id == id && h->members[i].name.len != 0) {
            ctl_out_key(&h->c->out, h->members[i].name);
            return;
        }
    ctl_out_text(&h->c->out, "%" PRIx64, id);
}

static const char *name_of_way(unsigned way)
{
    return way == VIA_MOUNT ? "mount" : way == VIA_API ? "API" : way == VIA_TOOL ? "tool" : "another way";
}

/* Users of the system by number: a name would be this machine's, and the change may be another one's. */
static void print_via(struct ctl_out *out, const struct via *v)
{
    const bool is_tool = v->way == VIA_TOOL && v->program.len != 0; /* its name says it */

    ctl_out_text(out, " (");
    if (is_tool)
        ctl_out_name(out, v->program);
    else
        ctl_out_text(out, "%s", name_of_way(v->way));
    if (v->has_uid && v->uid == 0)
        ctl_out_text(out, ", root");
    else if (v->has_uid)
        ctl_out_text(out, ", uid %" PRIu32, v->uid);
    if (v->program.len != 0 && !is_tool) {
        ctl_out_text(out, ", ");
        ctl_out_name(out, v->program);
    }
    if (v->user.len != 0) {
        ctl_out_text(out, ", user ");
        ctl_out_name(out, v->user);
    }
    ctl_out_text(out, ")");
}

static void print_via_json(struct ctl_out *out, const struct via *v)
{
    static const char *const ways[] = {[VIA_MOUNT] = "mount", [VIA_API] = "api", [VIA_TOOL] = "tool"};

    ctl_out_text(out, "\"way\":\"%s\",", v->way >= VIA_MOUNT && v->way <= VIA_TOOL ? ways[v->way] : "other");
    if (v->has_uid)
        ctl_out_text(out, "\"uid\":%" PRIu32 ",", v->uid);
    if (v->program.len != 0) {
        ctl_out_text(out, "\"program\":");
        ctl_out_json_string(out, v->program);
        ctl_out_text(out, ",");
    }
    if (v->user.len != 0) {
        ctl_out_text(out, "\"user\":");
        ctl_out_json_string(out, v->user);
        ctl_out_text(out, ",");
    }
}

static void print_moment(struct history *h, const struct moment *m)
{
    struct ctl_out *out = &h->c->out;
    size_t all = m->puts + m->deletes + m->dirs + m->attributes;
    struct via via;
    const bool has_via = m->via.len != 0 && via_decode(m->via, &via) == 0;

    if (out->json) {
        ctl_out_text(out, "%s{\"revision\":%" PRId64 ",\"time\":\"", h->told++ != 0 ? "," : "", m->revision);
        ctl_out_time(out, m->time_ns);
        ctl_out_text(out, "\",\"member\":\"%" PRIx64 "\",", m->origin);
        if (has_via)
            print_via_json(out, &via);
        ctl_out_text(out, "\"puts\":%zu,\"deletes\":%zu,", m->puts, m->deletes);
        ctl_out_text(out, "\"directories\":%zu,\"attributes\":%zu,\"first\":", m->dirs, m->attributes);
        ctl_out_base64(out, m->first);
        ctl_out_text(out, "}");
        return;
    }
    h->told++;
    ctl_out_text(out, "%9" PRId64 " ", m->revision);
    ctl_out_time(out, m->time_ns);
    ctl_out_text(out, " by ");
    print_member(h, m->origin);
    if (has_via)
        print_via(out, &via);
    if (m->puts != 0)
        ctl_out_text(out, "  %zu written", m->puts);
    if (m->deletes != 0)
        ctl_out_text(out, "  %zu removed", m->deletes);
    if (m->attributes != 0)
        ctl_out_text(out, "  %zu with new attributes", m->attributes);
    if (m->dirs != 0)
        ctl_out_text(out, "  %zu director%s", m->dirs, m->dirs == 1 ? "y" : "ies");
    if (m->first.len != 0) {
        ctl_out_text(out, "  ");
        ctl_out_quoted(out, m->first);
    }
    ctl_out_text(out, all > 1 ? ", ...\n" : "\n");
}

/* From the end backwards, a slice of the log at a time: the newest lines come at once, however long the log is. */
static int tell_history(struct history *h, struct store_read *read)
{
    int64_t oldest = store_read_compacted(read), high = store_read_revision(read), next;
    int rc = store_members(read, &h->arena, &h->members, &h->n_members);

    oldest = oldest > 0 ? oldest : 1;
    while (rc == 0 && high >= oldest && h->told < h->limit) {
        int64_t from = high - LOG_SLICE + 1 > oldest ? high - LOG_SLICE + 1 : oldest;
        uint16_t status;

        h->n = 0;
        h->until = high;
        rc = store_events(read, from, note_event, h, &next, &status);
        if (rc == 0 && status != STATUS_OK)
            return ctl_fail_status(status);
        for (size_t i = h->n; rc == 0 && i-- > 0 && h->told < h->limit;)
            h->tell(h, &h->moments[i]);
        high = from - 1;
        if (rc == 0 && ctl_out_flush(&h->c->out) < 0)
            return -1;
    }
    return rc < 0 ? ctl_fail("cannot read the store: %s", strerror(-rc)) : 0;
}

int ctl_log_of(struct ctl *c)
{
    struct history h = {.c = c, .limit = c->opts->limit != 0 ? c->opts->limit : INT64_MAX, .tell = print_moment};
    struct store_read *read = NULL;
    struct store_old *none;
    int rc;

    if (tree_root_of(c->opts->args[0], &h.root) < 0 || tree_begin(c, 0, &read, &none) < 0)
        return -1;
    arena_init(&h.arena);
    if (c->out.json)
        ctl_out_text(&c->out, "{\"revisions\":[");
    rc = tell_history(&h, read);
    tree_end(c, read);
    if (rc == 0 && c->out.json)
        ctl_out_text(&c->out, "]}\n");
    else if (rc == 0 && h.told == 0)
        rc = fail_unchanged(c->opts->args[0]);
    if (rc == 0)
        rc = ctl_out_flush(&c->out);
    arena_fini(&h.arena);
    return rc;
}

/* ---- diff ---- */

static int make_parents(char *path, size_t from)
{
    for (char *p = path + from; (p = strchr(p, '/')) != NULL; p++) {
        *p = '\0';
        if (mkdir(path, 0700) < 0 && errno != EEXIST)
            return ctl_fail("cannot create %s: %s", path, strerror(errno));
        *p = '/';
    }
    return 0;
}

struct kept {
    bool (*keep)(void *ctx, const struct tree_item *item);
    void *ctx;
    bool terminal;
    struct slice root;
};

/* diff(1) prints a line end in a name as it is, for instance in "Binary files ... differ". On a terminal such a file is compared
 * by itself, under a label. */
static bool needs_label(const struct kept *k, const struct tree_item *item)
{
    return k->terminal && (!text_is_shown(k->root) || !text_is_shown(item->path));
}

static bool is_kept_file(void *ctx, const struct tree_item *item)
{
    const struct kept *k = ctx;

    return item->type != S_IFDIR && !needs_label(k, item) && k->keep(k->ctx, item);
}

/* Files of t below top/side, at their whole paths: so the lines of a diff name them as a mount has them. */
static int write_side(struct tree *t, struct kept *kept, const char *top, const char *side)
{
    char dir[4096];
    size_t at = strlen(top) + 1;
    bool is_dir = t->n != 0 ? t->items[0].type == S_IFDIR : t->root.len == 0; /* nothing at the path: nothing is written */
    int n = snprintf(dir, sizeof(dir), "%s/%s%.*s%s", top, side, (int)t->root.len, (const char *)t->root.data, is_dir ? "/" : "");

    if ((size_t)n >= sizeof(dir))
        return ctl_fail("the path is too long: %s", dir);
    if (make_parents(dir, at) < 0)
        return -1;
    if (is_dir)
        dir[n - 1] = '\0';
    return local_write(t, dir, 0, is_kept_file, kept);
}

static void tell_modes(struct ctl *c, const struct tree *a, const struct tree *b)
{
    for (size_t i = 0; i < b->n; i++) {
        const struct tree_item *now = &b->items[i], *was = tree_find(a, now->path);

        if (was == NULL || was->type != now->type || was->mode == now->mode)
            continue;
        ctl_out_text(&c->out, "mode %04o -> %04o ", was->mode, now->mode);
        ctl_out_key(&c->out, b->root);
        if (now->path.len != 0)
            bytes_u8(&c->out.buf, '/');
        ctl_out_key(&c->out, now->path);
        bytes_u8(&c->out.buf, '\n');
    }
}

/* Writes what the tree has at the path to the file top/side.one, and makes its label. A link is written as its target. */
static int write_labelled(struct tree *t, struct slice path, const char *top, char side, struct bytes *label)
{
    const struct tree_item *item = tree_find(t, path);
    struct slice value = {NULL, 0};
    struct arena arena;
    char file[600];
    FILE *f;
    int rc;

    bytes_u8(label, (uint8_t)side);
    text_put_escaped(label, t->root);
    bytes_u8(label, '/');
    text_put_escaped(label, path);
    bytes_u8(label, 0);
    snprintf(file, sizeof(file), "%s/%c.one", top, side);
    f = bytes_status(label) == 0 ? fopen(file, "we") : NULL;
    if (f == NULL)
        return ctl_fail("cannot write %s: %s", file, strerror(errno));
    arena_init(&arena);
    rc = item != NULL && item->type != S_IFDIR ? tree_value(t, item, &arena, &value) : 0;
    if (rc == 0 && value.len != 0 && fwrite(value.data, value.len, 1, f) != 1)
        rc = ctl_fail("cannot write %s: %s", file, strerror(errno));
    arena_fini(&arena);
    tree_rest(t);
    return fclose(f) != 0 && rc == 0 ? ctl_fail("cannot write %s: %s", file, strerror(errno)) : rc;
}

static int show_labelled(struct tree *a, struct tree *b, struct slice path, const char *top)
{
    struct bytes label_a, label_b;
    int rc;

    bytes_init(&label_a);
    bytes_init(&label_b);
    rc = write_labelled(a, path, top, 'a', &label_a);
    if (rc == 0)
        rc = write_labelled(b, path, top, 'b', &label_b);
    if (rc == 0) {
        char *const words[] = {"diff", "-u", "--label", (char *)label_a.data, "--label", (char *)label_b.data, "a.one", "b.one",
                               NULL};

        rc = local_show(&a->ctl->out, top, words);
    }
    bytes_fini(&label_a);
    bytes_fini(&label_b);
    return rc == 0 || rc == 1 ? 0 : -1;
}

static int show_all_labelled(struct tree *a, struct tree *b, const struct kept *kept, const char *top)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < a->n + b->n; i++) {
        const struct tree_item *item = i < a->n ? &a->items[i] : &b->items[i - a->n];
        const struct tree_item *shown = i < a->n ? NULL : tree_find(a, item->path);

        if (item->type != S_IFDIR && (shown == NULL || shown->type == S_IFDIR) && needs_label(kept, item) &&
            kept->keep(kept->ctx, item))
            rc = show_labelled(a, b, item->path, top);
    }
    return rc;
}

int ctl_show_diff(struct tree *a, struct tree *b, bool (*keep)(void *ctx, const struct tree_item *item), void *ctx)
{
    struct kept kept = {keep, ctx, a->ctl->out.terminal, a->root};
    char *const words[] = {"diff", "-ruN", "--no-dereference", "--", "a", "b", NULL};
    char top[512];
    int rc;

    if (local_make_temporary(top, sizeof(top)) < 0)
        return -1;
    rc = write_side(a, &kept, top, "a");
    if (rc == 0)
        rc = write_side(b, &kept, top, "b");
    tree_rest(a);
    tree_rest(b);
    if (rc == 0)
        rc = local_show(&a->ctl->out, top, words);
    if (rc == 0 || rc == 1) /* 1: there are differences */
        rc = show_all_labelled(a, b, &kept, top);
    local_remove(top);
    return rc == 0 ? 0 : -1;
}

struct pair {
    const struct tree *a, *b;
};

static bool differs(void *ctx, const struct tree_item *item)
{
    const struct pair *p = ctx;
    const struct tree_item *a = tree_find(p->a, item->path), *b = tree_find(p->b, item->path);

    return a == NULL || b == NULL || a->type != b->type || a->mod != b->mod;
}

static int parse_revision(const char *text, int64_t *ret_revision)
{
    char *end;

    errno = 0;
    *ret_revision = strtoll(text, &end, 10);
    return errno == 0 && end != text && *end == '\0' && *ret_revision > 0 ? 0 : ctl_fail("'%s' is not a revision", text);
}

static void keep_moment(struct history *h, const struct moment *m)
{
    h->told = m->revision;
}

/* The newest revision that touched the path; 0: none that is known. */
static int newest_change(struct tree *t, int64_t *ret_revision)
{
    struct history h = {.c = t->ctl, .root = t->root, .limit = 1, .tell = keep_moment};
    int rc;

    arena_init(&h.arena);
    rc = tell_history(&h, t->read);
    arena_fini(&h.arena);
    *ret_revision = h.told;
    return rc;
}

int ctl_diff(struct ctl *c)
{
    const struct ctl_options *o = c->opts;
    struct tree a = {0}, b = {0};
    int64_t from = 0, to = 0;
    struct slice root;
    int rc;

    if (o->json)
        return ctl_fail("diff has no JSON output; use 'rollback --rev N --dry-run' to list the changed files as JSON");
    if (tree_root_of(o->args[0], &root) < 0 || (o->n_args > 1 && parse_revision(o->args[1], &from) < 0) ||
        (o->n_args > 2 && parse_revision(o->args[2], &to) < 0))
        return -1;
    rc = tree_load(c, root, to, &b);
    if (from == 0 && rc == 0) {
        rc = newest_change(&b, &from);
        if (rc == 0 && from-- == 0)
            rc = fail_unchanged(o->args[0]);
    }
    if (rc == 0)
        rc = tree_load(c, root, from, &a);
    if (rc == 0 && a.n == 0 && b.n == 0)
        rc = fail_nothing(&b);
    if (rc == 0) {
        tell_modes(c, &a, &b);
        rc = ctl_out_flush(&c->out);
    }
    if (rc == 0)
        rc = ctl_show_diff(&a, &b, differs, &(struct pair){&a, &b});
    tree_fini(&a);
    tree_fini(&b);
    return rc;
}
