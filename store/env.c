#include "store/env.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/checkpoint_file.h"
#include "store/current.h"
#include "store/trust.h"
#include "store/usage.h"
#include "store/writer.h"

#define FIRST_INODE 2 /* 1 is the root's */

/* ---- opening ---- */

int env_open(const char *path, unsigned flags, size_t map_bytes, MDB_env **ret_env)
{
    size_t size = map_bytes != 0 ? map_bytes : STORE_MAP_BYTES;

    for (;; size /= 2) {
        MDB_env *env = NULL;
        int rc = err_from_mdb(mdb_env_create(&env));

        if (rc < 0)
            return rc;
        rc = err_from_mdb(mdb_env_set_maxdbs(env, STORE_MAX_TABLES));
        if (rc == 0)
            rc = err_from_mdb(mdb_env_set_maxreaders(env, STORE_MAX_READERS));
        if (rc == 0)
            rc = err_from_mdb(mdb_env_set_mapsize(env, size));
        if (rc == 0)
            rc = err_from_mdb(mdb_env_open(env, path, flags, 0660));
        if (rc == 0) {
            *ret_env = env;
            return 0;
        }
        mdb_env_close(env);
        if (rc != -ENOMEM || size / 2 < STORE_MAP_MIN_BYTES)
            return rc;
    }
}

static int open_env(struct store *s, const char *dir, const struct store_options *options)
{
    char path[CURRENT_PATH_BYTES];
    unsigned flags = MDB_NOTLS | MDB_NORDAHEAD;
    int rc = current_env_path(path, dir, s->epoch);

    flags |= (s->flags & STORE_WRITER) != 0 ? 0 : MDB_RDONLY;
    /* Without the sync of LMDB's meta page a crash of the machine may undo the last batch, whole: the log has it. */
    flags |= (s->flags & (STORE_NOSYNC | STORE_UNSYNCED)) != 0 ? MDB_NOSYNC : MDB_NOMETASYNC;
    if (rc == 0)
        rc = env_open(path, flags, options->map_bytes, &s->env);
    return rc == 0 ? err_from_mdb(mdb_env_set_userctx(s->env, s)) : rc; /* for table.c */
}

/* Every table that is opened here has sums, and is scrubbed. */
static int open_table(struct store *s, MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *ret_dbi)
{
    int rc = err_from_mdb(mdb_dbi_open(txn, name, flags, ret_dbi));

    if (rc == 0)
        s->sums.names[*ret_dbi] = name != NULL ? name : "main";
    return rc;
}

static int open_tables(struct store *s, MDB_txn *txn, unsigned flags)
{
    const struct {
        const char *name;
        MDB_dbi *dbi;
    } tables[] = {
        {"keys", &s->keys}, {"gone", &s->gone},     {"dirs", &s->dirs},
        {"log", &s->log},   {"layers", &s->layers}, {"sessions", &s->sessions},
    };
    int rc = open_table(s, txn, NULL, 0, &s->main);

    for (size_t i = 0; rc == 0 && i < sizeof(tables) / sizeof(tables[0]); i++)
        rc = open_table(s, txn, tables[i].name, flags, tables[i].dbi);
    return rc;
}

/* The tables that earlier versions did not have, the youngest last. -ENOENT: this environment has not got all of them. */
static int open_later_tables(struct store *s, MDB_txn *txn, unsigned flags)
{
    const struct {
        const char *name;
        MDB_dbi *dbi;
    } tables[] = {
        {"leases", &s->leases}, {"lease_keys", &s->lease_keys}, {"xattrs", &s->xattrs},
        {"locks", &s->locks},   {"usage", &s->usage},   {"content", &s->content},
        {"links", &s->links},
        {"users", &s->users},   {"roles", &s->roles},
        {"dir_times", &s->dir_times}, {"staged", &s->staged},
        {"old_xattrs", &s->old_xattrs},
    };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < sizeof(tables) / sizeof(tables[0]); i++)
        rc = open_table(s, txn, tables[i].name, flags, tables[i].dbi);
    return rc;
}

/* The row "format" never changes: format version, environment id, cluster id, epoch. */
static int format_create(struct store *s, MDB_txn *txn, uint64_t cluster_id)
{
    uint8_t body[32] = {0};

    if (getrandom(&s->env_id, sizeof(s->env_id), 0) != sizeof(s->env_id))
        return -EIO;
    s->cluster_id = cluster_id;
    put_le64(body, STORE_FORMAT);
    put_le64(body + 8, s->env_id);
    put_le64(body + 16, s->cluster_id);
    put_le64(body + 24, s->epoch);
    return meta_row_put(txn, s->main, "format", slice_make(body, sizeof(body)));
}

static int format_check(struct store *s, MDB_txn *txn, uint64_t cluster_id)
{
    struct slice body;
    struct reader r;
    uint64_t format, epoch;
    int rc = meta_row_get(txn, s->main, "format", &body);

    if (rc < 0)
        return rc == -ENOENT ? -EUCLEAN : rc;
    r = reader_make(body);
    format = reader_u64(&r);
    if (reader_status(&r) == 0 && format > STORE_FORMAT)
        return -EPROTONOSUPPORT;
    s->env_id = reader_u64(&r);
    s->cluster_id = reader_u64(&r);
    epoch = reader_u64(&r);
    if (reader_status(&r) < 0 || format == 0 || (s->epoch != 0 && epoch != s->epoch))
        return -EUCLEAN;
    s->epoch = epoch;
    return cluster_id != 0 && s->cluster_id != cluster_id ? -EXDEV : 0;
}

static int tables_create(struct store *s, uint64_t cluster_id)
{
    const struct state fresh = {.revision = 1, .next_inode = FIRST_INODE, .next_layer = 1, .summed = 1};
    MDB_txn *txn;
    int rc = err_from_mdb(mdb_txn_begin(s->env, NULL, 0, &txn));

    if (rc < 0)
        return rc;
    rc = open_tables(s, txn, MDB_CREATE);
    if (rc == 0)
        rc = open_later_tables(s, txn, MDB_CREATE);
    if (rc == 0)
        rc = format_create(s, txn, cluster_id);
    if (rc == 0)
        rc = state_save(txn, s->main, &fresh);
    for (size_t i = 0; i < SUMS_TABLES; i++)
        s->sums.known[i] = s->sums.names[i] != NULL;
    if (rc == 0)
        rc = sums_save(&s->sums, txn, s->main);
    if (rc < 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    rc = err_from_mdb(mdb_txn_commit(txn));
    return rc == 0 ? err_from_mdb(mdb_env_sync(s->env, 1)) : rc;
}

/* Gives an environment of an earlier version what it lacks, in one transaction. */
static int tables_upgrade(struct store *s)
{
    struct snap snap = {.store = s};
    bool counted;
    int rc = err_from_mdb(mdb_txn_begin(s->env, NULL, 0, &snap.txn));

    if (rc < 0)
        return rc;
    rc = open_later_tables(s, snap.txn, MDB_CREATE);
    if (rc == 0)
        rc = state_load(snap.txn, s->main, &snap.state, &counted);
    if (rc == 0 && !counted)
        rc = usage_count(&snap);
    if (rc == 0)
        rc = state_save(snap.txn, s->main, &snap.state);
    if (rc < 0) {
        mdb_txn_abort(snap.txn);
        return rc;
    }
    return err_from_mdb(mdb_txn_commit(snap.txn));
}

static int tables_open(struct store *s, uint64_t cluster_id)
{
    struct state state;
    bool complete = true, counted = true;
    MDB_txn *txn;
    int rc = err_from_mdb(mdb_txn_begin(s->env, NULL, MDB_RDONLY, &txn));

    if (rc < 0)
        return rc;
    rc = open_tables(s, txn, 0);
    if (rc == -ENOENT)
        rc = -EUCLEAN;
    if (rc == 0)
        rc = format_check(s, txn, cluster_id);
    if (rc == 0)
        rc = state_load(txn, s->main, &state, &counted);
    if (rc == 0) {
        rc = open_later_tables(s, txn, 0);
        complete = rc == 0;
        rc = rc == -ENOENT ? 0 : rc;
    }
    if (rc == 0 && state.summed != 0 && (s->flags & STORE_WRITER) != 0)
        rc = sums_load(&s->sums, txn, s->main);
    if (rc < 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    rc = err_from_mdb(mdb_txn_commit(txn)); /* keeps the table handles */
    if (rc == 0 && (!complete || !counted) && (s->flags & STORE_WRITER) != 0)
        rc = tables_upgrade(s);
    return rc;
}

/* A new, empty environment of that epoch, and only then its name. room: bytes that it is sure to find on the disk. */
static int create_env(struct store *s, const char *dir, uint64_t epoch, uint64_t room, const struct store_options *options)
{
    char path[CURRENT_PATH_BYTES];
    int rc = current_env_path(path, dir, epoch);

    if (rc == 0)
        rc = current_remove_env(dir, epoch); /* left by a creation that did not end: nobody has seen it */
    if (rc < 0)
        return rc;
    rc = current_make_env(path, room);
    if (rc < 0)
        return rc;
    s->epoch = epoch;
    s->sums = (struct sums){0};
    rc = open_env(s, dir, options);
    if (rc == 0)
        rc = tables_create(s, options->cluster_id);
    if (rc == 0)
        rc = current_sync_directory(path);
    return rc == 0 ? current_write(dir, epoch) : rc;
}

static int open_current(struct store *s, const char *dir, const struct store_options *options)
{
    int rc = open_env(s, dir, options);

    s->sums = (struct sums){0}; /* another environment may have been tried before */
    if (rc == -ENOENT)
        rc = -EUCLEAN; /* CURRENT names what is not there */
    return rc == 0 ? tables_open(s, options->cluster_id) : rc;
}

/* In place of one that cannot be trusted: the next epoch, from the newest checkpoint, or empty when the log has all. */
static int open_again(struct store *s, const char *dir, uint64_t epoch, bool check_rows, const struct store_options *options)
{
    const uint64_t at_least = options->log_first > 1 ? options->log_first - 1 : 0;
    uint64_t room;
    int rc = checkpoint_recover(dir, options->cluster_id, at_least, epoch, check_rows, &s->damaged_checkpoint);

    if (rc == -ENOSPC && checkpoint_is_enough(dir, at_least, check_rows)) {
        rc = current_give_room(dir); /* the old one is never opened again: its room is wanted */
        if (rc == 0)
            rc = checkpoint_recover(dir, options->cluster_id, at_least, epoch, check_rows, &s->damaged_checkpoint);
    }
    s->origin = STORE_FROM_CHECKPOINT;
    if (rc == 0) {
        rc = current_write(dir, epoch);
        s->epoch = epoch;
        return rc == 0 ? open_current(s, dir, options) : rc;
    }
    if (rc != -ENOENT && rc != -EUCLEAN)
        return rc;
    s->origin = STORE_FROM_LOG;
    if (at_least != 0)
        return -ENODATA;
    room = current_room_again(dir, epoch - 1);
    rc = create_env(s, dir, epoch, room, options);
    for (unsigned tries = 0; rc == -ENOSPC && tries < 2; tries++, room /= 4) {
        mdb_env_close(s->env);
        s->env = NULL;
        rc = current_give_room(dir);
        if (rc == 0)
            rc = create_env(s, dir, epoch, room, options);
    }
    return rc;
}

static int find(struct store *s, const char *dir, const struct store_options *options, uint64_t *ret_epoch,
                struct trust_found *ret_found)
{
    struct trust_found found = {.mark = MARK_SYNCED};
    struct checkpoint_info *latest;
    int rc = current_read(dir, ret_epoch);

    found.named = rc == 0;
    if (rc == 0 && (s->flags & STORE_NOSYNC) == 0) { /* a simulated machine has no boots */
        rc = mark_read(dir, *ret_epoch, &found.mark);
        found.survived = rc == 0 && found.mark == MARK_RUNNING && current_survived(dir, *ret_epoch, options->kept_fd);
    }
    if (found.named || (rc != -ENOENT && rc != -EUCLEAN)) {
        *ret_found = found;
        return rc;
    }
    found.begun = rc == -EUCLEAN || options->log_first > 1; /* it says something else: a disk's fault, or an editor's */
    latest = malloc(sizeof(*latest));
    rc = latest == NULL ? -ENOMEM : checkpoint_latest(dir, latest);
    found.begun |= rc == 0;
    *ret_epoch = found.begun ? current_newest(dir) : 0; /* who read that one must not take another for it */
    if (rc == 0 && latest->epoch > *ret_epoch)
        *ret_epoch = latest->epoch;
    free(latest);
    *ret_found = found;
    return rc == -ENOENT ? 0 : rc;
}

/* As trust.h has it. */
static int open_found(struct store *s, const char *dir, const struct store_options *options)
{
    const bool has_log = (s->flags & (STORE_UNSYNCED | STORE_NOSYNC)) != 0;
    struct trust_found found;
    uint64_t epoch;
    struct damage_record damage;
    int rc = find(s, dir, options, &epoch, &found);

    damage_read(dir, &damage);
    if (rc == 0 && damage.step == DAMAGE_FETCH)
        return -ENODATA;
    found.damaged = rc == 0 && damage.step == DAMAGE_REBUILD && damage.epoch == epoch;
    if (rc == 0 && trust_store(&found) == TRUST_OPEN) {
        const bool marks = (s->flags & (STORE_UNSYNCED | STORE_NOSYNC)) == STORE_UNSYNCED;

        /* A file that was cut short, or that the disk cannot read, ends the process while it is opened: not again and again. */
        s->epoch = epoch;
        rc = marks ? mark_write(dir, epoch, MARK_SYNCING) : 0;
        if (rc == 0)
            rc = open_current(s, dir, options);
        if (rc < 0 && rc != -EUCLEAN && marks)
            (void)mark_write(dir, epoch, found.mark);
        if (rc == 0 && (s->flags & (STORE_UNSYNCED | STORE_NOSYNC)) == 0)
            rc = err_from_mdb(mdb_env_sync(s->env, 1)); /* what a run without syncs may have left to be written */
        if (rc != -EUCLEAN || !has_log)
            return rc;
        mdb_env_close(s->env);
        s->env = NULL;
        found.damaged = s->was_damaged = true;
        rc = 0;
    }
    if (rc < 0)
        return rc;
    if (trust_store(&found) == TRUST_AGAIN)
        return open_again(s, dir, epoch + 1, found.damaged || damage.step == DAMAGE_REBUILD, options);
    s->origin = STORE_NEW;
    return create_env(s, dir, epoch + 1, 0, options);
}

/* From now on the file is written without syncs: a descriptor that outlives this process tells the next one how that went. */
static int begin_unsynced(struct store *s)
{
    int fd, rc = err_from_mdb(mdb_env_get_fd(s->env, &fd));

    if (rc == 0 && s->keep != NULL)
        s->keep(s->keep_ctx, fd);
    return rc == 0 ? mark_write(s->dir, s->epoch, MARK_RUNNING) : rc;
}

static int open_writer(struct store *s, const char *dir, const struct store_options *options)
{
    const bool marks = (s->flags & STORE_NOSYNC) == 0;
    int dead, rc = current_make_directory(dir);

    if (rc == 0)
        rc = open_found(s, dir, options);
    if (rc == 0 && marks)
        rc = (s->flags & STORE_UNSYNCED) != 0 ? begin_unsynced(s) : mark_write(dir, s->epoch, MARK_SYNCED);
    if (rc == 0)
        rc = current_remove_others(dir, s->epoch);
    if (rc < 0)
        return rc;
    s->marked = marks && (s->flags & STORE_UNSYNCED) != 0;
    return err_from_mdb(mdb_reader_check(s->env, &dead));
}

static struct store *new_store(void)
{
    struct store *s = calloc(1, sizeof(*s));

    if (s != NULL)
        histogram_init(&s->commits, 1000000, 14); /* 1 ms to 8 s, as etcd has it */
    return s;
}

int store_open(const char *dir, const struct store_options *options, struct store **ret_store)
{
    struct store *s = new_store();
    int rc;

    if (s == NULL)
        return -ENOMEM;
    s->flags = options->flags;
    s->keep = options->keep;
    s->keep_ctx = options->keep_ctx;
    s->dir = strdup(dir);
    if (s->dir == NULL) {
        store_close(s);
        return -ENOMEM;
    }
    if ((s->flags & STORE_WRITER) != 0) {
        rc = open_writer(s, dir, options);
    } else {
        rc = current_read(dir, &s->epoch);
        if (rc == 0)
            rc = open_current(s, dir, options);
    }
    if (rc < 0) {
        store_close(s);
        return rc;
    }
    *ret_store = s;
    return 0;
}

/* Written and synced in full: then the next start need not ask whether the machine went down meanwhile. After a failed
 * commit the mark stays, after a failed sync it says that the environment is not to be trusted. Nothing of that when
 * another one has taken its place. */
static void leave_synced(struct store *s)
{
    uint64_t current;

    if (s->failed || current_read(s->dir, &current) < 0 || current != s->epoch)
        return;
    if (mark_write(s->dir, s->epoch, MARK_SYNCING) == 0 && mdb_env_sync(s->env, 1) == 0)
        (void)mark_write(s->dir, s->epoch, MARK_SYNCED);
}

void store_close(struct store *s)
{
    if (s == NULL)
        return;
    scrub_free(s->scrub);
    if (s->marked)
        leave_synced(s);
    if (s->env != NULL)
        mdb_env_close(s->env);
    free(s->sums.journal);
    free(s->session_uses);
    free(s->dir);
    free(s);
}

void store_distrust(struct store *s)
{
    if (s == NULL || !s->marked)
        return;
    (void)mark_write(s->dir, s->epoch, MARK_SYNCING);
    s->marked = false; /* and that stays, also when it is closed */
}

uint64_t store_epoch(const struct store *s)
{
    return s->epoch;
}

enum store_origin store_origin(const struct store *s)
{
    return s->origin;
}

bool store_is_at(const struct store *s, const char *dir)
{
    uint64_t epoch;
    int fd;

    return current_read(dir, &epoch) == 0 && mdb_env_get_fd(s->env, &fd) == 0 && current_is_file(dir, epoch, fd);
}

bool store_passed_damage(const struct store *s)
{
    return s->damaged_checkpoint;
}

bool store_was_damaged(const struct store *s)
{
    return s->was_damaged;
}

int store_open_next(const char *dir, uint64_t epoch, const struct store_options *options, struct store **ret_store)
{
    struct store *s = new_store();
    int rc;

    if (s == NULL)
        return -ENOMEM;
    s->flags = options->flags;
    s->keep = options->keep;
    s->keep_ctx = options->keep_ctx;
    s->epoch = epoch;
    s->origin = STORE_FROM_CHECKPOINT;
    s->dir = strdup(dir);
    rc = s->dir != NULL ? open_current(s, dir, options) : -ENOMEM;
    if (rc < 0) {
        store_close(s);
        return rc;
    }
    *ret_store = s;
    return 0;
}

int store_publish(struct store *s, struct store *old)
{
    const bool marks = (s->flags & STORE_NOSYNC) == 0;
    uint64_t current;
    int rc = 0;

    /* Between the two neither environment is trusted, and a start recovers from the newest checkpoint. */
    if (marks)
        rc = (s->flags & STORE_UNSYNCED) != 0 ? begin_unsynced(s) : mark_write(s->dir, s->epoch, MARK_SYNCED);
    if (rc == 0)
        rc = current_write(s->dir, s->epoch);
    if (rc < 0) {
        if (current_read(s->dir, &current) < 0 || current != old->epoch)
            return -EIO;
        if (old->marked)
            (void)begin_unsynced(old); /* else a start takes the checkpoint */
        return rc;
    }
    s->marked = marks && (s->flags & STORE_UNSYNCED) != 0;
    return 0;
}

int store_clean(struct store *s)
{
    return current_remove_others(s->dir, s->epoch);
}

int store_open_image(const char *path, struct store **ret_store)
{
    struct checkpoint_info info;
    struct store *s = new_store();
    char unpacked[32];
    int fd = -1, rc = 0;

    if (s == NULL)
        return -ENOMEM;
    if (checkpoint_read_info(path, &info) == 0 && info.packed) {
        rc = checkpoint_unpack(path, &fd);
        snprintf(unpacked, sizeof(unpacked), "/proc/self/fd/%d", fd);
        path = unpacked;
    }
    if (rc == 0)
        rc = env_open(path, MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS, 0, &s->env);
    if (fd >= 0)
        close(fd); /* LMDB has its own */
    if (rc == 0)
        rc = tables_open(s, 0);
    if (rc < 0) {
        store_close(s);
        return rc;
    }
    *ret_store = s;
    return 0;
}

int store_is_short(struct store *s, bool *ret_short)
{
    struct store_read *r = NULL;
    struct store_meta meta;
    MDB_envinfo info;
    MDB_stat stat;
    int rc = err_from_mdb(mdb_env_info(s->env, &info));

    if (rc == 0)
        rc = err_from_mdb(mdb_env_stat(s->env, &stat));
    if (rc < 0)
        return rc;
    *ret_short = false;
    if (info.me_last_pgno * (uint64_t)stat.ms_psize < info.me_mapsize - info.me_mapsize / STORE_MAP_RESERVE)
        return 0; /* so it is nearly always */
    rc = store_read_begin(s, &r);
    if (rc == 0)
        rc = store_read_meta(r, &meta);
    if (rc == 0)
        *ret_short = meta.db_bytes_in_use >= info.me_mapsize - info.me_mapsize / STORE_MAP_RESERVE;
    store_read_end(r);
    return rc;
}

/* ---- snapshots ---- */

bool snap_cluster_reached(const struct snap *p, uint32_t version)
{
    return p->state.cluster_version >= version;
}

struct tree snap_keys(const struct snap *p)
{
    return (struct tree){p->txn, p->store->keys, p->store->layers, "keys"};
}

struct tree snap_gone(const struct snap *p)
{
    return (struct tree){p->txn, p->store->gone, p->store->layers, "gone"};
}

struct tree snap_dirs(const struct snap *p)
{
    return (struct tree){p->txn, p->store->dirs, p->store->layers, "dirs"};
}

int snap_log_cursor(struct snap *p, MDB_cursor **ret_cursor)
{
    int rc = 0;

    if (p->log_cursor == NULL)
        rc = err_from_mdb(mdb_cursor_open(p->txn, p->store->log, &p->log_cursor));
    if (rc == 0)
        *ret_cursor = p->log_cursor;
    return rc;
}

int snap_keep(const struct snap *p, struct slice s, struct arena *arena, struct slice *ret_kept)
{
    if (p->writing)
        return arena_copy(arena, s, ret_kept);
    *ret_kept = s;
    return 0;
}

const struct histogram *store_commits(const struct store *s)
{
    return &s->commits;
}
