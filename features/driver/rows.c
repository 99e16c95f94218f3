/* Converts the rows of a CQL result into a page (model/page/page.h), the format in which a
 * session receives all remote rows.
 *
 * CQL returns values, not cells, so timestamps and TTLs are known only if they were selected. Other
 * cells get the oldest possible timestamp, so that the writes of the session's own transaction
 * override them.
 *
 * Invariants:
 *  1. The server's data is not trusted. Keys are re-encoded from their values, rows outside the
 *     command's slices are dropped, and the page is validated like a page from a peer. */
#include "features/driver/driver_private.h"
#include "model/page/page.h"
#include "model/row/multicell.h"
#include "model/type/key.h"

#define PAGE_LEN_MAX ((size_t)1 << 30)

void driveri_page_init(struct driveri_page *rows)
{
    struct base_buf *bufs[] = {&rows->key, &rows->pkey, &rows->ckey, &rows->originals,
                               &rows->row, &rows->page, &rows->keys};
    *rows = (struct driveri_page){0};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], PAGE_LEN_MAX);
}

void driveri_page_fini(struct driveri_page *rows)
{
    struct base_buf *bufs[] = {&rows->key, &rows->pkey, &rows->ckey, &rows->originals,
                               &rows->row, &rows->page, &rows->keys};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_fini(bufs[i]);
}

/* Encodes the row's partition key into rows->pkey. */
static int put_pkey(struct driveri_page *rows, const struct cql_value *cells, struct base_err *err)
{
    size_t n = rows->selection->key_count;
    struct base_slice inline_values[8],
        *values = n <= BASE_COUNT(inline_values) ? inline_values : malloc(n * sizeof *values);
    if (!values)
        return base_err_no_memory(err, "row");
    BASE_ASSERT(n > 0);
    for (size_t i = 0; i < n; i++)
        values[i] = cells[i].bytes;
    base_buf_reset(&rows->key);
    base_buf_reset(&rows->pkey);
    int rc = model_pk_compose(values, n, &rows->key, err);
    if (rc == BASE_OK && model_pkey_put(base_buf_view(&rows->key), &rows->pkey) != BASE_OK)
        rc = base_err_no_memory(err, "row");
    if (values != inline_values)
        free(values);
    return rc;
}

/* Encodes the row's clustering key into rows->ckey. If the encoding does not preserve the values
 * exactly, also stores them in rows->originals. */
static int put_ckey(struct driveri_page *rows, const struct cql_value *cells, struct base_err *err)
{
    const struct model_table *table = rows->table;
    bool exact = true;
    base_buf_reset(&rows->ckey);
    base_buf_reset(&rows->originals);
    for (size_t i = 0; i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        if (table->options.compact && cells[i].state != CQL_VALUE_SET)
            return base_err_set(err, BASE_E_INVALID,
                                "a row of the compact table %.*s lacks the clustering column %.*s; "
                                "replace it in CQL by a row with a complete key",
                                BASE_SLICE_ARG(table->name), BASE_SLICE_ARG(column->name));
        BASE_TRY(model_ckey_put(column->type, column->descending, cells[i].bytes, &rows->ckey,
                                &exact, err));
        if (base_buf_put_bytes(&rows->originals, cells[i].bytes) != BASE_OK)
            return base_err_no_memory(err, "row");
    }
    if (exact)
        base_buf_reset(&rows->originals);
    return model_ckey_end(MODEL_KEY_AT, &rows->ckey) == BASE_OK ? BASE_OK
                                                                : base_err_no_memory(err, "row");
}

int driveri_page_encode_key(struct driveri_page *rows, const struct cql_value *cells,
                            struct base_err *err)
{
    BASE_TRY(put_pkey(rows, cells, err));
    BASE_TRY(put_ckey(rows, cells + rows->selection->key_count, err));
    return base_err_explain(err, base_buf_put_slice(&rows->pkey, base_buf_view(&rows->ckey)),
                            "row");
}

/* Sets the timestamp and expiry of `cell` from the results of WRITETIME and TTL. An empty result
 * stands for null: the timestamp is unknown, or the cell does not expire. */
static void set_times(struct model_cell *cell, struct base_slice writetime, struct base_slice ttl,
                      int64_t now_s)
{
    const int64_t ts = writetime.len == 8 ? (int64_t)base_get_be64(writetime.data) : MODEL_TS_NONE;
    const int32_t left_s = ttl.len == 4 ? (int32_t)base_get_be32(ttl.data) : 0;
    cell->ts = ts == MODEL_TS_NONE ? MODEL_TS_UNKNOWN : ts;
    if (left_s > 0) {
        cell->ttl = left_s < MODEL_TTL_MAX ? left_s : MODEL_TTL_MAX;
        cell->local_s = now_s + cell->ttl;
        cell->flags = MODEL_CELL_EXPIRING;
    }
}

/* The result of WRITETIME or TTL of a multi-cell column: a list with one entry for each element of
 * a collection, or for each field of a UDT, null fields included. */
struct time_list {
    struct model_elements entries;
    uint32_t next; /* index of the next entry */
};

/* Starts reading `value`, which is NULL if the times were not selected. Returns false if the list
 * is malformed. */
static bool open_time_list(struct time_list *list, const struct cql_value *value)
{
    static const struct model_type list_type = {.kind = MODEL_TYPE_LIST};
    *list = (struct time_list){0};
    return !value || value->state != CQL_VALUE_SET ||
           model_elements_begin(&list->entries, &list_type, value->bytes);
}

/* Reads the entry at `index`, which must ascend from call to call. *out is empty if the entry is
 * null or absent. Returns false if the list is malformed. */
static bool read_time_list(struct time_list *list, uint32_t index, struct base_slice *out)
{
    bool is_null;
    for (; list->next <= index; list->next++) {
        *out = (struct base_slice){0};
        if (list->entries.left && !model_elements_next(&list->entries, out, &is_null))
            return false;
    }
    return true;
}

/* Appends one cell for each element of cells[0]. With item->times, cells[1] and cells[2] hold the
 * elements' write times and TTLs. */
static int put_elements(struct model_row_builder *row, const struct driveri_selected *item,
                        const struct cql_value *cells, int64_t now_s, struct base_err *err)
{
    static const uint8_t zero_id[8];
    const struct model_column *column = item->column;
    struct time_list writetimes, ttls;
    struct model_cell_splitter it;
    bool end = false;
    if (!open_time_list(&writetimes, item->times ? &cells[1] : NULL) ||
        !open_time_list(&ttls, item->times ? &cells[2] : NULL))
        return BASE_E_CORRUPT;

    int rc = model_cell_splitter_begin(&it, column->type, cells[0].bytes, err);
    for (int64_t i = 0; rc == BASE_OK; i++) {
        struct base_uuid place = model_list_position(MODEL_LIST_MIDDLE_TICKS + i, zero_id);
        struct model_cell cell = {.column = column->id};
        struct base_slice writetime = {0}, ttl = {0};
        rc = model_cell_splitter_next(&it, column->type->kind == MODEL_TYPE_LIST ? &place : NULL,
                                      &cell, &end, err);
        if (rc != BASE_OK || end)
            break;

        if (!read_time_list(&writetimes, it.index - 1, &writetime) ||
            !read_time_list(&ttls, it.index - 1, &ttl)) {
            rc = BASE_E_CORRUPT;
            break;
        }
        set_times(&cell, writetime, ttl, now_s);
        rc = model_row_put_cell(row, &cell);
    }

    model_cell_splitter_fini(&it);
    return rc;
}

/* Appends the cell in cells[0], with the write time in cells[1] and the remaining TTL in
 * cells[2]. */
static int put_cell_with_times(struct model_row_builder *row, const struct model_column *column,
                               const struct cql_value *cells, int64_t now_s)
{
    struct model_cell cell = {.column = column->id, .value = cells[0].bytes};
    set_times(&cell, cells[1].bytes, cells[2].bytes, now_s);
    return model_row_put_cell(row, &cell);
}

/* Appends a counter's total as a counter context, so that the session's transaction can add to
 * it. */
static int put_counter(struct driveri_page *rows, struct model_row_builder *row,
                       const struct model_column *column, struct base_slice value)
{
    static const uint8_t zero_id[16];
    if (value.len != 8)
        return BASE_E_CORRUPT;
    base_buf_reset(&rows->key);
    BASE_TRY(model_counter_put(zero_id, 0, (int64_t)base_get_be64(value.data), &rows->key));
    const struct model_cell cell = {.column = column->id,
                                    .ts = MODEL_TS_UNKNOWN,
                                    .flags = MODEL_CELL_COUNTER,
                                    .value = base_buf_view(&rows->key)};
    return model_row_put_cell(row, &cell);
}

/* Encodes the columns of one kind into rows->row. CQL does not reveal whether a row has a row
 * marker, so every regular row gets one, as if it had been inserted. */
static int encode_row(struct driveri_page *rows, const struct cql_value *cells,
                      enum model_column_kind kind, struct base_err *err)
{
    const struct driveri_selection *selection = rows->selection;
    struct model_row_builder row;
    const struct cql_value *at = cells;

    base_buf_reset(&rows->row);
    int rc = model_row_begin(&row, &rows->row, MODEL_TS_UNKNOWN);
    if (rc == BASE_OK && kind == MODEL_COLUMN_REGULAR)
        rc = model_row_put_liveness(&row, 0, 0);
    if (rc == BASE_OK && kind == MODEL_COLUMN_REGULAR && rows->originals.len)
        rc = model_row_put_originals(&row, base_buf_view(&rows->originals));

    for (size_t i = 0; rc == BASE_OK && i < selection->count; i++) {
        const struct driveri_selected *item = &selection->items[i];
        if (item->column->kind == kind && at->state == CQL_VALUE_SET) {
            if (model_type_is_multicell(item->column->type))
                rc = put_elements(&row, item, at, rows->now_s, err);
            else if (item->column->type->kind == MODEL_TYPE_COUNTER)
                rc = put_counter(rows, &row, item->column, at->bytes);
            else
                rc = item->times ? put_cell_with_times(&row, item->column, at, rows->now_s)
                                 : model_row_put_value(&row, item->column->id, at->bytes);
        }
        at += item->times ? 3 : 1;
    }

    if (rc != BASE_OK)
        return base_err_explain(err, rc, "cannot convert a row");
    model_row_end(&row);
    return BASE_OK;
}

/* Describes a failure to append to the page in *err. Returns `rc`, which may be OK. */
static int report_page_error(int rc, struct base_err *err)
{
    return base_err_explain(err, rc, "cannot build a result page");
}

/* Appends one result row to the page, after a partition header if its partition key differs from
 * `current_pkey`. Updates `current_pkey`, and counts regular rows in *count. */
static int append_result_row(struct driveri_page *rows, const struct cql_value *cells,
                             struct base_buf *current_pkey, uint64_t *count, struct base_err *err)
{
    const struct driveri_selection *selection = rows->selection;
    const struct cql_value *clustering = cells + selection->key_count;
    bool is_row = !selection->statics_only &&
                  (!rows->table->clustering_count || clustering->state == CQL_VALUE_SET);

    if (selection->key_count)
        BASE_TRY(put_pkey(rows, cells, err));
    if (is_row)
        BASE_TRY(put_ckey(rows, clustering, err));
    if (selection->key_count &&
        base_slice_compare(base_buf_view(&rows->pkey), rows->cmd->start_pkey) < 0)
        return BASE_OK;

    /* A row outside the slices still contributes the static row. */
    is_row = is_row && model_slices_contain(&rows->cmd->slices, base_buf_view(&rows->ckey));

    struct base_slice pkey = selection->key_count ? base_buf_view(&rows->pkey) : rows->cmd->pkey;
    if (!base_slice_equal(pkey, base_buf_view(current_pkey))) {
        BASE_TRY(encode_row(rows, cells, MODEL_COLUMN_STATIC, err));
        if (!is_row && !rows->row.len)
            return BASE_OK;
        rows->has_partition = true;
        base_buf_reset(current_pkey);
        BASE_TRY(report_page_error(base_buf_put_slice(current_pkey, pkey), err));
        BASE_TRY(report_page_error(
            model_page_put_partition(&rows->page, pkey, base_buf_view(&rows->row)), err));
    }

    if (!is_row)
        return BASE_OK;
    BASE_TRY(encode_row(rows, cells, MODEL_COLUMN_REGULAR, err));
    ++*count;
    return report_page_error(
        model_page_put_row(&rows->page, base_buf_view(&rows->ckey), base_buf_view(&rows->row)),
        err);
}

/* A row of the result, and the location of its partition key in rows->keys. */
struct sortable_row {
    const uint8_t *row;
    size_t key_at, key_len;
};

static int compare_by_partition_key(const void *a, const void *b, void *keys)
{
    const struct sortable_row *x = a, *y = b;
    const uint8_t *data = ((const struct base_buf *)keys)->data;
    int c = base_slice_compare(base_slice(data + x->key_at, x->key_len),
                               base_slice(data + y->key_at, y->key_len));
    return c ? c : (x->row > y->row) - (x->row < y->row);
}

/* Appends the rows in token order. The server returns the partitions of an IN query in the order of
 * their key values. */
static int append_rows_in_token_order(struct driveri_page *rows, struct base_reader in,
                                      struct cql_value *cells, struct base_buf *current_pkey,
                                      uint64_t *count, struct base_err *err)
{
    size_t n = 0, cap = 0, cell_count = rows->selection->cell_count;
    struct sortable_row *sortable_row = NULL;
    struct base_reader at = in;
    const uint8_t *const end = in.end; /* `in` is invalid after the last row */
    int rc = BASE_OK;

    base_buf_reset(&rows->keys);
    while (rc == BASE_OK && cql_next_row(&in, cells, cell_count)) {
        rc = put_pkey(rows, cells, err);
        if (rc == BASE_OK && (base_array_reserve((void **)&sortable_row, &cap, n + 1,
                                                 sizeof *sortable_row) != BASE_OK ||
                              base_buf_put_slice(&rows->keys, base_buf_view(&rows->pkey))))
            rc = base_err_no_memory(err, "result page");
        if (rc == BASE_OK)
            sortable_row[n++] =
                (struct sortable_row){at.next, rows->keys.len - rows->pkey.len, rows->pkey.len};
        at = in;
    }

    if (n > 1)
        qsort_r(sortable_row, n, sizeof *sortable_row, compare_by_partition_key, &rows->keys);
    for (size_t i = 0; rc == BASE_OK && i < n; i++) {
        at = (struct base_reader){sortable_row[i].row, end};
        if (cql_next_row(&at, cells, cell_count))
            rc = append_result_row(rows, cells, current_pkey, count, err);
    }
    free(sortable_row);
    return rc;
}

int driveri_page_convert(struct driveri_page *rows, const struct cql_result_info *result,
                         struct base_err *err)
{
    struct base_reader in = base_reader(result->rows);
    struct model_page_end end = {0};
    size_t n = rows->selection->cell_count;
    struct cql_value *cells = malloc(n * sizeof *cells);
    struct base_buf current_pkey; /* key of the current partition */
    int rc = cells ? BASE_OK : base_err_no_memory(err, "result page");
    base_buf_init(&current_pkey, MODEL_PKEY_LEN_MAX);
    base_buf_reset(&rows->page);

    if (rc == BASE_OK && (result->kind != CQL_RESULT_ROWS || result->column_count != n))
        rc = base_err_set(err, BASE_E_STALE,
                          "the table was altered concurrently; run the statement again");

    if (rc == BASE_OK && rows->cmd->row_keys.len && rows->selection->key_count)
        rc = append_rows_in_token_order(rows, in, cells, &current_pkey, &end.rows, err);
    else
        while (rc == BASE_OK && cql_next_row(&in, cells, n))
            rc = append_result_row(rows, cells, &current_pkey, &end.rows, err);

    if (rc == BASE_OK)
        rc = report_page_error(model_page_put_end(&rows->page, &end), err);
    if (rc == BASE_OK && !model_page_check(base_buf_view(&rows->page), rows->cmd->reversed, &end))
        rc = base_err_set(err, BASE_E_CORRUPT, "the server returned rows out of order");

    base_buf_fini(&current_pkey);
    free(cells);
    return rc;
}
