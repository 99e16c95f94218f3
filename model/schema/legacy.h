/* The tables of earlier releases that can be read, restored and dropped, but not written
 * (docs/upgrade.md).
 *
 * A *legacy* table is a partitioned table to which release 0.5.0 has given a UNIQUE constraint, a
 * generated column or a general CHECK, none of which this release can enforce. A table is *frozen*
 * if release 0.6.0 has begun to replace it with an ordinary table.
 *
 * All functions are pure, and accept any bytes in a table's `extensions`. */
#ifndef MODEL_SCHEMA_LEGACY_H
#define MODEL_SCHEMA_LEGACY_H

#include "model/schema/sql_definition.h"

/* The entry of `extensions` that marks a frozen table, or one that release 0.5.0 has migrated
 * (docs/formats/catalog.md). */
#define MODEL_LEGACY_MARK_KEY "sqlite_fence"
#define MODEL_LEGACY_REMEDY                                                                        \
    "copy its rows to an ordinary table with INSERT ... SELECT, and drop it (see docs/upgrade.md)"

/* Returns INVALID if `table` is a legacy table. The message names it, its first constraint and the
 * remedy. `table` may be a draft or NULL. */
BASE_MUST int model_legacy_check_table(const struct model_table *table, struct base_err *err);
/* Returns INVALID, with the reason why `table`, which has `needs_upgrade`, cannot be changed. */
BASE_MUST int model_legacy_refuse_write(const struct model_table *table, struct base_err *err);
/* Returns true if `table` is frozen. A copy of a frozen table under another ID is not. */
bool model_table_is_frozen(const struct model_table *table);

#endif
