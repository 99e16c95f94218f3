/* CQL passthrough. Sends a statement's text and values to the cluster unchanged, so that it has the
 * same meaning as for any other client and aggregates are computed near the data. */
#include "base/redact/redact.h"
#include "features/driver/driver_private.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/os/host.h"
#include "node/session/outcome.h"

const char *driveri_get_keyspace(const struct node_session *session)
{
    const char *name = node_session_keyspace(session);
    if (!name[0] || strncmp(name, "system", strlen("system")) == 0)
        return name;

    struct model_schema *schema = node_schema(node_session_node(session));
    const bool exists = model_schema_keyspace(schema, base_slice_str(name)) != NULL;
    model_schema_release(schema);
    return exists ? name : "";
}

/* Copies the server's result to exec->result. */
static int copy_result(const struct driver_reply *reply, struct cql_exec *exec)
{
    const struct cql_result_info *info = &reply->result;
    struct cql_result *result = &exec->result;
    result->kind = info->kind;
    result->columns = info->columns;
    result->column_count = info->column_count;
    result->row_count = info->row_count;
    result->has_more = info->has_more;
    result->keyspace = info->keyspace;
    result->name = info->name;
    result->change = base_arena_strdup(exec->arena, info->change);
    result->target = base_arena_strdup(exec->arena, info->target);

    if (exec->prepared->kind == CQL_TRUNCATE) { /* the protocol's result does not name the table */
        const struct cql_name *target = &exec->prepared->statement->target;
        result->keyspace = target->keyspace.len ? target->keyspace : exec->keyspace;
        result->name = target->name;
    }

    const bool has_names = result->change && result->target;
    int rc = has_names ? base_buf_put_slice(&result->rows, info->rows) : BASE_E_NOMEM;
    if (rc == BASE_OK && info->has_more)
        rc = base_buf_put_slice(&result->paging_state, info->paging_state);
    return base_err_explain(&exec->err, rc, "cannot copy the result");
}

/* Passes on the server's warnings, as far as the list and memory allow. */
static void copy_warnings(const struct cql_prefix *prefix, struct cql_exec *exec)
{
    for (size_t i = 0; i < prefix->warning_count && exec->warning_count < CQL_WARNINGS_MAX; i++) {
        const char *text = base_arena_strdup(exec->arena, prefix->warnings[i]);
        if (text)
            exec->warnings[exec->warning_count++] = text;
    }
}

static bool is_conditional(const struct cql_statement *statement)
{
    const struct cql_modify *modify = &statement->modify;
    return modify->if_exists || modify->if_not_exists || modify->conditions;
}

/* Runs the statement, with smaller pages than exec->page_size if a guardrail requires that. Repeats
 * a SELECT whose connection has broken, and a statement that an overloaded server has not run. */
static int run_statement(struct node_session *session, struct base_slice text,
                         struct cql_exec *exec, struct driver_reply *reply)
{
    struct node *node = node_session_node(session);
    struct driveri_select_limits limits = driveri_get_select_limits(node->foreign);
    const bool is_read = exec->prepared->kind == CQL_SELECT;
    struct cql_query query = {
        .text = text,
        .options = {.consistency = (uint16_t)exec->consistency,
                    .values = exec->values,
                    .value_count = exec->value_count,
                    .has_page_size = exec->page_size > 0,
                    .page_size = exec->page_size,
                    .paging_state = exec->paging_state,
                    .has_serial_consistency = exec->serial_consistency != 0,
                    .serial_consistency = (uint16_t)exec->serial_consistency,
                    .has_timestamp = true,
                    .timestamp_us = node_timestamp(node)},
    };

    if (cql_is_ddl_statement(exec->prepared->kind))
        return driveri_run_ddl(node->foreign, session, &query, driveri_get_keyspace(session),
                               exec->arena, reply, &exec->err);

    struct node_backoff retries = {0};
    for (int tries = 1;;) {
        if (query.options.page_size > (int32_t)limits.page_rows)
            query.options.page_size = (int32_t)limits.page_rows;
        struct driveri_connection_spec wanted = {.session = session};
        const int rc =
            driveri_run_on_any_host(node->foreign, &wanted, &query, driveri_get_keyspace(session),
                                    is_read, exec->arena, reply, &exec->err);

        /* See leaves_doubt() in execute.c. A statement's text may not be idempotent. */
        if (rc == BASE_E_OVERLOADED && !is_read && !driveri_has_ringlet_node(node))
            return driveri_write_outcome(rc, true, &exec->err);
        if ((rc == BASE_E_CLOSED && is_read && tries++ < DRIVER_TRIES_MAX) ||
            (rc == BASE_E_OVERLOADED && node_await_retry(session, &retries))) {
            base_err_clear(&exec->err);
            continue;
        }

        if (is_read && driveri_shrink_failed_page(rc, reply, &query.options.page_size)) {
            base_err_clear(&exec->err);
            continue;
        }

        if (rc != BASE_E_INVALID ||
            !driveri_learn_guardrail(node->foreign, exec->err.text, &limits) ||
            query.options.page_size <= (int32_t)limits.page_rows)
            return rc;
        base_err_clear(&exec->err);
    }
}

int driveri_query(struct node_session *session, struct base_slice text, struct cql_exec *exec)
{
    struct node *node = node_session_node(session);
    struct driver_reply reply = {.result.kind = CQL_RESULT_VOID};
    const bool is_write = exec->prepared->kind != CQL_SELECT;
    const bool has_conditions = is_write && is_conditional(exec->prepared->statement);
    if (is_write)
        driveri_await_clock(node->foreign, has_conditions);
    BASE_AUTO_BUF(rewritten, NODE_CHANGE_SIZE_MAX);
    bool is_needless = false;
    int rc = driveri_rewrite_ddl(session, exec->prepared->statement, &rewritten, &is_needless,
                                 &exec->err);
    if (rc == BASE_OK && !is_needless)
        rc = run_statement(session, rewritten.len ? base_buf_view(&rewritten) : text, exec, &reply);
    if (is_write)
        driveri_note_write(node->foreign, has_conditions);
    driveri_note_response(node->foreign);
    if (is_write)
        rc = driveri_write_outcome(rc, false, &exec->err);
    if (rc == BASE_OK)
        rc = copy_result(&reply, exec);
    if (rc == BASE_OK)
        copy_warnings(&reply.prefix, exec);
    if (rc == BASE_OK && reply.result.kind == CQL_RESULT_SCHEMA_CHANGE)
        rc = driveri_refresh_after_ddl(node, session, &exec->err);
    return exec->rc = rc;
}

int driveri_prepare(struct node_session *session, struct base_slice text, struct base_arena *arena,
                    struct cql_prepared **out, struct base_err *err)
{
    static const struct cql_statement unknown;
    struct driveri_client *f = node_session_node(session)->foreign;
    struct driver_reply reply;

    int rc = driveri_describe(f, text, session, arena, &reply, err);
    if (rc == BASE_E_SYNTAX)
        base_redact_error(err, text);
    BASE_TRY(rc);

    const struct cql_prepared_info *info = &reply.result.prepared;
    *out = base_arena_zalloc(arena, sizeof **out);
    if (!*out)
        return base_err_no_memory(err, "statement");
    **out = (struct cql_prepared){.kind = info->column_count ? CQL_SELECT : CQL_UPDATE,
                                  .statement = &unknown,
                                  .binds = info->binds,
                                  .columns = info->columns,
                                  .bind_count = info->bind_count,
                                  .column_count = info->column_count};
    return BASE_OK;
}
