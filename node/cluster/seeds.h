/* Resolution of the seeds that are host names (repl_set_resolved_seeds). */
#ifndef NODE_CLUSTER_SEEDS_H
#define NODE_CLUSTER_SEEDS_H

#include "base/bytes.h"

struct base_arena;
struct node;
struct node_cluster;

/* Lists the node's seeds as HOST:PORT, allocated in `arena`: the endpoints of its location, or else
 * the `seeds` option. Returns CONFIG if the option is malformed. */
BASE_MUST int nodei_seeds_list(const struct node *node, struct base_arena *arena,
                               struct base_slice **out, size_t *count, struct base_err *err);
/* Remembers those of `seeds` (HOST:PORT, copied) that are host names. cluster->repl must be open
 * and the loop not yet running. If the node is in no cluster yet, the names are resolved at once,
 * which may block. The node must contact all of their addresses before it decides to form a new
 * cluster, because one of them may belong to an existing cluster. Returns NOMEM on failure. */
BASE_MUST int nodei_seeds_open(struct node_cluster *cluster, const struct base_slice *seeds,
                               size_t count, struct base_err *err);
/* Begins to resolve the names periodically, whenever replication needs seeds. Call on the loop
 * thread. */
void nodei_seeds_watch(struct node_cluster *cluster);
/* Stops resolving and releases cluster->seeds. Does not wait for a lookup in progress. */
void nodei_seeds_close(struct node_cluster *cluster);

#endif
