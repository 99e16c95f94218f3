/* How SQLite evaluates the terms of a WHERE clause. The planner and the cursor must agree on it. */
#ifndef VTAB_PLAN_TERMS_H
#define VTAB_PLAN_TERMS_H

#include "vtab/plan/plan.h"

/* Returns true if the type has signed zeros, so that one equality may match two keys. */
static inline bool vtabi_has_signed_zeros(const struct model_type *type)
{
    return type->kind == MODEL_TYPE_DOUBLE || type->kind == MODEL_TYPE_FLOAT;
}
/* Returns true if one equality with this key column may match two keys (vtab/read/request.c). */
static inline bool vtabi_has_twin_keys(const struct model_column *column)
{
    return vtabi_has_signed_zeros(column->type) ||
           (column->type->kind == MODEL_TYPE_DECIMAL && column->kind == MODEL_COLUMN_PARTITION_KEY);
}
/* Returns the operator by which the node evaluates a term. */
static inline enum model_filter_op vtabi_convert_op(enum vtabi_op op)
{
    static const enum model_filter_op ops[] = {
        [VTABI_OP_EQ] = MODEL_FILTER_EQ, [VTABI_OP_NE] = MODEL_FILTER_NE,
        [VTABI_OP_IN] = MODEL_FILTER_IN, [VTABI_OP_LT] = MODEL_FILTER_LT,
        [VTABI_OP_LE] = MODEL_FILTER_LE, [VTABI_OP_GT] = MODEL_FILTER_GT,
        [VTABI_OP_GE] = MODEL_FILTER_GE, [VTABI_OP_PREFIX] = MODEL_FILTER_GE,
        [VTABI_OP_IS] = MODEL_FILTER_EQ};
    return ops[op];
}

static inline bool vtabi_is_number_for_text(const struct model_column *column, sqlite3_value *in)
{
    if (!model_type_is_textual(column->type))
        return false;
    const int kind = sqlite3_value_type(in);
    return kind == SQLITE_INTEGER || kind == SQLITE_FLOAT;
}

/* Returns true if the argument is among the plan's `binary_arguments`. */
static inline bool vtabi_plan_is_binary(const struct vtabi_plan *plan, size_t argument)
{
    return argument < 64 && plan->binary_arguments >> argument & 1;
}

/* Returns the secondary index that serves a filter with the operator `op` on the column, or
 * NULL. */
const struct model_index *vtabi_find_index(const struct vtabi_table *table,
                                           const struct vtabi_binding *binding,
                                           const struct model_column *column, enum vtabi_op op);
/* Returns true if `in` is TEXT that a column of this textual type can hold. */
bool vtabi_is_valid_text(const struct model_type *type, sqlite3_value *in);
/* Returns INVALID if a text column is to be looked up by a number that is not a literal. SQLite may
 * compare such a number numerically, so that 5 equals '05' (docs/design/sql.md). */
BASE_MUST int vtabi_check_text_operand(const struct vtabi_table *table,
                                       const struct model_column *column, sqlite3_value *in,
                                       bool is_literal, struct base_err *err);
/* Returns true if a bound on a text column cannot be placed in the stored order: SQLite may compare
 * it as a number, or it is not valid text for the type. Such a bound is left to SQLite. */
bool vtabi_is_unusable_bound(const struct model_column *column, sqlite3_value *in, bool is_literal);
/* Some types accept a second SQL form of their values, such as TEXT 'true' for a boolean, which is
 * normally INTEGER 1. SQLite's own comparison never finds the two forms equal. Returns the storage
 * class (SQLITE_*) of that second form, or 0 if the type has none. */
int vtabi_alternative_storage_class(const struct vtabi_table *table,
                                    const struct model_column *column);
/* Returns true if different SQL values can stand for the same value of the column. */
bool vtabi_has_several_forms(const struct vtabi_table *table, const struct model_column *column);
/* Applies the column's affinity to `in`, and then calls vtabi_locate_operand(). It returns INVALID
 * if a VARINT or a DECIMAL is to equal text that may be a rounded REAL, such as '1.0e+15'. */
BASE_MUST int vtabi_convert_operand(const struct vtabi_table *table,
                                    const struct model_column *column, sqlite3_value *in,
                                    enum vtabi_comparison comparison, enum model_operand *operand,
                                    struct base_buf *out, struct base_err *err);
/* Appends the serialized operand of an equality to `out`. If no value of the column's type equals
 * the operand, it sets *none and appends nothing. */
BASE_MUST int vtabi_convert_equality_operand(const struct vtabi_table *table,
                                             const struct model_column *column, sqlite3_value *in,
                                             struct base_buf *out, bool *none,
                                             struct base_err *err);
/* Returns true if `in`, which is argument number `argument` of the plan, matches a value of the
 * column only by type, and sizes could reverse the join so that SQLite would miss that match. */
bool vtabi_depends_on_join_order(const struct vtabi_table *table, const struct vtabi_plan *plan,
                                 const struct model_column *column, sqlite3_value *in,
                                 size_t argument);
/* Returns the kind of comparison that a filter's operator makes. */
enum vtabi_comparison vtabi_get_comparison(enum vtabi_op op);

/* retested.c, comparisons.c. */

/* Returns INVALID if SQLite would misread the operand of one of the `count` retested terms of the
 * plan in `idx_str`. `argv` holds xFilter's arguments. */
BASE_MUST int vtabi_check_retested_terms(const struct vtabi_table *table,
                                         const struct vtabi_binding *binding, const char *idx_str,
                                         size_t count, sqlite3_value **argv, struct base_err *err);
/* Returns INVALID, with the remedy, if the text of the running statement has a comparison or a name
 * that SQLite would misread. Call it once for each execution of a plan,
 * from xFilter. It may also fail with NOMEM. */
BASE_MUST int vtabi_check_comparisons(const struct vtabi_table *table,
                                      const struct vtabi_plan *plan, struct base_err *err);

/* Returns true if the statement, the table or the connection permits a scan of any length. */
bool vtabi_may_scan(const struct vtabi_table *table, const struct vtabi_plan *plan);

#endif
