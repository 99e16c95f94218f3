/* Range reads (read_private.h). Scans a token range in order, fetching several subranges
 * concurrently. It corresponds to Cassandra's RangeCommandIterator.
 *
 * The command's range is split where the replica set changes. Adjacent ranges form one subrange as
 * long as the live replicas they have in common can satisfy the consistency level. The subranges
 * ("slots") are queued in token order. The first `concurrency_factor` are fetched concurrently, and
 * their results are returned in order. This concurrency factor starts at 1, and is then the
 * estimated number of subranges that the remaining rows will take. It is at most 32, and
 * concurrency is further limited to what fits into PAGES_MAX pages, going by the sizes seen so far.
 *
 * A ranked read, an index lookup and any read whose first subrange has few rows use a survey
 * (survey.h). Its results are queued as finished subranges, and the gaps between them as idle ones.
 *
 * Invariants:
 *  1. The queue and the tokens after `next_after` are exactly what has not been returned yet.
 *  2. A subrange that a limit ended also ends the page, because its last partition may continue and
 *     a partition appears only once in a page.
 *  3. Results for later subranges are kept for the next page. A subrange that failed while no page
 *     was requested is fetched again.
 *  4. A subrange is planned with the current snapshot each time it is fetched. It is split if its
 *     replicas are no longer the same throughout.
 *  5. While a survey runs, the queue is empty and a page is in progress. */
#include "base/consistency.h"
#include "model/type/key.h"
#include "replication/read/survey.h"
#include "replication/replication.h"
#include "ring/members.h"

#define SUBRANGES_MAX 32
#define PAGES_MAX 8

/* A survey saves about one message for each range, but most replicas send it their rows. It costs
 * less than fetches up to these averages for a range. */
#define SURVEY_RANGE_ROWS_MAX 16
#define SURVEY_RANGE_BYTES_MAX 4096
#define SURVEY_SPARE_ROWS 128 /* a node may return so many rows even if none are expected */

/* Whether a subrange is yet to be fetched, is being fetched, or has a result to return. */
enum slot_state { SLOT_IDLE, SLOT_REQUESTED, SLOT_READY };

struct slot {
    struct repli_range *range;
    struct slot *next;
    int64_t after, upto; /* the tokens (after, upto] */
    enum slot_state state;
    bool is_uncombined;  /* `avoids_combining` was set when it was planned */
    uint32_t rank_count; /* for the rank limit of the next fetch; 0 to read all rows */
    struct repli_fetch *fetch;
    struct repli_position position; /* the keys to resume after; empty at first */
    uint64_t rows_before;           /* live rows of the position's partition so far */
    uint64_t rows, bytes;           /* returned by this subrange so far */
    size_t surveyed_ranges;         /* the ranges in it, if its result is from a survey */
};

struct repli_range {
    struct repl *repl;
    const struct repl_read *read;
    const struct model_read *cmd;
    const struct model_table *table;
    int consistency;
    struct repl_reservation *memory;
    void (*done)(void *, const struct repli_range_page *);
    void *ctx;
    struct slot *head;
    unsigned count, in_flight; /* slots in the queue, and those being fetched */
    int64_t next_after;        /* tokens after this one are not queued yet */
    bool is_fully_queued;      /* the queue reaches the end of the command's range */
    bool avoids_combining;     /* a replica is slow or has lost data, so ranges are not combined */
    unsigned concurrency_factor; /* the concurrency factor */
    size_t index_choice;         /* the filter whose index is used; passed from fetch to fetch */
    uint64_t rows_min;           /* the smallest row limit of a fetch (repli_grow_row_limit()) */
    uint64_t subranges_done, rows_seen, bytes_seen; /* totals of the finished subranges */
    struct repli_survey survey;
    bool may_survey;    /* the read permits a survey, and none has been in vain */
    uint32_t key_count; /* from repli_range_allow_survey(), or 0 */
    /* The current page. The flags mean: a page is requested; range_step() is running; it must make
     * another iteration; it must free the range when it returns. */
    bool is_page_in_progress, is_stepping, needs_step, is_free_deferred;
    uint64_t rows_wanted, partition_row_limit, began_ns, deadline_ns;
    struct base_buf out;       /* the page */
    struct repli_position end; /* its last position */
    struct repli_range_page result;
};

/* Moves finished subranges into the page in order and starts more fetches. Loops instead of
 * recursing when a fetch completes synchronously. */
static void range_step(struct repli_range *range);

/* Lifecycle. */

/* If the command lists its rows, advances `next_after` past the tokens that have none of them. */
static void skip_unlisted_tokens(struct repli_range *range)
{
    struct base_reader in = base_reader(range->cmd->row_keys);
    struct base_slice pkey, ckey;
    while (base_get_bytes(&in, &pkey) && base_get_bytes(&in, &ckey)) {
        const int64_t token = model_token_get(pkey.data);
        range->is_fully_queued = token <= range->next_after || token > range->cmd->token_upto;
        if (!range->is_fully_queued) {
            range->next_after = token - 1;
            return;
        }
    }
}

/* The candidates of a vector search must fit into one page. */
static uint64_t get_page_bytes(const struct repli_range *range)
{
    const bool is_large = range->cmd->row_keys.len && range->rows_wanted == UINT64_MAX;
    const uint64_t factor = range->read->page_rows_max > REPL_LONG_PAGE_ROWS ? 3 : 1;
    return is_large ? MODEL_SEARCH_PAGE_BYTES : factor * range->repl->config.page_size_bytes;
}

struct repli_range *repli_range_new(struct repl *repl, const struct repl_read *read,
                                    struct repl_reservation *memory,
                                    void (*done)(void *, const struct repli_range_page *),
                                    void *ctx)
{
    const struct model_read *cmd = read->cmd;
    BASE_ASSERT(cmd->pkey.len == 0);
    struct repli_range *range = calloc(1, sizeof *range);
    if (!range)
        return NULL;

    *range = (struct repli_range){
        .repl = repl,
        .read = read,
        .cmd = cmd,
        .table = read->table,
        .consistency = read->consistency,
        .memory = memory,
        .done = done,
        .ctx = ctx,
        .next_after = cmd->token_after,
        .is_fully_queued = cmd->token_after >= cmd->token_upto,
        .concurrency_factor = cmd->row_keys.len ? SUBRANGES_MAX : 1,
        .index_choice = SIZE_MAX,
        .rows_min = 1,
        .may_survey = !read->copies && !read->is_repair && !read->replica && !cmd->row_keys.len,
    };

    base_buf_init(&range->out, REPLI_BODY_SIZE_MAX);
    base_buf_init(&range->end.keys, MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX);
    skip_unlisted_tokens(range);
    return range;
}

void repli_range_allow_survey(struct repli_range *range, uint32_t key_count)
{
    range->may_survey = true;
    range->key_count = key_count;
}

/* Inserts an idle slot for the tokens (after, upto] into the queue at the link `at`. Returns false
 * if memory is exhausted. */
static bool insert_slot(struct repli_range *range, struct slot **at, int64_t after, int64_t upto)
{
    struct slot *slot = malloc(sizeof *slot);
    struct repli_fetch *f = slot ? repli_fetch_acquire(range->repl) : NULL;
    if (!f) {
        free(slot);
        return false;
    }
    *slot = (struct slot){.range = range, .next = *at, .after = after, .upto = upto, .fetch = f};
    slot->rank_count = range->cmd->rank ? range->cmd->rank->count : 0;
    base_buf_init(&slot->position.keys, MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX);
    *at = slot;
    range->count++;
    return true;
}

static void slot_free(struct slot *slot)
{
    if (slot->fetch)
        repli_fetch_release(slot->fetch);
    base_buf_fini(&slot->position.keys);
    free(slot);
}

static void clear_queue(struct repli_range *range)
{
    for (; range->head; range->count--) {
        struct slot *slot = range->head;
        range->head = slot->next;
        slot_free(slot);
    }
}

void repli_range_free(struct repli_range *range)
{
    if (!range)
        return;
    range->is_page_in_progress = range->needs_step = false;
    range->is_free_deferred = true;
    if (range->is_stepping)
        return; /* range_step() is still using the queue, and frees it afterwards */
    clear_queue(range);
    repli_node_set_clear(&range->survey.nodes);
    base_buf_fini(&range->out);
    base_buf_fini(&range->end.keys);
    free(range);
}

/* Planning. */

/* Returns how many of the fetch's candidates are in `set`. If `keep` is set, removes the others. */
static size_t intersect_candidates(struct repli_fetch *f, const struct ring_set *set, bool keep)
{
    size_t n = 0;
    for (size_t i = 0; i < f->member_count; i++) {
        if (!ring_set_has(set, f->members[i]))
            continue;
        if (keep)
            f->members[n] = f->members[i];
        n++;
    }
    if (keep)
        f->member_count = n;
    return n;
}

/* Restricts the candidates to `read->source`, if that is set. */
static void restrict_to_source(struct repli_fetch *f, const struct repl_read *read,
                               struct repli_requirement *need)
{
    size_t n = 0;
    if (model_uuid_is_zero(read->source))
        return;
    for (size_t i = 0; i < f->member_count; i++)
        if (base_uuid_equal(f->repl->ring->members[f->members[i]].host_id, read->source))
            f->members[n++] = f->members[i];
    f->member_count = n;
    need->required = 1;
}

/* Makes this node the first candidate, which supplies the page, and requires all candidates. Its
 * response thus never stands in for that of a source. */
static int add_local_candidate(struct repli_fetch *f, struct repli_requirement *need,
                               struct base_err *err)
{
    const int self = repli_self_index(f->repl);
    size_t at = 0;
    if (self < 0)
        return base_err_set(err, BASE_E_STALE, "this node is no longer a member");
    if (!repli_fetch_reserve_members(f, f->member_count + 1))
        return base_err_no_memory(err, "read");

    while (at < f->member_count && f->members[at] != self)
        at++;
    f->required_max += f->required_max && at == f->member_count;
    f->member_count += at == f->member_count;
    f->members[at] = f->members[0];
    f->members[0] = (uint16_t)self;

    need->required = (unsigned)f->member_count;
    return BASE_OK;
}

static bool is_in_dcs(const struct repli_range *range, uint16_t member)
{
    const struct repl_read *read = range->read;
    struct base_slice dc = range->repl->ring->members[member].dc;
    return base_slices_contain(read->dcs, read->dc_count, dc);
}

/* If the read names data centres, restricts the candidates to them and requires all their
 * replicas. */
static void restrict_to_dcs(struct repli_range *range, struct repli_fetch *f,
                            const struct ring_set *set, struct repli_requirement *need)
{
    size_t n = 0;
    if (!range->read->dc_count)
        return;
    for (size_t i = 0; i < f->member_count; i++)
        if (is_in_dcs(range, f->members[i]))
            f->members[n++] = f->members[i];
    f->member_count = n;
    need->required = 0;
    for (uint16_t i = 0; i < set->count; i++)
        need->required += is_in_dcs(range, set->members[i]);
}

/* Extends the slot beyond the range `at` for as long as the following ranges leave enough common
 * candidates, and lowers slot->upto to the end of the last such range. */
static void combine_ranges(struct slot *slot, const struct ring_placement *placement,
                           const struct ring_range *at, const struct repli_requirement *need)
{
    const struct repli_range *range = slot->range;
    const size_t candidate_count = slot->fetch->member_count;

    for (; at->upto < slot->upto; at++) {
        const struct ring_range *next = at + 1;
        BASE_ASSERT(next < placement->ranges + placement->range_count);
        if (need->each_dc || range->avoids_combining || range->read->dc_count || at->move ||
            next->move || range->read->compares_live ||
            repli_read_skips_paxos_wait(range->read, placement, next) !=
                slot->fetch->skips_paxos_wait ||
            intersect_candidates(slot->fetch, &next->read, false) < need->required) {
            slot->upto = at->upto;
            break;
        }
        (void)intersect_candidates(slot->fetch, &next->read, true);
    }

    slot->fetch->is_splittable = slot->fetch->member_count < candidate_count;
}

/* Selects the slot's candidates, and lowers slot->upto so that each of them replicates the whole
 * slot. */
static int plan_slot(struct slot *slot)
{
    struct repli_range *range = slot->range;
    struct repl *repl = range->repl;
    struct repl_outcome *outcome = &range->result.outcome;
    const struct ring_placement *placement;
    struct repli_requirement need;

    BASE_TRY(
        repli_read_plan(repl, range->table, range->consistency, &placement, &need, &outcome->err));
    const struct ring_range *at = ring_placement_find(placement, slot->after + 1);
    repli_limit_repair_need(repl, range->read, placement, at, &need);
    if (!range->read->dc_count)
        BASE_TRY(repli_check_alive(repl, &need, placement, at, false, outcome));
    if (repli_fetch_select_candidates(slot->fetch, range->read, &need, placement, at) != BASE_OK)
        return base_err_no_memory(&outcome->err, "read");

    need.required = repli_count_required_for_read(repl, &need, placement, at);
    /* A streaming read of a moving range at EACH_QUORUM requires every live replica, because a
     * write at a low consistency level may have been acknowledged by any single one of them. */
    const bool copies_all =
        range->read->copies && need.consistency == BASE_CL_EACH_QUORUM && at->move;
    if (copies_all)
        BASE_TRY(repli_check_sources(repl, at->move, &outcome->err));
    if (range->read->compares_live && slot->fetch->member_count < at->read.count)
        need.required = ring_set_max_stale(&at->read, at->read.count) + 1;
    if ((copies_all || range->read->compares_live) && need.required < slot->fetch->member_count)
        need.required = (unsigned)slot->fetch->member_count;

    restrict_to_source(slot->fetch, range->read, &need);
    restrict_to_dcs(range, slot->fetch, &at->read, &need);
    if (slot->fetch->member_count < need.required)
        return base_err_set(&outcome->err, BASE_E_UNAVAILABLE,
                            "Cannot achieve consistency level %s: %u required, %zu alive",
                            base_consistency_name(range->consistency), need.required,
                            slot->fetch->member_count);

    if (range->read->copies && range->read->is_repair)
        BASE_TRY(add_local_candidate(slot->fetch, &need, &outcome->err));

    slot->fetch->required = need.required;
    combine_ranges(slot, placement, at, &need);
    return BASE_OK;
}

/* Fetching subranges. */

static void page_end(struct repli_range *range, int rc, bool more)
{
    BASE_ASSERT(range->is_page_in_progress);
    range->is_page_in_progress = false;
    range->result.rc = rc;
    range->result.more = more;
    range->result.buffer = &range->out;
    range->done(range->ctx, &range->result); /* may free the range or request the next page */
}

/* Completes the page. If `more` is set, its end position is range->end. */
static void page_finish(struct repli_range *range, bool more, uint64_t partition_rows)
{
    struct model_page_end all = {.more = more, .rows = range->result.rows};
    if (more) {
        all.pkey = range->result.end_pkey = range->end.pkey;
        all.ckey = range->result.end_ckey = range->end.ckey;
        all.partition_rows = partition_rows;
    }
    int rc = model_page_put_end(&range->out, &all);
    if (rc != BASE_OK)
        base_err_explain(&range->result.err, rc, "read");
    page_end(range, rc, more);
}

/* Handles a failed subrange. The caller may retry a failed page until the deadline. But the
 * subranges that were already added to this page have left the queue, so a retry would skip their
 * rows. If there are any, they are returned as a short but successful page, and the next page
 * starts with the subrange that failed. */
static void page_fail(struct repli_range *range, int rc)
{
    const bool is_final = rc == BASE_E_TIMEOUT && repli_now(range->repl) >= range->deadline_ns;
    if (range->end.keys.len && !is_final)
        page_finish(range, true, 0);
    else
        page_end(range, rc, false);
}

static void on_slot_fetched(struct repli_fetch *f)
{
    struct slot *slot = f->ctx;
    struct repli_range *range = slot->range;

    BASE_ASSERT(slot->state == SLOT_REQUESTED && range->in_flight > 0);
    range->index_choice = f->index_choice;
    range->in_flight--;
    if (f->deadline_ns > range->deadline_ns) /* the pieces of a large row postpone it */
        range->deadline_ns = f->deadline_ns;
    slot->state =
        f->rc == BASE_OK && repli_rank_accept_page(f, &slot->rank_count) ? SLOT_READY : SLOT_IDLE;

    /* A timeout before the deadline means that a connection broke. */
    const bool is_unreachable =
        f->rc == BASE_E_UNAVAILABLE ||
        (f->rc == BASE_E_TIMEOUT && repli_now(range->repl) < f->deadline_ns);
    if ((f->rc == BASE_E_CORRUPT || f->rc == BASE_E_BUSY || (is_unreachable && f->is_splittable)) &&
        !slot->is_uncombined) {
        /* A replica is slow, has just died, or has lost data in this subrange. A slot that combines
         * several ranges has as candidates only the replicas common to all of them, which may leave
         * no substitute. Plan the slot again without combining. */
        range->avoids_combining = true;
    } else if (range->is_page_in_progress) {
        struct repl_outcome *outcome = &range->result.outcome;
        outcome->received = f->received;
        repli_outcome_set_failures(outcome, f);
        outcome->required = f->required;
        outcome->data_present = f->data_present;
        outcome->repaired += f->repaired;
        outcome->repaired_bytes += f->repaired_bytes;
        outcome->mismatched_bytes += f->mismatched_bytes;
        if (f->rc != BASE_OK) {
            range->result.err = f->err;
            page_fail(range, f->rc);
            return;
        }
    }

    range_step(range);
}

/* Queues the remainder of a split slot, the tokens (slot->upto, upto], directly after it. Returns
 * false if memory is exhausted. */
static bool queue_remainder(struct slot *slot, int64_t upto)
{
    struct repli_range *range = slot->range;
    if (!slot->next && range->next_after == upto) { /* last slot: leave the remainder unqueued */
        range->next_after = slot->upto;
        range->is_fully_queued = false;
        skip_unlisted_tokens(range);
        return true;
    }
    return insert_slot(range, &slot->next, slot->upto, upto);
}

/* Plans the slot, splits it if its replicas are not the same throughout, and starts to fetch it
 * from its saved position. */
static int start_slot_fetch(struct slot *slot)
{
    struct repli_range *range = slot->range;
    struct repli_fetch *f = slot->fetch;
    uint64_t bytes = get_page_bytes(range);
    int64_t upto = slot->upto;

    int rc = plan_slot(slot);
    if (rc != BASE_OK) {
        range->result.err = range->result.outcome.err;
        return rc;
    }
    if (slot->upto < upto && !queue_remainder(slot, upto))
        return base_err_no_memory(&range->result.err, "read");

    f->table = range->table;
    f->request = (struct model_command){
        .cmd = *range->cmd,
        .limits = {range->rows_wanted > range->rows_min ? range->rows_wanted : range->rows_min,
                   range->partition_row_limit,
                   range->cmd->size_bytes_max < bytes ? range->cmd->size_bytes_max : bytes,
                   model_page_counts_static_only(range->cmd)},
        .skip_paxos_wait = f->skips_paxos_wait,
    };

    f->request.cmd.token_after = slot->after;
    f->request.cmd.token_upto = slot->upto;
    repli_rank_prepare_fetch(f, slot->rank_count);
    repli_choose_page_form(f);
    f->index_choice = range->index_choice;
    f->request.after_pkey = slot->position.pkey;
    f->request.after_ckey = slot->position.ckey;
    f->request.rows_before = slot->rows_before;

    f->deadline_ns = range->deadline_ns;
    f->lane = REPL_LANE_BULK;
    f->copies = range->read->copies;
    f->is_repair = range->read->is_repair;
    f->expects_mismatch =
        range->read->expects_mismatch && repl_has_feature(range->repl, REPL_FEATURE_PAGE_DELTAS);
    f->memory = range->memory;
    f->done = on_slot_fetched;
    f->ctx = slot;

    slot->state = SLOT_REQUESTED;
    slot->is_uncombined = range->avoids_combining;
    range->in_flight++;
    repli_fetch_start(f);
    return BASE_OK;
}

/* Appends an idle slot for the tokens up to `upto`. Returns NULL if memory is exhausted. */
static struct slot *append_slot(struct repli_range *range, int64_t upto)
{
    struct slot **tail = &range->head;
    while (*tail)
        tail = &(*tail)->next;
    if (!insert_slot(range, tail, range->next_after, upto))
        return NULL;

    range->next_after = upto;
    range->is_fully_queued = upto == range->cmd->token_upto;
    return *tail;
}

/* Appends the next subrange to the queue, as large as possible, and starts to fetch it. */
static int queue_next_subrange(struct repli_range *range)
{
    struct slot *slot = append_slot(range, range->cmd->token_upto);
    if (!slot)
        return base_err_no_memory(&range->result.err, "read");
    return start_slot_fetch(slot); /* may lower `next_after` again */
}

/* Surveys. */

static int queue_survey_run(struct repli_survey *survey, const struct repli_survey_run *run)
{
    struct repli_range *range = BASE_CONTAINER(survey, struct repli_range, survey);
    const struct model_read *cmd = range->cmd;

    if (range->next_after < run->after && !append_slot(range, run->after))
        return BASE_E_NOMEM;
    struct slot *slot = append_slot(range, run->upto);
    if (!slot)
        return BASE_E_NOMEM;
    slot->state = SLOT_READY;
    slot->surveyed_ranges = run->range_count;

    /* Writing the page again counts its live rows. */
    struct repli_fetch *f = slot->fetch;
    struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
    struct model_source *source;
    limits.count_static_only = survey->limits.count_static_only;
    BASE_TRY(model_page_open_source(run->page, cmd->reversed, NULL, &source, NULL));
    const int rc =
        model_page_write(source, cmd->reversed, cmd->now_s, INT64_MIN, &limits, &f->page, NULL);
    source->ops->close(source);

    BASE_TRY(rc);
    return model_page_validate(base_buf_view(&f->page), cmd->reversed, false, &f->end);
}

static void on_survey_done(struct repli_survey *survey, bool is_valid)
{
    struct repli_range *range = BASE_CONTAINER(survey, struct repli_range, survey);
    repli_node_set_clear(&survey->nodes);
    if (!is_valid) {
        clear_queue(range);
        range->next_after = survey->after;
        range->is_fully_queued = false;
    }

    /* A survey with few results has met a wide partition or a failure, as the next one would. */
    uint64_t rows = 0;
    for (const struct slot *slot = range->head; slot; slot = slot->next)
        rows += slot->state == SLOT_READY ? slot->fetch->end.rows : 0;
    range->may_survey =
        survey->is_shed || (!survey->is_ranked && rows > survey->limits.rows_max / 2);

    range_step(range);
}

/* Estimates the number of ranges among the tokens (after, upto]. */
static double estimate_ranges(const struct ring_placement *placement, int64_t after, int64_t upto)
{
    return (double)((uint64_t)upto - (uint64_t)after) * 0x1p-64 * (double)placement->range_count;
}

/* Sets the parameters for a survey of the remaining tokens. Returns false if fetches would probably
 * cost less, or if it takes a first fetch to know. The queue must be empty. */
static bool plan_survey(struct repli_range *range)
{
    const struct model_read *cmd = range->cmd;
    const struct ring_placement *placement;
    struct repli_requirement need;
    if (repli_read_plan(range->repl, range->table, range->consistency, &placement, &need, NULL) !=
        BASE_OK)
        return false;

    const bool is_ranked =
        repli_survey_supports_rank(cmd) && repli_rank_can_send(cmd, need.required > 1);

    /* A lookup in one index usually finds few rows. It needs a sample only if that might satisfy
     * its limit, or if it continues a result that has filled a page. */
    const bool is_lookup = range->rows_wanted > SURVEY_SPARE_ROWS && !cmd->start_pkey.len &&
                           cmd->token_after == INT64_MIN &&
                           repli_can_push_all_filters(range->table, cmd, 2);
    if (range->avoids_combining ||
        !(is_ranked || is_lookup || range->key_count || range->subranges_done))
        return false;

    /* The ranges that this page will need, and their rows. */
    const uint64_t wanted = range->rows_wanted - range->result.rows;
    double ranges = estimate_ranges(placement, range->next_after, cmd->token_upto);
    double rows = range->key_count;
    if (!is_ranked && range->subranges_done) {
        const double seen = estimate_ranges(placement, cmd->token_after, range->next_after);
        const double density = (double)range->rows_seen / seen;
        if (density > SURVEY_RANGE_ROWS_MAX ||
            (double)range->bytes_seen / seen > SURVEY_RANGE_BYTES_MAX)
            return false;
        if (ranges * density > (double)wanted)
            ranges = (double)wanted / density;
        rows = ranges * density;
    }

    /* If every node stores everything and nothing moves, one fetch reads all ranges. */
    const double nodes = (double)range->repl->ring->member_count;
    const double share = placement->rf_total / nodes;
    if (ranges <= nodes || (share >= 1 && !need.each_dc &&
                            !ring_find_keyspace_moves(range->repl->ring, range->table->keyspace)))
        return false;

    /* A node may return twice its share of the rows, and its share of a page's bytes. */
    const uint64_t rows_max = SURVEY_SPARE_ROWS + (uint64_t)(2 * share * rows);
    const uint64_t bytes_max = 1 + (uint64_t)(share * (double)get_page_bytes(range));
    range->survey = (struct repli_survey){
        .repl = range->repl,
        .read = range->read,
        .after = range->next_after,
        /* The partition in which a page ends has no result, so one more row is needed. */
        .limits = {wanted < rows_max ? wanted + 1 : rows_max, range->partition_row_limit,
                   cmd->size_bytes_max < bytes_max ? cmd->size_bytes_max : bytes_max,
                   model_page_counts_static_only(cmd)},
        .is_ranked = is_ranked,
        .index_choice = range->index_choice,
        .memory = range->memory,
        .add_run = queue_survey_run,
        .done = on_survey_done,
    };
    return true;
}

/* Returning results. */

/* Records the page's end position after a subrange's result. A page that ends between subranges
 * ends at its last partition or, if it has none, at the smallest key of the subrange's last
 * token. */
static int save_page_end_after_slot(struct repli_range *range, const struct slot *slot,
                                    const struct model_page_end *end)
{
    uint8_t key[10] = {[9] = 0x01};
    if (end->more)
        return repli_position_set(&range->end, end->pkey, end->ckey);
    if (end->last_pkey.len)
        return repli_position_set(&range->end, end->last_pkey, (struct base_slice){0});
    if (range->end.keys.len && range->out.len)
        return BASE_OK;
    model_token_put(key, slot->upto);
    return repli_position_set(&range->end, base_slice(key, sizeof key), (struct base_slice){0});
}

/* Appends the fetch's page, without its end record, to the output page. */
static int append_fetched_page(struct repli_range *range, struct repli_fetch *f)
{
    if (range->out.len)
        return base_buf_put(&range->out, f->page.data, f->end.body_len);
    struct base_buf swap = range->out; /* swap to avoid a copy */
    range->out = f->page;
    f->page = swap;
    range->out.len = f->end.body_len;
    return BASE_OK;
}

/* Makes the slot idle again, to be resumed after `end`. */
static int set_slot_position(struct slot *slot, const struct model_page_end *end)
{
    slot->rows_before = end->partition_rows;
    slot->state = SLOT_IDLE;
    int64_t token = model_token_get(end->pkey.data);
    if (token - 1 > slot->after) /* no overflow: tokens exceed INT64_MIN */
        /* Start the slot at the position's token, so that the position stays in the first part if
         * the slot is split later. */
        slot->after = token - 1;
    return repli_position_set(&slot->position, end->pkey, end->ckey);
}

/* Updates the concurrency factor from the rows per subrange seen so far. */
static void update_concurrency(struct repli_range *range, const struct slot *slot)
{
    range->subranges_done += 1 + slot->surveyed_ranges / 2;
    range->rows_seen += slot->rows;
    range->bytes_seen += slot->bytes;
    uint64_t left =
        range->rows_wanted > range->result.rows ? range->rows_wanted - range->result.rows : 1;
    double per_subrange = (double)range->rows_seen / (double)range->subranges_done,
           need = per_subrange > 0 ? (double)left / per_subrange : SUBRANGES_MAX;
    range->concurrency_factor = need >= SUBRANGES_MAX ? SUBRANGES_MAX : (unsigned)need + 1;
}

/* Appends the first slot's result to the page, and completes the page if it has to end there. */
static void emit_head_slot(struct repli_range *range)
{
    struct slot *slot = range->head;
    struct repli_fetch *f = slot->fetch;
    struct model_page_end end = f->end;
    int rc = save_page_end_after_slot(range, slot, &end);
    bool ended_early = end.more;

    slot->rows += end.rows;
    slot->bytes += end.body_len;
    if (ended_early)
        range->rows_min = repli_grow_row_limit(f, range->rows_min);

    if (rc == BASE_OK && ended_early)
        rc = set_slot_position(slot, &end);
    if (rc == BASE_OK)
        rc = append_fetched_page(range, f);
    if (rc != BASE_OK) {
        base_err_explain(&range->result.err, rc, "read");
        page_end(range, rc, false);
        return;
    }

    range->result.rows += end.rows;
    range->result.block_rows += end.block_rows;
    if (!ended_early) {
        range->head = slot->next;
        range->count--;
        update_concurrency(range, slot);
        slot_free(slot);
    }

    /* More slots are added to the page until it is full or half of its time has passed. */
    uint64_t now = repli_now(range->repl);
    bool late = now - range->began_ns >= (range->deadline_ns - range->began_ns) / 2;
    bool more = range->head || !range->is_fully_queued;
    if (more && !ended_early && range->result.rows < range->rows_wanted &&
        range->out.len < get_page_bytes(range) && !late)
        return;
    page_finish(range, more, ended_early ? range->head->rows_before : 0);
}

/* Returns whether the memory budget allows another fetch, given the size of the buffered results
 * and the estimated size of those in flight. */
static bool has_fetch_budget(const struct repli_range *range)
{
    uint64_t page = range->repl->config.page_size_bytes, per_subrange = page, bytes = 0;
    if (range->in_flight == 0)
        return true;
    if (range->subranges_done)
        per_subrange = range->bytes_seen / range->subranges_done + 4096;
    for (const struct slot *slot = range->head; slot; slot = slot->next)
        bytes += slot->state == SLOT_READY       ? slot->fetch->page.len
                 : slot->state == SLOT_REQUESTED ? per_subrange
                                                 : 0;
    return bytes + per_subrange <= PAGES_MAX * page;
}

/* Fetches the first `concurrency_factor` subranges, extending the queue if it is shorter. */
static int start_more_fetches(struct repli_range *range)
{
    if (range->survey.nodes.fetches)
        return BASE_OK; /* invariant 5 */
    if (range->survey.is_shed) {
        range->survey.is_shed = false;
        return base_err_set(&range->result.err, BASE_E_OVERLOADED, REPL_SHED_TEXT);
    }
    if (range->may_survey && !range->head && plan_survey(range)) {
        repli_survey_start(&range->survey, range->deadline_ns);
        return BASE_OK;
    }

    unsigned n = 0;
    for (struct slot *slot = range->head;
         slot && n < range->concurrency_factor && range->is_page_in_progress;
         slot = slot->next, n++) {
        if (slot->state == SLOT_IDLE && has_fetch_budget(range))
            BASE_TRY(start_slot_fetch(slot));
    }
    while (range->is_page_in_progress && range->count < range->concurrency_factor &&
           !range->is_fully_queued && has_fetch_budget(range))
        BASE_TRY(queue_next_subrange(range));
    return BASE_OK;
}

static void range_step(struct repli_range *range)
{
    range->needs_step = true;
    if (range->is_stepping)
        return;

    range->is_stepping = true;
    while (range->needs_step && range->is_page_in_progress) {
        range->needs_step = false;
        while (range->is_page_in_progress && range->head && range->head->state == SLOT_READY)
            emit_head_slot(range);

        if (range->needs_step || !range->is_page_in_progress)
            continue;

        if (!range->head && range->is_fully_queued) {
            /* The range is exhausted or was empty, so this is the last page. */
            page_finish(range, false, 0);
            continue;
        }

        int rc = start_more_fetches(range);
        if (rc != BASE_OK && range->is_page_in_progress)
            page_fail(range, rc);
    }

    range->is_stepping = false;
    if (range->is_free_deferred)
        repli_range_free(range);
}

void repli_range_page(struct repli_range *range, uint64_t rows_wanted, uint64_t partition_row_limit,
                      uint64_t deadline_ns)
{
    BASE_ASSERT(!range->is_page_in_progress && rows_wanted > 0);
    range->is_page_in_progress = true;
    range->rows_wanted = rows_wanted;
    range->partition_row_limit = partition_row_limit;
    range->began_ns = repli_now(range->repl);
    range->deadline_ns = deadline_ns;
    range->result = (struct repli_range_page){0};
    base_buf_reset(&range->out);
    base_buf_reset(&range->end.keys);
    range_step(range);
}
