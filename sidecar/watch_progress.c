/* watch_progress.c - what streams hear without an event: progress, asked for or periodic, and that there is no leader. */
#include "sidecar/watch.h"

/* ---- progress ---- */

/* Up to where every live watch has been served. */
static int64_t delivered(const struct feed *f)
{
    return f->live.at_touch < f->live.n_touches ? f->tail - 1 : f->tail;
}

static bool starts_later(const struct watch_stream *s, int64_t revision)
{
    if (s->max_start <= revision + 1)
        return false;
    for (size_t i = 0; i < s->ids_cap; i++)
        if (s->ids[i] != NULL && s->ids[i]->next > revision + 1)
            return true;
    return false;
}

void feed_stream_reached(struct feed *f, struct watch_stream *s, int64_t revision)
{
    if (revision > s->reached)
        s->reached = revision;
    if (revision > f->revision)
        f->revision = revision; /* It was read before it was announced, and the tail has to follow. */
}

void feed_answer_progress(struct feed *f)
{
    int64_t revision = delivered(f);

    LIST_FOREACH_SAFE(it, &f->progress)
    {
        struct watch_stream *s = LIST_ITEM(it, struct watch_stream, progress_link);

        if (s->n_lagging > 0 || s->reached > revision || starts_later(s, revision))
            continue;
        while (s->asked.n > 0 && s->asked.revision <= revision) {
            for (size_t i = 0; i < s->asked.n; i++) /* as etcd: an answer for each */
                watch_send_progress(s, -1, revision);
            s->asked = s->asked_later;
            s->asked_later.n = 0;
        }
        if (s->asked.n == 0)
            list_remove(&s->progress_link);
    }
}

void feed_request_progress(struct feed *f, struct watch_stream *s, int64_t revision)
{
    struct progress_asked *a = s->asked.n == 0 || s->asked.revision == revision ? &s->asked : &s->asked_later;

    if (revision > f->revision)
        f->revision = revision; /* read before it was announced */
    if (s->asked.n == 0)
        list_push_back(&f->progress, &s->progress_link);
    *a = (struct progress_asked){revision, a->n + 1};
    feed_kick(f);
}

/* etcd's periodic progress: for watches that asked for it, are up to date and had nothing since the last time. */
void feed_on_progress_timer(uv_timer_t *timer)
{
    struct feed *f = timer->data;
    int64_t revision = delivered(f);

    LIST_FOREACH_SAFE(it, &f->streams)
    {
        struct watch_stream *s = LIST_ITEM(it, struct watch_stream, link);

        if (s->n_progress_notify == 0)
            continue;
        for (size_t i = 0; i < s->ids_cap; i++) {
            struct watch *w = s->ids[i];

            if (w == NULL || !w->progress_notify)
                continue;
            if (!w->sent && w->state == WATCH_IS_LIVE && w->next <= revision + 1 && !feed_stream_full(s))
                watch_send_progress(s, w->id, revision);
            w->sent = false;
        }
    }
}

/* ---- metadata hasleader ---- */

static void on_no_leader(uv_timer_t *timer)
{
    struct feed *f = timer->data;

    keepalive_no_leader(f->app);
    LIST_FOREACH_SAFE(it, &f->streams)
    {
        struct watch_stream *s = LIST_ITEM(it, struct watch_stream, link);

        if (grpc_require_leader(s->call))
            grpc_finish_status(s->call, STATUS_NO_LEADER);
    }
}

void feed_on_leader(struct feed *f, uint64_t leader)
{
    if (leader != 0)
        uv_timer_stop(&f->leader_timer);
    else if (!f->closing && !uv_is_active((uv_handle_t *)&f->leader_timer))
        uv_timer_start(&f->leader_timer, on_no_leader, 3 * node_line_election_ms(f->app->line), 0);
}

/* ---- the slowest ---- */

static void look(const struct list *watches, bool sweep, int64_t *least, size_t *looks)
{
    LIST_FOREACH(it, watches)
    {
        const struct watch *w = sweep ? LIST_ITEM(it, struct watch, sweep_link) : LIST_ITEM(it, struct watch, link);

        if ((*looks)++ == FEED_LOOK_MAX)
            return;
        if (w->next < *least)
            *least = w->next;
    }
}

uint64_t feed_behind(const struct feed *f)
{
    int64_t least = f->revision + 1;
    size_t looks = 0;

    if (f->counters.lagging == 0)
        return 0;
    look(&f->key_wait, false, &least, &looks);
    look(&f->sweep_wait, false, &least, &looks);
    look(&f->sweep, true, &least, &looks);
    LIST_FOREACH(it, &f->streams)
    {
        if (looks >= FEED_LOOK_MAX)
            break;
        looks++;
        look(&LIST_ITEM(it, struct watch_stream, link)->behind, false, &least, &looks);
    }
    return (uint64_t)(f->revision + 1 - least);
}
