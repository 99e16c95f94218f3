/* Generates random valid values of any type, biased towards edge cases, for property tests of types
 * and keys. */
#ifndef TESTS_UNIT_MODEL_TYPE_VALUE_RANDOM_H
#define TESTS_UNIT_MODEL_TYPE_VALUE_RANDOM_H

#include "model/type/kind.h"

struct rng {
    uint64_t s;
};
static inline uint64_t rng_next(struct rng *r) /* splitmix64 */
{
    uint64_t z = (r->s += 0x9E3779B97F4A7C15ULL);
    z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9ULL;
    z = (z ^ z >> 27) * 0x94D049BB133111EBULL;
    return z ^ z >> 31;
}
static inline uint64_t rng_below(struct rng *r, uint64_t n)
{
    return rng_next(r) % n;
}
/* Appends a random value. It may be CQL's empty value only if `empty` is set. */
void random_value(struct rng *r, const struct model_type *type, bool empty, struct base_buf *out);
/* Returns a random type nested at most `depth` deep. If `key` is set, the type is valid in a
 * key. */
const struct model_type *random_type(struct rng *r, struct base_arena *arena, int depth, bool key);

#endif
