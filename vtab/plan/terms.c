/* The operands of terms, and the indexes that serve them (terms.h). */
#include "vtab/plan/terms.h"

#include <math.h>

#include "model/sql/time.h"
#include "model/text/analyzer.h"

const struct model_index *vtabi_find_index(const struct vtabi_table *table,
                                           const struct vtabi_binding *binding,
                                           const struct model_column *column, enum vtabi_op op)
{
    const struct model_filter filter = {.column = column->id, .op = vtabi_convert_op(op)};
    for (size_t i = 0; op == VTABI_OP_PREFIX && i < binding->table->index_count; i++) {
        const struct model_index *index = &binding->table->indexes[i];
        if (index->column == column->id &&
            (index->analysis & (MODEL_ANALYSIS_LOWER_CASE | MODEL_ANALYSIS_CASE_FOLD)) &&
            vtabi_site_can(table->site, VTABI_FILTER_ROWS))
            return index;
    }
    return op == VTABI_OP_IS ? NULL : node_find_index(table->site->node, binding->table, &filter);
}

bool vtabi_may_scan(const struct vtabi_table *table, const struct vtabi_plan *plan)
{
    return plan->has_allow_filtering || table->allows_filtering || table->host->allows_filtering;
}

bool vtabi_is_valid_text(const struct model_type *type, sqlite3_value *in)
{
    return sqlite3_value_type(in) == SQLITE_TEXT &&
           model_value_validate(type, vtabi_value_get_text(in), NULL) == BASE_OK;
}

/* SQLite compares numerically if the number has numeric affinity, which it does not report. Even a
 * parameter has that affinity where SQLite substitutes it for a column, as in `t.a = l.b AND l.b =
 * ?`. */
int vtabi_check_text_operand(const struct vtabi_table *table, const struct model_column *column,
                             sqlite3_value *in, bool is_literal, struct base_err *err)
{
    if (is_literal || !vtabi_is_number_for_text(column, in))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "%s.%.*s: cannot look up a TEXT column by a number, which may equal many "
                        "texts (5 = '05'): bind text, or write CAST(... AS TEXT)",
                        table->name, BASE_SLICE_ARG(column->name));
}

bool vtabi_is_unusable_bound(const struct model_column *column, sqlite3_value *in, bool is_literal)
{
    return (!is_literal && vtabi_is_number_for_text(column, in)) ||
           (model_type_is_textual(column->type) && sqlite3_value_type(in) == SQLITE_TEXT &&
            !vtabi_is_valid_text(column->type, in));
}

static enum sql_format get_format(const struct vtabi_table *table,
                                  const struct model_column *column)
{
    const enum model_type_kind kind = vtabi_get_sql_type(table->binding, column)->kind;
    return kind == MODEL_TYPE_TIMESTAMP || kind == MODEL_TYPE_DECIMAL
               ? vtabi_get_declaration(table, column)->format
               : SQL_FORMAT_STANDARD;
}

/* Returns the storage class of a second SQL form that the type accepts for its values, such as TEXT
 * 'true' for a boolean or a BLOB for a UUID. Returns 0 if there is none. */
int vtabi_alternative_storage_class(const struct vtabi_table *table,
                                    const struct model_column *column)
{
    const struct model_type *type = column->type;
    if (get_format(table, column) == SQL_FORMAT_DATETIME)
        return SQLITE_INTEGER; /* without TEXT affinity, milliseconds never reach the collation */
    if (type->kind == MODEL_TYPE_UUID || type->kind == MODEL_TYPE_TIMEUUID)
        return SQLITE_BLOB;
    return type->kind == MODEL_TYPE_BOOLEAN || type->kind == MODEL_TYPE_BLOB ? SQLITE_TEXT : 0;
}

bool vtabi_has_several_forms(const struct vtabi_table *table, const struct model_column *column)
{
    return sql_has_collation(vtabi_get_sql_type(table->binding, column)) ||
           vtabi_alternative_storage_class(table, column);
}

/* Converts the operand as SQLite does before it compares it with a column of this type. */
static void apply_affinity(const struct model_type *type, sqlite3_value *in,
                           struct model_sql_value *out)
{
    const enum model_sql_kind affinity = model_type_traits[type->kind]->sql;
    if (affinity == MODEL_SQL_INTEGER || affinity == MODEL_SQL_REAL)
        (void)sqlite3_value_numeric_type(in);
    vtabi_value_get(in, out);
    if (model_type_is_textual(type) &&
        (out->kind == MODEL_SQL_INTEGER || out->kind == MODEL_SQL_REAL))
        *out = (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = vtabi_value_get_text(in)};
}

/* Returns true if the operand of a VARINT or a DECIMAL is text that SQLite may have made from a
 * REAL of 10^15 or more. SQLite converts the values of an IN list to text, so 1e15 + 1 can arrive
 * as '1.0e+15', which is another number. A parameter that arrives as such is unchanged. */
static bool is_rounded_real(const struct model_type *type, sqlite3_value *in)
{
    return (type->kind == MODEL_TYPE_DECIMAL || type->kind == MODEL_TYPE_VARINT) &&
           sqlite3_value_type(in) == SQLITE_TEXT && !sqlite3_value_frombind(in) &&
           sqlite3_strglob("*.*e+*", (const char *)sqlite3_value_text(in)) == 0 &&
           fabs(sqlite3_value_double(in)) >= 1e15;
}

int vtabi_convert_operand(const struct vtabi_table *table, const struct model_column *column,
                          sqlite3_value *in, enum vtabi_comparison comparison,
                          enum model_operand *operand, struct base_buf *out, struct base_err *err)
{
    struct model_sql_value sql;
    const struct model_type *type = vtabi_get_sql_type(table->binding, column);

    /* An integer for an integer column needs no affinity, and is always a valid operand. */
    if (sqlite3_value_type(in) == SQLITE_INTEGER &&
        (type->kind == MODEL_TYPE_BIGINT || type->kind == MODEL_TYPE_INT)) {
        sql = (struct model_sql_value){MODEL_SQL_INTEGER, .integer = sqlite3_value_int64(in)};
        return model_operand_from_sql(type, &sql, operand, out, err);
    }

    const enum sql_format format = get_format(table, column);
    if (format == SQL_FORMAT_NUMBER)
        vtabi_value_get_numeric(in, &sql);
    else
        apply_affinity(type, in, &sql);

    if (comparison == VTABI_EQUALITY && is_rounded_real(type, in))
        return base_err_set(err, BASE_E_INVALID,
                            "%s.%.*s: SQLite may have rounded a REAL to %s: give the number as "
                            "text, spelled as the column returns it",
                            table->name, BASE_SLICE_ARG(column->name), sqlite3_value_text(in));

    const int rc = vtabi_locate_operand(type, format == SQL_FORMAT_DATETIME,
                                        vtabi_get_value_check(table->binding, format), &sql,
                                        comparison, operand, out, err);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "%s.%.*s", table->name, BASE_SLICE_ARG(column->name));
}

int vtabi_convert_equality_operand(const struct vtabi_table *table,
                                   const struct model_column *column, sqlite3_value *in,
                                   struct base_buf *out, bool *none, struct base_err *err)
{
    enum model_operand operand = MODEL_OPERAND_NONE;
    size_t from = out->len;
    int rc = vtabi_convert_operand(table, column, in, VTABI_EQUALITY, &operand, out, err);
    *none = operand != MODEL_OPERAND_EXACT;
    if (*none)
        out->len = from;
    return rc;
}

bool vtabi_depends_on_join_order(const struct vtabi_table *table, const struct vtabi_plan *plan,
                                 const struct model_column *column, sqlite3_value *in,
                                 size_t argument)
{
    const struct vtabi_plan_history *first = vtabi_plan_find_first_history(table->host, plan);
    const bool is_binary = vtabi_plan_is_binary(plan, argument);
    const bool is_reversible = first && first->reversible_joins >> column->id % 64 & 1;

    /* A parameter has the collation BINARY if it stands for a joined column, as it does in
     * `a = b AND a = ?`. The planner then sees no join. */
    const bool is_plain_text = is_binary && sqlite3_value_type(in) == SQLITE_TEXT;
    if (sqlite3_value_frombind(in) ? !is_plain_text : !is_reversible)
        return false;

    const int other_class = vtabi_alternative_storage_class(table, column);
    if (sqlite3_value_type(in) != other_class && !is_plain_text)
        return false;

    /* Convert the operand as the cursor would, and then back to what the column would return. */
    uint8_t space[2][256];
    struct base_buf value = base_buf_fixed(space[0], sizeof space[0]),
                    scratch = base_buf_fixed(space[1], sizeof space[1]);
    struct model_sql_value shown;
    bool none;
    if (vtabi_convert_equality_operand(table, column, in, &value, &none, NULL) != BASE_OK || none ||
        model_sql_from_column(vtabi_get_sql_type(table->binding, column), base_buf_view(&value),
                              &shown, &scratch, NULL) != BASE_OK)
        return false;

    /* The conversion has applied the column's affinity, which SQLite applies too. */
    const int kind = sqlite3_value_type(in);
    return kind == other_class || (kind == SQLITE_TEXT && shown.kind == MODEL_SQL_TEXT &&
                                   !base_slice_equal(shown.bytes, vtabi_value_get_text(in)));
}

enum vtabi_comparison vtabi_get_comparison(enum vtabi_op op)
{
    return op == VTABI_OP_LT || op == VTABI_OP_GE   ? VTABI_CUT_BEFORE
           : op == VTABI_OP_LE || op == VTABI_OP_GT ? VTABI_CUT_AFTER
                                                    : VTABI_EQUALITY;
}
