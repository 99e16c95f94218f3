/* Estimates of row sizes, with which a caller reserves memory before it reads or changes a large
 * row (docs/design/overload.md).
 *
 * Each SSTable and each shard of a memtable records the size of its largest row, and a 64-bit set
 * of the token classes that have large rows. An estimate therefore needs no I/O. A store that has
 * never had a large row does not even look up the table. */
#include "lsm/core/large_rows.h"
#include "lsm/memtable/memtable.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"
#include "model/type/key.h"

/* Returns the token classes that the command may read. */
static uint64_t get_token_bits(const struct model_read *cmd)
{
    return cmd && cmd->pkey.len ? lsmi_get_token_bit(cmd->pkey) : UINT64_MAX;
}

uint64_t lsmi_estimate_sstable_row_size(const struct lsm_sstable *sst, const struct model_read *cmd)
{
    const struct lsm_sstable_info *info = lsmi_sst_info(sst);
    if (cmd) {
        const int64_t last = cmd->pkey.len ? model_token_get(cmd->pkey.data) : cmd->token_upto;
        if (info->token_min > last || info->token_max < (cmd->pkey.len ? last : cmd->token_after))
            return 0;
    }

    if (info->large_row_tokens)
        return info->large_row_tokens & get_token_bits(cmd) ? info->large_row_size_max : 0;

    /* An older release may have written the file, and recorded only the largest partition. */
    const uint64_t size = info->row_count <= info->partition_count
                              ? info->partition_size_max
                              : info->data_bytes_uncompressed / info->row_count;
    return size > 2 * LSMI_LARGE_ROW_SIZE ? size : 0;
}

static uint64_t estimate_memtable_row_size(struct lsmi_memtable *mt, const struct model_read *cmd)
{
    uint64_t size = 0;
    for (unsigned i = 0; i < mt->shard_count; i++) {
        const struct lsmi_mt_shard *shard = &mt->shards[i];
        if ((!cmd->pkey.len || i == lsmi_mt_shard_number(mt, cmd->pkey.data)) &&
            shard->large_row_tokens & get_token_bits(cmd) && shard->large_row_size_max > size)
            size = shard->large_row_size_max;
    }
    return size;
}

/* Combines the estimates of two sources. They may hold different parts of one partition's row. The
 * many files that a range overlaps mostly hold different rows. */
static uint64_t combine(const struct model_read *cmd, uint64_t a, uint64_t b)
{
    return cmd->pkey.len ? a + b : a > b ? a : b;
}

/* Implements lsm_estimate_row_size(). With `is_write`, only the active memtable counts. */
static uint64_t estimate(struct lsm_store *store, const struct model_read *cmd, bool is_write)
{
    struct lsm_table *table = lsm_table_find(store, cmd->table_id);
    uint64_t size = 0;
    if (!table)
        return 0;

    pthread_mutex_lock(&table->lock);
    const struct lsmi_version *version = table->version;
    for (size_t i = 0; i < (is_write ? 1 : version->memtable_count); i++)
        size = combine(cmd, size, estimate_memtable_row_size(version->memtables[i], cmd));
    for (size_t i = 0; !is_write && i < version->sstable_count; i++)
        size = combine(cmd, size, lsmi_estimate_sstable_row_size(version->sstables[i], cmd));
    pthread_mutex_unlock(&table->lock);
    return size;
}

uint64_t lsm_estimate_row_size(struct lsm_store *store, const struct model_read *cmd)
{
    return store->has_large_rows ? estimate(store, cmd, false) : 0;
}

uint64_t lsm_estimate_write_growth(struct lsm_store *store, struct base_slice group)
{
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    uint64_t size = 0;

    while (store->has_large_rows && base_reader_left(&in) && model_mutation_decode(&in, &m) &&
           m.pkey.len > sizeof(int64_t))
        size += estimate(store, &(struct model_read){.table_id = m.table_id, .pkey = m.pkey}, true);
    return size;
}
