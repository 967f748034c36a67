/* Calls that the kernel repeats. A request about a node that has lost its name since the lookup fails with ESTALE. The kernel
 * then resolves the path once more, and tells the user if that attempt fails too. Where many change one name, a second failure
 * would not be rare. So the mount remembers the thread. Its next lookups wait for a barrier, and the file that they find is
 * opened even if it has lost the name by then, because it had the name while the call was under way. The same is true for a
 * later call, if the first one has ended without another request.
 *
 * All threads of other PID name spaces have the id 0. A record for them applies to one name, and to all of them. */
#include "fs/mount.h"
#include "fs/named.h"

static uint64_t hash_of(struct slice name)
{
    return inode_name_hash(0, name);
}

static void remove_record(struct mount *m, struct stale_open *s)
{
    m->n_stale--;
    memmove(s, s + 1, (size_t)(m->stale + m->n_stale - s) * sizeof(*s));
}

/* The record of a thread does not expire, because the kernel can hold the thread at the lock of a directory for any time. A
 * record of threads without an id outlasts the barrier of a lookup, which can take as long as the mount's timeout. */
static void expire_records(struct mount *m)
{
    const uint64_t now_ms = m->n_stale != 0 ? client_now_ms() : 0;

    for (size_t k = m->n_stale; k-- > 0;)
        if (m->stale[k].tid == 0 && now_ms >= m->stale[k].at_ms + m->opt.timeout_ms + STALE_AGAIN_MS)
            remove_record(m, &m->stale[k]);
}

/* name is NULL if any record of the thread will do. */
static struct stale_open *find_record(struct mount *m, fuse_req_t req, const struct slice *name)
{
    const pid_t tid = fuse_req_ctx(req)->pid;

    expire_records(m);
    for (size_t k = m->n_stale; k-- > 0;)
        if (m->stale[k].tid == tid && (tid != 0 || (name != NULL && m->stale[k].name == hash_of(*name))))
            return &m->stale[k];
    return NULL;
}

void stale_end(struct mount *m, fuse_req_t req)
{
    struct stale_open *s = find_record(m, req, NULL);

    if (s != NULL)
        remove_record(m, s);
}

void stale_refused(struct mount *m, fuse_req_t req, const struct inode *opened)
{
    const pid_t tid = fuse_req_ctx(req)->pid;
    const uint64_t now_ms = client_now_ms();

    if (tid == 0 && opened == NULL)
        return;
    stale_end(m, req);
    if (m->n_stale == STALE_OPENS)
        remove_record(m, &m->stale[0]);
    m->stale[m->n_stale++] = (struct stale_open){.tid = tid,
                                                 .node = opened != NULL ? opened->id : 0,
                                                 .name = opened != NULL ? hash_of(opened->name) : 0,
                                                 .refused_ms = now_ms,
                                                 .at_ms = now_ms};
}

bool stale_repeats(struct mount *m, fuse_req_t req)
{
    return find_record(m, req, NULL) != NULL;
}

bool stale_looks_again(struct mount *m, fuse_req_t req, struct slice name)
{
    struct stale_open *s = find_record(m, req, &name);

    if (s != NULL && ++s->lookups > STALE_LOOKUPS) {
        remove_record(m, s);
        return false;
    }
    if (s != NULL)
        s->at_ms = client_now_ms();
    return s != NULL;
}

/* Threads without an id can be in their second try at the same time, and each of them needs a record of what it has found. */
void stale_looked_up(struct mount *m, fuse_req_t req, struct slice name, const struct inode *found)
{
    struct stale_open *s = find_record(m, req, &name);

    for (size_t k = 0; s != NULL && s->tid == 0 && s->found != 0 && k < m->n_stale; k++)
        if (m->stale[k].tid == 0 && m->stale[k].name == s->name && m->stale[k].found == 0)
            s = &m->stale[k];
    if (s == NULL)
        return;
    s->found = found != NULL ? found->id : 0;
    s->in_doubt = found != NULL && named_in_doubt(found);
    s->at_ms = client_now_ms();
}

bool stale_has_found(struct mount *m, fuse_req_t req, const struct inode *node)
{
    expire_records(m);
    for (const struct stale_open *s = m->stale; s < m->stale + m->n_stale; s++)
        if (s->found == node->id && s->tid != 0 && !s->in_doubt && (req == NULL || s->tid == fuse_req_ctx(req)->pid))
            return true;
    return false;
}

/* When the kernel comes with the same dead node again, that is what its caller holds, and no name led to it.
 *
 * A record of threads without an id counts only for a short time, since it may be another thread's. It relies on a lookup for
 * each open(), which the kernel does not make where it keeps names. */
bool stale_opened_again(struct mount *m, fuse_req_t req, const struct inode *node, bool *ret_confirmed)
{
    const pid_t tid = fuse_req_ctx(req)->pid;
    const bool looks = tid != 0 || m->opt.names_s == 0;

    *ret_confirmed = false;
    expire_records(m);
    for (size_t k = 0; k < m->n_stale; k++) {
        struct stale_open *s = &m->stale[k];
        const uint64_t now_ms = client_now_ms();
        const bool is_recent = now_ms < s->at_ms + STALE_AGAIN_MS;

        if (s->tid != tid)
            continue;
        if (s->node == node->id && inode_is_dead(&m->inodes, node) && (tid != 0 || now_ms < s->refused_ms + STALE_AGAIN_MS)) {
            remove_record(m, s);
            *ret_confirmed = true;
            return true;
        }
        if (looks && s->found == node->id && ((tid != 0 && !s->in_doubt) || is_recent)) {
            *ret_confirmed = is_recent;
            return true;
        }
    }
    return false;
}
