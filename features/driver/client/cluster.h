/* Client-side cluster state and a token-aware, data-center-aware load balancing policy. The code is
 * pure: the caller supplies times (monotonic milliseconds) and any locking.
 *
 * A request goes first to the replicas of its partition in the local data center, round-robin, and
 * then to the other nodes there. It goes to remote data centers only if that is enabled, and never
 * at a LOCAL consistency level. Unresponsive nodes are skipped until a probe, a test connection
 * made by the caller (features/driver/client/probes.h), succeeds, so they do not delay requests. */
#ifndef FEATURES_DRIVER_CLIENT_CLUSTER_H
#define FEATURES_DRIVER_CLIENT_CLUSTER_H

#include "base/arena.h"
#include "features/driver/client/token_map.h"
#include "net/net.h"

enum {
    DRIVER_HOSTS_MAX = DRIVER_RING_NODES_MAX + 256,
    DRIVER_TRIES_MAX = 8,               /* maximum nodes tried per request */
    DRIVER_AVOIDED_MS = 10000,          /* see driver_cluster_avoid_host() */
    DRIVER_PROBE_BACKOFF_MIN_MS = 1000, /* first delay before a down host is probed again */
    /* limit of that delay, which doubles with each failure */
    DRIVER_PROBE_BACKOFF_MAX_MS = 60000
};
#define DRIVER_NO_HOST SIZE_MAX

/* A snapshot of the cluster metadata reported by one node. It stays in use while the next snapshot
 * is being fetched. */
struct driver_metadata {
    struct base_arena arena;
    struct driver_ring ring;
    struct driver_keyspace {
        struct base_slice name;
        struct driver_replication *replication;
    } * keyspaces;
    size_t keyspace_count;
};
struct driver_metadata *driver_metadata_new(void); /* returns NULL if out of memory */
void driver_metadata_free(struct driver_metadata *metadata);
/* Fills metadata->keyspaces from the result of SELECT keyspace_name, replication FROM
 * system_schema.keyspaces. The result must be in the metadata's arena (token_map_load.c). */
BASE_MUST int driver_metadata_parse_keyspaces(struct driver_metadata *metadata,
                                              const struct cql_result_info *result,
                                              struct base_err *err);

struct driver_host {          /* its index is stable for the cluster's lifetime */
    char name[NET_HOST_SIZE]; /* as given for a contact point, otherwise a numeric address */
    uint16_t port;
    bool is_member;          /* in the ring, according to the latest metadata */
    bool is_local_dc;        /* in the local data center; unknown for a non-member */
    bool is_up;              /* has responded and is not suspected to be down */
    bool is_probe_in_flight; /* a probe of this host is in flight */
    unsigned misses;         /* consecutive failures */
    uint64_t next_ms;        /* time of the next probe */
    uint16_t dc;             /* its dc_number in the ring */
    bool syncs_on_request;   /* driver_connection.can_sync; maintained by the caller */
    unsigned connections;    /* maintained by the caller */
};

struct driver_cluster {
    char dc[64];         /* local data center; if empty, that of the first node queried */
    unsigned remote_max; /* usable nodes per remote data center; 0 for none */
    struct driver_host *hosts;
    size_t host_count, host_cap;
    struct driver_metadata *metadata; /* NULL until first loaded */
    uint16_t *host_by_node;           /* host index for each of metadata->ring.nodes */
    uint32_t round_robin; /* advanced for each new request to rotate among equally good hosts */
    struct driver_avoided {
        size_t host;
        uint64_t until_ms;
    } avoided[2]; /* the latest first; see driver_cluster_avoid_host() */
};

void driver_cluster_init(struct driver_cluster *cluster);
void driver_cluster_fini(struct driver_cluster *cluster);
/* Adds a host, such as a contact point that the user specified. Returns NOMEM or LIMIT on
 * failure. */
BASE_MUST int driver_cluster_add_host(struct driver_cluster *cluster, const char *name,
                                      uint16_t port, struct base_err *err);
/* Installs the metadata reported by the host with index `contacted`, which is
 * metadata->ring.nodes[0]. Takes ownership of `metadata`, even on failure. Returns NOMEM, LIMIT, or
 * CONFIG if no node is in the configured data center. */
BASE_MUST int driver_cluster_set_metadata(struct driver_cluster *cluster, size_t contacted,
                                          struct driver_metadata *metadata, struct base_err *err);

/* The query plan of one request: its routing information and the hosts already tried. */
struct driver_query_plan {
    struct base_slice keyspace;
    int64_t token; /* token of the partition */
    bool has_token;
    bool is_local;  /* the consistency level is a LOCAL one */
    bool has_first; /* prefer host `first` if it is up */
    uint16_t first;
    /* If this is n > 0, the n-th replica is preferred to all others. Without a token, the hosts are
     * tried in the order of the ring. */
    unsigned replica;
    uint64_t now_ms; /* is compared with driver_avoided.until_ms */
    uint16_t tried[DRIVER_TRIES_MAX];
    size_t tried_count;
};
/* Returns the next live host for the request and marks it as tried. Returns DRIVER_NO_HOST if there
 * is none or DRIVER_TRIES_MAX hosts have been tried. */
size_t driver_cluster_next_host(struct driver_cluster *cluster, struct driver_query_plan *route);
/* Puts a host that has failed a request behind the other local hosts for DRIVER_AVOIDED_MS, unless
 * a plan names it as `first` or follows the order of the ring. A node that cannot reach its peers
 * passes every probe, so marking it down has no lasting effect. Only the latest two such hosts are
 * avoided, because a healthy node can fail a request that depends on the sick one. With only one, a
 * client would alternate between a sick node and one that is leaving. */
void driver_cluster_avoid_host(struct driver_cluster *cluster, size_t host, uint64_t now_ms);
/* Stores up to `max` eligible, untried hosts in `out` and returns their number. This is the
 * fallback when no host is up. */
size_t driver_cluster_list_fallback_hosts(const struct driver_cluster *cluster,
                                          const struct driver_query_plan *route, uint16_t *out,
                                          size_t max);
/* Returns a hash of the set of those replicas of `token` that are not known to be up. Partitions
 * that lack the same replicas get the same hash, so the caller can cache one availability check for
 * all of them. With NetworkTopologyStrategy, only replicas in the local data center count. Returns
 * 0 if the set is empty, or if the ring or the keyspace is unknown. */
uint64_t driver_cluster_hash_down_replicas(const struct driver_cluster *cluster,
                                           struct base_slice keyspace, int64_t token);

/* Marks the host as up after a connection has been opened, and resets its backoff. */
void driver_host_on_connected(struct driver_host *host);
/* Marks the host as up after a successful probe. The backoff is not reset, so it keeps growing if
 * connecting then fails. */
void driver_host_on_probe_success(struct driver_host *host);
/* Marks the host as down because it did not respond or was reported down. It gets no requests until
 * a probe succeeds. */
void driver_host_mark_down(struct driver_host *host, uint64_t now_ms);
/* Records a failed probe or connection attempt, and schedules the next probe with exponential
 * backoff. */
void driver_host_on_failure(struct driver_host *host, uint64_t now_ms);
/* Returns the next down host that is due for a probe and sets its `is_probe_in_flight`, or returns
 * DRIVER_NO_HOST. The caller then starts the probe. */
size_t driver_cluster_next_host_to_probe(struct driver_cluster *cluster, uint64_t now_ms);
/* Returns the index of the host with this address, or DRIVER_NO_HOST. */
size_t driver_cluster_find_host(const struct driver_cluster *cluster, const char *name,
                                uint16_t port);

#endif
