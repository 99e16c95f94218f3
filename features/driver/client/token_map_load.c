/* Loads the token map and the replication settings from a node's system tables (token_map.h). */
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/arena.h"
#include "features/driver/client/client.h"
#include "features/driver/client/cluster.h"

/* Returns a row's value for column `name`, or an empty slice if it is null or there is no such
 * column. */
static struct base_slice column_value(const struct cql_result_info *result,
                                      const struct cql_value *cells, const char *name)
{
    for (size_t i = 0; i < result->column_count; i++)
        if (base_slice_equal(result->columns[i].name, base_slice_str(name)))
            return cells[i].state == CQL_VALUE_SET ? cells[i].bytes : (struct base_slice){0};
    return (struct base_slice){0};
}

bool driver_address_print(struct base_slice bytes, char out[64])
{
    int family = bytes.len == 4 ? AF_INET : AF_INET6;
    return (bytes.len == 4 || bytes.len == 16) && inet_ntop(family, bytes.data, out, 64) != NULL;
}

static uint16_t parse_port(struct base_slice bytes)
{
    uint32_t port = bytes.len == 4 ? base_get_be32(bytes.data) : 0;
    return port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* Fills `node` from a system table row. If its client address is a wildcard, uses its internode
 * address instead. For the queried node, falls back to `contacted`, the name used to reach it. */
static void parse_node_row(const struct cql_result_info *result, const struct cql_value *cells,
                           const char *address, const char *port, const char *contacted,
                           struct driver_ring_node *node)
{
    struct base_slice id = column_value(result, cells, "host_id");
    *node = (struct driver_ring_node){.port = parse_port(column_value(result, cells, port)),
                                      .dc = column_value(result, cells, "data_center"),
                                      .rack = column_value(result, cells, "rack"),
                                      .tokens = column_value(result, cells, "tokens")};
    if (!driver_address_print(column_value(result, cells, address), node->host))
        node->host[0] = 0;
    if (node->host[0] && net_address_is_wildcard(node->host) &&
        !driver_address_print(column_value(result, cells, contacted ? "broadcast_address" : "peer"),
                              node->host))
        node->host[0] = 0;
    if (!node->host[0] && contacted)
        snprintf(node->host, sizeof node->host, "%s", contacted);
    if (id.len == sizeof node->host_id.bytes)
        memcpy(node->host_id.bytes, id.data, id.len);
}

/* Appends a node to the ring for each row of `result`. Skips rows without an address. */
static int add_nodes(struct driver_ring *ring, struct base_arena *arena,
                     const struct cql_result_info *result, const char *address, const char *port,
                     const char *contacted, struct base_err *err)
{
    size_t required_size = ring->node_count + result->row_count;
    if (required_size > DRIVER_RING_NODES_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the cluster has too many nodes (%zu)",
                            required_size);

    struct driver_ring_node *nodes = base_arena_alloc(arena, (required_size + 1) * sizeof *nodes);
    struct cql_value *cells = base_arena_alloc(arena, (result->column_count + 1) * sizeof *cells);
    struct base_reader rows = base_reader(result->rows);
    if (!nodes || !cells)
        return base_err_set(err, BASE_E_NOMEM,
                            "cannot allocate memory for the list of cluster nodes");
    if (ring->node_count)
        memcpy(nodes, ring->nodes, ring->node_count * sizeof *nodes);
    ring->nodes = nodes;

    while (ring->node_count < required_size && cql_next_row(&rows, cells, result->column_count)) {
        struct driver_ring_node *node = &ring->nodes[ring->node_count];
        parse_node_row(result, cells, address, port, contacted, node);
        ring->node_count += node->host[0] != 0;
    }
    return BASE_OK;
}

static bool is_murmur(const struct cql_result_info *local, struct base_arena *arena)
{
    struct base_slice murmur = BASE_SLICE_LIT("Murmur3Partitioner");
    struct cql_value *cells = base_arena_alloc(arena, (local->column_count + 1) * sizeof *cells);
    struct base_reader rows = base_reader(local->rows);
    if (!cells || !cql_next_row(&rows, cells, local->column_count))
        return false;
    struct base_slice partitioner = column_value(local, cells, "partitioner");
    return partitioner.len >= murmur.len &&
           memcmp(partitioner.data + partitioner.len - murmur.len, murmur.data, murmur.len) == 0;
}

int driver_ring_from_results(struct driver_ring *ring, struct base_arena *arena,
                             const char *contacted, const struct cql_result_info *local,
                             const struct cql_result_info *peers, bool is_v2, struct base_err *err)
{
    memset(ring, 0, sizeof *ring);
    if (local->row_count != 1)
        return base_err_set(err, BASE_E_INVALID, "%s: system.local has %u rows, expected 1",
                            contacted, local->row_count);
    BASE_TRY(add_nodes(ring, arena, local, "rpc_address", "rpc_port", contacted, err));
    BASE_TRY(add_nodes(ring, arena, peers, is_v2 ? "native_address" : "rpc_address", "native_port",
                       NULL, err));
    if (!is_murmur(local, arena))
        for (size_t i = 0; i < ring->node_count; i++)
            ring->nodes[i].tokens = (struct base_slice){0};
    return driver_ring_build(ring, arena, err);
}

int driver_ring_load(struct driver_ring *ring, struct base_arena *arena,
                     struct driver_connection *cql, struct base_err *err)
{
    struct driver_reply local, peers;
    struct base_err no_v2 = {0};
    BASE_TRY(driver_simple_query(cql, arena, "SELECT * FROM system.local WHERE key = 'local'",
                                 &local, err));
    bool has_v2 =
        driver_simple_query(cql, arena, "SELECT * FROM system.peers_v2", &peers, &no_v2) == BASE_OK;
    if (!has_v2)
        BASE_TRY(driver_simple_query(cql, arena, "SELECT * FROM system.peers", &peers, err));
    return driver_ring_from_results(ring, arena, cql->config.host, &local.result, &peers.result,
                                    has_v2, err);
}

int driver_replication_load(struct driver_replication *out, struct base_arena *arena,
                            struct driver_connection *cql, const char *keyspace,
                            struct base_err *err)
{
    struct driver_reply reply;
    struct cql_value name = {.state = CQL_VALUE_SET, .bytes = base_slice_str(keyspace)}, map;
    struct cql_query query = {
        .text = BASE_SLICE_LIT(
            "SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = ?"),
        .options = {.consistency = 1,
                    .serial_consistency = CQL_SERIAL_DEFAULT,
                    .values = &name,
                    .value_count = 1}};
    memset(out, 0, sizeof *out);

    BASE_TRY(driver_query(cql, arena, &query, false, &reply, err));
    if (reply.is_error)
        return base_err_set(err, BASE_E_INVALID, "%.*s", BASE_SLICE_ARG(reply.error.message));

    if (reply.result.row_count == 0 || reply.result.column_count != 1)
        return BASE_OK;
    struct base_reader rows = base_reader(reply.result.rows);
    if (!cql_next_row(&rows, &map, 1) || map.state != CQL_VALUE_SET)
        return BASE_OK;
    return driver_replication_parse(map.bytes, out, err);
}

static int by_name(const void *a, const void *b)
{
    const struct driver_keyspace *x = a, *y = b;
    return base_slice_compare(x->name, y->name);
}

int driver_metadata_parse_keyspaces(struct driver_metadata *metadata,
                                    const struct cql_result_info *result, struct base_err *err)
{
    struct base_reader rows = base_reader(result->rows);
    struct cql_value cells[2];
    metadata->keyspace_count = 0;
    metadata->keyspaces =
        base_arena_alloc(&metadata->arena, (result->row_count + 1) * sizeof *metadata->keyspaces);
    if (!metadata->keyspaces)
        return base_err_set(err, BASE_E_NOMEM, "cannot allocate memory for the list of keyspaces");

    while (result->column_count == BASE_COUNT(cells) &&
           metadata->keyspace_count < result->row_count &&
           cql_next_row(&rows, cells, BASE_COUNT(cells))) {
        struct driver_keyspace *keyspace = &metadata->keyspaces[metadata->keyspace_count++];
        keyspace->name = cells[0].bytes;
        keyspace->replication = base_arena_alloc(&metadata->arena, sizeof *keyspace->replication);
        if (!keyspace->replication)
            return base_err_set(err, BASE_E_NOMEM,
                                "cannot allocate memory for the list of keyspaces");
        BASE_TRY(driver_replication_parse(cells[1].bytes, keyspace->replication, err));
    }

    qsort(metadata->keyspaces, metadata->keyspace_count, sizeof *metadata->keyspaces, by_name);
    return BASE_OK;
}
