/* Secondary index reads: a source that returns the rows that an index finds (lsm/lsm.h).
 *
 * lsm/index/plan.c chooses the indexes and supplies the keys of the rows that may match.
 *
 * The matching rows are read from the whole table through the merge, one partition at a time. A row
 * is therefore complete wherever its cells are stored, and a stale index entry yields the row's
 * current contents or nothing.
 *
 * Invariants:
 *  1. Opening the source pins the version and records the memtables' sequence numbers, and all data
 *     is read as of that moment. A memtable's index tree is not versioned, but it contains the keys
 *     of all visible rows, and additional keys are harmless.
 *  2. Row keys arrive in ascending order, so partitions do too. A partition's rows are read in
 *     consecutive batches of at most `BATCH_ROWS_MAX`. A reversed read needs all row keys of the
 *     partition first. It keeps at most REVERSED_ROWS_MAX, and beyond that reads the whole
 *     partition.
 *  3. Only rows within the command's token range, partition and slices are returned. */
#include "lsm/read/read_private.h"

#include "lsm/core/index_key.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "model/row/index_terms.h"

enum {
    BATCH_ROWS_MAX = 64,
    REVERSED_ROWS_MAX = 4096,
    /* A lookup sorts row keys in this fraction of the memtables' limit, up to SORT_BYTES_MAX. */
    SORT_MEMORY_DIVISOR = 16,
    SORT_BYTES_MAX = 4 << 20,
    KEPT_BYTES_MAX = 64 << 10, /* a read with larger buffers is not kept for the next one */
};

struct lsmi_index_read {
    const struct model_read *cmd;
    uint64_t (*seq)[LSMI_SHARDS_MAX]; /* sequence numbers of the version's memtables */
    struct model_indexer *indexer;    /* defines the chosen indexes */
    struct base_arena arena;
    struct lsmi_term_lookup *spare_lookup; /* see lsmi_lookup_config.spare */
    struct lsmi_row_keys *row_keys;
    struct lsmi_lookahead ahead; /* reads `row_keys` */
    struct lsm_row_key next;     /* the next row key, in next_buf */
    struct base_buf next_buf;
    bool has_next, ended; /* `next` has not been consumed; the iterator has no more keys */
    /* The current partition. `partition_cmd` is the command, without filters, that reads it. */
    struct model_read partition_cmd;
    struct base_buf pkey, static_row, keys; /* keys: the clustering keys of `ranges` */
    struct model_range *ranges;             /* one slice for each row of the current batch */
    size_t range_count, range_cap;
    bool in_partition;
    bool reads_whole_partition; /* the whole partition is read */
    bool reads_whole_token;     /* the merge returns all partitions of one token */
};

/* Choosing an index. */

static void handle_corrupt_component(void *ctx, struct lsm_sstable *sst,
                                     const struct lsm_sstable *component)
{
    lsmi_index_report_corrupt(ctx, sst, component);
}

static struct lsmi_lookup_config make_lookup_config(struct lsm_table *table,
                                                    const struct lsmi_version *version,
                                                    const struct model_read *cmd,
                                                    struct model_indexer *indexer)
{
    const uint64_t memory = table->store->options.memtable_size_max / SORT_MEMORY_DIVISOR;
    return (struct lsmi_lookup_config){
        .memtables = version->memtables,
        .memtable_count = version->memtable_count,
        .sstables = version->by_token,
        .sstable_count = version->sstable_count,
        .run_count = version->run_count,
        .indexer = indexer,
        .cmd = cmd,
        .memory_max = memory < SORT_BYTES_MAX ? (size_t)memory : SORT_BYTES_MAX,
        .on_corrupt = handle_corrupt_component,
        .ctx = table,
    };
}

static bool has_empty_range(const struct model_read *cmd)
{
    return !cmd->pkey.len && cmd->token_after >= cmd->token_upto;
}

int lsm_index_estimate_rows(struct lsm_table *table, const struct model_read *cmd, uint64_t *counts,
                            struct base_err *err)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct lsmi_version *version = lsmi_version_acquire(table);
    const struct lsmi_lookup_config config =
        make_lookup_config(table, version, cmd, desc->desc.indexer);
    for (size_t i = 0; i < cmd->filter_count; i++)
        counts[i] = UINT64_MAX;
    const int rc = config.indexer && !has_empty_range(cmd)
                       ? lsmi_index_estimate_filters(&config, counts, err)
                       : BASE_OK;
    lsmi_version_release(version);
    lsmi_desc_release(desc);
    return rc;
}

/* Returns whether the index `id` may have the term with this key, or is missing for some data. */
static bool may_have_term(const struct lsmi_version *version, uint32_t id, struct base_slice term)
{
    bool may = false;
    for (size_t i = 0; !may && i < version->sstable_count; i++) {
        struct lsm_sstable *component = lsmi_component_find(version->sstables[i], id);
        may = !component || !atomic_load_explicit(&component->filter, memory_order_acquire) ||
              lsmi_sst_may_contain(component, term);
        lsmi_sst_release(component);
    }

    for (size_t i = 0; !may && i < version->memtable_count; i++) {
        struct lsmi_memtable *mt = version->memtables[i];
        struct base_slice key;
        size_t index = 0;
        may = !lsmi_indexer_has_index(mt->indexer, id);
        while (!may && model_indexer_id(mt->indexer, index) != id)
            index++;
        for (unsigned shard = 0; !may && shard < mt->shard_count; shard++)
            may = lsmi_mt_index_read_page(mt, shard, index, term, term.len, false, &key, 1);
    }
    return may;
}

bool lsmi_index_read_is_empty(struct lsm_table *table, const struct model_read *cmd)
{
    if (cmd->filter_count != 1 || cmd->rank || cmd->no_index || cmd->row_keys.len)
        return false;

    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct model_indexer *indexer = desc->desc.indexer;
    struct model_index_lookup lookup = {0};
    struct model_range keys;
    struct base_arena arena;

    base_arena_init(&arena);
    const bool is_empty = indexer &&
                          model_indexer_find_lookup(indexer, cmd, 0, &arena, &lookup) == BASE_OK &&
                          lookup.ranges && model_index_lookup_is_single(&lookup) &&
                          lsmi_index_get_key_range(lookup.ranges, &arena, &keys) == BASE_OK &&
                          !may_have_term(version, model_indexer_id(indexer, lookup.index), keys.lo);

    base_arena_fini(&arena);
    lsmi_version_release(version);
    lsmi_desc_release(desc);
    return is_empty;
}

static int read_entry(struct lsmi_lookahead *a, struct lsmi_found_entry *out, struct base_err *err)
{
    struct lsmi_row_keys *row_keys = BASE_CONTAINER(a, struct lsmi_index_read, ahead)->row_keys;
    out->term = (struct base_slice){0};
    return row_keys->next(row_keys, &out->key, &out->is_end, err);
}

/* Returns the read's spare or a new index read, ready for `cmd`, or NULL if memory runs out. */
static struct lsmi_index_read *take_index_read(struct lsmi_read *s, const struct model_read *cmd)
{
    struct lsmi_index_read *r = s->spare_indexed;
    if (!r) {
        if (!(r = calloc(1, sizeof *r)))
            return NULL;
        base_buf_init(&r->next_buf, (size_t)1 << 20);
        base_buf_init(&r->pkey, (size_t)1 << 20);
        base_buf_init(&r->static_row, (size_t)1 << 31);
        base_buf_init(&r->keys, (size_t)1 << 30);
    }

    s->spare_indexed = NULL;
    r->cmd = cmd;
    r->ahead = (struct lsmi_lookahead){s, cmd, read_entry, cmd->row_limit, .arena = r->ahead.arena};
    r->has_next = r->ended = r->in_partition = r->reads_whole_token = false;
    r->partition_cmd = *cmd;
    r->partition_cmd.filters = NULL;
    r->partition_cmd.filter_count = 0;
    return r;
}

/* Fixes the state of the memtables, and lists the columns that are requested or filtered on. */
static bool prepare_index_read(struct lsmi_index_read *r, const struct lsmi_read *s)
{
    const struct model_read *cmd = r->cmd;
    if (!(r->seq = base_arena_alloc(&r->arena, s->version->memtable_count * sizeof *r->seq)))
        return false;

    /* Without a snapshot of the store, the memtables' current sequence numbers define one. */
    for (size_t i = 0; i < s->version->memtable_count; i++) {
        if (s->seq[0] == LSMI_SEQ_PRESENT)
            lsmi_memtable_take_snapshot(s->version->memtables[i], r->seq[i]);
        else
            memcpy(r->seq[i], s->seq, sizeof s->seq);
    }

    if (!cmd->omits_values || !cmd->columns || !cmd->filter_count)
        return true;
    uint32_t *ids =
        base_arena_alloc(&r->arena, (cmd->column_count + cmd->filter_count) * sizeof *ids);
    r->partition_cmd.columns = ids;
    r->partition_cmd.column_count = ids ? model_read_list_needed_columns(cmd, ids) : 0;
    return ids != NULL;
}

/* Sets r->row_keys from the command's rank or filters, unless a scan is cheaper. */
static int choose_row_keys(struct lsmi_index_read *r, struct lsmi_read *s,
                           struct model_indexer *indexer, struct base_err *err)
{
    struct lsmi_lookup_config config = make_lookup_config(s->table, s->version, r->cmd, indexer);
    config.seq = (const uint64_t(*)[LSMI_SHARDS_MAX])r->seq;
    config.spare = &r->spare_lookup;
    r->indexer = model_indexer_acquire(indexer);

    if (r->cmd->rank)
        BASE_TRY(lsmi_read_select_by_rank(s, &config, &r->arena, &r->row_keys, err));
    if (indexer && !r->row_keys && !s->options.keep_tombstones)
        return lsmi_row_keys_by_filters(&config, &r->arena, &r->row_keys, err);
    return BASE_OK;
}

int lsmi_index_read_open(struct lsmi_read *s, struct lsmi_desc *desc, const struct model_read *cmd,
                         struct base_err *err)
{
    if (has_empty_range(cmd))
        return BASE_OK;
    struct lsmi_index_read *r = s->indexed = take_index_read(s, cmd);
    if (!r)
        return base_err_no_memory(err, "read by index");

    const int rc = !prepare_index_read(r, s) ? base_err_no_memory(err, "read by index")
                   : desc                    ? choose_row_keys(r, s, desc->desc.indexer, err)
                          : lsmi_row_keys_from_list(cmd, cmd->row_keys, &r->row_keys, err);
    if (rc != BASE_OK || !r->row_keys)
        lsmi_index_read_close(s);
    return rc;
}

void lsmi_index_read_close(struct lsmi_read *s)
{
    struct lsmi_index_read *r = s->spare_indexed = s->indexed;
    s->indexed = NULL;
    if (r->row_keys)
        r->row_keys->close(r->row_keys);
    model_indexer_release(r->indexer);
    r->row_keys = NULL;
    r->indexer = NULL;

    if (r->arena.size_bytes + r->ahead.arena.size_bytes + r->next_buf.cap + r->static_row.cap +
            r->keys.cap + r->range_cap * sizeof *r->ranges >
        KEPT_BYTES_MAX) {
        lsmi_index_read_free(r);
        s->spare_indexed = NULL;
        return;
    }
    base_arena_reset(&r->arena);
}

void lsmi_index_read_free(struct lsmi_index_read *r)
{
    if (!r)
        return;

    lsmi_term_lookup_free(r->spare_lookup);
    base_arena_fini(&r->arena);
    base_arena_fini(&r->ahead.arena);
    base_buf_fini(&r->next_buf);
    base_buf_fini(&r->pkey);
    base_buf_fini(&r->static_row);
    base_buf_fini(&r->keys);
    free(r->ranges);
    free(r);
}

/* Row keys. */

/* Loads the next row key into r->next, unless one is already there. The key is copied, because the
 * iterator may advance while it is in use. */
static int peek_row_key(struct lsmi_index_read *r, struct base_err *err)
{
    if (r->has_next || r->ended)
        return BASE_OK;
    struct lsmi_found_entry entry;
    BASE_TRY(lsmi_lookahead_next(&r->ahead, &entry, err));
    if ((r->ended = entry.is_end))
        return BASE_OK;
    if (lsmi_row_key_copy(&entry.key, &r->next_buf, &r->next) != BASE_OK)
        return base_err_no_memory(err, "read by index");
    r->has_next = true;
    return BASE_OK;
}

/* Adds the row `ckey` to the current batch. Returns false if memory runs out. */
static bool add_row_to_batch(struct lsmi_index_read *r, struct base_slice ckey)
{
    if (base_array_reserve((void **)&r->ranges, &r->range_cap, r->range_count + 1,
                           sizeof *r->ranges) != BASE_OK)
        return false;
    r->ranges[r->range_count++].lo.len = ckey.len; /* the address is known when the batch is full */
    return base_buf_put_slice(&r->keys, ckey) == BASE_OK;
}

/* Collects the next row keys of the partition r->pkey into r->ranges. Sets `reads_whole_partition`
 * if a key refers to the whole partition, or if there are too many keys for a reversed read. */
static int collect_row_batch(struct lsmi_index_read *r, struct base_err *err)
{
    size_t max = r->cmd->reversed ? REVERSED_ROWS_MAX : BATCH_ROWS_MAX;
    base_buf_reset(&r->keys);
    r->range_count = 0;

    while (!r->reads_whole_partition) {
        BASE_TRY(peek_row_key(r, err));
        if (!r->has_next || !base_slice_equal(r->next.pkey, base_buf_view(&r->pkey)))
            break;
        if (r->range_count == max && !r->cmd->reversed)
            break;

        r->reads_whole_partition = r->next.ckey.len == 0 || r->range_count == max;
        if (!r->reads_whole_partition && model_slices_contain(&r->cmd->slices, r->next.ckey) &&
            !add_row_to_batch(r, r->next.ckey))
            return base_err_no_memory(err, "read by index");
        r->has_next = false;
    }

    for (size_t i = 0, at = 0; i < r->range_count; i++) {
        struct base_slice key = {r->keys.data + at, r->ranges[i].lo.len};
        r->ranges[i] = (struct model_range){key, key};
        at += key.len;
    }
    return BASE_OK;
}

/* Skips the remaining row keys of the current partition or, if `token` is true, all row keys whose
 * token is `skipped_token`. */
static int skip_row_keys(struct lsmi_index_read *r, bool token, int64_t skipped_token,
                         struct base_err *err)
{
    for (;;) {
        BASE_TRY(peek_row_key(r, err));
        if (!r->has_next)
            return BASE_OK;
        if (token ? r->next.token != skipped_token
                  : !base_slice_equal(r->next.pkey, base_buf_view(&r->pkey)))
            return BASE_OK;
        r->has_next = false;
    }
}

/* Partitions. */

/* Reopens the merge's sources for the command `partition_cmd`, at the read's snapshot. */
static int reopen_sources(struct lsmi_index_read *r, struct lsmi_read *s, struct base_err *err)
{
    lsmi_read_close_sources(s);
    return lsmi_read_open_sources(s, &r->partition_cmd, (const uint64_t(*)[LSMI_SHARDS_MAX])r->seq,
                                  err);
}

/* Reads the next partition header from the merge. Unless `reads_whole_token` is set, the header is
 * copied, because the merge is refilled while the partition is being read. */
static int read_partition_header(struct lsmi_index_read *r, struct lsmi_read *s,
                                 struct model_partition *out, struct base_err *err)
{
    BASE_TRY(s->merge->ops->partition(s->merge, out, err));
    if (out->pkey.len == 0 || r->reads_whole_token)
        return BASE_OK;
    if (base_buf_set(&r->static_row, out->static_row) != BASE_OK)
        return base_err_no_memory(err, "read by index");
    out->static_row = base_buf_view(&r->static_row);
    out->pkey = base_buf_view(&r->pkey);
    return BASE_OK;
}

/* Returns whether the row key's partition is within the command. The row keys are already
 * restricted by token, but several partitions may share a token, so the partition key is compared
 * too. A row key without a partition key stands for all partitions of its token, and always
 * passes. */
static bool is_in_range(const struct lsmi_index_read *r, const struct lsm_row_key *row_key)
{
    const struct model_read *cmd = r->cmd;
    if (!row_key->pkey.len)
        return true;
    if (cmd->pkey.len)
        return base_slice_equal(row_key->pkey, cmd->pkey);
    return !cmd->start_pkey.len || base_slice_compare(row_key->pkey, cmd->start_pkey) >= 0;
}

/* Starts reading all partitions of the next row key's token, and skips that token's other row
 * keys. */
static int begin_token(struct lsmi_index_read *r, struct lsmi_read *s, struct base_err *err)
{
    int64_t token = r->next.token;
    r->has_next = false;
    BASE_TRY(skip_row_keys(r, true, token, err));
    r->partition_cmd.pkey = r->cmd->pkey;
    r->partition_cmd.slices = r->cmd->slices;
    if (!r->partition_cmd.pkey.len) {
        r->partition_cmd.token_after = token - 1;
        r->partition_cmd.token_upto = token;
    }
    r->reads_whole_token = true;
    return reopen_sources(r, s, err);
}

/* Starts reading the partition of the next row key: its first batch of rows, or all of it. */
static int begin_partition(struct lsmi_index_read *r, struct lsmi_read *s, struct base_err *err)
{
    if (base_buf_set(&r->pkey, r->next.pkey) != BASE_OK)
        return base_err_no_memory(err, "read by index");
    r->reads_whole_partition = r->reads_whole_token = false;
    BASE_TRY(collect_row_batch(r, err));
    if (r->reads_whole_partition)
        BASE_TRY(skip_row_keys(r, false, 0, err));
    r->partition_cmd.pkey = base_buf_view(&r->pkey);
    r->partition_cmd.slices = r->reads_whole_partition
                                  ? r->cmd->slices
                                  : (struct model_slices){r->ranges, r->range_count};
    return r->reads_whole_partition || r->range_count ? reopen_sources(r, s, err) : BASE_OK;
}

int lsmi_index_read_partition(struct lsmi_index_read *r, struct lsmi_read *s,
                              struct model_partition *out, struct base_err *err)
{
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    const bool skips_rest = r->in_partition && !r->reads_whole_token;
    r->in_partition = false;
    if (skips_rest)
        BASE_TRY(skip_row_keys(r, false, 0, err));

    while (out->pkey.len == 0) { /* if the rows no longer exist, try the next keys */
        if (r->reads_whole_token) {
            BASE_TRY(read_partition_header(r, s, out, err));
            r->reads_whole_token = out->pkey.len > 0;
            continue;
        }

        BASE_TRY(peek_row_key(r, err));
        if (!r->has_next)
            return BASE_OK;
        if (!is_in_range(r, &r->next)) {
            r->has_next = false;
        } else if (r->next.pkey.len == 0) {
            BASE_TRY(begin_token(r, s, err));
        } else {
            BASE_TRY(begin_partition(r, s, err));
            if (r->reads_whole_partition || r->range_count > 0)
                BASE_TRY(read_partition_header(r, s, out, err));
        }
    }

    r->in_partition = true;
    return BASE_OK;
}

int lsmi_index_read_next(struct lsmi_index_read *r, struct lsmi_read *s, struct model_item *out,
                         struct base_err *err)
{
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    while (r->in_partition) {
        BASE_TRY(s->merge->ops->next(s->merge, out, err));
        if (out->kind != MODEL_ITEM_END)
            return BASE_OK;
        if (r->reads_whole_token || r->reads_whole_partition || r->cmd->reversed)
            break;

        BASE_TRY(collect_row_batch(r, err)); /* the partition's next batch of row keys */
        /* A row key for the whole partition sorts first, so begin_partition() would have seen
         * it. */
        BASE_ASSERT(!r->reads_whole_partition);
        if (r->range_count == 0)
            break;

        struct model_partition head;
        r->partition_cmd.slices = (struct model_slices){r->ranges, r->range_count};
        BASE_TRY(reopen_sources(r, s, err));
        BASE_TRY(s->merge->ops->partition(s->merge, &head, err));
    }

    r->in_partition = r->in_partition && r->reads_whole_token;
    return BASE_OK;
}
