/* The phi accrual failure detector (see failure_detector.h).
 *
 * Invariants:
 *  1. `sum` is the sum of the `count` stored intervals. After a heartbeat, both are positive.
 *  2. The ring buffer doubles in size up to REPLI_PHI_WINDOW. It grows only when it is full and its
 *     oldest entry is at index 0. */
#include "replication/gossip/failure_detector.h"
#include "base/assert.h"

#include <stdint.h>
#include <stdlib.h>

#define PHI_FACTOR 0.4342944819032518 /* 1 / ln 10 */
#define CAP_MIN 16

void repli_phi_init(struct repli_phi *phi, uint64_t initial_interval_ns)
{
    BASE_ASSERT(initial_interval_ns >= UINT16_MAX);
    *phi = (struct repli_phi){.initial_interval_ns = initial_interval_ns};
}

void repli_phi_fini(struct repli_phi *phi)
{
    free(phi->intervals);
    *phi = (struct repli_phi){.initial_interval_ns = phi->initial_interval_ns};
}

void repli_phi_reset(struct repli_phi *phi)
{
    phi->last_ns = 0;
    phi->sum = 0;
    phi->count = phi->next = 0;
}

/* Doubles the capacity of the window. Does nothing if memory is short. */
static void grow_window(struct repli_phi *phi)
{
    size_t cap = phi->cap ? (size_t)phi->cap * 2 : CAP_MIN;
    if (cap > REPLI_PHI_WINDOW)
        cap = REPLI_PHI_WINDOW;
    uint16_t *intervals = realloc(phi->intervals, cap * sizeof *intervals);
    if (!intervals)
        return;
    phi->intervals = intervals;
    phi->cap = (uint16_t)cap;
    phi->next = phi->count;
}

static void add_interval(struct repli_phi *phi, uint64_t interval_ns)
{
    double unit_ns = (double)phi->initial_interval_ns / UINT16_MAX;
    uint16_t interval = (uint16_t)((double)interval_ns / unit_ns + 0.5);
    if (interval == 0)
        interval = 1;
    if (phi->count == phi->cap && phi->cap < REPLI_PHI_WINDOW && phi->next == 0)
        grow_window(phi);
    if (phi->cap == 0)
        return;
    if (phi->count == phi->cap)
        phi->sum -= phi->intervals[phi->next];
    else
        phi->count++;
    phi->intervals[phi->next] = interval;
    phi->sum += interval;
    phi->next = (uint16_t)((phi->next + 1) % phi->cap);
    BASE_ASSERT(phi->sum > 0 && phi->count <= phi->cap);
}

void repli_phi_record_heartbeat(struct repli_phi *phi, uint64_t now_ns)
{
    BASE_ASSERT(now_ns > 0 && now_ns >= phi->last_ns);
    uint64_t interval_ns = phi->last_ns ? now_ns - phi->last_ns : phi->initial_interval_ns;
    if (interval_ns <= phi->initial_interval_ns)
        add_interval(phi, interval_ns);
    phi->last_ns = now_ns;
}

void repli_phi_touch(struct repli_phi *phi, uint64_t now_ns)
{
    BASE_ASSERT(phi->last_ns > 0 && now_ns >= phi->last_ns);
    phi->last_ns = now_ns;
}

double repli_phi_mean_ns(const struct repli_phi *phi)
{
    double least_ns = (double)phi->initial_interval_ns / 2;
    if (phi->count == 0)
        return (double)phi->initial_interval_ns;
    double mean_ns =
        (double)phi->sum / phi->count * ((double)phi->initial_interval_ns / UINT16_MAX);
    return mean_ns > least_ns ? mean_ns : least_ns;
}

double repli_phi_value(const struct repli_phi *phi, uint64_t now_ns)
{
    if (phi->last_ns == 0)
        return 0;
    BASE_ASSERT(now_ns >= phi->last_ns);
    return (double)(now_ns - phi->last_ns) / repli_phi_mean_ns(phi) * PHI_FACTOR;
}
