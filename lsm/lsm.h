/* Log-structured merge (LSM) storage engine: commit log, memtables, SSTables and compaction.
 * docs/architecture.md states its guarantees, and docs/formats/ describes its files.
 *
 * A store is one directory:
 *  - commitlog/NNNN.log
 *  - MANIFEST-NNNN and CURRENT
 *  - sst/NNNN.sst
 *  - ROW_CACHE and COUNTER_CACHE, which are optional
 *
 * The store accesses the system only through ports and starts no threads. Unless documented
 * otherwise, every function is thread-safe and may block on the disk. Only functions marked [loop]
 * may be called from an event loop.
 *
 * Durability. lsm_write returns once the mutation group has been written to the commit log with
 * write(), so that it survives a process crash, and applied to the memtables, so that readers see
 * it. With `LSM_SYNC_PERIODIC`, a background job syncs the log within sync_period_ns. With
 * `LSM_SYNC_BATCH`, the log is synced before readers see the group, and concurrent writers share
 * one sync.
 *
 * After a failed write or sync of the log, the store stops writing: every later write fails with
 * BASE_E_STOPPED and the original cause, while reads continue. If ENOSPC occurs before any part of
 * a record was written, only that write fails, with NOSPACE, and writing resumes when space is
 * available. */
#ifndef LSM_LSM_H
#define LSM_LSM_H

#include <math.h>

#include "lsm/core/table_desc.h"
#include "lsm/sstable/sstable.h"
#include "model/row/repaired.h"

struct base_degraded;
struct base_clock;
struct base_executor;
struct base_log;
struct base_random;

struct lsm_spill;
struct lsm_store;
struct lsm_table;

enum lsm_sync { LSM_SYNC_PERIODIC, LSM_SYNC_BATCH };
enum lsm_durability {
    LSM_DURABLE_MEMORY, /* memtable only, for a keyspace with durable_writes = false */
    LSM_DURABLE_LOG,    /* logged, and synced according to the store's sync mode */
    LSM_DURABLE_SYNCED, /* synced before returning in every mode (Paxos state) */
};

struct lsm_options {
    const char *dir; /* created if missing; the caller holds the directory's lock */
    struct base_fs *fs;
    struct base_clock *clock;
    struct base_random *random;
    struct base_executor *executor;
    struct base_log *log;     /* may be NULL */
    struct base_uuid host_id; /* recorded in SSTables */
    enum lsm_sync sync;
    uint64_t sync_period_ns;         /* for LSM_SYNC_PERIODIC; default 10 ms */
    uint64_t commitlog_segment_size; /* default 32 MiB; a larger group gets a larger segment */
    /* Makes the first write preallocate 16 KiB instead of 5 MiB, which suits short runs. */
    bool commitlog_starts_small;
    /* Log size above which the oldest memtables are flushed. Default 256 MiB. If `commitlog_grows`
     * is set, the log may also reach twice the current size of the memtables. */
    uint64_t commitlog_total_size;
    bool commitlog_grows;
    /* Limit for all memtables together, including those being flushed. Default 64 MiB. A memtable
     * is flushed at about an eighth of it, or at 32 MiB if that is more, but at half at the latest.
     * The largest is also flushed when less than that is free, and at the limit writers wait.
     * Tables with small memtables may exceed it by an eighth (see lsm_write). */
    uint64_t memtable_size_max;
    uint64_t cache_size_max;          /* blocks, indexes, filters; default 64 MiB */
    uint64_t compaction_rate_bytes_s; /* for all tables; 0 means unlimited; default 64 MiB/s */
    uint32_t block_size;              /* uncompressed; default 4096 */
    /* An SSTable has at most a 32nd of the store's size, or this size if that is more. A compaction
     * reads at most five times as much. Large partitions can exceed both. Default 4 MiB; not 0. */
    uint64_t file_size_min;
    /* Memory limit for building the indexes of one SSTable. A larger build spills runs to disk.
     * Default 16 MiB. */
    uint64_t index_build_size_max;
    /* By default, the key and counter caches may use all of cache_size_max, the row cache has 64
     * MiB, and its keys are saved every four hours (those of the counter cache, every two). */
    struct lsm_cache_options caches[LSM_CACHE_COUNT];
    enum model_columnar_use columnar; /* default MODEL_COLUMNAR_IF_SMALLER */
    /* Checks the partitions and collections of new SSTables (model/guardrail/size_watch.h). May be
     * NULL; must outlive the store. */
    const struct model_size_watch *size_watch;
    /* Reads the files without changing them and without the directory's lock: nothing is created,
     * repaired, flushed or compacted, and lsm_write returns READONLY. Another process may write
     * meanwhile; see lsm_catch_up. */
    bool read_only;
    /* The compactions and index builds that may be in progress at once, because each holds memory.
     * Others wait their turn, except salvages. The default, 0, is no limit. */
    unsigned compactions_max;
    /* Limit in bytes for the loaded Bloom filters and index roots. Reads do without the filters
     * beyond it, and a new filter has at most half of it. The default, 0, is no limit. */
    uint64_t filter_size_max;
};
void lsm_options_init(struct lsm_options *options); /* sets the defaults */

/* Returns a table description with CQL's default table options and no indexes. `name` is
 * borrowed. */
struct lsm_table_desc lsm_table_desc(struct base_uuid id, const char *name);

/* Opens a store: reads the manifest and removes the files that it does not reference. The commit
 * log is not replayed until lsm_replay. Returns CORRUPT, with the file and offset in the message,
 * or VERSION if the directory has a newer format. */
BASE_MUST int lsm_open(const struct lsm_options *options, struct lsm_store **out,
                       struct base_err *err);
/* Opens a table. Open all existing tables before lsm_replay, which treats unknown tables as dropped
 * and skips their records. *out is valid until lsm_close, or until the table has been dropped and
 * its last snapshot released. */
BASE_MUST int lsm_table_open(struct lsm_store *store, const struct lsm_table_desc *desc,
                             struct lsm_table **out, struct base_err *err);
/* Replaces the table's description. The files of dropped indexes are removed, and new indexes are
 * built in the background. Returns INVALID if `desc` has a different id. */
BASE_MUST int lsm_table_alter(struct lsm_table *table, const struct lsm_table_desc *desc,
                              struct base_err *err);
/* Drops the table. Its files are removed once no snapshot pins them. As after a truncation, a
 * background job removes those above 1 MiB, unless the disk is full. */
BASE_MUST int lsm_table_drop(struct lsm_store *store, struct lsm_table *table,
                             struct base_err *err);
/* Removes all data written before the call by discarding the memtables and SSTables, without
 * flushing. The truncation is durable on return. Returns STOPPED if the commit log has stopped;
 * repeat the call after a restart. */
BASE_MUST int lsm_table_truncate(struct lsm_table *table, struct base_err *err);
/* Suspends a table whose truncation has failed, or resumes it. Its rows are logically deleted but
 * still stored, so a suspended table reads as empty. Writes, imports, exports and reads with extra
 * sources (see lsm_read) fail with NOSPACE. The state is not durable, and lsm_table_truncate does
 * not change it. Any thread may call this. */
void lsm_table_set_suspended(struct lsm_table *table, bool is_suspended);
/* Makes every write to the table fail with the error code `rc`; OK accepts writes again. The node
 * uses this while it retries a schema change that removes data from the table but could not be
 * recorded on disk. A write accepted meanwhile would be removed when the retry succeeds. On return
 * no earlier write is in progress. Reads are not affected, and the state is not durable. Any thread
 * may call this. */
void lsm_table_set_write_error(struct lsm_table *table, int rc);
/* Records that the table is truncated at the metadata epoch `epoch`; a smaller value than before
 * has no effect. On return, no write accepted under an earlier epoch enters the table any more (see
 * lsm_write_at). Call it before lsm_table_truncate and again after each lsm_table_open, because the
 * value is not durable. */
void lsm_table_set_truncated_epoch(struct lsm_table *table, uint64_t epoch);
/* Returns STALE if the table was truncated after `epoch`, otherwise the code that was set with
 * lsm_table_set_write_error. A Paxos round calls it before it accepts a write. [loop] */
BASE_MUST int lsm_table_check_epoch(struct lsm_table *table, uint64_t epoch, struct base_err *err);
/* Set and return the metadata epoch of the last change that truncates the table or drops one of its
 * columns. It starts at 0 and is not durable. If it is set before the change is applied, a reader
 * can tell after lsm_read that it may see the change. Any thread may call these. */
void lsm_table_set_removal_epoch(struct lsm_table *table, uint64_t epoch);
uint64_t lsm_table_get_removal_epoch(struct lsm_table *table);
/* Returns a timestamp, in microseconds, that no cell or tombstone of a completed write exceeds. It
 * is INT64_MAX if a read of the table might fail or find more. Any thread may call it. */
int64_t lsm_table_get_timestamp_bound(struct lsm_table *table);
/* Returns the open table with this id, or NULL. Does not add a reference. [loop] */
struct lsm_table *lsm_table_find(struct lsm_store *store, struct base_uuid id);
/* Like lsm_table_find(), which no longer finds the table afterwards. A caller that is about to drop
 * it then has to wait only for the threads that have already found it. It may be called again. */
struct lsm_table *lsm_table_hide(struct lsm_store *store, struct base_uuid id);
/* Add and remove a reference, which keeps the handle and the table's files valid after a drop.
 * Maintenance of a dropped table ends at once. Release all references before lsm_close. */
void lsm_table_retain(struct lsm_table *table);
void lsm_table_release(struct lsm_table *table);
/* Replays the commit log into the open tables. Tables that exist on disk but have not been opened
 * were dropped while the store was closed, and are removed. */
BASE_MUST int lsm_replay(struct lsm_store *store, struct base_err *err);
/* Applies to a read-only store the commit-log records that another process has appended since
 * lsm_replay or the previous call. On success, reads see every logged write that was acknowledged
 * before the call. Returns STALE if the manifest has changed since lsm_open: the log may then have
 * been read incompletely. After any error, close the store and open it again. Only one thread may
 * call this at a time. */
BASE_MUST int lsm_catch_up(struct lsm_store *store, struct base_err *err);
/* Stops the background jobs and closes the store. First flushes the tables that have unlogged
 * writes, or all tables if the next replay would read more than `flush_over_bytes`. Returns BUSY
 * and leaves the store open if a source from lsm_read still pins data (see lsm_read_release_pins).
 * After any other error the store is closed; IO means that the latest writes may not be durable. */
BASE_MUST int lsm_close(struct lsm_store *store, uint64_t flush_over_bytes, struct base_err *err);
/* Makes lsm_close() treat the store as a read-only one, which flushes and saves nothing. The store
 * must not have been written, and no other thread may be using it. */
void lsm_forbid_writes(struct lsm_store *store);
/* Performs the flush of lsm_close while the store is still in use, so that a following close is
 * quick. */
BASE_MUST int lsm_flush_before_close(struct lsm_store *store, uint64_t flush_over_bytes,
                                     struct base_err *err);

/* Writing. */

/* Applies `group`, a concatenation of `mutation_count` encoded mutations (model/row/mutation.h), as
 * one commit log record, so that a crash preserves all of them or none. All mutations of one
 * partition of a table become visible together, wherever they are in the group. Untrusted input
 * must have passed model_mutation_check.
 *
 * On failure nothing is applied, except that after a failed sync (IO) the store stops writing and
 * the group may be present after a restart. Until then, readers see it only in periodic mode.
 *
 * If the memtables are full, waits up to timeout_ns (back-pressure) and then returns OVERLOADED.
 * They count as full only at 9/8 of their limit if no table of the group holds a quarter of it.
 * If a table's compaction is far behind, a successful call may wait as long, but at most 100 ms.
 * Other errors: NOSPACE, STOPPED, NOTFOUND (a table is not open), LIMIT, NOMEM. */
BASE_MUST int lsm_write(struct lsm_store *store, struct base_slice group, size_t mutation_count,
                        enum lsm_durability durability, uint64_t timeout_ns, struct base_err *err);
/* Applies a group like lsm_write, for a writer that knows the schema up to the metadata epoch
 * `epoch`. This is where TRUNCATE is enforced (docs/design/storage.md#truncate):
 *  - If a table of the group was truncated after `epoch`, nothing is applied and the result is
 *    STALE. The writer must catch up with the schema and try again.
 *  - Otherwise, a mutation stamped with an epoch before its table's truncation is discarded, and
 *    the others are applied. lsm_write does this too. */
BASE_MUST int lsm_write_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                           size_t mutation_count, enum lsm_durability durability,
                           uint64_t timeout_ns, struct base_err *err);
/* Returns whether a write of this size, with LSM_DURABLE_LOG or weaker, may block for longer than
 * one write() to an existing file, because it has to wait for a sync, memory, a new segment or
 * another thread. The result is a hint for event loops. Never blocks. [loop] */
bool lsm_write_may_wait(struct lsm_store *store, size_t size_bytes);
/* Returns whether a table of the group is the cause of back-pressure: its compaction is far behind,
 * it has filled the memtables, or it captures changes and their buffers are full. A thread that
 * serves other tables too should leave such a write to another. The result is a hint. [loop] */
bool lsm_write_is_throttled(struct lsm_store *store, struct base_slice group);
/* Syncs the commit log. */
BASE_MUST int lsm_sync(struct lsm_store *store, struct base_err *err);

/* Reading. */

/* Opens a source (a partition iterator, model/row/merge.h) over a snapshot of the table. It merges
 * every memtable and SSTable that may hold data for `cmd`, and returns tombstones only with
 * `keep_tombstones`. The source pins what it reads and is not thread-safe. `cmd` and everything it
 * points to must stay valid until the source is closed or passed to lsm_read_release_pins.
 *
 * The `extra` sources (an open transaction's writes) are merged in. The call takes ownership of
 * them, even on failure. `reuse` is NULL or a source from an earlier lsm_read of any table; that
 * source is closed and its memory is reused.
 *
 * If neither tombstones nor extra sources are requested, the read may use secondary indexes for the
 * filters of `cmd`. The source then returns only the rows that they find (whole partitions, for an
 * index on partitions). These include all matching rows and possibly others, so the caller must
 * still evaluate the filters. It returns all rows if a scan is cheaper, given `cmd->row_limit`, or
 * until an index is built for half of the table's bytes.
 *
 * A rank limit is applied during this call, which for an exact vector search scans up to 2 GB. */
BASE_MUST int lsm_read(struct lsm_table *table, const struct model_read *cmd, bool keep_tombstones,
                       struct model_source *const *extra, size_t extra_count,
                       struct model_source *reuse, struct model_source **out, struct base_err *err);
/* Estimates, for each filter of `cmd`, how many rows an index read would examine, and stores the
 * results in counts[0..filter_count). UINT64_MAX means that no index serves the filter or that too
 * little of it is built. The estimates reflect this node's current data. They only serve to choose
 * among indexes and do not affect correctness. */
BASE_MUST int lsm_index_estimate_rows(struct lsm_table *table, const struct model_read *cmd,
                                      uint64_t *counts, struct base_err *err);
/* lsm_read_may_wait returns whether a read may block on the disk. It returns false only for a
 * read of a few named rows that memtables and cached blocks can serve, of an index term that no
 * row has, or with `steps_max` of a partition whose Bloom filters are loaded. The result is a hint
 * for event loops. Never blocks. [loop] */
#define LSM_READ_INLINE_KEY_MAX 4096 /* reads with longer keys count as blocking */
bool lsm_read_may_wait(struct lsm_table *table, const struct model_read *cmd);
/* Returns whether queries have waited for the disk within the last second, so that more of them
 * should run at once than there are CPUs. The result is a hint. Never blocks. [loop] */
bool lsm_is_disk_slow(struct lsm_store *store);
/* Estimates the size in bytes of the largest row that `cmd` may meet, from its table id and its
 * partition key or tokens. Returns 0 if the table does not exist or no such row exceeds 64 KiB. The
 * estimate may be that of another partition. Never blocks. [loop] */
uint64_t lsm_estimate_row_size(struct lsm_store *store, const struct model_read *cmd);
/* Estimates the bytes by which the memtables grow beyond the size of `group` if its mutations are
 * written. A change to a row in a memtable copies the whole row. Never blocks. [loop] */
uint64_t lsm_estimate_write_growth(struct lsm_store *store, struct base_slice group);
/* Points a source that lsm_read_at() has opened at a snapshot at another partition or other slices
 * of the same table. That saves pinning the table's state again. The new `cmd` replaces the old
 * one, must name a partition, and must not have filters, row keys or a rank. The old command may
 * already have been overwritten. Returns STALE, without a message, if the caller must open a new
 * read instead: the source has released its pins (see model_read.keeps_pins), it has no snapshot,
 * or the table has fences. After NOMEM, the source has released its pins. */
BASE_MUST int lsm_read_move(struct model_source *source, const struct model_read *cmd,
                            struct base_err *err);
/* Releases everything that a source from lsm_read pins (memtables, SSTables, blocks, extra sources)
 * but keeps its memory, so that it can be passed as `reuse` to a later lsm_read. The source returns
 * no more data afterwards. close() frees it. */
void lsm_read_release_pins(struct model_source *source);
/* Returns the tombstones that a source from lsm_read() has passed (struct model_dead_counts), or 0
 * for any other source. */
uint64_t lsm_read_count_tombstones(struct model_source *source);

/* Caches (lsm/cache/README.md). No cache changes the result of a read. A writable store saves the
 * keys of its caches when it is closed, and periodically while it is being read. After lsm_replay
 * it loads their data in the background. */

void lsm_cache_get_stats(struct lsm_store *store, enum lsm_cache which,
                         struct lsm_cache_stats *stats);
/* Replaces the cache's `size_max` option, and evicts what no longer fits. */
void lsm_cache_set_capacity(struct lsm_store *store, enum lsm_cache which, uint64_t bytes);
/* Empties the cache. Reads that are in progress keep the entries that they use. */
void lsm_cache_invalidate(struct lsm_store *store, enum lsm_cache which);
/* Saves the keys of all caches now. Failures are only logged. */
void lsm_save_caches(struct lsm_store *store);

/* An overlay holds uncommitted mutations of any number of tables, so that their writer can read
 * them. A read returns only the rows of cmd->table_id. It is not thread-safe. */
struct lsm_overlay;
struct lsm_overlay *lsm_overlay_new(void);
/* Adds exactly one encoded mutation to the overlay. */
BASE_MUST int lsm_overlay_apply(struct lsm_overlay *overlay, struct base_slice mutation,
                                struct base_err *err);
/* Returns a savepoint. lsm_overlay_rollback undoes everything applied after it; sources that were
 * opened earlier still refer to valid memory. */
uint64_t lsm_overlay_get_savepoint(const struct lsm_overlay *overlay);
void lsm_overlay_rollback(struct lsm_overlay *overlay, uint64_t mark);
BASE_MUST int lsm_overlay_read(struct lsm_overlay *overlay, const struct model_read *cmd,
                               struct model_source **out, struct base_err *err);
void lsm_overlay_release(struct lsm_overlay *overlay); /* accepts NULL; open sources stay valid */

/* Maintenance. */

/* Flushes the memtables of `table`, or of all tables if it is NULL, and waits for completion. If
 * `wait` (may be NULL) interrupts the call, returns INTERRUPTED and continues in the background. */
BASE_MUST int lsm_flush(struct lsm_store *store, struct lsm_table *table,
                        const struct lsm_wait *wait, struct base_err *err);
/* Runs a major compaction of `table`, or of all tables if it is NULL, and waits as lsm_flush does.
 * It merges the SSTables of each repair group (unrepaired, pending, repaired) into one sorted run,
 * and commits one shard at a time. After an interruption, the next call skips the finished shards
 * that no newer SSTable overlaps. On a nearly full disk, it merges a shard in batches. */
BASE_MUST int lsm_compact(struct lsm_store *store, struct lsm_table *table,
                          const struct lsm_wait *wait, struct base_err *err);
/* Waits until no flush or compaction is due or running. For benchmarks and tests. */
BASE_MUST int lsm_quiesce(struct lsm_store *store, struct base_err *err);

#define LSM_TOKENS_ALL SIZE_MAX
/* Sets the token ranges that this node owns (sorted, disjoint). Compaction may drop rows outside
 * them, so call this before writing to a newly acquired range. All tokens count as owned before the
 * first call, when `count` is LSM_TOKENS_ALL, and after an allocation failure. */
void lsm_table_set_owned_ranges(struct lsm_table *table, const struct lsm_token_range *tokens,
                                size_t count);
/* Retains tombstones created at or after `from_s` (seconds since 1970) even after gc_grace_seconds,
 * because some replicas may lack them. Before the first call, `keep_deletions` in the table's
 * description decides whether all tombstones are retained. */
void lsm_table_keep_deletions(struct lsm_table *table, int64_t from_s);
/* Begins or ends a hold, during which no table purges a tombstone. The caller takes one while it
 * copies rows from other replicas, because a deletion may overtake those rows. Holds are counted,
 * and are not durable. [loop] */
void lsm_hold_deletions(struct lsm_store *store, bool is_held);

/* Incremental repair. A token range of an SSTable is marked as repaired once all replicas have the
 * SSTable's data in that range. Reads that set cmd->unrepaired_s skip the SSTable there. */

/* Begins a repair of `count` tables. Flushes those with large memtables, and sets *mark to a
 * watermark that identifies the store's current SSTables. Sets bytes[i] to the total size of table
 * i and the part that has not been repaired since `since_s`; both are 0 for an unknown table. */
void lsm_repair_begin(struct lsm_store *store, const struct base_uuid *tables, size_t count,
                      int64_t since_s, struct model_repair_watermark *mark,
                      struct model_repair_bytes *bytes);
/* Marks the ranges in `repaired` as repaired at `at_s` in the SSTables that existed at the
 * watermark `mark`. Repairs from before `since_s` no longer count. Commits one manifest edit, or
 * none if nothing changes. A watermark from before the store was last opened is ignored. */
BASE_MUST int lsm_repair_end(struct lsm_store *store, struct model_repair_watermark mark,
                             int64_t at_s, int64_t since_s, const struct model_repaired *repaired,
                             size_t count, struct base_err *err);
/* Sets the token ranges (as for lsm_table_set_owned_ranges) for which this node serves reads. All
 * other ranges lose their repaired state, and do not regain it if they return to this node. */
void lsm_table_restrict_repaired(struct lsm_table *table, const struct lsm_token_range *tokens,
                                 size_t count);
/* Starts a background job that requests the cleanup of every table that needs one. */
void lsm_schedule_cleanup(struct lsm_store *store);
/* If the table has rows that are hidden or outside its owned ranges, flushes it and rewrites the
 * SSTables that have some, one at a time. Waits as lsm_compact does. */
BASE_MUST int lsm_cleanup(struct lsm_store *store, struct lsm_table *table,
                          const struct lsm_wait *wait, struct base_err *err);

/* Removes the table's rows and tombstones in these token ranges (sorted, disjoint), durably and
 * without leaving tombstones. The call rewrites no SSTable. It seeks once for each SSTable and
 * range, hides the ranges in the files that have data there, and requests their cleanup. It waits
 * for a flush if the memtables have such data. Earlier reads and snapshots keep the rows.
 *
 * The caller must keep writes to these ranges away meanwhile. Later writes are kept. After a
 * failure the rows may remain, or remain only until the store is reopened; repeat the call.
 *
 * If such a file is known to be corrupt, each corrupt file of the table is later linked into the
 * quarantine directory LSM_SET_ASIDE_DIR and replaced by a copy of its readable blocks. The key
 * ranges of the unreadable blocks stay recorded as lost ("fences", lsm/fence.h). */
BASE_MUST int lsm_table_discard(struct lsm_table *table, const struct lsm_token_range *tokens,
                                size_t count, struct base_err *err);
/* Quarantine. If the table has data in these token ranges, lsm_table_set_aside flushes that and
 * makes durable hard links to all its SSTables in LSM_SET_ASIDE_DIR/KEYSPACE.TABLE under the
 * store's directory, so that an operator can recover the data later. The store never reads or
 * removes the links. Sets *linked to whether there was any data. Repeating the call is harmless. */
#define LSM_SET_ASIDE_DIR "set_aside"
BASE_MUST int lsm_table_set_aside(struct lsm_table *table, const struct lsm_token_range *tokens,
                                  size_t count, bool *linked, struct base_err *err);

/* Streaming of whole SSTable blocks between the stores of two nodes (lsm/transfer/export.c,
 * lsm/transfer/import.c). Exports and imports are identified by numbers. Closing the store closes
 * any that are still open. */

struct lsm_export_info {
    uint64_t number, files, size_bytes; /* the size is an estimate */
};
/* Opens an export of the table's current data in these token ranges (sorted, disjoint). Flushes the
 * table first and waits for the flush. The SSTables are pinned until the export is closed. Returns
 * NOTFOUND if there is no such table, and LIMIT if too many exports are open. Returns BUSY while
 * files have hidden data in the ranges (lsm_table_discard), which must then be read as rows. */
BASE_MUST int lsm_export_open(struct lsm_store *store, struct base_uuid table_id,
                              const struct lsm_token_range *tokens, size_t count,
                              const struct lsm_wait *wait, struct lsm_export_info *out,
                              struct base_err *err);
/* Appends the next piece of an export, about size_max bytes (docs/formats/messages.md), to `piece`.
 * `place` is a cursor: empty for the first piece, and afterwards the `next` of the previous call.
 * The same cursor yields the same piece. `next` is empty after the last piece. Returns NOTFOUND for
 * an unknown export and INVALID for an invalid cursor. */
BASE_MUST int lsm_export_read(struct lsm_store *store, uint64_t number, struct base_slice place,
                              size_t size_max, struct base_buf *piece, struct base_buf *next,
                              struct base_err *err);
void lsm_export_close(struct lsm_store *store, uint64_t number); /* ignores an unknown number */

/* Opens an import, which turns the pieces of one export, in order, into SSTables of this table.
 * Data outside these token ranges (sorted, disjoint) is not imported. Calls for one import must not
 * overlap. */
BASE_MUST int lsm_import_open(struct lsm_store *store, struct base_uuid table_id,
                              const struct lsm_token_range *tokens, size_t count, uint64_t *number,
                              struct base_err *err);
/* Adds the next piece to an import, validating it like data read from disk. After a failure the
 * import can only be closed. */
BASE_MUST int lsm_import_add_piece(struct lsm_store *store, uint64_t number,
                                   struct base_slice piece, struct base_err *err);
/* Adds the partitions with tokens up to `upto` of a page (model/page/page.h), which must follow the
 * previous one. An import takes either pages or pieces, and fails in the same way for both. */
BASE_MUST int lsm_import_add_page(struct lsm_store *store, uint64_t number, struct base_slice page,
                                  int64_t upto, struct base_err *err);
/* Atomically makes all imported data durable and readable, and closes the import. After a failure
 * the import stays open and the call may be retried. Returns NOTFOUND if the table was dropped, and
 * STALE if it was truncated after `epoch`, the metadata epoch at which the export was requested. */
BASE_MUST int lsm_import_commit(struct lsm_store *store, uint64_t number, uint64_t epoch,
                                struct base_err *err);
void lsm_import_close(struct lsm_store *store, uint64_t number); /* discards uncommitted data */

/* A load commits a transaction that has outgrown memory (lsm/spill/spill.h). It bypasses the commit
 * log and the memtables: each table gets one new sorted run, and one manifest edit adds them all.
 * Call the functions in this order, from one thread. After a failure the load can only be closed.
 * The functions that take `wait`, which may be NULL, return INTERRUPTED if it stops them. */
struct lsm_load;
/* Opens a load of `spill`, which is borrowed and must not change until the load is closed. Like an
 * open read, the load makes lsm_close return BUSY. Returns NOTFOUND if a table is not open. */
BASE_MUST int lsm_load_open(struct lsm_store *store, struct lsm_spill *spill, struct lsm_load **out,
                            struct base_err *err);
/* Writes and syncs the SSTables and their indexes. They are not yet part of the store. */
BASE_MUST int lsm_load_write(struct lsm_load *load, const struct lsm_wait *wait,
                             struct base_err *err);
/* Opens a scan of what lsm_load_write() has written for a table, including tombstones. Sets *out to
 * NULL if that is nothing. The source must be closed before the load is written again. */
BASE_MUST int lsm_load_read(struct lsm_load *load, struct base_uuid table_id,
                            struct model_source **out, struct base_err *err);
/* Writes a table whose runs were added to the spill after lsm_load_write(). The runs may then be
 * removed again. A load can gain one such table for each that it had. */
BASE_MUST int lsm_load_add_table(struct lsm_load *load, struct base_uuid table_id,
                                 const struct lsm_wait *wait, struct base_err *err);
/* Makes all data durable and readable, together with every logged write that precedes it. Fails
 * like lsm_write if a table accepts no writes. After a failure none of the data is readable. It
 * can reappear, as a whole, after a restart only if the error message says so. */
BASE_MUST int lsm_load_commit(struct lsm_load *load, struct base_err *err);
/* Frees the load, and removes its SSTables unless they were committed. Accepts NULL. */
void lsm_load_close(struct lsm_load *load);

struct lsm_table_stats {
    uint64_t sstable_count, disk_bytes, data_bytes_uncompressed;
    uint64_t partition_estimate, row_count_estimate, tombstone_count;
    uint64_t memtable_rows, memtable_bytes, memtable_switches;
    uint64_t reads, writes, bloom_checks, bloom_false_positives;
    uint64_t compactions_pending, compacted_bytes;
    /* The number of major compactions that lacked the space to merge everything at once. */
    uint64_t batched_major_compactions;
    /* For leveled compaction, the number of SSTables in level 0 and then in each level that is in
     * use, from the smallest to the largest. */
    bool is_leveled;
    uint64_t sstables_per_level[LSM_LEVEL_COUNT];
    uint64_t partition_size_max, partition_size_mean;
    uint64_t fence_count; /* key ranges in which data may have been lost (lsm/fence.h) */
};
/* Build progress and size of one secondary index. */
struct lsm_index_stats {
    uint32_t id;
    uint64_t sstables_built, sstable_count;
    uint64_t disk_bytes, entry_count; /* of the part that is built */
    bool is_built;                    /* queries use it */
    bool is_building;                 /* a build is running or due */
    /* share of the SSTable data that is indexed, or scanned by the running build */
    double fraction;
    uint64_t bytes_total, bytes_done; /* the same progress in bytes */
};
/* Fills in the statistics of up to `max` of the table's indexes, in ascending order of id. Returns
 * the total number of indexes. */
size_t lsm_table_get_index_stats(struct lsm_table *table, struct lsm_index_stats *stats,
                                 size_t max);
/* Running background tasks, for progress reports. */
enum lsm_task_kind {
    LSM_TASK_COMPACTION, /* chosen by the table's strategy */
    LSM_TASK_INDEX_BUILD,
    LSM_TASK_VERIFY,
    LSM_TASK_TOMBSTONE_COMPACTION, /* rewrites one SSTable to purge tombstones and expired data */
    LSM_TASK_MAJOR_COMPACTION,
    LSM_TASK_CLEANUP,
    LSM_TASK_GARBAGE_COLLECTION,
    LSM_TASK_UPGRADE,
    LSM_TASK_REQUIRED_COMPACTION, /* a salvage, erasure or discard; it cannot be stopped */
    LSM_TASK_KIND_COUNT
};
struct lsm_task {
    enum lsm_task_kind kind;
    uint64_t completed, total; /* bytes of SSTables */
    uint64_t sstables;         /* number of input SSTables */
};
enum { LSM_TASKS_MAX = 6 };
/* Fills `tasks` with the table's running tasks and returns their number. */
size_t lsm_table_get_tasks(struct lsm_table *table, struct lsm_task tasks[LSM_TASKS_MAX]);

/* A finished compaction. */
struct lsm_compaction_record {
    struct base_uuid id; /* a version 1 UUID, which is unique within the store */
    struct base_uuid table_id;
    int64_t finished_ms; /* since 1970 */
    uint64_t input_bytes, output_bytes;
};
enum { LSM_HISTORY_MAX = 256 };
/* Fills `records` with the latest compactions since the store was opened, beginning with the
 * newest, and returns their number. Thread-safe. */
size_t lsm_get_compaction_history(struct lsm_store *store,
                                  struct lsm_compaction_record records[LSM_HISTORY_MAX]);

/* Operator control over compactions. None of the settings is durable. */

/* Sets the limit on the bytes per second that all compactions and index builds read together. 0
 * means unlimited. Running compactions follow it within 100 ms. */
void lsm_set_compaction_rate(struct lsm_store *store, uint64_t bytes_s);
uint64_t lsm_get_compaction_rate(struct lsm_store *store);

/* Enables or disables the compactions that the table starts by itself, which include tombstone
 * compactions and the dropping of expired SSTables. A running compaction continues. The setting
 * overrides `compaction.enabled` in the table's description until lsm_table_alter changes that. */
void lsm_table_set_auto_compaction(struct lsm_table *table, bool is_enabled);
bool lsm_table_get_auto_compaction(struct lsm_table *table);

/* The next two functions rewrite the table's SSTables one at a time, and wait until that is done.
 * They skip corrupt SSTables, and then return CORRUPT. They return BUSY if one of them is already
 * running on the table, and INTERRUPTED if `wait` (may be NULL) or lsm_stop_tasks stops them. After
 * any failure the work ends, and the SSTables that were already rewritten stay so. */

/* Flushes the table and removes from each SSTable the data that other SSTables make obsolete.
 * `granularity` must not be MODEL_OVERLAPPING_NONE. */
BASE_MUST int lsm_collect_garbage(struct lsm_table *table, enum model_overlapping granularity,
                                  const struct lsm_wait *wait, struct base_err *err);
/* Rewrites the SSTables that an older release wrote or that use another compressor than the table
 * does now. With `all`, rewrites every SSTable. */
BASE_MUST int lsm_upgrade_sstables(struct lsm_table *table, bool all, const struct lsm_wait *wait,
                                   struct base_err *err);

/* Stops the running and the requested compactions of all tables whose kind is in `kinds`, a set of
 * 1 << LSM_TASK_* bits, and returns their number. Does not wait. The calls that wait for them
 * return INTERRUPTED. A table whose automatic compaction was stopped starts no other for a minute.
 * LSM_TASK_INDEX_BUILD stops only rebuilds. Verifications and required compactions continue. */
size_t lsm_stop_tasks(struct lsm_store *store, unsigned kinds);

/* Reports that the caller itself refuses writes for lack of disk space, or no longer does, and adds
 * `refused` to their count. It affects only the statistics, the degraded states and the log. */
void lsm_set_disk_full(struct lsm_store *store, bool is_full, unsigned refused);
/* Starts work that frees disk space, and does not wait for it. One thread should call it about once
 * a second while space is short. If a table that is meant to give deleted data back promptly has
 * had no write since the previous call, it is flushed, and compacted if it has new tombstones.
 * `flushes_all` also flushes the other tables, which releases the commit log. */
void lsm_reclaim_space(struct lsm_store *store, bool flushes_all);

struct lsm_stats {
    uint64_t commitlog_bytes, commitlog_segments, commitlog_syncs, commitlog_records;
    uint64_t memtable_bytes, cache_bytes, cache_hits, cache_misses, cache_entries;
    uint64_t flushed_bytes, compacted_bytes_read, compacted_bytes_written, flushes, compactions;
    uint64_t table_count, sstable_count, disk_bytes;
    uint64_t expired_sstables, expired_bytes; /* dropped without being read */
    uint64_t batch_rows;                      /* rows that reads have returned in batches */
    uint64_t open_reads; /* sources from lsm_read that still pin data; they make lsm_close fail */
    /* The store has stopped writing after a failed write or sync of the commit log. */
    bool stopped;
    /* A write was recently rejected for lack of disk space, or a flush, compaction or index build
     * is waiting for space. */
    bool disk_full;
    /* A write was recently rejected for lack of disk space, and none has been accepted since. */
    bool refuses_writes;
    uint64_t writes_refused_full; /* Number of writes that were rejected for lack of disk space. */
};
void lsm_table_get_stats(struct lsm_table *table, struct lsm_table_stats *stats);
/* Sets *latencies (lsm/activity/activity.h), and the histograms of the partitions in the table's
 * SSTables: their sizes in bytes, and their numbers of cells plus one. A partition counts once for
 * each SSTable that has it. Files of older releases have no such histograms, and are left out. */
struct base_histogram;
struct lsm_latencies;
void lsm_table_get_histograms(struct lsm_table *table, struct lsm_latencies *latencies,
                              struct base_histogram *partition_sizes,
                              struct base_histogram *cell_counts);
/* Returns the sampler of the store's reads and writes (lsm/activity/activity.h). */
struct lsm_sampler *lsm_get_sampler(struct lsm_store *store);
void lsm_get_stats(struct lsm_store *store, struct lsm_stats *stats);
/* Adds the store's degraded states to `report`. Its only I/O is listing LSM_SET_ASIDE_DIR. */
void lsm_report_degraded(struct lsm_store *store, struct base_degraded *report);

/* Access to single SSTables for offline tools (`ringlet sstable`). For files that may be corrupt,
 * see lsm/inspect/inspect.h. */

/* Opens an SSTable file without a store. Close it with lsm_sstable_close. */
BASE_MUST int lsm_sstable_open_file(struct base_fs *fs, const char *path, struct lsm_sstable **out,
                                    struct base_err *err);
void lsm_sstable_get_info(const struct lsm_sstable *sst, struct lsm_sstable_info *info);
/* Makes the sources that are opened later skip the data in a token range, which must not be empty.
 * Outside the store, `generation` is 0. Calls for one SSTable must not overlap. Fails with
 * NOMEM. */
BASE_MUST int lsm_sstable_hide(struct lsm_sstable *sst, struct lsm_token_range tokens,
                               uint64_t generation, struct base_err *err);
/* Reads the whole file and verifies all checksums, key ordering and statistics. Returns CORRUPT
 * with the section and offset in the message. */
BASE_MUST int lsm_sstable_verify(struct lsm_sstable *sst, const struct lsm_wait *wait,
                                 struct base_err *err);
void lsm_sstable_close(struct lsm_sstable *sst);

#endif
