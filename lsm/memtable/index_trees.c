/* Secondary index data of a memtable (lsm/memtable/memtable.h): one tree of keys per index and
 * shard. A key consists of a term (an indexed value) and the key of a row that contains it.
 *
 * A write is merged with the row that the memtable already holds, but keys are computed from the
 * incoming row only. This suffices because the other values of the merged row were indexed when
 * they arrived. Keys made stale by an update or a deletion remain until the memtable is freed, so
 * an index may return false positives. */
#include "lsm/core/index_key.h"
#include "lsm/memtable/memtable.h"
#include "model/row/index_terms.h"
#include "model/row/mutation.h"

struct item {
    struct lsmi_btree_item head;
    uint8_t key[];
};

bool lsmi_mt_indexes_new(struct lsmi_memtable *mt, struct model_indexer *indexer)
{
    size_t count = model_indexer_count(indexer);
    BASE_ASSERT(!mt->indexer && count > 0);
    for (unsigned i = 0; i < mt->shard_count; i++) {
        struct lsmi_mt_indexes *indexes =
            calloc(1, sizeof *indexes + count * sizeof indexes->by_position[0]);
        if (!indexes)
            return false;
        base_buf_init(&indexes->scratch, (size_t)1 << 30);
        base_buf_init(&indexes->key, (size_t)1 << 20);
        mt->shards[i].indexes = indexes;
    }
    mt->indexer = model_indexer_acquire(indexer);
    return true;
}

void lsmi_mt_indexes_free(struct lsmi_memtable *mt)
{
    for (unsigned i = 0; i < mt->shard_count; i++) {
        struct lsmi_mt_indexes *indexes = mt->shards[i].indexes;
        if (!indexes)
            continue;
        base_buf_fini(&indexes->scratch);
        base_buf_fini(&indexes->key);
        free(indexes);
        mt->shards[i].indexes = NULL;
    }
    model_indexer_release(mt->indexer);
    mt->indexer = NULL;
}

/* Adding keys. */

struct row_context {
    struct lsmi_mt_shard *shard;
    struct base_slice pkey, ckey; /* an empty `ckey` stands for the whole partition */
};

/* Inserts the key for a term of the current row into the tree of index number `index`, unless it is
 * present. */
static int add_key(void *ctx, size_t index, struct base_slice term)
{
    struct row_context *a = ctx;
    struct lsmi_mt_indexes *indexes = a->shard->indexes;
    struct lsmi_mt_index *own = &indexes->by_position[index];
    struct lsmi_btree *tree = &own->tree;
    struct lsmi_btree_insertion_point spot;
    base_buf_reset(&indexes->key);
    BASE_TRY(lsmi_index_put_term(term, &indexes->key));
    const size_t term_len = indexes->key.len;
    BASE_TRY(lsmi_index_put_row_key(a->pkey, a->ckey, &indexes->key));
    if (lsmi_btree_locate(tree, base_buf_view(&indexes->key), &spot))
        return BASE_OK;

    const struct base_slice term_key = {indexes->key.data, term_len};
    if (!lsmi_btree_adjoins_prefix(tree, &spot, term_key)) {
        if (!lsmi_mt_filter_add(&own->filter, &a->shard->arena, tree, own->term_count, term_key,
                                true))
            return BASE_E_NOMEM;
        own->term_count++;
    }

    struct item *item = base_arena_alloc(&a->shard->arena, sizeof *item + indexes->key.len);
    if (!item)
        return BASE_E_NOMEM;
    item->head = (struct lsmi_btree_item){(uint32_t)indexes->key.len, sizeof *item, 0};
    memcpy(item->key, indexes->key.data, indexes->key.len);
    return lsmi_btree_insert(tree, &a->shard->arena, &spot, &item->head) ? BASE_OK : BASE_E_NOMEM;
}

static int add_null_key(void *ctx, size_t index, struct base_slice term)
{
    const struct row_context *a = ctx;
    _Atomic uint32_t *count = &a->shard->indexes->by_position[index].null_count;
    if (*count > LSMI_INDEX_NULLS_MAX || ++*count > LSMI_INDEX_NULLS_MAX)
        return BASE_OK;
    return add_key(ctx, index, term);
}

int lsmi_mt_index_apply(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                        const struct model_mutation *m)
{
    struct row_context row_context = {.shard = shard, .pkey = m->pkey};
    struct model_index_emit emit = {add_key, &row_context, &shard->indexes->scratch};
    const struct model_index_emit emit_null = {add_null_key, &row_context, NULL};
    if (m->static_row.len || m->row_count)
        BASE_TRY(model_indexer_emit_key_terms(mt->indexer, m->pkey, &emit));
    BASE_TRY(model_indexer_emit_static_terms(mt->indexer, m->static_row, &emit));
    struct base_reader rows = m->rows;
    for (uint64_t i = 0; i < m->row_count; i++) {
        struct base_slice row;
        if (!model_mutation_next_row(&rows, &row_context.ckey, &row))
            return BASE_E_CORRUPT;
        BASE_TRY(model_indexer_emit_row_terms(mt->indexer, row_context.ckey, row, &emit));
        BASE_TRY(model_indexer_emit_null_terms(mt->indexer, row, &emit_null));
    }
    return BASE_OK;
}

/* Reading. */

size_t lsmi_mt_index_read_page(struct lsmi_memtable *mt, unsigned number, size_t index,
                               struct base_slice from, size_t term_len, bool after,
                               struct base_slice *out, size_t max)
{
    BASE_ASSERT(number < mt->shard_count && term_len <= from.len);
    struct lsmi_mt_shard *shard = &mt->shards[number];
    struct lsmi_mt_index *own = &shard->indexes->by_position[index];
    if (term_len && !lsmi_mt_filter_may_have(
                        &own->filter, lsmi_mt_filter_hash(base_slice(from.data, term_len), true)))
        return 0;

    struct lsmi_btree_cursor cursor;
    size_t n = 0;
    pthread_rwlock_rdlock(&shard->lock);
    if (lsmi_btree_seek(&own->tree, from, &cursor) && after)
        lsmi_btree_next(&cursor);
    for (struct lsmi_btree_item *item; n < max && (item = lsmi_btree_get_current(&cursor));
         lsmi_btree_next(&cursor)) {
        const struct base_slice key = lsmi_btree_key(item);
        if (term_len && (key.len < term_len || memcmp(key.data, from.data, term_len)))
            break;
        out[n++] = key;
    }
    pthread_rwlock_unlock(&shard->lock);
    return n;
}

struct base_slice lsmi_mt_index_get_neighbour(struct lsmi_memtable *mt, unsigned number,
                                              size_t index, struct base_slice key, bool descending)
{
    struct lsmi_mt_shard *shard = &mt->shards[number];
    struct lsmi_btree_cursor cursor;
    pthread_rwlock_rdlock(&shard->lock);
    if (lsmi_btree_seek(&shard->indexes->by_position[index].tree, key, &cursor) && !descending)
        lsmi_btree_next(&cursor);
    const struct lsmi_btree_item *item =
        !descending || lsmi_btree_prev(&cursor) ? lsmi_btree_get_current(&cursor) : NULL;
    pthread_rwlock_unlock(&shard->lock);
    return item ? lsmi_btree_key(item) : (struct base_slice){0};
}

bool lsmi_mt_index_lists_all_nulls(struct lsmi_memtable *mt, size_t index)
{
    for (unsigned i = 0; i < mt->shard_count; i++)
        if (mt->shards[i].indexes->by_position[index].null_count > LSMI_INDEX_NULLS_MAX)
            return false;
    return true;
}

double lsmi_mt_index_estimate_keys(struct lsmi_memtable *mt, size_t index, struct model_range keys)
{
    double count = 0;
    for (struct lsmi_mt_shard *shard = mt->shards; shard < mt->shards + mt->shard_count; shard++) {
        pthread_rwlock_rdlock(&shard->lock);
        const struct lsmi_btree *tree = &shard->indexes->by_position[index].tree;
        count += tree->count * ((keys.hi.len ? lsmi_btree_estimate_position(tree, keys.hi) : 1) -
                                lsmi_btree_estimate_position(tree, keys.lo));
        pthread_rwlock_unlock(&shard->lock);
    }
    return count;
}
