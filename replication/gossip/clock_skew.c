/* Clock skew detection. Last-write-wins uses the coordinators' clocks, so a skewed clock loses
 * writes. Skew is measured and logged, and a node whose skew exceeds a limit coordinates no writes.
 *
 * As in NTP, a gossip reply carries the times at which the responder received the request and sent
 * the reply (docs/formats/messages.md). The error of an offset is at most half the round-trip time,
 * so samples with a short round trip are preferred. A sample loses that preference as it ages,
 * because clocks drift and are stepped.
 *
 * The reference is the last accepted cluster time. The node checks its wall clock against it, and
 * uses it instead when the two disagree (base/timestamp/trusted_time.h).
 *
 * Invariants:
 *  1. Offsets are relative to the local monotonic clock, so they stay valid when the local wall
 *     clock is stepped.
 *  2. The cluster time is the median of all live members, including this node. Of two middle
 *     values, the one closer to the local clock is used. A skewed node therefore stops only itself,
 *     and no node is stopped when the case is undecidable (two members).
 *  3. Coordinator-only nodes receive the cluster time, not their contact's own. A contact reports
 *     no time until it has measured all live members, or a majority that agrees.
 *  4. The median becomes the reference once a peer has confirmed it. While the local clock or the
 *     median contradicts the reference, the reference is disputed: every round queries all peers, a
 *     measurement from before the dispute counts as agreeing with the reference, and the reference
 *     breaks a tie with the only live peer of a larger cluster (docs/design/writes.md). */
#include "base/clock.h"
#include "base/container/compare.h"
#include "base/log.h"
#include "base/timestamp/trusted_time.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/gossip_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#include <stdlib.h>

#define HELD_US_MAX INT64_C(60000000) /* ignore samples that the peer held for longer */
#define TIME_US_MAX (INT64_C(1) << 60)
#define AGE_PENALTY_DIVISOR 1000 /* each second of age adds 1 ms to a sample's round trip */
#define ROUND_TRIP_MAX_NS UINT64_C(400000000) /* a longer one is probably due to a queue */
#define WARN_INTERVAL_NS UINT64_C(3600000000000)
/* How long a coordinator-only node rejects writes after its time has jumped. */
#define JUMP_BACKOFF_NS UINT64_C(1000000000)
#define MEDIAN_EVERY_ROUND_MEMBERS_MAX                                                             \
    64 /* Larger clusters compute the median only in every eighth round. */

/* Returns the local wall clock minus the local monotonic clock. */
static int64_t get_own_offset_us(const struct repl *repl)
{
    return base_clock_wall(repl->ports.clock).us - (int64_t)(repli_now(repl) / 1000);
}

static uint64_t magnitude(int64_t us)
{
    return us < 0 ? -(uint64_t)us : (uint64_t)us;
}

void repli_clock_record_sample(const struct repl *repl, struct repli_clock_sample *clock,
                               uint64_t requested_ns, const struct base_message *reply)
{
    uint64_t now_ns = repli_now(repl);
    int64_t requested_us = (int64_t)(requested_ns / 1000), now_us = (int64_t)(now_ns / 1000);

    if (reply->received_us <= 0 || reply->sent_us < reply->received_us ||
        reply->sent_us > TIME_US_MAX || reply->sent_us - reply->received_us > HELD_US_MAX)
        return;

    /* As in NTP, the round trip excludes the time for which the peer held the request. */
    int64_t round_trip_us = now_us - requested_us - (reply->sent_us - reply->received_us);
    if (round_trip_us < 0) /* the peer's clock was stepped during the request */
        return;

    uint64_t age_us = (now_ns - clock->at_ns) / 1000;
    const int64_t wall_us = ((reply->received_us - requested_us) + (reply->sent_us - now_us)) / 2;
    clock->verified_ns = requested_ns;

    /* Keep the old sample if the new one has a longer round trip, and thus a larger error. The
     * exception is a new sample that differs by more than that error, which proves that the peer's
     * clock was stepped. */
    if (clock->known &&
        (uint64_t)round_trip_us > clock->round_trip_us + age_us / AGE_PENALTY_DIVISOR &&
        !base_times_disagree(wall_us, clock->wall_us, (uint64_t)round_trip_us))
        return;

    *clock = (struct repli_clock_sample){
        .known = true,
        .at_ns = now_ns,
        .round_trip_us = (uint64_t)round_trip_us,
        .wall_us = wall_us,
        .verified_ns = requested_ns,
        .warned_ns = clock->warned_ns,
    };
}

/* Logs a warning at most once an hour while the clock is skewed, and a notice when it is correct
 * again. */

static void log_skew(struct repl *repl, struct repli_clock_sample *clock,
                     struct base_slice peer_name, int64_t ahead_us)
{
    uint64_t skew_us = magnitude(ahead_us), warn_us = repl->config.clock_warn_ns / 1000,
             now = repli_now(repl);

    if (warn_us == 0)
        return;

    if (skew_us >= warn_us &&
        (clock->warned_ns == 0 || now - clock->warned_ns > WARN_INTERVAL_NS)) {
        clock->warned_ns = now ? now : 1;
        base_logf(
            repl->ports.log, BASE_LOG_WARN,
            "clock skew: the clock of %.*s is %.3f s %s the cluster's; conflicting writes are "
            "resolved by timestamp, so check its time service (chronyc tracking, timedatectl)",
            BASE_SLICE_ARG(peer_name), (double)skew_us / 1e6, ahead_us > 0 ? "ahead of" : "behind");
    } else if (skew_us < warn_us / 2 && clock->warned_ns) {
        clock->warned_ns = 0;
        base_logf(repl->ports.log, BASE_LOG_INFO,
                  "clock skew: the clock of %.*s is synchronized again", BASE_SLICE_ARG(peer_name));
    }
}

/* Computing the cluster time. */

/* Returns whether two offsets differ by more than `clock_fail_ns`, or false if that limit is
 * disabled. */
static bool do_offsets_disagree(const struct repl *repl, int64_t a_us, int64_t b_us)
{
    const uint64_t fail_us = repl->config.clock_fail_ns / 1000;
    return fail_us && base_times_disagree(a_us, b_us, fail_us);
}

static bool contradicts_reference(const struct repl *repl, int64_t offset_us)
{
    return base_reference_is_known(repl->reference_us) &&
           do_offsets_disagree(repl, offset_us, repl->reference_us);
}

static void set_reference(struct repl *repl, int64_t reference_us)
{
    repl->reference_us = repl->config.clock_fail_ns ? reference_us : BASE_REFERENCE_NONE;
    if (repl->ports.set_time_reference)
        repl->ports.set_time_reference(repl->ports.ctx, repl->reference_us);
}

static void update_own_skew(struct repl *repl, int64_t cluster_us)
{
    repl->cluster_wall_us = cluster_us;
    repl->clock_ahead_us = get_own_offset_us(repl) - cluster_us;
    log_skew(repl, &repl->own_clock, BASE_SLICE_LIT("this node"), repl->clock_ahead_us);
}

struct median {
    int64_t us; /* the median wall clock minus the local monotonic clock */
    /* False if the median is merely the local clock, which had no rival or won a tie against a
     * clock that disagrees. */
    bool is_confirmed;
};

/* Returns the median of the local clock offset `own` and those of the live peers (invariants 2 and
 * 4). An offset is a wall clock minus the local monotonic clock. */
static struct median compute_median(const struct repl *repl, int64_t own)
{
    const struct repli_gossip *gossip = repl->gossip;
    int64_t *const offsets = repl->gossip->offsets;
    size_t count = 0;

    offsets[count++] = own;
    for (size_t i = 0; i < gossip->count; i++) {
        const struct repli_clock_sample *clock = &gossip->peers[i]->clock;
        if (gossip->peers[i]->alive && clock->known)
            offsets[count++] =
                clock->verified_ns < repl->disputed_ns ? repl->reference_us : clock->wall_us;
    }

    /* A tie between two clocks is normally won by the local one. During a dispute the reference
     * decides instead, but only if at most two members of a larger cluster have a usable clock. If
     * it did so with more clocks, each of the two middle nodes could choose the other's time. Both
     * would then regard their own clock as skewed, and no node might accept writes. */
    const bool prefers_reference = repl->disputed_ns && gossip->count > 2 && count <= 2;
    if (prefers_reference && count == 1)
        return (struct median){repl->reference_us, true};

    qsort(offsets, count, sizeof offsets[0], base_compare_i64);
    const int64_t low = offsets[(count - 1) / 2], high = offsets[count / 2];
    const int64_t tie_breaker = prefers_reference ? repl->reference_us : own;
    const int64_t median =
        magnitude(low - tie_breaker) < magnitude(high - tie_breaker) ? low : high;

    const bool is_split =
        do_offsets_disagree(repl, low, high) && !do_offsets_disagree(repl, own, median);
    return (struct median){median, prefers_reference || (count > 1 && !is_split)};
}

/* Returns whether the members that have not been measured yet could not change the median. */
static bool has_enough_clocks(const struct repl *repl, int64_t median_us)
{
    const struct repli_gossip *gossip = repl->gossip;
    size_t agreeing = 0, missing = 0;
    for (size_t i = 0; i < gossip->count; i++) {
        const struct repli_gossip_peer *peer = gossip->peers[i];
        if (peer->self || (peer->alive && peer->clock.known))
            agreeing += !do_offsets_disagree(
                repl, peer->self ? get_own_offset_us(repl) : peer->clock.wall_us, median_us);
        else
            missing += repl_is_alive(repl, peer->host_id);
    }
    return missing == 0 || agreeing > gossip->count / 2;
}

/* Recomputes the median, starts or ends a dispute, and publishes the resulting reference (invariant
 * 4). */
static void update_reference(struct repl *repl)
{
    const int64_t own = get_own_offset_us(repl);
    const uint64_t disputed_ns = repl->disputed_ns ? repl->disputed_ns : repli_now(repl);
    repl->disputed_ns = 0;
    struct median median = compute_median(repl, own);
    if (contradicts_reference(repl, own) || contradicts_reference(repl, median.us)) {
        repl->disputed_ns = disputed_ns;
        median = compute_median(repl, own);
    }
    /* The median becomes the reference if it is confirmed. It also does if an earlier reference was
     * confirmed and nothing contradicts that, because the clocks have not been stepped since. */
    const bool is_trusted =
        median.is_confirmed || (!repl->disputed_ns && base_reference_is_known(repl->reference_us));
    set_reference(repl, is_trusted ? median.us : BASE_REFERENCE_UNCONFIRMED);
    update_own_skew(repl, median.us);
    repl->is_cluster_time_known = has_enough_clocks(repl, median.us);
}

void repli_clocks_on_members(struct repl *repl)
{
    if (repl->gossip->count <= 1) {
        repl->cluster_wall_us = repl->clock_ahead_us = 0;
        repl->disputed_ns = 0;
        set_reference(repl, BASE_REFERENCE_NONE);
    } else if (repl->reference_us == BASE_REFERENCE_NONE) {
        set_reference(repl, BASE_REFERENCE_UNCONFIRMED);
    }
}

void repli_clocks_on_response(struct repl *repl)
{
    if (repl->disputed_ns || repl->reference_us == BASE_REFERENCE_UNCONFIRMED)
        update_reference(repl);
}

static void raise_round_trip(struct repl *repl, const struct repli_clock_sample *clock)
{
    const uint64_t ns = clock->round_trip_us * 1000;
    if (ns > repl->round_trip_ns)
        repl->round_trip_ns = ns < ROUND_TRIP_MAX_NS ? ns : ROUND_TRIP_MAX_NS;
}

void repli_clocks_evaluate_skew(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    if (gossip->count <= 1 ||
        (gossip->count > MEDIAN_EVERY_ROUND_MEMBERS_MAX && gossip->own.version % 8))
        return;
    update_reference(repl);

    repl->round_trip_ns = 0;
    for (size_t i = 0; i < gossip->count; i++) {
        struct repli_gossip_peer *peer = gossip->peers[i];
        int member =
            peer->alive && peer->clock.known ? ring_member_find(repl->ring, peer->host_id) : -1;
        if (member < 0)
            continue;

        log_skew(repl, &peer->clock, repl->ring->members[member].address,
                 peer->clock.wall_us - repl->cluster_wall_us);
        raise_round_trip(repl, &peer->clock);
    }
}

/* Takes the cluster time from a member's reply, on a coordinator-only node, and makes it the
 * reference. Records in `disputed_ns` when it has jumped. */
void repli_clocks_adopt_cluster_time(struct repl *repl, uint64_t requested_ns,
                                     const struct base_message *reply)
{
    repli_clock_record_sample(repl, &repl->own_clock, requested_ns, reply);
    if (!repl->own_clock.known)
        return;

    /* This node measures only its contact. */
    repl->round_trip_ns = repl->has_several_dcs ? ROUND_TRIP_MAX_NS / 2 : 0;
    raise_round_trip(repl, &repl->own_clock);

    if (contradicts_reference(repl, repl->own_clock.wall_us))
        repl->disputed_ns = repli_now(repl);
    set_reference(repl, repl->own_clock.wall_us);
    update_own_skew(repl, repl->own_clock.wall_us);
}

int repli_clocks_check_writable(const struct repl *repl, struct base_err *err)
{
    if (!base_reference_is_known(repl->reference_us))
        return BASE_OK;

    /* A coordinator-only node measures the cluster time only when it is used, so it may notice a
     * jump of that time only after a write has been given its timestamp. It therefore refuses
     * writes for JUMP_BACKOFF_NS after a jump, because their timestamps may come from the old
     * time. */
    if (repli_is_coordinator_only(repl) && repl->disputed_ns &&
        repli_now(repl) - repl->disputed_ns < JUMP_BACKOFF_NS)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "write: the cluster's clocks were just adjusted, or this machine was "
                            "suspended; nothing was written; retry in a second");

    const uint64_t fail_us = repl->config.clock_fail_ns / 1000;
    const int64_t ahead_us = get_own_offset_us(repl) - repl->reference_us;
    if (magnitude(ahead_us) <= fail_us)
        return BASE_OK;
    return base_err_set(
        err, BASE_E_UNAVAILABLE,
        "write: this node's clock is %.3f s %s the cluster's (clock_offset_fail_threshold is %.3f "
        "s); nothing was written because conflicts are resolved by timestamp; correct the clock or "
        "use another node",
        (double)magnitude(ahead_us) / 1e6, ahead_us > 0 ? "ahead of" : "behind",
        (double)fail_us / 1e6);
}
