/* The SQL types of a table's columns (model/sql/time.h), which follow from its schema and its
 * definition (docs/design/sql.md). Types are static or belong to the schema. */
#ifndef MODEL_SQL_TEXT_TIMES_H
#define MODEL_SQL_TEXT_TIMES_H

#include "model/sql/text/definition.h"
#include "model/sql/time.h"

/* Returns true if the table, or the base table of a view, is *strict*: SQL refuses the values that
 * SQLite could compare wrongly (docs/design/sql.md). */
bool sql_is_strict(const struct model_schema *schema, const struct model_table *table);

/* Returns the SQL type of a column of `table`, which belongs to `schema`. `declared` is the column
 * in a definition, or NULL if there is none that lists it. */
const struct model_type *sql_choose_type(const struct model_schema *schema,
                                         const struct model_table *table,
                                         const struct model_column *column,
                                         const struct sql_declared_column *declared);
/* Sets *types to the SQL types that the stored definition gives the columns of `table`, indexed by
 * column id and allocated in `arena`. A materialized view follows its base table, and a definition
 * that cannot be read counts as absent. Returns NOMEM, without a message, on failure. */
BASE_MUST int sql_list_types(struct base_arena *arena, const struct model_schema *schema,
                             const struct model_table *table, const struct model_type ***types);
/* Returns true if the stored definition gives NUMERIC affinity to the column with this CQL name. It
 * treats views and unreadable definitions as sql_list_types() does. */
bool sql_is_numeric(const struct model_schema *schema, const struct model_table *table,
                    struct base_slice name);

/* Returns true if the column is declared as DATETIME(6) or the like, but is a timestamp in `table`,
 * as it is if release 0.4.0 or an earlier one has created it. `table` may be NULL. */
bool sql_has_only_milliseconds(const struct model_table *table,
                               const struct sql_declared_column *declared);
/* Parses a definition again if that is true of any of its columns, so that they have the type and
 * the CQL text of a plain DATETIME or TIMESTAMP. If `schema` is not NULL, the text is always parsed
 * again, with its user-defined types. The function only allocates from `arena`, and leaves the old
 * columns unchanged. */
BASE_MUST int sql_definition_fit_times(struct base_arena *arena, struct sql_definition *definition,
                                       const struct model_schema *schema,
                                       const struct model_table *table, struct base_err *err);

#endif
