/* Fallback scan that finds the row keys of a lookup in a memtable or SSTable that
 * is not yet indexed (lsm/index/index.h).
 *
 * The scan computes the terms of each row and so finds the rows that an index would. A lookup can
 * therefore merge indexed and scanned inputs without missing a row: if a row currently matches, its
 * newest cell is in some memtable or SSTable, and that input returns the row's key. An input may
 * also return a row that another input has since overwritten or deleted. That is harmless, because
 * the caller reads each row from the whole table and evaluates the condition again.
 *
 * Invariants:
 *  1. Row keys ascend, like the keys of the scanned data. They are not truncated to the maximum key
 *     length of an index file.
 *  2. After LSMI_INDEX_SCAN_MISSES_MAX misses, a row key is returned even though it does not match.
 *     Otherwise a single call could scan a whole SSTable. The caller finds that the row does not
 *     match, counts it as wasted work, and can stop at its limit. */
#include "lsm/index/index.h"
#include "model/row/index_terms.h"
#include "model/type/key.h"

struct lsmi_index_scan {
    struct lsmi_index_scan_config config;
    struct model_read cmd;
    struct lsmi_sst_source sst;
    struct lsmi_mt_source mt;
    struct model_source *source;  /* points into `sst` or `mt` */
    struct model_index_emit emit; /* makes the indexer pass terms to match_term() */
    struct base_buf scratch, pkey, row_key;
    unsigned misses; /* rows and partitions examined since the last row key was returned */
    /* `needs_key_terms`: the partition key's terms have yet to be checked. `hit`: the current row
     * or partition has a term of the lookup. */
    bool in_partition, needs_key_terms, hit;
};

static int match_term(void *ctx, size_t index, struct base_slice term)
{
    struct lsmi_index_scan *s = ctx;
    s->hit |=
        index == s->config.lookup->index && model_index_lookup_has_term(s->config.lookup, term);
    return BASE_OK;
}

/* Sets *row_key to the key of the row `ckey` in the current partition, or of the whole partition if
 * `ckey` is empty. */
static int emit_row_key(struct lsmi_index_scan *s, struct base_slice ckey,
                        struct base_slice *row_key)
{
    int rc = base_buf_set(&s->row_key, base_buf_view(&s->pkey));
    if (rc == BASE_OK)
        rc = ckey.len ? base_buf_put_slice(&s->row_key, ckey)
                      : base_buf_put_u8(&s->row_key, MODEL_KEY_AT);
    *row_key = base_buf_view(&s->row_key);
    s->misses = 0;
    return rc;
}

/* Checks the index terms of the partition key's columns, if they have not been checked yet. This is
 * deferred until the first row or static row, so that a partition that holds only tombstones does
 * not match. */
static int match_partition_key(struct lsmi_index_scan *s)
{
    if (!s->needs_key_terms)
        return BASE_OK;
    s->needs_key_terms = false;
    return model_indexer_emit_key_terms(s->config.indexer, base_buf_view(&s->pkey), &s->emit);
}

/* Starts a partition and checks the terms of its static row, if it has one. */
static int match_partition(struct lsmi_index_scan *s, const struct model_partition *p)
{
    s->in_partition = true;
    s->needs_key_terms = model_indexer_has_key_terms(s->config.indexer);
    BASE_TRY(base_buf_set(&s->pkey, p->pkey));
    if (!p->static_row.len)
        return BASE_OK;
    BASE_TRY(match_partition_key(s));
    return model_indexer_emit_static_terms(s->config.indexer, p->static_row, &s->emit);
}

static int match_row(struct lsmi_index_scan *s, const struct model_item *item)
{
    int rc = match_partition_key(s);
    if (rc == BASE_OK && !s->hit)
        rc = model_indexer_emit_row_terms(s->config.indexer, item->ckey, item->row, &s->emit);
    s->misses += !s->hit;
    return rc;
}

int lsmi_index_scan_next(struct lsmi_index_scan *s, struct base_slice *row_key,
                         struct base_err *err)
{
    bool is_partition_level =
        model_indexer_is_partition_level(s->config.indexer, s->config.lookup->index);
    *row_key = (struct base_slice){0};

    for (;;) {
        struct model_item item = {.kind = MODEL_ITEM_END};
        int rc = BASE_OK;
        s->hit = false;
        if (!s->in_partition) {
            struct model_partition p;
            BASE_TRY(s->source->ops->partition(s->source, &p, err));
            if (p.pkey.len == 0)
                return BASE_OK;
            rc = match_partition(s, &p);
            s->misses++;
        } else {
            BASE_TRY(s->source->ops->next(s->source, &item, err));
            s->in_partition = item.kind != MODEL_ITEM_END;
            if (item.kind == MODEL_ITEM_ROW)
                rc = match_row(s, &item);
        }

        if (rc != BASE_OK)
            return base_err_set(err, rc, "read by index: scan %s: %s",
                                s->config.sst ? "an SSTable" : "a memtable", base_err_describe(rc));

        if (is_partition_level && (s->hit || !s->needs_key_terms))
            /* The index covers the partition key or a static column. Those have now been checked,
             * so the remaining rows cannot change the result. */
            s->in_partition = false;
        bool at_miss_limit = s->misses >= LSMI_INDEX_SCAN_MISSES_MAX &&
                             (is_partition_level || item.kind == MODEL_ITEM_ROW);
        if (!s->hit && !at_miss_limit)
            continue;

        rc = emit_row_key(s, is_partition_level ? (struct base_slice){0} : item.ckey, row_key);
        return rc == BASE_OK ? rc : base_err_no_memory(err, "read by index");
    }
}

static int source_open(struct lsmi_index_scan *s, struct base_err *err)
{
    const struct lsmi_index_scan_config *config = &s->config;
    if (config->memtable) {
        if (lsmi_mt_source_init(&s->mt, config->memtable, &s->cmd, config->seq))
            s->source = &s->mt.source;
        return BASE_OK;
    }
    if (s->cmd.pkey.len && !lsmi_sst_may_contain(config->sst, s->cmd.pkey))
        return BASE_OK;
    BASE_TRY(lsmi_sst_source_init(&s->sst, config->sst, &s->cmd, err));
    s->source = &s->sst.source;
    return BASE_OK;
}

int lsmi_index_scan_open(const struct lsmi_index_scan_config *config, struct lsmi_index_scan **out,
                         struct base_err *err)
{
    BASE_ASSERT(!config->memtable != !config->sst);
    *out = NULL;
    struct lsmi_index_scan *s = calloc(1, sizeof *s);
    if (!s)
        return base_err_no_memory(err, "read by index");

    const struct model_read *cmd = config->cmd;
    s->config = *config;
    s->emit = (struct model_index_emit){match_term, s, &s->scratch};
    s->cmd = MODEL_READ_INIT;
    s->cmd.pkey = cmd->pkey;
    s->cmd.token_after = cmd->token_after;
    s->cmd.token_upto = cmd->token_upto;
    s->cmd.start_pkey = cmd->start_pkey;
    s->cmd.slices = model_indexer_is_partition_level(config->indexer, config->lookup->index)
                        ? model_slices_all
                        : cmd->slices;

    base_buf_init(&s->scratch, (size_t)1 << 30);
    base_buf_init(&s->pkey, (size_t)1 << 20);
    base_buf_init(&s->row_key, (size_t)1 << 20);

    int rc = source_open(s, err);
    if (rc == BASE_OK && s->source)
        *out = s;
    else
        lsmi_index_scan_close(s);
    return rc;
}

void lsmi_index_scan_close(struct lsmi_index_scan *s)
{
    if (!s)
        return;
    lsmi_sst_source_fini(&s->sst);
    lsmi_mt_source_fini(&s->mt);
    base_buf_fini(&s->scratch);
    base_buf_fini(&s->pkey);
    base_buf_fini(&s->row_key);
    free(s);
}
