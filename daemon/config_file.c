/* The settings in a configuration file: the flags' names are its keys, beside etcd's sections. A file that etcd accepts gives the
 * same settings here, with one exception: where etcd would drop a setting that restricts access, the file is refused. */
#include "daemon/config_yaml.h"

#include <errno.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/nearest.h"

#define TEXT_MAX_BYTES ((size_t)64 * 1024)
#define NAME_MAX_BYTES 128
#define CONFIG_KEYS_MAX 4000 /* in the file; those of a merged section count each time */
#define MERGE_DEPTH_MAX 32

/* etcd's sections: what stands before a key of theirs to make a flag's name, and what before one that begins with "allowed-". */
static const struct section {
    const char *name, *before, *before_allowed;
    bool is_security;
} sections[] = {
    {"client-transport-security", "", "client-cert-", true},
    {"peer-transport-security", "peer-", "peer-cert-", true},
    {"socket-options", "socket-", "socket-", false},
    {"discovery-config", "discovery-", "discovery-", false},
};

#define N_SECTIONS (sizeof(sections) / sizeof(sections[0]))

struct reading {
    struct parse *p;
    struct config_yaml yaml;
    size_t n_keys;
};

/* The keys of a map that count, after merging. */
struct pairs {
    struct pair {
        const struct config_node *key, *value;
        bool merged;
    } *items;
    size_t n, cap;
};

static int shown(struct slice s)
{
    return (int)(s.len < 300 ? s.len : 300);
}

/* ---- values ---- */

/* Without blanks at its ends that nobody sees: no-break space, zero-width space, a byte-order mark that was pasted along. */
static struct slice trim(struct slice s)
{
    static const char *const unseen[] = {" ", "\t", "\xc2\xa0", "\xe2\x80\x8b", "\xef\xbb\xbf"};
    bool found = true;

    while (found) {
        found = false;
        for (size_t i = 0; i < sizeof(unseen) / sizeof(unseen[0]); i++) {
            size_t len = strlen(unseen[i]);

            if (s.len >= len && memcmp(s.data, unseen[i], len) == 0)
                s = slice_make(s.data + len, s.len - len), found = true;
            if (s.len >= len && memcmp(s.data + s.len - len, unseen[i], len) == 0)
                s = slice_make(s.data, s.len - len), found = true;
        }
    }
    return s;
}

static bool is_scalar(const struct config_node *n)
{
    return n->kind != CONFIG_LIST && n->kind != CONFIG_MAP;
}

/* "key:" alone, as in etcd's sample, and an empty text or list mean that the setting is not given. */
static bool is_empty(const struct config_node *n)
{
    return n->kind == CONFIG_NULL || (is_scalar(n) ? trim(n->text).len == 0 : n->n_items == 0);
}

/* Of a word processor: they would become part of the value. */
static bool has_typographic_quote(struct slice s)
{
    return s.len >= 3 && s.data[0] == 0xe2 && s.data[1] == 0x80 && s.data[2] >= 0x98 && s.data[2] <= 0x9f;
}

static bool takes(const struct flag_row *row, const char *what)
{
    return row->what != NULL && strcmp(row->what, what) == 0;
}

static bool takes_number(const struct flag_row *row)
{
    return row->kind == KIND_NUMBER || row->kind == KIND_DURATION || takes(row, "N") || takes(row, "MS") || takes(row, "S") ||
           takes(row, "BYTES");
}

static bool takes_allowed_names(int f)
{
    return f == FLAG_CLIENT_HOSTNAME || f == FLAG_CLIENT_CN || f == FLAG_PEER_HOSTNAME || f == FLAG_PEER_CN;
}

/* etcd ignores white space around each URL of a list, so a list can be folded over several lines. */
static void append_urls(struct slice s, struct bytes *out)
{
    for (size_t i = 0, end; i < s.len; i = end) {
        for (end = i; end < s.len && memchr(" \t\r\n", s.data[end], 4) != NULL;)
            end++;
        if (end == i)
            bytes_u8(out, s.data[end++]);
        else if (i > 0 && s.data[i - 1] != ',' && end < s.len && s.data[end] != ',')
            bytes_append(out, slice_make(s.data + i, end - i));
    }
}

/* A name in a list of YAML is one name, even if it contains a comma. */
static void append_name(struct slice s, struct bytes *out)
{
    for (size_t i = 0; i < s.len; i++) {
        if (s.data[i] == ',' || s.data[i] == '\\')
            bytes_u8(out, '\\');
        bytes_u8(out, s.data[i]);
    }
}

/* Appends a scalar as the command line would have it. */
static void append_scalar(int f, const struct config_node *n, struct bytes *out)
{
    const struct flag_row *row = config_row((size_t)f);
    struct slice s = trim(n->text);
    char number[CONFIG_NUMBER_BYTES];
    size_t digits = 0;

    if (n->kind == CONFIG_PLAIN && takes_number(row) && config_yaml_number(s, number))
        s = slice_from_str(number);
    if (takes(row, "URLS") || takes(row, "ORIGINS") || f == FLAG_CLUSTER)
        append_urls(s, out);
    else
        bytes_append(out, s);
    while (digits < s.len && s.data[digits] >= '0' && s.data[digits] <= '9')
        digits++;
    if (row->kind == KIND_DURATION && digits == s.len)
        bytes_append(out, slice_from_str("ns"));
}

/* In etcd's files 0 stands for the default where it is no valid value; the limits of requests are taken literally there. */
static bool means_default(int f, struct slice s)
{
    return config_row((size_t)f)->least > 0 && f != FLAG_MAX_REQUEST && f != FLAG_MAX_TXN_OPS &&
           (slice_equal(s, slice_from_str("0")) || slice_equal(s, slice_from_str("0ns")));
}

static int set_text(struct reading *r, int f, const struct bytes *text, size_t line)
{
    const char *name = config_row((size_t)f)->name;
    const struct slice s = bytes_slice(text);

    if (bytes_status(text) < 0)
        return config_yaml_refuse(r->p, 0, "out of memory");
    if (s.len == 0 || means_default(f, s))
        return 0;
    if (s.len > TEXT_MAX_BYTES || memchr(s.data, '\0', s.len) != NULL)
        return config_yaml_refuse(r->p, line, "%s: the value is too long or contains a NUL byte", name);
    if (has_typographic_quote(s))
        return config_yaml_refuse(r->p, line, "%s: %.*s contains typographic quotation marks: use \" or '", name, shown(s),
                                  (const char *)s.data);
    return config_set(r->p, f, (const char *)s.data, s.len, (struct flag_origin){.source = SOURCE_FILE, .line = (int)line});
}

/* [a, b] is a,b; of mounts each is one. A scalar is like a list of one item. */
static int take_value(struct reading *r, int f, const struct config_node *value)
{
    const char *name = config_row((size_t)f)->name;
    const bool is_list = value->kind == CONFIG_LIST;
    struct bytes text;
    int rc = 0;

    if (value->kind == CONFIG_MAP)
        return config_yaml_refuse(r->p, value->line, "%s: expected a value or a list", name);
    bytes_init(&text);
    for (size_t i = 0; rc == 0 && i < (is_list ? value->n_items : 1) && text.len <= TEXT_MAX_BYTES; i++) {
        const struct config_node *n = is_list ? value->items[i] : value;

        if (!is_scalar(n))
            rc = config_yaml_refuse(r->p, value->line, "%s: expected a list of strings", name);
        else if (is_empty(n) && is_list && takes_allowed_names(f)) /* without it the list could be empty, which allows all */
            rc = config_yaml_refuse(r->p, n->line, "%s: the list contains an empty name", name);
        if (rc < 0 || is_empty(n))
            continue;
        if (text.len != 0)
            bytes_u8(&text, ',');
        if (is_list && takes_allowed_names(f))
            append_name(n->kind == CONFIG_STRING ? n->text : trim(n->text), &text);
        else
            append_scalar(f, n, &text);
        if (f == FLAG_MOUNT) {
            rc = set_text(r, f, &text, n->line);
            bytes_reset(&text);
        }
    }
    if (rc == 0)
        rc = set_text(r, f, &text, value->line);
    bytes_fini(&text);
    return rc;
}

/* ---- names ---- */

static bool is_named(struct slice key, const char *name)
{
    size_t i = 0;

    while (i < key.len && name[i] != '\0' && nearest_fold((char)key.data[i]) == name[i])
        i++;
    return i == key.len && name[i] == '\0';
}

static const struct section *find_section(struct slice key)
{
    for (size_t i = 0; i < N_SECTIONS; i++)
        if (is_named(key, sections[i].name))
            return &sections[i];
    return NULL;
}

/* The flag that a key stands for; -1: none. A security section has only the flags of its own kind of TLS. */
static int find_flag(struct slice key, const struct section *section, char name[NAME_MAX_BYTES])
{
    const bool is_allowed = key.len > 7 && is_named(slice_make(key.data, 7), "allowed");
    const struct flag_row *row;
    int f;

    snprintf(name, NAME_MAX_BYTES, "%s%.*s", section == NULL ? "" : is_allowed ? section->before_allowed : section->before,
             shown(key), key.len > 0 ? (const char *)key.data : "");
    f = config_find(name, strlen(name));
    if (f < 0 || section == NULL || !section->is_security)
        return f;
    row = config_row((size_t)f);
    if (section->before[0] == '\0' && strncmp(row->name, "peer-", 5) == 0)
        return -1;
    return row->group == GROUP_TLS || is_named(key, "client-cert-file") || is_named(key, "client-key-file") ? f : -1;
}

/* Whether something may be open to more clients or members if this key is dropped. */
static bool restricts(const struct pair *pair, const struct section *section)
{
    const struct slice key = trim(pair->key->text);
    const struct section *inner = section == NULL ? find_section(key) : NULL;
    char name[NAME_MAX_BYTES];
    const int f = find_flag(key, section, name);

    return !is_empty(pair->value) && (inner != NULL ? inner->is_security : f >= 0 && config_restricts(f));
}

/* A slip would quietly make another node; what is like nothing here may be a note to some other program, as etcd has it. */
static int take_unknown(struct reading *r, struct slice key, const char *name, const struct section *section, size_t line)
{
    const bool in_security = section != NULL && section->is_security;
    const char *near = config_find(name, strlen(name)) < 0 ? config_suggest(name, strlen(name)) : NULL;
    const char *text = key.len > 0 ? (const char *)key.data : "";
    struct nearest like_section = nearest_to(name, strlen(name));
    char other[NAME_MAX_BYTES];
    const int as_peers = section == NULL ? find_flag(key, &sections[1], other) : -1;

    for (size_t i = 0; section == NULL && i < N_SECTIONS; i++)
        nearest_try(&like_section, sections[i].name);
    if (as_peers >= 0 && config_restricts(as_peers))
        return config_yaml_refuse(r->p, line, "%.*s must be indented below client-transport-security or peer-transport-security",
                                  shown(key), text);
    /* etcd obeys the fields of its Go structures under these names too. */
    if (is_named(key, "clienttlsinfo") || is_named(key, "peertlsinfo"))
        return config_yaml_refuse(r->p, line, "%.*s is not supported: use client-transport-security, peer-transport-security, "
                                              "client-crl-file and peer-crl-file", shown(key), text);
    if (near != NULL || like_section.word != NULL)
        return config_yaml_refuse(r->p, line, "unknown setting %.*s: did you mean %s?", shown(key), text,
                                  like_section.word != NULL ? like_section.word : near);
    if (in_security)
        return config_yaml_refuse(r->p, line, "unknown setting %.*s in %s", shown(key), text, section->name);
    return config_note(r->p, LOG_LEVEL_WARN, "%s:%zu: ignoring unknown setting %.*s", r->p->c.file, line, shown(key), text);
}

/* ---- maps ---- */

/* As in etcd, a later value replaces an earlier one, also if it comes from a merge behind the key. */
static int add_pair(struct reading *r, struct pairs *all, const struct section *section, struct pair pair)
{
    const struct slice key = pair.key->text;
    struct pair *earlier = all->items, *items;
    size_t line;

    while (earlier != NULL && earlier < all->items + all->n && !slice_equal(earlier->key->text, key))
        earlier++;
    if (earlier == NULL || earlier == all->items + all->n) {
        items = arena_room(&r->yaml.arena, all->items, all->n, &all->cap, sizeof(*items));
        if (items == NULL)
            return config_yaml_refuse(r->p, 0, "out of memory");
        all->items = items;
        items[all->n++] = pair;
        return 0;
    }
    line = earlier->key->line;
    if (!earlier->merged && restricts(earlier, section))
        return config_yaml_refuse(r->p, pair.key->line, "duplicate setting %.*s: already set in line %zu%s", shown(key),
                                  (const char *)key.data, line, pair.merged ? "; put << before that line" : "");
    if (!earlier->merged && key.len > 0 &&
        config_note(r->p, LOG_LEVEL_WARN, "%s:%zu: ignoring %.*s, because line %zu sets it again", r->p->c.file, line, shown(key),
                    (const char *)key.data, pair.key->line) < 0)
        return -EINVAL;
    *earlier = pair;
    return 0;
}

/* depth: of merges. Of a list of maps behind <<, the first one has precedence. */
static int collect_pairs(struct reading *r, const struct config_node *map, const struct section *section, unsigned depth,
                         struct pairs *all)
{
    int rc = 0;

    if (map->kind != CONFIG_MAP)
        return config_yaml_refuse(r->p, map->line, "<< needs a section or a list of sections");
    r->n_keys += 1 + map->n_items / 2;
    if (r->n_keys > CONFIG_KEYS_MAX || depth > MERGE_DEPTH_MAX)
        return config_yaml_refuse(r->p, map->line, "the file has too many settings or merges");
    for (size_t i = 0; rc == 0 && i + 1 < map->n_items; i += 2) {
        const struct config_node *key = map->items[i], *value = map->items[i + 1];

        if (!is_scalar(key))
            rc = config_yaml_refuse(r->p, key->line, "the name of a setting must be a string");
        else if (key->kind != CONFIG_PLAIN || !slice_equal(key->text, slice_from_str("<<")))
            rc = add_pair(r, all, section, (struct pair){key, value, depth > 0});
        else if (value->kind != CONFIG_LIST)
            rc = collect_pairs(r, value, section, depth + 1, all);
        else
            for (size_t k = value->n_items; rc == 0 && k > 0; k--)
                rc = collect_pairs(r, value->items[k - 1], section, depth + 1, all);
    }
    return rc;
}

static int take_map(struct reading *r, const struct config_node *map, const struct section *section);

static int take_pair(struct reading *r, const struct pair *pair, const struct section *section)
{
    const struct config_node *value = pair->value;
    const struct slice key = trim(pair->key->text);
    const struct section *inner = section == NULL ? find_section(key) : NULL;
    const size_t line = pair->key->line;
    char name[NAME_MAX_BYTES];
    const int f = find_flag(key, section, name);

    if (section == &sections[3] && is_named(key, "client")) /* it has the endpoints */
        inner = section;
    if (inner != NULL && value->kind == CONFIG_MAP)
        return take_map(r, value, inner);
    if (inner != NULL && is_scalar(value) && is_empty(value))
        return 0;
    if (inner != NULL && config_yaml_refuse_false_blank(&r->yaml, value->end_line) < 0)
        return -EINVAL;
    if (inner != NULL)
        return config_yaml_refuse(r->p, line, "%s: expected a section of indented settings", inner->name);
    if (section == &sections[0] && is_named(key, "skip-client-san-verification"))
        return 0; /* the addresses of clients are never compared with their certificates, in etcd either */
    if (f < 0)
        return take_unknown(r, key, name, section, line);
    if (r->p->origin[f].source == SOURCE_FILE)
        return config_yaml_refuse(r->p, line, "duplicate setting %.*s: already set in line %d", shown(key),
                                  (const char *)key.data, r->p->origin[f].line);
    if (config_row((size_t)f)->fate == FATE_ACTION)
        return config_yaml_refuse(r->p, line, "%s can be set only on the command line", name);
    return take_value(r, f, value);
}

static int take_map(struct reading *r, const struct config_node *map, const struct section *section)
{
    struct pairs all = {0};
    int rc = collect_pairs(r, map, section, 0, &all);

    for (size_t i = 0; rc == 0 && i < all.n; i++)
        rc = take_pair(r, &all.items[i], section);
    return rc;
}

/* ---- the file ---- */

static int take_document(struct reading *r, const struct config_node *root)
{
    if (root->kind == CONFIG_MAP)
        return take_map(r, root, NULL);
    if (is_scalar(root) && is_empty(root))
        return 0;
    if (config_yaml_refuse_false_blank(&r->yaml, root->end_line) < 0)
        return -EINVAL;
    return config_yaml_refuse(r->p, root->line, "expected lines of the form \"name: value\"");
}

static int pass_over_document(struct reading *r, const struct config_node *root)
{
    struct pairs all = {0};
    int rc = root->kind == CONFIG_MAP ? collect_pairs(r, root, NULL, 0, &all) : 0;

    for (size_t i = 0; rc == 0 && i < all.n; i++)
        if (restricts(&all.items[i], NULL))
            rc = config_yaml_refuse(r->p, all.items[i].key->line, "%.*s is behind ---, but only the first document counts",
                                    shown(all.items[i].key->text), (const char *)all.items[i].key->text.data);
    if (rc < 0 || all.n == 0)
        return rc;
    return config_note(r->p, LOG_LEVEL_WARN, "%s:%zu: ignoring the settings behind ---, because only the first document counts",
                       r->p->c.file, root->line);
}

int config_read_file(struct parse *p, const char *path)
{
    struct reading r = {.p = p};
    int rc = config_yaml_read(p, path, &r.yaml);

    for (size_t i = 0; rc == 0 && i < r.yaml.documents->n_items; i++)
        rc = (i == 0 ? take_document : pass_over_document)(&r, r.yaml.documents->items[i]);
    config_yaml_fini(&r.yaml);
    return rc;
}
