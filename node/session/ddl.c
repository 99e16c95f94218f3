/* Schema changes with optimistic concurrency control. A change is built from a snapshot, and
 * applied only if that snapshot is still current. */
#include "node/session/ddl.h"
#include "lsm/index/admin.h"
#include "model/schema/change.h"
#include "node/backend/backends.h"
#include "node/buffer/spill.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/serial/isolation.h"

#define DDL_TRIES_MAX 1000 /* limit on retries after concurrent schema changes */

/* Creates the default keyspace, and returns STALE so that the change that needs it is analyzed
 * again. It gains replicas if the store becomes part of a cluster. In a cluster, the operator
 * creates it instead. */
static int create_default_keyspace(struct node_session *session, const struct model_schema *schema,
                                   struct base_err *err)
{
    struct node *node = session->node;
    if (!node_is_standalone(node))
        return session->explain_missing_keyspace ? session->explain_missing_keyspace(session, err)
                                                 : BASE_E_NOTFOUND;

    const struct model_option replication[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
        {BASE_SLICE_LIT("replication_factor"), BASE_SLICE_LIT("1")}};
    const struct model_keyspace keyspace = {.name = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE),
                                            .replication = {replication, BASE_COUNT(replication)},
                                            .durable_writes = true,
                                            .grows = true};
    const struct model_change change = {.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                        .expected_epoch = schema->epoch,
                                        .keyspace = keyspace.name,
                                        .keyspace_new = &keyspace};

    base_err_clear(err);
    BASE_TRY(node_prepare_write(session, err));
    BASE_TRY(node->backend->change(node, &change, err));
    return BASE_E_STALE;
}

static bool lacks_default_keyspace(const struct node_session *session,
                                   const struct model_schema *schema,
                                   const struct model_change *change)
{
    return (session->uses_default_keyspace || session->node->foreign) &&
           base_slice_equal(change->keyspace, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)) &&
           !model_schema_keyspace(schema, change->keyspace);
}

int node_run_ddl(struct node_session *session, node_ddl_fn *analyze, void *ctx,
                 struct base_err *err)
{
    struct node *node = session->node;
    BASE_TRY(nodei_backend_wait(node->backend, node, session, err));
    for (int tries = 0;; tries++) {
        struct base_arena arena;
        struct model_change change = {0};
        bool nothing = false;
        base_arena_init(&arena);
        struct model_schema *schema = node_schema(node);
        int rc = analyze(session, &arena, schema, ctx, &change, &nothing, err);
        if (rc == BASE_E_NOTFOUND && lacks_default_keyspace(session, schema, &change))
            rc = create_default_keyspace(session, schema, err);
        if (rc == BASE_OK && !nothing)
            rc = node_prepare_write(session, err);
        if (rc == BASE_OK && !nothing)
            rc = node->backend->change(node, &change, err);
        if (rc == BASE_OK)
            nodei_note_schema_change(session);
        model_schema_release(schema);
        base_arena_fini(&arena);
        if (rc != BASE_E_STALE || tries == DDL_TRIES_MAX || nodei_interrupted(session))
            return rc;
        base_err_clear(err);
    }
}

int node_await_agreement(struct node *node, const struct model_schema *schema, struct base_err *err)
{
    const struct model_change none = {.expected_epoch = schema->epoch};
    return node->cluster && !node->foreign ? node->backend->change(node, &none, err) : BASE_OK;
}

int node_await_indexes(struct node_session *session, struct base_slice keyspace,
                       struct base_slice name, struct base_err *err)
{
    const struct lsm_wait wait = nodei_spill_make_wait(session);
    struct model_schema *schema = node_schema(session->node);
    const struct model_table *table = model_schema_table(schema, keyspace, name);
    bool is_building = table != NULL;
    int rc = BASE_OK;

    /* The session leaves the store between polls, so that it delays no DROP and no handover. */
    for (bool is_flushed = false; is_building && rc == BASE_OK; is_flushed = true) {
        struct node_table_ref ref;
        if (nodei_store_enter(session, NULL) != BASE_OK)
            break;
        is_building = node_table_find(session, table, &ref, NULL) == BASE_OK;
        if (is_building)
            rc = is_flushed ? lsm_index_poll_build(ref.table, &is_building, err)
                            : lsm_flush(session->node->store, ref.table, &wait, err);
        node_leave_store(session);
        if (rc == BASE_OK && is_building && nodei_interrupted(session))
            rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    }

    model_schema_release(schema);
    if (rc == BASE_OK)
        return BASE_OK;
    return base_err_wrap(err, rc,
                         "the index was created but is not built yet (the build continues "
                         "in the background; DROP INDEX cancels it)");
}
