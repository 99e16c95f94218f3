/* Implements the session backend (node/backend/backend.h) for a foreign cluster. */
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

/* The operations that do not depend on whether requests are relayed. */
#define SHARED_OPERATIONS                                                                          \
    .reads_ahead = 16, .evaluates_remotely = true, .wait = wait_ready, .check_table = check_table, \
    .release_stream = node_pages_release_stream, .refresh_schema = driveri_refresh_schema,         \
    .change = driveri_change_schema, .query = driveri_query, .prepare = driveri_prepare,           \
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
