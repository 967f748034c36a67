/* Where the flags' values come from: the command line, then the environment; or a configuration file, instead of both. All are
 * kept as words "--name=value", which are what the node's process is started with. */
#include "daemon/config_impl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/duration.h"

static const char etcds[] = "ETCD_", ours[] = "QUORUMFS_";

/* ---- what is said ---- */

/* As a variable of the environment. */
static void format_variable(const char *name, bool is_etcds, char *out, size_t size)
{
    size_t at = (size_t)snprintf(out, size, "%s", is_etcds ? etcds : ours);

    for (; *name != '\0' && at + 1 < size; name++)
        out[at++] = *name == '-' ? '_' : (char)(*name >= 'a' && *name <= 'z' ? *name - 'a' + 'A' : *name);
    out[at] = '\0';
}

/* The first flag in the text that did not come from the command line. */
static int find_culprit(const struct parse *p, const char *text)
{
    while ((text = strstr(text, "--")) != NULL) {
        size_t len = strspn(text += 2, "abcdefghijklmnopqrstuvwxyz0123456789-");
        int f = config_find(text, len);

        if (f >= 0 && p->origin[f].source > SOURCE_WORD)
            return f;
        text += len;
    }
    return -1;
}

int config_refuse(struct parse *p, const char *format, ...)
{
    char text[LOG_LINE_BYTES], where[LOG_LINE_BYTES / 2] = "";
    va_list ap;
    int f;

    va_start(ap, format);
    vsnprintf(text, sizeof(text), format, ap);
    va_end(ap);
    f = find_culprit(p, text);
    if (f >= 0 && p->origin[f].source == SOURCE_FILE)
        snprintf(where, sizeof(where), "%.900s:%d: ", p->c.file, p->origin[f].line);
    else if (f >= 0)
        format_variable(config_row((size_t)f)->name, p->origin[f].is_etcds, where, sizeof(where) - 2);
    snprintf(p->text, p->text_size, "%s%s%s", where, f >= 0 && p->origin[f].source == SOURCE_ENVIRONMENT ? ": " : "", text);
    return -EINVAL;
}

int config_note(struct parse *p, enum log_level level, const char *format, ...)
{
    struct config_note *notes = reallocarray(p->c.notes, p->c.n_notes + 1, sizeof(*notes));
    va_list ap;
    int n;

    if (notes == NULL)
        return config_refuse(p, "out of memory");
    p->c.notes = notes;
    va_start(ap, format);
    n = vasprintf(&notes[p->c.n_notes].text, format, ap);
    va_end(ap);
    if (n < 0)
        return config_refuse(p, "out of memory");
    notes[p->c.n_notes++].level = level;
    return 0;
}

/* ---- values ---- */

const char *config_value(const struct parse *p, enum flag f)
{
    return p->value[f] != NULL ? p->value[f] : config_row(f)->initial;
}

bool config_is_set(const struct parse *p, enum flag f)
{
    return p->value[f] != NULL && strcmp(p->value[f], "true") == 0;
}

/* The words of Go's flags and of YAML. -1: none of them. */
static int read_switch(const char *text, size_t len)
{
    static const char *const words[][6] = {{"false", "f", "0", "no", "n", "off"}, {"true", "t", "1", "yes", "y", "on"}};

    for (int is = 0; is < 2; is++)
        for (size_t i = 0; i < 6; i++)
            if (strlen(words[is][i]) == len && strncasecmp(words[is][i], text, len) == 0)
                return is;
    return -1;
}

static int add_word(struct parse *p, const char *name, const char *value, size_t len, const char **ret_value)
{
    char **words = reallocarray(p->c.words, p->c.n_words + 1, sizeof(*words));
    int n;

    if (words == NULL)
        return config_refuse(p, "out of memory");
    p->c.words = words;
    n = asprintf(&words[p->c.n_words], "--%s=%.*s", name, (int)len, value);
    if (n < 0)
        return config_refuse(p, "out of memory");
    *ret_value = words[p->c.n_words++] + strlen(name) + 3;
    return 0;
}

int config_set(struct parse *p, int f, const char *value, size_t len, struct flag_origin origin)
{
    const struct flag_row *row = config_row((size_t)f);
    const char *kept = NULL;
    int is;

    p->origin[f] = origin;
    if (row->kind == KIND_SWITCH) {
        is = read_switch(value, len);
        if (is < 0)
            return config_refuse(p, "--%s: '%.*s' is neither true nor false", row->name, (int)(len < 300 ? len : 300), value);
        value = is ? "true" : "false";
        len = strlen(value);
    }
    if (add_word(p, row->name, value, len, &kept) < 0)
        return -EINVAL;
    p->value[f] = kept;
    if (f != FLAG_MOUNT)
        return 0;
    if (p->n_mounts == CONFIG_MOUNTS_MAX)
        return config_refuse(p, "--mount: at most %d mounts", CONFIG_MOUNTS_MAX);
    p->mounts[p->n_mounts++] = kept;
    return 0;
}

/* ---- the command line ---- */

static int refuse_word(struct parse *p, const char *word, size_t len)
{
    const char *near = config_suggest(word, len);

    return config_refuse(p, "unknown flag '%s%.*s' (%s%s)", word[-1] == '-' && word[-2] == '-' ? "--" : "-",
                         (int)(len < 300 ? len : 300), word, near != NULL ? "did you mean --" : "see --help",
                         near != NULL ? near : "");
}

int config_read_words(struct parse *p, int argc, char *const *argv)
{
    const struct flag_origin origin = {.source = SOURCE_WORD};

    for (int i = 0; i < argc; i++) {
        const char *word = argv[i], *equals, *value;
        size_t len;
        int f;

        if (strncmp(word, "\xe2\x80\x93", 3) == 0 || strncmp(word, "\xe2\x80\x94", 3) == 0)
            return config_refuse(p, "'%.300s' begins with a typographic dash: use - or --", word);
        if (word[0] != '-' || word[1] == '\0')
            return config_refuse(p, "unexpected argument '%.300s': flags begin with --", word);
        word += word[1] == '-' ? 2 : 1;
        equals = strchr(word, '=');
        len = equals != NULL ? (size_t)(equals - word) : strlen(word);
        f = len == 1 && word[0] == 'h' ? FLAG_HELP : config_find(word, len);
        if (f < 0)
            return refuse_word(p, word, len);
        value = equals != NULL ? equals + 1 : "true";
        if (equals == NULL && config_row((size_t)f)->kind != KIND_SWITCH) {
            if (i + 1 == argc)
                return config_refuse(p, "--%s needs a value", config_row((size_t)f)->name);
            value = argv[++i];
        }
        if (config_set(p, f, value, strlen(value), origin) < 0)
            return -EINVAL;
    }
    return 0;
}

/* ---- the environment ---- */

/* The flag that a variable stands for, and its value. -1: none, or an empty one. *ret_name: behind ETCD_ or QUORUMFS_; NULL: it
 * begins with neither. */
static int read_variable(const char *variable, struct flag_origin *ret_origin, const char **ret_name, const char **ret_value)
{
    /* Of these programs and their children, not of the command line. Many images set ETCD_VERSION, and on arm64 the second. */
    static const char *const others[] = {"ETCD_VERSION", "ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_HELP", "QUORUMFS_VERSION",
                                         "QUORUMFS_HELP", "QUORUMFS_SOCKET", "QUORUMFS_READY_FD", "QUORUMFS_PARENT_FD",
                                         "QUORUMFS_LOG", "QUORUMFS_AS_LINUX"};
    const char *equals = strchr(variable, '=');
    bool is_etcds = strncmp(variable, etcds, sizeof(etcds) - 1) == 0;

    *ret_name = NULL;
    if (equals == NULL || equals[1] == '\0' || (!is_etcds && strncmp(variable, ours, sizeof(ours) - 1) != 0))
        return -1;
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        if (strlen(others[i]) == (size_t)(equals - variable) && strncmp(variable, others[i], strlen(others[i])) == 0)
            return -1;
    *ret_name = variable + (is_etcds ? sizeof(etcds) : sizeof(ours)) - 1;
    *ret_value = equals + 1;
    *ret_origin = (struct flag_origin){.source = SOURCE_ENVIRONMENT, .is_etcds = is_etcds};
    return config_find(*ret_name, (size_t)(equals - *ret_name));
}

/* Several mounts stand in one variable. */
static int take_variable(struct parse *p, int f, const char *value, struct flag_origin origin)
{
    size_t len = f == FLAG_MOUNT ? strcspn(value, ";") : strlen(value);
    int rc = config_set(p, f, value, len, origin);

    return rc == 0 && value[len] != '\0' ? take_variable(p, f, value + len + 1, origin) : rc;
}

static int note_unknown(struct parse *p, const char *variable, const char *name)
{
    size_t len = strcspn(name, "=");
    const char *near = config_suggest(name, len);
    char meant[128];

    if (near == NULL)
        return config_note(p, LOG_LEVEL_WARN, "ignoring unknown environment variable %.*s", (int)(name + len - variable),
                           variable);
    format_variable(near, strncmp(variable, etcds, sizeof(etcds) - 1) == 0, meant, sizeof(meant));
    if (config_restricts(config_find(near, strlen(near))))
        return config_refuse(p, "unknown environment variable %.*s: did you mean %s?", (int)(name + len - variable), variable,
                             meant);
    return config_note(p, LOG_LEVEL_WARN, "ignoring unknown environment variable %.*s (did you mean %s?)",
                       (int)(name + len - variable), variable, meant);
}

/* What the command line leaves open. */
static int read_environment(struct parse *p)
{
    const char *name, *value;
    struct flag_origin origin;

    /* Ours before etcd's: who sets both means this program by the first. */
    for (int round = 0; round < 2; round++) {
        for (char *const *v = environ; *v != NULL; v++) {
            int f = read_variable(*v, &origin, &name, &value);

            if (name == NULL || origin.is_etcds != (round == 1))
                continue;
            if (f < 0 ? note_unknown(p, *v, name) < 0 :
                p->value[f] == NULL && take_variable(p, f, value, origin) < 0)
                return -EINVAL;
        }
    }
    return 0;
}

/* ---- a file ---- */

static const char *find_file(const struct parse *p)
{
    const char *by_ours = getenv("QUORUMFS_CONFIG_FILE"), *by_etcds = getenv("ETCD_CONFIG_FILE");

    if (p->value[FLAG_CONFIG_FILE] != NULL && p->value[FLAG_CONFIG_FILE][0] != '\0')
        return p->value[FLAG_CONFIG_FILE];
    if (by_ours != NULL && by_ours[0] != '\0')
        return by_ours;
    return by_etcds != NULL && by_etcds[0] != '\0' ? by_etcds : NULL;
}

/* Each flag and variable that the file leaves without an effect, by name. */
static int note_passed_over(struct parse *p, const char *path)
{
    struct flag_origin origin;
    const char *name, *value;

    for (size_t f = 0; config_row(f) != NULL; f++)
        if (p->value[f] != NULL && config_row(f)->fate != FATE_ACTION &&
            config_note(p, LOG_LEVEL_WARN, "--%s is ignored: the configuration file %s is used; set it there",
                        config_row(f)->name, path) < 0)
            return -EINVAL;
    for (char *const *v = environ; *v != NULL; v++) {
        int f = read_variable(*v, &origin, &name, &value);

        if (f >= 0 && f != FLAG_CONFIG_FILE &&
            config_note(p, LOG_LEVEL_WARN, "%.*s is ignored: the configuration file %s is used",
                        (int)strcspn(*v, "="), *v, path) < 0)
            return -EINVAL;
    }
    return 0;
}

static void forget_words(struct parse *p)
{
    for (size_t f = 0; config_row(f) != NULL; f++) {
        if (config_row(f)->fate == FATE_ACTION)
            continue;
        p->value[f] = NULL;
        p->origin[f] = (struct flag_origin){.source = SOURCE_NONE};
    }
    p->n_mounts = 0;
}

static bool asks_for_restriction(int f, const char *value)
{
    if (value == NULL || value[0] == '\0' || strcmp(value, "*") == 0 || !config_restricts(f))
        return false;
    if (f == FLAG_TLS_MIN)
        return strcasecmp(value, config_row(FLAG_TLS_MIN)->initial) != 0;
    return config_row((size_t)f)->kind != KIND_SWITCH || read_switch(value, strlen(value)) != 0;
}

/* The file replaces flags and variables, but it must not silently lift a restriction that they ask for. */
static int check_passed_over(struct parse *p, const char *const *words)
{
    struct flag_origin origin;
    const char *name, *value;

    for (int f = 0; config_row((size_t)f) != NULL; f++)
        if (asks_for_restriction(f, words[f]) && !asks_for_restriction(f, p->value[f]))
            return config_refuse(p, "--%s would be ignored, because the configuration file %s is used: set it there",
                                 config_row((size_t)f)->name, p->c.file);
    for (char *const *v = environ; *v != NULL; v++) {
        int f = read_variable(*v, &origin, &name, &value);

        if (f >= 0 && asks_for_restriction(f, value) && !asks_for_restriction(f, p->value[f]))
            return config_refuse(p, "%.*s would be ignored, because the configuration file %s is used: set %s there",
                                 (int)strcspn(*v, "="), *v, p->c.file, config_row((size_t)f)->name);
    }
    return 0;
}

int config_read_sources(struct parse *p)
{
    const char *path = find_file(p), *words[FLAG_ROWS_MAX];
    int rc;

    if (path == NULL)
        return read_environment(p);
    p->c.file = strdup(path);
    if (p->c.file == NULL)
        return config_refuse(p, "out of memory");
    rc = note_passed_over(p, p->c.file);
    memcpy(words, p->value, sizeof(words));
    forget_words(p);
    if (rc == 0)
        rc = config_read_file(p, p->c.file);
    return rc < 0 ? rc : check_passed_over(p, words);
}

/* ---- what all flags have in common ---- */

static int check_range(struct parse *p, const struct flag_row *row, const char *value)
{
    bool is_number = row->kind == KIND_NUMBER;
    uint64_t most = row->most != 0 ? row->most : UINT64_MAX, v = 0;
    char *end = NULL;
    int rc = 0;

    errno = 0;
    if (is_number)
        v = strtoull(value, &end, 10);
    else
        rc = duration_parse_ms(value, &v);
    if (rc < 0 || (is_number && (errno != 0 || value[0] < '0' || value[0] > '9' || *end != '\0')))
        return config_refuse(p, "--%s: '%.300s' is not a %s", row->name, value,
                             is_number ? "number" : "duration like 5s, 1h30m or 500ms");
    if (v < row->least || v > most)
        return config_refuse(p, "--%s: %.300s is %s %llu%s", row->name, value, v < row->least ? "below" : "above",
                             (unsigned long long)(v < row->least ? row->least : most), is_number ? "" : "ms");
    return 0;
}

static int check_choice(struct parse *p, const struct flag_row *row, const char *value)
{
    for (const char *at = row->what; *at != '\0';) {
        size_t len = strcspn(at, "|");

        if (len == strlen(value) && strncasecmp(at, value, len) == 0)
            return 0;
        at += len + (at[len] != '\0');
    }
    return config_refuse(p, "--%s: '%.300s' is not one of %s", row->name, value, row->what);
}

static int check_urls(struct parse *p, const struct flag_row *row, const char *value)
{
    struct url urls[URL_LIST_MAX];
    struct slice bad;
    const char *why;
    size_t n;

    if (value[0] == '\0' || url_list_parse_any_port(slice_from_str(value), urls, URL_LIST_MAX, &n, &bad, &why) == 0)
        return 0;
    return config_refuse(p, "--%s: '%.*s': %s", row->name, (int)(bad.len < 300 ? bad.len : 300), (const char *)bad.data, why);
}

static int check_kind(struct parse *p, const struct flag_row *row, const char *value)
{
    switch (row->kind) {
    case KIND_CHOICE:
        return check_choice(p, row, value);
    case KIND_URLS:
        return check_urls(p, row, value);
    case KIND_NUMBER:
    case KIND_DURATION:
        return check_range(p, row, value);
    default:
        return 0;
    }
}

static bool asks_for_nothing(const char *value)
{
    uint64_t ms;

    return value[0] == '\0' || strcmp(value, "false") == 0 || (duration_parse_ms(value, &ms) == 0 && ms == 0);
}

static int check_row(struct parse *p, const struct flag_row *row, const char *value)
{
    bool less = row->fate == FATE_LESS && !asks_for_nothing(value);

    if (check_kind(p, row, value) < 0)
        return -EINVAL;
    if (row->fate == FATE_REFUSED && value[0] != '\0' && strcmp(value, row->initial) != 0)
        return config_refuse(p, "--%s: %s", row->name, row->help);
    if (row->fate == FATE_IDLE || row->fate == FATE_LESS)
        return config_note(p, less ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "--%s has no effect: %s", row->name, row->help);
    return 0;
}

/* Of flags that were checked above, or of their defaults. */
uint64_t config_number(const struct parse *p, enum flag f)
{
    uint64_t v = 0;

    if (config_row(f)->kind == KIND_DURATION)
        return duration_parse_ms(config_value(p, f), &v) == 0 ? v : 0;
    return strtoull(config_value(p, f), NULL, 10);
}

/* Whether a word has the value that counts, of a flag that does something when the program runs. */
static bool word_counts(const struct parse *p, const char *value)
{
    for (size_t m = 0; m < p->n_mounts; m++)
        if (p->mounts[m] == value)
            return true;
    for (size_t f = 0; config_row(f) != NULL; f++)
        if (p->value[f] == value)
            return config_row(f)->fate <= FATE_BOTH && f != FLAG_CONFIG_FILE;
    return false;
}

int config_settle(struct parse *p)
{
    size_t n = 0;

    for (size_t f = 0; config_row(f) != NULL; f++)
        if (p->value[f] != NULL && check_row(p, config_row(f), p->value[f]) < 0)
            return -EINVAL;
    for (size_t i = 0; i < p->c.n_words; i++) {
        if (word_counts(p, strchr(p->c.words[i], '=') + 1))
            p->c.words[n++] = p->c.words[i];
        else
            free(p->c.words[i]);
    }
    p->c.n_words = n;
    for (size_t f = 0; config_row(f) != NULL; f++)
        if (config_row(f)->fate > FATE_BOTH || f == FLAG_CONFIG_FILE)
            p->value[f] = NULL;
    for (size_t f = 0; config_row(f) != NULL; f++)
        if ((config_row(f)->fate == FATE_SIDECAR || config_row(f)->fate == FATE_BOTH) && p->value[f] != NULL)
            p->c.sidecar_words[p->c.n_sidecar_words++] = p->value[f] - strlen(config_row(f)->name) - 3;
    return 0;
}
