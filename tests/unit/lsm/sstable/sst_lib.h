/* A naive reference model of a table, for comparison with SSTables. All data is in arrays, and
 * every read scans all of it. */
#ifndef TESTS_UNIT_LSM_SSTABLE_SST_LIB_H
#define TESTS_UNIT_LSM_SSTABLE_SST_LIB_H

#include "base/arena.h"
#include "lsm/sstable/sstable.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

struct base_fs;
struct model_read;
struct rng;

struct sst_model_partition {
    struct base_slice pkey, static_row;
    struct model_deletion deletion;
    struct model_item *items;
    size_t item_count;
};
struct model {
    struct base_arena arena;
    struct sst_model_partition *partitions;
    size_t count;
};
struct sst_model_shape {
    size_t partitions, items_max; /* `items_max` is per partition */
    size_t value_max;
    unsigned large_percent; /* of the values and elements, which get 4 to 20 kB */
    unsigned marker_percent, static_percent, deletion_percent;
    bool wide_first;    /* the first partition always has `items_max` items */
    uint8_t components; /* clustering key components: 0, 1 or 2 */
    size_t common;      /* length of the prefix common to all clustering keys */
    /* number of possible partition keys (0 = unlimited); a small value makes tables overlap */
    uint16_t key_space;
    bool has_typed_values; /* in all columns but one; see tests/lib/typed_values.h */
};
void sst_model_make(struct model *m, struct rng *rng, const struct sst_model_shape *shape);
void sst_model_free(struct model *m);

/* Appends the expected result of `cmd` to `out`, as text in the format of source_dump(). */
void sst_model_read(const struct model *m, const struct model_read *cmd, struct base_buf *out);
/* Appends the contents of `src` to `out` as text. On an error, returns its code and leaves the data
 * read so far in `out`. */
int source_dump(struct model_source *src, struct base_buf *out, struct base_err *err);

/* Returns random sorted, disjoint slices, whose bounds are allocated in `arena`. */
struct model_slices random_slices(struct rng *rng, struct base_arena *arena,
                                  const struct sst_model_partition *near);

struct lsmi_sst_params test_params(struct base_fs *fs, const char *path);
/* Writes the model to an SSTable. `info` may be NULL. */
void sst_model_write(const struct model *m, const struct lsmi_sst_params *params,
                     struct lsm_sstable_info *info);

extern const struct model_slices slices_whole;

#endif
