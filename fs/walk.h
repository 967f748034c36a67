/* walk.h - the names by which a system call has reached the node of its request.
 *
 * Process: the mount's front end.
 * Thread:  its loop.
 * Errors:  without memory, or if two threads share a place in the table, a walk is forgotten and not checked.
 * Memory:  a struct walk for each place of the table that was used; a copy in the arena of a waiting request.
 * Units:   milliseconds of CLOCK_MONOTONIC.
 *
 * The kernel resolves a path with a lookup for each name, and names that exist are answered without asking the cluster. So the
 * path may lead to a file that another node has already moved away, or through a symbolic link that it has replaced. The mount
 * notes the lookups of each thread. When it has heard from the cluster, and one of those names leads elsewhere, the walk is
 * *outdated*: the request is answered with ESTALE, and the kernel resolves the path once more (docs/decisions/029).
 *
 * The kernel does so only once. So the next lookups of that thread each wait for a barrier, and its next request is not refused.
 *
 * Nothing is noted with consistency=local, with names= (named.h), or for threads of other name spaces, which have no number. */
#ifndef FS_WALK_H
#define FS_WALK_H

#include "fs/mount.h"

/* A lookup is answered with the node; NULL: with none. confirmed: after a barrier. */
void walk_looked_up(struct mount *m, fuse_req_t req, const struct inode *i, bool confirmed);
/* The symbolic link is read, perhaps to be followed. */
void walk_read_link(struct mount *m, fuse_req_t req, const struct inode *link);
/* Whether the caller may have come to the node by a name, which could be outdated. */
bool walk_has_led_to(struct mount *m, fuse_req_t req, const struct inode *i);
/* Whether its walk to the node is outdated at revision V. */
bool walk_is_outdated(struct mount *m, fuse_req_t req, const struct inode *i);
/* Then this answers with ESTALE. Only for requests whose system calls the kernel repeats. */
void walk_refuse(struct mount *m, fuse_req_t req);
/* Both; true: it has been answered. */
bool walk_refuses(struct mount *m, fuse_req_t req, const struct inode *i);
/* Refuses the lookup of w->name in w->dir, and frees w. */
void walk_refuse_lookup(struct waiting *w);
/* True: a lookup in a dead directory is the second one of that attempt, and has been refused too. */
bool walk_refuses_again(struct mount *m, fuse_req_t req, const struct inode *dir, struct slice name);

/* The request is about to be answered with ESTALE for another reason. opened is as for stale_refused(). */
void walk_repeats(struct mount *m, fuse_req_t req, const struct inode *opened);

/* The request of w ends the walk of its caller, and takes it over. confirms: the request begins with a barrier. */
void walk_end(struct waiting *w, bool confirms);
/* Before each attempt of that request, whose paths lead to w->dir, w->dir2 and node (NULL: none). True: it has been refused and w
 * is freed, or w goes on in go() after a barrier. That is needed after a symbolic link, since no command names one. */
bool walk_holds_up(struct waiting *w, const struct inode *node, wait_then go);
/* The command has not found w->node. True: the walk to it was outdated; the request has been refused, and w is freed. */
bool walk_explains(struct waiting *w, int error);

void walk_fini(struct mount *m);

#endif
