/* users.h - inside backup/: users, roles and permissions, from etcd's buckets and into them.
 *
 * Process: see backup.h.
 * Thread:  the caller's.
 * Errors:  negative errno. -EUCLEAN: bytes that are no user or role; -EINVAL: one that has no place here.
 * Memory:  none kept.
 * Units:   none. */
#ifndef BACKUP_USERS_H
#define BACKUP_USERS_H

#include "etcdfile/bolt.h"
#include "store/import.h"

/* Gets one line for each user or role that is not restored as the file has it. */
struct users_report {
    void (*tell)(void *arg, const char *text);
    void *arg;
};

/* Takes all users and roles of b. Call it behind all keys: with authentication enabled it raises the cluster's version. */
int users_from_etcd(struct bolt *b, struct store_import *to, const struct users_report *report);

int users_to_etcd(struct store_read *r, struct bolt_tree *users);
int roles_to_etcd(struct store_read *r, struct bolt_tree *roles);
int auth_to_etcd(struct store_read *r, struct bolt_tree *auth);

#endif
