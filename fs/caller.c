#include "fs/caller.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/proc_text.h"

#define STATUS_BYTES 4096                 /* are enough for a thread in a few hundred groups, */
#define STATUS_MAX_BYTES (1024u * 1024)   /* and these for one in 65,536, the most that Linux allows */

enum capability { OVERRIDE = 1, FSETID = 4, ADMIN = 21 }; /* CAP_DAC_OVERRIDE, CAP_FSETID, CAP_SYS_ADMIN */

/* All of /proc/THREAD/status, to be freed; NULL without memory. */
static char *read_status(pid_t thread)
{
    for (size_t size = STATUS_BYTES;; size *= 16) {
        char *text = malloc(size);

        if (text == NULL || proc_text(thread, "status", text, size) < size - 1 || size >= STATUS_MAX_BYTES)
            return text;
        free(text);
    }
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

/* Returns the number of groups in the line. groups may be NULL. */
static unsigned parse_groups(const char *at, gid_t *groups)
{
    for (unsigned n = 0;; n++) {
        unsigned long group;
        char *end;

        while (*at == ' ' || *at == '\t')
            at++;
        if (*at < '0' || *at > '9')
            return n;
        group = strtoul(at, &end, 10);
        if (groups != NULL)
            groups[n] = (gid_t)group;
        at = end;
    }
}

struct caller *caller_new(uid_t uid, gid_t gid, pid_t thread)
{
    char *text = read_status(thread);
    const char *groups = text != NULL ? proc_text_after(text, "\nGroups:") : NULL;
    struct caller *c = groups != NULL ? malloc(sizeof(*c) + parse_groups(groups, NULL) * sizeof(gid_t)) : NULL;

    if (c != NULL) {
        const char *effective = proc_text_after(text, "\nCapEff:");

        c->uid = uid != (uid_t)-1 ? uid : last_of_four(proc_text_after(text, "\nUid:"));
        c->gid = uid != (uid_t)-1 ? gid : last_of_four(proc_text_after(text, "\nGid:"));
        c->overrides = has_capability(c, effective, OVERRIDE);
        c->administers = has_capability(c, effective, ADMIN);
        c->keeps_group_bit = has_capability(c, effective, FSETID);
        c->n_groups = parse_groups(groups, c->groups);
    }
    free(text);
    return c;
}

uid_t caller_uid(pid_t thread)
{
    char text[1024];

    proc_text(thread, "status", text, sizeof(text));
    return last_of_four(proc_text_after(text, "\nUid:"));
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

/* The first thread in the list is the one whose id is the process's. The file "status" has that id too, but its reader holds the
 * thread's address space for a moment. A thread that does not wait for its request (read-ahead) can exit meanwhile, and then the
 * reader has to write back the thread's mappings, perhaps to this mount. */
pid_t caller_process(pid_t thread)
{
    struct dirent64 entries[1]; /* has room for ".", ".." and a few numbers */
    char path[64];
    ssize_t n = 0;
    int fd;

    snprintf(path, sizeof(path), "/proc/%d/task", (int)thread);
    fd = thread > 0 ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        n = getdents64(fd, entries, sizeof(entries));
        close(fd);
    }
    for (ssize_t at = 0; at < n;) {
        const struct dirent64 *e = (const struct dirent64 *)((const char *)entries + at);

        if (e->d_name[0] != '.')
            return (pid_t)atoi(e->d_name);
        at += e->d_reclen;
    }
    return thread;
}
