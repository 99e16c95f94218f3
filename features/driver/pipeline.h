/* A pipeline is a single connection to a cluster, for a client that writes over a slow or
 * unreliable network (features/push/).
 *
 * Unlike the session backend, it uses only the hosts of its URL, reads neither the topology nor the
 * whole schema, pipelines its writes, and never reads the local wall clock. A request times out
 * after the location's timeout, 10 s by default, plus one second for each 5 KB of its size. Any
 * failure of the network closes the connection. One thread may use a pipeline at a time. */
#ifndef FEATURES_DRIVER_PIPELINE_H
#define FEATURES_DRIVER_PIPELINE_H

#include <sys/types.h>

#include "base/arena.h"
#include "features/driver/client/client.h"
#include "node/client.h"

struct model_schema;

/* A server closes the connection after a larger request, unless its default limit was raised. */
#define DRIVER_PIPELINE_REQUEST_BYTES_MAX (CQL_WIRE_FRAME_SIZE_MAX_DEFAULT - 1024)
#define DRIVER_PIPELINE_SIZE_MESSAGE "the row exceeds the native protocol's limit of 16 MiB"

struct driver_pipeline {
    /* The caller sets these members, zeroes the others, and keeps their referents alive. */
    const struct node_location *location;
    struct node_credentials credentials;
    bool (*is_interrupted)(void *ctx); /* may be NULL */
    void *ctx;
    bool is_copying; /* driver_pipeline_query() sends CQL_COPY_KEY */

    struct base_uuid schema_version; /* as of the latest driver_pipeline_sync() */
    uint64_t connection_count;       /* the number of connections that have been opened */
    size_t host; /* modulo their number, the endpoint that is tried first; it only grows */

    /* The remaining members are private. */
    struct driver_connection connection;
    pid_t pid; /* of the process that has opened `connection`; 0 if it is closed */
    struct base_uuid refused_version; /* the schema under which all hosts have refused a request */
    int64_t clock_offset_us;
    struct base_arena prepared_arena;
    struct driveri_pipeline_statement *prepared;
};

/* Closes the connection, if there is one. The pipeline then holds no resources. */
void driver_pipeline_close(struct driver_pipeline *pipeline);
bool driver_pipeline_is_open(const struct driver_pipeline *pipeline);
/* Reads the server's clock and schema version in one round trip. If there is no connection, or if
 * that has broken, it first connects to the first host that responds. Returns UNAVAILABLE,
 * UNAUTHORIZED, CONFIG, INTERRUPTED, or the errors of driver_pipeline_query(). */
BASE_MUST int driver_pipeline_sync(struct driver_pipeline *pipeline, struct base_err *err);
/* Decides whether to repeat an idempotent operation that has ended with `rc`, and whose first
 * attempt began while pipeline->host was `first_host`. If so, it closes the connection, so that
 * driver_pipeline_sync() connects to the next host, and returns true. Each host gets one
 * attempt. */
bool driver_pipeline_fail_over(struct driver_pipeline *pipeline, int rc, size_t first_host);
/* Returns the server's present time in microseconds since 1970, extrapolated from the latest
 * driver_pipeline_sync(). It is behind by at most that round trip and a millisecond. */
int64_t driver_pipeline_get_time_us(const struct driver_pipeline *pipeline);

/* Executes a query once on the open connection. *reply is allocated in `arena`. Returns the
 * translated error of the server, or that of the connection. */
BASE_MUST int driver_pipeline_query(struct driver_pipeline *pipeline, struct base_arena *arena,
                                    const struct cql_query *query, struct driver_reply *reply,
                                    struct base_err *err);
/* Appends the CREATE TABLE of a table of a snapshot, in the form in which the open connection's
 * server keeps its definition. Returns NOMEM or LIMIT. */
struct model_table;
BASE_MUST int driver_pipeline_describe_table(const struct driver_pipeline *pipeline,
                                             const struct model_table *table, struct base_buf *out);

/* Writes encoded mutations of the tables in `schema` as CQL, with their timestamps and the TTLs
 * that remain by the server's clock. They must have no counters and no elements of lists. After an
 * error, any of them may have been applied.
 *
 * Sets *is_refused if the server has answered a write with the error code INVALID, or if a
 * statement exceeds the protocol's default limit. Returns STALE if the server has discarded a
 * prepared statement, as it does after a schema change. The call may then be repeated.
 *
 * If `faults` is not NULL, each mutation must have one row. A row that the server refuses is then
 * no error, but is appended to that list (cql_rows_put_fault()), and the others are written. */
BASE_MUST int driver_pipeline_write(struct driver_pipeline *pipeline, struct model_schema *schema,
                                    struct base_slice mutations, int consistency, bool *is_refused,
                                    struct base_buf *faults, struct base_err *err);

/* Replaces the reference at *schema with a snapshot that also has the object which the first
 * statement of `text` creates. A table gets the ID `id`. Returns the errors of parsing and
 * analyzing the statement, and then leaves *schema unchanged. (schema.c) */
BASE_MUST int driver_schema_add_object(struct model_schema **schema, struct base_slice keyspace,
                                       struct base_uuid id, struct base_slice text,
                                       struct base_err *err);

#endif
