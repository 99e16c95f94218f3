/* The internal interface of sessions for the rest of node/: executing writes and transactions, and
 * choosing their timestamps.
 *
 * A transactional table is one whose `transactional_mode` enables serializable transactions; other
 * tables are called non-transactional. In unlogged mode (ringlet_batch('unlogged')) a transaction's
 * writes are sent early and without atomicity. */
#ifndef NODE_SESSION_SESSION_H
#define NODE_SESSION_SESSION_H

#include "node/backend/backend.h"

/* Returns INVALID if `consistency` is unknown, is ANY for a read, or is a serial level for a
 * write. */
BASE_MUST int nodei_check_consistency(int consistency, bool is_write, struct base_err *err);

/* Commits the buffered writes of a transaction in unlogged mode, which then continues. */
BASE_MUST int nodei_txn_send_chunk(struct node_session *session, struct base_err *err);
/* Discards the session's transaction and frees its buffers. */
void nodei_txn_fini(struct node_session *session);

/* Implements node_write(), but leaves it to the caller to set txn.has_given_timestamps. */
BASE_MUST int nodei_write(struct node_session *session, struct node_write_request *write,
                          struct base_err *err);
/* Passes a write, or the transaction's spill, to the backend, and repeats that if the store changes
 * owners meanwhile. Only a protocol's `commit` may call this. */
BASE_MUST int nodei_txn_send(struct node_session *session, const struct node_write_request *write,
                             struct base_err *err);
/* Waits for the chunk that unlogged mode is still sending, if there is one (node/checked/chunks.h),
 * and returns its result. */
BASE_MUST int nodei_txn_finish_chunk(struct node_session *session, struct base_err *err);
/* Returns true if a write updates counters, and so is not idempotent. `table` is the table of one
 * of its mutations, or NULL for the session's transaction. */
bool nodei_is_counter_write(const struct node_session *session, const struct model_table *table,
                            const struct model_write *spec);

/* Executes a CQL transaction immediately. Returns INVALID if the backend does not support
 * transactions, or inside an SQL transaction (see nodei_reject_unvalidated_read). */
BASE_MUST int nodei_transact(struct node_session *session, struct model_transaction *spec,
                             struct base_err *err);

/* Like nodei_transact, but may be used inside an SQL transaction. */
BASE_MUST int nodei_transact_now(struct node_session *session, struct model_transaction *spec,
                                 struct base_err *err);

/* Timestamps of conditional writes and transactions (overwrite.c). */

/* Returns an upper bound of the table's committed timestamps, or INT64_MAX in a cluster. It may
 * ignore those from the clock, above which a commit is redated anyway
 * (node/serial/commit_order.h). */
int64_t nodei_get_timestamp_bound(struct node_session *session, const struct model_table *table);
/* Passes the single mutation of `write`, whose condition has been found to hold, to nodei_write().
 * It must replace the data that the condition saw, even if that data has later timestamps, so its
 * own are first raised above them. This step is skipped for a transactional table, whose commit
 * raises them, and for a backend whose replicas evaluate conditions. */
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

/* Helpers for the protocols. */

/* Calls node_tracker.prepare_access, if the session has that callback. */
int nodei_announce_access(struct node_session *session, const struct model_read *cmd,
                          struct base_err *err);
/* Sets *has_written if the session's explicit transaction has buffered a write to the table. In
 * unlogged mode it sends the buffer instead, and returns any error from that. */
BASE_MUST int nodei_txn_has_written(struct node_session *session, struct base_uuid table_id,
                                    bool *has_written, struct base_err *err);
/* Returns a hash that identifies a partition among those of one transaction. */
uint64_t nodei_hash_partition(struct base_uuid table_id, struct base_slice pkey);

/* Prepared commits (node/serial/isolation.c). */

/* Locks what the session's open statements have read, until its transaction ends. */
BASE_MUST int nodei_lock_held_reads(struct node_session *session, struct base_err *err);
/* Then gives those statements a snapshot with the session's commit, which has just been applied. */
void nodei_follow_own_commit(struct node_session *session);

#endif
