/* Definitions shared by the SSTable implementation: frames, footer, metadata, statistics and the
 * open SSTable. The format is specified in docs/formats/sstable.md. */
#ifndef LSM_SSTABLE_FORMAT_H
#define LSM_SSTABLE_FORMAT_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/container/histogram.h"
#include "base/executor.h"
#include "lsm/core/bloom.h"
#include "lsm/core/cache_options.h"
#include "lsm/core/clustering_bounds.h"
#include "lsm/sstable/sstable.h"

struct base_file;
struct lsmi_block;
struct lsmi_map_slot;

/* Frames: format.c. */

/* A frame is the checksummed unit in which a block or section is stored: the payload, then a
 * trailer with the compressor (u8), the uncompressed size (le32) and the checksum (le64). */
enum { LSMI_FRAME_TRAILER = 13 };

struct lsmi_frame {
    struct base_slice payload;
    uint8_t compressor;
    bool is_version1; /* of its file; false unless the caller of lsmi_frame_open() sets it */
    uint32_t size;    /* uncompressed */
};
/* Appends the frame trailer to the payload that begins at buf->data + start. `offset` is the
 * frame's position in the file. */
BASE_MUST int lsmi_frame_append_trailer(struct base_buf *buf, size_t start, int compressor,
                                        uint32_t size, uint64_t salt, uint64_t offset);
/* Verifies a frame's checksum and lengths. Returns NULL, or a description of the error. */
const char *lsmi_frame_open(struct base_slice bytes, uint64_t salt, uint64_t offset,
                            struct lsmi_frame *out);
/* Decompresses the frame into the frame->size bytes at `out`. Returns NULL, or a description of the
 * error. */
const char *lsmi_frame_decompress(const struct lsmi_frame *frame, uint8_t *out);
/* Decodes the block in an opened frame and returns it with one reference. Level 0 is a data block.
 * May read past the payload into the trailer. Takes over *spare and reuses its memory if it is
 * large enough; `spare` may be NULL. Fails with NOMEM, or with CORRUPT and a description in
 * `problem`. */
BASE_MUST int lsmi_frame_decode_block(const struct lsmi_frame *frame, uint32_t level,
                                      struct lsmi_block **spare, struct lsmi_block **out,
                                      const char **problem);

/* Footer. */

enum {
    LSMI_SST_VERSION = 2,
    LSMI_FOOTER_LEN = 96,
    LSMI_FOOTER_TAIL = 16, /* the footer's last bytes: version, length and magic */
    /* limit for the footers of later versions */
    LSMI_FOOTER_LEN_MAX = 4096
};

struct lsmi_footer {
    uint64_t salt;         /* checksum seed; rejects blocks of other SSTables */
    uint64_t index_offset; /* data blocks lie in [0, index_offset) */
    uint64_t root_offset, root_len;
    uint64_t filter_offset, filter_len; /* filter_len is 0 if there is no filter */
    uint64_t metadata_offset, metadata_len;
    uint32_t levels;  /* index levels, including the root */
    uint32_t version; /* ignored by lsmi_footer_encode() */
};
void lsmi_footer_encode(const struct lsmi_footer *footer, uint64_t offset,
                        uint8_t out[LSMI_FOOTER_LEN]);
/* Decodes the footer from `tail`, which must hold at least the last min(file_size,
 * LSMI_FOOTER_LEN_MAX) bytes of the file. Fails with CORRUPT or VERSION; the message does not
 * include the file name. */
BASE_MUST int lsmi_footer_decode(struct base_slice tail, uint64_t file_size,
                                 struct lsmi_footer *out, struct base_err *err);

/* Metadata and statistics. */

/* Contents of the metadata section. file_size, filter_bytes and index_bytes are not stored here but
 * derived from the footer. */
struct lsmi_metadata {
    struct lsm_sstable_info info;
    struct base_slice pkey_min, pkey_max;
    struct lsmi_clustering_bounds bounds;
    /* Space-separated names of the features that a reader must support; empty if the file uses none
     * beyond this format version. */
    struct base_slice needs;
    /* Encoded histograms (base/container/histogram.h) of the partitions' sizes, and of their
     * numbers of cells plus one. Empty in files of older releases. */
    struct base_slice partition_sizes, cell_counts;
    /* The encoded lists of top_partitions.h. Empty in index files and older files. */
    struct base_slice top_partitions;
};
BASE_MUST int lsmi_metadata_encode(const struct lsmi_metadata *m, struct base_buf *out);
/* Decodes the metadata section, skipping unknown tags. The pkeys borrow from `bytes`. Returns false
 * if the section is malformed. */
BASE_MUST bool lsmi_metadata_decode(struct base_slice bytes, struct lsmi_metadata *out);
enum { LSMI_FEATURES_LEN_MAX = 64 };
/* Returns the names of `features` (enum lsm_sstable_feature) for `needs`, in `scratch`. */
struct base_slice lsmi_features_encode(uint32_t features, char scratch[LSMI_FEATURES_LEN_MAX]);
/* Sets *features from `needs`. Returns the first name that is unknown, or an empty slice. */
struct base_slice lsmi_features_decode(struct base_slice needs, uint32_t *features);
/* Returns the name of the first statistic that differs between `a` and `b`, or NULL. Compares only
 * the statistics that are computed from the data. */
const char *lsmi_metadata_difference(const struct lsm_sstable_info *a,
                                     const struct lsm_sstable_info *b);

/* A uniform sample of the times at which rows and tombstones expire. A zeroed struct is empty. */
enum { LSMI_EXPIRY_SAMPLE_MAX = 256 };
struct lsmi_expiry_sample {
    uint64_t offered; /* number of times added */
    uint32_t times_s[LSMI_EXPIRY_SAMPLE_MAX];
};
/* Adds a local deletion or expiry time, in seconds since 1970. */
void lsmi_expiry_sample_add(struct lsmi_expiry_sample *sample, int64_t local_s);
/* Sets stats->quantiles_s from the sample, which it reorders. */
void lsmi_expiry_sample_finish(struct lsmi_expiry_sample *sample, struct lsm_expiry_stats *stats);

enum { LSMI_EXPIRY_STATS_LEN_MAX = (4 + LSM_EXPIRY_QUANTILES) * BASE_VARINT_LEN_MAX };
/* Encodes the statistics in `scratch` and returns the bytes. */
struct base_slice lsmi_expiry_stats_encode(const struct lsm_expiry_stats *stats,
                                           uint8_t scratch[LSMI_EXPIRY_STATS_LEN_MAX]);
/* Decodes the statistics. Returns false if `bytes` is malformed. */
BASE_MUST bool lsmi_expiry_stats_decode(struct base_slice bytes, struct lsm_expiry_stats *out);

/* Accumulates the statistics of an SSTable that is being written or verified. */
struct lsmi_stats_collector {
    uint64_t token_bit; /* of the current partition */
    struct lsm_sstable_info *info;
    struct lsmi_bounds_collector bounds;
    struct model_row_stats rows; /* added to `info` periodically, as its counters are u32 */
    uint64_t partition_bytes;    /* size of the current partition so far */
    uint64_t cells_before;       /* info->cell_count when the current partition began */
    uint64_t tombstones_before;  /* likewise, info->tombstone_count */
    /* The current partition's elements that have a TTL, and the time by which all have expired. */
    uint64_t partition_expiring_count;
    int64_t partition_expires_s;
    struct base_histogram partition_sizes, cell_counts; /* see struct lsmi_metadata */
    struct lsmi_expiry_sample expiry_sample;
};
void lsmi_collector_begin(struct lsmi_stats_collector *c, struct lsm_sstable_info *info);
/* These two add to the statistics and return false if a row is malformed. */
BASE_MUST bool lsmi_collector_add_partition(struct lsmi_stats_collector *c,
                                            const struct model_partition *p);
BASE_MUST bool lsmi_collector_add_item(struct lsmi_stats_collector *c,
                                       const struct model_item *item);
/* Counts a data block, given its `expanded_size` (struct lsmi_block). */
void lsmi_collector_add_block(struct lsmi_stats_collector *c, size_t expanded_size,
                              bool is_columnar);
void lsmi_collector_end_partition(struct lsmi_stats_collector *c);
void lsmi_collector_finish(struct lsmi_stats_collector *c);

/* Cache: block_cache.c. */

/* Returns a new file number, unique in this cache, under which to cache a file's blocks. */
uint64_t lsmi_cache_new_file_number(struct lsmi_cache *cache);
/* Every cached block belongs to one part of the cache, which has its own capacity and counts. */
enum lsmi_cache_part {
    LSMI_PART_DATA,    /* the data blocks of tables without counters */
    LSMI_PART_KEY,     /* index blocks: the key cache */
    LSMI_PART_COUNTER, /* the data blocks of counter tables: the counter cache */
    LSMI_PART_COUNT
};
/* Returns the part that implements the key cache or the counter cache. */
static inline enum lsmi_cache_part lsmi_cache_get_part(enum lsm_cache which)
{
    return which == LSM_CACHE_KEY ? LSMI_PART_KEY : LSMI_PART_COUNTER;
}
/* Returns the cached block, pinned, or NULL, and counts a hit or a miss of `part`. Does not
 * allocate. */
struct lsmi_block *lsmi_cache_find(struct lsmi_cache *cache, enum lsmi_cache_part part,
                                   uint64_t file, uint64_t offset);
/* Prepares the CPU's cache for a lookup, by prefetching the slot of the hash table or, if
 * `follows_slot`, the start of the block. Counts nothing. */
void lsmi_cache_prefetch(struct lsmi_cache *cache, uint64_t file, uint64_t offset,
                         bool follows_slot);
/* Like lsmi_cache_find(), but counts nothing. */
struct lsmi_block *lsmi_cache_peek(struct lsmi_cache *cache, uint64_t file, uint64_t offset);
/* When a full cache admits a block. It treats SECOND_OFFER of an index block as FIRST_OFFER. Scans
 * use IF_FREE, so that they do not evict the blocks of point reads. */
enum lsmi_admission { LSMI_ADMIT_SECOND_OFFER, LSMI_ADMIT_IF_FREE, LSMI_ADMIT_FIRST_OFFER };
/* Offers a parsed block to the cache; the caller keeps its pin. */
void lsmi_cache_offer(struct lsmi_cache *cache, enum lsmi_cache_part part, struct lsmi_block *b,
                      enum lsmi_admission admission);
/* How a search has found its data block. It is a hit of the key cache unless it had to read an
 * index block from the file. A search through the block map is a hit of the data blocks too. */
enum lsmi_search { LSMI_SEARCH_READ, LSMI_SEARCH_CACHED, LSMI_SEARCH_MAPPED, LSMI_SEARCH_KINDS };
/* Counts a request of the key cache: a search that led to the data block `found`. */
void lsmi_cache_count_search(struct lsmi_cache *cache, const struct lsmi_block *found,
                             enum lsmi_search kind);
/* Charges other memory (filters, index roots) to the cache's limit. A negative value releases
 * it. */
void lsmi_cache_charge(struct lsmi_cache *cache, int64_t bytes);
/* Charges a filter that is about to be loaded, and evicts blocks to make room for it. Returns
 * false, and charges nothing, if it would exceed lsmi_cache_limit_filters(). */
bool lsmi_cache_reserve_filter(struct lsmi_cache *cache, int64_t bytes);
/* Charges the `size` bytes of a block map for a file with `data_bytes` of uncompressed data.
 * Returns false, and charges nothing, if the cache could not hold the file or has too many maps. */
bool lsmi_cache_reserve_map(struct lsmi_cache *cache, size_t size, uint64_t data_bytes);
void lsmi_cache_release_map(struct lsmi_cache *cache, size_t size);
/* Stores a block of LSMI_PART_DATA in a slot of its file's map, if the block is cached. */
void lsmi_cache_map_block(struct lsmi_cache *cache, struct lsmi_block *b,
                          struct lsmi_map_slot *slot);
/* Evicts all blocks of a file, which no thread may be reading. */
void lsmi_cache_evict_file(struct lsmi_cache *cache, uint64_t file);
/* Evicts all blocks of the key cache or the counter cache. */
void lsmi_cache_evict_part(struct lsmi_cache *cache, enum lsmi_cache_part part);
/* Limits a part to `bytes`, or to the size of the whole cache if that is less, and evicts the
 * unpinned blocks that no longer fit. Initially a part may use the whole cache. */
void lsmi_cache_set_part_capacity(struct lsmi_cache *cache, enum lsmi_cache_part part,
                                  uint64_t bytes);
size_t lsmi_cache_get_part_capacity(const struct lsmi_cache *cache, enum lsmi_cache_part part);
void lsmi_cache_get_part_stats(struct lsmi_cache *cache, enum lsmi_cache_part part,
                               struct lsm_cache_stats *stats);
struct lsmi_block_location {
    uint64_t file, offset;
    uint32_t frame_len;
};
/* Appends a struct lsmi_block_location for each block of a part, as many as `list` can hold. */
void lsmi_cache_list_blocks(struct lsmi_cache *cache, enum lsmi_cache_part part,
                            struct base_buf *list);

/* Open SSTables: reader.c. */

/* The Bloom filter in memory. It has no lines if the SSTable has no filter or it was unreadable. */
struct lsmi_filter {
    struct lsmi_bloom bloom;
    uint8_t *bytes;
};

/* Returns the value by which the Bloom filter of this SSTable is searched for a partition. */
int64_t lsmi_get_filter_key(const struct lsm_sstable_info *info, struct base_slice pkey);

/* A secondary index file that accompanies the SSTable (lsm/index/index.h). */
struct lsmi_component {
    uint32_t index_id;
    struct lsm_sstable *file;
};

struct lsm_sstable {
    /* The store that opened the SSTable sets these three before the SSTable is shared. They may be
     * NULL. lsmi_sst_report_corruption() calls `on_corrupt` with `store` as its first argument.
     * lsmi_sst_release() offers the last reference to a removed file to `defer_removal`, which
     * returns whether it has posted `removal` to release it. */
    void (*on_corrupt)(void *ctx, struct lsm_sstable *sst, int64_t first, int64_t last,
                       struct base_err *err);
    bool (*defer_removal)(struct lsm_sstable *sst);
    void *store;
    struct base_job removal;
    _Atomic int health; /* the store's record of known corruption (enum lsmi_health); initially 0 */
    /* Set if the store must preserve the corrupt file when it replaces it with a new SSTable of the
     * readable data, because the file may hold the only copy of the rest. */
    _Atomic bool keep;
    atomic_uint claims; /* the store's compactions that have or want it (enum lsmi_claim) */
    _Atomic uint32_t refs;
    _Atomic bool removed; /* remove the file with the last reference */
    struct base_fs *fs;
    struct base_file *file;
    char *path;
    struct lsmi_cache *cache;                  /* may be NULL */
    uint64_t file_no;                          /* file number in the cache */
    atomic_bool skips_key_cache, has_counters; /* the table's caching options; set by the store */
    struct lsmi_footer footer;
    struct lsm_sstable_info info;
    struct base_slice pkey_min, pkey_max;           /* point into metadata_bytes */
    struct base_slice partition_sizes, cell_counts; /* likewise; see struct lsmi_metadata */
    struct base_slice top_partitions;               /* likewise */
    uint8_t *metadata_bytes;
    struct lsmi_clustering_bounds bounds;
    struct lsmi_block *root;                    /* root block of the index; always in memory */
    _Atomic(struct lsmi_filter *) filter;       /* NULL until loaded */
    _Atomic(struct lsmi_block_map *) block_map; /* block_map.h; NULL until it is needed */
    _Atomic(struct lsmi_hidden *) hidden;       /* hidden.h; usually NULL */
    /* A false positive is a single-partition read that did not find its partition. */
    _Atomic uint64_t bloom_checks, bloom_false_positives;
    pthread_mutex_t components_lock;
    /* Index components built for this SSTable; guarded by components_lock. */
    struct lsmi_component *components;
    /* Set by the code that attached the components; called when the SSTable is freed. */
    void (*components_free)(struct lsm_sstable *sst, bool removed);
    size_t component_count;
};

/* Does the work of lsmi_sst_may_contain() for a partition within the file's tokens, where `hash` is
 * the lsmi_bloom_hash() of its token. */
static inline bool lsmi_sst_may_contain_hashed(struct lsm_sstable *sst, struct base_slice pkey,
                                               uint64_t hash)
{
    const struct lsmi_filter *filter = atomic_load_explicit(&sst->filter, memory_order_acquire);
    if (BASE_UNLIKELY(!filter || !filter->bytes || sst->info.filter_has_keys))
        return lsmi_sst_may_contain(sst, pkey);

    atomic_fetch_add_explicit(&sst->bloom_checks, 1, memory_order_relaxed);
    return lsmi_bloom_test(&filter->bloom, hash);
}
/* Prefetches what that function will read, so that the CPU cache misses of several SSTables
 * overlap. */
static inline void lsmi_sst_prefetch_filter(const struct lsm_sstable *sst, uint64_t hash)
{
    const struct lsmi_filter *filter = atomic_load_explicit(&sst->filter, memory_order_acquire);
    if (!filter || !filter->bytes)
        return;

    const uint8_t *line = lsmi_bloom_get_line(&filter->bloom, hash);
    __builtin_prefetch(line);
    __builtin_prefetch(line + LSMI_BLOOM_LINE - 1); /* lines are not aligned in memory */
}

/* Returns the part of the block cache for the SSTable's blocks of this level. */
static inline enum lsmi_cache_part lsmi_sst_get_cache_part(const struct lsm_sstable *sst,
                                                           uint32_t level)
{
    if (level > 0)
        return LSMI_PART_KEY;
    return atomic_load_explicit(&sst->has_counters, memory_order_relaxed) ? LSMI_PART_COUNTER
                                                                          : LSMI_PART_DATA;
}
/* Returns the cache for the SSTable's blocks of this level, or NULL if they are not cached. */
static inline struct lsmi_cache *lsmi_sst_get_cache(const struct lsm_sstable *sst, uint32_t level)
{
    return level > 0 && atomic_load_explicit(&sst->skips_key_cache, memory_order_relaxed)
               ? NULL
               : sst->cache;
}
/* Reads a block into free space of the cache, and returns the number of bytes that it read. The
 * arguments are untrusted: unless they name an intact data block of a counter table, nothing is
 * cached, and no corruption is reported. */
size_t lsmi_sst_warm_block(struct lsm_sstable *sst, uint64_t offset, uint32_t frame_len);

/* Opens a possibly corrupt SSTable for inspection. If the metadata or the index root is unreadable,
 * the error is stored in *metadata or *root, and the SSTable's `metadata_bytes` or `root` is
 * NULL. */
BASE_MUST int lsmi_sst_open_corrupt(struct base_fs *fs, const char *path, struct lsm_sstable **out,
                                    struct base_err *metadata, struct base_err *root,
                                    struct base_err *err);
/* Creates a placeholder for an SSTable that is missing or cannot be opened. Ordinary reads find
 * nothing in it, but salvage (salvage.h) searches the file for intact blocks. `known` gives id,
 * table_id, host_id, file_size, token_min and token_max. If `reads_file` is false, the file is
 * treated as missing. */
BASE_MUST int lsmi_sst_open_placeholder(struct base_fs *fs, const char *path,
                                        const struct lsm_sstable_info *known, bool reads_file,
                                        struct lsm_sstable **out, struct base_err *err);
/* Returns the checksum seed of the SSTable with this table_id, host_id and id. */
uint64_t lsmi_sst_salt(const struct lsm_sstable_info *info);
/* Notifies the store that the tokens [first, last] cannot be read. If first > last, the corruption
 * affects no data, as with a corrupt Bloom filter. `err` (may be NULL) holds the cause; the store
 * may add to its text. */
void lsmi_sst_report_corruption(struct lsm_sstable *sst, int64_t first, int64_t last,
                                struct base_err *err);
/* Reads exactly `len` bytes, retrying once. Returns CORRUPT if the file is too short or an I/O
 * error persists. `section` names the part of the file in error messages. */
BASE_MUST int lsmi_sst_read(struct lsm_sstable *sst, const char *section, uint64_t offset,
                            void *buf, size_t len, struct base_err *err);
/* Returns CORRUPT with the message "sstable <path>: <section> at offset <offset>: <what>". */
int lsmi_sst_fail_corrupt(const struct lsm_sstable *sst, const char *section, uint64_t offset,
                          const char *what, struct base_err *err);
/* Verifies and decodes a block from a frame that has already been read, and returns it with one
 * reference. Level 0 is a data block. `spare` is handled as in lsmi_frame_decode_block(). */
BASE_MUST int lsmi_sst_decode_block(struct lsm_sstable *sst, uint32_t level, uint64_t offset,
                                    struct base_slice frame, struct lsmi_block **spare,
                                    struct lsmi_block **out, struct base_err *err);
/* Reads the filter from the file, even if it is already loaded. The caller frees *out with
 * lsmi_filter_free(). */
BASE_MUST int lsmi_sst_read_filter(struct lsm_sstable *sst, struct lsmi_filter **out,
                                   struct base_err *err);
void lsmi_filter_free(struct lsmi_filter *filter);

/* Appends a parsed data block without re-encoding it, using the payload of its original `frame`.
 * Its partitions must follow those already written. The first may continue the current partition,
 * provided that partition has no static row. */
BASE_MUST int lsmi_sst_writer_copy_block(struct lsmi_sst_writer *w, const struct lsmi_block *b,
                                         const struct lsmi_frame *frame, struct base_err *err);
/* Replaces the `window_length` with which the writer was opened. */
void lsmi_sst_writer_set_window_length(struct lsmi_sst_writer *w, int64_t window_length);
/* Returns true if nothing has been written so far. */
bool lsmi_sst_writer_is_empty(const struct lsmi_sst_writer *w);
/* Like lsmi_sst_source_init(), but bypasses the cache for data blocks and reads ahead from the
 * start. Used by compaction, verification and tools. */
BASE_MUST int lsmi_sst_source_init_scan(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                                        const struct model_read *cmd, struct base_err *err);
/* Limits the read-ahead of a source that is one of `count` inputs of a merge. The source must be
 * open. */
void lsmi_sst_source_share_read_ahead(struct lsmi_sst_source *src, size_t count);
/* Makes an open source over a token range continue with other SSTables, each of which it opens when
 * the previous one has ended. `followers` ends with NULL, and their keys ascend without overlap.
 * The source borrows the array and the SSTables until it is closed. */
void lsmi_sst_source_set_followers(struct lsmi_sst_source *src,
                                   struct lsm_sstable *const *followers);
/* Returns the source's byte offset in the data section, for progress reporting. */
uint64_t lsmi_sst_source_position(const struct lsmi_sst_source *src);

#endif
