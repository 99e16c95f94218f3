/* Final step of decommission. Waits until this node's ranges have been streamed, its hints
 * delivered (or, for dead hosts, forwarded to a live member), its batchlog drained and its local
 * writes completed. Then hands over its change logs and proposes RING_CHANGE_REMOVE. */
#include "replication/streaming/streaming_private.h"
#include "ring/members.h"

#define POLL_NS UINT64_C(50000000)

/* Returns whether this node is a previous or future replica of any pending range. */
static bool has_pending_ranges(const struct ring_state *ring, int self)
{
    for (size_t g = 0; g < ring->moves_count; g++)
        for (size_t i = 0; i < ring->moves[g].count; i++)
            if (ring_set_has(&ring->moves[g].moves[i].from, self) ||
                ring_set_has(&ring->moves[g].moves[i].to, self))
                return true;
    return false;
}

static void try_leave_ring(struct repl *repl, struct repli_timer *timer)
{
    struct repli_streaming *subsystem = repl->streaming;
    const struct repl_stats *stats = &repl->stats;
    if (!repli_is_leaving(repl) || subsystem->removal.pending || repl->closing)
        return;
    if (has_pending_ranges(repl->ring, repli_self_index(repl)) || stats->hints_bytes ||
        stats->batches_kept || repl->store_writes || !repli_hand_over_logs(repl)) {
        repli_timer_arm_after(repl, timer, POLL_NS);
        return;
    }
    const struct ring_change removal = {.kind = RING_CHANGE_REMOVE,
                                        .host_id = repl->config.host_id,
                                        .since = repli_get_log_handover_epoch(repl)};
    repli_topology_propose(repl, &subsystem->removal, &removal);
}

static void on_removal_decided(struct repl *repl, struct repli_topology_proposal *topology,
                               const struct repl_outcome *outcome)
{
    (void)topology;
    if (outcome->rc != BASE_OK)
        repli_timer_arm_after(repl, &repl->streaming->decommission_timer, POLL_NS);
}

void repli_decommission_on_epoch(struct repl *repl)
{
    repl->streaming->removal.done = on_removal_decided;
    if (repli_is_leaving(repl) && !repl->closing && repl->started)
        repli_timer_start(repl, &repl->streaming->decommission_timer, try_leave_ring, 0);
}

void repli_decommission_close(struct repl *repl)
{
    repli_log_handover_close(repl);
    repli_topology_close(repl, &repl->streaming->removal);
    repli_timer_disarm(repl, &repl->streaming->decommission_timer);
}
