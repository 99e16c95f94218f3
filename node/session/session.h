/* The internal interface of sessions for the rest of node/: waiting for the cluster, executing
 * writes and transactions, and reading a transaction's own writes.
 *
 * A transactional table is one whose `transactional_mode` enables serializable transactions; other
 * tables are called non-transactional. In unlogged mode (ringlet_batch('unlogged')) a transaction's
 * writes are sent early and without atomicity. */
#ifndef NODE_SESSION_SESSION_H
#define NODE_SESSION_SESSION_H

#include "node/session/backend.h"

struct base_arena;
struct model_mutation;
struct model_change;
struct model_read;
struct model_source;
struct model_table;
struct model_transaction;
struct model_write;
struct node;
struct node_session;
struct node_change;
struct node_read;
struct node_cluster;
struct repl_transaction;
struct nodei_txn;
struct nodei_write_call;
struct repl_write;

/* Returns INVALID if `consistency` is unknown, is ANY for a read, or is a serial level for a
 * write. */
BASE_MUST int nodei_check_consistency(int consistency, bool is_write, struct base_err *err);

/* Opens the transaction's buffered writes as a source for `cmd`, which the caller closes. Sets *out
 * to NULL if there are none. In unlogged mode the writes are sent instead, and *out is NULL. If
 * `cmd` has row keys, the source must be closed before the transaction changes. */
BASE_MUST int nodei_txn_open_source(struct node_session *session, const struct model_read *cmd,
                                    struct model_source **out, struct base_err *err);
/* Commits the buffered writes of a transaction in unlogged mode, which then continues. */
BASE_MUST int nodei_txn_send_chunk(struct node_session *session, struct base_err *err);
/* Returns false if the transaction has written to no partition with the token of `pkey`. */
bool nodei_may_have_written(struct node_session *session, struct base_slice pkey);
/* Must be called whenever the transaction's buffer is cut to `len` bytes. */
void nodei_truncate_written_tokens(struct node_session *session, size_t len);
/* Discards the session's transaction and frees its buffers. */
void nodei_txn_fini(struct node_session *session);
/* Like nodei_txn_open_source(), but adds `shift_us` to the timestamps of the writes. */
BASE_MUST int nodei_txn_open_shifted(struct node_session *session, const struct model_read *cmd,
                                     uint64_t shift_us, struct model_source **out,
                                     struct base_err *err);

/* Returns the mutations of the transaction that are in memory. */
struct base_slice nodei_txn_get_buffer(const struct nodei_txn *txn);
/* Implements node_write(), but leaves it to the caller to set txn.has_given_timestamps. */
BASE_MUST int nodei_write(struct node_session *session, struct node_write_request *write,
                          struct base_err *err);
/* Passes a write, or the transaction's spill, to the backend, and repeats that if the store changes
 * owners meanwhile. Only a protocol's `commit` may call this. */
BASE_MUST int nodei_txn_send(struct node_session *session, const struct node_write_request *write,
                             struct base_err *err);
/* Evaluates spec->condition on the rows that the session sees. If it holds, passes the mutation to
 * node_write; otherwise returns CONDITION. The caller prevents or detects concurrent changes. */
BASE_MUST int nodei_evaluate_and_write(struct node_session *session,
                                       const struct node_write_request *write,
                                       struct base_err *err);
/* Returns true if a write updates counters, and so is not idempotent. `table` is the table of one
 * of its mutations, or NULL for the session's transaction. */
bool nodei_is_counter_write(const struct node_session *session, const struct model_table *table,
                            const struct model_write *spec);

/* Waits until the node serves requests, for at most the metadata timeout. Returns UNAVAILABLE or
 * INTERRUPTED on failure. `session` may be NULL. */
BASE_MUST int nodei_cluster_wait(struct node *node, const struct node_session *session,
                                 struct base_err *err);

/* Writes mutations to a standalone store as one commit log group. They must already include any
 * materialized view updates. */
BASE_MUST int nodei_store_write(struct node_session *session, struct base_slice mutations,
                                size_t mutation_count, bool durable, struct base_err *err);
/* Writes `spec` to a standalone store, in one group with the materialized view updates that it
 * causes. */
BASE_MUST int nodei_write_with_views(struct node_session *session, const struct model_write *spec,
                                     bool durable, struct base_err *err);
/* Returns OK once the materialized view of a standalone store is complete. An unfinished build is
 * resumed on the caller's thread, which must be outside the store; a build in another thread is
 * awaited. Otherwise returns the error that stopped the build, or UNAVAILABLE in a secondary
 * instance. A view that was dropped counts as complete. */
BASE_MUST int nodei_build_view(struct node *node, struct base_uuid view_id, struct base_err *err);
/* Executes a CQL transaction immediately. Returns INVALID if the backend does not support
 * transactions, or inside an SQL transaction (see nodei_reject_unvalidated_read). */
BASE_MUST int nodei_transact(struct node_session *session, struct model_transaction *spec,
                             struct base_err *err);

/* Like nodei_transact, but may be used inside an SQL transaction. */
BASE_MUST int nodei_transact_now(struct node_session *session, struct model_transaction *spec,
                                 struct base_err *err);

/* Timestamps of conditional writes and transactions (overwrite.c). */

/* Returns an upper bound of the table's committed timestamps, or INT64_MAX in a cluster. It may
 * ignore those from the clock, above which a commit is redated anyway (commit_order.h). */
int64_t nodei_get_timestamp_bound(struct node_session *session, const struct model_table *table);
/* Passes the single mutation of `spec`, whose condition has been found to hold, to node_write. The write must replace the
 * data that the condition saw, even if that data has later timestamps, so its timestamps
 * are first raised above them. This step is skipped for a transactional
 * table, whose commit raises them, and for a backend whose replicas evaluate conditions. */
BASE_MUST int nodei_write_above_stored(struct node_session *session,
                                       const struct node_write_request *write,
                                       struct base_err *err);
/* Appends t->mutations to `out` with their final timestamps, one mutation for each partition, and
 * sets *count. For a standalone store; the caller holds the locks of the partitions. */
BASE_MUST int nodei_stamp_commit(struct node_session *session, const struct model_transaction *t,
                                 struct base_buf *out, size_t *count, struct base_err *err);
/* Replaces the timestamps of the mutations of transactional tables with the current time, so that a
 * transaction's statements take effect in their order. The new mutations live in `arena`. */
BASE_MUST int nodei_stamp_buffered(struct node_session *session, struct base_arena *arena,
                                   struct model_write *spec, struct base_err *err);
/* Like nodei_txn_open_source, but shifts the timestamps of the buffered writes above all those in
 * `page`, which holds the stored rows. The commit will raise them too, so a merge of the two shows
 * what the transaction is going to store. */
BASE_MUST int nodei_txn_open_source_above(struct node_session *session,
                                          const struct model_read *cmd, struct base_slice page,
                                          struct model_source **out, struct base_err *err);

/* Sets *shift_us (node_stream.shift_us) for a read of a non-transactional table.
 * If the transaction has used a transactional table, its commit will raise the
 * timestamps of all its writes above the stored data. The read then has to show the buffered writes
 * in place of stored rows with later timestamps. If `cmd` covers any buffered write, it loses its
 * rank limit, and a second read finds the newest stored timestamp. */
BASE_MUST int nodei_choose_read_shift(struct node_session *session, const struct model_table *table,
                                      struct model_read *cmd, int consistency, uint64_t *shift_us,
                                      struct base_err *err);

/* Validation of an SQL transaction's reads of transactional tables (read_validation.c). */

/* Calls the callback of node_session_on_transactional_access() if the table, which is about to be
 * accessed, is transactional. Sets *needs_validation if the access must be validated, in which case
 * a read goes through nodei_open_validated_read instead of the backend. Returns the error of the
 * callback. */
BASE_MUST int nodei_prepare_transactional_access(struct node_session *session,
                                                 const struct model_table *table, bool writes,
                                                 bool *needs_validation, struct base_err *err);
/* Sets *has_written if the session's explicit transaction has buffered a write to the table. In
 * unlogged mode it sends the buffer instead, and returns any error from that. */
BASE_MUST int nodei_txn_has_written(struct node_session *session, struct base_uuid table_id,
                                    bool *has_written, struct base_err *err);
/* Returns INVALID if `operation`, which cannot be validated, would read a transactional table
 * or a view of one inside a transaction. `table` is NULL if it is known to be transactional. */
BASE_MUST int nodei_reject_unvalidated_read(struct node_session *session,
                                            const struct model_table *table, const char *operation,
                                            struct base_err *err);
/* Executes and records `cmd`, and validates the transaction's earlier reads. *out yields the rows
 * merged with the transaction's own writes. It reads from `page`, which this function initializes;
 * on success the caller closes *out and then frees `page`. Returns CONFLICT if an earlier read has
 * changed. */
BASE_MUST int nodei_open_validated_read(struct node_session *session,
                                        const struct model_table *table,
                                        const struct model_read *cmd, struct base_buf *page,
                                        struct model_source **out, struct base_err *err);
/* Returns true if the session has a record of reads of transactional tables, which its commit must
 * validate. */
bool nodei_has_validated_reads(const struct node_session *session);
/* Returns a hash that identifies a partition among those of one transaction. */
uint64_t nodei_hash_partition(struct base_uuid table_id, struct base_slice pkey);
/* Returns true if it has recorded such a read of one partition, which the commit must include. */
bool nodei_has_validated_partitions(const struct node_session *session);
/* Executes `commit` like nodei_transact_now(), together with those reads. Returns CONFLICT if one
 * of them has changed, and LIMIT if there are too many partitions. */
BASE_MUST int nodei_transact_validated(struct node_session *session,
                                       struct model_transaction *commit, struct base_err *err);
/* Returns CONFLICT if a recorded read of a transactional table has changed. If `applies` is set,
 * the reads of single partitions are left to nodei_transact_validated(). */
BASE_MUST int nodei_validate_reads(struct node_session *session, const struct model_write *write,
                                   bool applies, struct base_err *err);
/* Opens the prepared stream of `read` (read.h) with nodei_open_validated_read(). */
BASE_MUST int nodei_read_validated(struct node_read *read, struct base_err *err);
void nodei_discard_validated_reads(struct node_session *session);

/* Fetches the members' liveness again after a request of a coordinator-only node has found too few
 * replicas. Such a node learns liveness from its contact points, so a replica that it considers
 * dead may be back. Blocks for about a second at most. Returns true if the request should be
 * repeated. Returns false on a cluster member, after an interrupt, and if the fetch has not ended
 * in time. */
bool nodei_refresh_liveness(struct node_session *session);
/* Does the same after a write has failed with `rc`, which is UNAVAILABLE or TIMEOUT. If it returns
 * true, the caller must repeat the write, because the failure has been removed from the metrics. */
bool nodei_prepare_write_retry(struct node_session *session, int rc);

/* Releases the session's reference to its reusable write request. `call` may be NULL. */
void nodei_write_call_free(struct nodei_write_call *call);

/* Returns the consistency level at which to execute a read. For a transactional table that is
 * SERIAL for one partition and at least QUORUM for several, whatever the client requested. */
int nodei_get_read_consistency(const struct model_table *table, const struct model_read *cmd,
                               int consistency);
/* Compares two struct model_mutation by table and partition key, for qsort(). */
int nodei_compare_partitions(const void *a, const void *b);
/* Starts a write like repl_write_start, but runs an unconditional write to a transactional table as
 * a transaction. Call on the loop thread. */
void nodei_write_start(struct node_cluster *cluster, struct repl_write *write);
/* Call from the write's `done`. Replaces a failure by INVALID if one of its tables was dropped. */
void nodei_write_check_dropped(struct node *node, struct repl_write *write);
/* Does the same for a transaction. */
void nodei_transaction_check_dropped(struct node *node, struct repl_transaction *transaction);
/* Runs a transaction on the loop thread and waits for it. Used by nodei_backend_cluster. */
BASE_MUST int nodei_transact_in_cluster(struct node_session *session,
                                        struct model_transaction *spec, struct base_err *err);

/* Backends (backend.h). */

/* Closes the stream, frees its memory and zeroes it. (pages.c) */
void nodei_stream_fini(struct node_stream *stream);

/* node_backend.availability_ttl_ns where a check needs no network round trip. */
#define NODEI_LOCAL_AVAILABILITY_TTL_NS UINT64_C(100000000)

static inline int nodei_backend_wait(const struct node_backend *backend, struct node *node,
                                     const struct node_session *session, struct base_err *err)
{
    return backend->wait ? backend->wait(node, session, err) : BASE_OK;
}

extern const struct node_backend nodei_backend_local; /* standalone store (backend_local.c) */
extern const struct node_backend
    nodei_backend_cluster; /* member or coordinator-only node (backend_cluster.c) */

/* Completes or discards the Paxos rounds that a node has left in the store. A standalone owner
 * calls it after recovery, before it serves any request. Returns CORRUPT, or the error of a read or
 * a write. (leftover_commits.c) */
BASE_MUST int nodei_complete_leftover_commits(struct node *node, struct base_err *err);

#endif
