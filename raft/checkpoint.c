/* checkpoint.c - when a checkpoint is written, and what may be forgotten then.
 *
 * The order that matters: the file is durable under its name before checkpoints_made() trims the log, and the log never
 * gives up an entry behind the index of the older checkpoint that is kept. A node that loses its environment begins from the
 * newest that is whole and has every later entry: one damaged file costs nothing. Where a checkpoint cannot be written the
 * log is not trimmed: it grows, which costs space alone. */
#include "raft/checkpoint.h"

#include <errno.h>
#include <stdlib.h>

#include "store/scrub.h"

int checkpoints_init(struct node *n)
{
    struct checkpoints *c = calloc(1, sizeof *c);

    if (c == NULL)
        return -ENOMEM;
    c->node = n;
    arena_init(&c->arena);
    list_init(&c->waiting);
    list_init(&c->running);
    n->checkpoints = c;
    return 0;
}

void checkpoints_fini(struct node *n)
{
    struct checkpoints *c = n->checkpoints;

    if (c == NULL)
        return;
    store_close(c->next);
    store_close(c->old);
    apply_job_free(c->job);
    arena_fini(&c->arena);
    free(c);
    n->checkpoints = NULL;
}

int checkpoints_start(struct node *n)
{
    struct checkpoints *c = n->checkpoints;
    struct checkpoint_info infos[CHECKPOINT_KEEP];
    size_t count = 0;
    int rc = checkpoint_list(n->store_dir, infos, CHECKPOINT_KEEP, &count, NULL);

    if (rc == 0 && count > 0 && infos[0].applied_index <= n->applied_index) {
        c->index = infos[0].applied_index;
        c->bytes = infos[0].image_bytes;
        c->older_bytes = count > 1 ? infos[1].image_bytes : 0;
    }
    c->log_bytes = log_bytes_behind(n->log, c->index);
    c->log_entries = log_last_index(n->log) - c->index;
    pack_later(n);
    return rc;
}

bool checkpoints_busy(const struct node *n)
{
    return n->checkpoints->phase != CP_IDLE;
}

void checkpoints_applied(struct node *n, uint64_t entries, uint64_t bytes)
{
    n->checkpoints->log_entries += entries;
    n->checkpoints->log_bytes += bytes + entries * 32; /* a record's head */
}

static bool is_checking(const struct checkpoints *c)
{
    return c->phase == CP_SCRUBBING || c->phase == CP_VERIFYING;
}

void checkpoints_status(const struct node *n, struct node_checkpoint_status *ret_status)
{
    const struct checkpoints *c = n->checkpoints;

    *ret_status = (struct node_checkpoint_status){
        .index = c->index,
        .bytes = c->bytes,
        .log_bytes = c->log_bytes,
        .made = c->made,
        .failed = c->failed,
        .error = c->error,
        .running = c->phase != CP_IDLE && !is_checking(c),
    };
}

/* ---- who asks ---- */

void checkpoints_request(struct node *n, struct node_maintain *m)
{
    list_push_back(&n->checkpoints->waiting, &m->link);
}

static void end_list(struct list *list, uint16_t status, uint64_t index, const char *path)
{
    struct list ended;

    list_take(list, &ended); /* done() may ask again */
    while (!list_empty(&ended)) {
        struct node_maintain *m = LIST_ITEM(ended.next, struct node_maintain, link);

        list_remove(&m->link);
        m->done(m, status, index, path);
    }
}

void checkpoints_end_running(struct node *n, uint16_t status)
{
    struct checkpoints *c = n->checkpoints;

    end_list(&c->running, status, status == STATUS_OK ? c->info.applied_index : 0,
             status == STATUS_OK ? c->info.path : "");
}

void checkpoints_end_requests(struct node *n, uint16_t status)
{
    if (n->checkpoints == NULL)
        return;
    end_list(&n->checkpoints->running, status, 0, "");
    end_list(&n->checkpoints->waiting, status, 0, "");
}

/* Takes what waits into the one that begins; a defragmentation answers those who wanted a checkpoint alone as well. */
static bool take_requests(struct checkpoints *c, bool *ret_defragment)
{
    size_t n = 0;

    *ret_defragment = false;
    while (!list_empty(&c->waiting)) {
        struct node_maintain *m = LIST_ITEM(c->waiting.next, struct node_maintain, link);

        list_remove(&m->link);
        list_push_back(&c->running, &m->link);
        *ret_defragment |= m->op == NODE_MAINTAIN_DEFRAGMENT;
        n++;
    }
    return n > 0;
}

/* ---- the work ---- */

static void begin(struct node *n, bool defragment);

/* Whether a node that stops writes one more. */
static bool wants_last(const struct node *n)
{
    return (n->applied_index > n->checkpoints->index || n->checkpoints->wanted) && n->repair.record.step != DAMAGE_KEPT;
}

static void write_run(struct work *w)
{
    struct checkpoints *c = LIST_ITEM(w, struct checkpoints, work);

    arena_reset(&c->arena);
    c->membership = slice_make(NULL, 0);
    c->rc = checkpoint_write(c->node->store, &c->info);
    if (c->rc == 0)
        c->rc = checkpoint_membership(c->info.path, &c->arena, &c->membership);
    if (c->rc == 0)
        c->rc = checkpoint_oldest(c->node->store_dir, &c->oldest_index);
}

static void work_done(struct work *w)
{
    struct checkpoints *c = LIST_ITEM(w, struct checkpoints, work);
    struct node *n = c->node;

    c->out = false;
    if (n->failed)
        return;
    if (c->phase == CP_PACKING || is_checking(c)) {
        if (is_checking(c))
            scrubbing_done(n);
        else
            pack_done(n);
        if (c->stopping && wants_last(n))
            begin(n, false); /* node_prepare_stop() had to wait */
    } else if (c->phase != CP_WRITING) {
        swap_step(n);
    } else {
        c->phase = CP_IDLE;
        if (c->rc == 0) {
            checkpoints_made(n);
            checkpoints_end_running(n, STATUS_OK);
        } else {
            checkpoints_failed(n, "cannot write a checkpoint");
        }
    }
    node_work_done(n);
}

void checkpoints_submit(struct node *n, enum checkpoint_phase phase, void (*run)(struct work *w))
{
    struct checkpoints *c = n->checkpoints;

    c->phase = phase;
    c->out = true;
    c->work.run = run;
    c->work.done = work_done;
    n->workers.submit(n->workers.ctx, WORK_CHECKPOINT, &c->work);
}

/* ---- what follows ---- */

uint64_t checkpoints_trim_index(const struct node *n, uint64_t newest, uint64_t older)
{
    const uint64_t keep = n->config.catchup_entries, quarter = n->checkpoints->bytes / 4;
    uint64_t until = newest > keep ? newest - keep : 0, least;

    if (n->config.catchup_bytes != 0) { /* a member that needs more is sent the checkpoint as fast */
        least = log_back(n->log, newest, quarter > n->config.catchup_bytes ? quarter : n->config.catchup_bytes);
        if (least > until)
            until = least;
    }
    if (older < until)
        until = older;
    if (n->trim_hold_index != 0 && n->trim_hold_index < until)
        until = n->trim_hold_index;
    return until;
}

static void trim(struct node *n)
{
    const struct checkpoints *c = n->checkpoints;
    int rc;

    if (members_any_older(n, VERSION_0_2))
        return; /* a member of the first version needs the entries: it takes no file */
    rc = log_trim(n->log, checkpoints_trim_index(n, c->info.applied_index, c->oldest_index));
    if (rc < 0) /* out of memory: the next one does it */
        return;
    n->may_tend = true;
    node_core_ok(n, core_trimmed(n->core, node_now(n), c->info.applied_index, c->info.membership_index, c->membership,
                                 log_first_index(n->log)));
}

void checkpoints_made(struct node *n)
{
    struct checkpoints *c = n->checkpoints;

    if (c->info.applied_index > c->index)
        c->older_bytes = c->bytes;
    c->index = c->info.applied_index;
    if (c->packed_index >= c->index)
        c->packed_index = c->index - 1; /* in place of one as of the same entry */
    c->bytes = c->info.image_bytes;
    c->log_bytes -= c->begun_log_bytes;
    c->log_entries -= c->begun_log_entries;
    c->made++;
    c->wanted = false;
    if (c->error != 0 && n->config.logger != NULL)
        log_info(n->config.logger, "wrote a checkpoint at log entry %llu", (unsigned long long)c->index);
    c->error = 0;
    c->retry_ms = 0;
    pack_later(n);
    trim(n);
}

void checkpoints_failed(struct node *n, const char *what)
{
    struct checkpoints *c = n->checkpoints;
    bool news = c->error != c->rc;
    uint16_t status = c->rc == -ENOSPC ? STATUS_DISK_FULL : c->rc == -ECANCELED ? STATUS_STOPPED : STATUS_CHECKPOINT_FAILED;

    if (c->rc == -EIO) { /* the disk is not to be relied on: what else it has lost nobody knows */
        node_fail(n, c->rc, "%s: disk I/O error", what);
        return;
    }
    if (c->rc == -EBADE) {
        repair_found(n, scrub_checkpoint_damage(n->store));
        c->rc = -EUCLEAN;
    }
    if (n->failed)
        return;
    c->failed++;
    c->error = c->rc;
    c->retry_ms = node_now(n) + CHECKPOINT_RETRY_MS;
    if (news && c->rc != -ECANCELED && n->config.logger != NULL)
        log_error(n->config.logger, "%s: %s; keeping the previous checkpoint, and the log grows until this succeeds",
                  what, strerror(-c->rc));
    checkpoints_end_running(n, status);
}

/* ---- when ---- */

uint64_t checkpoints_limit_bytes(const struct node *n)
{
    return n->config.checkpoint_bytes != 0 ? n->config.checkpoint_bytes : CHECKPOINT_DEFAULT_BYTES;
}

static bool is_due(const struct node *n)
{
    const struct checkpoints *c = n->checkpoints;

    if (node_now(n) < c->retry_ms || n->repair.record.step == DAMAGE_KEPT)
        return false;
    if (c->wanted || n->applied_index <= c->index)
        return c->wanted;
    if (n->config.checkpoint_entries != 0 && c->log_entries > n->config.checkpoint_entries)
        return true;
    return c->log_bytes > checkpoints_limit_bytes(n) && c->log_bytes > c->bytes;
}

uint64_t checkpoints_retry_ms(const struct node *n)
{
    const struct checkpoints *c = n->checkpoints;

    uint64_t now = node_now(n), at = UINT64_MAX;

    if (c->phase != CP_IDLE)
        return at;
    if (c->retry_ms > now)
        at = c->retry_ms;
    return c->pack_ms > now && c->pack_ms < at ? c->pack_ms : at;
}

static void begin(struct node *n, bool defragment)
{
    struct checkpoints *c = n->checkpoints;

    c->begun_log_bytes = c->log_bytes;
    c->begun_log_entries = c->log_entries;
    if (defragment)
        defragment_begun(n);
    if (defragment)
        swap_begin(n);
    else
        checkpoints_submit(n, CP_WRITING, write_run);
}

void checkpoints_pump(struct node *n)
{
    struct checkpoints *c = n->checkpoints;
    bool defragment;

    if (c->phase == CP_PACKING || c->phase == CP_VERIFYING)
        pack_yield(n, is_due(n));
    if (c->out || snapshots_busy(n))
        return;
    if (c->phase != CP_IDLE) {
        swap_step(n); /* it waits for applies to come to rest */
        return;
    }
    if (c->stopping)
        end_list(&c->waiting, STATUS_STOPPED, 0, "");
    else if (take_requests(c, &defragment) || is_due(n))
        begin(n, defragment);
    else if (defragment_is_due(n))
        begin(n, true);
    else if (pack_pump(n))
        begin(n, false);
}

void node_prepare_stop(struct node *n)
{
    struct checkpoints *c = n->checkpoints;

    if (n->failed || !n->started || c->stopping)
        return;
    if (c->phase == CP_IDLE && wants_last(n))
        begin(n, false);
    c->stopping = true;
    pack_yield(n, true);
}

void node_checkpoint_cancel(struct node *n)
{
    checkpoint_cancel(n->store);
    atomic_store_explicit(&n->checkpoints->pack_canceled, true, memory_order_relaxed);
}
