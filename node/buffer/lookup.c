/* Index lookups in a transaction that has written to the table (lookup.h).
 *
 * Each cell of a row comes either from the stored data or from the transaction. A row can therefore
 * match a filter only if the store's index or the index of the writes (written_index.h) has it. The
 * stored rows that the transaction has not written are returned as they are. All other candidates
 * are read again by key, and merged with the writes.
 *
 * A lookup by filters returns its rows in pages of growing size, so a reader that stops early does
 * not pay for the rest. Each page covers a window of primary keys, which ends as soon as one of its
 * three reads has enough rows. A ranked read has one page, and widens its limit until it suffices.
 *
 * A key is a pkey followed by a ckey. A pkey alone stands for the whole partition in `written`, and
 * for a static row without other rows in `rows`. */
#include "node/buffer/lookup.h"

#include "model/page/command.h"
#include "model/page/page.h"
#include "model/type/key.h"
#include "node/backend/backends.h"
#include "node/buffer/buffer.h"
#include "node/buffer/written_index.h"
#include "node/buffer/written_rows.h"
#include "node/core/core.h"
#include "node/session/session.h"

enum {
    FIRST_WINDOW_ROWS = 64,
    WINDOW_ROWS_MAX = 32768,
    WINDOW_GROWTH = 8,
    /* A filter that more writes match is left to the reader, if there is a better one. */
    SELECTIVE_WRITES_MAX = 256,
    SPARE_ROWS = 8,
    RANK_GROWTH = 4,
    /* Beyond this many additional rows, the rounds of a scalar order would cost more than the scan
     * of a small table. */
    RANK_WIDENING_MAX = 2048,
};
#define ROWS_BYTES_MAX ((size_t)16 << 20)

struct lookup {
    struct node_pages pages;
    struct node_session *session;
    const struct model_table *table;
    const struct model_read *cmd;
    struct model_read stored; /* `cmd` without its limits, and with only the chosen filters */
    int consistency;
    struct nodei_recorder *recorder;
    struct base_arena arena;
    struct base_err *err;
    bool finds_partitions; /* no chosen filter depends on the row */
    /* The window has the keys after `after` up to `last`. Either is empty if there is no bound. */
    struct base_buf after, last;
    uint64_t window_rows;
    struct model_top written; /* the keys to read again */
    struct model_top rows;    /* the result */
    uint64_t skipped;         /* the stored rows that the transaction has written */
    uint64_t entries_left;    /* of the current walk */
    struct base_buf frontier; /* the term at which a ranked walk has stopped, or empty */
    struct base_buf key, scratch, page;
    bool is_page_ready; /* `page` has not been taken yet */
};

/* Keys and windows. */

static struct base_slice get_pkey(struct base_slice key)
{
    return base_slice(key.data, key.len ? model_pkey_len(key) : 0);
}

static bool is_before_window(const struct lookup *l, struct base_slice key)
{
    return l->after.len && base_slice_compare(key, base_buf_view(&l->after)) <= 0;
}

static bool is_past_window(const struct lookup *l, struct base_slice key)
{
    return l->last.len && base_slice_compare(key, base_buf_view(&l->last)) > 0;
}

/* Ends the window at a key of l->written, unless it ends earlier. */
static int end_window(struct lookup *l, struct base_slice key)
{
    BASE_TRY(model_row_key_set(&l->scratch, key, base_slice("\xff", get_pkey(key).len == key.len)));
    const struct base_slice last = base_buf_view(&l->scratch);
    return is_past_window(l, last) ? BASE_OK
                                   : model_row_key_set(&l->last, last, (struct base_slice){0});
}

/* Adds the key of a write to l->written, unless the command or an earlier window excludes it. */
static int add_written_key(struct lookup *l, struct base_slice key, bool *is_added)
{
    const struct model_read *cmd = l->cmd;
    const struct base_slice pkey = get_pkey(key), ckey = {key.data + pkey.len, key.len - pkey.len};
    const int64_t token = model_token_get(pkey.data);
    *is_added = cmd->pkey.len ? base_slice_equal(pkey, cmd->pkey)
                              : token > cmd->token_after && token <= cmd->token_upto &&
                                    base_slice_compare(pkey, cmd->start_pkey) >= 0;

    if (ckey.len) {
        *is_added &= model_slices_contain(&cmd->slices, ckey) && !is_before_window(l, key);
    } else {
        BASE_TRY(model_row_key_set(&l->scratch, pkey, BASE_SLICE_LIT("\xff")));
        *is_added &= !is_before_window(l, base_buf_view(&l->scratch));
    }
    return *is_added ? model_top_add(&l->written, key, NULL) : BASE_OK;
}

/* The stored data. */

/* Adds a row, whose key is l->key, to the result. If the transaction has written it and it has not
 * been merged with those writes yet, adds its key to l->written instead. */
static int add_row(struct lookup *l, const struct model_live_row *row, bool is_merged)
{
    const struct base_slice key = base_buf_view(&l->key);
    const struct base_slice unit = l->finds_partitions ? row->pkey : key;
    bool is_written = false;
    if (!row->ckey.len && !l->finds_partitions)
        return BASE_OK;
    if (is_merged) /* the store may return rows that were not requested */
        return model_top_contains(&l->written, key) || model_top_contains(&l->written, row->pkey)
                   ? model_top_add(&l->rows, key, row)
                   : BASE_OK;

    BASE_TRY(nodei_test_written(l->session, l->cmd, row->pkey,
                                base_slice(row->ckey.data, unit.len - row->pkey.len), &is_written,
                                l->err));
    l->skipped += is_written;
    return is_written ? model_top_add(&l->written, unit, NULL) : model_top_add(&l->rows, key, row);
}

/* Adds the rows in the window, and ends the window if it is full. */
static int add_rows(struct lookup *l, struct model_rows *rows, bool is_merged)
{
    for (uint64_t count = 0;;) {
        struct model_live_row row;
        BASE_TRY(model_rows_next(rows, &row, l->err));
        BASE_TRY(model_row_key_set(&l->key, row.pkey, row.ckey));
        const struct base_slice key = base_buf_view(&l->key);
        if (!key.len || is_past_window(l, key))
            return BASE_OK;
        if (is_before_window(l, key))
            continue;

        BASE_TRY(add_row(l, &row, is_merged));
        /* The merged rows outnumber the keys only if those are of whole partitions. */
        const bool is_full =
            ++count >= l->window_rows * (is_merged ? 2 : 1) || l->rows.bytes > ROWS_BYTES_MAX / 2;
        if (is_full && !l->stored.rank)
            return model_row_key_set(&l->last, row.pkey, row.ckey);
    }
}

/* Executes `cmd` on the stored data, and adds its rows. If it lists rows by key, merges the
 * transaction's writes with them, whose timestamps it raises by `shift_us`. */
static int read_rows(struct lookup *l, struct model_read cmd, uint64_t shift_us)
{
    const struct model_merge_options options = {
        .purge = {.now_s = cmd.now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct node_stream stream = {.recorder = l->recorder, .raw = cmd.row_keys.len > 0};
    struct model_read tested = l->stored;
    struct model_source *sources[2] = {0}, *merged;
    struct model_rows rows;

    int rc = l->session->node->backend->read(l->session, l->table, &cmd, l->consistency, &stream,
                                             l->err);
    if (rc == BASE_OK && stream.raw)
        rc = nodei_txn_open_shifted(l->session, &cmd, shift_us, &sources[1], l->err);

    if (rc == BASE_OK) {
        sources[0] = stream.source;
        stream.source = NULL;
        rc = model_merge_open(sources, sources[1] ? 2 : 1, &options, &merged, l->err);
    }
    if (rc == BASE_OK) {
        model_rows_open(&rows, &tested, l->table, merged);
        rc = add_rows(l, &rows, stream.raw);
        model_rows_close(&rows);
    }
    nodei_stream_fini(&stream);
    return rc;
}

/* Adds the rows of l->written that are in the window, which ends early if their keys are long. */
static int read_written_rows(struct lookup *l)
{
    struct model_read cmd = l->stored;
    struct base_buf keys;
    size_t count = 0, bytes = 0;
    model_top_sort(&l->written);
    for (; count < l->written.count && !is_past_window(l, l->written.entries[count]->key);
         count++) {
        bytes += l->written.entries[count]->key.len;
        if (bytes > NODEI_ROW_KEYS_BYTES_MAX / 2 && !l->stored.rank)
            BASE_TRY(end_window(l, l->written.entries[count]->key));
    }
    while (l->written.count > count)
        free(l->written.entries[--l->written.count]);
    if (!l->written.count)
        return BASE_OK;

    base_buf_init(&keys, 2 * NODEI_ROW_KEYS_BYTES_MAX);
    int rc = model_top_put_row_keys(&l->written, &keys);
    cmd.row_keys = base_buf_view(&keys);
    cmd.rank = NULL;
    cmd.columns = NULL;
    cmd.filter_count = cmd.column_count = 0;
    cmd.omits_values = false;

    uint64_t shift_us = 0;
    if (rc == BASE_OK)
        rc = nodei_choose_read_shift(l->session, l->table, &cmd, l->consistency, &shift_us, l->err);
    if (rc == BASE_OK)
        rc = read_rows(l, cmd, shift_us);
    base_buf_fini(&keys);
    return rc;
}

/* Replaces l->page with the rows of the result that are in the window. */
static int write_page(struct lookup *l)
{
    const struct model_top_entry *previous = NULL;
    uint64_t count = 0;
    base_buf_reset(&l->page);
    model_top_sort(&l->rows);
    for (size_t i = 0; i < l->rows.count; i++) {
        const struct model_top_entry *entry =
            l->rows.entries[l->cmd->reversed ? l->rows.count - 1 - i : i];
        const struct model_live_row *row = &entry->row;
        if (is_past_window(l, entry->key) ||
            (previous && base_slice_equal(entry->key, previous->key)))
            continue;

        if (!previous || !base_slice_equal(row->pkey, previous->row.pkey))
            BASE_TRY(model_page_put_partition(&l->page, row->pkey, row->static_row));
        BASE_TRY(row->ckey.len ? model_page_put_row(&l->page, row->ckey, row->row) : BASE_OK);
        previous = entry;
        count++;
    }
    return model_page_put_end(&l->page, &(struct model_page_end){.rows = count});
}

/* Lookups by filters. */

/* The visitors of struct nodei_written_walk. This one only counts the entries. */
static int count_entry(void *ctx, struct base_slice term, struct base_slice key, bool *goes_on)
{
    struct lookup *l = ctx;
    (void)term, (void)key;
    *goes_on = l->entries_left > 0 && --l->entries_left > 0;
    return BASE_OK;
}

static int add_entry(void *ctx, struct base_slice term, struct base_slice key, bool *goes_on)
{
    struct lookup *l = ctx;
    bool is_added;
    (void)term;
    BASE_TRY(add_written_key(l, key, &is_added));

    l->entries_left -= is_added;
    *goes_on = l->entries_left > 0;
    return BASE_OK;
}

/* Returns true if the filter shares the lookup of an earlier one. */
static bool repeats_lookup(const struct model_read *cmd, size_t at)
{
    bool repeats = false;
    for (size_t i = 0; i < at; i++)
        repeats |= model_index_bounds_same_column(&cmd->filters[i], &cmd->filters[at]);
    return repeats;
}

static int walk_range(struct lookup *l, size_t index, struct model_term_range range,
                      struct nodei_written_walk walk)
{
    walk.index = index;
    walk.range = range;
    walk.ctx = l;
    return nodei_written_index_walk(l->session, l->table->id, &walk, l->err);
}

/* Sets l->stored.filters to the filters that an index serves. If some of them match few writes, the
 * others are left out, because every write that matches any would have to be read. */
static int choose_filters(struct lookup *l, const struct model_indexer *indexer)
{
    const struct model_read *cmd = l->cmd;
    struct model_filter *chosen = base_arena_alloc(&l->arena, cmd->filter_count * sizeof *chosen);
    bool has_selective = false;
    size_t count = 0;
    if (!chosen)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < cmd->filter_count; i++) {
        struct model_index_lookup lookup;
        BASE_TRY(model_indexer_find_lookup(indexer, cmd, i, &l->arena, &lookup));
        l->entries_left = SELECTIVE_WRITES_MAX;
        for (size_t k = 0; cmd->filter_count > 1 && l->entries_left && k < lookup.range_count; k++)
            BASE_TRY(walk_range(l, lookup.index, lookup.ranges[k],
                                (struct nodei_written_walk){.visit = count_entry}));
        if (!lookup.ranges || (has_selective && !l->entries_left))
            continue;

        if (!has_selective && l->entries_left)
            count = 0;
        has_selective |= l->entries_left > 0;
        l->finds_partitions = (count == 0 || l->finds_partitions) &&
                              model_indexer_is_partition_level(indexer, lookup.index);
        chosen[count++] = cmd->filters[i];
    }

    l->stored.filters = chosen;
    l->stored.filter_count = count;
    return BASE_OK;
}

/* Adds the first keys in the window whose writes match the filter number `at`. */
static int add_matching_writes(struct lookup *l, const struct model_indexer *indexer, size_t at)
{
    struct model_index_lookup lookup;
    BASE_TRY(model_indexer_find_lookup(indexer, &l->stored, at, &l->arena, &lookup));
    if (!lookup.ranges)
        return base_err_set(l->err, BASE_E_STALE, "an index was dropped: run the statement again");

    /* The entries of one term are in the order of their keys. */
    for (size_t i = 0; i < lookup.range_count; i++) {
        const struct model_term_range range = lookup.ranges[i];
        struct nodei_written_walk walk = {.visit = add_entry};
        l->entries_left = UINT64_MAX;
        if (range.lo.len && base_slice_equal(range.lo, range.hi)) {
            walk.start_pkey = l->cmd->pkey.len ? l->cmd->pkey : l->stored.start_pkey;
            l->entries_left = l->window_rows;
        }
        BASE_TRY(walk_range(l, lookup.index, range, walk));
    }
    return BASE_OK;
}

/* Reads the window that follows l->last. */
static int read_window(struct lookup *l)
{
    const struct model_indexer *indexer;
    BASE_TRY(model_row_key_set(&l->after, base_buf_view(&l->last), (struct base_slice){0}));
    base_buf_reset(&l->last);
    if (l->after.len && !l->cmd->pkey.len)
        l->stored.start_pkey = get_pkey(base_buf_view(&l->after));

    l->written.count_max = l->window_rows;
    BASE_TRY(nodei_written_index_open(l->session, l->table, &indexer, l->err));
    for (size_t i = 0; i < l->stored.filter_count; i++)
        BASE_TRY(repeats_lookup(&l->stored, i) ? BASE_OK : add_matching_writes(l, indexer, i));

    if (l->written.count == l->window_rows) {
        model_top_sort(&l->written);
        BASE_TRY(end_window(l, l->written.entries[l->written.count - 1]->key));
    }
    l->written.count_max = UINT64_MAX;

    BASE_TRY(read_rows(l, l->stored, 0));
    return read_written_rows(l);
}

/* Ranked reads. */

/* Adds entries in the order of the read, and records the term of the first one that it omits. */
static int add_ranked_entry(void *ctx, struct base_slice term, struct base_slice key, bool *goes_on)
{
    struct lookup *l = ctx;
    bool is_added;
    if (!(*goes_on = l->entries_left > 0))
        return base_buf_put_slice(&l->frontier, term);

    BASE_TRY(add_written_key(l, key, &is_added));
    l->entries_left -= is_added;
    return BASE_OK;
}

/* Adds the keys of the first `count` writes in the order of an index, or of all in a search. */
static int add_first_writes(struct lookup *l, const struct model_index *index, uint64_t count)
{
    const struct model_rank_limit *rank = l->cmd->rank;
    const struct model_indexer *indexer;
    if (!index)
        return nodei_add_written_rows(l->session, l->cmd, &l->written, l->err);

    struct model_term_range all = {.lo = rank->omits_nulls ? BASE_SLICE_LIT("") : NODEI_NULL_TERM};
    struct model_index_lookup lookup = {.ranges = &all, .range_count = 1};
    BASE_TRY(nodei_written_index_open(l->session, l->table, &indexer, l->err));
    while (model_indexer_id(indexer, lookup.index) != index->id)
        lookup.index++;
    if (l->cmd->filter_count)
        BASE_TRY(model_indexer_find_lookup(indexer, l->cmd, 0, &l->arena, &lookup));
    if (!lookup.ranges)
        return BASE_E_LIMIT;

    l->entries_left = count;
    base_buf_reset(&l->frontier);
    return walk_range(l, lookup.index, lookup.ranges[0],
                      (struct nodei_written_walk){.is_descending = rank->order.descending,
                                                  .visit = add_ranked_entry});
}

/* Sets *count to the rows of the result that no omitted write can precede. */
static int count_settled_rows(struct lookup *l, uint64_t *count)
{
    const struct model_rank_limit *rank = l->cmd->rank;
    const struct model_column *column = model_table_column_by_id(l->table, rank->order.column);
    const struct base_slice frontier = base_buf_view(&l->frontier);
    const bool may_tie = !rank->keeps_ties && frontier.len < MODEL_INDEX_TERM_LEN_MAX;
    *count = 0;
    model_top_sort(&l->rows);
    for (size_t i = 0; i < l->rows.count; i++) {
        struct model_top_entry *const *entry = &l->rows.entries[i];
        struct base_slice value;
        BASE_TRY(model_rank_get_value(l->table, column, &entry[0]->row, &l->scratch, &value));
        BASE_TRY(value.data ? model_index_make_term(column->type, value, &l->key)
                            : model_row_key_set(&l->key, NODEI_NULL_TERM, value));

        /* The two zeros are tied, although their terms differ. */
        const int order = base_slice_compare(base_buf_view(&l->key), frontier);
        const bool is_counted =
            !(i && base_slice_equal(entry[0]->key, entry[-1]->key)) &&
            (value.data ? may_tie || !model_rank_is_signed_zero(column->type, value)
                        : !rank->omits_nulls);
        *count += is_counted && (order ? (order > 0) == rank->order.descending : may_tie);
    }
    return BASE_OK;
}

/* Reads the first rows. `index` is NULL for a vector search. Returns LIMIT if the writes displace
 * too many. */
static int read_ranked(struct lookup *l, const struct model_index *index)
{
    const uint64_t wanted = l->cmd->rank->count;
    struct model_rank_limit limit = *l->cmd->rank;
    for (uint64_t count = wanted + SPARE_ROWS;
         count <= MODEL_RANK_COUNT_MAX &&
         (!index || count <= RANK_GROWTH * wanted + RANK_WIDENING_MAX);
         count = RANK_GROWTH * (count > wanted + l->skipped ? count : wanted + l->skipped)) {
        struct model_read cmd = l->stored;
        uint64_t settled = wanted;
        cmd.rank = &limit;
        limit.count = (uint32_t)count;
        model_top_clear(&l->rows);
        model_top_clear(&l->written);
        l->skipped = 0;

        BASE_TRY(read_rows(l, cmd, 0));
        if (wanted + l->skipped > count)
            continue;

        BASE_TRY(add_first_writes(l, index, count));
        BASE_TRY(read_written_rows(l));
        BASE_TRY(l->frontier.len ? count_settled_rows(l, &settled) : BASE_OK);
        if (settled >= wanted)
            return BASE_OK;
    }
    return BASE_E_LIMIT;
}

/* Returns the index that orders a ranked read and serves all of its filters, or NULL. */
static const struct model_index *find_ordering_index(const struct model_table *table,
                                                     const struct model_read *cmd)
{
    const struct model_filter bound = {.column = cmd->rank->order.column, .op = MODEL_FILTER_GE};
    for (size_t i = 0; i < cmd->filter_count; i++)
        if (!model_index_bounds_same_column(&cmd->filters[i], &bound))
            return NULL;

    /* A static row can be a row of its own, with a null. */
    return table->static_count
               ? NULL
               : model_index_find_ordered(table, model_table_column_by_id(table, bound.column));
}

/* The pages. */

/* Makes l->page from the rows that were read with the result `rc`, and prepares the next window. */
static int finish_page(struct lookup *l, int rc)
{
    if (rc == BASE_OK)
        rc = write_page(l);
    model_top_clear(&l->written);
    model_top_clear(&l->rows);

    if (l->window_rows < WINDOW_ROWS_MAX)
        l->window_rows *= WINDOW_GROWTH;
    return rc;
}

static int request_page(struct node_pages *pages, struct base_err *err)
{
    (void)pages, (void)err;
    return BASE_OK;
}

static int take_page(struct node_pages *pages, struct base_slice *page, bool *more,
                     struct base_err *err)
{
    struct lookup *l = BASE_CONTAINER(pages, struct lookup, pages);
    l->err = err;
    const int rc = l->is_page_ready ? BASE_OK : finish_page(l, read_window(l));
    l->is_page_ready = false;

    *page = base_buf_view(&l->page);
    *more = l->last.len > 0;
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "read by index");
}

static void close_pages(struct node_pages *pages)
{
    (void)pages;
}

static void free_lookup(struct node_pages *pages)
{
    struct lookup *l = BASE_CONTAINER(pages, struct lookup, pages);
    struct base_buf *const buffers[] = {&l->after, &l->last,    &l->frontier,
                                        &l->key,   &l->scratch, &l->page};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    base_arena_fini(&l->arena);
    free(l);
}

static void init_lookup(struct lookup *l)
{
    static const struct node_pages_ops ops = {request_page, take_page, close_pages, free_lookup};
    struct base_buf *const buffers[] = {&l->after, &l->last,    &l->frontier,
                                        &l->key,   &l->scratch, &l->page};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], SIZE_MAX / 2);
    base_arena_init(&l->arena);

    node_pages_init(&l->pages, &ops);
    node_pages_begin(&l->pages, l->cmd->reversed);
    l->pages.node = l->session->node;
    l->pages.table = l->table;
    l->pages.epoch = l->cmd->epoch;

    l->stored = *l->cmd;
    l->stored.row_limit = l->stored.partition_row_limit = l->stored.size_bytes_max = UINT64_MAX;
    l->stored.takes_batches = l->stored.values = l->stored.precedes_deletion = false;
    l->stored.reversed = false;
    l->window_rows = FIRST_WINDOW_ROWS;
    l->written = (struct model_top){.count_max = UINT64_MAX, .bytes_max = SIZE_MAX};
    l->rows = l->written;
}

/* Reads the first page. Returns LIMIT if the command must be executed as a normal read. */
static int read_first_page(struct lookup *l)
{
    const struct model_read *cmd = l->cmd;
    const bool is_search = cmd->rank && cmd->rank->order.nearest;
    const struct model_index *index =
        cmd->rank && !is_search ? find_ordering_index(l->table, cmd) : NULL;
    const struct model_indexer *indexer;
    if (is_search || index) {
        l->written.bytes_max = NODEI_ROW_KEYS_BYTES_MAX;
        l->rows.bytes_max = ROWS_BYTES_MAX;
        return read_ranked(l, index);
    }

    l->stored.rank = NULL;
    BASE_TRY(nodei_written_index_open(l->session, l->table, &indexer, l->err));
    BASE_TRY(choose_filters(l, indexer));
    const struct model_range *slice = cmd->slices.ranges;
    const bool is_unsliced = cmd->slices.count == 1 && !slice->lo.len && !slice->hi.len;
    if (!l->stored.filter_count || (l->finds_partitions && !is_unsliced))
        return BASE_E_LIMIT;

    /* Windows ascend, so a reversed read must fit into one. */
    if (cmd->reversed)
        l->window_rows *= WINDOW_GROWTH;
    BASE_TRY(read_window(l));
    return cmd->reversed && l->last.len ? BASE_E_LIMIT : BASE_OK;
}

bool nodei_may_look_up(const struct model_table *table, const struct model_read *cmd)
{
    if (cmd->row_keys.len || (cmd->reversed && !cmd->pkey.len))
        return false;
    if (cmd->rank && cmd->rank->order.nearest) {
        const struct model_column *column =
            model_table_column_by_id(table, cmd->rank->order.column);
        return column && column->kind == MODEL_COLUMN_REGULAR;
    }

    const bool has_few_rows =
        cmd->pkey.len && (!table->clustering_count || model_command_names_rows(cmd));
    return !cmd->no_index && !has_few_rows &&
           (model_index_choose_filter(table, cmd) ||
            (cmd->rank && find_ordering_index(table, cmd)));
}

int nodei_open_lookup(struct node_session *session, const struct model_table *table,
                      const struct model_read *cmd, int consistency, struct node_stream *stream,
                      struct base_err *err)
{
    struct model_source *writes;
    BASE_TRY(nodei_txn_open_source(session, cmd, &writes, err));
    if (!writes)
        return BASE_OK;
    writes->ops->close(writes);

    struct lookup *l = malloc(sizeof *l);
    if (!l)
        return base_err_no_memory(err, "read by index");
    *l = (struct lookup){.session = session,
                         .table = table,
                         .cmd = cmd,
                         .consistency = consistency,
                         .recorder = stream->recorder,
                         .err = err,
                         .is_page_ready = true};
    init_lookup(l);

    base_err_clear(err);
    const int rc = finish_page(l, read_first_page(l));
    if (rc == BASE_OK) {
        stream->pages = &l->pages;
        stream->source = &l->pages.source;
        return BASE_OK;
    }

    free_lookup(&l->pages);
    if (rc != BASE_E_LIMIT)
        return base_err_wrap(err, rc, "read by index");
    base_err_clear(err);
    return BASE_OK;
}
