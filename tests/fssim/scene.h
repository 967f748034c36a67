/* scene.h - a scene is a directory, the programs that work in it, and the model that says which results they may get.
 *
 * Process: one for each seed, which plays one or two scenes at once.
 * Thread:  each program is a task.
 * Errors:  fail().
 * Memory:  a scene keeps its model in static variables, so a seed plays each scene at most once.
 * Units:   bytes; microseconds of virtual time. */
#ifndef TESTS_FSSIM_SCENE_H
#define TESTS_FSSIM_SCENE_H

#include <stdio.h>
#include <stdlib.h>

#include "tests/fssim/calls.h"

#define LISTING_MAX 48

struct scene {
    const char *name;
    void (*begin)(void);                       /* makes the first files and starts the programs */
    void (*changed)(const struct change *);    /* checks the committed state after each revision; may be NULL */
    void (*end)(void);                         /* checks it after all programs and commits have ended; may be NULL */
};

extern const struct scene log_scene, replace_scene, swap_scene, ledger_scene, blocks_scene, queue_scene, note_scene, random_scene;

struct committed_file {
    char name[NAME_BYTES];
    uint64_t ino;
    int64_t revision;
    struct content content;
};

/* Plays a whole seed. only: the name of the one scene to play, or NULL. */
void scenes_play(const char *store_directory, const char *only);
/* faults.c: injects faults until *goes_on is false, and then ends those that last. */
void faults_inject(const bool *goes_on);
/* The front end gets SIGTERM, and answers only after it has stopped waiting for them. */
void faults_stop_while_lagging(struct machine *machine);
/* Since when the alarm NOSPACE is certainly raised; NEVER if it is not. */
uint64_t faults_full_since_us(void);

/* Starts a program that calls round() so many times, with pauses. Before each round it is in the scene's directory of a mount
 * that runs. machine -1: any. */
struct process *scene_program(const struct scene *s, const char *name, int machine, unsigned rounds,
                              void (*round)(struct process *p));
/* The time that a program takes between two calls. */
void think(void);
/* Whether a close() that succeeds means that the content is committed. */
bool close_commits(const struct process *p);
/* Whether nothing but delays has happened to the process's machine. */
bool is_untroubled(const struct process *p);
/* open(), read(), close(). */
int read_file(struct process *p, const char *path, struct content *ret_content);
/* open(), write(), fsync() if syncs is set, and close(). Returns the first error. */
int write_file(struct process *p, const char *path, int flags, const char *text, bool syncs);

/* The committed state of the scene's directory, read from the store and not through a mount. */
void committed_create(const struct scene *s, const char *name, const char *text);
void committed_link(const struct scene *s, const char *from, const char *to);
bool committed_has(const struct scene *s, const char *name); /* a file or a directory */
bool committed_read(const struct scene *s, const char *name, struct committed_file *ret_file);
/* The regular files, one for each name. They are valid until the next call. */
size_t committed_list(const struct scene *s, const struct committed_file **ret_files);

#endif
