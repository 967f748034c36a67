/* Local directories for quorumctl: trees read from them and written to them, temporary ones, and the programs that run there. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/acl.h"
#include "tools/ctl_protect.h"

static int fail_at(const char *what, const char *path)
{
    return ctl_fail("cannot %s %s: %s", what, path, strerror(errno));
}

static int join(char *to, size_t size, const char *dir, struct slice path)
{
    int n = snprintf(to, size, "%s%s%.*s", dir, path.len != 0 ? "/" : "", (int)path.len, (const char *)path.data);

    return (size_t)n < size ? 0 : ctl_fail("the path is too long: %s...", to);
}

/* ---- reading ---- */

int local_read(const char *path, size_t max, struct arena *arena, struct slice *ret_value)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    struct stat st = {0};
    size_t at = 0, room;
    uint8_t *value;
    ssize_t n = 1;

    if (fd < 0 || fstat(fd, &st) < 0) {
        fail_at("read", path);
        goto failed;
    }
    if (!S_ISREG(st.st_mode) || (uint64_t)st.st_size > max) {
        if (S_ISREG(st.st_mode))
            ctl_fail("%s is too large: files can have at most %zu bytes", path, max);
        else
            ctl_fail("%s is not a file", path);
        goto failed;
    }
    room = (size_t)st.st_size + 1; /* a file that grows meanwhile is noticed */
    value = arena_alloc(arena, room);
    if (value == NULL) {
        ctl_fail("out of memory");
        goto failed;
    }
    while (at < room && n > 0) {
        n = read(fd, value + at, room - at);
        at += n > 0 ? (size_t)n : 0;
    }
    if (n < 0) {
        fail_at("read", path);
        goto failed;
    }
    if (at == room) {
        ctl_fail("%s was changed while it was read", path);
        goto failed;
    }
    close(fd);
    *ret_value = slice_make(value, at);
    return 0;
failed:
    if (fd >= 0)
        close(fd);
    return -1;
}

static int read_acl(struct tree *t, const char *path, struct tree_item *item)
{
    uint8_t acl[XATTR_VALUE_MAX_BYTES];
    const ssize_t n = lgetxattr(path, ACL_ACCESS, acl, sizeof(acl));
    struct bytes list;
    int rc;

    if (n < 0)
        return errno == ENODATA || errno == EOPNOTSUPP ? 0 : fail_at("read the access control list of", path);
    if ((size_t)n > ACL_MAX_BYTES || acl_check(slice_make(acl, (size_t)n)) < 0)
        return ctl_fail("the access control list of %s is invalid or too long", path);
    if (acl_is_mode(slice_make(acl, (size_t)n)))
        return 0;
    bytes_init(&list);
    protection_add_xattr(&list, slice_from_str(ACL_ACCESS), slice_make(acl, (size_t)n));
    rc = bytes_status(&list) == 0 ? arena_copy(&t->arena, bytes_slice(&list), &item->xattrs) : -1;
    bytes_fini(&list);
    return rc < 0 ? ctl_fail("out of memory") : 0;
}

static int add(struct tree *t, const char *full, struct slice path)
{
    struct tree_item *item;
    struct stat st;

    if (lstat(full, &st) < 0)
        return fail_at("read", full);
    if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode) && !S_ISLNK(st.st_mode)) {
        t->left_out++;
        return 0;
    }
    t->items = arena_room(&t->arena, t->items, t->n, &t->cap, sizeof(*t->items));
    if (t->items == NULL)
        return ctl_fail("out of memory");
    item = &t->items[t->n++];
    *item = (struct tree_item){.type = st.st_mode & S_IFMT, .mode = st.st_mode & 0777, .size = (uint64_t)st.st_size,
                               .bits = st.st_mode & 07000, .has = PROTECT_MODE | PROTECT_UID | PROTECT_GID, .uid = st.st_uid,
                               .gid = st.st_gid};
    if (item->type == S_IFLNK)
        item->mode = tree_default_mode(S_IFLNK);
    else if (read_acl(t, full, item) < 0)
        return -1;
    return arena_copy(&t->arena, path, &item->path) < 0 ? ctl_fail("out of memory") : 0;
}

static int list_dir(struct tree *t, struct slice dir)
{
    char full[4096], below[4096];
    struct dirent *e;
    DIR *d;
    int rc = join(full, sizeof(full), t->dir, dir);
    size_t len = strlen(full);

    if (rc < 0)
        return -1;
    d = opendir(full);
    if (d == NULL)
        return fail_at("read", full);
    while (rc == 0 && (errno = 0, e = readdir(d)) != NULL) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0)
            continue;
        rc = join(below, sizeof(below), full, slice_from_str(e->d_name));
        if (rc == 0)
            rc = add(t, below, slice_from_str(below + strlen(t->dir) + 1));
    }
    if (rc == 0 && errno != 0) {
        full[len] = '\0';
        rc = fail_at("read", full);
    }
    closedir(d);
    return rc;
}

static int order_items(const void *a, const void *b)
{
    return slice_cmp(((const struct tree_item *)a)->path, ((const struct tree_item *)b)->path);
}

int tree_load_local(const char *dir, struct tree *ret_tree)
{
    struct tree *t = ret_tree;
    int rc;

    *t = (struct tree){.dir = dir};
    arena_init(&t->arena);
    rc = add(t, dir, slice_make(NULL, 0));
    for (size_t i = 0; rc == 0 && i < t->n; i++)
        if (t->items[i].type == S_IFDIR)
            rc = list_dir(t, t->items[i].path);
    if (rc == 0 && t->n != 0)
        qsort(t->items, t->n, sizeof(t->items[0]), order_items);
    return rc;
}

/* ---- writing ---- */

static int set_owner(int dir_fd, const char *path, int at_flags, const struct tree_item *item)
{
    return fchownat(dir_fd, path, (item->has & PROTECT_UID) != 0 ? item->uid : (uid_t)-1,
                    (item->has & PROTECT_GID) != 0 ? item->gid : (gid_t)-1, at_flags);
}

/* False: the item has no ACL, or the file system does not take it. */
static bool set_acl(int fd, const struct tree_item *item, uint32_t mode)
{
    uint8_t copy[ACL_MAX_BYTES];
    struct slice acl;

    if (!protect_acl(item, &acl) || acl.len > sizeof(copy))
        return false;
    memcpy(copy, acl.data, acl.len);
    acl_take_mode(copy, acl.len, mode);
    return fsetxattr(fd, ACL_ACCESS, copy, acl.len, 0) == 0;
}

/* Only its owner can open the file until its owner, ACL and mode are those of the item. */
static int protect(int fd, const struct tree *t, const struct tree_item *item, const char *path, unsigned flags, uint32_t most)
{
    uint32_t mode = item->mode & most, bits = item->type == S_IFDIR ? item->bits & S_ISVTX : 0;

    if ((flags & LOCAL_OWNERS) != 0) {
        if (set_owner(fd, "", AT_EMPTY_PATH, item) < 0)
            return fail_at("set the owner of", path);
        bits = item->bits & (S_ISVTX | ((item->has & PROTECT_UID) != 0 ? S_ISUID : 0) |
                             ((item->has & PROTECT_GID) != 0 ? S_ISGID : 0));
    }
    if (!set_acl(fd, item, mode)) {
        if (fremovexattr(fd, ACL_ACCESS) < 0 && errno != ENODATA && errno != EOPNOTSUPP) /* it may have inherited one */
            return fail_at("remove the access control list of", path);
        if ((flags & LOCAL_SHARED) != 0)
            mode &= protect_mode_without_acl(t, item);
        if (mode != (item->mode & most))
            ctl_warn("%s has mode %04o instead of %04o, because its access control list %s", path, mode, item->mode,
                     item->xattrs_unknown ? "is not in the history" : "cannot be copied");
    }
    return fchmod(fd, mode | bits) < 0 ? fail_at("set the mode of", path) : 0;
}

int local_protect_dir(const struct tree *t, const struct tree_item *item, const char *path, unsigned flags, uint32_t most)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int rc;

    if (fd < 0)
        return fail_at("set the mode of", path);
    rc = protect(fd, t, item, path, flags, most);
    close(fd);
    return rc;
}

static int write_file(const struct tree *t, const char *path, struct slice value, const struct tree_item *item, unsigned flags)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_NOW},
                                      {item->time_ns / 1000000000, item->time_ns % 1000000000}};
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    size_t at = 0;
    ssize_t n = 0;

    if (fd < 0)
        return fail_at("write", path);
    while (at < value.len && (n = write(fd, value.data + at, value.len - at)) > 0)
        at += (size_t)n;
    if (at < value.len || (item->time_ns > 0 && futimens(fd, times) < 0)) {
        fail_at("write", path);
        close(fd);
        return -1;
    }
    if (protect(fd, t, item, path, flags, 0777) < 0) {
        close(fd);
        return -1;
    }
    return close(fd) < 0 ? fail_at("write", path) : 0;
}

static int make_dirs(const char *dir, char *path)
{
    for (char *p = path + strlen(dir) + 1; (p = strchr(p, '/')) != NULL; p++) {
        int rc;

        *p = '\0';
        rc = mkdir(path, 0700);
        *p = '/';
        if (rc < 0 && errno != EEXIST)
            return fail_at("create the directory of", path);
    }
    return 0;
}

static int write_item(struct tree *t, const char *dir, const struct tree_item *item, unsigned flags, struct arena *arena)
{
    char path[4096], target[4096];
    struct slice value;

    if (join(path, sizeof(path), dir, item->path) < 0 || (item->path.len != 0 && make_dirs(dir, path) < 0))
        return -1;
    if (item->type == S_IFDIR)
        return mkdir(path, 0700) < 0 && errno != EEXIST ? fail_at("create", path) : 0;
    if (tree_value(t, item, arena, &value) < 0)
        return -1;
    if (item->type == S_IFREG)
        return write_file(t, path, value, item, flags);
    if (value.len >= sizeof(target) || memchr(value.data, 0, value.len) != NULL)
        return ctl_fail("%s has an invalid target", path);
    memcpy(target, value.data, value.len);
    target[value.len] = '\0';
    if (symlink(target, path) < 0)
        return fail_at("create the link", path);
    if ((flags & LOCAL_OWNERS) != 0 && set_owner(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, item) < 0)
        return fail_at("set the owner of", path);
    return 0;
}

int local_write(struct tree *t, const char *dir, unsigned flags, bool (*keep)(void *ctx, const struct tree_item *item),
                void *ctx)
{
    struct arena arena;
    char path[4096];
    int rc = 0;

    arena_init(&arena);
    for (size_t i = 0; rc == 0 && i < t->n; i++) {
        if ((t->items[i].type == S_IFDIR && t->items[i].path.len == 0) || (keep != NULL && !keep(ctx, &t->items[i])))
            continue;
        rc = write_item(t, dir, &t->items[i], flags, &arena);
        arena_reset(&arena);
    }
    for (size_t i = t->n; rc == 0 && i-- > 0;) { /* a directory that forbids writing is closed when all is in it */
        const struct tree_item *item = &t->items[i];

        if (item->type != S_IFDIR || item->path.len == 0 || (keep != NULL && !keep(ctx, item)))
            continue;
        rc = join(path, sizeof(path), dir, item->path);
        if (rc == 0)
            rc = local_protect_dir(t, item, path, flags, 0777);
    }
    arena_fini(&arena);
    return rc;
}

/* ---- temporary directories ---- */

int local_make_temporary(char *path, size_t size)
{
    const char *below = getenv("TMPDIR");
    int n = snprintf(path, size, "%s/quorumctl-XXXXXX", below != NULL && *below != '\0' ? below : "/tmp");

    if ((size_t)n >= size)
        return ctl_fail("$TMPDIR is too long");
    if (mkdtemp(path) == NULL)
        return fail_at("create a directory", path);
    (void)removexattr(path, ACL_DEFAULT); /* files that a program makes there must not bring an ACL of $TMPDIR into the cluster */
    return 0;
}

void local_remove(const char *dir)
{
    char *const tops[] = {(char *)(uintptr_t)dir, NULL};
    FTS *walk = fts_open(tops, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    const FTSENT *e;
    int error = walk == NULL ? errno : 0;

    while (walk != NULL && (e = fts_read(walk)) != NULL) {
        if (e->fts_info == FTS_D)
            chmod(e->fts_accpath, 0700); /* for the one that closed it to itself */
        else if (remove(e->fts_accpath) < 0)
            error = errno;
    }
    if (walk != NULL)
        fts_close(walk);
    if (error != 0)
        ctl_fail("cannot remove %s: %s", dir, strerror(error));
}

/* ---- programs ---- */

/* output: the descriptor that becomes its standard output; -1: ours. */
static int run(const char *dir, char *const argv[], int output)
{
    /* Ctrl-C is for the program: who runs it has to clear up behind it. */
    void (*interrupt)(int) = signal(SIGINT, SIG_IGN), (*quit)(int) = signal(SIGQUIT, SIG_IGN);
    int status = 0, rc = 0;
    pid_t pid = fork();

    if (pid == 0) {
        signal(SIGPIPE, SIG_DFL);
        signal(SIGINT, interrupt);
        signal(SIGQUIT, quit);
        if ((output < 0 || dup2(output, STDOUT_FILENO) >= 0) && (dir == NULL || chdir(dir) == 0))
            execvp(argv[0], argv);
        ctl_fail("cannot run %s: %s", argv[0], strerror(errno));
        _exit(127);
    }
    while (pid > 0 && (rc = waitpid(pid, &status, 0)) < 0 && errno == EINTR)
        ;
    signal(SIGINT, interrupt);
    signal(SIGQUIT, quit);
    if (pid < 0 || rc < 0)
        return ctl_fail("cannot run %s: %s", argv[0], strerror(errno));
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

int local_run(const char *dir, char *const argv[])
{
    return run(dir, argv, -1);
}

int local_show(struct ctl_out *out, const char *dir, char *const argv[])
{
    uint8_t piece[16384];
    off_t at = 0;
    ssize_t n = 0;
    int fd, status;

    if (!out->terminal)
        return local_run(dir, argv);
    fd = memfd_create("output", MFD_CLOEXEC);
    if (fd < 0)
        return fail_at("keep the output of", argv[0]);
    status = run(dir, argv, fd);
    for (; status >= 0 && (n = pread(fd, piece, sizeof(piece), at)) > 0; at += n)
        bytes_raw(&out->buf, piece, (size_t)n);
    if (n < 0)
        status = fail_at("read the output of", argv[0]);
    close(fd);
    return ctl_out_flush(out) < 0 ? -1 : status;
}
