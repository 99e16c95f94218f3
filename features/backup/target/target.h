/* The writing side of a restore (docs/design/backups.md), which puts a backup into a data directory
 * or a cluster. The functions block, and call back on the caller's thread, except that the workers
 * that fetch files call `warn`, one at a time. */
#ifndef FEATURES_BACKUP_TARGET_TARGET_H
#define FEATURES_BACKUP_TARGET_TARGET_H

#include "features/backup/local/replication.h"
#include "features/backup/repository/repository.h"

#define BACKUP_STORE_SUFFIX "-ringlet" /* of the data directory beside a database file */
#define BACKUP_NAME_FMT "%.*s.%.*s"
#define BACKUP_NAME_ARG(table) BASE_SLICE_ARG((table)->keyspace), BASE_SLICE_ARG((table)->name)

/* The store that receives a backup, and the services that the caller provides. */
struct backup_target {
    const char *name; /* a cluster's URL, or a data directory, which need not exist */
    bool is_cluster;
    bool omits_pages; /* the caller writes the ordinary tables to a file */
    /* Opens the target, or `staged_dir` if that is not NULL. Freeing the session closes it. */
    int (*open)(void *ctx, const char *staged_dir, struct node_session **out, struct base_err *err);
    backup_topology_fn *get_topology;
    int (*check_cancelled)(struct base_err *err); /* thread-safe; `err` may be NULL */
    struct backup_meter *meter;                   /* counts the bytes of the current phase */
    void (*begin_phase)(const char *verb, uint64_t total_bytes);
    void (*warn)(void *ctx, const char *text);
    void (*notify)(const char *fmt, ...) BASE_PRINTF(1, 2); /* receives a line that is no warning */
    /* Asks for consent to the losses that `warn` has reported. An error ends the restore before it
     * has changed the target. */
    int (*confirm)(void *ctx, struct base_err *err);
    void *ctx;
};

struct backup_target_request {
    struct backup_objects *repository;
    struct backup_set *backup;
    char *const *names; /* of keyspaces and tables; none selects everything */
    size_t name_count;
    const char *new_name; /* --as, or NULL */
    const char *work_dir;
    bool may_overwrite, keeps_timestamps;
};

/* What the target has under the name of a table that is to be restored. */
enum backup_target_state {
    BACKUP_TARGET_MISSING,
    BACKUP_TARGET_REPLACED, /* a table that --overwrite replaces */
    BACKUP_TARGET_EMPTY,    /* a table without rows, whose definition is kept */
    BACKUP_TARGET_LOADING,  /* the table of an interrupted run, which may lack rows */
    BACKUP_TARGET_LOADED,   /* the table of an interrupted run, which has all rows */
};

struct backup_target_table {
    const struct model_table *from;
    struct base_slice keyspace, name; /* in the target */
    bool was_renamed; /* `name` follows a rename in SQL, which indexes and views do not */
    /* The original ID that the loaded table gets (node/query/owned_tables.h), if any. */
    struct base_uuid original_id;
    bool has_original_id;
    enum backup_target_state state;
    bool is_created; /* by this run, or by an interrupted one that was still to load it */
    struct base_uuid loaded_id;  /* of the table that this run has loaded */
    int64_t loaded_truncated_us; /* its truncated_us when the load began */
    uint64_t row_count;          /* written by this run, including tombstones of rows */
};

struct backup_target_result {
    const struct backup_target_table *tables;
    size_t table_count;
    bool is_copy; /* the files were copied, so rows and roles were not counted */
    uint64_t recovered_count, role_count;
};
/* Restores a backup. On success, *out borrows from the request and from `arena`. The message of a
 * failure says whether the target has changed, and how to continue. */
BASE_MUST int backup_target_restore(const struct backup_target *target,
                                    const struct backup_target_request *request,
                                    struct base_arena *arena, struct backup_target_result *out,
                                    struct base_err *err);

/* For `ringlet backup create`, calls `warn` for each owned table of `backup` of which the database
 * file beside `dir` has no committed record. It does nothing if the file cannot be read. */
void backup_warn_of_uncommitted(const char *dir, const struct backup_set *backup,
                                void (*warn)(void *ctx, const char *text), void *ctx);
/* Calls `warn` if a restore was still loading this table of a backup when the backup was taken.
 * `ringlet backup create` uses it too. */
void backup_warn_if_incomplete(const struct model_table *table,
                               void (*warn)(void *ctx, const char *text), void *ctx);

#endif
