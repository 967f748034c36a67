/* mirror.h - a watcher that knows the names in a directory only from inotify's events.
 *
 * Process: one for each seed.
 * Thread:  the tasks of processes, whose calls raise the events.
 * Errors:  fail().
 * Memory:  a mirror lives as long as the process. */
#ifndef TESTS_FSSIM_MIRROR_H
#define TESTS_FSSIM_MIRROR_H

#include "tests/fssim/scene.h"

/* Watches the working directory of p, which must have no change under way. */
void mirror_start(const struct scene *s, struct process *p);
/* The kernel tells the watcher of dir, if there is one, that a name has come or gone. */
void mirror_notify(const struct kernel_inode *dir, const char *name, bool exists);
/* Fails if the watcher of p's working directory believes anything else than what is committed. */
void mirror_check(const struct scene *s, const struct process *p);

#endif
