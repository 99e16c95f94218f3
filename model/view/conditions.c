/* Evaluates the WHERE clause of a materialized view for a row of its base table.
 *
 * Only relations on primary key columns select rows, so the result for a row never changes. The
 * schema has validated the shape and the values of each condition (model/schema/view_rules.c). */
#include "model/row/read.h"
#include "model/schema/table.h"
#include "model/type/type.h"
#include "model/view/view_private.h"

/* Compares `count` values of a row lexicographically with the next `count` values of `operands`,
 * and consumes those. As in Cassandra, the clustering order of the columns is irrelevant. */
static int compare_tuple(const struct model_column *columns, const struct base_slice *values,
                         size_t count, struct base_reader *operands)
{
    int order = 0;
    for (size_t i = 0; i < count; i++) {
        struct base_slice operand;
        if (!base_get_bytes(operands, &operand))
            return 1;
        if (order == 0)
            order = model_value_compare(columns[i].type, values[i], operand);
    }
    return order;
}

/* Returns the order of the row's values relative to the operand of a comparison. A multi-column
 * relation covers 1 + `extra_column_count` consecutive columns. */
static int compare_operand(const struct model_view_condition *condition,
                           const struct model_column *columns, const struct base_slice *values)
{
    struct base_reader operands = base_reader(condition->value);
    return condition->extra_column_count
               ? compare_tuple(columns, values, 1 + (size_t)condition->extra_column_count,
                               &operands)
               : model_value_compare(columns->type, *values, condition->value);
}

/* Evaluates IN: returns whether the row's values equal any entry of the list. */
static bool matches_in_list(const struct model_view_condition *condition,
                            const struct model_column *columns, const struct base_slice *values)
{
    struct base_reader operands = base_reader(condition->value);
    while (base_reader_left(&operands))
        if (compare_tuple(columns, values, 1 + (size_t)condition->extra_column_count, &operands) ==
            0)
            return true;
    return false;
}

/* `columns` and `values` start at the condition's first column. */
static bool evaluate_condition(const struct model_view_condition *condition,
                               const struct model_column *columns, const struct base_slice *values)
{
    switch (condition->test) {
    case MODEL_VIEW_NOT_NULL:
        break;
    case MODEL_VIEW_EQ:
        return compare_operand(condition, columns, values) == 0;
    case MODEL_VIEW_LT:
        return compare_operand(condition, columns, values) < 0;
    case MODEL_VIEW_LE:
        return compare_operand(condition, columns, values) <= 0;
    case MODEL_VIEW_GT:
        return compare_operand(condition, columns, values) > 0;
    case MODEL_VIEW_GE:
        return compare_operand(condition, columns, values) >= 0;
    case MODEL_VIEW_IN:
        return matches_in_list(condition, columns, values);
    case MODEL_VIEW_LIKE:
        return model_like_matches(model_like_parse(condition->value), *values);
    case MODEL_VIEW_CONTAINS:
    case MODEL_VIEW_CONTAINS_KEY:
        return model_collection_search(columns->type, *values,
                                       condition->test == MODEL_VIEW_CONTAINS,
                                       condition->value) > 0;
    }
    return true;
}

bool modeli_view_selects_row(const struct model_view *view, const struct model_table *table,
                             const struct base_slice *keys)
{
    for (size_t i = 0; i < view->condition_count; i++) {
        const struct model_view_condition *condition = &view->conditions[i];
        const struct model_column *column = model_table_column_by_id(table, condition->column);
        if (model_column_is_key(column) &&
            evaluate_condition(condition, column, &keys[column - table->columns]) ==
                condition->is_negated)
            return false;
    }
    return true;
}
