/* Preparation of a transaction (Cassandra's TransactionStatement). The inner statements are
 * ordinary ones, prepared with the LET variables in scope. Rules and error messages are
 * Cassandra's, except for features that Cassandra has not implemented yet: LET values may be
 * compared with each other, used in arithmetic and inserted, and an aggregate may be used where one
 * row is required. */
#include "cql/core/context.h"
#include "cql/core/message.h"
#include "cql/modify/modify.h"
#include "cql/parse/parse.h"
#include "cql/select/select.h"
#include "cql/transaction/transaction.h"
#include "cql/transaction/transaction_private.h"
#include "model/schema/table.h"

#include <stdio.h>

/* Error messages give a statement's line and column, as in "at [2:3]". */
#define POSITION_TEXT_SIZE 32
static const char *format_position(const struct cql_statement *statement,
                                   char text[POSITION_TEXT_SIZE])
{
    unsigned line, column;
    cqli_compute_position(statement->text, statement->start, &line, &column);
    snprintf(text, POSITION_TEXT_SIZE, "at [%u:%u]", line, column + 1);
    return text;
}

static int statement_error(struct cqli_prepare *p, const char *why)
{
    char position[POSITION_TEXT_SIZE];
    return base_err_set(p->err, BASE_E_INVALID, "%s; %s statement %s", why,
                        cqli_statement_name(p->statement->kind),
                        format_position(p->statement, position));
}

/* Initializes *to as a copy of *p for an inner statement and resolves its table. Rejects counter
 * tables and tables that are not transactional. */
static int begin_inner_statement(const struct cqli_prepare *p,
                                 const struct cql_statement *statement, struct cqli_prepare *to,
                                 struct cql_prepared *out)
{
    *to = *p;
    to->statement = statement;
    BASE_TRY(cqli_prepare_table(to, &statement->target, &to->table));
    *out =
        (struct cql_prepared){.kind = statement->kind, .statement = statement, .table = to->table};
    if (model_table_has_counters(to->table))
        return statement_error(to, "Counter columns cannot be accessed within a transaction");
    return to->table->options.transactional
               ? BASE_OK
               : statement_error(
                     to, "Accord transactions are disabled on table (See transactional_mode in "
                         "table options)");
}

/* Reads. */

/* Returns true if the statement has LIMIT 1 or LIMIT ?. In the second case it sets *bind, and the
 * bound value is checked at execution. */
static bool has_limit_one(const struct cql_statement *statement, int *bind)
{
    const struct cql_term *limit = statement->select.limit;
    if (limit && limit->kind == CQL_TERM_BIND)
        *bind = (int)limit->number;
    return limit &&
           (limit->kind == CQL_TERM_BIND || base_slice_equal(limit->text, BASE_SLICE_LIT("1")));
}

static int prepare_select(struct cqli_prepare *outer, const struct cql_statement *statement,
                          struct cqli_let *let)
{
    struct cqli_prepare p;
    char position[POSITION_TEXT_SIZE];
    let->name = statement->let;
    let->limit = -1;

    BASE_TRY(begin_inner_statement(outer, statement, &p, &let->select));
    p.names = NULL;
    BASE_TRY(cqli_select_prepare(&p, &let->select));

    if (!cqli_select_names_partitions(let->select.select))
        return base_err_set(
            p.err, BASE_E_INVALID,
            let->name.len
                ? "Range queries are not allowed for reads within a transaction; LET assignment "
                  "%.*s %s"
                : "SELECT must specify either all partition key elements. Partition key elements "
                  "must be always specified with equality operators; returning select%.*s %s",
            BASE_SLICE_ARG(let->name), format_position(statement, position));

    if (let->name.len && !cqli_select_has_one_row(let->select.select) &&
        !has_limit_one(statement, &let->limit))
        return base_err_set(
            p.err, BASE_E_INVALID,
            "SELECT must specify either all primary key elements or all partition key elements and "
            "LIMIT 1. In both cases partition key elements must be always specified with equality "
            "operators; LET assignment %.*s %s",
            BASE_SLICE_ARG(let->name), format_position(statement, position));
    return BASE_OK;
}

static int prepare_let(struct cqli_prepare *p, const struct cql_statement *statement,
                       struct cqli_transaction *t)
{
    struct cqli_let *let = &t->lets[t->let_count];
    if (cqli_let_find(t, statement->let))
        return base_err_set(p->err, BASE_E_INVALID,
                            "The name '%.*s' has already been used by a LET assignment.",
                            BASE_SLICE_ARG(statement->let));
    BASE_TRY(prepare_select(p, statement, let));
    if (let->select.column_count > UINT32_MAX - t->value_count)
        return base_err_set(p->err, BASE_E_LIMIT, "a transaction reads too many columns");
    let->first = (uint32_t)t->value_count;
    t->value_count += let->select.column_count;
    t->let_count++;
    return BASE_OK;
}

/* Prepares one selector of SELECT row.column, ... */

static int prepare_reference(struct cqli_prepare *p, const struct cql_selector *parsed,
                             const struct cqli_transaction *t, const struct cqli_expr **out,
                             struct cql_column_spec *spec)
{
    const struct cqli_expr *expr = NULL;
    if (parsed->term->kind == CQL_TERM_COLUMN && cqli_let_find(t, parsed->term->text))
        return base_err_set(p->err, BASE_E_INVALID, "SELECT references must specify a column.");
    BASE_TRY(cqli_expr_prepare_selector(p, parsed->term, &expr));
    if (cqli_expr_has_aggregate(expr))
        return base_err_set(p->err, BASE_E_INVALID,
                            "An aggregate function in a transaction requires SELECT … FROM");
    const struct cqli_let *let = cqli_find_referenced_let(t, parsed->term);
    *out = expr;
    *spec = (struct cql_column_spec){
        .keyspace = let ? let->select.table->keyspace : p->context->keyspace,
        .table = let ? let->select.table->name : (struct base_slice){0},
        .name = parsed->alias,
        .type = cqli_expr_type(expr)};
    return parsed->alias.len ? BASE_OK : cqli_selector_column_name(p, parsed->term, &spec->name);
}

static int prepare_references(struct cqli_prepare *p, const struct cql_statement *statement,
                              struct cqli_transaction *t, struct cql_prepared *out)
{
    size_t count = 0;
    for (const struct cql_selector *s = statement->select.selectors; s; s = s->next)
        count++;
    t->references = base_arena_alloc(p->arena, count * sizeof(const struct cqli_expr *));
    struct cql_column_spec *specs = base_arena_alloc(p->arena, count * sizeof *specs);
    if (!t->references || !specs)
        return cqli_prepare_no_memory(p);
    for (const struct cql_selector *s = statement->select.selectors; s;
         s = s->next, t->reference_count++)
        BASE_TRY(prepare_reference(p, s, t, &t->references[t->reference_count],
                                   &specs[t->reference_count]));
    out->columns = specs;
    out->column_count = t->reference_count;
    return BASE_OK;
}

/* Prepares the SELECT that produces the transaction's result. */
static int prepare_result(struct cqli_prepare *p, const struct cql_statement *statement,
                          struct cqli_transaction *t, struct cql_prepared *out)
{
    if (!statement->target.name.len)
        return prepare_references(p, statement, t, out);
    struct cqli_let *result = base_arena_zalloc(p->arena, sizeof *result);
    if (!result)
        return cqli_prepare_no_memory(p);
    t->result = result;
    int rc = prepare_select(p, statement, result);
    out->columns = result->select.columns;
    out->column_count = result->select.column_count;
    return rc;
}

/* IF conditions. */

/* Prepares both operands of a comparison. `known` refers to a LET variable and determines the type
 * of `other`. */
static int prepare_comparison(struct cqli_prepare *p, const struct cql_term *known,
                              const struct cql_term *other, struct cqli_transaction_condition *out,
                              bool swapped)
{
    const struct cqli_expr *a, *b;
    if (other->kind == CQL_TERM_NULL)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Invalid comparison with null for operator; use IS NULL or IS NOT NULL instead");
    BASE_TRY(cqli_expr_prepare_selector(p, known, &a));
    out->type = cqli_expr_type(a);
    BASE_TRY(cqli_expr_prepare(p, other, known->source, out->type, &b));
    out->left = swapped ? b : a;
    out->right = swapped ? a : b;
    return BASE_OK;
}

static int prepare_condition(struct cqli_prepare *p, const struct cql_txn_condition *parsed,
                             const struct cqli_transaction *t,
                             struct cqli_transaction_condition *out)
{
    *out = (struct cqli_transaction_condition){.op = parsed->op, .negated = parsed->negated};
    if (parsed->right) {
        bool left = cqli_find_referenced_let(t, parsed->left);
        /* If neither side refers to a LET variable, choose the side that looks like a reference, so
         * that the error names it. */
        if (!left && !cqli_find_referenced_let(t, parsed->right))
            left = parsed->left->kind == CQL_TERM_FIELD || parsed->right->kind != CQL_TERM_FIELD;
        return left ? prepare_comparison(p, parsed->left, parsed->right, out, false)
                    : prepare_comparison(p, parsed->right, parsed->left, out, true);
    }
    if (parsed->left->kind == CQL_TERM_COLUMN && (out->row = cqli_let_find(t, parsed->left->text)))
        return BASE_OK;
    return cqli_expr_prepare_selector(p, parsed->left, &out->left);
}

static int prepare_conditions(struct cqli_prepare *p, struct cqli_transaction *t)
{
    size_t count = 0;
    for (const struct cql_txn_condition *s = p->statement->modify.tests; s; s = s->next)
        count++;
    t->tests = base_arena_alloc(p->arena, (count + 1) * sizeof *t->tests);
    if (!t->tests)
        return cqli_prepare_no_memory(p);
    for (const struct cql_txn_condition *s = p->statement->modify.tests; s; s = s->next)
        BASE_TRY(prepare_condition(p, s, t, &t->tests[t->test_count++]));
    return BASE_OK;
}

/* Modifications. */

static int prepare_change(struct cqli_prepare *outer, const struct cql_statement *statement,
                          struct cql_prepared *out)
{
    const struct cql_modify *parsed = &statement->modify;
    struct cqli_prepare p;
    BASE_TRY(begin_inner_statement(outer, statement, &p, out));
    if (parsed->if_exists || parsed->if_not_exists || parsed->conditions)
        return statement_error(&p,
                               "Updates within transactions may not specify their own conditions");
    if (parsed->timestamp)
        return statement_error(&p, "Updates within transactions may not specify custom timestamps");
    if (parsed->ttl)
        return statement_error(&p, "Updates within transactions may not specify custom ttls");
    return cqli_modify_prepare(&p, out);
}

static void link_parts(struct cqli_transaction *t, struct cql_prepared *out)
{
    for (size_t i = t->change_count; i-- > 0;)
        cqli_prepend_part(out, &t->changes[i]);
    if (t->result)
        cqli_prepend_part(out, &t->result->select);
    for (size_t i = t->let_count; i-- > 0;)
        cqli_prepend_part(out, &t->lets[i].select);
}

/* Entry point. */

int cqli_transaction_prepare(struct cqli_prepare *p, struct cql_prepared *out)
{
    const struct cql_statement *s = p->statement->modify.statements;
    struct cqli_transaction *t = base_arena_zalloc(p->arena, sizeof *t);

    size_t count = 0;
    for (const struct cql_statement *each = s; each; each = each->next)
        count++;
    struct cqli_let *lets = base_arena_zalloc(p->arena, (count + 1) * sizeof *lets);
    struct cql_prepared *changes = base_arena_zalloc(p->arena, (count + 1) * sizeof *changes);
    if (!t || !lets || !changes)
        return cqli_prepare_no_memory(p);

    t->lets = lets;
    t->changes = changes;
    t->value_count = p->bind_count;
    cqli_names_init(t);

    /* A transaction consists of LET assignments, an optional SELECT, conditions and changes, in
     * this order. */
    for (; s && s->let.len; s = s->next)
        BASE_TRY(prepare_let(p, s, t));
    if (!s)
        return base_err_set(p->err, BASE_E_INVALID, "Transaction contains no reads or writes");

    p->names = &t->names;
    if (s->kind == CQL_SELECT) {
        BASE_TRY(prepare_result(p, s, t, out));
        s = s->next;
    }

    BASE_TRY(prepare_conditions(p, t));
    for (; s; s = s->next)
        BASE_TRY(prepare_change(p, s, &changes[t->change_count++]));

    link_parts(t, out);
    cqli_inherit_pk_binds(out);
    out->transaction = t;
    return BASE_OK;
}
