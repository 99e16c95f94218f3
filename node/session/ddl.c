/* Schema changes with optimistic concurrency control. A change is built from a snapshot, and
 * applied only if that snapshot is still current. */
#include "node/session/ddl.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/backend.h"
#include "node/session/session.h"

#define DDL_TRIES_MAX 1000 /* limit on retries after concurrent schema changes */

int nodei_run_ddl(struct node_session *session, nodei_ddl_fn *analyze, void *ctx,
                  struct base_err *err)
{
    struct node *node = session->node;
    int rc = node->backend->wait(node, session, err);
    for (int tries = 0; rc == BASE_OK; tries++) {
        struct base_arena arena;
        struct base_change change = {0};
        bool nothing = false;
        base_arena_init(&arena);
        struct base_schema *schema = node_schema(node);
        rc = analyze(session, &arena, schema, ctx, &change, &nothing, err);
        if (rc == BASE_OK && !nothing)
            rc = node_prepare_write(session, err);
        if (rc == BASE_OK && !nothing)
            rc = node->backend->change(node, &change, err);
        base_schema_release(schema);
        base_arena_fini(&arena);
        if (rc != BASE_E_STALE || tries == DDL_TRIES_MAX || nodei_interrupted(session))
            return rc;
        base_err_clear(err);
        rc = BASE_OK;
    }
    return rc;
}
