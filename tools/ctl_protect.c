/* A rollback restores all that protects a file. A local source gives permissions, the sticky bit, the ACL of a new file, and with
 * --owners the owner; the rest of an existing file stays. Where something cannot be restored, the mode is narrowed instead. */
#include "tools/ctl_protect.h"

#include "base/acl.h"

#define OWNER_PARTS (PROTECT_UID | PROTECT_GID)

bool protect_acl(const struct tree_item *item, struct slice *ret_acl)
{
    return protection_find_xattr(item->xattrs, slice_from_str(ACL_ACCESS), ret_acl) && acl_check(*ret_acl) == 0;
}

/* The group and others get what both had, as far as `allowed` has it. */
static uint32_t narrow(uint32_t mode, unsigned allowed)
{
    const uint32_t common = mode & mode >> 3 & allowed & 7;

    return (mode & 0700) | common << 3 | common;
}

uint32_t protect_mode_without_acl(const struct tree *t, const struct tree_item *item)
{
    struct slice acl;
    unsigned least;

    if (item->type == S_IFLNK)
        return item->mode;
    if (item->xattrs_unknown)
        return t->had_acls ? narrow(item->mode, t->never_denied) : item->mode;
    if (!protect_acl(item, &acl))
        return item->mode;
    least = acl_least(acl) & item->mode >> 3;
    return item->mode & (0700 | least << 3 | least);
}

static bool same_uid(const struct tree_item *a, const struct tree_item *b)
{
    return ((a->has ^ b->has) & PROTECT_UID) == 0 && a->uid == b->uid;
}

static bool same_gid(const struct tree_item *a, const struct tree_item *b)
{
    return ((a->has ^ b->has) & PROTECT_GID) == 0 && a->gid == b->gid;
}

bool protect_is_wider(const struct tree_item *now, const struct tree_item *then)
{
    struct slice acl_now = {NULL, 0}, acl_then = {NULL, 0};
    const bool open_to_all = !protect_acl(then, &acl_then) && (then->mode & 055) == 055;

    protect_acl(now, &acl_now);
    return !open_to_all && ((now->mode & ~then->mode & 077) != 0 || !same_uid(now, then) || !same_gid(now, then) ||
                            (!then->xattrs_unknown && !slice_equal(acl_now, acl_then)));
}

/* What a file has after a put without a protection. */
static struct tree_item left_by_put(const struct tree *cluster, const struct tree_item *from, const struct tree_item *to,
                                    bool changed)
{
    struct tree_item left = {.type = to->type};

    if (from == NULL || (from->type == S_IFDIR) != (to->type == S_IFDIR))
        return left;
    left.has = from->has;
    left.uid = from->uid;
    left.gid = from->gid;
    if (from->type != to->type)
        return left;
    left.bits = from->bits;
    if (cluster->can_protect || !(from->linked || from->type == S_IFLNK) || (!changed && from->mode == to->mode))
        left.xattrs = from->xattrs;
    return left;
}

static struct tree_item wanted_by_rollback(const struct tree *source, const struct tree_item *left, const struct tree_item *to,
                                           bool touched)
{
    struct tree_item wanted = *to;

    if (to->xattrs_unknown) {
        wanted.xattrs = left->xattrs;
        wanted.mode = touched ? protect_mode_without_acl(source, to) : to->mode;
        wanted.has |= wanted.mode != to->mode ? PROTECT_MODE : 0;
    }
    return wanted;
}

static struct tree_item wanted_by_apply(const struct tree *cluster, const struct tree *source, const struct tree_item *from,
                                        const struct tree_item *left, const struct tree_item *to)
{
    const bool exists = from != NULL && from->type == to->type;
    struct tree_item wanted = *to;
    struct slice acl;

    if (!cluster->ctl->opts->owners) {
        wanted.has = (to->has & PROTECT_MODE) | (left->has & OWNER_PARTS);
        wanted.uid = left->uid;
        wanted.gid = left->gid;
        wanted.bits = left->bits | (to->type == S_IFDIR ? to->bits & S_ISVTX : 0);
    }
    if (exists)
        wanted.xattrs = from->xattrs;
    if (exists && !protect_acl(from, &acl))
        wanted.mode = protect_mode_without_acl(source, to);
    return wanted;
}

/* Below cluster version 0.4 a put can set only the permissions. */
static void plan_mode_alone(const struct tree *source, const struct tree_item *left, const struct tree_item *wanted, bool changed,
                            struct protect_plan *plan)
{
    plan->lost = plan->differs;
    plan->differs = false;
    plan->unsafe = changed && wanted->type == S_IFREG &&
                   (((left->has & PROTECT_UID) != 0 && !same_uid(left, wanted)) || (left->bits & ~wanted->bits & 06000) != 0);
    if (wanted->type == S_IFLNK)
        return;
    if (!slice_equal(left->xattrs, wanted->xattrs))
        plan->mode &= protect_mode_without_acl(source, wanted);
    if (!same_gid(left, wanted))
        plan->mode = narrow(plan->mode, 7);
    if ((wanted->bits & ~left->bits & S_ISVTX) != 0)
        plan->mode &= ~022u;
}

static int encode(const struct protection *p, struct arena *arena, struct slice *ret_encoded)
{
    struct bytes out;
    int rc;

    bytes_init(&out);
    protection_encode(p, &out);
    rc = bytes_status(&out) == 0 ? arena_copy(arena, bytes_slice(&out), ret_encoded) : -1;
    bytes_fini(&out);
    return rc < 0 ? ctl_fail("out of memory") : 0;
}

int protect_plan(const struct tree *cluster, const struct tree *source, const struct tree_item *from, const struct tree_item *to,
                 bool changed, struct arena *arena, struct protect_plan *ret_plan)
{
    const bool restores = source->dir == NULL, exists = from != NULL && from->type == to->type;
    const struct tree_item left = left_by_put(cluster, from, to, changed);
    const bool touched = changed || from->mode != to->mode || !same_uid(from, to) || !same_gid(from, to);
    const struct tree_item wanted = restores ? wanted_by_rollback(source, &left, to, touched)
                                             : wanted_by_apply(cluster, source, from, &left, to);
    struct protection p = {.mode = wanted.mode | wanted.bits, .uid = wanted.uid, .gid = wanted.gid};
    struct protect_plan *plan = ret_plan;

    p.replaces = (same_uid(&left, &wanted) ? 0 : PROTECT_UID) | (same_gid(&left, &wanted) ? 0 : PROTECT_GID) |
                 (left.bits == wanted.bits ? 0 : PROTECT_MODE) | (slice_equal(left.xattrs, wanted.xattrs) ? 0 : PROTECT_XATTRS);
    *plan = (struct protect_plan){.mode = wanted.mode, .differs = p.replaces != 0, .unknown = to->xattrs_unknown};
    if (!cluster->can_protect)
        plan_mode_alone(source, &left, &wanted, changed, plan);
    /* A key without a mode of its own has that of each mount's umask, which may be wider than the source's. */
    plan->stores_mode = to->type != S_IFREG || plan->differs || (from != NULL && !exists) ||
                        plan->mode != (exists ? from->mode : tree_default_mode(S_IFREG)) ||
                        ((to->has & PROTECT_MODE) != 0 && (!exists || restores));
    if (!cluster->can_protect)
        return 0;
    if (restores && (wanted.has & PROTECT_MODE) == 0 && (plan->stores_mode || (left.has & PROTECT_MODE) != 0)) {
        p.replaces |= PROTECT_MODE; /* it is removed */
        plan->stores_mode = true;
    }
    p.has = p.replaces & wanted.has;
    if ((p.replaces & PROTECT_XATTRS) != 0)
        p.xattrs = wanted.xattrs;
    return p.replaces != 0 ? encode(&p, arena, &plan->protection) : 0;
}
