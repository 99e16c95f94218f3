/* Makes the writes of a session durable on demand, whatever the store's sync mode, and provides
 * what else a client needs to run a protocol of its own on a cluster. */
#ifndef NODE_SESSION_SYNC_H
#define NODE_SESSION_SYNC_H

#include <stdbool.h>
#include <stdint.h>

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
/* Works like node_sync(), but flushes no table. Concurrent callers share a sync. */
BASE_MUST int node_sync_log(struct node_session *session, struct base_err *err);

/* Works like node_sync(), and in a Ringlet cluster also waits until every live member has synced.
 * A member that fails to do so within its timeout causes an error. Over cassandra:// it does
 * nothing, because the protocol has no such request. */
BASE_MUST int node_sync_cluster(struct node_session *session, struct base_err *err);

/* Adds a number to *sum that changes with each commit to the standalone store in `dir`, except with
 * those of the session `own`, which may be NULL. The store need not be open or exist. Returns false
 * if the store may change although the number does not. */
bool node_count_commits(const char *dir, const struct node_session *own, uint64_t *sum);

/* The following functions are for a client of a cluster, over http:// or cassandra://. */

/* While this is set, a write or commit succeeds only once the replicas that have acknowledged it
 * have synced their commit logs. A CQL server that is not Ringlet 0.6 or later cannot be asked to
 * do so, which node_check_durability() takes into account. */
void node_session_set_synced(struct node_session *session, bool is_synced);

/* Returns CONFIG, with the remedy and the override, if synced writes to the keyspace might not be
 * durable or conditional ones not linearizable. The keyspace need not exist. Over cassandra:// it
 * asks every reachable node, and may return UNAVAILABLE. A success is cached until a node of the
 * cluster starts or reappears. */
BASE_MUST int node_check_durability(struct node_session *session, const char *keyspace,
                                    struct base_err *err);

/* Returns the session's policy (node/core/parts.h), which its owner may change between requests. */
struct node_request_policy *node_session_policy(struct node_session *session);

/* Syncs a file or directory outside the store, if it exists. Returns IO on failure. Closing a file
 * releases the process's POSIX locks on it, so `path` must not be an SQLite database. */
BASE_MUST int node_sync_path(const char *path, struct base_err *err);

/* Prepares for a synced commit on which another commit depends, and raises its consistency level to
 * a quorum. Returns CONDITION, without a message, if a buffered write deletes a row, and LIMIT if
 * some writes have left the buffer. If `checks_servers` is set, a transaction in a cluster also
 * fails like node_check_durability() for any keyspace that it writes. */
BASE_MUST int node_txn_prepare_barrier(struct node_session *session, bool checks_servers,
                                       struct base_err *err);

/* Implements node_backend.sync for a process that owns its directory. */
BASE_MUST int nodei_sync_store(struct node_session *session, bool flushes, struct base_err *err);

#endif
