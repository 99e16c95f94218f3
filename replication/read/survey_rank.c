/* Rank limits in surveys (survey.h).
 *
 * Each node returns the first rows of all that it stores, so two replicas of a range stop at
 * different ranks even if their data is equal. Their pages become comparable when all are cut at
 * the smallest of their horizons (by_rank.c).
 *
 * A cut page has no partition or range tombstones. They cannot affect a row that all replicas have
 * returned alike, because each replica has already applied its own. */
#include "model/row/index_terms.h"
#include "replication/read/survey.h"

bool repli_survey_supports_rank(const struct model_read *cmd)
{
    const struct model_rank_limit *rank = cmd->rank;
    if (!rank || rank->order.nearest ||
        repli_rank_add_spare_rows(rank->count) > MODEL_RANK_COUNT_MAX)
        return false;

    /* A partition with only static values is a row too. It must come after the cut. */
    const struct model_column *column = model_table_column_by_id(rank->table, rank->order.column);
    return column && model_index_find_ordered(rank->table, column) &&
           (!rank->table->static_count ||
            ((column->kind == MODEL_COLUMN_REGULAR || column->kind == MODEL_COLUMN_CLUSTERING) &&
             (rank->omits_nulls || rank->order.descending)));
}

/* Lowers `cut` to the horizon of the fetch's page, if that may have omitted rows. */
static int lower_cut(const struct repli_fetch *f, struct base_buf *cut)
{
    const struct model_rank_limit *rank = &f->request.rank;
    struct model_top top = {.count_max = rank->count, .bytes_max = REPLI_FRAME_SIZE_MAX};

    int rc = repli_rank_collect(&f->request.cmd, base_buf_view(&f->page), !rank->keeps_ties, &top);
    if (rc == BASE_OK && top.count == rank->count &&
        (!cut->len || base_slice_compare(top.entries[0]->key, base_buf_view(cut)) < 0)) {
        rc = base_buf_set(cut, top.entries[0]->key);
    }

    model_top_clear(&top);
    return rc;
}

/* Returns whether another replica's deletion could remove the row's cell of `column` but leave the
 * row alive. Where nulls come first, stores return such rows whatever their rank. */
static bool may_become_null(struct base_slice encoded, uint32_t column)
{
    struct model_row row;
    struct model_cell cell;
    if (!model_row_decode(encoded, &row))
        return true;

    int64_t newest_ts = row.flags & MODEL_ROW_LIVENESS ? row.row_ts : MODEL_TS_NONE;
    int64_t value_ts = INT64_MAX;
    for (struct model_cells cells = model_cells_begin(&row); model_cells_next(&cells, &cell) > 0;) {
        if (model_cell_is_live(&cell) && cell.ts > newest_ts)
            newest_ts = cell.ts;
        if (cell.column == column)
            value_ts = cell.ts;
    }
    return value_ts < newest_ts;
}

/* Appends the rows of the source's partition up to the cut to f->merged. A dead cell ranks as null.
 * The fetch has finished, so two more of its buffers serve as scratch space. */
static int cut_partition(struct repli_fetch *f, struct model_source *source,
                         const struct model_partition *p, struct base_slice cut)
{
    const struct model_rank_limit *rank = &f->request.rank;
    const bool has_nulls_first = !rank->omits_nulls && !rank->order.descending;
    const size_t start = f->merged.len;
    struct base_buf *key = &f->horizon, *scratch = &f->body;
    struct model_item item;
    int rc;

    while ((rc = source->ops->next(source, &item, NULL)) == BASE_OK &&
           item.kind != MODEL_ITEM_END) {
        const struct model_live_row row = {.pkey = p->pkey, .ckey = item.ckey, .row = item.row};
        bool is_null;
        if (item.kind != MODEL_ITEM_ROW)
            continue;

        base_buf_reset(key);
        BASE_TRY(model_rank_put(rank->table, &rank->order, &row, scratch, key, &is_null));
        if (!rank->keeps_ties)
            BASE_TRY(repli_rank_add_keys(&rank->order, &row, key));
        if ((is_null && rank->omits_nulls) ||
            (base_slice_compare(base_buf_view(key), cut) > 0 &&
             !(has_nulls_first && may_become_null(item.row, rank->order.column))))
            continue;

        if (f->merged.len == start)
            BASE_TRY(model_page_put_partition(&f->merged, p->pkey, p->static_row));
        BASE_TRY(model_page_put_row(&f->merged, item.ckey, item.row));
    }
    return rc;
}

/* Replaces the fetch's page with the records up to the cut. */
static int cut_page(struct repli_fetch *f, struct base_slice cut)
{
    struct model_source *source;
    struct model_partition p;
    int rc = BASE_OK;

    /* A cut among the nulls would divide the partitions that have only static values. */
    if (f->table->static_count && cut.data[0] == (uint8_t)~MODEL_RANK_NULL)
        return BASE_E_LIMIT;

    BASE_TRY(model_page_open_source(base_buf_view(&f->page), f->request.cmd.reversed, NULL, &source,
                                    NULL));
    while (rc == BASE_OK && (rc = source->ops->partition(source, &p, NULL)) == BASE_OK &&
           p.pkey.len)
        rc = cut_partition(f, source, &p, cut);
    source->ops->close(source);

    base_buf_reset(&f->page);
    return rc == BASE_OK ? base_buf_put_slice(&f->page, base_buf_view(&f->merged)) : rc;
}

int repli_survey_cut_pages(struct repli_node_set *nodes, struct base_buf *cut)
{
    for (size_t i = 0; i < nodes->member_count; i++)
        if (nodes->fetches[i] && nodes->fetches[i]->rc == BASE_OK)
            BASE_TRY(lower_cut(nodes->fetches[i], cut));

    for (size_t i = 0; cut->len && i < nodes->member_count; i++)
        if (nodes->fetches[i] && nodes->fetches[i]->rc == BASE_OK)
            BASE_TRY(cut_page(nodes->fetches[i], base_buf_view(cut)));
    return BASE_OK;
}
