/* Preparation and execution of CQL statements. A statement is prepared against a schema snapshot
 * and executed through ports, which are injected interfaces for reads, writes and administrative
 * statements.
 *
 * cql_prepare() turns a syntax tree into an immutable struct cql_prepared, which lives in the
 * caller's arena. The snapshot must outlive it. Any number of executions may use it concurrently.
 *
 * The cql_exec_* functions run a state machine that opens no file, reads no clock and never blocks.
 * It requests what it needs through struct cql_ports. A port returns DONE if the result is
 * available, or PENDING if it will call the operation's `ready` callback later. That callback runs
 * on the same thread and never from inside the port call.
 *
 * There are two implementations of the ports. node/query/async.c runs on the event loop, where
 * nothing may block, and serves the native protocol. node/query/blocking.c runs on the caller's
 * thread, always returns DONE, and serves ringlet_cql, ringlet_query and HTTP. */
#ifndef CQL_EXEC_H
#define CQL_EXEC_H

#include "cql/core/execution.h"

struct cql_context;
struct cql_describe_cluster_info;

/* Preparation. */

/* Prepares `statement` against `context`. The result is allocated in `arena`. The statement (and
 * its arena), context->schema and context->system must outlive it. Returns INVALID, NOTFOUND,
 * UNAUTHORIZED and other errors with Cassandra's rules and messages; cql_error_code() in
 * cql/wire/wire.h maps them to protocol codes. */
BASE_MUST int cql_prepare(struct base_arena *arena, const struct cql_statement *statement,
                          const struct cql_context *context, struct cql_prepared **out,
                          struct base_err *err);
enum cql_statement_kind cql_prepared_kind(const struct cql_prepared *p);
const struct cql_statement *cql_prepared_statement(const struct cql_prepared *p);
/* Returns the number of bind markers and sets *specs to their descriptions, in marker order. */
size_t cql_prepared_binds(const struct cql_prepared *p, const struct cql_column_spec **specs);
/* Returns the number of bind markers that form the partition key and sets *indexes to their marker
 * numbers, in key order. Token-aware drivers route by them. Returns 0 unless each partition key
 * column is bound by exactly one marker. */
size_t cql_prepared_pk_binds(const struct cql_prepared *p, const uint16_t **indexes);
/* Returns the number of result columns and sets *specs to their descriptions. Returns 0 if the
 * statement returns no rows, or if its columns are known only after execution (lightweight
 * transactions, DESCRIBE, LIST). */
size_t cql_prepared_columns(const struct cql_prepared *p, const struct cql_column_spec **specs);
/* Returns the table that the statement reads or writes, or NULL if there is none. */
const struct model_table *cql_prepared_table(const struct cql_prepared *p);

/* Results. */

/* Initializes a VOID result whose row buffer may grow to `size_bytes_max` bytes. */
void cql_result_init(struct cql_result *result, size_t size_bytes_max);
void cql_result_fini(struct cql_result *result);

/* Execution. */

/* Starts executing exec->prepared, after the `authorize` port has allowed it. Returns DONE if
 * exec->rc and exec->result are already set, or PENDING if exec->done will be called later, exactly
 * once. */
enum cql_progress cql_exec_start(struct cql_exec *exec);
/* Cancels a PENDING execution. Returns true if its reads were closed and `done` will not be called.
 * Returns false if an operation in flight, such as a write, needs the execution's memory until its
 * `ready` callback. In that case `done` is still called. */
bool cql_exec_cancel(struct cql_exec *exec);

/* Starts executing the statements of a native protocol BATCH request and returns as
 * cql_exec_start() does. exec->prepared must be NULL. The size limits in struct cql_limits apply,
 * which correspond to Cassandra's batch_size_warn_threshold and batch_size_fail_threshold. */
enum cql_progress cql_exec_start_batch(struct cql_exec *exec, enum cql_batch_kind kind,
                                       const struct cql_batch_item *items, size_t count);

/* Executes a DESCRIBE statement and stores its rows in `out`, which the caller has initialized. The
 * rows are those of Cassandra 5: (keyspace_name, type, name, create_statement), without the last
 * column for listings, and (cluster, partitioner, snitch) for DESCRIBE CLUSTER. The column
 * descriptions are allocated in `arena`. Returns INVALID if the object does not exist. */
BASE_MUST int cql_execute_describe(struct base_arena *arena, const struct cql_statement *statement,
                                   const struct cql_context *context,
                                   const struct cql_describe_cluster_info *facts,
                                   struct cql_result *out, struct base_err *err);

/* Checks a write timestamp against Cassandra's maximum_timestamp and minimum_timestamp guardrails.
 * Returns INVALID if it exceeds a failure threshold or fails cqli_check_auth_timestamp(). If it
 * exceeds only a warning threshold, returns OK and leaves the warning in `err`. */
BASE_MUST int cql_timestamp_check(const struct cql_limits *limits, const struct model_table *table,
                                  int64_t ts_us, int64_t now_us, struct base_err *err);

#endif
