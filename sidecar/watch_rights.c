#include "sidecar/watch_rights.h"

#include "sidecar/auth.h"
#include "sidecar/queue.h"
#include "sidecar/turn.h"
#include "sidecar/watch.h"

#include <errno.h>

/* ---- whose stream it is ---- */

/* *ret_rights is NULL if the stream has no user, or if the user was deleted. A later user of the same name is another user. */
static int load_rights(struct watch_owner *o, struct store_read *r, struct arena *arena, struct auth_rights **ret_rights)
{
    int rc = store_auth_rights(r, bytes_slice(&o->name), arena, ret_rights);

    if (rc == 0 && !o->exists) {
        o->exists = true;
        o->added = auth_rights_added(*ret_rights);
    }
    if (rc < 0 || auth_rights_added(*ret_rights) != o->added)
        *ret_rights = NULL;
    return rc == -ENOENT ? 0 : rc;
}

static void on_timer(uv_timer_t *timer)
{
    struct feed *f = timer->data;

    if (list_empty(&f->streams))
        uv_timer_stop(timer);
    else
        watch_rights_review(f, node_line_read(f->app->line)); /* after an error the next tick tries again */
}

void watch_review_init(struct feed *f)
{
    uv_timer_init(f->app->loop, &f->review.timer);
    f->review.timer.data = f;
}

void watch_owner_fini(struct watch_owner *o)
{
    bytes_fini(&o->name);
}

int watch_rights_begin(struct watch_stream *s)
{
    struct feed *f = s->feed;
    struct watch_owner *o = &s->owner;
    struct auth_rights *rights;
    struct store_read *r;
    struct arena arena;
    struct auth_id id;
    int rc;

    if (f->app->auth == NULL)
        return 0;
    if (!f->closing && !uv_is_active((uv_handle_t *)&f->review.timer))
        uv_timer_start(&f->review.timer, on_timer, FEED_REVIEW_MS, FEED_REVIEW_MS);
    if (o->name.len > 0 || auth_identify(s->call, &id) != STATUS_OK || id.len == 0)
        return 0;
    bytes_append(&o->name, slice_make(id.name, id.len));
    rc = bytes_status(&o->name);
    r = rc == 0 ? node_line_read(f->app->line) : NULL;
    arena_init(&arena);
    if (r != NULL)
        rc = load_rights(o, r, &arena, &rights);
    arena_fini(&arena);
    return rc;
}

struct watch_stream *watch_stream_below(struct grpc_call *call, struct slice prefix, const struct watch_sink *sink, void *ctx)
{
    struct watch_stream *s = watch_stream_new(call, sink, ctx);

    if (s == NULL || watch_rights_begin(s) < 0) {
        watch_stream_free(s);
        return NULL;
    }
    s->owner.prefix = prefix;
    return s;
}

/* ---- ending what is not allowed ---- */

static bool may_watch(const struct auth_rights *rights, const struct watch *w)
{
    const struct watch_group *g = w->group;

    return rights != NULL && auth_rights_allow(rights, AUTH_READ, g->key, g->to_infinity ? slice_make("", 1) : g->end);
}

/* clientv3 hides the reason when one watch is canceled, but it reports the status of a stream. So a stream that keeps no watch
 * ends as a whole, behind the events that are queued already. Returns 1 if the stream is gone. */
static int review_watches(struct watch_stream *s, const struct auth_rights *rights, struct arena *arena)
{
    struct watch **denied = arena_array(arena, s->n_watches, sizeof *denied);
    struct feed *f = s->feed;
    const uint64_t streams = f->counters.streams;
    size_t n = 0;

    if (denied == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < s->ids_cap; i++)
        if (s->ids[i] != NULL && !may_watch(rights, s->ids[i]))
            denied[n++] = s->ids[i];
    if (n == s->n_watches) {
        watch_stream_clear(s);
        list_remove(&s->progress_link);
        s->owner.denied = true;
        grpc_want_drained(s->call, 0);
        return 0;
    }
    for (size_t i = 0; i < n && f->counters.streams == streams; i++) /* an answer that cannot be sent ends the stream */
        watch_cancel_denied(denied[i]);
    return f->counters.streams != streams;
}

static int review_prefix(struct watch_stream *s, const struct auth_rights *rights, struct arena *arena)
{
    struct slice end;
    int rc = turn_prefix_end(s->owner.prefix, arena, &end);

    if (rc < 0 || (rights != NULL && auth_rights_allow(rights, AUTH_READ, s->owner.prefix, end)))
        return rc;
    queue_fail(s->call, STATUS_PERMISSION_DENIED);
    return 1;
}

/* Returns 1 if the stream is gone. */
static int review_stream(struct watch_stream *s, struct store_read *r)
{
    struct auth_rights *rights;
    struct arena arena;
    int rc;

    arena_init(&arena);
    rc = load_rights(&s->owner, r, &arena, &rights);
    if (rc == 0)
        rc = s->owner.prefix.len > 0 ? review_prefix(s, rights, &arena) : review_watches(s, rights, &arena);
    arena_fini(&arena);
    return rc;
}

/* The revision of users and roles, or 0 while nothing is checked. Enabling authentication does not raise the revision. */
static int read_revision(struct store_read *r, uint64_t *ret_revision)
{
    struct auth_state state;
    int rc = r != NULL ? store_auth_state(r, &state) : -EAGAIN;

    if (rc == 0)
        *ret_revision = state.enabled ? state.revision : 0;
    return rc;
}

int watch_rights_review(struct feed *f, struct store_read *r)
{
    uint64_t revision = 0;
    int rc = f->app->auth != NULL ? read_revision(r, &revision) : 0;

    if (rc < 0 || revision == f->review.revision)
        return rc;
    LIST_FOREACH_SAFE(it, &f->streams)
    {
        struct watch_stream *s = LIST_ITEM(it, struct watch_stream, link);

        if (revision != 0 && s->n_watches > 0 && (rc = review_stream(s, r)) < 0)
            return rc;
    }
    f->review.revision = revision;
    return 0;
}

bool watch_rights_end_if_denied(struct watch_stream *s, struct store_read *r)
{
    uint64_t revision = 0;
    int rc = s->feed->app->auth != NULL ? read_revision(r, &revision) : 0;

    if (rc == 0 && revision != 0)
        rc = review_stream(s, r);
    if (rc < 0)
        queue_fail(s->call, STATUS_TIMEOUT);
    return rc != 0;
}
