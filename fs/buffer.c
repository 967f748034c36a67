#include "fs/buffer.h"

#include <errno.h>
#include <stdlib.h>

#include "base/parts.h"

#define STEP_BYTES ((size_t)8 * 1024 * 1024)

/* Doubling, so that a large file in small writes costs its size, not its square; but not much more than a very large one has. */
static size_t room_for(size_t size, size_t cap)
{
    cap = cap != 0 ? cap : 4096;
    while (cap < size)
        cap += cap < STEP_BYTES ? cap : STEP_BYTES;
    return cap;
}

/* Room for size, which is the buffer's alone. */
static int reserve(struct buffer *b, size_t size)
{
    const bool is_lent = b->lent != NULL && b->data == b->lent;
    const size_t cap = room_for(size, b->cap), more = is_lent ? cap : cap - b->cap;
    uint8_t *data;

    if (!is_lent && size <= b->cap)
        return 0;
    if (more > b->budget->max_bytes - b->budget->used_bytes)
        return -ENOSPC;
    data = realloc(is_lent ? NULL : b->data, cap);
    if (data == NULL)
        return -ENOMEM;
    if (is_lent && b->size > 0)
        memcpy(data, b->data, b->size);
    b->budget->used_bytes += more;
    b->data = data;
    b->cap = cap;
    return 0;
}

int buffer_new(struct buffer_budget *budget, struct slice base, struct buffer **ret_buffer)
{
    struct buffer *b = calloc(1, sizeof(*b));
    int rc;

    if (b == NULL)
        return -ENOMEM;
    b->budget = budget;
    rc = reserve(b, base.len);
    if (rc < 0) {
        free(b);
        return rc;
    }
    if (base.len != 0)
        memcpy(b->data, base.data, base.len);
    b->size = b->base_bytes = base.len;
    b->append_only = true;
    *ret_buffer = b;
    return 0;
}

int buffer_new_behind(struct buffer_budget *budget, uint64_t absent_bytes, int64_t rev, struct buffer **ret_buffer)
{
    int rc = buffer_new(budget, slice_make(NULL, 0), ret_buffer);

    if (rc < 0)
        return rc;
    (*ret_buffer)->size = (*ret_buffer)->base_bytes = (*ret_buffer)->absent_bytes = absent_bytes;
    (*ret_buffer)->absent_rev = (*ret_buffer)->base_rev = rev;
    return 0;
}

int buffer_fill(struct buffer *b, struct slice content)
{
    const struct slice begin = {content.data, content.len < b->absent_bytes ? content.len : b->absent_bytes};
    const size_t own = b->size - b->absent_bytes;
    int rc = reserve(b, begin.len + own);

    if (rc < 0)
        return rc;
    memmove(b->data + begin.len, b->data, own);
    if (begin.len != 0)
        memcpy(b->data, begin.data, begin.len);
    b->base_bytes = b->base_bytes - b->absent_bytes + begin.len;
    b->size = begin.len + own;
    b->absent_bytes = 0;
    return 0;
}

void buffer_free(struct buffer *b)
{
    if (b == NULL)
        return;
    buffer_take_back(b);
    b->budget->used_bytes -= b->cap;
    spans_clear(&b->written_at);
    spans_clear(&b->sent);
    spans_clear(&b->fenced.appends);
    free((void *)b->acl.data);
    free(b->data);
    free(b);
}

/* size: before the change. If that reaches what was appended until then, this has its place now. */
static void note_change(struct buffer *b, size_t size, uint64_t start, uint64_t end)
{
    if (b->appended != 0 && end > size - b->appended) {
        spans_add(&b->sent, size - b->appended, size - b->appended + b->appended_sent);
        spans_add(&b->written_at, size - b->appended + b->appended_sent, size);
        b->appended = b->appended_sent = 0;
    }
    b->append_only = false;
    if (end == SPANS_TO_END)
        b->least = 0;
    spans_add(&b->written_at, start, end);
}

/* Room for size, zeros between the old end and it. */
static int extend(struct buffer *b, uint64_t size, size_t max_bytes)
{
    int rc;

    if (size > max_bytes)
        return -EFBIG;
    rc = reserve(b, (size_t)size - b->absent_bytes);
    if (rc < 0)
        return rc;
    if (size > b->size) {
        memset(b->data + b->size - b->absent_bytes, 0, (size_t)size - b->size);
        b->size = (size_t)size;
    }
    return 0;
}

static int put(struct buffer *b, uint64_t offset, struct slice data, size_t max_bytes)
{
    int rc;

    if (offset > max_bytes || data.len > max_bytes)
        return -EFBIG;
    rc = extend(b, offset + data.len, max_bytes);
    if (rc < 0)
        return rc;
    if (data.len != 0)
        memcpy(b->data + offset - b->absent_bytes, data.data, data.len);
    return 0;
}

int buffer_write(struct buffer *b, uint64_t offset, struct slice data, size_t max_bytes)
{
    const size_t size = b->size;
    int rc = put(b, offset, data, max_bytes);

    if (rc == 0)
        note_change(b, size, offset, offset + data.len);
    return rc;
}

int buffer_append(struct buffer *b, struct slice data, size_t max_bytes)
{
    const size_t size = b->size;
    int rc = put(b, size, data, max_bytes);

    b->appended += b->size - size;
    b->appended_ever += b->size - size;
    return rc;
}

int buffer_truncate(struct buffer *b, uint64_t size, size_t max_bytes)
{
    const size_t before = b->size;
    int rc = extend(b, size, max_bytes);

    if (rc < 0)
        return rc;
    b->size = (size_t)size;
    note_change(b, before, size, SPANS_TO_END);
    return 0;
}

int buffer_reach(struct buffer *b, uint64_t size, size_t max_bytes)
{
    const size_t before = b->size;
    int rc = extend(b, size, max_bytes);

    if (rc < 0 || b->size == before)
        return rc;
    note_change(b, before, before, before);
    b->least = b->size;
    return 0;
}

void buffer_zero(struct buffer *b, uint64_t start, uint64_t end)
{
    if (end > b->size)
        end = b->size;
    if (reserve(b, b->size - b->absent_bytes) < 0)
        b->lent = NULL;
    if (start < end)
        memset(b->data + start, 0, (size_t)(end - start));
    note_change(b, b->size, start, end);
}

struct slice buffer_lend(struct buffer *b)
{
    buffer_take_back(b);
    b->appended_sent = b->appended;
    b->lent = b->data;
    b->lent_cap = b->cap;
    return slice_make(b->data, b->size);
}

void buffer_take_back(struct buffer *b)
{
    if (b->lent != NULL && b->lent != b->data) {
        b->budget->used_bytes -= b->lent_cap;
        free(b->lent);
    }
    b->lent = NULL;
}

void buffer_clear(struct buffer *b)
{
    note_change(b, b->size, 0, SPANS_TO_END);
    b->size = 0;
}

void buffer_touch(struct buffer *b, int64_t now_ns, uint64_t now_ms)
{
    if (!b->dirty)
        b->dirty_since_ms = now_ms;
    b->dirty = true;
    b->untouched = b->unwanted = false;
    b->changes++;
    b->mtime_ns = now_ns;
    b->attrs.has &= ~(uint32_t)ATTR_MTIME;
}

bool buffer_has_grown(const struct buffer *b)
{
    return b->base_rev != 0 && !b->written_at.all && (b->written_at.n == 0 || b->written_at.at[0].start >= b->base_bytes) &&
           b->size > b->base_bytes;
}

/* ---- under locks ---- */

int64_t buffer_fence_lease(const struct buffer *b)
{
    return b->fenced.changes > b->committed ? b->fenced.lease : 0;
}

void buffer_fence(struct buffer *b, int64_t lease, pid_t thread, size_t appended_bytes)
{
    struct fenced *f = &b->fenced;

    if (buffer_fence_lease(b) == 0) { /* An earlier lease stays, because it is the same one or has ended. */
        spans_clear(&f->appends);
        f->lease = lease;
    }
    f->changes = b->changes;
    f->thread = thread;
    if (appended_bytes != 0)
        spans_add(&f->appends, b->appended_ever - appended_bytes, b->appended_ever);
    else
        spans_add(&f->appends, 0, SPANS_TO_END);
}

bool buffer_remove_fenced(struct buffer *b)
{
    const struct spans *fenced = &b->fenced.appends;
    const uint64_t first = b->appended_ever - b->appended;
    uint8_t *tail = b->data + (b->size - b->absent_bytes - b->appended);
    uint64_t at = first;
    size_t left = 0;

    if (!b->append_only || fenced->all)
        return false;
    for (size_t i = 0; i <= fenced->n; i++) {
        const struct span gap = i < fenced->n ? fenced->at[i] : (struct span){b->appended_ever, b->appended_ever};

        if (gap.start > at) {
            memmove(tail + left, tail + (at - first), (size_t)(gap.start - at));
            left += (size_t)(gap.start - at);
        }
        at = gap.end > at ? gap.end : at;
    }
    b->size -= b->appended - left;
    b->appended = left;
    b->fenced.changes = 0;
    return left != 0;
}

/* ---- beside the commits of others ---- */

size_t buffer_placed_bytes(const struct buffer *b)
{
    const bool is_cut = spans_end(&b->written_at) == SPANS_TO_END || spans_end(&b->sent) == SPANS_TO_END;

    return is_cut ? b->size : b->size - b->appended;
}

bool buffer_is_overtaken(const struct buffer *b)
{
    return b->overtaken && b->appended_sent == 0 && !b->written_at.all && !b->sent.all;
}

int64_t buffer_builds_on(const struct buffer *b)
{
    return b->written_at.all || b->sent.all ? 0 : b->base_rev;
}

void buffer_sending(struct buffer *b, size_t end)
{
    b->appended_sent = end - (b->size - b->appended);
    b->sent = b->written_at;
    b->written_at = (struct spans){0};
    b->least_sent = b->least;
    b->least = 0;
}

void buffer_sent(struct buffer *b, bool is_committed)
{
    if (is_committed) {
        b->base_bytes += b->append_only ? b->appended_sent : 0;
        b->appended -= b->appended_sent;
        b->overtaken_ms = 0;
    } else {
        if (b->least < b->least_sent && spans_end(&b->written_at) != SPANS_TO_END)
            b->least = b->least_sent;
        spans_add_all(&b->written_at, &b->sent);
    }
    b->appended_sent = b->least_sent = 0;
    spans_clear(&b->sent);
}

static void take(struct buffer *b, struct slice content, uint64_t start, uint64_t end)
{
    const uint64_t have = end < content.len ? end : content.len;

    if (start < have)
        memcpy(b->data + start, content.data + start, (size_t)(have - start));
    start = start > have ? start : have;
    if (start < end)
        memset(b->data + start, 0, (size_t)(end - start));
}

static void take_around(struct buffer *b, const struct spans *own, struct slice content, uint64_t size)
{
    uint64_t at = 0;

    for (size_t i = 0; !own->all && at < size; i++) {
        const uint64_t end = i < own->n && own->at[i].start < size ? own->at[i].start : size;

        take(b, content, at, end);
        at = i < own->n ? own->at[i].end : size;
    }
}

static size_t longest(const struct buffer *b, uint64_t written, size_t content)
{
    const size_t least = b->least > b->least_sent ? b->least : b->least_sent, own = written > least ? (size_t)written : least;

    return own > content ? own : content;
}

/* What was cut here ends where it was cut; else the file is as long as others made it, or as what was written here needs. What
 * was appended comes behind that. */
int buffer_follow(struct buffer *b, struct slice content, int64_t rev)
{
    const size_t before = b->size - b->appended - b->absent_bytes; /* of data */
    struct spans own = {0};
    size_t size;
    int rc;

    spans_add_all(&own, &b->written_at);
    spans_add_all(&own, &b->sent);
    size = spans_end(&own) == SPANS_TO_END ? before : longest(b, spans_end(&own), content.len);
    if (b->absent_bytes != 0)
        size = 0;
    rc = reserve(b, (size > before ? size : before) + b->appended);
    if (rc == 0) {
        if (b->appended != 0)
            memmove(b->data + size, b->data + before, b->appended);
        take_around(b, &own, content, size);
        b->absent_bytes = b->absent_bytes != 0 ? content.len : 0;
        b->size = b->absent_bytes + size + b->appended;
        b->append_only = own.n == 0 && !own.all;
        b->base_bytes = content.len;
        b->base_rev = rev;
        b->overtaken = false;
    }
    spans_clear(&own);
    return rc;
}

/* ---- content ---- */

struct slice buffer_content(const struct buffer *b)
{
    return slice_make(b->data, b->size);
}

struct slice buffer_tail(const struct buffer *b)
{
    return slice_make(b->data + b->base_bytes - b->absent_bytes, b->size - b->base_bytes);
}

/* The written bytes that have a place: all but those that were appended. */
static struct slice part_of(const struct buffer *b, const struct span *s)
{
    const uint64_t end = s->end < b->size - b->appended ? s->end : b->size - b->appended;

    return s->start < end ? slice_make(b->data + s->start - b->absent_bytes, (size_t)(end - s->start)) : slice_make(NULL, 0);
}

/* own: what is newer. */
static int write_around(struct buffer *b, const struct spans *own, uint64_t at, struct slice data, size_t max_bytes)
{
    const uint64_t start = at, end = at + data.len;
    int rc = 0;

    for (size_t i = 0; i <= own->n && at < end && rc == 0; i++) {
        const uint64_t until = i < own->n && own->at[i].start < end ? own->at[i].start : end;

        if (at < until)
            rc = buffer_write(b, at, slice_make(data.data + (at - start), (size_t)(until - at)), max_bytes);
        if (i < own->n && own->at[i].end > at)
            at = own->at[i].end;
    }
    return rc;
}

int buffer_take_over(struct buffer *b, const struct buffer *older, size_t max_bytes)
{
    const size_t placed = older->size - older->appended;
    struct spans own = {0};
    int rc = 0;

    spans_add_all(&own, &b->written_at);
    spans_add_all(&own, &b->sent);
    if (!own.all) {
        if (spans_end(&older->written_at) == SPANS_TO_END && spans_end(&own) <= placed && b->appended == 0)
            rc = buffer_truncate(b, placed, max_bytes);
        for (size_t i = 0; i < older->written_at.n && rc == 0; i++)
            rc = write_around(b, &own, older->written_at.at[i].start, part_of(older, &older->written_at.at[i]), max_bytes);
        if (rc == 0 && older->appended != 0)
            rc = buffer_append(b, slice_make(older->data + placed - older->absent_bytes, older->appended), max_bytes);
        b->changes = (b->changes > older->changes ? b->changes : older->changes) + 1;
        b->committed = 0; /* whoever waits for a change of one of the two waits for the next commit */
        if (buffer_fence_lease(older) != 0)
            buffer_fence(b, older->fenced.lease, older->fenced.thread, 0);
    }
    spans_clear(&own);
    return rc;
}

size_t buffer_parts_len(const struct buffer *b)
{
    size_t len = b->appended != 0 ? PART_HEADER_BYTES + b->appended : 0;

    for (size_t i = 0; i < b->written_at.n; i++) {
        const struct slice part = part_of(b, &b->written_at.at[i]);

        len += part.len != 0 ? PART_HEADER_BYTES + part.len : 0;
    }
    return len;
}

void buffer_parts(const struct buffer *b, uint8_t *out)
{
    for (size_t i = 0; i < b->written_at.n; i++) {
        const struct slice part = part_of(b, &b->written_at.at[i]);

        if (part.len != 0)
            out = part_put(out, (uint32_t)b->written_at.at[i].start, part);
    }
    if (b->appended != 0)
        part_put(out, PART_BEHIND, slice_make(b->data + b->size - b->appended - b->absent_bytes, b->appended));
}

uint64_t buffer_cut(const struct buffer *b, bool *ret_expects)
{
    const uint64_t written = spans_end(&b->written_at);

    *ret_expects = b->least > b->base_bytes && b->least > written;
    return written == SPANS_TO_END || *ret_expects ? b->size - b->appended : PARTS_NO_END;
}
