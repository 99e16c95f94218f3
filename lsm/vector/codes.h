/* Quantization of vectors, after RaBitQ (Gao and Long, SIGMOD 2024).
 *
 * A point is a vector that has been padded to `width` floats and rotated, which makes the
 * coordinates of any difference roughly normal. A residual is the difference between a point and a
 * center. A code holds a residual in four bits a coordinate, and gives an unbiased estimate of its
 * dot product with another residual. Squares are held as doubles, so no finite vector overflows.
 * The results do not depend on the instruction set that is chosen at run time. */
#ifndef LSM_VECTOR_CODES_H
#define LSM_VECTOR_CODES_H

#include <math.h>

#include "model/row/nearest.h"

/* Points are shorter than their vectors by this factor, so that their lengths fit into floats. */
#define LSMI_POINT_SCALE 0x1p-10

/* A float at any address. */
typedef float lsmi_packed_float __attribute__((aligned(1)));

struct __attribute__((packed)) lsmi_code {
    float length;     /* of the residual */
    float step;       /* a coordinate is about (level - 7.5) * step */
    float error;      /* the root mean square of the coordinates' errors */
    uint8_t levels[]; /* each 32 bytes hold 32 levels in their low halves, and the next 32 above */
};

/* The parameters of an index, and the current residual. Not thread-safe. */
struct lsmi_quantizer {
    enum model_metric metric;
    uint32_t dimensions;
    size_t width;     /* `dimensions`, rounded up to a multiple of 64 */
    size_t code_size; /* bytes */
    bool uses_avx2;
    float *signs;      /* define the rotation */
    const float *zero; /* the origin */
    float *point;      /* the result of lsmi_quantizer_rotate() */

    float *residual; /* in multiples of `unit`, from -127 to 127 */
    int8_t *rounded;
    int32_t rounded_sum;
    double unit, length;
};

/* Allocates the quantizer's memory in the arena. Fails with NOMEM. */
BASE_MUST int lsmi_quantizer_init(struct lsmi_quantizer *q, enum model_metric metric,
                                  uint32_t dimensions, struct base_arena *arena);
/* Converts the usable vector at the start of q->point to a point. Under the cosine metric, it is
 * normalized first. Overwrites the residual. */
void lsmi_quantizer_rotate(struct lsmi_quantizer *q);
/* Makes `point` minus `center` the current residual, and returns its length. */
double lsmi_quantizer_subtract(struct lsmi_quantizer *q, const float *point,
                               const lsmi_packed_float *center);
/* Writes the code of the current residual. */
void lsmi_quantizer_encode(const struct lsmi_quantizer *q, struct lsmi_code *code);
/* Estimates the dot products of the current residual with `count` consecutive codes. */
void lsmi_quantizer_multiply(const struct lsmi_quantizer *q, const uint8_t *codes, size_t count,
                             double *products);
/* Returns the dot product of two points. */
double lsmi_quantizer_dot(const struct lsmi_quantizer *q, const float *a,
                          const lsmi_packed_float *b);
/* Extends the mean of `count` - 1 points by another point. */
void lsmi_quantizer_update_mean(const struct lsmi_quantizer *q, float *mean, const float *point,
                                size_t count);
/* Sets `center` to the mean of `count` consecutive points, leaving out those that are far longer
 * than the rest. `count` must not be 0. Overwrites the residual. */
void lsmi_quantizer_find_center(struct lsmi_quantizer *q, const float *points, size_t count,
                                float *center);

static inline const struct lsmi_code *lsmi_code_at(const struct lsmi_quantizer *q,
                                                   const uint8_t *codes, size_t i)
{
    return (const struct lsmi_code *)(codes + i * q->code_size);
}
/* Converts an estimated product to the squared distance between the two residuals. */
static inline double lsmi_code_get_square(const struct lsmi_quantizer *q,
                                          const struct lsmi_code *code, double product)
{
    return q->length * q->length + (double)code->length * code->length - 2 * product;
}
/* Returns a bound on the standard deviation of an estimated product. A code's error is orthogonal
 * to its residual, so `reach` may be either q->length or the distance between the residuals. The
 * second term is the error of rounding to q->unit. */
static inline double lsmi_code_get_deviation(const struct lsmi_quantizer *q,
                                             const struct lsmi_code *code, double reach)
{
    return reach * code->error + 0.3 * q->unit * code->length;
}

#endif
