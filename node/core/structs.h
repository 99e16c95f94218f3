/* The definition of struct node, and of the types that it embeds. README.md describes the ownership
 * rules. Features may use only the members that parts.h lists. */
#ifndef NODE_CORE_STRUCTS_H
#define NODE_CORE_STRUCTS_H

#include <math.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "base/budget.h"
#include "base/clock.h"
#include "base/executor.h"
#include "base/message.h"
#include "cql/core/execution.h"
#include "lsm/catalog/catalog.h"
#include "model/guardrail/size_watch.h"
#include "model/schema/table.h"
#include "node/config/values.h"
#include "node/core/fingerprint.h"
#include "node/core/slow_log.h"
#include "node/core/types.h"
#include "node/os/host.h"

struct node;
struct node_session;

struct node_violation_counter {
    _Atomic uint64_t count;
    _Atomic uint64_t next_log_ns; /* monotonic; earlier violations are only counted */
};

struct nodei_guardrails {
    struct node_violation_counter warnings[MODEL_GUARD_COUNT], failures[MODEL_GUARD_COUNT];
    struct model_size_watch size_watch; /* `report` is NULL if no size has a threshold */
    /* These are maintained by node_disk_usage_service (node/query/guardrails.h). */
    _Atomic uint64_t disk_usage_percent;   /* of this node; 0 if it has no threshold */
    atomic_bool has_member_over_threshold; /* some live member exceeds a disk usage threshold */
};

struct nodei_progress {
    struct base_uuid host_id; /* zero: nothing is recorded */
    uint64_t epoch;           /* the last metadata log entry applied to the store */
    uint64_t log_end; /* the end of the commit log (lsm_get_log_end) at the last clean stop */
};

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
    /* Nonzero if the owner runs as a member of a cluster (NODEI_CLUSTER_IS_CURRENT). */
    _Atomic uint64_t is_cluster_member;
    /* Release 0.4.0 reads these. They are INT64_MAX and 1, so that its clients announce the commits
     * that depend on reads, which the owner then refuses. */
    _Atomic int64_t old_written_us;
    _Atomic uint64_t old_written_generation;
    /* 1 if the arrays may be used. Memory that is shared between processes always has them. */
    _Atomic uint64_t has_floors;
    _Atomic uint64_t uses_floors; /* 1 once a process has found last_us far ahead of its clock */
    /* A standalone store counts a write after it has its final timestamps and before it is visible.
     * No stored timestamp that is not from the clock exceeds `given_max_us`. */
    _Atomic uint64_t write_count;
    _Atomic int64_t given_max_us;
    struct nodei_floor floors[NODEI_FLOORS];      /* a hash table */
    _Atomic uint64_t ended_txns[NODEI_END_MARKS]; /* see nodei_find_end_mark() */
    /* 1 + slow_query_log_timeout in nanoseconds, or 0 if it is unknown. An owner sets it before it
     * accepts clients, and the memory of a release before 0.6.0 lacks it. */
    _Atomic uint64_t slow_timeout;
    _Atomic uint64_t prepared_id; /* of the prepared transaction (node/prepared/), or 0 */
};

/* Operations that are forwarded when another process owns the directory (node/ipc/client.c). The
 * owner is the process that holds the directory's lock and runs its store. Other processes attach
 * to it and send it their requests. */
struct node_remote_owner_ops {
    void (*follow_schema)(struct node *node); /* called when the owner's epoch differs */
    void (*renew_timestamps)(struct node *node);
    /* `caller` is checked for interrupts, and may be NULL. */
    int (*admin)(struct node *node, struct node_session *caller, const char *command,
                 const char *const *args, size_t arg_count, struct base_buf *json,
                 struct base_err *err);
};

/* When the rows of a standalone store were last committed, as values of the timestamp counter
 * (node/serial/commit_order.c). */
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
struct nodei_timestamps {
    atomic_bool renewal_posted;
    atomic_bool has_unsaved_floors; /* `renewal` must also save the floors */
    pthread_mutex_t mutex;          /* held while the short limit is renewed */
    /* Held while the durable limit is renewed. Acquired after `mutex`. */
    pthread_mutex_t durable_mutex;
    _Atomic int64_t short_us, durable_us; /* persisted limits (base/timestamp/timestamp.h) */
    int64_t offset_us; /* the saved clock offset (timestamp.c), or 0; guarded by `mutex` */
    uint64_t boot;     /* a hash of the kernel's boot id; 0: unknown */
    /* In an attached process: the monotonic time until which it may issue timestamps without
     * checking that the owner is still the same. */
    _Atomic uint64_t lease_end_ns;
    struct base_job renewal; /* renews the durable limit in the background */
};

struct nodei_counter_id {
    struct base_uuid host;
    /* Set once this process has applied a counter update under `host`. Otherwise
     * nodei_counter_id_close() does not save the id. */
    atomic_bool counts;
    bool
        is_reused; /* `host` is reused from a clean shutdown, so the store has all of its updates */
    bool closed_cleanly; /* the store was closed without losing data */
};

enum nodei_state { NODEI_OPENING, NODEI_OPEN, NODEI_SUSPENDED, NODEI_CLOSING };

/* The CQL reads that passed one of the tombstone thresholds. At most one per second is logged. */
struct nodei_tombstone_reports {
    _Atomic uint64_t count;
    _Atomic uint64_t logged_second; /* 1 + the monotonic second of the last log message */
};

/* The rate limit for one kind of line in the slow-query log. */
struct nodei_line_limit {
    _Atomic uint64_t period, count; /* the current period's number, and its lines */
    _Atomic uint64_t omitted;       /* lines that were refused since the last one was admitted */
};

/* Zeroes `member` and all later members of *object, which has the given type. */
#define NODE_ZERO_FROM(object, type, member)                                                       \
    memset((char *)(object) + offsetof(type, member), 0, sizeof(type) - offsetof(type, member))

/* One open data directory, or one client of a cluster. All callers in a process share it. A forked
 * child inherits the members before `is_stopping` (node/fork.c). */
struct node {
    const struct nodei_lifecycle *lifecycle;
    /* Protected by the registry's mutex: */
    LIST_ENTRY(node) in_registry;
    _Atomic int refs; /* is changed under that mutex, but may be read without it */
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
    char *password;                  /* owned; see struct node_credentials */
    bool uses_environment;           /* see struct node_credentials */
    atomic_bool is_cluster_replaced; /* see node_is_cluster_replaced() */
    /* The options passed by the caller, excluding defaults and files, as NUL-terminated name=value
     * strings. */
    struct base_buf options_given;
    bool temporary; /* the directory is removed at the last release */
    /* How the node was opened, and what the directory held before. They decide whether a suspended
     * node can be resumed. */
    uint64_t config_digest;
    struct nodei_fingerprint fingerprint;
    struct node_settings settings;
    struct cql_limits cql_limits; /* derived from `settings` */
    struct base_budget statement_budget;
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
    _Atomic uint64_t conflict_digest; /* what the last checked commit that failed had expected */
    _Atomic bool has_feeds;           /* likewise for a table with cdc = true */
    _Atomic bool has_outboxes;        /* likewise for a table that is being pushed */
    /* The last size report (node/core/sizes.h), under schema_mutex, and the monotonic times at
     * which one was last requested and until which a planner waits for it. */
    struct base_buf sizes;
    _Atomic uint64_t sizes_requested_ns, sizes_awaited_ns;
    LIST_HEAD(, node_session) sessions;
    struct nodei_guardrails guardrails;

    /* A coordinator-only node has no directory lock, catalog or store, and `dir` holds the URL of
     * its contact points. */
    bool coordinator_only;
    struct driveri_client *foreign;               /* client of a cluster over the native protocol */
    _Atomic(const struct node_backend *) backend; /* see node/backend/backend.h */
    /* Reading without owning the directory (docs/design/processes.md): */
    atomic_bool is_reader; /* the node does not become the owner before node_enable_writes */
    /* No owner is reachable, so this process reads the directory's files itself, through a
     * read-only secondary instance (see `is_secondary`). */
    atomic_bool reads_files;
    /* This is a secondary instance, as in RocksDB: it opens the catalog and the store read-only. */
    bool is_secondary;

    /* The members from here on belong to one process. A forked child zeroes them. */
    atomic_bool is_stopping;       /* the node is being closed, so long commands must end */
    atomic_bool may_suspend;       /* see node_forbid_suspension() */
    bool is_suspended;             /* the store and `lock_fd` are open, but not locked */
    atomic_bool must_reconnect;    /* a forked client has not reached its cluster yet */
    int lock_fd;                   /* holds the directory's lock, or is -1 */
    struct node_owner_fs owner_fs; /* implements `fs`; armed while this process owns `dir` */
    struct node_cluster *cluster;  /* NULL if standalone or if `foreign` is set */
    struct base_executor *executor;
    struct cat_catalog *catalog;
    struct lsm_store *store;
    struct node_backups *backups; /* features/backup/local/shared.h; set in the owner */
    /* These are set once the process has had a standalone store open (node/serial/conflict/). */
    struct nodei_conflicts *conflicts;
    const struct node_backend *store_backend; /* equals `backend` while it still has */
    /* The owner's record of a prepared transaction (node/prepared/owner.c), and the function that
     * settles it if its writer has gone. */
    struct nodei_prepared *prepared;
    void (*poll_prepared)(struct node *node);
    struct cat_identity identity;
    struct base_mono_ns started;
    struct nodei_timestamps timestamps;
    struct nodei_commit_times commit_times;
    struct nodei_counter_id counter_id; /* the host id under which this node updates counters */

    pthread_mutex_t ddl_mutex; /* serializes schema changes; held during I/O */
    /* What the current schema change is doing, as a static phrase for `status`. It is NULL while
     * the change needs only the disk. */
    _Atomic(const char *) ddl_wait;
    /* Work that was deferred because the disk was full (schema.c): a TRUNCATE that the store has
     * not completed, and the removal of rows that are stale after an exclusion from repair.
     * `truncation_job` retries the TRUNCATE while `is_truncation_posted` is set. All are modified
     * under ddl_mutex. */
    atomic_bool has_unfinished_truncation;
    bool has_stale_rows, is_truncation_posted;
    struct base_job truncation_job;
    pthread_mutex_t schema_mutex;   /* protects the `schema` pointer; held briefly */
    pthread_mutex_t sessions_mutex; /* protects `sessions` */
    _Atomic(const struct node_remote_owner_ops *)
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
    struct nodei_line_limit slow_limits[NODE_SLOW_KINDS];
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

#endif
