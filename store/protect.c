/* A put with a protection changes content, mode, owner and extended attributes in one revision, so that nobody ever sees the
 * content without them. All of this applies from cluster version 0.4 on. */
#include "store/protect.h"

#include <errno.h>

#include "base/acl.h"
#include "base/protection.h"
#include "store/dir_time.h"
#include "store/xattr.h"

static uint16_t check_xattrs(struct slice list, uint32_t type)
{
    struct reader r = reader_make(list);
    uint64_t bytes = 0, names_bytes = 0;
    struct slice name, value;

    while (protection_next_xattr(&r, &name, &value)) {
        const bool is_default = slice_equal(name, slice_from_str(ACL_DEFAULT));

        if (name.len > XATTR_NAME_MAX_BYTES)
            return STATUS_NAME_TOO_LONG;
        if (value.len > XATTR_VALUE_MAX_BYTES)
            return STATUS_ATTRIBUTE_TOO_LARGE;
        if ((is_default || slice_equal(name, slice_from_str(ACL_ACCESS))) &&
            (acl_check(value) < 0 || (is_default && type != S_IFDIR)))
            return STATUS_INVALID_REQUEST;
        bytes += XATTR_OVERHEAD_BYTES + name.len + value.len;
        names_bytes += name.len + 1;
    }
    return bytes > XATTR_NODE_MAX_BYTES || names_bytes > XATTR_NAMES_MAX_BYTES ? STATUS_ATTRIBUTES_FULL : STATUS_OK;
}

uint16_t protect_check(const struct apply *a, const struct op_put *op)
{
    const uint32_t type = op->mode & S_IFMT;
    struct protection p;

    if (op->protection.len == 0)
        return STATUS_OK;
    if (!snap_cluster_reached(a->snap, VERSION_0_4))
        return STATUS_NOT_CAPABLE;
    if (type == 0 || !protection_decode(op->protection, &p))
        return STATUS_INVALID_REQUEST;
    if (type == S_IFLNK && (p.replaces & PROTECT_MODE) != 0) /* only its mode says that a key is a link */
        return STATUS_INVALID_REQUEST;
    return check_xattrs(p.xattrs, type);
}

static void replace_attr(const struct protection *p, unsigned part, uint32_t value, struct attrs *attrs, uint32_t bit,
                         uint32_t *field)
{
    if ((p->replaces & part) == 0)
        return;
    attrs->has = (p->has & part) != 0 ? attrs->has | bit : attrs->has & ~bit;
    *field = (p->has & part) != 0 ? value : 0;
}

static void replace_attrs(const struct protection *p, uint32_t type, struct attrs *attrs)
{
    replace_attr(p, PROTECT_MODE, type | p->mode, attrs, ATTR_MODE, &attrs->mode);
    replace_attr(p, PROTECT_UID, p->uid, attrs, ATTR_UID, &attrs->uid);
    replace_attr(p, PROTECT_GID, p->gid, attrs, ATTR_GID, &attrs->gid);
}

static uint32_t type_of(const struct attrs *attrs)
{
    return (attrs->has & ATTR_MODE) != 0 && (attrs->mode & S_IFMT) != 0 ? attrs->mode & S_IFMT : S_IFREG;
}

int protect_put_key(struct apply *a, const struct op_put *op, const struct node *prev, struct change *change)
{
    struct node made = {.create = prev != NULL ? prev->create : a->next};
    struct protection p = {0};
    int rc = 0;

    if (op->protection.len != 0 && !protection_decode(op->protection, &p))
        return -EINVAL;
    replace_attrs(&p, op->mode & S_IFMT, &change->attrs);
    made.attrs = change->attrs;
    if ((p.replaces & PROTECT_XATTRS) == 0 && prev != NULL && view_ino(prev) != view_ino(&made) &&
        type_of(&prev->attrs) == type_of(&made.attrs) && snap_cluster_reached(a->snap, VERSION_0_4)) {
        p.replaces |= PROTECT_XATTRS;
        rc = xattr_get_all(a->snap, view_ino(prev), a->arena, &p.xattrs);
    }
    if (rc == 0)
        rc = apply_key_put(a, op->key, prev, change);
    return rc == 0 && (p.replaces & PROTECT_XATTRS) != 0 ? xattr_set_all(a, view_ino(&made), made.attrs.mode, p.xattrs) : rc;
}

int protect_put_dir(struct apply *a, const struct op_put *op)
{
    struct protection p;
    struct node dir = {.create = a->next};
    struct target t;
    int rc = protection_decode(op->protection, &p) ? view_load(a->snap, op->key, &t) : -EINVAL;

    if (rc == 0 && t.is_dir) {
        dir = t.dir;
        rc = dir_time_merge(a->snap, t.dir_ino, !t.has_dir, &dir);
    } else if (rc == 0 && t.has_key) {
        rc = apply_key_delete(a, op->key, &t.key, 0);
        dir.create = a->next;
    }
    if (rc < 0)
        return rc;
    if ((dir.attrs.has & ATTR_MTIME) == 0)
        dir.attrs.mtime_ns = t.has_dir ? dir.time_ns : a->cmd->time_ns;
    dir.attrs.mode = op->mode | ((dir.attrs.has & ATTR_MODE) != 0 ? dir.attrs.mode & 07000u : 0);
    dir.attrs.has |= ATTR_MODE | ATTR_MTIME;
    if (t.is_dir && !t.has_dir) { /* an implicit directory keeps its number */
        dir.attrs.has |= ATTR_INO;
        dir.attrs.ino = t.dir_ino;
    }
    replace_attrs(&p, S_IFDIR, &dir.attrs);
    rc = apply_dir_put(a, view_normal(op->key), t.has_dir ? &t.dir : NULL, &dir.attrs, t.is_dir ? 0 : EVENT_CREATED);
    if (rc < 0 || (p.replaces & PROTECT_XATTRS) == 0)
        return rc;
    return xattr_set_all(a, t.is_dir ? t.dir_ino : view_ino(&dir), dir.attrs.mode, p.xattrs);
}
