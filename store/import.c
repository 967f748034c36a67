/* The rows are written by the functions that commands use. What they need to know of a key and compaction has taken in
 * the other program (when it came to be, how often it had changed) comes with the row. */
#include "store/import.h"

#include <errno.h>
#include <stdlib.h>

#include "store/apply.h"
#include "store/compact.h"
#include "store/dir_time.h"
#include "store/link.h"
#include "store/old_xattrs.h"
#include "store/usage.h"
#include "store/xattr.h"

#define BATCH_ROWS 4096
#define BATCH_BYTES (16u << 20)
#define MAP_FACTOR 6 /* of address space for each byte that comes: pages are half full, and copied when they change */

struct store_import {
    struct store *store;
    struct store_batch *batch;
    struct arena arena; /* of one row */
    int64_t compacted;
    struct rev last;
    bool is_compacted;  /* the rows behind it have begun */
    size_t rows, bytes; /* of this batch */
    uint32_t commands;
    uint32_t planted; /* keys whose beginning is not in the history */
};

int store_import_open(const char *dir, const struct store_import_options *options, struct store_import **ret_import)
{
    struct store_options store = {.flags = STORE_WRITER | STORE_UNSYNCED, .cluster_id = 1};
    struct store_import *m = calloc(1, sizeof(*m));
    int rc;

    if (m == NULL)
        return -ENOMEM;
    arena_init(&m->arena);
    m->compacted = options->compacted;
    store.map_bytes = (size_t)(STORE_MAP_BYTES + options->bytes * MAP_FACTOR);
    rc = store_open(dir, &store, &m->store);
    if (rc == 0)
        rc = store_batch_begin(m->store, &m->batch);
    if (rc == 0 && options->next_inode > m->batch->snap.state.next_inode)
        m->batch->snap.state.next_inode = options->next_inode;
    if (rc < 0)
        store_import_close(m);
    else
        *ret_import = m;
    return rc;
}

void store_import_close(struct store_import *m)
{
    if (m == NULL)
        return;
    store_batch_abort(m->batch);
    store_close(m->store);
    arena_fini(&m->arena);
    free(m);
}

static int commit(struct store_import *m)
{
    struct store_batch *b = m->batch;
    int rc;

    m->batch = NULL; /* it ends in any case */
    m->rows = m->bytes = 0;
    rc = store_batch_commit(b);
    return rc == 0 ? store_batch_begin(m->store, &m->batch) : rc;
}

/* All rows up to the compacted revision are there. */
static int begin_history(struct store_import *m)
{
    struct snap *snap = &m->batch->snap;

    m->is_compacted = true;
    if (m->compacted <= 0)
        return 0;
    if (snap->state.revision < m->compacted)
        snap->state.revision = m->compacted;
    return compact_begin(snap, m->compacted);
}

/* ---- keys ---- */

/* A key as it was before its first row here. Its create revision stands for it in other tables, and with a number unknown
 * inside that revision it gets one that no row has, and an inode number of its own. */
static int plant(struct store_import *m, struct apply *a, const struct event *e, struct tree tree, struct node *ret_node)
{
    struct state *state = &a->snap->state;
    struct node node = {.create = e->create, .is_inline = true, .attrs = e->attrs};

    node.version = e->version > 0 ? e->version - 1 : 0;
    node.value_rev = node.create;
    if (e->create.sub == IMPORT_NO_SUB) {
        node.create.sub = (int64_t)UINT32_MAX - m->planted++;
        node.attrs = (struct attrs){.has = ATTR_INO, .ino = state->next_inode++};
    }
    if (e->kind == EVENT_DIR_PUT || e->kind == EVENT_DIR_DELETE)
        usage_dir(&state->usage, 1, e->key.len);
    else
        usage_key(&state->usage, 1, e->key.len, &node);
    *ret_node = node;
    if (e->kind == EVENT_PUT || e->kind == EVENT_ATTR) {
        struct apply at_create = *a;
        int rc;

        at_create.next = node.create;
        rc = dir_time_came(&at_create, e->key);
        if (rc < 0)
            return rc;
    }
    return apply_node_put(a, tree, e->key, &node);
}

static int put_key(struct store_import *m, struct apply *a, const struct event *e, struct slice value)
{
    struct change change = {.kind = e->kind, .flags = e->flags & EVENT_OF_RENAME, .lease = e->lease, .attrs = e->attrs};
    struct node prev;
    int rc = range_get(a->snap, e->key, &prev);
    bool exists = rc == 0;

    if (rc < 0 && rc != -ENOENT)
        return rc;
    if (exists && prev.create.main != e->create.main)
        return -EUCLEAN;
    rc = 0;
    if (!exists && (e->version > 1 || e->create.main != e->rev.main)) {
        rc = plant(m, a, e, snap_keys(a->snap), &prev);
        exists = true;
    }
    if (rc < 0)
        return rc;
    if (exists && e->create.sub == IMPORT_NO_SUB)
        change.attrs = prev.attrs;
    if (exists)
        prev.version = e->version - 1;
    if (exists && e->kind == EVENT_ATTR && prev.value_len == value.len) {
        rc = apply_keep_value(a, &prev, &change);
    } else {
        change.value = value;
        change.value_len = value.len;
    }
    return rc == 0 ? apply_key_put(a, e->key, exists ? &prev : NULL, &change) : rc;
}

/* A deletion at the compacted revision is told of, though the key is gone from the history. An older one says nothing. */
static int delete_key(struct store_import *m, struct apply *a, const struct event *e)
{
    struct event before = *e;
    struct node prev;
    int rc = range_get(a->snap, e->key, &prev);

    if (rc == -ENOENT) {
        if (e->rev.main < m->compacted)
            return 0;
        if (e->rev.main > m->compacted)
            return -EUCLEAN;
        if (before.create.main == 0)
            before.create = (struct rev){e->rev.main - 1, IMPORT_NO_SUB}; /* at some time before */
        rc = plant(m, a, &before, snap_keys(a->snap), &prev);
    }
    return rc == 0 ? apply_key_delete(a, e->key, &prev, e->flags & EVENT_OF_RENAME) : rc;
}

/* ---- directories ---- */

static int change_dir(struct store_import *m, struct apply *a, const struct event *e)
{
    struct node prev;
    int rc = view_dir_row(a->snap, e->key, &prev);
    bool exists = rc == 0;

    if (rc < 0 && rc != -ENOENT)
        return rc;
    rc = 0;
    if (!exists && e->create.main != 0 && rev_cmp(e->create, e->rev) != 0) {
        rc = plant(m, a, e, snap_dirs(a->snap), &prev);
        exists = true;
    }
    if (rc < 0)
        return rc;
    if (e->kind == EVENT_DIR_PUT)
        return apply_dir_put(a, e->key, exists ? &prev : NULL, &e->attrs, e->flags & (EVENT_OF_RENAME | EVENT_CREATED));
    return exists ? apply_dir_delete(a, e->key, &prev, e->flags & EVENT_OF_RENAME) : 0;
}

/* ---- rows ---- */

static int write_row(struct store_import *m, struct apply *a, const struct event *e, struct slice value)
{
    switch (e->kind) {
    case EVENT_PUT:
    case EVENT_ATTR:
        return put_key(m, a, e, value);
    case EVENT_DELETE:
        return delete_key(m, a, e);
    case EVENT_DIR_PUT:
    case EVENT_DIR_DELETE:
        return change_dir(m, a, e);
    case EVENT_RENAME:
        return apply_rename_header(a, e->key, value, e->flags & EVENT_EXCHANGE);
    case EVENT_LOCK: /* of sessions that are no more */
        return 0;
    }
    return -EUCLEAN;
}

int store_import_row(struct store_import *m, const struct event *e, struct slice value)
{
    const struct command cmd = {.time_ns = e->time_ns};
    struct apply a = {.cmd = &cmd, .arena = &m->arena, .next = e->rev};
    int rc = 0;

    if (e->key.len == 0 || e->key.len > KEY_MAX_BYTES || value.len > STAGE_TAKE_MAX_BYTES || e->rev.main < 1 || e->rev.sub < 0 ||
        e->rev.sub >= INT32_MAX || rev_cmp(e->rev, m->last) <= 0)
        return -EUCLEAN;
    if (!m->is_compacted && e->rev.main > m->compacted)
        rc = begin_history(m);
    if (rc == 0 && (m->rows >= BATCH_ROWS || m->bytes >= BATCH_BYTES))
        rc = commit(m);
    if (rc < 0)
        return rc;
    arena_reset(&m->arena);
    a.b = m->batch;
    a.snap = &m->batch->snap;
    rc = write_row(m, &a, e, value);
    if (rc == 0)
        rc = dir_time_settle(&a);
    m->last = e->rev;
    m->rows++;
    m->bytes += e->key.len + value.len;
    if (a.snap->state.revision < e->rev.main)
        a.snap->state.revision = e->rev.main;
    return rc == 0 ? usage_sample(a.snap) : rc;
}

int store_import_xattr(struct store_import *m, uint64_t ino, struct slice name, struct slice value)
{
    struct apply a = {.b = m->batch, .snap = &m->batch->snap, .arena = &m->arena};
    int rc;

    if (name.len == 0 || name.len > XATTR_NAME_MAX_BYTES || value.len > XATTR_VALUE_MAX_BYTES)
        return -EUCLEAN;
    rc = xattr_put(&a, ino, name, value);
    m->bytes += value.len;
    return rc == 0 && (++m->rows >= BATCH_ROWS || m->bytes >= BATCH_BYTES) ? commit(m) : rc;
}

int store_import_link(struct store_import *m, const struct export_link *link)
{
    struct apply a = {.b = m->batch, .snap = &m->batch->snap, .arena = &m->arena};
    struct node node;
    int rc;

    if (link->name.len == 0 || link->name.len > KEY_MAX_BYTES)
        return -EUCLEAN;
    arena_reset(&m->arena);
    rc = range_get(a.snap, link->name, &node);
    if (rc == -ENOENT || (rc == 0 && view_ino(&node) != link->ino))
        return 0;
    if (rc == 0 && rev_cmp(node.chain.last, link->modified) == 0) {
        rc = link_add(&a, link->ino, node.create, link->name);
    } else if (rc == 0) {
        usage_key(&a.snap->state.usage, -1, link->name.len, &node);
        node.attrs.has |= ATTR_INO;
        node.attrs.ino = view_derived_ino(node.chain.last);
        usage_key(&a.snap->state.usage, 1, link->name.len, &node);
        rc = apply_node_put(&a, snap_keys(a.snap), link->name, &node);
    }
    return rc == 0 && ++m->rows >= BATCH_ROWS ? commit(m) : rc;
}

int store_import_dir_time(struct store_import *m, const struct export_dir_time *time)
{
    struct apply a = {.b = m->batch, .snap = &m->batch->snap, .arena = &m->arena};
    const struct dir_time noted = {time->time_ns, time->revision};
    struct dir_time t;
    int rc = dir_time_get(a.snap, time->ino, time->implicit, &t);

    if (rc == 0 && t.revision > noted.revision)
        return 0;
    if (rc == -ENOENT && (time->implicit || !snap_cluster_reached(a.snap, VERSION_0_3)))
        return 0; /* what it was there for has gone */
    if (rc == 0 || rc == -ENOENT)
        rc = dir_time_put(&a, time->ino, time->implicit, &noted);
    return rc == 0 && ++m->rows >= BATCH_ROWS ? commit(m) : rc;
}

int store_import_command(struct store_import *m, const struct command *cmd)
{
    struct result result;
    bool fresh;
    int rc;

    arena_reset(&m->arena);
    rc = store_apply(m->batch, 1, 1, m->commands++, cmd, &m->arena, &result, &fresh);
    if (rc == 0 && ++m->rows >= BATCH_ROWS)
        rc = commit(m);
    return rc == 0 && result.status != STATUS_OK ? -EINVAL : rc;
}

int store_import_finish(struct store_import *m, int64_t revision, struct checkpoint_info *ret_info)
{
    struct state *state = &m->batch->snap.state;
    int rc = m->is_compacted ? 0 : begin_history(m);

    if (state->revision < revision)
        state->revision = revision;
    if (rc == 0)
        rc = old_xattrs_begin(&m->batch->snap); /* the imported history has no extended attributes */
    if (rc == 0)
        rc = store_batch_advance(m->batch, 1, 1);
    if (rc == 0)
        rc = commit(m);
    store_batch_abort(m->batch);
    m->batch = NULL;
    return rc == 0 ? checkpoint_write(m->store, ret_info) : rc;
}
