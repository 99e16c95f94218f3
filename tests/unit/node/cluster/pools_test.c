/* Tests the worker pools. Without these tests, a node could have only one disk read in flight,
 * exceed its configured limits, or start threads that it does not need. */
#include <stdatomic.h>

#include "lsm/sstable/prefetch.h"
#include "lsm/store_private.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/system/system_cluster.h"

enum { TASKS = 12 };

/* Tasks wait at the gate until the test opens it. */
static atomic_int at_gate, finished;
static atomic_bool is_gate_open;

static void pass_gate(void)
{
    at_gate++;
    while (!is_gate_open)
        usleep(1000);
}

static void close_gate(void)
{
    at_gate = finished = 0;
    is_gate_open = false;
}

static struct model_read cmd;
static struct repl_store_op reads[TASKS];

static int consume_at_gate(struct repl_store_op *op, struct model_source *source,
                           struct base_err *err)
{
    (void)op, (void)source, (void)err;
    pass_gate();
    return BASE_OK;
}

static void count_read(struct repl_store_op *op)
{
    finished += op->rc == BASE_OK;
}

static void submit_reads(void *ctx, struct repl *repl)
{
    struct repl_store *store = &daemons[0].node->cluster->work.store;
    (void)ctx, (void)repl;
    for (size_t i = 0; i < TASKS; i++) {
        reads[i] = (struct repl_store_op){
            .kind = REPL_STORE_READ, .cmd = &cmd, .consume = consume_at_gate, .done = count_read};
        store->ops->submit(store, &reads[i]);
    }
}

static int consume_nothing(struct repl_store_op *op, struct model_source *source,
                           struct base_err *err)
{
    (void)op, (void)source, (void)err;
    return BASE_OK;
}

static void submit_slice(void *ctx, struct repl *repl)
{
    static struct model_read slice;
    static struct repl_store_op op = {
        .kind = REPL_STORE_READ, .cmd = &slice, .consume = consume_nothing, .done = count_read};
    struct repl_store *store = &daemons[0].node->cluster->work.store;
    (void)ctx, (void)repl;
    slice = cmd;
    slice.pkey = BASE_SLICE_LIT("12345678four\0\1");
    store->ops->submit(store, &op);
}

static void create_tables(int count)
{
    daemon_cql(0, "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', "
                  "'replication_factor': 1}");
    for (int i = 0; i < count; i++) {
        char text[80];
        snprintf(text, sizeof text, "CREATE TABLE k.t%d (id int PRIMARY KEY, v text)", i);
        daemon_cql(0, text);
    }
}

TEST_GROUP(.setup = daemons_setup, .teardown = daemons_teardown, .timeout_s = 180);

TEST(reads_fill_their_pool)
{
    daemon_open(0, "concurrent_reads", "8", NULL);
    create_tables(1);
    struct node *node = daemons[0].node;
    struct model_schema *schema = node_schema(node);
    cmd = MODEL_READ_INIT;
    cmd.table_id = model_schema_table(schema, BASE_SLICE_LIT("k"), BASE_SLICE_LIT("t0"))->id;
    cmd.slices = model_slices_all;
    struct base_buf pkey;
    base_buf_init(&pkey, 100);
    OK(model_pkey_put(BASE_SLICE_LIT("four"), &pkey));
    model_schema_release(schema);
    for (int round = 0; round < 4; round++) { /* the later rounds wake idle threads */
        bool is_short = round % 2 == 0;
        const int limit = is_short ? 8 : node_count_cpus() < 8 ? (int)node_count_cpus() : 8;
        struct node_stage_stats stats;
        cmd.pkey = is_short ? base_buf_view(&pkey) : (struct base_slice){0};
        close_gate();
        OK(node_run_on_loop(node, submit_reads, NULL, &fixture.err));
        UNTIL(at_gate >= limit, "%d of %d reads are in flight", (int)at_gate, limit);
        node_cluster_get_stage_stats(node, is_short ? NODEI_STAGE_READS : NODEI_STAGE_LONG_READS,
                                     &stats);
        const int in_flight = at_gate;
        is_gate_open = true;
        UNTIL(finished == TASKS, "%d reads have finished", (int)finished);
        ck_assert_int_eq(in_flight, limit);
        ck_assert_int_eq((int)stats.active, limit);
        ck_assert_int_ge((int)stats.pending, TASKS - limit);
        ck_assert_int_eq((int)stats.threads, limit);
    }
    base_buf_fini(&pkey);
}

/* Scans that wait for the disk exceed the number of CPUs, and leave threads for other reads. */
TEST(slow_reads_leave_threads_for_others)
{
    daemon_open(0, "concurrent_reads", "8", "memory_limit", "1GiB", NULL);
    create_tables(1);
    struct node *node = daemons[0].node;
    struct nodei_stages *work = &node->cluster->work;
    struct model_schema *schema = node_schema(node);
    cmd = MODEL_READ_INIT;
    cmd.table_id = model_schema_table(schema, BASE_SLICE_LIT("k"), BASE_SLICE_LIT("t0"))->id;
    cmd.slices = model_slices_all;
    model_schema_release(schema);

    /* The partition is so large that its slices are long reads. */
    static char text[100000];
    snprintf(text, sizeof text, "INSERT INTO k.t0 (id, v) VALUES (1, '%0*d')", 50000, 1);
    daemon_cql(0, text);

    pthread_mutex_lock(&work->mutex);
    work->long_reads.cached_max = 1;
    pthread_mutex_unlock(&work->mutex);
    lsmi_cache_get_disk(node->store->cache)->slow_until_ns = UINT64_MAX;

    close_gate();
    OK(node_run_on_loop(node, submit_reads, NULL, &fixture.err));
    UNTIL(at_gate >= 6, "%d scans are in flight", (int)at_gate);
    OK(node_run_on_loop(node, submit_slice, NULL, &fixture.err));
    UNTIL(finished == 1, "the slice waits for %d scans", (int)at_gate);

    const int in_flight = at_gate;
    is_gate_open = true;
    UNTIL(finished == TASKS + 1, "%d reads have finished", (int)finished);
    ck_assert_int_eq(in_flight, 6);
}

static enum base_step step_at_gate(struct base_job *job)
{
    (void)job;
    pass_gate();
    finished++;
    return BASE_STEP_DONE;
}

static void ignore_cancellation(struct base_job *job)
{
    (void)job;
}

TEST(background_jobs_fill_their_pool)
{
    static struct base_job jobs[2][TASKS];
    const struct node_option options[] = {{"memtable_flush_writers", "3"},
                                          {"concurrent_compactors", "5"}};
    const struct node_config config = {.features = fixture_features(),
                                       .dir = fixture.dir,
                                       .options = options,
                                       .option_count = BASE_COUNT(options)};
    struct node *node;
    OK(node_open(&config, &node, &fixture.err));
    for (int round = 0; round < 2; round++) {
        const int lane = round ? BASE_LANE_COMPACT : BASE_LANE_FLUSH, limit = round ? 5 : 3;
        struct node_stage_stats stats;
        node_get_lane_stats(node, lane, &stats);
        ck_assert_int_lt((int)stats.threads, limit);
        close_gate();
        for (size_t i = 0; i < TASKS; i++) {
            jobs[round][i] = (struct base_job){
                .step = step_at_gate, .cancelled = ignore_cancellation, .lane = lane};
            base_executor_post(node->executor, &jobs[round][i]);
        }
        UNTIL(at_gate >= limit, "%d of %d jobs are running", (int)at_gate, limit);
        node_get_lane_stats(node, lane, &stats);
        is_gate_open = true;
        UNTIL(finished == TASKS, "%d jobs have finished", (int)finished);
        ck_assert_int_eq((int)stats.active, limit);
        ck_assert_int_eq((int)stats.threads, limit);
    }
    node_release(node);
}

/* Gives the thread sanitizer flushes and compactions of several tables at once. */
TEST(tables_flush_and_compact_concurrently)
{
    enum { TABLES = 4, ROWS = 150, VALUE_LEN = 16000 };
    static char text[VALUE_LEN + 100];
    daemon_open(0, "memtable_heap_space", "1MiB", "memtable_flush_writers", "4",
                "concurrent_compactors", "4", NULL);
    create_tables(TABLES);
    for (int i = 0; i < TABLES * ROWS; i++) {
        snprintf(text, sizeof text, "INSERT INTO k.t%d (id, v) VALUES (%d, '%0*d')", i % TABLES,
                 i / TABLES, VALUE_LEN, i);
        daemon_cql(0, text);
    }
    for (int i = 0; i < TABLES; i++) {
        struct base_buf rows;
        base_buf_init(&rows, 100);
        snprintf(text, sizeof text, "SELECT count(v) AS n FROM k.t%d", i);
        OK(node_cql(daemons[0].session, base_slice_str(text), &rows, &fixture.err));
        ck_assert(base_slice_equal(base_buf_view(&rows), BASE_SLICE_LIT("[{\"n\": 150}]")));
        base_buf_fini(&rows);
    }
}

TEST(defaults_follow_the_machine)
{
    static struct node_settings settings;
    nodei_settings_init(&settings);
    ck_assert_int_eq(nodei_settings_divide_memory(&settings, true, 16ull << 30, NULL), BASE_OK);
    const struct nodei_pool_sizes small = nodei_settings_get_pool_sizes(&settings, 1),
                                  large = nodei_settings_get_pool_sizes(&settings, 256);
    ck_assert(small.reads == 32 && small.compactors == 2 && small.flush_writers == 2);
    ck_assert(large.reads == 128 && large.compactors == 8 && large.flush_writers == 4);
    settings.concurrent_reads = 1;
    ck_assert_uint_eq(nodei_settings_get_pool_sizes(&settings, 8).long_reads, 1);
}
