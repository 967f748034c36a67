/* LMDB has no call that tells in which pages a range of keys is stored, so this file reads the branch pages of the table itself.
 * It reads them from the file, not from the map, and checks every offset. What it finds is only used as advice to the kernel:
 * damaged pages can make the advice useless, but cannot change a result. In a write transaction it sees the tree as it was when
 * the transaction began, which has all pages that can be cold. */
#include "store/prefetch.h"

#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define DEPTH_MAX 16
#define PAGE_IS_BRANCH 0x01
#define ROW_OVERHEAD_BYTES 10 /* its head and its entry in the page's index */

/* The structures of LMDB's data format 1, in the machine's byte order. */
struct table_record {
    uint32_t pad;
    uint16_t flags, depth;
    size_t branch_pages, leaf_pages, overflow_pages, entries, root;
};

struct page_head {
    size_t number;
    uint16_t pad, flags, index_end, free_end; /* a u16 offset of each child follows, up to index_end */
};

struct child_head {
    uint32_t page_low;
    uint16_t page_high, key_bytes; /* the smallest key of the child follows; the first child has none */
};

struct walk {
    int fd;
    size_t page_bytes;
    const MDB_val *from;
    unsigned left;           /* leaves that are still to be requested */
    uint64_t run, run_pages; /* adjacent leaves, which are requested together */
};

static void request_run(struct walk *w)
{
    if (w->run_pages > 0)
        (void)posix_fadvise(w->fd, (off_t)(w->run * w->page_bytes), (off_t)(w->run_pages * w->page_bytes), POSIX_FADV_WILLNEED);
    w->run_pages = 0;
}

static void add_leaf(struct walk *w, uint64_t number)
{
    if (number != w->run + w->run_pages || w->run_pages == PREFETCH_MIN_PAGES) { /* the kernel cuts long requests short */
        request_run(w);
        w->run = number;
    }
    w->run_pages++;
    w->left--;
}

/* Returns false if the page does not have such a child within its bounds. */
static bool read_child(const struct walk *w, const uint8_t *page, size_t i, uint64_t *ret_number, MDB_val *ret_key)
{
    struct child_head child;
    uint16_t at;

    memcpy(&at, page + sizeof(struct page_head) + i * sizeof(at), sizeof(at));
    if (at + sizeof(child) > w->page_bytes)
        return false;
    memcpy(&child, page + at, sizeof(child));
    *ret_number = child.page_low | (sizeof(size_t) > 4 ? (uint64_t)child.page_high << 32 : 0);
    *ret_key = (MDB_val){child.key_bytes, (void *)(page + at + sizeof(child))};
    return at + sizeof(child) + child.key_bytes <= w->page_bytes;
}

static bool sorts_after(const MDB_val *a, const MDB_val *b)
{
    const int order = memcmp(a->mv_data, b->mv_data, a->mv_size < b->mv_size ? a->mv_size : b->mv_size);

    return order > 0 || (order == 0 && a->mv_size > b->mv_size);
}

/* Requests the leaves below a branch page that is `height` levels above them. buffer has one page for each of these levels.
 * Returns false if the page is not what it should be. */
static bool walk_branch(struct walk *w, uint64_t number, unsigned height, uint8_t *buffer)
{
    struct page_head head;
    size_t count, first = 0;
    uint64_t child;
    MDB_val key;

    if (pread(w->fd, buffer, w->page_bytes, (off_t)(number * w->page_bytes)) != (ssize_t)w->page_bytes)
        return false;
    memcpy(&head, buffer, sizeof(head));
    if (head.number != number || (head.flags & PAGE_IS_BRANCH) == 0 || head.index_end < sizeof(head) + sizeof(uint16_t) ||
        head.index_end > w->page_bytes)
        return false;
    count = (head.index_end - sizeof(head)) / sizeof(uint16_t);
    while (first + 1 < count && read_child(w, buffer, first + 1, &child, &key) && !sorts_after(&key, w->from))
        first++;
    for (size_t i = first; i < count && w->left > 0; i++) {
        if (!read_child(w, buffer, i, &child, &key))
            return false;
        if (height == 1)
            add_leaf(w, child);
        else if (!walk_branch(w, child, height - 1, buffer + w->page_bytes))
            return false;
    }
    return true;
}

/* Requests that many leaves of the table, beginning with the one that holds `from`. */
static void request_leaves(MDB_txn *txn, const char *table, const MDB_val *from, unsigned pages)
{
    MDB_val name = {strlen(table), (void *)table}, row;
    struct walk w = {.from = from, .left = pages};
    struct table_record record;
    uint8_t *buffer;
    MDB_dbi tables;
    MDB_stat stat;

    if (mdb_dbi_open(txn, NULL, 0, &tables) != 0 || mdb_get(txn, tables, &name, &row) != 0 || row.mv_size != sizeof(record) ||
        mdb_stat(txn, tables, &stat) != 0 || mdb_env_get_fd(mdb_txn_env(txn), &w.fd) != 0)
        return;
    memcpy(&record, row.mv_data, sizeof(record));
    if (record.depth < 2 || record.depth > DEPTH_MAX)
        return;
    w.page_bytes = stat.ms_psize;
    buffer = malloc((record.depth - 1) * w.page_bytes);
    if (buffer != NULL)
        (void)walk_branch(&w, record.root, record.depth - 1, buffer);
    request_run(&w);
    free(buffer);
}

/* Returns a number that rises when this thread waits for a page, and when its advice makes the kernel read. */
static uint64_t count_disk_reads(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? (uint64_t)usage.ru_majflt + (uint64_t)usage.ru_inblock + 1 : 0;
}

/* The requests double while the scan goes on, so that a short scan reads little that it does not need. The next look comes when
 * half of the requested pages have been passed, assuming that they are about half full. */
void prefetch_step(struct prefetch *f, MDB_txn *txn, const char *table, const MDB_val *key, size_t row_bytes)
{
    const uint64_t before = f->disk_reads;

    f->passed_bytes += key->mv_size + row_bytes + ROW_OVERHEAD_BYTES;
    if (f->passed_bytes < (uint64_t)PREFETCH_LOOK_BYTES * (f->pages != 0 ? f->pages / PREFETCH_MIN_PAGES : 1))
        return;
    f->passed_bytes = 0;
    f->disk_reads = count_disk_reads();
    if (before == 0 || f->disk_reads == before) {
        f->pages = 0;
        return;
    }
    f->pages = f->pages == 0 ? PREFETCH_MIN_PAGES : f->pages < PREFETCH_MAX_PAGES ? 2 * f->pages : PREFETCH_MAX_PAGES;
    request_leaves(txn, table, key, f->pages);
}
