/* current.h - inside store/: the files beside the environments: which one is current, and whether it can be trusted.
 *
 * Process: the writer writes, all read CURRENT.
 * Thread:  any, at open and close.
 * Errors:  negative errno; -EUCLEAN for a file that says something else.
 * Memory:  none.
 * Units:   epochs count from 1. */
#ifndef STORE_CURRENT_H
#define STORE_CURRENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CURRENT_PATH_BYTES 4096

/* Small files in dir. A text that is read ends in a zero byte; one that is replaced is whole or absent, also after a crash. */
int current_read_text(const char *dir, const char *name, char *text, size_t size);
int current_replace_text(const char *dir, const char *name, const char *text, size_t len);

int current_env_path(char *out, const char *dir, uint64_t epoch);
int current_read(const char *dir, uint64_t *ret_epoch); /* -ENOENT: there is none yet */
int current_write(const char *dir, uint64_t epoch);
uint64_t current_newest(const char *dir); /* the highest epoch of all environments there are, 0 without one */
int current_sync_directory(const char *dir);
int current_make_directory(const char *dir); /* durably, in a parent that is there; fine if it is there */
/* The directory of an environment, with all the room that LMDB's lock file takes: it is written through a map, and where a
 * disk has no room for that, the kernel ends the process. And with so many bytes for its data, which nobody else gets. */
int current_make_env(const char *path, uint64_t room);
/* The room to ask for when the environment of that epoch is made again; 0 where the disk has plenty. */
uint64_t current_room_again(const char *dir, uint64_t epoch);
/* Fine if it is not there. */
int current_remove_env(const char *dir, uint64_t epoch);
/* What is left of changes that did not come to their end, or that did: every environment but that of this epoch, and
 * files that were being written. */
int current_remove_others(const char *dir, uint64_t epoch);
int current_give_room(const char *dir); /* all environments go, and what they took can be had at once */

/* The mark RUN: whether an environment is written without syncs, in which boot of the machine, and in which file. Pages
 * that were not synced outlive their process, not their machine, nor a write of the kernel's that failed. trust.h says
 * what follows. */
enum mark {
    MARK_NONE,    /* lost, or of another environment, boot or file */
    MARK_RUNNING,
    MARK_SYNCING, /* a sync has begun, and if it fails the kernel may drop what it did not write; or a write has failed */
    MARK_SYNCED,
};
int mark_write(const char *dir, uint64_t epoch, enum mark mark);
int mark_read(const char *dir, uint64_t epoch, enum mark *ret_mark);
bool current_is_file(const char *dir, uint64_t epoch, int fd); /* whether fd is that of the environment's file */
/* Whether fd, kept open since the environment was last opened, is its file's and syncs without an error. */
bool current_survived(const char *dir, uint64_t epoch, int fd);

#endif
