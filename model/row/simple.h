/* Fast reading of simple rows, which are most rows of most tables. A simple row is live, and none
 * of its data has expired or is covered by its own deletion. It has no originals, no counters and
 * no cells with paths. These functions only recognize such rows. All others, including corrupt
 * ones, are left to reconcile.c. */
#ifndef MODEL_ROW_SIMPLE_H
#define MODEL_ROW_SIMPLE_H

#include "model/row/merge.h"

/* Returns true only if the row is live and model_row_purge() would not change it. */
bool model_simple_is_intact(struct base_slice row, const struct model_purge *purge);

/* Returns how many of the `count` rows, beginning with the first, are simple and may be in a batch
 * under `limits`, whose `purge` must not be NULL. The caller applies `ckey` and `rows_max`. */
size_t model_simple_count(const struct model_keyed_row *rows, size_t count,
                          const struct model_batch_limits *limits);

/* Returns how many of the `count` rows, beginning with the first, are known to have no value that
 * passes the filter of `rejected`. It reads a row only up to that column, and ignores expiry. */
size_t model_simple_count_rejected(const struct model_keyed_row *rows, size_t count,
                                   const struct model_rejected_rows *rejected);

/* Reads the columns with the ids [first_id, first_id + id_count) of rows that model_simple_count()
 * has accepted. The value of row i goes to out[(id - first_id) * count + i], and borrows from the
 * row. Its `data` is NULL if the row has no live cell in that column. */
void model_simple_get_values(const struct model_keyed_row *rows, size_t count, uint32_t first_id,
                             uint32_t id_count, struct base_slice *out);

#endif
