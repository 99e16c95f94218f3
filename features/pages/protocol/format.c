/* The encodings of patches and checkpoints (format.h). All input is untrusted, even if
 * its checksum is right. */
#include "features/pages/protocol/format.h"

#define WORD sizeof(uint64_t)

/* Patches. A run is the number of bytes to skip, as a varint, and then the bytes to store. */

void pagesi_patch_encode(struct base_buf *out, uint32_t block, const uint8_t *before,
                         const uint8_t *after, uint64_t checksum)
{
    static const uint8_t zeros[PAGES_BLOCK_SIZE];
    const uint8_t *old = before ? before : zeros;
    /* Runs are at least a word apart, which is more than the header of the next one takes. */
    uint8_t runs[PAGES_BLOCK_SIZE + WORD], *next = runs;

    for (size_t at = 0, done = 0; at < PAGES_BLOCK_SIZE; at += WORD) {
        size_t from = at;
        while (at < PAGES_BLOCK_SIZE && base_get_le64(old + at) != base_get_le64(after + at))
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

bool pagesi_patch_decode(struct base_reader *in, struct pagesi_patch *out)
{
    uint64_t tag;
    if (!base_get_varint(in, &tag) || tag > UINT32_MAX)
        return false;

    *out = (struct pagesi_patch){.block = (uint32_t)(tag >> 1), .is_whole = tag & 1};
    return base_get_u64le(in, &out->checksum) && base_get_bytes(in, &out->runs);
}

bool pagesi_patch_apply(const struct pagesi_patch *patch, uint8_t block[PAGES_BLOCK_SIZE])
{
    struct base_reader in = base_reader(patch->runs);
    for (size_t at = 0; base_reader_left(&in) > 0;) {
        uint64_t skip;
        struct base_slice bytes;
        if (!base_get_varint(&in, &skip) || !base_get_bytes(&in, &bytes) ||
            skip > PAGES_BLOCK_SIZE || at + skip + bytes.len > PAGES_BLOCK_SIZE)
            return false;

        memcpy(block + at + skip, bytes.data, bytes.len);
        at += skip + bytes.len;
    }
    return true;
}

/* Checkpoints. */

const struct pagesi_checkpoint *pagesi_checkpoint_decode(const void *data, size_t len,
                                                         struct model_db_link link)
{
    const struct pagesi_checkpoint *record = data;
    if (len < sizeof *record || record->sequence != link.sequence ||
        record->size > PAGES_SIZE_MAX || record->previous_seen_ms > MODEL_DB_COUNTER_MAX ||
        record->first_chunk > link.record.chunk ||
        record->first_chunk <= record->earlier[0].record.chunk)
        return NULL;

    for (unsigned i = 0; i < PAGESI_SKIP_LEVELS; i++)
        if (record->earlier[i].sequence >= record->sequence)
            return NULL;

    const uint64_t commits = record->sequence - record->earlier[0].sequence - 1;
    return commits <= MODEL_DB_LOG_COMMITS_MAX && len == sizeof *record + commits * WORD ? record
                                                                                         : NULL;
}
