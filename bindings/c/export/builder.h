/* Builders of Arrow arrays from serialized CQL values. bindings/c/README.md has the mapping of types.
 *
 * A builder is not thread-safe. The schemas and arrays that it exports own all their memory, and
 * any thread may release them at any time. Functions fail with NOMEM or LIMIT, or with CORRUPT for
 * a malformed value. After that, the builder may only be described or finalized. */
#ifndef BINDINGS_C_EXPORT_BUILDER_H
#define BINDINGS_C_EXPORT_BUILDER_H

#include "bindings/c/types.h"
#include "model/columnar/bulk.h"

struct ArrowArray;
struct ArrowSchema;

enum arrowi_shape {
    ARROWI_SHAPE_STRUCT,
    ARROWI_SHAPE_DURATION,
    ARROWI_SHAPE_VECTOR,
    ARROWI_SHAPE_FIXED,
    ARROWI_SHAPE_ENCODED, /* values of a fixed size from arrowi_encode() */
    ARROWI_SHAPE_LIST,    /* this shape and the following ones have offsets */
    ARROWI_SHAPE_STRING,
    ARROWI_SHAPE_LITERAL, /* the text of a CQL literal */
};

struct arrowi_builder {
    const struct model_type *type;     /* NULL for a record batch and for the entries of a map */
    struct arrowi_type *arrow_type;    /* NULL for the default */
    struct arrowi_builder *dictionary; /* builds its values, if arrow_type has one */
    struct base_slice name;
    enum arrowi_shape shape;
    bool is_required;
    size_t width;     /* bytes in a FIXED or ENCODED value */
    size_t null_size; /* bytes that even a null occupies, including those in children */
    size_t length, null_count;
    struct base_buf validity; /* only as far as the last null */
    struct base_buf offsets, data;
    size_t expected_offsets_len, expected_data_len; /* those of the previous array */
    struct arrowi_builder *children;
    size_t child_count;
};

/* Initializes a builder, which borrows all arguments. It must be finalized even after a failure.
 * `arrow_type` is NULL for the default of `type`. */
BASE_MUST int arrowi_builder_init(struct arrowi_builder *b, struct base_arena *arena,
                                  struct base_slice name, const struct model_type *type,
                                  struct arrowi_type *arrow_type);
/* Like arrowi_builder_init(), for a struct with `count` children. The caller initializes and fills
 * them, and maintains `length`. */
BASE_MUST int arrowi_builder_init_struct(struct arrowi_builder *b, struct base_arena *arena,
                                         struct base_slice name, size_t count);
void arrowi_builder_fini(struct arrowi_builder *b);
/* Exports the schema. Returns INVALID if a name contains a NUL. */
BASE_MUST int arrowi_builder_describe(const struct arrowi_builder *b, struct ArrowSchema *out,
                                      struct base_err *err);

/* Begins an array. */
BASE_MUST int arrowi_builder_begin(struct arrowi_builder *b);
/* Appends values, in which a NULL `data` means null. Returns INVALID for the empty value of a type
 * other than a string, which Arrow cannot represent, and CONDITION for a value that does not fit
 * `arrow_type`. */
BASE_MUST int arrowi_builder_append(struct arrowi_builder *b, const struct base_slice *values,
                                    size_t count);
/* Appends one value `count` times, which is at least once. */
BASE_MUST int arrowi_builder_repeat(struct arrowi_builder *b, struct base_slice value,
                                    size_t count);
/* Appends to a builder of the shape FIXED or STRING. */
BASE_MUST int arrowi_builder_append_words(struct arrowi_builder *b, const struct model_words *in,
                                          size_t count);
/* Returns the bytes in the current array. */
size_t arrowi_builder_get_size(const struct arrowi_builder *b);
/* Moves the current array to *out. */
BASE_MUST int arrowi_builder_end(struct arrowi_builder *b, struct ArrowArray *out);

#endif
