/* Request tracing. A trace records the events at this coordinator in memory, and is written to
 * system_traces in the background when the request ends. The events are written first, so a reader
 * that finds a session with its duration also finds all of its events. Rows expire after one day,
 * like Cassandra's trace_type_query_ttl.
 *
 * For other nodes, a trace records when the request was sent and when the response arrived.
 * Programs such as the dashboard may rely on the texts "READ asked of HOST:PORT" and "READ answered
 * by HOST:PORT". An error response appends ": " and the reason.
 *
 * Drivers read traces from one replica. Events are therefore written at QUORUM, which is both of
 * the two replicas, and at ANY if that fails.
 *
 * Invariants:
 *  1. The client owns a trace until node_trace_end(). After that the trace frees itself, because
 *     the client may be gone.
 *  2. At most WRITES_IN_FLIGHT_MAX traces are being written; further ones are dropped with a
 *     warning. A trace keeps at most EVENTS_MAX events.
 *  3. Other roles may be allowed to read traces, and spans leave the node. A trace therefore holds
 *     only the redacted text of its statement (base/redact/redact.h), and no bound values.
 *  4. The session ID of a role's request identifies that role (docs/design/access.md). */
#include <stdio.h>
#include <unistd.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "base/log.h"
#include "base/redact/redact.h"
#include "model/row/multicell.h"
#include "model/type/key.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/query/otlp.h"
#include "node/query/query.h"
#include "node/query/statements.h"
#include "node/system/system.h"
#include "replication/replication.h"

#define EVENTS_MAX 100
#define REPLICAS_SHOWN_MAX 8
#define QUERY_LEN_MAX 65536 /* bytes of the statement that are recorded */
#define WRITES_IN_FLIGHT_MAX 256
#define TTL " USING TTL 86400"
#define EVENT_VALUES 7
#define SESSION_VALUES 9

struct event {
    char *text;
    uint64_t elapsed_us;
    struct base_uuid id;
    struct event *next;
};
/* A request to a replica, which is exported as a span. */
struct on_request {
    struct on_request *next;
    struct base_slice verb, address;
    uint64_t began_us, ended_us; /* since the trace began; ended_us is 0 without a response */
    const char *error;
};
struct nodei_trace {
    struct node *node;
    struct base_arena arena;
    struct base_uuid id;
    uint64_t began_ns;
    int64_t began_us; /* wall clock */
    int32_t duration_us;
    char *query;
    const char *request;                 /* a static string */
    int consistency, serial_consistency; /* -1 if unspecified */
    int32_t page_size;                   /* 0 if unspecified */
    uint8_t client[16], coordinator[16];
    size_t client_len, coordinator_len; /* 0 if the address is unknown */
    int32_t coordinator_port;
    struct event *events, **events_end;
    size_t event_count;
    bool events_at_any; /* the write at QUORUM failed */
    struct node_client *requester;
    struct repl_trace_observer observer;
    struct node_async write;
    /* With `has_parent`, spans go to OpenTelemetry. With `is_export_only`, nothing goes to
     * system_traces. */
    bool has_parent, is_export_only;
    struct node_span_parent parent;
    struct on_request *on_request;
};

/* Builds a version 1 UUID from a write timestamp and the host id. It is unique because the node's
 * timestamps strictly increase. */
struct base_uuid nodei_timeuuid(struct node *node)
{
    /* units of 100 ns since 1970 */
    const uint64_t ticks = (uint64_t)node_date_write(node, NULL, node_timestamp(node)) * 10;
    struct base_uuid id = model_list_position((int64_t)ticks, node->identity.host_id.bytes + 8);
    id.bytes[10] |= 0x01; /* the multicast bit marks it as not a MAC address */
    return id;
}

/* Session IDs. */

/* Replaces the node field of *id with a digest of its other fields and of the lifetime and name of
 * the client's role. Returns false, and leaves *id unchanged, if the client has no role. */
static bool tag_with_role(struct base_uuid *id, const struct node_client *client)
{
    enum { NODE_AT = 10, ROLE_AT = NODE_AT + sizeof(int64_t), ROLE_LEN_MAX = 255 };
    uint8_t input[ROLE_AT + ROLE_LEN_MAX], digest[BASE_DIGEST_NAMED_LEN_MAX];
    int64_t lifetime;
    const char *role =
        client->principal ? client->node->cluster->authorizer->get_role(client, &lifetime) : NULL;
    if (!role)
        return false;

    const size_t role_len = strlen(role);
    BASE_ASSERT(role_len <= ROLE_LEN_MAX);
    memcpy(input, id->bytes, NODE_AT);
    base_put_be64(input + NODE_AT, (uint64_t)lifetime);
    memcpy(input + ROLE_AT, role, role_len);

    const size_t len =
        base_digest_named(BASE_SLICE_LIT("SHA-256"), base_slice(input, ROLE_AT + role_len), digest);
    BASE_ASSERT(len >= sizeof id->bytes - NODE_AT);
    memcpy(id->bytes + NODE_AT, digest, sizeof id->bytes - NODE_AT);
    id->bytes[NODE_AT] |= 0x01; /* the multicast bit */
    return true;
}

bool nodei_client_owns_trace(struct cql_ports *ports, struct base_uuid session_id)
{
    struct base_uuid expected = session_id;
    return tag_with_role(&expected, BASE_CONTAINER(ports, struct node_client, ports)) &&
           base_uuid_equal(session_id, expected);
}

static uint64_t elapsed_us(const struct nodei_trace *trace)
{
    return (base_clock_mono(trace->node->clock).ns - trace->began_ns) / 1000;
}

static void trace_free(struct nodei_trace *trace)
{
    base_arena_fini(&trace->arena);
    free(trace);
}

/* Requests to replicas. */

/* Remembers a request to a replica for export as a span. Does nothing unless the trace is
 * exported. */
static void record_request(struct nodei_trace *trace, const char *verb, struct base_slice address)
{
    struct on_request *a = trace->has_parent ? base_arena_zalloc(&trace->arena, sizeof *a) : NULL;
    if (!a || base_arena_copy(&trace->arena, base_slice_str(verb), &a->verb) != BASE_OK ||
        base_arena_copy(&trace->arena, address, &a->address) != BASE_OK)
        return; /* the span is omitted */
    a->began_us = elapsed_us(trace);
    a->next = trace->on_request;
    trace->on_request = a;
}

/* Completes the latest matching request that has no response yet. */
static void record_response(struct nodei_trace *trace, const char *verb, struct base_slice address,
                            int rc)
{
    struct on_request *a = trace->on_request;
    while (a && (a->ended_us || !base_slice_equal(a->address, address) ||
                 !base_slice_equal(a->verb, base_slice_str(verb))))
        a = a->next;
    if (!a)
        return;
    a->ended_us = elapsed_us(trace) | 1;
    a->error = rc == BASE_OK ? NULL : base_err_describe(rc);
}

static void on_replica_request(struct repl_trace_observer *observer, const char *verb,
                               struct base_slice address)
{
    struct nodei_trace *trace = BASE_CONTAINER(observer, struct nodei_trace, observer);
    char text[256];
    record_request(trace, verb, address);
    snprintf(text, sizeof text, "%s asked of %.*s", verb, BASE_SLICE_ARG(address));
    nodei_trace_event(trace->requester, text);
}

static void on_replica_response(struct repl_trace_observer *observer, const char *verb,
                                struct base_slice address, int rc)
{
    struct nodei_trace *trace = BASE_CONTAINER(observer, struct nodei_trace, observer);
    char text[256];
    record_response(trace, verb, address, rc);
    snprintf(text, sizeof text, "%s answered by %.*s%s%s", verb, BASE_SLICE_ARG(address),
             rc == BASE_OK ? "" : ": ", rc == BASE_OK ? "" : base_err_describe(rc));
    nodei_trace_event(trace->requester, text);
}

uint64_t nodei_trace_install_observer(const struct node_client *client)
{
    return repl_trace_observer_set(client->node->cluster->repl,
                                   client->trace ? client->trace->observer.id : 0);
}

int node_trace_begin(struct node_client *client, struct base_slice query, struct base_uuid *id,
                     struct base_err *err)
{
    struct node *node = client->node;
    struct nodei_trace *trace = calloc(1, sizeof *trace);
    char host[NET_HOST_SIZE];
    uint16_t port;
    BASE_ASSERT(!client->trace);
    *id = (struct base_uuid){0};
    if (!trace)
        return base_err_no_memory(err, "trace");

    base_arena_init(&trace->arena);
    trace->node = node;
    trace->request = "Execute CQL3 query";
    trace->consistency = trace->serial_consistency = -1;

    /* The role's tag replaces the UUID's node field. The clock sequence, which comes from the host
     * ID, still distinguishes the IDs of two nodes. */
    trace->id = nodei_timeuuid(node);
    (void)tag_with_role(&trace->id, client);
    trace->began_ns = base_clock_mono(node->clock).ns;
    trace->began_us = base_clock_wall(node->clock).us;
    trace->events_end = &trace->events;

    trace->client_len = nodei_parse_inet(client->address, trace->client);
    if (nodei_split_address(base_slice_str(nodei_cluster_address(node)), host, &port)) {
        trace->coordinator_len = nodei_parse_inet(host, trace->coordinator);
        trace->coordinator_port = port;
    }

    trace->query = base_redact_statement(
        &trace->arena,
        base_slice(query.data, query.len < QUERY_LEN_MAX ? query.len : QUERY_LEN_MAX));
    if (!trace->query) {
        trace_free(trace);
        return base_err_no_memory(err, "trace");
    }

    client->trace = trace;
    trace->requester = client;
    trace->observer = (struct repl_trace_observer){.on_request = on_replica_request,
                                                   .on_response = on_replica_response};
    repl_trace_observer_begin(node->cluster->repl, &trace->observer);
    *id = trace->id;

    char text[256];
    /* Record the first event. There is no matching last one, because clients display "Request
     * complete" themselves. */
    snprintf(text, sizeof text, "Parsing %s", trace->query);
    nodei_trace_event(client, text);
    return BASE_OK;
}

void node_trace_describe(struct node_client *client, const char *request, int consistency,
                         int serial_consistency, int32_t page_size)
{
    struct nodei_trace *trace = client->trace;
    if (!trace)
        return;
    trace->request = request;
    trace->consistency = consistency;
    trace->serial_consistency = serial_consistency;
    trace->page_size = page_size;
}

void nodei_trace_event(struct node_client *client, const char *text)
{
    struct nodei_trace *trace = client->trace;
    if (!trace || trace->is_export_only || trace->event_count > EVENTS_MAX)
        return;
    struct event *event = base_arena_zalloc(&trace->arena, sizeof *event);
    if (event)
        event->text = base_arena_strdup(&trace->arena,
                                        base_slice_str(trace->event_count < EVENTS_MAX
                                                           ? text
                                                           : "Further events were not recorded"));
    if (!event || !event->text)
        return; /* out of memory; the event is omitted */
    event->elapsed_us = elapsed_us(trace);
    event->id = nodei_timeuuid(trace->node);
    *trace->events_end = event;
    trace->events_end = &event->next;
    trace->event_count++;
}

void nodei_trace_replicas(struct node_client *client, const struct model_table *table,
                          struct base_slice pkey, bool write)
{
    char text[512];
    int len;
    struct repl *repl = client->trace ? client->node->cluster->repl : NULL;
    const struct ring_placement *placement =
        repl && pkey.len > 8 ? repl_placement(repl, table->keyspace) : NULL;
    if (!placement)
        return;

    int64_t token = model_token_get(pkey.data);
    const struct ring_range *range = ring_placement_find(placement, token);
    const struct ring_set *set = write ? &range->write : &range->read;

    len = snprintf(text, sizeof text, "Token %lld of %.*s.%.*s: replicas", (long long)token,
                   BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    for (unsigned i = 0; i < set->count && i < REPLICAS_SHOWN_MAX && len < (int)sizeof text - 1;
         i++)
        len += snprintf(text + len, sizeof text - (size_t)len, "%s/%.*s", i ? ", " : " ",
                        BASE_SLICE_ARG(placement->state->members[set->members[i]].address));
    nodei_trace_event(client, text);
}

/* Writing to system_traces. */

static struct cql_value encode_int(struct nodei_trace *trace, int32_t value)
{
    uint8_t *bytes = base_arena_alloc(&trace->arena, 4);
    if (!bytes)
        return (struct cql_value){.state = CQL_VALUE_UNSET};
    base_put_be32(bytes, (uint32_t)value);
    return node_value(bytes, 4);
}

static int32_t clamp_to_int32(uint64_t us)
{
    return us > INT32_MAX ? INT32_MAX : (int32_t)us;
}

static struct cql_value encode_inet(const uint8_t *bytes, size_t len)
{
    return len ? node_value(bytes, len) : (struct cql_value){.state = CQL_VALUE_UNSET};
}

static void finish_write(struct node_async *query)
{
    struct nodei_trace *trace = BASE_CONTAINER(query, struct nodei_trace, write);
    struct node_cluster *cluster = trace->node->cluster;
    if (trace->write.rc != BASE_OK)
        base_logf(trace->node->log, BASE_LOG_WARN, "cannot write a trace: %s",
                  trace->write.err.text);
    node_async_end(&trace->write);
    BASE_ASSERT(nodei_system_keyspaces_get_state(cluster)->trace_writes_in_flight > 0);
    nodei_system_keyspaces_get_state(cluster)->trace_writes_in_flight--;
    trace_free(trace);
}

struct parameter {
    const char *name, *value;
};

/* Encodes `items`, which must be sorted by name, as a map<text, text>. Skips NULL values. */
static struct cql_value encode_text_map(struct nodei_trace *trace, const struct parameter *items,
                                        size_t count)
{
    size_t size = 4, at = 4;
    uint32_t n = 0;

    for (size_t i = 0; i < count; i++)
        size += items[i].value ? 8 + strlen(items[i].name) + strlen(items[i].value) : 0;
    uint8_t *bytes = base_arena_alloc(&trace->arena, size);
    if (!bytes)
        return (struct cql_value){.state = CQL_VALUE_UNSET};

    for (size_t i = 0; i < count; i++) {
        const char *const parts[] = {items[i].name, items[i].value};
        for (size_t k = 0; items[i].value && k < 2; k++) {
            size_t len = strlen(parts[k]);
            base_put_be32(bytes + at, (uint32_t)len);
            memcpy(bytes + at + 4, parts[k], len);
            at += 4 + len;
        }
        n += items[i].value != NULL;
    }

    BASE_ASSERT(at == size);
    base_put_be32(bytes, n);
    return node_value(bytes, size);
}

static struct cql_value encode_parameters(struct nodei_trace *trace)
{
    char page[16];
    snprintf(page, sizeof page, "%d", (int)trace->page_size);
    const struct parameter items[] = {
        {"consistency_level",
         trace->consistency < 0 ? NULL : base_consistency_name(trace->consistency)},
        {"page_size", trace->page_size > 0 ? page : NULL},
        {"query", trace->query},
        {"serial_consistency_level",
         trace->serial_consistency < 0 ? NULL : base_consistency_name(trace->serial_consistency)},
    };
    return encode_text_map(trace, items, BASE_COUNT(items));
}

static void write_session(struct nodei_trace *trace)
{
    uint8_t started[8];
    base_put_be64(started, (uint64_t)(trace->began_us / 1000));

    const struct cql_value values[SESSION_VALUES] = {
        node_value(trace->id.bytes, sizeof trace->id.bytes),
        encode_inet(trace->client, trace->client_len),
        node_value_text("QUERY"),
        encode_inet(trace->coordinator, trace->coordinator_len),
        encode_int(trace, trace->coordinator_port),
        encode_int(trace, trace->duration_us),
        encode_parameters(trace),
        node_value_text(trace->request),
        node_value(started, sizeof started)};

    trace->write.done = finish_write;
    if (node_async_start(&trace->write, trace->node,
                         "INSERT INTO system_traces.sessions (session_id, client, command, "
                         "coordinator, coordinator_port, duration, "
                         "parameters, request, started_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)" TTL,
                         values, SESSION_VALUES, BASE_CL_ANY) == CQL_DONE)
        finish_write(&trace->write);
}

static void write_events(struct nodei_trace *trace, int consistency);

/* Continues after the write of the events: writes the session row, retries at ANY, or gives up. */
static void handle_events_result(struct node_async *query)
{
    struct nodei_trace *trace = BASE_CONTAINER(query, struct nodei_trace, write);
    int rc = trace->write.rc;
    if (rc != BASE_OK && (trace->events_at_any || rc == BASE_E_NOTFOUND || rc == BASE_E_CLOSED)) {
        finish_write(&trace->write);
        return;
    }
    node_async_end(&trace->write);
    if (rc == BASE_OK) {
        write_session(trace);
    } else {
        trace->events_at_any = true;
        write_events(trace, BASE_CL_ANY);
    }
}

/* Writes all events in one batch. They share a partition, so the batch is one mutation. */
static void write_events(struct nodei_trace *trace, int consistency)
{
    static const char insert[] = "INSERT INTO system_traces.events (session_id, event_id, "
                                 "activity, source, source_port, source_elapsed, "
                                 "thread) VALUES (?, ?, ?, ?, ?, ?, ?)" TTL "; ";

    struct base_buf text;
    struct cql_value *values =
        base_arena_alloc(&trace->arena, (trace->event_count + 1) * EVENT_VALUES * sizeof *values);
    size_t n = 0;

    base_buf_init(&text, (EVENTS_MAX + 2) * sizeof insert + 64);
    int rc = values ? base_buf_put(&text, "BEGIN UNLOGGED BATCH ", 21) : BASE_E_NOMEM;
    for (const struct event *e = trace->events; rc == BASE_OK && e; e = e->next) {
        rc = base_buf_put(&text, insert, sizeof insert - 1);
        const struct cql_value row[EVENT_VALUES] = {
            node_value(trace->id.bytes, sizeof trace->id.bytes),
            node_value(e->id.bytes, sizeof e->id.bytes),
            node_value_text(e->text),
            encode_inet(trace->coordinator, trace->coordinator_len),
            encode_int(trace, trace->coordinator_port),
            encode_int(trace, clamp_to_int32(e->elapsed_us)),
            node_value_text("ringlet-loop")};
        memcpy(values + n, row, sizeof row);
        n += EVENT_VALUES;
    }
    if (rc == BASE_OK)
        rc = base_buf_put(&text, "APPLY BATCH", sizeof "APPLY BATCH"); /* includes the NUL */

    trace->write.done = handle_events_result;
    if (rc == BASE_OK && trace->event_count > 0) {
        if (node_async_start(&trace->write, trace->node, (const char *)text.data, values, n,
                             consistency) == CQL_DONE)
            handle_events_result(&trace->write);
    } else { /* no events, or out of memory */
        write_session(trace);
    }
    base_buf_fini(&text);
}

void node_trace_export(struct node_client *client, const struct node_span_parent *parent,
                       bool export_only)
{
    client->trace->has_parent = true;
    client->trace->is_export_only = export_only;
    client->trace->parent = *parent;
}

/* Exports the request as a child of the client's span, and each replica request as a child of the
 * request's span. */
static void export_spans(struct node_client *client, struct nodei_trace *trace)
{
    struct node_cluster *cluster = trace->node->cluster;
    struct nodei_span request = {.parent = trace->parent,
                                 .name = base_slice(trace->query, strcspn(trace->query, " \t\n(")),
                                 .began_us = trace->began_us,
                                 .ended_us = trace->began_us + trace->duration_us,
                                 .query = trace->query,
                                 .server = base_slice_str(nodei_cluster_address(trace->node)),
                                 .client = base_slice_str(client->address)};

    if (trace->consistency >= 0)
        request.consistency = base_slice_str(base_consistency_name(trace->consistency));
    base_put_le64(request.id, base_random_u64(node_get_random(trace->node)) | 1);
    nodei_span_enqueue(cluster, &request);

    for (const struct on_request *a = trace->on_request; a; a = a->next) {
        struct nodei_span span = {.parent = trace->parent,
                                  .name = a->verb,
                                  .began_us = trace->began_us + (int64_t)a->began_us,
                                  .server = a->address,
                                  .error = a->error};
        span.ended_us = a->ended_us ? trace->began_us + (int64_t)a->ended_us : request.ended_us;
        memcpy(span.parent.span, request.id, sizeof request.id);
        base_put_le64(span.id, base_random_u64(node_get_random(trace->node)) | 1);
        nodei_span_enqueue(cluster, &span);
    }
}

void node_trace_end(struct node_client *client)
{
    struct nodei_trace *trace = client->trace;
    struct node_cluster *cluster = client->node->cluster;
    if (!trace)
        return;

    client->trace = NULL;
    if (cluster->repl) /* NULL if the cluster is closing along with its clients */
        repl_trace_observer_end(cluster->repl, &trace->observer);
    trace->duration_us = clamp_to_int32(elapsed_us(trace));
    if (trace->has_parent && node_is_span_export_enabled(cluster))
        export_spans(client, trace);

    if (trace->is_export_only) {
        trace_free(trace);
        return;
    }

    if (nodei_system_keyspaces_get_state(cluster)->trace_writes_in_flight >= WRITES_IN_FLIGHT_MAX) {
        base_logf(trace->node->log, BASE_LOG_WARN,
                  "dropped a trace: %d traces are already being written", WRITES_IN_FLIGHT_MAX);
        trace_free(trace);
        return;
    }

    nodei_system_keyspaces_get_state(cluster)->trace_writes_in_flight++;
    write_events(trace, BASE_CL_QUORUM);
}
