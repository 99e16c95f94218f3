/* Collection of Prometheus metrics. By Prometheus convention, counter names end in _total and sizes
 * are in bytes. The callback `each` is called once per sample.
 *
 * Values are read without pausing other threads, so the samples of one pass may be from slightly
 * different moments. */
#include <stdio.h>

#include "config.h"
#include "features/admin/admin.h"
#include "features/admin/admin_private.h"
#include "features/admin/monitor.h"
#include "lsm/cdc/changes.h"
#include "lsm/fence.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/core/parts.h"

#define LABELS_MAX 512

void admini_metric_emit(struct admini_metrics *m, const char *name, const char *labels,
                        double value)
{
    if (m->rc == 0)
        m->rc = m->each(m->ctx, name, labels, value);
}

static void put_u64(struct admini_metrics *sink, const char *name, const char *labels,
                    uint64_t value)
{
    admini_metric_emit(sink, name, labels, (double)value);
}

/* Backslashes, double quotes and newlines are the characters that need escaping. */
size_t admini_metric_format_label(char *out, size_t size, const char *label,
                                  struct base_slice value)
{
    size_t at = (size_t)snprintf(out, size, "%s=\"", label);
    for (size_t i = 0; i < value.len && at + 4 < size; i++) {
        char c = (char)value.data[i];
        if (c == '\\' || c == '"' || c == '\n')
            out[at++] = '\\';
        out[at++] = c == '\n' ? 'n' : c;
    }
    out[at++] = '"';
    out[at] = 0;
    return at;
}

static void put_guardrails(struct admini_metrics *sink, const char *name,
                           const struct node_violation_counter counters[MODEL_GUARD_COUNT])
{
    for (enum model_guardrail id = 0; id < MODEL_GUARD_COUNT; id++) {
        char label[LABELS_MAX];
        admini_metric_format_label(label, sizeof label, "guardrail",
                                   base_slice_str(model_guardrail_get_name(id)));
        put_u64(sink, name, label, atomic_load_explicit(&counters[id].count, memory_order_relaxed));
    }
}

struct table_sample {
    char labels[LABELS_MAX];
    struct lsm_table_stats stats;
};

/* Fills `sample` with the table's labels and current statistics. */
static void sample_table(struct table_sample *sample, const struct model_table *table,
                         struct lsm_table *stored)
{
    size_t at = admini_metric_format_label(sample->labels, sizeof sample->labels / 2, "keyspace",
                                           table->keyspace);
    sample->labels[at++] = ',';
    admini_metric_format_label(sample->labels + at, sizeof sample->labels - at, "table",
                               table->name);
    lsm_table_get_stats(stored, &sample->stats);
}

/* Reports the per-table samples grouped by metric, as the exposition format requires. */
static void put_samples(struct admini_metrics *sink, const struct table_sample *samples,
                        size_t count)
{
    static const struct {
        const char *name;
        size_t offset;
    } metrics[] = {
        {"ringlet_table_sstables", offsetof(struct lsm_table_stats, sstable_count)},
        {"ringlet_table_disk_bytes", offsetof(struct lsm_table_stats, disk_bytes)},
        {"ringlet_table_fenced_ranges", offsetof(struct lsm_table_stats, fence_count)},
        {"ringlet_table_memtable_bytes", offsetof(struct lsm_table_stats, memtable_bytes)},
        {"ringlet_table_memtable_switches_total",
         offsetof(struct lsm_table_stats, memtable_switches)},
        {"ringlet_table_reads_total", offsetof(struct lsm_table_stats, reads)},
        {"ringlet_table_writes_total", offsetof(struct lsm_table_stats, writes)},
        {"ringlet_table_bloom_filter_checks_total", offsetof(struct lsm_table_stats, bloom_checks)},
        {"ringlet_table_bloom_filter_false_positives_total",
         offsetof(struct lsm_table_stats, bloom_false_positives)},
        {"ringlet_table_compactions_pending",
         offsetof(struct lsm_table_stats, compactions_pending)},
        {"ringlet_table_compacted_bytes_total", offsetof(struct lsm_table_stats, compacted_bytes)},
    };

    for (size_t m = 0; m < BASE_COUNT(metrics); m++) {
        for (size_t i = 0; i < count; i++) {
            uint64_t value;
            memcpy(&value, (const char *)&samples[i].stats + metrics[m].offset, sizeof value);
            put_u64(sink, metrics[m].name, samples[i].labels, value);
        }
    }
}

static void put_tables(struct admini_metrics *sink, struct node *node, struct node_session *session)
{
    size_t count = 0, sampled = 0;

    node_enter_store(session);
    struct model_schema *schema = node_schema(node);
    for (size_t k = 0; k < schema->keyspace_count; k++)
        count += schema->keyspaces[k].table_count;

    struct table_sample *samples = calloc(count + 1, sizeof *samples);
    for (size_t k = 0; samples && k < schema->keyspace_count; k++)
        for (size_t t = 0; t < schema->keyspaces[k].table_count; t++) {
            const struct model_table *table = schema->keyspaces[k].tables[t];
            struct lsm_table *stored = lsm_table_find(node->store, table->id);
            if (stored)
                sample_table(&samples[sampled++], table, stored);
        }
    model_schema_release(schema);
    node_leave_store(session);

    if (samples)
        put_samples(sink, samples, sampled);
    else if (sink->rc == 0)
        sink->rc = BASE_E_NOMEM;
    free(samples);
}

/* Each metric of the block cache precedes the same one of the other caches, because the two form
 * one family under Cassandra's names. */
static void put_caches(struct admini_metrics *sink, struct node *node, const struct lsm_stats *s)
{
    static const char *const labels[LSM_CACHE_COUNT] = {[LSM_CACHE_KEY] = "cache=\"key\"",
                                                        [LSM_CACHE_ROW] = "cache=\"row\"",
                                                        [LSM_CACHE_COUNTER] = "cache=\"counter\""};
    struct lsm_cache_stats c[LSM_CACHE_COUNT];
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++)
        lsm_cache_get_stats(node->store, which, &c[which]);

    put_u64(sink, "ringlet_block_cache_bytes", "", s->cache_bytes);
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        put_u64(sink, "ringlet_cache_bytes", labels[i], c[i].size_bytes);
    put_u64(sink, "ringlet_block_cache_capacity_bytes", "", node->settings.file_cache_size);
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        put_u64(sink, "ringlet_cache_capacity_bytes", labels[i], c[i].capacity_bytes);
    put_u64(sink, "ringlet_block_cache_entries", "", s->cache_entries);
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        put_u64(sink, "ringlet_cache_entries", labels[i], c[i].entries);

    put_u64(sink, "ringlet_block_cache_hits_total", "", s->cache_hits);
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        put_u64(sink, "ringlet_cache_hits_total", labels[i], c[i].hits);
    put_u64(sink, "ringlet_block_cache_misses_total", "", s->cache_misses);
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++)
        put_u64(sink, "ringlet_cache_misses_total", labels[i], c[i].requests - c[i].hits);
}

static void put_store(struct admini_metrics *sink, struct node *node)
{
    struct lsm_stats s;
    lsm_get_stats(node->store, &s);
    put_u64(sink, "ringlet_commitlog_bytes", "", s.commitlog_bytes);
    put_u64(sink, "ringlet_commitlog_segments", "", s.commitlog_segments);
    put_u64(sink, "ringlet_commitlog_syncs_total", "", s.commitlog_syncs);
    put_u64(sink, "ringlet_commitlog_records_total", "", s.commitlog_records);

    put_u64(sink, "ringlet_memtable_bytes", "", s.memtable_bytes);
    put_caches(sink, node, &s);

    put_u64(sink, "ringlet_flushed_bytes_total", "", s.flushed_bytes);
    put_u64(sink, "ringlet_flushes_total", "", s.flushes);
    put_u64(sink, "ringlet_compaction_read_bytes_total", "", s.compacted_bytes_read);
    put_u64(sink, "ringlet_compaction_written_bytes_total", "", s.compacted_bytes_written);
    put_u64(sink, "ringlet_compactions_total", "", s.compactions);
    put_u64(sink, "ringlet_expired_sstable_bytes_total", "", s.expired_bytes);
    put_u64(sink, "ringlet_expired_sstables_total", "", s.expired_sstables);
    put_u64(sink, "ringlet_columnar_rows_read_total", "", s.batch_rows);

    put_u64(sink, "ringlet_tables", "", s.table_count);
    put_u64(sink, "ringlet_sstables", "", s.sstable_count);
    put_u64(sink, "ringlet_disk_bytes", "", s.disk_bytes);
    put_u64(sink, "ringlet_store_stopped", "", s.stopped);
    put_u64(sink, "ringlet_store_disk_full", "", s.disk_full);
    put_u64(sink, "ringlet_store_writes_refused_disk_full_total", "", s.writes_refused_full);

    struct lsm_changes_stats changes;
    lsm_changes_get_stats(node->store, &changes);
    put_u64(sink, "ringlet_cdc_bytes", "", changes.size_bytes);
    put_u64(sink, "ringlet_cdc_capacity_bytes", "", node->settings.cdc_total_space);
    put_u64(sink, "ringlet_cdc_discarded_bytes_total", "", changes.discarded_bytes);
    put_u64(sink, "ringlet_cdc_writes_refused_total", "", changes.refused_writes);

    struct lsm_scrubber_stats scrubber;
    lsm_scrubber_get_stats(node->store, &scrubber);
    put_u64(sink, "ringlet_store_corrupt_files_total", "", scrubber.corrupt_files);
    put_u64(sink, "ringlet_scrubber_bytes_total", "", scrubber.bytes);
    put_u64(sink, "ringlet_scrubber_passes_total", "", scrubber.passes);
    put_u64(sink, "ringlet_scrubber_pending_bytes", "",
            scrubber.running ? scrubber.pass_bytes_total - scrubber.pass_bytes : 0);
}

/* Reports the statistics of the background thread pools, which the executor calls lanes. */
static void put_thread_pools(struct admini_metrics *sink, struct node *node)
{
    static const char *const labels[BASE_LANE_COUNT] = {"pool=\"sync\"",     "pool=\"flush\"",
                                                        "pool=\"compact\"",  "pool=\"auth\"",
                                                        "pool=\"prefetch\"", "pool=\"catch_up\""};
    struct node_lane_stats s[BASE_LANE_COUNT];
    for (int i = 0; i < BASE_LANE_COUNT; i++)
        node_executor_get_stats(node->executor, (enum base_lane)i, &s[i]);
    for (int i = 0; i < BASE_LANE_COUNT; i++)
        put_u64(sink, "ringlet_thread_pool_pending", labels[i], s[i].pending);
    for (int i = 0; i < BASE_LANE_COUNT; i++)
        put_u64(sink, "ringlet_thread_pool_completed_total", labels[i], s[i].completed);
    for (int i = 0; i < BASE_LANE_COUNT; i++)
        put_u64(sink, "ringlet_thread_pool_wakeups_total", labels[i], s[i].wakeups);
}

int admin_metrics(struct node *node, int (*each)(void *, const char *, const char *, double),
                  void *ctx)
{
    struct admini_metrics sink = {each, ctx, 0};
    struct node_session *session;
    /* The session holds no reference to the node; see admin_run(). */
    BASE_TRY(node_check_usable(node, NULL));
    BASE_TRY(node_session_internal_new(node, &session, NULL));

    put_u64(&sink, "ringlet_build_info", "version=\"" PACKAGE_VERSION "\"", 1);
    put_u64(&sink, "ringlet_uptime_seconds", "",
            (base_clock_mono(node->clock).ns - node->started.ns) / 1000000000u);
    put_u64(&sink, "ringlet_schema_epoch", "", node_schema_epoch(node));
    put_u64(&sink, "ringlet_transactions_total", "",
            atomic_load_explicit(&node->transactions, memory_order_relaxed));
    put_u64(&sink, "ringlet_tombstone_failures_total", "",
            atomic_load_explicit(&node->tombstone_failures.count, memory_order_relaxed));
    put_u64(&sink, "ringlet_tombstone_warnings_total", "",
            atomic_load_explicit(&node->tombstone_warnings.count, memory_order_relaxed));
    put_guardrails(&sink, "ringlet_guardrail_failures_total", node->guardrails.failures);
    put_guardrails(&sink, "ringlet_guardrail_warnings_total", node->guardrails.warnings);

    /* keeps the store open; `remote_owner` is set if another process owns it */
    pthread_rwlock_rdlock(&node->owner_lock);
    if (!node->coordinator_only && !atomic_load(&node->remote_owner)) {
        put_store(&sink, node);
        admini_metric_emit(&sink, "ringlet_last_backup_timestamp_seconds", "",
                           (double)backup_get_last_backup_s(node));
        put_thread_pools(&sink, node);
        put_tables(&sink, node, session);
        admini_metrics_emit_sample(&sink, node);
    }
    pthread_rwlock_unlock(&node->owner_lock);
    node_session_internal_free(session);

    int rc = BASE_OK;
    if (sink.rc == 0)
        rc = admini_metrics_emit_cluster(&sink, node);
    return sink.rc ? sink.rc : rc;
}
