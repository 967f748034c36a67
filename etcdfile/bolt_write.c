/* Writing: each level of a tree fills one page and hands its first key and number to the level above when it is full. So
 * a tree of any size takes one page of each level in memory.
 *
 * bbolt requires at least two children in every branch page, and any page may turn out to be the last of its level. So a full
 * branch page leaves its last child to the next page, which then begins with two. */
#include <errno.h>
#include <stdlib.h>

#include "etcdfile/bolt.h"
#include "etcdfile/page.h"

#define VALUE_MAX_BYTES (BOLT_PAGE_MAX_BYTES - 2 * BOLT_PAGE_BYTES - BOLT_KEY_MAX_BYTES)

#define BRANCH_MIN_ITEMS 2

struct item {
    uint32_t key_bytes, value_bytes;
    uint64_t page; /* of a branch */
};

void bolt_writer_init(struct bolt_writer *w)
{
    *w = (struct bolt_writer){.next_page = BOLT_HEAD_PAGES};
    bytes_init(&w->out);
}

void bolt_writer_fini(struct bolt_writer *w)
{
    bytes_fini(&w->out);
}

void bolt_tree_init(struct bolt_tree *t, struct bolt_writer *w)
{
    *t = (struct bolt_tree){.w = w};
    for (unsigned i = 0; i < BOLT_DEPTH_MAX; i++) {
        bytes_init(&t->levels[i].items);
        bytes_init(&t->levels[i].data);
    }
}

void bolt_tree_fini(struct bolt_tree *t)
{
    for (unsigned i = 0; i < BOLT_DEPTH_MAX; i++) {
        bytes_fini(&t->levels[i].items);
        bytes_fini(&t->levels[i].data);
    }
}

static void pad(struct bytes *out, size_t n)
{
    uint8_t *p = n > 0 ? bytes_grow(out, n) : NULL;

    if (p != NULL)
        memset(p, 0, n);
}

static void put_page_head(struct bytes *out, uint64_t number, uint16_t kind, uint16_t count, uint32_t more_pages)
{
    bytes_u64(out, number);
    bytes_u16(out, kind);
    bytes_u16(out, count);
    bytes_u32(out, more_pages);
}

/* Writes the page that level l has filled, and returns its number. */
static uint64_t flush(struct bolt_tree *t, struct bolt_level *l, bool is_leaf)
{
    struct bytes *out = &t->w->out;
    const size_t used = PAGE_HEAD_BYTES + (size_t)l->count * PAGE_ITEM_BYTES + l->data.len;
    const uint64_t pages = (used + BOLT_PAGE_BYTES - 1) / BOLT_PAGE_BYTES, number = t->w->next_page;
    uint32_t place = l->count * PAGE_ITEM_BYTES;

    put_page_head(out, number, is_leaf ? PAGE_LEAF : PAGE_BRANCH, (uint16_t)l->count, (uint32_t)(pages - 1));
    for (uint32_t i = 0; i < l->count; i++) {
        struct item item;

        memcpy(&item, l->items.data + i * sizeof(item), sizeof(item));
        if (is_leaf)
            bytes_u32(out, t->flags);
        bytes_u32(out, place);
        bytes_u32(out, item.key_bytes);
        if (is_leaf)
            bytes_u32(out, item.value_bytes);
        else
            bytes_u64(out, item.page);
        place += item.key_bytes + item.value_bytes - PAGE_ITEM_BYTES;
    }
    bytes_append(out, bytes_slice(&l->data));
    pad(out, (size_t)(pages * BOLT_PAGE_BYTES - used));
    t->w->next_page += pages;
    l->count = 0;
    l->flushed = true;
    bytes_reset(&l->items);
    return number;
}

static void add(struct bolt_tree *t, unsigned level, struct slice key, struct slice value, uint64_t page);

/* Writes a full page and tells the level above; its bytes are forgotten last, since its first key is among them. */
static void hand_up(struct bolt_tree *t, unsigned level)
{
    struct bolt_level *l = &t->levels[level];
    struct item first;
    uint64_t page;

    memcpy(&first, l->items.data, sizeof(first));
    page = flush(t, l, level == 0);
    if (level + 1 < BOLT_DEPTH_MAX)
        add(t, level + 1, slice_make(l->data.data, first.key_bytes), slice_make(NULL, 0), page);
    else
        t->w->status = -EFBIG;
    bytes_reset(&l->data);
}

/* Writes a full branch page without its last child, which becomes the first one of the next page. */
static void split_branch(struct bolt_tree *t, unsigned level)
{
    struct bolt_level *l = &t->levels[level];
    struct item last;
    struct bytes key;

    l->count--;
    memcpy(&last, l->items.data + l->count * sizeof(last), sizeof(last));
    l->data.len -= last.key_bytes;
    bytes_init(&key);
    bytes_raw(&key, l->data.data + l->data.len, last.key_bytes);
    hand_up(t, level);
    if (bytes_status(&key) == 0)
        add(t, level, bytes_slice(&key), slice_make(NULL, 0), last.page);
    else
        t->w->status = -ENOMEM;
    bytes_fini(&key);
}

static void add(struct bolt_tree *t, unsigned level, struct slice key, struct slice value, uint64_t page)
{
    struct bolt_level *l = &t->levels[level];
    const struct item item = {(uint32_t)key.len, (uint32_t)value.len, page};
    const size_t items_bytes = PAGE_HEAD_BYTES + (size_t)(l->count + 1) * PAGE_ITEM_BYTES;
    const bool is_full = items_bytes + l->data.len + key.len + value.len > BOLT_PAGE_BYTES;

    if (is_full && level == 0 && l->count > 0)
        hand_up(t, level);
    else if (is_full && level > 0 && l->count > BRANCH_MIN_ITEMS) /* with fewer children it continues in the following pages */
        split_branch(t, level);
    bytes_raw(&l->items, &item, sizeof(item));
    bytes_append(&l->data, key);
    bytes_append(&l->data, value);
    l->count++;
    if (t->w->status == 0 && (bytes_status(&l->items) < 0 || bytes_status(&l->data) < 0 || bytes_status(&t->w->out) < 0))
        t->w->status = -ENOMEM;
}

void bolt_tree_add(struct bolt_tree *t, struct slice key, struct slice value)
{
    if (t->w->status < 0)
        return;
    if (key.len == 0 || key.len > BOLT_KEY_MAX_BYTES || value.len > VALUE_MAX_BYTES)
        t->w->status = -EINVAL;
    else
        add(t, 0, key, value, 0);
}

uint64_t bolt_tree_end(struct bolt_tree *t)
{
    for (unsigned i = 0; t->w->status == 0 && i < BOLT_DEPTH_MAX; i++) {
        struct bolt_level *l = &t->levels[i];

        if (!l->flushed) /* the only page of its level is the root; an empty bucket has an empty one */
            return flush(t, l, i == 0);
        hand_up(t, i);
    }
    return 0;
}

uint64_t bolt_writer_end(struct bolt_writer *w, const struct bolt_name *names, size_t count)
{
    struct bolt_tree list;
    uint64_t root;

    bolt_tree_init(&list, w);
    list.flags = ITEM_BUCKET;
    for (size_t i = 0; i < count; i++) {
        uint8_t bucket[BUCKET_BYTES] = {0};

        put_le64(bucket, names[i].root);
        bolt_tree_add(&list, slice_from_str(names[i].name), slice_make(bucket, sizeof(bucket)));
    }
    root = bolt_tree_end(&list);
    bolt_tree_fini(&list);
    return root;
}

void bolt_head(uint64_t root, uint64_t pages, struct bytes *out)
{
    for (uint64_t number = 0; number < 2; number++) {
        uint8_t meta[META_BYTES] = {0};
        uint64_t sum = FNV_START;

        put_le32(meta, META_MAGIC);
        put_le32(meta + 4, META_VERSION);
        put_le32(meta + 8, BOLT_PAGE_BYTES);
        put_le64(meta + 16, root);
        put_le64(meta + 32, 2); /* the page of free pages */
        put_le64(meta + 40, pages);
        put_le64(meta + 48, number + 1);
        for (size_t i = 0; i < META_BYTES - 8; i++)
            sum = (sum ^ meta[i]) * FNV_PRIME;
        put_le64(meta + 56, sum);
        put_page_head(out, number, PAGE_META, 0, 0);
        bytes_raw(out, meta, sizeof(meta));
        pad(out, BOLT_PAGE_BYTES - PAGE_HEAD_BYTES - META_BYTES);
    }
    put_page_head(out, 2, PAGE_FREE, 0, 0);
    pad(out, BOLT_PAGE_BYTES - PAGE_HEAD_BYTES);
}
