/* The plan of a scan: the columns, partitions, clustering ranges and filters of its reads.
 *
 * A plan borrows its table, and allocates only from its arena. It is not thread-safe. Any function
 * may fail with NOMEM or LIMIT without setting a message. */
#ifndef BINDINGS_C_EXPORT_PLAN_H
#define BINDINGS_C_EXPORT_PLAN_H

#include "model/row/read.h"
#include "model/schema/table.h"

struct capi_type;
struct model_sql_value;

/* A condition that the scan evaluates itself, because a read has no filter for it. */
struct capi_null_test {
    const struct model_column *column;
    bool is_null; /* the result that passes */
    struct capi_null_test *next;
};

struct capi_plan {
    struct base_arena *arena;
    const struct model_table *table;
    bool *is_used;                 /* indexed like table->columns */
    const struct capi_type *types; /* likewise; NULL if operands have the CQL types */
    struct model_filter *filters;
    size_t filter_cap;
    struct capi_null_test *null_tests;
    /* The scan runs `cmd` once for each of the ascending `pkeys`. An empty one stands for the whole
     * table, and there are none if no row can match. */
    struct model_read cmd;
    struct base_slice *pkeys;
    size_t pkey_count;
};

BASE_MUST int capi_plan_init(struct capi_plan *plan, struct base_arena *arena,
                             const struct model_table *table);
/* Decides whether the caller may read a column, and adds it to the reads. Every column whose values
 * or times a scan returns or tests must come from this function. Returns INVALID for an unknown or
 * dropped column. Roles are granted whole tables, and a server checks them at each read. */
BASE_MUST int capi_plan_use_column(struct capi_plan *plan, struct base_slice name,
                                   const struct model_column **out, struct base_err *err);
/* Adds a comparison with one operand, or an IN or NOT IN with any number. Values compare as in CQL,
 * except that 0.0 equals -0.0. Returns INVALID if an operand cannot be compared with the column. */
BASE_MUST int capi_plan_add_condition(struct capi_plan *plan, struct base_slice name,
                                      enum model_filter_op op,
                                      const struct model_sql_value *operands, size_t count,
                                      struct base_err *err);
/* Adds IS NULL or IS NOT NULL. The scan then reads row by row. */
BASE_MUST int capi_plan_add_null_test(struct capi_plan *plan, struct base_slice name, bool is_null,
                                      struct base_err *err);
/* Completes the plan. Conditions on keys become partitions and ranges where possible. */
BASE_MUST int capi_plan_finish(struct capi_plan *plan);

#endif
