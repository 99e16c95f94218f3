/* Internal declarations for SELECT, used only in cql/select.
 *
 * select.c        prepares selectors, result columns and limits
 * rules.c         validates ORDER BY, GROUP BY and DISTINCT by Cassandra's rules
 * plan.c          evaluates the target, the limits and the position at which a page resumes
 * run.c           reads rows and divides them into pages
 * ranked.c        keeps the first rows in an order other than that of the keys
 * nearest.c       validates ORDER BY … ANN OF and evaluates it to such an order
 * tombstones.c    enforces the tombstone warning and failure thresholds
 * rows.c          encodes rows for the protocol or as JSON, groups them and sorts them
 * cql/expr/row.c  decodes a live row into column values
 * paging.c        encodes and decodes the paging state */
#ifndef CQL_SELECT_SELECT_PRIVATE_H
#define CQL_SELECT_SELECT_PRIVATE_H

#include "base/arena.h"
#include "cql/expr/expr.h"
#include "cql/expr/row.h"
#include "cql/restrictions/restrictions.h"
#include "model/columnar/vectors.h"
#include "model/row/ranking.h"

struct cqli_aggregation;
struct cqli_expr;
struct cqli_select_run;

/* The paging state (paging.c). */

struct cqli_paging {
    /* The last row returned. `ckey` is empty if its partition has only a static row. */
    struct base_slice pkey, ckey;
    uint64_t rows_left; /* remainder of LIMIT; UINT64_MAX if unlimited */
    /* Remainder of PER PARTITION LIMIT for `pkey`; UINT64_MAX if unlimited. */
    uint64_t partition_rows_left;
    uint64_t stamp; /* cqli_paging_compute_stamp() of the table */
    /* No row of `pkey` has been returned, so its static row is due if no live row follows. */
    bool is_static_due;
};
/* Returns a nonzero value that changes when the table is replaced or truncated, or loses a
 * column. */
uint64_t cqli_paging_compute_stamp(const struct model_table *table);
/* Appends the encoded paging state to `out`. On failure, `out` is unchanged. */
BASE_MUST int cqli_paging_encode(const struct cqli_paging *paging, struct base_buf *out);
/* Decodes and validates an untrusted paging state from a client. *out borrows from `state`. Fails
 * with INVALID. */
BASE_MUST int cqli_paging_decode(struct base_slice state, const struct model_table *table,
                                 struct cqli_paging *out, struct base_err *err);

/* Prepared statements. */

struct cqli_selector {
    const struct model_column *column; /* set for a bare column; otherwise `expr` is used */
    const struct cqli_expr *expr;
};
struct cqli_order {
    uint32_t column; /* index into table->columns */
    bool descending;
};
struct cqli_select {
    const struct model_table *table;
    const struct model_table *mask_owner; /* `table` or its base table if that has masks, or NULL */
    uint64_t epoch;                       /* of the schema snapshot that contains `table` */
    const struct cqli_restrictions *restrictions;
    struct cqli_selector *selectors;
    const struct cql_column_spec *columns; /* name and type of each selector, also for JSON */
    const struct cqli_expr **exprs;        /* one per selector if `aggregated` is set */
    size_t selector_count;
    struct cqli_fetch fetch;                         /* the columns to read */
    const struct cqli_expr *limit, *partition_limit; /* NULL if absent */
    /* `reversed`: rows are read against the table's clustering order */
    bool json, distinct, reversed;
    bool aggregated;      /* rows are aggregated, into groups or into a single row */
    bool reads_times;     /* it calls WRITETIME, MAXWRITETIME or TTL */
    bool accepts_batches; /* the selectors need no write times, TTLs or multi-cell columns */
    bool grouped;         /* the statement has GROUP BY */
    /* Number of leading clustering columns in the group key. */
    size_t group_clustering;
    const struct cqli_expr *group_expr; /* last component of the group key, or NULL */
    bool sorted; /* ORDER BY spans several partitions, so the result is sorted after reading */
    struct cqli_order *order;
    size_t order_count;
    /* The index and the query vector of ORDER BY … ANN OF, or NULL. */
    const struct model_index *vector_index;
    const struct cqli_expr *query_vector;
    /* The orders of an ORDER BY that starts with an indexed column and is not a key order. */
    struct model_order *ranks;
    size_t rank_count;
};
/* Returns true if the selectors use at least one static column and otherwise only partition key
 * columns. This and the next two functions are in rules.c. */
bool cqli_select_only_statics(const struct cqli_prepare *p, const struct cqli_select *select);
/* Validates DISTINCT, GROUP BY and PER PARTITION LIMIT and sets select->group_clustering. Fails
 * with INVALID. */
BASE_MUST int cqli_select_validate(struct cqli_prepare *p, struct cqli_select *select);
/* Validates ORDER BY and sets `order`, `reversed` and `sorted`, or else `ranks`. Fails with
 * INVALID or NOMEM. */
BASE_MUST int cqli_select_prepare_order_by(struct cqli_prepare *p, struct cqli_select *select);
/* Validates ORDER BY … ANN OF and sets `vector_index` and `query_vector` (nearest.c). Fails with
 * INVALID or NOMEM. */
BASE_MUST int cqli_nearest_prepare(struct cqli_prepare *p, struct cqli_select *select);

/* Execution. */

/* A result row with its sort key. */
struct cqli_sort_row {
    struct base_slice key;
    size_t at, len;  /* offset and length in result.rows */
    size_t sequence; /* order of arrival, which keeps the sort stable */
};
/* Builds the result set from rows (rows.c). `row` holds the current row. */
struct cqli_output {
    const struct cqli_select *select;
    struct cql_exec *exec;
    /* Reset after each row. Nothing is allocated here if all selectors are bare columns. */
    struct base_arena row_arena;
    struct cqli_row row;
    /* For a client without UNMASK, a copy of `row` with masked values, and otherwise NULL. */
    struct cqli_row *masked_row;
    struct cqli_element_index elements;
    struct cqli_eval eval; /* its row is the one that the client may see */
    struct cqli_aggregation *aggregation;
    bool in_group;                  /* a group is open: it has rows but has not been appended */
    struct base_buf group_key, key; /* the group keys of the open group and of the current row */
    struct base_buf json;           /* scratch buffer for a row of SELECT JSON */
    struct base_slice sort_key;
    struct cqli_sort_row *sorted; /* one entry per appended row, if the result must be sorted */
    size_t sorted_count, sorted_cap;
};
BASE_MUST int cqli_output_init(struct cqli_output *o, const struct cqli_select *select,
                               struct cql_exec *exec, int64_t now_us);
void cqli_output_fini(struct cqli_output *o);
/* Appends the current row, or that of the open group, to the result. Returns LIMIT, leaving
 * result.rows unchanged, if the row does not fit. */
BASE_MUST int cqli_output_append_row(struct cqli_output *o);
/* Reports that the current row alone exceeds the limit on a result, and returns LIMIT. */
int cqli_output_report_oversized_row(struct cqli_output *o);
/* Sets *same if the current row, which must be loaded, belongs to the open group. */
BASE_MUST int cqli_output_same_group(struct cqli_output *o, bool *same);
/* Adds the current row to the open group, or opens a group with it. */
BASE_MUST int cqli_output_add_to_group(struct cqli_output *o);
/* Sorts the appended rows and keeps the first `limit`. */
BASE_MUST int cqli_output_sort(struct cqli_output *o, uint64_t limit);

/* Execution state. A step is one read, and a slot holds a step that is open. */

enum cqli_slot_state {
    CQLI_SLOT_CLOSED,
    CQLI_SLOT_PENDING, /* read_next returned CQL_PENDING */
    CQLI_SLOT_IDLE,    /* read_next must be called */
    CQLI_SLOT_READY,   /* read_next has completed */
};
/* Why a read has stopped among tombstones (tombstones.c). */
enum cqli_stop {
    CQLI_STOP_NONE,
    CQLI_STOP_AT_DEAD_ROW,    /* the page ends at the dead row or partition in run->last_read */
    CQLI_STOP_AFTER_LAST_ROW, /* the page ends at the last row that it has */
    CQLI_STOP_TIMED_OUT,      /* the query fails in the partition in run->last_read */
};
struct cqli_select_slot {
    struct cql_read read;
    struct model_read cmd;
    enum cqli_slot_state state;
    struct cqli_select_run *run;
    /* The tombstones and the live rows of the read since its count last started (tombstones.c). */
    struct model_tombstone_counter tombstones;
    uint64_t live_rows;
    enum cqli_stop stop;
};

/* The keys of a row, and the remainder of PER PARTITION LIMIT after it. */
struct cqli_select_position {
    struct base_buf pkey, ckey;
    uint64_t partition_rows_left;
};

/* The state of one execution of a SELECT, which produces one page. */
struct cqli_select_run {
    struct cql_exec *exec;
    const struct cqli_select *select;
    struct cqli_target target;
    struct cqli_output output;
    uint64_t limit, partition_limit;         /* UINT64_MAX if unlimited */
    uint64_t rows_left, partition_rows_left; /* remainders of the two limits */
    bool paged;
    bool has_tombstone_warning;
    /* The dead rows and deletions passed, of any age, and the monotonic time at the first of them.
     * A live row restarts the count, unless the page can end after its last row. */
    uint64_t dead_count, dead_since_ns;
    /* If not 0, `last_read` has a partition with a deletion, and this is one more than the number
     * of rows that the page had then. */
    uint64_t dead_partition_mark;
    bool is_static_due; /* for the paging state of this page */
    bool must_end_page; /* the memory budget allows no more rows in this page */
    /* The current step and the number of steps. */
    size_t step, step_count;
    size_t first_pkey; /* index in target.pkeys of the first step's partition */
    /* `resumes` is set if the first step reads the rest of a partition, and `is_range` if the last
     * step scans a token range. */
    bool resumes, is_range;
    struct cqli_paging from;  /* the decoded paging state */
    struct model_slices rest; /* the unread slices of the resumed partition */
    /* where the token range scan starts; empty for the beginning of the range */
    struct base_slice start_pkey;
    struct cqli_select_slot *slots; /* step i uses slot i % slot_count */
    size_t slot_count, opened;      /* opened: number of steps opened, including the current one */
    bool has_restarted;             /* a read has set cql_read.must_restart */
    /* Maximum number of rows that a partition can yield, and rows read in the current step. */
    uint64_t partition_rows_max, step_rows;
    /* The batch that the current step's read has returned, and the row of it that is processed. */
    struct model_vectors vectors;
    uint32_t batch_row;
    uint32_t batch_rest; /* the position in `vectors` at which to continue, or 0 */
    int64_t now_s;
    /* The last row examined, and the last row added to the result. */
    struct cqli_select_position last_read, last_returned;
    /* If not NULL, the rows pass through this ranking. */
    struct model_ranking *ranking;
    const struct model_rank_limit *rank_limit; /* of the ranking, or NULL */
};

void cqli_select_position_init(struct cqli_select_position *position, struct base_arena *arena);
/* Copies both keys into `position`. */
BASE_MUST int cqli_select_position_set(struct cqli_select_position *position,
                                       struct base_slice pkey, struct base_slice ckey);
/* Evaluates the restrictions, the limits and the paging state and computes the steps. run->output
 * must be initialized. Defined in plan.c. */
BASE_MUST int cqli_select_plan(struct cqli_select_run *run);

/* Evaluates the query vector and ranks the rows by their distance from it (nearest.c). run->limit
 * must be set. Fails with INVALID or NOMEM. */
BASE_MUST int cqli_nearest_start(struct cqli_select_run *run, struct cqli_eval *eval);

/* Ranked results (ranked.c). */

/* Makes the execution return the first run->limit rows in the given orders, as a single page. The
 * orders must outlive the execution. The statement must fetch their columns, and must neither
 * aggregate, accept batches nor limit the rows of a partition. Fails with NOMEM. */
BASE_MUST int cqli_ranked_start(struct cqli_select_run *run, const struct model_order *orders,
                                size_t count);
/* Offers a row to the ranking. Fails like model_ranking_add(). */
BASE_MUST int cqli_ranked_add(struct cqli_select_run *run, const struct model_live_row *row);
/* Frees the ranking, if there is one. No read may be open. */
void cqli_ranked_fini(struct cqli_select_run *run);

/* Tombstone thresholds (tombstones.c). */

/* Sets slot->read.tombstones for a read that is about to be opened. */
void cqli_tombstones_begin(struct cqli_select_slot *slot);
/* Accounts for live rows that the read has returned, with no tombstones between them. */
void cqli_tombstones_count_rows(struct cqli_select_slot *slot, uint64_t count);
/* If the read has failed because of its tombstones, replaces its error and outcome by those of
 * Cassandra's threshold or of a timeout, and reports it to the node. */
void cqli_tombstones_check_failure(struct cqli_select_slot *slot);
/* Adds the client warning if the read has passed the warning threshold, and restarts the count. */
void cqli_tombstones_end(struct cqli_select_slot *slot);

#endif
