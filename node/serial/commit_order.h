/* Makes the commits of a standalone store take effect in their order
 * (docs/design/transactions.md#commit-order).
 *
 * A mutation gets its timestamps when its statement runs. Its commit is late if the store by then
 * has newer data under it. A late commit is redated: its timestamps are raised to the present,
 * except for those that the application has given. `order` and `order_flags` say which those are.
 *
 * These functions run on the session's thread in the process that owns the store. Unless stated
 * otherwise, the caller must keep overlapping commits away from the call until it has written. */
#ifndef NODE_SERIAL_COMMIT_ORDER_H
#define NODE_SERIAL_COMMIT_ORDER_H

#include "base/bytes.h"

struct lsm_spill;
struct model_read;
struct model_source;
struct model_write;
struct node;
struct node_session;
struct nodei_order;

/* Opens a read of the store's present state, which ignores the session's snapshot and its buffered
 * writes. It may be called at any time. `cmd` must outlive *out. The errors are those of lsm_read,
 * and NOTFOUND. */
BASE_MUST int nodei_read_stored(struct node_session *session, const struct model_read *cmd,
                                bool keeps_tombstones, struct model_source **out,
                                struct base_err *err);

/* Notes that any row may have been written up to now. A new owner calls it before its first
 * commit. */
void nodei_order_start(struct node *node);

/* Prepares the mutations of *spec for being written. If they are late, *spec is changed to redated
 * mutations in `storage`, which must be empty.
 *
 * Returns CONFLICT if the commit needs an empty table that has rows, and UNKNOWN if it was resent
 * and writing it could repeat it. Also returns NOMEM and the errors of a read. */
BASE_MUST int nodei_order_group(struct node_session *session, const struct nodei_order *order,
                                struct model_write *spec, struct base_buf *storage,
                                struct base_err *err);

/* Returns true if the running commit was resent, and the store has timestamps that only its first
 * attempt can have written. */
bool nodei_was_written(struct node_session *session, const struct nodei_order *order,
                       const struct model_write *spec);

/* Returns true if a table of the spill has newer data than the spill's rows. It may be called at
 * any time, but the result stays valid only while other commits are kept away. */
bool nodei_is_load_late(struct node_session *session, const struct lsm_spill *spill,
                        uint8_t order_flags);

/* Prepares a load of `spill` for its commit, and sets *is_late. If it is set, the caller must call
 * lsm_load_write(), even if it has done so before, and the spill then yields redated rows. The
 * errors are those of nodei_order_group(). */
BASE_MUST int nodei_order_load(struct node_session *session, struct lsm_spill *spill,
                               uint8_t order_flags, bool *is_late, struct base_err *err);

/* Ends a load that has passed nodei_order_load(), whatever its result was. */
void nodei_order_end_load(struct node *node, struct lsm_spill *spill);

#endif
