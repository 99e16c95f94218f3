/* Tests backup_load_source() against a model: a table that received the same statements directly.
 * Without these tests, a restore or an import could lose tombstones, put values in the wrong
 * columns, or add counters twice. */
#include <stdarg.h>
#include <sys/wait.h>

#include "base/consistency.h"
#include "features/backup/local/load.h"
#include "lsm/lsm.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/config/location.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/unit/node/node_fixture.h"

enum mode { STANDALONE, MEMBER, COORDINATOR, MODE_COUNT };

static struct node *client;
static struct node_session *loading; /* the session that loads */

/* Returns the result of a statement, which the caller frees. */
static char *query(const char *text)
{
    struct base_buf result;
    base_buf_init(&result, SIZE_MAX);
    ck_assert_msg(node_cql(fixture.session, base_slice_str(text), &result, &fixture.err) == 0,
                  "%s: %s", text, fixture.err.text);
    OK(base_buf_put_u8(&result, 0));
    return (char *)result.data;
}

BASE_PRINTF(1, 2) static void run(const char *format, ...)
{
    char text[4096];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    free(query(text));
}

static void open_node(enum mode mode)
{
    char listen[64], url[80];
    fixture_make_dir();
    snprintf(url, sizeof url, "%s/state", fixture.dir);
    setenv("XDG_STATE_HOME", url, 1);
    snprintf(listen, sizeof listen, "127.0.0.1:%d", fixture_port());
    snprintf(url, sizeof url, "%s/node", fixture.dir);
    /* The small transactions make a standalone store spill, and cut partitions into pieces. */
    const struct node_option options[] = {
        FIXTURE_TIMEOUTS, {"transaction_size_max", "8KiB"}, {"listen", listen}, {"seeds", listen}};
    const struct node_config config = {.features = fixture_features(),
                                       .dir = url,
                                       .options = options,
                                       .option_count =
                                           BASE_COUNT(options) - (mode == STANDALONE ? 2 : 0)};
    OK(node_open(&config, &fixture.node, &fixture.err));
    OK(node_session_new(fixture.node, &fixture.session, &fixture.err));
    OK(node_wait_ready(fixture.session, &fixture.err));
    run("CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
        "'replication_factor': 1}");
    run("USE lab");
    if (mode == COORDINATOR) {
        struct node_location location;
        snprintf(url, sizeof url, "http://%s", listen);
        OK(node_location_parse(base_slice_str(url), &location, &fixture.err));
        OK(node_open(&(struct node_config){.features = fixture_features(), .location = &location},
                     &client, &fixture.err));
    } else {
        client = node_acquire(fixture.node);
    }
    OK(node_session_new(client, &loading, &fixture.err));
    OK(node_wait_ready(loading, &fixture.err));
}

static void teardown(void)
{
    node_session_free(loading);
    node_release(client);
    fixture_close();
    fixture_remove_dir();
}

static const struct model_table *find_table(const struct model_schema *schema, const char *name)
{
    return model_schema_table(schema, BASE_SLICE_LIT("lab"), base_slice_str(name));
}

/* Loads the stored rows of table `from` into table `to`. */
static int load_with(const char *from, const char *to, bool (*progress)(void *, uint64_t, uint64_t))
{
    struct model_schema *schema = node_schema(fixture.node);
    const struct backup_load spec = {.from = find_table(schema, from),
                                     .to = find_table(schema, to),
                                     .notes = &(struct backup_load_notes){0},
                                     .progress = progress};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    cmd.table_id = spec.from->id;
    cmd.slices = model_slices_all;
    OK(node_refresh_schema(loading, true, &fixture.err));
    OK(lsm_read(lsm_table_find(fixture.node->store, cmd.table_id), &cmd, true, NULL, 0, NULL,
                &source, &fixture.err));
    const int rc = backup_load_source(loading, &spec, source, &fixture.err);
    source->ops->close(source);
    model_schema_release(schema);
    return rc;
}

static int load(const char *from, const char *to)
{
    return load_with(from, to, NULL);
}

static bool have_same_rows(const char *columns, const char *a, const char *b, const char *where)
{
    char text[512], *rows[2];
    for (int i = 0; i < 2; i++) {
        snprintf(text, sizeof text, "SELECT %s FROM %s %s", columns, i ? b : a, where);
        rows[i] = query(text);
    }
    const bool is_same = strcmp(rows[0], rows[1]) == 0 && strlen(rows[0]) > 2;
    free(rows[0]);
    free(rows[1]);
    return is_same;
}

/* Applies one random change to a table and to the model. Timestamps are unique, but unordered. */
static void change(struct rng *rng, const char *table, int step)
{
    const int k = (int)rng_below(rng, 6), c = (int)rng_below(rng, 60), v = (int)rng_below(rng, 4);
    const long ts = (long)rng_below(rng, 1000) * 10000 + step * 2;
    const uint64_t kind = rng_below(rng, 100);
    for (int i = 0; i < 2; i++) {
        const char *t = i ? "model" : table;
        if (kind < 50)
            run("INSERT INTO %s (k, c, a, b, m, u) VALUES (%d, %d, %d, '%0*d', {%d: 1, 9: 2}, "
                "{x: %d}) USING TIMESTAMP %ld AND TTL %d",
                t, k, c, v, step % 97 ? 40 : 1500, step, v, step, ts, v % 2 * 100000);
        else if (kind < 65)
            run("UPDATE %s USING TIMESTAMP %ld SET m[%d] = %d, s = %d WHERE k = %d AND c = %d", t,
                ts, v, step, step, k, c);
        else if (kind < 80)
            run("DELETE %s FROM %s USING TIMESTAMP %ld WHERE k = %d AND c = %d",
                (const char *[]){"a", "m", "m[9]", "u.x"}[v], t, ts, k, c);
        else if (kind < 88)
            run("DELETE FROM %s USING TIMESTAMP %ld WHERE k = %d AND c = %d", t, ts, k, c);
        else if (kind < 97)
            run("DELETE FROM %s USING TIMESTAMP %ld WHERE k = %d AND c > %d AND c <= %d", t, ts, k,
                c, c + 3 * v + 1);
        else
            run("DELETE FROM %s USING TIMESTAMP %ld WHERE k = %d %s", t, ts / 4 * 2 + 1, k,
                v % 2 ? "AND c < 20" : "");
    }
}

#define KEY "k int, c int, PRIMARY KEY (k, c)) WITH CLUSTERING ORDER BY (c DESC)"
#define COLUMNS "k, c, a, b, m, s, u.x, writetime(a), writetime(s), writetime(m)"

TEST_GROUP(.teardown = teardown, .timeout_s = 240);

TEST_LOOP(loaded_table_equals_model, 0, 3 * MODE_COUNT)
{
    const bool has_same_ids = _i / MODE_COUNT == 0, has_view = _i / MODE_COUNT == 2;
    struct rng rng = rng_seeded((uint64_t)_i);
    open_node((enum mode)(_i % MODE_COUNT));
    run("CREATE TYPE short (x int)");
    run("CREATE TYPE long (x int, y int)");
    run("CREATE TABLE saved (a int, b text, m map<int, int>, s int static, u short, " KEY);
    run("CREATE TABLE model (a int, b text, m map<int, int>, s int static, u short, " KEY);
    if (has_same_ids) {
        run("CREATE TABLE target (a int, b text, m map<int, int>, s int static, u short, " KEY);
    } else {
        run("CREATE TABLE target (u long, extra int, " KEY);
        run("ALTER TABLE target ADD m map<int, int>");
        run("ALTER TABLE target ADD (b text, s int static)");
        run("ALTER TABLE target ADD a int");
    }
    run("CREATE INDEX ON target (a)");
    for (int i = 0; has_view && i < 2; i++)
        run("CREATE MATERIALIZED VIEW %s_by_a AS SELECT k, c, a, b FROM %s WHERE a IS NOT NULL AND "
            "k IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, k, c)",
            i ? "model" : "target", i ? "model" : "target");
    for (int step = 1; step <= 500; step++)
        change(&rng, step % 3 ? "saved" : "target", step);
    ck_assert(!have_same_rows(COLUMNS, "target", "model", ""));
    for (int i = 0; i < 2; i++) {
        OK(load("saved", "target"));
        ck_assert(have_same_rows(COLUMNS, "target", "model", ""));
    }
    ck_assert(have_same_rows("k, c", "target", "model", "WHERE a = 1 ALLOW FILTERING"));
    UNTIL(!has_view || have_same_rows("a, k, c, b", "target_by_a", "model_by_a", ""),
          "the views differ");
}

TEST_LOOP(counters_and_transactional_tables_are_copied_exactly, 0, MODE_COUNT)
{
    open_node((enum mode)_i);
    run("CREATE TABLE hits (k int PRIMARY KEY, n counter)");
    run("CREATE TABLE hits2 (k int PRIMARY KEY, a counter, n counter)");
    run("UPDATE hits SET n = n + 15 WHERE k = 1");
    OK(load("hits", "hits2"));
    OK(load("hits", "hits2"));
    run("UPDATE hits2 SET n = n + 1 WHERE k = 1");
    OK(load("hits", "hits2"));
    ck_assert_str_eq(fixture_cql("SELECT n FROM hits2"), "[{\"n\": 16}]");

    run("CREATE TABLE plain (k int PRIMARY KEY, v int)");
    run("CREATE TABLE serial (k int PRIMARY KEY, v int) WITH transactional_mode = 'full'");
    for (int k = 0; k < 300; k++)
        run("INSERT INTO plain (k, v) VALUES (%d, %d) USING TIMESTAMP %d AND TTL 9999", k, k, k);
    run("TRUNCATE serial");
    OK(load("plain", "serial"));
    ck_assert(have_same_rows("k, v, writetime(v)", "plain", "serial", ""));
    ck_assert_ptr_nonnull(strstr(fixture_cql("SELECT ttl(v) FROM serial WHERE k = 1"), ": 99"));
}

static bool cancel(void *ctx, uint64_t rows, uint64_t bytes)
{
    (void)ctx;
    return rows == 0 || bytes == 0;
}

TEST_LOOP(progress_callback_cancels, STANDALONE, MEMBER + 1)
{
    open_node((enum mode)_i);
    run("CREATE TABLE saved (k int, c int, v text, PRIMARY KEY (k, c))");
    run("CREATE TABLE target (k int, c int, v text, PRIMARY KEY (k, c))");
    for (int c = 0; c < 500; c++)
        run("INSERT INTO saved (k, c, v) VALUES (1, %d, '%03900d')", c, c);
    FAILS(BASE_E_INTERRUPTED, load_with("saved", "target", cancel));
    ck_assert(!have_same_rows("c", "saved", "target", ""));
    OK(load("saved", "target"));
    ck_assert(have_same_rows("c, v", "saved", "target", ""));
}

/* Returns a source of one row whose only cell, in `column`, is a counter shard with the count 7. */
static struct model_source *open_shard(const struct model_table *table, uint32_t column,
                                       const struct model_read *cmd, struct lsm_overlay *overlay)
{
    uint8_t shard[MODEL_COUNTER_SHARD_LEN_MAX];
    const struct model_cell cell = {
        .column = column,
        .flags = MODEL_CELL_COUNTER,
        .ts = 1,
        .value = {shard, model_counter_encode(table->id.bytes, 1, 7, shard)}};
    struct model_read all = MODEL_READ_INIT;
    struct model_source *stored, *out;
    struct model_partition partition;
    struct model_item item;
    struct model_row_builder b;
    struct base_buf row, mutation;
    base_buf_init(&row, 1024);
    base_buf_init(&mutation, 1024);
    OK(model_row_begin(&b, &row, 1));
    OK(model_row_put_cell(&b, &cell));
    model_row_end(&b);
    all.slices = model_slices_all;
    OK(lsm_read(lsm_table_find(fixture.node->store, table->id), &all, true, NULL, 0, NULL, &stored,
                &fixture.err));
    OK(stored->ops->partition(stored, &partition, &fixture.err));
    OK(stored->ops->next(stored, &item, &fixture.err));
    OK(model_mutation_put_row(&mutation, table->id, partition.pkey, item.ckey,
                              base_buf_view(&row)));
    stored->ops->close(stored);
    OK(lsm_overlay_apply(overlay, base_buf_view(&mutation), &fixture.err));
    OK(lsm_overlay_read(overlay, cmd, &out, &fixture.err));
    base_buf_fini(&row);
    base_buf_fini(&mutation);
    return out;
}

TEST(attached_process_loads_shards)
{
    open_node(STANDALONE);
    run("CREATE TABLE hits (k int PRIMARY KEY, n counter)");
    run("UPDATE hits SET n = n + 1 WHERE k = 1");
    fixture.schema = node_schema(fixture.node);
    const struct model_table *table = find_table(fixture.schema, "hits");
    const struct backup_load spec = {
        .from = table, .to = table, .notes = &(struct backup_load_notes){0}};
    struct lsm_overlay *overlay = lsm_overlay_new();
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    for (int i = 0, status; i < 2; i++) {
        struct model_source *source = open_shard(table, table->columns[1].id, &cmd, overlay);
        const pid_t child = fork();
        if (child == 0)
            _exit(backup_load_source(loading, &spec, source, NULL));
        ck_assert_int_eq(waitpid(child, &status, 0), child);
        ck_assert_int_eq(status, 0);
        source->ops->close(source);
    }
    ck_assert_str_eq(fixture_cql("SELECT n FROM hits"), "[{\"n\": 8}]");

    struct model_source *source = open_shard(table, 99, &cmd, overlay);
    FAILS(BASE_E_CORRUPT, backup_load_source(loading, &spec, source, &fixture.err));
    source->ops->close(source);
    lsm_overlay_release(overlay);
}

TEST(dropped_columns_are_left_out)
{
    open_node(STANDALONE);
    run("CREATE TABLE saved (k int PRIMARY KEY, gone int, back int)");
    run("CREATE TABLE target (k int PRIMARY KEY, gone int, back int)");
    run("INSERT INTO saved (k, gone, back) VALUES (1, 1, 1) USING TIMESTAMP 10");
    run("INSERT INTO saved (k, gone, back) VALUES (2, 2, 2) USING TIMESTAMP 30");
    run("ALTER TABLE saved DROP (gone, back) USING TIMESTAMP 20");
    run("ALTER TABLE saved ADD back int");
    OK(load("saved", "target"));
    ck_assert_str_eq(fixture_cql("SELECT gone, back FROM target"),
                     "[{\"gone\": null, \"back\": null},\n {\"gone\": null, \"back\": 2}]");
}

TEST(mismatches_are_refused)
{
    static const char *const cases[][2] = {
        {"v float, u a, k int, c int, PRIMARY KEY (k, c))", "v has type int in the saved rows"},
        {"v int, u b, k int, c int, PRIMARY KEY (k, c))", "u has type a in the saved rows, but b"},
        {"v int, u a, " KEY, "clustering order of column c is ASC"},
        {"v int, u a, k int, c int, PRIMARY KEY (c, k))", "column 1 of the primary key is k"},
        {"v int, u a, k int, c int, PRIMARY KEY ((k, c)))", "1 partition key and 1 clustering"},
        {"v int static, u a, k int, c int, PRIMARY KEY (k, c))", "v is a regular column"},
        {"u a, k int, c int, PRIMARY KEY (k, c))", "column v, which the table lacks"},
    };
    open_node(STANDALONE);
    run("CREATE TYPE a (x int, y int)");
    run("CREATE TYPE b (y int, x int)");
    run("CREATE TABLE saved (v int, u a, k int, c int, PRIMARY KEY (k, c))");
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        run("CREATE TABLE target (%s", cases[i][0]);
        FAILS(BASE_E_INVALID, load("saved", "target"));
        SAYS(cases[i][1]);
        run("DROP TABLE target");
    }
    run("CREATE TABLE target (v int, u a, k int, c int, PRIMARY KEY (k, c))");
    run("ALTER TABLE target DROP v USING TIMESTAMP 20");
    run("ALTER TABLE target ADD v int");
    FAILS(BASE_E_INVALID, load("saved", "target"));
    SAYS("column v was dropped and added again");
    run("ALTER TABLE saved DROP v USING TIMESTAMP 20");
    run("ALTER TABLE saved ADD v int");
    OK(load("saved", "target"));
    run("CREATE MATERIALIZED VIEW mv AS SELECT * FROM saved WHERE k IS NOT NULL AND c IS NOT NULL "
        "PRIMARY KEY (k, c)");
    FAILS(BASE_E_INVALID, load("saved", "mv"));
    SAYS("materialized view");
}
