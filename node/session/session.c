/* Sessions. A session holds one connection's defaults, its open transaction and its cache of table
 * handles.
 *
 * The hot path takes no shared lock. A session caches the lsm_table of recently used tables, and
 * the cache is valid while the schema epoch is unchanged. A cached table is kept alive by the
 * session's `inside` field (epoch-based reclamation):
 *
 *   session:
 *    1. Set `inside` to 1 + epoch (seq_cst).
 *    2. Read the epoch again. Handles cached for that epoch may be used.
 *    3. Set `inside` to 0.
 *
 *   DROP TABLE (node/core/schema.c):
 *    1. Publish the schema without the table, as epoch + 1 (seq_cst).
 *    2. Wait until every session's `inside` is 0 or shows that it entered at the new epoch.
 *    3. Remove the table from the store.
 *
 * Either the session sees the new epoch and finds the table gone, or DROP sees the session inside
 * and waits. */

#include "node/session/session.h"
#include "base/consistency.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/os/testing.h"

#define LOG_WAIT_NS UINT64_C(500000000) /* for a node to accept a line of the slow-query log */

int node_session_new(struct node *node, struct node_session **out, struct base_err *err)
{
    *out = NULL;
    BASE_TRY(node_check_usable(node, err));
    BASE_TRY(node_session_internal_new(node, out, err));
    (*out)->is_external = true;
    node_acquire(node);
    return BASE_OK;
}

void node_session_free(struct node_session *session)
{
    if (!session || node_is_forked(session->node))
        return;
    struct node *node = session->is_external ? session->node : NULL;
    nodei_txn_fini(session);
    nodei_write_call_free(session->backend.write_call);
    node_session_internal_free(session);
    node_release(node);
}

int node_wait_ready(struct node_session *session, struct base_err *err)
{
    BASE_TRY(node_begin_request(session, err));
    BASE_TRY(nodei_backend_wait(session->node->backend, session->node, session, err));
    return node_refresh_schema(session, false, err);
}

struct node *node_session_node(const struct node_session *session)
{
    return session->node;
}

const char *node_session_keyspace(const struct node_session *session)
{
    return session->keyspace;
}

bool node_interrupted(const struct node_session *session)
{
    return nodei_interrupted(session);
}

void node_session_on_missing_keyspace(struct node_session *session,
                                      int (*explain)(struct node_session *session,
                                                     struct base_err *err))
{
    session->explain_missing_keyspace = explain;
}

struct node_txn_view node_txn_view(struct node_session *session)
{
    struct nodei_txn *txn = &session->txn;
    return (struct node_txn_view){.is_open = txn->open,
                                  .buf = &txn->buf,
                                  .mutations = nodei_txn_get_buffer(txn),
                                  .count = txn->count,
                                  .tally = &txn->tally};
}

bool node_is_foreign(const struct node *node)
{
    return node->foreign != NULL;
}

bool node_is_cql_only(const struct node *node)
{
    return node->foreign && !node->backend->relay;
}

void node_session_use_default_keyspace(struct node_session *session)
{
    session->uses_default_keyspace = !session->node->foreign; /* the server resolves the names */
}

void node_session_on_interrupt(struct node_session *session, bool (*interrupted)(void *ctx),
                               void *ctx)
{
    session->interrupted = interrupted;
    session->interrupt_ctx = ctx;
}

int nodei_announce_access(struct node_session *session, const struct model_read *cmd,
                          struct base_err *err)
{
    if (!session->tracker || !session->tracker->prepare_access)
        return BASE_OK;
    return session->tracker->prepare_access(session->tracker_ctx, cmd, err);
}

void node_session_set_tracker(struct node_session *session, const struct node_tracker *tracker,
                              void *ctx)
{
    session->tracker = tracker;
    session->tracker_ctx = ctx;
}

void node_session_on_write(struct node_session *session,
                           int (*check)(void *ctx, struct base_err *err), void *ctx)
{
    session->check_write = check;
    session->check_write_ctx = ctx;
}

int node_prepare_write(struct node_session *session, struct base_err *err)
{
    if (session->check_write)
        BASE_TRY(session->check_write(session->check_write_ctx, err));
    return node_enable_writes(session->node, err);
}

/* Consistency levels. */

int nodei_check_consistency(int consistency, bool is_write, struct base_err *err)
{
    switch ((enum base_consistency)consistency) {
    case BASE_CL_ONE:
    case BASE_CL_TWO:
    case BASE_CL_THREE:
    case BASE_CL_QUORUM:
    case BASE_CL_ALL:
    case BASE_CL_LOCAL_QUORUM:
    case BASE_CL_EACH_QUORUM:
    case BASE_CL_LOCAL_ONE:
        return BASE_OK;

    case BASE_CL_ANY:
        if (is_write)
            return BASE_OK;
        return base_err_set(err, BASE_E_INVALID,
                            "ANY ConsistencyLevel is only supported for writes");

    case BASE_CL_SERIAL:
    case BASE_CL_LOCAL_SERIAL:
        if (!is_write)
            return BASE_OK;
        return base_err_set(
            err, BASE_E_INVALID,
            "consistency level %s is only for conditional writes; it cannot be used for this one",
            base_consistency_name(consistency));
    }

    return base_err_set(err, BASE_E_INVALID, "unknown consistency level code %d", consistency);
}

static bool has_passed(void *end_ns)
{
    return node_get_monotonic_ns(false) > *(uint64_t *)end_ns;
}

void node_log_statement(struct node_session *session, struct base_slice line, bool may_wait)
{
    const struct node_backend *backend = session->node->backend;
    bool (*interrupted)(void *) = session->interrupted;
    void *interrupt_ctx = session->interrupt_ctx;

    /* The statement is ending, and a check for interrupts could run SQL. A hanging node must not
     * delay an interrupted one, so the wait is short instead. */
    uint64_t end_ns = node_get_monotonic_ns(false) + node_get_lease_scale() * LOG_WAIT_NS;
    session->interrupted = has_passed;
    session->interrupt_ctx = &end_ns;
    if (!backend->relay_statement || !backend->relay_statement(session, line, may_wait))
        node_write_slow_line(session->node, NULL, line);
    session->interrupted = interrupted;
    session->interrupt_ctx = interrupt_ctx;
}

void node_list_attached(struct node *node, void (*each)(void *ctx, int pid, uint64_t requests),
                        void *ctx)
{
    pthread_mutex_lock(&node->sessions_mutex);
    for (struct node_session *s = LIST_FIRST(&node->sessions); s; s = LIST_NEXT(s, in_node))
        if (s->client_requests)
            each(ctx, s->client_pid, s->client_requests);
    pthread_mutex_unlock(&node->sessions_mutex);
}
