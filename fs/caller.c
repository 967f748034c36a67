#include "fs/caller.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define ASLEEP_LOOKS 1000 /* at a thread that still runs, with a pause between them */
#define ASLEEP_PAUSE_US 100

enum capability { OVERRIDE = 1, FSETID = 4, ADMIN = 21 }; /* CAP_DAC_OVERRIDE, CAP_FSETID, CAP_SYS_ADMIN */

/* The text of /proc/THREAD/FILE, or "" */
static void read_text(pid_t thread, const char *file, char *text, size_t size)
{
    char name[64];
    ssize_t n = 0;
    int fd;

    snprintf(name, sizeof(name), "/proc/%d/%s", (int)thread, file);
    fd = thread > 0 ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        n = read(fd, text, size - 1);
        close(fd);
    }
    text[n > 0 ? n : 0] = 0;
}

static const char *find_line(const char *text, const char *name)
{
    const char *at = strstr(text, name);

    return at != NULL ? at + strlen(name) : "";
}

/* "Uid:" and "Gid:" have four numbers: the last is what files are opened as. */
static unsigned last_of_four(const char *line)
{
    unsigned id = (unsigned)-1;

    sscanf(line, "%*u %*u %*u %u", &id);
    return id;
}

/* A capability counts for files of users that its name space has: root's is the one where that is certain. */
static bool has_capability(const struct caller *c, const char *effective, enum capability which)
{
    return c->uid == 0 && (*effective == 0 || (strtoull(effective, NULL, 16) >> which & 1) != 0);
}

struct caller caller_of(uid_t uid, gid_t gid, pid_t thread)
{
    struct caller c = {.uid = uid, .gid = gid};
    char text[4096], *end;
    const char *at;

    read_text(thread, "status", text, sizeof(text));
    if (uid == (uid_t)-1) {
        c.uid = last_of_four(find_line(text, "\nUid:"));
        c.gid = last_of_four(find_line(text, "\nGid:"));
    }
    for (at = find_line(text, "\nGroups:"); c.n_groups < CALLER_GROUPS_MAX; at = end) {
        unsigned long group;

        while (*at == ' ' || *at == '\t')
            at++;
        group = strtoul(at, &end, 10);
        if (end == at)
            break;
        c.groups[c.n_groups++] = (gid_t)group;
    }
    at = find_line(text, "\nCapEff:");
    c.overrides = has_capability(&c, at, OVERRIDE);
    c.administers = has_capability(&c, at, ADMIN);
    c.keeps_group_bit = has_capability(&c, at, FSETID);
    return c;
}

bool caller_has_group(const struct caller *c, gid_t group)
{
    for (unsigned i = 0; i < c->n_groups; i++)
        if (c->groups[i] == group)
            return true;
    return c->gid == group;
}

unsigned caller_wants(int flags)
{
    const int access = flags & O_ACCMODE;

    return (access != O_WRONLY ? 4u : 0) | (access != O_RDONLY || (flags & O_TRUNC) != 0 ? 2u : 0);
}

bool caller_may_open(const struct caller *c, const struct stat *st, int flags)
{
    unsigned want = caller_wants(flags);
    unsigned shift = c->uid == st->st_uid ? 6 : caller_has_group(c, st->st_gid) ? 3 : 0;

    return c->overrides || (st->st_mode >> shift & want) == want;
}

pid_t caller_process(pid_t thread)
{
    char text[1024];
    const char *at;

    read_text(thread, "status", text, sizeof(text));
    at = find_line(text, "\nTgid:");
    return *at != 0 ? (pid_t)atoi(at) : thread;
}

/* The kernel tells the call only while the thread sleeps. One that has just sent a request, or got a signal, soon will. */
static bool read_call(pid_t thread, unsigned looks, struct system_call *ret_call)
{
    unsigned long long *a = ret_call->args;
    char text[256];

    read_text(thread, "syscall", text, sizeof(text));
    while (--looks > 0 && strcmp(text, "running\n") == 0) {
        usleep(ASLEEP_PAUSE_US);
        read_text(thread, "syscall", text, sizeof(text));
    }
    return sscanf(text, "%ld %llx %llx %llx %llx", &ret_call->number, &a[0], &a[1], &a[2], &a[3]) == 5;
}

bool caller_call(pid_t thread, struct system_call *ret_call)
{
    return read_call(thread, 1, ret_call);
}

/* Two pieces, since the page after the first one may not be there. */
size_t caller_bytes(pid_t thread, unsigned long long address, char *bytes, size_t size)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE), left = page - address % page;
    const size_t first = left < size ? left : size;
    const struct iovec local = {bytes, size};
    const struct iovec remote[2] = {{(void *)(uintptr_t)address, first}, {(void *)(uintptr_t)(address + first), size - first}};
    ssize_t n = process_vm_readv(thread, &local, 1, remote, first < size ? 2 : 1, 0);

    return n > 0 ? (size_t)n : 0;
}

static bool read_written(pid_t thread, uint64_t at, char *bytes, size_t size)
{
    struct system_call call;
    char file[64], text[256];
    uint64_t start;

    if (!read_call(thread, ASLEEP_LOOKS, &call))
        return false;
    if (call.number == SYS_pwrite64) {
        start = call.args[3];
    } else if (call.number == SYS_write) { /* the position moves when the call ends */
        snprintf(file, sizeof(file), "fdinfo/%d", (int)call.args[0]);
        read_text(thread, file, text, sizeof(text));
        if (sscanf(text, "pos: %" SCNu64, &start) != 1)
            return false;
    } else {
        return false;
    }
    return at >= start && at - start + size <= call.args[2] &&
           caller_bytes(thread, call.args[1] + (at - start), bytes, size) == size;
}

char *caller_uncut(pid_t thread, uint64_t at, const char *data, size_t size)
{
    char *whole = memchr(data, 0, size) != NULL ? malloc(size) : NULL;
    bool cut = whole != NULL && read_written(thread, at, whole, size) && memcmp(data, whole, size) != 0;

    for (size_t i = 0; cut && i < size; i++)
        cut = data[i] == whole[i] || data[i] == 0; /* else something else was found */
    if (cut)
        return whole;
    free(whole);
    return NULL;
}

/* Calls whose last name has to be free. */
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

bool caller_makes_name(pid_t thread)
{
    struct system_call call;

    if (!caller_call(thread, &call))
        return false;
    switch (call.number) {
#ifdef SYS_open
    case SYS_open:
        return (call.args[1] & O_CREAT) != 0;
    case SYS_creat:
    case SYS_rename:
#endif
#ifdef SYS_renameat
    case SYS_renameat:
#endif
    case SYS_renameat2:
        return true;
    case SYS_openat:
        return (call.args[2] & O_CREAT) != 0;
    default:
        return needs_free_name(call.number);
    }
}

bool caller_looks_again(pid_t thread)
{
    struct system_call call;

    return read_call(thread, ASLEEP_LOOKS, &call) && !needs_free_name(call.number);
}
