/* Puts that set owners and extended attributes, and the history of extended attributes and of directories' modes. SEED=n */
#include "tests/unit/store_fixture.h"

#include <errno.h>
#include <time.h>

#include "base/acl.h"
#include "base/protection.h"
#include "store/inspect.h"

static void reach(struct fixture *f, uint32_t version)
{
    fixture_apply(f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = version});
}

static struct result on_file(struct fixture *f, uint16_t kind, const char *path, const char *path2, const char *value)
{
    return fixture_apply(f, (struct command){.kind = kind, .file = {.path = S(path), .path2 = S(path2), .value = S(value)}});
}

static struct slice keep(struct fixture *f, struct bytes *b)
{
    struct slice kept;

    assert_int_equal(0, arena_copy(&f->arena, bytes_slice(b), &kept));
    bytes_fini(b);
    return kept;
}

static struct slice list_of(struct fixture *f, const char *name, struct slice value)
{
    struct bytes list;

    bytes_init(&list);
    protection_add_xattr(&list, S(name), value);
    return keep(f, &list);
}

static struct result put_with(struct fixture *f, const char *key, uint32_t mode, struct protection p)
{
    struct op op = {.kind = OP_PUT, .put = {.key = S(key), .mode = mode}};
    struct bytes encoded;

    bytes_init(&encoded);
    protection_encode(&p, &encoded);
    op.put.protection = keep(f, &encoded);
    return fixture_apply(f, (struct command){.kind = COMMAND_FILE_TXN, .txn = {.success = &op, .n_success = 1}});
}

static struct node_stat stat_of(struct fixture *f, const char *path)
{
    struct store_read *r;
    struct node_stat st;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_stat(r, S(path), &st));
    store_read_end(r);
    return st;
}

/* revision 0: now. */
static int xattrs_at(struct fixture *f, uint64_t ino, int64_t revision, struct slice *ret_list)
{
    struct store_old_xattrs *old;
    struct store_read *r;
    int rc;

    assert_int_equal(0, store_read_begin(f->store, &r));
    rc = store_old_xattrs_load(r, revision != 0 ? revision : store_read_revision(r), &f->arena, &old);
    if (rc == 0)
        rc = store_xattrs_at(r, old, ino, &f->arena, ret_list);
    store_read_end(r);
    return rc;
}

static void assert_xattrs(struct fixture *f, uint64_t ino, int64_t revision, struct slice expected)
{
    struct slice list;

    assert_int_equal(0, xattrs_at(f, ino, revision, &list));
    assert_true(slice_equal(expected, list));
}

static void a_put_sets_owner_mode_and_attributes_in_one_revision(void **state)
{
    static const uint32_t types[] = {S_IFREG, S_IFDIR};

    for (size_t i = 0; i < 2; i++) {
        struct protection p = {.replaces = 15, .has = 7, .mode = 03750, .uid = 11, .gid = 12};
        struct node_stat st;
        struct fixture f;

        fixture_begin(&f);
        p.xattrs = list_of(&f, "user.a", S("1"));
        reach(&f, VERSION_0_3);
        assert_int_equal(STATUS_NOT_CAPABLE, put_with(&f, "/n", types[i] | 0750, p).status);
        reach(&f, VERSION_0_4);
        assert_int_equal(2, put_with(&f, "/n", types[i] | 0750, p).revision);
        st = stat_of(&f, "/n");
        assert_int_equal(types[i] | 03750, st.attrs.mode);
        assert_int_equal(11, st.attrs.uid);
        assert_int_equal(12, st.attrs.gid);
        assert_xattrs(&f, st.ino, 0, p.xattrs);

        put_with(&f, "/n", types[i] | 0700, (struct protection){.replaces = PROTECT_UID});
        assert_int_equal(st.ino, stat_of(&f, "/n").ino);
        assert_int_equal(ATTR_GID, stat_of(&f, "/n").attrs.has & (ATTR_UID | ATTR_GID));
        assert_xattrs(&f, st.ino, 0, p.xattrs);

        put_with(&f, "/n", types[i] | 0700, (struct protection){.replaces = PROTECT_XATTRS});
        assert_xattrs(&f, st.ino, 0, S(""));
        assert_xattrs(&f, st.ino, 3, p.xattrs);
        fixture_end(&f);
    }
}

static void a_malformed_protection_changes_nothing(void **state)
{
    const struct protection xattrs = {.replaces = PROTECT_XATTRS};
    struct protection wrong[] = {
        {.replaces = 16}, {.has = PROTECT_UID}, {.replaces = 1, .has = 1, .mode = 010000}, {.xattrs = S("\3a.b\1x")},
        xattrs, xattrs, xattrs, xattrs,
    };
    struct fixture f;

    fixture_begin(&f);
    reach(&f, VERSION_0_4);
    wrong[4].xattrs = list_of(&f, "times", S("the store's own"));
    wrong[5].xattrs = list_of(&f, ACL_ACCESS, S("no list"));
    wrong[6].xattrs = S("\3a.b\1x\3a.b\1y");
    wrong[7].xattrs = S("\3a.b\7short");
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_int_equal(STATUS_INVALID_REQUEST, put_with(&f, "/n", S_IFREG | 0600, wrong[i]).status);
    assert_int_equal(STATUS_INVALID_REQUEST, put_with(&f, "/n", 0, xattrs).status);
    assert_int_equal(STATUS_INVALID_REQUEST, put_with(&f, "/n", S_IFLNK | 0777, (struct protection){.replaces = 1}).status);
    assert_int_equal(NODE_NONE, stat_of(&f, "/n").type);
    fixture_end(&f);
}

static void a_key_that_parts_from_its_links_keeps_its_attributes(void **state)
{
    struct fixture f;

    fixture_begin(&f);
    reach(&f, VERSION_0_4);
    fixture_put(&f, "/a", "v");
    on_file(&f, COMMAND_FILE_SETXATTR, "/a", "user.a", "1");
    fixture_apply(&f, (struct command){.kind = COMMAND_FILE_RENAME, .file = {.path = S("/a"), .path2 = S("/b"), .flags = FILE_LINK}});
    fixture_put(&f, "/b", "w");
    assert_int_not_equal(stat_of(&f, "/a").ino, stat_of(&f, "/b").ino);
    assert_xattrs(&f, stat_of(&f, "/a").ino, 0, list_of(&f, "user.a", S("1")));
    assert_xattrs(&f, stat_of(&f, "/b").ino, 0, list_of(&f, "user.a", S("1")));
    fixture_end(&f);
}

static int count_old_xattrs(void *ctx, const struct store_table *t)
{
    if (strcmp(t->name, "old_xattrs") == 0)
        *(uint64_t *)ctx = t->rows;
    return 0;
}

static void the_history_begins_with_version_0_4_and_ends_with_compaction(void **state)
{
    struct store_read *r;
    struct slice list;
    struct fixture f;
    uint64_t ino, rows = 0;

    fixture_begin(&f);
    reach(&f, VERSION_0_3);
    fixture_put(&f, "/a", "v");
    ino = on_file(&f, COMMAND_FILE_SETXATTR, "/a", "user.a", "3").file.ino;
    reach(&f, VERSION_0_4);
    on_file(&f, COMMAND_FILE_SETXATTR, "/a", "user.a", "4");
    reach(&f, VERSION_0_4);
    on_file(&f, COMMAND_FILE_UNLINK, "/a", "", "");
    assert_int_equal(-ESTALE, xattrs_at(&f, ino, 2, &list));
    assert_xattrs(&f, ino, 3, list_of(&f, "user.a", S("3")));
    fixture_apply(&f, (struct command){.kind = COMMAND_COMPACT, .compact.revision = 4});
    assert_int_equal(-ESTALE, xattrs_at(&f, ino, 3, &list));
    assert_xattrs(&f, ino, 4, list_of(&f, "user.a", S("4")));
    assert_int_equal(0, store_read_begin(f.store, &r));
    assert_int_equal(0, store_tables(r, count_old_xattrs, &rows));
    store_read_end(r);
    assert_int_equal(2, rows); /* where the history begins, and what the unlink removed */
    fixture_end(&f);
}

/* ---- random changes, and what was seen after each ---- */

#define STEPS 400
#define PATHS 3

static const char *const paths[PATHS] = {"/a", "/b", "/c"};

struct seen {
    struct node_stat st;
    struct slice xattrs;
};

static struct result change_something(struct fixture *f, unsigned *seed)
{
    static const char *const names[] = {"user.a", "user.ab", "user.b"}, *const values[] = {"", "1", "22"};
    const char *path = paths[rand_r(seed) % PATHS], *name = names[rand_r(seed) % 3], *value = values[rand_r(seed) % 3];
    const uint32_t mode = 0700 | (uint32_t)rand_r(seed) % 2 * 055;
    const struct file_op with_mode = {.path = S(path), .attrs = {.has = ATTR_MODE, .mode = mode}};

    switch (rand_r(seed) % 10) {
    case 0:
        return fixture_apply(f, (struct command){.kind = COMMAND_FILE_MKDIR, .file = with_mode});
    case 1:
        return fixture_apply(f, (struct command){.kind = COMMAND_FILE_SETATTR, .file = with_mode});
    case 2:
        return on_file(f, rand_r(seed) % 2 != 0 ? COMMAND_FILE_UNLINK : COMMAND_FILE_RMDIR, path, "", "");
    case 3:
        return on_file(f, COMMAND_FILE_RENAME, path, paths[rand_r(seed) % PATHS], "");
    case 4:
        return put_with(f, path, (rand_r(seed) % 2 != 0 ? S_IFREG : S_IFDIR) | mode,
                        (struct protection){.replaces = PROTECT_XATTRS, .xattrs = list_of(f, name, S(value))});
    case 5:
        return on_file(f, COMMAND_FILE_REMOVEXATTR, path, name, "");
    default:
        return on_file(f, COMMAND_FILE_SETXATTR, path, name, value);
    }
}

struct periods {
    struct seen (*seen)[PATHS];
    size_t path;
    int64_t oldest, newest, next;
};

static int compare_period(void *ctx, int64_t from, int64_t to, const struct attrs *attrs)
{
    struct periods *p = ctx;

    assert_int_equal(p->next, from);
    p->next = to != INT64_MAX ? to + 1 : -1;
    for (int64_t rev = from > p->oldest ? from : p->oldest; rev <= to && rev <= p->newest; rev++) {
        const struct node_stat *st = &p->seen[rev][p->path].st;

        assert_int_equal(st->type == NODE_DIRECTORY ? st->attrs.mode : 0, (attrs->has & ATTR_MODE) != 0 ? attrs->mode : 0);
    }
    return 0;
}

static void compare_history(struct fixture *f, struct store_old_modes *modes, struct periods all)
{
    struct store_read *r;
    int rc;

    for (int64_t rev = all.oldest; rev <= all.newest; rev++)
        for (size_t i = 0; i < PATHS; i++)
            if (all.seen[rev][i].st.type != NODE_NONE)
                assert_xattrs(f, all.seen[rev][i].st.ino, rev, all.seen[rev][i].xattrs);
    assert_int_equal(0, store_read_begin(f->store, &r));
    while ((rc = store_old_modes_advance(modes, r, 7)) == -EAGAIN)
        assert_int_equal(-EAGAIN, store_old_modes_each(r, modes, S("/a"), compare_period, NULL));
    assert_int_equal(0, rc);
    for (all.path = 0; all.path < PATHS; all.path++) {
        all.next = 0;
        assert_int_equal(0, store_old_modes_each(r, modes, S(paths[all.path]), compare_period, &all));
        assert_int_equal(-1, all.next);
    }
    store_read_end(r);
}

static void each_revision_has_the_attributes_and_modes_that_were_seen_then(void **state)
{
    unsigned seed = getenv("SEED") != NULL ? (unsigned)atol(getenv("SEED")) : (unsigned)time(NULL);
    struct periods all = {.seen = calloc(STEPS + 2, sizeof(*all.seen)), .oldest = 1};
    struct store_old_modes *modes;
    struct fixture f;

    print_message("SEED=%u\n", seed);
    assert_non_null(all.seen);
    assert_int_equal(0, store_old_modes_new(&modes));
    fixture_begin(&f);
    reach(&f, VERSION_0_4);
    for (int step = 1; step <= STEPS; step++) {
        all.newest = change_something(&f, &seed).revision;
        for (size_t i = 0; i < PATHS; i++) {
            struct seen *s = &all.seen[all.newest][i];

            s->st = stat_of(&f, paths[i]);
            assert_int_equal(0, xattrs_at(&f, s->st.ino, 0, &s->xattrs));
        }
        if (step == STEPS / 2) {
            all.oldest = all.newest / 2 + 1;
            fixture_apply(&f, (struct command){.kind = COMMAND_COMPACT, .compact.revision = all.oldest});
        }
        if (step % (STEPS / 4) == 0)
            compare_history(&f, modes, all);
    }
    store_old_modes_free(modes);
    free(all.seen);
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_put_sets_owner_mode_and_attributes_in_one_revision),
        cmocka_unit_test(a_malformed_protection_changes_nothing),
        cmocka_unit_test(a_key_that_parts_from_its_links_keeps_its_attributes),
        cmocka_unit_test(the_history_begins_with_version_0_4_and_ends_with_compaction),
        cmocka_unit_test(each_revision_has_the_attributes_and_modes_that_were_seen_then),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
