#include "base/password.h"

#include <crypt.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#define SALT_BYTES 16

/* What crypt_rn() needs, with the password as it wants it. */
struct work {
    struct crypt_data data;
    char password[PASSWORD_MAX_BYTES + 1];
};

/* hash: of PASSWORD_HASH_BYTES and a zero byte. -EINVAL: the setting is none that the library knows. */
static int run(struct slice password, const char *setting, char *hash)
{
    struct work *w = calloc(1, sizeof(*w));
    const char *result;

    if (w == NULL)
        return -ENOMEM;
    memcpy(w->password, password.data != NULL ? password.data : (const uint8_t *)"", password.len);
    result = crypt_rn(w->password, setting, &w->data, sizeof(w->data));
    if (result != NULL && strlen(result) == PASSWORD_HASH_BYTES)
        memcpy(hash, result, PASSWORD_HASH_BYTES + 1);
    else
        result = NULL;
    explicit_bzero(w, sizeof(*w));
    free(w);
    return result != NULL ? 0 : -EINVAL;
}

static bool has_zero_byte(struct slice s)
{
    return s.len > 0 && memchr(s.data, 0, s.len) != NULL;
}

int password_hash(struct slice password, unsigned cost, char ret_hash[PASSWORD_HASH_BYTES + 1])
{
    char random[SALT_BYTES], setting[CRYPT_GENSALT_OUTPUT_SIZE];

    if (password.len > PASSWORD_MAX_BYTES)
        return -E2BIG;
    if (has_zero_byte(password) || cost < PASSWORD_COST_MIN || cost > PASSWORD_COST_MAX)
        return -EINVAL;
    if (getrandom(random, sizeof(random), 0) != sizeof(random))
        return -EIO;
    if (crypt_gensalt_rn("$2a$", cost, random, sizeof(random), setting, sizeof(setting)) == NULL)
        return -EINVAL;
    return run(password, setting, ret_hash);
}

bool password_is_hash(struct slice hash)
{
    static const char form[] = "$2a$00$";

    if (hash.len != PASSWORD_HASH_BYTES || has_zero_byte(hash))
        return false;
    for (size_t i = 0; i < sizeof(form) - 1; i++)
        if (form[i] == '0' ? hash.data[i] < '0' || hash.data[i] > '9' : i != 2 && hash.data[i] != (uint8_t)form[i])
            return false;
    return hash.data[2] == 'a' || hash.data[2] == 'b' || hash.data[2] == 'y';
}

/* Takes as long whatever comes out. A password with a zero byte is compared too, and does not match. */
bool password_matches(struct slice password, struct slice hash)
{
    const struct slice start = slice_make(password.data, password.len < PASSWORD_MAX_BYTES ? password.len : PASSWORD_MAX_BYTES);
    bool possible = !has_zero_byte(start);
    char setting[PASSWORD_HASH_BYTES + 1], result[PASSWORD_HASH_BYTES + 1];
    unsigned difference = 0;

    if (!password_is_hash(hash))
        return false;
    memcpy(setting, hash.data, hash.len);
    setting[hash.len] = '\0';
    if (run(possible ? start : slice_make("x", 1), setting, result) < 0)
        return false;
    for (size_t i = 0; i < hash.len; i++)
        difference |= (unsigned)(uint8_t)result[i] ^ hash.data[i];
    return possible && difference == 0;
}

struct slice password_line(struct slice data)
{
    const uint8_t *end = data.len > 0 ? memchr(data.data, '\n', data.len) : NULL;
    struct slice line = end != NULL ? slice_make(data.data, (size_t)(end - data.data)) : data;

    line = slice_without_mark(line);
    if (line.len > 0 && line.data[line.len - 1] == '\r')
        line.len--;
    return line;
}
