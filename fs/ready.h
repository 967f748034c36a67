/* ready.h - what a mount tells whoever started it (docs/supervisor.md): lines on the descriptor QUORUMFS_READY_FD.
 *
 * Process: the mount's front end; its monitor reads them.
 * Thread:  main.
 * Errors:  none: without a descriptor nothing is told.
 * Memory:  none.
 * Units:   none. */
#ifndef FS_READY_H
#define FS_READY_H

#include <stdint.h>

#define READY_VARIABLE "QUORUMFS_READY_FD"

void ready_fuse(uint32_t connection); /* "fuse N": the mount is there, and this is how to abort it */
void ready_done(void);                /* "ready" */
/* "alive MS", between two turns of the loop: it is to be restarted if it stands still for that long (base/standstill.h).
 * *said_ms is 0 at first, and keeps when the line was last written. */
void ready_alive(uint64_t limit_ms, uint64_t *said_ms);
void ready_loop_ended(void);          /* "alive 0" */

#endif
