/* grpc.c - calls: from headers and DATA to messages, and from messages to an answer. */
#include "grpc/conn.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- bodies and messages ---- */

struct body *body_new(size_t len)
{
    struct body *b = len <= UINT32_MAX ? malloc(sizeof *b + len) : NULL;

    if (b == NULL)
        return NULL;
    *b = (struct body){.refs = 1, .len = (uint32_t)len};
    return b;
}

struct body *body_copy(struct slice s)
{
    struct body *b = body_new(s.len);

    if (b != NULL && s.len > 0)
        memcpy(b->data, s.data, s.len);
    return b;
}

void body_unref(struct body *b)
{
    if (b != NULL && --b->refs == 0)
        free(b);
}

struct grpc_out *grpc_out_new(size_t head_len, size_t n_bodies)
{
    size_t head = GRPC_PREFIX_BYTES + head_len;
    size_t padded = (head + sizeof(void *) - 1) / sizeof(void *) * sizeof(void *);
    struct grpc_out *out = malloc(sizeof *out + padded + n_bodies * sizeof(struct body *));

    if (out == NULL)
        return NULL;
    *out = (struct grpc_out){.head_len = (uint32_t)head, .n_bodies = (uint32_t)n_bodies};
    out->bodies = (struct body **)(void *)(out->head + padded);
    memset(out->bodies, 0, n_bodies * sizeof(struct body *));
    return out;
}

void grpc_out_free(struct grpc_out *out)
{
    if (out == NULL)
        return;
    for (uint32_t i = 0; i < out->n_bodies; i++)
        body_unref(out->bodies[i]);
    free(out->part);
    free(out);
}

/* ---- accounting ---- */

static void account_output(struct grpc_call *call, ssize_t delta)
{
    call->out_bytes = (size_t)((ssize_t)call->out_bytes + delta);
    call->conn->output_bytes = (size_t)((ssize_t)call->conn->output_bytes + delta);
    call->conn->server->counters.output_bytes = (size_t)((ssize_t)call->conn->server->counters.output_bytes + delta);
}

void call_account_input(struct grpc_call *call)
{
    ssize_t delta = (ssize_t)(grpc_frames_held(&call->frames) + call->form_held) - (ssize_t)call->held[GRPC_BUDGET_INPUT];
    bool refused = delta > 0 && !call->finished && !conn_may_take(call->conn, GRPC_BUDGET_INPUT, (size_t)delta);

    call_hold(call, GRPC_BUDGET_INPUT, delta);
    call->conn->server->counters.input_bytes += (size_t)delta;
    if (refused)
        grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
}

static void drop_input(struct grpc_call *call)
{
    grpc_frames_fini(&call->frames);
    call_account_input(call);
}

void call_heard(struct grpc_call *call, size_t bytes)
{
    if (call_incomplete(call))
        pace_note(&call->heard, call->conn->server, bytes);
    else
        pace_restart(&call->heard, call->conn->server);
}

/* Drops queued messages; the one that is partly out stays. */
static void drop_output(struct grpc_call *call, bool all)
{
    struct grpc_out *out = call->out_first;

    if (out != NULL && call->out_offset > 0 && !all) {
        struct grpc_out *rest = out->next;

        out->next = NULL;
        call->out_last = &out->next;
        out = rest;
    } else {
        if (out != NULL)
            account_output(call, (ssize_t)call->out_offset); /* what has gone was accounted for already */
        call->out_first = NULL;
        call->out_last = &call->out_first;
        call->out_offset = 0;
    }
    while (out != NULL) {
        struct grpc_out *next = out->next;

        account_output(call, -(ssize_t)out->total);
        call_hold_out(call, out, false);
        grpc_out_free(out);
        out = next;
    }
}

/* ---- the life of a call ---- */

struct grpc_call *call_new(struct conn *c, int32_t stream_id)
{
    struct grpc_call *call = conn_may_take(c, GRPC_BUDGET_CALLS, 1) ? calloc(1, sizeof *call) : NULL;

    if (call == NULL)
        return NULL;
    call->conn = c;
    call->stream_id = stream_id;
    call->out_last = &call->out_first;
    list_init(&call->drained_link);
    list_init(&call->waiting_link);
    call_hold(call, GRPC_BUDGET_CALLS, 1);
    pace_restart(&call->heard, c->server);
    list_push_back(&c->calls, &call->link);
    c->n_calls++;
    c->server->counters.calls_open++;
    return call;
}

unsigned grpc_class_ms(size_t class)
{
    static const uint16_t bounds[GRPC_CLASSES] = {5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000};

    return bounds[class];
}

/* One line a second: who is slow is so a thousand times. */
static void tell_slow(struct grpc_call *call, uint64_t took_ms)
{
    struct grpc_server *s = call->conn->server;
    uint64_t now = uv_now(s->loop);

    if (s->config.slow_ms == 0 || took_ms < s->config.slow_ms || call->method->method->kind != GRPC_UNARY ||
        call->method->method->waits)
        return;
    s->slow_untold++;
    if (s->slow_told_ms != 0 && now - s->slow_told_ms < 1000)
        return;
    log_warn(s->config.log, "%s took %llu ms (%llu calls took longer than %llu ms)", call->method->method->path,
             (unsigned long long)took_ms, (unsigned long long)s->slow_untold, (unsigned long long)s->config.slow_ms);
    s->slow_untold = 0;
    s->slow_told_ms = now;
}

/* The server's time: a long answer goes on as the client reads it. */
static void count_end(struct grpc_call *call, enum grpc_code code)
{
    struct grpc_method_sums *sums;
    uint64_t took_ns;
    size_t class = 0;

    if (!call->begun || call->method == NULL)
        return;
    sums = &call->method->sums;
    took_ns = (call->answered_ns != 0 ? call->answered_ns : uv_hrtime()) - call->begun_ns;
    while (class < GRPC_CLASSES && took_ns > grpc_class_ms(class) * (uint64_t)1000000)
        class++;
    sums->by_code[code]++;
    sums->by_class[class]++;
    sums->took_ns += took_ns;
    tell_slow(call, took_ns / 1000000);
}

static void end_call(struct grpc_call *call)
{
    if (call->ended)
        return;
    call->ended = true;
    if (call->begun && call->method != NULL) {
        if (call->method->method->kind == GRPC_STREAM)
            call->conn->server->counters.streams_open--;
        if (call->method->method->end != NULL)
            call->method->method->end(call);
    }
    call->state = NULL;
    call_release(call);
}

void call_free(struct grpc_call *call)
{
    if (!call->finished)
        count_end(call, GRPC_CANCELED);
    call->finished = true;
    end_call(call);
    drop_output(call, true);
    deadlines_remove(&call->conn->server->deadlines, &call->deadline);
    http_close(call);
    drop_input(call);
    grpc_give_back(call, GRPC_BUDGET_CALLS, SIZE_MAX);
    list_remove(&call->drained_link);
    list_remove(&call->link);
    call->conn->n_calls--;
    call->conn->server->counters.calls_open--;
    while (call->metadata != NULL) {
        struct metadata *m = call->metadata;

        call->metadata = m->next;
        free(m);
    }
    free(call->path);
    free(call->message);
    free(call);
}

static bool slice_is(struct slice s, const char *text)
{
    return slice_equal(s, slice_from_str(text));
}

struct grpc_method_counts *call_find_method(struct grpc_server *s, struct slice path)
{
    size_t low = 0, high = s->n_methods;

    while (low < high) {
        size_t middle = (low + high) / 2;
        int c = slice_cmp(path, slice_from_str(s->methods[middle].method->path));

        if (c == 0)
            return &s->methods[middle];
        if (c < 0)
            high = middle;
        else
            low = middle + 1;
    }
    return NULL;
}

/* ---- metadata ---- */

static int add_metadata(struct grpc_call *call, int where, struct slice name, struct slice value)
{
    struct metadata *m = malloc(sizeof *m + name.len + value.len), **at = &call->metadata;

    if (m == NULL)
        return -ENOMEM;
    *m = (struct metadata){NULL, where, (uint32_t)name.len, (uint32_t)value.len};
    memcpy(m->bytes, name.data, name.len);
    if (value.len > 0)
        memcpy(m->bytes + name.len, value.data, value.len);
    while (*at != NULL) /* there are few, and they keep their order */
        at = &(*at)->next;
    *at = m;
    return 0;
}

/* What a service asks for is kept; bounded, as all headers are. */
void call_keep_metadata(struct grpc_call *call, struct slice name, struct slice value)
{
    const char *const *wanted = call->conn->server->config.metadata;

    for (; wanted != NULL && *wanted != NULL; wanted++)
        if (slice_is(name, *wanted))
            add_metadata(call, METADATA_RECEIVED, name, value);
}

struct slice grpc_metadata(const struct grpc_call *call, const char *name)
{
    for (const struct metadata *m = call->metadata; m != NULL; m = m->next)
        if (m->where == METADATA_RECEIVED && slice_is(slice_make(m->bytes, m->name_len), name))
            return slice_make(m->bytes + m->name_len, m->value_len);
    return slice_make(NULL, 0);
}

bool grpc_common_name(const struct grpc_call *call, char *out, size_t size)
{
    const struct tls_conn *tls = call->conn->tls;

    return !call->is_http && tls != NULL && tls_conn_has_cert(tls) && tls_conn_common_name(tls, out, size);
}

int grpc_add_metadata(struct grpc_call *call, bool at_end, const char *name, struct slice value)
{
    int where = at_end ? METADATA_END : METADATA_HEAD, n = 0;

    for (const struct metadata *m = call->metadata; m != NULL; m = m->next)
        n += (int)m->where == where;
    return n < GRPC_METADATA_MAX ? add_metadata(call, where, slice_from_str(name), value) : -E2BIG;
}

static void take_encoding(struct grpc_call *call, struct slice value)
{
    call->encoding = slice_is(value, "identity") ? ENCODING_NONE : slice_is(value, "gzip") ? ENCODING_GZIP : ENCODING_UNKNOWN;
    if (call->encoding == ENCODING_UNKNOWN && call->path == NULL)
        call->path = strndup((const char *)value.data, value.len < 64 ? value.len : 64);
}

void call_header(struct grpc_call *call, struct slice name, struct slice value)
{
    call->headers_bytes += name.len + value.len + 32;
    if (name.len == 0)
        return;
    /* What is no method of gRPC may be of plain HTTP, where any header may be asked for. */
    if (call->method == NULL && !call->is_grpc && (name.data[0] != ':' || slice_is(name, ":authority")))
        add_metadata(call, METADATA_HTTP, name, value);
    if (call->conn->server->config.metadata != NULL)
        call_keep_metadata(call, name, value);
    switch (name.data[0]) {
    case ':':
        if (slice_is(name, ":path")) {
            call->method = call_find_method(call->conn->server, value);
            if (call->method == NULL && call->path == NULL)
                call->path = strndup((const char *)value.data, value.len < 1024 ? value.len : 1024);
        } else if (slice_is(name, ":method")) {
            call->http_method = slice_is(value, "GET")       ? 'G'
                                : slice_is(value, "HEAD")    ? 'H'
                                : slice_is(value, "POST")    ? 'P'
                                : slice_is(value, "OPTIONS") ? 'O'
                                                          : 0;
        }
        break;
    case 'c':
        if (slice_is(name, "content-type")) {
            struct slice grpc = slice_from_str("application/grpc");

            call->is_grpc = slice_has_prefix(value, grpc) &&
                            (value.len == grpc.len || value.data[grpc.len] == '+' || value.data[grpc.len] == ';');
        }
        break;
    case 'g':
        if (slice_is(name, "grpc-timeout")) {
            call->has_timeout = true;
            call->bad_timeout = grpc_timeout_parse(value, &call->timeout_ms) < 0;
        } else if (slice_is(name, "grpc-encoding")) {
            take_encoding(call, value);
        }
        break;
    case 'h':
        if (slice_is(name, "hasleader"))
            call->require_leader = slice_is(value, "true");
        break;
    default:
        break;
    }
}

static void finish_unknown(struct grpc_call *call)
{
    char text[1400];
    const char *path = call->path != NULL ? call->path : "";
    const char *slash = strrchr(path, '/');
    bool known = false;

    call->conn->server->counters.unknown_methods++;
    if (path[0] != '/' || slash == path) {
        snprintf(text, sizeof text, "malformed method name: \"%s\"", path);
        grpc_finish(call, GRPC_UNIMPLEMENTED, text);
        return;
    }
    for (size_t i = 0; i < call->conn->server->n_methods; i++) {
        const char *p = call->conn->server->methods[i].method->path;

        known = known || strncmp(p, path, (size_t)(slash - path) + 1) == 0;
    }
    if (known)
        snprintf(text, sizeof text, "unknown method %s for service %.*s", slash + 1, (int)(slash - path - 1), path + 1);
    else
        snprintf(text, sizeof text, "unknown service %.*s", (int)(slash - path - 1), path + 1);
    grpc_finish(call, GRPC_UNIMPLEMENTED, text);
}

void call_begin(struct grpc_call *call, bool half_closed)
{
    call->remote_closed = half_closed;
    call->conn->asked = true;
    call_hold(call, GRPC_BUDGET_CALLS, (ssize_t)(call->headers_bytes / 1024));
    if (!call->is_grpc)
        http_begin(call, half_closed);
    else if ((call->conn->security & HTTP_ALONE) != 0)
        grpc_finish(call, GRPC_UNIMPLEMENTED, "this address serves only plain HTTP");
    else
        call_start(call, half_closed);
}

void call_start(struct grpc_call *call, bool half_closed)
{
    struct grpc_server *s = call->conn->server;

    if (call->method == NULL) {
        finish_unknown(call);
        return;
    }
    call->begun = true;
    call->begun_ns = uv_hrtime();
    call->method->sums.started++;
    if (call->method->method->kind == GRPC_STREAM)
        s->counters.streams_open++;
    if ((call->http_method != 'P' && !call->is_http) || call->bad_timeout) {
        grpc_finish(call, GRPC_INTERNAL, call->bad_timeout ? "malformed grpc-timeout" : "gRPC calls must use the POST method");
        return;
    }
    if (call->encoding == ENCODING_UNKNOWN) {
        char text[128];

        snprintf(text, sizeof text, "grpc: Decompressor is not installed for grpc-encoding \"%s\"",
                 call->path != NULL ? call->path : "");
        grpc_finish(call, GRPC_UNIMPLEMENTED, text);
        return;
    }
    if (call->has_timeout) {
        if (call->timeout_ms > UINT32_MAX)
            call->timeout_ms = UINT32_MAX; /* 49 days */
        if (deadlines_add(&s->deadlines, &call->deadline, uv_now(s->loop) + call->timeout_ms + DEADLINE_SLACK_MS) < 0) {
            grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
            return;
        }
        server_arm_timer(s);
    }
    if (s->refusing) {
        grpc_finish_status(call, STATUS_STOPPED);
        return;
    }
    if (call->method->method->start != NULL)
        call->method->method->start(call);
    if (half_closed)
        call_half_close(call);
}

static void refuse_answer(struct grpc_call *call)
{
    conn_refused(call->conn, GRPC_BUDGET_OUTPUT);
    grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
}

static int take_message(struct grpc_call *call, struct slice message)
{
    const struct grpc_method *m = call->method->method;

    call->method->sums.messages_received++;
    pace_restart(&call->heard, call->conn->server);
    if (m->kind == GRPC_UNARY && call->got_message) {
        grpc_finish(call, GRPC_INTERNAL, "a unary call must have exactly one message");
        return 1;
    }
    call->got_message = true;
    if (m->kind == GRPC_UNARY && conn_ignores_answers(call->conn))
        refuse_answer(call);
    else if (call_asks_once(call) && !grpc_take(call, GRPC_BUDGET_REQUESTS, message.len))
        grpc_finish_status(call, STATUS_TOO_MANY_REQUESTS);
    else
        m->message(call, message);
    return call->finished ? 1 : 0;
}

bool call_message(struct grpc_call *call, struct slice message)
{
    return take_message(call, message) == 0;
}

static int take_packed(struct grpc_call *call, struct slice packed)
{
    char text[128];
    uint8_t *data;
    size_t len;
    int rc;

    if (call->encoding == ENCODING_NONE) {
        grpc_finish(call, GRPC_INTERNAL, "grpc: compressed flag set with identity or empty encoding");
        return 1;
    }
    rc = grpc_gunzip(packed, call->conn->server->config.message_bytes, &data, &len);
    if (rc == 0) {
        call->conn->server->counters.messages_decompressed++;
        conn_charge(call->conn, (unsigned)(len / GUNZIP_BYTES_PER_UNIT));
        rc = take_message(call, slice_make(data, len));
        free(data);
        return rc;
    }
    if (rc == -EMSGSIZE) {
        conn_charge(call->conn, (unsigned)(call->conn->server->config.message_bytes / GUNZIP_BYTES_PER_UNIT));
        snprintf(text, sizeof text, "grpc: received message after decompression larger than max %u",
                 (unsigned)call->conn->server->config.message_bytes);
    } else {
        snprintf(text, sizeof text, "grpc: failed to decompress the received message: %s",
                 rc == -ENOMEM ? "out of memory" : "invalid gzip data");
    }
    grpc_finish(call, rc == -EBADMSG ? GRPC_INTERNAL : GRPC_RESOURCE_EXHAUSTED, text);
    return 1;
}

static int on_message(void *ctx, struct slice message, bool compressed)
{
    return compressed ? take_packed(ctx, message) : take_message(ctx, message);
}

void call_data(struct grpc_call *call, struct slice data)
{
    char text[128];
    int rc;

    if (call->is_http) {
        http_receive(call, data, false);
        return;
    }
    if (call->finished || call->method == NULL || !call->begun)
        return;
    call_heard(call, data.len);
    rc = grpc_frames_feed(&call->frames, data, call->conn->server->config.message_bytes, on_message, call);
    if (call->finished || rc == 0) {
        call_account_input(call);
    } else if (rc == -EMSGSIZE) {
        snprintf(text, sizeof text, "grpc: received message larger than max (%zu vs. %u)", call->frames.length,
                 (unsigned)call->conn->server->config.message_bytes);
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, text);
    } else if (rc == -ENOMEM) {
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    } else if (rc < 0) {
        grpc_finish(call, GRPC_INTERNAL, "grpc: malformed message prefix");
    }
    if (call->finished)
        drop_input(call);
}

void call_half_close(struct grpc_call *call)
{
    call->remote_closed = true;
    if (call->is_http)
        http_receive(call, slice_make(NULL, 0), true);
    else if (!call->is_grpc)
        http_begin(call, true);
    if (call->finished || call->method == NULL || !call->begun)
        return;
    if (grpc_frames_partial(&call->frames))
        grpc_finish(call, GRPC_INTERNAL, "unexpected EOF");
    else if (call->method->method->kind == GRPC_UNARY && !call->got_message)
        grpc_finish(call, GRPC_INTERNAL, "a unary call must have exactly one message");
    else if (call->method->method->half_close != NULL)
        call->method->method->half_close(call);
}

/* ---- output ---- */

static void begin_answer(struct grpc_call *call)
{
    if (call->conn->kind == CONN_HTTP1)
        call->responded = true; /* written when the connection is */
    else if (call->is_http)
        h2_submit_http(call);
    else
        h2_submit_response(call);
}

static void queue_out(struct grpc_call *call, struct grpc_out *out)
{
    if (call->out_bytes == 0)
        pace_restart(&call->read, call->conn->server);
    if (call->conn->output_bytes == 0 && !call->conn->writing)
        pace_restart(&call->conn->read, call->conn->server);
    call_hold_out(call, out, true);
    *call->out_last = out;
    call->out_last = &out->next;
    account_output(call, (ssize_t)out->total);
    if (!call->responded)
        begin_answer(call);
    else
        h2_resume(call);
    conn_mark_dirty(call->conn);
}

void call_queue_raw(struct grpc_call *call, struct slice bytes)
{
    struct grpc_out *out = bytes.len > 0 ? grpc_out_new(bytes.len, 0) : NULL;

    if (out == NULL) {
        if (bytes.len > 0)
            call_cut(call);
        else if (!call->responded)
            begin_answer(call);
        conn_mark_dirty(call->conn);
        return;
    }
    memcpy(out->head, bytes.data, bytes.len);
    out->head_len = (uint32_t)bytes.len;
    out->total = bytes.len;
    queue_out(call, out);
}

void call_cut(struct grpc_call *call)
{
    if (call->conn->kind == CONN_HTTP1)
        call->conn->close_after_flush = true; /* before the last chunk */
    else
        h2_reset(call, NGHTTP2_CANCEL);
    conn_mark_dirty(call->conn);
}

void grpc_send(struct grpc_call *call, struct grpc_out *out)
{
    if (call->finished) {
        grpc_out_free(out);
        return;
    }
    out->total = out->head_len;
    for (uint32_t i = 0; i < out->n_bodies; i++)
        out->total += out->bodies[i]->len;
    grpc_prefix_put(out->head, out->total - GRPC_PREFIX_BYTES);
    call->method->sums.messages_sent++;
    if (call->is_http)
        http_send(call, out);
    else
        queue_out(call, out);
}

int grpc_send_part(struct grpc_call *call, struct bytes *part, bool last)
{
    struct grpc_out *out;
    size_t len;

    if (call->finished)
        return 0;
    out = grpc_out_new(0, 0);
    if (out == NULL)
        return -ENOMEM;
    out->part = bytes_take(part, &len);
    out->head_len = (uint32_t)len;
    out->total = len;
    if (call->answered_ns == 0)
        call->answered_ns = uv_hrtime();
    call->in_message = !last;
    call->method->sums.messages_sent += last;
    if (call->is_http) {
        http_send(call, out);
        return 0;
    }
    queue_out(call, out);
    return 0;
}

void grpc_send_bytes(struct grpc_call *call, struct slice head, struct slice message)
{
    struct grpc_out *out = head.len + message.len < UINT32_MAX / 2 ? grpc_out_new(head.len + message.len, 0) : NULL;

    if (out == NULL) {
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
        return;
    }
    if (head.len > 0)
        memcpy(grpc_out_head(out), head.data, head.len);
    if (message.len > 0)
        memcpy(grpc_out_head(out) + head.len, message.data, message.len);
    grpc_send(call, out);
}

size_t call_read(struct grpc_call *call, uint8_t *buf, size_t len, bool *ret_done)
{
    size_t n = 0;

    while (call->out_first != NULL && n < len) {
        struct grpc_out *out = call->out_first;
        size_t offset = call->out_offset, start = 0, before = n;

        for (uint32_t i = 0; i <= out->n_bodies && n < len; i++) {
            const uint8_t *data = i > 0 ? out->bodies[i - 1]->data : out->part != NULL ? out->part : out->head;
            size_t size = i == 0 ? out->head_len : out->bodies[i - 1]->len;

            if (offset < start + size) {
                size_t skip = offset - start;
                size_t part = size - skip < len - n ? size - skip : len - n;

                memcpy(buf + n, data + skip, part);
                n += part;
                offset += part;
            }
            start += size;
        }
        account_output(call, -(ssize_t)(n - before));
        call->out_offset = offset;
        if (offset < out->total)
            break;
        call->out_first = out->next;
        if (call->out_first == NULL)
            call->out_last = &call->out_first;
        call->out_offset = 0;
        call_hold_out(call, out, false);
        grpc_out_free(out);
    }
    pace_note(&call->read, call->conn->server, n);
    pace_note(&call->conn->read, call->conn->server, n);
    if (call->want_drained && call->out_bytes <= call->drained_mark) {
        call->want_drained = false;
        list_remove(&call->drained_link);
        list_push_back(&call->conn->server->drained, &call->drained_link);
    }
    *ret_done = call->out_first == NULL && call->finished;
    return n;
}

void server_run_drained(struct grpc_server *s)
{
    while (!list_empty(&s->drained)) {
        struct grpc_call *call = LIST_ITEM(s->drained.next, struct grpc_call, drained_link);

        list_remove(&call->drained_link);
        if (call->finished || call->method == NULL || call->method->method->drained == NULL)
            continue;
        if (grpc_has_room(call))
            call->method->method->drained(call);
        else
            call_wait_for_room(call, 0);
    }
}

void grpc_finish(struct grpc_call *call, enum grpc_code code, const char *text)
{
    if (call->finished)
        return;
    call->finished = true;
    call->code = (uint8_t)code;
    count_end(call, code);
    if (text != NULL && text[0] != '\0' && !call->is_http) {
        struct bytes b;
        size_t len;

        bytes_init(&b);
        grpc_percent_encode(slice_from_str(text), &b);
        bytes_u8(&b, 0);
        call->message = (char *)bytes_take(&b, &len);
    }
    end_call(call);
    if (code != GRPC_OK)
        drop_output(call, false);
    if (call->is_http)
        http_finish(call, code, text);
    else if (!call->responded)
        h2_submit_error(call);
    else if (code != GRPC_OK && (call->out_first != NULL || call->in_message))
        h2_reset(call, NGHTTP2_CANCEL); /* cut within a message: nothing else can say so */
    else
        h2_resume(call);
    conn_mark_dirty(call->conn);
}

void grpc_finish_status(struct grpc_call *call, uint16_t status)
{
    grpc_finish(call, status_grpc_code(status), status_text(status));
}

/* ---- what services ask ---- */

void grpc_set_state(struct grpc_call *call, void *state)
{
    call->state = state;
}

void *grpc_state(const struct grpc_call *call)
{
    return call->state;
}

void *grpc_app(const struct grpc_call *call)
{
    return call->conn->server->config.app;
}

size_t grpc_queued(const struct grpc_call *call)
{
    return call->out_bytes;
}

void grpc_want_drained(struct grpc_call *call, size_t mark_bytes)
{
    call->drained_mark = mark_bytes;
    call->want_drained = call->out_bytes > mark_bytes;
    if (!call->want_drained) {
        list_remove(&call->drained_link);
        list_push_back(&call->conn->server->drained, &call->drained_link);
    }
}

void grpc_changes(struct grpc_call *call)
{
    call->changes = true;
}

bool grpc_require_leader(const struct grpc_call *call)
{
    return call->require_leader;
}

bool grpc_finished(const struct grpc_call *call)
{
    return call->finished;
}

bool grpc_by_http(const struct grpc_call *call)
{
    return call->is_http;
}
