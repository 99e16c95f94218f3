/* The part of the features' interface (node/README.md) that gives access to the parts of a node. It
 * complements node/client.h, which a feature should prefer.
 *
 * A feature may use the following members, which structs.h describes. tests/lint/interface reads
 * this list, and refuses the others.
 *
 *   configuration  node->dir, node->location, node->settings, node->uses_environment,
 *                  node->password, node->features
 *   ports          node->log, node->fs, node->owner_fs, node->clock, node->store_clock,
 *                  node->random, node->executor
 *   role           node->coordinator_only, node->is_secondary, node->is_stopping,
 *                  node->remote_owner
 *   data           node->store, node->catalog, node->identity, node->schema, node->schema_epoch,
 *                  node->shared_state
 *   components     node->cluster, node->backend, node->backups, node->foreign
 *   locks          node->owner_lock, node->ddl_mutex
 *   statistics     node->started, node->transactions, node->guardrails, node->tombstone_warnings,
 *                  node->tombstone_failures */
#ifndef NODE_CORE_PARTS_H
#define NODE_CORE_PARTS_H

#include "node/core/structs.h"

struct backup_checkpoint;
struct node_service;
struct ring_state;

/* The node. */

/* Loads the last known cluster membership from the catalog. Sets *ring to NULL if the node belongs
 * to no cluster; otherwise the caller releases it. */
BASE_MUST int node_ring_load(struct node *node, struct ring_state **ring, struct base_err *err);
/* Returns the range of protocol and format versions that this build supports. Tests can override it
 * with RINGLET_TEST_VERSIONS=LEAST-GREATEST. */
struct base_versions node_versions(void);

/* Returns CLOSED if node_is_forked(). */
BASE_MUST int node_check_usable(const struct node *node, struct base_err *err);

/* Implements GET /healthz. Returns STOPPED if the store has stopped writing, NOSPACE if it recently
 * rejected a write because the disk was full, and OK otherwise. */
BASE_MUST int node_check_health(struct node *node, struct base_err *err);
/* Returns the node's random number generator, which the node owns. */
struct base_random *node_get_random(struct node *node);
/* Writes the address on which the node listens for peers, such as "127.0.0.1:7000". */
void node_listen_address(const struct node *node, char *address, size_t size);
/* Returns a random (version 4) UUID. */
struct base_uuid node_uuid_v4(struct base_random *random);

/* Makes `schema` the current snapshot and publishes its epoch. Takes over the reference. */
void node_schema_publish(struct node *node, struct model_schema *schema);

#define NODE_CHANGE_SIZE_MAX (64u << 20) /* bytes of an encoded schema change */

/* The number of stages (thread pools) of a replica. tpstats lists them under Cassandra's
 * names. */
#define NODE_STAGES 6
struct node_stage_stats {
    const char *name;
    uint64_t active, pending, completed; /* operations that are running, queued and finished */
    uint64_t threads, threads_max;       /* threads that have been started, and their limit */
};

/* The key in the catalog of the durable upper bound on issued write timestamps. */
#define NODE_TIMESTAMP_FLOOR_KEY "timestamp_floor_us"

/* The configured kinds of authentication and authorization. Each setting is the index of a class
 * name in the option's list of accepted values (node/config/option_table.c). The spellings of
 * PasswordAuthenticator and of CassandraAuthorizer have the odd indexes. */

/* Returns true if the authenticator is PasswordAuthenticator rather than AllowAllAuthenticator. */
static inline bool node_auth_is_required(const struct node *node)
{
    return node->settings.authenticator & 1;
}

/* Returns true if the authorizer is CassandraAuthorizer rather than AllowAllAuthorizer. */
static inline bool node_auth_has_permissions(const struct node *node)
{
    return node->settings.authorizer & 1;
}

/* Sessions, tables and schema changes. */

/* Like node_check_usable(), but also connects a forked client to its cluster, which may block and
 * fail like node_backend.wait. Every request of a session must begin with it. */
BASE_MUST int node_begin_request(const struct node_session *session, struct base_err *err);

/* How a session sends its requests. Zeros select the defaults. */
struct node_request_policy {
    bool is_synced;
    bool is_copying; /* schema statements carry CQL_COPY_KEY */
    /* The timeout of each read and write. Over cassandra://, a coordinator that exceeds it is
     * avoided until it responds to a probe. */
    unsigned timeout_ms;
    /* n directs reads of a partition, which must be at level ONE, to its n-th replica. Over
     * cassandra:// it selects only the coordinator, and only if that is up. A schema change then
     * goes to the first live node of the ring, on which all clients agree. */
    unsigned replica;
    unsigned page_rows; /* the most rows in a page of a read that is translated into CQL */
};

/* A session's cached reference to a table in the store. It is valid for one schema epoch. */
struct node_table_ref {
    struct base_uuid id;
    uint64_t epoch; /* 0: the slot is unused */
    struct lsm_table *table;
    bool durable;  /* the keyspace's durable_writes */
    bool is_built; /* the table is a materialized view that is known to be complete */
};

/* Totals of the buffered writes that have passed the checks of node/session/write_checks.h. */
struct node_write_totals {
    size_t len;                /* the bytes of the transaction's buffer that these totals cover */
    size_t partition_count;    /* distinct partitions; counted only if a limit may apply */
    size_t checked_count;      /* writes that are known to need a checked commit */
    int consistency;           /* the level at which availability was checked */
    bool transactional;        /* a transactional table is written */
    size_t precondition_count; /* mutations that the commit writes under a condition */
    /* The native protocol's batch, maintained by node_backend.check_batch: */
    bool multi_partition;
    size_t statement_count;
    size_t message_size; /* bytes of the request */
    size_t data_size;    /* upper bound of the bytes that count for batch_size_fail_threshold */
    size_t counter_deletions_len; /* the prefix of the buffer that has all deletions of counters */
    uint64_t schema_epoch; /* of the last schema that a read found to fit the buffered writes */
};

/* Dates the node's later writes to a table after `ts_us`, and returns the time after which they
 * were dated until now. `ts_us` may be ahead of the clock only if that time is far ahead too
 * (node_describe_floor()). Thread-safe. */
int64_t node_raise_floor(struct node *node, struct base_uuid table_id, int64_t ts_us);

/* Creates an internal session, such as those of the cluster's worker threads. It holds no reference
 * to the node. Free it with node_session_internal_free(). */
BASE_MUST int node_session_internal_new(struct node *node, struct node_session **out,
                                        struct base_err *err);
void node_session_internal_free(struct node_session *session);

/* Enter and leave the store. In between, every table that was in the schema on entry keeps its
 * lsm_table, because DROP waits for the session. Keep the section short, and do not call user code
 * in it. */
void node_enter_store(struct node_session *session);
void node_leave_store(struct node_session *session);
/* Lets schema changes proceed without waiting for the session, which has entered the store. Until
 * it leaves, the store stays open, but it may use only the tables that it has retained
 * (lsm_table_retain()). */
void node_unpin_tables(struct node_session *session);

/* Looks up the table in the store. Returns NOTFOUND if it was dropped. Call it only between
 * node_enter_store() and node_leave_store(). */
BASE_MUST int node_table_find(struct node_session *session, const struct model_table *table,
                              struct node_table_ref *out, struct base_err *err);

/* Returns true if the session's caller wants the current operation to end. */
bool node_interrupted(const struct node_session *session);
/* Returns the keyspace that USE has selected, or "". The session owns the string. */
const char *node_session_keyspace(const struct node_session *session);
/* Sets the callback that returns the error for a cluster that lacks the default keyspace. */
void node_session_on_missing_keyspace(struct node_session *session,
                                      int (*explain)(struct node_session *session,
                                                     struct base_err *err));

/* The writes that a session's transaction has buffered. The session owns everything here, and the
 * view is valid until the transaction changes. */
struct node_txn_view {
    bool is_open;
    const struct base_buf *buf;      /* encoded mutations, in order */
    struct base_slice mutations;     /* `buf`, or a first write that has not been copied to it */
    size_t count;                    /* of the mutations, including those that have spilled */
    struct node_write_totals *tally; /* a backend may update it */
};
struct node_txn_view node_txn_view(struct node_session *session);
/* Returns the most bytes that a transaction keeps in its buffer once it has spilled to files. */
size_t node_txn_get_spilled_size_max(const struct node_session *session);

/* Returns INVALID, with the remedies, if the store is standalone and the encoded `mutations` write
 * to a table for which model_table_is_dropping() holds. `table` is the only table that they write
 * to, or NULL if that is unknown. COMMIT does not repeat this check. Any thread may call it. */
BASE_MUST int node_check_not_dropping(struct node *node, const struct model_table *table,
                                      struct base_slice mutations, struct base_err *err);

/* Builds *change from the snapshot `schema`, allocating in `arena`. Sets *nothing if no change is
 * needed. If it fails because a keyspace does not exist, change->keyspace names that keyspace. */
typedef int node_ddl_fn(struct node_session *session, struct base_arena *arena,
                        const struct model_schema *schema, void *ctx, struct model_change *change,
                        bool *nothing, struct base_err *err);
/* Applies the schema change that `analyze` builds. If another change comes first, calls `analyze`
 * again with a newer snapshot. On success the change is durable, applied and published. After an
 * error from the metadata log, nothing has changed. */
BASE_MUST int node_run_ddl(struct node_session *session, node_ddl_fn *analyze, void *ctx,
                           struct base_err *err);

/* Calls `change`, which modifies a table in the store directly. In a standalone store the call
 * counts as a commit that may write any row, so that concurrent transactions notice it. Returns the
 * result of `change`, or BUSY if the table stays locked. The caller must hold no lock. */
BASE_MUST int node_change_table(struct node *node, struct base_uuid table_id,
                                int (*change)(void *ctx, struct base_uuid table_id), void *ctx,
                                struct base_err *err);

/* The state of a node's snapshots and checkpoints. features/backup/local/ maintains it. It is
 * declared here because schema changes and system tables, which are lower layers, use it too. */

enum { NODE_TAG_LEN_MAX = 120, NODE_TABLE_ID_DIGITS = 32 };

/* The snapshot of one table, which is the directory data/KEYSPACE/TABLE-ID/snapshots/TAG. */
struct node_table_snapshot {
    char tag[NODE_TAG_LEN_MAX + 1];
    char keyspace[MODEL_NAME_LEN_MAX + 1], table[MODEL_NAME_LEN_MAX + 1];
    char table_id[NODE_TABLE_ID_DIGITS + 1]; /* hexadecimal */
    /* Milliseconds since 1970. Both are 0 if the manifest is unreadable, and the second also if the
     * snapshot has no TTL. */
    int64_t created_ms, expires_ms;
    uint64_t size_bytes;      /* of all its files */
    uint64_t true_size_bytes; /* of those that the store did not share when they were examined */
};

struct node_snapshot_list {
    struct node_table_snapshot *items; /* from malloc() */
    size_t count, capacity;
};

struct node_backups {
    struct node *node;
    _Atomic int64_t last_backup_s; /* a copy of BACKUPI_LAST_BACKUP_KEY; 0 if there is none */

    /* Takes the automatic snapshots of `tables`, which the change from node->schema to `after`
     * drops or truncates. The caller holds ddl_mutex. */
    int (*save_tables)(struct node *node, const struct model_table *const *tables, size_t count,
                       const struct model_schema *after, struct base_err *err);
    /* The epoch of the last change for which a cluster member has called save_tables successfully.
     * Protected by ddl_mutex. */
    uint64_t saved_epoch;

    /* Held, also during I/O, while snapshots are created, listed or removed. It is acquired after
     * ddl_mutex. */
    pthread_mutex_t snapshots_mutex;
    bool has_released_store; /* the sweep may no longer use it; protected by snapshots_mutex */
    /* The snapshots as they were last seen on disk. Changing the list requires both mutexes, and
     * reading it either. `list_mutex` is held only briefly, so the event loop may acquire it. */
    pthread_mutex_t list_mutex;
    struct node_snapshot_list snapshots;

    /* Protects the members below. It is acquired after ddl_mutex. */
    pthread_mutex_t mutex;
    struct backup_checkpoint *pending; /* the checkpoints that have begun and are not yet written */
    struct base_job sweep_job;
    bool is_sweep_posted, is_sweep_requested;
};

/* The features that a node calls. They lie above node/, so the program passes this table in
 * node_config.features. server/features.c defines it, and each function is documented in the header
 * of its feature. */

enum node_fork_phase { NODE_FORK_BEFORE, NODE_FORK_PARENT, NODE_FORK_CHILD };

struct node_features {
    /* NULL-terminated lists of the services (node/cluster/service.h) of every node in a cluster,
     * and of those that only members add. If the second is NULL, a member serves only its peers. */
    const struct node_service *const *services, *const *member_services;

    int (*run_admin)(struct node *node, struct node_session *caller, const char *command,
                     const char *const *args, size_t arg_count, struct base_buf *json,
                     struct base_err *err);
    int (*execute_admin)(struct node_session *session, const char **words, size_t word_count,
                         struct base_buf *json, struct base_err *err);
    int (*measure_history)(struct node *node, const char *keyspace, atomic_bool *is_cancelled,
                           uint64_t *bytes);

    /* The owner of a data directory calls these in order. Only a daemon calls the first. */
    struct {
        int (*check_directory)(const struct node *node, struct base_err *err);
        int (*open)(struct node *node, struct base_err *err);
        void (*release_store)(struct node *node);
        void (*close)(struct node *node);
    } backup;

    const struct node_foreign_ops {
        int (*open)(struct node *node, struct base_err *err);
        void (*fork)(struct node *node, enum node_fork_phase phase);
        void (*close)(struct node *node);
    } * cassandra;
};

/* Calls `each` for every connection on which another process has accessed this node's data. The
 * callback must not open or close a session. */
void node_list_attached(struct node *node, void (*each)(void *ctx, int pid, uint64_t requests),
                        void *ctx);

#endif
