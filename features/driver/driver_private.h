/* Declarations shared by the files of the foreign cluster backend, which runs a session's reads and
 * writes on a remote cluster by sending it CQL over the native protocol. */
#ifndef FEATURES_DRIVER_DRIVER_PRIVATE_H
#define FEATURES_DRIVER_DRIVER_PRIVATE_H

#include "base/arena.h"
#include "base/container/hash_table.h"
#include "features/driver/client/control.h"
#include "features/driver/client/probes.h"
#include "features/driver/driver.h"
#include "model/row/read.h"
#include "node/backend/backend.h"

struct model_mutation;

enum {
    DRIVERI_BATCH_STATEMENTS_MAX = 65535, /* the protocol's count has 16 bits */
    DRIVERI_KEYS_AHEAD = 64,              /* partitions per SELECT; Cassandra advises at most 100 */
    DRIVERI_PASSWORD_SIZE = 256,
};

/* What the server's guardrails permit in a SELECT, as far as is known (guardrails.c). */
struct driveri_select_limits {
    uint32_t page_rows;     /* at most INT32_MAX */
    uint32_t in_values;     /* a power of two, at most DRIVERI_KEYS_AHEAD */
    bool forbids_filtering; /* ALLOW FILTERING is refused */
};

/* Statement builder (statement.c). A statement is CQL text plus one value for each bind marker. */
struct driveri_value_ref { /* location of a bound value in `bytes` */
    size_t at, len;
    enum cql_value_state state;
};
struct driveri_statement {
    struct base_buf text, bytes;
    /* One entry for each bind marker, in order; `count` are in use. */
    struct driveri_value_ref *value_refs;
    size_t count, cap;
    size_t condition_count; /* conditions in the WHERE clause */
    size_t timestamp_at;    /* 1 + the index of the value of USING TIMESTAMP, or 0 */
    size_t group;           /* write.c sends the statements of one group together */
    /* Routing information, from the table and the partition that were appended last. */
    struct base_slice keyspace;
    int64_t token;
    bool has_token;
    bool counts;            /* modifies a counter table */
    bool is_non_idempotent; /* not idempotent: changes a counter or writes list elements */
    bool is_relayed;        /* it is NODE_RELAY_REQUEST, whatever its `text` */
    int rc;                 /* first error while building: NOMEM or LIMIT */
};
void driveri_statement_init(struct driveri_statement *s);
void driveri_statement_reset(struct driveri_statement *s);
void driveri_statement_fini(struct driveri_statement *s);
void driveri_put_text(struct driveri_statement *s, const char *text);
void driveri_put_name(struct driveri_statement *s, struct base_slice name);
void driveri_put_table(struct driveri_statement *s, const struct model_table *table);
/* Starts the next condition by appending WHERE or AND. */
void driveri_put_where(struct driveri_statement *s);
/* Appends a bind marker and copies its value into the statement. */
void driveri_put_value(struct driveri_statement *s, struct base_slice value, bool is_null);
/* Appends a bind marker for a value that is already in s->bytes. */
void driveri_put_value_ref(struct driveri_statement *s, struct driveri_value_ref ref);
void driveri_put_int(struct driveri_statement *s, int32_t value);
void driveri_put_bigint(struct driveri_statement *s, int64_t value);

/* Appends equality conditions for the encoded partition key `pkey`, and sets the statement's
 * routing token. (where.c) */
BASE_MUST int driveri_put_partition(struct driveri_statement *s, const struct model_table *table,
                                    struct base_slice pkey, struct base_err *err);
/* Consumes at most `max` entries of model_read.row_keys from `keys` and appends them as one IN
 * condition. Stores their number in *count. The table's partition key must have a single column. */
BASE_MUST int driveri_put_partitions(struct driveri_statement *s, const struct model_table *table,
                                     struct base_reader *keys, size_t max, size_t *count,
                                     struct base_err *err);
/* Appends conditions that select the clustering range. If CQL cannot express the range, returns
 * INVALID when `exact` is set, and otherwise selects a wider range. */
BASE_MUST int driveri_put_range(struct driveri_statement *s, const struct model_table *table,
                                const struct model_range *range, bool exact, struct base_err *err);
/* Sets *found to whether driveri_put_range() would widen one of the slices. Appends nothing. */
BASE_MUST int driveri_find_widened_slice(struct driveri_statement *s,
                                         const struct model_table *table,
                                         const struct model_slices *slices, bool *found,
                                         struct base_err *err);
/* Appends an IN condition on the clustering key. Each of the `count` ranges must be a single
 * row. */
BASE_MUST int driveri_put_rows(struct driveri_statement *s, const struct model_table *table,
                               const struct model_range *ranges, size_t count,
                               struct base_err *err);

/* Translation of a row's cells into CQL assignments (assignments.c). */
enum driveri_assignment_kind {
    DRIVERI_ASSIGN_VALUE,   /* c = ? */
    DRIVERI_ASSIGN_ENTRY,   /* c[?] = ? */
    DRIVERI_ASSIGN_FIELD,   /* c.field = ? */
    DRIVERI_ASSIGN_APPEND,  /* c = c + ?, also for counters */
    DRIVERI_ASSIGN_PREPEND, /* c = ? + c */
    DRIVERI_ASSIGN_REMOVE,  /* c = c - ? */
};
struct driveri_assignment {
    const struct model_column *column;
    enum driveri_assignment_kind assignment_kind;
    struct base_slice element; /* ENTRY: map key or list index; FIELD: field name */
    struct base_slice value;
    int64_t ts;
    int32_t ttl;
    bool is_null, is_done; /* write.c has already put the assignment into a statement. */
};
/* Tracks the list elements that one write has already added. A list element's position is a
 * time-based UUID, whose time is counted in ticks of 100 ns. */
struct driveri_list_ends {
    int64_t appended, prepended; /* outermost positions so far, in ticks; 0 if none */
};
/* Translates the cells of `row` into an array of *count assignments, allocated in `arena`, and
 * updates `ends`. Returns INVALID if CQL cannot express a cell, or STALE if its column or UDT field
 * no longer exists. */
BASE_MUST int driveri_build_assignments(struct base_arena *arena, const struct model_table *table,
                                        const struct model_row *row, int64_t now_s,
                                        struct driveri_list_ends *ends,
                                        struct driveri_assignment **out, size_t *count,
                                        struct base_err *err);
/* Appends the assignment to a SET clause, and records in `s` whether it changes a counter or is not
 * idempotent. */
void driveri_put_assignment(struct driveri_statement *s, const struct driveri_assignment *a);
/* Returns false if applying the assignment twice differs from applying it once. */
bool driveri_assignment_is_idempotent(const struct driveri_assignment *a);
/* Returns the TTL in seconds that makes a cell written at now_s expire at expires_s, between 1 and
 * `ttl`. Returns 0 if `ttl` is 0. */
int32_t driveri_ttl_left(int64_t now_s, int32_t ttl, int64_t expires_s);

/* Checks of buffered writes (write_checks.c): the backend's check_available and check_batch. */
struct driveri_batch_limits { /* from system_views.settings; sizes in bytes, SIZE_MAX if unknown */
    size_t data_size_max;     /* batch_size_fail_threshold */
    size_t message_size_max;  /* the lowest limit of a request or a mutation */
    const char *message_setting; /* the name of that limit */
    bool is_ringlet;             /* the server measures a batch by its encoded mutations */
    uint64_t expires_ms;         /* on the clock of driveri_now_ms() */
};
struct driveri_cached_probe { /* an availability probe that did not return UNAVAILABLE */
    uint64_t key;        /* hash of the keyspace, the level and the replicas that seem to be down */
    uint64_t expires_ms; /* on the clock of driveri_now_ms() */
};
BASE_MUST int driveri_check_available(struct node_session *session, const struct model_table *table,
                                      struct base_slice pkey, int consistency,
                                      struct node_availability *out, struct base_err *err);
BASE_MUST int driveri_check_batch(struct node_session *session, struct node_write_totals *tally,
                                  struct base_err *err);
/* Returns INVALID if a schema change has made a buffered write impossible. A read would not see
 * that write. Examines the buffer at most once for each schema. */
BASE_MUST int driveri_check_buffered_writes(struct node_session *session, struct base_err *err);
/* Translates a mutation without sending it, and adds the number of its statements and their bytes
 * in a BATCH request to the totals. Returns INVALID if CQL cannot express it. (write.c) */
BASE_MUST int driveri_measure_mutation(struct node_session *session,
                                       const struct model_mutation *mutation,
                                       size_t *statement_count, size_t *message_size,
                                       struct base_err *err);
/* Consumes mutations from `in` until they add up to `size_bytes`, and passes their statements, if
 * there are any, to `send`, which may reorder them. A statement's `group` is the number of bytes
 * that `in` had left before its mutation. TTLs count from `now_s`. Returns the errors of
 * the translation or the result of `send`. (write.c) */
BASE_MUST int driveri_translate_mutations(struct model_schema *schema, struct base_reader *in,
                                          size_t size_bytes, int64_t now_s,
                                          int (*send)(void *ctx,
                                                      struct driveri_statement *statements,
                                                      size_t count, struct base_err *err),
                                          void *ctx, struct base_err *err);
/* Returns the bytes that Apache Cassandra 5.0 counts against batch_size_fail_threshold for the
 * mutation, or 0 if its table is not in the schema. (data_size.c) */
size_t driveri_data_size(const struct model_schema *schema, const struct model_mutation *m);

/* The server's clock (clock.c). Its functions are thread-safe. */
struct driveri_clock {
    struct base_clock base; /* replaces the node's clock once it has `ops` */
    struct base_clock *own; /* the node's former clock */
    _Atomic int64_t low_us, high_us;
    int64_t observed_us; /* the monotonic time of those bounds; under ddl_mutex */
    _Atomic int64_t blind_us, conditional_us; /* no write of that kind was dated later */
};
struct driveri_client;
/* Takes the time that the server has just reported in response to a request of `sent_ns`. The
 * caller holds ddl_mutex. */
void driveri_clock_observe(struct driveri_client *f, uint64_t sent_ns, int64_t server_ms);
/* Sleeps until a write would be dated after those of the other kind that the client has made. */
void driveri_await_clock(struct driveri_client *f, bool is_conditional);
/* Call it when a blind write has got its timestamps, or a conditional write has ended. */
void driveri_note_write(struct driveri_client *f, bool is_conditional);

/* Connection pool (connections.c). */
struct driveri_pooled { /* a connection to one node, used by one thread at a time */
    struct node_pool_entry pooled;
    struct driver_connection c;
    size_t host; /* index into the cluster's hosts */
    char name[NET_HOST_SIZE];
    uint64_t released_ms;       /* when it became idle */
    bool has_request_in_flight; /* a request is in flight */
    bool is_broken;             /* a driver call failed, so further responses cannot be matched */
    char keyspace[MODEL_NAME_LEN_MAX + 1];
};
struct driveri_client {
    const struct node_location *location; /* borrowed from `node` */
    char password[DRIVERI_PASSWORD_SIZE];
    struct node *node;
    struct driver_cluster cluster;   /* the known nodes */
    struct base_hash_table prepared; /* by statement text; the newest entry is the valid one */
    atomic_size_t schema_host;       /* host with the newest schema, or DRIVER_NO_HOST for any */
    bool relays; /* the nodes serve relayed requests; set when the client opens */
    /* The cluster's ID if `relays` is set, and otherwise a hash of schema_version and truncated_at.
     * It is protected by ddl_mutex. */
    struct base_uuid version;
    struct driveri_clock clock;
    char ticket[CQL_TICKET_LEN + 1]; /* of the latest login; under the mutex of `pool` */

    /* The members from here on belong to one process. A forked child zeroes them. */
    struct node_pool pool;                    /* its mutex also protects `cluster` and `prepared` */
    struct driveri_batch_limits batch_limits; /* cached; under the mutex of `pool` */
    struct driveri_cached_probe cached_probes[64]; /* under the mutex of `pool` */
    /* read.c: the server has rejected WRITETIME of a multi-cell column (before Cassandra 5.0). */
    atomic_bool lacks_element_times;
    atomic_bool searches_at_one; /* the server has refused ANN OF at a higher level */
    struct driveri_select_limits select_limits; /* under the mutex of `pool` */
    atomic_bool has_select_limits;              /* a guardrail has set `select_limits` */
    /* How often a node has appeared or may have restarted, and 1 + that count before the last
     * successful check of durability (members.c). */
    _Atomic uint64_t arrival_count, polled_arrivals;
    /* Used by masks.c: */
    atomic_bool never_sends_masks;  /* the server is a Ringlet node, or checks no permissions */
    _Atomic uint64_t unmasked[256]; /* hashes of the tables on which UNMASK is in effect, or 0 */
    /* Used by topology.c: */
    pthread_mutex_t events_mutex;  /* Held by the thread that processes cluster events. */
    struct driver_control control; /* its connection is taken from `pool` */
    struct driver_probes probes;
    _Atomic uint64_t events_polled_ms;  /* When events were last processed. */
    _Atomic uint64_t first_response_ms; /* time of the first response to a statement, or 0 */
    /* Server events report every change that follows a check of the schema at or after this time.
     * UINT64_MAX while no events are received. */
    _Atomic uint64_t events_reliable_ms;
    /* Used by schema.c: */
    _Atomic uint64_t schema_asked_ms;  /* when the last successful check was sent */
    _Atomic uint64_t schema_polled_ns; /* when its response arrived */
    /* The following members are protected by ddl_mutex. */
    struct base_err schema_error; /* the error of the last check that failed */
    uint64_t schema_failed_ns;    /* when that check ended, or 0 */
};
struct driveri_connection_spec { /* requirements for a connection */
    struct driver_query_plan route;
    const struct node_session *session; /* checked for interrupts; may be NULL */
    bool without_keyspace;              /* no USE may have been executed on it */
    bool only_up;                       /* only nodes that are known to be up */
    bool only_first;                    /* only the node route.first, even if it seems to be down */
    int timeout_ms; /* replaces the timeout of the session or the location, unless 0 */
    int wait_ms;    /* is added to the timeout for the response */
};
/* Returns the timeout of a request for which neither its session nor its sender sets one. */
int driveri_get_default_timeout_ms(const struct driveri_client *f);
/* Returns true if a node other than `host` is up. The caller must hold the mutex of f->pool. */
bool driveri_has_other_live_host(const struct driveri_client *f, size_t host);
/* Sets `password` to the first line of the credentials' file, or else to their password, or else if
 * they allow it to $RINGLET_PASSWORD. Does nothing if the location has no user.
 * Returns UNAUTHORIZED, CONFIG, or the error of opening the file. */
BASE_MUST int driveri_read_password(const struct node_location *location,
                                    const struct node_credentials *credentials,
                                    char password[DRIVERI_PASSWORD_SIZE], struct base_err *err);
/* Calls driver_open() with the protocol version, the user and the TLS mode of `location` added to
 * `config`, and appends a remedy to a TLS or authentication error. */
BASE_MUST int driveri_connect(struct driver_connection *c, const struct node_location *location,
                              const char *password, struct driver_config config,
                              struct base_err *err);
/* Returns true if connecting to another node would not change the result. */
bool driveri_is_final_connect_result(int rc);
/* Takes an idle connection to the next node on wanted->route, or opens one, trying further nodes
 * after a failure. The caller returns it with driveri_connection_release(). Returns UNAVAILABLE if
 * no node can be reached. */
BASE_MUST int driveri_connection_take(struct driveri_client *f,
                                      struct driveri_connection_spec *wanted,
                                      struct driveri_pooled **out, struct base_err *err);
/* Takes an idle connection to `host`, or to any node for DRIVER_NO_HOST. With `without_keyspace`,
 * skips connections that have a current keyspace. Returns NULL if there is none. */
struct driveri_pooled *driveri_connection_take_idle(struct driveri_client *f, size_t host,
                                                    bool without_keyspace);
/* Removes a connection that the caller holds from the pool, closes it and frees it. */
void driveri_connection_free(struct driveri_client *f, struct driveri_pooled *conn);
/* Marks a node as suspected down and closes its idle connections. It receives no requests until it
 * has been reached again. */
void driveri_connection_suspect_host(struct driveri_client *f, size_t host);
/* Returns a connection to the pool. Closes it instead if a request is still in flight on it, which
 * abandons that request. */
void driveri_connection_release(struct driveri_client *f, struct driveri_pooled *conn);

/* Returns the node's monotonic clock in milliseconds. */
static inline uint64_t driveri_now_ms(const struct driveri_client *f)
{
    return base_clock_mono(f->node->clock).ns / 1000000u;
}
/* Processes pending cluster events and probe results, without waiting for the network and at most
 * once per millisecond. There is no event thread, so the thread that runs the next statement calls
 * this. (topology.c) */
void driveri_poll_events(struct driveri_client *f);
/* Records that a statement or a change feed has received a response. The control connection starts
 * shortly after the first one. */
void driveri_note_response(struct driveri_client *f);
/* Finds a node when none is known to be up: probes the untried nodes and stores the first that
 * responds in *host. A sole candidate is returned without a probe. Returns UNAVAILABLE or
 * INTERRUPTED on failure. */
BASE_MUST int driveri_find_live_host(struct driveri_client *f,
                                     struct driveri_connection_spec *wanted, size_t *host,
                                     struct base_err *err);
/* Discovers the cluster's members synchronously. Returns CONFIG if the configured data center does
 * not exist. */
BASE_MUST int driveri_discover(struct driveri_client *f, struct base_err *err);
/* Closes the control connection and cancels all probes. */
void driveri_stop_events(struct driveri_client *f);

/* Implements node_backend.request_sizes. (sizes.c) */
void driveri_request_sizes(struct node_session *session);

/* Statement execution (execute.c). */
struct driveri_request_options {
    int consistency;
    int32_t page_size; /* rows; 0 disables paging */
    struct base_slice paging_state;
    const struct node_session *session; /* checked for interrupts */
    bool once;         /* the request is not idempotent, so it must not be repeated */
    bool local_serial; /* use LOCAL_SERIAL for a lightweight transaction */
    int wait_ms;       /* is added to the timeout for the response */
    /* If not NULL, this is 0 or 1 + the host to prefer, and is set so for the host that responds.
     * Batches ignore it. */
    size_t *coordinator;
};
/* Sends a statement, preparing it if necessary, and does not wait for the response. On success,
 * *out is the connection to pass to driveri_receive(). */
BASE_MUST int driveri_send(struct driveri_client *f, const struct driveri_statement *s,
                           const struct driveri_request_options *options,
                           struct driveri_pooled **out, struct base_err *err);
/* Waits for the response to driveri_send(), retries as driver_retry() allows, and releases
 * the connection in all cases. The reply is allocated in `arena`. A server error is translated into
 * *err. Returns CLOSED if the connection broke, in which case the statement may or may not have
 * been executed. */
BASE_MUST int driveri_receive(struct driveri_client *f, struct driveri_pooled *conn,
                              const struct driveri_statement *s,
                              const struct driveri_request_options *options,
                              struct base_arena *arena, struct driver_reply *reply,
                              struct base_err *err);
/* Prepares `text` in the session's keyspace. The reply describes its bind markers and result
 * columns. */
BASE_MUST int driveri_describe(struct driveri_client *f, struct base_slice text,
                               struct node_session *session, struct base_arena *arena,
                               struct driver_reply *reply, struct base_err *err);
/* Returns the statement's values in the codec's format, or NULL if out of memory. The result is
 * `inline_values` if they fit there; otherwise the caller frees it. */
struct cql_value *driveri_convert_values(const struct driveri_statement *s,
                                         struct cql_value *inline_values, size_t inline_capacity);
/* Returns true if any of the statements is not idempotent. */
bool driveri_has_non_idempotent(const struct driveri_statement *statements, size_t count);
/* Executes the statements as one batch or, unless `logged` is set, as one for each group. Resends
 * it after a broken connection unless a statement has is_non_idempotent set or options->once marks
 * it as conditional. Returns UNKNOWN if the batch may or may not have been applied, and CONDITION
 * if its conditions did not hold. */
BASE_MUST int driveri_execute_batch(struct driveri_client *f,
                                    const struct driveri_statement *statements, size_t count,
                                    bool logged, const struct driveri_request_options *options,
                                    struct base_err *err);
/* Returns CONDITION if the reply to a conditional write says that it was not applied. */
BASE_MUST int driveri_check_applied(const struct driver_reply *reply, struct base_arena *arena,
                                    struct base_err *err);
/* Works like driveri_run_unprepared() for a schema change. If a node refuses it for a reason of its
 * own, the next one receives it. `session` may be NULL. */
BASE_MUST int driveri_run_ddl(struct driveri_client *f, const struct node_session *session,
                              const struct cql_query *query, const char *keyspace,
                              struct base_arena *arena, struct driver_reply *reply,
                              struct base_err *err);
/* Executes an unprepared query in `keyspace`, which may be empty, on a connection that meets
 * *wanted. The node that was used is the last one in wanted->route.tried. The query is sent only
 * once, so the outcome is unknown after CLOSED. */
BASE_MUST int driveri_run_unprepared(struct driveri_client *f,
                                     struct driveri_connection_spec *wanted,
                                     const struct cql_query *query, const char *keyspace,
                                     struct base_arena *arena, struct driver_reply *reply,
                                     struct base_err *err);
/* Like driveri_run_unprepared(), but tries the other nodes while the error is one that they might
 * not have. A query that is not idempotent is repeated only if it has certainly not been
 * executed. */
BASE_MUST int driveri_run_on_any_host(struct driveri_client *f,
                                      struct driveri_connection_spec *wanted,
                                      const struct cql_query *query, const char *keyspace,
                                      bool is_idempotent, struct base_arena *arena,
                                      struct driver_reply *reply, struct base_err *err);
/* Maps the result of a write that was sent. Returns UNKNOWN if no response arrived, or if the first
 * connection broke (`lost`) and the retry returned UNAVAILABLE. Otherwise returns `rc`. */
int driveri_write_outcome(int rc, bool lost, struct base_err *err);
/* Empties the client's cache of prepared statements. */
void driveri_clear_prepared_cache(struct driveri_client *f);

/* Runs an idempotent query on the node that has the newest schema, and retries if the connection
 * breaks. (schema.c) */
BASE_MUST int driveri_run_on_schema_host(struct driveri_client *f, const struct cql_query *query,
                                         const struct node_session *session,
                                         struct base_arena *arena, struct driver_reply *reply,
                                         struct base_err *err);
/* Works like driveri_run_on_schema_host(), but soon gives up a node that does not respond. */
BASE_MUST int driveri_run_schema_check(struct driveri_client *f, const struct cql_query *query,
                                       const struct node_session *session, struct base_arena *arena,
                                       struct driver_reply *reply, struct base_err *err);
/* Sets *out to the cluster's schema if that is newer than the node's. The caller holds ddl_mutex,
 * and f->relays is set. (relay.c) */
BASE_MUST int driveri_fetch_schema(struct driveri_client *f, const struct node_session *session,
                                   struct base_arena *arena, struct model_schema **out,
                                   struct base_err *err);
/* Asks the server for its schema_version, and reloads the snapshot if that has changed. Unless
 * `force` is set, it does not ask while an earlier answer is still valid (schema.c). After an
 * error the snapshot may be outdated, and the statement must not run. */
BASE_MUST int driveri_refresh_schema(struct node *node, const struct node_session *session,
                                     bool force, struct base_err *err);
/* Waits up to 10 s for schema agreement among the live nodes, then refreshes the schema. Call it
 * after executing DDL. */
BASE_MUST int driveri_refresh_after_ddl(struct node *node, const struct node_session *session,
                                        struct base_err *err);

/* SQL's definitions in comments (definitions.c). */
struct driveri_dropped_column { /* a row of system_schema.dropped_columns */
    const struct driveri_dropped_column *next;
    struct base_slice keyspace, table, name;
    int64_t dropped_ms;
};
bool driveri_has_definition(const struct model_table *table);
/* Sets *out to a table of a snapshot as Apache Cassandra stores it at `now_us`. It borrows from
 * `table` and `arena`. Returns NOMEM or LIMIT. */
BASE_MUST int driveri_pack_definition(struct base_arena *arena, const struct model_table *table,
                                      int64_t now_us, struct model_table *out);
/* Does the reverse for the *table of a CREATE, whose constraints it appends to `script` as
 * statements. Returns NOMEM or LIMIT. */
BASE_MUST int driveri_unpack_definition(struct base_arena *arena,
                                        const struct driveri_dropped_column *dropped,
                                        const struct model_table **table, struct base_buf *script);

/* Implements node_backend.change. (ddl.c) */
BASE_MUST int driveri_change_schema(struct node *node, const struct model_change *change,
                                    struct base_err *err);
/* Appends a statement that has the same effect and keeps the table's definition, unless the server
 * can have the statement as it is. Sets *is_needless if it has no effect, since the server could
 * refuse its CHECK even then. */
struct cql_statement;
BASE_MUST int driveri_rewrite_ddl(struct node_session *session,
                                  const struct cql_statement *statement, struct base_buf *text,
                                  bool *is_needless, struct base_err *err);

/* The result columns of a SELECT (select.c), in order: `key_count` partition key columns, the
 * clustering columns, and the other columns by id. */
struct driveri_selected {
    const struct model_column *column;
    bool times;     /* followed by its WRITETIME and TTL */
    bool is_masked; /* set by read.c */
};
struct driveri_selection {
    struct driveri_selected *items;
    /* Values per result row, including those of WRITETIME and TTL. */
    size_t count, key_count, cell_count;
    /* The read has no slices, so SELECT DISTINCT fetches only partition keys and static columns. */
    bool statics_only;
};
/* Chooses the selection for `cmd`, allocated in `arena`. With cmd->times it includes WRITETIME and
 * TTL of single-cell columns and, if `element_times` is set, of multi-cell columns. NOMEM. */
BASE_MUST int driveri_select_columns(struct base_arena *arena, const struct model_table *table,
                                     const struct model_read *cmd, bool element_times,
                                     struct driveri_selection *out);
/* Position of the next SELECT within a read command, which may need several. */
struct driveri_select_position {
    size_t slice;            /* next slice; returns to 0 after the last */
    struct base_reader keys; /* remaining entries of cmd->row_keys */
    size_t keys_max;         /* maximum number of keys per SELECT */
    size_t key_count;        /* number of keys in the latest SELECT */
    bool fetches_static_row; /* select any one row of the partition, for its static columns */
    bool is_search;          /* ANN OF will follow, so the SELECT must end with its WHERE clause */
    bool selects_one_row;    /* each entry of `keys` is a row, which gets a SELECT of its own */
};
/* Returns true if Cassandra's storage-attached index finds every value in a range of this type. */
bool driveri_has_indexed_ranges(const struct model_type *type);
/* Returns true if storage-attached indexes answer all filters of `cmd`, as ANN OF requires. */
bool driveri_has_only_attached_filters(const struct model_table *table,
                                       const struct model_read *cmd);
/* If `cmd` is a vector search that the server's index can serve, waits for the nearest rows' keys
 * and sets cmd->row_keys to them, allocated in `arena`. Otherwise, or if there are none, the
 * command stays unchanged. (nearest.c) */
BASE_MUST int driveri_find_candidates(struct driveri_client *f, const struct model_table *table,
                                      struct model_read *cmd,
                                      struct driveri_request_options options,
                                      struct base_arena *arena, struct base_err *err);
/* Returns the index through which the server answers a filter that is sent to it, or NULL. */
const struct model_index *driveri_find_server_index(const struct model_table *table,
                                                    const struct model_filter *filter);
/* Returns true if a partition's static row is needed even when the server has no row in the
 * command's slices: the session's transaction may have inserted one there. */
bool driveri_select_needs_static_row(const struct model_table *table, const struct model_read *cmd);
/* Returns UNAUTHORIZED if the server may mask the values of `owner`, which is not a view. A read of
 * a masked column calls this before it starts, which may sleep once for each table, and with
 * `has_page` after each page. Thread-safe. (masks.c) */
BASE_MUST int driveri_check_unmasked(struct driveri_client *f, const struct node_session *session,
                                     const struct model_table *owner, bool has_page,
                                     struct base_err *err);
/* Builds the next SELECT for `cmd` in `s` within `limits`, and advances `place`. */
BASE_MUST int driveri_put_select(struct driveri_statement *s, const struct model_table *table,
                                 const struct model_read *cmd,
                                 const struct driveri_selection *selection,
                                 const struct driveri_select_limits *limits,
                                 struct driveri_select_position *place, struct base_err *err);
/* Returns the limits that have been learned so far. Thread-safe, like the next function. */
struct driveri_select_limits driveri_get_select_limits(struct driveri_client *f);
/* Examines the text of the INVALID error of a SELECT that was built within *limits. If it reveals a
 * lower limit, updates *limits and those of `f`, and returns true. */
bool driveri_learn_guardrail(struct driveri_client *f, const char *text,
                             struct driveri_select_limits *limits);

/* If the result of a read shows that a page of fewer rows may succeed, lowers *page_size and
 * returns true. `reply` must be zeroed or come from an earlier attempt. */
bool driveri_shrink_failed_page(int rc, const struct driver_reply *reply, int32_t *page_size);

/* Converts the rows of a CQL result into a page (model/page/page.h). (rows.c) */
struct driveri_page {
    const struct model_table *table;
    const struct model_read *cmd;
    const struct driveri_selection *selection;
    int64_t now_s;      /* arrival time of the result; TTLs count from it */
    bool has_partition; /* set when a partition is added; never cleared by rows.c */
    /* `page` is the output, and the other buffers are scratch space. */
    struct base_buf key, pkey, ckey, originals, row, page, keys;
};
void driveri_page_init(struct driveri_page *rows);
void driveri_page_fini(struct driveri_page *rows);
/* Replaces rows->pkey with the encoded partition key and clustering key of a result row. The
 * selection must include the partition key. */
BASE_MUST int driveri_page_encode_key(struct driveri_page *rows, const struct cql_value *cells,
                                      struct base_err *err);
/* Replaces rows->page with the rows of `result`. Returns STALE if the columns do not match the
 * selection, or CORRUPT if the rows are malformed or out of order. */
BASE_MUST int driveri_page_convert(struct driveri_page *rows, const struct cql_result_info *result,
                                   struct base_err *err);

/* Returns the session's keyspace, or "" while that does not exist, because a server would then
 * refuse the USE that precedes each statement. */
const char *driveri_get_keyspace(const struct node_session *session);

/* Operations of struct node_backend (read.c, write.c, query.c, change_logs.c, members.c,
 * relay.c). */
extern const struct node_backend driveri_backend, driveri_relayed_backend;
BASE_MUST int driveri_relay(struct node_session *session, struct node_relay_call *call,
                            struct base_err *err);
void driveri_abandon_relayed(struct node_session *session, void *sent);
BASE_MUST int driveri_check_durability(struct node_session *session, struct base_err *err);
BASE_MUST int driveri_discover_table(struct node_session *session, const char *keyspace,
                                     const char *name, struct base_err *err);
BASE_MUST int driveri_read_time(struct node_session *session, int64_t *now_us,
                                struct base_err *err);
BASE_MUST int driveri_call_logs(struct node_session *session, struct node_log_call *calls,
                                size_t count, struct base_err *err);
BASE_MUST int driveri_read(struct node_session *session, const struct model_table *table,
                           struct model_read *cmd, int consistency, struct node_stream *stream,
                           struct base_err *err);
BASE_MUST int driveri_next(struct node_stream *stream, struct model_live_row *out,
                           struct base_err *err);
/* Implements node_backend.convert_page. */
struct base_slice driveri_convert_page(struct node_stream *stream);
BASE_MUST int driveri_check_conditional(struct node_session *session,
                                        const struct model_write *spec, struct base_err *err);
BASE_MUST int driveri_write(struct node_session *session, const struct node_write_request *write,
                            struct base_err *err);
BASE_MUST int driveri_query(struct node_session *session, struct base_slice text,
                            struct cql_exec *exec);
BASE_MUST int driveri_prepare(struct node_session *session, struct base_slice text,
                              struct base_arena *arena, struct cql_prepared **out,
                              struct base_err *err);

/* Returns true if a server has shown itself in its handshake to be a Ringlet node that syncs on
 * request, and thus has size reports too. It sends nothing, and needs no permission. */
bool driveri_has_ringlet_node(const struct node *node);
/* Implements node_backend.relay_statement. (change_logs.c) */
bool driveri_relay_statement(struct node_session *session, struct base_slice line, bool may_wait);

#endif
