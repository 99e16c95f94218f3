/* Fences (lsm/fence.h): adding, listing, saving and clearing them. A fence is a key range of a
 * table in which data may have been lost, and in which reads fail. It is pending while the corrupt
 * SSTable is still part of the table. It is salvaged once that file has been replaced by a copy of
 * its readable blocks.
 *
 * Invariants:
 *  1. Data leaves a table unread only through a salvage, whose manifest edit records the fences. A
 *     pending fence therefore need not be durable for reads to be correct: its file still exists,
 *     and a read that needs the block fails again.
 *  2. The version and the fences change under one hold of table->lock, and a read takes both under
 *     one, so no read sees a salvaged file without its fences.
 *  3. Every pending fence names an SSTable of the current version. */
#include "lsm/store_private.h"

#include <inttypes.h>

#include "base/assert_locked.h"
#include "base/log.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/salvage.h"

/* Sets of fences. */

struct lsm_fence lsmi_fence_make(struct base_uuid table_id, struct model_key_range keys,
                                 uint64_t sstable_id)
{
    if (model_key_bound_get_token(&keys.first) == INT64_MIN) /* no key has that token */
        keys.first = model_key_bound_begin_token(INT64_MIN + 1);
    if (model_key_bound_get_token(&keys.last) == INT64_MIN)
        keys.last = keys.first;
    return (struct lsm_fence){.table_id = table_id,
                              .first = model_key_bound_get_token(&keys.first),
                              .last = model_key_bound_get_token(&keys.last),
                              .sstable_id = sstable_id,
                              .keys = keys};
}

/* Returns the number of tokens between two fences; 0 if they touch or overlap. */
static uint64_t measure_gap(const struct lsm_fence *a, const struct lsm_fence *b)
{
    int64_t end = a->last < b->last ? a->last : b->last;
    int64_t start = a->first > b->first ? a->first : b->first;
    return start > end ? (uint64_t)start - (uint64_t)end - 1 : 0;
}

/* Removes item i and widens *fence to cover it. */
static void absorb_fence(struct lsmi_fences *fences, size_t i, struct lsm_fence *fence)
{
    const struct lsm_fence *other = &fences->items[i];
    fence->first = other->first < fence->first ? other->first : fence->first;
    fence->last = other->last > fence->last ? other->last : fence->last;
    model_key_range_extend(&fence->keys, &other->keys);
    fences->items[i] = fences->items[--fences->count];
}

int lsmi_fences_add(struct lsm_store *store, struct lsmi_fences *fences, struct lsm_fence fence)
{
    BASE_TRY(base_array_reserve((void **)&fences->items, &fences->cap, fences->count + 1,
                                sizeof *fences->items));

    size_t siblings = 0;
    for (size_t i = fences->count; i-- > 0;) {
        if (fences->items[i].sstable_id != fence.sstable_id)
            continue;
        if (model_key_range_touches(&fences->items[i].keys, &fence.keys))
            absorb_fence(fences, i, &fence);
        else
            siblings++;
    }

    /* The SSTable has too many fences, so the new one absorbs the nearest. */
    if (siblings >= LSM_FENCES_MAX) {
        size_t nearest = SIZE_MAX;
        for (size_t i = 0; i < fences->count; i++)
            if (fences->items[i].sstable_id == fence.sstable_id &&
                (nearest == SIZE_MAX || measure_gap(&fences->items[i], &fence) <
                                            measure_gap(&fences->items[nearest], &fence)))
                nearest = i;
        absorb_fence(fences, nearest, &fence);
        /* The widened fence may now touch others, so merge again. */
        return lsmi_fences_add(store, fences, fence);
    }

    fence.id = atomic_fetch_add(&store->last_fence_id, 1) + 1;
    fences->items[fences->count++] = fence;
    return BASE_OK;
}

void lsmi_fences_fini(struct lsmi_fences *fences)
{
    free(fences->items);
    *fences = (struct lsmi_fences){0};
}

int lsmi_fences_union(struct lsm_table *table, const struct lsmi_fences *lost,
                      struct lsmi_fences *next)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    *next = (struct lsmi_fences){0};
    int rc = base_array_reserve((void **)&next->items, &next->cap, table->salvaged.count + 1,
                                sizeof *next->items);
    for (; rc == BASE_OK && next->count < table->salvaged.count; next->count++)
        next->items[next->count] = table->salvaged.items[next->count];
    for (size_t i = 0; rc == BASE_OK && i < lost->count; i++)
        rc = lsmi_fences_add(table->store, next, lost->items[i]);
    if (rc != BASE_OK)
        lsmi_fences_fini(next);
    return rc;
}

/* A table's fences. */

/* Updates table->is_fenced and the store's counters after a change, and calls the watcher. */
static void publish_fences(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsm_store *store = table->store;
    bool was_fenced = table->is_fenced;
    table->is_fenced = !table->dropped && table->salvaged.count + table->pending.count > 0;
    if (!was_fenced && !table->is_fenced)
        return;
    atomic_fetch_add(&store->fenced_tables, table->is_fenced - was_fenced);
    pthread_mutex_lock(&store->fence_lock);
    if (store->fences_changed)
        store->fences_changed(store->fences_ctx);
    pthread_mutex_unlock(&store->fence_lock);
}

void lsmi_fences_replace(struct lsm_table *table, struct lsmi_fences *next)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    BASE_ASSERT_LOCKED(&table->lock);

    lsmi_fences_fini(&table->salvaged);
    if (next) {
        table->salvaged = *next;
        *next = (struct lsmi_fences){0};
    }
    lsmi_table_forget_dead_ranges(table); /* a salvage or a truncation can remove tombstones */
    publish_fences(table);
}

static struct lsm_sstable *find_sstable(const struct lsmi_version *version, uint64_t id)
{
    for (size_t i = 0; i < version->sstable_count; i++)
        if (lsmi_sst_info(version->sstables[i])->id == id)
            return version->sstables[i];
    return NULL;
}

void lsmi_fences_prune(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_fences *pending = &table->pending;
    size_t before = pending->count;
    for (size_t i = before; i-- > 0;)
        if (!find_sstable(table->version, pending->items[i].sstable_id))
            pending->items[i] = pending->items[--pending->count];
    if (pending->count == before)
        return;
    table->fences_unsaved = true;
    publish_fences(table);
}

bool lsmi_fence_find(const struct lsm_table *table, int64_t first, int64_t last, bool pending_only,
                     struct lsm_fence *out)
{
    BASE_ASSERT_LOCKED(&table->lock);

    const struct lsmi_fences *sets[] = {&table->pending, &table->salvaged};
    *out = (struct lsm_fence){0};
    for (size_t k = 0; k < (pending_only ? 1u : 2u) && first <= last; k++) {
        for (size_t i = 0; i < sets[k]->count; i++) {
            const struct lsm_fence *fence = &sets[k]->items[i];
            if (fence->first <= last && fence->last >= first &&
                (!out->id || fence->first < out->first))
                *out = *fence;
        }
    }
    return out->id != 0;
}

int lsmi_fence_error(struct lsm_store *store, const char *table_name, const struct lsm_fence *fence,
                     struct base_err *err)
{
    char path[LSMI_PATH_MAX] = "";
    if (fence->sstable_id)
        lsmi_sstable_path(store, fence->sstable_id, path);
    return base_err_set(err, BASE_E_CORRUPT,
                        "table %s: tokens %" PRId64 " to %" PRId64 " are fenced because of corrupt "
                        "or missing data%s%s; if no other replica has them, restore a backup, or "
                        "run `ringlet scrub` to accept the loss",
                        table_name, fence->first, fence->last, *path ? " in " : "", path);
}

int lsmi_fences_check(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                      struct base_err *err)
{
    struct lsm_fence fence;
    int rc = BASE_OK;
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; table->is_fenced && i < count && rc == BASE_OK; i++)
        if (tokens[i].after < tokens[i].upto &&
            lsmi_fence_find(table, tokens[i].after + 1, tokens[i].upto, false, &fence))
            rc = lsmi_fence_error(table->store, table->desc->desc.name, &fence, err);
    pthread_mutex_unlock(&table->lock);
    return rc;
}

/* Detection. */

enum lsmi_health lsmi_sstable_health(const struct lsm_sstable *sst)
{
    return (enum lsmi_health)atomic_load(&sst->health);
}

/* Returns whether a fence of the same SSTable already covers all tokens of `fence`. */
static bool is_covered(const struct lsmi_fences *fences, const struct lsm_fence *fence)
{
    for (size_t i = 0; i < fences->count; i++) {
        const struct lsm_fence *other = &fences->items[i];
        if (other->sstable_id == fence->sstable_id && other->first <= fence->first &&
            other->last >= fence->last)
            return true;
    }
    return false;
}

/* Marks `sst` as suspect and adds a pending fence over the tokens [first, last], or no fence if
 * first > last. Does nothing if the SSTable has left the table. Logs the first fault of each file.
 * Unlike lsmi_fence_sstable, it does not schedule the rewrite. */
static int add_pending_fence(struct lsm_table *table, struct lsm_sstable *sst, int64_t first,
                             int64_t last, const struct base_err *cause)
{
    struct lsm_fence fence =
        lsmi_fence_make(table->id, model_key_range_from_tokens(first, last), sst->info.id);
    int expected_health = LSMI_INTACT, rc = BASE_OK;

    pthread_mutex_lock(&table->lock);
    bool is_live = find_sstable(table->version, fence.sstable_id) == sst;
    bool is_new =
        is_live && atomic_compare_exchange_strong(&sst->health, &expected_health, LSMI_SUSPECT);
    if (is_live && first <= last && !is_covered(&table->pending, &fence)) {
        rc = lsmi_fences_add(table->store, &table->pending, fence);
        table->fences_unsaved = true;
        publish_fences(table);
    }
    pthread_mutex_unlock(&table->lock);

    if (is_new) {
        struct lsmi_desc *desc = lsmi_desc_acquire(table);
        atomic_fetch_add(&table->store->corrupt_files, 1);
        base_logf(table->store->options.log, BASE_LOG_ERROR, "table %s has a corrupt SSTable: %s",
                  desc->desc.name, cause ? base_err_text(cause) : sst->path);
        lsmi_desc_release(desc);
    }
    return rc;
}

int lsmi_fence_sstable(struct lsm_table *table, struct lsm_sstable *sst, int64_t first,
                       int64_t last, const struct base_err *cause)
{
    int rc = add_pending_fence(table, sst, first, last, cause);
    if (table->store->replayed)
        lsmi_compact_schedule(table);
    return rc;
}

/* Handles a corruption report from lsmi_sst_report_corruption: fences the tokens and adds the
 * fence's message to `err`. If there is no memory for the fence, the next read reports the block
 * again. */
static void handle_corruption_report(void *store, struct lsm_sstable *sst, int64_t first,
                                     int64_t last, struct base_err *err)
{
    struct lsm_table *table = lsmi_table_acquire(store, sst->info.table_id);
    if (!table)
        return;
    (void)!lsmi_fence_sstable(table, sst, first, last, err);
    if (err && first <= last) {
        struct lsmi_desc *desc = lsmi_desc_acquire(table);
        struct base_err fenced = {0};
        lsmi_fence_error(store, desc->desc.name, &(struct lsm_fence){.first = first, .last = last},
                         &fenced);
        base_err_wrap(err, BASE_E_CORRUPT, "%s", fenced.text);
        lsmi_desc_release(desc);
    }
    lsmi_table_release(table);
}

void lsmi_sstable_watch(struct lsm_store *store, struct lsm_sstable *sst)
{
    sst->on_corrupt = handle_corruption_report;
    sst->defer_removal = lsmi_defer_removal;
    sst->store = store;
}

/* The manifest. */

/* An SSTable that is checked for unreadable blocks while its table is being opened. */
struct probe {
    struct lsm_table *table;
    struct lsm_sstable *sst;
};

/* Marks the probed SSTable as suspect and fences the tokens [first, last], if there are any. */
static int fence_probed_tokens(struct probe *probe, int64_t first, int64_t last,
                               const struct base_err *cause, struct base_err *err)
{
    int rc = add_pending_fence(probe->table, probe->sst, first, last, cause);
    return rc == BASE_OK ? rc : base_err_no_memory(err, "fence");
}

/* Fences the tokens of an unreadable block that the walk has skipped. */
static int fence_unreadable_block(void *ctx, const struct model_key_range *keys,
                                  const struct base_err *cause, struct base_err *err)
{
    return fence_probed_tokens(ctx, model_key_bound_get_token(&keys->first),
                               model_key_bound_get_token(&keys->last), cause, err);
}

/* Restores a pending fence from the manifest by reading its blocks again and fencing those that are
 * still unreadable. The recorded fence is not simply copied, because an operator may have restored
 * the file while the store was closed. A fault outside the data blocks marks the file as suspect
 * without fencing any token. */
static int recheck_pending_fence(struct lsm_table *table, const struct lsm_fence *fence,
                                 struct base_err *err)
{
    struct probe probe = {table, find_sstable(table->version, fence->sstable_id)};
    struct lsmi_block *block = NULL;
    struct lsmi_walk walk;
    table->fences_unsaved = true;
    if (!probe.sst)
        return BASE_OK;
    int rc = lsmi_walk_init(&walk, probe.sst,
                            (struct lsmi_loss_sink){fence_unreadable_block, &probe}, err);
    walk.first = fence->first;
    walk.last = fence->last;
    while (rc == BASE_OK && (rc = lsmi_walk_next(&walk, &block, err)) == BASE_OK && block)
        lsmi_block_unpin(block);
    if (rc == BASE_OK && walk.fault.code)
        rc = fence_probed_tokens(&probe, INT64_MAX, INT64_MIN, &walk.fault, err);
    lsmi_walk_fini(&walk);
    return rc;
}

int lsmi_fences_load(struct lsm_table *table, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    const struct lsmi_manifest *m = &table->store->manifest;
    int rc = BASE_OK;
    for (size_t i = 0; i < table->version->sstable_count && rc == BASE_OK; i++) {
        struct probe probe = {table, table->version->sstables[i]};
        const struct lsm_sstable_info *info = &probe.sst->info;
        if (lsmi_sstable_health(probe.sst) != LSMI_INTACT)
            rc = fence_probed_tokens(&probe, info->token_min, info->token_max, NULL, err);
    }

    for (size_t i = 0; i < m->fence_count && rc == BASE_OK; i++) {
        if (!base_uuid_equal(m->fences[i].table_id, table->id))
            continue;
        if (m->fences[i].sstable_id)
            rc = recheck_pending_fence(table, &m->fences[i], err);
        else if (lsmi_fences_add(table->store, &table->salvaged, m->fences[i]) != BASE_OK)
            rc = base_err_no_memory(err, "fence");
    }

    pthread_mutex_lock(&table->lock);
    publish_fences(table);
    pthread_mutex_unlock(&table->lock);
    return rc;
}

void lsmi_fences_append_edit(struct lsm_table *table, const struct lsmi_fences *salvaged,
                             struct base_buf *edit)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    lsmi_edit_unfence(edit, &table->store->manifest, table->id);
    for (size_t i = 0; i < salvaged->count; i++)
        lsmi_edit_fence(edit, &salvaged->items[i]);
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < table->pending.count; i++) {
        const struct lsm_fence *fence = &table->pending.items[i];
        /* An SSTable that could not be opened is represented by a placeholder without blocks. Its
         * fence need not be recorded, because the next attempt to open the file finds the same
         * fault. */
        if (find_sstable(table->version, fence->sstable_id)->info.block_count)
            lsmi_edit_fence(edit, fence);
    }
    pthread_mutex_unlock(&table->lock);
}

/* Commits `salvaged` as the table's fences, and marks the tokens of `cleared` (may be NULL) as
 * unrepaired. */
static int commit_fences(struct lsm_table *table, const struct lsmi_fences *salvaged,
                         const struct model_key_range *cleared, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct base_buf edit = LSMI_EDIT_INIT;
    lsmi_fences_append_edit(table, salvaged, &edit);
    if (cleared)
        lsmi_repaired_remove_range(table, model_key_bound_get_token(&cleared->first),
                                   model_key_bound_get_token(&cleared->last), &edit);
    return lsmi_edit_commit(&edit, &table->store->manifest, "fence", err);
}

int lsmi_fences_save(struct lsm_table *table, struct base_err *err)
{
    pthread_mutex_lock(&table->store->manifest_lock);
    pthread_mutex_lock(&table->lock);
    bool due = table->fences_unsaved && !table->dropped;
    table->fences_unsaved = false;
    pthread_mutex_unlock(&table->lock);
    int rc = due ? commit_fences(table, &table->salvaged, NULL, err) : BASE_OK;
    pthread_mutex_lock(&table->lock);
    table->fences_unsaved |= rc != BASE_OK;
    pthread_mutex_unlock(&table->lock);
    pthread_mutex_unlock(&table->store->manifest_lock);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "record fences");
}

/* The public functions. */

size_t lsm_fences_list(struct lsm_store *store, struct lsm_fence *out, size_t max)
{
    size_t count = 0;
    if (atomic_load(&store->fenced_tables) == 0)
        return 0;
    pthread_rwlock_rdlock(&store->switch_lock);
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
        const struct lsmi_fences *sets[] = {&table->salvaged, &table->pending};
        pthread_mutex_lock(&table->lock);
        for (size_t k = 0; k < BASE_COUNT(sets); k++)
            for (size_t i = 0; i < sets[k]->count; i++, count++)
                if (count < max)
                    out[count] = sets[k]->items[i];
        pthread_mutex_unlock(&table->lock);
    }
    pthread_rwlock_unlock(&store->switch_lock);
    return count;
}

bool lsm_is_fenced(struct lsm_store *store, struct base_uuid table_id, int64_t first, int64_t last)
{
    struct lsm_fence fence;
    bool found = false;
    if (atomic_load(&store->fenced_tables) == 0)
        return false;
    pthread_rwlock_rdlock(&store->switch_lock);
    struct lsm_table *table = lsmi_table_lookup(store, table_id);
    if (table) {
        pthread_mutex_lock(&table->lock);
        found = lsmi_fence_find(table, first, last, false, &fence);
        pthread_mutex_unlock(&table->lock);
    }
    pthread_rwlock_unlock(&store->switch_lock);
    return found;
}

void lsm_fences_watch(struct lsm_store *store, void (*changed)(void *ctx), void *ctx)
{
    pthread_mutex_lock(&store->fence_lock);
    store->fences_changed = changed;
    store->fences_ctx = ctx;
    pthread_mutex_unlock(&store->fence_lock);
}

void lsm_fences_salvage(struct lsm_store *store, struct base_uuid table_id, bool keep)
{
    struct lsm_table *table = lsmi_table_acquire(store, table_id);
    bool due = false;
    if (!table)
        return;

    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < table->version->sstable_count; i++) {
        struct lsm_sstable *sst = table->version->sstables[i];
        if (lsmi_sstable_health(sst) == LSMI_INTACT)
            continue;
        if (keep)
            atomic_store(&sst->keep, true);
        due |= atomic_exchange(&sst->health, LSMI_SALVAGE_PERMITTED) != LSMI_SALVAGE_PERMITTED;
    }
    pthread_mutex_unlock(&table->lock);

    if (due && store->replayed)
        lsmi_table_job_schedule(&table->compactions[LSMI_FOR_REQUESTS].job);
    lsmi_table_release(table);
}

int lsmi_table_acquire_writable(struct lsm_store *store, struct base_uuid id, const char *operation,
                                struct lsm_table **out, struct base_err *err)
{
    *out = NULL;
    if (store->options.read_only)
        return base_err_set(err, BASE_E_READONLY, "%s: the store is read-only", operation);
    *out = lsmi_table_acquire(store, id);
    return *out ? BASE_OK : base_err_set(err, BASE_E_NOTFOUND, "%s: no such table", operation);
}

int lsm_fence_add(struct lsm_store *store, struct base_uuid table_id, int64_t first, int64_t last,
                  struct base_err *err)
{
    struct lsm_table *table;
    if (first > last)
        return base_err_set(err, BASE_E_INVALID, "raise a fence: the token range is empty");
    BASE_TRY(lsmi_table_acquire_writable(store, table_id, "raise a fence", &table, err));

    pthread_mutex_lock(&store->manifest_lock);
    pthread_mutex_lock(&table->lock);
    int rc =
        lsmi_fences_add(store, &table->salvaged,
                        lsmi_fence_make(table_id, model_key_range_from_tokens(first, last), 0));
    table->fences_unsaved = true;
    publish_fences(table);
    pthread_mutex_unlock(&table->lock);
    pthread_mutex_unlock(&store->manifest_lock);

    rc = rc == BASE_OK ? lsmi_fences_save(table, err) : base_err_no_memory(err, "raise a fence");
    if (rc != BASE_OK && store->replayed)
        lsmi_compact_schedule(table);
    lsmi_table_release(table);
    return rc;
}

/* Returns the index of the fence, or the count if there is none. */
static size_t find_fence_index(const struct lsmi_fences *fences, uint64_t id)
{
    size_t i = 0;
    while (i < fences->count && fences->items[i].id != id)
        i++;
    return i;
}

/* Replaces item `at` by what it covers outside `cleared`, which lies within it. */
static int cut_fence(struct lsm_table *table, struct lsmi_fences *fences, size_t at,
                     const struct model_key_range *cleared, struct base_err *err)
{
    const struct model_key_range all = fences->items[at].keys;
    struct model_key_range rest[2];
    size_t count = 0;

    if (model_key_bound_compare(&all.first, &cleared->first) < 0)
        rest[count++] =
            (struct model_key_range){all.first, model_key_bound_decrement(&cleared->first)};
    if (model_key_bound_compare(&cleared->last, &all.last) < 0)
        rest[count++] =
            (struct model_key_range){model_key_bound_increment(&cleared->last), all.last};

    fences->items[at] = fences->items[--fences->count];
    if (fences->count + count > LSM_FENCES_MAX)
        return base_err_set(err, BASE_E_LIMIT,
                            "cannot split the fence: the table has too many fences");
    for (size_t i = 0; i < count; i++)
        if (lsmi_fences_add(table->store, fences, lsmi_fence_make(table->id, rest[i], 0)) !=
            BASE_OK)
            return base_err_no_memory(err, NULL);
    return BASE_OK;
}

/* Implements lsm_fence_clear after the flush. */
static int clear_fence(struct lsm_table *table, uint64_t id, const struct model_key_range *keys,
                       struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct lsmi_fences next;
    size_t at = find_fence_index(&table->salvaged, id);
    if (at == table->salvaged.count) {
        pthread_mutex_lock(&table->lock);
        bool is_pending = find_fence_index(&table->pending, id) < table->pending.count;
        pthread_mutex_unlock(&table->lock);
        return is_pending ? base_err_set(err, BASE_E_BUSY, "its SSTable has not been salvaged yet")
                          : base_err_set(err, BASE_E_NOTFOUND,
                                         "the fence has changed or no longer exists");
    }

    if (lsmi_fences_union(table, &(struct lsmi_fences){0}, &next) != BASE_OK)
        return base_err_no_memory(err, NULL);
    if (!keys)
        keys = &table->salvaged.items[at].keys;

    int rc = cut_fence(table, &next, at, keys, err);
    if (rc == BASE_OK)
        rc = commit_fences(table, &next, keys, err);
    if (rc == BASE_OK) {
        lsmi_repair_state_publish(table);
        pthread_mutex_lock(&table->lock);
        lsmi_fences_replace(table, &next);
        pthread_mutex_unlock(&table->lock);
    }

    lsmi_fences_fini(&next);
    return rc;
}

int lsm_fence_clear(struct lsm_store *store, struct base_uuid table_id, uint64_t id,
                    const struct model_key_range *keys, struct base_err *err)
{
    struct lsm_table *table;
    BASE_TRY(lsmi_table_acquire_writable(store, table_id, "clear a fence", &table, err));
    /* The fetched rows must be durable before the fence goes. Syncing the commit log would not
     * cover writes that bypass it, so flush. */
    int rc = lsm_flush(store, table, NULL, err);
    if (rc == BASE_OK) {
        pthread_mutex_lock(&store->manifest_lock);
        rc = clear_fence(table, id, keys, err);
        pthread_mutex_unlock(&store->manifest_lock);
        lsmi_compact_schedule(table); /* expired data in the range can now be removed */
    }
    lsmi_table_release(table);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "clear a fence");
}
