/* Server for the CQL native protocol, which Cassandra drivers speak. */
#ifndef SERVER_NATIVE_NATIVE_H
#define SERVER_NATIVE_NATIVE_H

#include "node/cluster/service.h"

struct node;
struct serveri_native;
struct nodei_native_client;
struct nodei_native_stats;

/* Returns true if this node should serve the native protocol: start_native_transport is set, the
 * node is not coordinator-only, and it is a daemon or was given an address with the cql option. */
bool serveri_native_is_wanted(const struct node *node, bool is_daemon);
/* Checks, before anything is opened, that the configuration permits listening on the given address
 * and that the address is available. Returns CONFIG or BUSY with a message that names the
 * remedy. */
BASE_MUST int serveri_native_check(struct node *node, struct base_err *err);
/* Starts listening on rpc_address and native_transport_port. Call it on the loop's thread once the
 * node can serve requests. Returns BUSY, CONFIG or NOMEM on failure. */
BASE_MUST int serveri_native_open(struct node *node, struct serveri_native **out,
                                  struct base_err *err);
/* Stops accepting connections and requests. Requests in progress still get their responses. */
void serveri_native_stop(struct serveri_native *native);
/* Closes all connections and abandons their requests. The memory is freed when the last request
 * ends, at the latest in repl_close(). NULL is ignored. */
void serveri_native_close(struct serveri_native *native);
/* Returns the port that the server listens on, or 0 if it has stopped. */
uint16_t serveri_native_port(const struct serveri_native *native);
/* Reports a change of the schema, of liveness or of membership, so that events are pushed to the
 * registered connections. */
void serveri_native_on_cluster_change(struct serveri_native *native);

/* Copies the statistics to `out`. They are all 0 if `native` is NULL. */
void serveri_native_get_stats(const struct serveri_native *native, struct nodei_native_stats *out);

/* Returns the numbers of cached and of evicted prepared statements in *count and *evicted, and
 * calls `each`, unless it is NULL, for every cached statement. */
void serveri_native_list_prepared(const struct serveri_native *native, uint64_t *count,
                                  uint64_t *evicted,
                                  void (*each)(void *ctx, struct base_slice id,
                                               struct base_slice keyspace, struct base_slice text),
                                  void *ctx);
/* Calls `each` for every open connection. The argument is valid only during the call. */
void serveri_native_list_clients(struct serveri_native *native,
                                 void (*each)(void *ctx, const struct nodei_native_client *client),
                                 void *ctx);

extern const struct nodei_service serveri_native_service;
/* Returns the cluster's server, or NULL if it does not serve CQL clients. */
struct serveri_native *serveri_native_get_state(const struct nodei_cluster *cluster);

#endif
