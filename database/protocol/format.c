/* The encodings of patches, checkpoints and registers (format.h). All input is untrusted, even if
 * its checksum is right. */
#include "database/protocol/format.h"

#include "base/checksum.h"

#define WORD sizeof(uint64_t)
/* Counters stay below this, so that arithmetic on them cannot overflow. */
#define COUNTER_MAX (UINT64_C(1) << 62)

/* Patches. A run is the number of bytes to skip, as a varint, and then the bytes to store. */

void dbi_patch_encode(struct base_buf *out, uint32_t block, const uint8_t *before,
                      const uint8_t *after, uint64_t checksum)
{
    static const uint8_t zeros[DB_BLOCK_SIZE];
    const uint8_t *old = before ? before : zeros;
    /* Runs are at least a word apart, which is more than the header of the next one takes. */
    uint8_t runs[DB_BLOCK_SIZE + WORD], *next = runs;

    for (size_t at = 0, done = 0; at < DB_BLOCK_SIZE; at += WORD) {
        size_t from = at;
        while (at < DB_BLOCK_SIZE && base_get_le64(old + at) != base_get_le64(after + at))
            at += WORD;
        if (at == from)
            continue;

        size_t to = at;
        while (old[from] == after[from])
            from++;
        while (old[to - 1] == after[to - 1])
            to--;
        next = base_put_varint(next, from - done);
        next = base_put_bytes(next, base_slice(after + from, to - from));
        done = to;
    }
    if (before && next == runs)
        return;

    base_buf_add_varint(out, (uint64_t)block << 1 | !before);
    base_buf_add_le64(out, checksum);
    base_buf_add_bytes(out, base_slice(runs, (size_t)(next - runs)));
}

bool dbi_patch_decode(struct base_reader *in, struct dbi_patch *out)
{
    uint64_t tag;
    if (!base_get_varint(in, &tag) || tag > UINT32_MAX)
        return false;

    *out = (struct dbi_patch){.block = (uint32_t)(tag >> 1), .is_whole = tag & 1};
    return base_get_u64le(in, &out->checksum) && base_get_bytes(in, &out->runs);
}

bool dbi_patch_apply(const struct dbi_patch *patch, uint8_t block[DB_BLOCK_SIZE])
{
    struct base_reader in = base_reader(patch->runs);
    for (size_t at = 0; base_reader_left(&in) > 0;) {
        uint64_t skip;
        struct base_slice bytes;
        if (!base_get_varint(&in, &skip) || !base_get_bytes(&in, &bytes) || skip > DB_BLOCK_SIZE ||
            at + skip + bytes.len > DB_BLOCK_SIZE)
            return false;

        memcpy(block + at + skip, bytes.data, bytes.len);
        at += skip + bytes.len;
    }
    return true;
}

/* Checkpoints. */

const struct dbi_checkpoint *dbi_checkpoint_decode(const void *data, size_t len,
                                                   struct dbi_link link)
{
    const struct dbi_checkpoint *record = data;
    if (len < sizeof *record || record->sequence != link.sequence || record->size > DB_SIZE_MAX ||
        record->previous_seen_ms > COUNTER_MAX || record->first_chunk > link.record.chunk ||
        record->first_chunk <= record->earlier[0].record.chunk)
        return NULL;

    for (unsigned i = 0; i < DBI_SKIP_LEVELS; i++)
        if (record->earlier[i].sequence >= record->sequence)
            return NULL;

    const uint64_t commits = record->sequence - record->earlier[0].sequence - 1;
    return commits <= DB_LOG_COMMITS_MAX && len == sizeof *record + commits * WORD ? record : NULL;
}

/* Registers. The struct follows a checksum and the version of the format. */

static const struct {
    size_t fixed_size; /* if it has a queue, this ends with the count */
    bool has_queue;
} layouts[DB_SLOT_LOG] = {
    [DB_SLOT_STATE] = {offsetof(struct dbi_state, queue.tickets), true},
    [DB_SLOT_ARRIVALS] = {offsetof(struct dbi_arrivals, queue.tickets), true},
    [DB_SLOT_HISTORY] = {sizeof(struct dbi_history), false},
};

/* Returns the number of bytes that the struct has in use, or 0 if its queue is too long. */
static size_t measure(enum db_slot slot, const uint8_t *value)
{
    const size_t fixed_size = layouts[slot].fixed_size;
    const uint64_t count = layouts[slot].has_queue ? base_get_le64(value + fixed_size - WORD) : 0;
    return count <= DBI_QUEUE_MAX ? fixed_size + count * sizeof(struct dbi_ticket) : 0;
}

struct base_slice dbi_register_encode(enum db_slot slot, const void *value,
                                      uint8_t out[DBI_REGISTER_BYTES_MAX])
{
    const size_t len = measure(slot, value);
    BASE_ASSERT(len > 0);
    if (base_get_le64(value) == 0)
        return base_slice(out, 0);

    base_put_le64(out + WORD, DBI_FORMAT_VERSION);
    memcpy(out + 2 * WORD, value, len);
    base_put_le64(out, base_checksum_seeded(out + WORD, WORD + len, slot));
    return base_slice(out, 2 * WORD + len);
}

static bool is_valid_state(const struct dbi_state *state)
{
    const struct dbi_tip *tip = &state->tip;
    return state->database_id && state->last_chunk < COUNTER_MAX && tip->sequence < COUNTER_MAX &&
           tip->base.sequence <= tip->sequence && tip->base.record.chunk <= state->last_chunk &&
           tip->sequence - tip->base.sequence <= DB_LOG_COMMITS_MAX;
}

static bool is_valid_history(const struct dbi_history *history)
{
    return history->retention_s <= UINT32_MAX && history->seen_ms < COUNTER_MAX &&
           history->sweep_from <= history->sweep_to && (history->sweep_from || !history->sweep_to);
}

int dbi_register_decode(enum db_slot slot, struct base_slice in, void *value)
{
    if (in.len < 2 * WORD ||
        base_get_le64(in.data) != base_checksum_seeded(in.data + WORD, in.len - WORD, slot))
        return BASE_E_CORRUPT;
    if (base_get_le64(in.data + WORD) != DBI_FORMAT_VERSION)
        return BASE_E_VERSION;

    const size_t len = in.len - 2 * WORD;
    if (len < layouts[slot].fixed_size || len != measure(slot, in.data + 2 * WORD))
        return BASE_E_CORRUPT;
    memcpy(value, in.data + 2 * WORD, len);

    const uint64_t version = base_get_le64(value);
    const bool is_valid = version > 0 && version < COUNTER_MAX &&
                          (slot != DB_SLOT_STATE || is_valid_state(value)) &&
                          (slot != DB_SLOT_HISTORY || is_valid_history(value));
    return is_valid ? BASE_OK : BASE_E_CORRUPT;
}
