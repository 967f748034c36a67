/* The operating system as a front end and its client see it: descriptors, poll(2), /proc and the log. The linker's --wrap leads
 * here. All simulated descriptors are per machine, and the running task says which machine is meant. */
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>

#include "fs/caller.h"
#include "tests/fssim/calls.h"

ssize_t __real_read(int fd, void *buffer, size_t size);
int __real_close(int fd);

static ssize_t with_errno(ssize_t rc)
{
    if (rc >= 0)
        return rc;
    errno = (int)-rc;
    return -1;
}

/* ---- the client's descriptors ---- */

int __wrap_epoll_create1(int flags)
{
    return FD_EPOLL;
}

int __wrap_epoll_ctl(int epoll_fd, int op, int fd, struct epoll_event *event)
{
    return 0;
}

static bool socket_is_readable(const struct machine *machine)
{
    return machine->has_socket && node_is_readable(machine->node);
}

int __wrap_epoll_wait(int epoll_fd, struct epoll_event *events, int size, int timeout_ms)
{
    const struct machine *machine = task_machine();
    int n = 0;

    if (machine->timer_us <= now_us())
        events[n++] = (struct epoll_event){.events = EPOLLIN, .data.fd = FD_TIMER};
    if (socket_is_readable(machine))
        events[n++] = (struct epoll_event){.events = EPOLLIN, .data.fd = FD_SOCKET};
    return n;
}

int __wrap_timerfd_create(int clock, int flags)
{
    task_machine()->timer_us = NEVER;
    return FD_TIMER;
}

int __wrap_timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    const uint64_t at_ms = (uint64_t)value->it_value.tv_sec * 1000 + (uint64_t)value->it_value.tv_nsec / 1000000;
    const uint64_t now_ms = monotonic_ms();

    task_machine()->timer_us = now_us() + (at_ms > now_ms ? (at_ms - now_ms) * MS : 0);
    return 0;
}

int __wrap_socket(int domain, int type, int protocol)
{
    task_machine()->has_socket = true;
    return FD_SOCKET;
}

int __wrap_connect(int fd, const struct sockaddr *address, socklen_t len)
{
    node_connect(task_machine()->node);
    return 0;
}

ssize_t __wrap_send(int fd, const void *bytes, size_t len, int flags)
{
    return with_errno(node_send(task_machine()->node, slice_make(bytes, len)));
}

ssize_t __wrap_recv(int fd, void *buffer, size_t size, int flags)
{
    return with_errno(node_receive(task_machine()->node, buffer, size));
}

ssize_t __wrap_read(int fd, void *buffer, size_t size)
{
    if (fd == FD_TIMER)
        task_machine()->timer_us = NEVER;
    else if (fd == FD_SIGNALS)
        task_machine()->signalled = false;
    else
        return __real_read(fd, buffer, size);
    memset(buffer, 0, size);
    return (ssize_t)size;
}

int __wrap_close(int fd)
{
    if (fd == FD_SOCKET) {
        task_machine()->has_socket = false;
        node_disconnect(task_machine()->node);
    }
    return fd >= FD_FUSE ? 0 : __real_close(fd);
}

/* ---- poll(2), between two steps of the front end ---- */

static bool is_readable(const struct machine *machine, int fd)
{
    switch (fd) {
    case FD_FUSE:
        return machine->session != NULL && kernel_has_request(machine->session);
    case FD_SIGNALS:
        return machine->signalled;
    case FD_HELPER:
        return helper_is_readable(machine->helper);
    case FD_INSPECTOR:
        return machine->inspected != 0;
    case FD_EPOLL:
        return machine->timer_us <= now_us() || socket_is_readable(machine);
    default:
        return false;
    }
}

int __wrap_poll(struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
    struct machine *machine = task_machine();
    const uint64_t until_us = timeout_ms < 0 ? NEVER : now_us() + (uint64_t)timeout_ms * MS;
    uint64_t wake_us = now_us() + 1; /* a step takes time, so that others run even if this loop never sleeps */

    machine_check(machine);
    for (;;) {
        int n = 0;

        task_wait_until(wake_us);
        for (nfds_t i = 0; i < n_fds; i++) {
            fds[i].revents = is_readable(machine, fds[i].fd) ? POLLIN : 0;
            n += fds[i].revents != 0;
        }
        if (n != 0 || now_us() >= until_us)
            return n;
        wake_us = machine->timer_us < until_us ? machine->timer_us : until_us;
    }
}

/* ---- /proc: every simulated process has one thread, and may open any file ---- */

uid_t __wrap_geteuid(void)
{
    return 0;
}

struct caller *__wrap_caller_new(uid_t uid, gid_t gid, pid_t thread)
{
    struct caller *c = malloc(sizeof(*c));

    if (c != NULL)
        *c = (struct caller){.uid = uid, .gid = gid, .overrides = true};
    return c;
}

pid_t __wrap_caller_process(pid_t thread)
{
    return thread;
}

/* The inspector has its answer at the next poll(2). */
int __wrap_inspector_ask(struct inspector *p, const struct inspector_question *q)
{
    task_machine()->inspected = q->thread;
    return 0;
}

int __wrap_inspector_receive(struct inspector *p, struct inspector_answer *ret_answer)
{
    struct machine *machine = task_machine();

    if (machine->inspected == 0)
        return -EAGAIN;
    ret_answer->makes_name = process_makes_name(machine->inspected);
    ret_answer->looks_again = !ret_answer->makes_name;
    ret_answer->size = 0;
    machine->inspected = 0;
    return 0;
}

int __wrap_inspector_fd(const struct inspector *p)
{
    return FD_INSPECTOR;
}

void __wrap_inspector_kill(struct inspector *p)
{
    task_machine()->inspected = 0;
}

void __wrap_logger_line_at(const struct logger *l, enum log_level level, const char *caller, const char *format, ...)
{
    char line[200];
    va_list args;

    if (level < l->level || !history_is_kept())
        return;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    note("the front end of machine %d logs: %s", task_machine()->number, line);
}
