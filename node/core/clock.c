/* The node's clocks, which return trusted time: the wall clock, checked against a reference time
 * (base/timestamp/trusted_time.h). The reference is in shared memory, so the processes that are
 * attached to the data directory's owner use it too. */
#include "base/timestamp/trusted_time.h"
#include "node/core/core.h"

static struct base_mono_ns read_mono(struct base_clock *clock)
{
    (void)clock;
    return base_clock_mono(node_real_clock());
}

/* Returns the wall clock, or the time derived from the reference if the two differ by more than the
 * tolerance. */
static struct base_wall_us read_trusted_time(struct base_clock *clock)
{
    const struct nodei_shared_state *b =
        BASE_CONTAINER(clock, struct node, trusted_clock)->shared_state;
    const int64_t reference_us = atomic_load(&b->reference_us);
    struct base_wall_us now = base_clock_wall(node_real_clock());
    if (base_reference_is_known(reference_us))
        now.us = base_choose_time(now.us, read_mono(clock).ns, reference_us,
                                  atomic_load(&b->tolerance_us));
    return now;
}

/* Returns the time for the store, or 0 while the node's peers have not confirmed its clock. The
 * store uses the time only to expire cells and purge tombstones, and at time 0 it does neither. A
 * clock that is wrongly ahead therefore cannot destroy data. */
static struct base_wall_us read_store_time(struct base_clock *clock)
{
    struct node *node = BASE_CONTAINER(clock, struct node, store_clock);
    if (atomic_load(&node->shared_state->reference_us) == BASE_REFERENCE_UNCONFIRMED)
        return (struct base_wall_us){0};
    return base_clock_wall(node->clock);
}

void nodei_clocks_init(struct node *node)
{
    static const struct base_clock_ops trusted_ops = {read_mono, read_trusted_time};
    static const struct base_clock_ops store_ops = {read_mono, read_store_time};
    node->trusted_clock.ops = &trusted_ops;
    node->store_clock.ops = &store_ops;
    node->clock = &node->trusted_clock;
}

void nodei_set_time_reference(struct node *node, int64_t reference_us)
{
    atomic_store(&node->shared_state->tolerance_us, node->settings.clock_fail_ns / 1000);
    atomic_store(&node->shared_state->reference_us, reference_us);
}
