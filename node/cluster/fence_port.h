/* Implements the fence operations of replication/ over lsm/fence.h. A fence marks a token range of
 * a table in which this replica may have lost data. The simulator uses these functions too. */
#ifndef NODE_CLUSTER_FENCE_PORT_H
#define NODE_CLUSTER_FENCE_PORT_H

#include "base/err.h"

struct lsm_store;
struct repl_fence;
struct repl_store_op;

/* Returns all fences of the store in an array that the caller frees. Does not block. Returns NOMEM
 * on failure. */
BASE_MUST int nodei_list_fences(struct lsm_store *store, struct repl_fence **out, size_t *count);
/* Executes REPL_STORE_RAISE_FENCE, which creates a fence, or REPL_STORE_CLEAR_FENCE, which removes
 * one. Sets op->rc to the result of lsm_fence_add or lsm_fence_clear. Blocks on the disk. */
void nodei_change_fence(struct lsm_store *store, struct repl_store_op *op);

#endif
