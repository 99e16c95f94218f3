/* Encodings of a change log (lsm/cdc/format.h), and the IDs of changes. */
#include "lsm/cdc/format.h"

#include "model/row/mutation.h"

#define BLOCK_MAGIC UINT32_C(0x31424c52)         /* "RLB1" */
#define STATE_MAGIC UINT64_C(0x3153434443474c52) /* "RLGCDCS1" */

enum { IS_ADOPTED = 1, IS_OPTIONAL = 2, HAS_SCHEMA = 4, IS_LOAD_DISCARDED = 8 };
enum { STATE_DIGEST_AT = 104, STATE_CHECKSUM_AT = LSMI_CHANGE_STATE_SIZE - 8 };

bool lsmi_change_get(struct base_reader *in, uint64_t previous, struct lsm_change *out)
{
    uint8_t kind;
    uint64_t delta;
    out->epoch = 0;
    if (!base_get_u8(in, &kind) || kind > LSM_CHANGE_SCHEMA || !base_get_varint(in, &delta) ||
        delta == 0 || previous > LSMI_POSITION_MAX || delta > LSMI_POSITION_MAX - previous)
        return false;
    out->kind = (enum lsm_change_kind)kind;
    out->position = previous + delta;
    return base_get_varint(in, &out->truncated_epoch) &&
           (kind == LSM_CHANGE_MUTATION || base_get_varint(in, &out->epoch)) &&
           base_get_bytes(in, &out->bytes);
}

/* Divides an encoded mutation at its flags, and leaves out its epoch stamp. */
static bool split_mutation(struct base_slice bytes, struct base_slice *head, uint8_t *flags,
                           struct base_slice *tail)
{
    struct base_reader in = base_reader(bytes);
    struct base_slice skipped;
    uint64_t epoch;
    if (!base_get_raw(&in, sizeof(struct base_uuid), &skipped) || !base_get_bytes(&in, &skipped))
        return false;
    *head = base_slice(bytes.data, (size_t)(in.next - bytes.data));
    if (!base_get_u8(&in, flags) ||
        ((*flags & MODEL_MUTATION_EPOCH) && !base_get_varint(&in, &epoch)))
        return false;
    *flags &= (uint8_t)~MODEL_MUTATION_EPOCH;
    *tail = base_slice(in.next, base_reader_left(&in));
    return true;
}

struct base_uuid lsm_change_get_id(const struct lsm_change *change)
{
    uint8_t parts[18 + 2 * BASE_DIGEST_LEN] = {(uint8_t)change->kind};
    struct base_slice head = BASE_SLICE_LIT(""), tail = change->bytes;
    struct base_uuid id;
    if (change->kind != LSM_CHANGE_MUTATION ||
        !split_mutation(change->bytes, &head, &parts[1], &tail))
        base_put_le64(parts + 2, change->epoch);
    base_put_le64(parts + 10, change->truncated_epoch);
    base_digest(head.data, head.len, parts + 18);
    base_digest(tail.data, tail.len, parts + 18 + BASE_DIGEST_LEN);
    base_digest(parts, sizeof parts, id.bytes);
    return id;
}

void lsmi_change_block_encode(const struct lsmi_change_block *block, uint64_t seed,
                              uint8_t out[LSMI_CHANGE_BLOCK_HEADER])
{
    base_put_le32(out, BLOCK_MAGIC);
    base_put_le32(out + 4, block->length);
    base_put_le64(out + 8, block->previous);
    base_put_le64(out + 16, block->last);
    base_put_le64(out + 24, block->checksum);
    base_put_le64(out + 32, base_checksum_seeded(out, 32, seed));
}

bool lsmi_change_block_decode(const uint8_t bytes[LSMI_CHANGE_BLOCK_HEADER], uint64_t seed,
                              struct lsmi_change_block *out)
{
    if (base_get_le32(bytes) != BLOCK_MAGIC ||
        base_get_le64(bytes + 32) != base_checksum_seeded(bytes, 32, seed))
        return false;
    *out = (struct lsmi_change_block){.length = base_get_le32(bytes + 4),
                                      .previous = base_get_le64(bytes + 8),
                                      .last = base_get_le64(bytes + 16),
                                      .checksum = base_get_le64(bytes + 24)};
    return out->previous < out->last && out->last <= LSMI_POSITION_MAX;
}

void lsmi_change_state_encode(const struct lsmi_change_state *s, uint64_t seed,
                              uint8_t out[LSMI_CHANGE_STATE_SIZE])
{
    const unsigned flags = (s->is_adopted ? IS_ADOPTED : 0u) | (s->is_optional ? IS_OPTIONAL : 0u) |
                           (s->schema.is_known ? HAS_SCHEMA : 0u) |
                           (s->load.is_discarded ? IS_LOAD_DISCARDED : 0u);

    memset(out, 0, LSMI_CHANGE_STATE_SIZE);
    base_put_le64(out, STATE_MAGIC);
    base_put_le64(out + 8, flags);
    base_put_le64(out + 16, s->sequence);
    base_put_le64(out + 24, s->floor);
    base_put_le64(out + 32, s->last);
    base_put_le64(out + 40, s->tail_after);
    base_put_le64(out + 48, s->tail_size);
    base_put_le64(out + 56, s->captured_upto);
    base_put_le64(out + 64, s->load.sstable_id);
    base_put_le64(out + 72, s->load.next_sstable_id);
    base_put_le64(out + 80, s->load.base);
    base_put_le64(out + 88, s->load.count);
    base_put_le64(out + 96, s->schema.truncated_epoch);
    memcpy(out + STATE_DIGEST_AT, s->schema.digest, BASE_DIGEST_LEN);
    base_put_le64(out + 120, s->schema.quorum);
    base_put_le64(out + 128, s->schema.raised_epoch);

    base_put_le64(out + STATE_CHECKSUM_AT, base_checksum_seeded(out, STATE_CHECKSUM_AT, seed));
}

bool lsmi_change_state_decode(const uint8_t bytes[LSMI_CHANGE_STATE_SIZE], uint64_t seed,
                              struct lsmi_change_state *s)
{
    if (base_get_le64(bytes) != STATE_MAGIC ||
        base_get_le64(bytes + STATE_CHECKSUM_AT) !=
            base_checksum_seeded(bytes, STATE_CHECKSUM_AT, seed))
        return false;

    const uint64_t flags = base_get_le64(bytes + 8);
    *s = (struct lsmi_change_state){
        .is_adopted = flags & IS_ADOPTED,
        .is_optional = flags & IS_OPTIONAL,
        .sequence = base_get_le64(bytes + 16),
        .floor = base_get_le64(bytes + 24),
        .last = base_get_le64(bytes + 32),
        .tail_after = base_get_le64(bytes + 40),
        .tail_size = base_get_le64(bytes + 48),
        .captured_upto = base_get_le64(bytes + 56),
        .load = {.sstable_id = base_get_le64(bytes + 64),
                 .next_sstable_id = base_get_le64(bytes + 72),
                 .base = base_get_le64(bytes + 80),
                 .count = base_get_le64(bytes + 88),
                 .is_discarded = flags & IS_LOAD_DISCARDED},
        .schema = {.is_known = flags & HAS_SCHEMA,
                   .truncated_epoch = base_get_le64(bytes + 96),
                   .quorum = base_get_le64(bytes + 120),
                   .raised_epoch = base_get_le64(bytes + 128)},
    };
    memcpy(s->schema.digest, bytes + STATE_DIGEST_AT, BASE_DIGEST_LEN);

    const uint64_t max = LSMI_POSITION_STORED_MAX;
    return s->floor <= s->last && s->last <= max && s->load.sstable_id <= max &&
           (!s->load.sstable_id || (s->load.base >= s->last && s->load.base <= max &&
                                    s->load.count <= max - s->load.base));
}
