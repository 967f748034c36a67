/* text.h - what bytes must be to stand in a text: UTF-8, or base64.
 *
 * Process: any.
 * Thread:  pure functions.
 * Errors:  without memory the buffer says so (bytes_status()).
 * Memory:  appends to the caller's buffer.
 * Units:   bytes. */
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include "base/bytes.h"

/* How many bytes the character at p has; 0: none that UTF-8 knows. left: at least 1. */
size_t utf8_length(const uint8_t *p, size_t left);
bool utf8_valid(struct slice text);
void utf8_put(struct bytes *out, uint32_t character);

/* How many bytes the character at p has if a terminal only displays it. 0: it is a control character, breaks the line, changes
 * the direction of the text, or is no UTF-8. left: at least 1. */
size_t text_shown_length(const uint8_t *p, size_t left);
bool text_is_shown(struct slice text);
/* Copies text, with \n, \t or \xNN in place of each byte that is not shown. Returns the bytes written; what has no room is left
 * out. TEXT_ESCAPE_BYTES for each byte of the text are always enough. */
#define TEXT_ESCAPE_BYTES 4
size_t text_escape(struct slice text, char *out, size_t size);
void text_put_escaped(struct bytes *out, struct slice text);

/* With the usual alphabet, padded: so pieces of a multiple of 3 bytes can be put one after the other. */
void base64_put(struct bytes *out, struct slice s);
/* Either alphabet, padded or not; line breaks are skipped. False: it is no base64, and out has part of it. */
bool base64_get(struct bytes *out, struct slice text);

#endif
