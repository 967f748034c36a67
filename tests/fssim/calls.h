/* calls.h - the system calls of simulated processes, as Linux turns them into FUSE requests.
 *
 * Process: one for each seed.
 * Thread:  each simulated process is a task.
 * Errors:  negative errno. An error that neither a trouble of the machine explains nor the process tolerates fails the seed.
 * Memory:  a file lives as long as the process of the seed.
 * Units:   bytes; microseconds of virtual time.
 *
 * Paths are relative to the working directory. */
#ifndef TESTS_FSSIM_CALLS_H
#define TESTS_FSSIM_CALLS_H

#include <errno.h>
#include <fcntl.h>

#include "tests/fssim/dcache.h"

#define ERRNO_COUNT 135
#define LOST_FILE 134 /* for tolerate(): ENOENT on a machine with troubles, where the first commit of a file may have failed */

struct process {
    const char *name;
    struct machine *machine;
    struct fuse_ctx ctx;
    struct kernel_inode *cwd;
    bool tolerates[ERRNO_COUNT];
    bool is_helper;  /* it tolerates every error, and its calls are only in a verbose history */
    bool makes_name; /* it is in mkdir(2) or link(2) */
};

struct file {
    struct process *process;
    struct kernel_inode *inode;
    struct fuse_file_info fi;
    const char *path;
};

enum lock_call { BY_FLOCK, BY_FCNTL };

struct process *process_new(const char *name, struct machine *machine);
bool process_makes_name(pid_t pid);
/* From now on the process expects exactly these errors; the list ends with 0. */
void process_tolerate(struct process *p, const int *errors);
#define tolerate(p, ...) process_tolerate(p, (const int[]){__VA_ARGS__, 0})
/* Whether a call that ended so may take effect nevertheless, now or later. */
bool outcome_is_unknown(int rc);

/* The path begins at the root of the present mount. */
int sys_chdir(struct process *p, const char *path);
void sys_leave(struct process *p); /* the working directory */

int sys_open(struct process *p, const char *path, int flags, struct file **ret_file);
int sys_reopen(struct file *f, int flags, struct file **ret_file); /* by /proc/PID/fd */
int sys_close(struct file *f);
int sys_read(struct file *f, size_t offset, struct content *ret_content); /* as much as there is */
int sys_write(struct file *f, size_t offset, const char *text);           /* O_APPEND ignores the offset */
int sys_fsync(struct file *f);
int sys_fstat(struct file *f, struct stat *ret_stat);
int sys_ftruncate(struct file *f, size_t size);
int sys_futimens(struct file *f);
/* Takes an exclusive lock of the whole file. A signal ends the wait after patience_us; 0: the call does not wait. */
int sys_lock(struct file *f, enum lock_call call, uint64_t patience_us);
int sys_unlock(struct file *f, enum lock_call call);

int sys_stat(struct process *p, const char *path, struct stat *ret_stat);
int sys_truncate(struct process *p, const char *path, size_t size);
int sys_chmod(struct process *p, const char *path, mode_t mode);
int sys_getxattr(struct process *p, const char *path, const char *name, struct content *ret_value);
int sys_setxattr(struct process *p, const char *path, const char *name, const char *value); /* NULL removes it */
int sys_mkdir(struct process *p, const char *path);
int sys_rmdir(struct process *p, const char *path);
int sys_unlink(struct process *p, const char *path);
int sys_link(struct process *p, const char *from, const char *to);
int sys_rename(struct process *p, const char *from, const char *to, unsigned flags);
int sys_renameat(struct process *p, const char *from, struct kernel_inode *to_dir, const char *to, unsigned flags);
int sys_sync_directory(struct process *p);

#endif
