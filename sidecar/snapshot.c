/* snapshot.c - etcdserverpb.Maintenance/Snapshot: the newest checkpoint, made for this call, as etcd's backup file
 * (backup/backup.h).
 *
 * The file is made as the client takes it, a piece at a time in a worker. Before that it is counted, in slices too. Nothing ever
 * writes into a checkpoint, and one that is open stays when a newer one replaces it. */
#include "backup/backup.h"
#include "proto/wire.h"
#include "sidecar/ask.h"
#include "sidecar/auth.h"

#include <errno.h>
#include <stdlib.h>

struct snapshot {
    struct ask ask; /* call NULL: ended while a worker has it */
    char path[PATH_MAX];
    uint64_t total_bytes, sent_bytes; /* total 0: not yet counted */
    bool counted;                     /* among the app's */
    /* the worker's */
    struct backup_out *out;
    uv_work_t work;
    bool working;
    uint8_t *piece; /* SNAPSHOT_PIECE_BYTES */
    size_t piece_bytes;
    int rc;
};

static void snapshot_free(struct snapshot *s)
{
    backup_out_close(s->out);
    s->ask.app->snapshots -= s->counted;
    free(s->piece);
    free(s);
}

static void emit_piece(struct wire_out *o, uint64_t remaining, struct slice blob)
{
    wire_uint(o, 2, remaining);
    wire_bytes(o, 3, blob);
    wire_bytes(o, 4, slice_from_str(ETCD_CLUSTER_VERSION));
}

static bool send_piece(struct snapshot *s, struct slice blob, uint64_t remaining)
{
    struct wire_out o = {NULL, 0};
    struct grpc_out *out;

    emit_piece(&o, remaining, blob);
    out = grpc_out_new(o.n, 0);
    if (out == NULL) {
        ask_no_memory(s->ask.call);
        return false;
    }
    o = (struct wire_out){grpc_out_head(out), 0};
    emit_piece(&o, remaining, blob);
    grpc_send(s->ask.call, out);
    return true;
}

/* ---- in the worker ---- */

/* Without the digest, which is a message of its own. */
static uint64_t bytes_left(const struct snapshot *s)
{
    uint64_t done = s->sent_bytes + BACKUP_DIGEST_BYTES;

    return done < s->total_bytes ? s->total_bytes - done : 0;
}

static void snapshot_work(uv_work_t *work)
{
    struct snapshot *s = work->data;
    uint64_t want = bytes_left(s);

    if (want == 0)
        want = BACKUP_DIGEST_BYTES;

    if (s->out == NULL)
        s->rc = backup_out_open(s->path, &s->out);
    else if (s->total_bytes == 0)
        s->rc = backup_out_count(s->out, &s->total_bytes);
    else
        s->rc = backup_out_read(s->out, s->piece, want < SNAPSHOT_PIECE_BYTES ? (size_t)want : SNAPSHOT_PIECE_BYTES,
                                &s->piece_bytes);
}

/* ---- in the loop ---- */

static void snapshot_worked(uv_work_t *work, int status);

static void read_next(struct snapshot *s)
{
    s->working = true;
    s->work.data = s;
    uv_queue_work(s->ask.app->loop, &s->work, snapshot_work, snapshot_worked);
}

static void snapshot_worked(uv_work_t *work, int status)
{
    struct snapshot *s = work->data;

    s->working = false;
    if (s->ask.call == NULL) {
        snapshot_free(s);
        return;
    }
    if (s->rc < 0) {
        log_error(&s->ask.app->log, "cannot read a checkpoint: %s", strerror(-s->rc));
        grpc_finish(s->ask.call, GRPC_INTERNAL, "quorumfs: reading the checkpoint failed");
        return;
    }
    if (s->piece_bytes == 0) { /* it is still counted */
        read_next(s);
        return;
    }
    s->sent_bytes += s->piece_bytes;
    if (!send_piece(s, slice_make(s->piece, s->piece_bytes), bytes_left(s)))
        return;
    if (s->sent_bytes == s->total_bytes)
        grpc_finish(s->ask.call, GRPC_OK, NULL);
    else
        grpc_want_drained(s->ask.call, SNAPSHOT_QUEUE_BYTES);
}

static void on_checkpoint(void *arg, const struct socket_maintain_done *done)
{
    struct snapshot *s = arg;

    ask_done(&s->ask);
    if (done->status != STATUS_OK) {
        grpc_finish_status(s->ask.call, done->status);
        return;
    }
    s->piece = malloc(SNAPSHOT_PIECE_BYTES);
    if (s->piece == NULL || done->path.len == 0 || done->path.len >= sizeof s->path) {
        grpc_finish(s->ask.call, GRPC_INTERNAL, "quorumfs: opening the checkpoint failed");
        return;
    }
    memcpy(s->path, done->path.data, done->path.len);
    s->path[done->path.len] = '\0';
    read_next(s);
}

static void snapshot_message(struct grpc_call *call, struct slice message)
{
    struct app *app = app_of(call);
    struct socket_maintain m = {.op = SOCKET_MAINTAIN_CHECKPOINT, .arg = APPLY_VERSION};
    struct snapshot *s;

    if (grpc_state(call) != NULL) {
        grpc_finish(call, GRPC_INTERNAL, "a call of Snapshot has one request");
        return;
    }
    if (ask_refused_even_of_learners(call) || auth_refuses_admin(call))
        return;
    if (!grpc_take(call, BUDGET_SNAPSHOTS, 1)) {
        grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
        return;
    }
    s = ask_begin(call, sizeof *s);
    if (s == NULL)
        return;
    s->counted = true;
    app->snapshots++;
    ask_waits(&s->ask, client_maintain(node_line_client(app->line), &m, client_now_ms() + SNAPSHOT_WRITE_MS, on_checkpoint, s));
}

static void snapshot_half_close(struct grpc_call *call)
{
    if (grpc_state(call) == NULL)
        grpc_finish(call, GRPC_INTERNAL, "a call of Snapshot has one request");
}

static void snapshot_drained(struct grpc_call *call)
{
    struct snapshot *s = grpc_state(call);

    if (s != NULL && !s->working)
        read_next(s);
}

static void snapshot_end(struct grpc_call *call)
{
    struct snapshot *s = grpc_state(call);

    if (s == NULL)
        return;
    ask_cancel(&s->ask);
    s->ask.call = NULL;
    if (!s->working)
        snapshot_free(s);
}

const struct grpc_method maintenance_snapshot = {.path = "/etcdserverpb.Maintenance/Snapshot",
                                                 .kind = GRPC_STREAM,
                                                 .asks_once = true,
                                                 .message = snapshot_message,
                                                 .half_close = snapshot_half_close,
                                                 .drained = snapshot_drained,
                                                 .end = snapshot_end};
