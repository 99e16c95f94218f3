/* Surveys (survey.h). Each node returns one page of whatever it stores of the surveyed tokens. The
 * coordinator splits these pages at the boundaries of ranges. The part of a replica's page for one
 * range is what an ordinary fetch of that range would have received from it, so equal parts are a
 * result for the same reasons as equal digests are.
 *
 * Invariants:
 *  1. A range has a result only if all of its replicas that were asked have returned equal parts.
 *     These include the replicas that the consistency level requires. A pending replica may lack
 *     rows, so it does not count as a replica here.
 *  2. A node's part of a range that it does not replicate is ignored, because it may be stale.
 *  3. A survey neither merges, repairs nor retries. It has no result for a range whose replica
 *     differs, fails or is slow. A node fails if it meets one of its fences.
 *  4. There are no results from the token at which a limit has ended any page, or if the metadata
 *     has changed since the nodes were chosen.
 *  5. A moving range has a result only if the nodes that have returned it include as many future
 *     replicas as a fetch would compare (moving_range.c). */
#include "replication/read/survey.h"

#include "model/type/key.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Choosing the nodes. */

/* Lets those of the members that are already chosen serve another range, and counts them. */
static size_t share_fetches(struct repli_node_set *set, const uint16_t *members, size_t count,
                            bool skips_paxos_wait)
{
    size_t covered = 0;
    for (size_t i = 0; i < count; i++) {
        struct repli_fetch *f = set->fetches[members[i]];
        if (!f)
            continue;
        f->skips_paxos_wait &= skips_paxos_wait;
        covered++;
    }
    return covered;
}

/* Adds a fetch for a member that has none. Returns false if memory is exhausted. */
static bool add_node(struct repli_node_set *set, const struct repli_fetch *plan, uint16_t member)
{
    struct repli_fetch *f = set->fetches[member] = repli_fetch_acquire(plan->repl);
    if (!f || !repli_fetch_reserve_members(f, 1))
        return false;

    f->members[0] = member;
    f->member_count = f->required = f->required_max = 1;
    f->omits_replicas = true;
    f->repaired_s = plan->repaired_s;
    f->skips_paxos_wait = plan->skips_paxos_wait;
    f->lane = REPL_LANE_BULK;
    f->copies = false;
    f->is_repair = false;
    set->count++;
    return true;
}

/* Adds fetches until `required` of the candidate replicas in `plan` have one. Returns false if
 * there are too few, or memory is exhausted. */
static bool cover_range(struct repli_node_set *set, const struct repli_fetch *plan, size_t required)
{
    /* At EACH_QUORUM only the first replicas are known to form the quorums. */
    const size_t count =
        plan->each_dc && required < plan->member_count ? required : plan->member_count;
    size_t covered = share_fetches(set, plan->members, count, plan->skips_paxos_wait);

    for (size_t i = 0; i < count && covered < required; i++) {
        if (set->fetches[plan->members[i]])
            continue;
        if (!add_node(set, plan, plan->members[i]))
            return false;
        covered++;
    }
    return covered >= required;
}

/* The chosen nodes that are among `replicas`. */
struct chosen_replicas {
    const struct repli_node_set *set;
    const struct ring_set *replicas;
};

static enum repli_replica_state get_planned_state(const void *ctx, uint16_t member)
{
    const struct chosen_replicas *chosen = ctx;
    return chosen->set->fetches[member] && ring_set_has(chosen->replicas, member)
               ? REPLI_REPLICA_HAS_RESULT
               : REPLI_REPLICA_UNASKED;
}

/* Adds fetches for live members of `replicas` until these cover plan->move, or none is left.
 * Returns false if memory is exhausted. */
static bool cover_move(struct repli_node_set *set, const struct repli_fetch *plan,
                       const struct ring_set *replicas)
{
    const struct ring_state *ring = plan->repl->ring;
    const struct chosen_replicas chosen = {set, replicas};

    for (uint16_t i = 0; i < plan->move->to.count; i++) {
        const uint16_t member = plan->move->to.members[i];
        if (ring_set_has(replicas, member) &&
            repl_is_alive(plan->repl, ring->members[member].host_id) &&
            repli_move_wants_replica(plan, ring, member, get_planned_state, &chosen) &&
            !add_node(set, plan, member))
            return false;
    }
    return true;
}

/* Does the work of repli_node_set_choose(), using `plan` to list replicas. */
static bool cover_ranges(struct repli_node_set *set, struct repli_fetch *plan,
                         const struct repl_read *read, int64_t after)
{
    struct repl *repl = plan->repl;
    const struct ring_placement *placement;
    struct repli_requirement need;
    struct repl_outcome outcome = {0};
    bool is_split = false;

    if (after >= read->cmd->token_upto ||
        repli_read_plan(repl, read->table, read->consistency, &placement, &need, NULL) != BASE_OK)
        return false;

    for (const struct ring_range *at = ring_placement_find(placement, after + 1);; at++) {
        const unsigned required = repli_count_required_for_read(repl, &need, placement, at);

        /* The chosen nodes are alive and count towards the level, and usually they suffice. */
        const bool is_covered =
            !need.each_dc && !at->move &&
            share_fetches(set, at->read.members, at->read.count,
                          repli_read_skips_paxos_wait(read, placement, at)) >= required;
        if (!is_covered &&
            (repli_check_alive(repl, &need, placement, at, false, &outcome) != BASE_OK ||
             repli_fetch_select_candidates(plan, read, &need, placement, at) != BASE_OK ||
             !cover_range(set, plan, required)))
            return false;

        /* The replicas that keep the range come first, because pending ones often lack rows. */
        const bool has_move = set->covers_moves && at->move && plan->move;
        if (has_move && !(cover_move(set, plan, &at->read) && cover_move(set, plan, &at->write)))
            return false;

        set->compares |= required > 1 || has_move;
        is_split |= need.each_dc || at->move || set->count > required;
        if (at->upto >= read->cmd->token_upto)
            return is_split;
    }
}

bool repli_node_set_choose(struct repli_node_set *set, struct repl *repl,
                           const struct repl_read *read, int64_t after)
{
    BASE_ASSERT(!set->fetches);
    set->member_count = repl->ring->member_count;
    set->fetches = calloc(set->member_count, sizeof *set->fetches);

    struct repli_fetch *plan = set->fetches ? repli_fetch_acquire(repl) : NULL;
    const bool is_chosen = plan && cover_ranges(set, plan, read, after);
    if (plan)
        repli_fetch_release(plan);
    return is_chosen;
}

void repli_node_set_clear(struct repli_node_set *set)
{
    for (size_t i = 0; set->fetches && i < set->member_count; i++)
        if (set->fetches[i])
            repli_fetch_release(set->fetches[i]);
    free(set->fetches);
    *set = (struct repli_node_set){0};
}

/* Comparing the pages. */

struct comparison {
    struct repli_survey *survey;
    struct base_reader *pages; /* by member: the rest of its page */
    struct repli_fetch *plan;  /* has the move of the current range; it is never started */
    const struct ring_range *range;
    struct base_slice part;   /* the records of `range` on which its replicas agree */
    struct base_slice *parts; /* by member: its records of `range` */
    struct repli_survey_run run;
    struct base_buf body;   /* of the page of `run` */
    struct base_buf cut;    /* from repli_survey_cut_pages() */
    struct model_top ranks; /* if there is a cut, the first ranks of all runs */
};

/* Makes `range` current, and takes the records of its tokens up to `upto` from the pages. Returns
 * whether its replicas agree (invariants 1 to 3). */
static bool compare_range(struct comparison *c, const struct ring_range *range, int64_t upto)
{
    bool is_first = true;
    c->range = range;
    for (uint16_t i = 0; i < range->write.count; i++) {
        const uint16_t member = range->write.members[i];
        const struct repli_fetch *f = c->survey->nodes.fetches[member];
        if (!f)
            continue;

        (void)model_page_take_partitions(&c->pages[member], c->run.upto);
        c->parts[member] = model_page_take_partitions(&c->pages[member], upto);
        if (range->move && !ring_set_has(&range->read, member))
            continue;
        if (f->rc != BASE_OK || !(is_first || base_slice_equal(c->parts[member], c->part)))
            return false;
        c->part = c->parts[member];
        is_first = false;
    }

    BASE_ASSERT(!is_first);
    return true;
}

/* A node that has failed counts as unasked, because it may only have missed the survey's short
 * deadline. So does a pending replica that is excluded from repair, which a fetch never reads. */
static enum repli_replica_state get_compared_state(const void *ctx, uint16_t member)
{
    const struct comparison *c = ctx;
    const struct repli_fetch *f = c->survey->nodes.fetches[member];
    return f && f->rc == BASE_OK && base_slice_equal(c->parts[member], c->part) &&
                   (!c->survey->repl->ring->members[member].excluded ||
                    ring_set_has(&c->range->read, member))
               ? REPLI_REPLICA_HAS_RESULT
               : REPLI_REPLICA_UNASKED;
}

/* Returns whether the current range, whose replicas agree, satisfies invariant 5. */
static bool is_move_covered(struct comparison *c, const struct repli_requirement *need,
                            const struct ring_placement *placement)
{
    const struct repli_survey *s = c->survey;
    repli_fetch_plan_move(c->plan, s->read, need, placement, c->range->move);

    for (uint16_t i = 0; c->plan->move && i < c->plan->move->to.count; i++)
        if (repli_move_wants_replica(c->plan, s->repl->ring, c->plan->move->to.members[i],
                                     get_compared_state, c))
            return false;
    return true;
}

/* Passes the current run, if any, to the owner, and begins another after the token `after`. */
static int end_run(struct comparison *c, int64_t after)
{
    if (c->run.range_count) {
        BASE_TRY(model_page_put_end(&c->body, &(struct model_page_end){0}));
        c->run.page = base_buf_view(&c->body);
        if (c->cut.len)
            BASE_TRY(repli_rank_collect(c->survey->read->cmd, c->run.page, false, &c->ranks));
        BASE_TRY(c->survey->add_run(c->survey, &c->run));
    }

    c->run = (struct repli_survey_run){.after = after, .upto = after};
    base_buf_reset(&c->body);
    return BASE_OK;
}

/* Opens the pages, and returns the last token that all of them cover completely. */
static int64_t open_pages(struct comparison *c)
{
    const struct repli_survey *s = c->survey;
    int64_t last = s->read->cmd->token_upto;

    for (size_t i = 0; i < s->nodes.member_count; i++) {
        const struct repli_fetch *f = s->nodes.fetches[i];
        if (!f || f->rc != BASE_OK)
            continue;

        c->pages[i] = base_reader(base_buf_view(&f->page));
        if (f->end.more && model_token_get(f->end.pkey.data) <= last) {
            last = model_token_get(f->end.pkey.data);
            last -= last > INT64_MIN;
        }
    }
    return last;
}

/* Passes all runs to the owner. After a failure they are invalid. */
static int compare_pages(struct comparison *c)
{
    struct repli_survey *s = c->survey;
    const struct ring_placement *placement;
    struct repli_requirement need;
    if (repl_epoch(s->repl) != s->epoch)
        return BASE_E_STALE;
    BASE_TRY(
        repli_read_plan(s->repl, s->read->table, s->read->consistency, &placement, &need, NULL));
    c->plan->member_count = 0;

    if (s->is_ranked) {
        c->ranks.count_max = s->read->cmd->rank->count;
        BASE_TRY(repli_survey_cut_pages(&s->nodes, &c->cut));
    }

    const int64_t last = open_pages(c);
    for (const struct ring_range *at = ring_placement_find(placement, s->after + 1);
         c->run.upto < last; at++) {
        const int64_t upto = at->upto < last ? at->upto : last;
        if (compare_range(c, at, upto) && is_move_covered(c, &need, placement)) {
            BASE_TRY(base_buf_put_slice(&c->body, c->part));
            c->run.upto = upto;
            c->run.range_count++;
        } else {
            BASE_TRY(end_run(c, upto));
        }
    }
    BASE_TRY(end_run(c, last));

    /* The rows after the cut may be omitted only if the runs have enough rows up to it. */
    if (c->cut.len && (c->ranks.count < c->ranks.count_max ||
                       base_slice_compare(c->ranks.entries[0]->key, base_buf_view(&c->cut)) > 0))
        return BASE_E_LIMIT;
    return BASE_OK;
}

/* Returns whether the nodes have refused the survey because of their load. They shed only the reads
 * of coordinator-only nodes, so for a member one refusal is more likely a fault of that peer. */
static bool is_shed(const struct repli_survey *s)
{
    size_t refusals = 0;
    for (size_t i = 0; i < s->nodes.member_count; i++)
        refusals += s->nodes.fetches[i] && s->nodes.fetches[i]->rc == BASE_E_OVERLOADED;
    return refusals > !repli_is_coordinator_only(s->repl) && !(s->memory && s->memory->is_short);
}

static void finish(struct repli_survey *s)
{
    struct comparison c = {.survey = s,
                           .pages = calloc(s->nodes.member_count, sizeof *c.pages),
                           .parts = calloc(s->nodes.member_count, sizeof *c.parts),
                           .plan = repli_fetch_acquire(s->repl),
                           .run = {.after = s->after, .upto = s->after},
                           .ranks.bytes_max = REPLI_FRAME_SIZE_MAX};
    base_buf_init(&c.body, REPLI_FRAME_SIZE_MAX);
    base_buf_init(&c.cut, REPLI_FRAME_SIZE_MAX);

    s->is_shed = is_shed(s);
    const bool is_valid =
        !s->is_shed && c.pages && c.parts && c.plan && compare_pages(&c) == BASE_OK;

    if (c.plan)
        repli_fetch_release(c.plan);
    free(c.parts);
    free(c.pages);
    base_buf_fini(&c.body);
    base_buf_fini(&c.cut);
    model_top_clear(&c.ranks);
    s->done(s, is_valid);
}

/* Reading the nodes. */

static void on_node_read(struct repli_fetch *f)
{
    struct repli_survey *s = f->ctx;
    if (s->is_ranked && f->end.more) /* see model_command_set_rank() */
        f->rc = BASE_E_LIMIT;
    if (--s->pending == 0)
        finish(s);
}

static void read_node(struct repli_survey *s, struct repli_fetch *f, uint64_t deadline_ns)
{
    const struct model_read *cmd = s->read->cmd;

    f->table = s->read->table;
    f->is_compared = s->nodes.compares;
    f->request = (struct model_command){.cmd = *cmd,
                                        .limits = s->limits,
                                        .skip_paxos_wait = f->skips_paxos_wait,
                                        .is_survey = true};
    f->request.cmd.token_after = s->after;
    f->request.cmd.takes_batches = false; /* equal data must yield equal bytes */
    if (s->is_ranked)
        model_command_set_rank(&f->request, repli_rank_add_spare_rows(cmd->rank->count));
    repli_choose_page_form(f);

    /* All nodes must evaluate the same filter. A position past the last selects the default. */
    f->index_choice = s->index_choice == SIZE_MAX ? cmd->filter_count : s->index_choice;
    f->deadline_ns = deadline_ns;
    f->memory = s->memory;
    f->done = on_node_read;
    f->ctx = s;

    repli_fetch_start(f);
}

void repli_survey_start(struct repli_survey *s, uint64_t deadline_ns)
{
    const uint64_t now = repli_now(s->repl);
    s->nodes.covers_moves = true;
    if (now >= deadline_ns || !repli_node_set_choose(&s->nodes, s->repl, s->read, s->after) ||
        (s->is_ranked && !repli_rank_can_send(s->read->cmd, s->nodes.compares))) {
        s->done(s, false);
        return;
    }

    s->epoch = repl_epoch(s->repl);
    s->pending = s->nodes.count + 1; /* a fetch that completes at once must not end the survey */
    for (size_t i = 0; i < s->nodes.member_count; i++)
        if (s->nodes.fetches[i])
            read_node(s, s->nodes.fetches[i],
                      now + repli_slow_threshold_ns(s->repl, deadline_ns - now));
    if (--s->pending == 0)
        finish(s);
}
