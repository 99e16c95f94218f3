/* Chooses the indexes for a read (lsm/index/index.h, docs/design/reads.md#ranges-of-values).
 *
 * Each lookup that an index can serve is a candidate. A plan is a set of candidates whose row keys
 * are intersected, and the empty plan is a scan. The planner starts with the most selective
 * candidate and adds others while they lower the estimated cost. It assumes that conditions are
 * independent and that matches are spread evenly over the tokens. The choice never affects the
 * result. */
#include "lsm/index/index.h"

#include "model/row/index_terms.h"

/* Relative costs; a unit is about 50 ns. */
#define KEY_COST 2.0    /* passing one index entry */
#define SCAN_COST 4.0   /* scanning and filtering one row */
#define FETCH_COST 50.0 /* reading one row by its key */
/* A lookup of this many entries is cheap enough to use without trusting the size of the scan, which
 * can be far above the estimate if the read is of one large partition. */
#define SMALL_LOOKUP_KEYS 256.0
#define BATCH_BYTES_PER_KEY 96.0 /* a batch is half full, and a key takes about 48 bytes */

enum {
    CANDIDATES_MAX = 16, /* further conditions are only evaluated on the rows */
    INTERSECTED_MAX = 4,
};

struct candidate {
    struct model_index_lookup lookup;
    double matches;        /* in the command's token range */
    double selectivity;    /* from 0 to 1 */
    double unindexed_rows; /* in the whole table; they have to be scanned */
};

struct planner {
    const struct lsmi_lookup_config *config;
    struct candidate *candidates; /* up to CANDIDATES_MAX, the most selective first */
    size_t count;
    double rows, partitions; /* in the whole table, with a row counted once per file; or 0 */
    double bytes;            /* likewise, without compression */
    bool needs_estimates;    /* even of a candidate that is certain to be chosen */
    double token_share;      /* the part of the table that the command covers */
    double limit_share;      /* the part of that which is read before the row limit is reached */
};

/* How much of a table's data an index covers, and how much it does not. */
struct coverage {
    uint64_t bytes, missing_bytes, missing_rows;
};

static struct coverage measure_coverage(const struct lsmi_lookup_config *config, size_t index)
{
    const uint32_t id = model_indexer_id(config->indexer, index);
    struct coverage coverage = {0};

    for (size_t i = 0; i < config->memtable_count; i++) {
        struct lsmi_memtable *mt = config->memtables[i];
        /* A memtable that predates the index is about to be flushed, so its rows are no cost. */
        if (lsmi_indexer_has_index(mt->indexer, id))
            coverage.bytes += lsmi_memtable_size(mt);
        else
            coverage.missing_bytes += lsmi_memtable_size(mt);
    }

    for (size_t i = 0; i < config->sstable_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(config->sstables[i]);
        if (lsmi_component_exists(config->sstables[i], id)) {
            coverage.bytes += info->file_size;
        } else {
            coverage.missing_bytes += info->file_size;
            coverage.missing_rows += info->row_count + info->partition_count;
        }
    }
    return coverage;
}

static void measure_table(struct planner *p)
{
    const struct lsmi_lookup_config *config = p->config;
    const struct model_read *cmd = config->cmd;
    p->rows = p->partitions = 1;

    for (size_t i = 0; i < config->memtable_count; i++) {
        uint64_t partitions, rows;
        lsmi_memtable_count(config->memtables[i], &partitions, &rows);
        p->partitions += (double)partitions;
        p->rows += (double)rows;
        p->bytes += (double)lsmi_memtable_size(config->memtables[i]);
    }

    for (size_t i = 0; i < config->sstable_count; i++) {
        p->partitions += (double)lsmi_sst_info(config->sstables[i])->partition_count;
        p->rows += (double)lsmi_sst_info(config->sstables[i])->row_count;
        p->bytes += (double)lsmi_sst_info(config->sstables[i])->data_bytes_uncompressed;
    }

    p->token_share =
        cmd->pkey.len ? 1 / p->partitions
                      : (double)((uint64_t)cmd->token_upto - (uint64_t)cmd->token_after) * 0x1p-64;
}

/* Sets c->lookup to the lookup for filter number `at`. Its `ranges` is NULL if there is none, or if
 * the index is missing for more than half of the table. */
static int find_candidate(const struct lsmi_lookup_config *config, size_t at,
                          struct base_arena *arena, struct candidate *c, struct coverage *coverage,
                          struct base_err *err)
{
    *c = (struct candidate){0};
    if (model_indexer_find_lookup(config->indexer, config->cmd, at, arena, &c->lookup) != BASE_OK)
        return base_err_no_memory(err, "read by index");
    if (!c->lookup.ranges)
        return BASE_OK;
    *coverage = measure_coverage(config, c->lookup.index);
    c->unindexed_rows = (double)coverage->missing_rows;
    if (coverage->missing_bytes > coverage->bytes)
        c->lookup.ranges = NULL;
    return BASE_OK;
}

static int estimate_matches(const struct planner *p, struct candidate *c,
                            const struct coverage *coverage, struct base_err *err)
{
    const int rc = lsmi_lookup_estimate(p->config, &c->lookup, &c->matches, err);
    if (!model_index_lookup_is_single(&c->lookup))
        c->matches *= p->token_share;
    if (coverage->missing_bytes) /* assume the same density in unindexed data */
        c->matches *= 1 + (double)coverage->missing_bytes / (double)coverage->bytes;
    const bool finds_partitions =
        model_indexer_is_partition_level(p->config->indexer, c->lookup.index);
    c->selectivity =
        fmin(1, c->matches / (p->token_share * (finds_partitions ? p->partitions : p->rows)));
    return rc;
}

/* Returns whether filter number `at` has the same lookup as an earlier one. */
static bool repeats_lookup(const struct model_read *cmd, size_t at)
{
    for (size_t i = 0; i < at; i++)
        if (model_index_bounds_same_column(&cmd->filters[i], &cmd->filters[at]))
            return true;
    return false;
}

static void add_candidate(struct planner *p, const struct candidate *c)
{
    size_t at = p->count++;
    for (; at > 0 && (p->candidates[at - 1].selectivity > c->selectivity ||
                      (p->candidates[at - 1].selectivity >= c->selectivity &&
                       p->candidates[at - 1].matches > c->matches));
         at--)
        p->candidates[at] = p->candidates[at - 1];
    p->candidates[at] = *c;
}

static int collect_candidates(struct planner *p, struct base_arena *arena, struct base_err *err)
{
    const struct model_read *cmd = p->config->cmd;
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < cmd->filter_count && p->count < CANDIDATES_MAX; i++) {
        struct candidate c;
        struct coverage coverage;
        if (repeats_lookup(cmd, i))
            continue;
        rc = find_candidate(p->config, i, arena, &c, &coverage, err);
        if (rc != BASE_OK || !c.lookup.ranges)
            continue;
        /* A single term is always looked up, so on its own it needs no estimate. */
        if (p->needs_estimates || cmd->filter_count > 1 ||
            !model_index_lookup_is_single(&c.lookup)) {
            if (!p->rows)
                measure_table(p);
            rc = estimate_matches(p, &c, &coverage, err);
        }
        add_candidate(p, &c);
    }
    return rc;
}

/* Returns the cost of iterating over the candidate's row keys. Those of a single term are stored in
 * order. Several terms take a pass over all their entries for each batch (range.c). */
static double estimate_lookup_cost(const struct planner *p, const struct candidate *c)
{
    const double consumed = c->matches * p->limit_share,
                 unindexed = c->unindexed_rows * p->token_share * p->limit_share * SCAN_COST;
    if (model_index_lookup_is_single(&c->lookup))
        return unindexed + consumed * KEY_COST;
    const double passes = 1 + consumed * BATCH_BYTES_PER_KEY / (double)p->config->memory_max;
    return unindexed + passes * c->matches / p->token_share * KEY_COST;
}

/* Moves the candidates of the cheapest plan to the front, and returns their number. */
static size_t choose_candidates(struct planner *p)
{
    double result_rows = p->rows * p->token_share;
    for (size_t i = 0; i < p->count; i++)
        result_rows *= p->candidates[i].selectivity;
    p->limit_share = fmin(1, (double)p->config->cmd->row_limit / fmax(result_rows, 1));

    const double scanned = p->rows * p->token_share * p->limit_share;
    double fetched = scanned, lookup_cost = 0;
    size_t chosen = 0;
    bool is_unconditional = false;

    for (size_t i = 0; i < p->count && chosen < INTERSECTED_MAX; i++) {
        const struct candidate c = p->candidates[i];
        const double cost = estimate_lookup_cost(p, &c);
        const bool is_safe_start = chosen == 0 && (model_index_lookup_is_single(&c.lookup) ||
                                                   c.matches / p->token_share <= SMALL_LOOKUP_KEYS);
        if (!is_safe_start &&
            cost >= (chosen ? fetched * (1 - c.selectivity) * FETCH_COST : scanned * SCAN_COST))
            continue;

        is_unconditional |= is_safe_start;
        p->candidates[chosen++] = c;
        fetched *= c.selectivity;
        lookup_cost += cost;
    }

    return is_unconditional || lookup_cost + fetched * FETCH_COST < scanned * SCAN_COST ? chosen
                                                                                        : 0;
}

int lsmi_row_keys_by_filters(const struct lsmi_lookup_config *config, struct base_arena *arena,
                             struct lsmi_row_keys **out, struct base_err *err)
{
    struct candidate candidates[CANDIDATES_MAX];
    struct planner p = {.config = config, .candidates = candidates};
    *out = NULL;
    BASE_TRY(collect_candidates(&p, arena, err));

    for (size_t i = 0, count = p.rows ? choose_candidates(&p) : p.count; i < count; i++) {
        struct lsmi_row_keys *row_keys;
        BASE_TRY(lsmi_row_keys_by_term(config, &p.candidates[i].lookup, &row_keys, err));
        if (i == 0)
            *out = row_keys;
        else
            BASE_TRY(lsmi_row_keys_intersect(out, row_keys, err));
    }
    return BASE_OK;
}

/* Sets p->token_share from the actual size of the command's partition. */
static int measure_partition(struct planner *p, struct base_arena *arena, struct base_err *err)
{
    const struct lsmi_lookup_config *config = p->config;
    const struct base_slice pkey = config->cmd->pkey;
    uint8_t *after = base_arena_alloc(arena, pkey.len);
    double total = 1, rows;
    if (!after)
        return base_err_no_memory(err, "read by index");

    memcpy(after, pkey.data, pkey.len);
    after[pkey.len - 1]++; /* the terminator 00 01 becomes 00 02 */

    for (size_t i = 0; i < config->memtable_count; i++)
        total += (double)lsmi_memtable_count_partition(config->memtables[i], pkey);
    for (size_t i = 0; i < config->sstable_count; i++) {
        if (!lsmi_sst_may_contain(config->sstables[i], pkey))
            continue;
        BASE_TRY(lsmi_sst_estimate_rows(config->sstables[i],
                                        (struct model_range){pkey, {after, pkey.len}}, &rows, err));
        total += rows;
    }

    p->token_share = total / p->rows;
    return BASE_OK;
}

int lsmi_index_estimate_read(const struct lsmi_lookup_config *config,
                             struct lsmi_read_estimate *out, struct base_err *err)
{
    struct candidate candidates[CANDIDATES_MAX];
    struct planner p = {.config = config, .candidates = candidates, .needs_estimates = true};
    struct base_arena arena;
    base_arena_init(&arena);
    measure_table(&p);
    int rc = config->cmd->pkey.len ? measure_partition(&p, &arena, err) : BASE_OK;
    if (rc == BASE_OK && config->indexer)
        rc = collect_candidates(&p, &arena, err);
    base_arena_fini(&arena);
    const double in_range = p.rows * p.token_share;
    *out = (struct lsmi_read_estimate){p.rows, in_range, in_range, p.bytes / p.rows};
    for (size_t i = 0; i < p.count; i++)
        out->matching *= p.candidates[i].selectivity;
    return rc;
}

int lsmi_index_estimate_filters(const struct lsmi_lookup_config *config, uint64_t *counts,
                                struct base_err *err)
{
    struct planner p = {.config = config};
    struct base_arena arena;
    int rc = BASE_OK;
    measure_table(&p);
    base_arena_init(&arena);
    for (size_t i = 0; rc == BASE_OK && i < config->cmd->filter_count; i++) {
        struct candidate c;
        struct coverage coverage;
        rc = find_candidate(config, i, &arena, &c, &coverage, err);
        if (rc != BASE_OK || !c.lookup.ranges)
            continue;
        rc = estimate_matches(&p, &c, &coverage, err);
        counts[i] = (uint64_t)fmin(c.matches + c.unindexed_rows / LSMI_INDEX_SCAN_MISSES_MAX, 1e18);
    }
    base_arena_fini(&arena);
    return rc;
}
