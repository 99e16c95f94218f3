/* Filling record batches (records.h). */
#include "bindings/c/export/records.h"

#include "model/row/multicell.h"
#include "model/row/times.h"
#include "model/type/key.h"

int capi_records_init(struct capi_records *r, struct capi_plan *plan, size_t field_count)
{
    const struct model_table *table = plan->table;
    r->plan = plan;
    plan->cmd.takes_batches = true;
    base_arena_init(&r->arena);
    base_buf_init(&r->scratch, INT32_MAX);
    r->outputs = base_arena_zalloc(plan->arena, table->column_count * sizeof *r->outputs);
    r->pk_values = base_arena_alloc(plan->arena, table->partition_key_count * sizeof *r->pk_values);
    if (!r->outputs || !r->pk_values)
        return BASE_E_NOMEM;
    return capi_builder_init_struct(&r->root, plan->arena, BASE_SLICE_LIT(""), field_count);
}

void capi_records_fini(struct capi_records *r)
{
    capi_builder_fini(&r->root);
    base_arena_fini(&r->arena);
    base_buf_fini(&r->scratch);
}

/* Returns `rc`, the result of appending to a column, with a message if it is a failure. */
static inline int explain(const struct capi_builder *b, int rc, struct base_err *err)
{
    if (BASE_LIKELY(rc == BASE_OK))
        return rc;
    if (rc == BASE_E_CONDITION)
        return base_err_set(
            err, BASE_E_INVALID,
            "column %.*s: a value does not fit its Arrow type, %s; correct the "
            "value, or read the table with cql_types=True",
            BASE_SLICE_ARG(b->name),
            b->arrow_type->is_declared
                ? "the declared DECIMAL(p,s) or TIME(6)"
                : "which is that of a frame or a decimal of 38 digits and 18 places");
    return base_err_set(err, rc, "column %.*s: %s", BASE_SLICE_ARG(b->name),
                        rc == BASE_E_INVALID ? "Arrow cannot represent CQL's empty value; replace "
                                               "it, filter it out or select other columns"
                                             : base_err_describe(rc));
}

static int add_field(struct capi_records *r, struct base_slice name, const struct model_type *type,
                     struct capi_type *arrow_type, struct capi_builder **out, struct base_err *err)
{
    /* DuckDB would silently read the first of two such columns in place of the second. */
    for (size_t i = 0; i < r->field_count; i++)
        if (base_slice_equal_nocase(r->root.children[i].name, name))
            return base_err_set(
                err, BASE_E_INVALID,
                "the result would have two columns named %.*s, ignoring case; select "
                "only one of them",
                BASE_SLICE_ARG(name));

    BASE_TRY(base_arena_copy(r->plan->arena, name, &name));
    BASE_ASSERT(r->field_count < r->root.child_count);
    *out = &r->root.children[r->field_count++];
    const int rc = capi_builder_init(*out, r->plan->arena, name, type, arrow_type);
    r->null_size += (*out)->null_size;

    if (rc == BASE_OK || rc == BASE_E_NOMEM)
        return rc;
    return base_err_set(err, rc,
                        "Arrow cannot represent the type of column %.*s; select other columns",
                        BASE_SLICE_ARG(name));
}

int capi_records_add_column(struct capi_records *r, struct base_slice name, struct base_err *err)
{
    const struct model_column *column;
    BASE_TRY(capi_plan_use_column(r->plan, name, &column, err));
    if (column->kind == MODEL_COLUMN_CLUSTERING && column->position >= r->clustering_count)
        r->clustering_count = column->position + 1;
    r->plan->cmd.takes_batches &= model_vectors_supports(column);

    const ptrdiff_t i = column - r->plan->table->columns;
    return add_field(r, name, column->type, r->types ? &r->types[i] : NULL, &r->outputs[i], err);
}

int capi_records_add_time(struct capi_records *r, struct base_slice name, bool is_ttl,
                          struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    const struct model_column *column;
    for (size_t i = 0; i < table->column_count; i++) /* a row's times depend on all its cells */
        BASE_TRY(capi_plan_use_column(r->plan, table->columns[i].name, &column, err));
    r->plan->cmd.times = true;
    r->plan->cmd.takes_batches = false;
    return add_field(r, name, model_type_scalar(is_ttl ? MODEL_TYPE_INT : MODEL_TYPE_BIGINT), NULL,
                     is_ttl ? &r->ttl : &r->writetime, err);
}

/* Rows. */

/* Appends `count` copies of a value that is not null, even if its `data` is NULL. */
static int repeat_value(struct capi_builder *b, struct base_slice value, size_t count)
{
    return capi_builder_repeat(b, value.len ? value : BASE_SLICE_LIT(""), count);
}

/* Appends `count` copies of the value that an encoded row has in the column with this index. */
static int repeat_column(struct capi_records *r, size_t index, struct base_slice row, size_t count)
{
    const struct model_column *column = &r->plan->table->columns[index];
    struct base_slice value;
    bool is_null;
    base_buf_reset(&r->scratch);
    BASE_TRY(
        model_row_get_column(row, column->id, column->type, &r->scratch, &value, &is_null, NULL));
    return is_null ? capi_builder_repeat(r->outputs[index], (struct base_slice){0}, count)
                   : repeat_value(r->outputs[index], value, count);
}

/* Appends `count` copies of the partition key and the static columns. */
static int append_partition(struct capi_records *r, const struct model_live_row *row, size_t count,
                            struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    const size_t first_static = table->partition_key_count + table->clustering_count;
    base_buf_reset(&r->scratch);
    BASE_TRY(model_pkey_decode(row->pkey, &r->scratch, err));
    BASE_TRY(
        model_pk_split(base_buf_view(&r->scratch), r->pk_values, table->partition_key_count, err));
    for (size_t i = 0; i < table->partition_key_count; i++)
        if (r->outputs[i])
            BASE_TRY(
                explain(r->outputs[i], repeat_value(r->outputs[i], r->pk_values[i], count), err));
    for (size_t i = first_static; i < first_static + table->static_count; i++)
        if (r->outputs[i])
            BASE_TRY(explain(r->outputs[i], repeat_column(r, i, row->static_row, count), err));
    return BASE_OK;
}

/* Appends the clustering columns of r->keys[0, count). */
static int append_keys(struct capi_records *r, size_t count, struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    base_arena_reset(&r->arena);
    for (size_t k = 0, i = table->partition_key_count; k < r->clustering_count; k++, i++) {
        BASE_TRY(
            model_bulk_read_component(&table->columns[i], r->keys, count, &r->arena, r->values));
        if (r->outputs[i])
            BASE_TRY(
                explain(r->outputs[i], capi_builder_append(r->outputs[i], r->values, count), err));
    }
    return BASE_OK;
}

static int append_originals(struct capi_records *r, struct base_reader in, struct base_err *err)
{
    for (size_t k = 0; k < r->clustering_count; k++) {
        struct capi_builder *b = r->outputs[r->plan->table->partition_key_count + k];
        struct base_slice value;
        if (!base_get_bytes(&in, &value))
            return BASE_E_CORRUPT;
        if (b)
            BASE_TRY(explain(b, repeat_value(b, value, 1), err));
    }
    return BASE_OK;
}

/* Appends the clustering columns, and the regular columns that have cells. */
static int append_cells(struct capi_records *r, const struct model_live_row *live,
                        struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    struct model_row row;
    struct model_cell cell = {0};
    int more = 1;

    if (!model_row_decode(live->row, &row))
        return BASE_E_CORRUPT;

    r->keys[0] = base_reader(live->ckey);
    BASE_TRY(row.originals.len ? append_originals(r, base_reader(row.originals), err)
                               : append_keys(r, 1, err));

    struct model_cells cells = model_cells_begin(&row);
    for (size_t k = 0; k < table->column_count; k++) {
        const size_t i = table->columns_by_id[k];
        const struct model_column *column = &table->columns[i];
        struct capi_builder *b = r->outputs[i];
        if (!b || column->kind != MODEL_COLUMN_REGULAR)
            continue;

        while (more > 0 && cell.column < column->id)
            more = model_cells_next(&cells, &cell);
        if (more <= 0 || cell.column != column->id)
            continue;

        const bool is_whole = !(cell.flags & ~(MODEL_CELL_EXPIRING | MODEL_CELL_OWN_TS));
        const int rc =
            is_whole ? capi_builder_append(b, &cell.value, 1) : repeat_column(r, i, live->row, 1);
        BASE_TRY(explain(b, rc, err));
    }
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* The times that the exported cells of a row share. */
struct times {
    const struct model_column *column; /* of the first such cell, or NULL if there is none */
    int64_t time_s, writetime_us;      /* of the expiry and of the write */
};

static int fail_mixed_times(const struct model_column *a, const struct model_column *b,
                            const char *times, struct base_err *err)
{
    if (a == b)
        return base_err_set(err, BASE_E_INVALID,
                            "the elements of column %.*s have different %s in one row; select "
                            "other columns, or omit the times",
                            BASE_SLICE_ARG(a->name), times);
    return base_err_set(err, BASE_E_INVALID,
                        "columns %.*s and %.*s have different %s in one row; select them "
                        "separately, each with the primary key",
                        BASE_SLICE_ARG(a->name), BASE_SLICE_ARG(b->name), times);
}

/* Adds the exported cells of an encoded row to *shared. Returns INVALID if a requested time
 * differs. Expiry times may differ by a second, which is their precision over cassandra://. */
static int merge_times(const struct capi_records *r, struct base_slice encoded,
                       struct times *shared, struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    struct model_row row;
    struct model_cell cell;
    int more;

    if (encoded.len == 0)
        return BASE_OK;
    if (!model_row_decode(encoded, &row))
        return BASE_E_CORRUPT;

    struct model_cells cells = model_cells_begin(&row);
    while ((more = model_cells_next(&cells, &cell)) > 0) {
        const struct model_column *column = model_table_column_by_id(table, cell.column);
        if (!column || !r->outputs[column - table->columns] || !model_cell_is_live(&cell) ||
            cell.ts == MODEL_TS_UNKNOWN)
            continue;

        const int64_t time_s = cell.flags & MODEL_CELL_EXPIRING ? cell.local_s : MODEL_EXPIRY_NEVER;
        if (!shared->column)
            *shared = (struct times){column, time_s, cell.ts};
        else if (r->ttl && (time_s - 1 > shared->time_s || shared->time_s - 1 > time_s))
            return fail_mixed_times(shared->column, column, "TTLs", err);
        else if (r->is_writetime_exact && cell.ts != shared->writetime_us)
            return fail_mixed_times(shared->column, column, "write times", err);
    }
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Appends those of a row's times that are not null. */
static int append_times(struct capi_records *r, const struct model_live_row *live,
                        struct base_err *err)
{
    const struct base_slice row = live->ckey.len ? live->row : live->static_row;
    const int64_t now_s = r->plan->cmd.now_s;
    int64_t expires_s, writetime_us;
    uint8_t bytes[sizeof(int64_t)];

    if (!model_row_get_times(row, &expires_s, &writetime_us))
        return BASE_E_CORRUPT;

    if (r->ttl || r->is_writetime_exact) {
        struct times shared = {NULL, expires_s, writetime_us};
        BASE_TRY(merge_times(r, live->static_row, &shared, err));
        if (live->ckey.len)
            BASE_TRY(merge_times(r, live->row, &shared, err));
        expires_s = shared.time_s;
        if (r->is_writetime_exact)
            writetime_us = shared.writetime_us;
    }

    if (r->ttl && expires_s != MODEL_EXPIRY_NEVER && expires_s != MODEL_EXPIRY_UNKNOWN) {
        /* A TTL of 0 would make the row permanent when it is imported. */
        base_put_be32(bytes, (uint32_t)(expires_s > now_s ? expires_s - now_s : 1));
        BASE_TRY(repeat_value(r->ttl, base_slice(bytes, sizeof(int32_t)), 1));
    }

    if (!r->writetime || writetime_us <= MODEL_TS_UNKNOWN)
        return BASE_OK;
    base_put_be64(bytes, (uint64_t)writetime_us);
    return repeat_value(r->writetime, base_slice(bytes, sizeof bytes), 1);
}

/* Sets *is_null for a column of the row. As in SQL, CQL's empty value counts as null. */
static int test_null(struct capi_records *r, const struct model_live_row *row,
                     const struct model_column *column, bool *is_null)
{
    const struct base_slice cells =
        column->kind == MODEL_COLUMN_STATIC ? row->static_row : row->row;
    *is_null = column->kind != MODEL_COLUMN_PARTITION_KEY && !cells.len;
    if (*is_null || model_column_is_key(column))
        return BASE_OK;

    struct base_slice value;
    base_buf_reset(&r->scratch);
    BASE_TRY(
        model_row_get_column(cells, column->id, column->type, &r->scratch, &value, is_null, NULL));
    *is_null = *is_null || (!value.len && !model_type_is_string(column->type));
    return BASE_OK;
}

int capi_records_append_row(struct capi_records *r, const struct model_live_row *row,
                            struct base_err *err)
{
    for (const struct capi_null_test *test = r->plan->null_tests; test; test = test->next) {
        bool is_null;
        BASE_TRY(test_null(r, row, test->column, &is_null));
        if (is_null != test->is_null)
            return BASE_OK;
    }

    BASE_TRY(append_partition(r, row, 1, err));
    if (row->ckey.len)
        BASE_TRY(append_cells(r, row, err));
    if (r->plan->cmd.times)
        BASE_TRY(append_times(r, row, err));
    r->root.length++;
    for (size_t i = 0; i < r->field_count; i++)
        if (r->root.children[i].length < r->root.length)
            BASE_TRY(capi_builder_append(&r->root.children[i], &(struct base_slice){0}, 1));
    return BASE_OK;
}

/* Batches. */

/* Some of the selected rows of a batch, in ascending order. */
struct part {
    struct model_vectors *vectors;
    const uint16_t *rows;
    size_t count;
    bool is_dense; /* the rows are consecutive */
};

/* Decodes a selected column into r->words. Returns false if that is not possible. */
static bool decode_words(struct capi_records *r, const struct part *p, size_t index)
{
    const enum capi_shape shape = r->outputs[index]->shape;
    const struct model_columnar *block = p->vectors->batch.block;
    return block && p->is_dense && (shape == CAPI_SHAPE_FIXED || shape == CAPI_SHAPE_STRING) &&
           model_bulk_get_words(block, &r->plan->table->columns[index], p->rows[0], p->count,
                                &r->words);
}

static int append_vector(struct capi_records *r, const struct part *p, size_t index)
{
    const struct base_slice *values;
    if (decode_words(r, p, index))
        return capi_builder_append_words(r->outputs[index], &r->words, p->count);
    BASE_TRY(model_vectors_get_column(p->vectors, &r->plan->table->columns[index], &values, NULL));
    if (p->is_dense)
        return capi_builder_append(r->outputs[index], values + p->rows[0], p->count);
    for (size_t i = 0; i < p->count; i++)
        r->values[i] = values[p->rows[i]];
    return capi_builder_append(r->outputs[index], r->values, p->count);
}

static int append_batch_keys(struct capi_records *r, const struct part *p, struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    const struct model_batch *batch = &p->vectors->batch;
    const size_t begin = p->rows[0], end = p->rows[p->count - 1] + 1u;
    if (table->clustering_count == 1 && decode_words(r, p, table->partition_key_count))
        return capi_builder_append_words(r->outputs[table->partition_key_count], &r->words,
                                         p->count);
    if (batch->block)
        BASE_TRY(model_bulk_get_ckeys(batch->block, begin, end - begin, r->keys, &r->scratch));
    for (size_t i = 0; !(batch->block && p->is_dense) && i < p->count; i++)
        r->keys[i] =
            batch->block ? r->keys[p->rows[i] - begin] : base_reader(batch->rows[p->rows[i]].ckey);
    return append_keys(r, p->count, err);
}

int capi_records_append_batch(struct capi_records *r, const struct model_live_row *row,
                              struct model_vectors *v, size_t first, size_t count,
                              struct base_err *err)
{
    const struct model_table *table = r->plan->table;
    const uint16_t *rows = v->rows + first;
    const struct part part = {v, rows, count, rows[0] + count - 1 == rows[count - 1]};
    if (!v->span.count)
        BASE_TRY(append_partition(r, row, count, err));
    if (!v->span.count && r->clustering_count)
        BASE_TRY(append_batch_keys(r, &part, err));
    for (size_t k = 0; k < table->column_count; k++) {
        const size_t i = table->columns_by_id[k];
        if (r->outputs[i] && (v->span.count || table->columns[i].kind == MODEL_COLUMN_REGULAR))
            BASE_TRY(explain(r->outputs[i], append_vector(r, &part, i), err));
    }
    r->root.length += count;
    return BASE_OK;
}
