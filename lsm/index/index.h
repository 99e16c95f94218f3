/* Secondary indexes, attached to memtables and SSTables in the manner of Cassandra's
 * storage-attached indexes (SAI). They are internal to lsm/; see docs/formats/index.md. A term is
 * an indexed value. The store treats terms as opaque bytes, which model/row/index_terms.h computes.
 * A row key is a row's partition key followed by its clustering key.
 *
 *  - lsm/memtable/index_trees.c indexes a memtable, with one tree per index.
 *  - component.c manages components. A component is the file that indexes one SSTable. It has the
 *    SSTable format, and is opened, attached and removed with its SSTable.
 *  - build.c builds components from rows by an external merge sort.
 *  - lsm/jobs/index_job.c builds missing components in the background.
 *  - plan.c chooses the lookups for a read, and intersect.c combines them.
 *  - by_term.c merges the row keys of a lookup from all memtables and SSTables, in order.
 *  - range.c sorts the row keys of many terms from one memtable or component.
 *  - entries.c merges the index keys of all memtables and components in the order of their terms.
 *  - key_list.c iterates over the row keys that a read command lists explicitly.
 *  - scan.c finds the row keys of a lookup in a memtable or SSTable that lacks the index.
 *  - lsm/read/read_by_index.c reads the rows that the row keys identify.
 *
 * An index key is a term key followed by a row key, and means that this row may contain the term. A
 * term key has the layout of a partition key, with the first 8 bytes of the term in place of the
 * token. Term keys therefore sort by term rather than by hash, and a file of index keys is a valid
 * SSTable in which each term is a partition and its row keys are the rows. */
#ifndef LSM_INDEX_INDEX_H
#define LSM_INDEX_INDEX_H

#include <math.h>

#include "lsm/memtable/memtable.h"
#include "lsm/sstable/sstable.h"

struct lsmi_term_lookup;
struct model_index_lookup;
struct model_term_range;
struct base_log;
struct lsm_row_key;

/* Components (component.c). */

#define LSMI_INDEX_SUFFIX_MAX 64
/* Writes a component's path, "<dir>/<id>.<index>.idx", to `path`, a buffer of `size` bytes. */
void lsmi_index_path(const char *dir, uint64_t sstable_id, uint32_t index_id, char *path,
                     size_t size);
/* Returns true if `name` is the file name of a component, and extracts the SSTable and index
 * ids. */
bool lsmi_index_name_parse(const char *name, uint64_t *sstable_id, uint32_t *index_id);
/* Returns whether the file `component` was built for this SSTable and index. */
bool lsmi_component_belongs_to(const struct lsm_sstable *component, const struct lsm_sstable *sst,
                               uint32_t index_id);
/* Returns whether a component lists every row of its SSTable whose value may be null. */
bool lsmi_component_lists_all_nulls(const struct lsm_sstable *component);
/* Returns the number of a component's entries other than those of null. */
uint64_t lsmi_component_count_values(const struct lsm_sstable *component);
/* Opens the SSTable's existing components for the indexes of `indexer` and attaches them. A missing
 * file means that the component has not been built. A file that is corrupt or belongs to another
 * SSTable is logged and removed, to be rebuilt later. Returns NOMEM or IO on failure. */
BASE_MUST int lsmi_components_open(struct base_fs *fs, const char *dir, struct base_log *log,
                                   struct lsmi_cache *cache, struct lsm_sstable *sst,
                                   const struct model_indexer *indexer, struct base_err *err);
/* Returns a new reference to the SSTable's component for an index, or NULL if it is not built. */
struct lsm_sstable *lsmi_component_find(struct lsm_sstable *sst, uint32_t index_id);
bool lsmi_component_exists(struct lsm_sstable *sst, uint32_t index_id);
/* Attaches a component to the SSTable. It replaces an earlier component with the same path.
 * Consumes the caller's reference in every case, including failure with NOMEM. */
BASE_MUST int lsmi_component_attach(struct lsm_sstable *sst, uint32_t index_id,
                                    struct lsm_sstable *component, struct base_err *err);
/* Detaches the components of indexes that are not in `indexer`, or all components if it is NULL.
 * Each file is deleted when its last reader finishes. */
void lsmi_components_prune(struct lsm_sstable *sst, const struct model_indexer *indexer);
/* Detaches a corrupt component. Its file remains until a rebuilt component replaces it. */
void lsmi_component_drop(struct lsm_sstable *sst, const struct lsm_sstable *component);
/* Returns true if `indexer`, which may be NULL, has an index with this id. */
bool lsmi_indexer_has_index(const struct model_indexer *indexer, uint32_t index_id);

/* Building (build.c). */

struct lsmi_index_config {
    /* Parameters of the indexed SSTable (file system, id, table, compressor and so on). The path is
     * ignored. */
    struct lsmi_sst_params sst;
    const char *dir;               /* copied */
    struct model_indexer *indexer; /* defines the table's indexes and computes the terms of a row */
    bool (*wanted)(void *ctx, uint32_t index_id); /* selects the indexes to build; NULL for all */
    void *ctx;
    /* The indexed SSTable if it is already open, or NULL. A finished file is never deleted while
     * this SSTable has a component for its index, because the file has replaced that one's. */
    struct lsm_sstable *existing;
    uint64_t memory_max; /* bytes of keys to buffer before spilling a sorted run to disk */
};
struct lsmi_index_build;
/* Starts building the components of one SSTable. Free *out with lsmi_index_build_close(). */
BASE_MUST int lsmi_index_build_open(const struct lsmi_index_config *config,
                                    struct lsmi_index_build **out, struct base_err *err);
/* Returns the build's sink, the callbacks to which the caller must pass every partition and item
 * that it writes to the SSTable. When the sink has finished, the component files and their
 * directory entries are durable. Its operations fail with NOMEM, IO or NOSPACE. */
struct lsmi_sink *lsmi_index_build_sink(struct lsmi_index_build *b);
/* Estimates how much of the work for the rows received so far is done, from 0 to 1. Only the work
 * that vector indexes defer is considered. */
double lsmi_index_build_get_progress(const struct lsmi_index_build *b);
/* Opens the new components and attaches them to `sst`. The sink must have finished. On success the
 * files belong to the SSTable, so that lsmi_index_build_close() does not delete them. */
BASE_MUST int lsmi_index_build_attach(struct lsmi_index_build *b, struct lsm_sstable *sst,
                                      struct lsmi_cache *cache, struct base_err *err);
/* Frees the build and deletes its files, unless they have been attached. Accepts NULL. */
void lsmi_index_build_close(struct lsmi_index_build *b);

/* Reading. */

/* Iterator over the keys of rows that may match a read command. The keys are ascending and
 * distinct, and may include false positives. Each kind of lookup implements this interface, and
 * lsm/read/read_by_index.c reads the rows. */
struct lsmi_row_keys {
    /* Stores the next row key in *out, or sets *end if there is none. The key is valid until the
     * next call. */
    int (*next)(struct lsmi_row_keys *row_keys, struct lsm_row_key *out, bool *end,
                struct base_err *err);
    void (*close)(struct lsmi_row_keys *row_keys);
};

/* A table at one moment, and the command to look up in it. Memtables and SSTables that lack an
 * index are scanned as an iterator advances. They, `cmd` and the indexer must outlive the
 * iterator. */
struct lsmi_lookup_config {
    struct lsmi_memtable *const *memtables;
    const uint64_t (*seq)[LSMI_SHARDS_MAX]; /* snapshot of each memtable; NULL for estimates */
    size_t memtable_count;
    struct lsm_sstable *const *sstables; /* ascending by their least token */
    size_t sstable_count;
    size_t run_count; /* no token is within the bounds of more SSTables than this */
    struct model_indexer *indexer;
    /* Restricts the row keys to the command's partition, or to its token range, which must not be
     * empty, and `start_pkey`. */
    const struct model_read *cmd;
    size_t memory_max; /* bytes in which one lookup sorts row keys */
    /* Called when a component turns out to be corrupt. */
    void (*on_corrupt)(void *ctx, struct lsm_sstable *sst, const struct lsm_sstable *component);
    void *ctx;
    /* If not NULL, a lookup that is closed leaves its memory here, and the next one takes it. The
     * owner finally frees it with lsmi_term_lookup_free(). */
    struct lsmi_term_lookup **spare;
};
void lsmi_term_lookup_free(struct lsmi_term_lookup *spare); /* accepts NULL */
/* Returns the tokens [first, last] that a command can touch; first > last if there are none. */
void lsmi_get_token_bounds(const struct model_read *cmd, int64_t *first, int64_t *last);
/* Returns whether the SSTable's tokens overlap those of the command (by_term.c). */
bool lsmi_lookup_covers(const struct model_read *cmd, const struct lsm_sstable *sst);
/* If the disk is slow, loads the blocks at `key` of the components of a batch of SSTables, which
 * begins at position `at`. `term_len` is the length of the only term of interest, with which `key`
 * begins, or 0. Returns the position at which to call it again (by_term.c). */
size_t lsmi_lookup_prefetch(const struct lsmi_lookup_config *config, uint32_t index_id, size_t at,
                            struct base_slice key, size_t term_len);
/* Chooses indexes for the command's filters and opens an iterator over the rows that they find
 * (plan.c). Sets *out to NULL if a scan is cheaper. The arena must outlive the iterator, and the
 * caller must close *out even after a failure. */
BASE_MUST int lsmi_row_keys_by_filters(const struct lsmi_lookup_config *config,
                                       struct base_arena *arena, struct lsmi_row_keys **out,
                                       struct base_err *err);
/* Implements lsm_index_estimate_rows(). Leaves the counts of filters without a usable index
 * unchanged. */
BASE_MUST int lsmi_index_estimate_filters(const struct lsmi_lookup_config *config, uint64_t *counts,
                                          struct base_err *err);
/* Numbers of rows, in which a row counts once for each memtable and SSTable that has it. */
struct lsmi_read_estimate {
    double in_table;
    double in_range;  /* in the command's partition or token range, regardless of its slices */
    double matching;  /* those of them that pass the filters which indexes serve */
    double row_bytes; /* the mean size of a row */
};
/* Estimates the size of a read. config->indexer may be NULL. Fails as a read does. */
BASE_MUST int lsmi_index_estimate_read(const struct lsmi_lookup_config *config,
                                       struct lsmi_read_estimate *out, struct base_err *err);
/* Opens an iterator over the row keys of a lookup (by_term.c). The lookup's ranges must outlive it,
 * and the caller must close *out. */
BASE_MUST int lsmi_row_keys_by_term(const struct lsmi_lookup_config *config,
                                    const struct model_index_lookup *lookup,
                                    struct lsmi_row_keys **out, struct base_err *err);
/* Estimates the number of row keys of a lookup, counting only memtables and SSTables that have the
 * index. For a single term, it counts within the command's token range: a small count is exact, and
 * a larger one is extrapolated from the first keys. For other lookups, it covers all tokens. */
BASE_MUST int lsmi_lookup_estimate(const struct lsmi_lookup_config *config,
                                   const struct model_index_lookup *lookup, double *count,
                                   struct base_err *err);
/* Replaces *row_keys by its intersection with `other` (intersect.c). Takes ownership of `other`
 * even on failure, which is NOMEM and leaves *row_keys unchanged. */
BASE_MUST int lsmi_row_keys_intersect(struct lsmi_row_keys **row_keys, struct lsmi_row_keys *other,
                                      struct base_err *err);
/* Opens an iterator over the row keys of `list`, which has the format of model_read.row_keys, that
 * are in the command's range (key_list.c). Both must outlive it. */
BASE_MUST int lsmi_row_keys_from_list(const struct model_read *cmd, struct base_slice list,
                                      struct lsmi_row_keys **out, struct base_err *err);

/* Sets *keys to the range [lo, hi) of the terms' index keys, in the arena. Without a lower bound it
 * begins after null, and without an upper bound `hi` is empty. Fails with NOMEM. */
BASE_MUST int lsmi_index_get_key_range(const struct model_term_range *terms,
                                       struct base_arena *arena, struct model_range *keys);

/* Reading index keys in the order of their terms (entries.c). Only errors of files have a text.
 * CORRUPT means that a component is corrupt and has been reported. */

struct lsmi_entries;
/* Opens an iterator over an index for at least the command's tokens, and sets *lists_all_nulls to
 * whether every such row that may be null has an entry.
 * Fails with NOMEM, or NOTFOUND if the index is not fully built.
 * `config` must outlive *out, which the caller must close even after a failure. */
BASE_MUST int lsmi_entries_open(const struct lsmi_lookup_config *config, uint32_t index_id,
                                bool descending, struct lsmi_entries **out, bool *lists_all_nulls);
/* Starts to iterate over a result of lsmi_index_get_key_range(), which it borrows. */
BASE_MUST int lsmi_entries_seek(struct lsmi_entries *e, struct model_range terms,
                                struct base_err *err);
/* Sets *key to the next distinct index key, which is valid until the next call, or to an empty
 * slice at the end. */
BASE_MUST int lsmi_entries_next(struct lsmi_entries *e, struct base_slice *key,
                                struct base_err *err);
void lsmi_entries_close(struct lsmi_entries *e); /* Accepts NULL. */

/* Reading many terms from one memtable or component (range.c). */

struct lsmi_range_reader;
struct lsmi_range_config {
    struct lsmi_memtable *memtable; /* exactly one of `memtable` and `component` is set */
    size_t index;                   /* position of the index in the memtable's own indexer */
    struct lsm_sstable *component;
    struct model_slices terms; /* ranges [lo, hi) of term keys; an empty bound is none */
    struct base_slice from;    /* inclusive lower bound of the row keys; at least a token */
    const uint8_t *last_token; /* their greatest token, encoded in 8 bytes */
    size_t memory_max;         /* bytes for a batch of keys; a batch always holds at least one */
};
/* Opens a reader. Everything that `config` points to must outlive it. Close *out even after a
 * failure, which is NOMEM. */
BASE_MUST int lsmi_range_reader_open(const struct lsmi_range_config *config,
                                     struct lsmi_range_reader **out, struct base_err *err);
/* Sets *row_key to the next row key in ascending order, which is valid until the next call, or to
 * an empty slice at the end. CORRUPT means that the component is corrupt. */
BASE_MUST int lsmi_range_reader_next(struct lsmi_range_reader *r, struct base_slice *row_key,
                                     struct base_err *err);
void lsmi_range_reader_close(struct lsmi_range_reader *r); /* Accepts NULL. */
/* Estimates the number of entries of the terms, for all tokens, without reading them. */
BASE_MUST int lsmi_range_estimate(const struct lsmi_range_config *config, double *count,
                                  struct base_err *err);

/* Scanning a memtable or SSTable that lacks the index (scan.c). After examining
 * LSMI_INDEX_SCAN_MISSES_MAX rows and partitions without a match, a scan returns a non-matching row
 * key. That returns control to the caller, which can then count the wasted work and stop. */

#define LSMI_INDEX_SCAN_MISSES_MAX 32
struct lsmi_index_scan;
struct lsmi_index_scan_config {
    struct lsmi_memtable *memtable; /* exactly one of `memtable` and `sst` is set */
    struct lsm_sstable *sst;
    const uint64_t *seq; /* the memtable's snapshot, LSMI_SHARDS_MAX entries */
    struct model_indexer *indexer;
    const struct model_index_lookup *lookup;
    /* supplies the partition (or token range and `start_pkey`) and the slices */
    const struct model_read *cmd;
};
/* Opens a scan. Everything that `config` points to must outlive it. Sets *out to NULL if the
 * memtable or SSTable has no data for the command. */
BASE_MUST int lsmi_index_scan_open(const struct lsmi_index_scan_config *config,
                                   struct lsmi_index_scan **out, struct base_err *err);
/* Sets *row_key to the next row key, which is valid until the next call, or to an empty slice at
 * the end. CORRUPT means that the scanned data itself is corrupt. */
BASE_MUST int lsmi_index_scan_next(struct lsmi_index_scan *scan, struct base_slice *row_key,
                                   struct base_err *err);
void lsmi_index_scan_close(struct lsmi_index_scan *scan); /* Accepts NULL. */

#endif
