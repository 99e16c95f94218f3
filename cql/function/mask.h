/* The masking functions as masks of columns (model/schema/mask.h). Internal to cql/. */
#ifndef CQL_FUNCTION_MASK_H
#define CQL_FUNCTION_MASK_H

#include "cql/expr/expr.h"
#include "model/schema/mask.h"

/* Sets column->mask, in p->arena, from the call after MASKED WITH, which omits the column argument.
 * `keyspace` is that of the column's table. Returns INVALID unless the call is of a masking
 * function, has constant arguments and returns the column's type. */
BASE_MUST int cqli_mask_prepare(const struct cqli_prepare *p, struct base_slice keyspace,
                                const struct cql_term *call, struct model_column *column);

/* Replaces *value, which may be null, by the result of the mask of `column`. Uses only eval->arena,
 * which may hold the result, and eval->err. No error quotes the value. */
BASE_MUST int cqli_mask_apply(const struct model_column *column, struct cqli_eval *eval,
                              struct cql_value *value);

#endif
