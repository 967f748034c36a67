/* The tree is built from libyaml's events. Its own loader refuses an anchor that is defined again, and does not tell whether a
 * scalar has a tag; etcd's reader accepts the first and depends on the second. */
#include "daemon/config_yaml.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <yaml.h>

#include "base/text.h"

#define CONFIG_FILE_MAX_BYTES ((size_t)1024 * 1024)
#define CONFIG_DEPTH_MAX 64
#define CONFIG_ANCHORS_MAX 1000

struct config_anchor {
    struct config_anchor *next;
    const struct config_node *node;
    struct slice name;
};

int config_yaml_refuse(struct parse *p, size_t line, const char *format, ...)
{
    char text[LOG_LINE_BYTES / 2];
    va_list ap;

    va_start(ap, format);
    vsnprintf(text, sizeof(text), format, ap);
    va_end(ap);
    if (line == 0)
        snprintf(p->text, p->text_size, "%.900s: %s", p->c.file, text);
    else
        snprintf(p->text, p->text_size, "%.900s:%zu: %s", p->c.file, line, text);
    return -EINVAL;
}

/* ---- bytes ---- */

static int read_all(struct parse *p, const char *path, uint8_t **ret_data, size_t *ret_len)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY), rc = 0;
    uint8_t *data = NULL;
    size_t len = 0;
    struct stat st;

    if (fd < 0 || fstat(fd, &st) < 0)
        rc = config_yaml_refuse(p, 0, "%s", strerror(errno));
    else if (S_ISDIR(st.st_mode))
        rc = config_yaml_refuse(p, 0, "this is a directory");
    else if ((data = malloc(CONFIG_FILE_MAX_BYTES + 1)) == NULL)
        rc = config_yaml_refuse(p, 0, "out of memory");
    while (rc == 0 && len <= CONFIG_FILE_MAX_BYTES) {
        ssize_t n = read(fd, data + len, CONFIG_FILE_MAX_BYTES + 1 - len);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            rc = config_yaml_refuse(p, 0, "%s", strerror(errno));
        if (n <= 0)
            break;
        len += (size_t)n;
    }
    if (rc == 0 && len > CONFIG_FILE_MAX_BYTES)
        rc = config_yaml_refuse(p, 0, "the file is larger than %zu bytes", CONFIG_FILE_MAX_BYTES);
    if (fd >= 0)
        close(fd);
    if (rc < 0) {
        free(data);
        return rc;
    }
    *ret_data = data;
    *ret_len = len;
    return 0;
}

/* libyaml knows UTF-16 by its byte-order mark alone. Every such file begins with a letter, a blank or a mark of ASCII. */
static yaml_encoding_t guess_encoding(const uint8_t *data, size_t len)
{
    if (len >= 2 && data[0] != 0 && data[1] == 0)
        return YAML_UTF16LE_ENCODING;
    if (len >= 2 && data[0] == 0 && data[1] != 0)
        return YAML_UTF16BE_ENCODING;
    return YAML_ANY_ENCODING;
}

/* ---- what the parser refuses ---- */

static size_t line_of(const struct config_yaml *r, size_t offset)
{
    size_t line = 1;

    for (size_t i = 0; i < offset && i < r->len; i++)
        line += r->data[i] == '\n';
    return line;
}

/* Where a line begins, and whether a tab stands among its first blanks. */
static bool is_indented_by_tab(const struct config_yaml *r, size_t line)
{
    size_t at = 0;

    for (size_t n = 1; n < line && at < r->len; at++)
        n += r->data[at] == '\n';
    while (at < r->len && (r->data[at] == ' ' || r->data[at] == '\0'))
        at++;
    return at < r->len && r->data[at] == '\t';
}

/* The character of UTF-8 at p that looks like a blank or like nothing, and is no blank of YAML's; 0: another one. */
static unsigned false_blank(const uint8_t *p, size_t left)
{
    size_t len = left > 0 ? utf8_length(p, left) : 0;
    unsigned c = len == 2 ? (p[0] & 0x1fu) << 6 | (p[1] & 0x3fu) :
                 len == 3 ? (p[0] & 0xfu) << 12 | (p[1] & 0x3fu) << 6 | (p[2] & 0x3fu) : 0;

    return c == 0xa0 || c == 0xad || c == 0x1680 || (c >= 0x2000 && c <= 0x200f) || (c >= 0x202a && c <= 0x202f) ||
           (c >= 0x205f && c <= 0x2064) || c == 0x3000 || c == 0xfeff ? c : 0;
}

/* Behind a key's colon, where YAML wants a blank, one makes key and value a single text, and the error comes lines later. Refuses
 * the last one up to that line; 0: there is none. */
int config_yaml_refuse_false_blank(const struct config_yaml *r, size_t last_line)
{
    size_t line = 1, found_line = 0;
    unsigned found = 0;
    bool in_key = true; /* else in a value or a comment */

    for (size_t i = 0; i < r->len && line <= last_line; i++) {
        const uint8_t at = r->data[i];
        const unsigned c = in_key && at == ':' ? false_blank(r->data + i + 1, r->len - i - 1) : 0;

        if (c != 0)
            found = c, found_line = line;
        in_key = at == '\n' || (in_key && at != ':' && at != '#');
        line += at == '\n';
    }
    if (found == 0)
        return 0;
    return config_yaml_refuse(r->p, found_line, "%s (U+%04X) after the colon: replace it with an ordinary space",
                              found == 0xa0 || found == 0x202f ? "no-break space" : "invisible character", found);
}

static int refuse_syntax(const struct config_yaml *r, const yaml_parser_t *parser)
{
    size_t line = parser->problem_mark.line + 1;

    if (parser->error == YAML_MEMORY_ERROR)
        return config_yaml_refuse(r->p, 0, "out of memory");
    if (parser->error == YAML_READER_ERROR)
        return config_yaml_refuse(r->p, line_of(r, parser->problem_offset),
                                  "invalid character: save the file as UTF-8, without control characters");
    if (config_yaml_refuse_false_blank(r, line) < 0)
        return -EINVAL;
    if (is_indented_by_tab(r, line))
        return config_yaml_refuse(r->p, line, "the line is indented by a tab: YAML allows only spaces");
    return config_yaml_refuse(r->p, line, "%s%s%s", parser->problem != NULL ? parser->problem : "invalid YAML",
                              parser->context != NULL ? ", " : "", parser->context != NULL ? parser->context : "");
}

/* ---- scalars ---- */

static bool is_decimal_fraction(const char *s)
{
    static const char digits[] = "0123456789";
    size_t whole = strspn(s, digits), part = s[whole] == '.' ? strspn(s + whole + 1, digits) : 0;

    if (whole + part == 0)
        return false;
    s += whole + (s[whole] == '.') + part;
    if (*s != 'e' && *s != 'E')
        return *s == '\0';
    s += s[1] == '+' || s[1] == '-' ? 2 : 1;
    return *s != '\0' && s[strspn(s, digits)] == '\0';
}

static bool read_integer(const char *s, unsigned long long *ret_value)
{
    const char mark = s[0] == '0' ? (char)(s[1] | 0x20) : '\0';
    const int base = mark == 'x' ? 16 : mark == 'b' ? 2 : s[0] == '0' ? 8 : 10;
    char *end;

    if (mark == 'x' || mark == 'b' || mark == 'o')
        s += 2;
    if (s[0] == '\0' || s[strspn(s, "0123456789abcdefABCDEF")] != '\0')
        return false;
    errno = 0;
    *ret_value = strtoull(s, &end, base);
    return errno == 0 && *end == '\0';
}

bool config_yaml_number(struct slice text, char out[CONFIG_NUMBER_BYTES])
{
    char bare[128] = "";
    const char *digits;
    unsigned long long value;
    size_t len = 0;

    if (text.len == 0 || text.len >= sizeof(bare) || text.data[0] == '_')
        return false;
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] != '_')
            bare[len++] = (char)text.data[i];
    digits = bare + (bare[0] == '+' || bare[0] == '-');
    if (!read_integer(digits, &value)) {
        const double real = is_decimal_fraction(digits) ? strtod(digits, NULL) : -1;

        if (real < 0 || real >= 0x1p64)
            return false;
        value = (unsigned long long)real;
        if ((double)value < real)
            return false;
    }
    snprintf(out, CONFIG_NUMBER_BYTES, "%s%llu", bare[0] == '-' && value != 0 ? "-" : "", value);
    return true;
}

static bool has_tag(const yaml_event_t *e, const char *name)
{
    static const char prefix[] = "tag:yaml.org,2002:";
    const char *tag = (const char *)e->data.scalar.tag;

    return tag != NULL && strncmp(tag, prefix, sizeof(prefix) - 1) == 0 && strcmp(tag + sizeof(prefix) - 1, name) == 0;
}

static enum config_node_kind scalar_kind(const yaml_event_t *e, struct slice text)
{
    static const char *const nulls[] = {"", "~", "null", "Null", "NULL"};

    if (has_tag(e, "int") || has_tag(e, "float") || has_tag(e, "bool") || has_tag(e, "merge"))
        return CONFIG_PLAIN;
    if (!e->data.scalar.plain_implicit && !has_tag(e, "null"))
        return CONFIG_STRING;
    for (size_t i = 0; i < sizeof(nulls) / sizeof(nulls[0]); i++)
        if (slice_equal(text, slice_from_str(nulls[i])))
            return CONFIG_NULL;
    return CONFIG_PLAIN;
}

/* Replaces the text of a scalar with the tag !!binary by the bytes that it encodes. */
static int decode_binary(struct config_yaml *y, struct config_node *n)
{
    EVP_ENCODE_CTX *ctx = EVP_ENCODE_CTX_new();
    uint8_t *out = arena_alloc(&y->arena, n->text.len + 4);
    int len = 0, rest = 0, rc = 0;

    if (ctx == NULL || out == NULL) {
        rc = config_yaml_refuse(y->p, 0, "out of memory");
    } else {
        EVP_DecodeInit(ctx);
        if (EVP_DecodeUpdate(ctx, out, &len, n->text.data, (int)n->text.len) < 0 || EVP_DecodeFinal(ctx, out + len, &rest) < 0)
            rc = config_yaml_refuse(y->p, n->line, "the value with the tag !!binary is not base64");
        n->text = slice_make(out, rc == 0 ? (size_t)(len + rest) : 0);
    }
    EVP_ENCODE_CTX_free(ctx);
    return rc;
}

static int make_scalar(struct config_yaml *y, const yaml_event_t *e, struct config_node *n)
{
    if (arena_copy(&y->arena, slice_make(e->data.scalar.value, e->data.scalar.length), &n->text) < 0)
        return config_yaml_refuse(y->p, 0, "out of memory");
    n->kind = scalar_kind(e, n->text);
    return has_tag(e, "binary") ? decode_binary(y, n) : 0;
}

/* ---- the tree ---- */

static int add_anchor(struct config_yaml *y, const yaml_char_t *name, const struct config_node *n)
{
    struct config_anchor *a;

    if (name == NULL)
        return 0;
    if (y->n_anchors++ == CONFIG_ANCHORS_MAX)
        return config_yaml_refuse(y->p, n->line, "the file has more than %d anchors", CONFIG_ANCHORS_MAX);
    a = arena_alloc(&y->arena, sizeof(*a));
    if (a == NULL || arena_copy(&y->arena, slice_from_str((const char *)name), &a->name) < 0)
        return config_yaml_refuse(y->p, 0, "out of memory");
    a->node = n;
    a->next = y->anchors;
    y->anchors = a;
    return 0;
}

static int find_anchor(struct config_yaml *y, const yaml_event_t *e, const struct config_node **ret_node)
{
    const char *name = (const char *)e->data.alias.anchor;
    const struct config_anchor *a = y->anchors;

    while (a != NULL && !slice_equal(a->name, slice_from_str(name)))
        a = a->next;
    if (a == NULL || a->node->end_line == 0)
        return config_yaml_refuse(y->p, e->start_mark.line + 1, "the alias *%.100s %s", name,
                                  a == NULL ? "has no anchor before it" : "is inside its own anchor");
    *ret_node = a->node;
    return 0;
}

static int read_items(struct config_yaml *y, yaml_parser_t *parser, unsigned depth, struct config_node *parent);

static int read_node(struct config_yaml *y, yaml_parser_t *parser, const yaml_event_t *e, unsigned depth,
                     const struct config_node **ret_node)
{
    struct config_node *n;
    int rc;

    if (e->type == YAML_ALIAS_EVENT)
        return find_anchor(y, e, ret_node);
    *ret_node = n = arena_alloc(&y->arena, sizeof(*n));
    if (n == NULL)
        return config_yaml_refuse(y->p, 0, "out of memory");
    n->line = e->start_mark.line + 1;
    if (e->type == YAML_SCALAR_EVENT) {
        n->end_line = e->end_mark.line + 1;
        rc = add_anchor(y, e->data.scalar.anchor, n);
        return rc < 0 ? rc : make_scalar(y, e, n);
    }
    if (depth == CONFIG_DEPTH_MAX)
        return config_yaml_refuse(y->p, n->line, "lists and sections are nested more than %d deep", CONFIG_DEPTH_MAX);
    n->kind = e->type == YAML_MAPPING_START_EVENT ? CONFIG_MAP : CONFIG_LIST;
    rc = add_anchor(y, n->kind == CONFIG_MAP ? e->data.mapping_start.anchor : e->data.sequence_start.anchor, n);
    return rc < 0 ? rc : read_items(y, parser, depth + 1, n);
}

/* Reads the items of a list or a map, or the documents of the stream, up to the event that ends them. */
static int read_items(struct config_yaml *y, yaml_parser_t *parser, unsigned depth, struct config_node *parent)
{
    size_t cap = 0;
    int rc = 0;

    while (rc == 0 && parent->end_line == 0) {
        const struct config_node *item = NULL, **items;
        yaml_event_t e;

        if (!yaml_parser_parse(parser, &e))
            return refuse_syntax(y, parser);
        if (e.type == YAML_SEQUENCE_END_EVENT || e.type == YAML_MAPPING_END_EVENT || e.type == YAML_STREAM_END_EVENT)
            parent->end_line = e.end_mark.line + 1;
        else if (e.type != YAML_STREAM_START_EVENT && e.type != YAML_DOCUMENT_START_EVENT && e.type != YAML_DOCUMENT_END_EVENT)
            rc = read_node(y, parser, &e, depth, &item);
        yaml_event_delete(&e);
        if (rc < 0 || item == NULL)
            continue;
        items = arena_room(&y->arena, parent->items, parent->n_items, &cap, sizeof(*items));
        if (items == NULL)
            return config_yaml_refuse(y->p, 0, "out of memory");
        parent->items = items;
        items[parent->n_items++] = item;
    }
    return rc;
}

int config_yaml_read(struct parse *p, const char *path, struct config_yaml *y)
{
    struct config_node *documents;
    yaml_parser_t parser;
    int rc;

    *y = (struct config_yaml){.p = p};
    arena_init(&y->arena);
    rc = read_all(p, path, &y->data, &y->len);
    if (rc < 0)
        return rc;
    y->documents = documents = arena_alloc(&y->arena, sizeof(*documents));
    if (documents == NULL || !yaml_parser_initialize(&parser))
        return config_yaml_refuse(p, 0, "out of memory");
    documents->kind = CONFIG_LIST;
    yaml_parser_set_input_string(&parser, y->data, y->len);
    if (guess_encoding(y->data, y->len) != YAML_ANY_ENCODING)
        yaml_parser_set_encoding(&parser, guess_encoding(y->data, y->len));
    rc = read_items(y, &parser, 0, documents);
    yaml_parser_delete(&parser);
    return rc;
}

void config_yaml_fini(struct config_yaml *y)
{
    arena_fini(&y->arena);
    free(y->data);
}
