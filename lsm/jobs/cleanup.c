/* Cleanup, as in `nodetool cleanup`: removes rows outside the token ranges that this node owns.
 * Every compaction drops such rows, and a cleanup rewrites the SSTables that have any. This file
 * also discards token ranges, and quarantines SSTables ("sets them aside") by hard-linking them
 * into LSM_SET_ASIDE_DIR.
 *
 * Invariant: a node calls lsm_table_set_owned_ranges before it accepts rows for a newly acquired
 * range. The owned ranges that a compaction reads after choosing its inputs therefore cover all
 * owned rows in those inputs. */
#include "base/scoped.h"
#include "lsm/store_private.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/fs.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "lsm/sstable/format.h"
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

/* Takes over the reference to `owned`, and returns that of the previous set. */
static struct lsmi_owned *swap_owned(struct lsm_table *table, struct lsmi_owned *owned)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_owned *old = table->owned;
    table->owned = owned;
    pthread_mutex_unlock(&table->lock);
    return old;
}

void lsm_table_set_owned_ranges(struct lsm_table *table, const struct lsm_token_range *tokens,
                                size_t count)
{
    lsmi_owned_release(swap_owned(table, lsmi_owned_new(tokens, count)));
}

/* Sets *found to whether the table has any data in the tokens (after, upto]. */
static int probe_token_range(struct lsm_table *table, int64_t after, int64_t upto, bool *found,
                             struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    struct model_partition partition;

    cmd.table_id = table->id;
    cmd.token_after = after;
    cmd.token_upto = upto;
    cmd.slices = model_slices_all;

    int rc = lsm_read_salvaged(table, &cmd, NULL, &source, err);
    if (rc == BASE_OK) {
        rc = source->ops->partition(source, &partition, err);
        source->ops->close(source);
    }

    /* A read that reaches a corrupt SSTable fails with CORRUPT or BUSY. The file may hold rows of
     * the range, so that counts as data. Once the file has been salvaged (replaced by a copy of its
     * readable blocks), only the surviving rows count, and lsm_read_salvaged returns those. A
     * normal read would keep failing until the lost range had been fetched from other replicas,
     * which the node may be unable to do before it discards the rows. */
    *found = rc == BASE_E_CORRUPT || rc == BASE_E_BUSY || (rc == BASE_OK && partition.pkey.len > 0);
    return *found ? BASE_OK : rc;
}

/* Returns the tokens before the owned range `i`, or after the last one if `i` is their number. The
 * result may be empty. */
static struct lsm_token_range get_gap(const struct lsm_token_range *tokens, size_t count, size_t i)
{
    return (struct lsm_token_range){i > 0 ? tokens[i - 1].upto : INT64_MIN,
                                    i < count ? tokens[i].after : INT64_MAX};
}

bool lsmi_has_unowned_rows(struct lsm_sstable *sst, const struct lsmi_owned *owned)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct lsmi_sst_source rows = {0};
    struct model_partition first;
    bool found = false;
    cmd.slices = model_slices_all;

    for (size_t i = 0; owned && !found && i <= owned->count; i++) {
        const struct lsm_token_range gap = get_gap(owned->tokens, owned->count, i);
        if (gap.after >= gap.upto || gap.after >= sst->info.token_max ||
            gap.upto < sst->info.token_min)
            continue;

        cmd.token_after = gap.after;
        cmd.token_upto = gap.upto;
        found = lsmi_sst_source_init(&rows, sst, &cmd, NULL) != BASE_OK ||
                rows.source.ops->partition(&rows.source, &first, NULL) != BASE_OK || first.pkey.len;
        lsmi_sst_source_fini(&rows);
    }
    return found;
}

/* Sets *found to whether the table has data in a gap between its owned token ranges. */
static int find_unowned_rows(struct lsm_table *table, bool *found, struct base_err *err)
{
    struct lsmi_owned *owned = lsmi_owned_acquire(table);
    int rc = BASE_OK;
    *found = false;
    for (size_t i = 0; owned && rc == BASE_OK && !*found && i <= owned->count; i++) {
        const struct lsm_token_range gap = get_gap(owned->tokens, owned->count, i);
        if (gap.after < gap.upto)
            rc = probe_token_range(table, gap.after, gap.upto, found, err);
    }
    lsmi_owned_release(owned);
    return rc;
}

/* Schedules a cleanup if the table has unowned rows. If the memtables hold rows, they are
 * flushed first, and flush_commit requests it. */
static int schedule_cleanup(struct lsm_table *table, struct base_err *err)
{
    bool found;
    BASE_TRY(find_unowned_rows(table, &found, err));
    if (!found)
        return BASE_OK;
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

int lsm_schedule_cleanup(struct lsm_store *store, struct base_err *err)
{
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    if (!tables.items)
        return base_err_no_memory(err, "list tables");
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < tables.count; i++)
        rc = schedule_cleanup(tables.items[i], err);
    lsmi_tables_release(tables);
    return rc;
}

int lsm_cleanup(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
                struct base_err *err)
{
    bool found;
    BASE_TRY(find_unowned_rows(table, &found, err));
    if (!found)
        return BASE_OK;
    BASE_TRY(lsm_flush(store, table, wait, err));
    return lsmi_run_major(table, LSM_TASK_CLEANUP, wait, err);
}

/* Discarding ranges. */

/* The number of cleanups that lsm_table_discard tries. One may not suffice, because it skips
 * corrupt files. */
#define DISCARD_ATTEMPTS_MAX 4

/* Sets *found to whether the table has data in any of these token ranges. */
static int find_rows(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                     bool *found, struct base_err *err)
{
    *found = false;
    for (size_t i = 0; !*found && i < count; i++)
        BASE_TRY(probe_token_range(table, tokens[i].after, tokens[i].upto, found, err));
    return BASE_OK;
}

/* Returns the set of all tokens outside the given ranges, or NULL if memory runs out. */
static struct lsmi_owned *new_complement(const struct lsm_token_range *tokens, size_t count)
{
    struct lsm_token_range *others = malloc((count + 1) * sizeof *others);
    size_t n = 0;
    for (size_t i = 0; others && i <= count; i++) {
        others[n] = get_gap(tokens, count, i);
        n += others[n].after < others[n].upto;
    }
    struct lsmi_owned *owned = others ? lsmi_owned_new(others, n) : NULL;
    free(others);
    return owned;
}

/* Temporarily declares everything outside `tokens` as the owned ranges, so that a cleanup
 * drops the rows inside them. */
int lsm_table_discard(struct lsm_table *table, const struct lsm_token_range *tokens, size_t count,
                      struct base_err *err)
{
    bool found;
    BASE_TRY(find_rows(table, tokens, count, &found, err));
    if (!found)
        return BASE_OK;

    struct lsmi_owned *others = new_complement(tokens, count);
    if (!others)
        return base_err_no_memory(err, "discard rows");
    struct lsmi_owned *owned = swap_owned(table, others);

    int rc = BASE_OK;
    for (int attempt = 0; rc == BASE_OK && found && attempt < DISCARD_ATTEMPTS_MAX; attempt++) {
        /* Corrupt files may have been skipped. Quarantine them and replace them by copies of their
         * readable blocks, which precedes the next compaction. */
        if (attempt > 0)
            lsm_fences_salvage(table->store, table->id, true);
        rc = lsm_flush(table->store, table, NULL, err);
        if (rc == BASE_OK)
            rc = lsmi_run_major(table, LSM_TASK_REQUIRED_COMPACTION, NULL, err);
        if (rc == BASE_OK)
            rc = find_rows(table, tokens, count, &found, err);
    }

    lsmi_owned_release(swap_owned(table, owned));
    if (rc == BASE_OK && found)
        rc = base_err_set(err, BASE_E_BUSY, "the ranges are still being written");
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "discard rows");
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
    int rc = find_rows(table, tokens, count, linked, err);
    if (rc != BASE_OK || !*linked || (rc = lsm_flush(table->store, table, NULL, err)) != BASE_OK)
        return rc;
    struct lsmi_version *version = lsmi_version_acquire(table);
    rc = link_sstables(table, version->sstables, version->sstable_count, err);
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
