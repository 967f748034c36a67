#include "fs/acl.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/acl.h"
#include "fs/tail.h"

bool acl_is_list(const char *name)
{
    return strcmp(name, ACL_ACCESS) == 0 || strcmp(name, ACL_DEFAULT) == 0;
}

static bool cluster_has_reached(const struct mount *m, uint32_t version)
{
    struct store_read *newest;
    struct store_meta meta;
    bool knows = store_read_meta(m->read, &meta) == 0 && meta.cluster_version >= version;

    if (knows || store_read_begin(m->store, &newest) < 0)
        return knows;
    knows = store_read_meta(newest, &meta) == 0 && meta.cluster_version >= version;
    store_read_end(newest);
    return knows;
}

bool acl_cluster_knows(const struct mount *m)
{
    return cluster_has_reached(m, VERSION_0_3);
}

/* The list with what the mode says; NULL without memory. */
static uint8_t *with_mode(struct arena *arena, struct slice list, uint32_t mode)
{
    uint8_t *copy = arena_alloc(arena, list.len);

    if (copy != NULL) {
        memcpy(copy, list.data, list.len);
        acl_take_mode(copy, list.len, mode);
    }
    return copy;
}

/* A node that has lost its name has lost its list too, and what the mode says of its group may be the mask's. */
static int list_of_dead(const struct mount *m, const struct inode *i, struct arena *arena, struct slice *ret_list)
{
    static const uint8_t mode_alone[] = {2, 0, 0, 0, /* owner, group, others */
                                         1, 0, 0, 0, 255, 255, 255, 255, 4,   0,   0,   0,
                                         255, 255, 255, 255, 32, 0, 0, 0, 255, 255, 255, 255};
    const uint8_t *bytes;
    struct stat st;
    mode_t mode;
    int rc = view_stat(m, i, &st);

    if (rc < 0)
        return rc;
    mode = st.st_mode;
    acl_old_mode(m, &st);
    if (st.st_mode == mode)
        return -ENODATA;
    bytes = with_mode(arena, slice_make(mode_alone, sizeof(mode_alone)), st.st_mode);
    *ret_list = slice_make(bytes, sizeof(mode_alone));
    return bytes != NULL ? 0 : -ENOMEM;
}

int acl_get(const struct mount *m, const struct inode *i, const char *name, struct arena *arena, struct slice *ret_list)
{
    const bool is_access = strcmp(name, ACL_ACCESS) == 0;
    struct slice list;
    const uint8_t *bytes;
    struct stat st;
    int rc;

    if (i->fresh) {
        list = is_access && i->buffer != NULL ? i->buffer->acl : slice_make(NULL, 0);
        rc = list.len != 0 ? 0 : -ENODATA;
    } else {
        rc = store_xattr_get_ino(m->read, i->ino, slice_from_str(name), arena, &list);
    }
    if (rc == 0 && acl_check(list) < 0)
        rc = -EUCLEAN;
    if (rc == -ENODATA && is_access && inode_is_dead(&m->inodes, i))
        return list_of_dead(m, i, arena, ret_list);
    if (rc == 0)
        rc = view_stat(m, i, &st);
    if (rc < 0)
        return rc;
    bytes = is_access ? with_mode(arena, list, st.st_mode) : list.data;
    *ret_list = slice_make(bytes, list.len);
    return bytes != NULL ? 0 : -ENOMEM;
}

int acl_inherit(const struct mount *m, const struct inode *dir, struct buffer *b)
{
    struct slice list;
    struct arena arena;
    int rc;

    arena_init(&arena);
    rc = acl_get(m, dir, ACL_DEFAULT, &arena, &list);
    if (rc == 0 && !acl_is_mode(list)) {
        uint8_t *copy = malloc(list.len);

        if (copy != NULL)
            b->acl = slice_make(memcpy(copy, list.data, list.len), list.len);
        rc = copy != NULL ? 0 : -ENOMEM;
    }
    arena_fini(&arena);
    return rc == -ENODATA ? 0 : rc;
}

int acl_into_command(struct waiting *w, const struct buffer *b)
{
    if (!cluster_has_reached(w->m, VERSION_0_4))
        return 0;
    return arena_copy(&w->arena, b->acl.len != 0 ? b->acl : slice_from_str(ACL_NONE), &w->cmd.file.acl);
}

bool acl_will_have(const struct inode *i)
{
    return i->fresh && i->buffer != NULL && i->buffer->acl.len != 0;
}

int acl_check_new(const struct mount *m, const struct inode *i, const char *name, struct slice list)
{
    if (!acl_cluster_knows(m) || i->type == S_IFLNK)
        return -EOPNOTSUPP;
    if (strcmp(name, ACL_DEFAULT) == 0 && i->type != S_IFDIR)
        return -EACCES;
    return list.len > ACL_MAX_BYTES ? -E2BIG : acl_check(list);
}

bool acl_waits_for_mode(const struct inode *i)
{
    return i->buffer != NULL && i->buffer->dirty && (i->buffer->attrs.has & ATTR_MODE) != 0;
}

bool acl_joins_content(const struct mount *m, struct inode *i, const char *name, struct slice list)
{
    struct buffer *b = i->buffer;
    struct arena arena;
    struct slice old;
    struct stat st;
    int rc;

    if (strcmp(name, ACL_ACCESS) != 0 || !acl_is_mode(list) || b == NULL || !b->dirty)
        return false;
    arena_init(&arena);
    rc = acl_get(m, i, name, &arena, &old);
    arena_fini(&arena);
    if (rc != -ENODATA || view_stat(m, i, &st) < 0 || (st.st_mode & S_ISGID) != 0)
        return false;
    b->attrs.has |= ATTR_MODE;
    b->attrs.mode = (st.st_mode & 07000) | acl_permissions(list);
    b->changes++;
    return true;
}

bool acl_ends_group_bit(const struct waiting *w, uint32_t *ret_mode)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(w->req);
    struct caller *c;
    struct stat st;
    bool ends;

    if (!w->m->init.default_permissions || !slice_equal(w->cmd.file.path2, slice_from_str(ACL_ACCESS)) ||
        view_stat(w->m, w->node, &st) < 0 || (st.st_mode & S_ISGID) == 0)
        return false;
    c = caller_new(ctx->uid, ctx->gid, ctx->pid);
    *ret_mode = st.st_mode & 07777 & ~(uint32_t)S_ISGID;
    ends = c == NULL || (!c->keeps_group_bit && !caller_has_group(c, st.st_gid));
    free(c);
    return ends;
}

void acl_old_mode(const struct mount *m, struct stat *st)
{
    struct slice least;
    struct arena arena;
    mode_t mode = st->st_mode;
    int rc;

    arena_init(&arena);
    rc = store_xattr_get_ino(m->read, 0, slice_from_str(ACL_NOTE), &arena, &least);
    if (rc != -ENODATA) {
        mode &= mode >> 3 & (rc == 0 && least.len == 1 ? least.data[0] : 0) & 0007;
        st->st_mode = (st->st_mode & ~(mode_t)0077) | mode << 3 | mode;
    }
    arena_fini(&arena);
}

mode_t acl_new_mode(const struct mount *m, fuse_req_t req, const struct inode *dir, mode_t mode)
{
    struct slice list;
    struct arena arena;
    mode_t taken = 0777 & fuse_req_ctx(req)->umask;

    if (S_ISLNK(mode))
        return mode;
    arena_init(&arena);
    if (acl_get(m, dir, ACL_DEFAULT, &arena, &list) == 0)
        taken = 0777 & ~acl_permissions(list);
    arena_fini(&arena);
    return mode & ~taken;
}

bool acl_may_open(const struct mount *m, const struct caller *c, const struct stat *st, int flags)
{
    const struct acl_subject subject = {c->uid, c->gid, c->groups, c->n_groups};
    struct store_read *newest = m->tail != NULL ? m->tail->new : m->read; /* what the attributes are of */
    struct slice list;
    struct arena arena;
    bool may = false;
    int rc;

    arena_init(&arena);
    rc = store_xattr_get_ino(newest, st->st_ino, slice_from_str(ACL_ACCESS), &arena, &list);
    if (rc == 0 && acl_check(list) == 0) {
        const uint8_t *bytes = with_mode(&arena, list, st->st_mode);

        may = c->overrides || (bytes != NULL && acl_allows(slice_make(bytes, list.len), st->st_uid, st->st_gid, &subject,
                                                           caller_wants(flags)));
    } else if (rc == -ENODATA) {
        may = caller_may_open(c, st, flags);
    }
    arena_fini(&arena);
    return may;
}
