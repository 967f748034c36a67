/* Content that several rows of the log refer to: what appends cost, what readers see, what compaction leaves. */
#include "tests/unit/store_fixture.h"

#include "base/parts.h"
#include "store/inspect.h"

enum { LINES = 300, LINE_BYTES = 40, FILE_BYTES = 1000000 };

static void begin(struct fixture *f)
{
    fixture_begin(f);
    fixture_apply(f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = VERSION_0_3});
}

static struct slice filled(struct fixture *f, char c, size_t n)
{
    uint8_t *p = arena_alloc(&f->arena, n);

    memset(p, c, n);
    return slice_make(p, n);
}

static struct result write_file(struct fixture *f, const char *path, struct slice value)
{
    return fixture_apply(f, (struct command){.kind = COMMAND_FILE_WRITE,
                                             .file = {.path = S(path), .value = value, .flags = FILE_CREATE}});
}

static struct result append(struct fixture *f, const char *path, struct slice value)
{
    return fixture_apply(f, (struct command){.kind = COMMAND_FILE_APPEND, .file = {.path = S(path), .value = value}});
}

static void compact(struct fixture *f, int64_t revision)
{
    struct store_batch *b;
    bool more = true;

    assert_int_equal(STATUS_OK,
                     fixture_apply(f, (struct command){.kind = COMMAND_COMPACT, .compact.revision = revision}).status);
    assert_int_equal(0, store_batch_begin(f->store, &b));
    while (more)
        assert_int_equal(0, store_batch_compact(b, 100, &more));
    assert_int_equal(0, store_batch_commit(b));
}

static struct store_meta meta_of(struct fixture *f)
{
    struct store_meta meta;
    struct store_read *r;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_read_meta(r, &meta));
    store_read_end(r);
    return meta;
}

static void tell(void *ctx, const char *text)
{
    fail_msg("%s", text);
}

/* Everything fits; *ret_rows: of the log. */
static uint64_t check(struct fixture *f)
{
    struct store_check sums;
    struct store_read *r;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_check(r, tell, NULL, &sums));
    store_read_end(r);
    return sums.log_rows;
}

static void expect_lines(struct fixture *f, const char *path, int64_t revision, int lines)
{
    struct store_read *r;
    struct slice value;
    uint16_t status;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_value_at(r, S(path), revision, &f->arena, &value, &status));
    assert_int_equal(STATUS_OK, status);
    assert_int_equal(FILE_BYTES + lines * LINE_BYTES, value.len);
    assert_int_equal('.', value.data[FILE_BYTES - 1]);
    for (int i = 0; i < lines; i++)
        for (int j = 0; j < LINE_BYTES; j++)
            assert_int_equal('a' + i % 26, value.data[FILE_BYTES + i * LINE_BYTES + j]);
    store_read_end(r);
}

static void an_append_costs_what_it_adds(void **state)
{
    struct fixture f;
    struct store_meta before, after;
    int64_t first;

    begin(&f);
    fixture_apply(&f, (struct command){.kind = COMMAND_QUOTA_SET, .quota.bytes = 1 << 30});
    first = write_file(&f, "/log", filled(&f, '.', FILE_BYTES)).revision;
    before = meta_of(&f);
    for (int i = 0; i < LINES; i++)
        assert_int_equal(STATUS_OK, append(&f, "/log", filled(&f, (char)('a' + i % 26), LINE_BYTES)).status);
    after = meta_of(&f);
    assert_true(after.logical_bytes - before.logical_bytes < LINES * (LINE_BYTES + 100));
    assert_true(after.db_bytes_in_use - before.db_bytes_in_use < LINES * 1000);
    /* Every version is whole. */
    for (int i = 0; i <= LINES; i += 37)
        expect_lines(&f, "/log", first + i, i);
    check(&f);
    compact(&f, first + 150);
    expect_lines(&f, "/log", first + 150, 150);
    expect_lines(&f, "/log", first + LINES, LINES);
    check(&f);
    /* With its last version all of it goes. */
    write_file(&f, "/log", S("short"));
    compact(&f, meta_of(&f).revision);
    assert_int_equal(1, check(&f));
    assert_true(meta_of(&f).db_bytes_in_use < 200000);
    fixture_end(&f);
}

/* Watchers and prev_kv see the value as it was with that change. */
static int see_sizes(void *ctx, const struct event *e)
{
    uint64_t *sizes = ctx;

    sizes[e->rev.main] = e->value_len;
    return 0;
}

static void an_appended_file_goes_on_under_another_name(void **state)
{
    struct fixture f;
    struct store_read *r;
    uint64_t sizes[16] = {0};
    int64_t next;
    uint16_t status;

    begin(&f);
    write_file(&f, "/log", filled(&f, '.', FILE_BYTES)); /* 2 */
    append(&f, "/log", filled(&f, 'a', LINE_BYTES));     /* 3 */
    fixture_apply(&f, (struct command){.kind = COMMAND_FILE_RENAME, .file = {.path = S("/log"), .path2 = S("/old")}});
    append(&f, "/old", filled(&f, 'b', LINE_BYTES)); /* 5 */
    write_file(&f, "/log", S("new"));
    expect_lines(&f, "/log", 3, 1);
    expect_lines(&f, "/old", 4, 1);
    expect_lines(&f, "/old", 5, 2);
    assert_int_equal(0, store_read_begin(f.store, &r));
    assert_int_equal(0, store_events(r, 1, see_sizes, sizes, &next, &status));
    store_read_end(r);
    assert_true(sizes[2] == FILE_BYTES && sizes[3] == FILE_BYTES + LINE_BYTES && sizes[5] == FILE_BYTES + 2 * LINE_BYTES);
    for (int64_t revision = 2; revision <= 6; revision++) {
        compact(&f, revision);
        expect_lines(&f, revision < 4 ? "/log" : "/old", revision, revision == 2 ? 0 : revision < 5 ? 1 : 2);
        check(&f);
    }
    fixture_delete(&f, "/old", S(""));
    compact(&f, 7);
    fixture_put(&f, "/x", "");
    compact(&f, 8);
    assert_int_equal(2, check(&f));
    fixture_end(&f);
}

static struct result link_file(struct fixture *f, const char *path, const char *name)
{
    return fixture_apply(f, (struct command){.kind = COMMAND_FILE_RENAME,
                                             .file = {.path = S(path), .path2 = S(name), .flags = FILE_LINK}});
}

static struct node_stat stat_of(struct fixture *f, const char *path, uint64_t *ret_links)
{
    struct store_read *r;
    struct node_stat stat;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_stat(r, S(path), &stat));
    assert_int_equal(0, store_link_count(r, stat.ino, ret_links));
    store_read_end(r);
    return stat;
}

static void names_share_a_file(void **state)
{
    static const char *const names[] = {"/a", "/b", "/c"};
    struct fixture f;
    struct node_stat a, other;
    uint64_t before, links;

    begin(&f);
    fixture_apply(&f, (struct command){.kind = COMMAND_QUOTA_SET, .quota.bytes = 1 << 30});
    write_file(&f, "/a", filled(&f, '.', FILE_BYTES)); /* 2 */
    before = meta_of(&f).logical_bytes;
    assert_int_equal(STATUS_OK, link_file(&f, "/a", "/b").status);
    assert_int_equal(STATUS_OK, link_file(&f, "/b", "/c").status);
    assert_true(meta_of(&f).logical_bytes - before < 2000);
    assert_int_equal(STATUS_EXISTS, link_file(&f, "/a", "/c").status);
    assert_int_equal(STATUS_NO_ENTRY, link_file(&f, "/z", "/y").status);
    assert_int_equal(STATUS_NO_ENTRY, link_file(&f, "/a", "/nowhere/b").status);
    append(&f, "/b", filled(&f, 'a', LINE_BYTES)); /* 5 */
    a = stat_of(&f, "/a", &links);
    assert_int_equal(3, links);
    for (int i = 0; i < 3; i++) {
        other = stat_of(&f, names[i], &links);
        assert_true(other.ino == a.ino && other.mod.main == 5 && other.size == FILE_BYTES + LINE_BYTES);
        expect_lines(&f, names[i], 5, 1);
    }
    /* Each name may go, and each compaction come, in any order: who has the content keeps it. */
    fixture_put(&f, "/a", "of its own"); /* 6 */
    assert_true(stat_of(&f, "/a", &links).ino != a.ino && links == 1);
    compact(&f, 6);
    compact(&f, fixture_put(&f, "/x", "").revision);
    expect_lines(&f, "/b", 0, 1);
    fixture_delete(&f, "/b", S(""));
    compact(&f, 8);
    compact(&f, fixture_put(&f, "/x", "").revision);
    expect_lines(&f, "/c", 0, 1);
    stat_of(&f, "/c", &links);
    assert_int_equal(1, links);
    append(&f, "/c", filled(&f, 'b', LINE_BYTES)); /* 10 */
    expect_lines(&f, "/c", 0, 2);
    check(&f);
    fixture_delete(&f, "/c", S(""));
    compact(&f, fixture_put(&f, "/x", "").revision);
    assert_int_equal(2, check(&f));
    assert_true(meta_of(&f).db_bytes_in_use < 200000);
    fixture_end(&f);
}

/* Members of 0.2 write the whole value; what they wrote is appended to as well. */
static void appends_are_as_before_until_all_members_know(void **state)
{
    struct fixture f;
    uint64_t before;

    fixture_begin(&f);
    fixture_apply(&f, (struct command){.kind = COMMAND_QUOTA_SET, .quota.bytes = 1 << 30});
    write_file(&f, "/log", filled(&f, '.', FILE_BYTES));
    before = meta_of(&f).logical_bytes;
    append(&f, "/log", filled(&f, 'a', LINE_BYTES));
    assert_true(meta_of(&f).logical_bytes - before > FILE_BYTES);
    fixture_apply(&f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = VERSION_0_3});
    before = meta_of(&f).logical_bytes;
    append(&f, "/log", filled(&f, 'b', LINE_BYTES));
    assert_true(meta_of(&f).logical_bytes - before < 200);
    expect_lines(&f, "/log", 4, 2);
    fixture_end(&f);
}

static struct result patch(struct fixture *f, const char *path, uint32_t at, struct slice text, struct attrs attrs)
{
    uint8_t *parts = arena_alloc(&f->arena, PART_HEADER_BYTES + text.len);
    const size_t len = text.len != 0 ? (size_t)(part_put(parts, at, text) - parts) : 0;

    return fixture_apply(f, (struct command){.kind = COMMAND_FILE_WRITE,
                                             .file = {.path = S(path), .value = {parts, len}, .flags = FILE_PARTS, .attrs = attrs}});
}

static void expect_at(struct fixture *f, const char *path, int64_t revision, uint64_t len, size_t at, const char *text)
{
    struct store_read *r;
    struct slice value;
    uint16_t status;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_value_at(r, S(path), revision, &f->arena, &value, &status));
    assert_int_equal(STATUS_OK, status);
    assert_int_equal(len, value.len);
    assert_memory_equal(text, value.data + at, strlen(text));
    store_read_end(r);
}

/* All names have it, old versions stay, and what is not written stays as it is now, not as its writer knew it. */
static void parts_go_into_the_content_that_is_there(void **state)
{
    const struct attrs none = {0}, mode = {.has = ATTR_MODE, .mode = 0600}, cut = {.has = ATTR_SIZE, .size = 500};
    struct fixture f;
    uint64_t before;

    begin(&f);
    write_file(&f, "/f", filled(&f, '.', FILE_BYTES)); /* 2 */
    fixture_apply(&f, (struct command){.kind = COMMAND_FILE_RENAME, .file = {.path = S("/f"), .path2 = S("/g"), .flags = FILE_LINK}});
    assert_int_equal(4, patch(&f, "/f", 70000, S("one"), none).revision);
    assert_int_equal(5, patch(&f, "/g", 70002, S("two"), mode).revision);
    expect_at(&f, "/f", 2, FILE_BYTES, 69999, ".......");
    expect_at(&f, "/g", 4, FILE_BYTES, 69999, ".one...");
    expect_at(&f, "/f", 5, FILE_BYTES, 69999, ".ontwo.");
    expect_at(&f, "/g", 5, FILE_BYTES, 69999, ".ontwo.");
    before = meta_of(&f).logical_bytes;
    assert_int_equal(FILE_BYTES + 7, patch(&f, "/f", FILE_BYTES + 4, S("end"), none).file.size); /* costs what is new */
    expect_at(&f, "/f", 6, FILE_BYTES + 7, FILE_BYTES - 1, ".");
    expect_at(&f, "/f", 6, FILE_BYTES + 7, FILE_BYTES + 4, "end");
    assert_true(meta_of(&f).logical_bytes < before + 1000);
    check(&f);
    assert_int_equal(500, patch(&f, "/f", 0, S(""), cut).file.size);
    assert_int_equal(503, patch(&f, "/f", PART_BEHIND, S("and"), cut).file.size);
    assert_int_equal(1003, patch(&f, "/f", 1000, S("far"), none).file.size); /* zeros between */
    expect_at(&f, "/f", 9, 1003, 499, ".and");
    expect_at(&f, "/f", 9, 1003, 1000, "far");
    assert_int_equal(STATUS_NO_ENTRY, patch(&f, "/none", 0, S("x"), none).status);
    assert_int_equal(STATUS_TOO_LARGE, patch(&f, "/f", STAGE_TAKE_MAX_BYTES, S("x"), none).status);
    assert_int_equal(STATUS_STALE, patch(&f, "/f", FILE_MAX_BYTES + 1003, S("x"), none).status); /* too many zeros */
    assert_int_equal(STATUS_INVALID_REQUEST, patch(&f, "/f", 499, S("xy"), cut).status);
    assert_int_equal(9, meta_of(&f).revision);
    check(&f);
    fixture_end(&f);
}

static int count_inline(void *ctx, const struct store_row *row)
{
    *(unsigned *)ctx += row->is_inline;
    return 0;
}

static unsigned copies(struct fixture *f)
{
    struct store_read *r;
    unsigned count = 0;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_each_row(r, STORE_ROWS_KEYS, count_inline, &count));
    store_read_end(r);
    return count;
}

static void values_are_kept_once_when_no_member_can_go_back(void **state)
{
    struct fixture f;

    fixture_begin(&f);
    store_close(f.store);
    f.flags = STORE_VALUES_ONCE;
    fixture_open(&f);
    write_file(&f, "/f", filled(&f, 'a', 65));
    assert_int_equal(1, copies(&f));
    fixture_apply(&f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = VERSION_0_3});
    write_file(&f, "/f", filled(&f, 'b', 65));
    assert_int_equal(0, copies(&f));
    compact(&f, meta_of(&f).revision);
    expect_at(&f, "/f", 0, 65, 62, "bbb");
    write_file(&f, "/f", filled(&f, 'c', 64));
    assert_int_equal(1, copies(&f));
    check(&f);
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_append_costs_what_it_adds),
        cmocka_unit_test(parts_go_into_the_content_that_is_there),
        cmocka_unit_test(an_appended_file_goes_on_under_another_name),
        cmocka_unit_test(names_share_a_file),
        cmocka_unit_test(values_are_kept_once_when_no_member_can_go_back),
        cmocka_unit_test(appends_are_as_before_until_all_members_know),
    };

    return cmocka_run_group_tests_name("store_content", tests, NULL, NULL);
}
