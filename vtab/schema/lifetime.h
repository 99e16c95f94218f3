/* Keeps the life of a table's rows equal to that of its definition
 * (docs/design/schema.md#old-rows-and-rebuilds). */
#ifndef VTAB_SCHEMA_LIFETIME_H
#define VTAB_SCHEMA_LIFETIME_H

#include "vtab/schema/table.h"

/* Records in the store that the file beside it has a definition of the table, if that is so. */
void vtabi_lifetime_claim(const struct vtabi_table *table, bool is_created);
/* Returns EXISTS, with the remedies, if a new definition would bring back the rows of `found`,
 * which an earlier definition in a file of the same name had. */
BASE_MUST int vtabi_lifetime_check_claim(const struct vtabi_table *table,
                                         const struct model_table *found, struct base_err *err);
/* Does the same for a definition that will not own its table, and also if this database has dropped
 * an earlier definition of that table. The site must be open. */
BASE_MUST int vtabi_lifetime_check_shared(const struct vtabi_table *table, struct base_err *err);

/* Records a DROP, or else a RENAME, of the table. Call it before the table changes. */
BASE_MUST int vtabi_lifetime_note_change(struct vtabi_table *table, bool is_drop,
                                         struct base_err *err);
/* Returns INVALID if the transaction has put an ordinary copy in the place of a partitioned
 * table. */
BASE_MUST int vtabi_lifetime_check_commit(const struct vtabi_site *site, struct base_err *err);

#endif
