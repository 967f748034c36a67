/* http1.c - HTTP/1.1 (RFC 9112) on the client port: requests with bodies of either kind, keep-alive, pipelining, answers in
 * chunks, WebSockets. One request at a time is under way on a connection; what stands behind it waits in its buffer.
 *
 * What a request means and how it is answered is for http.c; here are its bytes. */
#include "grpc/conn.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "grpc/websocket.h"

#define CHUNK_MAX 0xffff
#define CHUNK_HEAD 6 /* four digits and a line's end */

static const char *reason(int status)
{
    static const struct {
        int status;
        const char *text;
    } reasons[] = {{200, "OK"},
                   {101, "Switching Protocols"},
                   {308, "Permanent Redirect"},
                   {400, "Bad Request"},
                   {401, "Unauthorized"},
                   {403, "Forbidden"},
                   {404, "Not Found"},
                   {405, "Method Not Allowed"},
                   {409, "Conflict"},
                   {413, "Content Too Large"},
                   {415, "Unsupported Media Type"},
                   {421, "Misdirected Request"},
                   {429, "Too Many Requests"},
                   {431, "Request Header Fields Too Large"},
                   {499, "Client Closed Request"},
                   {500, "Internal Server Error"},
                   {501, "Not Implemented"},
                   {503, "Service Unavailable"},
                   {504, "Gateway Timeout"}};

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++)
        if (reasons[i].status == status)
            return reasons[i].text;
    return "Error";
}

static void put_text(struct bytes *out, const char *text)
{
    bytes_append(out, slice_from_str(text));
}

/* What is not HTTP gets an answer, and no more is read. */
static void refuse(struct conn *c, int status)
{
    char text[256];

    snprintf(text, sizeof text,
             "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s\n",
             status, reason(status), strlen(reason(status)) + 1, reason(status));
    put_text(&c->out, text);
    c->close_after_flush = true;
}

/* ---- a request's head ---- */

/* A line up to CRLF (or a bare LF); false if there is none. */
static bool take_line(struct slice *in, struct slice *ret_line)
{
    const uint8_t *end = in->len > 0 ? memchr(in->data, '\n', in->len) : NULL;
    size_t len;

    if (end == NULL)
        return false;
    len = (size_t)(end - in->data);
    *ret_line = slice_make(in->data, len > 0 && in->data[len - 1] == '\r' ? len - 1 : len);
    in->data += len + 1;
    in->len -= len + 1;
    return true;
}

static bool take_word(struct slice *line, struct slice *ret_word)
{
    const uint8_t *end = line->len > 0 ? memchr(line->data, ' ', line->len) : NULL;

    if (end == NULL || end == line->data)
        return false;
    *ret_word = slice_make(line->data, (size_t)(end - line->data));
    line->data = end + 1;
    line->len -= ret_word->len + 1;
    return true;
}

static struct slice trimmed(struct slice s)
{
    while (s.len > 0 && (s.data[0] == ' ' || s.data[0] == '\t'))
        s = slice_make(s.data + 1, s.len - 1);
    while (s.len > 0 && (s.data[s.len - 1] == ' ' || s.data[s.len - 1] == '\t'))
        s.len--;
    return s;
}

static bool text_is(struct slice value, const char *text)
{
    return value.len == strlen(text) && strncasecmp((const char *)value.data, text, value.len) == 0;
}

bool http_list_has(struct slice list, struct slice item)
{
    while (list.len > 0) {
        const uint8_t *comma = memchr(list.data, ',', list.len);
        size_t n = comma != NULL ? (size_t)(comma - list.data) : list.len;
        struct slice one = trimmed(slice_make(list.data, n));

        if (one.len == item.len && strncasecmp((const char *)one.data, (const char *)item.data, item.len) == 0)
            return true;
        n += comma != NULL;
        list = slice_make(list.data + n, list.len - n);
    }
    return false;
}

/* What the head says of the request's own bytes. */
struct framing {
    bool has_length, chunked, host, expects;
    uint64_t length;
};

static bool read_length(struct slice value, struct framing *f)
{
    uint64_t n = 0;

    if (value.len == 0 || value.len > 15)
        return false;
    for (size_t i = 0; i < value.len; i++) {
        if (value.data[i] < '0' || value.data[i] > '9')
            return false;
        n = n * 10 + (value.data[i] - '0');
    }
    if (f->has_length && f->length != n)
        return false;
    f->has_length = true;
    f->length = n;
    return true;
}

/* One header; false: wrong. What two readers could understand in two ways is wrong, since one may be a proxy. */
static bool take_header(struct conn *c, struct grpc_call *call, struct slice line, struct framing *f)
{
    const uint8_t *colon = memchr(line.data, ':', line.len);
    struct slice value;
    char name[128];
    size_t n = colon != NULL ? (size_t)(colon - line.data) : 0;

    if (n == 0)
        return false;
    for (size_t i = 0; i < n; i++) {
        uint8_t b = line.data[i];

        if (b <= ' ' || b >= 0x7f)
            return false;
        if (i < sizeof name)
            name[i] = (char)(b >= 'A' && b <= 'Z' ? b + 32 : b);
    }
    value = trimmed(slice_make(colon + 1, line.len - n - 1));
    if (n >= sizeof name)
        return true;
    name[n] = '\0';
    if (strcmp(name, "connection") == 0) {
        c->http1.keep = !http_list_has(value, slice_from_str("close")) &&
                         (c->http1.keep || http_list_has(value, slice_from_str("keep-alive")));
    } else if (strcmp(name, "content-length") == 0) {
        if (!read_length(value, f))
            return false;
    } else if (strcmp(name, "transfer-encoding") == 0) {
        if (f->chunked || !text_is(value, "chunked"))
            return false;
        f->chunked = true;
    } else if (strcmp(name, "expect") == 0) {
        f->expects = text_is(value, "100-continue");
    } else if (strcmp(name, "host") == 0) {
        if (f->host)
            return false;
        f->host = true;
    }
    call_header(call, slice_make(name, n), value);
    return true;
}

/* 0, or the status that says what is wrong. */
static int take_request_line(struct conn *c, struct grpc_call *call, struct slice line)
{
    struct slice method, target;

    if (!take_word(&line, &method) || !take_word(&line, &target) || target.data[0] != '/' ||
        (!text_is(line, "HTTP/1.1") && !text_is(line, "HTTP/1.0")))
        return 400;
    c->http1.old = text_is(line, "HTTP/1.0");
    c->http1.keep = !c->http1.old;
    call_header(call, slice_from_str(":method"), method);
    call_header(call, slice_from_str(":path"), target);
    return 0;
}

static bool head_is_whole(struct slice in)
{
    struct slice line;

    while (take_line(&in, &line))
        if (line.len == 0)
            return true;
    return false;
}

static void begin_body(struct conn *c, const struct framing *f)
{
    struct http1 *h = &c->http1;

    h->left = f->length;
    h->at = f->chunked ? HTTP1_CHUNK_SIZE : f->length > 0 ? HTTP1_BODY : HTTP1_WHOLE;
    call_begin(h->call, h->at == HTTP1_WHOLE);
    if (h->call->is_socket && !h->call->finished) {
        h->at = HTTP1_SOCKET;
        h->socket = calloc(1, sizeof *h->socket);
        if (h->socket == NULL)
            c->close_after_flush = true;
    } else if (f->expects && h->at != HTTP1_WHOLE) {
        if (h->call->finished)
            h->keep = false; /* whether the body comes all the same, nobody knows */
        else
            put_text(&c->out, "HTTP/1.1 100 Continue\r\n\r\n");
    }
}

/* Bytes used, 0: the head is not whole, negative HTTP status: it is wrong. */
static ssize_t take_head(struct conn *c, struct slice in)
{
    struct http1 *h = &c->http1;
    struct slice whole = in, line;
    struct framing f = {.length = 0};
    int status;

    if (!head_is_whole(in))
        return in.len > CONN_HEADERS_MAX_BYTES ? -431 : 0;
    take_line(&in, &line);
    if (line.len == 0)
        return (ssize_t)(whole.len - in.len); /* before a request */
    h->call = call_new(c, 0);
    if (h->call == NULL)
        return -503;
    status = take_request_line(c, h->call, line);
    while (status == 0 && take_line(&in, &line) && line.len > 0)
        status = take_header(c, h->call, line, &f) ? 0 : 400;
    if (status == 0 && ((!f.host && !h->old) || (f.chunked && (f.has_length || h->old))))
        status = 400;
    if (status == 0 && h->call->headers_bytes > CONN_HEADERS_MAX_BYTES)
        status = 431;
    if (status != 0) {
        call_free(h->call);
        h->call = NULL;
        return -status;
    }
    h->call->is_grpc = false; /* gRPC is of HTTP/2 alone */
    begin_body(c, &f);
    conn_charge(c, h->call->form != NULL ? HTTP1_CALL_UNITS : HTTP1_PAGE_UNITS);
    return (ssize_t)(whole.len - in.len);
}

/* ---- its body ---- */

static void body_ends(struct conn *c)
{
    c->http1.at = HTTP1_WHOLE;
    if (c->http1.call != NULL)
        call_half_close(c->http1.call);
    else
        c->http1.at = HTTP1_HEAD; /* it was answered before its end */
}

static size_t take_body(struct conn *c, struct slice in)
{
    struct http1 *h = &c->http1;
    size_t n = h->left < in.len ? (size_t)h->left : in.len;

    h->left -= n;
    if (h->call != NULL)
        call_data(h->call, slice_make(in.data, n));
    if (h->left > 0)
        return n;
    if (h->at == HTTP1_BODY)
        body_ends(c);
    else
        h->at = HTTP1_CHUNK_END;
    return n;
}

/* Bytes used, 0: the line is not whole, -400. */
static ssize_t take_chunk_line(struct conn *c, struct slice in)
{
    struct http1 *h = &c->http1;
    struct slice whole = in, line;
    uint64_t size = 0;
    size_t digits = 0;

    if (!take_line(&in, &line))
        return in.len > CONN_HEADERS_MAX_BYTES ? -400 : 0;
    if (h->at == HTTP1_TRAILER) {
        if (line.len == 0)
            body_ends(c);
    } else if (h->at == HTTP1_CHUNK_END) {
        if (line.len > 0)
            return -400;
        h->at = HTTP1_CHUNK_SIZE;
    } else {
        for (; digits < line.len && digits < 15 && isxdigit(line.data[digits]); digits++) {
            unsigned b = line.data[digits];

            size = size << 4 | (b <= '9' ? b - '0' : (b | 32) - 'a' + 10);
        }
        if (digits == 0 || (digits < line.len && memchr("; \t", line.data[digits], 3) == NULL))
            return -400;
        h->left = size;
        h->at = size > 0 ? HTTP1_CHUNK : HTTP1_TRAILER;
    }
    return (ssize_t)(whole.len - in.len);
}

/* ---- a WebSocket instead ---- */

static void on_text(void *ctx, struct slice piece, bool end)
{
    struct grpc_call *call = ctx;

    http_receive(call, piece, false);
    if (end && call->one_message && !call->remote_closed)
        call_half_close(call);
}

static ssize_t take_frames(struct conn *c, struct slice in)
{
    struct http1 *h = &c->http1;
    uint8_t *own = c->in.data + (in.data - c->in.data); /* it is unmasked where it stands */

    if (h->call != NULL && h->socket != NULL && websocket_receive(h->socket, own, in.len, &c->out, on_text, h->call) < 0)
        c->close_after_flush = true;
    return (ssize_t)in.len;
}

/* ---- input ---- */

static ssize_t take_some(struct conn *c, struct slice in)
{
    switch (c->http1.at) {
    case HTTP1_HEAD:
        return take_head(c, in);
    case HTTP1_BODY:
    case HTTP1_CHUNK:
        return (ssize_t)take_body(c, in);
    case HTTP1_SOCKET:
        return take_frames(c, in);
    case HTTP1_WHOLE:
        return 0;
    default:
        return take_chunk_line(c, in);
    }
}

void http1_receive(struct conn *c)
{
    struct slice in = bytes_slice(&c->in);
    size_t used = 0;

    while (in.len > 0 && !c->close_after_flush) {
        ssize_t n = take_some(c, in);

        if (n < 0) {
            refuse(c, (int)-n);
            break;
        }
        if (n == 0)
            break;
        used += (size_t)n;
        in = slice_make(in.data + n, in.len - (size_t)n);
    }
    if (used > 0) {
        memmove(c->in.data, c->in.data + used, c->in.len - used);
        c->in.len -= used;
    }
    if (c->in.len == 0 && c->in.cap > CONN_READ_BYTES)
        bytes_fini(&c->in);
    conn_mark_dirty(c);
}

/* ---- output ---- */

static void put_field(struct bytes *out, struct slice name, struct slice value)
{
    bytes_append(out, name);
    put_text(out, ": ");
    for (size_t i = 0; i < value.len; i++) /* a value stays within its line, whatever it is */
        bytes_u8(out, value.data[i] < ' ' || value.data[i] == 0x7f ? ' ' : value.data[i]);
    put_text(out, "\r\n");
}

static void put_head(struct conn *c, struct grpc_call *call)
{
    struct http1 *h = &c->http1;
    char text[160];

    call->head_sent = true;
    /* Clients such as Patroni read the answer of a stream only in chunks, even if the stream has ended at once. */
    h->chunked = (!call->finished || (call->begun && call->method->method->kind == GRPC_STREAM)) && !h->old && h->socket == NULL;
    if (!call->finished && h->old)
        h->keep = false; /* its end is that of the connection */
    snprintf(text, sizeof text, "HTTP/1.1 %d %s\r\n", h->socket != NULL ? 101 : call->status,
             reason(h->socket != NULL ? 101 : call->status));
    put_text(&c->out, text);
    if (h->socket == NULL)
        put_field(&c->out, slice_from_str("Content-Type"), slice_from_str(call->content_type));
    for (const struct metadata *m = call->metadata; m != NULL; m = m->next)
        if (m->where == METADATA_HEAD)
            put_field(&c->out, slice_make(m->bytes, m->name_len), slice_make(m->bytes + m->name_len, m->value_len));
    if (h->chunked) {
        put_text(&c->out, "Transfer-Encoding: chunked\r\n");
    } else if (call->finished && h->socket == NULL) {
        snprintf(text, sizeof text, "Content-Length: %zu\r\n", call->out_bytes);
        put_text(&c->out, text);
    }
    put_text(&c->out, h->keep || h->socket != NULL ? "\r\n" : "Connection: close\r\n\r\n");
}

/* The answer is out: on to what stands behind it. */
static void answer_ends(struct conn *c)
{
    struct http1 *h = &c->http1;

    if (h->socket != NULL)
        websocket_finish(h->socket, &c->out);
    else if (h->chunked)
        put_text(&c->out, "0\r\n\r\n");
    call_free(h->call);
    h->call = NULL;
    c->last_request_ms = uv_now(c->server->loop);
    if (!h->keep || h->socket != NULL)
        c->close_after_flush = true;
    else if (h->at == HTTP1_WHOLE)
        h->at = HTTP1_HEAD;
}

/* Some of the answer's body; true: it has ended. */
static bool put_piece(struct conn *c, struct grpc_call *call)
{
    struct http1 *h = &c->http1;
    size_t at = c->out.len, before = h->chunked ? CHUNK_HEAD : 0, n;
    uint8_t *p = bytes_grow(&c->out, before + CHUNK_MAX + 2);
    bool done;

    if (p == NULL) {
        c->close_after_flush = true;
        return false;
    }
    n = call_read(call, p + before, CHUNK_MAX, &done);
    c->out.len = at + (n > 0 ? before + n : 0);
    if (h->socket != NULL) {
        struct body *lines = body_copy(slice_make(p, n));

        c->out.len = at;
        if (lines != NULL)
            websocket_send(h->socket, slice_make(lines->data, n), &c->out);
        else
            c->close_after_flush = true;
        body_unref(lines);
    } else if (h->chunked && n > 0) {
        static const char digits[] = "0123456789abcdef";

        for (int i = 0; i < 4; i++)
            p[i] = (uint8_t)digits[n >> (12 - 4 * i) & 15];
        memcpy(p + 4, "\r\n", 2);
        put_text(&c->out, "\r\n");
    }
    return done;
}

bool http1_pull(struct conn *c)
{
    struct http1 *h = &c->http1;

    while (h->call != NULL && (h->call->responded || h->socket != NULL) && !c->close_after_flush) {
        struct grpc_call *call = h->call;
        bool ends = false;

        if (c->out.len >= WRITE_GATHER_BYTES)
            return true;
        if (!call->head_sent) {
            put_head(c, call);
            ends = call->http_method == 'H';
        }
        if (!ends && call->out_first == NULL && !call->finished)
            return false;
        if (!ends && !put_piece(c, call))
            continue;
        answer_ends(c);
        if (h->at == HTTP1_HEAD && c->in.len > 0)
            http1_receive(c);
    }
    return false;
}

/* ---- time ---- */

bool http1_idle(const struct conn *c, uint64_t now_ms)
{
    const struct http1 *h = &c->http1;

    if (h->at == HTTP1_HEAD)
        return now_ms - c->last_request_ms > (c->in.len > 0 ? CONN_HANDSHAKE_TIMEOUT_MS : HTTP1_IDLE_TIMEOUT_MS);
    if (h->at == HTTP1_WHOLE || h->at == HTTP1_SOCKET)
        return false; /* it waits for us */
    if (h->call != NULL && h->call->method != NULL && h->call->method->method->kind == GRPC_STREAM)
        return false; /* requests of a stream may come at any time */
    return now_ms - c->heard_ms > HTTP1_IDLE_TIMEOUT_MS;
}

void http1_close(struct conn *c)
{
    free(c->http1.socket);
    c->http1.socket = NULL;
}
