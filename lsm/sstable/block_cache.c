/* Block cache with CLOCK eviction. It holds decompressed, verified blocks keyed by (file, offset).
 * Each shard has a mutex and an open-addressing hash table whose slots also form the clock.
 *
 * The cost of a hit is dominated by CPU cache misses on a block that has not been read recently. A
 * slot therefore holds the key's full hash and the block's address, so that a lookup touches one
 * cache line of the table and then prefetches the lines of the block together. A hit allocates
 * nothing and reorders no list.
 *
 * Invariants, for each shard under its lock:
 *  1. The cache holds one reference to each block in the table. size_bytes is the sum of their
 *     costs.
 *  2. Only blocks without other pins are evicted, and they are freed immediately. size_bytes may
 *     therefore exceed the limit by the size of the pinned blocks.
 *  3. The table uses linear probing without tombstones. No slot between a block's home slot and its
 *     actual slot is empty.
 *  4. A slot's use count, at most USE_COUNT_MAX, is decremented each time the clock hand passes.
 *     A hit in a block map does not raise it, but gives the block one more revolution.
 *  5. A block has left its map (block_map.h) before it leaves the table.
 *
 * The memory charged by lsmi_cache_charge() is subtracted from the limit, and the remainder is
 * divided among the shards.
 *
 * The key and counter caches are parts of this cache (enum lsmi_cache_part). All blocks compete for
 * the same memory, but a part that has reached its own capacity evicts its own blocks. */
#include "lsm/sstable/block_map.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/prefetch.h"

enum {
    SHARDS_MAX = 16,
    SLOTS_MIN = 64,
    USE_COUNT_MAX = 3,
    GHOSTS = 4096,
    MAPS_DIVISOR = 64, /* block maps may take this fraction of the cache */
    SHARD_SIZE_MIN = 512 * 1024,
    /* These bits of a slot's `hash` hold the block's part, so that eviction need not read
     * blocks. */
    PART_SHIFT = 4,
    PART_MASK = 3 << PART_SHIFT,
    FILE_SHIFT = 48, /* likewise, the top bits hold the low 16 bits of its file number */
    ALL_PARTS = LSMI_PART_COUNT
};

struct slot {
    uint64_t hash;
    uintptr_t tagged; /* block address, with the use count in the low two bits; 0 if empty */
};

/* The blocks of one part in one shard. */
struct shard_part {
    uint64_t hits, misses;
    size_t entries, size_bytes;
};

struct shard {
    _Alignas(64) pthread_mutex_t lock;
    struct slot *slots;
    size_t slot_count; /* a power of two; the load factor is at most 5/8 */
    struct shard_part parts[LSMI_PART_COUNT];
    _Atomic uint64_t searches[LSMI_SEARCH_KINDS]; /* lsmi_cache_count_search(); need no lock */
    size_t entries, size_bytes;
    size_t hands[ALL_PARTS + 1]; /* next slot that the clock of one part, or of all, examines */
    uint32_t *ghosts; /* GHOSTS hash fingerprints of recently rejected blocks, indexed by hash */
};

struct lsmi_cache {
    struct shard shards[SHARDS_MAX];
    uint32_t shard_count; /* a power of two */
    size_t size_bytes_max;
    _Atomic size_t part_capacities[LSMI_PART_COUNT]; /* bytes; at most size_bytes_max */
    _Atomic int64_t charged;    /* bytes of other memory, from lsmi_cache_charge() */
    _Atomic size_t map_bytes;   /* the part of `charged` that block maps take */
    _Atomic uint64_t next_file; /* next file number to assign */
    uint64_t charged_max;       /* lsmi_cache_limit_filters() */
    struct lsmi_disk disk;
};

static uint64_t hash_of(uint64_t file, uint64_t offset)
{
    uint64_t h = (file * 0x9e3779b97f4a7c15u ^ offset) * 0xd6e8feb86659fd93u;
    return ((h ^ h >> 32) & ((UINT64_C(1) << FILE_SHIFT) - 1 - PART_MASK)) | file << FILE_SHIFT;
}

static struct shard *shard_of(struct lsmi_cache *cache, uint64_t hash)
{
    return &cache->shards[hash & (cache->shard_count - 1)];
}

static struct lsmi_block *slot_block(const struct slot *slot)
{
    /* malloc() alignment leaves the low bits free for the use count. */
    return (struct lsmi_block *)(slot->tagged & ~(uintptr_t)USE_COUNT_MAX);
}

static unsigned slot_part(const struct slot *slot)
{
    return (unsigned)(slot->hash & PART_MASK) >> PART_SHIFT;
}

/* Returns the index of the slot at which probing for `hash` starts. */
static size_t home_slot(const struct shard *s, uint64_t hash)
{
    return (hash >> 8) & (s->slot_count - 1);
}

struct lsmi_cache *lsmi_cache_new(size_t size_bytes_max)
{
    struct lsmi_cache *cache = aligned_alloc(64, sizeof *cache);
    if (!cache)
        return NULL;

    memset(cache, 0, sizeof *cache);
    cache->size_bytes_max = size_bytes_max;
    for (size_t part = 0; part < LSMI_PART_COUNT; part++)
        atomic_init(&cache->part_capacities[part], size_bytes_max);

    cache->shard_count = 1;
    while (cache->shard_count < SHARDS_MAX &&
           size_bytes_max / (cache->shard_count * 2) >= SHARD_SIZE_MIN)
        cache->shard_count *= 2;

    for (uint32_t i = 0; i < cache->shard_count; i++) {
        struct shard *s = &cache->shards[i];
        s->slot_count = SLOTS_MIN;
        s->slots = calloc(s->slot_count, sizeof *s->slots);
        if (!s->slots || pthread_mutex_init(&s->lock, NULL)) {
            free(s->slots);
            cache->shard_count = i;
            lsmi_cache_free(cache);
            return NULL;
        }
    }
    return cache;
}

struct lsmi_disk *lsmi_cache_get_disk(struct lsmi_cache *cache)
{
    return &cache->disk;
}

uint64_t lsmi_cache_new_file_number(struct lsmi_cache *cache)
{
    return atomic_fetch_add_explicit(&cache->next_file, 1, memory_order_relaxed);
}

/* Removes the block in slot `at` and drops the cache's reference. Later entries are shifted back to
 * close the gap. */
static void remove_slot(struct shard *s, size_t at)
{
    struct lsmi_block *b = slot_block(&s->slots[at]);
    struct shard_part *part = &s->parts[slot_part(&s->slots[at])];

    size_t mask = s->slot_count - 1, gap = at;
    for (size_t i = (at + 1) & mask; s->slots[i].tagged; i = (i + 1) & mask) {
        size_t home = home_slot(s, s->slots[i].hash);
        if (((i - home) & mask) >= ((i - gap) & mask)) { /* its home slot is not after the gap */
            s->slots[gap] = s->slots[i];
            gap = i;
        }
    }

    s->slots[gap] = (struct slot){0};
    s->entries--;
    s->size_bytes -= lsmi_block_cost(b);
    part->entries--;
    part->size_bytes -= lsmi_block_cost(b);
    const bool is_unmapped = lsmi_map_slot_try_clear(b);
    BASE_ASSERT(is_unmapped); /* invariant 5 */
    b->cached = false;
    lsmi_block_unpin(b);
}

/* Removes a block from its map and returns true, unless it is pinned or was just used there. */
static bool try_detach(struct lsmi_block *b)
{
    return !atomic_exchange_explicit(&b->was_found, false, memory_order_relaxed) &&
           lsmi_block_is_unshared(b) && lsmi_map_slot_try_clear(b);
}

/* Evicts unpinned blocks of `part`, which may be ALL_PARTS, until `wanted` more bytes fit into
 * `limit`, or the clock hand has made USE_COUNT_MAX + 2 revolutions. */
static void evict_until_fits(struct shard *s, unsigned part, size_t limit, size_t wanted)
{
    /* Enough to clear every use count, and then to remove every entry. */
    size_t moves = s->slot_count * (USE_COUNT_MAX + 2) + s->entries, mask = s->slot_count - 1;
    const size_t *size = part == ALL_PARTS ? &s->size_bytes : &s->parts[part].size_bytes;
    size_t *hand = &s->hands[part];
    while (*size > 0 && *size + wanted > limit && moves-- > 0) {
        struct slot *slot = &s->slots[*hand];
        const bool is_candidate = slot->tagged && (part == ALL_PARTS || slot_part(slot) == part);
        if (is_candidate && slot->tagged & USE_COUNT_MAX) {
            slot->tagged--;
        } else if (is_candidate && try_detach(slot_block(slot))) {
            remove_slot(s, *hand); /* recheck the slot: another entry may have moved into it */
            continue;
        }
        *hand = (*hand + 1) & mask;
    }
}

/* Admission policy of a full shard: a block is admitted only when it is offered for the second
 * time. On the first offer, records the block's fingerprint in `ghosts` and returns true. Returns
 * false, which admits the block, if the fingerprint is still there. Without this policy, reads over
 * more data than the cache can hold would evict useful blocks and pay for an eviction on every
 * block. */
static bool should_reject_block(struct shard *s, uint64_t hash)
{
    if (!s->ghosts && !(s->ghosts = calloc(GHOSTS, sizeof *s->ghosts)))
        return true;
    uint32_t *ghost = &s->ghosts[hash >> 16 & (GHOSTS - 1)], fingerprint = (uint32_t)(hash >> 32);
    bool known = *ghost == fingerprint;
    *ghost = known ? 0 : fingerprint;
    return !known;
}

static void put_slot(struct shard *s, struct slot slot)
{
    size_t at = home_slot(s, slot.hash);
    while (s->slots[at].tagged)
        at = (at + 1) & (s->slot_count - 1);
    s->slots[at] = slot;
}

/* Grows the table if necessary to hold one more entry. Returns false if out of memory. */
static bool reserve_slot(struct shard *s)
{
    if ((s->entries + 1) * 8 <= s->slot_count * 5)
        return true;
    size_t old_count = s->slot_count;
    struct slot *old = s->slots, *slots = calloc(old_count * 2, sizeof *slots);
    if (!slots)
        return false;
    s->slots = slots;
    s->slot_count = old_count * 2;
    memset(s->hands, 0, sizeof s->hands);
    for (size_t i = 0; i < old_count; i++)
        if (old[i].tagged)
            put_slot(s, old[i]);
    free(old);
    return true;
}

/* Prefetches the cache lines that a search in the block will read. */
static void prefetch_block(const struct lsmi_block *b)
{
    const uint8_t *at = (const uint8_t *)b;
#pragma GCC unroll 13
    for (size_t i = 0; i < 13; i++) /* the struct, then heads, offsets and the prefix */
        __builtin_prefetch(at + i * 64);
}

/* Returns the slot of (file, offset), or NULL. */
static inline struct slot *find_slot(struct shard *s, uint64_t hash, uint64_t file, uint64_t offset)
{
    size_t mask = s->slot_count - 1;
    for (size_t at = home_slot(s, hash); s->slots[at].tagged; at = (at + 1) & mask) {
        struct slot *slot = &s->slots[at];
        if ((slot->hash & ~(uint64_t)PART_MASK) != hash)
            continue;
        struct lsmi_block *b = slot_block(slot);
        prefetch_block(b);
        if (BASE_LIKELY(b->offset == offset && b->file == file))
            return slot;
    }
    return NULL;
}

struct lsmi_block *lsmi_cache_find(struct lsmi_cache *cache, enum lsmi_cache_part part,
                                   uint64_t file, uint64_t offset)
{
    uint64_t hash = hash_of(file, offset);
    struct shard *s = shard_of(cache, hash);
    struct lsmi_block *b = NULL;
    pthread_mutex_lock(&s->lock);
    struct slot *slot = find_slot(s, hash, file, offset);
    if (slot) {
        b = slot_block(slot);
        lsmi_block_pin(b);
        if ((slot->tagged & USE_COUNT_MAX) < USE_COUNT_MAX)
            slot->tagged++;
        s->parts[part].hits++;
    } else {
        s->parts[part].misses++;
    }
    pthread_mutex_unlock(&s->lock);
    return b;
}

void lsmi_cache_prefetch(struct lsmi_cache *cache, uint64_t file, uint64_t offset,
                         bool follows_slot)
{
    const uint64_t hash = hash_of(file, offset);
    struct shard *s = shard_of(cache, hash);
    pthread_mutex_lock(&s->lock);
    size_t at = home_slot(s, hash);
    while (follows_slot && s->slots[at].tagged &&
           (s->slots[at].hash & ~(uint64_t)PART_MASK) != hash)
        at = (at + 1) & (s->slot_count - 1);
    const uintptr_t address = follows_slot ? s->slots[at].tagged : (uintptr_t)&s->slots[at];
    pthread_mutex_unlock(&s->lock);
    /* The memory may have been freed by now, which is harmless for a prefetch. */
    for (size_t line = 0; address && line < (follows_slot ? 10u : 1u); line++)
        __builtin_prefetch((const void *)(address + 64 * line));
}

struct lsmi_block *lsmi_cache_peek(struct lsmi_cache *cache, uint64_t file, uint64_t offset)
{
    uint64_t hash = hash_of(file, offset);
    struct shard *s = shard_of(cache, hash);
    pthread_mutex_lock(&s->lock);
    const struct slot *slot = find_slot(s, hash, file, offset);
    struct lsmi_block *b = slot ? slot_block(slot) : NULL;
    if (b)
        lsmi_block_pin(b);
    pthread_mutex_unlock(&s->lock);
    return b;
}

/* The search is counted in the shard of its data block, which this CPU has just accessed. */
void lsmi_cache_count_search(struct lsmi_cache *cache, const struct lsmi_block *found,
                             enum lsmi_search kind)
{
    struct shard *s = shard_of(cache, hash_of(found->file, found->offset));
    atomic_fetch_add_explicit(&s->searches[kind], 1, memory_order_relaxed);
}

/* Returns one shard's capacity in bytes. Charged memory reduces the total, but not below an eighth
 * of the cache's size. */
static size_t shard_limit(const struct lsmi_cache *cache)
{
    int64_t charged = atomic_load_explicit(&cache->charged, memory_order_relaxed);
    size_t taken = charged > 0 ? (size_t)charged : 0, floor = cache->size_bytes_max / 8;
    size_t left = taken < cache->size_bytes_max - floor ? cache->size_bytes_max - taken : floor;
    return left / cache->shard_count;
}

size_t lsmi_cache_get_part_capacity(const struct lsmi_cache *cache, enum lsmi_cache_part part)
{
    return atomic_load_explicit(&cache->part_capacities[part], memory_order_relaxed);
}

/* Returns the capacity of a part in one shard, in bytes. */
static size_t shard_part_limit(const struct lsmi_cache *cache, enum lsmi_cache_part part)
{
    return lsmi_cache_get_part_capacity(cache, part) / cache->shard_count;
}

void lsmi_cache_offer(struct lsmi_cache *cache, enum lsmi_cache_part part, struct lsmi_block *b,
                      enum lsmi_admission admission)
{
    uint64_t hash = hash_of(b->file, b->offset);
    struct shard *s = shard_of(cache, hash);
    size_t cost = lsmi_block_cost(b), limit = shard_limit(cache);
    struct shard_part *own = &s->parts[part];

    pthread_mutex_lock(&s->lock);
    const size_t own_limit = shard_part_limit(cache, part);
    if (s->size_bytes > limit)
        evict_until_fits(s, ALL_PARTS, limit, 0); /* the limit has shrunk */

    bool full = s->size_bytes + cost > limit || own->size_bytes + cost > own_limit;
    if (full && admission != LSMI_ADMIT_IF_FREE && cost <= own_limit &&
        !(admission == LSMI_ADMIT_SECOND_OFFER && b->level == 0 && should_reject_block(s, hash))) {
        if (own_limit < limit)
            evict_until_fits(s, part, own_limit, cost);
        evict_until_fits(s, ALL_PARTS, limit, cost);
    }

    /* If another thread has cached the same block in the meantime, its copy stays. */
    if (s->size_bytes + cost <= limit && own->size_bytes + cost <= own_limit && !b->cached &&
        !find_slot(s, hash, b->file, b->offset) && reserve_slot(s)) {
        BASE_ASSERT(((uintptr_t)b & USE_COUNT_MAX) == 0);
        /* Index blocks serve many reads, so they start with the highest use count. */
        put_slot(s, (struct slot){hash | (uint64_t)part << PART_SHIFT,
                                  (uintptr_t)b | (b->level > 0 ? USE_COUNT_MAX : 1)});
        b->cached = true;
        lsmi_block_pin(b);
        s->entries++;
        s->size_bytes += cost;
        own->entries++;
        own->size_bytes += cost;
    }
    pthread_mutex_unlock(&s->lock);
}

void lsmi_cache_charge(struct lsmi_cache *cache, int64_t bytes)
{
    atomic_fetch_add_explicit(&cache->charged, bytes, memory_order_relaxed);
}

void lsmi_cache_limit_filters(struct lsmi_cache *cache, uint64_t bytes)
{
    cache->charged_max = bytes;
}

bool lsmi_cache_reserve_filter(struct lsmi_cache *cache, int64_t bytes)
{
    int64_t charged = atomic_load_explicit(&cache->charged, memory_order_relaxed);
    do {
        if (cache->charged_max && (uint64_t)(charged + bytes) > cache->charged_max)
            return false;
    } while (!atomic_compare_exchange_weak(&cache->charged, &charged, charged + bytes));
    for (struct shard *s = cache->shards; s < cache->shards + cache->shard_count; s++) {
        pthread_mutex_lock(&s->lock);
        evict_until_fits(s, ALL_PARTS, shard_limit(cache), 0);
        pthread_mutex_unlock(&s->lock);
    }
    return true;
}

bool lsmi_cache_reserve_map(struct lsmi_cache *cache, size_t size, uint64_t data_bytes)
{
    size_t used = atomic_load_explicit(&cache->map_bytes, memory_order_relaxed);
    do {
        if (data_bytes > cache->size_bytes_max ||
            used + size > cache->size_bytes_max / MAPS_DIVISOR)
            return false;
    } while (!atomic_compare_exchange_weak(&cache->map_bytes, &used, used + size));

    lsmi_cache_charge(cache, (int64_t)size);
    return true;
}

void lsmi_cache_release_map(struct lsmi_cache *cache, size_t size)
{
    atomic_fetch_sub(&cache->map_bytes, size);
    lsmi_cache_charge(cache, -(int64_t)size);
}

void lsmi_cache_map_block(struct lsmi_cache *cache, struct lsmi_block *b,
                          struct lsmi_map_slot *slot)
{
    struct shard *s = shard_of(cache, hash_of(b->file, b->offset));
    pthread_mutex_lock(&s->lock);
    if (b->cached && !b->slot)
        lsmi_map_slot_fill(slot, b);
    pthread_mutex_unlock(&s->lock);
}

void lsmi_cache_evict_file(struct lsmi_cache *cache, uint64_t file)
{
    for (uint32_t i = 0; i < cache->shard_count; i++) {
        struct shard *s = &cache->shards[i];
        pthread_mutex_lock(&s->lock);
        for (size_t at = 0; at < s->slot_count; at++) /* also check entries that shift into a gap */
            while (s->slots[at].hash >> FILE_SHIFT == (uint16_t)file && s->slots[at].tagged &&
                   slot_block(&s->slots[at])->file == file)
                remove_slot(s, at);
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_cache_evict_part(struct lsmi_cache *cache, enum lsmi_cache_part part)
{
    for (struct shard *s = cache->shards; s < cache->shards + cache->shard_count; s++) {
        pthread_mutex_lock(&s->lock);
        for (size_t at = 0; at < s->slot_count; at++)
            while (s->slots[at].tagged && slot_part(&s->slots[at]) == part)
                remove_slot(s, at);
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_cache_set_part_capacity(struct lsmi_cache *cache, enum lsmi_cache_part part,
                                  uint64_t bytes)
{
    atomic_store(&cache->part_capacities[part],
                 bytes < cache->size_bytes_max ? (size_t)bytes : cache->size_bytes_max);
    for (struct shard *s = cache->shards; s < cache->shards + cache->shard_count; s++) {
        pthread_mutex_lock(&s->lock);
        evict_until_fits(s, part, shard_part_limit(cache, part), 0);
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_cache_list_blocks(struct lsmi_cache *cache, enum lsmi_cache_part part,
                            struct base_buf *list)
{
    int rc = BASE_OK;
    for (struct shard *s = cache->shards; s < cache->shards + cache->shard_count; s++) {
        pthread_mutex_lock(&s->lock);
        for (size_t at = 0; at < s->slot_count && s->parts[part].entries && rc == BASE_OK; at++) {
            const struct lsmi_block *b = slot_block(&s->slots[at]);
            if (!b || slot_part(&s->slots[at]) != part)
                continue;
            const struct lsmi_block_location location = {b->file, b->offset, b->frame_len};
            rc = base_buf_put(list, &location, sizeof location);
        }
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_cache_get_part_stats(struct lsmi_cache *cache, enum lsmi_cache_part part,
                               struct lsm_cache_stats *stats)
{
    *stats = (struct lsm_cache_stats){.capacity_bytes = lsmi_cache_get_part_capacity(cache, part)};
    for (struct shard *s = cache->shards; s < cache->shards + cache->shard_count; s++) {
        pthread_mutex_lock(&s->lock);
        struct shard_part own = s->parts[part];
        pthread_mutex_unlock(&s->lock);
        if (part == LSMI_PART_KEY) { /* its requests are searches, which may need several blocks */
            own.hits = s->searches[LSMI_SEARCH_CACHED] + s->searches[LSMI_SEARCH_MAPPED];
            own.misses = s->searches[LSMI_SEARCH_READ];
        }
        own.hits += part == LSMI_PART_DATA ? s->searches[LSMI_SEARCH_MAPPED] : 0;
        stats->entries += own.entries;
        stats->size_bytes += own.size_bytes;
        stats->hits += own.hits;
        stats->requests += own.hits + own.misses;
    }
}

void lsmi_cache_get_stats(struct lsmi_cache *cache, struct lsmi_cache_stats *stats)
{
    int64_t charged = atomic_load_explicit(&cache->charged, memory_order_relaxed);
    *stats = (struct lsmi_cache_stats){.size_bytes = charged > 0 ? (uint64_t)charged : 0};
    for (uint32_t i = 0; i < cache->shard_count; i++) {
        struct shard *s = &cache->shards[i];
        pthread_mutex_lock(&s->lock);
        stats->size_bytes += s->size_bytes;
        stats->entries += s->entries;
        stats->map_hits += s->searches[LSMI_SEARCH_MAPPED];
        for (size_t part = 0; part < LSMI_PART_COUNT; part++) {
            stats->hits += s->parts[part].hits;
            stats->misses += s->parts[part].misses;
        }
        pthread_mutex_unlock(&s->lock);
    }
    stats->hits += stats->map_hits;
}

void lsmi_cache_free(struct lsmi_cache *cache)
{
    if (!cache)
        return;

    for (uint32_t i = 0; i < cache->shard_count; i++) {
        struct shard *s = &cache->shards[i];
        for (size_t at = 0; at < s->slot_count; at++) {
            struct lsmi_block *b = slot_block(&s->slots[at]);
            if (!b)
                continue;
            BASE_ASSERT(atomic_load(&b->refs) == 1); /* no block may still be pinned */
            s->entries--;
            s->size_bytes -= lsmi_block_cost(b);
            lsmi_block_unpin(b);
        }

        BASE_ASSERT(s->size_bytes == 0 && s->entries == 0);
        free(s->slots);
        free(s->ghosts);
        pthread_mutex_destroy(&s->lock);
    }

    free(cache);
}
