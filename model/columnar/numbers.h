/* A packed vector of 64-bit numbers with constant-time access (docs/formats/columnar.md).
 *
 * Number i is base + slope * i + factor * residual[i], modulo 2^64, and the residuals are
 * bit-packed. With a slope this stores regular timestamps as compactly as delta encoding does, and
 * without one it is frame-of-reference encoding. Nothing here allocates, except in the output
 * buffer, and a parsed vector may be read by any number of threads. */
#ifndef MODEL_COLUMNAR_NUMBERS_H
#define MODEL_COLUMNAR_NUMBERS_H

#include "base/bytes.h"

enum {
    MODEL_COLUMNAR_ROWS_MAX = 512, /* elements in a vector, and rows in a block */
    /* Vectors are read in whole words, so this many bytes after their end must be readable. */
    MODEL_COLUMNAR_PADDING = 8,
};

struct model_numbers {
    const uint8_t *residuals; /* borrowed from the encoded vector */
    uint64_t base, slope, factor;
    uint64_t greatest; /* the greatest residual, according to the writer */
    uint64_t mask;     /* 2^width - 1 */
    uint32_t width;    /* bits per residual: 0 to 56, or 64 */
    bool is_constant;  /* every number is `base` */
};

/* Appends a vector of 1 to MODEL_COLUMNAR_ROWS_MAX numbers. Fails with NOMEM or LIMIT. */
BASE_MUST int model_numbers_put(struct base_buf *out, const uint64_t *numbers, size_t count);
/* Reads a vector of `count` numbers from untrusted bytes. Returns false if it is truncated. */
BASE_MUST bool model_numbers_parse(struct base_reader *in, size_t count, struct model_numbers *out);

/* Returns number i, which must be below the count that the vector was parsed with. */
static inline uint64_t model_numbers_get(const struct model_numbers *v, size_t i)
{
    if (v->is_constant)
        return v->base;
    const size_t bit = i * v->width;
    const uint64_t residual = base_get_le64(v->residuals + bit / 8) >> bit % 8 & v->mask;
    return v->base + v->slope * i + v->factor * residual;
}

/* Like model_numbers_get(), for a vector that is NULL if all its numbers are zero. */
static inline uint64_t model_numbers_get_or_zero(const struct model_numbers *v, size_t i)
{
    return v ? model_numbers_get(v, i) : 0;
}

/* Sets *span so that every number is v->base plus at most *span, modulo 2^64. Returns false if the
 * vector has a slope or the span does not fit into 64 bits. */
static inline bool model_numbers_get_span(const struct model_numbers *v, uint64_t *span)
{
    return v->slope == 0 && !__builtin_mul_overflow(v->factor, v->greatest, span);
}

/* Replaces each number that is not `is_present` by a neighbour, which packs best. */
void model_numbers_fill_gaps(uint64_t *numbers, const bool *is_present, size_t count);

#endif
