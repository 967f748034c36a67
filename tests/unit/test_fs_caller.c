/* fs/caller: what a writer has given to the kernel, when zeros arrive in its place. The writer is a thread with a full pipe.
 * wrap: usleep */
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/monotonic.h"
#include "fs/caller.h"

static char given[2 << 20];
static int ends[2];
static atomic_int writer, may_write;

static void *run_writer(void *arg)
{
    writer = gettid();
    while (!may_write)
        sched_yield();
    return write(ends[1], given, sizeof(given)) < 0 ? NULL : arg;
}

static void let_write(void)
{
    const uint64_t give_up_ms = monotonic_ms() + 60000;
    struct system_call call;

    may_write = 1;
    while (!caller_call(writer, &call) || call.number != SYS_write) {
        assert_true(monotonic_ms() < give_up_ms);
        sched_yield();
    }
}

int __wrap_usleep(useconds_t us);
int __wrap_usleep(useconds_t us)
{
    let_write();
    return 0;
}

static void expect_mended(size_t from, size_t to)
{
    char data[8192], *whole;

    memcpy(data, given, sizeof(data));
    memset(data + from, 0, to - from);
    whole = caller_uncut(writer, 0, data, sizeof(data));
    assert_non_null(whole);
    assert_memory_equal(whole, given, sizeof(data));
    free(whole);
}

static void zeros_are_mended_anywhere_and_while_the_writer_runs(void **state)
{
    static char drained[65536];
    pthread_t thread;
    ssize_t n;

    memset(given, 'x', sizeof(given));
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(pthread_create(&thread, NULL, run_writer, NULL), 0);
    while (writer == 0)
        sched_yield();
    expect_mended(222, 4096); /* it runs until it is waited for */
    expect_mended(222, 3872);
    assert_null(caller_uncut(writer, 0, "xxx", 3));
    assert_null(caller_uncut(writer, 0, "x\0y", 3)); /* of another write */
    for (size_t left = sizeof(given); left > 0; left -= (size_t)n) {
        n = read(ends[0], drained, sizeof(drained));
        assert_true(n > 0);
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(zeros_are_mended_anywhere_and_while_the_writer_runs)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
