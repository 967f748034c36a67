/* Writing a checkpoint: LMDB copies a snapshot into a pipe, from a thread, and this end checks sums, writes, and keeps what is
 * not yet on the disk small. What the snapshot was is read from the copy, so it is opened once before it counts. */
#include "store/checkpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "store/checkpoint_file.h"
#include "store/current.h"
#include "store/env.h"
#include "store/pages.h"
#include "store/scrub.h"
#include "store/writer.h"

#define AHEAD_BYTES ((uint64_t)32 << 20)
#define AHEAD_STEP_BYTES ((uint64_t)1 << 20)
#define COPY_LEAK 1 /* a page that is neither used nor free stops a compacting copy */

struct copy {
    MDB_env *env;
    unsigned flags;
    int fd;
    int rc;
};

static void *run_copy(void *arg)
{
    struct copy *c = arg;
    sigset_t pipe;

    sigemptyset(&pipe);
    sigaddset(&pipe, SIGPIPE);
    (void)pthread_sigmask(SIG_BLOCK, &pipe, NULL); /* nobody reads any more: an error */
    c->rc = mdb_env_copyfd2(c->env, c->fd, c->flags);
    close(c->fd); /* the end, for who reads */
    return NULL;
}

static bool is_canceled(struct store *s)
{
    return atomic_load_explicit(&s->checkpoint_canceled, memory_order_relaxed);
}

void checkpoint_cancel(struct store *s)
{
    atomic_store_explicit(&s->checkpoint_canceled, true, memory_order_relaxed);
}

static int bytes_needed(struct store *s, uint64_t *ret_bytes)
{
    struct store_read *r = NULL;
    struct store_meta meta;
    int rc = store_read_begin(s, &r);

    if (rc == 0)
        rc = store_read_meta(r, &meta);
    if (rc == 0)
        *ret_bytes = meta.db_bytes_in_use;
    store_read_end(r);
    return rc;
}

/* LMDB reads its map a page at a time, which a disk answers slowly, and in about the order of the file: what stands
 * further on there is fetched meanwhile. */
struct ahead {
    int fd;
    uint64_t file_bytes, used_bytes, fetched;
};

static void ahead_init(struct ahead *a, struct store *s)
{
    MDB_envinfo info;
    MDB_stat stat;

    *a = (struct ahead){.fd = -1};
    if (bytes_needed(s, &a->used_bytes) < 0 || mdb_env_info(s->env, &info) != 0 || mdb_env_stat(s->env, &stat) != 0 ||
        mdb_env_get_fd(s->env, &a->fd) != 0)
        return;
    a->file_bytes = (info.me_last_pgno + 1) * (uint64_t)stat.ms_psize;
}

static void fetch_ahead(struct ahead *a, uint64_t copied)
{
    const double share = a->used_bytes == 0 ? 1 : (double)copied / (double)a->used_bytes;
    const uint64_t until = (uint64_t)(share * (double)a->file_bytes) + AHEAD_BYTES;

    for (; a->fetched < until && a->fetched < a->file_bytes; a->fetched += AHEAD_STEP_BYTES)
        (void)posix_fadvise(a->fd, (off_t)a->fetched, AHEAD_STEP_BYTES, POSIX_FADV_WILLNEED); /* speed alone */
}

/* Everything that comes out of the pipe, or an error. */
static int pump(struct store *s, int from, struct sink *to, uint8_t *buffer)
{
    struct ahead ahead;
    int rc = 0;

    ahead_init(&ahead, s);
    while (rc == 0) {
        ssize_t n;

        fetch_ahead(&ahead, to->bytes);
        n = read(from, buffer, CHECKPOINT_BUFFER_BYTES);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : 0;
        rc = is_canceled(s) ? -ECANCELED : sink_write(to, buffer, (size_t)n);
    }
    return rc;
}

/* 0, COPY_LEAK, or an error. */
static int copy_image(struct store *s, unsigned flags, struct sink *to)
{
    struct copy copy = {.env = s->env, .flags = flags};
    uint8_t *buffer = malloc(CHECKPOINT_BUFFER_BYTES);
    pthread_t thread;
    int ends[2], rc;

    if (buffer == NULL)
        return -ENOMEM;
    if (pipe2(ends, O_CLOEXEC) < 0) {
        rc = -errno;
        free(buffer);
        return rc;
    }
    (void)fcntl(ends[1], F_SETPIPE_SZ, CHECKPOINT_BUFFER_BYTES); /* smaller is only slower */
    copy.fd = ends[1];
    rc = -pthread_create(&thread, NULL, run_copy, &copy);
    if (rc < 0) {
        close(ends[1]);
        close(ends[0]);
    } else {
        rc = pump(s, ends[0], to, buffer);
        close(ends[0]); /* after an error LMDB stops at the next write */
        pthread_join(thread, NULL);
        if (rc == 0)
            rc = copy.rc == MDB_INCOMPATIBLE ? COPY_LEAK : err_from_mdb(copy.rc);
    }
    free(buffer);
    return rc;
}

/* What the copy is, from its own rows. */
static int read_image(const char *path, struct checkpoint_info *info, struct bytes *trailer)
{
    struct store *image = NULL;
    struct store_read *r = NULL;
    struct store_meta meta;
    int rc = store_open_image(path, &image);

    if (rc == 0)
        rc = store_read_begin(image, &r);
    if (rc == 0)
        rc = store_read_meta(r, &meta);
    if (rc == 0) {
        info->applied_index = meta.applied_index;
        info->applied_term = meta.applied_term;
        info->epoch = meta.epoch;
        info->env_id = image->env_id;
        info->cluster_id = meta.cluster_id;
        info->revision = meta.revision;
        info->compacted = meta.compacted;
        info->membership_index = meta.membership_index;
        info->needs_version = meta.cluster_version >= VERSION_0_3 ? meta.cluster_version : 0;
        checkpoint_trailer_encode(info, meta.membership, trailer);
        rc = bytes_status(trailer);
    }
    store_read_end(r);
    store_close(image);
    return rc;
}

static int64_t wall_ns(void)
{
    struct timespec ts;

    clock_gettime(CLOCK_REALTIME, &ts);
    return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

/* The image and its trailer, synced, at path. 0, COPY_LEAK, or an error. */
static int write_file(struct store *s, const char *path, unsigned flags, struct checkpoint_info *info)
{
    struct bytes trailer;
    struct sink sink;
    int rc = sink_open(&sink, path);

    if (rc < 0)
        return rc;
    bytes_init(&trailer);
    rc = copy_image(s, flags, &sink);
    info->image_bytes = sink.bytes;
    info->crc = sink.crc;
    info->time_ns = wall_ns();
    if (rc == 0)
        rc = read_image(path, info, &trailer);
    if (rc == 0)
        rc = sink_write(&sink, trailer.data, trailer.len);
    info->bytes = sink.bytes;
    if (rc == 0)
        rc = sink_finish(&sink);
    if (rc != 0)
        sink_discard(&sink, path);
    bytes_fini(&trailer);
    return rc;
}

/* Room for a new one, if need be by giving up all but the newest. */
static int make_room(struct store *s)
{
    uint64_t bytes = 0;
    int rc = bytes_needed(s, &bytes);

    if (rc == 0)
        rc = checkpoint_room(s->dir, bytes);
    if (rc != -ENOSPC)
        return rc;
    rc = checkpoint_prune(s->dir, 1);
    return rc == 0 ? checkpoint_room(s->dir, bytes) : rc;
}

/* Pages that the kernel could not write it forgets, and reads older ones in their place: what was copied counts only if
 * there was no such failure. In windows, so that the log's syncs beside it do not wait for all of it. */
static int sync_source(struct store *s)
{
    struct stat st;
    int fd, rc = err_from_mdb(mdb_env_get_fd(s->env, &fd));

    if (rc < 0 || (s->flags & STORE_UNSYNCED) == 0)
        return rc;
    if (fstat(fd, &st) < 0)
        return -errno;
    for (off_t at = 0; rc == 0 && at < st.st_size; at += CHECKPOINT_WINDOW_BYTES) {
        if (is_canceled(s))
            return -ECANCELED;
        if (sync_file_range(fd, at, CHECKPOINT_WINDOW_BYTES,
                            SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) < 0 &&
            errno == EIO)
            rc = -EIO; /* other errors: the file system cannot do that */
    }
    if (rc == 0 && fdatasync(fd) < 0)
        rc = errno == ENOSPC || errno == EDQUOT ? -ENOSPC : -EIO;
    if (rc < 0)
        store_distrust(s); /* the kernel tells it once */
    return rc;
}

/* Damage would take the place of what is whole in the older checkpoints, and reach backups and other members. */
static int check_copy(struct store *s, const char *path, const struct checkpoint_info *info, bool is_compact)
{
    MDB_stat stat;
    int rc = err_from_mdb(mdb_env_stat(s->env, &stat));

    if (rc == 0 && is_compact)
        rc = pages_check(path, info->image_bytes, stat.ms_psize);
    return rc == 0 ? scrub_image(path, &s->checkpoint_damage) : rc;
}

int checkpoint_write(struct store *s, struct checkpoint_info *ret_info)
{
    struct checkpoint_info info = {0};
    char temporary[PATH_MAX];
    bool is_compact;
    int rc = make_room(s);

    damage_say(&s->checkpoint_damage, DAMAGE_ROWS, "a page is damaged"); /* unless the scrub knows better */
    if (rc < 0)
        return rc == -EUCLEAN ? -EBADE : rc;
    if ((size_t)snprintf(temporary, sizeof(temporary), "%s/" CHECKPOINT_NEW, s->dir) >= sizeof(temporary))
        return -ENAMETOOLONG;
    rc = write_file(s, temporary, MDB_CP_COMPACT, &info);
    is_compact = rc != COPY_LEAK;
    if (rc == COPY_LEAK) /* a plain one takes such a page along */
        rc = write_file(s, temporary, 0, &info);
    if (rc == 0)
        rc = sync_source(s);
    if (rc == 0 && checkpoint_verify(temporary, &(struct checkpoint_info){0}) < 0)
        rc = -EIO; /* the disk does not give back what it was given */
    if (rc == 0)
        rc = check_copy(s, temporary, &info, is_compact);
    if (rc == 0)
        rc = checkpoint_path(info.path, sizeof(info.path), s->dir, info.applied_index);
    if (rc == 0 && rename(temporary, info.path) < 0)
        rc = -errno;
    if (rc < 0) {
        unlink(temporary);
        return rc == -EUCLEAN ? -EBADE : rc;
    }
    if (current_sync_directory(s->dir) < 0)
        return -EIO; /* it has its name, but for how long nobody knows */
    *ret_info = info;
    (void)checkpoint_prune(s->dir, CHECKPOINT_KEEP); /* costs space only */
    return 0;
}
