/* Terms that SQLite tests itself because they come too late in a long AND (plan.h), or use IS, IS
 * NOT or <>. SQLite does not know that 'true' is a boolean or that a BLOB can be a UUID, and would
 * silently select other rows than the cursor does. Such operands are refused here, as are those
 * that are invalid anywhere. */
#include "model/sql/column.h"
#include "vtab/plan/terms.h"
#include "vtab/sqlite/collation.h"

/* Sets *differs unless `in` is the text that a column with the serialized `value` returns. */
static int compare_spelling(const struct model_type *type, struct base_slice value,
                            sqlite3_value *in, bool *differs, struct base_err *err)
{
    struct model_sql_value shown;
    BASE_AUTO_BUF(scratch, VTABI_BUF_MAX);
    const int rc = model_value_to_sql(type, value, &shown, &scratch, err);
    *differs = rc == BASE_OK && !base_slice_equal(shown.bytes, vtabi_value_get_text(in));
    return rc;
}

/* Returns true if SQLite may compare `in` with the column by its storage class alone. */
static bool has_other_storage_class(const struct vtabi_table *table,
                                    const struct model_column *column, sqlite3_value *in,
                                    bool is_literal)
{
    const struct model_type *type = vtabi_get_sql_type(table->binding, column);
    const int other = vtabi_alternative_storage_class(table, column),
              given = sqlite3_value_type(in);
    /* A number reaches the collation of a time only if it has no affinity, which is not
     * reported. */
    if (!is_literal && (given == SQLITE_INTEGER || given == SQLITE_FLOAT) &&
        sql_has_collation(type) && !model_type_traits[type->kind]->number)
        return true;
    if (other != SQLITE_INTEGER)
        return given == other;
    struct model_sql_value sql;
    double number;
    vtabi_value_get(in, &sql);
    return model_sql_get_number(&sql, &number); /* a DATETIME has numeric affinity */
}

static int check_operand(const struct vtabi_table *table, const struct model_column *column,
                         enum vtabi_op op, sqlite3_value *in, bool is_literal, struct base_err *err)
{
    const struct model_type *type = column->type;
    const enum vtabi_comparison comparison = vtabi_get_comparison(op);
    enum model_operand operand = MODEL_OPERAND_NONE;
    BASE_AUTO_BUF(value, VTABI_BUF_MAX);
    bool differs = false;

    /* A parameter has no affinity either. */
    is_literal |= op == VTABI_OP_IS && sqlite3_value_frombind(in);

    int rc = vtabi_convert_operand(table, column, in, comparison, &operand, &value, err);
    const bool is_exact = operand == MODEL_OPERAND_EXACT;
    if (rc == BASE_OK && is_exact && !model_type_is_scalar(type))
        rc = compare_spelling(type, base_buf_view(&value), in, &differs, err);
    else if (is_exact || (comparison != VTABI_EQUALITY && operand != MODEL_OPERAND_NONE))
        differs = has_other_storage_class(table, column, in, is_literal) ||
                  (type->kind == MODEL_TYPE_TIMEUUID && !is_exact && comparison == VTABI_CUT_AFTER);

    if (rc != BASE_OK || !differs)
        return rc;
    if (op == VTABI_OP_IS)
        return base_err_set(
            err, BASE_E_INVALID,
            "%s.%.*s: IS, IS NOT or <> could compare this value without the column's type: "
            "use =, < or >, or give the value in the form that the column returns",
            table->name, BASE_SLICE_ARG(column->name));
    return base_err_set(err, BASE_E_INVALID,
                        "%s.%.*s: SQLite would compare this value without the column's type, "
                        "because more than %d conditions are joined by AND: put this one first, or "
                        "give the value in the form that the column returns",
                        table->name, BASE_SLICE_ARG(column->name), VTABI_PLAN_FILTERS_MAX);
}

static int check_list(const struct vtabi_table *table, const struct model_column *column,
                      sqlite3_value *list, struct base_err *err)
{
    sqlite3_value *value;
    int rc = sqlite3_vtab_in_first(list, &value);
    for (; rc == SQLITE_OK && value; rc = sqlite3_vtab_in_next(list, &value))
        BASE_TRY(check_operand(table, column, VTABI_OP_EQ, value, false, err));
    return rc == SQLITE_OK || rc == SQLITE_DONE ? BASE_OK : base_err_no_memory(err, NULL);
}

int vtabi_check_retested_terms(const struct vtabi_table *table, const struct vtabi_binding *binding,
                               const char *idx_str, size_t count, sqlite3_value **argv,
                               struct base_err *err)
{
    const char *terms = idx_str + strlen(idx_str) + 1 + sizeof(struct vtabi_plan);
    for (size_t i = 0; i < count; i++) {
        struct vtabi_retested_term term;
        memcpy(&term, terms + i * sizeof term, sizeof term);
        const struct model_column *column = binding->columns[term.column];
        if (column && term.op == VTABI_OP_IN)
            BASE_TRY(check_list(table, column, argv[term.argument], err));
        else if (column)
            BASE_TRY(
                check_operand(table, column, term.op, argv[term.argument], term.is_literal, err));
    }
    return BASE_OK;
}
