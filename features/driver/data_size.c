/* The size of a mutation as Apache Cassandra compares it with batch_size_fail_threshold
 * (PartitionUpdate.dataSize). The constants were measured with the size warnings of 5.0.9. Parts
 * that cannot be decoded count as empty; the write itself reports them. */
#include "features/driver/driver_private.h"
#include "model/row/cell_path.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/type/type.h"

enum {
    PARTITION_SIZE = 29, /* includes the header of the static row, but not the key */
    RANGE_DELETION_SIZE = 16,
    ROW_SIZE = 21,
    ROW_TTL_SIZE = 12,
    MULTICELL_COLUMN_SIZE = 12,
    CELL_SIZE = 20,
    COUNTER_VALUE_SIZE = 36,
};

/* Returns the total size of the clustering values in a row key or a range bound. */
static size_t measure_clustering(const struct model_table *table, struct base_slice ckey,
                                 struct base_buf *scratch)
{
    struct base_reader in = base_reader(ckey);
    uint8_t position = 0;
    bool empty;
    base_buf_reset(scratch);
    for (size_t i = 0; i < table->clustering_count && base_reader_left(&in) && !position; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        if (model_ckey_get(column->type, column->descending, &in, scratch, &empty, &position,
                           NULL) != BASE_OK)
            break;
    }
    return scratch->len;
}

static size_t measure_path(const struct model_type *type, const struct model_cell *cell,
                           struct base_buf *scratch)
{
    struct base_slice element;
    if (type->kind == MODEL_TYPE_LIST)
        return sizeof(struct base_uuid);
    if (type->kind != MODEL_TYPE_SET && type->kind != MODEL_TYPE_MAP)
        return cell->path.len;
    base_buf_reset(scratch);
    return model_path_get(type, cell, scratch, &element, NULL) == BASE_OK ? element.len : 0;
}

/* Returns the size of a row without its header and its key. */
static size_t measure_cells(const struct model_table *table, struct base_slice encoded,
                            struct base_buf *scratch)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return 0;

    size_t size = row.flags & MODEL_ROW_LIVENESS_TTL ? ROW_TTL_SIZE : 0;
    const struct model_column *previous = NULL;
    for (struct model_cells cells = model_cells_begin(&row); model_cells_next(&cells, &cell) > 0;) {
        const struct model_column *column = model_table_column_by_id(table, cell.column);
        if (!column)
            continue;
        if (column != previous && model_type_is_multicell(column->type))
            size += MULTICELL_COLUMN_SIZE;
        previous = column;

        if (cell.flags & MODEL_CELL_COMPLEX_DELETION)
            continue;
        const bool is_counter = column->type->kind == MODEL_TYPE_COUNTER && cell.value.len;
        size += CELL_SIZE + (is_counter ? COUNTER_VALUE_SIZE : cell.value.len);
        if (cell.path.len)
            size += measure_path(column->type, &cell, scratch);
    }
    return size;
}

size_t driveri_data_size(const struct model_schema *schema, const struct model_mutation *m)
{
    const struct model_table *table = model_schema_table_by_id(schema, m->table_id);
    struct base_reader ranges = m->ranges, rows = m->rows;
    struct model_range_deletion range;
    struct base_slice ckey, row;
    BASE_AUTO_BUF(scratch, MODEL_PATH_LEN_MAX);
    if (!table)
        return 0;

    size_t size = PARTITION_SIZE;
    if (m->static_row.len)
        size += measure_cells(table, m->static_row, &scratch);
    for (uint64_t i = 0; i < m->range_count && model_mutation_next_range(&ranges, &range); i++) {
        size += RANGE_DELETION_SIZE + measure_clustering(table, range.lo, &scratch);
        size += measure_clustering(table, range.hi, &scratch);
    }
    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &row); i++) {
        size += ROW_SIZE + measure_clustering(table, ckey, &scratch);
        size += measure_cells(table, row, &scratch);
    }

    return size;
}
