/* The times of a whole row (times.h). */
#include "model/row/times.h"

bool model_row_get_times(struct base_slice encoded, int64_t *expires_s, int64_t *writetime_us)
{
    struct model_row head;
    struct model_cell cell;
    int n;
    *expires_s = MODEL_EXPIRY_UNKNOWN;
    *writetime_us = MODEL_TS_UNKNOWN;

    if (encoded.len == 0 || !model_row_decode(encoded, &head))
        return encoded.len == 0;

    if (model_row_liveness_ts(&head) > MODEL_TS_UNKNOWN) {
        *expires_s = head.flags & MODEL_ROW_LIVENESS_TTL ? head.expires_s : MODEL_EXPIRY_NEVER;
        *writetime_us = head.row_ts;
        if (head.flags == MODEL_ROW_LIVENESS)
            return true; /* no cell expires or has another timestamp */
    }

    /* Over cassandra://, an inherited expiry can come out a second late. The next UPDATE must not
     * inherit that second. */
    const int64_t error_s = model_row_liveness_ts(&head) == MODEL_TS_UNKNOWN;
    struct model_cells it = model_cells_begin(&head);
    while ((n = model_cells_next(&it, &cell)) > 0) {
        if (!model_cell_is_live(&cell) || cell.ts == MODEL_TS_UNKNOWN)
            continue;
        const int64_t until_s =
            cell.flags & MODEL_CELL_EXPIRING ? cell.local_s : MODEL_EXPIRY_NEVER;
        if (until_s - error_s > *expires_s || until_s == *expires_s - error_s)
            *expires_s = until_s;
        *writetime_us = cell.ts > *writetime_us ? cell.ts : *writetime_us;
    }
    return n == 0;
}
