/* What the schema snapshot of a cassandra:// client lacks of its server's schema
 * (docs/design/copy.md). These functions block, and run on the session's thread. */
#ifndef NODE_QUERY_VERDICTS_H
#define NODE_QUERY_VERDICTS_H

#include "node/client.h"

/* The result of a statement. Column c of row r is cells[r * width + c]. A null is empty. */
struct node_rows {
    struct base_slice *cells;
    size_t count;
};
/* Runs a statement with a small result, and keeps its first `width` columns in `arena`. Returns the
 * statement's errors, or CORRUPT if it has fewer columns. On failure, *out has no rows. */
BASE_MUST int node_fetch_rows(struct node_session *session, const char *text, int consistency,
                              size_t width, struct base_arena *arena, struct node_rows *out,
                              struct base_err *err);

/* An object that the snapshot lacks, or has without some of its options. */
struct node_verdict {
    struct base_slice keyspace, kind, name; /* as in a row of DESCRIBE */
    /* The table itself, or that of an index or view. It is empty for other objects. */
    struct base_slice table;
    bool is_missing;
    bool has_rows;      /* the object is a table or a view */
    const char *reason; /* why it is missing, or else the names of the options that it lacks */
};
/* Receives a verdict, which is valid during the call. An error ends the listing. */
typedef int node_verdict_fn(void *ctx, const struct node_verdict *verdict, struct base_err *err);

/* Refreshes the snapshot, compares it with the server's DESCRIBE, and calls `each` for every such
 * object of `keyspace`, or of all keyspaces if that is empty. Does nothing unless 
 * node_is_cql_only(). Returns the errors of DESCRIBE and of `each`. */
BASE_MUST int node_list_verdicts(struct node_session *session, struct base_slice keyspace,
                                 node_verdict_fn *each, void *ctx, struct base_err *err);

#endif
