/* Loading saved rows into a live table, for `import` and for restores (docs/design/backups.md). */
#ifndef FEATURES_BACKUP_LOCAL_LOAD_H
#define FEATURES_BACKUP_LOCAL_LOAD_H

#include "base/bytes.h"
#include "model/row/row.h"

struct base_err;
struct model_source;
struct model_table;
struct model_type;
struct node_session;

#define BACKUP_LOAD_MISSED_REPLICA_TEXT                                                            \
    "a replica was down or did not respond, so it may lack rows, which reads at ONE would miss; "  \
    "run `ringlet repair` when all nodes are up"

/* What loads have to tell the user. They only set the members, so several may share one. */
struct backup_load_notes {
    bool has_missed_replica; /* see BACKUP_LOAD_MISSED_REPLICA_TEXT */
    bool has_lowered_timestamps;
    uint64_t expired_count; /* of the rows for which backup_row_has_expired() is true */
};

struct backup_load {
    const struct model_table *from; /* the table as it was when the rows were saved */
    const struct model_table *to;
    /* If not 0, later timestamps and positions in lists are moved back to this time, so that
     * subsequent writes prevail. A repeated load must use the same time. The source must be merged
     * and hold all rows that the table is to have, because only the order of data and the
     * deletions that cover it is preserved. */
    int64_t latest_us;
    int64_t saved_us; /* when the rows were saved; if it is 0, expired rows are not counted */
    struct backup_load_notes *notes;
    /* Called with the load's totals after every mebibyte or so and at the end; may be NULL. If it
     * returns false before the end, the load fails with INTERRUPTED. */
    bool (*progress)(void *ctx, uint64_t rows, uint64_t bytes);
    void *ctx;
};

/* Returns whether an encoded row, which may be empty, has a value or a primary key liveness whose
 * TTL has ended between `saved_us` (microseconds since 1970) and now. */
bool backup_row_has_expired(struct base_slice encoded, int64_t saved_us);

/* Sorts cells that have received another table's column IDs, and replaces the contents of `out` by
 * a row with them and the header `head`. Fails with NOMEM or LIMIT. */
BASE_MUST int backup_load_encode_row(struct model_row head, struct model_cell *cells, size_t count,
                                     struct base_buf *out);

/* Returns whether values of `from` mean the same as values of `to`. The names of user types do not
 * matter, and with `may_grow` neither do fields that were appended to them. */
bool backup_load_is_same_type(const struct model_type *from, const struct model_type *to,
                              bool may_grow);
/* Returns INVALID, naming the first difference, unless `to` has the primary key and clustering
 * order of `from`, and each of its other columns under the same name with the same type. A user
 * type may have another name and additional fields. `to` must not have dropped one of these columns
 * later than `from` did, because that hides older cells. Neither table may be a materialized
 * view. */
BASE_MUST int backup_load_check_tables(const struct model_table *from, const struct model_table *to,
                                       struct base_err *err);
/* Writes all of `source`, which includes tombstones, to load->to. Timestamps, expiry times and
 * counter shards stay as they are, so repeating a load changes nothing. In a cluster, the load
 * waits for all replicas until it has missed one, and then for a quorum. Columns are matched by
 * name, and data of columns that `from` had dropped is left out. Indexes, materialized views and
 * the change feed are maintained. The session must have no open transaction, and the caller keeps
 * ownership of `source`. Timeouts and overload are retried. After a failure some of the rows may
 * have been written. Returns INVALID for a cassandra:// connection, and CORRUPT for a row that is
 * malformed or has a column that `from` never had. */
BASE_MUST int backup_load_source(struct node_session *session, const struct backup_load *load,
                                 struct model_source *source, struct base_err *err);

/* Creates a table or materialized view exactly as defined, including its indexes, its column IDs
 * and any options that only older releases accepted in CQL. It gets a new ID, but keeps the SQLite
 * database that owns it. The times of its dropped columns are lowered to the clock, so that they
 * hide no later write. Returns the errors of model_schema_apply(). */
BASE_MUST int backup_load_create_table(struct node_session *session,
                                       const struct model_table *table, struct base_err *err);
/* Gives existing tables and views new names in one atomic schema change, which drops the tables
 * that have those names, with their views. Each of `tables` is the new definition of the table that
 * has its ID, and a view follows its base table. Returns the errors of model_schema_apply(), and
 * INVALID if a guardrail or a member of an older release prevents the change. A `count` of 0 only
 * tests for the latter. */
BASE_MUST int backup_load_replace_tables(struct node_session *session,
                                         const struct model_table *tables, size_t count,
                                         struct base_err *err);

#endif
