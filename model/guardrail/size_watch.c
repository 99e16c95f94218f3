/* Guardrails on the partitions and collections in an SSTable that is being written. */
#include "model/guardrail/size_watch.h"

#include "model/row/row.h"

static void check(const struct base_size_watch *watch, struct base_oversized *place,
                  enum base_guardrail id, uint64_t value)
{
    place->id = id;
    place->value = value;
    if (base_guardrail_check(watch->guardrails, id, value) != BASE_GUARD_PASSES)
        watch->report(watch->ctx, place);
}

void base_size_watch_check_row(const struct base_size_watch *watch, struct base_uuid table_id,
                               struct base_slice pkey, struct base_slice row)
{
    struct base_oversized place = {.table_id = table_id, .pkey = pkey};
    struct base_row decoded;
    struct base_cell cell;
    if (!base_guardrail_is_on(watch->guardrails, BASE_GUARD_COLLECTION_SIZE) &&
        !base_guardrail_is_on(watch->guardrails, BASE_GUARD_ITEMS_PER_COLLECTION))
        return;
    if (!row.len || !base_row_decode(row, &decoded))
        return;
    struct base_cells cells = base_cells_begin(&decoded);
    for (bool has_cell = base_cells_next(&cells, &cell) > 0; has_cell;) {
        uint64_t count = 0, size = 0;
        for (place.column = cell.column; has_cell && cell.column == place.column;
             has_cell = base_cells_next(&cells, &cell) > 0) {
            if (!cell.path.len || (cell.flags & BASE_CELL_DEAD))
                continue;
            count++;
            size += base_guardrail_cell_size(cell.path.len, cell.value.len);
        }
        check(watch, &place, BASE_GUARD_ITEMS_PER_COLLECTION, count);
        check(watch, &place, BASE_GUARD_COLLECTION_SIZE, size);
    }
}

void base_size_watch_check_partition(const struct base_size_watch *watch, struct base_uuid table_id,
                                     struct base_slice pkey, uint64_t size)
{
    struct base_oversized place = {.table_id = table_id, .pkey = pkey};
    check(watch, &place, BASE_GUARD_PARTITION_SIZE, size);
}
