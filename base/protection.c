#include "base/protection.h"

#define PARTS_WITH_VALUE (PROTECT_MODE | PROTECT_UID | PROTECT_GID)

void protection_encode(const struct protection *p, struct bytes *out)
{
    bytes_u8(out, (uint8_t)p->replaces);
    bytes_u8(out, (uint8_t)p->has);
    bytes_u16(out, (uint16_t)p->mode);
    bytes_u32(out, p->uid);
    bytes_u32(out, p->gid);
    bytes_append(out, p->xattrs);
}

static bool is_list(struct slice list)
{
    struct reader r = reader_make(list);
    struct slice last = slice_from_str(""), name, value;

    while (protection_next_xattr(&r, &name, &value)) {
        if (!protection_covers_xattr(name) || memchr(name.data, 0, name.len) != NULL || slice_cmp(last, name) >= 0)
            return false;
        last = name;
    }
    return reader_status(&r) == 0;
}

bool protection_decode(struct slice in, struct protection *ret_protection)
{
    struct reader r = reader_make(in);
    struct protection p;

    p.replaces = reader_u8(&r);
    p.has = reader_u8(&r);
    p.mode = reader_u16(&r);
    p.uid = reader_u32(&r);
    p.gid = reader_u32(&r);
    p.xattrs = reader_raw(&r, reader_left(&r));
    if (reader_status(&r) < 0 || (p.replaces & ~(unsigned)(PARTS_WITH_VALUE | PROTECT_XATTRS)) != 0 ||
        (p.has & ~(p.replaces & PARTS_WITH_VALUE)) != 0 || p.mode > 07777 || p.uid == UINT32_MAX || p.gid == UINT32_MAX)
        return false;
    if ((p.replaces & PROTECT_XATTRS) != 0 ? !is_list(p.xattrs) : p.xattrs.len != 0)
        return false;
    *ret_protection = p;
    return true;
}

void protection_add_xattr(struct bytes *list, struct slice name, struct slice value)
{
    bytes_varint_slice(list, name);
    bytes_varint_slice(list, value);
}

bool protection_next_xattr(struct reader *list, struct slice *ret_name, struct slice *ret_value)
{
    if (reader_at_end(list))
        return false;
    *ret_name = reader_varint_slice(list);
    *ret_value = reader_varint_slice(list);
    return reader_status(list) == 0;
}

bool protection_find_xattr(struct slice list, struct slice name, struct slice *ret_value)
{
    struct reader r = reader_make(list);
    struct slice found, value;

    while (protection_next_xattr(&r, &found, &value)) {
        if (slice_equal(found, name)) {
            *ret_value = value;
            return true;
        }
    }
    return false;
}

bool protection_covers_xattr(struct slice name)
{
    return name.len != 0 && memchr(name.data, '.', name.len) != NULL;
}
