/* Implements the `list_fences` port of replication/ over lsm/fence.h. The simulator uses it too. */
#ifndef NODE_CLUSTER_FENCE_PORT_H
#define NODE_CLUSTER_FENCE_PORT_H

#include "base/err.h"

struct lsm_store;
struct repl_fence;

/* Returns all fences of the store in an array that the caller frees. Does not block. NOMEM. */
BASE_MUST int nodei_list_fences(struct lsm_store *store, struct repl_fence **out, size_t *count);

#endif
