/* The planner's part of a vector search: MATCH, and the hidden columns k, search_effort and
 * distance. The keys and filters are planned as in any other query (plan.c). */
#include "vtab/read/read.h"

#define SEARCH_COST 1000.0
#define COST_FACTOR_PER_TERM 1.15 /* SQLite rounds costs to steps of up to an eighth */
#define UNSPLIT_COST 8.0          /* below that of two lookups of a row */
#define SEARCH_ROWS 10
#define UNSEARCHED_COST 1e60 /* above that of a guarded scan */

static bool is_used(const sqlite3_index_info *info, int column)
{
    return column >= 0 && info->colUsed >> (column < 63 ? column : 63) & 1;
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

int vtabi_search_plan_begin(const struct vtabi_table *table, const sqlite3_index_info *info,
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
    return SQLITE_OK;
}

/* Returns true if the constraint can be a struct vtabi_search_term. */
static bool is_search_term(const struct vtabi_table *table,
                           const struct sqlite3_index_constraint *c)
{
    const int index = c->iColumn - table->first_user_column;
    switch (c->op) {
    case SQLITE_INDEX_CONSTRAINT_LT:
    case SQLITE_INDEX_CONSTRAINT_LE:
    case SQLITE_INDEX_CONSTRAINT_GT:
    case SQLITE_INDEX_CONSTRAINT_GE:
        return is_hidden(table, c->iColumn, VTABI_DISTANCE);
    case SQLITE_INDEX_CONSTRAINT_NE:
    case SQLITE_INDEX_CONSTRAINT_ISNOT:
    case SQLITE_INDEX_CONSTRAINT_ISNULL:
    case SQLITE_INDEX_CONSTRAINT_ISNOTNULL:
    case SQLITE_INDEX_CONSTRAINT_LIKE:
    case SQLITE_INDEX_CONSTRAINT_GLOB:
        return index >= 0 && index < table->column_count;
    default:
        return false;
    }
}

void vtabi_search_plan_pass_operands(const struct vtabi_table *table, sqlite3_index_info *info,
                                     struct vtabi_plan *plan, int *argc)
{
    struct vtabi_plan_search *search = &plan->search;
    struct sqlite3_index_constraint_usage *usage = info->aConstraintUsage;
    const int last_filter_argument = search->tested_count;
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        const enum vtabi_search_input input = classify(table, c);
        if (!c->usable || input == VTABI_SEARCH_INPUTS || search->inputs[input])
            continue;
        search->inputs[input] = usage[i].argvIndex = ++*argc;
        usage[i].omit = 1;
        search->tested_count++;
        if (input == VTABI_SEARCH_QUERY)
            plan->orders[0] = (struct vtabi_plan_order){(int16_t)c->iColumn, false};
    }
    for (int i = 0; i < info->nConstraint && search->term_count < BASE_COUNT(search->terms); i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (!c->usable || !is_search_term(table, c))
            continue;
        if (!usage[i].argvIndex)
            usage[i].argvIndex = ++*argc;
        search->tested_count += usage[i].argvIndex > last_filter_argument;
        search->terms[search->term_count++] = (struct vtabi_search_term){
            (int16_t)c->iColumn, (int16_t)(usage[i].argvIndex - 1), c->op};
    }
}

/* A join that looked rows up by a key would search among the rows of each lookup, and so defeat k.
 * Every term therefore raises the cost, which makes SQLite choose the plan that depends on the
 * fewest other tables and leaves (a, b) IN (...) to SQLite. Nor may SQLite split an OR into lookups
 * that lack the MATCH. */
void vtabi_search_plan_adjust_cost(const struct vtabi_plan *plan, sqlite3_index_info *info)
{
    if (!plan->is_search) {
        if (plan->search.named_kinds)
            info->estimatedCost = UNSEARCHED_COST;
        return;
    }
    if (!plan->search.inputs[VTABI_SEARCH_K] &&
        (!plan->search.named_kinds || info->colUsed == UINT64_MAX)) {
        info->estimatedRows = 1;
        info->estimatedCost =
            UNSPLIT_COST; /* the arms of an OR cannot tell that there is a search */
        return;
    }
    info->estimatedRows = SEARCH_ROWS;
    info->estimatedCost = SEARCH_COST;
    for (int i = 0; i < info->nConstraint; i++)
        if (info->aConstraint[i].usable)
            info->estimatedCost *= COST_FACTOR_PER_TERM;
}
