/* Implements the fence operations of replication/ over lsm/fence.h. A fence marks a token range of
 * a table in which this replica may have lost data. The simulator uses these functions too. */
#ifndef NODE_CLUSTER_FENCE_PORT_H
#define NODE_CLUSTER_FENCE_PORT_H

#include "node/cluster/service.h"

/* Executes REPL_STORE_RAISE_FENCE, which creates a fence, or REPL_STORE_CLEAR_FENCE, which removes
 * one. Sets op->rc to the result of lsm_fence_add or lsm_fence_clear. Blocks on the disk. */
void nodei_change_fence(struct lsm_store *store, struct repl_store_op *op);

#endif
