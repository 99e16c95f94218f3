/* What a query planner can learn about a session's data (docs/design/reads.md#size-estimates). This
 * header extends node/client.h. Call its functions on the session's thread. */
#ifndef NODE_SESSION_ESTIMATES_H
#define NODE_SESSION_ESTIMATES_H

#include "node/client.h"

struct model_index;

enum node_distance { NODE_IN_PROCESS, NODE_IN_OTHER_PROCESS, NODE_IN_CLUSTER };
/* Returns where the node's data are. */
enum node_distance node_get_distance(struct node *node);

#define NODE_ESTIMATE_MAX 1e9

/* The rows of a table and of its average partition, or the entries of an index and of its average
 * value. 1 <= per_key <= total <= NODE_ESTIMATE_MAX, or both are 0 if no data are known. */
struct node_estimate {
    double total, per_key;
};
/* Estimates the committed size of an index or, if `index` is NULL, of the table. It sends no
 * request, but waits for the response to an urgent refresh until that is 100 ms old. */
struct node_estimate node_estimate_size(struct node_session *session,
                                        const struct model_table *table,
                                        const struct model_index *index);

/* Requests new estimates for all sessions of the node, unless that was done in the last `age_ms`
 * milliseconds or the store is in this process. A refresh with an age below a second is urgent. The
 * call blocks for about 100 ms at most, and after a failure the old estimates remain. */
void node_refresh_estimates(struct node_session *session, unsigned age_ms);

#endif
