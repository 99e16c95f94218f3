/* The Arrow types of columns, where they differ from the default for the CQL type: those that a
 * table remembers from the frame that created it, DECIMAL(p,s) (docs/design/python.md), and times
 * with microseconds.
 *
 * Types live in an arena, borrow their CQL type, and are not thread-safe. Functions may return
 * NOMEM or LIMIT without a message. */
#ifndef BINDINGS_C_TYPES_H
#define BINDINGS_C_TYPES_H

#include "base/container/hash_table.h"
#include "bindings/c/format.h"
#include "model/schema/schema.h"

/* The categories of a text column, in their order. */
struct capi_dictionary {
    struct capi_format index;
    bool is_ordered;
    struct base_buf values; /* an array of table.count slices */
    struct base_hash_table table;
    size_t size_bytes;
};

struct capi_type {
    const struct model_type *cql;       /* of a column, its SQL type (model/sql/time.h) */
    struct capi_format format;          /* zeroed if it is the default */
    struct capi_type *children;         /* indexed like cql->params */
    struct capi_dictionary *dictionary; /* or NULL; `format` is then that of its values */
    bool is_encoded;                    /* its values must pass capi_encode() */
    bool is_declared;                   /* it comes from the SQL definition, and cannot widen */
};

/* Initializes the default type for `cql`. */
BASE_MUST int capi_type_init(struct capi_type *type, struct base_arena *arena,
                             const struct model_type *cql);
/* Sets the format, which borrows `code`. A format that does not suit the CQL type, and one of
 * views, selects the default. */
void capi_type_set_format(struct capi_type *type, const char *code);
/* Gives a text type an empty dictionary, if `index` is the format of an integer. */
BASE_MUST int capi_type_add_dictionary(struct capi_type *type, struct base_arena *arena,
                                       const char *index, bool is_ordered);
/* Returns true if the type and all its parts are the default. */
bool capi_type_is_default(const struct capi_type *type);

/* Returns the time zone of a format: "" for a date or a timestamp without one, and "UTC" if the
 * format is neither. */
const char *capi_get_zone(const struct capi_format *format);
/* Returns INVALID if only one of a column and its values or operands, whose zone is `given`, has
 * local times. They would be shifted, because a time without a zone is stored as if it were UTC. */
BASE_MUST int capi_check_zone(const struct capi_type *type, struct base_slice column,
                              const char *given, struct base_err *err);

/* Sets *types to those of a table's columns, indexed like table->columns. A materialized view has
 * the types of its base table in `schema`. Malformed entries count as absent. */
BASE_MUST int capi_read_types(struct base_arena *arena, const struct model_schema *schema,
                              const struct model_table *table, struct capi_type **types);
/* Gives each DECIMAL and VARINT in `type` that would be text a decimal format of 38 digits. That of
 * a DECIMAL has CAPI_DEFAULT_SCALE of them after the point. */
enum { CAPI_DEFAULT_SCALE = 18 };
BASE_MUST int capi_choose_numbers(struct capi_type *type, struct base_arena *arena);
/* Writes a column's member of the stored object (docs/formats/catalog.md), unless it needs none.
 * `key_position` counts from 1, and is 0 outside the primary key. */
struct base_json_writer;
void capi_write_type(struct base_json_writer *w, struct base_arena *arena, struct base_slice name,
                     size_t key_position, const struct capi_type *type);

/* Converts a serialized scalar for a type with `is_encoded`. It writes format.width bytes to `out`,
 * or an index if the type has a dictionary, to which it adds a new value. Returns CONDITION if the
 * type cannot hold the value, INVALID for CQL's empty value, or CORRUPT. */
BASE_MUST int capi_encode(struct capi_type *type, struct base_slice value, uint8_t *out);
/* Widens the type, if necessary as far as the default, until it holds a valid serialized value, and
 * then sets *has_changed. Returns CONDITION instead for a type with `is_declared`. */
BASE_MUST int capi_widen(struct capi_type *type, struct base_arena *arena, struct base_slice value,
                         bool *has_changed);

#endif
