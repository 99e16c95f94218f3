/* Memtable: the in-memory write buffer that holds a table's newest data. It is internal to lsm/,
 * and also implements overlays, which hold the uncommitted writes of a transaction.
 *
 * A memtable is sharded by the top bits of the token, so shard order matches key order. Each shard
 * has a lock, an arena and a sequence number. A mutation is applied atomically under its shard's
 * write lock and receives one sequence number. Older versions of everything it changes are retained
 * (MVCC). A reader that has recorded the shard's sequence number thus sees a stable snapshot,
 * although it holds the read lock for only one page of rows at a time. */
#ifndef LSM_MEMTABLE_MEMTABLE_H
#define LSM_MEMTABLE_MEMTABLE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/arena.h"
#include "lsm/memtable/filter.h"
#include "model/row/merge.h"

struct model_indexer;
struct model_mutation;
struct model_read;
struct lsm_overlay;

enum { LSMI_SHARDS_MAX = 8, LSMI_PAGE_ROWS_FIRST = 8, LSMI_PAGE_ROWS = 64 };

/* One version of a row, partition tombstone or other mutable value, as of `seq`. Versions are
 * chained newest first.
 *
 * A small write to a large row does not copy it. The version then has only a part of the row, and
 * a pointer to its `rest`, an older version, follows the bytes. The row is the merge of both. */
struct lsmi_row_version {
    uint64_t seq;
    struct lsmi_row_version *prev;
    uint32_t len;
    uint32_t total_len; /* including the rest */
    uint8_t bytes[];
};
enum { LSMI_ROW_PARTS_MAX = 24 }; /* of one version, including its own bytes */

static inline bool lsmi_row_version_is_whole(const struct lsmi_row_version *version)
{
    return version->len == version->total_len;
}
/* Returns the rest of a version, or NULL if it is whole. */
static inline const struct lsmi_row_version *
lsmi_row_version_get_rest(const struct lsmi_row_version *version)
{
    const void *rest = NULL;
    if (!lsmi_row_version_is_whole(version))
        memcpy(&rest, version->bytes + version->len, sizeof rest);
    return rest;
}

struct lsmi_mt_row {
    struct lsmi_btree_item item;   /* keyed by clustering key */
    struct lsmi_row_version *head; /* encoded row; NULL if rolled back */
    uint8_t key[];
};
/* Partition-level data, allocated separately because few partitions have any. */
struct lsmi_mt_extra {
    struct lsmi_row_version *deletion; /* struct model_deletion */
    struct lsmi_row_version *static_row;
    struct lsmi_row_version *ranges; /* pointer to the newest struct lsmi_mt_run (ranges.c) */
};
struct lsmi_mt_partition {
    struct lsmi_btree_item item; /* keyed by partition key */
    struct lsmi_btree rows;
    struct lsmi_mt_extra *extra;
    uint8_t key[];
};

struct lsmi_mt_undo;
/* A shard's part of a vector index (sketches.h), in the shard's arena. */
struct lsmi_mt_sketches {
    struct lsmi_sketch_chunk *first, *last;
    const float *centre;
    _Atomic size_t count;
};
/* A shard's secondary index data (index_trees.c): one tree of index keys (lsm/index/index.h) per
 * index. The keys have no values and no versions. They are inserted before their mutation becomes
 * visible and are never removed. */
struct lsmi_mt_indexes {
    struct base_buf scratch, key;
    struct lsmi_mt_index {
        struct lsmi_btree tree;
        struct lsmi_mt_filter filter;     /* of its terms */
        uint32_t term_count;              /* the distinct terms in the tree */
        _Atomic uint32_t null_count;      /* rows offered as null, up to LSMI_INDEX_NULLS_MAX + 1 */
        struct lsmi_mt_sketches sketches; /* replaces the tree in a vector index */
    } by_position[];                      /* in the indexer's order */
};
struct lsmi_mt_shard {
    pthread_rwlock_t lock;
    struct base_arena arena;
    struct lsmi_btree partitions;
    struct lsmi_mt_filter filter; /* of their tokens */
    _Atomic uint64_t seq;         /* sequence number of the last published mutation */
    uint64_t row_count;
    struct base_buf scratch;         /* holds a merged row until it is copied to the arena */
    struct lsmi_mt_undo *undo;       /* undo list, newest first; overlays only */
    struct lsmi_mt_indexes *indexes; /* NULL if there are no indexes */
    _Atomic int64_t ts_max;          /* the greatest timestamp applied, but at least 0 */
    _Atomic uint64_t large_row_size_max, large_row_tokens; /* as in struct lsm_sstable_info */
};

struct lsmi_memtable {
    atomic_int refs;
    unsigned shard_count; /* 1 (no locking, supports rollback) or LSMI_SHARDS_MAX */
    _Atomic uint64_t size_bytes;
    _Atomic uint64_t *size_total; /* size of all memtables of the store, or NULL */
    /* Defines the indexes that are maintained from the first mutation on; NULL if there are
     * none. */
    struct model_indexer *indexer;
    /* Bounds over all mutations that were applied, including overwritten ones. `local_s_max` is the
     * time at which everything has expired or been deleted, in seconds since 1970. It is INT64_MAX
     * if some data has no TTL. An empty memtable has INT64_MAX and INT64_MIN. */
    _Atomic int64_t ts_min, local_s_max;
    /* The following fields are maintained by the store. */
    _Atomic uint64_t first_write_ns; /* monotonic time, plus 1; 0 before the first write */
    /* commit log position of its first record; UINT64_MAX if there is none */
    _Atomic uint64_t log_from;
    /* All of the table's records before this position are in this memtable or in older ones. */
    uint64_t log_upto;
    _Atomic bool unlogged;      /* holds mutations that bypassed the commit log */
    void (*on_free)(void *ctx); /* called before the memtable is freed; may be NULL */
    void *on_free_ctx;
    struct lsmi_mt_shard shards[];
};

/* Returns an empty memtable with one reference, or NULL if out of memory. If `size_total` is not
 * NULL, the memtable adds its size to it as it grows and subtracts the size when it is freed. It
 * maintains the indexes of `indexer`, which may be NULL. */
struct lsmi_memtable *lsmi_memtable_new(unsigned shard_count, _Atomic uint64_t *size_total,
                                        struct model_indexer *indexer);
struct lsmi_memtable *lsmi_memtable_acquire(struct lsmi_memtable *mt);
/* Adds a reference, unless the last one is gone and the memtable is calling `on_free`. */
bool lsmi_memtable_try_acquire(struct lsmi_memtable *mt);
void lsmi_memtable_release(struct lsmi_memtable *mt);
/* Applies a mutation atomically; on failure, none of it is applied. Returns CORRUPT if it cannot be
 * decoded, NOMEM or LIMIT. */
BASE_MUST int lsmi_memtable_apply(struct lsmi_memtable *mt, const struct model_mutation *m,
                                  struct base_err *err);
/* A batch applies several mutations of one shard so that a reader sees all of them or none. It
 * holds the shard's write lock from lsmi_mt_batch_begin to lsmi_mt_batch_publish, so the caller
 * must not block or use the memtable in another way between them. */
struct lsmi_mt_batch {
    struct lsmi_memtable *mt;
    struct lsmi_mt_shard *shard;
    uint64_t seq;                   /* sequence number of the last mutation added */
    size_t size_before;             /* initial size of the shard's arena, in bytes */
    struct lsmi_mt_partition *part; /* that of the last mutation, or NULL */
};
/* Begins a batch in the shard of `pkey`, which must not be empty. */
struct lsmi_mt_batch lsmi_mt_batch_begin(struct lsmi_memtable *mt, struct base_slice pkey);
/* Adds a mutation that belongs to the batch's shard. Fails like lsmi_memtable_apply; the earlier
 * mutations then stay in the batch. */
BASE_MUST int lsmi_mt_batch_add(struct lsmi_mt_batch *batch, const struct model_mutation *m,
                                struct base_err *err);
/* Makes the mutations visible and ends the batch. */
void lsmi_mt_batch_publish(struct lsmi_mt_batch *batch);
/* Takes the read lock of the shard of `pkey`, so that no batch is in progress there, and stores the
 * shard's sequence number in its element of `seq`. The caller must not block or use the memtable
 * before it calls lsmi_memtable_unlock_shard(). */
void lsmi_memtable_lock_shard(struct lsmi_memtable *mt, struct base_slice pkey,
                              uint64_t seq[LSMI_SHARDS_MAX]);
void lsmi_memtable_unlock_shard(struct lsmi_memtable *mt, struct base_slice pkey);
/* Undoes all mutations after sequence number `seq`. The memtable must have a single shard. */
void lsmi_memtable_rollback(struct lsmi_memtable *mt, uint64_t seq);
void lsmi_memtable_count(struct lsmi_memtable *mt, uint64_t *partitions, uint64_t *rows);
/* Returns the number of rows in one partition, including deleted ones. */
uint64_t lsmi_memtable_count_partition(struct lsmi_memtable *mt, struct base_slice pkey);
/* Returns the greatest timestamp that was applied, but at least 0. It takes no lock. */
int64_t lsmi_memtable_get_ts_max(const struct lsmi_memtable *mt);
static inline uint64_t lsmi_memtable_size(const struct lsmi_memtable *mt)
{
    return atomic_load_explicit(&mt->size_bytes, memory_order_relaxed);
}
void lsmi_memtable_check(struct lsmi_memtable *mt); /* Asserts the memtable's invariants. */
/* Asserts the invariants of an overlay (lsm/lsm.h) and of its memtables. */
void lsmi_overlay_check(const struct lsm_overlay *overlay);
/* Sets *rows to the keys of the first and last row that an unread source of lsm_overlay_read() has
 * in the partition `pkey`, or to empty keys if there is none. Returns false if the overlay may also
 * affect other rows, or if `source` is of another kind. */
bool lsmi_overlay_get_row_span(const struct model_source *source, struct base_slice pkey,
                               struct model_range *rows);

/* Reading. */

/* A source (partition iterator) over a memtable, allocated by the caller. The memtable, `cmd` and
 * everything that `cmd` points to must outlive it. A closed source can be reused, and
 * lsmi_mt_source_fini() frees its memory. */
struct lsmi_mt_source {
    struct model_source source;
    struct lsmi_memtable *mt;
    const struct model_read *cmd;
    uint64_t seq[LSMI_SHARDS_MAX];  /* snapshot: the sequence number of each shard */
    unsigned shard;                 /* current shard */
    bool exhausted;                 /* there are no more partitions */
    bool ready;                     /* the first partition is already loaded (point read) */
    bool failed;                    /* an allocation failed */
    struct lsmi_mt_partition *part; /* the current partition, or NULL */
    struct lsmi_btree_cursor part_cursor;
    /* The item count of the shard's tree when `part_cursor` was last positioned. If it has changed,
     * an insert has invalidated the cursor. */
    uint32_t part_count;
    struct model_partition head; /* its key, tombstone and static row */
    const struct lsmi_row_version *static_row;
    struct base_buf merged_row, merged_static_row; /* for versions that are not whole */
    /* The partition's range tombstones, as markers. */
    struct base_arena arena;
    struct model_marker *markers;
    size_t marker_count, marker_at;
    struct model_deletion open; /* range tombstone in effect at the current position */
    /* The current slice. */
    size_t slice; /* index in read order */
    /* ENTER: the slice's first page has yet to be loaded. OPEN: the marker at its start, if any,
     * has yet to be returned. INSIDE: its rows and markers are being returned. */
    enum { LSMI_MT_SLICE_ENTER, LSMI_MT_SLICE_OPEN, LSMI_MT_SLICE_INSIDE } state;
    /* Keys of the markers that open and close a range tombstone at the slice's bounds. A clustering
     * key's last byte places it before, at (MODEL_KEY_AT) or after a row. Markers lie between rows,
     * so these keys never end with MODEL_KEY_AT. */
    struct base_slice bound_first, bound_last;
    struct base_slice slice_last; /* the slice's end bound in read order, unmodified */
    /* The current page of rows. */
    struct lsmi_btree_cursor row_cursor;
    uint32_t row_count; /* Like `part_count`, for the partition's tree of rows and `row_cursor`. */
    bool page_more;     /* the slice may have rows after this page */
    unsigned page_at, page_count;
    /* If a row is not whole, its length here is 0, and its data is the struct lsmi_row_version. */
    struct model_keyed_row page[LSMI_PAGE_ROWS];
};
/* Opens a source for `cmd` on the memtable's current state. Returns false if the memtable has no
 * data for the command, in which case the source need not be closed. `src` must be zeroed before
 * its first use, and retains its memory between uses until lsmi_mt_source_fini().
 * If `seq` is not NULL, the source reads that snapshot (lsmi_memtable_take_snapshot) instead. */
bool lsmi_mt_source_init(struct lsmi_mt_source *src, struct lsmi_memtable *mt,
                         const struct model_read *cmd, const uint64_t seq[LSMI_SHARDS_MAX]);
/* Takes a snapshot by storing each shard's current sequence number in `seq`. */
void lsmi_memtable_take_snapshot(struct lsmi_memtable *mt, uint64_t seq[LSMI_SHARDS_MAX]);
void lsmi_mt_source_fini(struct lsmi_mt_source *src);

/* Adds a mutation's index keys to the shard's trees (index_trees.c). Call it under the shard's
 * write lock, before adding the mutation's versions. Returns CORRUPT or NOMEM on failure. */
BASE_MUST int lsmi_mt_index_apply(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                                  const struct model_mutation *m);
/* Creates the index trees of every shard. Returns false if out of memory. */
bool lsmi_mt_indexes_new(struct lsmi_memtable *mt, struct model_indexer *indexer);
void lsmi_mt_indexes_free(struct lsmi_memtable *mt);
/* Stores up to `max` keys of an index tree in `out`, in order, and returns their number. Starts at
 * `from`, which is excluded if `after` is true. If `term_len` is not 0, that many bytes of `from`
 * are a term's key, and only the keys of this term are returned. The keys remain valid for the
 * lifetime of the memtable. */
size_t lsmi_mt_index_read_page(struct lsmi_memtable *mt, unsigned shard, size_t index,
                               struct base_slice from, size_t term_len, bool after,
                               struct base_slice *out, size_t max);
/* Returns the first key of an index tree after `key`, or with `descending` the last one before it,
 * or an empty slice. The key remains valid for the lifetime of the memtable. */
struct base_slice lsmi_mt_index_get_neighbour(struct lsmi_memtable *mt, unsigned shard,
                                              size_t index, struct base_slice key, bool descending);
/* Returns whether no row has been left out of the index's term of null so far. */
bool lsmi_mt_index_lists_all_nulls(struct lsmi_memtable *mt, size_t index);
/* Estimates the number of an index's keys in [keys.lo, keys.hi), where an empty bound is none. */
double lsmi_mt_index_estimate_keys(struct lsmi_memtable *mt, size_t index, struct model_range keys);
/* Returns the number of the shard that holds an encoded token. Shards are in token order. */
static inline unsigned lsmi_mt_shard_number(const struct lsmi_memtable *mt, const uint8_t token[8])
{
    return mt->shard_count == 1 ? 0 : token[0] >> 5;
}

/* The range tombstones of one partition (ranges.c), as an immutable list of runs. A run is a sorted
 * array of markers, the bounds of non-overlapping range tombstones. Run sizes grow geometrically,
 * so insertion is cheap and a reader searches few runs. */
struct lsmi_mt_run;
/* Returns a new list that consists of `list` and `range`, or NULL if out of memory. Copies the
 * range's bounds into `arena`. */
const struct lsmi_mt_run *lsmi_mt_run_push(struct base_arena *arena, const struct lsmi_mt_run *list,
                                           const struct model_range_deletion *range);
/* Sets *out to the normalized markers of all range tombstones that intersect [lo, hi], in the runs
 * from `list` up to, but excluding, `end`, which is NULL for all. An empty bound means unbounded.
 * The array is allocated in `arena`. */
BASE_MUST int lsmi_mt_run_get_markers(const struct lsmi_mt_run *list, const struct lsmi_mt_run *end,
                                      struct base_slice lo, struct base_slice hi,
                                      struct base_arena *arena, struct model_marker **out,
                                      size_t *out_count);

#endif
