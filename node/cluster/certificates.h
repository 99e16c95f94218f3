/* Monitoring of the listeners' certificates. Once a second, each TLS listener reloads files that
 * have changed. The result feeds the log, the metrics and the node's reported health problems
 * (base/health/degraded.h).
 *
 * All functions run on the event loop thread or, while that is not running, on the thread that
 * opens or closes the cluster. */
#ifndef NODE_CLUSTER_CERTIFICATES_H
#define NODE_CLUSTER_CERTIFICATES_H

#include "net/tls.h"

struct base_degraded;
struct nodei_cluster;

enum nodei_listener { NODEI_LISTENER_INTERNODE, NODEI_LISTENER_CLIENT, NODEI_LISTENER_COUNT };

/* The listeners' names in the log and in metric labels. */
extern const char *const nodei_listener_names[NODEI_LISTENER_COUNT];

/* Creates and frees cluster->certificates. nodei_certificates_close also accepts a cluster that
 * has none. */
BASE_MUST int nodei_certificates_open(struct nodei_cluster *cluster, struct base_err *err);
void nodei_certificates_close(struct nodei_cluster *cluster);

/* Checks a listener's certificates now and periodically from now on. A NULL `tls` ends the checks;
 * the caller must do that, or call nodei_certificates_close, before it closes the listener. */
void nodei_certificates_watch(struct nodei_cluster *cluster, enum nodei_listener listener,
                              struct net_tls *tls);

/* Copies the result of the last check. For a listener that is not watched, `out` is zeroed. */
void nodei_certificates_get_status(const struct nodei_cluster *cluster,
                                   enum nodei_listener listener, struct net_tls_status *out);

/* Adds the states certificate_reload_failing, certificate_invalid and certificate_expiring to
 * `report` if they apply to any listener. */
void nodei_certificates_report_degraded(const struct nodei_cluster *cluster,
                                        struct base_degraded *report);

#endif
