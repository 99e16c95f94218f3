/* Makes a store agree with a committed registry. These functions run no SQL. */
#ifndef VTAB_SCHEMA_RECONCILE_H
#define VTAB_SCHEMA_RECONCILE_H

#include "model/schema/table.h"
#include "vtab/schema/registry.h"

struct node;

/* Returns true if the record's table is in `schema`, belongs to `owning_db`, and has yet to be
 * dropped, marked as committed or given its preferred name. */
bool vtabi_needs_reconciling(const struct model_schema *schema, const struct vtabi_record *record,
                             const char *owning_db);
/* Renames a table of `owning_db` that has no record to orphan_NAME_ID, so that its name becomes
 * free, and logs the new name. The rows are kept. */
BASE_MUST int vtabi_set_orphan_aside(struct node *node, const struct model_table *orphan,
                                     const char *owning_db, struct base_err *err);
/* Drops the tables that `records` lists as dropped and renames the others, setting aside the
 * orphans that have their names. The caller must know that the records are committed. Tables that
 * do not belong to `owning_db` are ignored. The call is idempotent, and may be interrupted by a
 * crash at any point. */
BASE_MUST int vtabi_reconcile(struct node *node, const struct vtabi_records *records,
                              const char *owning_db, struct base_err *err);

#endif
