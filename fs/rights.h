/* rights.h - what the user may do whom a mount is bound to (-o user=NAME): etcd's roles, for files.
 *
 * Process: the mount's front end.
 * Thread:  its loop; a password that has changed is compared in a thread of its own.
 * Errors:  negative errno; -EACCES: he may not.
 * Memory:  struct rights is a part of the mount.
 * Units:   revisions of users and roles.
 *
 * A name is there for him if he may read or write its key, or any key that can be below it. Everything else is not there:
 * view.c leaves it out, so it is neither listed nor told to watchers, and a lookup of it ends with EACCES. Content needs the
 * right to read or to write that very key. What changes something is proposed on his behalf, and the cluster checks it when
 * it is applied. */
#ifndef FS_RIGHTS_H
#define FS_RIGHTS_H

#include "base/arena.h"
#include "fs/name.h"
#include "store/auth.h"

struct mount;
struct inode;
struct handle;
struct login;

struct rights {
    bool known, enabled;         /* authentication */
    uint64_t revision, epoch;    /* of users and roles, and the store, that the rest is from */
    uint64_t changes;            /* grows with each change of what follows */
    bool all;                    /* nothing is kept from him */
    struct auth_rights *granted; /* in arena; NULL: nothing */
    struct arena arena;
    bool unproved;               /* his password is another one than the file had */
    uint64_t stamp;              /* of the user when his password was right; 0: never */
    uint64_t wrong_stamp;        /* when it was not, and the log has it */
    struct login *login;         /* under way */
    uint64_t login_ms;           /* when the next one may begin */
};

void rights_init(struct rights *r);
void rights_fini(struct rights *r);
/* Before anybody can use the mount: whether the password is right. -EPERM, with a text in the log. */
int rights_login(struct mount *m);
/* Looks whether users or roles have changed, and takes their new state. Before each request and each answer; cheap. */
void rights_renew(struct mount *m);
/* On whose behalf a command of that kind is proposed. */
struct auth_caller rights_caller(const struct mount *m, uint16_t kind);

/* Whether anything is kept from him. */
bool rights_bind(const struct mount *m);
/* Whether the path is there for him. is_dir: it is a directory, or may be one. */
bool rights_show(const struct mount *m, struct slice path, bool is_dir);
bool rights_show_place(const struct mount *m, const struct name_place *p, bool is_dir);
/* The same of a component in a directory, which may be a part of %:bare. */
bool rights_show_child(const struct mount *m, enum name_kind kind, struct slice dir, struct slice component);
/* What to say of a name that is not there for him: -EACCES if that is why, else -ENOENT. */
int rights_absent(const struct mount *m, const struct name_place *p);
/* Content of the key; access: AUTH_READ or AUTH_WRITE. */
int rights_ask(const struct mount *m, const struct name_place *p, int access);
/* A node is about to lose its name, and keeps the rights of that key. p: its place; NULL: a directory above it has gone. */
void rights_keep_key(const struct mount *m, struct inode *i, const struct name_place *p);
/* As rights_ask(), of a node, also of one that has lost its name. Of a directory: whether it is there. */
int rights_ask_node(const struct mount *m, const struct inode *i, int access);
/* Whether he may open the place with these flags. */
int rights_open(const struct mount *m, const struct name_place *p, int flags);
/* Whether he still may do what he opened the file for. */
int rights_ask_handle(const struct mount *m, struct handle *h);

#endif
