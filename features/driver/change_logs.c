/* The client's side of change logs over the native protocol (node/backend/backend.h). */
#include <unistd.h>

#include "base/consistency.h"
#include "features/driver/driver_private.h"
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

    BASE_TRY(rc);
    *rows = base_reader(reply.result.rows);
    return reply.result.kind == CQL_RESULT_ROWS && reply.result.column_count == 1
               ? BASE_OK
               : report_malformed_result(err);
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

/* Sets the result of `call` from the next row, and raises *epoch to that of its responder. */
static int get_result(struct base_reader *rows, struct node_log_call *call, uint64_t *epoch,
                      struct base_err *err)
{
    struct cql_value cell;
    if (!cql_next_row(rows, &cell, 1) || cell.state != CQL_VALUE_SET)
        return report_malformed_result(err);

    struct base_reader in = base_reader(cell.bytes);
    uint64_t responder_epoch;
    uint8_t code;
    if (!base_get_u8(&in, &code) || !base_get_u64le(&in, &responder_epoch))
        return report_malformed_result(err);
    *epoch = responder_epoch > *epoch ? responder_epoch : *epoch;

    /* CLOSED means that a node is stopping, which is temporary for this client. */
    call->rc = code == BASE_E_CLOSED ? BASE_E_UNAVAILABLE : code;
    base_buf_reset(call->response);
    return base_buf_put(call->response, in.next, base_reader_left(&in)) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "change logs");
}

/* Executes at most NODE_RELAY_CALLS_MAX calls in one request. */
static int relay_calls(struct node_session *session, struct node_log_call *calls, size_t count,
                       uint64_t *epoch, struct base_err *err)
{
    struct cql_value values[NODE_RELAY_CALLS_MAX];
    struct base_reader rows;
    BASE_AUTO_ARENA(arena);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = put_call(&calls[i], &arena, &values[i], err);
    if (rc == BASE_OK)
        rc = send_request(session, NODE_RELAY_CALLS, values, count, &arena, &rows, err);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = get_result(&rows, &calls[i], epoch, err);
    return rc;
}

/* Waits until the client's schema has reached `epoch`. The node that supplies the schema may be
 * behind the member that has responded. */
static int await_schema(struct node_session *session, uint64_t epoch, struct base_err *err)
{
    struct node *node = node_session_node(session);
    const uint64_t end_ns = base_clock_mono(node->clock).ns + node->settings.metadata_timeout_ns;

    while (node_schema_epoch(node) < epoch) {
        if (node_interrupted(session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (base_clock_mono(node->clock).ns > end_ns)
            return base_err_set(err, BASE_E_UNAVAILABLE,
                                "the server has not received the latest schema yet; retry");

        BASE_TRY(driveri_refresh_schema(node, session, true, err));
        if (node_schema_epoch(node) < epoch)
            usleep(SCHEMA_RETRY_US);
    }
    return BASE_OK;
}

int driveri_call_logs(struct node_session *session, struct node_log_call *calls, size_t count,
                      struct base_err *err)
{
    uint64_t epoch = 0;
    for (size_t at = 0; at < count; at += NODE_RELAY_CALLS_MAX)
        BASE_TRY(relay_calls(session, calls + at,
                             count - at < NODE_RELAY_CALLS_MAX ? count - at : NODE_RELAY_CALLS_MAX,
                             &epoch, err));
    return await_schema(session, epoch, err);
}

/* The slow-query log uses the same kind of request. */

bool driveri_relay_statement(struct node_session *session, struct base_slice line, bool may_wait)
{
    const struct cql_value value = {CQL_VALUE_SET, line};
    BASE_AUTO_ARENA(arena);
    struct base_reader rows;

    if (!may_wait)
        return false;

    const int rc = send_request(session, NODE_RELAY_STATEMENT, &value, 1, &arena, &rows, NULL);
    return rc == BASE_OK;
}
