/* Encoding of Paxos values: a partition's mutation, followed by a proposal id or by the id and
 * partitions of its transaction (docs/formats/messages.md). */
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"

bool repli_value_next_partition(struct base_reader *in, struct model_transaction_partition *out)
{
    return base_get_uuid(in, &out->table_id) && base_get_bytes(in, &out->pkey) &&
           out->pkey.len > 0 && model_pkey_len(out->pkey) == out->pkey.len;
}

bool repli_value_get(struct base_slice bytes, struct repli_value *out)
{
    struct base_reader in = base_reader(bytes);
    struct model_transaction_partition partition;
    struct model_mutation m;
    uint64_t count;
    uint8_t flags;

    *out = (struct repli_value){0};
    if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
        return false;

    out->mutation = base_slice(bytes.data, (size_t)(in.next - bytes.data));
    out->table_id = m.table_id;
    out->pkey = m.pkey;
    out->epoch = m.epoch;
    out->has_changes = !model_mutation_is_empty(&m);
    out->is_local = base_reader_left(&in) == REPLI_PROPOSAL_ID_LEN &&
                    (base_get_le64(in.next) & REPLI_PROPOSAL_ID_LOCAL);

    if (base_reader_left(&in) == 0 || base_reader_left(&in) == REPLI_PROPOSAL_ID_LEN)
        return true;
    if (base_reader_left(&in) == REPLI_LEASED_ID_LEN) {
        out->lease_ms = base_get_le32(in.next + REPLI_PROPOSAL_ID_LEN);
        return true;
    }

    /* Any other suffix makes the value a part of a multi-partition transaction. */
    out->transaction = base_slice(in.next, base_reader_left(&in));
    if (!base_get_uuid(&in, &out->id) || !base_get_u8(&in, &flags) ||
        flags >= 2 * REPLI_PART_LINKED || !base_get_varint(&in, &count) || count == 0 ||
        count > MODEL_TRANSACTION_PARTITIONS_MAX)
        return false;

    out->aborted = flags & REPLI_PART_ABORTED;
    out->is_local = flags & REPLI_PART_LOCAL;
    out->is_linked = flags & REPLI_PART_LINKED;
    out->partitions = in;
    out->partition_count = (size_t)count;

    if (out->is_linked)
        return repli_value_next_partition(&in, &partition) &&
               base_uuid_equal(partition.table_id, m.table_id) && base_reader_left(&in) == 0;

    bool lists_own_partition = false;
    while (count-- > 0) {
        if (!repli_value_next_partition(&in, &partition))
            return false;
        lists_own_partition |= base_uuid_equal(partition.table_id, m.table_id) &&
                               base_slice_equal(partition.pkey, m.pkey);
    }
    return lists_own_partition && base_reader_left(&in) == 0;
}

int repli_value_put_transaction(struct base_buf *out, struct base_uuid id, unsigned flags,
                                const struct model_transaction_partition *partitions, size_t count)
{
    BASE_ASSERT(count > 0 && count <= MODEL_TRANSACTION_PARTITIONS_MAX);
    BASE_ASSERT(flags < 2 * REPLI_PART_LINKED);

    base_buf_add(out, id.bytes, sizeof id.bytes);
    base_buf_add_u8(out, (uint8_t)flags);
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < (flags & REPLI_PART_LINKED ? 1 : count); i++) {
        base_buf_add(out, partitions[i].table_id.bytes, sizeof partitions[i].table_id.bytes);
        base_buf_add_bytes(out, partitions[i].pkey);
    }
    return base_buf_end(out);
}

int repli_make_empty_mutation(struct base_arena *arena, struct base_uuid table_id,
                              struct base_slice pkey, struct base_slice *out)
{
    struct base_buf mutation;
    base_buf_init_in_arena(&mutation, arena, SIZE_MAX / 2);
    const int rc = model_mutation_put(&mutation, table_id, pkey, MODEL_DELETION_NONE,
                                      (struct base_slice){0}, NULL, 0, NULL, 0);
    *out = base_buf_view(&mutation);
    return rc;
}
