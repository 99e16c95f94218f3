/* Coexistence with the migrations of release 0.5.0 (docs/decisions/0115).
 *
 * A client of that release marks a table in the schema, and then assumes that no other client
 * writes it. The mark has a lease of ten seconds, which the client renews. This release grants no
 * mark, and respects one that a member of 0.5.0 has granted. These functions are pure. Times are
 * microseconds on the wall clock. */
#ifndef MODEL_ROW_OLD_MIGRATION_H
#define MODEL_ROW_OLD_MIGRATION_H

#include "model/schema/schema.h"

/* The mark's entry in `extensions` (docs/formats/catalog.md). It remains after the migration. */
#define MODEL_OLD_MIGRATION_KEY "sqlite_fence"
#define MODEL_OLD_MIGRATION_REFUSAL                                                                \
    "the migrations of release 0.5.0 are no longer supported; upgrade this client, and use copy "  \
    "and switch"

/* Returns true if `table`, which may be NULL, is marked, even if the lease has ended. */
bool model_has_old_migration(const struct model_table *table);
/* Returns INVALID if the change stores a marked table. A migration makes such a change when it
 * begins, renews its lease or commits, but not when it gives up. */
BASE_MUST int model_refuse_old_migration(const struct model_change *change, struct base_err *err);
/* Returns OVERLOADED if one of the encoded mutations is for a table whose lease is running. */
BASE_MUST int model_yield_to_old_migration(const struct model_schema *schema,
                                           struct base_slice mutations, int64_t now_us,
                                           struct base_err *err);
/* Removes a mark whose lease has ended from change->table_new, which is then a copy in `arena`.
 * Returns BUSY if the lease is running, or NOMEM. */
BASE_MUST int model_end_old_migration(struct base_arena *arena, struct model_change *change,
                                      int64_t now_us, struct base_err *err);

#endif
