/* Exponential backoff with jitter (host.h). */
#include <time.h>

#include "base/clock.h"
#include "node/os/host.h"

#define POLL_NS 10000000L /* an interrupt is noticed after so long; also the first delay */
#define DELAY_MAX_NS UINT64_C(1000000000)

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
        backoff->delay_ns = 2 * backoff->delay_ns + POLL_NS;
    node_real_random()->ops->fill(node_real_random(), &random, sizeof random);
    const uint64_t until_ns = now_ns + backoff->delay_ns / 2 + random % backoff->delay_ns;

    while (now_ns < until_ns && now_ns < end_ns) {
        if (is_interrupted && is_interrupted(ctx))
            return false;

        const uint64_t left_ns = until_ns - now_ns;
        nanosleep(&(struct timespec){.tv_nsec = left_ns < POLL_NS ? (long)left_ns : POLL_NS}, NULL);
        now_ns = base_clock_mono(node_real_clock()).ns;
    }
    return true;
}
