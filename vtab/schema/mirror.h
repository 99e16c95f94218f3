/* A database that mirrors a keyspace of a cluster. It is the main one (docs/decisions/0116), or is
 * attached to a replicated one (partitioned.h). It is in memory, and
 * its sqlite_schema has a row for each table of the keyspace. Any such connection may create
 * and drop these tables (drops.h). */
#ifndef VTAB_SCHEMA_MIRROR_H
#define VTAB_SCHEMA_MIRROR_H

#include "node/query/owned_tables.h"
#include "vtab/schema/table.h"

/* Works like vtabi_host_connect(), and makes the main database mirror `keyspace`, which need not
 * exist. Returns INVALID over cassandra://, inside a transaction, or unless that database is in
 * memory and has no tables. */
BASE_MUST int vtabi_mirror_connect(struct vtabi_host *host, const struct node_location *location,
                                   const char *keyspace,
                                   const char *const options[VTABI_CONNECT_OPTIONS],
                                   struct base_err *err);

/* Makes sqlite_schema agree with the keyspace, and sets *has_changed if it has had to be written.
 * Call it from an SQL function. It does nothing if the connection has no main mirror, or is in a
 * transaction or in a statement that uses a table. Fails like node_refresh_schema(). */
BASE_MUST int vtabi_mirror_refresh(struct vtabi_host *host, bool *has_changed,
                                   struct base_err *err);

/* Returns a hash of `seed` and of all that decides the rows of the mirror and the declarations of
 * its tables. It is `seed` if the keyspace has no tables. */
uint64_t vtabi_mirror_hash(const struct vtabi_host *host, uint64_t seed);
/* Replaces the rows of Ringlet's tables in the writable main.sqlite_schema of `db`, which need not
 * be the host's connection. A table without a stored definition gets the one that
 * vtabi_mirror_add_definition() has appended to `definitions`, if any. */
BASE_MUST int vtabi_mirror_fill(sqlite3 *db, const struct vtabi_host *host,
                                struct base_slice definitions, struct base_err *err);
/* Does nothing unless the table exists, and has no definition yet. Returns NOMEM or LIMIT. */
BASE_MUST int vtabi_mirror_add_definition(const struct vtabi_host *host, const char *sql_name,
                                          struct base_slice arguments,
                                          struct base_buf *definitions);
/* Returns true if `sql`, a CREATE VIRTUAL TABLE statement or NULL, uses the module ringlet. */
bool vtabi_defines_ringlet_table(const unsigned char *sql);
/* Deletes the rows of Ringlet's tables from a writable main.sqlite_schema, and sets *last_rowid to
 * that of the last other row. */
BASE_MUST int vtabi_delete_definitions(sqlite3 *db, sqlite3_int64 *last_rowid,
                                       struct base_err *err);
/* Returns true if the keyspace has a table that SQL calls `sql_name`. */
bool vtabi_mirror_has_table(const struct vtabi_host *host, const char *sql_name);

/* If the table is in a mirror, sets table->is_mirrored, and the keyspace and the table of its
 * definition. Returns INVALID if the definition names others, or has node=. */
BASE_MUST int vtabi_mirror_resolve(struct vtabi_table *table, struct sql_definition *definition,
                                   struct base_err *err);

#endif
