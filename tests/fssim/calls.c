#include "tests/fssim/calls.h"

#include <stdarg.h>
#include <stdio.h>
#include <sys/file.h>

#include "tests/fssim/mirror.h"

#define PROCESSES_MAX 128
#define FIRST_PID 5000000 /* above the kernel's limit, so /proc has no such process */

static struct process *processes[PROCESSES_MAX];
static size_t n_processes;
static uint64_t n_files;

/* The arguments of a call that takes a path. */
struct call {
    struct process *p;
    const char *path, *path2;
    struct kernel_inode *dir2; /* where path2 begins */
    struct fuse_req r;
    struct file *file;
};

/* ---- processes, and the errors that they may get ---- */

struct process *process_new(const char *name, struct machine *machine)
{
    struct process *p = world_alloc(sizeof(*p));

    require(n_processes < PROCESSES_MAX, "too many processes");
    *p = (struct process){.name = name, .machine = machine, .ctx = {.uid = 1, .gid = 1, .pid = FIRST_PID + (pid_t)n_processes}};
    processes[n_processes++] = p;
    return p;
}

bool process_makes_name(pid_t pid)
{
    return pid >= FIRST_PID && processes[pid - FIRST_PID]->makes_name;
}

void process_tolerate(struct process *p, const int *errors)
{
    memset(p->tolerates, 0, sizeof(p->tolerates));
    for (; *errors != 0; errors++)
        p->tolerates[*errors] = true;
}

bool outcome_is_unknown(int rc)
{
    return rc == -ETIMEDOUT || rc == -ENOTCONN;
}

/* The troubles that can cause an error (docs/errors.md). */
static unsigned causes_of(int error)
{
    switch (error) {
    case ETIMEDOUT:
    case EROFS:
    case ENOLCK:
        return TROUBLE_UNREACHABLE | TROUBLE_STOPPED;
    case ENOSPC:
        return TROUBLE_FULL;
    case EIO:
        return TROUBLE_LOCKS_LOST | TROUBLE_STOPPED;
    case ENOTCONN:
    case EAGAIN: /* a mount that stops does not wait for a busy cluster */
        return TROUBLE_STOPPED;
    default:
        return 0;
    }
}

static bool is_allowed(const struct process *p, int error)
{
    if (error == ENOENT && p->tolerates[LOST_FILE] && p->machine->troubles != 0)
        return true;
    return p->is_helper || p->tolerates[error] || (p->machine->troubles & causes_of(error)) != 0;
}

/* Every call ends here. */
__attribute__((format(printf, 3, 4))) static int finish(struct process *p, int rc, const char *format, ...)
{
    const bool allowed = rc >= 0 || is_allowed(p, -rc);
    char call[160];
    va_list args;

    p->makes_name = false;
    if (rc == -ETIMEDOUT)
        met(MET_calls_timed_out);
    if (allowed && !(p->is_helper ? history_is_verbose() : history_is_kept()))
        return rc;
    va_start(args, format);
    vsnprintf(call, sizeof(call), format, args);
    va_end(args);
    note("%s %d on machine %d: %s%s%s", p->name, p->ctx.pid - FIRST_PID, p->machine->number, call, rc < 0 ? ": " : "",
         rc < 0 ? strerrorname_np(-rc) : "");
    require(allowed, "%s got %s from %s", p->name, strerrorname_np(-rc), call);
    return rc;
}

/* ---- paths ---- */

static int ask(struct process *p, const struct kernel_inode *i, struct fuse_req *r)
{
    r->ctx = p->ctx;
    r->id = i->id;
    return kernel_call(i->session, r, NEVER);
}

static int ask_locked(struct process *p, struct kernel_inode *i, struct fuse_req *r)
{
    int rc;

    dcache_lock(i);
    rc = ask(p, i, r);
    dcache_unlock(i);
    return rc;
}

/* A request that changes content, or the time of its last change. */
static int ask_modifying(struct process *p, struct kernel_inode *i, struct fuse_req *r)
{
    const int rc = ask_locked(p, i, r);

    if (rc >= 0)
        mirror_modified(i);
    return rc;
}

/* Resolves all components but the last. *ret_dir is set also after an error. */
static int find_parent(struct process *p, struct kernel_inode *start, const char *path, struct kernel_inode **ret_dir,
                       const char **ret_name)
{
    int rc = 0;

    *ret_dir = dcache_get(start);
    for (const char *slash; rc == 0 && (slash = strchr(path, '/')) != NULL; path = slash + 1) {
        struct kernel_inode *dir = *ret_dir;
        char name[NAME_BYTES];

        snprintf(name, sizeof(name), "%.*s", (int)(slash - path), path);
        rc = dcache_lookup(dir, name, &p->ctx, false, ret_dir);
        dcache_put(dir);
    }
    *ret_name = path;
    return rc == 0 && (*ret_dir)->type != S_IFDIR ? -ENOTDIR : rc;
}

static int find(struct process *p, const char *path, struct kernel_inode **ret_inode)
{
    struct kernel_inode *dir;
    const char *name;
    int rc = find_parent(p, p->cwd, path, &dir, &name);

    *ret_inode = NULL;
    if (rc == 0)
        rc = dcache_lookup(dir, name, &p->ctx, false, ret_inode);
    dcache_put(dir);
    return rc;
}

/* The kernel repeats a call with a path once after ESTALE. */
static int repeat_if_stale(int (*attempt)(struct call *), struct call *c)
{
    const int rc = attempt(c);

    if (rc != -ESTALE)
        return rc;
    met(MET_calls_repeated);
    return attempt(c);
}

void sys_leave(struct process *p)
{
    dcache_put(p->cwd);
    p->cwd = NULL;
}

int sys_chdir(struct process *p, const char *path)
{
    struct kernel_inode *dir;
    int rc;

    sys_leave(p);
    if (p->machine->session == NULL)
        return -ENOTCONN;
    p->cwd = dcache_by_id(p->machine->session, FUSE_ROOT_ID);
    if (*path == '\0')
        return 0;
    rc = find(p, path, &dir);
    sys_leave(p);
    p->cwd = dir;
    return rc;
}

/* ---- opening ---- */

static struct file *new_file(const struct call *c, struct kernel_inode *i, const struct fuse_req *r)
{
    struct file *f = world_alloc(sizeof(*f) + strlen(c->path) + 1);

    *f = (struct file){.process = c->p, .inode = dcache_get(i), .fi = r->fi, .path = strcpy((char *)(f + 1), c->path)};
    f->fi.flags &= ~(O_CREAT | O_EXCL | O_TRUNC);
    f->fi.lock_owner = ++n_files; /* of its flock(2) locks */
    return f;
}

static int open_inode(struct call *c, struct kernel_inode *i)
{
    struct fuse_req r = {.opcode = FUSE_OPEN, .fi.flags = c->r.fi.flags & ~(O_CREAT | O_EXCL)};
    int rc = i->type == S_IFDIR ? -EISDIR : 0;

    if (rc == 0 && chance(30)) /* for the check of permissions, if the attributes have expired */
        rc = ask(c->p, i, &(struct fuse_req){.opcode = FUSE_GETATTR});
    if (rc == 0)
        rc = ask(c->p, i, &r);
    if (rc == 0)
        c->file = new_file(c, i, &r);
    if (rc == 0 && (c->r.fi.flags & O_TRUNC) != 0)
        mirror_modified(i);
    return rc;
}

static int find_or_create(struct call *c, struct kernel_inode *dir, const char *name, struct kernel_inode **ret_inode)
{
    struct fuse_req r = {.opcode = FUSE_CREATE, .name = name, .fi = c->r.fi};
    int rc;

    dcache_lock(dir);
    rc = dcache_lookup(dir, name, &c->p->ctx, true, ret_inode);
    if (rc == 0 && (r.fi.flags & O_EXCL) != 0) {
        rc = -EEXIST;
    } else if (rc == -ENOENT && (rc = ask(c->p, dir, &r)) == 0) {
        *ret_inode = dcache_enter(dir, &r);
        c->file = new_file(c, *ret_inode, &r);
        mirror_notify(dir, name, true);
    }
    dcache_unlock(dir);
    return rc;
}

static int try_open(struct call *c)
{
    struct kernel_inode *dir, *i = NULL;
    const char *name;
    int rc = find_parent(c->p, c->p->cwd, c->path, &dir, &name);

    if (rc == 0 && (c->r.fi.flags & O_CREAT) != 0)
        rc = find_or_create(c, dir, name, &i);
    else if (rc == 0)
        rc = dcache_lookup(dir, name, &c->p->ctx, false, &i);
    if (rc == 0 && c->file == NULL)
        rc = open_inode(c, i);
    dcache_put(i);
    dcache_put(dir);
    return rc;
}

int sys_open(struct process *p, const char *path, int flags, struct file **ret_file)
{
    static const char *const modes[] = {"O_RDONLY", "O_WRONLY", "O_RDWR", "?"};
    struct call c = {.p = p, .path = path, .r.fi.flags = flags};
    const int rc = repeat_if_stale(try_open, &c);

    *ret_file = c.file;
    return finish(p, rc, "open(%s, %s%s%s%s%s)", path, modes[flags & O_ACCMODE], flags & O_CREAT ? "|O_CREAT" : "",
                  flags & O_EXCL ? "|O_EXCL" : "", flags & O_TRUNC ? "|O_TRUNC" : "", flags & O_APPEND ? "|O_APPEND" : "");
}

int sys_reopen(struct file *f, int flags, struct file **ret_file)
{
    struct call c = {.p = f->process, .path = f->path, .r.fi.flags = flags};
    int rc = open_inode(&c, f->inode);

    if (rc == -ESTALE)
        rc = open_inode(&c, f->inode);
    *ret_file = c.file;
    return finish(c.p, rc, "open(/proc/self/fd of %s)", f->path);
}

/* ---- calls on a descriptor ---- */

/* The owner of fcntl(2) locks is the process. */
static struct fuse_req request_for(const struct file *f, enum fuse_opcode opcode)
{
    return (struct fuse_req){.opcode = opcode, .has_fi = true,
                             .fi = {.fh = f->fi.fh, .flags = f->fi.flags, .lock_owner = (uint64_t)f->process->ctx.pid}};
}

int sys_close(struct file *f)
{
    struct fuse_req flush = request_for(f, FUSE_FLUSH), release = request_for(f, FUSE_RELEASE);
    const int rc = f->fi.noflush ? 0 : ask(f->process, f->inode, &flush);

    release.id = f->inode->id;
    release.fi.lock_owner = f->fi.lock_owner;
    if ((f->fi.flags & O_ACCMODE) != O_RDONLY)
        mirror_modified(f->inode);
    kernel_post(f->inode->session, &release);
    dcache_put(f->inode);
    return finish(f->process, rc, "close(%s)", f->path);
}

static int end_content(struct content *c, int rc)
{
    c->len = rc > 0 ? (size_t)rc : 0;
    c->bytes[c->len] = '\0';
    return rc;
}

int sys_read(struct file *f, size_t offset, struct content *ret_content)
{
    struct fuse_req r = request_for(f, FUSE_READ);
    int rc;

    r.offset = (off_t)offset;
    r.size = CONTENT_BYTES;
    r.buffer = ret_content->bytes;
    rc = end_content(ret_content, ask(f->process, f->inode, &r));
    return finish(f->process, rc, "read(%s, %zu) = '%.100s'", f->path, offset, ret_content->bytes);
}

int sys_write(struct file *f, size_t offset, const char *text)
{
    struct fuse_req r = request_for(f, FUSE_WRITE);
    int rc;

    r.offset = (off_t)offset;
    r.data = text;
    r.size = strlen(text);
    rc = ask_modifying(f->process, f->inode, &r);
    require(rc < 0 || (size_t)rc == r.size, "a write was short");
    return finish(f->process, rc < 0 ? rc : 0, "write(%s, %zu, '%.40s')", f->path, offset, text);
}

int sys_fsync(struct file *f)
{
    struct fuse_req r = request_for(f, FUSE_FSYNC);

    return finish(f->process, ask_locked(f->process, f->inode, &r), "fsync(%s)", f->path);
}

int sys_fstat(struct file *f, struct stat *ret_stat)
{
    struct fuse_req r = {.opcode = FUSE_GETATTR};
    const int rc = ask(f->process, f->inode, &r);

    *ret_stat = r.attr;
    return finish(f->process, rc, "fstat(%s) = %zu bytes", f->path, (size_t)r.attr.st_size);
}

int sys_ftruncate(struct file *f, size_t size)
{
    struct fuse_req r = request_for(f, FUSE_SETATTR);

    r.flags = FUSE_SET_ATTR_SIZE;
    r.attr.st_size = (off_t)size;
    return finish(f->process, ask_modifying(f->process, f->inode, &r), "ftruncate(%s, %zu)", f->path, size);
}

int sys_futimens(struct file *f)
{
    struct fuse_req r = {.opcode = FUSE_SETATTR, .flags = FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW};

    return finish(f->process, ask_modifying(f->process, f->inode, &r), "futimens(%s)", f->path);
}

static int set_lock(struct file *f, enum lock_call call, bool locks, uint64_t patience_us)
{
    struct fuse_req r = request_for(f, patience_us != 0 ? FUSE_SETLKW : FUSE_SETLK);
    int rc;

    r.ctx = f->process->ctx;
    r.id = f->inode->id;
    r.lock = (struct flock){.l_type = locks ? F_WRLCK : F_UNLCK, .l_pid = r.ctx.pid};
    if (call == BY_FLOCK) {
        r.flags = (locks ? LOCK_EX : LOCK_UN) | (patience_us == 0 ? LOCK_NB : 0);
        r.fi.lock_owner = f->fi.lock_owner;
    }
    rc = kernel_call(f->inode->session, &r, patience_us != 0 ? now_us() + patience_us : NEVER);
    if (rc == -EINTR)
        met(MET_calls_interrupted);
    return finish(f->process, rc, "%s(%s, %s)", call == BY_FLOCK ? "flock" : "fcntl", f->path, locks ? "lock" : "unlock");
}

int sys_lock(struct file *f, enum lock_call call, uint64_t patience_us)
{
    return set_lock(f, call, true, patience_us);
}

int sys_unlock(struct file *f, enum lock_call call)
{
    return set_lock(f, call, false, 0);
}

int sys_sync_directory(struct process *p)
{
    return finish(p, ask_locked(p, p->cwd, &(struct fuse_req){.opcode = FUSE_FSYNCDIR}), "fsync(.)");
}

/* ---- calls on the file that a path leads to ---- */

static int try_on_inode(struct call *c)
{
    const bool changes = c->r.opcode != FUSE_GETATTR && c->r.opcode != FUSE_GETXATTR;
    struct fuse_req r = c->r;
    struct kernel_inode *i;
    int rc = find(c->p, c->path, &i);

    if (rc == 0 && r.opcode == FUSE_SETATTR && (r.flags & FUSE_SET_ATTR_SIZE) != 0)
        rc = i->type == S_IFDIR ? -EISDIR : ask_modifying(c->p, i, &r);
    else if (rc == 0)
        rc = changes ? ask_locked(c->p, i, &r) : ask(c->p, i, &r);
    if (rc >= 0)
        c->r.attr = r.attr;
    dcache_put(i);
    return rc;
}

int sys_stat(struct process *p, const char *path, struct stat *ret_stat)
{
    struct call c = {.p = p, .path = path, .r.opcode = FUSE_GETATTR};
    const int rc = repeat_if_stale(try_on_inode, &c);

    *ret_stat = c.r.attr;
    return finish(p, rc, "stat(%s) = %zu bytes", path, (size_t)c.r.attr.st_size);
}

int sys_truncate(struct process *p, const char *path, size_t size)
{
    struct call c = {.p = p, .path = path, .r = {.opcode = FUSE_SETATTR, .flags = FUSE_SET_ATTR_SIZE, .attr.st_size = (off_t)size}};

    return finish(p, repeat_if_stale(try_on_inode, &c), "truncate(%s, %zu)", path, size);
}

int sys_chmod(struct process *p, const char *path, mode_t mode)
{
    struct call c = {.p = p, .path = path, .r = {.opcode = FUSE_SETATTR, .flags = FUSE_SET_ATTR_MODE, .attr.st_mode = mode}};

    return finish(p, repeat_if_stale(try_on_inode, &c), "chmod(%s, %o)", path, mode);
}

int sys_getxattr(struct process *p, const char *path, const char *name, struct content *ret_value)
{
    struct call c = {.p = p, .path = path,
                     .r = {.opcode = FUSE_GETXATTR, .name = name, .size = CONTENT_BYTES, .buffer = ret_value->bytes}};
    const int rc = end_content(ret_value, repeat_if_stale(try_on_inode, &c));

    return finish(p, rc, "getxattr(%s, %s) = %.40s", path, name, ret_value->bytes);
}

int sys_setxattr(struct process *p, const char *path, const char *name, const char *value)
{
    struct call c = {.p = p, .path = path, .r = {.opcode = FUSE_REMOVEXATTR, .name = name}};

    if (value == NULL)
        return finish(p, repeat_if_stale(try_on_inode, &c), "removexattr(%s, %s)", path, name);
    c.r = (struct fuse_req){.opcode = FUSE_SETXATTR, .name = name, .data = value, .size = strlen(value)};
    return finish(p, repeat_if_stale(try_on_inode, &c), "setxattr(%s, %s, %s)", path, name, value);
}

/* ---- calls that change names ---- */

/* MKDIR, or LINK of the file at c->path2. */
static int try_make(struct call *c)
{
    struct kernel_inode *source = NULL, *dir = NULL, *there = NULL;
    struct fuse_req r = c->r;
    int rc = c->path2 != NULL ? find(c->p, c->path2, &source) : 0;

    if (rc == 0)
        rc = find_parent(c->p, c->p->cwd, c->path, &dir, &r.name);
    if (rc == 0 && source != NULL && source->type == S_IFDIR)
        rc = -EPERM;
    if (rc == 0) {
        dcache_lock(dir);
        rc = dcache_lookup(dir, r.name, &c->p->ctx, true, &there);
        if (rc == -ENOENT) {
            r.id2 = source != NULL ? source->id : 0;
            dcache_lock(source);
            rc = ask(c->p, dir, &r);
            dcache_unlock(source);
            if (rc == 0) {
                there = dcache_enter(dir, &r);
                mirror_notify(dir, r.name, true);
            }
        } else if (rc == 0) {
            rc = -EEXIST;
        }
        dcache_unlock(dir);
    }
    dcache_put(there);
    dcache_put(dir);
    dcache_put(source);
    return rc;
}

int sys_mkdir(struct process *p, const char *path)
{
    p->makes_name = true;
    return finish(p, repeat_if_stale(try_make, &(struct call){.p = p, .path = path, .r.opcode = FUSE_MKDIR}), "mkdir(%s)", path);
}

int sys_link(struct process *p, const char *from, const char *to)
{
    p->makes_name = true;
    return finish(p, repeat_if_stale(try_make, &(struct call){.p = p, .path = to, .path2 = from, .r.opcode = FUSE_LINK}),
                  "link(%s, %s)", from, to);
}

static int try_remove(struct call *c)
{
    struct kernel_inode *dir, *victim = NULL;
    struct fuse_req r = c->r;
    int rc = find_parent(c->p, c->p->cwd, c->path, &dir, &r.name);

    if (rc == 0) {
        dcache_lock(dir);
        rc = dcache_lookup(dir, r.name, &c->p->ctx, true, &victim);
        if (rc == 0 && (victim->type == S_IFDIR) != (r.opcode == FUSE_RMDIR))
            rc = r.opcode == FUSE_RMDIR ? -ENOTDIR : -EISDIR;
        if (rc == 0) {
            dcache_lock(victim);
            rc = ask(c->p, dir, &r);
            dcache_unlock(victim);
        }
        if (rc == 0) {
            dcache_drop(victim);
            mirror_notify(dir, r.name, false);
        }
        dcache_unlock(dir);
    }
    dcache_put(victim);
    dcache_put(dir);
    return rc;
}

int sys_unlink(struct process *p, const char *path)
{
    return finish(p, repeat_if_stale(try_remove, &(struct call){.p = p, .path = path, .r.opcode = FUSE_UNLINK}), "unlink(%s)", path);
}

int sys_rmdir(struct process *p, const char *path)
{
    return finish(p, repeat_if_stale(try_remove, &(struct call){.p = p, .path = path, .r.opcode = FUSE_RMDIR}), "rmdir(%s)", path);
}

/* Two inodes are locked in the order of their ids. A directory of the simulated programs has a higher id than its parent. */
static void lock_both(struct kernel_inode *a, struct kernel_inode *b)
{
    const bool swaps = a != NULL && b != NULL && b->id < a->id;

    dcache_lock(swaps ? b : a);
    if (a != b)
        dcache_lock(swaps ? a : b);
}

static void unlock_both(struct kernel_inode *a, struct kernel_inode *b)
{
    dcache_unlock(a);
    if (a != b)
        dcache_unlock(b);
}

static struct kernel_inode *if_file(struct kernel_inode *i)
{
    return i != NULL && i->type != S_IFDIR ? i : NULL;
}

static int rename_found(struct call *c, struct fuse_req *r, struct kernel_inode *dir, struct kernel_inode *dir2,
                        struct kernel_inode *source, struct kernel_inode *target)
{
    const bool exchanges = (r->flags & RENAME_EXCHANGE) != 0;
    int rc;

    if (target == NULL && exchanges)
        return -ENOENT;
    if (target != NULL && (r->flags & RENAME_NOREPLACE) != 0)
        return -EEXIST;
    if (source == target)
        return 0;
    if (source == dir2 || target == dir)
        return -EINVAL;
    if (target != NULL && !exchanges && source->type != target->type)
        return source->type == S_IFDIR ? -ENOTDIR : -EISDIR;
    r->id2 = dir2->id;
    lock_both(if_file(source), if_file(target));
    rc = ask(c->p, dir, r);
    unlock_both(if_file(source), if_file(target));
    if (rc < 0)
        return rc;
    dcache_move(source, dir2, r->name2);
    if (exchanges)
        dcache_move(target, dir, r->name);
    mirror_notify(dir, r->name, exchanges);
    mirror_notify(dir2, r->name2, true);
    return 0;
}

static int try_rename(struct call *c)
{
    struct kernel_inode *dir, *dir2 = NULL, *source = NULL, *target = NULL;
    struct fuse_req r = c->r;
    int rc = find_parent(c->p, c->p->cwd, c->path, &dir, &r.name);

    if (rc == 0)
        rc = find_parent(c->p, c->dir2, c->path2, &dir2, &r.name2);
    if (rc == 0) {
        lock_both(dir, dir2);
        rc = dcache_lookup(dir, r.name, &c->p->ctx, true, &source);
        if (rc == 0 && ((rc = dcache_lookup(dir2, r.name2, &c->p->ctx, true, &target)) == 0 || rc == -ENOENT))
            rc = rename_found(c, &r, dir, dir2, source, target);
        unlock_both(dir, dir2);
    }
    dcache_put(target);
    dcache_put(source);
    dcache_put(dir2);
    dcache_put(dir);
    return rc;
}

int sys_renameat(struct process *p, const char *from, struct kernel_inode *to_dir, const char *to, unsigned flags)
{
    struct call c = {.p = p, .path = from, .path2 = to, .dir2 = to_dir, .r = {.opcode = FUSE_RENAME, .flags = (int)flags}};

    return finish(p, repeat_if_stale(try_rename, &c), "rename(%s, %s%s)", from, to,
                  flags == RENAME_EXCHANGE ? ", RENAME_EXCHANGE" : flags != 0 ? ", RENAME_NOREPLACE" : "");
}

int sys_rename(struct process *p, const char *from, const char *to, unsigned flags)
{
    return sys_renameat(p, from, p->cwd, to, flags);
}
