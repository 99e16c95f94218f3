/* Runs the readers of `ringlet inspect` (lsm/inspect/inspect.h) for the fuzz targets of the store's
 * file formats. These readers parse unvalidated bytes and must terminate on any input. */
#ifndef TESTS_FUZZ_INSPECT_H
#define TESTS_FUZZ_INSPECT_H

#include "lsm/inspect/inspect.h"
#include "model/row/row.h"
#include "tests/fuzz/fuzz_lib.h"

/* Reads every byte, so that a sanitizer detects an invalid slice. */
static inline int fuzz_touch(void *ctx, struct base_slice bytes)
{
    unsigned *sum = ctx;
    for (size_t i = 0; i < bytes.len; i++)
        *sum += bytes.data[i];
    return BASE_OK;
}

static inline int fuzz_head(void *ctx, const struct lsm_records_head *head)
{
    (void)ctx;
    require(head->first >= 64);
    return BASE_OK;
}

static inline int fuzz_record(void *ctx, uint64_t offset, const struct lsm_record *record)
{
    struct base_reader edits = base_reader(record->payload);
    struct lsm_edit edit;
    require(offset % 8 == 0);
    while (base_reader_left(&edits) && lsm_edit_next(&edits, &edit))
        ;
    return fuzz_touch(ctx, record->payload);
}

static inline int fuzz_gap(void *ctx, uint64_t offset, uint64_t len, bool is_corrupt)
{
    (void)ctx, (void)offset, (void)is_corrupt;
    require(len > 0);
    return BASE_OK;
}

static inline void inspect_records(struct base_fs *fs, const char *path)
{
    unsigned sum = 0;
    const struct lsm_records_visitor visitor = {fuzz_head, fuzz_record, fuzz_gap, &sum};
    (void)!lsm_records_visit(fs, path, &visitor, NULL);
}

static inline int fuzz_partition(void *ctx, const struct model_partition *p, bool continued)
{
    (void)continued;
    fuzz_touch(ctx, p->pkey);
    return fuzz_touch(ctx, p->static_row);
}

static inline int fuzz_item(void *ctx, const struct model_item *item)
{
    fuzz_touch(ctx, item->ckey);
    return fuzz_touch(ctx, item->row);
}

static inline int fuzz_fault(void *ctx, const struct base_err *fault)
{
    (void)ctx;
    require(base_err_code(fault) && base_err_text(fault)[0]);
    return BASE_OK;
}

static inline void inspect_sstable(struct base_fs *fs, const char *path)
{
    unsigned sum = 0;
    const struct lsm_sstable_visitor visitor = {
        .partition = fuzz_partition, .item = fuzz_item, .fault = fuzz_fault, .ctx = &sum};
    (void)!lsm_sstable_visit(fs, path, &visitor, NULL);
}

#endif
