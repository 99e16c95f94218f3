/* Fairness for a proposer whose majority needs another data centre. Its round is called "distant".
 *
 * A ballot is a clock time, so it is out of date after a long way, and the usual precedence ends
 * before a distant ACCEPT arrives. A proposer that has a majority nearby would thus always win. The
 * rules in this file give a distant round the time that its messages need.
 *
 * They affect only progress. They choose a higher ballot, a longer precedence or a longer wait, and
 * Paxos is safe with any of those. Nothing here changes a round that is not distant. */
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"

/* Longer round trips count as this, and so does one that has not been measured yet. The precedence
 * of a dead proposer thus lasts no longer than that of a paused transaction. */
#define ROUND_TRIP_MAX_NS ((REPLI_PAXOS_PAUSE_NS - REPLI_PRECEDENCE_NS) / 2)
/* A request may wait for so many round trips beyond its timeout. A distant transaction occupies its
 * partitions for about four, and a distant LWT for about two. */
#define GRACE_ROUND_TRIPS 20u
/* Proposers that outbid each other may push ballots at most this far ahead of the clock. */
#define AHEAD_MAX_US UINT64_C(5000000)

static bool is_nearby(const struct repli_vote *vote)
{
    return vote->is_reachable;
}

static bool is_remote(const struct repli_vote *vote)
{
    return vote->is_remote;
}

uint64_t repli_round_estimate_round_trip_ns(const struct repl *repl, struct repli_round *r)
{
    if (!repl->has_several_dcs || r->serial.local_only)
        return 0;

    /* A replica that lags behind a majority elsewhere starts recovery rounds, which must not stop
     * that majority. Without one, two data centres would keep preempting each other. */
    if (!r->has_client && repli_round_is_met(repl, r, &r->serial, is_remote))
        return 0;

    for (struct repli_vote *vote = r->votes; vote < r->votes + r->vote_count; vote++)
        vote->is_reachable = !vote->is_remote && repl_is_alive(repl, vote->host_id);
    if (repli_round_is_met(repl, r, &r->serial, is_nearby))
        return 0;
    return repl->paxos->round_trip_ns ? repl->paxos->round_trip_ns : ROUND_TRIP_MAX_NS;
}

void repli_paxos_measure_round_trip(struct repl *repl, const struct repli_call *call,
                                    const struct base_message *reply)
{
    uint64_t *longest_ns = &repl->paxos->round_trip_ns;
    const uint64_t elapsed_ns = repli_now(repl) - call->sent_ns;
    const uint64_t held_us = (uint64_t)reply->sent_us - (uint64_t)reply->received_us;
    const uint64_t sample_ns = held_us < elapsed_ns / 1000 ? elapsed_ns - held_us * 1000 : 1;

    *longest_ns -= *longest_ns / 16;
    if (*longest_ns < sample_ns)
        *longest_ns = sample_ns < ROUND_TRIP_MAX_NS ? sample_ns : ROUND_TRIP_MAX_NS;
}

/* The next PREPARE arrives a round trip after the acceptor has responded, and the other half covers
 * the age of its promise. Ballots that are far ahead of the clock, as after a restart, grow only by
 * a small step for each round. They get a lead that the clock makes up for. */
uint64_t repli_vote_predict_promised(struct repl *repl, const struct repli_vote *vote)
{
    const uint64_t promised = vote->promise.ballot, trip_us = repl->paxos->round_trip_ns / 1000;
    if (!promised || !vote->is_remote || !vote->of->round_trip_ns)
        return promised;

    const bool is_ahead = promised > (uint64_t)repli_now_us(repl) + AHEAD_MAX_US;
    return promised + trip_us / 2 + (is_ahead ? 0 : trip_us);
}

static bool may_agree_nearby(const struct repli_vote *vote)
{
    return vote->is_remote ? repli_vote_agreed(vote) : repli_vote_may_agree(vote);
}

bool repli_round_has_lost_nearby(const struct repl *repl, const struct repli_round *r)
{
    return repl->has_several_dcs && r->has_client && !r->round_trip_ns &&
           !repli_round_is_met(repl, r, &r->serial, may_agree_nearby);
}

bool repli_round_awaits_more_promises(const struct repl *repl, struct repli_round *r)
{
    return r->round_trip_ns && repli_round_count_votes(r, REPLI_VOTE_REQUESTED) &&
           repli_round_find_accepted(r) &&
           !repli_round_is_met(repl, r, &r->serial, repli_vote_written);
}

uint64_t repli_round_get_grace_max_ns(const struct repl *repl, const struct repli_round *r)
{
    return repl->has_several_dcs && !r->serial.local_only ? GRACE_ROUND_TRIPS * ROUND_TRIP_MAX_NS
                                                          : 0;
}

bool repli_round_prolong_wait(struct repl *repl, struct repli_round *r, uint64_t started_ns)
{
    const uint64_t timeout_ns = repl->config.conditional_timeout_ns, now_ns = repli_now(repl);
    const uint64_t end_ns =
        started_ns + timeout_ns + GRACE_ROUND_TRIPS * repl->paxos->round_trip_ns;
    if (!r->is_connected || now_ns < started_ns + timeout_ns || now_ns >= end_ns)
        return false;

    r->deadline_ns = end_ns < now_ns + timeout_ns ? end_ns : now_ns + timeout_ns;
    return true;
}
