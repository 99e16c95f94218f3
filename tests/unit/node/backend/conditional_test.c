/* Tests lightweight transactions (LWTs) and list updates that read before writing. They run on the
 * event loop of either of two daemons, in a member's session, and from many threads of an embedded
 * node. Without these tests, two competing conditional writes could both be applied. */
#include <pthread.h>
#include <stdio.h>

#include "tests/lib/ck.h"
#include "tests/unit/node/cluster/loop_client.h"

#include "node/client.h"

/* Two daemons. Most tests use replication factor 1. */

static struct loop_client a, b;

static void setup(void)
{
    daemons_setup();
    daemon_open(0, NULL);
    daemon_open(1, NULL);
    daemons_settle(2);
    loop_client_init(&a, 0);
    loop_client_init(&b, 1);
    daemon_cql(0, "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', "
                  "'replication_factor': 1}");
    daemon_cql(
        0,
        "CREATE TABLE k.t (p int, c int, s text static, v int, l list<int>, PRIMARY KEY (p, c))");
}

#define GIVES(client, rows, ...)                                                                   \
    do {                                                                                           \
        char text_[300];                                                                           \
        snprintf(text_, sizeof text_, __VA_ARGS__);                                                \
        const char *got_ = loop_run(&client, text_);                                               \
        ck_assert_msg(strcmp(got_, rows) == 0, "%s\ngave %s, not %s", text_, got_, rows);          \
    } while (0)

TEST_GROUP(.name = "daemons", .setup = setup, .teardown = daemons_teardown, .timeout_s = 120);

TEST(lwt_works_on_any_coordinator)
{
    for (int p = 0; p < 16; p++) {
        GIVES(a, "true\n",
              "INSERT INTO k.t (p, c, v, l) VALUES (%d, 1, 1, [1, 2, 3]) IF NOT EXISTS", p);
        char row[64];
        snprintf(row, sizeof row, "false|%d|1||[1, 2, 3]|1\n", p);
        GIVES(b, row, "INSERT INTO k.t (p, c, v) VALUES (%d, 1, 2) IF NOT EXISTS", p);
        GIVES(b, "true\n", "UPDATE k.t SET v = 2 WHERE p = %d AND c = 1 IF v = 1 AND l CONTAINS 3",
              p);
        GIVES(a, "false|2\n", "UPDATE k.t SET v = 2 WHERE p = %d AND c = 1 IF v = 1", p);
        GIVES(a, "", "UPDATE k.t SET l[1] = 9, l = l - [3] WHERE p = %d AND c = 1", p);
        GIVES(b, "[1, 9]|2\n", "SELECT l, v FROM k.t WHERE p = %d", p);
        snprintf(row, sizeof row, "false|%d|1|2\n", p); /* a batch also returns the keys */
        GIVES(b, row,
              "BEGIN BATCH UPDATE k.t SET v = 5 WHERE p = %d AND c = 1 IF v = 4; INSERT INTO k.t "
              "(p, c) VALUES (%d, 2); APPLY BATCH",
              p, p);
        GIVES(a, "true\n",
              "BEGIN BATCH UPDATE k.t SET s = 'x' WHERE p = %d IF s = null; DELETE FROM k.t WHERE "
              "p = %d AND c = 1 IF v = 2; "
              "INSERT INTO k.t (p, c) VALUES (%d, 3); APPLY BATCH",
              p, p, p);
        GIVES(b, "3|x\n", "SELECT c, s FROM k.t WHERE p = %d", p);
        /* in a session */
        daemon_cql(p % 2, "INSERT INTO k.t (p, c) VALUES (1000, 1) IF NOT EXISTS");
    }
}

TEST(lwt_with_two_replicas)
{
    daemon_cql(0, "CREATE KEYSPACE two WITH replication = {'class': 'SimpleStrategy', "
                  "'replication_factor': 2}");
    daemon_cql(0, "CREATE TABLE two.t (p int PRIMARY KEY, v int)");
    GIVES(a, "true\n", "INSERT INTO two.t (p, v) VALUES (1, 1) IF NOT EXISTS");
    GIVES(b, "false|1|1\n", "INSERT INTO two.t (p, v) VALUES (1, 2) IF NOT EXISTS");
    daemon_cql(1, "INSERT INTO two.t (p, v) VALUES (2, 2) IF NOT EXISTS");
    GIVES(b, "true\n", "UPDATE two.t SET v = 3 WHERE p = 1 IF v = 1");
    GIVES(a, "false|3\n", "UPDATE two.t SET v = 4 WHERE p = 1 IF v = 1");
    GIVES(a, "1|3\n2|2\n", "SELECT * FROM two.t WHERE p IN (1, 2)");
}

/* The batch size limit comes from the node's options. */
TEST(size_of_a_batch)
{
    daemon_close(1);
    daemon_open(1, "batch_size_fail_threshold", "100B", NULL);
    daemons_settle(2);
    loop_client_init(&b, 1);
    static const char text[] = "BEGIN BATCH INSERT INTO k.t (p, c, v) VALUES (1, 1, 1); INSERT "
                               "INTO k.t (p, c, v) VALUES (2, 1, 1); APPLY BATCH";
    ck_assert_int_eq(loop_try(&b, text), BASE_E_INVALID);
    SAYS("Batch too large");
    ck_assert_int_eq(daemon_try_cql(1, text), BASE_E_INVALID);
    GIVES(a, "", "%s", text);
}

TEST_GROUP(.name = "alone", .timeout_s = 120);

/* Standalone node. */

enum { THREADS = 6, KEYS = 40, STEPS = 30 };
static int winners[KEYS];

/* Executes a conditional statement and returns true if it was applied. */
static bool try(struct node_session *session, struct base_buf *out, const char *text)
{
    struct base_err err;
    base_buf_reset(out);
    int rc = node_cql(session, base_slice_str(text), out, &err);
    ck_assert_msg(rc == BASE_OK, "%s: %s", text, err.text);
    ck_assert_int_eq(base_buf_put_u8(out, 0), BASE_OK);
    return strstr((const char *)out->data, "\"[applied]\": true") != NULL;
}

static void *race(void *arg)
{
    struct node_session *session;
    struct base_buf out;
    struct base_err err;
    char text[200];
    int me = *(int *)arg;
    base_buf_init(&out, 1 << 20);
    ck_assert_int_eq(node_session_new(fixture.node, &session, &err), BASE_OK);
    for (int k = 0; k < KEYS; k++) {
        snprintf(text, sizeof text, "INSERT INTO lab.t (p, c, v) VALUES (%d, %d, %d) IF NOT EXISTS",
                 k % 2, k, me);
        if (try(session, &out, text))
            __atomic_fetch_add(&winners[k], 1, __ATOMIC_RELAXED);
    }
    for (int done = 0, v = 0; done < STEPS;) { /* increment by compare-and-set only */
        snprintf(text, sizeof text, "UPDATE lab.t SET v = %d WHERE p = 9 AND c = 9 IF v = %d",
                 v + 1, v);
        if (try(session, &out, text)) {
            done++;
            v++;
            continue;
        }
        const char *found = strstr((const char *)out.data, "\"v\": ");
        ck_assert_ptr_nonnull(found);
        v = atoi(found + 5);
    }
    node_session_free(session);
    base_buf_fini(&out);
    return NULL;
}

TEST(threads_of_one_process)
{
    pthread_t threads[THREADS];
    int numbers[THREADS];
    fixture_setup();
    fixture_cql("CREATE TABLE lab.t (p int, c int, v int, PRIMARY KEY (p, c))");
    fixture_cql("INSERT INTO lab.t (p, c, v) VALUES (9, 9, 0)");
    for (int i = 0; i < THREADS; i++) {
        numbers[i] = i;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, race, &numbers[i]), 0);
    }
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    for (int k = 0; k < KEYS; k++)
        ck_assert_msg(winners[k] == 1, "row %d was first of %d", k, winners[k]);
    char expected[64];
    snprintf(expected, sizeof expected, "[{\"v\": %d}]", THREADS * STEPS);
    ck_assert_str_eq(fixture_cql("SELECT v FROM lab.t WHERE p = 9 AND c = 9"), expected);
    fixture_teardown();
}

/* Within a transaction a session sees its own writes, which others do not see before the commit. */
TEST(in_a_transaction)
{
    fixture_setup();
    fixture_cql("CREATE TABLE lab.t (p int, c int, s text static, v int, PRIMARY KEY (p, c))");
    OK(node_txn_begin(fixture.session, &fixture.err));
    ck_assert_ptr_nonnull(
        strstr(fixture_cql("INSERT INTO lab.t (p, c, v) VALUES (1, 1, 1) IF NOT EXISTS"), "true"));
    ck_assert_str_eq(fixture_cql("INSERT INTO lab.t (p, c, v) VALUES (1, 1, 1) IF NOT EXISTS"),
                     "[{\"[applied]\": false, \"p\": 1, \"c\": 1, \"s\": null, \"v\": 1}]");
    ck_assert_ptr_nonnull(
        strstr(fixture_cql("UPDATE lab.t SET s = 'x' WHERE p = 1 IF s = null"), "true"));
    ck_assert_str_eq(fixture_cql("UPDATE lab.t SET v = 2 WHERE p = 1 AND c = 7 IF s = 'y'"),
                     "[{\"[applied]\": false, \"s\": \"x\"}]");
    node_txn_end(fixture.session);
    ck_assert_str_eq(fixture_cql("SELECT * FROM lab.t"), "[]");
    fixture_teardown();
}
