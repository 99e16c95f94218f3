/* Determines which tables of a store belong to which definitions of a database. */
#ifndef VTAB_SCHEMA_OWNERSHIP_H
#define VTAB_SCHEMA_OWNERSHIP_H

#include "model/schema/schema.h"
#include "vtab/schema/registry.h"

struct vtabi_step;

/* Returns the path of `file` relative to `directory`, allocated in `arena`, or NULL if memory is
 * exhausted. Both arguments must be absolute and canonical. */
const char *vtabi_make_relative_path(const char *directory, const char *file,
                                     struct base_arena *arena);

/* Returns the record of `table`, or NULL. */
const struct vtabi_record *vtabi_find_record(const struct vtabi_records *records,
                                             const struct model_table *table);
/* Returns the table that `record` refers to, or NULL. */
const struct model_table *vtabi_find_recorded_table(const struct model_schema *store,
                                                    const struct vtabi_record *record);
/* Returns true if `table` belongs to `owning_db`, but has no record. */
bool vtabi_lacks_record(const struct model_table *table, const struct vtabi_records *records,
                        const char *owning_db);
/* Returns true if `table` was left by a CREATE that did not commit, and may be set aside. */
bool vtabi_is_orphan(const struct model_table *table, const struct vtabi_records *records,
                     const char *owning_db);
/* Sets *out to the table that has the CQL name of the virtual table `sql_name`, or to NULL. If that
 * name contains an ID, any ID matches, except in a table that one of `records` refers to. Returns
 * EXISTS if there are several such tables. */
BASE_MUST int vtabi_find_namesake(const struct model_schema *store,
                                  const struct vtabi_records *records, const char *sql_name,
                                  const struct model_table **out, struct base_err *err);

/* Returns false only if no virtual table in the database `schema` names `table`, a table of the
 * default keyspace, with the option table= or in the attach form. */
bool vtabi_may_be_attached(sqlite3 *db, const char *schema, const struct model_table *table);

/* Returns NOTFOUND if a definition in the database `schema` has a record, but `store` has neither
 * its table nor another of that name. The message names the definition and `dir`, the path of the
 * store. */
BASE_MUST int vtabi_check_tables_present(sqlite3 *db, const char *schema,
                                         const struct model_schema *store, const char *dir,
                                         struct base_err *err);

/* Works like vtabi_registry_read(), and adds the records that the registry has lost, because SQLite
 * cannot prevent a user from dropping it. Those of the open transaction are in `steps`. Another
 * definition without a record gets the table of `store` that belongs to `owning_db`, has no record
 * either, and is named after the definition. */
BASE_MUST int vtabi_read_ownership(sqlite3 *db, const char *schema,
                                   const struct model_schema *store, const char *owning_db,
                                   const struct vtabi_step *steps, struct base_arena *arena,
                                   struct vtabi_records *out, struct base_err *err);

#endif
