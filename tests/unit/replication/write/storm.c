#include "tests/unit/replication/write/storm.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/rng.h"
#include "tests/lib/scale.h"

void wt_storm_seeds(int round, unsigned count, uint64_t *from, uint64_t *upto)
{
    const uint64_t seeds = test_rounds(count);
    *from = test_seed(1) + (uint64_t)round * (seeds > 10 ? seeds : 10);
    *upto = *from + seeds - 1;
}

void wt_storm_tune(struct cluster_options *o, uint64_t seed)
{
    o->late = seed % 4 == 3;
    o->loss_permille = seed % 3 ? 0 : 20;
    o->repeat_permille = seed % 5 ? 0 : 30;
    o->late_permille = seed % 4 && seed % 5 ? 0 : 20; /* also when duplicating */
    o->late_max_ns = 3 * CLUSTER_S;
    o->skew_max_us = seed % 2 ? 0 : 2000000;
    o->config.conditional_timeout_ns = o->config.counter_timeout_ns = 1000 * CLUSTER_MS;
    o->config.write_timeout_ns = o->config.read_timeout_ns = 1000 * CLUSTER_MS;
}

void wt_storm_begin(struct wt_storm *storm, struct rng *rng, uint64_t seed,
                    const struct wt_options *options)
{
    struct wt_options all = *options;
    all.nodes = 3 + (unsigned)(seed % 3);
    all.rf = 3;
    all.coordinator_only_count = (unsigned)(seed % 2);
    all.seed = seed;
    wt_init(&all);
    for (size_t i = 0; i < w.node_count; i++)
        if (!w.nodes[i].outside)
            wt_start(i);
    cluster_run(&w, 2 * CLUSTER_S);
    storm->rng = rng;
    storm->until_ns = w.now_ns + 12 * CLUSTER_S;
    storm->next_ns = w.now_ns + CLUSTER_S;
    storm->power_ns = 0;
}

static void heal(void)
{
    cluster_heal_links(&w);
    for (size_t k = 0; k < w.node_count; k++)
        if (w.nodes[k].paused)
            cluster_node_resume(&w.nodes[k]);
}

static void kill_node(struct wt_storm *s, struct cluster_node *node)
{
    const bool power = s->power_every_ns != UINT64_MAX &&
                       w.now_ns >= s->power_ns + s->power_every_ns && rng_one_in(s->rng, 2);
    if (power)
        s->power_ns = w.now_ns;
    cluster_node_kill(node, power);
}

static void fault(struct wt_storm *s)
{
    const size_t i = rng_below(s->rng, w.node_count);
    struct cluster_node *node = &w.nodes[i];
    struct base_err err;
    if (!cluster_node_is_up(node)) {
        node->outside = false;
        (void)cluster_node_start(node, &err);
        return;
    }
    switch (rng_below(s->rng, 9)) {
    case 0:
    case 1:
        kill_node(s, node);
        break;
    case 2:
        wt_isolate(i, true);
        break;
    case 3:
        if (!node->paused)
            cluster_node_pause(node);
        break;
    case 4:
        if (!node->paused)
            cluster_node_stop(node);
        break;
    default:
        heal();
    }
}

bool wt_storm_goes_on(struct wt_storm *s)
{
    if (w.now_ns >= s->next_ns) {
        fault(s);
        s->next_ns = w.now_ns + (100 + rng_below(s->rng, 1500)) * CLUSTER_MS;
    }
    for (int i = 0; i < 5; i++)
        if (!cluster_step(&w)) /* no node is running */
            cluster_run(&w, 10 * CLUSTER_MS);
    return w.now_ns < s->until_ns;
}

size_t wt_storm_node(struct rng *rng)
{
    size_t up[8], n = 0;
    for (size_t i = 0; i < w.node_count; i++)
        if (cluster_node_is_up(&w.nodes[i]) && !w.nodes[i].paused)
            up[n++] = i;
    return n ? up[rng_below(rng, n)] : SIZE_MAX;
}

void wt_storm_end(void)
{
    struct base_err err;
    w.quiet_net = true;
    heal();
    for (size_t i = 0; i < w.node_count; i++) {
        w.nodes[i].outside = false;
        if (!cluster_node_is_up(&w.nodes[i]))
            ck_assert_msg(cluster_node_start(&w.nodes[i], &err), "%s", err.text);
    }
    cluster_run(&w, 40 * CLUSTER_S); /* a node that died while joining must join again */
}
