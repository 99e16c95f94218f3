/* Quorum recovery scenario (cluster_quorum_recovery.h). cl_count_losses() records in the model
 * which data may be lost with the removed members. */
#include "tests/sim/cluster_quorum_recovery.h"

#include "replication/replication.h"
#include "ring/members.h"

#define ORDERS_MAX 40u
#define ORDERS_AMONG_FAULTS 6u
#define FOREVER_NS (1000000 * CLUSTER_S) /* until cf_heal() */
#define REFUSAL_TIMEOUT_NS (120 * CLUSTER_S)

static struct cluster_node *draw(struct cg_quorum_recovery *g, bool lost)
{
    for (;;) {
        size_t node = rng_below(&g->w->rng, g->w->options.late);
        if (g->w->nodes[node].lost == lost)
            return &g->w->nodes[node];
    }
}

/* Returns whether the clients stop at the loss. Their later writes and read repairs would soon hide
 * a write that the survivors have not copied. */
static bool stops_clients(const struct cluster_world *w)
{
    return cg_loses_dc(&w->options) && w->options.seed % 4 == 0;
}

void cg_lose(struct cg_quorum_recovery *g, struct cluster_world *w, struct cl_load *load,
             struct cf_faults *faults)
{
    const struct ring_state *ring = load->log.ring;
    size_t nodes = w->options.nodes - w->options.late, enough = (ring_voter_count(ring) + 1) / 2,
           voters = 0;
    bool live = rng_chance(&w->rng, 50);
    if (stops_clients(w))
        cl_stop(load);
    load->some_are_lost = true;
    *g = (struct cg_quorum_recovery){.w = w, .load = load, .faults = faults};
    g->hosts = cluster_must(calloc(nodes, sizeof *g->hosts));
    const size_t dc_size = cg_loses_dc(&w->options) ? nodes / 2 : 0;
    while (g->count + 1 < nodes &&
           (g->count < dc_size || voters < enough || (!dc_size && rng_one_in(&w->rng, 5)))) {
        struct cluster_node *node = g->count < dc_size ? &w->nodes[2 * g->count] : draw(g, false);
        int member = ring_member_find(ring, node->host_id);
        node->lost = node->apart = true;
        g->hosts[g->count++] = node->host_id;
        voters += member >= 0 && ring->members[member].voter;
    }
    for (size_t i = 0; i < nodes; i++) {
        if (w->nodes[i].lost && !live)
            cf_kill(faults, i, FOREVER_NS);
        else if (!w->nodes[i].lost && rng_one_in(&w->rng, 3)) /* its votes must survive a restart */
            cf_kill(faults, i, rng_below(&w->rng, 3 * CLUSTER_S));
    }
}

static void answered(struct repl_quorum_recovery *order)
{
    struct cg_quorum_recovery *g = order->ctx;
    g->ordered = false;
    free(order->lost);
}

/* Requests quorum recovery from `node` with the list of lost members, as an operator would. */
static void order(struct cg_quorum_recovery *g, struct cluster_node *node)
{
    if (g->ordered || !cluster_node_is_up(node) || node->paused)
        return;
    g->order = (struct repl_quorum_recovery){
        .expected = g->hosts, .expected_count = g->count, .done = answered, .ctx = g};
    g->ordered = true;
    cluster_node_sync_clock(node);
    repl_quorum_recovery_start(node->repl, &g->order);
}

static bool have_moves_ended(struct cluster_world *w, void *ctx)
{
    struct cl_load *load = ctx;
    for (size_t i = 0; i < w->options.late; i++)
        if (!w->nodes[i].lost && (!cluster_node_is_up(&w->nodes[i]) ||
                                  repl_epoch(w->nodes[i].repl) != load->log.ring->epoch))
            return false;
    return load->log.ring->moves_count == 0 && cl_is_idle(w, load);
}

/* Checks that the moves alone give each survivor every write that one of them must have had. */
static void check_survivors(struct cg_quorum_recovery *g)
{
    if (!cluster_run_until(g->w, have_moves_ended, g->load, 600 * CLUSTER_S))
        cluster_fail(g->w, "the survivors of a quorum recovery do not finish their copies");
    g->load->model.compared = true;
    cl_check_replicas(g->load);
    g->load->model.compared = false;
}

void cg_recover(struct cg_quorum_recovery *g)
{
    struct cluster_world *w = g->w;
    for (unsigned k = 0; !g->load->model.group_tick; k++) {
        if (k == ORDERS_MAX)
            cluster_fail(w, "quorum recovery failed without %zu members: %s", g->count,
                         g->order.outcome.err.text);
        if (k == ORDERS_AMONG_FAULTS) /* recovery needs all survivors up at once */
            cf_heal(g->faults);
        order(g, draw(g, false));
        cluster_run(w, CLUSTER_S + rng_below(&w->rng, 5 * CLUSTER_S));
    }

    if (!cg_loses_dc(&w->options))
        return;
    cf_heal(g->faults);
    cl_drop_first_dc(g->load);
    for (struct cm_table *t = g->load->model.tables; t; t = t->next)
        t->replication.handed_over = false;
    if (stops_clients(w) && g->load->model.counts_losses && !cf_harms_disks(&g->faults->options))
        check_survivors(g);
}

void cg_open(struct cg_quorum_recovery *g)
{
    for (size_t i = 0; i < g->w->options.nodes; i++)
        g->w->nodes[i].apart = false;
}

static bool are_lost_members_refused(struct cluster_world *w, void *ctx)
{
    (void)ctx;
    for (size_t i = 0; i < w->options.nodes; i++)
        if (w->nodes[i].lost && repl_stage(w->nodes[i].repl) != REPL_REFUSED)
            return false;
    return true;
}

void cg_shut_out(struct cg_quorum_recovery *g)
{
    struct cluster_world *w = g->w;
    struct base_err err;
    cg_open(g);
    for (int times = 0; times < 2; times++) {
        if (!cluster_run_until(w, are_lost_members_refused, NULL, REFUSAL_TIMEOUT_NS))
            cluster_fail(w, "members that were given up are not shut out");
        for (size_t i = 0; i < w->options.nodes; i++) {
            if (!w->nodes[i].lost)
                continue;
            cl_kill(g->load, &w->nodes[i], false);
            w->nodes[i].outside = times > 0;
            struct cluster_node *next = &w->nodes[times ? i + w->options.late : i];
            next->outside = false;
            if (!cluster_node_start(next, &err))
                cluster_fail(w, "%s does not start: %s", next->address, err.text);
        }
    }
}

void cg_fini(struct cg_quorum_recovery *g)
{
    free(g->hosts);
}
