/* Prepares a store or a cluster for the grants that `ringlet restore` writes.
 * GRANT does the same on the event loop, which a standalone store does not have. */
#include "features/auth/auth.h"
#include "features/auth/directory.h"
#include "node/client.h"
#include "node/query/statements.h"

/* Implements node_ddl_fn for the next missing columns, and sets the bool at `ctx` if there are
 * none. */
static int add_columns(struct node_session *session, struct base_arena *arena,
                       const struct model_schema *schema, void *ctx, struct model_change *change,
                       bool *nothing, struct base_err *err)
{
    const char *text = authi_directory_get_upgrade(schema);
    *(bool *)ctx = *nothing = !text;
    return text ? node_analyze_internal_ddl(node_session_node(session), arena, schema, text, change,
                                            nothing, err)
                : BASE_OK;
}

int auth_create_grant_columns(struct node_session *session, struct base_err *err)
{
    for (bool has_all = false; !has_all;)
        BASE_TRY(node_run_ddl(session, add_columns, &has_all, err));
    return BASE_OK;
}

/* Implements node_ddl_fn. Creates the model_keyspace at `ctx`, unless an earlier attempt has. */
static int create_keyspace(struct node_session *session, struct base_arena *arena,
                           const struct model_schema *schema, void *ctx,
                           struct model_change *change, bool *nothing, struct base_err *err)
{
    const struct model_keyspace *keyspace = ctx,
                                *old = model_schema_keyspace(schema, keyspace->name);
    (void)session, (void)arena, (void)err;
    *nothing = old && base_uuid_equal(old->id, keyspace->id);
    *change = (struct model_change){.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                    .expected_epoch = schema->epoch,
                                    .keyspace = keyspace->name,
                                    .keyspace_new = keyspace};
    return BASE_OK;
}

int auth_create_keyspace(struct node_session *session, const struct model_keyspace *keyspace,
                         struct base_err *err)
{
    struct model_keyspace empty = {.name = keyspace->name,
                                   .replication = keyspace->replication,
                                   .durable_writes = keyspace->durable_writes,
                                   .grows = keyspace->grows,
                                   .annotation = keyspace->annotation,
                                   .id = keyspace->id};
    return node_run_ddl(session, create_keyspace, &empty, err);
}

/* Implements node_ddl_fn. Gives the keyspace of the cql_resource at `ctx` an ID if it has none. */
static int identify_keyspace(struct node_session *session, struct base_arena *arena,
                             const struct model_schema *schema, void *ctx,
                             struct model_change *change, bool *nothing, struct base_err *err)
{
    const struct model_keyspace *old =
        model_schema_keyspace(schema, ((const struct cql_resource *)ctx)->keyspace);
    struct model_keyspace *keyspace = base_arena_alloc(arena, sizeof *keyspace);
    if (!keyspace)
        return base_err_no_memory(err, NULL);
    *nothing = !old || !model_uuid_is_zero(old->id);
    if (!*nothing)
        *change = authi_make_keyspace_id_change(node_session_node(session), schema, old, keyspace);
    return BASE_OK;
}

int auth_identify_resource(struct node_session *session, struct cql_resource *resource,
                           bool may_give_id, uint64_t *epoch, struct base_err *err)
{
    if (may_give_id && resource->kind != CQL_RESOURCE_TABLE)
        BASE_TRY(node_run_ddl(session, identify_keyspace, resource, err));
    struct model_schema *schema = node_schema(node_session_node(session));
    const bool exists = cql_resource_identify(resource, schema, NULL);
    *epoch = schema->epoch;
    model_schema_release(schema);
    return exists ? BASE_OK : BASE_E_NOTFOUND;
}
