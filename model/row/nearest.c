/* Exact distances between vectors (model/row/nearest.h).
 *
 * Component i is added to partial sum i % LANES, with or without SIMD. A product and its addition
 * are separate statements, so that an ISO C compiler does not fuse them. */
#include "model/row/nearest.h"

#include <math.h>
#ifdef __x86_64__
#include <immintrin.h>
#endif

enum { LANES = 16 };
#define FLOAT_EXPONENT UINT32_C(0x7F800000)

struct sums {
    double products[LANES]; /* of the two vectors, or of their difference with itself */
    double squares[LANES];  /* of the stored vector; needed only for the cosine */
};

static float get_component(const uint8_t *value, size_t i)
{
    const uint32_t bits = base_get_be32(value + i * sizeof bits);
    float component;
    memcpy(&component, &bits, sizeof component);
    return component;
}

#ifdef __x86_64__
/* Sums all whole groups of LANES components, and returns the number of components in them. */
__attribute__((target("avx"))) static size_t sum_with_avx(const struct model_nearest *nearest,
                                                          const uint8_t *value, struct sums *sums)
{
    const __m128i swap = _mm_set_epi8(12, 13, 14, 15, 8, 9, 10, 11, 4, 5, 6, 7, 0, 1, 2, 3);
    const size_t count = nearest->dimensions / LANES * LANES;
    __m256d products[LANES / 4] = {{0}}, squares[LANES / 4] = {{0}};

    for (size_t i = 0; i < count; i += LANES) {
#pragma GCC unroll 4
        for (size_t k = 0; k < LANES / 4; k++) {
            const size_t at = i + 4 * k;
            const __m128i bytes = _mm_loadu_si128((const void *)(value + at * sizeof(float)));
            __m256d x = _mm256_cvtps_pd(_mm_castsi128_ps(_mm_shuffle_epi8(bytes, swap)));
            __m256d y = _mm256_cvtps_pd(_mm_loadu_ps(nearest->query + at));
            if (nearest->metric == MODEL_METRIC_EUCLIDEAN)
                x = y = _mm256_sub_pd(x, y);
            else
                squares[k] = _mm256_add_pd(squares[k], _mm256_mul_pd(x, x));
            products[k] = _mm256_add_pd(products[k], _mm256_mul_pd(x, y));
        }
    }
#pragma GCC unroll 4
    for (size_t k = 0; k < LANES / 4; k++) {
        _mm256_storeu_pd(sums->products + 4 * k, products[k]);
        _mm256_storeu_pd(sums->squares + 4 * k, squares[k]);
    }

    return count;
}
#endif

/* Sets *product and *square to the totals of struct sums. */
static void sum(const struct model_nearest *nearest, const uint8_t *value, double *product,
                double *square)
{
    struct sums sums = {0};
    size_t i = 0;
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx"))
        i = sum_with_avx(nearest, value, &sums);
#endif

    for (; i < nearest->dimensions; i++) {
        double x = get_component(value, i), y = nearest->query[i];
        if (nearest->metric == MODEL_METRIC_EUCLIDEAN)
            x = y = x - y;
        const double xy = x * y, xx = x * x;
        sums.products[i % LANES] += xy;
        sums.squares[i % LANES] += xx;
    }

    for (i = 1; i < LANES; i++) {
        sums.products[0] += sums.products[i];
        sums.squares[0] += sums.squares[i];
    }
    *product = sums.products[0];
    *square = sums.squares[0];
}

bool model_nearest_measure(const struct model_nearest *nearest, struct base_slice value,
                           double *distance)
{
    double product, square;
    *distance = 0;
    if (value.len != nearest->dimensions * sizeof(float))
        return false;
    sum(nearest, value.data, &product, &square);
    if (!isfinite(product) || (nearest->metric == MODEL_METRIC_COSINE && square == 0))
        return false;
    if (nearest->metric == MODEL_METRIC_COSINE) {
        const double cosine = product / sqrt(square * nearest->query_square);
        *distance = cosine > 1 ? 0 : cosine < -1 ? 2 : 1 - cosine;
    } else if (product != 0) {
        *distance = nearest->metric == MODEL_METRIC_EUCLIDEAN ? sqrt(product) : -product;
    }
    return true;
}

int model_nearest_check(enum model_metric metric, uint32_t dimensions, struct base_slice value,
                        struct base_err *err)
{
    uint32_t all_bits = 0;
    if (!dimensions || value.len != dimensions * sizeof(float))
        return base_err_set(err, BASE_E_INVALID, "expected a vector of %u dimensions, but got %g",
                            dimensions, (double)value.len / sizeof(float));

    for (size_t i = 0; i < dimensions; i++) {
        const uint32_t bits = base_get_be32(value.data + i * sizeof bits);
        if ((bits & FLOAT_EXPONENT) == FLOAT_EXPONENT)
            return base_err_set(err, BASE_E_INVALID,
                                "non-finite value at vector[%zu]: NaN and infinity cannot be "
                                "indexed or queried",
                                i);
        all_bits |= bits;
    }

    if (metric == MODEL_METRIC_COSINE && all_bits << 1 == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "Zero vectors cannot be indexed or queried with cosine similarity");
    return BASE_OK;
}

bool model_nearest_decode(enum model_metric metric, uint32_t dimensions, struct base_slice value,
                          float *out)
{
    if (model_nearest_check(metric, dimensions, value, NULL) != BASE_OK)
        return false;
    for (size_t i = 0; i < dimensions; i++)
        out[i] = get_component(value.data, i);
    return true;
}

int model_nearest_init(struct model_nearest *nearest, enum model_metric metric, uint32_t dimensions,
                       struct base_slice query, struct base_arena *arena, struct base_err *err)
{
    double square;
    *nearest = (struct model_nearest){0};
    float *components = base_arena_alloc(arena, query.len + 1);
    if (!components)
        return base_err_no_memory(err, "query vector");
    if (!model_nearest_decode(metric, dimensions, query, components))
        return model_nearest_check(metric, dimensions, query, err);
    *nearest = (struct model_nearest){.metric = MODEL_METRIC_DOT_PRODUCT,
                                      .dimensions = dimensions,
                                      .query = components,
                                      .effort = MODEL_EFFORT_DEFAULT};
    sum(nearest, query.data, &nearest->query_square, &square);
    nearest->metric = metric;
    return BASE_OK;
}

void model_nearest_add_query(const struct model_nearest *nearest, struct base_buf *out)
{
    for (size_t i = 0; i < nearest->dimensions; i++) {
        uint32_t bits;
        memcpy(&bits, &nearest->query[i], sizeof bits);
        base_buf_add_le32(out, __builtin_bswap32(bits));
    }
}
