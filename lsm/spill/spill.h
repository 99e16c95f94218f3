/* A spill holds the writes of a transaction that has outgrown memory, as sorted runs in temporary
 * files (docs/design/storage.md#large-transactions). The writer can read them and roll them back,
 * and a load (lsm_load_open in lsm/lsm.h) commits them.
 *
 * A spill belongs to no store, so any process can build one. Its files have no names and never
 * change: the system frees them when the last process closes them, and a forked child can continue
 * with its copy of the spill.
 *
 * A position is a number that the caller assigns to its writes, in ascending order, such as the
 * count of earlier mutations. A spill and its sources are not thread-safe. */
#ifndef LSM_SPILL_SPILL_H
#define LSM_SPILL_SPILL_H

#include "base/bytes.h"

struct base_file;
struct base_fs;
struct model_mutation;
struct base_random;
struct model_read;
struct model_source;
struct lsm_spill;
struct lsm_sstable;
struct lsm_wait;
struct lsmi_temp_file;

struct lsm_spill_options {
    struct base_fs *fs;
    struct base_random *random;
    /* The store's directory; copied. A file has a name there only for a moment after its creation.
     * If the process dies at that moment, the next lsm_open removes the file. */
    const char *store_dir;
    size_t cache_size_max;    /* bytes of blocks and Bloom filters that reads may cache */
    uint64_t filter_size_max; /* how far the filters may outgrow that; see struct lsm_options */
};

/* A run is an SSTable with mutations of one table that agree in the next member. */
struct lsm_spill_run {
    struct base_uuid table_id;
    bool keeps_timestamps;        /* it is exempt from lsm_spill_set_redating() */
    int64_t oldest_us, newest_us; /* the range of its timestamps */
    struct base_file *file;       /* owned by the spill; several runs may share one */
    uint64_t offset, size;        /* the run's bytes in `file` */
    struct lsmi_temp_file *temp;  /* presents these bytes as a file to `sstable` */
    struct lsm_sstable *sstable;  /* owned by the spill */
    uint64_t position;            /* of its earliest mutations */
    unsigned level;               /* 0, or 1 + the highest level of the runs merged into it */
};

/* Returns an empty spill, or NULL if memory runs out. */
struct lsm_spill *lsm_spill_new(const struct lsm_spill_options *options);
/* Discards the spill, which may be NULL. Open sources stay valid. */
void lsm_spill_release(struct lsm_spill *spill);

/* Copies a mutation into memory, where it waits for lsm_spill_flush and is not yet readable. */
BASE_MUST int lsm_spill_stage(struct lsm_spill *spill, const struct model_mutation *m,
                              bool keeps_timestamps, struct base_err *err);
/* Writes the staged mutations as runs at `position`. After a failure, some of the runs may exist,
 * and lsm_spill_rollback removes them. */
BASE_MUST int lsm_spill_flush(struct lsm_spill *spill, uint64_t position, struct base_err *err);
/* Merges runs, so that their number grows only with the logarithm of the spill's size. `savepoints`
 * holds, in ascending order, the `count` positions to which the caller may still roll back; runs on
 * different sides of one are not merged. `wait` may be NULL. A failure loses no data. */
BASE_MUST int lsm_spill_compact(struct lsm_spill *spill, const uint64_t *savepoints, size_t count,
                                const struct lsm_wait *wait, struct base_err *err);
/* Discards the staged mutations and the runs at or after `position`. Open sources stay valid. */
void lsm_spill_rollback(struct lsm_spill *spill, uint64_t position);

/* Replaces *source, which yields the writer's other uncommitted data for `cmd`, with its merge with
 * the runs, including tombstones. `cmd` must outlive the source. On failure *source is closed and
 * set to NULL. */
BASE_MUST int lsm_spill_read(struct lsm_spill *spill, const struct model_read *cmd,
                             struct model_source **source, struct base_err *err);

/* Returns the runs, in no particular order. The array is valid until the spill changes. */
const struct lsm_spill_run *lsm_spill_get_runs(const struct lsm_spill *spill, size_t *count);
/* Appends a run that another process has written as `size` bytes at `offset` of `file`. That is the
 * file of an earlier run, or else the spill takes ownership of it, even on failure. Returns CORRUPT
 * if the bytes are not an SSTable. */
BASE_MUST int lsm_spill_add_run(struct lsm_spill *spill, struct base_file *file, uint64_t offset,
                                uint64_t size, bool keeps_timestamps, struct base_err *err);

/* Returns a source that owns `rows` and yields its data with other timestamps. `rows` is the merge
 * of the runs of one table that do not keep theirs. Returns NULL if memory runs out. */
typedef struct model_source *lsm_spill_redate_fn(void *ctx, struct base_uuid table_id,
                                                 struct model_source *rows);
/* Makes lsm_load_write() pass the runs through `redate`, or through nothing if it is NULL. The runs
 * themselves do not change. */
void lsm_spill_set_redating(struct lsm_spill *spill, lsm_spill_redate_fn *redate, void *ctx);

/* For use inside lsm/. */

struct lsmi_sink;

/* Passes the merge of all runs of a table to `sink`, and finishes that. Nothing expires, and no
 * tombstone is purged. */
BASE_MUST int lsmi_spill_write_table(struct lsm_spill *spill, struct base_uuid table_id,
                                     struct lsmi_sink *sink, const struct lsm_wait *wait,
                                     struct base_err *err);
/* Returns INTERRUPTED if `wait`, which may be NULL, asks to stop. */
BASE_MUST int lsmi_spill_check_interrupt(const struct lsm_wait *wait, struct base_err *err);

#endif
