#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/nearest.h"
#include "tools/ctl.h"

enum option_id {
    OPT_SOCKET = 256,
    OPT_OUTPUT,
    OPT_TIMEOUT,
    OPT_HEX,
    OPT_HELP,
    OPT_VERSION,
    OPT_CONSISTENCY,
    OPT_PREFIX,
    OPT_FROM_KEY,
    OPT_REV,
    OPT_FROM,
    OPT_LIMIT,
    OPT_SORT_BY,
    OPT_ORDER,
    OPT_KEYS_ONLY,
    OPT_VALUE_ONLY,
    OPT_COUNT_ONLY,
    OPT_PREV_KV,
    OPT_LEASE,
    OPT_IGNORE_VALUE,
    OPT_IGNORE_LEASE,
    OPT_PEER_URLS,
    OPT_LEARNER,
    OPT_NO_PASSWORD,
    OPT_DRY_RUN,
    OPT_DIFF,
    OPT_PRUNE,
    OPT_BATCHES,
    OPT_OWNERS,
    OPT_TRIES,
    OPT_ALL,
};

#define BIT(id) (1u << ((id)-OPT_SOCKET))
#define OF_ALL (BIT(OPT_SOCKET) | BIT(OPT_OUTPUT) | BIT(OPT_TIMEOUT) | BIT(OPT_HEX) | BIT(OPT_HELP) | BIT(OPT_VERSION))

static const struct option long_options[] = {
    {"socket", required_argument, NULL, OPT_SOCKET},
    {"output", required_argument, NULL, OPT_OUTPUT},
    {"write-out", required_argument, NULL, OPT_OUTPUT}, /* as etcdctl calls it */
    {"timeout", required_argument, NULL, OPT_TIMEOUT},
    {"hex", no_argument, NULL, OPT_HEX},
    {"help", no_argument, NULL, OPT_HELP},
    {"version", no_argument, NULL, OPT_VERSION},
    {"consistency", required_argument, NULL, OPT_CONSISTENCY},
    {"prefix", no_argument, NULL, OPT_PREFIX},
    {"from-key", no_argument, NULL, OPT_FROM_KEY},
    {"rev", required_argument, NULL, OPT_REV},
    {"from", required_argument, NULL, OPT_FROM},
    {"limit", required_argument, NULL, OPT_LIMIT},
    {"sort-by", required_argument, NULL, OPT_SORT_BY},
    {"order", required_argument, NULL, OPT_ORDER},
    {"keys-only", no_argument, NULL, OPT_KEYS_ONLY},
    {"print-value-only", no_argument, NULL, OPT_VALUE_ONLY},
    {"count-only", no_argument, NULL, OPT_COUNT_ONLY},
    {"prev-kv", no_argument, NULL, OPT_PREV_KV},
    {"lease", required_argument, NULL, OPT_LEASE},
    {"ignore-value", no_argument, NULL, OPT_IGNORE_VALUE},
    {"ignore-lease", no_argument, NULL, OPT_IGNORE_LEASE},
    {"peer-urls", required_argument, NULL, OPT_PEER_URLS},
    {"learner", no_argument, NULL, OPT_LEARNER},
    {"no-password", no_argument, NULL, OPT_NO_PASSWORD},
    {"dry-run", no_argument, NULL, OPT_DRY_RUN},
    {"diff", no_argument, NULL, OPT_DIFF},
    {"prune", no_argument, NULL, OPT_PRUNE},
    {"batches", no_argument, NULL, OPT_BATCHES},
    {"owners", no_argument, NULL, OPT_OWNERS},
    {"tries", required_argument, NULL, OPT_TRIES},
    {"all", no_argument, NULL, OPT_ALL},
    {NULL, 0, NULL, 0},
};

#define OF_FS (BIT(OPT_CONSISTENCY) | BIT(OPT_REV) | BIT(OPT_LIMIT))
#define OF_ROLE (BIT(OPT_PREFIX) | BIT(OPT_FROM_KEY))

/* A command with a verb has a row for each, and the verb is the first of its arguments. */
static const struct {
    const char *name, *verb;
    enum ctl_command command;
    unsigned allowed, required;
    size_t min_args, max_args;
} commands[] = {
    {"status", NULL, CTL_STATUS, BIT(OPT_ALL), 0, 0, 0},
    {"top", NULL, CTL_TOP, 0, 0, 0, 0},
    {"get", NULL, CTL_GET,
     BIT(OPT_CONSISTENCY) | BIT(OPT_PREFIX) | BIT(OPT_FROM_KEY) | BIT(OPT_REV) | BIT(OPT_LIMIT) | BIT(OPT_SORT_BY) |
         BIT(OPT_ORDER) | BIT(OPT_KEYS_ONLY) | BIT(OPT_VALUE_ONLY) | BIT(OPT_COUNT_ONLY), 0, 1, 2},
    {"put", NULL, CTL_PUT, BIT(OPT_PREV_KV) | BIT(OPT_LEASE) | BIT(OPT_IGNORE_VALUE) | BIT(OPT_IGNORE_LEASE), 0, 1, 2},
    {"del", NULL, CTL_DEL, BIT(OPT_PREFIX) | BIT(OPT_FROM_KEY) | BIT(OPT_PREV_KV), 0, 1, 2},
    {"txn", NULL, CTL_TXN, 0, 0, 0, 0},
    {"watch", NULL, CTL_WATCH, BIT(OPT_PREFIX) | BIT(OPT_FROM_KEY) | BIT(OPT_REV) | BIT(OPT_PREV_KV), 0, 1, 2},
    {"compact", NULL, CTL_COMPACT, 0, 0, 1, 1},
    {"alarm", "list", CTL_ALARM, 0, 0, 1, 1},
    {"alarm", "disarm", CTL_ALARM, 0, 0, 1, 1},
    {"lease", "list", CTL_LEASE, 0, 0, 1, 1},
    {"lease", "keys", CTL_LEASE, 0, 0, 2, 2},
    {"lease", "revoke", CTL_LEASE, 0, 0, 2, 2},
    {"lock", "list", CTL_LOCK, 0, 0, 1, 1},
    {"fs", "ls", CTL_FS, OF_FS, 0, 2, 2},
    {"fs", "cat", CTL_FS, OF_FS, 0, 2, 2},
    {"fs", "history", CTL_FS, OF_FS, 0, 2, 2},
    {"log", NULL, CTL_LOG, BIT(OPT_FROM) | BIT(OPT_LIMIT), 0, 1, 1},
    {"export", NULL, CTL_EXPORT, BIT(OPT_REV) | BIT(OPT_OWNERS), 0, 2, 2},
    {"large", NULL, CTL_LARGE, BIT(OPT_CONSISTENCY) | BIT(OPT_LIMIT), 0, 0, 1},
    {"diff", NULL, CTL_DIFF, 0, 0, 1, 3},
    {"apply", NULL, CTL_APPLY, BIT(OPT_DRY_RUN) | BIT(OPT_DIFF) | BIT(OPT_PRUNE) | BIT(OPT_BATCHES) | BIT(OPT_OWNERS), 0, 2, 2},
    {"rollback", NULL, CTL_ROLLBACK, BIT(OPT_REV) | BIT(OPT_DRY_RUN) | BIT(OPT_DIFF) | BIT(OPT_BATCHES), 0, 1, 1},
    {"edit", NULL, CTL_EDIT, 0, 0, 1, 1},
    {"atomically", NULL, CTL_ATOMICALLY, BIT(OPT_TRIES), 0, 2, SIZE_MAX},
    {"member", "list", CTL_MEMBER, 0, 0, 1, 1},
    {"member", "add", CTL_MEMBER, BIT(OPT_PEER_URLS) | BIT(OPT_LEARNER), BIT(OPT_PEER_URLS), 2, 2},
    {"member", "promote", CTL_MEMBER, 0, 0, 2, 2},
    {"member", "update", CTL_MEMBER, BIT(OPT_PEER_URLS), BIT(OPT_PEER_URLS), 2, 2},
    {"member", "remove", CTL_MEMBER, 0, 0, 2, 2},
    {"move-leader", NULL, CTL_MOVE_LEADER, 0, 0, 1, 1},
    {"auth", "enable", CTL_AUTH, 0, 0, 1, 1},
    {"auth", "disable", CTL_AUTH, 0, 0, 1, 1},
    {"auth", "replace-secret", CTL_AUTH, 0, 0, 1, 1},
    {"auth", "status", CTL_AUTH, 0, 0, 1, 1},
    {"user", "list", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 1, 1},
    {"user", "add", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 2, 2},
    {"user", "passwd", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 2, 2},
    {"user", "get", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 2, 2},
    {"user", "delete", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 2, 2},
    {"user", "grant-role", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 3, 3},
    {"user", "revoke-role", CTL_USER, BIT(OPT_NO_PASSWORD), 0, 3, 3},
    {"role", "list", CTL_ROLE, OF_ROLE, 0, 1, 1},
    {"role", "add", CTL_ROLE, OF_ROLE, 0, 2, 2},
    {"role", "get", CTL_ROLE, OF_ROLE, 0, 2, 2},
    {"role", "delete", CTL_ROLE, OF_ROLE, 0, 2, 2},
    {"role", "grant-permission", CTL_ROLE, OF_ROLE, 0, 4, 5},
    {"role", "revoke-permission", CTL_ROLE, OF_ROLE, 0, 3, 4},
    {"version", NULL, CTL_VERSION, 0, 0, 0, 0},
    {"help", NULL, CTL_HELP, 0, 0, 0, 1},
    /* ctl_data_main() runs these: they are here to be explained */
    {"db", NULL, CTL_HELP, 0, 0, 0, SIZE_MAX},
    {"snapshot", NULL, CTL_HELP, 0, 0, 0, SIZE_MAX},
};

#define N_COMMANDS (sizeof(commands) / sizeof(commands[0]))

static int parse_number(const char *name, const char *text, int base, int64_t *ret_n)
{
    char *end;
    long long n;

    errno = 0;
    n = strtoll(text, &end, base);
    if (errno != 0 || end == text || *end != '\0' || n < 0)
        return ctl_fail("--%s: '%s' is not a whole number from 0 on%s", name, text, base == 16 ? ", in hexadecimal digits" : "");
    *ret_n = n;
    return 0;
}

static int parse_word(const char *name, const char *text, const char *const *words, size_t n, unsigned *ret_at)
{
    char all[128] = "";
    size_t at = 0;

    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(text, words[i]) == 0) {
            *ret_at = (unsigned)i;
            return 0;
        }
    }
    for (size_t i = 0; i < n && at < sizeof(all); i++)
        at += (size_t)snprintf(all + at, sizeof(all) - at, "%s%s", i != 0 ? ", " : "", words[i]);
    return ctl_fail("--%s: invalid value '%s' (expected %s)", name, text, all);
}

#define WORDS(...) (const char *const[]){__VA_ARGS__}, sizeof((const char *const[]){__VA_ARGS__}) / sizeof(char *)

static int take_output(const char *text, struct ctl_options *o)
{
    unsigned at = 0;

    if (parse_word("output", text, WORDS("text", "simple", "json"), &at) < 0)
        return -1;
    o->json = at == 2;
    return 0;
}

static int take_timeout(const char *text, struct ctl_options *o)
{
    char *end;
    double seconds = strtod(text, &end);

    if (end == text || (*end != '\0' && strcmp(end, "s") != 0) || !(seconds > 0 && seconds < 1e6))
        return ctl_fail("--timeout: '%s' is not a number of seconds", text);
    o->timeout_ms = (uint64_t)(seconds * 1000);
    return 0;
}

static int take_enum(int id, const char *text, struct ctl_options *o)
{
    unsigned at = 0;

    if (id == OPT_CONSISTENCY) {
        if (parse_word("consistency", text, WORDS("l", "linearizable", "s", "serializable", "local"), &at) < 0)
            return -1;
        o->local = at >= 2;
    } else if (id == OPT_SORT_BY) {
        if (parse_word("sort-by", text, WORDS("key", "version", "create", "modify", "value"), &at) < 0)
            return -1;
        o->sort_target = (enum sort_target)at;
        if (o->sort_order == SORT_NONE)
            o->sort_order = SORT_ASCEND;
    } else {
        if (parse_word("order", text, WORDS("none", "ascend", "descend"), &at) < 0)
            return -1;
        o->sort_order = (enum sort_order)at;
    }
    return 0;
}

static int take_option(int id, const char *arg, struct ctl_options *o)
{
    switch (id) {
    case OPT_SOCKET:
        o->socket = arg;
        return 0;
    case OPT_OUTPUT:
        return take_output(arg, o);
    case OPT_TIMEOUT:
        return take_timeout(arg, o);
    case OPT_HEX:
        o->hex = true;
        return 0;
    case OPT_HELP:
        o->help = true;
        return 0;
    case OPT_PREFIX:
        o->prefix = true;
        return 0;
    case OPT_FROM_KEY:
        o->from_key = true;
        return 0;
    case OPT_REV:
        return parse_number("rev", arg, 10, &o->rev);
    case OPT_FROM:
        return parse_number("from", arg, 10, &o->rev);
    case OPT_LIMIT:
        return parse_number("limit", arg, 10, &o->limit);
    case OPT_LEASE:
        return parse_number("lease", arg, 16, &o->lease);
    case OPT_NO_PASSWORD:
        o->no_password = true;
        return 0;
    case OPT_DRY_RUN:
        o->dry_run = true;
        return 0;
    case OPT_DIFF:
        o->show_diff = true;
        return 0;
    case OPT_PRUNE:
        o->prune = true;
        return 0;
    case OPT_OWNERS:
        o->owners = true;
        return 0;
    case OPT_BATCHES:
        o->batches = true;
        return 0;
    case OPT_ALL:
        o->all = true;
        return 0;
    case OPT_TRIES:
        return parse_number("tries", arg, 10, &o->tries);
    case OPT_KEYS_ONLY:
        o->keys_only = true;
        return 0;
    case OPT_VALUE_ONLY:
        o->value_only = true;
        return 0;
    case OPT_COUNT_ONLY:
        o->count_only = true;
        return 0;
    case OPT_PREV_KV:
        o->prev_kv = true;
        return 0;
    case OPT_IGNORE_VALUE:
        o->ignore_value = true;
        return 0;
    case OPT_IGNORE_LEASE:
        o->ignore_lease = true;
        return 0;
    case OPT_PEER_URLS:
        o->peer_urls = arg;
        return 0;
    case OPT_LEARNER:
        o->learner = true;
        return 0;
    }
    return take_enum(id, arg, o);
}

int ctl_option_take(const char *name, const char *value, struct ctl_options *o)
{
    size_t i = 0;

    while (long_options[i].name != NULL && strcmp(name, long_options[i].name) != 0)
        i++;
    return take_option(long_options[i].val, value, o);
}

int ctl_fail_option(const char *word, const char *meant)
{
    if (strncmp(word, "--endpoint", 10) == 0)
        return ctl_fail("%.*s is an option of etcdctl: quorumctl uses a node of this machine, by --socket PATH",
                        (int)strcspn(word, "="), word);
    return meant != NULL ? ctl_fail("unknown option %s (did you mean --%s?)", word, meant)
                         : ctl_fail("unknown option %s (see --help)", word);
}

/* What getopt_long() refuses; word: the one that it read last. */
static int fail_option(int id, const char *word)
{
    struct nearest near;

    if (id == ':')
        return ctl_fail("%s needs a value", word);
    if (optopt >= OPT_SOCKET)
        return ctl_fail("%s: this option takes no value", word);
    if (optopt != 0) /* of a word with one dash, whose end may not have been reached */
        return ctl_fail("unknown option -%c (see --help; put -- before a key or value that begins with a dash)",
                        optopt);
    near = nearest_to(word + 2, strcspn(word + 2, "="));
    for (size_t i = 0; long_options[i].name != NULL; i++)
        nearest_try(&near, long_options[i].name);
    return ctl_fail_option(word, near.word);
}

/* All options into o, their bits into used; argv is reordered so that the rest stands behind optind. */
static int take_options(int argc, char **argv, struct ctl_options *o, unsigned *ret_used)
{
    unsigned used = 0;
    int id;

    optind = 0; /* a fresh start for GNU's getopt */
    opterr = 0;
    while ((id = getopt_long(argc, argv, ":o:w:h", long_options, NULL)) != -1) {
        if (id == 'o' || id == 'w')
            id = OPT_OUTPUT;
        else if (id == 'h')
            id = OPT_HELP;
        else if (id == OPT_VERSION)
            o->command = CTL_VERSION;
        if (id == '?' || id == ':')
            return fail_option(id, argv[optind - 1]);
        if (id != OPT_VERSION && take_option(id, optarg, o) < 0)
            return -1;
        used |= BIT(id);
    }
    *ret_used = used;
    return 0;
}

static int check_options(size_t at, unsigned used)
{
    const char *name = commands[at].name, *verb = commands[at].verb;
    unsigned wrong = used & ~(commands[at].allowed | OF_ALL);

    for (size_t i = 0; long_options[i].name != NULL; i++)
        if ((wrong & BIT(long_options[i].val)) != 0)
            return ctl_fail("--%s is not an option of %s%s%s (see 'quorumctl help %s')", long_options[i].name, name,
                            verb != NULL ? " " : "", verb != NULL ? verb : "", name);
    return (commands[at].required & ~used) == 0 ? 0 : ctl_fail_usage(name, verb);
}

/* What others call it. */
static const char *meant_by(const char *name)
{
    static const char *const theirs[][2] = {
        {"cat", "fs cat"},      {"compaction", "compact"}, {"defrag", "db defragment"}, {"delete", "del"}, {"endpoint", "status"},
        {"history", "fs history"}, {"ls", "fs ls"},        {"rm", "del"},               {"set", "put"},
    };
    struct nearest near = nearest_to(name, strlen(name));

    for (size_t i = 0; i < sizeof(theirs) / sizeof(theirs[0]); i++)
        if (strcmp(name, theirs[i][0]) == 0)
            return theirs[i][1];
    for (size_t i = 0; i < N_COMMANDS; i++)
        nearest_try(&near, commands[i].name);
    return near.word;
}

/* The first row of that name. */
static int find_command(const char *name, size_t *ret_at)
{
    const char *meant;
    size_t at = 0;

    while (at < N_COMMANDS && strcmp(name, commands[at].name) != 0)
        at++;
    *ret_at = at;
    if (at < N_COMMANDS)
        return 0;
    meant = meant_by(name);
    return meant != NULL ? ctl_fail("unknown command '%s' (did you mean '%s'?)", name, meant)
                         : ctl_fail("unknown command '%s' (see --help)", name);
}

/* The row of the verb, from the first of the command on. */
static int find_verb(const struct ctl_options *o, size_t *at)
{
    const char *name = commands[*at].name;

    if (commands[*at].verb == NULL)
        return 0;
    for (size_t i = *at; o->n_args > 0 && i < N_COMMANDS && strcmp(commands[i].name, name) == 0; i++) {
        if (strcmp(commands[i].verb, o->args[0]) == 0) {
            *at = i;
            return 0;
        }
    }
    return ctl_fail_verb(name, o->n_args > 0 ? o->args[0] : NULL);
}

int ctl_options_parse(int argc, char **argv, struct ctl_options *ret_options)
{
    struct ctl_options o = {.command = CTL_HELP, .timeout_ms = 10000};
    unsigned used = 0;
    size_t at = 0;

    if (take_options(argc, argv, &o, &used) < 0)
        return -1;
    if (o.help && optind < argc && find_command(argv[optind], &at) < 0)
        return -1;
    if (o.help && optind < argc)
        o.topic = commands[at].name;
    if (o.help || o.command == CTL_VERSION)
        goto done;
    if (optind == argc)
        return ctl_fail("no command given (see --help)");
    o.args = argv + optind + 1;
    o.n_args = (size_t)(argc - optind - 1);
    if (find_command(argv[optind], &at) < 0 || find_verb(&o, &at) < 0)
        return -1;
    o.command = commands[at].command;
    if (o.n_args < commands[at].min_args || o.n_args > commands[at].max_args)
        return ctl_fail_usage(commands[at].name, commands[at].verb);
    if (check_options(at, used) < 0)
        return -1;
    if (o.command == CTL_HELP && o.n_args != 0) {
        if (find_command(o.args[0], &at) < 0)
            return -1;
        o.topic = commands[at].name;
    }
done:
    *ret_options = o;
    return 0;
}

/* The end of the range of all keys with the prefix; "\0" where there is no end. */
static int prefix_end(struct slice key, struct arena *arena, struct slice *ret_end)
{
    uint8_t *p;
    size_t n = key.len;

    while (n > 0 && key.data[n - 1] == 0xff)
        n--;
    if (n == 0) {
        *ret_end = slice_make("\0", 1);
        return 0;
    }
    p = arena_alloc(arena, n);
    if (p == NULL)
        return ctl_fail("out of memory");
    memcpy(p, key.data, n);
    p[n - 1]++;
    *ret_end = slice_make(p, n);
    return 0;
}

/* key [range_end], --prefix, --from-key: as etcdctl reads them; an empty key then means the first possible one. */
static int key_and_end(const struct ctl_options *o, struct arena *arena, struct slice *ret_key, struct slice *ret_end)
{
    struct slice key = slice_from_str(o->args[0]), end = {NULL, 0};

    if ((o->prefix && o->from_key) || (o->n_args == 2 && (o->prefix || o->from_key)))
        return ctl_fail("a range's end, --prefix and --from-key exclude each other");
    if (o->n_args == 2)
        end = slice_from_str(o->args[1]);
    if (key.len == 0 && (o->prefix || o->from_key)) {
        key = slice_make("\0", 1);
        end = slice_make("\0", 1);
    } else if (o->from_key) {
        end = slice_make("\0", 1);
    } else if (o->prefix && prefix_end(key, arena, &end) < 0) {
        return -1;
    }
    *ret_key = key;
    *ret_end = end;
    return 0;
}

int ctl_range_from(const struct ctl_options *o, struct arena *arena, struct op_range *ret_op)
{
    struct op_range op = {
        .limit = o->limit,
        .revision = o->rev,
        .sort_order = o->sort_order,
        .sort_target = o->sort_target,
        .serializable = o->local,
        .keys_only = o->keys_only,
        .count_only = o->count_only,
    };

    if (o->keys_only && (o->value_only || o->count_only))
        return ctl_fail("--keys-only, --print-value-only and --count-only exclude each other");
    if (key_and_end(o, arena, &op.key, &op.range_end) < 0)
        return -1;
    *ret_op = op;
    return 0;
}

int ctl_delete_from(const struct ctl_options *o, struct arena *arena, struct op_delete *ret_op)
{
    struct op_delete op = {.prev_kv = o->prev_kv};

    if (key_and_end(o, arena, &op.key, &op.range_end) < 0)
        return -1;
    *ret_op = op;
    return 0;
}

int ctl_put_from(const struct ctl_options *o, struct op_put *ret_op)
{
    struct op_put op = {
        .key = slice_from_str(o->args[0]),
        .lease = o->lease,
        .prev_kv = o->prev_kv,
        .ignore_value = o->ignore_value,
        .ignore_lease = o->ignore_lease,
    };

    if (o->ignore_value && o->n_args == 2)
        return ctl_fail("put: a value and --ignore-value exclude each other");
    if (o->n_args == 2)
        op.value = slice_from_str(o->args[1]);
    *ret_op = op;
    return 0;
}

int ctl_options_parse_op(int argc, char **argv, struct arena *arena, struct op *ret_op)
{
    struct ctl_options o = {0};
    struct op op = {0};
    unsigned used = 0;
    size_t at = 0;
    int rc;

    if (strcmp(argv[0], "get") != 0 && strcmp(argv[0], "put") != 0 && strcmp(argv[0], "del") != 0)
        return ctl_fail("txn: unknown operation '%s' (expected get, put or del)", argv[0]);
    if (take_options(argc, argv, &o, &used) < 0 || find_command(argv[0], &at) < 0 || check_options(at, used) < 0)
        return -1;
    o.args = argv + optind;
    o.n_args = (size_t)(argc - optind);
    if (o.n_args < commands[at].min_args || o.n_args > commands[at].max_args)
        return ctl_fail_usage(commands[at].name, commands[at].verb);
    if (commands[at].command == CTL_GET) {
        op.kind = OP_RANGE;
        rc = ctl_range_from(&o, arena, &op.range);
    } else if (commands[at].command == CTL_DEL) {
        op.kind = OP_DELETE;
        rc = ctl_delete_from(&o, arena, &op.del);
    } else {
        op.kind = OP_PUT;
        if (o.n_args == 1 && !o.ignore_value)
            return ctl_fail("txn: put requires a key and a value");
        rc = ctl_put_from(&o, &op.put);
    }
    if (rc == 0)
        *ret_op = op;
    return rc;
}
