#include "tests/fssim/world.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/arena.h"

#define TASKS_MAX 96
#define STACK_BYTES (1024 * 1024)
#define SWITCHES_MAX 2000000 /* a seed that needs more has a task that never rests */
#define LINE_BYTES 240
#define BOOT_US (1000 * SECOND) /* the front end takes the time 0 for "never" */
#define EPOCH_S 1700000000

struct task {
    ucontext_t context;
    void (*body)(void *);
    void *arg;
    struct machine *machine;
    uint64_t wake_us, frozen_until_us;
    bool ended;
};

static struct {
    uint64_t now_us, random, latency_us, switches;
    struct task *tasks[TASKS_MAX], *current;
    size_t n_tasks;
    ucontext_t outside;
    struct arena arena;
    struct outcome *outcome;
    bool verbose;
    char (*history)[LINE_BYTES];
    unsigned history_lines, n_lines;
} world;

void *world_alloc(size_t bytes)
{
    void *memory = arena_alloc(&world.arena, bytes);

    require(memory != NULL, "out of memory");
    return memory;
}

void met(enum situation situation)
{
    world.outcome->met[situation]++;
}

/* ---- time and chance, also for the product ---- */

uint64_t now_us(void)
{
    return world.now_us;
}

static uint64_t random_next(void)
{
    uint64_t z = world.random += 0x9e3779b97f4a7c15ULL; /* SplitMix64 */

    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
    return z ^ (z >> 31);
}

uint64_t random_below(uint64_t bound)
{
    return random_next() % bound;
}

uint64_t random_between(uint64_t least, uint64_t most)
{
    return least + random_below(most - least + 1);
}

bool chance(unsigned percent)
{
    return random_below(100) < percent;
}

uint64_t random_duration(uint64_t most_us)
{
    return 1 + random_below((most_us >> random_below(11)) + 1);
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *ts)
{
    const uint64_t us = BOOT_US + world.now_us;

    ts->tv_sec = (time_t)(us / SECOND) + (clock == CLOCK_REALTIME ? EPOCH_S : 0);
    ts->tv_nsec = (long)(us % SECOND) * 1000;
    return 0;
}

ssize_t __wrap_getrandom(void *buffer, size_t bytes, unsigned flags)
{
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)buffer)[i] = (uint8_t)random_next();
    return (ssize_t)bytes;
}

/* ---- the history ---- */

bool history_is_kept(void)
{
    return world.verbose || world.history != NULL;
}

bool history_is_verbose(void)
{
    return world.verbose;
}

void history_add(const char *format, ...)
{
    char line[LINE_BYTES];
    const int n = snprintf(line, sizeof(line), "%10.6f ", (double)world.now_us / (double)SECOND);
    va_list args;

    va_start(args, format);
    vsnprintf(line + n, sizeof(line) - (size_t)n, format, args);
    va_end(args);
    for (char *c = line; *c != '\0'; c++)
        *c = *c == '\n' ? '|' : *c;
    if (world.verbose)
        puts(line);
    else
        memcpy(world.history[world.n_lines++ % world.history_lines], line, sizeof(line));
}

void fail(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(world.outcome->failure, sizeof(world.outcome->failure), format, args);
    va_end(args);
    for (char *c = world.outcome->failure; *c != '\0'; c++)
        *c = *c == '\n' ? '|' : *c;
    for (unsigned n = world.n_lines > world.history_lines ? world.n_lines - world.history_lines : 0; n < world.n_lines; n++)
        puts(world.history[n % world.history_lines]);
    fflush(stdout);
    _exit(1);
}

/* The process ends anyway, and the history is worth the risk of calling stdio here. */
static void on_crash(int signal_number)
{
    fail("%s", signal_number == SIGXCPU ? "a task computes without end" : strsignal(signal_number));
}

/* ---- tasks ---- */

static uint64_t due_us(const struct task *t)
{
    return t->wake_us > t->frozen_until_us ? t->wake_us : t->frozen_until_us;
}

/* Advances the clock to the task that is due first, and runs that task. */
static void switch_from(ucontext_t *from)
{
    size_t first = 0;
    struct task *next;

    for (size_t i = 1; i < world.n_tasks; i++)
        if (due_us(world.tasks[i]) < due_us(world.tasks[first]))
            first = i;
    next = world.tasks[first];
    require(due_us(next) != NEVER, "all tasks wait for each other");
    require(++world.switches < SWITCHES_MAX, "a task never rests");
    if (due_us(next) > world.now_us)
        world.now_us = due_us(next);
    world.outcome->course = (world.outcome->course ^ world.now_us ^ first << 56) * 0x100000001b3ULL;
    next->wake_us = NEVER;
    world.current = next;
    if (&next->context != from)
        swapcontext(from, &next->context);
}

static void run_current(void)
{
    struct task *t = world.current;

    t->body(t->arg);
    if (t == world.tasks[0])
        return;
    task_kill(t);
    switch_from(&t->context);
}

struct task *task_start(void (*body)(void *), void *arg, struct machine *front_end_of)
{
    struct task *t = world_alloc(sizeof(*t));
    void *stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);

    require(stack != MAP_FAILED && world.n_tasks < TASKS_MAX, "too many tasks");
    *t = (struct task){.body = body, .arg = arg, .machine = front_end_of, .wake_us = NEVER};
    getcontext(&t->context);
    t->context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = STACK_BYTES};
    t->context.uc_link = &world.outside;
    makecontext(&t->context, run_current, 0);
    world.tasks[world.n_tasks++] = t;
    task_wake(t);
    return t;
}

struct task *task_current(void)
{
    return world.current;
}

struct machine *task_machine(void)
{
    return world.current != NULL ? world.current->machine : NULL;
}

void task_wait_until(uint64_t at_us)
{
    struct task *t = world.current;

    t->wake_us = at_us < t->wake_us ? at_us : t->wake_us;
    switch_from(&t->context);
}

void task_sleep(uint64_t duration_us)
{
    const uint64_t until_us = world.now_us + duration_us;

    while (world.now_us < until_us)
        task_wait_until(until_us);
}

void task_wake(struct task *t)
{
    const uint64_t at_us = world.now_us + random_duration(world.latency_us);

    if (t != NULL && !t->ended && at_us < t->wake_us)
        t->wake_us = at_us;
}

void task_freeze(struct task *t, uint64_t until_us)
{
    t->frozen_until_us = until_us > t->frozen_until_us ? until_us : t->frozen_until_us;
}

void task_kill(struct task *t)
{
    t->ended = true;
    t->wake_us = NEVER;
}

void world_run(uint64_t seed, struct outcome *outcome, unsigned history_lines, bool verbose, void (*body)(void *))
{
    static const int crashes[] = {SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGXCPU};

    for (size_t i = 0; i < COUNT_OF(crashes); i++)
        signal(crashes[i], on_crash);
    arena_init(&world.arena);
    world.random = seed;
    world.random = random_next();
    world.outcome = outcome;
    world.verbose = verbose;
    world.history_lines = history_lines;
    world.history = history_lines != 0 ? world_alloc((size_t)history_lines * LINE_BYTES) : NULL;
    world.latency_us = chance(50) ? 200 : 5 * MS;
    task_start(body, NULL, NULL);
    switch_from(&world.outside);
}
