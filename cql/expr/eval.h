/* Invocation of a function that was resolved when the statement was prepared. */
#ifndef CQL_EXPR_EVAL_H
#define CQL_EXPR_EVAL_H

#include <stdbool.h>

#include "base/assert.h"

struct model_type;
struct cql_value;
struct cqli_eval;
struct cqli_expr;

/* Returns true if the value is null or unset, or is empty and its type is neither text nor blob. */
bool cqli_value_is_missing(const struct model_type *type, const struct cql_value *value);

/* Calls the function of `call` with the evaluated `args`. Unless the function has
 * CQLI_FN_ACCEPTS_NULLS, a missing argument makes the result null without a call. On error *out is
 * null. */
BASE_MUST int cqli_function_run(const struct cqli_expr *call, const struct cql_value *args,
                                struct cqli_eval *eval, struct cql_value *out);

#endif
