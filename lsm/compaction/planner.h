/* Compaction planners. A planner is a pure function of a table's options and the metadata of its
 * SSTables. It chooses the inputs of the next compaction and the layout of the output. There is one
 * for each strategy; see README.md. Planners allocate nothing and cannot fail. */
#ifndef LSM_COMPACTION_PLANNER_H
#define LSM_COMPACTION_PLANNER_H

#include "lsm/core/table_desc.h"
#include "lsm/sstable/sstable.h"

/* How the output of a flush or a compaction is divided into SSTables. A zeroed layout means a
 * single SSTable in level 0. */
struct lsmi_layout {
    uint32_t level;
    /* If not 0, an SSTable ends at the boundary of a power-of-two token range, such that it has
     * between half this many bytes and all of them. If the data is uneven, it has at least
     * 1 / LSMI_SMALL_DIVISOR of this size unless it is the last, and ends at the next token once
     * it has twice this size. UINT64_MAX is no limit. */
    uint64_t size_max;
    /* If above 1, the token ring is divided into this many equal shards, and no SSTable crosses the
     * boundary between two of them. */
    uint64_t shard_count;
    /* If not 0, the length of a time window in the unit of the write timestamps. Each window then
     * gets its own SSTables (window_split.h). */
    int64_t window_length;
};
enum { LSMI_SMALL_DIVISOR = 4 };

/* An SSTable that a planner may choose. */
struct lsmi_candidate {
    const struct lsm_sstable_info *info;
    struct lsm_sstable *sstable; /* for the caller; planners do not use it */
    int64_t bucket;              /* for the planner: the SSTable's level or time window */
    bool is_input;
    bool is_busy; /* it belongs to another compaction, and must not become an input */
};

/* How much of the overlap of its inputs a compaction removes. */
enum lsmi_extent {
    LSMI_EXTENT_WHOLE,    /* it merges a whole shard (shards.c) */
    LSMI_EXTENT_PART,     /* it merges as many of a shard's files as fit */
    LSMI_EXTENT_DIVISION, /* it divides files, so that their shard falls apart into smaller ones */
};

/* The arguments of a planner, and its result. */
struct lsmi_plan {
    const struct model_compaction *options;
    /* The SSTables that may be merged with each other. The planner reorders them. */
    struct lsmi_candidate *files;
    size_t count, busy_count; /* the latter have been omitted by the planner */
    int64_t *scratch;         /* `count` elements */
    int64_t now_s;            /* seconds since 1970 */
    uint64_t flush_size;      /* typical size of a flushed SSTable, in bytes */
    uint64_t space;           /* limit for the total size of the inputs, in bytes */
    /* Limit for the sum of the inputs' largest rows, in bytes. A merge holds a row of each
     * input. */
    uint64_t row_bytes_max;
    uint64_t file_size; /* limit for the layout's `size_max`, which grows with the store; not 0 */
    /* The result, together with `is_input` of each file: */
    size_t input_count;
    uint64_t input_bytes;
    struct lsmi_layout layout;
    enum lsmi_extent extent;
    uint64_t pending; /* estimated number of compactions that are due, whether they fit or not */
};

/* Plans the next compaction that the strategy wants and that fits into plan->space. The result
 * members and `is_input` must be zero on entry, and `input_count` stays 0 if there is none. Running
 * the planned compactions one after another always ends in a state in which none is due. */
void lsmi_plan_next(struct lsmi_plan *plan);
/* Sets the layout for inputs that the caller has chosen with lsmi_plan_add(), as for a major
 * compaction or the rewrite of one SSTable. */
void lsmi_plan_rewrite(struct lsmi_plan *plan);
/* Plans the next step of a major compaction of the files that are not busy. That is the merge of
 * their first shard that fits into plan->space, or else a step that makes a shard smaller. */
void lsmi_plan_major(struct lsmi_plan *plan);
/* Plans only a compaction that separates the time windows of a time-window table. */
void lsmi_plan_window_split(struct lsmi_plan *plan);
/* Makes `file` an input, regardless of plan->space. */
void lsmi_plan_add(struct lsmi_plan *plan, struct lsmi_candidate *file);
/* Returns the layout for the flush of a memtable of `size_bytes`. `file_size` is as in a plan. */
struct lsmi_layout lsmi_plan_flush(const struct model_compaction *options, uint64_t size_bytes,
                                   uint64_t file_size);
/* Returns the `size_max` of a layout for which the strategy wants none of its own. */
uint64_t lsmi_get_file_size(const struct model_compaction *options, uint64_t file_size);

/* The rest of this header is shared among the planners. */

struct lsmi_strategy {
    /* Chooses the inputs and the layout, and counts the pending compactions. */
    void (*plan_next)(struct lsmi_plan *plan);
    /* These two may be NULL, which means a division by size alone. */
    void (*plan_rewrite)(struct lsmi_plan *plan);
    struct lsmi_layout (*plan_flush)(const struct model_compaction *options, uint64_t size_bytes);
};
extern const struct lsmi_strategy lsmi_size_tiered, lsmi_leveled, lsmi_time_window, lsmi_unified;

/* Returns the size that an SSTable would have if it covered the whole token ring at its density.
 * That is about the size of the sorted run to which it belongs. */
double lsmi_get_density(const struct lsm_sstable_info *info);
/* Returns whether an SSTable's run is below min_sstable_size, and thus cheap to rewrite. */
bool lsmi_is_cheap(const struct lsm_sstable_info *info, const struct model_compaction *options);
/* Removes the busy files from the plan's candidates. */
void lsmi_omit_busy(struct lsmi_plan *plan);
/* These sort files by bucket, and within a bucket by size, density or first token. */
void lsmi_sort_by_size(struct lsmi_candidate *files, size_t count);
void lsmi_sort_by_density(struct lsmi_candidate *files, size_t count);
void lsmi_sort_by_token(struct lsmi_candidate *files, size_t count);
/* Returns the index after the last file that is in the same bucket as files[begin]. */
size_t lsmi_find_bucket_end(const struct lsmi_plan *plan, size_t begin);
uint64_t lsmi_sum_sizes(const struct lsmi_candidate *files, size_t count);
/* Returns whether `file` fits into plan->space in addition to the inputs. */
bool lsmi_plan_has_space(const struct lsmi_plan *plan, const struct lsmi_candidate *file);
/* Unless the plan has inputs already, adds as many of the first `count` files as fit into its
 * space, provided that at least `count_min` do. Further files must also fit into row_bytes_max.
 * Returns whether it added any. */
bool lsmi_plan_take(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                    size_t count_min);
/* Applies size-tiered compaction to `files`, which have one bucket. Counts the pending compactions,
 * and chooses inputs unless the plan has some. Returns whether it chose any. */
bool lsmi_plan_size_tiers(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count);
/* Does the same for the merge of each shard of `files` in which `threshold` of them overlap, or
 * are small enough to be joined. One compaction merges at most `limit` overlapping files, where
 * SIZE_MAX stands for a major compaction. */
bool lsmi_plan_shards(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                      size_t threshold, size_t limit);
/* Returns the number of `files`, which are sorted by token, that are connected with the first by
 * overlaps. Includes the following such sets as long as the total is within `joined_size` bytes. */
size_t lsmi_find_shard_end(const struct lsmi_candidate *files, size_t count, uint64_t joined_size);

/* The tokens [first, last]. */
struct lsmi_span {
    int64_t first, last;
};
/* Returns the smallest span that contains all `files`, or only the inputs among them. */
struct lsmi_span lsmi_get_span(const struct lsmi_candidate *files, size_t count, bool only_inputs);
static inline struct lsmi_span lsmi_get_input_span(const struct lsmi_plan *plan)
{
    return lsmi_get_span(plan->files, plan->count, true);
}
static inline bool lsmi_overlaps(const struct lsmi_candidate *file, struct lsmi_span span)
{
    return file->info->token_min <= span.last && file->info->token_max >= span.first;
}
/* Returns the greatest number of `files`, which are sorted by token, that contain one token, and
 * sets *token to such a token. */
size_t lsmi_find_deepest_overlap(const struct lsmi_plan *plan, const struct lsmi_candidate *files,
                                 size_t count, int64_t *token);

#endif
