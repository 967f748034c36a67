#include "tools/ctl_stage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/bytes.h"

#define COMMAND_BYTES (1024u * 1024) /* of content: other clients wait for a command that is being written */
#define COMMAND_OPS 1000
#define LEASE_TTL_S 30
#define PROLONG_MS 5000
#define LEASE_BYTES 8
#define NAME_BYTES 4

void staging_init(struct staging *s, struct ctl *c)
{
    *s = (struct staging){.ctl = c};
    arena_init(&s->arena);
}

/* ---- the lease that keeps it ---- */

static int grant(struct staging *s)
{
    struct command cmd = {.kind = COMMAND_LEASE_GRANT, .lease = {.ttl_s = LEASE_TTL_S, .owned = true}};
    struct result res;
    uint64_t number;

    if (getrandom(&number, sizeof(number), 0) != sizeof(number))
        return ctl_fail("cannot get random numbers: %s", strerror(errno));
    cmd.lease.id = (int64_t)(number >> 1 | 1);
    if (ctl_propose(s->ctl, &cmd, &s->arena, &res) < 0)
        return -1;
    s->lease = cmd.lease.id;
    s->kept_ms = client_now_ms();
    return 0;
}

/* If it fails the next command says so. */
static void on_prolonged(void *arg, uint16_t status, int64_t ttl_s)
{
}

static int prolong(struct staging *s)
{
    if (client_now_ms() - s->kept_ms < PROLONG_MS)
        return 0;
    s->kept_ms = client_now_ms();
    if (client_keepalive(s->ctl->client, s->lease, ctl_deadline(s->ctl), on_prolonged, NULL) < 0)
        return ctl_fail("out of memory");
    return 0;
}

/* ---- sending ---- */

int staging_fail(uint16_t status)
{
    if (status != STATUS_LEASE_NOT_FOUND)
        return ctl_fail_status(status);
    return ctl_fail("nothing was changed: the cluster or quorumctl stopped for more than %d s, and the uploaded content has "
                    "expired. Run the command again", LEASE_TTL_S);
}

/* The next line, which is longer, takes its place. */
static void show(const struct staging *s)
{
    if (isatty(STDERR_FILENO) == 1)
        fprintf(stderr, "%" PRIu64 " of %" PRIu64 " MiB\r", s->done >> 20, s->all >> 20);
}

int staging_flush(struct staging *s)
{
    struct command cmd = {.kind = COMMAND_FILE_TXN, .txn = {.success = s->ops, .n_success = s->n_ops}};
    struct result res;
    uint16_t status;

    if (s->n_ops == 0)
        return 0;
    if (prolong(s) < 0)
        return -1;
    if (ctl_propose_status(s->ctl, &cmd, &s->arena, &res, &status) < 0)
        return -1;
    if (status != STATUS_OK)
        return staging_fail(status);
    s->done += s->bytes;
    s->n_ops = 0;
    s->bytes = 0;
    show(s);
    return 0;
}

int staging_add(struct staging *s, struct tree *t, const struct tree_item *item, struct arena *arena,
                struct slice *ret_reference)
{
    uint8_t *reference = arena_alloc(arena, LEASE_BYTES + NAME_BYTES);
    struct slice value;

    if (s->lease == 0 && grant(s) < 0)
        return -1;
    if (s->n_ops == 0) { /* all is sent */
        arena_reset(&s->arena);
        s->ops = arena_array(&s->arena, COMMAND_OPS, sizeof(*s->ops));
        tree_rest(t);
    }
    if (reference == NULL || s->ops == NULL)
        return ctl_fail("out of memory");
    put_be64(reference, (uint64_t)s->lease);
    put_be32(reference + LEASE_BYTES, s->names++);
    if (tree_value(t, item, &s->arena, &value) < 0)
        return -1;
    do {
        const uint64_t room = COMMAND_BYTES - s->bytes;
        const size_t n = value.len < room ? value.len : (size_t)room;

        s->ops[s->n_ops++] = (struct op){
            .kind = OP_PUT,
            .put = {.key = slice_make(reference + LEASE_BYTES, NAME_BYTES), .value = slice_make(value.data, n), .lease = s->lease,
                    .mode = PUT_STAGE},
        };
        s->bytes += n;
        value = slice_make(value.data + n, value.len - n);
        if ((s->bytes == COMMAND_BYTES || s->n_ops == COMMAND_OPS) && staging_flush(s) < 0)
            return -1;
    } while (value.len > 0);
    *ret_reference = slice_make(reference, LEASE_BYTES + NAME_BYTES);
    return 0;
}

void staging_fini(struct staging *s)
{
    struct command cmd = {.kind = COMMAND_LEASE_REVOKE, .lease.id = s->lease};
    struct result res;
    uint16_t status;

    if (s->lease != 0)
        (void)ctl_propose_status(s->ctl, &cmd, &s->arena, &res, &status); /* or it ends by itself */
    arena_fini(&s->arena);
}
