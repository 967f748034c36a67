#include "raft/rescue.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/list.h"
#include "raft/integrity_message.h"
#include "store/checkpoint.h"
#include "store/damage.h"

#define FAILURE_PAUSE_ASKS 5 /* each new request makes the others write a checkpoint */

enum rescue_state { RESCUE_ASKING, RESCUE_FETCHING, RESCUE_CHECKING, RESCUE_DONE };

struct rescue {
    struct rescue_options options;
    struct clock clock;
    struct network network;
    struct workers workers;
    char dir[PATH_MAX - 16], path[PATH_MAX];
    struct damage_record record;
    enum rescue_state state;
    uint64_t peers[NODE_MAX_MEMBERS]; /* that are connected and know the request */
    size_t n_peers;
    uint64_t request, patience_ms;
    uint64_t donor;
    struct work work;
    int rc; /* of the work */
};

static uint64_t now_ms(const struct rescue *r)
{
    return r->clock.now_ms(r->clock.ctx);
}

static void ask_anew(struct rescue *r, uint64_t pause_ms)
{
    if (r->state == RESCUE_FETCHING)
        r->network.fetch_end(r->network.ctx);
    unlink(r->path);
    r->state = RESCUE_ASKING;
    r->request = r->clock.random(r->clock.ctx);
    r->patience_ms = now_ms(r) + RESCUE_PATIENCE_MS;
    r->clock.set_timer(r->clock.ctx, now_ms(r) + pause_ms);
}

int rescue_open(const struct rescue_options *options, const struct clock *clock, const struct network *network,
                const struct workers *workers, struct rescue **ret_rescue)
{
    struct rescue *r;

    if (strlen(options->store_dir) >= sizeof(r->dir))
        return -ENAMETOOLONG;
    r = malloc(sizeof(*r));
    if (r == NULL)
        return -ENOMEM;
    *r = (struct rescue){.options = *options, .clock = *clock, .network = *network, .workers = *workers};
    snprintf(r->dir, sizeof(r->dir), "%s", options->store_dir);
    snprintf(r->path, sizeof(r->path), "%s/incoming", r->dir);
    damage_read(r->dir, &r->record);
    ask_anew(r, 0);
    *ret_rescue = r;
    return 0;
}

void rescue_close(struct rescue *r)
{
    if (r != NULL && r->state == RESCUE_FETCHING)
        r->network.fetch_end(r->network.ctx);
    free(r);
}

static void finish(struct rescue *r)
{
    r->state = RESCUE_DONE;
    r->options.done(r->options.ctx);
}

/* ---- asking ---- */

static void ask(struct rescue *r, uint64_t peer)
{
    const struct peer_checkpoint_wanted m = {r->request, r->record.least_index};
    struct bytes frame;

    bytes_init(&frame);
    peer_checkpoint_wanted_encode(&m, &frame);
    if (bytes_status(&frame) == 0)
        r->network.send(r->network.ctx, peer, PEER_CHECKPOINT_WANTED, bytes_slice(&frame));
    bytes_fini(&frame);
}

/* All members may be waiting for each other. One that a majority has contradicted knows that others have better data. */
static void lose_patience(struct rescue *r)
{
    r->patience_ms = now_ms(r) + RESCUE_PATIENCE_MS;
    if (r->options.logger != NULL)
        log_warn(r->options.logger,
                 "no other member has sent a checkpoint: the repair needs a running member of version 0.4 or later that has "
                 "applied log entry %" PRIu64 ". If there is none, restore a backup", r->record.least_index);
    if (r->record.last.kind == DAMAGE_RESULTS)
        return;
    r->record.step = DAMAGE_REBUILD;
    if (damage_write(r->dir, &r->record) == 0)
        finish(r);
}

void rescue_timer(struct rescue *r)
{
    if (r->state != RESCUE_ASKING)
        return;
    r->clock.set_timer(r->clock.ctx, now_ms(r) + r->options.ask_ms);
    for (size_t i = 0; i < r->n_peers; i++)
        ask(r, r->peers[i]);
    if (now_ms(r) >= r->patience_ms)
        lose_patience(r);
}

void rescue_peer_disconnected(struct rescue *r, uint64_t peer)
{
    for (size_t i = 0; i < r->n_peers; i++)
        if (r->peers[i] == peer)
            r->peers[i--] = r->peers[--r->n_peers];
    if (r->state == RESCUE_FETCHING && peer == r->donor)
        ask_anew(r, r->options.ask_ms);
}

void rescue_peer_connected(struct rescue *r, uint64_t peer, uint32_t version)
{
    for (size_t i = 0; i < r->n_peers; i++)
        if (r->peers[i] == peer)
            return;
    if (version < VERSION_0_4 || r->n_peers == NODE_MAX_MEMBERS)
        return;
    r->peers[r->n_peers++] = peer;
    if (r->state == RESCUE_ASKING)
        ask(r, peer);
}

/* ---- fetching ---- */

int rescue_receive(struct rescue *r, uint64_t from, uint8_t type, struct slice payload)
{
    struct peer_checkpoint_made m;
    int rc;

    if (type != PEER_CHECKPOINT_MADE)
        return 0;
    rc = peer_checkpoint_made_decode(payload, &m);
    if (rc < 0 || r->state != RESCUE_ASKING || m.request != r->request)
        return rc;
    r->state = RESCUE_FETCHING;
    r->donor = from;
    if (r->options.logger != NULL)
        log_info(r->options.logger, "fetching the checkpoint at log entry %" PRIu64 " from member %016" PRIx64 ": %" PRIu64
                 " bytes", m.index, from, m.bytes);
    r->network.fetch(r->network.ctx, &(struct fetch){from, m.index, m.bytes, m.crc, r->path});
    return 0;
}

/* With a checkpoint from before least_index the log would begin anew, and forget entries that it has acknowledged. */
static void check_run(struct work *w)
{
    struct rescue *r = LIST_ITEM(w, struct rescue, work);
    struct damage_record record = r->record;
    struct checkpoint_info info;

    r->rc = checkpoint_verify_rows(r->path, &info);
    if (r->rc == 0 && (info.cluster_id != r->options.data_id || info.applied_index < record.least_index))
        r->rc = -EUCLEAN;
    if (r->rc == 0)
        r->rc = checkpoint_remove_all(r->dir);
    if (r->rc == 0)
        r->rc = checkpoint_adopt(r->dir, r->path, &info);
    record.step = DAMAGE_REBUILD;
    if (r->rc == 0)
        r->rc = damage_write(r->dir, &record);
}

static void fail(struct rescue *r, int error)
{
    if (r->options.logger != NULL)
        log_warn(r->options.logger, "cannot use the checkpoint of member %016" PRIx64 ": %s; asking for another one", r->donor,
                 error == -EUCLEAN ? "it is damaged" : strerror(-error));
    ask_anew(r, FAILURE_PAUSE_ASKS * r->options.ask_ms);
}

static void check_done(struct work *w)
{
    struct rescue *r = LIST_ITEM(w, struct rescue, work);

    if (r->rc < 0)
        fail(r, r->rc);
    else
        finish(r);
}

void rescue_fetched(struct rescue *r, int error)
{
    if (r->state != RESCUE_FETCHING)
        return;
    if (error < 0) {
        fail(r, error);
        return;
    }
    r->network.fetch_end(r->network.ctx);
    r->state = RESCUE_CHECKING;
    r->work.run = check_run;
    r->work.done = check_done;
    r->workers.submit(r->workers.ctx, WORK_CHECKPOINT, &r->work);
}
