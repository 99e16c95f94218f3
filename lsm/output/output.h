/* The output of a flush or a compaction: any number of new SSTables of one table, with their
 * indexes. An output is used by one thread at a time. */
#ifndef LSM_OUTPUT_OUTPUT_H
#define LSM_OUTPUT_OUTPUT_H

#include "lsm/compaction/planner.h"

struct lsm_store;
struct lsm_table;
struct lsmi_index_build;
struct lsmi_output;
struct lsmi_sink;

struct lsmi_output_config {
    struct lsmi_layout layout;
    size_t window_writers_max; /* see `writers_max` in lsm/compaction/window_split.h */
    uint64_t partition_count;  /* upper estimate for one SSTable, which sizes its Bloom filter */
    uint64_t commitlog_from, commitlog_upto; /* commit log positions covered */
    int64_t purged_before_s;                 /* see struct lsm_expiry_stats */
    uint64_t major_id;                       /* see struct lsm_sstable_info */
    /* The store fills in the rest (lsmi_output_config_init). The pointers are borrowed until the
     * output is closed. */
    struct lsm_store *store;
    struct lsm_table *table;
    const struct lsm_table_desc *desc;
    uint64_t index_memory_max;
    /* Allocates an SSTable's id. `path` has LSMI_OUTPUT_PATH_MAX bytes. */
    struct lsmi_sst_params (*make_params)(struct lsm_table *table,
                                          const struct lsm_table_desc *desc, char *path);
    /* Opens a finished SSTable, or removes its file and fails. */
    int (*open_sstable)(struct lsm_store *store, uint64_t id, struct lsmi_index_build *index,
                        struct lsm_sstable **out, struct base_err *err);
};
enum { LSMI_OUTPUT_PATH_MAX = 4096 };

/* Starts an output. Files are created when there is data for them. Fails only with NOMEM. */
BASE_MUST int lsmi_output_open(const struct lsmi_output_config *config, struct lsmi_output **out,
                               struct base_err *err);
/* Returns the sink that takes the data. A partition's key must stay valid until the next partition.
 * When the sink has finished, all SSTables are durable and open. */
struct lsmi_sink *lsmi_output_get_sink(struct lsmi_output *output);
/* Creates the only SSTable of a new output, for a caller that copies whole blocks. The caller
 * passes the data to *writer, and to *terms unless that is NULL. It uses the sink only to
 * finish. */
BASE_MUST int lsmi_output_open_writer(struct lsmi_output *output, struct lsmi_sst_writer **writer,
                                      struct lsmi_sink **terms, struct base_err *err);
/* Returns the finished SSTables, which the output owns, and sets *count. */
struct lsm_sstable *const *lsmi_output_get_sstables(const struct lsmi_output *output,
                                                    size_t *count);
uint64_t lsmi_output_get_size(const struct lsmi_output *output); /* of those SSTables, in bytes */
/* Makes lsmi_output_close() remove the SSTables although they are complete. */
void lsmi_output_discard(struct lsmi_output *output);
/* Frees the output, which may be NULL. Its files are removed unless the sink has finished, because
 * from then on a manifest edit may refer to them. */
void lsmi_output_close(struct lsmi_output *output);

#endif
