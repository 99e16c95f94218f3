/* Merging SSTables, and choosing which. */
#ifndef LSM_COMPACTION_COMPACTION_H
#define LSM_COMPACTION_COMPACTION_H

#include "lsm/core/table_desc.h"
#include "lsm/sstable/sstable.h"

struct base_gone_column;
struct lsm_sstable;
struct lsmi_sink;
struct lsmi_walk;

struct base_err;
struct lsm_sstable_info;
struct lsm_tokens;
struct lsmi_compaction;
struct lsmi_compaction_config;

struct lsmi_compaction_config {
    struct lsmi_sst_params out;
    struct lsm_sstable *const *inputs; /* acquired by the compaction */
    size_t input_count;
    /* Not NULL: the only input is read through this walk, which skips unreadable blocks. Borrowed
     * until close. */
    struct lsmi_walk *salvage;
    int64_t now_s, gc_before_s;
    int64_t (*overlap_ts)(void *ctx, struct base_slice pkey);
    void *ctx;
    const struct base_gone_column *gone; /* stays until close */
    size_t gone_count;
    /* only partitions of these tokens are kept; NULL: all. They stay until close */
    const struct lsm_tokens *tokens;
    size_t token_count;
    /* fed with what is written, and finished before it is; borrowed until close. May be NULL */
    struct lsmi_sink *beside;
};

BASE_MUST int lsmi_compaction_open(const struct lsmi_compaction_config *config,
                                   struct lsmi_compaction **out, struct base_err *err);
/* *done true: finished, *info has the result (partition_count 0: nothing was left; the file is
 * removed). Progress by lsmi_compaction_fraction. */
BASE_MUST int lsmi_compaction_step(struct lsmi_compaction *c, size_t step_bytes, bool *done,
                                   struct lsm_sstable_info *info, struct base_err *err);
double lsmi_compaction_fraction(const struct lsmi_compaction *c);
uint64_t lsmi_compaction_bytes_moved(const struct lsmi_compaction *c);
void lsmi_compaction_close(struct lsmi_compaction *c); /* aborts if not done */

/* A strategy: which SSTables to merge next (strategies.c has the table of them). */
struct lsmi_strategy {
    const char *name; /* CQL's class, without its package */
    struct {
        const char *name;
        double otherwise; /* its value when the table does not say it */
    } options[LSM_COMPACTION_OPTIONS_MAX];
    /* Fill `chosen` with indexes into the n infos and return how many; 0: nothing to do. `options`:
     * in the order above. */
    size_t (*pick)(const struct lsm_sstable_info *infos, size_t n, const double *options,
                   size_t *chosen);
};
extern const struct lsmi_strategy lsmi_size_tiered;

#endif
