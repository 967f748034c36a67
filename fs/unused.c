#include "fs/unused.h"

#include <errno.h>
#include <linux/fuse.h>
#include <sys/uio.h>

#include "fs/mount.h"

#define AGAIN_MS 1000  /* between questions about one directory */
#define NODES_MAX 4096 /* in one question; of a larger directory the next one asks for more */

/* What older headers have no names for: */
#define PRUNE 9 /* FUSE_NOTIFY_PRUNE */
struct prune {  /* struct fuse_notify_prune_out */
    uint32_t count, padding;
    uint64_t spare;
};

static void ask(struct mount *m, uint64_t *ids, size_t count)
{
    const struct prune prune = {.count = (uint32_t)count};
    const size_t bytes = count * sizeof(ids[0]);
    const struct fuse_out_header header = {.len = (uint32_t)(sizeof(header) + sizeof(prune) + bytes), .error = PRUNE};
    const struct iovec parts[] = {{(void *)&header, sizeof(header)}, {(void *)&prune, sizeof(prune)}, {ids, bytes}};

    m->cannot_forget = writev(fuse_session_fd(m->session), parts, 3) < 0 && errno == EINVAL;
}

void unused_ask_dead(struct mount *m, const struct inode *i)
{
    uint64_t id = i->id;

    if (!m->cannot_forget && i->nlookup > 0 && i->n_opened == 0 && i->shown == NULL)
        ask(m, &id, 1);
}

void unused_ask(struct mount *m, const struct announced *d)
{
    const uint64_t now_ms = client_now_ms();
    const struct inode *node = d->dir == m->selves ? self_node(m, d->name) : d->told.node;
    struct inode *dir = d->dir;
    uint64_t ids[NODES_MAX];
    size_t n = 0;

    /* With names= the kernel is to keep what nobody uses. */
    if (m->cannot_forget || m->opt.names_s != 0 || dir == m->inodes.root || dir->nlookup == 0 ||
        now_ms < dir->asked_ms + AGAIN_MS)
        return;
    dir->asked_ms = now_ms;
    if (node != NULL && (dir == m->selves || inode_is_dead(&m->inodes, node)) && node->nlookup > 0 && node->n_opened == 0)
        ids[n++] = node->id; /* for the kernel it is still there, or in another directory */
    ask(m, ids, n + inode_list_below(dir, ids + n, NODES_MAX - n));
}
