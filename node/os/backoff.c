/* Exponential backoff with jitter, and the intervals of checks for an interrupt (host.h). */
#include <time.h>

#include "base/clock.h"
#include "node/os/host.h"

#define POLL_MIN_NS UINT64_C(20000000)
#define POLL_MAX_NS UINT64_C(250000000)
#define DELAY_MIN_NS UINT64_C(10000000)
#define DELAY_MAX_NS UINT64_C(1000000000)

uint64_t node_get_next_poll_ns(uint64_t previous_ns)
{
    const uint64_t next_ns = 2 * previous_ns + POLL_MIN_NS;
    return next_ns < POLL_MAX_NS ? next_ns : POLL_MAX_NS;
}

bool node_back_off(struct node_backoff *backoff, uint64_t period_ns, bool (*is_interrupted)(void *),
                   void *ctx)
{
    uint64_t now_ns = base_clock_mono(node_real_clock()).ns, random;
    backoff->began_ns = backoff->began_ns ? backoff->began_ns : now_ns;
    const uint64_t end_ns = backoff->began_ns + period_ns;
    if (now_ns >= end_ns)
        return false;

    /* The jitter keeps clients that were refused together from returning together. */
    if (backoff->delay_ns < DELAY_MAX_NS / 2)
        backoff->delay_ns = 2 * backoff->delay_ns + DELAY_MIN_NS;
    node_real_random()->ops->fill(node_real_random(), &random, sizeof random);
    uint64_t until_ns = now_ns + backoff->delay_ns / 2 + random % backoff->delay_ns;
    until_ns = until_ns < end_ns ? until_ns : end_ns;

    /* The last check follows the last sleep, so that an interrupted request is not sent again. */
    while (!is_interrupted || !is_interrupted(ctx)) {
        if (now_ns >= until_ns)
            return true;

        const uint64_t sleep_ns = until_ns - now_ns < POLL_MAX_NS ? until_ns - now_ns : POLL_MAX_NS;
        nanosleep(&(struct timespec){.tv_nsec = (long)sleep_ns}, NULL);
        now_ns = base_clock_mono(node_real_clock()).ns;
    }
    return false;
}
