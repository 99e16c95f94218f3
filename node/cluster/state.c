/* Accessors for the cluster's state: readiness, address, transport and stage statistics. */
#include "node/cluster/cluster.h"

bool node_is_clustered(const struct node *node)
{
    return node->cluster != NULL;
}

struct net_internode *node_internode(struct node *node)
{
    return node->cluster ? node->cluster->internode : NULL;
}

void node_get_lane_stats(struct node *node, int lane, struct node_stage_stats *out)
{
    static const char *const names[BASE_LANE_COUNT] = {
        [BASE_LANE_SYNC] = "CommitLogSync",
        [BASE_LANE_FLUSH] = "MemtableFlushWriter",
        [BASE_LANE_COMPACT] = "CompactionExecutor",
        [BASE_LANE_READ] = "ReadPrefetch",
        [BASE_LANE_CATCH_UP] = "CompactionCatchUp",
        [BASE_LANE_AUTH] = "Native-Transport-Auth-Requests"};
    struct node_lane_stats s;
    node_executor_get_stats(node->executor, (enum base_lane)lane, &s);
    *out = (struct node_stage_stats){.name = names[lane],
                                     .active = s.active,
                                     .pending = s.pending - s.active,
                                     .completed = s.completed,
                                     .threads = s.threads,
                                     .threads_max = s.threads_max};
}

const char *nodei_cluster_address(const struct node *node)
{
    return node->cluster ? node->cluster->address : "";
}

int node_cluster_check_ready(struct node *node, struct base_err *err)
{
    static const char *const words[] = {
        [REPL_STARTING] = "discovering the cluster",
        [REPL_JOINING] = "joining",
        [REPL_MEMBER] = "a member",
        [REPL_REFUSED] = "rejected by the cluster",
        [REPL_DRAINED] = "drained",
        [REPL_LEFT] = "no longer a member",
    };
    int stage = node->cluster ? atomic_load(&node->cluster->stage) : REPL_MEMBER;
    if (!atomic_load(&node->backend)) /* the listener opens shortly before the backend is set */
        return base_err_set(err, BASE_E_STOPPED, "this node is not serving: it is starting");
    if (stage == REPL_MEMBER)
        return BASE_OK;
    return base_err_set(err, BASE_E_STOPPED, "this node is not serving: it is %s", words[stage]);
}

void nodei_cluster_get_refusal(struct node *node, char *text, size_t size)
{
    text[0] = 0;
    if (!node->cluster)
        return;
    pthread_mutex_lock(&node->cluster->mutex);
    snprintf(text, size, "%s", node->cluster->refusal);
    pthread_mutex_unlock(&node->cluster->mutex);
}
