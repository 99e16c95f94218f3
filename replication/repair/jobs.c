/* Anti-entropy repair jobs, the equivalent of Cassandra's `nodetool repair`.
 *
 * A job reads this node's ranges one after another, table by table, in pages at consistency level
 * ALL. Unless the repair is full, pages contain only unrepaired data (incremental.c). Replicas that
 * agree exchange only digests. A mismatch is narrowed down (replication/read/range_digest.c), and
 * each replica receives the rows that it lacks. Where mismatches are dense, whole pages are
 * repaired at once, so that traffic and round trips are proportional to the differences. Finally,
 * the range's materialized views are checked against their base tables (view_check.c).
 *
 * A rebuild (rebuild.h) is a job that copies each range from another replica instead.
 *
 * Invariants:
 *  1. A job is in the list from its start until `done` is called.
 *  2. A range fails unless all its replicas respond. The job continues with the other ranges and
 *     ends with the first error.
 *  3. A partition that cannot be read or repaired is reported and skipped. Its range then counts as
 *     failed, although all other data in it has been repaired. */
#include <inttypes.h>

#include "base/log.h"
#include "replication/repair/repair_private.h"

#include "base/consistency.h"
#include "replication/gossip/rollback.h"
#include "replication/read/keyspace_scan.h"
#include "replication/repair/rebuild.h"
#include "replication/replication.h"
#include "ring/members.h"

#define PAGE_BYTES ((uint64_t)256 << 10)
#define REPAIR_BYTES_MIN 512u
#define TRIES_MAX 5
#define LOGGED_SKIPS_MAX 4 /* in one range of one table */
/* How long data counts as repaired. It is then compared again, because a disk may have lost it
 * unnoticed. This is longer than the auto repair interval, but well short of years. */
#define REPAIRED_TTL_S ((int64_t)30 * 86400)
#define MARK_INTERVAL_NS                                                                           \
    UINT64_C(300000000000) /* between ENDs; one is also sent when the job ends */

struct job_keyspace { /* a keyspace with ranges to repair */
    struct base_slice name;
    const struct base_uuid *tables;
    size_t table_count;
    bool is_durable; /* durable_writes; otherwise nothing is marked repaired, as it may be lost */
};

/* A token range (after, upto] of the job's keyspace with index `job_keyspace`. `done` means that it
 * was repaired successfully, and `is_reported` that a SYNC step has ended since. */
struct job_range {
    size_t job_keyspace;
    int64_t after, upto;
    /* its replicas, as indexes of session members; none if it is not to be marked repaired */
    const size_t *members;
    size_t member_count;
    bool done, is_reported;
    bool has_skipped; /* some of its data could not be repaired */
};

struct repli_repair_job {
    struct repl *repl;
    struct repl_repair *repair;
    struct repli_repair_job *next;
    bool is_rebuild;
    struct repli_range_fetch *fetch; /* a rebuild's copy of the current range, or NULL */
    struct base_arena arena;
    struct job_keyspace *job_keyspaces;
    size_t job_keyspace_count, job_keyspace_cap;
    struct job_range *job_ranges;
    size_t job_range_count, job_range_cap, at; /* `at` is the index of the range being repaired. */
    /* The last epoch that changed range ownership, as of the job's start. Nothing is marked
     * repaired once it changes. */
    uint64_t placement_epoch;
    uint64_t rollback;                /* repli_rollback_get_detection() at the job's start */
    struct repli_incremental session; /* the incremental repair session */
    uint64_t reported_ns;             /* when the last step of the session ended */
    struct repli_keyspace_scan scan;
    struct repli_view_check *view_check; /* of the current range, after its scan; or NULL */
    struct repli_timer timer;            /* starts the next range or throttled page */
};

/* Selecting ranges. */

/* Returns whether the member is in one of the data centres being repaired. Those of a rebuild
 * select its sources, not its ranges. */
static bool is_in_dcs(const struct repli_repair_job *job, uint16_t member)
{
    const struct repl_repair *repair = job->repair;
    struct base_slice dc = job->repl->ring->members[member].dc;
    size_t i = 0;
    while (i < repair->dc_count && !base_slice_equal(repair->dcs[i], dc))
        i++;
    return job->is_rebuild || !repair->dc_count || i < repair->dc_count;
}

/* Returns whether the repair checks any materialized view of the keyspace, which may be NULL. */
static bool has_views(const struct repli_repair_job *job, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; keyspace && i < keyspace->table_count; i++)
        if (repli_view_check_includes(job->repair, keyspace->tables[i]))
            return true;
    return false;
}

/* Returns whether this node repairs the range, given that it needs `replicas_min` replicas. */
static bool is_repaired_here(const struct repli_repair_job *job, const struct ring_range *range,
                             unsigned replicas_min)
{
    int self = repli_self_index(job->repl);
    unsigned count = 0;
    bool mine = false;
    for (uint16_t i = 0; i < range->read.count; i++) {
        count += is_in_dcs(job, range->read.members[i]);
        mine |= range->read.members[i] == self && is_in_dcs(job, range->read.members[i]);
    }
    if (job->repair->primary)
        mine = mine && range->read.members[0] == self;
    return mine && count >= replicas_min;
}

/* Adds the range's read replicas to the session and records them in `job_range`. */
static int add_range_members(struct repli_repair_job *job, const struct ring_range *range,
                             struct job_range *job_range)
{
    size_t *members = base_arena_alloc(&job->arena, range->read.count * sizeof *members);
    if (!members)
        return BASE_E_NOMEM;

    job_range->members = members;
    job_range->member_count = range->read.count;
    for (uint16_t i = 0; i < range->read.count; i++)
        BASE_TRY(repli_incremental_add_member(
            &job->session, job->repl->ring->members[range->read.members[i]].host_id, &members[i]));
    return BASE_OK;
}

/* Adds the tokens (after, upto] of `range` to the job, for the keyspace that add_keyspace() adds
 * next. The range will not be marked repaired if it is moving, the repair is limited to some data
 * centres, or the job is a rebuild. */
static int add_range(struct repli_repair_job *job, const struct ring_range *range, int64_t after,
                     int64_t upto)
{
    BASE_TRY(base_array_reserve((void **)&job->job_ranges, &job->job_range_cap,
                                job->job_range_count + 1, sizeof *job->job_ranges));
    struct job_range *job_range = &job->job_ranges[job->job_range_count++];
    *job_range =
        (struct job_range){.job_keyspace = job->job_keyspace_count, .after = after, .upto = upto};
    bool is_moving = range->move && !ring_is_stable(job->repl->ring);
    return is_moving || job->repair->dc_count || job->is_rebuild
               ? BASE_OK
               : add_range_members(job, range, job_range);
}

/* Adds the keyspace and its selected tables to the job. */
static int add_keyspace(struct repli_repair_job *job, const struct model_keyspace *keyspace)
{
    const struct repl_repair *repair = job->repair;
    struct job_keyspace job_keyspace = {.table_count = repair->table_count ? repair->table_count
                                                                           : keyspace->table_count,
                                        .is_durable = keyspace->durable_writes};

    struct base_uuid *tables =
        base_arena_alloc(&job->arena, (job_keyspace.table_count + 1) * sizeof *tables);
    if (!tables)
        return BASE_E_NOMEM;
    BASE_TRY(base_arena_copy(&job->arena, keyspace->name, &job_keyspace.name));

    for (size_t i = 0; i < job_keyspace.table_count; i++) {
        tables[i] = repair->table_count ? repair->tables[i] : keyspace->tables[i]->id;
        if (job_keyspace.is_durable)
            BASE_TRY(repli_incremental_add_table(&job->session, tables[i]));
    }
    job_keyspace.tables = tables;

    BASE_TRY(base_array_reserve((void **)&job->job_keyspaces, &job->job_keyspace_cap,
                                job->job_keyspace_count + 1, sizeof *job->job_keyspaces));
    job->job_keyspaces[job->job_keyspace_count++] = job_keyspace;
    return BASE_OK;
}

/* Adds the keyspace's ranges that this node repairs, clipped to the requested tokens. */
static int plan_keyspace(struct repli_repair_job *job, const struct model_keyspace *keyspace)
{
    const struct repl_repair *repair = job->repair;
    const struct ring_placement *placement = repl_placement(job->repl, keyspace->name);
    size_t before = job->job_range_count;

    if (!placement)
        return BASE_E_NOMEM;

    /* A range with a single replica is normally skipped, because there is nothing to compare it
     * with. A full repair includes it if the keyspace has materialized views, because the views can
     * still disagree with a base table that has lost rows. A rebuild includes it in order to report
     * that it has no source. */
    const unsigned replicas_min =
        job->is_rebuild || (repair->full && has_views(job, keyspace)) ? 1 : 2;

    int64_t after = INT64_MIN;
    for (size_t i = 0; i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        int64_t from = after > repair->after ? after : repair->after,
                upto = range->upto < repair->upto ? range->upto : repair->upto;
        if (from < upto && is_repaired_here(job, range, replicas_min))
            BASE_TRY(add_range(job, range, from, upto));
        after = range->upto;
    }

    return job->job_range_count > before ? add_keyspace(job, keyspace) : BASE_OK;
}

static int plan_job(struct repli_repair_job *job)
{
    const struct model_schema *schema = job->repl->schema;
    const struct repl_repair *repair = job->repair;
    for (size_t i = 0; i < schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[i];
        if (keyspace->table_count &&
            (!repair->keyspace.len || base_slice_equal(repair->keyspace, keyspace->name)))
            BASE_TRY(plan_keyspace(job, keyspace));
    }
    return BASE_OK;
}

/* Completion. */

static void job_free(struct repli_repair_job *job)
{
    struct repli_repair_job **at = &job->repl->repairs->jobs;
    while (*at != job)
        at = &(*at)->next;
    *at = job->next;
    repli_keyspace_scan_close(&job->scan);
    repli_view_check_close(job->view_check);
    repli_range_fetch_close(job->fetch);
    repli_timer_disarm(job->repl, &job->timer);
    repli_incremental_close(&job->session);
    base_arena_fini(&job->arena);
    free(job->job_keyspaces);
    free(job->job_ranges);
    free(job);
}

/* Passes each keyspace's result to the `repaired` port for the repair history. The job is not
 * reported if memory runs out. */
static void report_history(struct repli_repair_job *job)
{
    const struct repl_ports *ports = &job->repl->ports;
    size_t members = job->session.member_count, at = 0;
    int64_t *bounds =
        base_arena_alloc(&job->arena, 2 * (job->job_range_count + 1) * sizeof *bounds);
    bool *done = base_arena_alloc(&job->arena, (job->job_range_count + 1) * sizeof *done);
    struct base_uuid *ids = base_arena_alloc(&job->arena, (members + 1) * sizeof *ids);

    for (size_t i = 0; ids && i < members; i++)
        ids[i] = job->session.members[i]->host_id;

    for (size_t job_keyspace = 0; bounds && done && ids && job_keyspace < job->job_keyspace_count;
         job_keyspace++) {
        struct repl_repair_report r = {.repair = job->repair,
                                       .began_s = job->session.at_s,
                                       .keyspace = job->job_keyspaces[job_keyspace].name,
                                       .tables = job->job_keyspaces[job_keyspace].tables,
                                       .table_count = job->job_keyspaces[job_keyspace].table_count,
                                       .bounds = bounds,
                                       .done = done,
                                       .members = ids,
                                       .member_count = members};

        for (; at < job->job_range_count && job->job_ranges[at].job_keyspace == job_keyspace;
             at++) {
            bounds[2 * r.count] = job->job_ranges[at].after;
            bounds[2 * r.count + 1] = job->job_ranges[at].upto;
            done[r.count++] = job->job_ranges[at].done;
        }

        ports->repaired(ports->ctx, &r);
    }
}

/* Returns whether the job has compared all of this node's data with all other replicas. */
static bool has_repaired_everything(const struct repli_repair_job *job)
{
    const struct repl_repair *repair = job->repair;
    return repair->outcome.rc == BASE_OK && repair->full && !job->is_rebuild && !repair->primary &&
           !repair->keyspace.len && !repair->dc_count && repair->after == INT64_MIN &&
           repair->upto == INT64_MAX;
}

static void job_end(struct repli_repair_job *job)
{
    struct repl_repair *repair = job->repair;
    if (job->repl->ports.repaired && !job->is_rebuild && !job->repl->closing &&
        !job->repl->draining)
        report_history(job);
    repair->state = NULL;
    job_free(job);
    repair->done(repair);
}

/* Records the error unless the repair already has one. */
static void note_failure(struct repl_repair *repair, int rc, const char *text)
{
    if (repair->outcome.rc == BASE_OK)
        repair->outcome.rc = base_err_set(&repair->outcome.err, rc, "%s", text);
}

/* Marks completed ranges as repaired if that is due. Otherwise starts the next range, or ends the
 * job after the last. */
static void start_next_range(struct repl *repl, struct repli_timer *timer);

/* Marking ranges as repaired. */

/* Returns whether the next END step may tell `member` to mark the range as repaired. The range must
 * have been repaired since the last END, `member` must be one of its replicas, and all its replicas
 * must have a watermark. */
static bool can_mark_repaired(const struct repli_repair_job *job, const struct job_range *job_range,
                              size_t member)
{
    bool has = false, all = job_range->member_count > 0;
    for (size_t i = 0; i < job_range->member_count && all; i++) {
        has |= job_range->members[i] == member;
        all = job->session.members[job_range->members[i]]->has_watermark;
    }
    return job_range->done && !job_range->is_reported && all && has &&
           job->job_keyspaces[job_range->job_keyspace].is_durable;
}

/* Appends the ranges that `member` may mark as repaired to its END request, merging adjacent
 * ones. */
static int put_repaired_ranges(void *ctx, size_t member, struct base_buf *out)
{
    struct repli_repair_job *job = ctx;
    int64_t *bounds = malloc(2 * (job->job_range_count + 1) * sizeof *bounds);
    int rc = bounds ? BASE_OK : BASE_E_NOMEM;

    for (size_t job_keyspace = 0, at = 0; job_keyspace < job->job_keyspace_count && rc == BASE_OK;
         job_keyspace++) {
        size_t n = 0;
        for (; at < job->job_range_count && job->job_ranges[at].job_keyspace == job_keyspace;
             at++) {
            const struct job_range *job_range = &job->job_ranges[at];
            if (!can_mark_repaired(job, job_range, member))
                continue;
            if (n && bounds[2 * n - 1] == job_range->after)
                n--;
            else
                bounds[2 * n] = job_range->after;
            bounds[2 * n++ + 1] = job_range->upto;
        }

        struct model_repaired done = {job->job_keyspaces[job_keyspace].tables,
                                      job->job_keyspaces[job_keyspace].table_count, bounds, n};
        if (n)
            rc = repli_incremental_put_repaired(out, &done);
    }

    free(bounds);
    return rc;
}

/* Fails the newly completed ranges that the last SYNC step has not made durable on every replica.
 * Tombstones are purged on the strength of a repair, so a power cut must not be able to undo it. */
static void fail_unsynced_ranges(struct repli_repair_job *job)
{
    for (struct job_range *range = job->job_ranges; range < job->job_ranges + job->at; range++) {
        bool is_durable = true;
        for (size_t i = 0; i < range->member_count; i++)
            is_durable &= job->session.members[range->members[i]]->is_durable;
        if (is_durable || !range->done || range->is_reported)
            continue;

        range->done = false;
        job->repair->ranges_done--;
        job->repair->ranges_failed++;
        job->repl->stats.repair_failures++;
        note_failure(job->repair, BASE_E_UNAVAILABLE,
                     "a replica stopped or restarted before it had synced the repaired rows; "
                     "repeat the repair when it is back");
    }
}

/* Continues the job after a step of the incremental repair session has ended. */
static void on_session_step_done(struct repli_incremental *session)
{
    struct repli_repair_job *job = BASE_CONTAINER(session, struct repli_repair_job, session);
    struct repl *repl = job->repl;
    if (session->step == REPLI_INCREMENTAL_SYNC &&
        repl->ring->placement_epoch == job->placement_epoch) {
        fail_unsynced_ranges(job);
        repli_incremental_end(session, put_repaired_ranges, job);
        return;
    }
    for (size_t i = 0; i < job->at; i++)
        job->job_ranges[i].is_reported = true;
    job->reported_ns = repli_now(repl);
    repli_timer_start(job->repl, &job->timer, start_next_range, 0);
}

/* Returns whether completed ranges are waiting to be marked as repaired and it is time to do so. */
static bool is_marking_due(const struct repli_repair_job *job)
{
    bool any = false;
    for (size_t i = 0; i < job->at && !any; i++)
        any = job->job_ranges[i].done && !job->job_ranges[i].is_reported &&
              job->job_ranges[i].member_count;
    return any && job->repl->ring->placement_epoch == job->placement_epoch &&
           (job->at == job->job_range_count ||
            repli_now(job->repl) - job->reported_ns >= MARK_INTERVAL_NS);
}

/* Scanning. */

/* Records the result of the current range and schedules the next one. */
static void finish_range(void *ctx, int rc, const char *text)
{
    struct repli_repair_job *job = ctx;
    BASE_ASSERT(job->at < job->job_range_count);
    if (rc == BASE_OK && !job->job_ranges[job->at].has_skipped) {
        job->job_ranges[job->at].done = true;
        job->repair->ranges_done++;
        job->repl->stats.repaired_ranges += !job->is_rebuild;
    } else {
        job->repair->ranges_failed++;
        job->repl->stats.repair_failures += !job->is_rebuild;
        note_failure(job->repair, rc, text);
    }
    job->at++;
    /* This is deferred, because the scan is on the call stack. */
    repli_timer_start(job->repl, &job->timer, start_next_range, 0);
}

/* Reports data that the scan leaves out. */
static void on_tokens_skipped(struct repli_keyspace_scan *scan, const struct model_table *table,
                              int64_t after, int64_t upto, int rc, const char *text)
{
    struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    struct base_err err = {0};
    base_err_set(&err, rc,
                 "table %.*s.%.*s: tokens (%" PRId64 ", %" PRId64 "] are not repaired: %s",
                 BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), after, upto, text);
    if (scan->skips < LOGGED_SKIPS_MAX)
        base_logf(job->repl->ports.log, BASE_LOG_WARN, "repair: %s", err.text);
    job->job_ranges[job->at].has_skipped = true;
    note_failure(job->repair, rc, err.text);
}

static void next_page(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    repli_keyspace_scan_next(&BASE_CONTAINER(timer, struct repli_repair_job, timer)->scan);
}

/* Counts a compared page and requests the next one, subject to the rate limit. Adapts two sizes to
 * the density of mismatches: that of a page, and that of the data repaired around a mismatch. */
static void on_page_compared(struct repli_keyspace_scan *scan)
{
    struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    struct repl_repair *repair = job->repair;
    uint64_t equal = scan->read.outcome.equal_bytes, bytes = scan->read.page.len + equal,
             repaired = scan->read.outcome.repaired, *repair_size = &scan->read.repair_bytes,
             *page = &scan->cmd.size_bytes_max;

    repair->bytes_compared += bytes;
    job->repl->stats.repair_bytes += bytes;
    repair->repaired += repaired;

    if (repaired && equal < 4 * scan->read.page.len) /* close to the previous mismatch */
        *repair_size = *repair_size * 2 < PAGE_BYTES ? *repair_size * 2 : PAGE_BYTES;
    else if (*repair_size > REPAIR_BYTES_MIN)
        *repair_size /= 2;

    /* Expect the next mismatch at about the same distance as this one was from the previous one. */
    *page = repaired ? 2 * equal + 4 * *repair_size : 2 * *page;
    *page = *page < PAGE_BYTES ? *page : PAGE_BYTES;

    if (repair->bytes_s)
        repli_timer_start(job->repl, &job->timer, next_page, bytes * 1000000000 / repair->bytes_s);
    else
        repli_keyspace_scan_next(scan);
}

/* Returns whether all replicas of the range returned a watermark (the position of their store) when
 * the session began, and ownership has not changed since. Only then can they all restrict a read to
 * unrepaired data. */
static bool has_all_watermarks(const struct repli_repair_job *job,
                               const struct job_range *job_range)
{
    bool all = job_range->member_count && job->job_keyspaces[job_range->job_keyspace].is_durable;
    for (size_t i = 0; i < job_range->member_count && all; i++)
        all = job->session.members[job_range->members[i]]->has_watermark;
    return all && job->repl->ring->placement_epoch == job->placement_epoch;
}

/* Configures the read of a table. It covers only unrepaired data where that is possible and
 * cheaper. */
static void prepare(struct repli_keyspace_scan *scan)
{
    const struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    const struct job_range *job_range = &job->job_ranges[job->at];
    if (!job->repair->full && has_all_watermarks(job, job_range) &&
        !repli_incremental_needs_full_comparison(&job->session, scan->table->id))
        scan->cmd.unrepaired_s = job->session.since_s;
    scan->read.dcs = job->repair->dcs;
    scan->read.dc_count = job->repair->dc_count;
    scan->cmd.size_bytes_max = PAGE_BYTES;
    scan->read.repair_bytes = REPAIR_BYTES_MIN;
    scan->read.consistency = BASE_CL_ALL;
}

/* Returns the number of attempts per page: one if a replica is down, as it will not be back
 * soon. */
static unsigned get_max_tries(const struct repli_repair_job *job, const struct job_range *job_range)
{
    for (size_t i = 0; i < job_range->member_count; i++)
        if (!repl_is_alive(job->repl, job->session.members[job_range->members[i]]->host_id))
            return 1;
    return TRIES_MAX;
}

/* Starts the fetch of the current range for a rebuild, or else the check of its views. */
static void start_range_step(struct repli_repair_job *job)
{
    const struct job_range *job_range = &job->job_ranges[job->at];
    const struct repli_range_request request = {
        .repair = job->repair,
        .keyspace = job->job_keyspaces[job_range->job_keyspace].name,
        .after = job_range->after,
        .upto = job_range->upto,
        .unrepaired_s =
            !job->repair->full && has_all_watermarks(job, job_range) ? job->session.since_s : 0,
        .tries_max = job->scan.tries_max,
        .done = finish_range,
        .ctx = job,
    };

    if (job->is_rebuild) {
        if (!(job->fetch = repli_range_fetch_start(job->repl, &request)))
            finish_range(job, BASE_E_NOMEM, "rebuild: out of memory");
    } else if (!(job->view_check = repli_view_check_start(job->repl, &request))) {
        finish_range(job, BASE_E_NOMEM, "check materialized views: out of memory");
    }
}

/* Ends the current range after its scan, or first checks its materialized views. */
static void on_scan_ended(struct repli_keyspace_scan *scan, int rc)
{
    struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    if (rc == BASE_OK && has_views(job, model_schema_keyspace(job->repl->schema, scan->keyspace)))
        start_range_step(job);
    else
        finish_range(job, rc, scan->read.outcome.err.text);
}

static void start_next_range(struct repl *repl, struct repli_timer *timer)
{
    struct repli_repair_job *job = BASE_CONTAINER(timer, struct repli_repair_job, timer);

    repli_keyspace_scan_close(&job->scan);
    repli_view_check_close(job->view_check);
    job->view_check = NULL;
    repli_range_fetch_close(job->fetch);
    job->fetch = NULL;

    if (is_marking_due(job)) {
        repli_incremental_sync(&job->session);
        return;
    }
    if (job->at == job->job_range_count) {
        if (has_repaired_everything(job))
            repli_rollback_clear(repl, job->rollback);
        job_end(job);
        return;
    }

    const struct job_range *job_range = &job->job_ranges[job->at];
    if (job->is_rebuild) {
        start_range_step(job);
        return;
    }

    job->scan = (struct repli_keyspace_scan){
        .repl = repl,
        .keyspace = job->job_keyspaces[job_range->job_keyspace].name,
        .after = job_range->after,
        .upto = job_range->upto,
        .tables = job->repair->table_count ? job->repair->tables : NULL,
        .table_count = job->repair->table_count,
        .tries_max = get_max_tries(job, job_range),
        .prepare = prepare,
        .page = on_page_compared,
        .ended = on_scan_ended,
        .skipped = on_tokens_skipped,
    };
    repli_keyspace_scan_run(&job->scan);
}

/* Entry points. */

static void refuse(struct repl_repair *repair, int rc, const char *text)
{
    note_failure(repair, rc, text);
    repair->done(repair);
}

/* Returns an error message if the requested data centres are invalid, or NULL. */
static const char *check_dcs(const struct repl *repl, const struct repl_repair *repair,
                             bool is_rebuild)
{
    bool includes_local_dc = repair->dc_count == 0;
    for (size_t i = 0; i < repair->dc_count; i++) {
        size_t k = 0;
        while (k < repl->ring->member_count &&
               !base_slice_equal(repl->ring->members[k].dc, repair->dcs[i]))
            k++;
        if (k == repl->ring->member_count)
            return "unknown data centre; run `status` to list the data centres";
        includes_local_dc |= base_slice_equal(repl->config.dc, repair->dcs[i]);
    }
    return includes_local_dc || is_rebuild
               ? NULL
               : "the data centres to repair must include this node's data centre";
}

/* Initializes and plans a new job, and starts its first step. */
static void begin_job(struct repl *repl, struct repli_repair_job *job, struct repl_repair *repair,
                      bool is_rebuild)
{
    struct repli_repairs *repairs = repl->repairs;
    int64_t now_s = repli_now_s(repl);

    *job = (struct repli_repair_job){
        .repl = repl,
        .repair = repair,
        .next = repairs->jobs,
        .is_rebuild = is_rebuild,
        .placement_epoch = repl->ring->placement_epoch,
        .rollback = repli_rollback_get_detection(repl),
        .session = {.repl = repl,
                    .at_s = now_s,
                    .since_s = now_s > REPAIRED_TTL_S ? now_s - REPAIRED_TTL_S : 1,
                    .done = on_session_step_done},
        .reported_ns = repli_now(repl),
    };
    base_arena_init(&job->arena);
    repairs->jobs = job;
    repair->state = job;
    repair->number = ++repairs->next_number;

    int rc = plan_job(job);
    if (rc != BASE_OK) {
        note_failure(repair, rc, "repair: out of memory");
        job->job_range_count = 0;
    }
    repair->ranges = job->job_range_count;

    if (job->job_range_count && !is_rebuild)
        repli_incremental_begin(&job->session);
    else
        repli_timer_start(job->repl, &job->timer, start_next_range, 0);
}

static void start_job(struct repl *repl, struct repl_repair *repair, bool is_rebuild)
{
    struct repli_repair_job *job;

    repli_event_begin(repl);
    repair->outcome = (struct repl_outcome){0};
    repair->ranges = repair->ranges_done = repair->ranges_failed = 0;
    repair->bytes_compared = repair->repaired = 0;

    if (repl->closing || repl->draining || !repl->repairs || repli_self_index(repl) < 0)
        refuse(repair, BASE_E_CLOSED, "this node is not an active member of a cluster");
    else if (is_rebuild && repl->ring->members[repli_self_index(repl)].state != RING_MEMBER_NORMAL)
        refuse(repair, BASE_E_INVALID,
               "this node is joining or leaving the cluster; see netstats for its progress");
    else if (check_dcs(repl, repair, is_rebuild))
        refuse(repair, BASE_E_INVALID, check_dcs(repl, repair, is_rebuild));
    else if (!(job = calloc(1, sizeof *job)))
        refuse(repair, BASE_E_NOMEM, "repair: out of memory");
    else
        begin_job(repl, job, repair, is_rebuild);
    repli_event_end(repl);
}

void repl_repair_start(struct repl *repl, struct repl_repair *repair)
{
    start_job(repl, repair, false);
}

void repl_rebuild_start(struct repl *repl, struct repl_repair *request)
{
    start_job(repl, request, true);
}

const struct repl_repair *repl_repair_next(const struct repl *repl, const struct repl_repair *after)
{
    const struct repli_repair_job *job = after ? ((struct repli_repair_job *)after->state)->next
                                         : repl->repairs ? repl->repairs->jobs
                                                         : NULL;
    return job ? job->repair : NULL;
}

bool repl_repair_stop(struct repl *repl, uint64_t number)
{
    struct repli_repair_job *job = repl->repairs ? repl->repairs->jobs : NULL;
    while (job && job->repair->number != number)
        job = job->next;
    if (!job)
        return false;
    repli_event_begin(repl);
    note_failure(job->repair, BASE_E_INTERRUPTED, "the repair was cancelled");
    job_end(job);
    repli_event_end(repl);
    return true;
}

void repli_jobs_close(struct repl *repl)
{
    while (repl->repairs && repl->repairs->jobs) {
        note_failure(repl->repairs->jobs->repair, BASE_E_CLOSED, "this node is shutting down");
        job_end(repl->repairs->jobs);
    }
}
