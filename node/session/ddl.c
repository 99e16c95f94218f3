/* A schema change: made against a snapshot, carried out if that is still the present one. */
#include "node/session/ddl.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/backend.h"
#include "node/session/session.h"

#define DDL_TRIES_MAX 1000 /* changes of others that came first, before ours is given up */

int nodei_ddl(struct node_session *session, nodei_ddl_fn *analyze, void *ctx, struct base_err *err)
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
