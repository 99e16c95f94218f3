/* The double and float types: big-endian IEEE 754. Ringlet writes only the canonical NaN.
 *
 * Parsing uses glibc's strtod_l with the C locale, because the host process may have set
 * another. */
#include "model/type/kind.h"

#include "base/c_locale.h"
#include "base/digits.h"
#include "model/type/arith.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>

/* Serialization. */

#define NAN64 0x7FF8000000000000ULL
#define NAN32 0x7FC00000U

int model_double_put(double v, struct base_buf *out)
{
    uint64_t bits;
    memcpy(&bits, &v, 8);
    return base_buf_put_be64(out, v != v ? NAN64 : bits);
}

int model_float_put(float v, struct base_buf *out)
{
    uint32_t bits;
    memcpy(&bits, &v, 4);
    return base_buf_put_be32(out, v != v ? NAN32 : bits);
}

double model_double_get(struct base_slice value)
{
    uint64_t bits = base_get_be64(value.data);
    double v;
    memcpy(&v, &bits, 8);
    return v;
}

float model_float_get(struct base_slice value)
{
    uint32_t bits = base_get_be32(value.data);
    float v;
    memcpy(&v, &bits, 4);
    return v;
}

/* Returns the double that is nearest to the shortest decimal form of `f`, so that SQL reads the
 * float 0.1 as its own 0.1. The result converts back to `f`, and so keeps the order of floats. */
static double widen(float f)
{
    static const double powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                    1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                    1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    const double v = (double)f;
    if (f == 0 || !isfinite(f))
        return v;

    /* Rounds to ever more decimal places, from at most six significant digits. The powers are
     * exact, so each candidate is correctly rounded. Other magnitudes go through text. */
    for (int places = 4 - (int)floor(ilogbf(f) * 0.30103); abs(places) < (int)BASE_COUNT(powers);
         places++) {
        const double power = powers[abs(places)];
        const double candidate = places < 0 ? rint(v / power) * power : rint(v * power) / power;
        if ((float)candidate == f)
            return candidate;
    }

    char text[32];
    basei_float_print(f, text);
    const double parsed = strtod_l(text, NULL, base_c_locale());
    return (float)parsed == f ? parsed : v;
}

static double float_to_real(struct base_slice value)
{
    return widen(model_float_get(value));
}

/* Compares like Java's Float.compare and Double.compare: -0.0 sorts before 0.0, and all NaNs are
 * equal and sort last. */
static int compare(double x, double y)
{
    if (x < y)
        return -1;
    if (x > y)
        return 1;
    int a = x != x, b = y != y;
    if (a || b)
        return a - b;
    return __builtin_signbit(y) != 0 ? (__builtin_signbit(x) ? 0 : 1)
                                     : -(__builtin_signbit(x) != 0);
}

static int double_compare(struct base_slice a, struct base_slice b)
{
    return compare(model_double_get(a), model_double_get(b));
}

static int float_compare(struct base_slice a, struct base_slice b)
{
    return compare((double)model_float_get(a), (double)model_float_get(b));
}

/* Order-preserving encoding. All NaNs have the same encoding, which sorts after every number. */

static const uint64_t SIGN64 = 1ULL << 63;
static const uint32_t SIGN32 = 1U << 31;

static void double_order_put(const uint8_t *value, uint8_t *out, bool *exact)
{
    uint64_t bits = base_get_be64(value);
    if ((bits & ~SIGN64) > 0x7FF0000000000000ULL) {
        *exact = bits == NAN64;
        bits = NAN64;
    }
    base_put_be64(out, bits & SIGN64 ? ~bits : bits | SIGN64);
}

static bool double_order_get(const uint8_t *in, uint8_t *value)
{
    uint64_t bits = base_get_be64(in);
    base_put_be64(value, bits & SIGN64 ? bits & ~SIGN64 : ~bits);
    return true;
}

static void float_order_put(const uint8_t *value, uint8_t *out, bool *exact)
{
    uint32_t bits = base_get_be32(value);
    if ((bits & ~SIGN32) > 0x7F800000U) {
        *exact = bits == NAN32;
        bits = NAN32;
    }
    base_put_be32(out, bits & SIGN32 ? ~bits : bits | SIGN32);
}

static bool float_order_get(const uint8_t *in, uint8_t *value)
{
    uint32_t bits = base_get_be32(in);
    base_put_be32(value, bits & SIGN32 ? bits & ~SIGN32 : ~bits);
    return true;
}

/* Text. */

enum { FLOAT_TEXT_MAX = 1100 }; /* longer literals are rejected */

/* Parses NaN, Inf or Infinity with an optional sign, ignoring case. Returns false for any other
 * text. */
static bool special_parse(struct base_slice text, double *out)
{
    bool negative = text.len && text.data[0] == '-';
    if (text.len && (text.data[0] == '-' || text.data[0] == '+')) {
        text.data++;
        text.len--;
    }
    if (base_slice_equal_nocase(text, BASE_SLICE_LIT("nan")))
        *out = NAN;
    else if (base_slice_equal_nocase(text, BASE_SLICE_LIT("infinity")) ||
             base_slice_equal_nocase(text, BASE_SLICE_LIT("inf")))
        *out = negative ? -(double)INFINITY : (double)INFINITY;
    else
        return false;
    return true;
}

/* Parses a numeric literal or a special value, and rounds it to a float if `is_float` is set.
 * Returns false if the text is malformed or too long. */
static bool parse(struct base_slice text, bool is_float, double *out)
{
    char copy[FLOAT_TEXT_MAX + 1];
    struct modeli_number number;
    *out = 0;
    if (special_parse(text, out))
        return true;
    if (text.len > FLOAT_TEXT_MAX || !modeli_number_parse(text, &number))
        return false;
    memcpy(copy, text.data, text.len);
    copy[text.len] = 0;
    const locale_t c = base_c_locale();
    *out = is_float ? (double)strtof_l(copy, NULL, c) : strtod_l(copy, NULL, c);
    return true;
}

bool modeli_double_parse(struct base_slice text, double *out)
{
    return parse(text, false, out);
}

/* Reformats a printed number as Java does: in plain notation from 0.001 up to 10^7, and in
 * scientific notation otherwise. */
static int put_java_text(const char *printed, struct base_buf *out)
{
    char digits[32];
    size_t count = 0;
    long exponent = 0, point = -1;
    const char *p = printed + (*printed == '-');

    for (; *p && *p != 'e'; p++) {
        if (*p == '.')
            point = (long)count;
        else if (count < sizeof digits)
            digits[count++] = *p;
    }

    if (*p == 'e')
        exponent = strtol(p + 1, NULL, 10);
    exponent += (point < 0 ? (long)count : point) - 1; /* exponent of the first digit */

    size_t zeros = 0;
    while (zeros + 1 < count && digits[zeros] == '0')
        zeros++;
    while (count > zeros + 1 && digits[count - 1] == '0')
        count--;
    const char *first = digits + zeros;
    int len = (int)(count - zeros);
    exponent = *first == '0' ? 0 : exponent - (long)zeros;

    if (*printed == '-')
        BASE_TRY(base_buf_put_u8(out, '-'));
    if (exponent >= 7 || exponent < -3)
        return base_buf_printf(out, "%c.%.*sE%ld", *first, len > 1 ? len - 1 : 1,
                               len > 1 ? first + 1 : "0", exponent);
    if (exponent < 0)
        return base_buf_printf(out, "0.%.*s%.*s", (int)-exponent - 1, "00", len, first);
    int integer_part = (int)exponent + 1;
    if (len <= integer_part)
        return base_buf_printf(out, "%.*s%.*s.0", len, first, integer_part - len, "0000000");
    return base_buf_printf(out, "%.*s.%.*s", integer_part, first, len - integer_part,
                           first + integer_part);
}

/* Prints an integer that fits in 64 bits but has more bits than the type's significand
 * (`significand_bits`). Java before version 19 prints these from their exact decimal digits instead
 * of the shortest round-trip form, so 2^31 as a float is 2.14748365E9. Returns false for any other
 * value. */
static bool print_large_integer(double v, int significand_bits, char *text)
{
    uint64_t power = 1;
    int bits;
    (void)frexp(v, &bits);
    if (!isfinite(v) || bits <= significand_bits || bits > 63)
        return false;
    int dropped = bits - significand_bits > 2 ? (bits - significand_bits - 2) * 30103 / 100000
                                              : 0; /* log10(2) */
    for (int i = 0; i < dropped; i++)
        power *= 10;
    uint64_t integer_part = (uint64_t)fabs(v);
    integer_part = integer_part / power + (dropped && integer_part % power >= power / 2);
    snprintf(text, 32, "%s%" PRIu64 "e%d", v < 0 ? "-" : "", integer_part, dropped);
    return true;
}

int model_double_java_text(double v, struct base_buf *out)
{
    char text[32];
    if (!print_large_integer(v, DBL_MANT_DIG, text))
        basei_double_print(v, text);
    return isfinite(v) ? put_java_text(text, out) : base_buf_put_str(out, text);
}

int model_float_java_text(float v, struct base_buf *out)
{
    char text[32];
    if (!print_large_integer((double)v, FLT_MANT_DIG, text))
        basei_float_print(v, text);
    return isfinite(v) ? put_java_text(text, out) : base_buf_put_str(out, text);
}

static bool is_double(const struct modeli_kind *kind)
{
    return kind->traits.size == 8;
}

/* Parses the text as a double or a float, according to `kind`, and appends the serialized value. */
static int put_parsed(const struct modeli_kind *kind, struct base_slice text,
                      bool float_may_be_infinite, struct base_buf *out)
{
    double v;
    if (!parse(text, !is_double(kind), &v))
        return BASE_E_INVALID;
    if (is_double(kind))
        return model_double_put(v, out);
    return float_may_be_infinite || !isinf(v) ? model_float_put((float)v, out) : BASE_E_INVALID;
}

/* Parses a SQL number. As in SQLite, one that overflows a double, such as 9e999, is infinite. One
 * that overflows only a float is out of range. */
static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    double d;
    return put_parsed(kind, text, !is_double(kind) && modeli_double_parse(text, &d) && isinf(d),
                      out);
}

/* Parses as Java does, accepting surrounding whitespace, the case-sensitive names NaN and Infinity,
 * and a type suffix letter. A value that is too large becomes infinite. */
static int from_cql(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    struct modeli_number number;
    while (text.len && text.data[0] <= ' ')
        text = base_slice(text.data + 1, text.len - 1);
    while (text.len && text.data[text.len - 1] <= ' ')
        text.len--;
    struct base_slice name = text;
    if (name.len && (name.data[0] == '-' || name.data[0] == '+'))
        name = base_slice(name.data + 1, name.len - 1);
    bool named = base_slice_equal(name, BASE_SLICE_LIT("NaN")) ||
                 base_slice_equal(name, BASE_SLICE_LIT("Infinity"));
    if (!named && text.len && strchr("dDfF", text.data[text.len - 1]))
        text.len--;
    return named || modeli_number_parse(text, &number) ? put_parsed(kind, text, true, out)
                                                       : BASE_E_INVALID;
}

static int double_to_text(struct base_slice value, struct base_buf *out)
{
    char text[32];
    return base_buf_put(out, text, basei_double_print(model_double_get(value), text));
}

static int float_to_text(struct base_slice value, struct base_buf *out)
{
    char text[32];
    return base_buf_put(out, text, basei_float_print(model_float_get(value), text));
}

/* Appends the value as Java prints it, or null if it is not finite, which JSON cannot represent. */
static int double_to_json(struct base_slice value, struct base_buf *out)
{
    const double v = model_double_get(value);
    return isfinite(v) ? model_double_java_text(v, out) : base_buf_put(out, "null", 4);
}

static int float_to_json(struct base_slice value, struct base_buf *out)
{
    const float v = model_float_get(value);
    return isfinite(v) ? model_float_java_text(v, out) : base_buf_put(out, "null", 4);
}

/* SQL conversion. The functions with an `operand` parameter convert the operand of a comparison.
 * They append the greatest value of the type that does not exceed it, and set *operand to whether
 * that value is exact or rounded down. */

static int double_from_integer(int64_t v, struct base_buf *out)
{
    return model_double_put((double)v, out);
}

static int float_from_integer(int64_t v, struct base_buf *out)
{
    return model_float_put((float)v, out);
}

static int float_from_real(double v, struct base_buf *out)
{
    return isfinite(v) && !isfinite((float)v) ? BASE_E_INVALID : model_float_put((float)v, out);
}

static int double_convert_real_operand(double v, enum model_operand *operand, struct base_buf *out)
{
    *operand = MODEL_OPERAND_EXACT;
    return model_double_put(v, out);
}

static int float_convert_real_operand(double v, enum model_operand *operand, struct base_buf *out)
{
    float f = (float)v;
    if (widen(f) > v)
        f = nextafterf(f, -INFINITY);
    *operand = widen(f) == v ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return model_float_put(f, out);
}

/* Returns the greatest double that does not exceed `v`. */
static double floor_to_double(int64_t v)
{
    double d = (double)v;
    return d >= 9223372036854775808.0 || (int64_t)d > v ? nextafter(d, -INFINITY) : d;
}

static int double_convert_integer_operand(int64_t v, enum model_operand *operand,
                                          struct base_buf *out)
{
    double d = floor_to_double(v);
    *operand = (int64_t)d == v ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return model_double_put(d, out);
}

static int float_convert_integer_operand(int64_t v, enum model_operand *operand,
                                         struct base_buf *out)
{
    double d = floor_to_double(v);
    int rc = float_convert_real_operand(d, operand, out);
    if ((int64_t)d != v)
        *operand = MODEL_OPERAND_ROUNDED_DOWN;
    return rc;
}

/* Type descriptors. The sample functions append a test value derived from the random word `a`. */

static int double_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return model_double_put((double)(a >> 11) / 4096, out);
}

static int float_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return model_float_put((float)(a >> 40) / 256, out);
}

#define FLOATING_TRAITS                                                                            \
    .number = true, .floating = true, .inexact = true, .sql = MODEL_SQL_REAL,                      \
    .literals = MODEL_LITERAL_INTEGER | MODEL_LITERAL_FLOAT
#define FLOATING                                                                                   \
    .accepts = "a number within the type's range", .from_text = from_text, .from_cql = from_cql

const struct modeli_kind modeli_kind_double = {
    .traits = {.name = "double",
               .class_name = "DoubleType",
               .size = 8,
               .parse_error_format = "Unable to make double from '%.*s'",
               FLOATING_TRAITS},
    .wrong_size_message = "Expected 8 or 0 byte value for a double",
    .compare = double_compare,
    .order_put = double_order_put,
    .order_get = double_order_get,
    .to_text = double_to_text,
    .to_json = double_to_json,
    .from_integer = double_from_integer,
    .from_real = model_double_put,
    .to_real = model_double_get,
    .convert_integer_operand = double_convert_integer_operand,
    .convert_real_operand = double_convert_real_operand,
    .sample = double_sample,
    FLOATING,
};

const struct modeli_kind modeli_kind_float = {
    .traits = {.name = "float",
               .class_name = "FloatType",
               .size = 4,
               .parse_error_format = "Unable to make float from '%.*s'",
               FLOATING_TRAITS},
    .wrong_size_message = "Expected 4 or 0 byte value for a float",
    .compare = float_compare,
    .order_put = float_order_put,
    .order_get = float_order_get,
    .to_text = float_to_text,
    .to_json = float_to_json,
    .from_integer = float_from_integer,
    .from_real = float_from_real,
    .to_real = float_to_real,
    .convert_integer_operand = float_convert_integer_operand,
    .convert_real_operand = float_convert_real_operand,
    .sample = float_sample,
    FLOATING,
};
