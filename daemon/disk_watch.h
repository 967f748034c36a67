/* disk_watch.h - notices a disk that stands still, in a thread of its own: the node's other threads may be what waits for it.
 *
 * Process: node.
 * Thread:  the loop's calls; a thread of the watch looks, logs and answers.
 * Errors:  negative errno.
 * Memory:  texts are copied.
 * Units:   milliseconds. */
#ifndef DAEMON_DISK_WATCH_H
#define DAEMON_DISK_WATCH_H

#include "base/bytes.h"
#include "base/logger.h"
#include "raft/disk.h"

#define DISK_WATCH_TELL_MS 5000 /* a write that takes longer is told of */

struct disk_watch;

struct disk_watch_options {
    const char *dir, *log_dir;      /* the node's, and that of its log */
    const struct disk_meter *meter; /* of the log */
    const struct logger *logger;
    const atomic_uint_fast64_t *beats; /* of the loop (pulse.h), which is reported too if it stands still; may be NULL */
};

int disk_watch_start(const struct disk_watch_options *options, struct disk_watch **ret_watch);
/* While the disk stands still and nobody accepts the connections of this socket, quorumctl is told why. fd -1: no longer. */
void disk_watch_listen(struct disk_watch *w, int fd, const char *path);
/* Members of a JSON object, each with a comma in front (docs/formats/socket.md, "STATUS_REPLY"). */
void disk_watch_json(const struct disk_watch *w, struct bytes *out);
void disk_watch_stop(struct disk_watch *w); /* may be NULL */

#endif
