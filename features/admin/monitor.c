/* The monitor's thread, and its measurements of the disk (monitor.h). */
#include "features/admin/monitor.h"

#include <math.h>
#include <stdio.h>
#include <sys/statvfs.h>

#include "base/log.h"
#include "features/admin/render/render.h"
#include "node/os/host.h"

#define INTERVAL_NS UINT64_C(1000000000)
enum { STACK_SIZE = 1 << 20, NAMED_KEYSPACES_MAX = 3 };

static void sample_disk(struct node *node, struct admini_sample *sample)
{
    /* As in df, the blocks that are reserved for root do not count. */
    struct statvfs disk;
    if (statvfs(node->dir, &disk) != 0)
        disk = (struct statvfs){0};
    sample->free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    sample->capacity_bytes = sample->free_bytes + (disk.f_blocks - disk.f_bfree) * disk.f_frsize;

    /* Listing the snapshots examines each of their files. */
    struct node_snapshot_list list = {0};
    if (sample->number % (admini_is_disk_nearly_full(sample) ? 10 : 300) == 1)
        (void)!backup_snapshots_list(node, &list, &sample->snapshot_bytes, NULL);
    free(list.items);
}

static void sample_keyspace(struct admini_monitor *m, const struct model_keyspace *keyspace,
                            struct admini_keyspace_sample *k)
{
    snprintf(k->name, sizeof k->name, "%.*s", BASE_SLICE_ARG(keyspace->name));
    k->database.history_bytes = k->turn_s = k->waiter_count = k->collection_overdue_s = NAN;

    node_enter_store(m->session);
    struct model_schema *schema = node_schema(m->node);
    keyspace = model_schema_keyspace(schema, keyspace->name);
    for (size_t i = 0; keyspace && i < keyspace->table_count; i++) {
        struct lsm_table *stored = lsm_table_find(m->node->store, keyspace->tables[i]->id);
        struct lsm_table_stats stats = {0};
        if (stored)
            lsm_table_get_stats(stored, &stats);
        k->disk_bytes += (double)stats.disk_bytes;
        if (model_is_database_table(keyspace->tables[i]->name))
            k->changes += stats.writes + stats.disk_bytes + stats.memtable_bytes;
    }
    node_leave_store(m->session);

    admini_sample_database(m, schema, k);
    model_schema_release(schema);
}

static int compare_sizes(const void *a, const void *b)
{
    const struct admini_keyspace_sample *x = a, *y = b;
    return (x->disk_bytes < y->disk_bytes) - (x->disk_bytes > y->disk_bytes);
}

static void report_disk(struct node *node, struct admini_sample *sample)
{
    char bytes[512];
    struct base_buf text = base_buf_fixed(bytes, sizeof bytes);
    for (size_t i = 0; i < sample->keyspace_count && i < NAMED_KEYSPACES_MAX; i++) {
        const struct admini_keyspace_sample *k = &sample->keyspaces[i];
        if (k->disk_bytes > 0 || k->database.history_bytes > 0)
            base_buf_addf(&text, ", keyspace %s %s", k->name,
                          admini_format_size(k->disk_bytes).text);
        if (k->database.history_bytes > 0)
            base_buf_addf(&text, " (history: %s uncompressed)",
                          admini_format_size(k->database.history_bytes).text);
    }
    (void)!base_buf_end(&text);

    struct lsm_stats stats;
    lsm_get_stats(node->store, &stats);
    base_degraded_add(&sample->report, BASE_DEGRADED_DISK_NEARLY_FULL,
                      "only %s of %s are free; snapshots take %s, the commit log %s%.*s",
                      admini_format_size((double)sample->free_bytes).text,
                      admini_format_size((double)sample->capacity_bytes).text,
                      admini_format_size((double)sample->snapshot_bytes).text,
                      admini_format_size((double)stats.commitlog_bytes).text, (int)text.len, bytes);
}

static void take_sample(struct admini_monitor *m, const struct model_schema *schema)
{
    struct admini_sample *next = &m->next;
    if (!(next->keyspaces = calloc(schema->keyspace_count + 1, sizeof *next->keyspaces)))
        return;
    next->keyspace_count = schema->keyspace_count;
    next->report.states = 0;
    next->number++;
    m->may_measure_history = true;

    sample_disk(m->node, next);
    for (size_t i = 0; i < next->keyspace_count; i++)
        sample_keyspace(m, &schema->keyspaces[i], &next->keyspaces[i]);
    qsort(next->keyspaces, next->keyspace_count, sizeof *next->keyspaces, compare_sizes);
    if (admini_is_disk_nearly_full(next))
        report_disk(m->node, next);
    admini_sample_following(m);

    for (enum base_degraded_state s = 0; s < BASE_DEGRADED_COUNT; s++)
        if (base_degraded_has(next->report.states & ~m->latest.report.states, s))
            base_log_of(BASE_LOG_OF_node, m->node->log, BASE_LOG_WARN, "%s: %s. %s",
                        base_degraded_states[s].name, next->report.causes[s],
                        base_degraded_states[s].remedy);

    pthread_mutex_lock(&m->mutex);
    free(m->latest.keyspaces);
    m->latest = *next;
    pthread_mutex_unlock(&m->mutex);
}

/* A wakeup without `is_sampling` ends the thread. */
static void *run_monitor(void *ctx)
{
    struct admini_monitor *m = ctx;
    for (;; m->is_sampling = false) {
        while (sem_wait(&m->wake) != 0)
            continue;
        if (!m->is_sampling)
            return NULL;

        struct model_schema *schema = node_schema(m->node);
        take_sample(m, schema);
        model_schema_release(schema);
    }
}

/* The service. */

struct admini_monitor *admini_monitor_find(struct node *node)
{
    return node->cluster ? node_service_get_state(node->cluster, &admin_monitor_service) : NULL;
}

static void on_timer(struct net_timer *timer)
{
    struct admini_monitor *m = BASE_CONTAINER(timer, struct admini_monitor, timer);
    if (!atomic_exchange(&m->is_sampling, true))
        sem_post(&m->wake);
    net_loop_arm(m->node->cluster->loop, timer, INTERVAL_NS);
}

static int open_monitor(struct node_cluster *cluster, struct base_err *err)
{
    struct admini_monitor *m = admini_monitor_find(cluster->node);
    m->node = cluster->node;
    m->timer.fired = on_timer;
    sem_init(&m->wake, 0, 0);
    pthread_mutex_init(&m->mutex, NULL);
    pthread_mutex_init(&m->record_mutex, NULL);

    struct base_buf stored = base_buf_fixed(&m->following, sizeof m->following);
    (void)!cat_local_get(m->node->catalog, BACKUP_FOLLOWING_KEY, &stored, NULL);

    BASE_TRY(node_session_internal_new(m->node, &m->session, err));
    BASE_TRY(node_thread_start(&m->thread, "ringlet-monitor", STACK_SIZE, run_monitor, m, err));
    m->has_thread = true;
    net_loop_arm(cluster->loop, &m->timer, 0);
    return BASE_OK;
}

static void report_degraded(struct node_cluster *cluster, struct base_degraded *report)
{
    struct admini_monitor *m = admini_monitor_find(cluster->node);
    if (!m->has_thread)
        return;

    pthread_mutex_lock(&m->mutex);
    for (enum base_degraded_state s = 0; s < BASE_DEGRADED_COUNT; s++)
        if (base_degraded_has(m->latest.report.states, s))
            base_degraded_add(report, s, "%s", m->latest.report.causes[s]);
    pthread_mutex_unlock(&m->mutex);
}

static void stop_monitor(struct node_cluster *cluster)
{
    struct admini_monitor *m = admini_monitor_find(cluster->node);
    m->is_stopping = true;
    net_loop_disarm(cluster->loop, &m->timer);
}

/* A sample needs the event loop, so the loop must outlast it even after the deadline. */
static bool is_done(struct node_cluster *cluster, bool late)
{
    (void)late;
    return !admini_monitor_find(cluster->node)->is_sampling;
}

static void free_monitor(struct node_cluster *cluster)
{
    struct admini_monitor *m = admini_monitor_find(cluster->node);
    if (!m || !m->node)
        return;

    sem_post(&m->wake);
    if (m->has_thread)
        pthread_join(m->thread, NULL);
    node_session_free(m->session);
    free(m->latest.keyspaces);
    sem_destroy(&m->wake);
    pthread_mutex_destroy(&m->mutex);
    pthread_mutex_destroy(&m->record_mutex);
}

const struct node_service admin_monitor_service = {.state_size = sizeof(struct admini_monitor),
                                                   .open = open_monitor,
                                                   .report_degraded = report_degraded,
                                                   .stop = stop_monitor,
                                                   .is_done = is_done,
                                                   .close = stop_monitor,
                                                   .free = free_monitor};
