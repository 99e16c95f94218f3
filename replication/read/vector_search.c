/* Vector searches of token ranges that have different replicas (read_private.h).
 *
 * A range read would search a store once for each of its ranges. This file instead asks each node
 * once, for the nearest of all rows that it stores. The nodes are chosen so that every range has as
 * many replicas among them as the consistency level requires. The nearest of these candidates are
 * then read by key, at that level.
 *
 * Invariants:
 *  1. Only the read by key supplies rows. A stale candidate, even one from a range that its node
 *     no longer owns, merely takes up a place.
 *  2. No node has omitted a row before the horizon (by_rank.c), which is the rank of candidate
 *     number `count`. If too few rows remain up to it, the search is repeated with a greater count.
 *  3. A search handles no failure. It gives up, and leaves time for a normal range read. */
#include "replication/read/survey.h"
#include "ring/members.h"

/* The searches get the remaining time divided by one of these. */
enum { APPROXIMATE_TIME_DIVISOR = 8, EXACT_TIME_DIVISOR = 2 };

struct repli_search {
    struct repl *repl;
    const struct repl_read *read;
    void (*done)(void *, const struct repli_range_page *);
    void *ctx;
    uint64_t deadline_ns;
    uint32_t count; /* rows requested from each node */
    struct repli_node_set nodes;
    size_t pending;
    bool has_failed;
    struct model_top candidates; /* each key is a rank followed by a primary key */
    struct base_slice horizon;   /* points into `candidates`; empty if nothing was omitted */
    struct base_buf row_keys;
    struct model_read cmd_by_key;
    struct repl_read read_by_key;
    struct repli_range *range; /* executes `read_by_key` */
};

struct repli_search *repli_search_new(struct repl *repl, const struct repl_read *read,
                                      void (*done)(void *, const struct repli_range_page *),
                                      void *ctx)
{
    const struct model_rank_limit *rank = read->cmd->rank;
    struct repli_search *s = rank && rank->order.nearest ? malloc(sizeof *s) : NULL;
    if (!s)
        return NULL;
    *s = (struct repli_search){
        .repl = repl,
        .read = read,
        .done = done,
        .ctx = ctx,
        .count = repli_rank_add_spare_rows(rank->count),
        .candidates = {.count_max = UINT64_MAX, .bytes_max = REPLI_FRAME_SIZE_MAX}};
    base_buf_init(&s->row_keys, REPLI_FRAME_SIZE_MAX / 2);
    return s;
}

static void reset(struct repli_search *s)
{
    repli_node_set_clear(&s->nodes);
    repli_range_free(s->range);
    s->range = NULL;
    model_top_clear(&s->candidates);
    s->horizon = (struct base_slice){0};
    base_buf_reset(&s->row_keys);
}

void repli_search_free(struct repli_search *s)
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
    struct repli_search *s = ctx;
    if (page->rc != BASE_OK || page->more) {
        s->done(s->ctx, NULL);
    } else if (repli_rank_has_enough(s->read->cmd, base_buf_view(page->buffer), s->horizon)) {
        s->done(s->ctx, page);
    } else {
        s->count *= REPLI_RANK_GROWTH;
        repli_search_start(s, s->deadline_ns);
    }
}

/* Sets the horizon, and lists the keys of the candidates up to it. */
static int list_candidates(struct repli_search *s)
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

static void read_candidates(struct repli_search *s)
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

    /* Fetches cannot combine moving ranges, so they would cost messages for most candidates. */
    if (s->range && ring_find_keyspace_moves(s->repl->ring, s->read->table->keyspace))
        repli_range_allow_survey(s->range, s->count);

    if (s->range)
        repli_range_page(s->range, UINT64_MAX, UINT64_MAX, s->deadline_ns);
    else
        s->done(s->ctx, NULL);
}

/* Searching the nodes. */

static void on_node_searched(struct repli_fetch *f)
{
    struct repli_search *s = f->ctx;
    s->has_failed |=
        f->rc != BASE_OK || f->end.more ||
        repli_rank_collect(s->read->cmd, base_buf_view(&f->page), true, &s->candidates) != BASE_OK;
    s->nodes.fetches[f->members[0]] = NULL;
    repli_fetch_release(f);
    if (--s->pending == 0)
        read_candidates(s);
}

static void search_node(struct repli_search *s, struct repli_fetch *f)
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
    model_command_set_rank(&f->request, s->count);
    repli_choose_page_form(f);

    f->index_choice = SIZE_MAX;
    f->deadline_ns = now + left / (is_approximate ? APPROXIMATE_TIME_DIVISOR : EXACT_TIME_DIVISOR);
    f->done = on_node_searched;
    f->ctx = s;

    repli_fetch_start(f);
}

void repli_search_start(struct repli_search *s, uint64_t deadline_ns)
{
    BASE_ASSERT(s->pending == 0);
    reset(s);
    s->deadline_ns = deadline_ns;

    if (s->count > MODEL_RANK_COUNT_MAX ||
        !repli_node_set_choose(&s->nodes, s->repl, s->read, s->read->cmd->token_after) ||
        !repli_rank_can_send(s->read->cmd, s->nodes.compares)) {
        s->done(s->ctx, NULL);
        return;
    }

    s->pending = s->nodes.count + 1; /* a fetch that completes at once must not end the search */
    for (size_t i = 0; i < s->nodes.member_count; i++)
        if (s->nodes.fetches[i])
            search_node(s, s->nodes.fetches[i]);
    if (--s->pending == 0)
        read_candidates(s);
}
