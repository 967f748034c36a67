/* world.h - the simulated world: a virtual clock, tasks that take turns, random numbers and the history.
 *
 * Process: one for each seed.
 * Thread:  one. A task is a coroutine that runs until it waits.
 * Errors:  fail() ends the process.
 * Memory:  what world_alloc() returns lives as long as the process.
 * Units:   microseconds of virtual time, unless a name says otherwise. */
#ifndef TESTS_FSSIM_WORLD_H
#define TESTS_FSSIM_WORLD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MS ((uint64_t)1000)
#define SECOND (1000 * MS)
#define NEVER UINT64_MAX
#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* Situations that a run of many seeds must have met. Otherwise the checks that concern them have proved nothing. */
#define SITUATIONS(X)                                                                                                       \
    X(commands) X(requests) X(commands_repeated) X(commands_fenced) X(commands_without_space) X(commands_stale)             \
    X(calls_repeated) X(calls_timed_out) X(calls_interrupted) X(compactions_overtaking) X(leases_expired) X(mounts_stopped) \
    X(mounts_killed) X(changes_echoed) X(lines_acknowledged) X(lines_followed) X(logs_rotated) X(logs_truncated)            \
    X(files_replaced) X(held_files_opened) X(writes_refused_early) X(conditions_met) X(conditions_failed)                   \
    X(transactions_done) X(locks_lost) X(blocks_acknowledged) X(items_claimed) X(mirrors_compared) X(copies_compared) \
    X(notes_read)

enum situation {
#define SITUATION_ENUM(name) MET_##name,
    SITUATIONS(SITUATION_ENUM)
#undef SITUATION_ENUM
    N_SITUATIONS
};

/* What the process of a seed tells its parent, in shared memory. */
struct outcome {
    uint64_t met[N_SITUATIONS];
    uint64_t course; /* a hash of which task ran when */
    char failure[400];
};

struct machine;
struct task;

/* Runs body as the first task, until it returns. The history keeps its last history_lines lines for a failure; if
 * verbose is set, each line is printed at once instead. */
void world_run(uint64_t seed, struct outcome *outcome, unsigned history_lines, bool verbose, void (*body)(void *));
void *world_alloc(size_t bytes); /* zeroed */
void met(enum situation situation);

uint64_t now_us(void);
uint64_t random_below(uint64_t bound);
uint64_t random_between(uint64_t least, uint64_t most);
bool chance(unsigned percent);
/* A duration of at most most_us. Each order of magnitude is about equally likely. */
uint64_t random_duration(uint64_t most_us);

/* front_end_of is the machine whose front end the task is, or NULL. */
struct task *task_start(void (*body)(void *), void *arg, struct machine *front_end_of);
struct task *task_current(void);
struct machine *task_machine(void);
/* Returns at that time, or after task_wake(). The caller checks again what it waits for. */
void task_wait_until(uint64_t at_us);
void task_sleep(uint64_t duration_us);
/* The task runs soon, after a random delay as from a scheduler. NULL is ignored. */
void task_wake(struct task *task);
/* The task does not run before that time, as after SIGSTOP. */
void task_freeze(struct task *task, uint64_t until_us);
void task_kill(struct task *task);

bool history_is_kept(void);
bool history_is_verbose(void);
void history_add(const char *format, ...) __attribute__((format(printf, 1, 2)));
#define note(...) (history_is_kept() ? history_add(__VA_ARGS__) : (void)0)

_Noreturn void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
#define require(condition, ...) ((condition) ? (void)0 : fail(__VA_ARGS__))
/* For a call of the product that returns a negative errno and has no reason to fail here. */
#define must(call) require((call) >= 0, "%s:%d: %s failed", __FILE__, __LINE__, #call)

#endif
