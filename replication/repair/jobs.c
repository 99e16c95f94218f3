/* Anti-entropy repair jobs, the equivalent of Cassandra's `nodetool repair`.
 *
 * A job reads this node's ranges one after another, table by table, in pages at consistency level
 * ALL. Unless the repair is full, pages contain only unrepaired data (incremental.c). Replicas that
 * agree exchange only digests. Otherwise they exchange deltas (replication/read/fetch.c), and each
 * receives the rows that it lacks in one batch. Finally, the range's materialized views are checked
 * against their base tables (view_check.c). At checkpoints between ranges, the replicas sync and
 * mark the compared ranges, and the job records its progress (progress.c).
 *
 * The delivered rows are newer than their receiver's watermark. A second pass, with new watermarks,
 * confirms that all replicas have them, and marks them too (docs/design/repair.md).
 *
 * A rebuild (rebuild.h) is a job that copies each range from another replica instead.
 *
 * Invariants:
 *  1. A job is in the list from its start until `done` is called.
 *  2. A range fails unless all its replicas respond. The job continues with the other ranges and
 *     ends with the first error.
 *  3. A partition that cannot be read or repaired is reported and skipped. Its range then counts as
 *     failed, although all other data in it has been repaired.
 *  4. The second pass does not change the result of a range or of the job. */
#include <inttypes.h>

#include "base/checksum.h"
#include "base/log.h"
#include "replication/repair/repair_private.h"

#include "base/consistency.h"
#include "model/schema/tombstone_gc.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/read/keyspace_scan.h"
#include "replication/repair/rebuild.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Beside clients, a page must not occupy the event loop for long, and is followed by a pause. */
#define SHORT_PAGE_BYTES ((uint64_t)256 << 10)
#define PAUSE_MAX_NS UINT64_C(10000000)
#define TRIES_MAX 5
#define LOGGED_SKIPS_MAX 4 /* in one range of one table */
/* How long data counts as repaired. It is then compared again, because a disk may have lost it
 * unnoticed. This is longer than the auto repair interval, but well short of years. */
#define REPAIRED_TTL_S ((int64_t)30 * 86400)
/* A checkpoint is due after either of these, and at the end of a pass. */
#define CHECKPOINT_NS UINT64_C(60000000000)
#define CHECKPOINT_PAGES 8
#define SAVE_POLL_NS UINT64_C(1000000)
#define SECOND_PASS_DIVISOR 16 /* a job that delivers less of a page needs no second pass */
#define DENSE_DIVISOR 8        /* reading a greater part of a range by key costs more than a scan */

struct job_keyspace { /* a keyspace with ranges to repair */
    struct base_slice name;
    const struct base_uuid *tables;
    size_t table_count;
    bool is_durable; /* durable_writes; otherwise nothing is marked repaired, as it may be lost */
};

/* A token range (after, upto] of the job's keyspace with index `job_keyspace`. `done` means that it
 * was repaired successfully, and `awaits_checkpoint` that no END has followed its comparison. */
struct job_range {
    size_t job_keyspace;
    int64_t after, upto;
    /* its replicas, as indexes of session members; none if it is not to be marked repaired */
    const size_t *members;
    size_t member_count;
    bool done, awaits_checkpoint;
    bool is_resumed;                          /* an earlier attempt has marked it as repaired */
    uint64_t compared_bytes, delivered_bytes; /* in the first pass */
    bool has_skipped;                         /* some of its data could not be repaired */
};

struct repli_repair_job {
    struct repl *repl;
    struct repl_repair *repair;
    struct repli_repair_job *next;
    bool is_rebuild;
    uint32_t began_s;                /* wall-clock time */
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
    uint64_t reported_bytes;          /* repair->bytes_compared at that time */
    uint64_t plan;                    /* a hash of `placement_epoch`, the tables and the ranges */
    uint64_t delivered_bytes;         /* the size of the mutations sent to replicas */
    uint64_t page_ns;                 /* when the current page was requested */
    bool is_second_pass, has_dropped_progress;
    bool has_mismatched; /* the last page differed */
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
    return job->is_rebuild || !repair->dc_count ||
           base_slices_contain(repair->dcs, repair->dc_count, dc);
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
    job->plan = base_checksum_seeded((int64_t[]){after, upto}, 2 * sizeof upto, job->plan);
    bool is_moving = range->move && !ring_is_stable(job->repl->ring);
    return is_moving || job->repair->dc_count || job->is_rebuild
               ? BASE_OK
               : add_range_members(job, range, job_range);
}

/* Adds the keyspace and its selected tables to the job. */
static int add_keyspace(struct repli_repair_job *job, const struct model_keyspace *keyspace)
{
    const struct repl_repair *repair = job->repair;
    const size_t count = repair->table_count ? repair->table_count : keyspace->table_count;
    struct job_keyspace job_keyspace = {.is_durable = keyspace->durable_writes};

    struct base_uuid *tables = base_arena_alloc(&job->arena, (count + 1) * sizeof *tables);
    if (!tables)
        return BASE_E_NOMEM;
    BASE_TRY(base_arena_copy(&job->arena, keyspace->name, &job_keyspace.name));

    for (size_t i = 0; i < count; i++) {
        if (repair->is_short_grace && !model_gc_has_short_grace(&keyspace->tables[i]->options))
            continue;
        const struct base_uuid id =
            repair->table_count ? repair->tables[i] : keyspace->tables[i]->id;
        tables[job_keyspace.table_count++] = id;
        if (job_keyspace.is_durable)
            BASE_TRY(repli_incremental_add_table(&job->session, id));
    }
    job_keyspace.tables = tables;
    job->plan = base_checksum_seeded(tables, job_keyspace.table_count * sizeof *tables, job->plan);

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
     * with. It is included if the keyspace has materialized views, because they may keep versions
     * that the base table has lost, or that only a former replica had. A rebuild includes it in
     * order to report that it has no source. */
    const unsigned replicas_min = job->is_rebuild || has_views(job, keyspace) ? 1 : 2;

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

/* Returns whether the keyspace has a table that the repair may select. */
static bool has_tables(const struct repl_repair *repair, const struct model_keyspace *keyspace)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (!repair->is_short_grace || model_gc_has_short_grace(&keyspace->tables[i]->options))
            return true;
    return false;
}

static int plan_job(struct repli_repair_job *job)
{
    const struct model_schema *schema = job->repl->schema;
    const struct repl_repair *repair = job->repair;
    for (size_t i = 0; i < schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[i];
        if (has_tables(repair, keyspace) &&
            (!repair->keyspace.len || base_slice_equal(repair->keyspace, keyspace->name)))
            BASE_TRY(plan_keyspace(job, keyspace));
    }

    /* The record of a rolled-back node may be as old as its data. */
    const struct repl_repair_progress *earlier =
        repli_progress_find(job->repl, repair->full, job->plan);
    for (size_t i = 0; i < job->job_range_count && !repl_is_rolled_back(job->repl); i++) {
        job->job_ranges[i].is_resumed = repli_progress_has(earlier, i);
        job->repair->ranges_resumed += job->job_ranges[i].is_resumed;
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

/* Returns whether the job has compared all tables and tokens with the replicas in all data centres,
 * in this node's ranges or in its primary ranges. */
static bool is_unrestricted(const struct repli_repair_job *job)
{
    const struct repl_repair *repair = job->repair;
    return repair->outcome.rc == BASE_OK && !job->is_rebuild && !repair->keyspace.len &&
           !repair->is_short_grace && !repair->dc_count && repair->after == INT64_MIN &&
           repair->upto == INT64_MAX;
}

/* Returns whether the job has compared all of this node's data with all other replicas. */
static bool has_repaired_everything(const struct repli_repair_job *job)
{
    const struct repl_repair *repair = job->repair;
    return is_unrestricted(job) && repair->full && !repair->primary && !repair->ranges_resumed;
}

/* Tells the other members of a repair that may have brought the writes which no hint held. */
static void publish_repair(const struct repli_repair_job *job)
{
    struct repl *repl = job->repl;
    struct repli_gossip_progress progress = *repli_gossip_get_progress(repl, repl->config.host_id);

    progress.primary_repaired_s = job->began_s;
    if (!job->repair->primary)
        progress.repaired_s = job->began_s;
    repli_gossip_set_progress(repl, &progress);
}

static void job_end(struct repli_repair_job *job)
{
    struct repl_repair *repair = job->repair;
    if (job->repl->ports.repaired && !job->is_rebuild && !job->repl->closing &&
        !job->repl->draining)
        report_history(job);
    if (is_unrestricted(job) && !job->repl->closing)
        publish_repair(job);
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
    return job_range->awaits_checkpoint && all && has &&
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
        if (is_durable || !range->awaits_checkpoint)
            continue;

        range->awaits_checkpoint = false;
        if (job->is_second_pass)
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

static bool has_checkpoint_bytes(const struct repli_repair_job *job, uint64_t since_bytes)
{
    return job->repair->bytes_compared - since_bytes >=
           CHECKPOINT_PAGES * job->repl->config.page_size_bytes;
}

/* Returns whether a live member missed the last SYNC. It has probably restarted, and would then
 * ignore its watermark and mark nothing. */
static bool has_restarted_member(const struct repli_incremental *session)
{
    for (size_t i = 0; i < session->member_count; i++)
        if (!session->members[i]->is_durable &&
            repl_is_alive(session->repl, session->members[i]->host_id))
            return true;
    return false;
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

    /* A short repair is not worth resuming. */
    for (size_t i = 0; i < job->at; i++) {
        struct job_range *range = &job->job_ranges[i];
        if (range->awaits_checkpoint && has_checkpoint_bytes(job, 0) &&
            !job->has_dropped_progress && can_mark_repaired(job, range, range->members[0]))
            repli_progress_add(repl, job->repair->full, job->plan, i);
        range->awaits_checkpoint = false;
    }
    job->reported_ns = repli_now(repl);
    job->reported_bytes = job->repair->bytes_compared;

    if (session->step == REPLI_INCREMENTAL_END && job->at < job->job_range_count &&
        has_restarted_member(session))
        repli_incremental_begin(session);
    else
        repli_timer_start(job->repl, &job->timer, start_next_range, 0);
}

/* Returns whether completed ranges are waiting to be marked as repaired and it is time to do so. */
static bool is_marking_due(const struct repli_repair_job *job)
{
    bool any = false;
    for (size_t i = 0; i < job->at && !any; i++)
        any = job->job_ranges[i].awaits_checkpoint;
    return any && job->repl->ring->placement_epoch == job->placement_epoch &&
           (job->at == job->job_range_count ||
            repli_now(job->repl) - job->reported_ns >= CHECKPOINT_NS ||
            has_checkpoint_bytes(job, job->reported_bytes));
}

/* Returns whether the job, whose last range has ended, should confirm the delivered rows. */
static bool needs_second_pass(const struct repli_repair_job *job)
{
    return !job->is_second_pass && job->repair->outcome.rc == BASE_OK &&
           job->session.member_count &&
           job->delivered_bytes > job->repl->config.page_size_bytes / SECOND_PASS_DIVISOR;
}

/* Drops the job's progress and saves that, unless `rc` shows only the absence of a replica. After
 * any other error the operator may discard data, which the next full repair must notice. */
static void drop_progress(struct repli_repair_job *job, int rc)
{
    struct repl_repair_progress *p = repli_progress_find(job->repl, job->repair->full, job->plan);
    if (rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT || rc == BASE_E_CLOSED)
        return;

    job->has_dropped_progress = true;
    if (p)
        *p = (struct repl_repair_progress){0};
    (void)repli_progress_save(job->repl);
}

/* Scanning. */

/* Records the result of the current range and schedules the next one. */
static void finish_range(void *ctx, int rc, const char *text)
{
    struct repli_repair_job *job = ctx;
    BASE_ASSERT(job->at < job->job_range_count);
    struct job_range *range = &job->job_ranges[job->at];
    const bool is_complete = rc == BASE_OK && !range->has_skipped;

    range->awaits_checkpoint = is_complete && range->member_count;
    if (job->is_second_pass) {
        base_trace(job->repl->ports.log, "repair: second pass: %s", base_err_describe(rc));
    } else if (is_complete) {
        range->done = true;
        job->repair->ranges_done++;
        job->repl->stats.repaired_ranges += !job->is_rebuild;
    } else {
        job->repair->ranges_failed++;
        job->repl->stats.repair_failures += !job->is_rebuild;
        note_failure(job->repair, rc, text);
        if (rc != BASE_OK)
            drop_progress(job, rc);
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
    drop_progress(job, rc);
}

/* Chooses the size and the form of the next page. A retry may be due to a slow link, so it gets a
 * short page too. A page that differs takes more work than an equal one. */
static void plan_page(struct repli_repair_job *job)
{
    const bool is_short =
        repli_is_serving_clients(job->repl) || job->scan.failure == BASE_E_TIMEOUT;
    job->scan.cmd.size_bytes_max = is_short ? SHORT_PAGE_BYTES >> job->has_mismatched : UINT64_MAX;
    job->scan.read.expects_mismatch = job->has_mismatched;
    job->page_ns = repli_precise_now(job->repl);
}

static void next_page(struct repl *repl, struct repli_timer *timer)
{
    struct repli_repair_job *job = BASE_CONTAINER(timer, struct repli_repair_job, timer);
    (void)repl;
    plan_page(job);
    repli_keyspace_scan_next(&job->scan);
}

/* Counts a compared page, and requests the next one when the rate limit and the clients allow. */
static void on_page_compared(struct repli_keyspace_scan *scan)
{
    struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    struct repl_repair *repair = job->repair;
    const struct repl_outcome *outcome = &scan->read.outcome;
    const uint64_t bytes = scan->read.page.len > outcome->mismatched_bytes
                               ? scan->read.page.len
                               : outcome->mismatched_bytes;

    repair->bytes_compared += bytes;
    job->repl->stats.repair_bytes += bytes;
    repair->repaired += outcome->repaired;
    job->has_mismatched = outcome->mismatched_bytes > 0;
    if (!job->is_second_pass) {
        job->job_ranges[job->at].compared_bytes += bytes;
        job->job_ranges[job->at].delivered_bytes += outcome->repaired_bytes;
        job->delivered_bytes += outcome->repaired_bytes;
    }

    const uint64_t throttle_ns = repair->bytes_s ? bytes * 1000000000 / repair->bytes_s : 0;
    uint64_t pause_ns =
        repli_is_serving_clients(job->repl) ? repli_precise_now(job->repl) - job->page_ns : 0;
    pause_ns = pause_ns < PAUSE_MAX_NS ? pause_ns : PAUSE_MAX_NS;
    repli_timer_start(job->repl, &job->timer, next_page,
                      throttle_ns > pause_ns ? throttle_ns : pause_ns);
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

/* Returns the `unrepaired_s` for reads of the current range, which is 0 if they must cover all
 * data. */
static int64_t get_unrepaired_s(const struct repli_repair_job *job)
{
    const struct job_range *range = &job->job_ranges[job->at];
    const bool is_full = job->repair->full && !job->is_second_pass && !range->is_resumed;
    return !is_full && has_all_watermarks(job, range) ? job->session.since_s : 0;
}

/* Configures the read of a table. It covers only unrepaired data where that is possible and
 * cheaper. The sizes of the whole table say nothing about a range that has just been marked. */
static void prepare(struct repli_keyspace_scan *scan)
{
    struct repli_repair_job *job = BASE_CONTAINER(scan, struct repli_repair_job, scan);
    const struct job_range *range = &job->job_ranges[job->at];
    const bool is_mostly_marked =
        range->is_resumed ||
        (job->is_second_pass && range->delivered_bytes <= range->compared_bytes / DENSE_DIVISOR);
    if (is_mostly_marked ||
        !repli_incremental_needs_full_comparison(&job->session, scan->table->id))
        scan->cmd.unrepaired_s = get_unrepaired_s(job);

    plan_page(job);
    scan->read.dcs = job->repair->dcs;
    scan->read.dc_count = job->repair->dc_count;
    scan->read.is_repair = true;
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
        .unrepaired_s = get_unrepaired_s(job),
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
    if (job->at == job->job_range_count && needs_second_pass(job)) {
        job->is_second_pass = true;
        job->at = 0;
        repli_incremental_begin(&job->session);
        return;
    }

    if (job->at == job->job_range_count)
        drop_progress(job, job->repair->outcome.rc);
    if (!repli_progress_save(repl)) {
        repli_timer_arm_after(repl, timer, SAVE_POLL_NS);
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

    if (job->is_second_pass && !get_unrepaired_s(job)) {
        finish_range(job, BASE_E_STALE, "the range cannot be marked");
        return;
    }

    const struct job_keyspace *keyspace = &job->job_keyspaces[job_range->job_keyspace];
    job->scan = (struct repli_keyspace_scan){
        .repl = repl,
        .keyspace = keyspace->name,
        .after = job_range->after,
        .upto = job_range->upto,
        .tables = job->repair->table_count || job->repair->is_short_grace ? keyspace->tables : NULL,
        .table_count = keyspace->table_count,
        .tries_max = get_max_tries(job, job_range),
        .prepare = prepare,
        .page = on_page_compared,
        .ended = on_scan_ended,
        .skipped = job->is_second_pass ? NULL : on_tokens_skipped,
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
        .began_s = (uint32_t)now_s,
        .placement_epoch = repl->ring->placement_epoch,
        .plan = is_rebuild || repair->dc_count ? 0 : 1 + repl->ring->placement_epoch,
        .rollback = repli_rollback_get_detection(repl),
        .session = {.repl = repl,
                    .at_s = now_s,
                    .since_s = now_s > REPAIRED_TTL_S ? now_s - REPAIRED_TTL_S : 1,
                    .done = on_session_step_done},
        .reported_ns = repli_now(repl),
        /* A frequent repair must not displace the progress of a long one. */
        .has_dropped_progress = repair->is_short_grace,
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
    repair->ranges = repair->ranges_done = repair->ranges_failed = repair->ranges_resumed = 0;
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
