#include "daemon/restore.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "backup/backup.h"
#include "base/logger.h"
#include "raft/core.h"
#include "daemon/identity.h"
#include "store/checkpoint.h"

static int compare_members(const void *a, const void *b)
{
    const struct core_member *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static int encode_membership(const struct config *c, struct bytes *out)
{
    struct core_member members[NODE_MAX_MEMBERS];

    for (size_t i = 0; i < c->n_members; i++)
        members[i] = (struct core_member){.id = c->members[i].id, .address = c->members[i].peer_urls, .voter = true};
    qsort(members, c->n_members, sizeof members[0], compare_members);
    return core_membership_encode(members, c->n_members, out);
}

/* ---- backups of etcd ---- */

static void tell(void *arg, const char *text)
{
    log_info((struct logger *)arg, "%s", text);
}

/* The backup as a checkpoint, in a directory that is removed again. */
static int from_etcd(const struct config *c, struct backup_in *in, struct checkpoint_info *ret_info, char *dir, size_t dir_size,
                     char *text, size_t size)
{
    if ((size_t)snprintf(dir, dir_size, "%s/restore.new", c->data_dir) >= dir_size)
        return -ENAMETOOLONG;
    return backup_in_make(in, dir, ret_info, text, size);
}

static void remove_directory(const char *path)
{
    char *const paths[] = {(char *)path, NULL};
    FTS *tree = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    FTSENT *e;

    while (tree != NULL && (e = fts_read(tree)) != NULL)
        if (e->fts_info != FTS_D)
            remove(e->fts_accpath);
    if (tree != NULL)
        fts_close(tree);
}

/* ---- how far it is ---- */

struct watched { /* a file that the store writes, seen from outside */
    pthread_t thread;
    atomic_bool over;
    bool started;
    char path[PATH_MAX];
    uint64_t bytes; /* as long as it will be */
};

static void *watch_file(void *arg)
{
    const struct timespec pause = {.tv_nsec = 100000000};
    struct watched *w = arg;
    struct progress progress;
    struct stat st;

    progress_begin(&progress, "restoring");
    while (!atomic_load(&w->over)) {
        progress_bytes(&progress, stat(w->path, &st) == 0 ? (uint64_t)st.st_size : 0, w->bytes);
        nanosleep(&pause, NULL);
    }
    progress_end(&progress);
    return NULL;
}

static void watch_begin(struct watched *w, const char *dir, const char *from)
{
    struct checkpoint_info info;

    *w = (struct watched){.started = false};
    if (isatty(STDERR_FILENO) != 1 || checkpoint_read_info(from, &info) < 0)
        return;
    snprintf(w->path, sizeof w->path, "%.4000s/env.1/data.mdb", dir);
    w->bytes = info.image_bytes;
    w->started = pthread_create(&w->thread, NULL, watch_file, w) == 0;
}

static void watch_end(struct watched *w)
{
    atomic_store(&w->over, true);
    if (w->started)
        pthread_join(w->thread, NULL);
}

/* What a restore that did not end has left: a directory in this data directory. */
static int remove_left(const struct config *c, const char *name, char *text, size_t size)
{
    char path[PATH_MAX];
    struct stat st;

    if ((size_t)snprintf(path, sizeof(path), "%s/%s", c->data_dir, name) >= sizeof(path))
        return -ENAMETOOLONG;
    remove_directory(path);
    if (lstat(path, &st) < 0)
        return 0;
    snprintf(text, size, "cannot remove %s, which an interrupted restore left behind", path);
    return -EEXIST;
}

static int make_store(const struct config *c, const char *from, struct checkpoint_info *ret_info, char *text, size_t size)
{
    char dir[PATH_MAX];
    struct watched watched;
    struct bytes membership;
    int rc;

    bytes_init(&membership);
    if ((size_t)snprintf(dir, sizeof dir, "%s/store", c->data_dir) >= sizeof dir)
        return -ENAMETOOLONG;
    rc = encode_membership(c, &membership);
    if (rc == 0 && mkdir(dir, 0770) < 0)
        rc = -errno;
    if (rc == 0) {
        watch_begin(&watched, dir, from);
        rc = checkpoint_restore(dir, from, c->cluster_id, bytes_slice(&membership),
                                (int64_t)c->bump_revisions, ret_info);
        watch_end(&watched);
    }
    bytes_fini(&membership);
    if (rc < 0)
        snprintf(text, size, "cannot restore %s: %s", c->restore,
                 rc == -EUCLEAN ? "the file is damaged, or not a quorumfs backup" :
                 rc == -EPROTONOSUPPORT ? "it was written by a newer version of quorumfs" : strerror(-rc));
    return rc;
}

static int run(const struct config *c, struct backup_in *etcd, char *ret_text, size_t text_size)
{
    struct checkpoint_info info;
    struct identity id;
    bool is_new = false, begun = false;
    char scratch[PATH_MAX] = "", left[512];
    int lock_fd = -1, rc = identity_prepare(c, -1, -1, ret_text, text_size);

    if (rc == 0)
        rc = identity_lock(c, &lock_fd, ret_text, text_size);
    if (rc == 0)
        rc = identity_check(c, &id, &is_new, ret_text, text_size);
    if (rc == 0 && !is_new) {
        rc = -EEXIST;
        snprintf(ret_text, text_size, "data directory %s already contains a member: restore the backup into a new directory",
                 c->data_dir);
    }
    if (rc == 0)
        rc = identity_restore_begun(c, ret_text, text_size);
    begun = rc == 0;
    if (rc == 0)
        rc = remove_left(c, "store", ret_text, text_size);
    if (rc == 0)
        rc = remove_left(c, "restore.new", ret_text, text_size);
    if (rc == 0 && etcd != NULL)
        rc = from_etcd(c, etcd, &info, scratch, sizeof(scratch), ret_text, text_size);
    if (rc == 0)
        rc = make_store(c, etcd != NULL ? info.path : c->restore, &info, ret_text, text_size);
    if (scratch[0] != '\0')
        remove_directory(scratch);
    if (rc < 0 && begun)
        remove_left(c, "store", left, sizeof(left)); /* the mark stays: no node shall begin an empty cluster there */
    if (rc == 0) { /* last: without it the directory is no node's */
        id.format = identity_format_for(info.needs_version);
        rc = identity_create(c, &id, ret_text, text_size);
    }
    if (rc == 0)
        snprintf(ret_text, text_size, "restored %s: member %016llx of the new cluster %016llx in %s, revision %lld",
                 c->restore, (unsigned long long)id.member_id, (unsigned long long)id.cluster_id, c->data_dir,
                 (long long)info.revision);
    if (lock_fd >= 0)
        close(lock_fd);
    return rc;
}

int restore_run(const struct config *c, char *ret_text, size_t text_size)
{
    struct logger log = {.level = LOG_LEVEL_INFO, .program = "quorumfsd"};
    struct progress progress;
    const struct backup_in_options options = {.skip_hash = c->skip_hash, .tell = tell, .arg = &log, .progress = &progress};
    struct checkpoint_info info;
    struct backup_in *etcd = NULL;
    int rc;

    ret_text[0] = '\0';
    if (backup_is_etcd(c->restore)) {
        rc = backup_in_open(&options, c->restore, &etcd, ret_text, text_size);
    } else {
        rc = checkpoint_read_info(c->restore, &info);
        if (rc < 0)
            snprintf(ret_text, text_size, "%s: %s", c->restore,
                     rc == -EUCLEAN ? "damaged, or not a backup of quorumfs or etcd" :
                     rc == -EPROTONOSUPPORT ? "written by a newer version of quorumfs" : strerror(-rc));
    }
    if (rc == 0)
        rc = run(c, etcd, ret_text, text_size);
    backup_in_close(etcd);
    return rc;
}
