/* The indexes that a definition lists among its arguments, as in INDEX by_city (city), so that the
 * text in sqlite_schema rebuilds the whole table. One with USING is an index of CQL. */
#ifndef VTAB_SCHEMA_INLINE_INDEXES_H
#define VTAB_SCHEMA_INLINE_INDEXES_H

#include "vtab/schema/table.h"

/* Returns the `arguments` of a definition with the indexes that `table` has now, in `arena`. They
 * are unchanged if they are still true, or if they cannot be corrected. */
struct base_slice vtabi_list_inline_indexes(struct base_arena *arena,
                                            const struct model_table *table,
                                            struct base_slice arguments);
/* Creates the indexes of a new definition, unless its CQL table has them. */
BASE_MUST int vtabi_create_inline_indexes(struct vtabi_table *table,
                                          const struct sql_definition *definition,
                                          struct base_err *err);

#endif
