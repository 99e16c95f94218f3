/* Server-assigned write timestamps: microseconds since 1970 that strictly increase on one node,
 * also across restarts and when the clock steps back
 * (docs/design/transactions.md#write-timestamps).
 *
 * Before a node issues a timestamp, it reserves a range of time by recording a limit above the
 * timestamp in two places:
 *  - The short limit is at most BASE_TIMESTAMP_SHORT_US ahead. It is not synced, so it is valid
 *    after a crash of the process, but not after one of the machine.
 *  - The durable limit is at most BASE_TIMESTAMP_DURABLE_US beyond the short one, and is synced.
 *
 * After a restart, timestamps must continue above the lowest valid limit. That limit may still be
 * in the future, so the node waits until the clock has passed it rather than issue timestamps that
 * are ahead of the clock. If the limit is further in the future than a reservation can reach, the
 * clock must have stepped back. The node then does not wait, and continues from the limit at once.
 *
 * These functions only decide. The caller stores the limits and waits (node/core/timestamp.c). */
#ifndef BASE_TIMESTAMP_TIMESTAMP_H
#define BASE_TIMESTAMP_TIMESTAMP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define BASE_TIMESTAMP_SHORT_US INT64_C(100000)
#define BASE_TIMESTAMP_DURABLE_US INT64_C(10000000)
#define BASE_TIMESTAMP_AHEAD_US INT64_C(60000000)

/* Returns true if `ts` is so far ahead of a clock that reads `wall_us` that one of the two must
 * come from a wrong clock. Reservations and the corrections of a time service are much smaller. */
static inline bool base_timestamp_is_ahead(int64_t ts, int64_t wall_us)
{
    return ts > wall_us + BASE_TIMESTAMP_AHEAD_US;
}

/* Issues the timestamp after *last_us for a clock that reads `wall_us`. Thread-safe. The caller may
 * use it once both limits are greater. */
static inline int64_t base_timestamp_next(_Atomic int64_t *last_us, int64_t wall_us)
{
    int64_t last = atomic_load(last_us), next;
    do {
        next = wall_us > last ? wall_us : last + 1;
    } while (!atomic_compare_exchange_weak(last_us, &last, next));
    return next;
}

/* Raises *ts_us to `least_us` if it is smaller, and returns its previous value. Thread-safe. */
static inline int64_t base_timestamp_raise(_Atomic int64_t *ts_us, int64_t least_us)
{
    int64_t before_us = atomic_load(ts_us);
    while (before_us < least_us && !atomic_compare_exchange_weak(ts_us, &before_us, least_us))
        continue;
    return before_us;
}

/* Returns the short limit to record before `ts` is used. */
static inline int64_t base_timestamp_reserve_short(int64_t ts)
{
    return ts + BASE_TIMESTAMP_SHORT_US;
}

/* Returns the durable limit that should be on disk while the short limit is `short_us`. This is
 * `durable_us`, the current one, until half of its reservation is used up. */
static inline int64_t base_timestamp_reserve_durable(int64_t short_us, int64_t durable_us)
{
    return short_us > durable_us - BASE_TIMESTAMP_DURABLE_US / 2
               ? short_us + BASE_TIMESTAMP_DURABLE_US
               : durable_us;
}

/* Limits recorded by an earlier run. A clean stop sets both to its last timestamp plus 1. */
struct base_timestamp_limits {
    int64_t durable_us; /* 0: none */
    int64_t short_us;
    bool has_short; /* `short_us` was written since the machine booted, so it is valid */
};
/* The result of base_timestamp_resume(). */
struct base_timestamp_start {
    int64_t last_us; /* timestamps continue after this one */
    int64_t wait_us; /* how long to wait before the first one; may be 0 */
};
/* Decides how a node resumes when its clock reads `wall_us`. */
static inline struct base_timestamp_start base_timestamp_resume(struct base_timestamp_limits limits,
                                                                int64_t wall_us)
{
    /* An older release advances only the durable limit. If that limit is further ahead of the short
     * one than a reservation allows, such a release may have run since the short limit was written,
     * so the short limit is ignored. */
    const bool is_short =
        limits.has_short && limits.durable_us <= limits.short_us + BASE_TIMESTAMP_DURABLE_US;
    const int64_t limit_us = is_short ? limits.short_us : limits.durable_us;
    const int64_t reserved_us =
        BASE_TIMESTAMP_SHORT_US + (is_short ? 0 : BASE_TIMESTAMP_DURABLE_US);
    const bool waits = limit_us > wall_us && limit_us <= wall_us + reserved_us;
    return (struct base_timestamp_start){limit_us, waits ? limit_us - wall_us : 0};
}

#endif
