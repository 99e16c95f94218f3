/* The CQL tables that belong to a definition, and are created, renamed and dropped with it
 * (docs/design/schema.md). */
#ifndef VTAB_SCHEMA_OWNED_H
#define VTAB_SCHEMA_OWNED_H

#include "vtab/schema/table.h"

/* Returns the string that identifies the database `schema` in the site's store, or NULL if memory
 * is exhausted. A database cannot choose it: it follows from where the file is. The path is
 * relative, so that the file and the store can be moved or copied together. */
const char *vtabi_identify_database(const struct vtabi_site *site, const char *schema,
                                    struct base_arena *arena);
/* Returns a version 4 UUID, such as the ID of a new table. */
struct base_uuid vtabi_make_random_uuid(void);
/* Creates the CQL table for a definition that names neither a keyspace nor a table, in the
 * standalone store of the table's open site, or adopts a matching table that no definition owns.
 * Sets table->is_owned and table->id, unless a database without a file merely attaches that table.
 * Returns EXISTS if any other table has the name. */
BASE_MUST int vtabi_owned_create(struct vtabi_table *table, const struct sql_definition *definition,
                                 struct base_err *err);
/* Returns the CQL table of an owned virtual table in `schema`, a snapshot of the open site, or
 * NULL. It is found by its ID, except that a copy or a restored table is found by its name. */
const struct model_table *vtabi_owned_find(const struct vtabi_table *table,
                                           const struct vtabi_site *site,
                                           const struct model_schema *schema);
/* Returns NOTFOUND, with the possible reasons why a standalone store lacks the owned table. */
BASE_MUST int vtabi_owned_fail_not_found(const struct vtabi_table *table, struct base_err *err);
/* Prepares for a definition without a keyspace that cannot own its table, as in a cluster. Returns
 * EXISTS if the CQL table of that name was left by a definition that was renamed or dropped. */
BASE_MUST int vtabi_owned_prepare_attach(const struct vtabi_table *table, struct base_err *err);
/* Records that the DROP of such a definition leaves its CQL table, so that a later CREATE does not
 * bring the rows back. */
BASE_MUST int vtabi_owned_detach(const struct vtabi_table *table, struct base_err *err);
/* Undoes vtabi_owned_create() in the store after a later step of xCreate has failed. */
void vtabi_owned_cancel_create(struct vtabi_table *table);
/* Records the new name of an owned table, or its removal if `name` is NULL. `site` is the table's
 * open site if that is a standalone store, which is then changed when the transaction commits. If
 * it is NULL, a later connection changes the store. */
BASE_MUST int vtabi_owned_change(struct vtabi_table *table, struct vtabi_site *site,
                                 const char *name, struct base_err *err);
/* Sets table->is_owned and table->id if the store of the table's open site has a table that belongs
 * to the definition although the registry does not say so. */
BASE_MUST int vtabi_owned_find_lost_record(struct vtabi_table *table, struct base_err *err);
/* Completes the committed changes of the database `schema` that have not reached the store of the
 * open site, as after a crash. Within a transaction or on a read-only connection, it only makes
 * vtabi_owned_check_cql() refuse the affected names. Failures are only logged, because SQL finds
 * its tables by ID in any case. */
void vtabi_owned_recover(struct vtabi_site *site, const char *schema);

/* Reads the registries that the transaction is about to commit. Call it from the last xSync. */
BASE_MUST int vtabi_owned_prepare_commit(struct vtabi_site *site, struct base_err *err);
/* Marks the tables that those registries drop, so that they accept no write that the drop would
 * delete. Call it before the file commits. */
BASE_MUST int vtabi_owned_mark_drops(struct vtabi_site *site, struct base_err *err);
/* Removes the mark of a DROP that did not commit from a bound table. Call it from xBegin. */
BASE_MUST int vtabi_owned_cancel_drop(struct vtabi_table *table, struct base_err *err);
/* Changes the store according to the outcome. Call it from the last xCommit or xRollback. It runs
 * no SQL, and only logs failures. */
void vtabi_owned_end_transaction(struct vtabi_site *site, bool is_committed);
/* Returns INVALID if the CQL text contains a name that the open transaction has dropped or
 * reassigned. Until COMMIT, that name would mean different tables in CQL and in SQL. */
BASE_MUST int vtabi_owned_check_cql(struct vtabi_site *site, struct base_slice text,
                                    struct base_err *err);
/* Applies vtabi_owned_check_cql() to the name of a table that finds its CQL table by name. Writes
 * through it could otherwise go to a table that the commit deletes. */
BASE_MUST int vtabi_owned_check_alias(const struct vtabi_table *table, struct base_err *err);
/* Frees the site's state. The store is not changed. */
void vtabi_owned_free(struct vtabi_site *site);

#endif
