/* Node discovery and token-aware routing for `ringlet stress` (stress_private.h).
 *
 * 1. The ring is read once, at the start of the run. A node that joins later gets no requests, and
 *    one that leaves is treated as lost.
 * 2. A node listed in -node is contacted at the given address. The others are contacted at the
 *    addresses that the cluster reports. */
#include <stdio.h>

#include "cli/stress/stress_private.h"

enum { ROUTE_LEN_MAX = 16 };

int cli_stress_open(const struct cli_stress_options *o, const char *host, uint16_t port,
                    volatile sig_atomic_t *interrupted, struct driver_connection *cql,
                    struct base_err *err)
{
    struct driver_config config = {.host = host,
                                   .port = port,
                                   .version = (int)o->version,
                                   .lz4 = o->lz4,
                                   .user = o->user,
                                   .password = o->password,
                                   .ssl = o->ssl,
                                   .tls = o->tls,
                                   .interrupted = interrupted ? driver_is_flagged : NULL,
                                   .interrupted_ctx = (void *)interrupted,
                                   .connect_timeout_ms = 20000,
                                   .request_timeout_ms = 60000};
    return driver_open(cql, &config, err);
}

int cli_stress_open_contact_node(const struct cli_stress_options *o, struct driver_connection *cql,
                                 struct base_err *err)
{
    int rc = BASE_E_UNAVAILABLE;
    for (size_t i = 0; i < o->node_count; i++) {
        base_err_clear(err);
        rc = cli_stress_open(o, o->nodes[i], o->port, NULL, cql, err);
        if (rc == BASE_OK)
            return rc;
        if (i + 1 < o->node_count)
            fprintf(stderr, "ringlet: %s; trying the next -node address\n", base_err_text(err));
    }
    return rc;
}

/* Matching the addresses of -node to ring members. */

/* Returns the ring index of the member with this host id, or -1. */
static int find_member_by_host_id(const struct driver_ring *ring, struct base_slice id)
{
    for (size_t i = 0; i < ring->node_count && id.len == sizeof ring->nodes[i].host_id.bytes; i++)
        if (memcmp(ring->nodes[i].host_id.bytes, id.data, id.len) == 0)
            return (int)i;
    return -1;
}

/* Queries the host id of the node at `host` and returns its index in the ring. Returns -1 if it is
 * unreachable or not a member. */
static int identify_member(const struct cli_stress_options *o, const struct driver_ring *ring,
                           const char *host)
{
    struct driver_connection cql;
    struct driver_reply reply;
    struct cql_value id;
    BASE_AUTO_ARENA(arena);
    struct base_err err = {0};
    int member = -1;

    int rc = cli_stress_open(o, host, o->port, NULL, &cql, &err);
    if (rc != BASE_OK) {
        fprintf(stderr, "ringlet: %s\n", err.text);
        return -1;
    }

    rc = driver_simple_query(&cql, &arena, "SELECT host_id FROM system.local WHERE key = 'local'",
                             &reply, &err);
    struct base_reader rows =
        base_reader(rc == BASE_OK ? reply.result.rows : (struct base_slice){0});
    if (rc == BASE_OK && reply.result.column_count == 1 && cql_next_row(&rows, &id, 1))
        member = find_member_by_host_id(ring, id.bytes);

    driver_close(&cql);
    return member;
}

/* Returns the ring index of the member whose reported address is `host`, or -1. */
static int find_member_by_address(const struct driver_ring *ring,
                                  const struct cli_stress_options *o, const char *host)
{
    for (size_t i = 0; i < ring->node_count; i++)
        if (strcmp(ring->nodes[i].host, host) == 0 &&
            (!ring->nodes[i].port || ring->nodes[i].port == o->port))
            return (int)i;
    return -1;
}

static int add_node(struct cli_stress_cluster *cluster, const char *host, uint16_t port)
{
    struct cli_stress_node *node = &cluster->nodes[cluster->node_count++];
    node->port = port;
    node->host = base_arena_strdup(&cluster->arena, base_slice_str(host));
    return node->host ? BASE_OK : BASE_E_NOMEM;
}

/* Selects the nodes that receive requests. Sets index[member] to the member's position in
 * cluster->nodes, or to CLI_STRESS_NO_NODE. */
static int choose_nodes(struct cli_stress_cluster *cluster, const struct cli_stress_options *o,
                        const struct driver_connection *contact, uint16_t *index)
{
    struct driver_ring *ring = &cluster->ring;
    const char **listed = base_arena_zalloc(&cluster->arena, ring->node_count * sizeof *listed);
    if (!listed)
        return BASE_E_NOMEM;

    listed[0] = contact->config.host;
    for (size_t i = 0; i < o->node_count; i++) {
        const char *host = o->nodes[i];
        int member = host == contact->config.host ? 0 : find_member_by_address(ring, o, host);
        if (member < 0)
            member = identify_member(o, ring, host);
        if (member >= 0 && !listed[member])
            listed[member] = host;
        else if (member < 0)
            fprintf(stderr, "ringlet: ignoring %s:%u: not a member of the cluster of %s\n", host,
                    o->port, contact->config.host);
    }

    struct base_slice dc = o->datacenter ? base_slice_str(o->datacenter) : ring->nodes[0].dc;
    for (size_t i = 0; i < ring->node_count; i++) {
        const struct driver_ring_node *m = &ring->nodes[i];
        bool is_in_dc = base_slice_equal(m->dc, dc);
        index[i] = CLI_STRESS_NO_NODE;
        if (!(listed[i] && (is_in_dc || !o->datacenter)) && (o->whitelist || !is_in_dc))
            continue;
        index[i] = (uint16_t)cluster->node_count;
        BASE_TRY(add_node(cluster, listed[i] ? listed[i] : m->host,
                          listed[i] || !m->port ? o->port : m->port));
    }
    return BASE_OK;
}

/* Routes. */

/* Fills `cluster->routes` with the replicas of each token that receive requests. `index` maps ring
 * members to positions in `cluster->nodes`. */
static int make_routes(struct cli_stress_cluster *cluster,
                       const struct driver_replication *replication, const uint16_t *index)
{
    const struct driver_ring *ring = &cluster->ring;
    uint16_t *members = base_arena_alloc(&cluster->arena, ring->node_count * sizeof *members);
    size_t len = cluster->node_count < ROUTE_LEN_MAX ? cluster->node_count : ROUTE_LEN_MAX;
    cluster->routes =
        base_arena_alloc(&cluster->arena, (ring->token_count * len + 1) * sizeof *cluster->routes);
    if (!members || !cluster->routes)
        return BASE_E_NOMEM;

    bool any = false;
    for (size_t t = 0; t < ring->token_count; t++) {
        size_t n = driver_ring_replicas(ring, replication, ring->tokens[t].token, members,
                                        ring->node_count);
        uint16_t *route = &cluster->routes[t * len];
        size_t kept = 0;
        for (size_t i = 0; i < n && kept < len; i++)
            if (index[members[i]] != CLI_STRESS_NO_NODE)
                route[kept++] = index[members[i]];
        any = any || kept;
        while (kept < len)
            route[kept++] = CLI_STRESS_NO_NODE;
    }

    cluster->route_len = any ? len : 0;
    return BASE_OK;
}

const uint16_t *cli_stress_find_replicas(const struct cli_stress_cluster *cluster, int64_t token)
{
    if (cluster->route_len == 0)
        return NULL;
    return &cluster->routes[driver_ring_find_token(&cluster->ring, token) * cluster->route_len];
}

int cli_stress_cluster_init(struct cli_stress_cluster *cluster, const struct cli_stress_options *o,
                            struct driver_connection *contact, struct base_err *err)
{
    struct driver_replication replication;
    memset(cluster, 0, sizeof *cluster);
    base_arena_init(&cluster->arena);

    int rc = driver_ring_load(&cluster->ring, &cluster->arena, contact, err);
    bool has_ring = rc == BASE_OK;
    if (rc == BASE_E_INVALID) { /* the system tables are missing or have an unexpected format */
        fprintf(stderr, "ringlet: cannot load the token ring: %s\n", base_err_text(err));
        base_err_clear(err);
        cluster->ring.node_count = 0;
    } else {
        BASE_TRY(rc);
        BASE_TRY(driver_replication_load(&replication, &cluster->arena, contact, o->keyspace, err));
    }

    size_t capacity = cluster->ring.node_count + o->node_count;
    uint16_t *index = base_arena_alloc(&cluster->arena, capacity * sizeof *index);
    cluster->nodes = base_arena_zalloc(&cluster->arena, capacity * sizeof *cluster->nodes);
    if (!index || !cluster->nodes)
        return base_err_no_memory(err, "cannot build the node list");

    rc = has_ring ? choose_nodes(cluster, o, contact, index) : BASE_OK;
    if (rc == BASE_OK && has_ring)
        rc = make_routes(cluster, &replication, index);
    /* Without a ring, exactly the nodes of -node are used, without token-aware routing. */
    for (size_t i = 0; rc == BASE_OK && !has_ring && i < o->node_count; i++)
        rc = add_node(cluster, o->nodes[i], o->port);

    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot build the node list");
    if (cluster->node_count == 0)
        return base_err_set(err, BASE_E_NOTFOUND, "no nodes found in data centre %s",
                            o->datacenter);
    return BASE_OK;
}
