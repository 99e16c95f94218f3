/* Contention queue. Proposers on this node that write the same partition wait in a FIFO, so that
 * only nodes compete for the replicas' promises rather than all clients.
 *
 * Invariant: a transaction enters all of its queues at once, so there is no deadlock. A stalled
 * queue (for example, the responses to its first round were lost) delays the others by at most
 * STALL_NS. Under load the limit is longer, because a stall makes them all compete at once. */
#include "model/type/key.h"
#include "replication/core/sync.h"
#include "replication/paxos/paxos_private.h"

#define STALL_NS (2 * REPLI_PRECEDENCE_NS)

struct repli_contention_queue *repli_contention_queue_find(struct repl *repl,
                                                           const struct repli_round *r)
{
    return &repl->paxos->queues[(uint64_t)model_token_get(r->pkey.data) % REPLI_PAXOS_QUEUES];
}

void repli_contention_queue_enter(struct repl *repl, struct repli_round *r,
                                  struct repli_timer *wake)
{
    struct repli_contention_queue *queue = repli_contention_queue_find(repl, r);
    if (r->wake)
        return;

    BASE_ASSERT(wake);
    if (TAILQ_EMPTY(&queue->rounds))
        queue->advanced_ns = repli_now(repl);
    TAILQ_INSERT_TAIL(&queue->rounds, r, queue_link);
    r->wake = wake;

    if (queue->delayed_until_ns > repli_now(repl))
        repli_sync_hurry(repl);
}

bool repli_contention_queue_allow_delay(struct repl *repl, const struct repli_round *r)
{
    struct repli_contention_queue *queue = repli_contention_queue_find(repl, r);
    queue->delayed_until_ns = repli_now(repl) + REPLI_SYNC_LAZY_NS;
    return TAILQ_EMPTY(&queue->rounds);
}

uint64_t repli_contention_queue_wait_ns(struct repl *repl, const struct repli_round *r)
{
    const struct repli_contention_queue *queue = repli_contention_queue_find(repl, r);
    const uint64_t stall_ns = repli_stretch_for_load(repl, repli_paxos_scale(repl, STALL_NS),
                                                     repl->config.conditional_timeout_ns);
    const uint64_t until_ns = queue->advanced_ns + stall_ns, now_ns = repli_now(repl);
    const bool is_behind = r->wake && TAILQ_FIRST(&queue->rounds)->wake != r->wake;
    return is_behind && until_ns > now_ns ? until_ns - now_ns : 0;
}

void repli_contention_queue_leave(struct repl *repl, struct repli_round *r)
{
    if (!r->wake)
        return;
    struct repli_contention_queue *queue = repli_contention_queue_find(repl, r);
    BASE_ASSERT(!TAILQ_EMPTY(&queue->rounds));
    const struct repli_round *next = TAILQ_NEXT(r, queue_link);
    if (r == TAILQ_FIRST(&queue->rounds) && next && next->wake != r->wake && !repl->closing)
        repli_timer_arm_after(repl, next->wake, 0);
    TAILQ_REMOVE(&queue->rounds, r, queue_link);
    queue->advanced_ns = repli_now(repl);
    r->wake = NULL;
}
