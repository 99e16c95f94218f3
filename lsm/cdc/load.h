/* The changes of a bulk load, which are written to files of their own while its SSTable is written.
 * Their positions count from 1, and become those of the log when the files are renamed
 * (lsmi_change_log_adopt_load). Private to lsm/. */
#ifndef LSM_CDC_LOAD_H
#define LSM_CDC_LOAD_H

#include "lsm/cdc/log.h"
#include "model/row/merge.h"

struct lsmi_load_changes {
    struct lsmi_change_log *files; /* its state.last is the number of changes that are written */
    uint64_t truncated_epoch;
    uint64_t size_max;        /* bytes */
    bool may_discard;         /* a full disk makes the load oversized instead of failing it */
    bool is_oversized;        /* the changes did not fit, so the files were removed */
    bool is_orphaned;         /* the log was removed, together with the files */
    uint64_t discarded_bytes; /* of the changes, if is_oversized */
    bool is_recorded;         /* the log's state file may name the files, so they must stay */
    /* If not NULL, it appends the change that stands for a mutation, or nothing. */
    int (*rewrite)(struct lsm_table *table, struct base_slice mutation, struct base_buf *out,
                   struct base_err *err);
    struct lsm_table *table; /* passed to `rewrite` */
    /* The partition being written, and its parts that are not yet in a mutation: */
    struct base_buf pkey, static_row, ranges, rows;
    struct model_deletion deletion;
    uint64_t range_count, row_count;
    struct model_deletion open_deletion; /* of the open range tombstone, or none */
    struct base_buf range_start;         /* of its part that is in no mutation yet */
    struct base_buf mutation, rewritten; /* scratch space */
    struct base_buf changes;             /* encoded, but not yet written */
};

/* Starts the changes that the load of the SSTable adds to `log`, whose directory must exist. The
 * result does not refer to `log`. Returns NULL if memory runs out. */
struct lsmi_load_changes *lsmi_load_changes_new(const struct lsmi_change_log *log,
                                                uint64_t sstable_id, uint64_t truncated_epoch,
                                                uint64_t size_max, bool may_discard);
/* These functions take the SSTable's contents in order. They divide a partition into mutations of
 * about 64 KiB, each of which has the part of a range tombstone that covers its rows. After
 * lsmi_load_changes_finish, the files are durable. */
BASE_MUST int lsmi_load_changes_add_partition(struct lsmi_load_changes *load,
                                              const struct model_partition *partition,
                                              struct base_err *err);
BASE_MUST int lsmi_load_changes_add_item(struct lsmi_load_changes *load,
                                         const struct model_item *item, struct base_err *err);
BASE_MUST int lsmi_load_changes_finish(struct lsmi_load_changes *load, struct base_err *err);
/* Frees the load, which may be NULL, and removes its files unless it is recorded. */
void lsmi_load_changes_free(struct lsmi_load_changes *load);

#endif
