/* Epoch-based protection of the store's tables, so that DROP does not close a table that another
 * thread is using. Each session publishes the schema epoch at which it entered the store. A dropped
 * table is closed only after all sessions that entered before the epoch of the DROP have left. */
#include <time.h>

#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/core.h"

int node_session_internal_new(struct node *node, struct node_session **out, struct base_err *err)
{
    *out = NULL;
    struct node_session *session = calloc(1, sizeof *session);
    if (!session)
        return base_err_no_memory(err, "open a session");
    session->node = node;
    session->serial.busy_timeout_ns = NODEI_BUSY_TIMEOUT_DEFAULT_NS;
    base_buf_init(&session->txn.buf, node->settings.transaction_size_max);
    pthread_mutex_lock(&node->sessions_mutex);
    LIST_INSERT_HEAD(&node->sessions, session, in_node);
    pthread_mutex_unlock(&node->sessions_mutex);
    *out = session;
    return BASE_OK;
}

void node_session_internal_free(struct node_session *session)
{
    if (!session)
        return;
    struct node *node = session->node;
    BASE_ASSERT(session->open_reads == 0);
    BASE_ASSERT(!session->commit && !session->store_txn);
    BASE_ASSERT(atomic_load(&session->entered_epoch) == 0);
    pthread_mutex_lock(&node->sessions_mutex);
    LIST_REMOVE(session, in_node);
    pthread_mutex_unlock(&node->sessions_mutex);
    model_source_close(session->backend.spare_read);
    base_buf_fini(&session->backend.held_response);
    free(session);
}

void node_enter_store(struct node_session *session)
{
    BASE_ASSERT(atomic_load_explicit(&session->entered_epoch, memory_order_relaxed) == 0);
    atomic_store(&session->entered_epoch,
                 1 + atomic_load_explicit(&session->node->schema_epoch, memory_order_relaxed));
}

void node_leave_store(struct node_session *session)
{
    atomic_store_explicit(&session->entered_epoch, 0, memory_order_release);
}

/* Only the closing of the store waits for so late an epoch. */
void node_unpin_tables(struct node_session *session)
{
    atomic_store(&session->entered_epoch, UINT64_MAX - 1);
}

int nodei_store_enter(struct node_session *session, struct base_err *err)
{
    node_enter_store(session);
    if (BASE_LIKELY(session->node->backend == session->node->store_backend) || session->opens_store)
        return BASE_OK;

    node_leave_store(session);
    return base_err_set(err, BASE_E_CLOSED, "ownership of the store has changed");
}

/* Looks up the table in the current schema and in the store, after a miss in the session's
 * cache. */
__attribute__((noinline)) static int find_table_uncached(struct node_session *session,
                                                         const struct model_table *table,
                                                         uint64_t epoch, struct node_table_ref *out,
                                                         struct base_err *err)
{
    struct node *node = session->node;
    struct model_schema *schema = node_schema(node);
    const struct model_table *current = model_schema_table_by_id(schema, table->id);
    const struct model_keyspace *keyspace =
        current ? model_schema_keyspace(schema, current->keyspace) : NULL;
    struct lsm_table *stored = current ? lsm_table_find(node->store, table->id) : NULL;
    if (stored && keyspace)
        *out = (struct node_table_ref){.id = table->id,
                                       .epoch = epoch,
                                       .table = stored,
                                       .durable = keyspace->durable_writes && !node->temporary};
    model_schema_release(schema);
    if (!stored || !keyspace)
        return base_err_set(err, BASE_E_NOTFOUND, "table %.*s.%.*s was dropped",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    return BASE_OK;
}

static struct node_table_ref *get_slot(struct node_session *session,
                                       const struct model_table *table)
{
    return &session->refs[table->id.bytes[0] % NODEI_TABLE_REFS];
}

void nodei_table_mark_built(struct node_session *session, const struct model_table *view)
{
    struct node_table_ref *ref = get_slot(session, view);
    if (base_uuid_equal(ref->id, view->id))
        ref->is_built = true;
}

int node_table_find(struct node_session *session, const struct model_table *table,
                    struct node_table_ref *out, struct base_err *err)
{
    BASE_ASSERT(atomic_load_explicit(&session->entered_epoch, memory_order_relaxed) != 0);
    uint64_t epoch = atomic_load(&session->node->schema_epoch);
    struct node_table_ref *ref = get_slot(session, table);
    if (BASE_LIKELY(ref->epoch == epoch && base_uuid_equal(ref->id, table->id))) {
        *out = *ref;
        return BASE_OK;
    }
    BASE_TRY(find_table_uncached(session, table, epoch, out, err));
    *ref = *out;
    return BASE_OK;
}

/* Returns true if a session that entered before `epoch` is still inside the store. */
static bool has_older_session(struct node *node, uint64_t epoch)
{
    bool behind = false;
    pthread_mutex_lock(&node->sessions_mutex);
    for (struct node_session *s = LIST_FIRST(&node->sessions); s && !behind;
         s = LIST_NEXT(s, in_node)) {
        uint64_t entered_epoch = atomic_load(&s->entered_epoch);
        behind = entered_epoch != 0 && entered_epoch < 1 + epoch;
    }
    pthread_mutex_unlock(&node->sessions_mutex);
    return behind;
}

void nodei_invalidate_table_refs(struct node *node)
{
    pthread_mutex_lock(&node->sessions_mutex);
    for (struct node_session *s = LIST_FIRST(&node->sessions); s; s = LIST_NEXT(s, in_node))
        memset(s->refs, 0, sizeof s->refs);
    pthread_mutex_unlock(&node->sessions_mutex);
}

void nodei_wait_for_sessions(struct node *node, uint64_t epoch)
{
    static const struct timespec pause = {.tv_nsec = 200000};
    node->ddl_wait = "waiting for statements";
    while (has_older_session(node, epoch))
        nanosleep(&pause, NULL);
    node->ddl_wait = NULL;
}
