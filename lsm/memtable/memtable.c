/* Memtable write path (lsm/memtable/memtable.h). The read path is in source.c.
 *
 * Invariants:
 *  1. A version's `seq` is never less than that of its predecessor.
 *  2. No version has a `seq` above the shard's, except while a batch is being applied under the
 *     write lock.
 *  3. A row whose `head` is NULL and a partition without any version are invisible to readers. A
 *     rollback leaves these behind.
 *  4. The bytes reachable from a version are immutable, so readers use them without the lock.
 *  5. A write merges only those parts of a row that are small, or not much larger than what it has
 *     merged so far. Parts thus grow geometrically. Writes of n bytes in all take O(n log n) bytes,
 *     whatever the size of the row, and most rows are whole. */
#include "lsm/memtable/memtable.h"
#include "lsm/core/large_rows.h"
#include "lsm/memtable/sketches.h"
#include "model/row/mutation.h"

/* Undo list entry: identifies a version chain that received a new version. */
struct lsmi_mt_undo {
    struct lsmi_mt_undo *prev;
    struct lsmi_row_version **slot;
};

#define ROW_SIZE_MAX ((size_t)1 << 30)
enum { SMALL_PART_SIZE = 256 };

struct lsmi_memtable *lsmi_memtable_new(unsigned shard_count, _Atomic uint64_t *size_total,
                                        struct model_indexer *indexer)
{
    BASE_ASSERT(shard_count == 1 || shard_count == LSMI_SHARDS_MAX);
    size_t size = sizeof(struct lsmi_memtable) + shard_count * sizeof(struct lsmi_mt_shard);
    struct lsmi_memtable *mt = calloc(1, size);
    if (!mt)
        return NULL;

    atomic_init(&mt->refs, 1);
    mt->shard_count = shard_count;
    mt->size_total = size_total;
    atomic_init(&mt->log_from, UINT64_MAX);
    atomic_init(&mt->ts_min, INT64_MAX);
    atomic_init(&mt->local_s_max, INT64_MIN);

    pthread_rwlockattr_t attr;
    pthread_rwlockattr_init(&attr);
    /* Prefer writers, so that readers cannot starve them. */
    pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    for (unsigned i = 0; i < shard_count; i++) {
        pthread_rwlock_init(&mt->shards[i].lock, &attr);
        base_arena_init(&mt->shards[i].arena);
        base_buf_init(&mt->shards[i].scratch, ROW_SIZE_MAX);
    }
    pthread_rwlockattr_destroy(&attr);

    if (indexer && !lsmi_mt_indexes_new(mt, indexer)) {
        lsmi_memtable_release(mt);
        return NULL;
    }
    return mt;
}

struct lsmi_memtable *lsmi_memtable_acquire(struct lsmi_memtable *mt)
{
    int before = atomic_fetch_add_explicit(&mt->refs, 1, memory_order_relaxed);
    BASE_ASSERT(before > 0);
    return mt;
}

bool lsmi_memtable_try_acquire(struct lsmi_memtable *mt)
{
    int refs = atomic_load(&mt->refs);
    while (refs > 0 && !atomic_compare_exchange_weak(&mt->refs, &refs, refs + 1))
        continue;
    return refs > 0;
}

void lsmi_memtable_release(struct lsmi_memtable *mt)
{
    if (!mt)
        return;
    int before = atomic_fetch_sub_explicit(&mt->refs, 1, memory_order_acq_rel);
    BASE_ASSERT(before > 0);
    if (before > 1)
        return;

    if (mt->on_free)
        mt->on_free(mt->on_free_ctx);
    lsmi_mt_indexes_free(mt);
    for (unsigned i = 0; i < mt->shard_count; i++) {
        base_buf_fini(&mt->shards[i].scratch);
        base_arena_fini(&mt->shards[i].arena);
        pthread_rwlock_destroy(&mt->shards[i].lock);
    }
    if (mt->size_total)
        atomic_fetch_sub_explicit(mt->size_total, lsmi_memtable_size(mt), memory_order_relaxed);
    free(mt);
}

/* Returns the partition's shard. `pkey` begins with the token, whose top three bits select it. */
static struct lsmi_mt_shard *get_shard(struct lsmi_memtable *mt, struct base_slice pkey)
{
    return &mt->shards[lsmi_mt_shard_number(mt, pkey.data)];
}

/* Applying the parts of a mutation. The caller holds the shard's write lock. */

/* Returns the partition, inserting it if it is absent, or NULL if memory runs out. */
static struct lsmi_mt_partition *find_or_add_partition(struct lsmi_mt_shard *shard,
                                                       struct base_slice pkey)
{
    struct lsmi_btree_insertion_point spot;
    struct lsmi_btree_item *found = lsmi_btree_locate(&shard->partitions, pkey, &spot);
    if (found)
        return (struct lsmi_mt_partition *)(void *)found;
    struct lsmi_mt_partition *part = base_arena_alloc(&shard->arena, sizeof *part + pkey.len);
    if (!part || !lsmi_mt_filter_add(&shard->filter, &shard->arena, &shard->partitions,
                                     shard->partitions.count, pkey, false))
        return NULL;

    *part = (struct lsmi_mt_partition){.item = {(uint32_t)pkey.len, sizeof *part, 0}};
    memcpy(part->key, pkey.data, pkey.len);
    return lsmi_btree_insert(&shard->partitions, &shard->arena, &spot, &part->item) ? part : NULL;
}

/* Returns the row, inserting it without a version if it is absent, or NULL if memory runs out. */
static struct lsmi_mt_row *find_or_add_row(struct lsmi_mt_shard *shard,
                                           struct lsmi_mt_partition *part, struct base_slice ckey)
{
    struct lsmi_btree_insertion_point spot;
    /* Most partitions with many rows receive them in key order. */
    struct lsmi_btree_item *found = lsmi_btree_locate_end(&part->rows, ckey, &spot)
                                        ? NULL
                                        : lsmi_btree_locate(&part->rows, ckey, &spot);
    if (found)
        return (struct lsmi_mt_row *)(void *)found;
    struct lsmi_mt_row *row = base_arena_alloc(&shard->arena, sizeof *row + ckey.len);
    if (!row)
        return NULL;
    *row = (struct lsmi_mt_row){.item = {(uint32_t)ckey.len, sizeof *row, 0}};
    memcpy(row->key, ckey.data, ckey.len);
    if (!lsmi_btree_insert(&part->rows, &shard->arena, &spot, &row->item))
        return NULL;
    shard->row_count++;
    return row;
}

/* Pushes a copy of `bytes` as the newest version of the chain at *slot. `rest` may be NULL. */
static int version_push(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, uint64_t seq,
                        struct lsmi_row_version **slot, const void *bytes, size_t len,
                        const struct lsmi_row_version *rest)
{
    struct lsmi_mt_undo *undo = NULL;
    if (mt->shard_count == 1 && !(undo = base_arena_alloc(&shard->arena, sizeof *undo)))
        return BASE_E_NOMEM;
    struct lsmi_row_version *version =
        base_arena_alloc(&shard->arena, sizeof *version + len + (rest ? sizeof(void *) : 0));
    if (!version)
        return BASE_E_NOMEM;

    BASE_ASSERT(!*slot || (*slot)->seq <= seq);
    version->seq = seq;
    version->prev = *slot;
    version->len = (uint32_t)len;
    version->total_len = (uint32_t)len + (rest ? rest->total_len : 0);
    memcpy(version->bytes, bytes, len);
    if (rest)
        memcpy(version->bytes + len, &rest, sizeof(void *));
    *slot = version;

    if (undo) {
        *undo = (struct lsmi_mt_undo){shard->undo, slot};
        shard->undo = undo;
    }
    return BASE_OK;
}

static size_t count_parts(const struct lsmi_row_version *version)
{
    size_t count = 0;
    for (; version; version = lsmi_row_version_get_rest(version))
        count++;
    return count;
}

/* Pushes a version that adds `row` to the newest one at *slot (invariant 5). */
static int merge_row_version(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, uint64_t seq,
                             struct lsmi_row_version **slot, struct base_slice row)
{
    if (!*slot)
        return version_push(mt, shard, seq, slot, row.data, row.len, NULL);

    struct base_slice parts[LSMI_ROW_PARTS_MAX + 1];
    size_t count = 0, len = row.len;
    const struct lsmi_row_version *rest = *slot;
    const bool merges_all =
        len + rest->total_len > ROW_SIZE_MAX || count_parts(rest) == LSMI_ROW_PARTS_MAX;
    while (rest && (merges_all || rest->len <= SMALL_PART_SIZE || rest->len / 2 <= len)) {
        parts[count++] = base_slice(rest->bytes, rest->len);
        len += rest->len;
        rest = lsmi_row_version_get_rest(rest);
    }
    parts[count++] = row;

    base_buf_reset(&shard->scratch);
    BASE_TRY(model_row_merge(parts, count, MODEL_DELETION_NONE, &shard->scratch));
    if (shard->scratch.len == 0) /* an empty merge result needs no version */
        return BASE_OK;
    return version_push(mt, shard, seq, slot, shard->scratch.data, shard->scratch.len, rest);
}

/* Records the row whose newest version is `version`, which may be NULL, if it is large. */
static void note_row_size(struct lsmi_mt_shard *shard, struct base_slice pkey,
                          const struct lsmi_row_version *version)
{
    if (BASE_LIKELY(!version || version->total_len <= LSMI_LARGE_ROW_SIZE))
        return;

    base_buf_fini(&shard->scratch); /* the memtable's size does not include it */
    shard->large_row_tokens |= lsmi_get_token_bit(pkey);
    if (version->total_len > shard->large_row_size_max)
        shard->large_row_size_max = version->total_len;
}

/* Extends the bounds of the memtable's times. Writers of other shards may do so concurrently. */
static void note_times(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, int64_t ts_min,
                       int64_t ts_max, int64_t local_s)
{
    if (ts_max > atomic_load_explicit(&shard->ts_max, memory_order_relaxed))
        atomic_store_explicit(&shard->ts_max, ts_max, memory_order_relaxed);
    int64_t known = atomic_load_explicit(&mt->ts_min, memory_order_relaxed);
    while (BASE_UNLIKELY(ts_min < known) &&
           !atomic_compare_exchange_weak(&mt->ts_min, &known, ts_min))
        ;
    known = atomic_load_explicit(&mt->local_s_max, memory_order_relaxed);
    while (BASE_UNLIKELY(local_s > known) &&
           !atomic_compare_exchange_weak(&mt->local_s_max, &known, local_s))
        ;
}

static void note_row_times(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                           struct base_slice row)
{
    if (BASE_LIKELY(row.len >= MODEL_ROW_HEAD_LEN && !(row.data[0] & ~MODEL_ROW_LIVENESS))) {
        const int64_t ts = (int64_t)base_get_le64(row.data + 1);
        note_times(mt, shard, ts, ts, INT64_MAX);
        return;
    }
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    if (model_row_stats(row, &stats))
        note_times(mt, shard, stats.ts_min, stats.ts_max,
                   stats.permanent_count ? INT64_MAX : stats.local_s_max);
    else
        note_times(mt, shard, INT64_MIN, INT64_MAX, INT64_MAX);
}

/* Applies the mutation's partition tombstone, static row and range tombstones. */
static int apply_partition_data(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, uint64_t seq,
                                struct lsmi_mt_partition *part, const struct model_mutation *m)
{
    if (!part->extra) {
        part->extra = base_arena_zalloc(&shard->arena, sizeof *part->extra);
        if (!part->extra)
            return BASE_E_NOMEM;
    }

    struct lsmi_mt_extra *extra = part->extra;
    if (!model_deletion_is_none(m->deletion)) {
        struct model_deletion deletion = m->deletion;
        note_times(mt, shard, deletion.ts, deletion.ts, deletion.local_s);
        if (extra->deletion) {
            struct model_deletion old;
            memcpy(&old, extra->deletion->bytes, sizeof old);
            deletion = model_deletion_max(old, deletion);
        }
        BASE_TRY(version_push(mt, shard, seq, &extra->deletion, &deletion, sizeof deletion, NULL));
    }

    if (m->static_row.len) {
        note_row_times(mt, shard, m->static_row);
        BASE_TRY(merge_row_version(mt, shard, seq, &extra->static_row, m->static_row));
        note_row_size(shard, m->pkey, extra->static_row);
    }

    if (m->range_count == 0)
        return BASE_OK;
    const struct lsmi_mt_run *list = NULL;
    if (extra->ranges)
        memcpy(&list, extra->ranges->bytes, sizeof list);
    struct base_reader ranges = m->ranges;
    for (uint64_t i = 0; i < m->range_count; i++) {
        struct model_range_deletion range;
        if (!model_mutation_next_range(&ranges, &range))
            return BASE_E_CORRUPT;
        note_times(mt, shard, range.deletion.ts, range.deletion.ts, range.deletion.local_s);
        if (!(list = lsmi_mt_run_push(&shard->arena, list, &range)))
            return BASE_E_NOMEM;
    }
    return version_push(mt, shard, seq, &extra->ranges, &list, sizeof list, NULL);
}

/* Removes the versions added by a mutation that failed partway, which are those with sequence
 * number `seq`. A single-shard memtable finds them in its undo list. Other memtables have no such
 * list, so the mutation's partition and rows are looked up again. */
static void undo_partial_mutation(struct lsmi_mt_shard *shard, uint64_t seq,
                                  const struct model_mutation *m)
{
    for (; shard->undo && (*shard->undo->slot)->seq == seq; shard->undo = shard->undo->prev)
        *shard->undo->slot = (*shard->undo->slot)->prev;

    struct lsmi_mt_partition *part = (void *)lsmi_btree_find(&shard->partitions, m->pkey);
    if (!part)
        return;

    if (part->extra) {
        struct lsmi_row_version **slots[3] = {&part->extra->deletion, &part->extra->static_row,
                                              &part->extra->ranges};
        for (size_t i = 0; i < BASE_COUNT(slots); i++)
            while (*slots[i] && (*slots[i])->seq == seq)
                *slots[i] = (*slots[i])->prev;
    }

    struct base_reader rows = m->rows;
    struct base_slice ckey, bytes;
    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &bytes); i++) {
        struct lsmi_mt_row *row = (void *)lsmi_btree_find(&part->rows, ckey);
        while (row && row->head && row->head->seq == seq)
            row->head = row->head->prev;
    }
}

/* Adds all of the mutation's index keys and versions under the sequence number `seq`. */
static int shard_apply(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard, uint64_t seq,
                       struct lsmi_mt_partition *part, const struct model_mutation *m)
{
    if (shard->indexes)
        BASE_TRY(lsmi_mt_index_apply(mt, shard, m));
    if (!model_deletion_is_none(m->deletion) || m->static_row.len || m->range_count)
        BASE_TRY(apply_partition_data(mt, shard, seq, part, m));

    /* Equal rows, such as the tombstones of one DELETE, share their first version. An overlay needs
     * an entry in its undo list for each. */
    struct lsmi_row_version *shared = NULL;
    struct base_reader rows = m->rows;
    for (uint64_t i = 0; i < m->row_count; i++) {
        struct base_slice ckey, bytes;
        if (!model_mutation_next_row(&rows, &ckey, &bytes))
            return BASE_E_CORRUPT;
        struct lsmi_mt_row *row = find_or_add_row(shard, part, ckey);
        if (!row)
            return BASE_E_NOMEM;

        const bool is_new = !row->head;
        if (shared && is_new && base_slice_equal(bytes, base_slice(shared->bytes, shared->len))) {
            row->head = shared;
        } else {
            note_row_times(mt, shard, bytes);
            BASE_TRY(merge_row_version(mt, shard, seq, &row->head, bytes));
            shared = is_new && mt->shard_count > 1 ? row->head : NULL;
        }
        note_row_size(shard, m->pkey, row->head);
        if (shard->indexes)
            BASE_TRY(lsmi_mt_sketches_add(mt, shard, part, row, bytes));
    }
    return BASE_OK;
}

struct lsmi_mt_batch lsmi_mt_batch_begin(struct lsmi_memtable *mt, struct base_slice pkey)
{
    struct lsmi_mt_shard *shard = get_shard(mt, pkey);
    if (mt->shard_count > 1)
        pthread_rwlock_wrlock(&shard->lock);
    return (struct lsmi_mt_batch){.mt = mt,
                                  .shard = shard,
                                  .seq = atomic_load_explicit(&shard->seq, memory_order_relaxed),
                                  .size_before = shard->arena.size_bytes};
}

static int reject_key(const struct model_mutation *m, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "mutation: invalid partition key length of %zu bytes",
                        m->pkey.len);
}

int lsmi_mt_batch_add(struct lsmi_mt_batch *batch, const struct model_mutation *m,
                      struct base_err *err)
{
    if (m->pkey.len <= 8)
        return reject_key(m, err);
    BASE_ASSERT(get_shard(batch->mt, m->pkey) == batch->shard);
    if (!batch->part || !base_slice_equal(lsmi_btree_key(&batch->part->item), m->pkey))
        batch->part = find_or_add_partition(batch->shard, m->pkey);
    int rc = batch->part ? shard_apply(batch->mt, batch->shard, batch->seq + 1, batch->part, m)
                         : BASE_E_NOMEM;
    if (rc != BASE_OK) {
        undo_partial_mutation(batch->shard, batch->seq + 1, m);
        return base_err_explain(err, rc, "memtable");
    }
    batch->seq++;
    return BASE_OK;
}

void lsmi_mt_batch_publish(struct lsmi_mt_batch *batch)
{
    struct lsmi_memtable *mt = batch->mt;
    struct lsmi_mt_shard *shard = batch->shard;
    atomic_store_explicit(&shard->seq, batch->seq, memory_order_release);
    size_t grown = shard->arena.size_bytes - batch->size_before;
    if (grown) { /* before the unlock, because readers skip a memtable of size 0 */
        atomic_fetch_add_explicit(&mt->size_bytes, grown, memory_order_relaxed);
        if (mt->size_total)
            atomic_fetch_add_explicit(mt->size_total, grown, memory_order_relaxed);
    }
    if (mt->shard_count > 1)
        pthread_rwlock_unlock(&shard->lock);
}

void lsmi_memtable_lock_shard(struct lsmi_memtable *mt, struct base_slice pkey,
                              uint64_t seq[LSMI_SHARDS_MAX])
{
    struct lsmi_mt_shard *shard = get_shard(mt, pkey);
    pthread_rwlock_rdlock(&shard->lock);
    seq[shard - mt->shards] = atomic_load_explicit(&shard->seq, memory_order_relaxed);
}

void lsmi_memtable_unlock_shard(struct lsmi_memtable *mt, struct base_slice pkey)
{
    pthread_rwlock_unlock(&get_shard(mt, pkey)->lock);
}

int lsmi_memtable_apply(struct lsmi_memtable *mt, const struct model_mutation *m,
                        struct base_err *err)
{
    if (m->pkey.len <= 8)
        return reject_key(m, err);
    struct lsmi_mt_batch batch = lsmi_mt_batch_begin(mt, m->pkey);
    int rc = lsmi_mt_batch_add(&batch, m, err);
    lsmi_mt_batch_publish(&batch);
    return rc;
}

void lsmi_memtable_rollback(struct lsmi_memtable *mt, uint64_t seq)
{
    BASE_ASSERT(mt->shard_count == 1);
    struct lsmi_mt_shard *shard = &mt->shards[0];
    BASE_ASSERT(seq <= shard->seq);
    for (; shard->undo; shard->undo = shard->undo->prev) {
        struct lsmi_row_version **slot = shard->undo->slot;
        BASE_ASSERT(*slot);
        if ((*slot)->seq <= seq)
            break;
        *slot = (*slot)->prev;
    }
    atomic_store_explicit(&shard->seq, seq, memory_order_relaxed);
}

void lsmi_memtable_count(struct lsmi_memtable *mt, uint64_t *partitions, uint64_t *rows)
{
    *partitions = *rows = 0;
    for (unsigned i = 0; i < mt->shard_count; i++) {
        struct lsmi_mt_shard *shard = &mt->shards[i];
        pthread_rwlock_rdlock(&shard->lock);
        *partitions += shard->partitions.count;
        *rows += shard->row_count;
        pthread_rwlock_unlock(&shard->lock);
    }
}

uint64_t lsmi_memtable_count_partition(struct lsmi_memtable *mt, struct base_slice pkey)
{
    struct lsmi_mt_shard *shard = get_shard(mt, pkey);
    pthread_rwlock_rdlock(&shard->lock);
    const struct lsmi_mt_partition *part = (void *)lsmi_btree_find(&shard->partitions, pkey);
    const uint64_t count = part ? part->rows.count : 0;
    pthread_rwlock_unlock(&shard->lock);
    return count;
}

int64_t lsmi_memtable_get_ts_max(const struct lsmi_memtable *mt)
{
    int64_t ts_max = 0;
    for (unsigned i = 0; i < mt->shard_count; i++) {
        const int64_t ts = atomic_load_explicit(&mt->shards[i].ts_max, memory_order_relaxed);
        ts_max = ts > ts_max ? ts : ts_max;
    }
    return ts_max;
}

static void chain_check(const struct lsmi_row_version *version, uint64_t seq)
{
    for (; version; version = version->prev) {
        BASE_ASSERT(version->seq <= seq);
        BASE_ASSERT(!version->prev || version->prev->seq <= version->seq);
        BASE_ASSERT(count_parts(version) <= LSMI_ROW_PARTS_MAX);
    }
}

void lsmi_memtable_check(struct lsmi_memtable *mt)
{
    for (unsigned i = 0; i < mt->shard_count; i++) {
        struct lsmi_mt_shard *shard = &mt->shards[i];
        pthread_rwlock_rdlock(&shard->lock);
        lsmi_btree_check(&shard->partitions);

        uint64_t rows = 0;
        struct lsmi_btree_cursor at;
        for (lsmi_btree_seek(&shard->partitions, (struct base_slice){0}, &at);
             lsmi_btree_get_current(&at); lsmi_btree_next(&at)) {
            struct lsmi_mt_partition *part = (void *)lsmi_btree_get_current(&at);
            BASE_ASSERT(get_shard(mt, lsmi_btree_key(&part->item)) == shard);
            BASE_ASSERT(lsmi_mt_filter_may_have(
                &shard->filter, lsmi_mt_filter_hash(lsmi_btree_key(&part->item), false)));
            lsmi_btree_check(&part->rows);
            rows += part->rows.count;

            if (part->extra) {
                chain_check(part->extra->deletion, shard->seq);
                chain_check(part->extra->static_row, shard->seq);
                chain_check(part->extra->ranges, shard->seq);
            }

            struct lsmi_btree_cursor row;
            for (lsmi_btree_seek(&part->rows, (struct base_slice){0}, &row);
                 lsmi_btree_get_current(&row); lsmi_btree_next(&row))
                chain_check(((struct lsmi_mt_row *)(void *)lsmi_btree_get_current(&row))->head,
                            shard->seq);
        }

        BASE_ASSERT(rows == shard->row_count);
        pthread_rwlock_unlock(&shard->lock);
    }
}
