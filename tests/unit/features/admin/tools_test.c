/* Tests the tools that dump, verify and inspect files. Without these tests, a dump could omit rows,
 * and corruption could be shown as data or hide the intact data after it. */
#include <math.h>
#include <stdio.h>
#include <unistd.h>

#include "features/admin/admin.h"
#include "features/admin/offline/offline.h"
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "node/client.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/unit/node/node_fixture.h"

static struct base_buf text;

static void setup(void)
{
    fixture_setup();
    base_buf_init(&text, 1 << 24);
}

static void teardown(void)
{
    base_buf_fini(&text);
    fixture_teardown();
}

static void flush(void)
{
    struct base_buf json;
    base_buf_init(&json, 1 << 20);
    OK(admin_run(fixture.node, NULL, "flush", NULL, 0, &json, &fixture.err));
    base_buf_fini(&json);
}

#define TEXT_HAS(part)                                                                             \
    ck_assert_msg(strstr((char *)text.data, part), "%s not found in %s", part, (char *)text.data)

static int print(void *ctx, struct base_slice line)
{
    (void)ctx;
    return base_buf_put_slice(&text, line);
}

static int tool(const char *command, const char *path, bool as_json)
{
    base_buf_reset(&text);
    int rc = admin_sstable_command(command, path, as_json, print, NULL, &fixture.err);
    OK(base_buf_put_u8(&text, 0));
    text.len--;
    return rc;
}

static int count_lines(const char *with)
{
    int n = 0;
    for (char *at = (char *)text.data; (at = strstr(at, with)); at++)
        n++;
    return n;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(sstables_offline)
{
    for (int i = 0; i < 10; i++)
        OK(fixture_write(fixture.session, "s1", i, i + 40));
    OK(fixture_write(fixture.session, "s2", 7, -1));
    flush();
    /* The tools work both while the node runs and after it has stopped. */
    OK(tool("dump", fixture.dir, true));
    ck_assert_int_eq(count_lines("\"type\": \"row\""), 11);
    TEXT_HAS("\"key\": [\"s1\"]");
    fixture_close();
    OK(tool("dump", fixture.dir, true));
    ck_assert_int_eq(count_lines("\"type\": \"row\""), 11);
    TEXT_HAS("\"key\": [\"s1\"]");
    TEXT_HAS("\"clustering\": [9]");
    TEXT_HAS("\"name\": \"celsius\", \"value\": 49");
    TEXT_HAS("\"deletion_info\": {\"marked_deleted\": \"2");
    OK(tool("metadata", fixture.dir, false));
    TEXT_HAS("Table: lab.readings");
    TEXT_HAS("Rows: 11");
    OK(tool("metadata", fixture.dir, true));
    TEXT_HAS("\"rows\": 11");
    OK(tool("verify", fixture.dir, false));
    TEXT_HAS(": ok, 2 partitions, 11 rows");
    FAILS(BASE_E_NOTFOUND, tool("verify", "/nonexistent", false));
    FAILS(BASE_E_NOTFOUND, tool("verify", "/tmp", false));
    SAYS("/tmp contains no SSTables");
    FAILS(BASE_E_NOTFOUND, tool("mend", fixture.dir, false));
    fixture_open();
}

TEST(a_dump_shows_every_tombstone)
{
    for (int i = 0; i < 10; i++)
        OK(fixture_write(fixture.session, "s1", i, i + 40));
    fixture_delete_range(fixture.session, "s1", 3, 5);
    fixture_delete_partition(fixture.session, "s2");
    ck_assert_int_eq(fixture_count(fixture.session), 7);
    flush();
    fixture_close();
    OK(tool("dump", fixture.dir, false));
    ck_assert_int_eq(count_lines("\"type\": \"range_tombstone_bound\""), 2);
    TEXT_HAS("\"clustering\": [3], \"position\": \"before\", \"deletion_after\": "
             "{\"marked_deleted\": \"2");
    TEXT_HAS("\"clustering\": [5], \"position\": \"after\", \"deletion_before\": "
             "{\"marked_deleted\": \"2");
    ck_assert_int_eq(count_lines("\"type\": \"partition\""), 1);
    TEXT_HAS("\"key\": [\"s2\"]");
    ck_assert_int_eq(count_lines("\"type\": \"row\""), 7);
    fixture_open();
}

TEST(verify_reports_corruption)
{
    for (int i = 0; i < 10; i++)
        OK(fixture_write(fixture.session, "s1", i, i + 40));
    flush();
    fixture_close();
    char command[512];
    snprintf(command, sizeof command,
             "for f in %s/store/sst/*.sst; do printf '\\377\\377\\377\\377' | dd of=$f bs=1 "
             "seek=100 conv=notrunc status=none; done",
             fixture.dir);
    ck_assert_int_eq(system(command), 0);
    FAILS(BASE_E_CORRUPT, tool("verify", fixture.dir, true));
    SAYS("1 of 1 SSTables are corrupt");
    TEXT_HAS("\"ok\": false");
    snprintf(command, sizeof command, "rm %s/store/sst/*", fixture.dir);
    ck_assert_int_eq(system(command), 0);
    snprintf(command, sizeof command, "rm -r %s/store %s/catalog", fixture.dir, fixture.dir);
    ck_assert_int_eq(system(command), 0);
    fixture_open();
}

/* ringlet inspect. */

/* Returns the first path that matches the shell pattern, which is relative to the data
 * directory. */
static char *file_like(const char *pattern)
{
    static char path[4096];
    char command[512];
    snprintf(command, sizeof command, "ls %s/%s | head -1", fixture.dir, pattern);
    FILE *names = popen(command, "r");
    ck_assert_ptr_nonnull(names);
    ck_assert_ptr_nonnull(fgets(path, sizeof path, names));
    pclose(names);
    path[strcspn(path, "\n")] = 0;
    return path;
}

static int inspect(const char *path, bool as_json)
{
    base_buf_reset(&text);
    int rc = admin_inspect(path, as_json, print, NULL, &fixture.err);
    OK(base_buf_put_u8(&text, 0));
    text.len--;
    return rc;
}

TEST(every_file_beside_a_running_node)
{
    OK(fixture_write(fixture.session, "it's", 3, 40));
    fixture_delete_range(fixture.session, "s1", 3, 5);
    OK(inspect(file_like("store/commitlog/*"), false));
    TEXT_HAS("kind=commitlog");
    TEXT_HAS("commitlog version=1 segment=1 ");
    TEXT_HAS("row table=lab.readings partition(key=['it''s'] token=");
    TEXT_HAS("clustering=[3] liveness_info(tstamp=2");
    TEXT_HAS("cells=[celsius=40]");
    TEXT_HAS("range_tombstone_bound table=lab.readings");
    TEXT_HAS("unused offset=");
    fixture_cql("CREATE INDEX ON lab.readings (celsius)");
    flush();
    OK(inspect(file_like("store/sst/*.sst"), false));
    TEXT_HAS("sstable table=lab.readings ");
    TEXT_HAS("section name=filter ");
    TEXT_HAS("block offset=0 ");
    TEXT_HAS("row partition(key=['it''s'] token=");
    OK(inspect(file_like("store/sst/*.sst"), true));
    TEXT_HAS("{\"type\": \"row\", \"partition\": {\"key\": [\"it's\"], \"token\": ");
    OK(inspect(file_like("store/MANIFEST*"), false));
    TEXT_HAS("add sstable=1 size=");
    OK(inspect(file_like("store/PROGRESS"), false));
    TEXT_HAS("kind=progress");
    OK(inspect(file_like("catalog/timestamp"), false));
    TEXT_HAS("kind=timestamp_limit");
    OK(inspect(file_like("catalog/data.mdb"), false));
    TEXT_HAS("identity host_id=");
    TEXT_HAS("change=create_table keyspace=lab name=readings cql=CREATE TABLE lab.readings (");
    TEXT_HAS("schema cql=CREATE INDEX readings_celsius_idx ON lab.readings (celsius);");
    OK(inspect(fixture.dir, false));
    TEXT_HAS("/LOCK kind=owner size=");
    TEXT_HAS("/store/CURRENT kind=current_manifest size=37");
    ck_assert_ptr_null(strstr((char *)text.data, "kind=unknown"));
    FAILS(BASE_E_NOTFOUND, inspect("/nonexistent", false));
}

/* Builds a hint in the format that replication/write/hints.c stores (docs/formats/messages.md). */
TEST(a_hint_is_shown_with_its_mutations)
{
    struct base_uuid host = {{7}};
    struct base_buf pkey, row, mutation, hint;
    struct model_row_builder builder;
    struct base_buf *all[] = {&pkey, &row, &mutation, &hint};
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_init(all[i], 1 << 16);
    OK(model_pkey_put(BASE_SLICE_LIT("s1"), &pkey));
    OK(model_row_begin(&builder, &row, 1000));
    OK(model_row_put_liveness(&builder, 0, 0));
    model_row_end(&builder);
    uint8_t ckey[] = {MODEL_KEY_NEXT, 0x80, 0, 0, 3, MODEL_KEY_AT};
    OK(base_buf_put_le64(&mutation, 5000000));
    OK(base_buf_put_varint(&mutation, 1));
    OK(model_mutation_put_row(&mutation, fixture.table->id, base_buf_view(&pkey),
                              base_slice(ckey, sizeof ckey), base_buf_view(&row)));
    base_buf_reset(&pkey);
    base_buf_reset(&row);
    OK(model_pkey_put(base_slice(host.bytes, sizeof host.bytes), &pkey));
    OK(model_row_begin(&builder, &row, 5000000));
    OK(model_row_put_value(&builder, 1, base_buf_view(&mutation)));
    model_row_end(&builder);
    uint8_t at[] = {MODEL_KEY_NEXT, 0x80, 0, 0, 0, 0, 0x4c, 0x4b, 0x40, MODEL_KEY_AT};
    OK(model_mutation_put_row(&hint, repl_hints_table_id, base_buf_view(&pkey),
                              base_slice(at, sizeof at), base_buf_view(&row)));
    OK(lsm_write(fixture.node->store, base_buf_view(&hint), 1, LSM_DURABLE_LOG, 0, &fixture.err));
    OK(inspect(file_like("store/commitlog/*"), false));
    TEXT_HAS("hint for=07000000-0000-0000-0000-000000000000 created=1970-01-01T00:00:05.000000Z "
             "mutations=1\n"
             "row table=lab.readings partition(key=['s1'] token=");
    OK(lsm_flush(fixture.node->store, NULL, NULL, &fixture.err));
    OK(inspect(file_like("store/sst/*.sst"), false));
    TEXT_HAS("\nhint for=07000000");
    for (size_t i = 0; i < BASE_COUNT(all); i++)
        base_buf_fini(all[i]);
}

TEST(an_index_is_shown_by_its_values)
{
    fixture_cql("CREATE INDEX ON lab.readings (celsius)");
    OK(fixture_write(fixture.session, "s1", 3, 40));
    flush();
    OK(inspect(file_like("store/sst/*.idx"), false));
    TEXT_HAS("index table=lab.readings ");
    TEXT_HAS("entry term=40 key=['s1'] token=");
}

/* Corrupts the byte at offset `at`, inspects the file and restores the byte. Returns the result of
 * the inspection. */
static int inspect_flipped(const char *path, long at)
{
    FILE *file = fopen(path, "r+b");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fseek(file, at, SEEK_SET), 0);
    int was = fgetc(file);
    fseek(file, at, SEEK_SET);
    fputc(was ^ 0x41, file);
    fflush(file);
    int rc = inspect(path, false);
    fseek(file, at, SEEK_SET);
    fputc(was, file);
    fclose(file);
    return rc;
}

/* A checksum covers every byte of an SSTable. In a commit log, intact records that follow a corrupt
 * one are still shown. */
TEST(corruption_does_not_hide_intact_data)
{
    for (int i = 0; i < 3; i++)
        OK(fixture_write(fixture.session, "s1", i, i + 40));
    flush();
    fixture_close();
    const char *path = file_like("store/sst/*.sst");
    OK(inspect(path, false));
    long size = 0;
    ck_assert_int_eq(sscanf(strstr((char *)text.data, "size="), "size=%ld", &size), 1);
    for (long at = 0; at < size; at++) {
        FAILS(BASE_E_CORRUPT, inspect_flipped(path, at));
        TEXT_HAS("DAMAGED");
    }
    FAILS(BASE_E_CORRUPT, inspect_flipped(path, 20));
    TEXT_HAS("data block at offset 0: checksum mismatch");
    TEXT_HAS("sstable table=lab.readings ");
    path = file_like("store/commitlog/*");
    OK(inspect(path, false));
    ck_assert_int_eq(count_lines("\nrow "), 3);
    const char *second = strstr(strstr((char *)text.data, "group offset=") + 5, "group offset=");
    FAILS(BASE_E_CORRUPT, inspect_flipped(path, atol(second + 13) + 40));
    ck_assert_int_eq(count_lines("\nrow "), 2);
    TEXT_HAS("synced bytes contain no valid record");
    /* the salt, without which no record can be verified */
    FAILS(BASE_E_CORRUPT, inspect_flipped(path, 30));
    TEXT_HAS("what=corrupt header");
    path = file_like("store/MANIFEST*");
    FAILS(BASE_E_CORRUPT, inspect_flipped(path, 97));
    fixture_open();
}
