/* UNIQUE constraints (docs/decisions/0112).
 *
 * A table lists its constraints in one entry of its `extensions` (docs/formats/catalog.md). For
 * each of them, a snapshot derives a claims table (model/row/claims.h), which therefore appears, is
 * truncated and disappears with the same schema change as its base table. A claims table is in
 * schema->tables_by_id, but it cannot be found by name, and no change can name it. */
#ifndef MODEL_SCHEMA_UNIQUE_H
#define MODEL_SCHEMA_UNIQUE_H

#include "model/schema/sql_definition.h"

#define MODEL_SQL_UNIQUE_KEY MODEL_SQL_KEY_PREFIX "unique"
#define MODEL_UNIQUE_COLUMNS_MAX 32
#define MODEL_CLAIMANT_COLUMN 2u /* the ID of the only regular column of a claims table */

enum model_unique_state {
    MODEL_UNIQUE_ENFORCED,  /* every live row has the claim of its values */
    MODEL_UNIQUE_PENDING,   /* its first build has not been committed, so it has no effect */
    MODEL_UNIQUE_SUSPENDED, /* rows are being loaded without claims, and nobody else may add any */
};

struct model_unique {
    uint32_t tag; /* identifies the constraint and its claims within the table; never 0 */
    enum model_unique_state state;
    uint64_t built_epoch;   /* the epoch at which a build made it enforced, or 0 */
    bool replaces;          /* ON CONFLICT REPLACE */
    struct base_slice name; /* of the index; empty if the table's definition declares it */
    size_t column_count;
    const struct model_column *columns[MODEL_UNIQUE_COLUMNS_MAX];
};

/* These iterate over a table's constraints, oldest first. The table may be a draft, and *out
 * borrows from it. At a malformed entry the second returns false, and leaves that entry in `in`. */
static inline struct base_reader model_uniques_begin(const struct model_table *table)
{
    return base_reader(model_options_get(&table->options.extensions, MODEL_SQL_UNIQUE_KEY));
}
bool model_uniques_next(const struct model_table *table, struct base_reader *in,
                        struct model_unique *out);
/* Appends an entry, as base_buf_add() does. It uses only the names of the columns. */
void model_unique_add(struct base_buf *out, const struct model_unique *unique);

/* Sets *out to the constraint with this tag. Returns false if there is none. */
bool model_unique_find(const struct model_table *table, uint32_t tag, struct model_unique *out);
/* These return true if the table has a constraint in this state, or any that is not pending. */
bool model_table_has_uniques_in(const struct model_table *table, enum model_unique_state state);
static inline bool model_table_has_uniques(const struct model_table *table)
{
    return model_table_has_uniques_in(table, MODEL_UNIQUE_ENFORCED) ||
           model_table_has_uniques_in(table, MODEL_UNIQUE_SUSPENDED);
}
/* Returns true if for every constraint in `list` that is not pending, `table` has one on the same
 * columns. */
bool model_table_covers_uniques(const struct model_table *table, struct base_reader list);
/* Returns true if the constraint includes the column with this ID. */
bool model_unique_has_column(const struct model_unique *unique, uint32_t column);
/* Returns true if the constraint has only key columns, so that any write can give a row its
 * value. */
bool model_unique_is_in_key(const struct model_unique *unique);

/* Returns the claims table of a constraint of `table`, which belongs to the snapshot `schema`. */
const struct model_table *model_unique_get_claims(const struct model_schema *schema,
                                                  const struct model_table *table, uint32_t tag);
static inline bool model_table_is_claims(const struct model_table *table)
{
    return memchr(table->name.data, '$', table->name.len) != NULL;
}
/* Returns true if the IDs are equal, or if one may be that of a claims table of the other. */
static inline bool model_are_tables_related(struct base_uuid a, struct base_uuid b)
{
    return memcmp(a.bytes, b.bytes, sizeof a.bytes - sizeof(uint32_t)) == 0;
}
/* Returns the number of tables that a keyspace of a snapshot stores. In keyspace->tables, the
 * claims tables follow the `table_count` named ones. */
size_t model_keyspace_count_stored(const struct model_keyspace *keyspace);

#endif
