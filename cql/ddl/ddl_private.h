/* Declarations private to cql/ddl: the state of an analysis, and option maps. */
#ifndef CQL_DDL_DDL_PRIVATE_H
#define CQL_DDL_DDL_PRIVATE_H

#include "model/schema/change.h"

struct cql_column_def;
struct cql_context;
struct cql_ddl;
struct cql_name_item;
struct cql_property;
struct cql_statement;
struct cql_term;
struct model_type;

/* Appends a CREATE TABLE statement in the format of Cassandra's DESCRIBE. If `is_virtual` is set,
 * the definition is wrapped in a comment because no statement can create such a table. If
 * `internals` is set, the output includes the table id and is followed by ALTER TABLE statements
 * that reproduce the dropped columns. `as_declared` lists the columns in the order of their ids. */
BASE_MUST int cqli_describe_table(const struct model_table *table, bool is_virtual, bool internals,
                                  bool as_declared, struct base_buf *out);
/* Appends the CREATE MATERIALIZED VIEW statement of `view`, whose base table is `table`.
 * `internals` adds the view's id. */
BASE_MUST int cqli_describe_view(const struct model_table *view, const struct model_table *table,
                                 bool internals, struct base_buf *out);
/* Appends the definition of a virtual keyspace, wrapped in a CQL comment. */
BASE_MUST int cqli_describe_virtual_keyspace(const struct model_keyspace *keyspace,
                                             struct base_buf *out);

/* The inputs and outputs of one call to cql_analyze_ddl(). */
struct cqli_analysis {
    struct base_arena *arena;
    const struct cql_statement *statement;
    const struct cql_context *context;
    struct cql_ddl *out;
    struct base_err *err;
};
/* Records an out-of-memory error in a->err and returns NOMEM. */
int cqli_no_memory(struct cqli_analysis *a);
/* Finds the keyspace of the statement's target, which defaults to the session's, and stores its
 * name in the change. Returns INVALID if there is no keyspace name, UNAUTHORIZED if the statement
 * may not modify that keyspace, and NOTFOUND if it does not exist. */
BASE_MUST int cqli_resolve_target_keyspace(struct cqli_analysis *a,
                                           const struct model_keyspace **out);
/* Returns INVALID if the statement's target has an invalid name. `what` begins the message, and is
 * "Keyspace" or "Table". */
BASE_MUST int cqli_check_target_name(struct cqli_analysis *a, const char *what);
/* Makes the change create or alter `table`. */
void cqli_set_table_change(struct cqli_analysis *a, enum model_change_kind kind,
                           const struct model_table *table);
/* Parses `text` as a type, resolving user-defined types in `keyspace`. */
BASE_MUST int cqli_resolve_type(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                                struct base_slice text, const struct model_type **out);
/* Returns true if `name` is a built-in or reserved type name, which a user-defined type cannot
 * use. */
bool cqli_type_name_is_builtin(struct base_slice name);
/* Replaces the constraints of `column` by those of `def`. Returns INVALID, SYNTAX or NOMEM. */
BASE_MUST int cqli_analyze_check(struct cqli_analysis *a, const struct cql_column_def *def,
                                 struct model_column *column);

/* These four functions analyze the statements on one kind of schema object and fill in a->out. */
int cqli_analyze_type(struct cqli_analysis *a);
int cqli_analyze_table(struct cqli_analysis *a);
int cqli_analyze_index(struct cqli_analysis *a);
int cqli_analyze_view(struct cqli_analysis *a);
/* Analyzes COMMENT ON or SECURITY LABEL and fills in a->out. */
int cqli_analyze_annotation(struct cqli_analysis *a);
/* Completes the new `table` in `keyspace` from the source and the options of CREATE TABLE … LIKE.
 * The table must have its name and its first ids, and afterwards points into the schema snapshot.
 * Returns INVALID if the source cannot be copied, NOMEM, or the error of an option. */
BASE_MUST int cqli_copy_definition(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                                   struct model_table *table);
/* Gives `table`, which has the columns of `source`, the indexes of `source` under names that are
 * free in `keyspace`. Returns NOMEM on failure. */
BASE_MUST int cqli_copy_indexes(struct cqli_analysis *a, const struct model_keyspace *keyspace,
                                const struct model_table *source, struct model_table *table);
/* Validates the WHERE clause of CREATE MATERIALIZED VIEW on `table` and sets the conditions of
 * `view`, which are allocated in the arena. Returns INVALID, NOMEM, or the error of a function that
 * the clause calls. */
BASE_MUST int cqli_analyze_view_where(struct cqli_analysis *a, const struct model_table *table,
                                      struct model_view *view);

/* Applies the properties of a WITH clause to *options, which holds the defaults or the table's
 * current options. The ID property is stored in *id, and is rejected if `id` is NULL. */
BASE_MUST int cqli_apply_table_options(struct cqli_analysis *a,
                                       const struct cql_property *properties,
                                       struct model_table_options *options, struct base_uuid *id);
/* Applies the statement's properties to `keyspace`. If `create` is set, replication is
 * mandatory. */
BASE_MUST int cqli_apply_keyspace_options(struct cqli_analysis *a, struct model_keyspace *keyspace,
                                          bool create);

/* An option map that is being validated (cql/ddl/option_map.c). */
struct cqli_map {
    struct model_option items[32];
    size_t count;
    const char *what; /* the property name for error messages, such as "compaction" */
};
/* Reads the map literal `term`, the value of property `what`, into `map`. Returns SYNTAX if it is
 * not a flat map with unique keys, or LIMIT if it has too many entries. */
BASE_MUST int cqli_map_from_term(struct cqli_analysis *a, const char *what,
                                 const struct cql_term *term, struct cqli_map *map);
/* Returns the index of `key` in the map, or map->count if it is absent. */
size_t cqli_map_find(const struct cqli_map *map, struct base_slice key);
/* Removes `key` from the map and returns its value. The result's `data` is NULL if it is absent. */
struct base_slice cqli_map_take(struct cqli_map *map, const char *key);
/* Appends an entry without checking for a duplicate key. Returns LIMIT if the map is full. */
BASE_MUST int cqli_map_put(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                           struct base_slice value);
/* Validates the map `value` of the compaction property and sets *out to the options to store. */
BASE_MUST int cqli_parse_compaction_options(struct cqli_analysis *a, const struct cql_term *value,
                                            struct model_options *out);
/* Copies the map's entries into the arena, sorted by key. */
BASE_MUST int cqli_map_to_options(struct cqli_analysis *a, struct cqli_map *map,
                                  struct model_options *out);
/* Returns a class name without its Java package. */
struct base_slice cqli_strip_java_package(struct base_slice name);

/* These three functions parse the text of a literal and return false if it is not of that type. */
bool cqli_slice_to_i64(struct base_slice text, int64_t *out);
bool cqli_slice_to_double(struct base_slice text, double *out);
bool cqli_slice_to_bool(struct base_slice text, bool *out);

/* Appends `name` to the comma-separated list in `text`, truncating it to fit. */
void cqli_append_name(char *text, size_t size, struct base_slice name);
/* Returns the length of a list of names. */
size_t cqli_count_names(const struct cql_name_item *item);
/* Adds a client warning to a->out. It is dropped if the list is full or memory runs out. */
void cqli_ddl_warn(struct cqli_analysis *a, const char *fmt, ...) BASE_PRINTF(2, 3);

/* Accepts the option fast_path, which Cassandra 6 prints for every keyspace and table. It is not
 * stored, and a value other than the defaults causes a warning. */
void cqli_ignore_fast_path(struct cqli_analysis *a, const struct cql_term *value);

/* The largest block size in KiB. A greater chunk_length_in_kb is reduced to it. */
#define CQLI_CHUNK_KB_MAX 1024
/* Adds client warnings for those `properties` that have no effect and whose value in `options`, to
 * which they have been applied, is not the default (option_warnings.c). */
void cqli_warn_of_ignored_options(struct cqli_analysis *a, const struct cql_property *properties,
                                  const struct model_table_options *options);

#endif
