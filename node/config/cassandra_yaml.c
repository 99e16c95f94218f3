/* The options of Cassandra 5.0.9 (org.apache.cassandra.config.Config) that are not implemented.
 *
 * A cassandra.yaml can configure a node unchanged, but it must not promise a protection that the
 * node does not provide. An option that protects data or access is therefore refused when it is set
 * away from Cassandra's default, and logged as a warning when that default itself protects. The
 * others, such as the tuning of the JVM, are listed once in the log. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/c_locale.h"
#include "base/log.h"
#include "node/config/option.h"
#include "node/config/settings.h"

#define SIZE_LIMIT_REASON                                                                          \
    "this limit is not enforced; native_transport_max_frame_size limits requests"

/* A rule applies to the options that it names and to everything nested in them. If several rules
 * apply, the one with the longest name wins. Lists are separated by spaces. */
static const struct rule {
    const char *names; /* "*." stands for client_encryption_options and server_encryption_options */
    const char *accepted; /* the values that describe what the node does anyway */
    const char *warned;   /* values that are accepted with a warning; also "*", ">=N", ">=SIZE" */
    const char *reason;   /* what the node does instead; NULL: any value is ignored */
} rules[] = {
    /* Access. */
    {"cidr_authorizer", "AllowAllCIDRAuthorizer", "", "roles cannot be restricted to addresses"},
    {"network_authorizer", "AllowAllNetworkAuthorizer", "",
     "roles cannot be restricted to data centres"},
    {"internode_authenticator", "AllowAllInternodeAuthenticator", "",
     "nodes authenticate each other with cluster_secret_file or certificates"},
    {"role_manager", "CassandraRoleManager", "", "roles are always stored in system_auth"},
    {"auth_read_consistency_level", "LOCAL_QUORUM", "",
     "the level at which roles are read is fixed"},
    {"auth_write_consistency_level", "EACH_QUORUM", "",
     "the level at which roles are written is fixed"},
    {"dynamic_data_masking_enabled", "true", "false", "columns can always be masked"},
    {"audit_logging_options.logger", "FileAuditLogger", "BinAuditLogger",
     "the audit log is always written as JSON lines"},
    {"audit_logging_options.archive_command", "", "",
     "a node runs no commands; copy the finished files of the audit log with another program"},
    {"audit_logging_options.allow_nodetool_archive_command", "false", "",
     "a node runs no commands for the audit log"},
    {"partition_denylist_enabled", "false", "", "there is no partition denylist"},
    {"native_transport_rate_limiting_enabled", "false", "",
     "requests are limited by size (native_transport_max_request_data_in_flight), not by rate"},
    {"native_transport_allow_older_protocols", "true", "",
     "the versions of the native protocol cannot be restricted"},
    {"listen_interface rpc_interface", "", "",
     "interfaces cannot be chosen by name; use listen_address and rpc_address"},
    /* Encryption. */
    {"transparent_data_encryption_options.enabled", "false", "",
     "files are not encrypted; use an encrypted disk"},
    {"native_transport_port_ssl", "", "", "TLS is served on native_transport_port"},
    {"*.cipher_suites", "", "", "the cipher suites are GnuTLS's defaults"},
    {"*.protocol", "TLS", "", "the TLS versions are chosen with accepted_protocols"},
    {"*.require_endpoint_verification", "false", "",
     "the certificate of an inbound connection is not compared with its address"},
    {"*.max_certificate_validity_period", "", "",
     "the validity period of certificates is not limited"},
    {"server_encryption_options.optional", "false", "",
     "the storage port accepts either TLS or plain connections, not both"},
    {"crypto_provider", "DefaultCryptoProvider JREProvider", "",
     "all cryptography is done by GnuTLS"},
    {"crypto_provider.parameters.fail_on_missing_provider", "false", "",
     "all cryptography is done by GnuTLS"},
    /* Data. */
    {"incremental_backups snapshot_before_compaction snapshot_on_duplicate_row_detection "
     "snapshot_on_repaired_data_mismatch",
     "false", "", "a node takes snapshots by itself only before DROP and TRUNCATE"},
    {"partitioner", "Murmur3Partitioner", "", "tokens are always Murmur3 hashes"},
    {"initial_token", "", "", "tokens are allocated by the cluster"},
    {"default_keyspace_rf", "1", "", "a keyspace has no default replication factor other than 1"},
    {"hinted_handoff_disabled_datacenters", "", "",
     "hinted handoff cannot be disabled for individual data centres"},
    {"disk_failure_policy", "ignore best_effort", "stop",
     "a node keeps running after a disk error and reports it"},
    {"commit_failure_policy", "stop_commit ignore", "stop",
     "after a commit log failure a node rejects writes but keeps serving reads"},
    {"periodic_commitlog_sync_lag_block", "", "",
     "writes do not wait for a periodic sync; use commitlog_sync: batch"},
    {"corrupted_tombstone_strategy", "disabled", "", "tombstones are protected by checksums only"},
    {"paxos_on_linearizability_violations", "ignore", "",
     "there is no runtime check of linearizability"},
    {"startup_checks.check_data_resurrection.enabled", "false", "",
     "there is no heartbeat file that prevents a start"},
    {"startup_checks.check_filesystem_ownership.enabled", "false", "",
     "there is no check of an ownership file"},
    {"reject_out_of_token_range_requests", "false", "",
     "a replica checks that it owns a token only if the coordinator's ring is outdated"},
    {"repaired_data_tracking_for_partition_reads_enabled "
     "repaired_data_tracking_for_range_reads_enabled report_unconfirmed_repaired_data_mismatches",
     "false", "", "reads do not compare repaired data separately"},
    {"commitlog_directory data_file_directories hints_directory "
     "local_system_data_file_directory",
     "", "*", "all data is stored in the data directory (--data)"},
    /* Guardrails. */
    {"alter_table_enabled compact_tables_enabled "
     "default_secondary_index_enabled group_by_enabled intersect_filtering_query_enabled "
     "non_partition_restricted_index_query_enabled read_before_write_list_operations_enabled "
     "secondary_indexes_enabled simplestrategy_enabled uncompressed_tables_enabled "
     "use_statements_enabled user_timestamps_enabled vector_type_enabled "
     "zero_ttl_on_twcs_enabled",
     "true", "", "this guardrail is not enforced"},
    {"fields_per_udt_fail_threshold "
     "maximum_replication_factor_fail_threshold "
     "minimum_replication_factor_fail_threshold "
     "partition_tombstones_fail_threshold "
     "sai_sstable_indexes_per_query_fail_threshold "
     "vector_dimensions_fail_threshold",
     "-1", "", "this guardrail is not enforced"},
    {"coordinator_read_size_fail_threshold local_read_size_fail_threshold "
     "row_index_read_size_fail_threshold "
     "table_properties_disallowed table_properties_ignored",
     "", "", "this guardrail is not enforced"},
    {"coordinator_read_size_warn_threshold fields_per_udt_warn_threshold "
     "intersect_filtering_query_warned local_read_size_warn_threshold "
     "maximum_replication_factor_warn_threshold minimum_replication_factor_warn_threshold "
     "partition_tombstones_warn_threshold row_index_read_size_warn_threshold "
     "sai_frozen_term_size_warn_threshold sai_sstable_indexes_per_query_warn_threshold "
     "sai_string_term_size_warn_threshold sai_vector_term_size_warn_threshold "
     "table_properties_warned vector_dimensions_warn_threshold zero_ttl_on_twcs_warned",
     "-1 false", "*", "this guardrail gives no warnings"},
    {"materialized_views_enabled", "true", "false", "materialized views can always be created"},
    {"replica_filtering_protection.cached_rows_fail_threshold", "", ">=32000",
     "this guardrail is not enforced"},
    {"max_mutation_size", "", ">=16MiB", SIZE_LIMIT_REASON},
    {"max_value_size", "", ">=256MiB", SIZE_LIMIT_REASON},
    {"internode_max_message_size native_transport_max_message_size", "", "", SIZE_LIMIT_REASON},
    {"sai_frozen_term_size_fail_threshold sai_string_term_size_fail_threshold", "", ">=8KiB",
     "this guardrail is not enforced"},
    {"sai_vector_term_size_fail_threshold", "", ">=32KiB", "this guardrail is not enforced"},
    {"max_hints_size_per_host", "0B 0KiB 0MiB 0GiB 0", "",
     "max_hints_size limits the hints for all hosts together"},
    {"min_free_space_per_drive", "0B 0KiB 0MiB 0GiB 0", "50MiB",
     "compaction does not reserve free disk space"},
    {"server_encryption_options.enabled", "false", "true", "internode_encryption turns TLS on"},
    /* Options that Cassandra 5.0 has removed, but which the stock files of 3.0 to 4.1 have. */
    {"encryption_options.internode_encryption", "none", "", "use server_encryption_options"},
    {"start_rpc", "false", "true", "there is no Thrift interface"},
    {"request_scheduler", "NoScheduler", "*", "there is no Thrift interface"},
    {.names = "encryption_options "
              "commitlog_periodic_queue_size commitlog_sync_batch_window concurrent_replicates "
              "index_interval native_transport_max_negotiable_protocol_version rpc_max_threads "
              "rpc_min_threads rpc_port rpc_server_type streaming_socket_timeout "
              "thrift_framed_transport_size thrift_max_message_length "
              "thrift_prepared_statements_cache_size *.enable_legacy_ssl_storage_port"},
    /* Ignored options. Certificates are PEM files, and TLS does not start without them. */
    {.names =
         "*.algorithm *.certificate_validity_warn_threshold *.keystore *.keystore_password "
         "*.keystore_password_file *.legacy_ssl_storage_port_enabled *.outbound_keystore "
         "*.outbound_keystore_password *.outbound_keystore_password_file *.ssl_context_factory "
         "*.store_type *.truststore *.truststore_password *.truststore_password_file"},
    {.names =
         "authorizer.parameters cidr_authorizer.parameters crypto_provider.parameters "
         "internode_authenticator.parameters network_authorizer.parameters role_manager.parameters "
         "transparent_data_encryption_options"},
    {.names =
         "allocate_tokens_for_keyspace allocate_tokens_for_local_replication_factor "
         "allow_extra_insecure_udfs allow_insecure_udfs "
         "audit_logging_options.max_archive_retries "
         "auth_cache_warming_enabled auto_bootstrap auto_hints_cleanup_enabled "
         "auto_optimise_full_repair_streams auto_optimise_inc_repair_streams "
         "auto_optimise_preview_repair_streams auto_repair "
         "autocompaction_on_startup_enabled automatic_sstable_upgrade available_processors "
         "back_pressure_enabled back_pressure_strategy batchlog_endpoint_strategy "
         "batchlog_replay_throttle block_for_peers_in_remote_dcs block_for_peers_timeout_in_secs "
         "buffer_pool_use_heap_if_exhausted cache_load_timeout "
         "cdc_free_space_check_interval cdc_on_repair_enabled "
         "check_for_duplicate_rows_during_compaction check_for_duplicate_rows_during_reads "
         "client_error_reporting_exclusions client_request_size_metrics_enabled "
         "column_index_cache_size column_index_size "
         "commitlog_compression "
         "commitlog_disk_access_mode commitlog_max_compression_buffers_in_pool "
         "commitlog_sync_group_window compressed_read_ahead_buffer_size "
         "concurrent_counter_writes concurrent_index_builders "
         "concurrent_materialized_view_builders "
         "concurrent_materialized_view_writes concurrent_merkle_tree_requests "
         "concurrent_validations concurrent_writes consecutive_message_errors_threshold "
         "counter_cache_keys_to_save "
         "cql_start_time credentials_cache_active_update "
         "credentials_cache_max_entries credentials_update_interval "
         "default_compaction default_secondary_index "
         "denylist_consistency_level denylist_initial_load_retry denylist_max_keys_per_table "
         "denylist_max_keys_total denylist_range_reads_enabled denylist_reads_enabled "
         "denylist_refresh denylist_writes_enabled diagnostic_events_enabled disk_access_mode "
         "disk_optimization_estimate_percentile disk_optimization_page_cross_chance "
         "disk_optimization_strategy drop_compact_storage_enabled dump_heap_on_uncaught_exception "
         "dynamic_snitch dynamic_snitch_badness_threshold dynamic_snitch_reset_interval "
         "dynamic_snitch_update_interval enforce_native_deadline_for_hints "
         "entire_sstable_inter_dc_stream_throughput_outbound "
         "entire_sstable_stream_throughput_outbound failure_detector "
         "file_cache_enabled file_cache_round_up"},
    {.names =
         "flush_compression force_new_prepared_statement_behaviour "
         "force_optimized_index_status_format full_query_logging_options gc_log_threshold "
         "gc_warn_threshold heap_dump_path hint_window_persistent_enabled hints_compression "
         "hints_flush_period ideal_consistency_level "
         "index_summary_capacity index_summary_resize_interval "
         "initial_range_tombstone_list_allocation_size inter_dc_stream_throughput_outbound "
         "inter_dc_tcp_nodelay internode_application_receive_queue_capacity "
         "internode_application_receive_queue_reserve_endpoint_capacity "
         "internode_application_receive_queue_reserve_global_capacity "
         "internode_application_send_queue_reserve_endpoint_capacity "
         "internode_application_send_queue_reserve_global_capacity "
         "internode_error_reporting_exclusions "
         "internode_socket_receive_buffer_size internode_socket_send_buffer_size "
         "internode_streaming_tcp_user_timeout internode_tcp_connect_timeout "
         "internode_tcp_user_timeout internode_timeout "
         "invalid_legacy_protocol_magic_no_spam_enabled "
         "key_cache_invalidate_after_sstable_deletion key_cache_keys_to_save "
         "key_cache_migrate_during_compaction key_cache_save_period "
         "listen_interface_prefer_ipv6 listen_on_broadcast_address "
         "log_out_of_token_range_requests "
         "materialized_views_on_repair_enabled "
         "max_concurrent_automatic_sstable_upgrades max_hints_delivery_threads max_hints_file_size "
         "max_space_usable_for_compactions_in_percentage "
         "max_streaming_retries max_top_size_partition_count max_top_tombstone_partition_count "
         "memtable memtable_allocation_type "
         "memtable_cleanup_threshold memtable_offheap_space "
         "min_tracked_partition_size "
         "min_tracked_partition_tombstone_count "
         "native_transport_flush_in_batches_legacy "
         "native_transport_max_auth_threads native_transport_max_backoff_on_queue_overload "
         "native_transport_max_requests_per_second "
         "native_transport_max_threads native_transport_min_backoff_on_queue_overload "
         "native_transport_queue_max_item_age_threshold native_transport_receive_queue_capacity "
         "native_transport_throw_on_overload native_transport_timeout networking_cache_size "
         "otc_backlog_expiration_interval_ms otc_coalescing_enough_coalesced_messages "
         "otc_coalescing_strategy otc_coalescing_window_us "
         "paxos_cache_size paxos_contention_max_wait "
         "paxos_contention_min_delta paxos_contention_min_wait paxos_contention_wait_randomizer "
         "paxos_purge_grace_period paxos_repair_enabled"},
    {.names =
         "paxos_repair_parallelism paxos_repair_race_wait paxos_state_purging "
         "paxos_topology_repair_no_dc_checks paxos_topology_repair_strict_each_quorum "
         "paxos_variant "
         "permissions_cache_active_update permissions_cache_max_entries "
         "permissions_update_interval "
         "range_tombstone_list_growth_factor "
         "read_thresholds_enabled "
         "reject_repair_compaction_threshold repair repair_command_pool_full_strategy "
         "repair_command_pool_size repair_disk_headroom_reject_ratio repair_request_timeout "
         "repair_session_max_tree_depth repair_session_space repair_state_expires "
         "repair_state_size "
         "replica_filtering_protection request_timeout roles_cache_active_update "
         "roles_cache_max_entries roles_update_interval row_cache_class_name "
         "row_cache_keys_to_save "
         "rpc_interface_prefer_ipv6 rpc_keepalive sai_options "
         "sasi_indexes_enabled saved_caches_directory "
         "scripted_user_defined_functions_enabled "
         "severity_during_decommission skip_paxos_repair_on_topology_change "
         "skip_paxos_repair_on_topology_change_keyspaces skip_stream_disk_space_check "
         "snapshot_links_per_second ssl_storage_port sstable "
         "sstable_preemptive_open_interval sstable_read_rate_persistence_enabled startup_checks "
         "storage_compatibility_mode stream_entire_sstables stream_transfer_task_timeout "
         "streaming_connections_per_host streaming_keep_alive_period "
         "streaming_slow_events_log_timeout streaming_state_expires streaming_state_size "
         "streaming_stats_enabled "
         "top_partitions_enabled trace_type_query_ttl "
         "trace_type_repair_ttl "
         "transfer_hints_on_decommission transient_replication_enabled traverse_auth_from_root "
         "trickle_fsync trickle_fsync_interval truncate_request_timeout "
         "use_creation_time_for_hint_ttl use_deterministic_table_id use_offheap_merkle_trees "
         "user_defined_functions_enabled user_defined_functions_fail_timeout "
         "user_defined_functions_threads_enabled user_defined_functions_warn_timeout "
         "user_function_timeout_policy uuid_sstable_identifiers_enabled "
         "validation_preview_purge_head_start "
         "windows_timer_interval"},
};

/* The older names that Cassandra 5.0.9 accepts (its @Replaces annotations). Most are the present
 * name with a unit, so the first entry that matches the end of a name applies. */
static const struct older_name {
    const char *old_end, *new_end, *unit;
    int factor, offset; /* a number is multiplied by `factor`, if any, and reduced by `offset` */
} older_names[] = {
    {"cross_node_timeout", "internode_timeout", .unit = ""},
    {"send_buff_size_in_bytes", "socket_send_buffer_size", .unit = "B"},
    {"recv_buff_size_in_bytes", "socket_receive_buffer_size", .unit = "B"},
    {"concurrent_requests_in_bytes", "request_data_in_flight", .unit = "B"},
    {"concurrent_requests_in_bytes_per_ip", "request_data_in_flight_per_ip", .unit = "B"},
    {"tracetype_query_ttl", "trace_type_query_ttl", .unit = "s"},
    {"tracetype_repair_ttl", "trace_type_repair_ttl", .unit = "s"},
    {"function_warn_timeout", "functions_warn_timeout", .unit = "ms"},
    {"function_fail_timeout", "functions_fail_timeout", .unit = "ms"},
    {"keyspace_count_warn_threshold", "keyspaces_warn_threshold", .unit = "", .offset = 5},
    {"table_count_warn_threshold", "tables_warn_threshold", .unit = "", .offset = 48},
    {"compaction_large_partition_warning_threshold_mb", "partition_size_warn_threshold",
     .unit = "MiB"},
    {"compaction_large_partition_warning_threshold", "partition_size_warn_threshold", .unit = ""},
    {"compaction_tombstone_warning_threshold", "partition_tombstones_warn_threshold", .unit = ""},
    {"_save_period", "_save_period", .unit = "s"},
    {"_megabits_per_sec", "", .unit = "B/s", .factor = 125000},
    {"_mb_per_sec", "", .unit = "MiB/s"},
    {"_in_bytes", "", .unit = "B"},
    {"_in_kb", "", .unit = "KiB"},
    {"_in_mb", "", .unit = "MiB"},
    {"_mb", "", .unit = "MiB"},
    {"_in_ms", "", .unit = "ms"},
    {"_ms", "", .unit = "ms"},
    {"_in_sec", "", .unit = "s"},
    {"_in_secs", "", .unit = "s"},
    {"_seconds", "", .unit = "s"},
    {"_in_minutes", "", .unit = "m"},
};

/* Cuts the next word off a list. Returns false at the end of the list. */
static bool next_word(const char **list, struct base_slice *word)
{
    *list += strspn(*list, " ");
    *word = base_slice(*list, strcspn(*list, " "));
    *list += word->len;
    return word->len > 0;
}

/* Returns the length of the prefix of `name` that `pattern` matches, or 0. */
static size_t match_name(struct base_slice pattern, const char *name)
{
    static const char client[] = "client_encryption_options",
                      server[] = "server_encryption_options";
    size_t len = 0;
    if (pattern.data[0] == '*') {
        len = sizeof client - 1;
        if (strncmp(name, client, len) != 0 && strncmp(name, server, len) != 0)
            return 0;
        pattern = base_slice(pattern.data + 1, pattern.len - 1);
    }
    if (strncmp(name + len, (const char *)pattern.data, pattern.len) != 0)
        return 0;
    len += pattern.len;
    return name[len] == 0 || name[len] == '.' ? len : 0;
}

/* Returns the rule for the option, or NULL, and sets *matched to the name that the rule has. */
static const struct rule *find_rule(const char *name, struct base_slice *matched)
{
    const struct rule *found = NULL;
    *matched = base_slice(name, 0);
    for (size_t i = 0; i < BASE_COUNT(rules); i++) {
        struct base_slice pattern;
        for (const char *list = rules[i].names; next_word(&list, &pattern);) {
            const size_t len = match_name(pattern, name);
            if (len > matched->len) {
                matched->len = len;
                found = &rules[i];
            }
        }
    }
    return found;
}

/* Removes the package of a Java class, and spells YAML's booleans as true and false. */
static const char *normalize_value(const char *value)
{
    const char *dot = strrchr(value, '.');
    if (base_strcasecmp(value, "yes") == 0 || base_strcasecmp(value, "on") == 0)
        return "true";
    if (base_strcasecmp(value, "no") == 0 || base_strcasecmp(value, "off") == 0)
        return "false";
    return dot && dot[1] >= 'A' && dot[1] <= 'Z' ? dot + 1 : value;
}

/* Returns true if `value` matches `list`, which is a rule's `accepted` or `warned`. */
static bool matches_value(const char *list, const char *value)
{
    struct base_slice word;
    uint64_t least, size;
    if (strncmp(list, ">=", 2) == 0 && node_parse_size(list + 2, &least))
        return node_parse_size(value, &size) && size >= least;
    if (strncmp(list, ">=", 2) == 0)
        return strtoll(value, NULL, 10) >= strtoll(list + 2, NULL, 10);
    while (next_word(&list, &word))
        if (word.data[0] == '*' || base_slice_equal_nocase(word, base_slice_str(value)))
            return true;
    return false;
}

/* Appends `name` to the list "a, b" unless it is there already or does not fit. */
static void append_unique_name(char *list, size_t size, struct base_slice name)
{
    const size_t len = strlen(list);
    struct base_slice word;
    for (const char *rest = list; next_word(&rest, &word);) {
        word.len -= word.data[word.len - 1] == ',';
        if (base_slice_equal(word, name))
            return;
    }
    if (len + name.len + 3 < size)
        snprintf(list + len, size - len, "%s%.*s", len ? ", " : "", BASE_SLICE_ARG(name));
}

bool nodei_is_unimplemented_option(const char *name)
{
    struct base_slice matched;
    return find_rule(name, &matched) != NULL;
}

void nodei_modernize_option(const char **name, const char **value,
                            struct nodei_modern_option *storage)
{
    const size_t len = strlen(*name);
    const struct older_name *o = older_names, *end = o + BASE_COUNT(older_names);
    while (o < end &&
           (strlen(o->old_end) > len || strcmp(*name + len - strlen(o->old_end), o->old_end) != 0))
        o++;

    if (o < end)
        snprintf(storage->name, sizeof storage->name, "%.*s%s", (int)(len - strlen(o->old_end)),
                 *name, o->new_end);
    else if (strncmp(*name, "enable_", 7) == 0)
        snprintf(storage->name, sizeof storage->name, "%s_enabled", *name + 7);
    else
        return;
    if (!nodei_is_unimplemented_option(storage->name) &&
        nodei_settings_check_name(storage->name, NULL) != BASE_OK)
        return;
    *name = storage->name;
    if (o == end || !*value)
        return;

    /* Any other value is left to the option's parser. The offsets stand for the system keyspaces
     * and tables, which the older thresholds count. */
    char *rest;
    long long n = strtoll(*value, &rest, 10);
    if (rest == *value || *rest || n < -1 || n > INT64_C(1) << 44)
        return;
    snprintf(storage->value, sizeof storage->value, "%lld%s",
             n * (o->factor ? o->factor : 1) - o->offset, o->unit);
    *value = n == -1 ? NULL : storage->value;
}

int nodei_check_unimplemented_option(struct node_settings *settings, const char *name,
                                     const char *value, struct base_err *err)
{
    struct base_slice matched;
    const struct rule *rule = find_rule(name, &matched);
    BASE_ASSERT(rule);

    if (!rule->reason) {
        append_unique_name(settings->ignored, sizeof settings->ignored, matched);
        return BASE_OK;
    }

    if (!value)
        return base_err_set(err, BASE_E_CONFIG, "%s: expected a plain value", name);
    if (!value[0] || matches_value(rule->accepted, normalize_value(value)))
        return BASE_OK;
    if (matches_value(rule->warned, normalize_value(value))) {
        append_unique_name(settings->unenforced, sizeof settings->unenforced, matched);
        return BASE_OK;
    }

    const int first_len = (int)strcspn(rule->accepted, " ");
    return base_err_set(err, BASE_E_CONFIG, "%s: %s is not supported: %s. Remove the option%s%.*s",
                        name, value, rule->reason, first_len ? " or set it to " : "", first_len,
                        rule->accepted);
}

void nodei_log_unimplemented_options(struct base_log *log, const struct node_settings *settings)
{
    enum { LINE_LEN_MAX = 800 };
    struct base_slice word, matched;

    /* A long list is split at spaces into several log lines. */
    for (const char *at = settings->ignored; *at;) {
        size_t len = strlen(at);
        while (len > LINE_LEN_MAX || (at[len] && at[len] != ' '))
            len--;
        base_logf(log, BASE_LOG_INFO,
                  "ignoring cassandra.yaml options that do not apply to Ringlet: %.*s",
                  (int)(len - (at[len] == ' ')), at); /* without the comma */
        at += len + (at[len] == ' ');
    }

    for (const char *list = settings->unenforced; next_word(&list, &word);) {
        char name[128];
        snprintf(name, sizeof name, "%.*s", (int)word.len - (*list != 0), (const char *)word.data);
        base_logf(log, BASE_LOG_WARN, "option %s has no effect: %s", name,
                  find_rule(name, &matched)->reason);
    }
}
