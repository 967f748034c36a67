/* damage.h - what was found wrong with a key space, and the file DAMAGE, which carries that to the next start.
 *
 * Process: the node writes the file; front ends read it, also while the node is away.
 * Thread:  any; one at a time for a directory.
 * Errors:  negative errno.
 * Memory:  none kept.
 * Units:   epochs and indexes from 1. */
#ifndef STORE_DAMAGE_H
#define STORE_DAMAGE_H

#include <stdbool.h>
#include <stdint.h>

enum damage_kind {
    DAMAGE_NONE,
    DAMAGE_ROWS,    /* a row or a page contradicts its own checksum, or LMDB's own bookkeeping */
    DAMAGE_SUMS,    /* all rows of a table are whole, but they are not those that its sums count */
    DAMAGE_RESULTS, /* a majority of the members came to other results */
};

struct damage {
    enum damage_kind kind;
    char text[160]; /* one line */
};

enum damage_step {
    DAMAGE_REPAIRED, /* or nothing was ever found */
    DAMAGE_REBUILD,  /* the environment of that epoch is not opened again; a start uses the checkpoints and the log */
    DAMAGE_FETCH,    /* the checkpoints are not used either; another member has to send one */
    DAMAGE_KEPT,     /* there is nothing to repair it from, and the node goes on with it */
};

struct damage_record {
    enum damage_step step;
    uint64_t epoch;
    uint64_t count;       /* of all findings in this directory */
    uint64_t least_index; /* a committed entry that the repaired store must have applied before it serves */
    struct damage last;
};

static inline bool damage_is_being_repaired(const struct damage_record *r)
{
    return r->step == DAMAGE_REBUILD || r->step == DAMAGE_FETCH;
}

/* Fills in *d, and returns -EUCLEAN. */
int damage_say(struct damage *d, enum damage_kind kind, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* A file that is missing or unreadable yields zeros. Damage that is still there is then found again. */
void damage_read(const char *dir, struct damage_record *ret_record);
int damage_write(const char *dir, const struct damage_record *record); /* durable when it returns */
/* Counts a finding about the current environment in *record, which is not written yet. */
void damage_count(const char *dir, const struct damage *found, struct damage_record *record);

#endif
