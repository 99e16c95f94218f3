/* The client's side of change logs over the native protocol (node/backend/backend.h).
 *
 * The logs identify tables and columns by the IDs that the cluster has assigned. The backend's own
 * schema comes from DESCRIBE and has other IDs, so a reader fetches the cluster's schema. */
#include <unistd.h>

#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "model/schema/schema.h"
#include "node/backend/backend.h"
#include "node/client.h"

enum { SCHEMA_RETRY_US = 20 * 1000 };

static int report_malformed_result(struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT,
                        "the server's response about change logs is malformed");
}

/* Sends one request, and sets *rows to the rows of its result, which have one value each. */
static int send_request(struct node_session *session, const char *text,
                        const struct cql_value *values, size_t value_count,
                        struct base_arena *arena, struct base_reader *rows, struct base_err *err)
{
    const struct cql_query query = {.text = base_slice_str(text),
                                    .options = {.consistency = BASE_CL_ONE,
                                                .values = values,
                                                .value_count = value_count,
                                                .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct driver_reply reply;

    struct driveri_client *f = node_session_node(session)->foreign;
    driveri_poll_events(f); /* a feed may run for days without any other statement */
    const int rc = driveri_run_on_schema_host(f, &query, session, arena, &reply, err);
    driveri_note_response(f);

    if (rc == BASE_E_SYNTAX)
        return base_err_set(err, BASE_E_INVALID,
                            "the server has no change feeds; it is Apache Cassandra or an earlier "
                            "release of Ringlet");
    BASE_TRY(rc);
    *rows = base_reader(reply.result.rows);
    return reply.result.kind == CQL_RESULT_ROWS && reply.result.column_count == 1
               ? BASE_OK
               : report_malformed_result(err);
}

static bool get_row(struct base_reader *rows, struct base_slice *bytes)
{
    struct cql_value cell;
    if (!cql_next_row(rows, &cell, 1) || cell.state != CQL_VALUE_SET)
        return false;
    *bytes = cell.bytes;
    return true;
}

/* Calls. */

static int put_call(const struct node_log_call *call, struct base_arena *arena,
                    struct cql_value *out, struct base_err *err)
{
    const size_t id_len = sizeof call->host_id.bytes, len = id_len + call->request.len;
    uint8_t *bytes = base_arena_alloc(arena, len);
    if (!bytes)
        return base_err_no_memory(err, "change logs");
    memcpy(bytes, call->host_id.bytes, id_len);
    memcpy(bytes + id_len, call->request.data, call->request.len);
    *out = (struct cql_value){CQL_VALUE_SET, base_slice(bytes, len)};
    return BASE_OK;
}

static int get_result(struct base_reader *rows, struct node_log_call *call, struct base_err *err)
{
    struct base_slice row;
    uint8_t code;
    if (!get_row(rows, &row))
        return report_malformed_result(err);
    struct base_reader in = base_reader(row);
    if (!base_get_u8(&in, &code) || !base_get_u64le(&in, &call->epoch))
        return report_malformed_result(err);
    /* CLOSED means that a node is stopping, which is temporary for this client. */
    call->rc = code == BASE_E_CLOSED ? BASE_E_UNAVAILABLE : code;
    base_buf_reset(call->response);
    return base_buf_put(call->response, in.next, base_reader_left(&in)) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "change logs");
}

/* Executes at most NODE_RELAY_CALLS_MAX calls in one request. */
static int relay_calls(struct node_session *session, struct node_log_call *calls, size_t count,
                       struct base_err *err)
{
    struct cql_value values[NODE_RELAY_CALLS_MAX];
    struct base_reader rows;
    struct base_arena arena;
    int rc = BASE_OK;
    base_arena_init(&arena);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = put_call(&calls[i], &arena, &values[i], err);
    if (rc == BASE_OK)
        rc = send_request(session, NODE_RELAY_CALLS, values, count, &arena, &rows, err);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = get_result(&rows, &calls[i], err);
    base_arena_fini(&arena);
    return rc;
}

int driveri_call_logs(struct node_session *session, struct node_log_call *calls, size_t count,
                      struct base_err *err)
{
    for (size_t at = 0; at < count; at += NODE_RELAY_CALLS_MAX)
        BASE_TRY(relay_calls(session, calls + at,
                             count - at < NODE_RELAY_CALLS_MAX ? count - at : NODE_RELAY_CALLS_MAX,
                             err));
    return BASE_OK;
}

/* The schema. */

static int fetch_schema(struct node_session *session, struct model_schema **out,
                        struct base_err *err)
{
    struct base_reader rows;
    struct base_slice bytes;
    struct base_arena arena;
    *out = NULL;
    base_arena_init(&arena);
    int rc = send_request(session, NODE_RELAY_SCHEMA, NULL, 0, &arena, &rows, err);
    if (rc == BASE_OK)
        rc = get_row(&rows, &bytes) ? model_schema_decode(bytes, out, err)
                                    : report_malformed_result(err);
    base_arena_fini(&arena);
    return rc;
}

int driveri_fetch_log_schema(struct node_session *session, uint64_t epoch,
                             struct model_schema **out, struct base_err *err)
{
    const struct node *node = node_session_node(session);
    const uint64_t end_ns = base_clock_mono(node->clock).ns + node->settings.metadata_timeout_ns;
    int rc;
    while ((rc = fetch_schema(session, out, err)) == BASE_OK && (*out)->epoch < epoch) {
        model_schema_release(*out);
        *out = NULL;
        if (node_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (base_clock_mono(node->clock).ns > end_ns)
            return base_err_set(err, BASE_E_UNAVAILABLE,
                                "the server has not received the latest schema yet; retry");
        usleep(SCHEMA_RETRY_US);
    }
    return rc;
}

/* The slow-query log uses the same kind of request. */

bool driveri_relay_statement(struct node_session *session, struct base_slice line, bool may_wait)
{
    const struct cql_value value = {CQL_VALUE_SET, line};
    struct base_arena arena;
    struct base_reader rows;

    /* driveri_is_ringlet() reads the settings, for which most roles lack the permission. */
    if (!may_wait || !(node_session_node(session)->backend->relay || driveri_is_ringlet(session)))
        return false;

    base_arena_init(&arena);
    const int rc = send_request(session, NODE_RELAY_STATEMENT, &value, 1, &arena, &rows, NULL);
    base_arena_fini(&arena);
    return rc == BASE_OK;
}
