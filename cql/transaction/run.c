/* Execution of a transaction. A first pass over the statements finds their reads and the partitions
 * that they may write. The `transact` port then executes the transaction and calls `decide` between
 * its reads and its writes.
 *
 * Invariants:
 *  1. The set of partitions does not depend on the rows that are read. Keys come only from the
 *     statement and its bound values, and are evaluated once.
 *  2. After CQL_PENDING, cqli_exec_finish() is called exactly once, and nothing is freed before
 *     that. */
#include "base/budget.h"
#include "cql/exec.h"
#include "cql/transaction/transaction.h"
#include "cql/transaction/transaction_private.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/table.h"

/* The first pass. */

static int run_first_pass(struct cqli_transaction_run *run)
{
    const struct cqli_transaction *statement = run->statement;
    run->inner.is_first_pass = true;
    run->inner.arena = run->exec->arena;
    for (size_t i = 0; i <= statement->let_count; i++) {
        const struct cqli_let *let =
            i < statement->let_count ? &statement->lets[i] : statement->result;
        struct cql_exec exec;
        run->first_reads[i] = run->inner.read_count;
        if (!let)
            break;
        const int rc = cqli_transaction_run_select(run, i, let, &exec, &run->exec->err);
        cql_result_fini(&exec.result);
        BASE_TRY(rc);
    }
    run->first_reads[statement->let_count + 1] = run->inner.read_count;
    return statement->change_count ? cqli_transaction_run_changes(run, &run->exec->err) : BASE_OK;
}

/* Collects the distinct partitions that the transaction reads or may write. Fails with INVALID if
 * there are too many. */

static int gather_partitions(struct cqli_transaction_run *run)
{
    struct model_transaction *spec = &run->port.spec;
    struct base_reader in = base_reader(run->inner.mutations);
    struct model_mutation m;
    size_t count = run->inner.read_count + run->inner.mutation_count, n = 0;
    struct model_transaction_partition *all =
        base_arena_alloc(run->exec->arena, (count + 1) * sizeof *all);
    if (!all)
        return base_err_no_memory(&run->exec->err, NULL);

    for (size_t i = 0; i < run->inner.read_count; i++)
        all[n++] = (struct model_transaction_partition){run->inner.reads[i].table->id,
                                                        run->inner.reads[i].cmd->pkey};
    while (n < count && model_mutation_decode(&in, &m))
        all[n++] = (struct model_transaction_partition){m.table_id, m.pkey};
    BASE_ASSERT(n == count); /* the mutations were encoded locally */

    spec->partitions = all;
    spec->partition_count = model_transaction_sort_partitions(all, n);
    return spec->partition_count <= MODEL_TRANSACTION_PARTITIONS_MAX
               ? BASE_OK
               : base_err_set(&run->exec->err, BASE_E_INVALID,
                              "transaction accesses too many partitions: %zu (limit %d)",
                              spec->partition_count, MODEL_TRANSACTION_PARTITIONS_MAX);
}

/* Calling the `transact` port. */

static void collect_outcome(struct cqli_transaction_run *run)
{
    struct cql_exec *exec = run->exec;
    exec->rc = run->port.rc;
    exec->outcome = run->port.outcome;
    if (exec->rc != BASE_OK) {
        exec->err = run->port.err;
        exec->result.row_count = 0;
        base_buf_reset(&exec->result.rows);
    }
    base_arena_fini(&run->arena);
}

static void ready(struct cql_transaction *port)
{
    struct cqli_transaction_run *run = port->ctx;
    collect_outcome(run);
    cqli_exec_finish(run->exec);
}

static enum cql_progress submit_transaction(struct cqli_transaction_run *run)
{
    struct cql_ports *ports = run->exec->ports;
    run->port.spec.reads = run->inner.reads;
    run->port.spec.read_count = run->inner.read_count;
    run->port.spec.footprint = run->inner.mutations;
    run->port.spec.footprint_lacks_cells = true;
    run->port.spec.decide = cqli_transaction_decide;
    run->port.spec.ctx = run;
    run->port.ready = ready;
    run->port.ctx = run;
    base_account_attach(run->exec->arena->account, &run->arena);

    if (run->exec->tracing)
        ports->ops->trace(ports, "Beginning a transaction over %zu partition%s",
                          run->port.spec.partition_count,
                          run->port.spec.partition_count == 1 ? "" : "s");

    if (ports->ops->transact(ports, &run->port) == CQL_PENDING)
        return CQL_PENDING;
    collect_outcome(run);
    return CQL_DONE;
}

/* Start. */

/* Allocates the execution's state, runs the first pass and collects the partitions. */
static int begin(struct cqli_transaction_run *run)
{
    struct cql_exec *exec = run->exec;
    const struct cqli_transaction *statement = run->statement;
    run->values = base_arena_alloc(exec->arena, (statement->value_count + 1) * sizeof *run->values);
    run->first_reads = base_arena_alloc(exec->arena, (statement->let_count + 2) * sizeof(size_t));
    run->has_row = base_arena_zalloc(exec->arena, statement->let_count + 1);
    if (!run->values || !run->first_reads || !run->has_row)
        return base_err_no_memory(&run->exec->err, NULL);

    if (!exec->ports->ops->transact)
        return base_err_set(&exec->err, BASE_E_INVALID,
                            "transactions are not supported in this context");

    if (exec->value_count)
        memcpy(run->values, exec->values, exec->value_count * sizeof *run->values);
    for (size_t i = exec->value_count; i < statement->value_count; i++)
        run->values[i] = (struct cql_value){.state = CQL_VALUE_NULL};

    if (!exec->now_s) /* all passes must use the same time */
        exec->now_s = exec->ports->ops->now_us(exec->ports) / 1000000;
    cqli_inner_init(&run->inner, exec);
    BASE_TRY(run_first_pass(run));
    return gather_partitions(run);
}

enum cql_progress cqli_transaction_start(struct cql_exec *exec)
{
    struct cqli_transaction_run *run = base_arena_zalloc(exec->arena, sizeof *run);
    exec->state = run;
    if (!run) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }
    run->exec = exec;
    run->statement = exec->prepared->transaction;
    exec->result.kind = CQL_RESULT_VOID;
    exec->rc = begin(run);
    return exec->rc == BASE_OK ? submit_transaction(run) : CQL_DONE;
}
