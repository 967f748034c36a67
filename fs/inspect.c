#include "fs/inspect.h"

#include <errno.h>
#include <string.h>

#include "fs/mount.h"

#define WARN_EVERY_MS 60000

void inspect_init(struct mount *m)
{
    list_init(&m->inspect.waiters);
}

void inspect_fini(struct mount *m)
{
    inspector_kill(&m->inspect.inspector);
}

static struct waiting *first_waiter(const struct inspect_queue *q)
{
    return LIST_ITEM(q->waiters.next, struct waiting, link);
}

/* The request has left the queue. With an error, wait_end() has taken it out, and an answer for it may still come. */
static void left_queue(struct waiting *w, int error)
{
    struct inspect_queue *q = &w->m->inspect;

    q->n_waiters--;
    if (error != 0 && q->asked) {
        inspector_kill(&q->inspector);
        q->asked = false;
    }
    w->then = w->again;
    w->inspection.then(w, error);
}

static void finish(struct waiting *w)
{
    list_remove(&w->link);
    w->state = WAIT_IDLE;
    left_queue(w, 0);
}

void inspect_call(struct waiting *w, wait_then then)
{
    struct inspect_queue *q = &w->m->inspect;

    w->inspection.makes_name = w->inspection.looks_again = false;
    if (fuse_req_ctx(w->req)->pid == 0 || q->n_waiters == INSPECT_WAITERS_MAX) {
        then(w, 0);
        return;
    }
    w->inspection.then = then;
    w->inspection.until_ms = client_now_ms() + w->m->opt.timeout_ms;
    w->again = w->then;
    w->then = left_queue;
    q->n_waiters++;
    wait_park(w, WAIT_OTHER, &q->waiters);
}

/* ---- writes ---- */

static size_t piece_bytes(const struct inspection *s)
{
    return s->size - s->checked < INSPECTOR_PIECE_BYTES ? s->size - s->checked : INSPECTOR_PIECE_BYTES;
}

/* Moves on to the next zero. Data without one cannot have been cut. */
static void skip_to_zero(struct inspection *s)
{
    const char *zero = memchr(s->data + s->checked, 0, s->size - s->checked);

    s->checked = zero != NULL ? (size_t)(zero - s->data) : s->size;
}

/* Any other difference than a zero means that the writer's buffer is no longer what the kernel has copied. */
static void repair(char *data, const char *given, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (data[i] != given[i] && data[i] != 0)
            return;
    memcpy(data, given, size);
}

static void write_inspected(struct waiting *w, int error)
{
    const struct inspection *s = &w->inspection;

    if (error != 0) {
        wait_fail(w, error);
        return;
    }
    w->m->takes_privileges = s->takes_privileges;
    ops_write(w->req, s->id, s->data, s->size, (off_t)s->at, &w->fi);
    wait_free(w);
}

void inspect_write(fuse_req_t req, fuse_ino_t id, const char *data, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    const struct handle *h = (const struct handle *)(uintptr_t)fi->fh;
    struct waiting *w;
    char *copy;

    if (!h->paged || fi->writepage || (fi->flags & O_APPEND) != 0 || memchr(data, 0, size) == NULL) {
        ops_write(req, id, data, size, off, fi);
        return;
    }
    w = wait_new(m, req, write_inspected);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    copy = arena_take(&w->arena, size);
    if (copy == NULL) {
        wait_fail(w, ENOMEM);
        return;
    }
    memcpy(copy, data, size);
    w->fi = *fi;
    w->inspection =
        (struct inspection){.data = copy, .size = size, .at = (uint64_t)off, .id = id, .takes_privileges = m->takes_privileges};
    skip_to_zero(&w->inspection);
    inspect_call(w, write_inspected);
}

/* ---- the loop ---- */

/* The inspector is replaced, and the first request goes on without its answer. */
static void give_up(struct mount *m, const char *why)
{
    struct inspect_queue *q = &m->inspect;
    struct waiting *w = first_waiter(q);
    const uint64_t now_ms = client_now_ms();

    inspector_kill(&q->inspector);
    q->asked = false;
    if (q->warned_ms == 0 || now_ms >= q->warned_ms + WARN_EVERY_MS) {
        log_warn(&m->log, "cannot inspect the system call of thread %d: %s; answering its request without that",
                 (int)fuse_req_ctx(w->req)->pid, why);
        q->warned_ms = now_ms;
    }
    finish(w);
}

static void take_answer(struct waiting *w, const struct inspector_answer *a)
{
    struct inspection *s = &w->inspection;

    s->makes_name = a->makes_name;
    s->looks_again = a->looks_again;
    if (a->size != 0 && a->size == piece_bytes(s)) {
        repair(s->data + s->checked, a->data, a->size);
        s->checked += a->size;
        skip_to_zero(s);
        if (s->checked < s->size)
            return;
    }
    finish(w);
}

static void receive(struct mount *m)
{
    struct inspect_queue *q = &m->inspect;
    struct inspector_answer answer;
    const int rc = inspector_receive(&q->inspector, &answer);

    if (rc == -EAGAIN)
        return;
    if (rc == 0 && q->asked) {
        q->asked = false;
        take_answer(first_waiter(q), &answer);
    } else if (q->asked) {
        give_up(m, "the inspector process has ended");
    } else {
        inspector_kill(&q->inspector);
    }
}

static void ask(struct mount *m, const struct waiting *w, uint64_t now_ms)
{
    const struct inspection *s = &w->inspection;
    const struct inspector_question question = {s->at + s->checked, (uint32_t)piece_bytes(s), fuse_req_ctx(w->req)->pid};
    const int rc = now_ms < s->until_ms ? inspector_ask(&m->inspect.inspector, &question) : -ETIMEDOUT;

    m->inspect.asked = rc == 0;
    m->inspect.answer_ms = now_ms + INSPECT_MS;
    if (rc < 0)
        give_up(m, strerror(-rc));
}

void inspect_work(struct mount *m, bool readable)
{
    struct inspect_queue *q = &m->inspect;

    if (readable && inspector_fd(&q->inspector) >= 0)
        receive(m);
    if (q->asked && client_now_ms() >= q->answer_ms)
        receive(m); /* the answer may have come during a long turn of the loop */
    if (q->asked && client_now_ms() >= q->answer_ms)
        give_up(m, "the inspector process has not answered in time");
    while (!q->asked && !list_empty(&q->waiters))
        ask(m, first_waiter(q), client_now_ms());
}

int inspect_timeout_ms(const struct mount *m)
{
    const struct inspect_queue *q = &m->inspect;
    uint64_t now_ms;

    if (!q->asked)
        return list_empty(&q->waiters) ? -1 : 0;
    now_ms = client_now_ms();
    return now_ms < q->answer_ms ? (int)(q->answer_ms - now_ms) : 0;
}
