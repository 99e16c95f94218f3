/* Intrusive hash table with separate chaining (hash_table.h).
 *
 * Invariants:
 *  1. Entries with equal hashes are in one chain, newest first.
 *  2. Unless an allocation has failed, a table with more than CHAIN_MAX entries has at least two
 *     buckets for each. */
#include "base/container/hash_table.h"

#include <stdlib.h>

#include "base/arena.h"

enum { CHAIN_MAX = 8, BITS_MIN = 6 };

static struct base_hash_entry **get_chain(struct base_hash_table *table, uint64_t hash)
{
    return table->buckets ? &table->buckets[base_hash_get_bucket(hash, table->bits)]
                          : &table->chain;
}

static void push_entry(struct base_hash_table *table, struct base_hash_entry *entry)
{
    struct base_hash_entry **chain = get_chain(table, entry->hash);
    entry->next = *chain;
    *chain = entry;
}

/* Pushes the entries of a chain starting with its last, which preserves invariant 1. */
static void push_chain(struct base_hash_table *table, struct base_hash_entry *chain)
{
    struct base_hash_entry *reversed = NULL, *next;
    for (; chain; reversed = chain, chain = next) {
        next = chain->next;
        chain->next = reversed;
    }
    for (; reversed; reversed = next) {
        next = reversed->next;
        push_entry(table, reversed);
    }
}

/* Doubles the number of buckets, unless memory is short. The size cannot overflow: the new array is
 * only about twice as large as the entries, which are already in memory. */
static void grow_table(struct base_hash_table *table)
{
    struct base_hash_table old = *table;
    const unsigned bits = old.buckets ? old.bits + 1 : BITS_MIN;
    const size_t size = sizeof *old.buckets << bits;
    struct base_hash_entry **buckets =
        old.arena ? base_arena_zalloc(old.arena, size) : calloc(1, size);
    if (!buckets)
        return;
    table->buckets = buckets;
    table->chain = NULL;
    table->bits = bits;
    push_chain(table, old.chain);
    for (size_t i = 0; old.buckets && i < (size_t)1 << old.bits; i++)
        push_chain(table, old.buckets[i]);
    base_hash_fini(&old);
}

void base_hash_fini(struct base_hash_table *table)
{
    if (!table->arena)
        free(table->buckets);
    *table = (struct base_hash_table){.arena = table->arena};
}

void base_hash_insert(struct base_hash_table *table, struct base_hash_entry *entry, uint64_t hash)
{
    if (++table->count > (table->buckets ? (size_t)1 << (table->bits - 1) : CHAIN_MAX))
        grow_table(table);
    entry->hash = hash;
    push_entry(table, entry);
}

void base_hash_remove(struct base_hash_table *table, struct base_hash_entry *entry)
{
    struct base_hash_entry **at = get_chain(table, entry->hash);
    for (; *at != entry; at = &(*at)->next)
        BASE_ASSERT(*at);
    *at = entry->next;
    table->count--;
}

struct base_hash_entry *base_hash_next(const struct base_hash_table *table,
                                       const struct base_hash_entry *entry)
{
    struct base_hash_entry *next = entry ? entry->next : table->chain;
    if (!table->buckets || table->count == 0)
        return next;
    size_t i = entry ? base_hash_get_bucket(entry->hash, table->bits) + 1 : 0;
    while (!next && i < (size_t)1 << table->bits)
        next = table->buckets[i++];
    return next;
}
