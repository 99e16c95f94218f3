/* Auto repair: periodic anti-entropy repair. Each member repairs its primary ranges and records in
 * the metadata log the start time of its last run in which all replicas took part. Older tombstones
 * may then be purged (ring_repaired_s).
 *
 * If a replica is down, its ranges fail and the run is soon repeated. Thus no tombstone is purged
 * that an absent replica has not received. */
#include <stdio.h>

#include "base/clock.h"
#include "replication/repair/repair_private.h"

#include "base/log.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Maximum random delay before a due repair, so that members do not all start at once. */
#define START_JITTER_NS UINT64_C(600000000000)
#define REPORT_RETRY_NS UINT64_C(50000000) /* after losing to another log entry */
#define MAJORITY_RETRY_NS UINT64_C(10000000000)
#define NS_PER_S UINT64_C(1000000000)
/* Allowance for deletions that are in flight. A deletion carries its coordinator's time, but may
 * reach the replicas up to this much later, after a run has compared its range. A run therefore
 * reports a time that is this much earlier than its start. */
#define LATE_DELETION_S 3600

static void schedule_run(struct repl *repl);

/* Reporting to the metadata log. */

static void retry_report(struct repl *repl, struct repli_timer *timer);

/* Proposes RING_CHANGE_REPAIRED, once the data directory has durably recorded the repair. */
static void report_repair(struct repl *repl)
{
    struct repli_repairs *subsystem = repl->repairs;
    if (!repli_old_copy_record_repair(repl, subsystem->began_s + LATE_DELETION_S)) {
        repli_timer_start(repl, &subsystem->auto_repair_timer, retry_report, REPORT_RETRY_NS);
        return;
    }
    repli_topology_propose(repl, &subsystem->repaired_proposal,
                           &(struct ring_change){.kind = RING_CHANGE_REPAIRED,
                                                 .host_id = repl->config.host_id,
                                                 .repaired_s = subsystem->began_s,
                                                 .since = subsystem->since});
}

static void retry_report(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    if (!repl->repairs->repaired_proposal.pending)
        report_repair(repl);
}

/* Schedules the next run once the report has a final result. Retries the report if another log
 * entry won or no majority responded. */
static void on_report_decided(struct repl *repl, struct repli_topology_proposal *topology,
                              const struct repl_outcome *outcome)
{
    struct repli_repairs *subsystem = repl->repairs;
    (void)topology;
    bool no_majority = outcome->rc == BASE_E_UNAVAILABLE || outcome->rc == BASE_E_UNKNOWN ||
                       outcome->rc == BASE_E_TIMEOUT;
    if ((outcome->rc != BASE_E_STALE && !no_majority) || repl->closing) {
        subsystem->auto_repair_running =
            false; /* recorded, or invalidated by a change of replicas */
        schedule_run(repl);
        return;
    }
    uint64_t wait = no_majority ? MAJORITY_RETRY_NS : REPORT_RETRY_NS;
    repli_timer_start(repl, &subsystem->auto_repair_timer, retry_report,
                      wait + base_random_u64(repl->ports.random) % wait);
}

/* Formats, for the log, the addresses of the members that block the repair by being down. */
static void format_down_members(const struct repl *repl, char *out, size_t size)
{
    size_t len = 0;
    *out = 0;
    for (size_t i = 0; i < repl->ring->member_count && len + 1 < size; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        if (!m->token_count || m->excluded || repl_is_alive(repl, m->host_id))
            continue;
        int n =
            snprintf(out + len, size - len, "%s%.*s", len ? ", " : "", BASE_SLICE_ARG(m->address));
        len += n > 0 ? (size_t)n : 0;
    }
}

/* Running the repair. */

static void on_repair_done(struct repl_repair *repair)
{
    struct repl *repl = repair->ctx;

    if (repair->outcome.rc == BASE_OK) {
        report_repair(repl);
        return;
    }

    repl->repairs->auto_repair_running = false;
    if (repl->closing)
        return;

    base_logf(repl->ports.log, BASE_LOG_INFO,
              "repair: repaired %llu of %llu ranges, the rest will be retried later: %s",
              (unsigned long long)repair->ranges_done, (unsigned long long)repair->ranges,
              repair->outcome.err.text);

    char absent[256];
    format_down_members(repl, absent, sizeof absent);
    if (*absent)
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "repair: tombstones are kept beyond gc_grace_seconds until these nodes are back: "
                  "%s. For a long outage, use repair --without HOST; for a permanently lost node, "
                  "use removenode or --replace",
                  absent);

    schedule_run(repl);
}

/* Starts a repair of this node's primary ranges, and notes the epoch and time to report for it. */
static void start_run(struct repl *repl, struct repli_timer *timer)
{
    struct repli_repairs *subsystem = repl->repairs;
    (void)timer;
    subsystem->auto_repair_running = true;
    subsystem->repaired_proposal.done = on_report_decided;
    subsystem->since = repl_epoch(repl);
    subsystem->began_s = repli_now_s(repl) - LATE_DELETION_S;
    subsystem->auto_repair = (struct repl_repair){
        .after = INT64_MIN,
        .upto = INT64_MAX,
        .primary = true,
        .bytes_s = repl->config.repair_bytes_s,
        .done = on_repair_done,
        .ctx = repl,
    };
    repl_repair_start(repl, &subsystem->auto_repair);
}

/* Schedules the next run, unless this node is not a normal member or ranges are moving. */
static void schedule_run(struct repl *repl)
{
    struct repli_repairs *subsystem = repl->repairs;
    uint64_t interval = repl->config.repair_interval_ns,
             jitter = START_JITTER_NS < interval / 4 ? START_JITTER_NS : interval / 4;
    int self = repli_self_index(repl);

    if (subsystem->auto_repair_running || !interval || repl->closing || repl->draining ||
        !repl->started)
        return;
    if (self < 0 || repl->ring->members[self].state != RING_MEMBER_NORMAL ||
        !ring_is_stable(repl->ring)) {
        repli_timer_disarm(repl, &subsystem->auto_repair_timer);
        return;
    }

    /* The next run is due one interval after the last repair, plus a random delay. */
    int64_t age_s = repli_now_s(repl) - LATE_DELETION_S - repl->ring->members[self].repaired_s;
    uint64_t age = age_s > 0 ? (uint64_t)age_s * NS_PER_S : 0,
             left = age < interval ? interval - age : 0;
    repli_timer_start(repl, &subsystem->auto_repair_timer, start_run,
                      left + 1 + base_random_u64(repl->ports.random) % (jitter + 1));
}

/* Stops the run because replicas are changing. Its result would no longer count, and streaming
 * already puts load on all members. */
static void interrupt_run(struct repl *repl, struct repli_timer *timer)
{
    struct repl_repair *auto_repair = &repl->repairs->auto_repair;
    (void)timer;
    if (!auto_repair->state)
        return;
    auto_repair->outcome.rc =
        base_err_set(&auto_repair->outcome.err, BASE_E_INTERRUPTED, "range ownership is changing");
    (void)repl_repair_stop(repl, auto_repair->number);
}

/* Lifecycle. */

void repli_auto_repair_on_epoch(struct repl *repl)
{
    struct repli_repairs *subsystem = repl->repairs;
    if (!subsystem)
        return;
    if (subsystem->auto_repair.state && !ring_is_stable(repl->ring)) {
        /* This is deferred, because the job may be on the call stack. */
        repli_timer_start(repl, &subsystem->auto_repair_timer, interrupt_run, 0);
    } else if (!repli_timer_is_armed(&subsystem->auto_repair_timer) ||
               !ring_is_stable(repl->ring)) {
        schedule_run(repl);
    }
}
