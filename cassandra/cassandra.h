/* Session backend for a live Apache Cassandra or Ringlet cluster (`cassandra://HOST:PORT,...`),
 * reached over the native protocol. README.md describes how reads and writes are translated into
 * CQL. */
#ifndef CASSANDRA_CASSANDRA_H
#define CASSANDRA_CASSANDRA_H

#include "node/core/core.h"

struct nodei_backend;

/* Connects to the cluster at node->location, authenticates, reads the schema and installs
 * cassi_backend. The caller must call cass_backend_close() even after a failure. */
BASE_MUST int cass_backend_open(struct node *node, struct base_err *err);
/* Closes all connections and frees node->foreign, which may be partly initialized or NULL. No
 * request may be in flight. */
void cass_backend_close(struct node *node);
/* Handles one phase of fork(). The child drops the inherited connections without disturbing the
 * parent's use of them, and opens its own on demand. */
void cass_backend_fork(struct node *node, enum nodei_fork_phase phase);

extern const struct nodei_backend cassi_backend;

#endif
