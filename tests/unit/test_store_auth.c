/* Users, roles and permissions in the store: the commands by example, and random requests by users of overlapping roles
 * against a naive model, while the roles change. SEED=n OPS=n */
#include "tests/unit/store_fixture.h"

#include <errno.h>
#include <time.h>

#include "store/auth.h"

/* ---- commands ---- */

static uint16_t change(struct fixture *f, uint16_t kind, struct auth_op op)
{
    return fixture_apply(f, (struct command){.kind = kind, .auth = op}).status;
}

static uint16_t add_user(struct fixture *f, const char *user)
{
    return change(f, COMMAND_USER_ADD, (struct auth_op){.user = S(user), .hash = S("hash")});
}

static uint16_t add_role(struct fixture *f, const char *role)
{
    return change(f, COMMAND_ROLE_ADD, (struct auth_op){.role = S(role)});
}

static uint16_t give_role(struct fixture *f, const char *user, const char *role)
{
    return change(f, COMMAND_USER_GRANT_ROLE, (struct auth_op){.user = S(user), .role = S(role)});
}

static uint16_t permit(struct fixture *f, const char *role, int access, const char *key, struct slice end)
{
    return change(f, COMMAND_ROLE_GRANT, (struct auth_op){.role = S(role), .permission = {access, S(key), end}});
}

static uint16_t enable(struct fixture *f)
{
    return change(f, COMMAND_AUTH_ENABLE, (struct auth_op){.secret = S("sixteen letters.")});
}

static struct auth_state state_of(struct fixture *f)
{
    struct auth_state s;
    struct store_read *r;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_auth_state(r, &s));
    store_read_end(r);
    return s;
}

static uint64_t revision_of(struct fixture *f)
{
    return state_of(f).revision;
}

/* As a client that authenticated just now. */
static uint16_t as(struct fixture *f, const char *user, struct command cmd)
{
    cmd.user = S(user);
    cmd.auth_revision = revision_of(f);
    return fixture_apply(f, cmd).status;
}

static void begin_with_root(struct fixture *f)
{
    fixture_begin(f);
    assert_int_equal(STATUS_OK, add_user(f, "root"));
    assert_int_equal(STATUS_OK, give_role(f, "root", "root"));
    assert_int_equal(STATUS_OK, enable(f));
}

static struct command put_of(const char *key)
{
    return (struct command){.kind = COMMAND_PUT, .put = {.key = S(key), .value = S("v")}};
}

static struct command file_of(uint16_t kind, const char *path, const char *path2)
{
    return (struct command){.kind = kind,
                            .file = {.path = S(path), .path2 = S(path2), .flags = kind == COMMAND_FILE_WRITE ? FILE_CREATE : 0}};
}

/* ---- by example ---- */

static void changes_answer_as_etcd_does(void **state)
{
    const struct slice none = {NULL, 0};
    struct fixture f;

    fixture_begin(&f);
    assert_int_equal(1, revision_of(&f));
    assert_int_equal(STATUS_ROOT_USER_NOT_FOUND, enable(&f));
    assert_int_equal(STATUS_USER_EMPTY, add_user(&f, ""));
    assert_int_equal(STATUS_OK, add_user(&f, "root"));
    assert_int_equal(STATUS_USER_EXISTS, add_user(&f, "root"));
    assert_int_equal(STATUS_ROOT_ROLE_NOT_GRANTED, enable(&f));
    assert_int_equal(2, revision_of(&f));
    assert_int_equal(STATUS_OK, give_role(&f, "root", "root")); /* without there being one */
    assert_int_equal(STATUS_OK, give_role(&f, "root", "root"));
    assert_int_equal(3, revision_of(&f)); /* the second changed nothing */
    assert_int_equal(STATUS_ROLE_NOT_FOUND, give_role(&f, "root", "r"));
    assert_int_equal(STATUS_USER_NOT_FOUND, give_role(&f, "ann", "r"));
    assert_int_equal(STATUS_ROLE_EMPTY, add_role(&f, ""));
    assert_int_equal(STATUS_OK, add_role(&f, "r"));
    assert_int_equal(STATUS_ROLE_EXISTS, add_role(&f, "r"));
    assert_int_equal(STATUS_AUTH_INVALID_CHANGE, permit(&f, "r", AUTH_READ, "", none));
    assert_int_equal(STATUS_AUTH_INVALID_CHANGE, permit(&f, "r", AUTH_READ, "b", S("a")));
    assert_int_equal(STATUS_OK, permit(&f, "r", AUTH_READ, "b", slice_make("", 1)));
    assert_int_equal(STATUS_PERMISSION_NOT_GRANTED,
                     change(&f, COMMAND_ROLE_REVOKE, (struct auth_op){.role = S("r"), .permission = {0, S("b"), none}}));
    assert_int_equal(STATUS_OK, enable(&f));
    assert_int_equal(5, revision_of(&f));
    assert_int_equal(STATUS_AUTH_INVALID_CHANGE, change(&f, COMMAND_USER_DELETE, (struct auth_op){.user = S("root")}));
    assert_int_equal(STATUS_AUTH_INVALID_CHANGE, change(&f, COMMAND_ROLE_DELETE, (struct auth_op){.role = S("root")}));
    assert_int_equal(STATUS_AUTH_INVALID_CHANGE,
                     change(&f, COMMAND_USER_REVOKE_ROLE, (struct auth_op){.user = S("root"), .role = S("root")}));
    assert_int_equal(STATUS_OK, change(&f, COMMAND_AUTH_DISABLE, (struct auth_op){0}));
    assert_int_equal(STATUS_OK, change(&f, COMMAND_AUTH_DISABLE, (struct auth_op){0}));
    assert_int_equal(6, revision_of(&f));
    fixture_end(&f);
}

static void a_deleted_role_is_taken_from_its_users(void **state)
{
    struct auth_user user;
    struct store_read *r;
    struct fixture f;

    begin_with_root(&f);
    add_user(&f, "ann");
    for (const char *role = "zyx"; *role != '\0'; role++) {
        add_role(&f, role);
        assert_int_equal(STATUS_OK, give_role(&f, "ann", role));
    }
    assert_int_equal(STATUS_OK, change(&f, COMMAND_ROLE_DELETE, (struct auth_op){.role = S("yx")}));
    assert_int_equal(0, store_read_begin(f.store, &r));
    assert_int_equal(0, store_auth_user(r, S("ann"), &f.arena, &user));
    store_read_end(r);
    assert_int_equal(2, user.n_roles);
    assert_slice("x", user.roles[0]);
    assert_slice("zyx", user.roles[1]);
    fixture_end(&f);
}

static void who_asks_decides(void **state)
{
    struct command cmd = put_of("a");
    struct fixture f;

    begin_with_root(&f);
    add_user(&f, "ann");
    assert_int_equal(STATUS_OK, fixture_apply(&f, cmd).status); /* the cluster's own */
    assert_int_equal(STATUS_USER_EMPTY, as(&f, "", cmd));
    assert_int_equal(STATUS_OK, as(&f, "root", cmd));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", cmd));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "nobody", cmd));
    cmd.user = S("root");
    cmd.auth_revision = revision_of(&f) - 1;
    assert_int_equal(STATUS_AUTH_OLD_REVISION, fixture_apply(&f, cmd).status);
    cmd = (struct command){.kind = COMMAND_USER_DELETE, .auth = {.user = S("ann")}};
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", cmd));
    cmd = (struct command){.kind = COMMAND_COMPACT, .compact = {.revision = 1}};
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", cmd));
    assert_int_equal(STATUS_OK, as(&f, "root", cmd));
    fixture_end(&f);
}

/* Whoever may attach a key to a lease could take the others with it. */
static void a_lease_belongs_to_who_may_write_its_keys(void **state)
{
    struct command mine = put_of("mine"), revoke = {.kind = COMMAND_LEASE_REVOKE, .lease = {.id = 7}};
    struct fixture f;

    begin_with_root(&f);
    add_user(&f, "ann");
    add_role(&f, "r");
    permit(&f, "r", AUTH_WRITE, "mine", slice_make(NULL, 0));
    give_role(&f, "ann", "r");
    assert_int_equal(STATUS_OK, as(&f, "ann", (struct command){.kind = COMMAND_LEASE_GRANT, .lease = {.id = 7, .ttl_s = 60}}));
    mine.put.lease = 7;
    assert_int_equal(STATUS_OK, as(&f, "ann", mine));
    fixture_apply(&f, (struct command){.kind = COMMAND_PUT, .put = {.key = S("other"), .lease = 7}});
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", mine));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", revoke));
    assert_int_equal(STATUS_OK, as(&f, "root", revoke));
    fixture_end(&f);
}

static void a_lease_of_locks_or_staged_content_has_an_owner(void **state)
{
    enum { CLUSTERS = 1, ANNS, OLD_LOCKS, OLD_STAGED, PLAIN };
    struct op staged = {.kind = OP_PUT, .put = {.key = S("n"), .value = S("v"), .lease = OLD_STAGED, .mode = PUT_STAGE}};
    struct command grant = {.kind = COMMAND_LEASE_GRANT, .lease = {.ttl_s = 60, .owned = true}};
    struct command revoke = {.kind = COMMAND_LEASE_REVOKE}, put = put_of("/app/k");
    struct command take = file_of(COMMAND_FILE_WRITE, "/app/f", "");
    struct command lock = {.kind = COMMAND_FILE_LOCK,
                           .lock = {.ino = 5, .session = 1, .kind = LOCK_POSIX, .type = LOCK_SHARED, .lease = OLD_LOCKS}};
    struct fixture f;

    begin_with_root(&f);
    add_role(&f, "app");
    permit(&f, "app", AUTH_READWRITE, "/app/", S("/app0"));
    add_user(&f, "ann");
    add_user(&f, "bob");
    give_role(&f, "ann", "app");
    give_role(&f, "bob", "app");
    fixture_apply(&f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = VERSION_0_3});
    for (grant.lease.id = CLUSTERS; grant.lease.id <= PLAIN; grant.lease.id++)
        assert_int_equal(STATUS_OK, fixture_apply(&f, grant).status);
    assert_int_equal(STATUS_OK, fixture_apply(&f, lock).status);
    assert_int_equal(STATUS_OK, fixture_apply(&f, (struct command){.kind = COMMAND_FILE_TXN,
                                                                   .txn = {.success = &staged, .n_success = 1}}).status);
    for (revoke.lease.id = CLUSTERS; revoke.lease.id <= ANNS; revoke.lease.id++)
        assert_int_equal(STATUS_OK, as(&f, "bob", revoke)); /* as members of 0.3 answer */

    fixture_apply(&f, (struct command){.kind = COMMAND_CLUSTER_VERSION, .cluster_version.version = VERSION_0_4});
    grant.lease.id = CLUSTERS;
    assert_int_equal(STATUS_OK, fixture_apply(&f, grant).status);
    grant.lease.id = ANNS;
    assert_int_equal(STATUS_OK, as(&f, "ann", grant));
    fixture_apply(&f, (struct command){.kind = COMMAND_LEASE_CHECKPOINT, .checkpoint = {&(struct lease_checkpoint){ANNS, 9}, 1}});
    for (int64_t id = CLUSTERS; id <= PLAIN; id++) {
        put.put.lease = revoke.lease.id = id;
        assert_int_equal(id == PLAIN ? STATUS_OK : STATUS_PERMISSION_DENIED, as(&f, "bob", put));
        assert_int_equal(id == PLAIN ? STATUS_OK : STATUS_PERMISSION_DENIED, as(&f, "bob", revoke));
    }
    assert_int_equal(STATUS_OK, as(&f, "ann", lock)); /* her mount goes on with the lease that it has */
    lock.lock.lease = ANNS;
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "bob", lock));
    take.file.flags |= PUT_STAGED;
    take.file.value = slice_make("\0\0\0\0\0\0\0\2n", 9);
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "bob", take));
    revoke.lease.id = ANNS;
    assert_int_equal(STATUS_OK, as(&f, "ann", revoke));
    revoke.lease.id = CLUSTERS;
    assert_int_equal(STATUS_OK, as(&f, "root", revoke));
    fixture_end(&f);
}

static void files_are_their_keys_and_directories_all_below_them(void **state)
{
    struct fixture f;

    begin_with_root(&f);
    add_user(&f, "ann");
    add_role(&f, "r");
    permit(&f, "r", AUTH_READWRITE, "/ann/", S("/ann0"));
    permit(&f, "r", AUTH_WRITE, "/drop/", S("/drop0"));
    permit(&f, "r", AUTH_READ, "/read/", S("/read0"));
    give_role(&f, "ann", "r");
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_MKDIR, "/ann", "")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_MKDIR, "/ann/d", "")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_WRITE, "/ann/d/f", "")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_MKDIR, "/drop", "")));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_MKDIR, "/other", "")));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_MKDIR, "/read", "")));
    fixture_apply(&f, file_of(COMMAND_FILE_MKDIR, "/read", ""));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_WRITE, "/read/f", "")));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_RENAME, "/ann/d", "/read/d")));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_RENAME, "/ann/d", "/d")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_RENAME, "/ann/d", "/drop/d")));
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_RENAME, "/drop/d", "/ann/d"))); /* not to be read */
    assert_int_equal(STATUS_PERMISSION_DENIED, as(&f, "ann", file_of(COMMAND_FILE_SETATTR, "", "")));
    assert_int_equal(STATUS_OK, as(&f, "root", file_of(COMMAND_FILE_SETATTR, "", "")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_UNLINK, "/drop/d/f", "")));
    assert_int_equal(STATUS_OK, as(&f, "ann", file_of(COMMAND_FILE_RMDIR, "/drop/d", "")));
    fixture_end(&f);
}

/* ---- random requests against a naive model ----
 *
 * Keys are single letters. A range begins and ends at one of them, so the key space falls into the letters themselves and what
 * lies between each and the next: 2 * KEYS places, a bit each. A permission is a set of places, and so is what a request touches. */

enum { KEYS = 12, USERS = 5, ROLES = 6, PERMISSIONS = 4 };

struct world {
    struct fixture f;
    uint64_t random;
    struct {
        bool there;
        int n, from[PERMISSIONS], to[PERMISSIONS], access[PERMISSIONS]; /* to: -1 one key, KEYS all behind it */
    } roles[ROLES];
    struct {
        bool there, roles[ROLES];
    } users[USERS];
    char letters[KEYS + 1][2];
};

static size_t below(struct world *w, size_t n)
{
    uint64_t z = w->random += 0x9e3779b97f4a7c15;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
    return (z ^ z >> 31) % n;
}

static const char *user_name(int i)
{
    static const char *const names[] = {"ann", "bob", "cid", "dee", "eve"};

    return names[i];
}

static const char *role_name(int i)
{
    static const char *const names[] = {"ra", "rb", "rc", "rd", "re", "rf"};

    return names[i];
}

static uint32_t places(int from, int to)
{
    uint32_t set = 0;

    for (int i = 2 * from; i < (to < 0 ? 2 * from + 1 : 2 * to); i++)
        set |= 1u << i;
    return set;
}

static struct slice end_of(struct world *w, int to)
{
    return to < 0 ? slice_make(NULL, 0) : to == KEYS ? slice_make("", 1) : S(w->letters[to]);
}

static void draw_range(struct world *w, int *from, int *to)
{
    *from = (int)below(w, KEYS);
    *to = below(w, 3) == 0 ? *from + 1 + (int)below(w, (size_t)(KEYS - *from)) : -1;
}

static uint32_t allowed(struct world *w, int user, int access)
{
    uint32_t set = 0;

    for (int r = 0; r < ROLES; r++)
        for (int i = 0; w->users[user].roles[r] && i < w->roles[r].n; i++)
            if (w->roles[r].access[i] == access || w->roles[r].access[i] == AUTH_READWRITE)
                set |= places(w->roles[r].from[i], w->roles[r].to[i]);
    return set;
}

static void change_something(struct world *w)
{
    int u = (int)below(w, USERS), r = (int)below(w, ROLES);

    switch (below(w, 6)) {
    case 0: /* a user comes or goes */
        if (w->users[u].there) {
            assert_int_equal(STATUS_OK, change(&w->f, COMMAND_USER_DELETE, (struct auth_op){.user = S(user_name(u))}));
            memset(&w->users[u], 0, sizeof(w->users[u]));
        } else {
            assert_int_equal(STATUS_OK, add_user(&w->f, user_name(u)));
            w->users[u].there = true;
        }
        return;
    case 1: /* a role */
        if (w->roles[r].there && below(w, 3) == 0) {
            assert_int_equal(STATUS_OK, change(&w->f, COMMAND_ROLE_DELETE, (struct auth_op){.role = S(role_name(r))}));
            memset(&w->roles[r], 0, sizeof(w->roles[r]));
            for (u = 0; u < USERS; u++)
                w->users[u].roles[r] = false;
        } else if (!w->roles[r].there) {
            assert_int_equal(STATUS_OK, add_role(&w->f, role_name(r)));
            w->roles[r].there = true;
        }
        return;
    case 2:
    case 3: /* who has it */
        if (w->users[u].there && w->users[u].roles[r] && below(w, 2) == 0) {
            assert_int_equal(STATUS_OK, change(&w->f, COMMAND_USER_REVOKE_ROLE,
                                               (struct auth_op){.user = S(user_name(u)), .role = S(role_name(r))}));
            w->users[u].roles[r] = false;
        } else if (w->users[u].there && w->roles[r].there) {
            assert_int_equal(STATUS_OK, give_role(&w->f, user_name(u), role_name(r)));
            w->users[u].roles[r] = true;
        }
        return;
    default: /* what it permits */
        if (!w->roles[r].there)
            return;
        if (w->roles[r].n == PERMISSIONS) {
            int i = --w->roles[r].n;
            struct auth_permission p = {0, S(w->letters[w->roles[r].from[i]]), end_of(w, w->roles[r].to[i])};

            assert_int_equal(STATUS_OK,
                             change(&w->f, COMMAND_ROLE_REVOKE, (struct auth_op){.role = S(role_name(r)), .permission = p}));
        } else {
            int i = w->roles[r].n, access = (int)below(w, 3), from, to;

            draw_range(w, &from, &to);
            for (int j = 0; j < i; j++)
                if (w->roles[r].from[j] == from && w->roles[r].to[j] == to)
                    return;
            assert_int_equal(STATUS_OK, permit(&w->f, role_name(r), access, w->letters[from], end_of(w, to)));
            w->roles[r].from[i] = from;
            w->roles[r].to[i] = to;
            w->roles[r].access[i] = access;
            w->roles[r].n++;
        }
    }
}

struct touched {
    uint32_t read, written;
};

static struct op draw_op(struct world *w, struct touched *t, int depth);

static void draw_txn(struct world *w, struct touched *t, int depth, struct txn *txn)
{
    struct op *ops = arena_array(&w->f.arena, 4, sizeof(*ops));
    struct op_compare *compare = arena_alloc(&w->f.arena, sizeof(*compare));
    int from, to;

    *txn = (struct txn){.compares = compare, .n_compares = below(w, 2), .success = ops, .n_success = below(w, 3),
                        .failure = ops + 2, .n_failure = below(w, 3)};
    draw_range(w, &from, &to);
    *compare = (struct op_compare){.key = S(w->letters[from]), .range_end = end_of(w, to), .target = COMPARE_VERSION};
    if (txn->n_compares > 0)
        t->read |= places(from, to);
    for (size_t i = 0; i < txn->n_success; i++)
        txn->success[i] = draw_op(w, t, depth);
    for (size_t i = 0; i < txn->n_failure; i++)
        txn->failure[i] = draw_op(w, t, depth);
}

static struct op draw_op(struct world *w, struct touched *t, int depth)
{
    bool prev_kv = below(w, 3) == 0;
    struct op op = {0};
    int from, to;

    draw_range(w, &from, &to);
    op.kind = (enum op_kind)(OP_RANGE + below(w, depth < 3 ? 4 : 3));
    switch (op.kind) {
    case OP_RANGE:
        op.range = (struct op_range){.key = S(w->letters[from]), .range_end = end_of(w, to)};
        t->read |= places(from, to);
        break;
    case OP_PUT:
        op.put = (struct op_put){.key = S(w->letters[from]), .value = S("v"), .prev_kv = prev_kv};
        t->written |= places(from, -1);
        t->read |= prev_kv ? places(from, -1) : 0;
        break;
    case OP_DELETE:
        op.del = (struct op_delete){.key = S(w->letters[from]), .range_end = end_of(w, to), .prev_kv = prev_kv};
        t->written |= places(from, to);
        t->read |= prev_kv ? places(from, to) : 0;
        break;
    case OP_TXN:
        op.txn = arena_alloc(&w->f.arena, sizeof(*op.txn));
        draw_txn(w, t, depth + 1, op.txn);
        break;
    }
    return op;
}

static void request_something(struct world *w)
{
    int u = (int)below(w, USERS);
    struct touched t = {0};
    struct command cmd = {0};
    struct op op = draw_op(w, &t, 1);
    bool may = w->users[u].there && (t.read & ~allowed(w, u, AUTH_READ)) == 0 && (t.written & ~allowed(w, u, AUTH_WRITE)) == 0;
    uint16_t status;

    if (op.kind == OP_PUT)
        cmd = (struct command){.kind = COMMAND_PUT, .put = op.put};
    else if (op.kind == OP_DELETE)
        cmd = (struct command){.kind = COMMAND_DELETE_RANGE, .del = op.del};
    else if (op.kind == OP_TXN)
        cmd = (struct command){.kind = COMMAND_TXN, .txn = *op.txn};
    if (op.kind == OP_RANGE) {
        const struct auth_caller caller = {S(user_name(u)), revision_of(&w->f)};
        struct store_read *r;

        assert_int_equal(0, store_read_begin(w->f.store, &r));
        assert_int_equal(0, store_auth_range(r, &caller, AUTH_READ, op.range.key, op.range.range_end, &status));
        store_read_end(r);
    } else {
        status = as(&w->f, user_name(u), cmd);
    }
    if (t.read == 0 && t.written == 0)
        return; /* an empty transaction: nobody is asked */
    if ((status == STATUS_PERMISSION_DENIED) == may)
        fail_msg("%s reads %x of %x, writes %x of %x: %s", user_name(u), t.read, allowed(w, u, AUTH_READ), t.written,
                 allowed(w, u, AUTH_WRITE), status_name(status));
}

static void rights_are_those_of_the_model(void **state)
{
    const char *seed = getenv("SEED"), *ops = getenv("OPS");
    struct world w = {.random = seed != NULL ? strtoull(seed, NULL, 10) : (uint64_t)time(NULL)};
    unsigned long n = ops != NULL ? strtoul(ops, NULL, 10) : 20000;

    printf("SEED=%llu OPS=%lu\n", (unsigned long long)w.random, n);
    begin_with_root(&w.f);
    for (int i = 0; i < KEYS; i++)
        w.letters[i][0] = (char)('a' + i);
    for (unsigned long i = 0; i < n; i++) {
        if (below(&w, 4) == 0)
            change_something(&w);
        else
            request_something(&w);
        arena_reset(&w.f.arena);
    }
    fixture_end(&w.f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_answer_as_etcd_does),
        cmocka_unit_test(a_deleted_role_is_taken_from_its_users),
        cmocka_unit_test(who_asks_decides),
        cmocka_unit_test(a_lease_belongs_to_who_may_write_its_keys),
        cmocka_unit_test(a_lease_of_locks_or_staged_content_has_an_owner),
        cmocka_unit_test(files_are_their_keys_and_directories_all_below_them),
        cmocka_unit_test(rights_are_those_of_the_model),
    };

    return cmocka_run_group_tests_name("store_auth", tests, NULL, NULL);
}
