/* Types shared by all statement executors: values, prepared statement metadata, ports and results.
 * A port is a callback through which the executor asks the node to read, write or change the
 * schema. It returns CQL_DONE, or CQL_PENDING if it will call the operation's `ready` callback
 * later. */
#ifndef CQL_CORE_EXECUTION_H
#define CQL_CORE_EXECUTION_H

#include "cql/core/ast.h"
#include "model/guardrail/guardrail.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/row/transaction.h"

struct base_arena;
struct cql_access;
struct model_change;
struct model_schema;
struct model_table;

struct model_type;
struct model_vectors;
struct cql_limits;
struct cql_port_ops;
struct cql_prepared;
struct cql_result;
struct cqli_modify;
struct cqli_select;
struct cqli_transaction;

/* Maximum number of warnings from one DDL statement. */
#define CQL_DDL_WARNINGS_MAX 4

enum cql_value_state { CQL_VALUE_SET, CQL_VALUE_NULL, CQL_VALUE_UNSET };
struct cql_value {
    enum cql_value_state state;
    struct base_slice bytes; /* in the native protocol's serialization */
};

struct cql_column_spec {
    struct base_slice keyspace, table, name;
    const struct model_type *type;
};

enum cql_progress { CQL_DONE, CQL_PENDING };

/* A replica that responded with an error. */
struct cql_failed_replica {
    uint8_t address[16];
    uint8_t address_len; /* 4 (IPv4) or 16 (IPv6) */
    uint16_t reason;     /* the native protocol's failure code */
};
#define CQL_FAILED_MAX 8
enum {
    CQL_FAILED_UNKNOWN = 0,
    CQL_FAILED_TOO_MANY_TOMBSTONES = 1,
    CQL_FAILED_INCOMPATIBLE_SCHEMA = 3,
    CQL_FAILED_CORRUPT = 0x5201, /* Ringlet's own: the replica's copy is corrupt or missing */
    CQL_FAILED_NO_SPACE = 0x5202 /* Ringlet's own: full disks have refused the whole request */
};
/* The outcome of a request to replicas, with the details that native protocol errors carry. */
struct cql_outcome {
    /* Replica counts: responses needed and received, replicas alive, and error responses. */
    unsigned required, received, alive, failures;
    /* the first failed replicas whose addresses are known */
    struct cql_failed_replica failed[CQL_FAILED_MAX];
    unsigned failed_count;
    /* In the native protocol's order: SIMPLE, BATCH, UNLOGGED_BATCH, COUNTER, BATCH_LOG, CAS. */
    int write_type;
    bool data_present; /* the replica that was asked for data has responded */
    bool is_write;
    /* The error is BASE_E_LIMIT because a read exceeded tombstone_failure_threshold. */
    bool too_many_tombstones;
    bool has_rolled_back_replica; /* a read has met a replica that runs on an old copy */
    int consistency;
};

/* A page of the coordinator (model/page/page.h), which has tombstones but no columnar blocks. */
struct cql_page {
    unsigned replica; /* set by the caller, as in struct repl_read */
    /* Valid after DONE if the read has succeeded, until the next call: */
    struct base_slice bytes;
    struct model_page_end end; /* only `more`, `pkey` and `ckey` are set */
    uint64_t skipped_tombstones;
};

/* A read that returns one row per call. The caller owns this struct, must set cmd->now_s, and must
 * keep `cmd` and `table` valid until read_close. */
struct cql_read {
    /* cmd->row_limit is the maximum number of rows wanted. The port requests no more than that from
     * replicas at a time. */
    const struct model_read *cmd;
    /* A table of the user schema or of the system schema. The node generates the rows of the
     * latter. */
    const struct model_table *table;
    int consistency;
    /* If not NULL, the port counts the read's tombstones here. It is separate from `cmd`, which a
     * port may keep beyond read_close. */
    struct model_tombstone_counter *tombstones;
    /* If not NULL, the port may return a batch of rows here, as model_vectors_next() does. The
     * caller may change it between calls. */
    struct model_vectors *vectors;
    /* If not NULL, each call returns a page here in place of a row, and cmd->row_limit is the size
     * of a page. Only the ports of the event loop support this, and not for a system table. */
    struct cql_page *page;
    /* If `may_restart` is set, a port that has reserved too little memory for a partition may set
     * `must_restart` in place of the first row. The caller then closes this read and those that it
     * has opened since, and opens them again with `is_large` in place of `may_restart`. */
    bool may_restart, must_restart, is_large;
    /* Set if the caller waits for no earlier read, and so consumes this one as soon as it can. */
    bool is_awaited;
    /* Called after PENDING when read_next should be called again. That call may also return
     * PENDING. */
    void (*ready)(struct cql_read *read);
    /* Valid after DONE: */
    int rc;
    struct base_err err;
    struct cql_outcome outcome;
    /* If rc is OK, the next live row, valid until the next call. An empty pkey marks the end. */
    struct model_live_row row;
    /* The port may set this to the static text of a client warning that follows the table's
     * name. */
    const char *warning;
    void *ctx;   /* for the caller's use */
    void *state; /* for the port's use; NULL before the first call */
};

/* A write. A conditional write (lightweight transaction) is evaluated and applied atomically at the
 * replica. If the condition is false, rc is CONDITION and `current` holds the rows that were
 * examined (model/row/condition.h). */
struct cql_write {
    struct model_write spec;
    const struct model_table *table; /* the table of the first mutation */
    bool has_using_timestamp;
    void (*ready)(struct cql_write *write);
    /* Valid after DONE: */
    int rc;
    struct base_err err;
    struct cql_outcome outcome;
    struct base_buf current; /* initialized and freed by the caller */
    void *ctx, *state;
};

/* A transaction (BEGIN TRANSACTION). After PENDING, this struct and everything that `decide` uses
 * must stay valid until `ready` is called. `decide` runs on the calling thread or on the thread
 * that calls `ready`. */
struct cql_transaction {
    struct model_transaction spec;
    void (*ready)(struct cql_transaction *transaction);
    /* Valid after DONE: */
    int rc; /* if `decide` failed, its error */
    struct base_err err;
    struct cql_outcome outcome;
    void *ctx, *state;
};

/* An operation that changes the schema, roles or the session (DDL, TRUNCATE, USE and role
 * statements). The node executes it. */
struct cql_admin {
    const struct cql_statement *statement;
    /* If not NULL, this change is made in place of the statement's, provided that the client may
     * still execute `request`. It fails with STALE unless its epoch is current. Only for the event
     * loop. */
    const struct model_change *change;
    const struct cql_prepared *request;
    struct base_arena *arena;   /* the execution's arena, in which the result may allocate */
    struct base_slice keyspace; /* the execution's default keyspace for unqualified names */
    void (*ready)(struct cql_admin *admin);
    /* Valid after DONE: */
    int rc;
    struct base_err err;
    struct cql_outcome outcome;
    /* The caller sets this pointer. The port stores a VOID, SET_KEYSPACE, SCHEMA_CHANGE or ROWS
     * result in it. */
    struct cql_result *result;
    const char *warnings[CQL_DDL_WARNINGS_MAX]; /* allocated in `arena` */
    size_t warning_count;
    void *ctx;
};

/* A request to read the client's permissions again after a denial. */
struct cql_refresh {
    struct base_arena *arena; /* the execution's arena, in which the port may allocate */
    void (*ready)(struct cql_refresh *refresh);
};

/* What a client asks to do: execute `prepared` or, if that is NULL, make `access`. */
struct cql_action {
    const struct cql_prepared *prepared;
    struct base_slice keyspace; /* of the unqualified names in `prepared` */
    const struct cql_access *access;
};

struct cql_ports {
    const struct cql_port_ops *ops;
    const struct cql_limits *limits; /* NULL selects cql_limits_default */
};
struct cql_port_ops {
    int64_t (*timestamp)(struct cql_ports *ports); /* µs, strictly increasing per node */
    /* Returns the timestamp for a write to a table, given a result of `timestamp`, or the current
     * time if `table_id` is NULL (node_date_write()). If this is NULL, `issued_us` is used. */
    int64_t (*date_write)(struct cql_ports *ports, const struct base_uuid *table_id,
                          int64_t issued_us);
    int64_t (*now_us)(struct cql_ports *ports); /* wall clock, for now() and TTLs */
    /* Returns the monotonic time. If this is NULL, a SELECT never times out among tombstones. */
    uint64_t (*get_monotonic_ns)(struct cql_ports *ports);
    void (*random)(struct cql_ports *ports, void *out, size_t len);
    /* Returns UNAUTHORIZED unless the client may take `action` (cql/auth/requirements.h). NULL if
     * all clients of the ports may do everything. */
    int (*authorize)(struct cql_ports *ports, const struct cql_action *action,
                     struct base_err *err);
    /* Returns whether the trace with this session ID is of one of the client's own requests, which
     * it may read without a permission. May be NULL. */
    bool (*owns_trace)(struct cql_ports *ports, struct base_uuid session_id);
    /* Reads the client's permissions again, because they may be newer than its cached ones. Returns
     * DONE if it declines. May be NULL. */
    enum cql_progress (*refresh_permissions)(struct cql_ports *ports, struct cql_refresh *refresh);
    /* Fetches the next row. The first call opens the read. */
    enum cql_progress (*read_next)(struct cql_ports *ports, struct cql_read *read);
    /* Lets other clients run. Returns PENDING if it will call `ready` of the open read, whose
     * latest row or batch stays valid. May be NULL. */
    enum cql_progress (*read_yield)(struct cql_ports *ports, struct cql_read *read);
    /* Closes the read. It may be called at any time, including while PENDING, after which `ready`
     * is not called. It has no effect on a read that was never opened. */
    void (*read_close)(struct cql_ports *ports, struct cql_read *read);
    /* Returns STALE if `table`, as of the schema at `epoch`, has since been dropped or truncated or
     * has lost a column. May be NULL. */
    int (*check_table)(struct cql_ports *ports, const struct model_table *table, uint64_t epoch,
                       struct base_err *err);
    enum cql_progress (*write)(struct cql_ports *ports, struct cql_write *write);
    /* NULL if transactions are not available. */
    enum cql_progress (*transact)(struct cql_ports *ports, struct cql_transaction *transaction);
    enum cql_progress (*admin)(struct cql_ports *ports, struct cql_admin *admin);
    /* Logs and counts a read that passed a tombstone threshold. `text` describes it. If `failure`
     * is not NULL, the read was aborted, and the port adds this node to the failed replicas. May be
     * NULL. */
    void (*report_tombstones)(struct cql_ports *ports, const char *text,
                              struct cql_outcome *failure);
    /* Logs and counts the violation of a guardrail and returns true, or returns false if the client
     * is exempt. May be NULL if there are no guardrails and get_disk_level is NULL. */
    bool (*report_violation)(struct cql_ports *ports, const struct model_violation *violation);
    /* Returns the highest level of disk usage among the replicas of a partition. May be NULL. */
    enum model_guard_level (*get_disk_level)(struct cql_ports *ports,
                                             const struct model_table *table,
                                             struct base_slice pkey);
    /* Records a trace event and copies its text. Called only if cql_exec.tracing is set. */
    void (*trace)(struct cql_ports *ports, const char *fmt, ...) BASE_PRINTF(2, 3);
};
static inline int64_t cql_date_write(struct cql_ports *ports, const struct base_uuid *table_id,
                                     int64_t issued_us)
{
    return ports->ops->date_write ? ports->ops->date_write(ports, table_id, issued_us) : issued_us;
}

enum cql_result_kind { /* The values are the native protocol's result kinds. */
                       CQL_RESULT_VOID = 1,
                       CQL_RESULT_ROWS = 2,
                       CQL_RESULT_SET_KEYSPACE = 3,
                       CQL_RESULT_PREPARED = 4,
                       CQL_RESULT_SCHEMA_CHANGE = 5,
};
struct cql_result {
    enum cql_result_kind kind;
    /* For ROWS. Each row holds one [bytes] value per column, as in the native protocol: a
     * big-endian int32 length (-1 for null) followed by the bytes. */
    /* owned by the prepared statement or by the execution's arena */
    const struct cql_column_spec *columns;
    size_t column_count;
    uint32_t row_count;
    struct base_buf rows; /* initialized and freed by the caller */
    bool has_more;
    struct base_buf paging_state; /* set if has_more; owned like `rows` */
    /* SET_KEYSPACE sets only `keyspace`. SCHEMA_CHANGE sets `change` ("CREATED", "UPDATED" or
     * "DROPPED"), `target` ("KEYSPACE", "TABLE" or "TYPE"), `keyspace` and `name`. */
    const char *change, *target;
    struct base_slice keyspace, name; /* in the execution's arena */
};

#define CQL_PAGE_SIZE_NONE 0
#define CQL_WARNINGS_MAX 8

/* One execution of a prepared statement or of a native protocol batch. */
struct cql_exec {
    /* Inputs, which the caller sets and keeps valid until the execution ends: */
    /* Used only by this execution. Its account, if it has one, limits the whole execution. */
    struct base_arena *arena;
    const struct cql_prepared *prepared;
    struct cql_ports *ports;
    const struct cql_value *values; /* by bind marker number; the executor validates their types */
    size_t value_count;
    int consistency, serial_consistency;
    bool has_timestamp; /* the client supplied `timestamp_us` as the default write timestamp */
    int64_t timestamp_us;
    int32_t page_size; /* in rows; CQL_PAGE_SIZE_NONE disables paging */
    struct base_slice paging_state;
    int64_t now_s; /* 0 to read the clock */
    bool tracing;
    /* The client requests the next page even after one without rows, as Ringlet's own clients do.
     * A page may then end among tombstones, and the query never times out there. */
    bool accepts_empty_pages;
    bool ignores_tombstones;    /* the tombstone thresholds of struct cql_limits do not apply */
    struct base_slice keyspace; /* the session's keyspace, for functions and admin statements */
    void (*done)(struct cql_exec *exec); /* called on completion after PENDING */
    /* Called after the result of a SELECT has grown. Returns false if no more memory is available,
     * in which case a page ends at the current row and an unpaged query fails with OVERLOADED. If
     * NULL, the result may always grow. */
    bool (*may_grow)(struct cql_exec *exec);
    void *ctx;
    /* Outputs: */
    struct cql_result result; /* initialized by the caller */
    int rc;
    struct base_err err;
    struct cql_outcome outcome;
    const char *warnings[CQL_WARNINGS_MAX]; /* allocated in `arena` */
    size_t warning_count;
    /* Private to the executor, and zeroed by the caller: */
    void *state;
    bool awaits_permissions;
    struct cql_exec *enclosing; /* the transaction that this statement is a part of, or NULL */
    uint32_t guardrails_warned; /* a bit for each enum model_guardrail that has added a warning */
    uint32_t ranked_bytes; /* of the rows that a SELECT holds for ordering; may_grow may read it */
};

/* One statement of a native protocol BATCH request, with its own bound values. It must be an
 * INSERT, UPDATE or DELETE. All items are executed as one batch. */
struct cql_batch_item {
    const struct cql_prepared *prepared;
    const struct cql_value *values;
    size_t value_count;
};

/* Thresholds taken from the node's options (cql_ports.limits). Sizes are in bytes. The defaults are
 * Cassandra's. */
struct cql_limits {
    /* How far a client-supplied timestamp may be ahead of or behind the clock; 0 means no limit. */
    int64_t ts_ahead_warn_us, ts_ahead_fail_us, ts_behind_warn_us, ts_behind_fail_us;
    size_t batch_size_warn, batch_size_fail; /* defaults: 5 KiB and 50 KiB */
    unsigned unlogged_batch_partitions_warn; /* default: 10 */
    /* Maximum number of partition keys that IN restrictions may combine into (default: 65535). */
    unsigned in_select_max;
    /* Tombstones above which a SELECT warns and fails (defaults: 1000 and 100000). */
    uint64_t tombstones_warn, tombstones_fail;
    /* How long a SELECT of named partitions, and one of a token range, may pass tombstones without
     * finding a row. They apply only to ports that have get_monotonic_ns. */
    uint64_t read_timeout_ns, range_timeout_ns;
    const struct model_guardrails *guardrails; /* NULL (the default) if all are off */
};

extern const struct cql_limits cql_limits_default;

static inline const struct cql_limits *cqli_get_limits(const struct cql_ports *ports)
{
    return ports->limits ? ports->limits : &cql_limits_default;
}

/* Executes a request that is no CQL statement, like cql_exec_start() and cql_exec_cancel(). */
struct cql_executor {
    enum cql_progress (*start)(struct cql_exec *exec);
    bool (*cancel)(struct cql_exec *exec);
};

/* An immutable prepared statement. `table` is NULL if the statement reads or writes no table. */
struct cql_prepared {
    enum cql_statement_kind kind;
    const struct cql_statement *statement;
    const struct model_table *table;
    /* descriptions of the bind markers and the result columns */
    const struct cql_column_spec *binds, *columns;
    size_t bind_count, column_count;
    const uint16_t *pk_binds; /* numbers of the bind markers that form the partition key */
    size_t pk_bind_count;
    const struct cqli_select *select; /* CQL_SELECT */
    const struct cqli_modify *modify; /* INSERT, UPDATE, DELETE, BATCH */
    const struct cqli_transaction *transaction;
    const struct cql_executor *executor; /* if not NULL, it replaces that of `kind` */
    bool computes_from_row; /* an UPDATE in a transaction adds to a stored number or string */
    bool sorts_rows;        /* the ORDER BY of a SELECT is not the stored order of one partition */
    /* The schemas of the cql_context. They are NULL in the parts of another statement. */
    const struct model_schema *schema, *system;
    /* The statements of a BATCH or TRANSACTION that read or write a table, linked by
     * `next_part`. */
    const struct cql_prepared *parts, *next_part;
    const struct cql_access *accesses; /* what `executor` does besides those statements */
};

static inline void cqli_prepend_part(struct cql_prepared *whole, struct cql_prepared *part)
{
    part->next_part = whole->parts;
    whole->parts = part;
}

/* Exposes the first part's table and partition key bind markers so that drivers can route a batch
 * or a transaction, unless it spans several tables. */
void cqli_inherit_pk_binds(struct cql_prepared *whole);

/* Appends a value of a result row as the native protocol's [bytes]. Fails with NOMEM or LIMIT. */
BASE_MUST static inline int cqli_put_value(struct base_buf *out, const struct cql_value *value)
{
    bool is_null = value->state != CQL_VALUE_SET;
    BASE_TRY(base_buf_reserve(out, 4 + (is_null ? 0 : value->bytes.len)));
    base_put_be32(out->data + out->len, is_null ? UINT32_MAX : (uint32_t)value->bytes.len);
    out->len += 4;
    return is_null ? BASE_OK : base_buf_put_slice(out, value->bytes);
}

/* Completes an execution that returned PENDING by calling exec->done. */
void cqli_exec_finish(struct cql_exec *exec);
/* Adds a client warning. It is dropped if the list is full or memory runs out. */
void cqli_warn(struct cql_exec *exec, const char *fmt, ...) BASE_PRINTF(2, 3);

/* Returns INVALID if `table` is in system_auth and `ts_us` is far ahead of `now_us`. No role
 * statement could overwrite a row that has the greatest possible timestamp. */
BASE_MUST int cqli_check_auth_timestamp(const struct model_table *table, int64_t ts_us,
                                        int64_t now_us, struct base_err *err);

#endif
