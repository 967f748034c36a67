/* socket_impl.h - what the files of the socket server share.
 *
 * Process: node.  Thread: the loop's.  Errors: negative errno.  Memory: see each structure.  Units: bytes. */
#ifndef DAEMON_SOCKET_IMPL_H
#define DAEMON_SOCKET_IMPL_H

#include "base/list.h"
#include "proto/socket.h"
#include "daemon/socket_server.h"
#include "net/stream.h"

#define SOCKET_READ_BYTES (64 * 1024)
#define SOCKET_POOL_MAX 4096 /* request structures kept for reuse */

struct socket_conn {
    struct stream stream;
    struct socket_server *s;
    bool greeted, paused;
    bool last_words; /* close when all is written */
    bool doomed;     /* close when the loop is back: a request's done() may not end other requests */
    uint64_t made_ms;
    struct socket_via *via; /* who is at the other end; NULL before the hello */
    bool notice, leader; /* owed: the newest of each, not one for each change */
    bool patient;        /* a notice may wait until something else is sent */
    struct list requests;
    size_t n_requests, request_bytes;
    struct socket_mounted *mounted; /* NULL: it is no mount, or has not said so yet */
    uint64_t api_ms; /* when it has reported as an API server; 0: never */
    char api_budgets[SOCKET_API_MAX_BYTES + 1];
    struct list link;  /* server.conns */
    struct list dirty; /* server.dirty, while something is to be sent */
};

enum request_kind { REQUEST_PROPOSAL, REQUEST_BARRIER, REQUEST_LEASE, REQUEST_MEMBER, REQUEST_MAINTAIN };

struct socket_request {
    struct list link; /* of its connection, or of the pool */
    struct socket_conn *conn;
    enum request_kind kind;
    uint64_t tag;
    size_t bytes;
    union {
        struct node_proposal proposal;
        struct node_barrier barrier;
        struct node_lease lease;
        struct node_member_change member;
        struct node_maintain maintain;
    };
};

struct socket_server {
    uv_loop_t *loop;
    struct socket_server_options o;
    char *path, *name, *store_dir;
    uv_pipe_t listener;
    uv_prepare_t prepare;
    uv_timer_t timer; /* hellos that do not come */
    struct list conns, dirty, pool;
    size_t n_pool;
    struct bytes scratch; /* of one payload */
    uint64_t version_ms; /* when the cluster's version was asked for; UINT64_MAX: it is 0.3 or later */
    uint64_t kept_ms;    /* when it was asked for the last time */
    uint64_t epoch, leader, term;
    int64_t revision;
    struct socket_server_counters counters;
    int pending; /* open handles */
    bool stopped, closing;
};

/* ---- socket_server.c ---- */
void socket_conn_close(struct socket_conn *c); /* cancels its requests; harmless when closing */
void socket_conn_dirty(struct socket_conn *c); /* something is to be sent */
/* Queues one frame; past the limit the connection ends. */
void socket_conn_send(struct socket_conn *c, uint8_t type, uint64_t tag, struct slice payload);

/* ---- socket_request.c ---- */
void socket_conn_refuse(struct socket_conn *c, uint64_t tag, const char *text); /* the connection ends behind that */
int socket_take_frame(struct socket_conn *c, const struct socket_head *head, struct slice payload);
void socket_requests_cancel(struct socket_conn *c);
void socket_send_owed(struct socket_conn *c); /* notice and leader */
void socket_pool_free(struct socket_server *s);

struct socket_request *socket_request_new(struct socket_conn *c, enum request_kind kind, uint64_t tag, size_t bytes);
void socket_request_free(struct socket_request *r);
bool socket_has_room(const struct socket_conn *c, size_t bytes);

/* ---- socket_cluster.c ---- */
int socket_take_cluster(struct socket_conn *c, const struct socket_head *head, struct slice payload);
void socket_cluster_cancel(struct socket_request *r);

/* ---- socket_api.c ---- */
int socket_take_api(struct socket_conn *c, struct slice payload);
const char *socket_api_budgets(const struct socket_server *s); /* those that are used up; "": none */

/* ---- socket_mount.c ---- */
struct socket_mounted { /* what a mount has said of itself */
    struct socket_mount m; /* its path stands behind */
    uint64_t told_ms;
};
int socket_take_mount(struct socket_conn *c, struct slice payload);
/* "mounts":[...], in the order in which they connected. */
void socket_mounts_json(const struct socket_server *s, struct bytes *out);

/* ---- socket_via.c ---- */
/* What a hello says of the program, and the system of its user. -ENOMEM. */
int socket_note_peer(struct socket_conn *c, struct slice program);
/* A copy of an encoded command, with through whom it comes. NULL without memory. */
uint8_t *socket_copy_command(struct socket_conn *c, struct slice encoded, size_t *ret_len);
/* Connected mounts whose program is older than the cluster's version: they cannot read every file. */
size_t socket_older_mounts(struct socket_server *s);

/* ---- socket_user.c ---- */
/* Whether the process behind fd may use the socket at path: the node's own user, root, or of the socket's group. */
int socket_user_check(int fd, const char *path);

/* ---- socket_status.c ---- */
void socket_status_json(struct socket_server *s, struct bytes *out);

#endif
