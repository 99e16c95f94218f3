/* Decoding the columns of a span (model/row/span.h), for vectors.c. */
#ifndef MODEL_COLUMNAR_SPAN_COLUMNS_H
#define MODEL_COLUMNAR_SPAN_COLUMNS_H

#include "model/columnar/vectors.h"

/* Decodes a partition key column for the selected rows of v->span. Fails with CORRUPT, NOMEM or
 * LIMIT. */
BASE_MUST int modeli_span_decode_key(const struct model_vectors *v,
                                     const struct model_column *column, struct model_vector *out);
/* Appends a clustering value of a row that has MODEL_ROW_ORIGINALS. Fails in the same ways. */
BASE_MUST int modeli_span_put_original(const struct model_entry *entry, size_t position,
                                       struct base_buf *out);

#endif
