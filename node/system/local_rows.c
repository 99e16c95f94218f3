/* system.local, system.peers and system.peers_v2, from which drivers discover the cluster, and the
 * tables of size estimates, SSTable tasks and past compactions.
 *
 * Each member announces its CQL address by gossip (repl_peer_info.native). For a member that is
 * down, the last announced address is used, even if it predates this node's start
 * (node/cluster/client_addresses.c). A member that has never announced one is omitted: a driver
 * would fall back to its internode address and the driver's configured port, and in a cluster on
 * one machine that is a different node. */
#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/log.h"
#include "base/scoped.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/cluster/cluster.h"
#include "node/system/system.h"
#include "replication/replication.h"
#include "ring/ring.h"

/* This node. */

uint8_t nodei_parse_inet(const char *host, uint8_t out[16])
{
    if (inet_pton(AF_INET, host, out) == 1)
        return 4;
    return inet_pton(AF_INET6, host, out) == 1 ? 16 : 0;
}

bool nodei_split_address(struct base_slice address, char host[NET_HOST_SIZE], uint16_t *port)
{
    char text[RING_ADDRESS_LEN_MAX + 1];
    *port = 0;
    if (address.len >= sizeof text)
        return false;
    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(address));
    return net_address_parse(text, host, port, NULL) == BASE_OK;
}

const char *nodei_cluster_name(struct nodei_fill *fill)
{
    const struct ring_state *ring = fill->ring;
    char *name =
        ring && ring->cluster_name.len ? base_arena_strdup(&fill->arena, ring->cluster_name) : NULL;
    return name ? name : fill->node->settings.cluster_name;
}

/* Returns "127.0.0.1" for "localhost", and any other host unchanged. */
static const char *resolve_localhost(const char *host)
{
    return strcmp(host, "localhost") == 0 ? "127.0.0.1" : host;
}

/* Returns the address that is advertised to clients. */
static const char *advertised_address(const struct node *node)
{
    const struct node_settings *s = &node->settings;
    if (s->broadcast_rpc_address[0])
        return resolve_localhost(s->broadcast_rpc_address);
    if (!net_address_is_wildcard(s->rpc_address))
        return resolve_localhost(s->rpc_address);
    return resolve_localhost(s->broadcast_address[0] ? s->broadcast_address : s->listen_address);
}

void node_native_announce(struct node *node, struct repl *repl, uint16_t port)
{
    struct repl_native native = {.port = port, .release = NODEI_CASSANDRA_VERSION};
    const char *address = advertised_address(node);
    if (port == 0)
        native = (struct repl_native){0};
    else if (!(native.address_len = nodei_parse_inet(address, native.address)))
        base_logf(node->log, BASE_LOG_WARN,
                  "rpc_address %s is not an IP address: cannot advertise this node to clients; set "
                  "broadcast_rpc_address to an IP address",
                  address);
    repl_set_native(repl, &native);
}

static void put_tokens(struct nodei_fill *fill, const struct ring_member *member)
{
    for (uint32_t i = 0; i < member->token_count; i++) {
        char text[24];
        snprintf(text, sizeof text, "%" PRId64, member->tokens[i]);
        nodei_fill_add_element(fill, base_slice_str(text));
    }
    if (member->token_count)
        nodei_fill_collection(fill, "tokens");
}

/* Returns this node's index among the ring's members, or -1 if it is not a member. */
static int self_index(const struct nodei_fill *fill)
{
    return fill->ring && !fill->node->coordinator_only
               ? ring_member_find(fill->ring, fill->node->identity.host_id)
               : -1;
}

static void put_truncations(struct nodei_fill *fill)
{
    for (size_t i = 0; i < fill->schema->table_count; i++) {
        const struct model_table *table = fill->schema->tables_by_id[i];
        /* A commit log position, which is not recorded and stays zero, then the time in ms. */
        uint8_t blob[20] = {0};
        if (table->truncated_us < 0)
            continue;
        base_put_be64(blob + 12, (uint64_t)(table->truncated_us / 1000));
        nodei_fill_add_element(fill, base_slice(table->id.bytes, sizeof table->id.bytes));
        nodei_fill_add_element(fill, base_slice(blob, sizeof blob));
    }
    if (fill->collection_count)
        nodei_fill_collection(fill, "truncated_at");
}

/* Sets the address and port columns of system.local. `self` is the result of self_index(). */
static void put_own_addresses(struct nodei_fill *fill, int self)
{
    const struct node *node = fill->node;
    const struct node_settings *s = &node->settings;
    struct repl_peer_info info = {0};
    char host[NET_HOST_SIZE];
    uint16_t port;

    nodei_fill_inet(fill, "listen_address", resolve_localhost(s->listen_address));
    nodei_fill_int(fill, "listen_port", (int32_t)s->storage_port);
    if (self >= 0 &&
        nodei_split_address(base_slice_str(nodei_cluster_address(node)), host, &port)) {
        nodei_fill_inet(fill, "broadcast_address", resolve_localhost(host));
        nodei_fill_int(fill, "broadcast_port", port);
        nodei_fill_int(fill, "listen_port", port);
    } else {
        nodei_fill_inet(
            fill, "broadcast_address",
            resolve_localhost(s->broadcast_address[0] ? s->broadcast_address : s->listen_address));
        nodei_fill_int(fill, "broadcast_port", (int32_t)s->storage_port);
    }

    if (self >= 0)
        repl_peer_get(fill->repl, (size_t)self, &info);
    nodei_fill_inet(fill, "rpc_address", advertised_address(node));
    nodei_fill_int(fill, "rpc_port",
                   info.native.address_len ? info.native.port : (int32_t)s->native_transport_port);
}

static void fill_local(struct nodei_fill *fill)
{
    const struct node *node = fill->node;
    int self = self_index(fill);

    nodei_fill_text(fill, "key", "local");
    nodei_fill_text(fill, "bootstrapped",
                    fill->repl && repl_stage(fill->repl) < REPL_MEMBER ? "IN_PROGRESS"
                                                                       : "COMPLETED");
    nodei_fill_text(fill, "cluster_name", nodei_cluster_name(fill));
    nodei_fill_text(fill, "cql_version", NODEI_CQL_VERSION);
    nodei_fill_text(fill, "data_center", node_snitch_dc(&node->settings));
    nodei_fill_text(fill, "rack", node_snitch_rack(&node->settings));

    nodei_fill_text(fill, "native_protocol_version", NODEI_PROTOCOL_VERSION);
    nodei_fill_text(fill, "partitioner", NODEI_PARTITIONER);
    nodei_fill_text(fill, "release_version", NODEI_CASSANDRA_VERSION);
    nodei_fill_uuid(fill, "schema_version",
                    node_schema_version(nodei_cluster_name(fill),
                                        fill->repl ? repl_epoch(fill->repl) : fill->schema->epoch));

    if (!node->coordinator_only) {
        nodei_fill_uuid(fill, "host_id", node->identity.host_id);
        nodei_fill_int(fill, "gossip_generation",
                       (int32_t)atomic_load(&node->shared_state->generation));
        put_own_addresses(fill, self);
    }
    if (self >= 0)
        put_tokens(fill, &fill->ring->members[self]);
    put_truncations(fill);
    nodei_fill_finish_row(fill);
}

/* Peers. */

struct peer {
    const struct ring_member *member;
    struct repl_peer_info info;
    char host[NET_HOST_SIZE],
        native[NET_HOST_SIZE]; /* internode host and CQL address, each numeric or empty */
    uint16_t port;             /* internode port */
};

/* Fills `peer` for the member at index `at`. Returns false if that member is this node or must not
 * be advertised to clients. */
static bool get_peer(const struct nodei_fill *fill, size_t at, struct peer *peer)
{
    *peer = (struct peer){.member = &fill->ring->members[at]};
    if ((int)at == self_index(fill) || peer->member->state == RING_MEMBER_JOINING ||
        !nodei_split_address(peer->member->address, peer->host, &peer->port))
        return false;
    repl_peer_get(fill->repl, at, &peer->info);
    if (!peer->info.alive && ring_address_is_placeholder(peer->member->address))
        return false; /* its last address now belongs to another member */
    if (!peer->info.alive && !peer->info.native.address_len)
        (void)nodei_client_addresses_find(fill->node->cluster, peer->member->host_id,
                                          &peer->info.native);
    if (peer->info.native.address_len)
        inet_ntop(peer->info.native.address_len == 4 ? AF_INET : AF_INET6,
                  peer->info.native.address, peer->native, sizeof peer->native);
    if (!net_address_is_numeric(resolve_localhost(peer->host)))
        snprintf(peer->host, sizeof peer->host, "%s", peer->native);
    return peer->host[0] && (peer->native[0] || fill->node->coordinator_only);
}

/* Sets the columns that system.peers and system.peers_v2 have in common. */
static void put_peer(struct nodei_fill *fill, const struct peer *peer)
{
    const struct ring_member *m = peer->member;
    /* Drivers wait until all schema versions agree, some even for a peer that is down, and they
     * skip a row that has none. This node's own epoch therefore stands in for that of a peer that
     * is down, which catches up when it returns, or that has not been in contact yet. */
    const bool is_known = !fill->node->coordinator_only && peer->info.alive && peer->info.epoch;
    const uint64_t epoch = is_known ? peer->info.epoch : repl_epoch(fill->repl);

    nodei_fill_inet(fill, "peer", resolve_localhost(peer->host));
    nodei_fill_put(fill, "data_center", m->dc);
    nodei_fill_put(fill, "rack", m->rack);
    nodei_fill_uuid(fill, "host_id", m->host_id);
    nodei_fill_uuid(fill, "schema_version", node_schema_version(nodei_cluster_name(fill), epoch));
    if (peer->info.native.release[0])
        nodei_fill_text(fill, "release_version", peer->info.native.release);
    put_tokens(fill, m);
}

static void fill_peers_v2(struct nodei_fill *fill)
{
    struct peer peer;
    for (size_t i = 0; fill->ring && i < fill->ring->member_count; i++) {
        if (!get_peer(fill, i, &peer))
            continue;
        put_peer(fill, &peer);
        nodei_fill_int(fill, "peer_port", peer.port);
        nodei_fill_inet(fill, "native_address", peer.native);
        if (peer.native[0])
            nodei_fill_int(fill, "native_port", peer.info.native.port);
        nodei_fill_finish_row(fill);
    }
}

/* Returns true if neither this node nor an earlier peer has the address `host`. As in Cassandra,
 * system.peers is keyed by address and can list only one member for each. */
static bool is_first_at_address(const struct nodei_fill *fill, size_t at, const char *host)
{
    char other[NET_HOST_SIZE];
    uint16_t port;
    int self = self_index(fill);
    if (self >= 0 &&
        nodei_split_address(base_slice_str(nodei_cluster_address(fill->node)), other, &port) &&
        strcmp(host, other) == 0)
        return false;
    for (size_t i = 0; i < at; i++) {
        struct peer peer;
        if (get_peer(fill, i, &peer) && strcmp(host, peer.host) == 0)
            return false;
    }
    return true;
}

static void fill_peers(struct nodei_fill *fill)
{
    struct peer peer;
    for (size_t i = 0; fill->ring && i < fill->ring->member_count; i++) {
        if (!get_peer(fill, i, &peer) || !is_first_at_address(fill, i, peer.host))
            continue;
        put_peer(fill, &peer);
        nodei_fill_inet(fill, "rpc_address", peer.native);
        nodei_fill_finish_row(fill);
    }
}

/* Size estimates. */

/* Size estimate of one table. Its partitions are spread over this node's primary ranges in
 * proportion to their widths. */
struct estimate {
    const char *type; /* range_type, or NULL for size_estimates */
    double partitions_per_token;
    uint64_t mean_bytes;
};

/* Adds the row for the tokens (after, upto]. Equal bounds stand for the whole ring of 2^64
 * tokens. */
static void put_estimate(struct nodei_fill *fill, const struct model_table *table,
                         const struct estimate *e, int64_t after, int64_t upto)
{
    double width =
        after == upto ? 18446744073709551616.0 : (double)((uint64_t)upto - (uint64_t)after);
    nodei_fill_table_name(fill, table);
    if (e->type)
        nodei_fill_text(fill, "range_type", e->type);
    nodei_fill_printf(fill, "range_start", "%" PRId64, after);
    nodei_fill_printf(fill, "range_end", "%" PRId64, upto);
    nodei_fill_count(fill, "mean_partition_size", e->mean_bytes);
    nodei_fill_count(fill, "partitions_count", (uint64_t)(width * e->partitions_per_token + 0.5));
    nodei_fill_finish_row(fill);
}

/* Adds a row for each of this node's primary ranges, or one for the whole ring if it is not a
 * member. */
static void put_estimates(struct nodei_fill *fill, const struct model_table *table,
                          const struct lsm_table_stats *stats, const char *type)
{
    int self = self_index(fill);
    const struct model_keyspace *keyspace = model_schema_keyspace(fill->schema, table->keyspace);
    double owned_fraction = 1;
    if (!nodei_fill_may_select_partition(fill, table->keyspace))
        return;

    if (fill->repl && keyspace) {
        const struct ring_placement *placement = repl_placement(fill->repl, keyspace->name);
        owned_fraction =
            placement ? ring_placement_get_ownership(placement, fill->node->identity.host_id) : 0;
    }

    /* The partitions are assumed to be spread evenly over the tokens that this node owns. */
    struct estimate e = {.type = type, .mean_bytes = stats->partition_size_mean};
    if (owned_fraction > 0)
        e.partitions_per_token =
            (double)stats->partition_estimate / (owned_fraction * 18446744073709551616.0);

    if (self < 0) {
        put_estimate(fill, table, &e, INT64_MIN, INT64_MIN);
        return;
    }

    const struct ring_state *ring = fill->ring;
    for (size_t i = 0; i < ring->ring_count; i++) {
        int64_t after = ring->ring[i ? i - 1 : ring->ring_count - 1].token,
                upto = ring->ring[i].token;
        if (ring->ring_members[i] != self)
            continue;
        if (i > 0) {
            put_estimate(fill, table, &e, after, upto);
        } else { /* the wrapping range is split in two */
            put_estimate(fill, table, &e, after, INT64_MIN);
            put_estimate(fill, table, &e, INT64_MIN, upto);
        }
    }
}

static void put_size_estimates(struct nodei_fill *fill, const struct model_table *table,
                               const struct lsm_table_stats *stats)
{
    put_estimates(fill, table, stats, NULL);
}

static void put_table_estimates(struct nodei_fill *fill, const struct model_table *table,
                                const struct lsm_table_stats *stats)
{
    put_estimates(fill, table, stats, "primary");
    put_estimates(fill, table, stats, "local_primary");
}

/* Adds the compactions and index builds in progress. Tasks have no ids, so one is derived from the
 * table id and the kind of task. */
static void put_sstable_tasks(struct nodei_fill *fill, const struct model_table *table,
                              struct lsm_table *stored)
{
    struct lsm_task tasks[LSM_TASKS_MAX];
    size_t count = lsm_table_get_tasks(stored, tasks);

    for (size_t i = 0; i < count; i++) {
        struct base_uuid id = table->id;
        /* The column is a timeuuid, so mark the id as a version 1 UUID. */
        id.bytes[6] = (uint8_t)(0x10 | (tasks[i].kind & 0x0F));
        id.bytes[8] = (uint8_t)(0x80 | (id.bytes[8] & 0x3F));

        nodei_fill_table_name(fill, table);
        nodei_fill_uuid(fill, "task_id", id);
        nodei_fill_double(fill, "completion_ratio",
                          tasks[i].total ? (double)tasks[i].completed / (double)tasks[i].total : 0);
        nodei_fill_text(fill, "kind",
                        tasks[i].kind == LSM_TASK_INDEX_BUILD ? "secondary_index_build"
                        : tasks[i].kind == LSM_TASK_VERIFY    ? "verify"
                                                              : "compaction");
        nodei_fill_count(fill, "progress", tasks[i].completed);
        nodei_fill_int(fill, "sstables", (int32_t)tasks[i].sstables);
        nodei_fill_count(fill, "total", tasks[i].total);
        nodei_fill_text(fill, "unit", "bytes");
        nodei_fill_finish_row(fill);
    }
}

static void fill_compaction_history(struct nodei_fill *fill)
{
    BASE_AUTO_FREE struct lsm_compaction_record *records = calloc(LSM_HISTORY_MAX, sizeof *records);
    if (!records)
        fill->rc = base_err_no_memory(fill->err, NULL);
    if (!records || fill->node->coordinator_only)
        return;

    const size_t count = lsm_get_compaction_history(fill->node->store, records);
    for (const struct lsm_compaction_record *r = records; r < records + count; r++) {
        const struct model_table *table = model_schema_table_by_id(fill->schema, r->table_id);
        if (!table)
            continue;
        nodei_fill_uuid(fill, "id", r->id);
        nodei_fill_put(fill, "keyspace_name", table->keyspace);
        nodei_fill_put(fill, "columnfamily_name", table->name);
        nodei_fill_bigint(fill, "compacted_at", r->finished_ms);
        nodei_fill_count(fill, "bytes_in", r->input_bytes);
        nodei_fill_count(fill, "bytes_out", r->output_bytes);
        nodei_fill_finish_row(fill);
    }
}

/* Table definitions. */

const struct nodei_system_table nodei_local_tables[] = {
    {"system", "compaction_history",
     "id timeuuid PRIMARY KEY, bytes_in bigint, bytes_out bigint, columnfamily_name text, "
     "compacted_at timestamp, compaction_properties frozen<map<text, text>>, keyspace_name text, "
     "rows_merged map<int, bigint>",
     "week-long compaction history", .fill = fill_compaction_history},
    {"system", "local",
     "key text PRIMARY KEY, bootstrapped text, broadcast_address inet, broadcast_port int, "
     "cluster_name text, cql_version text, data_center text, gossip_generation int, host_id uuid, "
     "listen_address inet, listen_port int, native_protocol_version text, partitioner text, rack "
     "text, release_version text, rpc_address inet, rpc_port int, schema_version uuid, tokens "
     "set<text>, truncated_at map<uuid, blob>",
     "information about the local node", .fill = fill_local},
    {"system", "peers",
     "peer inet PRIMARY KEY, data_center text, host_id uuid, preferred_ip inet, rack text, "
     "release_version text, rpc_address inet, schema_version uuid, tokens set<text>",
     "information about known peers in the cluster", .fill = fill_peers},
    {"system", "peers_v2",
     "peer inet, peer_port int, data_center text, host_id uuid, native_address inet, native_port "
     "int, preferred_ip inet, preferred_port int, rack text, release_version text, schema_version "
     "uuid, tokens set<text>, PRIMARY KEY (peer, peer_port)",
     "information about known peers in the cluster", .fill = fill_peers_v2},
    {"system", "size_estimates",
     "keyspace_name text, table_name text, range_start text, range_end text, mean_partition_size "
     "bigint, partitions_count bigint, PRIMARY KEY (keyspace_name, table_name, range_start, "
     "range_end)",
     "per-table primary range size estimates, table is deprecated in favor of table_estimates",
     .put_stats = put_size_estimates},
    {"system", "table_estimates",
     "keyspace_name text, table_name text, range_type text, range_start text, range_end text, "
     "mean_partition_size bigint, partitions_count bigint, PRIMARY KEY (keyspace_name, table_name, "
     "range_type, range_start, range_end)",
     "per-table range size estimates", .put_stats = put_table_estimates},
    {"system_views", "sstable_tasks",
     "keyspace_name text, table_name text, task_id timeuuid, completion_ratio double, kind text, "
     "progress bigint, sstables int, target_directory text, total bigint, unit text, PRIMARY KEY "
     "(keyspace_name, table_name, task_id)",
     "current sstable tasks", .put_stored = put_sstable_tasks},
    {0},
};
