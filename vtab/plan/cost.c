/* The cost model (cost.h).
 *
 * 1. The terms that a plan uses, and whether it may run, depend on no estimate.
 * 2. A plan that xFilter may refuse has a fixed cost, above that of any practical join of other
 *    plans. SQLite extends the cheapest partial orders by one table at a time, and a
 *    further outer table makes no term unusable. It thus finds a permitted order if there is one.
 * 3. SQLite discards a plan with a join term unless it has a lower cost or fewer rows than the plan
 *    without it. That is ensured, even in a tiny table, for the terms that matter.
 * 4. Only the key or the best index decides a cost, and other terms lower only the rows. SQLite
 *    keeps three plans for an OR, so more variants with different costs would displace the one that
 *    needs no outer table. Where that would end in a refusal, all index lookups of a table have the
 *    same cost, and so have all slices. */
#include "vtab/plan/cost.h"

#include <math.h>

#include "node/session/estimates.h"
#include "vtab/plan/terms.h"

#define SORTED_ROW_COST 20 /* about what SQLite charges */
#define ORDERED_SHARE 0.45 /* see price_scan() */

enum {
    /* These are assumed where no data are known. An empty table will probably be filled. */
    TABLE_ROWS = 1000000,
    PARTITION_ROWS = 32,
    LIST_LENGTH = 4, /* SQLite does not report the length of an IN list */

    TABLE_ROWS_MIN = 16,
    FLAT_INDEX_ROWS = 16,
    REMEMBERED_ROWS = 50000,
    REPLAN_FACTOR = 4,
    REFRESH_INTERVAL_MS = 5000,
};

/* A unit is about 50 ns of all processes together, so that SQLite's own costs are comparable. */
static const struct prices {
    double lookup, range;            /* starting a read of a partition, or of all tokens */
    double scanned_row, indexed_row; /* reading one row in key order, or through an index */
    double handicap;                 /* of a scan after ANALYZE */
} prices_by_distance[] = {
    [NODE_IN_PROCESS] = {28, 120, 4, 64, 64},
    [NODE_IN_OTHER_PROCESS] = {100, 500, 8, 70, 128},
    [NODE_IN_CLUSTER] = {600, 4000, 20, 200, 512},
};

/* The state of one estimate. */
struct estimate {
    const struct vtabi_access_path *access;
    const struct vtabi_plan *plan;
    sqlite3_index_info *info;
    struct node_estimate size; /* of the table; never 0 */
    double lookups;            /* the number of reads */
    double rows;               /* that they visit together */
    double selectivity;        /* the share of those rows that the other terms keep */
    double scale;              /* the factor for the rows that are reported to SQLite */
    bool has_variable;         /* an operand is a parameter or comes from another table */
    int unusable_count;
    int missed_keys;     /* unusable terms that would narrow the slice of a partition */
    int missed_forms;    /* unusable terms that only the cursor compares by type */
    bool has_flat_costs; /* see rule 4 */
    bool belongs_inside, belongs_outside; /* see note_mixed_types() */
    bool has_indexed_equality;
    double index_shares[VTABI_PLAN_FILTERS_MAX]; /* of each constraint's index, up to that term */
    double best_share;                           /* the least of these */
};

/* Sizes. */

static struct node_estimate get_table_size(const struct vtabi_table *table)
{
    const struct model_table *schema = table->binding->table;
    struct node_estimate size = node_estimate_size(table->site->session, schema, NULL);
    const double own_rows = table->wrote ? (double)table->write_usage.rows : 0;

    if (size.total < 1)
        size = (struct node_estimate){own_rows > 0 ? 0 : TABLE_ROWS, PARTITION_ROWS};
    size.total = fmin(fmax(size.total + own_rows, TABLE_ROWS_MIN), NODE_ESTIMATE_MAX);
    size.per_key = schema->clustering_count ? fmin(fmax(size.per_key, 2), size.total) : 1;
    return size;
}

/* Returns the stored column of constraint i, or NULL. */
static const struct model_column *get_column(const struct estimate *e, int i)
{
    const struct vtabi_table *table = e->access->table;
    const struct sqlite3_index_constraint *c = &e->info->aConstraint[i];
    if (c->op == SQLITE_INDEX_CONSTRAINT_LIMIT || c->op == SQLITE_INDEX_CONSTRAINT_OFFSET ||
        c->iColumn < 0 || c->iColumn >= table->first_user_column + table->column_count)
        return NULL;
    return e->access->binding->columns[c->iColumn];
}

static bool is_equality(const struct estimate *e, int i)
{
    const unsigned char op = e->info->aConstraint[i].op;
    return op == SQLITE_INDEX_CONSTRAINT_EQ || op == SQLITE_INDEX_CONSTRAINT_IS;
}

/* Returns the share of the table's rows that have one value of an index. */
static double estimate_value_share(const struct estimate *e, const struct model_column *column,
                                   const struct model_index *index)
{
    const struct node_estimate size =
        node_estimate_size(e->access->table->site->session, e->access->binding->table, index);

    /* An unknown index may have few distinct values, so known partitions are preferred to it. */
    double rows = size.per_key > 0 ? size.per_key : sqrt(e->size.total);

    if (column->kind == MODEL_COLUMN_STATIC || column->kind == MODEL_COLUMN_PARTITION_KEY)
        rows *= e->size.per_key;
    return rows / e->size.total;
}

/* Applies the usable constraint i to the estimate. Terms are assumed to be independent. */
static void apply_term(struct estimate *e, int i, const struct model_column *column)
{
    const struct vtabi_plan *plan = e->plan;
    const struct model_table *schema = e->access->binding->table;
    const struct model_index *index = i < VTABI_PLAN_FILTERS_MAX ? e->access->indexes[i] : NULL;
    const unsigned char op = e->info->aConstraint[i].op;
    const double values = sqlite3_vtab_in(e->info, i, -1) ? LIST_LENGTH : 1;

    /* The operands of the key are the first arguments. */
    const size_t argument = (size_t)e->info->aConstraintUsage[i].argvIndex;
    const bool is_key = plan->kind == VTABI_PLAN_PARTITION && argument &&
                        argument <= schema->partition_key_count + plan->prefix_count +
                                        (plan->lower != VTABI_BOUND_NONE) +
                                        (plan->upper != VTABI_BOUND_NONE);
    if (is_key && argument <= schema->partition_key_count) {
        e->lookups = fmin(e->lookups * values, e->size.total);
        return;
    }

    double share = index ? 1.0 / 8 : 1.0 / 3;
    if (op == SQLITE_INDEX_CONSTRAINT_NE || op == SQLITE_INDEX_CONSTRAINT_ISNOT ||
        op == SQLITE_INDEX_CONSTRAINT_ISNOTNULL)
        share = 0.8;
    else if (is_equality(e, i) && is_key)
        share = pow(e->size.per_key, -1 / (double)schema->clustering_count);
    else if (is_equality(e, i) && index)
        share = estimate_value_share(e, column, index);
    else if (is_equality(e, i) || op == SQLITE_INDEX_CONSTRAINT_LIKE ||
             op == SQLITE_INDEX_CONSTRAINT_GLOB)
        share = 1.0 / 16;

    share = fmin(1, share * values);
    if (is_key)
        e->rows *= share;
    else
        e->selectivity *= share;
    if (!index || !e->access->by_index)
        return;

    /* Two bounds form one range. */
    e->index_shares[i] = share;
    for (int j = 0; j < i; j++)
        if (e->access->indexes[j] == index && !is_equality(e, i) && !is_equality(e, j))
            e->index_shares[i] = share * e->index_shares[j];
    e->best_share = fmin(e->best_share, e->index_shares[i]);
    e->has_indexed_equality |= is_equality(e, i);
}

/* Returns true if a term on the column would narrow the plan's slice of a partition. */
static bool is_next_key(const struct estimate *e, const struct model_column *column)
{
    return e->plan->kind == VTABI_PLAN_PARTITION && column->kind == MODEL_COLUMN_CLUSTERING &&
           column->position == e->plan->prefix_count;
}

/* A join of a type such as UUID with text or blobs compares by type only if it looks up the typed
 * column. The table of the right operand can recognize such a join, because the unusable term i
 * then has the collation of the left one.
 *
 * A full scan always yields to that lookup. So does a slice of timestamps, whose spellings often
 * differ. Other plans compete by size, which is recorded for vtabi_depends_on_join_order(). */
static void note_mixed_types(struct estimate *e, int i, const struct model_column *column)
{
    const struct vtabi_table *table = e->access->table;
    const struct model_type *type = vtabi_get_sql_type(e->access->binding, column);
    const char *collation = sqlite3_vtab_collation(e->info, i);
    const bool is_mixed = sql_has_collation(type) && sqlite3_stricmp(collation, "BINARY") == 0;

    bool yields = false;
    if (is_equality(e, i) && e->plan->kind == VTABI_PLAN_SCAN && !e->access->by_index)
        yields = column->kind == MODEL_COLUMN_PARTITION_KEY ||
                 vtabi_find_index(table, e->access->binding, column, VTABI_OP_EQ);
    else if (is_equality(e, i))
        yields = is_mixed && type->kind == MODEL_TYPE_TIMESTAMP && is_next_key(e, column);

    e->belongs_inside |= yields && is_mixed;
    e->belongs_outside |= is_equality(e, i) && !sql_has_collation(type) &&
                          sqlite3_strglob("ringlet_*", collation) == 0;

    /* SQLite also withholds an IN that is no join. */
    struct vtabi_plan_history *first = vtabi_plan_find_first_history(table->host, e->plan);
    if (first && !yields && !sqlite3_vtab_in(e->info, i, -1))
        first->reversible_joins |= (uint64_t)1 << column->id % 64;
}

static void apply_terms(struct estimate *e)
{
    for (int i = 0; i < e->info->nConstraint; i++) {
        const struct model_column *column = get_column(e, i);
        sqlite3_value *literal;
        if (!e->info->aConstraint[i].usable) {
            e->unusable_count += column || is_equality(e, i);
            if (column)
                note_mixed_types(e, i, column);
            if (!column || e->plan->unique)
                continue;
            e->missed_forms += vtabi_has_several_forms(e->access->table, column);
            e->missed_keys += is_next_key(e, column);
        } else if (column && !e->plan->unique) {
            e->has_variable |= sqlite3_vtab_rhs_value(e->info, i, &literal) != SQLITE_OK;
            apply_term(e, i, column);
        }
    }

    e->rows *= e->best_share;
    e->selectivity /= e->best_share;
}

/* Costs. */

static bool is_analyzed(const struct vtabi_table *table)
{
    return sqlite3_table_column_metadata(table->host->db, "main", "sqlite_stat1", NULL, NULL, NULL,
                                         NULL, NULL, NULL) == SQLITE_OK;
}

/* Returns the factor for the cost of a scan. SQLite takes an ordinary table without statistics for
 * a million rows, so at true costs it would scan a large table rather than look up twenty keys.
 * After ANALYZE a smaller factor remains, which limits the harm if a table has been left out. */
static double get_handicap(const struct estimate *e, const struct prices *prices)
{
    const struct vtabi_table *table = e->access->table;
    if (e->belongs_outside)
        return prices->handicap;

    /* Only the cursor compares some operands by type, so a size must not leave them to SQLite. The
     * key counts in any case, because the arm of an OR does not see the join terms. */
    for (size_t i = 0; i < table->binding->table->partition_key_count; i++)
        if (vtabi_has_several_forms(table, &table->binding->table->columns[i]))
            return VTABI_FACTOR_FULL_SCAN;
    return is_analyzed(table) && !e->missed_forms ? prices->handicap : VTABI_FACTOR_FULL_SCAN;
}

/* Returns true if a transaction may refuse to read the table other than by key. */
static bool needs_keys(const struct vtabi_binding *binding)
{
    const struct model_table *table = binding->table;
    if (table->view)
        table = model_schema_table_by_id(binding->schema, table->view->table_id);
    return table && table->options.transactional;
}

/* Returns the cost of reaching all rows through the best join term and sorting them, or 0 if no
 * such term permits a lookup. */
static double price_as_inner_table(const struct estimate *e, const struct prices *prices)
{
    double best = INFINITY;
    for (int i = 0; i < e->info->nConstraint; i++) {
        const struct model_column *column = get_column(e, i);
        if (!column || e->info->aConstraint[i].usable || !is_equality(e, i))
            continue;

        const struct model_index *index =
            vtabi_find_index(e->access->table, e->access->binding, column, VTABI_OP_EQ);
        if (column->kind == MODEL_COLUMN_PARTITION_KEY)
            best = fmin(best,
                        e->size.total * (prices->lookup / e->size.per_key + prices->scanned_row));
        else if (index)
            best = fmin(best, prices->range / estimate_value_share(e, column, index) +
                                  e->rows * prices->indexed_row);
    }
    return isinf(best) ? 0 : best + e->rows * e->selectivity * SORTED_ROW_COST;
}

/* Returns the cost of a SCAN plan, and adjusts e->rows and e->scale. */
static double price_scan(struct estimate *e, const struct prices *prices)
{
    const bool by_index = e->access->by_index;

    /* An ordered read probably ends at a LIMIT, unless it is the inner loop of a join. */
    const bool stops_early = e->plan->order_count && e->info->orderByConsumed &&
                             (!e->has_variable || e->plan->has_limit || e->unusable_count);

    /* A term on another table may reject nearly all rows, and SQLite assumes that it keeps a
     * quarter. The order must therefore beat only the joins that would read most of this table
     * anyway. */
    const double least = stops_early ? ORDERED_SHARE * price_as_inner_table(e, prices) : 0;
    if (stops_early)
        e->rows = sqrt(e->rows);

    const double cost = prices->range + e->rows * (by_index || stops_early ? prices->indexed_row
                                                                           : prices->scanned_row);

    /* A range may cover most of its table, so it competes with ordinary tables at their size. */
    if (by_index && !e->has_indexed_equality && !stops_early && !is_analyzed(e->access->table))
        e->scale = fmax(1, TABLE_ROWS / e->size.total);
    if (by_index && e->has_flat_costs)
        return prices->range + FLAT_INDEX_ROWS * prices->indexed_row;
    if (by_index)
        return fmax(cost, least) * e->scale;

    /* Scaling the rows scales the cost of all inner loops, so orders that begin with different
     * scans still compete by their true costs. */
    const double handicap = get_handicap(e, prices);
    if (least > 0 && handicap < VTABI_FACTOR_FULL_SCAN)
        return least;
    if (e->unusable_count || e->selectivity < 1)
        e->scale = handicap;
    return fmax(cost, least) * handicap * (e->belongs_inside ? VTABI_FACTOR_FULL_SCAN : 1);
}

void vtabi_estimate_cost(const struct vtabi_access_path *access, struct vtabi_plan *plan,
                         sqlite3_index_info *info)
{
    struct vtabi_table *table = access->table;
    struct estimate e = {
        access,           plan,       info,           .size = {TABLE_ROWS, 1}, .lookups = 1,
        .selectivity = 1, .scale = 1, .best_share = 1};
    const bool is_refused = plan->kind == VTABI_PLAN_REFUSED ||
                            (plan->needs_filtering && !table->host->allows_filtering);

    info->estimatedRows = TABLE_ROWS / (1 + plan->filter_count);
    info->estimatedCost =
        is_refused ? VTABI_COST_REFUSABLE : TABLE_ROWS * prices_by_distance[0].scanned_row;
    if (plan->guesses_limit)
        info->estimatedCost /= 2; /* of the filtering scans of a join, a LIMIT permits only this */
    table->has_filtering_plan |= plan->needs_filtering;
    if (is_refused || !access->binding)
        return;

    const enum node_distance distance = node_get_distance(table->site->node);
    e.has_flat_costs = access->binding->table->index_count && !vtabi_may_scan(table, plan);
    if (plan->kind == VTABI_PLAN_KEY)
        e.lookups = plan->in ? LIST_LENGTH : 1;
    else if (!plan->unique || distance != NODE_IN_PROCESS || e.has_flat_costs)
        e.size = get_table_size(table);
    e.rows = plan->kind == VTABI_PLAN_SCAN ? e.size.total : e.size.per_key;
    if (plan->unique)
        e.rows = 1;
    apply_terms(&e);
    e.rows = fmax(e.rows, 1) * e.lookups;

    const struct prices *prices = &prices_by_distance[distance];

    /* A cursor remembers its lookups, so most of those in a small table need no request. */
    const double lookup = fmax(prices->lookup * fmin(1, e.size.total / REMEMBERED_ROWS),
                               prices_by_distance[NODE_IN_PROCESS].lookup);
    const double priced_rows = e.has_flat_costs ? e.lookups * sqrt(e.size.per_key) : e.rows;
    if (plan->kind == VTABI_PLAN_SCAN)
        info->estimatedCost =
            price_scan(&e, prices) * (needs_keys(access->binding) ? VTABI_FACTOR_UNVALIDATED : 1);
    else
        info->estimatedCost = e.lookups * lookup + priced_rows * prices->scanned_row;
    if (plan->kind == VTABI_PLAN_PARTITION && e.belongs_inside)
        info->estimatedCost *= VTABI_FACTOR_MIXED_SLICE;

    /* Terms rarely exclude all rows, but each must still lower the estimate. */
    const double kept = e.rows * e.selectivity;
    info->estimatedRows =
        (sqlite3_int64)fmax(1, (kept < 1 ? pow(kept, 0.25) : kept) * e.scale + 0.75) *
            (e.missed_forms < 8 ? 1 + e.missed_forms : 8) +
        e.missed_keys;

    /* Only these plans can have been preferred to others because of a size. */
    if (e.unusable_count && !plan->unique && plan->kind != VTABI_PLAN_KEY) {
        plan->planned_rows = (uint32_t)e.size.total;
        table->is_in_join = true;
    }
}

/* Keeping plans current. */

void vtabi_review_sizes_after_commit(struct vtabi_table *table, uint64_t rows)
{
    /* The interval doubles, so that steady writes cause hardly any requests. */
    table->written_rows += rows;
    if (table->written_rows <= 2 * table->sized_rows || !table->binding)
        return;
    table->sized_rows = table->written_rows;

    const struct node_estimate known =
        node_estimate_size(table->site->session, table->binding->table, NULL);
    if ((double)table->written_rows < (known.total > 0 ? fmax(known.total / 2, TABLE_ROWS_MIN) : 2))
        return;

    node_refresh_estimates(table->site->session, 0);
    if (table->is_in_join) {
        table->is_in_join = false;
        table->host->has_stale_plans = true;
        vtabi_host_expire_plans(table->host);
    }
}

void vtabi_review_sizes_after_read(struct vtabi_table *table, uint32_t planned_rows)
{
    struct vtabi_host *host = table->host;
    if (planned_rows && table->binding) {
        node_refresh_estimates(table->site->session, REFRESH_INTERVAL_MS);
        const double change = get_table_size(table).total / planned_rows;
        host->has_stale_plans |= change > REPLAN_FACTOR || change < 1.0 / REPLAN_FACTOR;
    }
    if (!host->has_stale_plans || host->cursors)
        return;

    /* Expiry would abort a statement that goes on. A query closes its last cursor only as it
     * ends. */
    for (sqlite3_stmt *s = NULL; (s = sqlite3_next_stmt(host->db, s));)
        if (sqlite3_stmt_busy(s) && !sqlite3_stmt_readonly(s))
            return;
    vtabi_host_expire_plans(host);
}
