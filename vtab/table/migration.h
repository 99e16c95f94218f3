/* CREATE, DROP and RENAME of the tables of a cluster (docs/decisions/0115). A table that a
 * transaction creates exists at once, but is private to it. All other changes wait for COMMIT,
 * which makes them in one schema change. */
#ifndef VTAB_TABLE_MIGRATION_H
#define VTAB_TABLE_MIGRATION_H

#include "vtab/table/table.h"

struct node_definition;

/* Returns true if the open link is a cluster whose members all support migrations. */
bool vtabi_can_migrate(const struct vtabi_link *link);

/* Works like node_create_table() for such a link, and a definition that is named after its table.
 * The name does not count as taken if the transaction has freed it. */
BASE_MUST int vtabi_migration_create(struct vtabi_table *table, struct node_definition cql,
                                     bool *exists, struct base_err *err);
/* Lets a table that is being connected find the CQL table that the transaction has given it. */
BASE_MUST int vtabi_migration_connect(struct vtabi_table *table, struct base_err *err);
/* Records a DROP. Sets *is_deleted if COMMIT will delete the rows in any case, and *is_recorded
 * unless the table is merely detached, or is not in a cluster. */
BASE_MUST int vtabi_migration_drop(struct vtabi_table *table, bool *is_recorded, bool *is_deleted,
                                   struct base_err *err);
/* Records a RENAME of a definition that is named after its table, and sets *is_recorded unless the
 * table is not in a cluster or names its keyspace. Returns EXISTS if the name will not be free, and
 * INVALID if the cluster cannot rename tables. */
BASE_MUST int vtabi_migration_rename(struct vtabi_table *table, const char *name, bool *is_recorded,
                                     struct base_err *err);
/* Precedes a read of a bound table of a cluster, while its link takes part in a transaction. If the
 * statement copies the table to a new one, this fences it, with the effects and errors of
 * vtabi_fence_raise(). */
BASE_MUST int vtabi_migration_prepare_read(struct vtabi_table *table, bool is_scan,
                                           struct base_err *err);
/* Returns `rc`. If that is a limit which a copy would escape if its transaction had created the
 * target, this adds the remedy to the message. */
int vtabi_migration_explain(const struct vtabi_link *link, int rc, struct base_err *err);
/* Returns true if the transaction has dropped a table that existed before it. */
bool vtabi_migration_drops_rows(const struct vtabi_link *link);

/* These two require link->migration. */

/* Calls `check` for each CQL name that will mean another table, or none, after COMMIT. */
BASE_MUST int vtabi_migration_check_names(const struct vtabi_link *link, struct base_slice text,
                                          int (*check)(struct base_slice text,
                                                       struct base_slice name,
                                                       struct base_err *err),
                                          struct base_err *err);
/* Replaces node_txn_apply() in the last xSync. `apply` commits the transaction's other changes. */
BASE_MUST int vtabi_migration_commit(struct vtabi_link *link,
                                     int (*apply)(struct vtabi_link *link, struct base_err *err),
                                     struct base_err *err);

/* Lowers the link's fences, drops the tables that are still private, and frees link->migration.
 * Call it when the transaction has ended. It runs no SQL. */
void vtabi_migration_end(struct vtabi_link *link);

#endif
