/* What API servers report every two seconds, as long as they are connected: for quorumctl status and the log. */
#include <errno.h>
#include <string.h>

#include "base/monotonic.h"
#include "daemon/socket_impl.h"

#define REPORT_GAP_MS 4000 /* at most, of a server that runs */

int socket_take_api(struct socket_conn *c, struct slice payload)
{
    if (payload.len > SOCKET_API_MAX_BYTES)
        return -EBADMSG;
    for (size_t i = 0; i < payload.len; i++)
        if (payload.data[i] < ' ' || payload.data[i] > '~')
            return -EBADMSG;
    if (payload.len > 0)
        memcpy(c->api_budgets, payload.data, payload.len);
    c->api_budgets[payload.len] = '\0';
    c->api_ms = monotonic_ms();
    return 0;
}

const char *socket_api_budgets(const struct socket_server *s)
{
    LIST_FOREACH(it, &s->conns) {
        const struct socket_conn *c = LIST_ITEM(it, struct socket_conn, link);

        if (c->api_budgets[0] != '\0')
            return c->api_budgets;
    }
    return "";
}

uint64_t socket_server_api_silent_ms(const struct socket_server *s)
{
    const uint64_t now_ms = monotonic_ms();

    LIST_FOREACH(it, &s->conns) {
        const struct socket_conn *c = LIST_ITEM(it, struct socket_conn, link);

        if (c->api_ms != 0 && now_ms - c->api_ms >= REPORT_GAP_MS + SOCKET_STALL_MS)
            return now_ms - c->api_ms;
    }
    return 0;
}
