/* What front ends ask besides proposals and barriers: leases, members, maintenance. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "daemon/socket_impl.h"

#define REQUEST_OF(p, member) ((struct socket_request *)((char *)(p)-offsetof(struct socket_request, member)))

void socket_cluster_cancel(struct socket_request *r)
{
    struct node *node = r->conn->s->o.node;

    if (r->kind == REQUEST_LEASE)
        node_lease_cancel(node, &r->lease);
    else if (r->kind == REQUEST_MEMBER)
        node_member_change_cancel(node, &r->member);
    else
        node_maintain_cancel(node, &r->maintain);
}

/* ---- replies ---- */

static void send_lease(struct socket_conn *c, bool prolong, uint64_t tag, uint16_t status, int64_t granted_s,
                       int64_t remaining_s)
{
    struct bytes *b = &c->s->scratch;

    bytes_reset(b);
    if (prolong)
        socket_keepalive_done_encode(&(struct socket_keepalive_done){status, granted_s}, b);
    else
        socket_lease_time_done_encode(&(struct socket_lease_time_done){status, granted_s, remaining_s}, b);
    socket_conn_send(c, prolong ? SOCKET_KEEPALIVE_DONE : SOCKET_LEASE_TIME_DONE, tag, bytes_slice(b));
}

/* The numbers of operations are the same on both sides. */
_Static_assert((int)NODE_MEMBER_ADD == SOCKET_MEMBER_ADD && (int)NODE_MEMBER_REMOVE == SOCKET_MEMBER_REMOVE &&
               (int)NODE_MEMBER_UPDATE == SOCKET_MEMBER_UPDATE && (int)NODE_MEMBER_PROMOTE == SOCKET_MEMBER_PROMOTE &&
               (int)NODE_MEMBER_LIST == SOCKET_MEMBER_LIST, "operations on members");
_Static_assert((int)NODE_MAINTAIN_CHECKPOINT == SOCKET_MAINTAIN_CHECKPOINT &&
               (int)NODE_MAINTAIN_DEFRAGMENT == SOCKET_MAINTAIN_DEFRAGMENT &&
               (int)NODE_MAINTAIN_MOVE_LEADER == SOCKET_MAINTAIN_MOVE_LEADER &&
               (int)NODE_MAINTAIN_TRANSFER_AWAY == SOCKET_MAINTAIN_TRANSFER_AWAY, "operations of maintenance");
_Static_assert(NODE_MAX_MEMBERS <= SOCKET_MEMBERS_MAX, "a frame holds every list of members");

static void send_member(struct socket_conn *c, uint64_t tag, const struct node_member_result *result)
{
    struct socket_member_done done = {.status = result->status, .id = result->id, .n_members = result->n_members};
    struct bytes *b = &c->s->scratch;

    for (size_t i = 0; i < result->n_members; i++) {
        const struct node_member_listed *m = &result->members[i];

        done.members[i] = (struct socket_member){m->id, m->learner, m->name, m->peer_urls, m->client_urls};
    }
    bytes_reset(b);
    socket_member_done_encode(&done, b);
    socket_conn_send(c, SOCKET_MEMBER_DONE, tag, bytes_slice(b));
}

static void send_maintain(struct socket_conn *c, uint64_t tag, uint16_t status, uint64_t index, const char *path)
{
    struct socket_maintain_done m = {status, index, slice_from_str(path)};
    struct bytes *b = &c->s->scratch;

    bytes_reset(b);
    socket_maintain_done_encode(&m, b);
    socket_conn_send(c, SOCKET_MAINTAIN_DONE, tag, bytes_slice(b));
}

static void lease_done(struct node_lease *l, uint16_t status, int64_t granted_s, int64_t remaining_s)
{
    struct socket_request *r = REQUEST_OF(l, lease);
    struct socket_conn *c = r->conn;
    bool prolong = l->prolong;
    uint64_t tag = r->tag;

    socket_request_free(r);
    send_lease(c, prolong, tag, status, granted_s, remaining_s);
}

static void member_done(struct node_member_change *m, const struct node_member_result *done)
{
    struct socket_request *r = REQUEST_OF(m, member);
    struct socket_conn *c = r->conn;
    uint64_t tag = r->tag;

    socket_request_free(r);
    send_member(c, tag, done);
}

static void maintain_done(struct node_maintain *m, uint16_t status, uint64_t index, const char *path)
{
    struct socket_request *r = REQUEST_OF(m, maintain);
    struct socket_conn *c = r->conn;
    uint64_t tag = r->tag;

    socket_request_free(r);
    send_maintain(c, tag, status, index, path);
}

/* ---- frames ---- */

static int take_lease(struct socket_conn *c, bool prolong, uint64_t tag, struct slice payload)
{
    struct socket_request *r;
    struct socket_lease m;
    int rc = socket_lease_decode(payload, &m);

    if (rc < 0)
        return rc;
    if (!socket_has_room(c, 0)) {
        c->s->counters.too_many++;
        send_lease(c, prolong, tag, STATUS_TOO_MANY_REQUESTS, 0, 0);
        return 0;
    }
    r = socket_request_new(c, REQUEST_LEASE, tag, 0);
    if (r == NULL)
        return -ENOMEM;
    r->lease.prolong = prolong;
    r->lease.id = m.id;
    r->lease.done = lease_done;
    node_lease(c->s->o.node, &r->lease);
    return 0;
}

static int take_member(struct socket_conn *c, uint64_t tag, struct slice payload)
{
    struct socket_member_change m;
    struct socket_request *r;
    char *urls;
    int rc = socket_member_change_decode(payload, &m);

    if (rc < 0)
        return rc;
    if (m.peer_urls.len != 0 && memchr(m.peer_urls.data, 0, m.peer_urls.len) != NULL)
        return -EBADMSG;
    if (!socket_has_room(c, payload.len)) {
        c->s->counters.too_many++;
        send_member(c, tag, &(struct node_member_result){.status = STATUS_TOO_MANY_REQUESTS});
        return 0;
    }
    urls = m.peer_urls.len != 0 ? strndup((const char *)m.peer_urls.data, m.peer_urls.len) : strdup("");
    r = urls != NULL ? socket_request_new(c, REQUEST_MEMBER, tag, payload.len) : NULL;
    if (r == NULL) {
        free(urls);
        return -ENOMEM;
    }
    r->member.op = m.op;
    r->member.learner = m.learner;
    r->member.id = m.id;
    r->member.take_peer_urls = urls;
    r->member.done = member_done;
    node_member_change(c->s->o.node, &r->member);
    return 0;
}

/* An older tool would save a checkpoint that it cannot read, and then fail without naming the remedy. */
static bool refuse_older_tool(struct socket_conn *c, uint64_t tag, const struct socket_maintain *m)
{
    struct node_status s;
    char text[128];

    if (m->op != SOCKET_MAINTAIN_CHECKPOINT || m->arg >= APPLY_VERSION)
        return false;
    node_status(c->s->o.node, &s);
    if (s.cluster_version < VERSION_0_3 || m->arg >= s.cluster_version)
        return false;
    snprintf(text, sizeof(text), "the data of this cluster are of version %u.%u, which this program cannot read. Use quorumctl "
             "%u.%u", s.cluster_version >> 16, s.cluster_version & 0xffff, s.cluster_version >> 16, s.cluster_version & 0xffff);
    socket_conn_refuse(c, tag, text);
    return true;
}

static int take_maintain(struct socket_conn *c, uint64_t tag, struct slice payload)
{
    struct socket_maintain m;
    struct socket_request *r;
    int rc = socket_maintain_decode(payload, &m);

    if (rc < 0)
        return rc;
    if (refuse_older_tool(c, tag, &m))
        return 0;
    if (!socket_has_room(c, 0)) {
        c->s->counters.too_many++;
        send_maintain(c, tag, STATUS_TOO_MANY_REQUESTS, 0, "");
        return 0;
    }
    r = socket_request_new(c, REQUEST_MAINTAIN, tag, 0);
    if (r == NULL)
        return -ENOMEM;
    r->maintain.op = m.op;
    r->maintain.arg = m.arg;
    r->maintain.done = maintain_done;
    node_maintain(c->s->o.node, &r->maintain);
    return 0;
}

int socket_take_cluster(struct socket_conn *c, const struct socket_head *head, struct slice payload)
{
    switch (head->type) {
    case SOCKET_KEEPALIVE:
        return take_lease(c, true, head->tag, payload);
    case SOCKET_LEASE_TIME:
        return take_lease(c, false, head->tag, payload);
    case SOCKET_MEMBER:
        return take_member(c, head->tag, payload);
    case SOCKET_MAINTAIN:
        return take_maintain(c, head->tag, payload);
    default:
        return -EBADMSG;
    }
}
