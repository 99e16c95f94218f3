/* The state of a node's snapshots and checkpoints. backup/local/ maintains it. It is declared here
 * because schema changes and system tables, which are lower layers, use it too. */
#ifndef NODE_CORE_BACKUPS_H
#define NODE_CORE_BACKUPS_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/executor.h"
#include "model/schema/schema.h"

struct node;
struct backup_checkpoint;

enum { NODEI_TAG_LEN_MAX = 120, NODEI_TABLE_ID_DIGITS = 32 };

/* The snapshot of one table, which is the directory data/KEYSPACE/TABLE-ID/snapshots/TAG. */
struct nodei_table_snapshot {
    char tag[NODEI_TAG_LEN_MAX + 1];
    char keyspace[MODEL_NAME_LEN_MAX + 1], table[MODEL_NAME_LEN_MAX + 1];
    char table_id[NODEI_TABLE_ID_DIGITS + 1]; /* hexadecimal */
    /* Milliseconds since 1970. Both are 0 if the manifest is unreadable, and the second also if the
     * snapshot has no TTL. */
    int64_t created_ms, expires_ms;
    uint64_t size_bytes;      /* of all its files */
    uint64_t true_size_bytes; /* of those that the store did not share when they were examined */
};

struct nodei_snapshot_list {
    struct nodei_table_snapshot *items; /* from malloc() */
    size_t count, capacity;
};

struct nodei_backups {
    struct node *node;
    _Atomic int64_t last_backup_s; /* a copy of BACKUPI_LAST_BACKUP_KEY; 0 if there is none */

    /* Takes the automatic snapshots of `tables`, which the change from node->schema to `after`
     * drops or truncates. The caller holds ddl_mutex. */
    int (*save_tables)(struct node *node, const struct model_table *const *tables, size_t count,
                       const struct model_schema *after, struct base_err *err);
    /* The epoch of the last change for which a cluster member has called save_tables successfully.
     * Protected by ddl_mutex. */
    uint64_t saved_epoch;

    /* Held, also during I/O, while snapshots are created, listed or removed. It is acquired after
     * ddl_mutex. */
    pthread_mutex_t snapshots_mutex;
    /* The snapshots as they were last seen on disk. Changing the list requires both mutexes, and
     * reading it either. `list_mutex` is held only briefly, so the event loop may acquire it. */
    pthread_mutex_t list_mutex;
    struct nodei_snapshot_list snapshots;

    /* Protects the members below. It is acquired after ddl_mutex. */
    pthread_mutex_t mutex;
    struct backup_checkpoint *pending; /* the checkpoints that have begun and are not yet written */
    struct base_job sweep_job;
    bool is_sweep_posted, is_sweep_requested;
};

/* auto_snapshot.c. The caller of both functions holds ddl_mutex. */

/* Applies the option auto_snapshot to the change from node->schema to `after`, before that is
 * recorded. The saved tables reject writes with STALE until nodei_auto_snapshot_end(), so every
 * write that the change removes is in the snapshots. After a failure the change must not be
 * recorded. A cluster member gets no error for a full disk, and then has no snapshot. */
BASE_MUST int nodei_auto_snapshot_begin(struct node *node, const struct model_schema *after,
                                        struct base_err *err);
/* Lets the saved tables accept writes again, once they are truncated or the change from `before`
 * has been given up. */
void nodei_auto_snapshot_end(struct node *node, const struct model_schema *before,
                             const struct model_schema *after);

#endif
