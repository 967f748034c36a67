/* txn.c - etcdserverpb.KV/Txn: one that only reads waits for a barrier, if it has to, and reads; any other is proposed. */
#include "sidecar/txn.h"

#include "proto/command.h"
#include "sidecar/ask.h"
#include "sidecar/auth.h"

#include <errno.h>
#include <stdlib.h>

/* ---- what it is ---- */

static bool ops_only_read(const struct op *ops, size_t n, bool *serializable)
{
    for (size_t i = 0; i < n; i++) {
        bool nested = true;

        if (ops[i].kind == OP_RANGE) {
            *serializable = *serializable && ops[i].range.serializable;
        } else if (ops[i].kind == OP_TXN && txn_is_read_only(ops[i].txn, &nested)) {
            *serializable = *serializable && nested;
        } else {
            return false;
        }
    }
    return true;
}

bool txn_is_read_only(const struct txn *txn, bool *ret_serializable)
{
    *ret_serializable = true;
    return ops_only_read(txn->success, txn->n_success, ret_serializable) &&
           ops_only_read(txn->failure, txn->n_failure, ret_serializable);
}

/* What the ranges of both branches would return at the newest revision. No value is read. */
struct estimate {
    struct store_read *read;
    size_t bytes, keys;
    int64_t left; /* of the limit of the range that is being read */
};

static int estimate_kv(void *ctx, const struct kv *kv)
{
    struct estimate *e = ctx;

    e->bytes += etcd_kv_size(kv);
    return ++e->keys > TXN_ESTIMATE_KEYS || --e->left == 0;
}

static void estimate_ops(struct estimate *e, const struct op *ops, size_t n)
{
    for (size_t i = 0; i < n && e->keys <= TXN_ESTIMATE_KEYS; i++) {
        if (ops[i].kind == OP_TXN) {
            estimate_ops(e, ops[i].txn->success, ops[i].txn->n_success);
            estimate_ops(e, ops[i].txn->failure, ops[i].txn->n_failure);
        } else if (ops[i].kind == OP_RANGE && !ops[i].range.count_only) {
            const struct op_range plain = {.key = ops[i].range.key, .range_end = ops[i].range.range_end};
            uint16_t status;
            int64_t count;

            e->left = ops[i].range.limit > 0 ? ops[i].range.limit : INT64_MAX;
            if (store_range_lengths(e->read, &plain, estimate_kv, e, &count, &status) < 0)
                e->keys = SIZE_MAX;
        }
    }
}

static size_t estimate_answer(struct app *app, const struct txn *txn)
{
    struct estimate e = {.read = node_line_read(app->line)};

    if (e.read != NULL) {
        estimate_ops(&e, txn->success, txn->n_success);
        estimate_ops(&e, txn->failure, txn->n_failure);
    }
    return e.keys <= TXN_ESTIMATE_KEYS && e.bytes < TXN_ANSWER_MAX_BYTES ? e.bytes : TXN_ANSWER_MAX_BYTES;
}

/* ---- the call ---- */

struct txn_call {
    struct ask ask; /* call NULL: ended while a worker has it */
    struct bytes request;
    bool changes;
    size_t answer_bytes; /* the longest answer that it reserves room for */
    struct auth_id id;   /* who asks */
    uv_work_t work;
    bool working;
    struct store_lease *lease;
    /* the worker's */
    int rc;
    uint16_t status;
    int64_t revision;
    struct bytes body;
};

static void txn_free(struct txn_call *t)
{
    bytes_fini(&t->request);
    bytes_fini(&t->body);
    free(t);
}

static void txn_work(uv_work_t *work)
{
    struct txn_call *t = work->data;
    struct txn_result result;
    struct store_read *r;
    struct arena arena;
    struct txn txn;

    t->status = STATUS_OK;
    t->rc = store_read_begin(store_lease_store(t->lease), &r);
    if (t->rc < 0)
        return;
    arena_init(&arena);
    t->revision = store_read_revision(r);
    t->rc = etcd_txn_decode(bytes_slice(&t->request), &arena, &txn);
    if (t->rc == 0) {
        const struct auth_caller caller = auth_id_caller(&t->id);

        t->rc = store_auth_txn(r, &caller, &txn, &t->status);
    }
    if (t->rc == 0 && t->status == STATUS_OK)
        t->rc = store_txn_read(r, &txn, &arena, t->answer_bytes, &result, &t->status);
    if (t->rc == 0 && t->status == STATUS_OK) {
        etcd_txn_response_encode(&result, t->revision, &t->body);
        t->rc = bytes_status(&t->body);
    }
    arena_fini(&arena);
    store_read_end(r);
}

static void run(struct txn_call *t);

static void txn_worked(uv_work_t *work, int status)
{
    struct txn_call *t = work->data;
    struct app *app = t->ask.app;
    struct grpc_call *call = t->ask.call;

    t->working = false;
    app->ranges_in_workers--;
    node_line_release(app->line, t->lease);
    if (call == NULL) {
        txn_free(t);
    } else if (t->rc == -ENOMEM) {
        ask_no_memory(call);
    } else if (t->rc < 0) {
        log_error(&app->log, "txn: %s", strerror(-t->rc));
        grpc_finish(call, GRPC_INTERNAL, "quorumfs: reading the store failed");
    } else if (t->status == STATUS_TOO_LARGE && t->answer_bytes < RANGE_ANSWER_MAX_BYTES) {
        t->answer_bytes *= ANSWER_GROWTH;
        run(t);
    } else if (t->status == STATUS_TOO_LARGE) {
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, "quorumfs: answer is too large, use a limit");
    } else if (t->status != STATUS_OK) {
        grpc_finish_status(call, t->status);
    } else {
        answer_unary(app, call, t->revision, 0, bytes_slice(&t->body));
    }
}

static void run(struct txn_call *t)
{
    uint16_t status = auth_identify(t->ask.call, &t->id);

    if (status != STATUS_OK) {
        grpc_finish_status(t->ask.call, status);
        return;
    }
    if (!grpc_reserve(t->ask.call, ANSWER_COPIES * t->answer_bytes))
        return;
    t->lease = node_line_lease(t->ask.app->line);
    if (t->lease == NULL) {
        grpc_finish_status(t->ask.call, STATUS_TIMEOUT);
        return;
    }
    t->working = true;
    t->work.data = t;
    t->ask.app->ranges_in_workers++;
    uv_queue_work(t->ask.app->loop, &t->work, txn_work, txn_worked);
}

static void on_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct txn_call *t = arg;

    ask_done(&t->ask);
    if (status != STATUS_OK)
        grpc_finish_status(t->ask.call, status);
    else if (epoch > node_line_epoch(t->ask.app->line))
        grpc_finish_status(t->ask.call, STATUS_TIMEOUT);
    else
        run(t);
}

static void on_proposed(void *arg, const struct client_answer *answer)
{
    struct txn_call *t = arg;

    ask_done(&t->ask);
    if (answer->status != STATUS_OK)
        grpc_finish_status(t->ask.call, answer->status);
    else
        answer_unary(t->ask.app, t->ask.call, answer->revision, answer->term, answer->body);
}

static void propose(struct txn_call *t, struct slice request)
{
    grpc_changes(t->ask.call);
    ask_propose(&t->ask, COMMAND_TXN, request, on_proposed);
}

/* The node builds the answer of a change, so the room for it is reserved by an estimate. */
static void start_change(struct txn_call *t, const struct txn *txn, struct slice message)
{
    t->changes = true;
    t->answer_bytes = estimate_answer(t->ask.app, txn);
    if (t->answer_bytes <= ANSWER_SMALL_BYTES || grpc_reserve(t->ask.call, t->answer_bytes)) {
        propose(t, message);
        return;
    }
    bytes_append(&t->request, message);
    if (bytes_status(&t->request) < 0)
        ask_no_memory(t->ask.call);
}

/* The room for the answer is there. */
static void txn_drained(struct grpc_call *call)
{
    struct txn_call *t = grpc_state(call);

    if (!t->changes)
        run(t);
    else if (!ask_refused(call))
        propose(t, bytes_slice(&t->request));
}

static void start(struct grpc_call *call, const struct txn *txn, struct slice message)
{
    struct txn_call *t = ask_begin(call, sizeof *t);
    bool serializable;
    struct node_line *line;

    if (t == NULL)
        return;
    line = t->ask.app->line;
    if (!txn_is_read_only(txn, &serializable)) {
        start_change(t, txn, message);
        return;
    }
    t->answer_bytes = RANGE_WHOLE_BYTES;
    bytes_append(&t->request, message);
    if (bytes_status(&t->request) < 0)
        ask_no_memory(call);
    else if (serializable)
        run(t);
    else
        ask_waits(&t->ask, client_barrier(node_line_client(line), node_line_deadline_ms(line), on_barrier, t));
}

static void txn_message(struct grpc_call *call, struct slice message)
{
    struct command cmd = {.kind = COMMAND_TXN};
    uint16_t status = STATUS_OK;
    struct arena arena;
    int rc;

    if (ask_refused(call))
        return;
    arena_init(&arena);
    rc = etcd_txn_decode(message, &arena, &cmd.txn);
    if (rc == 0)
        status = command_check_within(&cmd, &app_of(call)->limits);
    if (rc < 0 && rc != -E2BIG)
        ask_malformed(call);
    else if (rc < 0)
        grpc_finish_status(call, STATUS_TOO_MANY_OPS);
    else if (status != STATUS_OK)
        grpc_finish_status(call, status);
    else
        start(call, &cmd.txn, message);
    arena_fini(&arena);
}

static void txn_end(struct grpc_call *call)
{
    struct txn_call *t = grpc_state(call);

    if (t == NULL)
        return;
    ask_cancel(&t->ask);
    t->ask.call = NULL;
    if (t->working)
        uv_cancel((uv_req_t *)&t->work); /* txn_worked() comes in either case. */
    else
        txn_free(t);
}

const struct grpc_method kv_txn = {
    .path = "/etcdserverpb.KV/Txn", .kind = GRPC_UNARY, .message = txn_message, .drained = txn_drained, .end = txn_end};
