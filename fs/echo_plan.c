/* What the helper is to do next, and what its requests are answered. A record of the overlay says what watchers were told of a
 * name; what the name is now is asked of the committed state; the difference is one command:
 *
 *     told       is now      command
 *     nothing    a node      create, or rename if that node is told at another name which it has left
 *     a node     nothing     delete, or rename if the node is at another name now
 *     a node     another     rename over it, exchange, or delete and then create
 *     the same   the same    modify or chmod, if its content or attributes changed; else the record is done
 *
 * Before that come the steps of the log that have yet to be told one by one (echo_steps.h), in their order, in turns with
 * names that have none.
 *
 * "Told" changes in the handler of the helper's own request, at the moment when the kernel raises the event: it holds
 * the directory's lock then, so no user's change of that directory comes between. */
#include <errno.h>
#include <linux/fs.h>

#include "fs/mount.h"
#include "fs/echo_steps.h"
#include "fs/unused.h"

#define RETRY_FIRST_MS 1
#define PAGES_WAIT_MS 1000    /* a lock is not held up for longer by a helper that is */
#define RETRY_LONGEST_MS 2048
#define WAKE_LEAST_MS 5     /* between looks at all that is delayed */
#define LOOKS_PER_TURN 512  /* records looked at for one command */
#define SLOW_MS 5000        /* a user's change of the same directory is waiting for the cluster */
#define RESTART_FIRST_MS 50
#define RESTART_LONGEST_MS 5000

/* ---- names as watchers know them ---- */

static bool is_told_as(const struct announced *d, const struct inode *i)
{
    return d->told.node != NULL ? d->told.node == i : d->told.type == i->type && d->told.ino == i->ino;
}

/* The way to a directory as it was announced. -EAGAIN: it has not been yet; -ESTALE: it is gone for watchers too. */
static int announced_way(const struct mount *m, const struct inode *dir, struct bytes *way)
{
    const struct inode *parent;
    struct slice name;
    int rc;

    if (dir == m->inodes.root)
        return 0;
    if (dir == m->selves) {
        bytes_append(way, dir->name);
        return bytes_status(way);
    }
    if (dir->shown != NULL) {
        parent = dir->shown->dir;
        name = dir->shown->name;
    } else if (dir->parent == NULL) {
        return -ESTALE;
    } else {
        const struct announced *d = announce_find(&m->announce, dir->parent, dir->name);

        if (d != NULL && !is_told_as(d, dir))
            return -EAGAIN;
        parent = dir->parent;
        name = dir->name;
    }
    if (way->len > ECHO_PACKET_MAX_BYTES)
        return -ESTALE; /* cannot be: announced names make a tree */
    rc = announced_way(m, parent, way);
    if (rc < 0)
        return rc;
    if (way->len != 0)
        bytes_u8(way, '/');
    bytes_append(way, name);
    return bytes_status(way);
}

/* The record of a name, made if there is none: then announced is what is committed. */
static struct announced *record_of(struct mount *m, struct inode *dir, struct slice name)
{
    struct announced *d = announce_find(&m->announce, dir, name);
    struct view v;

    if (d != NULL || view_name(m, dir, name, &v) < 0)
        return d;
    d = announce_add(&m->announce, dir, name, &v.seen);
    if (d == NULL)
        m->overlay_lost++;
    return d;
}

/* ---- choosing ---- */

struct choice {
    enum echo_verb verb;
    uint32_t flags;
    struct announced *from, *to;
    struct view now; /* of to */
};

static void choose_removal(struct choice *c, struct announced *d)
{
    *c = (struct choice){.verb = d->told.type == S_IFDIR ? ECHO_RMDIR : ECHO_UNLINK, .to = d};
}

/* A move over something of the other kind is refused by the kernel: what is there goes first. */
static void choose_move(struct choice *c, struct announced *from, struct announced *to)
{
    if (to->told.type != 0 && (from->told.type == S_IFDIR) != (to->told.type == S_IFDIR)) {
        choose_removal(c, to);
        return;
    }
    c->verb = ECHO_RENAME;
    c->from = from;
    c->to = to;
}

static bool has_left(struct mount *m, const struct announced *d)
{
    struct view v;

    return view_name(m, d->dir, d->name, &v) == 0 && !seen_same(&d->told, &v.seen);
}

static enum echo_verb verb_of_making(mode_t type)
{
    switch (type) {
    case S_IFDIR:
        return ECHO_MKDIR;
    case S_IFLNK:
        return ECHO_SYMLINK;
    case S_IFIFO:
    case S_IFSOCK:
        return ECHO_MKNOD;
    default:
        return ECHO_CREATE;
    }
}

/* The file was written and then moved: that comes first, under the name that it is told at. */
static bool choose_content(struct mount *m, struct announced *d, struct choice *c)
{
    struct inode *node = d->told.node;
    struct view v;

    if (!d->content || d->told.type != S_IFREG || node == NULL || node->parent == NULL ||
        view_name(m, node->parent, node->name, &v) < 0 || v.seen.node != node)
        return false;
    *c = (struct choice){.verb = ECHO_MODIFY, .to = d, .now = v};
    return true;
}

/* Of a file itself, without its names. */
static int choose_self(const struct mount *m, struct announced *d, struct choice *c)
{
    const struct inode *node = self_node(m, d->name);
    struct stat st;

    if (node == NULL || d->tries >= STEPS_TRIES || (!d->content && !d->attributes) || view_stat(m, node, &st) < 0)
        return 0;
    *c = (struct choice){.verb = d->content ? ECHO_MODIFY : ECHO_CHMOD, .to = d,
                         .now = {.mode = st.st_mode, .size = (uint64_t)st.st_size}};
    return 1;
}

/* 1: c is to be done; 0: nothing is, the record is done; -EAGAIN: another record's turn must come first. */
static int choose(struct mount *m, struct announced *d, struct choice *c)
{
    struct inode *node = d->told.node;
    struct announced *other;
    struct view v;
    int rc;

    if (d->dir == m->selves)
        return choose_self(m, d, c);
    *c = (struct choice){.to = d};
    rc = view_name(m, d->dir, d->name, &c->now);
    if (rc < 0)
        return rc == -EINVAL || rc == -ENAMETOOLONG ? 0 : rc;
    if (c->now.seen.type != S_IFREG && (d->told.type != S_IFREG || node == NULL || node->parent == NULL))
        d->content = false; /* of a file that had the name meanwhile */
    if (c->now.seen.type == 0 && d->glimpsed.type != 0) { /* A watcher may have read the file, and must learn that it is gone. */
        const struct seen glimpsed = d->glimpsed;

        announce_tell(&m->announce, &m->inodes, d, &glimpsed);
    }
    if (seen_same(&d->told, &c->now.seen)) {
        d->content = d->content || (d->misled && d->told.type == S_IFREG); /* A watcher must learn that the file is back. */
        d->misled = false;
        if (c->now.seen.type == 0 || (!d->content && !d->attributes))
            return 0;
        c->verb = d->content ? ECHO_MODIFY : ECHO_CHMOD;
        return 1;
    }
    /* What is here now is told elsewhere, and not there any more; or will be. */
    other = c->now.seen.node != NULL ? c->now.seen.node->shown : NULL;
    if (other != NULL && other->steps != 0)
        return -EAGAIN;
    if (other != NULL && other != d && has_left(m, other)) {
        if (choose_content(m, other, c))
            return 1;
        choose_move(c, other, d);
        if (d->told.node != NULL && view_name(m, other->dir, other->name, &v) == 0 && seen_same(&v.seen, &d->told))
            *c = (struct choice){.verb = ECHO_RENAME, .flags = RENAME_EXCHANGE, .from = d, .to = other};
        return 1;
    }
    /* What was here is somewhere else now. */
    if (d->told.type != 0 && node != NULL && node->parent != NULL) {
        other = record_of(m, node->parent, node->name);
        if (other != NULL && other->steps != 0)
            return -EAGAIN;
        if (other != NULL && other != d && !is_told_as(other, node) && view_name(m, node->parent, node->name, &v) == 0 &&
            v.seen.node == node) {
            if (choose_content(m, d, c))
                return 1;
            choose_move(c, d, other);
            if (other->told.node != NULL && view_name(m, d->dir, d->name, &v) == 0 && seen_same(&v.seen, &other->told))
                *c = (struct choice){.verb = ECHO_RENAME, .flags = RENAME_EXCHANGE, .from = d, .to = other};
            return 1;
        }
    }
    if (d->told.type != 0) {
        if (d->told.type == S_IFDIR && node != NULL && announce_has_below(&m->announce, node))
            return -EAGAIN; /* what is in it goes first */
        choose_removal(c, d);
        return 1;
    }
    c->verb = verb_of_making(c->now.seen.type);
    return 1;
}

/* What a step asks for. -EAGAIN: it cannot be taken from what watchers know. */
static int choose_step(struct mount *m, const struct step *s, struct choice *c)
{
    const struct inode *node = s->kind == STEP_MADE ? s->node : s->to->told.node;
    struct stat st = {0};

    *c = (struct choice){.from = s->from, .to = s->to};
    if (!steps_follows(s))
        return -EAGAIN;
    if (node != NULL && (inode_is_dead(&m->inodes, node) || view_stat(m, node, &st) < 0))
        st = node->last;
    c->now.mode = (st.st_mode & 07777) | (s->kind == STEP_MADE ? s->node->type : s->to->told.type);
    c->now.size = s->size;
    switch (s->kind) {
    case STEP_MADE:
        c->verb = verb_of_making(s->node->type);
        break;
    case STEP_CONTENT:
        c->verb = ECHO_MODIFY;
        break;
    case STEP_ATTRIBUTES:
        c->verb = ECHO_CHMOD;
        break;
    case STEP_GONE:
        if (s->to->told.type == S_IFDIR && node != NULL && announce_has_below(&m->announce, node))
            return -EAGAIN; /* what is in it goes first */
        c->verb = s->to->told.type == S_IFDIR ? ECHO_RMDIR : ECHO_UNLINK;
        break;
    case STEP_MOVED:
    case STEP_EXCHANGED:
        c->verb = ECHO_RENAME;
        c->flags = s->kind == STEP_EXCHANGED ? RENAME_EXCHANGE : 0;
        break;
    }
    return 0;
}

/* ---- commanding ---- */

/* Of a file that a program has open for writing. */
static bool has_pages(struct inode *i)
{
    return i != NULL && inode_heir(i)->n_writers != 0;
}

/* The kernel ignores the attributes that a read(2) has asked for if it gets others of the same file meanwhile, and the helper
 * causes such. With them it would ignore that its pages are old, and a program could read under a lock what was there before.
 * So who gets a lock waits until the helper is through, and then the helper waits until he has read (locks_read()). */
uint64_t echo_plan_pages_until_ms(const struct mount *m, uint64_t now_ms)
{
    const uint64_t until_ms = m->echo.started_ms + PAGES_WAIT_MS;

    for (size_t k = 0; k < m->echo.n_jobs && now_ms < until_ms; k++)
        if (has_pages(m->echo.jobs[k].to->told.node))
            return until_ms;
    return 0;
}

static int send_choice(struct mount *m, const struct choice *c)
{
    const struct announced *d = c->from != NULL ? c->from : c->to;
    struct echo_command command = {.verb = c->verb, .flags = c->flags, .mode = c->now.mode, .size = c->now.size};
    struct bytes way, way2;
    int rc;

    if (c->verb == ECHO_MODIFY && has_pages(d->told.node))
        command.flags = ECHO_PAGES;
    bytes_init(&way);
    bytes_init(&way2);
    rc = announced_way(m, d->dir, &way);
    if (rc == 0 && c->from != NULL)
        rc = announced_way(m, c->to->dir, &way2);
    if (rc == 0) {
        command.dir_id = d->dir->nlookup > 0 ? d->dir->id : 0;
        command.dir = bytes_slice(&way);
        command.name = d->name;
        command.dir2 = bytes_slice(&way2);
        command.name2 = c->from != NULL ? c->to->name : slice_make(NULL, 0);
        if (c->from != NULL) {
            command.dir2_id = c->to->dir->nlookup > 0 ? c->to->dir->id : 0;
            command.mode = c->from->told.type == S_IFDIR || c->to->told.type == S_IFDIR ? S_IFDIR : 0;
        }
        if (m->echo.n_jobs == 0) /* else the helper uses some */
            unused_ask(m, d);
        rc = echo_send(&m->echo, &command);
        client_listens(m->client);
    }
    bytes_fini(&way);
    bytes_fini(&way2);
    return rc;
}

static void put_off(struct mount *m, struct announced *d)
{
    uint64_t delay_ms = d->tries < 11 ? (uint64_t)RETRY_FIRST_MS << d->tries : RETRY_LONGEST_MS;

    d->tries++;
    announce_later(&m->announce, d, client_now_ms() + delay_ms);
    if (d->not_before_ms < m->next_wake_ms)
        m->next_wake_ms = d->not_before_ms;
}

/* What is told besides the name itself. */
static void take_flags(struct echo_job *j, const struct choice *c)
{
    struct announced *d = c->to;

    j->content = d->content;
    j->attributes = d->attributes;
    if (c->verb == ECHO_MODIFY || c->verb == ECHO_CREATE)
        d->content = false;
    if (c->verb == ECHO_CHMOD || c->verb == ECHO_CREATE || c->verb == ECHO_MKDIR || c->verb == ECHO_SYMLINK)
        d->attributes = false;
}

static void restart_helper(struct mount *m, uint64_t now_ms)
{
    struct echo *e = &m->echo;
    int rc;

    if (m->stopping || now_ms < e->restart_ms)
        return;
    rc = echo_start(e, m->opt.mountpoint, mount_is_shown_read_only(m));
    e->restart_ms = now_ms + (e->restarts < 7 ? (uint64_t)RESTART_FIRST_MS << e->restarts : RESTART_LONGEST_MS);
    e->restarts++;
    e->restarted++;
    if (rc < 0)
        log_warn(&m->log, "cannot start the helper process that raises inotify events: %s", strerror(-rc));
    else
        log_info(&m->log, "restarted the helper process that raises inotify events, pid %d", (int)e->pid);
}

static struct echo_job *start(struct mount *m, const struct choice *c, struct step *s, uint64_t now_ms)
{
    struct echo *e = &m->echo;
    struct echo_job *j = &e->jobs[e->n_jobs++];

    *j = (struct echo_job){.number = e->number, .verb = c->verb, .flags = c->flags, .from = c->from, .to = c->to, .step = s,
                           .told = c->to->told.type, .told_ino = c->to->told.ino};
    if (c->verb == ECHO_MODIFY && c->to->told.node != NULL && commit_is_contended(c->to->told.node))
        c->to->told.node->told_early = true;
    if (e->n_jobs == 1)
        e->started_ms = now_ms;
    e->busy = true;
    pace_told(&m->pace);
    m->echoes++;
    return j;
}

/* What changes one name that no other command is about, and on which no way depends, may follow others at once. */
static bool is_simple(enum echo_verb verb)
{
    return verb == ECHO_CREATE || verb == ECHO_MODIFY || verb == ECHO_CHMOD || verb == ECHO_UNLINK;
}

static bool may_follow(const struct echo *e, const struct choice *c)
{
    return e->n_jobs == 0 || (is_simple(e->jobs[0].verb) && is_simple(c->verb) && c->from == NULL && !echo_is_telling(e, c->to));
}

static struct step *first_unsent(const struct announce *a)
{
    LIST_FOREACH(it, &a->steps) {
        struct step *s = LIST_ITEM(it, struct step, link);

        if (!s->sent)
            return s;
    }
    return NULL;
}

/* The next step that can be taken is given to the helper. False: there is none, or not now. While others are under way nothing
 * is given up: what fails may depend on them. */
static bool next_step(struct mount *m, uint64_t now_ms)
{
    struct announce *a = &m->announce;
    struct choice c;
    struct step *s;
    int rc;

    while ((s = first_unsent(a)) != NULL) {
        if (m->echo.n_jobs != 0 && echo_is_telling(&m->echo, s->to))
            return false;
        rc = choose_step(m, s, &c);
        if (rc == 0)
            rc = may_follow(&m->echo, &c) ? send_choice(m, &c) : -EAGAIN;
        if (rc == 0) {
            s->sent = true;
            start(m, &c, s, now_ms);
            return true;
        }
        if (m->echo.n_jobs != 0)
            return false;
        steps_give_up(a, &m->inodes, s);
    }
    return false;
}

/* The same for names without steps. */
static bool next_name(struct mount *m, uint64_t now_ms)
{
    unsigned looks = 0;

    for (struct list *it = m->announce.queue.next, *next; it != &m->announce.queue && looks < LOOKS_PER_TURN; it = next) {
        struct announced *d = LIST_ITEM(it, struct announced, queue);
        struct choice c;
        int rc;

        next = it->next;
        looks++;
        if (echo_is_telling(&m->echo, d))
            continue;
        rc = choose(m, d, &c);
        if (rc == 0) {
            announce_drop(&m->announce, &m->inodes, d);
            continue;
        }
        if (rc > 0)
            rc = may_follow(&m->echo, &c) ? send_choice(m, &c) : -EAGAIN;
        if (rc == 0) {
            c.to->behind = true; /* until told is what is committed */
            if (c.from != NULL)
                c.from->behind = true;
            take_flags(start(m, &c, NULL, now_ms), &c);
            return true;
        }
        if (m->echo.n_jobs != 0)
            return false;
        if (rc == -ESTALE || rc == -EMSGSIZE) /* no watcher can be there */
            announce_drop(&m->announce, &m->inodes, d);
        else
            put_off(m, d);
    }
    return false;
}

/* False: there is nothing more to be sent now. */
static bool next_command(struct mount *m, uint64_t now_ms)
{
    const bool no_names = list_empty(&m->announce.queue);

    m->names_turn = !m->names_turn || no_names;
    if ((!m->names_turn || no_names) && next_step(m, now_ms))
        return true;
    return next_name(m, now_ms);
}

/* The helper gets no command before: a program is being started, reads under a new lock, or resolves a path again. */
static uint64_t pause_until_ms(const struct mount *m)
{
    const uint64_t started_ms = starting_until_ms(m);
    const uint64_t until_ms = started_ms > m->walk_pause.until_ms ? started_ms : m->walk_pause.until_ms;

    return until_ms > m->locks.reads_by_ms ? until_ms : m->locks.reads_by_ms;
}

void echo_plan_next(struct mount *m)
{
    uint64_t now_ms = client_now_ms();
    struct echo *e = &m->echo;

    if (m->opt.no_events)
        return;
    if (e->fd < 0)
        restart_helper(m, now_ms);
    if (e->busy && !e->slow && now_ms > e->started_ms + SLOW_MS) {
        log_warn(&m->log, "the helper process that raises inotify events has been blocked for %d s, in %.*s",
                 SLOW_MS / 1000, (int)e->jobs[0].to->name.len, e->jobs[0].to->name.data);
        e->slow = true;
    }
    if (e->fd < 0 || e->held || m->stopping || now_ms < pause_until_ms(m) || !list_empty(&m->locks.granted))
        return;
    if (now_ms >= m->next_wake_ms) {
        m->next_wake_ms = announce_wake(&m->announce, now_ms);
        if (m->next_wake_ms < now_ms + WAKE_LEAST_MS)
            m->next_wake_ms = now_ms + WAKE_LEAST_MS;
    }
    while (e->n_jobs < ECHO_JOBS && pace_wait_ms(&m->pace, m->opt.event_rate, m->announce.count, now_ms) == 0)
        if (!next_command(m, now_ms)) {
            e->held = e->n_jobs != 0;
            return;
        }
}

/* A name whose steps have been taken is as committed, unless something else happened to it. */
static void settle(struct mount *m, struct announced *d)
{
    struct view v;

    if (d != NULL && d->steps == 0 && !d->behind && view_name(m, d->dir, d->name, &v) == 0 && seen_same(&d->told, &v.seen))
        announce_drop(&m->announce, &m->inodes, d);
}

static bool is_told(const struct step *s)
{
    switch (s->kind) {
    case STEP_MADE:
        return s->to->told.node == s->node;
    case STEP_CONTENT:
    case STEP_ATTRIBUTES:
        return true;
    default: /* it changed what it began with */
        return !steps_follows(s);
    }
}

static void step_done(struct mount *m, struct step *s, int error)
{
    struct echo *e = &m->echo;
    struct announced *from = s->from, *to = s->to;

    s->sent = false;
    if (error == 0 && !is_told(s))
        error = -EAGAIN;
    if (error == 0) {
        e->restarts = 0;
        steps_taken(&m->announce, &m->inodes, s);
        settle(m, from);
        settle(m, to);
        return;
    }
    m->echo_retries++;
    log_debug(&m->log, "step %d of %.*s: %s", (int)s->kind, (int)to->name.len, to->name.data, strerror(-error));
    if (!steps_follows(s) || ++s->tries >= STEPS_TRIES)
        steps_give_up(&m->announce, &m->inodes, s);
}

static void name_done(struct mount *m, const struct echo_job *j, int error)
{
    struct announced *d = j->to;

    /* The kernel found nothing to do, which it may: the two names were one node for it. Not at full speed for ever. */
    if (error == 0 && j->verb != ECHO_MODIFY && j->verb != ECHO_CHMOD && d->told.type == j->told && d->told.ino == j->told_ino)
        error = -EAGAIN;
    if (error == 0) {
        m->echo.restarts = 0;
        d->tries = 0;
        if (j->from != NULL)
            j->from->tries = 0;
        return;
    }
    /* Not a fault: the name moved on meanwhile, or users are quicker. What is not told yet is tried again. */
    m->echo_retries++;
    log_debug(&m->log, "echo %d of %.*s: %s", (int)j->verb, (int)d->name.len, d->name.data, strerror(-error));
    d->content = d->content || j->content;
    d->attributes = d->attributes || j->attributes;
    put_off(m, d);
    if (j->from != NULL)
        put_off(m, j->from);
}

void echo_plan_done(struct mount *m, int error)
{
    struct echo *e = &m->echo;

    do { /* with the helper gone all of its commands are over */
        const struct echo_job j = e->jobs[0];

        memmove(e->jobs, e->jobs + 1, --e->n_jobs * sizeof(j));
        if (j.step != NULL)
            step_done(m, j.step, error);
        else
            name_done(m, &j, error);
    } while (e->fd < 0 && e->n_jobs != 0);
    e->busy = e->n_jobs != 0;
    e->started_ms = client_now_ms();
    e->slow = e->held = false;
    wait_go_on_all(&m->starting, 0);
}

int echo_plan_timeout_ms(struct mount *m)
{
    uint64_t now_ms = client_now_ms(), at_ms = UINT64_MAX;
    const struct echo *e = &m->echo;
    unsigned wait_ms;

    if (m->stopping || e->held || e->n_jobs == ECHO_JOBS || m->opt.no_events || !list_empty(&m->locks.granted))
        return -1;
    if (e->fd < 0)
        return e->restart_ms <= now_ms ? 0 : (int)(e->restart_ms - now_ms);
    if (!list_empty(&m->announce.queue) || m->announce.n_steps != 0)
        at_ms = now_ms;
    else if (!list_empty(&m->announce.delayed))
        at_ms = m->next_wake_ms;
    if (at_ms == UINT64_MAX)
        return -1;
    wait_ms = pace_wait_ms(&m->pace, m->opt.event_rate, m->announce.count, now_ms);
    if (at_ms < now_ms + wait_ms)
        at_ms = now_ms + wait_ms;
    if (at_ms < pause_until_ms(m))
        at_ms = pause_until_ms(m);
    return at_ms <= now_ms ? 0 : (int)(at_ms - now_ms);
}

/* ---- answering the helper ---- */

/* The node that a name is told as, held. What has died, or was never looked up, gets an inode without a place. */
static struct inode *told_node(struct mount *m, struct announced *d)
{
    struct inode *i = d->told.node;
    struct seen seen = d->told;
    struct view v;

    if (i != NULL) {
        inode_hold(i);
        return i;
    }
    if (view_name(m, d->dir, d->name, &v) == 0 && seen_same(&v.seen, &seen))
        i = nodes_get(m, d->dir, d->name, &v.seen);
    else
        i = inode_new(&m->inodes, NULL, d->name, seen.type, seen.ino);
    if (i == NULL)
        return NULL;
    seen.node = i;
    announce_tell(&m->announce, &m->inodes, d, &seen);
    return i;
}

/* To add a watch, a user has the kernel ask for the name. What only the helper has asked for is watched by nobody. */
static void reply_entry(struct mount *m, fuse_req_t req, struct inode *i, const struct stat *st, double keep_s,
                        struct fuse_file_info *fi)
{
    const bool unseen = i->nlookup == 0 || i->unseen;

    if (fi != NULL)
        ops_reply_create(m, req, i, st, fi);
    else
        ops_reply_entry(m, req, i, st, keep_s);
    i->unseen = unseen;
}

static void reply_node(struct mount *m, fuse_req_t req, struct inode *i)
{
    struct stat st;
    double keep_s = ops_echo_stat(m, i, &st);

    reply_entry(m, req, i, &st, keep_s, NULL);
}

void echo_plan_lookup(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name)
{
    struct announced *d = announce_find(&m->announce, dir, name);
    struct inode *i = NULL;
    struct view v;
    int rc = 0;

    if (dir == m->selves || (dir == m->inodes.root && slice_equal(name, m->selves->name))) {
        i = dir == m->selves ? self_node(m, name) : m->selves;
        if (i != NULL)
            inode_hold(i);
    } else if (d != NULL && d->told.type != 0) {
        i = told_node(m, d);
    } else if (d == NULL) {
        rc = view_name(m, dir, name, &v);
        if (rc == 0 && v.seen.type != 0)
            i = nodes_get(m, dir, name, &v.seen);
    }
    if (i == NULL) {
        fuse_reply_err(req, rc < 0 ? errno_of(rc) : ENOENT);
        return;
    }
    reply_node(m, req, i);
    inode_release(&m->inodes, i);
}

/* The command under way that is about the name: there is no other one. */
static const struct echo_job *expected(const struct mount *m, const struct inode *dir, struct slice name)
{
    for (size_t k = 0; k < m->echo.n_jobs; k++) {
        const struct announced *d = m->echo.jobs[k].to;

        if (d->dir == dir && slice_equal(d->name, name))
            return &m->echo.jobs[k];
    }
    return NULL;
}

/* The command is a step, and can still be taken. */
static bool is_step(const struct echo_job *j, enum step_kind kind)
{
    const struct step *s = j->step;

    return s != NULL && s->kind == kind && steps_follows(s);
}

static void step_made(struct mount *m, fuse_req_t req, struct announced *d, struct inode *i, struct fuse_file_info *fi)
{
    const struct seen made = {.type = i->type, .implicit = i->implicit, .ino = i->ino, .node = i};
    struct stat st;

    if ((fi != NULL) != (i->type == S_IFREG)) {
        fuse_reply_err(req, EAGAIN);
        return;
    }
    if (inode_is_dead(&m->inodes, i) || view_stat(m, i, &st) < 0)
        view_stat_dead(i, true, &st);
    announce_tell(&m->announce, &m->inodes, d, &made);
    reply_entry(m, req, i, &st, 0, fi);
}

void echo_plan_made(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name, struct fuse_file_info *fi)
{
    const struct echo_job *j = expected(m, dir, name);
    struct announced *d = j != NULL && j->step == NULL ? j->to : NULL;
    struct inode *i = NULL;
    struct stat st;
    struct view v;

    if (j != NULL && is_step(j, STEP_MADE)) {
        step_made(m, req, j->to, j->step->node, fi);
        return;
    }
    if (d == NULL || d->told.type != 0 || view_name(m, dir, name, &v) < 0 || v.seen.type == 0 ||
        (fi != NULL && v.seen.type != S_IFREG) || (fi == NULL && v.seen.type == S_IFREG)) {
        fuse_reply_err(req, EAGAIN);
        return;
    }
    i = nodes_get(m, dir, name, &v.seen);
    if (i == NULL || view_stat(m, i, &st) < 0) {
        fuse_reply_err(req, EAGAIN);
    } else {
        v.seen.node = i;
        announce_tell(&m->announce, &m->inodes, d, &v.seen);
        reply_entry(m, req, i, &st, 0, fi);
    }
    if (i != NULL)
        inode_release(&m->inodes, i);
}

void echo_plan_removed(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name)
{
    const struct echo_job *j = expected(m, dir, name);
    struct announced *d = j != NULL ? j->to : NULL;
    const struct seen gone = {0};
    struct view v;

    if (d == NULL || d->told.type == 0 || (j->verb != ECHO_UNLINK && j->verb != ECHO_RMDIR) ||
        (j->step != NULL
             ? !is_step(j, STEP_GONE)
             : view_name(m, dir, name, &v) < 0 || seen_same(&v.seen, &d->told))) {
        fuse_reply_err(req, EAGAIN);
        return;
    }
    announce_tell(&m->announce, &m->inodes, d, &gone);
    fuse_reply_err(req, 0);
}

void echo_plan_renamed(struct mount *m, fuse_req_t req, struct inode *dir, struct slice name, struct inode *dir2,
                       struct slice name2)
{
    const struct echo_job *j = expected(m, dir2, name2);
    struct announced *to = j != NULL ? j->to : NULL, *from = j != NULL ? j->from : NULL;
    const struct seen gone = {0};
    struct seen moved, back;

    if (to == NULL || j->verb != ECHO_RENAME || from == NULL || from->dir != dir || !slice_equal(from->name, name) ||
        from->told.type == 0 || (j->step != NULL ? !steps_follows(j->step) : !has_left(m, from))) {
        fuse_reply_err(req, EAGAIN);
        return;
    }
    moved = from->told;
    back = to->told;
    if (moved.node != NULL)
        inode_hold(moved.node);
    if (back.node != NULL)
        inode_hold(back.node);
    announce_tell(&m->announce, &m->inodes, from, &gone);
    announce_tell(&m->announce, &m->inodes, to, &moved);
    if ((j->flags & RENAME_EXCHANGE) != 0)
        announce_tell(&m->announce, &m->inodes, from, &back);
    to->content = to->content || from->content;
    to->attributes = to->attributes || from->attributes;
    fuse_reply_err(req, 0);
    if (moved.node != NULL)
        inode_release(&m->inodes, moved.node);
    if (back.node != NULL)
        inode_release(&m->inodes, back.node);
}
