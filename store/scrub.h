/* scrub.h - reads every row of a store, a slice at a time, and compares each table with its sums (sums.h).
 *
 * Process: the node for its own store; any process for a checkpoint file.
 * Thread:  scrub_read() on any thread, beside batches. The other functions of slices only while no batch is open.
 * Errors:  negative errno. -EUCLEAN means damage, which *ret_damage describes.
 * Memory:  the store owns the scrub's state.
 * Units:   bytes.
 *
 * A slice is scrub_begin(), scrub_read(), scrub_end(). It has a snapshot of its own, so a slow scrub pins no pages. A table
 * whose sums are unknown gets them from its first pass. */
#ifndef STORE_SCRUB_H
#define STORE_SCRUB_H

#include "store/damage.h"
#include "store/store.h"

struct scrub_progress {
    uint64_t bytes;  /* that the slice has read */
    bool pass_ended; /* all tables have been read, and the next slice begins with the first one */
};

int scrub_begin(struct store *s);
void scrub_read(struct store *s, uint64_t max_bytes); /* reads at least one row; scrub_end() reports the outcome */
/* Does nothing if no slice was begun. After an error the scrub goes on with the next table. */
int scrub_end(struct store *s, struct scrub_progress *ret_progress, struct damage *ret_damage);
/* These two are called between slices. The second one makes the next pass count all tables anew. */
void scrub_rewind(struct store *s);
void scrub_forget_sums(struct store *s);

/* A whole pass over one snapshot, by any reader and at any time; or over a checkpoint. */
int scrub_snapshot(struct store_read *r, struct damage *ret_damage);
int scrub_image(const char *path, struct damage *ret_damage);

/* What the last checkpoint_write() that returned -EBADE has found. */
const struct damage *scrub_checkpoint_damage(const struct store *s);

#endif
