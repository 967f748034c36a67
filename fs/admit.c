/* Content is committed later than it is written, and shells ignore the result of close(). So a call that changes content fails at
 * once if the mount already knows that the commit would fail. */
#include <errno.h>

#include "fs/condition.h"
#include "fs/fence.h"
#include "fs/refusal.h"

int commit_possible(const struct mount *m)
{
    const struct client_info *info = client_get_info(m->client);

    if (m->opt.read_only)
        return EROFS;
    if (m->leaderless_since_ms == 0)
        return 0;
    return client_now_ms() > m->leaderless_since_ms + 3 * (info != NULL ? info->election_ms : 1000) ? EROFS : 0;
}

/* An alarm takes no revision, so the mount's snapshot may lack it. */
int admit_content(const struct mount *m)
{
    struct store_read *newest;
    struct alarm *alarms;
    struct arena arena;
    size_t n = 0;
    int error = 0;

    if (store_read_begin(m->store, &newest) < 0)
        return 0;
    arena_init(&arena);
    if (store_alarms(newest, &arena, &alarms, &n) < 0)
        n = 0;
    for (size_t k = 0; k < n && error != EIO; k++)
        error = alarms[k].type == ALARM_CORRUPT ? EIO : ENOSPC;
    arena_fini(&arena);
    store_read_end(newest);
    return error;
}

int admit_change(struct mount *m, fuse_req_t req, struct inode *i, struct handle *h)
{
    const int error = refusal_for_write(m, i, h);

    if (error != 0)
        return error;
    if (i->lock_lost || fence_is_lost(m, fence_of_caller(m, req)))
        return EIO;
    return commit_possible(m);
}

void admit_changed(struct mount *m, fuse_req_t req, struct inode *i, struct handle *h, size_t appended_bytes)
{
    int64_t fence = fence_of_caller(m, req);

    if (fence == 0)
        fence = fence_of_file(m, i);
    if (fence != 0)
        buffer_fence(i->buffer, fence, fuse_req_ctx(req)->pid, appended_bytes);
    if (h != NULL) {
        h->wrote = true;
        h->wrote_fenced = h->wrote_fenced || fence != 0;
    }
}

/* Other nodes append to such a file too, and a truncation that is committed late would remove what they have appended since. */
bool admit_is_log(const struct inode *i)
{
    LIST_FOREACH(it, &i->handles) {
        const struct handle *h = LIST_ITEM(it, struct handle, link);

        if (h->writes && (h->flags & O_APPEND) != 0)
            return true;
    }
    return i->buffer != NULL && i->buffer->appended != 0;
}

bool admit_pins_appends(const struct mount *m, const struct inode *i, uint64_t end)
{
    const struct buffer *b = i->buffer;

    return b != NULL && buffer_placed_bytes(b) < b->size && end > buffer_placed_bytes(b) && !inode_is_dead(&m->inodes, i) &&
           condition_of(m, i) == NULL;
}
