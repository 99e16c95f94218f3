/* Tests the admin commands and metrics. Without these tests, operators could get output that
 * programs cannot parse. */
#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "base/json.h"
#include "base/log.h"
#include "features/admin/admin.h"
#include "node/client.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

static struct base_buf json, text;

static void setup(void)
{
    fixture_setup();
    base_buf_init(&json, 1 << 24);
    base_buf_init(&text, 1 << 24);
}

static void teardown(void)
{
    base_buf_fini(&json);
    base_buf_fini(&text);
    fixture_teardown();
}

static int admin(const char *command, const char *a, const char *b)
{
    const char *args[] = {a, b};
    base_buf_reset(&json);
    base_buf_reset(&text);
    int rc = admin_run(fixture.node, NULL, command, args, b ? 2 : a ? 1 : 0, &json, &fixture.err);
    if (rc == BASE_OK) {
        struct base_json_reader reader;
        struct base_json_token token;
        struct base_slice value;
        base_json_begin(&reader, base_buf_view(&json));
        OK(base_json_next(&reader, &token, &fixture.err));
        OK(base_json_value(&reader, &token, &value, &fixture.err));
        ck_assert_uint_eq(value.len, json.len);
        OK(admin_render(command, base_buf_view(&json), false, &text, &fixture.err));
        OK(base_buf_put_u8(&text, 0));
        text.len--;
    } else {
        ck_assert_uint_eq(json.len, 0);
    }
    OK(base_buf_put_u8(&json, 0));
    json.len--;
    return rc;
}

#define JSON_HAS(part)                                                                             \
    ck_assert_msg(strstr((char *)json.data, part), "no %s in %s", part, (char *)json.data)
#define TEXT_HAS(part)                                                                             \
    ck_assert_msg(strstr((char *)text.data, part), "no %s in %s", part, (char *)text.data)

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 30);

TEST(flush_compact_and_tablestats)
{
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 10; i++)
            OK(fixture_write(fixture.session, "s1", i, i));
        OK(admin("flush", "lab", "readings"));
        JSON_HAS("\"tables\": 1");
    }
    TEXT_HAS("flushed 1 table: 1 SSTable before, 2 now");
    OK(admin("tablestats", "lab.readings", NULL));
    JSON_HAS("\"sstable_count\": 2");
    TEXT_HAS("Keyspace: lab");
    TEXT_HAS("\t\tTable: readings");
    TEXT_HAS("\t\tSSTable count: 2");
    TEXT_HAS("\t\tLocal write count: 20");
    OK(admin("compact", "lab", NULL));
    TEXT_HAS("compacted 1 table: 2 SSTables before, 1 now");
    OK(admin("tablestats", NULL, NULL));
    JSON_HAS("\"total_number_of_tables\": 1");
    TEXT_HAS("SSTable count: 1");
    ck_assert_int_eq(fixture_count(fixture.session), 10);
}

TEST(info_and_version)
{
    char id[37];
    OK(admin("info", NULL, NULL));
    base_uuid_print(fixture.node->identity.host_id, id);
    JSON_HAS(id);
    JSON_HAS("\"memtable_heap_space\": \"64MiB\"");
    TEXT_HAS(id);
    TEXT_HAS("Block Cache");
    OK(admin("version", NULL, NULL));
    TEXT_HAS("ReleaseVersion: ");
}

static void silent(struct base_log *log, enum base_log_level level, const char *line)
{
    (void)log, (void)level, (void)line;
}

TEST(logging_levels)
{
    struct base_log log;
    FAILS(BASE_E_INVALID, admin("getlogginglevels", NULL, NULL));
    SAYS("this node has no log");
    base_log_init(&log, BASE_LOG_INFO, silent);
    fixture.node->log = &log;
    OK(admin("setlogginglevel", "lsm.compaction", "trace"));
    ck_assert_uint_eq(text.len, 0);
    OK(admin("getlogginglevels", NULL, NULL));
    JSON_HAS("{\"ROOT\": \"INFO\", \"lsm.compaction\": \"TRACE\"}");
    TEXT_HAS("\nlsm.compaction                                         TRACE\n");
    OK(admin("setlogginglevel", NULL, NULL));
    JSON_HAS("{\"ROOT\": \"INFO\"}");
    FAILS(BASE_E_NOTFOUND, admin("setlogginglevel", "lsm.x", "INFO"));
    fixture.node->log = NULL;
}

TEST(mistakes_are_explained)
{
    FAILS(BASE_E_NOTFOUND, admin("flash", NULL, NULL));
    SAYS("flush");
    FAILS(BASE_E_NOTFOUND, admin("flush", "lob", NULL));
    SAYS("keyspace lob does not exist");
    FAILS(BASE_E_NOTFOUND, admin("compact", "lab", "reading"));
    SAYS("table lab.reading does not exist");
    FAILS(BASE_E_NOTFOUND, admin("tablestats", "lab.x", NULL));
    FAILS(BASE_E_SYNTAX, admin("info", "x", NULL));
    ck_assert_int_ne(admin_render("info", BASE_SLICE_LIT("{\"id\":"), false, &text, &fixture.err),
                     0);
    ck_assert_int_ne(admin_render("tablestats", BASE_SLICE_LIT("[1]"), false, &text, &fixture.err),
                     0);
    ck_assert_int_ne(admin_render("info", BASE_SLICE_LIT("{}"), false, &text, &fixture.err), 0);
}

static int count_metric(void *ctx, const char *name, const char *labels, double value)
{
    int *seen = ctx;
    ck_assert_int_eq(strncmp(name, "ringlet_", 8), 0);
    if (strcmp(name, "ringlet_table_writes_total") == 0) {
        ck_assert_str_eq(labels, "keyspace=\"lab\",table=\"readings\"");
        ck_assert(value == 1);
        *seen += 1000;
    }
    return ++*seen % 1000 > 500;
}

TEST(metrics)
{
    int seen = 0;
    OK(fixture_write(fixture.session, "s1", 1, 1));
    OK(admin_metrics(fixture.node, count_metric, &seen));
    ck_assert_int_gt(seen, 1020);
}
