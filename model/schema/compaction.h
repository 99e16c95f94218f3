/* The `compaction` table option: the strategies, option names and values of Cassandra 5. The same
 * parser validates a statement's map and reads a stored one. docs/maintenance.md describes the
 * strategies. */
#ifndef MODEL_SCHEMA_COMPACTION_H
#define MODEL_SCHEMA_COMPACTION_H

#include "base/bytes.h"

struct model_options;

enum model_strategy {
    MODEL_STRATEGY_SIZE_TIERED,
    MODEL_STRATEGY_LEVELED,
    MODEL_STRATEGY_TIME_WINDOW,
    MODEL_STRATEGY_UNIFIED,
    MODEL_STRATEGY_COUNT
};
/* Values of provide_overlapping_tombstones. With ROW, a compaction removes the data that partition,
 * range and row tombstones outside its inputs delete. CELL adds deleted and overwritten cells. */
enum model_overlapping { MODEL_OVERLAPPING_NONE, MODEL_OVERLAPPING_ROW, MODEL_OVERLAPPING_CELL };
/* Values of overlap_inclusion_method. */
enum { MODEL_INCLUSION_NONE, MODEL_INCLUSION_SINGLE, MODEL_INCLUSION_TRANSITIVE };

enum { MODEL_SCALING_LEVELS_MAX = 32 };
/* The scaling parameter W of each level of unified compaction: f - 2 for 'Tf', 2 - f for 'Lf' and 0
 * for 'N'. The last value also applies to all higher levels. */
struct model_scaling {
    int32_t values[MODEL_SCALING_LEVELS_MAX];
    size_t count; /* at least 1 */
};

/* A table's compaction options. Members are named after their options, and sizes are in bytes. An
 * option that the strategy does not have is at its default. */
struct model_compaction {
    enum model_strategy strategy;
    /* All strategies: */
    bool enabled, log_all;
    double tombstone_threshold;
    int64_t tombstone_compaction_interval_s;
    bool unchecked_tombstone_compaction, only_purge_repaired_tombstones;
    int64_t provide_overlapping_tombstones; /* MODEL_OVERLAPPING_* */
    /* Time-window and unified: */
    int64_t expired_sstable_check_frequency_s;
    bool unsafe_aggressive_sstable_expiration;
    /* Size-tiered; also for level 0 of leveled and the current window of time-window: */
    int64_t min_threshold, max_threshold;
    double bucket_low, bucket_high;
    int64_t min_sstable_size; /* unified has this option too, with another meaning and default */
    /* Leveled: */
    int64_t sstable_size, fanout_size;
    bool single_sstable_uplevel;
    /* Time-window: */
    int64_t window_unit_s, window_size;
    int64_t timestamps_per_s; /* from timestamp_resolution */
    /* Unified: */
    struct model_scaling scaling;
    int64_t target_sstable_size, base_shard_count;
    int64_t flush_size_override;     /* 0 if it is not set */
    int64_t max_sstables_to_compact; /* 0 or less if it is not set */
    double sstable_growth;
    int64_t overlap_inclusion_method; /* MODEL_INCLUSION_* */
};

/* Returns the default options of a strategy. */
struct model_compaction model_compaction_get_defaults(enum model_strategy strategy);
/* Parses the map of a statement, whose `class` has no Java package. Returns CONFIG if Cassandra
 * refuses a name or a value; *out is then unspecified. */
BASE_MUST int model_compaction_parse(const struct model_options *map, struct model_compaction *out,
                                     struct base_err *err);
/* Parses the map of a stored schema. Earlier releases accepted other spellings, such as 'hours' and
 * 'yes'. Those keep their meaning, and any other invalid value is replaced by the default. */
struct model_compaction model_compaction_parse_stored(const struct model_options *map);

#endif
