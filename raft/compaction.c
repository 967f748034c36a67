/* compaction.c - removes what a compaction left behind, in slices between the jobs of apply.c.
 *
 *  IDLE      no slice is prepared
 *  READING   a worker of its own reads the pages of the next slice in a snapshot. Entries are applied meanwhile, so no client
 *            waits for these reads. It ends at the limits of rows, bytes and time, and that decides the size of the slice
 *  READ      the slice waits for the end of the pause and of the apply job that is out
 *  REMOVING  the apply worker removes these rows in one transaction, which counts as an apply that is out. It stops early if
 *            that takes long, for example because the pages have been evicted again
 *
 * What a compaction took stays for a while, so that a watch which follows the log misses nothing when the compaction comes close
 * behind the newest revision, or when this member catches up with both at once. One compaction waits at a time, and the last one
 * of those that came meanwhile is the next: so each waits for one hold or two, however many there are. */
#include "raft/node_state.h"

#include <errno.h>

#include "store/writer.h"

void removal_compacted(struct node *n, int64_t revision, bool physical)
{
    n->removal.compacted = revision;
    n->removal.hurry |= physical;
}

int64_t removal_keep(const struct node *n)
{
    return n->store_short ? INT64_MAX : n->removal.free + 1;
}

static void hold(struct node *n, uint64_t now)
{
    const uint64_t hold_ms = n->removal.hurry ? NODE_REMOVAL_HOLD_PHYSICAL_MS : NODE_REMOVAL_HOLD_MS;

    if (n->removal.held != 0 && n->removal.free_ms > now + hold_ms)
        n->removal.free_ms = now + hold_ms;
    if (n->removal.held != 0 && now >= n->removal.free_ms) {
        n->removal.free = n->removal.held;
        n->removal.held = 0;
        n->removal.more = true;
        n->removal.hurry &= n->removal.free < n->removal.compacted;
    }
    if (n->removal.held == 0 && n->removal.free < n->removal.compacted) {
        n->removal.held = n->removal.compacted;
        n->removal.free_ms = now + hold_ms;
    }
}

static size_t rows_limit(const struct node *n)
{
    return n->config.removal_rows != 0 ? n->config.removal_rows : NODE_REMOVAL_ROWS;
}

/* ---- in the workers ---- */

static void read_run(struct work *w)
{
    struct node *n = LIST_ITEM(w, struct node, removal.work);
    const uint64_t until_ms = node_now(n) + NODE_REMOVAL_READ_MS;
    struct store_compact_ahead ahead = {.rows = 0};
    struct store_read *r = NULL;
    int rc = store_read_begin(n->removal.store, &r);

    if (rc == 0) {
        do
            rc = store_compact_read_ahead(r, n->removal.keep, &ahead);
        while (rc == 1 && ahead.rows < rows_limit(n) && ahead.bytes < NODE_REMOVAL_BYTES && node_now(n) < until_ms);
    }
    store_read_end(r);
    n->removal.rows = ahead.rows + (rc != 1); /* with one step more the slice finds the end, or reports the error */
}

static void removal_run(struct work *w)
{
    struct node *n = LIST_ITEM(w, struct node, removal.work);
    const uint64_t until_ms = node_now(n) + NODE_REMOVAL_MS;
    struct store_batch *b = NULL;
    size_t rows = 0;
    int rc = store_batch_begin(n->removal.store, &b);

    if (rc == 0) {
        store_batch_keep(b, n->removal.keep);
        do
            rc = store_batch_compact(b, 1, &n->removal.left);
        while (rc == 0 && n->removal.left && ++rows < n->removal.rows && node_now(n) < until_ms);
    }
    if (rc == 0)
        rc = store_batch_commit(b);
    else
        store_batch_abort(b);
    n->removal.rc = rc == 0 ? store_is_short(n->removal.store, &n->removal.is_short) : rc;
}

/* ---- on the loop ---- */

static void read_done(struct work *w)
{
    struct node *n = LIST_ITEM(w, struct node, removal.work);

    n->removal.phase = REMOVAL_READ;
    if (!n->failed)
        node_work_done(n);
}

static void removal_done(struct work *w)
{
    struct node *n = LIST_ITEM(w, struct node, removal.work);
    const int rc = n->removal.rc;

    n->apply_out = false;
    n->removal.phase = REMOVAL_IDLE;
    n->removal.at_ms = node_now(n) + (n->config.removal_pause_ms != 0 ? n->config.removal_pause_ms : NODE_REMOVAL_PAUSE_MS);
    n->removal.more = rc < 0 || n->removal.left;
    if (n->failed)
        return;
    if (rc == -ENOSPC || rc == -EFBIG)
        node_disk_full(n, rc == -ENOSPC ? DISK_FULL_FOR_STORE : MAP_FULL_FOR_STORE);
    else if (rc == -EUCLEAN)
        repair_unreadable(n, "compacted rows cannot be removed");
    else if (rc < 0)
        node_fail(n, rc, "cannot remove compacted rows from the store: %s", strerror(-rc));
    else
        n->store_short = n->removal.is_short;
    if (rc == 0 && n->removal.lacked_room)
        node_disk_room(n, DISK_FULL_FOR_STORE | MAP_FULL_FOR_STORE);
    n->removal.lacked_room = rc < 0;
    node_work_done(n);
}

/* The pause is left out when clients write faster than slices with pauses could remove. */
static bool is_due(const struct node *n, uint64_t now)
{
    return now >= n->removal.at_ms || (uint64_t)(n->revision - n->removal.revision) >= rows_limit(n);
}

void removal_pump(struct node *n)
{
    uint64_t now = node_now(n);

    if (!n->apply_out) /* its end says whether more is left */
        hold(n, now);
    if (n->removal.phase == REMOVAL_READ && n->apply_held) /* the rows were read in a store that is being replaced */
        n->removal.phase = REMOVAL_IDLE;
    if (n->apply_held || n->failed || !n->removal.more || now < n->disk_full_ms)
        return;
    if (n->removal.phase == REMOVAL_IDLE) {
        n->removal.phase = REMOVAL_READING;
        n->removal.work = (struct work){.run = read_run, .done = read_done};
    } else if (n->removal.phase == REMOVAL_READ && !n->apply_out && is_due(n, now)) {
        n->removal.phase = REMOVAL_REMOVING;
        n->removal.work = (struct work){.run = removal_run, .done = removal_done};
        n->removal.revision = n->revision;
        n->apply_out = true;
    } else {
        return;
    }
    n->removal.store = n->store;
    n->removal.keep = removal_keep(n);
    n->workers.submit(n->workers.ctx, n->removal.phase == REMOVAL_READING ? WORK_READ_AHEAD : WORK_APPLY, &n->removal.work);
}

uint64_t removal_timeout_ms(const struct node *n)
{
    uint64_t at = n->removal.held != 0 ? n->removal.free_ms : UINT64_MAX;

    if (n->apply_out || n->apply_held) /* the worker's while it is out */
        return UINT64_MAX;
    if (n->removal.more && n->removal.phase != REMOVAL_READING && n->removal.at_ms < at)
        at = n->removal.at_ms;
    return at > n->disk_full_ms ? at : n->disk_full_ms;
}
