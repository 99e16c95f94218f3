/* The transport of relayed requests (node/backend/relay.h), and the schema of a client that sends
 * them. That schema is the cluster's own, with its IDs and its epoch. */
#include "node/backend/relay.h"

#include "base/assert_locked.h"
#include "base/consistency.h"
#include "features/driver/driver_private.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "node/client.h"

struct response {
    uint64_t epoch;
    struct base_slice body;
};

static int report_malformed(struct base_err *err)
{
    return base_err_set(err, BASE_E_UNKNOWN, "the node's response is malformed");
}

/* Decodes a result, and returns the outcome of its request. */
static int get_response(const struct cql_result_info *result, struct response *out,
                        struct base_err *err)
{
    struct base_reader rows = base_reader(result->rows);
    struct cql_value cell;
    if (result->kind != CQL_RESULT_ROWS || result->column_count != 1 ||
        !cql_next_row(&rows, &cell, 1) || cell.bytes.len < NODE_RELAY_HEAD_LEN ||
        cell.bytes.data[0] > BASE_E_READONLY)
        return report_malformed(err);

    const int rc = cell.bytes.data[0];
    out->epoch = base_get_le64(cell.bytes.data + 1);
    out->body =
        base_slice(cell.bytes.data + NODE_RELAY_HEAD_LEN, cell.bytes.len - NODE_RELAY_HEAD_LEN);
    if (rc == BASE_E_CONDITION)
        return base_err_set(err, rc, "the condition was not met; nothing was written");
    return rc == BASE_OK ? rc : base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(out->body));
}

/* The schema. */

int driveri_fetch_schema(struct driveri_client *f, const struct node_session *session,
                         struct base_arena *arena, struct model_schema **out, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&f->node->ddl_mutex);

    uint8_t request[NODE_RELAY_HEAD_LEN + sizeof f->version] = {NODE_RELAY_GET_SCHEMA};
    const struct cql_value value = {CQL_VALUE_SET, {request, sizeof request}};
    const struct cql_query query = {.text = BASE_SLICE_LIT(NODE_RELAY_REQUEST),
                                    .options = {.consistency = BASE_CL_ONE,
                                                .values = &value,
                                                .value_count = 1,
                                                .serial_consistency = CQL_SERIAL_DEFAULT}};
    struct driver_reply reply;
    struct response response = {0};
    struct base_uuid id;

    base_put_le64(request + 1, atomic_load(&f->node->schema_epoch));
    memcpy(request + NODE_RELAY_HEAD_LEN, f->version.bytes, sizeof f->version);
    BASE_TRY(driveri_run_schema_check(f, &query, session, arena, &reply, err));
    BASE_TRY(get_response(&reply.result, &response, err));

    struct base_reader in = base_reader(response.body);
    if (!base_get_uuid(&in, &id))
        return report_malformed(err);
    if (base_reader_left(&in)) {
        BASE_TRY(model_schema_decode(base_slice(in.next, base_reader_left(&in)), out, err));
        f->version = id;
    }
    return base_uuid_equal(id, f->version) ? BASE_OK : node_report_replaced_cluster(f->node, err);
}

/* Fetches the schema of the node that has responded, if that is newer. */
static int catch_up(struct driveri_client *f, struct node_session *session, size_t host,
                    uint64_t epoch, struct base_err *err)
{
    for (int tries = 0; atomic_load(&f->node->schema_epoch) < epoch; tries++) {
        if (tries == DRIVER_TRIES_MAX)
            return base_err_set(err, BASE_E_UNAVAILABLE, "cannot fetch the latest schema; retry");
        atomic_store(&f->schema_host, host);
        BASE_TRY(driveri_refresh_schema(f->node, session, true, err));
    }
    return BASE_OK;
}

/* Requests. */

static int build_statement(struct driveri_client *f, const struct node_relay_call *call,
                           struct driveri_statement *s, struct base_err *err)
{
    base_buf_add_u8(&s->bytes, (uint8_t)call->kind);
    base_buf_add_le64(&s->bytes, call->epoch ? call->epoch : atomic_load(&f->node->schema_epoch));
    for (size_t i = 0; i < call->part_count; i++)
        base_buf_add_slice(&s->bytes, call->parts[i]);
    s->rc = base_buf_end(&s->bytes);

    driveri_put_value_ref(s, (struct driveri_value_ref){0, s->bytes.len, CQL_VALUE_SET});
    s->is_relayed = true;
    s->keyspace = call->keyspace;
    s->has_token = call->pkey.len > 0;
    s->token = s->has_token ? model_token_get(call->pkey.data) : 0;
    return base_err_explain(err, s->rc, "request");
}

/* Sends the request until a node responds, as far as call->effect allows, or only once if
 * call->only_sends is set. */
static int exchange(struct driveri_client *f, struct node_session *session,
                    struct node_relay_call *call, const struct driveri_statement *s,
                    struct base_arena *arena, struct response *out, struct base_err *err)
{
    const uint64_t wait_ns =
        call->wait_ns < NODE_RELAY_WAIT_NS_MAX ? call->wait_ns : NODE_RELAY_WAIT_NS_MAX;
    const struct driveri_request_options options = {.consistency = call->consistency,
                                                    .page_size = call->kind == NODE_RELAY_READ,
                                                    .session = session,
                                                    .once = call->effect == NODE_RELAY_ONCE,
                                                    .wait_ms = (int)(wait_ns / 1000000u),
                                                    .coordinator = &call->coordinator};
    bool is_in_doubt = false;
    int rc = BASE_E_CLOSED;

    for (int tries = 0; rc == BASE_E_CLOSED && tries < (options.once ? 1 : DRIVER_TRIES_MAX);
         tries++) {
        struct driveri_pooled *conn = call->sent;
        struct driver_reply reply = {0};
        rc = conn ? BASE_OK : driveri_send(f, s, &options, &conn, err);
        call->sent = call->only_sends ? conn : NULL;
        if (rc != BASE_OK || call->only_sends)
            break;

        rc = driveri_receive(f, conn, s, &options, arena, &reply, err);
        if (reply.is_error && reply.error.code == CQL_ERROR_SERVER) /* the node is stopping */
            rc = BASE_E_CLOSED;
        is_in_doubt |= rc != BASE_OK && (!reply.is_error || rc == BASE_E_CLOSED);
        if (rc == BASE_OK)
            rc = get_response(&reply.result, out, err);
    }

    if (rc != BASE_OK && is_in_doubt && call->effect != NODE_RELAY_HARMLESS)
        return base_err_wrap(err, BASE_E_UNKNOWN, "the write may or may not have taken effect");
    return rc == BASE_E_CLOSED ? base_err_wrap(err, BASE_E_UNAVAILABLE, "connection lost") : rc;
}

int driveri_relay(struct node_session *session, struct node_relay_call *call, struct base_err *err)
{
    struct driveri_client *f = node_session_node(session)->foreign;
    struct response response = {0};
    struct driveri_statement s;
    BASE_AUTO_ARENA(arena);
    driveri_statement_init(&s);
    base_buf_reset(call->response);

    int rc = build_statement(f, call, &s, err);
    if (rc == BASE_OK)
        rc = exchange(f, session, call, &s, &arena, &response, err);
    if ((rc == BASE_OK || rc == BASE_E_CONDITION) &&
        base_buf_put_slice(call->response, response.body) != BASE_OK)
        rc = base_err_set(err, BASE_E_UNKNOWN, "out of memory while receiving a response");

    /* The outcome of a write stands even if the schema cannot be fetched. */
    const bool needs_schema = rc == BASE_OK && call->effect == NODE_RELAY_HARMLESS;
    const int schema_rc =
        catch_up(f, session, call->coordinator - 1, response.epoch, needs_schema ? err : NULL);

    driveri_statement_fini(&s);
    return needs_schema ? schema_rc : rc;
}

/* The release closes the connection, because its request is in flight. */
void driveri_abandon_relayed(struct node_session *session, void *sent)
{
    driveri_connection_release(node_session_node(session)->foreign, sent);
}
