#include "fs/ready.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/monotonic.h"
#include "base/standstill.h"

static void tell(const char *line)
{
    const char *number = getenv(READY_VARIABLE);
    int fd = number != NULL ? atoi(number) : -1;

    if (fd > 2 && fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 && fcntl(fd, F_SETFL, O_NONBLOCK) == 0 && write(fd, line, strlen(line)) < 0)
        return; /* nobody listens any more: then nobody needs it */
}

void ready_fuse(uint32_t connection)
{
    char line[32];

    snprintf(line, sizeof(line), "fuse %u\n", connection);
    tell(line);
}

void ready_done(void)
{
    tell("ready\n");
}

void ready_alive(uint64_t limit_ms, uint64_t *said_ms)
{
    const uint64_t now_ms = monotonic_ms();
    char line[32];

    if (*said_ms != 0 && now_ms < *said_ms + STANDSTILL_SAY_MS)
        return;
    *said_ms = now_ms;
    snprintf(line, sizeof(line), "alive %llu\n", (unsigned long long)limit_ms);
    tell(line);
}

void ready_loop_ended(void)
{
    tell("alive 0\n");
}
