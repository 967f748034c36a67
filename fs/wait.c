/* Requests that are answered later. A handler makes a struct waiting, asks the node, and returns; then() goes on when the
 * answer is here and this mount has read up to its revision. Every wait has a deadline.
 *
 *     IDLE -- wait_barrier --> BARRIER --+-- answer --> ANSWERED -- V reaches its revision --> then()
 *     IDLE -- wait_propose --> ANSWER ---+                  |
 *                 ^                                         | no leader, and an election may be under way; or too much to do
 *                 +---- after LEADER_RETRY_MS -- DELAYED <--+
 *
 * Content is sent SENDING_MAX_BYTES at a time; the rest stands in mount.crowded, DELAYED as well.
 *
 * A signal ends waits for barriers only, since of a proposal nobody knows whether it takes effect; and only those that have
 * lasted a while: programs do not expect a local file system to be interrupted by their timers and children. */
#include <errno.h>
#include <stdlib.h>

#include "fs/fence.h"
#include "fs/misplaced.h"
#include "fs/mount.h"

static void end_sending(struct waiting *w)
{
    w->m->sending_bytes -= w->sending_bytes;
    w->sending_bytes = 0;
}

struct waiting *wait_new(struct mount *m, fuse_req_t req, wait_then then)
{
    struct waiting *w = calloc(1, sizeof(*w));

    if (w == NULL)
        return NULL;
    w->m = m;
    w->number = ++m->n_waits;
    w->req = req;
    w->then = then;
    w->started_ms = client_now_ms();
    w->deadline_ms = w->started_ms + m->opt.timeout_ms;
    arena_init(&w->arena);
    list_init(&w->link);
    list_init(&w->interrupted);
    list_push_back(&m->parked, &w->all);
    return w;
}

void wait_free(struct waiting *w)
{
    struct inode *held[] = {w->node, w->dir, w->dir2, w->exchanged};

    end_sending(w);
    w->m->n_closed -= w->closed;
    w->m->n_drains -= w->drains;
    list_remove(&w->all);
    list_remove(&w->link);
    list_remove(&w->interrupted);
    for (size_t i = 0; i < sizeof(held) / sizeof(held[0]); i++)
        if (held[i] != NULL)
            nodes_release(w->m, held[i]);
    arena_fini(&w->arena);
    free(w);
}

void wait_go_on_all(struct list *from, int error)
{
    struct list round;

    list_take(from, &round);
    while (!list_empty(&round)) {
        struct waiting *w = LIST_ITEM(round.next, struct waiting, link);

        list_remove(&w->link);
        w->state = WAIT_IDLE;
        w->again(w, error);
    }
}

int wait_names(struct waiting *w, struct inode *dir, const char *name, struct inode *dir2, const char *name2)
{
    int rc = arena_copy(&w->arena, slice_from_str(name), &w->name);

    if (rc == 0 && name2 != NULL)
        rc = arena_copy(&w->arena, slice_from_str(name2), &w->name2);
    w->dir = dir;
    inode_hold(dir);
    w->dir2 = dir2;
    if (dir2 != NULL)
        inode_hold(dir2);
    return rc;
}

void wait_park(struct waiting *w, enum wait_state state, struct list *in)
{
    w->state = state;
    list_remove(&w->link);
    list_push_back(in, &w->link);
}

void wait_fail(struct waiting *w, int error)
{
    if (w->req != NULL)
        fuse_reply_err(w->req, error);
    wait_free(w);
}

/* ---- asking ---- */

/* The content that a command carries. */
static size_t content_bytes(const struct command *cmd)
{
    if (cmd->kind == COMMAND_PUT)
        return cmd->put.value.len;
    return cmd->kind >= COMMAND_FILE_WRITE && cmd->kind < COMMAND_FILE_LOCK ? cmd->file.value.len : 0;
}

/* Each has all of its time from when it is sent: many large files that are closed at once must not run out of it together. */
static bool is_crowded(const struct waiting *w)
{
    const struct mount *m = w->m;
    size_t bytes = content_bytes(&w->cmd);

    return bytes != 0 && m->sending_bytes != 0 && m->sending_bytes + bytes > SENDING_MAX_BYTES;
}

static void set_answered(struct waiting *w, uint16_t status, int64_t revision)
{
    end_sending(w);
    w->ticket = 0;
    w->status = status;
    w->retry_ms = 0;
    if (!w->row_seen || status == STATUS_OK)
        w->revision = revision;
    wait_park(w, WAIT_ANSWERED, &w->m->answered);
}

static void on_barrier(void *arg, uint16_t status, uint64_t epoch, int64_t revision)
{
    struct waiting *w = arg;

    if (status == STATUS_OK && epoch > w->m->wanted_epoch)
        w->m->wanted_epoch = epoch;
    set_answered(w, status, revision);
}

static void on_answer(void *arg, const struct client_answer *answer)
{
    struct waiting *w = arg;
    uint16_t status = answer->status;

    w->doubt = answer->doubt;
    w->took_revision = status == STATUS_OK && w->cmd.kind <= COMMAND_TXN;
    if (status == STATUS_OK && w->cmd.kind >= COMMAND_ALLOC_INODES) {
        struct result result = {0};
        struct arena arena;

        arena_init(&arena);
        if (client_result(w->cmd.kind, answer, &arena, &result) != 0) {
            result = (struct result){0};
        } else if (w->cmd.kind >= COMMAND_FILE_LOCK) {
            w->lock.granted = w->lock.granted || result.lock.granted;
            w->lock.token = result.lock.granted ? result.lock.token : w->lock.token;
        } else {
            w->result_ino = result.file.ino;
            w->result_size = result.file.size;
            w->took_revision = w->cmd.kind >= COMMAND_FILE_WRITE && result.file.changed;
        }
        arena_fini(&arena);
    }
    set_answered(w, status, answer->revision);
}

static void on_interrupt(fuse_req_t req, void *data)
{
    struct waiting *w = data;

    /* libfuse still needs the request here: the loop answers it. */
    if (list_empty(&w->interrupted))
        list_push_back(&w->m->interrupted, &w->interrupted);
}

static void send_off(struct waiting *w);

static void ask(struct waiting *w)
{
    if (w->cmd.kind != 0 && !w->m->stopping && (!list_empty(&w->m->crowded) || is_crowded(w)) && content_bytes(&w->cmd) != 0) {
        wait_park(w, WAIT_DELAYED, &w->m->crowded);
        return;
    }
    send_off(w);
}

static void send_off(struct waiting *w)
{
    struct client *c = w->m->client;
    uint64_t deadline_ms = w->deadline_ms + content_bytes(&w->cmd) / CONTENT_BYTES_PER_MS;
    int64_t ticket;

    if (w->cmd.kind != 0) {
        const struct auth_caller caller = rights_caller(w->m, w->cmd.kind);

        w->cmd.user = caller.user;
        w->cmd.auth_revision = caller.revision;
        changer_sign(w);
    }
    w->doubt = w->settles;
    if (w->settles.sequence != 0)
        ticket = client_settle(c, w->settles, deadline_ms, on_answer, w);
    else if (w->cmd.kind != 0)
        ticket = client_propose(c, &w->cmd, CLIENT_RETRY, deadline_ms, on_answer, w);
    else
        ticket = client_barrier(c, w->deadline_ms, on_barrier, w);
    if (ticket < 0) {
        set_answered(w, ticket == -ENOMEM ? STATUS_TOO_MANY_REQUESTS : STATUS_STOPPED, 0);
        return;
    }
    w->sending_bytes = content_bytes(&w->cmd);
    w->m->sending_bytes += w->sending_bytes;
    w->ticket = ticket;
    w->state = w->cmd.kind != 0 ? WAIT_ANSWER : WAIT_BARRIER;
}

void wait_newest(struct waiting *w)
{
    w->cmd = (struct command){0};
    ask(w);
    if (w->req != NULL)
        fuse_req_interrupt_func(w->req, on_interrupt, w);
}

void wait_barrier(struct waiting *w)
{
    w->cmd.kind = 0;
    if (w->m->opt.local_reads)
        set_answered(w, STATUS_OK, w->m->revision);
    else
        wait_newest(w);
}

static bool has_fence_field(const struct command *cmd)
{
    return cmd->kind >= COMMAND_FILE_WRITE && cmd->kind <= COMMAND_FILE_REMOVEXATTR;
}

/* Every change passes here, so none can miss its fence. Returns false if the cluster would refuse the command for it. */
static bool set_fence(struct waiting *w)
{
    int64_t fence = w->fence;

    if (w->settles.sequence != 0 ||
        (!has_fence_field(&w->cmd) && w->cmd.kind != COMMAND_PUT && w->cmd.kind != COMMAND_DELETE_RANGE))
        return true;
    if (!fence_is_lost(w->m, fence) && fence_of_caller(w->m, w->req) != 0)
        fence = fence_of_caller(w->m, w->req);
    if (has_fence_field(&w->cmd))
        w->cmd.file.fence = fence;
    return !fence_is_lost(w->m, fence);
}

void wait_propose(struct waiting *w)
{
    misplaced_guard(w->m, &w->cmd);
    w->row_seen = w->took_revision = false;
    if (set_fence(w))
        ask(w);
    else
        set_answered(w, STATUS_FENCED, 0);
}

/* Returns whether watchers learn of the row from a call on this mount. They do not if it is a rename whose request has timed out,
 * or the commit of a new file that they have seen replaced. */
static bool see_row(struct waiting *w, int64_t revision)
{
    w->row_seen = true;
    w->revision = revision;
    if (w->req != NULL)
        return true;
    return w->cmd.kind != COMMAND_FILE_RENAME && (w->node == NULL || !inode_is_dead(&w->m->inodes, w->node));
}

bool wait_is_own(struct mount *m, int64_t revision, uint64_t session, uint64_t sequence)
{
    struct waiting *w;

    LIST_FOREACH(it, &m->answered) {
        w = LIST_ITEM(it, struct waiting, link);
        /* One that changed nothing was answered with a revision as well: that of somebody else's change. */
        if (w->cmd.kind != 0 && w->status == STATUS_OK && w->took_revision && w->revision == revision)
            return see_row(w, revision);
    }
    w = session != 0 ? client_proposer(m->client, session, sequence) : NULL;
    return w != NULL && see_row(w, revision);
}

bool wait_has_succeeded(const struct waiting *w)
{
    return w->cmd.kind != 0 && (w->row_seen || (w->state == WAIT_ANSWERED && w->status == STATUS_OK));
}

/* ---- going on ---- */

static bool may_be_election(const struct waiting *w, uint64_t now_ms)
{
    const struct mount *m = w->m;
    const struct client_info *info = client_get_info(m->client);
    uint64_t grace_ms = info != NULL ? 3 * info->election_ms : 3000;

    return m->leaderless_since_ms == 0 || now_ms < m->leaderless_since_ms + grace_ms;
}

static void go_on(struct waiting *w, int error)
{
    list_remove(&w->link);
    list_remove(&w->interrupted);
    w->state = WAIT_IDLE;
    if (w->req != NULL && w->cmd.kind == 0)
        fuse_req_interrupt_func(w->req, NULL, NULL);
    w->then(w, error);
}

void wait_end(struct waiting *w, int error)
{
    w->abandoned = w->state == WAIT_ANSWER;
    w->m->n_drains -= w->drains;
    w->drains = false;
    w->ticket = 0;
    go_on(w, error);
}

static void delay(struct waiting *w, uint64_t now_ms, uint64_t delay_ms)
{
    wait_park(w, WAIT_DELAYED, &w->m->delayed);
    w->retry_ms = now_ms + delay_ms;
}

void wait_propose_later(struct waiting *w)
{
    const uint64_t now_ms = client_now_ms();

    w->row_seen = false;
    w->deadline_ms = now_ms + LEADER_RETRY_MS + w->m->opt.timeout_ms;
    delay(w, now_ms, LEADER_RETRY_MS);
}

/* Refused without effect, since others are before it: a change that waits is not lost, and has its time from the next attempt. */
static bool is_busy(struct waiting *w, uint64_t now_ms)
{
    if (w->status != STATUS_TOO_MANY_REQUESTS || now_ms >= (w->cmd.kind == 0 ? w->deadline_ms : w->started_ms + BUSY_MAX_MS))
        return false;
    if (w->cmd.kind != 0 && !w->behind)
        w->deadline_ms = now_ms + w->m->opt.timeout_ms;
    delay(w, now_ms, (uint64_t)LEADER_RETRY_MS << (w->refusals < 4 ? w->refusals++ : 4));
    return true;
}

/* ENOSYS would make the kernel never ask again; what an older member of the cluster cannot, it may learn. */
static int error_of(uint16_t status)
{
    int error = status_errno(status);

    return error == ENOSYS ? EOPNOTSUPP : error;
}

static bool is_no_leader(uint16_t status)
{
    return status == STATUS_NO_LEADER || status == STATUS_NOT_LEADER;
}

static bool is_unavailable(uint16_t status)
{
    return is_no_leader(status) || (status >= STATUS_LEADER_CHANGED && status <= STATUS_TOO_MANY_REQUESTS);
}

/* Whether a read goes on with what this node has, after its barrier has failed. */
static bool reads_stale(const struct waiting *w)
{
    return w->m->opt.stale_without_quorum || (w->optional && is_no_leader(w->status));
}

static void settle_one(struct waiting *w, uint64_t now_ms)
{
    struct mount *m = w->m;
    bool barrier = w->cmd.kind == 0;

    if (w->status != STATUS_OK && w->row_seen && is_unavailable(w->status))
        w->status = STATUS_OK; /* the answer was lost, the row was not */
    if (w->status == STATUS_OK) {
        if (w->revision <= m->revision) {
            go_on(w, 0);
        } else if (now_ms >= w->deadline_ms + 1000) {
            go_on(w, ETIMEDOUT); /* the store does not come as far as the node said */
        } else {
            w->retry_ms = now_ms + 10;
        }
        return;
    }
    if (w->doubt.sequence != 0 && w->settles.sequence == 0 && has_fence_field(&w->cmd) && w->cmd.file.fence != 0 &&
        w->cmd.file.fence == m->locks.lease)
        fence_doubt(m, w->doubt);
    if (w->status == STATUS_FENCED && has_fence_field(&w->cmd) && w->cmd.file.fence == m->locks.lease)
        locks_lose(m);
    if (m->stopping || (w->doubt.sequence != 0 && w->settles.sequence == 0)) { /* A command in doubt must not be sent anew. */
        go_on(w, error_of(w->status));
        return;
    }
    if (is_busy(w, now_ms))
        return;
    if (is_no_leader(w->status)) {
        bool wait = barrier && !w->for_write ? !reads_stale(w) : may_be_election(w, now_ms);

        if (m->leaderless_since_ms == 0)
            m->leaderless_since_ms = now_ms;
        if (wait && now_ms + LEADER_RETRY_MS < w->deadline_ms) {
            delay(w, now_ms, LEADER_RETRY_MS);
            return;
        }
    }
    if (w->behind && is_unavailable(w->status) && now_ms + LEADER_RETRY_MS < w->deadline_ms) {
        delay(w, now_ms, LEADER_RETRY_MS);
        return;
    }
    if (barrier && w->status == STATUS_LEADER_CHANGED && now_ms + LEADER_RETRY_MS < w->deadline_ms) {
        delay(w, now_ms, LEADER_RETRY_MS);
        return;
    }
    if (barrier && !w->for_write && is_unavailable(w->status))
        go_on(w, reads_stale(w) ? 0 : ETIMEDOUT);
    else
        go_on(w, error_of(w->status));
}

static struct waiting *next_interrupted(struct mount *m, uint64_t now_ms)
{
    LIST_FOREACH(it, &m->interrupted) {
        struct waiting *w = LIST_ITEM(it, struct waiting, interrupted);

        if (now_ms >= w->started_ms + INTERRUPT_AFTER_MS)
            return w;
    }
    return NULL;
}

static void settle_interrupted(struct mount *m, uint64_t now_ms)
{
    struct waiting *w;

    while ((w = next_interrupted(m, now_ms)) != NULL) {
        list_remove(&w->interrupted);
        if (w->cmd.kind != 0 || w->state == WAIT_OTHER || w->state == WAIT_IDLE)
            continue;
        if (w->ticket != 0)
            client_cancel(m->client, w->ticket);
        w->ticket = 0;
        go_on(w, EINTR);
    }
}

void wait_settle(struct mount *m)
{
    uint64_t now_ms = client_now_ms();
    struct list round;
    bool behind = m->wanted_revision > m->revision || m->wanted_epoch > m->epoch;

    settle_interrupted(m, now_ms);
    LIST_FOREACH(it, &m->answered) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, link);

        behind = behind || w->revision > m->revision; /* also of a refusal: who tries again must know what it met */
    }
    if (behind)
        tail_advance(m);
    rights_renew(m); /* as they are behind what was waited for */
    /* What becomes due meanwhile is for the next turn. Moved in one piece, since going on frees and adds. */
    list_take(&m->answered, &round);
    while (!list_empty(&round)) {
        struct waiting *w = LIST_ITEM(round.next, struct waiting, link);

        list_remove(&w->link);
        list_push_back(&m->answered, &w->link);
        settle_one(w, now_ms);
    }
    LIST_FOREACH(it, &m->delayed) {
        struct waiting *w = LIST_ITEM(it, struct waiting, link);

        if (w->retry_ms <= now_ms || m->stopping) {
            list_remove(it);
            list_push_back(&round, it);
            it = &m->delayed; /* from the start: the ring has changed */
        }
    }
    while (!list_empty(&round)) {
        struct waiting *w = LIST_ITEM(round.next, struct waiting, link);

        list_remove(&w->link);
        ask(w);
    }
    while (!list_empty(&m->crowded) && (m->stopping || !is_crowded(LIST_ITEM(m->crowded.next, struct waiting, link)))) {
        struct waiting *w = LIST_ITEM(m->crowded.next, struct waiting, link);

        list_remove(&w->link);
        if (!w->behind)
            w->deadline_ms = now_ms + m->opt.timeout_ms;
        send_off(w);
    }
}

int wait_timeout_ms(const struct mount *m)
{
    uint64_t now_ms = client_now_ms(), at_ms = UINT64_MAX;

    LIST_FOREACH(it, &m->interrupted) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, interrupted);

        if (w->started_ms + INTERRUPT_AFTER_MS < at_ms)
            at_ms = w->started_ms + INTERRUPT_AFTER_MS;
    }
    LIST_FOREACH(it, &m->answered) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, link);

        if (w->retry_ms < at_ms)
            at_ms = w->retry_ms;
    }
    LIST_FOREACH(it, &m->delayed) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, link);

        if (w->retry_ms < at_ms)
            at_ms = w->retry_ms;
    }
    if (at_ms == UINT64_MAX)
        return -1;
    return at_ms <= now_ms ? 0 : (int)(at_ms - now_ms);
}

void wait_leader_changed(struct mount *m)
{
    if (client_leader(m->client) == 0) {
        if (m->leaderless_since_ms == 0)
            m->leaderless_since_ms = client_now_ms();
        return;
    }
    m->leaderless_since_ms = 0;
    LIST_FOREACH(it, &m->delayed)
        LIST_ITEM(it, struct waiting, link)->retry_ms = 0;
}

/* ---- inode numbers ---- */

static void inodes_came(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct list round;

    m->ino_asked = false;
    if (error == 0 && w->result_ino != 0) {
        if (m->ino_next == m->ino_end) {
            m->ino_next = w->result_ino;
            m->ino_end = w->result_ino + INODE_RANGE;
        } else {
            m->spare_next = w->result_ino;
            m->spare_end = w->result_ino + INODE_RANGE;
        }
    }
    list_take(&m->ino_waiters, &round);
    wait_free(w);
    while (!list_empty(&round)) {
        struct waiting *waiter = LIST_ITEM(round.next, struct waiting, link);

        go_on(waiter, error);
    }
}

void wait_ask_inodes(struct mount *m)
{
    struct waiting *w;

    if (m->ino_asked || m->stopping || m->spare_next != m->spare_end)
        return;
    w = wait_new(m, NULL, inodes_came);
    if (w == NULL)
        return;
    m->ino_asked = true;
    w->cmd.kind = COMMAND_ALLOC_INODES;
    w->cmd.alloc_inodes.count = INODE_RANGE;
    wait_propose(w);
}

int wait_ino(struct waiting *w, uint64_t *ret_ino)
{
    struct mount *m = w->m;

    if (m->ino_next == m->ino_end && m->spare_next != m->spare_end) {
        m->ino_next = m->spare_next;
        m->ino_end = m->spare_end;
        m->spare_next = m->spare_end = 0;
    }
    if (m->ino_end - m->ino_next < INODE_RANGE / 2)
        wait_ask_inodes(m);
    if (m->ino_next == m->ino_end) {
        wait_park(w, WAIT_OTHER, &m->ino_waiters);
        return -EAGAIN;
    }
    *ret_ino = m->ino_next++;
    return 0;
}
