/* Trusted time: the time from which a node derives timestamps, Paxos ballots, expiry and the times
 * in schema changes (docs/design/writes.md).
 *
 * The reference is the cluster's time minus this machine's monotonic clock, as gossip last measured
 * it. A step of the system clock does not change the reference, so the step is visible at once.
 * Trusted time is the system clock while that agrees with the reference, and the cluster's time
 * otherwise. */
#ifndef BASE_TIMESTAMP_TRUSTED_TIME_H
#define BASE_TIMESTAMP_TRUSTED_TIME_H

#include <stdbool.h>
#include <stdint.h>

/* There is nothing to compare with: the node is standalone, or the check is disabled. */
#define BASE_REFERENCE_NONE INT64_C(0)
/* The node has peers, but they have not confirmed any time. Compaction must not expire data. */
#define BASE_REFERENCE_UNCONFIRMED INT64_MIN

/* Returns false for BASE_REFERENCE_NONE and BASE_REFERENCE_UNCONFIRMED. */
static inline bool base_reference_is_known(int64_t reference_us)
{
    return reference_us != BASE_REFERENCE_NONE && reference_us != BASE_REFERENCE_UNCONFIRMED;
}

/* Returns whether two times, or two offsets, differ by more than `tolerance_us`. */
static inline bool base_times_disagree(int64_t a_us, int64_t b_us, uint64_t tolerance_us)
{
    return (a_us > b_us ? (uint64_t)a_us - (uint64_t)b_us : (uint64_t)b_us - (uint64_t)a_us) >
           tolerance_us;
}

/* Returns trusted time, in microseconds since 1970, for a system clock that reads `wall_us` when
 * the monotonic clock reads `mono_ns`. The reference must be known. */
static inline int64_t base_choose_time(int64_t wall_us, uint64_t mono_ns, int64_t reference_us,
                                       uint64_t tolerance_us)
{
    const int64_t cluster_us = (int64_t)((uint64_t)reference_us + mono_ns / 1000);
    return base_times_disagree(wall_us, cluster_us, tolerance_us) ? cluster_us : wall_us;
}

#endif
