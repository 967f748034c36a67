/* fs/caller: the process and the groups of a thread. */
#include <grp.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/caller.h"

static void *find_process(void *arg)
{
    *(pid_t *)arg = caller_process(gettid());
    return NULL;
}

static void every_thread_belongs_to_its_process(void **state)
{
    pthread_t thread;
    pid_t found = 0;

    assert_int_equal(pthread_create(&thread, NULL, find_process, &found), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(found, getpid());
    assert_int_equal(caller_process(getpid()), getpid());
    assert_int_equal(caller_process(0), 0);
}

static void all_groups_count(void **state)
{
    static const unsigned counts[] = {0, 65, 1000, 65536};
    static gid_t groups[65536];

    for (unsigned i = 0; i < 65536; i++)
        groups[i] = 4000000000u + i;
    for (size_t k = 0; k < sizeof(counts) / sizeof(counts[0]); k++) {
        struct caller *c;

        if (setgroups(counts[k], groups) < 0) {
            print_message("setgroups(2) needs root\n");
            skip();
        }
        c = caller_new((uid_t)-1, (gid_t)-1, getpid());
        assert_non_null(c);
        assert_int_equal(c->uid, geteuid());
        assert_int_equal(caller_uid(getpid()), geteuid());
        assert_int_equal(c->n_groups, counts[k]);
        assert_true(counts[k] == 0 || caller_has_group(c, groups[counts[k] - 1]));
        assert_false(caller_has_group(c, groups[0] + counts[k]));
        free(c);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_thread_belongs_to_its_process), cmocka_unit_test(all_groups_count)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
