/* base/: buffers that grow, readers that never pass the end, the CRC's published values, arenas, errors. */
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/parts.h"
#include "base/duration.h"
#include "base/help.h"
#include "base/histogram.h"
#include "base/list.h"
#include "base/logger.h"
#include "base/nearest.h"
#include "base/status.h"
#include "base/streams.h"
#include "base/timeslice.h"

#define crc32c crc32c_again /* for its static parts: the portable one never runs on most machines */
uint32_t crc32c_again(uint32_t crc, const void *data, size_t len);
#include "base/crc32c.c"
#undef crc32c

static void crc32c_is_the_same_without_the_instruction(void **state)
{
    uint8_t data[1601]; /* four times three blocks, and more */

    for (size_t i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)(i * 167 + i / 251 + 13);
    for (size_t len = 0; len <= sizeof(data); len++)
        assert_int_equal(~crc_portable(~0u, data, len), crc32c(0, data, len));
}

static void integers_round_trip_in_little_endian(void **state)
{
    struct bytes b;
    struct reader r;

    bytes_init(&b);
    bytes_u8(&b, 0x12);
    bytes_u16(&b, 0x3456);
    bytes_u32(&b, 0x789abcde);
    bytes_u64(&b, 0x0123456789abcdefULL);
    assert_int_equal(bytes_status(&b), 0);
    assert_memory_equal(b.data, "\x12\x56\x34\xde\xbc\x9a\x78\xef\xcd\xab\x89\x67\x45\x23\x01", 15);
    r = reader_make(bytes_slice(&b));
    assert_int_equal(reader_u8(&r), 0x12);
    assert_int_equal(reader_u16(&r), 0x3456);
    assert_int_equal(reader_u32(&r), 0x789abcde);
    assert_int_equal(reader_u64(&r), 0x0123456789abcdefULL);
    assert_true(reader_at_end(&r));
    assert_int_equal(reader_status(&r), 0);
    bytes_fini(&b);
}

static void varints_round_trip(void **state)
{
    static const uint64_t values[] = {0, 1, 127, 128, 16383, 16384, UINT32_MAX, INT64_MAX, UINT64_MAX};
    struct bytes b;

    bytes_init(&b);
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        bytes_varint(&b, values[i]);
    struct reader r = reader_make(bytes_slice(&b));
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        assert_int_equal(reader_varint(&r), values[i]);
    assert_true(reader_at_end(&r) && reader_status(&r) == 0);
    bytes_fini(&b);
}

static void varints_that_lie_are_refused(void **state)
{
    static const char *const bad[] = {"\x80", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02",
                                      "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x80\x01"};

    for (size_t i = 0; i < 3; i++) {
        struct reader r = reader_make(slice_from_str(bad[i]));

        assert_int_equal(reader_varint(&r), 0);
        assert_int_equal(reader_status(&r), -EBADMSG);
    }
}

static void a_length_past_the_end_yields_nothing_and_sticks(void **state)
{
    struct reader r = reader_make(slice_make("\x05\x00\x00\x00"
                                             "abc",
                                             7));
    struct slice s = reader_u32_slice(&r);

    assert_int_equal(s.len, 0);
    assert_int_equal(reader_status(&r), -EBADMSG);
    assert_int_equal(reader_u8(&r), 0); /* not 'a': an error is final */
    assert_true(reader_at_end(&r));
    r = reader_make(slice_make("\xff\xff\xff\xff\xff\xff\xff\xff\x7f", 9));
    assert_int_equal(reader_varint_slice(&r).len, 0);
    assert_int_equal(reader_status(&r), -EBADMSG);
}

static void an_empty_slice_reads_as_the_end(void **state)
{
    struct reader r = reader_make(slice_make(NULL, 0));

    assert_true(reader_at_end(&r));
    assert_int_equal(reader_status(&r), 0);
    assert_int_equal(reader_raw(&r, 0).len, 0);
    assert_int_equal(reader_status(&r), 0);
}

static void taken_bytes_leave_an_empty_buffer(void **state)
{
    struct bytes b;
    size_t len = 0;
    uint8_t *p;

    bytes_init(&b);
    for (int i = 0; i < 1000; i++)
        bytes_u32(&b, 0);
    bytes_patch_u32(&b, 3996, 0x64636261);
    p = bytes_take(&b, &len);
    assert_int_equal(len, 4000);
    assert_memory_equal(p + 3996, "abcd", 4);
    assert_int_equal(b.len, 0);
    free(p);
    bytes_fini(&b);
}

static void a_size_past_all_memory_is_a_sticky_error(void **state)
{
    struct bytes b;

    bytes_init(&b);
    bytes_u8(&b, 1);
    assert_null(bytes_grow(&b, SIZE_MAX / 2));
    bytes_u8(&b, 2);
    assert_int_equal(bytes_status(&b), -ENOMEM);
    bytes_fini(&b);
}

/* Values of RFC 3720, B.4, and that pieces in any cut give the whole. */
static void crc32c_has_the_published_values(void **state)
{
    uint8_t zeros[32] = {0}, ones[32], up[32];

    memset(ones, 0xff, 32);
    for (int i = 0; i < 32; i++)
        up[i] = (uint8_t)i;
    assert_int_equal(crc32c(0, zeros, 32), 0x8a9136aa);
    assert_int_equal(crc32c(0, ones, 32), 0x62a8ab43);
    assert_int_equal(crc32c(0, up, 32), 0x46dd794e);
    for (size_t cut = 0; cut <= 32; cut++)
        assert_int_equal(crc32c(crc32c(0, up, cut), up + cut, 32 - cut), 0x46dd794e);
}

static void slices_order_by_bytes_and_then_length(void **state)
{
    assert_true(slice_cmp(slice_from_str("a"), slice_from_str("b")) < 0);
    assert_true(slice_cmp(slice_from_str("a"), slice_from_str("a/b")) < 0);
    assert_true(slice_cmp(slice_make("\xff", 1), slice_make("\x7f", 1)) > 0);
    assert_true(slice_cmp(slice_make(NULL, 0), slice_make("", 0)) == 0);
    assert_true(slice_has_prefix(slice_from_str("/a/b"), slice_from_str("/a")));
    assert_false(slice_has_prefix(slice_from_str("/a"), slice_from_str("/a/b")));
}

static void arena_memory_is_zeroed_aligned_and_counted(void **state)
{
    struct arena a;
    struct slice copy;

    arena_init(&a);
    for (size_t n = 1; n < 20000; n = n * 3 + 1) {
        uint8_t *p = arena_alloc(&a, n);

        assert_non_null(p);
        assert_int_equal((uintptr_t)p % 16, 0);
        for (size_t i = 0; i < n; i++)
            assert_int_equal(p[i], 0);
        memset(p, 0xaa, n);
    }
    assert_int_equal(arena_copy(&a, slice_from_str("text"), &copy), 0);
    assert_memory_equal(copy.data, "text", 4);
    assert_null(arena_array(&a, SIZE_MAX / 4, 8));
    arena_reset(&a);
    assert_true(a.total_bytes <= 8192);
    arena_fini(&a);
}

static void a_list_removes_while_walking(void **state)
{
    struct item {
        int n;
        struct list link;
    } items[5];
    struct list head;
    int sum = 0;

    list_init(&head);
    for (int i = 0; i < 5; i++) {
        items[i].n = i;
        list_push_back(&head, &items[i].link);
    }
    LIST_FOREACH_SAFE(it, &head) {
        struct item *item = LIST_ITEM(it, struct item, link);

        if (item->n % 2 == 1)
            list_remove(it);
    }
    LIST_FOREACH(it, &head)
        sum = sum * 10 + LIST_ITEM(it, struct item, link)->n;
    assert_int_equal(sum, 24);
    list_remove(&items[1].link); /* again: harmless */
}

static void every_status_has_its_row_and_unknown_ones_too(void **state)
{
    assert_string_equal(status_text(STATUS_COMPACTED), "etcdserver: mvcc: required revision has been compacted");
    assert_int_equal(status_grpc_code(STATUS_COMPACTED), GRPC_OUT_OF_RANGE);
    assert_int_equal(status_errno(STATUS_NO_SPACE), ENOSPC);
    assert_string_equal(status_name(STATUS_NOT_EMPTY), "NOT_EMPTY");
    assert_int_equal(status_grpc_code(9999), GRPC_UNKNOWN);
    assert_int_equal(status_errno(9999), EIO);
}

static void log_levels_are_etcds(void **state)
{
    enum log_level level;

    assert_true(logger_level_parse("warn", &level));
    assert_int_equal(level, LOG_LEVEL_WARN);
    assert_false(logger_level_parse("loud", &level));
}

static void closed_standard_streams_become_nobodys_files(void **state)
{
    int status;
    pid_t child = fork();

    assert_true(child >= 0);
    if (child == 0) {
        for (int fd = 0; fd <= 2; fd++)
            close(fd);
        if (streams_hold() < 0 || open("/dev/null", O_RDWR) <= 2)
            _exit(1);
        _exit(write(1, "x", 1) < 0 && errno == EBADF ? 0 : 2);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

/* 0 if the thread's turns are as long, or the kernel knows of none (before 6.12). */
static int check_slice(uint64_t slice_us)
{
    uint64_t a[6] = {0}; /* the kernel's struct: size and policy; flags; nice and priority; the turn; two more */

    if (syscall(SYS_sched_getattr, 0, a, sizeof(a), 0) < 0)
        return 3;
    return a[3] == slice_us * 1000 || a[3] == 0 ? 0 : 4;
}

static int in_a_child(int (*fn)(void))
{
    int status;
    pid_t child = fork();

    assert_true(child >= 0);
    if (child == 0)
        _exit(fn());
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static int shorten(void)
{
    const struct sched_param none = {0};
    int rc;

    if (sched_setscheduler(0, SCHED_OTHER, &none) < 0 || setpriority(PRIO_PROCESS, 0, 7) < 0)
        return 1;
    if (timeslice_set(300) < 0)
        return 2;
    rc = check_slice(300);
    return rc != 0 ? rc : getpriority(PRIO_PROCESS, 0) == 7 ? 0 : 5;
}

static int shorten_idle(void)
{
    const struct sched_param none = {0};

    if (sched_setscheduler(0, SCHED_IDLE, &none) < 0)
        return 1;
    return timeslice_set(300) == -EINVAL && sched_getscheduler(0) == SCHED_IDLE ? 0 : 2;
}

static void a_thread_gets_shorter_turns_and_keeps_its_priority(void **state)
{
    assert_int_equal(in_a_child(shorten), 0);
    assert_int_equal(in_a_child(shorten_idle), 0);
}

/* What a logger writes into a file, for the program that follows an exec too. */
static void logs_go_where_they_should(void **state)
{
    char path[] = "/tmp/quorumfs-log-XXXXXX", outputs[64], line[8192];
    struct logger l = {.level = LOG_LEVEL_INFO, .program = "p"}, heir = {.level = LOG_LEVEL_INFO, .program = "heir"};
    int fd = mkstemp(path);
    ssize_t n;

    assert_true(fd >= 0);
    snprintf(outputs, sizeof(outputs), "%s,,/dev/null", path);
    assert_int_equal(logger_open(&l, outputs, line, sizeof(line)), 0);
    assert_int_equal(l.n_outputs, 2);
    log_info(&l, "one\ntwo \x1b[2K\xc2\x9b\xc3\xa4");
    l.json = true;
    log_warn(&l, "say \"%s\" \xff \xc3\xa4\n", "hi");
    log_debug(&l, "not this");
    logger_bequeath(&l);
    logger_inherit(&heir);
    unsetenv("QUORUMFS_LOG");
    assert_true(heir.json && heir.n_outputs == 2);
    log_error(&heir, "three\xc2\x9b\xe2\x80\xae");
    n = read(fd, line, sizeof(line) - 1);
    assert_true(n > 0);
    line[n] = '\0';
    assert_non_null(strstr(line, "Z info  p: one two \\x1b[2K\\xc2\\x9b\xc3\xa4\n{\"level\":\"warn\",\"ts\":\"2"));
    assert_non_null(strstr(line, "Z\",\"logger\":\"p\",\"caller\":\"tests/unit/test_base.c:"));
    assert_non_null(strstr(line, "\"msg\":\"say \\u0022hi\\u0022 \\ufffd \xc3\xa4\\u000a\"}\n"));
    assert_non_null(strstr(line, "\"logger\":\"heir\""));
    assert_non_null(strstr(line, "three\\u009b\\u202e"));
    assert_null(strstr(line, "not this"));
    assert_int_equal(logger_open(&l, "/nowhere/log", line, sizeof(line)), -ENOENT);
    assert_non_null(strstr(line, "/nowhere/log: No such file"));
    close(fd);
    unlink(path);
}

/* systemd names what it connected to its journal, and reads a line's priority from its beginning. */
static void the_journal_is_told_priorities(void **state)
{
    char path[] = "/tmp/quorumfs-log-XXXXXX", other[] = "/tmp/quorumfs-log-XXXXXX", text[64], line[4096];
    struct logger l = {.level = LOG_LEVEL_DEBUG, .program = "p"};
    int fd = mkstemp(path), fd2 = mkstemp(other);
    struct stat st;
    ssize_t n;

    assert_true(fd >= 0 && fd2 >= 0);
    assert_int_equal(fstat(fd, &st), 0);
    snprintf(text, sizeof(text), "%llu:%llu", (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
    setenv("JOURNAL_STREAM", text, 1);
    l.n_outputs = 2;
    l.outputs[0] = fd;
    l.outputs[1] = fd2;
    log_debug(&l, "a");
    log_info(&l, "b");
    log_warn(&l, "c");
    l.json = true;
    log_error(&l, "d");
    unsetenv("JOURNAL_STREAM");
    n = pread(fd, line, sizeof(line) - 1, 0);
    assert_true(n > 0);
    line[n] = '\0';
    assert_memory_equal(line, "<7>2", 4);
    assert_non_null(strstr(line, "p: a\n<6>2"));
    assert_non_null(strstr(line, "p: b\n<4>2"));
    assert_non_null(strstr(line, "p: c\n<3>{\"level\":\"error\""));
    n = pread(fd2, line, sizeof(line) - 1, 0);
    assert_true(n > 0);
    line[n] = '\0';
    assert_null(strchr(line, '<')); /* a file is no journal */
    close(fd);
    close(fd2);
    unlink(path);
    unlink(other);
}

static void durations_are_gos(void **state)
{
    static const struct {
        const char *text;
        uint64_t ns;
    } good[] = {{"0", 0}, {"0s", 0}, {"5ns", 5}, {"300ms", 300000000}, {"1h30m", 5400000000000}, {"1.5s", 1500000000},
                {".5s", 500000000}, {"2us", 2000}, {"2\xc2\xb5s", 2000}, {"1m0.25s", 60250000000}};
    static const char *const bad[] = {"", "5", "s", "-1s", "1 s", "1d", "99999999999h", "1s2", ".s", "1.5"};
    uint64_t v = 0;

    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++)
        if (duration_parse_ns(good[i].text, &v) != 0 || v != good[i].ns)
            fail_msg("%s: %llu", good[i].text, (unsigned long long)v);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        if (duration_parse_ns(bad[i], &v) != -EINVAL)
            fail_msg("'%s' was taken", bad[i]);
    assert_int_equal(duration_parse_ms("1us", &v), 0);
    assert_int_equal(v, 1); /* not nothing */
}

static void a_histogram_counts_up_to_each_bound(void **state)
{
    struct histogram h;
    struct bytes out;

    histogram_init(&h, 1000, 3); /* 1000, 2000, 4000 */
    histogram_add(&h, 0);
    histogram_add(&h, 1000);
    histogram_add(&h, 1001);
    histogram_add(&h, 4000);
    histogram_add(&h, 4001);
    bytes_init(&out);
    histogram_json(&h, "h", &out);
    bytes_u8(&out, 0);
    assert_string_equal((char *)out.data, ",\"h\":{\"first_ns\":1000,\"sum_ns\":10002,\"counts\":[2,1,1,1]}");
    bytes_fini(&out);
}

static void folds_to(const char *text, size_t width, const char *want)
{
    struct bytes out;

    bytes_init(&out);
    help_fold(&out, text, 10, width);
    bytes_u8(&out, 0);
    assert_string_equal((char *)out.data, want);
    bytes_fini(&out);
}

static void help_fits_the_terminal(void **state)
{
    const char *text = "what it does\n\n  --flag  one two three\n  --long-flag-here four";

    folds_to(text, 120, "what it does\n\n  --flag  one two three\n  --long-flag-here four\n");
    folds_to(text, 18, "what it does\n\n  --flag  one two\n          three\n  --long-flag-here\n          four\n");
    folds_to("a-word-wider-than-all b", 10, "a-word-wider-than-all\nb\n");
    assert_int_equal(help_width(stdin), 120); /* a pipe or file: as programs that read it know it */
}

static void a_slip_of_the_finger_is_near_and_another_word_is_not(void **state)
{
    static const char *const words[] = {"data-dir", "name", "member"};
    static const struct {
        const char *typed, *meant;
    } c[] = {{"naem", "name"}, {"mmeber", "member"}, {"DATA_DIR", "data-dir"}, {"datadir", "data-dir"},
           {"frobnicate", NULL}, {"", NULL}};
    char long_word[1000];

    for (size_t i = 0; i < sizeof(c) / sizeof(c[0]); i++) {
        struct nearest n = nearest_to(c[i].typed, strlen(c[i].typed));

        for (size_t w = 0; w < sizeof(words) / sizeof(words[0]); w++)
            nearest_try(&n, words[w]);
        if (c[i].meant == NULL)
            assert_null(n.word);
        else
            assert_string_equal(n.word, c[i].meant);
    }
    memset(long_word, 'n', sizeof(long_word));
    for (size_t len = 60; len <= sizeof(long_word); len++) {
        struct nearest n = nearest_to(long_word, len);

        nearest_try(&n, "name");
        assert_null(n.word);
    }
}

static struct slice parts_of(uint8_t *out, const uint32_t *at, const char **texts, size_t n)
{
    uint8_t *end = out;

    for (size_t i = 0; i < n; i++)
        end = part_put(end, at[i], slice_from_str(texts[i]));
    return slice_make(out, (size_t)(end - out));
}

static void parts_go_to_their_places(void **state)
{
    const char *texts[] = {"ab", "cd", "ef"};
    uint8_t bytes[100], content[20] = "0123456789";
    struct slice parts = parts_of(bytes, (const uint32_t[]){2, 4, PART_BEHIND}, texts, 3);
    struct parts_plan plan;

    assert_true(parts_plan(parts, 10, PARTS_NO_END, &plan));
    assert_int_equal(2, plan.kept_bytes);
    assert_int_equal(12, plan.bytes);
    parts_apply(parts, &plan, 0, content);
    assert_memory_equal("01abcd6789ef", content, 12);
    assert_true(parts_plan(parts, 10, 7, &plan)); /* cut there */
    assert_int_equal(9, plan.bytes);
    assert_true(parts_plan(parts, 1, PARTS_NO_END, &plan)); /* it has become shorter */
    assert_int_equal(1, plan.kept_bytes);
    assert_int_equal(8, plan.bytes);
    memset(content, 0, sizeof(content));
    parts_apply(parts, &plan, 1, content); /* what is behind the kept byte */
    assert_memory_equal("\0abcdef", content, 8);
    assert_true(parts_plan(slice_make(NULL, 0), 10, 4, &plan));
    assert_int_equal(4, plan.kept_bytes);
    assert_int_equal(4, plan.bytes);
}

static void parts_that_lie_are_refused(void **state)
{
    const char *texts[] = {"ab", "cd", ""};
    struct parts_plan plan;
    uint8_t bytes[100];
    struct slice parts = parts_of(bytes, (const uint32_t[]){2, 3}, texts, 2);

    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan)); /* one covers the other */
    parts = parts_of(bytes, (const uint32_t[]){4, 2}, texts, 2);
    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan));
    parts = parts_of(bytes, (const uint32_t[]){PART_BEHIND, 2}, texts, 2);
    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan));
    parts = parts_of(bytes, (const uint32_t[]){PART_BEHIND, PART_BEHIND}, texts, 2);
    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan));
    parts = parts_of(bytes, (const uint32_t[]){2}, texts + 2, 1); /* of nothing */
    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan));
    parts = parts_of(bytes, (const uint32_t[]){2, 4}, texts, 2);
    assert_true(parts_plan(parts, 10, 6, &plan));
    assert_false(parts_plan(parts, 10, 5, &plan)); /* behind the end */
    for (size_t len = 1; len < parts.len; len++)
        assert_true(parts_plan(slice_make(bytes, len), 10, PARTS_NO_END, &plan) == (len == PART_HEADER_BYTES + 2));
    put_le32(bytes + 4, UINT32_MAX); /* longer than there is */
    assert_false(parts_plan(parts, 10, PARTS_NO_END, &plan));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_round_trip_in_little_endian),
        cmocka_unit_test(varints_round_trip),
        cmocka_unit_test(varints_that_lie_are_refused),
        cmocka_unit_test(a_length_past_the_end_yields_nothing_and_sticks),
        cmocka_unit_test(an_empty_slice_reads_as_the_end),
        cmocka_unit_test(taken_bytes_leave_an_empty_buffer),
        cmocka_unit_test(a_size_past_all_memory_is_a_sticky_error),
        cmocka_unit_test(crc32c_has_the_published_values),
        cmocka_unit_test(crc32c_is_the_same_without_the_instruction),
        cmocka_unit_test(slices_order_by_bytes_and_then_length),
        cmocka_unit_test(arena_memory_is_zeroed_aligned_and_counted),
        cmocka_unit_test(a_list_removes_while_walking),
        cmocka_unit_test(every_status_has_its_row_and_unknown_ones_too),
        cmocka_unit_test(log_levels_are_etcds),
        cmocka_unit_test(logs_go_where_they_should),
        cmocka_unit_test(the_journal_is_told_priorities),
        cmocka_unit_test(durations_are_gos),
        cmocka_unit_test(parts_go_to_their_places),
        cmocka_unit_test(parts_that_lie_are_refused),
        cmocka_unit_test(a_histogram_counts_up_to_each_bound),
        cmocka_unit_test(help_fits_the_terminal),
        cmocka_unit_test(a_slip_of_the_finger_is_near_and_another_word_is_not),
        cmocka_unit_test(closed_standard_streams_become_nobodys_files),
        cmocka_unit_test(a_thread_gets_shorter_turns_and_keeps_its_priority),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
