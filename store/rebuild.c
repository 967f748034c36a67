/* An environment written anew row by row, in order, so that its pages are full. What was updated at random places, or has been
 * through compaction, stands in pages that are half empty, and LMDB's own copy takes them as they are. */
#include "store/rebuild.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "store/checkpoint_file.h"
#include "store/env.h"
#include "store/row.h"
#include "store/tree.h"

struct rebuild {
    MDB_env *from, *to;
    MDB_txn *read, *write;
    uint64_t waiting; /* bytes of rows that are not committed */
    uint64_t sent;    /* of the file, on their way to the disk */
};

/* What is written goes to the disk in windows, as a checkpoint does. */
static int next_batch(struct rebuild *b)
{
    MDB_envinfo info;
    MDB_stat stat;
    uint64_t end;
    int fd, rc = err_from_mdb(mdb_txn_commit(b->write));

    b->write = NULL;
    b->waiting = 0;
    if (rc == 0)
        rc = err_from_mdb(mdb_env_info(b->to, &info));
    if (rc == 0)
        rc = err_from_mdb(mdb_env_stat(b->to, &stat));
    if (rc == 0)
        rc = err_from_mdb(mdb_env_get_fd(b->to, &fd));
    if (rc < 0)
        return rc;
    end = (info.me_last_pgno + 1) * (uint64_t)stat.ms_psize;
    if (end > b->sent)
        (void)sync_file_range(fd, (off_t)b->sent, (off_t)(end - b->sent),
                              SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    b->sent = end;
    return err_from_mdb(mdb_txn_begin(b->to, NULL, 0, &b->write));
}

static int copy_table(struct rebuild *b, const char *name, MDB_dbi from)
{
    MDB_cursor *cursor;
    MDB_val key, val;
    MDB_dbi to = 0;
    int rc = err_from_mdb(mdb_dbi_open(b->write, name, MDB_CREATE, &to));

    if (rc == 0)
        rc = err_from_mdb(mdb_cursor_open(b->read, from, &cursor));
    if (rc < 0)
        return rc;
    while (rc == 0) {
        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
        if (rc == 0)
            rc = row_check(&key, slice_make(val.mv_data, val.mv_size));
        else if (rc == -ENOENT)
            break;
        b->waiting += key.mv_size + val.mv_size;
        if (rc == 0)
            rc = err_from_mdb(mdb_put(b->write, to, &key, &val, MDB_APPEND));
        if (rc == 0 && b->waiting >= CHECKPOINT_WINDOW_BYTES)
            rc = next_batch(b);
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}

/* Meta rows stand among LMDB's records of the other tables, which only it can tell from them. */
static int copy_all(struct rebuild *b)
{
    MDB_dbi from_main, to_main = 0, table;
    MDB_cursor *cursor;
    MDB_val key, val;
    char name[64];
    int rc = err_from_mdb(mdb_dbi_open(b->read, NULL, 0, &from_main));

    if (rc == 0)
        rc = err_from_mdb(mdb_dbi_open(b->write, NULL, 0, &to_main));
    if (rc == 0)
        rc = err_from_mdb(mdb_cursor_open(b->read, from_main, &cursor));
    if (rc < 0)
        return rc;
    while (rc == 0) {
        int kind = MDB_INCOMPATIBLE;

        rc = err_from_mdb(mdb_cursor_get(cursor, &key, &val, MDB_NEXT));
        if (rc < 0)
            break;
        if (key.mv_size < sizeof(name) && memchr(key.mv_data, '\0', key.mv_size) == NULL) {
            memcpy(name, key.mv_data, key.mv_size);
            name[key.mv_size] = '\0';
            kind = mdb_dbi_open(b->read, name, 0, &table);
        }
        if (kind == 0)
            rc = copy_table(b, name, table);
        else if (kind == MDB_INCOMPATIBLE)
            rc = err_from_mdb(mdb_put(b->write, to_main, &key, &val, 0));
        else
            rc = err_from_mdb(kind);
    }
    mdb_cursor_close(cursor);
    return rc == -ENOENT ? 0 : rc;
}

int rebuild_image(const char *from, const char *to)
{
    struct rebuild b = {0};
    int rc = env_open(from, MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK | MDB_NOTLS, 0, &b.from);

    if (rc == 0)
        rc = env_open(to, MDB_NOSUBDIR | MDB_NOLOCK | MDB_NORDAHEAD | MDB_NOSYNC, 0, &b.to);
    if (rc == 0)
        rc = err_from_mdb(mdb_txn_begin(b.from, NULL, MDB_RDONLY, &b.read));
    if (rc == 0)
        rc = err_from_mdb(mdb_txn_begin(b.to, NULL, 0, &b.write));
    if (rc == 0)
        rc = copy_all(&b);
    if (rc == 0) {
        rc = err_from_mdb(mdb_txn_commit(b.write));
        b.write = NULL;
    }
    if (rc == 0)
        rc = err_from_mdb(mdb_env_sync(b.to, 1));
    if (b.write != NULL)
        mdb_txn_abort(b.write);
    if (b.read != NULL)
        mdb_txn_abort(b.read);
    if (b.to != NULL)
        mdb_env_close(b.to);
    if (b.from != NULL)
        mdb_env_close(b.from);
    return rc;
}
