/* Translates the definition of a table for `ringlet upgrade` (model/schema/legacy.h). */
#ifndef SQL_CONVERT_H
#define SQL_CONVERT_H

#include "sql/definition.h"

/* Writes a new form of `definition`, which has passed sql_definition_update_options() for
 * `table`. `out` must be empty and in an arena, and records any error. The text is untrusted.
 *
 * If `is_ordinary` is set, it has the columns and constraints of an equivalent ordinary table,
 * without parentheses. It omits options, HIDDEN, STATIC, masks, and CHECKs in CQL's syntax.
 *
 * Otherwise it lacks only UNIQUE, generating expressions and general CHECKs. Its key has ON
 * CONFLICT ABORT, because a legacy table refuses duplicate keys. */
void sql_definition_convert(const struct sql_definition *definition,
                            const struct model_schema *schema, const struct model_table *table,
                            bool is_ordinary, struct base_buf *out);

#endif
