/* Edits of existing tables, which SQL's ALTER TABLE and its index statements collect until their
 * transaction commits (docs/decisions/0114). An edit refers to its table, column and index by id,
 * so it stays valid across unrelated schema changes. */
#ifndef NODE_QUERY_EDITS_H
#define NODE_QUERY_EDITS_H

#include "model/schema/schema.h"

struct node_session;

enum node_edit_kind {
    NODE_EDIT_CHECK_FENCE,   /* changes nothing, but fails unless the session still has the fence */
    NODE_EDIT_RENAME_COLUMN, /* gives the column `id` the name `name` */
    NODE_EDIT_HIDE_COLUMN,   /* does the same, and removes its CHECK and its indexes */
    NODE_EDIT_DROP_COLUMN,   /* drops the column `id` with its indexes */
    NODE_EDIT_DROP_INDEX,    /* drops the index `id`, if it exists */
    NODE_EDIT_SET_ENTRY, /* changes the entry `name` of `extensions` from `old_value` to `value` */
};

struct node_edit {
    enum node_edit_kind kind;
    struct base_uuid table_id;
    uint32_t id;
    struct base_slice name;
    /* These are empty for an entry that is absent. An edit of a column fails unless `old_value` is
     * empty or is the column's name. */
    struct base_slice old_value, value;
};

/* Sets *out to a private copy of `schema` with the edits applied in order. The copy has the same
 * epoch, and the caller releases it. Edits of tables that do not exist are ignored. Returns
 * CONFLICT if another change has removed a column or replaced an `old_value`, or if the session has
 * lost a fence, and otherwise the errors of model_schema_apply(). */
BASE_MUST int node_preview_edits(struct node_session *session, struct model_schema *schema,
                                 const struct node_edit *edits, size_t count,
                                 struct model_schema **out, struct base_err *err);

/* Applies the edits to the node's schema, as one durable change. It blocks, and calls none of the
 * session's callbacks, so the caller must have checked that it may write. It fails like
 * node_preview_edits(), or like any schema change. */
BASE_MUST int node_apply_edits(struct node_session *session, const struct node_edit *edits,
                               size_t count, struct base_err *err);

/* Calls `run` as if the session had no open transaction, so that its reads see only committed rows
 * and its writes are applied at once. Returns the result of `run`. */
BASE_MUST int node_run_outside_transaction(struct node_session *session,
                                           int (*run)(void *arg, struct base_err *err), void *arg,
                                           struct base_err *err);

/* Returns true if the store can drop the column. */
bool node_can_drop_column(const struct model_table *table, const struct model_column *column);

/* Replaces the reference at *schema with a private copy that lacks the columns that migrations are
 * adding, as far as they can be dropped. They hold no committed values. Returns false, and changes
 * nothing, if there are none. */
bool node_omit_pending_columns(struct model_schema **schema);
/* Lifts all fences of a store that has just been restored, and drops its pending columns. A
 * private table becomes an orphan. No other client may be using the store. It fails like any schema
 * change. */
BASE_MUST int node_abandon_migrations(struct node_session *session, struct base_err *err);

#endif
