/* Makes the writes of a session durable on demand, whatever the store's sync mode. */
#ifndef NODE_SESSION_SYNC_H
#define NODE_SESSION_SYNC_H

#include <stdbool.h>

#include "base/err.h"

struct node_session;

/* Waits until the commit log of the node's data directory is synced. If the session has written to
 * a keyspace without durable_writes since its last transaction began, also flushes the tables of
 * such keyspaces. The directory may be owned by another process. Other members of a cluster are not
 * affected, and a node without a permanent store does nothing.
 *
 * The wait cannot be interrupted, and calls none of the session's callbacks. Returns the store's
 * error, such as IO or NOSPACE; the writes are then applied, but may not survive a power loss. */
BASE_MUST int node_sync(struct node_session *session, struct base_err *err);

/* Works like node_sync(), and in a Ringlet cluster also waits until every live member has synced.
 * A member that fails to do so within its timeout causes an error. Over cassandra:// it does
 * nothing, because the protocol has no such request. */
BASE_MUST int node_sync_cluster(struct node_session *session, struct base_err *err);

/* Syncs a file or directory outside the store, if it exists. Returns IO on failure. Closing a file
 * releases the process's POSIX locks on it, so `path` must not be an SQLite database. */
BASE_MUST int node_sync_path(const char *path, struct base_err *err);

/* Implements node_backend.sync for a process that owns its directory. */
BASE_MUST int nodei_sync_store(struct node_session *session, bool flushes, struct base_err *err);

#endif
