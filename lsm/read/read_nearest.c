/* Selects the rows that the rank limit of a vector search leaves (model/row/nearest.h).
 *
 * There are two plans. Filtering first measures every matching row and is exact. Following the
 * vector index reads only candidates that may be nearer than the rows found so far. It switches to
 * the other plan when it has cost, or is about to cost, as much.
 *
 * Invariants:
 *  1. A row is ranked by its merged value at the read's snapshot, and only once, so stale and
 *     repeated candidates only cost time.
 *  2. No candidate is skipped until `count` rows are found.
 *  3. Within this file, LIMIT means that the current plan has been given up. */
#include "lsm/read/read_private.h"

#include "base/checksum.h"
#include "base/container/hash_table.h"
#include "lsm/core/index_key.h"
#include "lsm/index/index.h"
#include "lsm/memtable/sketches.h"
#include "lsm/vector/vector.h"
#include "model/row/index_terms.h"
#include "model/row/rank.h"
#include "model/type/key.h"

/* Costs, in units of scanning one row: of reading a row by its key, and of finding one of the
 * nearest rows through the index if all rows match. */
enum { FETCH_COST = 4, RESULT_COST = 32 };
enum { RANK_LEN = 8, KEYS_BYTES_MAX = 4 << 20 };
/* A selection cannot be paged or interrupted, so it must end well within a read timeout even if it
 * reads from disk. It leaves a larger scan to the reader. */
#define SCAN_BYTES_MAX 4e8

/* The key of a row that is or was among the nearest. */
struct ranked_key {
    struct base_hash_entry entry;
    struct base_slice key;
};

struct selection {
    struct lsmi_read *read;
    struct lsmi_lookup_config config;
    struct model_read cmd; /* without row limits */
    const struct model_rank_limit *limit;
    const struct model_nearest *nearest;
    const struct model_column *column;
    struct base_err *err;
    double cost, budget; /* of the current plan */
    /* The keys of `top` are a rank and a primary key. If ties are kept, `with_ties` has the same
     * keys and room for more. */
    struct model_top top, with_ties;
    double distance_max; /* of the last row of `top` if that is full, and otherwise INFINITY */
    bool is_scanning;    /* no row can repeat, so `ranked` is not used */
    struct base_hash_table ranked;
    struct base_arena arena; /* of the current plan */
    struct base_buf key, value;
};

/* Ranking rows. */

/* These convert between a distance and an integer that sorts as it does. */
static uint64_t encode_distance(double distance)
{
    uint64_t bits;
    memcpy(&bits, &distance, sizeof bits);
    return bits >> 63 ? ~bits : bits | UINT64_C(1) << 63;
}

static double decode_distance(uint64_t rank)
{
    const uint64_t bits = rank >> 63 ? rank << 1 >> 1 : ~rank;
    double distance;
    memcpy(&distance, &bits, sizeof distance);
    return distance;
}

/* Discards the rows of an earlier plan, and sets the budget of the next. */
static void reset_plan(struct selection *s, double budget)
{
    model_top_clear(&s->top);
    model_top_clear(&s->with_ties);
    base_arena_fini(&s->arena);
    s->ranked = (struct base_hash_table){.arena = &s->arena};
    s->distance_max = INFINITY;
    s->is_scanning = false;
    s->cost = 0;
    s->budget = budget;
}

static int charge(struct selection *s, double cost)
{
    return (s->cost += cost) > s->budget ? BASE_E_LIMIT : BASE_OK;
}

static int remember_key(struct selection *s, struct base_slice key, bool *is_new)
{
    const uint64_t hash = base_checksum(key.data, key.len);
    BASE_HASH_FOREACH_MATCH (struct ranked_key, known, &s->ranked, hash, entry)
        if (!(*is_new = !base_slice_equal(known->key, key)))
            return BASE_OK;
    struct ranked_key *added = base_arena_alloc(&s->arena, sizeof *added);
    if (!added || base_arena_copy(&s->arena, key, &added->key) != BASE_OK)
        return BASE_E_NOMEM;
    base_hash_insert(&s->ranked, &added->entry, hash);
    return s->arena.size_bytes > 2 * KEYS_BYTES_MAX ? BASE_E_LIMIT : BASE_OK;
}

/* Measures a vector, and returns whether a row with it would be selected as things stand. */
static bool is_near_enough(const struct selection *s, struct base_slice value, double *distance)
{
    return model_nearest_measure(s->nearest, value, distance) &&
           (s->limit->keeps_ties ? *distance <= s->distance_max : *distance < s->distance_max);
}

static int rank_row(struct selection *s, const struct model_live_row *row)
{
    struct base_slice value;
    double distance;
    bool is_new = true;

    BASE_TRY(charge(s, 1));
    BASE_TRY(model_rank_get_value(s->limit->table, s->column, row, &s->value, &value));
    if (!is_near_enough(s, value, &distance))
        return BASE_OK;

    base_buf_reset(&s->key);
    BASE_TRY(base_buf_put_be64(&s->key, encode_distance(distance)));
    BASE_TRY(base_buf_put_slice(&s->key, row->pkey));
    BASE_TRY(base_buf_put_slice(&s->key, row->ckey));

    if (!s->is_scanning)
        BASE_TRY(remember_key(s, base_buf_view(&s->key), &is_new));
    if (!is_new)
        return BASE_OK;

    BASE_TRY(model_top_add(&s->top, base_buf_view(&s->key), NULL));
    if (s->top.count == s->top.count_max)
        s->distance_max = decode_distance(base_get_be64(s->top.entries[0]->key.data));
    return s->limit->keeps_ties ? model_top_add(&s->with_ties, base_buf_view(&s->key), NULL)
                                : BASE_OK;
}

static int rank_rows(struct selection *s, const struct model_read *cmd)
{
    struct model_rows rows;
    struct model_live_row row;
    BASE_TRY(lsmi_read_open_sources(s->read, cmd, s->config.seq, s->err));
    model_rows_open(&rows, cmd, s->limit->table, s->read->merge);
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = model_rows_next(&rows, &row, s->err)) == BASE_OK && row.pkey.len)
        rc = rank_row(s, &row);
    rows.source = NULL; /* the read keeps its merge */
    model_rows_close(&rows);
    lsmi_read_close_sources(s->read);
    return rc;
}

/* Ranks the matching rows that a key within the command stands for. */
static int fetch_rows(struct selection *s, const struct lsm_row_key *key)
{
    const struct model_range only_row = {key->ckey, key->ckey};
    struct model_read cmd = s->cmd;
    cmd.token_after = key->token - 1;
    cmd.token_upto = key->token;
    if (key->pkey.len)
        cmd.pkey = key->pkey;
    if (key->ckey.len)
        cmd.slices = (struct model_slices){&only_row, 1};
    BASE_TRY(charge(s, FETCH_COST));
    return rank_rows(s, &cmd);
}

/* Filtering first. `scan_cost` is the estimated cost if no index serves the filters. */

static int filter_first(struct selection *s, double scan_cost, double budget)
{
    struct lsmi_row_keys *keys = NULL;
    struct lsm_row_key key;
    bool is_end;
    int rc = BASE_OK;

    reset_plan(s, budget);
    if (s->config.indexer && s->cmd.filter_count)
        rc = lsmi_row_keys_by_filters(&s->config, &s->arena, &keys, s->err);
    if (rc == BASE_OK && !keys) {
        s->is_scanning = true;
        return scan_cost > budget ? BASE_E_LIMIT : rank_rows(s, &s->cmd);
    }

    while (rc == BASE_OK && (rc = keys->next(keys, &key, &is_end, s->err)) == BASE_OK && !is_end)
        if (lsmi_read_includes_key(&s->cmd, &key))
            rc = fetch_rows(s, &key);
    if (keys)
        keys->close(keys);
    return rc;
}

/* Following the index. */

/* Fetches a candidate, unless rows match so rarely that the budget is unlikely to last. */
static int fetch_candidate(struct selection *s, const struct lsm_row_key *key)
{
    const double progress = (double)(s->top.count + 1) / s->limit->count;
    return s->cost > s->budget * progress ? BASE_E_LIMIT : fetch_rows(s, key);
}

/* Fetches a row if one of its versions, whose vector is loaded, is near enough. */
static int offer_vector(struct selection *s, struct base_slice pkey, struct base_slice ckey,
                        struct base_slice value)
{
    const struct lsm_row_key key = {model_token_get(pkey.data), pkey, ckey};
    double distance;
    if (!lsmi_read_includes_key(&s->cmd, &key) || !is_near_enough(s, value, &distance))
        return BASE_OK;
    return fetch_candidate(s, &key);
}

static int offer_memtable_vector(void *ctx, const struct lsmi_mt_vector *vector)
{
    struct selection *s = ctx;
    return offer_vector(s, lsmi_btree_key(&vector->partition->item),
                        lsmi_btree_key(&vector->row->item),
                        base_slice(vector->value, s->nearest->dimensions * sizeof(float)));
}

/* Offers all vectors of a memtable or SSTable that lacks the index. */
static int search_unindexed(struct selection *s, struct model_source *source)
{
    struct model_partition partition;
    struct model_item item;
    struct base_slice value;
    for (;;) {
        BASE_TRY(source->ops->partition(source, &partition, s->err));
        if (!partition.pkey.len)
            return BASE_OK;
        do {
            BASE_TRY(source->ops->next(source, &item, s->err));
            if (item.kind != MODEL_ITEM_ROW)
                continue;
            BASE_TRY(charge(s, 1));
            BASE_TRY(model_rank_get_vector(s->column->id, item.row, &value));
            BASE_TRY(offer_vector(s, partition.pkey, item.ckey, value));
        } while (item.kind != MODEL_ITEM_END);
    }
}

static int search_unindexed_sstable(struct selection *s, struct lsm_sstable *sst)
{
    struct lsmi_sst_source source = {0};
    int rc = lsmi_sst_source_init(&source, sst, &s->cmd, s->err);
    if (rc == BASE_OK)
        rc = search_unindexed(s, &source.source);
    lsmi_sst_source_fini(&source);
    return rc;
}

/* Finds the position of the index that serves the search. `indexer` may be NULL. */
static bool find_index(const struct selection *s, const struct model_indexer *indexer, size_t *at)
{
    for (*at = 0; indexer && *at < model_indexer_count(indexer); ++*at) {
        const struct model_vector_index *def = model_indexer_get_vector(indexer, *at);
        if (def && def->column == s->column->id && def->metric == s->nearest->metric &&
            def->dimensions == s->nearest->dimensions)
            return true;
    }
    return false;
}

static int search_memtable(struct selection *s, struct lsmi_memtable *mt, const uint64_t *seq)
{
    const struct lsmi_sketch_query query = {s->nearest, &s->distance_max, offer_memtable_vector, s};
    size_t index;
    if (!lsmi_memtable_size(mt))
        return BASE_OK;
    if (find_index(s, mt->indexer, &index))
        return lsmi_mt_sketches_search(mt, index, &query);
    struct lsmi_mt_source source = {0};
    const bool has_rows = lsmi_mt_source_init(&source, mt, &s->cmd, seq);
    const int rc = has_rows ? search_unindexed(s, &source.source) : BASE_OK;
    lsmi_mt_source_fini(&source);
    return rc;
}

static bool restricts_rows(const struct model_slices *slices)
{
    return slices->count != 1 || slices->ranges[0].lo.len || slices->ranges[0].hi.len;
}

static bool restricts_keys(const struct model_read *cmd)
{
    return cmd->pkey.len || cmd->start_pkey.len || cmd->token_after != INT64_MIN ||
           cmd->token_upto != INT64_MAX || restricts_rows(&cmd->slices);
}

/* A malformed key is accepted, so that its component is reported. */
static bool accepts_key(void *ctx, struct base_slice row_key)
{
    struct lsm_row_key key;
    return !lsm_index_get_row_key(row_key, &key) || lsmi_read_includes_key(ctx, &key);
}

/* Fetches the candidates of the components, which belong to the corresponding `sstables`. */
static int search_components(struct selection *s, struct lsm_sstable *const *sstables,
                             struct lsm_sstable *const *components, size_t count)
{
    const struct lsmi_vector_query query = {.nearest = s->nearest,
                                            .components = components,
                                            .component_count = count,
                                            .accepts = restricts_keys(&s->cmd) ? accepts_key : NULL,
                                            .ctx = &s->cmd,
                                            .keeps_ties = s->limit->keeps_ties};

    struct lsmi_vector_search *search;
    int rc = lsmi_vector_search_open(&query, &search, s->err);
    while (rc == BASE_OK) {
        struct lsmi_vector_candidate c;
        struct lsm_row_key key;
        rc = lsmi_vector_search_next(search, s->distance_max, &c, s->err);
        if (rc == BASE_OK && !c.row_key.len)
            break;

        if (rc == BASE_OK && lsm_index_get_row_key(c.row_key, &key)) {
            rc = fetch_candidate(s, &key);
        } else if (rc == BASE_OK || rc == BASE_E_CORRUPT) {
            s->config.on_corrupt(s->config.ctx, sstables[c.component], components[c.component]);
            base_err_clear(s->err);
            rc = BASE_E_LIMIT;
        }
    }

    lsmi_vector_search_close(search);
    return rc;
}

/* The components come first, because they yield their nearest rows first. */
static int follow_index(struct selection *s, uint32_t index_id, double budget)
{
    const struct lsmi_lookup_config *config = &s->config;
    const size_t total = config->sstable_count;
    size_t indexed = 0, unindexed = total; /* the two kinds fill `sstables` from opposite ends */
    reset_plan(s, budget);

    struct lsm_sstable **sstables = base_arena_alloc(&s->arena, (2 * total + 1) * sizeof *sstables);
    if (!sstables)
        return BASE_E_NOMEM;
    struct lsm_sstable **components = sstables + total;

    for (size_t i = 0; i < total; i++) {
        if (!lsmi_read_may_match_sstable(config->sstables[i], &s->cmd))
            continue;
        components[indexed] = lsmi_component_find(config->sstables[i], index_id);
        sstables[components[indexed] ? indexed++ : --unindexed] = config->sstables[i];
    }

    int rc = indexed ? search_components(s, sstables, components, indexed) : BASE_OK;
    while (indexed)
        lsmi_sst_release(components[--indexed]);

    for (size_t i = 0; rc == BASE_OK && i < config->memtable_count; i++)
        rc = search_memtable(s, config->memtables[i], config->seq[i]);
    while (rc == BASE_OK && unindexed < total)
        rc = search_unindexed_sstable(s, sstables[unindexed++]);
    return rc;
}

/* Choosing the plan. */

static int select_rows(struct selection *s)
{
    const bool is_sliced = s->cmd.pkey.len && restricts_rows(&s->cmd.slices);
    struct lsmi_read_estimate rows;
    size_t index;
    BASE_TRY(lsmi_index_estimate_read(&s->config, &rows, s->err));

    const double cost_max = SCAN_BYTES_MAX / fmax(rows.row_bytes, 512),
                 exact_cost = fmin(rows.in_range, rows.matching * FETCH_COST),
                 index_cost = (double)s->limit->count * s->nearest->effort * RESULT_COST *
                              rows.in_table / fmax(rows.matching, 1);

    int rc = BASE_E_LIMIT;
    if (s->nearest->effort != MODEL_EFFORT_EXACT && index_cost < exact_cost &&
        find_index(s, s->config.indexer, &index)) {
        /* A slice has no estimate, so it is read up to the size at which both plans cost the
         * same. */
        if (is_sliced)
            rc = filter_first(s, 0, sqrt(index_cost * exact_cost));
        if (rc == BASE_E_LIMIT)
            rc = follow_index(s, model_indexer_id(s->config.indexer, index),
                              fmin(exact_cost + index_cost, cost_max));
    }

    return rc == BASE_E_LIMIT ? filter_first(s, is_sliced ? 0 : rows.in_range, cost_max) : rc;
}

/* Appends the keys of the selected rows in the format of model_read.row_keys. */
static int list_rows(struct selection *s, struct base_buf *row_keys)
{
    struct model_top *top = s->limit->keeps_ties ? &s->with_ties : &s->top;
    size_t count = 0;
    for (size_t i = 0; i < top->count; i++) {
        struct base_slice *key = &top->entries[i]->key;
        const bool is_selected = decode_distance(base_get_be64(key->data)) <= s->distance_max;
        *key = base_slice(key->data + RANK_LEN, is_selected ? key->len - RANK_LEN : 0);
        count += is_selected;
    }
    return count == s->with_ties.count_max ? BASE_E_LIMIT : model_top_put_row_keys(top, row_keys);
}

int lsmi_read_select_nearest(struct lsmi_read *read, const struct lsmi_lookup_config *config,
                             struct base_buf *row_keys, struct base_err *err)
{
    const struct model_rank_limit *limit = config->cmd->rank;
    struct selection s = {
        .read = read,
        .config = *config,
        .cmd = *config->cmd,
        .limit = limit,
        .nearest = limit->order.nearest,
        .column = model_table_column_by_id(limit->table, limit->order.column),
        .err = err,
        .top = {.count_max = limit->count, .bytes_max = KEYS_BYTES_MAX},
        .with_ties = {.count_max = limit->count + MODEL_RANK_EXTRA_ROWS_MAX + 1,
                      .bytes_max = KEYS_BYTES_MAX},
    };

    s.cmd.row_limit = s.cmd.partition_row_limit = s.cmd.size_bytes_max = UINT64_MAX;
    s.config.cmd = &s.cmd;
    base_arena_init(&s.arena);
    base_buf_init(&s.key, KEYS_BYTES_MAX);
    base_buf_init(&s.value, KEYS_BYTES_MAX);

    int rc = s.column ? select_rows(&s) : BASE_E_LIMIT;
    if (rc == BASE_OK)
        rc = list_rows(&s, row_keys);

    reset_plan(&s, 0);
    base_buf_fini(&s.key);
    base_buf_fini(&s.value);
    return rc;
}
