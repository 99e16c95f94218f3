/* Internal CQL queries; see statements.h. `done` is called only if node_async_start() returned
 * CQL_PENDING. node_async_end() is valid after either kind of completion. */
#include <limits.h>

#include "base/consistency.h"
#include "cql/cql.h"
#include "cql/exec.h"
#include "node/client.h"
#include "node/query/administer.h"
#include "replication/replication.h"

#define RESULT_SIZE_MAX ((size_t)16 << 20)

/* Returns true if the query's table is being created: the node publishes a new schema shortly
 * before the coordinator has it. */
static bool is_table_too_new(const struct node_async *query)
{
    const struct model_table *table = cql_prepared_table(query->exec.prepared);
    return table && !model_schema_table(repl_schema(query->client.node->cluster->repl),
                                        table->keyspace, table->name);
}

static void copy_outcome(struct node_async *query)
{
    query->rc = query->exec.rc;
    query->err = query->exec.err;
    if (query->rc == BASE_E_STALE && is_table_too_new(query))
        query->rc = query->err.code = BASE_E_NOTFOUND;
    query->outcome = query->exec.outcome;
}

static void exec_done(struct cql_exec *exec)
{
    struct node_async *query = BASE_CONTAINER(exec, struct node_async, exec);
    copy_outcome(query);
    query->done(query);
}

static int copy_values(struct node_async *query, const struct cql_value *values, size_t count)
{
    struct cql_value *copy = base_arena_zalloc(&query->arena, (count + 1) * sizeof *copy);
    int rc = copy ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        copy[i].state = values[i].state;
        if (values[i].state == CQL_VALUE_SET)
            rc = base_arena_copy(&query->arena, values[i].bytes, &copy[i].bytes);
    }
    query->exec.values = copy;
    query->exec.value_count = count;
    return rc == BASE_OK ? rc : base_err_set(&query->err, rc, "%s", base_err_describe(rc));
}

static int prepare(struct node_async *query, const char *text)
{
    struct cql_statement *statement;
    struct cql_prepared *prepared;
    struct cql_context context = node_cql_context(query->client.node, "", query->schema);
    context.internal = true;
    int rc = cql_parse(&query->arena, base_slice_str(text), &statement, &query->err);
    BASE_ASSERT(rc == BASE_OK || rc == BASE_E_NOMEM);
    if (rc == BASE_OK)
        rc = cql_prepare(&query->arena, statement, &context, &prepared, &query->err);
    if (rc == BASE_E_INVALID) /* Internal statements are valid, so the table must be missing. */
        rc = base_err_set(&query->err, BASE_E_NOTFOUND, "%s", query->err.text);
    if (rc == BASE_OK)
        query->exec.prepared = prepared;
    return rc;
}

enum cql_progress node_async_start(struct node_async *query, struct node *node, const char *text,
                                   const struct cql_value *values, size_t value_count,
                                   int consistency)
{
    query->err = (struct base_err){0};
    query->outcome = (struct cql_outcome){0};
    query->at = 0;

    static const struct cql_limits no_limits = {.batch_size_warn = SIZE_MAX,
                                                .batch_size_fail = SIZE_MAX,
                                                .unlogged_batch_partitions_warn = UINT_MAX,
                                                .in_select_max = UINT_MAX,
                                                .tombstones_warn = UINT64_MAX,
                                                .tombstones_fail = UINT64_MAX};

    node_client_init_on_loop(&query->client, node);
    query->client.ports.limits = &no_limits;
    query->client.internal = true;
    query->client.read_timeout_ns = query->read_timeout_ns;
    query->client.is_synced = query->is_synced;

    base_arena_init(&query->arena);
    query->schema = node_schema(node);
    base_arena_init(&query->exec_arena);
    query->exec = (struct cql_exec){.arena = &query->exec_arena,
                                    .ports = &query->client.ports,
                                    .consistency = consistency,
                                    .serial_consistency = BASE_CL_SERIAL,
                                    .page_size = CQL_PAGE_SIZE_NONE,
                                    .done = exec_done};
    cql_result_init(&query->exec.result, RESULT_SIZE_MAX);

    query->rc = prepare(query, text);
    if (query->rc == BASE_OK)
        query->rc = copy_values(query, values, value_count);
    if (query->rc != BASE_OK)
        return CQL_DONE;

    if (cql_exec_start(&query->exec) == CQL_PENDING)
        return CQL_PENDING;
    copy_outcome(query);
    return CQL_DONE;
}

void node_async_end(struct node_async *query)
{
    cql_result_fini(&query->exec.result);
    base_arena_fini(&query->arena);
    base_arena_fini(&query->exec_arena);
    model_schema_release(query->schema);
    query->schema = NULL;
}

bool node_async_next_row(struct node_async *query, struct base_slice *values, size_t count)
{
    const struct base_buf *rows = &query->exec.result.rows;
    if (query->rc != BASE_OK || query->exec.result.kind != CQL_RESULT_ROWS ||
        query->at >= rows->len)
        return false;
    BASE_ASSERT(count <= query->exec.result.column_count);
    for (size_t i = 0; i < query->exec.result.column_count; i++) {
        BASE_ASSERT(rows->len - query->at >= 4);
        int32_t len = (int32_t)base_get_be32(rows->data + query->at);
        query->at += 4;
        const size_t size = len < 0 ? 0 : (size_t)len;
        BASE_ASSERT(rows->len - query->at >= size);
        if (i < count)
            values[i] = len < 0 ? (struct base_slice){0} : base_slice(rows->data + query->at, size);
        query->at += size;
    }
    return true;
}

bool node_async_was_applied(struct node_async *query)
{
    struct base_slice applied;
    return node_async_next_row(query, &applied, 1) && applied.len == 1 && applied.data[0];
}
