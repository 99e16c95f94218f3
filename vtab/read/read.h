/* Reading: filters, requests, cursors and rows. */
#ifndef VTAB_READ_READ_H
#define VTAB_READ_READ_H

#include "base/budget.h"
#include "model/columnar/vectors.h"
#include "model/row/rank.h"
#include "model/row/times.h"
#include "vtab/plan/terms.h"

struct vtabi_handle;
struct vtabi_row;

/* filter.c: terms that are not part of the key lookup and that the cursor evaluates on each row. */

struct vtabi_filter {
    int column; /* declared index */
    enum vtabi_op op;
    bool matches_null;      /* the filter matches only NULL, and cannot be applied to a batch */
    bool always, never;     /* the filter matches every non-NULL value, or none */
    bool ignored;           /* with this operand, the term is left to SQLite */
    bool is_applied;        /* the node has evaluated it for every row that it returns */
    struct base_buf values; /* the serialized operands, concatenated */
    struct base_slice *operands; /* point into `values`; those of IN are sorted and distinct */
    size_t operand_count, operand_cap;
    struct base_buf list; /* the operand of an IN or a prefix that is pushed down */
};
/* The filters of a cursor's plan. They keep their memory for the next xFilter call. */
struct vtabi_filters {
    size_t first_argument; /* index of their first operand in xFilter's arguments */
    struct vtabi_filter all[VTABI_PLAN_FILTERS_MAX];
    struct model_filter pushed[2 * VTABI_PLAN_FILTERS_MAX]; /* for vtabi_filters_push_down() */
};
/* Builds the plan's filters from xFilter's arguments, starting at argv[first]. It allocates
 * *filters if that is NULL. The caller frees it with vtabi_filters_free(), even after a failure. */
BASE_MUST int vtabi_filters_build(const struct vtabi_table *table,
                                  const struct vtabi_binding *binding,
                                  const struct vtabi_plan *plan, sqlite3_value **argv, size_t first,
                                  struct vtabi_filters **filters, struct base_err *err);
void vtabi_filters_free(struct vtabi_filters *filters); /* accepts NULL */
/* Stores the equivalents of the filters that an index serves in `out`, and sets *out_count. `out`
 * must have room for 2 * count of them, which borrow from `filters`. The node evaluates them as the
 * cursor does, and omits the rows that do not match. `includes_unindexed` adds the equalities,
 * lists and bounds that no index serves. It sets `is_applied` for each equality whose equivalent is
 * exact, and the caller clears that if the node may not evaluate it. Fails with NOMEM. */
BASE_MUST int vtabi_filters_push_down(const struct vtabi_table *table,
                                      const struct vtabi_binding *binding,
                                      struct vtabi_filter *filters, size_t count,
                                      bool includes_unindexed, struct model_filter *out,
                                      size_t *out_count);
/* Returns the first IN filter whose column has an index that serves = but not IN, or NULL. Only a
 * server behind cassandra:// has such indexes. */
const struct vtabi_filter *vtabi_filters_find_indexed_list(const struct vtabi_table *table,
                                                           const struct vtabi_binding *binding,
                                                           const struct vtabi_filter *filters,
                                                           size_t count);
/* Returns an index that would serve a filter of the plan if it belonged to a Ringlet node, but does
 * not serve it over cassandra://. Returns NULL if there is none. */
const struct model_index *vtabi_find_unusable_index(const struct vtabi_table *table,
                                                    const struct vtabi_binding *binding,
                                                    const struct vtabi_plan *plan);
/* Sets *match to whether the row satisfies all filters. Fails if a value cannot be decoded. */
BASE_MUST int vtabi_filters_match(const struct vtabi_filter *filters, size_t count,
                                  struct vtabi_row *row, bool *match, struct base_err *err);
/* Deselects the rows of row->vectors for which vtabi_filters_match() would not match. */
BASE_MUST int vtabi_filters_select(const struct vtabi_filter *filters, size_t count,
                                   struct vtabi_row *row, struct base_err *err);
/* Compares serialized values as the type does, except that -0.0 equals 0.0 as in SQL. */
int vtabi_compare_values(const struct model_type *type, struct base_slice a, struct base_slice b);

/* Returns INVALID if a value for the hidden column ttl or writetime is neither NULL nor a number,
 * or if it looks like the present time in seconds or milliseconds. */
BASE_MUST int vtabi_check_time_unit(const struct vtabi_table *table, enum vtabi_hidden_column kind,
                                    sqlite3_value *value, struct base_err *err);

/* request.c: converts a plan and its arguments to keys and slices. */

struct vtabi_key_span {
    /* `at` and `len` locate a key in `keys`. Its first `pkey_len` bytes are the partition key. */
    size_t at, len, pkey_len;
};
/* The possible values of a key column, and its position in an iteration over the combinations. */
struct vtabi_value_list {
    size_t first, count; /* range of request->spans */
    size_t current;      /* below `count` */
};
struct vtabi_value_span {
    size_t at, len; /* in request->values */
};
/* The keys and clustering ranges that one xFilter call reads. All its arrays and buffers keep their
 * memory for the next call. */
struct vtabi_request {
    const struct vtabi_table *table;
    const struct model_table *schema;
    const struct vtabi_plan *plan;
    bool has_products; /* a key column may have several values, as with IN or twin keys */
    /* Storage for the serialized operands, for the keys of `parts` and for the bounds of
     * `ranges`. */
    struct base_buf values, keys, bounds;
    struct base_buf key_lists;    /* the results of vtabi_request_list_partitions() */
    struct vtabi_key_span *parts; /* partition keys (row keys in a KEY plan), ascending */
    size_t part_count, part_cap;
    struct model_range *ranges; /* PARTITION plan: the slices of every partition */
    size_t range_count, range_cap;
    bool whole_partitions;       /* PARTITION plan: read whole partitions, without slices */
    struct base_account account; /* is charged for the keys and slices of a product */

    /* The remaining members are used only while the request is built. */
    struct vtabi_value_list *lists; /* by key column */
    struct base_slice *tuple;       /* by key column: its current value */
    struct vtabi_value_span *spans;
    size_t list_cap, tuple_cap, span_count, span_cap;
    struct base_buf scratch;      /* a composite partition key, or a serialized bound */
    struct base_buf lower, upper; /* the encoded bounds */
};
void vtabi_request_init(struct vtabi_request *request);
void vtabi_request_fini(struct vtabi_request *request);
/* Returns the request's memory to the node's budget. Call it before the site may close. */
void vtabi_request_release(struct vtabi_request *request);
/* Chooses the plan for the following calls of vtabi_request_build(), which borrow all three. */
void vtabi_request_prepare(struct vtabi_request *request, const struct vtabi_table *table,
                           const struct vtabi_binding *binding, const struct vtabi_plan *plan);
/* Builds the keys and slices from xFilter's arguments, and sets *used to the number of arguments
 * consumed. No row matches if part_count is 0, or if a PARTITION plan is not `whole_partitions` and
 * range_count is 0. A SCAN plan has no keys. */
BASE_MUST int vtabi_request_build(struct vtabi_request *request, sqlite3_value **argv, int *used,
                                  struct base_err *err);
/* Sets *out to `count` of the request's partitions from `first` on, in the format of
 * model_read.row_keys. Each partition may be listed once. The list is valid until the request is
 * built again, or its first partition is listed again. Returns NOMEM or LIMIT on failure. */
BASE_MUST int vtabi_request_list_partitions(struct vtabi_request *request, size_t first,
                                            size_t count, struct base_slice *out);
/* Returns the error for a scan that is not permitted, or that has visited too many rows. It names
 * the columns that the planner found missing, or else the whole partition key. */
BASE_MUST int vtabi_fail_missing_key(const struct vtabi_table *table,
                                     const struct vtabi_binding *binding,
                                     const struct vtabi_plan *plan, struct base_err *err);
/* Returns INVALID if the statement may compare this operand under a collation that SQLite has not
 * reported, so that the plan could return the wrong rows, or if its matches depend on the join
 * order. `in` is NULL for a whole IN list, and `argument` is its index in xFilter's arguments. The
 * request must have been built. */
BASE_MUST int vtabi_request_check_operand(const struct vtabi_request *request,
                                          const struct model_column *column, sqlite3_value *in,
                                          size_t argument, struct base_err *err);

/* cursor.c, column.c: the cursor methods of the module. They return SQLite result codes. */

int vtabi_cursor_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out);
int vtabi_cursor_close(sqlite3_vtab_cursor *cursor);
int vtabi_cursor_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                        sqlite3_value **argv);
int vtabi_cursor_next(sqlite3_vtab_cursor *cursor);
int vtabi_cursor_eof(sqlite3_vtab_cursor *cursor);
int vtabi_cursor_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column);
void vtabi_cursor_free(struct vtabi_handle *handle); /* frees a spare cursor; accepts NULL */
int vtabi_cursor_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid);

/* row.c: one live row, decoded column by column. A slot locates one column's cells in the row. */

struct vtabi_cell_slot {
    uint64_t number;         /* number of the row for which this slot is valid */
    struct base_slice value; /* a plain cell's value */
    const uint8_t *at;       /* the first cell of a multi-cell column */
    uint32_t column_before;  /* column id of the cell before `at` */
};
/* How xColumn produces a user column for the rows of a batch. */
struct vtabi_batch_column {
    uint64_t number;                 /* of the batch for which this is valid */
    enum model_type_kind kind;       /* of `values` */
    const struct base_slice *values; /* by row; NULL if all rows have the value `constant` */
    struct model_sql_value constant; /* its bytes are in `bytes` */
    bool is_terminated;              /* they are text whose only NUL follows it */
    struct base_buf bytes;
    const int64_t *integers; /* `values` by position in the selection, in `bytes`; may be NULL */
};
/* The stored columns that a statement uses. */
struct vtabi_projection {
    uint64_t columns_used; /* SQLite's colUsed; UINT64_MAX until the projection is first set */
    uint32_t *ids;         /* ascending */
    uint32_t count;
    bool supports_batches; /* batches provide all these columns */
};
struct vtabi_row {
    const struct vtabi_binding *binding;
    struct vtabi_projection projection; /* kept, because a join repeats its reads */
    struct model_live_row live;         /* the current row in encoded form */
    uint64_t number; /* row sequence number; data decoded under another number is stale */
    /* If vectors.count is not 0, the current row is batch_row = vectors.rows[batch_at], and `live`
     * has only its partition key and static row. */
    struct model_vectors vectors;
    uint32_t batch_at, batch_row;
    struct vtabi_batch_column *batch_columns; /* by declared index; NULL until one is needed */
    int batch_column_count;
    /* Partition key values, decoded once per partition. `pkey` is a copy of the encoded key, `pk`
     * is its serialized form, and `pk_values` point into `pk`. */
    struct base_buf pkey, pk;
    struct base_slice *pk_values;
    bool is_pk_decoded; /* `pk_values` are valid for `pkey` */
    /* Clustering values, decoded up to the last one requested. */
    struct base_buf ck;
    size_t *ck_ends;              /* value i occupies [ck_ends[i], ck_ends[i + 1]) of `ck` */
    size_t ck_decoded_count;      /* number of values decoded so far */
    struct base_reader ck_reader; /* the values that remain to be decoded */
    /* `ck_reader` reads the values as written from the row, because the key is lossy */
    bool ck_reads_originals;
    uint64_t ck_number; /* number of the row for which they are valid */
    /* Progress of indexing the cells, up to the last one requested: [0] regular, [1] static. */
    struct vtabi_cells {
        struct model_cells it;
        uint32_t upto;   /* columns with an id up to this are indexed */
        uint64_t number; /* number of the row for which this is valid */
    } cells[2];
    struct vtabi_cell_slot *slots; /* by column id */
    /* `scratch` holds temporary conversions, and `value` an assembled collection or a counter's
     * sum. */
    struct base_buf scratch, value;
    struct base_buf image; /* is free for the cursor's own use, as for ringlet_row_image */
};
/* Initializes a row decoder. It borrows `binding`. Returns NOMEM on failure. */
BASE_MUST int vtabi_row_init(struct vtabi_row *row, const struct vtabi_binding *binding);
void vtabi_row_fini(struct vtabi_row *row);
/* Invalidates the decoded values. Call it for each new row in row->live. */
static inline void vtabi_row_invalidate(struct vtabi_row *row)
{
    row->number++;
}
/* Returns a column's serialized value, which is valid until the next call. *present is false if the
 * value is NULL, or if `column` is NULL because the column was dropped. */
BASE_MUST int vtabi_row_get_value(struct vtabi_row *row, const struct model_column *column,
                                  struct base_slice *value, bool *present, struct base_err *err);
/* Works like vtabi_row_get_value(), but converts the value to an SQL value in `format`. */
BASE_MUST int vtabi_row_get_sql_value(struct vtabi_row *row, const struct model_column *column,
                                      enum sql_format format, struct model_sql_value *out,
                                      struct base_err *err);
/* Fills the slots of the regular or static columns up to `id`, for a row that is in no batch and
 * has no `values`. Returns false if the row is corrupt. */
BASE_MUST bool vtabi_row_index_cells(struct vtabi_row *row, bool is_static, uint32_t id);
/* Sets row->projection for SQLite's mask of the used columns. */
void vtabi_row_set_projection(struct vtabi_row *row, uint64_t columns_used);
/* Makes row->batch_columns[declared] valid for the current batch. It must be a user column. */
BASE_MUST int vtabi_row_prepare_batch_column(struct vtabi_row *row, const struct vtabi_table *table,
                                             int declared, struct base_err *err);
/* Appends the row's encoded partition key and clustering key (ringlet_key) to `out`. */
BASE_MUST int vtabi_row_put_key(struct vtabi_row *row, struct base_buf *out, struct base_err *err);
/* Sets *is_new if the row comes after `key`, a result of vtabi_row_put_key(), in the direction of
 * the read. */
BASE_MUST int vtabi_row_check_past_key(struct vtabi_row *row, struct base_slice key, bool reversed,
                                       bool *is_new, struct base_err *err);
/* Sets SQLite's result to the row's ringlet_key or ringlet_key_hex. */
BASE_MUST int vtabi_row_result_key(struct vtabi_row *row, sqlite3_context *context, bool as_hex,
                                   struct base_err *err);

/* Appends the row's state, which is what an UPDATE needs to know about the row that its scan found:
 * the value of each counter (0 for NULL) in the order of binding->cells, or in other tables the
 * expiry times of the row and of the static row. Each is a big-endian 64-bit integer. The state
 * reaches xUpdate at the start of ringlet_row_image. Returns CORRUPT or NOMEM on failure. */
BASE_MUST int vtabi_row_put_state(struct vtabi_row *row, struct base_buf *out,
                                  struct base_err *err);

#endif
