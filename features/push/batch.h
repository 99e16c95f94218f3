/* Batches, the form in which a device sends rows to a Ringlet cluster (docs/formats/push_batch.md).
 *
 * A batch is the first bound value of a QUERY message with the text PUSH_BATCH_REQUEST. The result
 * has one row with one blob, which is empty if the batch was written, and otherwise gives the
 * reason for which its rows are at fault. Those were not written, and a second row may list
 * those rows (cql_rows.faults). Any other failure is an error
 * of the native protocol, and a server that does not know the request returns a syntax error.
 *
 * The functions are thread-safe and do no I/O. */
#ifndef FEATURES_PUSH_BATCH_H
#define FEATURES_PUSH_BATCH_H

#include "cql/modify/rows.h"
#include "features/push/receipt.h"

#define PUSH_BATCH_REQUEST "RINGLET PUSH 2"
/* The request of release 0.5.0. A node refuses it, because after a syntax error that device would
 * send CQL, whose writes are not synced. */
#define PUSH_RETIRED_REQUEST "RINGLET PUSH"

/* Returns the reason why rows cannot be pushed from or to `table`, or NULL if they can. The reason
 * is a static clause that begins with "it" or "its". */
const char *push_table_get_refusal(const struct model_table *table);
/* Returns the greatest ID of a column that has taken the name of a dropped one, or 0. Its values
 * are copies, like the rows of a rebuilt table. */
uint32_t push_table_find_replacing_column(const struct model_table *table);

/* Appends the batch of `count` encoded mutations, which may be in any order and may repeat a row.
 * They have the column IDs of `table`, which is the target's table as far as the client knows it.
 * The server matches the columns by name. The table IDs and the epochs are ignored.
 *
 * Returns INVALID for a partition or range deletion, CORRUPT, LIMIT if the batch does not fit in
 * `out`, or NOMEM. The length of `out` is then unchanged. */
BASE_MUST int push_batch_encode(const struct model_table *table, struct base_slice mutations,
                                size_t count, struct base_buf *out, struct base_err *err);

/* A batch whose header has been read. The slices borrow from its bytes. */
struct push_batch {
    struct base_slice keyspace, name;
    uint64_t size;     /* a bound on the bytes of the decompressed body, and of the decoded rows */
    uint64_t size_max; /* the caller's limit on `size` */
    uint64_t body_len;
    struct base_slice compressed;
    struct cql_rows rows; /* decodes the body, for cql_prepare_rows() */
};

/* Reads the header of an untrusted batch, in constant time. Returns INVALID if it is malformed or
 * has another version.
 *
 * The body is decoded when out->rows is executed. That fails with INVALID if the body is malformed
 * or its columns differ from the table's, and with a row fault if `size` exceeds `size_max`. */
BASE_MUST int push_batch_open(struct base_slice bytes, size_t size_max, struct push_batch *out,
                              struct base_err *err);

#endif
