/* The schema edits of a link's transaction (docs/decisions/0114). Only this connection sees them
 * until the transaction commits, and ROLLBACK and ROLLBACK TO discard them. */
#ifndef VTAB_TABLE_EDITS_H
#define VTAB_TABLE_EDITS_H

#include "node/query/edits.h"
#include "vtab/table/table.h"

/* What an edit means for the end of the transaction, whatever its outcome. */
enum vtabi_edit_role {
    VTABI_EDIT_PLAIN,
    VTABI_EDIT_NEW_COLUMN, /* it names a pending column that the transaction has created */
    /* It changes the list of SQL indexes, so the column `id` may no longer need its CQL index. */
    VTABI_EDIT_INDEX,
};

/* Adds a copy of an edit at the innermost savepoint. The link must take part in the transaction,
 * and must have been notified of that savepoint. The caller must then reload the tables.
 * Returns NOMEM on failure. */
BASE_MUST int vtabi_edits_add(struct vtabi_link *link, struct node_edit edit,
                              enum vtabi_edit_role role, struct base_err *err);
/* Fences the bound table until the transaction ends. It fails like vtabi_fence_raise(). */
BASE_MUST int vtabi_edits_raise_fence(struct vtabi_table *table, struct base_err *err);
/* Returns true if the transaction has such an edit of the table. */
bool vtabi_edits_include(const struct vtabi_link *link, enum node_edit_kind kind,
                         struct base_uuid table_id);
/* Returns true if the transaction has dropped a column of any table. */
bool vtabi_edits_drop_column(const struct vtabi_link *link);
/* Returns false if no edit of the transaction gives a table an SQL index of this name. */
bool vtabi_edits_list_index(const struct vtabi_link *link, struct base_slice name);

/* If the transaction has edited *found, replaces it and the reference *schema with a private
 * snapshot that shows the edits. Returns CONFLICT, and sets *found to NULL, if they no longer
 * apply. */
BASE_MUST int vtabi_edits_preview(struct vtabi_link *link, struct model_schema **schema,
                                  const struct model_table **found, struct base_err *err);

/* These follow xRelease and xRollbackTo. */
void vtabi_edits_release(struct vtabi_link *link, int level);
void vtabi_edits_rollback_to(struct vtabi_link *link, int level);

/* Takes the place of node_txn_apply() in the last xSync, and then stores the edits. Returns
 * CONFLICT, having stored nothing, if they no longer apply, and UNKNOWN if only the rows are known
 * to be stored. */
BASE_MUST int vtabi_edits_commit(struct vtabi_link *link, struct base_err *err);
/* Drops the columns and indexes that the outcome has made unnecessary, and frees
 * the edits. Call it from the last xCommit or xRollback. It runs no SQL, and only logs failures. */
void vtabi_edits_end(struct vtabi_link *link, bool is_committed);

#endif
