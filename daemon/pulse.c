#include "daemon/pulse.h"

#include <inttypes.h>

#define PULSE_MS 1000

static void tell(const struct pulse *p, const char *what, uint64_t stalled_ms, bool *stalls)
{
    if (stalled_ms >= SOCKET_STALL_MS && !*stalls)
        log_warn(p->logger, "%s has stalled for %" PRIu64 " s", what, stalled_ms / 1000);
    else if (stalled_ms < SOCKET_STALL_MS && *stalls)
        log_info(p->logger, "%s no longer stalls", what);
    *stalls = stalled_ms >= SOCKET_STALL_MS;
}

static void on_timer(uv_timer_t *timer)
{
    struct pulse *p = timer->data;
    struct node_status status;

    atomic_fetch_add(&p->beats, 1);
    node_status(p->node, &status);
    tell(p, "applying changes", status.applying_ms, &p->apply_stalls);
    tell(p, "the API server", socket_server_api_silent_ms(p->server), &p->api_stalls);
}

void pulse_start(struct pulse *p, uv_loop_t *loop, struct node *node, const struct socket_server *server,
                 const struct logger *logger)
{
    p->node = node;
    p->server = server;
    p->logger = logger;
    uv_timer_init(loop, &p->timer);
    p->timer.data = p;
    uv_timer_start(&p->timer, on_timer, PULSE_MS, PULSE_MS);
}

void pulse_close(struct pulse *p)
{
    atomic_store(&p->beats, 0);
    uv_close((uv_handle_t *)&p->timer, NULL);
}
