/* Reads the arrays of a producer. A field is a parsed ArrowSchema, to which the array of the
 * current batch is bound.
 *
 * The C data interface gives no buffer sizes, so a buffer that is too short cannot be detected. The
 * shape of an array is checked when it is bound, and each offset or index when it is followed. All
 * functions return INVALID for input that is inconsistent or not supported. */
#ifndef BINDINGS_C_IMPORT_FIELD_H
#define BINDINGS_C_IMPORT_FIELD_H

#include "base/arena.h"
#include "bindings/c/format.h"

struct ArrowArray;
struct ArrowSchema;

struct capi_source {
    struct base_slice name;
    struct base_slice cql_type; /* from the metadata, or empty */
    struct capi_format format;
    bool is_ordered; /* the order of its dictionary is that of the values */
    struct capi_source *children;
    uint32_t child_count;
    struct capi_source *dictionary; /* if not NULL, the values are indexes into it */
    /* The bound array. */
    const struct ArrowArray *array;
    int64_t offset;
    const uint8_t *validity; /* NULL if no value is null */
    const uint8_t *values;   /* the second buffer */
};

/* Parses the schema of a frame, which must be a struct. *out borrows from `schema` and `arena`. */
BASE_MUST int capi_parse_frame(struct base_arena *arena, const struct ArrowSchema *schema,
                               struct capi_source *out, struct base_err *err);
/* Binds a batch, which must stay valid while its values are read. */
BASE_MUST int capi_bind_batch(struct capi_source *frame, const struct ArrowArray *batch,
                              struct base_err *err);

/* Below, an index counts from the start of an array, and a slot from the start of its buffers. */

static inline bool capi_get_bit(const uint8_t *bits, int64_t slot)
{
    return bits[slot >> 3] >> (slot & 7) & 1;
}
/* Returns an integer, a temporal value or an offset. A uint64 above INT64_MAX comes out
 * negative. */
static inline int64_t capi_get_integer(const struct capi_source *field, int64_t slot)
{
    const int32_t width = field->format.width;
    const uint8_t *p = field->values + slot * width;
    if (width == 8)
        return (int64_t)base_get_le64(p);
    if (field->format.family == CAPI_UNSIGNED)
        return width == 4 ? base_get_le32(p) : width == 2 ? base_get_le16(p) : *p;
    return width == 4   ? (int32_t)base_get_le32(p)
           : width == 2 ? (int16_t)base_get_le16(p)
                        : (int8_t)*p;
}
/* Sets [*from, *upto) to the indexes, in the child, of the elements of a list or a map. */
BASE_MUST int capi_get_range(const struct capi_source *field, int64_t slot, int64_t *from,
                             int64_t *upto, struct base_err *err);
/* Sets *out to a text or binary value, which it borrows from the array. */
BASE_MUST int capi_get_bytes(const struct capi_source *field, int64_t slot, struct base_slice *out,
                             struct base_err *err);
/* Replaces the index *at by the slot of its value, and *field by the dictionary that holds the
 * value, if any. Sets *field to NULL for a null. */
BASE_MUST int capi_locate(const struct capi_source **field, int64_t *at, struct base_err *err);

/* Appends the value at `index` as a valid and normalized value of `type`, or sets *is_null. Returns
 * INVALID if that would change the value, or NOMEM or LIMIT without a message. Only the elements of
 * a vector of floats are rounded. If `is_strict`, the text of a number is no time. (convert.c) */
BASE_MUST int capi_convert(const struct capi_source *field, int64_t index,
                           const struct model_type *type, bool is_strict, struct base_buf *out,
                           bool *is_null, struct base_err *err);

#endif
