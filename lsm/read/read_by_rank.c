/* Selects the rows that a rank limit leaves (model/row/rank.h), by following an index in the order
 * of its terms and reading the row of each entry at the read's snapshot.
 *
 * Invariants:
 *  1. A row counts only at the entry of its current value, so it counts once, and stale entries
 *     and entries after the snapshot have no effect.
 *  2. The selection ends within a term only if all of its rows have the same rank and ties are not
 *     wanted. A truncated term stands for many ranks, and the two terms of zero for one.
 *  3. A read with tombstones also gets the rows that are listed as null but are not. The merge with
 *     another replica may make them null, and the coordinator must notice that they differ.
 *  4. Within this file, LIMIT means that the index cannot apply the limit, or that a scan would
 *     cost less. */
#include "lsm/read/read_private.h"

#include "lsm/core/index_key.h"
#include "lsm/index/index.h"
#include "model/row/index_terms.h"
#include "model/row/rank.h"
#include "model/type/key.h"

/* Costs, in units of scanning one row. The budget is the cost of a scan, within bounds that let
 * small tables use the index and a replica respond in time. */
enum { ENTRY_COST = 1, FETCH_COST = 16, BUDGET_MIN = 1 << 12, BUDGET_MAX = 1 << 20 };
#define KEYS_BYTES_MAX ((size_t)4 << 20)

struct selection {
    struct lsmi_read *read;
    const struct lsmi_lookup_config *config;
    const struct model_rank_limit *limit;
    const struct model_column *column;
    struct base_arena *arena;
    struct lsmi_entries *entries;
    struct lsmi_lookahead ahead; /* reads `entries` */
    bool lists_all_nulls, keeps_tombstones;
    bool is_in_nulls; /* the entries of null are being read */
    int64_t budget;
    uint32_t found;        /* rows that count towards the limit */
    struct model_top keys; /* of the selected rows */
    /* Once enough rows are found, the key of the last term that must still be read, or empty. */
    struct base_buf last_term;
    struct base_buf value, term, key; /* scratch */
};

static int charge(struct selection *s, int64_t cost)
{
    return (s->budget -= cost) < 0 ? BASE_E_LIMIT : BASE_OK;
}

static bool has_enough(const struct selection *s)
{
    return s->found >= s->limit->count;
}

/* Returns whether the rows of the term with this key are needed. */
static bool needs_term(const struct selection *s, struct base_slice term_key)
{
    if (!has_enough(s))
        return true;
    const int order = base_slice_compare(term_key, base_buf_view(&s->last_term));
    return s->last_term.len && (s->limit->order.descending ? order >= 0 : order <= 0);
}

static int select_key(struct selection *s, struct base_slice pkey, struct base_slice ckey)
{
    if (s->keys.count == s->limit->count + MODEL_RANK_EXTRA_ROWS_MAX)
        return BASE_E_LIMIT;
    BASE_TRY(model_row_key_set(&s->key, pkey, ckey));
    return model_top_add(&s->keys, base_buf_view(&s->key), NULL);
}

/* Replaces s->term with the term of `value`, and `key` with that term's key. */
static int encode_term(struct selection *s, struct base_slice value, struct base_buf *key)
{
    base_buf_reset(key);
    BASE_TRY(model_index_make_term(s->column->type, value, &s->term));
    return lsmi_index_put_term(base_buf_view(&s->term), key);
}

/* Selects a row that matches the filters, if its value has the term that led to it. */
static int visit_row(struct selection *s, struct base_slice term_key,
                     const struct model_live_row *row)
{
    static const uint8_t zeros[2][sizeof(double)] = {{0}, {0x80}};
    const struct model_rank_limit *limit = s->limit;
    struct base_slice value;

    BASE_TRY(model_rank_get_value(limit->table, s->column, row, &s->value, &value));
    if (s->is_in_nulls != !value.data)
        return BASE_OK;
    if (value.data) {
        BASE_TRY(encode_term(s, value, &s->key));
        if (!base_slice_equal(base_buf_view(&s->key), term_key))
            return BASE_OK;
    }

    BASE_TRY(select_key(s, row->pkey, row->ckey));
    if (++s->found != limit->count)
        return BASE_OK;
    if (limit->keeps_ties && model_rank_is_signed_zero(s->column->type, value))
        return encode_term(s, base_slice(zeros[limit->order.descending], value.len), &s->last_term);
    const bool is_truncated = value.data && s->term.len == MODEL_INDEX_TERM_LEN_MAX;
    return limit->keeps_ties || is_truncated ? base_buf_put_slice(&s->last_term, term_key)
                                             : BASE_OK;
}

/* Reads the row or the partition that an entry names. */
static int visit_entry(struct selection *s, struct base_slice term_key,
                       const struct lsm_row_key *key, struct base_err *err)
{
    const struct model_range only_row = {key->ckey, key->ckey};
    const uint32_t found_before = s->found;
    struct model_read cmd = *s->config->cmd;
    struct model_rows rows;
    struct model_live_row row;

    cmd.pkey = key->pkey;
    cmd.row_limit = cmd.partition_row_limit = cmd.size_bytes_max = UINT64_MAX;
    if (key->ckey.len)
        cmd.slices = (struct model_slices){&only_row, 1};

    BASE_TRY(charge(s, FETCH_COST));
    BASE_TRY(lsmi_read_open_sources(s->read, &cmd, s->config->seq, err));
    model_rows_open(&rows, &cmd, s->limit->table, s->read->merge);
    int rc = BASE_OK;
    while (rc == BASE_OK && needs_term(s, term_key) &&
           (rc = model_rows_next(&rows, &row, err)) == BASE_OK && row.pkey.len)
        rc = visit_row(s, term_key, &row);

    rows.source = NULL; /* the read keeps its merge */
    model_rows_close(&rows);
    lsmi_read_close_sources(s->read);

    if (rc == BASE_OK && s->is_in_nulls && s->keeps_tombstones && s->found == found_before)
        rc = select_key(s, key->pkey, key->ckey);
    return rc;
}

bool lsmi_read_includes_key(const struct model_read *cmd, const struct lsm_row_key *key)
{
    if (key->ckey.len && !model_slices_contain(&cmd->slices, key->ckey))
        return false;
    if (cmd->pkey.len)
        return key->pkey.len ? base_slice_equal(key->pkey, cmd->pkey)
                             : key->token == model_token_get(cmd->pkey.data);
    return key->token > cmd->token_after && key->token <= cmd->token_upto &&
           (!key->pkey.len || base_slice_compare(key->pkey, cmd->start_pkey) >= 0);
}

static int read_entry(struct lsmi_lookahead *a, struct lsmi_found_entry *out, struct base_err *err)
{
    struct base_slice entry;
    BASE_TRY(lsmi_entries_next(BASE_CONTAINER(a, struct selection, ahead)->entries, &entry, err));
    if ((out->is_end = !entry.len))
        return BASE_OK;

    out->term = base_slice(entry.data, model_pkey_len(entry));
    entry = base_slice(entry.data + out->term.len, entry.len - out->term.len);
    return lsm_index_get_row_key(entry, &out->key) ? BASE_OK : BASE_E_CORRUPT;
}

static int visit_terms(struct selection *s, const struct model_term_range *terms,
                       struct base_err *err)
{
    const bool names_rows =
        s->limit->table->clustering_count && s->column->kind != MODEL_COLUMN_PARTITION_KEY;
    struct model_range keys;

    BASE_TRY(lsmi_index_get_key_range(terms, s->arena, &keys));
    BASE_TRY(lsmi_entries_seek(s->entries, keys, err));
    s->ahead.at = s->ahead.count; /* discards the entries of the previous terms */

    for (;;) {
        struct lsmi_found_entry entry;
        BASE_TRY(lsmi_lookahead_next(&s->ahead, &entry, err));
        if (entry.is_end || !needs_term(s, entry.term))
            return BASE_OK;

        /* A key that was too long for the index overlaps others, which would count rows twice. */
        if (!entry.key.pkey.len || (names_rows && !entry.key.ckey.len))
            return BASE_E_LIMIT;

        BASE_TRY(charge(s, ENTRY_COST));
        if (lsmi_read_includes_key(s->config->cmd, &entry.key))
            BASE_TRY(visit_entry(s, entry.term, &entry.key, err));
    }
}

static int visit_values(struct selection *s, struct base_err *err)
{
    const struct model_read *cmd = s->config->cmd;
    const struct model_filter bound = {.column = s->column->id, .op = MODEL_FILTER_GE};
    struct model_index_lookup lookup = {0};
    if (has_enough(s))
        return BASE_OK;
    s->is_in_nulls = false;
    for (size_t i = 0; i < cmd->filter_count && !lookup.ranges; i++)
        if (model_index_bounds_same_column(&cmd->filters[i], &bound))
            BASE_TRY(model_indexer_find_lookup(s->config->indexer, cmd, i, s->arena, &lookup));
    return visit_terms(s, lookup.ranges ? lookup.ranges : &(struct model_term_range){0}, err);
}

/* Returns whether visit_nulls() meets every row whose value is null. */
static bool finds_all_nulls(const struct selection *s)
{
    const struct model_purge *purge = &s->read->options.purge;
    const enum model_type_kind kind = s->column->type->kind;
    for (size_t i = 0; i < purge->drop_filter_count; i++)
        if (purge->drop_filters[i].id == s->column->id)
            return false;
    /* A key column is null if it is empty or NaN, and NaN has another term. */
    return model_column_is_key(s->column) ? kind != MODEL_TYPE_FLOAT && kind != MODEL_TYPE_DOUBLE
                                          : s->lists_all_nulls;
}

static int visit_nulls(struct selection *s, struct base_err *err)
{
    const uint8_t term = model_column_is_key(s->column) ? MODEL_KEY_NEXT_EMPTY : MODEL_RANK_NULL;
    const bool finds_all = finds_all_nulls(s);
    if (s->limit->omits_nulls || has_enough(s))
        return BASE_OK;
    /* A partition with only static values is a row of nulls, which no index lists. */
    if (s->limit->table->static_count || (!finds_all && s->limit->keeps_ties))
        return BASE_E_LIMIT;
    s->is_in_nulls = true;
    BASE_TRY(visit_terms(s, &(struct model_term_range){.lo = {&term, 1}, .hi = {&term, 1}}, err));
    return finds_all || has_enough(s) ? BASE_OK : BASE_E_LIMIT;
}

static int64_t compute_budget(const struct lsmi_lookup_config *config)
{
    uint64_t total = BUDGET_MIN;
    for (size_t i = 0; i < config->memtable_count; i++) {
        uint64_t partitions, rows;
        lsmi_memtable_count(config->memtables[i], &partitions, &rows);
        total += rows;
    }
    for (size_t i = 0; i < config->sstable_count; i++)
        total += lsmi_sst_info(config->sstables[i])->row_count;
    return total < BUDGET_MAX ? (int64_t)total : BUDGET_MAX;
}

static int select_rows(struct selection *s, struct base_buf *row_keys, struct base_err *err)
{
    const bool descending = s->limit->order.descending;
    const struct model_index *index = model_index_find_ordered(s->limit->table, s->column);
    if (!index || !s->config->indexer || s->config->cmd->pkey.len ||
        s->budget < (int64_t)s->limit->count * FETCH_COST)
        return BASE_E_LIMIT;
    BASE_TRY(lsmi_entries_open(s->config, index->id, descending, &s->entries, &s->lists_all_nulls));
    BASE_TRY(descending ? visit_values(s, err) : visit_nulls(s, err));
    BASE_TRY(descending ? visit_nulls(s, err) : visit_values(s, err));
    return model_top_put_row_keys(&s->keys, row_keys);
}

int lsmi_read_select_by_rank(struct lsmi_read *read, const struct lsmi_lookup_config *config,
                             struct base_arena *arena, struct lsmi_row_keys **out,
                             struct base_err *err)
{
    const struct model_merge_options options = read->options;
    const struct model_rank_limit *limit = config->cmd->rank;
    struct selection s = {
        .read = read,
        .config = config,
        .limit = limit,
        .column = model_table_column_by_id(limit->table, limit->order.column),
        .arena = arena,
        .ahead = {read, config->cmd, read_entry, .expected = limit->count},
        .keeps_tombstones = options.keep_tombstones,
        .budget = compute_budget(config),
        .keys = {.count_max = UINT64_MAX, .bytes_max = KEYS_BYTES_MAX},
    };

    struct base_buf row_keys;
    struct base_buf *const buffers[] = {&row_keys, &s.last_term, &s.value, &s.term, &s.key};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init_in_arena(buffers[i], arena, KEYS_BYTES_MAX);

    read->options.keep_tombstones = false;
    read->options.tombstones = NULL;
    base_err_clear(err);
    const int rc = limit->order.nearest ? lsmi_read_select_nearest(read, config, &row_keys, err)
                                        : select_rows(&s, &row_keys, err);
    read->options = options;
    lsmi_entries_close(s.entries);
    base_arena_fini(&s.ahead.arena);
    model_top_clear(&s.keys);

    *out = NULL;
    if (rc == BASE_OK)
        return lsmi_row_keys_from_list(config->cmd, base_buf_view(&row_keys), out, err);
    /* If the corrupt file is not a component, the read without the limit will fail in turn. */
    if (rc != BASE_E_LIMIT && rc != BASE_E_NOTFOUND && rc != BASE_E_CORRUPT)
        return base_err_wrap(err, rc, "read in the order of an index");
    base_err_clear(err);
    return BASE_OK;
}
