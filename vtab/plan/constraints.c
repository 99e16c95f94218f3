/* Decides which of SQLite's constraints the cursor may evaluate, and whether it does so exactly.
 * These are rules 2 and 3 at the top of plan.c. When in doubt, a term is left to SQLite. */
#include "model/row/rank.h"
#include "vtab/plan/plan_private.h"
#include "vtab/sqlite/collation.h"

enum vtabi_op vtabi_get_filter_op(unsigned char op, bool in)
{
    static const enum vtabi_op ops[UINT8_MAX + 1] = {
        [SQLITE_INDEX_CONSTRAINT_EQ] = VTABI_OP_EQ, [SQLITE_INDEX_CONSTRAINT_NE] = VTABI_OP_NE,
        [SQLITE_INDEX_CONSTRAINT_GT] = VTABI_OP_GT, [SQLITE_INDEX_CONSTRAINT_GE] = VTABI_OP_GE,
        [SQLITE_INDEX_CONSTRAINT_LT] = VTABI_OP_LT, [SQLITE_INDEX_CONSTRAINT_LE] = VTABI_OP_LE};
    return in && op == SQLITE_INDEX_CONSTRAINT_EQ ? VTABI_OP_IN : ops[op];
}

bool vtabi_sorts_as_stored(const struct planner *p, const struct model_type *type)
{
    if (model_type_is_textual(type))
        return vtabi_host_is_utf8(p->table->host);
    return model_type_traits[type->kind]->sql != MODEL_SQL_TEXT ? model_type_is_scalar(type)
                                                                : sql_has_collation(type);
}

/* For every column of (a, b) IN (SELECT ...), SQLite reports the collation of the first. Returns
 * true if that explains why constraint i has the collation of another type. */
static bool has_collation_of_row_value(const struct planner *p, int i, const char *collation)
{
    if (p->info->aConstraint[i].op != SQLITE_INDEX_CONSTRAINT_EQ ||
        sqlite3_vtab_in(p->info, i, -1) || literal_operand(p, i))
        return false;
    for (int k = 0; k < i; k++) {
        const struct model_column *first = constrained_column(p, k);
        if (first && p->info->aConstraint[k].op == SQLITE_INDEX_CONSTRAINT_EQ &&
            sqlite3_stricmp(vtabi_get_declaration(p->table, first)->collation, collation) == 0)
            return true;
    }
    return false;
}

/* Returns true if SQLite compares the operands of constraint i as the column's type does. */
static bool compares_by_type(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);

    if (p->info->aConstraint[i].iColumn == p->table->hex_key_column)
        return sqlite3_stricmp(sqlite3_vtab_collation(p->info, i), "BINARY") == 0;
    if (!column)
        return true;
    if (!is_equality(p->info->aConstraint[i].op) && !vtabi_sorts_as_stored(p, column->type))
        return false;

    /* On a column that is not TEXT, a range with a collation may be one that SQLite has derived
     * from LIKE, whose bounds xFilter would refuse. */
    const char *collation = sqlite3_vtab_collation(p->info, i);
    if (strcmp(sql_storage_class(vtabi_get_sql_type(p->binding, column)), "TEXT") != 0)
        return is_equality(p->info->aConstraint[i].op) || sqlite3_stricmp(collation, "BINARY") == 0;
    if (sqlite3_stricmp(collation, vtabi_get_declaration(p->table, column)->collation) == 0)
        return true;

    /* The column's type has its own collation, yet SQLite reports BINARY. That usually comes from
     * another table's column on the left of a join condition. Such an equality is still compared by
     * type (docs/queries.md), so that the join can look the key up. The other possible cause is an
     * explicit COLLATE BINARY, which xFilter finds in the statement's text and refuses. */
    if (sqlite3_stricmp(collation, "BINARY") == 0)
        return is_equality(p->info->aConstraint[i].op) && !literal_operand(p, i);
    return has_collation_of_row_value(p, i, collation);
}

bool vtabi_is_exact_term(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);
    if (p->info->aConstraint[i].op == SQLITE_INDEX_CONSTRAINT_NE)
        return false;
    if (!column || !model_type_is_textual(column->type))
        return true;
    sqlite3_value *literal = literal_operand(p, i);
    return literal && vtabi_is_valid_text(column->type, literal);
}

bool vtabi_can_use_term(const struct planner *p, int i)
{
    return p->info->aConstraint[i].usable && p->info->aConstraintUsage[i].argvIndex == 0 &&
           compares_by_type(p, i);
}

int vtabi_find_equality(const struct planner *p, int column)
{
    int found = -1;
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        if (c->iColumn != column || !is_equality(c->op) || !vtabi_can_use_term(p, i))
            continue;
        if (c->op == SQLITE_INDEX_CONSTRAINT_IS && p->binding->has_static)
            continue;
        if (!sqlite3_vtab_in(p->info, i, -1))
            return i;
        found = i;
    }
    return found;
}

int vtabi_find_bound(const struct planner *p, int column, int op_strict, int op_inclusive)
{
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        if (c->iColumn == column && (c->op == op_strict || c->op == op_inclusive) &&
            vtabi_can_use_term(p, i))
            return i;
    }
    return -1;
}

/* Returns true if using constraint i as a filter could duplicate rows, because it may be a column
 * of a row-value IN that SQLite has already tested.
 *
 * Given a = 1 AND (a, b) IN (SELECT ...), SQLite substitutes the constant for a and may test the IN
 * in an outer loop. It still offers the IN as a second equality on a. If we use that, version 3.40
 * calls xFilter once for each row of the subquery instead of once for each distinct value, which
 * duplicates rows. The term a = 1 always comes first, so any later equality on the same column is
 * suspect. A key lookup takes the first, and is not affected. */
static bool may_repeat_rows(const struct planner *p, int i)
{
    const struct sqlite3_index_constraint *all = p->info->aConstraint;
    if (all[i].op != SQLITE_INDEX_CONSTRAINT_EQ || sqlite3_vtab_in(p->info, i, -1) ||
        literal_operand(p, i))
        return false;
    for (int k = 0; k < i; k++)
        if (all[k].iColumn == all[i].iColumn && all[k].op == SQLITE_INDEX_CONSTRAINT_EQ &&
            all[k].usable && !sqlite3_vtab_in(p->info, k, -1) && compares_by_type(p, k))
            return true;
    return false;
}

const struct model_index *vtabi_find_term_index(const struct planner *p, int i, enum vtabi_op op)
{
    if (!op || op == VTABI_OP_NOT_NULL || p->binding->table->index_count == 0)
        return NULL;
    return vtabi_find_index(p->table, p->binding, constrained_column(p, i),
                            i == p->indexed_list ? VTABI_OP_EQ : op);
}

bool vtabi_is_ambiguous_term(const struct planner *p, int i)
{
    const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
    if (!c->usable ||
        (c->op != SQLITE_INDEX_CONSTRAINT_IS && c->op != SQLITE_INDEX_CONSTRAINT_ISNOT &&
         c->op != SQLITE_INDEX_CONSTRAINT_NE))
        return false;
    const struct model_column *column = constrained_column(p, i);
    if (column && vtabi_alternative_storage_class(p->table, column))
        return c->op != SQLITE_INDEX_CONSTRAINT_NE; /* which is a filter */
    return column && vtabi_is_temporal(vtabi_get_sql_type(p->binding, column)) &&
           (c->op == SQLITE_INDEX_CONSTRAINT_IS || !literal_operand(p, i));
}

/* Returns the operand of constraint i if it is a literal of its text column, else an empty one. */
static struct base_slice get_text_literal(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);
    return column && model_type_is_textual(column->type) && p->info->aConstraint[i].usable &&
                   vtabi_is_exact_term(p, i)
               ? vtabi_value_get_text(literal_operand(p, i))
               : (struct base_slice){0};
}

/* Returns true if constraints i and i + 1 enclose the texts with some prefix, as do the bounds that
 * SQLite derives from LIKE and GLOB. The pattern itself is not safe to use: the application may
 * have replaced like(), and SQLite 3.40 offers it even from the ON clause of an outer join. */
static bool is_prefix_range(const struct planner *p, int i)
{
    const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
    if (c->op != SQLITE_INDEX_CONSTRAINT_GE || i + 1 == p->info->nConstraint ||
        c[1].op != SQLITE_INDEX_CONSTRAINT_LT || c[1].iColumn != c->iColumn)
        return false;

    const struct base_slice lo = get_text_literal(p, i), hi = get_text_literal(p, i + 1);
    const char *collation = sqlite3_vtab_collation(p->info, i);
    const bool folds = sqlite3_stricmp(collation, "NOCASE") == 0;
    if (!lo.len || lo.len != hi.len || !vtabi_host_is_utf8(p->table->host) ||
        (!folds && sqlite3_stricmp(collation, "BINARY") != 0) ||
        sqlite3_stricmp(collation, sqlite3_vtab_collation(p->info, i + 1)) != 0)
        return false;

    for (size_t k = 0; k < lo.len; k++) {
        const int step =
            folds ? base_to_lower(hi.data[k]) - base_to_lower(lo.data[k]) : hi.data[k] - lo.data[k];
        if (lo.data[k] == 0 || step != (k + 1 == lo.len))
            return false;
    }
    return true;
}

enum vtabi_op vtabi_find_filter_op(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);
    unsigned char op = p->info->aConstraint[i].op;
    if (!p->info->aConstraint[i].usable)
        return VTABI_OP_NONE;

    if (op == SQLITE_INDEX_CONSTRAINT_ISNOTNULL && p->ordering_index && i < VTABI_PLAN_FILTERS_MAX)
        return model_rank_supports(column) ? VTABI_OP_NOT_NULL : VTABI_OP_NONE;

    /* With a literal other than NULL, IS is an ordinary equality. */
    if (op == SQLITE_INDEX_CONSTRAINT_IS &&
        (vtabi_is_ambiguous_term(p, i) || (p->plan.is_search && model_rank_supports(column)))) {
        if (!literal_operand(p, i) || sqlite3_value_type(literal_operand(p, i)) == SQLITE_NULL)
            return vtabi_can_use_term(p, i) ? VTABI_OP_IS : VTABI_OP_NONE;
        op = SQLITE_INDEX_CONSTRAINT_EQ;
    }

    if (!vtabi_get_filter_op(op, false) || !column || !model_type_is_scalar(column->type) ||
        column->type->kind == MODEL_TYPE_DURATION)
        return VTABI_OP_NONE;

    if (op == SQLITE_INDEX_CONSTRAINT_NE) {
        const int other = vtabi_alternative_storage_class(p->table, column);
        sqlite3_value *literal = literal_operand(p, i);
        if (column->type->kind == MODEL_TYPE_TIMEUUID)
            return VTABI_OP_NE; /* xFilter refuses a time */
        return other && (!literal || sqlite3_value_type(literal) == other) ? VTABI_OP_NE
                                                                           : VTABI_OP_NONE;
    }

    if (!vtabi_can_use_term(p, i) || may_repeat_rows(p, i))
        return VTABI_OP_NONE;

    /* Outside a scan, leave an IN list to SQLite unless a value can have several forms. SQLite
     * looks each value up in the list, whereas we would convert the whole list again in every
     * xFilter call. */
    const bool in = sqlite3_vtab_in(p->info, i, -1);
    if (in && p->plan.kind != VTABI_PLAN_SCAN && !p->plan.is_search &&
        !vtabi_has_several_forms(p->table, column))
        return VTABI_OP_NONE;

    /* If the cursor cannot evaluate the term exactly, SQLite tests it again anyway. A filter is
     * then worthwhile only if a secondary index can serve it, or if the cursor counts the rows. */
    const enum vtabi_op chosen = vtabi_get_filter_op(op, in);
    const bool counts_rows = p->ordering_index || p->plan.is_search;
    const bool is_useful =
        vtabi_is_exact_term(p, i) || vtabi_find_term_index(p, i, chosen) || counts_rows;
    return is_useful ? chosen : VTABI_OP_NONE;
}

enum vtabi_op vtabi_choose_filter_op(const struct planner *p, int i)
{
    if (i >= VTABI_PLAN_FILTERS_MAX)
        return VTABI_OP_NONE;
    const enum vtabi_op op = vtabi_find_filter_op(p, i);
    if (p->plan.kind != VTABI_PLAN_SCAN || p->plan.is_search || p->ordering_index)
        return op;
    return is_prefix_range(p, i) && !vtabi_find_term_index(p, i, op) &&
                   vtabi_find_term_index(p, i, VTABI_OP_PREFIX)
               ? VTABI_OP_PREFIX
               : op;
}
