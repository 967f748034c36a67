#include "fs/inspector.h"

#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* Reaps the inspectors that have ended. Returns a free place among the dying ones, or NULL. */
static pid_t *reap(struct inspector *p)
{
    pid_t *free_place = NULL;

    for (size_t i = 0; i < INSPECTORS_DYING_MAX; i++) {
        if (p->dying[i] != 0 && waitpid(p->dying[i], NULL, WNOHANG) != 0)
            p->dying[i] = 0;
        if (p->dying[i] == 0)
            free_place = &p->dying[i];
    }
    return free_place;
}

static int spawn(int socket_fd, pid_t *ret_pid)
{
    char *const words[] = {"quorumfs", INSPECTOR_ARGUMENT, NULL};
    posix_spawn_file_actions_t actions;
    int error = posix_spawn_file_actions_init(&actions);

    if (error != 0)
        return -error;
    error = posix_spawn_file_actions_adddup2(&actions, socket_fd, STDIN_FILENO);
    if (error == 0)
        error = posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    if (error == 0)
        error = posix_spawn(ret_pid, "/proc/self/exe", &actions, NULL, words, environ);
    posix_spawn_file_actions_destroy(&actions);
    return -error;
}

static int start(struct inspector *p)
{
    pid_t pid = 0;
    int fds[2], rc;

    if (reap(p) == NULL)
        return -EBUSY;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    rc = spawn(fds[1], &pid);
    close(fds[1]);
    if (rc < 0) {
        close(fds[0]);
        return rc;
    }
    p->pid = pid;
    p->fd = fds[0];
    return 0;
}

int inspector_ask(struct inspector *p, const struct inspector_question *q)
{
    const int rc = p->pid == 0 ? start(p) : 0;

    if (rc < 0)
        return rc;
    return send(p->fd, q, sizeof(*q), MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

int inspector_receive(struct inspector *p, struct inspector_answer *ret_answer)
{
    const size_t head = offsetof(struct inspector_answer, data);
    const ssize_t n = recv(p->fd, ret_answer, sizeof(*ret_answer), MSG_DONTWAIT);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return -EAGAIN;
    return n >= (ssize_t)head && (size_t)n == head + ret_answer->size ? 0 : -EPIPE;
}

int inspector_fd(const struct inspector *p)
{
    return p->pid != 0 ? p->fd : -1;
}

void inspector_kill(struct inspector *p)
{
    pid_t *place = reap(p);

    if (p->pid == 0)
        return;
    kill(p->pid, SIGKILL);
    close(p->fd);
    if (place != NULL) /* start() has seen to that */
        *place = p->pid;
    p->pid = 0;
}
