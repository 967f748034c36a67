#include "raft/integrity_message.h"

#include "raft/message_parts.h"

void peer_digest_encode(const struct peer_digest *m, struct bytes *out)
{
    part_begin(out);
    bytes_u64(out, m->applied.index);
    bytes_u64(out, m->applied.digest);
    bytes_u64(out, m->confirmed.index);
    bytes_u64(out, m->confirmed.digest);
}

int peer_digest_decode(struct slice in, struct peer_digest *ret_m)
{
    struct reader r = reader_make(in);
    struct peer_digest m;
    int rc = part_check_version(&r);

    if (rc < 0)
        return rc;
    m.applied.index = part_read_number(&r);
    m.applied.digest = reader_u64(&r);
    m.confirmed.index = part_read_number(&r);
    m.confirmed.digest = reader_u64(&r);
    rc = m.confirmed.index <= m.applied.index ? part_finish(&r) : -EBADMSG;
    if (rc == 0)
        *ret_m = m;
    return rc;
}

void peer_checkpoint_wanted_encode(const struct peer_checkpoint_wanted *m, struct bytes *out)
{
    part_begin(out);
    bytes_u64(out, m->request);
    bytes_u64(out, m->least_index);
}

int peer_checkpoint_wanted_decode(struct slice in, struct peer_checkpoint_wanted *ret_m)
{
    struct reader r = reader_make(in);
    struct peer_checkpoint_wanted m;
    int rc = part_check_version(&r);

    if (rc < 0)
        return rc;
    m.request = reader_u64(&r);
    m.least_index = part_read_number(&r);
    rc = part_finish(&r);
    if (rc == 0)
        *ret_m = m;
    return rc;
}

void peer_checkpoint_made_encode(const struct peer_checkpoint_made *m, struct bytes *out)
{
    part_begin(out);
    bytes_u64(out, m->request);
    bytes_u64(out, m->index);
    bytes_u64(out, m->bytes);
    bytes_u32(out, m->crc);
}

int peer_checkpoint_made_decode(struct slice in, struct peer_checkpoint_made *ret_m)
{
    struct reader r = reader_make(in);
    struct peer_checkpoint_made m;
    int rc = part_check_version(&r);

    if (rc < 0)
        return rc;
    m.request = reader_u64(&r);
    m.index = part_read_number(&r);
    m.bytes = part_read_number(&r);
    m.crc = reader_u32(&r);
    rc = part_finish(&r);
    if (rc == 0)
        *ret_m = m;
    return rc;
}
