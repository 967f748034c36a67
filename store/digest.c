#include "store/digest.h"

#include "base/crc32c.h"
#include "store/batch.h"

/* Each step is a bijection of the digest, so a difference never disappears again by itself. */
static void mix(struct snap *p, const uint64_t *words, size_t count)
{
    uint64_t digest = p->state.digest;

    if (!snap_cluster_reached(p, VERSION_0_4))
        return;
    for (size_t i = 0; i < count; i++) {
        digest = (digest ^ words[i]) * 0x9e3779b97f4a7c15u;
        digest ^= digest >> 32;
    }
    p->state.digest = digest;
}

void digest_event(struct snap *p, const struct event *e)
{
    const uint64_t words[] = {
        e->kind, crc32c(0, e->key.data, e->key.len), (uint64_t)e->create.main, (uint64_t)e->version, (uint64_t)e->lease,
        e->value_len,
    };

    mix(p, words, sizeof(words) / sizeof(words[0]));
}

void digest_result(struct snap *p, uint64_t index, const struct result *result)
{
    const bool is_txn = result->kind == COMMAND_TXN || result->kind == COMMAND_FILE_TXN;
    const uint64_t words[] = {
        index, result->status, (uint64_t)result->revision, is_txn && result->txn.succeeded, p->state.lock_serial,
    };

    mix(p, words, sizeof(words) / sizeof(words[0]));
}

uint64_t store_batch_digest(const struct store_batch *b)
{
    return b->snap.state.digest;
}

uint64_t store_read_digest(const struct store_read *r)
{
    return r->snap.state.digest;
}
