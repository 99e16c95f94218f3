/* Building a schema snapshot from a draft. Private to this directory. */
#ifndef MODEL_SCHEMA_SCHEMA_PRIVATE_H
#define MODEL_SCHEMA_SCHEMA_PRIVATE_H

#include "model/schema/schema.h"

/* The definitions that one snapshot has built. It also uses those of the layers below, some of
 * which it may have replaced. A layer is immutable once its snapshot is. */
struct modeli_layer {
    struct base_arena arena;
    struct modeli_layer *below;       /* holds a reference; NULL in the bottom layer */
    size_t total_bytes, bottom_bytes; /* of this and all lower layers; of the bottom one */
    int refs;                         /* atomic */
};
struct modeli_layer *modeli_layer_acquire(struct modeli_layer *layer); /* accepts NULL */

/* The unvalidated contents of a new snapshot. A draft is shallow: it may point into an older
 * snapshot, a change or decoded data. */
struct modeli_draft {
    uint64_t epoch;
    const struct model_keyspace *keyspaces;
    size_t keyspace_count;
    /* If `base` is not NULL, the draft is that snapshot after `change`, which has no parts. Each
     * table that the draft points to in `base` is unchanged, and so are its views. */
    const struct model_schema *base;
    const struct model_change *change;
};

/* Validates what is new in the draft, and copies it into a snapshot with one reference. User types
 * are resolved by name within their keyspace. In the types of dropped columns they become tuples,
 * so that the user type can be dropped later. Returns INVALID, LIMIT or NOMEM on failure. */
BASE_MUST int modeli_schema_build(const struct modeli_draft *draft, struct model_schema **out,
                                  struct base_err *err);

/* Derives the kind and position of a column from its index `i`. modeli_schema_build() validates the
 * counts. */
void modeli_column_set_kind(const struct model_table *table, struct model_column *column, size_t i);

/* Binary searches by name. Each returns the index of the first item whose name is not less than
 * `name`, and sets *found if the names are equal. */
size_t modeli_keyspace_lower_bound(const struct model_keyspace *items, size_t count,
                                   struct base_slice name, bool *found);
size_t modeli_table_lower_bound(const struct model_table *const *items, size_t count,
                                struct base_slice name, bool *found);
size_t modeli_type_lower_bound(const struct model_user_type *items, size_t count,
                               struct base_slice name, bool *found);

/* Validates the indexes of a table whose columns are already built. Returns INVALID or LIMIT. */
BASE_MUST int modeli_indexes_check(const struct model_table *table, struct base_err *err);
/* Checks that an ALTER may replace the indexes of `from` with those of `to`. Returns NULL if it
 * may, and otherwise an error message. */
const char *modeli_indexes_validate_alter(const struct model_table *from,
                                          const struct model_table *to);

/* Validates the constraints of a table whose columns are already built, and sets table->checks.
 * Returns INVALID or NOMEM on failure. */
BASE_MUST int modeli_checks_compile(struct base_arena *arena, struct model_table *table,
                                    struct base_err *err);

/* Validates a new table of a built keyspace if it is a view, and otherwise links it to its views.
 * Returns INVALID or NOMEM on failure. */
BASE_MUST int modeli_views_attach(struct base_arena *arena, const struct model_keyspace *keyspace,
                                  struct model_table *table, struct base_err *err);
/* Sets *out to the view `old` updated for its altered base table `table`: columns are renamed, and
 * a SELECT * view gains the new columns. Returns NOMEM on failure. */
BASE_MUST int modeli_view_update_from_base(struct base_arena *arena, const struct model_table *old,
                                           const struct model_table *table,
                                           struct model_table **out);

#endif
