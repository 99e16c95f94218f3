/* The side of the store's owner in a prepared transaction (README.md). A function that takes a
 * session runs on its thread, outside the store. */
#ifndef NODE_PREPARED_OWNER_H
#define NODE_PREPARED_OWNER_H

#include "node/core/core.h"

struct lsm_load;

/* Takes over the transaction that an earlier owner has left, before any request is served. A
 * standalone owner locks its rows. A member of a cluster waits until it can settle it, and a
 * secondary instance shows its rows if they are committed. */
BASE_MUST int nodei_prepared_open(struct node *node, struct base_err *err);
/* Frees the owner's state before the store is closed. The slot stays for the next owner. */
void nodei_prepared_close(struct node *node);

/* Returns true if an earlier owner has prepared the transaction that the session is to prepare. */
bool nodei_is_already_prepared(const struct node_session *session);
/* Keeps others from overlooking the session's running commit, which nodei_prepared_save() must
 * follow. It does not block, so it may be called inside the store. */
BASE_MUST int nodei_prepared_announce(struct node_session *session, struct base_err *err);
/* Prepares that commit, whose final form is `spec` or else the written `load`, and takes over its
 * locks. After OK, it owns the load. */
BASE_MUST int nodei_prepared_save(struct node_session *session, const struct model_write *spec,
                                  struct lsm_load *load, struct base_err *err);
/* Implements node_backend.settle. */
BASE_MUST int nodei_prepared_settle(struct node_session *session, uint64_t id, uint8_t verdict,
                                    struct base_err *err);

/* Settles the prepared transaction if its writer has gone. Returns an error if the store may then
 * still lack committed rows. */
BASE_MUST int nodei_settle_abandoned(struct node *node, struct base_err *err);
static inline int nodei_check_prepared(struct node *node, struct base_err *err)
{
    return BASE_UNLIKELY(
               atomic_load_explicit(&node->shared_state->prepared_id, memory_order_relaxed))
               ? nodei_settle_abandoned(node, err)
               : BASE_OK;
}
/* Also waits for a living writer, if it changes the schema or `awaits_rows` is set. Returns BUSY
 * after several seconds. */
BASE_MUST int nodei_await_prepared(struct node *node, bool awaits_rows, struct base_err *err);
/* Returns true if the next schema changes must be those of the prepared transaction. The caller
 * holds ddl_mutex. */
bool nodei_prepared_pins_schema(struct node *node);

#endif
