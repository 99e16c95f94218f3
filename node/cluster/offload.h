/* Offload thread for slow, self-contained work, such as parsing and evaluating large client
 * requests, which would otherwise delay the event loop. Submitters are scheduled fairly. */
#ifndef NODE_CLUSTER_OFFLOAD_H
#define NODE_CLUSTER_OFFLOAD_H

#include "node/cluster/service.h"

void nodei_offload_init(struct nodei_offload *work, struct net_loop *loop);
/* Joins the thread. No job may be pending. */
void nodei_offload_fini(struct nodei_offload *work);

#endif
