/* Carries the write time and the expiry of each cell from one table to another, for copy and switch
 * (docs/migrations.md). A SELECT reads these times from ringlet_row_image, and an INSERT takes them
 * as its writetime. The values pass through SQL, which can therefore convert them.
 *
 * The encoded times are never stored. They are a series of entries, each with a column's name, a
 * cell's path, its write time in microseconds and its expiry time in seconds. The row as a whole
 * and the row marker have entries with reserved names. */
#ifndef MODEL_ROW_CELL_TIMES_H
#define MODEL_ROW_CELL_TIMES_H

#include "model/row/read.h"
#include "model/row/times.h"
#include "model/schema/schema.h"

/* Returns the TTL in seconds to store with an expiry time, or 0 for MODEL_EXPIRY_NEVER. It is at
 * least 1 even if that time has passed. */
static inline int32_t model_get_ttl(int64_t expires_s, int64_t now_s)
{
    if (expires_s == MODEL_EXPIRY_NEVER)
        return 0;
    const int64_t left_s = expires_s - now_s;
    return left_s < 1 ? 1 : left_s > MODEL_TTL_MAX ? MODEL_TTL_MAX : (int32_t)left_s;
}

/* Appends the times of a row of `table`, including those of its static cells. Fails with CORRUPT,
 * NOMEM or LIMIT, or with INVALID if a cell holds NaN, which SQL cannot carry. */
BASE_MUST int model_cell_times_encode(const struct model_table *table,
                                      const struct model_live_row *live, struct base_buf *out,
                                      struct base_err *err);

/* Returns true if untrusted `times` are well formed, and all write times in them are known and
 * committed. */
bool model_cell_times_check(struct base_slice times);

/* Appends a copy of the new row or static row `row` of `table`, without its tombstones, in which
 * each cell has its time from the checked `times`. Cells are matched by column name and path, and
 * list elements by their order. A cell without a match takes the latest times of its column, or
 * else of the row.
 *
 * The result replaces the live row `stored`, but hides nothing that is newer than that row, so a
 * later copy can still keep its write times. Either row and the result may be empty. Fails with
 * CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_cell_times_apply(const struct model_table *table, struct base_slice times,
                                     struct base_slice row, struct base_slice stored, int64_t now_s,
                                     struct base_buf *out);

#endif
