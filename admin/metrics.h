/* Declarations shared by the files that collect and export metrics. */
#ifndef ADMIN_METRICS_H
#define ADMIN_METRICS_H

#include "base/bytes.h"

struct node;

/* The state of one pass over the metrics. After `each` returns nonzero, `rc` holds that result and
 * no more samples are reported. */
struct admini_metrics {
    int (*each)(void *ctx, const char *name, const char *labels, double value);
    void *ctx;
    int rc;
};
/* Reports one sample to m->each, unless an earlier call has failed. */
void admini_metric_emit(struct admini_metrics *m, const char *name, const char *labels,
                        double value);
/* Writes label="value" to `out` and returns its length. The value is escaped as Prometheus requires
 * and truncated to fit. */
size_t admini_metric_format_label(char *out, size_t size, const char *label,
                                  struct base_slice value);
/* Returns the one-line HELP text of a metric family, or NULL if the family is unknown. `name` must
 * start with "ringlet_". */
const char *admin_metric_help(const char *name);
/* Reports the cluster metrics. Reports nothing on a standalone node. */
BASE_MUST int admini_metrics_emit_cluster(struct admini_metrics *m, struct node *node);

#endif
