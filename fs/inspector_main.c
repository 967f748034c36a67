/* The inspector. Everything in this file may sleep, or wait for the mount. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/proc_text.h"
#include "fs/inspector.h"

#define ASLEEP_LOOKS 5000 /* at a thread that still runs, with a pause between them */
#define ASLEEP_PAUSE_US 100

struct system_call {
    long number;
    unsigned long long args[4]; /* the first ones */
};

/* The kernel reports the call only while the thread sleeps. A thread that has just sent a request soon will. */
static bool read_call(pid_t thread, struct system_call *ret_call)
{
    unsigned long long *a = ret_call->args;
    char text[256];

    proc_text(thread, "syscall", text, sizeof(text));
    for (unsigned looks = 1; looks < ASLEEP_LOOKS && strcmp(text, "running\n") == 0; looks++) {
        usleep(ASLEEP_PAUSE_US);
        proc_text(thread, "syscall", text, sizeof(text));
    }
    return sscanf(text, "%ld %llx %llx %llx %llx", &ret_call->number, &a[0], &a[1], &a[2], &a[3]) == 5;
}

static bool read_written(const struct inspector_question *q, const struct system_call *call, char *bytes)
{
    const struct iovec local = {bytes, q->size};
    struct iovec remote;
    char file[64], text[256];
    uint64_t start;

    if (call->number == SYS_pwrite64) {
        start = call->args[3];
    } else if (call->number == SYS_write) { /* the position moves when the call ends */
        snprintf(file, sizeof(file), "fdinfo/%d", (int)call->args[0]);
        proc_text(q->thread, file, text, sizeof(text));
        if (sscanf(text, "pos: %" SCNu64, &start) != 1)
            return false;
    } else {
        return false;
    }
    if (q->at < start || q->at - start + q->size > call->args[2])
        return false;
    remote = (struct iovec){(void *)(uintptr_t)(call->args[1] + (q->at - start)), q->size};
    return process_vm_readv(q->thread, &local, 1, &remote, 1, 0) == (ssize_t)q->size;
}

/* Calls whose last name has to be free. The kernel does not repeat the lookup of that name. */
static bool needs_free_name(long number)
{
    switch (number) {
#ifdef SYS_open
    case SYS_mkdir:
    case SYS_mknod:
    case SYS_symlink:
    case SYS_link:
#endif
    case SYS_mkdirat:
    case SYS_mknodat:
    case SYS_symlinkat:
    case SYS_linkat:
    case SYS_bind:
        return true;
    default:
        return false;
    }
}

static bool makes_name(const struct system_call *call)
{
    switch (call->number) {
#ifdef SYS_open
    case SYS_open:
        return (call->args[1] & O_CREAT) != 0;
    case SYS_creat:
    case SYS_rename:
#endif
#ifdef SYS_renameat
    case SYS_renameat:
#endif
    case SYS_renameat2:
        return true;
    case SYS_openat:
        return (call->args[2] & O_CREAT) != 0;
    default:
        return needs_free_name(call->number);
    }
}

void inspector_look(const struct inspector_question *q, struct inspector_answer *ret_answer)
{
    struct system_call call;

    memset(ret_answer, 0, offsetof(struct inspector_answer, data));
    if (!read_call(q->thread, &call))
        return;
    ret_answer->makes_name = makes_name(&call);
    ret_answer->looks_again = !needs_free_name(call.number);
    if (q->size != 0 && q->size <= sizeof(ret_answer->data) && read_written(q, &call, ret_answer->data))
        ret_answer->size = q->size;
}

int inspector_main(void)
{
    struct inspector_question question;
    struct inspector_answer answer;

    prctl(PR_SET_NAME, "quorumfs-look");
    prctl(PR_SET_PDEATHSIG, SIGKILL); /* if the front end has ended before this call, the socket is closed */
    for (;;) {
        const ssize_t n = recv(STDIN_FILENO, &question, sizeof(question), 0);

        if (n < 0 && errno == EINTR)
            continue;
        if (n != sizeof(question))
            return n == 0 ? 0 : 1;
        inspector_look(&question, &answer);
        if (send(STDIN_FILENO, &answer, offsetof(struct inspector_answer, data) + answer.size, MSG_NOSIGNAL) < 0)
            return 1;
    }
}
