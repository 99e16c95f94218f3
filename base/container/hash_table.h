/* An intrusive hash table with separate chaining.
 *
 * The caller embeds a base_hash_entry in each item, computes the hashes and compares the keys. The
 * table never owns, moves or frees an item. It multiplies each hash by an odd constant to choose a
 * bucket, so a counter or an address checksum is a good enough hash. That does not protect against
 * keys that were chosen to collide.
 *
 * An insertion never fails. If the bucket array cannot grow, the chains get longer and a later
 * insertion tries again. The array does not shrink, and the caller limits the number of items.
 *
 * The table is not thread-safe. Concurrent lookups and iterations are safe if no thread modifies
 * it. */
#ifndef BASE_CONTAINER_HASH_TABLE_H
#define BASE_CONTAINER_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct base_arena;

/* The part of an item that the table manages. It needs no initialization. */
struct base_hash_entry {
    struct base_hash_entry *next;
    uint64_t hash;
};

/* A zeroed table is empty and ready for use. It allocates nothing while it has few entries. */
struct base_hash_table {
    size_t count; /* number of entries; read-only for the caller */
    /* The allocator of the bucket array, or NULL for the heap. Set it before the first insertion. A
     * table in an arena does not need base_hash_fini(). */
    struct base_arena *arena;
    struct base_hash_entry **buckets; /* 1 << bits chains, or NULL */
    struct base_hash_entry *chain;    /* the only chain while `buckets` is NULL */
    unsigned bits;
};

/* Frees the bucket array and leaves the table empty and ready for use. Does not access the entries,
 * so the caller may already have freed them. */
void base_hash_fini(struct base_hash_table *table);
/* Adds an entry that is in no table. Does not check for duplicates. The item must stay at its
 * address until it is removed. */
void base_hash_insert(struct base_hash_table *table, struct base_hash_entry *entry, uint64_t hash);
/* Removes an entry, which must be in the table. */
void base_hash_remove(struct base_hash_table *table, struct base_hash_entry *entry);

/* Declares `type *item` and loops over the items that were inserted with `hash`, newest first.
 * `member` names their base_hash_entry. The body compares the keys, and must leave the loop if it
 * modifies the table. */
#define BASE_HASH_FOREACH_MATCH(type, item, table, hash, member)                                   \
    for (type *item = base_hash_get_item(base_hash_find(table, hash), offsetof(type, member));     \
         item;                                                                                     \
         item = base_hash_get_item(base_hash_find_next(&item->member), offsetof(type, member)))

/* Declares `type *item` and loops over all items. The body may remove and free `item`, but it must
 * not remove any other item or insert one. The order depends on the hashes and on the history of
 * the table, never on addresses. */
#define BASE_HASH_FOREACH(type, item, table, member)                                               \
    for (type *item = base_hash_get_item(base_hash_next(table, NULL), offsetof(type, member)),     \
              *item##_next;                                                                        \
         item && (item##_next = base_hash_get_item(base_hash_next(table, &item->member),           \
                                                   offsetof(type, member)),                        \
                 1);                                                                               \
         item = item##_next)

/* Returns the entry after `entry` in iteration order, or the first one if `entry` is NULL. Returns
 * NULL at the end. */
struct base_hash_entry *base_hash_next(const struct base_hash_table *table,
                                       const struct base_hash_entry *entry);

/* The functions below implement the two macros. */

/* Returns the item that has `entry` at `offset`, or NULL if `entry` is NULL. */
static inline void *base_hash_get_item(struct base_hash_entry *entry, size_t offset)
{
    return entry ? (char *)entry - offset : NULL;
}

/* Returns the bucket of `hash` among 1 << bits (Fibonacci hashing). `bits` is 1 to 63. */
static inline size_t base_hash_get_bucket(uint64_t hash, unsigned bits)
{
    return (size_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> (64 - bits));
}

/* Returns the first entry with `hash` in the chain that starts at `entry`, or NULL. */
static inline struct base_hash_entry *base_hash_search_chain(struct base_hash_entry *entry,
                                                             uint64_t hash)
{
    while (entry && entry->hash != hash)
        entry = entry->next;
    return entry;
}

/* Returns the newest entry with `hash`, or NULL. */
static inline struct base_hash_entry *base_hash_find(const struct base_hash_table *table,
                                                     uint64_t hash)
{
    return base_hash_search_chain(
        table->buckets ? table->buckets[base_hash_get_bucket(hash, table->bits)] : table->chain,
        hash);
}

/* Returns the next older entry with the same hash, or NULL. */
static inline struct base_hash_entry *base_hash_find_next(const struct base_hash_entry *entry)
{
    return base_hash_search_chain(entry->next, entry->hash);
}

#endif
