/* Ranked reads, whose rows are wanted in the order of a rank (docs/design/reads.md#ranked-reads).
 *
 * A rank is a byte string that is computed from a row and compared with memcmp(). No rank is a
 * prefix of another, so the ranks of several orders can be concatenated into a sort key.
 *
 * Stores, replicas and pages keep their key order. A command's rank limit merely permits them to
 * omit the rows that are not among the first, and any of them may ignore it. The reader sorts what
 * it receives (model/row/ranking.h). Nothing here does I/O or is thread-safe. */
#ifndef MODEL_ROW_RANK_H
#define MODEL_ROW_RANK_H

#include "model/row/nearest.h"
#include "model/row/read.h"
#include "model/type/type.h"

/* The order of a scalar column's values. As in SQL, NaN and the empty value of a type other than a
 * string count as null, null is the smallest value, and -0.0 equals 0.0. */
struct model_order {
    uint32_t column; /* id */
    bool descending;
    /* If not NULL, the column holds vectors, which are ordered by their distance from this query.
     * Unusable vectors count as null, and `descending` must be false. */
    const struct model_nearest *nearest;
};
/* Returns whether the order is that of a vector search that may miss rows. */
static inline bool model_order_is_approximate(const struct model_order *order)
{
    return order->nearest && order->nearest->effort != MODEL_EFFORT_EXACT;
}
#define MODEL_RANK_NULL 0x2E      /* the ascending rank of null, which precedes every index term */
#define MODEL_RANK_DISTANCE_LEN 9 /* bytes in the rank of a usable vector */

/* Permits a read to omit a row if it returns `count` live rows that match the command's filters and
 * whose rank is no greater. In an approximate order, those rows need only be the nearest that an
 * index has found. The command must request the order's column. A vector search always sets
 * `omits_nulls`. */
struct model_rank_limit {
    const struct model_table *table; /* not sent to other processes */
    struct model_order order;
    uint32_t count;   /* from 1 to MODEL_RANK_COUNT_MAX */
    bool keeps_ties;  /* the rank of those `count` rows must be strictly smaller */
    bool omits_nulls; /* rows whose value is null do not count, and may always be omitted */
};
#define MODEL_RANK_COUNT_MAX 16384u
/* A store that applies a limit returns at most this many rows beyond its count, such as ties. */
#define MODEL_RANK_EXTRA_ROWS_MAX 4096u

/* Returns whether rows can be ranked by the values of the column, which may be NULL. */
bool model_rank_supports(const struct model_column *column);
/* These return whether a serialized value ranks as null, and whether it is 0.0 or -0.0. */
static inline bool model_rank_is_null(const struct model_type *type, struct base_slice value)
{
    if (type->kind == MODEL_TYPE_DOUBLE && value.len == sizeof(double))
        return base_get_be64(value.data) << 1 > UINT64_C(0x7FF0000000000000) << 1;
    if (type->kind == MODEL_TYPE_FLOAT && value.len == sizeof(float))
        return base_get_be32(value.data) << 1 > UINT32_C(0x7F800000) << 1;
    return value.len == 0 && !model_type_is_string(type);
}

static inline bool model_rank_is_signed_zero(const struct model_type *type, struct base_slice value)
{
    if (type->kind == MODEL_TYPE_DOUBLE && value.len == sizeof(double))
        return base_get_be64(value.data) << 1 == 0;
    return type->kind == MODEL_TYPE_FLOAT && value.len == sizeof(float) &&
           base_get_be32(value.data) << 1 == 0;
}

/* Sets *value to the serialized value of a scalar or vector column in an encoded row. Its `data` is
 * NULL if it ranks as null. It borrows from the row or from `scratch`, whose contents are replaced.
 * Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_rank_get_value(const struct model_table *table,
                                   const struct model_column *column,
                                   const struct model_live_row *row, struct base_buf *scratch,
                                   struct base_slice *value);
/* Sets *value to the value of a vector column in one encoded version of a row, or to an empty slice
 * if the cell is missing or a tombstone. Fails with CORRUPT. */
BASE_MUST int model_rank_get_vector(uint32_t column, struct base_slice row,
                                    struct base_slice *value);
/* Appends the row's rank to `out`, and sets *is_null. Fails like model_rank_get_value(), or with
 * INVALID if the table has no such supported column. */
BASE_MUST int model_rank_put(const struct model_table *table, const struct model_order *order,
                             const struct model_live_row *row, struct base_buf *scratch,
                             struct base_buf *out, bool *is_null);

/* A copy of an encoded row and its sort key. */
struct model_top_entry {
    struct base_slice key;
    struct model_live_row row; /* zeroed if only the key was added */
    uint8_t bytes[];
};
/* Keeps the `count_max` entries with the smallest keys. Initialize it by setting only the two
 * limits, which must be positive. */
struct model_top {
    uint64_t count_max;
    size_t bytes_max;
    struct model_top_entry **entries; /* a heap if there are `count_max`, until they are sorted */
    size_t count, cap, bytes;
};
/* Offers a key and its row, which may be NULL. Fails with NOMEM, or with LIMIT if the entries would
 * exceed `bytes_max`, and then changes nothing. */
BASE_MUST int model_top_add(struct model_top *top, struct base_slice key,
                            const struct model_live_row *row);
/* Sorts the entries by ascending key. Nothing may be added afterwards if there are `count_max`. */
void model_top_sort(struct model_top *top);
/* Returns whether the sorted entries include the key. */
bool model_top_contains(const struct model_top *top, struct base_slice key);
/* Sorts entries whose keys are a pkey followed by a ckey, which may be empty, and appends the
 * distinct, non-empty ones to `out` in the form of model_read.row_keys. Fails with NOMEM or
 * LIMIT. */
BASE_MUST int model_top_put_row_keys(struct model_top *top, struct base_buf *out);
/* Frees the entries and keeps the limits. */
void model_top_clear(struct model_top *top);

#endif
