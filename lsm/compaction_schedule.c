/* Compaction scheduling: decides when to compact, throttles the work and commits the result. The
 * table's strategy chooses the inputs, and lsm/compaction/compaction.c merges them in steps. Only
 * SSTables of the same group (unrepaired, pending or repaired) are merged.
 *
 * A table runs one compaction at a time, and a version pins its inputs. For each partition,
 * overlap_ts() checks the rest of the table's current data, so that a tombstone is purged only if
 * no older data can exist elsewhere.
 *
 * A corrupt SSTable is never merged with others. It is salvaged: a compaction of its own, which
 * takes precedence, copies its readable blocks. The edit of that compaction also records the key
 * ranges that were lost, which are called fences (lsm/fence.h).
 *
 * Crash safety: one manifest edit adds the output and removes the inputs. A crash before it leaves
 * the output unreferenced, and a crash after it leaves the inputs unreferenced. A failed commit may
 * still be durable, so the output is kept and the edit is retried. */
#include "lsm/store_private.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/log.h"
#include "lsm/compaction/compaction.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/salvage.h"

/* memtable_ts_min gives up on a partition after this many rows. */
enum { OVERLAP_ROWS_MAX = 10000 };

/* Tombstone purging. */

/* Returns the minimum timestamp of a partition in a memtable, INT64_MAX if the partition is absent,
 * or INT64_MIN if the minimum cannot be determined. */
static int64_t memtable_ts_min(struct lsmi_memtable *mt, struct base_slice pkey)
{
    struct base_read cmd = BASE_READ_INIT;
    cmd.pkey = pkey;
    cmd.slices = base_slices_all;
    struct lsmi_mt_source *src = calloc(1, sizeof *src);
    if (!src)
        return INT64_MIN;
    int64_t ts_min = INT64_MAX;
    struct base_partition partition;
    if (lsmi_mt_source_init(src, mt, &cmd) &&
        src->source.ops->partition(&src->source, &partition, NULL) == BASE_OK &&
        partition.pkey.len) {
        struct base_row_stats stats = {.ts_min = INT64_MAX,
                                       .ts_max = INT64_MIN,
                                       .local_s_min = INT64_MAX,
                                       .local_s_max = INT64_MIN};
        if (!base_deletion_is_none(partition.deletion))
            stats.ts_min = partition.deletion.ts;
        bool ok = !partition.static_row.len || base_row_stats(partition.static_row, &stats);
        struct base_item item;
        for (int rows = 0; ok; rows++) {
            ok = rows < OVERLAP_ROWS_MAX &&
                 src->source.ops->next(&src->source, &item, NULL) == BASE_OK;
            if (!ok || item.kind == BASE_ITEM_END)
                break;
            if (item.kind == BASE_ITEM_ROW)
                ok = base_row_stats(item.row, &stats);
            else if (!base_deletion_is_none(item.after) && item.after.ts < stats.ts_min)
                stats.ts_min = item.after.ts;
        }
        ts_min = ok ? stats.ts_min : INT64_MIN;
    }
    lsmi_mt_source_fini(src);
    free(src);
    return ts_min;
}

static bool is_input(const struct lsmi_compact *c, const struct lsm_sstable *sst)
{
    for (size_t i = 0; i < c->input_count; i++)
        if (c->inputs[i] == sst)
            return true;
    return false;
}

/* Returns a lower bound on the partition's timestamps outside the compaction's inputs. INT64_MIN
 * prevents all purging. */
static int64_t overlap_ts(void *ctx, struct base_slice pkey)
{
    struct lsm_table *table = ctx;
    int64_t token = base_token_get(pkey.data);
    /* A tombstone may be purged only if all older data that it shadows is known, and in two cases
     * it is not. During a salvage, the extent of the loss is still being determined. In a fenced
     * range, the lost data will be fetched from other replicas, and may include rows that the
     * tombstone must delete. */
    if (table->compact.salvage || lsm_is_fenced(table->store, table->id, token, token))
        return INT64_MIN;
    struct lsmi_version *version = lsmi_version_acquire(table);
    int64_t ts_min = INT64_MAX;
    for (size_t i = 0; i < version->memtable_count && ts_min > INT64_MIN; i++) {
        if (lsmi_memtable_size(version->memtables[i]) == 0)
            continue;
        int64_t ts = memtable_ts_min(version->memtables[i], pkey);
        ts_min = ts < ts_min ? ts : ts_min;
    }
    for (size_t i = 0; i < version->sstable_count; i++) {
        struct lsm_sstable *sst = version->sstables[i];
        if (is_input(&table->compact, sst) || lsmi_sst_info(sst)->ts_min >= ts_min)
            continue;
        if (lsmi_sst_may_contain(sst, pkey))
            ts_min = lsmi_sst_info(sst)->ts_min;
    }
    lsmi_version_release(version);
    return ts_min;
}

/* Salvage. */

/* Returns an SSTable whose rewrite is due, or NULL. */
static struct lsm_sstable *find_sstable_to_salvage(const struct lsmi_version *version)
{
    for (size_t i = 0; i < version->sstable_count; i++) {
        enum lsmi_health health = lsmi_sstable_health(version->sstables[i]);
        if (health == LSMI_SUSPECT || health == LSMI_SALVAGE_PERMITTED)
            return version->sstables[i];
    }
    return NULL;
}

/* Handles an unreadable block during a salvage: fences its keys and adds them to c->lost. The first
 * rewrite of a suspect file must lose nothing, because this may be the only copy of the data.
 * Unless lsm_fences_salvage has permitted the loss, the file therefore becomes LSMI_SALVAGE_BLOCKED
 * and the rewrite is abandoned with INTERRUPTED. */
static int record_loss(void *ctx, const struct base_key_range *keys, const struct base_err *cause,
                       struct base_err *err)
{
    struct lsm_table *table = ctx;
    struct lsmi_compact *c = &table->compact;
    struct lsm_fence fence = lsmi_fence_make(table->id, *keys, 0);
    int suspect = LSMI_SUSPECT;
    if (lsmi_fence_sstable(table, c->inputs[0], fence.first, fence.last, cause) != BASE_OK ||
        lsmi_fences_add(table->store, &c->lost, fence) != BASE_OK)
        return base_err_no_memory(err, "salvage");
    if (atomic_compare_exchange_strong(&c->inputs[0]->health, &suspect, LSMI_SALVAGE_BLOCKED))
        return base_err_set(err, BASE_E_INTERRUPTED, "%s", base_err_text(cause));
    return BASE_OK;
}

/* Makes the corrupt `sst` the only input, to be read by a walk that skips unreadable blocks. */
static int open_salvage(struct lsm_table *table, struct lsm_sstable *sst, struct base_err *err)
{
    struct lsmi_compact *c = &table->compact;
    c->inputs = malloc(sizeof *c->inputs);
    c->salvage = calloc(1, sizeof *c->salvage);
    if (!c->inputs || !c->salvage)
        return base_err_no_memory(err, "salvage");
    c->inputs[c->input_count++] = sst;
    return lsmi_walk_init(c->salvage, sst, (struct lsmi_loss_sink){record_loss, table}, err);
}

/* Tests whether an ordinary compaction must be abandoned because of a corrupt SSTable. */
static bool must_yield_to_salvage(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    bool yields = !table->compact.salvage && find_sstable_to_salvage(version);
    lsmi_version_release(version);
    return yields;
}

/* Like lsmi_get_repair_groups, but a corrupt SSTable is in no group. */
static void get_groups(struct lsm_table *table, const struct lsmi_version *version, uint8_t *groups)
{
    lsmi_get_repair_groups(table, version, groups);
    for (size_t i = 0; i < version->sstable_count; i++)
        if (lsmi_sstable_health(version->sstables[i]) != LSMI_INTACT)
            groups[i] = UINT8_MAX;
}

/* Choosing the inputs. */

/* Publishes the size of the running compaction for progress reports. */
static void publish_task_size(struct lsm_table *table, uint64_t size, uint64_t inputs)
{
    pthread_mutex_lock(&table->lock);
    table->compact_size = size;
    table->compact_inputs = inputs;
    table->compact.job.fraction = 0;
    pthread_mutex_unlock(&table->lock);
}

static void compact_reset(struct lsm_table *table)
{
    struct lsmi_compact *c = &table->compact;
    if (c->compaction)
        lsmi_compaction_close(c->compaction);
    c->compaction = NULL;
    if (c->salvage)
        lsmi_walk_fini(c->salvage);
    free(c->salvage);
    c->salvage = NULL;
    lsmi_fences_fini(&c->lost);
    lsmi_index_build_close(c->index);
    c->index = NULL;
    if (c->sstable)
        lsmi_sst_release(c->sstable);
    c->sstable = NULL;
    free(c->inputs);
    c->inputs = NULL;
    c->input_count = 0;
    lsmi_desc_release(c->desc);
    c->desc = NULL;
    lsmi_owned_release(c->owned);
    c->owned = NULL;
    lsmi_version_release(c->version);
    c->version = NULL;
    c->job.phase = LSMI_PICK;
    publish_task_size(table, 0, 0);
}

/* Runs the strategy on the SSTables of one group. Stores the indexes of the chosen SSTables within
 * the version in `chosen`, and returns their number. `infos` and `positions` are scratch arrays. */
static size_t choose_in_group(const struct lsmi_version *version,
                              const struct lsm_compaction *settings, const uint8_t *groups,
                              unsigned group, struct lsm_sstable_info *infos, size_t *positions,
                              size_t *chosen)
{
    size_t n = 0;
    for (size_t i = 0; i < version->sstable_count; i++) {
        if (groups[i] != group)
            continue;
        infos[n] = *lsmi_sst_info(version->sstables[i]);
        positions[n++] = i;
    }
    size_t count = n > 1 ? settings->strategy->pick(infos, n, settings->options, chosen) : 0;
    for (size_t i = 0; i < count; i++)
        chosen[i] = positions[chosen[i]];
    return count;
}

/* Runs the table's strategy on each group until it chooses some SSTables. Returns their indexes in
 * *chosen, which the caller frees, and their number in *count. Fails only with NOMEM. */
static int choose_sstables(struct lsm_table *table, const struct lsmi_version *version,
                           const struct lsmi_desc *desc, size_t **chosen, size_t *count)
{
    size_t n = version->sstable_count;
    *count = 0;
    *chosen = malloc((n + 1) * sizeof **chosen);
    struct lsm_sstable_info *infos = malloc((n + 1) * sizeof *infos);
    size_t *positions = malloc((n + 1) * sizeof *positions);
    uint8_t *groups = malloc(n + 1);
    int rc = *chosen && infos && positions && groups ? BASE_OK : BASE_E_NOMEM;
    if (rc == BASE_OK && desc->desc.compaction_enabled && n > 1) {
        get_groups(table, version, groups);
        for (unsigned group = 0; group < LSMI_GROUP_COUNT && !*count; group++)
            *count = choose_in_group(version, &desc->desc.compaction, groups, group, infos,
                                     positions, *chosen);
    }
    free(infos);
    free(positions);
    free(groups);
    return rc;
}

/* Selects all SSTables of the next non-empty group for a major compaction. Even a single SSTable is
 * rewritten, because it may contain purgeable data. */
static int pick_major_inputs(struct lsm_table *table)
{
    struct lsmi_compact *c = &table->compact;
    size_t n = c->version->sstable_count;
    uint8_t *groups = malloc(n + 1);
    if (!groups)
        return BASE_E_NOMEM;
    get_groups(table, c->version, groups);
    for (;; c->group++) {
        for (size_t i = 0; i < n; i++)
            if (groups[i] == c->group)
                c->inputs[c->input_count++] = c->version->sstables[i];
        if (c->input_count || c->group == LSMI_GROUP_COUNT)
            break;
    }
    free(groups);
    return BASE_OK;
}

/* Reports the major compaction as complete to those that wait for it. */
static void finish_major_compaction(struct lsm_table *table)
{
    struct lsmi_compact *c = &table->compact;
    pthread_mutex_lock(&table->lock);
    if (c->major > c->job.done)
        c->job.done = c->major;
    pthread_mutex_unlock(&table->lock);
    c->major = c->group = 0;
}

/* Fills c->inputs, leaving it empty if there is nothing to compact. */
static int pick_inputs(struct lsm_table *table, struct base_err *err)
{
    struct lsmi_compact *c = &table->compact;
    size_t n = c->version->sstable_count, *chosen = NULL, count = 0;
    c->inputs = malloc((n + 1) * sizeof(struct lsm_sstable *));
    int rc = c->inputs ? BASE_OK : BASE_E_NOMEM;
    if (rc == BASE_OK && c->major)
        rc = pick_major_inputs(table);
    if (rc == BASE_OK && c->major && !c->input_count) /* all groups are done */
        finish_major_compaction(table);
    if (rc == BASE_OK && !c->major) {
        rc = choose_sstables(table, c->version, c->desc, &chosen, &count);
        for (; c->input_count < count; c->input_count++)
            c->inputs[c->input_count] = c->version->sstables[chosen[c->input_count]];
    }
    free(chosen);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "compaction: out of memory");
}

/* Opens the merge of the chosen inputs, and the index build for its output. */
static int compaction_open(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_compact *c = &table->compact;
    const struct lsm_table_desc *desc = &c->desc->desc;
    char path[LSMI_PATH_MAX];
    int64_t now_s = base_clock_wall_s(store->options.clock);
    struct lsmi_compaction_config config = {
        .out = lsmi_sstable_params(table, desc, path),
        .inputs = c->inputs,
        .input_count = c->input_count,
        .salvage = c->salvage,
        .now_s = desc->keep_expired_cells ? now_s - desc->gc_grace_s : now_s,
        .gc_before_s = lsmi_get_gc_before(table, desc->gc_grace_s, now_s),
        .overlap_ts = overlap_ts,
        .ctx = table,
        .drop_filters = desc->drop_filters,
        .drop_filter_count = desc->drop_filter_count,
        .tokens = c->owned ? c->owned->tokens : NULL,
        .token_count = c->owned ? c->owned->count : 0,
    };
    config.out.commitlog_from = UINT64_MAX;
    c->id = config.out.id;
    c->input_bytes = 0;
    for (size_t i = 0; i < c->input_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(c->inputs[i]);
        c->input_bytes += info->file_size;
        /* An SSTable that could not be opened has no partition count, so estimate one from its
         * size. */
        config.out.partition_count_hint +=
            info->partition_count ? info->partition_count : info->file_size / 32;
        if (info->commitlog_from < config.out.commitlog_from)
            config.out.commitlog_from = info->commitlog_from;
        if (info->commitlog_upto > config.out.commitlog_upto)
            config.out.commitlog_upto = info->commitlog_upto;
        if (info->level >= config.out.level)
            config.out.level = info->level;
    }
    c->job.started_ns = lsmi_now_ns(store);
    if (desc->indexer) {
        char dir[LSMI_PATH_MAX];
        lsmi_sstable_dir(store, dir);
        struct lsmi_index_config index = {.sst = config.out,
                                          .dir = dir,
                                          .indexer = desc->indexer,
                                          .memory_max = store->options.index_build_size_max};
        int rc = lsmi_index_build_open(&index, &c->index, err);
        if (rc != BASE_OK)
            return rc;
        config.extra_sink = lsmi_index_build_sink(c->index);
    }
    return lsmi_compaction_open(&config, &c->compaction, err);
}

/* Runs the LSMI_PICK phase: saves changed fences, chooses the inputs and opens the compaction.
 * Leaves the phase unchanged if there is nothing to compact. */
static int compact_pick(struct lsm_table *table, struct base_err *err)
{
    struct lsmi_compact *c = &table->compact;
    int rc = lsmi_fences_save(table, err);
    if (rc != BASE_OK)
        return rc;
    c->version = lsmi_version_acquire(table);
    c->desc = lsmi_desc_acquire(table);
    /* This must be read after the version. A range is declared as owned before its rows are
     * written, so the set then covers every owned row of the inputs (cleanup.c). */
    c->owned = lsmi_owned_acquire(table);
    pthread_mutex_lock(&table->lock);
    if (!c->major && c->job.requested > c->job.done)
        c->major = c->job.requested;
    pthread_mutex_unlock(&table->lock);
    struct lsm_sstable *corrupt = find_sstable_to_salvage(c->version);
    rc = corrupt ? open_salvage(table, corrupt, err) : pick_inputs(table, err);
    if (rc == BASE_OK && c->input_count == 0)
        return BASE_OK;
    if (rc == BASE_OK)
        rc = compaction_open(table, err);
    if (rc == BASE_OK) {
        base_log_of(BASE_LOG_OF_lsm_compaction, table->store->options.log, BASE_LOG_TRACE,
                    "%s: compacting %zu of %zu SSTables%s: %llu bytes", c->desc->desc.name,
                    c->input_count, c->version->sstable_count, c->major ? ", as requested" : "",
                    (unsigned long long)c->input_bytes);
        c->job.phase = LSMI_COPY;
        publish_task_size(table, c->input_bytes, c->input_count);
    }
    return rc;
}

/* Merging. */

/* Returns whether all inputs are still part of the table. */
static bool has_live_inputs(struct lsm_table *table)
{
    struct lsmi_compact *c = &table->compact;
    pthread_mutex_lock(&table->lock);
    size_t found = 0;
    for (size_t i = 0; i < table->version->sstable_count && !table->dropped; i++)
        found += is_input(c, table->version->sstables[i]);
    pthread_mutex_unlock(&table->lock);
    return found == c->input_count;
}

/* Runs one step of the merge, and opens the output after the last one. */
static int compact_copy(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_compact *c = &table->compact;
    bool done = false;
    struct lsm_sstable_info info;
    if (!has_live_inputs(table) /* truncated or dropped */ || must_yield_to_salvage(table)) {
        compact_reset(table);
        return BASE_OK;
    }
    int rc = lsmi_compaction_step(c->compaction, LSMI_STEP_BYTES, &done, &info, err);
    if (rc == BASE_E_INTERRUPTED || (rc == BASE_E_CORRUPT && must_yield_to_salvage(table))) {
        compact_reset(table);
        return BASE_OK;
    }
    pthread_mutex_lock(&table->lock);
    c->job.fraction = rc == BASE_OK ? lsmi_compaction_get_progress(c->compaction) : 0;
    pthread_mutex_unlock(&table->lock);
    if (rc != BASE_OK || !done)
        return rc;
    if (info.partition_count > 0)
        rc = lsmi_sstable_open(store, c->id, c->index, &c->sstable, err);
    /* CORRUPT would stop the job until a restart, which is meant for corrupt inputs. Here only the
     * new file is unreadable, so report IO and let the compaction be retried. */
    if (rc == BASE_E_CORRUPT)
        return base_err_wrap(err, BASE_E_IO, "open the compaction output");
    if (rc == BASE_OK)
        c->job.phase = LSMI_COMMIT;
    return rc;
}

/* Committing. */

/* Returns a copy of the version with the output in place of the inputs, or NULL if memory runs
 * out. */
static struct lsmi_version *build_next_version(const struct lsmi_version *version,
                                               const struct lsmi_compact *c)
{
    struct lsm_sstable **sstables = malloc((version->sstable_count + 1) * sizeof *sstables);
    if (!sstables)
        return NULL;
    size_t n = 0;
    for (size_t i = 0; i < version->sstable_count; i++)
        if (!is_input(c, version->sstables[i]))
            sstables[n++] = version->sstables[i];
    if (c->sstable)
        sstables[n++] = c->sstable;
    struct lsmi_version *next =
        lsmi_version_new(version->memtables, version->memtable_count, sstables, n);
    free(sstables);
    return next;
}

/* Builds the manifest edit that replaces the inputs by the output. Sets *added as
 * lsmi_repaired_prepare_merge does. */
static int build_edit(struct lsm_table *table, const struct lsmi_fences *salvaged,
                      struct base_buf *edit, uint64_t *added)
{
    const struct lsmi_compact *c = &table->compact;
    int rc = BASE_OK;
    for (size_t i = 0; i < c->input_count && rc == BASE_OK; i++)
        rc = lsmi_edit_remove(edit, lsmi_sst_info(c->inputs[i])->id);
    if (rc == BASE_OK && c->salvage)
        rc = lsmi_fences_append_edit(table, salvaged, edit);
    if (rc == BASE_OK && c->sstable) {
        rc = lsmi_edit_add_file(edit, lsmi_sst_info(c->sstable));
        if (rc == BASE_OK)
            rc = lsmi_repaired_prepare_merge(table->store, c->inputs, c->input_count, c->id, edit,
                                             added);
    }
    return rc;
}

/* Commits the compaction and installs the new version. `salvaged` holds the table's fences after a
 * salvage. Sets *out to the previous version, which the caller releases. The caller holds
 * manifest_lock. */
static int commit_locked(struct lsm_table *table, struct lsmi_fences *salvaged,
                         struct lsmi_version **out, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_compact *c = &table->compact;
    struct base_buf edit;
    base_buf_init(&edit, (size_t)1 << 24);
    int rc = BASE_OK;
    if (lsmi_manifest_find(&store->manifest,
                           /* absent if an earlier attempt committed the edit */
                           lsmi_sst_info(c->inputs[0])->id)) {
        uint64_t added = 0;
        rc = build_edit(table, salvaged, &edit, &added);
        rc = rc == BASE_OK ? lsmi_manifest_commit(&store->manifest, base_buf_view(&edit), err)
                           : base_err_set(err, rc, "compaction: out of memory");
        if (rc == BASE_OK)
            lsmi_repaired_finish_merge(table, c->id, added);
    }
    base_buf_fini(&edit);
    if (rc != BASE_OK)
        return rc;
    lsmi_lock_exclusive(store);
    struct lsmi_version *next = build_next_version(table->version, c);
    if (next) {
        for (size_t i = 0; i < c->input_count; i++)
            lsmi_sst_mark_removed(c->inputs[i]);
        pthread_mutex_lock(&table->lock);
        /* Removing the corrupt input from the version also removes its fences. Install their
         * replacements first, so that the table never appears unfenced. */
        if (c->salvage)
            lsmi_fences_replace(table, salvaged);
        *out = lsmi_version_swap(table, next);
        c->group += c->major && !c->salvage;
        pthread_mutex_unlock(&table->lock);
    }
    lsmi_unlock_exclusive(store);
    return next ? BASE_OK : base_err_no_memory(err, "compaction");
}

/* Runs the LSMI_COMMIT phase. The output is discarded if the table was truncated or dropped
 * meanwhile. */
static int compact_commit(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_compact *c = &table->compact;
    struct lsmi_version *old = NULL;
    int rc = BASE_OK;
    if (c->salvage && atomic_load(&c->inputs[0]->keep) &&
        (rc = lsmi_set_aside_corrupt(table, c->inputs[0], err)) != BASE_OK)
        return rc;
    pthread_mutex_lock(&store->manifest_lock);
    if (!has_live_inputs(table)) {
        if (c->sstable)
            lsmi_sst_mark_removed(c->sstable);
    } else {
        struct lsmi_fences salvaged = {0};
        if (c->salvage && lsmi_fences_union(table, &c->lost, &salvaged) != BASE_OK)
            rc = base_err_no_memory(err, "salvage");
        else
            rc = commit_locked(table, &salvaged, &old, err);
        lsmi_fences_fini(&salvaged);
        if (rc == BASE_OK && c->sstable)
            lsmi_index_prune(table, c->sstable);
    }
    pthread_mutex_unlock(&store->manifest_lock);
    lsmi_version_release(old);
    if (rc == BASE_OK && old && c->salvage)
        base_logf(
            store->options.log, BASE_LOG_WARN,
            "table %s: replaced %s with a copy of its readable blocks; %zu token ranges were lost",
            c->desc->desc.name, c->inputs[0]->path, c->lost.count);
    if (rc == BASE_OK && old) {
        atomic_fetch_add(&store->compactions, 1);
        atomic_fetch_add(&store->compacted_read, c->input_bytes);
        atomic_fetch_add(&table->compacted_bytes, c->input_bytes);
        uint64_t left = c->sstable ? lsmi_sst_info(c->sstable)->file_size : 0;
        atomic_fetch_add(&store->compacted_written, left);
        base_log_of(BASE_LOG_OF_lsm_compaction, store->options.log, BASE_LOG_TRACE,
                    "%s: compaction finished, %llu of %llu bytes remain", c->desc->desc.name,
                    (unsigned long long)left, (unsigned long long)c->input_bytes);
    }
    if (rc == BASE_OK) {
        compact_reset(table);
        lsmi_index_schedule_build(table);
    }
    return rc;
}

/* The job. */

static uint64_t get_bytes_processed(struct lsm_table *table)
{
    return lsmi_compaction_get_bytes_read(table->compact.compaction);
}

void lsmi_compact_init(struct lsm_table *table)
{
    static const struct lsmi_table_job_ops ops = {
        .name = "compaction",
        .lane = BASE_LANE_COMPACT,
        .stops_if_corrupt = true,
        .steps = {[LSMI_PICK] = compact_pick,
                  [LSMI_COPY] = compact_copy,
                  [LSMI_COMMIT] = compact_commit},
        .reset = compact_reset,
        .bytes_moved = get_bytes_processed,
    };
    lsmi_table_job_init(&table->compact.job, table, &ops);
}

/* Returns whether a compaction is due. This is checked before the job is posted, so that opening a
 * store with nothing to compact starts no thread. */
static bool is_compaction_due(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    size_t *chosen = NULL, count;
    bool due = find_sstable_to_salvage(version) ||
               choose_sstables(table, version, desc, &chosen, &count) != BASE_OK || count > 0;
    free(chosen);
    lsmi_desc_release(desc);
    lsmi_version_release(version);
    return due;
}

void lsmi_compact_schedule(struct lsm_table *table)
{
    struct lsmi_table_job *job = &table->compact.job;
    pthread_mutex_lock(&table->lock);
    bool requested = job->requested > job->done || table->fences_unsaved;
    pthread_mutex_unlock(&table->lock);
    if (requested || is_compaction_due(table))
        lsmi_table_job_schedule(job);
}

int lsm_compact(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
                struct base_err *err)
{
    size_t count = 1;
    struct lsm_table **tables = &table;
    if (!table)
        tables = lsmi_tables_snapshot(store, &count);
    if (!tables)
        return base_err_no_memory(err, "compact");
    int rc = BASE_OK;
    for (size_t i = 0; i < count && rc == BASE_OK; i++) {
        pthread_mutex_lock(&tables[i]->lock);
        tables[i]->compact.job.requested++;
        pthread_mutex_unlock(&tables[i]->lock);
        lsmi_compact_schedule(tables[i]);
        rc = lsmi_table_job_wait(&tables[i]->compact.job, wait, err);
    }
    if (!table) {
        for (size_t i = 0; i < count; i++)
            lsmi_table_release(tables[i]);
        free(tables);
    }
    return rc;
}
