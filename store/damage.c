#include "store/damage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/crc32c.h"
#include "store/current.h"

#define LINE_BYTES 320
#define CRC_CHARS 9 /* eight digits and a blank begin the line */

static const char *const steps[] = {"repaired", "rebuild", "fetch", "kept"};
static const char *const kinds[] = {"none", "rows", "sums", "results"};

int damage_say(struct damage *d, enum damage_kind kind, const char *format, ...)
{
    va_list args;

    d->kind = kind;
    va_start(args, format);
    vsnprintf(d->text, sizeof(d->text), format, args);
    va_end(args);
    return -EUCLEAN;
}

/* Returns 0 for an unknown word. */
static unsigned number_of(const char *word, const char *const *words, unsigned count)
{
    while (--count > 0 && strcmp(word, words[count]) != 0)
        continue;
    return count;
}

void damage_read(const char *dir, struct damage_record *ret_record)
{
    struct damage_record r = {0};
    char line[LINE_BYTES], step[16], kind[16];
    uint32_t crc;

    *ret_record = r;
    if (current_read_text(dir, "DAMAGE", line, sizeof(line)) < 0 || strlen(line) < CRC_CHARS ||
        sscanf(line, "%8" SCNx32 " %15s %15s env.%" SCNu64 " %" SCNu64 " %" SCNu64 " %159[^\n]", &crc, step, kind, &r.epoch,
               &r.count, &r.least_index, r.last.text) != 7 ||
        crc != crc32c(0, line + CRC_CHARS, strlen(line) - CRC_CHARS))
        return;
    r.step = (enum damage_step)number_of(step, steps, sizeof(steps) / sizeof(steps[0]));
    r.last.kind = (enum damage_kind)number_of(kind, kinds, sizeof(kinds) / sizeof(kinds[0]));
    *ret_record = r;
}

int damage_write(const char *dir, const struct damage_record *r)
{
    char rest[LINE_BYTES - CRC_CHARS], line[LINE_BYTES];

    snprintf(rest, sizeof(rest), "%.8s %.8s env.%" PRIu64 " %" PRIu64 " %" PRIu64 " %.159s\n", steps[r->step],
             kinds[r->last.kind], r->epoch, r->count, r->least_index, r->last.text);
    snprintf(line, sizeof(line), "%08" PRIx32 " %s", crc32c(0, rest, strlen(rest)), rest);
    return current_replace_text(dir, "DAMAGE", line, strlen(line));
}

void damage_count(const char *dir, const struct damage *found, struct damage_record *record)
{
    if (current_read(dir, &record->epoch) < 0)
        record->epoch = 0;
    record->count++;
    record->last = *found;
}
