/* The source (partition iterator) that lsm_read returns. The files of this directory share it. */
#ifndef LSM_READ_READ_PRIVATE_H
#define LSM_READ_READ_PRIVATE_H

#include "lsm/activity/activity.h"
#include "lsm/core/index_key.h"
#include "lsm/dead_ranges/tracker.h"
#include "lsm/fence.h"
#include "lsm/memtable/memtable.h"
#include "model/row/partition_merge.h"
#include "model/row/read.h"

struct lsm_read_snapshot;
struct lsm_sstable;
struct lsmi_desc;
struct lsmi_lookup_config;
struct lsmi_row_keys;
struct lsmi_repair_state;
struct lsmi_row_source;
struct lsmi_version;

enum { LSMI_NEAR_SSTABLES_MAX = 32 };

struct lsmi_index_read; /* read_by_index.c */

#define LSMI_SEQ_PRESENT UINT64_MAX

/* What a read sees of a table. */
struct lsmi_table_state {
    struct lsmi_version *version;
    uint64_t seq; /* the last sequence number that is visible in any shard, or LSMI_SEQ_PRESENT */
    bool is_suspended;
};
/* Changes *state from the table's present state to that at the snapshot (snapshot.c). The caller
 * holds table->lock. Fails like lsm_read_at. */
BASE_MUST int lsmi_snapshot_get_state(struct lsm_read_snapshot *snapshot, struct lsm_table *table,
                                      struct lsmi_table_state *state, struct base_err *err);

/* Applies the acknowledged writes that the memtables had no memory for, which a read must see.
 * Returns false if memory is still short. */
bool lsmi_read_apply_deferred_writes(struct lsm_store *store);

/* The reader of one partition (partition.c). It is part of a struct lsmi_read. */
struct lsmi_partition_reader {
    struct model_partition_merge merge; /* its `source` yields the partition */
    const struct model_read *cmd;
    size_t sstable_count;  /* the SSTables that have been opened */
    size_t unopened_count; /* the SSTables in lsmi_read.files, which the read has not reached */
    bool is_entered;       /* the partition's header has been returned */
    uint64_t hash;         /* of its token, for the Bloom filters of the listed SSTables */
};

struct lsmi_read {
    struct model_source source;
    /* The source that merges the open `sources`: that of `reader`, or `range_merge`. It is NULL
     * while none are open. */
    struct model_source *merge;
    struct lsmi_partition_reader reader;
    struct model_source *range_merge; /* allocated by the first read of a token range */
    struct lsm_store *store;
    struct lsmi_version *version;  /* pinned memtables and SSTables; NULL once released */
    uint64_t generation;           /* of the table when `version` was pinned */
    uint64_t seq[LSMI_SHARDS_MAX]; /* lsmi_table_state.seq, once for each shard */
    /* The table's description. It is held only if `fence` is set, whose error names the table, or
     * if `options` points to its dropped columns. */
    struct lsmi_desc *desc;
    /* Repaired ranges to skip for cmd->unrepaired_s. Held with `version`; usually NULL. */
    struct lsmi_repair_state *repair_state;
    struct model_merge_options options;
    /* A reference to the table, which is held with `version`. The activity is recorded in the table
     * when both are released. Until then, activity.rows includes dead.rows. */
    struct lsm_table *table;
    struct lsmi_read_activity activity;
    struct model_dead_counts dead;
    /* The first fence (a key range in which data may have been lost, lsm/fence.h) that the command
     * touches; fence.id is 0 if there is none. The read then returns the partitions of `clipped`,
     * the part of the command before the fence, and fails after them. */
    struct lsm_fence fence;
    struct model_read clipped;
    struct lsmi_index_read *indexed;       /* NULL unless an index or a key list selects the rows */
    struct lsmi_index_read *spare_indexed; /* a closed one whose memory is kept, or NULL */
    bool keeps_pins;                       /* from the command */
    bool has_fences;                       /* the table had some when it was pinned */
    bool is_latest_version;                /* `version` was the table's when it was pinned */
    struct lsmi_dead_tracker tracker;
    uint64_t dead_items; /* dead rows and markers that a `live_only` read has passed */
    /* While the tracker's watch is open, the snapshot of the active memtable that it began at. */
    uint64_t watched_seq[LSMI_SHARDS_MAX];
    /* Storage for the memtable and SSTable sources, which is kept from one read to the next. */
    struct lsmi_mt_source **memtables;
    struct lsmi_sst_source **sstables;
    size_t memtable_cap, sstable_cap; /* numbers of allocated sources */
    struct model_source **sources;    /* the sources that this read uses */
    size_t source_count, source_cap;
    size_t sources_max; /* the most that a read has reserved, which may be far below the capacity */
    /* In a read of a token range, the SSTables that it needs of each run, followed by NULL. The
     * reader of one partition has its own use for them. */
    struct lsm_sstable **files;
    size_t file_cap;
    uint32_t cached_rows;               /* the table's caching.rows_per_partition */
    struct lsmi_row_source *row_source; /* storage for a source over the row cache, or NULL */
    struct lsm_sstable *near[LSMI_NEAR_SSTABLES_MAX]; /* those that `row_source` may read */
};

/* Appends a source over the row cache to s->sources, if that can replace the sources of all
 * SSTables for `cmd`. Returns false if the caller must open those (read_cached.c). */
bool lsmi_read_open_row_cache(struct lsmi_read *s, const struct model_read *cmd);

/* These return whether an SSTable, or the rows of a key, may hold data for the command. */
bool lsmi_read_may_match_sstable(struct lsm_sstable *sst, const struct model_read *cmd);
bool lsmi_read_includes_key(const struct model_read *cmd, const struct lsm_row_key *key);

/* Returns whether all of the SSTable's data for the command is repaired, by s->repair_state. */
bool lsmi_read_is_repaired(const struct lsmi_read *s, const struct lsm_sstable *sst,
                           const struct model_read *cmd);

/* Initializes a zeroed reader. model_partition_merge_fini() frees its memory. */
void lsmi_partition_reader_init(struct lsmi_partition_reader *r);
/* Implements lsmi_read_open_sources() for one partition. The caller must close the sources even
 * after a failure, which is NOMEM. */
BASE_MUST int lsmi_partition_reader_open(struct lsmi_read *s, const struct model_read *cmd,
                                         const uint64_t (*seq)[LSMI_SHARDS_MAX]);
/* Appends the memtables that have data for `cmd` to s->sources. `seq` is as below. */
void lsmi_read_open_memtables(struct lsmi_read *s, const struct model_read *cmd,
                              const uint64_t (*seq)[LSMI_SHARDS_MAX]);

/* Closes the sources, if any are open, and clears s->merge. */
void lsmi_read_close_sources(struct lsmi_read *s);
/* Opens the sources of the pinned version for `cmd`, after any that s->sources has already, and
 * sets s->merge, which must be NULL, to their merge. Memtables are read as of the sequence numbers
 * `seq` (one entry per memtable, in the version's order), or as of s->seq if it is NULL. On failure
 * all sources are closed. */
BASE_MUST int lsmi_read_open_sources(struct lsmi_read *s, const struct model_read *cmd,
                                     const uint64_t (*seq)[LSMI_SHARDS_MAX], struct base_err *err);

/* An entry that an index has found. */
struct lsmi_found_entry {
    struct base_slice term; /* the key of its term; empty if the reader does not need it */
    struct lsm_row_key key;
    bool is_end; /* there are no more entries, and the other members are not set */
};
/* A queue between an index and the reader of its rows (lookahead.c). The owner sets the first four
 * members and zeroes the rest, and finally calls base_arena_fini() on `arena`. */
struct lsmi_lookahead {
    struct lsmi_read *read;
    const struct model_read *cmd;
    /* Returns the index's next entry, which is valid until the next call. */
    int (*next)(struct lsmi_lookahead *a, struct lsmi_found_entry *out, struct base_err *err);
    uint64_t expected; /* the number of entries that the reader will probably need */
    struct base_arena arena;
    struct lsmi_found_entry *entries; /* those in [at, count) are queued */
    size_t at, count;
};
/* Returns the same entries as a->next. While the disk is slow, it takes them in batches and loads
 * the blocks of their rows in parallel. Fails with NOMEM, or as a->next does. */
BASE_MUST int lsmi_lookahead_next(struct lsmi_lookahead *a, struct lsmi_found_entry *out,
                                  struct base_err *err);

/* Returns whether `cmd` looks up a single term of an index, and the memtables and the loaded Bloom
 * filters show that no row has it. Never reads a file. */
bool lsmi_index_read_is_empty(struct lsm_table *table, const struct model_read *cmd);
/* Opens an iterator over the keys of the rows that config->cmd->rank leaves (read_by_rank.c). Sets
 * *out to NULL if the limit is to be ignored. The merge must be empty, and is so afterwards. The
 * arena must outlive the iterator. Fails with NOMEM or IO. */
BASE_MUST int lsmi_read_select_by_rank(struct lsmi_read *s, const struct lsmi_lookup_config *config,
                                       struct base_arena *arena, struct lsmi_row_keys **out,
                                       struct base_err *err);
/* Serves lsmi_read_select_by_rank() in a vector search, which needs no indexer (read_nearest.c).
 * Appends the keys to `row_keys`, or returns LIMIT if the limit is to be ignored. */
BASE_MUST int lsmi_read_select_nearest(struct lsmi_read *s, const struct lsmi_lookup_config *config,
                                       struct base_buf *row_keys, struct base_err *err);
/* Opens an index read through the cheapest usable index that serves a filter of `cmd`. Sets
 * s->indexed unless there is none; the caller then reads all rows. `desc` is used only during the
 * call. If it is NULL, the read returns the rows listed in cmd->row_keys. */
BASE_MUST int lsmi_index_read_open(struct lsmi_read *s, struct lsmi_desc *desc,
                                   const struct model_read *cmd, struct base_err *err);
/* Implements the source's partition() for an index read. */
BASE_MUST int lsmi_index_read_partition(struct lsmi_index_read *r, struct lsmi_read *s,
                                        struct model_partition *out, struct base_err *err);
/* Implements the source's next() for an index read. */
BASE_MUST int lsmi_index_read_next(struct lsmi_index_read *r, struct lsmi_read *s,
                                   struct model_item *out, struct base_err *err);
/* Ends s->indexed, which must be set, and keeps its memory in s->spare_indexed. */
void lsmi_index_read_close(struct lsmi_read *s);
void lsmi_index_read_free(struct lsmi_index_read *r); /* of a closed read; accepts NULL */

#endif
