#include "base/standstill.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/proc_text.h"

#define STEP_MAX_MS (2 * STANDSTILL_LOOK_MS) /* of the time between two looks; during the rest, the watcher did not run either */

void standstill_line(struct standstill *s, const char *line, uint64_t now_ms)
{
    unsigned limit_ms;

    if (sscanf(line, "alive %9u", &limit_ms) == 1)
        *s = (struct standstill){.limit_ms = limit_ms, .look_ms = now_ms + STANDSTILL_OVERDUE_MS};
}

uint64_t standstill_due_ms(const struct standstill *s)
{
    return s->limit_ms != 0 ? s->look_ms : UINT64_MAX;
}

bool standstill_note(struct standstill *s, const struct standstill_sample *sample, uint64_t now_ms)
{
    const uint64_t passed_ms = now_ms - s->looked_ms < STEP_MAX_MS ? now_ms - s->looked_ms : STEP_MAX_MS;
    const uint64_t used_ms = sample->cpu_ms - s->cpu_ms < passed_ms ? sample->cpu_ms - s->cpu_ms : passed_ms;
    const bool runs = sample->state == 'R';

    if (s->looked_ms != 0) {
        s->asleep_ms = runs || sample->switches != s->switches ? 0 : s->asleep_ms + passed_ms;
        s->turn_ms += runs ? used_ms : passed_ms;
    }
    s->switches = sample->switches;
    s->cpu_ms = sample->cpu_ms;
    s->looked_ms = now_ms;
    s->look_ms = now_ms + STANDSTILL_LOOK_MS;
    return s->asleep_ms >= s->limit_ms || (s->turn_ms >= s->limit_ms && s->turn_ms >= STANDSTILL_WORKING_MS);
}

static struct standstill_sample sample_of(pid_t pid)
{
    struct standstill_sample sample = {0};
    struct timespec used;
    clockid_t clock;
    char text[16384];

    proc_text(pid, "status", text, sizeof(text));
    sample.state = *proc_text_after(text, "\nState:\t");
    sample.switches = strtoull(proc_text_after(text, "\nvoluntary_ctxt_switches:"), NULL, 10);
    if (clock_getcpuclockid(pid, &clock) == 0 && clock_gettime(clock, &used) == 0)
        sample.cpu_ms = (uint64_t)used.tv_sec * 1000 + (uint64_t)used.tv_nsec / 1000000;
    return sample;
}

/* The system call or page fault in which the process sleeps. */
static void describe_call(pid_t pid, char *text, size_t size)
{
    char call[256], link[64], file[128];
    unsigned fd;
    long number;
    ssize_t n = 0;

    proc_text(pid, "syscall", call, sizeof(call));
    if (sscanf(call, "%ld %x", &number, &fd) != 2) {
        snprintf(text, size, "the kernel");
        return;
    }
    snprintf(link, sizeof(link), "/proc/%d/fd/%u", (int)pid, fd);
    if (number == SYS_read || number == SYS_write || number == SYS_writev)
        n = readlink(link, file, sizeof(file));
    if (n > 0)
        snprintf(text, size, "a %s %.*s", number == SYS_read ? "read from" : "write to", (int)n, file);
    else if (number < 0)
        snprintf(text, size, "a page fault");
    else
        snprintf(text, size, "system call %ld", number);
}

static void describe(pid_t pid, char state, uint64_t ms, char *text, size_t size)
{
    char call[160], function[64], place[256];

    if (state == 'R') {
        snprintf(place, sizeof(place), "it is computing");
    } else if (state == 'T' || state == 't') {
        snprintf(place, sizeof(place), "it is stopped by a %s", state == 'T' ? "signal" : "debugger");
    } else {
        describe_call(pid, call, sizeof(call));
        proc_text(pid, "wchan", function, sizeof(function));
        snprintf(place, sizeof(place), "it sleeps in %s (kernel function %s)", call, strlen(function) > 1 ? function : "unknown");
    }
    snprintf(text, size, "has stood still for %llu s: %s", (unsigned long long)ms / 1000, place);
}

bool standstill_check(struct standstill *s, pid_t pid, uint64_t now_ms, char *text, size_t size)
{
    struct standstill_sample sample;

    if (now_ms < standstill_due_ms(s))
        return false;
    sample = sample_of(pid);
    if (!standstill_note(s, &sample, now_ms))
        return false;
    describe(pid, sample.state, s->turn_ms, text, size);
    *s = (struct standstill){0};
    return true;
}
