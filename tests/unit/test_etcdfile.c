/* etcd's file format: a file that etcd has written, and what the writer makes, read back. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "etcdfile/bolt.h"
#include "etcdfile/page.h"
#include "etcdfile/rows.h"
#include "proto/etcd.h"

struct file {
    uint8_t *data;
    size_t len;
};

static int read_memory(void *ctx, uint64_t at, void *out, size_t len)
{
    const struct file *f = ctx;

    assert_true(at + len <= f->len); /* the reader asks for nothing behind the end */
    memcpy(out, f->data + at, len);
    return 0;
}

static struct bolt_source source_of(struct file *f)
{
    return (struct bolt_source){read_memory, f, f->len};
}

static struct file load_golden(void)
{
    struct file f = {malloc(1 << 20), 0};
    FILE *in = fopen("tests/fixtures/etcd-3.6.4.snapshot", "rb");

    assert_non_null(in);
    f.len = fread(f.data, 1, 1 << 20, in) - 32; /* without its digest */
    fclose(in);
    assert_int_equal(f.len % 512, 0);
    return f;
}

static void a_file_of_etcd_has_its_revisions(void **state)
{
    struct file f = load_golden();
    struct bolt_source source = source_of(&f);
    struct bolt_cursor *c;
    struct slice key, value;
    struct bolt b;
    int64_t last = 0;
    size_t rows = 0, deletions = 0;

    assert_int_equal(bolt_open(&b, &source), 0);
    assert_int_equal(bolt_bucket(&b, slice_from_str("no such"), &c), -ENOENT);
    assert_int_equal(bolt_bucket(&b, slice_from_str("key"), &c), 0);
    while (bolt_next(c, &key, &value) == 1) {
        struct etcdfile_revision rev;
        struct kv kv;

        assert_int_equal(etcdfile_revision_decode(key, &rev), 0);
        assert_int_equal(etcd_kv_decode(value, &kv), 0);
        assert_true(kv.key.len > 0 && (rev.is_deletion || kv.mod_revision == rev.main));
        deletions += rev.is_deletion;
        last = rev.main;
        rows++;
    }
    bolt_cursor_free(c);
    assert_int_equal(last, 13);
    assert_int_equal(deletions, 1);
    assert_int_equal(rows, 8);
    free(f.data);
}

/* Any one byte of a head, of the list of buckets or of a page's list may lie: then it is an error, or other rows, and nothing else. */
static void a_damaged_file_is_an_error_with_its_place(void **state)
{
    struct file f = load_golden();
    struct bolt_source source = source_of(&f);
    struct bolt b;
    size_t faults = 0;

    for (size_t at = 0; at < f.len; at += 7) {
        struct bolt_cursor *c;
        struct slice key, value;
        int rc;

        f.data[at] ^= 0x41;
        rc = bolt_open(&b, &source);
        if (rc == 0)
            rc = bolt_bucket(&b, slice_from_str("key"), &c);
        if (rc == 0) {
            while ((rc = bolt_next(c, &key, &value)) == 1)
                ;
            bolt_cursor_free(c);
        }
        if (rc == -EUCLEAN) {
            assert_true(b.fault[0] != '\0');
            faults++;
        }
        f.data[at] ^= 0x41;
    }
    assert_true(faults > 20);
    source.bytes -= 4096;
    assert_int_equal(bolt_open(&b, &source), -EUCLEAN);
    assert_non_null(strstr(b.fault, "truncated"));
    free(f.data);
}

#define ROWS 70000

static void add_rows(struct bolt_tree *t, size_t n, char letter)
{
    char *big = malloc(20000);

    if (big == NULL)
        abort();
    memset(big, letter, 20000);
    for (size_t i = 0; i < n; i++) {
        char key[32];

        snprintf(key, sizeof(key), "%c%08zu", letter, i);
        bolt_tree_add(t, slice_from_str(key), slice_make(big, i % 1000 == 7 ? 20000 : i % 50));
    }
    free(big);
}

static void read_rows(struct bolt *b, const char *bucket, size_t n, char letter)
{
    struct bolt_cursor *c;
    struct slice key, value;
    size_t rows = 0;

    assert_int_equal(bolt_bucket(b, slice_from_str(bucket), &c), 0);
    while (bolt_next(c, &key, &value) == 1) {
        char expected[16];

        snprintf(expected, sizeof(expected), "%c%08zu", letter, rows);
        assert_true(slice_equal(key, slice_from_str(expected)));
        assert_int_equal(value.len, rows % 1000 == 7 ? 20000 : rows % 50);
        assert_true(value.len == 0 || (value.data[0] == letter && value.data[value.len - 1] == letter));
        rows++;
    }
    assert_string_equal(b->fault, "");
    assert_int_equal(rows, n);
    bolt_cursor_free(c);
}

static void what_is_written_reads_back(void **state)
{
    struct bolt_name names[] = {{"empty", 0}, {"large", 0}, {"small", 0}};
    struct bolt_tree empty, large, small;
    struct bolt_writer w;
    struct bytes all;
    struct file f;
    struct bolt_source source;
    struct bolt b;
    uint64_t root;

    bolt_writer_init(&w);
    bolt_tree_init(&empty, &w);
    bolt_tree_init(&large, &w);
    bolt_tree_init(&small, &w);
    add_rows(&small, 3, 's');
    add_rows(&large, ROWS, 'l');
    names[0].root = bolt_tree_end(&empty);
    names[1].root = bolt_tree_end(&large);
    names[2].root = bolt_tree_end(&small);
    root = bolt_writer_end(&w, names, 3);
    assert_int_equal(w.status, 0);
    bytes_init(&all);
    bolt_head(root, w.next_page, &all);
    bytes_append(&all, bytes_slice(&w.out));
    assert_int_equal(all.len, w.next_page * BOLT_PAGE_BYTES);
    f = (struct file){all.data, all.len};
    source = source_of(&f);
    assert_int_equal(bolt_open(&b, &source), 0);
    read_rows(&b, "empty", 0, 'e');
    read_rows(&b, "large", ROWS, 'l');
    read_rows(&b, "small", 3, 's');
    bytes_fini(&all);
    bolt_tree_fini(&empty);
    bolt_tree_fini(&large);
    bolt_tree_fini(&small);
    bolt_writer_fini(&w);
}

/* Writes a bucket of that many rows, checks its branch pages and reads it back. */
static void check_branches(size_t rows, size_t key_bytes, size_t value_bytes)
{
    struct bolt_name name = {"key", 0};
    uint8_t *row = calloc(1, key_bytes + value_bytes);
    struct bolt_source source;
    struct bolt_cursor *c;
    struct slice key, value;
    struct bolt_writer w;
    struct bolt_tree t;
    struct bytes all;
    struct file f;
    struct bolt b;
    uint64_t root;

    if (row == NULL)
        abort();
    bolt_writer_init(&w);
    bolt_tree_init(&t, &w);
    for (size_t i = 0; i < rows; i++) {
        put_be32(row, (uint32_t)i);
        bolt_tree_add(&t, slice_make(row, key_bytes), slice_make(row + key_bytes, value_bytes));
    }
    name.root = bolt_tree_end(&t);
    root = bolt_writer_end(&w, &name, 1);
    assert_int_equal(w.status, 0);
    bytes_init(&all);
    bolt_head(root, w.next_page, &all);
    bytes_append(&all, bytes_slice(&w.out));
    for (size_t at = 0; at < all.len; at += (1 + (size_t)get_le32(all.data + at + 12)) * BOLT_PAGE_BYTES)
        if (get_le16(all.data + at + 8) == PAGE_BRANCH && get_le16(all.data + at + 10) < 2)
            fail_msg("%zu rows with keys of %zu bytes: page %zu has one child", rows, key_bytes, at / BOLT_PAGE_BYTES);
    f = (struct file){all.data, all.len};
    source = source_of(&f);
    assert_int_equal(bolt_open(&b, &source), 0);
    assert_int_equal(bolt_bucket(&b, slice_from_str("key"), &c), 0);
    for (size_t i = 0; i < rows; i++) {
        assert_int_equal(bolt_next(c, &key, &value), 1);
        assert_int_equal(get_be32(key.data), i);
    }
    assert_int_equal(bolt_next(c, &key, &value), 0);
    bolt_cursor_free(c);
    bytes_fini(&all);
    bolt_tree_fini(&t);
    bolt_writer_fini(&w);
    free(row);
}

/* bbolt panics when it rebalances a page whose parent has no other child. Long keys make deep trees of few rows. */
static void every_branch_page_has_two_children(void **state)
{
    for (size_t rows = 0; rows <= 260; rows++) {
        check_branches(rows, 17, 3000);
        check_branches(rows, 900, 2000);
    }
    for (size_t rows = 0; rows <= 40; rows++) {
        check_branches(rows, 1500, 0);
        check_branches(rows, 3000, 0);
        check_branches(rows, BOLT_KEY_MAX_BYTES, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_of_etcd_has_its_revisions),
        cmocka_unit_test(a_damaged_file_is_an_error_with_its_place),
        cmocka_unit_test(what_is_written_reads_back),
        cmocka_unit_test(every_branch_page_has_two_children),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
