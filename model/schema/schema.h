/* Schema snapshots, with their keyspaces and user types. Tables are defined in table.h.
 *
 * A schema is an immutable, reference-counted snapshot. Changes are ordered by the metadata log
 * (docs/design/membership.md#the-metadata-log), and the pure function model_schema_apply() in
 * change.h turns each into a new snapshot.
 *
 * Names are exact, unquoted and case-sensitive; the CQL layer folds the case of unquoted
 * identifiers first. Everything that a snapshot points to lives at least as long as it does. A
 * snapshot may share the tables that a change has left alone with the one before it. */
#ifndef MODEL_SCHEMA_SCHEMA_H
#define MODEL_SCHEMA_SCHEMA_H

#include "model/schema/table.h"

struct model_user_type {
    struct base_slice keyspace, name;
    const struct model_type *type; /* not frozen */
};
struct model_keyspace {
    struct base_slice name;
    struct model_options replication; /* class (short name) and its options */
    bool durable_writes;
    /* True if no user has set the replication, so that the cluster adjusts it to its membership
     * (system_auth). */
    bool grows;
    /* Distinguishes the keyspace from earlier and later ones of the same name. It is zero until a
     * permission is granted on the keyspace, and never changes afterwards. */
    struct base_uuid id;
    const struct model_table *const *tables; /* sorted by name */
    size_t table_count;
    const struct model_user_type *types; /* sorted by name */
    size_t type_count;
    struct model_annotation annotation;
};

struct model_schema {
    struct base_arena arena;    /* holds the arrays of keyspaces and of table pointers */
    struct modeli_layer *layer; /* holds the definitions; may be NULL */
    uint64_t epoch;
    const struct model_keyspace *keyspaces; /* sorted by name */
    size_t keyspace_count;
    const struct model_table *const *tables_by_id; /* all tables, by ascending id */
    size_t table_count;
    size_t view_count; /* total over all keyspaces */
    int refs;          /* atomic */
};

/* Reference counting is thread-safe. Releasing the last reference frees the snapshot. */
/* Returns an empty schema at epoch 0 with one reference, or NULL if out of memory. */
struct model_schema *model_schema_new(void);
struct model_schema *model_schema_acquire(struct model_schema *schema);
void model_schema_release(struct model_schema *schema);

/* Returns a snapshot of the same epoch that lists only `table`, its base table if it is a view, and
 * their keyspace without its types. It is for a holder that may outlive many changes, and whose
 * memory should not depend on the number of tables. Returns NULL if out of memory. */
struct model_schema *model_schema_extract(const struct model_schema *schema,
                                          const struct model_table *table);

/* Returns true for the keyspaces in which the cluster records its own activity (system_traces,
 * system_distributed). Losing their data does not block streaming or membership changes. */
bool model_keyspace_is_diagnostic(struct base_slice name);
/* Returns the keyspace, or NULL if it does not exist. This and the following lookups return
 * pointers that are valid as long as the snapshot is. */
const struct model_keyspace *model_schema_keyspace(const struct model_schema *schema,
                                                   struct base_slice name);
const struct model_table *model_schema_table(const struct model_schema *schema,
                                             struct base_slice keyspace, struct base_slice name);
const struct model_table *model_schema_table_by_id(const struct model_schema *schema,
                                                   struct base_uuid id);
/* Iterates over the tables of `schema` that `other` does not share, which include all that it lacks
 * or defines differently. Zero *position before the first call. Returns NULL at the end. */
struct model_schema_position {
    size_t own, other;
};
const struct model_table *model_schema_next_unshared(const struct model_schema *schema,
                                                     const struct model_schema *other,
                                                     struct model_schema_position *position);
/* Returns whether any table has a truncated_epoch above `epoch`. */
bool model_schema_truncated_since(const struct model_schema *schema, uint64_t epoch);
const struct model_user_type *model_schema_type(const struct model_schema *schema,
                                                struct base_slice keyspace, struct base_slice name);
/* Returns the index called `name`, or NULL. Also sets *table to its table, unless `table` is
 * NULL. */
const struct model_index *model_keyspace_find_index(const struct model_keyspace *keyspace,
                                                    struct base_slice name,
                                                    const struct model_table **table);

/* The exact CQL name of a table. It has only letters, digits and underscores. */
struct model_table_name {
    char keyspace[MODEL_NAME_LEN_MAX + 1], table[MODEL_NAME_LEN_MAX + 1];
};
/* Returns the table that a user calls [KEYSPACE.]TABLE, or NULL. `default_keyspace` is an exact
 * name, or is empty if the text must have a keyspace.
 *
 * A part in double quotes is exact. The other parts are first read in lower case, as CQL reads
 * them, and as written only if there is no such table. For example, app.Notes is app.notes if that
 * exists, and otherwise app."Notes".
 *
 * Unless `as_cql` is NULL, it receives the first reading, whether or not that table exists. Its
 * `table` is empty if the text is not a valid name. */
const struct model_table *model_schema_resolve_table(const struct model_schema *schema,
                                                     struct base_slice text,
                                                     const char *default_keyspace,
                                                     struct model_table_name *as_cql);

/* Encode and decode a whole snapshot. Encoding appends to `out`. Decoding validates the schema and
 * gives the caller one reference, or returns CORRUPT, VERSION or NOMEM. */
BASE_MUST int model_schema_encode(const struct model_schema *schema, struct base_buf *out);
BASE_MUST int model_schema_decode(struct base_slice bytes, struct model_schema **out,
                                  struct base_err *err);

#endif
