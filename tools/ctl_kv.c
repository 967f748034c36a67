/* status, get, put, del, txn. */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <unistd.h>

#include "proto/command.h"
#include "tools/ctl.h"

int ctl_read_stdin(size_t max_bytes, struct bytes *out)
{
    for (;;) {
        uint8_t *p = bytes_grow(out, 65536);
        ssize_t n;

        if (p == NULL)
            return ctl_fail("out of memory");
        n = read(STDIN_FILENO, p, 65536);
        out->len -= 65536 - (n > 0 ? (size_t)n : 0);
        if (n < 0 && errno != EINTR)
            return ctl_fail("cannot read standard input: %s", strerror(errno));
        if (n == 0)
            return 0;
        if (out->len > max_bytes)
            return ctl_fail("standard input is longer than %zu bytes (for a larger file, use 'quorumctl apply')", max_bytes);
    }
}

/* ---- get ---- */

int ctl_get(struct ctl *c)
{
    struct store_read *read = NULL;
    struct range_result res;
    struct op_range op;
    struct arena arena;
    uint16_t status;
    int rc = -1, err;

    arena_init(&arena);
    if (ctl_range_from(c->opts, &arena, &op) < 0)
        goto done;
    status = command_check_range(&op);
    if (status != STATUS_OK) {
        ctl_fail_status(status);
        goto done;
    }
    if (ctl_barrier(c) < 0 || ctl_store(c) < 0)
        goto done;
    err = store_read_begin(c->store, &read);
    if (err == 0)
        err = store_range(read, &op, &arena, 0, &res, &status);
    if (err < 0) {
        ctl_fail("cannot read the store: %s", strerror(-err));
        goto done;
    }
    if (status != STATUS_OK) {
        ctl_fail_status(status);
        goto done;
    }
    if (c->out.json) {
        ctl_out_text(&c->out, "{\"revision\":%lld,", (long long)store_read_revision(read));
        ctl_out_range_json(&c->out, &res);
        ctl_out_text(&c->out, "}\n");
    } else {
        ctl_out_range(&c->out, c->opts, &res);
    }
    store_read_end(read); /* before a reader of ours can make us wait */
    read = NULL;
    rc = ctl_out_flush(&c->out);
done:
    store_read_end(read);
    arena_fini(&arena);
    return rc;
}

/* ---- put, del ---- */

static void print_prev(struct ctl_out *o, const struct kv *kv)
{
    if (kv == NULL)
        return;
    ctl_out_key_line(o, kv->key);
    ctl_out_line(o, kv->value);
}

int ctl_put(struct ctl *c)
{
    struct command cmd = {.kind = COMMAND_PUT};
    struct ctl_out *o = &c->out;
    struct arena arena;
    struct result res;
    struct bytes value;
    int rc = -1;

    arena_init(&arena);
    bytes_init(&value);
    if (ctl_put_from(c->opts, &cmd.put) < 0)
        goto done;
    if (c->opts->n_args == 1 && !c->opts->ignore_value) {
        if (ctl_read_stdin(REQUEST_MAX_BYTES, &value) < 0)
            goto done;
        cmd.put.value = bytes_slice(&value);
    }
    if (ctl_propose(c, &cmd, &arena, &res) < 0)
        goto done;
    if (o->json) {
        ctl_out_text(o, "{\"revision\":%lld", (long long)res.revision);
        if (res.op.put.prev_kv != NULL) {
            ctl_out_text(o, ",\"prev_kv\":");
            ctl_out_kv_json(o, res.op.put.prev_kv);
        }
        ctl_out_text(o, "}\n");
    } else {
        ctl_out_text(o, "OK\n");
        print_prev(o, res.op.put.prev_kv);
    }
    rc = ctl_out_flush(o);
done:
    bytes_fini(&value);
    arena_fini(&arena);
    return rc;
}

static void print_kvs_json(struct ctl_out *o, const struct kv *kvs, size_t n)
{
    ctl_out_text(o, "[");
    for (size_t i = 0; i < n; i++) {
        if (i != 0)
            ctl_out_text(o, ",");
        ctl_out_kv_json(o, &kvs[i]);
    }
    ctl_out_text(o, "]");
}

static void print_deleted_json(struct ctl_out *o, const struct op_result *r)
{
    ctl_out_text(o, "\"deleted\":%lld", (long long)r->del.deleted);
    if (r->del.n_prev_kvs == 0)
        return;
    ctl_out_text(o, ",\"prev_kvs\":");
    print_kvs_json(o, r->del.prev_kvs, r->del.n_prev_kvs);
}

static void print_deleted(struct ctl_out *o, const struct op_result *r)
{
    ctl_out_text(o, "%lld\n", (long long)r->del.deleted);
    for (size_t i = 0; i < r->del.n_prev_kvs; i++)
        print_prev(o, &r->del.prev_kvs[i]);
}

int ctl_del(struct ctl *c)
{
    struct command cmd = {.kind = COMMAND_DELETE_RANGE};
    struct arena arena;
    struct result res;
    int rc = -1;

    arena_init(&arena);
    if (ctl_delete_from(c->opts, &arena, &cmd.del) < 0 || ctl_propose(c, &cmd, &arena, &res) < 0)
        goto done;
    if (c->out.json) {
        ctl_out_text(&c->out, "{\"revision\":%lld,", (long long)res.revision);
        print_deleted_json(&c->out, &res.op);
        ctl_out_text(&c->out, "}\n");
    } else {
        print_deleted(&c->out, &res.op);
    }
    rc = ctl_out_flush(&c->out);
done:
    arena_fini(&arena);
    return rc;
}

/* ---- compact ---- */

int ctl_compact(struct ctl *c)
{
    struct command cmd = {.kind = COMMAND_COMPACT};
    const char *text = c->opts->args[0];
    struct arena arena;
    struct result res;
    char *end;
    int rc = -1;

    cmd.compact.revision = strtoll(text, &end, 10);
    if (end == text || *end != '\0' || cmd.compact.revision <= 0)
        return ctl_fail("compact: '%s' is not a revision", text);
    arena_init(&arena);
    if (ctl_propose(c, &cmd, &arena, &res) == 0) {
        if (c->out.json)
            ctl_out_text(&c->out, "{\"revision\":%lld}\n", (long long)res.revision);
        else
            ctl_out_text(&c->out, "compacted revision %lld\n", (long long)cmd.compact.revision);
        rc = ctl_out_flush(&c->out);
    }
    arena_fini(&arena);
    return rc;
}

/* ---- txn ---- */

static void print_txn_json(struct ctl_out *o, const struct txn_result *t);

static void print_op_json(struct ctl_out *o, const struct op_result *r)
{
    switch (r->kind) {
    case OP_RANGE:
        ctl_out_text(o, "{\"range\":{");
        ctl_out_range_json(o, &r->range);
        break;
    case OP_PUT:
        ctl_out_text(o, "{\"put\":{");
        if (r->put.prev_kv != NULL) {
            ctl_out_text(o, "\"prev_kv\":");
            ctl_out_kv_json(o, r->put.prev_kv);
        }
        break;
    case OP_DELETE:
        ctl_out_text(o, "{\"delete\":{");
        print_deleted_json(o, r);
        break;
    case OP_TXN:
        ctl_out_text(o, "{\"txn\":{");
        print_txn_json(o, r->txn);
        break;
    }
    ctl_out_text(o, "}}");
}

static void print_txn_json(struct ctl_out *o, const struct txn_result *t)
{
    ctl_out_text(o, "\"succeeded\":%s,\"responses\":[", t->succeeded ? "true" : "false");
    for (size_t i = 0; i < t->n_ops; i++) {
        if (i != 0)
            ctl_out_text(o, ",");
        print_op_json(o, &t->ops[i]);
    }
    ctl_out_text(o, "]");
}

static void print_txn(struct ctl_out *o, const struct txn_result *t)
{
    ctl_out_text(o, t->succeeded ? "SUCCESS\n" : "FAILURE\n");
    for (size_t i = 0; i < t->n_ops; i++) {
        const struct op_result *r = &t->ops[i];

        ctl_out_text(o, "\n");
        switch (r->kind) {
        case OP_RANGE:
            ctl_out_range(o, NULL, &r->range);
            break;
        case OP_PUT:
            ctl_out_text(o, "OK\n");
            print_prev(o, r->put.prev_kv);
            break;
        case OP_DELETE:
            print_deleted(o, r);
            break;
        case OP_TXN:
            print_txn(o, r->txn);
            break;
        }
    }
}

int ctl_txn(struct ctl *c)
{
    struct command cmd = {.kind = COMMAND_TXN};
    struct arena arena;
    struct result res;
    struct bytes in;
    struct slice text;
    int rc = -1;

    arena_init(&arena);
    bytes_init(&in);
    if (ctl_read_stdin(4 * REQUEST_MAX_BYTES, &in) < 0)
        goto done;
    text = slice_without_mark(bytes_slice(&in));
    rc = (c->out.json ? ctl_txn_parse_json : ctl_txn_parse)((const char *)text.data, text.len, &arena, &cmd.txn);
    if (rc < 0)
        goto done;
    rc = ctl_propose(c, &cmd, &arena, &res);
    if (rc < 0)
        goto done;
    if (c->out.json) {
        ctl_out_text(&c->out, "{\"revision\":%lld,", (long long)res.revision);
        print_txn_json(&c->out, &res.txn);
        ctl_out_text(&c->out, "}\n");
    } else {
        print_txn(&c->out, &res.txn);
    }
    rc = ctl_out_flush(&c->out);
done:
    bytes_fini(&in);
    arena_fini(&arena);
    return rc;
}
