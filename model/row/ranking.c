/* The rounds of a ranked read (model/row/ranking.h).
 *
 * Invariants:
 *  1. In a round with a limit, `top` keeps as many entries as the limit's count, including rejected
 *     rows. No omitted row sorts before any of them, and if there are fewer, none was omitted.
 *  2. In a round without a limit, `top` keeps only accepted rows.
 *  3. Each round that is returned has several times the rows of the previous one, so `bytes_max`
 *     also bounds the keys in `returned`, within a small factor. */
#include "model/row/ranking.h"

#include "model/type/key.h"

enum { GROWTH = 8, CONTINUED_APPROXIMATE_ROWS_MAX = 1280 };
#define BUFFER_BYTES_MAX ((size_t)1 << 31)

void model_ranking_init(struct model_ranking *r, const struct model_ranking_config *config)
{
    BASE_ASSERT(config->order_count > 0 && config->wanted > 0);
    *r = (struct model_ranking){
        .config = *config,
        .limit = {.table = config->table,
                  .order = config->orders[0],
                  .keeps_ties = config->order_count > 1 || config->orders_ties,
                  .omits_nulls = config->omits_nulls || config->orders[0].nearest},
        .top.bytes_max = config->bytes_max,
        .returned = {.count_max = UINT64_MAX, .bytes_max = SIZE_MAX},
    };
    base_buf_init(&r->last, BUFFER_BYTES_MAX);
    base_buf_init(&r->key, BUFFER_BYTES_MAX);
    base_buf_init(&r->scratch, BUFFER_BYTES_MAX);
}

void model_ranking_fini(struct model_ranking *r)
{
    model_top_clear(&r->top);
    model_top_clear(&r->returned);
    base_buf_fini(&r->last);
    base_buf_fini(&r->key);
    base_buf_fini(&r->scratch);
}

bool model_ranking_next(struct model_ranking *r, struct model_live_row *row)
{
    *row = (struct model_live_row){0};
    while (!row->pkey.len && r->next < r->top.count)
        *row = r->top.entries[r->next++]->row;
    return row->pkey.len || r->is_complete;
}

/* Replaces the contents of r->scratch with the row's primary key. */
static int copy_primary_key(struct model_ranking *r, const struct model_live_row *row)
{
    return model_row_key_set(&r->scratch, row->pkey, row->ckey);
}

static int remember_returned_rows(struct model_ranking *r)
{
    for (size_t i = 0; i < r->top.count; i++) {
        const struct model_top_entry *entry = r->top.entries[i];
        if (!entry->row.pkey.len)
            continue;
        BASE_TRY(copy_primary_key(r, &entry->row));
        BASE_TRY(model_top_add(&r->returned, base_buf_view(&r->scratch), NULL));
        BASE_TRY(base_buf_set(&r->last, entry->key));
    }
    model_top_sort(&r->returned);
    return BASE_OK;
}

int model_ranking_begin_round(struct model_ranking *r, const struct model_rank_limit **limit)
{
    BASE_ASSERT(!r->is_complete && r->next == r->top.count);
    BASE_TRY(remember_returned_rows(r));

    /* Each further round asks for several times as many rows as the one before. */
    if (r->returned.count)
        r->config.wanted = r->returned.count * (GROWTH - 1);
    uint64_t count = r->returned.count + r->config.wanted;
    if (count < (uint64_t)r->limit.count * GROWTH)
        count = (uint64_t)r->limit.count * GROWTH;

    if (r->returned.count && count > CONTINUED_APPROXIMATE_ROWS_MAX &&
        model_order_is_approximate(&r->limit.order)) {
        r->exact = *r->limit.order.nearest;
        r->exact.effort = MODEL_EFFORT_EXACT;
        r->limit.order.nearest = &r->exact;
    }

    /* If the last limit left that many rows, a wider one would not be applied either. */
    const bool is_limited = count <= MODEL_RANK_COUNT_MAX && r->seen <= MODEL_RANK_COUNT_MAX;
    *limit = model_ranking_set_limit(r, is_limited ? (uint32_t)count : 0);
    return BASE_OK;
}

const struct model_rank_limit *model_ranking_set_limit(struct model_ranking *r, uint32_t count)
{
    model_top_clear(&r->top);
    r->top.count_max = count ? count : r->config.wanted;
    r->limit.count = count;
    r->seen = r->next = 0;
    return count ? &r->limit : NULL;
}

int model_ranking_get_key(struct model_ranking *r, const struct model_live_row *row,
                          struct base_slice *key, bool *is_due)
{
    const struct model_ranking_config *config = &r->config;
    *key = (struct base_slice){0};
    *is_due = false;
    base_buf_reset(&r->key);

    for (size_t i = 0; i < config->order_count; i++) {
        bool is_null;
        BASE_TRY(
            model_rank_put(config->table, &config->orders[i], row, &r->scratch, &r->key, &is_null));
        if (i == 0 && is_null && r->limit.omits_nulls)
            return BASE_OK;
    }

    if (config->orders_ties) {
        BASE_TRY(base_buf_put_slice(&r->key, row->pkey));
        BASE_TRY(base_buf_put_slice(&r->key, row->ckey));
    }
    *key = base_buf_view(&r->key);

    *is_due = !r->returned.count;
    if (*is_due)
        return BASE_OK;

    /* After the first round, rows that have been returned already are skipped. */
    BASE_TRY(copy_primary_key(r, row));
    *is_due = !model_top_contains(&r->returned, base_buf_view(&r->scratch));
    if (!*is_due || base_slice_compare(*key, base_buf_view(&r->last)) >= 0)
        return BASE_OK;

    *is_due = !model_order_is_approximate(config->orders) && !config->skips_inserted;
    r->has_skipped = true;
    return *is_due ? BASE_E_CONFLICT : BASE_OK;
}

int model_ranking_add(struct model_ranking *r, const struct model_live_row *row, bool is_accepted)
{
    struct base_slice key;
    bool is_due;
    r->seen++;
    if (!is_accepted && !r->limit.count)
        return BASE_OK;
    const int rc = model_ranking_get_key(r, row, &key, &is_due);
    if (rc != BASE_OK && (is_accepted || rc != BASE_E_CONFLICT))
        return rc;
    if (is_accepted && is_due)
        return model_top_add(&r->top, key, row);
    return key.len && r->limit.count ? model_top_add(&r->top, key, NULL) : BASE_OK;
}

uint64_t model_ranking_count_accepted(const struct model_ranking *r)
{
    uint64_t accepted = 0;
    for (size_t i = 0; i < r->top.count; i++)
        accepted += r->top.entries[i]->row.pkey.len > 0;
    return accepted;
}

void model_ranking_end_round(struct model_ranking *r)
{
    const uint64_t accepted = model_ranking_count_accepted(r);
    r->is_complete = r->top.count < r->top.count_max;
    /* Rows that an earlier round has missed take up some places, which must not cost a round. */
    const bool may_skip =
        r->returned.count && (r->has_skipped || model_order_is_approximate(r->config.orders));
    if (r->is_complete || accepted >= r->config.wanted / (may_skip ? 2 : 1))
        model_top_sort(&r->top);
    else
        model_top_clear(&r->top);
}
