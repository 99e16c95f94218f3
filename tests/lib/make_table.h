/* Builds tables, types and schemas for tests from short text descriptions. */
#ifndef TESTS_LIB_MAKE_TABLE_H
#define TESTS_LIB_MAKE_TABLE_H

#include "model/schema/change.h"

/* Builds a table in `arena` without adding it to a schema. Aborts on error, so the result is never
 * NULL.
 *
 * `columns` gives the kind, name and type of each column, for example "p sensor text; p day date; d
 * ts timestamp; s unit text; r tags map<text, text>". The kinds are p (partition key), c (ascending
 * clustering), d (descending clustering), s (static) and r (regular). Column ids count from 1 in
 * the order given. The table id is derived from the keyspace and table names. */
struct model_table *make_table(struct base_arena *arena, const char *keyspace, const char *name,
                               const char *columns);
/* Returns a reference to a user-defined type. */
const struct model_type *make_type_ref(struct base_arena *arena, const char *keyspace,
                                       const char *name, bool frozen);
/* Returns the definition of a user-defined type. `fields` has the form "street text; zip int". */
const struct model_type *make_user_type(struct base_arena *arena, const char *keyspace,
                                        const char *name, const char *fields);
/* These return the changes that create a keyspace or a table in `schema`. */
struct model_change make_create_keyspace(struct base_arena *arena,
                                         const struct model_schema *schema, const char *name);
struct model_change make_create_table(const struct model_schema *schema,
                                      const struct model_table *table);
/* Applies `change`, releases `schema` and returns the new schema. Aborts on failure. */
struct model_schema *make_applied(struct model_schema *schema, const struct model_change *change);
/* Returns a new schema that contains only `table` and its keyspace. */
struct model_schema *make_schema_of(struct base_arena *arena, const struct model_table *table);

#endif
