/* The server's side of change logs over the native protocol (node/backend/backend.h). The node
 * relays requests to the members and keeps no state between them; the client merges the logs.
 *
 * Invariants:
 *  1. No call of a request starts unless all of them are authorized. Reading a table's logs needs
 *     SELECT on the table, and UNMASK if it has a masked column, even a dropped one. Trimming them
 *     needs ALTER, which can discard them too.
 *  2. The members look a log up by the table ID that was authorized, so a log ID of another table
 *     reaches nothing. The verbs with which members hand logs over are refused to every client. */
#include "model/schema/mask.h"
#include "model/type/type.h"
#include "node/backend/backend.h"
#include "node/client.h"
#include "node/core/sizes.h"
#include "replication/cdc/messages.h"
#include "replication/replication.h"
#include "server/native/native_private.h"

/* The calls of one request. It is allocated in the request's arena. */
struct relay {
    struct serveri_native_request *request;
    size_t count, pending;
    struct repl_log_call calls[NODE_RELAY_CALLS_MAX];
    struct base_buf responses[NODE_RELAY_CALLS_MAX];
};

/* Responses. */

void serveri_relay_finish(struct serveri_native_request *r, size_t row_count, int rc,
                          const struct base_err *err)
{
    const struct cql_column_spec column = {BASE_SLICE_LIT("system"), BASE_SLICE_LIT("change_logs"),
                                           BASE_SLICE_LIT("response"),
                                           model_type_scalar(MODEL_TYPE_BLOB)};
    /* serveri_request_end() takes the two buffers back. */
    r->exec = (struct cql_exec){.rc = rc,
                                .result = {.kind = CQL_RESULT_ROWS,
                                           .columns = &column,
                                           .column_count = 1,
                                           .row_count = (uint32_t)row_count,
                                           .rows = r->rows,
                                           .paging_state = r->paging_state}};
    base_err_copy(&r->exec.err, err);
    serveri_request_respond(r);
    serveri_request_end(r);
}

static int report_encoding_error(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "cannot encode the response");
}

/* The size of an index reveals how many distinct values its column has. */
static bool may_see_size(void *principal, const struct model_schema *schema,
                         const struct model_table *table, const struct model_index *index)
{
    const struct cql_resource resource = cql_resource_for_reading(schema, table);
    const struct model_column *column =
        index ? model_table_column_by_id(table, index->column) : NULL;
    return auth_authorize(principal, CQL_PERMISSION_SELECT, &resource, NULL) == BASE_OK &&
           (!column || !column->mask.len ||
            auth_authorize(principal, CQL_PERMISSION_UNMASK, &resource, NULL) == BASE_OK);
}

static int put_metadata(struct serveri_native_request *r, bool is_sizes)
{
    static const uint8_t length[4];
    BASE_TRY(base_buf_put(&r->rows, length, sizeof length));
    if (is_sizes)
        node_put_member_sizes(r->client->node->cluster,
                              &(struct node_size_filter){may_see_size, r->client->principal},
                              &r->rows);
    else
        BASE_TRY(model_schema_encode(r->schema, &r->rows));
    base_put_be32(r->rows.data, (uint32_t)(r->rows.len - sizeof length));
    return BASE_OK;
}

/* Appends the row of a finished call. `epoch` is this node's. */
static int put_call(const struct repl_log_call *call, uint64_t epoch, struct base_buf *rows)
{
    const struct base_slice body =
        call->rc == BASE_OK ? base_buf_view(call->response) : base_slice_str(call->err.text);
    uint8_t head[4 + 1 + 8];
    base_put_be32(head, (uint32_t)(sizeof head - 4 + body.len));
    head[4] = (uint8_t)call->rc;
    base_put_le64(head + 5, call->epoch > epoch ? call->epoch : epoch);
    BASE_TRY(base_buf_put(rows, head, sizeof head));
    return base_buf_put_slice(rows, body);
}

static void count_finished_call(struct relay *relay)
{
    struct serveri_native_request *r = relay->request;
    struct base_err err = {0};
    int rc = BASE_OK;
    BASE_ASSERT(relay->pending > 0);
    if (--relay->pending)
        return;
    for (size_t i = 0; i < relay->count; i++) {
        if (rc == BASE_OK)
            rc = put_call(&relay->calls[i], r->schema->epoch, &r->rows);
        base_buf_fini(&relay->responses[i]);
    }
    serveri_relay_finish(r, relay->count, report_encoding_error(rc, &err), &err);
}

static void on_call_done(struct repl_log_call *call)
{
    count_finished_call(call->ctx);
}

/* Requests. */

static int authorize_verb(const struct auth_principal *principal, enum repl_log_verb verb,
                          const struct model_table *table, struct base_err *err)
{
    const struct cql_resource resource = cql_resource_of_table(table);
    switch (verb) {
    case REPL_LOG_MEMBERS:
    case REPL_LOG_LIST:
    case REPL_LOG_READ:
    case REPL_LOG_RECENT_IDS:
        BASE_TRY(auth_authorize(principal, CQL_PERMISSION_SELECT, &resource, err));
        return table->has_masks || model_mask_was_dropped(table, NULL)
                   ? auth_authorize(principal, CQL_PERMISSION_UNMASK, &resource, err)
                   : BASE_OK;
    case REPL_LOG_TRIM:
        return auth_authorize(principal, CQL_PERMISSION_ALTER, &resource, err);
    case REPL_LOG_EXPORT:
    case REPL_LOG_ADOPT:
        break;
    }
    return base_err_set(err, BASE_E_UNAUTHORIZED, "only members can hand over change logs");
}

/* Decodes and authorizes the calls, and reserves memory for their responses. A call whose result is
 * already set must not be started. */
static int prepare_calls(struct relay *relay, struct base_err *err)
{
    struct serveri_native_request *r = relay->request;
    size_t response_size = 0;

    relay->count = r->options.value_count;
    if (relay->count < 1 || relay->count > NODE_RELAY_CALLS_MAX)
        return base_err_set(err, BASE_E_INVALID, NODE_RELAY_CALLS " takes 1 to %d values",
                            NODE_RELAY_CALLS_MAX);

    for (size_t i = 0; i < relay->count; i++) {
        struct repl_log_call *call = &relay->calls[i];
        struct base_reader in = base_reader(r->options.values[i].bytes);
        struct repl_log_request request;

        *call = (struct repl_log_call){
            .response = &relay->responses[i], .done = on_call_done, .ctx = relay};
        base_buf_init(call->response, r->rows.len_max);
        const bool has_host =
            r->options.values[i].state == CQL_VALUE_SET && base_get_uuid(&in, &call->host_id);
        call->request = base_slice(in.next, base_reader_left(&in));
        if (!has_host || !repl_log_request_get(call->request, &request))
            return base_err_set(err, BASE_E_INVALID, "the change log request is malformed");

        const struct model_table *table = model_schema_table_by_id(r->schema, request.table_id);
        if (!table) { /* The epoch in the row lets the client find out which. */
            call->rc = base_err_set(&call->err, BASE_E_UNAVAILABLE,
                                    "the table was dropped, or this node does not know it yet");
            continue;
        }

        const int rc = authorize_verb(r->client->principal, request.verb, table, err);
        serveri_audit_change_logs(r, table, request.verb == REPL_LOG_TRIM, rc, err);
        BASE_TRY(rc);

        response_size += request.flags & REPL_LOG_READ_LARGE
                             ? r->client->node->settings.transaction_size_max
                             : request.size_max;
    }

    serveri_limits_charge(r->conn, SERVERI_POOL_RESPONSES, &r->response_charged_bytes,
                          response_size);
    return BASE_OK;
}

static void relay_calls(struct serveri_native_request *r)
{
    struct base_err err = {0};
    struct relay *relay = base_arena_alloc(&r->arena, sizeof *relay);

    if (relay)
        relay->request = r;
    const int rc = relay ? prepare_calls(relay, &err) : base_err_no_memory(&err, "change logs");
    if (rc != BASE_OK) {
        serveri_relay_finish(r, 0, rc, &err);
        return;
    }

    relay->pending = 1; /* keeps the request alive during the loop */
    for (size_t i = 0; i < relay->count; i++) {
        if (relay->calls[i].rc != BASE_OK)
            continue;
        relay->pending++;
        repl_log_call_start(r->client->node->cluster->repl, &relay->calls[i]);
    }

    count_finished_call(relay);
}

/* Writes a line of an SQL client to the slow-query log, or its claim to the audit log. */
static void log_statement(struct serveri_native_request *r)
{
    const struct auth_audit_client client = serveri_audit_describe_client(r->conn);
    struct base_err err = {0};
    const int rc = auth_principal_check(r->client->principal, AUTH_RIGHTS_ORDINARY, &err);
    if (rc == BASE_OK && r->options.value_count == 1 && r->options.values[0].state == CQL_VALUE_SET)
        auth_log_client_line(r->client->node, &client, r->options.values[0].bytes);

    r->schema = node_schema(r->client->node);
    r->is_audited = true; /* the statement's own requests have been */
    serveri_relay_finish(r, 0, rc, &err);
}

bool serveri_change_logs_handle(struct serveri_native_request *r)
{
    if (base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_STATEMENT))) {
        log_statement(r);
        return true;
    }

    if (base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_COMMAND))) {
        serveri_command_handle(r);
        return true;
    }

    const bool is_calls = base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_CALLS));
    const bool is_sizes = base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_SIZES));
    if (!is_calls && !is_sizes && !base_slice_equal(r->text, BASE_SLICE_LIT(NODE_RELAY_SCHEMA)))
        return false;
    r->schema = node_schema(r->client->node);
    if (is_calls) {
        relay_calls(r);
        return true;
    }
    /* Every role can read the schema in system_schema. */
    struct base_err err = {0};
    int rc = auth_principal_check(r->client->principal, AUTH_RIGHTS_ORDINARY, &err);
    r->is_audited = true; /* it names no table, and the calls that follow are audited */
    if (rc == BASE_OK)
        rc = report_encoding_error(put_metadata(r, is_sizes), &err);
    serveri_relay_finish(r, 1, rc, &err);
    return true;
}
