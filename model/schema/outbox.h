/* The link from a table that is being pushed to its outbox (node/outbox/outbox.h).
 *
 * The link is an entry of the table's `extensions`: the table's own ID, a space, and the name of
 * the outbox, which is a table in the same keyspace. Until the table's existing rows have been
 * sent, a plus sign replaces the space. A table that is created from a backup or from the output of
 * DESCRIBE has another ID, so the entry has no effect there. */
#ifndef MODEL_SCHEMA_OUTBOX_H
#define MODEL_SCHEMA_OUTBOX_H

#include "model/schema/sql_definition.h"

#define MODEL_OUTBOX_KEY MODEL_SQL_KEY_PREFIX "outbox"
#define MODEL_OUTBOX_PREFIX "ringlet_outbox_"
#define MODEL_OUTBOX_COLUMNS "(part int, position bigint, data blob, PRIMARY KEY (part, position))"

/* Returns true if the table has the name and the columns of an outbox. */
bool model_table_is_outbox(const struct model_table *table);
/* Returns the outbox of `table`, which may be NULL, or NULL if it has none in `schema`. */
const struct model_table *model_table_get_outbox(const struct model_schema *schema,
                                                 const struct model_table *table);
/* Returns true if the table's existing rows have not all been sent. The store then keeps those that
 * have expired, because its clock may have been slow when they were written. */
bool model_table_awaits_copy(const struct model_table *table);
/* Returns INVALID, with the reason why another table cannot take the place of a pushed one. */
int model_outbox_refuse_replacement(const struct model_table *table, struct base_err *err);
/* Returns INVALID, with the reason why a statement cannot change an outbox. */
int model_outbox_refuse_change(const struct model_table *outbox, struct base_err *err);
/* Sets the link in `extensions`, which are those of the table `id`, or removes it if the name is
 * empty. The new options are allocated in `arena`. Returns OK or NOMEM. */
BASE_MUST int model_link_outbox(struct base_arena *arena, struct base_uuid id,
                                struct base_slice outbox_name, bool awaits_copy,
                                struct model_options *extensions);

#endif
