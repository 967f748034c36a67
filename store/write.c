/* write.c - rows of keys and directories as a command changes them: the row of what is there now, the row of the log, the key's
 * history, the counts. */
#include <errno.h>

#include "store/apply.h"
#include "store/digest.h"
#include "store/dir_time.h"
#include "store/lease.h"
#include "store/link.h"
#include "store/usage.h"
#include "store/xattr.h"

/* The history to go on from when the key has no live row. A tombstone below the compacted revision counts as
 * absent, whether this node has removed it yet or not: nodes must not differ by timing. */
static int dead_chain(struct apply *a, struct slice key, struct chain *ret_chain)
{
    struct tree gone = snap_gone(a->snap);
    struct slice row;
    int rc = tree_get(&gone, key, &row);

    *ret_chain = (struct chain){0};
    if (rc == -ENOENT)
        return 0;
    if (rc == 0)
        rc = gone_row_decode(row, ret_chain);
    if (rc < 0)
        return rc;
    if (ret_chain->last.main < a->snap->state.compacted)
        *ret_chain = (struct chain){0};
    return tree_del(&gone, key);
}

/* Adds a row at rev to a history: what the row links to, and where the history stands then. */
static void extend_chain(struct chain *chain, struct rev rev, struct log_row *row)
{
    uint64_t step = SKIP_STEP;

    row->event.prev = chain->last;
    row->event.rev = rev;
    chain->last = rev;
    chain->depth++;
    for (unsigned i = 0; i < SKIP_LEVELS && chain->depth % step == 0; i++, step *= SKIP_STEP) {
        row->skip[i] = i < chain->n_skip ? chain->skip[i] : (struct rev){0, 0};
        row->n_skip = i + 1;
        chain->skip[i] = rev;
        if (chain->n_skip < i + 1)
            chain->n_skip = i + 1;
    }
}

static void stamp_event(const struct apply *a, enum event_kind kind, uint32_t flags, struct slice key,
                        struct event *e)
{
    e->kind = kind;
    e->flags = flags;
    e->key = key;
    e->time_ns = a->cmd->time_ns;
    e->session = a->cmd->session;
    e->sequence = a->cmd->sequence;
    e->origin = a->cmd->origin;
    if (snap_cluster_reached(a->snap, VERSION_0_3))
        e->via = a->cmd->via;
}

static int append_row(struct apply *a, const struct log_row *row, struct slice value)
{
    const bool own = rev_cmp(row->value_rev, row->event.rev) == 0;
    int rc = eventlog_append(a->snap, row, value, &a->b->scratch);

    usage_log(&a->snap->state.usage, row->event.key.len,
              own || row->event.kept_bytes != 0 ? row->event.value_len - row->event.kept_bytes : 0);
    digest_event(a->snap, &row->event);
    a->next.sub++;
    return rc;
}

int apply_node_put(struct apply *a, struct tree tree, struct slice key, const struct node *n)
{
    bytes_reset(&a->b->scratch);
    node_row_encode(n, &a->b->scratch);
    if (bytes_status(&a->b->scratch) < 0)
        return bytes_status(&a->b->scratch);
    return tree_put(&tree, key, bytes_slice(&a->b->scratch), &a->snap->state.next_layer);
}

/* A name of the node has gone, and link_note() knows. */
static int forget_node(struct apply *a, uint64_t ino)
{
    int rc = link_is_gone(a, ino);

    return rc == 1 ? xattr_forget(a, ino) : rc;
}

/* Another node takes the name of one that goes with that. */
static int forget_replaced(struct apply *a, const struct node *before, const struct node *after)
{
    return a->exchanges || view_ino(before) == view_ino(after) ? 0 : forget_node(a, view_ino(before));
}

/* Older programs read both kinds of rows, but count a short value only if it is inline. */
static uint64_t inline_max_bytes(const struct apply *a)
{
    const bool once = (a->snap->store->flags & STORE_VALUES_ONCE) != 0 && snap_cluster_reached(a->snap, VERSION_0_3);

    return once ? SHARED_VALUE_MIN_BYTES - 1 : INLINE_VALUE_MAX_BYTES;
}

int apply_key_put(struct apply *a, struct slice key, const struct node *prev, const struct change *change)
{
    const bool refers = change->value_rev.main != 0;
    struct node node = {
        .create = prev != NULL ? prev->create : a->next,
        .version = prev != NULL ? prev->version + 1 : 1,
        .lease = change->lease,
        .time_ns = a->cmd->time_ns,
        .attrs = change->attrs,
        .value_len = change->value_len,
        .value_rev = refers ? change->value_rev : a->next,
        .is_inline = change->value_len <= inline_max_bytes(a),
    };
    struct log_row row = {.value_rev = node.value_rev};
    int rc = 0;

    if (prev != NULL)
        node.chain = prev->chain;
    else
        rc = dead_chain(a, key, &node.chain);
    if (rc == 0 && prev == NULL && (change->flags & EVENT_OF_RENAME) == 0)
        rc = dir_time_came(a, key);
    if (rc < 0)
        return rc;
    if (node.is_inline)
        node.value = change->value;
    stamp_event(a, change->kind, change->flags | (prev == NULL ? EVENT_CREATED : 0), key, &row.event);
    row.event.create = node.create;
    row.event.version = node.version;
    row.event.lease = node.lease;
    row.event.attrs = node.attrs;
    row.event.value_len = node.value_len;
    row.event.kept_bytes = change->kept_bytes;
    extend_chain(&node.chain, a->next, &row);
    rc = append_row(a, &row, change->value);
    if (change->was_staged)
        a->snap->state.usage.log_bytes += change->value_len; /* as if the row had it */
    if (prev != NULL)
        usage_key(&a->snap->state.usage, -1, key.len, prev);
    usage_key(&a->snap->state.usage, 1, key.len, &node);
    if (rc == 0)
        rc = lease_note(a, key, prev, &node);
    if (rc == 0)
        rc = link_note(a, key, prev, &node);
    if (rc == 0 && prev != NULL)
        rc = forget_replaced(a, prev, &node);
    return rc == 0 ? apply_node_put(a, snap_keys(a->snap), key, &node) : rc;
}

int apply_key_delete(struct apply *a, struct slice key, const struct node *prev, uint32_t flags)
{
    struct tree keys = snap_keys(a->snap), gone = snap_gone(a->snap);
    struct chain chain = prev->chain;
    struct log_row row = {.value_rev = a->next};
    int rc;

    stamp_event(a, EVENT_DELETE, flags, key, &row.event);
    row.event.create = prev->create;
    extend_chain(&chain, a->next, &row);
    rc = append_row(a, &row, slice_make(NULL, 0));
    usage_key(&a->snap->state.usage, -1, key.len, prev);
    if (rc == 0)
        rc = lease_note(a, key, prev, NULL);
    if (rc == 0)
        rc = link_note(a, key, prev, NULL);
    if (rc == 0 && (flags & EVENT_OF_RENAME) == 0)
        rc = forget_node(a, view_ino(prev));
    if (rc == 0)
        rc = dir_time_gone(a, key, NULL, (flags & EVENT_OF_RENAME) != 0);
    if (rc == 0)
        rc = tree_del(&keys, key);
    if (rc < 0)
        return rc;
    bytes_reset(&a->b->scratch);
    gone_row_encode(&chain, &a->b->scratch);
    if (bytes_status(&a->b->scratch) < 0)
        return bytes_status(&a->b->scratch);
    return tree_put(&gone, key, bytes_slice(&a->b->scratch), &a->snap->state.next_layer);
}

/* A directory's history is the chain of its rows while it exists; it has no versions to read. */
static struct log_row dir_row(struct apply *a, enum event_kind kind, uint32_t flags, struct slice path,
                              const struct node *prev)
{
    struct log_row row = {.value_rev = a->next};

    stamp_event(a, kind, flags, path, &row.event);
    row.event.rev = a->next;
    if (prev != NULL)
        row.event.prev = prev->chain.last;
    row.event.create = prev != NULL ? prev->create : a->next;
    return row;
}

int apply_dir_put(struct apply *a, struct slice path, const struct node *prev, const struct attrs *attrs,
                  uint32_t flags)
{
    struct log_row row = dir_row(a, EVENT_DIR_PUT, flags, path, prev);
    struct node node = {
        .create = row.event.create,
        .chain.last = a->next,
        .version = prev != NULL ? prev->version + 1 : 1,
        .time_ns = a->cmd->time_ns,
        .attrs = *attrs,
        .value_rev = a->next,
    };
    int rc;

    row.event.version = node.version;
    row.event.attrs = *attrs;
    if (prev == NULL)
        usage_dir(&a->snap->state.usage, 1, path.len);
    rc = append_row(a, &row, slice_make(NULL, 0));
    if (rc == 0 && (flags & (EVENT_CREATED | EVENT_OF_RENAME)) == EVENT_CREATED)
        rc = dir_time_came(a, path);
    if (rc == 0 && prev != NULL)
        rc = forget_replaced(a, prev, &node);
    if (rc == 0 && prev != NULL && !a->exchanges && view_ino(prev) != view_ino(&node))
        rc = dir_time_forget(a, view_ino(prev), false);
    if (rc == 0 && prev == NULL && (flags & (EVENT_CREATED | EVENT_OF_RENAME)) != EVENT_CREATED)
        rc = dir_time_forget(a, view_implicit_ino(path), true); /* somebody's from now on */
    return rc == 0 ? apply_node_put(a, snap_dirs(a->snap), path, &node) : rc;
}

int apply_dir_delete(struct apply *a, struct slice path, const struct node *prev, uint32_t flags)
{
    struct tree dirs = snap_dirs(a->snap);
    struct log_row row = dir_row(a, EVENT_DIR_DELETE, flags, path, prev);
    int rc = append_row(a, &row, slice_make(NULL, 0));

    usage_dir(&a->snap->state.usage, -1, path.len);
    if (rc == 0 && (flags & EVENT_OF_RENAME) == 0)
        rc = xattr_forget(a, view_ino(prev));
    if (rc == 0)
        rc = dir_time_gone(a, path, prev, (flags & EVENT_OF_RENAME) != 0);
    return rc == 0 ? tree_del(&dirs, path) : rc;
}

int apply_rename_header(struct apply *a, struct slice from, struct slice to, uint32_t flags)
{
    struct log_row row = {.value_rev = a->next};

    stamp_event(a, EVENT_RENAME, flags, from, &row.event);
    row.event.rev = a->next;
    row.event.value_len = to.len;
    return append_row(a, &row, to);
}

int apply_append(struct apply *a, struct log_row *row, struct slice key, struct slice value)
{
    stamp_event(a, row->event.kind, row->event.flags, key, &row->event);
    return append_row(a, row, value);
}

int apply_keep_value(struct apply *a, const struct node *prev, struct change *change)
{
    change->value_len = prev->value_len;
    change->value = slice_make(NULL, 0);
    change->value_rev = prev->value_len >= SHARED_VALUE_MIN_BYTES ? prev->value_rev : (struct rev){0, 0};
    if (prev->value_len > inline_max_bytes(a))
        return 0;
    return range_value(a->snap, prev, a->arena, &change->value);
}
