/* limits.h - the limits of etcd's services, with what happens there; those of connections and calls are in grpc/limits.h.
 * docs/limits.md lists them for operators.
 *
 * Process: quorumfs-grpc.  Thread: constants.  Errors: none.  Memory: none.
 * Units:   in each name. */
#ifndef SIDECAR_LIMITS_H
#define SIDECAR_LIMITS_H

#include "grpc/limits.h"
#include "store/command.h"

/* A message from a client holds etcd's --max-request-bytes default and 512 KiB for what is around it. Between the two:
 * etcd's "request is too large". */
_Static_assert(GRPC_MESSAGE_MAX_BYTES == REQUEST_MAX_BYTES + 512 * 1024, "as etcd has it");

/* A request by JSON: base64 is a third longer than what it says, and names come on top. Objects and lists within each other: a
 * transaction nests by four, and TXN_MAX_DEPTH times at most. */
#define JSON_REQUEST_MAX_BYTES (3u * 1024 * 1024)
#define JSON_DEPTH_MAX 100

/* An answer to Range that takes more is sent in pieces, as its client reads it (range_stream.h) ... */
#define RANGE_WHOLE_BYTES (1024u * 1024)
#define RANGE_PIECE_BYTES (256u * 1024)
#define RANGE_HOLD_MS 20000 /* it is of one snapshot for so long; behind that a compaction can end it */
#define RANGES_HELD_MAX 64  /* so many at a time, of each loop; further ones are not held */
#define RANGE_QUEUE_BYTES (256u * 1024)
/* ... also one in another order than the store's: sorted by rounds over the range, each of which keeps so much. Past so many
 * rounds (3 million keys, or 256 MiB of values if they are what is compared): ResourceExhausted. */
#define RANGE_SORT_BYTES (4u * 1024 * 1024)
#define RANGE_SORT_ROUNDS_MAX 64
/* What a Txn that only reads answers is held as a whole: past this, ResourceExhausted. */
#define RANGE_ANSWER_MAX_BYTES (256u * 1024 * 1024)
/* An answer that is held as a whole is read within a reservation. If it does not fit, it is read again within a larger one. */
#define ANSWER_GROWTH 4
#define ANSWER_COPIES 2 /* It is in memory as it was read, and encoded. */

/* The budget of changes that are under way at the node. Each counts with a least size, so that the budget and its overdraft stay
 * below the node's limits for bytes and for proposals, which would refuse every client alike. */
#define SERVER_PENDING_MAX_BYTES (112u * 1024 * 1024)
#define CONN_PENDING_MAX_BYTES (96u * 1024 * 1024)
#define PENDING_MIN_BYTES 4096
/* A change that also reads reserves room for its answer. If it reads more keys than these, it reserves the longest answer. */
#define TXN_ESTIMATE_KEYS 1000
#define TXN_ANSWER_MAX_BYTES (64u * 1024 * 1024)

/* The budget of watches (--max-watch-bytes), of which a connection's share is half. A watch counts with its key and range end. */
#define SERVER_WATCHES_MAX_BYTES (1024u * 1024 * 1024)
#define WATCH_BYTES 256

/* A watch stream holds this much unread output; past it its watchers keep only their cursor until it has drained to
 * half. With more than SERVER_WATCH_BUFFER_BYTES held by all streams, a stream counts as full at STREAM_BUFFER_MIN_BYTES.
 * The answer for one revision is never cut (etcd's atomicity), so a stream may pass its limit by one message. */
#define STREAM_BUFFER_BYTES (1024u * 1024)
#define STREAM_BUFFER_MIN_BYTES (16u * 1024)
#define SERVER_WATCH_BUFFER_BYTES (256u * 1024 * 1024)
/* Answers to a watch stream's own requests (created, canceled, progress) are not held back by the limit above; a
 * stream that goes on asking and does not read is ended with ResourceExhausted at this. */
#define STREAM_CONTROL_MAX_BYTES (32u * 1024 * 1024)

#define LOOPS_MAX 64 /* --grpc-loops; what is said here of "all" and of SERVER_... holds for each loop */
#define LOOP_GIFTS_MAX 1024 /* connections handed to a loop that has not taken them yet: then the accepting one serves them */
#define LOOP_FIGURES_MS 1000 /* for the other loops' counters in /metrics; then those of the last time are taken */

/* The budget of calls of Lock and Campaign that wait for their turn. A connection's share is half. */
#define SERVER_TURNS_MAX 20000

/* Requests of one LeaseKeepAlive: at the node at a time, and all that are not answered; past it the stream ends with "too
 * many requests". */
#define LEASE_STREAM_UNDER_WAY 1024
#define LEASE_STREAM_QUEUE_MAX 100000
#define SERVER_BEATS_MAX 500000 /* the budget of all streams; a connection's share is half */
#define SERVER_BEATS_UNDER_WAY 16384 /* Beyond it each stream has one at the node at a time. */
/* Keys in LeaseTimeToLive's answer, leases in LeaseLeases': past it ResourceExhausted. */
#define LEASE_KEYS_MAX_BYTES (64u * 1024 * 1024)

/* The budget of snapshots that are sent or written; a connection's share is half. Each holds a piece and its queue. */
#define SNAPSHOTS_MAX 8
#define HASHES_MAX 2 /* calls of Hash and HashKV at a time, in workers: the same */
#define SNAPSHOT_PIECE_BYTES (256u * 1024)
#define SNAPSHOT_QUEUE_BYTES (256u * 1024)
#define SNAPSHOT_WRITE_MS (30 * 60 * 1000) /* for the node to write the file, then "request timed out" */

/* Pages of plain HTTP that wait for the node: past it their checks of the cluster fail, and /metrics goes without the
 * node's figures. */
#define PAGES_WAITING_MAX 1000
#define METRICS_WAIT_MS 1000 /* for the node's figures */
#define STUCK_MS 4000 /* a loop that has waited for the disk for so long does not answer by itself (stuck.h) */
#define GUESTS_MAX 64 /* connections that are answered together then, in at most: */
#define GUESTS_MS 1000

/* Passwords that are hashed or compared at a time, in workers; others wait, past AUTH_QUEUE_MAX "too many requests". */
#define AUTH_WORKERS_MAX 2 /* half of libuv's; on fewer than four processors one */
#define AUTH_QUEUE_MAX 12000
#define SERVER_LOGINS_MAX 10000 /* the budget of logins that wait; a connection's share is half */

#define COMPACT_LOOK_MS 5                 /* Compact with "physical" looks whether all is removed, */
#define LARGE_LOOK_MS 60000 /* between two looks for values that are larger than requests may be; the first comes sooner */
#define COMPACT_WAIT_MS (30 * 60 * 1000) /* until then: "request timed out", and the removal goes on */

#define ROLE_ASK_MS 500 /* until the node is asked again whether this member is a learner, when it did not know, */
#define ROLE_SURE_MS 5000 /* and when it did */

/* A turn of the watch feed, then other work runs. */
#define FEED_TURN_EVENTS 2000
#define FEED_SLICE_ROWS 1000
#define FEED_SLICE_BYTES (1024u * 1024)
#define FEED_SLICE_MS 2
#define FEED_BATCH_BYTES (512u * 1024) /* a message of several revisions; a larger one is of one */
#define FEED_TOUCHES 65536             /* events times watches, behind which no further revision is added */
#define FEED_KEYS_PER_JOB 256
#define FEED_EVENTS_PER_KEY 64
#define FEED_LOOK_MAX 10000 /* watches that lag, to find the slowest */
#define FEED_REVIEW_MS 500 /* between two looks at whether the rights of idle watches have changed */
#define FEED_RETRY_MS 200
#define CALL_SLOW_MS 300 /* etcd's --warning-unary-request-duration */
#define WATCH_PROGRESS_INTERVAL_MS (10 * 60 * 1000) /* etcd's --watch-progress-notify-interval */

#endif
