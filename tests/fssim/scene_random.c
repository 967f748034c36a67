/* Random calls on a few names, in combinations that no sensible program makes. This scene has no model of its own. It relies on what
 * holds for every seed: mount_check(), one reply for each request, and mounts that end idle and show what is committed. */
#include "tests/fssim/scene.h"

#define FILES_MAX 3

static const char *any_file(void)
{
    static const char *const names[] = {"a", "a", "b", "b", "c", "d/a", "e/a"};

    return names[random_below(COUNT_OF(names))];
}

static const char *any_directory(void)
{
    return chance(50) ? "d" : "e";
}

static int any_flags(void)
{
    static const int flags[] = {O_RDONLY, O_RDWR, O_RDWR | O_CREAT, O_WRONLY | O_CREAT | O_TRUNC, O_WRONLY | O_CREAT | O_APPEND,
                                O_RDWR | O_CREAT | O_EXCL, O_RDWR | O_APPEND, O_RDONLY | O_TRUNC};

    return flags[random_below(COUNT_OF(flags))];
}

static void call_with_path(struct process *p)
{
    const char *path = any_file(), *other = any_file();
    struct content value;
    struct stat st;

    switch (random_below(12)) {
    case 0: sys_unlink(p, path); break;
    case 1: case 2: sys_rename(p, path, other, 0); break;
    case 3: sys_rename(p, path, other, chance(50) ? RENAME_EXCHANGE : RENAME_NOREPLACE); break;
    case 4: case 5: sys_link(p, path, other); break;
    case 6: sys_truncate(p, path, random_below(12)); break;
    case 7: sys_mkdir(p, any_directory()); break;
    case 8: chance(50) ? sys_rmdir(p, any_directory()) : sys_rename(p, "d", "e", chance(50) ? RENAME_EXCHANGE : 0); break;
    case 9: chance(50) ? sys_chmod(p, path, 0766) : sys_setxattr(p, path, "user.note", chance(50) ? "x" : NULL); break;
    case 10: chance(50) ? sys_stat(p, path, &st) : sys_sync_directory(p); break;
    default:
        if (sys_getxattr(p, path, "user.quorumfs.revision", &value) > 0)
            sys_setxattr(p, path, "user.quorumfs.expect_revision", value.bytes);
    }
}

static void call_with_file(struct file **f)
{
    const bool writes = ((*f)->fi.flags & O_ACCMODE) != O_RDONLY;
    const enum lock_call call = writes && chance(50) ? BY_FCNTL : BY_FLOCK;
    struct content content;
    struct file *again;
    struct stat st;

    switch (random_below(writes ? 12 : 7)) {
    case 0: sys_close(*f); *f = NULL; break;
    case 1: sys_fsync(*f); break;
    case 2: ((*f)->fi.flags & O_ACCMODE) != O_WRONLY ? sys_read(*f, 0, &content) : sys_futimens(*f); break;
    case 3: sys_fstat(*f, &st); break;
    case 4: sys_lock(*f, call, chance(50) ? 0 : random_duration(SECOND)); break;
    case 5: sys_unlock(*f, call); break;
    case 6:
        if (sys_reopen(*f, any_flags() & ~(O_CREAT | O_EXCL), &again) == 0) {
            sys_close(*f);
            *f = again;
        }
        break;
    case 7: sys_ftruncate(*f, random_below(12)); break;
    default: sys_write(*f, random_below(10), chance(50) ? "abc" : "XY");
    }
}

static void call_at_random(struct process *p)
{
    struct file *files[FILES_MAX] = {NULL};

    tolerate(p, ENOENT, EEXIST, ESTALE, ENOTEMPTY, ENODATA, EAGAIN, EINTR, EDEADLK, EIO); /* EIO: a condition has failed */
    for (int calls = 0; calls < 16; calls++) {
        struct file **f = &files[random_below(FILES_MAX)];
        const char *path = any_file();

        if (chance(35))
            call_with_path(p);
        else if (*f == NULL)
            sys_open(p, path, any_flags(), f);
        else
            call_with_file(f);
        if (chance(40))
            think();
    }
    for (size_t i = 0; i < FILES_MAX; i++)
        if (files[i] != NULL)
            sys_close(files[i]);
}

static void begin(void)
{
    committed_create(&random_scene, "a", "first");
    if (chance(50))
        committed_link(&random_scene, "a", "b");
    for (uint64_t n = random_between(2, 4); n > 0; n--)
        scene_program(&random_scene, "monkey", -1, 2, call_at_random);
}

const struct scene random_scene = {"random", begin, NULL, NULL};
