/* Random bootstrap and decommission. A node that has left is killed and never restarted. */
#include "tests/sim/cluster_members.h"

#include "replication/replication.h"
#include "ring/members.h"
#include "tests/sim/cluster_world.h"

#define LOOK_NS (200 * CLUSTER_MS)

/* Proposing. */

static void ended(struct repl_change *change)
{
    BASE_CONTAINER(change, struct cmb_proposal, change)->pending = false;
}

void cmb_propose(struct cmb_proposal *p, struct cluster_node *by, const struct ring_change *change)
{
    BASE_ASSERT(!p->pending);
    cmb_proposal_fini(p);
    base_buf_init(&p->topology, 1u << 20);
    CL_OK(ring_change_encode(change, &p->topology));
    cluster_node_sync_clock(by);
    p->pending = true;
    p->body = (struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                    .expected_epoch = repl_epoch(by->repl),
                                    .topology = base_buf_view(&p->topology)};
    p->change = (struct repl_change){.change = &p->body, .done = ended};
    repl_change_start(by->repl, &p->change);
}

struct cluster_node *cmb_draw(struct cluster_world *w)
{
    struct cluster_node *node = &w->nodes[rng_below(&w->rng, w->options.nodes)];
    return cluster_node_is_up(node) && !node->paused && !node->apart &&
                   repl_stage(node->repl) == REPL_MEMBER
               ? node
               : NULL;
}

void cmb_proposal_fini(struct cmb_proposal *p)
{
    base_buf_fini(&p->topology);
}

/* Bootstrap. */

static bool join_one(struct cmb_members *m)
{
    struct base_err err;
    for (size_t i = 0; i < m->w->options.nodes; i++) {
        struct cluster_node *node = &m->w->nodes[i];
        if (!node->outside || node->generation > 0)
            continue;
        node->outside = false;
        if (!cluster_node_start(node, &err))
            cluster_fail(m->w, "%s does not start: %s", node->address, err.text);
        return true;
    }
    return false;
}

/* Decommission. */

/* Returns whether `dc` has more members with tokens than the largest replication factor. */
static bool has_spare(const struct cmb_members *m, struct base_slice dc)
{
    const struct ring_state *ring = m->load->log.ring;
    unsigned there = 0, rf = 0;
    for (size_t i = 0; i < ring->member_count; i++)
        there += ring->members[i].token_count && base_slice_equal(ring->members[i].dc, dc);
    for (size_t i = 0; i < BASE_COUNT(m->load->options.rf); i++)
        rf = m->load->options.rf[i] > rf ? m->load->options.rf[i] : rf;
    return there > rf;
}

/* Proposes the decommission of a random member that is not a seed, unless that would leave a
 * keyspace with too few replicas. */
static void leave_one(struct cmb_members *m)
{
    struct cluster_world *w = m->w;
    const struct ring_state *ring = m->load->log.ring;
    size_t at = w->options.seeds + rng_below(&w->rng, w->options.nodes - w->options.seeds);
    struct cluster_node *node = &w->nodes[at], *by = cmb_draw(w);
    int member = ring_member_find(ring, node->host_id);
    if (!m->leave.pending && by && member >= 0 &&
        ring->members[member].state == RING_MEMBER_NORMAL && has_spare(m, ring->members[member].dc))
        cmb_propose(&m->leave, by,
                    &(struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = node->host_id});
}

static void next_change(struct cluster_world *w, struct cluster_event *event)
{
    struct cmb_members *m = BASE_CONTAINER(event, struct cmb_members, event);
    if (m->stopping)
        return;
    if (!m->options.leaves || rng_one_in(&w->rng, 2) || !join_one(m))
        (void)(m->options.leaves ? (leave_one(m), false) : join_one(m));
    cluster_post(w, event, NULL, cluster_draw_ns(w, m->options.every_max_ns), next_change);
}

/* Periodically kills the nodes that have learned that they are no longer members. */
static void look(struct cluster_world *w, struct cluster_event *event)
{
    struct cmb_members *m = BASE_CONTAINER(event, struct cmb_members, look);
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside || !cluster_node_is_up(node) || node->paused ||
            cluster_node_is_stopped(node) ||
            (repl_stage(node->repl) != REPL_REFUSED && repl_stage(node->repl) != REPL_LEFT))
            continue;
        if (ring_member_find(m->load->log.ring, node->host_id) >= 0)
            cluster_fail(w, "%s is a member but gave up: %s", node->address,
                         repl_stage_text(node->repl));
        cl_kill(m->load, node, false);
        node->outside = true;
    }
    cluster_post(w, event, NULL, LOOK_NS, look);
}

void cmb_begin(struct cmb_members *m, struct cluster_world *w, struct cl_load *load,
               const struct cmb_options *options)
{
    *m = (struct cmb_members){.w = w, .load = load, .options = *options};
    if (!options->every_max_ns)
        return;
    cluster_post(w, &m->event, NULL, cluster_draw_ns(w, options->every_max_ns), next_change);
    cluster_post(w, &m->look, NULL, LOOK_NS, look);
}

void cmb_stop(struct cmb_members *m)
{
    m->stopping = true;
    cluster_cancel(m->w, &m->event);
}

void cmb_fini(struct cmb_members *m)
{
    cluster_cancel(m->w, &m->event);
    cluster_cancel(m->w, &m->look);
    cmb_proposal_fini(&m->leave);
}
