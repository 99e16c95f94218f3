/* Row filtering and limits on a merged source, including partitions that have only a static row
 * (model/row/read.h).
 *
 * The source must contain only live cells (a merge without `keep_tombstones`), so every cell has a
 * value. A column without a cell is null, and null matches no filter.
 *
 * Filters on partition key and static columns are evaluated once per partition, and the others for
 * each row. */
#include "model/row/read.h"

#include "model/row/cell_path.h"
#include "model/row/rank.h"
#include "model/row/span.h"
#include "model/schema/table.h"
#include "model/text/analyzer.h"
#include "model/type/key.h"

#define SCRATCH_LEN_MAX ((size_t)1 << 30)

/* A reader may stop at any row without notice, so batches begin after a few rows and start small. A
 * source that refuses them is asked ever less often, and rarely if it has never returned one. */
enum {
    BATCH_FIRST_WAIT = 2,
    BATCH_LIMITED_WAIT = 1, /* for a reader that has announced how many rows it needs */
    BATCH_FIRST_BACKOFF = 16,
    BATCH_BACKOFF_MAX = 32,
    BATCH_ROWS_MIN = 2, /* a single row does not repay the cost of setting up a batch */
    BATCH_FIRST_ROWS = 16,
    BATCH_GROWTH = 8,
    BATCH_ROWS_MAX = 1024,
};

/* Spans adapt in the same way, but their waits count partitions. */
enum {
    SPAN_FIRST_WAIT = 3,
    SPAN_BACKOFF_MAX = 64,
    SPAN_ROWS_MIN = 4,
    SPAN_FIRST_ROWS = 2 * MODEL_NARROW_ROWS_MAX,
};

struct model_rows_filter {
    const struct model_filter *filter;
    const struct model_column *column;
    enum model_filter_op op; /* the filter's operator without its negation */
    bool is_negated;
    /* The operand encoded as a cell path, for CONTAINS on a set and CONTAINS KEY on a map. For
     * ENTRY, the key. */
    struct base_buf path;
    struct base_arena arena;
    struct base_slice *values; /* for IN: the sorted values, in the arena */
    size_t value_count;
    /* With an analysis: the analyzed operand, and working space for a value and its analysis. */
    struct base_buf analyzed_operand, element, analyzed;
};

/* Filter preparation. */

/* Returns whether the operator looks for a set element or a map key, which a cell stores as its
 * path. */
static bool needs_path(enum model_filter_op op, const struct model_type *type)
{
    return (op == MODEL_FILTER_CONTAINS && type->kind == MODEL_TYPE_SET) ||
           ((op == MODEL_FILTER_CONTAINS_KEY || op == MODEL_FILTER_ENTRY) &&
            type->kind == MODEL_TYPE_MAP);
}

static bool is_op_valid_for_type(enum model_filter_op op, const struct model_type *type)
{
    if (op == MODEL_FILTER_CONTAINS)
        return model_type_is_collection(type);
    if (op == MODEL_FILTER_CONTAINS_KEY)
        return type->kind == MODEL_TYPE_MAP;
    if (op == MODEL_FILTER_ENTRY)
        return type->kind == MODEL_TYPE_MAP && model_type_is_multicell(type);
    if (op == MODEL_FILTER_LIKE)
        return model_type_is_textual(type);
    return (model_filter_is_comparison(op) || op == MODEL_FILTER_IN) &&
           !model_type_is_multicell(type);
}

/* Returns the type of the filter's operand, or of each of its values for IN. */
static const struct model_type *get_operand_type(enum model_filter_op op,
                                                 const struct model_type *type)
{
    if (op == MODEL_FILTER_CONTAINS_KEY)
        return type->params[0];
    if (op == MODEL_FILTER_CONTAINS || op == MODEL_FILTER_ENTRY)
        return type->params[type->kind == MODEL_TYPE_MAP ? 1 : 0];
    return type;
}

/* Returns INVALID unless the filter's operator and analysis suit the column. */
static int check_operator(const struct model_filter *filter, const struct model_column *column,
                          struct base_err *err)
{
    const enum model_filter_op op = model_filter_strip_not(filter->op);
    if (is_op_valid_for_type(op, column->type) &&
        (!filter->analysis ||
         ((op == MODEL_FILTER_EQ || op == MODEL_FILTER_NE || op == MODEL_FILTER_LIKE ||
           op == MODEL_FILTER_CONTAINS || op == MODEL_FILTER_CONTAINS_KEY) &&
          model_type_is_textual(get_operand_type(op, column->type)))))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "filter operator %d is not valid for the type of column %.*s", (int)op,
                        BASE_SLICE_ARG(column->name));
}

int model_filter_get_values(const struct model_filter *filter, const struct model_type *type,
                            struct base_arena *arena, struct base_slice **values, size_t *count)
{
    struct base_slice value;
    size_t n = 0;
    for (struct base_reader in = base_reader(filter->operand); base_reader_left(&in); n++)
        if (!base_get_bytes(&in, &value))
            return BASE_E_INVALID;
    if (!(*values = base_arena_alloc(arena, (n + 1) * sizeof **values)))
        return BASE_E_NOMEM;
    n = 0;
    for (struct base_reader in = base_reader(filter->operand); base_get_bytes(&in, &value);)
        (*values)[n++] = value;
    *count = model_values_sort(type, *values, n);
    return BASE_OK;
}

struct model_like model_like_parse(struct base_slice pattern)
{
    struct model_like like = {.text = pattern, .any_start = pattern.len && pattern.data[0] == '%'};
    if (like.any_start)
        like.text = base_slice(pattern.data + 1, pattern.len - 1);
    like.any_end = like.text.len && pattern.data[pattern.len - 1] == '%';
    like.text.len -= like.any_end;
    return like;
}

bool model_like_matches(struct model_like like, struct base_slice value)
{
    const size_t len = like.text.len;
    const bool fits = like.any_start || like.any_end ? value.len >= len : value.len == len;
    if (!fits || len == 0)
        return fits;
    if (like.any_start && like.any_end)
        return memmem(value.data, value.len, like.text.data, len) != NULL;
    return memcmp(value.data + (like.any_start ? value.len - len : 0), like.text.data, len) == 0;
}

static int prepare_filter(const struct model_rows *rows, const struct model_filter *filter,
                          struct model_rows_filter *out, struct base_err *err)
{
    const struct model_table *table = rows->table;
    out->filter = filter;
    out->op = model_filter_strip_not(filter->op);
    out->is_negated = out->op != filter->op;
    out->column = model_table_column_by_id(table, filter->column);

    base_buf_init(&out->path, MODEL_PATH_LEN_MAX);
    base_buf_init(&out->analyzed_operand, SCRATCH_LEN_MAX);
    base_buf_init(&out->element, SCRATCH_LEN_MAX);
    base_buf_init(&out->analyzed, SCRATCH_LEN_MAX);
    base_arena_init(&out->arena);

    if (!out->column)
        return base_err_set(err, BASE_E_INVALID,
                            "filter refers to column %u, which does not exist in table %.*s",
                            filter->column, BASE_SLICE_ARG(table->name));
    const struct model_type *type = out->column->type;
    BASE_TRY(check_operator(filter, out->column, err));

    /* The operand is converted once, into the form that the evaluation compares. */
    base_err_clear(err);
    int rc = BASE_OK;
    if (filter->analysis) {
        const struct base_slice text =
            out->op == MODEL_FILTER_LIKE ? model_like_parse(filter->operand).text : filter->operand;
        rc = model_analyze_text(filter->analysis, text, &out->analyzed_operand);
    } else if (out->op == MODEL_FILTER_IN) {
        rc = model_filter_get_values(filter, type, &out->arena, &out->values, &out->value_count);
    } else if (model_type_is_multicell(type) && needs_path(out->op, type)) {
        rc = model_path_put(type, out->op == MODEL_FILTER_ENTRY ? filter->element : filter->operand,
                            &out->path, NULL, err);
    }

    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "filter on column %.*s", BASE_SLICE_ARG(out->column->name));
}

static void free_filters(struct model_rows *rows)
{
    for (size_t i = 0; i < rows->cmd->filter_count && rows->filters[i].filter; i++) {
        struct model_rows_filter *f = &rows->filters[i];
        base_buf_fini(&f->path);
        base_buf_fini(&f->analyzed_operand);
        base_buf_fini(&f->element);
        base_buf_fini(&f->analyzed);
        base_arena_fini(&f->arena);
    }
    free(rows->filters);
    rows->filters = NULL;
}

static int prepare_filters(struct model_rows *rows, struct base_err *err)
{
    rows->filters = calloc(rows->cmd->filter_count, sizeof *rows->filters);
    if (!rows->filters)
        return base_err_set(err, BASE_E_NOMEM, "prepare %zu filters: out of memory",
                            rows->cmd->filter_count);
    for (size_t i = 0; i < rows->cmd->filter_count; i++) {
        int rc = prepare_filter(rows, &rows->cmd->filters[i], &rows->filters[i], err);
        if (rc != BASE_OK) {
            free_filters(rows);
            return rc;
        }
    }
    return BASE_OK;
}

/* Filter evaluation. */

/* Sets *holds to whether a value or element equals the operand, under the filter's analysis. */
static int equals_operand(struct model_rows_filter *f, struct base_slice value, bool *holds)
{
    if (!f->filter->analysis) {
        const struct model_type *type = get_operand_type(f->op, f->column->type);
        *holds = model_value_compare(type, value, f->filter->operand) == 0;
        return BASE_OK;
    }
    base_buf_reset(&f->analyzed);
    const int rc = model_analyze_text(f->filter->analysis, value, &f->analyzed);
    *holds = base_slice_equal(base_buf_view(&f->analyzed), base_buf_view(&f->analyzed_operand));
    return rc;
}

/* Evaluates CONTAINS or CONTAINS KEY on a frozen collection. In a map, the even elements are
 * keys. */
static int evaluate_frozen_contains(struct model_rows_filter *f, struct base_slice value,
                                    bool *holds)
{
    const struct model_type *type = f->column->type;
    bool map = type->kind == MODEL_TYPE_MAP, keys = f->op == MODEL_FILTER_CONTAINS_KEY;
    struct model_elements it;
    int rc = model_elements_begin(&it, type, value) ? BASE_OK : BASE_E_CORRUPT;
    *holds = false;
    for (size_t i = 0; rc == BASE_OK && it.left > 0 && !*holds; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return BASE_E_CORRUPT;
        if ((!map || (i % 2 == 0) == keys) && !is_null)
            rc = equals_operand(f, element, holds);
    }
    *holds = *holds != f->is_negated;
    return rc;
}

/* Returns whether any token of the value matches any token of the pattern. */
static bool has_token_like(struct base_slice value, struct model_like like,
                           struct base_slice delimiter)
{
    for (struct base_slice pattern = like.text; model_take_token(&pattern, delimiter, &like.text);)
        for (struct base_slice rest = value, token; model_take_token(&rest, delimiter, &token);)
            if (model_like_matches(like, token))
                return true;
    return false;
}

static int evaluate_like(struct model_rows_filter *f, struct base_slice value, bool *holds)
{
    struct model_like like = model_like_parse(f->filter->operand);
    if (f->filter->analysis) {
        base_buf_reset(&f->analyzed);
        BASE_TRY(model_analyze_text(f->filter->analysis, value, &f->analyzed));
        value = base_buf_view(&f->analyzed);
        like.text = base_buf_view(&f->analyzed_operand);
    }
    const struct base_slice delimiter = f->filter->element;
    *holds =
        delimiter.len ? has_token_like(value, like, delimiter) : model_like_matches(like, value);
    return BASE_OK;
}

/* Evaluates the filter on a whole serialized value. */
static int evaluate_value(struct model_rows_filter *f, struct base_slice value, bool *holds)
{
    const struct model_type *type = f->column->type;
    if (f->op == MODEL_FILTER_CONTAINS || f->op == MODEL_FILTER_CONTAINS_KEY)
        return evaluate_frozen_contains(f, value, holds);
    if (f->op == MODEL_FILTER_LIKE)
        return evaluate_like(f, value, holds);
    if (f->filter->analysis) {
        BASE_TRY(equals_operand(f, value, holds));
        *holds = *holds != (f->op == MODEL_FILTER_NE);
        return BASE_OK;
    }
    *holds = f->op == MODEL_FILTER_IN
                 ? model_values_contain(type, f->values, f->value_count, value) != f->is_negated
                 : model_filter_accepts_order(f->op,
                                              model_value_compare(type, value, f->filter->operand));
    return BASE_OK;
}

/* Evaluates the filter on a counter's total, as CQL does. */
static int evaluate_counter(struct model_rows_filter *f, struct base_slice context, bool *holds)
{
    uint8_t value[8];
    int64_t total;
    if (!model_counter_total(context, &total))
        return BASE_E_CORRUPT;
    base_put_be64(value, (uint64_t)total);
    return evaluate_value(f, base_slice(value, sizeof value), holds);
}

/* Evaluates the filter, without its negation, on one cell of a non-frozen collection. */
static int evaluate_element(struct model_rows_filter *f, const struct model_cell *cell, bool *holds)
{
    struct base_slice element = cell->value;
    *holds = f->path.len && base_slice_equal(cell->path, base_buf_view(&f->path));
    if (f->path.len && (f->op != MODEL_FILTER_ENTRY || !*holds))
        return BASE_OK;
    if (f->filter->analysis && needs_path(f->op, f->column->type)) {
        base_buf_reset(&f->element);
        BASE_TRY(model_path_get(f->column->type, cell, &f->element, &element, NULL));
    }
    return equals_operand(f, element, holds);
}

/* Evaluates a filter on a regular or static column of the encoded row, which may be empty. */
static int evaluate_cells(struct model_rows_filter *f, struct base_slice encoded, bool *holds)
{
    struct model_cells it;
    struct model_cell cell;
    int more;
    *holds = false;

    if (encoded.len == 0)
        return BASE_OK;
    if (!model_cells_open(encoded, &it))
        return BASE_E_CORRUPT;

    /* Most cells are plain, and need no struct model_cell. */
    const bool multicell = model_type_is_multicell(f->column->type);
    struct model_cells ahead = it;
    for (struct base_slice value;
         !multicell && model_cells_next_plain(&ahead, &value) && ahead.column <= f->column->id;
         it = ahead)
        if (ahead.column == f->column->id)
            return evaluate_value(f, value, holds);

    while ((more = model_cells_next(&it, &cell)) > 0 && cell.column <= f->column->id) {
        if (cell.column != f->column->id || !model_cell_is_live(&cell))
            continue;
        if (cell.flags & MODEL_CELL_COUNTER)
            return evaluate_counter(f, cell.value, holds);
        if (!multicell)
            return evaluate_value(f, cell.value, holds);

        bool is_found;
        BASE_TRY(evaluate_element(f, &cell, &is_found));
        if (is_found) {
            *holds = !f->is_negated;
            return BASE_OK;
        }
        if (f->is_negated &&
            (f->op != MODEL_FILTER_ENTRY || base_slice_equal(cell.path, base_buf_view(&f->path))))
            *holds = true; /* unless a later cell has the operand */
    }
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

static int evaluate_clustering(struct model_rows *rows, struct model_rows_filter *f,
                               struct base_slice ckey, bool *holds, struct base_err *err)
{
    const struct model_table *table = rows->table;
    struct base_reader in = base_reader(ckey);
    *holds = false;

    for (size_t i = 0; i <= f->column->position; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        bool empty;
        uint8_t position;
        base_buf_reset(&rows->scratch);
        BASE_TRY(model_ckey_get(column->type, column->descending, &in, &rows->scratch, &empty,
                                &position, err));
        if (position != 0)
            return base_err_set(
                err, BASE_E_CORRUPT,
                "corrupt clustering key in table %.*s: found %zu components, expected %zu",
                BASE_SLICE_ARG(table->name), i, table->clustering_count);
    }

    return evaluate_value(f, base_buf_view(&rows->scratch), holds);
}

static int evaluate_partition_key(struct model_rows *rows, struct model_rows_filter *f, bool *holds,
                                  struct base_err *err)
{
    struct base_slice value;
    *holds = false;
    BASE_TRY(model_pkey_get_value(rows->partition.pkey, rows->table->partition_key_count,
                                  f->column->position, &rows->scratch, &value, err));
    return evaluate_value(f, value, holds);
}

static bool is_partition_level(const struct model_column *column)
{
    return column->kind == MODEL_COLUMN_PARTITION_KEY || column->kind == MODEL_COLUMN_STATIC;
}

/* Evaluates the partition-level filters if `row` is NULL, and otherwise the row-level filters. */
static int evaluate_filters(struct model_rows *rows, const struct model_item *row, bool *all_match,
                            struct base_err *err)
{
    *all_match = true;
    for (size_t i = 0; i < rows->cmd->filter_count && *all_match; i++) {
        struct model_rows_filter *f = &rows->filters[i];
        int rc = BASE_OK;
        if (is_partition_level(f->column) != !row)
            continue;

        base_err_clear(err);
        if (f->column->kind == MODEL_COLUMN_PARTITION_KEY)
            rc = evaluate_partition_key(rows, f, all_match, err);
        else if (f->column->kind == MODEL_COLUMN_CLUSTERING)
            rc = evaluate_clustering(rows, f, row->ckey, all_match, err);
        else
            rc = evaluate_cells(f, row ? row->row : rows->partition.static_row, all_match);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "filter on column %.*s", BASE_SLICE_ARG(f->column->name));
    }
    return BASE_OK;
}

/* Returns whether a static row may be returned on its own. This requires that the slices select all
 * rows or none, and that no filter needs a row. */
static bool allows_static_only_row(const struct model_rows *rows)
{
    const struct model_slices *slices = &rows->cmd->slices;
    if (slices->count > 1 ||
        (slices->count == 1 && (slices->ranges[0].lo.len || slices->ranges[0].hi.len)))
        return false;
    for (size_t i = 0; i < rows->cmd->filter_count; i++) {
        if (!is_partition_level(rows->filters[i].column))
            return false;
    }
    return true;
}

/* Iteration. */

size_t model_read_list_needed_columns(const struct model_read *cmd, uint32_t *ids)
{
    size_t count = cmd->column_count;
    memcpy(ids, cmd->columns, count * sizeof *ids);
    for (size_t i = 0; i < cmd->filter_count; i++) {
        const uint32_t id = cmd->filters[i].column;
        size_t at = 0;
        while (at < count && ids[at] < id)
            at++;
        if (at < count && ids[at] == id)
            continue;
        memmove(ids + at + 1, ids + at, (count++ - at) * sizeof *ids);
        ids[at] = id;
    }
    return count;
}

static bool reveals_column(const struct model_read *cmd, const struct model_column *column)
{
    bool found = !cmd->columns || model_column_is_key(column) ||
                 (cmd->rank && cmd->rank->order.column == column->id);
    for (size_t i = 0; !found && i < cmd->column_count; i++)
        found = cmd->columns[i] == column->id;
    for (size_t i = 0; !found && i < cmd->filter_count; i++)
        found = cmd->filters[i].column == column->id;
    return found;
}

const struct model_column *model_read_find_masked(const struct model_read *cmd,
                                                  const struct model_table *table,
                                                  const struct model_table *owner)
{
    for (size_t i = 0; owner->has_masks && i < table->column_count; i++) {
        const struct model_column *column = model_table_column_by_id(owner, table->columns[i].id);
        if (column && column->mask.len && reveals_column(cmd, &table->columns[i]))
            return column;
    }
    return NULL;
}

bool model_read_project(struct model_read *cmd, const struct model_table *table, uint32_t *ids)
{
    const size_t key_count = table->partition_key_count + table->clustering_count;
    const size_t count = model_read_list_needed_columns(cmd, ids);
    size_t needed_count = key_count;
    for (size_t i = 0; i < count; i++) {
        const struct model_column *column = model_table_column_by_id(table, ids[i]);
        needed_count += column && column >= table->columns + key_count;
    }
    if (needed_count == table->column_count)
        return false;
    cmd->columns = ids;
    cmd->column_count = count;
    return true;
}

void model_rows_open(struct model_rows *rows, const struct model_read *cmd,
                     const struct model_table *table, struct model_source *merged)
{
    /* Each member is set once, because clearing the whole struct first costs twice as much. */
    rows->cmd = cmd;
    rows->table = table;
    rows->source = merged;
    rows->partition = (struct model_partition){0};
    rows->rows_left = cmd->row_limit;
    rows->partition_rows_left = rows->partition_rows_seen = rows->size_bytes = 0;
    rows->in_partition = rows->stopped = rows->more = rows->holds = false;
    rows->filters = NULL;
    rows->scratch = rows->last = rows->last_static = (struct base_buf){.len_max = SCRATCH_LEN_MAX};

    /* A reader that has announced how many rows it needs gets most of them in one batch. */
    const bool is_limited = cmd->row_limit != UINT64_MAX;
    rows->batch_wait = is_limited ? BATCH_LIMITED_WAIT : BATCH_FIRST_WAIT;
    rows->batch_backoff = BATCH_FIRST_BACKOFF;
    rows->batch_rows_max = is_limited ? BATCH_FIRST_ROWS * BATCH_GROWTH : BATCH_FIRST_ROWS;

    rows->span = NULL;
    rows->span_wait = SPAN_FIRST_WAIT;
    rows->span_backoff = 0;
    rows->span_rows_max = SPAN_FIRST_ROWS;
}

void model_rows_feed_page(struct model_rows *rows, struct model_source *merged, bool more)
{
    BASE_ASSERT(!rows->in_partition && !rows->stopped);
    rows->source = merged;
    rows->more = more;
}

/* Saves the current partition's key, because the next page may continue it. If `holds` is set, also
 * holds back its static row. */
static int save_last_partition(struct model_rows *rows, bool holds, struct base_err *err)
{
    base_buf_reset(&rows->last);
    base_buf_reset(&rows->last_static);
    int rc = base_buf_put_slice(&rows->last, rows->partition.pkey);
    if (rc == BASE_OK && holds)
        rc = base_buf_put_slice(&rows->last_static, rows->partition.static_row);
    rows->holds = holds && rc == BASE_OK;
    return base_err_explain(err, rc, "copy partition key");
}

/* Returns the held-back static row, after the next page turned out not to continue its
 * partition. */
static int emit_held_row(struct model_rows *rows, struct model_live_row *out)
{
    *out = (struct model_live_row){.pkey = base_buf_view(&rows->last),
                                   .static_row = base_buf_view(&rows->last_static)};
    BASE_ASSERT(rows->last.len > 0 && rows->rows_left > 0);
    rows->holds = false;
    rows->rows_left--;
    rows->size_bytes += out->pkey.len + out->static_row.len;
    return BASE_OK;
}

/* Returns a row of the current partition in `*out` and counts it against the limits. */
static inline int emit_row(struct model_rows *rows, struct base_slice ckey, struct base_slice row,
                           struct model_live_row *out)
{
    *out =
        (struct model_live_row){rows->partition.pkey, rows->partition.static_row, ckey, row, NULL};
    rows->rows_left--;
    rows->partition_rows_left--;
    rows->partition_rows_seen++;
    rows->size_bytes += rows->partition.pkey.len + ckey.len + row.len;
    if (rows->partition_rows_seen == 1)
        rows->size_bytes += rows->partition.static_row.len;
    return BASE_OK;
}

/* Advances to the next partition that matches the partition-level filters. Clears `in_partition` at
 * the end. */
static int next_partition(struct model_rows *rows, struct base_err *err)
{
    bool all_match = true;
    rows->in_partition = false;

    do {
        if (BASE_UNLIKELY(rows->more && !rows->holds && rows->partition.pkey.len &&
                          !base_slice_equal(rows->partition.pkey, base_buf_view(&rows->last))))
            BASE_TRY(save_last_partition(rows, false, err));
        BASE_TRY(rows->source->ops->partition(rows->source, &rows->partition, err));
        if (rows->partition.pkey.len == 0)
            return BASE_OK;
        if (rows->filters)
            BASE_TRY(evaluate_filters(rows, NULL, &all_match, err));
    } while (!all_match);

    rows->in_partition = true;
    if (BASE_UNLIKELY(rows->last.len &&
                      base_slice_equal(rows->partition.pkey, base_buf_view(&rows->last)))) {
        rows->holds = false; /* the partition continues; keep its counts, decide at its end */
        return BASE_OK;
    }

    rows->partition_rows_seen = 0;
    rows->partition_rows_left = rows->cmd->partition_row_limit;
    return BASE_OK;
}

/* Asks the source for a batch within the command's limits, and decides when to ask again. */
static int request_batch(struct model_rows *rows, struct model_batch *batch, struct base_err *err)
{
    struct model_batch_limits limits = {
        .deleted_ts = MODEL_TS_NONE, .rows_max = rows->batch_rows_max, .accepts_rows = true};
    int rc = BASE_OK;

    if (rows->rows_left < limits.rows_max)
        limits.rows_max = rows->rows_left;
    if (rows->partition_rows_left < limits.rows_max)
        limits.rows_max = rows->partition_rows_left;

    /* The rows of a batch have no size to count against a page's limit. */
    if (rows->source->ops->batch && rows->cmd->size_bytes_max == UINT64_MAX &&
        limits.rows_max >= BATCH_ROWS_MIN)
        rc = rows->source->ops->batch(rows->source, &limits, batch, err);

    /* After a refusal, ever more rows are read singly before the next request. After a success, the
     * batches grow. */
    if (batch->begin == batch->end) {
        rows->batch_wait = rows->batch_backoff - 1;
        rows->batch_backoff *= rows->batch_backoff < BATCH_BACKOFF_MAX ? 2 : 1;
    } else {
        rows->batch_wait = batch->is_interrupted;
        rows->batch_backoff = 1;
        rows->batch_rows_max *= rows->batch_rows_max < BATCH_ROWS_MAX ? BATCH_GROWTH : 1;
    }
    return rc;
}

bool model_span_serves(const struct model_read *cmd, const struct model_table *table)
{
    return !cmd->pkey.len && !cmd->reversed && !table->view && cmd->slices.count == 1 &&
           !cmd->slices.ranges[0].lo.len && !cmd->slices.ranges[0].hi.len;
}

bool model_rows_supports_spans(const struct model_rows *rows)
{
    const struct model_read *cmd = rows->cmd;
    return rows->source->ops->span && model_span_serves(cmd, rows->table) &&
           cmd->partition_row_limit == UINT64_MAX && cmd->size_bytes_max == UINT64_MAX &&
           !rows->more && !rows->last.len;
}

/* Asks the source for a span with live rows if one is due, and decides when to ask again. */
static int request_span(struct model_rows *rows, struct base_err *err)
{
    struct model_span *span = rows->span;
    if (rows->partition_rows_seen > MODEL_NARROW_ROWS_MAX || rows->rows_left < SPAN_ROWS_MIN)
        return BASE_OK;

    while (rows->span_wait == 0) {
        const uint64_t rows_max =
            rows->rows_left < rows->span_rows_max ? rows->rows_left : rows->span_rows_max;
        BASE_TRY(rows->source->ops->span(rows->source, (uint32_t)rows_max, span, err));

        if (span->consumed_count >= SPAN_ROWS_MIN) {
            rows->span_backoff = 0;
            rows->span_rows_max *= rows->span_rows_max < MODEL_SPAN_ROWS_MAX ? 2 : 1;
        } else if (span->consumed_count == 0) {
            rows->span_backoff += rows->span_backoff < SPAN_BACKOFF_MAX;
            rows->span_wait = rows->span_backoff;
        }
        if (span->count)
            return BASE_OK;
    }

    rows->span_wait--;
    return BASE_OK;
}

/* Implements model_rows_next() if `batch` is NULL, and otherwise model_rows_next_or_batch(). */
__attribute__((always_inline)) static inline int read_next(struct model_rows *rows,
                                                           struct model_live_row *out,
                                                           struct model_batch *batch,
                                                           struct base_err *err)
{
    const struct model_read *cmd = rows->cmd;
    int rc = BASE_OK;
    *out = (struct model_live_row){0};

    if (BASE_UNLIKELY(cmd->filter_count && !rows->filters))
        BASE_TRY(prepare_filters(rows, err));
    for (;;) {
        if (BASE_UNLIKELY(rows->rows_left == 0 || rows->size_bytes >= cmd->size_bytes_max)) {
            rows->stopped = true;
            return BASE_OK;
        }

        if (!rows->in_partition || rows->partition_rows_left == 0) {
            if (rows->span && ((rc = request_span(rows, err)) != BASE_OK || rows->span->count))
                return rc;
            BASE_TRY(next_partition(rows, err));
            if (BASE_UNLIKELY(rows->holds && (rows->in_partition || !rows->more)))
                return emit_held_row(rows, out);
            if (!rows->in_partition)
                return BASE_OK;
            if (BASE_UNLIKELY(rows->partition_rows_left == 0))
                continue;
        }

        if (batch && rows->batch_wait > 0) {
            rows->batch_wait--;
        } else if (batch && ((rc = request_batch(rows, batch, err)) != BASE_OK ||
                             batch->begin < batch->end)) {
            out->pkey = rows->partition.pkey;
            out->static_row = rows->partition.static_row;
            return rc;
        }

        struct model_item item;
        BASE_TRY(rows->source->ops->next(rows->source, &item, err));
        if (BASE_LIKELY(item.kind == MODEL_ITEM_ROW)) {
            bool all_match = true;
            if (rows->filters)
                BASE_TRY(evaluate_filters(rows, &item, &all_match, err));
            if (all_match)
                return emit_row(rows, item.ckey, item.row, out);
        } else if (item.kind == MODEL_ITEM_END) {
            bool is_static_only = rows->partition_rows_seen == 0 &&
                                  rows->partition.static_row.len && allows_static_only_row(rows);
            rows->in_partition = false;
            if (is_static_only && !rows->more)
                return emit_row(rows, (struct base_slice){0}, (struct base_slice){0}, out);
            if (is_static_only)
                BASE_TRY(save_last_partition(rows, true, err));
        }
    }
}

int model_rows_next(struct model_rows *rows, struct model_live_row *out, struct base_err *err)
{
    return read_next(rows, out, NULL, err);
}

int model_rows_next_or_batch(struct model_rows *rows, struct model_live_row *out,
                             struct model_batch *batch, struct base_err *err)
{
    *batch = (struct model_batch){0};
    return read_next(rows, out, batch, err);
}

void model_rows_count_batch(struct model_rows *rows, uint32_t count)
{
    BASE_ASSERT(count <= rows->rows_left && count <= rows->partition_rows_left);
    rows->rows_left -= count;
    rows->partition_rows_left -= count;
    rows->partition_rows_seen += count;
}

int model_rows_test_value(struct model_rows *rows, size_t index, struct base_slice value,
                          bool *holds)
{
    return evaluate_value(&rows->filters[index], value, holds);
}

void model_rows_close(struct model_rows *rows)
{
    if (rows->filters)
        free_filters(rows);
    model_source_close(rows->source);
    rows->source = NULL;
    base_buf_free_if_large(&rows->scratch, 0);
    base_buf_free_if_large(&rows->last, 0);
    base_buf_free_if_large(&rows->last_static, 0);
}

/* Filtering source. */

/* Charges one rejected row or partition to the budget. If that exhausts it, records the position
 * and sets `stopped`. `ckey` is empty for a partition. */
static int charge_budget(struct model_filtered *f, struct base_slice ckey, struct base_err *err)
{
    if (--f->left > 0)
        return BASE_OK;
    BASE_ASSERT(!f->stopped);
    f->stopped = true;
    base_buf_reset(&f->pkey);
    base_buf_reset(&f->ckey);
    int rc = base_buf_put_slice(&f->pkey, f->rows.partition.pkey);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&f->ckey, ckey);
    return base_err_explain(err, rc, "evaluate filters");
}

/* Finds the partition's next matching row. Yields END at the partition's end or when the budget is
 * exhausted. */
static int find_row(struct model_filtered *f, struct model_item *out, struct base_err *err)
{
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    while (!f->stopped) {
        struct model_item item;
        BASE_TRY(f->rows.source->ops->next(f->rows.source, &item, err));
        if (item.kind == MODEL_ITEM_END)
            break;
        if (item.row.len == 0) { /* the store has ended a `live_only` read at this position */
            f->left = 1;
            return charge_budget(f, item.ckey, err);
        }

        bool all_match;
        BASE_TRY(evaluate_filters(&f->rows, &item, &all_match, err));
        if (all_match) {
            f->left = f->budget;
            *out = item;
            break;
        }
        BASE_TRY(charge_budget(f, item.ckey, err));
    }
    return BASE_OK;
}

static int filtered_partition(struct model_source *source, struct model_partition *out,
                              struct base_err *err)
{
    struct model_filtered *f = BASE_CONTAINER(source, struct model_filtered, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    f->ahead = (struct model_item){.kind = MODEL_ITEM_END};

    while (!f->stopped) {
        BASE_TRY(f->rows.source->ops->partition(f->rows.source, &f->rows.partition, err));
        if (f->rows.partition.pkey.len == 0)
            return BASE_OK;

        /* With a filter on rows, a partition matches only if one of its rows does. */
        bool all_match;
        BASE_TRY(evaluate_filters(&f->rows, NULL, &all_match, err));
        if (all_match && f->has_row_filter) {
            BASE_TRY(find_row(f, &f->ahead, err));
            all_match = f->ahead.kind == MODEL_ITEM_ROW;
        }

        if (all_match) {
            *out = f->rows.partition;
            return BASE_OK;
        }
        if (!f->stopped)
            BASE_TRY(charge_budget(f, (struct base_slice){0}, err));
    }
    return BASE_OK;
}

static int filtered_next(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_filtered *f = BASE_CONTAINER(source, struct model_filtered, source);
    if (f->ahead.kind != MODEL_ITEM_ROW)
        return find_row(f, out, err);
    *out = f->ahead;
    f->ahead.kind = MODEL_ITEM_END;
    return BASE_OK;
}

/* Passes batches on if there are no filters, as in a `live_only` read. */
static int filtered_batch(struct model_source *source, const struct model_batch_limits *limits,
                          struct model_batch *out, struct base_err *err)
{
    struct model_filtered *f = BASE_CONTAINER(source, struct model_filtered, source);
    struct model_source *live = f->rows.source;
    *out = (struct model_batch){0};
    return f->rows.cmd->filter_count == 0 && !f->stopped && live->ops->batch
               ? live->ops->batch(live, limits, out, err)
               : BASE_OK;
}

static void filtered_close(struct model_source *source)
{
    (void)source; /* the caller owns the struct and the underlying source */
}

static const struct model_source_ops filtered_ops = {.partition = filtered_partition,
                                                     .next = filtered_next,
                                                     .close = filtered_close,
                                                     .batch = filtered_batch};

int model_filtered_init(struct model_filtered *f, const struct model_read *cmd,
                        const struct model_table *table, struct model_source *live, uint64_t budget,
                        struct base_err *err)
{
    BASE_ASSERT(budget > 0);
    *f = (struct model_filtered){.source = {&filtered_ops}, .budget = budget, .left = budget};
    base_buf_init(&f->pkey, SCRATCH_LEN_MAX);
    base_buf_init(&f->ckey, SCRATCH_LEN_MAX);
    model_rows_open(&f->rows, cmd, table, live);
    if (cmd->filter_count)
        BASE_TRY(prepare_filters(&f->rows, err));
    for (size_t i = 0; i < cmd->filter_count; i++)
        f->has_row_filter |= !is_partition_level(f->rows.filters[i].column);
    return BASE_OK;
}

void model_filtered_fini(struct model_filtered *f)
{
    f->rows.source = NULL;
    model_rows_close(&f->rows);
    base_buf_fini(&f->pkey);
    base_buf_fini(&f->ckey);
}

/* Validates the operands of a filter that has passed check_operator(). */
static int check_operand(const struct model_filter *filter, const struct model_type *type,
                         struct base_err *err)
{
    struct base_slice one;
    const enum model_filter_op op = model_filter_strip_not(filter->op);
    if (op == MODEL_FILTER_ENTRY)
        BASE_TRY(model_value_validate(type->params[0], filter->element, err));
    if (op != MODEL_FILTER_IN)
        return model_value_validate(get_operand_type(op, type), filter->operand, err);
    for (struct base_reader in = base_reader(filter->operand); base_reader_left(&in);)
        BASE_TRY(base_get_bytes(&in, &one) ? model_value_validate(type, one, err)
                                           : base_err_set(err, BASE_E_INVALID, "truncated list"));
    return BASE_OK;
}

int model_filter_check(const struct model_filter *filter, const struct model_table *table,
                       struct base_err *err)
{
    const struct model_column *column = model_table_column_by_id(table, filter->column);
    if (!column)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "filter refers to column %u, which does not exist in table %.*s",
                            filter->column, BASE_SLICE_ARG(table->name));
    BASE_TRY(check_operator(filter, column, err));
    int rc = check_operand(filter, column->type, err);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "filter on column %.*s", BASE_SLICE_ARG(column->name));
}
