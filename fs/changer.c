#include "fs/changer.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/caller.h"
#include "fs/mount.h"

#define MEMORY_MS 100 /* a thread that executes another program keeps the old name for so long */

static size_t place_of(pid_t thread)
{
    return (size_t)thread % CHANGERS;
}

/* NULL: not this thread, or not lately. */
static const struct changer *remembered(const struct mount *m, pid_t thread)
{
    const struct changer_memory *memory = &m->changers[place_of(thread)];

    return thread != 0 && memory->who.thread == thread && client_now_ms() < memory->until_ms ? &memory->who : NULL;
}

static void read_name(struct changer *c)
{
    char path[64], name[sizeof(c->program)];
    ssize_t n;
    int fd;

    snprintf(path, sizeof(path), "/proc/%d/comm", (int)c->thread);
    fd = c->thread > 0 ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return; /* it has ended: what was read before stands */
    n = read(fd, name, sizeof(name));
    close(fd);
    if (n > 1) {
        memcpy(c->program, name, (size_t)n - 1); /* without the newline */
        c->program[n - 1] = '\0';
    }
}

static void note_program(const struct mount *m, struct changer *c)
{
    const struct changer *known = remembered(m, c->thread);

    if (known != NULL)
        memcpy(c->program, known->program, sizeof(c->program));
    else
        read_name(c);
}

/* Kernels that can map users name them only where something is made. */
static uid_t uid_of(const struct mount *m, const struct fuse_ctx *ctx)
{
    const struct changer *known;

    if (ctx->uid != (uid_t)-1 || ctx->pid == 0)
        return ctx->uid;
    known = remembered(m, ctx->pid);
    return known != NULL ? known->uid : caller_uid(ctx->pid);
}

/* False: it is who was noted before. */
static bool note_user(const struct mount *m, struct changer *c, fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);

    if (c->noted && c->thread == ctx->pid && (ctx->uid == (uid_t)-1 || ctx->uid == c->uid))
        return false;
    *c = (struct changer){.noted = true, .uid = uid_of(m, ctx), .thread = ctx->pid};
    return true;
}

void changer_note(struct changer *c, fuse_req_t req)
{
    const struct mount *m = fuse_req_userdata(req);

    if (note_user(m, c, req) && m->opt.commit_at_fsync) /* he does not wait for the commit */
        note_program(m, c);
}

void changer_note_name(struct changer *c, fuse_req_t req)
{
    const struct mount *m = fuse_req_userdata(req);

    note_user(m, c, req);
    note_program(m, c);
}

/* Of a commit the one who wrote last, whoever closed the file. */
static struct changer changer_of(const struct waiting *w)
{
    struct changer c = {0};

    if (w->req != NULL)
        changer_note(&c, w->req);
    else if (w->node != NULL && w->node->buffer != NULL)
        c = w->node->buffer->by;
    return c;
}

static bool changes_keys(uint16_t kind)
{
    return kind == COMMAND_PUT || kind == COMMAND_FILE_TXN || (kind >= COMMAND_FILE_WRITE && kind <= COMMAND_FILE_REMOVEXATTR);
}

void changer_sign(struct waiting *w)
{
    const struct changer *known;
    struct changer c;
    struct via via;
    struct bytes b;

    w->cmd.via = slice_make(NULL, 0);
    if (!changes_keys(w->cmd.kind) || !report_is_understood(w->m))
        return;
    c = changer_of(w);
    known = remembered(w->m, c.thread);
    if (known != NULL) {
        memcpy(c.program, known->program, sizeof(c.program));
    } else {
        read_name(&c);
        w->m->changers[place_of(c.thread)] = (struct changer_memory){c, client_now_ms() + MEMORY_MS};
    }
    via = (struct via){
        .way = VIA_MOUNT,
        .has_uid = c.noted && c.uid != (uid_t)-1,
        .uid = c.uid,
        .program = slice_from_str(c.program),
        .user = w->cmd.user,
    };
    bytes_init(&b);
    via_encode(&via, &b);
    if (bytes_status(&b) < 0 || arena_copy(&w->arena, bytes_slice(&b), &w->cmd.via) < 0)
        w->cmd.via = slice_make(NULL, 0);
    bytes_fini(&b);
}
