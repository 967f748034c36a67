/* The sums of tables and the scrub: no alarm for a healthy store, whatever is written meanwhile, and no damage that goes unseen. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "store/batch.h"
#include "store/checkpoint.h"
#include "store/scrub.h"
#include "tests/unit/store_fixture.h"

#define KEYS 600

static unsigned seed;

static unsigned below(unsigned n)
{
    return (unsigned)rand_r(&seed) % n;
}

/* One batch of puts and deletes at random keys, some of them long or with long values. */
static void change(struct fixture *f, unsigned count, bool commit)
{
    static const char value[3000];
    struct store_batch *b;
    char key[700];

    assert_int_equal(0, store_batch_begin(f->store, &b));
    for (unsigned i = 0; i < count; i++) {
        const unsigned n = below(KEYS);
        struct command cmd = {.kind = COMMAND_PUT, .time_ns = 1};
        struct result result;
        bool fresh;

        snprintf(key, sizeof(key), "/key/%0*u", n % 50 == 0 ? 600 : 4, n);
        if (below(5) == 0)
            cmd = (struct command){.kind = COMMAND_DELETE_RANGE, .time_ns = 1, .del = {.key = S(key)}};
        else
            cmd.put = (struct op_put){.key = S(key), .value = slice_make(value, below(40) == 0 ? sizeof(value) : below(60))};
        assert_int_equal(0, store_apply(b, f->index + 1, 1, i, &cmd, &f->arena, &result, &fresh));
    }
    if (!commit) {
        store_batch_abort(b);
        return;
    }
    assert_int_equal(0, store_batch_advance(b, ++f->index, 1));
    assert_int_equal(0, store_batch_commit(b));
}

/* One pass in the smallest slices. With busy, batches come before and after each slice is read. */
static int pass(struct fixture *f, bool busy, struct damage *ret_damage)
{
    struct scrub_progress progress = {0};
    int rc = 0;

    scrub_rewind(f->store);
    while (rc == 0 && !progress.pass_ended) {
        assert_int_equal(0, scrub_begin(f->store));
        if (busy)
            change(f, 3, below(4) != 0);
        scrub_read(f->store, 1);
        if (busy)
            change(f, 3, below(4) != 0);
        rc = scrub_end(f->store, &progress, ret_damage);
        if (busy)
            change(f, 3, below(4) != 0);
    }
    return rc;
}

static int check_snapshot(struct store *s)
{
    struct store_read *r = NULL;
    int rc = store_read_begin(s, &r);

    if (rc == 0)
        rc = scrub_snapshot(r, &(struct damage){0});
    store_read_end(r);
    return rc;
}

/* Deletes the last key past the sums. As version 0.3, it also writes the state row without that version's later words. */
static void delete_unseen(struct fixture *f, bool as_0_3)
{
    uint8_t words[27 * 8];
    struct slice state;
    MDB_cursor *cursor;
    MDB_val key, val;
    MDB_txn *txn;

    assert_int_equal(0, mdb_txn_begin(f->store->env, NULL, 0, &txn));
    assert_int_equal(0, mdb_cursor_open(txn, f->store->keys, &cursor));
    assert_int_equal(0, mdb_cursor_get(cursor, &key, &val, MDB_LAST));
    assert_int_equal(0, mdb_cursor_del(cursor, 0));
    mdb_cursor_close(cursor);
    assert_int_equal(0, meta_row_get(txn, f->store->main, "state", &state));
    memcpy(words, state.data, sizeof(words));
    if (as_0_3)
        assert_int_equal(0, meta_row_put(txn, f->store->main, "state", slice_make(words, sizeof(words))));
    assert_int_equal(0, mdb_txn_commit(txn));
    store_close(f->store);
    fixture_open(f);
}

static void writes_during_a_pass_raise_no_alarm(void **state)
{
    struct damage damage;
    struct fixture f;

    fixture_begin(&f);
    change(&f, 1000, true);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(0, pass(&f, true, &damage));
        store_close(f.store);
        fixture_open(&f);
    }
    assert_int_equal(0, check_snapshot(f.store));
    fixture_end(&f);
}

static void a_slice_that_too_many_writes_overtake_is_read_again(void **state)
{
    struct scrub_progress progress = {0};
    struct damage damage;
    struct fixture f;

    fixture_begin(&f);
    change(&f, 1000, true);
    scrub_forget_sums(f.store); /* what the pass counts becomes the sums */
    sums_move_scrub(&f.store->sums, f.store->log);
    assert_int_equal(0, scrub_begin(f.store));
    scrub_read(f.store, UINT64_MAX);
    change(&f, SUMS_JOURNAL_BYTES / 24, true);
    assert_int_equal(0, scrub_end(f.store, &progress, &damage));
    assert_int_equal(f.store->log, f.store->sums.scrub_table);
    assert_false(f.store->sums.known[f.store->log]);
    fixture_end(&f);
}

static void a_missing_row_is_found_and_gets_into_no_checkpoint(void **state)
{
    struct checkpoint_info info;
    struct damage damage;
    struct fixture f;

    fixture_begin(&f);
    change(&f, 1000, true);
    delete_unseen(&f, false);
    assert_int_equal(-EUCLEAN, pass(&f, true, &damage));
    assert_int_equal(DAMAGE_SUMS, damage.kind);
    assert_string_equal("the rows of table 'keys' do not match its count and sum", damage.text);
    assert_int_equal(-EUCLEAN, check_snapshot(f.store));
    assert_int_equal(-EBADE, checkpoint_write(f.store, &info));
    assert_string_equal(damage.text, scrub_checkpoint_damage(f.store)->text);
    fixture_end(&f);
}

static void what_version_0_3_wrote_is_counted_again_while_writes_go_on(void **state)
{
    struct damage damage;
    struct fixture f;

    fixture_begin(&f);
    change(&f, 1000, true);
    delete_unseen(&f, true);
    assert_int_equal(0, check_snapshot(f.store));
    change(&f, 10, true);
    store_close(f.store);
    fixture_open(&f);
    assert_int_equal(0, pass(&f, true, &damage));
    assert_int_equal(0, check_snapshot(f.store));
    delete_unseen(&f, false);
    assert_int_equal(-EUCLEAN, pass(&f, false, &damage));
    fixture_end(&f);
}

static void a_damaged_record_of_damage_is_ignored(void **state)
{
    const struct damage_record written = {DAMAGE_FETCH, 3, 2, 77, {DAMAGE_RESULTS, "other results"}};
    struct damage_record read;
    struct fixture f;
    char path[200];
    int fd;

    fixture_begin(&f);
    assert_int_equal(0, damage_write(f.store_dir, &written));
    damage_read(f.store_dir, &read);
    assert_true(read.step == DAMAGE_FETCH && read.epoch == 3 && read.count == 2 && read.least_index == 77);
    assert_int_equal(DAMAGE_RESULTS, read.last.kind);
    assert_string_equal("other results", read.last.text);
    snprintf(path, sizeof(path), "%s/DAMAGE", f.store_dir);
    fd = open(path, O_WRONLY);
    assert_int_equal(1, pwrite(fd, "9", 1, (off_t)strlen("01234567 fetch results env.3 2 ")));
    close(fd);
    damage_read(f.store_dir, &read);
    assert_true(read.step == DAMAGE_REPAIRED && read.least_index == 0);
    unlink(path);
    fixture_end(&f);
}

/* ---- flipped bits ---- */

enum outcome { HARMLESS, FOUND = 10, WRONG };

/* Of every row of the file, and of a lookup of every key. 0: it cannot be read. */
static uint32_t read_everything(struct store *s)
{
    struct store_read *r = NULL;
    uint32_t hash = 0;
    int64_t revision;
    uint64_t index;
    struct arena arena;
    char key[700];
    int rc = store_read_begin(s, &r);

    arena_init(&arena);
    if (rc == 0)
        rc = store_hash(r, true, &hash, &revision, &index);
    for (unsigned n = 0; rc == 0 && n < KEYS; n++) {
        struct range_result result = {0};
        uint16_t status;

        snprintf(key, sizeof(key), "/key/%0*u", n % 50 == 0 ? 600 : 4, n);
        rc = store_range(r, &(struct op_range){.key = S(key)}, &arena, 0, &result, &status);
        hash = hash * 31 + (uint32_t)result.n_kvs;
    }
    arena_fini(&arena);
    store_read_end(r);
    return rc == 0 ? hash : 0;
}

/* In a process of its own, because LMDB may crash on a damaged page. That counts as found: the supervisor then has the store
 * rebuilt. What the scrub lets pass must read as before. */
static enum outcome judge(struct fixture *f, uint32_t whole)
{
    const struct store_options options = {.map_bytes = 1u << 30}; /* a writer would rebuild what it cannot open */
    static const int crashes[] = {SIGSEGV, SIGBUS, SIGABRT, SIGFPE};
    struct store *s;

    for (size_t i = 0; i < sizeof(crashes) / sizeof(crashes[0]); i++)
        signal(crashes[i], SIG_DFL);
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    close(STDERR_FILENO);
    if (store_open(f->store_dir, &options, &s) < 0 || check_snapshot(s) < 0)
        return FOUND;
    return read_everything(s) == whole ? HARMLESS : WRONG;
}

static void flip(int fd, off_t at, unsigned bit)
{
    uint8_t byte;

    assert_int_equal(1, pread(fd, &byte, 1, at));
    byte ^= (uint8_t)(1u << bit);
    assert_int_equal(1, pwrite(fd, &byte, 1, at));
}

static void no_flipped_bit_changes_an_answer_unseen(void **state)
{
    const unsigned flips = getenv("QUORUMFS_SOAK") != NULL ? 20000 : 200;
    unsigned found = 0;
    struct fixture f;
    struct stat st;
    uint32_t whole;
    char path[200];
    int fd;

    fixture_begin(&f);
    change(&f, 1000, true);
    for (int i = 0; i < 2; i++) { /* both of LMDB's snapshots hold the same rows: the log makes up for an older one */
        struct store_batch *b;

        assert_int_equal(0, store_batch_begin(f.store, &b));
        assert_int_equal(0, store_batch_commit(b));
    }
    whole = read_everything(f.store);
    assert_int_not_equal(0, whole);
    store_close(f.store);
    f.store = NULL;
    snprintf(path, sizeof(path), "%s/env.1/data.mdb", f.store_dir);
    fd = open(path, O_RDWR);
    assert_int_equal(0, fstat(fd, &st));
    for (unsigned i = 0; i < flips; i++) {
        const off_t at = (off_t)below((unsigned)(st.st_size / 4096)) * 4096 + below(i % 2 == 0 ? 40 : 4096); /* headers often */
        const unsigned bit = below(8);
        int status;
        pid_t pid;

        flip(fd, at, bit);
        pid = fork();
        if (pid == 0)
            _exit((int)judge(&f, whole));
        assert_int_equal(pid, waitpid(pid, &status, 0));
        if (WIFEXITED(status) && WEXITSTATUS(status) == WRONG)
            fail_msg("bit %u of byte %lld changes an answer, and the scrub does not find it", bit, (long long)at);
        found += status != 0;
        flip(fd, at, bit);
    }
    close(fd);
    print_message("%u of %u flipped bits were found; the others change no answer\n", found, flips);
    assert_true(found > flips / 4);
    fixture_end(&f);
}

/* No read looks at the end of a page's free space, but the next write into that page would. */
static void a_header_that_only_writes_use_gets_into_no_checkpoint(void **state)
{
    struct checkpoint_info info;
    struct fixture f;
    char path[200];
    int fd;

    fixture_begin(&f);
    change(&f, 1000, true);
    snprintf(path, sizeof(path), "%s/env.1/data.mdb", f.store_dir);
    fd = open(path, O_RDWR);
    for (off_t page = 2; page < 40; page++) /* the flag that calls a page writable */
        flip(fd, page * sysconf(_SC_PAGESIZE) + (off_t)sizeof(size_t) + 2, 4);
    close(fd);
    assert_int_equal(0, check_snapshot(f.store));
    assert_int_equal(-EBADE, checkpoint_write(f.store, &info));
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_during_a_pass_raise_no_alarm),
        cmocka_unit_test(a_slice_that_too_many_writes_overtake_is_read_again),
        cmocka_unit_test(a_missing_row_is_found_and_gets_into_no_checkpoint),
        cmocka_unit_test(what_version_0_3_wrote_is_counted_again_while_writes_go_on),
        cmocka_unit_test(a_damaged_record_of_damage_is_ignored),
        cmocka_unit_test(no_flipped_bit_changes_an_answer_unseen),
        cmocka_unit_test(a_header_that_only_writes_use_gets_into_no_checkpoint),
    };
    const char *given = getenv("SEED");

    seed = given != NULL && *given != '\0' ? (unsigned)strtoul(given, NULL, 0) : (unsigned)time(NULL);
    printf("SEED=%u\n", seed);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
