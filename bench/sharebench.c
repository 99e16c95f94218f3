/* sharebench compares a second process that uses a data directory with the process that owns it.
 * bench/concurrent_writers measures processes that write at the same time.
 *
 *   sharebench [--dir DIR] [--rounds N] [--extension build/ringlet]
 *
 * In each round, first the owner and then a second process run point selects (p50), inserts in
 * transactions of 1,000 rows, and a scan of a partition of 100,000 rows. The output gives the
 * medians. */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "bench/bench_sql.h"

enum { POINTS = 20000, TXNS = 100, TXN_ROWS = 1000, SCAN_ROWS = 100000, ROUNDS_MAX = 15 };
enum test { POINT, INSERT, SCAN, TESTS };

static const char *root = "/tmp/sharebench", *extension = "./ringlet";
static char path[512];
static int rounds = 5;

static double now_s(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

static int compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static double median(double *values, int n)
{
    qsort(values, (size_t)n, sizeof *values, compare);
    return values[n / 2];
}

static sqlite3 *open_database(void)
{
    sqlite3 *db;
    if (sqlite3_open(path, &db) != SQLITE_OK)
        bench_fail(db, "open");
    sqlite3_busy_timeout(db, 30000);
    bench_load(db, extension);
    bench_exec(db, "PRAGMA synchronous=NORMAL");
    return db;
}

static sqlite3_stmt *prepare(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *stmt;
    if (sqlite3_prepare_v2(db, sql, -1, &stmt, NULL) != SQLITE_OK)
        bench_fail(db, sql);
    return stmt;
}

static void run(sqlite3 *db, sqlite3_stmt *stmt)
{
    while (sqlite3_step(stmt) == SQLITE_ROW)
        continue;
    if (sqlite3_reset(stmt) != SQLITE_OK)
        bench_fail(db, "step");
}

static void insert(sqlite3 *db, sqlite3_stmt *stmt, int k, int c)
{
    static const char value[] =
        "0123456789012345678901234567890123456789012345678901234567890123456"
        "789012345678901234567890123456789";
    sqlite3_bind_int(stmt, 1, k);
    sqlite3_bind_int(stmt, 2, c);
    sqlite3_bind_text(stmt, 3, value, -1, SQLITE_STATIC);
    run(db, stmt);
}

static void load(sqlite3 *db)
{
    sqlite3_stmt *stmt = prepare(db, "INSERT INTO t VALUES (?, ?, ?)");
    bench_exec(db, "BEGIN");
    for (int i = 0; i < SCAN_ROWS; i++)
        insert(db, stmt, 0, i);
    for (int i = 0; i < POINTS; i++)
        insert(db, stmt, i, 0);
    bench_exec(db, "COMMIT");
    sqlite3_finalize(stmt);
}

/* Measures the median point select latency in microseconds, and inserts and scans in rows per
 * second. */
static void measure(sqlite3 *db, double out[TESTS])
{
    static double times[POINTS];
    sqlite3_stmt *point = prepare(db, "SELECT v FROM t WHERE k = ? AND c = 0"),
                 *scan = prepare(db, "SELECT sum(c) FROM t WHERE k = 0"),
                 *put = prepare(db, "INSERT INTO t VALUES (?, ?, ?)");
    for (int i = 0; i < POINTS; i++) {
        double start = now_s();
        sqlite3_bind_int(point, 1, i * 7919 % POINTS);
        run(db, point);
        times[i] = (now_s() - start) * 1e6;
    }
    out[POINT] = median(times, POINTS);
    double start = now_s();
    for (int i = 0; i < TXNS; i++) {
        bench_exec(db, "BEGIN");
        for (int j = 0; j < TXN_ROWS; j++)
            insert(db, put, 1000000 + (int)getpid() % 1000 * 1000 + i, j);
        bench_exec(db, "COMMIT");
    }
    out[INSERT] = TXNS * TXN_ROWS / (now_s() - start);
    start = now_s();
    for (int i = 0; i < 5; i++)
        run(db, scan);
    out[SCAN] = 5 * SCAN_ROWS / (now_s() - start);
    sqlite3_finalize(point);
    sqlite3_finalize(scan);
    sqlite3_finalize(put);
}

static void put_all(int fd, const void *data, size_t len)
{
    if (write(fd, data, len) != (ssize_t)len)
        exit(1);
}

/* Measures the owner and then a second process, which is forked before the owner opens anything. */
static void measure_two_processes(double own[TESTS], double second[TESTS])
{
    int ask[2], answer[2];
    char go = 0;
    if (pipe(ask) != 0 || pipe(answer) != 0)
        exit(1);
    pid_t child = fork();
    if (child == 0) {
        if (read(ask[0], &go, 1) != 1)
            _exit(1);
        sqlite3 *db = open_database();
        measure(db, second);
        sqlite3_close(db);
        put_all(answer[1], second, TESTS * sizeof *second);
        _exit(0);
    }
    sqlite3 *db = open_database();
    bench_exec(db, "SELECT ringlet_cql('CREATE KEYSPACE b WITH replication = {''class'': "
                   "''SimpleStrategy'', ''replication_factor'': 1}')");
    bench_exec(db, "CREATE VIRTUAL TABLE t USING ringlet(keyspace='b', k int, c int, v text, "
                   "PRIMARY KEY (k, c))");
    load(db);
    measure(db, own);
    put_all(ask[1], &go, 1);
    if (read(answer[0], second, TESTS * sizeof *second) != (ssize_t)(TESTS * sizeof *second))
        exit(1);
    waitpid(child, NULL, 0);
    sqlite3_close(db);
    for (int i = 0; i < 2; i++) {
        close(ask[i]);
        close(answer[i]);
    }
}

static void begin_round(void)
{
    char command[1600];
    snprintf(command, sizeof command, "mkdir -p %s && rm -rf %s %s-*", root, path, path);
    if (system(command) != 0)
        exit(1);
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"dir", required_argument, NULL, 'd'},
                                            {"rounds", required_argument, NULL, 'r'},
                                            {"extension", required_argument, NULL, 'e'},
                                            {0}};
    for (int c; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (c == 'd')
            root = optarg;
        else if (c == 'e')
            extension = optarg;
        else if (c == 'r')
            rounds = atoi(optarg);
        else
            return 2;
    }
    if (rounds < 1 || rounds > ROUNDS_MAX)
        return 2;
    snprintf(path, sizeof path, "%s/app.db", root);
    double own[TESTS][ROUNDS_MAX], second[TESTS][ROUNDS_MAX];
    for (int round = 0; round < rounds; round++) {
        double a[TESTS], b[TESTS];
        begin_round();
        measure_two_processes(a, b);
        for (int i = 0; i < TESTS; i++) {
            own[i][round] = a[i];
            second[i][round] = b[i];
        }
    }
    printf("                                     owner     second     wanted\n"
           "point select, p50 us             %9.1f  %9.1f     + 15\n"
           "inserts, 1,000 a transaction, /s %9.0f  %9.0f     x 0.6\n"
           "scan of a partition, rows/s      %9.0f  %9.0f     x 0.5\n",
           median(own[POINT], rounds), median(second[POINT], rounds), median(own[INSERT], rounds),
           median(second[INSERT], rounds), median(own[SCAN], rounds), median(second[SCAN], rounds));
    return 0;
}
