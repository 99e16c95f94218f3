/* The control connection (control.h).
 *
 * 1. Control requests use stream ids above those of blocking calls. Each has a bit in
 *    `pending_requests`.
 * 2. Metadata refreshes are debounced. A burst of events, such as nodes starting or a schema being
 *    created, causes one refresh a second later, by which time gossip has also reached the other
 *    nodes. */
#include "features/driver/client/control.h"

enum request { REGISTER, LOCAL, PEERS, KEYSPACES, HEARTBEAT };
enum {
    FIRST_STREAM = DRIVER_CALL_STREAM_MAX + 1,
    REFRESH_DELAY_MS = 1000,
    MESSAGES_MAX = 1000 /* per poll */
};

static const char *const queries[] = {
    [LOCAL] = "SELECT * FROM system.local WHERE key = 'local'",
    [KEYSPACES] = "SELECT keyspace_name, replication FROM system_schema.keyspaces",
    [HEARTBEAT] = "SELECT key FROM system.local WHERE key = 'local'",
};

static int put_body(struct driver_connection *cql, enum request request, const char *text)
{
    static const struct base_slice events[] = {BASE_SLICE_LIT("TOPOLOGY_CHANGE"),
                                               BASE_SLICE_LIT("STATUS_CHANGE"),
                                               BASE_SLICE_LIT("SCHEMA_CHANGE")};
    if (request == REGISTER)
        return cql_wire_put_string_list(&cql->out.bytes, events, BASE_COUNT(events));
    const struct cql_query query = {
        .text = base_slice_str(text),
        .options = {.consistency = 1, .serial_consistency = CQL_SERIAL_DEFAULT}};
    return cql_put_query(&cql->out.bytes, cql->version, &query);
}

/* Queues a control request. Errors are reported when it is sent. */
static void queue_request(struct driver_control *control, enum request request, const char *text,
                          uint64_t now_ms)
{
    struct driver_connection *cql = control->cql;
    enum cql_opcode opcode = request == REGISTER ? CQL_OPCODE_REGISTER : CQL_OPCODE_QUERY;
    if (cql_wire_begin(&cql->out, opcode, (int16_t)(FIRST_STREAM + request), 0) != BASE_OK)
        return;
    if (cql_wire_finish(&cql->out, put_body(cql, request, text)) != BASE_OK)
        return;
    control->pending_requests |= 1u << request;
    control->requested_ms = now_ms;
}

static void request_metadata(struct driver_control *control, uint64_t now_ms)
{
    control->metadata = driver_metadata_new();
    control->refresh_at_ms = 0;
    if (!control->metadata) {
        control->refresh_at_ms = now_ms + REFRESH_DELAY_MS;
        return;
    }
    control->has_peers_v2 = true;
    queue_request(control, LOCAL, queries[LOCAL], now_ms);
    queue_request(control, PEERS, "SELECT * FROM system.peers_v2", now_ms);
    queue_request(control, KEYSPACES, queries[KEYSPACES], now_ms);
}

void driver_control_begin(struct driver_control *control, struct driver_connection *cql,
                          size_t host, uint64_t now_ms)
{
    *control = (struct driver_control){.cql = cql, .host = host};
    queue_request(control, REGISTER, NULL, now_ms);
    request_metadata(control, now_ms);
}

void driver_control_begin_metadata(struct driver_control *control, struct driver_connection *cql,
                                   size_t host, uint64_t now_ms)
{
    *control = (struct driver_control){.cql = cql, .host = host};
    request_metadata(control, now_ms);
}

struct driver_connection *driver_control_end(struct driver_control *control)
{
    struct driver_connection *cql = control->cql;
    driver_metadata_free(control->metadata);
    *control = (struct driver_control){0};
    return cql;
}

/* Responses. */

/* Builds the metadata from the three completed responses and hands it to the caller in `news`. */
static int publish_metadata(struct driver_control *control, struct driver_control_event *news,
                            struct base_err *err)
{
    struct driver_metadata *metadata = control->metadata;
    BASE_TRY(driver_ring_from_results(&metadata->ring, &metadata->arena, control->cql->config.host,
                                      &control->local.result, &control->peers.result,
                                      control->has_peers_v2, err));
    BASE_TRY(driver_metadata_parse_keyspaces(metadata, &control->keyspaces.result, err));
    control->metadata = NULL;
    *news = (struct driver_control_event){.kind = DRIVER_EVENT_METADATA, .metadata = metadata};
    return BASE_OK;
}

static int handle_response(struct driver_control *control, struct cql_message *message,
                           uint64_t now_ms, struct driver_control_event *news, struct base_err *err)
{
    struct driver_reply reply = {0};
    int request = message->stream - FIRST_STREAM;
    if (request < REGISTER || request > HEARTBEAT || !(control->pending_requests & 1u << request))
        return BASE_OK; /* response to an abandoned call */

    control->pending_requests &= ~(1u << request);
    if (request == REGISTER && message->opcode == CQL_OPCODE_READY)
        news->kind = DRIVER_EVENT_SCHEMA_CHANGED;
    if (request == REGISTER || request == HEARTBEAT)
        return BASE_OK;

    int rc = driver_decode_reply(control->cql, &control->metadata->arena, message, &reply, err);
    if (rc == BASE_OK && request == PEERS && reply.is_error && control->has_peers_v2) {
        control->has_peers_v2 = false; /* the table does not exist before Cassandra 4.0 */
        queue_request(control, PEERS, "SELECT * FROM system.peers", now_ms);
    } else if (rc == BASE_OK && reply.is_error) {
        rc = base_err_set(err, BASE_E_INVALID, "%s:%u: %.*s", control->cql->config.host,
                          control->cql->config.port, BASE_SLICE_ARG(reply.error.message));
    } else if (rc == BASE_OK) {
        struct driver_reply *const replies[] = {[LOCAL] = &control->local,
                                                [PEERS] = &control->peers,
                                                [KEYSPACES] = &control->keyspaces};
        *replies[request] = reply;
    }

    unsigned cluster = 1u << LOCAL | 1u << PEERS | 1u << KEYSPACES;
    return rc == BASE_OK && !(control->pending_requests & cluster)
               ? publish_metadata(control, news, err)
               : rc;
}

/* Reports a schema or status event in `news`. Schedules a metadata refresh, unless the event is a
 * schema change below the keyspace level. */
static int handle_event(struct driver_control *control, const struct cql_message *message,
                        uint64_t now_ms, struct driver_control_event *news, struct base_err *err)
{
    struct cql_event event;
    BASE_TRY(cql_get_event(message->body, &event, err));
    bool is_schema = event.kind == CQL_EVENT_SCHEMA_CHANGE;
    if (!is_schema || base_slice_equal(event.target, BASE_SLICE_LIT("KEYSPACE")))
        control->refresh_at_ms =
            control->refresh_at_ms ? control->refresh_at_ms : now_ms + REFRESH_DELAY_MS;
    if (is_schema) {
        news->kind = DRIVER_EVENT_SCHEMA_CHANGED;
    } else if (event.kind == CQL_EVENT_STATUS_CHANGE &&
               driver_address_print(event.address, news->name)) {
        news->port = (uint16_t)event.port;
        news->kind = base_slice_equal(event.change, BASE_SLICE_LIT("UP")) ? DRIVER_EVENT_HOST_UP
                                                                          : DRIVER_EVENT_HOST_DOWN;
    }
    return BASE_OK;
}

/* Processes one incoming message. Returns OK if there was one, or BUSY if none is available. */
static int process_next_message(struct driver_control *control, uint64_t now_ms,
                                struct driver_control_event *news, struct base_err *err)
{
    struct cql_message message;
    for (;;) {
        enum cql_wire_step step = driver_next_message(control->cql, &message, err);
        if (step == CQL_WIRE_BAD)
            return BASE_E_INVALID;
        if (step == CQL_WIRE_MESSAGE)
            return message.opcode == CQL_OPCODE_EVENT
                       ? handle_event(control, &message, now_ms, news, err)
                       : handle_response(control, &message, now_ms, news, err);
        BASE_TRY(driver_read(control->cql, err));
    }
}

void driver_control_next(struct driver_control *control, uint64_t now_ms,
                         struct driver_control_event *news, struct base_err *err)
{
    struct driver_connection *cql = control->cql;
    int rc = BASE_OK;
    *news = (struct driver_control_event){0};

    for (int i = 0; i < MESSAGES_MAX && rc == BASE_OK && news->kind == DRIVER_EVENT_NONE; i++)
        rc = process_next_message(control, now_ms, news, err);
    if (rc == BASE_OK)
        return;

    /* BUSY means that no message is waiting, so the timers are checked. */
    if (rc == BASE_E_BUSY && control->pending_requests &&
        now_ms - control->requested_ms > DRIVER_CONTROL_TIMEOUT_MS)
        rc = base_err_set(err, BASE_E_TIMEOUT, "timed out waiting for a response from %s:%u",
                          cql->config.host, cql->config.port);
    if (rc == BASE_E_BUSY && control->refresh_at_ms && now_ms >= control->refresh_at_ms &&
        !control->metadata)
        request_metadata(control, now_ms);
    if (rc == BASE_E_BUSY && !control->pending_requests &&
        now_ms - control->requested_ms > DRIVER_CONTROL_HEARTBEAT_MS)
        queue_request(control, HEARTBEAT, queries[HEARTBEAT], now_ms);

    if (rc == BASE_E_BUSY && cql->out.bytes.len)
        rc = driver_write(cql, err);
    if (rc != BASE_OK && rc != BASE_E_BUSY)
        news->kind = DRIVER_EVENT_CONNECTION_LOST;
}
