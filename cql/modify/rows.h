/* Writes of rows that a client has encoded itself, with their timestamps and expiry times. They are
 * executed like a statement (cql/exec.h), and pass the same permissions, validation, constraints
 * and guardrails. The write is unlogged, and nothing is written unless every row passes those. */
#ifndef CQL_MODIFY_ROWS_H
#define CQL_MODIFY_ROWS_H

#include "cql/auth/requirements.h"
#include "cql/core/execution.h"

/* How far a row's timestamps may be ahead of the node's clock, whatever the role. */
#define CQL_ROWS_AHEAD_MAX_S CQL_WRITE_AHEAD_MAX_S
#define CQL_ROWS_FAULT_BYTES_MAX (1 << 20)

/* One untrusted row. */
struct cql_row {
    struct base_slice pk;   /* the serialized partition key (model/type/key.h) */
    struct base_slice ckey; /* encoded; empty for the static row */
    struct base_slice row;  /* encoded with the client's column IDs */
    /* The table's column for each of the client's IDs below `column_count`, or NULL. */
    const struct model_column *const *columns;
    size_t column_count;
};

/* The source of the rows of one write. */
struct cql_rows {
    /* Calls `visit` for each row of `table`, and returns the first error. It runs only after the
     * client has been authorized. A row must be valid only during its call. Rows are cheapest to
     * write if they are grouped by partition and ascend within it. */
    int (*read)(struct cql_rows *rows, const struct model_table *table,
                int (*visit)(void *ctx, const struct cql_row *row), void *ctx,
                struct base_err *err);
    /* If the node dates its own writes to the table ahead of its clock, that time takes the clock's
     * place in the limit on timestamps. */
    int64_t write_us;
    /* Conditions on the stored rows, for which the write uses transactions. Other rows may have
     * been written if one fails. With `are_new`, a stored row must have the same row marker, which
     * shows that it is an earlier copy. A live row that lacks one of the `required` regular
     * columns, which ascend by ID, must exist. The rows of a partition must then ascend. */
    bool are_new;
    const struct model_column **required;
    size_t required_count;
    /* The execution sets these once it has accepted the rows. */
    bool has_rows;
    int64_t ts_max_us;
    /* The execution has failed because of the rows themselves, so that others might succeed. Either
     * the execution or `read` sets it. */
    bool is_row_fault;
    /* The execution lists the rows that are at fault here, in its arena, and reports the error of
     * the first. It stops looking for more at CQL_ROWS_FAULT_BYTES_MAX. */
    struct base_buf faults;
};

/* Appends an entry to a list of faults: three `bytes` (docs/formats/push_batch.md). `pk` and `ckey`
 * are as in struct cql_row. Returns NOMEM or LIMIT on failure. */
BASE_MUST int cql_rows_put_fault(struct base_buf *faults, struct base_slice pk,
                                 struct base_slice ckey, struct base_slice reason);

/* Prepares a write of `rows` to `table`, which belongs to `schema`. The table must be one that
 * INSERT can write with a timestamp of the client's. *out is allocated in `arena`, has no bind
 * markers, and serves one execution, which `rows` must outlive. Fails with NOMEM.
 *
 * The execution fails with INVALID, but without a row fault, if a timestamp is more than
 * CQL_ROWS_AHEAD_MAX_S ahead. It dates tombstones and expired data at its own time, so that
 * gc_grace_seconds counts from their arrival. */
BASE_MUST int cql_prepare_rows(struct base_arena *arena, const struct model_schema *schema,
                               const struct model_table *table, struct cql_rows *rows,
                               const struct cql_prepared **out, struct base_err *err);

/* Validates untrusted mutations for tables of exec->prepared->schema, and appends one equivalent
 * mutation for each to `out`. The caller has authorized the tables; this function authorizes the
 * partitions, and applies the constraints and the guardrails on data. Timestamps are limited as
 * those of USING TIMESTAMP are. Counters become increments, tombstones are dated as for
 * cql_prepare_rows(), and cells of dropped columns are omitted.
 *
 * `is_plain` is false for a conditional write or a transaction. A statement cannot choose the
 * timestamps of those, or of a transactional table. The first `serial_count` mutations, and those
 * of such tables, are therefore moved back to the node's clock if they are ahead of it.
 *
 * Returns INVALID, UNAUTHORIZED, LIMIT, VERSION or NOMEM in exec->err. It calls only those ports
 * that any thread may call. */
BASE_MUST int cql_rebuild_mutations(struct cql_exec *exec, struct base_slice mutations,
                                    bool is_plain, size_t serial_count, struct base_buf *out);

#endif
