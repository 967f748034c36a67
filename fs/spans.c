#include "fs/spans.h"

#include <stdlib.h>
#include <string.h>

void spans_clear(struct spans *s)
{
    free(s->at);
    *s = (struct spans){0};
}

static void set_all(struct spans *s)
{
    spans_clear(s);
    s->all = true;
}

/* The first that ends at the offset or behind it. */
static size_t find(const struct spans *s, uint64_t offset)
{
    size_t low = 0, high = s->n;

    if (s->n != 0 && s->at[s->n - 1].start <= offset) /* writes mostly go on where the last one ended */
        return s->at[s->n - 1].end >= offset ? s->n - 1 : s->n;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (s->at[middle].end < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool make_room(struct spans *s)
{
    const size_t cap = s->cap != 0 ? s->cap * 2 : 4;
    struct span *at;

    if (s->n < s->cap)
        return true;
    at = cap <= SPANS_MAX ? realloc(s->at, cap * sizeof(*at)) : NULL;
    if (at == NULL)
        return false;
    s->at = at;
    s->cap = cap;
    return true;
}

void spans_add(struct spans *s, uint64_t start, uint64_t end)
{
    size_t first, last;

    if (s->all || start >= end)
        return;
    if (start == 0 && end == SPANS_TO_END) {
        set_all(s);
        return;
    }
    first = last = find(s, start);
    while (last < s->n && s->at[last].start <= end)
        last++;
    if (first == last) {
        if (!make_room(s)) {
            set_all(s);
            return;
        }
        memmove(s->at + first + 1, s->at + first, (s->n - first) * sizeof(*s->at));
        s->at[first] = (struct span){start, end};
        s->n++;
        return;
    }
    if (start < s->at[first].start)
        s->at[first].start = start;
    s->at[first].end = end > s->at[last - 1].end ? end : s->at[last - 1].end;
    memmove(s->at + first + 1, s->at + last, (s->n - last) * sizeof(*s->at));
    s->n -= last - first - 1;
}

void spans_add_all(struct spans *s, const struct spans *more)
{
    if (more->all && !s->all)
        set_all(s);
    for (size_t i = 0; i < more->n; i++)
        spans_add(s, more->at[i].start, more->at[i].end);
}

void spans_remove(struct spans *s, uint64_t start, uint64_t end)
{
    struct span whole = {0, SPANS_TO_END};
    const struct spans former = s->all ? (struct spans){.at = &whole, .n = 1} : *s;
    struct spans rest = {0};

    for (size_t i = 0; i < former.n; i++) {
        const struct span part = former.at[i];

        spans_add(&rest, part.start, part.end < start ? part.end : start);
        spans_add(&rest, part.start > end ? part.start : end, part.end);
    }
    spans_clear(s);
    *s = rest;
}

uint64_t spans_end(const struct spans *s)
{
    return s->all ? SPANS_TO_END : s->n != 0 ? s->at[s->n - 1].end : 0;
}
