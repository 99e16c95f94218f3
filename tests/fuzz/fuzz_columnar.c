/* Fuzz target: a columnar block. Any block that parses must be readable within the promised buffer
 * sizes. If it also passes verification, a block that is built from its rows must return the same
 * rows, and reading a column must give the values of their cells. */
#include "model/columnar/columnar.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { ROWS_MAX = MODEL_COLUMNAR_ROWS_MAX, LEN_MAX = 1 << 24 };

static void require(bool holds)
{
    if (!holds)
        abort();
}

/* Returns row i, whose key and encoding are in exactly sized allocations of their own. */
static struct model_item read_row(const struct model_columnar *b, uint32_t i)
{
    uint8_t *ckey = malloc(model_columnar_get_ckey_capacity(b)), *row = malloc(b->row_len_max);
    require(ckey && row);
    memcpy(ckey, b->ckey_prefix.data, b->ckey_prefix.len);
    return (struct model_item){.kind = MODEL_ITEM_ROW,
                               .ckey = model_columnar_get_ckey(b, i, ckey),
                               .row = model_columnar_get_row(b, i, row)};
}

static void free_row(struct model_item item)
{
    free((void *)(uintptr_t)item.ckey.data);
    free((void *)(uintptr_t)item.row.data);
}

static bool has_value(struct base_slice encoded, uint32_t column, struct base_slice value)
{
    struct model_row row;
    struct model_cell cell;
    require(model_row_decode(encoded, &row));
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (cell.column == column && !(cell.flags & MODEL_CELL_DEAD))
            return value.data && base_slice_equal(cell.value, value);
    return !value.data;
}

/* The cells of a collection are opaque and may spell any column, so `rows` is NULL with those. */
static void read_columns(const struct model_columnar *b, const struct model_item *rows)
{
    struct base_slice values[ROWS_MAX];
    struct base_buf scratch;
    base_buf_init(&scratch, LEN_MAX);
    for (const struct model_columnar_column *c = b->columns; c < b->columns + b->column_count;
         c++) {
        const int rc = model_columnar_decode_column(c, 0, b->row_count, values, &scratch);
        for (uint32_t i = 0; rows && i < b->row_count; i++)
            require(rc == BASE_OK && has_value(rows[i].row, c->id, values[i]));
    }
    base_buf_fini(&scratch);
}

static bool has_collections(const struct model_columnar *b)
{
    for (uint32_t k = 0; k < b->column_count; k++)
        for (uint32_t i = 0; i < b->row_count; i++)
            if (model_numbers_get(b->columns[k].forms, i) == MODEL_COLUMNAR_ENCODED)
                return true;
    return false;
}

static void rebuild(const struct model_item *rows, uint32_t count)
{
    struct model_columnar *b = NULL;
    struct base_buf block;
    base_buf_init(&block, SIZE_MAX / 2);
    require(model_columnar_build(rows, count, LEN_MAX, &block) == BASE_OK);
    require(block.len == 0 || (model_columnar_parse(base_buf_view(&block), &b) == BASE_OK &&
                               model_columnar_verify(b) == BASE_OK));
    for (uint32_t i = 0; b && i < count; i++) {
        const struct model_item item = read_row(b, i);
        require(base_slice_equal(item.ckey, rows[i].ckey) &&
                base_slice_equal(item.row, rows[i].row));
        free_row(item);
    }
    free(b);
    base_buf_fini(&block);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct model_item rows[ROWS_MAX];
    struct model_columnar *b;
    if (model_columnar_parse(base_slice(data, size), &b) != BASE_OK)
        return 0;
    for (uint32_t i = 0; i < b->row_count; i++) {
        rows[i] = read_row(b, i);
        require(model_columnar_find_row(b, rows[i].ckey, i % 2) <= b->row_count);
    }
    const bool is_sound = model_columnar_verify(b) == BASE_OK;
    const bool is_regular = is_sound && !(b->summary.flags & MODEL_COLUMNAR_IRREGULAR);
    read_columns(b, is_regular && !has_collections(b) ? rows : NULL);
    if (is_sound)
        rebuild(rows, b->row_count);
    for (uint32_t i = 0; i < b->row_count; i++)
        free_row(rows[i]);
    free(b);
    return 0;
}
