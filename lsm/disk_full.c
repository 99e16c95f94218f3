/* Full-disk tracking. The condition is logged once, shown in the statistics, and logged once more
 * when space is available again. This file also starts the work that frees space.
 *
 * The disk counts as full if a write was recently rejected for lack of space and none has succeeded
 * since, or if a flush, compaction or index build is waiting to retry after NOSPACE. A rejection
 * expires after REJECTION_EXPIRY_NS because clients may have stopped writing, and only the next
 * write can show whether the disk is still full. */
#include "base/health/degraded.h"
#include "base/log.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"

#define REJECTION_EXPIRY_NS UINT64_C(30000000000)

static bool has_recent_rejection(struct lsm_store *store)
{
    uint64_t at = atomic_load(&store->last_rejection_ns);
    return store->is_declared_full || (at && lsmi_now_ns(store) - (at - 1) < REJECTION_EXPIRY_NS);
}

void lsmi_space_note_job_error(struct lsm_store *store, int rc, const struct base_err *err)
{
    if (rc == BASE_E_NOSPACE && !atomic_exchange(&store->disk_full_logged, true))
        base_logf(store->options.log, BASE_LOG_ERROR,
                  "the disk is full: writes that need space are rejected until space is freed, "
                  "reads continue (%s)",
                  base_err_message(err, rc));
}

void lsmi_space_note_rejected_write(struct lsm_store *store, const struct base_err *err)
{
    atomic_store(&store->last_rejection_ns, lsmi_now_ns(store) + 1);
    atomic_fetch_add(&store->refused, 1);
    lsmi_space_note_job_error(store, BASE_E_NOSPACE, err);
}

void lsmi_space_note_success(struct lsm_store *store, bool by_write)
{
    if (by_write)
        atomic_store(&store->last_rejection_ns, 0);
    if (atomic_load(&store->disk_full_logged) && !has_recent_rejection(store) &&
        !lsmi_find_failing_job(store, BASE_E_NOSPACE, NULL) &&
        atomic_exchange(&store->disk_full_logged, false))
        base_logf(store->options.log, BASE_LOG_INFO, "disk space is available again");
}

void lsm_set_disk_full(struct lsm_store *store, bool is_full, unsigned refused)
{
    store->is_declared_full = is_full;
    store->refused += refused;
    if (is_full)
        lsmi_space_note_job_error(store, BASE_E_NOSPACE, NULL);
    else
        lsmi_space_note_success(store, false);
}

/* Returns true if the table's options ask for the space of deleted data without delay. */
static bool reclaims_eagerly(struct lsm_table *table)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    const struct model_compaction *options = &desc->desc.compaction;
    const bool is_eager = options->strategy == MODEL_STRATEGY_SIZE_TIERED &&
                          (desc->desc.gc_grace_s == 0 || (options->unchecked_tombstone_compaction &&
                                                          options->provide_overlapping_tombstones));
    lsmi_desc_release(desc);
    return is_eager && lsm_table_get_auto_compaction(table);
}

/* Requests a major compaction if the table has gained tombstones, and has no flush in progress. */
static void compact_deletions(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    const bool is_flushing = version->memtable_count > 1;
    uint64_t tombstones = 0;
    for (size_t i = 0; i < version->sstable_count; i++)
        tombstones += lsmi_sst_info(version->sstables[i])->expiry.temporary_count;
    lsmi_version_release(version);
    if (is_flushing)
        return;

    if (tombstones > table->seen_tombstones) {
        pthread_mutex_lock(&table->lock);
        lsmi_request_major(table, LSM_TASK_MAJOR_COMPACTION);
        pthread_mutex_unlock(&table->lock);
        lsmi_compact_schedule(table);
    }
    table->seen_tombstones = tombstones;
}

void lsm_reclaim_space(struct lsm_store *store, bool flushes_all)
{
    lsmi_log_discard(store->log, 0);

    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    for (size_t i = 0; i < tables.count; i++) {
        struct lsm_table *table = tables.items[i];
        const uint64_t writes = table->writes;
        const bool is_due = writes == table->seen_writes && reclaims_eagerly(table);
        table->seen_writes = writes;

        /* Each switch adds a memtable, so none is made while a flush is stuck. */
        struct lsmi_version *version = lsmi_version_acquire(table);
        if ((is_due || flushes_all) && version->memtable_count == 1)
            (void)!lsmi_table_switch_memtable(table, false, NULL, NULL);
        lsmi_version_release(version);
        if (is_due)
            compact_deletions(table);
    }
    lsmi_tables_release(tables);
}

void lsmi_space_get_stats(struct lsm_store *store, struct lsm_stats *stats)
{
    stats->writes_refused_full = atomic_load(&store->refused);
    stats->refuses_writes = has_recent_rejection(store);
    stats->disk_full = stats->refuses_writes || lsmi_find_failing_job(store, BASE_E_NOSPACE, NULL);
}

void lsm_report_degraded(struct lsm_store *store, struct base_degraded *report)
{
    lsmi_report_set_aside(store, report);

    struct lsmi_log_stats log;
    struct base_err err = {0};
    lsmi_log_get_stats(store->log, &log);
    if (log.stopped)
        base_degraded_add(report, BASE_DEGRADED_STORE_STOPPED,
                          "the store stopped writing after a failed write; see the log");

    if (has_recent_rejection(store))
        base_degraded_add(
            report, BASE_DEGRADED_DISK_FULL,
            "the disk is full: writes are rejected until space is freed, reads continue");

    if (lsmi_find_failing_job(store, BASE_OK, &err))
        base_degraded_add(report, BASE_DEGRADED_MAINTENANCE_FAILING, "%s", err.text);
    lsmi_changes_report_degraded(&store->changes, report);

    size_t fence_count = lsm_fences_list(store, NULL, 0);
    if (fence_count)
        base_degraded_add(report, BASE_DEGRADED_DATA_FENCED,
                          "corrupt or missing files have fenced %zu token range%s", fence_count,
                          fence_count == 1 ? "" : "s");
}
