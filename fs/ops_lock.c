/* flock(2) and fcntl(2) locks. Waiting for one is a late reply; a signal cancels it, and the cluster says which came first.
 *
 *     setlk_go -> (a new file is committed) -> (the session is there) -> LOCK -> granted: reply
 *                                                                       |  `-> EAGAIN
 *                                                                       `-> queued -- EVENT_LOCK in the log --> reply
 *                                                                              `-- signal --> CANCEL -> EINTR, or granted
 *
 * Before an unlock, what was written is committed. The owner of fcntl locks loses them with any close of the file (FLUSH), of
 * flock locks with the last close of the open file (RELEASE). */
#include <errno.h>
#include <stdlib.h>
#include <sys/file.h>

#include "fs/fence.h"
#include "fs/mount.h"
#include "fs/refusal.h"

static void setlk_go(struct waiting *w, int error);

static struct handle *handle_of(const struct fuse_file_info *fi)
{
    return (struct handle *)(uintptr_t)fi->fh;
}

static void unpark(struct waiting *w)
{
    if (w->lock.queued)
        w->m->locks.n_waiters--;
    w->lock.queued = false;
    if (w->lock.partner != NULL)
        w->lock.partner->lock.partner = NULL;
    w->lock.partner = NULL;
}

static void reply(struct waiting *w, int error)
{
    unpark(w);
    if (w->req != NULL) {
        fuse_req_interrupt_func(w->req, NULL, NULL);
        fuse_reply_err(w->req, error);
    }
    wait_free(w);
}

/* ---- locking ---- */

static void lock_granted(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *i = inode_heir(w->node);

    (void)error; /* of the time that it waited: it has the lock */
    if (fence_is_lost(m, w->cmd.lock.lease)) { /* The session has ended since the grant. */
        w->lock.granted = false;
        unpark(w);
        list_remove(&w->link);
        w->state = WAIT_IDLE;
        w->deadline_ms = client_now_ms() + m->opt.timeout_ms;
        setlk_go(w, 0);
        return;
    }
    i->lock_token = w->lock.token;
    fence_granted(m, &w->cmd.lock, w->lock.thread, (const void *)(uintptr_t)w->fi.fh);
    if (i->buffer != NULL && i->buffer->dirty)
        buffer_fence(i->buffer, w->cmd.lock.lease, w->lock.thread, 0);
    if (!locks_marked(i, w->cmd.lock.owner, w->cmd.lock.kind)) /* a release was under way, and the lock came after it */
        locks_mark(m, i, w->cmd.lock.owner, w->cmd.lock.kind, (const void *)(uintptr_t)w->fi.fh);
    locks_note(m, w->cmd.lock.owner, w->lock.thread);
    reply(w, 0);
}

static void cancel_done(struct waiting *c, int error)
{
    struct waiting *w = c->lock.partner;
    bool has_it = error == 0 && c->lock.granted;

    if (w != NULL && (has_it || w->lock.granted)) {
        w->lock.token = has_it ? c->lock.token : w->lock.token;
        lock_granted(w, 0);
    } else if (w != NULL) {
        reply(w, EINTR); /* without an answer too: what it may get after all is released at the next close */
    }
    c->lock.partner = NULL;
    wait_free(c);
}

/* Not to be told to anybody (w NULL), or to one who waits for the answer. */
static void cancel(struct mount *m, struct inode *i, const struct lock_op *op, struct waiting *w)
{
    struct waiting *c = wait_new(m, NULL, cancel_done);

    if (c == NULL)
        return;
    c->node = i;
    inode_hold(i);
    c->cmd.kind = COMMAND_FILE_LOCK_CANCEL;
    c->cmd.lock = *op;
    c->lock.partner = w;
    if (w != NULL)
        w->lock.partner = c;
    wait_propose(c);
}

static void on_interrupt(fuse_req_t req, void *data)
{
    struct waiting *w = data;

    w->lock.signalled = true;
    if (list_empty(&w->interrupted)) /* libfuse still needs the request here: the loop answers it */
        list_push_back(&w->m->locks.interrupted, &w->interrupted);
}

static void lock_interrupted(struct waiting *w)
{
    if (w->lock.queued && w->lock.partner == NULL && !w->lock.granted)
        cancel(w->m, inode_heir(w->node), &w->cmd.lock, w);
}

static void queue(struct waiting *w)
{
    struct mount *m = w->m;

    w->lock.queued = true;
    w->again = setlk_go; /* if the session ends meanwhile */
    w->then = reply;     /* if the mount does */
    wait_park(w, WAIT_OTHER, &m->locks.waiters);
    m->locks.n_waiters++;
    if (w->lock.signalled)
        cancel(m, inode_heir(w->node), &w->cmd.lock, w);
}

static void unlock_go(struct waiting *w, int error);

/* flock(2) that does not wait: as on one machine, who cannot get the other type of lock has given up the one that he had. Else
 * two readers who try again and again to become the writer would both try for ever. */
static void refused(struct waiting *w)
{
    if (!w->lock.converts) {
        if (w->cmd.lock.kind == LOCK_FLOCK)
            locks_unmark(w->m, inode_heir(w->node), w->cmd.lock.owner, w->cmd.lock.kind, w->cmd.lock.request);
        reply(w, EAGAIN);
        return;
    }
    fuse_req_interrupt_func(w->req, NULL, NULL);
    w->lock.commit_error = EAGAIN;
    w->then = unlock_go;
    w->again = unlock_go;
    commit_start(w, inode_heir(w->node));
}

static void lock_answered(struct waiting *w, int error)
{
    struct mount *m = w->m;

    if (w->status == STATUS_LEASE_NOT_FOUND) {
        if (w->cmd.lock.lease == m->locks.lease)
            locks_lose(m);
        setlk_go(w, client_now_ms() >= w->deadline_ms ? ETIMEDOUT : 0);
    } else if (error == EAGAIN) {
        refused(w);
    } else if (error != 0) {
        if (error == ETIMEDOUT) /* it may have been granted, or be queued */
            cancel(m, inode_heir(w->node), &w->cmd.lock, NULL);
        reply(w, error == EROFS ? ENOLCK : error);
    } else if (w->lock.granted && echo_plan_pages_until_ms(m, client_now_ms()) != 0) {
        wait_park(w, WAIT_OTHER, &m->locks.granted);
    } else if (w->lock.granted) {
        lock_granted(w, 0);
    } else {
        queue(w);
    }
}

static void setlk_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct inode *i = inode_heir(w->node);

    if (w->lock.queued) { /* the session ended while it waited */
        unpark(w);
        w->deadline_ms = client_now_ms() + m->opt.timeout_ms;
    }
    if (error == 0 && i->lock_lost)
        error = EIO;
    if (error == 0 && w->lock.signalled)
        error = EINTR;
    if (error == 0 && m->locks.n_waiters >= LOCKS_WAITERS_MAX)
        error = ENOLCK;
    if (error != 0) {
        reply(w, error);
        return;
    }
    w->again = setlk_go;
    if (i->fresh && !inode_is_dead(&m->inodes, i)) {
        w->then = setlk_go;
        commit_start(w, i);
        return;
    }
    if (!locks_ready(w) || !locks_owner_is_new(w))
        return;
    w->cmd.kind = COMMAND_FILE_LOCK;
    w->cmd.lock.ino = i->ino;
    w->cmd.lock.session = m->locks.session;
    w->cmd.lock.lease = m->locks.lease;
    w->cmd.lock.request = ++m->locks.next_request;
    w->lock.granted = false;
    w->then = lock_answered;
    w->lock.converts = w->cmd.lock.kind == LOCK_FLOCK && locks_marked(i, w->cmd.lock.owner, LOCK_FLOCK);
    /* Marked before it is known: what may be held is released at close, whatever became of the answer. */
    locks_mark(m, i, w->cmd.lock.owner, w->cmd.lock.kind, (const void *)(uintptr_t)w->fi.fh);
    wait_propose(w);
}

/* ---- unlocking ---- */

/* A close behind the release by another one, which goes on if this one does not wait any longer. */
static void release_again(struct waiting *w, int error)
{
    if (error != 0)
        wait_fail(w, w->lock.commit_error != 0 ? w->lock.commit_error : ENOLCK);
    else
        unlock_go(w, 0);
}

/* The release has also taken the places of the owner in the queue. Threads that wait, or that got a lock before the release,
 * ask again, since a close() ends nobody's wait. */
static void ask_again(struct mount *m, const struct lock_op *op)
{
    struct list *lists[] = {&m->locks.granted, &m->locks.waiters}, round;

    list_init(&round);
    for (size_t n = 0; n < sizeof(lists) / sizeof(lists[0]); n++) {
        LIST_FOREACH_SAFE(it, lists[n]) {
            const struct waiting *w = LIST_ITEM(it, struct waiting, link);

            if (w->cmd.lock.ino != op->ino || w->cmd.lock.owner != op->owner || w->cmd.lock.kind != op->kind)
                continue;
            list_remove(it);
            list_push_back(&round, it);
        }
    }
    wait_go_on_all(&round, 0);
}

/* The release goes on without its caller. */
static void answer_early(struct waiting *w)
{
    if (w->req != NULL)
        fuse_reply_err(w->req, w->lock.commit_error != 0 ? w->lock.commit_error : ENOLCK);
    w->req = NULL;
}

static void unlock_done(struct waiting *w, int error)
{
    struct lock_op *op = &w->cmd.lock;
    struct mount *m = w->m;

    if (w->status == STATUS_LEASE_NOT_FOUND)
        error = 0; /* then it is unlocked already */
    if (error != 0 && op->all && m->locks.state == LOCKS_UP && m->locks.session == op->session && !m->stopping) {
        /* Nobody else will release them: until it is done, or the session is over. */
        answer_early(w);
        wait_propose_later(w);
        return;
    }
    /* A release that has failed here is not repeated, because the session or the mount ends. */
    if (op->all || (error == 0 && (op->kind == LOCK_FLOCK || (op->start == 0 && op->end == UINT64_MAX))))
        locks_unmark(m, inode_heir(w->node), op->owner, op->kind, w->lock.last);
    if (error == 0 && !op->all) {
        const int loss = fence_unlocked(m, op);

        w->lock.commit_error = w->lock.commit_error != 0 ? w->lock.commit_error : loss;
    }
    if (w->req != NULL)
        fuse_reply_err(w->req, w->lock.commit_error != 0 ? w->lock.commit_error : error == EROFS ? ENOLCK : error);
    if (error == 0 && op->all)
        ask_again(m, op);
    wait_free(w);
    locks_follow(m);
}

/* A commit whose answer did not come in time must not take effect under the next holder's lock. So the unlock is sent only
 * when the cluster has said what became of that commit. After an error, unlock_done() asks again or gives up. */
static void doubt_settled(struct waiting *w, int error)
{
    if (error != 0 && w->doubt.sequence != 0) {
        unlock_done(w, error);
        return;
    }
    fence_settled(w->m, w->settles);
    w->settles = (struct client_number){0};
    unlock_go(w, 0);
}

static bool has_fenced_content(const struct inode *i)
{
    return i->buffer != NULL && buffer_fence_lease(i->buffer) != 0;
}

/* Behind the commit of what was written under the lock. w->lock.commit_error: what the caller is told, of that. */
static void unlock_go(struct waiting *w, int error)
{
    struct mount *m = w->m;

    w->cmd.lock.ino = inode_heir(w->node)->ino;
    if (error != 0 && !w->cmd.lock.all && !fence_has_lost(m, &w->cmd.lock)) {
        wait_fail(w, refusal_for_commit(m, inode_heir(w->node), NULL, error, false));
        return;
    }
    if (w->lock.commit_error == 0)
        w->lock.commit_error = w->req != NULL ? refusal_for_commit(m, inode_heir(w->node), NULL, error, true) : error;
    if (error != 0 && w->cmd.lock.all && has_fenced_content(inode_heir(w->node)))
        commit_discard(m, inode_heir(w->node), error); /* Another attempt would change the file under the next holder's lock. */
    behind_first(w, NULL, NULL); /* the lock may be for another file, which was closed */
    if (error == 0 && behind_wait(w, unlock_go))
        return;
    if (w->lock.commit_error == 0)
        w->lock.commit_error = refusal_for_order(w, NULL);
    if (w->cmd.lock.all && w->req != NULL && !w->lock.releasing) {
        w->then = w->again = release_again;
        if (!locks_owner_is_new(w))
            return;
        locks_releasing(inode_heir(w->node), w->cmd.lock.owner, w->cmd.lock.kind);
        w->lock.releasing = true;
    }
    w->cmd.lock.session = m->locks.session;
    w->cmd.lock.lease = m->locks.lease;
    w->lock.last = m->locks.next_request;
    if (m->locks.state != LOCKS_UP || !locks_marked(inode_heir(w->node), w->cmd.lock.owner, w->cmd.lock.kind)) {
        w->status = STATUS_OK;
        unlock_done(w, 0);
        return;
    }
    w->cmd.kind = COMMAND_FILE_UNLOCK;
    w->deadline_ms = client_now_ms() + m->opt.timeout_ms;
    w->settles = m->locks.n_doubts != 0 ? m->locks.doubts[0] : (struct client_number){0};
    w->then = w->settles.sequence != 0 ? doubt_settled : unlock_done;
    if (w->cmd.lock.all && w->lock.commit_error != 0 && has_fenced_content(inode_heir(w->node)) &&
        inode_heir(w->node)->committing) { /* The caller has stopped waiting for a commit that is still under way. */
        answer_early(w);
        w->settles = (struct client_number){0};
        w->then = unlock_go;
        commit_busy(w, inode_heir(w->node), unlock_go);
        return;
    }
    wait_propose(w);
}

/* Commits, unlocks everything of the owner, and tells req (if there is one) what the commit ended with. */
void ops_lock_release(struct mount *m, fuse_req_t req, struct inode *i, uint64_t owner, int kind)
{
    struct waiting *w = wait_new(m, req, unlock_go);

    if (req == NULL)
        locks_releasing(i, owner, kind);
    if (w == NULL) {
        if (req != NULL)
            fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    w->cmd.lock = (struct lock_op){.owner = owner, .kind = kind, .all = true, .end = UINT64_MAX};
    commit_start(w, i);
}

const struct lock_calls *ops_lock_calls(void)
{
    static const struct lock_calls calls = {lock_granted, lock_interrupted, ops_lock_release};

    return &calls;
}

/* ---- requests ---- */

static struct waiting *begin(fuse_req_t req, struct fuse_file_info *fi, wait_then then)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = handle_of(fi)->node;
    struct waiting *w = NULL;

    if (handle_of(fi)->echo)
        fuse_reply_err(req, EBADF);
    else if ((w = wait_new(m, req, then)) == NULL)
        fuse_reply_err(req, ENOMEM);
    if (w == NULL)
        return NULL;
    w->node = i;
    inode_hold(i);
    w->cmd.lock = (struct lock_op){.owner = fi->lock_owner};
    w->lock.thread = fuse_req_ctx(req)->pid;
    w->fi = *fi;
    return w;
}

static void set_range(struct lock_op *op, const struct flock *lock)
{
    op->kind = LOCK_POSIX;
    op->type = lock->l_type == F_RDLCK ? LOCK_SHARED : LOCK_EXCLUSIVE;
    op->start = (uint64_t)lock->l_start;
    op->end = lock->l_len == 0 ? UINT64_MAX : (uint64_t)lock->l_start + (uint64_t)lock->l_len - 1;
    op->pid = (uint32_t)lock->l_pid;
}

static void set_lock(struct waiting *w, bool unlock, bool wait)
{
    if (unlock) {
        locks_read(w->m);
        w->then = unlock_go;
        w->again = unlock_go;
        w->cmd.lock.ino = inode_heir(w->node)->ino;
        if (locks_marked(inode_heir(w->node), w->cmd.lock.owner, w->cmd.lock.kind) || fence_has_lost(w->m, &w->cmd.lock))
            commit_start(w, inode_heir(w->node));
        else
            reply(w, 0);
        return;
    }
    w->cmd.lock.wait = wait;
    fuse_req_interrupt_func(w->req, on_interrupt, w);
    setlk_go(w, 0);
}

void ops_setlk(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    struct waiting *w = begin(req, fi, setlk_go);

    if (w == NULL)
        return;
    set_range(&w->cmd.lock, lock);
    set_lock(w, lock->l_type == F_UNLCK, sleep != 0);
}

void ops_flock(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, int op)
{
    struct waiting *w = begin(req, fi, setlk_go);

    if (w == NULL)
        return;
    w->cmd.lock.kind = LOCK_FLOCK;
    w->cmd.lock.type = (op & LOCK_SH) != 0 ? LOCK_SHARED : LOCK_EXCLUSIVE;
    w->cmd.lock.end = UINT64_MAX;
    w->cmd.lock.pid = (uint32_t)fuse_req_ctx(req)->pid;
    set_lock(w, (op & LOCK_UN) != 0, (op & LOCK_NB) == 0);
}

static void getlk_go(struct waiting *w, int error)
{
    struct mount *m = w->m;
    struct flock lock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    struct lock_op *op = w->lock.query, other;
    bool found = false;
    int rc = -error;

    op->ino = inode_heir(w->node)->ino;
    op->session = m->locks.session != 0 ? m->locks.session : 1; /* without one: nobody's */
    if (rc == 0)
        rc = tail_advance(m); /* locks come and go without a revision */
    if (rc == 0 && !inode_heir(w->node)->fresh)
        rc = store_lock_query(m->read, op, &other, &found);
    if (rc < 0) {
        wait_fail(w, errno_of(rc));
        return;
    }
    if (found) {
        lock.l_type = other.type == LOCK_SHARED ? F_RDLCK : F_WRLCK;
        lock.l_start = (off_t)other.start;
        lock.l_len = other.end == UINT64_MAX ? 0 : (off_t)(other.end - other.start + 1);
        lock.l_pid = other.session == m->locks.session ? (pid_t)other.pid : 0; /* of another machine: nobody here */
    }
    fuse_reply_lock(w->req, &lock);
    wait_free(w);
}

void ops_getlk(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi, struct flock *lock)
{
    struct waiting *w = begin(req, fi, getlk_go);

    if (w == NULL)
        return;
    w->lock.query = arena_alloc(&w->arena, sizeof(*w->lock.query));
    if (w->lock.query == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    *w->lock.query = w->cmd.lock;
    set_range(w->lock.query, lock);
    wait_barrier(w);
}
