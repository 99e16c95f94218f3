/* Table descriptors: the identity, options and indexes of a table as passed to the store. */
#ifndef LSM_CORE_TABLE_DESC_H
#define LSM_CORE_TABLE_DESC_H

#include "base/bytes.h"
#include "lsm/core/cache_options.h"
#include "model/schema/compaction.h"

struct model_drop_filter;
struct model_indexer;

/* The token range (after, upto]. */
struct lsm_token_range {
    int64_t after, upto;
};

enum { LSM_LEVEL_COUNT = 9 }; /* levels of leveled compaction, including level 0 */

/* The store's description of a table. It needs no column types, because keys and cell paths are
 * already encoded as bytes. */
struct lsm_table_desc {
    struct base_uuid id;
    const char *name; /* "keyspace.table", for messages; copied */
    int32_t gc_grace_s;
    bool keep_deletions; /* keep tombstones until lsm_table_keep_deletions() sets a time */
    /* Makes compaction leave an expired cell unchanged for gc_grace_s instead of turning it into a
     * tombstone. The conversion can change the winner between two cells with the same timestamp:
     * the one that expires later normally wins, but a tombstone wins against both. A materialized
     * view and its base table set this, because they are compacted separately and must still pick
     * the same winner. */
    bool keep_expired_cells;
    bool captures_changes;             /* the table has a change log (lsm/cdc/changes.h) */
    double bloom_fp_chance;            /* (0, 1]; 1: no filter */
    int compressor, compression_level; /* enum base_compressor */
    uint32_t block_size; /* of new SSTables, in bytes; 0 selects lsm_options.block_size */
    struct model_compaction compaction;
    struct lsm_table_caching caching;
    uint32_t flush_period_ms; /* longest time from a write until its flush; 0: no limit */
    const struct model_drop_filter *drop_filters; /* dropped columns, by id; copied */
    size_t drop_filter_count;
    /* Indexer for the table's secondary indexes, or NULL. The store takes its own references. */
    struct model_indexer *indexer;
};

#endif
