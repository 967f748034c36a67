/* The command line of db and snapshot. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/help.h"
#include "base/nearest.h"
#include "tools/ctl_data.h"

static const char *const with_value[] = {"socket",   "output", "write-out", "timeout",
                                         "data-dir", "file",   "from",      "format"};
static const char *const without[] = {"hex", "help", "values"};

/* The name, without dashes, of an option that is followed by its value as a word; or NULL. */
static const char *takes_value(const char *word, size_t len)
{
    if (len == 2 && (strncmp(word, "-o", 2) == 0 || strncmp(word, "-w", 2) == 0))
        return "output";
    for (size_t i = 0; i < sizeof(with_value) / sizeof(with_value[0]); i++)
        if (len == strlen(with_value[i]) + 2 && strncmp(word, "--", 2) == 0 && strncmp(word + 2, with_value[i], len - 2) == 0)
            return with_value[i];
    return NULL;
}

static int fail_option(const char *word)
{
    struct nearest near = nearest_to(word + strspn(word, "-"), strcspn(word + strspn(word, "-"), "="));

    for (size_t i = 0; i < sizeof(with_value) / sizeof(with_value[0]); i++)
        nearest_try(&near, with_value[i]);
    for (size_t i = 0; i < sizeof(without) / sizeof(without[0]); i++)
        nearest_try(&near, without[i]);
    return ctl_fail_option(word, near.word);
}

bool ctl_is_data(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (argv[i][0] != '-')
            return strcmp(argv[i], "db") == 0 || strcmp(argv[i], "snapshot") == 0;
        if (takes_value(argv[i], strlen(argv[i])) != NULL)
            i++;
    }
    return false;
}

static int take_option(struct ctl_data *d, const char *name, const char *value)
{
    if (strcmp(name, "data-dir") == 0)
        d->data_dir = value;
    else if (strcmp(name, "file") == 0)
        d->file = value;
    else if (strcmp(name, "format") != 0)
        return ctl_option_take(name, value, &d->opts);
    else if (strcmp(value, "etcd") == 0 || strcmp(value, "quorumfs") == 0)
        d->etcd = strcmp(value, "etcd") == 0;
    else
        return ctl_fail("--format: invalid value '%s' (expected etcd, quorumfs)", value);
    return 0;
}

/* Everything behind "snapshot restore FILE" is quorumfsd's business. */
static bool is_restore(const struct ctl_data *d)
{
    return d->n_words == 3 && strcmp(d->words[0], "snapshot") == 0 && strcmp(d->words[1], "restore") == 0;
}

static int parse(struct ctl_data *d, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        const char *equals = strchr(argv[i], '='), *name;

        if (is_restore(d)) {
            d->rest = argv + i;
            d->n_rest = (size_t)(argc - i);
            return 0;
        }
        if (argv[i][0] != '-') {
            if (d->n_words == 3)
                return ctl_fail_usage(d->words[0], d->words[1]);
            d->words[d->n_words++] = argv[i];
            continue;
        }
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            d->opts.help = true;
            return 0;
        }
        if (strcmp(argv[i], "--hex") == 0) {
            d->opts.hex = true;
            continue;
        }
        if (strcmp(argv[i], "--values") == 0) {
            d->values = true;
            continue;
        }
        name = takes_value(argv[i], strcspn(argv[i], "="));
        if (name == NULL)
            return fail_option(argv[i]);
        if (equals == NULL && i + 1 == argc)
            return ctl_fail("%s needs a value", argv[i]);
        if (take_option(d, name, equals != NULL ? equals + 1 : argv[++i]) < 0)
            return -1;
    }
    return 0;
}

int ctl_data_main(int argc, char **argv)
{
    struct ctl_data d = {.opts = {.timeout_ms = 600000}}; /* a checkpoint of a large key space takes its time */
    int rc = parse(&d, argc, argv);

    d.ctl.out.json = d.opts.json;
    d.ctl.out.hex = d.opts.hex;
    d.ctl.out.terminal = isatty(STDOUT_FILENO) == 1;
    if (rc == 0 && d.opts.help) {
        ctl_usage(&d.ctl.out.buf, d.n_words > 0 ? d.words[0] : NULL, help_width(stdout));
        rc = ctl_out_flush(&d.ctl.out);
    } else if (rc == 0)
        rc = strcmp(d.words[0], "db") == 0 ? ctl_db(&d) : ctl_snapshot(&d);
    ctl_close(&d.ctl);
    return rc < 0 ? 1 : 0;
}

void ctl_checkpoint_json(struct ctl_out *o, const struct checkpoint_info *info)
{
    ctl_out_text(o, "{\"file\":");
    ctl_out_quoted(o, slice_from_str(info->path));
    ctl_out_text(o,
                 ",\"index\":%llu,\"term\":%llu,\"revision\":%lld,\"compacted\":%lld,\"cluster_id\":\"%016llx\",\"epoch\":%llu,"
                 "\"bytes\":%llu,\"crc32c\":\"%08x\",\"time_ns\":%lld,\"compressed\":%s}",
                 (unsigned long long)info->applied_index, (unsigned long long)info->applied_term, (long long)info->revision,
                 (long long)info->compacted, (unsigned long long)info->cluster_id, (unsigned long long)info->epoch,
                 (unsigned long long)info->bytes, info->crc, (long long)info->time_ns, info->packed ? "true" : "false");
}

void ctl_checkpoint_line(struct ctl_out *o, const struct checkpoint_info *info)
{
    ctl_out_text(o, "%s: entry %llu, revision %lld, %llu bytes%s\n", info->path, (unsigned long long)info->applied_index,
                 (long long)info->revision, (unsigned long long)info->bytes, info->packed ? ", compressed" : "");
}
