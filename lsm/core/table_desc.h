/* What a store is told of a table: identity, options, indexes. */
#ifndef LSM_CORE_TABLE_DESC_H
#define LSM_CORE_TABLE_DESC_H

#include "base/bytes.h"

struct base_gone_column;
struct base_indexer;
struct lsmi_strategy;

/* Tokens (after, upto]. */
struct lsm_tokens {
    int64_t after, upto;
};

/* Which SSTables are compacted, and when: lsm_compaction_from makes it of CQL's options. */
enum { LSM_COMPACTION_OPTIONS_MAX = 8 };
struct lsm_compaction {
    const struct lsmi_strategy *strategy;
    double options[LSM_COMPACTION_OPTIONS_MAX]; /* as the strategy lists them */
};

/* What the store knows of a table: not its columns' types, for keys and paths are bytes already. */
struct lsm_table_desc {
    struct base_uuid id;
    const char *name; /* "keyspace.table", for messages; copied */
    int32_t gc_grace_s;
    bool keep_deletions; /* until lsm_table_keep_deletions says from when */
    /* Compaction leaves an expired cell unchanged for gc_grace_s instead of turning it into a
     * tombstone, which would win against a cell with the same timestamp and a later expiry. Set it
     * for tables that must resolve such ties alike although they are compacted separately. */
    bool keep_expired_cells;
    double bloom_fp_chance;            /* (0, 1]; 1: no filter */
    int compressor, compression_level; /* enum base_compressor */
    bool compaction_enabled;
    struct lsm_compaction compaction;
    const struct base_gone_column *gone; /* columns that were dropped, by id; copied */
    size_t gone_count;
    /* of its secondary indexes, or NULL; the store takes references of its own */
    struct base_indexer *indexer;
};

#endif
