/* Writes and transactions of a role. Their mutations are validated and built again
 * (cql/modify/rows.h), so a write can do nothing that the role's statements could not. */
#include "base/consistency.h"
#include "cql/core/guard.h"
#include "cql/modify/rows.h"
#include "model/row/condition.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/backend/remote_txn.h"
#include "node/relay/relay_private.h"
#include "node/session/session.h"

/* Returns true if the mutation deletes rows, which the audit log must show. */
static bool deletes_rows(struct model_mutation m)
{
    struct base_slice ckey, row;
    while (m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row))
        if (row.len &&
            (row.data[0] & (MODEL_ROW_DELETION | MODEL_ROW_LIVENESS)) == MODEL_ROW_DELETION)
            return true;
    return m.range_count || !model_deletion_is_none(m.deletion);
}

/* Requires MODIFY on the tables of the mutations. *last is set to the table of the last one. */
static int require_writes(struct nodei_relayed *r, struct base_slice mutations, size_t *count,
                          const struct model_table **last)
{
    struct model_mutation m;
    *count = 0;
    for (struct base_reader in = base_reader(mutations); base_reader_left(&in); ++*count) {
        if (!model_mutation_decode(&in, &m))
            return nodei_relay_reject(r->err);
        if (!(*last = model_schema_table_by_id(r->context.schema, m.table_id)))
            return base_err_set(r->err, BASE_E_INVALID,
                                "the table does not exist: it was dropped before the write");
        const struct cql_access write = {CQL_PERMISSION_MODIFY, *last, .deletes = deletes_rows(m)};
        BASE_TRY(nodei_relay_require(r, write));
    }
    return BASE_OK;
}

/* Checks the consistency level of a write against the guardrails. */
static int check_level(struct cql_exec *exec, int consistency, bool is_serial, bool local_serial)
{
    exec->consistency = consistency;
    exec->serial_consistency = local_serial ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL;
    return cqli_has_guardrails(exec)
               ? cqli_guard_consistency(exec, MODEL_GUARD_WRITE_CONSISTENCY, is_serial)
               : BASE_OK;
}

/* Writes. */

/* Appends the visible part of the rows that a condition has examined (model/row/condition.h). */
static int put_current_rows(struct cql_exec *exec, const struct cql_write *write)
{
    struct base_reader in = base_reader(base_buf_view(&write->current));
    struct base_buf *out = &exec->result.rows, row;
    struct nodei_visible visible;
    struct base_slice ckey, stored;
    uint64_t count;
    if (!base_get_varint(&in, &count))
        return BASE_OK;

    nodei_visible_init(&visible, exec, write->table);
    base_buf_init_in_arena(&row, exec->arena, SIZE_MAX / 2);
    base_buf_add_varint(out, count);
    while (base_get_bytes(&in, &ckey) && base_get_bytes(&in, &stored)) {
        base_buf_reset(&row);
        if (stored.len)
            base_buf_record(out, nodei_visible_put_row(&visible, stored, &row));
        base_buf_add_bytes(out, ckey);
        base_buf_add_bytes(out, base_buf_view(&row));
    }
    return base_err_explain(&exec->err, base_buf_end(out), "nothing was written: current values");
}

static void end_write(struct cql_write *write)
{
    struct cql_exec *exec = write->ctx;
    base_shared_release(write->spec.bytes);
    base_err_copy(&exec->err, &write->err);
    exec->outcome = write->outcome;

    const int rc = write->rc == BASE_E_CONDITION ? put_current_rows(exec, write) : BASE_OK;
    exec->rc = rc == BASE_OK ? write->rc : rc;
}

static void on_write_ready(struct cql_write *write)
{
    end_write(write);
    cqli_exec_finish(write->ctx);
}

static enum cql_progress start_write(struct cql_exec *exec)
{
    struct cql_write *write = nodei_relayed_of(exec)->state;
    struct model_write *spec = &write->spec;
    struct base_buf bytes;

    base_buf_init_shared(&bytes, SIZE_MAX / 2);
    exec->rc = check_level(exec, spec->consistency, spec->condition.len, spec->local_serial);
    if (exec->rc == BASE_OK)
        exec->rc = cql_rebuild_mutations(exec, spec->mutations, !spec->condition.len,
                                         spec->condition.len > 0, &bytes);
    if (exec->rc != BASE_OK) {
        base_buf_fini(&bytes);
        return CQL_DONE;
    }

    spec->mutations = base_buf_view(&bytes);
    spec->bytes = base_buf_share(&bytes);
    write->ctx = exec;
    if (exec->ports->ops->write(exec->ports, write) == CQL_PENDING)
        return CQL_PENDING;
    end_write(write);
    return CQL_DONE;
}

/* A condition reveals its rows, and the values that it tests. */
static int require_condition(struct nodei_relayed *r, const struct cql_write *write)
{
    const struct model_table *table = write->table;
    struct base_reader in = base_reader(write->spec.condition);
    struct model_read needs = {.columns = &(uint32_t){0}};
    struct model_condition condition;
    uint64_t count;

    BASE_TRY(model_conditions_check(write->spec.condition, table, r->err));
    if (write->spec.mutation_count != 1 || !base_get_varint(&in, &count))
        return nodei_relay_reject(r->err);

    while (count-- && model_condition_decode(&in, &condition)) {
        needs.columns = &condition.column;
        needs.column_count = condition.kind == MODEL_CONDITION_COLUMN;
        const struct cql_access read = {CQL_PERMISSION_SELECT, table,
                                        .masked = model_read_find_masked(&needs, table, table)};
        BASE_TRY(nodei_relay_require(r, read));
    }
    return BASE_OK;
}

int nodei_relay_prepare_write(struct nodei_relayed *r)
{
    struct cql_write *write = nodei_relay_new_state(r, sizeof *write);
    struct base_slice condition;
    uint8_t consistency, flags;
    if (!write)
        return BASE_E_NOMEM;
    if (!base_get_u8(&r->in, &consistency) || !base_get_u8(&r->in, &flags) ||
        !base_get_bytes(&r->in, &condition) || !base_reader_left(&r->in))
        return nodei_relay_reject(r->err);

    r->executor.start = start_write;
    write->ready = on_write_ready;
    write->spec = (struct model_write){.mutations = {r->in.next, base_reader_left(&r->in)},
                                       .condition = condition,
                                       .consistency = consistency,
                                       .local_serial = flags & NODE_RELAY_LOCAL_SERIAL,
                                       .reports_busy = flags & NODE_RELAY_REPORTS_BUSY,
                                       .logged = flags & NODE_RELAY_LOGGED,
                                       .is_synced = flags & NODE_RELAY_SYNCED};
    base_buf_init_in_arena(&write->current, r->arena, SIZE_MAX / 2);

    BASE_TRY(nodei_check_consistency(consistency, true, r->err));
    BASE_TRY(require_writes(r, write->spec.mutations, &write->spec.mutation_count, &write->table));
    return condition.len ? require_condition(r, write) : BASE_OK;
}

/* Transactions. */

struct transaction {
    struct cql_transaction port;
    struct nodei_served_txn served;
    struct nodei_visible *visible; /* for each read */
};

/* Implements nodei_served_txn.restrict_rows. The digest thus covers only what the client sees. */
static int restrict_rows(struct nodei_served_txn *served, struct model_transaction_read *read,
                         struct base_err *err)
{
    struct transaction *t = BASE_CONTAINER(served, struct transaction, served);
    struct nodei_visible *visible = &t->visible[read - t->port.spec.reads];
    struct cql_exec *exec = t->port.ctx;

    read->rows = nodei_visible_open(visible, read->rows);
    read->is_masked = visible->is_masked;
    if (!exec->may_grow || exec->may_grow(exec))
        return BASE_OK;

    /* A connection gets a quarter of the pool, so a retry cannot help a transaction that needs most
     * of that itself. */
    const struct node_settings *settings = &nodei_relayed_of(exec)->context.node->settings;
    if (served->out->len > settings->native_response_data_max / 8)
        return base_err_set(err, BASE_E_LIMIT,
                            "the rows of the transaction exceed the node's memory for results: "
                            "read less in it, raise memory_limit, or SELECT "
                            "ringlet_batch('unlogged'), which is not atomic");
    return base_err_set(err, BASE_E_OVERLOADED,
                        "other results have taken the memory for the transaction's rows; retry");
}

static void end_transaction(struct transaction *t)
{
    struct cql_exec *exec = t->port.ctx;
    base_err_copy(&exec->err, &t->port.err);
    exec->outcome = t->port.outcome;
    exec->rc = t->port.rc == BASE_OK ? nodei_end_txn_response(&t->served, &t->port.spec, &exec->err)
                                     : t->port.rc;
}

static void on_transaction_ready(struct cql_transaction *port)
{
    end_transaction(BASE_CONTAINER(port, struct transaction, port));
    cqli_exec_finish(port->ctx);
}

/* Prepares the reads. A hold keeps other writers waiting, so it needs the right to write. So does
 * any ballot for the tables of a database, because it would depose the leader. */
static int begin_reads(struct cql_exec *exec, struct transaction *t)
{
    struct model_transaction *spec = &t->port.spec;
    for (size_t i = 0; i < spec->read_count; i++) {
        const struct model_transaction_read *read = &spec->reads[i];
        struct model_read *cmd = (struct model_read *)(uintptr_t)read->cmd;

        cmd->now_s = nodei_relay_clamp_time(exec, cmd->now_s);
        nodei_visible_init(&t->visible[i], exec, read->table);
        if (model_is_database_table(read->table->name))
            BASE_TRY(cqli_authorize_partition(exec, read->table, cmd->pkey, false));
        spec->pauses = spec->pauses &&
                       cqli_authorize_partition(exec, read->table, cmd->pkey, false) == BASE_OK;
    }
    base_err_clear(&exec->err);
    return BASE_OK;
}

/* Replaces the client's mutations by validated ones. */
static int rebuild_mutations(struct cql_exec *exec, struct transaction *t)
{
    struct model_transaction *spec = &t->port.spec;
    struct base_buf bytes;

    BASE_TRY(check_level(exec, spec->consistency, true, spec->local_serial));
    base_buf_init_in_arena(&bytes, exec->arena, SIZE_MAX / 2);
    BASE_TRY(cql_rebuild_mutations(exec, t->served.mutations, false,
                                   t->served.mutation_count - spec->kept_count, &bytes));
    spec->footprint = t->served.mutations = base_buf_view(&bytes);
    return BASE_OK;
}

static enum cql_progress start_transaction(struct cql_exec *exec)
{
    struct transaction *t = nodei_relayed_of(exec)->state;
    t->port.ctx = exec;
    t->served.out = &exec->result.rows;
    t->served.start = exec->result.rows.len;

    if ((exec->rc = begin_reads(exec, t)) != BASE_OK)
        return CQL_DONE;
    if (t->served.mutation_count && (exec->rc = rebuild_mutations(exec, t)) != BASE_OK)
        return CQL_DONE;

    if (exec->ports->ops->transact(exec->ports, &t->port) == CQL_PENDING)
        return CQL_PENDING;
    end_transaction(t);
    return CQL_DONE;
}

int nodei_relay_prepare_transaction(struct nodei_relayed *r)
{
    struct transaction *t = nodei_relay_new_state(r, sizeof *t);
    if (!t)
        return BASE_E_NOMEM;

    struct model_transaction *spec = &t->port.spec;
    BASE_TRY(nodei_decode_txn(&r->in, r->context.schema, r->arena, &t->served, spec, r->err));
    BASE_TRY(nodei_check_consistency(spec->consistency, true, r->err));
    if (spec->partition_count > MODEL_TRANSACTION_PARTITIONS_MAX ||
        !(spec->partition_count || spec->hold) || (t->served.mutation_count && !t->served.known))
        return nodei_relay_reject(r->err);

    r->executor.start = start_transaction;
    t->port.ready = on_transaction_ready;
    t->served.restrict_rows = restrict_rows;
    if (spec->wait_ns > NODE_RELAY_WAIT_NS_MAX)
        spec->wait_ns = NODE_RELAY_WAIT_NS_MAX;
    if (!(t->visible = base_arena_alloc(r->arena, (spec->read_count + 1) * sizeof *t->visible)))
        return base_err_no_memory(r->err, "transaction");

    for (size_t i = 0; i < spec->read_count; i++)
        BASE_TRY(nodei_relay_admit_read(
            r, spec->reads[i].table,
            BASE_CONTAINER((uintptr_t)spec->reads[i].cmd, struct model_command, cmd)));

    const struct model_table *last = NULL;
    return require_writes(r, t->served.mutations, &t->served.mutation_count, &last);
}
