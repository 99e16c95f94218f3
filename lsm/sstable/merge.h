/* A merge of SSTables that owns the storage of its inputs and keeps it from one use to the next.
 * It returns tombstones and expired data unchanged. It is not thread-safe. */
#ifndef LSM_SSTABLE_MERGE_H
#define LSM_SSTABLE_MERGE_H

#include "lsm/sstable/sstable.h"

/* The options of a merge that drops only the data that its own tombstones shadow. */
extern const struct model_merge_options lsmi_keep_everything;

/* A zeroed struct is an empty merge. */
struct lsmi_sst_merge {
    struct model_source source;    /* for an owner that presents the merge as its own source */
    struct model_source *merge;    /* yields the data once lsmi_sst_merge_start() has succeeded */
    struct lsmi_sst_source *files; /* `cap` elements, in one allocation with `inputs` */
    struct model_source **inputs;  /* the `count` open sources that await the start */
    size_t count, cap;
};
/* Makes room for `count` inputs in an empty merge. Returns false if memory runs out. It may zero
 * the struct, so the owner sets `source` afterwards. */
bool lsmi_sst_merge_reserve(struct lsmi_sst_merge *m, size_t count);
/* Adds an input, as by lsmi_sst_source_init() or, with `scan`, lsmi_sst_source_init_scan(). */
BASE_MUST int lsmi_sst_merge_add(struct lsmi_sst_merge *m, struct lsm_sstable *sst,
                                 const struct model_read *cmd, bool scan, struct base_err *err);
BASE_MUST int lsmi_sst_merge_start(struct lsmi_sst_merge *m, bool reversed, struct base_err *err);
/* Closes the inputs, also after a failure, and leaves the merge empty. */
void lsmi_sst_merge_reset(struct lsmi_sst_merge *m);
void lsmi_sst_merge_fini(struct lsmi_sst_merge *m); /* closes the inputs too */
/* These implement partition() and next() for m->source. The owner supplies close(). */
int lsmi_sst_merge_partition(struct model_source *source, struct model_partition *out,
                             struct base_err *err);
int lsmi_sst_merge_next(struct model_source *source, struct model_item *out, struct base_err *err);

#endif
