/* Finalization of range movements. Once a range has been streamed, reads go to its new replicas,
 * but writes still go to the previous replicas too. Finalizing the movement stops those writes.
 *
 * A coordinator with an outdated ring may still try to read from the previous replicas, and would
 * miss the writes that they no longer receive. A previous replica that knows of the change rejects
 * such a read. A movement is therefore finalized only after a majority of the previous replicas in
 * each data centre knows that reads have moved.
 *
 * The first live new replica proposes RING_CHANGE_FINALIZED. The others do so after a delay if it
 * has not. Every message carries its sender's epoch, which shows what the sender knows. A previous
 * replica that seems to be behind is sent an ECHO, to which it replies once it has reached the
 * sender's epoch. Dead replicas are not waited for. */
#include "base/clock.h"
#include "replication/streaming/streaming_private.h"

#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "ring/members.h"

#define POLL_NS UINT64_C(5000000)
#define POLL_MAX_NS UINT64_C(500000000)
#define ECHO_TIMEOUT_NS UINT64_C(1000000000)
#define RANK_DELAY_NS UINT64_C(2000000000) /* delay per live new replica that precedes this node */

static bool has_reached_epoch(const struct repl *repl, uint16_t member, uint64_t epoch)
{
    struct base_uuid host_id = repl->ring->members[member].host_id;
    if (repli_is_self(repl, host_id))
        return true;
    const struct repl_peer_info info = repli_gossip_get(repl, host_id);
    return info.epoch >= epoch;
}

/* Returns whether a majority of the previous replicas has reached the epoch `move->since`. If `dc`
 * is not NULL, only the replicas in that data centre count. */
static bool majority_has_epoch(const struct repl *repl, const struct ring_move *move,
                               const struct base_slice *dc)
{
    unsigned all = 0, known = 0;
    for (uint16_t i = 0; i < move->from.count; i++) {
        uint16_t member = move->from.members[i];
        if (dc && !base_slice_equal(repl->ring->members[member].dc, *dc))
            continue;
        all++;
        known += has_reached_epoch(repl, member, move->since);
    }
    return known > all / 2;
}

/* Returns whether a majority of the previous replicas knows of the move, both overall and in each
 * data centre. */
static bool can_finalize(const struct repl *repl, const struct ring_move *move)
{
    bool known = majority_has_epoch(repl, move, NULL);
    for (uint16_t i = 0; known && i < move->from.count; i++)
        known = majority_has_epoch(repl, move, &repl->ring->members[move->from.members[i]].dc);
    return known;
}

/* Returns whether all new replicas have the range's data and the move changes its replicas. */
static bool is_streamed(const struct ring_move *move)
{
    return move->lacking.count == 0 && (move->from.count != move->to.count ||
                                        memcmp(move->from.members, move->to.members,
                                               move->to.count * sizeof *move->to.members) != 0);
}

/* Returns the number of live new replicas that precede this node, or -1 if it is not a new
 * replica. */
static int proposer_rank(const struct repl *repl, const struct ring_move *move)
{
    int rank = 0;
    for (uint16_t i = 0; i < move->to.count; i++) {
        struct base_uuid host_id = repl->ring->members[move->to.members[i]].host_id;
        if (repli_is_self(repl, host_id))
            return rank;
        rank += repl_is_alive(repl, host_id);
    }
    return -1;
}

static void on_echo_reply(struct repl *repl, struct repli_call *call, int rc,
                          const struct base_message *reply)
{
    (void)call, (void)reply; /* the reply's epoch has already been recorded */
    if (rc == BASE_OK)
        repli_timer_arm_after(repl, &repl->streaming->finalize_timer, 0);
}

/* Sends an ECHO to a live member, at most once per ECHO_TIMEOUT_NS. */
static void send_echo(struct repl *repl, uint16_t member)
{
    struct repli_call *echoes = repl->streaming->echoes, *free_slot = NULL;
    struct base_uuid host_id = repl->ring->members[member].host_id;
    uint64_t now = repli_now(repl);

    if (!repl_is_alive(repl, host_id))
        return;

    for (size_t i = 0; i < REPLI_ECHOES_MAX; i++) {
        if (base_uuid_equal(echoes[i].to, host_id) && now - echoes[i].sent_ns < ECHO_TIMEOUT_NS &&
            echoes[i].sent_ns)
            return;
        if (!echoes[i].pending)
            free_slot = &echoes[i];
    }

    if (!free_slot)
        return; /* retried at the next check */
    free_slot->done = on_echo_reply;
    repli_call_start(repl, free_slot, repli_member_peer(repl, member), REPL_LANE_GOSSIP,
                     REPL_VERB_ECHO, (struct base_slice){0}, ECHO_TIMEOUT_NS);
}

/* Fills `spans` with the ranges that this node should finalize now, and returns their number. Sets
 * *waits if others must be checked again later. */
static size_t collect_finalizable(struct repl *repl, struct ring_span *spans, size_t max,
                                  bool *waits)
{
    const struct ring_state *ring = repl->ring;
    size_t count = 0;

    for (size_t g = 0; g < ring->moves_count; g++) {
        const struct ring_moves *moves = &ring->moves[g];
        for (size_t n = 0; n < moves->keyspace_count; n++)
            for (size_t i = 0; i < moves->count && count < max; i++) {
                const struct ring_move *move = &moves->moves[i];
                int rank = is_streamed(move) ? proposer_rank(repl, move) : -1;
                if (rank < 0)
                    continue;
                if ((uint64_t)rank * RANK_DELAY_NS > repl->streaming->waited_ns ||
                    !can_finalize(repl, move)) {
                    for (uint16_t k = 0; n == 0 && rank == 0 && k < move->from.count; k++)
                        if (!has_reached_epoch(repl, move->from.members[k], move->since))
                            send_echo(repl, move->from.members[k]);
                    *waits = true;
                    continue;
                }
                spans[count++] = (struct ring_span){moves->keyspaces[n], move->after, move->upto};
            }
    }
    return count;
}

static int compare_spans(const void *a, const void *b)
{
    const struct ring_span *x = a, *y = b;
    int order = base_slice_compare(x->keyspace, y->keyspace);
    return order ? order : (x->after > y->after) - (x->after < y->after);
}

/* Proposes FINALIZED for the ranges that are ready, or checks again later with a growing delay. */
static void finalize_ranges(struct repl *repl, struct repli_timer *timer)
{
    struct repli_streaming *subsystem = repl->streaming;
    size_t max = 0;
    bool waits = false;
    int self = repli_self_index(repl);

    if (subsystem->finalized.pending || repl->closing || self < 0)
        return;

    for (size_t g = 0; g < repl->ring->moves_count; g++)
        max += repl->ring->moves[g].keyspace_count * repl->ring->moves[g].count;
    if (max > RING_SPANS_MAX)
        max = RING_SPANS_MAX;

    struct ring_span *spans = max ? malloc(max * sizeof *spans) : NULL;
    size_t count = spans ? collect_finalizable(repl, spans, max, &waits) : 0;
    if (count) {
        qsort(spans, count, sizeof *spans, compare_spans);
        repli_topology_propose(repl, &subsystem->finalized,
                               &(struct ring_change){.kind = RING_CHANGE_FINALIZED,
                                                     .host_id = repl->config.host_id,
                                                     .spans = spans,
                                                     .span_count = count});
    } else if (waits || (max && !spans)) {
        uint64_t wait = subsystem->waited_ns / 2 + POLL_NS;
        wait = wait < POLL_MAX_NS ? wait : POLL_MAX_NS;
        subsystem->waited_ns += wait;
        repli_timer_arm_after(repl, timer, wait);
    }

    free(spans);
}

static void finalized(struct repl *repl, struct repli_topology_proposal *topology,
                      const struct repl_outcome *outcome)
{
    (void)topology;
    if (outcome->rc != BASE_OK)
        repli_timer_arm_after(repl, &repl->streaming->finalize_timer,
                              POLL_NS + base_random_u64(repl->ports.random) % POLL_NS);
}

void repli_finalize_on_epoch(struct repl *repl)
{
    repl->streaming->finalized.done = finalized;
    repl->streaming->waited_ns = 0;
    if (repl->ring->moves_count && !repl->closing && repl->started)
        repli_timer_start(repl, &repl->streaming->finalize_timer, finalize_ranges, 0);
}

void repli_finalize_close(struct repl *repl)
{
    struct repli_streaming *subsystem = repl->streaming;
    repli_topology_close(repl, &subsystem->finalized);
    repli_timer_disarm(repl, &subsystem->finalize_timer);
    for (size_t i = 0; i < REPLI_ECHOES_MAX; i++)
        repli_call_cancel(repl, &subsystem->echoes[i]);
}
