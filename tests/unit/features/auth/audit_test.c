/* The audit log on a simulated disk and clock. Without these tests the log could leak a password,
 * let a statement escape its filters, exceed its size, or lose records without saying so. */
#include "features/auth/audit/audit.h"

#include <unistd.h>

#include "base/json.h"
#include "features/auth/audit/files.h"
#include "node/config/settings.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_clock.h"
#include "tests/lib/sim_fs.h"

#define SECRET "hunter2"
#define DIR "audit"

static struct sim_fs *fs;
static struct sim_clock sim_clock;
static struct node_settings settings;
static struct auth_audit *audit;
static struct base_err err;
static const struct auth_audit_client ann = {.via = "native", .address = "10.0.0.9", .role = "ann"};

/* The files as read_log() last saw them. */
static struct base_buf contents;
static size_t file_count;

static void setup(void)
{
    fs = sim_fs_new(1);
    sim_clock_init(&sim_clock, 0);
    nodei_settings_init(&settings);
    ck_assert_int_eq(nodei_settings_divide_memory(&settings, true, 64ull << 30, NULL), BASE_OK);
    base_buf_init(&contents, SIZE_MAX);
}

static void teardown(void)
{
    ck_assert_uint_eq(sim_fs_open_files(fs), 0);
    base_buf_fini(&contents);
    sim_fs_free(fs);
}

static void set_option(const char *name, const char *value)
{
    char full_name[64];
    snprintf(full_name, sizeof full_name, NODE_AUDIT_OPTION_PREFIX "%s", name);
    ck_ok(node_settings_set(&settings, full_name, value, &err), err);
}

static void start(void)
{
    audit = authi_audit_new(&(struct authi_audit_config){.fs = sim_fs_port(fs),
                                                         .clock = &sim_clock.base,
                                                         .random = node_real_random(),
                                                         .dir = DIR,
                                                         .node = "10.0.0.1:7000",
                                                         .options = &settings.audit});
    ck_ok(auth_audit_enable(audit, &settings.audit, &err), err);
}

static void note_path(void *ctx, const char *path, uint64_t size)
{
    (void)size;
    ck_assert_int_eq(base_buf_put(ctx, path, strlen(path) + 1), BASE_OK);
}

static void check_is_json(struct base_slice line)
{
    struct base_json_reader reader;
    struct base_json_token token;
    base_json_begin(&reader, line);
    do
        ck_ok(base_json_next(&reader, &token, &err), err);
    while (token.kind != BASE_JSON_END);
}

/* Concatenates the files as `cat` would, and checks that every line is JSON. */
static void read_log(void)
{
    struct base_buf paths;
    base_buf_init(&paths, SIZE_MAX);
    base_buf_reset(&contents);
    sim_fs_walk(fs, note_path, &paths);
    file_count = 0;
    for (size_t at = 0; at < paths.len; at += strlen((char *)paths.data + at) + 1, file_count++)
        ck_assert_int_eq(base_buf_put_slice(&contents, sim_fs_bytes(fs, (char *)paths.data + at)),
                         0);
    base_buf_fini(&paths);
    ck_assert_int_eq(base_buf_put_u8(&contents, 0), BASE_OK);
    for (const char *line = (char *)contents.data, *end; *line; line = end + 1) {
        ck_assert_ptr_nonnull(end = strchr(line, '\n'));
        ck_assert_uint_lt((size_t)(end - line), AUTHI_AUDIT_LINE_MAX);
        check_is_json(base_slice(line, (size_t)(end - line)));
    }
}

static void stop(void)
{
    authi_audit_free(audit);
    read_log();
}

static size_t count(const char *text)
{
    size_t n = 0;
    for (const char *at = (char *)contents.data; (at = strstr(at, text)); at++)
        n++;
    return n;
}

static struct auth_audit_stats get_stats(void)
{
    struct auth_audit_stats stats;
    auth_audit_get_stats(audit, &stats);
    return stats;
}

#define WAIT_UNTIL(condition)                                                                      \
    while (!(condition))                                                                           \
    usleep(1000)

static void record_bytes(struct base_slice text, int rc, const char *message)
{
    struct base_err failure = {0};
    if (rc != BASE_OK)
        base_err_set(&failure, rc, "%s", message);
    const struct auth_audit_request request = {
        .client = ann, .statement = {.text = text, .keyspace = BASE_SLICE_LIT("current")}};
    auth_audit_record_request(audit, &request, rc, &failure);
}

static void record(const char *text)
{
    record_bytes(base_slice_str(text), BASE_OK, NULL);
}

static void record_numbered(unsigned first, unsigned end)
{
    char text[64];
    for (unsigned i = first; i < end; i++) {
        snprintf(text, sizeof text, "DELETE FROM t WHERE k = %u;", i);
        record(text);
    }
}

/* Checks that the log has exactly these records of record_numbered(), in order. */
static void expect_numbered(unsigned first, unsigned end)
{
    for (const char *at = (char *)contents.data; (at = strstr(at, "k = ")); at++)
        ck_assert_uint_eq(strtoul(at + 4, NULL, 10), first++);
    ck_assert_uint_eq(first, end);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(a_record_has_its_fields)
{
    start();
    record("SELECT * FROM t");
    record_bytes(BASE_SLICE_LIT("DROP KEYSPACE shop"), BASE_E_UNAUTHORIZED, "no DROP permission");
    record_bytes(BASE_SLICE_LIT("DELETE FROM t WHERE k = 1"), BASE_E_TIMEOUT, "too slow");
    auth_audit_disable(audit);
    record("TRUNCATE t");
    stop();
    ck_assert_uint_eq(
        count("{\"time\": \"2026-01-01T00:00:00.000000Z\", \"node\": \"10.0.0.1:7000\", \"via\": "
              "\"native\", \"address\": \"10.0.0.9\", \"role\": \"ann\", \"category\": \"QUERY\", "
              "\"type\": \"SELECT\", \"keyspace\": \"current\", \"table\": \"t\", \"statement\": "
              "\"SELECT * FROM t\", \"outcome\": \"ok\"}\n"),
        1);
    ck_assert_uint_eq(count("\"AUTH\", \"type\": \"UNAUTHORIZED_ATTEMPT\", \"attempted\": "
                            "\"DROP_KEYSPACE\", \"keyspace\": \"shop\""),
                      1);
    ck_assert_uint_eq(count("no DROP permission"), 1);
    ck_assert_uint_eq(count("\"DML\", \"type\": \"DELETE\""), 1); /* it may have taken effect */
    ck_assert_uint_eq(count("\"unknown\""), 1);
    ck_assert_uint_eq(count("TRUNCATE"), 0);
    ck_assert_uint_eq(count("AUDIT_DISABLED"), 1);
}

TEST_LOOP(filters_select_records, 0, 9)
{
    static const struct {
        const char *options[2][2];
        size_t selects, updates, deletes, headings, logins, scripts;
    } cases[] = {
        {{{"block", "true"}}, 2, 1, 2, 2, 1, 1},
        {{{"included_keyspaces", "x, b "}}, 1, 0, 2, 2, 0, 1},
        {{{"excluded_keyspaces", "a,b"}}, 0, 0, 0, 0, 1, 1},
        {{{"included_keyspaces", "a,b"}, {"excluded_keyspaces", "b"}}, 1, 1, 0, 1, 0, 1},
        {{{"included_categories", "QUERY"}}, 2, 0, 0, 1, 0, 1},
        {{{"included_categories", "AUTH,DML"}, {"excluded_categories", "DML"}}, 0, 0, 0, 0, 1, 0},
        {{{"included_users", "an"}}, 0, 0, 0, 0, 0, 0},
        {{{"included_users", "bob,ann"}}, 2, 1, 2, 2, 1, 1},
        {{{"excluded_users", "ann"}}, 0, 0, 0, 0, 0, 0},
    };
    for (size_t i = 0; i < 2 && cases[_i].options[i][0]; i++)
        set_option(cases[_i].options[i][0], cases[_i].options[i][1]);
    start();
    record("SELECT * FROM a.t");
    record("BEGIN BATCH INSERT INTO a.t (k) VALUES (1) DELETE FROM b.t WHERE k = 1; APPLY BATCH");
    record("BEGIN TRANSACTION LET r = (SELECT * FROM b.t WHERE k = 1); SELECT r.k; "
           "DELETE FROM b.t WHERE k = 1; COMMIT TRANSACTION");
    authi_audit_record_login(audit, &ann, true, NULL);
    struct auth_audit_command command = {ann, AUTH_AUDIT_SQL, BASE_SLICE_LIT("VALUES (1)")};
    auth_audit_record_command_start(audit, &command);
    command =
        (struct auth_audit_command){ann, AUTH_AUDIT_NODETOOL, BASE_SLICE_LIT("disableauditlog")};
    auth_audit_record_command_start(audit, &command);
    stop();
    ck_assert_uint_eq(count("\"SELECT\""), cases[_i].selects);
    ck_assert_uint_eq(count("\"UPDATE\""), cases[_i].updates);
    ck_assert_uint_eq(count("\"INSERT INTO a.t (k) VALUES (1) \""), cases[_i].updates);
    ck_assert_uint_eq(count("\"DELETE FROM b.t WHERE k = 1;\""), cases[_i].deletes);
    ck_assert_uint_eq(count("\"BATCH\"") + count("\"TRANSACTION\""), cases[_i].headings);
    ck_assert_uint_eq(count("LOGIN_SUCCESS"), cases[_i].logins);
    ck_assert_uint_eq(count("\"SQL\""), cases[_i].scripts);
    ck_assert_uint_eq(count("\"NODETOOL\""), 1);
}

TEST(default_filters_keep_denials_and_grants_on_system_keyspaces)
{
    static const char *const texts[] = {"SELECT * FROM system.prepared_statements",
                                        "DROP TABLE system_schema.tables",
                                        "SELECT * FROM system_virtual_schema.tables"};
    start();
    for (size_t i = 0; i < BASE_COUNT(texts); i++) {
        record(texts[i]);
        record_bytes(base_slice_str(texts[i]), BASE_E_UNAUTHORIZED, "no permission");
    }
    record("GRANT SELECT ON KEYSPACE system TO r");
    stop();
    ck_assert_uint_eq(count("UNAUTHORIZED_ATTEMPT"), BASE_COUNT(texts));
    ck_assert_uint_eq(count("\"GRANT\", \"keyspace\": \"system\""), 1);
    ck_assert_uint_eq(count("\"statement\""), BASE_COUNT(texts) + 1);
}

TEST(grants_are_filtered_by_their_resource)
{
    set_option("included_keyspaces", "a,current");
    start();
    record("GRANT SELECT ON KEYSPACE a TO r");
    record("GRANT SELECT ON ALL TABLES IN KEYSPACE a TO r");
    record("REVOKE SELECT ON a.t FROM r");
    record("REVOKE SELECT ON t FROM r");
    record("GRANT SELECT ON ALL KEYSPACES TO r");
    record("GRANT SELECT ON b.t TO left_out");
    record("GRANT SELECT ON KEYSPACE system TO left_out");
    record("GRANT ALTER ON ROLE a TO left_out");
    record("GRANT a TO left_out");
    stop();
    ck_assert_uint_eq(count("\"GRANT\", \"keyspace\": \"a\", \"statement\""), 2);
    ck_assert_uint_eq(count("\"REVOKE\", \"keyspace\": \"a\", \"table\": \"t\""), 1);
    ck_assert_uint_eq(count("\"REVOKE\", \"keyspace\": \"current\", \"table\": \"t\""), 1);
    ck_assert_uint_eq(count("\"GRANT\", \"statement\": \"GRANT SELECT ON ALL KEYSPACES"), 1);
    ck_assert_uint_eq(count("left_out"), 0);
}

TEST(no_password_is_recorded)
{
    static const char *const texts[] = {
        "CREATE ROLE r WITH PASSWORD = '" SECRET "'",
        "ALTER ROLE r WITH PASWORD " SECRET,
        "CRATE ROLE r WITH PASWORD = '" SECRET "'",
        "INSERT INTO users (name, password) VALUES ('r', '" SECRET "')",
        "INSERT INTO users (name, pw) VALUES ('r', ?)", /* only the error has the value */
        "BEGIN BATCH DELETE FROM t WHERE k = 1; UPDATE u SET password = '" SECRET
        "' WHERE k = 1; APPLY BATCH",
    };
    start();
    for (size_t i = 0; i < BASE_COUNT(texts); i++) {
        record(texts[i]);
        record_bytes(base_slice_str(texts[i]), BASE_E_INVALID, "invalid value " SECRET);
    }
    authi_audit_record_login(audit, &(struct auth_audit_client){"http", "::1", .role = SECRET},
                             false, "the role does not exist");
    stop();
    ck_assert_uint_eq(count(SECRET), 0);
    ck_assert_uint_eq(count("\"CREATE ROLE r WITH PASSWORD \", \"redacted\": true"), 2);
    ck_assert_uint_eq(count("LOGIN_ERROR"), 1);
}

TEST(any_bytes_make_a_bounded_line)
{
    static uint8_t bytes[1 << 18];
    start();
    for (int byte = 0; byte < 256; byte += byte < 0x24 ? 1 : 0x1c) {
        memset(bytes, byte, sizeof bytes);
        const struct auth_audit_command command = {ann, AUTH_AUDIT_SQL,
                                                   base_slice(bytes, sizeof bytes)};
        auth_audit_record_command_start(audit, &command);
    }
    stop();
    ck_assert_uint_eq(count("\"truncated\": true"), count("\"SQL\""));
    ck_assert_uint_eq(count("\"SQL\""), 44);
}

TEST(files_roll_with_the_cycle)
{
    set_option("roll_cycle", "MINUTELY");
    start();
    for (unsigned i = 0; i < 4; i++) {
        record_numbered(i, i + 1);
        WAIT_UNTIL(get_stats().queued_bytes == 0);
        sim_clock_advance(&sim_clock, i < 3 ? UINT64_C(30000000000) : 0);
    }
    stop();
    ck_assert_uint_eq(file_count, 2);
    ck_assert_ptr_nonnull(
        sim_fs_bytes(fs, DIR "/audit-00000000-0000000002-20260101T000100Z.jsonl").data);
    expect_numbered(0, 4);
}

TEST(the_oldest_files_make_room)
{
    static const char other[] = DIR "/audit-ffffffff-0000000001-20250101T000000Z.jsonl";
    struct base_file *file;
    set_option("max_log_size", "1MiB");
    start();
    ck_ok(base_fs_open(sim_fs_port(fs), other, BASE_OPEN_WRITE | BASE_OPEN_CREATE, &file, &err),
          err);
    ck_ok(base_file_write(file, 0, "{}\n", 3, &err), err);
    base_file_close(file);
    record_numbered(0, 10000);
    stop();
    ck_assert_uint_le(contents.len, 1 << 20);
    ck_assert_uint_gt(contents.len, 3 << 18);
    expect_numbered(10000 - (unsigned)count("k = "), 10000);
    ck_assert_uint_eq(sim_fs_bytes(fs, other).len, 3);
}

TEST(a_torn_line_is_removed)
{
    static const char torn[5000] = "{\"time\": ";
    static const char first[] = DIR "/audit-00000000-0000000001-20260101T000000Z.jsonl";
    struct base_file *file;
    start();
    record_numbered(0, 2);
    stop();
    ck_ok(base_fs_open(sim_fs_port(fs), first, BASE_OPEN_WRITE, &file, &err), err);
    ck_ok(base_file_write(file, sim_fs_bytes(fs, first).len, torn, sizeof torn, &err), err);
    base_file_close(file);
    start();
    record_numbered(2, 4);
    stop();
    expect_numbered(0, 4);
}

/* Fails each operation of an append in turn, in a sequence that rolls the file. */
TEST(a_failed_append_is_repeated_exactly)
{
    const struct base_slice lines = BASE_SLICE_LIT("\"k = 0\"\n\"k = 1\"\n\"k = 2\"\n\"k = 3\"\n");
    struct authi_audit_files files;
    for (uint64_t k = 0, hits = 1; hits; k++) {
        teardown();
        setup();
        authi_audit_files_init(&files, sim_fs_port(fs), DIR, (struct base_uuid){0});
        sim_fs_fail(fs, SIM_FS_ANY, k, 1, k % 2 ? BASE_E_IO : BASE_E_NOSPACE);
        struct authi_audit_rotation rotation = {.cycle_s = 60, .size_max = 1 << 20};
        for (size_t at = 0, len; at < lines.len; at += len, rotation.now_s += 60)
            (void)!authi_audit_files_append(&files, &rotation, base_slice(lines.data + at, 16),
                                            &len, NULL);
        hits = sim_fs_clear_faults(fs);
        ck_ok(authi_audit_files_sync(&files, &err), err);
        read_log();
        expect_numbered(0, 4);
    }
}

static void fill_disk(void)
{
    WAIT_UNTIL(get_stats().queued_bytes == 0);
    sim_fs_fail(fs, SIM_FS_WRITE, 0, UINT32_MAX, BASE_E_NOSPACE);
}

TEST(a_blocking_log_refuses_requests_and_loses_nothing)
{
    set_option("max_queue_weight", "4KiB");
    start();
    fill_disk();
    ck_ok(auth_audit_admit(audit, &err), err);
    record_numbered(0, 1);
    WAIT_UNTIL(get_stats().trouble[0]);
    ck_fails(auth_audit_admit(audit, &err), BASE_E_OVERLOADED, err);
    record_numbered(1, 100); /* these requests were already running */
    auth_audit_record_rejection(audit, &ann, BASE_E_INVALID, "malformed");
    sim_fs_clear_faults(fs);
    WAIT_UNTIL(!get_stats().trouble[0]);
    ck_ok(auth_audit_admit(audit, &err), err);
    stop();
    expect_numbered(0, 100);
    ck_assert_uint_eq(count("\"dropped\": 1, \"refused\": 1}"), 1);
}

TEST(a_nonblocking_log_counts_what_it_drops)
{
    char gap[64];
    set_option("max_queue_weight", "4KiB");
    set_option("block", "false");
    start();
    fill_disk();
    record_numbered(0, 100);
    ck_ok(auth_audit_admit(audit, &err), err);
    const struct auth_audit_stats stats = get_stats();
    ck_assert_ptr_nonnull(strstr(stats.trouble, "dropped"));
    ck_assert_uint_lt(stats.queued_bytes, 5000);
    sim_fs_clear_faults(fs);
    stop();
    expect_numbered(0, 100 - (unsigned)stats.dropped);
    snprintf(gap, sizeof gap, "\"dropped\": %u, \"refused\": 0}", (unsigned)stats.dropped);
    ck_assert_uint_eq(count(gap), 1);
}

TEST(a_failed_sync_is_recorded)
{
    start();
    WAIT_UNTIL(get_stats().queued_bytes == 0);
    sim_fs_fail(fs, SIM_FS_SYNC_DIR, 0, 1, BASE_E_IO);
    record_numbered(0, 1);
    WAIT_UNTIL(get_stats().queued_bytes == 0);
    sim_clock_advance(&sim_clock, UINT64_C(3600000000000));
    record_numbered(1, 2);
    stop();
    ck_assert_uint_eq(count("\"sync_failed\": true"), 1);
}

TEST(a_failing_disk_does_not_prevent_the_stop)
{
    start();
    fill_disk();
    record_numbered(0, 10);
    stop();
    expect_numbered(0, 0);
}
