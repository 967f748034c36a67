#include "fs/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/password.h"
#include "fs/mount.h"

#define LOGIN_AGAIN_MS 5000 /* between looks at a password file that was not right */

/* One comparison. The thread's until done is set, then the loop's. */
struct login {
    atomic_bool done;
    bool matches;
    int rc; /* of reading the file */
    uint64_t stamp;
    char hash[PASSWORD_HASH_BYTES + 1];
    const char *path;
};

void rights_init(struct rights *r)
{
    *r = (struct rights){0};
    arena_init(&r->arena);
}

void rights_fini(struct rights *r)
{
    arena_fini(&r->arena); /* a comparison that is under way ends with the process */
}

/* ---- the password ---- */

/* The first line. */
static int read_password(const char *path, char *buf, size_t size, struct slice *ret_password)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, buf, size) : -1;
    int rc = n < 0 ? -errno : 0;

    if (fd >= 0)
        close(fd);
    if (rc < 0)
        return rc;
    *ret_password = password_line(slice_make(buf, (size_t)n));
    return 0;
}

static int compare(const char *path, struct slice hash, bool *ret_matches)
{
    char buf[PASSWORD_LINE_BYTES];
    struct slice password;
    int rc = read_password(path, buf, sizeof(buf), &password);

    if (rc == 0)
        *ret_matches = password_matches(password, hash);
    explicit_bzero(buf, sizeof(buf));
    return rc;
}

static int find_user(struct mount *m, struct arena *arena, struct auth_state *ret_state, struct auth_user *ret_user)
{
    struct store_read *r;
    int rc = store_read_begin(m->store, &r);

    if (rc < 0)
        return rc;
    rc = store_auth_state(r, ret_state);
    if (rc == 0)
        rc = store_auth_user(r, slice_from_str(m->opt.user), arena, ret_user);
    store_read_end(r);
    return rc;
}

int rights_login(struct mount *m)
{
    const char *name = m->opt.user, *path = m->opt.password_file;
    struct auth_state state = {0};
    struct auth_user user = {0};
    struct arena arena;
    bool matches = false;
    int rc;

    if (name == NULL)
        return 0;
    arena_init(&arena);
    rc = find_user(m, &arena, &state, &user);
    if (rc == 0 || rc == -ENOENT) {
        int read = compare(path, user.hash, &matches);

        if (read < 0) {
            log_error(&m->log, "password-file=%s: %s", path, strerror(-read));
            rc = -EPERM;
        } else if (!matches && (state.enabled || rc == 0)) {
            log_error(&m->log, "user=%s: unknown user, or wrong password in %s", name, path);
            rc = -EPERM;
        } else if (!state.enabled) {
            log_warn(&m->log, "user=%s: authentication is disabled: until it is enabled, this mount gives access to all keys",
                     name);
            rc = 0;
        }
    }
    m->rights.stamp = matches ? user.stamp : 0;
    arena_fini(&arena);
    if (rc == 0)
        rights_renew(m);
    return rc;
}

static void *run_login(void *arg)
{
    struct login *l = arg;

    l->rc = compare(l->path, slice_from_str(l->hash), &l->matches);
    atomic_store(&l->done, true);
    return NULL;
}

/* The user is new, or has another password: with authentication nothing is granted until the file has it too. */
static void start_login(struct mount *m)
{
    struct rights *r = &m->rights;
    struct login *l = calloc(1, sizeof(*l));
    struct auth_state state;
    struct auth_user user = {0};
    struct arena arena;
    pthread_t thread;
    int rc = -ENOMEM;

    r->login_ms = client_now_ms() + LOGIN_AGAIN_MS;
    arena_init(&arena);
    if (l != NULL)
        rc = find_user(m, &arena, &state, &user);
    if (rc == 0 && user.hash.len == PASSWORD_HASH_BYTES) {
        memcpy(l->hash, user.hash.data, PASSWORD_HASH_BYTES);
        l->stamp = user.stamp;
        l->path = m->opt.password_file;
        rc = -pthread_create(&thread, NULL, run_login, l);
        if (rc == 0) {
            pthread_detach(thread);
            r->login = l;
            l = NULL;
        }
    }
    free(l);
    arena_fini(&arena);
}

static void end_login(struct mount *m)
{
    struct rights *r = &m->rights;
    struct login *l = r->login;

    r->login = NULL;
    if (l->rc == 0 && l->matches) {
        r->stamp = l->stamp;
        r->known = false;
        log_info(&m->log, "user=%s: password accepted", m->opt.user);
    } else if (r->wrong_stamp != l->stamp) {
        r->wrong_stamp = l->stamp;
        log_error(&m->log, "user=%s: access denied: wrong password in %s%s%s", m->opt.user,
                  m->opt.password_file, l->rc < 0 ? ": " : "", l->rc < 0 ? strerror(-l->rc) : "");
    }
    free(l);
}

/* ---- what is granted ---- */

static void take(struct mount *m, struct store_read *read, const struct auth_state *state)
{
    struct rights *r = &m->rights;
    int rc;

    arena_reset(&r->arena);
    r->granted = NULL;
    rc = store_auth_rights(read, slice_from_str(m->opt.user), &r->arena, &r->granted);
    if (rc < 0)
        r->granted = NULL;
    r->unproved = r->granted != NULL && auth_rights_stamp(r->granted) != r->stamp;
    if (r->unproved)
        r->granted = NULL;
    r->all = !state->enabled || (r->granted != NULL && auth_rights_are_root(r->granted));
    r->known = rc == 0 || rc == -ENOENT;
    r->enabled = state->enabled;
    r->revision = state->revision;
    r->epoch = m->epoch;
    r->changes++;
}

void rights_renew(struct mount *m)
{
    struct rights *r = &m->rights;
    struct auth_state state;
    struct store_read *read;

    if (m->opt.user == NULL || m->store == NULL)
        return;
    if (r->login != NULL && atomic_load(&r->login->done))
        end_login(m);
    if (store_read_begin(m->store, &read) < 0)
        return;
    if (store_auth_state(read, &state) == 0 &&
        (!r->known || state.enabled != r->enabled || state.revision != r->revision || r->epoch != m->epoch))
        take(m, read, &state);
    explicit_bzero(&state, sizeof(state));
    store_read_end(read);
    if (r->unproved && r->login == NULL && client_now_ms() >= r->login_ms)
        start_login(m);
}

struct auth_caller rights_caller(const struct mount *m, uint16_t kind)
{
    const struct auth_caller nobody = {0};

    /* The mount allocates inode numbers, stages content and ends its leases whatever the user may still do. It grants leases in
     * the user's name, who becomes their owner. */
    if (m->opt.user == NULL || kind == COMMAND_ALLOC_INODES || kind == COMMAND_LEASE_REVOKE || kind == COMMAND_FILE_TXN)
        return nobody;
    return (struct auth_caller){slice_from_str(m->opt.user), AUTH_REVISION_ANY};
}

/* ---- asking ---- */

bool rights_bind(const struct mount *m)
{
    return m->opt.user != NULL && !m->rights.all;
}

static bool may(const struct mount *m, int access, struct slice key)
{
    const struct slice one = {NULL, 0};

    return !rights_bind(m) || (m->rights.granted != NULL && auth_rights_allow(m->rights.granted, access, key, one));
}

static bool touches(const struct mount *m, struct slice key, struct slice end)
{
    return auth_rights_touch(m->rights.granted, AUTH_READ, key, end) ||
           auth_rights_touch(m->rights.granted, AUTH_WRITE, key, end);
}

bool rights_show(const struct mount *m, struct slice path, bool is_dir)
{
    struct bytes key, end;
    bool shown;

    if (may(m, AUTH_READ, path) || may(m, AUTH_WRITE, path))
        return true;
    if (!is_dir || m->rights.granted == NULL)
        return false;
    bytes_init(&key);
    bytes_init(&end);
    bytes_append(&key, path);
    bytes_u8(&key, '/');
    bytes_append(&end, path);
    bytes_u8(&end, '/' + 1);
    shown = bytes_status(&key) == 0 && bytes_status(&end) == 0 && touches(m, bytes_slice(&key), bytes_slice(&end));
    bytes_fini(&key);
    bytes_fini(&end);
    return shown;
}

bool rights_show_place(const struct mount *m, const struct name_place *p, bool is_dir)
{
    if (p->root || p->kind == NAME_RAW || p->kind == NAME_BARE || p->kind == NAME_PIECE)
        return true; /* of a piece, view.c asks for the names that it is a part of */
    return rights_show(m, bytes_slice(&p->key), is_dir && p->kind == NAME_NODE);
}

bool rights_show_child(const struct mount *m, enum name_kind kind, struct slice dir, struct slice component)
{
    struct bytes key;
    bool shown;

    if (!rights_bind(m))
        return true;
    bytes_init(&key);
    bytes_append(&key, dir);
    if (kind == NAME_NODE)
        bytes_u8(&key, '/');
    bytes_append(&key, component);
    shown = bytes_status(&key) == 0 && rights_show(m, bytes_slice(&key), true);
    bytes_fini(&key);
    return shown;
}

int rights_absent(const struct mount *m, const struct name_place *p)
{
    return rights_show_place(m, p, true) ? -ENOENT : -EACCES;
}

int rights_ask(const struct mount *m, const struct name_place *p, int access)
{
    if (p->kind != NAME_NODE && p->kind != NAME_VALUE && p->kind != NAME_SLASH)
        return 0;
    return may(m, access, bytes_slice(&p->key)) ? 0 : -EACCES;
}

/* The place that a dead node had: the last key of the node that lost its name, and the names below that one. */
static int last_place(const struct inode *i, struct name_place *p)
{
    const struct inode *top = i;
    int rc;

    while (top->parent != NULL)
        top = top->parent;
    if (top->last_key.data == NULL)
        return -EACCES;
    bytes_reset(&p->key);
    bytes_append(&p->key, top->last_key);
    p->kind = NAME_NODE;
    p->root = false;
    for (rc = bytes_status(&p->key); rc == 0 && top != i;) {
        const struct inode *below = i;

        while (below->parent != top)
            below = below->parent;
        rc = name_step(p, below->name);
        top = below;
    }
    return rc;
}

static int place_of(const struct mount *m, const struct inode *i, struct name_place *p)
{
    return inode_is_dead(&m->inodes, i) ? last_place(i, p) : view_place(m, i, p);
}

void rights_keep_key(const struct mount *m, struct inode *i, const struct name_place *p)
{
    struct name_place last;
    uint8_t *copy = NULL;

    if (m->opt.user == NULL)
        return;
    name_place_init(&last);
    if (p == NULL && last_place(i, &last) == 0)
        p = &last;
    if (p != NULL && p->key.len != 0 && p->kind != NAME_PIECE)
        copy = malloc(p->key.len);
    if (copy != NULL)
        memcpy(copy, p->key.data, p->key.len);
    free((void *)i->last_key.data);
    i->last_key = slice_make(copy, copy != NULL ? p->key.len : 0); /* without a key nothing is granted */
    name_place_fini(&last);
}

int rights_ask_node(const struct mount *m, const struct inode *i, int access)
{
    struct name_place p;
    int rc;

    if (!rights_bind(m))
        return 0;
    name_place_init(&p);
    rc = place_of(m, i, &p);
    if (rc == 0 && i->type == S_IFDIR)
        rc = rights_show_place(m, &p, true) ? 0 : -EACCES;
    else if (rc == 0)
        rc = rights_ask(m, &p, access);
    name_place_fini(&p);
    return rc;
}

int rights_open(const struct mount *m, const struct name_place *p, int flags)
{
    const int access = flags & O_ACCMODE;
    int rc = access != O_WRONLY ? rights_ask(m, p, AUTH_READ) : 0;

    return rc == 0 && (access != O_RDONLY || (flags & O_TRUNC) != 0) ? rights_ask(m, p, AUTH_WRITE) : rc;
}

int rights_ask_handle(const struct mount *m, struct handle *h)
{
    struct name_place p;
    int rc = 0;

    if (h->echo || h->rights == m->rights.changes)
        return 0;
    name_place_init(&p);
    if (rights_bind(m))
        rc = place_of(m, h->node, &p);
    if (rc == 0 && rights_bind(m))
        rc = rights_open(m, &p, h->flags & O_ACCMODE);
    name_place_fini(&p);
    if (rc == 0)
        h->rights = m->rights.changes;
    return rc;
}
