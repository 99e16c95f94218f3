/* Snapshots (lsm/core/snapshot.h).
 *
 * A snapshot is a version of each table and a sequence number for each memtable shard, all taken
 * under the write gate. The memtables are written as SSTables in the store's own directory, which
 * no manifest names. They are linked like the others and then removed, or by the next open after a
 * crash. */
#include "lsm/core/snapshot.h"

#include "base/assert_locked.h"
#include "base/fs.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/shipping.h"
#include "lsm/index/index.h"
#include "lsm/memtable/memtable.h"
#include "lsm/sstable/hidden.h"
#include "lsm/sstable/merge.h"
#include "lsm/store_private.h"
#include "model/row/index_terms.h"

struct pinned_table {
    struct lsm_table *table;
    struct lsmi_desc *desc;
    struct lsmi_version *version;
    uint64_t generation;
    uint64_t seq[LSMI_SHARDS_MAX]; /* of the active memtable; the others no longer change */
};

struct lsm_snapshot {
    struct lsm_store *store;
    struct base_err loss; /* the error of the first fence that was found, if any */
    size_t count;
    struct pinned_table tables[];
};

/* Taking a snapshot. */

static int pin_table(struct lsm_snapshot *s, struct lsm_table *table, struct base_err *err)
{
    BASE_ASSERT_WRITE_LOCKED(&table->store->write_gate);
    BASE_ASSERT_WRITE_LOCKED(&table->store->switch_lock);

    struct pinned_table *p = &s->tables[s->count++];
    struct lsm_fence fence;
    atomic_fetch_add(&table->refs, 1);
    p->table = table;
    p->desc = lsmi_desc_acquire(table);
    p->version = lsmi_version_acquire(table);
    lsmi_memtable_take_snapshot(p->version->memtables[0], p->seq);
    pthread_mutex_lock(&table->lock);
    p->generation = table->generation;
    const bool is_fenced = lsmi_fence_find(table, INT64_MIN, INT64_MAX, false, &fence);
    pthread_mutex_unlock(&table->lock);
    if (is_fenced && s->loss.code == BASE_OK)
        lsmi_fence_error(s->store, p->desc->desc.name, &fence, &s->loss);
    return lsmi_table_check_suspended(table, err);
}

static int pin_tables(struct lsm_snapshot *s, const struct base_uuid *ids, size_t count,
                      struct base_err *err)
{
    struct lsm_store *store = s->store;
    BASE_TRY(lsmi_apply_deferred_groups(store, err));
    if (!ids)
        BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store)
            BASE_TRY(pin_table(s, table, err));
    for (size_t i = 0; ids && i < count; i++) {
        struct lsm_table *table = lsmi_table_lookup(store, ids[i]);
        BASE_TRY(table ? pin_table(s, table, err)
                       : base_err_set(err, BASE_E_NOTFOUND, "the table has been dropped"));
    }
    return BASE_OK;
}

int lsm_snapshot_open(struct lsm_store *store, const struct base_uuid *table_ids, size_t count,
                      struct lsm_snapshot **out, struct base_err *err)
{
    *out = NULL;
    if (store->options.read_only)
        return base_err_set(err, BASE_E_READONLY, "the store is open read-only");

    lsmi_lock_exclusive(store);
    struct lsm_snapshot *s =
        calloc(1, sizeof *s + (table_ids ? count : store->tables.count) * sizeof *s->tables);
    int rc = s ? BASE_OK : base_err_no_memory(err, "take a snapshot");
    if (s) {
        s->store = store;
        atomic_fetch_add(&store->open_reads, 1);
        rc = pin_tables(s, table_ids, count, err);
    }
    lsmi_unlock_exclusive(store);

    if (rc == BASE_OK)
        *out = s;
    else
        lsm_snapshot_close(s);
    return rc;
}

void lsm_snapshot_close(struct lsm_snapshot *s)
{
    if (!s)
        return;
    for (size_t i = 0; i < s->count; i++) {
        lsmi_version_release(s->tables[i].version);
        lsmi_desc_release(s->tables[i].desc);
        lsmi_table_release(s->tables[i].table);
    }
    atomic_fetch_sub(&s->store->open_reads, 1);
    free(s);
}

int lsm_snapshot_check_complete(const struct lsm_snapshot *s, struct base_err *err)
{
    return s->loss.code == BASE_OK ? BASE_OK : base_err_set(err, s->loss.code, "%s", s->loss.text);
}

/* Saving a snapshot. */

struct saver {
    struct lsm_store *store;
    const struct lsm_snapshot_target *target;
    /* When a whole store is saved, the edit that lists its SSTables. Otherwise NULL. */
    struct base_buf *edit;
    struct base_err *err;
};

static int report_file(const struct saver *s, const char *name)
{
    return s->target->visit ? s->target->visit(s->target->ctx, name) : BASE_OK;
}

/* Links an SSTable or an index file into the target, and reports it. */
static int link_file(const struct saver *s, const struct lsm_sstable *file, bool is_index)
{
    char path[LSMI_PATH_MAX];
    if (snprintf(path, sizeof path, "%s%s%s", s->target->dir, s->edit ? "/sst" : "",
                 strrchr(file->path, '/')) >= (int)sizeof path)
        return base_err_set(s->err, BASE_E_LIMIT, "the path of %s is too long", s->target->dir);
    const int rc = base_fs_link(s->store->options.fs, file->path, path, s->err);
    /* An index may have been dropped meanwhile. A store builds the index files that it lacks. */
    if (is_index && rc == BASE_E_NOTFOUND) {
        base_err_clear(s->err);
        return BASE_OK;
    }
    return rc == BASE_OK ? report_file(s, path + strlen(s->target->dir) + 1) : rc;
}

static int link_sstables(const struct saver *s, const struct pinned_table *p,
                         struct lsm_sstable *const *sstables, size_t count)
{
    const struct model_indexer *indexer = s->edit ? p->desc->desc.indexer : NULL;
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        rc = link_file(s, sstables[i], false);
        if (s->edit)
            lsmi_edit_add_file(s->edit, &sstables[i]->info);
        for (const struct lsmi_hidden *at = lsmi_sst_get_hidden(sstables[i], p->generation + 1); at;
             at = at->next) {
            if (s->edit)
                lsmi_edit_hide(s->edit, sstables[i]->info.id, at->tokens);
            else
                s->target->hide(s->target->ctx, at->tokens.after, at->tokens.upto);
        }

        if (rc == BASE_OK && s->edit && base_buf_end(s->edit) != BASE_OK)
            rc = base_err_no_memory(s->err, "save a snapshot");
        for (size_t k = 0; rc == BASE_OK && indexer && k < model_indexer_count(indexer); k++) {
            struct lsm_sstable *index =
                lsmi_component_find(sstables[i], model_indexer_id(indexer, k));
            rc = index ? link_file(s, index, true) : BASE_OK;
            lsmi_sst_release(index);
        }
    }
    return rc;
}

/* Writes `source` to an SSTable and links that into the target. */
static int save_source(const struct saver *s, const struct pinned_table *p,
                       struct model_source *source, uint64_t partition_count)
{
    struct lsm_table_desc desc = p->desc->desc;
    struct lsmi_output_config config = lsmi_output_config_init(p->table, &desc);
    struct lsmi_output *output;
    size_t count;

    if (!s->edit)
        desc.indexer = NULL;
    config.partition_count = partition_count;
    BASE_TRY(lsmi_output_open(&config, &output, s->err));

    struct lsmi_sink *sink = lsmi_output_get_sink(output);
    int rc = lsmi_sink_copy(sink, source, SIZE_MAX, &(struct lsmi_copy){0}, s->err);
    for (bool done = false; rc == BASE_OK && !done;)
        rc = sink->finish(sink, LSMI_STEP_BYTES, &done, s->err);

    struct lsm_sstable *const *sstables = lsmi_output_get_sstables(output, &count);
    if (rc == BASE_OK)
        rc = link_sstables(s, p, sstables, count);

    lsmi_output_discard(output);
    lsmi_output_close(output);
    return rc;
}

static int save_memtable(const struct saver *s, const struct pinned_table *p, size_t at)
{
    struct lsmi_memtable *memtable = p->version->memtables[at];
    struct model_read cmd = MODEL_READ_INIT;
    struct lsmi_mt_source rows = {0};
    struct model_source *source = &rows.source, *merge = NULL;
    uint64_t partition_count, row_count;
    int rc = BASE_OK;
    cmd.slices = model_slices_all;
    lsmi_memtable_count(memtable, &partition_count, &row_count);
    if (lsmi_mt_source_init(&rows, memtable, &cmd, at == 0 ? p->seq : NULL))
        rc = model_merge_open(&source, 1, &lsmi_keep_everything, &merge, s->err);
    if (merge) {
        rc = save_source(s, p, merge, partition_count);
        merge->ops->close(merge);
    }
    lsmi_mt_source_fini(&rows);
    return rc;
}

static int save_table(const struct saver *s, const struct pinned_table *p)
{
    const struct lsmi_version *version = p->version;
    int rc = link_sstables(s, p, version->sstables, version->sstable_count);
    for (size_t i = 0; rc == BASE_OK && !s->target->skips_memtables && i < version->memtable_count;
         i++)
        rc = save_memtable(s, p, i);
    return rc == BASE_OK ? rc : base_err_wrap(s->err, rc, "save table %s", p->desc->desc.name);
}

int lsm_snapshot_save_table(struct lsm_snapshot *snapshot, struct base_uuid table_id,
                            const struct lsm_snapshot_target *target, struct base_err *err)
{
    const struct saver s = {snapshot->store, target, NULL, err};
    for (size_t i = 0; i < snapshot->count; i++) {
        if (!base_uuid_equal(snapshot->tables[i].table->id, table_id))
            continue;
        BASE_TRY(save_table(&s, &snapshot->tables[i]));
        return base_fs_sync_dir(s.store->options.fs, target->dir, err);
    }
    return base_err_set(err, BASE_E_NOTFOUND, "the snapshot does not include the table");
}

static int write_manifest(const struct saver *s)
{
    const struct lsm_options *options = &s->store->options;
    struct lsmi_manifest manifest;
    char name[32];
    BASE_TRY(lsmi_manifest_create(options->fs, options->random, s->target->dir,
                                  base_buf_view(s->edit), &manifest, s->err));
    snprintf(name, sizeof name, "MANIFEST-%010llu", (unsigned long long)manifest.number);
    lsmi_manifest_close(&manifest);
    BASE_TRY(report_file(s, name));
    return report_file(s, "CURRENT");
}

int lsm_snapshot_save_store(struct lsm_snapshot *snapshot, const struct lsm_snapshot_target *target,
                            struct base_err *err)
{
    /* A shipped log must continue the snapshot. After a power cut, an unsynced one could lack some
     * of the snapshot's writes, and give their positions to others. */
    if (lsmi_log_is_shipping(snapshot->store->log) && lsm_sync(snapshot->store, NULL) != BASE_OK)
        BASE_TRY(lsm_shipping_stop(snapshot->store, err));

    struct base_fs *fs = snapshot->store->options.fs;
    struct base_buf edit;
    const struct saver s = {snapshot->store, target, &edit, err};
    char sstable_dir[LSMI_PATH_MAX];
    snprintf(sstable_dir, sizeof sstable_dir, "%s/sst", target->dir);
    base_buf_init(&edit, SIZE_MAX);
    int rc = base_fs_mkdir(fs, sstable_dir, err);
    for (size_t i = 0; rc == BASE_OK && i < snapshot->count; i++)
        rc = save_table(&s, &snapshot->tables[i]);
    if (rc == BASE_OK)
        rc = base_fs_sync_dir(fs, sstable_dir, err);
    if (rc == BASE_OK)
        rc = write_manifest(&s);
    base_buf_fini(&edit);
    return rc;
}

/* Holding writes. */

void lsm_hold_writes(struct lsm_store *store, uint64_t duration_ns)
{
    atomic_store(&store->held_until_ns, lsmi_now_ns(store) + duration_ns);
}

bool lsm_resume_writes(struct lsm_store *store)
{
    const uint64_t until_ns = atomic_exchange(&store->held_until_ns, 0);
    return lsmi_now_ns(store) < until_ns;
}

void lsmi_wait_while_held(struct lsm_store *store)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    enum { POLL_NS = 500000 };
    for (uint64_t until_ns; (until_ns = atomic_load(&store->held_until_ns)) != 0;) {
        if (lsmi_now_ns(store) >= until_ns) {
            atomic_compare_exchange_strong(&store->held_until_ns, &until_ns, 0);
            continue;
        }
        pthread_rwlock_unlock(&store->write_gate);
        base_executor_wait(store->options.executor, POLL_NS);
        pthread_rwlock_rdlock(&store->write_gate);
    }
}
