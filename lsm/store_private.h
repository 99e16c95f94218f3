/* Internal state and functions of the store, shared by the top-level files of lsm/. The invariants
 * are in lsm/README.md.
 *
 * Locks, in acquisition order:
 *  1. store->manifest_lock serializes manifest edits and is held across their I/O. Only background
 *     jobs and rare administrative calls take it, so readers and writers never wait for it.
 *  2. store->write_gate is held shared by a writer from the log append until the group is applied
 *     to the memtables, which in batch mode includes the sync. It is taken exclusively together
 *     with switch_lock, so that a log position separates the records of the old and new memtables.
 *     A writer therefore has all the rights of a shared holder of switch_lock. Readers never take
 *     the gate. A load holds it exclusively across its manifest edit (lsm/transfer/import.c).
 *  3. store->switch_lock is held exclusively, and briefly, for a memtable switch
 *     (lsmi_lock_exclusive). It also protects the map of tables.
 *  4. store->change_lock is held shared while a change becomes visible, and exclusively to take a
 *     read snapshot (lsm/read/snapshot.c). It is never held across I/O.
 *  5. table->lock protects the table's version, its description and its jobs' flags. It is never
 *     held across I/O.
 *  6. The internal locks of the commit log and of the memtable shards.
 *  7. The locks of the cache of dead ranges, and that of the read snapshots.
 * lsm/cdc/capture.h places the locks of the change logs in this order. */
#ifndef LSM_STORE_PRIVATE_H
#define LSM_STORE_PRIVATE_H

#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "base/arena.h"
#include "base/container/hash_table.h"
#include "base/executor.h"
#include "lsm/activity/activity.h"
#include "lsm/cache/caches.h"
#include "lsm/cdc/capture.h"
#include "lsm/core/clustering_bounds.h"
#include "lsm/fence.h"
#include "lsm/manifest/manifest.h"
#include "lsm/output/output.h"
#include "lsm/sstable/sink.h"
#include "model/row/read.h"

struct base_pager;
struct lsmi_compaction;
struct lsmi_dead_cache;
struct lsmi_load_changes;
struct lsmi_log;
struct lsmi_repair_state;
struct lsmi_memtable;
struct lsmi_mt_source;
struct lsmi_snapshots;
struct lsmi_walk;

enum { LSMI_PATH_MAX = LSMI_OUTPUT_PATH_MAX, LSMI_STEP_BYTES = 1 << 20 };
#define LSMI_WAIT_NS UINT64_C(10000000) /* longest single wait for background work */
/* Longest time for which a job sleeps before it checks whether the store is closing. */
#define LSMI_POLL_NS UINT64_C(100000000)
#define LSMI_NEVER_NS UINT64_MAX
#define LSMI_SECOND_NS UINT64_C(1000000000)

/* An SSTable of a sorted run. Its bounds are copied, so that a search touches few cache lines. */
struct lsmi_run_file {
    int64_t token_min, token_max;
    struct lsm_sstable *sst;
};

/* A version, as in LevelDB: the memtables and SSTables of a table at one moment. Immutable and
 * reference-counted. */
struct lsmi_version {
    atomic_int refs;
    size_t memtable_count, sstable_count;
    uint64_t sstable_bytes;           /* the total size of the SSTables, without their indexes */
    struct lsmi_memtable **memtables; /* newest first; [0] receives the writes */
    struct lsm_sstable **sstables;    /* not necessarily sorted by id */
    struct lsm_sstable **by_token;    /* the same SSTables, ascending by their least token */
    /* The same again, as the fewest sorted runs. The SSTables of a run ascend and share no token,
     * so a read needs only one of them at a time. Run i is [runs[i], runs[i + 1]), and is not
     * empty. Runs serve only reads, and are unrelated to the levels of a compaction strategy. */
    size_t run_count;
    struct lsmi_run_file **runs;
    struct lsmi_clustering_bounds bounds; /* of all SSTables together */
};

/* Returns the first file of a run that does not end before `token`, or else the last file. */
static inline const struct lsmi_run_file *lsmi_version_seek(const struct lsmi_version *version,
                                                            size_t run, int64_t token)
{
    const struct lsmi_run_file *at = version->runs[run];
    for (size_t count = (size_t)(version->runs[run + 1] - at); count > 1; count -= count / 2)
        at = at[count / 2 - 1].token_max < token ? at + count / 2 : at;
    return at;
}

/* Returns the SSTable of a run whose bounds include `token`, or NULL. */
static inline struct lsm_sstable *lsmi_version_find(const struct lsmi_version *version, size_t run,
                                                    int64_t token)
{
    const struct lsmi_run_file *at = lsmi_version_seek(version, run, token);
    return at->token_min <= token && token <= at->token_max ? at->sst : NULL;
}

/* An immutable, reference-counted copy of a table's description. */
struct lsmi_desc {
    atomic_int refs;
    struct base_arena arena;
    struct lsm_table_desc desc;
};

/* A set of fences of one table, in no particular order (fence.c). A fence is a key range in which
 * data may have been lost (lsm/fence.h). A zeroed struct is an empty set. */
struct lsmi_fences {
    struct lsm_fence *items;
    size_t count, cap;
};

/* What is known about an SSTable's file. Only an intact one is compacted or indexed. To salvage a
 * corrupt file is to replace it by a copy of its readable blocks. */
enum lsmi_health {
    LSMI_INTACT,
    LSMI_SUSPECT,           /* a fault was found; a rewrite without loss is due */
    LSMI_SALVAGE_BLOCKED,   /* a rewrite would lose data, so the file is left as it is */
    LSMI_SALVAGE_PERMITTED, /* a rewrite is due, and may lose data (lsm_fences_salvage) */
};

/* An operator's request to process each SSTable by itself: to rewrite it, or to rebuild its indexes
 * (lsm_index_rebuild). A rebuild handles the SSTables in ascending order of id. */
struct lsmi_request {
    enum lsm_task_kind kind; /* garbage collection, upgrade, index build or, if required, erasure */
    /* The SSTables with ids in [next_id, end_id) remain to be rebuilt. For a rewrite, `end_id` only
     * shows that the job has started and has marked its SSTables. */
    uint64_t next_id, end_id;
    bool is_done;
    /* For a rewrite: */
    enum model_overlapping shadowed;
    bool only_outdated;
    uint64_t total_bytes; /* of the SSTables that were marked */
    /* For a rebuild: */
    const uint32_t *index_ids;
    size_t index_count;
};

/* The phases of a table's background job (flush, compaction or index build). A job handles one work
 * item at a time: it picks the item, copies its data, builds its indexes and commits it. The job
 * ends when there is nothing to pick. Each step performs part of a phase and sets the next phase
 * (lsm/jobs/table_job.c). */
enum lsmi_phase { LSMI_PICK, LSMI_COPY, LSMI_INDEX, LSMI_COMMIT, LSMI_PHASE_COUNT };
struct lsmi_table_job;
struct lsmi_table_job_ops {
    const char *name;      /* name of the base_job */
    int lane;              /* the executor's worker queue (BASE_LANE_*) */
    bool stops_if_corrupt; /* after CORRUPT, the job stays stopped until the store is reopened */
    int (*steps[LSMI_PHASE_COUNT])(struct lsmi_table_job *job, struct base_err *err);
    /* Ends or abandons the item, and returns to LSMI_PICK. */
    void (*reset)(struct lsmi_table_job *job);
    /* If not NULL, replaces `reset` after a failure, and is called again until the retry is due. It
     * may keep resources until the next `reset`. */
    void (*back_off)(struct lsmi_table_job *job);
    /* Returns the bytes processed for the current item. NULL if the job is not throttled. */
    uint64_t (*bytes_moved)(struct lsmi_table_job *job);
    /* Returns whether the next item must start without waiting for its turn. It may be NULL. */
    bool (*is_urgent)(struct lsmi_table_job *job);
};
struct lsmi_table_job {
    struct base_job base;
    const struct lsmi_table_job_ops *ops;
    struct lsm_table *table;
    enum lsmi_phase phase;
    uint64_t charged_bytes; /* of the current item, for which the throttle has been charged */
    /* backoff delay (0 unless the last attempt failed) and its end */
    uint64_t retry_ns, retry_due_ns;
    bool is_blocked;      /* LSMI_PICK has found work that must wait, and is to be repeated soon */
    bool has_short_items; /* it may use the last of the store's turns; constant */
    /* Protected by table->lock: */
    /* `posted`: the job is queued or running. `again`: it was requested while posted. */
    bool posted, again;
    bool failing;             /* waiting for a retry */
    bool fails_to_commit;     /* the last failure was in LSMI_COMMIT */
    bool stopped;             /* an input is corrupt */
    bool is_abandoned;        /* the current item is to be given up, unless it is being committed */
    uint64_t requested, done; /* flushes or major compactions that were requested, and completed */
    struct lsmi_request *request; /* owned by the waiting thread; NULL if there is none */
    double fraction;              /* progress of the current item */
    uint64_t failures;            /* number of failed steps since the table was opened */
    struct base_err err;          /* the last failure */
    /* Only the job's steps use this flag. While it is set, the job is in
     * store->compaction_queue. */
    bool is_queued;
    TAILQ_ENTRY(lsmi_table_job) in_queue;
};

/* The job that writes a table's immutable memtables to SSTables (lsm/jobs/flush.c). */
struct lsmi_flush {
    struct lsmi_table_job job;
    struct lsmi_version *version; /* pins the memtable being flushed */
    struct lsmi_memtable *memtable;
    struct lsmi_desc *desc;
    struct model_read cmd; /* selects all of the memtable's data */
    struct lsmi_mt_source *source;
    struct model_source *merge;
    struct lsmi_copy copy;
    struct lsmi_output *output;
};

/* What a table's compaction job has learned from a full disk. Zeroed if it has not met one. */
struct lsmi_space_limit {
    uint64_t input_bytes_max; /* halved by each failure and doubled by each success */
    /* The last compaction that failed: its input size, and the free space and time at its start. */
    uint64_t failed_bytes, failed_free_bytes, failed_ns;
};

/* The bits of lsm_sstable.claims (lsm/jobs/compaction_choice.c). They change under table->lock. */
enum lsmi_claim {
    LSMI_CLAIM_INPUT = 1,   /* it is the input of a job, or was that of a committed compaction */
    LSMI_CLAIM_MAJOR = 2,   /* the running major compaction or cleanup has yet to handle it */
    LSMI_CLAIM_REWRITE = 4, /* the requested rewrite has yet to handle it */
};

/* A table's compaction jobs, which run concurrently. The first serves requests and salvages. The
 * others run automatic compactions, and the second only those of small inputs. */
enum { LSMI_FOR_REQUESTS, LSMI_FOR_SMALL_MERGES, LSMI_COMPACTION_JOBS = 4 };

/* One of a table's compaction jobs (lsm/jobs/compaction_schedule.c). Unless a lock is named, only
 * the job's steps use a member. */
struct lsmi_compact {
    struct lsmi_table_job job;
    struct lsmi_desc *desc;
    struct lsmi_owned *owned;
    struct lsm_sstable **inputs; /* references, sorted by id */
    size_t input_count;
    uint64_t input_bytes; /* total file size of the inputs */
    uint64_t id_limit;    /* above the ids of the SSTables from which the inputs were chosen */
    size_t hidden_count;  /* of the inputs' hidden ranges, before anything was read */
    uint64_t reserved_bytes, unwritten_bytes; /* its parts of the store's totals */
    enum lsm_task_kind kind;
    enum lsmi_extent extent;
    /* The request that the compaction serves: its lsmi_claim or 0, its options, and the size of its
     * SSTables at its start and before this compaction. */
    unsigned mark;
    bool merges_shards, only_outdated;
    uint64_t request_bytes, remaining_bytes;
    bool is_salvage;
    bool is_erasure;                 /* the merge applies table->erasure */
    bool drops_unread;               /* the inputs have expired, so there is no merge */
    enum model_overlapping shadowed; /* what to remove because other SSTables make it obsolete */
    int64_t gc_before_s;             /* the merge purges tombstones from before this time */
    uint64_t started_ns;             /* monotonic time at which the merge was opened */
    struct lsmi_layout layout;
    struct lsmi_compaction *compaction;
    struct lsmi_output *output;
    /* During a step: the version that overlap_ts() last saw, and those of its SSTables that overlap
     * the inputs without being one. */
    struct lsmi_version *version;
    struct lsm_sstable **neighbours;
    size_t neighbour_count, neighbour_cap;
    uint64_t free_bytes; /* free disk space when the inputs were chosen */
    struct lsmi_space_limit space;
    struct lsm_task task;      /* under table->lock; zeroed unless a merge is running */
    struct lsmi_walk *salvage; /* if not NULL, reads the only input, which is corrupt */
    struct lsmi_fences lost;   /* what the salvage has skipped */
};

/* A table's erasure (lsm/jobs/erasure.c). It changes under table->lock. Once it has been submitted,
 * only the job for requests changes it, and may read it without the lock. */
struct lsmi_erasure {
    struct lsmi_request request;
    struct lsm_overlay *tombstones; /* NULL if the table has no erasure */
    struct model_read cmd;          /* selects all of them */
    int64_t first, last;            /* the least and the greatest of their tokens */
};

/* The job that builds and rebuilds the index files of the table's SSTables
 * (lsm/jobs/index_job.c). */
struct lsmi_index_job {
    struct lsmi_table_job job;
    struct lsmi_version *version; /* pins the SSTable */
    struct lsmi_desc *desc;
    struct lsm_sstable *sst; /* the SSTable being indexed */
    struct lsmi_index_build *build;
    struct model_read cmd; /* selects all of the SSTable's data */
    struct lsmi_sst_source source;
    struct lsmi_copy copy;
    /* Protected by table->lock: */
    bool serves_rebuild; /* `sst` was chosen for job.request */
};

/* An immutable, reference-counted set of token ranges (sorted, disjoint), usually those that this
 * node owns (lsm/jobs/cleanup.c). */
struct lsmi_owned {
    atomic_int refs;
    size_t count;
    struct lsm_token_range tokens[];
};

/* What operators and the timer have asked of a table (lsm/jobs/maintenance.c). Protected by
 * table->lock, except for the atomic members. */
struct lsmi_maintenance {
    _Atomic uint64_t wake_ns; /* when the table needs the timer, or LSMI_NEVER_NS */
    bool is_auto_enabled;
    uint64_t paused_until_ns; /* no automatic compaction starts before this monotonic time */
    /* The kinds, as bits, of all outstanding requests for major compactions, and of those that the
     * running one does not serve. */
    unsigned major_kinds, next_kinds;
    /* The running major compaction: the value of job.requested that it serves, or 0 if there is
     * none, its lsm_sstable_info.major_id, and the size of its SSTables. Only the job for requests
     * changes these, and may read them without the lock. */
    uint64_t major, major_id, major_bytes;
    uint64_t pending;    /* merges that the planner last found due */
    size_t runs_at_rest; /* the table's sorted runs when compaction had last caught up */
    atomic_uint lag;     /* the runs that it has gained since (lsmi_set_compaction_lag) */
    uint32_t stops[LSM_TASK_KIND_COUNT]; /* calls of lsm_stop_tasks */
};

/* The store's limit on the compaction rate (lsm/jobs/maintenance.c). */
struct lsmi_throttle {
    pthread_mutex_t lock; /* a leaf lock */
    uint64_t rate_bytes_s;
    double debt_bytes; /* bytes read beyond the limit as of `updated_ns`; negative for a credit */
    uint64_t updated_ns;
};

/* A job of the whole store, which is posted at most once at a time. */
struct lsmi_store_job {
    struct base_job base;
    struct lsm_store *store;
    atomic_bool is_posted; /* the thread that sets it posts the job */
};

/* The store's only timer (lsm/jobs/expiry.c). */
struct lsmi_timer {
    struct base_job job;
    /* Protects the members below. Only the executor's locks are taken under it. */
    pthread_mutex_t lock;
    bool is_posted;  /* the job is waiting or running */
    uint64_t due_ns; /* monotonic time of the next wakeup, or LSMI_NEVER_NS */
};

struct lsm_table {
    struct lsm_store *store;
    struct base_hash_entry in_store;
    struct base_uuid id;
    atomic_int refs; /* one for the store and one for each posted job */
    /* Log records before this position were already in SSTables when the table was opened. */
    uint64_t replay_from;
    pthread_mutex_t lock;
    struct lsmi_desc *desc;
    struct lsmi_version *version;
    /* Incremented under `lock` when the version changes, or dead ranges are forgotten, or ranges
     * are hidden. */
    uint64_t generation;
    /* Read snapshots with a lower sequence number precede the table's opening. It is unique. */
    uint64_t number;
    _Atomic uint64_t changed_seq; /* read snapshots with a lower one lack a change of the table */
    /* the version's memtables[0]; changes under switch_lock exclusive */
    struct lsmi_memtable *memtable;
    struct lsmi_owned *owned; /* NULL if all tokens are owned */
    bool clean_after_flush;   /* request a major compaction after the next flush */
    /* tombstones from this time on are retained (lsm_table_keep_deletions) */
    _Atomic int64_t keep_tombstones_from_s;
    struct lsmi_repair_state *repair_state; /* repaired state (repaired.c); NULL if there is none */
    /* The manifest's `adds` when the last repair began. This and the next two fields are protected
     * by manifest_lock. */
    uint64_t repair_watermark;
    /* lsm_table_restrict_repaired failed, so no data counts as repaired */
    bool repair_state_invalid;
    /* The ranges for which this node serves reads; only they may be marked as repaired
     * (lsm_table_restrict_repaired). NULL means all. */
    struct lsmi_owned *kept;
    /* Fences over data that is lost: their corrupt file has been replaced, or the caller reported
     * the loss (lsm_fence_add). They change under manifest_lock and `lock` together. */
    struct lsmi_fences salvaged;
    struct lsmi_fences pending; /* fences over unreadable blocks of SSTables not yet salvaged */
    bool fences_unsaved;        /* `salvaged` or `pending` has a change that the manifest lacks */
    bool is_fenced;             /* `salvaged` or `pending` is not empty */
    bool dropped;
    atomic_bool is_hidden;    /* by lsm_table_hide() */
    bool truncating;          /* a truncation is being committed, so the memtable is not switched */
    atomic_bool is_suspended; /* lsm_table_set_suspended */
    atomic_int write_error;   /* lsm_table_set_write_error; changes under switch_lock exclusive */
    _Atomic uint64_t truncated_epoch; /* changes under switch_lock exclusive */
    _Atomic uint64_t removal_epoch;
    struct lsmi_capture capture;
    struct lsmi_flush flush;
    struct lsmi_compact compactions[LSMI_COMPACTION_JOBS];
    struct lsmi_index_job index_job;
    struct lsmi_maintenance maintenance;
    struct lsmi_erasure erasure;
    struct lsm_task verification; /* progress of lsm_verify; total is 0 when idle */
    uint64_t indexing_sstable_id; /* id of the SSTable being indexed, or 0 */
    _Atomic uint64_t reads, writes, compacted_bytes, batched_major_compactions;
    struct lsmi_timings timings;
    /* What lsm_reclaim_space() last saw of `writes`, and the tombstones that it has attended to. */
    uint64_t seen_writes, seen_tombstones;
};

struct lsm_store {
    struct lsm_options options;
    char *dir;
    char sstable_dir[LSMI_PATH_MAX];
    struct lsm_sampler sampler;
    struct lsmi_log *log;
    struct lsmi_cache *cache; /* the block cache */
    struct lsmi_caches caches;
    struct lsmi_store_job cache_job; /* loads and saves the keys of `caches` */
    struct lsmi_dead_cache *dead_ranges;
    pthread_mutex_t manifest_lock;
    struct lsmi_manifest manifest;
    uint64_t next_id;               /* id of the next SSTable; under manifest_lock */
    uint64_t first_new_id;          /* its value when the store was opened */
    _Atomic uint64_t sstable_bytes; /* of the current versions of all tables */
    /* A random id that ties repair watermarks to this opening of the store, or 0 before the first
     * repair. Protected by manifest_lock. */
    uint64_t repair_instance_id;
    pthread_rwlock_t write_gate, switch_lock, change_lock;
    /* Read snapshots (lsm/read/snapshot.c). `floor` is the sequence number of the latest one. It
     * changes under both change_lock and the lock of `snapshots`. */
    _Atomic uint64_t sequence;
    uint64_t floor;
    struct lsmi_snapshots *snapshots;
    _Atomic uint64_t held_until_ns;   /* monotonic end of lsm_hold_writes, or 0 */
    struct base_hash_table tables;    /* of struct lsm_table, by id */
    atomic_bool replayed;             /* the commit log has been replayed, so writes are accepted */
    _Atomic uint64_t replay_position; /* during replay, the end of the last applied group */
    /* A Bloom filter of the ids of dropped tables whose records the commit log may still have. */
    _Atomic uint64_t dropped_ids[64];
    atomic_bool closing;
    atomic_int deletion_holds;   /* lsm_hold_deletions */
    atomic_bool has_large_rows;  /* some table has had one since the store was opened */
    bool has_index_files;        /* index files were found when the store was opened */
    atomic_int jobs;             /* number of posted jobs */
    _Atomic uint64_t batch_rows; /* for lsm_stats */
    atomic_int open_reads;       /* number of reads that pin a version */
    /* The periodic sync of the commit log, and the preallocation of its next segment (write.c). */
    struct lsmi_store_job sync_job, spare_job;
    uint64_t sync_due_ns; /* monotonic time of the next periodic sync */
    /* Looks for unowned rows. It is posted while there are requests (lsm/jobs/cleanup.c). */
    struct lsmi_store_job cleanup_job;
    _Atomic uint64_t cleanup_requests;
    struct lsmi_timer timer;
    struct lsmi_throttle throttle;
    struct lsmi_changes changes;
    struct lsmi_store_job drain_job; /* drains the buffers of `changes` in the background */
    _Atomic uint64_t expired_sstables, expired_bytes;
    pthread_mutex_t choose_lock; /* lets one thread at a time choose memtables to flush */
    _Atomic uint64_t
        flush_threshold; /* bytes of active memtables at which lsmi_flush_for_space() is due */
    _Atomic uint64_t flush_size; /* bytes at which one memtable is flushed */
    /* disk_full.c: `last_rejection_ns` is 1 + the time at which a write was last rejected for a
     * full disk, or 0 if a write has succeeded since. `refused` counts the rejected writes.
     * `disk_full_logged` is set once the full disk has been logged. */
    _Atomic uint64_t last_rejection_ns, refused;
    atomic_bool disk_full_logged;
    atomic_bool is_declared_full;  /* by lsm_set_disk_full() */
    atomic_bool nothing_set_aside; /* LSM_SET_ASIDE_DIR was absent or empty at the last check */
    /* The size of all memtables, and of those among them that await or undergo a flush. */
    _Atomic uint64_t memtable_bytes, flushing_bytes;
    /* lsm/jobs/page_out.c: the retired memtables that are still in memory, oldest first, and the
     * number of arena chunks of the others. The lock is a leaf lock. */
    pthread_mutex_t retired_lock;
    TAILQ_HEAD(, lsmi_retired) retired;
    atomic_size_t paged_chunks;
    _Atomic(const struct base_pager *) pager; /* may be NULL */
    struct lsmi_store_job page_out_job;
    _Atomic uint64_t flushed_bytes, flushes, compactions, compacted_read, compacted_written;
    /* Mutation groups that are in the commit log but were only partly applied, because a memtable
     * allocation failed (write.c). lsmi_apply_deferred_groups completes them. Each is stored as its
     * log position (le64), its length (le64) and its mutations. The lock is taken after
     * change_lock. */
    pthread_mutex_t unapplied_lock;
    struct base_buf unapplied;
    size_t unapplied_reserved; /* bytes of its capacity that large writes in progress may need */
    atomic_bool has_unapplied; /* `unapplied` is not empty; read without the lock */
    /* Block streaming to and from other stores: */
    pthread_mutex_t transfers_lock;          /* protects both sets; never held with another lock */
    struct base_hash_table exports, imports; /* the hash of each is its number */
    uint64_t last_transfer_number;           /* the last export or import number assigned */
    /* fence.c, lsm/jobs/scrub.c: */
    atomic_int fenced_tables; /* number of tables that have a fence */
    _Atomic uint64_t last_fence_id, corrupt_files;
    pthread_mutex_t fence_lock;        /* protects the watcher and `scrubber`; a leaf lock */
    void (*fences_changed)(void *ctx); /* set by lsm_fences_watch */
    void *fences_ctx;
    struct lsm_scrubber_stats scrubber;
    _Atomic uint64_t cancellations; /* calls of lsm_scrubber_cancel */
    /* The compaction and index jobs that have or want a work item, in order of arrival. The first
     * options.compactions_max of them may run. The lock is a leaf lock. */
    pthread_mutex_t queue_lock;
    TAILQ_HEAD(, lsmi_table_job) compaction_queue;
    /* Under queue_lock: the inputs of the running compactions in bytes, of which each counts at
     * most with the limit for one; the part that they have yet to merge; and the job that has
     * waited longest for these to shrink, or NULL. */
    uint64_t reserved_bytes, unwritten_bytes;
    const struct lsmi_compact *next_compaction;
    /* The tables whose compaction is behind, and the bytes that compactions must read before
     * writers to those that are far behind may continue (lsm/jobs/maintenance.c). */
    atomic_int lagging_tables;
    _Atomic int64_t write_deficit;
    /* A circular buffer of the latest compactions. queue_lock protects it, and is held to increment
     * `compactions`, which gives the next position. */
    struct lsm_compaction_record history[LSM_HISTORY_MAX];
};

/* Returns the time, in seconds since 1970, before which tombstones may be purged (table.c). */
int64_t lsmi_get_gc_before(struct lsm_table *table, int32_t gc_grace_s, int64_t now_s);
/* Returns the time from which the table's tombstones are retained regardless of their age. */
int64_t lsmi_get_kept_from_s(struct lsm_table *table);

/* Owned token ranges (lsm/jobs/cleanup.c). A NULL set means that all tokens are owned. */

struct lsmi_owned *lsmi_owned_new(const struct lsm_token_range *tokens, size_t count);
struct lsmi_owned *lsmi_owned_acquire(struct lsm_table *table);
void lsmi_owned_release(struct lsmi_owned *owned);
/* Returns whether the SSTable has hidden data, or may have data outside `owned`. It seeks in the
 * file. */
bool lsmi_needs_cleanup(struct lsm_sstable *sst, const struct lsmi_owned *owned);
/* Gives the SSTable the hidden ranges that the manifest has for it, as of the table's generation
 * `generation`. The caller holds manifest_lock. Fails only with NOMEM. */
BASE_MUST int lsmi_load_hidden(struct lsm_store *store, struct lsm_sstable *sst,
                               uint64_t generation, struct base_err *err);
/* Makes a durable hard link to a corrupt SSTable in the quarantine directory LSM_SET_ASIDE_DIR, as
 * lsm_table_set_aside does, and logs it. A missing file is not an error. */
int lsmi_set_aside_corrupt(struct lsm_table *table, struct lsm_sstable *sst, struct base_err *err);
/* Adds the degraded state data_set_aside to `report` if LSM_SET_ASIDE_DIR is not empty. */
void lsmi_report_set_aside(struct lsm_store *store, struct base_degraded *report);

/* Returns a reference to the table's repaired state (repaired.c), or NULL if there is none. */

struct lsmi_repair_state *lsmi_repair_state_acquire(struct lsm_table *table);
void lsmi_repair_state_release(struct lsmi_repair_state *repair_state);
/* Rebuilds the table's repaired state after the manifest has changed. The caller holds
 * manifest_lock. */
void lsmi_repair_state_publish(struct lsm_table *table);
/* Returns whether all of the SSTable's data in the tokens (after, upto] has been repaired at or
 * after `since_s`. */
bool lsmi_is_repaired(const struct lsmi_repair_state *repair_state, const struct lsm_sstable *sst,
                      int64_t since_s, int64_t after, int64_t upto);
/* Compaction groups by repair state: unrepaired; pending, that is, partly repaired or older than
 * the start of the last repair; and repaired in all owned ranges. Only SSTables of the same group
 * are merged. */
enum lsmi_group {
    LSMI_GROUP_UNREPAIRED,
    LSMI_GROUP_PENDING,
    LSMI_GROUP_REPAIRED,
    LSMI_GROUP_COUNT
};
/* Sets groups[i] to the lsmi_group of SSTable i of the version. */
void lsmi_get_repair_groups(struct lsm_table *table, const struct lsmi_version *version,
                            uint8_t *groups);
/* Appends to a compaction's edit that its outputs are repaired in the ranges in which all inputs
 * are, and returns the inputs' highest `added`. After the commit, pass that value to
 * lsmi_repaired_finish_merge. The caller holds manifest_lock for both calls. */
uint64_t lsmi_repaired_prepare_merge(struct lsm_store *store, struct lsm_sstable *const *inputs,
                                     size_t count, const struct lsmi_output *output,
                                     struct base_buf *edit);
void lsmi_repaired_finish_merge(struct lsm_table *table, const struct lsmi_output *output,
                                uint64_t added);

/* Appends to `edit` that the tokens [first, last] of the table are unrepaired. Under manifest_lock;
 * call lsmi_repair_state_publish after the commit. */
void lsmi_repaired_remove_range(struct lsm_table *table, int64_t first, int64_t last,
                                struct base_buf *edit);

/* fence.c. */

/* Returns a fence over `keys` that has no id yet. */
struct lsm_fence lsmi_fence_make(struct base_uuid table_id, struct model_key_range keys,
                                 uint64_t sstable_id);
/* Adds the fence to the set under a new id, merged with those of the same SSTable that it touches.
 * Fails only with NOMEM. */
BASE_MUST int lsmi_fences_add(struct lsm_store *store, struct lsmi_fences *fences,
                              struct lsm_fence fence);
void lsmi_fences_fini(struct lsmi_fences *fences);
/* Finds the lowest fence that overlaps [first, last]. Under table->lock. */
bool lsmi_fence_find(const struct lsm_table *table, int64_t first, int64_t last, bool pending_only,
                     struct lsm_fence *out);
/* Returns CORRUPT with the message for a read of the fenced range. */
int lsmi_fence_error(struct lsm_store *store, const char *table_name, const struct lsm_fence *fence,
                     struct base_err *err);
/* Returns that error if a fence overlaps one of these token ranges. */
BASE_MUST int lsmi_fences_check(struct lsm_table *table, const struct lsm_token_range *tokens,
                                size_t count, struct base_err *err);
/* Makes the store the receiver of the SSTable's corruption reports, and lets it remove the file in
 * the background. */
void lsmi_sstable_watch(struct lsm_store *store, struct lsm_sstable *sst);
enum lsmi_health lsmi_sstable_health(const struct lsm_sstable *sst);
/* Marks an SSTable of the table as suspect and adds a pending fence over the tokens [first, last],
 * unless first > last. Fails only with NOMEM. */
BASE_MUST int lsmi_fence_sstable(struct lsm_table *table, struct lsm_sstable *sst, int64_t first,
                                 int64_t last, const struct base_err *cause);
/* Like lsmi_table_acquire, but fails with READONLY or NOTFOUND, naming `operation`. */
BASE_MUST int lsmi_table_acquire_writable(struct lsm_store *store, struct base_uuid id,
                                          const char *operation, struct lsm_table **out,
                                          struct base_err *err);
/* Restores the fences of a table that is being opened, from the manifest and from its unreadable
 * SSTables. Under manifest_lock. */
BASE_MUST int lsmi_fences_load(struct lsm_table *table, struct base_err *err);
/* Writes the table's fences to the manifest if they have changed. Takes manifest_lock. */
BASE_MUST int lsmi_fences_save(struct lsm_table *table, struct base_err *err);
/* Sets *next to the union of the table's salvaged fences and `lost`. Under manifest_lock. Fails
 * only with NOMEM. */
BASE_MUST int lsmi_fences_union(struct lsm_table *table, const struct lsmi_fences *lost,
                                struct lsmi_fences *next);
/* Appends changes to `edit` that replace the table's recorded fences by `salvaged` and its pending
 * fences. Under manifest_lock. */
void lsmi_fences_append_edit(struct lsm_table *table, const struct lsmi_fences *salvaged,
                             struct base_buf *edit);
/* Takes `next` as the table's salvaged fences (NULL: none). Under manifest_lock and table->lock. */
void lsmi_fences_replace(struct lsm_table *table, struct lsmi_fences *next);
/* Removes the pending fences of SSTables that have left the table. Under table->lock. */
void lsmi_fences_prune(struct lsm_table *table);

/* table.c. */

/* Returns NOSPACE if the table is suspended after a failed truncation (lsm_table_set_suspended),
 * otherwise OK. */
BASE_MUST int lsmi_table_check_suspended(struct lsm_table *table, struct base_err *err);
BASE_MUST int lsmi_table_fail_suspended(struct lsm_table *table, struct base_err *err);
struct lsmi_version *lsmi_version_acquire(struct lsm_table *table);
void lsmi_version_release(struct lsmi_version *version);
/* The differences between a version and the next one. Any member may be zero. */
struct lsmi_version_change {
    struct lsmi_memtable *active;        /* a new memtable that receives the writes */
    const struct lsmi_memtable *retired; /* a memtable to leave out */
    struct lsm_sstable *const *added;    /* SSTables to append */
    struct lsm_sstable *const *removed;  /* SSTables to leave out, sorted by id */
    size_t added_count, removed_count;
};
/* Returns a changed copy of `from`, with its own references, or NULL if memory runs out. If `from`
 * is NULL, the version has only what the change adds. */
struct lsmi_version *lsmi_version_new(const struct lsmi_version *from,
                                      struct lsmi_version_change change);
/* Returns the least id, at least 1, that is above those of all SSTables of the version. */
uint64_t lsmi_version_get_id_limit(const struct lsmi_version *version);
/* Orders pointers to SSTables by id, for qsort() and bsearch(). */
int lsmi_compare_sstable_ids(const void *a, const void *b);
/* Installs `version` as the table's version and returns the previous one, which the caller must
 * release. The caller holds table->lock. */
struct lsmi_version *lsmi_version_swap(struct lsm_table *table, struct lsmi_version *version);
/* Does the same for a version whose rows differ, as a part of a change (lsmi_change_begin). */
struct lsmi_version *lsmi_version_swap_changed(struct lsm_table *table,
                                               struct lsmi_version *version);
/* Forgets the table's dead ranges (lsm/dead_ranges/cache.h). The caller holds table->lock, and
 * has held it since it made the change that may bring rows to life without a write. */
void lsmi_table_forget_dead_ranges(struct lsm_table *table);
void lsmi_table_release(struct lsm_table *table);
struct lsmi_desc *lsmi_desc_acquire(struct lsm_table *table);
void lsmi_desc_release(struct lsmi_desc *desc);
/* Waits for the writes in progress, and takes switch_lock exclusively. */
static inline void lsmi_lock_exclusive(struct lsm_store *store)
{
    pthread_rwlock_wrlock(&store->write_gate);
    pthread_rwlock_wrlock(&store->switch_lock);
}

static inline void lsmi_unlock_exclusive(struct lsm_store *store)
{
    pthread_rwlock_unlock(&store->switch_lock);
    pthread_rwlock_unlock(&store->write_gate);
}

/* Returns the table without adding a reference, or NULL. The caller holds switch_lock or
 * write_gate, or is replaying the commit log. */
struct lsm_table *lsmi_table_lookup(struct lsm_store *store, struct base_uuid id);
/* Returns a reference to the table, or NULL if it does not exist. */
struct lsm_table *lsmi_table_acquire(struct lsm_store *store, struct base_uuid id);
/* References to the tables that a store had at one moment. */
struct lsmi_tables {
    struct lsm_table **items; /* NULL, with a count of 0, only if memory ran out */
    size_t count;
};
struct lsmi_tables lsmi_tables_acquire(struct lsm_store *store);
void lsmi_tables_release(struct lsmi_tables tables);

/* store.c. */

void lsmi_sstable_path(const struct lsm_store *store, uint64_t id, char path[LSMI_PATH_MAX]);
/* Returns the configuration for an output of the table, with the members that the store provides.
 * `desc` must outlive the output. */
struct lsmi_output_config lsmi_output_config_init(struct lsm_table *table,
                                                  const struct lsm_table_desc *desc);
/* Posts a job and counts it. The job's last step must call lsmi_job_done, after which the store may
 * be freed. */
void lsmi_job_post(struct lsm_store *store, struct base_job *job);
void lsmi_job_done(struct lsm_store *store);
/* Implements lsm_sstable.defer_removal. It declines a small file, and any file while the store is
 * stopping or its disk is full. */
bool lsmi_defer_removal(struct lsm_sstable *sst);
/* Sets the constant members of a job that is not with the executor. */
void lsmi_store_job_init(struct lsmi_store_job *job, struct lsm_store *store, const char *name,
                         int lane, enum base_step (*step)(struct base_job *base));
/* Ends a struct lsmi_store_job after its last step or its cancellation, as lsmi_job_done does. */
void lsmi_store_job_end(struct base_job *base);
/* Returns whether the store is closing or its executor is stopping. */
bool lsmi_is_stopping(struct lsm_store *store);
/* Returns the commit log position for the next record, which lies beyond all earlier records. */
uint64_t lsmi_store_position(struct lsm_store *store);
uint64_t lsmi_now_ns(struct lsm_store *store);

/* lsm/read/snapshot.c. */

/* Begins a change of at most `size` mutations, which read snapshots contain entirely or not at all.
 * Returns a number that no other change has. Until lsmi_change_end, the caller must neither block
 * nor begin another. */
static inline uint64_t lsmi_change_begin(struct lsm_store *store, uint64_t size)
{
    pthread_rwlock_rdlock(&store->change_lock);
    return atomic_fetch_add(&store->sequence, size) + size;
}

static inline void lsmi_change_end(struct lsm_store *store)
{
    pthread_rwlock_unlock(&store->change_lock);
}

/* Records that the current change affects the table. It must precede the effect. */
static inline void lsmi_change_note_table(struct lsm_table *table)
{
    const uint64_t seq = table->store->floor + 1;
    if (atomic_load_explicit(&table->changed_seq, memory_order_relaxed) != seq)
        atomic_store_explicit(&table->changed_seq, seq, memory_order_release);
}

struct lsmi_snapshots *lsmi_snapshots_new(struct lsm_store *store); /* NULL if out of memory */
/* Frees what the snapshots pin. Afterwards the caller waits for the store's jobs. */
void lsmi_snapshots_close(struct lsmi_snapshots *all);
void lsmi_snapshots_release(struct lsmi_snapshots *all); /* accepts NULL */
/* Preserves the table's present state for the snapshots that read it. The caller holds table->lock,
 * and is about to replace the version or to change whether the table is suspended. */
void lsmi_snapshots_pin_table(struct lsm_table *table);

/* lsm/read/read_cached.c. */

enum { LSMI_READS_PER_SAVE_CHECK = 1024 }; /* reads of a table between lsmi_cache_job_schedule() */
/* Starts the job that loads and saves the keys of the caches, if either is due. */
void lsmi_cache_job_schedule(struct lsm_store *store);

/* lsm/jobs/table_job.c. */

void lsmi_table_job_init(struct lsmi_table_job *job, struct lsm_table *table,
                         const struct lsmi_table_job_ops *ops);
/* Requests a run of the job. The caller holds table->lock and, if the result is true, must call
 * lsmi_table_job_post after releasing it. */
bool lsmi_table_job_request(struct lsmi_table_job *job);
void lsmi_table_job_post(struct lsmi_table_job *job);
/* Requests and posts the job, unless the table is dropped, the job is stopped, or the store is
 * closing or read-only. */
void lsmi_table_job_schedule(struct lsmi_table_job *job);
/* Waits until the work requested so far has completed or failed. */
BASE_MUST int lsmi_table_job_wait(struct lsmi_table_job *job, const struct lsm_wait *wait,
                                  struct base_err *err);

/* Returns whether a job of any table is waiting for a retry after failing with `code` (BASE_OK
 * matches any error). If so, copies the error to `err`, which may be NULL. */
bool lsmi_find_failing_job(struct lsm_store *store, int code, struct base_err *err);

/* lsm/transfer/snapshot.c. */

/* Returns when writes are not held. The caller holds write_gate shared, which is released while the
 * function waits. */
void lsmi_wait_while_held(struct lsm_store *store);

/* lsm/transfer/shipping.c. */

/* If the store ships its log, durably records there that the table is about to lose all rows but
 * those of the memtable `kept`, which may be NULL. Stops shipping if that cannot be recorded. The
 * caller holds manifest_lock. */
BASE_MUST int lsmi_ship_truncation(struct lsm_store *store, struct base_uuid table_id,
                                   const struct lsmi_memtable *kept, struct base_err *err);

/* changes.c. */

struct lsmi_group_entry {
    const uint8_t *start;    /* of the encoded mutation */
    struct lsm_table *table; /* NULL once the mutation has been applied */
    uint32_t bucket;         /* the top bits of its token (write.c) */
};
/* A validated group that has not been applied yet. */
struct lsmi_write_group {
    struct base_slice bytes;
    const struct lsmi_group_entry *entries;
    size_t count;
};

void lsmi_changes_init(struct lsm_store *store);
void lsmi_changes_close(struct lsm_store *store); /* drains the tables and ends capture */
void lsmi_changes_fini(struct lsm_store *store);
/* These start and end capturing the table's changes, if necessary. The caller holds no lock. */
BASE_MUST int lsmi_changes_start(struct lsm_table *table, struct base_err *err);
void lsmi_changes_stop(struct lsm_table *table);

/* Drains the buffers for a writer that found lsmi_changes_needs_drain true, and holds no lock. */
BASE_MUST int lsmi_changes_make_room(struct lsm_store *store, struct base_err *err);
/* Returns NOSPACE if the logs have no space for the group. The caller holds write_gate. */
BASE_MUST int lsmi_changes_admit(struct lsm_store *store, const struct lsmi_write_group *group,
                                 bool is_decided, struct base_err *err);
/* Appends the group to the commit log and captures it. After success the caller, which holds
 * write_gate, applies the group and passes *generation to lsmi_changes_end_write. */
BASE_MUST int lsmi_changes_begin_write(struct lsm_store *store,
                                       const struct lsmi_write_group *group, uint64_t *position,
                                       unsigned *generation, struct base_err *err);
static inline void lsmi_changes_end_write(struct lsm_store *store, unsigned generation)
{
    atomic_fetch_sub(&store->changes.writers[generation], 1);
}
/* Makes the table's log independent of the commit log records before `upto`. It must precede a
 * manifest edit that releases them. Once the log has been failing for a minute, it returns OK. */
BASE_MUST int lsmi_changes_save_upto(struct lsm_table *table, uint64_t upto, struct base_err *err);

/* Captures the commit log record in [position, end) for the logs that lack it. */
BASE_MUST int lsmi_changes_replay_group(struct lsm_store *store, uint64_t position, uint64_t end,
                                        struct base_slice group, struct base_err *err);
/* Durably records that all logs may lack changes, before a corrupt commit log is salvaged. */
BASE_MUST int lsmi_changes_note_salvage(struct lsm_store *store, struct base_err *err);
/* Removes the logs that no table wants, and saves the others. */
void lsmi_changes_finish_replay(struct lsm_store *store);

/* Starts the changes of a load. Sets *out to NULL if the table captures none. */
BASE_MUST int lsmi_changes_open_load(struct lsm_table *table, uint64_t sstable_id,
                                     struct lsmi_load_changes **out, struct base_err *err);
/* These precede and follow the manifest edit of a load, under manifest_lock, io_lock and the
 * exclusive write_gate. `load` may be NULL. *total_bytes sums the changes of the load's tables. */
enum lsmi_load_outcome { LSMI_LOAD_COMMITTED, LSMI_LOAD_FAILED, LSMI_LOAD_UNKNOWN };
BASE_MUST int lsmi_changes_prepare_load(struct lsm_table *table, struct lsmi_load_changes *load,
                                        uint64_t *total_bytes, struct base_err *err);
void lsmi_changes_end_load(struct lsm_table *table, struct lsmi_load_changes *load,
                           enum lsmi_load_outcome outcome);

/* Takes io_lock and finds a log that readers may see (change_readers.c). The caller holds no lock.
 * On failure the lock is released. */
BASE_MUST int lsmi_changes_lock_log(struct lsmi_changes *changes, const struct lsm_changes_at *at,
                                    struct lsmi_change_log **log, struct base_err *err);

/* write.c: the order of changes (lsm/cdc/effect.h). */

/* Records the timestamps of a load's SSTables. Returns whether the table may have newer data. */
bool lsmi_changes_note_load(struct lsm_table *table, struct lsm_sstable *const *sstables,
                            size_t count, int64_t now_us);
/* Appends the effect that one encoded mutation has on the table, or nothing if it has none. */
BASE_MUST int lsmi_changes_put_effect(struct lsm_table *table, struct base_slice mutation,
                                      struct base_buf *out, struct base_err *err);

/* lsm/jobs/flush.c. */

/* Switches to a new memtable and schedules a flush of the current one, unless that is empty.
 * With `force` an empty one is replaced too, so that later writes maintain the table's current
 * indexes. `switched` may be NULL. Returns NOMEM if memory runs out. */
BASE_MUST int lsmi_table_switch_memtable(struct lsm_table *table, bool force, bool *switched,
                                         struct base_err *err);
void lsmi_flush_init(struct lsm_table *table);
/* Returns the bytes by which the memtables may exceed their limit, for the tables that have not
 * filled them. */
static inline uint64_t lsmi_get_memtable_reserve(const struct lsm_store *store)
{
    return store->options.memtable_size_max / 8;
}

/* Starts flushes if the memtables or the commit log exceed their thresholds. */
void lsmi_flush_for_space(struct lsm_store *store);
/* Returns whether the commit log has exceeded its limit (lsm_options.commitlog_total_size). */
bool lsmi_is_log_too_large(struct lsm_store *store);
/* Picks a new random value for store->flush_size, and resets store->flush_threshold to it. */
void lsmi_flush_randomize_threshold(struct lsm_store *store);
/* Returns the lowest commit log position that an unflushed memtable needs, ignoring the memtable
 * `except` and the table `gone` (both may be NULL). The caller holds manifest_lock, and
 * switch_lock exclusively. */
uint64_t lsmi_find_oldest_needed_position(struct lsm_store *store,
                                          const struct lsmi_memtable *except,
                                          const struct lsm_table *gone);

/* lsm/jobs/page_out.c. */

/* Stops counting a memtable that leaves its table against the writers' limit, because readers may
 * pin it for a long time. `is_active` says that it was not awaiting a flush. The caller holds a
 * reference, and switch_lock exclusively. */
void lsmi_memtable_retire(struct lsm_store *store, struct lsmi_memtable *mt, bool is_active);

/* lsm/jobs/compaction_schedule.c. */

void lsmi_compact_init(struct lsm_table *table);
/* Starts the jobs for which work is due, and updates the table's lag. */
void lsmi_compact_schedule(struct lsm_table *table);
/* Returns the part of c->free_bytes that compactions may use. The rest is for the commit log and
 * for flushes. */
static inline uint64_t lsmi_get_usable_space(const struct lsmi_compact *c)
{
    return c->free_bytes - c->free_bytes / 8;
}

/* Returns the greatest size, in bytes, of the inputs of a small merge. */
static inline uint64_t lsmi_get_small_merge_limit(const struct lsm_store *store)
{
    return 4 * store->options.memtable_size_max;
}

/* lsm/jobs/compaction_choice.c. */

/* Returns the limit, in bytes, for one SSTable of the table. It grows with the store, to which the
 * caller may be about to add `added_bytes`, and for a table with a vector index with the disk. */
uint64_t lsmi_get_file_size_limit(const struct lsm_store *store, const struct lsm_table_desc *desc,
                                  uint64_t added_bytes);
/* Returns the limit, in bytes, for the inputs of a compaction of a table without a vector index. */
uint64_t lsmi_get_compaction_size_limit(const struct lsm_store *store);
/* Marks the SSTables of the requests that start now, and unmarks those of ended ones. `c` is the
 * job for requests. Under table->lock. */
void lsmi_update_requests(struct lsmi_compact *c);
/* Chooses and claims the inputs of the job's next compaction, and describes it in `c`. There may be
 * none. Fails only with NOMEM. */
BASE_MUST int lsmi_choose_compaction(struct lsmi_compact *c, const struct lsmi_version *version,
                                     struct base_err *err);
/* Returns false if the chosen inputs are already as the request wants them. It may read them. */
bool lsmi_is_compaction_needed(const struct lsmi_compact *c);
/* Returns a corrupt SSTable whose rewrite is due, or NULL. */
struct lsm_sstable *lsmi_find_sstable_to_salvage(const struct lsmi_version *version);
/* Returns the work that no job has claimed, whether it fits on the disk or not. Arms the timer. */
struct lsmi_due_compactions {
    bool has_salvage, has_automatic;
    uint64_t merge_count; /* of the strategy */
} lsmi_find_due_compactions(struct lsm_table *table);

/* lsm/jobs/maintenance.c. */

/* Accounts for `bytes` that a job has read, which may be 0. Returns the time until jobs may
 * continue, or 0 if they may now. */
uint64_t lsmi_throttle_charge(struct lsm_store *store, uint64_t bytes);

/* Records by how many sorted runs the table's compaction is behind. A small lag gives all
 * compactions normal priority, and one above LSMI_LAG_SLOWS_WRITERS also slows down the table's
 * writers. */
enum { LSMI_LAG_RAISES_PRIORITY = 6, LSMI_LAG_SLOWS_WRITERS = 24 };
void lsmi_set_compaction_lag(struct lsm_table *table, unsigned lag);
/* Delays a thread that has written `bytes` to a table with such a lag, until compaction has made
 * corresponding progress. Waits at most for `timeout_ns` and LSMI_POLL_NS. No lock may be held. */
void lsmi_slow_down_writer(struct lsm_store *store, unsigned lag, size_t bytes,
                           uint64_t timeout_ns);

/* Returns whether the table may start a compaction by itself now. */
bool lsmi_may_compact_automatically(struct lsm_table *table);
/* Requests a major compaction on behalf of `kind`. The caller holds table->lock, and afterwards
 * calls lsmi_compact_schedule. */
void lsmi_request_major(struct lsm_table *table, enum lsm_task_kind kind);
/* Adds the compaction that the job has just committed to the statistics and the history. */
void lsmi_record_compaction(const struct lsmi_compact *c, uint64_t output_bytes);
/* Requests a major compaction and waits for it, as lsm_compact does. */
BASE_MUST int lsmi_run_major(struct lsm_table *table, enum lsm_task_kind kind,
                             const struct lsm_wait *wait, struct base_err *err);
/* Makes `request` the job's request and waits until it is done, it is withdrawn, the job fails, or
 * `wait` (may be NULL) gives up. If it is then still the job's, calls `withdraw` under table->lock.
 * Returns BUSY with `busy_text` if the job has another request, and CORRUPT if the table has a
 * corrupt SSTable, which rewrites and rebuilds leave out. */
BASE_MUST int lsmi_run_request(struct lsmi_table_job *job, struct lsmi_request *request,
                               void (*withdraw)(struct lsm_table *table), const char *busy_text,
                               const struct lsm_wait *wait, struct base_err *err);
/* Returns the kind under which a major compaction runs that serves these kinds, which are bits. It
 * merges shards for LSMI_MERGING_KINDS, and otherwise only rewrites files with unowned rows. */
enum { LSMI_MERGING_KINDS = 1 << LSM_TASK_MAJOR_COMPACTION | 1 << LSM_TASK_TOMBSTONE_COMPACTION };
enum lsm_task_kind lsmi_get_major_kind(unsigned kinds);

/* Adds a table to store->dropped_ids (table.c). */
void lsmi_note_dropped_table(struct lsm_store *store, struct base_uuid id);

/* lsm/jobs/erasure.c. */

/* Returns whether the table has an erasure that overlaps the tokens [first, last]. */
bool lsmi_is_erasing(const struct lsm_table *table, int64_t first, int64_t last);
/* Withdraws the table's erasure, which is complete. The caller holds table->lock. */
void lsmi_end_erasure(struct lsm_table *table);

/* lsm/jobs/expiry.c. */

void lsmi_timer_init(struct lsm_store *store);
/* Makes sure that the timer starts the table's due work no later than at the monotonic time
 * `due_ns`. Has no effect before the commit log has been replayed, or in a read-only store. */
void lsmi_timer_arm(struct lsm_table *table, uint64_t due_ns);
/* Stops the timer and waits for a running wakeup. store->closing must be set. */
void lsmi_timer_stop(struct lsm_store *store);
struct lsmi_expiry_work {
    size_t expired_count;        /* SSTables that can be dropped without being read */
    struct lsm_sstable *rewrite; /* an SSTable that is due for a tombstone compaction, or NULL */
};
/* Returns the work that is due on `version`, and arms the timer for the next. Stores the SSTables
 * to drop in `expired`, which is NULL or has room for all of the version's. */
struct lsmi_expiry_work lsmi_expiry_find_work(struct lsm_table *table,
                                              const struct lsmi_version *version,
                                              const struct lsm_table_desc *desc,
                                              struct lsm_sstable **expired);
/* Returns whether these SSTables can still be dropped from the table's current version. The caller
 * holds manifest_lock, so that no SSTable is added before it commits. */
bool lsmi_expiry_can_drop(struct lsm_table *table, const struct lsm_table_desc *desc,
                          struct lsm_sstable *const *sstables, size_t count);
/* Returns whether everything in the SSTable expired or was deleted before `gc_before_s`. No read
 * can return data from such an SSTable, so it prevents no purging elsewhere. */
bool lsmi_is_expired(const struct lsm_sstable *sst, int64_t gc_before_s);
/* Records the first write to the active memtable. The caller is applying a mutation, as lsmi_apply
 * does. */
void lsmi_expiry_note_first_write(struct lsm_table *table);

/* lsm/jobs/index_job.c. */

void lsmi_index_job_init(struct lsm_table *table);
/* Starts the job if an SSTable lacks an index. */
void lsmi_index_schedule_build(struct lsm_table *table);
/* Withdraws the table's rebuild, if it has one. Under table->lock. */
void lsmi_index_stop_rebuild(struct lsm_table *table);
/* Drops an unreadable index file and schedules its rebuild. */
void lsmi_index_report_corrupt(struct lsm_table *table, struct lsm_sstable *sst,
                               const struct lsm_sstable *component);
/* Removes the SSTable's files for indexes that have been dropped in the meantime. Called under
 * manifest_lock once the SSTable is part of the table. */
void lsmi_index_prune(struct lsm_table *table, struct lsm_sstable *sst);
/* Removes the files of indexes that no table has. They remain after a crash between dropping an
 * index and removing its files. */
BASE_MUST int lsmi_index_remove_orphans(struct lsm_store *store, struct base_err *err);

/* disk_full.c. lsmi_space_note_job_error records that a job failed with NOSPACE, and ignores other
 * errors. lsmi_space_note_rejected_write records that a write was rejected for a full disk.
 * lsmi_space_note_success records that something was written, so the disk may no longer be full. */

void lsmi_space_note_job_error(struct lsm_store *store, int rc, const struct base_err *err);
void lsmi_space_note_rejected_write(struct lsm_store *store, const struct base_err *err);
void lsmi_space_note_success(struct lsm_store *store, bool by_write);
void lsmi_space_get_stats(struct lsm_store *store, struct lsm_stats *stats);

/* Close all open exports (lsm/transfer/export.c) and imports (lsm/transfer/import.c) before the
 * store closes. */

void lsmi_exports_close(struct lsm_store *store);
void lsmi_imports_close(struct lsm_store *store);

/* write.c. */

/* The capacity that `unapplied` gets when the store is opened. Groups are added to that buffer only
 * after an allocation has failed, when growing it would probably fail too. */
#define LSMI_UNAPPLIED_RESERVE ((1u << 20) + 4096)
/* Applies the rest of the mutation groups that were logged but ran out of memory in the memtables.
 * It must succeed before a read, a write or a memtable switch. The caller holds switch_lock or
 * write_gate. After NOMEM the next call tries again. */
BASE_MUST int lsmi_apply_deferred_groups(struct lsm_store *store, struct base_err *err);
/* Initializes the jobs that sync the commit log and preallocate its next segment. */
void lsmi_sync_job_init(struct lsm_store *store);
/* Applies one mutation that is logged at `position` (0 if it is not logged). The caller holds
 * switch_lock or write_gate, or is replaying the commit log. It has called lsmi_change_begin. */
BASE_MUST int lsmi_apply(struct lsm_table *table, const struct model_mutation *m, uint64_t position,
                         struct base_err *err);

/* Returns the SSTable's part of lsm_estimate_row_size(). If `cmd` is NULL, all rows count. */
uint64_t lsmi_estimate_sstable_row_size(const struct lsm_sstable *sst,
                                        const struct model_read *cmd);

#endif
