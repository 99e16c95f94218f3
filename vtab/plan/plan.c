/* The planner (xBestIndex). A plan may change how fast a query runs, never what it returns.
 * The file is not split, because every step depends on the terms that earlier steps have used.
 *
 * A binding maps a virtual table's columns to one snapshot of the CQL schema. ringlet_key is the
 * hidden column that holds a row's encoded partition key and clustering key. A plan is a guarded
 * scan if the query has neither a usable key, an indexed term nor allow_filtering.
 *
 * 1. Planning rejects no query. SQLite also calls xBestIndex with subsets of the terms, such as
 *    each arm of an OR, so a call that lacks the key does not mean that the final plan will. Such a
 *    call gets a guarded scan at a prohibitive cost (cost.c). If SQLite chooses it nevertheless,
 *    xFilter decides whether it may run. ringlet_allow_filtering() changes only the cost of a plan,
 *    so that setting also applies to statements that are already prepared.
 * 2. A term is used only if SQLite would compare as the column's type does. A <> term is normally
 *    left to SQLite, which does not report its collation and, in version 3.40, offers it even from
 *    the ON clause of an outer join. The cursor evaluates it only for operands that SQLite would
 *    not understand, such as 'true' for a boolean (vtab/read/filter.c).
 * 3. A used term is omitted from SQLite's own tests only if the cursor evaluates it exactly. On a
 *    text column that depends on the affinity of the other operand, which is not reported, so only
 *    terms with a text literal are omitted there. SQLite also retests terms past the 16th
 *    (retested.c). An equality selects one text at most, because xFilter refuses a number that
 *    could equal several.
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
#include "model/row/rank.h"
#include "vtab/plan/cost.h"
#include "vtab/plan/terms.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/statement.h"

#define COSTLY_GUESS_ROWS 500 /* a wrong guess of a LIMIT is corrected from this many rows on */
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

/* The state of one xBestIndex call. */
struct planner {
    struct vtabi_table *table;
    const struct vtabi_binding
        *binding;     /* NULL if the table is unavailable or has not been opened */
    bool by_index;    /* the scan uses a secondary index */
    int indexed_list; /* the IN constraint that the scan looks up value by value, or -1 */
    /* by the number of the constraint, the index that can serve its filter, or NULL */
    const struct model_index *indexes[VTABI_PLAN_FILTERS_MAX];
    const struct model_index *ordering_index; /* serves the ORDER BY of a scan, or NULL */
    sqlite3_index_info *info;
    struct vtabi_plan plan;
    int argc; /* number of xFilter arguments assigned so far */
    /* the plan may read several partitions, because of an IN or of signed zeros */
    bool reads_many_partitions;
    struct base_buf text;     /* the plan's description, which becomes idxStr */
    struct base_buf retested; /* an array of struct vtabi_retested_term */
};

/* Appends text to the plan's description, which becomes idxStr. */
static void append_text(struct planner *p, const char *text)
{
    base_buf_add_str(&p->text, text);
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

/* Returns the filter operator for one of SQLite's, or VTABI_OP_NONE. */
static enum vtabi_op filter_op(unsigned char op, bool in)
{
    static const enum vtabi_op ops[UINT8_MAX + 1] = {
        [SQLITE_INDEX_CONSTRAINT_EQ] = VTABI_OP_EQ, [SQLITE_INDEX_CONSTRAINT_NE] = VTABI_OP_NE,
        [SQLITE_INDEX_CONSTRAINT_GT] = VTABI_OP_GT, [SQLITE_INDEX_CONSTRAINT_GE] = VTABI_OP_GE,
        [SQLITE_INDEX_CONSTRAINT_LT] = VTABI_OP_LT, [SQLITE_INDEX_CONSTRAINT_LE] = VTABI_OP_LE};
    return in && op == SQLITE_INDEX_CONSTRAINT_EQ ? VTABI_OP_IN : ops[op];
}

static bool is_equality(unsigned char op)
{
    return op == SQLITE_INDEX_CONSTRAINT_EQ || op == SQLITE_INDEX_CONSTRAINT_IS;
}

static bool is_equality_or_list(enum vtabi_op op)
{
    return op == VTABI_OP_EQ || op == VTABI_OP_IN;
}

/* Returns the stored column with this declared index, or NULL if it is hidden or was dropped. */
static const struct model_column *get_user_column(const struct planner *p, int column)
{
    const int index = column - p->table->first_user_column;
    return index >= 0 && index < p->table->column_count ? p->binding->columns[column] : NULL;
}

static const struct model_column *constrained_column(const struct planner *p, int i)
{
    return get_user_column(p, p->info->aConstraint[i].iColumn);
}

/* Returns the operand of constraint i if it is a literal, else NULL. */
static sqlite3_value *literal_operand(const struct planner *p, int i)
{
    sqlite3_value *value;
    return sqlite3_vtab_rhs_value(p->info, i, &value) == SQLITE_OK ? value : NULL;
}

/* Returns true if SQLite sorts the type's values as the store does. It sorts collections as their
 * JSON text, and text in a UTF-16 database by its UTF-16 bytes. */
static bool sorts_as_stored(const struct planner *p, const struct model_type *type)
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
    if (!is_equality(p->info->aConstraint[i].op) && !sorts_as_stored(p, column->type))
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

/* Returns true if the cursor evaluates constraint i exactly, whatever its operand turns out to
 * be. */
static bool is_evaluated_exactly(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);
    if (p->info->aConstraint[i].op == SQLITE_INDEX_CONSTRAINT_NE)
        return false;
    if (!column || !model_type_is_textual(column->type))
        return true;
    sqlite3_value *literal = literal_operand(p, i);
    return literal && vtabi_is_valid_text(column->type, literal);
}

/* Returns true if constraint i is usable, has not been used yet, and compares as the column's type
 * does. */
static bool can_use_constraint(const struct planner *p, int i)
{
    return p->info->aConstraint[i].usable && p->info->aConstraintUsage[i].argvIndex == 0 &&
           compares_by_type(p, i);
}

/* Returns the index of a usable equality constraint on the column, or -1. A single value is
 * preferred to an IN list. IS qualifies only if key columns cannot be NULL, which excludes tables
 * with static columns: a partition that has only static values yields a row with NULL clustering
 * columns. */
static int find_equality(const struct planner *p, int column)
{
    int found = -1;
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        if (c->iColumn != column || !is_equality(c->op) || !can_use_constraint(p, i))
            continue;
        if (c->op == SQLITE_INDEX_CONSTRAINT_IS && p->binding->has_static)
            continue;
        if (!sqlite3_vtab_in(p->info, i, -1))
            return i;
        found = i;
    }
    return found;
}

/* Returns the index of a usable constraint on the column with one of the two operators, or -1. */
static int find_bound(const struct planner *p, int column, int op_strict, int op_inclusive)
{
    for (int i = 0; i < p->info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &p->info->aConstraint[i];
        if (c->iColumn == column && (c->op == op_strict || c->op == op_inclusive) &&
            can_use_constraint(p, i))
            return i;
    }
    return -1;
}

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
    p->info->aConstraintUsage[i].omit = is_evaluated_exactly(p, i);
    p->plan.in |= in;
    return in;
}

/* Key lookups. */

/* Chooses a KEY plan for = or IN on ringlet_key or ringlet_key_hex. Returns false otherwise. */
static bool try_row_key_plan(struct planner *p)
{
    int i = find_equality(p, p->table->row_key_column);
    if (i < 0 && p->table->hex_key_column >= 0)
        i = find_equality(p, p->table->hex_key_column);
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
    const enum vtabi_op op = filter_op(c->op, false);
    (void)use_constraint(p, i);
    append_text(p, " ");
    append_column(p, c->iColumn, op_symbols[op]);
    return op == VTABI_OP_LT || op == VTABI_OP_GT ? VTABI_BOUND_STRICT : VTABI_BOUND_INCLUSIVE;
}

/* Adds the lower and upper bounds on a clustering column to the plan, if the query has any. */
static void use_range_bounds(struct planner *p, int column)
{
    int lower = find_bound(p, column, SQLITE_INDEX_CONSTRAINT_GT, SQLITE_INDEX_CONSTRAINT_GE);
    int upper = find_bound(p, column, SQLITE_INDEX_CONSTRAINT_LT, SQLITE_INDEX_CONSTRAINT_LE);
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
        if (find_equality(p, p->binding->partition[i]) < 0)
            return false;

    p->plan.kind = VTABI_PLAN_PARTITION;
    append_text(p, "partition ");
    for (size_t i = 0; i < schema->partition_key_count; i++) {
        int column = p->binding->partition[i];
        bool in = use_constraint(p, find_equality(p, column));
        p->reads_many_partitions |= in || vtabi_has_signed_zeros(schema->columns[i].type);
        append_text(p, i ? "," : "");
        append_column(p, column, in ? "=in" : "=");
    }

    bool is_single_row = !p->reads_many_partitions;
    while (p->plan.prefix_count < schema->clustering_count) {
        int column = p->binding->clustering[p->plan.prefix_count];
        int i = find_equality(p, column);
        if (i < 0) {
            use_range_bounds(p, column);
            break;
        }
        bool in = use_constraint(p, i);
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

/* Returns the secondary index that serves constraint i with the operator `op`, or NULL. */
static const struct model_index *find_index(const struct planner *p, int i, enum vtabi_op op)
{
    if (!op || op == VTABI_OP_NOT_NULL || p->binding->table->index_count == 0)
        return NULL;
    return vtabi_find_index(p->table, p->binding, constrained_column(p, i),
                            i == p->indexed_list ? VTABI_OP_EQ : op);
}

/* Returns true if constraint i is a usable IS, IS NOT or <> whose operand SQLite might misread. */
static bool is_ambiguous_term(const struct planner *p, int i)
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
                   is_evaluated_exactly(p, i)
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
        const int step = folds ? vtabi_fold_case(hi.data[k]) - vtabi_fold_case(lo.data[k])
                               : hi.data[k] - lo.data[k];
        if (lo.data[k] == 0 || step != (k + 1 == lo.len))
            return false;
    }
    return true;
}

/* Returns the operator with which the cursor can evaluate constraint i as a filter, or
 * VTABI_OP_NONE if the term is left to SQLite wherever it stands. */
static enum vtabi_op find_filter_op(const struct planner *p, int i)
{
    const struct model_column *column = constrained_column(p, i);
    unsigned char op = p->info->aConstraint[i].op;
    if (!p->info->aConstraint[i].usable)
        return VTABI_OP_NONE;

    if (op == SQLITE_INDEX_CONSTRAINT_ISNOTNULL && p->ordering_index && i < VTABI_PLAN_FILTERS_MAX)
        return model_rank_supports(column) ? VTABI_OP_NOT_NULL : VTABI_OP_NONE;

    /* With a literal other than NULL, IS is an ordinary equality. */
    if (op == SQLITE_INDEX_CONSTRAINT_IS &&
        (is_ambiguous_term(p, i) || (p->plan.is_search && model_rank_supports(column)))) {
        if (!literal_operand(p, i) || sqlite3_value_type(literal_operand(p, i)) == SQLITE_NULL)
            return can_use_constraint(p, i) ? VTABI_OP_IS : VTABI_OP_NONE;
        op = SQLITE_INDEX_CONSTRAINT_EQ;
    }

    if (!filter_op(op, false) || !column || !model_type_is_scalar(column->type) ||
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

    if (!can_use_constraint(p, i) || may_repeat_rows(p, i))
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
    const enum vtabi_op chosen = filter_op(op, in);
    const bool counts_rows = p->ordering_index || p->plan.is_search;
    const bool is_useful = is_evaluated_exactly(p, i) || find_index(p, i, chosen) || counts_rows;
    return is_useful ? chosen : VTABI_OP_NONE;
}

static enum vtabi_op choose_filter_op(const struct planner *p, int i)
{
    if (i >= VTABI_PLAN_FILTERS_MAX)
        return VTABI_OP_NONE;
    const enum vtabi_op op = find_filter_op(p, i);
    if (p->plan.kind != VTABI_PLAN_SCAN || p->plan.is_search || p->ordering_index)
        return op;
    return is_prefix_range(p, i) && !find_index(p, i, op) && find_index(p, i, VTABI_OP_PREFIX)
               ? VTABI_OP_PREFIX
               : op;
}

/* Returns true if a secondary index serves one of the terms. The query then needs neither the
 * partition key nor allow_filtering. */
static bool has_indexed_term(const struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint && p->binding->table->index_count; i++)
        if (find_index(p, i, choose_filter_op(p, i)))
            return true;
    return false;
}

/* Looks for an IN whose column has an index that serves only equalities, as those of a server
 * behind cassandra:// do. Returns true and sets p->indexed_list if there is one. */
static bool choose_indexed_list(struct planner *p)
{
    for (int i = 0; i < p->info->nConstraint && p->binding->table->index_count; i++) {
        p->indexed_list = i;
        if (sqlite3_vtab_in(p->info, i, -1) && find_index(p, i, choose_filter_op(p, i)))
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
            can_use_constraint(p, i) && !sqlite3_vtab_in(p->info, i, -1) &&
            model_type_is_scalar(column->type) && !find_index(p, i, VTABI_OP_EQ) &&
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
        const enum vtabi_op op = choose_filter_op(p, i);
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

        p->indexes[i] = find_index(p, i, op);
        if (p->indexes[i])
            indexes[index_count++] = p->indexes[i];
    }

    /* Over cassandra://, a read of a partition often cannot send its filters. */
    if (index_count && (p->by_index || vtabi_link_can(p->table->link, VTABI_FILTER_ROWS)))
        append_index_names(p, indexes, index_count);
}

/* ORDER BY and LIMIT. */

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
            !sqlite3_vtab_in(p->info, i, -1) && (is_key || is_evaluated_exactly(p, i)))
            return true;
    }
    return false;
}

/* Consumes an ORDER BY that matches the clustering order or its exact reverse, if the plan reads a
 * single partition. */
static void consume_order_by(struct planner *p)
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
        if (next == binding->table->clustering_count)
            break; /* the preceding terms make rows unique, so the rest have no effect */

        int column = binding->clustering[next];
        const struct model_column *stored = binding->columns[column];
        if (column != by->iColumn || !sorts_as_stored(p, stored->type))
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
    if (!model_rank_supports(column) || !sorts_as_stored(p, column->type) ||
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

/* Returns the value of vtabi_plan.shape, which is the same for all join orders. */
static uint32_t compute_shape(const struct planner *p)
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

        const enum vtabi_op op = choose_filter_op(p, i);
        const bool is_on_order = c->iColumn == first->iColumn;
        if (!op || op == VTABI_OP_NE || op == VTABI_OP_IS ||
            (is_on_order && is_equality_or_list(op)))
            return false;

        *has_other_terms |= !is_on_order;
        has_lookup |= !is_on_order && find_index(p, i, op);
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
    const bool is_required = p->plan.is_guarded && !p->table->host->allows_filtering;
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

/* Consumes the ORDER BY of a scan if an index can find its first rows (docs/decisions/0090). */
static void consume_index_order(struct planner *p)
{
    bool has_other_terms = false;
    sqlite3_index_info *info = p->info;
    if (!p->binding || info->nOrderBy == 0 || info->nOrderBy > VTABI_PLAN_ORDERS_MAX ||
        sqlite3_vtab_distinct(info) || !vtabi_link_can(p->table->link, VTABI_RANK_ROWS) ||
        !copy_orders(p))
        return;
    p->ordering_index = model_index_find_ordered(p->binding->table,
                                                 get_ranked_column(p, info->aOrderBy[0].iColumn));
    if (p->ordering_index && !choose_index_order(p, &has_other_terms))
        p->ordering_index = NULL;
    info->orderByConsumed = p->ordering_index != NULL;
    p->plan.order_count = p->ordering_index ? (uint8_t)info->nOrderBy : 0;
    p->plan.is_guarded &= !p->ordering_index || has_other_terms || p->plan.guesses_limit;
}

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
        !binding->table->index_count || !vtabi_link_can(table->link, VTABI_RANK_ROWS))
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

/* Does the same for the first clustering column that varies within a single slice. */
static void add_clustering_minimum(struct planner *p)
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

/* Returns true if different keys always have different SQL values in this column. That excludes
 * types with several encodings of one value, such as 0.0 and -0.0, or the decimals 1.0 and 1.00. */
static bool has_distinct_values(const struct planner *p, const struct model_column *column)
{
    return sql_can_identify_row(column->type) && sorts_as_stored(p, column->type) &&
           has_collation_of_type(p, column);
}

/* Returns true if the cursor evaluates an equality with a single value on the column exactly. */
static bool has_exact_equality(const struct planner *p, int column)
{
    for (int i = 0; i < p->info->nConstraint; i++)
        if (p->info->aConstraint[i].iColumn == column && is_equality(p->info->aConstraint[i].op) &&
            p->info->aConstraintUsage[i].argvIndex && !sqlite3_vtab_in(p->info, i, -1) &&
            is_evaluated_exactly(p, i))
            return true;
    return false;
}

/* Consumes the terms of a GROUP BY or DISTINCT if the order of the keys keeps each group together,
 * so that SQLite needs no sorter. An index lookup may return the rows value by value. */
static void consume_grouping(struct planner *p)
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
        const enum vtabi_op op = filter_op(c->op, false);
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
    const bool is_ambiguous = !usage->argvIndex && is_ambiguous_term(p, i);
    if (is_early && !is_ambiguous && (usage->argvIndex <= VTABI_PLAN_FILTERS_MAX || !usage->omit))
        return;

    const struct model_column *column = constrained_column(p, i);
    if (!column || model_type_is_textual(column->type))
        return;

    bool in = is_early && sqlite3_vtab_in(p->info, i, -1);
    if (is_ambiguous) {
        pass_operand(p, i);
    } else if (!usage->argvIndex) {
        if (!find_filter_op(p, i) ||
            (is_equality(c->op) && !vtabi_has_several_forms(p->table, column)))
            return;
        in = p->argc < WHOLE_LISTS_END && sqlite3_vtab_in(p->info, i, 1);
        pass_operand(p, i);
    }

    const enum vtabi_op op =
        is_ambiguous ? VTABI_OP_IS
                     : filter_op(is_equality(c->op) ? SQLITE_INDEX_CONSTRAINT_EQ : c->op, in);
    const struct vtabi_retested_term term = {usage->argvIndex - 1, (int16_t)c->iColumn, op,
                                             literal_operand(p, i) != NULL};
    base_buf_add(&p->retested, &term, sizeof term);
    p->plan.retested_count++;
}

/* Passes the consistency level to xFilter, if the query specifies exactly one. */
static void use_consistency(struct planner *p)
{
    const int *columns = p->table->hidden[VTABI_CONSISTENCY];
    int i = find_equality(p, columns[0]);
    if (i < 0 && columns[1] >= 0)
        i = find_equality(p, columns[1]);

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
        if (find_equality(p, p->binding->partition[i]) >= 0) {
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
    p->plan.shape = compute_shape(p);
    if (keyed)
        return;

    p->plan.kind = VTABI_PLAN_SCAN;
    p->by_index = p->binding && (has_indexed_term(p) || choose_indexed_list(p));
    if (p->plan.is_search) {
        append_text(p, "search");
        return;
    }

    p->plan.is_guarded =
        !p->by_index && !may_scan && !(p->binding && has_equality_on_unusable_index(p));
    consume_index_order(p);
    p->plan.is_full_scan = !p->by_index && !p->ordering_index;
    append_text(p, p->plan.is_guarded                 ? "guarded scan"
                   : p->by_index || p->ordering_index ? "index"
                                                      : "scan");
    if (p->plan.is_guarded && p->binding)
        append_missing_columns(p);
    if (p->ordering_index)
        base_buf_addf(&p->text, " order %.*s", BASE_SLICE_ARG(p->ordering_index->name));
}

/* Replicas. */

/* Computes the partition's token. Returns false unless the statement gives the whole partition key
 * as literals. */
static bool compute_literal_token(const struct planner *p, int64_t *token)
{
    const struct model_table *schema = p->binding->table;
    sqlite3_value *values[TOKEN_COLUMNS_MAX];
    size_t count = schema->partition_key_count;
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
    return vtabi_compute_partition_token(schema, p->binding->sql_types, (int)count, values, token,
                                         NULL) == BASE_OK;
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
        if (admin_replicas_open(p->table->link->node, keyspace, &binding->replicas, NULL) !=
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
    if (p->plan.is_unconstrained && !p->info->nOrderBy && !(table->link && table->link->node))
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
            consume_order_by(&p);
            consume_grouping(&p);
        }
        plan_query_options(&p);
        p.plan.exact_count = count_exact_terms(&p);
        p.plan.outline_len = (unsigned)p.text.len;
        if (p.binding && !info->nOrderBy) {
            vtabi_plan_add_minimum(&p.plan, table, p.binding);
            add_clustering_minimum(&p);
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
