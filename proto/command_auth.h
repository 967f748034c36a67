/* command_auth.h - the body of commands about users, roles and permissions: AuthChange of proto/quorumfs.proto by hand.
 *
 * Process: any.
 * Thread:  pure functions.
 * Errors:  -EBADMSG for bytes that are no such message.
 * Memory:  decoding borrows.
 * Units:   bytes. */
#ifndef PROTO_COMMAND_AUTH_H
#define PROTO_COMMAND_AUTH_H

#include "base/bytes.h"
#include "store/command.h"

static inline bool is_auth_kind(uint16_t kind)
{
    return kind >= COMMAND_AUTH_ENABLE && kind <= COMMAND_AUTH_SECRET;
}

void body_auth_encode(const struct auth_op *op, struct bytes *out);
int body_auth_decode(struct slice in, struct auth_op *ret_op);
uint16_t command_check_auth(uint16_t kind, const struct auth_op *op);

#endif
