/* How long a refused password takes says nothing of who is a user: counted in rounds of bcrypt. wrap: crypt_rn */
#include "tests/unit/store_fixture.h"

#include <crypt.h>
#include <uv.h>

#include "base/password.h"
#include "sidecar/auth.h"

static _Atomic uint64_t rounds;

char *__real_crypt_rn(const char *phrase, const char *setting, void *data, int size);
char *__wrap_crypt_rn(const char *phrase, const char *setting, void *data, int size);
char *__wrap_crypt_rn(const char *phrase, const char *setting, void *data, int size)
{
    rounds += 1u << atoi(setting + 4);
    return __real_crypt_rn(phrase, setting, data, size);
}

static void add_user(struct fixture *f, const char *user, unsigned cost)
{
    char hash[PASSWORD_HASH_BYTES + 1];

    assert_int_equal(0, password_hash(S(user), cost, hash)); /* the name is the password */
    assert_int_equal(STATUS_OK, fixture_apply(f, (struct command){.kind = COMMAND_USER_ADD,
                                                                  .auth = {.user = S(user), .hash = S(hash)}}).status);
}

static void on_compared(void *arg, int matches, struct slice hash)
{
    *(int *)arg = matches;
}

/* The answer, and what it took. */
static int ask(struct fixture *f, uv_loop_t *loop, struct passwords *p, const char *name, bool nobody, struct slice password,
               uint64_t *ret_rounds)
{
    struct store_read *r;
    struct auth_state state;
    struct auth_user user;
    int matches = -1;
    bool full;

    assert_int_equal(0, store_read_begin(f->store, &r));
    assert_int_equal(0, store_auth_state(r, &state));
    assert_int_equal(0, passwords_look(p, r, &state));
    assert_int_equal(0, store_auth_user(r, S(name), &f->arena, &user));
    rounds = 0;
    assert_non_null(passwords_compare(p, password, &user, nobody, on_compared, &matches, &full));
    while (matches < 0)
        uv_run(loop, UV_RUN_ONCE);
    store_read_end(r);
    *ret_rounds = rounds;
    return matches;
}

static void every_no_takes_as_long(void **state)
{
    static const char too_long[PASSWORD_MAX_BYTES + 1] = "root";
    const struct slice wrong[] = {S("wrong"), slice_make("a\0b", 3), slice_make(too_long, sizeof(too_long))};
    struct fixture f;
    struct passwords *p;
    uv_loop_t loop;
    uint64_t took;

    fixture_begin(&f);
    assert_int_equal(0, uv_loop_init(&loop));
    p = passwords_new(&loop);
    assert_non_null(p);
    add_user(&f, "root", 4);
    add_user(&f, "early", 5);
    for (unsigned cost = 6; cost <= 8; cost += 2) { /* and later ones */
        add_user(&f, cost == 6 ? "late" : "latest", cost);
        for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
            assert_int_equal(0, ask(&f, &loop, p, "root", true, wrong[i], &took));
            assert_int_equal(1u << cost, took);
            assert_int_equal(0, ask(&f, &loop, p, "root", false, wrong[i], &took));
            assert_int_equal(1u << cost, took);
            assert_int_equal(0, ask(&f, &loop, p, "early", false, wrong[i], &took));
            assert_int_equal(1u << cost, took);
            assert_int_equal(0, ask(&f, &loop, p, "late", false, wrong[i], &took));
            assert_int_equal(1u << cost, took);
        }
    }
    assert_int_equal(1, ask(&f, &loop, p, "early", false, S("early"), &took));
    assert_int_equal(1u << 5, took);
    passwords_close(p);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(0, uv_loop_close(&loop));
    passwords_free(p);
    fixture_end(&f);
}

struct turns {
    size_t answered, place; /* place: how many were answered before the one that matters */
};

static void on_other(void *arg, int matches, struct slice hash)
{
    ((struct turns *)arg)->answered++;
}

static void on_mine(void *arg, int matches, struct slice hash)
{
    struct turns *t = arg;

    t->place = t->answered++;
}

/* Behind a flood of one name, or of many names, another name waits for a few comparisons. */
static void names_take_turns(void **state)
{
    enum { FLOOD = 60 };
    struct passwords *p;
    uv_loop_t loop;
    char hash[PASSWORD_HASH_BYTES + 1], text[16];
    bool full;

    assert_int_equal(0, password_hash(S("right"), 4, hash));
    assert_int_equal(0, uv_loop_init(&loop));
    p = passwords_new(&loop);
    assert_non_null(p);
    for (int many = 0; many < 2; many++) {
        struct auth_user user = {.hash = S(hash)};
        struct turns t = {0};

        for (int i = 0; i <= FLOOD; i++) {
            const bool mine = i == (many ? FLOOD : FLOOD / 2);

            snprintf(text, sizeof(text), "wrong %d", i);
            user.name = mine ? S("ann") : many ? S(text) : S("bob");
            assert_non_null(passwords_compare(p, S(text), &user, false, mine ? on_mine : on_other, &t, &full));
        }
        while (t.answered <= FLOOD)
            uv_run(&loop, UV_RUN_ONCE);
        assert_in_range(t.place, 0, sysconf(_SC_NPROCESSORS_ONLN) < 4 ? 3 : FLOOD / 2 - 1); /* Two workers overtake each other. */
    }
    passwords_close(p);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(0, uv_loop_close(&loop));
    passwords_free(p);
}

static void a_password_is_the_first_line(void **state)
{
    static const struct {
        const char *data, *password;
    } lines[] = {
        {"", ""}, {"word", "word"}, {"word\nmore\n", "word"}, {" a word \n", " a word "}, {"word\r\n", "word"},
        {"word\r", "word"}, {"\xef\xbb\xbfword\r\n", "word"}, {"\n", ""}, {"wo\rrd\n", "wo\rrd"},
    };

    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct slice got = password_line(slice_from_str(lines[i].data));

        assert_int_equal(got.len, strlen(lines[i].password));
        assert_memory_equal(got.data, lines[i].password, got.len);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_no_takes_as_long),
        cmocka_unit_test(names_take_turns),
        cmocka_unit_test(a_password_is_the_first_line),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
