/* base/standstill: which silences of a loop count. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/standstill.h"

#define NEVER UINT64_MAX

/* For how long a silent process with a limit of 2 s is observed until it is given up. Between two looks it wakes up and computes as
 * given. The watcher itself is late by late_ms at each look. Returns the number of looks. */
static uint64_t looks_until_killed(char state, unsigned switches, unsigned cpu_ms, unsigned late_ms)
{
    struct standstill_sample sample = {.state = state, .switches = 77, .cpu_ms = 123456};
    struct standstill s = {0};

    standstill_line(&s, "alive 2000", 1000);
    for (uint64_t looks = 0; looks < 10000; looks++) {
        if (standstill_note(&s, &sample, standstill_due_ms(&s) + late_ms))
            return looks;
        sample.switches += switches;
        sample.cpu_ms += cpu_ms;
    }
    return NEVER;
}

static void a_process_that_does_not_run_has_its_limit(void **state)
{
    assert_int_equal(looks_until_killed('D', 0, 0, 0), 2000 / STANDSTILL_LOOK_MS);
    assert_int_equal(looks_until_killed('S', 0, 0, 0), 2000 / STANDSTILL_LOOK_MS);
    assert_int_equal(looks_until_killed('T', 0, 0, 0), 2000 / STANDSTILL_LOOK_MS);
}

static void a_long_turn_has_more_time(void **state)
{
    assert_int_equal(looks_until_killed('R', 0, STANDSTILL_LOOK_MS, 0), STANDSTILL_WORKING_MS / STANDSTILL_LOOK_MS);
    assert_int_equal(looks_until_killed('D', 20, 0, 0), STANDSTILL_WORKING_MS / STANDSTILL_LOOK_MS);
}

static void a_wait_for_a_processor_does_not_count(void **state)
{
    assert_true(looks_until_killed('R', 0, 0, 0) == NEVER);
    assert_int_equal(looks_until_killed('R', 0, 10, 0), STANDSTILL_WORKING_MS / 10);
}

static void a_suspension_of_the_watcher_does_not_count(void **state)
{
    assert_int_equal(looks_until_killed('T', 0, 0, 3600000), 2000 / (2 * STANDSTILL_LOOK_MS));
}

static void lines_begin_renew_and_end_the_watch(void **state)
{
    const struct standstill_sample asleep = {.state = 'S'};
    struct standstill s = {0};

    standstill_line(&s, "ready", 1);
    assert_true(standstill_due_ms(&s) == NEVER);
    for (uint64_t now_ms = 1; now_ms < 100000; now_ms += 10000) {
        standstill_line(&s, "alive 1000", now_ms);
        assert_int_equal(standstill_due_ms(&s), now_ms + STANDSTILL_OVERDUE_MS);
        for (int looks = 0; looks < 1000 / STANDSTILL_LOOK_MS; looks++)
            assert_false(standstill_note(&s, &asleep, standstill_due_ms(&s)));
    }
    standstill_line(&s, "alive 0", 100000);
    assert_true(standstill_due_ms(&s) == NEVER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_process_that_does_not_run_has_its_limit),
        cmocka_unit_test(a_long_turn_has_more_time),
        cmocka_unit_test(a_wait_for_a_processor_does_not_count),
        cmocka_unit_test(a_suspension_of_the_watcher_does_not_count),
        cmocka_unit_test(lines_begin_renew_and_end_the_watch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
