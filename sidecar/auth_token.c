/* auth_token.c - simple tokens: what a client shows instead of a password.
 *
 * A token names its user and the time when it was made, and is signed with the cluster's secret, which is in the store. So every
 * member can check a token of every other member, before and after a restart. A token becomes invalid when its user gets a new
 * password or is deleted (the user's stamp changes), and when the secret is replaced or authentication is disabled.
 *
 * A token lives for the TTL after it was made, and for the TTL after its last use on this member. For that purpose all loops
 * record uses in one table, which forgets the oldest. Clients fetch a new token by themselves when theirs was forgotten. */
#include "sidecar/auth.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define TOKEN_FORMAT 1
#define TOKEN_MAC_BYTES 16
#define TOKEN_HEAD_BYTES 17 /* format, stamp, when made */
#define TOKEN_TTL_MS (300 * 1000)
#define USES_SETS 4096 /* each of USES_WAYS tokens */
#define USES_WAYS 4

struct use {
    uint64_t mark; /* the begin of the token's signature */
    uint64_t last_ms;
};

struct tokens {
    struct jwt *jwt; /* in place of simple ones */
    uint64_t ttl_ms;
    uv_mutex_t lock; /* protects uses; the rest does not change */
    struct use uses[USES_SETS][USES_WAYS];
};

/* ---- base64 ---- */

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

void token_encode(struct slice in, struct bytes *out)
{
    for (size_t i = 0; i < in.len; i += 3) {
        size_t n = in.len - i < 3 ? in.len - i : 3;
        uint32_t v = (uint32_t)in.data[i] << 16 | (n > 1 ? (uint32_t)in.data[i + 1] << 8 : 0) | (n > 2 ? in.data[i + 2] : 0u);

        for (size_t k = 0; k <= n; k++)
            bytes_u8(out, (uint8_t)digits[v >> (18 - 6 * k) & 63]);
    }
}

int token_decode(struct slice in, struct bytes *out)
{
    uint32_t v = 0;
    unsigned bits = 0;

    for (size_t i = 0; i < in.len; i++) {
        const char *digit = in.data[i] != 0 ? strchr(digits, in.data[i]) : NULL;

        if (digit == NULL)
            return -EINVAL;
        v = v << 6 | (uint32_t)(digit - digits);
        bits += 6;
        if (bits >= 8) {
            bits -= 8;
            bytes_u8(out, (uint8_t)(v >> bits));
            v &= (1u << bits) - 1;
        }
    }
    return in.len % 4 == 1 || v != 0 ? -EINVAL : bytes_status(out); /* one text for one content */
}

/* ---- signatures ---- */

static bool sign(uint64_t cluster_id, const struct auth_state *state, struct slice content, uint8_t mac[TOKEN_MAC_BYTES])
{
    uint8_t key[AUTH_SECRET_MAX_BYTES + 8], full[EVP_MAX_MD_SIZE];
    unsigned n = 0;

    if (state->secret_len == 0)
        return false;
    memcpy(key, state->secret, state->secret_len);
    put_le64(key + state->secret_len, cluster_id); /* a cluster restored from this one's backup has the same secret */
    if (HMAC(EVP_sha256(), key, (int)state->secret_len + 8, content.data, content.len, full, &n) == NULL)
        return false;
    memcpy(mac, full, TOKEN_MAC_BYTES);
    return true;
}

static uint64_t now_s(void)
{
    return (uint64_t)time(NULL);
}

int token_make(struct tokens *t, uint64_t cluster_id, const struct auth_state *state, const struct auth_user *user,
               struct bytes *out)
{
    uint8_t mac[TOKEN_MAC_BYTES];
    struct bytes content;
    int rc;

    if (t->jwt != NULL)
        return jwt_make(t->jwt, user->name, state->revision, out);
    if (state->secret_len == 0)
        return -EAGAIN;
    bytes_init(&content);
    bytes_u8(&content, TOKEN_FORMAT);
    bytes_u64(&content, user->stamp);
    bytes_u64(&content, now_s());
    bytes_append(&content, user->name);
    rc = bytes_status(&content);
    if (rc == 0 && !sign(cluster_id, state, bytes_slice(&content), mac))
        rc = -EIO;
    if (rc == 0) {
        token_encode(bytes_slice(&content), out);
        bytes_u8(out, '.');
        token_encode(slice_make(mac, sizeof mac), out);
        rc = bytes_status(out);
    }
    bytes_fini(&content);
    return rc;
}

/* ---- checking ---- */

/* Its last use lies less than the TTL back, or it was made less than that ago; and is used now. */
static bool note_use(struct tokens *t, uint64_t mark, uint64_t made_s)
{
    struct use *set = t->uses[mark % USES_SETS], *mine = &set[0];
    bool known = false, alive;
    uint64_t now_ms;

    uv_mutex_lock(&t->lock);
    now_ms = client_now_ms(); /* under the lock, so that no use in the table is later */
    for (size_t i = 0; i < USES_WAYS && !known; i++) {
        known = set[i].mark == mark && set[i].last_ms != 0;
        if (known || set[i].last_ms < mine->last_ms)
            mine = &set[i];
    }
    alive = (known && now_ms - mine->last_ms < t->ttl_ms) || made_s + (t->ttl_ms + 999) / 1000 > now_s();
    if (alive)
        *mine = (struct use){mark, now_ms};
    uv_mutex_unlock(&t->lock);
    return alive;
}

static bool check_content(struct tokens *t, struct store_read *r, struct slice content, uint64_t mark,
                          const struct auth_state *state, struct auth_id *ret_id)
{
    struct slice name = slice_make(content.data + TOKEN_HEAD_BYTES, content.len - TOKEN_HEAD_BYTES);
    struct auth_user user;
    struct arena arena;
    bool good;

    arena_init(&arena);
    good = store_auth_user(r, name, &arena, &user) == 0 && user.stamp == get_le64(content.data + 1) &&
           note_use(t, mark, get_le64(content.data + 9));
    arena_fini(&arena);
    if (good) {
        ret_id->revision = state->revision;
        ret_id->len = name.len;
        memcpy(ret_id->name, name.data, name.len);
    }
    return good;
}

bool token_check(struct tokens *t, uint64_t cluster_id, struct store_read *r, const struct auth_state *state, struct slice token,
                 struct auth_id *ret_id)
{
    const uint8_t *dot = token.len > 0 ? memchr(token.data, '.', token.len) : NULL;
    uint8_t expected[TOKEN_MAC_BYTES];
    struct bytes content, mac;
    bool good = false;

    if (t->jwt != NULL)
        return jwt_check(t->jwt, token, ret_id);
    if (dot == NULL)
        return false;
    bytes_init(&content);
    bytes_init(&mac);
    if (token_decode(slice_make(token.data, (size_t)(dot - token.data)), &content) == 0 &&
        token_decode(slice_make(dot + 1, token.len - (size_t)(dot + 1 - token.data)), &mac) == 0 &&
        content.len > TOKEN_HEAD_BYTES && content.len <= TOKEN_HEAD_BYTES + AUTH_NAME_MAX_BYTES && mac.len == sizeof expected &&
        content.data[0] == TOKEN_FORMAT && sign(cluster_id, state, bytes_slice(&content), expected) &&
        CRYPTO_memcmp(mac.data, expected, sizeof expected) == 0)
        good = check_content(t, r, bytes_slice(&content), get_le64(mac.data), state, ret_id);
    bytes_fini(&content);
    bytes_fini(&mac);
    return good;
}

/* ---- life ---- */

int tokens_new(const struct auth_options *options, struct tokens **ret_tokens, char *ret_text, size_t text_size)
{
    const char *kind = options->token != NULL ? options->token : "simple";
    struct tokens *t;
    int rc = 0;

    if (strcmp(kind, "simple") != 0 && strncmp(kind, "jwt,", 4) != 0) {
        snprintf(ret_text, text_size, "--auth-token: 'simple', or 'jwt,sign-method=..,pub-key=..,priv-key=..,ttl=..', not '%s'",
                 kind);
        return -EINVAL;
    }
    t = calloc(1, sizeof *t);
    if (t == NULL || uv_mutex_init(&t->lock) < 0) {
        free(t);
        snprintf(ret_text, text_size, "out of memory");
        return -ENOMEM;
    }
    t->ttl_ms = options->token_ttl_ms != 0 ? options->token_ttl_ms : TOKEN_TTL_MS;
    if (kind[0] == 'j')
        rc = jwt_new(kind + 4, &t->jwt, ret_text, text_size);
    if (rc < 0)
        tokens_free(t);
    else
        *ret_tokens = t;
    return rc;
}

void tokens_free(struct tokens *t)
{
    if (t == NULL)
        return;
    jwt_free(t->jwt);
    uv_mutex_destroy(&t->lock);
    free(t);
}
