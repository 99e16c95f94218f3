/* Builders of Arrow arrays from serialized CQL values. bindings/c/README.md has the mapping of
 * types.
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

enum capi_shape {
    CAPI_SHAPE_STRUCT,
    CAPI_SHAPE_DURATION,
    CAPI_SHAPE_VECTOR,
    CAPI_SHAPE_FIXED,
    CAPI_SHAPE_ENCODED, /* values of a fixed size from capi_encode() */
    CAPI_SHAPE_LIST,    /* this shape and the following ones have offsets */
    CAPI_SHAPE_STRING,
    CAPI_SHAPE_LITERAL, /* the text of a CQL literal */
};

struct capi_builder {
    const struct model_type *type;   /* NULL for a record batch and for the entries of a map */
    struct capi_type *arrow_type;    /* NULL for the default */
    struct capi_builder *dictionary; /* builds its values, if arrow_type has one */
    struct base_slice name;
    enum capi_shape shape;
    bool is_required;
    size_t width;     /* bytes in a FIXED or ENCODED value */
    size_t null_size; /* bytes that even a null occupies, including those in children */
    size_t length, null_count;
    struct base_buf validity; /* only as far as the last null */
    struct base_buf offsets, data;
    size_t expected_offsets_len, expected_data_len; /* those of the previous array */
    struct capi_builder *children;
    size_t child_count;
};

/* Initializes a builder, which borrows all arguments. It must be finalized even after a failure.
 * `arrow_type` is NULL for the default of `type`. */
BASE_MUST int capi_builder_init(struct capi_builder *b, struct base_arena *arena,
                                struct base_slice name, const struct model_type *type,
                                struct capi_type *arrow_type);
/* Like capi_builder_init(), for a struct with `count` children. The caller initializes and fills
 * them, and maintains `length`. */
BASE_MUST int capi_builder_init_struct(struct capi_builder *b, struct base_arena *arena,
                                       struct base_slice name, size_t count);
void capi_builder_fini(struct capi_builder *b);
/* Exports the schema. Returns INVALID if a name contains a NUL. */
BASE_MUST int capi_builder_describe(const struct capi_builder *b, struct ArrowSchema *out,
                                    struct base_err *err);

/* Begins an array. */
BASE_MUST int capi_builder_begin(struct capi_builder *b);
/* Appends values, in which a NULL `data` means null. Returns INVALID for the empty value of a type
 * other than a string, which Arrow cannot represent, and CONDITION for a value that does not fit
 * `arrow_type`. */
BASE_MUST int capi_builder_append(struct capi_builder *b, const struct base_slice *values,
                                  size_t count);
/* Appends one value `count` times, which is at least once. */
BASE_MUST int capi_builder_repeat(struct capi_builder *b, struct base_slice value, size_t count);
/* Appends to a builder of the shape FIXED or STRING. */
BASE_MUST int capi_builder_append_words(struct capi_builder *b, const struct model_words *in,
                                        size_t count);
/* Returns the bytes in the current array. */
size_t capi_builder_get_size(const struct capi_builder *b);
/* Moves the current array to *out. */
BASE_MUST int capi_builder_end(struct capi_builder *b, struct ArrowArray *out);

#endif
