/* The layout is that of LMDB's data format 1, in the machine's byte order. LMDB refuses files of another format. */
#include "store/pages.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define META_PAGES 2

enum { PAGE_BRANCH = 1, PAGE_LEAF = 2, PAGE_OVERFLOW = 4 };
enum { NODE_ON_OVERFLOW_PAGES = 1, NODE_IS_TABLE = 2 };

struct page_head {
    size_t number;
    uint16_t unused, flags;
    union {
        struct {
            uint16_t lower, upper; /* the free space lies between the offsets of the nodes and the nodes */
        };
        uint32_t overflow_pages;
    };
};

struct node_head {
    uint32_t value_bytes; /* in a branch page, this field and the flags hold a page number */
    uint16_t flags, key_bytes;
};

static bool node_fits(const uint8_t *page, const struct page_head *head, uint32_t page_bytes, uint16_t offset)
{
    struct node_head node;
    uint64_t end;

    if (offset < head->upper || offset + sizeof(node) > page_bytes)
        return false;
    memcpy(&node, page + offset, sizeof(node));
    end = offset + sizeof(node) + node.key_bytes;
    if (head->flags == PAGE_BRANCH)
        return end <= page_bytes;
    end += node.flags == NODE_ON_OVERFLOW_PAGES ? sizeof(size_t) : node.value_bytes;
    return end <= page_bytes && node.flags <= NODE_IS_TABLE;
}

/* Returns how many pages the one with that number takes, or 0 if it is damaged. */
static uint64_t page_span(const uint8_t *page, uint64_t number, uint32_t page_bytes)
{
    struct page_head head;

    memcpy(&head, page, sizeof(head));
    if (head.number != number)
        return 0;
    if (head.flags == PAGE_OVERFLOW)
        return head.overflow_pages;
    if ((head.flags != PAGE_BRANCH && head.flags != PAGE_LEAF) || head.lower < sizeof(head) || head.lower % 2 != 0 ||
        head.lower > head.upper || head.upper % 2 != 0 || head.upper > page_bytes)
        return 0;
    for (size_t at = sizeof(head); at < head.lower; at += sizeof(uint16_t)) {
        uint16_t offset;

        memcpy(&offset, page + at, sizeof(offset));
        if (!node_fits(page, &head, page_bytes, offset))
            return 0;
    }
    return 1;
}

int pages_check(const char *path, uint64_t image_bytes, uint32_t page_bytes)
{
    const uint64_t pages = image_bytes / page_bytes;
    uint64_t number = META_PAGES, span = 1;
    uint8_t *map;
    int rc, fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return -errno;
    map = mmap(NULL, image_bytes, PROT_READ, MAP_SHARED, fd, 0);
    rc = map == MAP_FAILED ? -errno : 0;
    close(fd);
    if (map == MAP_FAILED)
        return rc;
    for (; number < pages && span != 0; number += span)
        span = page_span(map + number * page_bytes, number, page_bytes);
    munmap(map, image_bytes);
    return number == pages ? 0 : -EUCLEAN;
}
