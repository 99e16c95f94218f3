/* The planner's handling of ORDER BY, GROUP BY, DISTINCT and min(), by rules 5 and 6 at the top of
 * plan.c. SQLite does not sort the rows of a plan that consumes its order, so an order is consumed
 * only if the store compares every column of it as SQLite does. */
#include "model/row/index_terms.h"
#include "model/row/rank.h"
#include "vtab/plan/plan_private.h"
#include "vtab/sqlite/statement.h"

#define COSTLY_GUESS_ROWS 500 /* a wrong guess of a LIMIT is corrected from this many rows on */

/* Returns true if the column has the same value in all rows of this plan, because the plan uses a
 * single equality on it. */
static bool is_constant_column(const struct planner *p, int column)
{
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        const int argument = p->info->aConstraintUsage[i].argvIndex;
        const bool is_key =
            (size_t)argument <= p->binding->table->partition_key_count + p->plan.prefix_count;
        if (c->iColumn == column && is_equality(c->op) && argument > 0 &&
            !sqlite3_vtab_in(p->info, i, -1) && (is_key || vtabi_is_exact_term(p, i)))
            return true;
    }
    return false;
}

void vtabi_consume_order_by(struct planner *p)
{
    const struct vtabi_binding *binding = p->binding;
    bool has_direction = false, reversed = false;
    size_t next = 0; /* clustering columns consumed */

    if (p->info->nOrderBy == 0 || p->plan.kind != VTABI_PLAN_PARTITION || p->reads_many_partitions)
        return;

    for (int i = 0; i < p->info->nOrderBy; i++) {
        const struct sqlite3_index_orderby *by = &p->info->aOrderBy[i];
        if (is_constant_column(p, by->iColumn))
            continue;

        while (next < binding->table->clustering_count &&
               binding->clustering[next] != by->iColumn &&
               is_constant_column(p, binding->clustering[next]))
            next++;

        /* The store separates -0.0 from 0.0, whereas SQL lets the later terms order their rows. */
        for (size_t passed = 0; passed < next; passed++)
            if (vtabi_has_signed_zeros(binding->columns[binding->clustering[passed]]->type))
                return;
        if (next == binding->table->clustering_count)
            break; /* the preceding terms make rows unique, so the rest have no effect */

        int column = binding->clustering[next];
        const struct model_column *stored = binding->columns[column];
        if (column != by->iColumn || !vtabi_sorts_as_stored(p, stored->type))
            return;
        bool opposes_stored_order = stored->descending != (by->desc != 0);
        if (has_direction && opposes_stored_order != reversed)
            return;
        has_direction = true;
        reversed = opposes_stored_order;
        next++;
    }

    p->info->orderByConsumed = 1;
    p->plan.ordered = true;
    p->plan.reversed = reversed;
    append_text(p, reversed ? " order reversed" : " order");
}

static bool has_collation_of_type(const struct planner *p, const struct model_column *column)
{
    return sql_has_collation(vtabi_get_sql_type(p->binding, column)) ||
           sqlite3_stricmp(vtabi_get_declaration(p->table, column)->collation, "BINARY") == 0;
}

/* Returns a declared column's stored one if its ranks sort as SQLite does, or else NULL. */
static const struct model_column *get_ranked_column(const struct planner *p, int declared)
{
    const struct model_column *column = get_user_column(p, declared);
    if (!model_rank_supports(column) || !vtabi_sorts_as_stored(p, column->type) ||
        vtabi_get_declaration(p->table, column)->format == SQL_FORMAT_NUMBER)
        return NULL;
    return has_collation_of_type(p, column) ? column : NULL;
}

/* Returns true if the statement reads this column, and otherwise only those of its terms. */
static bool selects_only(const struct planner *p, int selected)
{
    const sqlite3_index_info *info = p->info;
    for (int column = 0; column < p->table->first_user_column + p->table->column_count; column++) {
        const struct model_column *stored = get_user_column(p, column);
        /* Newer versions of SQLite report the declared primary key as used in every query. */
        bool is_other = stored && !vtabi_can_be_sql_key(p->binding->table, stored) &&
                        column != selected && vtabi_is_column_used(info->colUsed, column);
        for (int i = 0; is_other && i < info->nConstraint; i++)
            is_other = constrained_column(p, i) != stored;
        if (is_other)
            return false;
    }
    return vtabi_is_column_used(info->colUsed, selected);
}

uint32_t vtabi_compute_shape(const struct planner *p)
{
    const sqlite3_index_info *info = p->info;
    if (!p->binding || !info->nOrderBy || sqlite3_vtab_distinct(p->info) ||
        !model_index_find_ordered(p->binding->table, get_user_column(p, info->aOrderBy->iColumn)))
        return 0;

    uint64_t hash = (uint64_t)info->colUsed * 8191 +
                    (uint64_t)(2 * info->aOrderBy->iColumn + info->aOrderBy->desc);
    for (int i = 0; i < info->nConstraint; i++)
        hash =
            hash * 8191 + (uint64_t)(256 * info->aConstraint[i].iColumn + info->aConstraint[i].op);
    return (uint32_t)(hash % UINT32_MAX) + 1;
}

/* Returns the entry of the shape, or else a free one, or else NULL. */
static struct vtabi_limit_note *find_limit_note(struct vtabi_table *table, uint32_t shape)
{
    for (size_t i = 0; i < BASE_COUNT(table->limit_notes); i++)
        if (table->limit_notes[i].shape == shape || !table->limit_notes[i].shape)
            return &table->limit_notes[i];
    return NULL;
}

/* If statements with and without a LIMIT share a shape, the former decide, since they gain more. */
void vtabi_plan_review_limit(const struct vtabi_plan *plan, struct vtabi_table *table,
                             uint64_t rows)
{
    struct vtabi_limit_note *note = find_limit_note(table, plan->shape);
    if (!note || note->has_limit ||
        (!plan->guesses_limit &&
         (rows < COSTLY_GUESS_ROWS || plan->has_limit || plan->order_count || plan->ordered)))
        return;

    rows = vtabi_plan_get_history(table->host, plan)->ordered_rows += rows;
    const uint64_t limit = vtabi_guess_limit(table->host->db, table->name).rows;
    const bool has_limit = limit > 0 && limit <= MODEL_RANK_COUNT_MAX;
    if (!has_limit && (note->shape || rows < COSTLY_GUESS_ROWS))
        return;

    *note = (struct vtabi_limit_note){plan->shape, has_limit};
    table->host->has_stale_plans |= has_limit != plan->guesses_limit;
}

/* Returns true if the query suits a scan in the order of p->ordering_index. The cursor must
 * evaluate all usable terms, so that one read yields the rows that SQLite keeps. Sets
 * *has_other_terms if one is on another column, and on success p->plan.guesses_limit. */
static bool choose_index_order(struct planner *p, bool *has_other_terms)
{
    const struct sqlite3_index_orderby *first = p->info->aOrderBy;
    bool has_limit = false, has_lookup = false, is_joined = false;
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        const int *level = p->table->hidden[VTABI_CONSISTENCY];

        is_joined |= !c->usable;
        has_limit |= c->op == SQLITE_INDEX_CONSTRAINT_LIMIT;
        if (c->op == SQLITE_INDEX_CONSTRAINT_LIMIT || c->op == SQLITE_INDEX_CONSTRAINT_OFFSET ||
            p->info->aConstraintUsage[i].argvIndex || c->iColumn == level[0] ||
            c->iColumn == level[1] || !c->usable)
            continue;

        const enum vtabi_op op = vtabi_choose_filter_op(p, i);
        const bool is_on_order = c->iColumn == first->iColumn;
        if (!op || op == VTABI_OP_NE || op == VTABI_OP_IS ||
            (is_on_order && is_equality_or_list(op)))
            return false;

        *has_other_terms |= !is_on_order;
        has_lookup |= !is_on_order && vtabi_find_term_index(p, i, op);
    }

    /* Beside a LIMIT, a term is unusable only if SQLite has rejected an earlier plan. */
    const bool is_transactional = p->binding->table->options.transactional;
    if (has_limit)
        return !is_joined && !(has_lookup && is_transactional);

    /* SQLite presents max(column) as an ORDER BY without a LIMIT. */
    if (!is_joined && !has_lookup && p->info->nOrderBy == 1 && first->desc &&
        selects_only(p, first->iColumn))
        return true;

    /* SQLite hides the LIMIT of any join, and a LEFT or CROSS JOIN altogether. A scan without
     * permission can run only if it has one. */
    const struct vtabi_limit_note *note = find_limit_note(p->table, p->plan.shape);
    const bool is_likely = note && note->shape ? note->has_limit : is_joined || first->desc;
    const bool is_required = p->plan.needs_filtering && !p->table->host->allows_filtering;
    p->plan.guesses_limit = !is_transactional && (is_likely || is_required);
    return p->plan.guesses_limit;
}

/* Copies the terms of ORDER BY to the plan. Returns false if one has no ranks. */
static bool copy_orders(struct planner *p)
{
    for (int i = 0; i < p->info->nOrderBy; i++) {
        const struct sqlite3_index_orderby *by = &p->info->aOrderBy[i];
        if (!get_ranked_column(p, by->iColumn))
            return false;
        p->plan.orders[i] = (struct vtabi_plan_order){(int16_t)by->iColumn, by->desc};
    }
    return true;
}

void vtabi_consume_index_order(struct planner *p)
{
    bool has_other_terms = false;
    sqlite3_index_info *info = p->info;
    if (!p->binding || info->nOrderBy == 0 || info->nOrderBy > VTABI_PLAN_ORDERS_MAX ||
        sqlite3_vtab_distinct(info) || !vtabi_site_can(p->table->site, VTABI_RANK_ROWS) ||
        !copy_orders(p))
        return;
    p->ordering_index = model_index_find_ordered(p->binding->table,
                                                 get_ranked_column(p, info->aOrderBy[0].iColumn));
    if (p->ordering_index && !choose_index_order(p, &has_other_terms))
        p->ordering_index = NULL;
    info->orderByConsumed = p->ordering_index != NULL;
    p->plan.order_count = p->ordering_index ? (uint8_t)info->nOrderBy : 0;
    p->plan.needs_filtering &= !p->ordering_index || has_other_terms || p->plan.guesses_limit;
}

static bool has_equality_filter(const struct vtabi_plan *plan, int column)
{
    for (size_t i = 0; i < plan->filter_count; i++)
        if (plan->filters[i].column == column && is_equality_or_list(plan->filters[i].op))
            return true;
    return false;
}

void vtabi_plan_add_minimum(struct vtabi_plan *plan, struct vtabi_table *table,
                            const struct vtabi_binding *binding)
{
    const struct planner p = {.table = table, .binding = binding};
    int found = -1;

    if (plan->kind != VTABI_PLAN_SCAN || plan->order_count || plan->exact_count < 0 ||
        !binding->table->index_count || !vtabi_site_can(table->site, VTABI_RANK_ROWS))
        return;

    for (int column = 0; column < table->first_user_column + table->column_count; column++) {
        if (!vtabi_is_column_used(plan->columns_used, column) ||
            has_equality_filter(plan, column) ||
            !model_index_find_ordered(binding->table, get_user_column(&p, column)))
            continue;
        if (found >= 0 || !get_ranked_column(&p, column))
            return;
        found = column;
    }

    plan->orders[0] = (struct vtabi_plan_order){(int16_t)found, false};
    plan->order_count = plan->may_be_minimum = found >= 0;
}

void vtabi_add_clustering_minimum(struct planner *p)
{
    struct vtabi_plan *plan = &p->plan;
    if (plan->kind != VTABI_PLAN_PARTITION || plan->is_search ||
        plan->prefix_count == p->binding->table->clustering_count)
        return;

    const int column = p->binding->clustering[plan->prefix_count];
    plan->orders[0].column = (int16_t)column;
    plan->may_be_minimum =
        plan->exact_count >= 0 && get_ranked_column(p, column) && selects_only(p, column);
}

/* Returns true if different keys always have different SQL values in this column. That excludes
 * types with several encodings of one value, such as 0.0 and -0.0, or the decimals 1.0 and 1.00. */
static bool has_distinct_values(const struct planner *p, const struct model_column *column)
{
    return sql_can_identify_row(column->type) && vtabi_sorts_as_stored(p, column->type) &&
           has_collation_of_type(p, column);
}

/* Returns true if the cursor evaluates an equality with a single value on the column exactly. */
static bool has_exact_equality(const struct planner *p, int column)
{
    for (int i = 0; i < p->info->nConstraint; i++)
        if (p->info->aConstraint[i].iColumn == column && is_equality(p->info->aConstraint[i].op) &&
            p->info->aConstraintUsage[i].argvIndex && !sqlite3_vtab_in(p->info, i, -1) &&
            vtabi_is_exact_term(p, i))
            return true;
    return false;
}

void vtabi_consume_grouping(struct planner *p)
{
    const struct vtabi_binding *binding = p->binding;
    if (!binding || p->info->nOrderBy == 0 || p->info->orderByConsumed || p->by_index ||
        p->plan.kind == VTABI_PLAN_KEY)
        return;

    const size_t partition_count = binding->table->partition_key_count;
    size_t prefix = 0; /* key columns that are grouped or constant */
    int terms = 0;     /* terms on those columns */
    for (; prefix < partition_count + binding->table->clustering_count; prefix++) {
        const int column = prefix < partition_count ? binding->partition[prefix]
                                                    : binding->clustering[prefix - partition_count];
        int count = 0;
        for (int i = 0; i < p->info->nOrderBy; i++)
            count += p->info->aOrderBy[i].iColumn == column;
        if ((count == 0 && !has_exact_equality(p, column)) ||
            !has_distinct_values(p, &binding->table->columns[prefix]))
            break;
        terms += count;
    }

    if (prefix < partition_count || terms < p->info->nOrderBy ||
        !vtabi_needs_only_grouping(&p->table->host->grouping, p->info))
        return;

    p->info->orderByConsumed = 1;
    p->plan.grouped = true;
    append_text(p, " grouped");
}
