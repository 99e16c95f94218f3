/* Validation of ORDER BY, GROUP BY and DISTINCT, with Cassandra's rules and error messages. */
#include "cql/select/select_private.h"

bool cqli_select_only_statics(const struct cqli_prepare *p, const struct cqli_select *select)
{
    bool any = false;
    if (p->statement->select.star)
        return false;
    for (size_t i = 0; i < p->table->column_count; i++) {
        enum model_column_kind kind = p->table->columns[i].kind;
        if (select->fetch.wanted[i] && kind != MODEL_COLUMN_PARTITION_KEY &&
            kind != MODEL_COLUMN_STATIC)
            return false;
        any = any || (select->fetch.wanted[i] && kind == MODEL_COLUMN_STATIC);
    }
    return any;
}

/* Returns true if column `i` is fetched, either for a selector or to sort rows across
 * partitions. */
static bool is_requested(const struct cqli_prepare *p, const struct cqli_select *select, size_t i)
{
    if (select->fetch.wanted[i])
        return true;
    for (const struct cql_name_item *item = p->statement->select.order_by;
         item && select->restrictions->key_is_in; item = item->next) {
        if (base_slice_equal(item->name, p->table->columns[i].name))
            return true;
    }
    return false;
}

static int check_distinct(struct cqli_prepare *p, const struct cqli_select *select)
{
    const struct cqli_restrictions *r = select->restrictions;
    if (p->statement->select.per_partition_limit)
        return base_err_set(p->err, BASE_E_INVALID,
                            "PER PARTITION LIMIT is not allowed with SELECT DISTINCT queries");
    if (r->ck_count || r->regular_restricted)
        return base_err_set(p->err, BASE_E_INVALID,
                            "SELECT DISTINCT with WHERE clause only supports restriction by "
                            "partition key and/or static columns.");

    for (size_t i = 0; i < p->table->column_count; i++) {
        const struct model_column *column = &p->table->columns[i];
        if (is_requested(p, select, i) && column->kind != MODEL_COLUMN_PARTITION_KEY &&
            column->kind != MODEL_COLUMN_STATIC)
            return base_err_set(p->err, BASE_E_INVALID,
                                "SELECT DISTINCT queries must only request partition key columns "
                                "and/or static columns (not %.*s)",
                                BASE_SLICE_ARG(column->name));
    }

    for (size_t i = 0; r->is_range_scan && i < p->table->partition_key_count; i++) {
        if (!select->fetch.wanted[i])
            return base_err_set(
                p->err, BASE_E_INVALID,
                "SELECT DISTINCT queries must request all the partition key columns (missing %.*s)",
                BASE_SLICE_ARG(p->table->columns[i].name));
    }
    return BASE_OK;
}

/* GROUP BY. */

/* The columns that a GROUP BY function refers to. `column` is the index of the first, and `count`
 * exceeds 1 if there is another. */
struct group_columns {
    const struct model_table *table;
    uint32_t column;
    size_t count;
};

static void count_group_column(void *ctx, const struct model_column *column)
{
    struct group_columns *g = ctx;
    uint32_t i = (uint32_t)(column - g->table->columns);
    if (g->count == 0 || g->column != i)
        g->count++;
    g->column = g->count > 1 ? g->column : i;
}

/* Finds the index of the primary key column that a GROUP BY element refers to. */
static int resolve_group_element(struct cqli_prepare *p, const struct cqli_select *select,
                                 const struct cql_term *term, uint32_t *out)
{
    const struct model_column *column;

    if (term->kind == CQL_TERM_COLUMN) {
        BASE_TRY(cqli_column_find(p, term->text, &column));
        if (!model_column_is_key(column))
            return base_err_set(
                p->err, BASE_E_INVALID,
                "Group by is currently only supported on the columns of the PRIMARY KEY, got %.*s",
                BASE_SLICE_ARG(column->name));
        *out = (uint32_t)(column - p->table->columns);
        return BASE_OK;
    }

    /* Any other element is a function, which must depend on exactly one clustering column. */
    struct group_columns g = {.table = p->table};
    if (cqli_expr_has_aggregate(select->group_expr))
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Aggregate functions are not supported within the GROUP BY clause, got: %.*s",
            BASE_SLICE_ARG(term->name.name));

    cqli_expr_for_each_column(select->group_expr, count_group_column, &g);
    if (g.count == 0)
        return base_err_set(p->err, BASE_E_INVALID,
                            "GROUP BY functions must have one clustering column name as parameter");
    if (g.count > 1)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "GROUP BY functions accept only one clustering column as parameter, got: %zu", g.count);

    column = &p->table->columns[g.column];
    if (column->kind != MODEL_COLUMN_CLUSTERING)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Group by functions are only supported on clustering columns, got %.*s",
                            BASE_SLICE_ARG(column->name));
    *out = g.column;
    return BASE_OK;
}

static int group_order_error(struct cqli_prepare *p)
{
    return base_err_set(p->err, BASE_E_INVALID,
                        "Group by currently only support groups of columns following their "
                        "declared order in the PRIMARY KEY");
}

/* Checks that GROUP BY follows the primary key order, skipping only columns restricted by =, and
 * sets select->group_clustering. */
static int check_group_by(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct model_table *table = p->table;
    size_t key = table->partition_key_count, end = key + table->clustering_count, at = 0;
    bool function = false;

    for (const struct cql_term *term = p->statement->select.group_by; term; term = term->next) {
        uint32_t column = 0;
        if (function)
            return base_err_set(
                p->err, BASE_E_INVALID,
                "Functions are only supported on the last element of the GROUP BY clause");
        BASE_TRY(resolve_group_element(p, select, term, &column));
        function = term->kind != CQL_TERM_COLUMN;

        while (at < end && at != column) {
            if (!cqli_is_restricted_by_eq(select->restrictions, (uint32_t)at++))
                return group_order_error(p);
        }
        if (at++ >= end)
            return group_order_error(p);
    }

    if (at < key)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Group by is not supported on only a part of the partition key");

    size_t clustering = at - key;
    if (clustering && select->distinct)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Grouping on clustering columns is not allowed for SELECT DISTINCT queries");
    select->group_clustering = function ? clustering - 1 : clustering;
    return BASE_OK;
}

int cqli_select_validate(struct cqli_prepare *p, struct cqli_select *select)
{
    if (select->distinct)
        BASE_TRY(check_distinct(p, select));
    if (select->grouped)
        BASE_TRY(check_group_by(p, select));
    if (select->aggregated && !select->grouped && p->statement->select.per_partition_limit)
        return base_err_set(p->err, BASE_E_INVALID,
                            "PER PARTITION LIMIT is not allowed with aggregate queries.");
    return BASE_OK;
}

/* ORDER BY. */

/* Validates one ORDER BY column and appends it to select->order. *position is the next clustering
 * column expected. Only columns restricted by = may be skipped. */
static int add_order_column(struct cqli_prepare *p, struct cqli_select *select,
                            const struct cql_name_item *item, size_t *position)
{
    const struct model_table *table = p->table;
    const struct model_column *column;
    BASE_TRY(cqli_column_find(p, item->name, &column));

    if (column->kind != MODEL_COLUMN_CLUSTERING)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Order by is currently only supported on the clustered columns of the "
                            "PRIMARY KEY, got %.*s",
                            BASE_SLICE_ARG(column->name));

    while (*position != column->position) {
        if (*position >= table->clustering_count ||
            !cqli_is_restricted_by_eq(select->restrictions,
                                      (uint32_t)(table->partition_key_count + (*position)++)))
            return base_err_set(p->err, BASE_E_INVALID,
                                "Order by currently only supports the ordering of columns "
                                "following their declared order in the PRIMARY KEY");
    }
    ++*position;

    bool reversed = item->descending != column->descending;
    if (select->order_count && reversed != select->reversed)
        return base_err_set(p->err, BASE_E_INVALID, "Unsupported order by relation");
    select->reversed = reversed;
    select->order[select->order_count++] =
        (struct cqli_order){(uint32_t)(column - table->columns), item->descending};
    return BASE_OK;
}

/* Copies at most `capacity` distinct ORDER BY columns to `out` and returns their number. A repeated
 * column keeps its first position and takes its last direction. */
static size_t collect_order_columns(const struct cql_name_item *parsed, struct cql_name_item *out,
                                    size_t capacity)
{
    size_t count = 0;
    for (; parsed; parsed = parsed->next) {
        size_t i = 0;
        while (i < count && !base_slice_equal(out[i].name, parsed->name))
            i++;
        if (i == capacity)
            break;
        out[i] = *parsed;
        count += i == count;
    }
    return count;
}

/* Prepares an ORDER BY that follows the clustering order or its reverse. */
static int prepare_key_order(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_select *parsed = &p->statement->select;
    const struct cqli_restrictions *r = select->restrictions;
    size_t position = 0;

    if (r->uses_index)
        return base_err_set(p->err, BASE_E_INVALID,
                            "A query that uses an index can only be ordered by an indexed column: "
                            "create an index on the first column of ORDER BY");
    if (r->is_range_scan)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "ORDER BY is only supported when the partition key is restricted by an EQ or an IN.");

    size_t capacity = p->table->clustering_count + 1; /* one more than can be valid */
    struct cql_name_item *items = base_arena_alloc(p->arena, capacity * sizeof *items);
    select->order = base_arena_zalloc(p->arena, capacity * sizeof *select->order);
    if (!select->order || !items)
        return cqli_prepare_no_memory(p);

    size_t count = collect_order_columns(parsed->order_by, items, capacity);
    for (size_t i = 0; i < count; i++)
        BASE_TRY(add_order_column(p, select, &items[i], &position));

    /* With IN on the partition key, the rows of several partitions must be sorted together. */
    select->sorted = r->key_is_in;
    for (size_t i = 0; select->sorted && i < select->order_count; i++)
        cqli_fetch_add(&select->fetch, &p->table->columns[select->order[i].column]);
    return BASE_OK;
}

/* Prepares an ORDER BY whose rows pass through a ranking (ranked.c). */
static int prepare_ranks(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_select *parsed = &p->statement->select;
    if (select->aggregated || select->distinct || parsed->per_partition_limit)
        return base_err_set(p->err, BASE_E_INVALID,
                            "ORDER BY on an indexed column cannot be combined with aggregates, "
                            "GROUP BY, DISTINCT or PER PARTITION LIMIT: remove them, or use SQL");

    const size_t capacity = p->table->column_count + 1; /* one more than can be valid */
    struct cql_name_item *items = base_arena_alloc(p->arena, capacity * sizeof *items);
    select->ranks = base_arena_alloc(p->arena, capacity * sizeof *select->ranks);
    if (!select->ranks || !items)
        return cqli_prepare_no_memory(p);

    select->rank_count = collect_order_columns(parsed->order_by, items, capacity);
    for (size_t i = 0; i < select->rank_count; i++) {
        const struct model_column *column;
        BASE_TRY(cqli_column_find(p, items[i].name, &column));
        if (!model_rank_supports(column))
            return base_err_set(p->err, BASE_E_INVALID,
                                "Cannot order by %.*s: use a column of a scalar type other than "
                                "duration, or ANN OF for a vector",
                                BASE_SLICE_ARG(column->name));

        select->ranks[i] =
            (struct model_order){.column = column->id, .descending = items[i].descending};
        cqli_fetch_add(&select->fetch, column);
    }
    return BASE_OK;
}

int cqli_select_prepare_order_by(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_name_item *first = p->statement->select.order_by;
    if (!first)
        return BASE_OK;
    /* The key order is preferred, because it can be paged and grouped. */
    const int rc = prepare_key_order(p, select);
    const struct model_column *column = model_table_column(p->table, first->name);
    if (rc != BASE_E_INVALID || !column || !cqli_column_has_index(p->table, column))
        return rc;
    base_err_clear(p->err);
    select->reversed = false;
    select->order_count = 0;
    return prepare_ranks(p, select);
}
