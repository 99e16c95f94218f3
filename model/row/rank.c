/* The ranks of rows, and the selection of the smallest ones (model/row/rank.h). */
#include "model/row/rank.h"

#include "model/type/key.h"

/* Ranks. */

bool model_rank_supports(const struct model_column *column)
{
    return column && model_type_is_scalar(column->type) &&
           column->type->kind != MODEL_TYPE_DURATION && column->type->kind != MODEL_TYPE_COUNTER;
}

static int get_clustering_value(const struct model_table *table, size_t position,
                                struct base_slice ckey, struct base_buf *scratch,
                                struct base_slice *value)
{
    struct base_reader in = base_reader(ckey);
    for (size_t i = 0; i <= position; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        bool is_empty;
        uint8_t end;
        base_buf_reset(scratch);
        BASE_TRY(
            model_ckey_get(column->type, column->descending, &in, scratch, &is_empty, &end, NULL));
        if (end)
            return BASE_E_CORRUPT;
    }
    *value = base_buf_view(scratch);
    return BASE_OK;
}

static int get_cell_value(uint32_t column, struct base_slice encoded, struct base_slice *value,
                          bool *is_present)
{
    struct model_cells cells;
    struct model_cell cell;
    int more;
    *is_present = false;
    if (!encoded.len)
        return BASE_OK;
    if (!model_cells_open(encoded, &cells))
        return BASE_E_CORRUPT;
    do
        more = model_cells_next(&cells, &cell);
    while (more > 0 && cell.column < column);
    *is_present = more > 0 && cell.column == column && model_cell_is_live(&cell);
    if (*is_present)
        *value = cell.value;
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

int model_rank_get_vector(uint32_t column, struct base_slice row, struct base_slice *value)
{
    bool is_present;
    *value = (struct base_slice){0};
    return get_cell_value(column, row, value, &is_present);
}

int model_rank_get_value(const struct model_table *table, const struct model_column *column,
                         const struct model_live_row *row, struct base_buf *scratch,
                         struct base_slice *value)
{
    bool is_present = true;
    *value = (struct base_slice){0};

    if (column->kind == MODEL_COLUMN_PARTITION_KEY) {
        BASE_TRY(model_pkey_get_value(row->pkey, table->partition_key_count, column->position,
                                      scratch, value, NULL));
    } else if (column->kind != MODEL_COLUMN_CLUSTERING) {
        BASE_TRY(get_cell_value(column->id,
                                column->kind == MODEL_COLUMN_STATIC ? row->static_row : row->row,
                                value, &is_present));
    } else if ((is_present = row->ckey.len > 0)) {
        BASE_TRY(get_clustering_value(table, column->position, row->ckey, scratch, value));
    }

    if (!is_present || model_rank_is_null(column->type, *value))
        *value = (struct base_slice){0};
    else if (!value->len)
        *value = BASE_SLICE_LIT("");
    return BASE_OK;
}

static int put_distance(const struct model_nearest *nearest, struct base_slice value,
                        struct base_buf *out, bool *is_null)
{
    const uint64_t sign = UINT64_C(1) << 63;
    double distance;
    uint64_t bits;
    *is_null = !model_nearest_measure(nearest, value, &distance);
    if (*is_null)
        return base_buf_put_u8(out, MODEL_RANK_NULL);
    memcpy(&bits, &distance, sizeof bits);
    BASE_TRY(base_buf_put_u8(out, MODEL_KEY_NEXT));
    return base_buf_put_le64(out, __builtin_bswap64(bits & sign ? ~bits : bits | sign));
}

int model_rank_put(const struct model_table *table, const struct model_order *order,
                   const struct model_live_row *row, struct base_buf *scratch, struct base_buf *out,
                   bool *is_null)
{
    static const uint8_t positive_zero[sizeof(double)];
    const struct model_column *column = model_table_column_by_id(table, order->column);
    const size_t start = out->len;
    struct base_slice value;

    if (order->nearest ? !column || !model_type_get_float_dimensions(column->type)
                       : !model_rank_supports(column))
        return BASE_E_INVALID;

    BASE_TRY(model_rank_get_value(table, column, row, scratch, &value));
    if (order->nearest)
        return put_distance(order->nearest, value, out, is_null);

    *is_null = !value.data;
    if (model_rank_is_signed_zero(column->type, value))
        value.data = positive_zero;
    BASE_TRY(base_buf_put_u8(out, *is_null    ? MODEL_RANK_NULL
                                  : value.len ? MODEL_KEY_NEXT
                                              : MODEL_KEY_NEXT_EMPTY));
    if (value.len)
        BASE_TRY(model_order_encode(column->type, value, out, NULL, NULL));

    /* Complementing the bytes reverses their order. */
    for (size_t i = start; order->descending && i < out->len; i++)
        out->data[i] ^= 0xFF;
    return BASE_OK;
}

/* Selection. */

static int compare_entries(const void *a, const void *b)
{
    const struct model_top_entry *const *x = a, *const *y = b;
    return base_slice_compare((*x)->key, (*y)->key);
}

/* Restores the heap, whose root has the greatest key, below position `at`. */
static void sift_down(struct model_top *top, size_t at)
{
    struct model_top_entry **heap = top->entries, *entry = heap[at];
    for (size_t child; (child = 2 * at + 1) < top->count; at = child) {
        child += child + 1 < top->count && compare_entries(&heap[child], &heap[child + 1]) < 0;
        if (compare_entries(&heap[child], &entry) <= 0)
            break;
        heap[at] = heap[child];
    }
    heap[at] = entry;
}

static size_t get_entry_size(struct base_slice key, const struct model_live_row *row)
{
    return sizeof(struct model_top_entry) + key.len + row->pkey.len + row->static_row.len +
           row->ckey.len + row->row.len;
}

static struct model_top_entry *entry_new(struct base_slice key, const struct model_live_row *row)
{
    struct model_top_entry *e = malloc(get_entry_size(key, row));
    if (!e)
        return NULL;
    e->key = key;
    e->row = *row;
    struct base_slice *const parts[] = {&e->key, &e->row.pkey, &e->row.static_row, &e->row.ckey,
                                        &e->row.row};
    for (size_t i = 0, at = 0; i < BASE_COUNT(parts); at += parts[i++]->len)
        if (parts[i]->len)
            parts[i]->data = memcpy(e->bytes + at, parts[i]->data, parts[i]->len);
    return e;
}

int model_top_add(struct model_top *top, struct base_slice key, const struct model_live_row *row)
{
    static const struct model_live_row no_row;
    struct model_top_entry *evicted = top->count == top->count_max ? top->entries[0] : NULL;
    if (evicted && base_slice_compare(key, evicted->key) >= 0)
        return BASE_OK;

    row = row ? row : &no_row;
    const size_t bytes = top->bytes + get_entry_size(key, row) -
                         (evicted ? get_entry_size(evicted->key, &evicted->row) : 0);
    if (bytes > top->bytes_max)
        return BASE_E_LIMIT;

    BASE_TRY(base_array_reserve((void **)&top->entries, &top->cap, top->count + 1,
                                sizeof *top->entries));
    struct model_top_entry *entry = entry_new(key, row);
    if (!entry)
        return BASE_E_NOMEM;

    top->bytes = bytes;
    if (evicted) {
        free(evicted);
        top->entries[0] = entry;
        sift_down(top, 0);
        return BASE_OK;
    }

    /* The entries need to form a heap only once the array is full. */
    top->entries[top->count++] = entry;
    for (size_t i = top->count / 2; top->count == top->count_max && i > 0; i--)
        sift_down(top, i - 1);
    return BASE_OK;
}

void model_top_sort(struct model_top *top)
{
    if (top->count > 1)
        qsort(top->entries, top->count, sizeof *top->entries, compare_entries);
}

bool model_top_contains(const struct model_top *top, struct base_slice key)
{
    if (!top->count)
        return false;
    const struct model_top_entry sought = {.key = key}, *pointer = &sought;
    return bsearch(&pointer, top->entries, top->count, sizeof *top->entries, compare_entries);
}

int model_top_put_row_keys(struct model_top *top, struct base_buf *out)
{
    model_top_sort(top);
    for (size_t i = 0; i < top->count; i++) {
        const struct base_slice key = top->entries[i]->key;
        if (!key.len || (i && base_slice_equal(key, top->entries[i - 1]->key)))
            continue;
        const size_t pkey_len = model_pkey_len(key);
        base_buf_add_bytes(out, base_slice(key.data, pkey_len));
        base_buf_add_bytes(out, base_slice(key.data + pkey_len, key.len - pkey_len));
    }
    return base_buf_end(out);
}

void model_top_clear(struct model_top *top)
{
    for (size_t i = 0; i < top->count; i++)
        free(top->entries[i]);
    free(top->entries);
    *top = (struct model_top){.count_max = top->count_max, .bytes_max = top->bytes_max};
}
