/* Legacy tables: the partitioned tables to which release 0.5.0 has given a UNIQUE constraint, a
 * generated column or a general CHECK (docs/upgrade.md). This release cannot enforce those, so it
 * keeps these rules:
 *
 *  1. No process but `ringlet upgrade` becomes the owner of a store with a legacy table. No node
 *     joins a cluster with one, and none is restored or copied.
 *  2. No owner or member accepts a request for a schema change that makes a table a legacy one. A
 *     member still applies such a change if one of release 0.5.0 has put it into the metadata log.
 *  3. A legacy table can be read and dropped, but not written.
 *
 * A table is *frozen* while `ringlet upgrade` replaces it with an ordinary table. Neither release
 * writes it then. All functions are pure, and accept any bytes in a table's `extensions`. */
#ifndef MODEL_SCHEMA_LEGACY_H
#define MODEL_SCHEMA_LEGACY_H

#include "model/schema/change.h"
#include "model/schema/sql_definition.h"

/* Entries of `extensions` (docs/formats/catalog.md). */
#define MODEL_LEGACY_SEQUENCE_KEY "sqlite_sequence"
#define MODEL_LEGACY_FROZEN_KEY "sqlite_fence"

struct model_legacy_unique {
    struct base_uuid values_id; /* of the hidden table in which 0.5.0 records the values in use */
    struct base_slice name;     /* of its index, or else of its first column */
};
/* Removes the next constraint from *list, which starts as the table's MODEL_SQL_UNIQUE_KEY. It
 * skips those that never took effect. Returns false at the end. *out borrows from the list. */
bool model_legacy_take_unique(const struct model_table *table, struct base_slice *list,
                              struct model_legacy_unique *out);

/* Returns CONFIG if `table` is a legacy table. The message names it, its first constraint and the
 * remedy. `table` may be a draft or NULL. */
BASE_MUST int model_legacy_check_table(const struct model_table *table, struct base_err *err);
/* Does the same for all tables of a snapshot. */
BASE_MUST int model_legacy_check_schema(const struct model_schema *schema, struct base_err *err);
/* Returns INVALID if the change would add a legacy table to `schema`, or remove a column of one. */
BASE_MUST int model_legacy_check_change(const struct model_schema *schema,
                                        const struct model_change *change, struct base_err *err);
/* Returns INVALID, with the reason why `table`, which has `needs_upgrade`, cannot be changed. */
BASE_MUST int model_legacy_refuse_write(const struct model_table *table, struct base_err *err);

struct model_frozen_mark {
    char text[113];
};
/* Returns the value of MODEL_LEGACY_FROZEN_KEY that freezes this table, but not a copy of it. */
struct model_frozen_mark model_make_frozen_mark(const struct model_table *table);
bool model_table_is_frozen(const struct model_table *table);

#endif
