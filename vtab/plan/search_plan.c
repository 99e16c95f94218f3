/* The planner's part of a vector search: MATCH, and the hidden columns k, search_effort and
 * distance. The keys and filters are planned as in any other query (plan.c). */
#include "vtab/plan/cost.h"

#define SEARCH_COST 1000.0
#define COST_FACTOR_PER_TERM 1.15 /* SQLite rounds costs to steps of up to an eighth */
#define UNSPLIT_COST 8.0          /* below that of two lookups of a row */
#define SEARCH_ROWS 10

static bool is_used(const sqlite3_index_info *info, int column)
{
    return column >= 0 && vtabi_is_column_used(info->colUsed, column);
}

static bool is_hidden(const struct vtabi_table *table, int column, enum vtabi_hidden_column kind)
{
    return vtabi_get_hidden_kind(table, column) == kind;
}

/* Returns the input of a search that the constraint supplies, or VTABI_SEARCH_INPUTS. */
static enum vtabi_search_input classify(const struct vtabi_table *table,
                                        const struct sqlite3_index_constraint *c)
{
    const int index = c->iColumn - table->first_user_column;
    if (c->op == SQLITE_INDEX_CONSTRAINT_MATCH && index >= 0 && index < table->column_count &&
        table->declared[index].is_vector)
        return VTABI_SEARCH_QUERY;
    if (c->op != SQLITE_INDEX_CONSTRAINT_EQ)
        return VTABI_SEARCH_INPUTS;
    return is_hidden(table, c->iColumn, VTABI_K)        ? VTABI_SEARCH_K
           : is_hidden(table, c->iColumn, VTABI_EFFORT) ? VTABI_SEARCH_EFFORT
                                                        : VTABI_SEARCH_INPUTS;
}

/* An UPDATE, and a host that lists all hidden columns, use them all without meaning any. */
static unsigned find_named_kinds(const struct vtabi_table *table, const sqlite3_index_info *info)
{
    unsigned kinds = 0;
    bool uses_all = true;
    for (int kind = 0; kind < VTABI_HIDDEN_KINDS; kind++)
        uses_all &= is_used(info, table->hidden[kind][0]);
    for (enum vtabi_hidden_column kind = VTABI_K; kind < VTABI_HIDDEN_KINDS; kind++) {
        bool is_named = !uses_all && (is_used(info, table->hidden[kind][0]) ||
                                      is_used(info, table->hidden[kind][1]));
        for (int i = 0; i < info->nConstraint; i++)
            is_named |= is_hidden(table, info->aConstraint[i].iColumn, kind);
        kinds |= (unsigned)is_named << kind;
    }
    return kinds;
}

/* Hides the range that SQLite derives from LIKE or GLOB, which precedes its pattern. The pattern
 * alone decides the rows, and the statement's text does not show whether there is a range. */
static void ignore_ranges_of_patterns(sqlite3_index_info *info)
{
    for (struct sqlite3_index_constraint *c = info->aConstraint;
         c + 2 < info->aConstraint + info->nConstraint; c++)
        if (c[0].op == SQLITE_INDEX_CONSTRAINT_GE && c[1].op == SQLITE_INDEX_CONSTRAINT_LT &&
            (c[2].op == SQLITE_INDEX_CONSTRAINT_LIKE || c[2].op == SQLITE_INDEX_CONSTRAINT_GLOB) &&
            c[0].iColumn == c[2].iColumn && c[1].iColumn == c[2].iColumn)
            c[0].usable = c[1].usable = 0;
}

int vtabi_search_plan_begin(const struct vtabi_table *table, sqlite3_index_info *info,
                            struct vtabi_plan *plan)
{
    bool is_offered[VTABI_SEARCH_INPUTS + 1] = {0}, is_usable[VTABI_SEARCH_INPUTS + 1] = {0};
    if (table->hidden[VTABI_K][0] < 0)
        return SQLITE_OK;
    for (int i = 0; i < table->column_count; i++) {
        const int column = table->first_user_column + i;
        if (table->declared[i].blob_column && is_used(info, table->declared[i].blob_column))
            plan->columns_used |= (uint64_t)1 << (column < 63 ? column : 63);
    }
    plan->search.named_kinds = find_named_kinds(table, info);
    for (int i = 0; i < info->nConstraint; i++) {
        const enum vtabi_search_input input = classify(table, &info->aConstraint[i]);
        is_offered[input] = true;
        is_usable[input] |= info->aConstraint[i].usable;
    }
    plan->is_search = is_offered[VTABI_SEARCH_QUERY];
    for (int input = 0; plan->is_search && input < VTABI_SEARCH_INPUTS; input++)
        if (is_offered[input] && !is_usable[input])
            return SQLITE_CONSTRAINT;

    if (plan->is_search && is_offered[VTABI_SEARCH_K])
        ignore_ranges_of_patterns(info);
    return SQLITE_OK;
}

static bool is_bound(unsigned char op)
{
    return op == SQLITE_INDEX_CONSTRAINT_LT || op == SQLITE_INDEX_CONSTRAINT_LE ||
           op == SQLITE_INDEX_CONSTRAINT_GT || op == SQLITE_INDEX_CONSTRAINT_GE;
}

/* Returns true if the cursor can test the constraint, although only SQLite decides it. */
static bool is_countable(const struct vtabi_table *table, const struct sqlite3_index_constraint *c)
{
    const int index = c->iColumn - table->first_user_column;
    return index >= 0 && index < table->column_count &&
           (c->op == SQLITE_INDEX_CONSTRAINT_NE || c->op == SQLITE_INDEX_CONSTRAINT_ISNOT ||
            c->op == SQLITE_INDEX_CONSTRAINT_ISNULL || c->op == SQLITE_INDEX_CONSTRAINT_ISNOTNULL ||
            c->op == SQLITE_INDEX_CONSTRAINT_LIKE || c->op == SQLITE_INDEX_CONSTRAINT_GLOB);
}

/* Makes constraint i a struct vtabi_search_term if it can be one, and returns whether it has. */
static bool add_term(const struct vtabi_table *table, sqlite3_index_info *info, int i,
                     struct vtabi_plan_search *search, int *argc)
{
    const struct sqlite3_index_constraint *c = &info->aConstraint[i];
    struct sqlite3_index_constraint_usage *usage = &info->aConstraintUsage[i];
    const bool bounds_distance = is_bound(c->op) && is_hidden(table, c->iColumn, VTABI_DISTANCE);
    if (search->term_count == BASE_COUNT(search->terms) ||
        !(bounds_distance || (search->inputs[VTABI_SEARCH_K] && is_countable(table, c))))
        return false;

    if (!usage->argvIndex)
        usage->argvIndex = ++*argc;
    search->terms[search->term_count++] =
        (struct vtabi_search_term){(int16_t)c->iColumn, (int16_t)(usage->argvIndex - 1), c->op};

    if (bounds_distance && i < VTABI_PLAN_FILTERS_MAX &&
        usage->argvIndex <= VTABI_PLAN_FILTERS_MAX) {
        usage->omit = 1;
        search->omitted_bound_count++;
    }
    return true;
}

static struct vtabi_search_condition outline(const struct vtabi_table *table,
                                             sqlite3_index_info *info, int i)
{
    const struct sqlite3_index_constraint *c = &info->aConstraint[i];
    const enum vtabi_hidden_column kind = vtabi_get_hidden_kind(table, c->iColumn);
    return (struct vtabi_search_condition){
        (int16_t)(kind == VTABI_HIDDEN_KINDS ? c->iColumn : table->hidden[kind][0]),
        is_bound(c->op)                       ? VTABI_CONDITION_BOUND
        : c->op != SQLITE_INDEX_CONSTRAINT_EQ ? VTABI_CONDITION_OTHER
        : sqlite3_vtab_in(info, i, -1)        ? VTABI_CONDITION_LIST
                                              : VTABI_CONDITION_EQUAL};
}

/* Returns true if the column equals a value, so that a further condition holds for all rows or
 * none. */
static bool is_fixed(const struct vtabi_plan_search *search, int column)
{
    for (int i = 0; i < search->condition_count; i++)
        if (search->conditions[i].column == column &&
            search->conditions[i].kind == VTABI_CONDITION_EQUAL)
            return true;
    return false;
}

void vtabi_search_plan_pass_operands(const struct vtabi_table *table, sqlite3_index_info *info,
                                     int tested_count, struct vtabi_plan *plan, int *argc)
{
    struct vtabi_plan_search *search = &plan->search;
    struct sqlite3_index_constraint_usage *usage = info->aConstraintUsage;
    const int last_tested_argument = *argc;
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        const enum vtabi_search_input input = classify(table, c);
        if (!c->usable || input == VTABI_SEARCH_INPUTS || search->inputs[input])
            continue;
        search->inputs[input] = usage[i].argvIndex = ++*argc;
        usage[i].omit = 1;
        if (input == VTABI_SEARCH_QUERY)
            plan->orders[0] = (struct vtabi_plan_order){(int16_t)c->iColumn, false};
    }

    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (!c->usable || c->op == SQLITE_INDEX_CONSTRAINT_LIMIT ||
            c->op == SQLITE_INDEX_CONSTRAINT_OFFSET || vtabi_is_option_column(table, c->iColumn))
            continue;

        const int argument = usage[i].argvIndex;
        const bool is_tested = add_term(table, info, i, search, argc) ||
                               (argument && argument <= tested_count) ||
                               argument > last_tested_argument;
        if (is_tested && search->condition_count < BASE_COUNT(search->conditions))
            search->conditions[search->condition_count++] = outline(table, info, i);
        else if (!is_fixed(search, c->iColumn))
            search->has_untested_condition = true;
    }

    plan->order_count = 1;
    search->order_count = info->nOrderBy;
    search->is_ordered = info->nOrderBy && !sqlite3_vtab_distinct(info) &&
                         !info->aOrderBy[0].desc &&
                         is_hidden(table, info->aOrderBy[0].iColumn, VTABI_DISTANCE);
}

/* A join that looked rows up by a key would search among the rows of each lookup, and so defeat k.
 * With k, every term therefore raises the cost, which makes SQLite choose the plan that depends on
 * the fewest other tables and leaves (a, b) IN (...) to SQLite. Nor may SQLite split an OR into
 * lookups that lack the MATCH. */
void vtabi_search_plan_adjust_cost(const struct vtabi_plan *plan, sqlite3_index_info *info)
{
    if (!plan->is_search) {
        if (plan->search.named_kinds)
            info->estimatedCost = VTABI_COST_WITHOUT_MATCH;
        return;
    }

    /* The arms of an OR cannot tell that there is a search. */
    const bool has_k = plan->search.inputs[VTABI_SEARCH_K];
    if (!has_k && (!plan->search.named_kinds || info->colUsed == UINT64_MAX)) {
        info->estimatedRows = 1;
        info->estimatedCost = UNSPLIT_COST;
        return;
    }

    /* Without k, a lookup changes no result, so the inner loop of a join should prefer one. */
    info->estimatedRows = SEARCH_ROWS;
    if (!has_k) {
        info->estimatedCost = plan->kind == VTABI_PLAN_PARTITION ? SEARCH_COST / 2 : SEARCH_COST;
        return;
    }

    info->estimatedCost = SEARCH_COST;
    for (int i = 0; i < info->nConstraint; i++)
        if (info->aConstraint[i].usable)
            info->estimatedCost *= COST_FACTOR_PER_TERM;
}
