/* Reports the monitor's latest sample (monitor.h) as metrics, and in the result of `info`. */
#include <math.h>

#include "features/admin/monitor.h"

#define FIELD(name) offsetof(struct admini_keyspace_sample, name)

static const struct measurement {
    const char *metric, *key;
    size_t offset;
} measurements[] = {
    {"ringlet_keyspace_disk_bytes", "disk_bytes", FIELD(disk_bytes)},
    {"ringlet_database_history_bytes", "history_bytes", FIELD(database.history_bytes)},
    {"ringlet_database_turn_seconds", "turn_seconds", FIELD(turn_s)},
    {"ringlet_database_writers_waiting", "writers_waiting", FIELD(waiter_count)},
    {"ringlet_database_collection_overdue_seconds", "collection_overdue_seconds",
     FIELD(collection_overdue_s)},
};

static double get_value(const struct admini_keyspace_sample *k, size_t measurement)
{
    return *(const double *)(const void *)((const char *)k + measurements[measurement].offset);
}

void admini_metrics_emit_sample(struct admini_metrics *sink, struct node *node)
{
    struct admini_monitor *m = admini_monitor_find(node);
    if (!m)
        return;

    pthread_mutex_lock(&m->mutex);
    const struct admini_sample *s = &m->latest;
    admini_metric_emit(sink, "ringlet_disk_free_bytes", "", (double)s->free_bytes);
    admini_metric_emit(sink, "ringlet_disk_capacity_bytes", "", (double)s->capacity_bytes);
    admini_metric_emit(sink, "ringlet_snapshots_bytes", "", (double)s->snapshot_bytes);
    admini_metric_emit(sink, "ringlet_backup_follow_interval_seconds", "",
                       (double)m->following.interval_s);

    for (size_t i = 0; i < BASE_COUNT(measurements); i++) {
        for (size_t k = 0; k < s->keyspace_count; k++) {
            char label[2 * MODEL_NAME_LEN_MAX + 32];
            const double value = get_value(&s->keyspaces[k], i);
            admini_metric_format_label(label, sizeof label, "keyspace",
                                       base_slice_str(s->keyspaces[k].name));
            if (!isnan(value))
                admini_metric_emit(sink, measurements[i].metric, label, value);
        }
    }
    pthread_mutex_unlock(&m->mutex);
}

void admini_put_sample(struct admini_call *call)
{
    struct admini_monitor *m = admini_monitor_find(call->node);
    if (!m)
        return;

    pthread_mutex_lock(&m->mutex);
    admini_put_u64(call, "disk_free_bytes", m->latest.free_bytes);
    admini_put_u64(call, "disk_capacity_bytes", m->latest.capacity_bytes);
    admini_put_u64(call, "snapshots_bytes", m->latest.snapshot_bytes);
    base_json_i64(&call->json, "follow_timestamp_seconds", m->following.time_s);
    base_json_i64(&call->json, "follow_interval_seconds", m->following.interval_s);

    base_json_open_array(&call->json, "keyspaces");
    for (size_t k = 0; k < m->latest.keyspace_count; k++) {
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "name", m->latest.keyspaces[k].name);
        for (size_t i = 0; i < BASE_COUNT(measurements); i++)
            admini_put_double(call, measurements[i].key, get_value(&m->latest.keyspaces[k], i));
        base_json_close_object(&call->json);
    }
    base_json_close_array(&call->json);
    pthread_mutex_unlock(&m->mutex);
}
