/* Extended attributes: user.*, trusted.* and security.* are the file's own, kept in the cluster, and so are its
 * access lists (acl.c); user.quorumfs.* say what the cluster knows of the file. Those are not listed, so that cp -a
 * and rsync -X do not try to copy them. The kernel checks who may do what with which kind. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/xattr.h>

#include "base/acl.h"
#include "fs/acl.h"
#include "fs/caller.h"
#include "fs/condition.h"
#include "fs/misplaced.h"
#include "fs/mount.h"
#include "fs/walk.h"

#define OWN_PREFIX "user.quorumfs."
#define EXPECT "expect_revision"
#define CAPABILITY "security.capability"

/* NULL: none of ours. */
static const char *own_name(const char *name)
{
    size_t len = strlen(OWN_PREFIX);

    return strncmp(name, OWN_PREFIX, len) == 0 ? name + len : NULL;
}

static bool is_of(const char *name, const char *kind)
{
    size_t len = strlen(kind);

    return strncmp(name, kind, len) == 0 && name[len] != 0;
}

static bool is_kept(const char *name)
{
    return is_of(name, "user.") || is_of(name, "trusted.") || is_of(name, "security.");
}

/* Mounts of 0.2 would list those of the system, and refuse to show them. */
static bool may_be_set(const struct mount *m, const char *name)
{
    return is_of(name, "user.") || (is_kept(name) && acl_cluster_knows(m));
}

/* ---- reading ---- */

static void reply_value(fuse_req_t req, struct slice value, size_t size)
{
    if (size == 0)
        fuse_reply_xattr(req, value.len);
    else if (size < value.len)
        fuse_reply_err(req, ERANGE);
    else
        fuse_reply_buf(req, (const char *)value.data, value.len);
}

static int own_value(const struct mount *m, const struct inode *i, const struct name_place *p, const char *name, char *text,
                     size_t size)
{
    bool key_alone = p->kind == NAME_VALUE || p->kind == NAME_SLASH;
    struct node_stat st;
    int64_t number = 0;
    int rc;

    if (strcmp(name, EXPECT) == 0 && condition_of(m, i) != NULL)
        number = condition_of(m, i)->revision;
    else if (strcmp(name, "lock_token") == 0)
        number = (int64_t)i->lock_token;
    if (number == 0) {
        if (p->kind != NAME_NODE && !key_alone)
            return -ENODATA;
        rc = (key_alone ? store_stat_key : store_stat)(m->read, bytes_slice(&p->key), &st);
        if (rc < 0 || st.type == NODE_NONE)
            return rc < 0 ? rc : -ENODATA;
        if (strcmp(name, "revision") == 0)
            number = st.mod.main;
        else if (strcmp(name, "create_revision") == 0)
            number = st.create.main;
        else if (strcmp(name, "version") == 0)
            number = st.version;
        else if (strcmp(name, "lease") == 0 && st.lease != 0)
            return snprintf(text, size, "%" PRIx64, st.lease);
    }
    return number != 0 ? snprintf(text, size, "%" PRId64, number) : -ENODATA;
}

/* What the kernel asks for all the time, by the node's number: lists to check a permission, where only an error of
 * the machinery may stand in the way, and before Linux 6.6 security.capability at each write to a file opened with O_RDWR. */
static void reply_system(fuse_req_t req, struct mount *m, const struct inode *i, const char *name, size_t size)
{
    struct slice value;
    struct arena arena;
    int rc = i != NULL ? 0 : -ESTALE;

    arena_init(&arena);
    if (rc == 0 && acl_is_list(name))
        rc = acl_get(m, i, name, &arena, &value);
    else if (rc == 0)
        rc = rights_ask_node(m, i, AUTH_READ);
    if (rc == 0 && !acl_is_list(name))
        rc = store_xattr_get_ino(m->read, i->ino, slice_from_str(name), &arena, &value);
    if (rc == -ENODATA && strcmp(name, ACL_LABEL) == 0 &&
        store_xattr_get_ino(m->read, 0, slice_from_str(ACL_LABEL_NOTE), &arena, &value) == -ENODATA)
        rc = -EOPNOTSUPP; /* so that ls asks once, and not for each file */
    if (rc < 0)
        fuse_reply_err(req, errno_of(rc));
    else
        reply_value(req, value, size);
    arena_fini(&arena);
}

void ops_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);
    const char *own = own_name(name);
    struct slice value = {NULL, 0};
    struct name_place p;
    struct arena arena;
    char text[32];
    int rc = -EOPNOTSUPP;

    if (!is_of(name, "user.")) {
        if (is_kept(name) || acl_is_list(name))
            reply_system(req, m, i, name, size);
        else
            fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    arena_init(&arena);
    name_place_init(&p);
    rc = i != NULL ? view_place(m, i, &p) : -ESTALE;
    if (rc == 0)
        rc = rights_ask_node(m, i, AUTH_READ);
    if (rc == 0 && own != NULL) {
        rc = own_value(m, i, &p, own, text, sizeof(text));
        value = slice_make(text, rc > 0 ? (size_t)rc : 0);
    } else if (rc == 0) {
        rc = p.kind == NAME_NODE && !i->fresh
                 ? store_xattr_get(m->read, bytes_slice(&p.key), slice_from_str(name), &arena, &value)
                 : -ENODATA;
    }
    if (rc < 0)
        fuse_reply_err(req, rc == -ENOENT ? ENODATA : errno_of(rc));
    else
        reply_value(req, value, size);
    name_place_fini(&p);
    arena_fini(&arena);
}

struct listing {
    fuse_req_t req;
    bool asked, administers; /* the caller, who is looked up once, and only if it matters */
    struct bytes names;
};

static bool shows_trusted(struct listing *l)
{
    const struct fuse_ctx *by = fuse_req_ctx(l->req);

    if (!l->asked) {
        struct caller *c = caller_new(by->uid, by->gid, by->pid);

        l->administers = c != NULL && c->administers;
        free(c);
    }
    l->asked = true;
    return l->administers;
}

static int add_name(void *ctx, struct slice name, uint64_t value_len)
{
    struct listing *l = ctx;

    if (memchr(name.data, '.', name.len) == NULL) /* the store's own */
        return 0;
    if (slice_has_prefix(name, slice_from_str("trusted.")) && !shows_trusted(l))
        return 0;
    bytes_append(&l->names, name);
    bytes_u8(&l->names, 0);
    return bytes_status(&l->names);
}

void ops_listxattr(fuse_req_t req, fuse_ino_t id, size_t size)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);
    struct name_place p;
    struct listing l = {.req = req};
    int rc;

    bytes_init(&l.names);
    name_place_init(&p);
    rc = i != NULL ? view_place(m, i, &p) : -ESTALE;
    if (rc == 0)
        rc = rights_ask_node(m, i, AUTH_READ);
    if (rc == 0 && p.kind == NAME_NODE && !i->fresh)
        rc = store_xattr_list_ino(m->read, i->ino, add_name, &l);
    else if (rc == 0 && acl_will_have(i))
        rc = add_name(&l, slice_from_str(ACL_ACCESS), 0);
    if (rc < 0 && rc != -ENOENT)
        fuse_reply_err(req, errno_of(rc));
    else
        reply_value(req, bytes_slice(&l.names), size);
    name_place_fini(&p);
    bytes_fini(&l.names);
}

/* ---- writing ---- */

static void change_go(struct waiting *w, int error);

static void done(struct waiting *w, int error)
{
    if (walk_explains(w, error))
        return;
    if (misplaced_follows(w, error)) {
        change_go(w, 0);
        return;
    }
    if (w->xattr.written != 0 && (error == 0 || error == ENODATA || (error == ESTALE && inode_is_dead(&w->m->inodes, w->node))))
        fuse_reply_write(w->req, w->xattr.written);
    else
        fuse_reply_err(w->req, error);
    wait_free(w);
}

/* To take a list from a file that has none is no error, as on a local disk. */
static void list_done(struct waiting *w, int error)
{
    done(w, error == ENODATA && w->xattr.removes ? 0 : error);
}

/* A file that nobody else knows of yet becomes one that has attributes: it is committed first. */
static void change_go(struct waiting *w, int error)
{
    const bool is_list = slice_has_prefix(w->cmd.file.path2, slice_from_str("system."));
    struct inode *i = w->node;
    struct name_place p;
    uint32_t mode;
    int rc = -error;

    if (rc == 0 && walk_holds_up(w, i, change_go))
        return;
    if (rc == 0 && (i->fresh || (is_list && acl_waits_for_mode(i)))) {
        w->then = change_go;
        commit_start(w, i);
        return;
    }
    name_place_init(&p);
    if (rc == 0)
        rc = view_place(w->m, i, &p);
    if (rc == 0 && p.kind != NAME_NODE)
        rc = -EOPNOTSUPP;
    if (rc == 0)
        rc = arena_copy(&w->arena, bytes_slice(&p.key), &w->cmd.file.path);
    name_place_fini(&p);
    if (rc < 0) {
        done(w, errno_of(rc));
        return;
    }
    w->cmd.kind = w->xattr.removes ? COMMAND_FILE_REMOVEXATTR : COMMAND_FILE_SETXATTR;
    w->cmd.file.ino = i->implicit ? 0 : i->ino;
    w->cmd.file.attrs = (struct attrs){0};
    w->then = is_list ? list_done : done;
    if (is_list && !w->xattr.removes && acl_ends_group_bit(w, &mode)) {
        w->cmd.kind = COMMAND_FILE_SETATTR;
        w->cmd.file.attrs = (struct attrs){.has = ATTR_MODE, .mode = mode};
        w->then = change_go;
    }
    wait_propose(w);
}

/* written: by the write that it is part of. */
static void change(fuse_req_t req, struct inode *i, const char *name, const struct slice *value, uint32_t flags, size_t written)
{
    struct mount *m = fuse_req_userdata(req);
    struct waiting *w;
    int rc;

    if (commit_possible(m) != 0) {
        fuse_reply_err(req, EROFS);
        return;
    }
    w = wait_new(m, req, done);
    if (w == NULL) {
        fuse_reply_err(req, ENOMEM);
        return;
    }
    w->node = i;
    inode_hold(i);
    if (ops_is_by_path(i))
        walk_end(w, false);
    w->xattr.removes = value == NULL;
    w->xattr.written = written;
    w->cmd.file.flags = flags;
    rc = arena_copy(&w->arena, slice_from_str(name), &w->cmd.file.path2);
    if (rc == 0 && value != NULL)
        rc = arena_copy(&w->arena, *value, &w->cmd.file.value);
    if (rc < 0)
        wait_fail(w, ENOMEM);
    else
        change_go(w, 0);
}

/* What the next commit of the file's content is to find. */
static int expect(struct mount *m, struct inode *i, const char *value, size_t size)
{
    int64_t revision = 0;

    if (value != NULL && virtual_number(slice_make(value, size), &revision) < 0)
        return -EINVAL;
    if (value == NULL && condition_of(m, i) == NULL)
        return -ENODATA;
    return i->type == S_IFREG ? condition_set(m, i, revision) : -EOPNOTSUPP;
}

/* value: of an access list that is to be set. */
static bool refuse(fuse_req_t req, const struct inode *i, const char *name, const struct slice *value)
{
    const struct mount *m = fuse_req_userdata(req);
    const char *own = own_name(name);
    int error = 0;

    if (i == NULL)
        error = ESTALE;
    else if (acl_is_list(name))
        error = value != NULL ? errno_of(acl_check_new(m, i, name, *value)) : 0;
    else if (!may_be_set(m, name))
        error = EOPNOTSUPP;
    else if (own != NULL && strcmp(own, EXPECT) != 0)
        error = EPERM;
    if (error != 0)
        fuse_reply_err(req, error);
    return error != 0;
}

void ops_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);
    uint32_t file_flags = (flags & XATTR_CREATE ? FILE_CREATE : 0) | (flags & XATTR_REPLACE ? FILE_REPLACE : 0);

    if (refuse(req, i, name, &(struct slice){(const uint8_t *)value, size}))
        return;
    if (acl_joins_content(m, i, name, slice_make(value, size)))
        fuse_reply_err(req, 0);
    else if (own_name(name) != NULL)
        fuse_reply_err(req, errno_of(expect(m, i, value, size)));
    else
        change(req, i, name, &(struct slice){(const uint8_t *)value, size}, file_flags, 0);
}

void ops_removexattr(fuse_req_t req, fuse_ino_t id, const char *name)
{
    struct mount *m = fuse_req_userdata(req);
    struct inode *i = ops_meant(m, req, id);

    if (refuse(req, i, name, NULL))
        return;
    if (own_name(name) != NULL)
        fuse_reply_err(req, errno_of(expect(m, i, NULL, 0)));
    else
        change(req, i, name, NULL, 0, 0);
}

void xattr_reply_write(fuse_req_t req, struct inode *i, size_t size)
{
    struct mount *m = fuse_req_userdata(req);
    struct slice value;
    struct arena arena;
    bool has;

    arena_init(&arena);
    has = !i->fresh && !inode_is_dead(&m->inodes, i) &&
          store_xattr_get_ino(m->read, i->ino, slice_from_str(CAPABILITY), &arena, &value) == 0;
    arena_fini(&arena);
    if (has)
        change(req, i, CAPABILITY, NULL, 0, size);
    else
        fuse_reply_write(req, size);
}
