/* Arithmetic on serialized values for CQL's operators and functions. Varint and decimal arithmetic
 * has arbitrary precision; date arithmetic uses the proleptic Gregorian calendar in UTC. Inputs
 * must be valid, non-empty values of their types. Results are appended to `out`. All functions are
 * pure and thread-safe. */
#ifndef MODEL_TYPE_ARITH_H
#define MODEL_TYPE_ARITH_H

#include "base/bytes.h"

enum model_arith_op { MODEL_ADD, MODEL_SUBTRACT, MODEL_MULTIPLY, MODEL_DIVIDE, MODEL_MODULO };

/* Varint. */

BASE_MUST int model_varint_from_i64(int64_t v, struct base_buf *out);
/* Returns the low 64 bits of a varint, like Java's longValue(). Accepts every integer type, because
 * their values are varints of a fixed length. */
int64_t model_varint_to_i64(struct base_slice value);
/* Appends `a` op `b`. Division truncates, and a remainder has the sign of `a`. Returns INVALID on
 * division by zero and LIMIT if the result has too many digits. */
BASE_MUST int model_varint_arith(enum model_arith_op op, struct base_slice a, struct base_slice b,
                                 struct base_buf *out);
BASE_MUST int model_varint_abs(struct base_slice value, struct base_buf *out);
/* Writes `value` times 10^`exponent` to `out`, unless that is NULL, as `size_bytes` of
 * little-endian two's complement. These bytes must suffice for `precision` digits, of which there
 * are at most 76. Returns CONDITION if the result is not an integer, and LIMIT if it has more
 * digits or `value` exceeds 40 bytes. `out` is undefined after a failure. */
BASE_MUST int model_varint_to_fixed(struct base_slice value, int64_t exponent, int precision,
                                    uint8_t *out, size_t size_bytes);

/* Decimal. */

BASE_MUST int model_decimal_from_varint(struct base_slice varint, struct base_buf *out);
/* Appends the decimal as a varint, rounded towards zero. Returns LIMIT if it has too many
 * digits. */
BASE_MUST int model_decimal_to_varint(struct base_slice value, struct base_buf *out);
/* Appends `a` op `b`, following Cassandra's DecimalType. Sums and products are exact. A quotient is
 * computed to at least 32 digits, rounded half up and stripped of trailing zeros. Returns INVALID
 * on division by zero, and LIMIT if the result has too many digits or its scale exceeds 32 bits. */
BASE_MUST int model_decimal_arith(enum model_arith_op op, struct base_slice a, struct base_slice b,
                                  struct base_buf *out);
BASE_MUST int model_decimal_abs(struct base_slice value, struct base_buf *out);
BASE_MUST int model_decimal_negate(struct base_slice value, struct base_buf *out);
/* Appends the value rounded half up to scale 0. */
BASE_MUST int model_decimal_round(struct base_slice value, struct base_buf *out);
/* Appends sum / count at the scale of `sum`, rounded half to even. `count` must be positive. */
BASE_MUST int model_decimal_average(struct base_slice sum, uint64_t count, struct base_buf *out);
/* The exponential function, the natural logarithm and the base-10 logarithm. model_decimal_apply()
 * computes them to 32 digits, or to the precision of the argument if that is greater. It returns
 * INVALID for the logarithm of a value that is not positive. */
enum model_decimal_function { MODEL_DECIMAL_EXP, MODEL_DECIMAL_LOG, MODEL_DECIMAL_LOG10 };
BASE_MUST int model_decimal_apply(enum model_decimal_function f, struct base_slice value,
                                  struct base_buf *out);

/* Doubles and floats. */

double model_double_get(struct base_slice value);
float model_float_get(struct base_slice value);
/* These append the serialized value. As in Java, every NaN is written as the canonical NaN. */
BASE_MUST int model_double_put(double v, struct base_buf *out);
BASE_MUST int model_float_put(float v, struct base_buf *out);

/* These append the value as Java prints it ("1.0", "1.0E10", "1.0E-5", "NaN"). They are used for
 * conversions to decimal and to text. */
BASE_MUST int model_double_java_text(double v, struct base_buf *out);
BASE_MUST int model_float_java_text(float v, struct base_buf *out);

/* Time. */

struct model_duration {
    int32_t months, days;
    int64_t ns; /* nanoseconds; the three components never differ in sign */
};
/* Decodes a serialized duration. Returns false if the bytes are not a valid duration. */
BASE_MUST bool model_duration_decode(struct base_slice value, struct model_duration *out);
BASE_MUST int model_duration_encode(const struct model_duration *duration, struct base_buf *out);
/* Sets *out to `ms` (milliseconds since 1970) plus `times` times the duration. Months are added
 * first, with the day clamped to the end of the month, then days, then nanoseconds. Returns false
 * if the result does not fit in 64 bits. */
BASE_MUST bool model_timestamp_add(int64_t ms, const struct model_duration *duration, int64_t times,
                                   int64_t *out);

/* These convert between a date of the proleptic Gregorian calendar and days since 1970-01-01, for
 * years within ±300 million. The month and the day count from 1. */
int64_t model_days_from_civil(int64_t year, int month, int day);
void model_civil_from_days(int64_t days, int64_t *year, int *month, int *day);

#endif
