/* Logging and counting of guardrail violations, including those that the store finds in
 * SSTables. */
#include "node/core/guardrails.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "cql/auth/permission.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "model/type/key.h"

#define LOG_INTERVAL_NS UINT64_C(10000000000)

void nodei_guardrails_record(struct node *node, const struct model_violation *violation)
{
    const bool fails = violation->level == MODEL_GUARD_FAILS;
    struct node_violation_counter *counter =
        &(fails ? node->guardrails.failures : node->guardrails.warnings)[violation->id];
    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    uint64_t next_log_ns = atomic_load(&counter->next_log_ns);
    atomic_fetch_add_explicit(&counter->count, 1, memory_order_relaxed);
    if (now_ns >= next_log_ns && atomic_compare_exchange_strong(&counter->next_log_ns, &next_log_ns,
                                                                now_ns + LOG_INTERVAL_NS))
        base_logf(node->log, fails ? BASE_LOG_ERROR : BASE_LOG_WARN, "%s", violation->text);
}

/* Writes the subject of the message. It has the partition's token, because the key is user data.
 * Returns false if the guardrail does not apply: the table or the column has been dropped, the
 * table is in a system keyspace, or the column is a user-defined type. */
static bool describe_oversized(const struct model_schema *schema,
                               const struct model_oversized *found, char *text, size_t size)
{
    const struct model_table *table = model_schema_table_by_id(schema, found->table_id);
    if (!table || cql_keyspace_is_system(table->keyspace))
        return false;
    const struct model_column *column = model_table_column_by_id(table, found->column);
    if (found->column && (!column || !model_type_is_collection(column->type)))
        return false;
    const struct base_slice name = column ? column->name : BASE_SLICE_LIT("");
    snprintf(text, size, "%.*s%swith token %" PRId64 " in table %.*s.%.*s", BASE_SLICE_ARG(name),
             column ? " in the partition " : "", model_token_get(found->pkey.data),
             BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    return true;
}

/* Implements model_size_watch.report. */
static void report_oversized(void *ctx, const struct model_oversized *found)
{
    struct node *node = ctx;
    struct model_violation violation;
    char subject[320];
    /* node_schema() could wait for another process, which a flush must not do. */
    pthread_mutex_lock(&node->schema_mutex);
    const bool applies =
        node->schema && describe_oversized(node->schema, found, subject, sizeof subject);
    pthread_mutex_unlock(&node->schema_mutex);
    if (applies &&
        model_guardrail_find_violation(&node->settings.guardrails, found->id, found->value,
                                       base_slice_str(subject), &violation))
        nodei_guardrails_record(node, &violation);
}

void nodei_guardrails_init(struct node *node)
{
    const struct model_guardrails *guardrails = &node->settings.guardrails;
    for (enum model_guardrail id = 0; id < MODEL_GUARD_COUNT; id++)
        if (model_guardrail_is_on(guardrails, id))
            node->cql_limits.guardrails = guardrails;

    if (model_guardrail_is_on(guardrails, MODEL_GUARD_PARTITION_SIZE) ||
        model_guardrail_is_on(guardrails, MODEL_GUARD_COLLECTION_SIZE) ||
        model_guardrail_is_on(guardrails, MODEL_GUARD_ITEMS_PER_COLLECTION))
        node->guardrails.size_watch = (struct model_size_watch){guardrails, report_oversized, node};

    const bool limits_disk = model_guardrail_is_on(guardrails, MODEL_GUARD_LOCAL_DISK_USAGE);
    if (limits_disk && !node->settings.is_cluster_member)
        base_logf(node->log, BASE_LOG_WARN,
                  "the data_disk_usage options have no effect: only cluster members measure their "
                  "disk usage");
    if (!limits_disk && node->settings.data_disk_size_max != UINT64_MAX)
        base_logf(node->log, BASE_LOG_WARN,
                  "option data_disk_usage_max_disk_size has no effect: no "
                  "data_disk_usage_percentage threshold is set");
}

uint64_t nodei_guardrails_measure_disk(struct node *node)
{
    struct lsm_stats stats;
    uint64_t total;
    lsm_get_stats(node->store, &stats);
    const uint64_t free_bytes = node->fs->ops->get_free_space(node->fs, node->dir);
    if (__builtin_add_overflow(stats.disk_bytes, free_bytes, &total) ||
        total > node->settings.data_disk_size_max)
        total = node->settings.data_disk_size_max;
    const uint64_t used = stats.disk_bytes + stats.memtable_bytes;
    return used >= total ? 100 : (uint64_t)ceil(100 * (double)used / (double)total);
}

enum model_guard_level nodei_guardrails_get_disk_level(const struct node *node)
{
    return model_guardrail_check(&node->settings.guardrails, MODEL_GUARD_LOCAL_DISK_USAGE,
                                 atomic_load(&node->guardrails.disk_usage_percent));
}
