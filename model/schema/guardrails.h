/* Guardrails that forbid destructive schema changes (Cassandra: Guardrails.dropKeyspaceEnabled and
 * dropTruncateTableEnabled). A node applies them to the changes that it is requested to make, never
 * to entries of the metadata log that are already committed. */
#ifndef MODEL_SCHEMA_GUARDRAILS_H
#define MODEL_SCHEMA_GUARDRAILS_H

#include "model/schema/table.h"

enum { MODEL_FORBID_DROP_KEYSPACE = 1, MODEL_FORBID_DROP_TRUNCATE_TABLE = 2 };

/* Returns INVALID, with Cassandra's text, if the mask `forbidden` excludes the change. Dropping a
 * materialized view of `schema` is always allowed, because it can be rebuilt. A new legacy table
 * (legacy.h) is always excluded. */
BASE_MUST int model_change_check_guardrails(const struct model_schema *schema,
                                            const struct model_change *change, unsigned forbidden,
                                            struct base_err *err);

/* Returns whether the change may remove rows or columns. Earlier writes must be synced before it is
 * recorded, because they may be the copies that a migration has made of that data. Every ALTER
 * TABLE counts, because a restore also uses one to mark a table as loaded. */
bool model_change_can_remove_data(const struct model_change *change);

#endif
