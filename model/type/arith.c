/* Arbitrary-precision arithmetic on varints and decimals.
 *
 * GMP aborts the process when it runs out of memory, so it is never given large numbers. Operands
 * are bounded by MODELI_VARINT_LEN_MAX, and a result that would have more than MODELI_DIGITS_MAX
 * digits is rejected before it is computed. */
#include "model/type/arith.h"

#include "model/type/kind.h"
#include "model/type/mpz_private.h"

/* The minimum precision and the maximum scale of a quotient, as in Cassandra's DecimalType. */
enum { QUOTIENT_DIGITS = 32, QUOTIENT_SCALE_MAX = 1000 };
/* The limits of model_varint_to_fixed(). A value has fewer than FIXED_EXPONENT_MAX digits, so every
 * exponent beyond that has the same result. */
enum { FIXED_SOURCE_LEN_MAX = 40, FIXED_EXPONENT_MAX = 100 };

/* Varint. */

int64_t model_varint_to_i64(struct base_slice value)
{
    if (value.len == 8)
        return (int64_t)base_get_be64(value.data);
    if (value.len == 4)
        return (int32_t)base_get_be32(value.data);
    uint64_t v = value.len && value.data[0] >= 0x80 ? UINT64_MAX : 0;
    for (size_t i = value.len > 8 ? value.len - 8 : 0; i < value.len; i++)
        v = v << 8 | value.data[i];
    return (int64_t)v;
}

/* Sets `z` to `a` op `b`. Returns INVALID on division by zero. */
static int compute_integer(enum model_arith_op op, mpz_t z, const mpz_t a, const mpz_t b)
{
    static void (*const operations[])(mpz_ptr, mpz_srcptr, mpz_srcptr) = {
        [MODEL_ADD] = mpz_add,       [MODEL_SUBTRACT] = mpz_sub,  [MODEL_MULTIPLY] = mpz_mul,
        [MODEL_DIVIDE] = mpz_tdiv_q, [MODEL_MODULO] = mpz_tdiv_r,
    };
    if ((op == MODEL_DIVIDE || op == MODEL_MODULO) && mpz_sgn(b) == 0)
        return BASE_E_INVALID;
    operations[op](z, a, b);
    return BASE_OK;
}

int model_varint_arith(enum model_arith_op op, struct base_slice a, struct base_slice b,
                       struct base_buf *out)
{
    if (a.len > MODELI_VARINT_LEN_MAX || b.len > MODELI_VARINT_LEN_MAX)
        return BASE_E_LIMIT;
    mpz_t x, y, z;
    mpz_inits(x, y, z, NULL);
    modeli_mpz_get(a, x);
    modeli_mpz_get(b, y);
    int rc = compute_integer(op, z, x, y);
    if (rc == BASE_OK)
        rc = modeli_mpz_put(out, z);
    mpz_clears(x, y, z, NULL);
    return rc;
}

int model_varint_abs(struct base_slice value, struct base_buf *out)
{
    if (value.len && value.data[0] >= 0x80)
        return model_varint_arith(MODEL_SUBTRACT, base_slice("\0", 1), value, out);
    return base_buf_put_slice(out, value);
}

int model_varint_to_fixed(struct base_slice value, int64_t exponent, int precision, uint8_t *out,
                          size_t size_bytes)
{
    if (value.len > FIXED_SOURCE_LEN_MAX)
        return BASE_E_LIMIT;

    /* GMP allocates memory, so the usual value, which is small and has the right scale, avoids
     * it. */
    if (value.len <= 8 && exponent == 0) {
        const int64_t small = model_varint_to_i64(value);
        int digits = 0;
        for (int64_t rest = small; rest; rest /= 10)
            digits++;
        for (size_t i = 0; out && i < size_bytes; i++)
            out[i] = (uint8_t)(small >> (i < 8 ? 8 * i : 63));
        return digits <= precision ? BASE_OK : BASE_E_LIMIT;
    }

    mpz_t n, power;
    mpz_inits(n, power, NULL);
    modeli_mpz_get(value, n);
    const bool is_huge = exponent > FIXED_EXPONENT_MAX || exponent < -FIXED_EXPONENT_MAX;
    mpz_ui_pow_ui(power, 10, is_huge ? FIXED_EXPONENT_MAX : (unsigned long)llabs(exponent));
    const bool is_integer = exponent >= 0 || mpz_divisible_p(n, power);
    (exponent >= 0 ? mpz_mul : mpz_tdiv_q)(n, n, power);

    mpz_ui_pow_ui(power, 10, (unsigned long)precision);
    const bool fits = mpz_cmpabs(n, power) < 0;
    mpz_fdiv_r_2exp(n, n, 8 * size_bytes); /* two's complement */
    if (out)
        mpz_export(memset(out, 0, size_bytes), NULL, -1, 1, 0, 0, n);
    mpz_clears(n, power, NULL);
    return !is_integer ? BASE_E_CONDITION : fits ? BASE_OK : BASE_E_LIMIT;
}

/* A decoded decimal, whose value is unscaled * 10^-scale. */

struct number {
    mpz_t unscaled;
    int64_t scale;
};

/* Decodes a decimal into *n. The caller must clear n->unscaled, even after a failure. */
static int number_get(struct number *n, struct base_slice value)
{
    mpz_init(n->unscaled);
    n->scale = 0;
    if (value.len < 5)
        return BASE_E_CORRUPT;
    if (value.len - 4 > MODELI_VARINT_LEN_MAX)
        return BASE_E_LIMIT;
    n->scale = (int32_t)base_get_be32(value.data);
    modeli_mpz_get(base_slice(value.data + 4, value.len - 4), n->unscaled);
    return BASE_OK;
}

/* Appends `n` as a serialized decimal, and may modify it. Returns LIMIT if it is too large. */
static int number_put(struct number *n, struct base_buf *out)
{
    size_t start = out->len;
    if (n->scale < INT32_MIN || n->scale > INT32_MAX)
        return BASE_E_LIMIT;
    base_buf_record(out, base_buf_put_be32(out, (uint32_t)(int32_t)n->scale));
    base_buf_record(out, modeli_mpz_put(out, n->unscaled));
    return base_buf_end_or_undo(out, start);
}

/* Returns the exact number of decimal digits of `z`, which is 1 for zero. */
static int64_t count_digits(const mpz_t z)
{
    size_t n = mpz_sizeinbase(z, 10);
    if (n > 1) { /* mpz_sizeinbase() may return one too many */
        mpz_t power;
        mpz_init(power);
        mpz_ui_pow_ui(power, 10, n - 1);
        n -= mpz_cmpabs(z, power) < 0;
        mpz_clear(power);
    }
    return (int64_t)n;
}

/* Increases the scale of `n` without changing its value. */
static int increase_scale(struct number *n, int64_t scale)
{
    int64_t by = scale - n->scale;
    BASE_ASSERT(by >= 0);
    n->scale = scale;
    if (by == 0 || mpz_sgn(n->unscaled) == 0)
        return BASE_OK;
    if (by + (int64_t)mpz_sizeinbase(n->unscaled, 10) > MODELI_DIGITS_MAX)
        return BASE_E_LIMIT;
    mpz_t power;
    mpz_init(power);
    mpz_ui_pow_ui(power, 10, (unsigned long)by);
    mpz_mul(n->unscaled, n->unscaled, power);
    mpz_clear(power);
    return BASE_OK;
}

enum rounding { TO_ZERO, HALF_UP, HALF_EVEN };

/* Sets `q` to a / b with the given rounding. `b` must not be zero. */
static void divide(mpz_t q, const mpz_t a, const mpz_t b, enum rounding rounding)
{
    mpz_t r;
    mpz_init(r);
    int sign = mpz_sgn(a) * mpz_sgn(b);
    mpz_tdiv_qr(q, r, a, b);
    mpz_mul_2exp(r, r, 1);
    int half = mpz_cmpabs(r, b);
    bool away = rounding == HALF_UP
                    ? half >= 0
                    : rounding == HALF_EVEN && (half > 0 || (half == 0 && mpz_odd_p(q)));
    if (away && sign < 0)
        mpz_sub_ui(q, q, 1);
    else if (away)
        mpz_add_ui(q, q, 1);
    mpz_clear(r);
}

/* Changes the scale of `n`, rounding if it decreases. */
static int number_rescale(struct number *n, int64_t scale, enum rounding rounding)
{
    int64_t by = n->scale - scale;
    if (by <= 0)
        return increase_scale(n, scale);
    n->scale = scale;
    if (by > (int64_t)mpz_sizeinbase(n->unscaled, 10) + 1) { /* less than half a unit */
        mpz_set_ui(n->unscaled, 0);
        return BASE_OK;
    }
    mpz_t power;
    mpz_init(power);
    mpz_ui_pow_ui(power, 10, (unsigned long)by);
    divide(n->unscaled, n->unscaled, power, rounding);
    mpz_clear(power);
    return BASE_OK;
}

/* Removes trailing zeros from the unscaled value and lowers the scale to match. */
static void strip_trailing_zeros(struct number *n)
{
    mpz_t ten;
    if (mpz_sgn(n->unscaled) == 0) {
        n->scale = 0;
        return;
    }
    mpz_init_set_ui(ten, 10);
    n->scale -= (int64_t)mpz_remove(n->unscaled, n->unscaled, ten);
    mpz_clear(ten);
}

/* Sets `a` to a / b, at the scale that Cassandra's DecimalType chooses. */
static int divide_decimal(struct number *a, const struct number *b)
{
    if (mpz_sgn(b->unscaled) == 0)
        return BASE_E_INVALID;

    /* The position of the quotient's first digit determines the scale that it needs. */
    int64_t first = count_digits(a->unscaled) - a->scale - (count_digits(b->unscaled) - b->scale);
    int64_t scale = QUOTIENT_DIGITS - first;
    scale = scale > a->scale ? scale : a->scale;
    scale = scale > b->scale ? scale : b->scale;
    scale = scale > QUOTIENT_DIGITS ? scale : QUOTIENT_DIGITS;
    scale = scale < QUOTIENT_SCALE_MAX ? scale : QUOTIENT_SCALE_MAX;

    /* a / b at this scale: (ua * 10^(scale + sb - sa)) / ub */
    int64_t by = scale + b->scale - a->scale;
    struct number divisor = {.scale = 0};
    mpz_init_set(divisor.unscaled, b->unscaled);
    int rc = by >= 0 ? increase_scale(a, a->scale + by) : increase_scale(&divisor, -by);
    if (rc == BASE_OK)
        divide(a->unscaled, a->unscaled, divisor.unscaled, HALF_UP);
    mpz_clear(divisor.unscaled);

    a->scale = scale;
    strip_trailing_zeros(a);
    return rc;
}

/* Sets `a` to `a` op `b`. May increase the scale of `b`. */
static int decimal_compute(enum model_arith_op op, struct number *a, struct number *b)
{
    if (op == MODEL_MULTIPLY) {
        mpz_mul(a->unscaled, a->unscaled, b->unscaled);
        a->scale += b->scale;
        return BASE_OK;
    }
    if (op == MODEL_DIVIDE)
        return divide_decimal(a, b);
    if (op == MODEL_MODULO && mpz_sgn(b->unscaled) == 0)
        return BASE_E_INVALID;
    int64_t scale = a->scale > b->scale ? a->scale : b->scale;
    BASE_TRY(increase_scale(a, scale));
    BASE_TRY(increase_scale(b, scale));
    return compute_integer(op, a->unscaled, a->unscaled, b->unscaled);
}

int model_decimal_arith(enum model_arith_op op, struct base_slice a, struct base_slice b,
                        struct base_buf *out)
{
    struct number x, y;
    int rc = number_get(&x, a), rc_y = number_get(&y, b);
    rc = rc == BASE_OK ? rc_y : rc;
    if (rc == BASE_OK)
        rc = decimal_compute(op, &x, &y);
    if (rc == BASE_OK)
        rc = number_put(&x, out);
    mpz_clears(x.unscaled, y.unscaled, NULL);
    return rc;
}

int model_decimal_negate(struct base_slice value, struct base_buf *out)
{
    struct number n;
    int rc = number_get(&n, value);
    mpz_neg(n.unscaled, n.unscaled);
    if (rc == BASE_OK)
        rc = number_put(&n, out);
    mpz_clear(n.unscaled);
    return rc;
}

int model_decimal_abs(struct base_slice value, struct base_buf *out)
{
    if (value.len > 4 && value.data[4] >= 0x80)
        return model_decimal_negate(value, out);
    return base_buf_put_slice(out, value);
}

int model_decimal_round(struct base_slice value, struct base_buf *out)
{
    struct number n;
    int rc = number_get(&n, value);
    if (rc == BASE_OK)
        rc = number_rescale(&n, 0, HALF_UP);
    if (rc == BASE_OK)
        rc = number_put(&n, out);
    mpz_clear(n.unscaled);
    return rc;
}

int model_decimal_average(struct base_slice sum, uint64_t count, struct base_buf *out)
{
    struct number n;
    mpz_t by;
    BASE_ASSERT(count > 0);
    mpz_init(by);
    mpz_import(by, 1, 1, sizeof count, 0, 0, &count);
    int rc = number_get(&n, sum);
    if (rc == BASE_OK) {
        divide(n.unscaled, n.unscaled, by, HALF_EVEN);
        rc = number_put(&n, out);
    }
    mpz_clears(n.unscaled, by, NULL);
    return rc;
}

int model_decimal_from_varint(struct base_slice varint, struct base_buf *out)
{
    size_t start = out->len;
    base_buf_add(out, "\0\0\0\0", 4);
    base_buf_add_slice(out, modeli_varint_minimal(varint));
    return base_buf_end_or_undo(out, start);
}

int model_decimal_to_varint(struct base_slice value, struct base_buf *out)
{
    struct number n;
    int rc = number_get(&n, value);
    if (rc == BASE_OK)
        rc = number_rescale(&n, 0, TO_ZERO);
    if (rc == BASE_OK)
        rc = modeli_mpz_put(out, n.unscaled);
    mpz_clear(n.unscaled);
    return rc;
}
