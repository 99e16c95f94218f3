/* The parts of a restore. steps.c calls them in the order of this file. */
#ifndef FEATURES_BACKUP_TARGET_TARGET_PRIVATE_H
#define FEATURES_BACKUP_TARGET_TARGET_PRIVATE_H

#include "features/backup/local/load.h"
#include "features/backup/restore/restore.h"
#include "features/backup/target/target.h"
#include "node/client.h"

#define BACKUPI_AUTH_KEYSPACE BASE_SLICE_LIT("system_auth")

/* What to restore (selection.c). */

struct backupi_target_keyspace {
    const struct model_keyspace *from;
    struct base_slice name; /* in the target */
    bool is_whole;          /* its unused user types are restored too */
};

struct backupi_selection {
    const struct backup_target *target;
    const struct backup_set *backup;
    struct backupi_target_keyspace *keyspaces;
    struct backup_target_table *tables; /* without materialized views and system tables */
    size_t keyspace_count, table_count;
    const struct model_table *roles;  /* system_auth.roles of the backup, or NULL */
    const struct model_table *grants; /* its role_permissions if that has had grants, or NULL */
    bool may_overwrite;
    /* A table is REPLACED, so all tables are loaded under other names until they are complete. */
    bool is_staged;
    bool has_new_name; /* --as was given */
    uint64_t hash;     /* equal for runs that restore the same tables under the same names */
    /* The live records in the registry of the database file beside the target. */
    const struct backupi_registry_record *records;
    size_t record_count;
    bool has_database; /* that file exists and was read */
    /* That file may have dropped a table of the backup. Its next connection would drop a table with
     * the same ID again. */
    bool may_repeat_drop;
};
/* Selects the keyspaces and tables in request->names, or everything if there are none. A new name
 * requires exactly one name. *out borrows from the arguments and from `arena`. */
BASE_MUST int backupi_select(const struct backup_target *target,
                             const struct backup_target_request *request, struct base_arena *arena,
                             struct backupi_selection *out, struct base_err *err);
/* Returns the outbox that is restored together with a table of the backup, or NULL. A cluster
 * cannot push, and a second table in the same keyspace cannot have the same outbox. */
const struct model_table *backupi_find_outbox(const struct backupi_selection *s,
                                              const struct backup_target_table *t);
/* Passes a warning to s->target. The text may contain up to eight names. */
void backupi_warn(const struct backupi_selection *s, const char *fmt, ...) BASE_PRINTF(2, 3);

/* Tables that were renamed in SQL (names.c). */

/* Reads the registry of the SQLite database file beside the target, if there is one, and sets the
 * last four members of `selection`. Returns BUSY or IO if the file cannot be read, unless --as was
 * given. */
BASE_MUST int backupi_read_registry(struct base_arena *arena, struct backupi_selection *selection,
                                    struct base_err *err);
/* Gives the tables their names in the registry, and warns of each that changes. Returns
 * EXISTS if a table would get the name of another table's definition. It does nothing if --as
 * was given. */
BASE_MUST int backupi_follow_renames(struct backupi_selection *selection, struct base_err *err);
/* Sets the original ID of `table`. Returns CONFLICT if the schema `target` has the table under
 * another name than it is to get, and EXISTS if another table of the backup has that name there. */
BASE_MUST int backupi_identify_table(const struct backupi_selection *selection,
                                     struct backup_target_table *table,
                                     const struct model_schema *target, struct base_err *err);
/* Warns if the definitions in SQL may not find the restored table as they expect it. */
void backupi_warn_of_definitions(const struct backupi_selection *selection,
                                 const struct backup_target_table *table,
                                 const struct model_schema *target);

/* Replication (replication.c). */

/* Sets *out to the replication options that come closest to `from` and that the target can satisfy.
 * Returns OK or NOMEM. */
BASE_MUST int backupi_fit_replication(const struct model_options *from,
                                      const struct backup_topology *topology,
                                      struct base_arena *arena, struct model_options *out);
/* Warns if the replication of the new keyspace `to` differs from that of `from`, and if it
 * has a single replica. */
void backupi_report_replication(const struct backupi_selection *s,
                                const struct model_keyspace *from, const struct model_keyspace *to,
                                const struct backup_topology *topology);
/* Returns UNAVAILABLE if the members that are down may keep a token range from its quorum. */
BASE_MUST int backupi_check_quorum(const struct model_options *replication,
                                   const struct backup_topology *topology, struct base_err *err);

/* The schema of the target (schema.c). */

/* Sets the state of each table, and checks that backupi_create_schema() can succeed. It changes
 * nothing. Returns EXISTS if data would be overwritten. */
BASE_MUST int backupi_check_schema(struct node_session *session,
                                   struct backupi_selection *selection, struct base_err *err);
/* Creates the keyspaces, user types, tables, indexes and views, and marks the tables as loading.
 * Warns of each keyspace whose replication had to change, and of each table
 * that a definition in SQL may no longer find. */
BASE_MUST int backupi_create_schema(struct node_session *session,
                                    const struct backupi_selection *selection,
                                    struct base_err *err);
/* Returns the table of `schema` that is to receive the rows of `table`, or NULL. */
const struct model_table *backupi_find_table(const struct model_schema *schema,
                                             const struct backupi_selection *selection,
                                             const struct backup_target_table *table);
/* Records that the table has all its rows. Call it in the order of the selection. */
BASE_MUST int backupi_mark_loaded(struct node_session *session,
                                  const struct backupi_selection *selection,
                                  const struct backup_target_table *table, struct base_err *err);
/* Removes the marks, which ends the restore. Staged tables also take the place of the old ones,
 * all at once. */
BASE_MUST int backupi_finish_tables(struct node_session *session,
                                    const struct backupi_selection *selection,
                                    struct base_err *err);
/* Drops the staged tables, also if the command has been cancelled. */
BASE_MUST int backupi_drop_staged(struct node_session *session,
                                  const struct backupi_selection *selection, struct base_err *err);
/* Returns the time at which the first run of the restore began to load `table`, in microseconds
 * since 1970, or the present time if that is unknown. Accepts NULL. */
int64_t backupi_get_start_us(struct node_session *session, const struct model_table *table);
/* Returns true if one of the tables has the mark of an unfinished restore in `schema`. */
bool backupi_has_marks(const struct model_schema *schema,
                       const struct backupi_selection *selection);

/* Returns the name that the index or view `name` of `table` has in the target. It may use
 * `text`. */
enum { BACKUPI_DERIVED_NAME_SIZE = 2 * MODEL_NAME_LEN_MAX + 2 };
struct base_slice backupi_derive_name(const struct backup_target_table *table,
                                      struct base_slice name, char text[BACKUPI_DERIVED_NAME_SIZE]);
/* Returns true if `id` is that of a keyspace that a restore with grants has created from `from`. */
bool backupi_is_successor(struct base_uuid id, const struct model_keyspace *from);

/* Roles (roles.c). */

/* Returns EXISTS if the target has a role of the backup with other attributes. */
BASE_MUST int backupi_check_roles(struct node_session *session, struct backup_restore *restore,
                                  const struct backupi_selection *selection, struct base_err *err);
/* Adds a line to `out` for each change that the restore will make to the target's roles,
 * memberships and grants. `schema` is the target's. It changes nothing. */
BASE_MUST int backupi_add_access_changes(struct node_session *session,
                                         struct backup_restore *restore,
                                         const struct backupi_selection *selection,
                                         const struct model_schema *schema, struct base_buf *out,
                                         struct base_err *err);
/* Writes the roles that the target lacks, or with --overwrite all roles, and their grants. The
 * schema must have been restored. Sets *role_count to the number of roles in the backup. Warns
 * of each grant or membership that is left out. Replicas are treated as in
 * backup_load_source(). */
BASE_MUST int backupi_write_roles(struct node_session *session, struct backup_restore *restore,
                                  const struct backupi_selection *selection, uint64_t *role_count,
                                  struct backup_load_notes *notes, struct base_err *err);

/* Consent (losses.c). */

/* Reports the tables that the restore will replace, and warns of the columns, indexes, views,
 * protection and access rights that it will remove or change. If there are such warnings, it
 * returns the result of the target's `confirm`. Call it after backupi_check_schema(), and before
 * any change. */
BASE_MUST int backupi_confirm_losses(struct node_session *session, struct backup_restore *restore,
                                     const struct backupi_selection *selection,
                                     struct base_err *err);

#endif
