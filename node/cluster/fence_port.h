/* Implements the fence operations of replication/ over lsm/fence.h. The simulator uses it too. */
#ifndef NODE_CLUSTER_FENCE_PORT_H
#define NODE_CLUSTER_FENCE_PORT_H

#include "base/err.h"

struct lsm_store;
struct repl_fence;

/* Returns all fences of the store in an array that the caller frees. Does not block. NOMEM. */
BASE_MUST int nodei_list_fences(struct lsm_store *store, struct repl_fence **out, size_t *count);
/* Carries out REPL_STORE_CLEAR_FENCE: raises a fence whose id is 0, and clears any other. Blocks on
 * the disk. The errors are those of lsm_fence_raise and lsm_fence_clear. */
BASE_MUST int nodei_change_fence(struct lsm_store *store, const struct repl_fence *fence,
                                 struct base_err *err);

#endif
