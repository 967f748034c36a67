/* conn.h - inside of the gRPC server: the server, its connections and calls.
 *
 * Process: quorumfs-grpc; included by the files of the gRPC layer alone (grpc.c, server.c, conn.c, h2.c, http1.c).
 * Thread:  the loop's.
 * Errors:  negative errno; a connection that cannot go on is closed.
 * Memory:  a connection owns its calls; it is freed in libuv's close callback.
 * Units:   bytes; milliseconds of the loop's clock.
 *
 * Invariants:
 *  1. nghttp2 does not tell of streams when a session is deleted: `calls` has them all, and conn_close ends them.
 *  2. At most one write is under way per connection; while it is, nothing is pulled from nghttp2, so what waits stays in
 *     the calls' bounded queues.
 *  3. Connections are closed only from the outermost frame (read, flush, timer), never within nghttp2's callbacks. */
#ifndef GRPC_CONN_H
#define GRPC_CONN_H

#include "grpc/grpc.h"
#include "grpc/grpc_text.h"
#include "grpc/h2_check.h"
#include "grpc/limits.h"

#include <nghttp2/nghttp2.h>

#include "tls/tls.h"

enum conn_kind { CONN_SNIFF, CONN_H2, CONN_HTTP1 };

/* When STALL_STEP_BYTES had moved last, in the server's ticks, and the bytes since then. */
struct pace {
    uint64_t tick;
    size_t bytes;
};

/* What budget.c remembers of a budget that is at its limit. */
struct pressure {
    bool searched;   /* in this turn */
    size_t heaviest; /* what the search found that one connection holds; SIZE_MAX: a stalled one holds some */
    size_t asker;    /* what the lightest connection holds that overdrew the budget in this turn; SIZE_MAX: none did */
    uint64_t none_stalled_tick, exhausted_tick, told_refused_tick, told_shed_tick;
};

struct grpc_server {
    uv_loop_t *loop;
    struct grpc_config config;
    struct grpc_method_counts *methods; /* sorted by path */
    size_t n_methods;
    nghttp2_session_callbacks *h2_callbacks;
    nghttp2_option *h2_option;
    struct list conns, dirty, throttled, drained; /* drained: calls */
    struct list lingering; /* connections that wait for their clients' end */
    struct list waiting;   /* connections with calls that wait for room */
    struct list listeners;
    size_t reserved; /* by all calls */
    uint64_t tick; /* It rises once a second while the loop runs. */
    struct pressure pressure[GRPC_BUDGETS];
    struct deadlines deadlines;
    uv_timer_t timer, throttle_timer, sweep_timer, stop_timer;
    uv_prepare_t prepare;
    uv_idle_t again; /* active while a flush was cut short */
    struct grpc_counters counters;
    bool stopping, refusing; /* refusing: no new calls either */
    void (*stopped)(void *app);
    unsigned handles; /* of the server's own, until closed */
    uint8_t *read_scratch, *write_scratch;
    struct bytes plain, sealed; /* of TLS: what has come in a read, what goes out in a write */
    struct tls_complaints complaints;
    uint64_t slow_untold, slow_told_ms; /* calls */
};

struct listener {
    struct list link;
    struct grpc_server *server;
    unsigned security;
    bool is_unix;
    union {
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    } uv;
};

/* Where a connection of HTTP/1.1 stands: in a request's head or body, or waiting for its answer to end. */
struct http1 {
    enum { HTTP1_HEAD, HTTP1_BODY, HTTP1_CHUNK_SIZE, HTTP1_CHUNK, HTTP1_CHUNK_END, HTTP1_TRAILER, HTTP1_WHOLE, HTTP1_SOCKET } at;
    uint64_t left;          /* of the body, or of its chunk */
    struct grpc_call *call; /* whose answer is not out; NULL: none, and the rest of the body is dropped */
    bool keep;              /* another request may follow */
    bool old;               /* HTTP/1.0: no chunks */
    bool chunked;           /* the answer */
    struct websocket *socket; /* HTTP1_SOCKET */
};

struct conn {
    struct grpc_server *server;
    union {
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    } uv;
    unsigned security; /* the listener's */
    struct tls_conn *tls;  /* NULL: plain, or not known yet */
    struct bytes tls_out;  /* what TLS itself has to say */
    enum conn_kind kind;
    struct list link;       /* server's conns, or lingering */
    struct list dirty_link, throttled_link;
    struct list calls;
    size_t n_calls;
    nghttp2_session *h2;
    uint32_t stream_limit; /* announced last */
    uint64_t last_request_ms;
    size_t output_bytes; /* unread, of its calls */
    size_t held[GRPC_BUDGETS];
    struct list waiting, waiting_link; /* its calls that wait for room; the server's list */
    struct pace read;                  /* of the answers, by the client */
    uint64_t opened_tick;
    bool asked; /* The headers of a request have arrived. */
    /* work budget */
    int64_t work;
    uint64_t work_ms;
    /* pings */
    uint64_t last_ping_ms;
    unsigned strikes;
    uint64_t heard_ms, pinged_ms; /* pinged_ms: 0 when nothing is waited for */
    uint64_t linger_ms; /* when all had been said */
    size_t linger_bytes; /* dropped since */
    /* writing */
    uv_write_t write;
    uint8_t *write_buf;
    size_t write_bytes; /* of write_buf */
    uint8_t *pull_at; /* within h2_pull(): where the next frame goes, and */
    size_t pull_room; /* the bytes that are left there */
    bool writing, read_paused, closing, close_after_flush, goaway;
    /* HTTP/1.1, and the preface while it is not whole */
    struct bytes in, out;
    struct http1 http1;
};

/* Of a request, or of its answer. */
struct metadata {
    struct metadata *next;
    enum { METADATA_RECEIVED, METADATA_HEAD, METADATA_END, METADATA_HTTP } where;
    uint32_t name_len, value_len;
    uint8_t bytes[]; /* name, value */
};

enum call_encoding { ENCODING_NONE, ENCODING_GZIP, ENCODING_UNKNOWN };

struct grpc_call {
    struct conn *conn;
    int32_t stream_id;
    struct list link; /* conn's calls */
    struct list drained_link;
    struct grpc_method_counts *method; /* NULL: unknown, or plain HTTP */
    void *state;
    struct grpc_frames frames;
    struct grpc_out *out_first, **out_last;
    size_t out_offset, out_bytes; /* offset within the first */
    size_t drained_mark;
    size_t held[GRPC_BUDGETS];
    size_t reserved, wanted;  /* of GRPC_BUDGET_OUTPUT; wanted 0: it only waits for grpc_has_room() */
    struct list waiting_link; /* conn's waiting */
    uint64_t waiting_tick;
    struct pace heard, read; /* of its incomplete request; of its unread answers */
    struct deadline deadline;
    struct metadata *metadata;
    uint64_t timeout_ms;
    uint64_t begun_ns, answered_ns; /* answered: the first part of a message was there (grpc_send_part); 0: none */
    char *path;   /* of an unknown method or a page; or the name of an encoding that is not known */
    struct page_wait *page; /* that is answered later */
    struct h2_check check;
    size_t headers_bytes;
    char *message; /* of the trailer */
    uint8_t code;
    uint8_t encoding; /* enum call_encoding */
    uint8_t http_method; /* 'G' GET, 'H' HEAD, 'P' POST, 0 another */
    bool malformed, begun, is_grpc, bad_timeout, require_leader, has_timeout;
    bool in_message; /* grpc_send_part: the last one has not come */
    bool responded, deferred, finished, ended, remote_closed, got_message, want_drained, trailers_sent;
    /* by plain HTTP */
    bool is_http, head_sent;     /* head_sent: of HTTP/1.1 */
    bool is_socket, one_message; /* one_message: the first text of it is the whole request */
    int status;
    const char *content_type;
    void *form;       /* of config.form; NULL: a page */
    size_t form_held; /* bytes of the request */
    bool changes; /* grpc_changes() */
};

#define CONN_READ_BYTES (64 * 1024)
#define CONN_WRITE_ROOM (WRITE_GATHER_BYTES + 128 * 1024)

#define CONN_NAME_MAX 80

static inline bool call_asks_once(const struct grpc_call *call)
{
    return call->method->method->kind == GRPC_UNARY || call->method->method->asks_once;
}

/* budget.c */
void budgets_init(struct grpc_server *s);
void budgets_turn(struct grpc_server *s); /* Sheds connections and serves calls that wait. From an outermost frame alone. */
void budgets_tick(struct grpc_server *s);
bool server_may_accept(struct grpc_server *s); /* It may close another connection. */
bool conn_may_take(struct conn *c, unsigned budget, size_t amount);
void conn_refused(struct conn *c, unsigned budget); /* Counts and logs a refusal. */
bool conn_ignores_answers(const struct conn *c);    /* It holds its share of unread answers, and reads nothing. */
void conn_expire_calls(struct conn *c);             /* those that stay incomplete, or have waited too long for room */
/* These change the accounts without asking. */
void conn_hold(struct conn *c, unsigned budget, ssize_t delta);
void call_hold(struct grpc_call *call, unsigned budget, ssize_t delta);
void call_hold_out(struct grpc_call *call, struct grpc_out *out, bool queued);
void call_release(struct grpc_call *call); /* what it holds until it is finished */
void call_wait_for_room(struct grpc_call *call, size_t bytes);
bool call_incomplete(const struct grpc_call *call);
void pace_restart(struct pace *p, const struct grpc_server *s);
void pace_note(struct pace *p, const struct grpc_server *s, size_t bytes);

/* server.c */
void server_wake(struct grpc_server *s); /* The loop takes another turn before it sleeps. */
void server_check_stopped(struct grpc_server *s);
void server_arm_timer(struct grpc_server *s);

/* conn.c */
void conn_accept(struct listener *l);
void conn_name(const struct conn *c, char ret_name[CONN_NAME_MAX]); /* the client's address, for the log */
void conn_mark_dirty(struct conn *c);
void conn_flush(struct conn *c);
void conn_close(struct conn *c);
void conn_linger_end(struct conn *c); /* one of the server's lingering */
void conn_charge(struct conn *c, unsigned units);
void conn_receive(struct conn *c, const uint8_t *data, size_t len); /* plain bytes */
/* Writes what it can; the rest is copied and left to libuv. */
int conn_write(struct conn *c, const uint8_t *data, size_t len);
/* Once a second: pings who was silent for long, closes who does not answer. */
void conn_keep_alive(struct conn *c, uint64_t now_ms);

/* conn_tls.c */
/* By the first byte of a connection: makes it one of TLS, or leaves it plain; false: it was turned away. */
bool conn_tls_choose(struct conn *c, uint8_t first);
void conn_tls_receive(struct conn *c, struct slice in);
int conn_tls_write(struct conn *c, const uint8_t *data, size_t len);
void conn_tls_close(struct conn *c);

/* h2.c: the nghttp2 side */
int h2_setup(struct grpc_server *s);
void h2_teardown(struct grpc_server *s);
int h2_open(struct conn *c);
int h2_receive(struct conn *c, const uint8_t *data, size_t len);
/* Appends frames to at most cap bytes at out; the count, or a negative errno. */
ssize_t h2_pull(struct conn *c, uint8_t *out, size_t cap);
bool h2_alive(struct conn *c);
/* Lowers the announced limit of streams when little of it is in use. */
void h2_lower_streams(struct conn *c);
void h2_goaway(struct conn *c, uint32_t error, const char *text);
void h2_notice(struct conn *c); /* GOAWAY that allows what is under way */
void h2_ping(struct conn *c);
void h2_submit_error(struct grpc_call *call);   /* trailers only */
void h2_submit_response(struct grpc_call *call); /* headers; data follow from the queue */
void h2_resume(struct grpc_call *call);
void h2_reset(struct grpc_call *call, uint32_t error);
void h2_submit_http(struct grpc_call *call); /* headers of plain HTTP; data follow from the queue */

/* grpc.c: the call side */
struct grpc_call *call_new(struct conn *c, int32_t stream_id);
void call_free(struct grpc_call *call); /* ends it if it has not ended */
void call_header(struct grpc_call *call, struct slice name, struct slice value);
void call_begin(struct grpc_call *call, bool half_closed);
void call_data(struct grpc_call *call, struct slice data);
void call_half_close(struct grpc_call *call);
void call_heard(struct grpc_call *call, size_t bytes); /* before these bytes of its request are taken */
/* Accounts for what it holds of an incomplete message, and refuses the call if that has grown past the budget. */
void call_account_input(struct grpc_call *call);
/* Copies out what is queued; sets *ret_done when all has gone and the call is finished. */
size_t call_read(struct grpc_call *call, uint8_t *buf, size_t len, bool *ret_done);
void server_run_drained(struct grpc_server *s);

bool call_message(struct grpc_call *call, struct slice message); /* false: the call has ended */
void call_start(struct grpc_call *call, bool half_closed);
/* Bytes as they are, behind what is queued; with none, the answer begins at least. */
void call_queue_raw(struct grpc_call *call, struct slice bytes);
/* The answer ends here without being whole, and its client sees that. */
void call_cut(struct grpc_call *call);
struct grpc_method_counts *call_find_method(struct grpc_server *s, struct slice path); /* NULL: none */
void call_keep_metadata(struct grpc_call *call, struct slice name, struct slice value);

/* http.c: what both versions of plain HTTP have in common */
void http_begin(struct grpc_call *call, bool half_closed); /* its head is whole */
void http_receive(struct grpc_call *call, struct slice data, bool end);
void http_answer(struct grpc_call *call, const struct http_reply *reply);
void http_send(struct grpc_call *call, struct grpc_out *take_out);
/* From grpc_finish(): what is left to say. */
void http_finish(struct grpc_call *call, enum grpc_code code, const char *text);
void http_close(struct grpc_call *call);
void page_gone(struct page_wait *w); /* its client; NULL is fine */

/* http1.c */
void http1_receive(struct conn *c); /* what has come in c->in */
bool http1_pull(struct conn *c);    /* answers to c->out, as much as one write takes; true: there is more */
bool http1_idle(const struct conn *c, uint64_t now_ms); /* for too long */
void http1_close(struct conn *c);

#endif
