/* commit=fsync: close() answers before the cluster does. What was closed is committed a moment later, by itself, and readers of
 * this mount see it meanwhile.
 *
 * A moment, because programs write a temporary file, close it and rename it: the rename then takes the content along, and both
 * are one revision. Whatever else changes names lets go first what was closed before it. An exclusive creation of a file is
 * sent behind that and answered when it is committed too; all other changes of names are only sent then, and fail if it was
 * refused (refusal.h). So no name replaces another, and none disappears, before the content that was written before. */
#include <errno.h>
#include <poll.h>

#include "fs/ahead.h"
#include "fs/condition.h"
#include "fs/refusal.h"

#define BEHIND_MS 5           /* between close() and the commit, if nothing makes it sooner */
#define BEHIND_FILES_MAX 4096 /* closed and not sent yet; then close() waits */
#define END_STOPPING_MS 1000  /* for the rest, when the mount was asked to stop and has waited before */

/* ---- what was closed ---- */

/* Its time has come, or a commit of the same file has ended. */
static void send_off(struct waiting *c, int error)
{
    struct mount *m = c->m;
    struct inode *i = heir_of(m, c->node);

    c->behind = true;
    if (i->buffer != NULL && i->buffer->dirty && commit_busy(c, i, send_off))
        return;
    if (i->buffer != NULL)
        i->buffer->closed = false;
    commit_launch_behind(m, i, c->number);
    wait_free(c);
}

static void give_up(struct waiting *c, int error)
{
    wait_free(c);
}

bool behind_close(struct mount *m, struct inode *i)
{
    struct waiting *c;

    if (!m->opt.commit_at_fsync || m->stopping || condition_of(m, i) != NULL || inode_is_dead(&m->inodes, i))
        return false;
    if (i->buffer->closed)
        return true;
    if (m->buffers.used_bytes > m->buffers.max_bytes / 2 || m->n_closed >= BEHIND_FILES_MAX ||
        ahead_is_needed(i->buffer->size - i->buffer->absent_bytes)) /* nor could a rename take it along */
        return false;
    c = wait_new(m, NULL, give_up);
    if (c == NULL)
        return false;
    c->node = i;
    inode_hold(i);
    c->retry_ms = client_now_ms() + BEHIND_MS;
    c->closed = true;
    if (m->n_closed++ == 0)
        list_init(&m->closed);
    wait_park(c, WAIT_OTHER, &m->closed);
    i->buffer->closed = true;
    return true;
}

static void launch_until(struct mount *m, uint64_t until_ms, const struct inode *but, const struct inode *but2)
{
    struct list round;

    if (m->n_closed == 0)
        return;
    list_take(&m->closed, &round);
    client_hold(m->client);
    while (!list_empty(&round)) {
        struct waiting *c = LIST_ITEM(round.next, struct waiting, link);
        const struct inode *i = heir_of(m, c->node);

        list_remove(&c->link);
        if (c->retry_ms > until_ms || i == but || i == but2) {
            list_push_back(&m->closed, &c->link);
            continue;
        }
        c->closed = false;
        m->n_closed--;
        send_off(c, 0);
    }
    client_release(m->client);
}

/* ---- who waits for it ---- */

static uint64_t oldest(const struct mount *m)
{
    uint64_t number = UINT64_MAX;

    LIST_FOREACH(it, &m->parked) {
        const struct waiting *w = LIST_ITEM(it, struct waiting, all);

        if (w->behind && w->number < number)
            number = w->number;
    }
    return number;
}

void behind_first(struct waiting *w, const struct inode *but, const struct inode *but2)
{
    if (!w->m->opt.commit_at_fsync || w->after != 0)
        return;
    launch_until(w->m, UINT64_MAX, but, but2);
    w->after = w->m->n_waits;
}

bool behind_wait(struct waiting *w, wait_then again)
{
    if (w->after == 0 || oldest(w->m) > w->after)
        return false;
    w->state = WAIT_OTHER;
    w->again = again;
    w->drains = true;
    w->m->n_drains++;
    return true;
}

bool behind_holds_up(struct waiting *w, const struct inode *but, wait_then again)
{
    int error;

    if (behind_wait(w, again))
        return true;
    error = refusal_for_order(w, but);
    if (error != 0)
        wait_fail(w, error);
    return error != 0;
}

/* The cluster cannot be reached: what was closed waits for it for long, its users do not. */
static bool is_over(const struct waiting *w, uint64_t now_ms)
{
    const struct mount *m = w->m;

    return now_ms >= w->deadline_ms && (m->leaderless_since_ms != 0 || !client_connected(m->client));
}

/* The first who need not wait any longer. */
static struct waiting *next_ready(const struct mount *m, uint64_t now_ms, int *ret_error)
{
    const uint64_t first = m->n_drains != 0 ? oldest(m) : 0;

    LIST_FOREACH(it, &m->parked) {
        struct waiting *w = LIST_ITEM(it, struct waiting, all);

        *ret_error = w->drains && first > w->after ? 0 : ETIMEDOUT;
        if ((w->drains && first > w->after) || ((w->drains || w->on_commit) && w->req != NULL && is_over(w, now_ms)))
            return w;
    }
    return NULL;
}

void behind_work(struct mount *m)
{
    uint64_t now_ms;
    struct waiting *w;
    int error;

    if (!m->opt.commit_at_fsync)
        return;
    now_ms = client_now_ms();
    launch_until(m, m->stopping ? UINT64_MAX : now_ms, NULL, NULL);
    while ((w = next_ready(m, now_ms, &error)) != NULL) {
        list_remove(&w->link);
        w->state = WAIT_IDLE;
        if (w->drains) {
            w->drains = false;
            m->n_drains--;
            w->again(w, error);
        } else {
            commit_late(w);
        }
    }
}

int behind_timeout_ms(const struct mount *m)
{
    uint64_t now_ms, at_ms;

    if (m->n_closed == 0)
        return -1;
    now_ms = client_now_ms();
    at_ms = LIST_ITEM(m->closed.next, struct waiting, link)->retry_ms;
    return at_ms <= now_ms ? 0 : (int)(at_ms - now_ms);
}

static void synced(struct waiting *w, int error)
{
    wait_fail(w, error != 0 ? error : refusal_for_order(w, NULL));
}

void behind_sync(struct mount *m, fuse_req_t req)
{
    struct waiting *w = wait_new(m, req, synced);

    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    behind_first(w, NULL, NULL);
    if (!behind_wait(w, synced))
        synced(w, 0);
}

void behind_end(struct mount *m)
{
    const uint64_t until_ms = client_now_ms() + (m->stopping ? END_STOPPING_MS : m->opt.timeout_ms);

    if (!m->opt.commit_at_fsync)
        return;
    while (commit_any(m) && client_now_ms() < until_ms) {
        struct pollfd p = {client_fd(m->client), POLLIN, 0};

        launch_until(m, UINT64_MAX, NULL, NULL);
        poll(&p, 1, 20);
        client_process(m->client);
        wait_settle(m);
    }
    if (commit_any(m))
        log_warn(&m->log, "%s was unmounted before all changes were committed: some of them may be lost", m->opt.mountpoint);
}
