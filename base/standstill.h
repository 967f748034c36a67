/* standstill.h - notices that the loop of a mount's front end has stopped turning, and describes where it stands.
 *
 * Process: supervisor, monitor.
 * Thread:  one owner.
 * Errors:  without /proc, a silent process counts as asleep.
 * Memory:  none of its own.
 * Units:   milliseconds of CLOCK_MONOTONIC.
 *
 * The loop writes "alive MS" to its supervisor between its turns (docs/supervisor.md). When that line is overdue, the supervisor
 * looks at the process a few times a second, and adds up only the time that it has observed. So neither a wait for a processor
 * nor a suspension of both processes counts. */
#ifndef BASE_STANDSTILL_H
#define BASE_STANDSTILL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define STANDSTILL_SAY_MS 500      /* the loop writes the line at most so often, and it turns at least once a second */
#define STANDSTILL_OVERDUE_MS 1600
#define STANDSTILL_LOOK_MS 250
#define STANDSTILL_WORKING_MS 30000 /* a turn in which the process does run may take so long, even with a shorter limit */

struct standstill { /* zeroed: the process is not watched */
    uint64_t limit_ms;
    uint64_t look_ms;   /* when the next look is due */
    uint64_t looked_ms; /* when the last one was; 0: there was none since the last line */
    uint64_t switches, cpu_ms; /* of the process at that look */
    uint64_t asleep_ms; /* for which it has not run at all, without waiting for a processor */
    uint64_t turn_ms;   /* for which it has computed or slept since the line was overdue */
};

struct standstill_sample {
    char state; /* the letter of ps(1) */
    uint64_t switches, cpu_ms;
};

/* Takes a line of the process, without its newline. Other lines than "alive MS" are ignored. */
void standstill_line(struct standstill *s, const char *line, uint64_t now_ms);
/* When standstill_check() has to be called next; UINT64_MAX: never. */
uint64_t standstill_due_ms(const struct standstill *s);
/* Accounts for one look. True: the loop has stood still for its limit. */
bool standstill_note(struct standstill *s, const struct standstill_sample *sample, uint64_t now_ms);
/* Looks at the process if that is due. True: it has to be killed; text says for how long it has stood where, as in "has stood
 * still for 10 s: it is stopped by a signal", and the process is not watched any more. */
bool standstill_check(struct standstill *s, pid_t pid, uint64_t now_ms, char *text, size_t size);

#endif
