/* The `decide` callback of a transaction. From the rows that were read, it computes the LET values,
 * the result, the IF conditions and the mutations. A retry calls it again with different rows, so
 * each call resets the run's arena and rebuilds the result, which is the only output stored outside
 * that arena. */
#include "base/budget.h"
#include "cql/exec.h"
#include "cql/modify/modify.h"
#include "cql/select/select.h"
#include "cql/transaction/transaction_private.h"
#include "model/row/transaction.h"
#include "model/type/type.h"

/* LET and SELECT statements. */

/* Requires the value bound to LIMIT ? to be 1, as Cassandra does. Otherwise it would depend on the
 * data whether the statement fails. */
static int check_limit(const struct cqli_transaction_run *run, const struct cqli_let *let,
                       struct base_err *err)
{
    static const uint8_t one[4] = {0, 0, 0, 1};
    if (let->limit < 0 ||
        base_slice_equal(run->values[let->limit].bytes, base_slice(one, sizeof one)))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "SELECT must specify either all primary key elements or all partition key "
                        "elements and LIMIT 1; LET assignment %.*s",
                        BASE_SLICE_ARG(let->name));
}

/* Charges the growth of the returning SELECT's result to the enclosing transaction. The first pass,
 * which frees that result, reads no rows and therefore never calls this. */
static bool may_grow(struct cql_exec *exec)
{
    struct cql_exec *outer = BASE_CONTAINER(exec->ports, struct cqli_inner_ports, ports)->exec;
    outer->result = exec->result;
    outer->ranked_bytes = exec->ranked_bytes;
    return outer->may_grow(outer);
}

int cqli_transaction_run_select(struct cqli_transaction_run *run, size_t i,
                                const struct cqli_let *let, struct cql_exec *exec,
                                struct base_err *err)
{
    run->inner.next_read = run->first_reads[i];
    *exec = cqli_inner_exec(&run->inner, &let->select, run->values, run->statement->value_count);
    exec->may_grow = let == run->statement->result && run->exec->may_grow ? may_grow : NULL;
    cql_result_init(&exec->result, run->exec->result.rows.len_max);
    enum cql_progress progress = cqli_select_start(exec);
    BASE_ASSERT(progress == CQL_DONE);
    if (exec->rc != BASE_OK)
        base_err_copy(err, &exec->err);
    return exec->rc;
}

/* Runs LET `i` and stores its column values, which are all null if there is no row. */
static int evaluate_let(struct cqli_transaction_run *run, size_t i, struct base_err *err)
{
    const struct cqli_let *let = &run->statement->lets[i];
    struct cql_value *to = &run->values[let->first];
    struct cql_exec exec;
    struct base_slice row = {0};

    BASE_TRY(check_limit(run, let, err));
    int rc = cqli_transaction_run_select(run, i, let, &exec, err);
    if (rc == BASE_OK)
        rc = base_arena_copy(&run->arena, base_buf_view(&exec.result.rows), &row);
    run->has_row[i] = exec.result.row_count > 0;
    cql_result_fini(&exec.result);

    struct base_reader in = base_reader(row);
    for (size_t k = 0; rc == BASE_OK && k < let->select.column_count; k++) {
        to[k] = (struct cql_value){.state = CQL_VALUE_NULL};
        int32_t len = -1;
        if (run->has_row[i]) {
            BASE_ASSERT(in.end - in.next >= 4);
            len = (int32_t)base_get_be32(in.next);
            in.next += 4;
        }
        if (len < 0)
            continue;
        BASE_ASSERT(in.end - in.next >= len);
        to[k] = (struct cql_value){CQL_VALUE_SET, base_slice(in.next, (size_t)len)};
        in.next += len;
    }
    return rc == BASE_E_NOMEM ? base_err_no_memory(err, NULL) : rc;
}

/* The result. */

/* Builds the single result row of SELECT row.column, ... */
static int put_references(struct cqli_transaction_run *run, struct cqli_eval *eval)
{
    struct cql_result *result = &run->exec->result;
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < run->statement->reference_count; i++) {
        struct cql_value value;
        BASE_TRY(cqli_expr_eval(run->statement->references[i], eval, &value));
        rc = cqli_put_value(&result->rows, &value);
    }
    result->row_count = 1;
    return base_err_explain(eval->err, rc, "build the transaction result");
}

static int make_result(struct cqli_transaction_run *run, struct cqli_eval *eval)
{
    const struct cqli_transaction *statement = run->statement;
    struct cql_result *result = &run->exec->result;
    if (!statement->result && !statement->reference_count)
        return BASE_OK;

    if (statement->result) {
        struct cql_exec exec;
        cql_result_fini(result);
        int rc = cqli_transaction_run_select(run, statement->let_count, statement->result, &exec,
                                             eval->err);
        *result = exec.result;
        return rc;
    }

    base_buf_reset(&result->rows);
    result->kind = CQL_RESULT_ROWS;
    result->columns = run->exec->prepared->columns;
    result->column_count = run->exec->prepared->column_count;
    return put_references(run, eval);
}

/* IF conditions. */

static bool comparison_holds(enum cql_operator op, int c)
{
    switch (op) {
    case CQL_OP_EQ:
        return c == 0;
    case CQL_OP_NE:
        return c != 0;
    case CQL_OP_LT:
        return c < 0;
    case CQL_OP_LE:
        return c <= 0;
    case CQL_OP_GT:
        return c > 0;
    default:
        return c >= 0;
    }
}

/* Evaluates one condition into *holds. A comparison with null is false, but binding null or UNSET
 * as an operand is an error. */
static int evaluate_condition(struct cqli_transaction_run *run,
                              const struct cqli_transaction_condition *test, struct cqli_eval *eval,
                              bool *holds)
{
    struct cql_value left, right;
    if (test->row) {
        *holds = run->has_row[test->row - run->statement->lets] != test->negated;
        return BASE_OK;
    }

    BASE_TRY(cqli_expr_eval(test->left, eval, &left));
    if (!test->right) {
        *holds = (left.state == CQL_VALUE_SET) != test->negated;
        return BASE_OK;
    }

    BASE_TRY(cqli_expr_eval(test->right, eval, &right));
    const struct cqli_expr *sides[] = {test->left, test->right};
    for (size_t i = 0; i < BASE_COUNT(sides); i++) {
        int bind = cqli_expr_bind_number(sides[i]);
        if (bind >= 0 && (size_t)bind < run->exec->value_count &&
            (i ? &right : &left)->state != CQL_VALUE_SET)
            return base_err_set(
                eval->err, BASE_E_INVALID,
                "Invalid comparison with null for operator; use IS NULL or IS NOT NULL instead");
    }

    *holds = left.state == CQL_VALUE_SET && right.state == CQL_VALUE_SET &&
             comparison_holds(test->op, model_value_compare(test->type, left.bytes, right.bytes));
    return BASE_OK;
}

/* Modifications. */

int cqli_transaction_run_changes(struct cqli_transaction_run *run, struct base_err *err)
{
    const struct cqli_transaction *statement = run->statement;
    BASE_ASSERT(run->inner.is_first_pass == !run->saved_keys);
    run->inner.next_read = run->first_reads[statement->let_count + 1];
    struct cql_exec exec =
        cqli_inner_exec(&run->inner, run->exec->prepared, run->values, statement->value_count);
    enum cql_progress progress = cqli_modify_run_in_transaction(
        &exec, statement->changes, statement->change_count, &run->saved_keys);
    BASE_ASSERT(progress == CQL_DONE);
    if (exec.rc != BASE_OK)
        base_err_copy(err, &exec.err);
    return exec.rc;
}

int cqli_transaction_decide(struct model_transaction *t, struct base_err *err)
{
    struct cqli_transaction_run *run = t->ctx;
    const struct cqli_transaction *statement = run->statement;
    struct cqli_eval eval = {.arena = &run->arena,
                             .values = run->values,
                             .value_count = statement->value_count,
                             .ports = &run->inner.ports,
                             .now_us = run->exec->now_s * 1000000,
                             .err = err};

    /* An earlier attempt may have left its results behind. */
    base_arena_reset(&run->arena);
    base_account_begin_turn(run->arena.account);
    run->inner.arena = &run->arena;
    run->inner.is_first_pass = false;
    t->mutations = run->inner.mutations = (struct base_slice){0};
    t->mutation_count = run->inner.mutation_count = 0;

    for (size_t i = 0; i < statement->let_count; i++)
        BASE_TRY(evaluate_let(run, i, err));
    BASE_TRY(make_result(run, &eval));

    bool holds = true;
    for (size_t i = 0; holds && i < statement->test_count; i++)
        BASE_TRY(evaluate_condition(run, &statement->tests[i], &eval, &holds));
    if (holds && statement->change_count)
        BASE_TRY(cqli_transaction_run_changes(run, err));

    t->mutations = run->inner.mutations;
    t->mutation_count = run->inner.mutation_count;
    return BASE_OK;
}
