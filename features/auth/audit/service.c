/* The service that gives each member of a cluster an audit log. The log outlives the event loop, so
 * that it records the requests that end during the shutdown. */
#include <stdio.h>

#include "base/health/degraded.h"
#include "features/auth/audit/audit.h"
#include "node/cluster/service.h"

struct auth_audit *auth_audit_get(const struct node *node)
{
    return node->cluster ? node_service_get_state(node->cluster, &auth_audit_service) : NULL;
}

/* The operator's own path may lead through symbolic links, but the default one may not, because the
 * contents of a data directory are untrusted. An unusable path is reported when the log is
 * enabled. */
static void choose_directory(const struct node *node, char out[NODE_PATH_LEN_MAX])
{
    const char *configured = node->settings.audit.dir;
    if (!configured[0])
        snprintf(out, NODE_PATH_LEN_MAX, "%.4000s/audit", node->dir);
    else if (node_resolve_path(configured, true, out, NULL) != BASE_OK)
        snprintf(out, NODE_PATH_LEN_MAX, "%s", configured);
}

static int open_audit(struct node_cluster *cluster, struct base_err *err)
{
    struct node *node = cluster->node;
    const struct node_audit_options *options = &node->settings.audit;
    char dir[NODE_PATH_LEN_MAX];
    choose_directory(node, dir);

    struct auth_audit *audit =
        authi_audit_new(&(struct authi_audit_config){.fs = node->fs,
                                                     .clock = node_real_clock(),
                                                     .random = node->random,
                                                     .log = node->log,
                                                     .dir = dir,
                                                     .node = cluster->address,
                                                     .host_id = node->identity.host_id,
                                                     .options = options});
    if (!audit)
        return base_err_no_memory(err, "audit log");

    node_service_set_state(cluster, &auth_audit_service, audit);
    return options->enabled ? auth_audit_enable(audit, options, err) : BASE_OK;
}

static void report_degraded(struct node_cluster *cluster, struct base_degraded *report)
{
    struct auth_audit *audit = node_service_get_state(cluster, &auth_audit_service);
    struct auth_audit_stats stats;
    if (!audit)
        return;
    auth_audit_get_stats(audit, &stats);
    if (stats.trouble[0])
        base_degraded_add(report, BASE_DEGRADED_AUDIT_LOG_FAILING, "%s", stats.trouble);
}

static void free_audit(struct node_cluster *cluster)
{
    authi_audit_free(node_service_get_state(cluster, &auth_audit_service));
    node_service_set_state(cluster, &auth_audit_service, NULL);
}

static void log_line(struct node_cluster *cluster, const char *process, struct base_slice line)
{
    const struct auth_audit_client client = {
        .via = "internode", .address = process, .has_secret = true};
    auth_log_client_line(cluster->node, &client, line);
}

const struct node_service auth_audit_service = {.log_line = log_line,
                                                .open = open_audit,
                                                .report_degraded = report_degraded,
                                                .free = free_audit};
