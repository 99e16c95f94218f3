/* The exponential function and logarithms of decimals, computed to 32 digits or to the precision of
 * the argument if that is greater.
 *
 * The argument is reduced to near 0 or 1, and a series is then summed in GMP floats with guard
 * digits. A float's precision is fixed at initialization, so DIGITS_MAX bounds memory use. The
 * magnitude of the argument is limited so that the result's scale is representable. */
#include "model/type/arith.h"

#include <gmp.h>

#include "model/type/kind.h"

enum { DIGITS_MIN = 32, DIGITS_MAX = 1000, GUARD_DIGITS = 20 };

/* Working variables, all of the same precision. */
struct work {
    mpf_t x, y, t, u, term, sum;
    unsigned long bits;
};

static void work_init(struct work *w, int digits)
{
    w->bits = (unsigned long)(digits + GUARD_DIGITS) * 10 / 3 + 64;
    mpf_init2(w->x, w->bits);
    mpf_init2(w->y, w->bits);
    mpf_init2(w->t, w->bits);
    mpf_init2(w->u, w->bits);
    mpf_init2(w->term, w->bits);
    mpf_init2(w->sum, w->bits);
}

static void work_fini(struct work *w)
{
    mpf_clears(w->x, w->y, w->t, w->u, w->term, w->sum, NULL);
}

/* Returns whether `term` is zero or |term| < |sum| * 2^-bits. */
static bool is_negligible(const struct work *w, const mpf_t term, const mpf_t sum)
{
    long t, s;
    if (mpf_sgn(term) == 0)
        return true;
    mpf_get_d_2exp(&t, term);
    mpf_get_d_2exp(&s, sum);
    return t < s - (long)w->bits;
}

/* Sets w->y to e^w->x. Halves the argument until it is small, sums the series, and squares the
 * result once per halving. */
static void compute_exp(struct work *w)
{
    long magnitude;
    mpf_get_d_2exp(&magnitude, w->x);
    unsigned long halvings = magnitude > -8 && mpf_sgn(w->x) ? (unsigned long)(magnitude + 8) : 0;
    mpf_div_2exp(w->x, w->x, halvings);
    mpf_set_ui(w->sum, 1);
    mpf_set_ui(w->term, 1);
    for (unsigned long n = 1; !is_negligible(w, w->term, w->sum); n++) {
        mpf_mul(w->term, w->term, w->x);
        mpf_div_ui(w->term, w->term, n);
        mpf_add(w->sum, w->sum, w->term);
    }
    for (; halvings; halvings--)
        mpf_mul(w->sum, w->sum, w->sum);
    mpf_set(w->y, w->sum);
}

/* Sets w->y to ln(w->x) for x > 0. Takes square roots until x is near 1, then evaluates 2 artanh((x
 * - 1) / (x + 1)). */
static void compute_log(struct work *w)
{
    unsigned long roots = 0;

    for (;; roots++) {
        mpf_sub_ui(w->t, w->x, 1);
        mpf_abs(w->u, w->t);
        if (mpf_cmp_d(w->u, 0.01) < 0)
            break;
        mpf_sqrt(w->x, w->x);
    }

    mpf_add_ui(w->u, w->x, 1);
    mpf_div(w->t, w->t, w->u);
    mpf_mul(w->u, w->t, w->t);
    mpf_set(w->term, w->t);
    mpf_set(w->sum, w->t);

    for (unsigned long n = 3; !is_negligible(w, w->term, w->sum); n += 2) {
        mpf_mul(w->term, w->term, w->u);
        mpf_div_ui(w->t, w->term, n);
        mpf_add(w->sum, w->sum, w->t);
    }
    mpf_mul_2exp(w->y, w->sum, roots + 1);
}

/* Sets w->x to the integer `digits` times 10^exponent. */
static void set_digits(struct work *w, const char *digits, long exponent)
{
    int bad = mpf_set_str(w->x, digits, 10);
    BASE_ASSERT(bad == 0);
    mpf_set_ui(w->t, 10);
    mpf_pow_ui(w->t, w->t, (unsigned long)(exponent < 0 ? -exponent : exponent));
    if (exponent < 0)
        mpf_div(w->x, w->x, w->t);
    else
        mpf_mul(w->x, w->x, w->t);
}

/* Appends w->y as a decimal with at most `digits` significant digits. */
static int put_result(struct work *w, int digits, struct base_buf *out)
{
    char text[DIGITS_MAX + 3];
    mp_exp_t exponent;
    mpf_get_str(text, &exponent, 10, (size_t)digits, w->y);
    const bool negative = text[0] == '-';
    struct base_slice all = base_slice_str(text + negative);
    if (all.len == 0)
        return base_buf_put(out, "\0\0\0\0\0", 5);
    struct modeli_number number = {.negative = negative,
                                   .integer_part = base_slice(NULL, 0),
                                   .fraction = all,
                                   .exponent = exponent};
    return modeli_decimal_put_number(out, &number);
}

/* Appends f(x), where x is the integer `digits` (`count` digits, NUL-terminated) times 10^-scale,
 * negated if `negative` is set. */
static int apply_function(enum model_decimal_function f, char *digits, size_t count, bool negative,
                          int64_t scale, struct base_buf *out)
{
    const int precision = count < DIGITS_MIN ? DIGITS_MIN : (int)count;
    const int64_t magnitude = (int64_t)count - scale; /* the value is 0.digits * 10^magnitude */
    struct work w;

    if (f == MODEL_DECIMAL_EXP && magnitude > 6)
        return BASE_E_LIMIT;
    if (f == MODEL_DECIMAL_EXP && magnitude < -DIGITS_MAX)
        return base_buf_put(out, "\0\0\0\0\1", 5); /* the result rounds to 1 */

    /* A logarithm is computed only of the mantissa, in [1, 10); the exponent is added exactly. */
    /* Logarithms use twice the digits, because half of them are lost for arguments near 1. */
    work_init(&w, f == MODEL_DECIMAL_EXP ? precision + 10 : 2 * precision);
    if (f == MODEL_DECIMAL_EXP) {
        set_digits(&w, digits, (long)-scale);
        if (negative)
            mpf_neg(w.x, w.x);
        compute_exp(&w);
    } else {
        mpf_t ln10;
        mpf_init2(ln10, w.bits);
        mpf_set_ui(w.x, 10);
        compute_log(&w);
        mpf_set(ln10, w.y); /* holds ln 10 */

        set_digits(&w, digits, 1 - (long)count);
        compute_log(&w);
        if (f == MODEL_DECIMAL_LOG10)
            mpf_div(w.y, w.y, ln10);
        mpf_set_d(w.t, (double)(magnitude - 1)); /* exact, since it is below 2^33 */
        if (f == MODEL_DECIMAL_LOG)
            mpf_mul(w.t, w.t, ln10);
        mpf_add(w.y, w.y, w.t);
        mpf_clear(ln10);
    }

    int rc = put_result(&w, precision, out);
    work_fini(&w);
    return rc;
}

int model_decimal_apply(enum model_decimal_function f, struct base_slice value,
                        struct base_buf *out)
{
    struct base_buf text;
    if (value.len < 5)
        return BASE_E_CORRUPT;

    base_buf_init(&text, MODELI_DIGITS_MAX + 16);
    int rc = modeli_varint_print(base_slice(value.data + 4, value.len - 4), &text);
    if (rc == BASE_OK)
        rc = base_buf_put_u8(&text, 0);

    if (rc == BASE_OK) {
        char *digits = (char *)text.data;
        const bool negative = digits[0] == '-', zero = digits[0] == '0';
        size_t count = text.len - 1 - negative;
        if (f != MODEL_DECIMAL_EXP && (negative || zero))
            rc = BASE_E_INVALID;
        else if (count > DIGITS_MAX)
            rc = BASE_E_LIMIT;
        else if (zero)
            rc = base_buf_put(out, "\0\0\0\0\1", 5);
        else
            rc = apply_function(f, digits + negative, count, negative,
                                (int32_t)base_get_be32(value.data), out);
    }

    base_buf_fini(&text);
    return rc;
}
