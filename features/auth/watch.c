/* Notices that this node ignores permissions that other nodes enforce. Nodes do not exchange their
 * options, so the evidence is that system_auth holds grants, or that the schema has masks. */
#include "base/consistency.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "features/auth/auth_private.h"
#include "model/schema/schema.h"
#include "replication/replication.h"

/* The first check waits for the write of the grant that added the columns for IDs. */
#define FIRST_CHECK_NS UINT64_C(1000000000)
#define CHECK_INTERVAL_NS UINT64_C(10000000000)
#define CAUSE "the authorizer is AllowAllAuthorizer, although system_auth holds grants"

static void on_polled(struct node_async *query)
{
    struct authi_state *auth = BASE_CONTAINER(query, struct authi_state, watch.query);
    struct authi_grant_watch *watch = &auth->watch;
    const bool had_grants = watch->has_grants;
    struct base_slice role;
    if (query->rc == BASE_OK)
        watch->has_grants = node_async_next_row(query, &role, 1);
    node_async_end(query);
    auth->users--;
    if (watch->has_grants && !had_grants)
        base_log_of(BASE_LOG_OF_node, auth->node->log, BASE_LOG_WARN,
                    "every role can use every table: " CAUSE);
    if (!auth->closing)
        net_loop_arm(auth->node->cluster->loop, &watch->timer, CHECK_INTERVAL_NS);
}

static void check(struct net_timer *timer)
{
    struct authi_state *auth = BASE_CONTAINER(timer, struct authi_state, watch.timer);
    auth->users++;
    auth->watch.query.done = on_polled;
    if (node_async_start(&auth->watch.query, auth->node,
                         "SELECT role FROM system_auth.role_permissions LIMIT 1", NULL, 0,
                         BASE_CL_ONE) == CQL_DONE)
        on_polled(&auth->watch.query);
}

void authi_grant_watch_start(struct node_cluster *cluster)
{
    struct node *node = cluster->node;
    if (!cluster->repl || !node_ignores_permissions(node) ||
        !authi_directory_has_ids(repl_schema(cluster->repl)))
        return;
    struct authi_state *auth = authi_open_state(node);
    if (!auth || auth->closing || auth->watch.timer.fired)
        return;
    auth->watch.timer.fired = check;
    net_loop_arm(cluster->loop, &auth->watch.timer, FIRST_CHECK_NS);
}

static bool has_masks(const struct model_schema *schema)
{
    for (size_t i = 0; i < schema->table_count; i++)
        if (schema->tables_by_id[i]->has_masks)
            return true;
    return false;
}

void authi_grant_watch_report(struct node_cluster *cluster, struct base_degraded *report)
{
    const struct authi_state *auth = authi_get_state(cluster);
    if (auth && auth->watch.has_grants)
        base_degraded_add(report, BASE_DEGRADED_PERMISSIONS_IGNORED, CAUSE);
    else if (cluster->repl && node_ignores_permissions(cluster->node) &&
             has_masks(repl_schema(cluster->repl)))
        base_degraded_add(report, BASE_DEGRADED_PERMISSIONS_IGNORED,
                          "the authorizer is AllowAllAuthorizer, although columns are masked");
}
