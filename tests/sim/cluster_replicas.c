/* Checks of individual replicas, after healing and before any client read. Coordinated reads and
 * their read repairs would hide writes that never reached a replica. */
#include "tests/sim/cluster_load.h"

#include "ring/members.h"

bool cl_owns(const struct ring_state *ring, const struct ring_range *range,
             const struct cluster_node *node)
{
    for (size_t k = 0; k < range->write.count; k++)
        if (base_uuid_equal(ring->members[range->write.members[k]].host_id, node->host_id))
            return true;
    return false;
}

/* Checks each replica's copy of the table and stores it in finals[node]. */
static void look_at_table(struct cl_load *load, struct cm_table *t,
                          const struct ring_placement *placement, struct cm_final *finals)
{
    struct cluster_world *w = load->w;
    struct cl_client *c = &load->clients[0];
    c->of = t;
    for (size_t i = 0; i < w->options.nodes; i++)
        finals[i].table = t;
    for (unsigned p = 0; p < t->partition_count; p++) {
        const struct ring_range *range = ring_placement_find(placement, cl_token_of(t, p));
        for (size_t i = 0; i < w->options.nodes; i++) {
            if (!cl_owns(load->log.ring, range, &w->nodes[i]))
                continue;
            cl_look(c, &w->nodes[i], p);
            finals[i].views[p] = c->views[p];
        }
    }
}

void cl_check_replicas(struct cl_load *load)
{
    struct cluster_world *w = load->w;
    size_t count = 0, tables = 0;
    char complaint[512];
    for (struct cm_table *t = load->model.tables; t; t = t->next)
        tables++;
    struct cm_final *finals = cluster_must(calloc(tables * w->options.nodes + 1, sizeof *finals));
    for (struct cm_table *t = load->model.tables; t; t = t->next) {
        const struct model_keyspace *ks =
            model_schema_keyspace(load->log.schema, base_slice_str(t->keyspace));
        struct ring_placement *placement;
        if (!ks || !model_schema_table_by_id(load->log.schema, t->id))
            continue;
        CL_OK(ring_placement_new(load->log.ring, ks->name, &ks->replication, w->nodes[0].host_id,
                                 &placement, NULL));
        look_at_table(load, t, placement, finals + count);
        count += w->options.nodes;
        ring_placement_release(placement);
    }
    if (!cm_check_whole(&load->model, finals, count, true, complaint))
        cluster_fail(w, "replicas by themselves: %s", complaint);
    free(finals);
}

/* Quorum recovery. */

bool cl_is_given_up(const struct cl_load *load, const struct cluster_node *node)
{
    return load->model.group_tick && node->lost;
}

static void count_lost(struct cl_load *load, struct cm_table *t, const struct ring_state *ring,
                       const struct ring_placement *placement)
{
    for (unsigned p = 0; p < t->partition_count; p++) {
        const struct ring_range *range = ring_placement_find(placement, cl_token_of(t, p));
        for (size_t i = 0; i < load->w->options.nodes; i++)
            t->lost[p] += cl_is_given_up(load, &load->w->nodes[i]) &&
                          cl_owns(ring, range, &load->w->nodes[i]);
    }
}

void cl_count_losses(struct cl_load *load)
{
    const struct cl_entry *before = &load->log.entries[load->log.count - 2];
    size_t voters = ring_voter_count(before->ring), lost = 0;
    for (size_t i = 0; i < before->ring->member_count; i++)
        lost += before->ring->members[i].voter &&
                ring_member_find(load->log.ring, before->ring->members[i].host_id) < 0;
    load->all_is_known = lost <= voters / 2;
    load->model.counts_losses =
        ring_cluster_version(before->ring) >= repl_features[REPL_FEATURE_LOSS_COUNTS].version;
    load->model.group_tick = ++load->model.tick;
    /* A node that responded in time is still a member. */
    for (size_t i = 0; i < load->w->options.nodes; i++)
        load->w->nodes[i].lost &= ring_member_find(load->log.ring, load->w->nodes[i].host_id) < 0;
    for (struct cm_table *t = load->model.tables; t; t = t->next) {
        const struct model_keyspace *ks =
            model_schema_keyspace(before->schema, base_slice_str(t->keyspace));
        struct ring_placement *placement;
        if (!ks)
            continue;
        CL_OK(ring_placement_new(before->ring, ks->name, &ks->replication,
                                 load->w->nodes[0].host_id, &placement, NULL));
        count_lost(load, t, before->ring, placement);
        ring_placement_release(placement);
        cl_read_replication(load, ks, &t->replication);
        t->replication.altered = true;
    }
}

void cl_abandon(struct cl_load *load, const struct cluster_node *node)
{
    for (struct cm_op *op = load->model.ops; op; op = op->next)
        if (op->node == node->index && op->generation == node->generation &&
            (op->duty_ns > load->w->now_ns || node->coordinator_only))
            op->abandoned = true;

    /* A custodian may stand by for two seconds before its own duty begins. */
    const bool may_be_custodian = !node->coordinator_only && cl_node_dc(node) == 0;
    for (struct cm_op *op = load->model.ops; op && may_be_custodian; op = op->next)
        op->is_in_custody &= op->duty_ns + 2 * CLUSTER_S + load->duty_ns < load->w->now_ns;
}

/* Marks the writes that the periodic mode may lose if the power fails now: those that a replica or
 * a hint may have received within the sync period. The store's jobs may be up to a second late. */
static void mark_writes_at_risk(struct cl_load *load)
{
    const struct cluster_world *w = load->w;
    const uint64_t window_ns = w->options.lsm.sync_period_ns + CLUSTER_S;
    const uint64_t since_ns = w->now_ns > window_ns ? w->now_ns - window_ns : 0;

    for (struct cm_op *op = load->model.ops; op; op = op->next)
        op->is_at_risk |=
            op->outcome == CM_PENDING || op->end_ns >= since_ns || op->duty_ns >= since_ns;
    load->model.cut_tick = ++load->model.tick;
}

void cl_kill(struct cl_load *load, struct cluster_node *node, bool power)
{
    if (power && load->w->options.lsm.sync == LSM_SYNC_PERIODIC)
        mark_writes_at_risk(load);
    cl_node_ends(load, node);
    cl_abandon(load, node);
    cluster_node_kill(node, power);
}
