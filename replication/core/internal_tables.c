/* IDs and row format of the internal tables. The IDs are the same on every node and appear in no
 * schema. */
#include "replication/core/core.h"
#include "replication/replication.h"

#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"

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
    struct model_cells it;
    struct model_cell cell;
    *value = (struct base_slice){0};
    if (!model_cells_open(row, &it))
        return false;
    if (model_cells_next(&it, &cell) != 1 || cell.column != 1 || (cell.flags & MODEL_CELL_DEAD) ||
        ((cell.flags & MODEL_CELL_EXPIRING) && cell.local_s <= now_s))
        return false;
    *value = cell.value;
    return true;
}

struct base_slice repli_internal_pkey(uint8_t storage[REPLI_INTERNAL_PKEY_MAX], const void *id,
                                      size_t len)
{
    struct base_buf pkey = base_buf_fixed(storage, REPLI_INTERNAL_PKEY_MAX);
    const int rc = model_pkey_put(base_slice(id, len), &pkey);
    BASE_ASSERT(rc == BASE_OK);
    return base_buf_view(&pkey);
}

bool repli_internal_pkey_get(struct base_slice pkey, struct base_uuid *id)
{
    uint8_t storage[REPLI_INTERNAL_PKEY_MAX];
    struct base_buf decoded = base_buf_fixed(storage, sizeof storage);
    if (model_pkey_decode(pkey, &decoded, NULL) != BASE_OK || decoded.len != sizeof id->bytes)
        return false;
    memcpy(id->bytes, storage, sizeof id->bytes);
    return true;
}

struct model_read repli_internal_read(const struct repl *repl, struct base_uuid table_id)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = table_id;
    cmd.slices = model_slices_all;
    cmd.epoch = repl_epoch(repl);
    cmd.now_s = repli_now_s(repl);
    return cmd;
}

bool repli_rows_next_partition(struct repli_rows *rows)
{
    struct model_partition partition = {0};
    if (rows->rc == BASE_OK)
        rows->rc = rows->source->ops->partition(rows->source, &partition, rows->err);
    rows->pkey = partition.pkey;
    return rows->rc == BASE_OK && rows->pkey.len > 0;
}

bool repli_rows_next(struct repli_rows *rows)
{
    struct model_item item;
    do {
        if (rows->rc == BASE_OK)
            rows->rc = rows->source->ops->next(rows->source, &item, rows->err);
        if (rows->rc != BASE_OK || item.kind == MODEL_ITEM_END)
            return false;
    } while (item.kind != MODEL_ITEM_ROW ||
             !repli_internal_row_get(item.row, rows->now_s, &rows->value));
    rows->ckey = item.ckey;
    rows->row = item.row;
    return true;
}
