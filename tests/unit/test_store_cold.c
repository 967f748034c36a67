/* Data that is not in the page cache: how many pages a transaction has to wait for. The tests count blocks read from the disk,
 * not time. wrap: posix_fadvise */
#include "tests/unit/store_fixture.h"

#include <fcntl.h>
#include <sys/resource.h>

enum { MIB = 1024 * 1024, PAGE_BYTES = 4096 };

static long advised_pages; /* read because of advice, for which nobody waits */

static long pages_read(void)
{
    struct rusage usage;

    assert_int_equal(0, getrusage(RUSAGE_THREAD, &usage));
    return usage.ru_inblock / (PAGE_BYTES / 512);
}

int __real_posix_fadvise(int fd, off_t offset, off_t len, int advice);
int __wrap_posix_fadvise(int fd, off_t offset, off_t len, int advice);
int __wrap_posix_fadvise(int fd, off_t offset, off_t len, int advice)
{
    const long before = pages_read();
    const int rc = __real_posix_fadvise(fd, offset, len, advice);

    advised_pages += pages_read() - before;
    return rc;
}

static long pages_waited_for(void)
{
    return pages_read() - advised_pages;
}

/* Opens the store again with none of its pages in memory. Skips the test where that cannot be done or counted. */
static void make_cold(struct fixture *f)
{
    char path[192], byte;
    long before;
    bool counted;
    int fd;

    store_close(f->store);
    snprintf(path, sizeof(path), "%s/env.1/data.mdb", f->store_dir);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0 && fsync(fd) == 0 && posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0);
    before = pages_read();
    assert_int_equal(1, pread(fd, &byte, 1, 0));
    counted = pages_read() > before && sysconf(_SC_PAGESIZE) == PAGE_BYTES;
    close(fd);
    fixture_open(f);
    if (!counted) {
        print_message("skipped: reads from the file system of %s cannot be counted in pages of 4 KiB\n", f->dir);
        fixture_end(f);
        skip();
    }
}

static void begin(struct fixture *f)
{
    fixture_begin(f);
    fixture_apply(f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = APPLY_VERSION});
}

/* kind is COMMAND_FILE_WRITE or COMMAND_FILE_APPEND. Returns the revision. */
static int64_t write_file(struct fixture *f, uint16_t kind, const char *path, size_t bytes)
{
    const struct file_op op = {.path = S(path), .value = slice_make(arena_alloc(&f->arena, bytes), bytes),
                               .flags = kind == COMMAND_FILE_WRITE ? FILE_CREATE : 0};
    const struct result r = fixture_apply(f, (struct command){.kind = kind, .file = op});

    assert_int_equal(STATUS_OK, r.status);
    return r.revision;
}

static struct store_batch *apply_uncommitted(struct fixture *f, struct command cmd)
{
    struct store_batch *b;
    struct result result;
    bool fresh;

    assert_int_equal(0, store_batch_begin(f->store, &b));
    assert_int_equal(0, store_apply(b, ++f->index, 1, 0, &cmd, &f->arena, &result, &fresh));
    assert_int_equal(STATUS_OK, result.status);
    assert_int_equal(0, store_batch_advance(b, f->index, 1));
    return b;
}

/* Counts from now on; pages of the program itself may be read too, so the bounds below leave some room. */
struct count {
    long read, waited;
};

static struct count count_begin(void)
{
    return (struct count){pages_read(), pages_waited_for()};
}

static void assert_pages(struct count since, long read_least, long waited_most)
{
    assert_in_range(pages_read() - since.read, read_least, 2 * read_least + 200);
    assert_in_range(pages_waited_for() - since.waited, 0, waited_most);
}

static void a_removal_finds_its_pages_read_ahead(void **state)
{
    struct store_compact_ahead ahead = {.rows = 0};
    struct store_batch *b;
    struct store_read *r;
    struct fixture f;
    struct count count;
    int64_t revision = 0;
    bool more;

    begin(&f);
    for (int i = 0; i < 5; i++) {
        write_file(&f, COMMAND_FILE_WRITE, "/rewritten", MIB);
        write_file(&f, COMMAND_FILE_WRITE, "/grown", 1000);
        revision = write_file(&f, COMMAND_FILE_APPEND, "/grown", MIB);
    }
    assert_int_equal(0, store_batch_commit(apply_uncommitted(&f, (struct command){.kind = COMMAND_COMPACT,
                                                                                  .compact.revision = revision})));
    make_cold(&f);
    count = count_begin();
    assert_int_equal(0, store_read_begin(f.store, &r));
    while (store_compact_read_ahead(r, INT64_MAX, &ahead) == 1)
        ;
    store_read_end(r);
    assert_int_equal(15, ahead.rows);
    assert_in_range(ahead.bytes, 8 * MIB, 8 * MIB + MIB / 8);
    assert_pages(count, 8 * MIB / PAGE_BYTES, 300);
    count = count_begin();
    assert_int_equal(0, store_batch_begin(f.store, &b));
    assert_int_equal(0, store_batch_compact(b, ahead.rows + 1, &more));
    assert_int_equal(0, store_batch_commit(b));
    assert_false(more);
    assert_pages(count, 0, 60);
    fixture_end(&f);
}

/* An update in place copies the file inside the write transaction. Front ends read values with the same code. */
static void long_values_are_requested_ahead(void **state)
{
    static const char *const paths[] = {"/written", "/grown"};
    struct fixture f;

    begin(&f);
    write_file(&f, COMMAND_FILE_WRITE, "/written", 4 * MIB);
    write_file(&f, COMMAND_FILE_WRITE, "/grown", 1000);
    write_file(&f, COMMAND_FILE_APPEND, "/grown", 4 * MIB);
    for (size_t i = 0; i < 2; i++) {
        const struct file_op cut = {.path = S(paths[i]), .attrs = {.has = ATTR_SIZE, .size = 4 * MIB - 1}};
        struct count count;

        make_cold(&f);
        count = count_begin();
        store_batch_abort(apply_uncommitted(&f, (struct command){.kind = COMMAND_FILE_SETATTR, .file = cut}));
        assert_pages(count, 4 * MIB / PAGE_BYTES, 150);
    }
    fixture_end(&f);
}

/* The keys are written in an order that scatters their pages over the file. */
static void commands_on_many_keys_request_their_pages_ahead(void **state)
{
    enum { KEYS = 9973, LEASE = 5 };
    const struct command commands[] = {
        {.kind = COMMAND_DELETE_RANGE, .del = {S("/d/"), S("/d0"), false}},
        {.kind = COMMAND_FILE_RENAME, .file = {.path = S("/d"), .path2 = S("/e")}},
        {.kind = COMMAND_LEASE_REVOKE, .lease.id = LEASE},
    };
    struct store_batch *b;
    struct fixture f;

    begin(&f);
    b = apply_uncommitted(&f, (struct command){.kind = COMMAND_LEASE_GRANT, .lease = {.id = LEASE, .ttl_s = 60}});
    for (int i = 0; i < KEYS; i++) {
        static const uint8_t value[400];
        struct command put = {.kind = COMMAND_PUT, .put = {.value = slice_make(value, sizeof(value)), .lease = LEASE}};
        struct result result;
        char key[32];
        bool fresh;

        snprintf(key, sizeof(key), "/d/%05d", i * 4001 % KEYS);
        put.put.key = S(key);
        assert_int_equal(0, store_apply(b, ++f.index, 1, 0, &put, &f.arena, &result, &fresh));
    }
    assert_int_equal(0, store_batch_commit(b));
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        struct count count;

        make_cold(&f);
        count = count_begin();
        store_batch_abort(apply_uncommitted(&f, commands[i]));
        assert_pages(count, 1200, 300);
    }
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_removal_finds_its_pages_read_ahead),
        cmocka_unit_test(long_values_are_requested_ahead),
        cmocka_unit_test(commands_on_many_keys_request_their_pages_ahead),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
