/* A role's requests to the leader of a replicated database. The leader validates them. They need
 * the same permissions as the statements that a client of plain CQL would send. */
#include "model/database/messages.h"
#include "node/cluster/cluster.h"
#include "node/relay/relay_private.h"
#include "replication/replication.h"

struct relayed_call {
    struct repl_leader_call call;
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
    c->call.replica = replica;
    c->call.done = on_call_done;
    r->executor.start = start_call;

    BASE_TRY(nodei_relay_find_table(r, c->call.table_id, &table));
    BASE_TRY(nodei_relay_require(r, CQL_SELECT, table, NULL));
    return request.kind >= MODEL_DB_AWAIT ? nodei_relay_require(r, CQL_UPDATE, table, NULL)
                                          : BASE_OK;
}
