/* node.h - the node of one machine, as the real client sees it through its socket, and the faults of that node.
 *
 * Process: one for each seed.
 * Thread:  a node is a task; its functions may be called from any task.
 * Errors:  fail().
 * Memory:  a node lives as long as the process.
 * Units:   microseconds of virtual time. */
#ifndef TESTS_FSSIM_NODE_H
#define TESTS_FSSIM_NODE_H

#include <sys/types.h>

#include "base/slice.h"
#include "tests/fssim/world.h"

struct node;

/* Percentages of the requests that meet a fault. */
struct node_faults {
    unsigned refused;    /* with "too many requests" */
    unsigned unknown;    /* answered with "leader changed", whether committed or not, so that the client repeats them */
    unsigned unanswered; /* committed or not, and answered only with "timeout", seconds later */
    unsigned too_large;  /* refused by the quota, if they carry content */
};

struct node *node_start(struct machine *machine);
void node_wake(struct node *n);
void node_set_faults(struct node *n, struct node_faults faults);
/* The node's process stands still. */
void node_pause(struct node *n, uint64_t until_us);
/* The node proposes, but it receives the log late. */
void node_lag(struct node *n, uint64_t until_us);
/* The node reaches no other member. After an election timeout it says that there is no leader. */
void node_cut_off(struct node *n, uint64_t until_us);

/* The client's end of the socket. */
void node_connect(struct node *n);
void node_disconnect(struct node *n);
ssize_t node_send(struct node *n, struct slice bytes);
ssize_t node_receive(struct node *n, void *buffer, size_t size);
bool node_is_readable(const struct node *n);

#endif
