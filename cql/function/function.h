/* CQL native functions. Functions with fixed signatures are listed in tables, and generic functions
 * have factories that infer their types. Internal to cql/.
 *
 * To add a function, implement it and add it to the table in its file, with a description for
 * docs/reference/generate. Test it in tests/unit/cql/function/function_test.c. */
#ifndef CQL_FUNCTION_FUNCTION_H
#define CQL_FUNCTION_FUNCTION_H

#include "cql/expr/expr.h"
#include "cql/expr/tree.h"

struct base_arena;
struct cqli_aggregation;

/* A table of functions with fixed signatures. Each overload has its own entry. */
struct cqli_signatures {
    const struct cqli_function *items;
    size_t count;
};
extern const struct cqli_signatures cqli_functions_basic, cqli_functions_time, cqli_functions_math,
    cqli_functions_blob;

/* A generic function, whose types are inferred from its arguments. */
struct cqli_factory {
    struct cqli_function function; /* supplies name, flags, run and op */
    const char *parameter_text;    /* the parameter list, for error messages */
    uint32_t arg_min, arg_max;
    /* Infers the argument and result types. `to` is the receiver, that is, the column or parameter
     * that takes the result, and may be NULL. On entry, `types` holds the known argument types and
     * NULL for the others. On success it must hold the required type of every argument. Returns
     * INVALID with a message if the call is invalid. */
    int (*infer)(struct cqli_scope *scope, const struct cqli_factory *factory,
                 const struct cql_term *call, const struct cqli_receiver *to,
                 const struct model_type **types, const struct model_type **result);
};
struct cqli_factories {
    const struct cqli_factory *items;
    size_t count;
};
extern const struct cqli_factories cqli_factories_basic, cqli_factories_collection,
    cqli_factories_mask, cqli_factories_measure, cqli_factories_vector;

/* Numeric conversions (number.c). */

/* These convert a fixed-size number, which must not be null or empty. The conversion is exact if
 * possible, and otherwise follows Java. cqli_number_to_i64() saturates floating-point values, and
 * also accepts a varint, of which it returns the low 64 bits. */
int64_t cqli_number_to_i64(const struct model_type *type, struct base_slice value);
double cqli_number_to_double(const struct model_type *type, struct base_slice value);
float cqli_number_to_float(const struct model_type *type, struct base_slice value);
/* Appends a varint or decimal converted to `to`, which is double or float. A value out of range
 * becomes an infinity. */
BASE_MUST int cqli_number_from_exact(const struct model_type *type, struct base_slice value,
                                     enum model_type_kind to, struct base_buf *out);
/* Append a number converted to varint or decimal. Converting NaN or an infinity to decimal returns
 * INVALID; converting it to varint behaves like cqli_number_to_i64(). */
BASE_MUST int cqli_number_to_varint(const struct model_type *type, struct base_slice value,
                                    struct base_buf *out);
BASE_MUST int cqli_number_to_decimal(const struct model_type *type, struct base_slice value,
                                     struct base_buf *out);
/* Appends the low bits of `v` as a fixed-size integer of type `kind`. */
BASE_MUST int cqli_number_put_i64(enum model_type_kind kind, int64_t v, struct base_buf *out);
/* Converts like Java's (long) v, saturating at `min` and `max`. NaN becomes 0. */
int64_t cqli_number_saturate(double v, int64_t min, int64_t max);

/* Casts and operators (cast.c, operator.c). */

/* Prepares CAST(x AS type). */
BASE_MUST int cqli_cast_prepare(struct cqli_scope *scope, const struct cql_term *term,
                                const struct cqli_expr **out);
/* Prepares a binary operation or a negation. `to` may be NULL. */
BASE_MUST int cqli_operator_prepare(struct cqli_scope *scope, const struct cql_term *term,
                                    const struct cqli_receiver *to, const struct cqli_expr **out);
/* Implements cqli_function_library.combine for numbers, and for strings with +. */
BASE_MUST int cqli_operator_combine(struct cqli_prepare *p, char op, const struct cqli_expr *a,
                                    const struct cqli_expr *b, const struct cqli_expr **out);
/* Look up (NULL if absent) and prepare calls of writetime, maxwritetime and ttl (writetime.c). */
const struct cqli_function *cqli_find_row_function(const struct cql_term *call);
BASE_MUST int cqli_row_function_prepare(struct cqli_scope *scope, const struct cql_term *call,
                                        const struct cqli_expr **out);
/* Look up (NULL if absent) and prepare calls of count, min, max, sum and avg (aggregate.c). */
const struct cqli_function *cqli_find_aggregate(const struct cql_term *call);
BASE_MUST int cqli_aggregate_prepare(struct cqli_scope *scope, const struct cql_term *call,
                                     const struct cqli_expr **out);

/* Returns a timestamp, date or timeuuid as milliseconds since the Unix epoch. */
int64_t cqli_time_to_ms(const struct model_type *type, struct base_slice value);
/* Converts a timestamp, date or timeuuid to the type of the call: timestamp, date or bigint. */
cqli_function_run_fn cqli_time_convert;
/* Serializes the UTC day that contains `ms` as a date. Returns false if it is out of range. */
BASE_MUST bool cqli_time_ms_to_date(int64_t ms, uint8_t out[4]);

/* Reports "Cannot infer type of argument ..." for the first argument. Returns INVALID. */
int cqli_factory_untyped_error(struct cqli_scope *scope, const struct cqli_factory *factory,
                               const struct cql_term *call);
/* Returns INVALID unless the call of the function `name` has `count` arguments that fit `types`. */
BASE_MUST int cqli_check_arguments(struct cqli_scope *scope, const char *name,
                                   const struct cql_term *call,
                                   const struct model_type *const *types, size_t count);
/* Builds a call of `function` with type `result`. Prepares `arg_count` arguments, starting at
 * `arg`, for the types in `arg_types`. */
BASE_MUST int cqli_call_make(struct cqli_scope *scope, const struct cqli_function *function,
                             const struct model_type *result,
                             const struct model_type *const *arg_types, const struct cql_term *arg,
                             uint32_t arg_count, const struct cqli_expr **out);

/* Reports that a function failed to compute its result. words[0] is the function's name and the
 * other words are its argument types. Returns FUNCTION. */
int cqli_function_failed(struct base_err *err, const char *const *words, size_t count,
                         const char *fmt, ...) BASE_PRINTF(4, 5);

/* Creates, in the arena, the state for evaluating `count` selectors over a group of rows. `exprs`
 * is borrowed. May return NOMEM. */
BASE_MUST int cqli_aggregation_new(struct base_arena *arena, const struct cqli_expr *const *exprs,
                                   size_t count, struct cqli_aggregation **out);
/* Starts a new group. */
void cqli_aggregation_reset(struct cqli_aggregation *a);
/* Adds eval->row to the group. As in Cassandra, expressions without aggregates take their value
 * from the group's first row. */
BASE_MUST int cqli_aggregation_add(struct cqli_aggregation *a, struct cqli_eval *eval);
/* Returns true if every aggregate is count(*) or has a clustering or regular column as argument. */
bool cqli_aggregation_takes_vectors(const struct cqli_aggregation *a);
/* Adds the selected rows of a batch after its first, which must have been added to the group with
 * cqli_aggregation_add(). Requires cqli_aggregation_takes_vectors(). */
struct model_vectors;
BASE_MUST int cqli_aggregation_add_vectors(struct cqli_aggregation *a,
                                           struct model_vectors *vectors, struct base_err *err);
/* Evaluates selector `index` over the rows added so far. */
BASE_MUST int cqli_aggregation_result(struct cqli_aggregation *a, size_t index,
                                      struct cqli_eval *eval, struct cql_value *out);

/* The library of Cassandra's native functions (function.c). */
extern const struct cqli_function_library cqli_native_calls;

#endif
