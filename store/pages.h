/* pages.h - inside store/: checks the page headers of a compact copy of an environment.
 *
 * Process: the node.
 * Thread:  any.
 * Errors:  negative errno; -EUCLEAN: a header is damaged.
 * Memory:  none kept.
 * Units:   bytes.
 *
 * Reads never look at some fields of a header, such as the end of the page's free space. A later write trusts them, and then
 * overwrites rows or crashes. LMDB's copy keeps these fields, so without this check a checkpoint would hand the damage on to
 * every store that is made from it. */
#ifndef STORE_PAGES_H
#define STORE_PAGES_H

#include <stdint.h>

/* The first image_bytes of the file must come from a compacting copy, in which every page is in use. */
int pages_check(const char *path, uint64_t image_bytes, uint32_t page_bytes);

#endif
