/* The database that mirrors the partitioned tables of a keyspace, and is attached to its replicated
 * database (partitioned.h). It is in memory, and its sqlite_schema has a row for each table. Any
 * such connection may create and drop these tables (drops.h). */
#ifndef VTAB_SCHEMA_MIRROR_H
#define VTAB_SCHEMA_MIRROR_H

#include "node/query/owned_tables.h"
#include "vtab/schema/table.h"

struct node_verdict;

#define VTABI_UNSERVED "SQL cannot serve it"
/* The query of an unusable view that stands for a table which SQL cannot serve, so that errors
 * include the reason. This format of sqlite3_mprintf() takes the table's name and the reason. */
#define VTABI_UNSERVED_QUERY                                                                       \
    "SELECT * FROM \"%.*w (" VTABI_UNSERVED ": %w; read it with ringlet_query())\""

/* Returns the table's name in SQL, or an empty slice if SQL does not show the table. */
struct base_slice vtabi_get_sql_name(const struct model_table *table);
/* Returns true and sets *out if SQL cannot tell the table's name from another in its keyspace. */
bool vtabi_is_ambiguous(const struct model_keyspace *keyspace, const struct model_table *table,
                        struct node_verdict *out);

/* Returns a hash of all that decides the rows of the mirror and the declarations of its tables. It
 * is 0 if the mirror is empty. */
uint64_t vtabi_mirror_hash(const struct vtabi_host *host);
/* Inserts a row for each table into the empty, writable main.sqlite_schema of `db`, which is not
 * the host's connection. A table without a stored definition gets the one that
 * vtabi_mirror_add_definition() has appended to `definitions`, if any. */
BASE_MUST int vtabi_mirror_fill(sqlite3 *db, const struct vtabi_host *host,
                                struct base_slice definitions, struct base_err *err);
/* Does nothing unless the table exists, and has no definition yet. Returns NOMEM or LIMIT. */
BASE_MUST int vtabi_mirror_add_definition(const struct vtabi_host *host, const char *sql_name,
                                          struct base_slice arguments,
                                          struct base_buf *definitions);
/* Returns true if `sql`, a CREATE VIRTUAL TABLE statement or NULL, uses the module ringlet. */
bool vtabi_defines_ringlet_table(const unsigned char *sql);
/* Deletes the rows of Ringlet's tables from a writable main.sqlite_schema. */
BASE_MUST int vtabi_delete_definitions(sqlite3 *db, struct base_err *err);
/* Returns the arguments of `old` with the columns, options and indexes that `table` has now, in
 * `arena`. They stay as they were written if they are still true, or if they cannot be
 * corrected. */
struct base_slice vtabi_correct_definition(struct base_arena *arena, struct node *node,
                                           const struct model_schema *schema,
                                           const struct model_table *table,
                                           struct sql_definition old);
/* Returns the arguments that create a table like `table`, which are empty if it stores no
 * definition. Returns NULL if memory is exhausted. Free them with sqlite3_free(). */
char *vtabi_get_arguments(struct node *node, const struct model_schema *schema,
                          const struct model_table *table);
/* Adds the SQL names of the keyspace's usable tables to `out`, each followed by a NUL. */
void vtabi_mirror_list_names(const struct vtabi_host *host, struct base_buf *out);
/* Returns the arguments of the table's row in the mirror, which are empty for the attach form and
 * for a missing table. Returns NULL if memory is exhausted. Free them with sqlite3_free(). */
char *vtabi_mirror_get_arguments(const struct vtabi_host *host, const char *sql_name,
                                 struct base_slice definitions);
/* Returns true if the keyspace has a table that SQL calls `sql_name`. */
bool vtabi_mirror_has_table(const struct vtabi_host *host, const char *sql_name);

/* If the table is in a mirror, sets table->is_mirrored, and the keyspace and the table of its
 * definition. Returns INVALID if the definition names others, or has node=. */
BASE_MUST int vtabi_mirror_resolve(struct vtabi_table *table, struct sql_definition *definition,
                                   struct base_err *err);

#endif
