/* A main database that mirrors a keyspace of a cluster (docs/decisions/0116). It is in memory, and
 * its sqlite_schema has a row for each table of the keyspace. Any such connection may create,
 * rename and drop these tables, with the steps of vtab/table/migration.h. */
#ifndef VTAB_TABLE_MIRROR_H
#define VTAB_TABLE_MIRROR_H

#include "node/query/owned_tables.h"
#include "vtab/table/table.h"

/* Works like vtabi_host_connect(), and makes the main database mirror `keyspace`, which need not
 * exist. Returns INVALID over cassandra://, inside a transaction, or unless that database is in
 * memory and has no tables. */
BASE_MUST int vtabi_mirror_connect(struct vtabi_host *host, const struct node_location *location,
                                   const char *keyspace,
                                   const char *const options[VTABI_CONNECT_OPTIONS],
                                   struct base_err *err);

/* Makes sqlite_schema agree with the keyspace, and sets *has_changed if it has had to be written.
 * Call it from an SQL function. It does nothing if the connection has no mirror, or is in a
 * transaction or in a statement that uses a table. Fails like node_refresh_schema(). */
BASE_MUST int vtabi_mirror_refresh(struct vtabi_host *host, bool *has_changed,
                                   struct base_err *err);

/* If the table is in a mirror, sets table->is_mirrored, and the keyspace and the table of its
 * definition. Returns INVALID if the definition names these itself, or has node=. */
BASE_MUST int vtabi_mirror_resolve(struct vtabi_table *table, struct vtabi_definition *definition,
                                   struct base_err *err);
/* Returns the CQL name of the keyspace's table that SQL calls `sql_name`, or the name for a new
 * one. All clients choose the same name, so only one of them can create the table. */
struct node_cql_name vtabi_mirror_get_cql_name(const struct vtabi_host *host, const char *sql_name);
/* Returns INVALID if a member of the cluster cannot create, drop or rename tables for a mirror. */
BASE_MUST int vtabi_mirror_check_members(const struct vtabi_host *host, struct base_err *err);
/* Creates the keyspace with the default replication, unless it exists. Fails like a schema
 * change. */
BASE_MUST int vtabi_mirror_create_keyspace(const struct vtabi_host *host, struct base_err *err);

#endif
