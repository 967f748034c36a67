/* auth.h - who a call comes from, and whether he may do what it asks.
 *
 * Process: quorumfs-grpc.
 * Thread:  the loop's, each with a struct auth of its own; tokens are good for all loops and all members.
 * Errors:  statuses for the client.
 * Memory:  an identity is a value.
 * Units:   revisions of users and roles; milliseconds.
 *
 * What changes something is proposed on behalf of the caller and checked when it is applied. What only reads is checked here,
 * in the snapshot that it reads from. */
#ifndef SIDECAR_AUTH_H
#define SIDECAR_AUTH_H

#include "sidecar/app.h"
#include "store/auth.h"

struct auth;

struct auth_options {
    const char *token;     /* --auth-token: "simple", or "jwt,..."; NULL: simple */
    uint64_t token_ttl_ms; /* --auth-token-ttl; 0: the default */
    unsigned bcrypt_cost;  /* 0: the default */
    bool client_cert_auth; /* a certificate's common name is a user */
    struct auth *first;    /* of the process's first loop, whose tokens this one shares; NULL: this is the first */
};

/* -EINVAL with a text for the operator, -ENOMEM. */
int auth_new(struct app *app, const struct auth_options *options, struct auth **ret_auth, char *ret_text, size_t text_size);
void auth_close(struct auth *a); /* once nobody asks any more */
void auth_free(struct auth *a); /* when the loop has ended; NULL is fine */

struct auth_id {
    uint64_t revision; /* that the caller was known under */
    size_t len;        /* 0: nobody */
    uint8_t name[AUTH_NAME_MAX_BYTES];
};

/* A caller without a name and with revision 0 is the cluster itself. No client becomes that, whatever its token claims. */
static inline struct auth_caller auth_id_caller(const struct auth_id *id)
{
    return (struct auth_caller){slice_make(id->name, id->len), id->len == 0 && id->revision == 0 ? 1 : id->revision};
}

/* By token, else by certificate. STATUS_OK also for nobody: it depends on what he wants. AUTH_INVALID_TOKEN, TIMEOUT. */
uint16_t auth_identify(struct grpc_call *call, struct auth_id *ret_id);
/* Whether the caller may do that, as the newest snapshot has it. */
uint16_t auth_range(struct grpc_call *call, int access, struct slice key, struct slice range_end);
uint16_t auth_prefix(struct grpc_call *call, struct slice prefix); /* reading what is below a prefix that ends in '/' */
uint16_t auth_lease(struct grpc_call *call, int access, int64_t lease); /* with every key that hangs on it */
uint16_t auth_lease_owner(struct grpc_call *call, int64_t lease);
uint16_t auth_anybody(struct grpc_call *call); /* who is a user at all */
/* The end of a turn of the loop. */
void auth_turn(struct auth *a);
/* Of calls that change nothing in the log, before they begin: true, and the call has ended, if the caller is not root, or
 * (auth_refuses_nobody) not any user at all. */
bool auth_refuses_admin(struct grpc_call *call);
bool auth_refuses_nobody(struct grpc_call *call);

/* ---- tokens (auth_token.c) ---- */

/* All loops of a process share one, so that a use of a token on any connection keeps it alive. */
struct tokens;
int tokens_new(const struct auth_options *options, struct tokens **ret_tokens, char *ret_text, size_t text_size);
void tokens_free(struct tokens *t);
/* A token for a user who has shown his password. -ENOMEM; -EPERM: this member can only verify; -EAGAIN: the
 * leader has not proposed a secret yet. */
int token_make(struct tokens *t, uint64_t cluster_id, const struct auth_state *state, const struct auth_user *user,
               struct bytes *out);
/* False: not one of ours, or it has run out, or what the user was then is void. */
bool token_check(struct tokens *t, uint64_t cluster_id, struct store_read *r, const struct auth_state *state, struct slice token,
                 struct auth_id *ret_id);

/* ---- JSON web tokens (auth_jwt.c) ---- */

struct jwt;
/* options: what stands behind "jwt,". */
int jwt_new(const char *options, struct jwt **ret_jwt, char *ret_text, size_t text_size);
void jwt_free(struct jwt *j);
int jwt_make(const struct jwt *j, struct slice user, uint64_t revision, struct bytes *out); /* -EPERM, -ENOMEM, -EIO */
bool jwt_check(const struct jwt *j, struct slice token, struct auth_id *ret_id);

/* Base64 for URLs, without padding. -EINVAL. */
void token_encode(struct slice in, struct bytes *out);
int token_decode(struct slice in, struct bytes *out);

/* ---- passwords (auth_password.c) ---- */

/* Hashes and compares in workers, a few at a time; the rest waits, up to AUTH_QUEUE_MAX. */
struct passwords;
struct password_job;
typedef void (*password_fn)(void *arg, int rc, struct slice hash); /* rc of password_hash(); or 1: it matches, 0: it does not */

struct passwords *passwords_new(uv_loop_t *loop); /* NULL without memory */
void passwords_close(struct passwords *p); /* no job is left */
void passwords_free(struct passwords *p); /* when the loop has ended */
/* fn comes in a later turn, once, unless the job is cancelled. NULL without memory, or with *ret_full past the limit. */
struct password_job *passwords_hash(struct passwords *p, struct slice password, unsigned cost, password_fn fn, void *arg,
                                    bool *ret_full);
/* Before comparisons: how long a no takes, whoever is asked about, follows from the costs of all users' hashes. */
int passwords_look(struct passwords *p, struct store_read *r, const struct auth_state *state);
/* Whether it is the user's password. nobody: there is no such user, and hash is another's: the answer is no, and takes as long.
 * What was found right is remembered until the user changes; equal questions share one comparison. */
struct password_job *passwords_compare(struct passwords *p, struct slice password, const struct auth_user *user, bool nobody,
                                       password_fn fn, void *arg, bool *ret_full);
void passwords_cancel(struct password_job *j); /* NULL is fine */

/* The parts of struct auth that the methods use. */
struct tokens *auth_tokens(struct auth *a);
struct passwords *auth_passwords(struct auth *a);
unsigned auth_bcrypt_cost(const struct auth *a);

#endif
