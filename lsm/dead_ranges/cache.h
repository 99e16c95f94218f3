/* The cache of dead ranges: clustering ranges of a partition that are known to have no live row, so
 * that reads of live rows need not visit them (docs/design/reads.md#dead-ranges). It is in memory
 * only, belongs to one store, and is thread-safe. Its locks are leaves of the lock order.
 *
 * Reads add ranges (tracker.h), and writes remove the rows that they may bring to life. Both are
 * ordered by the lock of the partition's shard in the table's active memtable, called the shard
 * lock below. No function fails: if memory runs out, the cache knows less. */
#ifndef LSM_DEAD_RANGES_CACHE_H
#define LSM_DEAD_RANGES_CACHE_H

#include "lsm/dead_ranges/range_set.h"

struct model_mutation;
struct lsmi_dead_cache;
struct lsmi_dead_entry;
struct lsmi_dead_shard;

/* Returns a cache that holds at most about `size_max` bytes, or NULL if memory runs out. */
struct lsmi_dead_cache *lsmi_dead_cache_new(size_t size_max);
void lsmi_dead_cache_free(struct lsmi_dead_cache *cache); /* accepts NULL; no watch may be open */
/* Returns the number of bytes in use. */
size_t lsmi_dead_cache_get_size(struct lsmi_dead_cache *cache);

/* Reports a mutation that has been added to a memtable. The caller has held the shard lock for
 * writing since before it added the mutation. */
void lsmi_dead_cache_note_write(struct lsmi_dead_cache *cache, const struct model_mutation *m);
/* Forgets all ranges of a table and disables its watches. Call it when rows can come to life in
 * any other way than by a write. */
void lsmi_dead_cache_forget_table(struct lsmi_dead_cache *cache, struct base_uuid table_id);

/* Returns false if the cache has no entry for the partition. Takes no lock. */
bool lsmi_dead_cache_may_have(struct lsmi_dead_cache *cache, struct base_uuid table_id,
                              struct base_slice pkey);
/* Creates an empty entry for the partition unless it has one, so that later reads watch it. */
void lsmi_dead_cache_admit(struct lsmi_dead_cache *cache, struct base_uuid table_id,
                           struct base_slice pkey);

/* A watch records which rows of a partition are written while a read is open. What the read has
 * found in its snapshot is still true for all other rows. */
struct lsmi_dead_watch {
    struct lsmi_dead_shard *shard; /* NULL unless the watch is open */
    /* While the watch is open, the members below are protected by the lock of `shard`. */
    struct lsmi_dead_entry *entry; /* NULL if the entry was removed or had too many watches */
    struct lsmi_dead_watch *next;
    struct base_buf written_lo, written_hi; /* positions around the written rows, or empty */
};
void lsmi_dead_watch_init(struct lsmi_dead_watch *watch);
void lsmi_dead_watch_fini(struct lsmi_dead_watch *watch); /* the watch must be closed */

struct lsmi_dead_query {
    struct base_uuid table_id;
    struct base_slice pkey;
    int64_t now_s; /* the time at which the read evaluates expiry */
    /* The keys of the first and last row that the reader has written and not yet committed, or
     * empty. The rows from one to the other count as written. */
    struct model_range uncommitted;
    bool admits; /* create the entry if it does not exist */
    /* If this is not 0, the query is for the ranges that were agreed in this scope. */
    uint64_t scope;
};
/* Opens a watch and copies the partition's dead ranges to `ranges`. Returns false, leaving the
 * watch closed, if the partition has no entry. The caller holds the shard lock for reading, and
 * takes its snapshot of the memtable before it releases that lock. */
bool lsmi_dead_watch_open(struct lsmi_dead_watch *watch, struct lsmi_dead_cache *cache,
                          const struct lsmi_dead_query *query, struct lsmi_range_set *ranges);
void lsmi_dead_watch_close(struct lsmi_dead_watch *watch); /* accepts a closed watch */
/* Reports that `range` has no live row in the read's snapshot. Reads that evaluate expiry at
 * `from_s` (seconds since 1970) or later may rely on that. If `scope` is not 0, the range is agreed
 * in that scope instead, and those of any other scope are forgotten. */
void lsmi_dead_watch_report_dead(struct lsmi_dead_watch *watch, struct model_range range,
                                 int64_t from_s, uint64_t scope);

/* All live rows of a range, which the reader is about to delete. */
struct lsmi_live_rows {
    struct model_range range;
    struct base_slice keys; /* ascending clustering keys, each as varint length and bytes */
    int64_t ts_max;         /* an upper bound of the timestamps in these rows */
    int64_t from_s;         /* as for lsmi_dead_watch_report_dead() */
};
/* Reports the live rows of a range in the read's snapshot. If they are then deleted in ascending
 * order, the range becomes dead without being read again. The contents of `rows` are copied. */
void lsmi_dead_watch_report_live(struct lsmi_dead_watch *watch, const struct lsmi_live_rows *rows);
/* Returns the greatest length of lsmi_live_rows.keys that the open watch accepts. */
size_t lsmi_dead_watch_get_keys_max(const struct lsmi_dead_watch *watch);

#endif
