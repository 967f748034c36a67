/* donor.c - writes a checkpoint for a member that repairs itself (rescue.c).
 *
 * Any member can do it, so a repair needs neither a leader nor a quorum. The checkpoint is always a new one, since writing it
 * checks every row, whereas an old file may have been damaged since. */
#include "raft/checkpoint.h"

static void send_answer(struct node *n)
{
    bytes_reset(&n->frame);
    peer_checkpoint_made_encode(&n->donor.answer, &n->frame);
    node_send(n, n->donor.peer, PEER_CHECKPOINT_MADE, &n->frame);
}

static void on_checkpoint(struct node_maintain *m, uint16_t status, uint64_t index, const char *path)
{
    struct node *n = LIST_ITEM(m, struct node, donor.checkpoint);
    const struct checkpoint_info *info = &n->checkpoints->info;
    struct donor *d = &n->donor;

    d->making = false;
    d->next_ms = node_now(n) + (status == STATUS_OK ? n->config.election_ms : CHECKPOINT_RETRY_MS);
    if (status != STATUS_OK || n->failed)
        return;
    d->answer = (struct peer_checkpoint_made){d->answer.request, index, info->bytes, info->crc};
    send_answer(n);
}

int donor_receive(struct node *n, uint64_t from, struct slice payload)
{
    struct donor *d = &n->donor;
    struct peer_checkpoint_wanted m;
    int rc = peer_checkpoint_wanted_decode(payload, &m);

    if (rc < 0 || d->making)
        return rc;
    if (d->peer == from && d->answer.request == m.request && d->answer.index != 0) {
        send_answer(n);
        return 0;
    }
    if (node_now(n) < d->next_ms || n->applied_index == 0 || n->applied_index < m.least_index || agreement_in_doubt(n))
        return 0; /* it asks again */
    *d = (struct donor){
        .checkpoint = {.op = NODE_MAINTAIN_CHECKPOINT, .done = on_checkpoint},
        .peer = from,
        .answer = {.request = m.request},
        .making = true,
    };
    checkpoints_request(n, &d->checkpoint);
    return 0;
}
