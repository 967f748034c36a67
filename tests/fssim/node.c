/* Requests reach the leader in the order in which the node got them, as over one connection. A request is answered when the node
 * has applied the log up to the request's index. */
#include "tests/fssim/node.h"

#include <errno.h>

#include "proto/command.h"
#include "tests/fssim/machine.h"

#define ELECTION_MS 500
#define REQUEST_TIMEOUT_US (6 * SECOND)

struct request {
    struct list link;
    uint8_t type;
    uint64_t tag, connection; /* connection 0: nobody gets the answer */
    struct slice payload;
    uint64_t due_us, index;
    bool lease_lives;
};

struct node {
    struct machine *machine;
    struct task *task;
    struct node_faults faults;
    uint64_t connection, n_connections; /* connection 0: none */
    struct bytes from_client, to_client;
    struct list outbound, awaiting; /* struct request: on the way to the leader; waiting for the log */
    struct list unanswered;         /* struct request: copies, which get the status "timeout" when they are due */
    uint64_t applied, next_apply_us; /* next_apply_us 0: not chosen yet */
    int64_t noticed;
    uint64_t latency_us, last_due_us;
    uint64_t lags_until_us, cut_since_us, cut_until_us;
    bool leaderless;
};

static void send_frame(struct node *n, uint8_t type, uint64_t tag, struct bytes *payload)
{
    if (n->connection != 0) {
        socket_frame(&n->to_client, type, tag, bytes_slice(payload));
        task_wake(n->machine->front_end);
    }
    bytes_fini(payload);
}

static int64_t revision_of(const struct node *n)
{
    return cluster_entry(n->applied)->store_revision;
}

/* If status is STATUS_OK, the answer is the result of the request. */
static void answer(struct node *n, struct request *r, uint16_t status)
{
    const struct entry *e = r->type == SOCKET_PROPOSE && status == STATUS_OK ? cluster_entry(r->index) : NULL;
    struct bytes b;

    if (r->connection != n->connection)
        return;
    r->connection = 0;
    bytes_init(&b);
    if (e != NULL)
        socket_proposed_encode(&(struct socket_proposed){e->status, e->revision, 1, e->body}, &b);
    else if (r->type == SOCKET_PROPOSE)
        socket_proposed_encode(&(struct socket_proposed){.status = status, .term = 1}, &b);
    else if (r->type == SOCKET_BARRIER)
        socket_barrier_done_encode(&(struct socket_barrier_done){status, 1, 1, status == STATUS_OK ? revision_of(n) : 0}, &b);
    else if (status == STATUS_OK && r->lease_lives)
        socket_keepalive_done_encode(&(struct socket_keepalive_done){STATUS_OK, n->machine->options.lock_ttl_s}, &b);
    else
        socket_keepalive_done_encode(&(struct socket_keepalive_done){status != STATUS_OK ? status : STATUS_LEASE_NOT_FOUND, 0}, &b);
    send_frame(n, r->type + 1, r->tag, &b);
}

static void welcome(struct node *n, uint64_t tag)
{
    const struct socket_welcome w = {
        .version = SOCKET_VERSION, .cluster_id = 1, .member_id = (uint64_t)n->machine->number + 1, .leader = !n->leaderless,
        .term = 1, .epoch = 1, .revision = revision_of(n), .heartbeat_ms = ELECTION_MS / 10, .election_ms = ELECTION_MS,
        .name = slice_from_str("node"), .store_dir = slice_from_str("/store"),
    };
    struct bytes b;

    bytes_init(&b);
    socket_welcome_encode(&w, &b);
    send_frame(n, SOCKET_WELCOME, tag, &b);
}

static void accept_request(struct node *n, const struct socket_head *head, const uint8_t *payload)
{
    struct request *r = world_alloc(sizeof(*r) + head->payload_bytes);
    const uint64_t due_us = now_us() + random_duration(n->latency_us);
    bool lost = false;

    *r = (struct request){.type = head->type, .tag = head->tag, .connection = n->connection,
                          .payload = slice_make(memcpy(r + 1, payload, head->payload_bytes), head->payload_bytes)};
    if (n->leaderless || chance(n->faults.refused)) {
        answer(n, r, n->leaderless ? STATUS_NO_LEADER : STATUS_TOO_MANY_REQUESTS);
        return;
    }
    if (chance(n->faults.unknown)) {
        answer(n, r, STATUS_LEADER_CHANGED);
        lost = chance(50);
    } else if (chance(n->faults.unanswered)) {
        struct request *copy = memcpy(world_alloc(sizeof(*r)), r, sizeof(*r));

        copy->due_us = now_us() + REQUEST_TIMEOUT_US;
        list_push_back(&n->unanswered, &copy->link);
        r->connection = 0;
        lost = chance(50);
        note("node %d loses %s", n->machine->number, lost ? "a request" : "an answer");
    }
    r->due_us = n->last_due_us = due_us > n->last_due_us ? due_us : n->last_due_us;
    if (!lost)
        list_push_back(&n->outbound, &r->link);
}

static void read_frames(struct node *n)
{
    struct socket_head head;
    struct bytes status;

    for (size_t at = 0; at < n->from_client.len; at += SOCKET_HEAD_BYTES + head.payload_bytes) {
        const struct slice rest = slice_make(n->from_client.data + at, n->from_client.len - at);

        require(socket_head_decode(rest, SOCKET_FRAME_MAX_BYTES, &head) == 1, "the client sent a malformed frame");
        if (head.type == SOCKET_HELLO) {
            welcome(n, head.tag);
        } else if (head.type == SOCKET_STATUS) {
            bytes_init(&status);
            bytes_append(&status, slice_from_str("{}"));
            send_frame(n, SOCKET_STATUS_REPLY, head.tag, &status);
        } else if (head.type == SOCKET_PROPOSE || head.type == SOCKET_BARRIER || head.type == SOCKET_KEEPALIVE) {
            accept_request(n, &head, rest.data + SOCKET_HEAD_BYTES);
        }
    }
    bytes_reset(&n->from_client);
}

static bool carries_content(struct slice encoded)
{
    struct command cmd;
    struct arena arena;
    bool carries;

    arena_init(&arena);
    must(command_decode(encoded, &arena, &cmd));
    carries = cmd.kind >= COMMAND_FILE_WRITE && cmd.kind <= COMMAND_FILE_RENAME && cmd.file.value.len != 0;
    arena_fini(&arena);
    return carries;
}

static void reach_leader(struct node *n, struct request *r)
{
    struct socket_lease lease;

    if (r->type == SOCKET_PROPOSE) {
        const bool too_large = chance(n->faults.too_large) && carries_content(r->payload);

        r->index = cluster_commit(n->machine->number, r->payload, too_large ? STATUS_NO_SPACE : STATUS_OK);
    } else if (r->type == SOCKET_BARRIER) {
        r->index = cluster_last_index();
    } else {
        must(socket_lease_decode(r->payload, &lease));
        r->lease_lives = cluster_keep_alive(lease.id);
    }
    list_remove(&r->link);
    list_push_back(&n->awaiting, &r->link);
}

/* Returns when the next request reaches the leader. */
static uint64_t forward_requests(struct node *n)
{
    while (!list_empty(&n->outbound)) {
        struct request *r = LIST_ITEM(n->outbound.next, struct request, link);

        if (r->due_us > now_us())
            return r->due_us;
        reach_leader(n, r);
    }
    return NEVER;
}

/* Returns when the next request times out. */
static uint64_t time_out_requests(struct node *n)
{
    LIST_FOREACH_SAFE(it, &n->unanswered) {
        struct request *r = LIST_ITEM(it, struct request, link);

        if (r->due_us > now_us())
            return r->due_us;
        list_remove(it);
        answer(n, r, STATUS_TIMEOUT);
    }
    return NEVER;
}

/* Returns when the next entry arrives. */
static uint64_t apply_log(struct node *n)
{
    struct bytes b;

    while (n->applied < cluster_last_index()) {
        if (n->next_apply_us == 0)
            n->next_apply_us = cluster_entry(n->applied + 1)->at_us + random_duration(n->latency_us);
        if (n->next_apply_us < n->lags_until_us)
            n->next_apply_us = n->lags_until_us;
        if (n->next_apply_us > now_us())
            break;
        n->next_apply_us = 0;
        cluster_applied(n->machine->number, ++n->applied);
    }
    LIST_FOREACH_SAFE(it, &n->awaiting) {
        struct request *r = LIST_ITEM(it, struct request, link);

        if (r->index <= n->applied) {
            list_remove(it);
            answer(n, r, STATUS_OK);
        }
    }
    if (revision_of(n) > n->noticed) {
        n->noticed = revision_of(n);
        bytes_init(&b);
        socket_notice_encode(&(struct socket_notice){1, n->noticed}, &b);
        send_frame(n, SOCKET_NOTICE, 0, &b);
    }
    return n->applied < cluster_last_index() ? n->next_apply_us : NEVER;
}

/* Of the requests that were on their way to the lost leader, some arrive after the partition and some never do. */
static void set_leaderless(struct node *n, bool leaderless)
{
    struct bytes b;

    if (n->leaderless == leaderless)
        return;
    n->leaderless = leaderless;
    bytes_init(&b);
    socket_leader_encode(&(struct socket_leader){!leaderless, 1}, &b);
    send_frame(n, SOCKET_LEADER, 0, &b);
    if (!leaderless)
        return;
    LIST_FOREACH(it, &n->awaiting)
        answer(n, LIST_ITEM(it, struct request, link), STATUS_LEADER_CHANGED);
    LIST_FOREACH_SAFE(it, &n->outbound) {
        answer(n, LIST_ITEM(it, struct request, link), STATUS_LEADER_CHANGED);
        if (chance(50))
            list_remove(it);
    }
}

static uint64_t earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

static void run_node(void *arg)
{
    struct node *n = arg;

    for (;;) {
        const bool cut = now_us() < n->cut_until_us;
        const uint64_t notices_us = n->cut_since_us + ELECTION_MS * MS;
        uint64_t next_us;

        set_leaderless(n, cut && now_us() >= notices_us);
        read_frames(n);
        if (cut) {
            next_us = earlier(n->cut_until_us, n->leaderless ? NEVER : notices_us);
        } else {
            next_us = forward_requests(n);
            next_us = earlier(next_us, apply_log(n));
        }
        task_wait_until(earlier(next_us, time_out_requests(n)));
    }
}

struct node *node_start(struct machine *machine)
{
    struct node *n = world_alloc(sizeof(*n));

    n->machine = machine;
    n->latency_us = chance(50) ? 2 * MS : 30 * MS;
    n->applied = cluster_last_index();
    cluster_applied(machine->number, n->applied);
    bytes_init(&n->from_client);
    bytes_init(&n->to_client);
    list_init(&n->outbound);
    list_init(&n->awaiting);
    list_init(&n->unanswered);
    n->task = task_start(run_node, n, NULL);
    return n;
}

void node_wake(struct node *n)
{
    if (n != NULL)
        task_wake(n->task);
}

/* ---- faults ---- */

void node_set_faults(struct node *n, struct node_faults faults)
{
    n->faults = faults;
}

void node_pause(struct node *n, uint64_t until_us)
{
    task_freeze(n->task, until_us);
}

void node_lag(struct node *n, uint64_t until_us)
{
    n->lags_until_us = until_us > n->lags_until_us ? until_us : n->lags_until_us;
}

void node_cut_off(struct node *n, uint64_t until_us)
{
    if (now_us() >= n->cut_until_us)
        n->cut_since_us = now_us();
    n->cut_until_us = until_us > n->cut_until_us ? until_us : n->cut_until_us;
    node_wake(n);
}

/* ---- the socket ---- */

void node_connect(struct node *n)
{
    n->connection = ++n->n_connections;
}

void node_disconnect(struct node *n)
{
    n->connection = 0;
    bytes_reset(&n->from_client);
    bytes_reset(&n->to_client);
    task_wake(n->machine->front_end);
}

ssize_t node_send(struct node *n, struct slice bytes)
{
    if (n->connection == 0)
        return -EPIPE;
    bytes_append(&n->from_client, bytes);
    node_wake(n);
    return (ssize_t)bytes.len;
}

ssize_t node_receive(struct node *n, void *buffer, size_t size)
{
    const size_t len = n->to_client.len < size ? n->to_client.len : size;

    if (len == 0)
        return n->connection == 0 ? 0 : -EAGAIN;
    memcpy(buffer, n->to_client.data, len);
    memmove(n->to_client.data, n->to_client.data + len, n->to_client.len - len);
    n->to_client.len -= len;
    return (ssize_t)len;
}

bool node_is_readable(const struct node *n)
{
    return n->connection == 0 || n->to_client.len != 0;
}
