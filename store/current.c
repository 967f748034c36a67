#include "store/current.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/statfs.h>
#include <unistd.h>

#define SCARCE_BYTES (16ull << 20) /* a quarter of less is nearly full */
#define TEXT_BYTES 256 /* of CURRENT and of the line in RUN */
#define LOCK_FILE_BYTES (68 * 1024) /* of STORE_MAX_READERS, and a little more */
#define MARK_BYTES 4096 /* of RUN: a block of its own, which btrfs too keeps beside the inode */
#define BOOT_ID_FILE "/proc/sys/kernel/random/boot_id"

/* ---- small files ---- */

static int join_path(char *out, const char *dir, const char *name)
{
    int n = snprintf(out, CURRENT_PATH_BYTES, "%s/%s", dir, name);

    return n > 0 && n < CURRENT_PATH_BYTES ? 0 : -ENAMETOOLONG;
}

/* The file's text, ended by a zero byte. */
static int read_text(const char *path, char *text, size_t size)
{
    ssize_t n;
    int rc = 0, fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return -errno;
    n = read(fd, text, size - 1);
    if (n < 0)
        rc = -errno;
    else
        text[n] = '\0';
    close(fd);
    return rc;
}

int current_read_text(const char *dir, const char *name, char *text, size_t size)
{
    char path[CURRENT_PATH_BYTES];
    int rc = join_path(path, dir, name);

    return rc == 0 ? read_text(path, text, size) : rc;
}

int current_sync_directory(const char *dir)
{
    int rc = 0, fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0)
        return -errno;
    if (fsync(fd) < 0)
        rc = -errno;
    close(fd);
    return rc;
}

int current_make_directory(const char *dir)
{
    char parent[CURRENT_PATH_BYTES];

    if (mkdir(dir, 0770) < 0)
        return errno == EEXIST ? 0 : -errno;
    if (join_path(parent, dir, "..") < 0)
        return -ENAMETOOLONG;
    return current_sync_directory(parent);
}

static int write_synced(int fd, const char *text, size_t len)
{
    ssize_t n = pwrite(fd, text, len, 0);

    if (n < 0)
        return -errno;
    if ((size_t)n != len)
        return -ENOSPC;
    return fsync(fd) < 0 ? -errno : 0;
}

/* btrfs writes to another place each time, which needs room. What begins empty with this flag, or in a directory that has it, is
 * written in place, as everywhere else. */
static void write_in_place(int fd)
{
    struct statfs fs;
    int flags;

    if (fstatfs(fd, &fs) == 0 && fs.f_type == BTRFS_SUPER_MAGIC && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
        flags |= FS_NOCOW_FL;
        (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
    }
}

int current_replace_text(const char *dir, const char *name, const char *text, size_t len)
{
    char path[CURRENT_PATH_BYTES], temporary[CURRENT_PATH_BYTES];
    int rc = join_path(path, dir, name), n, fd;

    if (rc < 0)
        return rc;
    n = snprintf(temporary, sizeof(temporary), "%s/%s.new", dir, name);
    if (n < 0 || n >= CURRENT_PATH_BYTES)
        return -ENAMETOOLONG;
    fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0660);
    if (fd < 0)
        return -errno;
    write_in_place(fd);
    rc = write_synced(fd, text, len);
    if (close(fd) < 0 && rc == 0)
        rc = -errno;
    if (rc == 0 && rename(temporary, path) < 0)
        rc = -errno;
    return rc == 0 ? current_sync_directory(dir) : rc;
}

/* ---- CURRENT ---- */

int current_env_path(char *out, const char *dir, uint64_t epoch)
{
    int n = snprintf(out, CURRENT_PATH_BYTES, "%s/env.%" PRIu64, dir, epoch);

    return n > 0 && n < CURRENT_PATH_BYTES ? 0 : -ENAMETOOLONG;
}

int current_read(const char *dir, uint64_t *ret_epoch)
{
    char text[TEXT_BYTES];
    char *end;
    unsigned long long epoch;
    int rc = current_read_text(dir, "CURRENT", text, sizeof(text));

    if (rc < 0)
        return rc;
    if (strncmp(text, "env.", 4) != 0 || text[4] < '1' || text[4] > '9')
        return -EUCLEAN;
    errno = 0;
    epoch = strtoull(text + 4, &end, 10);
    if (errno != 0 || strcmp(end, "\n") != 0)
        return -EUCLEAN;
    *ret_epoch = epoch;
    return 0;
}

int current_write(const char *dir, uint64_t epoch)
{
    char text[TEXT_BYTES];

    snprintf(text, sizeof(text), "env.%" PRIu64 "\n", epoch);
    return current_replace_text(dir, "CURRENT", text, strlen(text));
}

/* A new file with room: its own length, or only promised to what will be written. */
static int make_file(const char *env, const char *name, uint64_t bytes, bool promised)
{
    char path[CURRENT_PATH_BYTES];
    int fd, rc = join_path(path, env, name);

    if (rc < 0)
        return rc;
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0660);
    if (fd < 0)
        return -errno;
    if (!promised)
        rc = -posix_fallocate(fd, 0, (off_t)bytes);
    else if (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)bytes) < 0 && errno == ENOSPC)
        rc = -ENOSPC;
    close(fd);
    return rc;
}

int current_make_env(const char *path, uint64_t room)
{
    int rc, fd;

    if (mkdir(path, 0770) < 0)
        return -errno;
    fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    write_in_place(fd); /* LMDB does by itself what a copy on write is for */
    close(fd);
    rc = make_file(path, "lock.mdb", LOCK_FILE_BYTES, false);
    return rc == 0 && room > 0 ? make_file(path, "data.mdb", room, true) : rc;
}

/* By the length of its data: their blocks can include room that was promised and not needed. */
uint64_t current_room_again(const char *dir, uint64_t epoch)
{
    char env[CURRENT_PATH_BYTES], path[CURRENT_PATH_BYTES];
    struct statvfs fs;
    struct stat st;
    uint64_t bytes;

    if (current_env_path(env, dir, epoch) < 0 || join_path(path, env, "data.mdb") < 0 || stat(path, &st) < 0)
        return 0;
    bytes = 2 * (uint64_t)st.st_size; /* each entry may take a transaction of its own */
    return statvfs(dir, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize / 4 >= bytes + SCARCE_BYTES ? 0 : bytes;
}

int current_remove_env(const char *dir, uint64_t epoch)
{
    static const char *const names[] = {"data.mdb", "lock.mdb"};
    char env[CURRENT_PATH_BYTES], path[CURRENT_PATH_BYTES];
    int rc = current_env_path(env, dir, epoch);

    for (size_t i = 0; rc == 0 && i < sizeof(names) / sizeof(names[0]); i++) {
        rc = join_path(path, env, names[i]);
        if (rc == 0 && unlink(path) < 0 && errno != ENOENT)
            rc = -errno;
    }
    if (rc == 0 && rmdir(env) < 0 && errno != ENOENT)
        rc = -errno;
    return rc;
}

/* The epoch of "env.N", 0 for another name. */
static uint64_t env_epoch(const char *name)
{
    char *end;
    unsigned long long epoch;

    if (strncmp(name, "env.", 4) != 0 || name[4] < '1' || name[4] > '9')
        return 0;
    errno = 0;
    epoch = strtoull(name + 4, &end, 10);
    return errno == 0 && *end == '\0' ? epoch : 0;
}

uint64_t current_newest(const char *dir)
{
    uint64_t newest = 0;
    struct dirent *e;
    DIR *d = opendir(dir);

    while (d != NULL && (e = readdir(d)) != NULL)
        if (env_epoch(e->d_name) > newest)
            newest = env_epoch(e->d_name);
    if (d != NULL)
        closedir(d);
    return newest;
}

int current_remove_others(const char *dir, uint64_t epoch)
{
    static const char *const files[] = {"checkpoint.new", "CURRENT.new", "RUN.new", "DAMAGE.new"};
    char path[CURRENT_PATH_BYTES];
    uint64_t others[64];
    size_t n = 0;
    struct dirent *e;
    int rc = 0;
    DIR *d = opendir(dir);

    if (d == NULL)
        return -errno;
    while (n < sizeof(others) / sizeof(others[0]) && (e = readdir(d)) != NULL)
        if (env_epoch(e->d_name) != 0 && env_epoch(e->d_name) != epoch)
            others[n++] = env_epoch(e->d_name);
    closedir(d);
    for (size_t i = 0; rc == 0 && i < n; i++)
        rc = current_remove_env(dir, others[i]);
    for (size_t i = 0; rc == 0 && i < sizeof(files) / sizeof(files[0]); i++) {
        rc = join_path(path, dir, files[i]);
        if (rc == 0 && unlink(path) < 0 && errno != ENOENT)
            rc = -errno;
    }
    return rc;
}

int current_give_room(const char *dir)
{
    int fd, rc = current_remove_others(dir, 0);

    if (rc < 0)
        return rc;
    fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    if (syncfs(fd) < 0) /* ext4 gives blocks away only when their removal is on the disk */
        rc = -errno;
    close(fd);
    return rc;
}

/* ---- RUN ---- */

/* Names the file as well: a copy that was made while a node ran is not what that node's memory held. */
static int running_text(char *text, const char *dir, uint64_t epoch)
{
    char env[CURRENT_PATH_BYTES], path[CURRENT_PATH_BYTES], boot[TEXT_BYTES];
    struct stat st;
    int rc = current_env_path(env, dir, epoch);

    if (rc == 0)
        rc = join_path(path, env, "data.mdb");
    if (rc == 0 && stat(path, &st) < 0)
        rc = -errno;
    if (rc == 0)
        rc = read_text(BOOT_ID_FILE, boot, sizeof(boot));
    if (rc < 0)
        return rc;
    boot[strcspn(boot, "\n")] = '\0';
    snprintf(text, TEXT_BYTES, "env.%" PRIu64 " running in boot %.64s, file %" PRIu64 ":%" PRIu64 "\n", epoch, boot,
             (uint64_t)st.st_dev, (uint64_t)st.st_ino);
    return 0;
}

static void synced_text(char *text, uint64_t epoch)
{
    snprintf(text, TEXT_BYTES, "env.%" PRIu64 " synced\n", epoch);
}

/* Over the old text, in one sector: a disk that is full has room for that. A shorter file is of an earlier version. */
static int overwrite_mark(const char *dir, const char *text, off_t at_least)
{
    char path[CURRENT_PATH_BYTES];
    struct stat st;
    int rc = join_path(path, dir, "RUN"), fd;

    if (rc < 0)
        return rc;
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    rc = fstat(fd, &st) < 0 ? -errno : st.st_size < at_least ? -ENOENT : write_synced(fd, text, TEXT_BYTES);
    close(fd);
    return rc;
}

int mark_write(const char *dir, uint64_t epoch, enum mark mark)
{
    char text[MARK_BYTES] = {0};
    int rc = 0;

    if (mark == MARK_RUNNING)
        rc = running_text(text, dir, epoch);
    else if (mark == MARK_SYNCED)
        synced_text(text, epoch);
    else
        snprintf(text, TEXT_BYTES, "env.%" PRIu64 " syncing\n", epoch);
    if (rc == 0)
        rc = overwrite_mark(dir, text, MARK_BYTES);
    if (rc == -ENOENT)
        rc = current_replace_text(dir, "RUN", text, MARK_BYTES);
    return rc == -ENOSPC ? overwrite_mark(dir, text, 1) : rc;
}

int mark_read(const char *dir, uint64_t epoch, enum mark *ret_mark)
{
    char text[TEXT_BYTES], expected[TEXT_BYTES];
    int rc = current_read_text(dir, "RUN", text, sizeof(text));

    *ret_mark = MARK_NONE;
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    synced_text(expected, epoch);
    if (strcmp(text, expected) == 0) {
        *ret_mark = MARK_SYNCED;
        return 0;
    }
    rc = running_text(expected, dir, epoch);
    if (rc == 0 && strcmp(text, expected) == 0)
        *ret_mark = MARK_RUNNING;
    return rc == -ENOENT ? 0 : rc; /* its file is gone */
}

bool current_is_file(const char *dir, uint64_t epoch, int fd)
{
    char env[CURRENT_PATH_BYTES], path[CURRENT_PATH_BYTES];
    struct stat there, kept;

    return fd > 0 && current_env_path(env, dir, epoch) == 0 && join_path(path, env, "data.mdb") == 0 && stat(path, &there) == 0 &&
           fstat(fd, &kept) == 0 && there.st_dev == kept.st_dev && there.st_ino == kept.st_ino;
}

bool current_survived(const char *dir, uint64_t epoch, int fd)
{
    return current_is_file(dir, epoch, fd) && fsync(fd) == 0;
}
