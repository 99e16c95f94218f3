/* What the files of cql/ddl share: an analysis under way, maps of options. */
#ifndef CQL_DDL_DDL_PRIVATE_H
#define CQL_DDL_DDL_PRIVATE_H

#include "base/schema/schema.h"

struct base_type;
struct cql_context;
struct cql_ddl;
struct cql_property;
struct cql_statement;
struct cql_term;

/* As Cassandra's server prints them. is_virtual: in a comment, for there is no statement that makes
 * it. internals: its id, and how columns were dropped: statements that follow the first one. */
BASE_MUST int cqli_describe_table(const struct base_table *table, bool is_virtual, bool internals,
                                  struct base_buf *out);
/* `table`: whose view it is. */
BASE_MUST int cqli_describe_view(const struct base_table *view, const struct base_table *table,
                                 bool internals, struct base_buf *out);
BASE_MUST int cqli_describe_virtual_keyspace(const struct base_keyspace *keyspace,
                                             struct base_buf *out);

struct cqli_analysis {
    struct base_arena *arena;
    const struct cql_statement *statement;
    const struct cql_context *context;
    struct cql_ddl *out;
    struct base_err *err;
};
int cqli_no_memory(struct cqli_analysis *a);
/* The target's keyspace: named, or the session's; it exists and may be changed. */
BASE_MUST int cqli_target_keyspace(struct cqli_analysis *a, const struct base_keyspace **out);
/* A type's text, with user types of the keyspace. */
BASE_MUST int cqli_resolve_type(struct cqli_analysis *a, const struct base_keyspace *keyspace,
                                struct base_slice text, const struct base_type **out);
/* Is the name a built-in type's? Then no user type may have it. */
bool cqli_type_name_is_builtin(struct base_slice name);

int cqli_analyze_type(struct cqli_analysis *a);
int cqli_analyze_table(struct cqli_analysis *a);
int cqli_analyze_index(struct cqli_analysis *a);
int cqli_analyze_view(struct cqli_analysis *a);
/* Validates the WHERE clause of CREATE MATERIALIZED VIEW on `table` and sets the conditions of
 * `view`, which are allocated in the arena. Returns INVALID, NOMEM, or the error of a function that
 * the clause calls. */
BASE_MUST int cqli_analyze_view_where(struct cqli_analysis *a, const struct base_table *table,
                                      struct base_view *view);

/* Apply WITH's properties over *options (the defaults, or the table's). `id` (may be NULL) takes
 * ID. */
BASE_MUST int cqli_table_options(struct cqli_analysis *a, const struct cql_property *properties,
                                 struct base_table_options *options, struct base_uuid *id);
BASE_MUST int cqli_keyspace_options(struct cqli_analysis *a, struct base_keyspace *keyspace,
                                    bool create);

struct cqli_map {
    struct base_option items[32];
    size_t count;
    const char *what; /* "compaction", for messages */
};
BASE_MUST int cqli_map_from_term(struct cqli_analysis *a, const char *what,
                                 const struct cql_term *term, struct cqli_map *map);
/* The value (data NULL: absent), which is taken out of the map. */
struct base_slice cqli_map_take(struct cqli_map *map, const char *key);
BASE_MUST int cqli_map_put(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                           struct base_slice value);
/* An option as a number or a bool, taken out of the map: CONFIG if it is none, or out of range.
 * Absent is fine. */
BASE_MUST int cqli_map_check_number(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                                    double min, double max, bool integer);
BASE_MUST int cqli_map_check_bool(struct cqli_analysis *a, struct cqli_map *map, const char *key,
                                  bool *out);
/* Nothing may be left over. */
BASE_MUST int cqli_map_check_rest(struct cqli_analysis *a, const struct cqli_map *map,
                                  const char *of);
BASE_MUST int cqli_compaction_options(struct cqli_analysis *a, const struct cql_term *value,
                                      struct base_options *out);
/* Sorted, in the arena. */
BASE_MUST int cqli_map_to_options(struct cqli_analysis *a, struct cqli_map *map,
                                  struct base_options *out);
/* A class name without its Java package. */
struct base_slice cqli_short_class(struct base_slice name);

/* Literals as values; false when they are not. */
bool cqli_slice_to_i64(struct base_slice text, int64_t *out);
bool cqli_slice_to_double(struct base_slice text, double *out);
bool cqli_slice_to_bool(struct base_slice text, bool *out);

/* Option maps (cql/ddl/option_map.c). */
void cqli_ddl_warn(struct cqli_analysis *a, const char *fmt, ...) BASE_PRINTF(2, 3);

#endif
