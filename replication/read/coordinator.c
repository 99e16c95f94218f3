/* Read coordinator. Executes a struct repl_read page by page until its command is exhausted.
 *
 * A page takes one or more rounds. A round is one fetch from a partition's replicas (fetch.c) or
 * one page of a token range (range.c). If a round yields no live row, the next one resumes after
 * its end. This continues until there is a row, the command is exhausted or half of the page's
 * timeout has passed. In the last case the empty page is returned, so that a long scan over
 * tombstones makes progress instead of timing out.
 *
 * The consumer of the pages applies the command's filters. Replicas return all rows, and the rows
 * are merged before they are filtered, so a replica that missed an overwrite cannot contribute a
 * row that the newer value would exclude. If there are filters, the consumer also applies the
 * limits, except for the page size. A filter that has an index is sent to the replicas, which
 * return the rows that match locally. If their pages are equal, no row is missing, because every
 * winning cell is on some replica. If they differ, each row that any replica returned is read from
 * all of them (fetch.c). by_index.c selects the filters to send.
 *
 * Invariants:
 *  1. A read is idle, in progress (admitted and counted in `client_requests`) or finished. `done`
 *     is called once for each repl_read_start() and repl_read_next().
 *  2. Each round uses the metadata snapshot that is current when it begins. After STALE it is
 *     retried when the local epoch advances, or after RETRY_NS, because a replica of 0.7.0 may only
 *     have lacked a write. After UNAVAILABLE it is retried once, because the missing replica may
 *     have left the cluster without a coordinator-only node knowing. BUSY means that a required
 *     replica is healing, and the round is repeated until the deadline.
 *  3. The caller owns the read's `cmd` and `table`. The coordinator owns the position and the
 *     page.
 *  4. A client's read has a memory reservation while a page is in progress. A round whose pages do
 *     not fit is repeated when they do. */
#include "base/log.h"
#include "model/schema/schema.h"
#include "model/type/key.h"

#include "base/consistency.h"
#include "replication/core/advice.h"
#include "replication/core/reservations.h"
#include "replication/read/read.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#define RETRY_NS (UINT64_C(20) * 1000000u)
#define HEALING_RETRY_NS (UINT64_C(50) * 1000000u)
#define LIVENESS_WAIT_NS (UINT64_C(1000) * 1000000u)
#define SLOW_REPEATS_MAX 4u /* later ones do not postpone the deadline, so that repeats end */
#define ADMIT_BYTES ((size_t)16 << 10)

struct read_state {
    struct repl *repl;
    struct repl_read *read;
    LIST_ENTRY(read_state) link;
    struct repli_fetch *fetch;    /* for a single-partition read */
    struct repli_range *range;    /* for a range read */
    struct repli_search *search;  /* for a vector search, until it switches to `range` */
    struct base_buf *page_buffer; /* holds read->page, and belongs to one of the above */
    uint32_t rank_count;          /* for the rank limit of `fetch`; 0 to read all rows */
    uint64_t began_ns, deadline_ns;
    bool is_page_in_progress;       /* a page is in progress (invariant 1) */
    struct repli_position position; /* the last position returned */
    uint64_t rows_before;           /* live rows of the position's partition so far */
    uint64_t rows;                  /* live rows returned so far */
    uint64_t rows_min;              /* the smallest row limit of `fetch` (repli_grow_row_limit()) */
    uint64_t epoch;                 /* the epoch of the current round */
    size_t index_choice;            /* the filter whose index is used; passed from fetch to fetch */
    struct repli_timer timer;       /* delays the retry of a round */
    bool waiting;                   /* the retry also starts as soon as the epoch advances */
    uint64_t unavailable_ns;        /* when this page first found too few replicas; 0: it has not */
    bool is_stepping, needs_step;   /* round_begin() is running; it must start another round. */
    bool has_merged;  /* SERIAL: the last round's page was merged, and `merged` is its digest */
    unsigned repeats; /* SERIAL: the rounds that gave no consistent snapshot */
    uint8_t merged[MODEL_PAGE_DIGEST_LEN];
    struct repl_reservation memory; /* invariant 4 */
    bool has_kept_turn;             /* see keep_turn() */
    bool is_continued;              /* the page in progress is not the first */
};

static void round_begin(struct read_state *s);

/* Completing a page. */

static bool is_range(const struct read_state *s)
{
    return s->read->cmd->pkey.len == 0;
}

/* Returns whether the read is for a client rather than for streaming or repair. A client's read
 * continues past pages without live rows. */
static bool is_client_read(const struct repl_read *read)
{
    return !read->copies && !read->is_repair && !read->is_catch_up;
}

static void record_outcome_stats(struct repl *repl, const struct read_state *s, int rc)
{
    struct repl_stats *stats = &repl->stats;
    uint64_t us = (repli_precise_now(repl) - s->began_ns) / 1000;
    base_histogram_add(is_range(s) ? &stats->range_latency : &stats->read_latency, us);
    repl->served_ns = repli_now(repl);
    repli_record_read_latency(repl, s->read->cmd, s->began_ns);
    if (rc == BASE_E_UNAVAILABLE)
        stats->read_unavailables++;
    else if (rc == BASE_E_TIMEOUT)
        stats->read_timeouts++;
    else if (rc != BASE_OK)
        stats->read_failures++;
}

/* Completes the current page with `rc` and calls the read's `done`. */
static void page_end(struct read_state *s, int rc)
{
    struct repl *repl = s->repl;
    struct repl_read *read = s->read;

    BASE_ASSERT(s->is_page_in_progress);
    s->is_page_in_progress = false;
    repl->client_requests--;
    repli_release_admission(repl, ADMIT_BYTES);
    repli_release_reservation(repl, &s->memory);
    repli_timer_disarm(repl, &s->timer);
    s->waiting = false;

    if (is_client_read(read)) {
        record_outcome_stats(repl, s, rc);
        (void)repli_advise_local_level(repl, read->table->keyspace, read->table, read->consistency,
                                       rc, &read->outcome.err);
    }
    read->outcome.rc = rc;
    base_trace(repl->ports.log, "read: %s, %zu bytes%s", base_err_describe(rc), read->page.len,
               read->more ? ", more pages follow" : "");

    if (rc != BASE_OK) {
        read->page = read->end_pkey = read->end_ckey = (struct base_slice){0};
        read->more = false;
    }

    read->done(read); /* may close the read or request the next page */
}

/* Limits. */

static bool is_filtered(const struct read_state *s)
{
    return s->read->cmd->filter_count > 0;
}

/* Returns whether the replicas will evaluate all filters. */
static bool is_filtered_by_replicas(const struct read_state *s)
{
    const struct repl_read *read = s->read;
    const struct ring_placement *placement;
    struct repli_requirement need;
    int rc = repli_read_plan(s->repl, read->table, read->consistency, &placement, &need, NULL);
    return rc == BASE_OK && repli_can_push_all_filters(read->table, read->cmd, need.required);
}

/* Returns the number of live rows wanted for this page. */
static uint64_t rows_wanted(const struct read_state *s)
{
    const struct model_read *cmd = s->read->cmd;
    uint64_t want = s->read->page_rows_max ? s->read->page_rows_max : UINT64_MAX;
    if (is_filtered(s) && is_filtered_by_replicas(s))
        return want < cmd->row_limit ? want : cmd->row_limit; /* the replicas filter */
    if (is_filtered(s))
        return want < REPLI_FILTERED_PAGE_ROWS ? REPLI_FILTERED_PAGE_ROWS : want;
    uint64_t left = cmd->row_limit == UINT64_MAX ? UINT64_MAX
                    : cmd->row_limit > s->rows   ? cmd->row_limit - s->rows
                                                 : 1;
    return want < left ? want : left;
}

/* Returns the per-partition row limit for the replicas. There is none if rows are filtered
 * later. */
static uint64_t get_partition_row_limit(const struct read_state *s)
{
    uint64_t limit = s->read->cmd->partition_row_limit;
    return is_filtered(s) ? UINT64_MAX : limit ? limit : 1;
}

/* Returns whether the command's row limits have been reached. */
static bool has_reached_limits(const struct read_state *s)
{
    const struct model_read *cmd = s->read->cmd;
    if (is_filtered(s))
        return false;
    return s->rows >= cmd->row_limit ||
           (cmd->pkey.len && s->position.pkey.len && s->rows_before >= cmd->partition_row_limit);
}

/* Single-partition reads. */

/* Returns the reason why a keyspace has no placement: NOMEM, or UNAVAILABLE if its replication
 * options are invalid. */
static int diagnose_missing_placement(struct repl *repl, const struct model_keyspace *keyspace,
                                      struct base_err *err)
{
    struct ring_placement *placement;
    int rc = ring_placement_new(repl->ring, keyspace->name, &keyspace->replication,
                                repl->config.host_id, &placement, err);
    if (rc == BASE_OK)
        ring_placement_release(placement);
    if (rc == BASE_OK || rc == BASE_E_NOMEM)
        return base_err_no_memory(err, "read");
    return base_err_wrap(err, BASE_E_UNAVAILABLE, "keyspace %.*s has no replicas",
                         BASE_SLICE_ARG(keyspace->name));
}

int repli_read_plan(struct repl *repl, const struct model_table *table, int consistency,
                    const struct ring_placement **placement, struct repli_requirement *need,
                    struct base_err *err)
{
    const struct model_keyspace *keyspace = model_schema_keyspace(repl->schema, table->keyspace);
    *placement = NULL;
    if (!keyspace || !model_schema_table_by_id(repl->schema, table->id))
        return base_err_set(err, BASE_E_STALE, "table %.*s.%.*s no longer exists",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    *placement = repl_placement(repl, keyspace->name);
    if (!*placement)
        return diagnose_missing_placement(repl, keyspace, err);
    return repli_get_requirement(repl, *placement, consistency, false, need, err);
}

void repli_limit_repair_need(const struct repl *repl, const struct repl_read *read,
                             const struct ring_placement *placement, const struct ring_range *range,
                             struct repli_requirement *need)
{
    unsigned replicas = 0;
    if (!read->is_repair || read->copies)
        return;
    for (uint16_t i = 0; i < range->read.count; i++)
        replicas += repli_counts_toward_level(repl, need, placement, range, &range->read,
                                              range->read.members[i]);
    if (replicas && replicas < need->required)
        need->required = replicas;
}

/* Makes a repeated SERIAL read begin in other data centres, if its nearest majority needs them
 * anyway. A local replica that is asked at once never agrees with those under steady writes
 * (docs/consensus/README.md). If they have a majority, each repeat tries the next run of them in
 * snitch order. Otherwise every second repeat keeps the usual order, which suits a local writer.
 * This affects only progress, because any majority is safe. */
static void prefer_distant_replicas(struct repli_fetch *f, const struct repl *repl,
                                    unsigned repeats)
{
    size_t local = 0;
    while (local < f->required && !repli_is_remote(repl, &repl->ring->members[f->members[local]]))
        local++;

    const size_t distant = f->member_count - local;
    if (local == f->required || (distant < f->required && repeats % 2 == 0))
        return;

    const size_t offset = distant < f->required ? 0 : (repeats - 1) % (distant - f->required + 1);
    f->distant_count = distant - offset;
    for (size_t skipped = local + offset; skipped > 0; skipped--) {
        const uint16_t first = f->members[0];
        memmove(f->members, f->members + 1, (f->member_count - 1) * sizeof *f->members);
        f->members[f->member_count - 1] = first;
    }
}

/* Selects the candidate replicas and the required number of responses for a single-partition
 * fetch. */
static int plan_partition_fetch(struct read_state *s)
{
    struct repl *repl = s->repl;
    struct repl_read *read = s->read;
    struct repli_fetch *f = s->fetch;
    const struct ring_placement *placement;
    struct repli_requirement need;
    struct base_err *err = &read->outcome.err;

    BASE_TRY(repli_read_plan(repl, read->table, read->consistency, &placement, &need, err));
    const struct ring_range *range =
        ring_placement_find(placement, model_token_get(read->cmd->pkey.data));
    repli_limit_repair_need(repl, read, placement, range, &need);
    BASE_TRY(repli_check_alive(repl, &need, placement, range, false, &read->outcome));

    if (repli_fetch_select_candidates(f, read, &need, placement, range) != BASE_OK)
        return base_err_no_memory(err, "read");
    need.required = repli_count_required_for_read(repl, &need, placement, range);
    if (f->member_count < need.required)
        return base_err_set(
            err, BASE_E_UNAVAILABLE, "Cannot achieve consistency level %s: %u required, %zu alive",
            base_consistency_name(read->consistency), need.required, f->member_count);

    f->required = need.required;
    f->distant_count = 0;
    if (s->repeats)
        prefer_distant_replicas(f, repl, s->repeats);
    return BASE_OK;
}

static void on_partition_fetched(struct repli_fetch *f);

static int skip_read_repair(struct repli_fetch *f)
{
    (void)f;
    return BASE_OK;
}

static void start_partition_fetch(struct read_state *s)
{
    struct repl_read *read = s->read;
    const struct model_read *cmd = read->cmd;
    struct repli_fetch *f = s->fetch;

    int rc = plan_partition_fetch(s);
    if (rc != BASE_OK) {
        page_end(s, rc);
        return;
    }

    uint64_t bytes = s->repl->config.page_size_bytes, rows = rows_wanted(s);
    f->table = read->table;
    f->request = (struct model_command){
        .cmd = *cmd,
        .limits = {rows > s->rows_min ? rows : s->rows_min, get_partition_row_limit(s),
                   cmd->size_bytes_max < bytes ? cmd->size_bytes_max : bytes,
                   model_page_counts_static_only(cmd)},
        .skip_paxos_wait = f->skips_paxos_wait,
        .after_pkey = s->position.pkey,
        .after_ckey = s->position.ckey,
        .rows_before = s->rows_before,
    };

    /* Pages of several replicas are merged, so they need their tombstones. */
    f->request.cmd.live_only &= !repli_fetch_compares(f);
    repli_rank_prepare_fetch(f, s->rank_count);
    repli_choose_page_form(f);
    repli_agreement_prepare_fetch(f, read);

    f->index_choice = s->index_choice;
    f->deadline_ns = s->deadline_ns;
    f->lane = REPL_LANE_POINT;
    f->copies = false;
    f->is_repair = false;
    f->is_repeat = s->has_merged;
    f->compare = read->is_catch_up ? skip_read_repair : NULL;
    f->memory = &s->memory;
    f->done = on_partition_fetched;
    f->ctx = s;

    repli_fetch_start(f);
}

int repli_read_put_missing_rows(struct repl_read *read, struct base_buf *out, size_t *count)
{
    const struct repli_fetch *f = ((const struct read_state *)read->state)->fetch;
    *count = 0;
    if (f->has_local_response && !f->differed)
        return BASE_OK;
    return repli_diff_page(read->table->id, read->cmd->reversed, read->page, &f->end, NULL, out,
                           count, &read->outcome.err);
}

/* Rounds. */

/* Returns true if the retry of a page that found too few replicas should wait, because a subsystem
 * is still checking whether this node's view of the members was outdated. The wait ends after
 * LIVENESS_WAIT_NS, or when the deadline is near. */
static bool await_liveness(struct read_state *s)
{
    const uint64_t now = repli_now(s->repl);
    bool pending = false;
    if (!s->unavailable_ns || now - s->unavailable_ns >= LIVENESS_WAIT_NS ||
        now + 2 * RETRY_NS >= s->deadline_ns)
        return false;
    REPLI_EACH_SUBSYSTEM (s->repl, subsystem, await_liveness)
        pending |= subsystem->await_liveness(s->repl, s->unavailable_ns);
    return pending;
}

/* Ends a page whose deadline has passed and whose last round failed with STALE. STALE normally
 * means outdated metadata, but a replica also returns it just to restart a round, for example when
 * it lacks a Paxos write. A client therefore receives STALE only if a peer has reported a newer
 * epoch or the table has changed, and TIMEOUT otherwise. */
static void end_stale_page(struct read_state *s)
{
    const struct repl *repl = s->repl;
    struct repl_read *read = s->read;
    if (!is_client_read(read) || repl->reads->peer_epoch > repl_epoch(repl) ||
        model_schema_table_by_id(repl->schema, read->table->id) != read->table)
        page_end(s, BASE_E_STALE);
    else
        page_end(s, base_err_wrap(&read->outcome.err, BASE_E_TIMEOUT,
                                  "Operation timed out while the read was being retried"));
}

static void retry_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct read_state *s = BASE_CONTAINER(timer, struct read_state, timer);
    if (s->memory.is_waiting) {
        page_end(s, base_err_set(&s->read->outcome.err, BASE_E_OVERLOADED, REPLI_NO_READ_MEMORY));
        return;
    }

    s->waiting = await_liveness(s);
    if (s->waiting)
        repli_timer_arm_after(repl, timer, RETRY_NS);
    else if (repli_now(repl) >= s->deadline_ns)
        end_stale_page(s);
    else
        round_begin(s);
}

/* Returns whether to retry a round that failed with `rc`, because this node's view of the replicas
 * or of their liveness may have been outdated. Returns true at most once for each page.
 *
 * A member retries after UNAVAILABLE if the epoch has changed since the round began. A
 * coordinator-only node (one without tokens or data) may not have learned of a change yet, so it
 * always retries after UNAVAILABLE. It also retries after a TIMEOUT well before the deadline, which
 * means that a connection broke. */
static bool should_retry_unavailable(struct read_state *s, int rc)
{
    const bool may_be_outdated =
        repli_is_coordinator_only(s->repl)
            ? rc == BASE_E_UNAVAILABLE ||
                  (rc == BASE_E_TIMEOUT && repli_now(s->repl) + 2 * RETRY_NS < s->deadline_ns)
            : rc == BASE_E_UNAVAILABLE && repl_epoch(s->repl) != s->epoch;
    if (s->unavailable_ns || !may_be_outdated)
        return false;
    s->unavailable_ns = repli_now(s->repl);
    return true;
}

/* Schedules a retry after BUSY, which a replica returns while it is healing, that is, restoring
 * lost data from other replicas, or has no space for a read repair.
 * Fails the page if the deadline is too near. */
static void wait_for_healing(struct read_state *s)
{
    struct repl_read *read = s->read;
    if (repli_now(s->repl) + 2 * HEALING_RETRY_NS < s->deadline_ns)
        repli_timer_arm_after(s->repl, &s->timer, HEALING_RETRY_NS);
    else if (is_client_read(read))
        page_end(s, base_err_wrap(&read->outcome.err, BASE_E_TIMEOUT,
                                  "Operation timed out while a replica was healing"));
    else
        page_end(s, BASE_E_BUSY);
}

/* Returns whether the table is missing from a schema that is no older than the read's. No later
 * epoch can then help the read. */
static bool was_dropped(const struct read_state *s)
{
    const uint64_t epoch = s->read->cmd->epoch;
    return epoch && epoch <= repl_epoch(s->repl) &&
           !model_schema_table_by_id(s->repl->schema, s->read->table->id);
}

/* Retries a failed round or ends the page (invariant 2). STALE means that another node has newer
 * metadata than the round was planned with. */
static void on_round_failed(struct read_state *s, int rc)
{
    struct repl *repl = s->repl;

    if (rc == BASE_E_OVERLOADED && s->memory.is_short && repli_now(repl) < s->deadline_ns) {
        round_begin(s);
        return;
    }

    /* A session can repeat only the first page of a read that the replicas have shed. */
    if (rc == BASE_E_OVERLOADED && s->is_continued && repli_is_coordinator_only(repl) &&
        repli_now(repl) + 2 * HEALING_RETRY_NS < s->deadline_ns) {
        repli_timer_arm_after(repl, &s->timer, HEALING_RETRY_NS);
        return;
    }
    if (rc == BASE_E_BUSY) {
        wait_for_healing(s);
        return;
    }

    if (rc == BASE_E_STALE && (repli_now(repl) >= s->deadline_ns || was_dropped(s))) {
        end_stale_page(s);
        return;
    }
    if ((rc != BASE_E_STALE && !should_retry_unavailable(s, rc)) ||
        repli_now(repl) >= s->deadline_ns) {
        page_end(s, rc);
        return;
    }

    repl->stats.stale_epochs += rc == BASE_E_STALE;
    base_trace(repl->ports.log, "read: a replica is past epoch %llu: retrying",
               (unsigned long long)s->epoch);

    if (!await_liveness(s) && repl_epoch(repl) > s->epoch) {
        round_begin(s);
        return;
    }

    s->waiting = true;
    const uint64_t again_ns = repli_now(repl) + RETRY_NS;
    repli_timer_arm(repl, &s->timer, again_ns < s->deadline_ns ? again_ns : s->deadline_ns);
}

/* Returns whether to start another round instead of returning a page without live rows. A reader
 * that counts tombstones must see every page. */
static bool needs_another_round(const struct read_state *s, uint64_t rows, bool more)
{
    uint64_t now = repli_now(s->repl);
    return more && rows == 0 && is_client_read(s->read) && !s->read->cmd->tombstones &&
           now - s->began_ns < (s->deadline_ns - s->began_ns) / 2;
}

/* Returns whether the page is a consistent snapshot, as a SERIAL read requires. Other levels always
 * pass.
 *
 * Safeguard NO_SECOND_READ: A page is accepted only if all replicas agree, or if two consecutive
 * rounds produced the same merged page. Replicas respond at different times, so the merge of
 * differing pages may be a state that never existed. For example, replica A responds, and then
 * writes 1 and 2 complete in that order. Replica B, which missed write 1 but received write 2,
 * responds next. The merge shows write 2 without write 1.
 *
 * Safeguard NO_REPAIR_OVERLAP: Agreement does not suffice if a repair may have given each replica
 * the same part of a write. */
static bool is_consistent_snapshot(struct read_state *s, const struct repli_fetch *f)
{
    int level = s->read->consistency;
    if ((level != BASE_CL_SERIAL && level != BASE_CL_LOCAL_SERIAL) ||
        !(f->differed || f->overlaps_repair))
        return true;

    uint8_t digest[MODEL_PAGE_DIGEST_LEN];
    model_page_digest(base_buf_view(&f->page), digest);
    bool same = s->has_merged && memcmp(digest, s->merged, sizeof digest) == 0;
    memcpy(s->merged, digest, sizeof digest);
    s->has_merged = true;
    s->repeats += !same;
    return same;
}

static void on_partition_fetched(struct repli_fetch *f)
{
    struct read_state *s = f->ctx;
    struct repl_read *read = s->read;

    s->index_choice = f->index_choice;
    if (s->repeats < SLOW_REPEATS_MAX) /* the pieces of a large row postpone the deadline */
        s->deadline_ns = f->deadline_ns;
    read->outcome.received = f->received;
    repli_outcome_set_failures(&read->outcome, f);
    read->outcome.data_present = f->data_present;

    if (f->rc != BASE_OK) {
        read->outcome.err = f->err;
        on_round_failed(s, f->rc);
        return;
    }
    if (!is_consistent_snapshot(s, f) || !repli_rank_accept_page(f, &s->rank_count)) {
        round_begin(s);
        return;
    }

    s->has_merged = false;
    s->rows += f->end.rows;
    read->skipped_tombstones += f->skipped_tombstones;
    s->rows_min = repli_grow_row_limit(f, s->rows_min);
    if (f->end.more)
        s->rows_before = f->end.partition_rows;
    if (f->end.more && repli_position_set(&s->position, f->end.pkey, f->end.ckey) != BASE_OK) {
        page_end(s, base_err_no_memory(&read->outcome.err, "read"));
        return;
    }

    /* An empty ckey marks the end of the partition, and thus of the read. */
    read->more = f->end.more && !has_reached_limits(s) && f->end.ckey.len > 0;
    if (needs_another_round(s, f->end.rows, read->more)) {
        round_begin(s);
        return;
    }

    s->page_buffer = &f->page;
    read->page = base_buf_view(&f->page);
    read->rows = f->end.rows;
    read->block_rows = f->end.block_rows;
    read->end_pkey = read->more ? f->end.pkey : (struct base_slice){0};
    read->end_ckey = read->more ? f->end.ckey : (struct base_slice){0};
    page_end(s, BASE_OK);
}

static void on_range_page(void *ctx, const struct repli_range_page *page)
{
    struct read_state *s = ctx;
    struct repl_read *read = s->read;

    read->outcome = page->outcome;
    read->outcome.consistency = read->consistency;
    if (page->rc != BASE_OK) {
        read->outcome.err = page->err;
        on_round_failed(s, page->rc);
        return;
    }

    s->rows += page->rows;
    read->more = page->more && !has_reached_limits(s);
    if (needs_another_round(s, page->rows, read->more)) {
        round_begin(s);
        return;
    }

    s->page_buffer = page->buffer;
    read->page = base_buf_view(page->buffer);
    read->rows = page->rows;
    read->block_rows = page->block_rows;
    read->end_pkey = read->more ? page->end_pkey : (struct base_slice){0};
    read->end_ckey = read->more ? page->end_ckey : (struct base_slice){0};
    page_end(s, BASE_OK);
}

static void on_search_done(void *ctx, const struct repli_range_page *page)
{
    struct read_state *s = ctx;
    if (page) {
        on_range_page(s, page);
        return;
    }
    repli_search_free(s->search);
    s->search = NULL;
    round_begin(s);
}

static void on_memory_granted(struct repl *repl, struct repl_reservation *memory)
{
    struct read_state *s = BASE_CONTAINER(memory, struct read_state, memory);
    repli_timer_disarm(repl, &s->timer);
    round_begin(s);
}

/* Starts a round. Rounds that complete synchronously on the local replica run in a loop instead of
 * recursing. */
static void round_begin(struct read_state *s)
{
    s->needs_step = true;
    if (s->is_stepping)
        return;

    s->is_stepping = true;
    struct repl *repl = s->repl;
    while (s->needs_step) {
        s->needs_step = false;
        s->epoch = repl_epoch(repl);
        if (is_client_read(s->read) &&
            !repli_reserve(repl, &s->memory, repli_estimate_response_size(repl, s->read->cmd)))
            repli_timer_arm(repl, &s->timer, s->deadline_ns);
        else if (s->search)
            repli_search_start(s->search, s->deadline_ns);
        else if (is_range(s))
            repli_range_page(s->range, rows_wanted(s), get_partition_row_limit(s), s->deadline_ns);
        else
            start_partition_fetch(s);
    }

    s->is_stepping = false;
    if (!s->read) /* a callback closed the read */
        free(s);
}

/* Client requests. */

static void state_free(struct read_state *s)
{
    LIST_REMOVE(s, link);
    if (s->fetch)
        repli_fetch_release(s->fetch);
    repli_range_free(s->range);
    repli_search_free(s->search);
    repli_timer_disarm(s->repl, &s->timer);
    repli_release_reservation(s->repl, &s->memory);
    base_buf_fini(&s->position.keys);

    if (s->is_page_in_progress) {
        s->repl->client_requests--;
        repli_release_admission(s->repl, ADMIT_BYTES);
    }

    s->needs_step = s->is_page_in_progress = false;
    s->read->state = NULL;
    s->read = NULL;
    if (!s->is_stepping)
        free(s);
}

static struct read_state *state_new(struct repl *repl, struct repl_read *read)
{
    struct read_state *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;

    *s = (struct read_state){.repl = repl,
                             .read = read,
                             .rows_min = 1,
                             .rank_count = read->cmd->rank ? read->cmd->rank->count : 0,
                             .timer = {.fired = retry_timer_fired},
                             .memory = {.granted = on_memory_granted},
                             .index_choice = SIZE_MAX};
    base_buf_init(&s->position.keys, MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX);
    LIST_INSERT_HEAD(&repl->reads->states, s, link);
    read->state = s;

    if (is_range(s))
        s->range = repli_range_new(repl, read, &s->memory, on_range_page, s);
    else
        s->fetch = repli_fetch_acquire(repl);
    if (s->range)
        s->search = repli_search_new(repl, read, on_search_done, s);
    if (s->range || s->fetch)
        return s;

    state_free(s);
    return NULL;
}

/* Fails a page that has not been admitted, or whose state has been freed. */
static void reject_page(struct repl_read *read, int rc, const char *text)
{
    read->outcome.rc = base_err_set(&read->outcome.err, rc, "%s", text);
    read->page = read->end_pkey = read->end_ckey = (struct base_slice){0};
    read->more = false;
    read->done(read);
}

/* The consumer of a large row often holds it in a result while it looks for the following row. That
 * page does not queue again, or such results would pile up. This happens only once for each read,
 * so that a long scan cannot starve the others. */
static void keep_turn(struct repl *repl, struct read_state *s, size_t previous_page_bytes)
{
    if (s->has_kept_turn || !is_client_read(s->read) ||
        previous_page_bytes <= 2 * repl->config.page_size_bytes)
        return;

    const size_t estimate = repli_estimate_response_size(repl, s->read->cmd);
    s->has_kept_turn = true;
    repli_reserve_unconditionally(repl, &s->memory,
                                  estimate > previous_page_bytes ? estimate : previous_page_bytes);
}

/* Admits the next page, sets its deadline and starts its first round. */
static void page_begin(struct repl *repl, struct repl_read *read)
{
    struct read_state *s = read->state;
    const size_t previous_page_bytes = read->more ? read->page.len : 0;

    read->outcome = (struct repl_outcome){.consistency = read->consistency, .repeat_safe = true};
    read->page = read->end_pkey = read->end_ckey = (struct base_slice){0};

    if (repl->draining || repl->closing) {
        reject_page(read, BASE_E_CLOSED, "this node is shutting down");
        return;
    }
    if (!s) {
        reject_page(read, BASE_E_NOMEM, "read: out of memory");
        return;
    }

    BASE_ASSERT(!s->is_page_in_progress);
    if (!repli_admit(repl, ADMIT_BYTES)) {
        reject_page(read, BASE_E_OVERLOADED, "too many requests are in flight on this node");
        return;
    }

    uint64_t configured =
        is_range(s) ? repl->config.range_timeout_ns : repl->config.read_timeout_ns;
    repl->client_requests++;
    s->is_page_in_progress = true;
    s->is_continued = read->more;
    s->unavailable_ns = 0;
    s->began_ns = repli_now(repl);
    s->deadline_ns = s->began_ns + (read->timeout_ns ? read->timeout_ns : configured);

    if (is_client_read(read) && is_range(s)) /* streaming and repair reads are not counted */
        repl->stats.range_reads++;
    else if (is_client_read(read))
        repl->stats.reads++;

    keep_turn(repl, s, previous_page_bytes);
    round_begin(s);
}

void repl_read_start(struct repl *repl, struct repl_read *read)
{
    repli_event_begin(repl);
    BASE_ASSERT(read->done && read->cmd && read->table);
    read->state = NULL;
    read->more = false;
    (void)state_new(repl, read); /* page_begin() reports a failure */
    page_begin(repl, read);
    repli_event_end(repl);
}

void repl_read_next(struct repl *repl, struct repl_read *read)
{
    repli_event_begin(repl);
    BASE_ASSERT(read->more && read->outcome.rc == BASE_OK);
    page_begin(repl, read);
    repli_event_end(repl);
}

void repl_read_take_page(struct repl_read *read, struct base_buf *to)
{
    const struct read_state *s = read->state;
    if (s && read->page.len)
        base_buf_hand_over(to, s->page_buffer, read->page);
}

void repl_read_close(struct repl *repl, struct repl_read *read)
{
    repli_event_begin(repl);
    if (read->state)
        state_free(read->state);
    read->page = read->end_pkey = read->end_ckey = (struct base_slice){0};
    read->more = false;
    repli_event_end(repl);
}

/* Subsystem lifecycle. */

static int reads_open(struct repl *repl, struct base_err *err)
{
    repl->reads = calloc(1, sizeof *repl->reads);
    return repl->reads ? BASE_OK : base_err_no_memory(err, "reads");
}

static void reads_on_epoch(struct repl *repl)
{
    struct read_state *s = repl->reads ? LIST_FIRST(&repl->reads->states) : NULL;
    while (s) {
        if (!s->waiting || repl_epoch(repl) <= s->epoch || await_liveness(s)) {
            s = LIST_NEXT(s, link);
            continue;
        }
        s->waiting = false;
        repli_timer_disarm(repl, &s->timer);
        round_begin(s);
        s = LIST_FIRST(&repl->reads->states); /* restart: the callback may have closed any read */
    }
}

static void reads_close(struct repl *repl)
{
    struct repli_reads *reads = repl->reads;
    if (!reads)
        return;
    for (struct read_state *s; (s = LIST_FIRST(&reads->states)) != NULL;) {
        struct repl_read *read = s->read;
        bool is_page_in_progress = s->is_page_in_progress;
        state_free(s);
        if (is_page_in_progress)
            reject_page(read, BASE_E_CLOSED, "this node is shutting down");
    }
    repli_replica_reads_close(repl);
    repli_read_pools_free(repl);
    free(reads);
    repl->reads = NULL;
}

static void reads_handle(struct repl *repl, struct repl_inbound *in)
{
    if (in->message.verb == REPL_VERB_FENCES)
        repli_fences_handle(repl, in);
    else
        repli_replica_read_handle(repl, in);
}

static void reads_on_peer_epoch(struct repl *repl, struct base_uuid peer_id, uint64_t epoch)
{
    (void)peer_id;
    if (epoch > repl->reads->peer_epoch)
        repl->reads->peer_epoch = epoch;
}

const struct repli_subsystem repli_reads_subsystem = {
    .open = reads_open,
    .close = reads_close,
    .handle = reads_handle,
    .on_epoch = reads_on_epoch,
    .peer_epoch = reads_on_peer_epoch,
};
