/* The helper process, which repeats remote changes as system calls (fs/echo.h). It makes the calls of fs/echo_helper.c on the
 * simulated kernel. The linker's --wrap replaces the socket between it and the front end. */
#include <stdio.h>

#include "tests/fssim/calls.h"

#define PATH_BYTES 64

struct job {
    struct echo_command command; /* without its strings */
    char dir[PATH_BYTES], name[NAME_BYTES], dir2[PATH_BYTES], name2[NAME_BYTES];
    int result;
};

struct helper {
    struct process *process;
    struct fuse_session *session;
    struct task *task;
    struct job jobs[ECHO_JOBS]; /* a ring */
    uint64_t n_sent, n_done, n_received;
    bool stopping;
};

static int enter(struct process *p, uint64_t id, const char *path)
{
    sys_leave(p);
    p->cwd = id != 0 ? dcache_by_id(p->machine->session, id) : NULL;
    return p->cwd != NULL ? 0 : sys_chdir(p, path);
}

static int touch(struct process *p, const char *name, int flags, bool modifies)
{
    struct file *f;
    int rc = sys_open(p, name, flags, &f);

    if (rc < 0)
        return rc;
    rc = modifies ? sys_futimens(f) : 0;
    sys_close(f);
    return rc;
}

static int move(struct process *p, const struct job *j)
{
    struct kernel_inode *from = dcache_get(p->cwd), *to;
    struct stat st;
    int rc = enter(p, j->command.dir2_id, j->dir2);

    to = p->cwd;
    p->cwd = from;
    if (rc == 0 && S_ISDIR(j->command.mode))
        rc = sys_stat(p, j->name, &st);
    if (rc == 0)
        rc = sys_renameat(p, j->name, to, j->name2, j->command.flags);
    dcache_put(to);
    return rc;
}

static int act(struct process *p, const struct job *j)
{
    const int rc = enter(p, j->command.dir_id, j->dir);

    if (rc < 0 || p->cwd == NULL || p->cwd->session->aborted)
        return rc < 0 ? rc : -ENOTCONN;
    switch (j->command.verb) {
    case ECHO_CREATE:
        return touch(p, j->name, O_CREAT | O_EXCL | O_WRONLY, j->command.size != 0);
    case ECHO_MODIFY:
        return touch(p, j->name, O_WRONLY, true);
    case ECHO_MKDIR:
        return sys_mkdir(p, j->name);
    case ECHO_UNLINK:
        return sys_unlink(p, j->name);
    case ECHO_RMDIR:
        return sys_rmdir(p, j->name);
    case ECHO_RENAME:
        return move(p, j);
    case ECHO_CHMOD:
        return sys_chmod(p, j->name, j->command.mode & 07777);
    default:
        fail("the helper is to make a kind of file that no program has made");
    }
}

static void run_helper(void *arg)
{
    struct helper *h = arg;

    while (!h->session->aborted) {
        struct job *j = &h->jobs[h->n_done % ECHO_JOBS];

        if (h->n_done == h->n_sent) {
            task_wait_until(NEVER);
            continue;
        }
        j->result = act(h->process, j);
        sys_leave(h->process);
        h->n_done++;
        met(MET_changes_echoed);
        task_wake(h->process->machine->front_end);
    }
}

void helper_start(struct machine *machine)
{
    struct helper *h = world_alloc(sizeof(*h));

    h->process = process_new("helper", machine);
    h->process->is_helper = true;
    h->session = machine->session;
    h->task = task_start(run_helper, h, NULL);
    machine->helper = h;
    machine->mount->echo.pid = h->process->ctx.pid;
    machine->mount->echo.fd = FD_HELPER;
}

bool helper_is_readable(const struct helper *h)
{
    return h->n_received < h->n_done || (h->stopping && h->n_done == h->n_sent);
}

static void copy_text(char *text, size_t size, struct slice s)
{
    snprintf(text, size, "%.*s", (int)s.len, s.len != 0 ? (const char *)s.data : "");
}

int __wrap_echo_start(struct echo *e, const char *mountpoint, bool read_only)
{
    fail("the front end starts a second helper");
}

int __wrap_echo_send(struct echo *e, const struct echo_command *c)
{
    struct helper *h = task_machine()->helper;
    struct job *j = &h->jobs[h->n_sent++ % ECHO_JOBS];

    require(h->n_sent - h->n_received <= ECHO_JOBS, "the helper has more than ECHO_JOBS commands");
    e->number++;
    j->command = *c;
    copy_text(j->dir, sizeof(j->dir), c->dir);
    copy_text(j->name, sizeof(j->name), c->name);
    copy_text(j->dir2, sizeof(j->dir2), c->dir2);
    copy_text(j->name2, sizeof(j->name2), c->name2);
    task_wake(h->task);
    return 0;
}

int __wrap_echo_receive(struct echo *e, int *ret_error)
{
    struct helper *h = task_machine()->helper;

    if (h->n_received == h->n_done)
        return helper_is_readable(h) ? -EPIPE : -EAGAIN;
    *ret_error = h->jobs[h->n_received++ % ECHO_JOBS].result;
    return 0;
}

void __wrap_echo_stop(struct echo *e)
{
    if (e->fd >= 0)
        task_machine()->helper->stopping = true;
}

void __wrap_echo_reap(struct echo *e)
{
    e->pid = 0;
    e->busy = false;
    e->fd = -1;
}
