/* Address changes (cluster_addresses.h). */
#include "tests/sim/cluster_addresses.h"

#include "ring/members.h"

#define NODES_MAX 32

enum move_kind { MOVE_ONE, MOVE_SOME, MOVE_ALL, MOVE_KINDS };

void cad_name_seeds(struct cluster_world *w)
{
    static const char *const names[] = {"node0:7000", "node1:7000", "node2:7000", "node3:7000",
                                        "node4:7000", "node5:7000", "node6:7000", "node7:7000"};
    for (size_t i = 0; i < w->options.seeds; i++)
        w->seeds[i] = base_slice_str(names[i]);
}

static void give_new_address(struct cad_moves *m, struct cluster_node *node)
{
    char address[sizeof node->address];
    unsigned n = m->addresses_used++;
    snprintf(address, sizeof address, "10.1.%u.%u:7000", n / 250, n % 250 + 1);
    cluster_node_move(node, address);
}

static void swap_addresses(struct cluster_node *a, struct cluster_node *b)
{
    char address[sizeof a->address];
    memcpy(address, a->address, sizeof address);
    cluster_node_move(a, b->address);
    cluster_node_move(b, address);
}

/* Nodes that were down already take part. They return later, so a node may get a dead one's
 * address. */
static void move_nodes(struct cluster_world *w, struct cluster_event *event)
{
    struct cad_moves *m = BASE_CONTAINER(event, struct cad_moves, event);
    enum move_kind kind = (enum move_kind)rng_below(&w->rng, MOVE_KINDS);
    size_t one = rng_below(&w->rng, w->options.nodes), count = 0;
    struct cluster_node *down[NODES_MAX];
    BASE_ASSERT(w->options.nodes <= NODES_MAX);
    for (size_t i = 0; i < w->options.nodes; i++) {
        if (w->nodes[i].outside)
            continue;
        if (kind == MOVE_ALL || i == one || (kind == MOVE_SOME && rng_one_in(&w->rng, 2)))
            cf_kill(m->faults, i, 1 + cluster_draw_ns(w, 2 * CLUSTER_S));
        if (w->nodes[i].state == CLUSTER_NODE_DOWN)
            down[count++] = &w->nodes[i];
    }
    bool swaps = count > 1 && rng_one_in(&w->rng, 2);
    for (size_t i = 1; swaps && i < count; i++) /* Sattolo's algorithm: no node keeps its address */
        swap_addresses(down[i], down[rng_below(&w->rng, i)]);
    for (size_t i = 0; i < count; i++)
        if (!swaps || rng_one_in(&w->rng, 4))
            give_new_address(m, down[i]);
    trace_add(&w->trace, "move", swaps ? "swapped" : "new", w->now_ns, count,
              (struct base_slice){0});
    cluster_post(w, event, NULL, rng_below(&w->rng, m->every_max_ns), move_nodes);
}

void cad_begin(struct cad_moves *m, struct cf_faults *faults, uint64_t every_max_ns)
{
    *m = (struct cad_moves){.faults = faults, .every_max_ns = every_max_ns};
    if (every_max_ns)
        cluster_post(faults->w, &m->event, NULL, cluster_draw_ns(faults->w, every_max_ns),
                     move_nodes);
}

void cad_stop(struct cad_moves *m)
{
    cluster_cancel(m->faults->w, &m->event);
}

static bool addresses_are_recorded(struct cluster_world *w, void *unused)
{
    (void)unused;
    for (size_t i = 0; i < w->options.nodes; i++) {
        if (w->nodes[i].outside)
            continue;
        const struct ring_state *ring = repl_ring(w->nodes[i].repl);
        for (size_t k = 0; k < w->options.nodes; k++) {
            int member = ring_member_find(ring, w->nodes[k].host_id);
            if (member >= 0 && !w->nodes[k].outside &&
                !base_slice_equal(ring->members[member].address, w->nodes[k].addresses))
                return false;
        }
    }
    return true;
}

void cad_check(struct cluster_world *w)
{
    if (!cluster_run_until(w, addresses_are_recorded, NULL, 120 * CLUSTER_S))
        cluster_fail(w, "a member's address in the ring differs from its listen address");
}
