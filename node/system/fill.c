/* Row builder for virtual system tables. Values are set by column name and encoded as a row in an
 * overlay (a private in-memory table), which is then read like any other table.
 *
 * Invariants:
 *  1. The first error is kept and no rows are added after it, so callers check only at the end.
 *  2. Every row has all its key columns, each with a value that the key encoding preserves
 *     exactly. */
#include <stdarg.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "lsm/lsm.h"
#include "model/row/multicell.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "node/system/system.h"

#define VALUE_LEN_MAX ((size_t)16 << 20)

int nodei_fill_begin(struct nodei_fill *fill, struct base_err *err)
{
    fill->err = err;
    base_arena_init(&fill->arena);
    base_buf_init(&fill->scratch, VALUE_LEN_MAX);
    base_buf_init(&fill->collection, VALUE_LEN_MAX);
    base_buf_init(&fill->row, VALUE_LEN_MAX);
    base_buf_init(&fill->mutation, 2 * VALUE_LEN_MAX);
    base_buf_init(&fill->pkey, MODEL_PKEY_LEN_MAX);
    base_buf_init(&fill->ckey, MODEL_CKEY_LEN_MAX);
    fill->ts_us = base_clock_wall(fill->node->clock).us;
    fill->values = calloc(fill->table->column_count, sizeof *fill->values);
    fill->overlay = lsm_overlay_new();
    if (!fill->values || !fill->overlay)
        fill->rc = base_err_no_memory(err, "system table");
    return fill->rc;
}

void nodei_fill_fini(struct nodei_fill *fill)
{
    base_arena_fini(&fill->arena);
    base_buf_fini(&fill->scratch);
    base_buf_fini(&fill->collection);
    base_buf_fini(&fill->row);
    base_buf_fini(&fill->mutation);
    base_buf_fini(&fill->pkey);
    base_buf_fini(&fill->ckey);
    free(fill->values);
    if (fill->overlay)
        lsm_overlay_release(fill->overlay);
}

void nodei_fill_note_failure(struct nodei_fill *fill, int rc)
{
    if (rc == BASE_OK || fill->rc != BASE_OK)
        return;
    fill->rc = rc;
    if (base_err_code(fill->err) != rc) /* the failure has no message yet */
        base_err_explain(fill->err, rc, "system table");
}

/* Values. */

static size_t find_column_index(const struct nodei_fill *fill, const char *name)
{
    const struct model_column *column = model_table_column(fill->table, base_slice_str(name));
    BASE_ASSERT(column); /* fill functions name only columns that exist */
    return (size_t)(column - fill->table->columns);
}

void nodei_fill_put(struct nodei_fill *fill, const char *column, struct base_slice value)
{
    if (fill->rc != BASE_OK)
        return;
    struct base_slice *to = &fill->values[find_column_index(fill, column)];
    nodei_fill_note_failure(fill, base_arena_copy(&fill->arena, value, to));
    if (!to->data)
        *to = BASE_SLICE_LIT(""); /* an empty value is not null */
}

void nodei_fill_text(struct nodei_fill *fill, const char *column, const char *text)
{
    nodei_fill_put(fill, column, base_slice_str(text));
}

void nodei_fill_printf(struct nodei_fill *fill, const char *column, const char *fmt, ...)
{
    char text[512];
    va_list args;
    va_start(args, fmt);
    base_vformat(text, sizeof text, fmt, args);
    va_end(args);
    nodei_fill_text(fill, column, text);
}

void nodei_fill_int(struct nodei_fill *fill, const char *column, int32_t value)
{
    uint8_t bytes[4];
    base_put_be32(bytes, (uint32_t)value);
    nodei_fill_put(fill, column, base_slice(bytes, sizeof bytes));
}

void nodei_fill_bigint(struct nodei_fill *fill, const char *column, int64_t value)
{
    uint8_t bytes[8];
    base_put_be64(bytes, (uint64_t)value);
    nodei_fill_put(fill, column, base_slice(bytes, sizeof bytes));
}

void nodei_fill_count(struct nodei_fill *fill, const char *column, uint64_t value)
{
    nodei_fill_bigint(fill, column, value > INT64_MAX ? INT64_MAX : (int64_t)value);
}

void nodei_fill_double(struct nodei_fill *fill, const char *column, double value)
{
    int64_t bits;
    memcpy(&bits, &value, sizeof bits);
    nodei_fill_bigint(fill, column, bits);
}

void nodei_fill_bool(struct nodei_fill *fill, const char *column, bool value)
{
    uint8_t byte = value;
    nodei_fill_put(fill, column, base_slice(&byte, 1));
}

void nodei_fill_uuid(struct nodei_fill *fill, const char *column, struct base_uuid value)
{
    nodei_fill_put(fill, column, base_slice(value.bytes, sizeof value.bytes));
}

bool nodei_fill_inet(struct nodei_fill *fill, const char *column, const char *host)
{
    uint8_t bytes[16];
    const size_t len = nodei_parse_inet(host, bytes);
    if (len)
        nodei_fill_put(fill, column, base_slice(bytes, len));
    return len > 0;
}

void nodei_fill_table_name(struct nodei_fill *fill, const struct model_table *table)
{
    nodei_fill_put(fill, "keyspace_name", table->keyspace);
    nodei_fill_put(fill, "table_name", table->name);
}

void nodei_fill_add_element(struct nodei_fill *fill, struct base_slice value)
{
    if (fill->collection_count++ == 0)
        base_buf_reset(&fill->collection);
    nodei_fill_note_failure(fill, base_buf_put_be32(&fill->collection, (uint32_t)value.len));
    nodei_fill_note_failure(fill, base_buf_put_slice(&fill->collection, value));
}

void nodei_fill_collection(struct nodei_fill *fill, const char *column)
{
    uint8_t count[4];
    if (fill->collection_count == 0)
        base_buf_reset(&fill->collection);
    const struct model_type *type = fill->table->columns[find_column_index(fill, column)].type;
    base_put_be32(count, fill->collection_count / (type->kind == MODEL_TYPE_MAP ? 2 : 1));
    fill->collection_count = 0;
    base_buf_reset(&fill->scratch);
    nodei_fill_note_failure(fill, base_buf_put(&fill->scratch, count, sizeof count));
    nodei_fill_note_failure(fill,
                            base_buf_put_slice(&fill->scratch, base_buf_view(&fill->collection)));
    base_buf_reset(&fill->collection);
    if (fill->rc == BASE_OK)
        fill->rc = model_value_normalize(type, base_buf_view(&fill->scratch), &fill->collection,
                                         fill->err);
    nodei_fill_put(fill, column, base_buf_view(&fill->collection));
}

/* Rows. */

static int put_pkey(struct nodei_fill *fill)
{
    base_buf_reset(&fill->scratch);
    base_buf_reset(&fill->pkey);
    BASE_TRY(model_pk_compose(fill->values, fill->table->partition_key_count, &fill->scratch,
                              fill->err));
    return model_pkey_put(base_buf_view(&fill->scratch), &fill->pkey);
}

static int put_ckey(struct nodei_fill *fill)
{
    const struct model_table *t = fill->table;
    bool exact = true;
    base_buf_reset(&fill->ckey);
    for (size_t i = t->partition_key_count; i < t->partition_key_count + t->clustering_count; i++) {
        BASE_ASSERT(fill->values[i].data);
        BASE_TRY(model_ckey_put(t->columns[i].type, t->columns[i].descending, fill->values[i],
                                &fill->ckey, &exact, fill->err));
    }
    BASE_ASSERT(exact);
    return model_ckey_end(MODEL_KEY_AT, &fill->ckey);
}

/* Appends the value of one column: a single cell, or one cell per element of a non-frozen
 * collection. */
static int put_cells(struct nodei_fill *fill, struct model_row_builder *builder,
                     const struct model_column *column, struct base_slice value)
{
    if (!model_type_is_multicell(column->type))
        return model_row_put_value(builder, column->id, value);
    struct model_cell_splitter it;
    struct model_cell cell = {.column = column->id, .ts = fill->ts_us};
    bool end = false;
    BASE_ASSERT(column->type->kind != MODEL_TYPE_LIST); /* list elements would need ids */
    int rc = model_cell_splitter_begin(&it, column->type, value, fill->err);
    while (rc == BASE_OK &&
           (rc = model_cell_splitter_next(&it, NULL, &cell, &end, fill->err)) == BASE_OK && !end)
        rc = model_row_put_cell(builder, &cell);
    model_cell_splitter_fini(&it);
    return rc;
}

static int put_row(struct nodei_fill *fill)
{
    const struct model_table *t = fill->table;
    size_t keys = t->partition_key_count + t->clustering_count;
    struct model_row_builder builder;
    base_buf_reset(&fill->row);
    BASE_TRY(model_row_begin(&builder, &fill->row, fill->ts_us));
    BASE_TRY(model_row_put_liveness(&builder, 0, 0));
    /* cells are ordered by column id */
    for (size_t i = 0; i < t->column_count; i++) {
        size_t at = t->columns_by_id[i];
        if (at >= keys && fill->values[at].data)
            BASE_TRY(put_cells(fill, &builder, &t->columns[at], fill->values[at]));
    }
    model_row_end(&builder);
    return BASE_OK;
}

void nodei_fill_discard_row(struct nodei_fill *fill)
{
    base_arena_reset(&fill->arena);
    memset(fill->values, 0, fill->table->column_count * sizeof *fill->values);
}

/* Returns true if the read selects the current partition; is_row_selected() does the same for the
 * row. Rows that are not selected are never stored, so they use no memory. */
static bool is_partition_selected(const struct nodei_fill *fill)
{
    const struct model_read *cmd = fill->cmd;
    struct base_slice pkey = base_buf_view(&fill->pkey);
    if (cmd->pkey.len)
        return base_slice_equal(cmd->pkey, pkey);
    int64_t token = model_token_get(pkey.data);
    return token > cmd->token_after && token <= cmd->token_upto &&
           (!cmd->start_pkey.len || base_slice_compare(pkey, cmd->start_pkey) >= 0);
}

static bool is_row_selected(const struct nodei_fill *fill)
{
    const struct model_slices *slices = &fill->cmd->slices;
    struct base_slice ckey = base_buf_view(&fill->ckey);
    for (size_t i = 0; i < slices->count; i++) {
        const struct model_range *range = &slices->ranges[i];
        if ((!range->lo.len || base_slice_compare(ckey, range->lo) >= 0) &&
            (!range->hi.len || base_slice_compare(ckey, range->hi) <= 0))
            return true;
    }
    return false;
}

static int store_row_if_selected(struct nodei_fill *fill)
{
    BASE_TRY(put_pkey(fill));
    if (!is_partition_selected(fill))
        return BASE_OK;
    BASE_TRY(put_ckey(fill));
    if (!is_row_selected(fill))
        return BASE_OK;
    BASE_TRY(put_row(fill));
    base_buf_reset(&fill->mutation);
    BASE_TRY(model_mutation_put_row(&fill->mutation, fill->table->id, base_buf_view(&fill->pkey),
                                    base_buf_view(&fill->ckey), base_buf_view(&fill->row)));
    return lsm_overlay_apply(fill->overlay, base_buf_view(&fill->mutation), fill->err);
}

void nodei_fill_finish_row(struct nodei_fill *fill)
{
    if (fill->rc == BASE_OK)
        nodei_fill_note_failure(fill, store_row_if_selected(fill));
    nodei_fill_discard_row(fill);
}

bool nodei_fill_may_select_partition(const struct nodei_fill *fill, struct base_slice value)
{
    if (!fill->cmd->pkey.len || fill->table->partition_key_count != 1)
        return true;
    BASE_AUTO_BUF(pk, MODEL_KEY_LEN_MAX);
    BASE_AUTO_BUF(pkey, MODEL_PKEY_LEN_MAX);
    return model_pk_compose(&value, 1, &pk, NULL) != BASE_OK ||
           model_pkey_put(base_buf_view(&pk), &pkey) != BASE_OK ||
           base_slice_equal(base_buf_view(&pkey), fill->cmd->pkey);
}
