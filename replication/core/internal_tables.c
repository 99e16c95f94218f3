/* IDs and row format of the internal tables. The IDs are the same on every node and appear in no
 * schema. */
#include "replication/core/core.h"
#include "replication/replication.h"

#include "model/row/mutation.h"

const struct base_uuid repl_hints_table_id = {
    {0x72, 0x69, 0x6e, 0x67, 0x6c, 0x65, 0x40, 0x01, 0x80, 0, 0, 0, 0, 0, 0, 1}};
const struct base_uuid repl_batches_table_id = {
    {0x72, 0x69, 0x6e, 0x67, 0x6c, 0x65, 0x40, 0x01, 0x80, 0, 0, 0, 0, 0, 0, 2}};
const struct base_uuid repl_paxos_table_id = {
    {0x72, 0x69, 0x6e, 0x67, 0x6c, 0x65, 0x40, 0x01, 0x80, 0, 0, 0, 0, 0, 0, 3}};
const struct base_uuid repl_paxos_done_table_id = {
    {0x72, 0x69, 0x6e, 0x67, 0x6c, 0x65, 0x40, 0x01, 0x80, 0, 0, 0, 0, 0, 0, 4}};

const struct base_uuid repl_views_table_id = {
    {0x72, 0x69, 0x6e, 0x67, 0x6c, 0x65, 0x40, 0x01, 0x80, 0, 0, 0, 0, 0, 0, 5}};

int repli_internal_row_put(struct base_buf *out, struct base_uuid table_id, struct base_slice pkey,
                           struct base_slice ckey, int64_t ts_us, int32_t ttl,
                           struct base_slice value)
{
    struct base_buf row;
    struct model_row_builder builder;
    struct model_cell cell = {.column = 1, .ts = ts_us, .value = value};
    if (ttl > 0) {
        cell.flags = MODEL_CELL_EXPIRING;
        cell.ttl = ttl < MODEL_TTL_MAX ? ttl : MODEL_TTL_MAX;
        cell.local_s = ts_us / 1000000 + cell.ttl;
        if (cell.local_s > MODEL_EXPIRES_MAX)
            cell.local_s = MODEL_EXPIRES_MAX;
    }
    base_buf_init(&row, SIZE_MAX);
    int rc = model_row_begin(&builder, &row, ts_us);
    if (rc == BASE_OK)
        rc = model_row_put_cell(&builder, &cell);
    if (rc == BASE_OK) {
        model_row_end(&builder);
        rc = model_mutation_put_row(out, table_id, pkey, ckey, base_buf_view(&row));
    }
    base_buf_fini(&row);
    return rc;
}

bool repli_internal_row_get(struct base_slice row, int64_t now_s, struct base_slice *value)
{
    struct model_row head;
    struct model_cell cell;
    *value = (struct base_slice){0};
    if (!model_row_decode(row, &head))
        return false;
    struct model_cells it = model_cells_begin(&head);
    if (model_cells_next(&it, &cell) != 1 || cell.column != 1 || (cell.flags & MODEL_CELL_DEAD) ||
        ((cell.flags & MODEL_CELL_EXPIRING) && cell.local_s <= now_s))
        return false;
    *value = cell.value;
    return true;
}
