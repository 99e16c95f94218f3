/* The conversions of `ringlet upgrade` (docs/upgrade.md, model/schema/legacy.h). The functions
 * block, and can be repeated after a failure or a crash. The process must have loaded the
 * extension into some connection. */
#ifndef VTAB_UPGRADE_H
#define VTAB_UPGRADE_H

#include "model/schema/schema.h"

struct vtab_upgrade {
    struct node_session *session; /* of the store or the cluster, without a transaction */
    struct sqlite3 *db;           /* a database that uses it, and receives the ordinary tables */
    struct model_schema *schema;  /* the snapshot to which `tables` belong */
    const struct model_table **tables;
    size_t table_count;
    size_t finished_count; /* the copies that have replaced their tables */
    bool accepts_losses;   /* of TTLs, masks, change feeds, CQL's constraints and orphan columns */
    struct base_arena arena;
    struct base_err *err;
};

/* Freezes the tables, and commits ordinary copies of all or none of them under provisional names.
 * Returns INVALID if one cannot be converted, and then leaves them as they were. */
BASE_MUST int vtab_upgrade_copy(struct vtab_upgrade *u);
/* Puts all such copies in the place of their tables, including those of an earlier process. It does
 * not use `schema` or `tables`. */
BASE_MUST int vtab_upgrade_finish(struct vtab_upgrade *u);
/* Makes a table of `schema` neither legacy nor frozen, in one schema change. It keeps its rows. */
BASE_MUST int vtab_upgrade_drop_constraints(struct vtab_upgrade *u,
                                            const struct model_table *table);

#endif
