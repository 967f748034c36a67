/* identity.h - the data directory: whose it is, in which format, and that nobody else uses it
 * (docs/formats/data-directory.md fixes its files).
 *
 * Process: supervisor (identity_prepare, and a first look with the rest), node.
 * Thread:  one.
 * Errors:  negative errno with one line of text for the operator, that names the directory. Nothing of these mends itself
 *          by a restart.
 * Memory:  none kept; the lock is a descriptor.
 * Units:   none. */
#ifndef DAEMON_IDENTITY_H
#define DAEMON_IDENTITY_H

#include "base/bytes.h"
#include "daemon/config.h"

/* Format 1 has no data, instance and begin. Later formats have the same lines as format 2. They say which version the cluster
 * has reached: older programs would misread and damage its data, and refuse the directory because of this number. */
#define IDENTITY_FORMAT_NEW 2 /* of a directory until the cluster's version is 0.3 */
#define IDENTITY_FORMAT_0_3 3
#define IDENTITY_FORMAT_0_4 4
#define IDENTITY_FORMAT IDENTITY_FORMAT_0_4 /* the newest */
#define IDENTITY_MAX_BYTES 4096

struct identity {
    uint32_t format;
    uint64_t cluster_id, member_id;
    uint64_t data_id;  /* the cluster's number that log and store carry: not the same after --force-new-cluster */
    uint64_t instance; /* a random number of this directory: a member that begins anew is told apart; 0: of format 1 */
    bool joined;       /* an existing cluster: it never begins one, also while its log is empty */
    char name[CONFIG_NAME_MAX_BYTES + 1];
};

/* The file's bytes. decode: -EBADMSG for damage, -EPROTONOSUPPORT for a newer format. */
void identity_encode(const struct identity *id, struct bytes *out);
int identity_decode(struct slice in, struct identity *ret_id);

/* Makes the directory if it is not there (its parent must be), gives it to uid and gid unless they are -1, with mode
 * 0700, or 0750 for a group of its own. Returns 1 if it is new and has files of others, which *ret_text says. */
int identity_prepare(const struct config *c, int uid, int gid, char *ret_text, size_t text_size);

/* Takes the lock: a descriptor to keep open as long as the directory is used. -EBUSY: another process has it. */
int identity_lock(const struct config *c, int *ret_fd, char *ret_text, size_t text_size);

/* Whether this process may read and write the log and the key space: a restore by another user often leaves it otherwise. */
int identity_usable(const struct config *c, char *ret_text, size_t text_size);

/* A restore of a backup marks the directory, durably, before it writes anything else there. Until identity_create() no node
 * starts in it, and only another restore goes on. */
int identity_restore_begun(const struct config *c, char *ret_text, size_t text_size);

/* Reads whose directory it is and compares with the flags; changes nothing. *ret_new: it is empty, a new member's;
 * with --initial-cluster-state existing the numbers are 0 then, and asked for. -EXDEV:
 * another cluster's or member's, -EEXIST: etcd's, -EPROTONOSUPPORT: newer, -EUCLEAN: damaged. */
int identity_check(const struct config *c, struct identity *ret_id, bool *ret_new, char *ret_text, size_t text_size);

/* --force-new-cluster: another number for the cluster, so that lost members that come back are strangers. In memory alone:
 * identity_create() writes it when the membership is written. Once in a directory's life, so that a restart with the same
 * flag does not throw out who has joined since: false if that has been. */
bool identity_force(struct identity *id);
/* The cluster's number before that; 0: there was none. */
uint64_t identity_former_cluster(const struct identity *id);
/* A number for a new directory. */
uint64_t identity_new_instance(void);
/* Writes the identity, durably: of a new member, or another one in the place of the old. */
int identity_create(const struct config *c, const struct identity *id, char *ret_text, size_t text_size);
/* The format of a directory that holds data of that cluster version. */
uint32_t identity_format_for(uint32_t cluster_version);
/* Before data of that cluster version come into the directory: *id gets the format that belongs to them, and is
 * written if that is another one. */
int identity_reach(const struct config *c, uint32_t cluster_version, struct identity *id, char *ret_text, size_t text_size);

#endif
