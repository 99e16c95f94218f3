/* A Bloom filter of a memtable's tree, which has either partition keys or the keys of an index.
 * Most point reads of a large table look for a key that only SSTables have, and a search of the
 * tree would cost them its lock and several CPU cache misses.
 *
 * A filter is in its shard's arena, and is written under the shard's write lock. It is read without
 * a lock, and then has at least the keys of all mutations that were visible before the read. */
#ifndef LSM_MEMTABLE_FILTER_H
#define LSM_MEMTABLE_FILTER_H

#include <stdatomic.h>

#include "base/checksum.h"
#include "lsm/memtable/btree.h"

/* A zeroed struct is the filter of an empty tree. It excludes nothing while there are few keys. */
struct lsmi_mt_filter {
    _Atomic(struct lsmi_mt_filter_words *) words;
};
struct lsmi_mt_filter_words {
    unsigned log; /* there are 2^log words */
    _Atomic uint64_t all[];
};

/* Returns the hash under which a filter has a partition key, or with `is_term` a term's key. */
static inline uint64_t lsmi_mt_filter_hash(struct base_slice key, bool is_term)
{
    return is_term ? base_checksum(key.data, key.len) : base_get_be64(key.data);
}

/* Returns the word for a hash, and sets *bits to three bits of it. */
static inline _Atomic uint64_t *lsmi_mt_filter_locate(struct lsmi_mt_filter_words *words,
                                                      uint64_t hash, uint64_t *bits)
{
    const uint64_t mixed = (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15), one = 1;
    *bits = one << (mixed >> 14 & 63) | one << (mixed >> 20 & 63) | one << (mixed >> 26 & 63);
    return &words->all[mixed >> (64 - words->log)];
}

/* Returns false if no key with this hash has been added. */
static inline bool lsmi_mt_filter_may_have(struct lsmi_mt_filter *filter, uint64_t hash)
{
    struct lsmi_mt_filter_words *words = atomic_load_explicit(&filter->words, memory_order_acquire);
    if (!words)
        return true;

    uint64_t bits;
    _Atomic uint64_t *word = lsmi_mt_filter_locate(words, hash, &bits);
    return (atomic_load_explicit(word, memory_order_relaxed) & bits) == bits;
}

/* Adds a key that is about to be inserted into `tree`, which has `count` distinct partitions or
 * terms so far. A full filter is rebuilt from the tree. Returns false if memory runs out. */
bool lsmi_mt_filter_add(struct lsmi_mt_filter *filter, struct base_arena *arena,
                        const struct lsmi_btree *tree, uint32_t count, struct base_slice key,
                        bool is_term);

#endif
