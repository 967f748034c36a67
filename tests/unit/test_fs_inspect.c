/* fs/inspect with a real inspector: writes in which zeros have arrived in place of what the writer gave. The writer is a thread
 * that sleeps in a write to a full pipe. The clock moves only when a test moves it.
 * wrap: fuse_req_userdata fuse_req_ctx fuse_reply_err fuse_req_interrupt_func ops_write clock_gettime */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/proc_text.h"
#include "fs/mount.h"

#define SIZE (3 * INSPECTOR_PIECE_BYTES + 5)

static struct mount m;
static struct fuse_ctx ctx;
static char given[2 << 20], sent[SIZE], written[SIZE];
static int ends[2], n_written, refused;
static atomic_int writer;
static pthread_t thread;
static uint64_t now_ms = 1;

void *__wrap_fuse_req_userdata(fuse_req_t req);
void *__wrap_fuse_req_userdata(fuse_req_t req)
{
    return &m;
}

const struct fuse_ctx *__wrap_fuse_req_ctx(fuse_req_t req);
const struct fuse_ctx *__wrap_fuse_req_ctx(fuse_req_t req)
{
    return &ctx;
}

int __wrap_fuse_reply_err(fuse_req_t req, int error);
int __wrap_fuse_reply_err(fuse_req_t req, int error)
{
    refused = error;
    return 0;
}

void __wrap_fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data);
void __wrap_fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func, void *data)
{
}

void __wrap_ops_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi);
void __wrap_ops_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    assert_int_equal(size, SIZE);
    memcpy(written, data, size);
    n_written++;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    *ret_time = (struct timespec){(time_t)(now_ms / 1000), (long)(now_ms % 1000) * 1000000};
    return 0;
}

static void *run_writer(void *arg)
{
    sigset_t all;

    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL); /* the end of an inspector must not end the write */
    writer = gettid();
    return write(ends[1], given, sizeof(given)) < 0 ? NULL : arg;
}

static int begin(void **state)
{
    char call[256] = "";

    prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
    for (size_t i = 0; i < sizeof(given); i++)
        given[i] = (char)(1 + i % 251);
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(pthread_create(&thread, NULL, run_writer, NULL), 0);
    while (call[0] == 0 || call[0] == 'r' || atol(call) != SYS_write) {
        sched_yield();
        proc_text(writer, "syscall", call, sizeof(call));
    }
    ctx.pid = writer;
    m.opt.timeout_ms = 10000;
    m.log = (struct logger){.level = LOG_LEVEL_ERROR, .program = "test"};
    list_init(&m.parked);
    inspect_init(&m);
    return 0;
}

static int end(void **state)
{
    inspect_fini(&m);
    close(ends[0]);
    return pthread_join(thread, NULL);
}

/* The kernel sends what was given from offset at on, with zeros from one place to another. */
static void arrives(size_t at, size_t from, size_t to)
{
    static struct handle paged = {.paged = true};
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)&paged};

    memcpy(sent, given + at, SIZE);
    memset(sent + from, 0, to - from);
    n_written = 0;
    inspect_write((fuse_req_t)&ctx, 2, sent, SIZE, (off_t)at, &fi);
}

static void run_until_written(void)
{
    inspect_work(&m, false);
    while (n_written == 0) {
        struct pollfd p = {inspector_fd(&m.inspect.inspector), POLLIN, 0};

        assert_int_equal(poll(&p, 1, 60000), 1);
        inspect_work(&m, true);
    }
    assert_true(list_empty(&m.parked));
    assert_int_equal(inspect_timeout_ms(&m), -1);
}

static void expect_repaired(size_t at, size_t from, size_t to)
{
    arrives(at, from, to);
    assert_int_equal(n_written, 0);
    run_until_written();
    assert_memory_equal(written, given + at, SIZE);
}

static void zeros_are_repaired_anywhere(void **state)
{
    expect_repaired(0, 222, 4096);
    expect_repaired(8192, 222, 3872);
    expect_repaired(0, SIZE - 1, SIZE);
    expect_repaired(100, 0, SIZE);
}

static void data_without_zeros_do_not_wait(void **state)
{
    arrives(0, 0, 0);
    assert_int_equal(n_written, 1);
}

static void data_of_another_write_stay_as_they_are(void **state)
{
    arrives(0, 10, 20);
    given[300]++;
    run_until_written();
    assert_memory_equal(written, sent, SIZE);
}

static void a_silent_inspector_is_replaced_at_the_deadline(void **state)
{
    siginfo_t info;
    pid_t silent;

    expect_repaired(0, 1, 2);
    silent = m.inspect.inspector.pid;
    kill(silent, SIGSTOP);
    assert_int_equal(waitid(P_PID, (id_t)silent, &info, WSTOPPED), 0);
    arrives(0, 1, 2);
    inspect_work(&m, false);
    assert_int_equal(inspect_timeout_ms(&m), INSPECT_MS);
    now_ms += INSPECT_MS;
    inspect_work(&m, false);
    assert_int_equal(n_written, 1);
    assert_memory_equal(written, sent, SIZE);
    expect_repaired(0, 1, 2);
    assert_int_not_equal(m.inspect.inspector.pid, silent);
}

static void the_answer_for_a_request_that_has_ended_is_not_taken_for_the_next(void **state)
{
    arrives(0, 1, 2);
    inspect_work(&m, false);
    wait_end(LIST_ITEM(m.parked.next, struct waiting, all), ETIMEDOUT);
    assert_int_equal(refused, ETIMEDOUT);
    assert_int_equal(n_written, 0);
    expect_repaired(7, 1, 2);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(zeros_are_repaired_anywhere),
        cmocka_unit_test(data_without_zeros_do_not_wait),
        cmocka_unit_test(data_of_another_write_stay_as_they_are),
        cmocka_unit_test(a_silent_inspector_is_replaced_at_the_deadline),
        cmocka_unit_test(the_answer_for_a_request_that_has_ended_is_not_taken_for_the_next),
    };

    if (argc == 2 && strcmp(argv[1], INSPECTOR_ARGUMENT) == 0)
        return inspector_main();
    signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, begin, end);
}
