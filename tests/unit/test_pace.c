/* pace.c: who gets entries at once, and who in batches. */
#include "client/client_impl.h"
#include "tests/unit/node_bench.h"

_Static_assert(LISTEN_OFTEN_MS > 2 * NODE_BATCH_MS, "a watcher that begins on a member with batches must end them");

/* What was sent to that member, in frames with entries. */
static size_t appends_to(const struct bench *b, uint64_t peer)
{
    size_t n = 0;

    for (size_t i = 0; i < b->n_sent && i < MAX_SENT; i++) {
        struct peer_message m = {0};
        struct arena arena;

        if (b->sent[i].to != peer || b->sent[i].type != PEER_APPEND)
            continue;
        arena_init(&arena);
        assert_int_equal(peer_message_decode(PEER_APPEND, bytes_slice(&b->sent[i].payload), &arena, &m), 0);
        n += m.append.n_entries > 0;
        arena_fini(&arena);
    }
    return n;
}

/* A client of that follower proposes. */
static void forward_from(struct bench *b, uint64_t peer, uint64_t sequence)
{
    struct node_status s;
    struct slice command;
    struct bytes out = {0};
    size_t len;
    uint8_t *encoded = encode_put(1, peer, &len);

    node_status(b->node, &s);
    command = slice_make(encoded, len);
    peer_forward_encode(&(struct peer_forward){.term = s.term, .life = 1, .sequence = sequence, .commands = &command, .n_commands = 1}, &out);
    assert_int_equal(node_receive(b->node, peer, PEER_FORWARD, bytes_slice(&out)), 0);
    settle(b);
    bytes_fini(&out);
    free(encoded);
}

static void ask_read_index(struct bench *b, uint64_t peer)
{
    const struct peer_read_index question = {.sequence = b->now + 1};
    struct bytes out = {0};

    peer_read_index_encode(&question, &out);
    assert_int_equal(node_receive(b->node, peer, PEER_READ_INDEX, bytes_slice(&out)), 0);
    bytes_fini(&out);
}

/* So many members; the first three are connected and have everything, and nothing was sent for a while. */
static struct bench *leader_of(unsigned members)
{
    struct bench *b = bench_start(members);

    elect(b);
    node_peer_connected(b->node, 2);
    node_peer_connected(b->node, 3);
    pass_time(b, 2 * NODE_PACE_MS);
    has_all(b, 2);
    has_all(b, 3);
    b->n_sent = 0;
    return b;
}

/* The clients of member 3 write so much that member 2 gets no more at once. All in one moment. */
static uint64_t write_a_lot(struct bench *b)
{
    uint64_t i = 1;

    for (size_t before = SIZE_MAX; i < 100 && before != appends_to(b, 2); i++) {
        before = appends_to(b, 2);
        forward_from(b, 3, i);
        has_all(b, 3);
    }
    b->n_sent = 0;
    return i;
}

static void the_third_member_gets_what_a_followers_clients_write_in_batches(void **state)
{
    struct bench *b = leader_of(3);
    uint64_t next = write_a_lot(b);

    for (uint64_t i = 0; i < 10; i++)
        forward_from(b, 3, next++);
    assert_int_equal(appends_to(b, 3), 10);
    assert_int_equal(appends_to(b, 2), 0);
    pass_time(b, NODE_PACE_MS);
    assert_int_equal(appends_to(b, 2), 1);
    bench_free(b);
}

/* Batches that member 2 gets of so many entries, which member 3 proposes at that distance. */
static size_t batches_of(struct bench *b, uint64_t *next, unsigned entries, uint64_t distance_ms)
{
    size_t batches = 0;

    for (unsigned i = 0; i < entries; i++) {
        b->n_sent = 0;
        forward_from(b, 3, (*next)++);
        has_all(b, 3);
        pass_time(b, distance_ms);
        batches += appends_to(b, 2);
    }
    return batches;
}

static void batches_grow_under_load_and_end_with_it(void **state)
{
    struct bench *b = leader_of(3);
    uint64_t next = write_a_lot(b);

    batches_of(b, &next, 2 * NODE_BATCH_MS, 1);
    assert_int_equal(batches_of(b, &next, 5 * NODE_BATCH_MS, 1), 5);
    batches_of(b, &next, NODE_BATCH_MS, 2 * NODE_PACE_MS);
    assert_int_equal(batches_of(b, &next, 10, 2 * NODE_PACE_MS), 10);
    bench_free(b);
}

static void a_few_changes_in_a_row_wait_for_nothing(void **state)
{
    struct bench *b = leader_of(3);

    for (int again = 0; again < 3; again++) {
        b->n_sent = 0;
        for (uint64_t i = 1; i <= 10; i++)
            forward_from(b, 3, (uint64_t)again * 10 + i);
        assert_int_equal(appends_to(b, 2), 10);
        pass_time(b, 50);
    }
    bench_free(b);
}

static void whose_clients_ask_gets_what_it_lacks_before_the_answer(void **state)
{
    struct bench *b = leader_of(3);
    uint64_t next = write_a_lot(b);

    ask_read_index(b, 2);
    assert_true(b->n_sent >= 2);
    assert_int_equal(b->sent[0].type, PEER_APPEND);
    assert_int_equal(appends_to(b, 2), 1);
    forward_from(b, 3, next); /* and nothing waits for a while */
    assert_int_equal(appends_to(b, 2), 2);
    bench_free(b);
}

static void whose_clients_begin_to_write_gets_their_entries_at_once(void **state)
{
    struct bench *b = leader_of(3);

    write_a_lot(b);
    forward_from(b, 2, 1);
    assert_int_equal(appends_to(b, 2), 1);
    bench_free(b);
}

static void all_followers_get_what_the_leaders_clients_write_at_once(void **state)
{
    struct bench *b = leader_of(3);
    struct put put[2];

    write_a_lot(b);
    for (size_t i = 0; i < 2; i++) {
        propose(b, &put[i], 1);
        settle(b);
    }
    assert_int_equal(appends_to(b, 2), 2);
    has_all(b, 2); /* the other one does not answer */
    assert_int_equal(put[1].ended, 1);
    bench_free(b);
}

static void of_five_members_all_get_everything_at_once(void **state)
{
    struct bench *b = leader_of(5);

    for (uint64_t i = 1; i <= 100; i++)
        forward_from(b, 3, i);
    assert_int_equal(appends_to(b, 2), 100);
    bench_free(b);
}

static void committed_entries_are_applied_at_once_when_somebody_waits(void **state)
{
    struct log_entry e = {.term = 5, .type = LOG_ENTRY_BARRIER};
    struct bench *b = bench_start(3);
    struct node_status s;
    struct wait w;

    assert_int_equal(append_from(b, 2, 5, 1, 1, 1, NULL, 0), 0);
    pass_time(b, 100);
    for (e.index = 2, s.applied_index = 1; s.applied_index == e.index - 1; e.index++) { /* all in one moment */
        assert_int_equal(append_from(b, 2, 5, e.index - 1, e.index == 2 ? 1 : 5, e.index, &e, 1), 0);
        node_status(b->node, &s);
        assert_int_equal(s.commit_index, e.index);
    }
    assert_true(s.applied_index > 5);
    pass_time(b, NODE_PACE_MS);
    node_status(b->node, &s);
    assert_int_equal(s.applied_index, e.index - 1);
    assert_int_equal(append_from(b, 2, 5, e.index - 1, 5, e.index, &e, 1), 0);
    node_status(b->node, &s);
    assert_int_equal(s.applied_index, e.index - 1);
    barrier(b, &w);
    settle(b);
    node_status(b->node, &s);
    assert_int_equal(s.applied_index, e.index);
    bench_free(b);
}

/* Until a millisecond before what waits is due. */
static void almost_wait(struct bench *b, uint64_t due_ms)
{
    assert_true(b->timer > b->now && b->timer <= due_ms && due_ms <= b->now + NODE_BATCH_MS);
    pass_time(b, due_ms - 1 - b->now);
}

/* That millisecond may end between any two looks at the clock. */
static void entries_that_wait_are_sent_whenever_the_clock_ticks(void **state)
{
    struct bench *b = leader_of(3);
    uint64_t next = write_a_lot(b);
    unsigned ticks = 0;

    do {
        do { /* until one waits */
            b->n_sent = 0;
            forward_from(b, 3, next++);
        } while (appends_to(b, 2) > 0);
        almost_wait(b, append_due_ms(b->node));
        b->tick_in = ++ticks;
        forward_from(b, 3, next++);
        assert_true(appends_to(b, 2) == 1 || b->timer <= b->now + 1);
    } while (b->tick_in == 0);
    assert_true(ticks > 10);
    bench_free(b);
}

static void entries_that_wait_are_applied_whenever_the_clock_ticks(void **state)
{
    struct log_entry e = {.term = 5, .type = LOG_ENTRY_BARRIER, .index = 2};
    struct bench *b = bench_start(3);
    struct node_status s;
    unsigned ticks = 0;

    assert_int_equal(append_from(b, 2, 5, 1, 1, 1, NULL, 0), 0);
    do {
        do { /* until one waits */
            assert_int_equal(append_from(b, 2, 5, e.index - 1, e.index == 2 ? 1 : 5, e.index, &e, 1), 0);
            node_status(b->node, &s);
        } while (s.applied_index == e.index++);
        almost_wait(b, b->node->apply_due_ms);
        b->tick_in = ++ticks;
        assert_int_equal(append_from(b, 2, 5, e.index - 1, 5, e.index, &e, 1), 0);
        node_status(b->node, &s);
        assert_true(s.applied_index == e.index || b->timer <= b->now + 1);
        e.index++;
    } while (b->tick_in == 0);
    assert_true(ticks > 10);
    bench_free(b);
}

static void a_follower_hears_of_its_commit_before_the_leader_applies_a_batch(void **state)
{
    struct bench *b = leader_of(3);
    uint64_t sequence = 1;
    size_t told = 0;
    int64_t applied;

    b->idle = true;
    do {
        forward_from(b, 3, sequence++);
        has_all(b, 3);
    } while (b->node->apply_due_ms == 0);
    applied = b->revision;
    b->now = b->node->apply_due_ms;
    b->n_sent = 0;
    forward_from(b, 3, sequence);
    assert_true(b->revision > applied);
    while (told < b->n_sent && (b->sent[told].type != PEER_COMMIT || b->sent[told].to != 3))
        told++;
    assert_true(told < b->n_sent);
    assert_int_equal(b->sent[told].revision, applied);
    bench_free(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_third_member_gets_what_a_followers_clients_write_in_batches),
        cmocka_unit_test(batches_grow_under_load_and_end_with_it),
        cmocka_unit_test(a_few_changes_in_a_row_wait_for_nothing),
        cmocka_unit_test(whose_clients_ask_gets_what_it_lacks_before_the_answer),
        cmocka_unit_test(whose_clients_begin_to_write_gets_their_entries_at_once),
        cmocka_unit_test(all_followers_get_what_the_leaders_clients_write_at_once),
        cmocka_unit_test(of_five_members_all_get_everything_at_once),
        cmocka_unit_test(committed_entries_are_applied_at_once_when_somebody_waits),
        cmocka_unit_test(a_follower_hears_of_its_commit_before_the_leader_applies_a_batch),
        cmocka_unit_test(entries_that_wait_are_sent_whenever_the_clock_ticks),
        cmocka_unit_test(entries_that_wait_are_applied_whenever_the_clock_ticks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
