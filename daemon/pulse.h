/* pulse.h - once a second the node's loop shows that it runs, and logs when applying or the API server stalls.
 *
 * Process: node.
 * Thread:  the loop's; any thread may read `beats`.
 * Errors:  none.
 * Memory:  the caller's; node, server and logger are borrowed until pulse_close().
 * Units:   milliseconds. */
#ifndef DAEMON_PULSE_H
#define DAEMON_PULSE_H

#include <stdatomic.h>

#include "daemon/socket_server.h"

struct pulse {
    atomic_uint_fast64_t beats; /* 0: the loop has not begun, or is ending */
    uv_timer_t timer;
    struct node *node;
    const struct socket_server *server;
    const struct logger *logger;
    bool apply_stalls, api_stalls;
};

void pulse_start(struct pulse *p, uv_loop_t *loop, struct node *node, const struct socket_server *server,
                 const struct logger *logger);
void pulse_close(struct pulse *p);

#endif
