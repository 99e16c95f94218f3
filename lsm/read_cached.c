/* Predicts whether a read may block on the disk. An event loop uses this to read a single row
 * inline when all of its data is in memory. */
#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"

/* Returns whether the index nodes and the data block on the path to `target` are cached. The root
 * is always in memory. */
static bool is_path_cached(struct lsm_sstable *sst, struct base_slice target)
{
    struct lsmi_block *held = NULL;
    const struct lsmi_block *block = sst->root;
    bool cached = true;
    for (uint32_t level = sst->footer.levels; level >= 1 && cached; level--) {
        uint64_t offset;
        uint32_t len;
        lsmi_index_child(block, lsmi_index_find(block, target), &offset, &len);
        struct lsmi_block *child = lsmi_cache_find(sst->cache, sst->file_no, offset);
        lsmi_block_unpin(held);
        block = held = child;
        cached = child != NULL && child->level == level - 1;
    }
    lsmi_block_unpin(held);
    return cached;
}

/* Returns whether reading one row from the SSTable may need the disk. `key` is the row's partition
 * key followed by its clustering key. The read needs the Bloom filter and, if that matches, the
 * blocks that hold the start of the partition and the row. */
static bool sstable_may_wait(struct lsm_sstable *sst, struct base_slice pkey, struct base_slice key)
{
    if (!sst->cache || !atomic_load_explicit(&sst->filter, memory_order_acquire))
        return true;
    if (!lsmi_sst_may_contain(sst, pkey))
        return false;
    return sst->root->keys.count == 0 || !is_path_cached(sst, pkey) || !is_path_cached(sst, key);
}

bool lsm_read_may_wait(struct lsm_table *table, const struct base_read *cmd)
{
    uint8_t key[LSM_READ_INLINE_KEY_MAX];
    const struct base_range *row = cmd->slices.ranges;
    if (!cmd->pkey.len || cmd->slices.count != 1 || !row->lo.len ||
        !base_slice_equal(row->lo, row->hi) || cmd->pkey.len + row->lo.len > sizeof key)
        return true;
    memcpy(key, cmd->pkey.data, cmd->pkey.len);
    memcpy(key + cmd->pkey.len, row->lo.data, row->lo.len);
    struct lsmi_version *version = lsmi_version_acquire(table);
    bool waits = false;
    for (size_t i = 0; i < version->sstable_count && !waits; i++)
        waits = sstable_may_wait(version->sstables[i], cmd->pkey,
                                 base_slice(key, cmd->pkey.len + row->lo.len));
    lsmi_version_release(version);
    return waits;
}
