/* Passes the messages that read or write data through overload control
 * (replication/core/overload.h). A message is classified without being decoded, and one that must
 * wait keeps only a copy of its bytes, so that a refusal costs a small fraction of a request.
 *
 * Other messages bypass the queue: PREPARE, schema and role changes, nodetool commands, change
 * feeds, requests to a database's leader, and the second step of a transaction.
 *
 * Invariants:
 *  1. A waiting message is charged to the request pool and counts as admitted (limits.c).
 *  2. No message starts or is refused while its client leaves too many responses unread. It is held
 *     instead, and does not age until it returns to the queue. */
#include <stdio.h>

#include "cql/cql.h"
#include "features/push/batch.h"
#include "node/backend/relay.h"
#include "node/relay/relay.h"
#include "server/native/native_private.h"

struct serveri_queued {
    struct repl_ticket ticket;
    struct serveri_native_conn *conn;
    struct cql_message message;
    const char *keyspace; /* the session's when the message arrived, regardless of a later USE */
    /* The rest is used only in a copy, which the body and the keyspace follow. */
    TAILQ_ENTRY(serveri_queued) link; /* in conn->queued or conn->held */
    size_t charged_bytes;
    uint64_t waited_ns; /* until it was held */
};

static struct repl *get_repl(const struct serveri_native_conn *conn)
{
    return conn->native->node->cluster->repl;
}

static struct serveri_queued *queued_of(const struct repl_ticket *ticket)
{
    return BASE_CONTAINER((uintptr_t)ticket, struct serveri_queued, ticket);
}

/* Classification. */

/* The start of a message: the id of a prepared statement, a text, or a relayed request. A batch is
 * represented by its first statement. */
struct head {
    struct base_slice id, text, relayed;
};

/* Returns an empty head for other opcodes, and for a malformed message. */
static struct head peek(const struct serveri_native_conn *conn, struct cql_message m)
{
    BASE_AUTO_ARENA(scratch);
    struct cql_prefix prefix;
    struct cql_query query;
    struct head head = {0};
    if (m.flags & CQL_FLAG_CUSTOM_PAYLOAD && cql_get_prefix(&m, &scratch, &prefix, NULL) != BASE_OK)
        return head;

    /* A batch begins with its type, its length, and whether its first statement is prepared. */
    struct base_reader in = base_reader(m.body);
    struct base_slice batch = {0};
    if (m.opcode == CQL_OPCODE_BATCH && !base_get_raw(&in, 4, &batch))
        return head;

    if (m.opcode == CQL_OPCODE_EXECUTE || (batch.len && batch.data[3]))
        return cql_wire_get_string(&in, &head.id) ? head : (struct head){0};
    if ((m.opcode != CQL_OPCODE_QUERY && !batch.len) || !cql_wire_get_long_string(&in, &head.text))
        return (struct head){0};

    if (base_slice_equal(head.text, BASE_SLICE_LIT(NODE_RELAY_REQUEST)) &&
        cql_get_query(&scratch, conn->version, m.body, &query, NULL) == BASE_OK &&
        query.options.value_count == 1)
        head.relayed = query.options.values->bytes;
    return head;
}

static struct cql_summary summarize(const struct serveri_queued *q, const struct head *head)
{
    const struct cql_summary *prepared = serveri_prepared_get_summary(
        &q->conn->native->prepared, q->conn->client.principal, head->id);
    return prepared ? *prepared : cql_summarize(head->text, base_slice_str(q->keyspace));
}

/* Describes the message in its ticket. The class stays 0 if it bypasses the queue. */
static void classify(struct serveri_queued *q)
{
    const struct head head = peek(q->conn, q->message);
    const struct cql_summary summary = summarize(q, &head);
    struct base_uuid table_id;
    q->ticket.is_scan = summary.is_scan;
    const uint64_t hash = summary.hash ? summary.hash
                          : head.relayed.len
                              ? node_relay_classify(head.relayed, &table_id, &q->ticket.is_scan)
                              : base_slice_equal(head.text, BASE_SLICE_LIT(PUSH_BATCH_REQUEST));

    q->ticket.class = hash ? hash * 4 + (q->message.opcode == CQL_OPCODE_BATCH ? 2u : 0u) +
                                 (q->message.body.len >= SERVERI_LONG_REQUEST)
                           : 0;
    q->ticket.statement = head.id.len == BASE_DIGEST_LEN ? base_get_le64(head.id.data) : 0;
}

static void describe(const struct repl_ticket *ticket, struct repl_shed *out)
{
    const struct serveri_queued *q = queued_of(ticket);
    const struct head head = peek(q->conn, q->message);
    struct base_uuid table_id;

    snprintf(out->client, sizeof out->client, "%.63s", q->conn->address->text);
    if (head.relayed.len && node_relay_classify(head.relayed, &table_id, &(bool){0}))
        repl_shed_set_table(get_repl(q->conn), table_id, out);

    const struct cql_summary summary = summarize(q, &head);
    const struct model_table *table =
        cql_summary_find_table(&summary, repl_schema(get_repl(q->conn)));
    if (table)
        repl_shed_set_table(get_repl(q->conn), table->id, out);
}

/* Starting and refusing. */

/* Ends the accounting of a copy that is in no list (invariant 1). */
static void discharge(struct serveri_queued *q)
{
    serveri_limits_charge(q->conn, SERVERI_POOL_REQUESTS, &q->charged_bytes, 0);
    serveri_limits_count_admitted(q->conn, -1);
}

/* Takes a copy from the queued messages. Returns true if the caller must respond to it and free it,
 * and false if it has been held (invariant 2). */
static bool take_or_hold(struct serveri_queued *q)
{
    struct serveri_native_conn *conn = q->conn;
    TAILQ_REMOVE(&conn->queued, q, link);
    if (!serveri_conn_is_output_blocked(conn)) {
        discharge(q);
        return true;
    }

    q->waited_ns = net_loop_now(conn->native->loop).ns - q->ticket.arrived_ns;
    conn->native->stats.paused += TAILQ_EMPTY(&conn->held);
    TAILQ_INSERT_TAIL(&conn->held, q, link);
    return false;
}

static void start(struct repl_ticket *ticket)
{
    struct serveri_queued *q = queued_of(ticket);
    struct repl *repl = get_repl(q->conn);
    const bool is_copy = q->charged_bytes > 0, may_run = !is_copy || take_or_hold(q);

    if (may_run)
        serveri_request_handle(q->conn, &q->message, q->keyspace, &ticket->permit);
    repl_permit_release(repl, &ticket->permit, false); /* unless a request has taken it */
    if (may_run && is_copy)
        free(q);
}

static void refuse(struct repl_ticket *ticket)
{
    const struct cql_error error = {.code = CQL_ERROR_OVERLOADED,
                                    .message = BASE_SLICE_LIT(REPL_SHED_TEXT)};
    struct serveri_queued *q = queued_of(ticket);
    if (!take_or_hold(q))
        return;

    q->conn->native->stats.overloaded++;
    serveri_conn_respond_error(q->conn, q->message.stream, &error);
    free(q);
}

/* Queues a copy of a message that lies in the connection's input. */
static void enqueue_copy(const struct serveri_queued *original)
{
    struct serveri_native_conn *conn = original->conn;
    const struct base_slice body = original->message.body;
    const size_t keyspace_size = strlen(original->keyspace) + 1,
                 size = sizeof *original + body.len + keyspace_size;
    struct serveri_queued *q = malloc(size);
    if (!q) {
        serveri_conn_refuse_overloaded(conn, original->message.stream);
        return;
    }

    *q = *original;
    q->message.body.data = memcpy(q + 1, body.data, body.len);
    q->keyspace = memcpy((char *)(q + 1) + body.len, original->keyspace, keyspace_size);
    q->ticket.arrived_ns =
        conn->backlog_ns ? conn->backlog_ns : net_loop_now(conn->native->loop).ns;

    serveri_limits_charge(conn, SERVERI_POOL_REQUESTS, &q->charged_bytes,
                          size - body.len + serveri_request_estimate_bytes(&q->message));
    serveri_limits_count_admitted(conn, 1);
    TAILQ_INSERT_TAIL(&conn->queued, q, link);
    repl_ticket_enqueue(get_repl(conn), &q->ticket);
}

bool serveri_queue_submit(struct serveri_native_conn *conn, const struct cql_message *m)
{
    static const struct repl_ticket_ops ops = {start, refuse, describe};
    struct serveri_queued q = {.ticket = {.ops = &ops,
                                          .client = conn->address->by_text.hash,
                                          .connection = (uintptr_t)conn},
                               .conn = conn,
                               .message = *m,
                               .keyspace = conn->client.keyspace};

    classify(&q);
    if (q.ticket.class && !repl_ticket_try_start(get_repl(conn), &q.ticket))
        enqueue_copy(&q);
    return q.ticket.class != 0;
}

void serveri_queue_resume(struct serveri_native_conn *conn)
{
    for (struct serveri_queued *q;
         (q = TAILQ_FIRST(&conn->held)) && !serveri_conn_is_output_blocked(conn);) {
        TAILQ_REMOVE(&conn->held, q, link);
        TAILQ_INSERT_TAIL(&conn->queued, q, link);
        q->ticket.arrived_ns = net_loop_now(conn->native->loop).ns - q->waited_ns;
        repl_ticket_enqueue(get_repl(conn), &q->ticket);
    }
}

void serveri_queue_abandon(struct serveri_native_conn *conn)
{
    TAILQ_CONCAT(&conn->queued, &conn->held, link);

    for (struct serveri_queued *q; (q = TAILQ_FIRST(&conn->queued));) {
        TAILQ_REMOVE(&conn->queued, q, link);
        repl_ticket_cancel(get_repl(conn), &q->ticket);
        discharge(q);
        free(q);
    }
}
