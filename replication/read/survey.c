/* Vector searches of token ranges that have different replicas (read_private.h).
 *
 * A range read would search a store once for each of its ranges. A survey instead asks each node
 * once, for the nearest of all rows that it stores. The nodes are chosen so that every range has as
 * many replicas among them as the consistency level requires. The nearest of these candidates are
 * then read by key, at that level.
 *
 * Invariants:
 *  1. Only the read by key supplies rows. A stale candidate, even one from a range that its node
 *     no longer owns, merely takes up a place.
 *  2. No node has omitted a row before the horizon (by_rank.c), which is the rank of candidate
 *     number `count`. If too few rows remain up to it, the survey is repeated with a greater count.
 *  3. A survey handles no failure. It gives up, and leaves time for a normal range read. */
#include "replication/read/read_private.h"
#include "ring/members.h"

/* The searches get the remaining time divided by one of these. */
enum { APPROXIMATE_TIME_DIVISOR = 8, EXACT_TIME_DIVISOR = 2 };

struct repli_survey {
    struct repl *repl;
    const struct repl_read *read;
    void (*done)(void *, const struct repli_range_page *);
    void *ctx;
    uint64_t deadline_ns;
    uint32_t count;               /* rows requested from each node */
    struct repli_fetch **fetches; /* by member; NULL for those that are not asked */
    size_t member_count, pending;
    bool has_failed;
    struct model_top candidates; /* each key is a rank followed by a primary key */
    struct base_slice horizon;   /* points into `candidates`; empty if nothing was omitted */
    struct base_buf row_keys;
    struct model_read cmd_by_key;
    struct repl_read read_by_key;
    struct repli_range *range; /* executes `read_by_key` */
};

struct repli_survey *repli_survey_new(struct repl *repl, const struct repl_read *read,
                                      void (*done)(void *, const struct repli_range_page *),
                                      void *ctx)
{
    const struct model_rank_limit *rank = read->cmd->rank;
    struct repli_survey *s = rank && rank->order.nearest ? malloc(sizeof *s) : NULL;
    if (!s)
        return NULL;
    *s = (struct repli_survey){
        .repl = repl,
        .read = read,
        .done = done,
        .ctx = ctx,
        .count = repli_rank_add_spare_rows(rank->count),
        .candidates = {.count_max = UINT64_MAX, .bytes_max = REPLI_FRAME_SIZE_MAX}};
    base_buf_init(&s->row_keys, REPLI_FRAME_SIZE_MAX / 2);
    return s;
}

static void reset(struct repli_survey *s)
{
    for (size_t i = 0; s->fetches && i < s->member_count; i++)
        if (s->fetches[i])
            repli_fetch_release(s->fetches[i]);
    free(s->fetches);
    s->fetches = NULL;
    repli_range_free(s->range);
    s->range = NULL;
    model_top_clear(&s->candidates);
    s->horizon = (struct base_slice){0};
    base_buf_reset(&s->row_keys);
}

void repli_survey_free(struct repli_survey *s)
{
    if (!s)
        return;
    reset(s);
    base_buf_fini(&s->row_keys);
    free(s);
}

/* Reading the candidates. */

static void on_candidates_read(void *ctx, const struct repli_range_page *page)
{
    struct repli_survey *s = ctx;
    if (page->rc != BASE_OK || page->more) {
        s->done(s->ctx, NULL);
    } else if (repli_rank_has_enough(s->read->cmd, page->bytes, s->horizon)) {
        s->done(s->ctx, page);
    } else {
        s->count *= REPLI_RANK_GROWTH;
        repli_survey_start(s, s->deadline_ns);
    }
}

/* Sets the horizon, and lists the keys of the candidates up to it. */
static int list_candidates(struct repli_survey *s)
{
    struct model_top keys = {.count_max = UINT64_MAX, .bytes_max = SIZE_MAX};
    int rc = BASE_OK;

    model_top_sort(&s->candidates);
    for (size_t i = 0; rc == BASE_OK && i < s->candidates.count; i++) {
        const struct base_slice key = s->candidates.entries[i]->key;
        const struct base_slice rank = {key.data, MODEL_RANK_DISTANCE_LEN};

        if (i && base_slice_equal(key, s->candidates.entries[i - 1]->key))
            continue;
        if (s->horizon.len &&
            !(s->read->cmd->rank->keeps_ties && base_slice_equal(rank, s->horizon)))
            break;

        rc = model_top_add(&keys, base_slice(key.data + rank.len, key.len - rank.len), NULL);
        if (keys.count == s->count)
            s->horizon = rank;
    }

    if (rc == BASE_OK)
        rc = model_top_put_row_keys(&keys, &s->row_keys);
    model_top_clear(&keys);
    return rc;
}

static void read_candidates(struct repli_survey *s)
{
    if (!s->has_failed && list_candidates(s) == BASE_OK) {
        struct model_read *cmd = &s->cmd_by_key;
        *cmd = *s->read->cmd;
        cmd->rank = NULL;
        cmd->no_index = true;
        cmd->takes_batches = false;
        cmd->size_bytes_max = UINT64_MAX;
        cmd->row_keys = base_buf_view(&s->row_keys);
        if (!cmd->row_keys.len) /* an empty list would select all rows */
            cmd->token_after = cmd->token_upto;
        s->read_by_key = (struct repl_read){
            .cmd = cmd, .table = s->read->table, .consistency = s->read->consistency};
        s->range = repli_range_new(s->repl, &s->read_by_key, NULL, on_candidates_read, s);
    }

    if (s->range)
        repli_range_page(s->range, UINT64_MAX, UINT64_MAX, s->deadline_ns);
    else
        s->done(s->ctx, NULL);
}

/* Searching the nodes. */

static void on_node_searched(struct repli_fetch *f)
{
    struct repli_survey *s = f->ctx;
    s->has_failed |=
        f->rc != BASE_OK || f->end.more ||
        repli_rank_collect(s->read->cmd, base_buf_view(&f->page), true, &s->candidates) != BASE_OK;
    s->fetches[f->members[0]] = NULL;
    repli_fetch_release(f);
    if (--s->pending == 0)
        read_candidates(s);
}

static void search_node(struct repli_survey *s, struct repli_fetch *f)
{
    const struct repl_read *read = s->read;
    const uint64_t now = repli_now(s->repl), left = s->deadline_ns > now ? s->deadline_ns - now : 0;
    const bool is_approximate = model_order_is_approximate(&read->cmd->rank->order);

    f->table = read->table;
    f->request = (struct model_command){
        .cmd = *read->cmd,
        .limits.partition_rows_max = UINT64_MAX,
        .skip_paxos_wait = f->skips_paxos_wait,
        .is_survey = true,
    };

    f->request.cmd.columns = &read->cmd->rank->order.column;
    f->request.cmd.column_count = 1;
    f->required = 1;
    model_command_set_rank(&f->request, s->count);
    repli_choose_page_form(f);

    f->index_choice = SIZE_MAX;
    f->deadline_ns = now + left / (is_approximate ? APPROXIMATE_TIME_DIVISOR : EXACT_TIME_DIVISOR);
    f->lane = REPL_LANE_BULK;
    f->copies = false;
    f->repair_bytes = 0;
    f->done = on_node_searched;
    f->ctx = s;

    repli_fetch_start(f);
}

/* Adds fetches until `required` of the candidate replicas in `plan` have one. Returns false if
 * there are too few, or memory is exhausted. */
static bool cover_range(struct repli_survey *s, const struct repli_fetch *plan, size_t required)
{
    /* At EACH_QUORUM only the first replicas are known to form the quorums. */
    const size_t count =
        plan->each_dc && required < plan->member_count ? required : plan->member_count;
    size_t covered = 0;
    for (size_t i = 0; i < count; i++) {
        struct repli_fetch *f = s->fetches[plan->members[i]];
        if (!f)
            continue;
        f->skips_paxos_wait &= plan->skips_paxos_wait;
        covered++;
    }

    for (size_t i = 0; i < count && covered < required; i++) {
        if (s->fetches[plan->members[i]])
            continue;
        struct repli_fetch *f = s->fetches[plan->members[i]] = repli_fetch_acquire(s->repl);
        if (!f || !repli_fetch_reserve_members(f, 1))
            return false;
        f->members[0] = plan->members[i];
        f->member_count = 1;
        f->repaired_s = plan->repaired_s;
        f->skips_paxos_wait = plan->skips_paxos_wait;
        s->pending++;
        covered++;
    }
    return covered >= required;
}

/* Creates the fetches, using `plan` to list replicas. Returns false if a survey is impossible, or
 * if a range read would also need only one search on each node. */
static bool choose_nodes(struct repli_survey *s, struct repli_fetch *plan)
{
    const struct repl_read *read = s->read;
    const struct model_read *cmd = read->cmd;
    const struct ring_placement *placement;
    struct repli_requirement need;
    struct repl_outcome outcome = {0};
    bool is_split = false;

    if (s->count > MODEL_RANK_COUNT_MAX || cmd->token_after >= cmd->token_upto ||
        repli_read_plan(s->repl, read->table, read->consistency, &placement, &need, NULL) !=
            BASE_OK)
        return false;

    for (const struct ring_range *at = ring_placement_find(placement, cmd->token_after + 1);;
         at++) {
        const unsigned required = repli_count_required_for_read(s->repl, &need, placement, at);
        if (repli_check_alive(s->repl, &need, placement, at, false, &outcome) != BASE_OK ||
            repli_fetch_select_candidates(plan, read, &need, placement, at) != BASE_OK ||
            !repli_rank_can_send(cmd, required > 1) || !cover_range(s, plan, required))
            return false;
        is_split |= need.each_dc || at->move || s->pending > required;
        if (at->upto >= cmd->token_upto)
            return is_split;
    }
}

void repli_survey_start(struct repli_survey *s, uint64_t deadline_ns)
{
    BASE_ASSERT(s->pending == 0);
    reset(s);
    s->deadline_ns = deadline_ns;

    s->member_count = s->repl->ring->member_count;
    s->fetches = calloc(s->member_count, sizeof *s->fetches);

    struct repli_fetch *plan = s->fetches ? repli_fetch_acquire(s->repl) : NULL;
    const bool is_planned = plan && choose_nodes(s, plan);
    if (plan)
        repli_fetch_release(plan);
    if (!is_planned) {
        s->done(s->ctx, NULL);
        return;
    }

    s->pending++; /* a fetch that completes at once must not end the survey within the loop */
    for (size_t i = 0; i < s->member_count; i++)
        if (s->fetches[i])
            search_node(s, s->fetches[i]);
    if (--s->pending == 0)
        read_candidates(s);
}
