/* Quantization of vectors (lsm/vector/codes.h). The inner loops have constant lengths and keep a
 * sum for each lane, so that the compiler vectorizes them without reordering additions. */
#include "lsm/vector/codes.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

#include "base/arena.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))
/* The best step of 16 uniform levels for a standard normal variable (Max, 1960). */
#define NORMAL_STEP 0.3352

enum { GROUP = 64, HALF = GROUP / 2, LANES = 8, STAGES = 16, SIGN_STRIDE = 7 };
enum { PREFETCH_BYTES = 2048, OUTLIER_RATIO = 4 };

int lsmi_quantizer_init(struct lsmi_quantizer *q, enum model_metric metric, uint32_t dimensions,
                        struct base_arena *arena)
{
    const size_t width = ((size_t)dimensions + GROUP - 1) / GROUP * GROUP;
    const size_t sign_count = width + STAGES * SIGN_STRIDE;
    uint8_t *bytes = base_arena_alloc(arena, (4 * width + sign_count) * sizeof(float) + GROUP);
    if (!bytes)
        return BASE_E_NOMEM;

    float *floats = (void *)(bytes + -(uintptr_t)bytes % GROUP);
    *q = (struct lsmi_quantizer){.metric = metric,
                                 .dimensions = dimensions,
                                 .width = width,
                                 .code_size = sizeof(struct lsmi_code) + width / 2,
                                 .zero = memset(floats, 0, width * sizeof(float)),
                                 .point = floats + width,
                                 .residual = floats + 2 * width,
                                 .rounded = (int8_t *)(floats + 3 * width),
                                 .signs = floats + 4 * width};
#ifdef __x86_64__
    q->uses_avx2 = __builtin_cpu_supports("avx2");
#endif

    /* A fixed generator gives every reader and writer of the codes the same rotation. */
    uint64_t state = 0;
    for (size_t i = 0; i < sign_count; i++) {
        state = state * 6364136223846793005u + 1442695040888963407u;
        q->signs[i] = (float)(1 - 2 * (int)(state >> 63)) * 0.70710678f;
    }
    return BASE_OK;
}

double lsmi_quantizer_dot(const struct lsmi_quantizer *q, const float *a,
                          const lsmi_packed_float *b)
{
    double sums[LANES] = {0}, sum = 0;
    for (size_t at = 0; at < q->width; at += LANES)
        for (size_t i = 0; i < LANES; i++)
            sums[i] += (double)a[at + i] * b[at + i];
    for (size_t i = 0; i < LANES; i++)
        sum += sums[i];
    return sum;
}

/* Applies random signs and one stage of a Hadamard transform, in a form that fits any width. */
static void mix(const float *restrict in, const float *restrict signs, size_t half,
                float *restrict out)
{
    for (size_t at = 0; at < half; at += HALF, in += HALF, signs += HALF, out += GROUP) {
        for (size_t i = 0; i < HALF; i++) {
            const float a = in[i] * signs[i], b = in[half + i] * signs[half + i];
            out[2 * i] = a + b;
            out[2 * i + 1] = a - b;
        }
    }
}

void lsmi_quantizer_rotate(struct lsmi_quantizer *q)
{
    double scale = LSMI_POINT_SCALE;
    memset(q->point + q->dimensions, 0, (q->width - q->dimensions) * sizeof(float));
    if (q->metric == MODEL_METRIC_COSINE)
        scale /= sqrt(lsmi_quantizer_dot(q, q->point, q->point));
    for (float *group = q->point; group < q->point + q->width; group += GROUP)
        for (size_t i = 0; i < GROUP; i++)
            group[i] = (float)(group[i] * scale);
    for (size_t stage = 0; stage < STAGES; stage += 2) {
        mix(q->point, q->signs + stage * SIGN_STRIDE, q->width / 2, q->residual);
        mix(q->residual, q->signs + (stage + 1) * SIGN_STRIDE, q->width / 2, q->point);
    }
}

union float_bits {
    float value;
    int32_t bits;
};

/* Rounds a number whose magnitude is below 2^15. Unlike a cast, this is defined for any input. */
ALWAYS_INLINE int16_t round_small(float value)
{
    return (int16_t)(union float_bits){value + 0x1.8p23f}.bits;
}

/* Leaves the residual in multiples of q->unit, so that its squares fit into floats. */
ALWAYS_INLINE void subtract(struct lsmi_quantizer *q, const float *restrict point,
                            const lsmi_packed_float *restrict center, float *restrict residual,
                            int8_t *restrict rounded)
{
    const size_t width = q->width / GROUP * GROUP;
    int32_t largest = (union float_bits){0x1p-120f}.bits, sum = 0;

    for (size_t i = 0; i < width; i++) {
        residual[i] = point[i] - center[i];
        const int32_t magnitude = (union float_bits){residual[i]}.bits & INT32_MAX;
        largest = magnitude > largest ? magnitude : largest;
    }

    const float scale = INT8_MAX / (union float_bits){.bits = largest}.value;
    for (size_t i = 0; i < width; i++) {
        residual[i] *= scale;
        rounded[i] = (int8_t)round_small(residual[i]);
        sum += rounded[i];
    }

    float squares[LANES] = {0};
    for (const float *r = residual; r < residual + width; r += 2 * LANES)
        for (size_t i = 0; i < LANES; i++)
            squares[i] += r[i] * r[i] + r[LANES + i] * r[LANES + i];
    double square = 0;
    for (size_t i = 0; i < LANES; i++)
        square += squares[i];

    q->rounded_sum = sum;
    q->unit = 1.0 / scale;
    q->length = sqrt(square) * q->unit;
}

#ifdef __x86_64__
__attribute__((target("avx2"))) static void
subtract_with_avx2(struct lsmi_quantizer *q, const float *point, const lsmi_packed_float *center)
{
    subtract(q, point, center, q->residual, q->rounded);
}

/* Multiplies by four codes at a time, of which there must be that many. The last four may overlap
 * the previous ones. */
__attribute__((target("avx2"))) static void multiply_with_avx2(const struct lsmi_quantizer *q,
                                                               const uint8_t *codes, size_t count,
                                                               double *restrict products)
{
    const __m256i mask = _mm256_set1_epi8(15), ones = _mm256_set1_epi16(1);
    const __m256i *rounded = (const void *)q->rounded;
    const size_t size = q->code_size, groups = q->width / GROUP;
    const double offset = 7.5 * q->rounded_sum, unit = q->unit;

    for (size_t at = 0; at < count; at += 4) {
        at = at + 4 > count ? count - 4 : at;
        const uint8_t *first = codes + at * size;
        __m256i sums[4] = {0};

        for (size_t group = 0; group < groups; group++) {
            const uint8_t *levels = first + sizeof(struct lsmi_code) + group * HALF;
            const uintptr_t ahead = (uintptr_t)first + PREFETCH_BYTES + 4 * group * HALF;
            __builtin_prefetch((const void *)ahead);
            __builtin_prefetch((const void *)(ahead + 64));
            __builtin_prefetch((const void *)(ahead + 128));
#pragma GCC unroll 4
            for (size_t i = 0; i < 4; i++) {
                const __m256i both = _mm256_lddqu_si256((const void *)(levels + i * size));
                const __m256i low = _mm256_maddubs_epi16(both & mask, rounded[2 * group]);
                const __m256i high =
                    _mm256_maddubs_epi16(_mm256_srli_epi16(both, 4) & mask, rounded[2 * group + 1]);
                sums[i] =
                    _mm256_add_epi32(sums[i], _mm256_madd_epi16(_mm256_add_epi16(low, high), ones));
            }
        }

        const __m256i halves = _mm256_hadd_epi32(_mm256_hadd_epi32(sums[0], sums[1]),
                                                 _mm256_hadd_epi32(sums[2], sums[3]));
        const __m256d totals = _mm256_cvtepi32_pd(
            _mm_add_epi32(_mm256_castsi256_si128(halves), _mm256_extracti128_si256(halves, 1)));
        const __m128 steps = {lsmi_code_at(q, first, 0)->step, lsmi_code_at(q, first, 1)->step,
                              lsmi_code_at(q, first, 2)->step, lsmi_code_at(q, first, 3)->step};
        _mm256_storeu_pd(products + at, (totals - offset) * unit * _mm256_cvtps_pd(steps));
    }
}
#endif

double lsmi_quantizer_subtract(struct lsmi_quantizer *q, const float *point,
                               const lsmi_packed_float *center)
{
#ifdef __x86_64__
    if (q->uses_avx2) {
        subtract_with_avx2(q, point, center);
        return q->length;
    }
#endif
    subtract(q, point, center, q->residual, q->rounded);
    return q->length;
}

void lsmi_quantizer_multiply(const struct lsmi_quantizer *q, const uint8_t *codes, size_t count,
                             double *products)
{
#ifdef __x86_64__
    if (q->uses_avx2 && count >= 4) {
        multiply_with_avx2(q, codes, count, products);
        return;
    }
#endif
    for (size_t at = 0; at < count; at++) {
        const struct lsmi_code *code = lsmi_code_at(q, codes, at);
        const uint8_t *levels = code->levels;
        int32_t sum = 0;
        for (const int8_t *r = q->rounded; r < q->rounded + q->width; r += GROUP, levels += HALF)
            for (size_t i = 0; i < HALF; i++)
                sum += (int16_t)((levels[i] & 15) * r[i] + (levels[i] >> 4) * r[HALF + i]);
        products[at] = (sum - 7.5 * q->rounded_sum) * q->unit * code->step;
    }
}

void lsmi_quantizer_encode(const struct lsmi_quantizer *q, struct lsmi_code *code)
{
    const double length = q->length / q->unit, width = (double)q->width;
    memset(code, 0, q->code_size);
    if (length == 0)
        return;

    const float scale = (float)(sqrt(width) / (NORMAL_STEP * length));
    double product = 0, square = 0;
    for (size_t at = 0; at < q->width; at += GROUP) {
        const float *residual = q->residual + at;
        uint8_t levels[GROUP];
        for (size_t i = 0; i < GROUP; i++) {
            const int16_t level = round_small(residual[i] * scale + 7.5f);
            levels[i] = (uint8_t)(level < 0 ? 0 : level > 15 ? 15 : level);
        }

        for (size_t i = 0; i < HALF; i++) {
            const float low = levels[i] - 7.5f, high = levels[HALF + i] - 7.5f;
            product += low * residual[i] + high * residual[HALF + i];
            square += low * low + high * high;
            code->levels[at / 2 + i] = (uint8_t)(levels[i] | levels[HALF + i] << 4);
        }
    }

    const double step = length * length / product; /* makes the error orthogonal to the residual */
    code->length = (float)q->length;
    code->step = (float)(step * q->unit);
    code->error = (float)(sqrt(fabs(step * step * square - length * length) / width) * q->unit);
}

static void move_towards(float *restrict mean, const float *restrict point, float weight,
                         size_t width)
{
    for (size_t at = 0; at < width; at += GROUP, mean += GROUP, point += GROUP)
        for (size_t i = 0; i < GROUP; i++)
            mean[i] += (point[i] - mean[i]) * weight;
}

void lsmi_quantizer_update_mean(const struct lsmi_quantizer *q, float *mean, const float *point,
                                size_t count)
{
    if (count == 1)
        memcpy(mean, point, q->width * sizeof *mean);
    else
        move_towards(mean, point, 1 / (float)count, q->width);
}

void lsmi_quantizer_find_center(struct lsmi_quantizer *q, const float *points, size_t count,
                                float *center)
{
    const float *end = points + count * q->width;
    int exponent_sum = 0, nonzero_count = 0;
    for (const float *point = points; point < end; point += q->width) {
        if (isnormal(lsmi_quantizer_subtract(q, point, q->zero))) {
            exponent_sum += ilogb(q->length) + 1;
            nonzero_count++;
        }
    }
    const double length_max =
        ldexp(OUTLIER_RATIO, nonzero_count ? exponent_sum / nonzero_count : 0);
    size_t used = 0;
    for (const float *point = points; point < end; point += q->width)
        if (lsmi_quantizer_subtract(q, point, q->zero) <= length_max)
            lsmi_quantizer_update_mean(q, center, point, ++used);
}
