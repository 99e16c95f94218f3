/* Parsing and decoding of vectors of strings (strings.h). strings_build.c encodes them. */
#include "model/columnar/strings.h"

#include <float.h>

_Static_assert(FLT_EVAL_METHOD == 0 || FLT_EVAL_METHOD == 1,
               "DECIMAL vectors need divisions that round to double; on x86, use -mfpmath=sse");

const double model_strings_powers[] = {1e0, 1e1, 1e2, 1e3,  1e4,  1e5, 1e6,
                                       1e7, 1e8, 1e9, 1e10, 1e11, 1e12};

/* Parsing. */

const struct model_numbers *model_numbers_pool_parse(struct model_numbers_pool *pool,
                                                     struct base_reader *in, size_t count)
{
    return pool->next < pool->end && model_numbers_parse(in, count, pool->next) ? pool->next++
                                                                                : NULL;
}

static bool parse_plain(struct base_reader *in, size_t count, struct model_numbers_pool *pool,
                        struct model_strings *v)
{
    const struct model_numbers *ends = model_numbers_pool_parse(pool, in, count);
    struct base_slice bytes;
    uint64_t begin = 0;
    for (size_t i = 0; ends && i < count; i++) {
        const uint64_t end = model_numbers_get(ends, i);
        if (end < begin || end > UINT32_MAX)
            return false;
        v->len_max = end - begin > v->len_max ? (uint32_t)(end - begin) : v->len_max;
        begin = end;
    }
    v->bytes = in->next;
    return ends && base_get_raw(in, (size_t)begin, &bytes);
}

static bool parse_dictionary(struct base_reader *in, size_t count, struct model_numbers_pool *pool,
                             struct model_strings *v)
{
    uint64_t entry_count, span;
    if (!base_get_varint(in, &entry_count) || entry_count == 0 || entry_count > count ||
        !parse_plain(in, (size_t)entry_count, pool, v))
        return false;
    const struct model_numbers *codes = model_numbers_pool_parse(pool, in, count);
    if (!codes)
        return false;
    if (codes->slope == 0 && codes->base == 0 &&
        !__builtin_mul_overflow(codes->factor, codes->mask, &span) && span < entry_count)
        return true; /* no residual of this width is out of range */
    for (size_t i = 0; i < count; i++)
        if (model_numbers_get(codes, i) >= entry_count)
            return false;
    return true;
}

static bool parse_fixed(struct base_reader *in, size_t count, struct model_numbers_pool *pool,
                        struct model_strings *v)
{
    struct base_slice common, lanes;
    if (!base_get_bytes(in, &common) || common.len > MODEL_STRINGS_FIXED_LEN_MAX ||
        !base_get_u8(in, &v->lane_count) || v->lane_count > MODEL_STRINGS_LANES_MAX ||
        !base_get_raw(in, 2u * v->lane_count, &lanes))
        return false;
    v->bytes = in->next - lanes.len - 1 - common.len;
    v->lanes = in->next - lanes.len;
    v->len_max = (uint32_t)common.len;
    for (size_t k = 0; k < v->lane_count; k++) {
        const size_t offset = v->lanes[2 * k], len = v->lanes[2 * k + 1];
        if (len == 0 || len > sizeof(uint64_t) || offset + len > common.len ||
            !model_numbers_pool_parse(pool, in, count))
            return false;
    }
    return true;
}

static bool parse_decimal(struct base_reader *in, size_t count, struct model_numbers_pool *pool,
                          struct model_strings *v)
{
    uint8_t len;
    if (!base_get_u8(in, &len) || (len != sizeof(float) && len != sizeof(double)) ||
        !base_get_u8(in, &v->exponent) || v->exponent > MODEL_STRINGS_EXPONENT_MAX)
        return false;
    v->len_max = len;
    const struct model_numbers *integers = model_numbers_pool_parse(pool, in, count);
    return integers && model_numbers_pool_parse(pool, in, count);
}

bool model_strings_parse(struct base_reader *in, size_t count, struct model_numbers_pool *pool,
                         struct model_strings *out)
{
    *out = (struct model_strings){.numbers = pool->next};
    if (!base_get_u8(in, &out->encoding))
        return false;
    switch (out->encoding) {
    case MODEL_STRINGS_PLAIN:
        return parse_plain(in, count, pool, out);
    case MODEL_STRINGS_DICTIONARY:
        return parse_dictionary(in, count, pool, out);
    case MODEL_STRINGS_FIXED:
        return parse_fixed(in, count, pool, out);
    case MODEL_STRINGS_DECIMAL:
        return parse_decimal(in, count, pool, out);
    default:
        return false;
    }
}

/* Decoding. */

/* Writes a string of a FIXED vector, and up to MODEL_COLUMNAR_PADDING further bytes. */
static inline void write_fixed(const struct model_strings *v, size_t i, uint8_t *out)
{
    if (v->len_max <= sizeof(uint64_t)) {
        base_put_be64(out, model_strings_get_fixed_word(v, i));
        return;
    }
    memcpy(out, v->bytes, v->len_max + MODEL_COLUMNAR_PADDING);
    for (size_t k = 0; k < v->lane_count; k++) {
        uint8_t *lane = out + v->lanes[2 * k];
        base_put_be64(lane, base_get_be64(lane) | model_strings_get_lane_word(
                                                      v, k, model_numbers_get(&v->numbers[k], i)));
    }
}

struct base_slice model_strings_get(const struct model_strings *v, size_t i, uint8_t *scratch)
{
    if (v->encoding == MODEL_STRINGS_FIXED)
        write_fixed(v, i, scratch);
    else if (v->encoding == MODEL_STRINGS_DECIMAL)
        base_put_be64(scratch, model_strings_get_decimal_word(v, i));
    else
        return v->encoding == MODEL_STRINGS_PLAIN ? model_strings_get_plain(v, i)
                                                  : model_strings_get_entry(v, i);
    return (struct base_slice){scratch, v->len_max};
}

/* Decodes the usual DECIMAL vector: doubles that differ and need no corrections. This is not
 * inlined, so that the loop has all registers to itself. */
__attribute__((noinline)) static void decode_exact_doubles(struct model_numbers integers,
                                                           size_t exponent, size_t begin,
                                                           size_t end, uint8_t *restrict p,
                                                           struct base_slice *restrict out)
{
    integers.is_constant = false; /* lets the compiler drop the test */
    for (size_t i = begin; i < end; i++, p += sizeof(double)) {
        const uint64_t integer = model_numbers_get(&integers, i);
        base_put_be64(p, model_strings_get_decimal_bits(integer, exponent, sizeof(double)));
        *out++ = (struct base_slice){p, sizeof(double)};
    }
}

int model_strings_decode(const struct model_strings *vector, size_t begin, size_t end,
                         struct base_slice *out, struct base_buf *scratch)
{
    /* Without these copies, the compiler would reload their members after each store of a byte. */
    struct model_strings v = *vector;
    struct model_numbers numbers[2];
    if (v.encoding != MODEL_STRINGS_FIXED || v.lane_count == 1) {
        const bool has_two =
            v.encoding == MODEL_STRINGS_DICTIONARY || v.encoding == MODEL_STRINGS_DECIMAL;
        numbers[0] = v.numbers[0];
        numbers[1] = v.numbers[has_two];
        v.numbers = numbers;
    }

    if (v.encoding == MODEL_STRINGS_PLAIN || v.encoding == MODEL_STRINGS_DICTIONARY) {
        for (size_t i = begin; i < end; i++)
            *out++ = v.encoding == MODEL_STRINGS_PLAIN ? model_strings_get_plain(&v, i)
                                                       : model_strings_get_entry(&v, i);
        return BASE_OK;
    }

    base_buf_reset(scratch);
    BASE_TRY(base_buf_reserve(scratch, (end - begin) * v.len_max + MODEL_COLUMNAR_PADDING));
    uint8_t *p = scratch->data;

    if (v.encoding == MODEL_STRINGS_DECIMAL && v.len_max == sizeof(double) &&
        numbers[1].is_constant && numbers[1].base == 0 && !numbers[0].is_constant) {
        decode_exact_doubles(numbers[0], v.exponent, begin, end, p, out);
        return BASE_OK;
    }

    for (size_t i = begin; i < end; i++, p += v.len_max) {
        if (v.encoding == MODEL_STRINGS_DECIMAL)
            base_put_be64(p, model_strings_get_decimal_word(&v, i));
        else
            write_fixed(&v, i, p);
        *out++ = (struct base_slice){p, v.len_max};
    }
    return BASE_OK;
}

/* Bounds. The numbers of a vector lie in an interval modulo 2^64. If that is shorter than the range
 * of the type, it wraps around exactly when its end is less than its start. */

bool model_strings_get_integer_bounds(const struct model_strings *v, int64_t *least,
                                      int64_t *greatest)
{
    uint64_t span = 0;
    if (v->encoding != MODEL_STRINGS_FIXED || v->len_max == 0 || v->len_max > sizeof(uint64_t) ||
        v->lane_count > 1)
        return false;
    uint64_t first = base_get_be64(v->bytes), last = first;
    if (v->lane_count == 1) {
        if (!model_numbers_get_span(v->numbers, &span) ||
            span > UINT64_MAX >> (64 - 8 * v->lanes[1]))
            return false;
        first |= model_strings_get_lane_word(v, 0, v->numbers->base) >> 8 * v->lanes[0];
        last |= model_strings_get_lane_word(v, 0, v->numbers->base + span) >> 8 * v->lanes[0];
    }
    *least = model_strings_get_signed(first, v->len_max);
    *greatest = model_strings_get_signed(last, v->len_max);
    return *least <= *greatest;
}

static double get_quotient(const struct model_strings *v, int64_t integer)
{
    const double quotient = (double)integer / model_strings_powers[v->exponent];
    return v->len_max == sizeof(float) ? (double)(float)quotient : quotient;
}

bool model_strings_get_real_bounds(const struct model_strings *v, double *least, double *greatest)
{
    enum { CORRECTION_MAX = 1 << 16 }; /* far too small to double a float */
    uint64_t span = 0, corrections_span = 0;
    if (v->encoding != MODEL_STRINGS_DECIMAL || !model_numbers_get_span(v->numbers, &span) ||
        !model_numbers_get_span(&v->numbers[1], &corrections_span))
        return false;

    const int64_t correction = (int64_t)v->numbers[1].base;
    if (corrections_span > CORRECTION_MAX || correction < -CORRECTION_MAX ||
        correction > CORRECTION_MAX)
        return false;

    const int64_t first = (int64_t)v->numbers->base, last = (int64_t)(v->numbers->base + span);
    *least = get_quotient(v, first);
    *greatest = get_quotient(v, last);
    if (correction == 0 && corrections_span == 0)
        return first <= last;

    /* Arithmetic, such as 0.1 + 0.2, leaves values that miss their decimals by a few units in the
     * last place. A negative correction would turn zero into a NaN. */
    const double units = (double)llabs(correction) + (double)corrections_span;
    const double epsilon = v->len_max == sizeof(float) ? (double)FLT_EPSILON : DBL_EPSILON;
    const double magnitude = *greatest > -*least ? *greatest : -*least;
    const double margin = 4 * units * epsilon * magnitude + (double)FLT_MIN;
    *least -= margin;
    *greatest += margin;
    return first <= last && (correction >= 0 || first > 0 || last < 0);
}
