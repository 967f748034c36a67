#include "sidecar/samples.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <time.h>

#include "sidecar/loops.h"
#include "sidecar/pages.h"

#define SAMPLES 300
#define SAMPLE_MS 2000

/* Totals since the start but for what is so at that moment, so that whoever reads them makes rates of any length. */
enum column { TIME_MS, REVISION, READS, SYNCS, SYNC_NS, WATCHES, LAGGING, BEHIND, COLUMNS };
static const char *const names[COLUMNS] = {"time_ms", "revision", "reads_total",     "syncs_total",
                                           "sync_ns_total", "watches", "watches_lagging", "slowest_behind"};

struct samples {
    uv_mutex_t lock;
    /* under it */
    uint64_t ring[SAMPLES][COLUMNS];
    size_t n, next;
    struct bytes status;
    /* of the loop that takes them */
    struct app *app;
    uv_timer_t timer;
    struct figures figures; /* while the node is asked */
    bool asking;
};

int samples_new(struct samples **ret_samples)
{
    struct samples *s = calloc(1, sizeof *s);

    if (s == NULL || uv_mutex_init(&s->lock) < 0) {
        free(s);
        return -ENOMEM;
    }
    *ret_samples = s;
    return 0;
}

void samples_free(struct samples *s)
{
    if (s == NULL)
        return;
    uv_mutex_destroy(&s->lock);
    figures_fini(&s->figures);
    bytes_fini(&s->status);
    free(s);
}

static uint64_t wall_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* ---- taking ---- */

static uint64_t number(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static void read_status(struct slice text, uint64_t row[COLUMNS])
{
    json_t *status = json_loadb((const char *)text.data, text.len, 0, NULL);
    const json_t *syncs = json_object_get(status, "log_syncs"), *count;
    size_t i;

    row[REVISION] = number(status, "revision");
    row[SYNC_NS] = number(syncs, "sum_ns");
    json_array_foreach(json_object_get(syncs, "counts"), i, count)
        row[SYNCS] += (uint64_t)json_integer_value(count);
    json_decref(status);
}

void samples_add(struct samples *s, uint64_t time_ms, const struct figures *f, struct slice status)
{
    uint64_t row[COLUMNS] = {[TIME_MS] = time_ms,
                             [WATCHES] = f->feed.watches,
                             [LAGGING] = f->feed.lagging,
                             [BEHIND] = f->slowest_behind};

    for (size_t i = 0; i < f->n_methods; i++)
        if (f->methods[i].method == &kv_range || f->methods[i].method == &kv_range_stream)
            row[READS] += f->methods[i].sums.started;
    if (status.len > 0)
        read_status(status, row);
    uv_mutex_lock(&s->lock);
    if (row[REVISION] == 0 && s->n > 0) /* the node did not answer: what it said last */
        for (int c = REVISION; c < COLUMNS; c++)
            row[c] = c == REVISION || c == SYNCS || c == SYNC_NS ? s->ring[(s->next + SAMPLES - 1) % SAMPLES][c] : row[c];
    memcpy(s->ring[s->next], row, sizeof row);
    s->next = (s->next + 1) % SAMPLES;
    s->n += s->n < SAMPLES;
    bytes_reset(&s->status);
    bytes_append(&s->status, status);
    uv_mutex_unlock(&s->lock);
}

/* A node whose status has this figure takes reports. They also show it that this loop runs. */
static void report(struct samples *s, struct slice json)
{
    static const char figure[] = "\"api_silent_ms\":";
    struct client *client = node_line_client(s->app->line);
    char budgets[SOCKET_API_MAX_BYTES];

    if (client == NULL || json.len == 0 || memmem(json.data, json.len, figure, sizeof figure - 1) == NULL)
        return;
    figures_exhausted(&s->figures, s->app, budgets, sizeof budgets);
    client_tell_api(client, budgets);
    node_line_touch(s->app->line);
}

static void on_status(void *arg, uint16_t status, struct slice json)
{
    struct samples *s = arg;

    s->asking = false;
    if (status == STATUS_OK)
        report(s, json);
    samples_add(s, wall_ms(), &s->figures, status == STATUS_OK ? json : slice_make(NULL, 0));
    figures_fini(&s->figures);
}

static void on_figures(void *arg, const struct figures *f)
{
    struct samples *s = arg;
    struct node_line *line = s->app->line;

    if (s->app->stopping || figures_add(&s->figures, f) < 0) {
        s->asking = false;
    } else if (node_line_connected(line) &&
               client_status(node_line_client(line), client_now_ms() + SAMPLE_MS, on_status, s) > 0) {
        node_line_touch(line);
    } else {
        on_status(s, STATUS_TIMEOUT, slice_make(NULL, 0));
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct samples *s = timer->data;

    if (!s->asking && loops_ask(s->app, on_figures, s) == 0)
        s->asking = true;
}

void samples_start(struct samples *s, struct app *app)
{
    s->app = app;
    uv_timer_init(app->loop, &s->timer);
    s->timer.data = s;
    uv_timer_start(&s->timer, on_timer, SAMPLE_MS, SAMPLE_MS);
}

void samples_stop(struct samples *s)
{
    uv_close((uv_handle_t *)&s->timer, NULL);
}

/* ---- writing ---- */

void samples_write(struct samples *s, uint64_t since_ms, struct bytes *out)
{
    const char *comma = "";

    page_put(out, "{\"interval_ms\":%d,\"columns\":[", SAMPLE_MS);
    for (int c = 0; c < COLUMNS; c++)
        page_put(out, "%s\"%s\"", c > 0 ? "," : "", names[c]);
    page_put(out, "],\"rows\":[");
    uv_mutex_lock(&s->lock);
    for (size_t i = 0; i < s->n; i++) {
        const uint64_t *row = s->ring[(s->next + SAMPLES - s->n + i) % SAMPLES];

        if (row[TIME_MS] <= since_ms)
            continue;
        page_put(out, "%s[", comma);
        for (int c = 0; c < COLUMNS; c++)
            page_put(out, "%s%llu", c > 0 ? "," : "", (unsigned long long)row[c]);
        page_put(out, "]");
        comma = ",";
    }
    page_put(out, "],\"node\":");
    if (s->status.len > 0)
        bytes_append(out, bytes_slice(&s->status));
    else
        page_put(out, "null");
    uv_mutex_unlock(&s->lock);
    page_put(out, "}\n");
}
