/* One index lookup: a k-way merge of the sorted row keys from all memtables and SSTables of
 * a table (lsm/index/index.h).
 *
 * A component is the index file of one SSTable. An SSTable becomes an input only when the merge
 * reaches its least token, and takes the place of one that has ended. The cost of a key and the
 * memory thus depend on how many SSTables overlap. A component that is detached while it is an
 * input, because it is corrupt or its index was dropped, remains readable.
 *
 * A memtable's shards are in token order and thus in row key order, so they are read in sequence as
 * one input. A component is read as an ordinary SSTable in which the term is a partition and its
 * row keys are rows. Each input holds one page of pointers or one block in memory.
 *
 * That applies to a single term. The row keys of several terms are not stored in order, so range.c
 * sorts them for each input. */
#include "lsm/index/index.h"

#include "lsm/core/index_key.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/prefetch.h"
#include "model/row/index_terms.h"
#include "model/type/key.h"

enum { PAGE_KEYS = 64, EXACT_COUNT_MAX = 256, INPUT_MEMORY_MIN = 1024 };
enum { KEPT_ARENA_BYTES_MAX = 16 << 10 }; /* a lookup with more is not kept as the spare */

/* One sorted stream of row keys: a memtable's index tree, an SSTable's component, or a scan. */
struct input {
    struct base_slice row_key; /* current key; empty at the end */
    /* Used if the input is an indexed memtable. */
    struct lsmi_memtable *mt;
    size_t index; /* position of the index in the memtable's own indexer */
    unsigned shard;
    /* index keys fetched from the tree; they point into the memtable */
    struct base_slice page[PAGE_KEYS];
    size_t page_at, page_count;
    /* Used if the input is an SSTable. */
    struct lsm_sstable *sst, *component;
    struct lsmi_sst_source source;
    struct lsmi_range_reader *reader; /* set if the lookup is not for a single term */
    struct lsmi_index_scan *scan;     /* set if the input is scanned without an index */
};
struct lsmi_term_lookup {
    struct lsmi_row_keys row_keys;
    struct lsmi_lookup_config config;
    struct model_index_lookup lookup;
    bool is_estimate; /* skip memtables and SSTables that lack the index */
    double estimate;  /* of a lookup that is not for a single term */
    struct base_arena arena;
    struct model_slices terms; /* the lookup as ranges of term keys, in the arena */
    struct base_slice term;    /* the key of its only term, or empty */
    struct base_buf start; /* `term` and the inclusive lower bound of the row keys; in the arena */
    uint8_t hi[8];         /* greatest token, inclusive */
    struct model_read cmd; /* command for reading the components */
    struct model_range range;  /* the only slice of `cmd`: the row keys from that bound on */
    struct base_buf last;      /* the last row key returned */
    size_t opened, prefetched; /* the next positions in config.sstables */
    size_t count, input_cap;
    struct input inputs[]; /* those from `count` on are closed */
};

/* Returns true if the row key is past the command's range. The key must not be below it. */
static bool is_past_range(const struct lsmi_term_lookup *c, struct base_slice row_key)
{
    return row_key.len < 8 || memcmp(row_key.data, c->hi, 8) > 0;
}

/* Inputs. */

/* Loads the next page of a memtable input. Starts at the lower bound in the current shard if
 * `first` is true, and otherwise after the last key. */
static void load_page(struct lsmi_term_lookup *c, struct input *in, bool first)
{
    const struct base_slice key = first ? base_buf_view(&c->start) : in->page[in->page_count - 1];
    in->page_at = 0;
    in->page_count = lsmi_mt_index_read_page(in->mt, in->shard, in->index, key, c->term.len, !first,
                                             in->page, PAGE_KEYS);
}

/* Advances an indexed memtable to the term's next row key, moving on to later shards as needed. */
static int memtable_next(struct lsmi_term_lookup *c, struct input *in)
{
    in->row_key = (struct base_slice){0};
    while (in->shard < in->mt->shard_count) {
        if (in->page_at < in->page_count) {
            struct base_slice key = in->page[in->page_at++];
            in->row_key = base_slice(key.data + c->term.len, key.len - c->term.len);
            if (is_past_range(c, in->row_key))
                in->row_key.len = 0, in->shard = in->mt->shard_count;
            return BASE_OK;
        }

        if (in->page_count == PAGE_KEYS)
            load_page(c, in, false);
        else if (++in->shard < in->mt->shard_count)
            load_page(c, in, true);
    }
    return BASE_OK;
}

static int scan_next(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    BASE_TRY(lsmi_index_scan_next(in->scan, &in->row_key, err));
    if (in->row_key.len && is_past_range(c, in->row_key))
        in->row_key.len = 0;
    return BASE_OK;
}

/* Makes `in` a scan of a memtable or SSTable that lacks the index, positioned after the last row
 * key returned. */
static int scan_open(struct lsmi_term_lookup *c, struct input *in, struct lsmi_memtable *mt,
                     const uint64_t *seq, struct lsm_sstable *sst, struct base_err *err)
{
    struct lsmi_index_scan_config config = {
        .memtable = mt,
        .sst = sst,
        .seq = seq,
        .indexer = c->config.indexer,
        .lookup = &c->lookup,
        .cmd = c->config.cmd,
    };
    BASE_TRY(lsmi_index_scan_open(&config, &in->scan, err));
    if (!in->scan)
        return BASE_OK;
    do
        BASE_TRY(scan_next(c, in, err));
    while (in->row_key.len && base_slice_compare(in->row_key, base_buf_view(&c->last)) <= 0);
    return BASE_OK;
}

/* Handles the error `rc` from reading a component. A corrupt one is reported, so that it is rebuilt
 * in the background, and this read continues by scanning the SSTable. Other errors are returned. */
static int handle_component_error(struct lsmi_term_lookup *c, struct input *in, int rc,
                                  struct base_err *err)
{
    if (rc != BASE_E_CORRUPT)
        return rc;
    c->config.on_corrupt(c->config.ctx, in->sst, in->component);
    base_err_clear(err);
    return c->is_estimate ? BASE_OK : scan_open(c, in, NULL, NULL, in->sst, err);
}

static int component_next(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    struct model_item item;
    in->row_key = (struct base_slice){0};
    int rc = in->source.source.ops->next(&in->source.source, &item, err);
    if (rc != BASE_OK)
        return handle_component_error(c, in, rc, err);
    if (item.kind == MODEL_ITEM_ROW && !is_past_range(c, item.ckey))
        in->row_key = item.ckey;
    return BASE_OK;
}

static int component_open(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    struct model_partition partition;
    if (!lsmi_sst_may_contain(in->component, c->cmd.pkey))
        return BASE_OK;
    const int rc =
        lsmi_sst_source_open_partition(&in->source, in->component, &c->cmd, &partition, err);
    if (rc != BASE_OK)
        return handle_component_error(c, in, rc, err);
    return partition.pkey.len ? component_next(c, in, err) : BASE_OK;
}

static int reader_next(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    const int rc = lsmi_range_reader_next(in->reader, &in->row_key, err);
    return rc == BASE_OK ? rc : handle_component_error(c, in, rc, err);
}

/* Makes `in` a reader of several terms or, for an estimate, only adds their entries to it. */
static int reader_open(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    const size_t share = c->config.memory_max / (c->config.memtable_count + c->config.run_count);
    const struct lsmi_range_config config = {
        .memtable = in->mt,
        .index = in->index,
        .component = in->component,
        .terms = c->terms,
        .from = c->range.lo,
        .last_token = c->hi,
        .memory_max = share > INPUT_MEMORY_MIN ? share : INPUT_MEMORY_MIN,
    };

    if (c->is_estimate) {
        double count;
        const int rc = lsmi_range_estimate(&config, &count, err);
        c->estimate += count;
        return rc == BASE_OK ? rc : handle_component_error(c, in, rc, err);
    }

    BASE_TRY(lsmi_range_reader_open(&config, &in->reader, err));
    return reader_next(c, in, err);
}

static int input_next(struct lsmi_term_lookup *c, struct input *in, struct base_err *err)
{
    if (in->scan)
        return scan_next(c, in, err);
    if (in->reader)
        return reader_next(c, in, err);
    return in->mt ? memtable_next(c, in) : component_next(c, in, err);
}

/* Merging the inputs. */

/* Sets *out to a bound just before the index keys of `term`, or with `after` just after them. */
static int make_term_bound(struct base_arena *arena, struct base_slice term, bool after,
                           struct base_slice *out)
{
    struct base_buf key;
    base_buf_init_in_arena(&key, arena, (size_t)1 << 20);
    const int rc = term.len ? lsmi_index_put_term(term, &key) : BASE_OK;
    if (rc == BASE_OK && term.len && after)
        key.data[key.len - 1]++; /* the terminator 00 01 becomes 00 02 */
    *out = base_buf_view(&key);
    return rc;
}

int lsmi_index_get_key_range(const struct model_term_range *terms, struct base_arena *arena,
                             struct model_range *keys)
{
    static const uint8_t smallest = MODEL_KEY_NEXT_EMPTY;
    BASE_TRY(make_term_bound(arena, terms->lo.len ? terms->lo : base_slice(&smallest, 1),
                             terms->excludes_lo, &keys->lo));
    return make_term_bound(arena, terms->hi, !terms->excludes_hi, &keys->hi);
}

static int set_terms(struct lsmi_term_lookup *c)
{
    const size_t count = c->lookup.range_count;
    struct model_range *keys = base_arena_alloc(&c->arena, (count + 1) * sizeof *keys);
    int rc = keys ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = lsmi_index_get_key_range(&c->lookup.ranges[i], &c->arena, &keys[i]);
    c->terms = (struct model_slices){keys, count};
    if (rc == BASE_OK && model_index_lookup_is_single(&c->lookup))
        c->term = keys[0].lo;
    return rc;
}

void lsmi_get_token_bounds(const struct model_read *cmd, int64_t *first, int64_t *last)
{
    if (cmd->pkey.len) {
        *first = *last = model_token_get(cmd->pkey.data);
        return;
    }
    bool is_empty = cmd->token_after >= cmd->token_upto;
    *first = is_empty ? INT64_MAX : cmd->token_after + 1;
    *last = is_empty ? INT64_MIN : cmd->token_upto;
    if (cmd->start_pkey.len >= 8 && model_token_get(cmd->start_pkey.data) > *first)
        *first = model_token_get(cmd->start_pkey.data);
}

/* Computes the lower bound of the command's row keys and the greatest token. */
static int set_bounds(struct lsmi_term_lookup *c)
{
    int64_t first, last;
    uint8_t token[8];
    BASE_TRY(base_buf_put_slice(&c->start, c->term));

    /* Start at the partition's token, not at its full key. If a partition key is too long for an
     * index file, the index stores only its token, which stands for all partitions with that token.
     * Such an entry sorts before every full key with the token, so a seek to the full key would
     * miss it. */
    lsmi_get_token_bounds(c->config.cmd, &first, &last);
    model_token_put(token, first);
    model_token_put(c->hi, last);
    return base_buf_put(&c->start, token, sizeof token);
}

/* Adds a memtable as an input: its index tree if it has the index, and otherwise a scan. */
static int add_memtable(struct lsmi_term_lookup *c, struct lsmi_memtable *mt, const uint64_t *seq,
                        struct base_err *err)
{
    uint32_t id = model_indexer_id(c->config.indexer, c->lookup.index);
    if (lsmi_memtable_size(mt) == 0)
        return BASE_OK;

    for (size_t k = 0; mt->indexer && k < model_indexer_count(mt->indexer); k++) {
        if (model_indexer_id(mt->indexer, k) != id)
            continue;
        struct input *in = &c->inputs[c->count++];
        in->mt = mt;
        in->index = k;
        if (!c->term.len)
            return reader_open(c, in, err);
        in->shard = lsmi_mt_shard_number(mt, c->range.lo.data); /* start at the lower bound */
        load_page(c, in, true);
        return memtable_next(c, in);
    }

    if (c->is_estimate)
        return BASE_OK;
    return scan_open(c, &c->inputs[c->count++], mt, seq, NULL, err);
}

bool lsmi_lookup_covers(const struct model_read *cmd, const struct lsm_sstable *sst)
{
    int64_t first, last;
    lsmi_get_token_bounds(cmd, &first, &last);
    return sst->info.token_min <= last && sst->info.token_max >= first;
}

size_t lsmi_lookup_prefetch(const struct lsmi_lookup_config *config, uint32_t index_id, size_t at,
                            struct base_slice key, size_t term_len)
{
    struct lsmi_cache *cache = config->sstables[at]->cache;
    if (!cache || !key.len || !lsmi_disk_is_slow(lsmi_cache_get_disk(cache)))
        return at + 1;

    struct lsmi_prefetch batch = {0};
    for (const size_t end = at + LSMI_PREFETCH_MAX; at < end && at < config->sstable_count; at++) {
        struct lsm_sstable *component = lsmi_component_find(config->sstables[at], index_id);
        if (component && lsmi_lookup_covers(config->cmd, config->sstables[at]))
            lsmi_prefetch_add(&batch, (struct lsmi_sst_target){component, key, term_len, NULL});
        lsmi_sst_release(component);
    }
    lsmi_prefetch_run(&batch);
    return at;
}

/* Ends an input, but keeps the cursor of its source for the next one. */
static void close_input(struct input *in)
{
    if (in->source.sst)
        in->source.source.ops->close(&in->source.source);
    lsmi_range_reader_close(in->reader);
    lsmi_sst_release(in->component);
    lsmi_index_scan_close(in->scan);
    in->mt = NULL;
    in->sst = in->component = NULL;
    in->reader = NULL;
    in->scan = NULL;
    in->row_key.len = 0;
}

/* Adds the SSTable at position `at` as an input: its component if it has one, and otherwise a scan.
 * All row keys before its least token have been returned. */
static int add_sstable(struct lsmi_term_lookup *c, size_t at, struct base_err *err)
{
    const uint32_t id = model_indexer_id(c->config.indexer, c->lookup.index);
    struct lsm_sstable *sst = c->config.sstables[at];

    /* The estimate of a range seeks to both of its ends. */
    if (at >= c->prefetched && c->terms.count) {
        const struct model_range terms = c->terms.ranges[0];
        if (c->is_estimate && !c->term.len)
            lsmi_lookup_prefetch(&c->config, id, at, terms.hi, 0);
        c->prefetched = lsmi_lookup_prefetch(
            &c->config, id, at, c->term.len ? base_buf_view(&c->start) : terms.lo, c->term.len);
    }

    /* Only the SSTables that overlap this one keep their places, whatever their components hold. */
    struct input *in = c->inputs;
    while (in < c->inputs + c->count &&
           (!in->sst || (in->row_key.len && in->sst->info.token_max >= sst->info.token_min)))
        in++;
    c->count += in == c->inputs + c->count;
    BASE_ASSERT(c->count <= c->config.memtable_count + c->config.run_count);

    close_input(in);
    in->sst = sst;
    if (!(in->component = lsmi_component_find(sst, id)))
        return c->is_estimate ? BASE_OK : scan_open(c, in, NULL, NULL, sst, err);
    return c->term.len ? component_open(c, in, err) : reader_open(c, in, err);
}

/* Sets *out to the input with the least row key, or to NULL at the end. Adds the SSTables that may
 * have an earlier key. */
static int find_least(struct lsmi_term_lookup *c, struct input **out, struct base_err *err)
{
    for (;; c->opened++) {
        struct input *least = NULL;
        for (size_t i = 0; i < c->count; i++)
            if (c->inputs[i].row_key.len &&
                (!least || base_slice_compare(c->inputs[i].row_key, least->row_key) < 0))
                least = &c->inputs[i];
        *out = least;
        if (c->opened == c->config.sstable_count)
            return BASE_OK;

        const struct lsm_sstable *sst = c->config.sstables[c->opened];
        if (least && model_token_get(least->row_key.data) < sst->info.token_min)
            return BASE_OK;
        if (lsmi_lookup_covers(c->config.cmd, sst))
            BASE_TRY(add_sstable(c, c->opened, err));
    }
}

/* Returns the smallest row key of all inputs, skipping duplicates. */
static int next(struct lsmi_row_keys *row_keys, struct lsm_row_key *out, bool *end,
                struct base_err *err)
{
    struct lsmi_term_lookup *c = BASE_CONTAINER(row_keys, struct lsmi_term_lookup, row_keys);
    *end = false;
    *out = (struct lsm_row_key){0};

    for (;;) {
        struct input *least;
        BASE_TRY(find_least(c, &least, err));
        if (!least) {
            *end = true;
            return BASE_OK;
        }

        /* Skip a key that another input has already supplied. */
        bool is_duplicate = base_slice_equal(least->row_key, base_buf_view(&c->last));
        if (base_buf_set(&c->last, least->row_key) != BASE_OK)
            return base_err_no_memory(err, "read by index");
        BASE_TRY(input_next(c, least, err));
        if (is_duplicate)
            continue;

        if (!lsm_index_get_row_key(base_buf_view(&c->last), out))
            return base_err_set(err, BASE_E_CORRUPT, "read by index: corrupt row key (%zu bytes)",
                                c->last.len);
        return BASE_OK;
    }
}

void lsmi_term_lookup_free(struct lsmi_term_lookup *c)
{
    if (!c)
        return;

    for (size_t i = 0; i < c->input_cap; i++)
        lsmi_sst_source_fini(&c->inputs[i].source);
    base_arena_fini(&c->arena);
    base_buf_fini(&c->last);
    free(c);
}

static void close_row_keys(struct lsmi_row_keys *row_keys)
{
    struct lsmi_term_lookup *c = BASE_CONTAINER(row_keys, struct lsmi_term_lookup, row_keys);
    for (size_t i = 0; i < c->count; i++)
        close_input(&c->inputs[i]);

    if (c->config.spare && !*c->config.spare && c->arena.size_bytes <= KEPT_ARENA_BYTES_MAX)
        *c->config.spare = c;
    else
        lsmi_term_lookup_free(c);
}

/* Returns the spare or a new lookup without inputs, or NULL if memory runs out. */
static struct lsmi_term_lookup *take_lookup(const struct lsmi_lookup_config *config)
{
    const size_t input_count = config->memtable_count + config->run_count + 1;
    struct lsmi_term_lookup *c = config->spare ? *config->spare : NULL;
    if (c)
        *config->spare = NULL;

    if (!c || c->input_cap < input_count) {
        lsmi_term_lookup_free(c);
        if (!(c = calloc(1, sizeof *c + input_count * sizeof *c->inputs)))
            return NULL;
        c->row_keys = (struct lsmi_row_keys){next, close_row_keys};
        c->input_cap = input_count;
        base_buf_init(&c->last, (size_t)1 << 20);
    }

    c->config = *config;
    c->count = c->opened = c->prefetched = c->term.len = 0;
    c->estimate = 0;
    base_arena_reset(&c->arena);
    base_buf_reset(&c->last);
    base_buf_init_in_arena(&c->start, &c->arena, (size_t)1 << 20);
    return c;
}

static int open_lookup(const struct lsmi_lookup_config *config,
                       const struct model_index_lookup *lookup, bool is_estimate,
                       struct lsmi_row_keys **out, struct base_err *err)
{
    *out = NULL;
    struct lsmi_term_lookup *c = take_lookup(config);
    if (!c)
        return base_err_no_memory(err, "read by index");

    c->lookup = *lookup;
    c->is_estimate = is_estimate;
    if (set_terms(c) != BASE_OK || set_bounds(c) != BASE_OK) {
        close_row_keys(&c->row_keys);
        return base_err_no_memory(err, "read by index");
    }

    c->range.lo = base_slice(c->start.data + c->term.len, 8);
    c->cmd = MODEL_READ_INIT;
    c->cmd.pkey = c->term;
    c->cmd.slices = (struct model_slices){&c->range, 1};

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < config->memtable_count; i++)
        rc = add_memtable(c, config->memtables[i], config->seq ? config->seq[i] : NULL, err);
    if (rc == BASE_OK)
        rc = find_least(c, &(struct input *){NULL}, err);

    if (rc == BASE_OK)
        *out = &c->row_keys;
    else
        close_row_keys(&c->row_keys);
    return rc;
}

int lsmi_row_keys_by_term(const struct lsmi_lookup_config *config,
                          const struct model_index_lookup *lookup, struct lsmi_row_keys **out,
                          struct base_err *err)
{
    return open_lookup(config, lookup, false, out, err);
}

/* Extrapolates to the command's whole token range from `count` row keys found up to `token`. */
static double extrapolate(const struct model_read *cmd, double count, int64_t token)
{
    double seen = (double)((uint64_t)token - (uint64_t)cmd->token_after),
           all = (double)((uint64_t)cmd->token_upto - (uint64_t)cmd->token_after);
    return cmd->pkey.len || seen <= 0 ? count : count * (all / seen);
}

int lsmi_lookup_estimate(const struct lsmi_lookup_config *config,
                         const struct model_index_lookup *lookup, double *count,
                         struct base_err *err)
{
    struct lsmi_row_keys *row_keys;
    *count = 0;
    struct lsmi_lookup_config scope = *config;
    const struct model_read all_tokens = MODEL_READ_INIT;
    if (!model_index_lookup_is_single(lookup))
        scope.cmd = &all_tokens;
    BASE_TRY(open_lookup(&scope, lookup, true, &row_keys, err));
    *count = BASE_CONTAINER(row_keys, struct lsmi_term_lookup, row_keys)->estimate;

    /* Only a single term has keys to count. */
    struct lsm_row_key row_key;
    bool end;
    int rc;
    while ((rc = row_keys->next(row_keys, &row_key, &end, err)) == BASE_OK && !end) {
        if (++*count >= EXACT_COUNT_MAX) {
            *count = extrapolate(config->cmd, *count, row_key.token);
            break;
        }
    }
    row_keys->close(row_keys);
    return rc;
}
