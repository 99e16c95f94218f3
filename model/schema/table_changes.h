/* Builds one schema change that drops, renames and alters several tables. The change is allocated
 * in an arena, and borrows from the snapshot that it is based on. Functions fail only with
 * NOMEM. */
#ifndef MODEL_SCHEMA_TABLE_CHANGES_H
#define MODEL_SCHEMA_TABLE_CHANGES_H

#include "model/schema/table.h"

struct model_table_changes {
    struct base_arena *arena;
    uint64_t epoch;
    struct base_buf parts; /* array of struct model_change */
    bool renames;
};

void model_table_changes_init(struct model_table_changes *changes, struct base_arena *arena,
                              const struct model_schema *schema);
/* Appends the removal of a table and its materialized views. */
BASE_MUST int model_table_changes_drop(struct model_table_changes *changes,
                                       const struct model_table *table);
/* Appends a part that replaces `table` with a copy called `name`, which must be free after the
 * earlier parts unless the table has it. Returns the copy, which the caller may edit, or NULL. */
struct model_table *model_table_changes_alter(struct model_table_changes *changes,
                                              const struct model_table *table,
                                              struct base_slice name);
/* Sets *out to the only part if that renames nothing, and otherwise to a TABLES_REPLACE. */
BASE_MUST int model_table_changes_end(const struct model_table_changes *changes,
                                      struct model_change *out);

/* Sets an entry of a map, or removes it if `value` is empty. The new array is allocated in `arena`,
 * and borrows `key` and `value`. */
BASE_MUST int model_options_set(struct base_arena *arena, struct model_options *options,
                                struct base_slice key, struct base_slice value);

/* A driver keeps the types of a prepared statement for as long as the statement's id is valid. A
 * table therefore records the first type of each column name that a migration has removed or given
 * another type (docs/decisions/0114).
 *
 * Gives `draft` the record of `old`, which has had its name so far, and adds their differences. */
BASE_MUST int model_record_first_types(struct base_arena *arena, const struct model_table *old,
                                       struct model_table *draft);
/* Returns the first type that the table records for a column name, in CQL. The text belongs to the
 * table, and is empty if there is no record. */
struct base_slice model_table_get_first_type(const struct model_table *table,
                                             struct base_slice name);

#endif
