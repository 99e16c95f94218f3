/* The rows that a transaction has written, by their keys. All functions run on the session's
 * thread, and may fail as nodei_txn_open_source() does. */
#ifndef NODE_BUFFER_WRITTEN_ROWS_H
#define NODE_BUFFER_WRITTEN_ROWS_H

#include "model/row/rank.h"

struct node_session;

#define NODEI_ROW_KEYS_BYTES_MAX ((size_t)2 << 20) /* the keys that one read should list */

/* Sets *is_written to whether a write of the transaction affects a row of the command's table or,
 * if `ckey` is empty, any part of the partition. */
BASE_MUST int nodei_test_written(struct node_session *session, const struct model_read *read,
                                 struct base_slice pkey, struct base_slice ckey, bool *is_written,
                                 struct base_err *err);
/* Adds a key for each row that the transaction has written within `cmd`. A key is a pkey followed
 * by a ckey, or only a pkey if a write affects the whole partition. Fails like model_top_add(). */
BASE_MUST int nodei_add_written_rows(struct node_session *session, const struct model_read *cmd,
                                     struct model_top *written, struct base_err *err);
/* Appends the keys of all rows that the transaction has written within `cmd` to `out`, in the form
 * of model_read.row_keys. Returns LIMIT if they are too many for one read. */
BASE_MUST int nodei_list_written_rows(struct node_session *session, const struct model_read *cmd,
                                      struct base_buf *out, struct base_err *err);
/* Implements nodei_txn_open_source() for a command with `row_keys`. It opens the writes of each
 * partition when it gets there, so the transaction must not change before *out is closed. Returns
 * NOMEM on failure. */
BASE_MUST int nodei_open_writes_by_key(struct node_session *session, const struct model_read *cmd,
                                       struct model_source **out, struct base_err *err);

#endif
