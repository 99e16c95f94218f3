/* Implements the session backend (node/backend/backend.h) for a foreign cluster. */
#include "cql/cql.h"
#include "features/driver/driver_private.h"
#include "node/backend/relay.h"
#include "node/client.h"

/* Processes the cluster's events. There is nothing to wait for. */
static int wait_ready(struct node *node, const struct node_session *session, struct base_err *err)
{
    (void)session, (void)err;
    driveri_poll_events(node->foreign);
    return BASE_OK;
}

/* Reports every table as durable. The server checks that the table exists. */
static int check_table(struct node_session *session, const struct model_table *table, bool *durable,
                       struct base_err *err)
{
    (void)table;
    *durable = true;
    return wait_ready(node_session_node(session), session, err);
}

/* Describes a new table as part of a snapshot, which gives its columns their order. */
static int describe_new_table(struct node *node, const struct model_change *change,
                              struct base_buf *out, struct base_err *err)
{
    struct model_schema *before = node_schema(node), *after = NULL;
    int rc = model_schema_apply(before, change, &after, err);
    if (rc == BASE_OK)
        rc = cql_describe_table(model_schema_table(after, change->keyspace, change->name), out);
    model_schema_release(after);
    model_schema_release(before);
    return rc;
}

/* Renders a schema change as CQL. It comes from CREATE VIRTUAL TABLE, or from a CQL statement that
 * was not forwarded because the transaction has buffered writes. Returns INVALID unless it creates
 * a keyspace, or a table without indexes, in a single statement. */
static int format_change_as_cql(struct node *node, const struct model_change *change,
                                struct base_buf *out, struct base_err *err)
{
    int rc = BASE_OK;
    if (change->kind == MODEL_CHANGE_KEYSPACE_CREATE)
        rc = cql_describe_keyspace(change->keyspace_new, out);
    else if (change->kind == MODEL_CHANGE_TABLE_CREATE && !change->table_new->index_count)
        rc = describe_new_table(node, change, out, err);
    if (rc == BASE_OK && (!out->len || cql_split(base_buf_view(out)) < out->len))
        return base_err_set(err, BASE_E_INVALID,
                            "this schema change cannot run over cassandra:// in a transaction that "
                            "has written; commit first");
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "cannot format the schema change as CQL");
}

static bool creates_checks(const struct model_change *change)
{
    for (size_t i = 0;
         change->kind == MODEL_CHANGE_TABLE_CREATE && i < change->table_new->column_count; i++)
        if (change->table_new->columns[i].check.len)
            return true;
    return false;
}

static int change_schema(struct node *node, const struct model_change *change, struct base_err *err)
{
    BASE_AUTO_BUF(text, NODE_CHANGE_SIZE_MAX);
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;

    int rc = format_change_as_cql(node, change, &text, err);
    const struct cql_query query = {.text = base_buf_view(&text)};
    if (rc == BASE_OK)
        rc = driveri_run_ddl(node->foreign, NULL, &query, "", &arena, &reply, err);
    if ((rc == BASE_E_SYNTAX || rc == BASE_E_INVALID) && creates_checks(change))
        rc = base_err_wrap(err, rc,
                           "the server refused a table with a CHECK (remove it for Cassandra 5, "
                           "and avoid length() and REGEXP for Cassandra 6)");

    if (rc == BASE_OK)
        rc = driveri_refresh_after_ddl(node, NULL, err);
    return rc;
}

/* The operations that do not depend on whether requests are relayed. */
#define SHARED_OPERATIONS                                                                          \
    .reads_ahead = 16, .evaluates_remotely = true, .wait = wait_ready, .check_table = check_table, \
    .release_stream = node_pages_release_stream, .refresh_schema = driveri_refresh_schema,         \
    .change = change_schema, .query = driveri_query, .prepare = driveri_prepare,                   \
    .request_sizes = driveri_request_sizes, .discover_table = driveri_discover_table,              \
    .read_time = driveri_read_time

const struct node_backend driveri_backend = {
    SHARED_OPERATIONS,
    .find_index = driveri_find_server_index,
    .keys_ahead = DRIVERI_KEYS_AHEAD,
    .check_available = driveri_check_available,
    .availability_ttl_ns = 0, /* write_checks.c has its own cache */
    .check_batch = driveri_check_batch,
    .check_conditional = driveri_check_conditional,
    .write = driveri_write,
    .read = driveri_read,
    .next = driveri_next,
    .convert_page = driveri_convert_page,
    .check_durability = driveri_check_durability,
    .queues_proposals = driveri_has_ringlet_node,
};

/* For the nodes of a cluster that serves relayed requests. */
const struct node_backend driveri_relayed_backend = {
    SHARED_OPERATIONS,
    .check_available = node_relay_check_available,
    .availability_ttl_ns = UINT64_C(100000000),
    .write = node_relay_write,
    .transact = node_relay_transact,
    .read = node_relay_read,
    .relay = driveri_relay,
    .abandon_relayed = driveri_abandon_relayed,
    .call_logs = driveri_call_logs,
    .relay_statement = driveri_relay_statement,
    .call_leader = node_relay_call_leader,
};
