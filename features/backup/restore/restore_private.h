/* The state of a restore (restore.h).
 *
 * The staging directory has a data directory for each node of the backup, named by its index, and
 * the store `recovered`. */
#ifndef FEATURES_BACKUP_RESTORE_RESTORE_PRIVATE_H
#define FEATURES_BACKUP_RESTORE_RESTORE_PRIVATE_H

#include "features/backup/local/shared.h"
#include "features/backup/restore/restore.h"
#include "ring/members.h"

struct lsm_store;

/* Token ranges, as backup_get_ranges() returns them. */
struct backupi_ranges {
    int64_t *bounds;
    size_t count;
};

struct backupi_staged_node {
    char dir[NODE_PATH_LEN_MAX];
    struct lsm_store *store;      /* NULL until the recovery */
    struct backupi_ranges *owned; /* for each keyspace of the backup's schema */
    bool is_lost; /* a file that all tables need is damaged, so `store` stays NULL */
};

struct backupi_staged_table {
    bool is_selected;
    bool has_missing_part;          /* of a transaction that was in progress */
    _Atomic bool may_have_expired;  /* in a copy, an SSTable's metadata does not rule that out */
    bool is_lost[RING_MEMBERS_MAX]; /* for each node: its replica is damaged, and is not used */
};

/* A restore passes through these stages in order, and only a copy reaches the last one. A failure
 * leaves the stage unchanged. */
enum backupi_restore_stage {
    BACKUPI_RESTORE_OPEN,      /* the staging directory is locked, and has no files */
    BACKUPI_RESTORE_FETCHED,   /* the files are there, and have been verified */
    BACKUPI_RESTORE_RECOVERED, /* the stores are open, and the tables can be read */
    BACKUPI_RESTORE_PUBLISHED, /* the staging directory is gone, and the target has the files */
};

/* It belongs to the caller's thread, except that the workers of fetch.c set the flags of `nodes`
 * and `tables`. */
struct backup_restore {
    struct backup_restore_input input;
    enum backupi_restore_stage stage;
    bool is_copy; /* the files become a data directory, instead of being read for a load */
    struct backupi_staged_table *tables; /* for each entry of tables_by_id in the backup's schema */
    char staging[NODE_PATH_LEN_MAX];     /* its length leaves space for all names below it */
    int staging_fd;                      /* holds a lock on `staging`, or is -1 */
    struct backupi_staged_node *nodes;   /* of input.backup->nodes */

    /* For a copy only. */
    char target[NODE_PATH_LEN_MAX];
    struct stat target_stat;
    bool has_created_target;

    struct base_executor *executor;
    struct lsm_store *recovered; /* the recovered mutations; NULL if there are none */
    uint64_t recovered_count;
};

/* Returns the state of a table, or NULL if the backup's schema does not have it. */
struct backupi_staged_table *backupi_restore_find_table(const struct backup_restore *restore,
                                                        struct base_uuid table_id);
/* Returns whether the table with this ID is one of input.tables. */
bool backupi_restore_is_selected(const struct backup_restore *restore, struct base_uuid table_id);

/* The tables that the recovery reads (read.c). */
struct backupi_internal_table {
    const struct base_uuid *id;
    const char *name;
};
enum { BACKUPI_INTERNAL_TABLE_COUNT = 4 };
extern const struct backupi_internal_table backupi_internal_tables[BACKUPI_INTERNAL_TABLE_COUNT];
/* Closes the stores that the recovery has opened. It may be called again. */
void backupi_restore_close_stores(struct backup_restore *restore);

#endif
