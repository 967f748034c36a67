/* Shells on several machines overwrite one file in place, each time with another text of the same length, and others read it. */
#include "tests/fssim/scene.h"

#define TEXTS_MAX 64

static struct {
    unsigned n_texts, current;
    uint64_t replaced_us[TEXTS_MAX]; /* when another text took the place of this one; 0: none has */
    bool is_uncertain[TEXTS_MAX];    /* Its writer has got an error, so the mount may still hold it for another attempt. */
} model;

static const char *text_of(unsigned number, char text[32])
{
    snprintf(text, 32, "note %02u\n", number);
    return text;
}

/* Returns false for the empty file that O_TRUNC leaves. */
static bool number_of(const struct content *c, unsigned *ret_number)
{
    char text[32];

    for (*ret_number = 0; *ret_number < model.n_texts; ++*ret_number)
        if (c->len == strlen(text_of(*ret_number, text)) && strcmp(c->bytes, text) == 0)
            return true;
    require(c->len == 0, "the note is '%s', which nobody has written", c->bytes);
    return false;
}

static void changed(const struct change *change)
{
    struct committed_file note;
    unsigned number;

    require(committed_read(&note_scene, "note", &note), "the note has disappeared");
    if (!number_of(&note.content, &number) || number == model.current)
        return;
    model.replaced_us[model.current] = now_us();
    model.replaced_us[number] = 0;
    model.current = number;
}

static void overwrite(struct process *p)
{
    const unsigned number = model.n_texts++;
    char text[32];

    model.is_uncertain[number] = write_file(p, "note", chance(60) ? O_TRUNC : 0, text_of(number, text), false) < 0;
}

static void read_newest(struct process *p)
{
    const uint64_t began_us = now_us();
    struct content content;
    unsigned number;

    if (read_file(p, "note", &content) < 0 || !number_of(&content, &number) || model.is_uncertain[number])
        return;
    require(model.replaced_us[number] == 0 || model.replaced_us[number] >= began_us,
            "a reader got note %02u, which had been overwritten before its open()", number);
    met(MET_notes_read);
}

static void begin(void)
{
    char text[32];

    committed_create(&note_scene, "note", text_of(model.n_texts++, text));
    for (uint64_t n = random_between(2, 3); n > 0; n--)
        scene_program(&note_scene, "shell", -1, (unsigned)random_between(2, 8), overwrite);
    for (uint64_t n = random_between(1, 3); n > 0; n--)
        scene_program(&note_scene, "cat", -1, 8, read_newest);
}

const struct scene note_scene = {"note", begin, changed, NULL};
