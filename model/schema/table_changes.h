/* Changes to the extensions of a table that is not in a snapshot yet. They fail only with NOMEM. */
#ifndef MODEL_SCHEMA_TABLE_CHANGES_H
#define MODEL_SCHEMA_TABLE_CHANGES_H

#include "model/schema/table.h"

/* Sets an entry of a map, or removes it if `value` is empty. The new array is allocated in `arena`,
 * and borrows `key` and `value`. */
BASE_MUST int model_options_set(struct base_arena *arena, struct model_options *options,
                                struct base_slice key, struct base_slice value);

/* A driver keeps the types of a prepared statement for as long as the statement's id is valid. A
 * table therefore records the first type of each column name that ringlet_alter has removed or
 * given another type (docs/design/schema.md).
 *
 * Gives `draft` the record of `old`, its previous version, and adds their differences. */
BASE_MUST int model_record_first_types(struct base_arena *arena, const struct model_table *old,
                                       struct model_table *draft);
/* Returns the first type that the table records for a column name, in CQL. The text belongs to the
 * table, and is empty if there is no record. */
struct base_slice model_table_get_first_type(const struct model_table *table,
                                             struct base_slice name);

#endif
