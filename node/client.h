/* The public API of node/.
 *
 * A struct node is an open node. It is thread-safe and is shared by all callers in the process that
 * open the same directory. A process-wide registry counts the references, because LMDB forbids
 * opening an environment twice.
 *
 * A struct node_session holds the defaults and the open transaction of one connection. Only one
 * thread may use it at a time.
 *
 * A standalone embedded node executes requests entirely on the caller's thread. A cluster member or
 * a coordinator-only node passes them to the cluster thread and waits. Functions that may wait for
 * peers take a session, which provides the interrupt callback. */
#ifndef NODE_CLIENT_H
#define NODE_CLIENT_H

#include <unistd.h>

#include "node/core/slow_log.h"
#include "node/core/types.h"
#include "node/session/claims.h"

struct base_budget;
struct model_filter;
struct model_index;
struct model_live_row;
struct model_read;
struct model_schema;
struct model_table;
struct cql_prepared;
struct cql_result;
struct cql_value;

struct node;
struct node_session;
struct node_read;

/* Opening. */

/* Opens a node, or returns a new reference if this process already has the directory open. In that
 * case the given options must match those of the open node, or the result is CONFIG. Returns BUSY,
 * naming the owning process, if the directory can be neither owned nor attached to. A forked child
 * never receives a node for which node_is_forked() is true. The node's threads block all
 * signals. */
BASE_MUST int node_open(const struct node_config *config, struct node **out, struct base_err *err);
/* Takes another reference to the node and returns `node`. */
struct node *node_acquire(struct node *node);
/* Releases a reference. The last release closes the node: it flushes memtables if that is cheaper
 * than replaying the commit log, stops the threads and unlocks the directory. If only one reference
 * to a cluster's client remains, this waits up to five seconds until its commits are complete. */
void node_release(struct node *node);
/* Makes the last release close the node in spite of node_config.may_suspend. Call it when the node
 * gets state that a new one would not have. Thread-safe. */
void node_forbid_suspension(struct node *node);
/* Returns the canonical path of the data directory, or the cluster's URL for a coordinator-only
 * node. */
const char *node_dir(const struct node *node);
/* Returns true in a forked child if the node did not survive the fork, as is the case for a
 * temporary node. Such a node must not be used, and releasing it does nothing. */
bool node_is_forked(const struct node *node);

/* Lookups in the user's allow-list (docs/security.md). Each call reads the file. */

/* Returns true if the directory exists and an entry names it, however either path is spelled. */
bool node_allow_list_has_directory(const char *path);
/* Returns true if a URL entry covers the location, or each of its hosts has an entry. */
bool node_allow_list_has_location(const struct node_location *location);
/* Returns true if a URL entry covers the location and names the same user. */
bool node_allow_list_has_login(const struct node_location *location);

/* Creates a session, which holds a reference to the node until node_session_free(). Returns CLOSED
 * if node_is_forked() is true. */
BASE_MUST int node_session_new(struct node *node, struct node_session **out, struct base_err *err);
/* Frees the session and rolls back its open transaction, if any. */
void node_session_free(struct node_session *session);
struct node *node_session_node(const struct node_session *session);
/* Sets a callback that long-running calls poll. If it returns true, the call fails with
 * INTERRUPTED. */
void node_session_on_interrupt(struct node_session *session, bool (*interrupted)(void *ctx),
                               void *ctx);

/* Sets the callback that node_prepare_write() calls first. An error from it rejects the write. */
void node_session_on_write(struct node_session *session,
                           int (*check)(void *ctx, struct base_err *err), void *ctx);
/* Checks that the session may write, then calls node_enable_writes(). CQL statements and schema
 * changes call this themselves. */
BASE_MUST int node_prepare_write(struct node_session *session, struct base_err *err);
/* Turns a node that has only been reading its directory into one that can write to it; does nothing
 * on other nodes. Call it before taking the timestamp of a write. It may block while it opens the
 * store. Returns READONLY if the process has no write permission, or any error of node_open. */
BASE_MUST int node_enable_writes(struct node *node, struct base_err *err);

/* Blocks until a cluster member is serving, or until a coordinator-only node has the cluster's
 * metadata. Returns UNAVAILABLE with the reason, or INTERRUPTED. Returns OK at once on a standalone
 * node. */
BASE_MUST int node_wait_ready(struct node_session *session, struct base_err *err);

/* Returns true if the node is a client of a cassandra:// address. */
bool node_is_foreign(const struct node *node);
/* Returns true if it also sends every read and write as CQL, because the server is Apache Cassandra
 * or the URL has `extensions=0`. */
bool node_is_cql_only(const struct node *node);
/* Makes later opens of the node's location connect afresh, and returns UNAVAILABLE. */
BASE_MUST int node_report_replaced_cluster(struct node *node, struct base_err *err);

/* Schema. */

/* Returns a new reference to the current schema snapshot. The caller releases it. */
struct model_schema *node_schema(struct node *node);
/* Returns the current schema epoch. This is a cheap way to detect a schema change. */
uint64_t node_schema_epoch(struct node *node);
/* Returns STALE if `table`, which is from the snapshot at `epoch`, has since been dropped or
 * truncated or has lost a column. A statement that combines several reads or pages calls this after
 * it has received each but the first, because they would not add up to any state of the table. */
BASE_MUST int node_check_table_intact(struct node *node, const struct model_table *table,
                                      uint64_t epoch, struct base_err *err);
/* Ensures that a clustered node's snapshot includes every schema change that has been acknowledged
 * to its client. Queries a contact point only if the node's lease on its schema has expired or
 * `force` is set, and blocks for three seconds at most. If no contact point responds, it returns
 * BASE_OK and leaves it to the statement to report the outage. Returns INTERRUPTED, or UNAVAILABLE
 * if only another cluster responds. Over cassandra://, the request timeout applies instead, and
 * every failure is returned. */
BASE_MUST int node_refresh_schema(struct node_session *session, bool force, struct base_err *err);
/* Returns whether node_refresh_schema() has found another cluster. node_open() no longer returns
 * such a node, but starts a new client. */
bool node_is_cluster_replaced(const struct node *node);
/* Executes one CQL statement of any kind, without bound values. `result` receives the rows as a
 * JSON array of objects, or one line of text such as "created table lab.readings". */
BASE_MUST int node_cql(struct node_session *session, struct base_slice text,
                       struct base_buf *result, struct base_err *err);

/* Makes unqualified names in the session's CQL statements refer to the default keyspace until a USE
 * selects another. */
void node_session_use_default_keyspace(struct node_session *session);
/* Returns true if the node is a store that is not running as part of a cluster. */
bool node_is_standalone(const struct node *node);

/* Owned tables (docs/design/schema.md) are tables of the default keyspace of a standalone store
 * that record their owning database as an arbitrary string. */

bool node_is_owned_by(const struct model_table *table, const char *owning_db);
/* These drop a table with its materialized views, and rename a table. They succeed without effect
 * if the table does not exist or has another owning database, or if the node is not standalone. The
 * table keeps its name if the new one is taken. The caller must have checked that it may write. */
BASE_MUST int node_drop_owned_table(struct node *node, struct base_uuid id, const char *owning_db,
                                    struct base_err *err);
BASE_MUST int node_rename_owned_table(struct node *node, struct base_uuid id, const char *owning_db,
                                      struct base_slice name, struct base_err *err);
/* Sets *is_empty if a table of a standalone store has no committed rows. */
BASE_MUST int node_test_table_empty(struct node *node, const struct model_table *table,
                                    bool *is_empty, struct base_err *err);

/* CQL statements. */

/* A prepared statement of one session. It is bound to the schema snapshot that was current when it
 * was prepared, so prepare it again when node_schema_epoch() changes. Its writes are part of the
 * session's transaction, its reads see that transaction, and USE applies to the session. */
struct node_query;
BASE_MUST int node_query_prepare(struct node_session *session, struct base_slice text,
                                 struct node_query **out, struct base_err *err);
const struct cql_prepared *node_query_prepared(const struct node_query *query);
/* Executes the statement with the given bound values and waits for it. *result is borrowed until
 * the next call. The errors are those of reads and writes. */
BASE_MUST int node_query_run(struct node_query *query, const struct cql_value *values,
                             size_t value_count, const struct node_query_options *options,
                             const struct cql_result **result, struct base_err *err);
void node_query_free(struct node_query *query);
/* Returns the number of client warnings of the latest execution, and sets *texts to them. They are
 * valid as long as its result. */
size_t node_query_get_warnings(const struct node_query *query, const char *const **texts);
/* Appends the result of the latest execution to `out` in readable form: the rows as a JSON array,
 * or one line such as "created table lab.readings". The line of a table's schema change ends with
 * its warnings. */
BASE_MUST int node_query_text(struct node_query *query, const struct cql_result *result,
                              struct base_buf *out, struct base_err *err);
/* Appends the next row of `result` to `out` as a JSON object. *at is the position in result->rows,
 * and must be 0 for the first call. Returns CORRUPT if the row is malformed. */
BASE_MUST int node_query_row_json(const struct cql_result *result, size_t *at, struct base_buf *out,
                                  struct base_err *err);

/* A full table scan for analytics. It reads several token ranges in parallel and returns rows in no
 * particular order. Each job holds one or two pages in memory. The scan does not see the session's
 * buffered writes. In a standalone store it reads the session's snapshot, which the caller must
 * hold while it opens the scan (node/serial/isolation.h). */
struct node_scan;
BASE_MUST int node_scan_open(struct node_session *session, const struct node_scan_options *options,
                             struct node_scan **out, struct base_err *err);
/* Sets *row to the next row as a JSON object, valid until the next call, or to an empty slice at
 * the end. Sets *done to the fraction of the ring that has been read, from 0 to 1. */
BASE_MUST int node_scan_next(struct node_scan *scan, struct base_slice *row, double *done,
                             struct base_err *err);
/* Waits for the requests in flight and frees the scan. `scan` may be NULL. */
void node_scan_free(struct node_scan *scan);

/* Reading. */

/* Starts a read of `table`, which sees the session's open transaction. The schema snapshot that
 * contains `table`, `cmd` and everything that `cmd` points to must stay valid until
 * node_read_close(). *read may hold a closed read of this session, whose memory is then reused. If
 * cmd->now_s is 0, the node's clock is used. */
BASE_MUST int node_read_open(struct node_session *session, const struct model_table *table,
                             const struct model_read *cmd, int consistency, struct node_read **read,
                             struct base_err *err);
/* Works like node_read_open(), for a cursor that may stay open while later transactions of the
 * session write. In a cluster they then check the rows that it has read, as far as *trail has kept
 * them. *trail must be NULL at first, and serves one table. If it has been set, the caller releases
 * it after it has closed its reads. */
struct node_trail;
BASE_MUST int node_read_open_with_trail(struct node_session *session,
                                        const struct model_table *table,
                                        const struct model_read *cmd, int consistency,
                                        struct node_trail **trail, struct node_read **read,
                                        struct base_err *err);
void node_trail_release(struct node_session *session, struct node_trail *trail);
/* Fetches the next live row, which is borrowed until the next call. row->pkey is empty at the
 * end. */
BASE_MUST int node_read_next(struct node_read *read, struct model_live_row *row,
                             struct base_err *err);
/* Works like node_read_next(), but a local store may return a batch of rows in `vectors`, as
 * model_vectors_next() does. `vectors` must have been initialized for the read's table. If it is
 * NULL, only rows are returned. */
struct model_vectors;
BASE_MUST int node_read_next_or_batch(struct node_read *read, struct model_live_row *row,
                                      struct model_vectors *vectors, struct base_err *err);
/* Returns the index through which a read of the table would evaluate `filter`, or NULL. The
 * filter's operand is not examined. */
const struct model_index *node_find_index(const struct node *node, const struct model_table *table,
                                          const struct model_filter *filter);
/* Returns how many reads a session can usefully have open at once. In a cluster they run
 * concurrently; otherwise the result is 1. */
unsigned node_max_concurrent_reads(const struct node_session *session);
/* Groups the reads that are opened between these two calls. In a cluster they start together at
 * the end of the group, so that each replica receives its share in one HTTP request. Each read
 * still has its own result. Groups do not nest. */
void node_read_group_begin(struct node_session *session);
void node_read_group_end(struct node_session *session);
/* Like node_max_concurrent_reads(), for reads of `table` that are opened in groups. The result
 * rises to NODE_GROUPED_READS_MAX while such reads return little data. */
unsigned node_max_grouped_reads(const struct node_session *session,
                                const struct model_table *table);
/* Returns how many of `count` partitions of `table` each read should list in cmd->row_keys, with an
 * empty ckey for each. Such a read has at most one slice, no filter and no limit, and is not
 * reversed. A result of 1 means that each partition needs a read of its own. */
size_t node_keys_per_read(const struct node_session *session, const struct model_table *table,
                          size_t count);
/* Releases the resources that the read pins, but keeps its memory for reuse. */
void node_read_close(struct node_read *read);
/* Adds the tombstones that an open read has passed to *count. Returns false if another process may
 * have skipped more without counting them. */
bool node_read_count_tombstones(const struct node_read *read, uint64_t *count);

/* Sends a line of the slow-query log to the node that serves the session, or else writes it as
 * node_write_slow_line() does. It waits for another process only if `may_wait` is set. */
void node_log_statement(struct node_session *session, struct base_slice line, bool may_wait);
void node_read_free(struct node_read *read);

/* Writing. */

/* Returns the next value of the node's timestamp counter, in microseconds. It strictly increases,
 * also across restarts while any stored data depends on that, so it may be far ahead of a clock
 * that has been corrected. A write to a user's table must pass it through node_date_write(). */
int64_t node_timestamp(struct node *node);
/* Returns the timestamp for a write to a table, given a recent result of node_timestamp(). That is
 * normally `issued_us` itself. If the counter has been far ahead of the clock, it is the current
 * time, or just above the table's last timestamp if that is later. With a NULL `table_id`, it is
 * the current time. Thread-safe, and takes no lock of the store. */
int64_t node_date_write(struct node *node, const struct base_uuid *table_id, int64_t issued_us);
/* Combines the two functions above. */
int64_t node_table_timestamp(struct node *node, struct base_uuid table_id);
/* Returns true if writes to the table are dated far ahead of the clock, and then sets `warning` to
 * a text that names the remedy. */
bool node_describe_floor(struct node *node, const struct model_table *table,
                         struct base_err *warning);
/* Returns the current time as a timestamp, or the cluster's time if this is a client whose clock is
 * ahead of that. Later writes of all clients prevail over data with this timestamp. */
int64_t node_cluster_timestamp(struct node *node);
/* Returns the budget from which the node's statements borrow their memory. The node owns it. */
struct base_budget *node_get_statement_budget(struct node *node);
/* Returns the node's current time in seconds since 1970. */
int64_t node_now_s(struct node *node);
/* Checks a client-supplied write timestamp against maximum_timestamp_fail_threshold and
 * minimum_timestamp_fail_threshold. Returns INVALID if it is too far from the current time. */
BASE_MUST int node_timestamp_check(struct node *node, const struct model_table *table,
                                   int64_t ts_us, struct base_err *err);
/* These two functions need no open node. They return the time in microseconds since 1970, and fill
 * `out` from the kernel's random number generator. */
int64_t node_wall_us(void);
/* Reads the monotonic clock. A coarse reading is cheaper, but up to 10 ms behind. */
uint64_t node_get_monotonic_ns(bool is_coarse);
void node_random(void *out, size_t len);
/* Returns LIMIT with a message that names the cause and the remedy, after pthread_create() has
 * returned `errnum` for the thread `name`. */
int node_report_thread_failure(const char *name, int errnum, struct base_err *err);

/* Transactions. Outside a transaction node_write() applies a write immediately. Inside one, writes
 * are encoded and buffered in order, and the session's reads see them. The commit applies them as
 * one atomic group with their original timestamps. Savepoint levels are SQLite's savepoint numbers.
 *
 * A write that would make the commit fail is rejected at once: with LIMIT if it exceeds a limit of
 * the backend or the available memory, with UNAVAILABLE if too few replicas are alive. This aborts
 * a logged transaction: further writes and node_txn_apply() return the same code until
 * node_txn_end(). A first write that comes with spec->bytes is assumed to be an autocommit
 * statement, and is checked only together with the next one. */
/* Begins a transaction. Does nothing if one is already open. */
BASE_MUST int node_txn_begin(struct node_session *session, struct base_err *err);
/* Appends spec->mutations to the open transaction, or applies them if there is none. `table` is
 * used for error messages and to determine durability.
 *
 * A conditional write (lightweight transaction, LWT) consists of one mutation. If its condition is
 * false, nothing is written, the data that was found is appended to `current` (which may be NULL),
 * and the result is CONDITION. In a cluster the condition is evaluated and the write applied
 * immediately, outside the session's transaction. A standalone node serializes conditional writes
 * per partition; inside a transaction it evaluates the condition against what the session sees, and
 * buffers the write. */
BASE_MUST int node_write(struct node_session *session, const struct model_table *table,
                         const struct model_write *spec, struct base_buf *current,
                         struct base_err *err);
/* Works like node_write() for the unconditional mutations of one row of an SQL statement, in an
 * open transaction. `flags` is a set of enum node_write_flag. In a cluster, node_txn_apply()
 * returns CONFLICT unless all that the transaction has read in their partitions still holds.
 *
 * Over plain CQL, that holds for what the reader has noted (node/conditional/dependencies.h).
 * Returns INVALID if one partition's conditions cannot protect the write, or if the noted values
 * have exceeded their limit. */
BASE_MUST int node_write_rows(struct node_session *session, const struct model_table *table,
                              const struct model_write *spec, unsigned flags, struct base_err *err);
/* Returns how the protocol protects the next read of `table`, for which it may ask the session's
 * tracker. If `table` is NULL, returns how it protects any read on which a write depends. */
enum node_protection node_txn_get_protection(struct node_session *session,
                                             const struct model_table *table);
/* Notes that the transaction has read a column of a cluster's row, or all columns if `column` is
 * NULL. Ignores key columns, and those that it has read or written before. `row` needs encoded
 * keys, and is copied. If it has only keys, it is absent and its columns are NULL.
 * Returns NOMEM, CORRUPT, or an error from reading the transaction's
 * own writes. */
struct model_column;
BASE_MUST int node_txn_note_values(struct node_session *session, const struct model_table *table,
                                   const struct model_live_row *row,
                                   const struct model_column *column, struct base_err *err);
/* Returns true if the transaction has read rows of the table on which a write could depend. */
bool node_txn_has_read(struct node_session *session, struct base_uuid table_id);
/* Sets the callbacks through which the session learns which reads a write may depend on.
 * node_txn_apply() returns CONFLICT if another session has changed what such a read has found. In a
 * standalone store, a read or a commit returns BUSY if it cannot get a lock in time.
 * `tracker` must outlive the session. */
void node_session_set_tracker(struct node_session *session, const struct node_tracker *tracker,
                              void *ctx);
/* Writes one mutation, which inserts one row or only the static row, unless that row exists. The
 * session's transaction must be open. Returns CONDITION, having written nothing, if the row exists.
 *
 * `flags` is a set of enum node_insert_flag. With NODE_INSERT_ONLY_ROW the write is applied at
 * once, as a lightweight transaction. Otherwise it is buffered, and node_txn_apply() tests the row
 * again. If another session has inserted it meanwhile, that returns CONFLICT if nothing was
 * written, or CONDITION if a cluster has already stored some of the rows. */
BASE_MUST int node_insert_if_absent(struct node_session *session, const struct model_table *table,
                                    const struct model_write *spec, unsigned flags,
                                    struct base_err *err);
/* Returns how many mutations node_upsert_rows() takes, and looks up at once. */
unsigned node_max_grouped_upserts(struct node_session *session, const struct model_table *table);
/* Works like node_write_rows() for mutations that each insert one row. If that row exists, the
 * cells of each column whose `is_default[id]` is not 0 are left out. `flags` is a set of enum
 * node_insert_flag. The session's transaction must be open. After an error, some of the rows may be
 * in it. */
BASE_MUST int node_upsert_rows(struct node_session *session, const struct model_table *table,
                               const struct model_write *spec, const uint8_t *is_default,
                               unsigned flags, struct base_err *err);
/* Records that a write has failed with `rc` after its statement has succeeded. The open transaction
 * then fails every write and its commit with that error. */
void node_txn_abort(struct node_session *session, int rc, const struct base_err *err);
/* Returns true if a buffered row that was inserted with NODE_INSERT_DEFERRABLE is found to exist,
 * so that node_txn_apply() would return CONDITION. Writes nothing. Returns false after an error. */
bool node_txn_has_duplicate(struct node_session *session);
/* Starts an asynchronous write (see struct node_async_write). Returns INVALID if the node is not in
 * a cluster. write->done is called only if the result is OK. */
BASE_MUST int node_write_start(struct node *node, struct node_async_write *write,
                               struct base_err *err);
/* Sets savepoint `level` in the open transaction, replacing any at that level or above. */
BASE_MUST int node_txn_savepoint(struct node_session *session, int level, struct base_err *err);
/* Removes the savepoints at `level` and above. Their writes stay in the transaction. */
void node_txn_savepoint_release(struct node_session *session, int level);
/* Rolls back to savepoint `level`, which remains set. If that level was never set, rolls back to
 * the latest savepoint below it, or to the start of the transaction. */
void node_txn_rollback_to(struct node_session *session, int level);
/* Serializable reads. The session records what it reads from transactional tables, and validates
 * the record with each further read and at commit. That read or commit returns CONFLICT if a row
 * has changed.
 *
 * This function selects which reads of transactional tables must observe the same moment. */
void node_txn_set_read_scope(struct node_session *session, enum node_read_scope scope);
/* Discards the recorded reads when their transaction or statement ends. node_txn_end() does so
 * too. */
void node_txn_discard_reads(struct node_session *session);
/* Spills a transaction of some megabytes between writes, although it fits in its buffer.
 * Its rows then go to columnar blocks, which scans read several times faster than a memtable. If
 * that is not possible, the transaction stays as it is. */
void node_txn_prefer_spill(struct node_session *session);
/* Applies the buffered writes, making them visible and as durable as the sync mode specifies. On
 * failure the transaction stays open and unapplied. Repeating the call without new writes does
 * nothing. */
BASE_MUST int node_txn_apply(struct node_session *session, struct base_err *err);
/* Ends the transaction. Writes that node_txn_apply() has not applied are rolled back. */
void node_txn_end(struct node_session *session);
/* Selects the batch mode: 'logged' (atomic, the default) or 'unlogged', in which writes are sent as
 * they arrive. Returns INVALID if this would change the mode of a transaction that has written. */
BASE_MUST int node_session_set_batch(struct node_session *session, bool unlogged,
                                     struct base_err *err);
/* Returns true in unlogged mode, unless the transaction has read a transactional table. */
bool node_session_is_batch_unlogged(const struct node_session *session);

/* Creates the keyspace system_auth and its tables unless they exist, so that roles can be written
 * to a store or a cluster that has not served clients yet. */
BASE_MUST int node_create_auth_tables(struct node_session *session, struct base_err *err);

/* The daemon (cli/node.c). */

/* Runs a node in the foreground until SIGTERM or SIGINT, then drains it. */
BASE_MUST int node_daemon_run(const struct node_daemon_config *config, struct base_err *err);

/* Checks one option by itself, without reading any file. Returns CONFIG if its name is unknown or
 * its value is invalid. */
BASE_MUST int node_config_check_option(const struct node_option *option, struct base_err *err);

/* Calls `each` for every option, with the value that a daemon started with `config` would use. Does
 * not open a node. If `only` is not NULL, reports just that option. Returns CONFIG if there is no
 * such option (the message suggests the closest name) or if the configuration is invalid. Otherwise
 * returns the result of `each`. */
BASE_MUST int node_config_list_options(const struct node_daemon_config *config, const char *only,
                                       int (*each)(void *ctx,
                                                   const struct node_option_info *option),
                                       void *ctx, struct base_err *err);

#endif
