/* SSTable writer, reader and block cache, for use inside lsm/. An SSTable is a single file whose
 * format is specified in docs/formats/sstable.md. The interface for offline tools is in
 * lsm/lsm.h. */
#ifndef LSM_SSTABLE_SSTABLE_H
#define LSM_SSTABLE_SSTABLE_H

#include "model/columnar/cutter.h"
#include "model/row/merge.h"

struct base_fs;
struct model_read;
struct model_size_watch;
struct lsm_sstable;
struct lsmi_sst_cursor;

/* Cache of decompressed, verified blocks in searchable form, limited in bytes. */

struct lsmi_cache;
/* Progress reporting and interruption for long operations. `keep_going` (may be NULL) is called
 * periodically. If it returns false, the call fails with INTERRUPTED; a flush that it was waiting
 * for continues. */
struct lsm_wait {
    bool (*keep_going)(void *ctx, double fraction);
    void *ctx;
};

/* Reports the progress to `wait`, which may be NULL, and returns whether to continue. */
static inline bool lsmi_may_continue(const struct lsm_wait *wait, double fraction)
{
    return !wait || !wait->keep_going || wait->keep_going(wait->ctx, fraction);
}

/* Describes how much of an SSTable can be purged, and when. An element is a cell, a primary key
 * liveness or a tombstone. It is permanent if it is live and has no TTL, and otherwise temporary.
 * Times are in seconds since 1970. */
enum { LSM_EXPIRY_QUANTILES = 16 };
struct lsm_expiry_stats {
    bool is_known; /* false in files of older releases; the other members are then 0 */
    uint64_t permanent_count, temporary_count;
    /* Ascending. About (i + 1) / LSM_EXPIRY_QUANTILES of the temporary elements have a local
     * deletion or expiry time up to quantiles_s[i], and at least one has exactly that time. */
    uint32_t quantiles_s[LSM_EXPIRY_QUANTILES];
    int64_t written_s; /* when the file was written; 0 if the time was unknown */
    /* The compaction that wrote the file purged what it could before this time; 0 for a flush. */
    int64_t purged_before_s;
};

/* What a reader must support to read an SSTable. The names are in format.c. */
enum lsm_sstable_feature { LSM_SSTABLE_COLUMNAR = 0x01, LSM_SSTABLE_OUTLINES = 0x02 };

struct lsm_sstable_info { /* see "Metadata" in docs/formats/sstable.md */
    uint32_t format_version;
    uint32_t features; /* enum lsm_sstable_feature */
    /* 1 if the writer stored rows in columnar blocks wherever that saved space, and otherwise 0. */
    uint32_t is_columnar_validated;
    struct base_uuid table_id, host_id;
    char table_name[128]; /* at the time of writing */
    uint64_t id, file_size, data_bytes_uncompressed, partition_count, row_count, cell_count,
        tombstone_count, marker_count;
    uint64_t block_count, columnar_block_count, index_bytes, filter_bytes;
    /* ts_min and ts_max bound the write timestamps. local_s_min and local_s_max bound the local
     * times, in seconds, of tombstones and expiring data. */
    int64_t token_min, token_max, ts_min, ts_max, local_s_min, local_s_max;
    int32_t ttl_max;
    uint32_t filter_has_keys; /* 1 if the Bloom filter also has the hash of each partition key */
    uint64_t commitlog_from, commitlog_upto; /* commit log positions covered */
    int64_t repaired_at_ms;                  /* 0: unrepaired */
    struct base_uuid pending_repair;         /* zero: none */
    uint64_t partition_size_max;
    /* The size in bytes of the largest row, and the union of lsmi_get_token_bit() over all large
     * rows. Both are 0 if no row exceeds LSMI_LARGE_ROW_SIZE, and in files of older releases. */
    uint64_t large_row_size_max, large_row_tokens;
    int compressor;
    uint32_t level;
    int64_t window_length; /* not 0 if the file was written for one time window of this length */
    /* If not 0, the file is a result of a major compaction of the SSTables with lower ids than
     * this. That compaction is complete once none of them remains. */
    uint64_t major_id;
    struct lsm_expiry_stats expiry;
};

struct lsmi_cache_stats {
    uint64_t size_bytes, entries, hits, misses;
    uint64_t map_hits; /* the part of `hits` that block maps have served */
};
/* Creates a sharded, thread-safe block cache. Returns NULL if out of memory. */
struct lsmi_cache *lsmi_cache_new(size_t size_bytes_max);
/* Stops SSTables from loading a filter that would bring the filters and index roots to more than
 * `bytes`; 0 is no limit. Call it before the cache is shared. */
void lsmi_cache_limit_filters(struct lsmi_cache *cache, uint64_t bytes);
void lsmi_cache_free(struct lsmi_cache *cache); /* no block may still be pinned */
void lsmi_cache_get_stats(struct lsmi_cache *cache, struct lsmi_cache_stats *stats);

/* Writer. */

struct lsmi_sst_params {
    struct base_fs *fs;
    const char *path; /* created exclusively */
    uint64_t id;
    struct base_uuid table_id, host_id;
    const char *table_name;
    int compressor, compression_level;
    uint32_t block_size;              /* target size before compression */
    enum model_columnar_use columnar; /* does not apply to blocks that are copied whole */
    bool outlines;                    /* blocks with large values get outlines (outline.h) */
    double bloom_fp_chance;
    /* Upper estimate, used to size the Bloom filter if the writer cannot buffer all tokens. */
    uint64_t partition_count_hint;
    /* Bypass the page cache (BASE_OPEN_DIRECT). For large output that will not be read soon. */
    bool direct;
    bool streams;          /* start writeback before the file is complete (BASE_OPEN_STREAM) */
    bool filter_has_keys;  /* for an index, in which many partition keys share a token */
    bool is_index;         /* its keys are not those of the table, so it lists no top partitions */
    uint32_t level;        /* compaction level */
    int64_t window_length; /* see struct lsm_sstable_info */
    uint64_t major_id;     /* likewise */
    uint64_t commitlog_from, commitlog_upto; /* commit log positions covered */
    int64_t repaired_at_ms;
    struct base_uuid pending_repair;
    int64_t written_s, purged_before_s;        /* see struct lsm_expiry_stats */
    const struct model_size_watch *size_watch; /* see struct lsm_options; may be NULL */
    uint64_t filter_size_max;                  /* see struct lsmi_bloom_builder */
};
struct lsmi_sst_writer;
/* Creates an SSTable file and its writer. Pass it normalized input in key order, calling
 * lsmi_sst_writer_partition() for each partition and lsmi_sst_writer_item() for each of its items.
 * If any later call fails (for example with NOSPACE or IO), call lsmi_sst_writer_abort(). The
 * writer holds about two blocks, the index and the filter in memory. */
BASE_MUST int lsmi_sst_writer_open(const struct lsmi_sst_params *params,
                                   struct lsmi_sst_writer **out, struct base_err *err);
BASE_MUST int lsmi_sst_writer_partition(struct lsmi_sst_writer *w,
                                        const struct model_partition *partition,
                                        struct base_err *err);
BASE_MUST int lsmi_sst_writer_item(struct lsmi_sst_writer *w, const struct model_item *item,
                                   struct base_err *err);
/* Writes the index, filter, statistics and footer, and syncs the file. On success, returns the
 * statistics in *info and frees `w`. The caller must then sync the directory before it adds the
 * file to the manifest. */
BASE_MUST int lsmi_sst_writer_finish(struct lsmi_sst_writer *w, struct lsm_sstable_info *info,
                                     struct base_err *err);
/* Returns the size of the data blocks that are complete so far, in bytes. */
uint64_t lsmi_sst_writer_get_size(const struct lsmi_sst_writer *w);
/* Closes and removes the file and frees `w`, which may be NULL. */
void lsmi_sst_writer_abort(struct lsmi_sst_writer *w);

/* Reader. */

/* Opens an SSTable and returns it with one reference. Reads only the footer, the metadata and the
 * index root; the filter is loaded on first use. `cache` may be NULL (offline tools), in which case
 * each source owns the blocks that it reads. */
BASE_MUST int lsmi_sst_open(struct base_fs *fs, const char *path, struct lsmi_cache *cache,
                            struct lsm_sstable **out, struct base_err *err);
struct lsm_sstable *lsmi_sst_acquire(struct lsm_sstable *sst);
/* Drops a reference. The last one closes the file, and removes it if it was marked for removal. The
 * store may leave that to a background job (lsmi_sstable_watch). `sst` may be NULL. */
void lsmi_sst_release(struct lsm_sstable *sst);
/* Does the same without a job, so it may take time in proportion to the size of the file. */
void lsmi_sst_release_in_place(struct lsm_sstable *sst);
/* Marks the file for removal when the last reference is released. */
void lsmi_sst_mark_removed(struct lsm_sstable *sst);
const struct lsm_sstable_info *lsmi_sst_info(const struct lsm_sstable *sst);
/* Estimates the number of rows in the partitions [pkeys.lo, pkeys.hi) from their positions in the
 * file. An empty bound is none. Reads up to two data blocks, and fails as a read does. */
BASE_MUST int lsmi_sst_estimate_rows(struct lsm_sstable *sst, struct model_range pkeys,
                                     double *rows, struct base_err *err);
/* Checks the token bounds and the Bloom filter. Returns false if the partition is certainly absent.
 * A filter that cannot be loaded excludes nothing. Filter checks are counted. */
bool lsmi_sst_may_contain(struct lsm_sstable *sst, struct base_slice pkey);

/* A source (partition iterator) over one SSTable. The caller provides the storage, so that a read
 * need not allocate its sources. It holds a reference to the SSTable and pins its current blocks.
 * close() releases both but does not free the struct. */
struct lsmi_sst_source {
    struct model_source source;
    struct lsm_sstable *sst;
    /* If not NULL, reused by the next lsmi_sst_source_init(). Freed by lsmi_sst_source_fini(). */
    struct lsmi_sst_cursor *cursor;
    /* Selects the hidden ranges that the source skips (lsmi_sst_get_hidden()); 0 selects all. It
     * is kept when the source is opened. */
    uint64_t hidden_before;
    /* For a partition of one row, the source needs no cursor. It pins `block`, which has `row`. */
    struct lsmi_block *block;
    struct model_keyed_row row;
};
/* Opens a source for the partitions and slices of `cmd`, which is borrowed until the source is
 * closed. `src` must be zeroed or closed. Fails with NOMEM. */
BASE_MUST int lsmi_sst_source_init(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                                   const struct model_read *cmd, struct base_err *err);
/* Does the work of lsmi_sst_source_init() and of the first partition() for a read of one partition.
 * The caller must keep a reference to `sst`, and must close the source even after a failure. */
BASE_MUST int lsmi_sst_source_open_partition(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                                             const struct model_read *cmd,
                                             struct model_partition *out, struct base_err *err);
/* Closes the source if it is open, and frees the memory kept for reuse. `src` may be zeroed. */
void lsmi_sst_source_fini(struct lsmi_sst_source *src);

#endif
