/* limits.h - every limit of the gRPC server, with what happens there. docs/limits.md lists them for operators.
 *
 * Process: quorumfs-grpc.  Thread: constants.  Errors: none.  Memory: none.
 * Units:   in each name. */
#ifndef GRPC_LIMITS_H
#define GRPC_LIMITS_H

/* One gRPC message from a client. Over it: ResourceExhausted, with gRPC's own text. */
#define GRPC_MESSAGE_MAX_BYTES (2u * 1024 * 1024)

/* Budgets: budget.h says what happens at a connection's share and at the limit of all. Messages that have come in part: */
#define CONN_INPUT_MAX_BYTES (32u * 1024 * 1024)
#define SERVER_INPUT_MAX_BYTES (256u * 1024 * 1024)

/* Requests of calls that are not finished (--max-open-request-bytes). A connection's share is half. */
#define SERVER_REQUESTS_MAX_BYTES (256u * 1024 * 1024)

/* Answers that are reserved or wait for their client to read them (--max-unread-bytes). Further answers wait for room. */
#define SERVER_OUTPUT_MAX_BYTES (512u * 1024 * 1024)
#define OUTPUT_SHARES 8                   /* A connection's share is this part of the limit. */
#define ANSWER_SMALL_BYTES (16u * 1024)   /* An answer up to this size needs no room. */
#define ANSWER_PATIENCE_SECONDS 10        /* After so long a wait for room, a client that reads slowly may be shed. */
#define ANSWER_WAIT_SECONDS 60            /* After so long a wait for room, the call ends with "too many requests". */

#define LIGHT_SHARES 64 /* A connection that holds at most this part of a budget is light. */
#define STALL_STEP_BYTES (16u * 1024)
#define STALL_SECONDS 2
#define BUDGET_EXHAUSTED_SECONDS 5 /* A budget is reported as used up for so long after its limit was reached. */
#define REQUEST_INCOMPLETE_SECONDS 30 /* A request of which no STALL_STEP_BYTES arrive for so long is ended. */

/* Against rapid reset and floods: each new stream, reset, ping, setting, window update and empty piece
 * of data costs one unit; a connection without
 * units is not read from until some have come back. nghttp2's own guard (GOAWAY for all) is set out of the way. */
#define CONN_WORK_BURST 200000
#define CONN_WORK_PER_SECOND 100000
#define CONN_WORK_TICK_MS 10
#define HTTP1_CALL_UNITS 5 /* of a request by HTTP/1.1 */
#define HTTP1_PAGE_UNITS 100
#define GUNZIP_BYTES_PER_UNIT 4096 /* of a compressed message, unpacked */

/* Concurrent streams of one connection. What is announced starts low, is doubled whenever half of it is in use, and
 * falls again: nghttp2 keeps as many closed streams as are announced, 250 bytes each. */
#define CONN_STREAMS_MAX 10000
#define CONN_STREAMS_MIN 100
#define SERVER_STREAMS_MAX 200000 /* of all, a budget: a call that has no room gets REFUSED_STREAM */
#define SERVER_CONNS_MAX 10000    /* A new one replaces an idle or stalled one, or else is closed at once. */
#define CONN_HEADERS_MAX_BYTES 16384 /* names and values of one request's headers: 431 or RST */
#define CONN_CONTROL_QUEUE_MAX 1000  /* nghttp2's frames waiting while the socket is full: then we stop reading */

#define CONN_HANDSHAKE_TIMEOUT_MS 10000 /* to the headers of the first request */
#define HTTP1_IDLE_TIMEOUT_MS 60000

/* etcd's defaults. A client's pings: at most one in KEEPALIVE_MIN_MS, two strikes are free; ours: after so long a silence,
 * and then so long a wait for anything. Looked at once a second. */
#define KEEPALIVE_MIN_MS 5000
#define KEEPALIVE_INTERVAL_MS (2 * 3600 * 1000)
#define KEEPALIVE_TIMEOUT_MS 20000
#define PING_STRIKES_MAX 2

/* A client notices its deadline by itself. If the server were first, by a part of a millisecond, the client would tell of a cut
 * message. */
#define DEADLINE_SLACK_MS 100

/* After the last frame to a client: the wait for its end of the connection, and what it may still send. */
#define LINGER_MS 1000
#define LINGER_STOPPING_MS 200
#define LINGER_MAX_BYTES (4u * 1024 * 1024)

#define TLS_UNSENT_MAX_BYTES (64u * 1024) /* records that TLS itself owes to one that does not read: then closed */

#define H2_STREAM_WINDOW_BYTES (1024 * 1024)
#define H2_CONN_WINDOW_BYTES (8 * 1024 * 1024)

#define WRITE_GATHER_BYTES (256u * 1024) /* written to one socket at a time */
#define WRITE_TURN_BYTES (1024u * 1024)  /* to one connection before the others get their turn */

#define DRAIN_NOTICE_MS 250 /* from SIGTERM until new calls are refused and streams end: what was under way arrives */
#define DRAIN_GRACE_MS 2000 /* ... until connections that are still open are closed */

#endif
