/* The clock of a client of plain CQL. The server dates a conditional write, and the client all
 * others, so the client must follow the server's clock (docs/design/transactions.md#two-clocks).
 *
 * Invariants:
 *  1. The server's time lies between the monotonic time plus `low_us`, and plus `high_us`.
 *  2. A write of one kind is sent only when it is certain to be dated after this client's earlier
 *     writes of the other kind. That wait is at most the difference of the two bounds. */
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/timestamp/timestamp.h"
#include "features/driver/driver_private.h"
#include "node/client.h"

#define DRIFT_DIVISOR 1000 /* two clocks diverge by at most this part of the time that passes */
#define TIME_MS_MAX INT64_C(253402300800000) /* the year 10000 */
#define WAIT_US_MAX 1000000                  /* ends a wait after the server's clock has stepped */

static int64_t get_mono_us(const struct driveri_clock *clock)
{
    return (int64_t)(base_clock_mono(clock->own).ns / 1000);
}

static struct base_mono_ns read_mono(struct base_clock *base)
{
    return base_clock_mono(BASE_CONTAINER(base, struct driveri_clock, base)->own);
}

/* Returns the host's own time if the server's may be the same, and otherwise the nearer bound. */
static struct base_wall_us read_wall(struct base_clock *base)
{
    const struct driveri_clock *clock = BASE_CONTAINER(base, struct driveri_clock, base);
    const int64_t own_us = base_clock_wall(clock->own).us, mono_us = get_mono_us(clock);
    const int64_t low_us = mono_us + clock->low_us, high_us = mono_us + clock->high_us;
    return (struct base_wall_us){own_us < low_us ? low_us : own_us > high_us ? high_us : own_us};
}

void driveri_clock_observe(struct driveri_client *f, uint64_t sent_ns, int64_t server_ms)
{
    static const struct base_clock_ops ops = {read_mono, read_wall};
    struct driveri_clock *clock = &f->clock;
    const int64_t now_us = get_mono_us(clock);
    BASE_ASSERT_LOCKED(&f->node->ddl_mutex);
    if (server_ms <= 0 || server_ms > TIME_MS_MAX)
        return;

    /* A slow response must not widen what earlier ones have shown. */
    int64_t low_us = server_ms * 1000 - now_us,
            high_us = (server_ms + 1) * 1000 - (int64_t)(sent_ns / 1000);
    const int64_t drift_us = (now_us - clock->observed_us) / DRIFT_DIVISOR;
    const int64_t old_low_us = clock->low_us - drift_us, old_high_us = clock->high_us + drift_us;
    if (clock->base.ops && old_low_us <= high_us && low_us <= old_high_us) {
        low_us = old_low_us > low_us ? old_low_us : low_us;
        high_us = old_high_us < high_us ? old_high_us : high_us;
    }

    clock->low_us = low_us;
    clock->high_us = high_us;
    clock->observed_us = now_us;
    if (!clock->base.ops) { /* the client is being opened, and no other thread has it yet */
        clock->base.ops = &ops;
        f->node->clock = &clock->base;
    }
}

void driveri_await_clock(struct driveri_client *f, bool is_conditional)
{
    /* The server dates a conditional write in whole milliseconds. */
    const struct driveri_clock *clock = &f->clock;
    const int64_t wait_us =
        is_conditional ? clock->blind_us / 1000 * 1000 + 1000 - (get_mono_us(clock) + clock->low_us)
                       : clock->conditional_us + 1 - base_clock_wall(f->node->clock).us;
    if (clock->base.ops && wait_us > 0)
        usleep((useconds_t)(wait_us < WAIT_US_MAX ? wait_us : WAIT_US_MAX));
}

void driveri_note_write(struct driveri_client *f, bool is_conditional)
{
    if (is_conditional)
        base_timestamp_raise(&f->clock.conditional_us, get_mono_us(&f->clock) + f->clock.high_us);
    else
        base_timestamp_raise(&f->clock.blind_us, node_timestamp(f->node));
}
