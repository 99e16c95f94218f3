/* Whose clock is right. The last write wins by the clocks of coordinators, so a wrong one loses
 * writes: it is measured, told of, and past a limit it coordinates none.
 *
 * Answers to gossip's questions tell when the question came and when the answer went, by the clock
 * of who answers (as NTP; docs/formats/messages.md). Half of the round trip is the most that an
 * offset can be wrong by, so a short trip counts for more; it counts for less as it ages, since
 * clocks drift and are set.
 *
 * Invariants:
 *  1. Offsets are kept against our monotonic clock: when our wall clock is set, all are right at
 *     once.
 *  2. Who is wrong says the median of all living members, ourselves among them; of two in the
 *     middle the one nearer to our own clock. So one that is wrong stops itself alone; and where
 *     nobody can tell (two members) nobody is stopped.
 *  3. Guests are told the cluster's time, not their contact's. A contact that has not
 *     measured all live members reports no time. */
#include "base/clock.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/gossip_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#include <stdlib.h>

#define HELD_US_MAX INT64_C(60000000) /* a question that waited longer tells nothing */
#define TIME_US_MAX (INT64_C(1) << 60)
#define AGE_PER_TRIP 1000 /* a second makes a trip a millisecond longer */
#define AGAIN_NS UINT64_C(3600000000000)
#define OFTEN_MEMBERS 64 /* with more the median is taken in every eighth round */

/* Our wall clock less our monotonic one. */
static int64_t own_us(const struct repl *repl)
{
    return base_clock_wall(repl->ports.clock).us - (int64_t)(repli_now(repl) / 1000);
}

static uint64_t absolute(int64_t us)
{
    return us < 0 ? -(uint64_t)us : (uint64_t)us;
}

void repli_clock_heard(const struct repl *repl, struct repli_clock *clock, uint64_t asked_ns,
                       const struct base_message *reply)
{
    uint64_t now_ns = repli_now(repl);
    int64_t asked_us = (int64_t)(asked_ns / 1000), now_us = (int64_t)(now_ns / 1000);
    if (reply->heard_us <= 0 || reply->sent_us < reply->heard_us || reply->sent_us > TIME_US_MAX ||
        reply->sent_us - reply->heard_us > HELD_US_MAX)
        return;
    int64_t trip_us = now_us - asked_us - (reply->sent_us - reply->heard_us);
    if (trip_us < 0) /* its clock was set meanwhile */
        return;
    uint64_t age_us = (now_ns - clock->at_ns) / 1000;
    if (clock->known && (uint64_t)trip_us > clock->trip_us + age_us / AGE_PER_TRIP)
        return;
    *clock = (struct repli_clock){
        .known = true,
        .at_ns = now_ns,
        .trip_us = (uint64_t)trip_us,
        .wall_us = ((reply->heard_us - asked_us) + (reply->sent_us - now_us)) / 2,
        .told_ns = clock->told_ns,
    };
}

/* Telling people. */

static void tell(struct repl *repl, struct repli_clock *clock, struct base_slice who,
                 int64_t ahead_us)
{
    uint64_t off_us = absolute(ahead_us), warn_us = repl->config.clock_warn_ns / 1000,
             now = repli_now(repl);
    if (warn_us == 0)
        return;
    if (off_us >= warn_us && (clock->told_ns == 0 || now - clock->told_ns > AGAIN_NS)) {
        clock->told_ns = now ? now : 1;
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "clocks: that of %.*s is %.3f s %s the cluster's: the last write wins by clocks, "
                  "so see to its time service (chronyc tracking, timedatectl)",
                  BASE_SLICE_ARG(who), (double)off_us / 1e6, ahead_us > 0 ? "ahead of" : "behind");
    } else if (off_us < warn_us / 2 && clock->told_ns) {
        clock->told_ns = 0;
        base_logf(repl->ports.log, BASE_LOG_INFO, "clocks: that of %.*s is right again",
                  BASE_SLICE_ARG(who));
    }
}

/* Judging. */

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static void judge_self(struct repl *repl, int64_t cluster_us)
{
    repl->cluster_wall_us = cluster_us;
    repl->clock_ahead_us = own_us(repl) - cluster_us;
    tell(repl, &repl->own_clock, BASE_SLICE_LIT("this node"), repl->clock_ahead_us);
}

void repli_clocks_judge(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    int64_t offsets[RING_MEMBERS_MAX + 1], own = own_us(repl);
    size_t count = 0;
    if (gossip->count > OFTEN_MEMBERS && gossip->own.version % 8)
        return;
    offsets[count++] = 0;
    repl->has_all_clocks = true;
    for (size_t i = 0; i < gossip->count; i++) {
        const struct repli_gossip_peer *peer = gossip->peers[i];
        if (peer->alive && peer->clock.known)
            offsets[count++] = peer->clock.wall_us - own;
        else if (!peer->self && repl_is_alive(repl, peer->host_id))
            repl->has_all_clocks = false;
    }
    qsort(offsets, count, sizeof offsets[0], compare);
    int64_t low = offsets[(count - 1) / 2], high = offsets[count / 2];
    int64_t median = absolute(low) < absolute(high) ? low : high;
    judge_self(repl, own + median);
    for (size_t i = 0; i < gossip->count; i++) {
        struct repli_gossip_peer *peer = gossip->peers[i];
        int member =
            peer->alive && peer->clock.known ? ring_member_find(repl->ring, peer->host_id) : -1;
        if (member >= 0)
            tell(repl, &peer->clock, repl->ring->members[member].address,
                 peer->clock.wall_us - repl->cluster_wall_us);
    }
}

void repli_clocks_follow(struct repl *repl, uint64_t asked_ns, const struct base_message *reply)
{
    repli_clock_heard(repl, &repl->own_clock, asked_ns, reply);
    if (repl->own_clock.known)
        judge_self(repl, repl->own_clock.wall_us);
}

int repli_clocks_allow(const struct repl *repl, struct base_err *err)
{
    uint64_t fail_us = repl->config.clock_fail_ns / 1000;
    if (fail_us == 0 || absolute(repl->clock_ahead_us) <= fail_us)
        return BASE_OK;
    int64_t ahead_us = own_us(repl) - repl->cluster_wall_us; /* it may have been set since */
    if (absolute(ahead_us) <= fail_us)
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAVAILABLE,
                        "write: this node's clock is %.3f s %s the cluster's, and "
                        "clock_offset_fail_threshold is %.3f s; nothing was written, for the last "
                        "write wins by clocks: set this node's clock right, or write by another",
                        (double)absolute(ahead_us) / 1e6, ahead_us > 0 ? "ahead of" : "behind",
                        (double)fail_us / 1e6);
}

int64_t repl_clock_ahead_us(const struct repl *repl)
{
    return repl->clock_ahead_us;
}
