/* Tests sessions: schema changes, transactions with savepoints, reading one's own writes, and
 * dropping tables that other sessions use. Without these tests, a ROLLBACK could keep writes or a
 * DROP could free a table that a reader still uses. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "node/query/create_table.h"
#include "tests/unit/node/node_fixture.h"

#include "base/consistency.h"
#include "lsm/catalog/catalog.h"
#include "model/row/read.h"
#include "node/client.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"

/* Schema. */

TEST_GROUP(.setup = fixture_setup, .teardown = fixture_teardown, .timeout_s = 60);

TEST(statements_answer_with_one_line)
{
    uint64_t epoch = node_schema_epoch(fixture.node);
    ck_assert_str_eq(fixture_cql("CREATE TYPE lab.address (street text)"),
                     "created type lab.address");
    ck_assert_uint_eq(node_schema_epoch(fixture.node), epoch + 1);
    ck_assert_str_eq(fixture_cql("ALTER TABLE lab.readings ADD note text;"),
                     "altered table lab.readings");
    ck_assert_str_eq(fixture_cql("CREATE TABLE IF NOT EXISTS lab.readings (a int PRIMARY KEY)"),
                     "nothing to do");
    ck_assert_uint_eq(node_schema_epoch(fixture.node), epoch + 2);
    FAILS(BASE_E_EXISTS, fixture_try_cql("CREATE TABLE lab.readings (a int PRIMARY KEY)"));
    FAILS(BASE_E_SYNTAX, fixture_try_cql("CREATE TABEL x"));
    FAILS(BASE_E_NOTFOUND, fixture_try_cql("USE nowhere"));
    ck_assert_str_eq(fixture_cql("USE lab"), "using keyspace lab");
    ck_assert_str_eq(fixture_cql("DROP TYPE address"), "dropped type lab.address");
    ck_assert_str_eq(fixture_cql("TRUNCATE readings"), "truncated table lab.readings");
}

TEST(the_schema_survives_a_restart)
{
    fixture_cql("ALTER TABLE lab.readings ADD note text");
    OK(fixture_write(fixture.session, "s1", 1, 20));
    uint64_t epoch = node_schema_epoch(fixture.node);
    fixture_close();
    fixture_open();
    fixture_find_table();
    ck_assert_uint_eq(node_schema_epoch(fixture.node), epoch);
    ck_assert_ptr_nonnull(model_table_column(fixture.table, BASE_SLICE_LIT("note")));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 20);
}

TEST(truncate_removes_what_was_there)
{
    OK(fixture_write(fixture.session, "s1", 1, 20));
    fixture_cql("TRUNCATE lab.readings");
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), -1);
    OK(fixture_write(fixture.session, "s1", 2, 21));
    fixture_close();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), -1);
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 2), 21);
}

/* Removes store/PROGRESS, because a crash during a change would not have left the change's epoch in
 * that file. */
static void remove_progress_file(void)
{
    char path[128];
    snprintf(path, sizeof path, "%s/store/PROGRESS", fixture.dir);
    ck_assert_int_eq(unlink(path), 0);
}

/* The metadata log contains a TRUNCATE, but the process died before the store applied it. */
TEST(a_truncate_that_was_cut_off_is_finished)
{
    OK(fixture_write(fixture.session, "s1", 1, 20));
    fixture_cql("TRUNCATE lab.readings");
    OK(fixture_write(fixture.session, "s1", 2,
                     21)); /* simulates a row that the store should have dropped */
    OK(cat_local_put_i64(fixture.node->catalog, "truncated_epoch", 0, &fixture.err));
    fixture_close();
    remove_progress_file();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 0);
    OK(fixture_write(fixture.session, "s1", 3, 22));
    fixture_close();
    fixture_open(); /* the truncation must not be repeated */
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 1);
}

/* The catalog has lost the commits that marked a TRUNCATE and a takeover as done. */
TEST(a_finished_truncate_is_not_repeated)
{
    fixture_cql("TRUNCATE lab.readings");
    OK(fixture_write(fixture.session, "s1", 1, 20));
    OK(cat_local_put_i64(fixture.node->catalog, "truncated_epoch", 0, &fixture.err));
    OK(cat_local_put(fixture.node->catalog, "truncating",
                     base_slice(fixture.table->id.bytes, sizeof fixture.table->id.bytes),
                     &fixture.err));
    fixture_close();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 1);
}

/* The node installed a metadata snapshot in which the table was truncated, but the process died
 * before the store applied the truncation. */
TEST(a_takeover_that_was_cut_off_is_finished)
{
    struct base_buf left;
    base_buf_init(&left, 1024);
    OK(fixture_write(fixture.session, "s1", 1, 20));
    OK(cat_local_put(fixture.node->catalog, "truncating",
                     base_slice(fixture.table->id.bytes, sizeof fixture.table->id.bytes),
                     &fixture.err));
    fixture_close();
    remove_progress_file();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 0);
    FAILS(BASE_E_NOTFOUND, cat_local_get(fixture.node->catalog, "truncating", &left, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 3, 22));
    fixture_close();
    fixture_open(); /* the truncation must not be repeated */
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 1);
    base_buf_fini(&left);
}

TEST(a_dropped_table_is_named)
{
    OK(fixture_write(fixture.session, "s1", 1, 20));
    fixture_cql("DROP TABLE lab.readings");
    FAILS(BASE_E_NOTFOUND, fixture_write(fixture.session, "s1", 1, 20));
    SAYS("lab.readings");
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = fixture.table->id;
    FAILS(BASE_E_NOTFOUND, node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE,
                                          &fixture.read, &fixture.err));
    fixture_cql(
        "CREATE TABLE lab.readings (sensor text, ts int, celsius int, PRIMARY KEY (sensor, ts))");
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 0);
}

static int create(const char *columns, const char *with, bool *attached)
{
    const struct node_definition definition = {.keyspace = BASE_SLICE_LIT("lab"),
                                               .name = BASE_SLICE_LIT("weather"),
                                               .columns = base_slice_str(columns),
                                               .with = base_slice_str(with)};
    OK(node_create_table(fixture.session, &definition, attached, &fixture.err));
    struct model_schema *schema = node_schema(fixture.node);
    const struct model_table *table =
        model_schema_table(schema, definition.keyspace, definition.name);
    const int rc = node_compare_table(fixture.session, schema, table, &definition, 0, &fixture.err);
    model_schema_release(schema);
    return rc;
}

TEST(create_existing_attaches_or_reports_difference)
{
    static const char columns[] = "place TEXT, day DATE, high DOUBLE, PRIMARY KEY (place, day)";
    bool attached;
    OK(create(columns, "CLUSTERING ORDER BY (day DESC) AND comment = 'w'", &attached));
    ck_assert(!attached);
    uint64_t epoch = node_schema_epoch(fixture.node);
    OK(create(columns, "CLUSTERING ORDER BY (day DESC) AND comment = 'w'", &attached));
    ck_assert(attached);
    OK(create(columns, "CLUSTERING ORDER BY (day DESC)",
              &attached)); /* the comment is unspecified */
    ck_assert(attached);
    ck_assert_uint_eq(node_schema_epoch(fixture.node), epoch);
    FAILS(BASE_E_EXISTS, create(columns, "", &attached));
    SAYS("column day is clustering column 1 DESC, not clustering column 1 ASC");
    FAILS(BASE_E_EXISTS,
          create(columns, "CLUSTERING ORDER BY (day DESC) AND comment = 'x'", &attached));
    SAYS("comment");
    FAILS(BASE_E_EXISTS, create("place TEXT, day DATE, high INT, PRIMARY KEY (place, day)",
                                "CLUSTERING ORDER BY (day DESC)", &attached));
    SAYS("column high is double, not int");
    FAILS(BASE_E_EXISTS, create("place TEXT, day DATE, PRIMARY KEY (place, day)",
                                "CLUSTERING ORDER BY (day DESC)", &attached));
    SAYS("it also has a column high");
    FAILS(BASE_E_EXISTS,
          create("place TEXT, day DATE, high DOUBLE, low DOUBLE, PRIMARY KEY (place, day)",
                 "CLUSTERING ORDER BY (day DESC)", &attached));
    SAYS("it has no column low");
}

/* Transactions. */

TEST(a_transaction_sees_itself_and_nobody_else_does)
{
    struct node_session *other;
    OK(node_session_new(fixture.node, &other, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 1, 20));
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 1, 30));
    OK(fixture_write(fixture.session, "s1", 2, 31));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 30);
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 2), 31);
    ck_assert_int_eq(fixture_count(fixture.session), 2);
    ck_assert_int_eq(fixture_get(other, "s1", 1), 20);
    ck_assert_int_eq(fixture_count(other), 1);
    OK(node_txn_apply(fixture.session, &fixture.err));
    OK(node_txn_apply(fixture.session, &fixture.err)); /* a second call has no effect */
    node_txn_end(fixture.session);
    ck_assert_int_eq(fixture_get(other, "s1", 1), 30);
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 1, -1));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), -1);
    ck_assert_int_eq(fixture_count(fixture.session), 1);
    node_txn_end(fixture.session); /* rolls back */
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 30);
    node_session_free(other);
}

/* SQLite may keep a cursor open while its transaction is rolled back, committed or ended. */
TEST(cursors_outlive_the_transaction)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_live_row row;
    int n = 0;
    for (int i = 0; i < 10; i++)
        OK(fixture_write(fixture.session, "s1", i, i));
    OK(node_txn_begin(fixture.session, &fixture.err));
    for (int i = 10; i < 20; i++)
        OK(fixture_write(fixture.session, "s1", i, i));
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    OK(node_read_next(fixture.read, &row, &fixture.err));
    node_txn_end(fixture.session);
    for (n = 1; n < 100; n++) {
        OK(node_read_next(fixture.read, &row, &fixture.err));
        if (!row.pkey.len)
            break;
    }
    ck_assert_int_ge(n,
                     10); /* all committed rows; the cursor may also still see rolled-back ones */
    node_read_close(fixture.read);
    ck_assert_int_eq(fixture_count(fixture.session), 10);
}

/* Compares random writes, savepoints, rollbacks and commits with a model held in an array. */
#define KEYS 24
#define LEVELS 6
struct model {
    int now[KEYS];
    int saved[LEVELS][KEYS];
    bool announced[LEVELS];
};

static void sim_model_check(const struct model *m, unsigned seed, int step)
{
    int n = 0;
    for (int k = 0; k < KEYS; k++) {
        char sensor[8];
        snprintf(sensor, sizeof sensor, "s%d", k % 3);
        int got = fixture_get(fixture.session, sensor, k);
        ck_assert_msg(got == m->now[k], "seed %u step %d key %d: %d, not %d", seed, step, k, got,
                      m->now[k]);
        n += m->now[k] >= 0;
    }
    ck_assert_int_eq(fixture_count(fixture.session), n);
}

/* Deletes a range of one sensor's rows, or the whole partition if `upto` is past the last key. */
static void sim_model_delete(struct model *m, int which, int from, int upto)
{
    char sensor[8];
    snprintf(sensor, sizeof sensor, "s%d", which);
    if (upto >= KEYS)
        from = 0;
    if (upto < from)
        return;
    if (upto >= KEYS)
        fixture_delete_partition(fixture.session, sensor);
    else
        fixture_delete_range(fixture.session, sensor, from, upto);
    for (int k = from; k <= upto && k < KEYS; k++)
        if (k % 3 == which)
            m->now[k] = -1;
}

static void run_model(unsigned seed, int steps)
{
    struct model m;
    int committed[KEYS], level = -1;
    unsigned state = seed;
    for (int k = 0; k < KEYS; k++)
        m.now[k] = committed[k] = -1;
    OK(node_txn_begin(fixture.session, &fixture.err));
    for (int step = 0; step < steps; step++) {
        unsigned dice = (unsigned)rand_r(&state) % 100;
        int k = rand_r(&state) % KEYS;
        if (dice < 45) {
            char sensor[8];
            snprintf(sensor, sizeof sensor, "s%d", k % 3);
            int value = dice < 38 ? step : -1;
            OK(fixture_write(fixture.session, sensor, k, value));
            m.now[k] = value;
        } else if (dice < 60 && level + 1 < LEVELS) {
            OK(node_txn_savepoint(fixture.session, ++level, &fixture.err));
            memcpy(m.saved[level], m.now, sizeof m.now);
        } else if (dice < 70 && level >= 0) {
            int to = rand_r(&state) % (level + 1);
            node_txn_rollback_to(fixture.session, to);
            memcpy(m.now, m.saved[to], sizeof m.now);
            level = to;
        } else if (dice < 78 && level >= 0) {
            level = rand_r(&state) % (level + 1);
            node_txn_savepoint_release(fixture.session, level--);
        } else if (dice < 83) {
            OK(node_txn_apply(fixture.session, &fixture.err));
            node_txn_end(fixture.session);
            memcpy(committed, m.now, sizeof m.now);
            OK(node_txn_begin(fixture.session, &fixture.err));
            level = -1;
        } else if (dice < 86) {
            node_txn_end(fixture.session);
            memcpy(m.now, committed, sizeof m.now);
            OK(node_txn_begin(fixture.session, &fixture.err));
            level = -1;
        } else if (dice < 92) {
            sim_model_check(&m, seed, step);
        } else {
            sim_model_delete(&m, k % 3, rand_r(&state) % KEYS, rand_r(&state) % (KEYS + KEYS / 3));
        }
    }
    sim_model_check(&m, seed, steps);
    node_txn_end(fixture.session);
}

TEST(savepoints_follow_the_model)
{
    unsigned seed = (unsigned)test_seed(1);
    for (unsigned i = 0; i < 6; i++) {
        run_model(seed + i, 1500);
        fixture_cql("TRUNCATE lab.readings");
    }
}

/* SQLite announces only the innermost of the savepoints that were open before the first write. */
TEST(a_savepoint_never_announced_undoes_all)
{
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(node_txn_savepoint(fixture.session, 3, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 1, 20));
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 20);
    node_txn_rollback_to(fixture.session, 1);
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), -1);
    OK(fixture_write(fixture.session, "s1", 2, 21));
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    ck_assert_int_eq(fixture_count(fixture.session), 1);
}

TEST(transactions_have_a_limit)
{
    fixture.node->settings.transaction_size_max = 64 << 10;
    struct node_session *session;
    OK(node_session_new(fixture.node, &session, &fixture.err));
    fixture_cql("CREATE MATERIALIZED VIEW lab.by_ts AS SELECT * FROM lab.readings WHERE sensor IS "
                "NOT NULL AND ts IS NOT NULL PRIMARY KEY (ts, sensor)"); /* prevents spilling */
    OK(node_txn_begin(session, &fixture.err));
    OK(node_txn_savepoint(session, 0, &fixture.err));
    int rc = 0, n = 0;
    while (n < 100000 && (rc = fixture_write(session, "s1", n, n)) == 0)
        n++;
    ck_assert_int_eq(rc, BASE_E_LIMIT);
    SAYS("ringlet_batch('unlogged')");
    ck_assert_int_gt(n, 100);
    ck_assert_int_eq(node_txn_apply(session, &fixture.err), BASE_E_LIMIT);
    node_txn_rollback_to(session, 0);
    ck_assert_int_eq(fixture_write(session, "s1", 0, 0), BASE_E_LIMIT);
    SAYS("the transaction is aborted");
    ck_assert_int_eq(node_txn_apply(session, &fixture.err), BASE_E_LIMIT);
    node_txn_end(session);
    ck_assert_int_eq(fixture_count(session), 0);
    OK(node_session_set_batch(session, true, &fixture.err));
    OK(node_txn_begin(session, &fixture.err));
    for (int i = 0; i < 3 * n; i++)
        OK(fixture_write(session, "s2", i, i));
    ck_assert_int_eq(fixture_get(session, "s2", 3 * n - 1), 3 * n - 1);
    OK(node_txn_apply(session, &fixture.err));
    node_txn_end(session);
    ck_assert_int_eq(fixture_count(fixture.session), 3 * n);
    node_session_free(session);
}

TEST(committed_survives_open_does_not)
{
    OK(node_txn_begin(fixture.session, &fixture.err));
    for (int i = 0; i < 100; i++)
        OK(fixture_write(fixture.session, "s1", i, i));
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    OK(node_txn_begin(fixture.session, &fixture.err));
    OK(fixture_write(fixture.session, "s1", 1000, 1));
    fixture_close(); /* rolls back */
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_count(fixture.session), 100);
}

TEST(keyspaces_without_durable_writes_survive_a_clean_stop)
{
    fixture_cql("ALTER KEYSPACE lab WITH durable_writes = false");
    OK(fixture_write(fixture.session, "s1", 1, 20));
    fixture_close();
    fixture_open();
    fixture_find_table();
    ck_assert_int_eq(fixture_get(fixture.session, "s1", 1), 20);
}

/* Reads. */

static bool always(void *ctx)
{
    ++*(int *)ctx;
    return true;
}

TEST(an_interrupted_commit_of_a_spill_can_be_retried)
{
    struct node_session *session;
    int asked = 0;
    fixture.node->settings.transaction_size_max = 64 << 10;
    OK(node_session_new(fixture.node, &session, &fixture.err));
    OK(node_txn_begin(session, &fixture.err));
    for (int i = 0; i < 5000; i++)
        OK(fixture_write(session, "s1", i, i));
    ck_assert_ptr_nonnull(session->txn.spill);
    node_session_on_interrupt(session, always, &asked);
    FAILS(BASE_E_INTERRUPTED, node_txn_apply(session, &fixture.err));
    node_session_on_interrupt(session, NULL, NULL);
    ck_assert_int_eq(fixture_count(fixture.session), 0);
    ck_assert_int_eq(fixture_count(session), 5000);
    OK(node_txn_apply(session, &fixture.err));
    node_txn_end(session);
    ck_assert_int_eq(fixture_count(fixture.session), 5000);
    node_session_free(session);
}

TEST(interrupts_end_long_reads)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_live_row row;
    int asked = 0, rc = 0;
    OK(node_txn_begin(fixture.session, &fixture.err));
    for (int i = 0; i < 5000; i++)
        OK(fixture_write(fixture.session, "s1", i, i));
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    node_session_on_interrupt(fixture.session, always, &asked);
    cmd.table_id = fixture.table->id;
    cmd.slices = model_slices_all;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    for (int i = 0; i < 5000 && rc == 0; i++)
        rc = node_read_next(fixture.read, &row, &fixture.err);
    ck_assert_int_eq(rc, BASE_E_INTERRUPTED);
    ck_assert_int_eq(asked, 1);
    ck_assert_uint_eq(row.pkey.len, 0);
    node_session_on_interrupt(fixture.session, NULL, NULL);
    node_read_close(fixture.read);
    /* A single call that filters out every row must also notice the interrupt. */
    struct model_filter filter = {
        .column = model_table_column(fixture.table, BASE_SLICE_LIT("celsius"))->id,
        .op = MODEL_FILTER_EQ,
        .operand = base_slice("\xff\xff\xff\xff", 4)};
    cmd.filters = &filter;
    cmd.filter_count = 1;
    OK(node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ONE, &fixture.read,
                      &fixture.err));
    node_session_on_interrupt(fixture.session, always, &asked);
    FAILS(BASE_E_INTERRUPTED, node_read_next(fixture.read, &row, &fixture.err));
    node_session_on_interrupt(fixture.session, NULL, NULL);
}

TEST(levels_are_checked)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = fixture.table->id;
    FAILS(BASE_E_INVALID, node_read_open(fixture.session, fixture.table, &cmd, BASE_CL_ANY,
                                         &fixture.read, &fixture.err));
    FAILS(BASE_E_INVALID,
          node_read_open(fixture.session, fixture.table, &cmd, 77, &fixture.read, &fixture.err));
    FAILS(BASE_E_INVALID, fixture_apply(fixture.session, fixture.table, BASE_SLICE_LIT("x"),
                                        BASE_CL_SERIAL, &fixture.err));
    ck_assert_int_eq(base_consistency_parse(BASE_SLICE_LIT("local_Quorum")), BASE_CL_LOCAL_QUORUM);
    ck_assert_int_eq(base_consistency_parse(BASE_SLICE_LIT("most")), -1);
    ck_assert_str_eq(base_consistency_name(BASE_CL_ALL), "ALL");
    ck_assert_ptr_null(base_consistency_name(11));
}

/* Many sessions. */

static atomic_bool stop;
static atomic_int missing, worked;

/* Repeatedly reads whichever table is currently named lab.readings. */
static void *use_table(void *arg)
{
    struct node_session *session;
    struct node_read *read = NULL;
    struct base_err err;
    (void)arg;
    if (node_session_new(fixture.node, &session, NULL) != BASE_OK)
        return NULL;
    while (!stop) {
        struct model_schema *schema = node_schema(fixture.node);
        const struct model_table *table =
            model_schema_table(schema, BASE_SLICE_LIT("lab"), BASE_SLICE_LIT("readings"));
        struct model_read cmd = MODEL_READ_INIT;
        struct model_live_row row;
        cmd.slices = model_slices_all;
        for (int i = 0; table && i < 20; i++) {
            cmd.table_id = table->id;
            int rc = node_read_open(session, table, &cmd, BASE_CL_ONE, &read, &err);
            if (rc == BASE_OK) {
                rc = node_read_next(read, &row, &err);
                node_read_close(read);
                worked++;
            } else if (rc == BASE_E_NOTFOUND) {
                missing++;
                rc = BASE_OK;
            }
            ck_assert_msg(rc == BASE_OK, "%s", err.text);
        }
        model_schema_release(schema);
    }
    node_read_free(read);
    node_session_free(session);
    return NULL;
}

TEST(tables_come_and_go_under_readers)
{
    pthread_t threads[3];
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, use_table, NULL), 0);
    for (int i = 0; i < 40; i++) {
        for (int k = 0; k < 20; k++)
            OK(fixture_write(fixture.session, "s1", k, k));
        fixture_cql("DROP TABLE lab.readings");
        fixture_cql("CREATE TABLE lab.readings (sensor text, ts int, celsius int, PRIMARY KEY "
                    "(sensor, ts))");
        fixture_find_table();
        ck_assert_int_eq(fixture_count(fixture.session), 0);
    }
    stop = true;
    for (int i = 0; i < 3; i++)
        pthread_join(threads[i], NULL);
    ck_assert_int_gt(worked, 0);
}
