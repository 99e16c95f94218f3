/* Reading through the row cache. A row source replaces the SSTable sources of a single-partition
 * read, and returns what their merge would return if it kept all tombstones and expired data. */
#ifndef LSM_CACHE_ROW_SOURCE_H
#define LSM_CACHE_ROW_SOURCE_H

#include "model/row/merge.h"

struct model_read;
struct lsm_sstable;
struct lsmi_row_cache;
struct lsmi_row_source;

/* The SSTables of one version of a table, or at least those whose bounds include the partition, and
 * the table's use of the row cache. */
struct lsmi_row_table {
    struct lsmi_row_cache *cache;
    struct lsm_sstable *const *sstables;
    size_t sstable_count;
    uint32_t rows_per_partition; /* at least 1 */
};

/* Opens a source for the single-partition read `cmd`, and fills the cache if the read starts at the
 * head of a partition that is not cached. Returns false if the caller must read the SSTables
 * itself, which it also must after any failure here. Otherwise sets *out, to NULL if the SSTables
 * do not have the partition. `cmd` and the SSTables are borrowed until *out is closed.
 *
 * *storage is NULL or was set by an earlier call, whose source has been closed. The caller frees it
 * with lsmi_row_source_free(). */
bool lsmi_row_source_open(struct lsmi_row_source **storage, const struct lsmi_row_table *table,
                          const struct model_read *cmd, struct model_source **out);
/* Frees the storage of a closed source. Accepts NULL. */
void lsmi_row_source_free(struct lsmi_row_source *storage);
/* Caches the head of the partition `pkey` unless it is cached already, without counting a request.
 * Returns the size of its entry in bytes, or 0 if there is none. `storage` is used as in
 * lsmi_row_source_open(). */
size_t lsmi_row_source_warm(struct lsmi_row_source **storage, const struct lsmi_row_table *table,
                            struct base_slice pkey);
/* Returns whether the cache now has everything that the single-partition read `cmd` needs from the
 * SSTables. Does not block if their Bloom filters are loaded. */
bool lsmi_row_source_is_cached(const struct lsmi_row_table *table, const struct model_read *cmd);

#endif
