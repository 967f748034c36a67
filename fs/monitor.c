#include "fs/monitor.h"

#include "base/dead_mount.h"
#include "base/fuse_connection.h"
#include "base/monotonic.h"
#include "base/standstill.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/background.h"
#include "fs/ready.h"

#define RESTART_FIRST_MS 100
#define RESTART_LONGEST_MS 5000
#define SETTLED_MS 10000 /* after this long a front end counts as good again */
#define STOP_MS 6000     /* for its orderly end; then it is aborted */

struct monitor {
    const struct logger *log;
    const char *mountpoint;
    struct background *background; /* NULL: in the foreground */
    int signal_fd, ready_fd;
    pid_t pid;
    uint64_t started_ms, stop_ms; /* stop_ms: when patience ends; 0: not asked to stop */
    struct fuse_connection connection;
    struct standstill standstill;
    bool ready;
    char line[128];
    size_t line_len;
};

static void abort_connection(struct monitor *o)
{
    int rc = fuse_connection_abort(&o->connection);

    if (rc < 0 && rc != -EPERM && rc != -ENOENT) /* without the kernel's files, as for many users: it has mostly ended */
        log_warn(o->log, "cannot abort the FUSE connection %u: %s", o->connection.number, strerror(-rc));
}

static void take_line(struct monitor *o)
{
    unsigned number;

    standstill_line(&o->standstill, o->line, monotonic_ms());
    if (sscanf(o->line, "fuse %u", &number) == 1) {
        fuse_connection_note(&o->connection, number);
    } else if (strcmp(o->line, "ready") == 0) {
        o->ready = true;
        if (o->background != NULL)
            background_ready(o->background);
    }
}

static void read_ready(struct monitor *o)
{
    char c;

    while (read(o->ready_fd, &c, 1) == 1) {
        if (c == '\n') {
            o->line[o->line_len] = 0;
            take_line(o);
            o->line_len = 0;
        } else if (o->line_len < sizeof(o->line) - 1) {
            o->line[o->line_len++] = c;
        }
    }
}

static int start(struct monitor *o, monitor_run run, void *arg)
{
    pid_t parent = getpid();
    int fds[2];

    if (pipe2(fds, O_CLOEXEC | O_NONBLOCK) < 0)
        return -errno;
    o->connection = (struct fuse_connection){0};
    o->standstill = (struct standstill){0};
    o->ready = false;
    o->line_len = 0;
    o->started_ms = monotonic_ms();
    o->pid = fork();
    if (o->pid == 0) {
        char number[16];
        sigset_t none;

        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (getppid() != parent)
            _exit(1);
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        close(fds[0]);
        close(o->signal_fd);
        if (o->background != NULL)
            background_leave(o->background);
        snprintf(number, sizeof(number), "%d", fds[1]);
        setenv(READY_VARIABLE, number, 1);
        exit(run(arg));
    }
    close(fds[1]);
    if (o->pid < 0) {
        int rc = -errno;

        close(fds[0]);
        return rc;
    }
    o->ready_fd = fds[0];
    return 0;
}

static int time_left(const struct monitor *o)
{
    const uint64_t due_ms = standstill_due_ms(&o->standstill), now_ms = monotonic_ms();

    if (o->stop_ms != 0)
        return 100;
    return due_ms == UINT64_MAX ? -1 : due_ms > now_ms ? (int)(due_ms - now_ms) : 0;
}

/* The signal comes first: a front end that finds its connection aborted ends as if it had been unmounted. */
static void end_standing(struct monitor *o)
{
    char text[LOG_LINE_BYTES];

    if (!standstill_check(&o->standstill, o->pid, monotonic_ms(), text, sizeof(text)))
        return;
    kill(o->pid, SIGKILL);
    abort_connection(o);
    log_warn(o->log, "the mount process %s; killing it", text);
}

/* Until the child has ended; its wait status. */
static int watch(struct monitor *o)
{
    int status = 0;

    for (;;) {
        struct pollfd p[3] = {{o->signal_fd, POLLIN, 0}, {o->ready_fd, POLLIN, 0},
                              {o->background != NULL ? o->background->lines_fd : -1, POLLIN, 0}};
        struct signalfd_siginfo info;

        poll(p, 3, time_left(o));
        if (o->background != NULL)
            background_relay(o->background);
        read_ready(o);
        if ((p[1].revents & POLLHUP) != 0) {
            close(o->ready_fd);
            o->ready_fd = -1;
        }
        while (read(o->signal_fd, &info, sizeof(info)) == sizeof(info)) {
            if (info.ssi_signo == SIGCHLD)
                continue;
            kill(o->pid, SIGTERM);
            if (o->stop_ms == 0)
                o->stop_ms = monotonic_ms() + STOP_MS;
        }
        if (o->stop_ms != 0 && monotonic_ms() > o->stop_ms) {
            abort_connection(o);
            kill(o->pid, SIGKILL);
        }
        end_standing(o);
        if (waitpid(o->pid, &status, WNOHANG) == o->pid)
            break;
    }
    if (o->ready_fd >= 0) {
        read_ready(o);
        close(o->ready_fd);
    }
    return status;
}

/* Whether a signal asked to stop while waiting. */
static bool wait_before_restart(struct monitor *o, unsigned ms)
{
    struct pollfd p = {o->signal_fd, POLLIN, 0};
    uint64_t until_ms = monotonic_ms() + ms;

    while (monotonic_ms() < until_ms) {
        struct signalfd_siginfo info;

        poll(&p, 1, (int)(until_ms - monotonic_ms()));
        while (read(o->signal_fd, &info, sizeof(info)) == sizeof(info))
            if (info.ssi_signo != SIGCHLD)
                return true;
    }
    return false;
}

static int run_and_watch(struct monitor *o, monitor_run run, void *arg)
{
    unsigned delay_ms = RESTART_FIRST_MS;
    bool was_ready = false;

    for (;;) {
        int status;

        if (start(o, run, arg) < 0)
            return 1;
        status = watch(o);
        was_ready = was_ready || o->ready;
        if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
            return 0;
        abort_connection(o);
        dead_mount_detach(o->mountpoint);
        if (o->stop_ms != 0)
            return 0;
        if (WIFEXITED(status) && !was_ready && (WEXITSTATUS(status) == 2 || WEXITSTATUS(status) == 3))
            return WEXITSTATUS(status);
        if (monotonic_ms() - o->started_ms > SETTLED_MS)
            delay_ms = RESTART_FIRST_MS;
        log_warn(o->log, "the mount process ended unexpectedly (%s %d): restarting it", WIFSIGNALED(status) ? "signal" : "status",
                 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
        if (wait_before_restart(o, delay_ms))
            return 0;
        delay_ms = delay_ms * 2 < RESTART_LONGEST_MS ? delay_ms * 2 : RESTART_LONGEST_MS;
        dead_mount_clear(o->mountpoint);
    }
}

int monitor_main(const struct logger *log, const char *mountpoint, struct background *background, monitor_run run, void *arg)
{
    struct monitor o = {.log = log, .mountpoint = mountpoint, .background = background, .ready_fd = -1};
    sigset_t signals;
    int status;

    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGCHLD);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    o.signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (o.signal_fd < 0)
        return 1;
    status = run_and_watch(&o, run, arg);
    if (background != NULL)
        background_relay(background); /* what was said last */
    return status;
}
