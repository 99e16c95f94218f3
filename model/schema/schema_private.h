/* Building a schema snapshot from a draft. Private to this directory. */
#ifndef MODEL_SCHEMA_SCHEMA_PRIVATE_H
#define MODEL_SCHEMA_SCHEMA_PRIVATE_H

#include "base/bytes.h"

struct base_arena;
struct base_keyspace;
struct base_schema;
struct base_table;
struct base_user_type;
struct base_view;

/* The unvalidated contents of a new snapshot. A draft is shallow: it may point into an older
 * snapshot, a change or decoded data. */
struct basei_draft {
    uint64_t epoch;
    const struct base_keyspace *keyspaces;
    size_t keyspace_count;
};

/* Validates the draft and deep-copies it into a new snapshot with one reference. User types are
 * resolved by name within their keyspace. In the types of dropped columns they become tuples, so
 * that the user type can be dropped later. Returns INVALID, LIMIT or NOMEM on failure. */
BASE_MUST int basei_schema_build(const struct basei_draft *draft, struct base_schema **out,
                                 struct base_err *err);

/* Binary searches by name. Each returns the index of the first item whose name is not less than
 * `name`, and sets *found if the names are equal. */
size_t basei_keyspace_lower_bound(const struct base_keyspace *items, size_t count,
                                  struct base_slice name, bool *found);
size_t basei_table_lower_bound(const struct base_table *const *items, size_t count,
                               struct base_slice name, bool *found);
size_t basei_type_lower_bound(const struct base_user_type *items, size_t count,
                              struct base_slice name, bool *found);

/* Validates the indexes of a table whose columns are already built. Returns INVALID or LIMIT. */
BASE_MUST int basei_indexes_check(const struct base_table *table, struct base_err *err);
/* Checks that index names are unique within the keyspace. Returns INVALID or NOMEM. */
BASE_MUST int basei_index_names_check(const struct base_keyspace *keyspace,
                                      struct base_arena *scratch, struct base_err *err);
/* Checks that an ALTER may replace the indexes of `from` with those of `to`. Returns NULL if it
 * may, and otherwise an error message. */
const char *basei_indexes_validate_alter(const struct base_table *from,
                                         const struct base_table *to);

/* Deep-copies a materialized view definition into `arena`. Returns NOMEM on failure. */
BASE_MUST int basei_view_copy(struct base_arena *arena, const struct base_view *from,
                              const struct base_view **out);
/* Validates the views of a built keyspace, links each base table to its views, and adds their
 * number to *view_count. Returns INVALID or NOMEM on failure. */
BASE_MUST int basei_views_attach(struct base_arena *arena, const struct base_keyspace *keyspace,
                                 size_t *view_count, struct base_err *err);
/* Sets *out to the view `old` updated for its altered base table `table`: columns are renamed, and
 * a SELECT * view gains the new columns. Returns NOMEM on failure. */
BASE_MUST int basei_view_update_from_base(struct base_arena *arena, const struct base_table *old,
                                          const struct base_table *table, struct base_table **out);

#endif
