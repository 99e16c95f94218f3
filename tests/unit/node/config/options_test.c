/* Tests option parsing. Without these tests, a misspelled option could be silently accepted, or a
 * value such as 64MB could mean something that its author did not intend. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/consistency.h"
#include "lsm/lsm.h"
#include "net/net.h"
#include "node/core/core.h"
#include "node/os/os.h"
#include "tests/lib/ck.h"

static struct node_settings settings;
static struct base_err err;

static void setup(void)
{
    nodei_settings_init(&settings);
}

static void refused(const char *name, const char *value, const char *text)
{
    struct node_settings before = settings;
    ck_assert_int_eq(node_settings_set(&settings, name, value, &err), BASE_E_CONFIG);
    ck_assert_msg(strstr(err.text, text) != NULL, "\"%s\" does not say \"%s\"", err.text, text);
    ck_assert_mem_eq(&before, &settings, sizeof before);
}

TEST_GROUP(.setup = setup);

TEST(defaults)
{
    ck_assert_int_eq(nodei_settings_divide_memory(&settings, false, 8ull << 30, &err), BASE_OK);
    ck_assert_str_eq(settings.cluster_name, "Test Cluster");
    ck_assert_uint_eq(settings.memtable_space, 64u << 20);
    ck_assert_uint_eq(settings.memory_limit, 2u << 30);
    ck_assert_uint_eq(settings.file_cache_size, 512u << 20);
    ck_assert_uint_eq(settings.commitlog_sync, LSM_SYNC_PERIODIC);
    ck_assert_uint_eq(settings.commitlog_sync_period_ns, 10000000);
    ck_assert_uint_eq(settings.transaction_size_max, 64u << 20);
    ck_assert_uint_eq(settings.compaction_throughput, 64u << 20);
    ck_assert_uint_eq(settings.num_tokens, 16);
    ck_assert_uint_eq(settings.storage_port, 7000);
}

TEST(values_have_units)
{
    ck_assert_int_eq(node_settings_set(&settings, "memtable_space", "3GiB", &err), 0);
    ck_assert_uint_eq(settings.memtable_space, 3ull << 30);
    ck_assert_int_eq(node_settings_set(&settings, "memtable_heap_space", "2048 KiB", &err), 0);
    ck_assert_uint_eq(settings.memtable_space, 2u << 20);
    ck_assert_int_eq(node_settings_set(&settings, "commitlog_sync_period", "2s", &err), 0);
    ck_assert_uint_eq(settings.commitlog_sync_period_ns, 2000000000);
    ck_assert_int_eq(node_settings_set(&settings, "commitlog_sync", "Batch", &err), 0);
    ck_assert_uint_eq(settings.commitlog_sync, LSM_SYNC_BATCH);
    ck_assert_int_eq(node_settings_set(&settings, "compaction_throughput", "0MiB/s", &err), 0);
    ck_assert_uint_eq(settings.compaction_throughput, 0);
    ck_assert_int_eq(node_settings_set(&settings, "compaction_throughput", "1KiB/s", &err), 0);
    ck_assert_int_eq(node_settings_set(&settings, "compaction_throughput", "0", &err), 0);
    ck_assert_uint_eq(settings.compaction_throughput, 0);
    ck_assert_int_eq(node_settings_set(&settings, "cluster_name", "it's ours", &err), 0);
    ck_assert_str_eq(settings.cluster_name, "it's ours");
}

TEST(invalid_values_are_refused)
{
    refused("memtable_space", "64MB", "like 64MiB");
    refused("memtable_space", "64", "like 64MiB");
    refused("memtable_space", "", "like 64MiB");
    refused("memtable_space", "-1MiB", "like 64MiB");
    refused("memtable_space", "1.5GiB", "like 64MiB");
    refused("memtable_space", "99999999999999999999TiB", "like 64MiB");
    refused("memtable_space", "20000000TiB", "like 64MiB");
    refused("memtable_space", "0", "between 1MiB and 1TiB");
    refused("memtable_space", "1B", "between 1MiB and 1TiB");
    refused("compaction_throughput", "64MiB", "like 64MiB/s");
    refused("commitlog_sync_period", "10", "like 10ms");
    refused("commitlog_sync", "sometimes", "periodic, batch");
    refused("storage_port", "0", "between 1 and 65535");
    refused("storage_port", "70000", "between 1 and 65535");
    refused("storage_port", "7000x", "a whole number");
    refused("cluster_name", "", "is empty");
    char longer[300];
    memset(longer, 'x', sizeof longer - 1);
    longer[sizeof longer - 1] = 0;
    refused("cluster_name", longer, "longer than 127");
    refused(longer, "1", "unknown option");
}

TEST(unknown_names_get_the_nearest)
{
    refused("memtable_spase", "64MiB", "the closest match is memtable_space");
    refused("commit_log_sync", "batch", "the closest match is commitlog_sync");
    refused("memtable_heap_spcae", "64MiB", "the closest match is memtable_heap_space");
    refused("zzz", "1", "unknown option \"zzz\"");
    ck_assert_ptr_null(strstr(err.text, "closest match"));
}

struct seen {
    int count;
    char text[16384];
};
static int remember(void *ctx, const char *name, const char *value)
{
    struct seen *seen = ctx;
    size_t at = strlen(seen->text);
    snprintf(seen->text + at, sizeof seen->text - at, "%s=%s;", name, value);
    seen->count++;
    return 0;
}

/* Printed settings parse back to the same values. */
TEST(printing_round_trips)
{
    ck_assert_int_eq(node_settings_set(&settings, "memtable_space", "1537KiB", &err), 0);
    ck_assert_int_eq(node_settings_set(&settings, "commitlog_sync_period", "90s", &err), 0);
    ck_assert_int_eq(node_settings_set(&settings, "compaction_throughput", "0MiB/s", &err), 0);
    struct seen seen = {0};
    ck_assert_int_eq(node_settings_each(&settings, remember, &seen), 0);
    ck_assert_ptr_nonnull(strstr(seen.text, "memtable_heap_space=1537KiB;"));
    ck_assert_ptr_nonnull(strstr(seen.text, "commitlog_sync_period=90s;"));
    ck_assert_ptr_nonnull(strstr(seen.text, "compaction_throughput=0MiB/s;"));
    struct node_settings again;
    nodei_settings_init(&again);
    for (char *at = strtok(seen.text, ";"); at; at = strtok(NULL, ";")) {
        char *equals = strchr(at, '=');
        *equals = 0;
        ck_assert_msg(node_settings_set(&again, at, equals + 1, &err) == 0, "%s", err.text);
    }
    ck_assert_mem_eq(&again, &settings, sizeof again);
    ck_assert_int_eq(nodei_settings_check_equal(&settings, &again, &err), 0);
    ck_assert_int_eq(node_settings_set(&again, "num_tokens", "4", &err), 0);
    ck_assert_int_eq(nodei_settings_check_equal(&settings, &again, &err), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "num_tokens = 16, not 4"));
}

TEST(long_texts_are_compared_and_listed_in_full)
{
    char value[301] = "";
    struct seen seen = {0};
    memset(value, 'a', sizeof value - 1);
    ck_assert_int_eq(node_settings_set(&settings, "cluster_secret_file", value, &err), 0);
    ck_assert_int_eq(node_settings_each(&settings, remember, &seen), 0);
    ck_assert_ptr_nonnull(strstr(seen.text, value));
    struct node_settings other = settings;
    value[sizeof value - 2] = 'b';
    ck_assert_int_eq(node_settings_set(&other, "cluster_secret_file", value, &err), 0);
    ck_assert_int_eq(nodei_settings_check_equal(&settings, &other, &err), BASE_E_CONFIG);
}

static char path[64];

static int load(const char *text)
{
    snprintf(path, sizeof path, "/tmp/ringlet-options-%ld.yaml", (long)getpid());
    FILE *f = fopen(path, "w");
    ck_assert_ptr_nonnull(f);
    fputs(text, f);
    fclose(f);
    int rc = nodei_settings_load(&settings, path, &err);
    unlink(path);
    return rc;
}

TEST(yaml)
{
    ck_assert_int_eq(
        load("# mine\ncluster_name: 'Lab 1'\nmemtable_space: 8MiB\nstorage_port: 7100\n"), 0);
    ck_assert_str_eq(settings.cluster_name, "Lab 1");
    ck_assert_uint_eq(settings.memtable_space, 8u << 20);
    ck_assert_uint_eq(settings.storage_port, 7100);
    ck_assert_int_eq(load(""), 0);
    ck_assert_int_eq(load("# nothing\n"), 0);
    ck_assert_int_eq(load("---\n"), 0);
    ck_assert_int_eq(nodei_settings_load(&settings, "/nonexistent/x.yaml", &err), BASE_E_NOTFOUND);
}

/* Tests the nested structures that cassandra.yaml uses. */
TEST(yaml_groups)
{
    ck_assert_msg(load("seed_provider:\n"
                       "  - class_name: org.apache.cassandra.locator.SimpleSeedProvider\n"
                       "    parameters:\n"
                       "      - seeds: \"127.0.0.1:7000,127.0.0.2\"\n"
                       "endpoint_snitch: SimpleSnitch\n"
                       "server_encryption_options:\n"
                       "  internode_encryption: all\n"
                       "  certificate: /etc/ringlet/node.pem\n"
                       "  require_client_auth: true\n"
                       "hinted_handoff_enabled: false\n"
                       "max_hint_window: 3h\n") == 0,
                  "%s", err.text);
    ck_assert_str_eq(settings.seeds, "127.0.0.1:7000,127.0.0.2");
    ck_assert_uint_eq(settings.is_cluster_member, 1);
    ck_assert_uint_eq(settings.snitch, 1);
    ck_assert_uint_eq(settings.internode_encryption, 1);
    ck_assert_uint_eq(settings.internode_client_auth, 1);
    ck_assert_str_eq(settings.internode_certificate, "/etc/ringlet/node.pem");
    ck_assert_uint_eq(settings.hinted_handoff_enabled, 0);
    ck_assert_int_eq(load("num_tokens: [1, 2]\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "requires a single plain value"));
    ck_assert_int_eq(load("server_encryption_options:\n  keystone: x\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "line 2"));
    ck_assert_int_eq(load("a: {b: {c: {d: {e: {f: 1}}}}}\n"), BASE_E_CONFIG);
}

/* Loads an unmodified cassandra.yaml of Apache Cassandra 5.0. Supported options take effect, and
 * each of the others is recorded once. */
TEST(cassandras_own_file)
{
    char name[4096];
    snprintf(name, sizeof name, "%s/tests/unit/node/config/cassandra.yaml",
             getenv("srcdir") ? getenv("srcdir") : "..");
    ck_assert_msg(nodei_settings_load(&settings, name, &err) == 0, "%s", err.text);
    ck_assert_uint_eq(settings.commitlog_sync_period_ns, 10000000000);
    ck_assert_uint_eq(settings.prepared_statements_size, UINT64_MAX); /* empty in that file */
    ck_assert_str_eq(settings.seeds, "127.0.0.1:7000");
    ck_assert_ptr_nonnull(strstr(settings.ignored, "column_index_cache_size"));
    ck_assert_ptr_nonnull(strstr(settings.ignored, "client_encryption_options.keystore, "));
    ck_assert_ptr_null(strstr(settings.ignored, "num_tokens"));
    ck_assert_ptr_null(strstr(settings.ignored, " authorizer"));
    ck_assert_str_eq(
        settings.unenforced,
        "disk_failure_policy, commit_failure_policy, "
        "replica_filtering_protection.cached_rows_fail_threshold, audit_logging_options.logger, "
        "materialized_views_enabled");
}

/* Unsupported options are rejected if ignoring them would silently drop a feature. */
TEST(unsupported_features_are_refused)
{
    ck_assert_int_eq(load("network_authorizer: CassandraNetworkAuthorizer\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "data centres"));
    ck_assert_int_eq(load("authorizer:\n  class_name: org.x.CassandraAuthorizer\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("transparent_data_encryption_options: {enabled: true, cipher: x}\n"),
                     BASE_E_CONFIG);
    ck_assert_int_eq(load("partitioner: RandomPartitioner\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("partitioner: org.apache.cassandra.dht.Murmur3Partitioner\n"), 0);
    ck_assert_int_eq(load("native_transport_max_concurrent_connections: -1\n"), 0);
    ck_assert_int_eq(load("row_cache_sice: 1MiB\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("num_tokenz:\n"), BASE_E_CONFIG);
    ck_assert_str_eq(settings.ignored, "");
}

TEST(missing_protections_are_refused)
{
    static const char *const refused_lines[] = {
        "audit_logging_options: {logger: [{class_name: com.example.KafkaLogger}], enabled: true}",
        "audit_logging_options.archive_command: /bin/archive %path",
        "audit_logging_options.included_categories: DDL, DLM",
        "incremental_backups: true",
        "group_by_enabled: False",
        "minimum_replication_factor_fail_threshold: 3",
        "local_read_size_fail_threshold: 100MiB",
        "table_properties_disallowed:\n  - gc_grace_seconds",
        "replica_filtering_protection: {cached_rows_fail_threshold: 1000}",
        "max_mutation_size: 1024KiB",
        "max_value_size: 255MiB",
        "max_value_size: many",
        "sai_string_term_size_fail_threshold: 1KiB",
        "native_transport_max_message_size: 1MiB",
        "max_hints_size_per_host: 1GiB",
        "min_free_space_per_drive: 10GiB",
        "reject_out_of_token_range_requests: true",
        "startup_checks: {check_filesystem_ownership: {enabled: true}}",
        "disk_failure_policy: die",
        "startup_checks: {check_data_resurrection: {enabled: true}}",
        "client_encryption_options: {cipher_suites: [TLS_AES_256_GCM_SHA384]}",
        "server_encryption_options: {require_endpoint_verification: true}",
        "server_encryption_options: {protocol: TLSv1.3}",
        "trickle_fsync: &yes true\nincremental_backups: *yes",
    };
    static const char *const silent_lines[] = {
        "incremental_backups:",
        "reject_out_of_token_range_requests: false\nmax_hints_size_per_host: 0MiB",
        "group_by_enabled: on",
        "fields_per_udt_fail_threshold: -1\nfields_per_udt_warn_threshold: -1",
        "table_properties_disallowed: []",
        "startup_checks: {check_data_resurrection: {enabled: false, heartbeat_file: x}}",
        ("role_manager: {class_name: org.apache.cassandra.auth.CassandraRoleManager, parameters: "
         "{a: b}}"),
        "concurrent_reads: &n 32\nconcurrent_writes: *n",
    };
    for (size_t i = 0; i < BASE_COUNT(refused_lines); i++)
        ck_assert_msg(load(refused_lines[i]) == BASE_E_CONFIG &&
                          !strstr(err.text, "unknown option"),
                      "%s", refused_lines[i]);
    for (size_t i = 0; i < BASE_COUNT(silent_lines); i++)
        ck_assert_msg(load(silent_lines[i]) == 0, "%s: %s", silent_lines[i], err.text);
    ck_assert_str_eq(settings.unenforced, "");
    ck_assert_int_eq(load("disk_failure_policy: stop\ndata_file_directories: [/a, /b]"), 0);
    ck_assert_str_eq(settings.unenforced, "disk_failure_policy, data_file_directories");
    settings.unenforced[0] = 0;
    ck_assert_int_eq(load("max_mutation_size: 16384KiB\nmax_value_size: 1GiB"), 0);
    ck_assert_str_eq(settings.unenforced, "max_mutation_size, max_value_size");
}

TEST(audit_options_are_spelled_as_in_cassandra)
{
    ck_assert_int_eq(load("audit_logging_options:\n"
                          "  enabled: true\n"
                          "  logger: [{class_name: FileAuditLogger}]\n"
                          "  excluded_keyspaces: ''\n"
                          "  included_users: [ann, bob]\n"
                          "  included_categories: DDL, auth\n"
                          "  excluded_categories: ''\n"
                          "  roll_cycle: HUGE_DAILY\n"
                          "  max_log_size: 17179869185\n"),
                     0);
    ck_assert(settings.audit.enabled && settings.audit.block);
    ck_assert_str_eq(settings.audit.excluded_keyspaces, "");
    ck_assert_str_eq(settings.audit.included_users, "ann,bob,");
    ck_assert_uint_eq(settings.audit.included_categories,
                      1u << NODE_AUDIT_DDL | 1u << NODE_AUDIT_AUTH);
    ck_assert_uint_eq(node_roll_cycle_minutes[settings.audit.roll_cycle], 24 * 60);
    ck_assert_uint_eq(settings.audit.log_size_max, 17179869185);
    ck_assert_int_eq(load("audit_logging_options.included_user: ann\n"), BASE_E_CONFIG);
}

TEST(guardrails)
{
    const struct model_guardrails *g = &settings.guardrails;
    for (enum model_guardrail id = 0; id < MODEL_GUARD_COUNT; id++)
        ck_assert(!model_guardrail_is_on(g, id));
    refused("tables_fail_threshold", "0", "must be between 1 and 2147483647, or -1");
    refused("tables_fail_threshold", "-2", "not a whole number");
    refused("collection_size_warn_threshold", "0B", ", or empty");
    refused("data_disk_usage_percentage_fail_threshold", "101", "between 1 and 100");
    refused("read_consistency_levels_warned", "ONE,MANY", "invalid value \"MANY\"");
    for (int level = 0; base_consistency_name(level); level++) {
        ck_assert_int_eq(node_settings_set(&settings, "write_consistency_levels_warned",
                                           base_consistency_name(level), &err),
                         0);
        ck_assert_uint_eq(g->of[MODEL_GUARD_WRITE_CONSISTENCY].warn, 1u << level);
    }
    ck_assert_int_eq(load("write_consistency_levels_warned: []"), 0);
    ck_assert(!model_guardrail_is_on(g, MODEL_GUARD_WRITE_CONSISTENCY));
    ck_assert_int_eq(load("tables_warn_threshold: 5\ntables_fail_threshold: 4"), 0);
    ck_assert_int_eq(nodei_settings_check_guardrails(&settings, &err), BASE_E_CONFIG);
    ck_assert_str_eq(
        err.text,
        "The warn threshold 5 for tables_warn_threshold should be lower than the fail threshold 4");
    ck_assert_int_eq(load("tables_warn_threshold: -1\nfields_per_udt_warn_threshold: 9"), 0);
    ck_assert_int_eq(nodei_settings_check_guardrails(&settings, &err), 0);
    ck_assert_str_eq(settings.unenforced, "fields_per_udt_warn_threshold");
}

TEST(accepted_protocols_is_a_list)
{
    ck_assert_int_eq(load("client_encryption_options: {accepted_protocols: [TLSv1.3]}"), 0);
    ck_assert_uint_eq(settings.client_protocols, NET_TLS_1_3);
    ck_assert_uint_eq(settings.internode_protocols, NET_TLS_1_2 | NET_TLS_1_3);
    ck_assert_int_eq(load("client_encryption_options: {accepted_protocols: []}"), BASE_E_CONFIG);
    refused("server_encryption_options.accepted_protocols", "TLSv1.2,TLSv1.1",
            "invalid value \"TLSv1.1\"; expected one of");
}

static int set_again(void *copy, const char *name, const char *value)
{
    return node_settings_set(copy, name, value, &err);
}

static int divide(uint64_t limit, uint64_t cache, bool in_cluster)
{
    nodei_settings_init(&settings);
    settings.memory_limit = limit;
    settings.file_cache_size = cache;
    return nodei_settings_divide_memory(&settings, in_cluster, 100u << 20, &err);
}

TEST_LOOP(derived_sizes_are_valid_and_fit, 0, 2)
{
    for (uint64_t limit = 64u << 20; limit < 16ull << 40; limit += limit / 2) {
        ck_assert_int_eq(divide(limit, UINT64_MAX, _i), BASE_OK);
        const uint64_t sum = settings.file_cache_size + settings.memtable_space +
                             settings.background_memory + settings.caches[LSM_CACHE_ROW].size_max;
        ck_assert(sum < limit && sum > limit / 3);
        ck_assert(settings.memtable_space > limit / 8 || settings.memtable_space == 16ull << 30);
        struct node_settings copy = settings;
        ck_assert_msg(node_settings_each(&settings, set_again, &copy) == BASE_OK, "%s", err.text);
    }
}

TEST_LOOP(sizes_must_fit_into_a_limit_that_is_set, 0, 2)
{
    uint64_t enough;
    refused("memory_limit", "63MiB", "between 64MiB and");
    ck_assert_int_eq(divide(UINT64_MAX, 1u << 30, _i), BASE_OK);
    ck_assert_uint_eq(settings.memory_limit, 64u << 20);
    ck_assert_int_eq(divide(128u << 20, 1u << 30, _i), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "file_cache_size = 1GiB"));
    enough = strtoull(strstr(err.text, "it to ") + 6, NULL, 10);
    ck_assert_int_eq(divide((enough - 2) << 20, 1u << 30, _i), BASE_E_CONFIG);
    ck_assert_int_eq(divide(enough << 20, 1u << 30, _i), BASE_OK);
    ck_assert_uint_eq(settings.file_cache_size, 1u << 30);
    ck_assert_uint_le(settings.memtable_space, 10u << 20);
}

TEST(cgroup_limits)
{
    static const struct {
        const char *change;
        uint64_t limit;
    } steps[] = {
        {"mkdir -p a/b memory/c", UINT64_MAX},
        {"echo 0::/a/b >self; echo max >a/b/memory.max", UINT64_MAX},
        {"echo 900 >a/memory.max", 900},
        {"echo 800 >a/b/memory.high", 800},
        {"echo 0::/ >self; echo 1000 >memory.max", 1000},
        {"echo 4:memory:/docker/x >>self; echo 700 >memory/memory.limit_in_bytes", 700},
        {"echo 3:cpu:/c >self; echo junk >>self; echo 600 >memory/c/memory.limit_in_bytes",
         UINT64_MAX},
        {"echo 4:memory:/c >>self", 600},
    };
    char dir[] = "/tmp/ringlet-cgroup-XXXXXX", self[64], command[256];
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(self, sizeof self, "%s/self", dir);
    for (size_t i = 0; i < BASE_COUNT(steps); i++) {
        snprintf(command, sizeof command, "set -e; cd %s; %s", dir, steps[i].change);
        ck_assert_int_eq(system(command), 0);
        ck_assert_uint_eq(nodei_read_cgroup_memory_limit(self, dir), steps[i].limit);
    }
    ck_assert_int_eq(node_remove_tree(dir, &err), BASE_OK);
}

TEST(listen_is_address_and_port)
{
    ck_assert_int_eq(node_settings_set(&settings, "listen", "127.0.0.2:7100", &err), 0);
    ck_assert_str_eq(settings.listen_address, "127.0.0.2");
    ck_assert_uint_eq(settings.storage_port, 7100);
    ck_assert_uint_eq(settings.is_cluster_member, 1);
    ck_assert_int_eq(node_settings_set(&settings, "listen", "[::1]", &err), 0);
    ck_assert_str_eq(settings.listen_address, "::1");
    ck_assert_int_eq(node_settings_set(&settings, "listen", "127.0.0.1:seven", &err),
                     BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "listen"));
}

TEST(yaml_errors_name_the_line)
{
    struct node_settings before = settings;
    ck_assert_int_eq(load("num_tokens: 8\nnum_tokenz: 8\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "line 2"));
    ck_assert_ptr_nonnull(strstr(err.text, "num_tokens"));
    ck_assert_int_eq(load("num_tokens: 8\nseed_provider:\n  - class_name: x\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "seed_provider"));
    ck_assert_int_eq(load("- a\n- b\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("num_tokens: [1\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("num_tokens: many\n"), BASE_E_CONFIG);
    ck_assert_ptr_nonnull(strstr(err.text, "line 1"));
    /* A file with an error changes no setting, not even those on its valid lines. */
    ck_assert_mem_eq(&before, &settings, sizeof before);
}

TEST(older_names_are_converted)
{
    ck_assert_msg(load("max_hint_window_in_ms: 1000\n"
                       "batch_size_warn_threshold_in_kb: 7\n"
                       "counter_cache_save_period: 3\n"
                       "key_cache_size_in_mb:\n"
                       "stream_throughput_outbound_megabits_per_sec: 200\n"
                       "native_transport_max_concurrent_requests_in_bytes: -1\n"
                       "keyspace_count_warn_threshold: 40\n"
                       "enable_materialized_views: false\n"
                       "commitlog_sync_batch_window_in_ms: 1.0\n") == 0,
                  "%s", err.text);
    ck_assert_uint_eq(settings.max_hint_window_ns, 1000000000);
    ck_assert_uint_eq(settings.batch_size_warn, 7 << 10);
    ck_assert_uint_eq(settings.caches[LSM_CACHE_COUNTER].save_period_ns, 3000000000);
    ck_assert_uint_eq(settings.stream_throughput, 25000000);
    ck_assert_uint_eq(settings.native_transport_max_request_data, UINT64_MAX);
    ck_assert_uint_eq(settings.guardrails.of[MODEL_GUARD_KEYSPACES].warn, 35);
    ck_assert_str_eq(settings.unenforced, "materialized_views_enabled");

    /* An older name does not evade the refusal of a missing protection. */
    ck_assert_int_eq(load("max_value_size_in_mb: 1\n"), BASE_E_CONFIG);
    ck_assert_int_eq(load("max_hint_window_in_mb: 1\n"), BASE_E_CONFIG);
}

TEST(all_errors_are_reported)
{
    char text[1024] = "num_tokens: many\nnum_tokens: 8\nincremental_backups: true\nrack: [a]\n";
    for (int i = 0; i < 30; i++)
        strcat(text, "nonsense: 1\n");

    ck_assert_int_eq(load(text), BASE_E_CONFIG);
    ck_assert_msg(strstr(err.text, "line 1: num_tokens") && !strstr(err.text, "line 2:") &&
                      strstr(err.text, "line 3: incremental") && strstr(err.text, "line 4:") &&
                      strstr(err.text, ", 33, 34"),
                  "%s", err.text);
}
