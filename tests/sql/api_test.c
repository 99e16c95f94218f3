/* Tests that need SQLite's C API rather than a script: cursors that stay open across transactions
 * and schema changes, loading the extension twice, a second SQLite in the process, re-executed
 * statements, and threads.
 *
 * They catch a cursor that reads a freed schema, a second .load that loses a transaction, and a
 * re-executed statement that keeps its first key. */
#include <dlfcn.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/lib/ck.h"

static char dir[256];

static const char *extension(void)
{
    const char *path = getenv("RINGLET_EXTENSION");
    return path ? path : "./ringlet.so";
}

static void load(sqlite3 *db)
{
    char *message = NULL;
    sqlite3_enable_load_extension(db, 1);
    int rc = sqlite3_load_extension(db, extension(), NULL, &message);
    ck_assert_msg(rc == SQLITE_OK, "%s", message);
}

static sqlite3 *open_database(void)
{
    char path[300];
    sqlite3 *db;
    snprintf(path, sizeof path, "%s/app.db", dir);
    ck_assert_int_eq(sqlite3_open(path, &db), SQLITE_OK);
    sqlite3_busy_timeout(db, 300000);
    load(db);
    return db;
}

static void run(sqlite3 *db, const char *sql)
{
    char *message = NULL;
    int rc = sqlite3_exec(db, sql, NULL, NULL, &message);
    ck_assert_msg(rc == SQLITE_OK, "%s: %s", sql, message);
}

static sqlite3_stmt *prepare(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *statement;
    int rc = sqlite3_prepare_v2(db, sql, -1, &statement, NULL);
    ck_assert_msg(rc == SQLITE_OK, "%s: %s", sql, sqlite3_errmsg(db));
    return statement;
}

/* Runs a query and returns its single integer result. */
static int64_t number(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *statement = prepare(db, sql);
    ck_assert_msg(sqlite3_step(statement) == SQLITE_ROW, "%s: %s", sql, sqlite3_errmsg(db));
    int64_t n = sqlite3_column_int64(statement, 0);
    sqlite3_finalize(statement);
    return n;
}

static void set_up(void)
{
    snprintf(dir, sizeof dir, "%s/ringlet-api-XXXXXX",
             getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp");
    ck_assert(mkdtemp(dir) != NULL);
    sqlite3 *db = open_database();
    run(db, "PRAGMA journal_mode = WAL");
    run(db, "SELECT ringlet_cql('CREATE KEYSPACE lab WITH replication = {''class'': "
            "''SimpleStrategy'', "
            "''replication_factor'': 1}')");
    run(db, "CREATE VIRTUAL TABLE r USING ringlet(keyspace='lab', a TEXT, c INT, v TEXT, PRIMARY "
            "KEY (a, c))");
    run(db, "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999) "
            "INSERT INTO r SELECT 'x', i, 'value ' || i FROM n");
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

static void tear_down(void)
{
    char command[400];
    snprintf(command, sizeof command, "rm -rf '%s'", dir);
    ck_assert_int_eq(system(command), 0);
}

/* Reads the rest of a scan of partition 'x' and checks that it returns rows `from` to `count` - 1
 * in order. */
static void read_rest(sqlite3_stmt *scan, int from, int count)
{
    for (int i = from; i < count; i++) {
        char text[32];
        ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
        ck_assert_int_eq(sqlite3_column_int(scan, 0), i);
        snprintf(text, sizeof text, "value %d", i);
        ck_assert_str_eq((const char *)sqlite3_column_text(scan, 1), text);
    }
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_DONE);
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 60);

TEST(test_cursor_survives_transactions)
{
    sqlite3 *db = open_database();
    run(db, "BEGIN");
    run(db, "INSERT INTO r VALUES ('x', 1000, 'value 1000')");
    sqlite3_stmt *scan = prepare(db, "SELECT c, v FROM r WHERE a = 'x'");
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    run(db, "COMMIT");
    read_rest(scan, 1, 1001);
    sqlite3_reset(scan);
    run(db, "BEGIN");
    run(db, "INSERT INTO r VALUES ('x', 1001, 'value 1001')");
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    int rc = sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    ck_assert_int_eq(rc, SQLITE_OK);
    /* After a ROLLBACK, SQLite either aborts an open read or lets it continue. It must never return
     * other rows. */
    while ((rc = sqlite3_step(scan)) == SQLITE_ROW)
        ck_assert_int_le(sqlite3_column_int(scan, 0), 1001);
    sqlite3_finalize(scan);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 'x'"), 1001);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* Creates the table k with the rows (1, 10) to (9, 90), and returns a join that looks them up in
 * that order. It has returned the first three, so that its read is being moved from key to key. */
static sqlite3_stmt *begin_lookups(sqlite3 *db, const char *sql)
{
    run(db, "CREATE VIRTUAL TABLE k USING ringlet(keyspace='lab', id INT PRIMARY KEY, n INT);"
            "CREATE TABLE ids(id INTEGER PRIMARY KEY);"
            "INSERT INTO ids VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9);"
            "INSERT INTO k SELECT id, 10 * id FROM ids");
    sqlite3_stmt *join = prepare(db, sql);
    for (int i = 1; i <= 3; i++) {
        ck_assert_int_eq(sqlite3_step(join), SQLITE_ROW);
        ck_assert_int_eq(sqlite3_column_int(join, 0), 10 * i);
    }
    return join;
}

static int step_to_number(sqlite3_stmt *statement)
{
    ck_assert_int_eq(sqlite3_step(statement), SQLITE_ROW);
    return sqlite3_column_int(statement, 0);
}

#define JOIN "SELECT n FROM ids CROSS JOIN k ON k.id = ids.id"
#define SUBQUERY "SELECT (SELECT n FROM k WHERE k.id = ids.id) FROM ids"

/* The lookups see the connection's own writes at once, and no others. The writes are in CQL,
 * because planning another statement would make the cursor start afresh. */
static void check_lookups_beside_writes(const char *sql)
{
    sqlite3 *db = open_database();
    sqlite3_stmt *join = begin_lookups(db, sql);
    run(db, "SELECT ringlet_cql('UPDATE lab.k SET n = 41 WHERE id = 4')");
    ck_assert_int_eq(step_to_number(join), 41);
    ck_assert_int_eq(step_to_number(join), 50);

    run(db, "BEGIN");
    ck_assert_int_eq(step_to_number(join), 60);
    run(db, "SELECT ringlet_cql('UPDATE lab.k SET n = 71 WHERE id = 7')");
    ck_assert_int_eq(step_to_number(join), 71);
    run(db, "COMMIT");

    sqlite3 *other = open_database();
    run(other, "SELECT ringlet_cql('UPDATE lab.k SET n = 81 WHERE id = 8')");
    run(other, "SELECT ringlet_nodetool('flush'); SELECT ringlet_nodetool('compact')");
    ck_assert_int_eq(step_to_number(join), 80);
    sqlite3_reset(join);
    for (int i = 1; i < 8; i++)
        (void)step_to_number(join);
    ck_assert_int_eq(step_to_number(join), 81);

    sqlite3_finalize(join);
    ck_assert_int_eq(sqlite3_close(other), SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_lookups_of_a_join_beside_writes)
{
    check_lookups_beside_writes(JOIN);
}

TEST(test_lookups_of_a_subquery_beside_writes)
{
    check_lookups_beside_writes(SUBQUERY);
}

/* A lookup that moves a read is recorded like any other, so a later write depends on it. */
TEST(test_moved_lookups_are_validated)
{
    sqlite3 *db = open_database(), *other = open_database();
    sqlite3_stmt *join = begin_lookups(db, JOIN);
    run(db, "BEGIN");
    for (int i = 4; i <= 9; i++)
        ck_assert_int_eq(step_to_number(join), 10 * i);
    sqlite3_finalize(join);

    run(other, "SELECT ringlet_cql('UPDATE lab.k SET n = 0 WHERE id = 8')");
    const int rc = sqlite3_exec(db, "UPDATE k SET n = 0 WHERE id = 1; COMMIT", NULL, NULL, NULL);
    ck_assert_int_eq(rc, SQLITE_BUSY);
    ck_assert_int_eq(number(other, "SELECT n FROM k WHERE id = 1"), 10);
    ck_assert_int_eq(sqlite3_close(other), SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_lookups_across_schema_changes)
{
    sqlite3 *db = open_database(), *other = open_database();
    sqlite3_stmt *join = begin_lookups(db, JOIN);
    run(other, "SELECT ringlet_cql('ALTER TABLE lab.k ADD a text')");
    for (int i = 4; i <= 6; i++)
        ck_assert_int_eq(step_to_number(join), 10 * i);

    run(other, "SELECT ringlet_cql('TRUNCATE lab.k')");
    ck_assert_int_ne(sqlite3_step(join), SQLITE_ROW);
    ck_assert_ptr_nonnull(strstr(sqlite3_errmsg(db), "while it was being read"));
    sqlite3_reset(join);
    ck_assert_int_eq(sqlite3_step(join), SQLITE_DONE);

    sqlite3_finalize(join);
    ck_assert_int_eq(sqlite3_close(other), SQLITE_OK);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* The child has no use of its parent's store. It may fail, or read through the parent. */
TEST(test_lookups_across_a_fork)
{
    sqlite3 *db = open_database();
    sqlite3_stmt *join = begin_lookups(db, JOIN);
    const pid_t child = fork();
    if (child == 0) {
        int rc, n = 40;
        while ((rc = sqlite3_step(join)) == SQLITE_ROW && sqlite3_column_int(join, 0) == n)
            n += 10;
        _exit(rc == SQLITE_ROW || (rc == SQLITE_DONE && n != 100));
    }

    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    for (int i = 4; i <= 9; i++)
        ck_assert_int_eq(step_to_number(join), 10 * i);
    sqlite3_finalize(join);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* The table's spare cursor serves each of these statements in turn. Those that are prepared anew
 * probably get the address of the previous one's plan. */
TEST(test_plans_share_a_cursor)
{
    static const struct {
        const char *sql;
        int result;
    } queries[] = {
        {"SELECT c FROM r WHERE a = 'x' AND c = 7", 7},
        {"SELECT c FROM r WHERE a = 'x' AND c > 7 LIMIT 1", 8},
        {"SELECT c FROM r WHERE a = 'x' AND c < 7 ORDER BY c DESC LIMIT 1", 6},
        {"SELECT min(c) FROM r WHERE a = 'x'", 0},
        {"SELECT max(c) FROM r WHERE a IN ('x', 'y')", 999},
        {"SELECT c FROM r WHERE a = 'x' AND v = 'value 5'", 5},
        {"SELECT count(*) FROM r WHERE a = 'x' AND v IN ('value 5', 'value 6')", 2},
        {"SELECT count(*) FROM r WHERE allow_filtering = 1", 1000},
        {"SELECT count(v) FROM r WHERE (a = 'x' AND c = 1) OR (a = 'x' AND c > 997)", 3},
    };
    enum { COUNT = sizeof queries / sizeof queries[0] };
    sqlite3 *db = open_database();
    sqlite3_stmt *statements[COUNT];
    for (int i = 0; i < COUNT; i++)
        ck_assert_int_eq(number(db, queries[i].sql), queries[i].result);
    for (int i = 0; i < COUNT; i++)
        statements[i] = prepare(db, queries[i].sql);

    for (int pair = 0; pair < 2 * COUNT * COUNT; pair++) {
        const int i = pair % 2 ? pair / 2 % COUNT : pair / 2 / COUNT;
        if (pair == COUNT * COUNT)
            run(db, "SELECT ringlet_cql('ALTER TABLE lab.r ADD b int')");
        ck_assert_int_eq(step_to_number(statements[i]), queries[i].result);
        sqlite3_reset(statements[i]);
    }

    for (int i = 0; i < COUNT; i++)
        sqlite3_finalize(statements[i]);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* Texts are passed to SQLite with a final NUL instead of a length, unless they contain one. */
TEST(test_texts_keep_their_bytes)
{
    sqlite3 *db = open_database();
    run(db, "CREATE TABLE texts(c INTEGER PRIMARY KEY, v TEXT);"
            "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 1030),"
            "lengths AS (SELECT i FROM n WHERE i < 36 OR i > 1019),"
            "marks(m) AS (VALUES (''), (char(0)), (char(233)), (char(1)), (char(127))) "
            "INSERT INTO texts(v) SELECT substr(hex(zeroblob(600)), 1, b.i) || m || "
            "substr(hex(zeroblob(600)), 1, a.i - b.i) FROM lengths a, lengths b, marks "
            "WHERE b.i <= a.i;"
            "INSERT INTO r SELECT 't', c, v FROM texts;"
            "INSERT INTO r SELECT 'k' || char(0) || 'ey', c, '' FROM texts");
    const int64_t count = number(db, "SELECT count(*) FROM texts");

    for (int is_flushed = 0; is_flushed < 2; is_flushed++) {
        ck_assert_int_eq(number(db, "SELECT sum(hex(r.v) = hex(t.v) AND typeof(r.v) = 'text') "
                                    "FROM r CROSS JOIN texts t ON t.c = r.c WHERE a = 't'"),
                         count);
        ck_assert_int_eq(number(db, "SELECT sum(hex(r.v) = hex(t.v)) FROM texts t "
                                    "CROSS JOIN r ON a = 't' AND r.c = t.c"),
                         count);
        ck_assert_int_eq(number(db, "SELECT sum(hex(a) = '6B006579') FROM r "
                                    "WHERE a = CAST(x'6B006579' AS TEXT)"),
                         count);
        run(db, "SELECT ringlet_nodetool('flush')");
    }
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_cursor_survives_schema_changes)
{
    sqlite3 *db = open_database();
    sqlite3_stmt *scan = prepare(db, "SELECT c, v FROM r WHERE a = 'x'");
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    run(db, "SELECT ringlet_cql('ALTER TABLE lab.r ADD w text')");
    run(db, "SELECT ringlet_cql('CREATE TABLE lab.other (a text PRIMARY KEY)')");
    run(db, "INSERT INTO r(a, c) VALUES ('y', 1)");
    run(db, "SELECT ringlet_nodetool('flush')");
    run(db, "SELECT ringlet_nodetool('compact')");
    read_rest(scan, 1, 1000);
    sqlite3_finalize(scan);
    /* Drop the table while a cursor is open. */
    scan = prepare(db, "SELECT c, v FROM r WHERE a = 'x'");
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    sqlite3_stmt *drop = prepare(db, "SELECT ringlet_cql('DROP TABLE lab.r')");
    int dropped = sqlite3_step(drop);
    sqlite3_finalize(drop);
    if (dropped == SQLITE_ROW)
        read_rest(scan, 1, 1000);
    sqlite3_finalize(scan);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_load_twice)
{
    sqlite3 *db = open_database();
    run(db, "BEGIN");
    run(db, "INSERT INTO r VALUES ('t', 1, 'one')");
    load(db);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 't'"), 1);
    run(db, "COMMIT");
    load(db);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 't'"), 1);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* Initialization with another SQLite's API table must fail, and must allocate the message through
 * that table. A stub table is enough for this. */
TEST(test_second_sqlite_is_rejected)
{
    sqlite3 *db = open_database();
    void *library = dlopen(extension(), RTLD_NOW);
    ck_assert_msg(library != NULL, "%s", dlerror());
    union {
        void *pointer;
        int (*init)(sqlite3 *, char **, const void *);
    } entry = {dlsym(library, "sqlite3_ringlet_init")};
    ck_assert(entry.pointer != NULL);
    void *table[400];
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
        table[i] = (void *)(uintptr_t)sqlite3_mprintf; /* Every entry formats a string. */
    char *message = NULL;
    ck_assert_int_eq(entry.init(db, &message, table), SQLITE_ERROR);
    ck_assert(message && strstr(message, "another copy of SQLite"));
    sqlite3_free(message);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 'x'"), 1000);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
    dlclose(library);
}

TEST(test_statement_runs_again)
{
    sqlite3 *db = open_database();
    run(db, "INSERT INTO r VALUES ('other', 5, 'five')");
    sqlite3_stmt *point = prepare(db, "SELECT v FROM r WHERE a = ?1 AND c = ?2");
    for (int i = 0; i < 3000; i++) {
        char text[32];
        bool there = i < 1000;
        sqlite3_bind_text(point, 1, "x", -1, SQLITE_STATIC);
        sqlite3_bind_int(point, 2, i);
        ck_assert_int_eq(sqlite3_step(point), there ? SQLITE_ROW : SQLITE_DONE);
        snprintf(text, sizeof text, "value %d", i);
        if (there)
            ck_assert_str_eq((const char *)sqlite3_column_text(point, 0), text);
        sqlite3_reset(point);
    }
    sqlite3_bind_text(point, 1, "other", -1, SQLITE_STATIC);
    sqlite3_bind_int(point, 2, 5);
    ck_assert_int_eq(sqlite3_step(point), SQLITE_ROW);
    sqlite3_reset(point);
    sqlite3_bind_null(point, 1);
    ck_assert_int_eq(sqlite3_step(point), SQLITE_DONE);
    sqlite3_finalize(point);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* Tests many open cursors on one table, including several within one statement. */
TEST(test_cursors_side_by_side)
{
    sqlite3 *db = open_database();
    sqlite3_stmt *scans[8];
    for (int s = 0; s < 8; s++) {
        scans[s] = prepare(db, "SELECT c, v FROM r WHERE a = 'x'");
        for (int i = 0; i <= s; i++)
            ck_assert_int_eq(sqlite3_step(scans[s]), SQLITE_ROW);
    }
    run(db, "UPDATE r SET v = v WHERE a = 'x' AND c = 999");
    for (int s = 7; s >= 0; s--) {
        read_rest(scans[s], s + 1, 1000);
        sqlite3_finalize(scans[s]);
    }
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r x JOIN r y ON y.a = 'x' AND y.c = x.c + 1 "
                                "JOIN r z ON z.a = 'x' "
                                "AND z.c = y.c + 1 WHERE x.a = 'x'"),
                     998);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_close_with_open_statement)
{
    sqlite3 *db = open_database();
    sqlite3_stmt *scan = prepare(db, "SELECT c, v FROM r WHERE a = 'x'");
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_BUSY);
    read_rest(scan, 1, 1000);
    sqlite3_reset(scan);
    ck_assert_int_eq(sqlite3_step(scan), SQLITE_ROW);
    /* The close is deferred until the finalize. */
    ck_assert_int_eq(sqlite3_close_v2(db), SQLITE_OK);
    sqlite3_finalize(scan);
    db = open_database();
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 'x'"), 1000);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

static void *write_rows(void *arg)
{
    sqlite3 *db = open_database();
    char sql[128];
    for (int i = 0; i < 100; i++) {
        snprintf(sql, sizeof sql, "BEGIN IMMEDIATE; INSERT INTO r VALUES ('%s', %d, 'v'); COMMIT",
                 (const char *)arg, i);
        run(db, sql);
        snprintf(sql, sizeof sql, "SELECT count(*) FROM r WHERE a = '%s'", (const char *)arg);
        ck_assert_int_eq(number(db, sql), i + 1);
    }
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
    return NULL;
}

TEST(test_concurrent_writers)
{
    static char names[3][8] = {"t0", "t1", "t2"};
    pthread_t threads[3];
    sqlite3 *db = open_database();
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, write_rows, names[i]), 0);
    for (int i = 0; i < 3; i++)
        pthread_join(threads[i], NULL);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a IN ('t0', 't1', 't2')"), 300);
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* SQL function that interrupts the connection. The test uses it in a filter that the extension
 * evaluates itself, so SQLite sees no row. Before 3.41, SQLite also has no call to check for an
 * interrupt. */
static void interrupt_now(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    (void)argc;
    (void)argv;
    sqlite3_interrupt(sqlite3_context_db_handle(context));
    usleep(30000); /* longer than the extension's interval between interrupt checks */
    sqlite3_result_int(context, 0);
}

TEST(test_interrupt_in_a_scan)
{
    sqlite3 *db = open_database();
    run(db, "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 199999) "
            "INSERT INTO r SELECT 'y', i, 'v' FROM n");
    clock_t whole = clock();
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 'y' AND v < 'a'"), 0);
    whole = clock() - whole;
    ck_assert_int_eq(
        sqlite3_create_function(db, "interrupt_now", 0, SQLITE_UTF8, NULL, interrupt_now, 0, 0),
        SQLITE_OK);
    clock_t cut = whole;
    /* Retry, because clock() also counts the store's background work. */
    for (int i = 0; i < 10 && cut >= whole / 2; i++) {
        cut = clock();
        sqlite3_stmt *scan =
            prepare(db, "SELECT count(*) FROM r WHERE a = 'y' AND v < interrupt_now()");
        ck_assert_int_eq(sqlite3_step(scan), SQLITE_INTERRUPT);
        cut = clock() - cut;
        ck_assert_int_eq(sqlite3_finalize(scan), SQLITE_INTERRUPT);
    }
    ck_assert_msg(cut < whole / 2, "the scan went on: %ld of %ld", (long)cut, (long)whole);
    ck_assert_int_eq(number(db, "SELECT count(*) FROM r WHERE a = 'x'"), 1000);
    sqlite3_close(db);
}

#define READ_TRANSACTION "BEGIN; SELECT v FROM r WHERE a = 'x' AND c = 1; COMMIT;"

/* Checks that the end of a read transaction is still detected: the next one sees a new row. */
static void check_transactions_end(sqlite3 *db)
{
    static const char count[] = "SELECT count(*) FROM r WHERE a = 'new'";
    sqlite3 *writer = open_database();
    run(db, "BEGIN");
    const int64_t before = number(db, count);
    run(db, "COMMIT; BEGIN");
    run(writer, "INSERT INTO r SELECT 'new', count(*), '' FROM r WHERE a = 'new'");
    ck_assert_int_eq(number(db, count), before + 1);
    run(db, "COMMIT");
    ck_assert_int_eq(sqlite3_close(writer), SQLITE_OK);
}

static int count_pragma(void *count, int action, const char *a, const char *b, const char *c,
                        const char *d)
{
    (void)a, (void)b, (void)c, (void)d;
    *(int *)count += action == SQLITE_PRAGMA;
    return SQLITE_OK;
}

TEST(test_sentinel_stays_prepared)
{
    sqlite3 *db = open_database();
    int pragma_count = 0;
    sqlite3_set_authorizer(db, count_pragma, &pragma_count);
    run(db, READ_TRANSACTION READ_TRANSACTION);

    pragma_count = 0;
    run(db, READ_TRANSACTION READ_TRANSACTION);
    ck_assert_int_eq(pragma_count, 0);

    /* Another database takes the place of the sentinel's. */
    run(db, "DETACH ringlet_transaction; ATTACH ':memory:' AS other");
    check_transactions_end(db);
    run(db, "DETACH other");
    check_transactions_end(db);

    /* A close that fails has disconnected the tables. */
    sqlite3_stmt *open = prepare(db, "SELECT 1");
    ck_assert_int_eq(sqlite3_close(db), SQLITE_BUSY);
    check_transactions_end(db);
    sqlite3_finalize(open);

    run(db, "BEGIN; SELECT v FROM r WHERE a = 'x' AND c = 1");
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

TEST(test_host_finalizes_all_statements)
{
    sqlite3 *db = open_database();
    for (int round = 0; round < 3; round++) {
        check_transactions_end(db);

        /* Finalizing this statement disconnects the table, because the schema has been reset. */
        (void)prepare(db, "SELECT v FROM r WHERE a = 'x'");
        run(db, "PRAGMA writable_schema = RESET");
        for (sqlite3_stmt *s = sqlite3_next_stmt(db, NULL), *next; s; s = next) {
            next = sqlite3_next_stmt(db, s);
            sqlite3_finalize(s);
        }
        if (round == 2)
            break;

        /* One of these probably has the address of the sentinel's statement. */
        sqlite3_stmt *own[8];
        for (size_t i = 0; i < sizeof own / sizeof *own; i++)
            own[i] = prepare(db, "SELECT 1");
        check_transactions_end(db);
        for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
            ck_assert_int_eq(sqlite3_stmt_status(own[i], SQLITE_STMTSTATUS_RUN, 0), 0);
            sqlite3_finalize(own[i]);
        }
    }
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}

/* A connection that sqlite3_close_v2() has left open must close with its last statement. */
TEST(test_deferred_close_after_a_read_transaction)
{
    char wal[300];
    sqlite3 *db = open_database();
    run(db, READ_TRANSACTION);
    sqlite3_stmt *open = prepare(db, "SELECT v FROM r WHERE a = 'x'");
    ck_assert_int_eq(sqlite3_close_v2(db), SQLITE_OK);

    snprintf(wal, sizeof wal, "%s/app.db-wal", dir);
    ck_assert_int_eq(access(wal, F_OK), 0);
    sqlite3_finalize(open);
    ck_assert_int_eq(access(wal, F_OK), -1);
}

/* Opens, reads and closes repeatedly. Its pauses are about as long as a suspension. */
static void *reconnect_repeatedly(void *arg)
{
    for (unsigned i = 0; i < 120; i++) {
        sqlite3 *db = open_database();
        ck_assert_int_eq(number(db, "SELECT c FROM r WHERE a = 'x' AND c = 7"), 7);
        if (arg && i == 70)
            run(db, "INSERT INTO r VALUES ('y', 1, '')");
        ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
        usleep(i % 20 ? i % 4 * 1000 : 240000 + 200 * i);
    }
    return NULL;
}

/* Threads resume and suspend one store, in a race with each other and with its timer. */
TEST(test_threads_reconnect)
{
    pthread_t other;
    ck_assert_int_eq(pthread_create(&other, NULL, reconnect_repeatedly, NULL), 0);
    reconnect_repeatedly(&other);
    ck_assert_int_eq(pthread_join(other, NULL), 0);
    usleep(300000); /* lets the timer close the store while a sanitizer is watching */
}

/* Returns the number of steps that SQLite's virtual machine takes for a query with a text key. */
static int count_steps(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *statement = prepare(db, sql);
    sqlite3_bind_text(statement, 1, "x", -1, SQLITE_STATIC);
    ck_assert_int_eq(sqlite3_step(statement), SQLITE_ROW);
    const int steps = sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 0);
    sqlite3_finalize(statement);
    return steps;
}

TEST(test_bound_text_key_is_not_tested_again)
{
    sqlite3 *db = open_database();
    ck_assert_int_eq(count_steps(db, "SELECT avg(c) FROM r WHERE a = ?"),
                     count_steps(db, "SELECT avg(c) FROM r WHERE a = 'x'"));
    ck_assert_int_eq(sqlite3_close(db), SQLITE_OK);
}
