/* protection.h - the mode, owner, group and extended attributes of a file, as a command carries them (docs/formats/commands.md).
 *
 * Process: any.
 * Thread:  pure functions.
 * Errors:  false for bytes that are malformed; without memory the buffer says so (bytes_status()).
 * Memory:  decoding borrows.
 * Units:   bytes. */
#ifndef BASE_PROTECTION_H
#define BASE_PROTECTION_H

#include "base/bytes.h"

enum protection_part { PROTECT_MODE = 1, PROTECT_UID = 2, PROTECT_GID = 4, PROTECT_XATTRS = 8 };

struct protection {
    unsigned replaces;   /* the parts that are replaced; the others stay as they are */
    unsigned has;        /* of mode, owner and group: a part that is replaced and not named here is removed */
    uint32_t mode;       /* 07777 */
    uint32_t uid, gid;
    struct slice xattrs; /* a list of attributes, ascending by name */
};

void protection_encode(const struct protection *p, struct bytes *out);
/* Checks the form. The limits of attributes are for the store to check. */
bool protection_decode(struct slice in, struct protection *ret_protection);

/* Appends an attribute to a list. */
void protection_add_xattr(struct bytes *list, struct slice name, struct slice value);
/* Reads the next attribute of a list. Returns false at its end. */
bool protection_next_xattr(struct reader *list, struct slice *ret_name, struct slice *ret_value);
bool protection_find_xattr(struct slice list, struct slice name, struct slice *ret_value);
/* Names without a dot belong to the store. They are in no list. */
bool protection_covers_xattr(struct slice name);

#endif
