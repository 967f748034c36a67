/* auth_password.c - passwords are hashed and compared in workers.
 *
 * One comparison takes some ten milliseconds of a processor, and clients authenticate before each stream that they open. So:
 *   - at most AUTH_WORKERS_MAX are under way in a loop; the others wait, so that there is time for everything else,
 *   - user names take turns: a comparison belongs to the round behind the last one of its name, and rounds run in order,
 *   - every second turn goes to the newest name that has nothing else waiting, so that many names do not hold up one,
 *   - those who ask the same while it waits or runs share one answer,
 *   - what was right is remembered as a keyed hash over user, stamp and password: whatever changes of a user changes his stamp.
 * A question about a user who is not there is compared too, with the hash of one who is, and the answer is no. Users may have
 * hashes of different costs: each no takes as long as with the highest. */
#include "sidecar/auth.h"

#include "base/password.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#define MARK_BYTES 32
#define KNOWN_SETS 1024 /* each of KNOWN_WAYS passwords that were right */
#define KNOWN_WAYS 4

struct known {
    uint8_t mark[MARK_BYTES];
    uint64_t used; /* 0: empty */
};

/* Whoever waits for an answer. */
struct password_job {
    struct list link; /* work's, or passwords->answered */
    struct passwords *passwords;
    struct work *work; /* NULL: its answer is there */
    password_fn fn;
    void *arg;
    int rc;
};

/* What a worker does. */
struct work {
    struct list link, jobs;
    struct passwords *passwords;
    uv_work_t uv;
    bool running, compares, nobody;
    bool alone;          /* No other work of its name was there when it came. */
    uint64_t name, round; /* name: a keyed hash; 0 for a new password */
    uint8_t mark[MARK_BYTES]; /* of a comparison */
    uint8_t password[AUTH_PASSWORD_MAX_BYTES + 1]; /* one more, to be too long */
    size_t password_len;
    unsigned cost;
    char hash[PASSWORD_HASH_BYTES + 1];
    size_t hash_len;
    int rc;
};

struct passwords {
    uv_loop_t *loop;
    struct list works, answered;
    size_t n_jobs;
    unsigned running, workers;
    uint64_t round; /* of the last work that was started in order */
    bool newest_next;
    uv_idle_t idle; /* active while there are answers to give */
    uint64_t uses;
    uint64_t cost_revision; /* of the users, as of which */
    unsigned cost;          /* is the highest of their hashes */
    uint8_t key[MARK_BYTES];
    struct known known[KNOWN_SETS][KNOWN_WAYS];
};

/* ---- what was right ---- */

static bool make_mark(const struct passwords *p, const struct auth_user *user, bool nobody, struct slice password,
                      uint8_t mark[MARK_BYTES])
{
    struct bytes text;
    unsigned n = 0;
    bool good;

    bytes_init(&text);
    bytes_u8(&text, nobody);
    bytes_u64(&text, user->stamp);
    bytes_u32_slice(&text, user->name);
    bytes_append(&text, password);
    good = bytes_status(&text) == 0 && HMAC(EVP_sha256(), p->key, sizeof p->key, text.data, text.len, mark, &n) != NULL;
    OPENSSL_cleanse(text.data, text.len);
    bytes_fini(&text);
    return good;
}

static struct known *find_known(struct passwords *p, const uint8_t mark[MARK_BYTES])
{
    struct known *set = p->known[get_le32(mark) % KNOWN_SETS];

    for (size_t i = 0; i < KNOWN_WAYS; i++)
        if (set[i].used != 0 && CRYPTO_memcmp(set[i].mark, mark, MARK_BYTES) == 0)
            return &set[i];
    return NULL;
}

/* In place of the one that has not been asked for the longest. */
static void remember(struct passwords *p, const uint8_t mark[MARK_BYTES])
{
    struct known *set = p->known[get_le32(mark) % KNOWN_SETS], *oldest = &set[0];

    for (size_t i = 1; i < KNOWN_WAYS; i++)
        if (set[i].used < oldest->used)
            oldest = &set[i];
    memcpy(oldest->mark, mark, MARK_BYTES);
    oldest->used = ++p->uses;
}

/* ---- workers ---- */

/* Of "$2a$10$..."; 0: it is none. */
static unsigned cost_of(struct slice hash)
{
    return password_is_hash(hash) ? (unsigned)(hash.data[4] - '0') * 10 + (unsigned)(hash.data[5] - '0') : 0;
}

/* A comparison of cost c takes 2^c rounds. With others of cost c, c + 1 and so on below `cost` the sum is 2^cost. */
static void fill_up(struct slice hash, unsigned cost)
{
    const struct slice any = slice_make("x", 1);
    char unused[PASSWORD_HASH_BYTES + 1];
    unsigned c = cost_of(hash);

    if (c == 0)
        (void)password_hash(any, cost, unused);
    for (; c != 0 && c < cost; c++)
        (void)password_hash(any, c, unused);
}

static void run_work(uv_work_t *uv)
{
    struct work *w = uv->data;
    const struct slice password = slice_make(w->password, w->password_len), hash = slice_make(w->hash, w->hash_len);

    if (w->compares) {
        w->rc = password_matches(password, hash) && !w->nobody;
        if (w->rc == 0)
            fill_up(hash, w->cost);
    } else
        w->rc = password_hash(password, w->cost, w->hash);
}

static void start_works(struct passwords *p);

static void free_work(struct work *w)
{
    list_remove(&w->link);
    OPENSSL_cleanse(w, sizeof *w);
    free(w);
}

/* Frees the first job of a list, and returns a copy for its callback. */
static struct password_job take_job(struct passwords *p, struct list *jobs)
{
    struct password_job *j = LIST_ITEM(jobs->next, struct password_job, link);
    const struct password_job copy = *j;

    list_remove(&j->link);
    jobs->next = copy.link.next; /* it is so already, which gcc's analyser does not see */
    p->n_jobs--;
    free(j);
    return copy;
}

static void work_done(uv_work_t *uv, int status)
{
    struct work *w = uv->data;
    struct passwords *p = w->passwords;
    const struct slice hash = w->compares ? slice_make(NULL, 0) : slice_from_str(w->rc == 0 ? w->hash : "");

    p->running--;
    if (w->compares && w->rc == 1)
        remember(p, w->mark);
    while (!list_empty(&w->jobs)) {
        const struct password_job copy = take_job(p, &w->jobs);

        copy.fn(copy.arg, w->rc, hash);
    }
    free_work(w);
    start_works(p);
}

/* NULL: none waits. */
static struct work *next_work(struct passwords *p)
{
    struct work *in_order = NULL, *newest = NULL;

    LIST_FOREACH(it, &p->works)
    {
        struct work *w = LIST_ITEM(it, struct work, link);

        if (!w->running && (in_order == NULL || w->round < in_order->round))
            in_order = w;
        if (!w->running && w->alone)
            newest = w;
    }
    if (in_order == NULL)
        return NULL;
    p->newest_next = !p->newest_next;
    if (!p->newest_next && newest != NULL)
        return newest;
    p->round = in_order->round;
    return in_order;
}

static void start_works(struct passwords *p)
{
    struct work *w;

    while (p->running < p->workers && (w = next_work(p)) != NULL) {
        w->running = true;
        p->running++;
        w->uv.data = w;
        uv_queue_work(p->loop, &w->uv, run_work, work_done);
    }
}

/* ---- asking ---- */

struct costs {
    struct store_read *read;
    struct arena arena;
    unsigned highest;
    int rc;
};

static int look_at_cost(void *ctx, struct slice name)
{
    struct costs *c = ctx;
    struct auth_user user;
    unsigned cost;

    arena_reset(&c->arena);
    c->rc = store_auth_user(c->read, name, &c->arena, &user);
    cost = c->rc == 0 ? cost_of(user.hash) : 0;
    if (cost > c->highest)
        c->highest = cost;
    return c->rc < 0;
}

int passwords_look(struct passwords *p, struct store_read *r, const struct auth_state *state)
{
    struct costs c = {.read = r};
    int rc;

    if (p->cost_revision == state->revision)
        return 0;
    arena_init(&c.arena);
    rc = store_auth_users(r, look_at_cost, &c);
    arena_fini(&c.arena);
    if (rc < 0 || c.rc < 0)
        return rc < 0 ? rc : c.rc;
    p->cost = c.highest;
    p->cost_revision = state->revision;
    return 0;
}

static struct password_job *new_job(struct passwords *p, password_fn fn, void *arg, bool *ret_full)
{
    struct password_job *j;

    *ret_full = p->n_jobs >= AUTH_QUEUE_MAX;
    j = *ret_full ? NULL : calloc(1, sizeof *j);
    if (j == NULL)
        return NULL;
    *j = (struct password_job){.passwords = p, .fn = fn, .arg = arg};
    p->n_jobs++;
    return j;
}

static struct work *new_work(struct passwords *p, uint64_t name, struct slice password)
{
    struct work *w = calloc(1, sizeof *w);

    if (w == NULL)
        return NULL;
    w->passwords = p;
    w->name = name;
    w->round = p->round + 1;
    w->alone = true;
    LIST_FOREACH(it, &p->works)
    {
        const struct work *other = LIST_ITEM(it, struct work, link);

        w->alone = w->alone && other->name != name;
        if (other->name == name && other->round >= w->round)
            w->round = other->round + 1;
    }
    list_init(&w->jobs);
    w->password_len = password.len < sizeof w->password ? password.len : sizeof w->password;
    if (w->password_len > 0)
        memcpy(w->password, password.data, w->password_len);
    list_push_back(&p->works, &w->link);
    return w;
}

static struct password_job *join(struct password_job *j, struct work *w)
{
    if (w == NULL) {
        j->passwords->n_jobs--;
        free(j);
        return NULL;
    }
    j->work = w;
    list_push_back(&w->jobs, &j->link);
    start_works(j->passwords);
    return j;
}

struct password_job *passwords_hash(struct passwords *p, struct slice password, unsigned cost, password_fn fn, void *arg,
                                    bool *ret_full)
{
    struct password_job *j = new_job(p, fn, arg, ret_full);
    struct work *w = j != NULL ? new_work(p, 0, password) : NULL;

    if (w != NULL)
        w->cost = cost;
    return j != NULL ? join(j, w) : NULL;
}

static void give_answers(uv_idle_t *idle)
{
    struct passwords *p = idle->data;

    uv_idle_stop(idle);
    while (!list_empty(&p->answered)) {
        const struct password_job copy = take_job(p, &p->answered);

        copy.fn(copy.arg, copy.rc, slice_make(NULL, 0));
    }
}

static struct work *find_work(struct passwords *p, const uint8_t mark[MARK_BYTES])
{
    LIST_FOREACH_SAFE(it, &p->works)
    {
        struct work *w = LIST_ITEM(it, struct work, link);

        if (w->compares && CRYPTO_memcmp(w->mark, mark, MARK_BYTES) == 0)
            return w;
    }
    return NULL;
}

struct password_job *passwords_compare(struct passwords *p, struct slice password, const struct auth_user *user, bool nobody,
                                       password_fn fn, void *arg, bool *ret_full)
{
    struct password_job *j = new_job(p, fn, arg, ret_full);
    const struct auth_user only_name = {.name = user->name};
    uint8_t mark[MARK_BYTES], name[MARK_BYTES];
    struct known *known;
    struct work *w;

    if (j == NULL)
        return NULL;
    if (!make_mark(p, user, nobody, password, mark) || !make_mark(p, &only_name, false, slice_make(NULL, 0), name))
        return join(j, NULL);
    known = find_known(p, mark);
    if (known != NULL) {
        known->used = ++p->uses;
        j->rc = 1;
        list_push_back(&p->answered, &j->link);
        uv_idle_start(&p->idle, give_answers);
        return j;
    }
    w = find_work(p, mark);
    if (w == NULL && (w = new_work(p, get_le64(name), password)) != NULL) {
        w->compares = true;
        w->nobody = nobody;
        w->cost = p->cost;
        memcpy(w->mark, mark, MARK_BYTES);
        w->hash_len = user->hash.len < sizeof w->hash ? user->hash.len : 0;
        if (w->hash_len > 0)
            memcpy(w->hash, user->hash.data, w->hash_len);
    }
    return join(j, w);
}

void passwords_cancel(struct password_job *j)
{
    struct work *w = j != NULL ? j->work : NULL;

    if (j == NULL)
        return;
    list_remove(&j->link);
    j->passwords->n_jobs--;
    free(j);
    if (w != NULL && list_empty(&w->jobs) && !w->running)
        free_work(w);
}

/* ---- life ---- */

struct passwords *passwords_new(uv_loop_t *loop)
{
    struct passwords *p = calloc(1, sizeof *p);

    if (p == NULL)
        return NULL;
    if (getrandom(p->key, sizeof p->key, 0) != sizeof p->key) {
        free(p);
        return NULL;
    }
    p->loop = loop;
    p->workers = sysconf(_SC_NPROCESSORS_ONLN) >= 4 ? AUTH_WORKERS_MAX : 1;
    list_init(&p->works);
    list_init(&p->answered);
    uv_idle_init(loop, &p->idle);
    uv_unref((uv_handle_t *)&p->idle);
    p->idle.data = p;
    return p;
}

void passwords_close(struct passwords *p)
{
    uv_close((uv_handle_t *)&p->idle, NULL);
}

void passwords_free(struct passwords *p)
{
    if (p == NULL)
        return;
    OPENSSL_cleanse(p, sizeof *p);
    free(p);
}
