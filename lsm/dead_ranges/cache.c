/* The cache of dead ranges (lsm/dead_ranges/cache.h): a sharded hash table with one entry for each
 * partition, and LRU eviction.
 *
 * Invariants, whenever the partition's shard lock in the active memtable is free:
 *  1. No row in entry->dead is live at or after entry->from_s.
 *  2. In the range of entry->tracked, only the rows whose keys have not been consumed can be live
 *     at or after entry->from_s, and none of them has a timestamp above `ts_max`.
 *  3. Every row that may have come to life since a watch was opened lies between the watch's
 *     `written_lo` and `written_hi`, or the watch has no entry.
 *  4. The first invariant holds for entry->agreed too. No write that may bring one of its rows to
 *     life has arrived since the snapshot in which that row's range was agreed. */
#include "lsm/dead_ranges/cache.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "base/assert_locked.h"
#include "base/container/hash_table.h"
#include "model/row/mutation.h"
#include "model/type/key.h"

enum { SHARD_COUNT = 8, FILTER_SIZE = 2048, WATCHES_MAX = 64 };

/* The rows of a range that a reader has found live, which are tracked until they are deleted. It is
 * a copy of a struct lsmi_live_rows. A deletion of the next row consumes its key. */
struct tracked_rows {
    size_t size; /* of this allocation */
    struct model_range range;
    struct base_reader keys;
    int64_t ts_max;
    uint8_t bytes[];
};

struct lsmi_dead_entry {
    struct base_hash_entry link;
    TAILQ_ENTRY(lsmi_dead_entry) in_lru;
    struct base_uuid table_id;
    struct lsmi_range_set dead, agreed;
    uint64_t scope;               /* of `agreed` */
    struct tracked_rows *tracked; /* may be NULL */
    int64_t from_s;
    struct lsmi_dead_watch *watches;
    size_t watch_count;
    size_t size; /* bytes charged to the shard */
    size_t pkey_len;
    uint8_t pkey[];
};

struct lsmi_dead_shard {
    pthread_mutex_t lock;
    struct lsmi_dead_cache *cache;
    struct base_hash_table entries;
    TAILQ_HEAD(, lsmi_dead_entry) lru; /* least recently used first */
    size_t size;
    /* Scratch memory. */
    struct lsmi_range_set scratch, found;
    struct base_buf lo, hi;
};

struct lsmi_dead_cache {
    size_t shard_size_max;
    struct lsmi_dead_shard shards[SHARD_COUNT];
    /* The number of entries for each remainder of the hash. It lets reads and writes of other
     * partitions avoid the lock. */
    atomic_uint filter[FILTER_SIZE];
};

struct lsmi_dead_cache *lsmi_dead_cache_new(size_t size_max)
{
    struct lsmi_dead_cache *cache = calloc(1, sizeof *cache);
    if (!cache)
        return NULL;
    cache->shard_size_max = size_max / SHARD_COUNT;
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct lsmi_dead_shard *shard = &cache->shards[i];
        pthread_mutex_init(&shard->lock, NULL);
        shard->cache = cache;
        TAILQ_INIT(&shard->lru);
        lsmi_range_set_init(&shard->scratch);
        lsmi_range_set_init(&shard->found);
        base_buf_init(&shard->lo, SIZE_MAX);
        base_buf_init(&shard->hi, SIZE_MAX);
    }
    return cache;
}

/* Entries. The caller holds the shard's lock. */

static uint64_t hash_partition(struct base_uuid table_id, struct base_slice pkey)
{
    return base_get_be64(pkey.data) ^ base_get_le64(table_id.bytes) ^
           base_get_le64(table_id.bytes + 8);
}

static struct lsmi_dead_entry *find_entry(struct lsmi_dead_shard *shard, struct base_uuid table_id,
                                          struct base_slice pkey)
{
    BASE_HASH_FOREACH_MATCH (struct lsmi_dead_entry, e, &shard->entries,
                             hash_partition(table_id, pkey), link) {
        if (base_uuid_equal(e->table_id, table_id) &&
            base_slice_equal(base_slice(e->pkey, e->pkey_len), pkey))
            return e;
    }
    return NULL;
}

static void remove_entry(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e)
{
    BASE_ASSERT_LOCKED(&shard->lock);

    for (struct lsmi_dead_watch *watch = e->watches; watch; watch = watch->next)
        watch->entry = NULL;
    atomic_fetch_sub_explicit(&shard->cache->filter[e->link.hash % FILTER_SIZE], 1,
                              memory_order_relaxed);
    base_hash_remove(&shard->entries, &e->link);
    TAILQ_REMOVE(&shard->lru, e, in_lru);
    shard->size -= e->size;
    lsmi_range_set_fini(&e->dead);
    lsmi_range_set_fini(&e->agreed);
    free(e->tracked);
    free(e);
}

/* Charges the entry's current size to the shard, and evicts other entries to make room. */
static void update_size(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e)
{
    shard->size -= e->size;
    e->size = sizeof *e + e->pkey_len + e->dead.bytes.cap + e->agreed.bytes.cap +
              (e->tracked ? e->tracked->size : 0);
    shard->size += e->size;
    while (shard->size > shard->cache->shard_size_max && shard->entries.count > 1)
        remove_entry(shard, TAILQ_FIRST(&shard->lru) == e ? TAILQ_NEXT(e, in_lru)
                                                          : TAILQ_FIRST(&shard->lru));
}

/* Returns the partition's entry, which is created if necessary, or NULL if memory runs out. */
static struct lsmi_dead_entry *find_or_add_entry(struct lsmi_dead_shard *shard,
                                                 struct base_uuid table_id, struct base_slice pkey)
{
    BASE_ASSERT_LOCKED(&shard->lock);

    struct lsmi_dead_entry *e = find_entry(shard, table_id, pkey);
    if (e || !(e = malloc(sizeof *e + pkey.len)))
        return e;
    *e = (struct lsmi_dead_entry){.table_id = table_id, .from_s = INT64_MIN, .pkey_len = pkey.len};
    memcpy(e->pkey, pkey.data, pkey.len);
    lsmi_range_set_init(&e->dead);
    lsmi_range_set_init(&e->agreed);
    base_hash_insert(&shard->entries, &e->link, hash_partition(table_id, pkey));
    atomic_fetch_add_explicit(&shard->cache->filter[e->link.hash % FILTER_SIZE], 1,
                              memory_order_relaxed);
    TAILQ_INSERT_TAIL(&shard->lru, e, in_lru);
    update_size(shard, e);
    return e;
}

static struct lsmi_dead_shard *lock_shard(struct lsmi_dead_cache *cache, struct base_slice pkey)
{
    struct lsmi_dead_shard *shard = &cache->shards[pkey.data[0] % SHARD_COUNT];
    pthread_mutex_lock(&shard->lock);
    return shard;
}

void lsmi_dead_cache_free(struct lsmi_dead_cache *cache)
{
    for (size_t i = 0; cache && i < SHARD_COUNT; i++) {
        struct lsmi_dead_shard *shard = &cache->shards[i];
        pthread_mutex_lock(&shard->lock);
        while (TAILQ_FIRST(&shard->lru))
            remove_entry(shard, TAILQ_FIRST(&shard->lru));
        pthread_mutex_unlock(&shard->lock);

        BASE_ASSERT(shard->size == 0);
        base_hash_fini(&shard->entries);
        lsmi_range_set_fini(&shard->scratch);
        lsmi_range_set_fini(&shard->found);
        base_buf_fini(&shard->lo);
        base_buf_fini(&shard->hi);
        pthread_mutex_destroy(&shard->lock);
    }
    free(cache);
}

size_t lsmi_dead_cache_get_size(struct lsmi_dead_cache *cache)
{
    size_t size = 0;
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        pthread_mutex_lock(&cache->shards[i].lock);
        size += cache->shards[i].size;
        pthread_mutex_unlock(&cache->shards[i].lock);
    }
    return size;
}

void lsmi_dead_cache_forget_table(struct lsmi_dead_cache *cache, struct base_uuid table_id)
{
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct lsmi_dead_shard *shard = &cache->shards[i];
        pthread_mutex_lock(&shard->lock);
        for (struct lsmi_dead_entry *e = TAILQ_FIRST(&shard->lru), *next; e; e = next) {
            next = TAILQ_NEXT(e, in_lru);
            if (base_uuid_equal(e->table_id, table_id))
                remove_entry(shard, e);
        }
        pthread_mutex_unlock(&shard->lock);
    }
}

bool lsmi_dead_cache_may_have(struct lsmi_dead_cache *cache, struct base_uuid table_id,
                              struct base_slice pkey)
{
    return atomic_load_explicit(&cache->filter[hash_partition(table_id, pkey) % FILTER_SIZE],
                                memory_order_relaxed) != 0;
}

void lsmi_dead_cache_admit(struct lsmi_dead_cache *cache, struct base_uuid table_id,
                           struct base_slice pkey)
{
    struct lsmi_dead_shard *shard = lock_shard(cache, pkey);
    find_or_add_entry(shard, table_id, pkey);
    pthread_mutex_unlock(&shard->lock);
}

/* Rows that are about to be deleted. */

/* Sets *key to the next tracked row, and returns a reader for the keys after it. *key is empty if
 * all rows have been deleted. */
static struct base_reader peek_tracked_row(const struct tracked_rows *tracked,
                                           struct base_slice *key)
{
    struct base_reader in = tracked->keys;
    if (!base_reader_left(&in) || !base_get_bytes(&in, key))
        *key = (struct base_slice){0};
    return in;
}

/* Adds the range before the first tracked row that is still live to the dead ranges. Frees the
 * tracked rows if none is left or if `is_final` is set. */
static void settle_tracked_rows(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e,
                                bool is_final)
{
    struct model_range range = e->tracked->range;
    struct base_slice next;
    peek_tracked_row(e->tracked, &next);
    if (next.len)
        range.hi = model_position_set(&shard->hi, next, MODEL_KEY_BEFORE)
                       ? base_buf_view(&shard->hi)
                       : range.lo;
    lsmi_range_set_add(&e->dead, range, &shard->scratch);
    if (is_final || !next.len) {
        free(e->tracked);
        e->tracked = NULL;
    }
    update_size(shard, e);
}

static void note_deleted_row(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e,
                             struct base_slice ckey, struct model_deletion deletion)
{
    struct base_slice next;
    const struct base_reader rest = peek_tracked_row(e->tracked, &next);
    if (deletion.ts < e->tracked->ts_max || !base_slice_equal(ckey, next))
        return;
    e->tracked->keys = rest;
    if (!base_reader_left(&rest))
        settle_tracked_rows(shard, e, true);
}

/* Writes. */

/* Extends the watch's written range over the rows from `lo` to `hi`. Returns false on NOMEM. */
static bool extend_written_range(struct lsmi_dead_watch *watch, struct base_slice lo,
                                 struct base_slice hi)
{
    const bool is_empty = watch->written_lo.len == 0;
    if ((is_empty || base_slice_compare(lo, base_buf_view(&watch->written_lo)) < 0) &&
        !model_position_set(&watch->written_lo, lo, MODEL_KEY_BEFORE))
        return false;
    return (!is_empty && base_slice_compare(hi, base_buf_view(&watch->written_hi)) < 0) ||
           model_position_set(&watch->written_hi, hi, MODEL_KEY_AFTER);
}

static struct model_range get_written_range(const struct lsmi_dead_watch *watch)
{
    return (struct model_range){base_buf_view(&watch->written_lo),
                                base_buf_view(&watch->written_hi)};
}

static bool ranges_overlap(struct model_range a, struct model_range b)
{
    return base_slice_compare(a.lo, b.hi) < 0 && base_slice_compare(b.lo, a.hi) < 0;
}

/* Records that a row may be live. Returns false on NOMEM; the entry must then be removed. */
static bool note_live_row(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e,
                          struct base_slice ckey)
{
    for (struct lsmi_dead_watch *watch = e->watches; watch; watch = watch->next)
        if (!extend_written_range(watch, ckey, ckey))
            return false;
    if (e->tracked && ranges_overlap(e->tracked->range, (struct model_range){ckey, ckey}))
        settle_tracked_rows(shard, e, true);
    if (!lsmi_range_set_contains(&e->dead, ckey) && !lsmi_range_set_contains(&e->agreed, ckey))
        return true;
    if (!model_position_set(&shard->lo, ckey, MODEL_KEY_BEFORE) ||
        !model_position_set(&shard->hi, ckey, MODEL_KEY_AFTER))
        return false;
    const struct model_range row = {base_buf_view(&shard->lo), base_buf_view(&shard->hi)};
    lsmi_range_set_subtract(&e->dead, row, &shard->scratch);
    lsmi_range_set_subtract(&e->agreed, row, &shard->scratch);
    update_size(shard, e);
    return true;
}

/* Returns false if the entry must be removed. Tombstones cannot bring a row to life, and the static
 * row is in no range, so only the mutation's rows matter. */
static bool note_rows(struct lsmi_dead_shard *shard, struct lsmi_dead_entry *e,
                      const struct model_mutation *m)
{
    struct base_reader in = m->rows;
    for (uint64_t i = 0; i < m->row_count; i++) {
        struct base_slice ckey, encoded;
        struct model_row row;
        if (!model_mutation_next_row(&in, &ckey, &encoded) || !ckey.len ||
            !model_row_decode(encoded, &row))
            return false;
        if ((row.flags & MODEL_ROW_LIVENESS) || row.cells.len) {
            if (!note_live_row(shard, e, ckey))
                return false;
        } else if (e->tracked) {
            note_deleted_row(shard, e, ckey, row.deletion);
        }
    }
    return true;
}

void lsmi_dead_cache_note_write(struct lsmi_dead_cache *cache, const struct model_mutation *m)
{
    if (BASE_LIKELY(!lsmi_dead_cache_may_have(cache, m->table_id, m->pkey)))
        return;
    struct lsmi_dead_shard *shard = lock_shard(cache, m->pkey);
    struct lsmi_dead_entry *e = find_entry(shard, m->table_id, m->pkey);
    if (e && !note_rows(shard, e, m))
        remove_entry(shard, e);
    pthread_mutex_unlock(&shard->lock);
}

/* Watches. */

void lsmi_dead_watch_init(struct lsmi_dead_watch *watch)
{
    *watch = (struct lsmi_dead_watch){0};
    base_buf_init(&watch->written_lo, SIZE_MAX);
    base_buf_init(&watch->written_hi, SIZE_MAX);
}

void lsmi_dead_watch_fini(struct lsmi_dead_watch *watch)
{
    BASE_ASSERT(!watch->shard);
    base_buf_fini(&watch->written_lo);
    base_buf_fini(&watch->written_hi);
}

bool lsmi_dead_watch_open(struct lsmi_dead_watch *watch, struct lsmi_dead_cache *cache,
                          const struct lsmi_dead_query *query, struct lsmi_range_set *ranges)
{
    const struct model_range own = query->uncommitted;
    base_buf_reset(&watch->written_lo);
    base_buf_reset(&watch->written_hi);
    if (own.lo.len && !extend_written_range(watch, own.lo, own.hi))
        return false;

    struct lsmi_dead_shard *shard = lock_shard(cache, query->pkey);
    struct lsmi_dead_entry *e = query->admits
                                    ? find_or_add_entry(shard, query->table_id, query->pkey)
                                    : find_entry(shard, query->table_id, query->pkey);
    if (e) {
        TAILQ_REMOVE(&shard->lru, e, in_lru);
        TAILQ_INSERT_TAIL(&shard->lru, e, in_lru);
        if (e->tracked)
            settle_tracked_rows(shard, e, false);

        lsmi_range_set_clear(ranges);
        if (query->now_s >= e->from_s && (!query->scope || query->scope == e->scope))
            lsmi_range_set_copy(ranges, query->scope ? &e->agreed : &e->dead);
        lsmi_range_set_subtract(ranges, get_written_range(watch), &shard->scratch);

        watch->shard = shard;
        watch->entry = e->watch_count < WATCHES_MAX ? e : NULL;
        if (watch->entry) {
            watch->next = e->watches;
            e->watches = watch;
            e->watch_count++;
        }
    }

    pthread_mutex_unlock(&shard->lock);
    return e != NULL;
}

void lsmi_dead_watch_close(struct lsmi_dead_watch *watch)
{
    if (!watch->shard)
        return;
    pthread_mutex_lock(&watch->shard->lock);
    if (watch->entry) {
        struct lsmi_dead_watch **link = &watch->entry->watches;
        while (*link != watch)
            link = &(*link)->next;
        *link = watch->next;
        watch->entry->watch_count--;
    }
    pthread_mutex_unlock(&watch->shard->lock);
    watch->shard = NULL;
}

void lsmi_dead_watch_report_dead(struct lsmi_dead_watch *watch, struct model_range range,
                                 int64_t from_s, uint64_t scope)
{
    struct lsmi_dead_shard *shard = watch->shard;
    pthread_mutex_lock(&shard->lock);
    struct lsmi_dead_entry *e = watch->entry;
    if (e && scope && scope != e->scope) {
        lsmi_range_set_clear(&e->agreed);
        e->scope = scope;
    }
    if (e) {
        lsmi_range_set_clear(&shard->found);
        lsmi_range_set_add(&shard->found, range, &shard->scratch);
        lsmi_range_set_subtract(&shard->found, get_written_range(watch), &shard->scratch);
        struct base_reader in = base_reader(base_buf_view(&shard->found.bytes));
        while (lsmi_range_set_next(&in, &range))
            lsmi_range_set_add(scope ? &e->agreed : &e->dead, range, &shard->scratch);
        e->from_s = from_s > e->from_s ? from_s : e->from_s;
        update_size(shard, e);
    }
    pthread_mutex_unlock(&shard->lock);
}

/* Copies `from` to *at, advances *at, and returns the copy. */
static struct base_slice copy_slice(uint8_t **at, struct base_slice from)
{
    const struct base_slice copy = base_slice(memcpy(*at, from.data, from.len), from.len);
    *at += from.len;
    return copy;
}

/* Returns a copy of `rows`, or NULL if memory runs out. */
static struct tracked_rows *copy_live_rows(const struct lsmi_live_rows *rows)
{
    const size_t size =
        sizeof(struct tracked_rows) + rows->range.lo.len + rows->range.hi.len + rows->keys.len;
    struct tracked_rows *tracked = malloc(size);
    if (!tracked)
        return NULL;
    uint8_t *at = tracked->bytes;
    tracked->size = size;
    tracked->range.lo = copy_slice(&at, rows->range.lo);
    tracked->range.hi = copy_slice(&at, rows->range.hi);
    tracked->keys = base_reader(copy_slice(&at, rows->keys));
    tracked->ts_max = rows->ts_max;
    return tracked;
}

void lsmi_dead_watch_report_live(struct lsmi_dead_watch *watch, const struct lsmi_live_rows *rows)
{
    struct lsmi_dead_shard *shard = watch->shard;
    struct tracked_rows *tracked = copy_live_rows(rows);
    pthread_mutex_lock(&shard->lock);
    struct lsmi_dead_entry *e = watch->entry;
    if (e && tracked && !ranges_overlap(rows->range, get_written_range(watch))) {
        if (e->tracked)
            settle_tracked_rows(shard, e, true);
        e->tracked = tracked;
        tracked = NULL;
        e->from_s = rows->from_s > e->from_s ? rows->from_s : e->from_s;
        update_size(shard, e);
    }
    pthread_mutex_unlock(&shard->lock);
    free(tracked);
}

size_t lsmi_dead_watch_get_keys_max(const struct lsmi_dead_watch *watch)
{
    return watch->shard->cache->shard_size_max / 2;
}
