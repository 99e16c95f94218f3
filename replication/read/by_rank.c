/* Rank limits in coordinated reads (model/row/rank.h, docs/design/reads.md#ranked-reads).
 *
 * Each replica returns its own first rows. If the pages are equal, they are the first rows of the
 * merged data too, because a row's winning cell is on some replica. Otherwise the union of their
 * keys is read from all replicas, as for any index read. Stale rows may then drop out, and so
 * expose rows that no replica has returned. A replica's horizon is the rank before which it has
 * omitted nothing. The merged page is accepted only if it has enough rows up to the smallest
 * horizon.
 *
 * A row's match and its rank may come from different cells. If each replica has missed the write of
 * one of them, no replica returns the row. Only an approximate search, which may miss rows anyway,
 * sends such filters with its limit. The rows that it returns are current nevertheless. */
#include "replication/read/read_private.h"

bool repli_rank_can_send(const struct model_read *cmd, bool compares)
{
    const struct model_table *table = cmd->rank->table;
    const struct model_order *order = &cmd->rank->order;

    if (cmd->no_index)
        return false;
    if (!order->nearest)
        return !cmd->filter_count || (repli_can_push_all_filters(table, cmd, compares ? 2 : 1) &&
                                      (!compares || cmd->filters[0].column == order->column));

    const bool needs_key_filters = compares && !model_order_is_approximate(order);
    for (size_t i = 0; needs_key_filters && i < cmd->filter_count; i++) {
        const struct model_column *filtered =
            model_table_column_by_id(table, cmd->filters[i].column);
        if (!filtered || !model_column_is_key(filtered))
            return false;
    }

    const struct model_column *column = model_table_column_by_id(table, order->column);
    return column && column->kind == MODEL_COLUMN_REGULAR;
}

void repli_rank_prepare_fetch(struct repli_fetch *f, uint32_t count)
{
    const bool compares = repli_fetch_compares(f);
    base_buf_reset(&f->horizon);
    if (!count || !repli_rank_can_send(&f->request.cmd, compares))
        return;
    if (compares)
        count = repli_rank_add_spare_rows(count);
    if (count <= MODEL_RANK_COUNT_MAX)
        model_command_set_rank(&f->request, count);
}

int repli_rank_add_keys(const struct model_order *order, const struct model_live_row *row,
                        struct base_buf *out)
{
    const size_t start = out->len;
    base_buf_add_slice(out, row->pkey);
    base_buf_add_slice(out, row->ckey);
    for (size_t i = start; order->descending && i < out->len; i++)
        out->data[i] ^= 0xFF;
    return base_buf_end(out);
}

static int add_ranks(struct model_rows *rows, const struct model_rank_limit *limit, bool adds_keys,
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
        if (rc == BASE_OK && adds_keys)
            rc = repli_rank_add_keys(&limit->order, &row, &rank);
        if (rc == BASE_OK && !(is_null && limit->omits_nulls))
            rc = model_top_add(top, base_buf_view(&rank), NULL);
    }

    base_buf_fini(&scratch);
    base_buf_fini(&rank);
    return rc;
}

int repli_rank_collect(const struct model_read *cmd, struct base_slice page, bool adds_keys,
                       struct model_top *top)
{
    struct model_read unlimited = *cmd;
    const struct model_merge_options options = {
        .reversed = cmd->reversed,
        .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_source *source, *live;
    struct model_rows rows;
    unlimited.size_bytes_max = unlimited.row_limit = UINT64_MAX;
    BASE_TRY(model_page_open_source(page, cmd->reversed, NULL, &source, NULL));
    BASE_TRY(model_merge_open(&source, 1, &options, &live, NULL));
    model_rows_open(&rows, &unlimited, cmd->rank->table, live);
    const int rc = add_ranks(&rows, cmd->rank, adds_keys, top);
    model_rows_close(&rows);
    return rc;
}

/* Sets *rank to the rank of the page's matching row number `count`, or to an empty slice if it has
 * fewer. It points into *top, which the caller must clear even after a failure. */
static int find_rank(const struct model_read *cmd, struct base_slice page, uint32_t count,
                     struct model_top *top, struct base_slice *rank)
{
    *top = (struct model_top){.count_max = count, .bytes_max = REPLI_FRAME_SIZE_MAX};
    const int rc = repli_rank_collect(cmd, page, false, top);
    *rank = rc == BASE_OK && top->count == count ? top->entries[0]->key : (struct base_slice){0};
    return rc;
}

int repli_rank_find_horizon(struct repli_fetch *f)
{
    const struct model_rank_limit *limit = &f->request.rank;
    const struct model_column *column = model_table_column_by_id(f->table, limit->order.column);

    /* A list of row keys cannot request the partitions that have only static values. */
    if (f->table->static_count &&
        !(limit->omits_nulls && column && column->kind == MODEL_COLUMN_REGULAR))
        return BASE_E_LIMIT;

    int rc = BASE_OK;
    for (const struct repli_contact *c = f->contacts; rc == BASE_OK && c; c = c->next) {
        struct model_top top;
        struct base_slice rank;
        if (c->state != REPLI_CONTACT_RESPONDED || !c->has_page)
            continue;
        if (c->end.more)
            return BASE_E_LIMIT;

        rc =
            find_rank(&f->request.cmd, base_buf_view(&c->page), f->request.rank.count, &top, &rank);
        if (rank.len &&
            (!f->horizon.len || base_slice_compare(rank, base_buf_view(&f->horizon)) < 0)) {
            rc = base_buf_set(&f->horizon, rank);
        }
        model_top_clear(&top);
    }
    return rc;
}

bool repli_rank_has_enough(const struct model_read *cmd, struct base_slice page,
                           struct base_slice horizon)
{
    struct model_top top;
    struct base_slice rank;
    if (!horizon.len)
        return true;
    const bool has_enough = find_rank(cmd, page, cmd->rank->count, &top, &rank) == BASE_OK &&
                            rank.len && base_slice_compare(rank, horizon) <= 0;
    model_top_clear(&top);
    return has_enough;
}

bool repli_rank_accept_page(const struct repli_fetch *f, uint32_t *count)
{
    const bool omits_rows = f->request.rank.count || f->horizon.len;
    if (!omits_rows || f->end.more) {
        *count = 0;
        return !omits_rows;
    }
    *count = repli_rank_add_spare_rows(*count) * REPLI_RANK_GROWTH;
    return repli_rank_has_enough(&f->request.cmd, base_buf_view(&f->page),
                                 base_buf_view(&f->horizon));
}
