/* Final step of decommission. Waits until this node's ranges have been streamed, its hints
 * delivered (or, for dead hosts, forwarded to a live member), its batchlog drained and its local
 * writes completed. Then hands over its change logs, finishes the writes that it coordinates, and
 * proposes RING_CHANGE_REMOVE. */
#include "base/health/degraded.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/replication.h"
#include "replication/streaming/streaming_private.h"
#include "replication/write/write.h"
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

/* Returns whether the move cannot end while `member` is down. That holds if the member has yet to
 * copy the range, or if its data centre has too few other sources that can be trusted. */
static bool needs_member(const struct repl *repl, const struct ring_move *move, int member)
{
    unsigned all = 0, usable = 0;
    for (uint16_t i = 0; i < move->from.count; i++) {
        const struct ring_member *m = &repl->ring->members[move->from.members[i]];
        const struct repl_peer_info info = repli_gossip_get(repl, m->host_id);
        const bool is_local = base_slice_equal(m->dc, repl->ring->members[member].dc);
        all += is_local;
        usable +=
            is_local && info.alive && !base_degraded_has(info.degraded, BASE_DEGRADED_ROLLED_BACK);
    }

    return ring_set_has(&move->lacking, member) ||
           (ring_set_has(&move->from, member) && usable < ring_set_quorum(&move->from, all));
}

int repl_find_decommission_blocker(const struct repl *repl)
{
    const struct ring_state *ring = repl->ring;
    const int self = repli_self_index(repl), unchecked = repli_rollback_find_unchecked(repl);

    for (int m = 0; m < (int)ring->member_count; m++)
        for (size_t g = 0; g < ring->moves_count && !repl_is_alive(repl, ring->members[m].host_id);
             g++)
            for (size_t i = 0; i < ring->moves[g].count; i++) {
                const struct ring_move *move = &ring->moves[g].moves[i];
                if (ring_set_has(&move->from, self) &&
                    (m == unchecked || needs_member(repl, move, m)))
                    return m;
            }
    return -1;
}

static void try_leave_ring(struct repl *repl, struct repli_timer *timer)
{
    struct repli_streaming *subsystem = repl->streaming;
    if (!repli_is_leaving(repl) || subsystem->removal.pending || repl->closing)
        return;

    /* No member accepts a hint from a node that has left. A write that a replica has yet to confirm
     * must therefore end first, and none may begin. */
    const bool is_empty = !has_pending_ranges(repl->ring, repli_self_index(repl)) &&
                          !repli_may_store_undelivered_writes(repl) && !repl->store_writes &&
                          repli_hand_over_logs(repl);
    repl->is_departing |= is_empty;
    if (!is_empty || repli_has_undelivered_writes(repl)) {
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
