/* A session's write fences (docs/decisions/0115). vtab/table/fence.h states what a fence
 * guarantees.
 *
 * A session also holds a fence on each table that its open transaction has created in a cluster.
 * Such a table is private: its rows are sent early, and it is dropped unless the transaction
 * commits. Functions that take a session run on its thread, and most of them block. */
#ifndef NODE_SESSION_FENCE_H
#define NODE_SESSION_FENCE_H

#include "base/arena.h"

struct model_table;
struct node;
struct node_session;

/* Returns false over cassandra://, and if a member or the store's owner runs release 0.4.0. */
bool node_supports_fences(const struct node *node);

/* These implement vtabi_fence_raise() and vtabi_fence_lower(). */
BASE_MUST int node_fence_raise(struct node_session *session, struct base_uuid table_id,
                               struct base_err *err);
BASE_MUST int node_fence_lower(struct node_session *session, struct base_uuid table_id,
                               struct base_err *err);
/* Returns CONFLICT unless the session holds the fence of `table`, which is NULL if it was dropped.
 * A schema change that is built from the same snapshot then takes effect under the fence. */
BASE_MUST int node_fence_check(const struct node_session *session, const struct model_table *table,
                               struct base_err *err);
/* Waits until no other session holds the table's fence, and returns BUSY after the busy timeout.
 * With `outlasts_lease`, it waits at least until the fence of a dead holder has been lifted. */
BASE_MUST int node_fence_await(struct node_session *session, struct base_uuid table_id,
                               bool outlasts_lease, struct base_err *err);

enum node_holding { NODE_HOLDS_NOTHING, NODE_HOLDS_FENCE, NODE_HOLDS_PRIVATE_TABLE };
/* Returns what the session has acquired, even if it has lost that since. It does not block. */
enum node_holding node_fence_get_holding(const struct node_session *session,
                                         struct base_uuid table_id);
/* Makes a definition that is about to be created private to the session. Returns NOMEM, or LIMIT if
 * no thread can be started. */
BASE_MUST int node_fence_make_private(struct node_session *session, struct base_arena *arena,
                                      struct model_table *table, struct base_err *err);
/* Precedes node_txn_apply() in a transaction that creates, drops or renames tables of a cluster. It
 * sends the writes to private tables, and protects their rows if the others may delete the
 * originals. Returns CONFLICT if a fence has been lost, or the error of a write. */
BASE_MUST int node_fences_prepare_commit(struct node_session *session, struct base_err *err);
/* Lowers all fences of the session and drops its private tables. With `may_have_applied`, protected
 * ones are kept as orphans. What it cannot do is done when the leases end. It calls none of the
 * session's callbacks. */
void node_fences_release(struct node_session *session, bool may_have_applied);

/* For the rest of node/. */

/* Precedes a schema change. It waits for a running renewal of the session's fences, which a series
 * of smaller changes could otherwise overtake until the leases end. */
void nodei_fences_await_renewal(const struct node_session *session);
/* Admits a write that is about to be buffered or sent, and sets session->admitted_epoch. `table` is
 * the definition from which it was built, or NULL. Returns BUSY if another session holds a fence,
 * and CONFLICT if `table` predates one or the session has lost its own. */
BASE_MUST int nodei_admit_write(struct node_session *session, const struct model_table *table,
                                struct base_slice mutations, struct base_err *err);
/* Checks such a write in the owner of a standalone store, which must be inside the store or hold
 * ddl_mutex. The write is to `table` if that is not NULL. Returns BUSY or CONFLICT. */
BASE_MUST int nodei_check_admitted(struct node_session *session, const struct model_table *table,
                                   struct base_slice mutations, struct base_err *err);
/* Returns the level at which a session that has fences must read a table of a cluster. */
int nodei_fence_get_read_level(const struct node_session *session, struct base_uuid table_id,
                               int consistency);
/* Counts a write of `len` bytes that is about to be buffered, and first sends the earlier writes to
 * private tables if they are large. A failure aborts the transaction. */
BASE_MUST int nodei_fence_make_room(struct node_session *session, struct base_uuid table_id,
                                    size_t len, struct base_err *err);

#endif
