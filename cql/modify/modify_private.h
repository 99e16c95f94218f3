/* Internal declarations for INSERT, UPDATE, DELETE and BATCH.
 *
 *   modify.c     prepares one statement: its operations, keys and USING clause
 *   operation.c  prepares SET assignments and the column list of DELETE
 *   condition.c  prepares and evaluates IF conditions
 *   json.c       maps an INSERT JSON document to columns
 *   build.c      evaluates a statement's values and target and builds its rows
 *   cells.c      builds the cells of one column
 *   list.c       finds the elements of a list by index and by value
 *   guardrails.c checks a statement's target and values against the guardrails
 *   constraints.c checks the built rows against the constraints of their columns
 *   mutations.c  combines rows and deletions into one mutation per partition
 *   rows.c       validates and collects rows that a client has encoded
 *   row_conditions.c writes such rows if they depend on the stored ones
 *   run.c        runs the state machine: read before write, write, result
 *   sequence.c   shows a write of a transaction the earlier writes to its row
 *   result.c     builds the result of a lightweight transaction (LWT)
 *   batch.c      prepares and validates BATCH */
#ifndef CQL_MODIFY_MODIFY_PRIVATE_H
#define CQL_MODIFY_MODIFY_PRIVATE_H

#include "base/container/hash_table.h"
#include "cql/core/execution.h"
#include "cql/expr/expr.h"
#include "cql/restrictions/restrictions.h"
#include "model/row/condition.h"

struct base_arena;
struct model_column;
struct model_table;

struct cqli_expr;

/* Maximum size of one write request in bytes, which is the native protocol's frame limit. */
#define CQLI_WRITE_LEN_MAX (256u << 20)

/* Prepared statements. */

enum cqli_operation_kind {
    CQLI_SET,               /* c = v; also a column of INSERT */
    CQLI_SET_ELEMENT,       /* map[k] = v */
    CQLI_SET_INDEX,         /* list[i] = v; reads before writing */
    CQLI_SET_FIELD,         /* udt.f = v */
    CQLI_APPEND,            /* c = c + v, for a list, set or map */
    CQLI_PREPEND,           /* list = v + list */
    CQLI_REMOVE,            /* c = c - v, for a set or map */
    CQLI_REMOVE_VALUES,     /* list = list - v; reads before writing */
    CQLI_COUNTER_INCREMENT, /* counter = counter + v */
    CQLI_COUNTER_DECREMENT, /* counter = counter - v */
    CQLI_ADD,               /* c = c +/- v, for a scalar in a transaction; reads before writing */
    CQLI_DELETE,            /* DELETE c */
    CQLI_DELETE_ELEMENT,    /* DELETE map[k], set[v] */
    CQLI_DELETE_INDEX,      /* DELETE list[i]; reads before writing */
    CQLI_DELETE_FIELD,      /* DELETE udt.f */
};
/* One prepared change to one column: an assignment of UPDATE, a value of INSERT or an entry in the
 * column list of DELETE. */
struct cqli_operation {
    enum cqli_operation_kind kind;
    uint16_t field;  /* index of the UDT field, for CQLI_SET_FIELD and CQLI_DELETE_FIELD */
    size_t position; /* among the operations in the statement's text */
    const struct model_column *column;
    const struct model_type *value_type;     /* type of `value` */
    const struct cqli_expr *element, *value; /* NULL if absent; INSERT JSON has neither */
    /* For CQLI_ADD: the expression that combines the stored value with `value`, and the column that
     * it fetches. */
    const struct cqli_expr *sum;
    const struct cqli_fetch *fetch;
};
static inline bool cqli_operation_needs_read(enum cqli_operation_kind kind)
{
    return kind == CQLI_SET_INDEX || kind == CQLI_REMOVE_VALUES || kind == CQLI_ADD ||
           kind == CQLI_DELETE_INDEX;
}

static inline bool cqli_operation_is_counter(enum cqli_operation_kind kind)
{
    return kind == CQLI_COUNTER_INCREMENT || kind == CQLI_COUNTER_DECREMENT;
}

enum cqli_if { CQLI_IF_NONE, CQLI_IF_NOT_EXISTS, CQLI_IF_EXISTS, CQLI_IF_COLUMNS };
/* One prepared IF condition on a column. */
struct cqli_condition {
    const struct model_column *column;
    enum model_condition_op op;
    const char *op_text;                  /* for error messages */
    enum model_condition_element element; /* whether the whole column or a part of it is compared */
    const struct cqli_expr *key;          /* map key or list index, or NULL */
    uint16_t field;                       /* UDT field, if `element` is PATH and `key` is NULL */
    const struct model_type *type;        /* type of an operand */
    /* A comparison has one operand and IN (...) has any number. IN ? has one operand of list type
     * and sets `is_list`. */
    const struct cqli_expr **operands;
    size_t operand_count;
    bool is_list;
};

/* A prepared INSERT, UPDATE, DELETE or BATCH. */
struct cqli_modify {
    enum cql_statement_kind kind;
    const struct model_table *table; /* NULL for a BATCH */
    uint64_t epoch;                  /* epoch of the schema snapshot used to prepare it */
    /* The bind markers of the whole request, by number. */
    const struct cql_column_spec *binds;
    /* Operations on static columns come first. Each group is sorted by column id, then by position
     * in the statement text. */
    struct cqli_operation *operations;
    size_t operation_count, static_count;
    bool reads; /* an operation needs the stored row (read before write) */
    /* Set for UPDATE and DELETE of columns if equal clustering values can have different bytes,
     * such as the decimals 1.0 and 1.00. The row then stores the bytes that the client supplied. */
    bool inexact;
    bool has_row; /* false if INSERT or UPDATE addresses only the static row */
    const struct cqli_expr *
        *keys; /* INSERT only; its values by column, so those of the key come first */
    const struct cqli_expr *json;            /* the document of INSERT JSON, or NULL */
    bool json_unset;                         /* DEFAULT UNSET */
    const struct cqli_restrictions *where;   /* UPDATE and DELETE only */
    const struct cqli_expr *timestamp, *ttl; /* from USING; each is NULL if absent */
    enum cqli_if if_kind;
    struct cqli_condition *conditions; /* for CQLI_IF_COLUMNS; regular columns first */
    size_t condition_count;
    /* If not NULL, these are written in place of a target and operations (rows.h). */
    struct cql_rows *rows;
    /* BATCH only. */
    enum cql_batch_kind batch;
    struct cql_prepared *children;
    size_t child_count;
};

/* The order of cqli_modify.operations, for qsort(). */
int cqli_compare_operations(const void *a, const void *b);
/* Prepares the SET assignments of an UPDATE or the column list of a DELETE into m->operations. */
BASE_MUST int cqli_operations_prepare(struct cqli_prepare *p, struct cqli_modify *m);
/* Prepares the IF conditions on columns into m->conditions. */
BASE_MUST int cqli_conditions_prepare(struct cqli_prepare *p, struct cqli_modify *m);
/* Prepares USING TIMESTAMP and USING TTL into m->timestamp and m->ttl. */
BASE_MUST int cqli_using_prepare(struct cqli_prepare *p, struct cqli_modify *m);

/* Collecting mutations. */

/* The structures below accumulate changes in the arena. Each partition becomes one mutation. */
struct cqli_row_part {
    struct base_slice ckey, row;
    struct cqli_row_part *next;
};
struct cqli_range_part {
    struct model_range_deletion range;
    struct cqli_range_part *next;
};
/* The changes collected for one partition of one table. */
struct cqli_partition {
    const struct model_table *table;
    struct base_slice pkey;
    struct model_deletion deletion;
    struct cqli_row_part *static_rows, *rows, *last_row;
    struct cqli_range_part *ranges;
    size_t row_count, static_count, range_count;
    bool unsorted; /* the rows are out of order or contain a duplicate */
    struct cqli_partition *next;
    struct base_hash_entry by_pkey;
};
/* The mutation collector, which holds the changes of one execution. */
struct cqli_mutations {
    struct base_arena *arena;
    struct cqli_partition *first, *last; /* the partitions in the order in which they were added */
    struct base_hash_table partitions;   /* by partition key; its arena must be `arena` */
    /* Emit a mutation even for an unchanged partition, because a condition may refer to it. */
    bool keep_empty;
    struct base_err *err;
};
/* Finds or adds the entry for a partition of `table`. `pkey` is borrowed. Fails with NOMEM. */
BASE_MUST int cqli_mutations_find_or_add_partition(struct cqli_mutations *collector,
                                                   const struct model_table *table,
                                                   struct base_slice pkey,
                                                   struct cqli_partition **out);
/* Adds an entry that becomes a mutation of its own, even if the partition has others. It cannot be
 * found by its key. `pkey` is borrowed. Fails with NOMEM. */
BASE_MUST int cqli_mutations_append_partition(struct cqli_mutations *collector,
                                              const struct model_table *table,
                                              struct base_slice pkey, struct cqli_partition **out);
/* Adds an encoded row to a partition, unless the row is empty. The slices are borrowed. Fails with
 * NOMEM. */
BASE_MUST int cqli_mutations_add_row(struct cqli_mutations *collector, struct cqli_partition *to,
                                     struct base_slice ckey, struct base_slice row);
/* Adds an encoded static row, like cqli_mutations_add_row(). */
BASE_MUST int cqli_mutations_add_static_row(struct cqli_mutations *collector,
                                            struct cqli_partition *to, struct base_slice row);
/* Adds a range tombstone from `lo` to `hi`. The slices are borrowed. Fails with NOMEM. */
BASE_MUST int cqli_mutations_add_range_tombstone(struct cqli_mutations *collector,
                                                 struct cqli_partition *to, struct base_slice lo,
                                                 struct base_slice hi,
                                                 struct model_deletion deletion);
/* Discards all changes but keeps the list of partitions. */
void cqli_mutations_clear(struct cqli_mutations *collector);
/* Appends one encoded mutation per partition to `out` and sets *count to their number. Skips
 * unchanged partitions unless `keep_empty` is set. */
BASE_MUST int cqli_mutations_encode(struct cqli_mutations *collector, struct base_buf *out,
                                    size_t *count);

/* Execution. */

struct cqli_stored_row {         /* a stored row that was read before the write */
    size_t partition;            /* index in target.pkeys */
    struct base_slice ckey, row; /* an empty ckey denotes the static row */
    struct cqli_stored_row *next;
};
struct cqli_operands { /* the evaluated operands of one operation */
    struct cql_value element, value;
};
/* The encoded conditions of one statement on one row. */
struct cqli_row_conditions {
    struct base_slice ckey; /* empty for the static row */
    size_t item;            /* index of the statement in cqli_run.items */
    enum cqli_if kind;
    struct base_slice conditions; /* encoded, without the leading count */
    size_t count;                 /* number of encoded conditions */
    /* Set if the last condition cannot be evaluated, such as `v < null`. This error is returned
     * only if all earlier conditions hold. */
    const struct base_err *deferred;
};

/* Execution state of one statement. `ts` is its write timestamp in microseconds, `expires_s` is
 * when its cells expire if it has a TTL, and `target` holds the partitions and rows that it
 * addresses. */
struct cqli_update {
    const struct cqli_modify *modify;
    struct cqli_eval eval;
    int64_t ts, now_s, expires_s;
    /* Timestamps of the tombstones of partitions and ranges, of rows, and of columns and their
     * elements. Each is at most `ts`, and loses to the execution's writes if it is lower. */
    int64_t deleted_ts, deleted_row_ts, deleted_cell_ts;
    int64_t replaced_ts; /* timestamp of the tombstone of an assigned collection; below ts */
    int32_t ttl;
    struct cqli_operands *operands; /* one per operation */
    struct cqli_target target;
    /* For each target row whose key holds only a normalized form of its clustering values, the
     * encoded values as the client supplied them. May be NULL. */
    struct base_slice *originals;
    /* Rows read before the write, in ascending order of partition and ckey. Rows are built in the
     * same order and consume this list from the front. */
    struct cqli_stored_row *found, *found_last;
    struct cqli_run *run;
};
/* The keys that a statement of a transaction writes. They are evaluated only once, because they may
 * contain now() or uuid(). */
struct cqli_saved_keys {
    struct cqli_target target;
    struct base_slice *originals;
};
/* One statement of an execution and its bound values. */
struct cqli_item {
    const struct cqli_modify *modify;
    const struct cql_value *values;
    size_t value_count;
};
struct cqli_run;

/* Initializes *u and evaluates the statement's timestamp, TTL, target and values. `ts` is used if
 * the statement has no USING TIMESTAMP. */
BASE_MUST int cqli_update_begin(struct cqli_run *run, const struct cqli_item *item, int64_t ts,
                                struct cqli_update *u);
/* Checks u->ts, which the client has chosen, against its valid range and the timestamp guardrails.
 * These may add a client warning. Fails with INVALID. */
BASE_MUST int cqli_update_check_timestamp(struct cqli_update *u);
/* Encodes the values of all clustering columns as a ckey in the arena. Sets *originals only if the
 * key does not preserve their bytes. Fails with INVALID, LIMIT or NOMEM. */
BASE_MUST int cqli_update_build_ckey(struct cqli_update *u, const struct base_slice *values,
                                     struct base_slice *out, struct base_slice *originals);
/* What the operations of one statement write to one column. Sizes are in bytes. */
struct cqli_column_usage {
    uint64_t
        largest_value; /* among the values, elements, keys and fields, including removed keys */
    uint64_t item_count, size; /* of the live elements */
    bool has_whole_value;      /* an operand is a whole value rather than one element */
};
/* Adds a valid cell of a column of `type` to *usage. `key_len` is the length of its set element or
 * map key, or 0. */
void cqli_measure_built_cell(struct cqli_column_usage *usage, const struct model_type *type,
                             const struct model_cell *cell, size_t key_len);
/* Checks what is written to one column like cqli_guard(), whose precondition applies. */
BASE_MUST int cqli_guard_column(struct cql_exec *exec, const struct model_column *column,
                                const struct cqli_column_usage *usage);
/* Checks the evaluated statement like cqli_guard(), whose precondition applies. */
BASE_MUST int cqli_update_guard(struct cqli_update *u);
/* Checks the result of a CQLI_ADD operation like cqli_guard(), if any guardrail is on. */
BASE_MUST int cqli_update_guard_sum(struct cqli_update *u, const struct model_column *column,
                                    struct base_slice sum);
/* Checks a row that the statement has built against the table's constraints. `ckey` is empty for
 * the static row. Returns like model_check_key(). */
BASE_MUST int cqli_update_check_row(struct cqli_update *u, struct base_slice pkey,
                                    struct base_slice ckey, struct base_slice row);
/* Adds the statement's rows and tombstones to `collector`. */
BASE_MUST int cqli_update_build(struct cqli_update *u, struct cqli_mutations *collector);
/* Adds deletions that name the rows and ranges which the statement would write, without evaluating
 * its values (model_transaction.footprint). */
BASE_MUST int cqli_update_build_footprint(struct cqli_update *u, struct cqli_mutations *collector);
/* Evaluates and encodes the statement's conditions on static columns if `statics` is set, and its
 * other conditions otherwise. to->count is 0 if there are none. */
BASE_MUST int cqli_update_encode_conditions(struct cqli_update *u, bool statics,
                                            struct cqli_row_conditions *to);
/* Evaluates the document of INSERT JSON. Stores key values in `keys`, indexed by position in the
 * primary key, and all other values in u->operands. */
BASE_MUST int cqli_json_eval(struct cqli_update *u, struct cql_value *keys);
/* Appends to `row` the cells of operations [first, first + n), which all apply to one column.
 * `existing` is the stored row, or empty. */
BASE_MUST int cqli_cells_put(struct cqli_update *u, struct model_row_builder *row, size_t first,
                             size_t n, struct base_slice existing);
/* Records an encoded, non-empty row that a statement of a transaction writes. `ckey` is empty for
 * the static row. The slices are borrowed. Fails with NOMEM. */
BASE_MUST int cqli_sequence_record(struct cqli_update *u, struct base_slice pkey,
                                   struct base_slice ckey, struct base_slice row);
/* Applies the recorded rows with this key to *row, which is the live stored row or empty. The
 * result has only live cells, and is in the arena. Fails with CORRUPT, NOMEM or INVALID. */
BASE_MUST int cqli_sequence_apply(struct cqli_update *u, struct base_slice pkey,
                                  struct base_slice ckey, struct base_slice *row);
/* Returns the cell path (a time UUID) for a new list element. It sorts after all earlier paths from
 * this node, or before them if `prepend` is set. */
struct base_uuid cqli_next_list_path(struct cqli_run *run, bool prepend);

/* State shared by all statements of one execution. */
struct cqli_run {
    struct cql_exec *exec;
    const struct cqli_item *items;
    size_t item_count, next; /* the number of items, and the index of the current one */
    /* `conditional`: a statement has an IF clause. `is_counter`: all statements are on counter
     * tables. */
    bool is_batch, conditional, is_counter;
    bool is_first_pass; /* first pass of a transaction (cqli_modify_run_in_transaction) */
    struct cqli_saved_keys *saved_keys; /* one per item; NULL outside a transaction */
    enum cql_batch_kind kind;
    /* the default write timestamp in microseconds, and the time of the execution */
    int64_t ts, now_us, now_s;
    int64_t *item_ts;  /* `ts` for the table of each item; NULL if the client has chosen `ts` */
    int64_t before_ts; /* LWT only: timestamp of deletions that must precede its writes */
    struct base_hash_table written_rows; /* transactions only; see cqli_sequence_record() */
    struct cqli_update update;           /* state of the current item */
    struct cqli_mutations mutations;
    /* If set, nothing is written, and this error is returned if the conditions hold. */
    const struct base_err *deferred_err;
    struct cqli_row_conditions *row_conditions; /* one or two per statement with conditions */
    size_t row_conditions_count;
    uint64_t check_work; /* see model_check_value() */
    /* Read before write. */
    struct model_read cmd;
    uint32_t *columns; /* storage for cmd.columns */
    /* Position of the current read. It is 2 * i for the static row of partition i of update.target,
     * and 2 * i + 1 for its regular rows. */
    size_t read_position;
    struct cql_read *read;
    /* A batch reads each row and decodes each list only once. `known_read` is the entry of
     * `known_reads` that the current read fills, or NULL. */
    struct base_hash_table known_reads, stored_lists;
    struct cqli_known_read *known_read;
    /* What the execution is doing: evaluating statements, reading before the write, waiting for the
     * write, or reading a row for the result of a failed LWT. */
    enum { CQLI_RUN_EVALUATING, CQLI_RUN_READING, CQLI_RUN_WRITING, CQLI_RUN_READING_RESULT } stage;
    /* State of cqli_next_list_path(): the timestamp in use, the number of its 100 ns ticks that are
     * still unused, and the random low half of the time UUIDs. */
    int64_t list_path_us;
    unsigned list_path_ticks_left;
    uint8_t list_path_node[8];
    struct cql_write write; /* last, because it is large and initialized on demand */
};
/* Starts executing `items`, which must stay valid until the execution ends. `timestamp` is the
 * batch's USING TIMESTAMP, or NULL. Returns like cqli_modify_start(). */
enum cql_progress cqli_run_start(struct cql_exec *exec, const struct cqli_item *items, size_t count,
                                 bool is_batch, enum cql_batch_kind kind,
                                 const struct cqli_expr *timestamp);
/* Validates m->rows and adds them to run->mutations. Reports errors in the execution. */
BASE_MUST int cqli_rows_collect(struct cqli_run *run, const struct cqli_modify *m);
/* Returns true if the execution has collected such rows, and they depend on the stored ones. The
 * second function then writes them, and returns like cqli_modify_start(). */
bool cqli_rows_have_conditions(const struct cqli_run *run);
enum cql_progress cqli_rows_write_conditionally(struct cqli_run *run);
/* Sets exec->result and exec->rc for an LWT: the [applied] column and, if it is false, the current
 * values. This may need a read. If it returns CQL_PENDING, it calls cqli_exec_finish() itself. */
enum cql_progress cqli_build_lwt_result(struct cqli_run *run, bool applied);
/* Checks that the statements may form one batch. Runs before any evaluation. Fails with INVALID. */
BASE_MUST int cqli_batch_check(enum cql_batch_kind kind, bool has_timestamp,
                               const struct cqli_item *items, size_t count, struct base_err *err);
/* Sorts run->row_conditions by row, with the static row first. Fails with INVALID if a row has
 * incompatible kinds of conditions. */
BASE_MUST int cqli_batch_check_conditions(struct cqli_run *run);
/* Checks a batch of several mutations against `limits`. Adds client warnings for its size in bytes
 * and its number of partitions, or fails with INVALID if it is too large. */
BASE_MUST int cqli_batch_check_size(struct cqli_run *run, size_t mutation_count, size_t size,
                                    const struct cql_limits *limits);

/* Reports `rc` if it is a failure to allocate or to grow a buffer. LIMIT becomes INVALID. */
static inline int cqli_check_alloc(struct base_err *err, int rc)
{
    if (BASE_LIKELY(rc == BASE_OK))
        return BASE_OK;
    return base_err_set(err, rc == BASE_E_LIMIT ? BASE_E_INVALID : rc, "%s",
                        rc == BASE_E_LIMIT ? "the statement writes more than 256 MiB"
                                           : base_err_describe(rc));
}

#endif
