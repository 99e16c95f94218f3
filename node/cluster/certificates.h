/* Monitoring of the listeners' certificates. Once a second, each TLS listener reloads files that
 * have changed. The result feeds the log, the metrics and the node's reported health problems
 * (base/health/degraded.h).
 *
 * All functions run on the event loop thread or, while that is not running, on the thread that
 * opens or closes the cluster. */
#ifndef NODE_CLUSTER_CERTIFICATES_H
#define NODE_CLUSTER_CERTIFICATES_H

#include "node/cluster/service.h"

/* Creates and frees cluster->certificates. nodei_certificates_close also accepts a cluster that
 * has none. */
BASE_MUST int nodei_certificates_open(struct node_cluster *cluster, struct base_err *err);
void nodei_certificates_close(struct node_cluster *cluster);

/* Adds the states certificate_reload_failing, certificate_invalid and certificate_expiring to
 * `report` if they apply to any listener. */
void nodei_certificates_report_degraded(const struct node_cluster *cluster,
                                        struct base_degraded *report);

#endif
