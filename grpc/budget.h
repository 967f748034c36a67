/* budget.h - budgets: how the connections of a server share its memory and its places.
 *
 * Process: quorumfs-grpc; included by grpc.h.
 * Thread:  the loop's.
 * Errors:  a request that a budget has no room for is refused.
 * Memory:  whatever a call holds of a budget goes back when the call ends.
 * Units:   bytes or places, by the budget.
 *
 * A budget has a limit for all connections and a share for each. A connection that asks for more than its share is refused.
 * At the limit the server makes room by shedding, that is closing, another connection: first the one whose stalled calls hold
 * most, and otherwise the heaviest one, if that holds at least twice as much as the connection that asks. A call is stalled when
 * its request is incomplete or its answer is unread, and less than STALL_STEP_BYTES have moved for STALL_SECONDS. Connections are
 * closed at the end of the turn; until then the budget may be overdrawn by an eighth. */
#ifndef GRPC_BUDGET_H
#define GRPC_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct grpc_call;

enum grpc_budget_id {
    GRPC_BUDGET_CONNECTIONS,
    GRPC_BUDGET_CALLS,    /* a place for each open call, and one more for each KiB of its headers */
    GRPC_BUDGET_INPUT,    /* messages that have arrived in part */
    GRPC_BUDGET_REQUESTS, /* the request of each unary call and server stream, until the call is finished */
    GRPC_BUDGET_OUTPUT,   /* answers that are reserved or unread; a body that messages share counts once against the limit */
    GRPC_BUDGET_SERVICES, /* From here on, the services define them. */
    GRPC_BUDGETS = GRPC_BUDGET_SERVICES + 6,
};

struct grpc_budget {
    const char *name; /* for the log and for metrics */
    size_t limit, share;
    bool never_sheds; /* Closing a connection would free nothing, so light connections keep the overdraft. */
};

struct grpc_budget_counters { /* 64-bit counters alone */
    uint64_t used, limit;
    uint64_t refused, shed;
    uint64_t exhausted; /* 1: the limit was reached within the last BUDGET_EXHAUSTED_SECONDS */
};

/* Charges the call with amount more. False: there is no room, and the caller refuses the request. No call ends within it. */
bool grpc_take(struct grpc_call *call, unsigned budget, size_t amount);
/* Gives back that much, at most what the call holds. */
void grpc_give_back(struct grpc_call *call, unsigned budget, size_t amount);

/* Reserves room for an answer before it is built, in place of what the call had reserved. False: the call waits, and its
 * method's drained() comes when the same question would be answered with true. A call that has waited for ANSWER_WAIT_SECONDS
 * ends with "too many requests". */
bool grpc_reserve(struct grpc_call *call, size_t bytes);
/* Whether a stream may queue more output, as far as the server's limit goes. grpc_want_drained() also waits for this.
 * It holds for every method without drained(), which could not be woken. */
bool grpc_has_room(const struct grpc_call *call);
/* Whether an answer may be built that has no reservation. */
bool grpc_output_allowed(const struct grpc_call *call);

#endif
