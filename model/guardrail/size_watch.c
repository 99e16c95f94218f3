/* Guardrails on the partitions and collections in an SSTable that is being written. */
#include "model/guardrail/size_watch.h"

#include "model/row/row.h"

static void check(const struct model_size_watch *watch, struct model_oversized *place,
                  enum model_guardrail id, uint64_t value)
{
    place->id = id;
    place->value = value;
    if (model_guardrail_check(watch->guardrails, id, value) != MODEL_GUARD_PASSES)
        watch->report(watch->ctx, place);
}

void model_size_watch_check_row(const struct model_size_watch *watch, struct base_uuid table_id,
                                struct base_slice pkey, struct base_slice row)
{
    struct model_oversized place = {.table_id = table_id, .pkey = pkey};
    struct model_cells cells;
    struct model_cell cell;

    if (!model_guardrail_is_on(watch->guardrails, MODEL_GUARD_COLLECTION_SIZE) &&
        !model_guardrail_is_on(watch->guardrails, MODEL_GUARD_ITEMS_PER_COLLECTION))
        return;
    if (!row.len || !model_cells_open(row, &cells))
        return;

    for (bool has_cell = model_cells_next(&cells, &cell) > 0; has_cell;) {
        uint64_t count = 0, size = 0;
        for (place.column = cell.column; has_cell && cell.column == place.column;
             has_cell = model_cells_next(&cells, &cell) > 0) {
            if (!cell.path.len || (cell.flags & MODEL_CELL_DEAD))
                continue;
            count++;
            size += model_guardrail_cell_size(cell.path.len, cell.value.len);
        }

        check(watch, &place, MODEL_GUARD_ITEMS_PER_COLLECTION, count);
        check(watch, &place, MODEL_GUARD_COLLECTION_SIZE, size);
    }
}

void model_size_watch_check_partition(const struct model_size_watch *watch,
                                      struct base_uuid table_id, struct base_slice pkey,
                                      uint64_t size)
{
    struct model_oversized place = {.table_id = table_id, .pkey = pkey};
    check(watch, &place, MODEL_GUARD_PARTITION_SIZE, size);
}
