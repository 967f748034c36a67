/* The remains of mounts. Nothing here may touch a mounted file system in this process: a call into a dead or
 * hanging mount does not return. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/dead_mount.h"

#include "daemon/child.h"
#include "daemon/mount_point.h"

static void detach(const char *dir, const struct logger *l)
{
    int rc = dead_mount_detach(dir);

    if (rc < 0 && rc != -EINVAL) /* EINVAL: nothing is mounted there any more */
        log_warn(l, "cannot unmount %s: %s", dir, strerror(-rc));
}

/* Is the file system of this connection mounted somewhere? By the kernel's table, which asks nobody. */
static bool is_mounted(unsigned connection)
{
    FILE *f = fopen("/proc/self/mountinfo", "re");
    char *line = NULL, want[32];
    size_t size = 0;
    bool found = false;

    snprintf(want, sizeof(want), "0:%u", connection);
    while (f != NULL && !found && getline(&line, &size, f) >= 0) {
        char device[32];

        if (sscanf(line, "%*s %*s %31s", device) == 1 && strcmp(device, want) == 0)
            found = true;
    }
    free(line);
    if (f != NULL)
        fclose(f);
    return found;
}

void child_mount_abort(struct child *c, const struct logger *l)
{
    const unsigned number = c->fuse.number;
    int rc = fuse_connection_abort(&c->fuse);

    if (rc < 0)
        log_warn(l, "cannot abort the FUSE connection %u of %s: %s", number, c->mount_dir, strerror(-rc));
    if (rc != 0 && is_mounted(number))
        detach(c->mount_dir, l);
}

/* The signal comes first: a front end that finds its connection aborted ends as if it had been unmounted. */
void child_mount_watch(struct child *c, const struct logger *l, uint64_t now_ms)
{
    char text[LOG_LINE_BYTES];

    if (!standstill_check(&c->standstill, c->pid, now_ms, text, sizeof(text)))
        return;
    kill(c->pid, SIGKILL);
    child_mount_abort(c, l);
    log_warn(l, "%s %s; killing it", c->title, text);
}

void child_mount_clear(struct child *c, const struct logger *l)
{
    pid_t pid = fork();

    if (pid == 0) {
        int n;

        prctl(PR_SET_PDEATHSIG, SIGKILL);
        n = dead_mount_clear(c->mount_dir);
        if (n > 0)
            log_info(l, "unmounted %s, whose mount process had ended", c->mount_dir);
        if (n < 0)
            log_warn(l, "cannot unmount %s, whose mount process has ended: %s", c->mount_dir, strerror(-n));
        _exit(n >= 0 && mount_point_guard(c->mount_dir, l) ? 10 : 0);
    }
    if (pid > 0 && dead_mount_wait(pid) == 10)
        c->guarded = true;
}

void child_mount_release(struct child *c)
{
    pid_t pid = c->guarded ? fork() : -1;

    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        mount_point_release(c->mount_dir);
        _exit(0);
    }
    if (pid > 0)
        dead_mount_wait(pid);
    c->guarded = false;
}
