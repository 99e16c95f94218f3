/* The partitioned tables of a connection whose main database is replicated
 * (docs/design/ordinary-tables.md#the-mirror). They are defined in a mirror (mirror.h) that is
 * attached as "partitioned". SQLite treats it as a file that another process changes, and so
 * reloads it without the application's help. */
#ifndef VTAB_SCHEMA_PARTITIONED_H
#define VTAB_SCHEMA_PARTITIONED_H

#include "vtab/schema/table.h"

#define VTABI_PARTITIONED "partitioned"

/* The view by which every copy of a replicated database says what it lacks
 * (docs/design/ordinary-tables.md#what-the-database-stores). A dump of it must also load into a
 * database that has the view already. */
#define VTABI_NOTICE "ringlet_notice"
#define VTABI_NOTICE_SQL                                                                           \
    "CREATE VIEW IF NOT EXISTS " VTABI_NOTICE " AS SELECT 'The partitioned tables and their rows " \
    "are missing from copies that .backup, .dump or VACUUM INTO make of this database. Save them " \
    "with: ringlet backup create' AS notice"
/* Inserts that view into a writable sqlite_schema, unless that has the name or is empty. */
#define VTABI_INSERT_NOTICE                                                                        \
    "INSERT INTO main.sqlite_schema SELECT 'view', n, n, 0, %Q FROM (SELECT '" VTABI_NOTICE        \
    "' AS n) WHERE (SELECT max(lower(name) = n) FROM main.sqlite_schema) = 0"

/* A server that gets only CQL cannot record the SQL name of a table beside its CQL name. */
#define VTABI_NAME_REFUSAL                                                                         \
    "plain CQL cannot store this name; choose one of at most 48 letters, digits and underscores"

/* Attaches the mirror of host->keyspace, and from then on refuses collisions of names. It reads the
 * schema of the main database, and fails if that is unavailable. */
BASE_MUST int vtabi_partitioned_attach(struct vtabi_host *host, struct base_err *err);
/* Frees host->partitioned, which may be NULL, after the connection has closed its files. */
void vtabi_partitioned_free(struct vtabi_host *host);
/* Returns true if `schema` is that mirror. */
bool vtabi_is_partitioned_schema(const struct vtabi_host *host, const char *schema);

/* Returns the latest vtabi_mirror_hash() that the connection has seen. */
uint64_t vtabi_partitioned_get_hash(const struct vtabi_host *host);
/* Returns true if the keyspace has the table. It asks the cluster before it returns false. */
bool vtabi_partitioned_find(const struct vtabi_host *host, const char *name);
/* Calls vtabi_mirror_get_arguments() with the definitions that the connection remembers. */
char *vtabi_partitioned_get_arguments(const struct vtabi_host *host, const char *name);
/* Hides a table of the mirror, which the connection has dropped, from views and triggers. */
void vtabi_partitioned_note_drop(const struct vtabi_table *table);

/* Returns the database whose table ringlet_enlist a site should write. It may run SQL, and
 * attach that database. The caller has set host->enlisting_site. */
const char *vtabi_partitioned_choose_enlist_schema(struct vtabi_host *host);
/* Returns EXISTS if `table` is in the mirror, and an ordinary table or a view is called `name`.
 * Returns INVALID if the server cannot store that name. */
BASE_MUST int vtabi_partitioned_check_name(const struct vtabi_table *table, const char *name,
                                           struct base_err *err);
/* Makes the connection declare the new table with these arguments as long as the cluster stores no
 * definition for it, which Apache Cassandra never does. Returns NOMEM on failure. */
BASE_MUST int vtabi_partitioned_remember(const struct vtabi_table *table,
                                         struct base_slice arguments, struct base_err *err);

/* Implements xCreate in the replicated main database: deletes the definition there, and creates the
 * table in the mirror. `table` becomes a placeholder that lasts until the end of the statement. */
BASE_MUST int vtabi_partitioned_move(struct vtabi_table *table,
                                     const struct sql_definition *definition, struct base_err *err);
/* Makes SQLite forget such a placeholder, if there is one. Call it from xSync and xRelease. */
void vtabi_partitioned_finish_move(struct vtabi_host *host);

#endif
