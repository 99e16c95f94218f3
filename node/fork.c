/* fork() handling for open nodes. A child has a copy of the parent's memory but none of its
 * threads. It keeps the configuration, the schema and its callers' sessions, and is otherwise a new
 * process. The child of a process that uses a data directory attaches to the directory's owner. The
 * child of a cluster's client is a new client. Both connect on their first request.
 *
 * Invariants:
 *  1. The structures of a node, a session and a foreign cluster each begin with the members that a
 *     child inherits. The child zeroes all the others, so it shares no identifier, lock or thread
 *     with its parent.
 *  2. The inherited data does not change during the fork, because its locks are taken beforehand.
 *  3. The child frees, closes and writes none of the parent's resources, except that it closes its
 *     copies of the sockets and the directory lock (net/fork.h). The rest stays allocated and
 *     unused.
 *  4. A read or a scan that was open cannot continue, which it detects because `age` has been
 *     incremented. A transaction can, because its writes are buffered in the session, or spilled to
 *     files that never change. */
#include <stddef.h>

#include "node/backend/backends.h"
#include "node/core/core.h"
#include "node/ipc/ipc.h"
#include "node/node_private.h"
#include "node/serial/isolation.h"

int nodei_reconnect(struct node *node, const struct node_session *session, struct base_err *err)
{
    pthread_mutex_lock(&node->ddl_mutex);
    int rc = node->cluster ? BASE_OK : nodei_start_coordinator_only(node, err);
    pthread_mutex_unlock(&node->ddl_mutex);
    BASE_TRY(rc);
    /* The schema is empty until the cluster has responded, so no request may proceed before. */
    BASE_TRY(nodei_cluster_wait(node, session, err));
    atomic_store(&node->must_reconnect, false);
    return BASE_OK;
}

/* Resets the callers' sessions, and unlinks the internal ones, whose threads do not exist in the
 * child. */
static void reset_sessions(struct node *node)
{
    for (struct node_session *session = LIST_FIRST(&node->sessions), *next; session;
         session = next) {
        next = LIST_NEXT(session, in_node);
        if (session->is_external) {
            NODE_ZERO_FROM(session, struct node_session, entered_epoch);
            nodei_isolation_reset_in_child(session);
        } else {
            LIST_REMOVE(session, in_node);
        }
    }
}

static void reset_in_child(struct node *node)
{
    NODE_ZERO_FROM(node, struct node, is_stopping);
    nodei_init_process_state(node);
    node->age++;
    reset_sessions(node);
    if (node->coordinator_only)
        atomic_store(&node->must_reconnect, !node->foreign);
    else if (!node->temporary && nodei_ipc_become_client(node) != BASE_OK)
        node->backend = &nodei_backend_attached; /* its requests then fail with NOMEM */
}

void nodei_handle_fork(struct node *node, enum node_fork_phase phase)
{
    if (phase == NODE_FORK_BEFORE) {
        pthread_mutex_lock(&node->sessions_mutex);
        pthread_mutex_lock(&node->schema_mutex);
        node->features->cassandra->fork(node, phase);
        return;
    }
    node->features->cassandra->fork(node, phase);
    pthread_mutex_unlock(&node->schema_mutex);
    pthread_mutex_unlock(&node->sessions_mutex);
    if (phase == NODE_FORK_CHILD)
        reset_in_child(node);
}
