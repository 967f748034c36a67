#include "fs/named.h"

#include <errno.h>

#include "fs/mount.h"

#define SLACK_MS 2000 /* by which the kernel may take an answer later than it was given */
#define AGAIN_MS 1000 /* within which a caller comes again */
#define DIRECTORY_MS 1000 /* for which the name of a directory is kept at most */

/* Names of directories are kept where the kernel checks modes itself: then it asks for the attributes of each directory that a
 * path goes through. One that is there only for what is below it goes without a row of its own. */
static uint64_t keep_ms(const struct mount *m, const struct inode *i)
{
    const uint64_t names_ms = m->opt.names_s * (uint64_t)1000;

    if (i->type == S_IFSOCK || i->type == S_IFIFO)
        return 0; /* it can get another node (heir.c) */
    if (i->type != S_IFDIR)
        return names_ms;
    if (i->implicit || !m->init.default_permissions)
        return 0;
    return names_ms < DIRECTORY_MS ? names_ms : DIRECTORY_MS;
}

double named_for(struct mount *m, struct inode *i)
{
    const uint64_t for_ms = keep_ms(m, i);

    if (for_ms == 0 || m->opt.user != NULL || cached_for(m, i) == 0 || i->shown != NULL ||
        announce_find(&m->announce, i->parent, i->name) != NULL)
        return 0;
    if (i->type != S_IFDIR && stale_has_found(m, NULL, i))
        return 0; /* That thread is not refused for this node, so each of its calls has to look the name up. */
    i->moved = false;
    i->named_until_ms = client_now_ms() + for_ms + SLACK_MS;
    return (double)for_ms / 1000;
}

bool named_in_doubt(const struct inode *i)
{
    return i->named_until_ms != 0 && (i->parent == NULL ? !i->unlinked_here : i->moved) &&
           client_now_ms() < i->named_until_ms;
}

void named_moved(struct inode *i, bool here)
{
    i->moved = !here && i->named_until_ms != 0 && client_now_ms() < i->named_until_ms;
}

static struct named_caller *caller_of_request(struct mount *m, fuse_req_t req)
{
    return &m->inodes.callers[(size_t)fuse_req_ctx(req)->pid % NAMED_CALLERS];
}

void named_looked_up(struct mount *m, fuse_req_t req, const struct inode *i)
{
    struct named_caller *c = caller_of_request(m, req);
    const pid_t tid = fuse_req_ctx(req)->pid;

    if (m->opt.names_s == 0)
        return;
    *c = (struct named_caller){.tid = tid, .linking = c->tid == tid ? c->linking : 0, .linking_ms = c->linking_ms};
    if (i != NULL && named_in_doubt(i)) {
        c->node = i->id;
        c->until_ms = i->named_until_ms;
        c->at_ms = client_now_ms();
        if (c->linking != 0)
            c->linking = i->id; /* the old name leads to this one */
    }
}

static bool is_open(struct mount *m, struct inode *i)
{
    LIST_FOREACH(it, &heir_of(m, i)->handles) {
        const struct handle *h = LIST_ITEM(it, struct handle, link);

        if (!h->echo && h->opened == i)
            return true;
    }
    return false;
}

/* The kernel has one name for a directory. Whoever has looked up the one that it has now has moved it there, so nobody comes by
 * the old one any more. Who comes again after a refusal works in the directory: the old name would have led him elsewhere. */
static bool refuses_directory(struct mount *m, fuse_req_t req, struct inode *i)
{
    const struct named_caller *c = caller_of_request(m, req);
    const pid_t tid = fuse_req_ctx(req)->pid;
    struct inode_table *t = &m->inodes;

    if (c->node == i->id && c->tid == tid && c->until_ms == i->named_until_ms) {
        i->moved = false;
        i->named_until_ms = 0;
        return false;
    }
    if (i->n_listings > 0)
        return false; /* fstat(2) does not come again */
    for (size_t k = 0; k < NAMED_REFUSALS; k++)
        if (t->refusals[k].node == i->id && t->refusals[k].tid == tid && t->refusals[k].until_ms == i->named_until_ms)
            return false;
    t->refusals[t->next_refusal] = (struct named_refusal){tid, i->id, i->named_until_ms};
    t->next_refusal = (t->next_refusal + 1) % NAMED_REFUSALS;
    stale_refused(m, req, NULL);
    fuse_reply_err(req, ESTALE);
    return true;
}

bool named_refuses(struct mount *m, fuse_req_t req, struct inode *i, enum named_ask ask)
{
    struct named_caller *c = caller_of_request(m, req);
    const pid_t tid = fuse_req_ctx(req)->pid;
    uint64_t now_ms;

    if (i == NULL || m->opt.names_s == 0 || !named_in_doubt(i) || ops_is_echo(m, req) || (ask != NAMED_OPEN && is_open(m, i)))
        return false;
    if (ask == NAMED_OPEN && i->type == S_IFREG && inode_is_dead(&m->inodes, i))
        return false; /* ops_open() says ESTALE by itself, and the kernel comes again but once */
    if (i->type == S_IFDIR)
        return refuses_directory(m, req, i);
    if (ask != NAMED_LINK && stale_has_found(m, req, i))
        return false; /* The kernel is repeating the call already, and the name led to this node during the call. */
    now_ms = client_now_ms();
    /* The new name is looked up after the old one, and the kernel asks for attributes whatever the answer is. But when it comes
     * again, it has looked up the old name for this. */
    if (ask == NAMED_LINK && c->linking == i->id && c->tid == tid && now_ms < c->linking_ms + AGAIN_MS) {
        c->linking = 0;
        return false;
    }
    if (ask != NAMED_LINK && c->node == i->id && c->tid == tid && now_ms < c->at_ms + AGAIN_MS && (c->asked & ask) == 0) {
        c->asked |= c->holds ? 0 : ask;
        c->at_ms = now_ms;
        return false;
    }
    *c = (struct named_caller){.tid = tid, .node = i->id, .at_ms = now_ms, .holds = true,
                               .linking = ask == NAMED_LINK ? i->id : c->tid == tid ? c->linking : 0,
                               .linking_ms = ask == NAMED_LINK ? now_ms : c->linking_ms};
    stale_refused(m, req, NULL);
    fuse_reply_err(req, ESTALE);
    return true;
}
