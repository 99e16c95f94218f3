/* Translates read commands into SELECTs on one partition, several partitions or a token range.
 * Where CQL cannot express a restriction, the SELECT is wider and rows.c drops the rows outside the
 * slices.
 *
 * A command has `no_index` set if its rows will be merged with the buffered writes of the session's
 * transaction. The server must then neither filter nor limit them. */
#include "cql/auth/masks.h"
#include "features/driver/driver_private.h"
#include "model/row/index_terms.h"
#include "model/schema/sasi.h"
#include "model/type/key.h"

#define OPERAND_LEN_MAX 1024 /* bytes: storage-attached indexes may skip longer values */

/* Returns true if the column must be selected. Static columns always are, because a static value
 * makes a partition without rows appear as one row. */
static bool is_wanted(const struct model_read *cmd, const struct model_column *column)
{
    bool wanted = !cmd->columns || column->kind == MODEL_COLUMN_STATIC;
    for (size_t i = 0; i < cmd->column_count && !wanted; i++)
        wanted = cmd->columns[i] == column->id;
    for (size_t i = 0; i < cmd->filter_count && !wanted; i++)
        wanted = cmd->filters[i].column == column->id;
    return wanted;
}

int driveri_select_columns(struct base_arena *arena, const struct model_table *table,
                           const struct model_read *cmd, bool element_times,
                           struct driveri_selection *out)
{
    *out = (struct driveri_selection){
        .items = base_arena_alloc(arena, table->column_count * sizeof *out->items),
        .statics_only = cmd->slices.count == 0,
    };
    if (!out->items)
        return BASE_E_NOMEM;

    /* The partition key is not selected if the read already names the partition. */
    size_t keys = table->partition_key_count, rows = keys + table->clustering_count;
    bool keyless = cmd->pkey.len && !out->statics_only && table->clustering_count;
    out->key_count = keyless ? 0 : keys;
    for (size_t i = keyless ? keys : 0; i < (out->statics_only ? keys : rows); i++)
        out->items[out->count++] = (struct driveri_selected){.column = &table->columns[i]};

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[table->columns_by_id[i]];
        bool is_static = column->kind == MODEL_COLUMN_STATIC;
        if ((!is_static && (column->kind != MODEL_COLUMN_REGULAR || out->statics_only)) ||
            !is_wanted(cmd, column))
            continue;
        bool times = cmd->times && (element_times || !model_type_is_multicell(column->type)) &&
                     column->type->kind != MODEL_TYPE_COUNTER;
        out->items[out->count++] = (struct driveri_selected){.column = column, .times = times};
    }

    /* A column with times also returns its WRITETIME and its TTL. */
    for (size_t i = 0; i < out->count; i++)
        out->cell_count += out->items[i].times ? 3 : 1;
    return BASE_OK;
}

/* Appends a call on the column `name`. `function` includes the opening parenthesis. */
static void put_call(struct driveri_statement *s, const char *function, struct base_slice name)
{
    driveri_put_text(s, function);
    driveri_put_name(s, name);
    driveri_put_text(s, ")");
}

/* Appends a condition on the partition key's token. `op` includes the closing parenthesis of
 * token(). */
static void put_token_condition(struct driveri_statement *s, const struct model_table *table,
                                const char *op, int64_t token)
{
    driveri_put_where(s);
    for (size_t i = 0; i < table->partition_key_count; i++) {
        driveri_put_text(s, i ? ", " : "token(");
        driveri_put_name(s, table->columns[i].name);
    }
    driveri_put_text(s, op);
    driveri_put_bigint(s, token);
}

static bool is_single_row(const struct model_range *range)
{
    return range->lo.len && base_slice_equal(range->lo, range->hi);
}

/* Appends the conditions for the slices that start at number `at`, in reading order. Stores the
 * number of slices covered, which is at most `max`, in *count. */
static int put_slices(struct driveri_statement *s, const struct model_table *table,
                      const struct model_read *cmd, size_t at, size_t max, size_t *count,
                      struct base_err *err)
{
    const struct model_slices *slices = &cmd->slices;
    size_t i = cmd->reversed ? slices->count - 1 - at : at, n = 0;
    size_t left = slices->count - at;
    bool is_widened = false;
    if (at == 0 && left > 1 && table->clustering_count > 1)
        BASE_TRY(driveri_find_widened_slice(s, table, slices, &is_widened, err));
    if (is_widened) { /* Separate queries could overlap and return a row twice. */
        const struct model_range all = {slices->ranges[0].lo, slices->ranges[left - 1].hi};
        *count = left;
        return driveri_put_range(s, table, &all, false, err);
    }
    while (n < left && n < max && is_single_row(&slices->ranges[cmd->reversed ? i - n : i + n]))
        n++;
    *count = n > 1 ? n : 1;
    return n > 1
               ? driveri_put_rows(s, table, &slices->ranges[cmd->reversed ? i - n + 1 : i], n, err)
               : driveri_put_range(s, table, &slices->ranges[i], false, err);
}

static bool is_whole_partition(const struct model_slices *slices)
{
    return slices->count == 1 && !slices->ranges[0].lo.len && !slices->ranges[0].hi.len;
}

bool driveri_select_needs_static_row(const struct model_table *table, const struct model_read *cmd)
{
    return cmd->no_index && table->static_count && cmd->slices.count &&
           !is_whole_partition(&cmd->slices);
}

/* Returns the CQL operator of an equality or a bound, or NULL for other filters. */
static const char *get_operator(enum model_filter_op op)
{
    return op == MODEL_FILTER_EQ   ? " = "
           : op == MODEL_FILTER_LT ? " < "
           : op == MODEL_FILTER_LE ? " <= "
           : op == MODEL_FILTER_GT ? " > "
           : op == MODEL_FILTER_GE ? " >= "
                                   : NULL;
}

/* Returns the storage-attached or the legacy index on the column's whole value, or NULL. */
static const struct model_index *find_value_index(const struct model_table *table,
                                                  const struct model_column *column,
                                                  bool storage_attached)
{
    for (size_t i = 0; i < table->index_count; i++) {
        const struct model_index *index = &table->indexes[i];
        if (index->column == column->id && index->target == MODEL_INDEX_VALUE &&
            (index->index_class.len > 0) == storage_attached)
            return index;
    }
    return NULL;
}

/* It serves ranges of inet too, but not in the type's order if IPv4 and IPv6 addresses are
 * mixed. */
bool driveri_has_indexed_ranges(const struct model_type *type)
{
    return model_type_traits[type->kind]->number || type->kind == MODEL_TYPE_TIMESTAMP ||
           type->kind == MODEL_TYPE_DATE || type->kind == MODEL_TYPE_TIME ||
           type->kind == MODEL_TYPE_TIMEUUID;
}

/* In a table with static columns, a storage-attached index of Cassandra 5.0 misses most rows of the
 * SSTables that were flushed under another such index before it was built. */
static bool has_unreliable_index(const struct model_table *table, const struct model_column *column)
{
    return table->static_count && find_value_index(table, column, true);
}

/* Returns true if the server may lose rows when it evaluates an equality on the column. Indexes may
 * look up the bytes, which differ between equal composite values. A legacy index also does so for
 * decimals, and on a partition key column it misses partitions that have only a static row. A SASI
 * index returns no rows while it is being built. */
static bool is_equality_unreliable(const struct model_table *table,
                                   const struct model_column *column)
{
    return column->type->param_count > 0 || model_sasi_find(table, column->id, false) ||
           has_unreliable_index(table, column) ||
           (find_value_index(table, column, false) &&
            (column->type->kind == MODEL_TYPE_DECIMAL ||
             (column->kind == MODEL_COLUMN_PARTITION_KEY && table->static_count)));
}

const struct model_index *driveri_find_server_index(const struct model_table *table,
                                                    const struct model_filter *filter)
{
    const struct model_column *column = model_table_column_by_id(table, filter->column);
    if (!column || !get_operator(filter->op) || model_sasi_find(table, column->id, false) ||
        has_unreliable_index(table, column))
        return NULL;
    const struct model_index *attached = find_value_index(table, column, true);
    if (filter->op != MODEL_FILTER_EQ)
        return driveri_has_indexed_ranges(column->type) ? attached : NULL;
    if (is_equality_unreliable(table, column))
        return NULL;
    const struct model_index *legacy = find_value_index(table, column, false);
    return legacy ? legacy : attached; /* Cassandra prefers a legacy index. */
}

static bool has_clustering_filter(const struct model_table *table, const struct model_read *cmd)
{
    for (size_t i = 0; i < cmd->filter_count; i++) {
        const struct model_column *column = model_table_column_by_id(table, cmd->filters[i].column);
        if (column && column->kind == MODEL_COLUMN_CLUSTERING)
            return true;
    }
    return false;
}

/* Returns true if filter `i` is superseded by another one on its column. CQL allows one equality,
 * or one lower and one upper bound. The first equality or the tightest bound is kept. */
static bool is_superseded(const struct model_read *cmd, size_t i, const struct model_type *type)
{
    const struct model_filter *filter = &cmd->filters[i];
    for (size_t k = 0; k < cmd->filter_count; k++) {
        const struct model_filter *other = &cmd->filters[k];
        if (other->column == filter->column && other->op == MODEL_FILTER_EQ &&
            (filter->op != MODEL_FILTER_EQ || k < i))
            return true;
        if (!model_index_bounds_same_column(filter, other) ||
            model_index_is_lower_bound(other->op) != model_index_is_lower_bound(filter->op))
            continue;
        const int order = model_value_compare(type, other->operand, filter->operand);
        if (order == 0 ? k < i : (order > 0) == model_index_is_lower_bound(filter->op))
            return true;
    }
    return false;
}

/* Returns true if filter `i` can be added to the SELECT without making it invalid or losing rows.
 * CQL does not combine an index with IN or ORDER BY, and indexes omit empty and long values. */
static bool can_push_filter(const struct model_table *table, const struct model_read *cmd, size_t i)
{
    const struct model_filter *filter = &cmd->filters[i];
    const struct model_column *column = model_table_column_by_id(table, filter->column);
    if (cmd->no_index || cmd->reversed || cmd->row_keys.len || cmd->slices.count != 1 || !column ||
        filter->operand.len == 0 || filter->operand.len > OPERAND_LEN_MAX)
        return false;

    if (filter->op == MODEL_FILTER_EQ ? is_equality_unreliable(table, column)
                                      : !driveri_find_server_index(table, filter))
        return false;
    if (is_superseded(cmd, i, column->type))
        return false;

    switch (column->kind) {
    case MODEL_COLUMN_PARTITION_KEY:
        return !cmd->pkey.len && !cmd->start_pkey.len && cmd->token_after == INT64_MIN &&
               cmd->token_upto == INT64_MAX;
    case MODEL_COLUMN_CLUSTERING:
        return is_whole_partition(&cmd->slices);
    case MODEL_COLUMN_STATIC:
        /* A legacy index on a static column can miss rows under a clustering restriction. */
        return !find_value_index(table, column, false) ||
               (is_whole_partition(&cmd->slices) && !has_clustering_filter(table, cmd));
    case MODEL_COLUMN_REGULAR:
        break;
    }
    return true;
}

bool driveri_has_only_attached_filters(const struct model_table *table,
                                       const struct model_read *cmd)
{
    for (size_t i = 0; i < cmd->filter_count; i++) {
        const struct model_index *index = driveri_find_server_index(table, &cmd->filters[i]);
        if (!index || !index->index_class.len || !can_push_filter(table, cmd, i))
            return false;
    }
    return true;
}

static void put_filter(struct driveri_statement *s, const struct model_table *table,
                       const struct model_filter *filter)
{
    driveri_put_where(s);
    driveri_put_name(s, model_table_column_by_id(table, filter->column)->name);
    driveri_put_text(s, get_operator(filter->op));
    driveri_put_value(s, filter->operand, false);
}

/* Appends the equalities and bounds that an index may answer, and returns true if there is one. The
 * reader evaluates all filters again, so the server may return too many rows, as a case-insensitive
 * index does. An upper bound may omit empty values, which are NULL in SQL. */
static bool put_filters(struct driveri_statement *s, const struct model_table *table,
                        const struct model_read *cmd)
{
    bool any = false;
    for (size_t i = 0; i < cmd->filter_count; i++) {
        if (!can_push_filter(table, cmd, i))
            continue;
        put_filter(s, table, &cmd->filters[i]);
        any = true;
    }
    return any;
}

/* Like put_filters(), but appends only what a scan may have without ALLOW FILTERING: the filters
 * that the index of one column answers. */
static void put_indexed_filters(struct driveri_statement *s, const struct model_table *table,
                                const struct model_read *cmd)
{
    const struct model_index *chosen = NULL;
    for (size_t i = 0; i < cmd->filter_count; i++) {
        const struct model_index *index = driveri_find_server_index(table, &cmd->filters[i]);
        if (!index || (chosen && index != chosen) || !can_push_filter(table, cmd, i))
            continue;
        chosen = index;
        put_filter(s, table, &cmd->filters[i]);
    }
}

/* Appends an ORDER BY that reverses the table's clustering order. */
static void put_reversed_order(struct driveri_statement *s, const struct model_table *table)
{
    for (size_t i = 0; i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        driveri_put_text(s, i ? ", " : " ORDER BY ");
        driveri_put_name(s, column->name);
        driveri_put_text(s, column->descending ? " ASC" : " DESC");
    }
}

/* Returns the range to select from each of several partitions: from the first slice to the last,
 * or everything if the static row must be seen. */
static struct model_range get_covering_range(const struct model_table *table,
                                             const struct model_read *cmd)
{
    const struct model_slices *slices = &cmd->slices;
    return slices->count && !driveri_select_needs_static_row(table, cmd)
               ? (struct model_range){slices->ranges[0].lo, slices->ranges[slices->count - 1].hi}
               : (struct model_range){0};
}

/* Returns whether the server may answer a scan's clustering range from a SASI index. */
static bool has_clustering_sasi(const struct model_table *table)
{
    for (size_t i = 0; i < table->clustering_count; i++)
        if (model_sasi_find(table, table->columns[table->partition_key_count + i].id, false))
            return true;
    return false;
}

/* Consumes one entry of model_read.row_keys, and appends the conditions that select its row. */
static int put_next_row(struct driveri_statement *s, const struct model_table *table,
                        struct base_reader *keys, struct base_err *err)
{
    struct base_slice pkey = {0}, ckey = {0};
    const bool has_entry = base_get_bytes(keys, &pkey) && base_get_bytes(keys, &ckey);
    BASE_ASSERT(has_entry);
    BASE_TRY(driveri_put_partition(s, table, pkey, err));
    return table->clustering_count
               ? driveri_put_range(s, table, &(struct model_range){ckey, ckey}, true, err)
               : BASE_OK;
}

static void put_selectors(struct driveri_statement *s, const struct driveri_selection *selection)
{
    for (size_t i = 0; i < selection->count; i++) {
        const struct driveri_selected *item = &selection->items[i];
        driveri_put_text(s, i ? ", " : "");
        driveri_put_name(s, item->column->name);
        if (item->is_masked)
            driveri_put_text(s, " AS " CQL_UNMASKED_ALIAS);
        if (item->times) {
            put_call(s, ", WRITETIME(", item->column->name);
            put_call(s, ", TTL(", item->column->name);
        }
    }
}

/* Appends the conditions that restrict a scan to its token range, from where it resumes. */
static void put_token_range(struct driveri_statement *s, const struct model_table *table,
                            const struct model_read *cmd)
{
    int64_t after = cmd->token_after;
    if (cmd->start_pkey.len >= 8 && model_token_get(cmd->start_pkey.data) > after)
        after = model_token_get(cmd->start_pkey.data) - 1;

    if (after != INT64_MIN)
        put_token_condition(s, table, ") > ", after);
    if (cmd->token_upto != INT64_MAX)
        put_token_condition(s, table, ") <= ", cmd->token_upto);
}

int driveri_put_select(struct driveri_statement *s, const struct model_table *table,
                       const struct model_read *cmd, const struct driveri_selection *selection,
                       const struct driveri_select_limits *limits,
                       struct driveri_select_position *position, struct base_err *err)
{
    size_t slices = cmd->slices.count, done = slices;
    bool filters = false;

    driveri_put_text(s, selection->statics_only ? "SELECT DISTINCT " : "SELECT ");
    put_selectors(s, selection);
    driveri_put_text(s, " FROM ");
    driveri_put_table(s, table);

    if (position->selects_one_row) {
        BASE_TRY(put_next_row(s, table, &position->keys, err));
    } else if (cmd->pkey.len) {
        BASE_TRY(driveri_put_partition(s, table, cmd->pkey, err));
        if (slices && !position->fetches_static_row)
            BASE_TRY(put_slices(s, table, cmd, position->slice, limits->in_values, &done, err));
        done += position->slice;
    } else if (cmd->row_keys.len) {
        const struct model_range all = get_covering_range(table, cmd);
        const size_t keys_max =
            position->keys_max < limits->in_values ? position->keys_max : limits->in_values;
        BASE_TRY(
            driveri_put_partitions(s, table, &position->keys, keys_max, &position->key_count, err));
        BASE_TRY(driveri_put_range(s, table, &all, false, err));
    } else {
        put_token_range(s, table, cmd);
        const struct model_range all = limits->forbids_filtering || has_clustering_sasi(table)
                                           ? (struct model_range){0}
                                           : get_covering_range(table, cmd);
        filters = all.lo.len || all.hi.len;
        BASE_TRY(driveri_put_range(s, table, &all, false, err));
    }

    if (!limits->forbids_filtering)
        filters |= put_filters(s, table, cmd);
    else if (!cmd->pkey.len)
        put_indexed_filters(s, table, cmd);
    if (cmd->reversed)
        put_reversed_order(s, table);
    driveri_put_text(s, position->fetches_static_row ? " LIMIT 1" : "");
    driveri_put_text(s, filters && !position->is_search ? " ALLOW FILTERING" : "");

    position->slice = done < slices ? done : 0;
    return s->rc == BASE_OK ? BASE_OK
                            : base_err_set(err, s->rc, "cannot build the SELECT statement: %s",
                                           base_err_describe(s->rc));
}
