/* integrity_message.h - what members say to each other to find and repair damage (docs/formats/peer.md, "Integrity").
 *
 * Process: node.
 * Thread:  pure functions.
 * Errors:  as raft/message.h.
 * Memory:  none.
 * Units:   indexes from 1, 0 is "none". */
#ifndef RAFT_INTEGRITY_MESSAGE_H
#define RAFT_INTEGRITY_MESSAGE_H

#include "raft/message.h"

struct digest_at {
    uint64_t index, digest;
};

struct peer_digest {
    struct digest_at applied;   /* the sender's last entry */
    struct digest_at confirmed; /* the last entry at which a majority of the voters had the sender's digest */
};

/* A member without a usable key space asks for a new checkpoint of that entry or a later one. */
struct peer_checkpoint_wanted {
    uint64_t request; /* a random number; a request that is repeated gets the same answer */
    uint64_t least_index;
};

struct peer_checkpoint_made {
    uint64_t request, index, bytes;
    uint32_t crc;
};

void peer_digest_encode(const struct peer_digest *m, struct bytes *out);
void peer_checkpoint_wanted_encode(const struct peer_checkpoint_wanted *m, struct bytes *out);
void peer_checkpoint_made_encode(const struct peer_checkpoint_made *m, struct bytes *out);
int peer_digest_decode(struct slice in, struct peer_digest *ret_m);
int peer_checkpoint_wanted_decode(struct slice in, struct peer_checkpoint_wanted *ret_m);
int peer_checkpoint_made_decode(struct slice in, struct peer_checkpoint_made *ret_m);

#endif
