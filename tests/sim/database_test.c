/* Scripted cases of the replicated database's protocol on the simulated store: its costs, its
 * limits, and the situations that database_sim rarely draws. All times are virtual. The file is not
 * split, because its cases are independent, and all share one world and its two clients. */
#include "features/pages/protocol/protocol_private.h"
#include "tests/lib/ck.h"
#include "tests/sim/database/process.h"
#include "tests/sim/database/store.h"

enum { CLIENTS = 6 };
#define BLOCK ((uint64_t)PAGES_BLOCK_SIZE)

static struct cluster_world w;
static struct dbs_store *store;
static struct base_err err;

/* Each client has a process of its own. */
static struct client {
    struct dbs_process process;
    struct dbs_connection *connection;
    struct pages_connection *db;
    int rc; /* of a call in a coroutine */
} clients[CLIENTS], *const alice = &clients[0], *const bob = &clients[1];

static void start(struct client *c)
{
    dbs_process_init(&c->process, &w, &store->cluster, 8 << 20);
    c->connection = dbs_connect(&c->process, "client", &pages_default_limits);
    c->db = c->connection->db;
}

static void stop(struct client *c)
{
    dbs_disconnect(c->connection);
    dbs_process_fini(&c->process);
}

static void restart(struct client *c)
{
    stop(c);
    start(c);
}

static void set_up(void)
{
    dbs_world_init(&w, 1, NULL);
    store = dbs_store_new(&w);
    for (size_t i = 0; i < CLIENTS; i++)
        start(&clients[i]);
}

static void tear_down(void)
{
    for (size_t i = 0; i < CLIENTS; i++)
        stop(&clients[i]);
    dbs_store_free(store);
    cluster_world_fini(&w);
}

static bool keep_waiting(void *db)
{
    pages_wait(db, 100 * CLUSTER_MS);
    return true;
}

static int lock(struct client *c)
{
    int rc;
    BASE_TRY(pages_begin(c->db, &err));
    while ((rc = pages_lock(c->db, keep_waiting, c->db, &err)) == BASE_E_CONFLICT) {
        /* SQLite reads its header before it asks for the lock again. */
        BASE_TRY(pages_begin_again(c->db, &err));
        BASE_TRY(pages_read(c->db, 0, &(char){0}, 1, &err));
    }
    return rc;
}

static int lock_without_waiting(struct client *c)
{
    BASE_TRY(pages_begin(c->db, &err));
    return pages_lock(c->db, NULL, NULL, &err);
}

/* Each block holds a number in its first bytes. */
static void put(struct client *c, uint64_t block, uint64_t value)
{
    ck_ok(pages_write(c->db, block * BLOCK, &value, sizeof value, &err), err);
}

static uint64_t get(struct client *c, uint64_t block)
{
    uint64_t value;
    ck_ok(pages_read(c->db, block * BLOCK, &value, sizeof value, &err), err);
    return value;
}

static void commit_value(struct client *c, uint64_t block, uint64_t value)
{
    ck_ok(lock(c), err);
    put(c, block, value);
    ck_ok(pages_commit(c->db, &err), err);
}

static void commit_size(struct client *c, uint64_t size)
{
    ck_ok(lock(c), err);
    ck_ok(pages_truncate(c->db, size, &err), err);
    ck_ok(pages_commit(c->db, &err), err);
}

/* Makes each commit of the client a checkpoint. */
static void disable_log(struct client *c)
{
    c->connection->limits.log_commits = 0;
}

/* Returns the requests of the client's own thread since the previous call. */
static struct dbs_counts take_counts(struct client *c)
{
    const struct dbs_counts counts = c->connection->port.counts;
    c->connection->port.counts = (struct dbs_counts){0};
    return counts;
}

/* Lets the collector finish, and asserts how many objects the store has besides the last record and
 * its list of garbage. */
static void expect_objects(size_t expected)
{
    size_t count = 0;
    ck_ok(pages_set_retention(alice->db, 0, &err), err);
    dbs_sleep(&w, 100 * CLUSTER_S);

    for (size_t i = 0; i < DBS_BUCKETS; i++)
        for (const struct dbs_object *o = store->tables.objects[i]; o; o = o->next)
            count += o->ref.chunk != store->tables.last_chunk;
    ck_assert_uint_eq(count, expected);
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 120);

/* The table of requests in docs/design/ordinary-tables.md#queueing-without-a-leader. */

TEST(reading_creates_nothing)
{
    ck_ok(pages_begin(bob->db, &err), err);
    ck_assert_uint_eq(pages_get_size(bob->db), 0);
    restart(bob);

    for (size_t slot = 0; slot < DBS_SLOTS; slot++)
        ck_assert_uint_eq(store->tables.head[slot].len, 0);
}

TEST(reader_reads_the_head_once_or_twice_after_unexpected_commits)
{
    static const struct {
        unsigned commits, head_reads;
    } rounds[] = {{5, 2}, {0, 1}, {1, 2}, {1, 1}, {1, 1}, {100, 2}, {0, 1}};

    uint64_t value = 0;
    for (size_t i = 0; i < BASE_COUNT(rounds); i++) {
        for (unsigned n = 0; n < rounds[i].commits; n++)
            commit_value(alice, 0, ++value);
        ck_ok(pages_begin(bob->db, &err), err);
        ck_assert_uint_eq(get(bob, 0), value);

        const struct dbs_counts counts = take_counts(bob);
        ck_assert_uint_le(counts.head_reads, rounds[i].head_reads);
        ck_assert_uint_eq(counts.swaps + counts.fetches, 0);
    }
}

TEST(write_in_a_series_takes_one_read_and_one_swap)
{
    commit_value(alice, 0, 1);
    commit_value(alice, 0, 2);
    take_counts(alice);
    for (uint64_t i = 0; i < 100; i++)
        commit_value(alice, 0, i);

    const struct dbs_counts counts = take_counts(alice);
    ck_assert_uint_eq(counts.head_reads, 100);
    ck_assert_uint_eq(counts.swaps, 100);
    ck_assert_uint_eq(counts.fetches + counts.puts, 0);
    ck_assert_uint_eq(alice->connection->tasks[PAGES_TASK_KEEP_TURN].port.counts.swaps, 0);
}

static void write_series(void *client)
{
    for (uint64_t i = 0; i < 100; i++)
        commit_value(client, 0, i);
}

TEST(competing_series_take_about_one_swap_for_each_commit)
{
    struct dbs_coroutine *threads[CLIENTS];
    for (size_t i = 0; i < CLIENTS; i++)
        threads[i] = dbs_spawn(&w, write_series, &clients[i]);

    for (size_t i = 0; i < CLIENTS; i++) {
        dbs_join(threads[i]);
        ck_assert_uint_le(take_counts(&clients[i]).swaps, 110);
    }
}

TEST(isolated_write_takes_two_swaps)
{
    commit_value(alice, 0, 1);
    for (uint64_t i = 0; i < 4; i++) {
        dbs_sleep(&w, CLUSTER_S);
        if (i % 2)
            ck_ok(pages_begin(alice->db, &err), err);
        take_counts(alice);
        commit_value(alice, 0, i);

        const struct dbs_counts counts = take_counts(alice);
        ck_assert_uint_le(counts.head_reads, 1 + i % 2);
        ck_assert_uint_eq(counts.swaps, 2);
    }
    ck_assert_uint_eq(alice->connection->tasks[PAGES_TASK_KEEP_TURN].port.counts.swaps, 0);
}

/* Limits. */

/* Asserts what a new process needs to read one block: the state, the log, a record, three nodes of
 * the map, and the block. */
static void expect_cold_read(uint64_t block, uint64_t value, uint64_t bytes_max)
{
    restart(bob);
    ck_ok(pages_begin(bob->db, &err), err);
    ck_assert_uint_eq(get(bob, block), value);

    const struct dbs_counts counts = take_counts(bob);
    ck_assert_uint_le(counts.head_reads, 2);
    ck_assert_uint_le(counts.fetches, 5);
    ck_assert_uint_le(counts.bytes_read, bytes_max);
}

TEST(cost_of_a_cold_read_does_not_grow_with_age)
{
    for (uint64_t i = 1; i <= 10 * MODEL_DB_LOG_COMMITS_MAX; i++) {
        commit_value(alice, i % 50, i);
        if (i % 256 == 0)
            expect_cold_read(i % 50, i, 150 << 10);
    }
}

TEST(large_commits_do_not_make_the_log_large)
{
    static uint8_t noise[60000];
    for (uint64_t i = 1; i <= 80; i++) {
        rng_fill(&w.rng, noise, sizeof noise);
        ck_ok(lock(alice), err);
        ck_ok(pages_write(alice->db, 0, noise, sizeof noise, &err), err);
        ck_ok(pages_commit(alice->db, &err), err);
        expect_cold_read(0, base_get_le64(noise), 2100 << 10);
    }
}

/* The first case exceeds the log's number of patches, and the second its number of blocks. */
TEST_LOOP(log_of_many_small_changes_ends_in_a_checkpoint, 0, 2)
{
    const uint64_t blocks = _i == 0 ? 200 : 2400, changes = _i == 0 ? 17000 : 2400;
    for (uint64_t n = 0; n < changes;) {
        ck_ok(lock(alice), err);
        for (const uint64_t end = n + 200; n < end; n++)
            put(alice, n % blocks, n);
        ck_ok(pages_commit(alice->db, &err), err);
    }
    ck_assert_uint_gt(take_counts(alice).puts, 0);

    ck_ok(pages_begin(bob->db, &err), err);
    for (uint64_t n = changes - blocks; n < changes; n++)
        ck_assert_uint_eq(get(bob, n % blocks), n);
}

TEST(idle_reader_skips_most_checkpoints)
{
    disable_log(alice);
    commit_value(alice, 0, 0);
    ck_ok(pages_begin(bob->db, &err), err);
    for (uint64_t i = 1; i <= 1000; i++)
        commit_value(alice, 0, i);

    take_counts(bob);
    ck_ok(pages_begin(bob->db, &err), err);
    ck_assert_uint_le(take_counts(bob).fetches, 30);
    ck_assert_uint_eq(get(bob, 0), 1000);
}

TEST(file_grows_and_shrinks_across_all_levels_of_the_map)
{
    static const uint64_t edges[] = {0, 255, 256, 30000, 65535, 65536, 65536 + 256};
    disable_log(alice);
    for (size_t i = 0; i < BASE_COUNT(edges); i++)
        commit_value(alice, edges[i], i + 1);
    expect_cold_read(65534, 0, 16 << 10);

    for (size_t count = BASE_COUNT(edges); count > 0; count--) {
        const uint64_t last = edges[count - 1];
        commit_size(alice, (last + 1) * BLOCK);
        expect_objects((last + 1) + (last / 256 + 1) + (last / 65536 + 1) + 1);
        for (size_t i = 0; i < count; i++)
            expect_cold_read(edges[i], i + 1, 16 << 10);
    }

    commit_size(alice, 0);
    expect_objects(0);
    commit_size(alice, BLOCK);
    expect_cold_read(0, 0, 16 << 10);
}

/* Fills a file of `leaves` leaves, and logs a change of `per_leaf` blocks below each of them. */
static void log_scattered_changes(uint64_t leaves, uint64_t per_leaf)
{
    commit_size(alice, leaves * PAGESI_FANOUT * BLOCK);
    for (uint64_t n = 0; n < per_leaf; n++) {
        ck_ok(lock(alice), err);
        for (uint64_t leaf = 0; leaf < leaves; leaf++)
            put(alice, leaf * PAGESI_FANOUT + n, leaf + 1);
        ck_ok(pages_commit(alice->db, &err), err);
    }
}

/* The cases are a large cache and none, each for a logged commit, a checkpoint and a truncation. */
TEST_LOOP(commit_fetches_the_map_and_its_blocks_in_batches, 0, 6)
{
    enum { LEAVES = 260 };
    log_scattered_changes(LEAVES, 2);
    pages_cache_set_limit(bob->process.cache, _i % 2 ? 0 : 64 << 20);
    ck_ok(lock(bob), err);

    if (_i / 2 == 0) {
        static const uint8_t block[PAGES_BLOCK_SIZE] = {1};
        for (uint64_t leaf = 0; leaf < LEAVES; leaf++)
            ck_ok(pages_write(bob->db, (leaf * PAGESI_FANOUT + 9) * BLOCK, block, BLOCK, &err),
                  err);
    } else {
        disable_log(bob);
        ck_ok(pages_truncate(bob->db, _i / 2 == 1 ? pages_get_size(bob->db) + 1 : BLOCK, &err),
              err);
    }

    take_counts(bob);
    ck_ok(pages_commit(bob->db, &err), err);
    const struct dbs_counts counts = take_counts(bob);
    ck_assert_uint_eq(counts.puts, _i / 2 > 0);
    ck_assert_uint_le(counts.fetches, 12);
    ck_assert_uint_eq(get(bob, 0), 1);
}

TEST(announced_blocks_share_the_fetches_of_their_leaves)
{
    uint32_t blocks[40];
    log_scattered_changes(BASE_COUNT(blocks), 1);
    for (uint32_t i = 0; i < BASE_COUNT(blocks); i++)
        blocks[i] = i * PAGESI_FANOUT;

    ck_ok(pages_begin(bob->db, &err), err);
    take_counts(bob);
    pages_announce_reads(bob->db, blocks, BASE_COUNT(blocks));
    for (uint32_t i = 0; i < BASE_COUNT(blocks); i++)
        ck_assert_uint_eq(get(bob, blocks[i]), i + 1);
    ck_assert_uint_le(take_counts(bob).fetches, 5);
}

static void begin_in_turn(void *ctx)
{
    struct client *c = ctx;
    c->rc = pages_begin_in_turn(c->db, keep_waiting, c->db, &err);
}

/* In the first case the waiter is new. In the second, a checkpoint replaces the log that it knows
 * while another writer is still ahead of it. */
TEST_LOOP(waiting_writer_fetches_the_hot_blocks_before_its_turn, 0, 2)
{
    enum { LEAVES = 20 };
    struct client *const carol = &clients[2];
    log_scattered_changes(LEAVES, 2);
    if (_i == 1) {
        ck_ok(pages_begin(bob->db, &err), err);
        disable_log(alice);
        commit_value(alice, 2, 1);
    }

    ck_ok(lock(carol), err);
    struct dbs_coroutine *thread = dbs_spawn(&w, begin_in_turn, bob);
    dbs_sleep(&w, CLUSTER_S);
    ck_assert_uint_le(take_counts(bob).fetches, 6);

    pages_unlock(carol->db);
    dbs_join(thread);
    ck_ok(bob->rc, err);
    ck_ok(pages_lock(bob->db, NULL, NULL, &err), err);
    for (uint64_t leaf = 0; leaf < LEAVES; leaf++)
        ck_assert_uint_eq(get(bob, leaf * PAGESI_FANOUT), leaf + 1);
    ck_assert_uint_eq(take_counts(bob).fetches, 0);
}

TEST(writes_need_the_lock_and_have_a_limit)
{
    ck_ok(pages_begin(alice->db, &err), err);
    ck_fails(pages_write(alice->db, 0, "x", 1, &err), BASE_E_INVALID, err);

    ck_ok(lock(alice), err);
    ck_fails(pages_write(alice->db, PAGES_SIZE_MAX, "x", 1, &err), BASE_E_LIMIT, err);
    ck_fails(pages_truncate(alice->db, UINT64_MAX, &err), BASE_E_LIMIT, err);
}

/* The ID of a database comes from the cluster, so it must not lead into the scope of another. */
TEST(forged_database_id_does_not_cross_cache_scopes)
{
    struct pages_cache *cache = alice->process.cache;
    const struct pagesi_head victim = {&(struct pages_config){.cache_scope = 10},
                                       .state.database_id = 3};
    const struct pagesi_head forger = {&(struct pages_config){.cache_scope = 12},
                                       .state.database_id = 1};
    struct pagesi_entry *forged = pagesi_entry_new("forged", 6);
    pagesi_cache_insert(cache, pagesi_make_key(&forger, 0, 99), forged);

    ck_assert_ptr_null(pagesi_cache_find(cache, pagesi_make_key(&victim, 0, 99)));
    pagesi_cache_release(cache, forged);
}

/* Errors. */

static int refuse_fetch(struct pages_store *port, const struct pages_fetch *fetch,
                        struct base_err *failure)
{
    (void)port;
    (void)fetch;
    return base_err_set(failure, BASE_E_UNAUTHORIZED, "no permission");
}

TEST(failed_fetch_keeps_its_message_while_the_horizon_is_checked)
{
    static struct pages_store_ops ops;
    disable_log(alice);
    commit_value(alice, 0, 1);
    ck_ok(pages_begin(bob->db, &err), err);

    ops = *store->cluster.store.ops;
    ops.fetch = refuse_fetch;
    store->cluster.store.ops = &ops;
    store->outage_until_ns = w.now_ns + CLUSTER_S;
    ck_fails(pages_read(bob->db, 0, &(char){0}, 1, &err), BASE_E_UNAUTHORIZED, err);
}

/* Turns. */

static void append_own_number(void *ctx)
{
    struct client *c = ctx;
    if (lock(c) != BASE_OK)
        return;

    put(c, 0, 10 * get(c, 0) + (uint64_t)(c - clients));
    ck_ok(pages_commit(c->db, &err), err);
}

/* Gives Alice the turn, and queues the others behind her. */
static void form_queue(struct dbs_coroutine *threads[CLIENTS])
{
    commit_value(alice, 0, 0);
    ck_ok(lock(alice), err);
    for (size_t i = 1; i < CLIENTS; i++) {
        threads[i] = dbs_spawn(&w, append_own_number, &clients[i]);
        dbs_sleep(&w, 100 * CLUSTER_MS);
    }
}

static void expect_order(struct dbs_coroutine *threads[CLIENTS], uint64_t digits)
{
    restart(alice);
    ck_ok(pages_begin(alice->db, &err), err);
    ck_assert_uint_eq(get(alice, 0), digits);
    for (size_t i = 1; i < CLIENTS; i++)
        dbs_join(threads[i]);
}

TEST(live_writer_keeps_its_turn_through_a_long_transaction)
{
    struct dbs_coroutine *threads[CLIENTS];
    form_queue(threads);
    dbs_sleep(&w, 100 * CLUSTER_S);

    put(alice, 0, 9);
    ck_ok(pages_commit(alice->db, &err), err);
    dbs_sleep(&w, CLUSTER_S);
    expect_order(threads, 912345);
}

TEST_LOOP(dead_writers_cost_one_delay_and_the_others_keep_their_order, 0, 10)
{
    struct dbs_coroutine *threads[CLIENTS];
    w.rng = rng_seeded((uint64_t)_i);
    form_queue(threads);

    alice->process.is_dead = clients[3].process.is_dead = true;
    dbs_sleep(&w, 3 * CLUSTER_S);
    expect_order(threads, 1245);
}

static bool stall_once(void *ctx)
{
    uint64_t *stall_ns = ctx;
    if (!*stall_ns)
        return keep_waiting(bob->db);

    dbs_sleep(&w, CLUSTER_S); /* for the third writer's arrival */
    pages_unlock(alice->db);
    dbs_sleep(&w, *stall_ns);
    *stall_ns = 0;
    return true;
}

static void append_own_number_later(void *client)
{
    dbs_sleep(&w, CLUSTER_S);
    append_own_number(client);
}

/* Bob hears of his turn at about the time at which the writer behind him would evict him. */
TEST_LOOP(writer_that_hears_of_its_turn_late_does_not_lose_its_transaction, 0, 24)
{
    uint64_t stall_ns = (1500 + 50 * (uint64_t)_i) * CLUSTER_MS;
    commit_value(alice, 0, 0);
    ck_ok(lock(alice), err);
    store->delay_min_ns = 10 * CLUSTER_MS;
    struct dbs_coroutine *thread = dbs_spawn(&w, append_own_number_later, &clients[2]);

    ck_ok(pages_begin(bob->db, &err), err);
    const int rc = pages_lock(bob->db, stall_once, &stall_ns, &err);
    ck_ok(rc == BASE_E_CONFLICT ? lock(bob) : rc, err);
    dbs_sleep(&w, CLUSTER_S);

    put(bob, 1, 1);
    ck_ok(pages_commit(bob->db, &err), err);
    dbs_join(thread);
}

/* When its turn comes, each waiter must first fetch the checkpoint of its predecessor. */
TEST(waiters_keep_their_tickets_on_a_slow_network)
{
    struct dbs_coroutine *threads[CLIENTS];
    for (size_t i = 1; i < CLIENTS; i += 2)
        disable_log(&clients[i]);
    form_queue(threads);

    const uint64_t arrived_ns = w.now_ns;
    store->delay_min_ns = 30 * CLUSTER_MS;
    pages_unlock(alice->db);
    dbs_sleep(&w, 30 * CLUSTER_S);

    expect_order(threads, 12345);
    for (size_t i = 1; i < CLIENTS; i++)
        ck_assert_uint_le(clients[i].connection->arrival_end_ns, arrived_ns);
}

/* Once a renewal takes as long as its period, the state changes between any read and swap. */
TEST(commit_is_not_starved_by_its_own_renewals)
{
    for (uint64_t delay_ms = 25; delay_ms <= 400; delay_ms += 25) {
        store->delay_min_ns = delay_ms * CLUSTER_MS;
        alice->connection->limits.log_commits = delay_ms % 2 ? MODEL_DB_LOG_COMMITS_MAX : 0;
        ck_ok(lock(alice), err);
        put(alice, 0, delay_ms);
        dbs_sleep(&w, 3 * CLUSTER_S);
        ck_ok(pages_commit(alice->db, &err), err);
    }
}

TEST_LOOP(writer_that_delays_its_renewals_keeps_its_turn, 1, 9)
{
    struct dbs_coroutine *threads[CLIENTS];
    disable_log(alice);
    form_queue(threads);
    store->delay_min_ns = (uint64_t)_i * 25 * CLUSTER_MS;
    dbs_sleep(&w, 3 * CLUSTER_S);

    put(alice, 0, 9);
    ck_ok(pages_commit(alice->db, &err), err);
    store->delay_min_ns = 0;
    dbs_sleep(&w, 10 * CLUSTER_S);
    expect_order(threads, 912345);
}

TEST(writer_that_died_long_ago_does_not_cause_busy)
{
    /* Bob watches Alice renew her turn, up to the last renewal before her death. */
    ck_ok(lock(alice), err);
    for (int i = 0; i < 2; i++) {
        dbs_sleep(&w, 400 * CLUSTER_MS);
        ck_fails(lock_without_waiting(bob), BASE_E_BUSY, err);
    }

    alice->process.is_dead = true;
    dbs_sleep(&w, 60 * CLUSTER_S);
    ck_ok(lock_without_waiting(bob), err);
}

static void lock_in_background(void *ctx)
{
    struct client *c = ctx;
    c->rc = pages_lock(c->db, keep_waiting, c->db, NULL);
}

TEST_LOOP(paused_creator_of_the_database_finds_no_conflict_without_a_commit, 0, 8)
{
    ck_ok(pages_begin(bob->db, &err), err);
    struct dbs_coroutine *thread = dbs_spawn(&w, lock_in_background, bob);
    for (int i = 0; i < _i; i++)
        cluster_step(&w);
    bob->process.paused_until_ns = w.now_ns + 10 * CLUSTER_S;

    ck_ok(lock(alice), err);
    pages_unlock(alice->db);
    dbs_join(thread);
    ck_assert_int_eq(bob->rc, BASE_OK);
}

static void commit_in_background(void *ctx)
{
    struct client *c = ctx;
    c->rc = pages_commit(c->db, NULL);
}

/* Starts a checkpoint of Bob, and lets it run for some events. */
static struct dbs_coroutine *start_checkpoint(int events)
{
    disable_log(alice);
    disable_log(bob);
    bob->connection->limits.batch_objects = 2;
    commit_value(alice, 0, 1);
    ck_ok(lock(bob), err);
    put(bob, 0, 2);

    struct dbs_coroutine *thread = dbs_spawn(&w, commit_in_background, bob);
    for (int i = 0; i < events; i++)
        cluster_step(&w);
    return thread;
}

TEST_LOOP(writer_that_is_paused_beyond_the_history_leaves_no_garbage, 0, 24)
{
    struct dbs_coroutine *thread = start_checkpoint(_i);
    bob->process.paused_until_ns = w.now_ns + 1000 * CLUSTER_S;

    ck_ok(lock(alice), err);
    const bool has_committed = get(alice, 0) == 2;
    put(alice, 0, 3);
    ck_ok(pages_commit(alice->db, &err), err);
    expect_objects(4);

    dbs_join(thread);
    ck_assert_int_eq(bob->rc, has_committed ? BASE_OK : BASE_E_CONFLICT);
    expect_objects(4);
    expect_cold_read(0, 3, 16 << 10);
}

/* History. */

TEST_LOOP(restore_during_a_checkpoint_leaves_a_sound_database, 0, 24)
{
    struct dbs_coroutine *thread = start_checkpoint(_i);
    struct dbs_tables *backup = dbs_store_back_up(store);
    for (int i = 0; i < 3; i++)
        cluster_step(&w);
    dbs_store_restore(store, backup);
    dbs_join(thread);

    restart(alice);
    ck_ok(pages_begin(alice->db, &err), err);
    ck_assert(get(alice, 0) == 1 || get(alice, 0) == 2);
}

/* The data directories are restored, so the store cannot notice. The new history is shorter than
 * the old one, as long, or longer, with and without checkpoints. */
TEST_LOOP(connection_that_finds_another_history_fails_until_it_is_reopened, 0, 8)
{
    commit_value(alice, 0, 1);
    struct dbs_tables *backup = dbs_store_back_up(store);
    commit_value(bob, 0, 2);
    dbs_store_restore(store, backup);
    store->cluster.generation--;

    restart(alice);
    if (_i >= 4)
        disable_log(alice);
    for (int i = 0; i < _i % 4; i++)
        commit_value(alice, 1, 3);

    ck_fails(pages_begin(bob->db, &err), BASE_E_CLOSED, err);
    ck_fails(pages_begin(bob->db, &err), BASE_E_CLOSED, err);
    expect_cold_read(0, 1, 16 << 10);
}

/* The writer's clock is a year slow, correct, or a year fast. */
TEST_LOOP(snapshot_lasts_for_a_day_and_then_expires, -1, 2)
{
    struct client *carol = &clients[2];
    alice->process.wall_offset_us = _i * INT64_C(31536000000000);
    disable_log(alice);
    commit_value(alice, 0, 1);
    ck_ok(pages_begin(bob->db, &err), err);
    ck_ok(pages_begin(carol->db, &err), err);
    dbs_sleep(&w, 3600 * CLUSTER_S);
    commit_value(alice, 0, 2);

    dbs_sleep(&w, 86399 * CLUSTER_S);
    ck_assert_uint_eq(get(bob, 0), 1);

    dbs_sleep(&w, 100 * CLUSTER_S);
    ck_fails(pages_read(carol->db, 0, &(char){0}, 1, &err), BASE_E_STALE, err);
    ck_ok(pages_begin(carol->db, &err), err);
    ck_assert_uint_eq(get(carol, 0), 2);
}

TEST(raising_the_retention_time_protects_open_snapshots)
{
    disable_log(alice);
    ck_ok(pages_set_retention(alice->db, 10, &err), err);
    commit_value(alice, 0, 1);
    ck_ok(pages_begin(bob->db, &err), err);
    commit_value(alice, 0, 2);

    dbs_sleep(&w, 9 * CLUSTER_S);
    ck_ok(pages_set_retention(clients[2].db, 1000, &err), err);
    dbs_sleep(&w, 990 * CLUSTER_S);
    ck_assert_uint_eq(get(bob, 0), 1);
}

/* The past. */

static struct pages_point get_present(void)
{
    return (struct pages_point){.time_us = DBS_TIME_ORIGIN_MS * 1000 + w.now_ns / 1000};
}

TEST(state_of_an_idle_database_is_retained_although_its_commit_is_old)
{
    disable_log(alice);
    commit_value(alice, 0, 1);
    const struct pages_point expired = get_present();
    commit_value(alice, 0, 2);
    dbs_sleep(&w, 3 * 86400 * CLUSTER_S);

    const struct pages_point retained = get_present();
    commit_value(alice, 0, 3);
    dbs_sleep(&w, 86000 * CLUSTER_S);

    ck_ok(pages_begin_at(bob->db, retained, &err), err);
    ck_assert_uint_eq(get(bob, 0), 2);
    ck_fails(pages_begin_at(bob->db, expired, &err), BASE_E_STALE, err);
    ck_fails(pages_begin_at(alice->db, expired, &err), BASE_E_STALE, err);
}

TEST(times_select_nothing_after_the_servers_clock_was_set_back)
{
    commit_value(alice, 0, 1);
    dbs_sleep(&w, CLUSTER_S);
    store->canary = DBS_CANARY_FAST_CLOCK;
    commit_value(bob, 0, 2);
    store->canary = DBS_CANARY_NONE;
    ck_fails(pages_begin_at(bob->db, get_present(), &err), BASE_E_NOTFOUND, err);
}

/* Commits 2 to 40 are dated 30 days ahead, with and without a log. */
TEST_LOOP(times_and_collection_recover_from_a_clock_that_was_ahead, 0, 2)
{
    struct pages_point points[80];
    for (uint64_t n = 1; n < BASE_COUNT(points); n++) {
        store->ahead_until_ns = n >= 2 && n <= 40 ? PAGES_NEVER : 0;
        alice->process.wall_offset_us =
            store->ahead_until_ns ? 1000 * (int64_t)DBS_CLOCK_JUMP_MS : 0;
        alice->connection->limits.log_commits = 2 * (unsigned)_i;
        ck_ok(pages_set_retention(alice->db, 100 * 86400, &err), err);
        commit_value(alice, 0, n);
        dbs_sleep(&w, CLUSTER_S);
        points[n] = get_present();
    }

    for (uint64_t n = 1; n < BASE_COUNT(points); n++) {
        const int rc = pages_begin_at(bob->db, points[n], &err);
        ck_assert_int_eq(rc, n <= 40 ? BASE_E_NOTFOUND : BASE_OK);
        if (rc == BASE_OK)
            ck_assert_uint_eq(get(bob, 0), n);
    }

    disable_log(alice);
    commit_value(alice, 0, 0);
    expect_objects(4);
}

/* Each round loses a few objects of the history: blocks, nodes, lists, archives or records. */
TEST_LOOP(collection_survives_the_loss_of_any_object_of_the_history, 0, 2)
{
    alice->connection->limits.log_commits = 1;
    alice->connection->limits.batch_objects = 2;
    for (uint64_t round = 0; round < 40; round++) {
        ck_ok(pages_set_retention(alice->db, 1000, &err), err);
        for (uint64_t n = 1; n <= 12; n++)
            commit_value(alice, n % 3, round + n);
        dbs_store_lose_history(store, 40);

        restart(alice);
        if (_i) {
            ck_ok(lock(alice), err);
            ck_ok(pages_purge(alice->db, &err), err);
        }
        disable_log(alice);
        commit_value(alice, 0, round);
        expect_objects(6);
        expect_cold_read(2, round + 11, 16 << 10);
        alice->connection->limits.log_commits = 1;
        alice->connection->limits.batch_objects = 2;
    }
}

TEST(purge_that_cannot_commit_on_full_disks_deletes_the_older_history)
{
    disable_log(alice);
    for (uint64_t n = 1; n <= 3; n++)
        commit_value(alice, 0, n);

    store->full_until_ns = PAGES_NEVER;
    ck_ok(lock(alice), err);
    ck_fails(pages_purge(alice->db, &err), BASE_E_NOSPACE, err);
    ck_fails(pages_begin_at(bob->db, (struct pages_point){.sequence = 2}, &err), BASE_E_STALE, err);
    expect_cold_read(0, 3, 16 << 10);
}

TEST(new_connection_of_a_process_commits_without_reading_the_clock)
{
    static struct pages_store_ops ops;
    commit_value(alice, 0, 1);
    dbs_disconnect(alice->connection);
    alice->connection = dbs_connect(&alice->process, "client", &pages_default_limits);
    alice->db = alice->connection->db;

    ops = *store->cluster.store.ops;
    ops.get_time = NULL;
    store->cluster.store.ops = &ops;
    commit_value(alice, 0, 2);
}

TEST(operator_does_not_end_a_later_turn_of_the_same_writer)
{
    commit_value(alice, 0, 1);
    ck_ok(lock(alice), err);
    ck_ok(pages_get_retention(bob->db, &(uint32_t){0}, &err), err);
    put(alice, 0, 2);
    ck_ok(pages_commit(alice->db, &err), err);

    ck_ok(lock(alice), err);
    ck_fails(pages_end_turn(bob->db, &err), BASE_E_CONFLICT, err);
    ck_ok(pages_confirm_turn(alice->db, &err), err);
}

/* Salvage. Commit n of these tests writes n to block n % SALVAGE_BLOCKS. */

enum { SALVAGE_BLOCKS = 8 };
static struct client *const finder = &clients[2], *const salvager = &clients[3];

/* Commits up to number `last`. The commits 1, 5, 9 and so on are checkpoints. */
static void commit_until(uint64_t last)
{
    for (uint64_t n = pages_get_sequence(alice->db) + 1; n <= last; n++) {
        alice->connection->limits.log_commits = n == 1 ? 0 : 3;
        ck_ok(lock(alice), err);
        ck_ok(pages_truncate(alice->db, SALVAGE_BLOCKS * BLOCK, &err), err);
        put(alice, n % SALVAGE_BLOCKS, n);
        ck_ok(pages_commit(alice->db, &err), err);
    }
    dbs_sleep(&w, CLUSTER_S);
}

static void expect_commit(struct client *c, uint64_t sequence)
{
    for (uint64_t n = sequence + SALVAGE_BLOCKS; n > sequence; n--)
        ck_assert_uint_eq(get(c, n % SALVAGE_BLOCKS), n > SALVAGE_BLOCKS ? n - SALVAGE_BLOCKS : 0);
}

/* Returns the number of the commit that a new process finds, and checks its contents. */
static uint64_t find(uint64_t sequence, struct pages_loss *loss)
{
    restart(finder);
    ck_ok(pages_find_complete(finder->db, sequence, loss, &err), err);
    expect_commit(finder, pages_get_sequence(finder->db));
    return pages_get_sequence(finder->db);
}

/* Makes the found commit the present, and checks that the database works afterwards. */
static void salvage(const struct pages_loss *loss)
{
    restart(salvager);
    ck_ok(pages_begin_salvage(salvager->db, finder->db, loss, &err), err);
    ck_ok(pages_truncate(salvager->db, SALVAGE_BLOCKS * BLOCK, &err), err);
    for (uint64_t block = 0; block < SALVAGE_BLOCKS; block++)
        put(salvager, block, get(finder, block));
    ck_ok(pages_purge(salvager->db, &err), err);
    ck_assert_int_eq(pages_begin(alice->db, &err), BASE_E_CLOSED);

    restart(alice);
    disable_log(alice);
    for (uint64_t i = 0; i < 6; i++)
        commit_value(alice, i, 1000);
    restart(bob);
    ck_ok(pages_check(bob->db, true, &err), err);
    ck_ok(pages_begin_at(bob->db, (struct pages_point){.sequence = loss->latest + 1}, &err), err);
    expect_commit(bob, pages_get_sequence(finder->db));
    expect_objects(SALVAGE_BLOCKS + 3);
}

TEST_LOOP(salvage_yields_one_whole_commit_after_any_loss, 0, 150)
{
    w.rng = rng_seeded((uint64_t)_i);
    const uint64_t safe = 1 + 4 * rng_below(&w.rng, 3), last = safe + 4 + rng_below(&w.rng, 20);
    commit_until(safe);
    const uint64_t safe_chunk = store->tables.last_chunk;
    commit_until(safe + rng_below(&w.rng, last - safe));
    struct dbs_tables *older = dbs_store_back_up(store);
    commit_until(last);

    const unsigned permille = 1 + (unsigned)rng_below(&w.rng, 500);
    dbs_store_lose_objects(store, safe_chunk + 1, UINT64_MAX, permille);
    for (unsigned slot = 0; slot < MODEL_DB_SLOT_LOG + 3; slot++)
        if (rng_one_in(&w.rng, 3))
            dbs_store_set_row(store, slot, older->head[slot]);
    struct dbs_tables *damaged = dbs_store_back_up(store);
    dbs_store_restore(store, older);
    dbs_store_restore(store, damaged);
    store->cluster.generation = 0;

    struct pages_loss loss;
    store->failure_permille = 5;
    const uint64_t found = find(PAGES_NEWEST, &loss);
    store->failure_permille = 0;
    ck_assert(found >= safe && found <= loss.latest && loss.latest <= last);
    if (pages_check(bob->db, false, &err) == BASE_OK)
        ck_assert_uint_ge(found, pages_get_sequence(bob->db));
    ck_assert_uint_eq(find(safe, &(struct pages_loss){0}), safe);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), found);
    salvage(&loss);
}

TEST(salvage_joins_a_checkpoint_to_the_rows_that_the_next_log_has_left)
{
    struct pages_loss loss;
    commit_until(8);
    const uint64_t last_chunk = store->tables.last_chunk;
    commit_until(9);
    dbs_store_lose_objects(store, last_chunk + 1, UINT64_MAX, 1000);

    ck_assert_int_eq(pages_check(bob->db, false, &err), BASE_E_CORRUPT);
    ck_assert_uint_eq(find(7, &loss), 7);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), 8);
    ck_assert(loss.is_confirmed && loss.latest == 9);

    /* Commit 10 overwrites the row of commit 6, and with it the proof of commit 5. */
    commit_until(10);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), 5);
    ck_assert(!loss.is_confirmed && loss.latest == 10);
    restart(finder);
    ck_assert_int_eq(pages_find_complete(finder->db, 7, &loss, &err), BASE_E_CORRUPT);
}

TEST(salvage_ignores_the_upload_of_a_writer_that_did_not_commit)
{
    struct pages_loss loss;
    commit_until(2);
    struct dbs_tables *before = dbs_store_back_up(store);
    disable_log(bob);
    commit_value(bob, 0, 999);
    restart(bob);
    for (unsigned slot = 0; slot < MODEL_DB_SLOT_LOG; slot++)
        dbs_store_set_row(store, slot, before->head[slot]);

    commit_until(4);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), 4);
    ck_assert_uint_eq(find(3, &loss), 3);
    dbs_store_restore(store, before);
}

TEST(check_finds_a_lost_record_in_the_history)
{
    struct pages_loss loss;
    commit_until(5);
    const uint64_t chunk = store->tables.last_chunk;
    commit_until(14);
    dbs_store_lose_objects(store, chunk, chunk, 1000);

    ck_ok(pages_check(bob->db, false, &err), err);
    ck_assert_int_eq(pages_check(bob->db, true, &err), BASE_E_CORRUPT);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), 14);
    salvage(&loss);
}

TEST(replica_that_is_down_does_not_count_as_a_loss)
{
    commit_until(9);
    dbs_store_lose_objects(store, store->tables.last_chunk, UINT64_MAX, 1000);
    store->bad_replica = 2;
    store->is_bad_replica_down = true;

    ck_assert_int_eq(pages_check(bob->db, true, &err), BASE_E_UNAVAILABLE);
    ck_assert_int_eq(pages_find_complete(finder->db, PAGES_NEWEST, &(struct pages_loss){0}, &err),
                     BASE_E_UNAVAILABLE);
}

/* In the second round the head is lost, and with it the seed of the checksums. */
TEST_LOOP(interrupted_salvage_can_be_repeated, 0, 2)
{
    struct pages_loss loss;
    commit_until(10);
    for (unsigned slot = 0; _i == 1 && slot < DBS_SLOTS; slot++)
        dbs_store_set_row(store, slot, BASE_SLICE_LIT(""));

    const uint64_t found = find(PAGES_NEWEST, &loss);
    ck_assert_uint_eq(found, _i == 1 ? 9 : 10);
    ck_ok(pages_begin_salvage(salvager->db, finder->db, &loss, &err), err);
    ck_assert_int_eq(pages_begin(bob->db, &err), BASE_E_CORRUPT);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), found);
    salvage(&loss);
}

TEST(salvage_does_not_discard_a_commit_that_it_has_not_reported)
{
    struct pages_loss loss;
    commit_until(6);
    find(PAGES_NEWEST, &loss);
    commit_until(7);
    ck_assert_int_eq(pages_begin_salvage(salvager->db, finder->db, &loss, &err), BASE_E_CONFLICT);
    ck_ok(pages_check(bob->db, true, &err), err);
}

/* In the first round the replicas have missed the uploads and the deletions, and in the second
 * the changes of the state. */
TEST_LOOP(salvage_works_after_garbage_collection, 0, 2)
{
    struct pages_loss loss;
    commit_until(5);
    struct dbs_tables *older = dbs_store_back_up(store);
    ck_ok(pages_set_retention(alice->db, 0, &err), err);
    commit_until(18);
    dbs_sleep(&w, 100 * CLUSTER_S);
    ck_ok(pages_set_retention(alice->db, PAGES_RETENTION_DEFAULT_S, &err), err);

    if (_i == 1)
        dbs_store_set_row(store, MODEL_DB_SLOT_STATE, older->head[MODEL_DB_SLOT_STATE]);
    struct dbs_tables *newer = dbs_store_back_up(store);
    dbs_store_restore(store, older);
    for (unsigned slot = 0; slot < DBS_SLOTS; slot++)
        dbs_store_set_row(store, slot, newer->head[slot]);
    older = dbs_store_back_up(store);
    dbs_store_restore(store, _i == 0 ? newer : older);
    dbs_store_restore(store, _i == 0 ? older : newer);
    store->cluster.generation = 0;

    ck_assert_int_eq(pages_check(bob->db, true, &err), BASE_E_CORRUPT);
    ck_assert_uint_eq(find(PAGES_NEWEST, &loss), _i == 0 ? 5 : 18);
    ck_assert_uint_eq(loss.latest, 18);
    salvage(&loss);
}

/* Crowds, on a store whose swaps contend as those of Apache Cassandra do. */

enum { CROWD_MAX = 400 };

/* What a crowd does. Each writer commits once, and then again and again until `end_ns`. */
static struct plan {
    uint64_t end_ns;
    uint64_t timeout_ns; /* of each transaction; 0 for none */
} plan;

static struct writer {
    struct client client;
    struct dbs_coroutine *thread;
    uint64_t busy_ns;
    unsigned commits;
} crowd[CROWD_MAX];

struct outcome {
    uint64_t elapsed_ns, commits, fewest_commits, head_reads;
};

static bool refuse_to_wait(void *ctx)
{
    (void)ctx;
    return false;
}

static bool wait_until_timeout(void *ctx)
{
    struct writer *writer = ctx;
    return w.now_ns < writer->busy_ns && keep_waiting(writer->client.db);
}

/* Makes the calls of BEGIN IMMEDIATE. */
static int begin_immediate(struct writer *writer, struct base_err *failure)
{
    struct pages_connection *db = writer->client.db;
    BASE_TRY(pages_expects_write(db) ? pages_begin_in_turn(db, refuse_to_wait, NULL, failure)
                                     : pages_begin(db, failure));

    int rc = pages_lock(db, refuse_to_wait, NULL, failure);
    while (rc == BASE_E_BUSY || rc == BASE_E_CONFLICT) {
        if (w.now_ns >= writer->busy_ns)
            return BASE_E_BUSY;
        BASE_TRY(pages_begin_in_turn(db, wait_until_timeout, writer, failure));
        rc = pages_lock(db, wait_until_timeout, writer, failure);
    }
    return rc;
}

static void write_in_crowd(void *ctx)
{
    struct writer *writer = ctx;
    struct base_err failure;
    do {
        writer->busy_ns = plan.timeout_ns ? w.now_ns + plan.timeout_ns : PAGES_NEVER;
        const int rc = begin_immediate(writer, &failure);
        if (rc != BASE_E_BUSY) {
            ck_ok(rc, failure);
            put(&writer->client, 0, get(&writer->client, 0) + 1);
            ck_ok(pages_commit(writer->client.db, &failure), failure);
            writer->commits++;
        }
    } while (w.now_ns < plan.end_ns);
}

static void set_network(uint64_t round_trip_ms)
{
    store->has_duels = true;
    store->delay_min_ns = round_trip_ms * CLUSTER_MS / 2;
    store->delay_max_ns = store->delay_min_ns / 10;
}

/* Starts `count` writers at the same instant, and waits for them. Any error but BUSY fails. */
static struct outcome run_crowd(size_t count, uint64_t duration_ns)
{
    const uint64_t start_ns = w.now_ns;
    plan.end_ns = start_ns + duration_ns;
    for (struct writer *writer = crowd; writer < crowd + count; writer++) {
        *writer = (struct writer){0};
        start(&writer->client);
        writer->thread = dbs_spawn(&w, write_in_crowd, writer);
    }
    for (size_t i = 0; i < count; i++)
        dbs_join(crowd[i].thread);

    struct outcome sum = {.elapsed_ns = w.now_ns - start_ns, .fewest_commits = UINT64_MAX};
    for (struct writer *writer = crowd; writer < crowd + count; writer++) {
        const struct dbs_connection *connection = writer->client.connection;
        const struct dbs_counts own = connection->port.counts,
                                task = connection->tasks[PAGES_TASK_KEEP_TURN].port.counts;
        sum.commits += writer->commits;
        sum.fewest_commits = pagesi_min(sum.fewest_commits, writer->commits);
        sum.head_reads += own.head_reads + task.head_reads;
        stop(&writer->client);
    }
    plan = (struct plan){0};
    return sum;
}

TEST_GROUP(.name = "crowds", .setup = set_up, .teardown = tear_down, .timeout_s = 120);

static void expect_half_of(struct outcome alone, struct outcome together)
{
    ck_assert_uint_ge(2 * together.commits * alone.elapsed_ns, alone.commits * together.elapsed_ns);
}

TEST_LOOP(crowd_on_a_slow_network_commits_at_half_the_rate_of_one_writer, 0, 3)
{
    static const size_t counts[] = {8, 32, 200};
    commit_value(alice, 0, 0);
    set_network(20);
    const struct outcome alone = run_crowd(1, 10 * CLUSTER_S);
    const struct outcome together = run_crowd(counts[_i], 30 * CLUSTER_S);

    expect_half_of(alone, together);
    ck_assert_uint_le(together.head_reads, 400 * together.elapsed_ns / CLUSTER_S);
    ck_ok(pages_begin(alice->db, &err), err);
    ck_assert_uint_eq(get(alice, 0), alone.commits + together.commits);
}

TEST(short_turn_on_a_slow_network_is_not_renewed)
{
    commit_value(alice, 0, 0);
    set_network(20);
    ck_ok(lock(bob), err);
    put(bob, 0, 1);
    dbs_sleep(&w, 100 * CLUSTER_MS);
    ck_ok(pages_commit(bob->db, &err), err);

    dbs_sleep(&w, CLUSTER_S);
    ck_assert_uint_eq(bob->connection->tasks[PAGES_TASK_KEEP_TURN].port.counts.swaps, 0);
}

/* A writer that was kept outside would commit only once, after the others have finished. */
TEST(more_writers_than_the_queue_holds_all_get_turns)
{
    commit_value(alice, 0, 0);
    store->delay_min_ns = CLUSTER_MS;
    ck_assert_uint_ge(run_crowd(MODEL_DB_QUEUE_MAX + 44, 15 * CLUSTER_S).fewest_commits, 2);
}

static void commit_later(void *ctx)
{
    dbs_sleep(&w, 30 * CLUSTER_S);
    commit_in_background(ctx);
}

/* The crowd arrives during a transaction, behind which others wait already, and then gives up. */
TEST_LOOP(crowd_does_not_cost_the_holder_its_turn, 0, 4)
{
    struct dbs_coroutine *threads[CLIENTS];
    w.rng = rng_seeded((uint64_t)_i);
    form_queue(threads);
    put(alice, 0, 9);
    set_network(_i % 2 ? 20 : 2);

    struct dbs_coroutine *holder = dbs_spawn(&w, commit_later, alice);
    plan.timeout_ns = 20 * CLUSTER_S;
    ck_assert_uint_eq(run_crowd(200, 0).commits, 0);
    dbs_join(holder);
    ck_assert_int_eq(alice->rc, BASE_OK);

    dbs_sleep(&w, 30 * CLUSTER_S);
    expect_order(threads, 912345);
}

/* Kills the holder, and expects the next commit within four seconds. */
static void die_later(void *ctx)
{
    struct client *c = ctx;
    dbs_sleep(&w, 20 * CLUSTER_S);
    c->process.is_dead = true;

    const uint64_t end_ns = w.now_ns + 4 * CLUSTER_S;
    do {
        ck_assert_uint_lt(w.now_ns, end_ns);
        ck_ok(pages_begin(bob->db, &err), err);
    } while (get(bob, 0) == 0);
}

TEST_LOOP(crowd_evicts_a_dead_holder, 0, 2)
{
    commit_value(alice, 0, 0);
    ck_ok(lock(alice), err);
    set_network(_i ? 20 : 2);

    struct dbs_coroutine *holder = dbs_spawn(&w, die_later, alice);
    ck_assert_uint_eq(run_crowd(100, 0).commits, 100);
    dbs_join(holder);
}

static int time_out(struct pages_store *port, const struct pages_swap *swap,
                    struct base_err *failure)
{
    (void)port;
    (void)swap;
    dbs_sleep(&w, CLUSTER_S);
    return base_err_set(failure, BASE_E_UNKNOWN, "timed out");
}

static const struct pages_store_ops *healthy_ops;

static int time_out_once(struct pages_store *port, const struct pages_swap *swap,
                         struct base_err *failure)
{
    port->ops = healthy_ops;
    return time_out(port, swap, failure);
}

/* Reads are slow, the holder has died, and the next writer's arrival times out. */
TEST(timeout_is_no_sign_of_a_crowd_where_swaps_are_queued)
{
    static struct pages_store_ops ops;
    commit_value(alice, 0, 0);
    ck_ok(lock(alice), err);
    alice->process.is_dead = true;
    set_network(50);

    ops = *(healthy_ops = store->cluster.store.ops);
    ops.swap = time_out_once;
    store->cluster.store.ops = &ops;
    bob->connection->port.store.queues_swaps = true;

    const uint64_t start_ns = w.now_ns;
    ck_ok(lock(bob), err);
    ck_assert_uint_le(w.now_ns - start_ns, 6 * CLUSTER_S);
}

TEST_LOOP(swaps_that_fail_for_everyone_are_an_outage, 0, 2)
{
    static struct pages_store_ops ops;
    commit_value(alice, 0, 0);
    set_network(_i ? 20 : 2);
    ops = *store->cluster.store.ops;
    ops.swap = time_out;
    store->cluster.store.ops = &ops;

    const uint64_t start_ns = w.now_ns;
    ck_fails(lock(bob), BASE_E_UNAVAILABLE, err);
    ck_assert_uint_le(w.now_ns - start_ns, 25 * CLUSTER_S);
}
