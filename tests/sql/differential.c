/* Differential test against SQLite. It runs random schemas, statements and queries on a Ringlet
 * table and on a plain WITHOUT ROWID table (the mirror) in one connection. Rows, changes() and
 * errors must match, including inside transactions and savepoints.
 *
 * It catches a planner that loses rows (an off-by-one bound, unsorted slices), an overlay that
 * shows rolled-back rows, and an update that writes the wrong data.
 *
 * Intentional differences are modelled by rewriting the statement for the mirror: INSERT is an
 * upsert in which NULL leaves the column unchanged, and allow_filtering exists only in Ringlet.
 * Values come from pools whose canonical text sorts in CQL order, so that SQLite can serve as the
 * oracle. Other spellings of a value (2026-01-02 as milliseconds, 7 as '7' or 7.0) go only to
 * Ringlet.
 *
 *   differential [--seed N] [--steps N] [--verbose]
 *
 * If RINGLET_CONNECT=URL is set, the tables are stored in that cluster. RINGLET_TEST_ROLE has the
 * same meaning as in sql_test.c.
 *
 * The seed is printed first, and reproduces the run. */
#include "tests/sql/differential.h"
#include "tests/lib/scale.h"

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static const char *const kind_names[K_COUNT] = {
    "ascii",  "text",  "tinyint",  "smallint", "int",      "bigint",    "varint",
    "float4", "float", "decimal",  "boolean",  "blob",     "timestamp", "date",
    "time",   "uuid",  "timeuuid", "inet",     "duration",
};
static const char *const mirror_types[K_COUNT] = {
    "TEXT",    "TEXT", "INTEGER", "INTEGER", "INTEGER", "INTEGER", "TEXT", "REAL", "REAL", "TEXT",
    "INTEGER", "BLOB", "TEXT",    "TEXT",    "TEXT",    "TEXT",    "TEXT", "TEXT", "TEXT",
};

/* Statements. */

int diff_key_count(const struct test *t)
{
    return t->partition_count + t->clustering_count;
}

void diff_column_list(const struct test *t, struct pair *p, int from, int to)
{
    for (int i = from; i < to; i++)
        diff_both(p, "%s%s", i > from ? ", " : "", t->columns[i].name);
}

/* Appends a value that is invalid for the type. Returns false if it has none for this type. */
static bool wrong_value(enum kind kind, struct pair *p)
{
    switch (kind) {
    case K_TINYINT:
        diff_both(p, "300");
        return true;
    case K_INT:
    case K_DOUBLE:
    case K_UUID:
    case K_TIMESTAMP:
    case K_INET:
        diff_both(p, "'warm'");
        return true;
    default:
        return false;
    }
}

/* Runs a random INSERT. The mirror runs an upsert in which NULL leaves a column unchanged. */
static void insert_statement(struct test *t, const char *conflict)
{
    struct pair p = {0};
    bool wrong = false;
    diff_put(&p, "INSERT ", "INSERT ");
    diff_both(&p, "%s INTO ", conflict);
    diff_put(&p, "r(", "m(");
    diff_column_list(t, &p, 0, t->column_count);
    diff_both(&p, ") VALUES ");
    int rows = rng_chance(&t->rng, 60) ? 1 : (int)rng_between(&t->rng, 2, 5);
    for (int row = 0; row < rows; row++) {
        diff_both(&p, row ? ", (" : "(");
        for (int i = 0; i < t->column_count; i++) {
            diff_both(&p, i ? ", " : "");
            /* Ringlet refuses a NULL key even under OR IGNORE (cases/silent_losses.sql). */
            const bool is_key = i < diff_key_count(t);
            if (rng_chance(&t->rng, is_key ? 1 : 20) && !(is_key && strstr(conflict, "IGNORE")))
                diff_both(&p, "NULL");
            else if (rng_one_in(&t->rng, 200) && wrong_value(t->columns[i].kind, &p))
                wrong = true;
            else
                diff_value(t, &p, i);
        }
        diff_both(&p, ")");
    }
    /* The mirror accepts any value, so run only on Ringlet, which must reject the statement without
     * any effect. */
    if (wrong) {
        struct outcome o;
        if (strstr(p.ringlet, "NULL") || conflict[0])
            return;
        diff_run(t, p.ringlet, &o);
        if (o.rc == 0 || !strstr(o.message, "r."))
            diff_fail(t, "%s\n  was taken, or its error names no column: %s", p.ringlet, o.message);
        t->errors++;
        free(o.rows);
        return;
    }
    if (!conflict[0]) {
        struct pair tail = {0};
        diff_both(&tail, " ON CONFLICT(");
        diff_column_list(t, &tail, 0, diff_key_count(t));
        diff_both(&tail, ") DO UPDATE SET ");
        for (int i = diff_key_count(t); i < t->column_count; i++)
            diff_both(&tail, "%s%s = excluded.%s", i > diff_key_count(t) ? ", " : "",
                      t->columns[i].name, t->columns[i].name);
        diff_put(&p, "", tail.mirror);
    }
    diff_check_same(t, &p, false, true);
}

static void set_clause(struct test *t, struct pair *p)
{
    int n = 0;
    for (int i = diff_key_count(t); i < t->column_count; i++) {
        if (n && !rng_chance(&t->rng, 40))
            continue;
        diff_both(p, "%s%s = ", n++ ? ", " : "", t->columns[i].name);
        if (rng_chance(&t->rng, 15))
            diff_both(p, "NULL");
        else if (t->columns[i].kind == K_INT && rng_chance(&t->rng, 50))
            diff_both(p, "%s + 1", t->columns[i].name);
        else
            diff_value(t, p, i);
    }
}

void diff_whole_key(struct test *t, struct pair *p)
{
    for (int i = 0; i < diff_key_count(t); i++) {
        diff_both(p, "%s%s = ", i ? " AND " : "", t->columns[i].name);
        diff_value(t, p, i);
    }
}

static void update_statement(struct test *t)
{
    struct pair p = {0};
    unsigned how = (unsigned)rng_below(&t->rng, 10);
    diff_put(&p, "UPDATE ", "UPDATE ");
    if (how < 6) {
        diff_put(&p, "r SET ", "m SET ");
        set_clause(t, &p);
        diff_both(&p, " WHERE ");
        diff_predicate(t, &p);
    } else if (how < 8) { /* Change one row's key, which may collide with another row. */
        int column = (int)rng_below(&t->rng, (uint64_t)diff_key_count(t));
        if (rng_chance(&t->rng, 40))
            diff_both(&p, rng_chance(&t->rng, 50) ? "OR REPLACE " : "OR IGNORE ");
        diff_put(&p, "r SET ", "m SET ");
        diff_both(&p, "%s = ", t->columns[column].name);
        diff_value(t, &p, column);
        if (rng_chance(&t->rng, 40)) {
            diff_both(&p, ", ");
            set_clause(t, &p);
        }
        diff_both(&p, " WHERE ");
        diff_whole_key(t, &p);
    } else { /* With UPDATE FROM, SQLite passes every column as if it were assigned. */
        int column = diff_key_count(t) +
                     (int)rng_below(&t->rng, (uint64_t)(t->column_count - diff_key_count(t)));
        diff_put(&p, "r SET ", "m SET ");
        diff_both(&p, "%s = s.x FROM (SELECT ", t->columns[column].name);
        diff_value(t, &p, column);
        diff_both(&p, " AS x) AS s WHERE ");
        diff_whole_key(t, &p);
    }
    diff_check_same(t, &p, false, true);
}

static void delete_statement(struct test *t)
{
    struct pair p = {0};
    diff_put(&p, "DELETE FROM r WHERE ", "DELETE FROM m WHERE ");
    if (rng_chance(&t->rng, 15)) {
        struct pair where = {0};
        bool single;
        diff_key_predicate(t, &where, &single);
        diff_put(&p, where.ringlet, where.mirror);
        diff_both(&p, " ORDER BY ");
        diff_column_list(t, &p, 0, diff_key_count(t));
        diff_both(&p, " LIMIT %d", (int)rng_between(&t->rng, 0, 3));
    } else if (rng_chance(&t->rng, 90)) {
        bool single;
        diff_key_predicate(t, &p, &single);
    } else {
        diff_scan_predicate(t, &p);
    }
    diff_check_same(t, &p, false, true);
}

/* Transactions. */

static void transaction_step(struct test *t)
{
    unsigned how = (unsigned)rng_below(&t->rng, 10);
    if (!t->in_transaction) {
        diff_must(t, how < 7 ? "BEGIN" : "SAVEPOINT s1");
        t->in_transaction = true;
        t->savepoints = how < 7 ? 0 : 1;
        return;
    }
    if (how < 4 && t->savepoints < 5) {
        diff_must(t, "SAVEPOINT s%d", ++t->savepoints);
    } else if (how < 6 && t->savepoints) {
        int n = (int)rng_between(&t->rng, 1, t->savepoints);
        diff_must(t, "ROLLBACK TO s%d", n);
        t->savepoints = n;
        diff_check_all(t);
    } else if (how < 8 && t->savepoints) {
        int n = (int)rng_between(&t->rng, 1, t->savepoints);
        diff_must(t, "RELEASE s%d", n);
        t->savepoints = n - 1;
        t->in_transaction = !sqlite3_get_autocommit(t->db);
    } else {
        diff_must(t, how == 8 ? "ROLLBACK" : "COMMIT");
        t->in_transaction = false;
        t->savepoints = 0;
        diff_check_all(t);
    }
}

/* Rounds. */

static void open_database(struct test *t)
{
    char path[300], *message = NULL;
    snprintf(path, sizeof path, "%s/app.db", t->dir);
    if (sqlite3_open(path, &t->db) != SQLITE_OK)
        diff_fail(t, "open %s: %s", path, sqlite3_errmsg(t->db));
    sqlite3_enable_load_extension(t->db, 1);
    if (sqlite3_load_extension(t->db, t->extension, NULL, &message) != SQLITE_OK)
        diff_fail(t, "load %s: %s", t->extension, message);
    /* CQL cannot check an update of several partitions. Other backends keep their defaults. */
    const char *url = getenv("RINGLET_CONNECT");
    const bool is_foreign =
        url && strncmp(url, "cassandra", strlen("cassandra")) == 0 && !getenv("RINGLET_TEST_ROLE");
    if (url)
        diff_must(t, "SELECT ringlet_connect('%s')%s", url,
                  is_foreign ? ", ringlet_last_write_wins(1)" : "");
    else if (rng_chance(&t->rng, 30)) /* so small that it holds only a few rows of a partition */
        diff_must(t, "SELECT ringlet_open('%s-ringlet', 'row_cache_size=8KiB')", path);
    diff_must(t, "PRAGMA journal_mode = WAL");
    diff_must(t, "PRAGMA synchronous = OFF");
}

/* Caches. The tables in a cluster keep their defaults. */

static long long row_cache_hits, batch_rows; /* of the stores that have been closed */

static void add_store_counts(struct test *t)
{
    sqlite3_stmt *query;
    if (getenv("RINGLET_CONNECT"))
        return;
    if (sqlite3_prepare_v2(
            t->db,
            "SELECT json_extract(ringlet_nodetool('info'), '$.row_cache.hits'), value "
            "FROM ringlet_metrics WHERE name = 'ringlet_columnar_rows_read_total'",
            -1, &query, NULL) != SQLITE_OK ||
        sqlite3_step(query) != SQLITE_ROW)
        diff_fail(t, "info: %s", sqlite3_errmsg(t->db));
    row_cache_hits += sqlite3_column_int64(query, 0);
    batch_rows += sqlite3_column_int64(query, 1);
    sqlite3_finalize(query);
}

static void alter_caching(struct test *t)
{
    static const char *const rows[] = {"NONE", "1", "2", "5", "ALL", "ALL"};
    const char *keys = rng_chance(&t->rng, 75) ? "ALL" : "NONE";
    diff_must(t,
              "SELECT ringlet_cql('ALTER TABLE d.t%d WITH caching = {''keys'': ''%s'', "
              "''rows_per_partition'': ''%s''}')",
              t->round, keys, rows[rng_below(&t->rng, sizeof rows / sizeof *rows)]);
    diff_check_all(t); /* SQLite connects to the table again, as after reopen() */
}

static void change_caches(struct test *t)
{
    static const char *const commands[] = {"flush",
                                           "flush",
                                           "flush", /* only the rows of SSTables are cached */
                                           "invalidatekeycache",
                                           "invalidaterowcache",
                                           "setcachecapacity', '0', '1', '0",
                                           "setcachecapacity', '1', '1', '1"};
    if (rng_one_in(&t->rng, 8))
        alter_caching(t);
    else
        diff_must(t, "SELECT ringlet_nodetool('%s')",
                  commands[rng_below(&t->rng, sizeof commands / sizeof *commands)]);
}

static void reopen(struct test *t)
{
    add_store_counts(t);
    if (sqlite3_close(t->db) != SQLITE_OK)
        diff_fail(t, "close: %s", sqlite3_errmsg(t->db));
    diff_remember(t, "-- opened again");
    open_database(t);
}

static void draw_schema(struct test *t)
{
    t->partition_count = (int)rng_between(&t->rng, 1, 3);
    t->clustering_count = (int)rng_between(&t->rng, 0, 3);
    int regular = (int)rng_between(&t->rng, 1, 4);
    t->column_count = diff_key_count(t) + regular;
    for (int i = 0; i < t->column_count; i++) {
        struct column *c = &t->columns[i];
        bool clustering = i >= t->partition_count && i < diff_key_count(t);
        c->kind = (enum kind)rng_below(&t->rng, i < diff_key_count(t) ? K_DURATION : K_COUNT);
        c->descending = clustering && rng_chance(&t->rng, 40);
        snprintf(c->name, sizeof c->name, "%c%d",
                 i < t->partition_count ? 'p'
                 : clustering           ? 'c'
                                        : 'v',
                 i);
    }
}

static void create_tables(struct test *t)
{
    struct pair p = {0};
    diff_put(&p, "CREATE VIRTUAL TABLE r USING ringlet(", "CREATE TABLE m(");
    char cql[64];
    snprintf(cql, sizeof cql, "keyspace='d', table='t%d', ", t->round);
    diff_put(&p, cql, "");
    for (int i = 0; i < t->column_count; i++) {
        char a[64], b[64];
        snprintf(a, sizeof a, "%s %s, ", t->columns[i].name, kind_names[t->columns[i].kind]);
        snprintf(b, sizeof b, "%s %s, ", t->columns[i].name, mirror_types[t->columns[i].kind]);
        diff_put(&p, a, b);
    }
    diff_put(&p, "PRIMARY KEY ((", "PRIMARY KEY (");
    diff_column_list(t, &p, 0, t->partition_count);
    diff_put(&p, ")", "");
    for (int i = t->partition_count; i < diff_key_count(t); i++)
        diff_both(&p, ", %s", t->columns[i].name);
    diff_put(&p, ")", "))");
    if (t->clustering_count) {
        diff_put(&p, ", with='CLUSTERING ORDER BY (", "");
        for (int i = t->partition_count; i < diff_key_count(t); i++) {
            char order[32];
            snprintf(order, sizeof order, "%s%s %s", i > t->partition_count ? ", " : "",
                     t->columns[i].name, t->columns[i].descending ? "DESC" : "ASC");
            diff_put(&p, order, "");
        }
        diff_put(&p, ")'", "");
    }
    diff_put(&p, ")", " WITHOUT ROWID");
    diff_must(t, "%s", p.ringlet);
    diff_must(t, "%s", p.mirror);
    struct pair loc = {0};
    diff_both(&loc, "CREATE TABLE loc(id INTEGER PRIMARY KEY");
    for (int i = 0; i < t->partition_count; i++)
        diff_both(&loc, ", %s %s", t->columns[i].name, mirror_types[t->columns[i].kind]);
    diff_both(&loc, ")");
    diff_must(t, "%s", loc.mirror);
    for (int row = 0; row < 6; row++) {
        struct pair insert = {0};
        diff_both(&insert, "INSERT INTO loc VALUES (%d", row);
        for (int i = 0; i < t->partition_count; i++) {
            diff_both(&insert, ", ");
            diff_value(t, &insert, i);
        }
        diff_both(&insert, ")");
        diff_must(t, "%s", insert.mirror);
    }
}

/* Writes enough rows to one partition for columnar blocks, and flushes them. */
static void fill_partition(struct test *t)
{
    struct pair head = {0};
    diff_put(&head, "INSERT OR REPLACE INTO r(", "INSERT OR REPLACE INTO m(");
    diff_column_list(t, &head, 0, t->column_count);
    diff_both(&head, ") VALUES (");
    for (int i = 0; i < t->partition_count; i++) {
        diff_both(&head, i ? ", " : "");
        diff_value(t, &head, i);
    }
    for (int row = 0; row < 80; row++) {
        struct pair p = head;
        for (int i = t->partition_count; i < t->column_count; i++) {
            diff_both(&p, ", ");
            if (i >= diff_key_count(t) && rng_chance(&t->rng, 10))
                diff_both(&p, "NULL");
            else
                diff_value(t, &p, i);
        }
        diff_both(&p, ")");
        diff_check_same(t, &p, false, true);
    }
    diff_must(t, "SELECT ringlet_nodetool('flush')");
    diff_check_all(t);
}

static void statement(struct test *t)
{
    static const char *const conflicts[] = {"OR REPLACE", "OR IGNORE", "OR FAIL"};
    t->statements++;
    switch (rng_below(&t->rng, 20)) {
    case 0:
    case 1:
    case 2:
    case 3:
    case 4:
    case 5:
        insert_statement(t, "");
        return;
    case 6:
    case 7:
        insert_statement(t, conflicts[rng_below(&t->rng, 3)]);
        return;
    case 8:
    case 9:
    case 10:
        update_statement(t);
        return;
    case 11:
        delete_statement(t);
        return;
    case 12:
    case 13:
        transaction_step(t);
        return;
    default:
        diff_query(t);
    }
}

/* Runs a command that rewrites SSTables. Without a grace period, deletions also become purgeable
 * during the run, so that tombstone compactions and drops of expired SSTables occur. */
static void run_maintenance(struct test *t)
{
    static const char *const commands[] = {"'compact'", "'garbagecollect'",
                                           "'garbagecollect', '-g', 'CELL'",
                                           "'upgradesstables', '-a'"};
    if (rng_one_in(&t->rng, 4))
        diff_must(t,
                  "SELECT ringlet_cql('ALTER TABLE d.t%d WITH gc_grace_seconds = 0 AND "
                  "memtable_flush_period_in_ms = 20 AND compaction = {''class'': "
                  "''SizeTieredCompactionStrategy'', ''tombstone_compaction_interval'': 0}')",
                  t->round);
    diff_must(t, "SELECT ringlet_nodetool(%s)",
              rng_chance(&t->rng, 50)
                  ? "'flush'"
                  : commands[rng_below(&t->rng, sizeof commands / sizeof *commands)]);
}

static void one_round(struct test *t, unsigned long steps)
{
    t->round++;
    draw_schema(t);
    create_tables(t);
    if (!getenv("RINGLET_CONNECT"))
        alter_caching(t);
    for (unsigned long i = 0; i < steps; i++) {
        if (i % 150 == 0 && t->clustering_count >= 2 && !t->in_transaction &&
            !getenv("RINGLET_CONNECT"))
            fill_partition(t);
        statement(t);
        if (rng_one_in(&t->rng, 40))
            diff_check_all(t);
        if (!t->in_transaction && rng_one_in(&t->rng, 120) && !getenv("RINGLET_CONNECT"))
            run_maintenance(t);
        if (!t->in_transaction && !getenv("RINGLET_CONNECT") && rng_one_in(&t->rng, 50))
            change_caches(t);
        if (!t->in_transaction && rng_one_in(&t->rng, 300)) {
            reopen(t);
            diff_check_all(
                t); /* DELETE with LIMIT fails as the first statement (cases/delete.sql). */
        }
    }
    if (t->in_transaction)
        diff_must(t, "COMMIT");
    t->in_transaction = false;
    t->savepoints = 0;
    diff_check_all(t);
    diff_must(t, "DROP TABLE r");
    diff_must(t, "SELECT ringlet_cql('DROP TABLE d.t%d')", t->round);
    diff_must(t, "DROP TABLE m");
    diff_must(t, "DROP TABLE loc");
}

int main(int argc, char **argv)
{
    static struct test t;
    unsigned long steps = test_rounds(40000);
    t.seed = test_seed(1);
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--seed") == 0 && i + 1 < argc)
            t.seed = strtoull(argv[++i], NULL, 0);
        else if (strcmp(argv[i], "--steps") == 0 && i + 1 < argc)
            steps = strtoul(argv[++i], NULL, 0);
        else if (strcmp(argv[i], "--verbose") == 0)
            t.verbose = true;
        else {
            fprintf(stderr, "usage: differential [--seed N] [--steps N] [--verbose]\n");
            return 2;
        }
    }
    printf("seed %llu\n", (unsigned long long)t.seed);
    fflush(stdout);
    t.rng = rng_seeded(t.seed);
    t.extension = getenv("RINGLET_EXTENSION") ? getenv("RINGLET_EXTENSION") : "./ringlet.so";
    snprintf(t.dir, sizeof t.dir, "%s/ringlet-differential-XXXXXX",
             getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp");
    if (!mkdtemp(t.dir))
        diff_fail(&t, "%s: %s", t.dir, strerror(errno));
    if (t.seed % 2)
        setenv("RINGLET_TEST_COLUMNAR", "1", 1);
    open_database(&t);
    diff_must(&t, "SELECT ringlet_cql('DROP KEYSPACE IF EXISTS d')");
    diff_must(
        &t,
        "SELECT ringlet_cql('CREATE KEYSPACE d WITH replication = {''class'': ''SimpleStrategy'', "
        "''replication_factor'': 1}')");
    while (t.statements < steps)
        one_round(&t, 250);
    add_store_counts(&t);
    if (row_cache_hits == 0 && steps >= 20000 && !getenv("RINGLET_CONNECT"))
        diff_fail(&t, "the row cache had no hits, so it was not tested");
    if (batch_rows == 0 && steps >= 20000 && !getenv("RINGLET_CONNECT"))
        diff_fail(&t, "no scan read a batch, so batches were not tested");
    sqlite3_close(t.db);
    char clean[400];
    snprintf(clean, sizeof clean, "rm -rf '%s'", t.dir);
    if (system(clean) != 0)
        fprintf(stderr, "%s is left\n", t.dir);
    printf("%d schemas, %lu steps, %lu queries, %lu errors that agree, %lld row cache hits, "
           "%lld rows in batches\n",
           t.round, t.statements, t.queries, t.errors, row_cache_hits, batch_rows);
    return 0;
}
