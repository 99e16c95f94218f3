/* The table of configuration options. An option has its cassandra.yaml name if it does the same
 * thing. The table drives parsing, printing, comparison, `ringlet config` and the option reference
 * in docs/reference/. The columns of a row are name, alias, kind, field, minimum, maximum,
 * default, permitted words and description.
 *
 * Terms in the descriptions:
 *  - A "standalone store" is a data directory that belongs to no cluster, typically embedded in an
 *    application.
 *  - "SQL connections" are SQLite connections that use a cluster through Ringlet's extension.
 *  - To "fence" a table is to mark it as possibly having lost data, which blocks local reads until
 *    the rows are fetched from other replicas or scrub accepts the loss. A member of a cluster with
 *    other nodes therefore opens a corrupt commit log regardless of `commitlog_salvage`.
 *  - At the in-flight limits of the native transport, the node stops reading from the clients'
 *    sockets. A client can ask at STARTUP (THROW_ON_OVERLOAD) to get an Overloaded error at the
 *    request limit instead. */
#include "lsm/lsm.h"
#include "node/config/option.h"
#include "node/config/snitch.h"
#include "node/os/os.h"
#include "ring/ring.h"

static const char *const sync_words[] = {
    [LSM_SYNC_PERIODIC] = "periodic", [LSM_SYNC_BATCH] = "batch", NULL};

/* Class names without and with the Java package. Odd indexes select password authentication. */
static const char *const authenticator_words[] = {"AllowAllAuthenticator", "PasswordAuthenticator",
                                                  "org.apache.cassandra.auth.AllowAllAuthenticator",
                                                  "org.apache.cassandra.auth.PasswordAuthenticator",
                                                  NULL};
/* Likewise, odd indexes select permissions. */
static const char *const authorizer_words[] = {
    "AllowAllAuthorizer", "CassandraAuthorizer", "org.apache.cassandra.auth.AllowAllAuthorizer",
    "org.apache.cassandra.auth.CassandraAuthorizer", NULL};
static const char *const auto_words[] = {"auto", NULL};
static const char *const bool_words[] = {"false", "true", NULL};
/* In the order of enum nodei_snitch, without and with the Java package. */
static const char *const snitch_words[] = {"GossipingPropertyFileSnitch",
                                           "SimpleSnitch",
                                           "Ec2Snitch",
                                           "Ec2MultiRegionSnitch",
                                           NODE_SNITCH_PACKAGE "GossipingPropertyFileSnitch",
                                           NODE_SNITCH_PACKAGE "SimpleSnitch",
                                           NODE_SNITCH_PACKAGE "Ec2Snitch",
                                           NODE_SNITCH_PACKAGE "Ec2MultiRegionSnitch",
                                           NULL};
static const char *const metadata_type_words[] = {
    [NODEI_EC2_IMDS_V1] = "v1", [NODEI_EC2_IMDS_V2] = "v2", NULL};
static const char *const naming_words[] = {
    [NODEI_EC2_STANDARD] = "standard", [NODEI_EC2_LEGACY] = "legacy", NULL};
/* In the order of the bits of enum net_tls_protocol. */
static const char *const protocol_words[] = {"TLSv1.2", "TLSv1.3", NULL};
static const char *const seed_provider_words[] = {"org.apache.cassandra.locator.SimpleSeedProvider",
                                                  "SimpleSeedProvider", NULL};
static const char *const compression_words[] = {"none", "dc", "all", NULL};
static const char *const encryption_words[] = {"none", "all", NULL};
/* What turns a guardrail's number or size off. */
static const char *const no_number_words[] = {"-1", NULL};
static const char *const no_size_words[] = {"", NULL};
/* For a switch that is stored as a guardrail's mask, in which 1 forbids the feature. */
static const char *const enabled_words[] = {"true", "false", NULL};
/* In the order of enum base_consistency. */
static const char *const level_words[] = {"ANY",    "ONE",          "TWO",          "THREE",
                                          "QUORUM", "ALL",          "LOCAL_QUORUM", "EACH_QUORUM",
                                          "SERIAL", "LOCAL_SERIAL", "LOCAL_ONE",    NULL};

#define TEXT_FIELD(name)                                                                           \
    offsetof(struct node_settings, name), sizeof(((struct node_settings *)0)->name)
#define FIELD(name) offsetof(struct node_settings, name), 0

/* Each of these expands to the two rows of a guardrail. `what` describes the failure threshold. */
/* clang-format off */
#define THRESHOLDS(fail_name, warn_name, id, kind, min, max, off, words, what)                     \
    {fail_name, NULL, kind, FIELD(guardrails.of[id].fail), min, max, off, words, what},            \
    {warn_name, NULL, kind, FIELD(guardrails.of[id].warn), min, max, off, words,                   \
     "Like `" fail_name "`, but only warns."}
/* clang-format on */
#define COUNT_GUARDRAIL(name, id, max, what)                                                       \
    THRESHOLDS(name "_fail_threshold", name "_warn_threshold", id, NODEI_KIND_NUMBER, 1, max,      \
               "-1", no_number_words, what)
#define SIZE_GUARDRAIL(name, id, what)                                                             \
    THRESHOLDS(name "_fail_threshold", name "_warn_threshold", id, NODEI_KIND_SIZE, 1, 16 * TIB,   \
               "", no_size_words, what)
#define LEVEL_GUARDRAIL(name, id, what)                                                            \
    THRESHOLDS(name "_disallowed", name "_warned", id, NODEI_KIND_SET, 0, 0, "", level_words, what)

const struct nodei_option nodei_options[] = {
    {"allow_all_beyond_loopback", NULL, NODEI_KIND_WORD, FIELD(allow_all_beyond_loopback), 0, 1,
     "false", bool_words,
     "`true` lets `AllowAllAuthenticator` admit every local user, and serve a non-loopback "
     "address. Any client that reaches the CQL port can then read and write all tables."},
    {"allow_filtering_enabled", NULL, NODEI_KIND_WORD,
     FIELD(guardrails.of[MODEL_GUARD_ALLOW_FILTERING].fail), 0, 1, "true", enabled_words,
     "Guardrail: `false` refuses queries with ALLOW FILTERING."},
    {"audit_logging_options.audit_logs_dir", NULL, NODEI_KIND_TEXT, TEXT_FIELD(audit.dir), 0, 0, "",
     NULL, "Directory for the audit log, by default `audit` in the data directory."},
    {"audit_logging_options.block", NULL, NODEI_KIND_WORD, FIELD(audit.block), 0, 1, "true",
     bool_words,
     "`true` refuses statements and logins while the audit log cannot be written; `false` serves "
     "them and drops the records that exceed the queue."},
    {"audit_logging_options.enabled", NULL, NODEI_KIND_WORD, FIELD(audit.enabled), 0, 1, "false",
     bool_words, "`true` records statements, logins and administrative commands in the audit log."},
    {"audit_logging_options.excluded_categories", NULL, NODEI_KIND_SET,
     FIELD(audit.excluded_categories), 0, 0, "", node_audit_category_names,
     "Categories that the audit log leaves out."},
    {"audit_logging_options.excluded_keyspaces", NULL, NODEI_KIND_NAMES,
     TEXT_FIELD(audit.excluded_keyspaces), 0, 0, "system,system_schema,system_virtual_schema", NULL,
     "Keyspaces that the audit log leaves out."},
    {"audit_logging_options.excluded_users", NULL, NODEI_KIND_NAMES,
     TEXT_FIELD(audit.excluded_users), 0, 0, "", NULL, "Roles that the audit log leaves out."},
    {"audit_logging_options.included_categories", NULL, NODEI_KIND_SET,
     FIELD(audit.included_categories), 0, 0, "", node_audit_category_names,
     "If set, the only categories that the audit log records."},
    {"audit_logging_options.included_keyspaces", NULL, NODEI_KIND_NAMES,
     TEXT_FIELD(audit.included_keyspaces), 0, 0, "", NULL,
     "If set, the only keyspaces that the audit log records."},
    {"audit_logging_options.included_users", NULL, NODEI_KIND_NAMES,
     TEXT_FIELD(audit.included_users), 0, 0, "", NULL,
     "If set, the only roles that the audit log records."},
    {"audit_logging_options.max_log_size", NULL, NODEI_KIND_SIZE, FIELD(audit.log_size_max),
     1 * MIB, 16 * TIB, "16GiB", NULL,
     "Maximum total size of the audit log's files. The oldest are deleted."},
    {"audit_logging_options.max_queue_weight", NULL, NODEI_KIND_SIZE, FIELD(audit.queue_size_max),
     4 * KIB, 16 * GIB, "auto", auto_words,
     "Maximum size of the audit records that wait in memory for the disk."},
    {"audit_logging_options.roll_cycle", NULL, NODEI_KIND_WORD, FIELD(audit.roll_cycle), 0, 15,
     "HOURLY", node_roll_cycle_names,
     "How often the audit log begins a new file, for example `MINUTELY`, `HOURLY` or `DAILY`."},
    {"authenticator", "authenticator.class_name", NODEI_KIND_WORD, FIELD(authenticator), 0, 3,
     "AllowAllAuthenticator", authenticator_words,
     "Authentication of CQL clients. `PasswordAuthenticator` requires a role and its password."},
    {"authorizer", "authorizer.class_name", NODEI_KIND_WORD, FIELD(authorizer), 0, 3,
     "AllowAllAuthorizer", authorizer_words,
     "`CassandraAuthorizer` holds each role to the permissions that it has been granted. It "
     "requires `PasswordAuthenticator`."},
    {"auto_snapshot", NULL, NODEI_KIND_WORD, FIELD(auto_snapshot), 0, 1, "true", bool_words,
     "`true` takes a snapshot of a table before DROP or TRUNCATE removes its rows. Embedded stores "
     "and the nodes of `ringlet cluster` have `false` unless it is set."},
    {"auto_snapshot_ttl", NULL, NODEI_KIND_DURATION, FIELD(auto_snapshot_ttl_ns), 0,
     36500ull * 86400 * SECOND, "0s", NULL,
     "Time after which a new automatic snapshot is removed. With `0s` it stays until "
     "`clearsnapshot`."},
    {"batch_size_fail_threshold", NULL, NODEI_KIND_SIZE, FIELD(batch_size_fail), 1, 1 * GIB,
     "50KiB", NULL, "Multi-partition batches larger than this are rejected."},
    {"batch_size_warn_threshold", NULL, NODEI_KIND_SIZE, FIELD(batch_size_warn), 1, 1 * GIB, "5KiB",
     NULL, "Batch size above which the client receives a warning."},
    {"broadcast_address", NULL, NODEI_KIND_TEXT, TEXT_FIELD(broadcast_address), 0, 0, "", NULL,
     "HOST, without a port, at which peers reach this node, if it differs from the listen "
     "address."},
    {"broadcast_rpc_address", NULL, NODEI_KIND_TEXT, TEXT_FIELD(broadcast_rpc_address), 0, 0, "",
     NULL, "Address of this node that is advertised to clients, if it differs from `rpc_address`."},
    {"cas_contention_timeout", NULL, NODEI_KIND_DURATION, FIELD(cas_contention_timeout_ns), 10 * MS,
     3600 * SECOND, "1800ms", NULL,
     "Contention timeout of lightweight transactions (conditional writes). At SERIAL with several "
     "data centres, a write may wait for up to 20 round trips more, as long as the replicas "
     "respond. Under load, a write that has been proposed may get up to one more timeout."},
    {"cassandra_metric_names", NULL, NODEI_KIND_WORD, FIELD(cassandra_metric_names), 0, 1, "false",
     bool_words,
     "`true` adds the names used by Prometheus' JMX exporter for Cassandra to `/metrics`."},
    {"cdc_block_writes", NULL, NODEI_KIND_WORD, FIELD(cdc_block_writes), 0, 1, "false", bool_words,
     "`true` makes tables with `cdc = true` reject writes when `cdc_total_space` is full; `false` "
     "discards the oldest changes. `ringlet node` defaults to `true`. A table whose log was "
     "created at a start, as after an upgrade, discards until its feed is first read."},
    {"cdc_enabled", NULL, NODEI_KIND_WORD, FIELD(cdc_enabled), 0, 1, "true", bool_words,
     "`false` turns change data capture off on this node, even for tables with `cdc = true`, and "
     "removes the retained changes."},
    {"cdc_raw_directory", NULL, NODEI_KIND_TEXT, TEXT_FIELD(cdc_raw_directory), 0, 0, "", NULL,
     "Directory for the change logs, by default `cdc_raw` in the data directory. In another "
     "directory, each host ID and data directory path has its own subdirectory."},
    {"cdc_total_space", "cdc_total_space_in_mb", NODEI_KIND_SIZE, FIELD(cdc_total_space), 64 * KIB,
     16 * TIB, "4GiB", NULL, "Maximum size of the retained changes of all tables."},
    {"client_encryption_options.accepted_protocols", NULL, NODEI_KIND_SET, FIELD(client_protocols),
     0, 0, "TLSv1.2,TLSv1.3", protocol_words, "The TLS versions that CQL clients may use."},
    {"client_encryption_options.ca", NULL, NODEI_KIND_TEXT, TEXT_FIELD(client_ca), 0, 0, "", NULL,
     "PEM file of the CA that signs the certificates of CQL clients."},
    {"client_encryption_options.certificate", NULL, NODEI_KIND_TEXT, TEXT_FIELD(client_certificate),
     0, 0, "", NULL, "PEM file of the certificate presented to CQL clients."},
    {"client_encryption_options.enabled", NULL, NODEI_KIND_WORD, FIELD(client_encryption), 0, 1,
     "false", bool_words, "`true` enables TLS for CQL clients."},
    {"client_encryption_options.key", NULL, NODEI_KIND_TEXT, TEXT_FIELD(client_key), 0, 0, "", NULL,
     "PEM file of the private key for the certificate presented to CQL clients."},
    {"client_encryption_options.optional", NULL, NODEI_KIND_WORD, FIELD(client_encryption_optional),
     0, 1, "false", bool_words, "`true` also accepts clients without TLS on the same port."},
    {"client_encryption_options.require_client_auth", NULL, NODEI_KIND_WORD, FIELD(client_auth), 0,
     1, "false", bool_words, "`true` requires mutual TLS for CQL clients."},
    {"clock_offset_fail_threshold", NULL, NODEI_KIND_DURATION, FIELD(clock_fail_ns), 0,
     36500ull * 86400 * SECOND, "10s", NULL,
     "A node whose clock differs from the cluster's by more than this does not coordinate writes. "
     "`0s` disables the check."},
    {"clock_offset_warn_threshold", NULL, NODEI_KIND_DURATION, FIELD(clock_warn_ns), 0,
     36500ull * 86400 * SECOND, "100ms", NULL,
     "Clock offset above which a warning is logged. `0ms` disables the warning."},
    {"cluster_name", NULL, NODEI_KIND_TEXT, TEXT_FIELD(cluster_name), 0, 0, "Test Cluster", NULL,
     "Name of the cluster. Nodes with a different name are rejected. Cannot be changed later."},
    {"cluster_secret_file", NULL, NODEI_KIND_TEXT, TEXT_FIELD(cluster_secret_file), 0, 0, "", NULL,
     "File (mode 0600) with the secret shared by all nodes. A secret on a second line is also "
     "accepted, for rotation."},
    SIZE_GUARDRAIL("collection_size", MODEL_GUARD_COLLECTION_SIZE,
                   "Guardrail on the size of a collection in a statement. A collection that grows "
                   "larger over several statements is only logged."),
    SIZE_GUARDRAIL(
        "column_value_size", MODEL_GUARD_COLUMN_VALUE_SIZE,
        "Guardrail on the size of a value that is written, or of an element of a collection."),
    COUNT_GUARDRAIL("columns_per_table", MODEL_GUARD_COLUMNS_PER_TABLE, INT32_MAX,
                    "Guardrail on the number of columns of a table."),
    {"commitlog_salvage", NULL, NODEI_KIND_WORD, FIELD(commitlog_salvage), 0, 1, "false",
     bool_words,
     "Allows a store without other replicas to open with a corrupt commit log. Its tables are then "
     "unreadable until `ringlet scrub` accepts the loss. A node that has peers always opens, and "
     "fetches the data from them."},
    {"commitlog_segment_size", NULL, NODEI_KIND_SIZE, FIELD(commitlog_segment_size), 1 * MIB,
     1 * GIB, "32MiB", NULL, "Size of each commit log segment."},
    {"commitlog_sync", NULL, NODEI_KIND_WORD, FIELD(commitlog_sync), 0, 1, "periodic", sync_words,
     "When the commit log is synced: `periodic`, or `batch` to sync every COMMIT before it "
     "returns."},
    {"commitlog_sync_period", NULL, NODEI_KIND_DURATION, FIELD(commitlog_sync_period_ns), 1 * MS,
     3600 * SECOND, "10ms", NULL, "Interval between commit log syncs in `periodic` mode."},
    {"commitlog_total_space", NULL, NODEI_KIND_SIZE, FIELD(commitlog_total_space), 8 * MIB, 1 * TIB,
     "auto", auto_words,
     "Commit log size above which the oldest memtables are flushed. `auto` is twice the current "
     "size of the memtables, but at least 256 MiB."},
    {"compaction_throughput", NULL, NODEI_KIND_RATE, FIELD(compaction_throughput), 0, 1 * TIB,
     "64MiB/s", NULL, "Maximum rate of all compactions together. `0` disables the limit."},
    {"concurrent_compactors", NULL, NODEI_KIND_NUMBER, FIELD(concurrent_compactors), 0,
     NODE_LANE_THREADS_MAX, "0", NULL,
     "Maximum number of threads for compactions and index builds. A table runs up to four at a "
     "time. `0` selects half of the CPUs, from 2 to 8, as far as `memory_limit` allows."},
    {"concurrent_reads", NULL, NODEI_KIND_NUMBER, FIELD(concurrent_reads), 0, 4096, "0", NULL,
     "Maximum number of short reads that a cluster member runs at once. Scans and reads of large "
     "partitions have a second pool of this size, which runs one read for each CPU unless reads "
     "wait for the disk. `0` selects 8 for each CPU, from 32 to 128."},
    {"counter_cache_save_period", NULL, NODEI_KIND_DURATION,
     FIELD(caches[LSM_CACHE_COUNTER].save_period_ns), 0, 365 * 86400 * SECOND, "2h", NULL,
     "How often the keys of the counter cache are saved; they are also saved at shutdown. `0` "
     "disables saving and loading."},
    {"counter_cache_size", NULL, NODEI_KIND_SIZE, FIELD(caches[LSM_CACHE_COUNTER].size_max), 0,
     16 * TIB, "auto", auto_words,
     "How much of `file_cache_size` the data blocks of counter tables may use. `auto` allows all "
     "of it."},
    {"counter_write_request_timeout", NULL, NODEI_KIND_DURATION,
     FIELD(counter_write_request_timeout_ns), 10 * MS, 3600 * SECOND, "5s", NULL,
     "Timeout of counter updates."},
    {"data_disk_usage_max_disk_size", NULL, NODEI_KIND_SIZE, FIELD(data_disk_size_max), 1,
     1024 * TIB, "", no_size_words,
     "The size that the disk usage guardrail regards as 100%, if the disk has more space than "
     "that."},
    COUNT_GUARDRAIL(
        "data_disk_usage_percentage", MODEL_GUARD_LOCAL_DISK_USAGE, 100,
        "Guardrail on the percentage of its disk that the data of this node occupies. Above it, "
        "all coordinators refuse CQL writes of which this node is a replica."),
    {"dc", NULL, NODEI_KIND_TEXT, TEXT_FIELD(dc), 0, 0, "datacenter1", NULL,
     "Data centre of this node."},
    {"dc_suffix", NULL, NODEI_KIND_TEXT, TEXT_FIELD(dc_suffix), 0, 0, "", NULL,
     "Appended to the name of the data centre by the EC2 snitches."},
    {"drop_keyspace_enabled", NULL, NODEI_KIND_WORD, FIELD(drop_keyspace_enabled), 0, 1, "true",
     bool_words, "`false` makes this node reject DROP KEYSPACE."},
    {"drop_truncate_table_enabled", NULL, NODEI_KIND_WORD, FIELD(drop_truncate_table_enabled), 0, 1,
     "true", bool_words, "`false` makes this node reject DROP TABLE and TRUNCATE."},
    {"ec2_metadata_request_timeout", NULL, NODEI_KIND_DURATION, FIELD(ec2_timeout_ns), 10 * MS,
     600 * SECOND, "5s", NULL, "Timeout of each request to the instance metadata service."},
    {"ec2_metadata_token_ttl_seconds", NULL, NODEI_KIND_NUMBER, FIELD(ec2_token_ttl_s), 30, 21600,
     "21600", NULL, "Lifetime of the IMDSv2 session token."},
    {"ec2_metadata_type", NULL, NODEI_KIND_WORD, FIELD(ec2_metadata_type), 0, 1, "v2",
     metadata_type_words,
     "Version of the instance metadata service: `v2` uses a session token, `v1` does not."},
    {"ec2_metadata_url", "metadata_url", NODEI_KIND_TEXT, TEXT_FIELD(ec2_metadata_url), 0, 0,
     "http://169.254.169.254", NULL, "Base URL of the instance metadata service."},
    {"ec2_naming_scheme", NULL, NODEI_KIND_WORD, FIELD(ec2_naming_scheme), 0, 1, "standard",
     naming_words,
     "`standard` names data centre and rack `us-east-1` and `us-east-1a`; `legacy` names them "
     "`us-east` and `1a`."},
    {"endpoint_snitch", NULL, NODEI_KIND_WORD, FIELD(snitch), 0, 7, "GossipingPropertyFileSnitch",
     snitch_words,
     "Source of the data centre and rack. The default uses `dc` and `rack`; the others are "
     "`SimpleSnitch`, `Ec2Snitch` and `Ec2MultiRegionSnitch`."},
    {"file_cache_size", NULL, NODEI_KIND_SIZE, FIELD(file_cache_size), 1 * KIB, 16 * TIB, "auto",
     auto_words,
     "Size of the cache of decompressed blocks, indexes and filters. Allocated only as data is "
     "read."},
    {"hinted_handoff_enabled", NULL, NODEI_KIND_WORD, FIELD(hinted_handoff_enabled), 0, 1, "true",
     bool_words, "Whether to store hints for replicas that are down."},
    {"hinted_handoff_throttle", NULL, NODEI_KIND_SIZE, FIELD(hint_throttle), 1 * KIB, 1 * TIB,
     "32MiB", NULL,
     "Maximum size of the hints delivered per second. While the node serves clients, it uses a "
     "sixteenth of the part above 1 MiB."},
    COUNT_GUARDRAIL("in_select_cartesian_product", MODEL_GUARD_IN_CARTESIAN_PRODUCT, INT32_MAX,
                    "Guardrail on the number of combinations of the IN restrictions on the "
                    "partition key or on the clustering key."),
    {"internode_application_send_queue_capacity", NULL, NODEI_KIND_SIZE,
     FIELD(internode_queue_size), 1 * MIB, 1 * GIB, "auto", auto_words,
     "Maximum size of the messages queued for one peer. Further messages are dropped and counted."},
    {"internode_compression", NULL, NODEI_KIND_WORD, FIELD(internode_compression), 0, 2, "dc",
     compression_words,
     "Which internode traffic is compressed: `dc` (between data centres), `all` or `none`."},
    COUNT_GUARDRAIL("items_per_collection", MODEL_GUARD_ITEMS_PER_COLLECTION, INT32_MAX,
                    "Guardrail on the number of elements of a collection in a statement. A "
                    "collection that grows larger over several statements is only logged."),
    {"key_cache_size", NULL, NODEI_KIND_SIZE, FIELD(caches[LSM_CACHE_KEY].size_max), 0, 16 * TIB,
     "auto", auto_words,
     "How much of `file_cache_size` the indexes of SSTables may use. `auto` allows all of it."},
    COUNT_GUARDRAIL("keyspaces", MODEL_GUARD_KEYSPACES, INT32_MAX,
                    "Guardrail on the number of keyspaces, without the system keyspaces."),
    {"listen_address", NULL, NODEI_KIND_TEXT, TEXT_FIELD(listen_address), 0, 0, "127.0.0.1", NULL,
     "Address on which `storage_port` is opened. `listen=HOST:PORT` sets both."},
    {"logging_levels", NULL, NODEI_KIND_TEXT, TEXT_FIELD(logging_levels), 0, 0, "", NULL,
     "Log levels as `module=LEVEL,…`, for example `lsm=DEBUG,replication.gossip=TRACE`."},
    COUNT_GUARDRAIL("materialized_views_per_table", MODEL_GUARD_VIEWS_PER_TABLE, INT32_MAX,
                    "Guardrail on the number of materialized views of a table."),
    {"loopback_groups", NULL, NODEI_KIND_NAMES, TEXT_FIELD(loopback_groups), 0, 0, "", NULL,
     "Groups of this machine, by name or number, whose members count as `loopback_users`."},
    {"loopback_users", NULL, NODEI_KIND_NAMES, TEXT_FIELD(loopback_users), 0, 0, "", NULL,
     "Users of this machine, by name or number, whom `AllowAllAuthenticator` admits to the CQL "
     "port besides the node's own user and root."},
    {"max_hint_window", NULL, NODEI_KIND_DURATION, FIELD(max_hint_window_ns), 0,
     30 * 86400 * SECOND, "3h", NULL,
     "No new hints are stored for a node that has been down longer than this."},
    {"max_hints_size", NULL, NODEI_KIND_SIZE, FIELD(hints_size_max), 1 * MIB, 16 * TIB, "1GiB",
     NULL,
     "Maximum total size of the hints stored on this node. Those for one node take at most three "
     "quarters of it."},
    {"maximum_timestamp_fail_threshold", NULL, NODEI_KIND_DURATION, FIELD(ts_ahead_fail_ns), 0,
     36500ull * 86400 * SECOND, "0ms", NULL,
     "Rejects a write whose explicit timestamp (`USING TIMESTAMP`, `writetime`) is more than this "
     "ahead of the clock. `0ms` disables the check."},
    {"maximum_timestamp_warn_threshold", NULL, NODEI_KIND_DURATION, FIELD(ts_ahead_warn_ns), 0,
     36500ull * 86400 * SECOND, "0ms", NULL,
     "Like `maximum_timestamp_fail_threshold`, but only warns."},
    {"memory_limit", NULL, NODEI_KIND_SIZE, FIELD(memory_limit), NODEI_MEMORY_LIMIT_MIN, 16 * TIB,
     "auto", auto_words,
     "Memory of the node or embedded store, at least 64 MiB. The sizes that are `auto` are derived "
     "from it. `auto` selects a quarter of the machine's memory or of the cgroup's limit, but "
     "limits the block cache to 512 MiB and the memtables to 256 MiB, or 64 MiB in a standalone "
     "store."},
    {"memtable_flush_writers", NULL, NODEI_KIND_NUMBER, FIELD(memtable_flush_writers), 0,
     NODE_LANE_THREADS_MAX, "0", NULL,
     "Maximum number of tables that are flushed at once. `0` selects a quarter of the CPUs, from 2 "
     "to 4, as far as `memory_limit` allows."},
    {"memtable_heap_space", "memtable_space", NODEI_KIND_SIZE, FIELD(memtable_space), 1 * MIB,
     1 * TIB, "auto", auto_words,
     "Maximum total size of all memtables. Writers wait at the limit. Alias: `memtable_space`."},
    {"metadata_log_entries", NULL, NODEI_KIND_NUMBER, FIELD(metadata_log_entries), 16, 1000000,
     "1000", NULL,
     "Number of recent schema and membership changes retained for other nodes to fetch. At least "
     "16."},
    {"metadata_request_timeout", NULL, NODEI_KIND_DURATION, FIELD(metadata_timeout_ns), 100 * MS,
     3600 * SECOND, "10s", NULL, "Timeout of schema and membership changes."},
    {"minimum_timestamp_fail_threshold", NULL, NODEI_KIND_DURATION, FIELD(ts_behind_fail_ns), 0,
     36500ull * 86400 * SECOND, "0ms", NULL,
     "Like `maximum_timestamp_fail_threshold`, but for timestamps behind the clock."},
    {"minimum_timestamp_warn_threshold", NULL, NODEI_KIND_DURATION, FIELD(ts_behind_warn_ns), 0,
     36500ull * 86400 * SECOND, "0ms", NULL,
     "Like `minimum_timestamp_fail_threshold`, but only warns."},
    {"native_transport_idle_timeout", NULL, NODEI_KIND_DURATION, FIELD(native_idle_timeout_ns), 0,
     365 * 86400 * SECOND, "0ms", NULL,
     "CQL connections that are idle longer than this are closed. `0ms` disables the timeout."},
    {"native_transport_max_concurrent_connections", NULL, NODEI_KIND_NUMBER,
     FIELD(native_connections_max), 0, 1000000, "0", NULL,
     "Maximum number of CQL connections. `0` disables the limit."},
    {"native_transport_max_concurrent_connections_per_ip", NULL, NODEI_KIND_NUMBER,
     FIELD(native_connections_per_address_max), 0, 1000000, "0", NULL,
     "Maximum number of CQL connections from one address. `0` disables the limit."},
    {"native_transport_max_frame_size", NULL, NODEI_KIND_SIZE, FIELD(native_frame_size_max),
     64 * KIB, 256 * MIB, "16MiB", NULL,
     "Maximum size of a message from a CQL client. Larger messages are rejected."},
    {"native_transport_max_read_data_in_flight", NULL, NODEI_KIND_SIZE, FIELD(native_read_data_max),
     1 * MIB, 1 * TIB, "auto", auto_words,
     "Maximum size of the rows that reads, conditional writes and transactions hold. At the limit, "
     "they wait and clients are served in turn."},
    {"native_transport_max_request_data_in_flight", NULL, NODEI_KIND_SIZE,
     FIELD(native_transport_max_request_data), 1 * MIB, 1 * TIB, "auto", auto_words,
     "Maximum size of the incoming messages and running requests of CQL clients. At the limit, the "
     "node stops reading from clients, or returns Overloaded to clients that set "
     "THROW_ON_OVERLOAD."},
    {"native_transport_max_request_data_in_flight_per_ip", NULL, NODEI_KIND_SIZE,
     FIELD(native_request_data_per_address_max), 0, 1 * TIB, "0MiB", NULL,
     "Limit on in-flight request data from one client address. `0MiB` means half of the total "
     "limit. At least 128 KiB; a message larger than the limit is never accepted."},
    {"native_transport_max_response_data_in_flight", NULL, NODEI_KIND_SIZE,
     FIELD(native_response_data_max), 1 * MIB, 1 * TIB, "auto", auto_words,
     "Maximum size of the responses being built or not yet read by clients. At the limit, pages "
     "end early, unpaged results are rejected and the node stops reading requests."},
    {"native_transport_max_response_data_in_flight_per_ip", NULL, NODEI_KIND_SIZE,
     FIELD(native_response_data_per_address_max), 0, 1 * TIB, "0MiB", NULL,
     "Limit on in-flight response data for one client address. `0MiB` means half of the total "
     "limit."},
    {"native_transport_port", NULL, NODEI_KIND_NUMBER, FIELD(native_transport_port), 0, 65535,
     "9042", NULL, "Port on which `ringlet node` serves CQL clients. `0` selects any free port."},
    {"num_tokens", NULL, NODEI_KIND_NUMBER, FIELD(num_tokens), 1, RING_TOKENS_MAX, "16", NULL,
     "Number of tokens that a node takes when it joins."},
    {"otlp_endpoint", NULL, NODEI_KIND_TEXT, TEXT_FIELD(otlp_endpoint), 0, 0, "", NULL,
     "URL of an OpenTelemetry collector, such as `http://127.0.0.1:4318`. It receives the spans of "
     "requests whose custom payload has a sampled `traceparent`."},
    COUNT_GUARDRAIL("page_size", MODEL_GUARD_PAGE_SIZE, INT32_MAX,
                    "Guardrail on the page size of a SELECT, in rows."),
    COUNT_GUARDRAIL("partition_keys_in_select", MODEL_GUARD_PARTITION_KEYS_IN_SELECT, INT32_MAX,
                    "Guardrail on the number of partitions that a SELECT names."),
    SIZE_GUARDRAIL(
        "partition_size", MODEL_GUARD_PARTITION_SIZE,
        "A larger partition in a new SSTable is logged as an error. No write is refused."),
    {"permissions_validity", NULL, NODEI_KIND_DURATION, FIELD(permissions_validity_ns), 0,
     3600 * SECOND, "2s", NULL,
     "How long permissions are cached. Access is denied if they cannot be read again by then."},
    {"phi_convict_threshold", NULL, NODEI_KIND_NUMBER, FIELD(phi_convict_threshold), 5, 16, "8",
     NULL, "Suspicion level (phi) at which the failure detector marks a node as down."},
    {"prepared_statements_cache_size", NULL, NODEI_KIND_SIZE, FIELD(prepared_statements_size),
     64 * KIB, 1 * TIB, "auto", auto_words,
     "Size of the prepared statement cache. The least recently used statements are evicted first."},
    {"rack", NULL, NODEI_KIND_TEXT, TEXT_FIELD(rack), 0, 0, "rack1", NULL, "Rack of this node."},
    {"range_request_timeout", NULL, NODEI_KIND_DURATION, FIELD(range_request_timeout_ns), 10 * MS,
     3600 * SECOND, "10s", NULL, "Timeout of each page of a range read."},
    LEVEL_GUARDRAIL("read_consistency_levels", MODEL_GUARD_READ_CONSISTENCY,
                    "Guardrail: the consistency levels at which reads are refused, such as `[ALL, "
                    "EACH_QUORUM]`."),
    {"read_request_timeout", NULL, NODEI_KIND_DURATION, FIELD(read_request_timeout_ns), 10 * MS,
     3600 * SECOND, "5s", NULL, "Timeout of partition reads."},
    {"repair_interval", NULL, NODEI_KIND_DURATION, FIELD(repair_interval_ns), 0,
     3650 * 86400 * SECOND, "3d", NULL,
     "How often auto repair compares each member's primary ranges with their other replicas. "
     "Tables whose `gc_grace_seconds` is below three days are compared up to 72 times as often. "
     "`0` "
     "disables it; tombstones are then not purged where there are several replicas."},
    {"repair_throughput", NULL, NODEI_KIND_RATE, FIELD(repair_throughput), 0, 1 * TIB, "16MiB/s",
     NULL, "Maximum rate at which auto repair compares data. `0` disables the limit."},
    {"replace", NULL, NODEI_KIND_TEXT, TEXT_FIELD(replace), 0, 0, "", NULL,
     "Dead member that this joining node replaces: HOST, HOST:PORT or a host id. Append "
     "`,force` to accept the loss of quorum writes that only it may have."},
    {"roles_validity", "credentials_validity", NODEI_KIND_DURATION, FIELD(roles_validity_ns), 0,
     3600 * SECOND, "2s", NULL,
     "How long roles and passwords are cached before they are read again."},
    {"row_cache_save_period", NULL, NODEI_KIND_DURATION,
     FIELD(caches[LSM_CACHE_ROW].save_period_ns), 0, 365 * 86400 * SECOND, "4h", NULL,
     "How often the keys of the row cache are saved; they are also saved at shutdown. `0` disables "
     "saving and loading."},
    {"row_cache_size", NULL, NODEI_KIND_SIZE, FIELD(caches[LSM_CACHE_ROW].size_max), 0, 16 * TIB,
     "auto", auto_words,
     "Size of the row cache, which only tables with `rows_per_partition` in their `caching` option "
     "use. Allocated only as data is read."},
    {"rpc_address", NULL, NODEI_KIND_TEXT, TEXT_FIELD(rpc_address), 0, 0, "", NULL,
     "Address on which `native_transport_port` is opened for CQL clients. `cql=HOST:PORT` sets "
     "both. Defaults to `listen_address` if that is a loopback address, otherwise to `127.0.0.1`."},
    {"scrubber_interval", NULL, NODEI_KIND_DURATION, FIELD(scrubber_interval_ns), 0,
     3650 * 86400 * SECOND, "1h", NULL,
     "How often a node starts to check all its files in the background. `0` disables the "
     "scrubber."},
    {"scrubber_throughput", NULL, NODEI_KIND_RATE, FIELD(scrubber_throughput), 1 * KIB, 1 * TIB,
     "4MiB/s", NULL, "Maximum rate at which the background scrubber reads."},
    COUNT_GUARDRAIL("secondary_indexes_per_table", MODEL_GUARD_INDEXES_PER_TABLE, INT32_MAX,
                    "Guardrail on the number of indexes of a table."),
    {"seed_provider.class_name", NULL, NODEI_KIND_TEXT, TEXT_FIELD(seed_provider), 0, 0,
     "SimpleSeedProvider", seed_provider_words,
     "Seed provider, written in YAML as in cassandra.yaml. No other provider is supported."},
    {"seeds", "seed_provider.parameters.seeds", NODEI_KIND_TEXT, TEXT_FIELD(seeds), 0, 0, "", NULL,
     "Nodes to contact to discover the cluster, as HOST:PORT,… Alias: "
     "`seed_provider.parameters.seeds`."},
    {"server_encryption_options.accepted_protocols", NULL, NODEI_KIND_SET,
     FIELD(internode_protocols), 0, 0, "TLSv1.2,TLSv1.3", protocol_words,
     "The TLS versions on the storage port and on connections to other nodes."},
    {"server_encryption_options.ca", NULL, NODEI_KIND_TEXT, TEXT_FIELD(internode_ca), 0, 0, "",
     NULL, "PEM file of the CA that signs the nodes' certificates."},
    {"server_encryption_options.certificate", NULL, NODEI_KIND_TEXT,
     TEXT_FIELD(internode_certificate), 0, 0, "", NULL, "PEM file of this node's certificate."},
    {"server_encryption_options.internode_encryption", NULL, NODEI_KIND_WORD,
     FIELD(internode_encryption), 0, 1, "none", encryption_words,
     "`all` enables TLS between nodes."},
    {"server_encryption_options.key", NULL, NODEI_KIND_TEXT, TEXT_FIELD(internode_key), 0, 0, "",
     NULL, "PEM file of this node's private key."},
    {"server_encryption_options.require_client_auth", NULL, NODEI_KIND_WORD,
     FIELD(internode_client_auth), 0, 1, "false", bool_words,
     "`true` requires mutual TLS on the storage port."},
    {"slow_query_log_timeout", NULL, NODEI_KIND_DURATION, FIELD(slow_query_log_timeout_ns), 0,
     3600 * SECOND, "500ms", NULL,
     "A CQL `SELECT` or an SQL statement that takes longer is logged. `0` disables the log, also "
     "for scans."},
    {"start_native_transport", NULL, NODEI_KIND_WORD, FIELD(start_native_transport), 0, 1, "true",
     bool_words, "Whether `ringlet node` serves CQL clients."},
    {"storage_port", NULL, NODEI_KIND_NUMBER, FIELD(storage_port), 1, 65535, "7000", NULL,
     "HTTP port used by other nodes, SQL connections and the `ringlet` program."},
    {"stream_throughput_outbound", NULL, NODEI_KIND_RATE, FIELD(stream_throughput), 0, 1 * TIB,
     "24MiB/s", NULL,
     "Maximum rate of streaming to members that take over ranges. `0` disables the limit. `ringlet "
     "setstreamthroughput` changes it at run time."},
    COUNT_GUARDRAIL("tables", MODEL_GUARD_TABLES, INT32_MAX,
                    "Guardrail on the number of tables and views outside the system keyspaces."),
    {"tombstone_failure_threshold", NULL, NODEI_KIND_NUMBER, FIELD(tombstone_failure_threshold), 0,
     INT32_MAX, "100000", NULL,
     "A CQL query without a page size fails if it passes more tombstones than this in a partition "
     "or a token range. One with a page size reads on until its timeout. Tombstones past "
     "`gc_grace_seconds` do not count."},
    {"tombstone_warn_threshold", NULL, NODEI_KIND_NUMBER, FIELD(tombstone_warn_threshold), 0,
     INT32_MAX, "1000", NULL,
     "The client is warned if a page of a CQL query passes more tombstones than this."},
    {"transaction_size_max", NULL, NODEI_KIND_SIZE, FIELD(transaction_size_max), 1 * KIB, 1 * GIB,
     "auto", auto_words,
     "Maximum size of the writes that one transaction keeps in memory. In a standalone store, a "
     "larger transaction continues in temporary files."},
    {"unlogged_batch_across_partitions_warn_threshold", NULL, NODEI_KIND_NUMBER,
     FIELD(unlogged_batch_partitions_warn), 0, UINT32_MAX, "10", NULL,
     "Number of partitions in an unlogged batch above which the client receives a warning."},
    LEVEL_GUARDRAIL(
        "write_consistency_levels", MODEL_GUARD_WRITE_CONSISTENCY,
        "Guardrail: the consistency levels at which writes are refused, such as `[ANY, ALL]`."),
    {"write_request_timeout", NULL, NODEI_KIND_DURATION, FIELD(write_request_timeout_ns), 10 * MS,
     3600 * SECOND, "10s", NULL, "Timeout of writes."},
};
const size_t nodei_option_count = BASE_COUNT(nodei_options);

/* The options that the ringlet.yaml of an untrusted data directory may set, each with its largest
 * permitted value. A limit of 0 permits any valid value.
 *
 * An option is unsafe unless it is listed here. List one only if a standalone store uses it and no
 * value up to the limit can make the process listen, connect, use another path or exhaust the
 * machine. docs/security.md, "Untrusted data directories", repeats this list. */
const struct nodei_safe_option nodei_safe_options[] = {
    {"auto_snapshot", 0},
    {"auto_snapshot_ttl", 0},
    {"batch_size_fail_threshold", 0},
    {"batch_size_warn_threshold", 0},
    {"cdc_block_writes", 0},
    {"cdc_enabled", 0},
    {"cdc_total_space", 16 * GIB},
    {"cluster_name", 0},
    {"commitlog_segment_size", 128 * MIB},
    {"commitlog_sync", 0},
    {"commitlog_sync_period", 0},
    {"commitlog_total_space", 8 * GIB},
    {"compaction_throughput", 0},
    {"concurrent_compactors", 8},
    {"counter_cache_save_period", 0},
    {"counter_cache_size", 0},
    {"dc", 0},
    {"drop_keyspace_enabled", 0},
    {"drop_truncate_table_enabled", 0},
    {"file_cache_size", 1 * GIB},
    {"key_cache_size", 0},
    {"maximum_timestamp_fail_threshold", 0},
    {"maximum_timestamp_warn_threshold", 0},
    {"memory_limit", 2 * GIB},
    {"memtable_flush_writers", 8},
    {"memtable_heap_space", 1 * GIB},
    {"minimum_timestamp_fail_threshold", 0},
    {"minimum_timestamp_warn_threshold", 0},
    {"rack", 0},
    {"range_request_timeout", 60 * SECOND},
    {"read_request_timeout", 60 * SECOND},
    {"row_cache_save_period", 0},
    {"row_cache_size", 1 * GIB},
    {"slow_query_log_timeout", 0},
    {"tombstone_failure_threshold", 0},
    {"tombstone_warn_threshold", 0},
    {"transaction_size_max", 0},
    {"unlogged_batch_across_partitions_warn_threshold", 0},
    {"write_request_timeout", 60 * SECOND},
};
const size_t nodei_safe_option_count = BASE_COUNT(nodei_safe_options);
