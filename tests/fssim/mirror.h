/* mirror.h - a watcher that knows a directory only from inotify's events.
 *
 * Process: one for each seed.
 * Thread:  the tasks of processes, whose calls raise the events; one more task for a mirror that copies.
 * Errors:  fail().
 * Memory:  a mirror lives as long as the process.
 *
 * Every mirror derives the names from the kinds of the events. Some mirrors also copy: they read a file after each event with
 * its name. Their reads change what the mount does, so the others make no calls. */
#ifndef TESTS_FSSIM_MIRROR_H
#define TESTS_FSSIM_MIRROR_H

#include "tests/fssim/scene.h"

/* Watches the working directory of p, which must have no change under way. */
void mirror_start(const struct scene *s, struct process *p);
/* The kernel tells the watcher of dir, if there is one, that a name has come or gone. */
void mirror_notify(const struct kernel_inode *dir, const char *name, bool exists);
/* The kernel raises MODIFY or CLOSE_WRITE for the name by which it has reached the file. */
void mirror_modified(const struct kernel_inode *file);
/* The file gets a second name. As on a local disk, a write through one name raises no event for the others. */
void mirror_exempt(uint64_t ino);
/* Returns whether the watcher of p's working directory has files left to read. */
bool mirror_is_busy(const struct process *p);
/* Fails if that watcher believes anything else than what is committed. */
void mirror_check(const struct scene *s, const struct process *p);

#endif
