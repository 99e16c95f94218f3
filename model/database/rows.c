/* The rows of a replicated database's tables (rows.h). */
#include "model/database/rows.h"

#include "model/row/row.h"
#include "model/schema/table.h"

bool model_db_has_shape(const struct model_table *table, enum model_type_kind key_kind)
{
    const struct model_column *columns = table->columns;
    return table->column_count == MODEL_DB_COLUMN_COUNT && table->partition_key_count == 1 &&
           table->clustering_count == 1 && !table->static_count && !table->view &&
           !table->has_masks && !table->options.transactional &&
           columns[MODEL_DB_COLUMN_PARTITION].type->kind == key_kind &&
           columns[MODEL_DB_COLUMN_ROW].type->kind == key_kind &&
           !columns[MODEL_DB_COLUMN_ROW].descending &&
           columns[MODEL_DB_COLUMN_DATA].type->kind == MODEL_TYPE_BLOB;
}

struct base_slice model_db_encode_key(const struct model_table *table, uint64_t number,
                                      enum model_key_byte position, struct model_db_key *key)
{
    const struct model_type *type = table->columns[MODEL_DB_COLUMN_ROW].type;
    const size_t len = type->kind == MODEL_TYPE_INT ? 4 : 8;
    uint8_t bytes[8];
    base_put_be64(bytes, number);
    const struct base_slice value = base_slice(bytes + sizeof bytes - len, len);

    struct base_buf out = base_buf_fixed(key->bytes, sizeof key->bytes);
    if (position) {
        base_buf_record(&out, model_ckey_put(type, false, value, &out, &(bool){true}, NULL));
        base_buf_add_u8(&out, (uint8_t)position);
    } else {
        base_buf_record(&out, model_pkey_put(value, &out));
    }

    const int rc = base_buf_end(&out);
    BASE_ASSERT(rc == BASE_OK);
    return base_buf_view(&out);
}

bool model_db_decode_row(const struct model_table *table, struct base_slice ckey,
                         struct base_slice bytes, uint64_t *number, struct base_slice *data)
{
    struct model_row row;
    int64_t key;
    if (!model_ckey_first_integer(table->columns[MODEL_DB_COLUMN_ROW].type, false, ckey, &key) ||
        !model_row_decode(bytes, &row))
        return false;

    struct model_cell cell;
    *number = (uint64_t)key;
    *data = (struct base_slice){0};
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (cell.column == table->columns[MODEL_DB_COLUMN_DATA].id)
            *data = cell.value;
    return true;
}
