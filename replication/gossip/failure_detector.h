/* The phi accrual failure detector (Hayashibara et al., 2004), in Cassandra's variant
 * (FailureDetector, CASSANDRA-2597). Heartbeat intervals are assumed to be exponentially
 * distributed, so the suspicion level is
 *
 *     phi = time since the last heartbeat / mean interval / ln 10
 *
 * and convicting a member at phi is a mistake with probability 10^-phi. The mean covers the last
 * REPLI_PHI_WINDOW intervals. The first interval is an estimate of twice the gossip interval.
 * Intervals longer than that estimate are excluded from the mean, so that repeated long pauses of a
 * member do not delay its conviction.
 *
 * Unlike in Cassandra, the mean is at least one gossip interval, the period of the heartbeat. After
 * this node has been paused, the queued heartbeats arrive in a burst. Their tiny intervals would
 * otherwise lower the mean so far that one second of silence convicts the member. */
#ifndef REPLICATION_GOSSIP_FAILURE_DETECTOR_H
#define REPLICATION_GOSSIP_FAILURE_DETECTOR_H

#include <stdint.h>

#define REPLI_PHI_WINDOW 1000

struct repli_phi {
    uint64_t initial_interval_ns; /* initial estimate: two gossip intervals */
    uint64_t last_ns;             /* time of the last heartbeat; 0 if none */
    /* Ring buffer of `count` intervals, in units of initial_interval_ns / UINT16_MAX. `next` is the
     * slot to write, which holds the oldest once the buffer is full. */
    uint16_t *intervals;
    uint32_t sum; /* sum of the intervals */
    uint16_t count, next, cap;
};

void repli_phi_init(struct repli_phi *phi, uint64_t initial_interval_ns);
void repli_phi_fini(struct repli_phi *phi);
/* Discards the heartbeat history. */
void repli_phi_reset(struct repli_phi *phi);
/* Records a heartbeat. If the window cannot grow for lack of memory, the oldest interval is
 * evicted. */
void repli_phi_record_heartbeat(struct repli_phi *phi, uint64_t now_ns);
/* Resets the suspicion level without recording an interval, when there is other evidence that the
 * member is alive. Requires an earlier heartbeat. */
void repli_phi_touch(struct repli_phi *phi, uint64_t now_ns);
/* Returns phi at `now_ns`, or 0 before the first heartbeat. */
double repli_phi_value(const struct repli_phi *phi, uint64_t now_ns);
/* Returns the mean interval, which is at least half of `initial_interval_ns`. */
double repli_phi_mean_ns(const struct repli_phi *phi);

#endif
