/* Session backend for a live Apache Cassandra or Ringlet cluster (`cassandra://HOST:PORT,...`),
 * reached over the native protocol. README.md describes how reads and writes are translated into
 * CQL. This is the only header that other modules include, so it also provides the driver. */
#ifndef CASSANDRA_CASSANDRA_H
#define CASSANDRA_CASSANDRA_H

#include "cassandra/driver/client.h"
#include "cassandra/driver/cluster.h"
#include "cassandra/driver/server_error.h"
#include "cassandra/uplink.h"

/* Opens and closes the backend of a node (node/core/parts.h). */
extern const struct node_foreign_ops cass_foreign_ops;

#endif
