/* Rank limits in range reads (model/row/rank.h, docs/decisions/0090).
 *
 * Each replica returns its own first rows. If the pages are equal, they are the first rows of the
 * merged data too, because a row's winning cell is on some replica. Otherwise the union of their
 * keys is read from all replicas, as for any index read. Stale rows may then drop out, and so
 * expose rows that no replica has returned. A replica's horizon is the rank before which it has
 * omitted nothing. The merged page is accepted only if it has enough rows up to the smallest
 * horizon. */
#include "model/schema/schema.h"
#include "replication/read/read_private.h"
#include "replication/replication.h"

/* Replicas that are compared return some spare rows, so that a few stale ones cost no new fetch. */
enum { SPARE_ROWS = 8, GROWTH = 8 };

void repli_rank_prepare_fetch(struct repli_fetch *f, uint32_t count)
{
    const struct model_read *cmd = &f->request.cmd;
    const bool compares = repli_fetch_compares(f);
    base_buf_reset(&f->horizon);
    if (!count || cmd->no_index || !repl_has_feature(f->repl, REPL_FEATURE_RANK_LIMITS))
        return;
    /* A row must not count on a replica if the coordinator may filter it out, and its rank must
     * come from the same cell as its match. */
    if (cmd->filter_count && (!repli_can_push_all_filters(f->table, cmd, compares ? 2 : 1) ||
                              (compares && cmd->filters[0].column != cmd->rank->order.column)))
        return;
    count += compares ? SPARE_ROWS : 0;
    if (count <= MODEL_RANK_COUNT_MAX)
        model_command_set_rank(&f->request, count);
}

static int add_ranks(struct model_rows *rows, const struct model_rank_limit *limit,
                     struct model_top *top)
{
    struct base_buf scratch, rank;
    struct model_live_row row;
    int rc = BASE_OK;
    base_buf_init(&scratch, REPLI_FRAME_SIZE_MAX);
    base_buf_init(&rank, REPLI_FRAME_SIZE_MAX);
    while (rc == BASE_OK && (rc = model_rows_next(rows, &row, NULL)) == BASE_OK && row.pkey.len) {
        bool is_null;
        base_buf_reset(&rank);
        rc = model_rank_put(rows->table, &limit->order, &row, &scratch, &rank, &is_null);
        if (rc == BASE_OK && !(is_null && limit->omits_nulls))
            rc = model_top_add(top, base_buf_view(&rank), NULL);
    }
    base_buf_fini(&scratch);
    base_buf_fini(&rank);
    return rc;
}

/* Sets *rank to the rank of the page's matching row number `count`, or to an empty slice if it has
 * fewer. It points into *top, which the caller must clear even after a failure. */
static int find_rank(const struct repli_fetch *f, const struct base_buf *page, uint32_t count,
                     struct model_top *top, struct base_slice *rank)
{
    struct model_read cmd = f->request.cmd;
    const struct model_merge_options options = {
        .reversed = cmd.reversed,
        .purge = {.now_s = cmd.now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_source *source, *live;
    struct model_rows rows;
    cmd.size_bytes_max = UINT64_MAX;
    *top = (struct model_top){.count_max = count, .bytes_max = REPLI_FRAME_SIZE_MAX};
    *rank = (struct base_slice){0};
    BASE_TRY(model_page_open_source(base_buf_view(page), cmd.reversed, NULL, &source, NULL));
    BASE_TRY(model_merge_open(&source, 1, &options, &live, NULL));
    model_rows_open(&rows, &cmd, f->table, live);
    const int rc = add_ranks(&rows, cmd.rank, top);
    model_rows_close(&rows);
    if (rc == BASE_OK && top->count == count)
        *rank = top->entries[0]->key;
    return rc;
}

int repli_rank_find_horizon(struct repli_fetch *f)
{
    int rc = BASE_OK;
    for (const struct repli_contact *c = f->contacts; rc == BASE_OK && c; c = c->next) {
        struct model_top top;
        struct base_slice rank;
        if (c->state != REPLI_CONTACT_RESPONDED || !c->has_page)
            continue;
        /* A list of row keys cannot request the partitions that have only static values. */
        if (c->end.more || f->table->static_count)
            return BASE_E_LIMIT;
        rc = find_rank(f, &c->page, f->request.rank.count, &top, &rank);
        if (rank.len &&
            (!f->horizon.len || base_slice_compare(rank, base_buf_view(&f->horizon)) < 0)) {
            base_buf_reset(&f->horizon);
            rc = base_buf_put_slice(&f->horizon, rank);
        }
        model_top_clear(&top);
    }
    return rc;
}

bool repli_rank_accept_page(const struct repli_fetch *f, uint32_t *count)
{
    struct model_top top;
    struct base_slice rank;
    const bool omits_rows = f->request.rank.count || f->horizon.len;
    if (!omits_rows || f->end.more) {
        *count = 0;
        return !omits_rows;
    }
    if (!f->horizon.len)
        return true;
    const bool has_enough =
        find_rank(f, &f->page, f->request.cmd.rank->count, &top, &rank) == BASE_OK && rank.len &&
        base_slice_compare(rank, base_buf_view(&f->horizon)) <= 0;
    model_top_clear(&top);
    *count = (*count + SPARE_ROWS) * GROWTH;
    return has_enough;
}
