/* Event scopes and timers. An event is one entry into the replication module, for a message, a
 * timer, a request or a completed operation. The clock is read once per event, and timers form a
 * pairing heap. */
#include "base/clock.h"
#include "base/timestamp/trusted_time.h"
#include "replication/core/core.h"
#include "replication/replication.h"

void repli_event_begin(struct repl *repl)
{
    if (repl->depth++ == 0)
        repl->now_ns = base_clock_mono(repl->ports.clock).ns;
}

/* Asks the embedder to call repl_tick() when the earliest timer is due, unless that is already
 * arranged. */
static void set_alarm(struct repl *repl)
{
    uint64_t at = repl->timers.first ? repl->timers.first->due_ns : UINT64_MAX;
    if (at == repl->alarm_ns)
        return;
    repl->alarm_ns = at;
    repl->ports.alarm->ops->set(repl->ports.alarm, at);
}

void repli_event_end(struct repl *repl)
{
    BASE_ASSERT(repl->depth > 0);
    if (--repl->depth == 0)
        set_alarm(repl);
}

uint64_t repli_now(const struct repl *repl)
{
    return repl->now_ns;
}

uint64_t repli_precise_now(const struct repl *repl)
{
    struct base_clock *clock = repl->ports.precise_clock;
    return clock ? base_clock_mono(clock).ns : repl->now_ns;
}

uint64_t repli_uptime(const struct repl *repl)
{
    struct base_clock *clock = repl->ports.uptime_clock;
    return clock ? base_clock_mono(clock).ns : repl->now_ns;
}

int64_t repli_now_us(const struct repl *repl)
{
    const int64_t wall_us = base_clock_wall(repl->ports.clock).us;
    if (!base_reference_is_known(repl->reference_us))
        return wall_us;
    return base_choose_time(wall_us, repl->now_ns, repl->reference_us,
                            repl->config.clock_fail_ns / 1000);
}

int64_t repli_now_s(const struct repl *repl)
{
    return repli_now_us(repl) / 1000000;
}

int64_t repli_date_write(struct repl *repl, const struct base_uuid *table_id, int64_t issued_us)
{
    const struct repl_ports *ports = &repl->ports;
    return ports->date_write ? ports->date_write(ports->ctx, table_id, issued_us) : issued_us;
}

int64_t repli_take_sequence(struct repl *repl)
{
    const struct repl_ports *ports = &repl->ports;
    return ports->take_sequence ? ports->take_sequence(ports->ctx) : ports->timestamp(ports->ctx);
}

void repli_timer_disarm(struct repl *repl, struct repli_timer *timer)
{
    base_timer_cancel(&repl->timers, &timer->entry);
}

void repli_timer_arm(struct repl *repl, struct repli_timer *timer, uint64_t due_ns)
{
    BASE_ASSERT(timer->fired);
    base_timer_schedule(&repl->timers, &timer->entry, due_ns);
}

void repli_timer_arm_after(struct repl *repl, struct repli_timer *timer, uint64_t after_ns)
{
    uint64_t due = repl->now_ns + after_ns;
    repli_timer_arm(repl, timer, due < after_ns ? UINT64_MAX - 1 : due);
}

void repli_timer_start(struct repl *repl, struct repli_timer *timer,
                       void (*fired)(struct repl *repl, struct repli_timer *timer),
                       uint64_t after_ns)
{
    timer->fired = fired;
    repli_timer_arm_after(repl, timer, after_ns);
}

void repl_tick(struct repl *repl)
{
    repli_event_begin(repl);
    repl->alarm_ns = 0; /* the alarm has fired, so force set_alarm() to set it again */
    while (repl->timers.first && repl->timers.first->due_ns <= repl->now_ns) {
        struct repli_timer *timer = BASE_CONTAINER(repl->timers.first, struct repli_timer, entry);
        repli_timer_disarm(repl, timer);
        timer->fired(repl, timer);
    }
    repli_event_end(repl);
}
