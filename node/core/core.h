/* The session, and internal functions shared by all of node/. structs.h defines the node, and
 * parts.h declares the functions that features may call too. */
#ifndef NODE_CORE_CORE_H
#define NODE_CORE_CORE_H

#include "node/backend/state.h"
#include "node/buffer/state.h"
#include "node/checked/state.h"
#include "node/conditional/state.h"
#include "node/config/settings.h"
#include "node/core/guardrails.h"
#include "node/core/parts.h"
#include "node/os/owner_fs.h"
#include "node/serial/state.h"

struct base_degraded;
struct lsm_options;
struct repl_meta_op;

/* Versions (versions.c). */

/* Returns VERSION if the directory contains, or may contain, data that only a later release
 * understands. Call it before writing to a directory that has an identity. */
BASE_MUST int nodei_versions_check(struct node *node, struct base_err *err);
/* Deletes the entries of the metadata log if this release cannot replay them. A node that is behind
 * or new then receives a snapshot instead. Only the owner calls it. */
BASE_MUST int nodei_versions_upgrade_log(struct node *node, struct base_err *err);

/* Copies of a member's directory (origin.c). */

/* Records a new run with the vote counters, and whether the directory is a copy. Call it before
 * replication loads them. */
BASE_MUST int nodei_origin_open(struct node *node, struct base_err *err);
/* Records a clean stop. After a failure, a copy counts as that of a running node. */
BASE_MUST int nodei_origin_close(struct node *node, struct base_err *err);

/* Timestamps (timestamp.c). */

/* Values of the members of struct nodei_shared_state. */
#define NODEI_EPOCH_UNKNOWN UINT64_MAX
#define NODEI_CLUSTER_IS_CURRENT 2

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

/* Reuses the counter id of the last clean shutdown, or generates a new one. Call it before opening
 * the store. */
BASE_MUST int nodei_counter_id_open(struct node *node, struct base_err *err);
/* Saves the counter id if the store was closed cleanly. Call it after closing the store. */
void nodei_counter_id_close(struct node *node);

/* The node. */

/* Returns true if write timestamps come from the clock and the floors. They can then not be
 * compared with values of the counter. */
static inline bool nodei_uses_floors(const struct node *node)
{
    return atomic_load(&node->shared_state->uses_floors) != 0;
}

/* Lifecycle callbacks, implemented in node/open.c, for the registry, which counts the references.
 * `start` turns a newly allocated node that has its directory and settings but no ports into a
 * working one. `stop` reverses that, also after a partial start. */
struct nodei_lifecycle {
    int (*start)(struct node *node, const struct nodei_daemon *daemon, struct base_err *err);
    void (*stop)(struct node *node);
    /* Attaches to a new owner, or becomes the owner, after the previous one has gone. Called with
     * owner_lock held. */
    int (*replace_owner)(struct node *node, struct base_err *err);
    void (*fork)(struct node *node, enum node_fork_phase phase);
    /* Gives up the directory to a daemon, if possible. No attached process is being served any
     * more. */
    void (*yield)(struct node *node);
    /* Implements node_enable_writes for a node whose is_reader is set. */
    int (*enable_writes)(struct node *node, struct base_err *err);
    /* Connects a node whose must_reconnect is set. `session` is checked for interrupts. */
    int (*reconnect)(struct node *node, const struct node_session *session, struct base_err *err);
    /* Called for the client of a cluster if its process exits without closing it, and when its last
     * connection is closed. */
    void (*prepare_exit)(struct node *node);
    /* Gives up the directory as `stop` would, but keeps the store in memory. Returns false if that
     * is not possible. `resume` takes the directory back, and returns false if another process has
     * it or it has changed. After either failure the registry calls `stop`. */
    bool (*suspend)(struct node *node);
    bool (*resume)(struct node *node);
};

/* Returns a new reference to the open node that matches `config`, or starts one through
 * `lifecycle`. `daemon` may be NULL. Thread-safe. */
BASE_MUST int nodei_registry_open(const struct nodei_lifecycle *lifecycle,
                                  const struct node_config *config,
                                  const struct nodei_daemon *daemon, struct node **out,
                                  struct base_err *err);
/* Closes and frees the node if it is suspended, and returns whether it was. Thread-safe. */
bool nodei_close_if_suspended(struct node *node);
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
/* Returns `rc`, the result of reading an optional entry of the catalog. NOTFOUND becomes OK, and
 * clears `err`. */
BASE_MUST int nodei_allow_missing(int rc, struct base_err *err);
/* Reads the first `size` bytes of the file `name` in the data directory. Returns false if the file
 * is missing, unreadable or shorter. */
bool nodei_read_file(const struct node *node, const char *name, void *out, size_t size);

/* Sessions (node/session/session.c). */

#define NODEI_TABLE_REFS 8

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

struct node_session {
    struct node *node;
    /* Use nodei_get_protocol(). The two differ only during a takeover (node/session/protocol.c). */
    const struct nodei_protocol *protocol, *owner_protocol;
    uint64_t chosen_for; /* 1 + nodei_shared_state.is_cluster_member, or 0 to choose again */
    struct nodei_serial_state serial;
    struct nodei_checked_state checked;
    struct nodei_conditional_state conditional;

    enum node_read_scope read_scope;
    const struct node_tracker *tracker; /* may be NULL */
    void *tracker_ctx;
    bool opens_store;                 /* it may enter the store before the backend is switched */
    struct node_read *existence_read; /* for conditional inserts; kept for reuse */
    LIST_ENTRY(node_session) in_node; /* links in node->sessions */
    char keyspace[MODEL_NAME_LEN_MAX + 1]; /* set by USE */
    bool uses_default_keyspace;            /* applies while `keyspace` is empty */
    /* Returns the error for a cluster that lacks the default keyspace; may be NULL. */
    int (*explain_missing_keyspace)(struct node_session *session, struct base_err *err);
    bool (*interrupted)(void *ctx); /* returns true to cancel the current operation; may be NULL */
    void *interrupt_ctx;
    int (*check_write)(void *ctx, struct base_err *err); /* may be NULL */
    void *check_write_ctx;
    bool is_external; /* created by a caller and holds a node reference; false if internal */
    /* If the session serves another process: its ID, and the number of its requests for data. */
    int client_pid;
    _Atomic uint64_t client_requests;
    bool unlogged;    /* commits are unlogged batches (node_session_set_batch()) */
    bool needs_flush; /* a write since `txn` began may have bypassed the commit log */
    struct node_request_policy policy;
    struct nodei_txn txn;
    struct nodei_write_checks checks; /* cached results for the checks of buffered writes */

    /* The members from here on belong to one process. A forked child zeroes them. */
    /* 0 outside the store; otherwise 1 + the schema epoch that the session saw on entry. */
    _Atomic uint64_t entered_epoch;
    struct node_table_ref refs[NODEI_TABLE_REFS];
    struct nodei_commit *commit;       /* standalone: the running commit, which holds locks */
    struct nodei_store_txn *store_txn; /* the owner's record of `txn_state`, or NULL */
    size_t open_reads;
    struct nodei_backend_state backend;
    struct nodei_written_tokens written_tokens;
};

/* Calls node_enter_store() if this process still owns a standalone store. Otherwise returns
 * CLOSED, and the request is repeated with the node's new backend. */
BASE_MUST int nodei_store_enter(struct node_session *session, struct base_err *err);
/* Sets is_built in the session's cached reference to the view, if it has one. Call it only between
 * node_enter_store() and node_leave_store(). */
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
                            : session->serial.busy_timeout_ns;
}
/* This is node_interrupted(), inlined for the loops over rows. */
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

/* Adopts a snapshot received from the directory's owner, unless it is already outdated. Takes over
 * the reference. */
void nodei_schema_follow(struct node *node, struct model_schema *schema);
/* Applies a log entry that the cluster has chosen (REPL_META_APPEND), or installs a metadata
 * snapshot in place of the local log (REPL_META_INSTALL). On success the change is durable, applied
 * to the store and published. */
BASE_MUST int nodei_schema_append(struct node *node, struct repl_meta_op *op, struct base_err *err);
/* Appends `entry` to the catalog's log, applies `change` to the store and publishes `after`, which
 * is borrowed. `ring` is the encoded membership after the change, or empty. The caller holds
 * ddl_mutex. */
BASE_MUST int nodei_schema_apply_change(struct node *node, const struct model_change *change,
                                        struct base_slice entry, struct base_slice ring,
                                        struct model_schema *after, struct base_err *err);

/* Buffers larger than this are freed instead of being reused for the next request. */
#define NODEI_KEEP_BYTES (1u << 20)

/* Sets the result of node_get_slow_timeout() for all processes of the directory. (slow_log.c) */
void nodei_set_slow_timeout(struct node *node, uint64_t timeout_ns);

#endif
