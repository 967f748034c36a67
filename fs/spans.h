/* spans.h - parts of a file, in their order and apart from each other.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  none: what there is no room for makes it all of the file.
 * Memory:  spans_clear() frees it. Zeros are an empty one.
 * Units:   bytes. */
#ifndef FS_SPANS_H
#define FS_SPANS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SPANS_MAX 65536
#define SPANS_TO_END UINT64_MAX /* the end of a part that goes as far as the file, whatever that is */

struct span {
    uint64_t start, end;
};

struct spans {
    struct span *at;
    size_t n, cap;
    bool all;
};

void spans_add(struct spans *s, uint64_t start, uint64_t end);
void spans_add_all(struct spans *s, const struct spans *more);
void spans_remove(struct spans *s, uint64_t start, uint64_t end);
void spans_clear(struct spans *s);
/* Where the last one ends; 0: there is none. */
uint64_t spans_end(const struct spans *s);

#endif
