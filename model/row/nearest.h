/* Distances between vectors, and the query of a vector search, which is a ranked read
 * (model/row/rank.h).
 *
 * A serialized vector<float, n> is n big-endian IEEE floats. It is usable if all components are
 * finite and, under the cosine metric, not all zero. Searches omit rows without a usable vector.
 *
 * Distances are computed in double precision and in a fixed order, so they cannot overflow and are
 * identical on every CPU. All functions are thread-safe. */
#ifndef MODEL_ROW_NEAREST_H
#define MODEL_ROW_NEAREST_H

#include "model/schema/index_options.h"

/* The effort of a search multiplies the number of candidates that an index examines. */
enum {
    MODEL_EFFORT_EXACT = 0, /* no nearer row may be missed */
    MODEL_EFFORT_DEFAULT = 1,
    MODEL_EFFORT_MAX = 1000,
};

/* Only model_nearest_init() may fill this struct. It may be copied, and `effort` may be changed. */
struct model_nearest {
    enum model_metric metric; /* need not be that of an index, which then cannot serve the search */
    uint32_t dimensions;
    const float *query; /* a usable vector in host byte order */
    uint32_t effort;
    double query_square; /* the dot product of the query with itself */
};

/* Initializes a search with the default effort for the serialized vector `query`, which is copied
 * into the arena. Fails like model_nearest_check(), or with NOMEM. */
BASE_MUST int model_nearest_init(struct model_nearest *nearest, enum model_metric metric,
                                 uint32_t dimensions, struct base_slice query,
                                 struct base_arena *arena, struct base_err *err);
/* Returns INVALID unless `value` is a usable serialized vector of that many dimensions. */
BASE_MUST int model_nearest_check(enum model_metric metric, uint32_t dimensions,
                                  struct base_slice value, struct base_err *err);
/* Sets *distance to the distance of a serialized vector from the query. It is finite and never
 * -0.0. Returns false if the value has the wrong size or is not usable. */
bool model_nearest_measure(const struct model_nearest *nearest, struct base_slice value,
                           double *distance);
/* Converts a serialized vector to `dimensions` floats in host byte order. Returns false, and leaves
 * `out` undefined, if the value has the wrong size or is not usable. */
bool model_nearest_decode(enum model_metric metric, uint32_t dimensions, struct base_slice value,
                          float *out);
/* Appends the serialized query, like base_buf_add(). */
void model_nearest_add_query(const struct model_nearest *nearest, struct base_buf *out);

#endif
