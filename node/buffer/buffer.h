/* A transaction's buffered writes, and the reads of them. All functions run on the session's
 * thread. */
#ifndef NODE_BUFFER_BUFFER_H
#define NODE_BUFFER_BUFFER_H

#include "node/backend/backend.h"

/* Adds an unconditional write to write->txn, which must be open. A failure adds nothing. Returns
 * INVALID if that would mix counters with other writes, and the errors of
 * node/session/write_checks.h. */
BASE_MUST int nodei_txn_append_write(struct node_session *session,
                                     const struct node_write_request *write, struct base_err *err);
/* Discards all writes, buffered or spilled. Savepoints remain and move to the start. */
void nodei_txn_discard_writes(struct node_session *session);
/* Moves the buffer to txn.spill, which must exist. A failure changes nothing. */
BASE_MUST int nodei_txn_move_to_spill(struct node_session *session, struct base_err *err);
/* Merges the latest mutations of the buffer into one for each partition, if they have at least
 * `len_min` (> 0) bytes. The cells keep their timestamps, so a cluster stores the same data. The
 * mutations before the last savepoint, or up to one that is a counter update, keeps a given
 * timestamp or is a blind write for a change feed, stay as they are. It changes no mutation if
 * memory is exhausted. */
void nodei_txn_merge_writes(struct node_session *session, size_t len_min);
/* Returns the mutations of the transaction that are in memory. */
struct base_slice nodei_txn_get_buffer(const struct nodei_txn *txn);

/* Opens the transaction's buffered writes as a source for `cmd`, which the caller closes. Sets *out
 * to NULL if there are none. In unlogged mode the writes are sent instead, and *out is NULL. If
 * `cmd` has row keys, the source must be closed before the transaction changes. */
BASE_MUST int nodei_txn_open_source(struct node_session *session, const struct model_read *cmd,
                                    struct model_source **out, struct base_err *err);
/* Like nodei_txn_open_source(), but adds `shift_us` to the timestamps of the writes. */
BASE_MUST int nodei_txn_open_shifted(struct node_session *session, const struct model_read *cmd,
                                     uint64_t shift_us, struct model_source **out,
                                     struct base_err *err);
/* Sets *out to the only slice of `cmd` without the ranges that earlier reads of the same `snapshot`
 * have found empty, in memory of `arena`. Returns false if the transaction keeps no such ranges for
 * the partition. */
bool nodei_txn_skip_gaps(struct node_session *session, const struct model_read *cmd,
                         uint64_t snapshot, struct base_arena *arena, struct model_slices *out);
void nodei_txn_forget_gaps(struct nodei_txn *txn);
/* Returns false if the transaction has written to no partition with the token of `pkey`. */
bool nodei_may_have_written(struct node_session *session, struct base_slice pkey);
/* Must be called whenever the transaction's buffer is cut to `len` bytes. */
void nodei_truncate_written_tokens(struct node_session *session, size_t len);

#endif
