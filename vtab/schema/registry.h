/* The registry: the table ringlet_owned_tables in an SQLite database, which maps each owned virtual
 * table to its table ID and lists the IDs of dropped ones. It is written by ordinary statements, so
 * it commits and rolls back with the definitions. Its contents are untrusted.
 *
 * These functions run SQL on `db`, in its database `schema`. They must not be called from xCommit
 * or xRollback. */
#ifndef VTAB_SCHEMA_REGISTRY_H
#define VTAB_SCHEMA_REGISTRY_H

#include <sqlite3ext.h>

#include "base/arena.h"

struct vtabi_record {
    /* The table's original ID (node/query/owned_tables.h). The record of a DROP has the table's own
     * ID instead, so that it does not apply to a table that is restored later. */
    struct base_uuid id;
    const char *name; /* of the virtual table; NULL if it has been dropped */
};
struct vtabi_records {
    struct vtabi_record *items;
    size_t count;
    size_t sorted_count; /* so many of the first items are in ascending order of ID */
};

/* Returns the record of `id`, or NULL. */
const struct vtabi_record *vtabi_records_find_id(const struct vtabi_records *records,
                                                 struct base_uuid id);
/* Returns the record of the virtual table `name`, or NULL. Dropped tables are ignored. */
const struct vtabi_record *vtabi_records_find_name(const struct vtabi_records *records,
                                                   const char *name);

/* Reads all records into `arena`. A database without a registry has none. Returns CORRUPT if a
 * record is malformed, and LIMIT if there are too many. */
BASE_MUST int vtabi_registry_read(sqlite3 *db, const char *schema, struct base_arena *arena,
                                  struct vtabi_records *out, struct base_err *err);
/* Sets *found, and *id if the virtual table `name` has a record. */
BASE_MUST int vtabi_registry_find(sqlite3 *db, const char *schema, const char *name, bool *found,
                                  struct base_uuid *id, struct base_err *err);
/* Adds or replaces the record of `id`, and creates the registry if necessary. `node_spec` is the
 * definition's node= option. It fails if another object has the name of the registry. */
BASE_MUST int vtabi_registry_put(sqlite3 *db, const char *schema, struct base_uuid id,
                                 const char *name, bool is_dropped, struct base_slice node_spec,
                                 struct base_err *err);
/* Removes the record of the virtual table `name`, if there is one. This deletes no data. */
BASE_MUST int vtabi_registry_forget(sqlite3 *db, const char *schema, const char *name,
                                    struct base_err *err);
/* Removes the record of the dropped table `id` if its definition had the option `node_spec`. */
BASE_MUST int vtabi_registry_purge(sqlite3 *db, const char *schema, struct base_uuid id,
                                   struct base_slice node_spec, struct base_err *err);

/* Adds the record by which every copy of the file says that it lacks partitioned rows. It has the
 * form of a dropped table's record, with an ID that no table has, and is never removed. */
BASE_MUST int vtabi_registry_put_notice(sqlite3 *db, const char *schema, struct base_err *err);

/* Records that the file commits the prepared transaction `id` (vtab/connection/decision.h). Each
 * store has one such record, in the form of the notice, which `path` identifies. */
BASE_MUST int vtabi_registry_put_decision(sqlite3 *db, const char *schema, const char *path,
                                          uint64_t id, struct base_err *err);
BASE_MUST int vtabi_registry_find_decision(sqlite3 *db, const char *schema, uint64_t id,
                                           bool *found, struct base_err *err);

/* A DROP that leaves the CQL table `name` of the store `node_spec` is recorded, so that a CREATE
 * can refuse to bring its rows back. Such a record has an ID that no table has. Only the newest
 * record is certain to be kept when there are more than a thousand. */
BASE_MUST int vtabi_registry_put_detached(sqlite3 *db, const char *schema, struct base_slice name,
                                          struct base_slice node_spec, struct base_err *err);
/* Returns EXISTS, with the remedies, if `records` has such a record and the table `exists`. If the
 * table no longer exists, removes the record. */
BASE_MUST int vtabi_registry_check_detached(sqlite3 *db, const char *schema,
                                            const struct vtabi_records *records,
                                            struct base_slice name, struct base_slice node_spec,
                                            bool exists, struct base_err *err);

#endif
