/* The topology of the store or cluster that a session uses. */
#ifndef NODE_TOPOLOGY_H
#define NODE_TOPOLOGY_H

#include "backup/local/replication.h"

struct node_session;

/* Asks the session's store or cluster for its topology, which is allocated in `arena`. Over
 * cassandra://, no member counts as down. Blocks, and returns the errors of the request. */
BASE_MUST int node_topology_get(struct node_session *session, struct base_arena *arena,
                                struct node_topology *out, struct base_err *err);
/* Makes a schema change that needs the default keyspace, in a cluster that lacks it, fail with an
 * SQL statement that creates it with a replication that fits the cluster. */
void node_session_suggest_default_keyspace(struct node_session *session);

#endif
