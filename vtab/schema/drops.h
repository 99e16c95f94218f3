/* DROP TABLE in a database that mirrors a keyspace (mirror.h, docs/design/schema.md). The statement
 * removes only the definition, and COMMIT deletes the table.
 *
 * A cluster cannot rebuild a table, but a script learns that only from its RENAME, which follows
 * the DROP. A DROP that looks like a step of a rebuild therefore does not commit. */
#ifndef VTAB_SCHEMA_DROPS_H
#define VTAB_SCHEMA_DROPS_H

#include "vtab/schema/table.h"

/* Precedes a read of a bound table of the mirror, and notes whether the statement copies it to
 * another partitioned table, or to an ordinary one that ends with the connection. */
void vtabi_drops_note_read(const struct vtabi_table *table);
/* Records the DROP of a table of the mirror, whose declaration need not be valid. */
BASE_MUST int vtabi_drops_add(struct vtabi_table *table, struct base_err *err);
/* Returns INVALID if a new table of the mirror has the name of one that the transaction has
 * dropped. xCreate calls it before vtabi_drops_update(), which would take the new definition for
 * the old. */
BASE_MUST int vtabi_drops_check_create(const struct vtabi_table *table, struct base_err *err);
/* Removes the entries that have been rolled back from site->drops. It runs SQL. */
BASE_MUST int vtabi_drops_update(struct vtabi_site *site, struct base_err *err);
/* Updates site->drops, and returns INVALID if one of them may belong to a rebuild. */
BASE_MUST int vtabi_drops_prepare_commit(struct vtabi_site *site, struct base_err *err);
/* Puts the deletion off until a replicated database has committed, if it is going to be allowed. */
BASE_MUST int vtabi_drops_defer(struct vtabi_site *site, struct base_err *err);
/* Otherwise deletes the tables that have passed that check, atomically except over cassandra://. */
BASE_MUST int vtabi_drops_commit(struct vtabi_site *site, struct base_err *err);
/* Completes a deletion that was put off, and empties site->drops. It only logs a failure. */
void vtabi_drops_end(struct vtabi_site *site, bool is_committed);
bool vtabi_drops_contain(const struct vtabi_site *site, struct base_uuid id);

/* An entry of site->drops. It owns its strings. */
struct vtabi_drop {
    struct vtabi_drop *earlier;
    struct base_uuid table_id;
    int64_t truncated_us; /* that of the table at the DROP */
    char *schema, *sql_name, *cql_name;
    bool is_deferred; /* set in the newest entry, for all */
};

#endif
