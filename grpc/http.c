/* http.c - plain HTTP, what its versions have in common: pages, and calls in another form than gRPC's (grpc.h, http_form).
 *
 * Such a call is a call like any other: its method hears of messages and sends some. Between it and the connection stands
 * the form: bytes of a body become messages, and messages become bytes before they are queued, so that limits and
 * drained() mean what is really held. */
#include "grpc/conn.h"

#include <stdlib.h>

#define GRPC_METADATA "grpc-metadata-"

struct slice http_header(const struct http_request *request, const char *name)
{
    const struct grpc_call *call = request->call;

    for (const struct metadata *m = call->metadata; m != NULL; m = m->next)
        if (m->where == METADATA_HTTP && slice_equal(slice_make(m->bytes, m->name_len), slice_from_str(name)))
            return slice_make(m->bytes + m->name_len, m->value_len);
    return strcmp(name, "host") == 0 ? http_header(request, ":authority") : slice_make(NULL, 0);
}

bool http_by_tls(const struct http_request *request)
{
    return request->call->conn->tls != NULL;
}

void http_metadata(struct grpc_call *call, const char *name, struct slice value)
{
    call_keep_metadata(call, slice_from_str(name), value);
}

bool http_from_monitor(const struct http_request *request)
{
    return (request->call->conn->security & HTTP_MONITORS) != 0;
}

/* Grpc-Metadata-NAME is NAME to the service. */
static void take_metadata(struct grpc_call *call)
{
    struct slice prefix = slice_from_str(GRPC_METADATA);

    for (const struct metadata *m = call->metadata; m != NULL; m = m->next) {
        struct slice name = slice_make(m->bytes, m->name_len), value = slice_make(m->bytes + m->name_len, m->value_len);

        if (m->where != METADATA_HTTP || !slice_has_prefix(name, prefix))
            continue;
        name = slice_make(name.data + prefix.len, name.len - prefix.len);
        call_keep_metadata(call, name, value);
        if (slice_equal(name, slice_from_str("hasleader")))
            call->require_leader = slice_equal(value, slice_from_str("true"));
    }
}

static bool begin_call(struct grpc_call *call, const struct http_request *request, bool half_closed)
{
    const struct http_form *form = call->conn->server->config.form;
    const char *method;

    call->form = form != NULL ? form->open(call, request, &method) : NULL;
    if (call->form == NULL)
        return false;
    call->content_type = form->content_type;
    call->method = call_find_method(call->conn->server, slice_from_str(method));
    if (call->method == NULL) {
        free(call->path);
        call->path = strdup(method); /* what is said to be unknown */
    }
    take_metadata(call);
    call->remote_closed = half_closed && !call->is_socket; /* its texts are still to come */
    call_start(call, call->remote_closed);
    return true;
}

void http_begin(struct grpc_call *call, bool half_closed)
{
    const struct grpc_config *config = &call->conn->server->config;
    struct http_reply reply = {.status = 404, .content_type = "text/plain; charset=utf-8"};
    const char *path = call->path != NULL ? call->path : "";
    const char *query = strchr(path, '?');
    struct http_request request = {
        .method = slice_from_str(call->http_method == 'G'   ? "GET"
                                 : call->http_method == 'H' ? "HEAD"
                                 : call->http_method == 'P' ? "POST"
                                 : call->http_method == 'O' ? "OPTIONS"
                                                            : "another"),
        .path = slice_make(path, query != NULL ? (size_t)(query - path) : strlen(path)),
        .query = slice_from_str(query != NULL ? query + 1 : ""),
        .call = call,
    };
    const bool is_method = call->method != NULL, is_get = call->http_method == 'G' || call->http_method == 'H';
    bool answered;

    if (!half_closed && call->conn->kind == CONN_H2 && (config->form == NULL || !config->form->takes(request.path)))
        return; /* again when the request is whole: what is wrong with its rest comes first */
    call->is_http = true;
    call->status = 200;
    call->method = NULL;
    call->encoding = ENCODING_NONE;
    bytes_init(&reply.body);
    answered = config->guard != NULL && config->guard(config->app, &request, &reply);
    if (!answered && (call->conn->security & GRPC_ALONE) != 0)
        bytes_append(&reply.body, slice_from_str("this address serves only gRPC\n"));
    else if (!answered && begin_call(call, &request, half_closed))
        return;
    else if (!answered && (is_get || !is_method))
        config->page(config->app, &request, &reply);
    else if (!answered)
        reply.status = 415;
    if (call->page == NULL)
        http_answer(call, &reply);
    bytes_fini(&reply.body);
}

bool http_socket(struct grpc_call *call, const char *accept, const char *protocol, bool one_message)
{
    if (call->conn->kind != CONN_HTTP1)
        return false;
    call->is_socket = true;
    call->one_message = one_message;
    grpc_add_metadata(call, false, "upgrade", slice_from_str("websocket"));
    grpc_add_metadata(call, false, "connection", slice_from_str("Upgrade"));
    grpc_add_metadata(call, false, "sec-websocket-accept", slice_from_str(accept));
    if (protocol != NULL)
        grpc_add_metadata(call, false, "sec-websocket-protocol", slice_from_str(protocol));
    return true;
}

/* ---- the request's body ---- */

void http_receive(struct grpc_call *call, struct slice data, bool end)
{
    if (call->form == NULL || call->finished)
        return;
    call_heard(call, data.len);
    call->form_held = call->conn->server->config.form->receive(call->form, data, end);
    call_account_input(call);
}

bool http_message(struct grpc_call *call, struct slice message)
{
    return !call->finished && call_message(call, message);
}

void http_close(struct grpc_call *call)
{
    if (call->form != NULL)
        call->conn->server->config.form->close(call->form);
    call->form_held = 0;
    call->form = NULL;
    page_gone(call->page);
    call->page = NULL;
}

/* ---- the answer ---- */

void http_send(struct grpc_call *call, struct grpc_out *out)
{
    const struct http_form *form = call->conn->server->config.form;
    struct bytes b;
    int rc;

    bytes_init(&b);
    rc = form->answer(call->form, slice_make(out->part != NULL ? out->part : out->head, out->head_len), &b);
    for (uint32_t i = 0; i < out->n_bodies && rc == 0; i++)
        rc = form->answer(call->form, slice_make(out->bodies[i]->data, out->bodies[i]->len), &b);
    grpc_out_free(out);
    if (rc == 0)
        rc = bytes_status(&b);
    if (rc < 0) {
        call->in_message = true; /* it is cut */
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    } else if (b.len > 0) {
        call_queue_raw(call, bytes_slice(&b));
    }
    bytes_fini(&b);
}

void http_finish(struct grpc_call *call, enum grpc_code code, const char *text)
{
    struct bytes b;
    int status = 200;

    bytes_init(&b);
    if (code != GRPC_OK) {
        status = call->in_message && call->responded
                     ? 0
                     : call->conn->server->config.form->fail(call->form, code, text != NULL ? text : "", call->responded, &b);
        if (!call->responded)
            call->status = status;
    }
    if (status == 0 || bytes_status(&b) < 0)
        call_cut(call);
    else
        call_queue_raw(call, bytes_slice(&b));
    bytes_fini(&b);
}

void http_answer(struct grpc_call *call, const struct http_reply *reply)
{
    struct slice body = bytes_slice(&reply->body);

    call->status = reply->status;
    call->content_type = reply->content_type;
    for (const struct http_field *f = reply->fields; f != NULL && f->name != NULL; f++)
        grpc_add_metadata(call, false, f->name, slice_from_str(f->value));
    call->finished = true;
    if (bytes_status(&reply->body) < 0) {
        call->status = 503;
        body.len = 0;
    } else if (body.len > ANSWER_SMALL_BYTES && !grpc_output_allowed(call)) {
        conn_refused(call->conn, GRPC_BUDGET_OUTPUT);
        call->status = 429;
        body.len = 0;
    }
    call_queue_raw(call, body);
}
