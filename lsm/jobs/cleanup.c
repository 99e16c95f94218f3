/* Cleanup, as in `nodetool cleanup`: removes rows outside the token ranges that this node owns.
 * Every compaction drops such rows, and a cleanup rewrites the SSTables that have any. This file
 * also discards token ranges by hiding them in the SSTables (lsm/sstable/hidden.h), which a cleanup
 * then rewrites too. It quarantines SSTables ("sets them aside") by hard-linking them into
 * LSM_SET_ASIDE_DIR.
 *
 * Invariant: a node calls lsm_table_set_owned_ranges before it accepts rows for a newly acquired
 * range. The owned ranges that a compaction reads after choosing its inputs therefore cover all
 * owned rows in those inputs. */
#include "base/assert_locked.h"
#include "base/scoped.h"
#include "lsm/store_private.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "lsm/memtable/memtable.h"
#include "lsm/sstable/hidden.h"
#include "model/row/merge.h"
#include "model/row/read.h"

struct lsmi_owned *lsmi_owned_new(const struct lsm_token_range *tokens, size_t count)
{
    struct lsmi_owned *owned =
        count == LSM_TOKENS_ALL ? NULL : malloc(sizeof *owned + count * sizeof *tokens);
    if (!owned)
        return NULL;
    atomic_init(&owned->refs, 1);
    owned->count = count;
    if (count)
        memcpy(owned->tokens, tokens, count * sizeof *tokens);
    return owned;
}

struct lsmi_owned *lsmi_owned_acquire(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_owned *owned = table->owned;
    if (owned)
        atomic_fetch_add(&owned->refs, 1);
    pthread_mutex_unlock(&table->lock);
    return owned;
}

void lsmi_owned_release(struct lsmi_owned *owned)
{
    if (owned && atomic_fetch_sub(&owned->refs, 1) == 1)
        free(owned);
}

void lsm_table_set_owned_ranges(struct lsm_table *table, const struct lsm_token_range *tokens,
                                size_t count)
{
    struct lsmi_owned *owned = lsmi_owned_new(tokens, count);
    pthread_mutex_lock(&table->lock);
    struct lsmi_owned *old = table->owned;
    table->owned = owned;
    pthread_mutex_unlock(&table->lock);
    lsmi_owned_release(old);
}

/* Finding data in token ranges. In case of doubt, these functions assume that there is some. */

static struct model_read make_range_read(struct lsm_token_range tokens)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.token_after = tokens.after;
    cmd.token_upto = tokens.upto;
    cmd.slices = model_slices_all;
    return cmd;
}

static bool may_have_partition(struct model_source *source)
{
    struct model_partition first;
    return source->ops->partition(source, &first, NULL) != BASE_OK || first.pkey.len;
}

/* Returns whether the SSTable has data in the range that is not hidden. It seeks in the file. */
static bool sstable_has_data(struct lsm_sstable *sst, struct lsm_token_range tokens)
{
    if (tokens.after >= tokens.upto || tokens.after >= sst->info.token_max ||
        tokens.upto < sst->info.token_min)
        return false;

    const struct model_read cmd = make_range_read(tokens);
    struct lsmi_sst_source rows = {0};
    const bool found = lsmi_sstable_health(sst) != LSMI_INTACT ||
                       lsmi_sst_source_init(&rows, sst, &cmd, NULL) != BASE_OK ||
                       may_have_partition(&rows.source);
    lsmi_sst_source_fini(&rows);
    return found;
}

static bool memtables_have_data(struct lsm_table *table, struct lsm_token_range tokens)
{
    const struct model_read cmd = make_range_read(tokens);
    bool found = atomic_load(&table->store->has_unapplied);
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; !found && tokens.after < tokens.upto && i < version->memtable_count; i++) {
        struct lsmi_mt_source rows = {0};
        found = lsmi_mt_source_init(&rows, version->memtables[i], &cmd, NULL) &&
                may_have_partition(&rows.source);
        lsmi_mt_source_fini(&rows);
    }
    lsmi_version_release(version);
    return found;
}

/* Cleanup. */

/* Returns the tokens before the owned range `i`, or after the last one if `i` is their number. The
 * result may be empty. */
static struct lsm_token_range get_gap(const struct lsmi_owned *owned, size_t i)
{
    return (struct lsm_token_range){i > 0 ? owned->tokens[i - 1].upto : INT64_MIN,
                                    i < owned->count ? owned->tokens[i].after : INT64_MAX};
}

bool lsmi_needs_cleanup(struct lsm_sstable *sst, const struct lsmi_owned *owned)
{
    bool found = sst->hidden != NULL;
    for (size_t i = 0; owned && !found && i <= owned->count; i++)
        found = sstable_has_data(sst, get_gap(owned, i));
    return found;
}

static bool table_needs_cleanup(struct lsm_table *table)
{
    struct lsmi_owned *owned = lsmi_owned_acquire(table);
    bool found = false;
    for (size_t i = 0; owned && !found && i <= owned->count; i++)
        found = memtables_have_data(table, get_gap(owned, i));

    /* This version has the files of any flush that has ended during the loop above. */
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; !found && i < version->sstable_count; i++)
        found = lsmi_needs_cleanup(version->sstables[i], owned);
    lsmi_version_release(version);
    lsmi_owned_release(owned);
    return found;
}

/* Requests a cleanup. If the memtables hold rows, they are flushed first, and flush_commit requests
 * it. */
static int request_cleanup(struct lsm_table *table, struct base_err *err)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(table, &stats);
    pthread_mutex_lock(&table->lock);
    table->clean_after_flush = stats.memtable_rows > 0;
    if (stats.memtable_rows == 0)
        lsmi_request_major(table, LSM_TASK_CLEANUP);
    pthread_mutex_unlock(&table->lock);
    if (stats.memtable_rows > 0)
        return lsmi_table_switch_memtable(table, false, NULL, err);
    lsmi_compact_schedule(table);
    return BASE_OK;
}

/* Examines all tables, and repeats that if another request has arrived meanwhile. */
static enum base_step examine_tables(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, cleanup_job.base);
    const uint64_t served = store->cleanup_requests;
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    bool ok = tables.items != NULL;
    for (size_t i = 0; i < tables.count && !lsmi_is_stopping(store); i++)
        ok &= !table_needs_cleanup(tables.items[i]) ||
              request_cleanup(tables.items[i], NULL) == BASE_OK;
    lsmi_tables_release(tables);

    if (!ok)
        base_logf(store->options.log, BASE_LOG_WARN, "cannot schedule cleanup: out of memory");
    if (atomic_fetch_sub(&store->cleanup_requests, served) > served)
        return BASE_STEP_AGAIN;
    lsmi_job_done(store);
    return BASE_STEP_DONE;
}

void lsm_schedule_cleanup(struct lsm_store *store)
{
    if (atomic_fetch_add(&store->cleanup_requests, 1) > 0)
        return;
    lsmi_store_job_init(&store->cleanup_job, store, "cleanup", BASE_LANE_COMPACT, examine_tables);
    lsmi_job_post(store, &store->cleanup_job.base);
}

int lsm_cleanup(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
                struct base_err *err)
{
    if (!table_needs_cleanup(table))
        return BASE_OK;
    BASE_TRY(lsm_flush(store, table, wait, err));
    return lsmi_run_major(table, LSM_TASK_CLEANUP, wait, err);
}

/* Discarding ranges. */

int lsmi_load_hidden(struct lsm_store *store, struct lsm_sstable *sst, uint64_t generation,
                     struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);

    const struct lsmi_manifest *m = &store->manifest;
    for (size_t i = 0; i < m->hidden_count; i++)
        if (m->hidden[i].sstable_id == sst->info.id)
            BASE_TRY(lsm_sstable_hide(sst, m->hidden[i].tokens, generation, err));
    return BASE_OK;
}

/* Durably hides each range in the SSTables of the table's version that have data there, and sets
 * *found if there are any. */
static int hide_ranges(struct lsm_table *table, const struct lsmi_version *version,
                       const struct lsm_token_range *tokens, size_t count, bool *found,
                       struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct lsm_store *store = table->store;
    struct base_buf edit = LSMI_EDIT_INIT;
    for (size_t i = 0; i < version->sstable_count; i++) /* a compaction failed after its edit */
        if (!lsmi_manifest_find(&store->manifest, version->sstables[i]->info.id))
            return base_err_set(err, BASE_E_BUSY, "a compaction is still being committed");

    for (size_t i = 0; i < version->sstable_count; i++)
        for (size_t k = 0; k < count; k++)
            if (sstable_has_data(version->sstables[i], tokens[k]))
                lsmi_edit_hide(&edit, version->sstables[i]->info.id, tokens[k]);
    *found = edit.len > 0;
    int rc = lsmi_edit_commit(&edit, &store->manifest, NULL, err);

    /* A read pins its generation under the same lock, so it sees all of the ranges or none. */
    pthread_mutex_lock(&table->lock);
    lsmi_table_forget_dead_ranges(table);
    for (size_t i = 0; rc == BASE_OK && i < version->sstable_count; i++)
        rc = lsmi_load_hidden(store, version->sstables[i], table->generation, err);
    pthread_mutex_unlock(&table->lock);
    return rc;
}

/* Flushes the table if its memtables have data in the ranges. A replay of the commit log then no
 * longer restores that data. */
static int flush_ranges(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                        struct base_err *err)
{
    for (size_t i = 0; i < count; i++)
        if (memtables_have_data(table, tokens[i]))
            return lsm_flush(table->store, table, NULL, err);
    return BASE_OK;
}

int lsm_table_discard(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                      struct base_err *err)
{
    struct lsm_store *store = table->store;
    bool found = false, is_corrupt = false;
    BASE_TRY(flush_ranges(table, tokens, count, err));

    pthread_mutex_lock(&store->manifest_lock);
    struct lsmi_version *version = lsmi_version_acquire(table);
    const int rc = hide_ranges(table, version, tokens, count, &found, err);
    pthread_mutex_unlock(&store->manifest_lock);

    for (size_t i = 0; i < version->sstable_count; i++)
        is_corrupt |= version->sstables[i]->hidden &&
                      lsmi_sstable_health(version->sstables[i]) != LSMI_INTACT;
    lsmi_version_release(version);
    if (rc != BASE_OK || !found)
        return rc;

    /* A cleanup skips corrupt files, and their pending fences would block the new copy. */
    if (is_corrupt)
        lsm_fences_salvage(store, table->id, true);
    return request_cleanup(table, err);
}

/* Quarantining files. */

static void get_set_aside_dir(const struct lsm_store *store, char path[LSMI_PATH_MAX])
{
    snprintf(path, LSMI_PATH_MAX, "%s/" LSM_SET_ASIDE_DIR, store->dir);
}

/* Hard-links the SSTable's file into `dir`. A missing file is not an error if the SSTable is known
 * to be corrupt. */
static int link_sstable(struct lsm_store *store, const struct lsm_sstable *sst, const char *dir,
                        struct base_err *err)
{
    char from[LSMI_PATH_MAX];
    BASE_SCOPED(char, to, 3 * LSMI_PATH_MAX, err);
    lsmi_sstable_path(store, sst->info.id, from);
    snprintf(to, 3 * LSMI_PATH_MAX, "%s%s", dir, strrchr(from, '/'));
    int rc = base_fs_link(store->options.fs, from, to, err);
    /* An existing link is from an interrupted attempt, because SSTable IDs are not reused. */
    if (rc != BASE_E_EXISTS && (rc != BASE_E_NOTFOUND || lsmi_sstable_health(sst) == LSMI_INTACT))
        return rc;
    base_err_clear(err);
    return BASE_OK;
}

/* Durably links the SSTables into the table's directory under LSM_SET_ASIDE_DIR. */
static int link_sstables(struct lsm_table *table, struct lsm_sstable *const *sstables, size_t count,
                         struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct base_fs *fs = store->options.fs;
    char root[LSMI_PATH_MAX], dir[LSMI_PATH_MAX + 256];
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    get_set_aside_dir(store, root);

    /* A file name has at most 255 bytes. A checksum keeps truncated names distinct. */
    const char *name = desc->desc.name;
    if (strlen(name) <= 255)
        snprintf(dir, sizeof dir, "%s/%.255s", root, name);
    else
        snprintf(dir, sizeof dir, "%s/%.246s-%08x", root, name,
                 (unsigned)base_crc32(0, name, strlen(name)));
    lsmi_desc_release(desc);

    int rc = base_fs_mkdir(fs, root, err);
    if (rc == BASE_OK)
        rc = base_fs_mkdir(fs, dir, err);
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = link_sstable(store, sstables[i], dir, err);

    const char *const changed[] = {dir, root, store->dir};
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(changed); i++)
        rc = base_fs_sync_dir(fs, changed[i], err);

    atomic_store(&store->nothing_set_aside, false);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "quarantine data in %s", dir);
}

int lsm_table_set_aside(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                        bool *linked, struct base_err *err)
{
    *linked = false;
    BASE_TRY(flush_ranges(table, tokens, count, err));

    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; i < version->sstable_count; i++)
        for (size_t k = 0; !*linked && k < count; k++)
            *linked = sstable_has_data(version->sstables[i], tokens[k]);

    const int rc =
        *linked ? link_sstables(table, version->sstables, version->sstable_count, err) : BASE_OK;
    lsmi_version_release(version);
    return rc;
}

int lsmi_set_aside_corrupt(struct lsm_table *table, struct lsm_sstable *sst, struct base_err *err)
{
    if (!sst->file) /* a placeholder for a missing file */
        return BASE_OK;
    BASE_TRY(link_sstables(table, &sst, 1, err));
    base_logf(table->store->options.log, BASE_LOG_WARN,
              "saved corrupt SSTable %s in store/" LSM_SET_ASIDE_DIR
              " in the data directory, because it may hold the only copy of some rows",
              sst->path);
    return BASE_OK;
}

static int count_directory_entry(void *ctx, const char *name)
{
    (void)name;
    ++*(size_t *)ctx;
    return 0;
}

void lsmi_report_set_aside(struct lsm_store *store, struct base_degraded *report)
{
    char dir[LSMI_PATH_MAX];
    size_t tables = 0;
    struct base_err err = {0};
    /* The flag saves listing an empty directory on every call. It is set before the listing: if
     * link_sstables() adds a file meanwhile, it clears the flag afterwards, and the next call lists
     * the directory again. */
    if (atomic_exchange(&store->nothing_set_aside, true))
        return;
    get_set_aside_dir(store, dir);
    int rc = base_fs_list(store->options.fs, dir, count_directory_entry, &tables, &err);
    if (tables || (rc != BASE_OK && rc != BASE_E_NOTFOUND))
        atomic_store(&store->nothing_set_aside, false);
    if (tables)
        base_degraded_add(report, BASE_DEGRADED_DATA_SET_ASIDE,
                          "%s holds outdated or corrupt files of %zu tables", dir, tables);
}
