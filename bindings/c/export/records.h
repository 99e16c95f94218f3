/* Conversion of the rows, batches and spans of a read to Arrow record batches.
 *
 * The struct borrows its plan, and is not thread-safe. Functions fail as those of builder.h do. A
 * failure that concerns one column has a message that names it, and others may have none. */
#ifndef BINDINGS_C_EXPORT_RECORDS_H
#define BINDINGS_C_EXPORT_RECORDS_H

#include "bindings/c/export/builder.h"
#include "bindings/c/export/plan.h"
#include "model/columnar/vectors.h"

struct capi_records {
    struct capi_plan *plan;
    struct capi_type *types; /* indexed like table->columns; NULL selects the defaults */
    struct capi_builder root;
    size_t field_count;            /* children of `root` that have been added */
    struct capi_builder **outputs; /* indexed like table->columns; NULL if not selected */
    struct capi_builder *ttl, *writetime;
    bool is_writetime_exact; /* it is that of every exported cell, not the row's latest */
    size_t clustering_count; /* up to the last one that is selected */
    size_t null_size;        /* bytes in a row of nulls */
    /* Working memory. */
    struct base_arena arena;
    struct base_buf scratch;
    struct base_slice *pk_values;
    struct base_slice values[MODEL_COLUMNAR_ROWS_MAX];
    struct base_reader keys[MODEL_COLUMNAR_ROWS_MAX];
    struct model_words words;
};

/* Initializes a zeroed struct, to which exactly `field_count` fields must then be added. It may be
 * finalized at any time. */
BASE_MUST int capi_records_init(struct capi_records *r, struct capi_plan *plan, size_t field_count);
void capi_records_fini(struct capi_records *r);
/* These add a field for a column, and for the rows' TTLs or write times. They return INVALID if
 * another field has the same name, regardless of case. */
BASE_MUST int capi_records_add_column(struct capi_records *r, struct base_slice name,
                                      struct base_err *err);
BASE_MUST int capi_records_add_time(struct capi_records *r, struct base_slice name, bool is_ttl,
                                    struct base_err *err);

/* Appends a row, unless it fails a null test of the plan. */
BASE_MUST int capi_records_append_row(struct capi_records *r, const struct model_live_row *row,
                                      struct base_err *err);
/* Appends `count` of the selected rows of a batch, beginning with v->rows[first]. */
BASE_MUST int capi_records_append_batch(struct capi_records *r, const struct model_live_row *row,
                                        struct model_vectors *v, size_t first, size_t count,
                                        struct base_err *err);

#endif
