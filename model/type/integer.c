/* The fixed-size integer types (big-endian two's complement) and boolean. */
#include "model/type/kind.h"

int modeli_signed_compare(struct base_slice a, struct base_slice b)
{
    int x = (int8_t)a.data[0], y = (int8_t)b.data[0];
    return x != y ? (x > y) - (x < y) : memcmp(a.data + 1, b.data + 1, a.len - 1);
}

/* Parses any numeric literal whose value is an integer in the type's range, including 7.0 and
 * 1e2. */
static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    struct modeli_number number;
    int64_t v;
    int overflow;
    bool exact;
    if (!modeli_number_parse(text, &number))
        return BASE_E_INVALID;
    modeli_number_floor(&number, &v, &overflow, &exact);
    return overflow || !exact ? BASE_E_INVALID : modeli_integer_put(kind, v, out);
}

int modeli_integer_from_cql(const struct modeli_kind *kind, struct base_slice text,
                            struct base_buf *out)
{
    struct modeli_number number;
    return modeli_number_parse(text, &number) && number.is_integer_literal
               ? kind->from_text(kind, text, out)
               : BASE_E_INVALID;
}

#define INTEGER                                                                                    \
    .order_xor = 0x80, .compare = modeli_signed_compare, .from_text = from_text,                   \
    .from_cql = modeli_integer_from_cql, .to_text = modeli_varint_print
#define INTEGER_TRAITS .number = true, .sql = MODEL_SQL_INTEGER, .literals = MODEL_LITERAL_INTEGER

const struct modeli_kind modeli_kind_tinyint = {
    .traits = {.name = "tinyint",
               .class_name = "ByteType",
               .protocol_version = 4,
               .size = 1,
               .empty = MODEL_EMPTY_JSON_ONLY,
               .parse_error_format = "Unable to make byte from '%.*s'",
               INTEGER_TRAITS},
    .accepts = "an integer from -128 to 127",
    .min = INT8_MIN,
    .max = INT8_MAX,
    .stores_length = true,
    .wrong_size_message = "Expected 1 byte for a tinyint",
    INTEGER,
};

const struct modeli_kind modeli_kind_smallint = {
    .traits = {.name = "smallint",
               .class_name = "ShortType",
               .protocol_version = 4,
               .size = 2,
               .empty = MODEL_EMPTY_JSON_ONLY,
               .parse_error_format = "Unable to make short from '%.*s'",
               INTEGER_TRAITS},
    .accepts = "an integer from -32768 to 32767",
    .min = INT16_MIN,
    .max = INT16_MAX,
    .stores_length = true,
    .wrong_size_message = "Expected 2 bytes for a smallint",
    INTEGER,
};

const struct modeli_kind modeli_kind_int = {
    .traits = {.name = "int",
               .class_name = "Int32Type",
               .size = 4,
               .parse_error_format = "Unable to make int from '%.*s'",
               INTEGER_TRAITS},
    .accepts = "an integer from -2147483648 to 2147483647",
    .min = INT32_MIN,
    .max = INT32_MAX,
    .wrong_size_message = "Expected 4 or 0 byte int",
    INTEGER,
};

#define LONG                                                                                       \
    .accepts = "an integer from -9223372036854775808 to 9223372036854775807", .min = INT64_MIN,    \
    .max = INT64_MAX, .wrong_size_message = "Expected 8 or 0 byte long", INTEGER
#define LONG_TRAITS                                                                                \
    .size = 8, .parse_error_format = "Unable to make long from '%.*s'", INTEGER_TRAITS

const struct modeli_kind modeli_kind_bigint = {
    .traits = {.name = "bigint", .class_name = "LongType", LONG_TRAITS},
    .can_read = {[MODELI_COMPATIBLE_ON_DISK] = MODELI_KIND_BIT(MODEL_TYPE_TIMESTAMP)},
    LONG,
};

const struct modeli_kind modeli_kind_counter = {
    .traits = {.name = "counter",
               .class_name = "CounterColumnType",
               .empty = MODEL_EMPTY_INVALID,
               LONG_TRAITS},
    .sample_first = 1,
    .sample_count = 100,
    LONG,
};

/* Boolean. Any nonzero byte is true. */

static int boolean_compare(struct base_slice a, struct base_slice b)
{
    return (a.data[0] != 0) - (b.data[0] != 0);
}

static void boolean_order_put(const uint8_t *value, uint8_t *out, bool *exact)
{
    out[0] = value[0] != 0;
    *exact = value[0] <= 1;
}

static bool boolean_order_get(const uint8_t *in, uint8_t *value)
{
    value[0] = in[0];
    return in[0] <= 1;
}

static int boolean_from_text(const struct modeli_kind *kind, struct base_slice text,
                             struct base_buf *out)
{
    bool yes = base_slice_equal_nocase(text, BASE_SLICE_LIT("true")) ||
               base_slice_equal(text, BASE_SLICE_LIT("1"));
    bool no = base_slice_equal_nocase(text, BASE_SLICE_LIT("false")) ||
              base_slice_equal(text, BASE_SLICE_LIT("0"));
    (void)kind;
    return yes || no ? base_buf_put_u8(out, yes) : BASE_E_INVALID;
}

/* Parses a boolean for CQL. As in Cassandra, empty text means false. */
static int boolean_from_cql(const struct modeli_kind *kind, struct base_slice text,
                            struct base_buf *out)
{
    if (text.len == 0)
        return base_buf_put_u8(out, 0);
    return base_is_digit(text.data[0]) ? BASE_E_INVALID : boolean_from_text(kind, text, out);
}

static int boolean_to_text(struct base_slice value, struct base_buf *out)
{
    return value.data[0] ? base_buf_put(out, "true", 4) : base_buf_put(out, "false", 5);
}

const struct modeli_kind modeli_kind_boolean = {
    .traits = {.name = "boolean",
               .class_name = "BooleanType",
               .size = 1,
               .inexact = true,
               .sql = MODEL_SQL_INTEGER,
               .literals = MODEL_LITERAL_BOOLEAN},
    .accepts = "0, 1, 'true' or 'false'",
    .min = 0,
    .max = 1,
    .wrong_size_message = "Expected 1 or 0 byte value",
    .compare = boolean_compare,
    .order_put = boolean_order_put,
    .order_get = boolean_order_get,
    .from_text = boolean_from_text,
    .from_cql = boolean_from_cql,
    .parses_empty_text = true,
    .to_text = boolean_to_text,
    .sample_count = 2,
};
