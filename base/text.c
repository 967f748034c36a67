#include "base/text.h"

size_t utf8_length(const uint8_t *p, size_t left)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t n = p[0] < 0x80 ? 1 : (p[0] & 0xe0) == 0xc0 ? 2 : (p[0] & 0xf0) == 0xe0 ? 3 : (p[0] & 0xf8) == 0xf0 ? 4 : 0;
    uint32_t c = n > 1 ? p[0] & (0x7fu >> n) : p[0];

    if (n == 0 || n > left)
        return 0;
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xc0) != 0x80)
            return 0;
        c = c << 6 | (p[i] & 0x3f);
    }
    return c < least[n] || c > 0x10ffff || (c >= 0xd800 && c < 0xe000) ? 0 : n;
}

bool utf8_valid(struct slice text)
{
    for (size_t at = 0, n; at < text.len; at += n) {
        n = utf8_length(text.data + at, text.len - at);
        if (n == 0)
            return false;
    }
    return true;
}

void utf8_put(struct bytes *out, uint32_t c)
{
    size_t more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
    uint8_t *p = bytes_grow(out, more + 1);

    if (p == NULL)
        return;
    *p++ = (uint8_t)(first[more] | c >> (6 * more));
    while (more-- > 0)
        *p++ = (uint8_t)(0x80 | (c >> (6 * more) & 0x3f));
}

void base64_put(struct bytes *out, struct slice s)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    uint8_t *p = bytes_grow(out, (s.len + 2) / 3 * 4);

    for (size_t i = 0; i < s.len && p != NULL; i += 3) {
        size_t n = s.len - i < 3 ? s.len - i : 3;
        uint32_t v = (uint32_t)s.data[i] << 16 | (n > 1 ? (uint32_t)s.data[i + 1] << 8 : 0) | (n > 2 ? s.data[i + 2] : 0);

        for (size_t d = 0; d < 4; d++)
            *p++ = d <= n ? (uint8_t)digits[v >> (18 - 6 * d) & 63] : '=';
    }
}

static int base64_digit(uint8_t c)
{
    if (c >= 'A' && c <= 'Z')
        return c - 'A';
    if (c >= 'a' && c <= 'z')
        return c - 'a' + 26;
    if (c >= '0' && c <= '9')
        return c - '0' + 52;
    return c == '+' || c == '-' ? 62 : c == '/' || c == '_' ? 63 : -1;
}

bool base64_get(struct bytes *out, struct slice text)
{
    uint8_t *p = bytes_grow(out, text.len / 4 * 3 + 3);
    size_t before = p != NULL ? (size_t)(p - out->data) : 0, written = 0, digits = 0, padding = 0;
    bool plain = false, url = false;
    uint32_t v = 0;

    for (size_t i = 0; i < text.len && p != NULL; i++) {
        uint8_t c = text.data[i];
        int d = base64_digit(c);

        if (c == '\n' || c == '\r')
            continue;
        plain = plain || c == '+' || c == '/';
        url = url || c == '-' || c == '_';
        if (c == '=') {
            padding++;
            continue;
        }
        if (d < 0 || padding > 0)
            return false;
        v = v << 6 | (uint32_t)d;
        if (++digits % 4 == 0) {
            p[written++] = (uint8_t)(v >> 16);
            p[written++] = (uint8_t)(v >> 8);
            p[written++] = (uint8_t)v;
        }
    }
    if (p == NULL)
        return true; /* the buffer says it */
    if (digits % 4 == 2) {
        p[written++] = (uint8_t)(v >> 4);
    } else if (digits % 4 == 3) {
        p[written++] = (uint8_t)(v >> 10);
        p[written++] = (uint8_t)(v >> 2);
    }
    out->len = before + written;
    return digits % 4 != 1 && !(plain && url) && (padding == 0 || (digits + padding) % 4 == 0) && padding < 3;
}

size_t text_shown_length(const uint8_t *p, size_t left)
{
    const size_t n = utf8_length(p, left);

    if (n == 0 || *p < 0x20 || *p == 0x7f || (*p == 0xc2 && p[1] < 0xa0)) /* both sets of control characters */
        return 0;
    if (*p == 0xe2 && p[1] == 0x80 && p[2] >= 0xa8 && p[2] <= 0xae) /* U+2028 to U+202E: separators, embeddings, overrides */
        return 0;
    return *p == 0xe2 && p[1] == 0x81 && p[2] >= 0xa6 && p[2] <= 0xa9 ? 0 : n; /* U+2066 to U+2069: isolates */
}

bool text_is_shown(struct slice text)
{
    for (size_t i = 0, n; i < text.len; i += n) {
        n = text_shown_length(text.data + i, text.len - i);
        if (n == 0)
            return false;
    }
    return true;
}

size_t text_escape(struct slice text, char *out, size_t size)
{
    static const char digits[] = "0123456789abcdef";
    size_t len = 0;

    for (size_t i = 0; i < text.len;) {
        const uint8_t c = text.data[i];
        const size_t n = text_shown_length(text.data + i, text.len - i);
        const char escape[] = {'\\', c == '\n' ? 'n' : c == '\t' ? 't' : 'x', digits[c >> 4], digits[c & 15]};
        const size_t put = n != 0 ? n : escape[1] == 'x' ? sizeof(escape) : 2;

        if (put > size - len)
            break;
        memcpy(out + len, n != 0 ? (const char *)text.data + i : escape, put);
        len += put;
        i += n != 0 ? n : 1;
    }
    return len;
}

void text_put_escaped(struct bytes *out, struct slice text)
{
    const size_t room = TEXT_ESCAPE_BYTES * text.len;
    char *p = room != 0 ? (char *)bytes_grow(out, room) : NULL;

    if (p != NULL)
        out->len -= room - text_escape(text, p, room);
}
