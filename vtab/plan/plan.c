/* The planner (xBestIndex). A plan may change how fast a query runs, never what it returns.
 * This file chooses the access path and assigns the arguments of xFilter. constraints.c decides
 * which terms the cursor may evaluate (rules 2 and 3), and order.c which orders it may promise
 * (rules 5 and 6).
 *
 * A binding maps a virtual table's columns to one snapshot of the CQL schema. ringlet_key is the
 * hidden column that holds a row's encoded partition key and clustering key. A plan is a filtering
 * scan if the query has neither a usable key, an indexed term nor allow_filtering.
 *
 * 1. Planning rejects no query. SQLite also calls xBestIndex with subsets of the terms, such as
 *    each arm of an OR, so a call that lacks the key does not mean that the final plan will. Such a
 *    call gets a filtering scan at a prohibitive cost (cost.h). If SQLite chooses it nevertheless,
 *    xFilter decides whether it may run. ringlet_allow_filtering() changes only the cost of a plan,
 *    so that setting also applies to statements that are already prepared.
 * 2. A term is used only if SQLite would compare as the column's type does. A <> term is normally
 *    left to SQLite, which does not report its collation and, in version 3.40, offers it even from
 *    the ON clause of an outer join. The cursor evaluates it only for operands that SQLite would
 *    not understand, such as 'true' for a boolean (vtab/read/filter.c).
 * 3. A used term is omitted from SQLite's own tests only if the cursor evaluates it exactly. On a
 *    text column that depends on the affinity of the other operand, which is not reported, so only
 *    terms with a text literal, and the equalities of a key lookup, are omitted there. SQLite also
 *    retests terms past the 16th (retested.c). An equality selects one text at most, because
 *    xFilter refuses a number that could equal several.
 * 4. LIMIT and OFFSET are hints for the size of the first read. SQLite always applies them itself:
 *    it offers them even when it still has to filter rows, as for (c, d) > (?, ?), and version 3.40
 *    offers them to each arm of a compound.
 * 5. ORDER BY is consumed within one partition, or if it begins with an indexed column and few rows
 *    may be wanted. SQLite must sort the columns as the store does. IN lists are taken whole, and
 *    their slices are sorted.
 * 6. GROUP BY and DISTINCT are consumed for the partition key and a prefix of the clustering key,
 *    if values of these columns are equal in SQL only when they are the same key. */
#include "vtab/plan/plan.h"
#include "features/admin/admin.h"
#include "model/row/index_terms.h"
#include "vtab/plan/cost.h"
#include "vtab/plan/plan_private.h"

#define TOKEN_COLUMNS_MAX 8
#define WHOLE_LISTS_END 32 /* SQLite passes an IN list whole only as an argument before this one */

void vtabi_plan_load(const char *idx_str, struct vtabi_plan *plan)
{
    memcpy(plan, idx_str + strlen(idx_str) + 1, sizeof *plan);
}

enum { HISTORY_COUNT = 251 };

struct vtabi_plan_history *vtabi_plan_get_history(struct vtabi_host *host,
                                                  const struct vtabi_plan *plan)
{
    struct vtabi_plan_history *history = &host->histories[plan->id % HISTORY_COUNT];
    if (history->plan_id != plan->id)
        *history = (struct vtabi_plan_history){.plan_id = plan->id};
    return history;
}

struct vtabi_plan_history *vtabi_plan_find_first_history(struct vtabi_host *host,
                                                         const struct vtabi_plan *plan)
{
    struct vtabi_plan_history *history = &host->histories[plan->first_id % HISTORY_COUNT];
    return history->plan_id == plan->first_id ? history : NULL;
}

/* Appends a column's name and `op` to the description. */
static void append_column(struct planner *p, int column, const char *op)
{
    const struct base_slice name = vtabi_column_name(p->table, column);
    for (size_t i = 0; i < name.len; i++)
        base_buf_add_u8(&p->text, name.data[i] ? name.data[i] : '?'); /* NUL would end it */
    append_text(p, op);
}

/* The operators as a plan's description shows them. */
static const char *const op_symbols[] = {
    [VTABI_OP_EQ] = "=",       [VTABI_OP_NE] = "!",    [VTABI_OP_LT] = "<", [VTABI_OP_LE] = "<=",
    [VTABI_OP_GT] = ">",       [VTABI_OP_GE] = ">=",   [VTABI_OP_IN] = "~", [VTABI_OP_IS] = " is",
    [VTABI_OP_NOT_NULL] = "?", [VTABI_OP_PREFIX] = "^"};

/* Passes the operand of constraint i to xFilter as the next argument. */
static void pass_operand(struct planner *p, int i)
{
    if (p->argc < 64 && literal_operand(p, i))
        p->plan.literal_arguments |= (uint64_t)1 << p->argc;
    p->info->aConstraintUsage[i].argvIndex = ++p->argc;
}

/* Makes the cursor evaluate constraint i. Returns true if its operand is a whole IN list. */
static bool use_constraint(struct planner *p, int i)
{
    const bool in = i < VTABI_PLAN_FILTERS_MAX && sqlite3_vtab_in(p->info, i, 1);
    const struct model_column *column = constrained_column(p, i);
    if (p->argc < 64 && column && sql_has_collation(vtabi_get_sql_type(p->binding, column)) &&
        is_equality(p->info->aConstraint[i].op) &&
        sqlite3_stricmp(sqlite3_vtab_collation(p->info, i), "BINARY") == 0)
        p->plan.binary_arguments |= (uint64_t)1 << p->argc;
    if (column && strcmp(sql_storage_class(vtabi_get_sql_type(p->binding, column)), "TEXT") == 0) {
        const char *collation = sqlite3_vtab_collation(p->info, i);
        p->plan.assumes_row_value |=
            sqlite3_stricmp(collation, "BINARY") != 0 &&
            sqlite3_stricmp(collation, vtabi_get_declaration(p->table, column)->collation) != 0;
    }
    pass_operand(p, i);
    p->info->aConstraintUsage[i].omit = vtabi_is_exact_term(p, i);
    p->plan.in |= in;
    return in;
}

/* Key lookups. */

/* Like use_constraint(), for an equality on a column of the key that is looked up.
 *
 * The lookup finds only a text that has the operand's bytes, which is equal under any affinity and
 * collation. A number is refused, and a BLOB, NULL or invalid text finds nothing. That does not
 * hold for a numeric literal, which is converted, nor in UTF-16, whose conversion may replace
 * characters. */
static bool use_key_equality(struct planner *p, int i)
{
    const bool in = use_constraint(p, i);
    if (!p->info->aConstraintUsage[i].omit && !literal_operand(p, i))
        p->info->aConstraintUsage[i].omit = vtabi_host_is_utf8(p->table->host);
    return in;
}

/* Chooses a KEY plan for = or IN on ringlet_key or ringlet_key_hex. Returns false otherwise. */
static bool try_row_key_plan(struct planner *p)
{
    int i = vtabi_find_equality(p, p->table->row_key_column);
    if (i < 0 && p->table->hex_key_column >= 0)
        i = vtabi_find_equality(p, p->table->hex_key_column);
    if (i < 0 || p->plan.is_search)
        return false;
    p->plan.hex_key = p->info->aConstraint[i].iColumn == p->table->hex_key_column;
    p->plan.kind = VTABI_PLAN_KEY;
    bool in = use_constraint(p, i);
    append_text(p, in ? "rows ringlet_key=in" : "row ringlet_key=");
    if (!in)
        p->info->idxFlags |= SQLITE_INDEX_SCAN_UNIQUE;
    return true;
}

/* Makes constraint i, unless i is negative, a bound of the slice. Returns the kind of the bound. */
static enum vtabi_bound use_bound(struct planner *p, int i)
{
    if (i < 0)
        return VTABI_BOUND_NONE;

    const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
    const enum vtabi_op op = vtabi_get_filter_op(c->op, false);
    (void)use_constraint(p, i);
    append_text(p, " ");
    append_column(p, c->iColumn, op_symbols[op]);
    return op == VTABI_OP_LT || op == VTABI_OP_GT ? VTABI_BOUND_STRICT : VTABI_BOUND_INCLUSIVE;
}

/* Adds the lower and upper bounds on a clustering column to the plan, if the query has any. */
static void use_range_bounds(struct planner *p, int column)
{
    int lower = vtabi_find_bound(p, column, SQLITE_INDEX_CONSTRAINT_GT, SQLITE_INDEX_CONSTRAINT_GE);
    int upper = vtabi_find_bound(p, column, SQLITE_INDEX_CONSTRAINT_LT, SQLITE_INDEX_CONSTRAINT_LE);
    if (lower >= 0 || upper >= 0)
        append_text(p, " slice");
    p->plan.lower = use_bound(p, lower);
    p->plan.upper = use_bound(p, upper);
}

/* Chooses a PARTITION plan if every partition key column has = or IN, and returns false otherwise.
 * The plan also uses the equalities on a prefix of the clustering columns, and the bounds on the
 * next one. */
static bool try_partition_plan(struct planner *p)
{
    const struct model_table *schema = p->binding->table;
    for (size_t i = 0; i < schema->partition_key_count; i++)
        if (vtabi_find_equality(p, p->binding->partition[i]) < 0)
            return false;

    p->plan.kind = VTABI_PLAN_PARTITION;
    append_text(p, "partition ");
    for (size_t i = 0; i < schema->partition_key_count; i++) {
        int column = p->binding->partition[i];
        bool in = use_key_equality(p, vtabi_find_equality(p, column));
        p->reads_many_partitions |= in || vtabi_has_twin_keys(&schema->columns[i]);
        append_text(p, i ? "," : "");
        append_column(p, column, in ? "=in" : "=");
    }

    bool is_single_row = !p->reads_many_partitions;
    while (p->plan.prefix_count < schema->clustering_count) {
        int column = p->binding->clustering[p->plan.prefix_count];
        int i = vtabi_find_equality(p, column);
        if (i < 0) {
            use_range_bounds(p, column);
            break;
        }
        bool in = use_key_equality(p, i);
        const struct model_type *type =
            schema->columns[schema->partition_key_count + p->plan.prefix_count].type;
        is_single_row &= !in && !vtabi_has_signed_zeros(type);
        append_text(p, p->plan.prefix_count ? "," : " rows ");
        append_column(p, column, in ? "=in" : "=");
        p->plan.prefix_count++;
    }

    if (is_single_row && p->plan.prefix_count == schema->clustering_count) {
        p->plan.unique = true;
        p->info->idxFlags |= SQLITE_INDEX_SCAN_UNIQUE;
    }
    return true;
}

/* Full scans and filters. */

/* Returns true if the statement enables filtering through this hidden column, either in a
 * comparison or as a bare column name. The bare name appears only in colUsed. An UPDATE sets all
 * bits of colUsed, so that value does not count. */
static bool column_allows_filtering(struct planner *p, int column)
{
    bool allowed = false;
    for (int i = 0; column >= 0 && i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        if (c->iColumn != column || !c->usable)
            continue;
        if (is_equality(c->op) && !p->plan.has_allow_filtering) {
            pass_operand(p, i);
            p->info->aConstraintUsage[i].omit = 1;
            p->plan.has_allow_filtering = true;
        }
        allowed |= is_equality(c->op) || c->op == SQLITE_INDEX_CONSTRAINT_NE ||
                   c->op == SQLITE_INDEX_CONSTRAINT_GT || c->op == SQLITE_INDEX_CONSTRAINT_GE;
    }
    sqlite3_uint64 used = p->info->colUsed;
    return allowed ||
           (column >= 0 && column < 63 && used != ~(sqlite3_uint64)0 && (used >> column & 1));
}

/* Returns true if the statement enables allow_filtering under either name of that column. */
static bool allows_filtering(struct planner *p)
{
    const int *columns = p->table->hidden[VTABI_ALLOW_FILTERING];
    bool by_long = column_allows_filtering(p, columns[0]);
    return column_allows_filtering(p, columns[1]) || by_long;
}

/* Returns true if a secondary index serves one of the terms. The query then needs neither the
 * partition key nor allow_filtering. */
static bool has_indexed_term(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint && p->binding->table->index_count; i++)
        if (vtabi_find_term_index(p, i, vtabi_choose_filter_op(p, i)))
            return true;
    return false;
}

/* Looks for an IN whose column has an index that serves only equalities, as those of a server
 * behind cassandra:// do. Returns true and sets p->indexed_list if there is one. */
static bool choose_indexed_list(struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint && p->binding->table->index_count; i++) {
        p->indexed_list = i;
        if (sqlite3_vtab_in(p->info, i, -1) &&
            vtabi_find_term_index(p, i, vtabi_choose_filter_op(p, i)))
            return true;
    }
    p->indexed_list = -1;
    return false;
}

/* Returns true if there is an equality on a column whose index a server behind cassandra:// cannot
 * be trusted with. It permits a scan, so that such an equality never needs allow_filtering. */
static bool has_equality_on_unusable_index(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint && p->binding->table->index_count; i++) {
        const struct model_column *column = constrained_column(p, i);
        if (column && p->info->aConstraint[i].op == SQLITE_INDEX_CONSTRAINT_EQ &&
            vtabi_can_use_term(p, i) && !sqlite3_vtab_in(p->info, i, -1) &&
            model_type_is_scalar(column->type) && !vtabi_find_term_index(p, i, VTABI_OP_EQ) &&
            model_index_find(p->binding->table,
                             &(struct model_filter){.column = column->id, .op = MODEL_FILTER_EQ}))
            return true;
    }
    return false;
}

/* Appends the names of the distinct indexes to the description, as in " using by_score". */
static void append_index_names(struct planner *p, const struct model_index *const *indexes,
                               size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;
        while (indexes[first] != indexes[i])
            first++;
        if (first < i)
            continue;
        append_text(p, i ? "," : " using ");
        base_buf_add_slice(&p->text, indexes[i]->name);
    }
}

/* Turns every constraint that the cursor can evaluate into a filter. The description shows the
 * column, the operator and the declared index, as in " filter celsius>[3]". */
static void use_filters(struct planner *p)
{
    const struct model_index *indexes[VTABI_PLAN_FILTERS_MAX];
    size_t index_count = 0;

    for (int i = 0; i < p->info->nConstraint; i++) {
        const enum vtabi_op op = vtabi_choose_filter_op(p, i);
        if (!op)
            continue;

        if (op == VTABI_OP_NOT_NULL || op == VTABI_OP_PREFIX)
            pass_operand(p, i);
        else
            (void)use_constraint(p, i);

        const int column = p->info->aConstraint[i].iColumn;
        append_text(p, p->plan.filter_count ? " " : " filter ");
        append_column(p, column, op_symbols[op]);
        base_buf_addf(&p->text, "[%d]", column);
        BASE_ASSERT(p->plan.filter_count < VTABI_PLAN_FILTERS_MAX); /* README.md, invariant 1 */
        p->plan.filters[p->plan.filter_count++] = (struct vtabi_plan_filter){(int16_t)column, op};

        p->indexes[i] = vtabi_find_term_index(p, i, op);
        if (p->indexes[i])
            indexes[index_count++] = p->indexes[i];
    }

    /* Over cassandra://, a read of a partition often cannot send its filters. */
    if (index_count && (p->by_index || vtabi_site_can(p->table->site, VTABI_FILTER_ROWS)))
        append_index_names(p, indexes, index_count);
}

/* Searches, and what any plan may have. */

/* Returns true if the statement says search_effort = 'exact', the only text that it may be. */
static bool is_exact_search(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint; i++)
        if (vtabi_get_hidden_kind(p->table, p->info->aConstraint[i].iColumn) == VTABI_EFFORT &&
            literal_operand(p, i) &&
            sqlite3_value_numeric_type(literal_operand(p, i)) == SQLITE_TEXT)
            return true;
    return false;
}

/* Adds the operands of a search, and describes it, as in " nearest v using by_meaning". SQLite does
 * not tell the planner whether a search has a LIMIT. */
static void use_search(struct planner *p, int tested_count)
{
    const struct vtabi_plan_search *search = &p->plan.search;
    vtabi_search_plan_pass_operands(p->table, p->info, tested_count, &p->plan, &p->argc);
    append_text(p, " nearest ");
    append_column(p, p->plan.orders[0].column, "");

    const struct model_column *column = get_user_column(p, p->plan.orders[0].column);
    const struct model_index *index =
        column ? model_index_find_vector(p->binding->table, column->id) : NULL;
    const bool has_k = search->inputs[VTABI_SEARCH_K];
    const bool may_end_early =
        has_k || search->inputs[VTABI_SEARCH_EFFORT] || search->is_ordered || !search->order_count;
    if (!index || !may_end_early || is_exact_search(p)) {
        append_text(p, " by scan");
        return;
    }
    append_index_names(p, &index, 1);
    append_text(p, has_k ? "" : " for a LIMIT by distance, else by scan");
}

/* Returns the value of vtabi_plan.exact_count. SQLite tests an equality on text again, but with the
 * same outcome for all rows that the cursor has selected by it. */
static int count_exact_terms(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint_usage *usage = &p->info->aConstraintUsage[i];
        const bool selects_text = !usage->omit && usage->argvIndex && constrained_column(p, i) &&
                                  p->info->aConstraint[i].op == SQLITE_INDEX_CONSTRAINT_EQ;
        if (!(usage->omit || selects_text) || i >= VTABI_PLAN_FILTERS_MAX)
            return -1;
    }
    return p->info->nConstraint;
}

/* Returns true if the statement reads the hidden column under either of its names. */
static bool is_hidden_column_used(const struct planner *p, enum vtabi_hidden_column kind)
{
    bool used = false;
    for (int i = 0; i < VTABI_HIDDEN_NAMES; i++) {
        int column = p->table->hidden[kind][i];
        used |= column >= 0 && vtabi_is_column_used(p->info->colUsed, column);
    }
    return used;
}

/* Passes the bounds of all ranges on a hidden column to xFilter, and returns their number. */
static int pass_bounds(struct planner *p, enum vtabi_hidden_column kind)
{
    const int first = p->argc, *columns = p->table->hidden[kind];
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        const enum vtabi_op op = vtabi_get_filter_op(c->op, false);
        if (c->usable && op && op != VTABI_OP_EQ && op != VTABI_OP_NE && c->iColumn >= 0 &&
            (c->iColumn == columns[0] || c->iColumn == columns[1]))
            pass_operand(p, i);
    }
    return p->argc - first;
}

/* Lists constraint i in p->retested if SQLite tests it only because it comes late or because of its
 * operator, and if that matters for some operand. xFilter then receives the operand, even if the
 * cursor does not use it. */
static void note_if_retested(struct planner *p, int i)
{
    const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
    const struct sqlite3_index_constraint_usage *usage = &p->info->aConstraintUsage[i];
    const bool is_early = i < VTABI_PLAN_FILTERS_MAX;
    const bool is_ambiguous = !usage->argvIndex && vtabi_is_ambiguous_term(p, i);
    if (is_early && !is_ambiguous && (usage->argvIndex <= VTABI_PLAN_FILTERS_MAX || !usage->omit))
        return;

    const struct model_column *column = constrained_column(p, i);
    if (!column || model_type_is_textual(column->type))
        return;

    bool in = is_early && sqlite3_vtab_in(p->info, i, -1);
    if (is_ambiguous) {
        pass_operand(p, i);
    } else if (!usage->argvIndex) {
        if (!vtabi_find_filter_op(p, i) ||
            (is_equality(c->op) && !vtabi_has_several_forms(p->table, column)))
            return;
        in = p->argc < WHOLE_LISTS_END && sqlite3_vtab_in(p->info, i, 1);
        pass_operand(p, i);
    }

    const enum vtabi_op op =
        is_ambiguous
            ? VTABI_OP_IS
            : vtabi_get_filter_op(is_equality(c->op) ? SQLITE_INDEX_CONSTRAINT_EQ : c->op, in);
    const struct vtabi_retested_term term = {usage->argvIndex - 1, (int16_t)c->iColumn, op,
                                             literal_operand(p, i) != NULL};
    base_buf_add(&p->retested, &term, sizeof term);
    p->plan.retested_count++;
}

/* Passes the consistency level to xFilter, if the query specifies exactly one. */
static void use_consistency(struct planner *p)
{
    const int *columns = p->table->hidden[VTABI_CONSISTENCY];
    int i = vtabi_find_equality(p, columns[0]);
    if (i < 0 && columns[1] >= 0)
        i = vtabi_find_equality(p, columns[1]);

    if (i >= 0 && !sqlite3_vtab_in(p->info, i, -1)) {
        (void)use_constraint(p, i);
        p->plan.consistency = true;
        append_text(p, " consistency");
    }
}

/* Passes LIMIT and OFFSET to xFilter, if they apply to the rows in the cursor's order. */
static void use_limit(struct planner *p)
{
    int limit = -1, offset = -1;
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        /* An unusable LIMIT counts too. SQLite may discard a plan that takes the LIMIT, for example
         * if a term is left for it to test, and ask again with the LIMIT marked unusable. */
        p->plan.has_limit |= c->op == SQLITE_INDEX_CONSTRAINT_LIMIT;
        if (c->usable && c->op == SQLITE_INDEX_CONSTRAINT_LIMIT)
            limit = i;
        if (c->usable && c->op == SQLITE_INDEX_CONSTRAINT_OFFSET)
            offset = i;
    }
    if (limit < 0 || p->plan.is_search || (p->info->nOrderBy && !p->info->orderByConsumed))
        return;

    pass_operand(p, limit);
    p->plan.limit = true;
    append_text(p, " limit");

    if (offset >= 0) {
        pass_operand(p, offset);
        p->plan.offset = true;
        append_text(p, " offset");
    }
}

/* Adds what any plan may have, in the order of xFilter's arguments (plan.h). */
static void plan_query_options(struct planner *p)
{
    const int tested_count = p->argc;
    const int image = p->table->row_image_column;
    p->plan.times = vtabi_is_column_used(p->info->colUsed, image) ||
                    is_hidden_column_used(p, VTABI_TTL) ||
                    is_hidden_column_used(p, VTABI_WRITETIME);
    p->plan.ttl_bound_count = pass_bounds(p, VTABI_TTL);
    p->plan.writetime_bound_count = pass_bounds(p, VTABI_WRITETIME);

    for (int i = 0; i < p->info->nConstraint; i++)
        note_if_retested(p, i);
    if (p->plan.is_search)
        use_search(p, tested_count);

    use_consistency(p);
    use_limit(p);
}

/* Returns true if there is an equality on the rowid, which this table lacks. SQLite 3.40 produces
 * one for a DELETE or UPDATE with LIMIT that it compiled before it connected the table. A scan must
 * not serve such a statement, because all rows would appear to have the same rowid. */
static bool has_rowid_equality(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint; i++)
        if (p->info->aConstraint[i].iColumn < 0 && is_equality(p->info->aConstraint[i].op))
            return true;
    return false;
}

/* Lists the partition key columns that have no equality, as in " (missing: sensor, day)". It also
 * records the others for xFilter's error message. */
static void append_missing_columns(struct planner *p)
{
    const char *separator = " (missing: ";
    for (size_t i = 0; i < p->binding->table->partition_key_count; i++) {
        if (vtabi_find_equality(p, p->binding->partition[i]) >= 0) {
            p->plan.restricted_keys |= i < 64 ? (uint64_t)1 << i : 0;
            continue;
        }
        append_text(p, separator);
        append_column(p, p->binding->partition[i], "");
        separator = ", ";
    }
    append_text(p, ")");
}

/* Chooses a key lookup, an index lookup or a full scan. Without a binding the query must have no
 * terms. */
static void choose_access_path(struct planner *p)
{
    const bool keyed = p->binding && (try_row_key_plan(p) || try_partition_plan(p));
    const bool may_scan = allows_filtering(p) || p->table->allows_filtering;
    p->plan.shape = vtabi_compute_shape(p);
    if (keyed)
        return;

    p->plan.kind = VTABI_PLAN_SCAN;
    p->by_index = p->binding && (has_indexed_term(p) || choose_indexed_list(p));
    if (p->plan.is_search) {
        append_text(p, "search");
        return;
    }

    p->plan.needs_filtering =
        !p->by_index && !may_scan && !(p->binding && has_equality_on_unusable_index(p));
    vtabi_consume_index_order(p);
    p->plan.is_full_scan = !p->by_index && !p->ordering_index;
    append_text(p, p->plan.needs_filtering            ? "filtering scan"
                   : p->by_index || p->ordering_index ? "index"
                                                      : "scan");
    if (p->plan.needs_filtering && p->binding)
        append_missing_columns(p);
    if (p->ordering_index)
        base_buf_addf(&p->text, " order %.*s", BASE_SLICE_ARG(p->ordering_index->name));
}

/* Replicas. */

/* Computes the partition's token. Returns false unless the statement gives the whole partition key
 * as literals. */
static bool compute_literal_token(const struct planner *p, int64_t *token)
{
    const struct model_table *table = p->binding->table;
    sqlite3_value *values[TOKEN_COLUMNS_MAX];
    size_t count = table->partition_key_count;
    if (p->plan.kind != VTABI_PLAN_PARTITION || count > TOKEN_COLUMNS_MAX)
        return false;
    for (int i = 0; i < p->info->nConstraint; i++) {
        int argument_index =
            p->info->aConstraintUsage[i].argvIndex - 1; /* key arguments come first */
        if (argument_index >= 0 && (size_t)argument_index < count &&
            (sqlite3_vtab_in(p->info, i, -1) ||
             sqlite3_vtab_rhs_value(p->info, i, &values[argument_index]) != SQLITE_OK))
            return false;
    }
    return vtabi_compute_token(p->binding->schema, table, p->binding->sql_types, (int)count, values,
                               token, NULL) == BASE_OK;
}

/* Appends the replicas to the description, for EXPLAIN QUERY PLAN. xBestIndex cannot tell whether
 * the statement is an EXPLAIN, so every statement pays for this: one request to the node per schema
 * version and, in a cluster, one replica lookup per plan. Nothing is appended if the statement
 * specifies a consistency level, because its value is not known yet. */
static void append_replicas(struct planner *p)
{
    struct vtabi_binding *binding = p->table->binding;
    int64_t token;
    if (!binding->replicas_requested) {
        const struct model_keyspace *keyspace =
            model_schema_keyspace(binding->schema, binding->table->keyspace);
        binding->replicas_requested = true;
        if (admin_replicas_open(p->table->site->node, keyspace, &binding->replicas, NULL) !=
            BASE_OK)
            return;
    }
    if (binding->replicas && !p->plan.consistency)
        base_buf_record(&p->text, admin_replicas_describe(
                                      binding->replicas, p->table->host->consistency,
                                      compute_literal_token(p, &token) ? &token : NULL, &p->text));
}

/* Sets p->binding if the table is available. Otherwise xFilter reports the cause, because SQLite
 * turns every error of xBestIndex into SQLITE_ERROR. Only an interrupt ends the statement here.
 * A query without terms or an order, such as the one that PRAGMA table_list prepares, opens
 * nothing. */
static int bind_for_planning(struct planner *p)
{
    struct vtabi_table *table = p->table;
    struct base_err err;
    base_err_clear(&err);
    p->plan.is_unconstrained = p->info->nConstraint == 0;
    if (p->plan.is_unconstrained && !p->info->nOrderBy && !(table->site && table->site->node))
        return SQLITE_OK;
    const int rc = vtabi_table_bind_for_plan(table, &err);
    if (rc == BASE_OK)
        p->binding = table->binding;
    else
        table->host->has_stale_plans = true;
    return rc == BASE_E_INTERRUPTED ? vtabi_report_status(&table->base, rc, &err) : SQLITE_OK;
}

/* Sets the plan's IDs. SQLite first offers a table all terms, and then subsets of them. */
static void assign_ids(struct planner *p)
{
    bool is_first = true;
    for (int i = 0; i < p->info->nConstraint; i++)
        is_first &= p->info->aConstraint[i].usable;

    p->plan.id = ++p->table->host->plan_count;
    if (is_first)
        p->table->first_plan_id = vtabi_plan_get_history(p->table->host, &p->plan)->plan_id;
    p->plan.first_id = p->table->first_plan_id;
}

int vtabi_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct planner p = {
        .table = table, .info = info, .indexed_list = -1, .plan.columns_used = info->colUsed};

    if (!table->host->histories)
        table->host->histories = calloc(HISTORY_COUNT, sizeof *table->host->histories);
    if (!table->host->histories)
        return SQLITE_NOMEM;

    BASE_TRY(vtabi_search_plan_begin(table, info, &p.plan));
    BASE_TRY(bind_for_planning(&p));

    base_buf_init(&p.text, VTABI_BUF_MAX);
    base_buf_init(&p.retested, VTABI_BUF_MAX);
    assign_ids(&p);
    p.plan.statement_number = table->host->filter_count;
    p.plan.key_layout = p.binding ? p.binding->key_layout : 0;

    if (has_rowid_equality(&p)) {
        append_text(&p, "refused: rowid");
    } else if (!p.binding && !p.plan.is_unconstrained) {
        append_text(&p, "refused: not open");
    } else {
        choose_access_path(&p);
        use_filters(&p);
        if (!p.plan.is_search) {
            vtabi_consume_order_by(&p);
            vtabi_consume_grouping(&p);
        }
        plan_query_options(&p);
        p.plan.exact_count = count_exact_terms(&p);
        p.plan.outline_len = (unsigned)p.text.len;
        if (p.binding && !info->nOrderBy) {
            vtabi_plan_add_minimum(&p.plan, table, p.binding);
            vtabi_add_clustering_minimum(&p);
        }
        if (p.binding)
            append_replicas(&p);
    }

    BASE_ASSERT(p.plan.kind != VTABI_PLAN_PARTITION || p.plan.key_layout); /* invariant 2 */
    BASE_ASSERT(!p.plan.is_search || !info->orderByConsumed); /* invariant 2 of vtab/search/ */

    vtabi_estimate_cost(&(struct vtabi_access_path){table, p.binding, p.indexes, p.by_index},
                        &p.plan, info);
    vtabi_search_plan_adjust_cost(&p.plan, info);

    /* The plan and its retested terms follow the description in idxStr, where xFilter finds
     * them. */
    base_buf_add_u8(&p.text, 0);
    base_buf_add(&p.text, &p.plan, sizeof p.plan);
    base_buf_record(&p.text, base_buf_end(&p.retested));
    base_buf_add_slice(&p.text, base_buf_view(&p.retested));
    base_buf_fini(&p.retested);

    info->idxStr = base_buf_end(&p.text) == BASE_OK ? vtabi_strdup(base_buf_view(&p.text)) : NULL;
    info->needToFreeIdxStr = 1;
    base_buf_fini(&p.text);
    return info->idxStr ? SQLITE_OK : SQLITE_NOMEM;
}
