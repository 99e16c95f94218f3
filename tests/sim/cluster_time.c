/* Write timestamps of simulated nodes. The decisions are those of base/timestamp/timestamp.h, and
 * this file stands in for the storage in node/core/timestamp.c. */
#include "base/clock.h"
#include "tests/sim/cluster_world.h"

#define WORLD_START_US INT64_C(1767225600000000) /* where sim_clock_init starts */

/* A blocking wait in a store advances only its own node's clock, so even a clock without skew and
 * drift can get ahead of the others. */
static int64_t read_clock(struct cluster_node *node)
{
    const struct cluster_world *w = node->world;
    return w->options.exact_clocks ? WORLD_START_US + (int64_t)(w->now_ns / 1000)
                                   : base_clock_wall(&node->clock.base).us;
}

int64_t cluster_node_timestamp(struct cluster_node *node)
{
    struct base_timestamp_limits *limits = &node->timestamp_limits;
    const int64_t ts = base_timestamp_next(&node->timestamp_us, read_clock(node));
    if (!limits->has_short || ts >= limits->short_us) {
        limits->short_us = base_timestamp_reserve_short(ts);
        limits->has_short = true;
        limits->durable_us = base_timestamp_reserve_durable(limits->short_us, limits->durable_us);
    }
    return ts;
}

void cluster_timestamps_close(struct cluster_node *node)
{
    const int64_t next = node->timestamp_us + 1;
    node->timestamp_limits = (struct base_timestamp_limits){next, next, true};
}

static struct base_timestamp_start plan_start(struct cluster_node *node)
{
    cluster_node_sync_clock(node);
    if (node->world->options.canary == CLUSTER_CANARY_RESERVED_TIME)
        return (struct base_timestamp_start){.last_us = node->timestamp_limits.durable_us};
    node->timestamp_limits.has_short &= !node->power_off;
    return base_timestamp_resume(node->timestamp_limits, read_clock(node));
}

uint64_t cluster_timestamps_get_wait_ns(struct cluster_node *node)
{
    return (uint64_t)plan_start(node).wait_us * 1000;
}

void cluster_timestamps_open(struct cluster_node *node)
{
    const struct base_timestamp_start start = plan_start(node);
    if (start.last_us < node->timestamp_us)
        cluster_fail(node->world, "%s would issue timestamps a second time", node->address);
    /* A caller that cannot wait gets the effect of the wait: the reservation does not show. */
    if (start.wait_us == 0)
        node->timestamp_us = start.last_us;
}
