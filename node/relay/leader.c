/* A role's requests to the leader of a replicated database. The leader validates them. Their rights
 * are checked by the functions that check any other read or write of the head's partition. */
#include "model/database/messages.h"
#include "model/database/rows.h"
#include "node/cluster/cluster.h"
#include "node/relay/relay_private.h"
#include "replication/replication.h"

struct relayed_call {
    struct repl_leader_call call;
    const struct model_table *written; /* the head, or NULL if the request only reads */
    bool is_pending, is_done;
};

static void on_call_done(struct repl_leader_call *call)
{
    struct relayed_call *c = BASE_CONTAINER(call, struct relayed_call, call);
    struct cql_exec *exec = call->ctx;
    exec->rc = call->result.code;
    base_err_copy(&exec->err, &call->result);

    c->is_done = true;
    if (c->is_pending)
        cqli_exec_finish(exec);
}

static enum cql_progress start_call(struct cql_exec *exec)
{
    const struct nodei_relayed *r = nodei_relayed_of(exec);
    struct relayed_call *c = r->state;
    struct model_db_key key;
    if (c->written)
        exec->rc = cqli_authorize_partition(exec, c->written,
                                            model_db_encode_key(c->written, 0, 0, &key), false);
    if (exec->rc != BASE_OK)
        return CQL_DONE;

    c->call.reply = &exec->result.rows;
    c->call.ctx = exec;
    repl_leader_call_start(r->context.node->cluster->repl, &c->call);

    c->is_pending = !c->is_done;
    return c->is_done ? CQL_DONE : CQL_PENDING;
}

int nodei_relay_prepare_leader_call(struct nodei_relayed *r)
{
    struct relayed_call *c = nodei_relay_new_state(r, sizeof *c);
    const struct model_table *table;
    struct model_db_request request;
    uint8_t replica;
    if (!c)
        return BASE_E_NOMEM;
    if (!base_get_uuid(&r->in, &c->call.table_id) || !base_get_u8(&r->in, &replica) ||
        !base_get_u64le(&r->in, &c->call.timeout_ns))
        return nodei_relay_reject(r->err);

    c->call.request = base_slice(r->in.next, base_reader_left(&r->in));
    if (!model_db_request_decode(c->call.request, &request))
        return nodei_relay_reject(r->err);
    c->call.epoch = r->epoch;
    c->call.client = r->context.client;
    c->call.connection = r->context.connection;
    c->call.replica = replica;
    c->call.done = on_call_done;
    r->executor.start = start_call;

    BASE_TRY(nodei_relay_find_table(r, c->call.table_id, &table));
    if (!model_db_has_shape(table, MODEL_TYPE_INT))
        return base_err_set(r->err, BASE_E_STALE, "the table is not the head of a database");

    struct model_command read = {
        .cmd = {.columns = &table->columns[MODEL_DB_COLUMN_DATA].id, .column_count = 1}};
    BASE_TRY(nodei_relay_admit_read(r, table, &read));
    c->written = request.kind >= MODEL_DB_AWAIT ? table : NULL;
    const struct cql_access write = {CQL_PERMISSION_MODIFY, .table = table};
    return c->written ? nodei_relay_require(r, write) : BASE_OK;
}

void node_relay_on_disconnect(struct node *node, uintptr_t connection)
{
    if (node->cluster && node->cluster->repl)
        repl_on_disconnect(node->cluster->repl, connection);
}
