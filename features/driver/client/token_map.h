/* Client-side token map. Computes the replicas of a token from system.local, system.peers and the
 * keyspace's replication settings, for token-aware routing in `ringlet stress` and for SHOW
 * REPLICAS. It works with Ringlet, Apache Cassandra and ScyllaDB. For a ScyllaDB keyspace that uses
 * tablets the computed replicas are wrong, but a node that is not a replica forwards the
 * request. */
#ifndef FEATURES_DRIVER_CLIENT_TOKEN_MAP_H
#define FEATURES_DRIVER_CLIENT_TOKEN_MAP_H

#include "base/bytes.h"

struct base_arena;
struct cql_result_info;
struct driver_connection;
struct driver_ring_dc;

enum { DRIVER_RING_NODES_MAX = 4096, DRIVER_RING_TOKENS_MAX = 1 << 20, DRIVER_RING_DCS_MAX = 64 };

struct driver_ring_node {
    char host[64]; /* numeric client address */
    uint16_t port; /* 0 if not reported (Cassandra before 4.0, ScyllaDB) */
    struct base_uuid host_id;
    struct base_slice dc, rack;
    /* Numeric ids of the data center and of the rack. Nodes in the same one have the same id. */
    uint16_t dc_number, rack_number;
    struct base_slice tokens; /* serialized set<text>; empty if it has none */
};
struct driver_ring_token {
    int64_t token;
    uint16_t node;
};
struct driver_ring {
    struct driver_ring_node *nodes; /* the first is the node that was queried */
    size_t node_count;
    struct driver_ring_dc { /* indexed by dc_number; counts only nodes and racks with tokens */
        uint16_t nodes, racks;
    } * dcs;
    struct driver_ring_token *tokens; /* ascending; empty unless the partitioner is Murmur3 */
    size_t token_count;
};

enum driver_replication_kind {
    DRIVER_REPLICATION_NONE, /* unknown keyspace or strategy */
    DRIVER_REPLICATION_LOCAL,
    DRIVER_REPLICATION_EVERYWHERE,
    DRIVER_REPLICATION_SIMPLE,
    DRIVER_REPLICATION_TOPOLOGY
};
struct driver_replication {
    enum driver_replication_kind kind;
    unsigned factor; /* for SimpleStrategy */
    struct {         /* for NetworkTopologyStrategy */
        struct base_slice dc;
        unsigned factor;
    } dcs[DRIVER_RING_DCS_MAX];
    size_t dc_count;
};

/* Pure functions (token_map.c). */

/* Assigns data center and rack ids to ring->nodes, then parses and sorts their tokens. Allocates
 * from `arena`. Returns NOMEM, LIMIT, or INVALID for a malformed token. */
BASE_MUST int driver_ring_build(struct driver_ring *ring, struct base_arena *arena,
                                struct base_err *err);
/* Parses the replication column of system_schema.keyspaces, a serialized map<text, text>. Returns
 * INVALID if it is malformed. */
BASE_MUST int driver_replication_parse(struct base_slice map, struct driver_replication *out,
                                       struct base_err *err);
/* Returns the index in ring->tokens of the entry that owns `token`: the first that is not less than
 * it, wrapping around to 0. The ring must have at least one token. */
size_t driver_ring_find_token(const struct driver_ring *ring, int64_t token);
/* Stores the node indexes of up to `max` replicas of `token` in `out`, primary replica first (per
 * data center). Returns their number, or 0 if they are unknown. */
size_t driver_ring_replicas(const struct driver_ring *ring,
                            const struct driver_replication *replication, int64_t token,
                            uint16_t *out, size_t max);

/* Loading from a node's system tables (token_map_load.c). */

/* Formats a 4-byte or 16-byte inet value as text. Returns false for any other length. */
bool driver_address_print(struct base_slice bytes, char out[64]);

/* Builds the ring from the results of SELECT * on system.local and on system.peers_v2 or
 * system.peers. The results must outlive the ring. `contacted` is the host name of the node that
 * returned them. */
BASE_MUST int driver_ring_from_results(struct driver_ring *ring, struct base_arena *arena,
                                       const char *contacted, const struct cql_result_info *local,
                                       const struct cql_result_info *peers, bool is_v2,
                                       struct base_err *err);
/* Queries the system tables over `cql` and builds the ring in `arena`. Blocks until done. */
BASE_MUST int driver_ring_load(struct driver_ring *ring, struct base_arena *arena,
                               struct driver_connection *cql, struct base_err *err);
/* Queries the replication settings of `keyspace`. If it does not exist, returns OK with kind
 * DRIVER_REPLICATION_NONE. Names are allocated in `arena`. */
BASE_MUST int driver_replication_load(struct driver_replication *out, struct base_arena *arena,
                                      struct driver_connection *cql, const char *keyspace,
                                      struct base_err *err);

#endif
