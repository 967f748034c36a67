#include "fs/echo_local.h"

#include "fs/tail.h"

static struct seen seen_of(struct inode *i)
{
    return i != NULL ? (struct seen){.type = i->type, .implicit = i->implicit, .ino = i->ino, .node = i} : (struct seen){0};
}

/* Returns the record of the name, which the helper has to compare with the committed state. A new record begins as told. Returns
 * NULL if nobody can watch the name. */
static struct announced *record_behind(struct mount *m, struct inode *dir, struct slice name, const struct seen *told)
{
    struct announced *d = announce_find(&m->announce, dir, name);

    if (d == NULL && tail_is_watched(m, dir, name)) {
        d = announce_add(&m->announce, dir, name, told);
        m->overlay_lost += d == NULL;
    }
    if (d != NULL)
        d->behind = true;
    return d;
}

void local_shown(struct mount *m, struct inode *dir, struct slice name, struct inode *i)
{
    struct announced *d = announce_find(&m->announce, dir, name);
    const struct seen seen = seen_of(i);

    if (d != NULL)
        announce_tell(&m->announce, &m->inodes, d, &seen);
}

void local_believed(struct mount *m, struct inode *dir, struct slice name, struct inode *i)
{
    struct seen seen = seen_of(i);
    struct announced *d;

    if (i != NULL && inode_is_dead(&m->inodes, i))
        seen.node = NULL; /* The file may have that name under a new inode, which only its number can show. */
    d = record_behind(m, dir, name, &seen);
    if (d == NULL)
        return;
    steps_overtaken(&m->announce, &m->inodes, d);
    announce_tell(&m->announce, &m->inodes, d, &seen);
}

void local_made(struct waiting *w, struct inode *i)
{
    if (w->row_seen)
        local_shown(w->m, w->dir, w->name, i);
    else
        local_believed(w->m, w->dir, w->name, i);
}

void local_outdated(struct mount *m, struct inode *i)
{
    const struct seen seen = seen_of(i);
    struct announced *d = !inode_is_dead(&m->inodes, i) ? record_behind(m, i->parent, i->name, &seen) : NULL;

    if (d != NULL)
        d->content = true;
}
