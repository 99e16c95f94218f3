/* Early checks of the writes that a transaction buffers.
 *
 * Some callers, such as `.import` in the sqlite3 shell, report the error of an INSERT but ignore
 * the result of COMMIT. A write is therefore rejected when it is buffered if COMMIT is already
 * known to fail. The checks are advisory: COMMIT still enforces every rule itself.
 *
 * A transaction is logged, that is, atomic, unless the session has chosen
 * ringlet_batch('unlogged'). All functions run on the session's thread. */
#ifndef NODE_SESSION_WRITE_CHECKS_H
#define NODE_SESSION_WRITE_CHECKS_H

#include "node/backend/backend.h"

struct node_session;

/* Checks the mutations in session->txn.buf that have not been checked yet. `table` is the table of
 * the newest one, and `consistency` is the level that COMMIT will use. May wait for the backend.
 *
 * Returns UNAVAILABLE if too few replicas are alive, LIMIT if COMMIT would exceed a limit, and
 * INVALID if the backend cannot express a mutation. After an error the caller must remove the
 * newest write from the buffer. */
BASE_MUST int nodei_check_buffered_writes(struct node_session *session,
                                          const struct model_table *table, int consistency,
                                          struct base_err *err);

/* Describes why the transaction's buffer could not grow. `rc` is LIMIT or NOMEM. Returns LIMIT in
 * both cases: after SQLITE_NOMEM, SQLite would discard the message, roll back, and run the caller's
 * remaining statements in autocommit mode. */
int nodei_describe_full_buffer(const struct node_session *session, int rc, struct base_err *err);

/* Returns LIMIT for a transaction that has outgrown its buffer and cannot spill
 * (node/buffer/spill.h). The formatted text completes the sentence "... because". */
int nodei_report_size_exceeded(const struct node *node, struct base_err *err, const char *format,
                               ...) __attribute__((format(printf, 3, 4)));

/* Records that a write failed with `rc`, which *err describes, and returns `rc`. If the cause is a
 * limit, memory or unavailability rather than the statement itself, an open logged transaction is
 * aborted: it cannot write or commit any more, even after a rollback to a savepoint. */
int nodei_reject_write(struct node_session *session, int rc, struct base_err *err);

/* Returns the error that aborted the session's transaction, or BASE_OK if it is not aborted. */
BASE_MUST int nodei_check_not_aborted(const struct node_session *session, struct base_err *err);

/* nodei_backend_cluster.check_available (node/backend/availability.c). */
BASE_MUST int nodei_check_available_in_cluster(struct node_session *session,
                                               const struct model_table *table,
                                               struct base_slice pkey, int consistency,
                                               struct node_availability *out, struct base_err *err);
/* Returns LIMIT, with the remedies for a transaction of more than `size_max` bytes in a cluster. */
int nodei_report_cluster_size_exceeded(uint64_t size_max, struct base_err *err);

#endif
