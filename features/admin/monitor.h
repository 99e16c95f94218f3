/* The monitor of a cluster member, which looks for trouble that fails no request on the node: a
 * disk that fills, a replicated database that is held up, and a continuous backup that has stalled.
 * Its thread takes a sample once a second. Metrics, `info` and the degraded states only read the
 * latest sample, so they never wait for the disk or for other nodes. */
#ifndef FEATURES_ADMIN_MONITOR_H
#define FEATURES_ADMIN_MONITOR_H

#include <semaphore.h>

#include "features/admin/admin.h"
#include "features/admin/admin_private.h"
#include "lsm/lsm.h"
#include "model/database/head.h"
#include "model/schema/database.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"
#include "node/core/parts.h"

/* What one sample passes to the next about a replicated database. A time without a unit counts
 * samples, so that a pause of the node does not add to it. */
struct admini_database {
    struct base_uuid head_id;
    uint64_t observed_changes; /* the keyspace's `changes` when the registers were last read */
    struct model_db_ticket holder;
    uint64_t writer_count, sequence, state_version, history_version, turn_began_at, active_until;
    int64_t collection_due_s; /* since 1970; 0 if there is nothing to collect */

    /* The latest measurement of the history. `rest` lengthens the time until the next. */
    double history_bytes;
    bool has_failed;
    uint64_t measured_changes, measured_at, rest;
};

/* A keyspace in a sample. Each double is NaN if it is unknown or does not apply. */
struct admini_keyspace_sample {
    char name[MODEL_NAME_LEN_MAX + 1];
    double disk_bytes;
    double turn_s, waiter_count, collection_overdue_s; /* known to the replicas of the head */
    uint64_t changes; /* a number that changes with this node's copy of the database */
    struct admini_database database;
};

struct admini_sample {
    uint64_t number;                     /* counts from 1 */
    uint64_t free_bytes, capacity_bytes; /* both are 0 if they are unknown */
    uint64_t snapshot_bytes;
    struct admini_keyspace_sample *keyspaces; /* from malloc(), by descending `disk_bytes` */
    size_t keyspace_count;
    struct base_degraded report;
};

/* What a member knows of `ringlet backup follow`. It is stored in the catalog in this layout. */
struct admini_following {
    int64_t time_s;     /* of the newest point, or of the end of following, since 1970 */
    int64_t interval_s; /* between points; 0 if none is expected */
};

struct admini_monitor {
    struct node *node;
    struct net_timer timer;
    pthread_t thread;
    bool has_thread;
    sem_t wake;
    atomic_bool is_sampling, is_stopping;

    /* `mutex` protects `latest` and `following`, and is never held during I/O. A thread that
     * changes `following` acquires `record_mutex` first. */
    pthread_mutex_t mutex, record_mutex;
    struct admini_sample latest;
    struct admini_following following;

    /* These belong to the monitor's thread. */
    struct admini_sample next;
    struct node_session *session;
    uint64_t late_count; /* the consecutive samples in which a point was late */
    size_t asked_count;  /* selects the member that is asked for its record next */
    bool may_measure_history;
};

/* Returns NULL unless the node is a member of a cluster. */
struct admini_monitor *admini_monitor_find(struct node *node);

static inline bool admini_is_disk_nearly_full(const struct admini_sample *sample)
{
    return sample->free_bytes < sample->capacity_bytes / 10;
}

/* These complete m->next on the monitor's thread, and may wait for other nodes. The first does
 * nothing if the keyspace has no replicated database. */
void admini_sample_database(struct admini_monitor *m, const struct model_schema *schema,
                            struct admini_keyspace_sample *k);
void admini_sample_following(struct admini_monitor *m);

/* Durably records a point of a continuous backup, or with an interval of 0 its end. A time in the
 * future counts as the present. Does nothing on a standalone node. Thread-safe. */
BASE_MUST int admini_record_following(struct node *node, int64_t time_s, int64_t interval_s,
                                      struct base_err *err);

/* These report the latest sample, if the node has a monitor. Thread-safe. */
void admini_metrics_emit_sample(struct admini_metrics *sink, struct node *node);
void admini_put_sample(struct admini_call *call);

#endif
