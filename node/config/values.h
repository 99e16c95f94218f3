/* The part of the features' interface (node/README.md) that describes the configuration. A node's
 * values are in node->settings. */
#ifndef NODE_CONFIG_VALUES_H
#define NODE_CONFIG_VALUES_H

#include "lsm/core/cache_options.h"
#include "model/guardrail/guardrail.h"
#include "net/net.h"
#include "node/config/config.h"

/* The values of audit_logging_options. docs/reference/access.md describes each of them. */

#define NODE_AUDIT_OPTION_PREFIX "audit_logging_options."

/* Cassandra's categories of audit records. */
enum node_audit_category {
    NODE_AUDIT_QUERY,
    NODE_AUDIT_DML,
    NODE_AUDIT_DDL,
    NODE_AUDIT_DCL,
    NODE_AUDIT_OTHER,
    NODE_AUDIT_AUTH,
    NODE_AUDIT_ERROR,
    NODE_AUDIT_PREPARE
};
/* The names of the categories and of the roll cycles. Both lists end with NULL. */
extern const char *const node_audit_category_names[];
extern const char *const node_roll_cycle_names[];
/* The length of each roll cycle in minutes, indexed like the names. */
extern const unsigned node_roll_cycle_minutes[];

enum { NODE_AUDIT_NAMES_SIZE = 1024 };

struct node_audit_options {
    uint64_t enabled, block;
    char dir[1024]; /* empty: `audit` in the data directory */
    /* Names that are separated by commas, with optional blanks around each. */
    char included_keyspaces[NODE_AUDIT_NAMES_SIZE], excluded_keyspaces[NODE_AUDIT_NAMES_SIZE];
    char included_users[NODE_AUDIT_NAMES_SIZE], excluded_users[NODE_AUDIT_NAMES_SIZE];
    uint64_t included_categories, excluded_categories; /* one bit for each category */
    uint64_t roll_cycle;                               /* an index into node_roll_cycle_names */
    uint64_t queue_size_max, log_size_max;             /* bytes */
};

/* The configuration, with one field per option. All numeric fields are 64 bits wide, so that one
 * table can describe them. */
struct node_settings {
    char cluster_name[128];
    char listen_address[NET_HOST_SIZE];
    char broadcast_address[NET_HOST_SIZE]; /* empty: listen_address */
    char seeds[4096];                      /* comma-separated HOST:PORT; may be empty */
    char dc[64], rack[64];
    char replace[NET_ADDRESS_SIZE]; /* the dead member that this node replaces; empty: none */
    char cluster_secret_file[1024]; /* empty: none */
    char seed_provider[64];
    char internode_certificate[1024], internode_key[1024], internode_ca[1024];
    /* True if the node is a cluster member: `listen` or `seeds` was set, or it is a daemon. */
    uint64_t is_cluster_member;
    uint64_t storage_port, num_tokens;
    /* Indexes into the options' lists of words. */
    uint64_t snitch, internode_compression, internode_encryption, internode_client_auth;
    uint64_t hinted_handoff_enabled, max_hint_window_ns, hints_size_max, hint_throttle;
    /* 0 disables auto repair or the rate limit. */
    uint64_t repair_interval_ns, repair_throughput, stream_throughput;
    uint64_t scrubber_interval_ns, scrubber_throughput, commitlog_salvage;
    uint64_t phi_convict_threshold, internode_queue_size;
    uint64_t read_request_timeout_ns, range_request_timeout_ns, cas_contention_timeout_ns,
        counter_write_request_timeout_ns, metadata_timeout_ns;
    uint64_t slow_query_log_timeout_ns; /* 0 disables the log */
    uint64_t metadata_log_entries;      /* number of entries retained */
    uint64_t native_transport_max_request_data;
    /* The address on which a daemon serves the native protocol, and the address that it advertises
     * (empty: rpc_address). */
    char rpc_address[NET_HOST_SIZE], broadcast_rpc_address[NET_HOST_SIZE];
    uint64_t start_native_transport, native_transport_port;
    uint64_t cassandra_metric_names; /* /metrics also has the names of Cassandra's JMX exporter */
    uint64_t serves_cql;             /* `cql` was set */
    uint64_t native_connections_max, native_connections_per_address_max; /* 0: no limit */
    /* Limits per client address; 0 selects half of the total limit. */
    uint64_t native_request_data_per_address_max, native_response_data_per_address_max;
    uint64_t native_response_data_max, native_read_data_max;
    uint64_t native_frame_size_max, native_idle_timeout_ns, prepared_statements_size;
    char client_certificate[1024], client_key[1024], client_ca[1024];
    uint64_t client_encryption, client_encryption_optional, client_auth;
    uint64_t authenticator;             /* odd values select PasswordAuthenticator */
    uint64_t allow_all_beyond_loopback; /* AllowAllAuthenticator may serve a non-loopback address */
    char loopback_users[512], loopback_groups[512]; /* whom it admits on loopback */
    uint64_t roles_validity_ns;                     /* how long credentials and roles are cached */
    uint64_t authorizer;                            /* odd values select CassandraAuthorizer */
    uint64_t permissions_validity_ns;               /* how long permissions are cached */
    struct node_audit_options audit;
    uint64_t memtable_space, file_cache_size;
    struct lsm_cache_options caches[LSM_CACHE_COUNT];
    uint64_t commitlog_sync; /* enum lsm_sync */
    uint64_t commitlog_sync_period_ns, commitlog_segment_size, commitlog_total_space;
    uint64_t compaction_throughput; /* bytes per second; 0: no limit */
    /* Thread limits as configured, where 0 is automatic (nodei_settings_get_pool_sizes()). */
    uint64_t concurrent_reads, concurrent_compactors, memtable_flush_writers;
    uint64_t transaction_size_max;
    uint64_t auto_snapshot, auto_snapshot_ttl_ns; /* a TTL of 0 keeps the snapshots */
    uint64_t cdc_enabled, cdc_block_writes, cdc_total_space;
    char cdc_raw_directory[1024]; /* empty: cdc_raw in the data directory */
    /* Thresholds for CQL batches. */
    uint64_t batch_size_warn, batch_size_fail, unlogged_batch_partitions_warn;
    uint64_t tombstone_warn_threshold, tombstone_failure_threshold;
    struct model_guardrails guardrails;
    uint64_t data_disk_size_max; /* for the disk usage guardrail; UINT64_MAX: no limit */
    /* Limits on how far an explicit write timestamp may be ahead of or behind the clock; 0:
     * disabled. */
    uint64_t ts_ahead_warn_ns, ts_ahead_fail_ns, ts_behind_warn_ns, ts_behind_fail_ns;
    uint64_t clock_warn_ns, clock_fail_ns; /* offset from cluster time; 0: disabled */
    uint64_t write_request_timeout_ns;
    char logging_levels[512]; /* LOGGER=LEVEL,... (see base/log.h) */
    char otlp_endpoint[1024]; /* URL; empty: none */
    char ignored[8192];       /* ignored cassandra.yaml options, as "a, b" */
    char unenforced[1024];    /* likewise, the options that are logged as warnings */
    /* The first option in an untrusted ringlet.yaml that was not applied; empty: none. */
    char rejected_option[192];
    uint64_t drop_keyspace_enabled, drop_truncate_table_enabled;
    uint64_t client_protocols, internode_protocols; /* bit masks of enum net_tls_protocol */
    /* The EC2 snitches (snitch.h): */
    char ec2_metadata_url[256], dc_suffix[32];
    uint64_t ec2_metadata_type, ec2_naming_scheme, ec2_token_ttl_s, ec2_timeout_ns;
    uint64_t memory_limit;
    /* The shares of memory_limit that have no option, in bytes: for flushes, compactions and index
     * builds; for loaded Bloom filters; and for the requests of peers. */
    uint64_t background_memory, filter_memory, internode_inbound_size;
};

/* Parses `value` and sets the option. Returns CONFIG if the name is unknown (the message suggests
 * the closest one) or the value is invalid (the message describes the valid ones). */
BASE_MUST int node_settings_set(struct node_settings *settings, const char *name, const char *value,
                                struct base_err *err);

/* Calls `each` for every option with its value as text. */
int node_settings_each(const struct node_settings *settings,
                       int (*each)(void *ctx, const char *name, const char *value), void *ctx);

/* Parses a size such as "64MiB" into bytes. Returns false if `text` is not a size. */
bool node_parse_size(const char *text, uint64_t *bytes);
/* Parses a duration such as "12h" into nanoseconds. Returns false if `text` is not a duration. */
bool node_parse_duration(const char *text, uint64_t *ns);

#define NODE_SNITCH_PACKAGE "org.apache.cassandra.locator."

/* Returns the snitch's class name, with the Java package. */
const char *node_snitch_class(const struct node_settings *settings);
/* Return the node's data centre and rack, which are final after nodei_snitch_locate. */
const char *node_snitch_dc(const struct node_settings *settings);
const char *node_snitch_rack(const struct node_settings *settings);

#endif
