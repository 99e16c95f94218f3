/* system_views, Cassandra's virtual tables that report the node's activity. Columns for values that
 * Ringlet does not measure are null. */
#include <arpa/inet.h>
#include <math.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/redact/redact.h"
#include "lsm/activity/activity.h"
#include "lsm/lsm.h"
#include "node/system/system.h"
#include "replication/replication.h"

/* Settings and caches. */

static int put_setting(void *ctx, const char *name, const char *value)
{
    struct nodei_fill *fill = ctx;
    nodei_fill_text(fill, "name", name);
    nodei_fill_text(fill, "value", value);
    nodei_fill_finish_row(fill);
    return fill->rc;
}

static void fill_settings(struct nodei_fill *fill)
{
    int rc = node_settings_each(&fill->node->settings, put_setting, fill);
    BASE_ASSERT(rc == fill->rc);
}

static void put_cache(struct nodei_fill *fill, const char *name, const struct lsm_cache_stats *s)
{
    nodei_fill_text(fill, "name", name);
    nodei_fill_count(fill, "capacity_bytes", s->capacity_bytes);
    nodei_fill_int(fill, "entry_count", s->entries > INT32_MAX ? INT32_MAX : (int32_t)s->entries);
    nodei_fill_count(fill, "hit_count", s->hits);
    nodei_fill_double(fill, "hit_ratio", s->requests ? (double)s->hits / (double)s->requests : 0);
    nodei_fill_count(fill, "request_count", s->requests);
    nodei_fill_count(fill, "size_bytes", s->size_bytes);
    nodei_fill_finish_row(fill);
}

/* The block cache is reported as "chunks", which is Cassandra's name for it. */
static void fill_caches(struct nodei_fill *fill)
{
    static const char *const names[LSM_CACHE_COUNT] = {
        [LSM_CACHE_KEY] = "keys", [LSM_CACHE_ROW] = "rows", [LSM_CACHE_COUNTER] = "counters"};
    struct lsm_stats s;
    lsm_get_stats(fill->node->store, &s);
    struct lsm_cache_stats cache = {.entries = s.cache_entries,
                                    .size_bytes = s.cache_bytes,
                                    .capacity_bytes = fill->node->settings.file_cache_size,
                                    .hits = s.cache_hits,
                                    .requests = s.cache_hits + s.cache_misses};
    put_cache(fill, "chunks", &cache);
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        lsm_cache_get_stats(fill->node->store, which, &cache);
        put_cache(fill, names[which], &cache);
    }
}

/* Snapshots. Their true size changes with every compaction, and finding it would need the disk. */

static void fill_snapshots(struct nodei_fill *fill)
{
    struct node_backups *b = fill->node->backups;
    if (!b)
        return;

    pthread_mutex_lock(&b->list_mutex);
    for (size_t i = 0; i < b->snapshots.count; i++) {
        const struct node_table_snapshot *s = &b->snapshots.items[i];
        nodei_fill_text(fill, "name", s->tag);
        nodei_fill_text(fill, "keyspace_name", s->keyspace);
        nodei_fill_text(fill, "table_name", s->table);
        nodei_fill_bool(fill, "ephemeral", false);
        nodei_fill_count(fill, "size_on_disk", s->size_bytes);
        if (s->created_ms)
            nodei_fill_bigint(fill, "created_at", s->created_ms);
        if (s->expires_ms)
            nodei_fill_bigint(fill, "expires_at", s->expires_ms);
        nodei_fill_finish_row(fill);
    }
    pthread_mutex_unlock(&b->list_mutex);
}

/* Thread pools. */

static void put_pool(struct nodei_fill *fill, const struct node_stage_stats *pool)
{
    nodei_fill_text(fill, "name", pool->name);
    nodei_fill_int(fill, "active_tasks", (int32_t)pool->active);
    nodei_fill_int(fill, "active_tasks_limit", (int32_t)pool->threads_max);
    nodei_fill_int(fill, "pending_tasks",
                   pool->pending > INT32_MAX ? INT32_MAX : (int32_t)pool->pending);
    nodei_fill_count(fill, "blocked_tasks", 0);
    nodei_fill_count(fill, "blocked_tasks_all_time", 0);
    nodei_fill_count(fill, "completed_tasks", pool->completed);
    nodei_fill_finish_row(fill);
}

static void fill_thread_pools(struct nodei_fill *fill)
{
    struct node_stage_stats pool;
    for (int i = 0; fill->repl && i < NODE_STAGES; i++) {
        node_cluster_get_stage_stats(fill->node, i, &pool);
        put_pool(fill, &pool);
    }
    for (int i = 0; i < BASE_LANE_COUNT; i++) {
        node_get_lane_stats(fill->node, i, &pool);
        put_pool(fill, &pool);
    }
}

/* The cluster. */

/* Sets the address and the port. Returns false, and sets at most the port, for a host name. */
static bool put_address(struct nodei_fill *fill, struct base_slice address)
{
    char host[NET_HOST_SIZE];
    uint16_t port;
    if (!nodei_split_address(address, host, &port))
        return false;
    nodei_fill_int(fill, "port", port);
    return nodei_fill_inet(fill, "address", host);
}

static void fill_pending_hints(struct nodei_fill *fill)
{
    for (size_t i = 0; fill->repl && i < fill->ring->member_count; i++) {
        const struct ring_member *m = &fill->ring->members[i];
        struct repl_peer_info info;
        repl_peer_get(fill->repl, i, &info);
        if (info.hint_count == 0)
            continue;
        nodei_fill_uuid(fill, "host_id", m->host_id);
        put_address(fill, m->address);
        nodei_fill_put(fill, "dc", m->dc);
        nodei_fill_put(fill, "rack", m->rack);
        nodei_fill_text(fill, "status", info.alive ? "UP" : "DOWN");
        nodei_fill_count(fill, "total_size", info.hints_bytes);
        nodei_fill_int(fill, "corrupted_files", 0);
        nodei_fill_finish_row(fill);
    }
}

/* Sets the columns of one gossip state and its version. All states of a member share one
 * version. */
static void put_state(struct nodei_fill *fill, const char *name, uint32_t version,
                      struct base_slice value)
{
    char column[64];
    nodei_fill_put(fill, name, value);
    snprintf(column, sizeof column, "%s_version", name);
    nodei_fill_int(fill, column, (int32_t)version);
}

static void put_text_state(struct nodei_fill *fill, const char *name, uint32_t version,
                           const char *value)
{
    put_state(fill, name, version, base_slice_str(value));
}

static void put_gossip(struct nodei_fill *fill, const struct ring_member *m,
                       const struct repl_peer_info *info)
{
    const char *status = m->state == RING_MEMBER_JOINING   ? "BOOT"
                         : m->state == RING_MEMBER_LEAVING ? "LEAVING"
                         : info->alive                     ? "NORMAL"
                                                           : "shutdown";
    char text[64];
    if (!put_address(fill, m->address)) { /* the key must be an IP address, not a host name */
        nodei_fill_discard_row(fill);
        return;
    }

    nodei_fill_int(fill, "generation", (int32_t)info->generation);
    nodei_fill_int(fill, "heartbeat", (int32_t)info->version);
    put_text_state(fill, "status", info->version, status);
    put_text_state(fill, "status_with_port", info->version, status);
    put_state(fill, "dc", info->version, m->dc);
    put_state(fill, "rack", info->version, m->rack);
    put_state(fill, "internal_address_and_port", info->version, m->address);

    snprintf(text, sizeof text, "%llu", (unsigned long long)info->load_bytes);
    put_text_state(fill, "load", info->version, text);
    put_text_state(fill, "host_id", info->version, base_uuid_text(m->host_id).text);
    put_text_state(fill, "schema", info->version,
                   base_uuid_text(node_schema_version(nodei_cluster_name(fill), info->epoch)).text);

    put_text_state(fill, "rpc_ready", info->version, info->native.address_len ? "true" : "false");
    if (info->native.release[0])
        put_text_state(fill, "release_version", info->version, info->native.release);
    if (info->native.address_len && inet_ntop(info->native.address_len == 4 ? AF_INET : AF_INET6,
                                              info->native.address, text, sizeof text)) {
        char endpoint[NET_ADDRESS_SIZE];
        put_text_state(fill, "rpc_address", info->version, text);
        snprintf(endpoint, sizeof endpoint, info->native.address_len == 4 ? "%s:%u" : "[%s]:%u",
                 text, info->native.port);
        put_text_state(fill, "native_address_and_port", info->version, endpoint);
    }

    nodei_fill_int(fill, "tokens_version", (int32_t)info->version);
    nodei_fill_finish_row(fill);
}

static void fill_gossip_info(struct nodei_fill *fill)
{
    for (size_t i = 0; fill->repl && i < fill->ring->member_count; i++) {
        struct repl_peer_info info;
        repl_peer_get(fill->repl, i, &info);
        if (info.generation)
            put_gossip(fill, &fill->ring->members[i], &info);
    }
}

static int put_outbound(void *ctx, const struct net_internode_peer_stats *peer)
{
    struct nodei_fill *fill = ctx;
    int member = ring_member_find_address(fill->ring, base_slice_str(peer->address));
    uint64_t queued = 0, completed = 0, dropped = 0;
    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        queued += peer->lane_queued[i];
        completed += peer->lane_completed[i];
        dropped += peer->lane_dropped[i];
    }

    if (member < 0 || !put_address(fill, base_slice_str(peer->address))) {
        nodei_fill_discard_row(fill);
        return fill->rc;
    }

    nodei_fill_put(fill, "dc", fill->ring->members[member].dc);
    nodei_fill_put(fill, "rack", fill->ring->members[member].rack);
    nodei_fill_count(fill, "pending_count", queued);
    nodei_fill_count(fill, "sent_count", completed);
    nodei_fill_count(fill, "error_count", dropped);
    nodei_fill_count(fill, "active_connections", peer->connected);
    nodei_fill_finish_row(fill);
    return fill->rc;
}

static void fill_internode_outbound(struct nodei_fill *fill)
{
    if (fill->repl)
        net_internode_each_peer(node_internode(fill->node), put_outbound, fill);
}

/* Clients. */

/* Returns the node's cluster state if it can report its CQL clients, and NULL otherwise. */
static struct node_cluster *get_serving_cluster(const struct nodei_fill *fill)
{
    return fill->repl && fill->node->cluster->view ? fill->node->cluster : NULL;
}

static void put_client(void *ctx, const struct node_native_client *client)
{
    struct nodei_fill *fill = ctx;
    if (!nodei_fill_inet(fill, "address", client->address))
        return;

    nodei_fill_int(fill, "port", client->port);
    nodei_fill_text(fill, "hostname", client->address);
    nodei_fill_text(fill, "username", client->username);
    nodei_fill_text(fill, "connection_stage", client->stage);
    nodei_fill_int(fill, "protocol_version", client->protocol_version);

    if (client->driver_name[0])
        nodei_fill_text(fill, "driver_name", client->driver_name);
    if (client->driver_version[0])
        nodei_fill_text(fill, "driver_version", client->driver_version);
    if (client->keyspace[0])
        nodei_fill_text(fill, "keyspace_name", client->keyspace);

    nodei_fill_count(fill, "request_count", client->request_count);
    nodei_fill_bool(fill, "ssl_enabled", client->tls);
    nodei_fill_finish_row(fill);
}

static void fill_clients(struct nodei_fill *fill)
{
    struct node_cluster *cluster = get_serving_cluster(fill);
    if (cluster)
        cluster->view->clients(cluster, put_client, fill);
}

static void put_prepared(void *ctx, struct base_slice id, struct base_slice keyspace,
                         struct base_slice text)
{
    struct nodei_fill *fill = ctx;
    /* Redacting the text is not enough: the id is a fast hash of it, against which any role could
     * test guesses of the password. */
    if (base_has_secret(text))
        return;
    nodei_fill_put(fill, "prepared_id", id);
    if (keyspace.len)
        nodei_fill_put(fill, "logged_keyspace", keyspace);
    nodei_fill_put(fill, "query_string", text);
    nodei_fill_finish_row(fill);
}

static void fill_prepared_statements(struct nodei_fill *fill)
{
    struct node_cluster *cluster = get_serving_cluster(fill);
    uint64_t count, evicted;
    if (cluster)
        cluster->view->prepared(cluster, &count, &evicted, put_prepared, fill);
}

static void put_metric(struct nodei_fill *fill, const char *name, uint64_t value)
{
    nodei_fill_text(fill, "name", name);
    nodei_fill_double(fill, "value", (double)value);
    nodei_fill_finish_row(fill);
}

static void fill_cql_metrics(struct nodei_fill *fill)
{
    struct node_cluster *cluster = get_serving_cluster(fill);
    uint64_t count, evicted;
    if (!cluster)
        return;
    cluster->view->prepared(cluster, &count, &evicted, NULL, NULL);
    put_metric(fill, "prepared_statements_count", count);
    put_metric(fill, "prepared_statements_evicted", evicted);
}

/* Per-table statistics. */

/* Adds a row with the table's name and `bytes` in MiB, rounded up. */
static void put_mebibytes(struct nodei_fill *fill, const struct model_table *table, uint64_t bytes)
{
    nodei_fill_table_name(fill, table);
    nodei_fill_count(fill, "mebibytes", (bytes + (1u << 20) - 1) >> 20);
    nodei_fill_finish_row(fill);
}

static void put_disk_usage(struct nodei_fill *fill, const struct model_table *table,
                           const struct lsm_table_stats *stats)
{
    put_mebibytes(fill, table, stats->disk_bytes);
}

static void put_max_partition_size(struct nodei_fill *fill, const struct model_table *table,
                                   const struct lsm_table_stats *stats)
{
    put_mebibytes(fill, table, stats->partition_size_max);
}

/* Adds a row for `count` operations, of which `meter` has all or a sample, in nanoseconds. */
static void put_latency(struct nodei_fill *fill, const struct model_table *table,
                        const struct base_meter *meter, uint64_t count)
{
    const struct base_histogram *ns = &meter->values;
    const double rate = base_meter_get_rate(meter, base_clock_mono(fill->node->clock).ns);

    nodei_fill_table_name(fill, table);
    nodei_fill_count(fill, "count", count);
    nodei_fill_double(fill, "p50th_ms",
                      ceil((double)base_histogram_percentile(ns, 0.5) / 1e3) / 1e3);
    nodei_fill_double(fill, "p99th_ms",
                      ceil((double)base_histogram_percentile(ns, 0.99) / 1e3) / 1e3);
    nodei_fill_double(fill, "max_ms", ceil((double)ns->max / 1e3) / 1e3);
    nodei_fill_double(fill, "per_second", round(rate * 1e3) / 1e3);
    nodei_fill_finish_row(fill);
}

/* Adds a row for `count` reads, given a sample of their sizes plus one. */
static void put_read_sizes(struct nodei_fill *fill, const struct model_table *table,
                           const struct base_histogram *sizes, uint64_t count)
{
    nodei_fill_table_name(fill, table);
    nodei_fill_count(fill, "count", count);
    nodei_fill_double(fill, "p50th", fmax((double)base_histogram_percentile(sizes, 0.5) - 1, 0));
    nodei_fill_double(fill, "p99th", fmax((double)base_histogram_percentile(sizes, 0.99) - 1, 0));
    nodei_fill_double(fill, "max", fmax((double)sizes->max - 1, 0));
    nodei_fill_finish_row(fill);
}

static bool is_table_named(const struct nodei_fill *fill, const char *pattern)
{
    return memmem(fill->table->name.data, fill->table->name.len, pattern, strlen(pattern)) != NULL;
}

/* Fills the six *_latency tables and the two *_per_read tables. A standalone store has no
 * coordinator, so it reports its local latencies for both. */
static void put_activity(struct nodei_fill *fill, const struct model_table *table,
                         struct lsm_table *stored)
{
    struct lsm_latencies l;
    struct lsm_table_stats stats;
    struct base_histogram unused[2];
    lsm_table_get_histograms(stored, &l, &unused[0], &unused[1]);
    lsm_table_get_stats(stored, &stats);

    const enum repl_request_kind kind = is_table_named(fill, "_scan_")    ? REPL_REQUEST_SCAN
                                        : is_table_named(fill, "_write_") ? REPL_REQUEST_WRITE
                                                                          : REPL_REQUEST_READ;
    if (is_table_named(fill, "_per_read")) {
        put_read_sizes(fill, table,
                       is_table_named(fill, "rows_") ? &l.rows_per_read : &l.tombstones_per_read,
                       stats.reads);
    } else if (fill->repl && is_table_named(fill, "coordinator_")) {
        const struct base_meter *meter = repl_get_table_latency(fill->repl, table->id, kind);
        put_latency(fill, table, meter, meter->values.count);
    } else if (kind == REPL_REQUEST_SCAN) {
        put_latency(fill, table, &l.scan_ns, l.scan_ns.values.count);
    } else if (kind == REPL_REQUEST_WRITE) {
        put_latency(fill, table, &l.write_ns, stats.writes);
    } else {
        put_latency(fill, table, &l.read_ns, stats.reads - l.scan_ns.values.count);
    }
}

/* Table definitions. */

static const char latency_columns[] =
    "keyspace_name text, table_name text, count bigint, max_ms double, p50th_ms double, p99th_ms "
    "double, per_second double, PRIMARY KEY ((keyspace_name, table_name))";
static const char read_size_columns[] =
    "keyspace_name text, table_name text, count bigint, max double, p50th double, p99th double, "
    "PRIMARY KEY ((keyspace_name, table_name))";

const struct nodei_system_table nodei_system_view_tables[] = {
    {"system", "prepared_statements",
     "prepared_id blob PRIMARY KEY, logged_keyspace text, query_string text", "prepared statements",
     .fill = fill_prepared_statements},
    {"system_views", "caches",
     "name text PRIMARY KEY, capacity_bytes bigint, entry_count int, hit_count bigint, hit_ratio "
     "double, recent_hit_rate_per_second bigint, recent_request_rate_per_second bigint, "
     "request_count bigint, size_bytes bigint",
     "system caches", .fill = fill_caches},
    {"system_views", "clients",
     "address inet, port int, client_options frozen<map<text, text>>, connection_stage text, "
     "driver_name text, driver_version text, hostname text, keyspace_name text, protocol_version "
     "int, request_count bigint, ssl_cipher_suite text, ssl_enabled boolean, ssl_protocol text, "
     "username text, PRIMARY KEY (address, port)",
     "currently connected clients", .fill = fill_clients},
    {"system_views", "coordinator_read_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "coordinator_scan_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "coordinator_write_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "cql_metrics", "name text PRIMARY KEY, value double",
     "Metrics specific to CQL prepared statement caching", .fill = fill_cql_metrics},
    {"system_views", "disk_usage",
     "keyspace_name text, table_name text, mebibytes bigint, PRIMARY KEY ((keyspace_name, "
     "table_name))",
     "", .put_stats = put_disk_usage},
    {"system_views", "gossip_info",
     "address inet, port int, dc text, dc_version int, disk_usage text, disk_usage_version int, "
     "generation int, heartbeat int, host_id text, host_id_version int, hostname text, "
     "index_status text, index_status_version int, internal_address_and_port text, "
     "internal_address_and_port_version int, internal_ip text, internal_ip_version int, load text, "
     "load_version int, native_address_and_port text, native_address_and_port_version int, "
     "net_version text, net_version_version int, rack text, rack_version int, release_version "
     "text, release_version_version int, removal_coordinator text, removal_coordinator_version "
     "int, rpc_address text, rpc_address_version int, rpc_ready text, rpc_ready_version int, "
     "\"schema\" text, schema_version int, severity text, severity_version int, sstable_versions "
     "text, sstable_versions_version int, status text, status_version int, status_with_port text, "
     "status_with_port_version int, tokens_version int, x1 text, x10 text, x10_version int, "
     "x1_version int, x2 text, x2_version int, x3 text, x3_version int, x4 text, x4_version int, "
     "x5 text, x5_version int, x6 text, x6_version int, x7 text, x7_version int, x8 text, "
     "x8_version int, x9 text, x9_version int, x_11_padding text, x_11_padding_version int, "
     "PRIMARY KEY (address, port)",
     "lists the gossip information for the cluster", .fill = fill_gossip_info},
    {"system_views", "internode_outbound",
     "address inet, port int, dc text, rack text, active_connections bigint, connection_attempts "
     "bigint, error_bytes bigint, error_count bigint, expired_bytes bigint, expired_count bigint, "
     "overload_bytes bigint, overload_count bigint, pending_bytes bigint, pending_count bigint, "
     "sent_bytes bigint, sent_count bigint, successful_connection_attempts bigint, using_bytes "
     "bigint, using_reserve_bytes bigint, PRIMARY KEY ((address, port), dc, rack)",
     "", .fill = fill_internode_outbound},
    {"system_views", "local_read_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "local_scan_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "local_write_latency", latency_columns, "", .put_stored = put_activity},
    {"system_views", "max_partition_size",
     "keyspace_name text, table_name text, mebibytes bigint, PRIMARY KEY ((keyspace_name, "
     "table_name))",
     "", .put_stats = put_max_partition_size},
    {"system_views", "pending_hints",
     "host_id uuid PRIMARY KEY, address inet, corrupted_files int, dc text, files int, newest "
     "timestamp, oldest timestamp, port int, rack text, status text, total_corrupted_files_size "
     "bigint, total_size bigint",
     "Pending hints that this node has for other nodes", .fill = fill_pending_hints},
    {"system_views", "rows_per_read", read_size_columns, "", .put_stored = put_activity},
    {"system_views", "settings", "name text PRIMARY KEY, value text", "current settings",
     .fill = fill_settings},
    {"system_views", "snapshots",
     "name text, keyspace_name text, table_name text, created_at timestamp, ephemeral boolean, "
     "expires_at timestamp, size_on_disk bigint, true_size bigint, PRIMARY KEY (name, "
     "keyspace_name, table_name)",
     "available snapshots", .fill = fill_snapshots},
    {"system_views", "thread_pools",
     "name text PRIMARY KEY, active_tasks int, active_tasks_limit int, blocked_tasks bigint, "
     "blocked_tasks_all_time bigint, completed_tasks bigint, pending_tasks int",
     "Thread pool metrics for all thread pools", .fill = fill_thread_pools},
    {"system_views", "tombstones_per_read", read_size_columns, "", .put_stored = put_activity},
    {0},
};
