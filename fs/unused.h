/* unused.h - has the kernel forget directories that nobody uses.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  none: a kernel before Linux 6.18 cannot be asked, and goes on knowing them.
 * Memory:  none.
 * Units:   milliseconds of CLOCK_MONOTONIC.
 *
 * The kernel remembers a directory that somebody has looked up once until it is short of memory, and a watch can be on every
 * directory that it knows. A watch keeps the directory's inode in use. So when the kernel has forgotten a directory because it
 * was asked to, nobody watches it, and no events have to be raised there. */
#ifndef FS_UNUSED_H
#define FS_UNUSED_H

struct announced;
struct inode;
struct mount;

/* An event of the name is to be raised: asks for its directory, if that was not done just now. What is not in use is in a FORGET
 * that the loop reads next. */
void unused_ask(struct mount *m, const struct announced *d);
/* The same for a file that has lost its name, unless it is open. */
void unused_ask_dead(struct mount *m, const struct inode *i);

#endif
