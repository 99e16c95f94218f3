/* Type descriptors, and helpers shared by the type code. Only files in model/ include this header.
 *
 * Each kind of type is described by one struct modeli_kind, defined together with its callbacks in
 * the file for its family (integer.c, float.c, uuid.c and so on). Generic code dispatches through
 * the descriptor, so no other file enumerates the kinds. Parameterized types have descriptors too
 * (type.c), but only for their traits: their values are processed element by element. README.md has
 * an example. */
#ifndef MODEL_TYPE_KIND_H
#define MODEL_TYPE_KIND_H

#include "base/json.h"
#include "model/type/type.h"

/* The descriptor of a kind of type. Callbacks receive non-empty values of the right size, which are
 * valid except in calls of `invalid_reason`. A callback that appends leaves `out` unchanged when it
 * returns INVALID, and need not produce a message. An omitted (zero) member selects the default
 * behaviour. */
struct modeli_kind {
    struct model_type_traits traits; /* must be first: model_type_traits points to it */
    /* The accepted input, in words. It ends the error message of
     * modeli_report_conversion_error(). */
    const char *accepts;

    /* The kinds whose values can be read as this kind, as MODELI_KIND_BIT() masks indexed by enum
     * modeli_compatibility. */
    uint32_t can_read[4];
    /* The size is fixed, but Cassandra's type does not declare it, so each value in a vector or a
     * file is stored with its length. */
    bool stores_length;

    /* Returns why a value is invalid, for an error message, or NULL if it is valid. Without this
     * callback every value is valid. */
    const char *(*invalid_reason)(struct base_slice value);
    /* Cassandra's error messages. `wrong_size_message` is for a value of the wrong size, or shorter
     * than `size_min` if the size varies. `report_invalid` reports a value that `invalid_reason`
     * rejects, and returns INVALID. Without them, Ringlet's own messages are used. */
    const char *wrong_size_message;
    size_t size_min;
    int (*report_invalid)(struct base_slice value, struct base_err *err);
    /* Compares two values in Cassandra's order, with a result like that of memcmp. */
    int (*compare)(struct base_slice a, struct base_slice b);

    /* The order-preserving encoding (order.c) of a fixed-size kind, which has the size of the
     * value. By default it is the value with `order_xor` XORed into the first byte; 0x80 makes
     * signed integers sort as bytes. *exact is true on entry to `order_put`, which clears it if
     * decoding would not reproduce the value's bytes. `order_get` returns false for bytes that
     * `order_put` never writes. */
    uint8_t order_xor;
    void (*order_put)(const uint8_t *value, uint8_t *out, bool *exact);
    bool (*order_get)(const uint8_t *in, uint8_t *value);
    /* The encoding of a variable-size kind, by default its escaped bytes. The callbacks return
     * CORRUPT, LIMIT or NOMEM on failure. */
    int (*order_encode)(struct base_slice value, struct base_buf *out, bool *exact);
    int (*order_decode)(struct base_reader *in, bool inverted, struct base_buf *out);

    /* Text conversion. from_text parses the forms that SQL accepts; its input is trimmed and not
     * empty, except that strings are passed unchanged. from_cql parses unmodified text as Cassandra
     * does; the default is from_text with surrounding whitespace rejected. to_json writes the
     * output of Cassandra's toJson without quotes, if it differs from that of to_text. */
    int (*from_text)(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out);
    int (*from_cql)(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out);
    /* In CQL, empty text is passed to the parser instead of denoting the empty value. */
    bool parses_empty_text;
    int (*to_text)(struct base_slice value, struct base_buf *out);
    int (*to_json)(struct base_slice value, struct base_buf *out);

    /* SQL conversion. A kind whose values SQL can give as integers sets their range in `min` and
     * `max` and needs no callbacks. Other kinds convert numbers through text unless they have the
     * callbacks below. The last three convert the operand of a SQL comparison, which need not be a
     * value of the kind: they append the greatest value that does not exceed it, and set *operand
     * to how the two relate (see model_operand_from_sql()). */
    int64_t min, max;
    bool accepts_blob; /* accepts a BLOB that holds a valid serialized value */
    int (*from_integer)(int64_t v, struct base_buf *out);
    int (*from_real)(double v, struct base_buf *out);
    double (*to_real)(struct base_slice value);
    int (*convert_integer_operand)(int64_t v, enum model_operand *operand, struct base_buf *out);
    int (*convert_real_operand)(double v, enum model_operand *operand, struct base_buf *out);
    int (*convert_text_operand)(struct base_slice text, enum model_operand *operand,
                                struct base_buf *out);

    /* Parameters of model_scalar_sample(). Without a callback the sample is sample_first + a %
     * sample_count, or the low bytes of `a` if `sample_count` is 0. */
    uint64_t sample_first, sample_count;
    int (*sample)(uint64_t a, uint64_t b, struct base_buf *out);
};
#define MODEL_TYPE_EACH(name, row, id) extern const struct modeli_kind modeli_kind_##row;
MODEL_TYPE_SCALARS(MODEL_TYPE_EACH)
#undef MODEL_TYPE_EACH
extern const struct modeli_kind modeli_kind_custom;

/* Returns the descriptor of a type. */
static inline const struct modeli_kind *modeli_kind_of(const struct model_type *type)
{
    return (const struct modeli_kind *)model_type_traits[type->kind];
}

/* Levels of compatibility for reading the values of one type as another (Cassandra's
 * isCompatibleWith and related methods). Each level permits more than the previous one. */
enum modeli_compatibility {
    MODELI_COMPATIBLE_ORDER,    /* order is preserved, as set elements and map keys require */
    MODELI_COMPATIBLE_ON_DISK,  /* a reader of a file can still find the end of each value */
    MODELI_COMPATIBLE_VALUES,   /* sufficient for the result of an expression */
    MODELI_COMPATIBLE_AS_FIELD, /* sufficient for a tuple field of a dropped column */
};
#define MODELI_KIND_BIT(kind) (1u << (kind))

/* Copies a fixed-size value. The common sizes need no function call. */
static inline void modeli_copy(uint8_t *to, const uint8_t *from, size_t size)
{
    if (size == 8)
        memcpy(to, from, 8);
    else if (size == 4)
        memcpy(to, from, 4);
    else
        memcpy(to, from, size);
}

/* Returns true for blob and for custom types, whose values are treated as blobs. */
static inline bool modeli_is_blob(const struct model_type *type)
{
    return model_type_traits[type->kind]->sql == MODEL_SQL_BLOB;
}
/* Returns the size in bytes of each element in a vector of this element type, or 0 if the elements
 * are length-prefixed. */
size_t modeli_vector_element_size(const struct model_type *element);
/* Returns whether a zero-length value is a distinct value of the type, which Cassandra may
 * store. */
static inline bool modeli_type_has_empty(const struct model_type *type)
{
    return model_type_traits[type->kind]->empty != MODEL_EMPTY_INVALID;
}
/* Writes the type's name to `text` for an error message, truncated to fit. Returns `text`. */
const char *modeli_format_type(const struct model_type *type, char *text, size_t size);
/* Writes user-supplied bytes to `text` in printable form for an error message, truncated with "…"
 * after about 60 characters. Returns `text`. */
const char *modeli_format_bytes(struct base_slice bytes, char *text, size_t size);

/* Sets the message for the failure `rc` on a value of the type, and returns `rc`. */
int modeli_report_error(const struct model_type *type, int rc, struct base_err *err);
/* Like modeli_report_error(), but also accepts BASE_OK. */
static inline int modeli_explain(const struct model_type *type, int rc, struct base_err *err)
{
    return BASE_LIKELY(rc == BASE_OK) ? rc : modeli_report_error(type, rc, err);
}

/* Appends a CQL identifier, quoted if necessary. */
BASE_MUST int modeli_put_identifier(struct base_buf *out, struct base_slice name);

/* Building collections (value.c). */

/* Call these before and after appending an element's bytes, to prefix them with their length in the
 * parent type's format. `at` is the length of `out` before modeli_element_begin().
 * modeli_element_end() returns INVALID for an empty value in a vector of fixed-size elements. */
BASE_MUST int modeli_element_begin(const struct model_type *parent, struct base_buf *out);
BASE_MUST int modeli_element_end(const struct model_type *parent, const struct model_type *type,
                                 struct base_buf *out, size_t at);
/* Sorts the serialized set or map that occupies `out` from `start` to its end, and removes
 * duplicates. */
BASE_MUST int modeli_collection_sort(const struct model_type *type, struct base_buf *out,
                                     size_t start);

/* Bytes. */

struct base_slice modeli_trim(struct base_slice text); /* strips ASCII whitespace from both ends */
static inline bool modeli_has_upper(struct base_slice name)
{
    for (size_t i = 0; i < name.len; i++)
        if (name.data[i] >= 'A' && name.data[i] <= 'Z')
            return true;
    return false;
}
static inline bool modeli_is_identifier_char(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || base_is_digit(c) || c == '_';
}

/* Writes `value` with each 00 escaped as 00 FF, followed by the terminator 00 01. `p` must have
 * space for 2 * value.len + 2 bytes. Returns the end of the output. */
uint8_t *modeli_escape(uint8_t *p, struct base_slice value);
/* Reads an escaped value, which is complemented if `inverted`, and appends the original bytes.
 * Returns CORRUPT, NOMEM or LIMIT on failure. */
BASE_MUST int modeli_unescape(struct base_reader *in, bool inverted, struct base_buf *out);

/* Numbers (number.c). */

/* The maximum length of a varint in bytes, and an upper bound on its decimal digits. Cassandra has
 * no limit, but GMP aborts the process when it runs out of memory, so its operands must stay
 * small. */
#define MODELI_VARINT_LEN_MAX 65535 /* the maximum length of a key */
#define MODELI_VARINT_TOO_LONG "value exceeds the maximum length of 65535 bytes"
#define MODELI_DIGITS_MAX 157900

/* A parsed numeric literal: [+-] digits [. digits] [e [+-] digits]. */
struct modeli_number {
    bool negative;
    struct base_slice integer_part, fraction; /* digits; at most one of the two is empty */
    int64_t exponent;                         /* clamped to ±2^40 */
    bool is_integer_literal;                  /* the literal has no decimal point and no exponent */
};
/* Splits a numeric literal into its parts, which borrow from `text`. Returns false if it is
 * malformed. */
bool modeli_number_parse(struct base_slice text, struct modeli_number *number);
/* Sets *out to the floor of `number` if that fits in an int64. Sets *side to -1 if it is below that
 * range, 1 if it is above and 0 otherwise, and *exact to whether the number is an integer. */
void modeli_number_floor(const struct modeli_number *number, int64_t *out, int *overflow,
                         bool *exact);

struct base_slice modeli_varint_minimal(struct base_slice value); /* strips redundant sign bytes */
int modeli_varint_compare(struct base_slice a, struct base_slice b);
/* Appends the floor of `number` as a varint, and sets *exact to whether the number is an integer.
 * Returns LIMIT if it has more than MODELI_DIGITS_MAX digits. */
BASE_MUST int modeli_varint_put_number(struct base_buf *out, const struct modeli_number *number,
                                       bool *exact);
/* Appends a varint as decimal text. Returns CORRUPT if it is empty and LIMIT if it is too long. */
BASE_MUST int modeli_varint_print(struct base_slice value, struct base_buf *out);
/* Appends a parsed literal as a serialized decimal. Returns INVALID if its scale exceeds 32
 * bits. */
BASE_MUST int modeli_decimal_put_number(struct base_buf *out, const struct modeli_number *number);

/* Parses a numeric literal to the nearest double. Also accepts NaN, Infinity and -Infinity,
 * ignoring case. Returns false if the text is malformed. */
bool modeli_double_parse(struct base_slice text, double *out);

/* These encode and decode Cassandra's unsigned vint. The number of leading one bits in the first
 * byte is the number of bytes that follow. */
BASE_MUST int modeli_uvint_put(struct base_buf *out, uint64_t v);
bool modeli_uvint_get(struct base_reader *r, uint64_t *value);

/* Helpers shared by several type families (integer.c, number.c). */

/* Appends the integer `v` as a value of `kind`, which must define `min` and `max`. Returns INVALID
 * if it is out of range. This is inline because most written values are integers. */
BASE_MUST static inline int modeli_integer_put(const struct modeli_kind *kind, int64_t v,
                                               struct base_buf *out)
{
    const size_t size = kind->traits.size;
    uint8_t bytes[8];
    if (v < kind->min || v > kind->max)
        return BASE_E_INVALID;
    BASE_TRY(base_buf_reserve(out, size));
    base_put_be64(bytes, (uint64_t)v << (64 - 8 * size));
    modeli_copy(out->data + out->len, bytes, size);
    out->len += size;
    return BASE_OK;
}
/* Implements `from_cql` for kinds that accept only digits with an optional sign. */
BASE_MUST int modeli_integer_from_cql(const struct modeli_kind *kind, struct base_slice text,
                                      struct base_buf *out);
/* Implements `compare` for fixed-size two's complement integers. */
int modeli_signed_compare(struct base_slice a, struct base_slice b);
/* Handles a comparison operand that is not finite: sets *operand to its position relative to all
 * finite values and returns true. Returns false if `v` is finite. */
bool modeli_convert_nonfinite_operand(double v, enum model_operand *operand);

/* Text conversion of scalars (value_text.c). */

/* Parses text in any form that SQL accepts and appends the serialized value. Returns INVALID
 * without a message, which modeli_report_conversion_error() can supply. */
BASE_MUST int modeli_scalar_from_text(const struct model_type *type, struct base_slice text,
                                      struct base_buf *out);
/* Appends the text form of a scalar. Validates the value and returns CORRUPT if it is invalid. */
BASE_MUST int modeli_scalar_to_text(const struct model_type *type, struct base_slice value,
                                    struct base_buf *out);
/* Sets an error such as "cannot convert TEXT 'abc' to int: expected an integer from -2147483648 to
 * 2147483647" and returns INVALID. */
int modeli_report_conversion_error(const struct model_type *type, const struct model_sql_value *in,
                                   struct base_err *err);

/* Works like model_value_from_json(), but first passes the text of each scalar to `check`, unless
 * that is NULL, and fails with its error. Returns SYNTAX instead of INVALID for malformed JSON. */
typedef int modeli_value_check(const struct model_type *type, const struct model_sql_value *in,
                               struct base_err *err);
BASE_MUST int modeli_value_from_json(const struct model_type *type, struct base_slice json,
                                     enum model_json_rules rules, modeli_value_check *check,
                                     struct base_buf *out, struct base_err *err);

/* Styles in which values are printed. */
enum modeli_style {
    MODELI_CQL_LITERAL,
    MODELI_JSON_CASSANDRA, /* like toJson: a space in timestamps, null for NaN and infinities */
    MODELI_JSON_RESULT,    /* the same, but an infinity is 9e999 or -9e999 */
    MODELI_JSON_SQL,       /* elements look like SQL columns (docs/reference/sql.md) */
    MODELI_JSON_LOSSLESS,  /* the same, but NaN and infinities are strings */
};
/* Appends a value in the given style. Returns CORRUPT if the value is invalid. */
BASE_MUST int modeli_value_print(const struct model_type *type, struct base_slice value,
                                 enum modeli_style style, struct base_buf *out,
                                 struct base_err *err);

#endif
