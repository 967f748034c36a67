#include "tests/fssim/kernel.h"

#include <errno.h>

#include "tests/fssim/dcache.h"

struct fuse_session *kernel_mount(struct machine *machine)
{
    struct fuse_session *s = world_alloc(sizeof(*s));

    s->machine = machine;
    s->mount = machine->mount;
    list_init(&s->queued);
    list_init(&s->received);
    s->dcache = dcache_new(s);
    machine->session = s;
    return s;
}

/* ---- the side of the processes ---- */

static struct fuse_req *enqueue(struct fuse_session *s, const struct fuse_req *question)
{
    struct fuse_req *r = world_alloc(sizeof(*r));

    *r = *question;
    r->session = s;
    list_push_back(&s->queued, &r->link);
    task_wake(s->machine->front_end);
    met(MET_requests);
    return r;
}

void kernel_post(struct fuse_session *s, const struct fuse_req *r)
{
    if (!s->aborted)
        enqueue(s, r);
}

int kernel_call(struct fuse_session *s, struct fuse_req *question, uint64_t signal_us)
{
    struct fuse_req *r;

    if (s->aborted)
        return -ENOTCONN;
    r = enqueue(s, question);
    r->waiter = task_current();
    while (!r->replied && !s->aborted) {
        if (now_us() >= signal_us) {
            enqueue(s, &(struct fuse_req){.opcode = FUSE_INTERRUPT, .target = r});
            signal_us = NEVER;
        }
        task_wait_until(signal_us);
    }
    if (!r->replied)
        return -ENOTCONN;
    *question = *r;
    return r->result;
}

void kernel_abort(struct fuse_session *s)
{
    s->aborted = true;
    s->machine->session = NULL;
    LIST_FOREACH(it, &s->queued)
        task_wake(LIST_ITEM(it, struct fuse_req, link)->waiter);
    LIST_FOREACH(it, &s->received)
        task_wake(LIST_ITEM(it, struct fuse_req, link)->waiter);
}

bool kernel_has_request(const struct fuse_session *s)
{
    return !list_empty(&s->queued);
}

/* ---- libfuse: the session ---- */

int fuse_session_fd(struct fuse_session *s)
{
    return FD_FUSE;
}

int fuse_session_exited(struct fuse_session *s)
{
    return 0;
}

void fuse_session_unmount(struct fuse_session *s)
{
    kernel_abort(s);
}

void fuse_session_destroy(struct fuse_session *s)
{
}

int fuse_session_receive_buf(struct fuse_session *s, struct fuse_buf *buf)
{
    return kernel_has_request(s) ? 1 : -EAGAIN;
}

static void interrupt(struct fuse_req *r)
{
    r->interrupted = true;
    if (!r->replied && r->on_interrupt != NULL)
        r->on_interrupt(r, r->interrupt_arg);
}

static void dispatch(struct fuse_req *r)
{
    const struct fuse_lowlevel_ops *ops = ops_table();
    struct fuse_file_info fi = r->fi;
    struct stat attr = r->attr;

    switch (r->opcode) {
    case FUSE_LOOKUP: ops->lookup(r, r->id, r->name); break;
    case FUSE_FORGET: ops->forget(r, r->id, r->size); break;
    case FUSE_GETATTR: ops->getattr(r, r->id, r->has_fi ? &fi : NULL); break;
    case FUSE_SETATTR: ops->setattr(r, r->id, &attr, r->flags, r->has_fi ? &fi : NULL); break;
    case FUSE_MKDIR: ops->mkdir(r, r->id, r->name, 0777); break;
    case FUSE_UNLINK: ops->unlink(r, r->id, r->name); break;
    case FUSE_RMDIR: ops->rmdir(r, r->id, r->name); break;
    case FUSE_RENAME: ops->rename(r, r->id, r->name, r->id2, r->name2, (unsigned)r->flags); break;
    case FUSE_LINK: ops->link(r, r->id2, r->id, r->name); break;
    case FUSE_CREATE: ops->create(r, r->id, r->name, S_IFREG | 0666, &fi); break;
    case FUSE_OPEN: ops->open(r, r->id, &fi); break;
    case FUSE_READ: ops->read(r, r->id, r->size, r->offset, &fi); break;
    case FUSE_WRITE: ops->write(r, r->id, r->data, r->size, r->offset, &fi); break;
    case FUSE_FLUSH: ops->flush(r, r->id, &fi); break;
    case FUSE_FSYNC: ops->fsync(r, r->id, 0, &fi); break;
    case FUSE_FSYNCDIR: ops->fsyncdir(r, r->id, 0, &fi); break;
    case FUSE_RELEASE: ops->release(r, r->id, &fi); break;
    case FUSE_GETXATTR: ops->getxattr(r, r->id, r->name, r->size); break;
    case FUSE_SETXATTR: ops->setxattr(r, r->id, r->name, r->data, r->size, 0); break;
    case FUSE_REMOVEXATTR: ops->removexattr(r, r->id, r->name); break;
    case FUSE_SETLK:
    case FUSE_SETLKW:
        if (r->flags != 0)
            ops->flock(r, r->id, &fi, r->flags);
        else
            ops->setlk(r, r->id, &fi, &r->lock, r->opcode == FUSE_SETLKW);
        break;
    case FUSE_INTERRUPT:
        list_remove(&r->link);
        interrupt(r->target);
        break;
    default:
        fail("the kernel has no opcode %d", r->opcode);
    }
}

void fuse_session_process_buf(struct fuse_session *s, const struct fuse_buf *buf)
{
    struct fuse_req *r = LIST_ITEM(s->queued.next, struct fuse_req, link);

    list_remove(&r->link);
    list_push_back(&s->received, &r->link);
    dispatch(r);
}

/* The simulated kernel keeps no attributes. */
int fuse_lowlevel_notify_inval_inode(struct fuse_session *s, fuse_ino_t id, off_t offset, off_t len)
{
    return 0;
}

/* ---- libfuse: requests ---- */

static struct fuse_req *unanswered(struct fuse_req *r)
{
    require(!r->replied, "machine %d uses a request (opcode %d) after its reply", r->session->machine->number, r->opcode);
    return r;
}

void *fuse_req_userdata(fuse_req_t r)
{
    return unanswered(r)->session->mount;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t r)
{
    return &unanswered(r)->ctx;
}

void fuse_req_interrupt_func(fuse_req_t r, fuse_interrupt_func_t func, void *arg)
{
    unanswered(r)->on_interrupt = func;
    r->interrupt_arg = arg;
    if (r->interrupted)
        interrupt(r);
}

static int reply(struct fuse_req *r, int result)
{
    unanswered(r)->replied = true;
    r->result = result;
    list_remove(&r->link);
    if (history_is_verbose())
        note("        fuse %d: process %d, opcode %d, inode %llu %s: %d, inode %llu", r->session->machine->number,
             (int)r->ctx.pid % 1000, r->opcode, (unsigned long long)r->id, r->name != NULL ? r->name : "", result,
             (unsigned long long)r->found);
    if (r->session->aborted)
        return -ENOENT;
    r->session->mount->n_answers += r->opcode != FUSE_FORGET;
    task_wake(r->waiter);
    return 0;
}

int fuse_reply_err(fuse_req_t r, int error)
{
    require(error >= 0, "the front end replies with the negative error %d", error);
    return reply(r, -error);
}

void fuse_reply_none(fuse_req_t r)
{
    reply(r, 0);
}

int fuse_reply_entry(fuse_req_t r, const struct fuse_entry_param *e)
{
    r->found = e->ino;
    r->attr = e->attr;
    return reply(r, 0);
}

int fuse_reply_create(fuse_req_t r, const struct fuse_entry_param *e, const struct fuse_file_info *fi)
{
    r->fi = *fi;
    return fuse_reply_entry(r, e);
}

int fuse_reply_open(fuse_req_t r, const struct fuse_file_info *fi)
{
    r->fi = *fi;
    return reply(r, 0);
}

int fuse_reply_attr(fuse_req_t r, const struct stat *attr, double timeout)
{
    r->attr = *attr;
    return reply(r, 0);
}

int fuse_reply_write(fuse_req_t r, size_t count)
{
    return reply(r, (int)count);
}

int fuse_reply_buf(fuse_req_t r, const char *bytes, size_t len)
{
    require(len <= r->size, "the front end replies with more bytes than were asked for");
    if (len != 0 && !r->session->aborted)
        memcpy(r->buffer, bytes, len);
    return reply(r, (int)len);
}
