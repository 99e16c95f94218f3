/* A table that an SQL transaction has created is hidden from other clients until that commits
 * (docs/design/schema.md#tables-in-a-cluster). */
#ifndef MODEL_SCHEMA_HIDDEN_H
#define MODEL_SCHEMA_HIDDEN_H

#include "model/schema/sql_definition.h"

#define MODEL_SQL_HIDDEN_KEY MODEL_SQL_KEY_PREFIX "hidden"

static inline bool model_table_is_hidden(const struct model_table *table)
{
    return model_options_get(&table->options.extensions, MODEL_SQL_HIDDEN_KEY).len > 0;
}

#endif
