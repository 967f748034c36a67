/* From a write buffer to the cluster. One proposal a node at a time; who wants the node committed waits for the one under
 * way, and for another if more was written meanwhile. */
#include <errno.h>
#include <stdlib.h>

#include "base/parts.h"
#include "fs/acl.h"
#include "fs/ahead.h"
#include "fs/condition.h"
#include "fs/echo_local.h"
#include "fs/fence.h"
#include "fs/misplaced.h"
#include "fs/refusal.h"

#define SWEEP_MS 5000
#define APPEND_BEHIND_MIN_BYTES 65536 /* a shorter file is read at once */

/* ---- buffers ---- */

/* What an append left where it was: the content that it was appended to, or what can be had of it. */
static int fill_buffer(const struct mount *m, struct inode *i)
{
    struct buffer *b = i->buffer;
    struct slice content = {NULL, 0};
    uint16_t status = STATUS_OK;
    struct name_place p;
    struct arena arena;
    int rc;

    if (b->absent_bytes == 0)
        return 0;
    arena_init(&arena);
    name_place_init(&p);
    rc = view_place(m, i, &p);
    if (rc == 0)
        rc = store_value_at(m->read, bytes_slice(&p.key), b->absent_rev, &arena, &content, &status);
    if (rc == 0 && status != STATUS_OK) /* compacted, or under another name then */
        rc = view_content(m, m->read, &p, &arena, &content);
    if (rc == 0)
        rc = buffer_fill(b, content);
    name_place_fini(&p);
    arena_fini(&arena);
    return rc == -ENOENT ? -ESTALE : rc;
}

int commit_append_buffer(struct mount *m, struct inode *i, struct buffer **ret_buffer)
{
    struct name_place p;
    struct view v;
    int rc;

    if (i->buffer == NULL) {
        name_place_init(&p);
        rc = view_place(m, i, &p);
        if (rc == 0)
            rc = view_at(m, m->read, &p, &v);
        if (rc == 0 && p.kind == NAME_NODE && v.seen.type == S_IFREG && v.size >= APPEND_BEHIND_MIN_BYTES)
            rc = buffer_new_behind(&m->buffers, v.size, v.rev, &i->buffer);
        name_place_fini(&p);
        if (rc < 0)
            return rc == -ENOENT ? -ESTALE : rc;
    }
    if (i->buffer == NULL)
        return commit_buffer(m, i, false, ret_buffer);
    *ret_buffer = i->buffer;
    return 0;
}

int commit_buffer(struct mount *m, struct inode *i, bool truncate, struct buffer **ret_buffer)
{
    struct slice content = {NULL, 0};
    struct name_place p;
    struct arena arena;
    struct view v = {0};
    int rc = 0;

    if (i->buffer != NULL) {
        rc = fill_buffer(m, i);
        if (rc == 0)
            *ret_buffer = i->buffer;
        return rc;
    }
    arena_init(&arena);
    name_place_init(&p);
    if (!truncate) {
        rc = view_place(m, i, &p);
        if (rc == 0)
            rc = view_content(m, m->read, &p, &arena, &content);
        if (rc == 0)
            rc = view_at(m, m->read, &p, &v);
        if (rc == -ENOENT)
            rc = -ESTALE;
    }
    if (rc == 0)
        rc = buffer_new(&m->buffers, content, &i->buffer);
    if (rc == 0) {
        i->buffer->base_rev = v.rev;
        *ret_buffer = i->buffer;
    }
    name_place_fini(&p);
    arena_fini(&arena);
    return rc;
}

static bool is_undecided(const struct inode *i)
{
    return i->committing || (i->buffer != NULL && i->buffer->doubt.number.sequence != 0);
}

void commit_overtake(struct inode *i)
{
    i->buffer->overtaken = true;
    i->contended = is_undecided(i);
}

bool commit_is_contended(const struct inode *i)
{
    return i->contended && is_undecided(i);
}

int commit_follow(struct mount *m, struct inode *i)
{
    struct slice content = {NULL, 0};
    struct buffer *b = i->buffer;
    struct name_place p;
    struct arena arena;
    struct view v;
    int rc;

    if (b == NULL || i->fresh || inode_is_dead(&m->inodes, i))
        return 0;
    arena_init(&arena);
    name_place_init(&p);
    rc = view_place(m, i, &p);
    if (rc == 0)
        rc = view_at(m, m->read, &p, &v);
    if (rc == 0 && v.seen.type != S_IFREG)
        rc = -ESTALE;
    if (rc == 0 && b->absent_bytes != 0)
        content.len = v.size;
    else if (rc == 0)
        rc = view_content(m, m->read, &p, &arena, &content);
    if (rc == 0)
        rc = buffer_follow(b, content, v.rev);
    if (rc == 0 && b->absent_bytes != 0)
        b->absent_rev = v.rev;
    name_place_fini(&p);
    arena_fini(&arena);
    return rc == -ENOENT ? -ESTALE : rc;
}

void commit_drop_buffer(struct inode *i)
{
    buffer_free(i->buffer);
    i->buffer = NULL;
    list_remove(&i->appending);
    LIST_FOREACH(it, &i->handles) {
        struct handle *h = LIST_ITEM(it, struct handle, link);

        h->wrote = h->wrote_fenced = false;
    }
}

/* Nobody writes to it and it will not be committed. */
static void drop_if_over(struct mount *m, struct inode *i)
{
    if (i->buffer == NULL || i->n_writers != 0 || i->committing)
        return;
    if (i->buffer->unwanted)
        local_outdated(m, i);
    if (inode_is_dead(&m->inodes, i) || !i->buffer->dirty || i->buffer->unwanted)
        commit_drop_buffer(i);
}

/* ---- content that cannot be committed ---- */

static void discard(struct mount *m, struct inode *i, int error)
{
    refusal_fail_handles(i, error, false);
    local_outdated(m, i);
    if (i->fresh) {
        nodes_detach(m, i);
        kept_empty(m, i);
    }
    commit_drop_buffer(i);
}

static void log_loss(const struct mount *m, const struct inode *i, int error)
{
    log_warn(&m->log, "changes to %.*s are lost: %s", (int)i->name.len, i->name.data, strerror(error));
}

/* Discards what was written under a lock that is lost. Lines that other processes have appended stay, unless a
 * commit in doubt has them. */
static void discard_fenced(struct mount *m, struct inode *i)
{
    struct buffer *b = i->buffer;
    unsigned flags = REFUSAL_INCOMPLETE;

    if (b == NULL || i->committing || !fence_is_lost(m, buffer_fence_lease(b)))
        return;
    log_loss(m, i, EIO);
    fence_discarded(m, i, b->fenced.thread);
    if (m->opt.commit_at_fsync)
        flags |= REFUSAL_STOPS_WRITER;
    if (b->doubt.number.sequence == 0 && buffer_remove_fenced(b)) {
        refusal_fail_handles(i, EIO, true);
        local_outdated(m, i);
        cached_pages_end(m, i, NULL);
        return;
    }
    refusal_add(m, i, EIO, flags | REFUSAL_UNREPORTED, 0);
    discard(m, i, EIO);
    cached_pages_end(m, i, NULL);
}

void commit_discard(struct mount *m, struct inode *i, int error)
{
    if (i->buffer == NULL || i->committing || inode_is_dead(&m->inodes, i))
        return;
    log_loss(m, i, error);
    fence_dropped(m, i, error);
    discard(m, i, error);
    cached_pages_end(m, i, NULL);
}

void commit_discard_fenced(struct mount *m)
{
    struct inode **nodes = malloc(m->inodes.count * sizeof(struct inode *));
    size_t n = 0;

    if (nodes == NULL)
        return; /* Each buffer is discarded when its commit is refused. */
    for (size_t s = 0; s < m->inodes.size; s++) {
        for (struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next) {
            if (i->buffer != NULL && !inode_is_dead(&m->inodes, i)) {
                inode_hold(i);
                nodes[n++] = i;
            }
        }
    }
    for (size_t k = 0; k < n; k++) {
        discard_fenced(m, nodes[k]);
        inode_release(&m->inodes, nodes[k]);
    }
    free(nodes);
}

/* Marks the condition of a file that cannot be committed any more. Returns whether it has one. */
static bool fail_condition(struct condition *condition)
{
    if (condition != NULL)
        condition->failed = true;
    return condition != NULL;
}

/* A commit has failed. The buffer stays for another attempt while somebody can still be told of its outcome. With commit=fsync, a
 * later close() that is still to be committed sends all that was written, and waits longer for the cluster than fsync() does. */
static void failed(struct mount *m, struct inode *i, int error, const struct waiting *c)
{
    const struct buffer *b = i->buffer;
    const bool is_away = error == ETIMEDOUT || error == EROFS, is_dead = inode_is_dead(&m->inodes, i);
    const bool is_unmet = error == ESTALE && fail_condition(condition_numbered(m, c->commit.condition));
    bool is_final;
    unsigned flags = is_unmet || is_dead ? 0 : REFUSAL_INCOMPLETE;

    if (b == NULL)
        return;
    is_final = (is_unmet && !is_dead) || c->abandoned || (i->n_writers == 0 && !b->closed) ||
               (m->stopping && !is_away && error != EAGAIN); /* A mount that stops would send it again without a pause. */
    if (b->reported != b->changes && (is_final || !is_away || c->behind))
        flags |= REFUSAL_UNREPORTED;
    if (c->behind && !is_dead)
        flags |= REFUSAL_STOPS_WRITER | REFUSAL_STOPS_ANY;
    refusal_add(m, i, error, flags, c->number);
    if (is_final && !is_unmet)
        log_loss(m, i, error);
    if (is_final)
        discard(m, i, error);
}

/* ---- proposing ---- */

static void commit_done(struct waiting *c, int error);
static void settled(struct waiting *c, int error);

/* What others have written since is not to be undone: overtaken() writes around it. */
static void expect(struct waiting *c, int64_t rev)
{
    c->commit.builds_on = rev;
    if (rev != 0)
        c->cmd.file.flags |= FILE_EXPECT_REV;
    c->cmd.file.expect_rev = rev;
}

/* Appended lines are kept beside those of others. */
static bool is_append(const struct inode *i)
{
    const struct buffer *b = i->buffer;

    return b->append_only && !i->fresh && b->attrs.has == 0 && b->ahead.lease == 0;
}

/* What was written goes into the content that the file has by then, so it costs no more, and no commit of others is in its way.
 * Content that is longer than one command has to grow for that: its store does not write it anew. */
static bool is_in_parts(const struct mount *m, const struct inode *i)
{
    const struct buffer *b = i->buffer;
    struct store_meta meta;

    return !i->fresh && b->ahead.lease == 0 && !b->never_parts && buffer_builds_on(b) != 0 &&
           (b->size <= FILE_MAX_BYTES || buffer_has_grown(b)) && buffer_parts_len(b) <= FILE_MAX_BYTES &&
           store_read_meta(m->read, &meta) == 0 && meta.cluster_version >= VERSION_0_3;
}

static int set_parts(struct waiting *c, const struct buffer *b)
{
    struct file_op *f = &c->cmd.file;
    const size_t len = buffer_parts_len(b);
    uint8_t *parts = arena_take(&c->arena, len);
    bool expects;
    uint64_t end = buffer_cut(b, &expects);

    if (parts == NULL)
        return -ENOMEM;
    buffer_parts(b, parts);
    f->value = slice_make(parts, len);
    f->flags |= FILE_PARTS;
    if (end != PARTS_NO_END) {
        f->attrs.has |= ATTR_SIZE;
        f->attrs.size = end;
    }
    if (expects)
        expect(c, b->base_rev);
    c->commit.builds_on = b->base_rev;
    return 0;
}

/* 1: the content has to be sent ahead. */
static int set_command(struct waiting *c, struct inode *i)
{
    const struct condition *condition = condition_of(c->m, i);
    struct buffer *b = i->buffer;
    struct file_op *f = &c->cmd.file;
    bool in_parts = false;
    struct name_place p;
    struct slice value;
    int rc;

    name_place_init(&p);
    c->fence = buffer_fence_lease(b);
    rc = view_place(c->m, i, &p);
    if (rc == 0)
        rc = arena_copy(&c->arena, bytes_slice(&p.key), &f->path);
    if (rc == 0 && p.kind == NAME_NODE && condition == NULL && is_append(i))
        c->cmd.kind = COMMAND_FILE_APPEND;
    else if (rc == 0 && (p.kind != NAME_NODE || condition != NULL || !(in_parts = is_in_parts(c->m, i))))
        rc = fill_buffer(c->m, i);
    if (rc < 0)
        goto done;
    if (p.kind != NAME_NODE) {
        struct op_put put = {.key = f->path, .ignore_lease = !i->fresh};

        rc = arena_copy(&c->arena, buffer_content(b), &put.value);
        c->cmd.kind = COMMAND_PUT;
        c->cmd.put = put;
        goto done;
    }
    f->ino = i->fresh ? 0 : i->ino;
    if (c->cmd.kind == COMMAND_FILE_APPEND) {
        value = buffer_tail(b);
        if (value.len > FILE_MAX_BYTES)
            value.len = FILE_MAX_BYTES; /* has_more() */
        c->commit.tail_bytes = value.len;
    } else {
        c->cmd.kind = COMMAND_FILE_WRITE;
        value = buffer_content(b);
        f->attrs = b->attrs;
        f->attrs.mode = S_IFREG | (b->attrs.mode & 07777);
        if (condition != NULL) {
            f->flags |= FILE_EXPECT_REV;
            f->expect_rev = condition->revision;
            c->commit.condition = condition->number;
        } else if (!i->fresh && !in_parts) {
            expect(c, b->ahead.lease != 0 ? b->ahead.base_rev : buffer_builds_on(b));
        }
        if (i->fresh) {
            f->flags |= FILE_CREATE | FILE_EXCLUSIVE; /* of what somebody else has made meanwhile: adopted() */
            f->attrs.has |= ATTR_INO;
            f->attrs.ino = i->ino;
            b->creating = true;
            rc = acl_into_command(c, b);
        }
    }
    if (rc < 0)
        goto done;
    if (in_parts)
        rc = set_parts(c, b);
    else if (b->ahead.lease != 0)
        rc = ahead_refer(c, b, f);
    else if (c->cmd.kind == COMMAND_FILE_WRITE && ahead_is_needed(value.len))
        rc = 1;
    else
        rc = arena_copy(&c->arena, value, &f->value);
done:
    name_place_fini(&p);
    return rc;
}

/* The content is there: what is committed with it, and under which name, is as it is now. */
static void sent_ahead(struct waiting *c, int error)
{
    c->then = commit_done;
    if (error == 0)
        error = errno_of(set_command(c, c->node));
    if (error != 0)
        commit_done(c, error);
    else
        wait_propose(c);
}

/* What was sent before is not sent again until it is known what became of it. */
static void settle(struct waiting *c, const struct doubt *d)
{
    c->then = settled;
    c->settles = d->number;
    c->cmd = d->cmd;
    c->changes = d->changes;
    c->commit.condition = d->condition;
    wait_propose(c);
}

/* Only when none is under way and there is something. behind: the number of the wait that stood for it; 0: somebody waits. */
static void launch(struct mount *m, struct inode *i, uint64_t behind)
{
    struct waiting *c = wait_new(m, NULL, commit_done);
    int rc;

    if (c == NULL) {
        inode_hold(i);
        failed(m, i, ENOMEM, &(struct waiting){.behind = behind != 0, .number = behind});
        commit_ended(m, i, ENOMEM);
        inode_release(&m->inodes, i);
        return;
    }
    if (behind != 0) {
        c->behind = true;
        c->number = behind;
        c->deadline_ms = c->started_ms + BUSY_MAX_MS;
    }
    c->node = i;
    inode_hold(i);
    i->committing = true;
    i->buffer->dirty_since_ms = monotonic_ms();
    if (i->buffer->doubt.number.sequence != 0) {
        settle(c, &i->buffer->doubt);
        return;
    }
    c->changes = i->buffer->changes;
    rc = set_command(c, i);
    buffer_sending(i->buffer, c->cmd.kind == COMMAND_FILE_APPEND ? i->buffer->base_bytes + c->commit.tail_bytes
                                                                 : i->buffer->size);
    if (rc < 0) {
        commit_done(c, errno_of(rc));
        return;
    }
    if (rc == 1)
        ahead_send(c, sent_ahead);
    else
        wait_propose(c);
}

/* The file has another name than the command, or has only its other ones left. */
static bool has_moved(const struct waiting *c)
{
    struct name_place p;
    bool moved;

    if (c->node->parent == NULL)
        return heir_of(c->m, c->node) != c->node;
    name_place_init(&p);
    moved = view_place(c->m, c->node, &p) == 0 && p.kind == NAME_NODE &&
            !slice_equal(bytes_slice(&p.key), c->cmd.file.path);
    name_place_fini(&p);
    return moved;
}

/* The name that a new file was to get was taken. If it is free again, the file stays new. */
static void adopt(struct mount *m, struct inode *i)
{
    struct name_place p;
    struct view v;
    int rc;

    name_place_init(&p);
    rc = view_place(m, i, &p);
    if (rc == 0)
        rc = view_at(m, m->read, &p, &v);
    name_place_fini(&p);
    if (rc == 0 && v.seen.type != 0 && !nodes_adopt(m, i, &v)) {
        local_outdated(m, i);
        nodes_detach(m, i);
    }
}

/* A command has not created the new file. Another node may have made it while that command was under way. */
static void adopt_if_made(struct mount *m, struct inode *i)
{
    if (!i->fresh || i->buffer == NULL || i->buffer->creating)
        return;
    adopt(m, i);
    if (i->buffer != NULL && buffer_is_overtaken(i->buffer))
        commit_follow(m, i);
}

/* A new file was made elsewhere too. This mount has read so far now: it is that one, if all who have it open here may open that
 * one; and what was written is committed to it, unless it is nothing. */
static void adopted(struct waiting *c, int error)
{
    struct mount *m = c->m;
    struct inode *i = c->node;

    i->committing = false;
    c->abandoned = false; /* Only a barrier was cancelled. */
    if (error != 0)
        failed(m, i, error, c);
    else if (i->fresh)
        adopt(m, i);
    if (i->buffer != NULL && !i->fresh && i->buffer->untouched)
        commit_drop_buffer(i);
    else if (i->buffer != NULL && buffer_is_overtaken(i->buffer))
        commit_follow(m, i);
    if (error == 0 && c->behind)
        commit_launch_behind(m, i, c->number); /* It keeps its place among the files that were closed. */
    else if (error == 0 && !list_empty(&i->appending) && !inode_is_dead(&m->inodes, i))
        launch(m, i, 0); /* Appended lines do not wait for their timer a second time. */
    commit_ended(m, i, error);
    commit_rest(m, i);
    wait_free(c);
}

/* More was appended than one command takes. */
static bool has_more(const struct waiting *c, const struct buffer *b)
{
    return c->cmd.kind == COMMAND_FILE_APPEND && c->cmd.file.value.len == FILE_MAX_BYTES && b->size > b->base_bytes;
}

/* What was committed is not to be set once more: others may have changed it since. But a time that was given stays until there is
 * new content: without it the next commit would set its own. */
static void forget_attrs(struct attrs *a, const struct attrs *committed)
{
    if (((a->mode ^ committed->mode) & 07777) == 0)
        a->has &= ~(committed->has & ATTR_MODE);
    if (a->uid == committed->uid)
        a->has &= ~(committed->has & ATTR_UID);
    if (a->gid == committed->gid)
        a->has &= ~(committed->has & ATTR_GID);
    if (a->atime_ns == committed->atime_ns)
        a->has &= ~(committed->has & ATTR_ATIME);
}

static void ended(struct waiting *c, int error);

/* With what there is now, for the same who wait. */
static void relaunch(struct waiting *c)
{
    c->node->committing = false;
    launch(c->m, c->node, c->behind ? c->number : 0);
    wait_free(c);
}

/* What became of the commit before this one, whose answer did not come in time, is known now, or still is not. */
static void settled(struct waiting *c, int error)
{
    struct buffer *b = c->node->buffer;
    const bool is_committed = error == 0 && (c->row_seen || c->result_ino != 0);

    c->settles = (struct client_number){0};
    c->abandoned = false; /* The doubt remains, so nothing is sent twice. */
    if (b == NULL || (error != 0 && c->doubt.sequence != 0)) {
        ended(c, error);
        return;
    }
    fence_settled(c->m, b->doubt.number);
    b->doubt = (struct doubt){0};
    b->creating = false;
    buffer_sent(b, is_committed);
    /* The writer has gone, and its condition was replaced. The content must not be committed under that of a later writer. */
    if (!is_committed && c->node->n_writers == 0 && b->changes == c->changes && c->commit.condition != 0 &&
        condition_numbered(c->m, c->commit.condition) == NULL) {
        log_loss(c->m, c->node, ETIMEDOUT);
        discard(c->m, c->node, ETIMEDOUT);
        ended(c, ETIMEDOUT);
        return;
    }
    if (is_committed && (c->cmd.kind != COMMAND_FILE_APPEND || b->size == b->base_bytes))
        ended(c, 0);
    else
        relaunch(c);
}

/* This mount has read what another node committed before: what was written here goes there too. */
static void overtaken(struct waiting *c, int error)
{
    struct inode *i = c->node;
    struct buffer *b = i->buffer;
    const int64_t built_on = c->commit.builds_on;
    bool refused;

    c->cmd = *c->commit.refused;
    c->status = STATUS_STALE;
    if (error == 0 && b != NULL && !inode_is_dead(&c->m->inodes, i)) {
        error = errno_of(commit_follow(c->m, i));
        refused = b->base_rev == built_on; /* for another reason: parts may be for the file's length */
        b->never_parts = b->never_parts || refused;
        if (error == 0 && (!refused || (c->cmd.file.flags & FILE_PARTS) != 0)) {
            relaunch(c);
            return;
        }
    }
    ended(c, error != 0 ? error : ESTALE);
}

static void read_and_try_again(struct waiting *c, struct buffer *b)
{
    const uint64_t now_ms = client_now_ms();

    b->overtaken_ms = b->overtaken_ms != 0 ? b->overtaken_ms : now_ms;
    c->commit.refused = arena_alloc(&c->arena, sizeof(*c->commit.refused));
    if (c->commit.refused == NULL || now_ms >= b->overtaken_ms + c->m->opt.timeout_ms) {
        ended(c, ETIMEDOUT);
        return;
    }
    *c->commit.refused = c->cmd;
    c->then = overtaken;
    wait_newest(c);
}

static bool is_in_doubt(const struct waiting *c, int error)
{
    return error != 0 && c->doubt.sequence != 0 && (c->cmd.kind == COMMAND_FILE_WRITE || c->cmd.kind == COMMAND_FILE_APPEND);
}

void commit_doubt(const struct waiting *c)
{
    struct buffer *b = c->node->buffer;

    b->doubt = (struct doubt){.number = c->doubt, .changes = c->changes, .condition = c->commit.condition,
                              .cmd = {.kind = c->cmd.kind, .file = {.flags = c->cmd.file.flags, .attrs = c->cmd.file.attrs}}};
    b->creating = c->node->fresh;
}

/* The file has a name, though the command did not find it or its directory. That may have moved back since. */
static bool is_misplaced(struct waiting *c, struct buffer *b, int error)
{
    return c->cmd.kind != COMMAND_PUT && !inode_is_dead(&c->m->inodes, c->node) &&
           (error != ESTALE || c->commit.condition == 0) && misplaced_tries_again(c, error, &b->misplaced);
}

static void commit_done(struct waiting *c, int error)
{
    struct buffer *b = c->node->buffer;
    const bool is_lost = b != NULL && ahead_end(c, b);

    if (c->row_seen || c->took_revision)
        error = 0; /* The wait has ended early, but the command has taken effect and must not be sent again. */
    if (b != NULL && is_in_doubt(c, error)) {
        commit_doubt(c);
        ended(c, error);
        return;
    }
    if (b != NULL) {
        b->creating = false;
        buffer_sent(b, error == 0);
    }
    if (error == EEXIST && c->cmd.kind == COMMAND_FILE_WRITE && (c->cmd.file.flags & FILE_EXCLUSIVE) != 0) {
        c->then = adopted;
        wait_newest(c);
        return;
    }
    if (error == ENOENT && c->status == STATUS_LEASE_NOT_FOUND) /* its content has expired each time: the file is there */
        error = ETIMEDOUT;
    if (b != NULL && !inode_is_dead(&c->m->inodes, c->node) && (is_lost || (error == 0 && has_more(c, b)))) {
        relaunch(c);
        return;
    }
    if (error == ESTALE && b != NULL && c->commit.builds_on != 0 && !inode_is_dead(&c->m->inodes, c->node))
        read_and_try_again(c, b);
    else if (b != NULL && is_misplaced(c, b, error))
        relaunch(c);
    else
        ended(c, error);
}

/* If a compaction has taken the row of a new file, the mount has not seen what happened to its name afterwards. */
static void detach_if_replaced(struct mount *m, struct inode *i)
{
    struct view v;

    if (!inode_is_dead(&m->inodes, i) && view_name(m, i->parent, i->name, &v) == 0 && v.seen.node != i) {
        local_outdated(m, i);
        nodes_detach(m, i);
    }
}

static void succeeded(struct waiting *c)
{
    struct mount *m = c->m;
    struct inode *i = c->node;
    struct buffer *b = i->buffer;
    struct condition *condition = condition_numbered(m, c->commit.condition);
    const bool was_fresh = i->fresh;

    i->own_rev = c->revision;
    i->fresh = false;
    if (condition != NULL)
        condition_end(m, condition);
    refusal_clear(m, i);
    if (b != NULL && b->withheld) {
        b->withheld = false;
        local_outdated(m, i);
    }
    if (c->cmd.kind != COMMAND_PUT && c->result_ino != 0 && !inode_is_dead(&m->inodes, i))
        inode_renumber(&m->inodes, i, c->result_ino);
    if (was_fresh && c->cmd.kind != COMMAND_PUT && c->revision <= m->revision)
        detach_if_replaced(m, i);
    if (b != NULL && b->changes == c->changes) {
        commit_drop_buffer(i);
    } else if (b != NULL) { /* more was written meanwhile */
        b->misplaced = 0;
        b->committed = c->changes;
        forget_attrs(&b->attrs, &c->cmd.file.attrs);
        commit_follow(m, i);
    }
}

static void ended(struct waiting *c, int error)
{
    struct mount *m = c->m;
    struct inode *i = c->node;

    i->committing = false;
    if (error == ENOENT && (c->commit.condition != 0 || !i->fresh))
        error = ESTALE;
    if (error == 0) {
        succeeded(c);
    } else if ((error == ESTALE || error == ENOENT) && c->cmd.kind != COMMAND_PUT && has_moved(c)) {
        error = 0; /* renamed or removed before this arrived: what is left is committed under its new name, or its other one */
    } else if (c->status == STATUS_FENCED) {
        discard_fenced(m, i);
        if (i->buffer != NULL && buffer_fence_lease(i->buffer) == 0)
            error = 0; /* What other processes have appended is committed next. */
    } else if (inode_is_dead(&m->inodes, i) && i->unlinked_here && c->commit.condition == 0) {
        error = 0; /* written to a file that has no name any more: gone with its last handle */
    } else {
        adopt_if_made(m, i);
        failed(m, i, error, c);
    }
    if (i->buffer != NULL && buffer_is_overtaken(i->buffer))
        commit_follow(m, i);
    if (!inode_is_dead(&m->inodes, i)) /* Otherwise the rest goes to another name, or the waiters must learn of its loss. */
        drop_if_over(m, i);
    commit_ended(m, i, error);
    commit_rest(m, heir_of(m, i));
    wait_free(c);
}

void commit_ended(struct mount *m, struct inode *i, int error)
{
    struct list round;

    adopt_if_made(m, i);
    discard_fenced(m, i);
    if (!is_undecided(i)) {
        if (i->told_early) /* Watchers have looked at the buffer, and have to look again. */
            local_outdated(m, i);
        i->contended = i->told_early = false;
    }
    list_take(&i->commit_waiters, &round);
    inode_hold(i);
    while (!list_empty(&round)) {
        struct waiting *w = LIST_ITEM(round.next, struct waiting, link);

        list_remove(&w->link);
        w->state = WAIT_IDLE;
        w->on_commit = false;
        w->again(w, error);
    }
    inode_release(&m->inodes, i);
}

/* A waiter's turn: what it wants may be done, or need another proposal. */
static void commit_again(struct waiting *w, int error)
{
    struct inode *i = heir_of(w->m, w->node);

    if (error == 0 && i->buffer != NULL && i->buffer->dirty && i->buffer->committed < w->changes) {
        commit_start(w, i);
        return;
    }
    w->then(w, error);
}

void commit_late(struct waiting *w)
{
    w->on_commit = false;
    if (w->again == commit_again)
        w->then(w, ETIMEDOUT);
    else
        wait_fail(w, ETIMEDOUT);
}

bool commit_busy(struct waiting *w, struct inode *i, wait_then again)
{
    if (!i->committing)
        return false;
    w->on_commit = true;
    w->again = again;
    wait_park(w, WAIT_OTHER, &i->commit_waiters);
    return true;
}

void commit_start(struct waiting *w, struct inode *i)
{
    const struct buffer *b = i->buffer;

    if (b == NULL || !b->dirty) {
        w->then(w, 0);
        return;
    }
    w->changes = b->changes;
    if (commit_busy(w, i, commit_again)) /* if the name has gone meanwhile, another one may go on with what is left */
        return;
    if (inode_is_dead(&w->m->inodes, i)) {
        w->then(w, fail_condition(condition_of(w->m, i)) || !i->unlinked_here ? ESTALE : 0);
        return;
    }
    w->on_commit = true;
    w->again = commit_again;
    wait_park(w, WAIT_OTHER, &i->commit_waiters);
    launch(w->m, i, 0);
}

void commit_quietly(struct mount *m, struct inode *i)
{
    drop_if_over(m, i);
    if (i->buffer != NULL && i->buffer->dirty && !i->committing && !inode_is_dead(&m->inodes, i) && !behind_close(m, i))
        launch(m, i, 0);
}

void commit_launch_behind(struct mount *m, struct inode *i, uint64_t number)
{
    if (i->buffer != NULL && i->buffer->dirty && inode_is_dead(&m->inodes, i) && !i->unlinked_here)
        refusal_add(m, i, ESTALE, REFUSAL_UNREPORTED, number);
    drop_if_over(m, i);
    if (i->buffer != NULL && i->buffer->dirty && !i->committing && !inode_is_dead(&m->inodes, i))
        launch(m, i, number);
}

void commit_rest(struct mount *m, struct inode *i)
{
    if (i->n_writers == 0)
        commit_quietly(m, i);
}

/* ---- what has been dirty for long ---- */

/* The name by which the file was written is gone, and no request has looked for its other names yet. */
static bool may_have_heir(const struct inode *i)
{
    return i->buffer != NULL && i->buffer->dirty && i->parent == NULL && !i->heirless && !i->committing;
}

static void find_heir(struct mount *m, struct inode *i)
{
    inode_hold(i);
    heir_of(m, i);
    inode_release(&m->inodes, i);
}

/* Each search can change the table, so the scan begins again after it. */
static void find_heirs(struct mount *m)
{
    for (size_t s = 0; s < m->inodes.size;) {
        struct inode *i = m->inodes.by_id[s];

        while (i != NULL && !may_have_heir(i))
            i = i->id_next;
        if (i != NULL)
            find_heir(m, i);
        s = i != NULL ? 0 : s + 1;
    }
}

bool commit_any(const struct mount *m)
{
    for (size_t s = 0; s < m->inodes.size; s++)
        for (const struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next)
            if (i->committing || may_have_heir(i) ||
                (i->buffer != NULL && i->buffer->dirty && !i->buffer->unwanted && !inode_is_dead(&m->inodes, i)))
                return true;
    return false;
}

/* From version 0.3 on an append costs what it adds, however long the file is. */
void commit_soon(struct mount *m, struct inode *i)
{
    struct store_meta meta;

    if (i->buffer->appended != 0 && list_empty(&i->appending) && store_read_meta(m->read, &meta) == 0 &&
        meta.cluster_version >= VERSION_0_3)
        list_push_back(&m->appending, &i->appending);
}

static void sweep_appended(struct mount *m, uint64_t now_ms)
{
    struct list round;

    list_take(&m->appending, &round);
    while (!list_empty(&round)) {
        struct inode *i = LIST_ITEM(round.next, struct inode, appending);

        list_remove(&i->appending);
        if (may_have_heir(i)) {
            find_heir(m, i); /* The heir takes its place in the list. */
            continue;
        }
        if (inode_is_dead(&m->inodes, i))
            continue;
        list_push_back(&m->appending, &i->appending);
        if (!i->committing && now_ms >= i->buffer->dirty_since_ms + APPENDED_MAX_MS)
            launch(m, i, 0);
    }
}

int commit_timeout_ms(const struct mount *m)
{
    const int closed_ms = behind_timeout_ms(m);

    return list_empty(&m->appending) || (closed_ms >= 0 && closed_ms < APPENDED_MAX_MS / 2) ? closed_ms : APPENDED_MAX_MS / 2;
}

void commit_sweep(struct mount *m)
{
    uint64_t now_ms = client_now_ms();

    sweep_appended(m, now_ms);
    behind_work(m);
    if (now_ms < m->next_sweep_ms && !m->stopping)
        return;
    m->next_sweep_ms = now_ms + SWEEP_MS;
    find_heirs(m);
    for (size_t s = 0; s < m->inodes.size; s++) {
        for (struct inode *i = m->inodes.by_id[s]; i != NULL; i = i->id_next) {
            const struct buffer *b = i->buffer;

            if (b != NULL && b->dirty && !b->unwanted && !i->committing && !inode_is_dead(&m->inodes, i) &&
                (m->stopping || now_ms > b->dirty_since_ms + DIRTY_MAX_MS))
                launch(m, i, 0);
        }
    }
}
