/* json_gateway.c - etcd's JSON interface: each request is a call of gRPC's method (json_routes), its body one message or
 * several, its answer one object or lines. grpc.h (http_form) says what comes when. */
#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "sidecar/json_codec.h"
#include "sidecar/web.h"

struct json_call {
    struct grpc_call *call;
    const struct json_route *route;
    /* the request */
    struct json_scan scan;
    struct bytes in; /* an object that is not whole */
    /* the answer */
    struct json_writer writer;
    uint8_t prefix[5];
    uint8_t n_prefix;
    bool in_message;
};

const struct json_route *json_route_find(struct slice path)
{
    static const char *const roots[] = {"/v3/", "/v3beta/"};

    for (size_t r = 0; r < sizeof roots / sizeof roots[0]; r++) {
        struct slice root = slice_from_str(roots[r]);

        if (!slice_has_prefix(path, root))
            continue;
        for (size_t i = 0; i < json_routes_count; i++)
            if (slice_equal(slice_make(path.data + root.len, path.len - root.len), slice_from_str(json_routes[i].path)))
                return &json_routes[i];
    }
    return NULL;
}

/* ---- opening ---- */

static bool json_takes(struct slice path)
{
    return json_route_find(path) != NULL;
}

/* What stands behind `word` up to the next separator; empty without it. */
static struct slice behind(struct slice text, const char *word, char separator)
{
    const uint8_t *at = text.len > 0 ? memmem(text.data, text.len, word, strlen(word)) : NULL, *end;
    struct slice rest;

    if (at == NULL)
        return slice_make(NULL, 0);
    at += strlen(word);
    while (at < text.data + text.len && *at == ' ')
        at++;
    rest = slice_make(at, text.len - (size_t)(at - text.data));
    end = rest.len > 0 ? memchr(rest.data, separator, rest.len) : NULL;
    return slice_make(rest.data, end != NULL ? (size_t)(end - rest.data) : rest.len);
}

/* A browser cannot give a WebSocket headers: its token is a protocol beside Bearer, or a cookie. */
static void take_socket_token(struct grpc_call *call, const struct http_request *request)
{
    struct slice token = behind(http_header(request, "sec-websocket-protocol"), "Bearer,", ',');

    if (token.len == 0)
        token = behind(http_header(request, "cookie"), "token=", ';');
    if (token.len > 0)
        http_metadata(call, "authorization", token);
}

/* What RFC 6455 wants to hear: that its key has been understood. */
static bool accept_socket(struct grpc_call *call, const struct http_request *request, const struct json_route *route)
{
    struct slice key = http_header(request, "sec-websocket-key"), protocols = http_header(request, "sec-websocket-protocol");
    bool bearer = slice_has_prefix(protocols, slice_from_str("Bearer"));
    struct bytes text;
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned len;
    bool good;

    if (!slice_equal(http_header(request, "sec-websocket-version"), slice_from_str("13")) || key.len == 0)
        return false;
    bytes_init(&text);
    bytes_append(&text, key);
    bytes_append(&text, slice_from_str("258EAFA5-E914-47DA-95CA-C5AB0DC85B11"));
    good = bytes_status(&text) == 0 && EVP_Digest(text.data, text.len, digest, &len, EVP_sha1(), NULL) == 1;
    bytes_reset(&text);
    if (good) {
        base64_put(&text, slice_make(digest, len));
        bytes_u8(&text, 0);
        good = bytes_status(&text) == 0 &&
               http_socket(call, (const char *)text.data, bearer ? "Bearer" : NULL, !route->stream_in);
    }
    bytes_fini(&text);
    if (good)
        take_socket_token(call, request);
    return good;
}

static void *json_open(struct grpc_call *call, const struct http_request *request, const char **ret_method)
{
    const struct json_route *route = json_route_find(request->path);
    bool socket = slice_equal(request->method, slice_from_str("GET"));
    struct json_call *j;

    if (route == NULL || !app_of(call)->web->gateway || (socket && !accept_socket(call, request, route)))
        return NULL;
    j = calloc(1, sizeof *j);
    if (j == NULL)
        return NULL;
    j->call = call;
    j->route = route;
    bytes_init(&j->in);
    json_writer_init(&j->writer);
    *ret_method = route->method;
    return j;
}

static void json_close(void *form)
{
    struct json_call *j = form;

    bytes_fini(&j->in);
    json_writer_fini(&j->writer);
    free(j);
}

/* ---- the request ---- */

static void deliver(struct json_call *j, struct slice json)
{
    struct bytes message;
    char why[JSON_TEXT_MAX];
    int rc;

    bytes_init(&message);
    rc = json.len > 0 ? json_decode(j->route->request, json, &message, why) : 0;
    if (rc == 0)
        http_message(j->call, bytes_slice(&message));
    else
        grpc_finish(j->call, rc == -ENOMEM ? GRPC_RESOURCE_EXHAUSTED : GRPC_INVALID_ARGUMENT, why);
    bytes_fini(&message);
}

static void refuse_large(struct json_call *j, size_t len)
{
    char text[128];

    snprintf(text, sizeof text, "json: received message larger than max (%zu vs. %u)", len, (unsigned)JSON_REQUEST_MAX_BYTES);
    grpc_finish(j->call, GRPC_RESOURCE_EXHAUSTED, text);
}

/* Some of the body, as far as one object goes; the bytes used. */
static size_t take_some(struct json_call *j, struct slice in)
{
    ssize_t n = json_scan(&j->scan, in);

    if (n < 0) {
        grpc_finish(j->call, GRPC_INVALID_ARGUMENT, "json: expected an object, which begins with '{'");
        return 0;
    }
    if (j->scan.depth > 0 || j->scan.whole)
        bytes_raw(&j->in, in.data, (size_t)n);
    if (j->in.len > JSON_REQUEST_MAX_BYTES) {
        refuse_large(j, j->in.len);
    } else if (bytes_status(&j->in) < 0) {
        grpc_finish(j->call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    } else if (j->scan.whole && j->route->stream_in) {
        j->scan = (struct json_scan){0};
        deliver(j, bytes_slice(&j->in));
        bytes_fini(&j->in);
    }
    return (size_t)n;
}

static size_t json_receive(void *form, struct slice in, bool end)
{
    struct json_call *j = form;

    /* What a unary call has behind its object is read and dropped, as in etcd. */
    while (in.len > 0 && !j->scan.whole && !grpc_finished(j->call)) {
        size_t n = take_some(j, in);

        in = slice_make(in.data + n, in.len - n);
    }
    if (end && !grpc_finished(j->call)) {
        if (j->scan.depth > 0)
            grpc_finish(j->call, GRPC_INVALID_ARGUMENT, "json: unexpected end of input within an object");
        else if (!j->route->stream_in)
            deliver(j, bytes_slice(&j->in)); /* an empty body is an empty message */
    }
    if (grpc_finished(j->call) || end)
        bytes_fini(&j->in);
    return j->in.len;
}

/* ---- the answer ---- */

static int json_answer(void *form, struct slice in, struct bytes *out)
{
    struct json_call *j = form;

    while (in.len > 0) {
        ssize_t n = 1;

        if (!j->in_message) {
            j->prefix[j->n_prefix++] = in.data[0];
            if (j->n_prefix == 5) {
                j->n_prefix = 0;
                j->in_message = true;
                if (j->route->stream_out)
                    bytes_append(out, slice_from_str("{\"result\":"));
                json_writer_begin(&j->writer, j->route->answer, get_be32(j->prefix + 1), out);
            }
        } else {
            n = json_writer_put(&j->writer, in, out);
        }
        if (n < 0)
            return (int)n;
        if (j->in_message && j->writer.depth == 0) {
            j->in_message = false;
            if (j->route->stream_out)
                bytes_append(out, slice_from_str("}\n"));
        }
        in = slice_make(in.data + n, in.len - (size_t)n);
    }
    return bytes_status(out);
}

int json_status(enum grpc_code code)
{
    switch (code) {
    case GRPC_OK:
        return 200;
    case GRPC_INVALID_ARGUMENT:
    case GRPC_FAILED_PRECONDITION:
    case GRPC_OUT_OF_RANGE:
        return 400;
    case GRPC_UNAUTHENTICATED:
        return 401;
    case GRPC_PERMISSION_DENIED:
        return 403;
    case GRPC_NOT_FOUND:
        return 404;
    case GRPC_ALREADY_EXISTS:
    case GRPC_ABORTED:
        return 409;
    case GRPC_RESOURCE_EXHAUSTED:
        return 429;
    case GRPC_CANCELED:
        return 499;
    case GRPC_UNIMPLEMENTED:
        return 501;
    case GRPC_UNAVAILABLE:
        return 503;
    case GRPC_DEADLINE_EXCEEDED:
        return 504;
    default:
        return 500;
    }
}

/* "error" is what etcd up to 3.5 said, and some clients read nothing else. */
void json_put_error(struct bytes *out, enum grpc_code code, const char *text)
{
    char number[32];

    bytes_append(out, slice_from_str("{\"error\":"));
    json_put_text(out, slice_from_str(text));
    snprintf(number, sizeof number, ",\"code\":%d,\"message\":", (int)code);
    bytes_append(out, slice_from_str(number));
    json_put_text(out, slice_from_str(text));
    bytes_u8(out, '}');
}

static int json_fail(void *form, enum grpc_code code, const char *text, bool begun, struct bytes *out)
{
    struct json_call *j = form;
    char numbers[96];

    if (!j->route->stream_out) {
        if (begun)
            return 0;
        json_put_error(out, code, text);
    } else {
        snprintf(numbers, sizeof numbers, "{\"error\":{\"grpc_code\":%d,\"http_code\":%d,\"code\":%d,\"message\":", (int)code,
                 json_status(code), (int)code);
        bytes_append(out, slice_from_str(numbers));
        json_put_text(out, slice_from_str(text));
        bytes_append(out, slice_from_str("}}\n"));
    }
    if (code == GRPC_UNAUTHENTICATED && !begun)
        grpc_add_metadata(j->call, false, "www-authenticate", slice_from_str(text));
    return json_status(code);
}

const struct http_form json_gateway = {
    .takes = json_takes,
    .open = json_open,
    .receive = json_receive,
    .answer = json_answer,
    .fail = json_fail,
    .close = json_close,
    .content_type = "application/json",
};
