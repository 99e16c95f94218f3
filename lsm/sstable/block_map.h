/* The block map of an SSTable, which leads from a token straight to a cached data block. It is a
 * form of pointer swizzling (Leis et al., "LeanStore", 2018). A hit replaces the search of each
 * index level and a lookup in the block cache for each, and takes no lock.
 *
 * A map is only a cache of the index: a search that misses it goes through the index, and then adds
 * its block. It has a block only for the tokens strictly inside that block's range, whose
 * partitions cannot continue in another block. The block cache still owns the blocks, and removes
 * one from its map before it evicts it. All functions are thread-safe, and none waits. */
#ifndef LSM_SSTABLE_BLOCK_MAP_H
#define LSM_SSTABLE_BLOCK_MAP_H

#include "lsm/sstable/block.h"

struct lsm_sstable;
struct lsmi_block_map;
struct lsmi_map_slot;

/* Returns the data block, pinned, that has the partitions of `token` if the SSTable has any.
 * Returns NULL if the map does not have that block, or if another thread is just pinning it. */
struct lsmi_block *lsmi_block_map_find(const struct lsm_sstable *sst, int64_t token);
/* Offers the data block `b`, which the caller has pinned, for the tokens strictly between `first`
 * and `last`. The first call creates the map, unless the file is too large for the cache, has
 * mostly wide partitions, or the maps of the cache have used their share of its memory. */
void lsmi_block_map_offer(struct lsm_sstable *sst, struct lsmi_block *b, int64_t first,
                          int64_t last);
/* Frees the SSTable's map, if it has one. Its blocks must have left the cache. */
void lsmi_block_map_free(struct lsm_sstable *sst);

/* The block cache calls these under the lock that guards b->slot. The first stores `b` in an empty
 * slot. The second empties b->slot, if it is set, and returns false if a reader is using it. */
void lsmi_map_slot_fill(struct lsmi_map_slot *slot, struct lsmi_block *b);
bool lsmi_map_slot_try_clear(struct lsmi_block *b);

#endif
