/* watch_rights.h - open watches end when their user loses the right to read.
 *
 * Process: quorumfs-grpc.
 * Thread:  the loop's.
 * Errors:  negative errno.
 * Memory:  a stream owns the name of its user.
 * Units:   revisions of users and roles.
 *
 * The feed calls watch_rights_review() before it delivers anything that it has read, with a snapshot that is at least as new as
 * what it has read. So no watch gets an event that was written after the right was taken away. A change of users or roles takes
 * no revision and brings no notice, so a timer also looks while there are watches. */
#ifndef SIDECAR_WATCH_RIGHTS_H
#define SIDECAR_WATCH_RIGHTS_H

#include "sidecar/app.h"

struct watch_sink;
struct watch_stream;

/* The user of a stream. It is remembered, because the token of the call can expire while the watches go on. */
struct watch_owner {
    struct bytes name;   /* empty: no user */
    bool exists;         /* the user has been seen in the store, and `added` is that user's */
    uint64_t added;
    bool denied;         /* the stream has lost all its watches, and ends when its output has been sent */
    struct slice prefix; /* of a lock or an election, borrowed: all keys below it must stay readable. Empty for Watch */
};

/* The state of authentication under which all watches of the feed were last found to be allowed. */
struct watch_review {
    uv_timer_t timer;
    uint64_t revision; /* 0: authentication was disabled */
};

void watch_review_init(struct feed *f);
void watch_owner_fini(struct watch_owner *o);
/* Before a watch is added to the stream: notes the user. It renews the loop's snapshot. -ENOMEM. */
int watch_rights_begin(struct watch_stream *s);
/* A stream for a lock or an election, whose call ends when the prefix is no longer readable. NULL without memory. */
struct watch_stream *watch_stream_below(struct grpc_call *call, struct slice prefix, const struct watch_sink *sink, void *ctx);
/* Ends the watches and calls that are no longer allowed, if users or roles have changed. r is the loop's snapshot or NULL.
 * After an error nothing may be delivered. */
int watch_rights_review(struct feed *f, struct store_read *r);
/* For a stream with a prefix, before its owner reads there by itself. True: the call has ended and the stream is gone. */
bool watch_rights_end_if_denied(struct watch_stream *s, struct store_read *r);

#endif
