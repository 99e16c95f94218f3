/* The decimal type. A value is a big-endian int32 scale followed by an unscaled varint, and denotes
 * unscaled * 10^-scale.
 *
 * All operations except parsing first convert the value to a sign, its significant digits without
 * leading or trailing zeros, and the power of ten of the first digit (the "adjusted exponent").
 * Equal values have the same digits, so comparison and the order-preserving encoding use this form.
 *
 * The order-preserving encoding consists of:
 *  1. a sign byte: 00 (negative), 01 (zero; nothing follows) or 02 (positive);
 *  2. the exponent + 2^47, as 6 big-endian bytes;
 *  3. one byte (1 + pair) for each pair of digits, with an odd last digit padded with zero;
 *  4. the terminator 00.
 * For a negative value, every byte after the sign byte is complemented. */
#include "base/digits.h"
#include "model/type/kind.h"

#include <stdio.h>

#define EXPONENT_BIAS (1LL << 47)
enum { SIGN_NEGATIVE = 0, SIGN_ZERO = 1, SIGN_POSITIVE = 2, SMALL_DIGITS = 48 };

struct decimal {
    int sign;              /* -1, 0, 1 */
    int32_t scale;         /* as stored */
    int64_t exponent;      /* power of ten of the first digit; 0 for zero */
    char *unscaled_digits; /* all digits of the unscaled value, without the sign */
    size_t unscaled_len;
    size_t len; /* length of `unscaled_digits` without trailing zeros */
    /* holds the digits; backed by `small` or, for a long value, by the heap */
    struct base_buf text;
    uint8_t small[SMALL_DIGITS];
};

static void decimal_fini(struct decimal *d)
{
    if (d->text.data != d->small)
        base_buf_fini(&d->text);
}

/* Decodes a decimal. Returns CORRUPT if it is malformed, LIMIT if it has too many digits, or NOMEM.
 * After success the caller must call decimal_fini(). */
static int decimal_init(struct decimal *d, struct base_slice value)
{
    d->text = base_buf_fixed(d->small, sizeof d->small);
    if (value.len < 5)
        return BASE_E_CORRUPT;

    struct base_slice unscaled = modeli_varint_minimal(base_slice(value.data + 4, value.len - 4));
    if (unscaled.len > 16)
        base_buf_init(&d->text, MODELI_DIGITS_MAX + 16);
    int rc = modeli_varint_print(unscaled, &d->text);
    if (rc != BASE_OK) {
        decimal_fini(d);
        return rc;
    }

    d->scale = (int32_t)base_get_be32(value.data);
    d->unscaled_digits = (char *)d->text.data;
    d->unscaled_len = d->text.len;
    d->sign = 1;
    if (d->unscaled_digits[0] == '-') {
        d->sign = -1;
        d->unscaled_digits++;
        d->unscaled_len--;
    }

    d->len = d->unscaled_len;
    while (d->len && d->unscaled_digits[d->len - 1] == '0')
        d->len--;
    if (d->len == 0)
        d->sign = 0;
    d->exponent = d->len ? (int64_t)d->unscaled_len - 1 - d->scale : 0;
    return BASE_OK;
}

/* Appends the decimal with the given scale whose unscaled value is the integer `unscaled`. */
static int put_scaled(struct base_buf *out, int32_t scale, const struct modeli_number *unscaled)
{
    const size_t start = out->len;
    bool exact;
    base_buf_record(out, base_buf_put_be32(out, (uint32_t)scale));
    base_buf_record(out, modeli_varint_put_number(out, unscaled, &exact));
    return base_buf_end_or_undo(out, start);
}

int modeli_decimal_put_number(struct base_buf *out, const struct modeli_number *number)
{
    int64_t scale = (int64_t)number->fraction.len - number->exponent;
    if (scale < INT32_MIN || scale > INT32_MAX)
        return BASE_E_INVALID;
    /* The unscaled value consists of all the digits without the decimal point. */
    struct modeli_number unscaled = *number;
    unscaled.exponent = (int64_t)number->fraction.len;
    return put_scaled(out, (int32_t)scale, &unscaled);
}

/* Appends the value like Java's BigDecimal.toString(), which uses scientific notation if the scale
 * is negative or the adjusted exponent is below -6. */
static int to_text(struct base_slice value, struct base_buf *out)
{
    struct decimal d;
    BASE_TRY(decimal_init(&d, value));

    int64_t adjusted = (int64_t)d.unscaled_len - 1 - d.scale, scale = d.scale;
    const char *sign = d.sign < 0 ? "-" : "";
    int len = (int)d.unscaled_len;
    int rc = BASE_OK;

    if (scale == 0)
        rc = base_buf_printf(out, "%s%.*s", sign, len, d.unscaled_digits);
    else if (scale > 0 && scale < len)
        rc = base_buf_printf(out, "%s%.*s.%.*s", sign, len - (int)scale, d.unscaled_digits,
                             (int)scale, d.unscaled_digits + len - (int)scale);
    else if (scale > 0 && adjusted >= -6)
        rc = base_buf_printf(out, "%s0.%.*s%.*s", sign, (int)scale - len, "00000000", len,
                             d.unscaled_digits);
    else
        rc =
            base_buf_printf(out, "%s%c%s%.*sE%+lld", sign, d.unscaled_digits[0], len > 1 ? "." : "",
                            len - 1, d.unscaled_digits + 1, (long long)adjusted);

    decimal_fini(&d);
    return rc;
}

static int compare_magnitudes(const struct decimal *a, const struct decimal *b)
{
    if (a->exponent != b->exponent)
        return a->exponent < b->exponent ? -1 : 1;
    return base_slice_compare(base_slice(a->unscaled_digits, a->len),
                              base_slice(b->unscaled_digits, b->len));
}

static int compare(struct base_slice a, struct base_slice b)
{
    struct decimal x, y;
    int c;

    /* With equal scales, the unscaled integers decide. */
    if (a.len >= 5 && b.len >= 5 && memcmp(a.data, b.data, 4) == 0)
        return modeli_varint_compare(base_slice(a.data + 4, a.len - 4),
                                     base_slice(b.data + 4, b.len - 4));

    if (decimal_init(&x, a) != BASE_OK)
        return base_slice_compare(a, b); /* too large or out of memory: use byte order */
    if (decimal_init(&y, b) != BASE_OK) {
        decimal_fini(&x);
        return base_slice_compare(a, b);
    }

    if (x.sign != y.sign)
        c = x.sign < y.sign ? -1 : 1;
    else
        c = x.sign * compare_magnitudes(&x, &y);
    decimal_fini(&x);
    decimal_fini(&y);
    return c;
}

/* Returns whether the value has the form that decoding produces: no trailing zeros except those
 * needed to keep the scale within int32, and scale 0 for zero. */
static bool is_canonical(const struct decimal *d, struct base_slice value)
{
    struct base_slice unscaled = base_slice(value.data + 4, value.len - 4);
    if (modeli_varint_minimal(unscaled).len != unscaled.len)
        return false;
    if (d->sign == 0)
        return d->scale == 0;
    int64_t zeros = (int64_t)(d->unscaled_len - d->len), needed = INT32_MIN - (d->scale - zeros);
    return zeros == (needed > 0 ? needed : 0);
}

/* Appends the order-preserving encoding. Sets *exact to whether decoding reproduces the same
 * bytes. */
static int order_encode(struct base_slice value, struct base_buf *out, bool *exact)
{
    struct decimal d;
    BASE_TRY(decimal_init(&d, value));
    *exact = is_canonical(&d, value);

    int rc = base_buf_reserve(out, 1 + 6 + d.len / 2 + 2);
    if (rc == BASE_OK) {
        uint8_t *p = out->data + out->len, flip = d.sign < 0 ? 0xFF : 0x00, exponent[8];
        *p++ = d.sign < 0 ? SIGN_NEGATIVE : d.sign ? SIGN_POSITIVE : SIGN_ZERO;
        base_put_be64(exponent, (uint64_t)(d.exponent + EXPONENT_BIAS));
        for (int i = 2; d.sign && i < 8; i++)
            *p++ = exponent[i] ^ flip;
        for (size_t i = 0; i < d.len; i += 2) {
            int pair = (d.unscaled_digits[i] - '0') * 10 +
                       (i + 1 < d.len ? d.unscaled_digits[i + 1] - '0' : 0);
            *p++ = (uint8_t)(pair + 1) ^ flip;
        }
        if (d.sign)
            *p++ = flip;
        out->len = (size_t)(p - out->data);
    }

    decimal_fini(&d);
    return rc;
}

/* Appends the decimal with the given digits and exponent. Adds trailing zeros only if the scale
 * would otherwise not fit in an int32. */
static int put_canonical(struct base_buf *out, bool negative, const char *digits, size_t len,
                         int64_t exponent)
{
    int64_t scale = (int64_t)len - 1 - exponent;
    if (scale > INT32_MAX || scale < (int64_t)INT32_MIN - MODELI_DIGITS_MAX)
        return BASE_E_CORRUPT;
    struct modeli_number number = {.negative = negative, .integer_part = base_slice(digits, len)};
    number.exponent = scale < INT32_MIN ? INT32_MIN - scale : 0;
    const int rc = put_scaled(out, (int32_t)(scale + number.exponent), &number);
    return rc == BASE_E_LIMIT ? BASE_E_CORRUPT : rc;
}

/* Decodes an order-preserving encoding, whose bytes are all complemented if `inverted` is set. */
static int order_decode(struct base_reader *in, bool inverted, struct base_buf *out)
{
    uint8_t sign, mask = inverted ? 0xFF : 0;
    if (!base_get_u8(in, &sign))
        return BASE_E_CORRUPT;
    sign ^= mask;

    if (sign == SIGN_ZERO)
        return base_buf_put(out, "\0\0\0\0\0", 5);
    if (sign == SIGN_NEGATIVE)
        mask ^= 0xFF;
    else if (sign != SIGN_POSITIVE)
        return BASE_E_CORRUPT;

    struct base_slice head;
    if (!base_get_raw(in, 6, &head))
        return BASE_E_CORRUPT;
    uint64_t biased = 0;
    for (int i = 0; i < 6; i++)
        biased = biased << 8 | (uint8_t)(head.data[i] ^ mask);

    const uint8_t *end = memchr(in->next, mask, base_reader_left(in));
    if (!end || end == in->next || (size_t)(end - in->next) > MODELI_DIGITS_MAX / 2 + 1)
        return BASE_E_CORRUPT;

    /* Each byte holds two digits, plus one so that it differs from the terminator. */
    char small[SMALL_DIGITS], *digits = small;
    size_t pairs = (size_t)(end - in->next), len = 0;
    if (2 * pairs > sizeof small && !(digits = malloc(2 * pairs)))
        return BASE_E_NOMEM;
    bool valid = true;
    for (; in->next < end; in->next++) {
        int pair = (uint8_t)(*in->next ^ mask) - 1;
        valid = valid && pair < 100;
        digits[len++] = (char)('0' + pair / 10 % 10);
        digits[len++] = (char)('0' + pair % 10);
    }
    in->next++;

    len -= digits[len - 1] == '0';
    valid = valid && digits[0] != '0' && digits[len - 1] != '0';
    int rc = valid ? put_canonical(out, sign == SIGN_NEGATIVE, digits, len,
                                   (int64_t)biased - EXPONENT_BIAS)
                   : BASE_E_CORRUPT;

    if (digits != small)
        free(digits);
    return rc;
}

/* Type descriptor. */

/* Returns why a serialized decimal is invalid, or NULL if it is valid. */
static const char *invalid_reason(struct base_slice value)
{
    return value.len < 5                           ? "value is shorter than 5 bytes"
           : value.len - 4 > MODELI_VARINT_LEN_MAX ? MODELI_VARINT_TOO_LONG
                                                   : NULL;
}

static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    struct modeli_number number;
    (void)kind;
    return modeli_number_parse(text, &number) ? modeli_decimal_put_number(out, &number)
                                              : BASE_E_INVALID;
}

/* Converts the REAL operand of a SQL comparison, and appends it as a decimal if it is finite. */
static int convert_real_operand(double v, enum model_operand *operand, struct base_buf *out)
{
    char text[32];
    *operand = MODEL_OPERAND_EXACT;
    return modeli_convert_nonfinite_operand(v, operand)
               ? BASE_OK
               : from_text(NULL, base_slice(text, basei_double_print(v, text)), out);
}

/* Appends a test value derived from the random word `a`. */
static int sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    char text[48];
    (void)b;
    int len = snprintf(text, sizeof text, "%llu.%02u1", (unsigned long long)(a >> 16),
                       (unsigned)(a & 63));
    return from_text(NULL, base_slice(text, (size_t)len), out);
}

const struct modeli_kind modeli_kind_decimal = {
    .traits = {.name = "decimal",
               .class_name = "DecimalType",
               .number = true,
               .floating = true,
               .inexact = true,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_INTEGER | MODEL_LITERAL_FLOAT,
               .default_mask = BASE_SLICE_LIT("\0\0\0\0\0"),
               .parse_error_format = "unable to make BigDecimal from '%.*s'"},
    .accepts = "a number such as 12.50",
    .invalid_reason = invalid_reason,
    .wrong_size_message = "Expected 0 or at least 4 bytes",
    .size_min = 5,
    .compare = compare,
    .order_encode = order_encode,
    .order_decode = order_decode,
    .from_text = from_text,
    .to_text = to_text,
    .convert_real_operand = convert_real_operand,
    .sample = sample,
};
