#include "fs/walk.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>

struct walk_step {
    uint64_t node; /* id */
    uint64_t name; /* inode_name_hash() of its directory and name then */
    bool followed; /* a symbolic link that was read */
};

struct walk {
    pid_t tid;
    bool confirmed;    /* the last lookup has waited for a barrier */
    uint64_t found;    /* id of what it led to; 0: nothing */
    uint64_t at_ms;    /* when it was answered */
    uint64_t refused;  /* inode_name_hash() of the name in a dead directory whose lookup was just refused; 0: none */
    wait_then go;      /* of a request that waits for its barrier, */
    struct command *cmd; /* which would forget this */
    unsigned n_steps;
    struct walk_step steps[WALK_STEPS]; /* the oldest first */
};

/* ---- the walks of threads ---- */

/* NULL: it has none. */
static struct walk *find(struct mount *m, fuse_req_t req)
{
    const pid_t tid = fuse_req_ctx(req)->pid;
    struct walk *k = m->walks[(size_t)tid % WALKS];

    return k != NULL && k->tid == tid ? k : NULL;
}

static void clear(struct walk *k, pid_t tid)
{
    memset(k, 0, offsetof(struct walk, steps));
    k->tid = tid;
}

static struct walk *find_or_begin(struct mount *m, fuse_req_t req)
{
    const pid_t tid = fuse_req_ctx(req)->pid;
    struct walk **k = &m->walks[(size_t)tid % WALKS];

    if (tid == 0 || m->opt.local_reads || m->opt.names_s != 0)
        return NULL;
    if (*k == NULL)
        *k = calloc(1, sizeof(**k));
    if (*k != NULL && (*k)->tid != tid)
        clear(*k, tid);
    return *k;
}

/* A call that ends with a lookup, as stat(2) does, leaves its steps behind. They only cause a needless repetition. */
static struct walk *find_current(struct mount *m, fuse_req_t req)
{
    struct walk *k = find(m, req);

    return k != NULL && k->n_steps != 0 && !stale_repeats(m, req) && client_now_ms() < k->at_ms + WALK_PAUSE_MS ? k : NULL;
}

static uint64_t name_of(const struct inode *i)
{
    return i->parent != NULL ? inode_name_hash(i->parent->id, i->name) : 0;
}

/* An earlier step to the same node goes, or the oldest if there is no room. */
static void add_step(struct walk *k, const struct inode *i)
{
    unsigned gone = 0;

    while (gone < k->n_steps && k->steps[gone].node != i->id)
        gone++;
    if (gone == WALK_STEPS)
        gone = 0;
    if (gone < k->n_steps)
        memmove(&k->steps[gone], &k->steps[gone + 1], (--k->n_steps - gone) * sizeof(k->steps[0]));
    k->steps[k->n_steps++] = (struct walk_step){.node = i->id, .name = name_of(i)};
}

void walk_looked_up(struct mount *m, fuse_req_t req, const struct inode *i, bool confirmed)
{
    struct walk *k = find_or_begin(m, req);
    const uint64_t now_ms = client_now_ms();

    if (k == NULL)
        return;
    if (!confirmed && now_ms >= k->at_ms + WALK_PAUSE_MS) /* a barrier may take that long within one call */
        k->n_steps = 0;
    k->at_ms = now_ms;
    k->confirmed = confirmed;
    k->refused = 0;
    k->found = i != NULL ? i->id : 0;
    if (i != NULL)
        add_step(k, i);
}

void walk_read_link(struct mount *m, fuse_req_t req, const struct inode *link)
{
    struct walk *k = find(m, req);

    if (k != NULL && k->found == link->id)
        k->steps[k->n_steps - 1].followed = true;
}

static bool has_link(const struct walk *k)
{
    for (unsigned s = 0; s < k->n_steps; s++)
        if (k->steps[s].followed)
            return true;
    return false;
}

bool walk_has_led_to(struct mount *m, fuse_req_t req, const struct inode *i)
{
    const struct walk *k = find_current(m, req);

    for (unsigned s = 0; k != NULL && s < k->n_steps; s++)
        if (k->steps[s].node == i->id)
            return true;
    return k != NULL && has_link(k);
}

/* Whether the node, or a directory above it, has lost the name by which the walk has come to it. */
static bool has_left(const struct walk *k, const struct inode *i)
{
    for (; i != NULL; i = i->parent)
        for (unsigned s = 0; s < k->n_steps; s++)
            if (k->steps[s].node == i->id && k->steps[s].name != name_of(i))
                return true;
    return false;
}

/* Other steps than those to the node and to symbolic links are left by earlier calls. */
static bool is_outdated(struct mount *m, const struct walk *k, const struct inode *to)
{
    if (k == NULL || to == NULL)
        return false;
    for (unsigned s = 0; s < k->n_steps; s++) {
        const struct inode *link = k->steps[s].followed ? inode_find(&m->inodes, k->steps[s].node) : NULL;

        if (k->steps[s].followed && (link == NULL || has_left(k, link)))
            return true;
    }
    return has_left(k, to);
}

bool walk_is_outdated(struct mount *m, fuse_req_t req, const struct inode *i)
{
    return is_outdated(m, find_current(m, req), i);
}

/* While the helper repeats a move between directories, the kernel cannot give the moved one its new name for anybody else, and
 * fails with ESTALE itself. So the helper gets no command until the call is back, if it has had one since the last such pause. */
void walk_refuse(struct mount *m, fuse_req_t req)
{
    const uint64_t now_ms = client_now_ms();

    if (m->walk_pause.echoes != m->echoes || now_ms >= m->walk_pause.since_ms + 2 * WALK_REPEAT_MS) {
        m->walk_pause.since_ms = now_ms;
        m->walk_pause.until_ms = now_ms + WALK_REPEAT_MS;
        m->walk_pause.echoes = m->echoes;
    }
    walk_repeats(m, req, NULL);
    fuse_reply_err(req, ESTALE);
}

/* If the kernel had an entry for the name, it takes the error for the end of that entry and looks the name up anew. In a
 * directory that lives, this cannot be told from a repeated call that begins there, which must not fail. */
void walk_refuse_lookup(struct waiting *w)
{
    struct walk *k = find(w->m, w->req);

    walk_refuse(w->m, w->req);
    if (k != NULL && inode_is_dead(&w->m->inodes, w->dir))
        k->refused = inode_name_hash(w->dir->id, w->name);
    wait_free(w);
}

bool walk_refuses_again(struct mount *m, fuse_req_t req, const struct inode *dir, struct slice name)
{
    struct walk *k = find(m, req);

    if (k == NULL || k->refused != inode_name_hash(dir->id, name))
        return false;
    walk_refuse(m, req);
    return true;
}

bool walk_refuses(struct mount *m, fuse_req_t req, const struct inode *i)
{
    const bool outdated = walk_is_outdated(m, req, i);

    if (outdated)
        walk_refuse(m, req);
    return outdated;
}

/* ---- calls that the kernel repeats ---- */

void walk_repeats(struct mount *m, fuse_req_t req, const struct inode *opened)
{
    struct walk *k = find_or_begin(m, req);

    if (k != NULL)
        clear(k, k->tid);
    stale_refused(m, req, opened);
}

/* ---- requests that end a walk ---- */

void walk_end(struct waiting *w, bool confirms)
{
    const struct walk *current = find_current(w->m, w->req);
    struct walk *k = find(w->m, w->req);

    if (current != NULL) {
        const size_t bytes = offsetof(struct walk, steps) + current->n_steps * sizeof(current->steps[0]);

        w->walk = arena_take(&w->arena, sizeof(*current));
        if (w->walk != NULL) {
            memcpy(w->walk, current, bytes);
            w->walk->confirmed = current->confirmed || confirms;
        }
    }
    if (stale_repeats(w->m, w->req))
        w->m->walk_pause.until_ms = 0;
    stale_end(w->m, w->req);
    if (k != NULL)
        clear(k, k->tid);
}

static void confirmed(struct waiting *w, int error)
{
    w->cmd = *w->walk->cmd;
    w->then = w->walk->go;
    if (error != 0)
        wait_fail(w, error);
    else
        w->then(w, 0);
}

static bool refuses(struct waiting *w, const struct inode *node)
{
    const struct walk *k = w->walk;

    if (!is_outdated(w->m, k, w->dir) && !is_outdated(w->m, k, w->dir2) && !is_outdated(w->m, k, node))
        return false;
    walk_refuse(w->m, w->req);
    wait_free(w);
    return true;
}

bool walk_explains(struct waiting *w, int error)
{
    return (error == ESTALE || error == ENOENT) && refuses(w, w->node);
}

bool walk_holds_up(struct waiting *w, const struct inode *node, wait_then go)
{
    struct walk *k = w->walk;

    if (refuses(w, node))
        return true;
    if (k == NULL || k->confirmed || !has_link(k))
        return false;
    k->confirmed = true;
    k->cmd = arena_alloc(&w->arena, sizeof(*k->cmd));
    if (k->cmd == NULL)
        return false;
    *k->cmd = w->cmd;
    k->go = go;
    w->for_write = true;
    w->then = confirmed;
    wait_newest(w);
    return true;
}

void walk_fini(struct mount *m)
{
    for (size_t s = 0; s < WALKS; s++)
        free(m->walks[s]);
}
