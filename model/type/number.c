/* Parsing of numeric literals, and the varint type.
 *
 * Conversions of more than 18 digits use GMP. GMP aborts the process when it runs out of memory, so
 * MODELI_DIGITS_MAX and MODELI_VARINT_LEN_MAX bound every number that it receives. */
#include "model/type/kind.h"

#include "model/type/arith.h"
#include "model/type/mpz_private.h"

#include <math.h>
#include <stdio.h>

#define EXPONENT_MAX (1LL << 40)

/* Literals. */

/* Returns the digits at offset *at, which may be none, and advances *at past them. */
static struct base_slice consume_digits(struct base_slice text, size_t *at)
{
    size_t start = *at;
    while (*at < text.len && base_is_digit(text.data[*at]))
        ++*at;
    return base_slice(text.data + start, *at - start);
}

bool modeli_number_parse(struct base_slice text, struct modeli_number *number)
{
    size_t at = 0;
    *number = (struct modeli_number){0};

    if (text.len && (text.data[0] == '-' || text.data[0] == '+'))
        number->negative = text.data[at++] == '-';
    number->integer_part = consume_digits(text, &at);
    number->is_integer_literal = at == text.len;

    if (at < text.len && text.data[at] == '.') {
        at++;
        number->fraction = consume_digits(text, &at);
    }
    if (number->integer_part.len + number->fraction.len == 0)
        return false;

    if (at < text.len && (text.data[at] | 0x20) == 'e') {
        bool negative = ++at < text.len && text.data[at] == '-';
        if (at < text.len && (text.data[at] == '-' || text.data[at] == '+'))
            at++;
        struct base_slice digits = consume_digits(text, &at);
        if (digits.len == 0)
            return false;
        for (size_t i = 0; i < digits.len && number->exponent < EXPONENT_MAX; i++)
            number->exponent = number->exponent * 10 + (digits.data[i] - '0');
        if (number->exponent > EXPONENT_MAX)
            number->exponent = EXPONENT_MAX;
        if (negative)
            number->exponent = -number->exponent;
    }

    return at == text.len;
}

/* Returns digit `i` of the integer and fractional digits concatenated. */
static uint8_t digit_at(const struct modeli_number *n, size_t i)
{
    return (uint8_t)((i < n->integer_part.len ? n->integer_part.data[i]
                                              : n->fraction.data[i - n->integer_part.len]) -
                     '0');
}

static size_t digit_count(const struct modeli_number *n)
{
    return n->integer_part.len + n->fraction.len;
}

static size_t leading_zeros(const struct modeli_number *n)
{
    size_t i = 0;
    while (i < digit_count(n) && digit_at(n, i) == 0)
        i++;
    return i;
}

/* Returns whether all digits from index `i` on are zero. */
static bool rest_is_zero(const struct modeli_number *n, size_t i)
{
    for (; i < digit_count(n); i++)
        if (digit_at(n, i))
            return false;
    return true;
}

/* `overflow` is the side of the int64 range on which the floor lies: -1 below, 0 within, 1 above.
 * *out and *exact are meaningful only if it is 0. */
void modeli_number_floor(const struct modeli_number *n, int64_t *out, int *overflow, bool *exact)
{
    size_t first = leading_zeros(n), count = digit_count(n);
    int64_t integer_digit_count =
        (int64_t)n->integer_part.len + n->exponent; /* digits before the point */
    *out = 0;
    *overflow = 0;
    *exact = true;

    if (first == count)
        return;
    if (integer_digit_count - (int64_t)first > 19) {
        *overflow = n->negative ? -1 : 1;
        return;
    }

    uint64_t v = 0;
    bool overflowed = false;
    for (int64_t i = (int64_t)first; i < integer_digit_count; i++) {
        uint64_t digit = (size_t)i < count ? digit_at(n, (size_t)i) : 0;
        overflowed |= __builtin_mul_overflow(v, 10u, &v);
        overflowed |= __builtin_add_overflow(v, digit, &v);
    }

    *exact =
        rest_is_zero(n, integer_digit_count > (int64_t)first ? (size_t)integer_digit_count : first);

    /* The floor of a negative number with a fraction is one further from zero. */
    uint64_t limit = n->negative ? 1ULL << 63 : INT64_MAX;
    if (n->negative && !*exact)
        overflowed |= ++v == 0;
    if (overflowed || v > limit)
        *overflow = n->negative ? -1 : 1;
    else
        *out = n->negative ? (int64_t)(0 - v) : (int64_t)v;
}

/* Varints: two's complement, big-endian. */

struct base_slice modeli_varint_minimal(struct base_slice value)
{
    while (value.len > 1 && ((value.data[0] == 0x00 && value.data[1] < 0x80) ||
                             (value.data[0] == 0xFF && value.data[1] >= 0x80))) {
        value.data++;
        value.len--;
    }
    return value;
}

int modeli_varint_compare(struct base_slice a, struct base_slice b)
{
    a = modeli_varint_minimal(a);
    b = modeli_varint_minimal(b);
    bool a_negative = a.len && a.data[0] >= 0x80, b_negative = b.len && b.data[0] >= 0x80;
    if (a_negative != b_negative)
        return a_negative ? -1 : 1;
    if (a.len != b.len)
        return (a.len < b.len) != a_negative ? -1 : 1;
    return a.len ? memcmp(a.data, b.data, a.len) : 0;
}

int model_varint_from_i64(int64_t v, struct base_buf *out)
{
    uint8_t bytes[8];
    base_put_be64(bytes, (uint64_t)v);
    return base_buf_put_slice(out, modeli_varint_minimal(base_slice(bytes, 8)));
}

int modeli_mpz_put(struct base_buf *out, mpz_t z)
{
    bool negative = mpz_sgn(z) < 0;
    if (negative)
        mpz_com(z, z); /* -z - 1; the bytes are complemented below */

    size_t len = mpz_sizeinbase(z, 2) / 8 + 1; /* includes a sign bit */
    if (len > MODELI_VARINT_LEN_MAX)
        return BASE_E_LIMIT;
    BASE_TRY(base_buf_reserve(out, len));

    uint8_t *p = out->data + out->len;
    size_t written = 0;
    memset(p, 0, len);
    size_t used = mpz_sgn(z) ? (mpz_sizeinbase(z, 2) + 7) / 8 : 0;
    BASE_ASSERT(used <= len);
    mpz_export(p + (len - used), &written, 1, 1, 1, 0, z);
    BASE_ASSERT(written == used);

    for (size_t i = 0; negative && i < len; i++)
        p[i] = (uint8_t)~p[i];
    out->len += len;
    return BASE_OK;
}

void modeli_mpz_get(struct base_slice value, mpz_t z)
{
    mpz_import(z, value.len, 1, 1, 1, 0, value.data);
    if (value.len && value.data[0] >= 0x80) {
        mpz_t bias;
        mpz_init_set_ui(bias, 1);
        mpz_mul_2exp(bias, bias, 8 * value.len);
        mpz_sub(z, z, bias);
        mpz_clear(bias);
    }
}

/* Appends the first `count` digits of the number, padded with trailing zeros, as a varint.
 * Subtracts one if `borrow` is set. */
static int put_digits(struct base_buf *out, const struct modeli_number *n, size_t count,
                      bool borrow)
{
    char *text = malloc(count + 2);
    if (!text)
        return BASE_E_NOMEM;

    for (size_t i = 0; i < count; i++)
        text[i] = (char)('0' + (i < digit_count(n) ? digit_at(n, i) : 0));
    text[count] = 0;

    mpz_t z;
    mpz_init(z);
    int bad = count ? mpz_set_str(z, text, 10) : 0;
    BASE_ASSERT(bad == 0);
    if (n->negative)
        mpz_neg(z, z);
    if (borrow)
        mpz_sub_ui(z, z, 1);

    int rc = modeli_mpz_put(out, z);
    mpz_clear(z);
    free(text);
    return rc;
}

int modeli_varint_put_number(struct base_buf *out, const struct modeli_number *number, bool *exact)
{
    int64_t small;
    int overflow;
    modeli_number_floor(number, &small, &overflow, exact);
    if (overflow == 0)
        return model_varint_from_i64(small, out);
    int64_t integer_digit_count = (int64_t)number->integer_part.len + number->exponent;
    if (integer_digit_count > MODELI_DIGITS_MAX || digit_count(number) > MODELI_DIGITS_MAX)
        return BASE_E_LIMIT;
    BASE_ASSERT(integer_digit_count > 0);
    *exact = rest_is_zero(number, (size_t)integer_digit_count);
    return put_digits(out, number, (size_t)integer_digit_count, number->negative && !*exact);
}

int modeli_varint_print(struct base_slice value, struct base_buf *out)
{
    if (value.len > 8)
        value = modeli_varint_minimal(value);
    if (value.len == 0)
        return BASE_E_CORRUPT;

    if (value.len <= 8)
        return base_buf_printf(out, "%lld", (long long)model_varint_to_i64(value));
    if (value.len > MODELI_VARINT_LEN_MAX)
        return BASE_E_LIMIT;

    mpz_t z;
    mpz_init(z);
    modeli_mpz_get(value, z);
    int rc = base_buf_reserve(out, mpz_sizeinbase(z, 10) + 2);
    if (rc == BASE_OK) {
        mpz_get_str((char *)out->data + out->len, 10, z);
        out->len += strlen((char *)out->data + out->len);
    }
    mpz_clear(z);
    return rc;
}

/* Appends the order-preserving encoding of a varint. A non-negative value is a header followed by
 * its minimal bytes. The header is 0x80 + length or, for lengths of 120 and more, 0xF8 and a 4-byte
 * length. A negative value is encoded as the complement of the encoding of its complement. */
static int order_encode(struct base_slice value, struct base_buf *out, bool *exact)
{
    enum { LENGTH_SHORT_MAX = 119 };
    struct base_slice bytes = modeli_varint_minimal(value);
    *exact = bytes.len == value.len;
    if (bytes.len > MODELI_VARINT_LEN_MAX)
        return BASE_E_LIMIT;

    BASE_TRY(base_buf_reserve(out, 5 + bytes.len));
    uint8_t *p = out->data + out->len, flip = bytes.data[0] >= 0x80 ? 0xFF : 0;
    uint8_t head[5] = {(uint8_t)(0x80 + bytes.len)};
    size_t head_len = 1;
    if (bytes.len > LENGTH_SHORT_MAX) {
        head[0] = 0xF8;
        base_put_be32(head + 1, (uint32_t)bytes.len);
        head_len = 5;
    }

    for (size_t i = 0; i < head_len; i++)
        *p++ = head[i] ^ flip;
    memcpy(p, bytes.data, bytes.len); /* for equal lengths, byte order is correct */
    out->len += head_len + bytes.len;
    return BASE_OK;
}

/* Decodes the output of order_encode(), whose bytes are all complemented if `inverted` is set. */
static int order_decode(struct base_reader *in, bool inverted, struct base_buf *out)
{
    uint8_t head, mask = inverted ? 0xFF : 0;
    struct base_slice len_bytes, bytes;
    if (!base_get_u8(in, &head))
        return BASE_E_CORRUPT;
    head ^= mask;

    uint8_t flip = head < 0x80 ? 0xFF : 0;
    size_t len = (uint8_t)(head ^ flip) - 0x80u;
    if (len == 0x78) {
        if (!base_get_raw(in, 4, &len_bytes))
            return BASE_E_CORRUPT;
        uint32_t all = mask ^ flip ? UINT32_MAX : 0;
        len = base_get_be32(len_bytes.data) ^ all;
    } else if (len > 0x78) {
        return BASE_E_CORRUPT;
    }

    if (len == 0 || len > MODELI_VARINT_LEN_MAX || !base_get_raw(in, len, &bytes))
        return BASE_E_CORRUPT;
    if (((bytes.data[0] ^ mask) >= 0x80) != (flip != 0))
        return BASE_E_CORRUPT;

    BASE_TRY(base_buf_reserve(out, len));
    for (size_t i = 0; i < len; i++)
        out->data[out->len + i] = bytes.data[i] ^ mask;
    out->len += len;
    return BASE_OK;
}

/* Type descriptor. */

/* Returns why a serialized varint is invalid, or NULL if it is valid. */
static const char *invalid_reason(struct base_slice value)
{
    return value.len > MODELI_VARINT_LEN_MAX ? MODELI_VARINT_TOO_LONG : NULL;
}

/* Parses a numeric literal and appends its floor. Sets *exact to whether it is an integer. */
static int put_parsed(struct base_slice text, bool *exact, struct base_buf *out)
{
    struct modeli_number number;
    return modeli_number_parse(text, &number) ? modeli_varint_put_number(out, &number, exact)
                                              : BASE_E_INVALID;
}

static int from_text(const struct modeli_kind *kind, struct base_slice text, struct base_buf *out)
{
    bool exact;
    size_t start = out->len;
    BASE_TRY(put_parsed(text, &exact, out));
    (void)kind;
    if (exact)
        return BASE_OK;
    out->len = start;
    return BASE_E_INVALID;
}

static int from_real(double v, struct base_buf *out)
{
    char integer_part[400];
    if (!isfinite(v) || v != floor(v))
        return BASE_E_INVALID;
    int len = snprintf(integer_part, sizeof integer_part, "%.0f", v);
    return from_text(NULL, base_slice(integer_part, (size_t)len), out);
}

/* Negative infinity is below all values of a column's type. Positive infinity and NaN count as
 * above all of them. */
bool modeli_convert_nonfinite_operand(double v, enum model_operand *operand)
{
    if (isfinite(v))
        return false;
    *operand = v < 0 ? MODEL_OPERAND_BELOW_ALL : MODEL_OPERAND_ABOVE_ALL;
    return true;
}

/* Converts the REAL operand of a SQL comparison and, if it is finite, appends its floor to `out`.
 * If *operand is MODEL_OPERAND_ROUNDED_DOWN, the caller must adjust the operator: 7.5 yields 7, and
 * `c < 7.5` becomes `c <= 7`. */
static int convert_real_operand(double v, enum model_operand *operand, struct base_buf *out)
{
    if (modeli_convert_nonfinite_operand(v, operand))
        return BASE_OK;
    *operand = v == floor(v) ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return from_real(floor(v), out);
}

/* Like convert_real_operand(), for a number given as text. Returns INVALID if the text is not a
 * number. */
static int convert_text_operand(struct base_slice text, enum model_operand *operand,
                                struct base_buf *out)
{
    bool exact = false;
    int rc = put_parsed(modeli_trim(text), &exact, out);
    *operand = exact ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return rc;
}

/* Implements model_scalar_sample(), which derives a test value from the seeds `a` and `b`. Appends
 * `a`, taken as a signed integer. */
static int sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return model_varint_from_i64((int64_t)a, out);
}

const struct modeli_kind modeli_kind_varint = {
    .traits = {.name = "varint",
               .class_name = "IntegerType",
               .number = true,
               .inexact = true,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_INTEGER,
               .default_mask = BASE_SLICE_LIT("\0"),
               .parse_error_format = "unable to make int from '%.*s'"},
    .accepts = "an integer",
    .can_read = {[MODELI_COMPATIBLE_VALUES] = MODELI_KIND_BIT(MODEL_TYPE_INT) |
                                              MODELI_KIND_BIT(MODEL_TYPE_BIGINT) |
                                              MODELI_KIND_BIT(MODEL_TYPE_TIMESTAMP)},
    .invalid_reason = invalid_reason,
    .compare = modeli_varint_compare,
    .order_encode = order_encode,
    .order_decode = order_decode,
    .from_text = from_text,
    .from_cql = modeli_integer_from_cql,
    .parses_empty_text = true,
    .to_text = modeli_varint_print,
    .from_integer = model_varint_from_i64,
    .from_real = from_real,
    .convert_real_operand = convert_real_operand,
    .convert_text_operand = convert_text_operand,
    .sample = sample,
};
