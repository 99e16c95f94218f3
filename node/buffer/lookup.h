/* Index lookups, ranked reads and vector searches in a transaction that has written to the table
 * (docs/design/sql.md). All functions run on the session's thread. */
#ifndef NODE_BUFFER_LOOKUP_H
#define NODE_BUFFER_LOOKUP_H

#include "model/row/read.h"

struct node_session;
struct node_stream;

/* Returns true if nodei_open_lookup() may serve the command. */
bool nodei_may_look_up(const struct model_table *table, const struct model_read *cmd);
/* Opens `stream`, which must be zeroed except for its recorder, with the live rows of `cmd` as the
 * transaction sees them. There may be further rows, which fail the filters. `table` and `cmd` must
 * outlive the stream, which is closed with nodei_stream_fini(). Leaves stream->source NULL after a
 * failure, and if the backend must execute `cmd` as usual. */
BASE_MUST int nodei_open_lookup(struct node_session *session, const struct model_table *table,
                                const struct model_read *cmd, int consistency,
                                struct node_stream *stream, struct base_err *err);

#endif
