/* Tests BEGIN TRANSACTION on a standalone node, from many threads and concurrently with plain and
 * conditional writes. Without these tests, a transfer could create or destroy money, or a reader
 * could see only part of a transaction's writes. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "tests/unit/node/node_fixture.h"

#include "node/client.h"
#include "tests/lib/ck.h"

enum { ACCOUNTS = 5, THREADS = 3, MOVES = 200, START = 100 };

/* Executes a statement that must succeed in `session`, and stores its result text in `out`. */
static void ask(struct node_session *session, struct base_buf *out, const char *text)
{
    struct base_err err = {0};
    base_buf_reset(out);
    int rc = node_cql(session, base_slice_str(text), out, &err);
    ck_assert_msg(rc == BASE_OK, "%s\n%s", text, err.text);
    ck_assert_int_eq(base_buf_put_u8(out, 0), BASE_OK);
}

static struct node_session *session_new(void)
{
    struct node_session *session;
    struct base_err err;
    ck_assert_int_eq(node_session_new(fixture.node, &session, &err), BASE_OK);
    return session;
}

static void *move_money(void *arg)
{
    struct node_session *session = session_new();
    struct base_buf out;
    unsigned seed = *(const unsigned *)arg;
    char text[600];
    base_buf_init(&out, 1 << 20);
    for (int i = 0; i < MOVES; i++) {
        int from = (int)((seed = seed * 1103515245 + 12345) >> 16) % ACCOUNTS,
            to = (from + 1 + i % (ACCOUNTS - 1)) % ACCOUNTS, sum = i % 60;
        snprintf(
            text, sizeof text,
            "BEGIN TRANSACTION LET a = (SELECT balance FROM lab.acc WHERE id = %d); IF a.balance "
            ">= %d THEN UPDATE lab.acc SET balance -= %d WHERE id = %d; UPDATE lab.acc SET "
            "balance += %d WHERE id = %d; END IF COMMIT TRANSACTION",
            from, sum, sum, from, sum, to);
        ask(session, &out, text);
        /* Other writes to the same rows must neither lose nor undo an update. */
        snprintf(text, sizeof text, "UPDATE lab.acc SET note = 'x' WHERE id = %d%s", to,
                 i % 2 ? " IF EXISTS" : "");
        ask(session, &out, text);
    }
    base_buf_fini(&out);
    node_session_free(session);
    return NULL;
}

static int sum_of(const char *json)
{
    int sum = 0;
    for (const char *at = json; (at = strstr(at, "\"balance\": ")); at++) {
        int balance = atoi(at + strlen("\"balance\": "));
        ck_assert_int_ge(balance, 0);
        sum += balance;
    }
    return sum;
}

TEST_GROUP(.setup = fixture_setup, .teardown = fixture_teardown, .timeout_s = 120);

TEST(transfers_preserve_total_balance)
{
    pthread_t threads[THREADS];
    unsigned seeds[THREADS];
    char text[200];
    static const char all[] =
        "BEGIN TRANSACTION SELECT balance FROM lab.acc WHERE id IN (0, 1, 2, 3, "
        "4); COMMIT TRANSACTION";
    fixture_cql("CREATE TABLE lab.acc (id int PRIMARY KEY, balance int, note text) WITH "
                "transactional_mode = 'full'");
    for (int i = 0; i < ACCOUNTS; i++) {
        snprintf(text, sizeof text, "INSERT INTO lab.acc (id, balance) VALUES (%d, %d)", i, START);
        fixture_cql(text);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        seeds[i] = i + 1;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, move_money, &seeds[i]), 0);
    }
    for (int i = 0; i < MOVES; i++)
        ck_assert_int_eq(sum_of(fixture_cql(all)), ACCOUNTS * START);
    for (int i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    ck_assert_int_eq(sum_of(fixture_cql("SELECT balance FROM lab.acc")), ACCOUNTS * START);
    fixture_close();
    fixture_open(); /* recovers from the log */
    ck_assert_int_eq(sum_of(fixture_cql("SELECT balance FROM lab.acc")), ACCOUNTS * START);
}

/* Two rows that are always written together. */
static atomic_bool stop;

static void *write_pair(void *arg)
{
    struct node_session *session = session_new();
    struct base_buf out;
    char text[300];
    (void)arg;
    base_buf_init(&out, 1 << 20);
    for (int i = 1; !stop; i++) {
        snprintf(
            text, sizeof text,
            "BEGIN TRANSACTION UPDATE lab.pair SET v = %d WHERE k = 1; UPDATE lab.pair SET v = %d "
            "WHERE k = 2; COMMIT TRANSACTION",
            i, i);
        ask(session, &out, text);
    }
    base_buf_fini(&out);
    node_session_free(session);
    return NULL;
}

TEST(plain_reads_see_all_of_it_or_nothing)
{
    pthread_t thread;
    fixture_cql(
        "CREATE TABLE lab.pair (k int PRIMARY KEY, v int) WITH transactional_mode = 'full'");
    fixture_cql("INSERT INTO lab.pair (k, v) VALUES (1, 0)");
    fixture_cql("INSERT INTO lab.pair (k, v) VALUES (2, 0)");
    ck_assert_int_eq(pthread_create(&thread, NULL, write_pair, NULL), 0);
    for (int i = 0; i < 2000; i++) {
        int first = atoi(fixture_cql("SELECT v FROM lab.pair WHERE k = 1") + strlen("[{\"v\": ")),
            second = atoi(fixture_cql("SELECT v FROM lab.pair WHERE k = 2") + strlen("[{\"v\": "));
        ck_assert_int_ge(second, first);
    }
    stop = true;
    pthread_join(thread, NULL);
}

TEST(beside_sqls_own_transactions)
{
    static const char add[] =
        "BEGIN TRANSACTION UPDATE lab.t SET v = v + 1 WHERE k = 1; COMMIT TRANSACTION";
    fixture_cql("CREATE TABLE lab.t (k int PRIMARY KEY, v int)");
    FAILS(BASE_E_INVALID, fixture_try_cql(add));
    SAYS("Accord transactions are disabled on table");
    fixture_cql("ALTER TABLE lab.t WITH transactional_mode = 'full'");
    fixture_cql("INSERT INTO lab.t (k, v) VALUES (1, 1)");
    ck_assert_str_eq(fixture_cql(add), "done");
    OK(node_txn_begin(fixture.session, &fixture.err));
    fixture_cql("INSERT INTO lab.t (k, v) VALUES (2, 1)");
    FAILS(BASE_E_INVALID, fixture_try_cql(add));
    SAYS("commit first");
    ck_assert_str_eq(fixture_cql("SELECT v FROM lab.t WHERE k = 2"), "[{\"v\": 1}]");
    OK(node_txn_apply(fixture.session, &fixture.err));
    node_txn_end(fixture.session);
    ck_assert_str_eq(fixture_cql(add), "done");
    ck_assert_str_eq(fixture_cql("SELECT v FROM lab.t"), "[{\"v\": 3},\n {\"v\": 1}]");
    /* A conditional write evaluates its condition and writes under the same lock. */
    ck_assert_ptr_nonnull(
        strstr(fixture_cql("UPDATE lab.t SET v = 9 WHERE k = 1 IF v = 3"), "true"));
    fixture_cql("ALTER TABLE lab.t WITH transactional_mode = 'off'");
    FAILS(BASE_E_INVALID, fixture_try_cql(add));
}
