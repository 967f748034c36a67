/* open() calls that the kernel repeats. A node that loses its name between lookup and open is ESTALE: the kernel does both once
 * more, and tells the user if that fails too. Where many change one name a second time is not rare. So it is remembered for whom
 * that was. His next lookups of the name wait for a barrier, and what they lead to is opened without one, even if it has lost the
 * name by then: it had it while the call was under way. That is as true of a later call, if the first has ended without another
 * open. */
#include <errno.h>

#include "fs/mount.h"
#include "fs/walk.h"

static uint64_t hash_of(struct slice name)
{
    return inode_name_hash(0, name);
}

void stale_opened(struct mount *m, fuse_req_t req, const struct inode *i)
{
    m->stale[m->next_stale] = (struct stale_open){.tid = fuse_req_ctx(req)->pid, .node = i->id, .name = hash_of(i->name),
                                                  .at_ms = client_now_ms()};
    m->next_stale = (m->next_stale + 1) % STALE_OPENS;
    m->stale_until_ms = client_now_ms() + STALE_AGAIN_MS;
    walk_repeats(m, req);
}

static struct stale_open *find(struct mount *m, fuse_req_t req, struct slice name)
{
    const pid_t tid = fuse_req_ctx(req)->pid;

    if (m->stale_until_ms == 0)
        return NULL;
    if (client_now_ms() >= m->stale_until_ms) {
        m->stale_until_ms = 0;
        return NULL;
    }
    for (size_t i = 0; i < STALE_OPENS; i++)
        if (m->stale[i].node != 0 && m->stale[i].tid == tid && m->stale[i].name == hash_of(name))
            return &m->stale[i];
    return NULL;
}

bool stale_looks_again(struct mount *m, fuse_req_t req, struct slice name)
{
    return find(m, req, name) != NULL || walk_looks_again(m, req);
}

void stale_looked_up(struct mount *m, fuse_req_t req, struct slice name, const struct inode *found)
{
    struct stale_open *s = find(m, req, name);

    if (s != NULL)
        s->found = found->id;
}

/* When the kernel comes with the same dead node again, that is what its caller holds, and no name led to it.
 *
 * All threads of other name spaces have the number 0, so what is remembered of one counts for all of them until it is too old.
 * That takes a lookup for each open(), which the kernel does not make where it keeps names. */
bool stale_opened_again(struct mount *m, fuse_req_t req, const struct inode *node)
{
    const bool dead = inode_is_dead(&m->inodes, node);
    const pid_t tid = fuse_req_ctx(req)->pid;
    const bool looks = tid != 0 || m->opt.names_s == 0;
    bool again = false;

    for (size_t i = 0; i < STALE_OPENS && !again; i++) {
        struct stale_open *s = &m->stale[i];
        const bool holds = dead && s->node == node->id;

        if (s->node == 0 || s->tid != tid)
            continue;
        again = (holds || (looks && s->found == node->id)) && client_now_ms() < s->at_ms + STALE_AGAIN_MS;
        if (tid != 0 || (again && holds))
            s->node = 0;
    }
    return again || walk_found_again(m, req, node);
}
