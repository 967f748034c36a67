#include "tools/ctl_name.h"

#include "base/text.h"

static bool is_word(struct slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (strchr(" \"\\,()", name.data[i]) != NULL)
            return false;
    return name.len != 0 && text_is_shown(name);
}

void ctl_out_name(struct ctl_out *o, struct slice name)
{
    const bool hex = o->hex;

    if (is_word(name)) {
        bytes_append(&o->buf, name);
        return;
    }
    o->hex = hex || !text_is_shown(name); /* every byte beyond ASCII as an escape */
    ctl_out_quoted(o, name);
    o->hex = hex;
}

void ctl_out_json_string(struct ctl_out *o, struct slice text)
{
    const bool is_text = utf8_valid(text);

    bytes_u8(&o->buf, '"');
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.data[i];

        if (c < 0x20 || c == 0x7f || (c >= 0x80 && !is_text)) {
            ctl_out_text(o, "\\u%04x", c);
            continue;
        }
        if (c == '"' || c == '\\')
            bytes_u8(&o->buf, '\\');
        bytes_u8(&o->buf, c);
    }
    bytes_u8(&o->buf, '"');
}
