/* The reads that a transaction has made in a cluster without a fence (docs/decisions/0116). A
 * migration that replaces their table repeats them under the fence, and so learns whether they have
 * missed a write. All functions run on the session's thread. */
#ifndef NODE_SESSION_PAST_READS_H
#define NODE_SESSION_PAST_READS_H

#include "base/arena.h"
#include "model/row/read.h"

struct node_session;
struct nodei_columns;

/* Repeats the transaction's reads of a table and of its views, on all replicas and without the
 * transaction's writes. The session must hold the table's fence. Returns CONFLICT if a read has
 * another result, INVALID if one cannot be repeated, or the error of a read. */
BASE_MUST int node_repeat_reads(struct node_session *session, struct base_uuid table_id,
                                struct base_err *err);

/* Precedes the writes that fill a new column outside the transaction, under the table's fence. They
 * then neither change nor end what the transaction has recorded of its reads. A call with the
 * `column_id` 0 must follow them. (read_record.c) */
void node_txn_set_filling(struct node_session *session, struct base_uuid table_id,
                          uint32_t column_id);

/* For the rest of node/. */

/* A command, and the committed rows that its reader has consumed. read_record.c adds the rows. */
struct nodei_past_read {
    struct nodei_past_read *earlier;
    struct model_read cmd;
    const struct nodei_columns *columns; /* those that the digest covers */
    uint64_t digest, row_count;          /* of the first live rows, up to `row_count_max` */
    uint64_t row_count_max;
    bool has_ended; /* the reader has seen that there are no more rows */
};

/* Returns a past read without rows in `arena`, with a deep copy of `cmd`, and adds its approximate
 * size to *size_bytes. Returns NULL if memory is exhausted, or if `cmd` is a vector search, whose
 * result is approximate. */
struct nodei_past_read *nodei_past_read_new(struct base_arena *arena, const struct model_read *cmd,
                                            size_t *size_bytes);

#endif
