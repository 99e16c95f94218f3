/* Read sets (conflict.h).
 *
 * An entry consists of the table's id and the partition key (varint length, bytes). Unless the key
 * is empty, its selection follows: whether the read is reversed (u8), its row limit or 0 (varint),
 * and its slices (model_slices_put()). */
#include "base/arena.h"
#include "lsm/read/snapshot.h"
#include "model/page/command.h"
#include "model/type/key.h"
#include "node/serial/conflict/conflict.h"

/* Every read of a statement passes here, so the room for the entry is reserved once. */
int nodei_read_set_append(struct base_buf *reads, struct base_uuid table_id,
                          const struct model_read *cmd, bool is_limited)
{
    const struct model_slices slices = cmd ? cmd->slices : (struct model_slices){0};
    size_t size_max = sizeof table_id.bytes + 1;
    if (cmd)
        size_max += cmd->pkey.len + 3 * BASE_VARINT_LEN_MAX;
    for (size_t i = 0; i < slices.count; i++)
        size_max += slices.ranges[i].lo.len + slices.ranges[i].hi.len + 2 * BASE_VARINT_LEN_MAX;
    BASE_TRY(base_buf_reserve(reads, size_max));

    uint8_t *p = reads->data + reads->len;
    memcpy(p, table_id.bytes, sizeof table_id.bytes);
    p = base_put_bytes(p + sizeof table_id.bytes, cmd ? cmd->pkey : (struct base_slice){0});
    if (cmd) {
        *p++ = cmd->reversed;
        p = base_put_varint(p, is_limited && cmd->row_limit != UINT64_MAX ? cmd->row_limit : 0);
        p = base_put_varint(p, slices.count);
    }
    for (size_t i = 0; i < slices.count; i++)
        p = base_put_bytes(base_put_bytes(p, slices.ranges[i].lo), slices.ranges[i].hi);

    reads->len = (size_t)(p - reads->data);
    return BASE_OK;
}

static bool skip_selection(struct base_reader *in)
{
    struct base_slice lo, hi;
    uint64_t limit, count;
    uint8_t is_reversed;
    bool is_valid =
        base_get_u8(in, &is_reversed) && base_get_varint(in, &limit) && base_get_varint(in, &count);

    while (is_valid && count--)
        is_valid = base_get_bytes(in, &lo) && base_get_bytes(in, &hi);
    return is_valid;
}

bool nodei_read_set_next(struct base_reader *in, struct nodei_read_entry *out)
{
    struct base_reader rest = *in;
    if (!base_get_uuid(&rest, &out->table_id) || !base_get_bytes(&rest, &out->pkey))
        return false;

    const uint8_t *selection = rest.next;
    if (out->pkey.len && !skip_selection(&rest))
        return false;
    out->selection = base_slice(selection, (size_t)(rest.next - selection));
    *in = rest;
    return true;
}

/* Comparison. */

static int decode_command(const struct nodei_read_entry *entry, struct base_arena *arena,
                          struct model_read *cmd)
{
    struct base_reader in = base_reader(entry->selection);
    uint64_t limit;
    uint8_t is_reversed;
    if (!model_pkey_is_valid(entry->pkey) || !base_get_u8(&in, &is_reversed) ||
        !base_get_varint(&in, &limit))
        return BASE_E_CORRUPT;

    cmd->table_id = entry->table_id;
    cmd->pkey = entry->pkey;
    cmd->reversed = is_reversed;
    cmd->row_limit = limit ? limit : UINT64_MAX;
    return model_slices_get(&in, arena, &cmd->slices);
}

/* Compares two reads of one partition, whose sources stay open. A partition without a static row
 * equals an absent one until it yields a row. */
static int compare_sources(struct model_source *const sources[2], uint64_t row_limit, bool *is_same,
                           struct base_err *err)
{
    struct model_partition partitions[2];
    for (size_t i = 0; i < 2; i++) {
        BASE_TRY(sources[i]->ops->partition(sources[i], &partitions[i], err));
        if (!partitions[i].pkey.len)
            partitions[i].static_row.len = 0;
    }
    *is_same = base_slice_equal(partitions[0].static_row, partitions[1].static_row);

    for (; *is_same && row_limit > 0; row_limit--) {
        struct model_item items[2] = {{.kind = MODEL_ITEM_END}, {.kind = MODEL_ITEM_END}};
        for (size_t i = 0; i < 2; i++)
            if (partitions[i].pkey.len)
                BASE_TRY(sources[i]->ops->next(sources[i], &items[i], err));

        *is_same = items[0].kind == items[1].kind;
        if (!*is_same || items[0].kind == MODEL_ITEM_END)
            break;
        *is_same = base_slice_equal(items[0].ckey, items[1].ckey) &&
                   base_slice_equal(items[0].row, items[1].row);
    }
    return BASE_OK;
}

int nodei_read_entry_compare(const struct nodei_read_entry *entry, struct lsm_table *table,
                             struct lsm_read_snapshot *const snapshots[2], int64_t now_s,
                             bool *is_same, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *sources[2] = {NULL, NULL};
    struct base_arena arena;
    base_arena_init(&arena);
    cmd.now_s = now_s;

    int rc = base_err_explain(err, decode_command(entry, &arena, &cmd), "validate a read");
    for (size_t i = 0; rc == BASE_OK && i < 2; i++)
        rc = lsm_read_at(snapshots[i], table, &cmd, false, NULL, 0, NULL, &sources[i], err);
    if (rc == BASE_OK)
        rc = compare_sources(sources, cmd.row_limit, is_same, err);

    for (size_t i = 0; i < 2; i++)
        model_source_close(sources[i]);
    base_arena_fini(&arena);
    return rc;
}
