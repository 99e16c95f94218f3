/* Tests counters on an embedded node: concurrent increments, and the counter id that the node uses
 * after each kind of shutdown. Without these tests, increments could be lost under concurrency,
 * after a crash, or after a restore from backup. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "model/row/read.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

static void setup(void)
{
    fixture_make_dir();
}

static void teardown(void)
{
    if (fixture.node)
        fixture_close();
    fixture_remove_dir();
}

static void make_table(void)
{
    fixture_cql("CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
                "'replication_factor': 1}");
    fixture_cql("CREATE TABLE lab.pages (page text PRIMARY KEY, hits counter)");
}

/* Encoded length of a shard with a host id, a clock value in this century and a small count. */
#define SHARD_LEN 25

/* Returns the sum of all counters, and stores their total number of shards in `*shards`. */
static int64_t sum(size_t *shards)
{
    struct model_schema *schema = node_schema(fixture.node);
    const struct model_table *table =
        model_schema_table(schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("pages"));
    struct model_read cmd = MODEL_READ_INIT;
    struct node_read *read = NULL;
    struct model_live_row row;
    int64_t all = 0;
    *shards = 0;
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    cmd.now_s = node_now_s(fixture.node);
    OK(node_read_open(fixture.session, table, &cmd, 1, &read, &fixture.err));
    for (;;) {
        OK(node_read_next(read, &row, &fixture.err));
        if (!row.pkey.len)
            break;
        struct model_row decoded;
        struct model_cell cell;
        int64_t one;
        ck_assert(model_row_decode(row.row, &decoded));
        struct model_cells it = model_cells_begin(&decoded);
        ck_assert_int_eq(model_cells_next(&it, &cell), 1);
        ck_assert(model_counter_total(cell.value, &one));
        all += one;
        *shards += cell.value.len / SHARD_LEN;
    }
    node_read_free(read);
    model_schema_release(schema);
    return all;
}

enum { THREADS = 4, EACH = 200 };

static void *count(void *arg)
{
    struct node_session *session;
    struct base_err err;
    (void)arg;
    if (node_session_new(fixture.node, &session, &err) != BASE_OK)
        return "no session";
    for (int i = 0; i < EACH; i++) {
        struct base_buf result;
        base_buf_init(&result, 4096);
        /* Update two partitions in both orders, to check that there is no deadlock. */
        int rc = node_cql(session,
                          base_slice_str(i % 2 ? "BEGIN COUNTER BATCH UPDATE lab.pages SET hits = "
                                                 "hits + 1 WHERE page = 'a'; UPDATE lab.pages SET "
                                                 "hits = hits + 1 WHERE page = 'b'; APPLY BATCH"
                                               : "BEGIN COUNTER BATCH UPDATE lab.pages SET hits = "
                                                 "hits + 1 WHERE page = 'b'; UPDATE lab.pages SET "
                                                 "hits = hits + 1 WHERE page = 'a'; APPLY BATCH"),
                          &result, &err);
        base_buf_fini(&result);
        if (rc != BASE_OK)
            return "an addition failed";
    }
    node_session_free(session);
    return NULL;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST(many_threads)
{
    pthread_t threads[THREADS];
    size_t shards;
    fixture_open();
    make_table();
    for (int i = 0; i < THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, count, NULL), 0);
    for (int i = 0; i < THREADS; i++) {
        void *failed;
        pthread_join(threads[i], &failed);
        ck_assert_msg(!failed, "%s", (const char *)failed);
    }
    ck_assert_int_eq(sum(&shards), 2 * THREADS * EACH);
    ck_assert_uint_eq(shards, 2);
}

/* A counter that a transaction deletes restarts from zero in that transaction. */
TEST(deleted_counter_restarts_from_zero)
{
    size_t shards;
    fixture_open();
    make_table();
    fixture_cql("UPDATE lab.pages SET hits = hits + 10 WHERE page = 'a'");
    OK(node_txn_begin(fixture.session, &fixture.err));
    fixture_cql("UPDATE lab.pages SET hits = hits + 5 WHERE page = 'a'");
    fixture_cql("DELETE FROM lab.pages WHERE page = 'a'");
    fixture_cql("UPDATE lab.pages SET hits = hits + 1 WHERE page = 'a'");
    fixture_cql("UPDATE lab.pages SET hits = hits + 2 WHERE page = 'a'");
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    ck_assert_int_eq(sum(&shards), 3);
}

static void add_one(void)
{
    fixture_cql("UPDATE lab.pages SET hits = hits + 1 WHERE page = 'a'");
}

static void run(const char *format)
{
    char command[300];
    snprintf(command, sizeof command, format, fixture.dir, fixture.dir, fixture.dir);
    ck_assert_int_eq(system(command), 0);
}

/* The node keeps its counter id across clean shutdowns, and takes a new one after a crash or a
 * restore from backup. */
TEST(counter_id_changes_after_crash_or_restore)
{
    size_t shards;
    int status;
    pid_t child = fork();
    if (child == 0) {
        fixture_open();
        make_table();
        add_one();
        _exit(0); /* a crash */
    }
    waitpid(child, &status, 0);
    ck_assert_int_eq(status, 0);
    for (int i = 0; i < 3; i++) {
        fixture_open();
        add_one();
        ck_assert_int_eq(sum(&shards), 2 + i);
        ck_assert_uint_eq(shards, 2);
        fixture_close();
    }
    run("cp -a %s %s.backup");
    fixture_open();
    add_one();
    fixture_close();
    run("rm -rf %s/* && mv %s.backup/* %s/");
    run("rmdir %s.backup");
    fixture_open();
    ck_assert(!fixture.node->counter_id.is_reused);
    ck_assert_int_eq(sum(&shards), 4);
    add_one();
    ck_assert_int_eq(sum(&shards), 5);
    ck_assert_uint_eq(shards, 3);
}
