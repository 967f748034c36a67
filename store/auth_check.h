/* auth_check.h - inside store/: whether a command may be applied on behalf of who asked for it.
 *
 * Process: the node.  Thread: the batch's.
 * Errors:  negative errno; a refusal is a status.
 * Memory:  takes from the command's arena.
 * Units:   revisions of users and roles. */
#ifndef STORE_AUTH_CHECK_H
#define STORE_AUTH_CHECK_H

#include "store/apply.h"

int apply_check_caller(struct apply *a, uint16_t *ret_status);
/* auth.c: the commands that change users, roles and permissions. */
int apply_auth(struct apply *a, struct result *result);
/* Removes the secret that signs simple tokens. No such token is valid until the leader has proposed a new secret. */
int auth_drop_secret(struct store_batch *b);

#endif
