/* scrub.c - when the node reads its own files to find damage.
 *
 * The first pass over the store begins before the node serves, and goes on at full speed. Later passes are limited to a rate,
 * with a rest between them. A slice is read by the checkpoints' worker, so applying never waits for it; it begins and ends on
 * the loop, between two batches. After a pass, and once an hour at most, the checkpoint files are read as well. */
#include "raft/checkpoint.h"

#include <errno.h>

#include "store/scrub.h"

#define SLICES_A_SECOND 4
#define START_SLICE_BYTES 65536 /* small, because the disk may be cold and slow */
#define HURRIED_PAUSE_MS 1      /* lets a checkpoint that waits have the worker */
#define ERROR_PAUSE_MS 1000

static void note_pass(struct node *n)
{
    struct scrubbing *s = &n->scrubbing;

    s->passes++;
    s->hurried = false;
    s->next_ms = node_now(n) + n->config.scrub_rest_ms;
    s->files_due = node_now(n) >= s->files_ms;
    repair_not_needed(n);
}

int scrubbing_start(struct node *n, char *text, size_t text_size)
{
    const uint64_t until_ms = node_now(n) + SCRUB_START_MS;
    struct scrub_progress progress = {0};
    struct damage found;
    int rc = 0;

    n->scrubbing.hurried = true;
    if (n->config.scrub_bytes_per_s == 0 || store_origin(n->store) != STORE_KEPT)
        return 0;
    while (rc == 0 && !progress.pass_ended && node_now(n) < until_ms) {
        rc = scrub_begin(n->store);
        if (rc != 0)
            break;
        scrub_read(n->store, START_SLICE_BYTES);
        rc = scrub_end(n->store, &progress, &found);
        if (rc == -EUCLEAN)
            return repair_at_start(n, &found, false, text, text_size);
    }
    n->scrubbing.again = rc < 0; /* the error is logged if it occurs again */
    if (rc == 0 && progress.pass_ended)
        note_pass(n);
    return 0;
}

/* ---- in the worker ---- */

static void slice_run(struct work *w)
{
    const struct node *n = LIST_ITEM(w, struct checkpoints, work)->node;

    scrub_read(n->store, n->config.scrub_bytes_per_s / SLICES_A_SECOND);
}

static void files_run(struct work *w)
{
    struct checkpoints *c = LIST_ITEM(w, struct checkpoints, work);

    c->rc = checkpoint_remove_damaged(c->node->store_dir, &c->pack_canceled);
}

/* ---- on the loop ---- */

void scrubbing_done(struct node *n)
{
    struct checkpoints *c = n->checkpoints;

    if (c->phase == CP_SCRUBBING) {
        n->scrubbing.slice_read = true;
    } else if (c->rc != -ECANCELED) {
        n->scrubbing.files_ms = node_now(n) + SCRUB_FILES_MS;
        c->wanted |= c->rc > 0;
        if (c->rc > 0 && n->config.logger != NULL)
            log_warn(n->config.logger, "a checkpoint in %s is damaged: replacing it with a new one. Check the disk",
                     n->store_dir);
    }
    c->phase = CP_IDLE;
}

void scrubbing_hurry(struct node *n)
{
    n->scrubbing.again = true;
    n->scrubbing.next_ms = 0;
}

static void note_error(struct node *n, int rc)
{
    if (rc != n->scrubbing.error && n->config.logger != NULL)
        log_warn(n->config.logger, "cannot check the key-value store for damage: %s", strerror(-rc));
    n->scrubbing.error = rc;
    n->scrubbing.next_ms = node_now(n) + ERROR_PAUSE_MS;
}

static void end_slice(struct node *n)
{
    struct scrubbing *s = &n->scrubbing;
    struct scrub_progress progress;
    struct damage found;
    int rc = scrub_end(n->store, &progress, &found);

    s->slice_read = false;
    s->next_ms = node_now(n) + HURRIED_PAUSE_MS + (s->hurried ? 0 : progress.bytes * 1000 / n->config.scrub_bytes_per_s);
    if (rc == -EUCLEAN)
        repair_found(n, &found);
    else if (rc < 0)
        note_error(n, rc);
    else if (progress.pass_ended && !s->again)
        note_pass(n);
}

static void begin_slice(struct node *n)
{
    struct scrubbing *s = &n->scrubbing;
    int rc;

    if (s->recount)
        scrub_forget_sums(n->store);
    s->recount = false;
    if (s->again) {
        scrub_rewind(n->store);
        s->again = false;
        s->hurried = true;
    }
    rc = scrub_begin(n->store);
    if (rc < 0)
        note_error(n, rc);
    else
        checkpoints_submit(n, CP_SCRUBBING, slice_run);
}

/* Damage that is known and cannot be repaired need not be found again. */
static bool may_begin(const struct node *n)
{
    const struct checkpoints *c = n->checkpoints;

    return n->config.scrub_bytes_per_s != 0 && !n->failed && !n->apply_out && c->phase == CP_IDLE && !c->stopping &&
           !snapshots_busy(n) && (n->repair.record.step != DAMAGE_KEPT || n->scrubbing.hurried);
}

void scrubbing_pump(struct node *n)
{
    struct scrubbing *s = &n->scrubbing;

    if (s->slice_read && !n->apply_out && !n->failed)
        end_slice(n);
    if (!may_begin(n))
        return;
    if (s->files_due) {
        s->files_due = false;
        atomic_store_explicit(&n->checkpoints->pack_canceled, false, memory_order_relaxed);
        checkpoints_submit(n, CP_VERIFYING, files_run);
    } else if (node_now(n) >= s->next_ms) {
        begin_slice(n);
    }
}

uint64_t scrubbing_timeout_ms(const struct node *n)
{
    return may_begin(n) ? n->scrubbing.next_ms : UINT64_MAX;
}
