/* Transactions that outgrow their buffer (docs/design/storage.md#large-transactions). In a
 * standalone store, the buffered writes move to temporary files, and COMMIT turns those into
 * SSTables. All functions run on the session's thread. */
#ifndef NODE_BUFFER_SPILL_H
#define NODE_BUFFER_SPILL_H

#include "lsm/lsm.h"

struct model_schema;
struct model_table;
struct lsm_spill;
struct node;
struct node_session;

/* A transaction that has spilled keeps at most transaction_size_max divided by this in its buffer.
 * Sorting the buffer takes several times its size. */
#define NODEI_SPILL_DIVISOR 8

/* Returns an empty spill for the node's directory, or NULL if memory runs out. */
struct lsm_spill *nodei_spill_new(const struct node *node);

/* Prepares the transaction for a write of `len` bytes to `table`, and sets *has_spilled if that
 * copied the buffer to txn.spill. The caller must then empty the buffer. Returns LIMIT if the write
 * cannot be accepted, also because of a disk error, and INTERRUPTED. */
BASE_MUST int nodei_spill_if_needed(struct node_session *session, const struct model_table *table,
                                    size_t len, bool *has_spilled, struct base_err *err);
/* Creates txn.spill if the transaction could be committed that way after a write to `table`, which
 * may be NULL. Otherwise returns LIMIT or NOMEM. */
BASE_MUST int nodei_spill_begin(struct node_session *session, const struct model_table *table,
                                struct base_err *err);
/* Copies the buffer to txn.spill, which must exist. The caller then empties the buffer. A failure
 * changes nothing. */
BASE_MUST int nodei_spill_buffer(struct node_session *session, struct base_err *err);
/* Discards the spilled mutations that follow the first `count`, which is the count of a savepoint
 * or 0. */
void nodei_spill_rollback(struct node_session *session, size_t count);
/* Commits txn.spill, which holds all writes of the transaction. It is left unchanged. */
BASE_MUST int nodei_spill_commit(struct node_session *session, uint8_t order_flags,
                                 struct base_err *err);

/* Returns LIMIT if `schema` gives a table of the spill a property that a load cannot maintain. */
BASE_MUST int nodei_spill_check_tables(const struct node *node, const struct model_schema *schema,
                                       const struct lsm_spill *spill, struct base_err *err);
/* Returns a wait that stops a long operation when the session is interrupted. */
struct lsm_wait nodei_spill_make_wait(struct node_session *session);

#endif
