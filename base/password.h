/* password.h - passwords as bcrypt hashes, which are those of etcd.
 *
 * Process: any.
 * Thread:  pure functions; each takes some ten milliseconds of the processor on purpose: not for an event loop.
 * Errors:  negative errno.
 * Memory:  borrows; clears what it copies of a password.
 * Units:   bytes; cost is the logarithm of the rounds. */
#ifndef BASE_PASSWORD_H
#define BASE_PASSWORD_H

#include "base/slice.h"

#define PASSWORD_MAX_BYTES 72 /* bcrypt does not look further */
#define PASSWORD_HASH_BYTES 60
#define PASSWORD_COST_MIN 4
#define PASSWORD_COST_MAX 31
#define PASSWORD_COST_DEFAULT 10

/* "$2a$10$...". -E2BIG: longer than PASSWORD_MAX_BYTES. -EINVAL: a zero byte, where the library would stop to look. */
int password_hash(struct slice password, unsigned cost, char ret_hash[PASSWORD_HASH_BYTES + 1]);
/* Only the first PASSWORD_MAX_BYTES count, as in etcd, whose older versions let users choose longer passwords. */
bool password_matches(struct slice password, struct slice hash);
/* The password in a file or an answer: its first line, without the byte-order mark and the carriage return that editors of
 * other systems add. Where data ends a line ends. */
struct slice password_line(struct slice data);
#define PASSWORD_LINE_BYTES (PASSWORD_MAX_BYTES + 6) /* to read, so that a line that is too long shows */
/* Has the form of a hash. */
bool password_is_hash(struct slice hash);

#endif
