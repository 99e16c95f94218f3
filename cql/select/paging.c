/* Paging state, which records where the next page begins. Any node can decode it, and every node
 * treats it as untrusted input. docs/formats/paging.md has the format.
 *
 * The position is the last row returned, or a dead row after it. The next page begins after it,
 * regardless of rows written or deleted in the meantime. A page never splits a group, so no
 * aggregation state is needed. The checksum detects only accidental corruption. To handle forged
 * states, the decoder checks that the keys are valid for the table, and the caller checks that they
 * lie within the statement's target. The stamp keeps a client from continuing in a table whose
 * earlier pages no longer belong to it. */
#include "base/checksum.h"
#include "cql/select/select_private.h"
#include "model/type/key.h"

enum { PAGING_VERSION = 2, PAGING_VERSION_STATIC_DUE = 3 };
#define PAGING_SEED 0x70616765

static uint32_t checksum_of(struct base_slice s)
{
    return (uint32_t)base_checksum_seeded(s.data, s.len, PAGING_SEED);
}

uint64_t cqli_paging_compute_stamp(const struct model_table *table)
{
    uint8_t times[16];
    uint64_t drops = 0;
    for (size_t i = 0; i < table->dropped_count; i++)
        drops += (uint64_t)table->dropped[i].dropped_us;
    base_put_be64(times, (uint64_t)table->truncated_us);
    base_put_be64(times + 8, drops);
    return base_checksum_seeded(times, sizeof times,
                                base_checksum(table->id.bytes, sizeof table->id.bytes)) |
           1;
}

int cqli_paging_encode(const struct cqli_paging *paging, struct base_buf *out)
{
    size_t start = out->len;
    BASE_ASSERT(paging->pkey.len && paging->rows_left > 0);
    base_buf_add_u8(out, paging->is_static_due ? PAGING_VERSION_STATIC_DUE : PAGING_VERSION);
    base_buf_add_varint(out, paging->stamp);
    base_buf_add_varint(out, paging->rows_left == UINT64_MAX ? 0 : paging->rows_left + 1);
    base_buf_add_varint(
        out, paging->partition_rows_left == UINT64_MAX ? 0 : paging->partition_rows_left + 1);
    base_buf_add_bytes(out, paging->pkey);
    base_buf_add_bytes(out, paging->ckey);
    if (!out->failure)
        base_buf_add_le32(out, checksum_of(base_slice(out->data + start, out->len - start)));
    return base_buf_end_or_undo(out, start);
}

/* Returns true if `ckey` is a complete, valid clustering key of `table`. */
static bool is_valid_ckey(struct base_slice ckey, const struct model_table *table)
{
    struct base_reader in = base_reader(ckey);
    uint8_t position = 0;
    bool empty, ok = ckey.len <= MODEL_CKEY_LEN_MAX;
    BASE_AUTO_BUF(value, MODEL_CKEY_LEN_MAX * 4);
    for (size_t i = 0; ok && i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        base_buf_reset(&value);
        ok = model_ckey_get(column->type, column->descending, &in, &value, &empty, &position,
                            NULL) == BASE_OK &&
             position == 0;
    }
    return ok && base_get_u8(&in, &position) && position == MODEL_KEY_AT &&
           base_reader_left(&in) == 0;
}

static bool decode_state(struct base_slice state, const struct model_table *table,
                         struct cqli_paging *out)
{
    uint64_t rows, partition_rows;
    uint8_t version;

    if (state.len < 5 || base_get_le32(state.data + state.len - 4) !=
                             checksum_of(base_slice(state.data, state.len - 4)))
        return false;

    struct base_reader in = base_reader(base_slice(state.data, state.len - 4));
    if (!base_get_u8(&in, &version) || version < PAGING_VERSION ||
        version > PAGING_VERSION_STATIC_DUE || !base_get_varint(&in, &out->stamp) || !out->stamp)
        return false;

    if (!base_get_varint(&in, &rows) || !base_get_varint(&in, &partition_rows) ||
        !base_get_bytes(&in, &out->pkey) || !base_get_bytes(&in, &out->ckey) ||
        base_reader_left(&in))
        return false;

    out->is_static_due = version == PAGING_VERSION_STATIC_DUE;
    out->rows_left = rows - 1;
    out->partition_rows_left = partition_rows - 1;
    return out->rows_left > 0 && model_pkey_is_valid(out->pkey) &&
           (out->ckey.len == 0 || is_valid_ckey(out->ckey, table));
}

int cqli_paging_decode(struct base_slice state, const struct model_table *table,
                       struct cqli_paging *out, struct base_err *err)
{
    *out = (struct cqli_paging){0};
    const bool is_valid = decode_state(state, table, out),
               is_outdated = out->stamp && out->stamp != cqli_paging_compute_stamp(table);
    if (is_valid && !is_outdated)
        return BASE_OK;
    *out = (struct cqli_paging){0};
    return base_err_set(err, BASE_E_INVALID, "Invalid value for the paging state%s",
                        is_outdated
                            ? ": it belongs to another table, or the table was truncated or "
                              "lost a column while it was being read; run the statement again"
                            : "");
}
