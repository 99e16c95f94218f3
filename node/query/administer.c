/* USE, DESCRIBE, and the analysis and results of schema statements, for every kind of client. The
 * schema change itself is applied by async.c or blocking.c. */
#include "node/query/administer.h"

#include "cql/cql.h"
#include "cql/ddl/describe.h"
#include "cql/exec.h"
#include "node/client.h"
#include "node/core/core.h"
#include "replication/replication.h"

static int64_t date_write(void *node, const struct base_uuid *table_id, int64_t now_us)
{
    /* A removal advances the counter, so that later writes follow it whatever the clock does. */
    return node_date_write(node, table_id, table_id ? node_timestamp(node) : now_us);
}

struct cql_context node_cql_context(struct node *node, const char *keyspace,
                                    const struct model_schema *schema)
{
    /* Choose `now_us`, the time that a DROP or TRUNCATE records. It must be later than every
     * earlier write. node_timestamp() would guarantee that, but it advances the node's timestamp
     * counter to the wall clock, which may be wrong until the peers have confirmed it, and this
     * function also runs for reads and internal statements. So take the next value of the counter
     * without consulting the clock, and use the wall time only here, if it is later. */
    const int64_t sequence_us = nodei_take_sequence(node);
    const int64_t wall_us = base_clock_wall(node->clock).us;
    return (struct cql_context){
        .schema = schema,
        .system = node_system_schema(),
        .keyspace = base_slice_str(keyspace),
        .new_id = node_uuid_v4(node_get_random(node)),
        .now_us = sequence_us > wall_us ? sequence_us : wall_us,
        .date_write = date_write,
        .date_write_arg = node,
    };
}

int nodei_admin_use(struct node *node, const struct cql_admin *admin,
                    char keyspace[MODEL_NAME_LEN_MAX + 1], struct base_err *err)
{
    struct base_slice name = cql_use_keyspace(admin->statement);
    struct model_schema *schema = node_schema(node);
    bool found = model_schema_keyspace(schema, name) ||
                 (node_system_schema() && model_schema_keyspace(node_system_schema(), name));
    model_schema_release(schema);
    if (!found || name.len > MODEL_NAME_LEN_MAX)
        return base_err_set(err, BASE_E_NOTFOUND, "Keyspace '%.*s' does not exist",
                            BASE_SLICE_ARG(name));
    memcpy(keyspace, name.data, name.len);
    keyspace[name.len] = 0;
    admin->result->kind = CQL_RESULT_SET_KEYSPACE;
    admin->result->keyspace = name;
    return BASE_OK;
}

int nodei_admin_describe(struct node *node, const struct cql_admin *admin, struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    struct cql_context context = node_cql_context(node, "", schema);
    context.keyspace = admin->keyspace;
    const struct cql_describe_cluster_info facts = {.cluster_name = node->settings.cluster_name,
                                                    .snitch = node_snitch_class(&node->settings)};
    int rc =
        cql_execute_describe(admin->arena, admin->statement, &context, &facts, admin->result, err);
    model_schema_release(schema);
    return rc;
}

/* Arguments and result of listing the data centres on the loop's thread. */
struct centres_call {
    struct base_arena *arena;
    struct cql_datacenter *centres;
    size_t count;
    int rc;
};

/* Lists the ring's data centres, each with its number of members and of members that are down. Runs
 * on the loop's thread. */
static void list_centres(void *ctx, struct repl *repl)
{
    struct centres_call *call = ctx;
    const struct ring_state *ring = repl_ring(repl);
    call->centres =
        base_arena_zalloc(call->arena, (ring->member_count + 1) * sizeof *call->centres);
    call->rc = call->centres ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; call->rc == BASE_OK && i < ring->member_count; i++) {
        size_t at = 0;
        while (at < call->count && !base_slice_equal(call->centres[at].name, ring->members[i].dc))
            at++;
        if (at == call->count) {
            call->rc = base_arena_copy(call->arena, ring->members[i].dc, &call->centres[at].name);
            call->count++;
        }

        struct repl_peer_info info; /* this agrees with `status`, also right after a start */
        repl_peer_get(repl, i, &info);
        call->centres[at].members++;
        call->centres[at].down += !info.alive;
    }
}

/* Adds the cluster's data centres to `context` if the statement is CREATE or ALTER KEYSPACE. Does
 * nothing on a standalone node. */
static int load_centres(struct node *node, const struct cql_admin *admin,
                        struct cql_context *context, struct base_arena *arena, struct base_err *err)
{
    enum cql_statement_kind kind = cql_statement_kind(admin->statement);
    if (!node->cluster || (kind != CQL_CREATE_KEYSPACE && kind != CQL_ALTER_KEYSPACE))
        return BASE_OK;
    struct centres_call call = {.arena = arena};
    BASE_TRY(node_run_on_loop(node, list_centres, &call, err));
    context->centres = call.centres;
    context->centre_count = call.count;
    return call.rc == BASE_OK ? BASE_OK : base_err_no_memory(err, NULL);
}

int nodei_admin_analyze(struct node *node, struct cql_admin *admin, struct cql_context *context,
                        struct base_arena *arena, struct cql_ddl *out, struct base_err *err)
{
    *out = (struct cql_ddl){0};
    admin->warning_count = 0;
    BASE_TRY(load_centres(node, admin, context, arena, err));
    BASE_TRY(cql_analyze_ddl(arena, admin->statement, context, out, err));
    for (size_t i = 0; i < out->warning_count; i++) {
        const char *text = base_arena_strdup(admin->arena, base_slice_str(out->warnings[i]));
        if (text)
            admin->warnings[admin->warning_count++] = text;
    }
    return BASE_OK;
}

int node_analyze_internal_ddl(struct node *node, struct base_arena *arena,
                              const struct model_schema *schema, const char *text,
                              struct model_change *change, bool *nothing, struct base_err *err)
{
    struct cql_context context = node_cql_context(node, "", schema);
    struct cql_statement *statement;
    struct cql_ddl ddl = {0};
    context.internal = true;
    int rc = cql_parse(arena, base_slice_str(text), &statement, err);
    if (rc == BASE_OK)
        rc = cql_analyze_ddl(arena, statement, &context, &ddl, err);
    *change = ddl.change;
    *nothing = ddl.nothing;
    return rc;
}

int nodei_admin_set_change_result(const struct cql_admin *admin, const struct model_change *change,
                                  struct base_err *err)
{
    static const struct {
        const char *change, *target;
    } words[] = {
        [MODEL_CHANGE_KEYSPACE_CREATE] = {"CREATED", "KEYSPACE"},
        [MODEL_CHANGE_KEYSPACE_ALTER] = {"UPDATED", "KEYSPACE"},
        [MODEL_CHANGE_KEYSPACE_DROP] = {"DROPPED", "KEYSPACE"},
        [MODEL_CHANGE_TYPE_CREATE] = {"CREATED", "TYPE"},
        [MODEL_CHANGE_TYPE_ALTER] = {"UPDATED", "TYPE"},
        [MODEL_CHANGE_TYPE_DROP] = {"DROPPED", "TYPE"},
        [MODEL_CHANGE_TABLE_CREATE] = {"CREATED", "TABLE"},
        [MODEL_CHANGE_TABLE_ALTER] = {"UPDATED", "TABLE"},
        [MODEL_CHANGE_TABLE_DROP] = {"DROPPED", "TABLE"},
        [MODEL_CHANGE_TABLE_TRUNCATE] = {NULL, NULL},
        [MODEL_CHANGE_TOPOLOGY] = {NULL, NULL},
        [MODEL_CHANGE_TABLES_REPLACE] = {NULL, NULL},
    };

    struct cql_result *result = admin->result;
    result->change = words[change->kind].change;
    result->target = words[change->kind].target;
    result->kind = result->change ? CQL_RESULT_SCHEMA_CHANGE : CQL_RESULT_VOID;

    int rc = base_arena_copy(admin->arena, change->keyspace, &result->keyspace);
    if (rc == BASE_OK)
        rc = base_arena_copy(admin->arena, change->name, &result->name);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}
