/* Structures and internal functions shared by all of node/. README.md describes the ownership
 * rules. */
#ifndef NODE_CORE_CORE_H
#define NODE_CORE_CORE_H

#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "base/clock.h"
#include "base/executor.h"
#include "base/message.h"
#include "catalog/catalog.h"
#include "cql/core/execution.h"
#include "model/row/transaction.h"
#include "model/schema/table.h"
#include "node/config/settings.h"
#include "node/core/guardrails.h"
#include "node/core/progress.h"
#include "node/core/types.h"
#include "node/os/guarded_fs.h"

struct base_degraded;
struct base_fs;
struct base_log;
struct lsm_options;
struct lsm_overlay;
struct lsm_spill;
struct lsm_store;
struct lsm_table;
struct lsm_table_desc;
struct model_source;
struct node;
struct node_config;
struct node_session;
struct nodei_cluster;
struct cassi_client;
struct nodei_attachment;
struct nodei_backend;
struct nodei_backups;
struct nodei_ipc_server;
struct nodei_pages;
struct nodei_write_call;

struct repl_meta_op;
struct ring_state;

/* Versions (versions.c). */

/* Loads the last known cluster membership from the catalog. Sets *ring to NULL if the node belongs
 * to no cluster; otherwise the caller releases it. */
BASE_MUST int nodei_ring_load(struct node *node, struct ring_state **ring, struct base_err *err);
/* Returns the range of protocol and format versions that this build supports. Tests can override it
 * with RINGLET_TEST_VERSIONS=LEAST-GREATEST. */
struct base_versions nodei_versions(void);
/* Returns VERSION if the directory contains, or may contain, data that only a later release
 * understands, or if its cluster has not been upgraded to the oldest supported release. Call it
 * before writing to a directory that has an identity. */
BASE_MUST int nodei_versions_check(struct node *node, struct base_err *err);

/* Timestamps (timestamp.c). */

/* The greatest write timestamp that was assigned to a table (timestamp_floors.c). */
struct nodei_floor {
    _Atomic uint64_t key; /* a hash of the table's id; 0 if the slot is free */
    _Atomic int64_t us;
};
#define NODEI_FLOORS 2048
#define NODEI_END_MARKS 1024

/* State in memory shared by all processes that use the directory (node/ipc/README.md). */
struct nodei_shared_state {
    _Atomic int64_t last_us;       /* the latest write timestamp issued */
    _Atomic int64_t limit_us;      /* persisted bound above all issued timestamps */
    _Atomic uint64_t schema_epoch; /* the owner's; NODEI_EPOCH_UNKNOWN after it has left */
    _Atomic uint64_t generation;   /* the owner's identity.generation */
    _Atomic int64_t reference_us;  /* see base/timestamp/trusted_time.h */
    _Atomic uint64_t tolerance_us; /* the owner's clock_offset_fail_threshold */
    /* Nonzero if the owner runs as a member of a cluster. It is NODEI_CLUSTER_CHECKS_COMMITS once
     * all members support that, also in a coordinator-only node, and NODEI_CLUSTER_IS_STARTING
     * until the owner knows whether they do. */
    _Atomic uint64_t is_cluster_member;
    /* Release 0.4.0 reads these. They are INT64_MAX and 1, so that its clients announce the commits
     * that depend on reads, which the owner then refuses. */
    _Atomic int64_t old_written_us;
    _Atomic uint64_t old_written_generation;
    /* 1 if the arrays may be used. Memory that release 0.4.0 has created ends before them. */
    _Atomic uint64_t has_floors;
    _Atomic uint64_t uses_floors; /* 1 once a process has found last_us far ahead of its clock */
    /* A standalone store counts a write after it has its final timestamps and before it is visible.
     * No stored timestamp that is not from the clock exceeds `given_max_us`. */
    _Atomic uint64_t write_count;
    _Atomic int64_t given_max_us;
    struct nodei_floor floors[NODEI_FLOORS];      /* a hash table */
    _Atomic uint64_t ended_txns[NODEI_END_MARKS]; /* see nodei_find_end_mark() */
};
#define NODEI_EPOCH_UNKNOWN UINT64_MAX
#define NODEI_CLUSTER_IS_MIXED 1
#define NODEI_CLUSTER_CHECKS_COMMITS 2
#define NODEI_CLUSTER_IS_STARTING 3
/* Operations that are forwarded when another process owns the directory (node/ipc/client.c). The
 * owner is the process that holds the directory's lock and runs its store. Other processes attach
 * to it and send it their requests. */
struct nodei_remote_owner_ops {
    void (*follow_schema)(struct node *node); /* called when the owner's epoch differs */
    void (*renew_timestamps)(struct node *node);
    /* `caller` is checked for interrupts, and may be NULL. */
    int (*admin)(struct node *node, struct node_session *caller, const char *command,
                 const char *const *args, size_t arg_count, struct base_buf *json,
                 struct base_err *err);
};

/* When the rows of a standalone store were last committed, as values of the timestamp counter
 * (node/session/commit_order.c). */
#define NODEI_COMMIT_SLOTS 16384
struct nodei_commit_times {
    _Atomic int64_t any_us;                       /* the last commit */
    _Atomic int64_t unlisted_us;                  /* the last one that is missing from the slots */
    _Atomic int64_t contended_us;                 /* the last one that may have been late */
    _Atomic int64_t slots_us[NODEI_COMMIT_SLOTS]; /* by the hash of a row or a partition */
};

/* The persisted upper bounds on issued write timestamps, which keep timestamps increasing across
 * restarts. The short limit is in an unsynced file and survives a crash of the process. The durable
 * limit is in the catalog and survives a crash of the machine. */
#define NODEI_TIMESTAMP_FLOOR_KEY "timestamp_floor_us" /* the durable limit in the catalog */
struct nodei_timestamps {
    atomic_bool renewal_posted;
    atomic_bool has_unsaved_floors; /* `renewal` must also save the floors */
    pthread_mutex_t mutex;          /* held while the short limit is renewed */
    /* Held while the durable limit is renewed. Acquired after `mutex`. */
    pthread_mutex_t durable_mutex;
    _Atomic int64_t short_us, durable_us; /* persisted limits (base/timestamp/timestamp.h) */
    uint64_t boot;                        /* a hash of the kernel's boot id; 0: unknown */
    /* In an attached process: the monotonic time until which it may issue timestamps without
     * checking that the owner is still the same. */
    _Atomic uint64_t lease_end_ns;
    struct base_job renewal; /* renews the durable limit in the background */
};
/* Reads the limits and waits until the clock has passed them (base/timestamp/timestamp.h). The
 * clock, catalog and executor of the node must be open. */
BASE_MUST int nodei_timestamps_open(struct node *node, struct base_err *err);
/* Persists the exact next timestamp, so that the next start does not have to skip ahead. */
void nodei_timestamps_close(struct node *node);
/* Raises the persisted limit above the latest timestamp, if necessary. The owner calls it for
 * itself and on behalf of attached processes. */
void nodei_timestamps_renew(struct node *node);
/* Returns a timestamp for local bookkeeping, which needs order but not the time of day. While the
 * node's peers have not confirmed its clock, the result is just the previous timestamp plus one. A
 * clock that is far ahead would otherwise raise all later timestamps, which never decrease.
 * Thread-safe. */
int64_t nodei_take_sequence(struct node *node);

/* Has the background job save the floors. Does nothing unless this process owns the directory. */
void nodei_timestamps_save_floors_soon(struct node *node);

/* Timestamp floors (timestamp_floors.c). */

/* Sets the floors of the stored tables. Call it after commit log replay, and before serving
 * anyone. If `is_counter_new` is set, no other process has the counter, and it may be lowered. */
BASE_MUST int nodei_floors_open(struct node *node, bool is_counter_new, struct base_err *err);
/* Writes the floors to the catalog, and logs a failure. */
void nodei_floors_save(struct node *node);
/* Adds the tables whose floors are far ahead of the clock to `report`, or logs them if it is
 * NULL. */
void nodei_floors_report(struct node *node, struct base_degraded *report);

/* Trusted time (clock.c): the wall clock, checked against a reference time. */

/* Sets up `clock` and `store_clock`. They can be read once `shared_state` is set. */
void nodei_clocks_init(struct node *node);
/* Publishes a reference (base/timestamp/trusted_time.h) to all threads and attached processes. */
void nodei_set_time_reference(struct node *node, int64_t reference_us);

/* The counter id: the host id of this node's counter shards (counter_id.c). */

struct nodei_counter_id {
    struct base_uuid host;
    /* Set once this process has applied a counter update under `host`. Otherwise
     * nodei_counter_id_close() does not save the id. */
    atomic_bool counts;
    bool
        is_reused; /* `host` is reused from a clean shutdown, so the store has all of its updates */
    bool closed_cleanly; /* the store was closed without losing data */
};
/* Reuses the counter id of the last clean shutdown, or generates a new one. Call it before opening
 * the store. */
BASE_MUST int nodei_counter_id_open(struct node *node, struct base_err *err);
/* Saves the counter id if the store was closed cleanly. Call it after closing the store. */
void nodei_counter_id_close(struct node *node);

/* The node. */

enum nodei_state { NODEI_OPENING, NODEI_OPEN, NODEI_CLOSING };

/* The CQL reads that passed one of the tombstone thresholds. At most one per second is logged. */
struct nodei_tombstone_reports {
    _Atomic uint64_t count;
    _Atomic uint64_t logged_second; /* 1 + the monotonic second of the last log message */
};

/* Zeroes `member` and all later members of *object, which has the given type. */
#define NODEI_ZERO_FROM(object, type, member)                                                      \
    memset((char *)(object) + offsetof(type, member), 0, sizeof(type) - offsetof(type, member))

/* One open data directory, or one client of a cluster. All callers in a process share it. A forked
 * child inherits the members before `is_stopping` (node/fork.c). */
struct node {
    const struct nodei_lifecycle *lifecycle;
    /* Protected by the registry's mutex: */
    LIST_ENTRY(node) in_registry;
    int refs;
    enum nodei_state state;
    dev_t dir_dev; /* with dir_ino, identifies the directory under any path */
    ino_t dir_ino;
    atomic_bool forked; /* unusable in this child, as is a parent's temporary node */
    /* The number of forks that the node has gone through. A read records it when it is opened, and
     * is invalid once the value differs. */
    unsigned age;

    char *dir;                       /* the canonical path, or the URL of `location` */
    struct node_location *location;  /* owned; NULL unless the node is a client of a cluster */
    struct base_buf client_key;      /* identifies a client in the registry */
    bool uses_environment;           /* see struct node_credentials */
    atomic_bool is_cluster_replaced; /* see node_is_cluster_replaced() */
    /* The options passed by the caller, excluding defaults and files, as NUL-terminated name=value
     * strings. */
    struct base_buf options_given;
    bool temporary; /* the directory is removed at the last release */
    struct nodei_settings settings;
    struct cql_limits cql_limits; /* derived from `settings` */
    struct base_log *log;
    void (*report_wait)(const char *reason); /* see struct node_config */
    const struct node_features *features;    /* likewise */
    struct base_fs *fs;
    struct base_clock *clock; /* returns trusted time (clock.c) */
    /* `clock` points to the first. The second is the store's, and returns 0 while the time is
     * unconfirmed, so that nothing expires. */
    struct base_clock trusted_clock, store_clock;
    struct base_random *random;
    struct model_schema *schema;
    _Atomic uint64_t schema_epoch; /* the epoch of `schema` */
    _Atomic size_t view_count;     /* the number of materialized views in `schema` */
    struct nodei_shared_state *shared_state,
        own_shared_state; /* the target of shared_state unless memory is shared */
    int shared_state_fd;
    /* `schema` has a transactional table; if not, lookups are skipped */
    _Atomic bool transactional;
    _Atomic uint64_t conflict_digest;   /* what the last checked commit that failed had expected */
    _Atomic bool has_feeds;             /* likewise for a table with cdc = true */
    _Atomic bool has_outboxes;          /* likewise for a table that is being pushed */
    _Atomic uint64_t write_fence_bound; /* model_schema_get_fence_bound() of the schema */
    LIST_HEAD(, node_session) sessions;
    struct nodei_guardrails guardrails;

    /* A coordinator-only node has no directory lock, catalog or store, and `dir` holds the URL of
     * its contact points. */
    bool coordinator_only;
    struct cassi_client *foreign; /* client of a cluster over the native protocol */
    _Atomic(const struct nodei_backend *) backend; /* see node/session/backend.h */
    /* Reading without owning the directory (docs/decisions/0041): */
    atomic_bool is_reader; /* the node does not become the owner before node_enable_writes */
    /* No owner is reachable, so this process reads the directory's files itself, through a
     * read-only secondary instance (see `is_secondary`). */
    atomic_bool reads_files;
    /* This is a secondary instance, as in RocksDB: it opens the catalog and the store read-only. */
    bool is_secondary;

    /* The members from here on belong to one process. A forked child zeroes them. */
    atomic_bool is_stopping;       /* the node is being closed, so long commands must end */
    atomic_bool must_reconnect;    /* a forked client has not reached its cluster yet */
    int lock_fd;                   /* holds the directory's lock, or is -1 */
    struct nodei_guarded_fs guard; /* implements `fs`; armed while this process owns `dir` */
    struct nodei_cluster *cluster; /* NULL if standalone or if `foreign` is set */
    struct base_executor *executor;
    struct cat_catalog *catalog;
    struct lsm_store *store;
    struct nodei_backups *backups; /* backup/local/shared.h; set in the owner */
    /* These are set once the process has had a standalone store open (node/conflict/). */
    struct nodei_conflicts *conflicts;
    const struct nodei_backend *store_backend; /* equals `backend` while it still has */
    struct cat_identity identity;
    struct base_mono_ns started;
    struct nodei_timestamps timestamps;
    struct nodei_commit_times commit_times;
    struct nodei_counter_id counter_id; /* the host id under which this node updates counters */
    /* key_counters.h: those of this process and those of the store; NULL until they are needed */
    _Atomic(struct nodei_key_counter *) key_counters[2];

    pthread_mutex_t ddl_mutex; /* serializes schema changes; held during I/O */
    /* Work that was deferred because the disk was full (schema.c): a TRUNCATE that the store has
     * not completed, and the removal of rows that are stale after an exclusion from repair.
     * `truncation_job` retries the TRUNCATE while `is_truncation_posted` is set. All are modified
     * under ddl_mutex. */
    atomic_bool has_unfinished_truncation;
    bool has_stale_rows, is_truncation_posted;
    struct base_job truncation_job;
    pthread_mutex_t schema_mutex;   /* protects the `schema` pointer; held briefly */
    pthread_mutex_t sessions_mutex; /* protects `sessions` */
    _Atomic(const struct nodei_remote_owner_ops *)
        /* The operations that are forwarded to the process that owns the store. NULL if this
         * process is the owner, so it also serves as the test for "another process owns the
         * store". */
        remote_owner;

    /* Standalone: held across the read and the write of a table that has materialized views. */
    pthread_mutex_t views_mutex;
    pthread_mutex_t build_mutex;   /* standalone: held while a materialized view is built */
    _Atomic uint64_t view_builds;  /* counts the starts and the ends of such builds */
    _Atomic uint64_t transactions; /* number of non-empty transactions committed */
    struct nodei_tombstone_reports tombstone_warnings, tombstone_failures;
    /* Sharing the directory between processes (node/ipc/): */
    struct nodei_ipc_server *sharing;    /* set in the owner */
    struct nodei_attachment *attachment; /* set in an attached process */
    /* Write-locked, also during I/O, while the store changes owner. Code that uses the store
     * outside a session takes the read lock. */
    pthread_rwlock_t owner_lock;
    uint64_t *generation_copy;        /* in the file of the last writes if that is open */
    atomic_bool has_own_generation;   /* nodei_begin_generation() has succeeded for this owner */
    pthread_mutex_t generation_mutex; /* held while that function changes `identity` */
    struct nodei_progress progress;   /* the owner's copy of store/PROGRESS, or zeros */
};

/* Returns true if write timestamps come from the clock and the floors. They can then not be
 * compared with values of the counter. */
static inline bool nodei_uses_floors(const struct node *node)
{
    return atomic_load(&node->shared_state->uses_floors) != 0;
}

/* Lifecycle callbacks, implemented in node/open.c, for the registry, which counts the references.
 * `start` turns a newly allocated node that has its directory and settings but no ports into a
 * working one. `stop` reverses that, also after a partial start. */
struct nodei_daemon;
enum nodei_fork_phase { NODEI_FORK_BEFORE, NODEI_FORK_PARENT, NODEI_FORK_CHILD };
struct nodei_lifecycle {
    int (*start)(struct node *node, const struct nodei_daemon *daemon, struct base_err *err);
    void (*stop)(struct node *node);
    /* Attaches to a new owner, or becomes the owner, after the previous one has gone. Called with
     * owner_lock held. */
    int (*replace_owner)(struct node *node, struct base_err *err);
    void (*fork)(struct node *node, enum nodei_fork_phase phase);
    /* Gives up the directory to a daemon, if possible. No attached process is being served any
     * more. */
    void (*yield)(struct node *node);
    /* Implements node_enable_writes for a node whose is_reader is set. */
    int (*enable_writes)(struct node *node, struct base_err *err);
    /* Connects a node whose must_reconnect is set. `session` is checked for interrupts. */
    int (*reconnect)(struct node *node, const struct node_session *session, struct base_err *err);
};

/* Returns a new reference to the open node that matches `config`, or starts one through
 * `lifecycle`. `daemon` may be NULL. Thread-safe. */
BASE_MUST int nodei_registry_open(const struct nodei_lifecycle *lifecycle,
                                  const struct node_config *config,
                                  const struct nodei_daemon *daemon, struct node **out,
                                  struct base_err *err);
/* Initializes the zeroed members that belong to one process, including the mutexes and owner_lock.
 * nodei_destroy_locks() destroys those. */
void nodei_init_process_state(struct node *node);
void nodei_destroy_locks(struct node *node);
/* Prepares the owner for its first write: starts the store's threads, and durably increments the
 * generation, which tells later owners that the state left by earlier ones is outdated. Once it has
 * succeeded, further calls do nothing. Returns LIMIT or an error of the catalog. Thread-safe. */
BASE_MUST int nodei_begin_generation(struct node *node, struct base_err *err);
/* Works like pthread_cond_wait(), but returns after `timeout_ns`, which is less than a second. */
void nodei_cond_wait_for(pthread_cond_t *cond, pthread_mutex_t *mutex, long timeout_ns);
BASE_MUST int nodei_check_usable(const struct node *node,
                                 struct base_err *err); /* CLOSED if node_is_forked() */
/* Like nodei_check_usable(), but also connects a forked client to its cluster, which may block and
 * fail like nodei_backend.wait. Every request of a session must begin with it. */
BASE_MUST int nodei_begin_request(const struct node_session *session, struct base_err *err);
/* Implements GET /healthz. Returns STOPPED if the store has stopped writing, NOSPACE if it recently
 * rejected a write because the disk was full, and OK otherwise. */
BASE_MUST int nodei_check_health(struct node *node, struct base_err *err);
struct base_random *nodei_random(struct node *node);
void nodei_listen_address(const struct node *node, char *address,
                          size_t size); /* writes e.g. "127.0.0.1:7000" */
struct base_uuid nodei_uuid_v4(struct base_random *random);
/* Returns `rc`, the result of reading an optional entry of the catalog. NOTFOUND becomes OK, and
 * clears `err`. */
BASE_MUST int nodei_allow_missing(int rc, struct base_err *err);

/* Sessions (node/session/session.c). */

/* A session's cached reference to a table in the store. It is valid for one schema epoch. */
struct nodei_table_ref {
    struct base_uuid id;
    uint64_t epoch; /* 0: the slot is unused */
    struct lsm_table *table;
    bool durable;  /* the keyspace's durable_writes */
    bool is_built; /* the table is a materialized view that is known to be complete */
};
#define NODEI_TABLE_REFS 8

/* Totals of the buffered writes that have passed the checks of node/session/write_checks.h. */
struct nodei_write_totals {
    size_t len;             /* the checked prefix of the transaction's buffer, in bytes */
    size_t partition_count; /* distinct partitions; counted only if a limit may apply */
    bool is_checked;        /* a write is known to need a checked commit */
    int consistency;        /* the level at which availability was checked */
    bool transactional;     /* a transactional table is written */
    /* The native protocol's batch, maintained by nodei_backend.check_batch: */
    bool multi_partition;
    size_t statement_count;
    size_t message_size; /* bytes of the request */
    size_t data_size;    /* upper bound of the bytes that count for batch_size_fail_threshold */
    size_t counter_deletions_len; /* the prefix of the buffer that has all deletions of counters */
    uint64_t schema_epoch; /* of the last schema that a read found to fit the buffered writes */
};

/* A cached, successful availability check. */
struct nodei_available_keyspace {
    uint64_t key;        /* hash of the keyspace name and the consistency level */
    uint64_t expires_ns; /* monotonic */
    bool all_partitions; /* false: some token range lacks replicas, so each write is checked */
};

/* The state of node/session/write_checks.c that savepoints do not restore. */
struct nodei_write_checks {
    struct nodei_available_keyspace available[8];
    uint64_t cluster_size_max; /* from the latest availability check */
    uint64_t
        partitions[MODEL_TRANSACTION_PARTITIONS_MAX + 1]; /* hashes of the written partitions */
    struct base_err abort_cause;                          /* valid while txn.aborted is set */
};

struct nodei_savepoint { /* the state that ROLLBACK TO restores */
    int level;
    size_t len;   /* bytes in the transaction's buffer; 0 if the savepoint precedes a spill */
    size_t count; /* mutations in the transaction */
    /* The overlay's position at the savepoint. It is valid only after the overlay, which is filled
     * lazily, has received the first `len` bytes of the buffer. */
    uint64_t overlay_mark;
    struct nodei_write_totals tally;
    bool is_passed; /* a later write has been sent (nodei_txn_send_selected()) */
};

/* A buffered mutation that a condition on its row protects (node/session/guards.c). */
struct nodei_guard {
    size_t offset;      /* in the transaction's buffer */
    bool is_absent;     /* the row must be absent; otherwise it must be as it was read */
    bool must_be_alone; /* the commit may write no other partition */
};

/* The partitions in a transaction's buffer (node/session/written_tokens.c). */
struct nodei_written_tokens {
    uint64_t *slots;
    size_t count, cap; /* used slots, and all slots: 0 or a power of two */
    size_t upto;       /* bytes of the buffer that have been added */
};

/* How a standalone store orders a commit (node/session/commit_order.h). A zeroed struct keeps all
 * its timestamps. The flags are sent to the owner beside those of NODEI_REQUEST_WRITE. */
enum {
    NODEI_ORDER_BY_CLOCK = 32,     /* the timestamps are from the clock, except as `given` says */
    NODEI_ORDER_RESENT = 64,       /* an owner that has died may have written the commit */
    NODEI_ORDER_NEEDS_EMPTY = 128, /* see NODE_WRITE_EMPTY_TABLE */
};
struct nodei_order {
    uint8_t flags;
    /* One byte for each mutation, which is 1 if it keeps its timestamps. Trailing zeros may be
     * omitted. The runs of a spill have a flag of their own instead. */
    struct base_slice given;
};

/* The last mutation of a transaction's buffer, if it may take more tombstones
 * (node/session/deletion_runs.h). The offsets and lengths are in bytes of that buffer. */
struct nodei_deletion_run {
    struct base_uuid table_id;
    size_t pkey_at, pkey_len;
    size_t count_at;          /* of the number of rows */
    size_t ckey_at, ckey_len; /* of the last row */
    size_t end;               /* there is no run unless this is the buffer's length, and not 0 */
};

/* A session's transaction, which buffers its writes until the commit. */
struct nodei_txn {
    bool open;
    bool durable;        /* a written keyspace has durable_writes */
    struct base_buf buf; /* encoded mutations, in order */
    size_t count;        /* number of mutations, including those in `spill` */
    /* The first `spilled_count` mutations, which have moved from `buf` to temporary files
     * (node/session/spill.c). NULL if there are none. */
    struct lsm_spill *spill;
    size_t spilled_count;
    bool stays_in_memory; /* the transaction does not try to spill before `buf` is full */
    /* The first write, if it came in a reference-counted buffer. It is included in `count` but has
     * not been copied to `buf` yet. */
    struct base_shared *first;
    struct base_slice first_mutations;
    int consistency;                    /* in a cluster: the strongest level of any write */
    bool counts;                        /* the writes are counter updates */
    struct nodei_savepoint *savepoints; /* the open savepoints */
    size_t savepoint_count, savepoint_cap;
    /* lets reads see the buffered writes; NULL until the transaction's first read */
    struct lsm_overlay *overlay;
    struct nodei_written_index *written_index; /* NULL until the first index lookup */
    size_t overlay_upto;                       /* bytes of `buf` applied to the overlay */
    struct nodei_guard *guards;                /* in ascending order of their offsets */
    size_t guard_count, guard_cap;
    bool guards_are_local;     /* every guarded write requested LOCAL_SERIAL */
    bool has_given_timestamps; /* a write may have a timestamp that is not from the clock */
    bool sets_writetime;       /* the application has chosen one */
    bool needs_empty_table;    /* a write had NODE_WRITE_EMPTY_TABLE */
    uint8_t *given;            /* as in struct nodei_order, for the mutations in `buf` */
    size_t given_count, given_cap;
    bool is_local_serial;        /* every write has requested LOCAL_SERIAL */
    uint64_t write_count_before; /* nodei_shared_state.write_count when it was opened */
    int64_t began_us;            /* the timestamp counter at that time */
    bool was_raised;             /* the latest chunk of unlogged mode got the time of its commit */
    struct nodei_write_totals tally;
    struct nodei_deletion_run run;
    /* Nonzero only while a read is being opened (node/session/overwrite.c). The read adds it to the
     * timestamps of the buffered writes, so that they supersede the stored data. */
    uint64_t read_shift_us;
    bool has_stored_chunk; /* in unlogged mode */
    bool has_sent;         /* nodei_txn_send_selected() has sent a write */
    bool aborted;          /* a write was rejected: the transaction can only be rolled back */
};

/* A session's state for groups of reads (node_read_group_begin()). */
struct nodei_read_group {
    bool is_open;
    struct nodei_pages *first, *last; /* the reads that the backend has not submitted yet */
    /* The table of the latest grouped read, and how many consecutive ones have had a small
     * result. */
    struct base_uuid table_id;
    uint64_t small_count;
};

struct node_session {
    struct node *node;
    struct nodei_checked_reads *checked; /* node/session/read_validation.c; NULL: none */
    enum node_read_scope read_scope;
    /* Set by node_session_on_transactional_access; may be NULL. */
    int (*before_transactional)(void *ctx, bool writes, struct base_err *err);
    void *before_transactional_ctx;
    const struct node_tracker *tracker; /* may be NULL */
    void *tracker_ctx;
    struct nodei_record *record;       /* what has been read from a cluster, or NULL */
    struct nodei_held *held;           /* the Paxos promises of its statement, or NULL */
    bool must_record;                  /* the current read joins it, whatever the tracker says */
    bool uses_guards;                  /* see node_txn_uses_guards() */
    struct nodei_read_values *values;  /* what SQL has read for guards, or NULL */
    struct nodei_isolation *isolation; /* node/session/isolation.c; NULL until it is needed */
    struct nodei_txn_state *txn_state; /* set while the session uses a snapshot (node/conflict/) */
    uint64_t busy_timeout_ns;          /* applies if there is no tracker */
    uint64_t client_id;                /* of the process that the session serves, or 0 */
    bool opens_store;                  /* it may enter the store before the backend is switched */
    bool skips_tracking;               /* the current read is not of the store */
    bool is_testing_existence;         /* the current read is that of a conditional insert */
    struct node_read *existence_read;  /* for conditional inserts; kept for reuse */
    LIST_ENTRY(node_session) in_node;  /* links in node->sessions */
    char keyspace[MODEL_NAME_LEN_MAX + 1]; /* set by USE */
    bool uses_default_keyspace;            /* applies while `keyspace` is empty */
    /* Returns the error for a cluster that lacks the default keyspace; may be NULL. */
    int (*explain_missing_keyspace)(struct node_session *session, struct base_err *err);
    bool (*interrupted)(void *ctx); /* returns true to cancel the current operation; may be NULL */
    void *interrupt_ctx;
    int (*check_write)(void *ctx, struct base_err *err); /* may be NULL */
    void *check_write_ctx;
    bool is_external; /* created by a caller and holds a node reference; false if internal */
    bool unlogged;    /* commits are unlogged batches (node_session_set_batch()) */
    bool needs_flush; /* a write since `txn` began may have bypassed the commit log */
    struct nodei_txn txn;
    bool is_timestamp_given;  /* the write that nodei_write() is accepting keeps its timestamps */
    struct nodei_order order; /* describes the write that the backend is executing */
    uint64_t admitted_epoch;  /* of the oldest unsent write (node/session/fence.h), or 0 */
    struct nodei_write_checks checks; /* cached results for the checks of buffered writes */

    /* The members from here on belong to one process. A forked child zeroes them. */
    /* 0 outside the store; otherwise 1 + the schema epoch that the session saw on entry. */
    _Atomic uint64_t entered_epoch;
    struct nodei_table_ref refs[NODEI_TABLE_REFS];
    uint64_t write_epoch; /* standalone: the schema epoch when the current write began, or 0 */
    struct nodei_commit *commit;       /* standalone: the running commit, which holds locks */
    struct nodei_store_txn *store_txn; /* the owner's record of `txn_state`, or NULL */
    struct nodei_fences *fences;       /* the write fences that it holds, or NULL */
    size_t open_reads;
    struct nodei_read_group read_group;
    struct nodei_write_call *write_call; /* in a cluster: kept for reuse */
    struct model_source *spare_read;     /* standalone: a store's read without pins, or NULL */
    struct nodei_written_tokens written_tokens;
};
/* Creates an internal session, such as those of the cluster's worker threads. It holds no reference
 * to the node. Free it with nodei_session_internal_free(). */
BASE_MUST int nodei_session_internal_new(struct node *node, struct node_session **out,
                                         struct base_err *err);
void nodei_session_internal_free(struct node_session *session);

/* Enter and leave the store. In between, every table that was in the schema on entry keeps its
 * lsm_table, because DROP waits for the session. Keep the section short, and do not call user code
 * in it. */
void nodei_enter_store(struct node_session *session);
void nodei_leave_store(struct node_session *session);
/* Calls nodei_enter_store() if this process still owns a standalone store. Otherwise returns
 * CLOSED, and the request is repeated with the node's new backend. */
BASE_MUST int nodei_store_enter(struct node_session *session, struct base_err *err);
/* Looks up the table in the store. Returns NOTFOUND if it was dropped. Call it only between
 * nodei_enter_store() and nodei_leave_store(). */
BASE_MUST int nodei_table_find(struct node_session *session, const struct model_table *table,
                               struct nodei_table_ref *out, struct base_err *err);
/* Sets is_built in the session's cached reference to the view, if it has one. Call it only between
 * nodei_enter_store() and nodei_leave_store(). */
void nodei_table_mark_built(struct node_session *session, const struct model_table *view);
/* Waits until all sessions that entered the store before `epoch` have left. Call it after
 * publishing `epoch`. */
void nodei_wait_for_sessions(struct node *node, uint64_t epoch);
/* Invalidates the cached table references of all sessions. The store must be closed, with no
 * session inside. */
void nodei_invalidate_table_refs(struct node *node);
/* Returns how long the session waits for the locks of another. This may run SQL. */
#define NODEI_BUSY_TIMEOUT_DEFAULT_NS UINT64_C(5000000000)
static inline uint64_t nodei_get_busy_timeout_ns(const struct node_session *session)
{
    return session->tracker ? session->tracker->get_busy_timeout_ns(session->tracker_ctx)
                            : session->busy_timeout_ns;
}
static inline bool nodei_interrupted(const struct node_session *session)
{
    return session->interrupted && session->interrupted(session->interrupt_ctx);
}

/* Schema (schema.c). */

/* Loads the schema from the catalog and opens its tables in the store. Call it before commit log
 * replay. */
BASE_MUST int nodei_schema_open(struct node *node, struct base_err *err);
/* Completes a schema change that a crash interrupted between the catalog and the store, and records
 * the progress. Call it after commit log replay. Work that fails for lack of disk space is
 * deferred, and the result is then OK. */
BASE_MUST int nodei_schema_recover(struct node *node, struct base_err *err);
/* Returns whether the table was truncated between two of its snapshots. */
bool nodei_was_truncated(const struct model_table *before, const struct model_table *after);
/* Makes the store refuse or discard the earlier writes of every table that was truncated between
 * the two schemas. Call it before the tables' data is removed and before `after` is published. */
void nodei_refuse_truncated_writes(struct lsm_store *store, const struct model_schema *before,
                                   const struct model_schema *after);
/* A metadata log entry or snapshot as it affects one node's store. All pointers are borrowed. */
struct nodei_ring_change {
    struct lsm_store *store;
    struct base_log *log;
    struct base_uuid host_id;
    const struct model_schema *schema_before, *schema_after;
    struct ring_state *ring_before, *ring_after;
};
/* Removes old rows from the ranges that the node gains, because they may have been deleted while
 * other nodes owned the range. If the change excludes the node from repair, so that the others may
 * purge tombstones that it has not received, also preserves its files in a separate directory for
 * the operator (node/core/stale_data.c). Call it before the change is recorded, because after a
 * crash the old rows could not be distinguished from new ones. It may wait for a major
 * compaction. */
BASE_MUST int nodei_discard_before_change(const struct nodei_ring_change *change,
                                          struct base_err *err);
/* Removes the rows that a node must fetch again because it is excluded from repair. Call it after
 * the change is recorded and before it is published, and at every start with ring_before NULL. */
BASE_MUST int nodei_discard_after_change(const struct nodei_ring_change *change,
                                         struct base_err *err);
/* Fills the options that every store of the node has, whether it writes or only reads. `dir` is the
 * store's directory and is borrowed. */
void nodei_store_options_init(struct node *node, const char *dir, struct lsm_options *options);
/* Passes the cdc_* options to the store, which has no open table yet (change_logs.c). */
BASE_MUST int nodei_change_logs_configure(struct node *node, struct base_err *err);

/* Makes `schema` the current snapshot and publishes its epoch. Takes over the reference. */
void nodei_schema_publish(struct node *node, struct model_schema *schema);
/* Adopts a snapshot received from the directory's owner, unless it is already outdated. Takes over
 * the reference. */
void nodei_schema_follow(struct node *node, struct model_schema *schema);
/* Applies a log entry that the cluster has chosen (REPL_META_APPEND), or installs a metadata
 * snapshot in place of the local log (REPL_META_INSTALL). On success the change is durable, applied
 * to the store and published. */
BASE_MUST int nodei_schema_append(struct node *node, const struct repl_meta_op *op,
                                  struct base_err *err);
#define NODEI_CHANGE_SIZE_MAX (64u << 20)
/* Appends `entry` to the catalog's log, applies `change` to the store and publishes `after`, which
 * is borrowed. `ring` is the encoded membership after the change, or empty. The caller holds
 * ddl_mutex. */
BASE_MUST int nodei_schema_apply_change(struct node *node, const struct model_change *change,
                                        struct base_slice entry, struct base_slice ring,
                                        struct model_schema *after, struct base_err *err);

/* The cluster (node/cluster/cluster.c, node/session/backend_cluster.c). node->cluster is NULL on a
 * standalone node. */

/* The number of stages (thread pools) of a replica. tpstats lists them under Cassandra's
 * names. */
#define NODEI_STAGES 5
struct nodei_stage_stats {
    const char *name;
    uint64_t active, pending, completed; /* operations that are running, queued and finished */
    uint64_t threads, threads_max;       /* threads that have been started, and their limit */
};
/* Buffers larger than this are freed instead of being reused for the next request. */
#define NODEI_KEEP_BYTES (1u << 20)

#endif
