/* The block map of an SSTable (lsm/sstable/block_map.h).
 *
 * Tokens are hashes, so the blocks of a file cover similar shares of its token range. The map is an
 * array that divides this range evenly, and a block is in the slot in which it begins. A search
 * therefore computes a slot and looks back a little. A block whose slot is taken is not mapped.
 *
 * Invariants:
 *  1. A slot's `range` is set once. Whatever block the slot holds later is the one for that range.
 *  2. A slot holds a block only while the cache does, and b->slot then points back to it.
 *  3. A reader marks the slot as BUSY while it pins the block. The cache can empty only a slot that
 *     is not marked, so it never frees a block between a reader's load and its pin. */
#include "lsm/sstable/block_map.h"

#include "lsm/sstable/format.h"

enum {
    BUSY = 1,          /* the lowest bit of a slot's `block` */
    LOOK_BACK_MAX = 4, /* slots; a block covers one and a half on average */
    HEAD_LINES = 12,   /* the cache lines of a block's struct and arrays */
    ROW_LINES = 8,     /* those around the expected position of a row */
};

struct lsmi_map_slot {
    /* The positions (get_position()) between which the block has all tokens, the lower one in the
     * high half; or 0. */
    _Atomic uint64_t range;
    _Atomic uintptr_t block;
    /* For prefetching: the offsets at which the block's keys and rows begin and end, in 16 bits
     * each. */
    _Atomic uint64_t layout;
};

struct lsmi_block_map {
    uint64_t token_min, span; /* the file's tokens are token_min + [0, span] */
    unsigned shift;           /* makes a distance from token_min fit in 32 bits */
    uint64_t scale;           /* slots for each position, times 2^32 */
    size_t size_bytes;
    struct lsmi_map_slot slots[];
};

/* Returns the place of a token in the file's range. A token outside it gets that of the bound. */
static inline uint32_t get_position(const struct lsmi_block_map *map, int64_t token)
{
    const uint64_t distance =
        token < (int64_t)map->token_min ? 0 : (uint64_t)token - map->token_min;
    return (uint32_t)((distance < map->span ? distance : map->span) >> map->shift);
}

/* Starts to load all that a search of the block will read, so that its CPU cache misses overlap.
 * `share` is the token's place in the block's range, from 0 to 255. GCC would omit a call of this
 * function, which has no effect that it can see. */
__attribute__((always_inline)) static inline void prefetch_block(uintptr_t block, uint64_t layout,
                                                                 uint32_t share)
{
    const uintptr_t bytes = block + offsetof(struct lsmi_block, bytes);
    const uint32_t keys_at = (uint16_t)layout, rows_at = (uint16_t)(layout >> 16),
                   end = (uint16_t)(layout >> 32);
    const uintptr_t key = bytes + keys_at + ((rows_at - keys_at) * share >> 8),
                    row = bytes + rows_at + ((end - rows_at) * share >> 8);

#pragma GCC unroll 16
    for (uintptr_t line = 0; line < HEAD_LINES; line++)
        __builtin_prefetch((const void *)(block + 64 * line));
    __builtin_prefetch((const void *)(key - 32));
    __builtin_prefetch((const void *)(key + 32));
#pragma GCC unroll 8
    for (uintptr_t line = 0; line < ROW_LINES; line++)
        __builtin_prefetch((const void *)(row + 64 * line - 64 * (ROW_LINES / 2 - 1)));
}

struct lsmi_block *lsmi_block_map_find(const struct lsm_sstable *sst, int64_t token)
{
    struct lsmi_block_map *map = atomic_load_explicit(&sst->block_map, memory_order_acquire);
    if (!map || !lsmi_sst_get_cache(sst, 1))
        return NULL;

    /* Find the last block that begins before the token. */
    const uint32_t position = get_position(map, token);
    struct lsmi_map_slot *slot = &map->slots[LOOK_BACK_MAX + (position * map->scale >> 32)];
    uint64_t range = atomic_load_explicit(&slot->range, memory_order_relaxed);
    for (int i = 0; i < LOOK_BACK_MAX && (!range || range >> 32 >= position); i++)
        range = atomic_load_explicit(&(--slot)->range, memory_order_relaxed);

    const uint32_t first = (uint32_t)(range >> 32), last = (uint32_t)range;
    uintptr_t block = atomic_load_explicit(&slot->block, memory_order_relaxed);
    if (position <= first || position >= last || !block || block & BUSY)
        return NULL;
    prefetch_block(block, atomic_load_explicit(&slot->layout, memory_order_relaxed),
                   (uint32_t)(((uint64_t)(position - first) << 8) / (last - first)));

    if (!atomic_compare_exchange_strong_explicit(&slot->block, &block, block | BUSY,
                                                 memory_order_acquire, memory_order_relaxed))
        return NULL;
    struct lsmi_block *b = (struct lsmi_block *)block;
    lsmi_block_pin(b);
    atomic_store_explicit(&slot->block, block, memory_order_release);

    atomic_store_explicit(&b->was_found, true, memory_order_relaxed);
    return b;
}

/* Returns the SSTable's map, which it creates if necessary, or NULL if the file gets none. */
static struct lsmi_block_map *get_or_create_map(struct lsm_sstable *sst)
{
    struct lsmi_block_map *map = atomic_load_explicit(&sst->block_map, memory_order_acquire);
    const struct lsm_sstable_info *info = &sst->info;
    if (map || info->block_count > info->partition_count / 2 ||
        info->block_count > INT32_MAX / 32 || info->token_min > info->token_max)
        return map;

    const size_t count = (size_t)(info->block_count + info->block_count / 2 + 1);
    const size_t size = sizeof *map + (LOOK_BACK_MAX + count) * sizeof *map->slots;
    if (!lsmi_cache_reserve_map(sst->cache, size, info->data_bytes_uncompressed))
        return NULL;

    struct lsmi_block_map *other = NULL;
    if ((map = calloc(1, size))) {
        map->token_min = (uint64_t)info->token_min;
        map->span = (uint64_t)info->token_max - map->token_min;
        while (map->span >> map->shift > UINT32_MAX)
            map->shift++;
        map->scale = ((uint64_t)count << 32) / ((map->span >> map->shift) + 1);
        map->size_bytes = size;
        if (atomic_compare_exchange_strong(&sst->block_map, &other, map))
            return map;
    }

    lsmi_cache_release_map(sst->cache, size);
    free(map);
    return other;
}

void lsmi_block_map_offer(struct lsm_sstable *sst, struct lsmi_block *b, int64_t first,
                          int64_t last)
{
    struct lsmi_block_map *map = get_or_create_map(sst);
    if (!map)
        return;
    const uint32_t from = get_position(map, first), upto = get_position(map, last);
    if (upto <= from)
        return;

    /* Two blocks cannot have the same range, because it is not empty. */
    struct lsmi_map_slot *slot = &map->slots[LOOK_BACK_MAX + (from * map->scale >> 32)];
    const uint64_t range = (uint64_t)from << 32 | upto;
    uint64_t known = 0;
    if (!atomic_compare_exchange_strong(&slot->range, &known, range) && known != range)
        return;

    if (!b->columnar && !b->wide)
        atomic_store_explicit(&slot->layout,
                              base_get_le16(b->keys.offsets) |
                                  (uint64_t)base_get_le16(b->rows.offsets) << 16 |
                                  (uint64_t)b->size << 32,
                              memory_order_relaxed);
    lsmi_cache_map_block(sst->cache, b, slot);
}

void lsmi_block_map_free(struct lsm_sstable *sst)
{
    struct lsmi_block_map *map = atomic_load(&sst->block_map);
    if (map)
        lsmi_cache_release_map(sst->cache, map->size_bytes);
    free(map);
}

void lsmi_map_slot_fill(struct lsmi_map_slot *slot, struct lsmi_block *b)
{
    uintptr_t empty = 0;
    if (atomic_compare_exchange_strong(&slot->block, &empty, (uintptr_t)b))
        b->slot = slot;
}

bool lsmi_map_slot_try_clear(struct lsmi_block *b)
{
    uintptr_t block = (uintptr_t)b;
    if (b->slot && !atomic_compare_exchange_strong(&b->slot->block, &block, 0))
        return false;

    b->slot = NULL;
    return true;
}
