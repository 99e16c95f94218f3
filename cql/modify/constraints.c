/* Enforces column constraints on the rows that a statement builds, with CQL's rules for null.
 *
 * 1. The cells are checked rather than the operands, so that computed values are covered.
 * 2. An assigned null violates every constraint. DELETE of a column violates only NOT NULL.
 * 3. A statement that may create a row must set its NOT NULL columns, including the static ones.
 * 4. The keys of a DELETE are not checked, so that rows older than a constraint can be removed.
 * 5. In rows that a client has encoded, a tombstone counts as a DELETE of its column, and a static
 *    column may be set separately. */
#include "cql/modify/constraints.h"

#include "cql/modify/modify_private.h"
#include "model/schema/constraint.h"
#include "model/type/type.h"

/* Returns true for IF column = value, which only an existing row satisfies. An invalid operand has
 * failed the statement already. */
static bool implies_existence(struct cqli_update *u, const struct cqli_condition *condition)
{
    struct cql_value operand;
    return condition->op == MODEL_CONDITION_EQ && condition->column->kind == MODEL_COLUMN_REGULAR &&
           !model_type_is_multicell(condition->column->type) &&
           cqli_expr_eval(condition->operands[0], &u->eval, &operand) == BASE_OK &&
           operand.state == CQL_VALUE_SET && operand.bytes.len;
}

/* Returns false if the statement changes only existing rows. A sum needs a stored value. */
static bool may_create_row(struct cqli_update *u)
{
    const struct cqli_modify *m = u->modify;
    if (m->kind != CQL_UPDATE || m->if_kind == CQLI_IF_EXISTS)
        return m->kind == CQL_INSERT;
    for (size_t i = 0; i < m->condition_count; i++)
        if (implies_existence(u, &m->conditions[i]))
            return false;
    for (size_t i = 0; i < m->operation_count; i++)
        if (m->operations[i].kind != CQLI_ADD)
            return true;
    return false;
}

/* Returns true if a column without a cell in the built row satisfies NOT NULL: the client vouches
 * for it, or it is assigned in the static row, which is checked separately. */
static bool has_value_elsewhere(const struct cqli_update *u, const struct model_column *column,
                                bool is_static_row)
{
    for (size_t i = 0; i < u->modify->operation_count; i++) {
        const struct cqli_operation *operation = &u->modify->operations[i];
        if (operation->column != column)
            continue;
        if (u->operands[i].value.state != CQL_VALUE_UNSET)
            return !is_static_row && column->kind == MODEL_COLUMN_STATIC;
        const int bind = operation->value ? cqli_expr_bind_number(operation->value) : -1;
        return bind >= 0 &&
               base_slice_equal(u->modify->binds[bind].name, BASE_SLICE_LIT(CQL_UNCHANGED_MARKER));
    }
    return u->modify->rows && column->kind == MODEL_COLUMN_STATIC;
}

static int fail_not_null(struct cqli_update *u, const struct model_column *column,
                         const char *remedy)
{
    return base_err_set(u->eval.err, BASE_E_INVALID, "Constraint NOT NULL of column '%.*s': %s",
                        BASE_SLICE_ARG(column->name), remedy);
}

/* Checks a value or a tombstone. */
static int check_cell(struct cqli_update *u, const struct model_column *column,
                      const struct model_cell *cell)
{
    if (model_cell_is_live(cell))
        return model_check_value(u->modify->table, column, cell->value, &u->run->check_work,
                                 u->eval.err);
    if (model_check_is_not_null(column))
        return fail_not_null(u, column, "give the column a value, or delete the whole row");
    if (u->modify->kind == CQL_DELETE || u->modify->rows)
        return BASE_OK;
    return base_err_set(u->eval.err, BASE_E_INVALID,
                        "Column '%.*s' has a constraint, so it cannot be set to null: %s",
                        BASE_SLICE_ARG(column->name),
                        u->modify->json ? "omit it and use DEFAULT UNSET"
                                        : "omit it, leave it unset, or DELETE it");
}

int cqli_update_check_row(struct cqli_update *u, struct base_slice pkey, struct base_slice ckey,
                          struct base_slice encoded)
{
    const struct model_table *table = u->modify->table;
    const bool may_create = may_create_row(u);
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len)
        return BASE_OK;
    if (!model_row_decode(encoded, &row))
        return base_err_set(u->eval.err, BASE_E_CORRUPT, "corrupt row");
    if (u->modify->kind != CQL_DELETE)
        BASE_TRY(model_check_key(table, pkey, ckey, &u->run->check_work, u->eval.err));
    struct model_cells cells = model_cells_begin(&row);
    bool has_cell = model_cells_next(&cells, &cell) > 0;
    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[table->columns_by_id[i]];
        if (!column->check.len || (!ckey.len && column->kind != MODEL_COLUMN_STATIC))
            continue;
        while (has_cell && cell.column < column->id)
            has_cell = model_cells_next(&cells, &cell) > 0;

        /* Only a pushed value can have expired already. It is not stored. */
        const bool is_written = has_cell && cell.column == column->id;
        if (is_written && cell.flags & MODEL_CELL_EXPIRING && cell.local_s <= u->now_s)
            continue;
        if (is_written)
            BASE_TRY(check_cell(u, column, &cell));
        else if (may_create && model_check_is_not_null(column) &&
                 !has_value_elsewhere(u, column, !ckey.len))
            return fail_not_null(
                u, column,
                u->run->saved_keys
                    ? "a transaction's write may create a row, so give the column a value; to keep "
                      "the stored one, read the row with LET and assign name.column"
                    : "the statement may create a row, so give the column a value, or "
                      "use UPDATE with IF EXISTS");
    }
    return BASE_OK;
}
