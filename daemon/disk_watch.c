/* Two signs of a disk that stands still: a call of the log that does not return, and a thread that waits in the kernel without
 * being woken (base/asleep.h). The second one also finds the disk of an idle node: it still reads the store, and each reader
 * writes to a mapped file. */
#include "daemon/disk_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/asleep.h"
#include "base/monotonic.h"
#include "daemon/socket_server.h"

#define LOOK_MS 1000  /* between two looks, */
#define CLOSE_MS 250  /* and while a disk stands still */

/* What is the same at each look, and for how long. */
struct same {
    uint64_t what; /* 0: nothing */
    uint64_t ms;
};

struct disk_watch {
    struct disk_watch_options o;
    char *dir, *log_dir;
    pthread_t thread;
    int stop_fd;
    struct same call; /* the oldest of the log */
    struct same beat; /* of the loop */
    bool loop_stalls;
    struct asleep threads;
    const char *told; /* the directory that was named; NULL: all is well */
    uint64_t told_ms;
    atomic_uint_fast64_t waits_ms; /* 0: all is well */
    atomic_bool waits_in_log;
    pthread_mutex_t mutex; /* of these */
    int listener;
    char *path;
    bool unanswered; /* somebody waited there at the last look */
};

/* ---- looking ---- */

static void note(struct same *s, uint64_t what, uint64_t passed_ms)
{
    s->ms = what != 0 && what == s->what ? s->ms + passed_ms : 0;
    s->what = what;
}

static uint64_t oldest_call(const struct disk_meter *m)
{
    uint64_t oldest = 0;

    for (size_t i = 0; i < DISK_CALLS_MAX; i++) {
        uint64_t began = atomic_load(&m->waiting[i]);

        if (began != 0 && (oldest == 0 || began < oldest))
            oldest = began;
    }
    return oldest;
}

/* ---- telling ---- */

static void tell(struct disk_watch *w, uint64_t waits_ms, bool in_log)
{
    if (waits_ms >= DISK_WATCH_TELL_MS && w->told == NULL) {
        w->told = in_log ? w->log_dir : w->dir;
        log_warn(w->o.logger, "the disk of %s has not finished a write for %" PRIu64 " s: this member waits for it", w->told,
                  waits_ms / 1000);
    } else if (waits_ms < DISK_WATCH_TELL_MS && w->told != NULL) {
        log_info(w->o.logger, "the disk of %s responds again: a write took %" PRIu64 " s", w->told, w->told_ms / 1000);
        w->told = NULL;
    }
    w->told_ms = waits_ms;
    atomic_store(&w->waits_in_log, w->told == w->log_dir);
    atomic_store(&w->waits_ms, w->told != NULL ? waits_ms : 0);
}

static void look_at_loop(struct disk_watch *w, uint64_t passed_ms)
{
    const bool stalled = w->loop_stalls;

    note(&w->beat, w->o.beats != NULL ? atomic_load(w->o.beats) : 0, passed_ms);
    w->loop_stalls = w->beat.ms >= 2 * DISK_WATCH_TELL_MS; /* If the disk is the cause, that is told first. */
    if (w->loop_stalls && !stalled)
        log_warn(w->o.logger, "the node's event loop has stalled for %" PRIu64 " s", w->beat.ms / 1000);
    else if (!w->loop_stalls && stalled)
        log_info(w->o.logger, "the node's event loop no longer stalls");
}

/* The loop accepts within a turn. Who waits there at two looks is not accepted. */
static void answer(struct disk_watch *w)
{
    char text[PATH_MAX + 100];
    struct pollfd listener = {.events = POLLIN};
    bool waits;

    pthread_mutex_lock(&w->mutex);
    listener.fd = w->listener;
    waits = (w->told != NULL || w->loop_stalls) && w->listener >= 0 && poll(&listener, 1, 0) == 1;
    if (waits && w->unanswered) {
        if (w->told != NULL)
            snprintf(text, sizeof(text), "the disk of %s has not finished a write for %" PRIu64 " s", w->told, w->told_ms / 1000);
        else
            snprintf(text, sizeof(text), "the node's event loop has stalled for %" PRIu64 " s", w->beat.ms / 1000);
        socket_refuse_all(w->listener, w->path, text);
    }
    w->unanswered = waits;
    pthread_mutex_unlock(&w->mutex);
}

/* Time in which this process did not run does not count: the machine was suspended, or the process stopped. */
static void *watch(void *arg)
{
    struct disk_watch *w = arg;
    struct pollfd stop = {.fd = w->stop_fd, .events = POLLIN};
    uint64_t before_ms = monotonic_ms();

    while (poll(&stop, 1, w->told != NULL ? CLOSE_MS : LOOK_MS) <= 0) {
        uint64_t now_ms = monotonic_ms(), passed_ms = now_ms - before_ms, threads_ms;

        before_ms = now_ms;
        passed_ms = passed_ms < 2 * LOOK_MS ? passed_ms : 2 * LOOK_MS;
        note(&w->call, oldest_call(w->o.meter), passed_ms);
        asleep_look(&w->threads, 0, passed_ms);
        threads_ms = asleep_ms(&w->threads, 0);
        if (w->call.ms >= DISK_WATCH_TELL_MS || w->call.ms >= threads_ms)
            tell(w, w->call.ms, true);
        else
            tell(w, threads_ms, false);
        look_at_loop(w, passed_ms);
        answer(w);
    }
    return NULL;
}

/* ---- the loop's ---- */

void disk_watch_listen(struct disk_watch *w, int fd, const char *path)
{
    pthread_mutex_lock(&w->mutex);
    free(w->path);
    w->path = fd >= 0 ? strdup(path) : NULL;
    w->listener = w->path != NULL ? fd : -1;
    w->unanswered = false;
    pthread_mutex_unlock(&w->mutex);
}

void disk_watch_json(const struct disk_watch *w, struct bytes *out)
{
    const char *dir = atomic_load(&w->waits_in_log) ? w->log_dir : w->dir;
    uint64_t ms = atomic_load(&w->waits_ms);
    char text[64];

    bytes_raw(out, text, (size_t)snprintf(text, sizeof(text), ",\"disk_waits_ms\":%" PRIu64 ",\"disk_waits_in\":", ms));
    socket_json_text(out, slice_from_str(ms != 0 ? dir : ""));
}

static void free_watch(struct disk_watch *w)
{
    if (w->stop_fd >= 0)
        close(w->stop_fd);
    pthread_mutex_destroy(&w->mutex);
    free(w->path);
    free(w->dir);
    free(w->log_dir);
    free(w);
}

int disk_watch_start(const struct disk_watch_options *options, struct disk_watch **ret_watch)
{
    struct disk_watch *w = calloc(1, sizeof(*w));
    sigset_t all, before;
    int rc;

    if (w == NULL)
        return -ENOMEM;
    w->o = *options;
    w->dir = strdup(options->dir);
    w->log_dir = strdup(options->log_dir);
    w->listener = -1;
    w->stop_fd = eventfd(0, EFD_CLOEXEC);
    pthread_mutex_init(&w->mutex, NULL);
    if (w->dir == NULL || w->log_dir == NULL || w->stop_fd < 0) {
        rc = w->stop_fd < 0 ? -errno : -ENOMEM;
        free_watch(w);
        return rc;
    }
    sigfillset(&all); /* signals are the loop thread's */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = -pthread_create(&w->thread, NULL, watch, w);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc < 0) {
        free_watch(w);
        return rc;
    }
    *ret_watch = w;
    return 0;
}

void disk_watch_stop(struct disk_watch *w)
{
    const uint64_t one = 1;
    ssize_t n;

    if (w == NULL)
        return;
    do
        n = write(w->stop_fd, &one, sizeof(one));
    while (n < 0 && errno == EINTR);
    pthread_join(w->thread, NULL);
    free_watch(w);
}
