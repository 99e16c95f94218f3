/* Without these tests, a scan could return the wrong rows, or a stream could leak
 * or use freed memory when it is released early, on another thread or after its store. */
#include "bindings/c/store.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/ck.h"

#include <errno.h>
#include <pthread.h>

static char directory[] = "/tmp/ringlet-export-XXXXXX", location[64];
static struct ringlet_store *store;
static struct ringlet_error error;

BASE_PRINTF(1, 2) static void run(const char *format, ...)
{
    struct capi_operation op;
    struct base_err err = {0};
    char text[1024], bytes[1024];
    struct base_buf result = base_buf_fixed(bytes, sizeof bytes);
    va_list ap;
    va_start(ap, format);
    vsnprintf(text, sizeof text, format, ap);
    va_end(ap);
    ck_ok(capi_begin(store, &op, &err), err);
    ck_ok(node_cql(op.session, base_slice_str(text), &result, &err), err);
    capi_end(&op);
}

enum { ROW_COUNT = 600 };

/* The null vectors make the rows so large that they need several record batches. */
static void set_up(void)
{
    ck_assert(mkdtemp(directory));
    snprintf(location, sizeof location, "%s/store/", directory);
    ck_assert_msg(ringlet_open(location, NULL, &store, &error) == 0, "%s", error.message);
    run("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': "
        "1}");
    run("CREATE TABLE k.t (p int, c int, v int, wide vector<uuid, 2048>, "
        "m map<text, frozen<tuple<decimal, duration>>>, PRIMARY KEY (p, c)) WITH CLUSTERING ORDER "
        "BY (c DESC)");
    for (int i = 0; i < ROW_COUNT; i++)
        run("INSERT INTO k.t (p, c, v, m) VALUES (%d, %d, %d, {'a': (1.50, 3d)})", i % 3, i, i);
}

static void tear_down(void)
{
    char command[64];
    ringlet_close(store);
    snprintf(command, sizeof command, "rm -r %s", directory);
    ck_assert_int_eq(system(command), 0);
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 60);

/* Runs a whole scan, and returns the number of rows or the negated error. */
static int64_t count_rows(const char *column, struct ringlet_filter filter)
{
    const struct ringlet_export_options options = {
        .columns = &column, .column_count = 1, .filters = &filter, .filter_count = 1};
    struct ArrowArrayStream stream;
    struct ArrowSchema schema;
    struct ArrowArray array;
    int64_t count = 0;
    int rc = ringlet_export(store, "k.t", &options, &stream, &error);
    if (rc)
        return -rc;
    if ((rc = stream.get_schema(&stream, &schema)) == 0)
        schema.release(&schema);
    while (rc == 0 && (rc = stream.get_next(&stream, &array)) == 0 && array.release) {
        count += array.length;
        array.release(&array);
    }
    stream.release(&stream);
    return rc ? -rc : count;
}

TEST(ranges_and_filters_select_the_same_rows)
{
    static const struct {
        const char *op, *value;
        int count;
    } cases[] = {{"<", "10", 10},          {"<=", "10", 11},        {">", "589.5", 10},
                 {">=", "590", 10},        {"=", "1.5", 0},         {"!=", "1.5", ROW_COUNT},
                 {"<", "1e30", ROW_COUNT}, {">", "1e30", 0},        {"IN", "[7, 3, 7, -1]", 2},
                 {"IN", "[]", 0},          {"<", "\"x\"", -EINVAL}, {"=", "null", -EINVAL},
                 {"<", "", -EINVAL},       {"IN", "1", -EINVAL},    {"~", "1", -EINVAL}};
    for (size_t i = 0; i < 2 * BASE_COUNT(cases); i++) {
        const struct ringlet_filter filter = {i % 2 ? "c" : "v", cases[i / 2].op,
                                              cases[i / 2].value};
        ck_assert_msg(count_rows("c", filter) == cases[i / 2].count, "%s %s %s", filter.column,
                      filter.op, filter.value);
    }
}

TEST(dropped_columns_and_empty_values_are_refused)
{
    run("UPDATE k.t SET v = blobAsInt(0x) WHERE p = 0 AND c = 0");
    ck_assert_int_eq(count_rows("v", (struct ringlet_filter){"p", "=", "0"}), -EINVAL);
    run("ALTER TABLE k.t DROP v");
    ck_assert_int_eq(count_rows("v", (struct ringlet_filter){"p", "=", "1"}), -EINVAL);
    ck_assert_int_eq(count_rows("p", (struct ringlet_filter){"v", "=", "1"}), -EINVAL);
}

TEST(allocation_failures_lose_no_rows)
{
    for (uint64_t k = 0, has_failed = true; has_failed; k++) {
        alloc_fault_set(k, 1);
        const int64_t count = count_rows("m", (struct ringlet_filter){"p", "IN", "[0, 1, 2]"});
        has_failed = alloc_fault_clear();
        ck_assert(count == ROW_COUNT || (has_failed && count < 0));
    }
}

static struct ArrowArray batch;

static void *fetch_batch(void *arg)
{
    struct ArrowArrayStream *stream = arg;
    ck_assert_int_eq(stream->get_next(stream, &batch), 0);
    return NULL;
}

/* Releases the stream after _i of its two batches. */
TEST_LOOP(streams_change_threads_and_outlive_their_store, 0, 3)
{
    struct ArrowArrayStream stream;
    struct ArrowArray keys[2];
    ck_assert_int_eq(ringlet_export(store, "k.t", NULL, &stream, &error), 0);
    ringlet_close(store);
    store = NULL;
    for (int i = 0; i < _i; i++) {
        pthread_t thread;
        ck_assert_int_eq(pthread_create(&thread, NULL, fetch_batch, &stream), 0);
        pthread_join(thread, NULL);
        keys[i] = *batch.children[0];
        batch.children[0]->release = NULL;
        batch.release(&batch);
    }
    stream.release(&stream);
    for (int i = 0; i < _i; i++) {
        ck_assert_uint_lt(((const uint32_t *)keys[i].buffers[1])[keys[i].length - 1], 3);
        keys[i].release(&keys[i]);
    }
}

TEST(truncation_fails_a_scan_permanently)
{
    struct ArrowArrayStream stream;
    ck_assert_int_eq(ringlet_export(store, "k.t", NULL, &stream, &error), 0);
    fetch_batch(&stream);
    batch.release(&batch);
    run("TRUNCATE k.t");
    for (int i = 0; i < 2; i++)
        ck_assert(stream.get_next(&stream, &batch) != 0 && !batch.release);
    stream.release(&stream);
}
