/* Server for the CQL native protocol, which Cassandra drivers speak. */
#ifndef SERVER_NATIVE_NATIVE_H
#define SERVER_NATIVE_NATIVE_H

#include "node/cluster/service.h"

struct serveri_native;

/* Returns the port that the server listens on, or 0 if it has stopped. */
uint16_t serveri_native_port(const struct serveri_native *native);

extern const struct node_service serveri_native_service;
/* Returns the cluster's server, or NULL if it does not serve CQL clients. */
struct serveri_native *serveri_native_get_state(const struct node_cluster *cluster);

#endif
