/* Reading the row keys of many terms from one memtable or component (lsm/index/index.h).
 *
 * An index is sorted by term, but rows must be returned in the order of their keys. A reader
 * therefore passes over all entries of its terms and sorts the row keys. If they do not fit into
 * its memory, it keeps the smallest ones as a batch, and makes another pass when the batch has been
 * consumed.
 *
 * Invariant: a batch has every row key from `from` on or, if it is partial, from `from` up to but
 * not including `limit`. */
#include "lsm/index/index.h"

#include "model/row/read.h"
#include "model/type/key.h"

enum {
    PAGE_KEYS = 64,
    SAMPLED_RANGES_MAX = 16, /* an estimate extrapolates from this many ranges */
};

/* A row key in lsmi_range_reader.bytes. */
struct entry {
    uint64_t head; /* the first 8 bytes, which decide most comparisons */
    uint32_t at, len;
};

struct lsmi_range_reader {
    struct lsmi_range_config config;
    struct lsmi_sst_source source;
    struct base_buf bytes, from, limit;
    struct entry *entries;
    size_t count, cap, next;
    bool is_partial;
};

static struct base_slice get_key(const struct lsmi_range_reader *r, const struct entry *entry)
{
    return base_slice(r->bytes.data + entry->at, entry->len);
}

static int compare_entries(const void *a, const void *b, void *reader)
{
    const struct entry *x = a, *y = b;
    if (x->head != y->head)
        return x->head < y->head ? -1 : 1;
    return base_slice_compare(get_key(reader, x), get_key(reader, y));
}

/* Sorts the batch and removes duplicates. A memtable has one for each value that a row has had. */
static void sort_batch(struct lsmi_range_reader *r)
{
    size_t kept = 0;
    if (r->count > 1)
        qsort_r(r->entries, r->count, sizeof *r->entries, compare_entries, r);
    for (size_t i = 0; i < r->count; i++)
        if (kept == 0 || compare_entries(&r->entries[kept - 1], &r->entries[i], r) != 0)
            r->entries[kept++] = r->entries[i];
    r->count = kept;
}

/* Reduces the batch to its smallest keys, so that it takes about half of its memory. */
static int shrink_batch(struct lsmi_range_reader *r)
{
    struct base_buf bytes;
    size_t kept = 0;
    int rc = BASE_OK;

    sort_batch(r);
    base_buf_init(&bytes, UINT32_MAX);
    for (; rc == BASE_OK && kept < r->count &&
           bytes.len + kept * sizeof *r->entries <= r->config.memory_max / 2;
         kept++) {
        const struct base_slice key = get_key(r, &r->entries[kept]);
        r->entries[kept].at = (uint32_t)bytes.len;
        rc = base_buf_put_slice(&bytes, key);
    }

    if (rc == BASE_OK && kept < r->count) {
        r->is_partial = true;
        rc = base_buf_set(&r->limit, get_key(r, &r->entries[kept]));
    }

    base_buf_fini(&r->bytes);
    r->bytes = bytes;
    r->count = kept;
    return rc;
}

/* Returns whether a row key comes after all that the batch can hold. */
static bool is_past_batch(const struct lsmi_range_reader *r, struct base_slice row_key)
{
    return row_key.len < 8 || memcmp(row_key.data, r->config.last_token, 8) > 0 ||
           (r->is_partial && base_slice_compare(row_key, base_buf_view(&r->limit)) >= 0);
}

static int add_key(struct lsmi_range_reader *r, struct base_slice row_key, struct base_err *err)
{
    if (base_array_reserve((void **)&r->entries, &r->cap, r->count + 1, sizeof *r->entries) ||
        base_buf_put_slice(&r->bytes, row_key))
        return base_err_no_memory(err, "read by index");
    r->entries[r->count++] = (struct entry){
        base_get_be64(row_key.data), (uint32_t)(r->bytes.len - row_key.len), (uint32_t)row_key.len};

    const bool is_full = r->bytes.len + r->count * sizeof *r->entries > r->config.memory_max;
    return is_full && shrink_batch(r) ? base_err_no_memory(err, "read by index") : BASE_OK;
}

static bool is_past_terms(struct model_range terms, struct base_slice key)
{
    return terms.hi.len && base_slice_compare(key, terms.hi) >= 0;
}

static int collect_from_shard(struct lsmi_range_reader *r, unsigned shard, struct model_range terms,
                              struct base_err *err)
{
    struct base_slice page[PAGE_KEYS], position = terms.lo;
    for (bool is_first = true;; is_first = false, position = page[PAGE_KEYS - 1]) {
        const size_t count = lsmi_mt_index_read_page(r->config.memtable, shard, r->config.index,
                                                     position, 0, !is_first, page, PAGE_KEYS);
        for (size_t i = 0; i < count; i++) {
            if (is_past_terms(terms, page[i]))
                return BASE_OK;

            const size_t term_len = model_pkey_len(page[i]);
            const struct base_slice row_key = {page[i].data + term_len, page[i].len - term_len};
            if (is_past_batch(r, row_key) ||
                base_slice_compare(row_key, base_buf_view(&r->from)) < 0)
                continue;
            BASE_TRY(add_key(r, row_key, err));
        }

        if (count < PAGE_KEYS)
            return BASE_OK;
    }
}

/* Shards are in token order, so those after a full batch need not be read. */
static int collect_from_memtable(struct lsmi_range_reader *r, struct base_err *err)
{
    const struct lsmi_range_config *config = &r->config;
    const unsigned last = lsmi_mt_shard_number(config->memtable, config->last_token);
    int rc = BASE_OK;
    for (unsigned shard = lsmi_mt_shard_number(config->memtable, r->from.data);
         shard <= last && !r->is_partial; shard++)
        for (size_t i = 0; rc == BASE_OK && i < config->terms.count; i++)
            rc = collect_from_shard(r, shard, config->terms.ranges[i], err);
    return rc;
}

/* In a component, each term is a partition whose rows are the row keys. */
static int collect_from_component(struct lsmi_range_reader *r, struct model_range terms,
                                  struct base_err *err)
{
    const struct model_range row_keys = {.lo = base_buf_view(&r->from)};
    struct model_source *source = &r->source.source;
    struct model_read cmd = MODEL_READ_INIT;
    struct model_partition term;
    struct model_item item;

    cmd.start_pkey = terms.lo;
    cmd.token_upto = terms.hi.len ? model_token_get(terms.hi.data) : INT64_MAX;
    cmd.slices = (struct model_slices){&row_keys, 1};
    BASE_TRY(lsmi_sst_source_init(&r->source, r->config.component, &cmd, err));

    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = source->ops->partition(source, &term, err)) == BASE_OK &&
           term.pkey.len && !is_past_terms(terms, term.pkey))
        while (rc == BASE_OK && (rc = source->ops->next(source, &item, err)) == BASE_OK &&
               item.kind == MODEL_ITEM_ROW && !is_past_batch(r, item.ckey))
            rc = add_key(r, item.ckey, err);

    source->ops->close(source);
    return rc;
}

/* Loads the batch that starts at r->limit. */
static int load_batch(struct lsmi_range_reader *r, struct base_err *err)
{
    const struct base_buf previous = r->from;
    r->from = r->limit;
    r->limit = previous;
    r->is_partial = false;
    r->count = r->next = 0;
    base_buf_reset(&r->bytes);
    if (r->config.memtable)
        BASE_TRY(collect_from_memtable(r, err));
    for (size_t i = 0; r->config.component && i < r->config.terms.count; i++)
        BASE_TRY(collect_from_component(r, r->config.terms.ranges[i], err));
    sort_batch(r);
    return BASE_OK;
}

int lsmi_range_reader_open(const struct lsmi_range_config *config, struct lsmi_range_reader **out,
                           struct base_err *err)
{
    BASE_ASSERT(!config->memtable != !config->component && config->from.len >= 8);
    struct lsmi_range_reader *r = *out = calloc(1, sizeof *r);
    if (!r)
        return base_err_no_memory(err, "read by index");
    r->config = *config;
    r->is_partial = true; /* an empty batch that ends where the first one starts */
    base_buf_init(&r->bytes, UINT32_MAX);
    base_buf_init(&r->from, UINT32_MAX);
    base_buf_init(&r->limit, UINT32_MAX);
    return base_buf_put_slice(&r->limit, config->from) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, "read by index");
}

int lsmi_range_reader_next(struct lsmi_range_reader *r, struct base_slice *row_key,
                           struct base_err *err)
{
    const int rc = r->next == r->count && r->is_partial ? load_batch(r, err) : BASE_OK;
    *row_key = rc == BASE_OK && r->next < r->count ? get_key(r, &r->entries[r->next++])
                                                   : (struct base_slice){0};
    return rc;
}

void lsmi_range_reader_close(struct lsmi_range_reader *r)
{
    if (!r)
        return;
    lsmi_sst_source_fini(&r->source);
    base_buf_fini(&r->bytes);
    base_buf_fini(&r->from);
    base_buf_fini(&r->limit);
    free(r->entries);
    free(r);
}

int lsmi_range_estimate(const struct lsmi_range_config *config, double *count, struct base_err *err)
{
    const size_t total = config->terms.count,
                 sampled = total < SAMPLED_RANGES_MAX ? total : SAMPLED_RANGES_MAX;
    int rc = BASE_OK;
    *count = 0;
    for (size_t i = 0; rc == BASE_OK && i < sampled; i++) {
        const struct model_range terms = config->terms.ranges[i * total / sampled];
        double keys = 0;
        if (config->memtable)
            keys = lsmi_mt_index_estimate_keys(config->memtable, config->index, terms);
        else
            rc = lsmi_sst_estimate_rows(config->component, terms, &keys, err);
        *count += keys * (double)total / (double)sampled;
    }
    return rc;
}
