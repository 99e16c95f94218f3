/* The client's side of NODE_RELAY_COMMAND (node/backend/backend.h). */
#include "features/driver/driver_private.h"
#include "net/api_client.h"
#include "node/client.h"

/* Returns the outcome in the only row of `result`, and appends the command's result to `json`. */
static int read_result(const struct cql_result_info *result, struct base_buf *json,
                       struct base_err *err)
{
    struct base_reader rows = base_reader(result->rows);
    struct cql_value cell;
    if (result->kind != CQL_RESULT_ROWS || result->column_count != 1 ||
        !cql_next_row(&rows, &cell, 1) || !cell.bytes.len || cell.bytes.data[0] > BASE_E_READONLY)
        return base_err_set(err, BASE_E_UNKNOWN, "the node's response is malformed");

    const struct base_slice body = base_slice(cell.bytes.data + 1, cell.bytes.len - 1);
    const int rc = cell.bytes.data[0];
    if (rc != BASE_OK) /* INTERRUPTED is reserved for this client's own interrupt, as over HTTP */
        return base_err_set(err, rc == BASE_E_INTERRUPTED ? BASE_E_UNAVAILABLE : rc, "%.*s",
                            BASE_SLICE_ARG(body));
    return base_err_explain(err, base_buf_put_slice(json, body), "store the result");
}

int driver_send_command(struct node_session *session, size_t relay,
                        const struct net_api_command *command, struct base_buf *json,
                        struct base_err *err)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    const struct cql_value values[] = {{CQL_VALUE_SET, base_slice_str(command->name)},
                                       {CQL_VALUE_SET, command->arguments},
                                       {CQL_VALUE_SET, command->member}};
    const struct cql_query query = {
        .text = BASE_SLICE_LIT(NODE_RELAY_COMMAND),
        .options = {.values = values, .value_count = BASE_COUNT(values)}};
    struct driveri_connection_spec wanted = {
        .route.first = (uint16_t)relay,
        .only_first = true,
        .session = session,
        .wait_ms = (int)net_api_get_timeout_ms(command->changes_state)};
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;

    int rc = driveri_run_unprepared(f, &wanted, &query, "", &arena, &reply, err);
    if (rc == BASE_OK)
        rc = read_result(&reply.result, json, err);
    else if (rc == BASE_E_CLOSED)
        rc = base_err_wrap(err, BASE_E_UNKNOWN, "no response");
    else if (rc == BASE_E_SYNTAX)
        rc = base_err_set(err, BASE_E_INVALID,
                          "the server takes no commands over cassandra://; use nodetool for Apache "
                          "Cassandra");
    return rc;
}
