/* Decoding and filtering of batches (vectors.h). */
#include "model/columnar/vectors.h"

#include "model/columnar/columnar.h"
#include "model/columnar/span_columns.h"
#include "model/row/simple.h"
#include "model/schema/table.h"
#include "model/type/key.h"

#include <math.h>

#define SCRATCH_LEN_MAX ((size_t)1 << 30)
#define LAZY_COLUMNS_MAX 3 /* columns of a span that are decoded one by one */

void model_vectors_init(struct model_vectors *v, const struct model_table *table)
{
    *v = (struct model_vectors){.table = table};
    base_buf_init(&v->ckey, SCRATCH_LEN_MAX);
    base_buf_init(&v->cells, SCRATCH_LEN_MAX);
}

void model_vectors_fini(struct model_vectors *v)
{
    for (size_t i = 0; v->columns && i < v->table->column_count; i++) {
        free(v->columns[i].values);
        base_buf_fini(&v->columns[i].scratch);
    }
    free(v->columns);
    free(v->rows);
    base_buf_fini(&v->ckey);
    base_buf_fini(&v->cells);
    *v = (struct model_vectors){0};
}

bool model_vectors_supports(const struct model_column *column)
{
    return column->kind != MODEL_COLUMN_REGULAR ||
           (!model_type_is_multicell(column->type) && column->type->kind != MODEL_TYPE_COUNTER);
}

bool model_vectors_has_column(const struct model_vectors *v, const struct model_column *column)
{
    return v->span.count || column->kind == MODEL_COLUMN_REGULAR ||
           column->kind == MODEL_COLUMN_CLUSTERING;
}

/* Decoding. */

struct base_slice model_vectors_get_ckey(struct model_vectors *v, uint32_t row)
{
    if (v->span.count)
        return base_slice(v->span.rows[row]->ckey, v->span.rows[row]->ckey_len);
    return v->batch.block ? model_columnar_get_ckey(v->batch.block, row, v->ckey.data)
                          : v->batch.rows[row].ckey;
}

/* Appends the value of a clustering column in `ckey` to `out`. */
static int put_clustering_value(const struct model_column *column, struct base_slice ckey,
                                struct base_buf *out)
{
    struct base_reader in = base_reader(ckey);
    const size_t start = out->len;

    /* Reaching a component means decoding those before it, which are then discarded. */
    for (const struct model_column *c = column - column->position; c <= column; c++) {
        uint8_t position;
        bool empty;
        out->len = start;
        BASE_TRY(model_ckey_get(c->type, c->descending, &in, out, &empty, &position, NULL));
        if (position)
            return BASE_E_CORRUPT;
    }
    return BASE_OK;
}

/* Decodes a first clustering column of type int or bigint, unless one of its values is empty. Its
 * scratch buffer must have room for 8 bytes a row. */
static bool decode_first_integers(struct model_vectors *v, const struct model_column *column,
                                  struct model_vector *out)
{
    const struct model_type type = {.kind = column->type->kind};
    const size_t len = type.kind == MODEL_TYPE_INT ? sizeof(int32_t) : sizeof(int64_t);
    const bool descending = column->descending;
    const struct model_keyed_row *encoded = v->span.count || v->batch.block ? NULL : v->batch.rows;
    struct base_slice *values = out->values;
    uint8_t *p = out->scratch.data;

    for (const uint16_t *row = v->rows, *end = row + v->count; row < end; row++) {
        const struct base_slice ckey =
            encoded ? encoded[*row].ckey : model_vectors_get_ckey(v, *row);
        int64_t integer;
        if (!model_ckey_first_integer(&type, descending, ckey, &integer))
            return false;
        base_put_be64(p, (uint64_t)integer);
        p += sizeof integer;
        values[*row] = base_slice(p - len, len);
    }
    return true;
}

static int decode_clustering(struct model_vectors *v, const struct model_column *column,
                             struct model_vector *out)
{
    base_buf_reset(&out->scratch);
    /* The buffer is never without memory, because an empty value must not look like null. */
    BASE_TRY(base_buf_reserve(&out->scratch, (v->count + 1) * sizeof(int64_t)));
    if (column->position == 0 && decode_first_integers(v, column, out))
        return BASE_OK;

    for (uint32_t i = 0; i < v->count; i++) {
        const size_t start = out->scratch.len;
        const struct model_entry *entry = v->span.count ? v->span.rows[v->rows[i]] : NULL;
        if (entry && !entry->is_permanent && (*entry->row & MODEL_ROW_ORIGINALS))
            BASE_TRY(modeli_span_put_original(entry, column->position, &out->scratch));
        else
            BASE_TRY(
                put_clustering_value(column, model_vectors_get_ckey(v, v->rows[i]), &out->scratch));
        out->values[v->rows[i]].len = out->scratch.len - start;
    }
    const uint8_t *p = out->scratch.data; /* the buffer no longer moves */
    for (uint32_t i = 0; i < v->count; p += out->values[v->rows[i++]].len)
        out->values[v->rows[i]].data = p;
    return BASE_OK;
}

/* Returns true if the reader is known to use more than one regular column of every row. */
static bool needs_several_cells(const struct model_vectors *v)
{
    const struct model_read *cmd = v->reader->cmd;
    size_t count = cmd->column_count;
    if (cmd->row_limit == UINT64_MAX || cmd->filter_count)
        return false;

    for (size_t i = 0; i < cmd->column_count; i++)
        for (size_t k = 0; k < v->table->partition_key_count + v->table->clustering_count; k++)
            count -= v->table->columns[k].id == cmd->columns[i];
    return count > 1;
}

/* Decodes a regular column of a batch without a block. Reaching a cell means passing those before
 * it, so all columns are decoded together as soon as a second one is needed. A reader with a row
 * limit has no filters of its own, and so needs all the columns that it has requested. */
static int decode_cells(struct model_vectors *v, uint32_t id, struct base_slice *out)
{
    const size_t count = v->batch.end, column_size = count * sizeof *out;
    if (!v->has_decoded_cells)
        base_buf_reset(&v->cells);
    const bool is_alone = !v->has_decoded_cells && !needs_several_cells(v);
    v->has_decoded_cells = true;
    if (is_alone) {
        model_simple_get_values(v->batch.rows, count, id, 1, out);
        return BASE_OK;
    }

    if (v->cells.len == 0) {
        uint32_t id_count = 0;
        for (size_t i = 0; i < v->table->column_count; i++)
            if (v->table->columns[i].id >= id_count)
                id_count = v->table->columns[i].id + 1;
        BASE_TRY(base_buf_reserve(&v->cells, id_count * column_size));
        v->cells.len = id_count * column_size;
        model_simple_get_values(v->batch.rows, count, 0, id_count, (void *)v->cells.data);
    }

    memcpy(out, v->cells.data + id * column_size, column_size);
    return BASE_OK;
}

static int decode(struct model_vectors *v, const struct model_column *column,
                  struct model_vector *out)
{
    const struct model_batch *batch = &v->batch;
    if (!out->values) {
        base_buf_init(&out->scratch, SCRATCH_LEN_MAX);
        if (!(out->values = malloc(MODEL_COLUMNAR_ROWS_MAX * sizeof *out->values)))
            return BASE_E_NOMEM;
    }

    if (column->kind == MODEL_COLUMN_PARTITION_KEY)
        return modeli_span_decode_key(v, column, out);
    if (column->kind == MODEL_COLUMN_CLUSTERING)
        return decode_clustering(v, column, out);

    if (v->span.count)
        return model_span_get_cells(&v->span, column->id, v->rows, v->count, out->values);
    if (!batch->block)
        return decode_cells(v, column->id, out->values);
    return model_columnar_decode_column(model_columnar_find_column(batch->block, column->id),
                                        batch->begin, batch->end, out->values + batch->begin,
                                        &out->scratch);
}

static int fail_column(const struct model_vectors *v, const struct model_column *column, int rc,
                       struct base_err *err)
{
    return base_err_set(err, rc, "read column %.*s of table %.*s: %s", BASE_SLICE_ARG(column->name),
                        BASE_SLICE_ARG(v->table->name), base_err_describe(rc));
}

/* Decodes the regular columns that the command requests, in the order of their cells. In another
 * order, the work for a span would grow with the square of their number. */
static int decode_requested_columns(struct model_vectors *v, struct base_err *err)
{
    const struct model_read *cmd = v->reader->cmd;
    for (size_t i = 0; i < cmd->column_count; i++) {
        const struct model_column *column = model_table_column_by_id(v->table, cmd->columns[i]);
        const struct base_slice *values;
        if (column && column->kind == MODEL_COLUMN_REGULAR)
            BASE_TRY(model_vectors_get_column(v, column, &values, err));
    }
    return BASE_OK;
}

int model_vectors_get_column(struct model_vectors *v, const struct model_column *column,
                             const struct base_slice **values, struct base_err *err)
{
    struct model_vector *vector = &v->columns[column - v->table->columns];
    if (v->span.count && vector->number != v->number && column->kind == MODEL_COLUMN_REGULAR &&
        v->span_column_count++ == LAZY_COLUMNS_MAX)
        BASE_TRY(decode_requested_columns(v, err));
    const int rc = vector->number == v->number ? BASE_OK : decode(v, column, vector);
    *values = vector->values;
    if (rc != BASE_OK)
        return fail_column(v, column, rc, err);
    vector->number = v->number;
    return BASE_OK;
}

/* Selection. */

/* A predicate's operand as a number. */
struct number {
    size_t len; /* of a serialized value; 0 if the predicate does not compare numbers */
    bool is_real;
    int64_t integer;
    double real;
};

static inline int64_t get_integer(const uint8_t *bytes, size_t len)
{
    return len == 8   ? (int64_t)base_get_be64(bytes)
           : len == 4 ? (int32_t)base_get_be32(bytes)
           : len == 2 ? (int16_t)base_get_be16(bytes)
                      : (int8_t)bytes[0];
}

static struct number get_operand(const struct model_predicate *p)
{
    const enum model_type_kind kind = p->column->type->kind;
    const size_t len = p->operand.len;
    const bool is_real = kind == MODEL_TYPE_DOUBLE || kind == MODEL_TYPE_FLOAT;
    const bool is_integer = kind == MODEL_TYPE_BIGINT || kind == MODEL_TYPE_INT ||
                            kind == MODEL_TYPE_SMALLINT || kind == MODEL_TYPE_TINYINT ||
                            kind == MODEL_TYPE_TIMESTAMP;
    if ((!is_real && !is_integer) || len != model_type_traits[kind]->size)
        return (struct number){0};
    return (struct number){len, is_real, get_integer(p->operand.data, len),
                           is_real ? model_strings_get_real(p->operand.data, len) : 0};
}

/* Returns -1 if the value is less than the operand, 1 if it is greater, and 0 if it is equal or
 * cannot be compared as a number. */
static inline int compare_with_operand(struct base_slice value, struct number operand)
{
    if (value.len != operand.len || value.len == 0)
        return 0;
    if (operand.is_real) {
        const double real = model_strings_get_real(value.data, value.len);
        return (real > operand.real) - (real < operand.real);
    }
    const int64_t integer = get_integer(value.data, value.len);
    return (integer > operand.integer) - (integer < operand.integer);
}

/* Returns what compare_with_operand() would return for all values of the vector, if its bounds show
 * that they agree, and otherwise 0. */
static int compare_bounds(const struct model_strings *values, struct number operand)
{
    int64_t least, greatest;
    double least_real, greatest_real;
    if (values->len_max != operand.len)
        return 0;
    if (operand.is_real && model_strings_get_real_bounds(values, &least_real, &greatest_real))
        return (least_real > operand.real) - (greatest_real < operand.real);
    if (!operand.is_real && model_strings_get_integer_bounds(values, &least, &greatest))
        return (least > operand.integer) - (greatest < operand.integer);
    return 0;
}

/* Applies a predicate on a regular column without decoding it. Returns false if that is not
 * possible. The bounds say nothing about nulls and empty values. */
static bool select_by_bounds(struct model_vectors *v, const struct model_predicate *p,
                             struct number operand)
{
    const struct model_columnar_column *column =
        model_columnar_find_column(v->batch.block, p->column->id);
    bool holds_if_empty;

    if (column) {
        const int order = compare_bounds(&column->values, operand);
        if (order == 0)
            return false;
        const bool is_full =
            column->forms->is_constant && model_columnar_has_value(column->forms->base);
        if (order < 0 ? p->holds_below : p->holds_above)
            return is_full;
        if (!is_full &&
            (p->test(p->ctx, BASE_SLICE_LIT(""), &holds_if_empty) != BASE_OK || holds_if_empty))
            return false;
    }

    v->count = 0;
    return true;
}

struct ordered_predicate {
    const struct model_predicate *predicate;
    struct number operand;
};

/* Tests a value as model_vectors_select() does. `ctx` is a struct ordered_predicate. */
static int test_by_order(const void *ctx, struct base_slice value, bool *holds)
{
    const struct ordered_predicate *ordered = ctx;
    const struct model_predicate *p = ordered->predicate;
    const int order = compare_with_operand(value, ordered->operand);
    if (order == 0)
        return p->test(p->ctx, value, holds);
    *holds = order < 0 ? p->holds_below : p->holds_above;
    return BASE_OK;
}

/* Lets the source skip the encoded rows after the batch for as long as they fail the predicate. */
static int skip_encoded_rows(struct model_vectors *v, const struct model_predicate *p,
                             struct base_err *err)
{
    struct model_source *source = v->reader->source;
    const struct ordered_predicate ordered = {p, get_operand(p)};
    const struct model_rejected_rows rejected = {
        .column = p->column->id, .test = test_by_order, .ctx = &ordered};
    const struct model_batch_limits limits = {
        .deleted_ts = MODEL_TS_NONE, .rows_max = UINT64_MAX, .rejected = &rejected};
    struct model_batch skipped = v->batch;
    while (skipped.begin < skipped.end && !skipped.is_interrupted)
        BASE_TRY(source->ops->batch(source, &limits, &skipped, err));
    return BASE_OK;
}

/* Lets the source skip the rest of the batch's block, in which no value satisfies the predicate. */
static int skip_rest(struct model_vectors *v, const struct model_predicate *p, struct base_err *err)
{
    const struct model_batch *batch = &v->batch;
    struct model_rows *rows = v->reader;
    const uint32_t last =
        rows->cmd->reversed ? batch->begin - batch->rest : batch->end + batch->rest - 1;
    const struct model_rejected_rows rejected = {.block = batch->block,
                                                 .count = batch->rest,
                                                 .last_ckey = model_vectors_get_ckey(v, last),
                                                 .column = p->column->id,
                                                 .test = p->test,
                                                 .ctx = p->ctx};

    const struct model_batch_limits limits = {
        .deleted_ts = MODEL_TS_NONE, .rows_max = batch->rest, .rejected = &rejected};
    struct model_batch skipped;
    BASE_TRY(rows->source->ops->batch(rows->source, &limits, &skipped, err));
    if (skipped.begin < skipped.end)
        rows->batch_wait = skipped.is_interrupted;

    v->batch.rest = 0;
    return BASE_OK;
}

/* Deselects the texts that differ from the operand in their length or their first or last byte. */
static void deselect_unequal_texts(struct model_vectors *v, const struct base_slice *values,
                                   struct base_slice operand)
{
    const size_t last = operand.len - 1;
    uint16_t *kept = v->rows;
    for (const uint16_t *row = v->rows, *end = row + v->count; row < end; row++) {
        const struct base_slice value = values[*row];
        *kept = *row;
        if (value.len == operand.len)
            kept += (value.data[0] == operand.data[0]) & (value.data[last] == operand.data[last]);
    }
    v->count = (uint32_t)(kept - v->rows);
}

/* Returns the first selected row that its order relative to the operand does not reject. A
 * selective predicate rejects most batches entirely in this loop. */
static const uint16_t *find_candidate(const struct model_vectors *v,
                                      const struct base_slice *values,
                                      const struct model_predicate *p, struct number operand)
{
    const uint16_t *row = v->rows, *const end = row + v->count;

    if (operand.is_real) {
        const double least = p->holds_below ? -INFINITY : operand.real,
                     greatest = p->holds_above ? INFINITY : operand.real;
        for (; row < end && values[*row].len == operand.len; row++) {
            const double real = model_strings_get_real(values[*row].data, operand.len);
            if (!(real < least || real > greatest))
                break;
        }
    } else if (operand.len) {
        const int64_t least = p->holds_below ? INT64_MIN : operand.integer,
                      greatest = p->holds_above ? INT64_MAX : operand.integer;
        for (; row < end && values[*row].len == operand.len; row++) {
            const int64_t integer = get_integer(values[*row].data, operand.len);
            if ((uint64_t)integer - (uint64_t)least <= (uint64_t)greatest - (uint64_t)least)
                break;
        }
    }
    return row;
}

int model_vectors_select(struct model_vectors *v, const struct model_predicate *p,
                         struct base_err *err)
{
    const struct number operand = get_operand(p);
    const struct base_slice *values;
    if (v->count == 0)
        return BASE_OK;

    if (p->column->kind == MODEL_COLUMN_REGULAR && v->batch.block &&
        select_by_bounds(v, p, operand))
        return v->count == 0 && v->batch.rest ? skip_rest(v, p, err) : BASE_OK;

    BASE_TRY(model_vectors_get_column(v, p->column, &values, err));
    if (p->column->type->kind == MODEL_TYPE_TEXT && p->operand.len && !p->holds_below &&
        !p->holds_above)
        deselect_unequal_texts(v, values, p->operand);

    struct base_slice tested = {0}; /* equal entries of a dictionary have the same address */
    bool tested_holds = false;
    uint16_t *kept = v->rows;
    const uint16_t *const end = v->rows + v->count;
    for (const uint16_t *row = find_candidate(v, values, p, operand); row < end; row++) {
        const struct base_slice value = values[*row];
        const int order = compare_with_operand(value, operand);
        if (order == 0 && value.data && (value.data != tested.data || value.len != tested.len)) {
            const int rc = p->test(p->ctx, value, &tested_holds);
            if (rc != BASE_OK)
                return fail_column(v, p->column, rc, err);
            tested = value;
        }

        *kept = *row;
        kept += order < 0   ? p->holds_below
                : order > 0 ? p->holds_above
                            : value.data && tested_holds;
    }

    v->count = (uint32_t)(kept - v->rows);
    if (v->count == 0 && v->batch.rows && operand.len && p->column->kind == MODEL_COLUMN_REGULAR)
        return skip_encoded_rows(v, p, err);
    return BASE_OK;
}

/* Reading. */

/* Selects all rows of v->batch. */
static int begin_batch(struct model_vectors *v, bool reversed, struct base_err *err)
{
    const struct model_batch batch = v->batch;

    if (!v->columns)
        v->columns = calloc(v->table->column_count, sizeof *v->columns);
    if (!v->rows)
        v->rows = malloc(MODEL_COLUMNAR_ROWS_MAX * sizeof *v->rows);
    base_buf_reset(&v->ckey);
    if (!v->columns || !v->rows)
        return base_err_no_memory(err, "read");
    if (batch.block &&
        (base_buf_reserve(&v->ckey, model_columnar_get_ckey_capacity(batch.block)) != BASE_OK ||
         base_buf_put_slice(&v->ckey, batch.block->ckey_prefix) != BASE_OK))
        return base_err_no_memory(err, "read");

    v->number++;
    v->has_decoded_cells = false;
    v->count = batch.end - batch.begin;
    /* The inner loop has a constant length, so that the compiler vectorizes it. */
    enum { RUN = 16 };
    _Static_assert(MODEL_COLUMNAR_ROWS_MAX % RUN == 0, "the last run must fit");

    const uint16_t step = reversed ? UINT16_MAX : 1;
    uint16_t row = (uint16_t)(reversed ? batch.end - 1 : batch.begin);
    for (uint16_t *p = v->rows, *end = p + v->count; p < end; p += RUN)
        for (size_t k = 0; k < RUN; k++, row = (uint16_t)(row + step))
            p[k] = row;
    return BASE_OK;
}

struct command_filter {
    struct model_rows *rows;
    size_t index;
};

static int test_command_filter(const void *ctx, struct base_slice value, bool *holds)
{
    const struct command_filter *filter = ctx;
    return model_rows_test_value(filter->rows, filter->index, value, holds);
}

/* Applies the command's filters on rows. model_rows has applied those on the partition. */
static int apply_command_filters(struct model_vectors *v, struct model_rows *rows,
                                 struct base_err *err)
{
    for (size_t i = 0; v->count && i < rows->cmd->filter_count; i++) {
        const struct model_filter *filter = &rows->cmd->filters[i];
        const enum model_filter_op op = filter->op;
        const struct model_predicate predicate = {
            .column = model_table_column_by_id(v->table, filter->column),
            .test = test_command_filter,
            .ctx = &(struct command_filter){rows, i},
            .operand = model_filter_is_comparison(op) && !filter->analysis ? filter->operand
                                                                           : (struct base_slice){0},
            .holds_below = model_filter_accepts_order(op, -1),
            .holds_above = model_filter_accepts_order(op, 1),
        };
        if (model_vectors_has_column(v, predicate.column))
            BASE_TRY(model_vectors_select(v, &predicate, err));
    }
    return BASE_OK;
}

bool model_vectors_supports_filters(const struct model_table *table, const struct model_read *cmd)
{
    for (size_t i = 0; i < cmd->filter_count; i++) {
        const struct model_column *column = model_table_column_by_id(table, cmd->filters[i].column);
        if (!column || !model_vectors_supports(column))
            return false;
    }
    return true;
}

/* This is not inlined, so that reading a single row needs no stack frame. */
__attribute__((noinline)) static int read_row_or_batch(struct model_vectors *v,
                                                       struct model_rows *rows,
                                                       struct model_live_row *out,
                                                       struct base_err *err)
{
    while (v->count == 0) {
        BASE_TRY(model_rows_next_or_batch(rows, out, &v->batch, err));
        if (v->batch.begin == v->batch.end)
            return BASE_OK;

        BASE_ASSERT(v->table == rows->table);
        v->reader = rows;
        int rc = begin_batch(v, rows->cmd->reversed && v->batch.block, err);
        if (rc == BASE_OK)
            rc = apply_command_filters(v, rows, err);
        if (rc != BASE_OK) {
            v->count = 0;
            return rc;
        }
    }

    model_rows_count_batch(rows, v->count);
    return BASE_OK;
}

/* Makes v->span the current batch, and selects the rows that pass the command's filters. */
static int begin_span(struct model_vectors *v, struct model_rows *rows, struct model_live_row *out,
                      struct base_err *err)
{
    _Static_assert((int)MODEL_SPAN_ROWS_MAX <= (int)MODEL_COLUMNAR_ROWS_MAX, "a span must fit");
    v->batch = (struct model_batch){.end = v->span.count};
    v->reader = rows;
    v->span_column_count = 0;
    BASE_TRY(begin_batch(v, false, err));
    if (model_entry_put_pkey(v->span.rows[0], &v->ckey) != BASE_OK)
        return base_err_no_memory(err, "read");
    out->pkey = base_buf_view(&v->ckey);
    BASE_TRY(apply_command_filters(v, rows, err));
    rows->rows_left -= v->count;
    return BASE_OK;
}

__attribute__((noinline)) static int read_with_spans(struct model_vectors *v,
                                                     struct model_rows *rows,
                                                     struct model_live_row *out,
                                                     struct base_err *err)
{
    int rc;
    if (model_rows_supports_spans(rows))
        rows->span = &v->span;
    do {
        v->span.count = 0;
        rc = read_row_or_batch(v, rows, out, err);
        if (rc == BASE_OK && v->span.count && (rc = begin_span(v, rows, out, err)) != BASE_OK)
            v->count = 0;
    } while (rc == BASE_OK && v->span.count && v->count == 0);
    rows->span = NULL;
    return rc;
}

int model_vectors_next(struct model_vectors *v, struct model_rows *rows, struct model_live_row *out,
                       struct base_err *err)
{
    v->count = v->span.count = 0;
    if (rows->cmd->filter_count && !model_vectors_supports_filters(rows->table, rows->cmd))
        return model_rows_next(rows, out, err);
    if (v->accepts_spans && rows->partition_rows_seen <= MODEL_NARROW_ROWS_MAX &&
        rows->source->ops->span)
        return read_with_spans(v, rows, out, err);
    /* With filters, one call may pass many rows, so it must be able to switch to batches. */
    if (rows->batch_wait == 0 || rows->cmd->filter_count)
        return read_row_or_batch(v, rows, out, err);
    rows->batch_wait--;
    return model_rows_next(rows, out, err);
}

/* Expiry. */

static void offer_expiry(int64_t expires_s, int64_t now_s, int64_t *next_s)
{
    if (expires_s > now_s && expires_s < *next_s)
        *next_s = expires_s;
}

static inline void offer_row_expiry(struct base_slice encoded, int64_t now_s, int64_t *next_s)
{
    struct model_row row;
    struct model_cell cell;
    if (!encoded.len || !(encoded.data[0] & (MODEL_ROW_LIVENESS_TTL | MODEL_ROW_MORTAL)) ||
        !model_row_decode(encoded, &row))
        return;

    if (row.flags & MODEL_ROW_LIVENESS_TTL)
        offer_expiry(row.expires_s, now_s, next_s);
    for (struct model_cells cells = model_cells_begin(&row); model_cells_next(&cells, &cell) > 0;)
        if (cell.flags & MODEL_CELL_EXPIRING)
            offer_expiry(cell.local_s, now_s, next_s);
}

int64_t model_find_next_expiry(const struct model_live_row *row, const struct model_vectors *v,
                               int64_t now_s)
{
    int64_t next_s = INT64_MAX;
    offer_row_expiry(row->row, now_s, &next_s);
    offer_row_expiry(row->static_row, now_s, &next_s);
    if (!v || !v->count ||
        (!v->span.count && v->batch.block && v->batch.block->summary.expires_s == INT64_MAX))
        return next_s;

    for (const uint16_t *i = v->rows; i < v->rows + v->count; i++) {
        if (v->span.count) {
            for (const struct model_entry *e = v->span.rows[*i]; e; e = e->other)
                offer_row_expiry(base_slice(e->row, e->row_len), now_s, &next_s);
        } else if (v->batch.block) {
            const int64_t expires_s = model_columnar_get_first_expiry(v->batch.block, *i);
            offer_expiry(expires_s > now_s ? expires_s : now_s + 1, now_s, &next_s);
            if (next_s <= v->batch.block->summary.expires_s)
                break; /* no row of the block expires earlier */
        } else {
            offer_row_expiry(v->batch.rows[*i].row, now_s, &next_s);
        }
    }
    return next_s;
}
