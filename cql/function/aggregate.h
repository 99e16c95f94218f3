/* Accumulators for count, min, max, sum and avg of values of one type. They serve aggregates over a
 * group of rows (aggregate.c) and over the elements of a collection (collection.c). */
#ifndef CQL_FUNCTION_AGGREGATE_H
#define CQL_FUNCTION_AGGREGATE_H

#include "base/bytes.h"

struct base_arena;
struct model_type;
struct cql_value;
struct cqli_eval;

enum cqli_aggregate { CQLI_COUNT, CQLI_MIN, CQLI_MAX, CQLI_SUM, CQLI_AVG };

/* Returns true for the aggregates that add their values, which must therefore be numbers. */
static inline bool cqli_aggregate_adds(enum cqli_aggregate op)
{
    return op == CQLI_SUM || op == CQLI_AVG;
}

/* The state of one aggregate. The caller owns the struct. A retained value is copied to a buffer in
 * the arena, which is reused. */
struct cqli_accumulator {
    enum cqli_aggregate op;
    const struct model_type *type; /* the type of the input values */
    uint64_t count;                /* number of values added */
    __int128 integer_sum;          /* SUM and AVG of fixed-size integers */
    struct {
        double sum, compensation, naive_sum;
        long double wide_sum; /* AVG: the sum after it has overflowed a double */
        bool has_overflowed;
        /* SUM and AVG of float and double. `sum` and `compensation` are the state of Kahan
         * summation.
     * `naive_sum` is the sum without compensation, which is used when infinite inputs turn the
     * Kahan sum into NaN. */
    } floats;
    bool has_value;
    struct base_buf value; /* MIN and MAX; SUM and AVG of varint and decimal */
};
/* Initializes an empty accumulator. SUM and AVG require a numeric type. */
void cqli_accumulator_init(struct cqli_accumulator *a, struct base_arena *arena,
                           enum cqli_aggregate op, const struct model_type *type);
/* Empties the accumulator but keeps its buffer. */
void cqli_accumulator_reset(struct cqli_accumulator *a);
/* Adds a non-null value. Returns INVALID if a varint or decimal sum has too many digits. */
BASE_MUST int cqli_accumulator_add(struct cqli_accumulator *a, struct base_slice value,
                                   struct base_err *err);
/* Sets *out to the result, allocated in eval->arena. If no value was added, MIN and MAX are null
 * and the others are 0. */
BASE_MUST int cqli_accumulator_result(const struct cqli_accumulator *a, struct cqli_eval *eval,
                                      struct cql_value *out);

#endif
