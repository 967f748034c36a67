/* budgets.h - the budgets of etcd's services, behind those of the gRPC server. grpc/budget.h has the rules.
 *
 * Process: quorumfs-grpc.  Thread: constants.  Errors: none.  Memory: none.
 * Units:   bytes or places, by the budget. */
#ifndef SIDECAR_BUDGETS_H
#define SIDECAR_BUDGETS_H

#include "grpc/grpc.h"

enum {
    BUDGET_PROPOSALS = GRPC_BUDGET_SERVICES, /* bytes of changes that the node has not answered */
    BUDGET_WATCHES,                          /* bytes */
    BUDGET_LOGINS,                           /* that wait */
    BUDGET_TURNS,                            /* calls of Lock and Campaign that wait */
    BUDGET_BEATS,                            /* unanswered requests of LeaseKeepAlive */
    BUDGET_SNAPSHOTS,
    BUDGETS_END,
};

_Static_assert((int)BUDGETS_END == (int)GRPC_BUDGETS, "the server has a place for each");

#endif
