/* The parts of `ringlet restore`. restore.c calls them in the order of this file. */
#ifndef CLI_BACKUP_RESTORE_PRIVATE_H
#define CLI_BACKUP_RESTORE_PRIVATE_H

#include "admin/admin.h"
#include "backup/local/load.h"
#include "backup/restore/restore.h"
#include "cli/backup/backup_private.h"
#include "cql/core/context.h"
#include "model/schema/schema.h"

#define CLI_RESTORE_AUTH_KEYSPACE BASE_SLICE_LIT("system_auth")
#define CLI_RESTORE_NAME_FMT "%.*s.%.*s"
#define CLI_RESTORE_NAME_ARG(table) BASE_SLICE_ARG((table)->keyspace), BASE_SLICE_ARG((table)->name)

/* What to restore (restore_selection.c). */

/* What the target has under the name of a table that is to be restored. */
enum cli_restore_state {
    CLI_RESTORE_MISSING,
    CLI_RESTORE_REPLACED, /* a table that --overwrite replaces */
    CLI_RESTORE_EMPTY,    /* a table without rows, whose definition is kept */
    CLI_RESTORE_LOADING,  /* the table of an interrupted run, which may lack rows */
    CLI_RESTORE_LOADED,   /* the table of an interrupted run, which has all rows */
};

struct cli_restore_table {
    const struct model_table *from;
    struct base_slice keyspace, name; /* in the target */
    bool was_renamed; /* `name` follows a rename in SQL, which indexes and views do not */
    /* The original ID that the loaded table gets (node/query/owned_tables.h), if any. */
    struct base_uuid original_id;
    bool has_original_id;
    enum cli_restore_state state;
    bool is_created; /* by this run, or by an interrupted one that was still to load it */
    struct base_uuid loaded_id;  /* of the table that this run has loaded */
    int64_t loaded_truncated_us; /* its truncated_us when the load began */
    uint64_t row_count;          /* written by this run, including tombstones of rows */
};

struct cli_restore_keyspace {
    const struct model_keyspace *from;
    struct base_slice name; /* in the target */
    bool is_whole;          /* its unused user types are restored too */
};

struct cli_restore_selection {
    const struct backup_set *backup;
    struct cli_restore_keyspace *keyspaces;
    struct cli_restore_table *tables; /* without materialized views and system tables */
    size_t keyspace_count, table_count;
    const struct model_table *roles;  /* system_auth.roles of the backup, or NULL */
    const struct model_table *grants; /* its role_permissions if that has had grants, or NULL */
    bool may_overwrite;
    /* A table is REPLACED, so all tables are loaded under other names until they are complete. */
    bool is_staged;
    bool has_new_name; /* --as was given */
    uint64_t hash;     /* equal for runs that restore the same tables under the same names */
    /* The live records in the registry of the database file beside the target. */
    const struct cli_restore_record *records;
    size_t record_count;
    bool has_database; /* that file exists and was read */
    /* That file may have dropped a table of the backup. Its next connection would drop a table with
     * the same ID again. */
    bool may_repeat_drop;
};
/* Selects the keyspaces and tables in `names`, or everything if there are none. `new_name` is NULL,
 * or the value of --as if there is one name. *out borrows from the arguments and from `arena`. */
BASE_MUST int cli_restore_select(const struct backup_set *backup, char *const *names,
                                 size_t name_count, const char *new_name, struct base_arena *arena,
                                 struct cli_restore_selection *out, struct base_err *err);

/* Tables that were renamed in SQL (restore_names.c). */

/* Reads the registry of the SQLite database file beside the target, if there is one, and sets the
 * last four members of `selection`. Returns BUSY or IO if the file cannot be read, unless --as was
 * given. */
BASE_MUST int cli_restore_read_registry(const struct cli_store *target, struct base_arena *arena,
                                        struct cli_restore_selection *selection,
                                        struct base_err *err);
/* Gives the tables their names in the registry, and calls `warn` for each that changes. Returns
 * EXISTS if a table would get the name of another table's definition. It does nothing if --as
 * was given. */
BASE_MUST int cli_restore_follow_renames(struct cli_restore_selection *selection,
                                         void (*warn)(void *ctx, const char *text), void *ctx,
                                         struct base_err *err);
/* Sets the original ID of `table`. Returns CONFLICT if the schema `target` has the table under
 * another name than it is to get, and EXISTS if another table of the backup has that name there. */
BASE_MUST int cli_restore_identify_table(const struct cli_restore_selection *selection,
                                         struct cli_restore_table *table,
                                         const struct model_schema *target, struct base_err *err);
/* Calls `warn` if an owned table gets a name that no definition in the database file has. */
void cli_restore_warn_if_unused(const struct cli_restore_selection *selection,
                                const struct cli_restore_table *table,
                                void (*warn)(void *ctx, const char *text), void *ctx);
/* Warns if the definition that owned the table may have been created again, so that it uses a table
 * of another name. Different names in SQL can have the same stem, so the user has to decide. */
void cli_restore_warn_of_successors(const struct cli_restore_selection *selection,
                                    const struct cli_restore_table *t,
                                    const struct model_schema *target,
                                    void (*warn)(void *ctx, const char *text), void *ctx);
/* Warns if the table replaces one with another SQL definition or default TTL. */
void cli_restore_warn_of_migrations(const struct cli_restore_table *t,
                                    const struct model_schema *target,
                                    void (*warn)(void *ctx, const char *text), void *ctx);
/* For `ringlet backup create`, calls `warn` for each owned table of `backup` of which the database
 * file beside `source` has no committed record. It does nothing if the file cannot be read. */
void cli_restore_warn_of_uncommitted(const struct cli_store *source,
                                     const struct backup_set *backup,
                                     void (*warn)(void *ctx, const char *text), void *ctx);

/* Replication (restore_replication.c). */

/* Sets *out to the replication options that come closest to `from` and that the target can satisfy.
 * Returns OK or NOMEM. */
BASE_MUST int cli_restore_fit_replication(const struct model_options *from,
                                          const struct backup_topology *topology,
                                          struct base_arena *arena, struct model_options *out);
/* Calls `warn` if the replication of the new keyspace `to` differs from that of `from`, and if it
 * has a single replica. */
void cli_restore_report_replication(const struct model_keyspace *from,
                                    const struct model_keyspace *to,
                                    const struct backup_topology *topology,
                                    void (*warn)(void *ctx, const char *text), void *ctx);
/* Returns UNAVAILABLE if the members that are down may keep a token range from its quorum. */
BASE_MUST int cli_restore_check_quorum(const struct model_options *replication,
                                       const struct backup_topology *topology,
                                       struct base_err *err);

/* The schema of the target (restore_schema.c). */

/* Sets the state of each table, and checks that cli_restore_create_schema() can succeed. It changes
 * nothing. Returns EXISTS if data would be overwritten. */
BASE_MUST int cli_restore_check_schema(struct node_session *session,
                                       struct cli_restore_selection *selection,
                                       struct base_err *err);
/* Creates the keyspaces, user types, tables, indexes and views, and marks the tables as loading.
 * `warn` receives a message for each keyspace whose replication had to change, and for each table
 * that a definition in SQL may no longer find. */
BASE_MUST int cli_restore_create_schema(struct node_session *session,
                                        const struct cli_restore_selection *selection,
                                        void (*warn)(void *ctx, const char *text), void *ctx,
                                        struct base_err *err);
/* Returns the table of `schema` that is to receive the rows of `table`, or NULL. */
const struct model_table *cli_restore_find_table(const struct model_schema *schema,
                                                 const struct cli_restore_selection *selection,
                                                 const struct cli_restore_table *table);
/* Records that the table has all its rows. Call it in the order of the selection. */
BASE_MUST int cli_restore_mark_loaded(struct node_session *session,
                                      const struct cli_restore_selection *selection,
                                      const struct cli_restore_table *table, struct base_err *err);
/* Removes the marks, which ends the restore. Staged tables also take the place of the old ones,
 * all at once. */
BASE_MUST int cli_restore_finish_tables(struct node_session *session,
                                        const struct cli_restore_selection *selection,
                                        struct base_err *err);
/* Drops the staged tables, also if the command has been cancelled. */
BASE_MUST int cli_restore_drop_staged(struct node_session *session,
                                      const struct cli_restore_selection *selection,
                                      struct base_err *err);
/* Returns the time at which the first run of the restore began to load `table`, in microseconds
 * since 1970, or the present time if that is unknown. Accepts NULL. */
int64_t cli_restore_get_start_us(struct node_session *session, const struct model_table *table);
/* Returns true if a restore has staged this table, and has not finished. */
bool cli_restore_is_staged(const struct model_table *table);
/* Returns true if one of the tables has the mark of an unfinished restore in `schema`. */
bool cli_restore_has_marks(const struct model_schema *schema,
                           const struct cli_restore_selection *selection);

/* Returns true if `id` is that of a keyspace that a restore with grants has created from `from`. */
bool cli_restore_is_successor(struct base_uuid id, const struct model_keyspace *from);

/* Calls `warn` if a restore was still loading this table of a backup when the backup was taken.
 * `ringlet backup create` uses it too. */
void cli_restore_warn_if_incomplete(const struct model_table *table,
                                    void (*warn)(void *ctx, const char *text), void *ctx);

/* Roles (restore_roles.c). */

/* Returns EXISTS if the target has a role of the backup with other attributes. */
BASE_MUST int cli_restore_check_roles(struct node_session *session, struct backup_restore *restore,
                                      const struct cli_restore_selection *selection,
                                      struct base_err *err);
/* Writes the roles that the target lacks, or with --overwrite all roles, and their grants. The
 * schema must have been restored. Sets *role_count to the number of roles in the backup. `warn`
 * receives a message for each grant or membership that is left out. Replicas are treated as in
 * backup_load_source(). */
BASE_MUST int cli_restore_write_roles(struct node_session *session, struct backup_restore *restore,
                                      const struct cli_restore_selection *selection,
                                      uint64_t *role_count, struct backup_load_notes *notes,
                                      void (*warn)(void *ctx, const char *text), void *ctx,
                                      struct base_err *err);

#endif
