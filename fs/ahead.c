/* The cluster keeps the pieces under a lease until the commit takes them in one revision. So the changes of others come between
 * them, readers have the old version until then, and what a mount leaves behind when it dies goes with the lease. */
#include "fs/ahead.h"

#include <errno.h>
#include <sys/random.h>

#include "base/bytes.h"

#define PIECE_BYTES ((size_t)1024 * 1024) /* a longer command would hold up those of others */
#define LEASE_TTL_S 30
#define PROLONG_MS 5000
#define CROWDED_MS 10000 /* for which a piece waits for room beside those of others; then they are let through */
#define ROOM_MS 1500     /* in which a compaction makes room where the quota was full */
#define TRIES_MAX 8

static const uint8_t staged_name[] = {'f'}; /* the lease keeps nothing else */

static void go_on(struct waiting *c, int error);

/* ---- the lease ---- */

static void quietly_done(struct waiting *w, int error)
{
    wait_free(w);
}

/* If it cannot be said, the lease ends by itself. */
static void end_lease(struct mount *m, struct ahead *a)
{
    struct waiting *w = a->lease != 0 ? wait_new(m, NULL, quietly_done) : NULL;

    if (w != NULL) {
        w->cmd.kind = COMMAND_LEASE_REVOKE;
        w->cmd.lease.id = a->lease;
        wait_propose(w);
    }
    a->lease = 0;
}

/* If it fails, the next piece finds no lease. */
static void on_prolonged(void *arg, uint16_t status, int64_t ttl_s)
{
}

static void prolong(struct waiting *c, struct ahead *a)
{
    const uint64_t now_ms = client_now_ms();

    if (now_ms < a->kept_ms + PROLONG_MS)
        return;
    a->kept_ms = now_ms;
    client_keepalive(c->m->client, a->lease, now_ms + c->m->opt.timeout_ms, on_prolonged, NULL);
}

/* ---- sending ---- */

/* Each command has all of its time, as that of a short file has. */
static void renew(struct waiting *c)
{
    const uint64_t now_ms = client_now_ms();

    c->status = STATUS_OK;
    c->refusals = 0;
    if (!c->behind)
        c->deadline_ms = now_ms + c->m->opt.timeout_ms + PIECE_BYTES / CONTENT_BYTES_PER_MS;
}

static void finish(struct waiting *c, int error)
{
    c->cmd = (struct command){0};
    c->started_ms = client_now_ms();
    renew(c);
    c->node->buffer->ahead.then(c, error);
}

static void begin(struct waiting *c, uint64_t delay_ms)
{
    struct buffer *b = c->node->buffer;
    struct ahead *a = &b->ahead;
    uint64_t number;

    if (getrandom(&number, sizeof(number), 0) != sizeof(number)) {
        finish(c, EIO);
        return;
    }
    a->bytes = buffer_lend(b).len;
    a->base_rev = buffer_builds_on(b);
    a->sent = a->asked = 0;
    a->lease = (int64_t)(number >> 1 | 1);
    a->kept_ms = client_now_ms() + delay_ms;
    c->cmd = (struct command){.kind = COMMAND_LEASE_GRANT, .lease = {.id = a->lease, .ttl_s = LEASE_TTL_S, .owned = true}};
    c->then = go_on;
    renew(c);
    if (delay_ms == 0) {
        wait_propose(c);
        return;
    }
    c->retry_ms = client_now_ms() + delay_ms;
    wait_park(c, WAIT_DELAYED, &c->m->delayed);
}

static void send_piece(struct waiting *c, struct buffer *b)
{
    struct ahead *a = &b->ahead;
    const size_t left = a->bytes - a->sent, n = left < PIECE_BYTES ? left : PIECE_BYTES;
    struct op *op;

    arena_reset(&c->arena);
    op = arena_alloc(&c->arena, sizeof(*op));
    if (op == NULL) {
        finish(c, ENOMEM);
        return;
    }
    *op = (struct op){.kind = OP_PUT,
                      .put = {.key = {staged_name, sizeof(staged_name)}, .value = {b->lent + a->sent, n},
                              .lease = a->lease, .mode = PUT_STAGE}};
    a->asked = a->sent + n;
    c->cmd = (struct command){.kind = COMMAND_FILE_TXN, .txn = {.success = op, .n_success = 1}};
    renew(c);
    /* Mounts that together stage more than the cluster keeps do not wait for each other for ever: some begin anew. */
    c->started_ms = client_now_ms() + CROWDED_MS + (uint64_t)a->lease % CROWDED_MS - BUSY_MAX_MS;
    prolong(c, a);
    wait_propose(c);
}

static bool has_room(const struct mount *m, size_t bytes)
{
    struct store_meta meta;

    return store_read_meta(m->read, &meta) == 0 && (meta.quota_bytes == 0 || meta.logical_bytes + bytes <= meta.quota_bytes);
}

/* The lease has ended, or there was no room: what was sent goes, and all is sent once more, if that can help. */
static void refused(struct waiting *c, struct ahead *a, int error)
{
    const bool is_full = c->status == STATUS_NO_SPACE;
    const bool may_pass = c->status == STATUS_LEASE_NOT_FOUND || c->status == STATUS_TOO_MANY_REQUESTS;

    end_lease(c->m, a);
    if (c->m->stopping || ++a->tries >= TRIES_MAX || (is_full ? a->was_full : !may_pass)) {
        finish(c, error == ENOENT ? ETIMEDOUT : error);
        return;
    }
    a->was_full = is_full;
    begin(c, is_full ? ROOM_MS : 0);
}

/* The lease is there, or another piece. */
static void go_on(struct waiting *c, int error)
{
    struct buffer *b = c->node->buffer;
    struct ahead *a = &b->ahead;

    a->sent = a->asked;
    if (error != 0) {
        refused(c, a, error);
    } else if (inode_is_dead(&c->m->inodes, c->node)) {
        finish(c, ESTALE);
    } else if (a->sent == 0 && a->was_full && !has_room(c->m, a->bytes)) {
        finish(c, ENOSPC);
    } else if (b->lent == NULL) { /* there was no memory for a copy when it was changed */
        end_lease(c->m, a);
        begin(c, 0);
    } else if (a->sent == a->bytes) {
        finish(c, 0);
    } else {
        send_piece(c, b);
    }
}

void ahead_send(struct waiting *c, wait_then then)
{
    c->node->buffer->ahead.then = then;
    begin(c, 0);
}

int ahead_refer(struct waiting *c, const struct buffer *b, struct file_op *f)
{
    const size_t len = sizeof(b->ahead.lease) + sizeof(staged_name);
    uint8_t *reference = arena_alloc(&c->arena, len);

    if (reference == NULL)
        return -ENOMEM;
    put_be64(reference, (uint64_t)b->ahead.lease);
    memcpy(reference + sizeof(b->ahead.lease), staged_name, sizeof(staged_name));
    f->value = slice_make(reference, len);
    f->flags |= PUT_STAGED;
    f->attrs.size = b->ahead.bytes;
    return 0;
}

bool ahead_end(const struct waiting *c, struct buffer *b)
{
    const bool was_named = c->cmd.kind == COMMAND_FILE_WRITE && (c->cmd.file.flags & PUT_STAGED) != 0;
    const bool is_lost = was_named && (c->status == STATUS_LEASE_NOT_FOUND || c->status == STATUS_INVALID_REQUEST);
    struct ahead *a = &b->ahead;

    end_lease(c->m, a);
    buffer_take_back(b);
    if (is_lost && !c->m->stopping && ++a->tries < TRIES_MAX)
        return true;
    a->tries = 0;
    a->was_full = false;
    return false;
}
