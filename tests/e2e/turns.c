/* turns - processes on several mounts change one file in place in turns, each under a lock. A model says what the next one reads.
 *
 *     turns [--lock KIND] [--seed N] [--seconds S] [--turns N] [--max-bytes N] [--watchers N] FILE...
 *
 * Each FILE is the same file on some mount, perhaps by another name in the same directory, and has a process of its own. KIND is
 * the lock that they use:
 *
 *     flock, fcntl, ofd    of the whole file, which the unlock commits
 *     beside, exclusive    flock(2) of FILE.lock, or FILE.lock itself, made with O_EXCL and removed. Who has it syncs the file
 *     records              fcntl(2) locks of parts of the file, several of which are held at the same time
 *
 * Other processes look at the files meanwhile. On a difference it says the seed and the last steps, and ends with status 1. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define STEPS_KEPT 40
#define STEP_BYTES 120
#define RECORDS 24

enum lock { BY_FLOCK, BY_FCNTL, BY_OFD, BESIDE, EXCLUSIVE, BY_RECORDS, LOCKS };
static const char *const lock_names[LOCKS] = {"flock", "fcntl", "ofd", "beside", "exclusive", "records"};

static const struct timespec moment = {.tv_nsec = 300000}; /* between two looks at a condition */

struct model { /* shared by all */
    atomic_int working, opening, inside, record[RECORDS], failed;
    atomic_ulong steps;
    unsigned long generation; /* the name has got another file */
    size_t size;
    char kept[STEPS_KEPT][STEP_BYTES];
    uint8_t data[];
};

struct worker {
    struct model *model;
    const char *path;
    char lock_path[4096];
    enum lock lock;
    int number, fd, reader, lock_fd;
    unsigned long generation;
    uint64_t random;
    size_t max;
    uint8_t *scratch;
};

static uint64_t next(struct worker *w)
{
    uint64_t z = w->random += 0x9e3779b97f4a7c15ULL;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ z >> 27) * 0x94d049bb133111ebULL;
    return z ^ z >> 31;
}

static size_t below(struct worker *w, size_t n) { return n != 0 ? (size_t)(next(w) % n) : 0; }

static void note(struct worker *w, const char *what, size_t a, size_t b)
{
    const unsigned long step = atomic_fetch_add(&w->model->steps, 1);

    snprintf(w->model->kept[step % STEPS_KEPT], STEP_BYTES, "%lu: process %d, %s %zu %zu", step, w->number, what, a, b);
}

static _Noreturn void fail(struct worker *w, const char *what)
{
    const int error = errno;
    const unsigned long steps = atomic_load(&w->model->steps);

    if (atomic_exchange(&w->model->failed, 1) != 0)
        exit(1);
    printf("turns: process %d at %s: %s (%s); size %zu; the last steps:\n", w->number, w->path, what, strerror(error),
           w->model->size);
    for (unsigned long s = steps > STEPS_KEPT ? steps - STEPS_KEPT : 0; s < steps; s++)
        printf("    %s\n", w->model->kept[s % STEPS_KEPT]);
    exit(1);
}

static void compare(struct worker *w, const uint8_t *got, size_t at, size_t len, const char *where)
{
    const uint8_t *want = w->model->data + at;
    size_t from = 0, to = len;

    if (memcmp(got, want, len) == 0)
        return;
    while (got[from] == want[from])
        from++;
    while (got[to - 1] == want[to - 1])
        to--;
    printf("turns: from %zu to %zu: 0x%02x..., expected 0x%02x...\n", at + from, at + to, got[from], want[from]);
    errno = 0;
    fail(w, where);
}

/* ---- locks ---- */

static int set_range(int fd, int cmd, short type, size_t start, size_t len)
{
    struct flock l = {.l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)start, .l_len = (off_t)len};
    int rc;

    do
        rc = fcntl(fd, cmd, &l);
    while (rc < 0 && errno == EINTR);
    return rc;
}

static void open_file(struct worker *w)
{
    w->fd = open(w->path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    w->reader = open(w->path, O_RDONLY | O_CLOEXEC);
    if (w->fd < 0 || w->reader < 0)
        fail(w, "open");
}

static void close_file(struct worker *w)
{
    if (close(w->fd) < 0 || close(w->reader) < 0)
        fail(w, "close");
}

static void lock(struct worker *w)
{
    int rc = 0;

    if (w->lock == EXCLUSIVE) {
        while ((w->lock_fd = open(w->lock_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644)) < 0 && errno == EEXIST) {
            if (atomic_load(&w->model->failed) != 0)
                exit(0);
            nanosleep(&moment, NULL);
        }
        rc = w->lock_fd < 0 ? -1 : close(w->lock_fd);
    } else if (w->lock == BY_FLOCK || w->lock == BESIDE) {
        while ((rc = flock(w->lock == BESIDE ? w->lock_fd : w->fd, LOCK_EX)) < 0 && errno == EINTR)
            ;
    } else {
        rc = set_range(w->fd, w->lock == BY_OFD ? F_OFD_SETLKW : F_SETLKW, F_WRLCK, 0, 0);
    }
    if (rc < 0)
        fail(w, "lock");
    if (atomic_fetch_add(&w->model->inside, 1) != 0)
        fail(w, "somebody else has the lock");
    if (w->generation != w->model->generation) {
        close_file(w);
        open_file(w);
        w->generation = w->model->generation;
    }
}

static void unlock(struct worker *w)
{
    const bool closes = below(w, 4) == 0;
    int rc = 0;

    note(w, closes ? "closes and unlocks" : "unlocks", 0, 0);
    if (w->lock < BESIDE) {
        atomic_fetch_sub(&w->model->inside, 1);
        if (closes) {
            close_file(w);
            open_file(w);
        } else {
            rc = w->lock == BY_FLOCK ? flock(w->fd, LOCK_UN)
                                     : set_range(w->fd, w->lock == BY_OFD ? F_OFD_SETLK : F_SETLK, F_UNLCK, 0, 0);
        }
    } else {
        if (fsync(w->fd) < 0)
            fail(w, "fsync");
        if (closes) {
            close_file(w);
            open_file(w);
        }
        atomic_fetch_sub(&w->model->inside, 1);
        rc = w->lock == BESIDE ? flock(w->lock_fd, LOCK_UN) : unlink(w->lock_path);
    }
    if (rc < 0)
        fail(w, "unlock");
}

/* ---- what who has the lock reads ---- */

static void read_all(struct worker *w, int fd, const char *where)
{
    size_t at = 0;
    ssize_t n;

    while ((n = pread(fd, w->scratch + at, w->max + 1 - at, (off_t)at)) > 0)
        at += (size_t)n;
    if (n < 0)
        fail(w, where);
    if (at != w->model->size) {
        printf("turns: %zu bytes\n", at);
        errno = 0;
        fail(w, where);
    }
    compare(w, w->scratch, 0, at, where);
}

static void check(struct worker *w)
{
    struct stat st;
    int fd;

    errno = 0;
    switch (below(w, 6)) {
    case 0:
        if (fstat(w->fd, &st) < 0 || (size_t)st.st_size != w->model->size)
            fail(w, "fstat of what it has open");
        break;
    case 1:
        if (stat(w->path, &st) < 0 || (size_t)st.st_size != w->model->size)
            fail(w, "stat");
        break;
    case 2:
        if (w->lock == BY_FCNTL) /* a close would end the lock */
            break;
        fd = open(w->path, O_RDONLY | O_CLOEXEC);
        if (fd < 0)
            fail(w, "open to read");
        read_all(w, fd, "a new reader");
        close(fd);
        break;
    case 3:
        if (w->lock == EXCLUSIVE) /* without a lock that the kernel knows it has what it opened */
            break;
        read_all(w, w->reader, "a reader that it had");
        break;
    default:
        read_all(w, w->fd, "what it has open");
    }
}

/* ---- what it changes ---- */

static void fill(struct worker *w, uint8_t *to, size_t len)
{
    for (size_t i = 0; i < len; i++)
        to[i] = (uint8_t)(next(w) | 1);
}

static void resize(struct worker *w, size_t size)
{
    if (size > w->model->size)
        memset(w->model->data + w->model->size, 0, size - w->model->size);
    w->model->size = size;
}

static void do_write(struct worker *w)
{
    const size_t at = below(w, w->max), len = 1 + below(w, w->max - at < 20000 ? w->max - at : 20000);

    note(w, "writes", at, len);
    fill(w, w->scratch, len);
    if (pwrite(w->fd, w->scratch, len, (off_t)at) != (ssize_t)len)
        fail(w, "write");
    if (at + len > w->model->size)
        resize(w, at + len);
    memcpy(w->model->data + at, w->scratch, len);
}

static void do_append(struct worker *w)
{
    const size_t len = 1 + below(w, 3000);
    int fd = w->fd;

    if (w->model->size + len > w->max)
        return;
    note(w, "appends", w->model->size, len);
    fill(w, w->scratch, len);
    if (w->lock == BY_FCNTL || below(w, 2) == 0) {
        if (fcntl(fd, F_SETFL, O_APPEND) < 0 || write(fd, w->scratch, len) != (ssize_t)len || fcntl(fd, F_SETFL, 0) < 0)
            fail(w, "append");
    } else {
        fd = open(w->path, O_WRONLY | O_APPEND | O_CLOEXEC);
        if (fd < 0 || write(fd, w->scratch, len) != (ssize_t)len || close(fd) < 0)
            fail(w, "append");
    }
    resize(w, w->model->size + len);
    memcpy(w->model->data + w->model->size - len, w->scratch, len);
}

static void do_truncate(struct worker *w)
{
    const size_t size = below(w, w->max);
    const bool by_name = below(w, 2) != 0;

    note(w, by_name ? "truncates the name" : "truncates", size, w->model->size);
    if ((by_name ? truncate(w->path, (off_t)size) : ftruncate(w->fd, (off_t)size)) < 0)
        fail(w, "truncate");
    resize(w, size);
}

static void do_map(struct worker *w)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    size_t at, len, start;
    struct stat st;
    uint8_t *map;

    if (w->model->size < 2)
        return;
    at = below(w, w->model->size);
    len = 1 + below(w, w->model->size - at < 9000 ? w->model->size - at : 9000);
    start = at / page * page;
    note(w, "maps", at, len);
    if (fstat(w->fd, &st) < 0) /* the kernel has pages up to the size that it knows */
        fail(w, "fstat");
    map = mmap(NULL, at + len - start, PROT_READ | PROT_WRITE, MAP_SHARED, w->fd, (off_t)start);
    if (map == MAP_FAILED)
        fail(w, "map");
    compare(w, map + (at - start), at, len, "a mapping");
    fill(w, w->scratch, len);
    memcpy(map + (at - start), w->scratch, len);
    memcpy(w->model->data + at, w->scratch, len);
    if ((below(w, 2) != 0 && msync(map, at + len - start, MS_SYNC) < 0) || munmap(map, at + len - start) < 0)
        fail(w, "msync");
}

static void do_empty(struct worker *w)
{
    const size_t len = 1 + below(w, 10000);
    int fd;

    if (w->lock == BY_FCNTL || len > w->max)
        return;
    note(w, "opens with O_TRUNC and writes", len, w->model->size);
    fill(w, w->scratch, len);
    fd = open(w->path, O_WRONLY | O_TRUNC | O_CLOEXEC);
    if (fd < 0 || write(fd, w->scratch, len) != (ssize_t)len || close(fd) < 0)
        fail(w, "write it anew");
    resize(w, 0);
    resize(w, len);
    memcpy(w->model->data, w->scratch, len);
}

static void do_space(struct worker *w)
{
    const size_t at = below(w, w->max), len = 1 + below(w, w->max - at);

    if (below(w, 2) != 0) {
        note(w, "allocates", at, len);
        if (fallocate(w->fd, 0, (off_t)at, (off_t)len) < 0)
            fail(w, "fallocate");
        if (at + len > w->model->size)
            resize(w, at + len);
    } else {
        note(w, "punches a hole", at, len);
        if (fallocate(w->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)at, (off_t)len) < 0)
            fail(w, "fallocate");
        if (at < w->model->size)
            memset(w->model->data + at, 0, at + len < w->model->size ? len : w->model->size - at);
    }
}

static void do_copy(struct worker *w)
{
    size_t from = below(w, w->model->size), to = below(w, w->max), len;
    const int source = w->lock == EXCLUSIVE ? w->fd : w->reader;
    struct stat st; /* the kernel takes the size that it knows */
    off_t in = (off_t)from, out = (off_t)to;
    ssize_t n;

    len = below(w, w->model->size - from);
    if (len > (from < to ? to - from : from - to))
        len = from < to ? to - from : from - to;
    if (to + len > w->max || len == 0)
        return;
    note(w, "copies a range", from, to);
    if (fstat(source, &st) < 0)
        fail(w, "fstat");
    n = copy_file_range(source, &in, w->fd, &out, len, 0);
    if (n <= 0)
        fail(w, "copy_file_range");
    if (to + (size_t)n > w->model->size)
        resize(w, to + (size_t)n);
    memcpy(w->model->data + to, w->model->data + from, (size_t)n);
}

/* The name gets another file, whose content is the same. */
static void do_replace(struct worker *w)
{
    char other[4096];
    int fd;

    if (w->lock < BESIDE)
        return;
    if (below(w, 2) != 0) {
        note(w, "replaces it by renaming", 0, 0);
        snprintf(other, sizeof(other), "%s.new%d", w->path, w->number);
        fd = open(other, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
        if (fd < 0 || write(fd, w->model->data, w->model->size) != (ssize_t)w->model->size || close(fd) < 0 ||
            rename(other, w->path) < 0)
            fail(w, "replace");
    } else {
        note(w, "removes it and makes it anew", 0, 0);
        if (unlink(w->path) < 0)
            fail(w, "unlink");
        fd = open(w->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
        if (fd < 0 || write(fd, w->model->data, w->model->size) != (ssize_t)w->model->size || close(fd) < 0)
            fail(w, "make it anew");
    }
    close_file(w);
    open_file(w);
    w->generation = ++w->model->generation;
}

static void change(struct worker *w)
{
    static void (*const all[])(struct worker *) = {do_write,    do_write, do_write, do_append, do_truncate, do_map,
                                                   do_truncate, do_empty, do_space, do_copy,   do_replace,  do_map};

    all[below(w, sizeof(all) / sizeof(all[0]))](w);
}

/* ---- records ---- */

static void one_record(struct worker *w, size_t k)
{
    const size_t bytes = w->max / RECORDS, at = k * bytes, from = below(w, bytes), len = 1 + below(w, bytes - from);

    if (set_range(w->fd, F_SETLKW, F_WRLCK, at, bytes) < 0)
        fail(w, "lock a record");
    if (atomic_fetch_add(&w->model->record[k], 1) != 0)
        fail(w, "somebody else has the record");
    if (pread(below(w, 3) == 0 ? w->reader : w->fd, w->scratch, bytes, (off_t)at) != (ssize_t)bytes)
        fail(w, "read a record");
    compare(w, w->scratch, at, bytes, "a record");
    note(w, "writes into a record", k, at + from);
    fill(w, w->scratch, len);
    if (pwrite(w->fd, w->scratch, len, (off_t)(at + from)) != (ssize_t)len)
        fail(w, "write a record");
    memcpy(w->model->data + at + from, w->scratch, len);
    if (below(w, 8) == 0 && fsync(w->fd) < 0)
        fail(w, "fsync");
    if (k + 1 < RECORDS && below(w, 4) == 0)
        one_record(w, k + 1 + below(w, RECORDS - k - 1));
    atomic_fetch_sub(&w->model->record[k], 1);
    if (set_range(w->fd, F_SETLK, F_UNLCK, at, bytes) < 0)
        fail(w, "unlock a record");
}

/* ---- processes ---- */

static bool goes_on(const struct worker *w, const struct timespec *end)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return atomic_load(&w->model->failed) == 0 &&
           (now.tv_sec < end->tv_sec || (now.tv_sec == end->tv_sec && now.tv_nsec < end->tv_nsec));
}

static void work(struct worker *w, const struct timespec *end, unsigned long turns)
{
    open_file(w);
    atomic_fetch_sub(&w->model->opening, 1);
    while (atomic_load(&w->model->opening) > 0 && goes_on(w, end)) /* who has the lock may remove the name for a moment */
        nanosleep(&moment, NULL);
    if (w->lock == BESIDE && (w->lock_fd = open(w->lock_path, O_RDWR | O_CREAT | O_CLOEXEC, 0644)) < 0)
        fail(w, "open the lock");
    for (unsigned long t = 0; (turns == 0 || t < turns) && goes_on(w, end); t++) {
        if (w->lock == BY_RECORDS) {
            one_record(w, below(w, RECORDS));
            continue;
        }
        lock(w);
        note(w, "has the lock", 0, 0);
        check(w);
        for (size_t n = below(w, 4); n > 0; n--) {
            change(w);
            check(w);
        }
        unlock(w);
    }
    atomic_fetch_sub(&w->model->working, 1);
}

/* Looks at a file in all ways, whatever it finds. */
static void watch(struct worker *w, const struct timespec *end)
{
    char dir[4096], events[4096];
    const char *slash = strrchr(w->path, '/');
    const int notify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    struct dirent *e;
    struct stat st;
    DIR *d;
    int fd;

    snprintf(dir, sizeof(dir), "%.*s", slash != NULL ? (int)(slash - w->path) : 1, slash != NULL ? w->path : ".");
    inotify_add_watch(notify, dir, IN_ALL_EVENTS);
    while (goes_on(w, end) && atomic_load(&w->model->working) > 0) {
        while (read(notify, events, sizeof(events)) > 0)
            ;
        switch (below(w, 4)) {
        case 0:
            d = opendir(dir);
            while (d != NULL && (e = readdir(d)) != NULL)
                fstatat(dirfd(d), e->d_name, &st, AT_SYMLINK_NOFOLLOW);
            if (d != NULL)
                closedir(d);
            break;
        case 1:
            fd = open(w->path, below(w, 2) != 0 ? O_RDONLY | O_CLOEXEC : O_RDWR | O_CLOEXEC);
            if (fd < 0)
                break;
            if (read(fd, w->scratch, w->max) > 0)
                fstat(fd, &st);
            close(fd);
            break;
        default:
            stat(w->path, &st);
        }
    }
}

/* The file's name in the directory of path. */
static void make_name(struct worker *w, const char *first, const char *path)
{
    const char *name = strrchr(first, '/'), *slash = strrchr(path, '/');
    char here[4096];

    if (name == NULL || slash == NULL || strcmp(name, slash) == 0)
        return;
    snprintf(here, sizeof(here), "%.*s%s", (int)(slash - path), path, name);
    if ((unlink(path) < 0 && errno != ENOENT) || link(here, path) < 0)
        fail(w, "link");
}

int main(int argc, char **argv)
{
    unsigned long turns = 0;
    uint64_t seed = (uint64_t)time(NULL);
    size_t n = 0, watchers = 1;
    struct worker w = {.max = 60000, .lock_fd = -1};
    double seconds = 10;
    struct timespec end;
    int status, result = 0;

    setvbuf(stdout, NULL, _IOLBF, 0);
    for (; argc > 2 && strncmp(argv[1], "--", 2) == 0; argc -= 2, argv += 2) {
        if (strcmp(argv[1], "--lock") == 0)
            while (w.lock < LOCKS && strcmp(lock_names[w.lock], argv[2]) != 0)
                w.lock++;
        else if (strcmp(argv[1], "--seed") == 0)
            seed = strtoull(argv[2], NULL, 10);
        else if (strcmp(argv[1], "--seconds") == 0)
            seconds = atof(argv[2]);
        else if (strcmp(argv[1], "--turns") == 0)
            turns = strtoul(argv[2], NULL, 10);
        else if (strcmp(argv[1], "--max-bytes") == 0)
            w.max = (size_t)atol(argv[2]);
        else if (strcmp(argv[1], "--watchers") == 0)
            watchers = strtoul(argv[2], NULL, 10);
        else
            return 2;
    }
    if (argc < 2 || w.max < 100 * RECORDS || w.lock == LOCKS)
        return 2;
    printf("turns: seed %llu\n", (unsigned long long)seed);
    w.model = mmap(NULL, sizeof(*w.model) + 2 * w.max, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    w.scratch = malloc(2 * w.max + 20000);
    if (w.model == MAP_FAILED || w.scratch == NULL)
        return 2;
    w.path = argv[1];
    status = open(w.path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (w.lock == BY_RECORDS)
        w.model->size = w.max / RECORDS * RECORDS;
    if (status < 0 || ftruncate(status, (off_t)w.model->size) < 0 || fsync(status) < 0 || close(status) < 0)
        fail(&w, "make it");
    snprintf(w.lock_path, sizeof(w.lock_path), "%s.lock", w.path);
    if (unlink(w.lock_path) < 0 && errno != ENOENT)
        fail(&w, "remove an old lock");
    for (int i = 2; i < argc; i++)
        make_name(&w, argv[1], argv[i]);
    atomic_store(&w.model->working, argc - 1);
    atomic_store(&w.model->opening, argc - 1);
    clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += (time_t)seconds;
    for (int i = 1; i < argc; i++) {
        for (size_t k = 0; k <= watchers; k++, n++) {
            w.path = argv[i];
            w.number = (int)n;
            w.random = seed + n * 1000003;
            snprintf(w.lock_path, sizeof(w.lock_path), "%s.lock", w.path);
            if (fork() != 0)
                continue;
            prctl(PR_SET_PDEATHSIG, SIGKILL);
            if (k == 0)
                work(&w, &end, turns);
            else
                watch(&w, &end);
            exit(0);
        }
    }
    while (wait(&status) > 0) {
        if (status == 0)
            continue;
        result = 1;
        if (WIFSIGNALED(status) && atomic_exchange(&w.model->failed, 1) == 0)
            printf("turns: a process was ended by signal %d\n", WTERMSIG(status));
    }
    printf("turns: %lu steps\n", atomic_load(&w.model->steps));
    return result;
}
