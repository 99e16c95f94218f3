/* What the rest of node/ uses of the local and the cluster backend, beside their tables. */
#ifndef NODE_BACKEND_BACKENDS_H
#define NODE_BACKEND_BACKENDS_H

#include "model/page/command.h"
#include "node/backend/backend.h"

struct nodei_write_call;
struct repl_transaction;
struct repl_write;

/* Closes the stream, frees its memory and zeroes it. (pages.c) */
void nodei_stream_fini(struct node_stream *stream);

/* node_backend.availability_ttl_ns where a check needs no network round trip. */
#define NODEI_LOCAL_AVAILABILITY_TTL_NS UINT64_C(100000000)

static inline int nodei_backend_wait(const struct node_backend *backend, struct node *node,
                                     const struct node_session *session, struct base_err *err)
{
    return backend->wait ? backend->wait(node, session, err) : BASE_OK;
}

extern const struct node_backend nodei_backend_local; /* standalone store (backend_local.c) */
extern const struct node_backend
    nodei_backend_cluster; /* member or coordinator-only node (backend_cluster.c) */

/* Another process: the owner of a data directory, or a node that serves a role. (pages.c) */

/* A read whose pages are requested with an encoded model_command. The server keeps nothing between
 * requests, so each names the position to resume from. This is the first member of the backend's
 * own struct, and only the session's thread uses it. */
struct nodei_remote_read {
    struct node_pages pages;
    struct node_session *session;
    struct model_command command;          /* for the next page */
    struct base_buf request, responses[2]; /* the backend uses these as it needs */
    struct base_buf after;                 /* storage for the position in `command` */
    uint32_t *columns;                     /* storage for the columns of a projected command */
    size_t column_cap;
};
/* Allocates a zeroed struct of `size` bytes, and initializes the struct nodei_remote_read with
 * which it begins. Returns NULL if memory is exhausted. ops->free must be
 * nodei_remote_read_free(). */
void *nodei_remote_read_new(struct node_session *session, const struct node_pages_ops *ops,
                            size_t size);
void nodei_remote_read_free(struct node_pages *pages);
/* If `may_project` is set, makes the command ask for only the values that it needs, unless those
 * are all. They include those of its filters, which the client applies again. Then chooses whether
 * the pages may have columnar blocks. */
void nodei_remote_read_project(struct nodei_remote_read *r, const struct model_table *table,
                               bool may_project);
/* Validates a received page and sets *end. Returns NOMEM, or CORRUPT with the text `malformed`. */
BASE_MUST int nodei_remote_read_validate(const struct nodei_remote_read *r, struct base_slice page,
                                         const char *malformed, struct model_page_end *end,
                                         struct base_err *err);
/* Makes the next page start after `end`. Returns NOMEM on failure. */
BASE_MUST int nodei_remote_read_advance(struct nodei_remote_read *r,
                                        const struct model_page_end *end, struct base_err *err);
/* Frees each response that occupies more than `size_max` bytes. A connection keeps many closed
 * reads, which must not each retain a large page. */
void nodei_remote_read_trim(struct nodei_remote_read *r, size_t size_max);

/* A standalone store. */

/* Evaluates spec->condition on the rows that the session sees. If it holds, passes the mutation to
 * node_write; otherwise returns CONDITION. The caller prevents or detects concurrent changes. */
BASE_MUST int nodei_evaluate_and_write(struct node_session *session,
                                       const struct node_write_request *write,
                                       struct base_err *err);
/* Writes mutations to a standalone store as one commit log group. They must already include any
 * materialized view updates. */
BASE_MUST int nodei_store_write(struct node_session *session, struct base_slice mutations,
                                size_t mutation_count, bool durable, struct base_err *err);
/* Applies a schema change to a standalone store, without locking a table. Returns STALE if a
 * prepared transaction has reserved the next change, unless `is_prepared` says that this is it. */
BASE_MUST int nodei_change_local_schema(struct node *node, const struct model_change *change,
                                        bool is_prepared, struct base_err *err);
/* Writes `spec` to a standalone store, in one group with the materialized view updates that it
 * causes. */
BASE_MUST int nodei_write_with_views(struct node_session *session, const struct model_write *spec,
                                     bool durable, struct base_err *err);
/* Returns OK once the materialized view of a standalone store is complete. An unfinished build is
 * resumed on the caller's thread, which must be outside the store; a build in another thread is
 * awaited. Otherwise returns the error that stopped the build, or UNAVAILABLE in a secondary
 * instance. A view that was dropped counts as complete. */
BASE_MUST int nodei_build_view(struct node *node, struct base_uuid view_id, struct base_err *err);
/* Completes or discards the Paxos rounds that a node has left in the store. A standalone owner
 * calls it after recovery, before it serves any request. Returns CORRUPT, or the error of a read or
 * a write. (node/serial/leftover_commits.c) */
BASE_MUST int nodei_complete_leftover_commits(struct node *node, struct base_err *err);

/* A cluster. */

/* Waits until the node serves requests, for at most the metadata timeout. Returns UNAVAILABLE or
 * INTERRUPTED on failure. `session` may be NULL. */
BASE_MUST int nodei_cluster_wait(struct node *node, const struct node_session *session,
                                 struct base_err *err);
/* Fetches the members' liveness again after a request of a coordinator-only node has found too few
 * replicas. Such a node learns liveness from its contact points, so a replica that it considers
 * dead may be back. Blocks for about a second at most. Returns true if the request should be
 * repeated. Returns false on a cluster member, after an interrupt, and if the fetch has not ended
 * in time. */
bool nodei_refresh_liveness(struct node_session *session);
/* Does the same after a write has failed with `rc`, which is UNAVAILABLE or TIMEOUT. If it returns
 * true, the caller must repeat the write, because the failure has been removed from the metrics. */
bool nodei_prepare_write_retry(struct node_session *session, int rc);
/* Releases the session's reference to its reusable write request. `call` may be NULL. */
void nodei_write_call_free(struct nodei_write_call *call);
/* Returns the consistency level at which to execute a read. For a transactional table that is
 * SERIAL for one partition and at least QUORUM for several, whatever the client requested. */
int nodei_get_read_consistency(const struct model_table *table, const struct model_read *cmd,
                               int consistency);
/* Appends a read to those that node_backend.submit_reads will start. */
struct nodei_read_group;
void nodei_group_add(struct nodei_read_group *group, struct node_pages *pages);
/* Records for node_max_grouped_reads() whether a grouped read has ended with one small page. */
void nodei_group_note_result(struct nodei_read_group *group, struct base_uuid table_id,
                             bool is_small);
/* Receives the first page if it is still in flight, and keeps it or the error for the reader. */
void nodei_pages_receive_early(struct node_pages *pages);
/* Compares two struct model_mutation by table and partition key, for qsort(). */
int nodei_compare_partitions(const void *a, const void *b);
/* Starts a write like repl_write_start, but runs an unconditional write to a transactional table as
 * a transaction. Call on the loop thread. */
void nodei_write_start(struct node_cluster *cluster, struct repl_write *write);
/* Call from the write's `done`. Replaces a failure by INVALID if one of its tables was dropped. */
void nodei_write_check_dropped(struct node *node, struct repl_write *write);
/* Does the same for a transaction. */
void nodei_transaction_check_dropped(struct node *node, struct repl_transaction *transaction);
/* Runs a transaction on the loop thread and waits for it. Used by nodei_backend_cluster. */
BASE_MUST int nodei_transact_in_cluster(struct node_session *session,
                                        struct model_transaction *spec, struct base_err *err);

#endif
