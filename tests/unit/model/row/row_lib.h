/* Test helpers that build rows at random or from this text notation:
 *
 *   live@TS                liveness
 *   live@TS~TTL/EXPIRES    expiring liveness
 *   del@TS/LOCAL           row deletion
 *   orig=BYTES             originals
 *   C=V@TS                 cell of column C
 *   C=V@TS~TTL/EXPIRES     expiring cell
 *   Cx@TS/LOCAL            cell tombstone
 *   C[P]=V@TS              cell with path P
 *   C![@TS/LOCAL           complex deletion */
#ifndef TESTS_UNIT_MODEL_ROW_ROW_LIB_H
#define TESTS_UNIT_MODEL_ROW_ROW_LIB_H

#include "model/row/row.h"
#include "tests/lib/rng.h"

static inline uint32_t below(struct rng *rng, uint32_t n) /* 0 … n-1; n > 0 */
{
    return (uint32_t)rng_below(rng, n);
}

/* Appends a random row. Its timestamps are small, so ties and shadowing are frequent. */
void row_random(struct rng *rng, struct base_buf *out);
/* Appends a random row as an INSERT writes it, with one timestamp and only live values. */
void row_random_plain(struct rng *rng, struct base_buf *out);
/* Appends a random materialized view row, which has a view liveness cell. */
void row_random_placed(struct rng *rng, struct base_buf *out);
/* Returns a random deletion, or MODEL_DELETION_NONE in `none_percent` percent of calls. */
struct model_deletion deletion_random(struct rng *rng, uint32_t none_percent);

/* Parses the notation above and appends the row. Items must be in the order listed, and cells in
 * ascending order. */
void row_parse(const char *text, struct base_buf *out);
/* Writes a row in the notation above, NUL-terminated. `out` must be empty. */
void row_print(struct base_slice row, struct base_buf *out);
/* Appends a counter shard whose host id starts with the byte `host`. */
void shard_put(struct base_buf *out, uint8_t host, int64_t clock, int64_t count);

#endif
