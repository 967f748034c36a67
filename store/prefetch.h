/* prefetch.h - inside store/: a scan that has to wait for the disk asks the kernel for the pages that it will need next.
 *
 * Process: any.
 * Thread:  that of the transaction.
 * Errors:  none; a request that fails only costs speed.
 * Memory:  none. A zeroed struct prefetch is ready for use.
 * Units:   bytes; pages are LMDB's.
 *
 * The environment is mapped without the kernel's read-ahead, because neighbouring rows need not be in neighbouring pages. A scan
 * of cold data would therefore wait for the disk once for every page. */
#ifndef STORE_PREFETCH_H
#define STORE_PREFETCH_H

#include <lmdb.h>
#include <stdint.h>

#define PREFETCH_LOOK_BYTES (32u << 10) /* of rows between two tests whether a scan reads from the disk */
#define PREFETCH_MIN_PAGES 32
#define PREFETCH_MAX_PAGES 1024

struct prefetch {
    uint64_t passed_bytes; /* since the last look */
    uint64_t disk_reads;   /* of this thread at the last look, plus one; 0: there was no look yet */
    unsigned pages;        /* requested at the last look; 0: the scan was served from memory */
};

/* A scan in ascending order has reached the row with that key in the named table. */
void prefetch_step(struct prefetch *f, MDB_txn *txn, const char *table, const MDB_val *key, size_t row_bytes);

#endif
